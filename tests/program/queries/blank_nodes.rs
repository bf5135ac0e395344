//! A query finds a stored blank node by its label, in the graphs that its caller may read.

use super::rows::{rows, select, sorted};
use crate::in_process::LocalCluster;
use beam_client::{GraphSet, Scope, Statement};
use beam_engine::testing::convert;

#[test]
fn a_label_finds_its_blank_node_in_the_readable_graphs() {
    let cluster = LocalCluster::start(2);
    cluster
        .write(
            "INSERT DATA { GRAPH :open { :a :p _:b . _:b :q 1 . [] :q 3 } GRAPH :secret { _:b :q \
             2 } }",
        )
        .unwrap();
    let found = rows(&cluster, "GRAPH :open { :a :p ?node }").concat();
    let label = found.trim().strip_prefix("_:").expect("it is a blank node");
    let pattern = format!(
        "SELECT (STR(?n) AS ?text) {{ VALUES ?label {{ '{label}' 'unknown' }}
            BIND(<urn:beam:function:blank-node>(?label) AS ?node) GRAPH ?g {{ ?node :q ?n }} }}"
    );
    assert_eq!(rows(&cluster, &pattern), ["\"1\" ", "\"2\" "]);

    let scope = Scope {
        read: Some(GraphSet { default: false, named: ["x:open".into()].into() }),
        ..Scope::default()
    };
    let query = Statement::new(select(&pattern)).scope(scope);
    assert_eq!(sorted(convert(&cluster.ask(&query).unwrap().rows)), ["\"1\" "]);
    assert_eq!(rows(&cluster, "BIND(<urn:beam:function:blank-node>('no label') AS ?node)"), [""]);
}
