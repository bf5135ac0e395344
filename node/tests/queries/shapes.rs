//! Validation gives the reports of the W3C's tests, and a commit is refused exactly if its version would not conform.

use crate::cluster::{Cluster, rows};
use crate::inference::numbered;
use beam_client::{
    Builder, ClientError, Inference, OnConflict, Position, Revert, SHAPES_GRAPH, Statement, Term, ValidationReport,
};
use beam_engine::testing::{Database, w3c};
use beam_rdf::convert::from_quad;
use beam_wire::Code;
use oxrdf::Dataset;
use oxrdfio::{RdfFormat, RdfParser};
use rand::seq::IndexedRandom;
use rand::{SeedableRng, rngs::StdRng};

fn validate(cluster: &Cluster, shapes: &[[Term; 3]]) -> Result<ValidationReport, ClientError> {
    cluster.runtime.block_on(cluster.client.validate(&Statement::validation(shapes, None)?, Position::Latest))
}

/// The facts of a `file:` URL.
fn read(url: &str) -> (Dataset, Vec<[Term; 3]>) {
    let text = std::fs::read(url::Url::parse(url).unwrap().to_file_path().unwrap()).unwrap();
    let quads = Vec::from_iter(
        RdfParser::from_format(RdfFormat::Turtle).with_base_iri(url).unwrap().for_slice(&text).map(Result::unwrap),
    );
    (quads.iter().cloned().collect(), quads.into_iter().map(|quad| from_quad(quad).unwrap().fact).collect())
}

fn is(term: &Term, end: &str) -> bool {
    matches!(term, Term::Iri(iri) if iri.ends_with(end))
}

/// The results of a report without their messages, and with copies of their paths. Blank nodes of shapes and data keep their labels.
fn comparable(triples: &[[Term; 3]], node: &Term) -> Vec<String> {
    let property = |[_, predicate, object]: &[Term; 3]| {
        let is_foreign =
            ["#focusNode", "#value", "#sourceShape", "#sourceConstraint"].iter().any(|end| is(predicate, end));
        match object {
            Term::Blank(_) if !is_foreign => format!("{predicate:?} [{}]", comparable(triples, object).join("; ")),
            _ => format!("{predicate:?} {object:?}"),
        }
    };
    let mut properties =
        Vec::from_iter(triples.iter().filter(|[s, p, _]| s == node && !is(p, "#resultMessage")).map(property));
    properties.sort();
    properties
}

#[test]
fn the_w3c_tests_of_shacl_pass() {
    let Some(suite) = w3c::suite("w3c-more", "shacl") else { return };
    let files = beam_node::load::files::find(&[suite.canonicalize().unwrap()], &Default::default()).unwrap().found;
    for partitions in [1, 2] {
        let mut cluster = Cluster::start(partitions);
        let (mut count, mut failures) = (0, Vec::new());
        for url in files.iter().map(|file| url::Url::from_file_path(file).unwrap().to_string()) {
            let test = read(&url);
            let object = |end| test.1.iter().find(|[_, predicate, _]| is(predicate, end)).map(|[.., object]| object);
            let (Some(Term::Iri(data)), Some(Term::Iri(shapes))) = (object("#dataGraph"), object("#shapesGraph"))
            else {
                continue;
            };
            let [data, shapes] = [data, shapes].map(|own| if *own == url { test.clone() } else { read(own) });
            cluster.replace(&data.0);
            let expected = object("manifest#result")
                .filter(|result| !is(result, "#Failure"))
                .map(|result| comparable(&test.1, result));
            let found = validate(&cluster, &shapes.1).map(|report| comparable(&report.triples, &report.triples[0][0]));
            if found.as_ref().ok() != expected.as_ref() {
                failures.push(format!("{url}\n{found:#?}\nexpected {expected:#?}"));
            }
            count += 1;
        }
        assert!(count > 90 && failures.is_empty(), "of {count} on {partitions}:\n{}", failures.join("\n"));
    }
}

const TARGETS: [&str; 4] =
    ["sh:targetClass :C%", "sh:targetSubjectsOf :p%", "sh:targetObjectsOf :p%", "sh:targetClass :C0, :C1"];
const PATHS: [&str; 6] = [
    ":p%",
    ":p%",
    "[ sh:inversePath (:p% :p%) ]",
    "(:p% [ sh:zeroOrOnePath :p% ])",
    "[ sh:oneOrMorePath :p% ]",
    "[ sh:alternativePath (:p% [ sh:zeroOrMorePath [ sh:inversePath :p% ] ]) ]",
];
const CONSTRAINTS: [&str; 10] = [
    "sh:minCount 1",
    "sh:maxCount 1",
    "sh:class :C%",
    "sh:not [ sh:class :C% ]",
    "sh:disjoint :p%",
    "sh:property [ sh:path :p% ; sh:maxCount 1 ]",
    "sh:xone ([ sh:class :C% ] [ sh:path :p% ; sh:hasValue :n% ])",
    "sh:closed true ; sh:ignoredProperties (:p0 :p1)",
    "sh:qualifiedValueShape [ sh:class :C% ] ; sh:qualifiedMaxCount 1",
    "sh:sparql [ sh:select 'SELECT $this { $this $PATH ?v . ?v <x:p%> $this }' ]",
];
const FACTS: [&str; 6] = [
    ":n% :p% :n% .",
    ":n% :p% :n% .",
    "GRAPH :g { :n% :p% :n% }",
    ":n% a :C% .",
    ":n% a :C% .",
    ":C% rdfs:subClassOf :C% .",
];

/// A second cluster has no shapes. It takes each write, and is validated as a whole.
#[test]
fn a_write_is_refused_if_and_only_if_the_whole_would_not_conform() {
    let (guarded, mut free) = (Cluster::start(2), Cluster::start(1));
    let random = &mut StdRng::seed_from_u64(1);
    let mut refusals = 0;
    for constraint in CONSTRAINTS.repeat(2) {
        let [target, path] = [&TARGETS[..], &PATHS].map(|list| list.choose(random).unwrap());
        let shape = numbered(&format!(":S {target} ; sh:property [ sh:path {path} ; {constraint} ]"), 3, random);
        guarded
            .write(&format!(
                "CLEAR ALL; CLEAR GRAPH <{SHAPES_GRAPH}>; INSERT DATA {{ GRAPH <{SHAPES_GRAPH}> {{ {shape} }} }}"
            ))
            .unwrap();
        let stored = async { guarded.client.graph(Some(&iri(SHAPES_GRAPH)), Position::Latest).await?.all().await };
        let shapes = guarded.runtime.block_on(stored).unwrap().triples;
        free.write("CLEAR ALL").unwrap();
        for _ in 0..15 {
            let [deletes, inserts] =
                [5, 2].map(|count| String::from_iter((0..count).map(|_| *FACTS.choose(random).unwrap())));
            let update = numbered(
                &format!("DELETE DATA {{ {deletes} }}; INSERT DATA {{ {inserts} }}").replace('.', ". "),
                3,
                random,
            );
            free.write(&update).unwrap();
            match (guarded.write(&update), validate(&free, &shapes).unwrap()) {
                (Ok(()), report) if report.conforms() => {}
                (Err(ClientError::Violation(violation)), report) => {
                    assert_eq!(violation.report.results().first(), report.results().first(), "{shape} after {update}");
                    refusals += 1;
                    free.replace(&guarded.content());
                }
                other => panic!("{shape} after {update}: {other:?}"),
            }
        }
    }
    assert!((20..200).contains(&refusals), "{refusals}");
}

fn iri(text: &str) -> Term {
    Term::Iri(text.into())
}

#[track_caller]
fn violates<T: std::fmt::Debug>(outcome: Result<T, ClientError>) {
    assert!(
        matches!(&outcome, Err(ClientError::Violation(own)) if own.report.results()[0].focus == iri("x:car")),
        "{outcome:?}"
    );
}

#[test]
fn shapes_hold_on_every_route() {
    let cluster = Cluster::start(2);
    let writer = cluster.writer();
    let owned_by = |owner: &str| ["x:car", "x:owner", owner].map(iri);
    let shape = ":S sh:targetClass :Car ; sh:property [ sh:path :owner ; sh:minCount 1 ; sh:maxCount 1 ]";
    let add_shape = format!("INSERT DATA {{ GRAPH <{SHAPES_GRAPH}> {{ {shape} }} }}");
    cluster.write("INSERT DATA { :car a :Car }").unwrap();
    violates(cluster.write(&add_shape));
    let Position::Exact(after) = cluster.version() else { unreachable!() };
    cluster.write(&format!("INSERT DATA {{ GRAPH :g {{ :car :owner :ann }} }}; {add_shape}")).unwrap();
    let Position::Exact(until) = cluster.version() else { unreachable!() };
    violates(cluster.write("DROP GRAPH :g"));
    cluster.runtime.block_on(async {
        assert_eq!(writer.update(&format!("DROP GRAPH <{SHAPES_GRAPH}>")).await.unwrap_err().code(), Some(Code::Denied));
        let mut blind = Builder::new();
        blind.insert(owned_by("x:bob"), None).unwrap();
        violates(writer.write(blind).await);
        violates(writer.transaction(|tx| async move { tx.insert(owned_by("x:bob"), None) }).await);
        violates(writer.revert(&Revert { after, until, subset: Default::default(), on_conflict: OnConflict::Refuse }, drop).await);
        let mut large = writer.bulk().await.unwrap();
        large.insert(owned_by("x:bob"), None).await.unwrap();
        for number in 0..40 {
            large.insert([iri("x:filler"), iri("x:text"), Term::string(format!("{number:50000}"))], None).await.unwrap();
        }
        violates(large.commit().await);

        // A write that is sent again has been committed, although it would break the shapes by now.
        let sale = |from, to| format!("DELETE DATA {{ GRAPH <x:g> {{ <x:car> <x:owner> {from} }} }}; INSERT DATA {{ GRAPH <x:g> {{ <x:car> <x:owner> {to} }} }}");
        let (_, id) = writer.new_id().await.unwrap();
        let first = writer.update_as(id, &sale("<x:ann>", "1")).await.unwrap().version;
        let (a, b) = (sale("1", "2"), sale("1", "3"));
        let (a, b) = tokio::join!(biased; writer.update(&a), cluster.client.update(&b));
        assert_ne!(a.is_ok(), b.is_ok());
        violates(a.and(b));
        assert_eq!(writer.update_as(id, &sale("<x:ann>", "1")).await.unwrap().version, first);
    });
    assert_eq!(rows(&cluster, "GRAPH ?g { ?s ?p ?o }").len(), 1);
    cluster.write("CLEAR ALL").unwrap();
    violates(cluster.write("INSERT DATA { :car a :Car }"));
}

/// A scan of named graphs then leaves out three graphs. The writes have their facts merged into one segment.
#[test]
fn neither_shapes_nor_settings_are_data() {
    let mut cluster = Cluster::start(1);
    cluster.runtime.block_on(cluster.client.set_inference(Inference::Rdfs)).unwrap();
    cluster.infer = Some(false);
    cluster.write(&format!("INSERT DATA {{ :s :p 0 GRAPH <{SHAPES_GRAPH}> {{ :s :p 1 }} }}")).unwrap();
    for count in 1..40 {
        cluster.write(&format!("INSERT DATA {{ GRAPH :g {{ :s :p {count} }} }}")).unwrap();
        assert_eq!(rows(&cluster, "GRAPH ?g { ?s ?p ?o }").len(), count);
    }
}

#[test]
fn a_query_reads_a_list_of_the_shapes_graph() {
    let cluster = Cluster::start(1);
    let select = "PREFIX rdf: <http://www.w3.org/1999/02/22-rdf-syntax-ns#> SELECT $this { $this <x:seats> ?n \
        FILTER NOT EXISTS { GRAPH $shapesGraph { $currentShape <x:allows>/rdf:rest*/rdf:first ?n } } }";
    let shape = format!(
        ":S sh:targetNode :car ; :allows (2 4 5) ; sh:sparql [ sh:select '{select}' ; sh:message 'see {{?value}}' ]"
    );
    cluster.write(&format!("INSERT DATA {{ :car :seats 2, 5 GRAPH <{SHAPES_GRAPH}> {{ {shape} }} }}")).unwrap();
    let error = cluster.write("INSERT DATA { :car :seats 3 }").unwrap_err();
    assert!(error.to_string().contains("see <x:car>"), "{error}");
}

#[test]
fn shapes_that_cannot_be_kept_are_refused() {
    let cluster = Cluster::start(1);
    for (constraint, says) in [
        ("sh:node :S", "refers to itself"),
        ("sh:path :p ; sh:minCount 'one'", "whole number"),
        ("sh:in :list", "must be a list"),
        ("sh:pattern '('", "regular expression"),
        ("sh:sparql [ sh:select 'SELECT $this { FILTER(NOW()) }' ]", "cannot call NOW"),
        ("sh:sparql [ sh:select 'SELECT $this { MINUS {} }' ]", "no MINUS"),
    ] {
        let error = cluster
            .write(&format!("INSERT DATA {{ GRAPH <{SHAPES_GRAPH}> {{ :S sh:targetClass :C ; {constraint} }} }}"))
            .unwrap_err();
        assert!(error.to_string().contains(says), "{error}");
    }
}
