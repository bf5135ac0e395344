//! The shapes of cuts that leave a majority connected. Datacenters are named by their position; the
//! first has the leader.

use super::cluster::Cluster;
use beam_wire::Name;

const DATACENTERS: [usize; 3] = [0, 1, 2];

/// The directions in which packets are dropped, seen from the first end of a cut.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction {
    Both,
    Outbound,
    Inbound,
}

/// What fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shape {
    /// A datacenter is cut from all others.
    Datacenter(usize, Direction),
    /// The link between two datacenters is cut.
    Link(usize, usize, Direction),
    /// A log node is cut from the other log nodes, and from nothing else.
    LogNode(usize, Direction),
    Killed(usize),
    /// A log node neither sends nor receives, not even in its datacenter: to all others, it is
    /// paused.
    Paused(usize),
}

impl Shape {
    /// The failure with which the others are compared: the leader's datacenter is lost as a whole.
    pub const WHOLE: Shape = Shape::Datacenter(0, Direction::Both);

    /// All shapes, [`Shape::WHOLE`] first. The follower that fails is the second datacenter's,
    /// which is usually nearer to the leader.
    pub fn all() -> Vec<Shape> {
        let directions = [Direction::Both, Direction::Outbound, Direction::Inbound];
        let datacenters =
            [0, 1].map(|lost| directions.map(|direction| Shape::Datacenter(lost, direction)));
        let links = [(0, 1), (0, 2), (1, 2)]
            .map(|(a, b)| directions.map(|direction| Shape::Link(a, b, direction)));
        let log_nodes =
            [0, 1].map(|lost| directions.map(|direction| Shape::LogNode(lost, direction)));
        let processes = [0, 1].map(|lost| [Shape::Killed(lost), Shape::Paused(lost)]);
        [datacenters.concat(), links.concat(), log_nodes.concat(), processes.concat()].concat()
    }

    /// What happens, in a few words.
    pub fn name(self, datacenters: &[Name]) -> String {
        let node = |at: usize| {
            format!("{} in {}", if at == 0 { "leader" } else { "follower" }, datacenters[at])
        };
        let way = |direction| match direction {
            Direction::Both => "",
            Direction::Outbound => ", outbound",
            Direction::Inbound => ", inbound",
        };
        match self {
            Shape::Datacenter(at, direction) => {
                format!("datacenter {} cut off{}", datacenters[at], way(direction))
            }
            Shape::Link(a, b, Direction::Both) => {
                format!("link {}–{} cut", datacenters[a], datacenters[b])
            }
            Shape::Link(from, to, Direction::Outbound)
            | Shape::Link(to, from, Direction::Inbound) => {
                format!("link from {} to {} cut", datacenters[from], datacenters[to])
            }
            Shape::LogNode(at, direction) => {
                format!("{} cut from the log nodes{}", node(at), way(direction))
            }
            Shape::Killed(at) => format!("{} killed", node(at)),
            Shape::Paused(at) => format!("{} paused", node(at)),
        }
    }

    /// Whether the clients of a datacenter can no longer reach the majority.
    pub fn cuts_off(self, datacenter: usize) -> bool {
        matches!(self, Shape::Datacenter(lost, _) if lost == datacenter)
    }

    /// Injects the fault.
    pub async fn begin(self, cluster: &mut Cluster) {
        let whole = |at: usize| vec![at, cluster.log_place(at)];
        let others = |at: usize| DATACENTERS.into_iter().filter(move |other| *other != at);
        let (these, those, direction): (Vec<usize>, Vec<usize>, _) = match self {
            Shape::Datacenter(at, direction) => {
                (whole(at), others(at).flat_map(whole).collect(), direction)
            }
            Shape::Link(a, b, direction) => (whole(a), whole(b), direction),
            Shape::LogNode(at, direction) => (
                vec![cluster.log_place(at)],
                others(at).map(|other| cluster.log_place(other)).collect(),
                direction,
            ),
            Shape::Paused(at) => (
                vec![cluster.log_place(at)],
                others(at).flat_map(whole).chain([at]).collect(),
                Direction::Both,
            ),
            Shape::Killed(at) => {
                let node = cluster.log_node(at).clone();
                return cluster.nodes.kill(&[node]).await;
            }
        };
        match direction {
            Direction::Both => cluster.wan.part(&these, &those),
            Direction::Outbound => cluster.wan.cut(&these, &those),
            Direction::Inbound => cluster.wan.cut(&those, &these),
        }
    }
}
