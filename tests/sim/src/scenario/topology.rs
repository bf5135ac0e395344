//! Draws a topology. With three or more datacenters, it survives the loss of any one of them.

use crate::chance::Chance;
use beam_testbed::TopologyBuilder;
use beam_wire::Role;
use beam_wire::topology::Topology;

const DATACENTERS: [&str; 5] = ["va", "or", "ie", "de", "jp"];

/// The numbers of a cluster, from which its nodes follow.
struct Layout {
    datacenters: usize,
    voters: usize,
    partitions: u32,
    /// So many datacenters have views and an api node.
    with_views: usize,
    roles: Roles,
}

/// How roles are spread over the nodes of a datacenter.
#[derive(Clone, Copy, Default, PartialEq, Eq, serde::Deserialize)]
pub enum Roles {
    /// A node has up to one role of each kind.
    #[default]
    Combined,
    /// Each role has a node of its own.
    Separate,
}

/// Small clusters are more likely: they have the same bugs, and take less time.
pub fn draw(chance: &Chance) -> Topology {
    let datacenters = chance.pick(&[1, 2, 3, 3, 3, 3, 3, 3, 3, 3, 4, 5]);
    let voters = match if chance.one_in(4) { chance.pick(&[4, 5, 5, 5, 6, 7]) } else { 3 } {
        // Two of the four would be in one datacenter.
        4 if datacenters == 3 => 3,
        voters => voters,
    };
    let partitions: u32 =
        if chance.one_in(12) { chance.pick(&[3, 3, 4, 5]) } else { chance.pick(&[1, 1, 2]) };
    let with_views = if partitions <= 2 && chance.one_in(4) { 3 } else { 2 };
    let roles = if chance.one_in(4) { Roles::Separate } else { Roles::Combined };
    build(Layout { datacenters, voters, partitions, with_views, roles }, chance)
}

/// The fewest nodes with these voters and partitions that survive the loss of a datacenter.
pub fn smallest(voters: usize, partitions: u32, roles: Roles, chance: &Chance) -> Topology {
    build(Layout { datacenters: 3, voters, partitions, with_views: 2, roles }, chance)
}

pub fn single_node() -> Topology {
    one_node_in_each(1)
}

/// Each of so many datacenters has one node, which has all roles and the name of its datacenter.
pub fn one_node_in_each(datacenters: usize) -> Topology {
    let datacenters = &DATACENTERS[..datacenters];
    let mut builder = TopologyBuilder::new(datacenters);
    for (number, datacenter) in datacenters.iter().enumerate() {
        builder = builder.node(datacenter, datacenter, &Role::ALL);
        for other in &datacenters[..number] {
            builder = builder.link(datacenter, other, 40);
        }
    }
    let mut topology = builder.build();
    topology.verdicts.slots_log2 = 10;
    // Pruning deletes only the entries before a checkpoint.
    topology.view.checkpoint = Some(8);
    topology
}

/// Draws further api nodes, the distances and the settings.
fn build(layout: Layout, chance: &Chance) -> Topology {
    let Layout { voters, partitions, with_views, .. } = layout;
    let datacenters = &DATACENTERS[..layout.datacenters];
    let mut builder = TopologyBuilder::new(datacenters);
    for (number, datacenter) in datacenters.iter().enumerate() {
        let has_views = number < with_views;
        let counts = [
            (Role::Log, (number..voters).step_by(datacenters.len()).count()),
            (Role::View, if has_views { 2 * partitions as usize } else { 0 }),
            (Role::Api, usize::from(has_views) + usize::from(chance.one_in(4))),
        ];
        let mut views = 0;
        for (number, roles) in nodes(counts, layout.roles).iter().enumerate() {
            let letters: String =
                roles.iter().filter_map(|role| role.to_string().chars().next()).collect();
            builder =
                builder.node(&format!("{datacenter}-{letters}{}", number + 1), datacenter, roles);
            if roles.contains(&Role::View) {
                builder = builder.partition(views % partitions + 1, partitions);
                views += 1;
            }
        }
    }
    // Datacenters of one region are near, and those of different regions far.
    let regions: Vec<usize> = match chance.below(4) {
        0 => vec![0; datacenters.len()],
        1 => datacenters.iter().map(|_| chance.below(2)).collect(),
        _ => (0..datacenters.len()).collect(),
    };
    for (a, b) in (0..datacenters.len()).flat_map(|a| (0..a).map(move |b| (a, b))) {
        let round_trip_ms = chance.scaled(if regions[a] == regions[b] { 1..=4 } else { 20..=180 });
        builder = builder.link(datacenters[a], datacenters[b], round_trip_ms);
    }
    let mut topology = builder.build();
    topology.verdicts.slots_log2 = chance.pick(&[10, 12, 14]);
    topology.verdicts.window = chance.pick(&[60, 300, 1_000_000]);
    topology.log.local_reads = chance.one_in(2);
    topology.log.preferred = chance.one_in(3).then(|| topology.datacenters[0].clone());
    topology.log.keep_entries = Some(chance.pick(&[1, 20, 200]));
    topology.log.segment_mib = Some(1);
    topology.query.hedge = Some(!chance.one_in(8));
    topology
}

/// The roles of each node of a datacenter.
fn nodes(counts: [(Role, usize); 3], roles: Roles) -> Vec<Vec<Role>> {
    if roles == Roles::Separate {
        return counts.iter().flat_map(|(role, count)| vec![vec![*role]; *count]).collect();
    }
    let roles = |node| {
        counts.iter().filter(|(_, count)| node < *count).map(|(role, _)| *role).collect::<Vec<_>>()
    };
    (0..).map(roles).take_while(|roles| !roles.is_empty()).collect()
}
