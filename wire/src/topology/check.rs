//! Warnings about a topology that is valid but does not tolerate failures well.

use super::{Node, Topology};
use crate::identity::Role;
use crate::ids::Name;
use crate::space::{Range, Space, overlay};

pub(super) fn warnings(topology: &Topology) -> Vec<String> {
    if let Some(node) = topology.single_node() {
        let name = &node.name;
        return vec![format!(
            "{name} is a single node without redundancy: if its disk is lost, so is the data"
        )];
    }
    let mut warnings = Vec::new();
    log_nodes(topology, &mut warnings);
    warnings.extend(topology.voters().filter_map(voter_with_queries));
    warnings.extend(topology.nodes.iter().filter_map(|node| unreachable_from(topology, node)));
    for datacenter in &topology.datacenters {
        if topology.nodes_in(datacenter).next().is_none() {
            warnings.push(format!("datacenter {datacenter} has no nodes"));
            continue;
        }
        if topology.witnesses.contains(datacenter) {
            continue;
        }
        let has_only_log_nodes =
            topology.nodes_in(datacenter).all(|node| node.roles == [Role::Log]);
        if has_only_log_nodes && !topology.read_regions.contains(datacenter) {
            warnings.push(format!(
                "datacenter {datacenter} has only log nodes: set witness = true for it, so that \
                 the leader stays near the views"
            ));
            continue;
        }
        if !topology.nodes_in(datacenter).any(|node| node.has_role(Role::Api)) {
            warnings.push(format!(
                "datacenter {datacenter} has no api node: its clients use those of other \
                 datacenters"
            ));
        }
        views(topology, datacenter, &mut warnings);
    }
    warnings
}

/// A node that listens on IPv4 only, or on IPv6 only, although some nodes have addresses of the
/// other kind.
pub(super) fn unreachable_from(topology: &Topology, node: &Node) -> Option<String> {
    let mut others = topology.nodes.iter().filter(|other| !node.reaches(&other.address)).peekable();
    let first = others.peek()?.address.socket()?;
    let (has, lacks) = if first.is_ipv6() { ("IPv4", "IPv6") } else { ("IPv6", "IPv4") };
    let example = &others.next()?.name;
    let more = match others.count() {
        0 => String::new(),
        more => format!(" and {more} more"),
    };
    let (name, bind) = (&node.name, node.bind());
    Some(format!(
        "{name} listens on {has} only ({bind}) and cannot reach {example}{more}, on {lacks}: set \
         bind = \"[::]:{}\" for {name}",
        bind.port()
    ))
}

fn log_nodes(topology: &Topology, warnings: &mut Vec<String>) {
    let all = topology.voters().count();
    if all < 3 {
        let outside =
            if topology.read_regions.is_empty() { "" } else { " outside of read regions" };
        let nodes = match all {
            0 => "there is no log node: the cluster cannot accept writes".into(),
            1 => format!("there is only 1 log node{outside}: if its disk fails, the log is lost"),
            n => format!(
                "there are {n} log nodes{outside}: if one fails, writes stop; with 3 or more, \
                 they continue"
            ),
        };
        warnings.push(nodes);
        return;
    }
    for datacenter in &topology.datacenters {
        let here = topology.voters().filter(|node| node.datacenter == *datacenter).count();
        let (left, majority) = (all - here, all / 2 + 1);
        if left < majority {
            warnings.push(format!(
                "if datacenter {datacenter} fails, writes stop: {left} of {all} log nodes remain, \
                 and the quorum is {majority}"
            ));
        }
    }
}

/// A query that meets a bug may end two processes. If these are voters, the log loses its quorum.
fn voter_with_queries(node: &Node) -> Option<String> {
    let roles = match (node.has_role(Role::View), node.has_role(Role::Api)) {
        (true, true) => "the roles view and api",
        (true, false) => "the role view",
        (false, true) => "the role api",
        (false, false) => return None,
    };
    Some(format!(
        "log node {} shares its process with queries: one that ends the process also ends a \
         voter. Leave it roles = [\"log\"], and give {roles} to another node \
         (docs/deploy/deploy.md, \"Split a node\")",
        node.name
    ))
}

/// Each partition should have enough replicas in each datacenter.
fn views(topology: &Topology, datacenter: &Name, warnings: &mut Vec<String>) {
    let by_space = Space::ALL.map(|space| gaps(topology, datacenter, space));
    let groups: Vec<(String, &Gaps<'_>)> = match by_space.iter().all(|gaps| *gaps == by_space[0]) {
        true => vec![(String::new(), &by_space[0])],
        false => {
            Space::ALL.iter().map(|space| format!(" of space {space}")).zip(&by_space).collect()
        }
    };
    for (of_space, gaps) in groups {
        warnings.extend(gaps.iter().map(|(range, only)| match only {
            None if *range == Range::ALL => {
                format!(
                    "datacenter {datacenter} has no view{of_space}: its queries depend on other \
                     datacenters"
                )
            }
            None => {
                format!("datacenter {datacenter} has no replica of {}{of_space}", range_name(range))
            }
            Some(only) => format!(
                "datacenter {datacenter} has only 1 replica of {}{of_space}, on {only}: with 2 or \
                 more, queries continue if one fails",
                range_name(range)
            ),
        }));
    }
}

/// The ranges with too few replicas, each with the node of its only one.
type Gaps<'a> = Vec<(Range, Option<&'a Name>)>;

fn gaps<'a>(topology: &'a Topology, datacenter: &'a Name, space: Space) -> Gaps<'a> {
    let ranges = topology.nodes_in(datacenter).flat_map(|node| {
        let held = node.serves.iter().filter(move |served| served.space == space);
        held.map(|served| (served.range, &node.name))
    });
    let needed = topology.replicas_needed(datacenter);
    let short = overlay(&ranges.collect::<Vec<_>>())
        .into_iter()
        .filter(|(_, holders)| holders.len() < needed);
    short.map(|(range, holders)| (range, holders.first().copied())).collect()
}

/// A range as the file writes it, or by its points if it is no equal partition.
fn range_name(range: &Range) -> String {
    let points = u128::from(range.last.0 - range.first.0) + 1;
    let nearest = |of: u128| u32::try_from((of + points / 2) / points).ok();
    match (nearest(range.first.0.into()), nearest(1 << 64)) {
        (Some(0), Some(1)) if *range == Range::ALL => "the data".to_owned(),
        (Some(i), Some(n)) if i < n && Range::partition(i, n) == *range => {
            format!("partition {}/{n}", i + 1)
        }
        _ => range.to_string(),
    }
}
