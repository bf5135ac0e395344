//! The union of all graphs and the settings, on one partition and on two.

use crate::in_process::LocalCluster;
use beam_client::{
    Builder, Client, ClientError, Dataset as Named, GraphSet, Position, SETTINGS_GRAPH, Scope,
    Statement, Term, UNION_GRAPH,
};
use beam_engine::testing::Database;
use beam_engine::testing::differential::{difference, iri};
use beam_wire::Code;
use oxrdf::{Dataset, GraphName, Quad};
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

const DATA: &str =
    "INSERT DATA { <x:a> <x:in> <x:b> GRAPH <x:1> { <x:a> <x:in> <x:b> . <x:b> <x:in> <x:c> }
    GRAPH <x:2> { <x:b> <x:in> <x:c> . <x:c> <x:in> <x:d> } }";
const OBJECTS: &str = "SELECT ?o { ?s ?p ?o }";

#[test]
fn the_union_and_the_settings() {
    for partitions in [1, 2] {
        let mut cluster = LocalCluster::start(partitions);
        let (admin, writer) = (cluster.client.clone(), cluster.writer());
        cluster.block_on(async {
            the_hint_says_where_the_facts_are(&admin).await;
            requests_and_the_setting_choose_the_default_graph(&admin).await;
            the_union_is_that_of_the_readable_graphs(&admin).await;
            writes_keep_their_meaning(&admin).await;
            transactions_conflict_with_all_graphs_and_with_the_setting(&admin).await;
            only_admins_write_the_settings(&admin, &writer).await;
            the_settings_outlast_a_clear_of_all_graphs(&admin, &writer).await;
        });
        a_triple_counts_once_in_all_layers_and_versions(&mut cluster);
    }
}

/// The sorted values of a result, without the scheme `x:`.
async fn values(client: &Client, statement: Statement, position: Position) -> String {
    let result = client.query_statement(&statement, position).await.unwrap().all().await.unwrap();
    let text = |term| match term {
        Term::Iri(text) | Term::Literal { lexical: text, .. } => {
            text.trim_start_matches("x:").to_owned()
        }
        other => panic!("{other:?}"),
    };
    let mut values = Vec::from_iter(result.rows.into_iter().flatten().flatten().map(text));
    values.sort();
    values.join(" ")
}

async fn ask(client: &Client, sparql: &str) -> String {
    values(client, Statement::new(sparql), Position::Latest).await
}

async fn reset(client: &Client) {
    client.update(&format!("CLEAR ALL; {DATA}")).await.unwrap();
}

fn reading(default: bool, named: &[&str]) -> Scope {
    let named = named.iter().map(|name| name.to_string()).collect();
    Scope { read: Some(GraphSet { default, named }), ..Scope::default() }
}

fn code<T>(result: Result<T, ClientError>) -> Option<Code> {
    result.err()?.code()
}

fn term(iri: &str) -> Term {
    Term::Iri(iri.into())
}

async fn the_hint_says_where_the_facts_are(admin: &Client) {
    let hint = async |statement: Statement| {
        let version = admin.query_all("ASK {}", Position::Latest).await.unwrap().version;
        admin.where_facts_are(&statement, version).await.unwrap().map(|hint| hint.to_string())
    };
    let plain = || Statement::new(OBJECTS);
    admin.set_prefix("x", "x:").await.unwrap();
    assert_eq!(hint(plain()).await, None, "settings are no data");
    reset(admin).await;
    assert_eq!(hint(plain()).await, None);
    assert_eq!(
        hint(plain().scope(reading(false, &["x:2"]))).await.unwrap(),
        "2 facts are in 1 named graph"
    );
    admin.update("CLEAR DEFAULT").await.unwrap();
    assert_eq!(hint(plain()).await.unwrap(), "4 facts are in 2 named graphs");
    assert_eq!(hint(plain().union_default_graph(true)).await, None);
}

async fn requests_and_the_setting_choose_the_default_graph(admin: &Client) {
    reset(admin).await;
    let with = async |is_on| {
        values(admin, Statement::new(OBJECTS).union_default_graph(is_on), Position::Latest).await
    };
    assert_eq!([with(None).await, with(Some(true)).await], ["b", "b c d"]);
    let on = admin.set_union_default_graph(true).await.unwrap();
    assert_eq!([with(None).await, with(Some(false)).await], ["b c d", "b"]);
    let off = admin.set_union_default_graph(false).await.unwrap();
    for (version, objects) in [(on, "b c d"), (off, "b"), (on, "b c d")] {
        assert_eq!(values(admin, Statement::new(OBJECTS), Position::Exact(version)).await, objects);
    }
    admin.set_union_default_graph(true).await.unwrap();
    for (query, expected) in [
        ("SELECT ?o { <x:a> <x:in>+ ?o }", "b c d"),
        ("SELECT (COUNT(*) AS ?n) { ?s ?p ?o }", "3"),
        ("SELECT (COUNT(*) AS ?n) { GRAPH ?g { ?s ?p ?o } }", "4"),
        ("SELECT ?g { GRAPH ?g {} }", "1 2"),
        ("SELECT ?o { VALUES ?g { <urn:beam:config> } GRAPH ?g { ?s ?p ?o } }", ""),
        ("SELECT ?o { GRAPH <urn:beam:config> { ?s <urn:beam:union-default-graph> ?o } }", "true"),
        ("SELECT ?o FROM <x:2> { ?s ?p ?o }", "c d"),
        ("SELECT ?o FROM <x:2> { GRAPH <urn:x-arq:DefaultGraph> { ?s ?p ?o } }", "c d"),
        ("SELECT ?o FROM NAMED <x:1> { GRAPH <urn:x-arq:UnionGraph> { ?s ?p ?o } }", "b c"),
        ("SELECT ?g FROM NAMED <urn:x-arq:UnionGraph> { GRAPH ?g {} }", "1 2"),
    ] {
        assert_eq!(ask(admin, query).await, expected, "{query}");
    }
    let dataset = Some(Named { default: vec![UNION_GRAPH.into()], named: Vec::new() });
    let of_named = Statement::new(OBJECTS)
        .scope(Scope { dataset, ..Scope::default() })
        .union_default_graph(false);
    assert_eq!(values(admin, of_named, Position::Latest).await, "b c d");
}

async fn the_union_is_that_of_the_readable_graphs(admin: &Client) {
    for (scope, query, expected) in [
        (reading(false, &["x:2"]), OBJECTS, "c d"),
        (reading(true, &["x:1", SETTINGS_GRAPH]), OBJECTS, "b c"),
        (reading(true, &["x:1"]), "SELECT (COUNT(*) AS ?n) { ?s ?p ?o }", "2"),
        (reading(true, &["x:1"]), "SELECT ?o { <x:a> <x:in>+ ?o }", "b c"),
        (reading(false, &[UNION_GRAPH, "urn:x-arq:DefaultGraph"]), OBJECTS, ""),
        (
            reading(false, &["x:1"]),
            "SELECT ?o { GRAPH <urn:x-arq:UnionGraph> { ?s ?p ?o } }",
            "b c",
        ),
        (reading(false, &["x:1"]), "SELECT ?o { GRAPH <urn:x-arq:DefaultGraph> { ?s ?p ?o } }", ""),
        (reading(false, &["x:1"]), "SELECT ?o { GRAPH <urn:beam:config> { ?s ?p ?o } }", ""),
    ] {
        assert_eq!(
            values(admin, Statement::new(query).scope(scope), Position::Latest).await,
            expected,
            "{query}"
        );
    }
    let copy = Statement::new("COPY <x:2> TO <x:1>").scope(reading(false, &["x:1"]));
    assert_eq!(code(admin.update_statement(&copy, None, false).await), Some(Code::Denied));
}

async fn writes_keep_their_meaning(admin: &Client) {
    // The objects in the stored default graph, in <x:1>, and in <x:3>.
    for (update, expected) in [
        ("DELETE WHERE { GRAPH <urn:x-arq:DefaultGraph> { ?s ?p ?o } }", ["", "b c", ""]),
        ("INSERT { GRAPH <x:3> { ?s ?p ?o } } WHERE { ?s ?p ?o }", ["b", "b c", "b c d"]),
        ("INSERT { ?s ?p ?z } WHERE { ?s ?p ?o . ?o ?p ?z }", ["b c d", "b c", ""]),
        ("MOVE DEFAULT TO <x:3>", ["", "b c", "b"]),
        ("COPY <urn:x-arq:UnionGraph> TO <x:1>", ["b", "b c d", ""]),
        ("WITH <x:1> INSERT { GRAPH <x:3> { ?s ?p ?o } } WHERE { ?s ?p ?o }", ["b", "b c", "b c"]),
        (
            "DELETE { GRAPH <x:1> { ?s ?p ?o } } USING <urn:x-arq:DefaultGraph> WHERE { ?s ?p ?o }",
            ["b", "c", ""],
        ),
        (
            "WITH <urn:x-arq:DefaultGraph> INSERT { ?o ?p ?s } WHERE { ?s ?p ?o }",
            ["a b", "b c", ""],
        ),
        ("DROP GRAPH <urn:x-arq:DefaultGraph>", ["", "b c", ""]),
    ] {
        reset(admin).await;
        admin.update(update).await.unwrap();
        for (graph, expected) in ["urn:x-arq:DefaultGraph", "x:1", "x:3"].into_iter().zip(expected)
        {
            let objects =
                ask(admin, &format!("SELECT ?o {{ GRAPH <{graph}> {{ ?s ?p ?o }} }}")).await;
            assert_eq!(objects, expected, "{graph} after {update}");
        }
    }
    for update in [
        "DELETE WHERE { ?s ?p ?o }",
        "INSERT DATA { GRAPH <urn:x-arq:UnionGraph> { <x:a> <x:b> <x:c> } }",
        "DELETE WHERE { GRAPH <urn:x-arq:UnionGraph> { ?s ?p ?o } }",
        "DROP GRAPH <urn:x-arq:UnionGraph>",
        "MOVE <urn:x-arq:UnionGraph> TO <x:3>",
    ] {
        assert_eq!(code(admin.update(update).await), Some(Code::Invalid), "{update}");
    }
    let mut facts = Builder::new();
    facts.insert(["x:a", "x:b", "x:c"].map(term), Some(term(UNION_GRAPH))).unwrap();
    assert_eq!(code(admin.write(facts).await), Some(Code::Invalid));
}

async fn transactions_conflict_with_all_graphs_and_with_the_setting(admin: &Client) {
    let turn_off =
        "DELETE WHERE { GRAPH <urn:beam:config> { ?s <urn:beam:union-default-graph> ?o } }";
    for (query, meanwhile) in [
        (OBJECTS, "INSERT DATA { GRAPH <x:new> { <x:e> <x:in> <x:f> } }"),
        ("ASK { <x:c> <x:in> ?o }", turn_off),
    ] {
        let runs = &AtomicU32::new(0);
        let committed = admin.transaction(|tx| async move {
            tx.query(query).await?;
            if runs.fetch_add(1, Relaxed) == 0 {
                admin.update(meanwhile).await?;
            }
            tx.insert(["x:t", "x:was", "x:here"].map(term), None)
        });
        assert!(committed.await.unwrap().attempts > 1, "{meanwhile}");
    }
}

async fn only_admins_write_the_settings(admin: &Client, writer: &Client) {
    admin.set_union_default_graph(true).await.unwrap();
    let before = admin.settings(Position::Latest).await.unwrap();
    for update in [
        "INSERT DATA { GRAPH <urn:beam:config> { <x:a> <x:b> <x:c> } }",
        "INSERT { GRAPH ?g { <x:a> <x:b> <x:c> } } WHERE { BIND(IRI(CONCAT('urn:beam:', \
         'config')) AS ?g) }",
        "DELETE WHERE { GRAPH <urn:beam:config> { ?s ?p ?o } }",
        "DROP GRAPH <urn:beam:config>",
        "MOVE <urn:beam:config> TO <x:3>",
    ] {
        assert_eq!(code(writer.update(update).await), Some(Code::Denied), "{update}");
        let protected = Statement::new(update).protect_settings();
        assert_eq!(
            code(admin.update_statement(&protected, None, false).await),
            Some(Code::Denied),
            "{update}"
        );
    }
    // The second fact does not compress, so it travels in pieces.
    let noise =
        (0..70_000_u32).map(|i| beam_wire::TermId::of(&term(&format!("x:{i}"))).to_string());
    for object in [term("x:c"), Term::string(noise.collect::<String>())] {
        let mut facts = Builder::new();
        facts.insert([term("x:a"), term("x:b"), object], Some(term(SETTINGS_GRAPH))).unwrap();
        assert_eq!(code(writer.write(facts).await), Some(Code::Denied));
    }
    let mut bulk = writer.bulk().await.unwrap();
    bulk.clear_graph(Some(&term(SETTINGS_GRAPH)));
    assert_eq!(code(bulk.commit().await), Some(Code::Denied));
    assert_eq!(admin.settings(Position::Latest).await.unwrap(), before);

    assert_eq!(
        writer.add_prefixes([("x", "y:"), ("", "z:"), ("not valid", "z:")]).await.unwrap(),
        1
    );
    let prefixes = writer.settings(Position::Latest).await.unwrap().prefixes;
    assert_eq!(
        prefixes,
        [("", "z:"), ("x", "x:")].map(|(name, iri)| (name.to_owned(), iri.to_owned())).into()
    );
    assert_eq!(code(writer.set_prefix("x", "y:").await), Some(Code::Denied));
    assert_eq!(
        [admin.remove_prefix("").await.unwrap(), admin.remove_prefix("").await.unwrap()],
        [true, false]
    );
}

async fn the_settings_outlast_a_clear_of_all_graphs(admin: &Client, writer: &Client) {
    let before = admin.settings(Position::Latest).await.unwrap();
    assert!(before.union_default_graph && !before.prefixes.is_empty());
    let check = async |how: &str| {
        assert_eq!(admin.settings(Position::Latest).await.unwrap(), before, "{how}");
        assert_eq!(ask(admin, "SELECT ?g { GRAPH ?g {} }").await, "", "{how}");
    };
    for update in ["DROP ALL", "CLEAR NAMED", "DELETE WHERE { GRAPH ?g { ?s ?p ?o } }"] {
        reset(admin).await;
        writer.update(update).await.unwrap();
        check(update).await;
    }
    reset(admin).await;
    let mut bulk = writer.bulk().await.unwrap();
    bulk.clear_all();
    bulk.commit().await.unwrap();
    check("a bulk transaction").await;
}

/// Some triples are in more graphs than a page of a segment has rows. Each version moves triples to
/// other graphs.
fn a_triple_counts_once_in_all_layers_and_versions(cluster: &mut LocalCluster) {
    let dataset = |step: usize| -> Dataset {
        let quad = |i: usize, predicate, to: usize, graph: usize| {
            let graph =
                if graph == 0 { GraphName::DefaultGraph } else { iri(&format!("g{graph}")).into() };
            Quad::new(iri(&format!("n{i}")), iri(predicate), iri(&format!("n{}", to % 24)), graph)
        };
        let few = (0..24).flat_map(|i| {
            [i % 3, (i + step) % 4].map(|graph| quad(i, "p", i + 1 + step * (i % 2), graph))
        });
        few.chain((20 * step..20 * step + 270).map(|graph| quad(1, "q", 2, graph))).collect()
    };
    let queries = [
        "SELECT * { ?s ?p ?o }",
        "SELECT (COUNT(*) AS ?n) { ?s ?p ?o }",
        "SELECT (COUNT(*) AS ?n) { ?s :p ?o }",
        "SELECT * { ?s ?p :n2 }",
        "SELECT * { ?a :p ?b . ?b :p ?c . ?d :p ?c }",
        "SELECT * { :n0 :p ?b . ?b :q ?c . ?c :p+ ?d }",
        "SELECT * FROM :g1 FROM :g2 { :n1 :p ?b . ?b :p ?c }",
    ];
    cluster.set_union(true);
    let mut versions = Vec::new();
    for dataset in [0, 1].map(dataset) {
        cluster.replace(&dataset);
        versions.push((cluster.snapshot(), dataset));
        for (position, dataset) in &versions {
            cluster.position = *position;
            for query in queries {
                assert_eq!(difference(query, dataset, cluster), None, "{position:?}");
            }
        }
    }
}
