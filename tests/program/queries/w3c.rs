//! The W3C's suites of SPARQL.

use crate::in_process::{Layout, LocalCluster};
use beam_engine::testing::w3c::run_suites;
use beam_wire::env::sim::amount;

#[test]
fn w3c_suites_pass_on_clusters() {
    // With one partition, views run whole queries. With more, api nodes run them.
    run_suites(&mut LocalCluster::start(1).in_second_database());
    run_suites(&mut LocalCluster::start(2));
    if amount(false, true) {
        run_suites(&mut Layout::three_datacenters("5").start());
    }
}
