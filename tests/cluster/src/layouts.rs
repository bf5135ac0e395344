//! Which nodes a cluster has. Each function changes the topology that [`SimCluster::start_with`]
//! hands it, and several can follow one another.
//!
//! [`SimCluster::start_with`]: crate::SimCluster::start_with

use beam_testbed::{TopologyBuilder, partition};
use beam_wire::Role;
use beam_wire::topology::{Node, Topology};

/// Datacenters without nodes and links, with the small sizes of [`standard`].
pub fn empty_topology(datacenters: &[&str]) -> TopologyBuilder {
    TopologyBuilder::new(datacenters).with(small_sizes)
}

/// Each view allocates, saves and compares the write history, which has 8 MiB in the standard
/// topology. With 128 KiB, false conflicts are still rare.
pub(crate) fn small_sizes(topology: &mut Topology) {
    topology.verdicts.slots_log2 = 14;
}

/// Changes nothing. Each of `va`, `or` and `ie` has a log node such as `log-va`, an api node such
/// as `api-va`, and the views `view-va-1a`, `-1b`, `-2a` and `-2b`: two replicas of two partitions.
pub fn standard(_: &mut Topology) {}

/// Keeps only `va`. An idle cluster then costs little, because no heartbeats cross datacenters.
pub fn one_datacenter(topology: &mut Topology) {
    topology.nodes.retain(|node| is_in(node, "va"));
    topology.datacenters.truncate(1);
    topology.links.clear();
}

/// Keeps only `log-va`, and gives it all roles and all data.
pub fn single_node(topology: &mut Topology) {
    one_datacenter(topology);
    topology.nodes.retain(|node| node.has_role(Role::Log));
    topology.nodes[0].roles = Role::ALL.into();
    topology.nodes[0].serves = partition(1, 1);
}

/// Keeps the log nodes and these others.
pub fn logs_and(topology: &mut Topology, others: &[&str]) {
    topology.nodes.retain(|node| node.has_role(Role::Log) || others.contains(&node.name.as_str()));
}

/// Keeps the log nodes, and the other nodes of `va`.
pub fn logs_and_va(topology: &mut Topology) {
    topology.nodes.retain(|node| node.has_role(Role::Log) || is_in(node, "va"));
}

/// Removes the views of `or` and `ie`.
pub fn views_in_va(topology: &mut Topology) {
    keep_views(topology, |view| is_in(view, "va"));
}

/// Removes the views of `ie`.
pub fn views_in_va_and_or(topology: &mut Topology) {
    keep_views(topology, |view| !is_in(view, "ie"));
}

/// Keeps the views `-1a` and `-2a` of each datacenter.
pub fn one_replica(topology: &mut Topology) {
    keep_views(topology, |view| view.name.as_str().ends_with('a'));
}

/// Keeps the views `-1a` and `-1b` of each datacenter, and gives them all data.
pub fn one_partition(topology: &mut Topology) {
    keep_views(topology, |view| !view.name.as_str().contains("-2"));
    unpartitioned(topology);
}

/// Keeps the view `-1a` of each datacenter, and gives it all data.
pub fn one_view_each(topology: &mut Topology) {
    one_replica(topology);
    one_partition(topology);
}

/// Gives each view all data.
pub fn unpartitioned(topology: &mut Topology) {
    views(topology).for_each(|view| view.serves = partition(1, 1));
}

/// The least that `beam status` calls healthy: three voters, and in `va` and `or` an api node and
/// two views of all data.
pub fn smallest_healthy(topology: &mut Topology) {
    topology.nodes.retain(|node| node.has_role(Role::Log) || !is_in(node, "ie"));
    one_partition(topology);
}

/// Spreads the four views of each datacenter over three partitions. Two serve the last one.
pub fn three_partitions(topology: &mut Topology) {
    for (view, number) in views(topology).zip([1, 2, 3, 3].into_iter().cycle()) {
        view.serves = partition(number, 3);
    }
}

/// Replaces the views by two replicas of each of `count` partitions in these datacenters.
pub fn partition_into(topology: &mut Topology, count: u32, datacenters: &[&str]) {
    keep_views(topology, |_| false);
    let mut builder = TopologyBuilder::from(topology.clone());
    for datacenter in datacenters {
        for number in 1..=count {
            for letter in ["a", "b"] {
                let view = format!("view-{datacenter}-{number}{letter}");
                builder = builder.node(&view, datacenter, &[Role::View]).partition(number, count);
            }
        }
    }
    *topology = builder.build();
}

fn keep_views(topology: &mut Topology, is_kept: impl Fn(&Node) -> bool) {
    topology.nodes.retain(|node| !node.has_role(Role::View) || is_kept(node));
}

fn views(topology: &mut Topology) -> impl Iterator<Item = &mut Node> {
    topology.nodes.iter_mut().filter(|node| node.has_role(Role::View))
}

fn is_in(node: &Node, datacenter: &str) -> bool {
    node.datacenter.as_str() == datacenter
}
