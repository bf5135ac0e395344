//! Inference by rewriting gives what forward chaining stores.

use crate::cluster::{Cluster, PREFIXES, rows, select};
use beam_client::{GraphSet, Inference, Position, Scope, Statement};
use beam_engine::testing::{Database, Memory, w3c};
use oxrdf::{Dataset, GraphName};
use rand::seq::IndexedRandom;
use rand::{Rng, SeedableRng, rngs::StdRng};
use spareval::{QueryEvaluator, QueryResults};

const RDF: &str = "PREFIX rdf: <http://www.w3.org/1999/02/22-rdf-syntax-ns#>";
/// Rules of OWL 2 RL, for lists of two: the conclusion, and the premises.
const RULES: [(&str, &str); 14] = [
("?x a ?d", "?c owl:someValuesFrom ?e ; owl:onProperty ?p . ?d owl:someValuesFrom ?f ; owl:onProperty ?q . ?x a ?c .
         ?p (rdfs:subPropertyOf|owl:equivalentProperty|^owl:equivalentProperty)* ?q .
         ?e (rdfs:subClassOf|owl:equivalentClass|^owl:equivalentClass|owl:intersectionOf/rdf:rest*/rdf:first|^(owl:unionOf/rdf:rest*/rdf:first))* ?f"),
    ("?x a ?d", "?c rdfs:subClassOf|owl:equivalentClass|^owl:equivalentClass ?d . ?x a ?c"),
    ("?x ?q ?y", "?p rdfs:subPropertyOf|owl:equivalentProperty|^owl:equivalentProperty ?q . ?x ?p ?y"),
    ("?x a ?c", "{ ?p rdfs:domain ?c . ?x ?p ?y } UNION { ?p rdfs:range ?c . ?y ?p ?x }"),
    ("?y ?q ?x", "?p owl:inverseOf|^owl:inverseOf ?q . ?x ?p ?y"),
    ("?y ?p ?x", "?p a owl:SymmetricProperty . ?x ?p ?y"),
    ("?x ?p ?z", "?p a owl:TransitiveProperty . ?x ?p ?y . ?y ?p ?z"),
    ("?x ?p ?z", "?p owl:propertyChainAxiom (?q ?r) . ?x ?q ?y . ?y ?r ?z"),
    ("?x a ?c", "?c owl:intersectionOf (?d ?e) . ?x a ?d, ?e"),
    ("?x a ?d, ?e", "?c owl:intersectionOf (?d ?e) . ?x a ?c"),
    ("?x a ?c", "?c owl:unionOf (?d ?e) . ?x a ?f FILTER(?f IN (?d, ?e))"),
    ("?x a ?c", "?c owl:someValuesFrom ?d ; owl:onProperty ?p . ?x ?p ?y . ?y a ?d"),
    ("?x a ?c", "?c owl:hasValue ?y ; owl:onProperty ?p . ?x ?p ?y"),
    ("?x ?p ?y", "?c owl:hasValue ?y ; owl:onProperty ?p . ?x a ?c"),
];
const AXIOMS: [&str; 14] = [
    ":C% rdfs:subClassOf :C%",
    ":C% owl:equivalentClass :C%",
    ":p% rdfs:subPropertyOf :p%",
    ":p% owl:equivalentProperty :p%",
    ":p% rdfs:domain :C%",
    ":p% rdfs:range :C%",
    ":p% owl:inverseOf :p%",
    ":p% a owl:SymmetricProperty",
    ":p% a owl:TransitiveProperty",
    ":p% owl:propertyChainAxiom (:p% :p%)",
    ":C% owl:equivalentClass [ owl:intersectionOf (:C% :C%) ]",
    ":C% owl:unionOf (:C% :C%)",
    ":C% owl:equivalentClass [ owl:onProperty :p% ; owl:someValuesFrom :C% ]",
    ":C% owl:equivalentClass [ owl:onProperty :p% ; owl:hasValue :n% ]",
];
const PATTERNS: [&str; 13] = [
    "?x a :C%",
    ":n% a ?c",
    "?x :p% ?y",
    "?x :p% ?x",
    ":n% ?p ?y",
    "?x ?p ?y FILTER STRSTARTS(STR(?x), 'x:n')",
    "?x a :C% ; :p% ?y . ?y a :C%",
    "?x :p%+ :n%",
    "VALUES (?c ?p) { (:C% :p%) } ?x a ?c OPTIONAL { ?x ?p ?y }",
    "?x :p% [] FILTER NOT EXISTS { ?x a :C% }",
    "SELECT (COUNT(*) AS ?n) { [] a :C% }",
    "SELECT ?x (COUNT(*) AS ?n) { ?x :p% ?y } GROUP BY ?x",
    "SELECT DISTINCT ?y { ?x :p% ?y . ?y a :C% }",
];
/// So many of the first patterns lose no row when facts are added.
const MONOTONIC_PATTERNS: usize = 8;

/// Replaces each `%` by a digit below a limit.
pub fn numbered(template: &str, limit: u8, random: &mut StdRng) -> String {
    template.chars().map(|c| if c == '%' { char::from(b'0' + random.random_range(0..limit)) } else { c }).collect()
}

/// Whether an axiom or a rule is of a kind that inference may follow only in part.
fn has_limits(text: &str) -> bool {
    ["propertyChainAxiom", "someValuesFrom", "hasValue"].iter().any(|word| text.contains(word))
}

/// Applies rules with Oxigraph's engine until nothing more follows.
fn closure(mut facts: Dataset, rules: &[(&str, &str)]) -> Memory {
    let evaluator = QueryEvaluator::new();
    let parse = |(then, given)| {
        spargebra::SparqlParser::new().parse_query(&format!("{PREFIXES} {RDF} CONSTRUCT {{ {then} }} {{ {given} }}"))
    };
    let rules = Vec::from_iter(rules.iter().map(|rule| parse(*rule).unwrap()));
    let mut before = 0;
    while std::mem::replace(&mut before, facts.len()) < facts.len() {
        for rule in &rules {
            let known = facts.clone();
            let Ok(QueryResults::Graph(triples)) = evaluator.prepare(rule).execute(&known) else {
                panic!("{rule} has no triples")
            };
            facts.extend(triples.map(|triple| triple.unwrap().in_graph(GraphName::DefaultGraph)));
        }
    }
    Memory::new(facts.iter().map(|quad| quad.into_owned()))
}

fn ignored(cluster: &Cluster) -> Vec<beam_client::Row> {
    let listing =
        async { cluster.client.query_statement(&Statement::ignored_axioms(), Position::Latest).await?.all().await };
    cluster.runtime.block_on(listing).unwrap().rows
}

/// A schema loses axioms until none is reported as ignored. So each schema ends with a comparison of exact answers.
#[test]
fn random_schemas_agree_with_their_closure() {
    for partitions in [1, 2] {
        let mut cluster = Cluster::start(partitions);
        cluster.infer = Some(true);
        let random = &mut StdRng::seed_from_u64(partitions as u64);
        let mut exact_with_limits = 0;
        for _ in 0..20 {
            let mut axioms = Vec::from_iter((0..7).map(|_| numbered(AXIOMS.choose(random).unwrap(), 5, random)));
            let data = numbered(&":n% a :C% . :n% :p% :n% . :n% :p% :n% . ".repeat(5), 5, random);
            while !compare_with_closure(&mut cluster, &format!("{data} {}", axioms.join(" . ")), random) {
                let limited = axioms.iter().position(|axiom| has_limits(axiom));
                axioms.remove(limited.unwrap_or_else(|| panic!("an axiom without limits is ignored: {axioms:?}")));
            }
            exact_with_limits += usize::from(axioms.iter().any(|axiom| has_limits(axiom)));
        }
        assert!(exact_with_limits >= 5, "only {exact_with_limits} schemas have kept an axiom with limits");
    }
}

/// Stores facts and checks the answers to the patterns. Returns whether inference follows all of their axioms.
///
/// If it does not, no row may be wrong, and none may be missing that follows from the rules without limits.
fn compare_with_closure(cluster: &mut Cluster, facts: &str, random: &mut StdRng) -> bool {
    let stated = cluster.update(&format!("{PREFIXES} CLEAR ALL; INSERT DATA {{ {facts} }}"), None).unwrap();
    let without_limits = Vec::from_iter(RULES.into_iter().filter(|(_, premises)| !has_limits(premises)));
    let at_least = closure(stated.clone(), &without_limits);
    let at_most = closure(stated, &RULES);

    let is_complete = ignored(cluster).is_empty();
    let patterns = if is_complete { &PATTERNS[..] } else { &PATTERNS[..MONOTONIC_PATTERNS] };
    for pattern in patterns {
        let pattern = numbered(pattern, 5, random);
        let found = rows(&*cluster, &pattern);
        let mut expected = rows(&at_most, &pattern);

        // Paths do not follow the values of `owl:hasValue`.
        let path_may_end_early = pattern.contains('+') && facts.contains("hasValue");
        if !is_complete || path_may_end_early {
            let required = rows(&at_least, &pattern);
            expected.retain(|row| required.contains(row) || found.contains(row));
        }
        assert_eq!(found, expected, "{pattern} in {facts}");
    }
    is_complete
}

#[test]
fn other_rules_see_the_value_that_a_class_gives() {
    let facts = ":rex a :Dog . :ann :keeps :rex . :Dog rdfs:subClassOf [ owl:onProperty :eats ; owl:hasValue :meat ] .
        :eats rdfs:range :Food . :buys owl:propertyChainAxiom (:keeps :eats) . :Eater owl:onProperty :eats ; owl:someValuesFrom :Food";
    for partitions in [1, 2] {
        let mut cluster = Cluster::start(partitions);
        cluster.infer = Some(true);
        cluster.write(&format!("INSERT DATA {{ {facts} }}")).unwrap();
        let found =
            ["?x a :Food", ":meat a ?x", ":ann :buys ?x", "?x a :Eater"].map(|own| rows(&cluster, own).concat());
        assert_eq!(found, ["<x:meat> ", "<x:Food> ", "<x:meat> ", "<x:rex> "]);
        assert_eq!(ignored(&cluster).len(), 0);
        cluster.write("INSERT DATA { :eats a owl:TransitiveProperty }").unwrap();
        assert_eq!(ignored(&cluster).len(), 1);
    }
}

#[test]
fn an_api_node_reads_the_schema_again_only_when_it_has_changed() {
    let cluster = Cluster::start(2);
    let query = Statement::new(select("?x a :C7")).infer(true);
    let bytes_after = |facts: &str| {
        cluster.write(&format!("INSERT DATA {{ {facts} }}")).unwrap();
        let plan = cluster.runtime.block_on(cluster.client.explain_statement(&query, Position::Latest, true)).unwrap();
        plan.operators.iter().flat_map(|operator| &operator.traffic).map(|traffic| traffic.bytes).sum::<u64>()
    };
    bytes_after(&String::from_iter((0..300).map(|n| format!(":C{n} rdfs:subClassOf :Top . "))));
    // Each of the four api nodes may have to read it once.
    let kept = (0..4).map(|n| bytes_after(&format!(":dog{n} a :C7"))).min().unwrap();
    let read = bytes_after(":Dog rdfs:subClassOf :C7");
    assert!(10 * kept < read, "{kept} and {read} bytes");
}

/// Each kind of wine makes a further one, by an intersection and through restrictions that are only implied.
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
        let mut cluster = Cluster::start(partitions);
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
fn restrictions_count_against_the_memory_of_a_query() {
    let cluster = Cluster::start(1);
    let axioms = String::from_iter((0..300).map(|n| format!(":R owl:onProperty :p{n} ; owl:hasValue {n} . ")));
    cluster.write(&format!("INSERT DATA {{ {axioms} }}")).unwrap();
    let scope = Scope { memory_bytes: Some(8 << 20), ..Scope::default() };
    let query = Statement::new(select("?x :other ?y")).infer(true).scope(scope);
    let answer = async { cluster.client.query_statement(&query, Position::Latest).await?.all().await };
    let error = cluster.runtime.block_on(answer).unwrap_err();
    assert!(error.to_string().contains("the restrictions of the schema"), "{error}");
}

#[test]
fn the_w3c_tests_of_rdfs_pass() {
    for partitions in [1, 2] {
        let mut cluster = Cluster::start(partitions);
        cluster.runtime.block_on(cluster.client.set_inference(Inference::Rdfs)).unwrap();
        w3c::run_entailment(&mut cluster);
    }
}

#[test]
fn versions_rights_graphs_and_updates_have_their_own_answers() {
    for partitions in [1, 2] {
        let mut cluster = Cluster::start(partitions);
        let animals = |cluster: &Cluster| rows(cluster, "?x a :Animal").concat();
        let schema = "GRAPH :schema { :Dog rdfs:subClassOf :Animal . :feeds rdfs:range :Animal ; owl:inverseOf :fedBy . :a owl:sameAs :b }";
        cluster
            .write(&format!(
                "INSERT DATA {{ :rex a :Dog . :ann :feeds :tom, 'fish' GRAPH :g {{ :bo a :Dog }} {schema} }}"
            ))
            .unwrap();
        assert_eq!(animals(&cluster), "");
        cluster.runtime.block_on(cluster.client.set_inference(Inference::Rdfs)).unwrap();
        assert_eq!(animals(&cluster), "<x:rex> <x:tom> ");
        assert_eq!(rows(&cluster, ":ann :feeds ?x . ?x a :Animal"), ["<x:tom> "]);
        assert_eq!(rows(&cluster, "GRAPH ?g { ?x a :Animal }"), ["<x:g> <x:bo> "]);
        assert_eq!((rows(&cluster, "?x :fedBy ?y").len(), ignored(&cluster).len()), (0, 2));
        cluster.runtime.block_on(async {
            let query = Statement::new(select("?x a :Animal"));
            let plan = format!("{:?}", cluster.client.explain_statement(&query, Position::Latest, false).await);
            assert!(["inferred", "x:Dog", "x:feeds"].iter().all(|part| plan.contains(part)), "{plan}");
            let scope = Scope { read: Some(GraphSet { default: true, named: [].into() }), ..Scope::default() };
            let mut answer = cluster.client.query_statement(&query.scope(scope), Position::Latest).await.unwrap();
            assert_eq!(answer.next().await.unwrap(), None, "the schema is hidden");
        });
        let before = cluster.version();
        cluster.write("COPY :g TO :copy; INSERT { ?x :is :alive } WHERE { ?x a :Animal }; DROP GRAPH :schema").unwrap();
        assert_eq!(
            ["?x a :Animal", "GRAPH :copy { ?s ?p ?o }", "?x :is :alive"].map(|own| rows(&cluster, own).len()),
            [0, 1, 2]
        );
        cluster.position = before;
        assert_eq!(animals(&cluster), "<x:rex> <x:tom> ");
    }
}
