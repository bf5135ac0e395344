//! Bound variables, and deletes that name no graph. Views run whole queries with one partition, and
//! fragments with more.

use crate::in_process::{LocalCluster, PREFIXES};
use crate::inputs::seed;
use beam_client::{
    ClientError, GraphSet, Position, QueryResult, Scope, Shape, Statement, Term, UpdateReport,
};
use beam_engine::testing::generate::Generator;
use beam_engine::testing::{self, Database, Memory};
use beam_engine::{Limits, Text, parse_term, plan_update};
use beam_wire::command::AccessPath;
use beam_wire::{Code, TermId};
use oxrdfio::{RdfFormat, RdfParser};

const FACTS: &str =
    ":a :p :b, :c ; :name 'Ann Lee' ; :r _:n . :b :p :c ; :name 'Bob' ; :banned true .
    _:n :q 1 ; :p :a ; :name 'Nn Lee' . _:m :q 2, 02 ; :banned true . :c :says <<( _:n :q 1 )>> .
    :g { :a :p :d } _:h { :a :p :e }";

/// The number of generated queries for each cluster.
const GENERATED: usize = 12;

/// A query, its bindings, and its rows.
const STORIES: &[(&str, &str, &str)] = &[
    ("SELECT * { ?s :p ?o }", "s=:a", ":a :b, :a :c"),
    ("SELECT * { ?s :q ?o }", "s=_:n", "_:n 1"),
    ("SELECT ?s { ?s :q ?o }", "o=02", "_:m"),
    ("SELECT ?x ?y {}", "x=_:n y=02", "_:n 02"),
    ("SELECT * { ?s :p ?o }", "s=1", ""),
    ("SELECT * { ?s ?p ?o }", "p='p'", ""),
    ("SELECT ?s { ?s :says ?o }", "o=<<(_:n<x:q>1)>>", ":c"),
    ("SELECT ?o { :c :says <<( ?s :q ?o )>> }", "s=_:n", "1"),
    ("SELECT ?s { ?s :q ?o FILTER(?o < ?most) }", "most=2", "_:n"),
    ("SELECT ?o { ?s :q ?o FILTER(?s != ?other && BOUND(?other)) }", "other=_:m", "1"),
    ("SELECT ?s ?o { ?s :name ?n OPTIONAL { ?s :r ?o } }", "o=_:m", ":a _:m, :b _:m, _:n _:m"),
    ("SELECT ?n { :a :r ?o OPTIONAL { ?o :name ?n FILTER(?o = ?x) } }", "x=_:m", "-"),
    ("SELECT ?n { ?s :name ?n MINUS { ?s :banned true } }", "s=:b", ""),
    ("SELECT ?n { ?s :q ?n MINUS { ?s :banned true } }", "s=_:m", ""),
    ("SELECT ?n { ?s :q ?n MINUS { ?s :banned true } }", "s=_:n", "1"),
    ("SELECT ?n { ?t :q ?n MINUS { ?s :banned true } }", "s=_:m", "02, 1, 2"),
    ("SELECT ?s { ?s :name ?n FILTER NOT EXISTS { ?s :r ?o } }", "o=_:n", ":b, _:n"),
    ("SELECT * { GRAPH ?g { ?s :p ?o } }", "g=:g", ":g :a :d"),
    ("SELECT ?o { GRAPH ?g { ?s :p ?o FILTER(isBlank(?g)) } }", "g=_:h", ":e"),
    ("SELECT ?o { GRAPH ?g { ?s :p ?o } }", "g='g'", ""),
    ("SELECT ?o { ?s :p+ ?o }", "s=_:n", ":a, :b, :c"),
    ("SELECT ?o { ?s :r/:p ?o }", "s=:a", ":a"),
    ("SELECT ?o { ?s :r* ?o }", "s=_:n", "_:n"),
    ("SELECT ?s { ?s :p* ?o }", "o=_:nowhere", "_:nowhere"),
    ("SELECT ?o { { SELECT ?o { ?s :p ?o } ORDER BY DESC(?o) LIMIT 1 } }", "s=_:n", ":a"),
    ("SELECT * { { SELECT DISTINCT ?s { ?s :p ?o } } }", "s=:a", ":a"),
    ("SELECT ?s (COUNT(DISTINCT ?o) AS ?n) { ?s :q ?o } GROUP BY ?s", "s=_:m", "_:m 2"),
    ("SELECT ?s (COUNT(*) AS ?n) { ?s :q ?o } GROUP BY ?s", "s=:a", ""),
    ("SELECT ?s (COUNT(DISTINCT *) AS ?n) { ?s :q ?o }", "s=:a", ":a 0"),
    (
        "SELECT ?s (COUNT(DISTINCT ?o) AS ?n) { ?s ?p ?o } GROUP BY ?s ?p HAVING(?p = :p)",
        "p=:p",
        ":a 2, :b 1, _:n 1",
    ),
    ("SELECT (SAMPLE(?x) AS ?y) { ?s :q 1 }", "x=_:m", "_:m"),
    ("SELECT ?s { ?s :name ?n } ORDER BY DESC(?s = ?first) ?first LIMIT 1", "first=_:n", "_:n"),
    ("SELECT ?o { VALUES (?s ?o) { (:a 1) (:b 2) (UNDEF 3) } }", "s=:a", "1, 3"),
    ("SELECT * { ?s :p :c } VALUES ?s { :a }", "s=:b", ""),
    ("SELECT ?s ?x { ?s :q ?o BIND(?o + 1 AS ?x) }", "x=2", "_:n 2"),
    ("SELECT ?s (COUNT(*) AS ?n) { ?s :p ?o } GROUP BY ?s", "n=2", ":a 2"),
    ("SELECT ?y { BIND(?x AS ?y) }", "x=_:n", "_:n"),
    ("SELECT ?s { ?s text:query (:name ?words) }", "words='lee'", ":a, _:n"),
    ("SELECT ?t { (?s ?score ?t) text:query (:name 'lee') }", "s=_:n", "\"Nn Lee\""),
    ("ASK { ?s :banned true }", "s=_:n", "false"),
    ("CONSTRUCT { ?s ?p ?x . ?x :of ?s } { ?s :q ?o }", "s=_:n p=:is x=7", "_:n :is 7"),
    ("CONSTRUCT WHERE { ?s :q ?o }", "s=_:n", "_:n :q 1"),
    ("DESCRIBE ?s", "s=_:m", "_:m :banned true, _:m :q 02, _:m :q 2"),
];

#[test]
fn a_bound_variable_stands_for_its_term() {
    for partitions in [1, 3] {
        let mut cluster = LocalCluster::start(partitions);
        load(&mut cluster, FACTS);
        let misspelt = bound("SELECT * { ?s :p ?o }", "subject=:a");
        assert!(
            cluster.ask(&misspelt).is_err_and(|error| error.to_string().contains("no ?subject"))
        );
        cluster.ask(&misspelt.allow_unused_bindings(true)).unwrap();

        for (query, bindings, expected) in STORIES {
            let rows = lines(cluster.ask(&bound(query, bindings)).expect(query));
            assert_eq!(
                rows.join(", "),
                *expected,
                "{query} with {bindings} in {partitions} partitions"
            );
        }
        every_call_takes_bindings(&cluster);
        updates_take_bindings(&mut cluster);
        generated_queries_equal_their_substituted_texts(
            &mut cluster,
            (10 * seed() + partitions as u64) * 1000,
        );
    }
}

fn every_call_takes_bindings(cluster: &LocalCluster) {
    // The algebra of so long a text is cached.
    let cached = format!("{:300}", "SELECT ?o { ?s :q ?o }");
    for (bindings, rows) in [("", 3), ("s=_:n", 1), ("s=_:m", 2), ("", 3)] {
        assert_eq!(cluster.ask(&bound(&cached, bindings)).unwrap().rows.len(), rows);
    }

    let statement = &bound("SELECT ?o { ?s :q ?o }", "?s=_:n");
    let client = &cluster.client;
    cluster.block_on(async {
        let plan = client.explain_statement(statement, Position::Latest, true).await.unwrap();
        assert_eq!(plan.operators[0].rows, 1);
        let in_session =
            client.session_from(plan.version).query_statement(statement).await.unwrap();
        assert_eq!(lines(in_session.all().await.unwrap()), ["1"]);
        let committed =
            client.transaction(|tx| async move { tx.query_statement(statement).await }).await;
        assert_eq!(lines(committed.unwrap().value), ["1"]);
    });

    let plain = || bound("ASK { ?s ?p ?o }", "");
    for wrong in [
        plain().bind("a b", Term::string("")),
        plain().bind("s", Term::Iri("x:a> ?p ?o } #".into())),
    ] {
        assert_eq!(cluster.ask(&wrong).unwrap_err().code(), Some(Code::Invalid));
    }
    // Beam stores this IRI, although SPARQL cannot write it.
    let unwritable = plain().bind("s", Term::Iri("x:100%".into()));
    assert_eq!(lines(cluster.ask(&unwritable).unwrap()), ["false"]);
    let confined = bound("ASK { GRAPH ?g { ?s ?p ?o } }", "g=:g").scope(reading(&[]));
    assert_eq!(lines(cluster.ask(&confined).unwrap()), ["false"]);
}

fn updates_take_bindings(cluster: &mut LocalCluster) {
    load(cluster, "_:n :q 1 . _:m :q 2 . :a :q 3");
    let updates = [
        (
            "DELETE { ?s :q ?o } INSERT { GRAPH ?g { ?s :q ?new } } WHERE { ?s :q ?o }",
            "s=_:n g=:g new=_:m",
        ),
        ("DELETE WHERE { ?s ?p ?o }", "o=3"),
        ("INSERT { ?s :q 4 . :b ?s 5 . :b :q ?s } WHERE {}", "s='text'"),
    ];
    for (update, bindings) in updates {
        run(cluster, &bound(update, bindings)).expect(update);
    }
    assert_eq!(content(cluster), ":b :q \"text\" -, _:m :q 2 -, _:n :q _:m :g");
}

/// `_:twin` has the facts of `:twin`, so the text with the IRI has the same rows as the binding of
/// the blank node.
fn generated_queries_equal_their_substituted_texts(cluster: &mut LocalCluster, first_seed: u64) {
    let nodes = [&[":n0"][..], &[":n1"], &[":n2"], &[":twin", "_:twin"], &["1"]];
    let mut facts = String::new();
    for number in (0..60).filter(|number| number * 7 % 11 < 5) {
        let graph = ["", "", ":g1"][number % 7 % 3];
        for subject in nodes[number % 4] {
            let triple = |object| format!("{graph} {{ {subject} :p{} {object} }}\n", number % 3);
            facts.extend(nodes[number % 5].iter().map(triple));
        }
    }
    load(cluster, &facts);

    // A text with a term would lose what both sides of MINUS share. No term can follow AS, and
    // chance differs from run to run.
    let unfit = ["MINUS", "AS ?d", "UUID", "BNODE", "SAMPLE", "COUNT(DISTINCT ?d"];
    let is_fit = |query: &String| {
        query.starts_with("SELECT")
            && query.contains("?d")
            && !unfit.iter().any(|word| query.contains(word))
    };
    let mut generator = Generator::new(first_seed);
    let queries = std::iter::repeat_with(|| generator.query()).filter(is_fit);
    let mut answered = 0;
    for query in queries.take(GENERATED) {
        let tells_twins_apart = ["STR(", "isIRI", "isBLANK", "ORDER BY", "MIN(", "MAX("]
            .iter()
            .any(|word| query.contains(word));
        let blank = (!tells_twins_apart).then_some(("_:twin", ":twin"));
        for (term, written) in [(":n1", ":n1"), ("1", "1")].into_iter().chain(blank) {
            let text = query.replace("BOUND(?d)", "true").replace("?d", written);
            let expected = cluster.ask(&bound(&text, "")).expect(&text);
            let mut found = cluster.ask(&bound(&query, &format!("d={term}"))).expect(&query);
            let Shape::Solutions { variables } = &found.shape else { panic!("{query}") };
            if let Some(column) = variables.iter().position(|name| name == "d") {
                found
                    .rows
                    .iter_mut()
                    .for_each(|row| assert_eq!(row.remove(column), Some(term_of(term)), "{query}"));
            }

            let swap = |line: String| {
                line.replace("_:twin", "#").replace(":twin", "_:twin").replace('#', ":twin")
            };
            let mut found = Vec::from_iter(
                lines(found)
                    .into_iter()
                    .map(|line| if term == written { line } else { swap(line) }),
            );
            found.sort();
            answered += usize::from(!found.is_empty());
            assert_eq!(found, lines(expected), "{query} with {term}");
        }
    }
    assert!(answered > GENERATED / 2, "only {answered} queries had rows");
}

#[test]
fn a_delete_without_a_graph_is_refused_or_deletes_the_facts_of_named_graphs() {
    const SPREAD: &str = ":a :p 1 . :g { :a :p 1 . :b :p 2 } :h { :b :p 2 }";
    let mut cluster = LocalCluster::start(2);
    cluster.set_union(true);
    // For a second, the notices of each api node may follow the setting that it has read before.
    std::thread::sleep(std::time::Duration::from_secs(1));
    let in_all = |update: &str| bound(update, "").delete_from_all_graphs(true);

    // An update, whether it is refused without the option, and the facts after it with that.
    let cases = [
        ("DELETE DATA { :b :p 2 }", true, ":a :p 1 -, :a :p 1 :g"),
        ("DELETE WHERE { ?s :p 1 }", true, ":b :p 2 :g, :b :p 2 :h"),
        ("DELETE WHERE { ?s ?p ?o }", true, ""),
        (
            "DELETE { ?s :p ?o } INSERT { ?s :p 3 } WHERE { ?s :p ?o FILTER(?o = 2) }",
            true,
            ":a :p 1 -, :a :p 1 :g, :b :p 3 -",
        ),
        ("DELETE { ?s :p ?o } WHERE { GRAPH :h { ?s :p ?o } }", true, ":a :p 1 -, :a :p 1 :g"),
        (
            "INSERT DATA { GRAPH :i { :b :p 2 } } ; DELETE DATA { :b :p 2 }",
            true,
            ":a :p 1 -, :a :p 1 :g",
        ),
        ("DELETE WHERE { ?s :p ?o } ; DELETE WHERE { GRAPH ?g { ?s :p ?o } }", false, ""),
        ("WITH :g DELETE { ?s :p ?o } WHERE { ?s :p ?o }", false, ":a :p 1 -, :b :p 2 :h"),
        ("CLEAR DEFAULT ; DELETE DATA { :c :p 2 }", false, ":a :p 1 :g, :b :p 2 :g, :b :p 2 :h"),
    ];
    for (update, is_refused, after) in cases {
        load(&mut cluster, SPREAD);
        let before = content(&cluster);
        let refusal = run(&cluster, &bound(update, "")).err().and_then(|error| error.code());
        assert_eq!(refusal, is_refused.then_some(Code::Invalid), "{update}");
        assert!(!is_refused || content(&cluster) == before, "{update}");
        load(&mut cluster, SPREAD);
        assert_eq!(run(&cluster, &in_all(update)).unwrap().notice, None, "{update}");
        assert_eq!(content(&cluster), after, "{update}");
    }
    let settings = cluster.block_on(cluster.client.settings(Position::Latest)).unwrap();
    assert!(settings.union_default_graph, "the settings are not among all graphs");

    load(&mut cluster, SPREAD);
    let delete = "DELETE DATA { :b :p 2 }";
    run(&cluster, &bound(delete, "").union_default_graph(false)).unwrap();
    run(&cluster, &bound(delete, "").scope(reading(&[]))).unwrap();
    let refusal = run(&cluster, &bound(delete, "").scope(reading(&["x:h"]))).unwrap_err();
    assert!(refusal.to_string().contains("in the graph <x:h>"), "{refusal}");

    let writes_one = Scope { write: reading(&["x:h"]).read, ..Scope::default() };
    assert_eq!(
        run(&cluster, &in_all(delete).scope(writes_one)).unwrap_err().code(),
        Some(Code::Denied)
    );
    run(&cluster, &in_all(delete).scope(reading(&["x:h"]))).unwrap();
    assert_eq!(content(&cluster), ":a :p 1 -, :a :p 1 :g, :b :p 2 :g");

    // With tiny sizes, so many facts are streamed.
    let many =
        String::from_iter((0..40).map(|n| format!(":g {{ :s{n} :p {n} }} :h {{ :s{n} :p {n} }} ")));
    let renaming = "DELETE { ?s :p ?o } INSERT { ?s :q ?o } WHERE { ?s :p ?o }";
    for update in [renaming, &renaming.replace("WHERE {", "WHERE { FILTER(?o >= 0)")] {
        load(&mut cluster, &many);
        let refusal = run(&cluster, &bound(update, "")).unwrap_err();
        assert_eq!(refusal.code(), Some(Code::Invalid), "{update}");
        run(&cluster, &in_all(update)).unwrap();
        let after = content(&cluster);
        assert_eq!((after.matches(":p").count(), after.matches(":q").count()), (0, 40), "{update}");
    }
}

/// A write of the triple into any graph is then a conflict.
#[test]
fn a_delete_from_all_graphs_has_read_its_triples() {
    let text = Text { deletes_from_all_graphs: true, ..Text::new("DELETE DATA { <x:a> <x:p> 1 }") };
    let changes = testing::run(async {
        let update = text.update(&Limits::default(), &testing::env()).await?;
        assert!(update.needs_read());
        plan_update(&update, &Memory::default(), Limits::default(), &testing::env()).await
    });
    let [s, p, o] = [":a", ":p", "1"].map(|term| TermId::of(&term_of(term)));
    assert_eq!(changes.unwrap().reads, [AccessPath::SubjectPredicateObject(s, p, o).hash()]);
}

/// A statement with bindings such as `s=:a o='text'`.
fn bound(text: &str, bindings: &str) -> Statement {
    let pairs = bindings.split_whitespace().map(|pair| pair.split_once('=').unwrap());
    pairs.fold(Statement::new(format!("{PREFIXES} {text}")), |statement, (name, term)| {
        statement.bind(name, term_of(term))
    })
}

fn term_of(text: &str) -> Term {
    match text.strip_prefix(':') {
        Some(name) => Term::Iri(format!("x:{name}")),
        None => parse_term(&text.replace('\'', "\"")).unwrap(),
    }
}

/// The right to read the default graph, and these.
fn reading(graphs: &[&str]) -> Scope {
    let named = graphs.iter().map(|iri| (*iri).to_owned()).collect();
    Scope { read: Some(GraphSet { default: true, named }), ..Scope::default() }
}

/// Replaces all facts by those of TriG, whose blank nodes keep their labels.
fn load(cluster: &mut LocalCluster, trig: &str) {
    let text =
        format!("{PREFIXES} {trig}{}", if trig.trim_end().ends_with('}') { "" } else { " ." });
    cluster.replace(
        &RdfParser::from_format(RdfFormat::TriG).for_slice(&text).map(Result::unwrap).collect(),
    );
}

fn run(cluster: &LocalCluster, statement: &Statement) -> Result<UpdateReport, ClientError> {
    cluster.block_on(cluster.client.update_with_report(statement, None, false))
}

/// All facts with their graphs.
fn content(cluster: &LocalCluster) -> String {
    let all = "SELECT ?s ?p ?o ?g { { ?s ?p ?o } UNION { GRAPH ?g { ?s ?p ?o } } }";
    lines(cluster.ask(&bound(all, "").union_default_graph(false)).unwrap()).join(", ")
}

/// The sorted rows or triples, with short terms.
fn lines(result: QueryResult) -> Vec<String> {
    let short = |term: Option<Term>| match term {
        None => "-".to_owned(),
        Some(Term::Iri(iri)) => iri[1..].to_owned(),
        Some(Term::Literal { lexical, datatype }) if !datatype.ends_with("string") => lexical,
        Some(other) => beam_rdf::write::text(&other).unwrap(),
    };
    let boolean = result.boolean().map(|value| value.to_string());
    let rows = result
        .rows
        .into_iter()
        .chain(result.triples.into_iter().map(|triple| triple.map(Some).into()));
    let mut lines = Vec::from_iter(
        rows.map(|row| Vec::from_iter(row.into_iter().map(short)).join(" ")).chain(boolean),
    );
    lines.sort();
    lines
}
