//! Queries on clusters in this process, with tiny sizes.

mod bindings;
mod blank_nodes;
mod cluster;
mod collation;
mod confined;
mod differential;
mod inference;
mod limits;
mod live;
mod owl_rl;
mod panics;
mod partitioned;
mod search;
mod shapes;
mod shapes_generated;
mod split;
mod sums;
mod sweeps;
mod threads;
mod union;
mod wordings;

use beam_engine::testing::w3c::run_suites;
use cluster::Cluster;

#[test]
fn w3c_suites_pass_on_clusters() {
    // With one partition, views run whole queries. With more, api nodes run them.
    run_suites(&mut Cluster::start(1).in_second_database());
    run_suites(&mut Cluster::start(2).in_second_database());
    run_suites(&mut Cluster::start(5));
}
