//! Inference in a cluster: recursion, large ontologies, rights, and the cache of schemas.

use super::rows::{rows, select};
use crate::in_process::{Layout, LocalCluster};
use beam_client::{Builder, GraphSet, Inference, Position, Scope, Statement, Term};
use beam_engine::testing::{Database, w3c};
use beam_wire::env::Sizes;
use rand::{RngExt, rngs::StdRng};

/// Replaces each `%` by a digit below a limit.
pub fn numbered(template: &str, limit: u8, random: &mut StdRng) -> String {
    template
        .chars()
        .map(|c| if c == '%' { char::from(b'0' + random.random_range(0..limit)) } else { c })
        .collect()
}

fn ignored(cluster: &LocalCluster) -> Vec<beam_client::Row> {
    cluster.ask(&Statement::ignored_axioms()).unwrap().rows
}

fn inferring(partitions: usize, facts: &str) -> LocalCluster {
    let cluster = Layout::partitions(partitions).sizes(Sizes::default()).start();
    cluster.write(&format!("INSERT DATA {{ {facts} }}")).unwrap();
    cluster.block_on(cluster.client.set_inference(Inference::Owl)).unwrap();
    cluster
}

fn facts_read(cluster: &LocalCluster, pattern: &str) -> u64 {
    cluster.block_on(async {
        let mut answer = cluster.client.query(&select(pattern), Position::Latest).await.unwrap();
        while answer.next().await.unwrap().is_some() {}
        answer.summary().unwrap().facts_fetched
    })
}

#[test]
fn a_pattern_reads_only_the_facts_that_it_can_reach() {
    let rules = (0..60).map(|n| {
        format!(
            ":r{n} rdfs:subPropertyOf :rel ; owl:propertyChainAxiom (:rel :s{n}) ; rdfs:range \
             :Place . "
        )
    });
    let way = (0..8).map(|n| format!(":n{n} :s{n} :n{} . ", n + 1));
    let others = (0..2000).map(|n| format!(":other{n} :rel :hub ; :s1 :n1 . "));
    let own = ":x :name 'x' . :y :rel :n0 . :z :in :hub . :hub a :Place . :Local owl:onProperty \
               :in ; owl:someValuesFrom :Place";
    let facts = String::from_iter(rules.chain(way).chain(others)) + own;
    for partitions in [1, 2] {
        let cluster = inferring(partitions, &facts);
        for (pattern, count) in [(":x ?p ?o", 1), (":y :rel ?o", 9), (":z a ?class", 1)] {
            assert_eq!(rows(&cluster, pattern).len(), count, "{pattern}");
            let read = facts_read(&cluster, pattern);
            // An api node would rather fetch so small a database than make many round trips.
            let may_fetch_all = partitions > 1 && count > 1;
            assert!(may_fetch_all || (1..200).contains(&read), "{pattern} has read {read} facts");
        }
        cluster.write("DELETE WHERE { :y ?p ?o }").unwrap();
        assert_eq!(rows(&cluster, ":y ?p ?o").len(), 0);
    }
}

/// With tiny sizes, the reads of such a node are given up, and repeated by name.
#[test]
fn a_hub_gets_the_classes_of_its_rare_facts() {
    let ranges = (0..6).map(|n| format!(":p{n} rdfs:range :C{n} . "));
    let many = (0..400).map(|n| format!(":n{n} :p0 :hub ; :unknown :hub . "));
    let facts = String::from_iter(ranges.chain(many));
    for partitions in [1, 2] {
        let mut cluster = LocalCluster::start(partitions);
        cluster.infer = Some(true);
        cluster.write(&format!("INSERT DATA {{ {facts} :a :p3 :hub . :b :p5 :hub }}")).unwrap();
        assert_eq!(rows(&cluster, ":hub a ?class"), ["<x:C0> ", "<x:C3> ", "<x:C5> "]);
    }
}

#[test]
fn only_the_named_graphs_have_axioms() {
    for partitions in [1, 2] {
        let facts = ":o1 a :Order GRAPH :team { :Order rdfs:subClassOf :Draft } GRAPH :terms { \
                     :Order rdfs:subClassOf :Record }";
        let mut cluster = inferring(partitions, facts);
        let before = cluster.snapshot();
        assert_eq!(rows(&cluster, ":o1 a ?class").len(), 3);

        cluster.block_on(cluster.client.set_ontology_graphs(&["x:terms"])).unwrap();
        cluster.write("DELETE { ?s ?p ?o } WHERE { ?s a :Draft ; ?p ?o }").unwrap();
        assert_eq!(rows(&cluster, ":o1 a ?class"), ["<x:Order> ", "<x:Record> "]);

        let note = |value| format!("INSERT {{ ?s :seen {value} }} WHERE {{ ?s a :Paper }}");
        let axiom = "INSERT DATA { GRAPH :terms { :Record rdfs:subClassOf :Paper } }";
        cluster
            .write(
                &[&note(":first"), axiom, &note(":second"), "DROP GRAPH :terms", &note(":third")]
                    .join(";"),
            )
            .unwrap();
        assert_eq!(rows(&cluster, ":o1 :seen|a ?o"), ["<x:Order> ", "<x:second> "]);

        cluster.position = before;
        assert_eq!(rows(&cluster, ":o1 a ?class").len(), 3);
    }
}

#[test]
fn a_large_ontology_takes_neither_the_memory_nor_the_read_set_of_a_request() {
    let cluster = inferring(
        1,
        &String::from_iter((0..2200).map(|n| format!(":U{n} owl:unionOf (:A{n} :B{n}) . "))),
    );
    cluster.write("INSERT DATA { :x a :A7 }").unwrap();
    let scope = Scope { memory_bytes: Some(2 << 20), ..Scope::default() };
    let query = Statement::new(select(":x a ?class")).scope(scope);
    assert_eq!(cluster.ask(&query).unwrap().rows.len(), 2);

    let client = &cluster.client;
    cluster.block_on(async {
        let attempts = &std::sync::atomic::AtomicUsize::new(0);
        let counting = client.transaction(|tx| async move {
            assert_eq!(
                attempts.fetch_add(1, std::sync::atomic::Ordering::Relaxed),
                0,
                "it has had a conflict"
            );
            tx.query(&select(":x a ?class")).await?;
            client.update("INSERT DATA { <x:other> a <x:Other> }").await?;
            tx.insert(["x:x", "x:is", "x:seen"].map(|iri| Term::Iri(iri.into())), None)
        });
        counting.await.unwrap();
    });
}

/// The closures of 64 nodes together take several times the memory, so the reasoner asks again with
/// fewer nodes.
#[test]
fn many_closures_are_derived_within_the_memory_of_a_few() {
    let (lists, length) = (66, 100);
    let list = |l: usize| {
        let cells = (0..length).map(move |n| format!(":n{l}_{n} :next :n{l}_{} . ", n + 1));
        format!(":head{l} :in :n{l}_0 . ") + &String::from_iter(cells)
    };
    let cluster = inferring(
        1,
        &(String::from_iter((0..lists).map(list)) + ":in owl:propertyChainAxiom (:in :next)"),
    );

    let scope = Scope { memory_bytes: Some(2 << 20), ..Scope::default() };
    let pattern = format!(
        "{{ SELECT (COUNT(*) AS ?n) {{ ?head :in ?cell }} }} FILTER(?n = {})",
        lists * (length + 1)
    );
    let query = Statement::new(select(&pattern)).scope(scope);
    assert_eq!(cluster.ask(&query).unwrap().rows.len(), 1);
}

#[test]
fn special_names_of_other_stores_are_served_or_refused() {
    let cluster = inferring(1, ":a :p 1 GRAPH :g { :b :p 2, 3 }");
    for (graph, count) in [
        ("http://rdf4j.org/schema/rdf4j#nil", 1),
        ("http://www.ontotext.com/disable-sameAs", 1),
        ("tag:stardog:api:context:named", 2),
        ("tag:stardog:api:context:all", 3),
    ] {
        assert_eq!(
            cluster
                .query(&format!("SELECT * FROM <{graph}> {{ ?s ?p ?o }}"), None)
                .unwrap()
                .1
                .len(),
            count,
            "{graph}"
        );
    }
    for query in [
        "ASK FROM <http://www.ontotext.com/implicit> { ?s ?p ?o }",
        "ASK { GRAPH <http://www.ontotext.com/explicit> { ?s ?p ?o } }",
        "ASK { ?s <http://www.openrdf.org/schema/sesame#directType> ?o }",
        "ASK { ?s <tag:stardog:api:property:directSubClassOf>+ ?o }",
    ] {
        assert!(cluster.query(query, None).unwrap_err().contains("does not serve"), "{query}");
    }
    let error = cluster.write("CLEAR GRAPH <http://rdf4j.org/schema/rdf4j#nil>").unwrap_err();
    assert!(error.to_string().contains("write <urn:x-arq:DefaultGraph>"), "{error}");

    let mut load = Builder::new();
    let graph = Term::Iri("http://rdf4j.org/schema/rdf4j#nil".into());
    load.insert(["x:a", "x:p", "x:b"].map(|iri| Term::Iri(iri.into())), Some(graph)).unwrap();
    let error = cluster.block_on(cluster.client.write(load)).unwrap_err();
    assert!(error.to_string().contains("another graph, or none"), "{error}");
}

#[test]
fn other_rules_see_the_value_that_a_class_gives() {
    let facts = ":rex a :Dog . :ann :keeps :rex . :Dog rdfs:subClassOf [ owl:onProperty :eats ; owl:hasValue :meat ] .
        :eats rdfs:range :Food . :buys owl:propertyChainAxiom (:keeps :eats) . :Eater owl:onProperty :eats ; owl:someValuesFrom :Food";
    for partitions in [1, 2] {
        let mut cluster = LocalCluster::start(partitions);
        cluster.infer = Some(true);
        cluster.write(&format!("INSERT DATA {{ {facts} }}")).unwrap();
        let found = ["?x a :Food", ":meat a ?x", ":ann :buys ?x", "?x a :Eater"]
            .map(|own| rows(&cluster, own).concat());
        assert_eq!(found, ["<x:meat> ", "<x:Food> ", "<x:meat> ", "<x:rex> "]);
        assert_eq!(ignored(&cluster).len(), 0);
        cluster
            .write("INSERT DATA { :eats a owl:TransitiveProperty . :meat :eats :grass }")
            .unwrap();
        assert_eq!(rows(&cluster, ":ann :buys ?x"), ["<x:grass> ", "<x:meat> "]);
    }
}

#[test]
fn an_api_node_reads_the_schema_again_only_when_it_has_changed() {
    let axioms = String::from_iter((0..300).map(|n| format!(":C{n} rdfs:subClassOf :Top . ")));
    let data = String::from_iter((0..40).map(|n| format!(":n{n} :p {n} . ")));
    let cluster = LocalCluster::start(2);
    let query = Statement::new(select("?x :other ?y")).infer(true);
    let bytes_after = |update: &str| {
        cluster.write(update).unwrap();
        let plan = cluster
            .block_on(cluster.client.explain_statement(&query, Position::Latest, true))
            .unwrap();
        plan.operators
            .iter()
            .flat_map(|operator| &operator.traffic)
            .map(|traffic| traffic.bytes)
            .sum::<u64>()
    };
    // The data comes first, because so many facts are likely to share a slot of the write history
    // with an axiom.
    let graphs = String::from_iter((0..4).map(|n| format!("GRAPH :data{n} {{ {data} }} ")));
    bytes_after(&format!("INSERT DATA {{ GRAPH :terms {{ {axioms} }} {graphs} }}"));

    // Each of the four api nodes may have to read it once.
    let kept =
        (0..4).map(|n| bytes_after(&format!("INSERT DATA {{ :dog{n} a :C7 }}"))).min().unwrap();
    let cleared = (0..4).map(|n| bytes_after(&format!("DROP GRAPH :data{n}"))).min().unwrap();
    let read = bytes_after("INSERT DATA { :Dog rdfs:subClassOf :C7 }");
    assert!(10 * kept.max(cleared) < read, "{kept}, {cleared} and {read} bytes");
}

/// Each kind of wine makes a further one, by an intersection and through restrictions that are only
/// implied.
#[test]
fn many_definitions_build_on_one_another() {
    let kind = |n: usize| {
        format!(
            ":Kind{n} owl:intersectionOf (:Wine :Dry{n} [ owl:onProperty :has ; owl:someValuesFrom :Fruit{n} ]) ;
                rdfs:subClassOf :Dry{0}, [ owl:onProperty :madeOf ; owl:someValuesFrom :Grape{0} ] .
             :Grape{n} rdfs:subClassOf :Fruit{n} . ",
            n + 1
        )
    };
    let schema = String::from_iter((0..25).map(kind));
    let facts = ":madeOf rdfs:subPropertyOf :has ; rdfs:domain :Wine .
        :red a :Dry0 ; :madeOf [ a :Grape0 ] . :juice a :Dry0 ; :has [ a :Grape0 ] . :white a :Kind20
        GRAPH :g { :juice a :Wine . :rose a :Kind3 }";
    for partitions in [1, 2] {
        let mut cluster = LocalCluster::start(partitions);
        cluster.infer = Some(true);
        cluster.write(&format!("INSERT DATA {{ {schema} {facts} }}")).unwrap();
        assert_eq!(rows(&cluster, "?x a :Kind24"), ["<x:red> ", "<x:white> "]);
        assert_eq!(rows(&cluster, "VALUES ?c { :Kind9 } ?x a ?c"), ["<x:Kind9> <x:red> "]);
        assert_eq!(rows(&cluster, "GRAPH ?g { ?x a :Kind9 }"), ["<x:g> <x:rose> "]);
        assert_eq!(rows(&cluster, ":white a ?c FILTER CONTAINS(STR(?c), 'Kind')").len(), 5);
        assert_eq!(ignored(&cluster).len(), 0);
    }
}

#[test]
fn the_w3c_tests_of_rdfs_pass() {
    for partitions in [1, 2] {
        let mut cluster = LocalCluster::start(partitions);
        if partitions == 1 {
            cluster = cluster.in_second_database();
        }
        cluster.block_on(cluster.client.set_inference(Inference::Rdfs)).unwrap();
        w3c::run_entailment(&mut cluster);
    }
}

#[test]
fn versions_rights_graphs_and_updates_have_their_own_answers() {
    for partitions in [1, 2] {
        let mut cluster = LocalCluster::start(partitions);
        let animals = |cluster: &LocalCluster| rows(cluster, "?x a :Animal").concat();
        let schema = "GRAPH :schema { :Dog rdfs:subClassOf :Animal . :feeds rdfs:range :Animal ; \
                      owl:inverseOf :fedBy . :a owl:sameAs :b }";
        cluster
            .write(&format!(
                "INSERT DATA {{ :rex a :Dog . :ann :feeds :tom, 'fish' GRAPH :g {{ :bo a :Dog }} \
                 {schema} }}"
            ))
            .unwrap();
        assert_eq!(animals(&cluster), "");
        cluster.block_on(cluster.client.set_inference(Inference::Rdfs)).unwrap();
        assert_eq!(animals(&cluster), "<x:rex> <x:tom> ");
        assert_eq!(rows(&cluster, ":ann :feeds ?x . ?x a :Animal"), ["<x:tom> "]);
        assert_eq!(rows(&cluster, "GRAPH ?g { ?x a :Animal }"), ["<x:g> <x:bo> "]);
        assert_eq!((rows(&cluster, "?x :fedBy ?y").len(), ignored(&cluster).len()), (0, 2));
        cluster.block_on(async {
            let query = Statement::new(select("?x a :Animal"));
            let plan = format!(
                "{:?}",
                cluster.client.explain_statement(&query, Position::Latest, false).await
            );
            assert!(
                ["inferred", "x:Dog", "x:feeds"].iter().all(|part| plan.contains(part)),
                "{plan}"
            );
            let scope = Scope {
                read: Some(GraphSet { default: true, named: [].into() }),
                ..Scope::default()
            };
            let mut answer = cluster
                .client
                .query_statement(&query.scope(scope), Position::Latest)
                .await
                .unwrap();
            assert_eq!(answer.next().await.unwrap(), None, "the schema is hidden");
        });
        let before = cluster.snapshot();
        cluster
            .write(
                "COPY :g TO :copy; INSERT { ?x :is :alive } WHERE { ?x a :Animal }; DROP GRAPH \
                 :schema",
            )
            .unwrap();
        assert_eq!(
            ["?x a :Animal", "GRAPH :copy { ?s ?p ?o }", "?x :is :alive"]
                .map(|own| rows(&cluster, own).len()),
            [0, 1, 2]
        );
        cluster.position = before;
        assert_eq!(animals(&cluster), "<x:rex> <x:tom> ");
    }
}

#[test]
fn callers_share_a_schema_only_if_they_see_the_same_axioms() {
    let facts = ":x a :A GRAPH :terms { :A rdfs:subClassOf :B } GRAPH :more { :B rdfs:subClassOf \
                 :C } GRAPH :data { :y a :A }";
    for partitions in [1, 2] {
        let cluster = inferring(partitions, facts);
        let classes = |graphs: &str| {
            let read = Some(GraphSet {
                default: true,
                named: graphs.split(' ').map(|name| format!("x:{name}")).collect(),
            });
            let query =
                Statement::new(select(":x a ?class")).scope(Scope { read, ..Scope::default() });
            cluster.ask(&query).unwrap().rows.len()
        };
        let callers = ["terms", "terms data", "terms more", "more", "data"];
        assert_eq!(callers.map(classes), [2, 2, 3, 1, 1]);
        cluster.write("INSERT DATA { GRAPH :data { :A rdfs:subClassOf :D } }").unwrap();
        assert_eq!(callers.map(classes), [2, 3, 3, 1, 2]);
    }
}

#[test]
fn a_link_between_classes_counts_from_its_write_on() {
    for partitions in [1, 2] {
        let cluster = inferring(partitions, ":ann a :Person ; owl:sameAs :anna");
        assert_eq!(rows(&cluster, "?x a :E21").len(), 0);
        cluster.write("INSERT DATA { :Person owl:sameAs :E21 }").unwrap();
        assert_eq!((rows(&cluster, "?x a :E21").len(), ignored(&cluster).len()), (1, 2));
        cluster.write("INSERT DATA { :E21 a owl:Class }").unwrap();
        assert_eq!(
            (rows(&cluster, ":Person owl:equivalentClass :E21").len(), ignored(&cluster).len()),
            (1, 1)
        );
    }
}

#[test]
fn links_between_individuals_remove_no_answer() {
    let facts = ":x a :Human ; :tel 1 . :Human owl:sameAs :Person . :Mensch owl:sameAs :Person .
        :tel owl:sameAs :phone . GRAPH :g { :y a :Mensch }";
    let patterns = [
        "?s a :Person",
        "?s :phone ?o",
        ":x a ?class",
        "?s :tel 1 ; a ?class",
        ":x ?p 1",
        "?s ?p :Mensch FILTER(?p != owl:sameAs)",
        "?s :phone|:fax ?o",
        "?s :phone+ ?o",
        "GRAPH ?g { ?s a ?class }",
        "VALUES ?p { :phone } ?s ?p ?o",
    ];
    for partitions in [1, 2] {
        let cluster = inferring(partitions, facts);
        let before = patterns.map(|pattern| rows(&cluster, pattern));
        assert!(before.iter().all(|rows| !rows.is_empty()), "{before:?}");
        let links = String::from_iter((0..1200).map(|n| format!(":a{n} owl:sameAs :b{n} . ")));
        cluster.write(&format!("INSERT DATA {{ {links} }}")).unwrap();
        assert_eq!(patterns.map(|pattern| rows(&cluster, pattern)), before);

        let update =
            "INSERT DATA { :z a :Human } ; INSERT { ?s :is :found } WHERE { ?s a :Person }";
        cluster.write(update).unwrap();
        assert_eq!(rows(&cluster, "?s :is :found").len(), 2);
    }
}

#[test]
fn paths_agree_with_triple_patterns() {
    let facts = ":A owl:equivalentClass :B . :B owl:equivalentClass :C . :p owl:inverseOf :q . :a :p 1, :b .
        :opposite rdfs:subPropertyOf owl:inverseOf";
    let cluster = inferring(1, facts);
    assert_eq!(rows(&cluster, ":A owl:equivalentClass? ?x").len(), 3);
    assert_eq!(rows(&cluster, "?x :q+ ?y"), ["<x:b> <x:a> "]);
    assert_eq!(ignored(&cluster).len(), 1);
}
