//! Tests of queries and updates: which facts are fetched, what is rejected, and what an update
//! changes.

use crate::testing::{Memory, answer, answer_within, env, parse_query, parse_update, rows, run};
use crate::update::answer::evaluate;
use crate::{
    ChangedFacts, Changes, Event, Found, Limits, Options, QueryError, Remote, Resources, Source,
    execute, plan_update,
};
use beam_rdf::read::Quad;
use beam_wire::command::{AccessPath, READS_MAX};
use beam_wire::error::{CallError, Code};
use beam_wire::fact::Pattern;
use beam_wire::message::api::{Effect, QueryReply};
use beam_wire::{Term, TermId};
use futures::TryStreamExt;
use futures::future::BoxFuture;
use oxrdfio::{RdfFormat, RdfParser};
use proptest::prelude::*;
use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::Duration;

pub(super) const PREFIX: &str =
    "PREFIX : <http://example.com/> PREFIX rdf: <http://www.w3.org/1999/02/22-rdf-syntax-ns#> ";

pub(super) fn memory(trig: &str) -> Memory {
    let text = format!("@prefix : <http://example.com/> . {trig}");
    Memory::new(RdfParser::from_format(RdfFormat::TriG).for_slice(&text).map(|q| q.expect("TriG")))
}

pub(super) fn people() -> Memory {
    memory(
        ":alice :knows :bob, :carol ; :name 'Alice' . :bob :knows :carol ; :name 'Bob' .
         :carol :name 'Carol' ; :age 30 . :g { :alice :likes :bob }",
    )
}

pub(super) fn ask(source: &Memory, query: &str) -> Vec<String> {
    let query = parse_query(&format!("{PREFIX}{query}"), None).unwrap();
    let mut lines: Vec<String> = rows(&answer(&query, source).unwrap())
        .iter()
        .map(|row| {
            row.iter()
                .map(|t| t.as_ref().map_or("-".into(), |t| t.to_string()))
                .collect::<Vec<_>>()
                .join(" ")
        })
        .collect();
    lines.sort();
    lines
}

pub(super) fn plan(source: &Memory, update: &str) -> Result<Changes, QueryError> {
    let update = parse_update(&format!("{PREFIX}{update}"), None)?;
    run(plan_update(&update, source, Limits::default(), &env()))
}

pub(super) fn short(quads: &[Quad]) -> Vec<String> {
    let term = |t: &Term| match t {
        Term::Iri(iri) => iri.replace("http://example.com/", ":"),
        Term::Blank(_) => "_:".into(),
        Term::Literal { lexical, .. } => lexical.clone(),
        other => format!("{other:?}"),
    };
    let quad = |q: &Quad| {
        let graph = q.graph.as_ref().map_or(String::new(), |g| format!(" {}", term(g)));
        format!("{}{graph}", q.fact.iter().map(term).collect::<Vec<_>>().join(" "))
    };
    let mut lines: Vec<String> = quads.iter().map(quad).collect();
    lines.sort();
    lines
}

fn id(name: &str) -> TermId {
    TermId::of(&Term::Iri(format!("http://example.com/{name}")))
}

fn reads(paths: &[AccessPath]) -> Vec<u64> {
    paths.iter().map(AccessPath::hash).collect::<BTreeSet<_>>().into_iter().collect()
}

/// The standard sorts before it selects, so the first row of each person decides its place.
// Finds Bug::DistinctBeforeAnySort.
#[test]
fn distinct_rows_are_sorted_by_a_variable_that_is_not_selected() {
    let source = memory(":a :score 2, 9 . :b :score 1, 5 . :c :score 3, 7 .");
    let person = |order, offset| {
        ask(
            &source,
            &format!(
                "SELECT DISTINCT ?s {{ ?s :score ?n }} ORDER BY {order} OFFSET {offset} LIMIT 1"
            ),
        )
        .concat()
    };
    let iris = |names: [&str; 3]| names.map(|name| format!("<http://example.com/{name}>"));

    assert_eq!([0, 1, 2].map(|offset| person("?n", offset)), iris(["b", "a", "c"]));
    assert_eq!([0, 1, 2].map(|offset| person("DESC(?n)", offset)), iris(["a", "c", "b"]));
}

#[test]
fn a_selective_query_fetches_little() {
    let mut text = String::new();
    for i in 0..2_000 {
        text += &format!(
            ":p{i} a :Person ; :name 'someone whose name is {i}' ; :knows :p{} .",
            (i + 1) % 2_000
        );
    }
    let source = memory(&text);
    assert_eq!(
        ask(&source, "SELECT ?n { :p7 :knows ?x . ?x :name ?n . ?x a :Person }"),
        [r#""someone whose name is 8""#]
    );
    assert_eq!(source.facts.load(Ordering::Relaxed), 3);
    assert_eq!(source.terms.load(Ordering::Relaxed), 1, "the name alone is shown");
    // The order of the patterns in the query does not matter.
    assert_eq!(
        ask(&source, "SELECT ?n { ?x a :Person . ?x :name ?n . :p7 :knows ?x }"),
        [r#""someone whose name is 8""#]
    );
    assert_eq!(source.facts.load(Ordering::Relaxed), 6);
    assert_eq!(source.scans.load(Ordering::Relaxed), 0);
}

#[test]
fn each_solution_counts_as_often_as_there_are_ways_to_it() {
    let source = memory(
        ":o :price 5 ; :fee 5 . :a a :P ; :name 'A' . :b a :P .
         :x :p :m , :n . :m :q :z . :n :q :z . :h :addr _:b . _:b :street 'x' ; :city 'y' .",
    );
    let one = |query: &str| ask(&source, query).concat();
    let number = |n: u32| format!("\"{n}\"^^<http://www.w3.org/2001/XMLSchema#integer>");
    assert_eq!(one("SELECT (SUM(?v) AS ?t) { :o (:price|:fee) ?v }"), number(10));
    assert_eq!(one("SELECT (SUM(?v) AS ?t) { ?v ^(:price|:fee) :o }"), number(10));
    assert_eq!(one("SELECT (COUNT(?z) AS ?n) { :x (:p/:q)|:none ?z }"), number(2));
    assert_eq!(
        one("SELECT (COUNT(STR(?n)) AS ?c) { ?s a :P OPTIONAL { ?s :name ?n } }"),
        number(1)
    );
    assert_eq!(one("SELECT (COUNT(DISTINCT *) AS ?n) { ?s :p/:q ?o }"), number(1));
    let made =
        ask(&source, "CONSTRUCT { ?s :addr ?b . ?b ?p ?o } WHERE { ?s :addr ?b . ?b ?p ?o }");
    assert_eq!(made.len(), 3, "{made:#?}");
}

#[test]
fn a_star_shows_columns_as_written() {
    for (query, expected) in [
        ("select distinct*{ ?z :a ?b } LIMIT 1", "z b"),
        (
            "SELECT * { ?z :p ?y OPTIONAL { ?y :q ?a } MINUS { ?z :r ?hidden } BIND(1 AS ?b) }",
            "z y a b",
        ),
        ("SELECT * { GRAPH ?g { ?z :p/:q [ :r ?a ] } FILTER EXISTS { ?hidden :p 1 } }", "g z a"),
        (
            "SELECT * { ?r ?q <<( ?z ?y <<( ?x ?b ?a )>> )>> { SELECT ?w ?r { ?w ?hidden ?r } } }",
            "r q z y x b a w",
        ),
    ] {
        let query = parse_query(&format!("{PREFIX}{query}"), None).unwrap();
        let names: Vec<&str> =
            query.algebra.pattern.projected().iter().map(|variable| variable.as_str()).collect();
        assert_eq!(names.join(" "), expected);
    }
}

#[test]
fn a_limit_without_an_order_fetches_only_the_first_facts() {
    let text: String = (0..5000).map(|i| format!(":s{i} :p {i} .")).collect();
    let source = memory(&text);
    assert_eq!(ask(&source, "SELECT * { ?s ?p ?o } LIMIT 5").len(), 5);
    assert_eq!(ask(&source, "SELECT ?s { ?s :p ?o } OFFSET 3 LIMIT 2").len(), 2);
    let query = parse_query("ASK { ?s ?p ?o }", None).unwrap();
    answer(&query, &source).unwrap();
    assert_eq!(source.facts.load(Ordering::Relaxed), 3 * 8);
    // A large delete can be split into several with LIMIT.
    let part =
        plan(&source, "DELETE { ?s ?p ?o } WHERE { SELECT * { ?s ?p ?o } LIMIT 7 }").unwrap();
    assert_eq!((part.deletes.len(), source.facts.load(Ordering::Relaxed)), (7, 4 * 8));
    // The sub-select may return a row whose facts were fetched for another part of the query. Then
    // the other facts of that row are needed, too.
    let two = memory(":a a :X ; :name 'A' . :b a :X ; :name 'B' .");
    let names = ask(&two, "SELECT ?n { :b a ?t . { SELECT ?s { ?s a :X } LIMIT 1 } ?s :name ?n }");
    assert_eq!(names.len(), 1, "{names:?}");
    // Which rows DISTINCT keeps depends on all of them.
    assert_eq!(ask(&source, "SELECT DISTINCT ?p { ?s ?p ?o } LIMIT 5").len(), 1);
}

#[test]
fn a_look_up_beyond_its_limit_is_refused() {
    let source = memory(&(0..500).map(|i| format!(":s{i} :p {i} .")).collect::<String>());
    let within = |text| {
        answer_within(
            &parse_query(text, None)?,
            &source,
            Limits { facts_max: 100, ..Limits::default() },
        )
    };
    let refused = CallError::from(within("SELECT * { ?s ?p ?o }").unwrap_err());
    assert!(
        refused.code == Code::QueryTooLarge && refused.message.contains("100 facts"),
        "{refused}"
    );
    assert!(within("SELECT * { ?s ?p 1 }").is_ok());
}

/// The rows of a query with so much memory, and perhaps a disk with so much room.
fn streamed(
    source: &Memory,
    query: &str,
    memory_bytes_max: usize,
    room: Option<fn(&std::path::Path) -> u64>,
) -> Result<Vec<Vec<Option<Term>>>, QueryError> {
    let (query, limits) = (
        parse_query(&format!("{PREFIX}{query}"), None)?,
        Limits { memory_bytes_max, ..Limits::default() },
    );
    let data = Remote { source, facts_max: limits.facts_max, sizes: env().sizes().clone() };
    let directory = std::env::temp_dir().into();
    let scratch = room.map(|room| crate::ScratchSpace {
        directory,
        budget: beam_disk::budget::Budget::new(room),
    });
    let options = Options::new(
        &env(),
        Limits { resources: Resources { scratch, ..limits.resources }, ..limits },
    );
    let mut all = Vec::new();
    for event in run(execute(&query, &data, options).try_collect::<Vec<_>>())? {
        let Event::Rows(chunk) = event else { continue };
        let Ok(QueryReply::Rows(rows)) = beam_wire::codec::decode(&chunk) else {
            panic!("no rows")
        };
        assert!(!rows.is_empty() && chunk.len() < 2 * crate::CHUNK_BYTES);
        all.extend(rows);
    }
    Ok(all)
}

#[test]
fn what_does_not_fit_into_memory_is_spilled_or_refused() {
    let source = memory(&(0..90).map(|i| format!(":s{i} :p {i} ; :q 1, 2 .")).collect::<String>());
    for query in [
        "SELECT ?x ?y { ?a :p ?x . ?b :p ?y } ORDER BY DESC(?y) ?x",
        "SELECT DISTINCT ?x ?y { ?a :p ?x . ?b :p ?y ; :q ?z }",
        "SELECT ?x ?y (SUM(?z) AS ?n) { ?a :p ?x . ?b :p ?y ; :q ?z } GROUP BY ?x ?y",
    ] {
        let refused = streamed(&source, query, 100_000, None);
        assert!(matches!(refused, Err(QueryError::TooLarge { .. })), "{query}");
        let refused = beam_wire::CallError::from(
            streamed(&source, query, 100_000, Some(|_| 1000)).unwrap_err(),
        );
        assert!(
            refused.message.contains("disk space") && !refused.is_retryable(),
            "{query}: {refused}"
        );
        let mut both = [100_000, 1 << 30]
            .map(|memory| streamed(&source, query, memory, Some(|_| u64::MAX)).unwrap());
        both.iter_mut().filter(|_| !query.contains("ORDER")).for_each(|rows| rows.sort());
        assert!(both[0] == both[1] && both[0].len() == 8100, "{query}");
    }
}

#[test]
fn a_query_pauses_so_that_it_can_be_ended() {
    let text: String = (0..300).map(|i| format!(":s{i} :p {i} .")).collect();
    let source = memory(&text);
    let query = parse_query(
        &format!(
            "{PREFIX} SELECT (COUNT(*) AS ?n) {{ ?a :p ?b . ?c :p ?d . ?e :p ?f . ?g :p ?h . ?i \
             :p ?j }}"
        ),
        None,
    )
    .unwrap();
    let late = run(async {
        let env = env();
        env.timeout(
            Duration::from_millis(300),
            evaluate(&query, &source, Options::new(&env, Limits::default())),
        )
        .await
    });
    assert!(late.is_err(), "{late:?}");
}

#[test]
fn what_is_not_sparql_is_told_with_its_place() {
    let e = parse_query("SELECT ?x\nWHERE { ?x :p }", None).unwrap_err();
    assert!(matches!(e, QueryError::Syntax { at: Some((2, 12)), .. }), "{e}");
    assert!(e.to_string().starts_with("line 2, column 12: "), "{e}");
    assert_eq!(CallError::from(e).code, Code::Invalid);
    assert!(matches!(
        parse_query("ASK {}", Some("no base")),
        Err(QueryError::Syntax { at: None, .. })
    ));
    assert!(matches!(
        parse_update("INSERT DATA {", None),
        Err(QueryError::Syntax { at: Some((1, _)), .. })
    ));
}

#[test]
fn what_beam_does_not_do_is_refused_clearly() {
    for (predicate, remedy) in [
        ("<bif:contains>", "text#query"),
        ("<http://jena.apache.org/spatial#nearby>", "FILTER"),
        ("<x:p>/<http://jena.apache.org/ARQ/list#member>+", "rdf:first"),
        ("^<http://jena.apache.org/text#query>", "triple of its own"),
    ] {
        let e = parse_query(&format!("ASK {{ FILTER NOT EXISTS {{ ?s {predicate} 'a' }} }}"), None)
            .unwrap_err();
        assert!(matches!(&e, QueryError::Unsupported(m) if m.contains(remedy)), "{e}");
        assert!(
            parse_query(&format!("ASK {{ SERVICE <x:e> {{ ?s {predicate} 'a' }} }}"), None)
                .unwrap()
                .calls_out
        );
    }
    let function = parse_query("SELECT (<http://x/f>(1) AS ?x) {}", None).unwrap();
    assert!(matches!(answer(&function, &people()), Err(QueryError::Unsupported(_))));
}

#[test]
fn triple_terms_pass_through_as_values() {
    let source = memory(":a :says <<( :b :likes 'a text that is too long for an id' )>> .");
    let all = ask(&source, "SELECT ?o { :a :says ?o }");
    assert_eq!(
        all,
        ["<<( <http://example.com/b> <http://example.com/likes> \"a text that is too long for an \
          id\" )>>"]
    );
    let whole = "SELECT ?s { ?s :says <<( :b :likes 'a text that is too long for an id' )>> }";
    assert_eq!(ask(&source, whole), ["<http://example.com/a>"]);
    assert_eq!(
        ask(&source, "SELECT (SUBJECT(?o) AS ?x) { :a :says ?o }"),
        ["<http://example.com/b>"]
    );
}

#[test]
fn annotations_are_asked_for_constructed_and_updated() {
    let source = memory(
        ":alice :knows :bob {| :since 2001 ; :by :carol |} . :alice :knows :dave ~ :r1 {| :since 2020 |} .
         :bob :knows :dave . :r2 :reason 'someone said so, at some length' .
         :bob :name 'a name that is longer than an id' .",
    );
    let since = ask(&source, "SELECT ?x ?y { :alice :knows ?x {| :since ?y |} FILTER(?y < 2010) }");
    assert_eq!(
        since,
        [r#"<http://example.com/bob> "2001"^^<http://www.w3.org/2001/XMLSchema#integer>"#]
    );
    assert_eq!(
        ask(
            &source,
            "SELECT ?r { <<( ?a ?b :dave )>> \
             ^<http://www.w3.org/1999/02/22-rdf-syntax-ns#reifies> ?r }"
        )
        .len(),
        1
    );
    assert_eq!(
        ask(&source, "SELECT ?r { << ?a :knows ?b ~ ?r >> :since ?y . ?b :name ?n }").len(),
        1
    );
    assert_eq!(
        ask(&source, "SELECT ?b { << :alice ?p ?b ~ :r1 >> :since [] }"),
        ["<http://example.com/dave>"]
    );
    assert_eq!(ask(&source, "SELECT * { << ?a ?p 'x' >> :since [] }"), [""; 0]);
    assert_eq!(source.scans.load(Ordering::Relaxed), 0);
    let nested =
        memory("<< :s1 :p <<( :s2 :p :o )>> >> :q 1 . << :s3 :p << :s2 :p :o >> >> :q 1 .");
    assert_eq!(
        ask(&nested, "SELECT ?s { << ?s ?p << ?a ?b ?c >> >> :q 1 }"),
        ["<http://example.com/s3>"]
    );
    assert_eq!(
        ask(&nested, "SELECT ?s { << ?s ?p <<( ?a ?b ?c )>> >> :q 1 }"),
        ["<http://example.com/s1>"]
    );
    let made = ask(
        &source,
        "CONSTRUCT { ?a :met ?b {| :in ?y |} } WHERE { ?a :knows ?b {| :since ?y |} }",
    );
    assert_eq!(made.len(), 6, "{made:#?}");
    let whole =
        ask(&source, "CONSTRUCT { :all :of <<( ?a :knows ?b )>> } WHERE { ?a :knows ?b ; ?p ?o }");
    assert_eq!(whole.len(), 3, "each triple once: {whole:#?}");

    let changes = plan(
        &source,
        "DELETE { ?r :since ?y } INSERT { ?r :until <<( ?a :knows ?b )>> } WHERE { ?a :knows ?b ~ \
         ?r {| :since ?y |} . ?b :name ?n }",
    );
    let changes = changes.unwrap();
    assert_eq!(short(&changes.deletes), ["_: :since 2001"]);
    assert_eq!(changes.inserts.len(), 1);
    let data = plan(
        &source,
        "INSERT DATA { :a :p :b ~ :r {| :q 1 |} } ; DELETE WHERE { :r1 ?p <<( ?a ?b ?c )>> }",
    )
    .unwrap();
    assert_eq!((data.inserts.len(), data.deletes.len()), (3, 1));
}

/// What is inside of triple terms narrows the other patterns, and the other way round.
#[test]
fn few_facts_are_fetched_for_triple_terms() {
    let mut text = String::new();
    for i in 0..500 {
        text += &format!(
            ":p{i} :knows :p{} {{| :since {i} |}} ; :name 'someone whose name is {i}' .",
            (i + 1) % 500
        );
    }
    let source = memory(&text);
    let named = ask(&source, "SELECT ?n { ?r :since 7 . << ?a :knows ?b ~ ?r >> . ?a :name ?n }");
    assert_eq!(named, [r#""someone whose name is 7""#]);
    assert_eq!(source.facts.load(Ordering::Relaxed), 3);
    let since = ask(&source, "SELECT ?y { :p9 :knows ?b {| :since ?y |} }");
    assert_eq!(since, [r#""9"^^<http://www.w3.org/2001/XMLSchema#integer>"#]);
    assert_eq!(source.facts.load(Ordering::Relaxed), 6);
}

#[test]
fn each_operation_has_the_prefixes_and_the_base_before_it() {
    let update = "BASE <http://a/> PREFIX p: <x#> INSERT DATA { p:a p:b <c> } ; # ; PREFIX
        PREFIX q: <http://q/> INSERT DATA { q:a p:b 'x ; PREFIX p: <y>' } ;
        BASE <http://b/> PREFIX p: <y#> INSERT { p:a q:b ?x } WHERE { BIND(IRI('c') AS ?x) } ; CLEAR SILENT GRAPH <g> ;";
    let changes = run(plan_update(
        &parse_update(update, None).unwrap(),
        &people(),
        Limits::default(),
        &env(),
    ))
    .unwrap();
    assert_eq!(
        short(&changes.inserts),
        [
            "http://a/x#a http://a/x#b http://a/c",
            "http://b/y#a http://q/b http://b/c",
            "http://q/a http://a/x#b x ; PREFIX p: <y>",
        ]
    );
    let error =
        parse_update("CLEAR ALL ;\n CLEAR ALL ; PREFIX a: <x:> INSERT DATA { a:b c:d 1 }", None)
            .unwrap_err();
    assert!(matches!(error, QueryError::Syntax { at: Some((2, 47..=50)), .. }), "{error:?}");
    let shared = "INSERT DATA { _:a <x:p> 1 } ; PREFIX a: <x:> INSERT DATA { _:a a:p 2 }";
    assert!(parse_update(shared, None).unwrap_err().to_string().contains("_:a"));
}

#[test]
fn triple_terms_are_subjects_only_of_patterns_without_rows() {
    for pattern in [
        "?s ?p <<( <<( :a :b :c )>> :p [] )>>",
        "<< <<( :a :b :c )>> :p :o >> ?p ?o",
        "<<( ?a ?b ?c )>> ?p ?o",
    ] {
        assert_eq!(ask(&people(), &format!("SELECT * {{ {pattern} }}")), [""; 0]);
    }
    for wrong in [
        "SELECT * { VALUES ?t { <<( <<( :a :b :c )>> :p :o )>> } }",
        "SELECT (<<( <<( :a :b :c )>> :p :o )>> AS ?t) {}",
    ] {
        let error = parse_query(&format!("{PREFIX}{wrong}"), None).unwrap_err();
        assert!(
            matches!(&error, QueryError::Syntax { message, .. } if message.contains("subject")),
            "{wrong}: {error}"
        );
    }
    assert!(
        parse_query(
            &format!(
                "{PREFIX} ASK {{ << << :a :b :c >> :p <<( :a :b <<( :a :b :c )>> )>> >> :q 1 }}"
            ),
            None
        )
        .is_ok()
    );
}

#[test]
fn a_result_may_be_larger_than_the_memory() {
    let source = memory(
        &(0..3_000)
            .map(|i| format!(":s{i} :p 'a text that is too long {i}' ; :q {i} ."))
            .collect::<String>(),
    );
    let query = "SELECT * { ?s :p ?o ; :q ?n BIND(UCASE(?o) AS ?u) }";
    let [small, large] =
        [50_000, 1 << 30].map(|memory| streamed(&source, query, memory, None).unwrap());
    assert!(small.len() == 3_000 && BTreeSet::from_iter(small) == BTreeSet::from_iter(large));
}

#[test]
fn data_is_written_blindly() {
    let source = people();
    let changes = plan(
        &source,
        "INSERT DATA { :a :p _:x . _:x :q 1 GRAPH :g { :a :p 2 } } ; DELETE DATA { :b :p 3 }",
    );
    let changes = changes.unwrap();
    assert_eq!(short(&changes.inserts), [":a :p 2 :g", ":a :p _:", "_: :q 1"]);
    assert_eq!(short(&changes.deletes), [":b :p 3"]);
    assert!(changes.reads.is_empty());
    let [x, y] = [&changes.inserts, &plan(&source, "INSERT DATA { :a :p _:x }").unwrap().inserts]
        .map(|quads| {
            quads
                .iter()
                .find_map(|q| Some(&q.fact[2]).filter(|t| matches!(t, Term::Blank(_))).cloned())
        });
    assert!(x.is_some() && y.is_some() && x != y, "labels are new in every update");
}

#[test]
fn a_condition_names_what_it_read() {
    let source = people();
    let changes = plan(
        &source,
        "DELETE { ?s :name ?n } INSERT { ?s :name 'Bobby' } WHERE { ?s :name ?n . :alice :knows \
         ?s FILTER(?n = 'Bob') }",
    );
    let changes = changes.unwrap();
    assert_eq!(short(&changes.deletes), [":bob :name Bob"]);
    assert_eq!(short(&changes.inserts), [":bob :name Bobby"]);
    assert_eq!(
        changes.reads,
        reads(&[
            AccessPath::SubjectPredicate(id("alice"), id("knows")),
            AccessPath::SubjectPredicateObject(
                id("bob"),
                id("name"),
                TermId::of_text("Bob").unwrap()
            ),
            AccessPath::SubjectPredicateObject(
                id("carol"),
                id("name"),
                TermId::of_text("Bob").unwrap()
            ),
        ])
    );
    // Look-ups without results are in the read set, too.
    let nothing =
        plan(&source, "INSERT { :x :p 1 } WHERE { FILTER NOT EXISTS { :dave :name ?n } }").unwrap();
    assert_eq!(nothing.reads, reads(&[AccessPath::SubjectPredicate(id("dave"), id("name"))]));
    assert_eq!(short(&nothing.inserts), [":x :p 1"]);
}

#[test]
fn later_operations_see_earlier_ones() {
    let source = people();
    let changes = plan(
        &source,
        "INSERT DATA { :dave :name 'a name that is longer than an id' } ;
         DELETE DATA { :bob :name 'Bob' } ;
         INSERT { ?s :greeted ?n } WHERE { ?s :name ?n } ;
         DELETE { ?s :greeted 'Alice' } WHERE { ?s :greeted 'Alice' } ;
         INSERT DATA { :bob :name 'Bob' }",
    )
    .unwrap();
    assert_eq!(
        short(&changes.inserts),
        [
            ":bob :name Bob",
            ":carol :greeted Carol",
            ":dave :greeted a name that is longer than an id",
            ":dave :name a name that is longer than an id",
        ]
    );
    assert_eq!(short(&changes.deletes), [":alice :greeted Alice"]);
}

#[test]
fn one_operation_deletes_before_it_inserts() {
    let source = memory(":a :next :b . :b :next :a .");
    let changes =
        plan(&source, "DELETE { ?x :next ?y } INSERT { ?y :next ?x } WHERE { ?x :next ?y }")
            .unwrap();
    assert_eq!(short(&changes.inserts), [":a :next :b", ":b :next :a"]);
    assert!(changes.deletes.is_empty());
}

#[test]
fn template_blanks_are_new_in_every_solution() {
    let changes =
        plan(&people(), "INSERT { _:e :who ?s ; :label ?n } WHERE { ?s :name ?n }").unwrap();
    let subjects: BTreeSet<&Term> = changes.inserts.iter().map(|q| &q.fact[0]).collect();
    assert_eq!((changes.inserts.len(), subjects.len()), (6, 3));
}

#[test]
fn templates_that_make_no_fact_are_left_out() {
    let update = "INSERT { ?n :p ?s . ?s ?n ?s . ?s :p ?unbound . ?s :ok 1 } WHERE { ?s :name ?n }";
    assert_eq!(
        short(&plan(&people(), update).unwrap().inserts),
        [":alice :ok 1", ":bob :ok 1", ":carol :ok 1"]
    );
}

#[test]
fn only_facts_that_change_are_counted() {
    let source = people();
    for (update, inserted, deleted) in [
        (
            "INSERT DATA { :alice :name 'Alice' . :dave :name 'Dave' GRAPH :g { :alice :name \
             'Alice' } }",
            2,
            0,
        ),
        (
            "DELETE DATA { :alice :name 'Alicia' . :bob :name 'Bob' GRAPH :g { :bob :name 'Bob' } \
             }",
            0,
            1,
        ),
        ("DELETE { ?s :name ?n } INSERT { ?s :name ?n ; :label ?n } WHERE { ?s :name ?n }", 3, 0),
        ("DELETE WHERE { :alice ?p ?o } ; INSERT DATA { :alice :name 'Alice' }", 0, 2),
        ("CLEAR ALL", 0, 8),
        ("DELETE WHERE { :nobody ?p ?o }", 0, 0),
    ] {
        let effect = run(ChangedFacts::of(&plan(&source, update).unwrap(), &Limits::default())
            .unwrap()
            .effect(&source, 0))
        .unwrap();
        assert_eq!(effect, Effect { inserted, deleted, exact: true }, "{update}");
    }
    let many: String = (0..70_000).map(|i| format!(":alice :knows {i} .")).collect();
    let effect = run(ChangedFacts::of(
        &plan(&source, &format!("INSERT DATA {{ {many} }}")).unwrap(),
        &Limits::default(),
    )
    .unwrap()
    .effect(&source, 0))
    .unwrap();
    assert_eq!(effect, Effect { inserted: 70_000, deleted: 0, exact: false });
}

#[test]
fn clearing_reads_what_it_removes() {
    let source = people();
    let one = plan(&source, "DROP GRAPH :g").unwrap();
    assert_eq!(short(&one.deletes), [":alice :likes :bob :g"]);
    assert_eq!(one.reads, reads(&[AccessPath::Graph(id("g"))]));
    let default = plan(&source, "CLEAR DEFAULT").unwrap();
    assert_eq!(
        (default.deletes.len(), default.reads),
        (7, reads(&[AccessPath::Graph(TermId::DEFAULT_GRAPH)]))
    );
    assert!(matches!(plan(&source, "CREATE GRAPH :g"), Err(QueryError::Invalid(_))));
    assert!(matches!(
        plan(&source, "INSERT DATA { GRAPH :h { :a :p 1 } } ; CREATE GRAPH :h"),
        Err(QueryError::Invalid(_))
    ));
    assert!(plan(&source, "CREATE SILENT GRAPH :g ; DROP GRAPH :g ; CREATE GRAPH :g").is_ok());
    let all = plan(&source, "CREATE GRAPH :new ; CLEAR ALL ; INSERT DATA { :a :p 1 }").unwrap();
    assert_eq!((all.deletes.len(), all.reads), (8, reads(&[AccessPath::Everything])));
    assert_eq!(short(&all.inserts), [":a :p 1"]);
}

/// Facts whose terms no view has, after damage.
struct Damaged(Memory);

impl Source for Damaged {
    fn lookup(
        &self,
        patterns: Vec<Pattern>,
        limit: usize,
    ) -> BoxFuture<'_, Result<Found, CallError>> {
        self.0.lookup(patterns, limit)
    }

    fn terms(&self, _: Vec<TermId>) -> BoxFuture<'_, Result<Vec<(TermId, Term)>, CallError>> {
        Box::pin(async { Ok(vec![]) })
    }
}

#[test]
fn a_term_that_no_view_has_is_reported() {
    let source = Damaged(people());
    for query in ["SELECT ?s { ?s :name ?n }", "DESCRIBE :alice"] {
        let query = parse_query(&format!("{PREFIX}{query}"), None).unwrap();
        assert_eq!(answer(&query, &source), Err(QueryError::term_missing()));
    }
    for update in ["CLEAR ALL", "DELETE WHERE { ?s :name ?n }"] {
        let update = parse_update(&format!("{PREFIX}{update}"), None).unwrap();
        let planned = run(plan_update(&update, &source, Limits::default(), &env()));
        assert_eq!(planned, Err(QueryError::term_missing()));
    }
}

#[test]
fn many_reads_coarsen() {
    let text: String = (0..READS_MAX + 10).map(|i| format!(":s{i} :a :x ; :b {i} .")).collect();
    let source = memory(&text);
    let changes = plan(&source, "INSERT { :n :c ?o } WHERE { ?s :a :x . ?s :b ?o }").unwrap();
    assert_eq!(changes.inserts.len(), READS_MAX + 10);
    assert_eq!(
        changes.reads,
        reads(&[AccessPath::Predicate(id("a")), AccessPath::Predicate(id("b"))])
    );
    let changes = plan(&source, "INSERT { :n :c ?o } WHERE { ?s :a :x . ?s ?p ?o }").unwrap();
    assert_eq!(changes.reads, reads(&[AccessPath::Graph(TermId::DEFAULT_GRAPH)]));
}

/// Conditions whose result is compared before and after a change elsewhere.
const CONDITIONS: [&str; 12] = [
    "?s :p0 ?o . ?o :p1 ?z",
    ":n1 :p0 ?o",
    "?s :p0 :n2 . ?s :p1 ?z",
    "?s :p0 :n2 OPTIONAL { ?s :p1 ?z }",
    ":n1 :p0 ?o MINUS { ?o :p1 ?z }",
    ":n1 :p0 ?o FILTER NOT EXISTS { ?o :p2 ?z }",
    ":n1 :p0+ ?o",
    ":n1 :p0* ?o . ?o ?p :n0",
    "VALUES ?s { :n1 :n2 } ?s ?p ?o",
    "GRAPH :g1 { :n1 ?p ?o }",
    "GRAPH ?g { :n1 :p0 ?o }",
    "{ SELECT (COUNT(*) AS ?n) { :n1 :p1 ?x } } FILTER(?n > 1)",
];

proptest! {
    #![proptest_config(ProptestConfig { cases: 60, ..ProptestConfig::default() })]

    /// The guarantee of read sets: a write that affects none of their access paths does not change
    /// the condition.
    #[test]
    fn a_write_that_changes_a_condition_touches_its_reads(
        facts in prop::collection::vec((0..4u8, 0..3u8, 0..4u8, 0..3u8), 0..25),
        changed in (0..4u8, 0..3u8, 0..4u8, 0..3u8),
    ) {
        let trig = |(s, p, o, g): &(u8, u8, u8, u8)| {
            let triple = format!(":n{s} :p{p} :n{o}");
            if *g == 0 { format!("{triple} .\n") } else { format!(":g{g} {{ {triple} }}\n") }
        };
        let mut after = facts.clone();
        match after.iter().position(|f| *f == changed) {
            Some(_) => after.retain(|f| *f != changed),
            None => after.push(changed),
        }
        let text = |facts: &[_]| facts.iter().map(trig).collect::<String>();
        let (before, after) = (memory(&text(&facts)), memory(&text(&after)));
        let (s, p, o, g) = changed;
        let graph = if g == 0 { TermId::DEFAULT_GRAPH } else { id(&format!("g{g}")) };
        let points = [id(&format!("n{s}")), id(&format!("p{p}")), id(&format!("n{o}")), graph]
            .map(|id| id.point());
        let classes = AccessPath::classes(points);
        for condition in CONDITIONS {
            let update = format!(
                "INSERT {{ ?s :w ?o . ?o :w ?z . ?o :v ?g . :x :y ?n . \
                 ?s ?p ?o }} WHERE {{ {condition} }}"
            );
            let (first, second) = (plan(&before, &update).unwrap(), plan(&after, &update).unwrap());
            if first.inserts != second.inserts {
                let touched = classes.iter().any(|class| first.reads.binary_search(class).is_ok());
                prop_assert!(
                    touched,
                    "{} changes the result of {}, and its reads do not know",
                    trig(&changed),
                    condition
                );
            }
        }
    }
}

#[test]
fn the_values_of_independent_triples_are_not_multiplied() {
    let values = Vec::from_iter((0..40).map(|n| n.to_string())).join(", ");
    let facts = memory(&format!(
        ":e :p {values} ; :q {values} ; :r {values} ; :s {values} . :f :p 1 ; :q 1 ; :r 1 ."
    ));
    for subject in [":e", "?e"] {
        let changes =
            plan(&facts, &format!("DELETE WHERE {{ {subject} :p ?a ; :q ?b ; :r ?c ; :s ?d }}"))
                .unwrap();
        assert_eq!(changes.deletes.len(), 160);
        assert!(short(&changes.deletes).iter().all(|fact| fact.starts_with(":e ")));
    }
    // A blank node is new in each row, so all rows count.
    let changes =
        plan(&facts, "INSERT { [] :of ?a . :e :has ?b } WHERE { :e :p ?a ; :q ?b }").unwrap();
    assert_eq!(changes.inserts.len(), 1600 + 40);
}
