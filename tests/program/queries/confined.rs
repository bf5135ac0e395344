//! The plans of a caller who may read one graph are the same, whatever the other graphs hold.

use crate::in_process::{LocalCluster, PREFIXES};
use beam_client::{GraphSet, Operator, Position, Scope, Statement};

const QUERIES: [&str; 9] = [
    "SELECT * { ?s :mail 'eve' . ?t :mail 'none' }",
    "SELECT * { ?s :age 7 . ?t :age 999 }",
    "SELECT * { ?s :secret ?a . ?t :unused ?b }",
    "SELECT * { ?s ?p 'eve' . ?t ?q 'none' }",
    "SELECT * { ?s :mail ?m ; :age ?a FILTER(?a > 3) } ORDER BY ?a LIMIT 2",
    "SELECT * { ?s :knows+ ?t . ?t :mail ?m } LIMIT 1",
    "SELECT * { GRAPH :hidden { ?s ?p ?o } GRAPH ?g { ?s :age ?a } }",
    "SELECT (COUNT(*) AS ?n) { ?s ?p ?o FILTER NOT EXISTS { ?s :secret ?x } }",
    "SELECT * { VALUES ?m { 'none' 'eve' } ?s :mail ?m OPTIONAL { ?s :age ?a } }",
];

#[test]
fn a_plan_does_not_depend_on_hidden_facts() {
    let people = |name: &str, count: usize, more: &str| {
        let person =
            |n| format!(":{name}{n} :mail '{name}{n}' ; :age {n} ; :knows :{name}0 ; {more} . ");
        format!(
            "INSERT DATA {{ GRAPH :{name} {{ {} }} }}",
            String::from_iter((0..count).map(person))
        )
    };
    for partitions in [1, 2] {
        let cluster = LocalCluster::start(partitions);
        cluster.write(&people("own", 6, "")).unwrap();
        let plans =
            || QUERIES.map(|query| [false, true].map(|analyze| plan(&cluster, query, analyze)));
        let before = plans();
        assert_eq!(before[4][1][0].rows, 2);

        cluster.write(&people("hidden", 100, ":mail 'eve' ; :secret 1")).unwrap();
        for ((before, after), query) in before.iter().zip(&plans()).zip(QUERIES) {
            assert_eq!(before, after, "{query}");
        }
    }
}

/// All of a plan but the time of its result.
fn plan(cluster: &LocalCluster, query: &str, analyze: bool) -> Vec<Operator> {
    let read = Some(GraphSet { default: false, named: ["x:own".to_owned()].into() });
    let scope = Scope { read, ..Scope::default() };
    let statement =
        Statement::new(format!("{PREFIXES} {query}")).scope(scope).union_default_graph(true);
    let explaining = cluster.client.explain_statement(&statement, Position::Latest, analyze);
    let mut operators = cluster.block_on(explaining).unwrap().operators;
    operators[0].time = Default::default();
    operators
}
