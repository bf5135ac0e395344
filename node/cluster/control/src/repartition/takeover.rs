//! When a spare takes over from a dead replica. Pure: reports in, ranges out.
//!
//! Each spare decides for itself, since it is in the datacenter of the replica and sees what that
//! datacenter sees. All spares there apply the same rules to the same reports, so only the first
//! free one by name acts. If two ever disagree, the datacenter gets a replica too many: nothing is
//! deleted.
//!
//! A replica is dead once it has not responded for `[view] spare_after`. That time counts only
//! while the rest of the datacenter responds and is not drained: otherwise the silence says nothing
//! about this node.

use super::report::{NodeReport, sorted};
use crate::coverage::lacks_replica;
use crate::partitions::covers;
use beam_wire::Name;
use beam_wire::message::repairs::Repairs;
use beam_wire::message::view::{Served, ViewState};
use beam_wire::topology::{Node, SPARE_AFTER, Topology};
use std::collections::BTreeMap;
use std::time::Duration;

/// What a spare should hold.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Takeover {
    /// The dead replica.
    pub from: Name,
    /// The ranges that the spare takes over.
    pub serves: Vec<Served>,
}

/// What the log nodes say about the datacenter of the spare.
#[derive(Clone, Copy, Debug)]
pub struct LogState {
    /// The log responds, and the datacenter is not drained.
    pub is_in_service: bool,
    /// A log node of the datacenter responds.
    pub responds_here: bool,
}

/// What a spare remembers of the view nodes in its datacenter.
#[derive(Default)]
pub struct Watch {
    silent_since: BTreeMap<Name, Duration>,
    /// What each held when it last responded. After a repartitioning or a takeover, the topology
    /// may say something else.
    held: BTreeMap<Name, Vec<Served>>,
}

impl Watch {
    /// Notes the reports of all view nodes at the time `now`. Returns what the spare should take
    /// over now, if anything.
    pub fn look(
        &mut self,
        now: Duration,
        spare: &Node,
        topology: &Topology,
        repairs: &Repairs,
        reports: &[NodeReport],
        log: LogState,
    ) -> Option<Takeover> {
        let is_neighbour =
            |node: &&NodeReport| node.datacenter == spare.datacenter && node.node != spare.name;
        let neighbours: Vec<&NodeReport> = reports.iter().filter(is_neighbour).collect();
        let datacenter_responds =
            log.responds_here || neighbours.iter().any(|node| node.views.is_ok());
        self.note(now, &neighbours, datacenter_responds && log.is_in_service);

        let comes_first = |node: &&NodeReport| node.is_free_spare() && node.node < spare.name;
        let is_repartitioned = |node: &&NodeReport| node.statuses().count() > 1;
        let is_taking_over = |node: &&NodeReport| {
            repairs.has_taken_over(&node.node)
                && node.statuses().any(|view| view.state == ViewState::Booting)
        };
        if neighbours
            .iter()
            .any(|node| comes_first(node) || is_repartitioned(node) || is_taking_over(node))
        {
            return None;
        }
        let patience = topology.view.spare_after.unwrap_or(SPARE_AFTER);
        let is_dead =
            |node: &Name| self.silent_since.get(node).is_some_and(|since| now - *since >= patience);
        let (dead, alive): (Vec<&Name>, Vec<&Name>) =
            neighbours.iter().map(|node| &node.node).partition(|node| is_dead(node));
        let holders: Vec<&[Served]> =
            alive.iter().map(|node| self.ranges_of(node, topology)).collect();
        dead.into_iter().find_map(|node| {
            let serves = self.ranges_of(node, topology);
            // The topology says how many replicas are wanted, if it counts this one.
            let is_planned = topology.node(node).is_some_and(|node| !node.is_spare());
            let least = if is_planned { 1 } else { topology.replicas_needed(&spare.datacenter) };
            let is_missed = lacks_replica(topology, &spare.datacenter, serves, &holders, least);
            (is_missed && can_be_copied(serves, reports))
                .then(|| Takeover { from: node.clone(), serves: sorted(serves) })
        })
    }

    fn note(&mut self, now: Duration, neighbours: &[&NodeReport], silence_counts: bool) {
        let silent = neighbours.iter().filter(|node| node.views.is_err() && silence_counts);
        let since = |node: &Name| self.silent_since.get(node).copied().unwrap_or(now);
        self.silent_since = silent.map(|node| (node.node.clone(), since(&node.node))).collect();
        for node in neighbours.iter().filter(|node| node.views.is_ok()) {
            // Of two views, the newer one is meant to stay.
            let serves = node.statuses().last().map(|view| view.serves.clone());
            self.held.insert(node.node.clone(), serves.unwrap_or_default());
        }
    }

    fn ranges_of<'a>(&'a self, node: &Name, topology: &'a Topology) -> &'a [Served] {
        self.held
            .get(node)
            .or(topology.node(node).map(|node| &node.serves))
            .map_or(&[], Vec::as_slice)
    }
}

/// Whether the other nodes of its datacenter serve all that a node holds, as often as the topology
/// plans, with views that count.
pub fn is_surplus(
    own: &Node,
    held: &[Served],
    topology: &Topology,
    reports: &[NodeReport],
) -> bool {
    let stays = |report: &&NodeReport| {
        report.datacenter == own.datacenter
            && report.node != own.name
            && !topology.is_spare(&report.node)
    };
    let holders = Vec::from_iter(reports.iter().filter(stays).flat_map(NodeReport::counting));
    !lacks_replica(topology, &own.datacenter, held, &holders, 1)
}

/// Whether the views that answer, in any datacenter, together hold these ranges.
fn can_be_copied(ranges: &[Served], reports: &[NodeReport]) -> bool {
    let sources = reports.iter().flat_map(NodeReport::statuses).filter(|view| view.state.answers());
    covers(sources.flat_map(|view| &view.serves), ranges)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::coverage::testing::{State, name, serves, status};
    use crate::partitions::describe;
    use beam_wire::message::repairs::{Action, Record};
    use beam_wire::message::view::{Instance, ViewInstancesReply};

    /// The example topology with the spares `s1` and `s2` in `va`, as one of them sees it.
    struct Scene {
        topology: Topology,
        spare: Node,
        reports: Vec<NodeReport>,
        log: LogState,
        watch: Watch,
    }

    impl Scene {
        fn of(spare: &str) -> Scene {
            let mut topology =
                Topology::parse(include_str!("../../../../../topology.toml"), "topology.toml")
                    .unwrap();
            let like = topology.node(&name("view-va-1a")).unwrap().clone();
            topology.nodes.extend(["s1", "s2"].map(|s| Node {
                name: name(s),
                serves: Vec::new(),
                ..like.clone()
            }));
            let report = |node: &Node| NodeReport {
                node: node.name.clone(),
                datacenter: node.datacenter.clone(),
                is_in_read_region: false,
                paces: BTreeMap::new(),
                views: Ok(reply(
                    (!node.is_spare()).then(|| (ViewState::Serving, node.serves.clone())),
                )),
            };
            let reports = topology.nodes_with(beam_wire::Role::View).map(report).collect();
            let spare = topology.node(&name(spare)).unwrap().clone();
            let log = LogState { is_in_service: true, responds_here: true };
            Scene { topology, spare, reports, log, watch: Watch::default() }
        }

        /// From now on a node is `down`, or has views such as `1/2.serving`.
        fn set(&mut self, node: &str, views: &str) {
            let view = |word: &str| {
                let (partition, state) = word.split_once('.').unwrap();
                (state.parse::<State>().unwrap().0.unwrap(), serves(partition, None).unwrap())
            };
            let report = self.reports.iter_mut().find(|report| report.node == name(node)).unwrap();
            report.views = if views == "down" {
                Err(beam_wire::Complaint::plain("down"))
            } else {
                Ok(reply(views.split(' ').map(view)))
            };
        }

        fn at(&mut self, seconds: u64) -> String {
            let Scene { topology, spare, reports, log, watch } = self;
            // The record says that `s1` has taken over whenever it has a view.
            let serves = topology.node(&name("view-va-1a")).unwrap().serves.clone();
            let action = Action::ReplaceView { spare: name("s1"), serves };
            let repairs = Record::new(Default::default(), name("gone"), action, "").into();
            let now = Duration::from_secs(seconds);
            let takeover = watch.look(now, spare, topology, &repairs, reports, *log);
            takeover.map_or("waits".into(), |Takeover { from, serves }| {
                format!("{} of {from}", describe(&serves))
            })
        }
    }

    fn reply(views: impl IntoIterator<Item = (ViewState, Vec<Served>)>) -> ViewInstancesReply {
        let instance = |(state, serves)| Instance {
            number: 0,
            status: status(state, serves),
            copied: None,
            disk_bytes: None,
        };
        ViewInstancesReply {
            instances: views.into_iter().map(instance).collect(),
            topology: vec![],
            free_bytes: None,
        }
    }

    #[test]
    fn a_replica_is_dead_after_five_minutes_of_unbroken_silence() {
        let mut scene = Scene::of("s1");
        scene.set("view-or-1a", "down");
        scene.set("view-va-2b", "down");
        assert_eq!([scene.at(0), scene.at(299)], ["waits", "waits"]);
        scene.set("view-va-2b", "2/3.serving");
        assert_eq!(scene.at(300), "waits", "it is back, and the other is in another datacenter");
        scene.set("view-va-2b", "down");
        assert_eq!(
            [scene.at(310), scene.at(609), scene.at(610)],
            ["waits", "waits", "2/3 of view-va-2b"]
        );
    }

    #[test]
    fn spares_take_turns_and_one_replaces_one_replica() {
        let mut scene = Scene::of("s2");
        scene.set("view-va-1a", "down");
        assert_eq!([scene.at(0), scene.at(300)], ["waits", "waits"], "s1 comes first");
        scene.set("s1", "1/2.serving");
        assert_eq!(scene.at(310), "waits", "s1 has replaced it");
        scene.set("view-va-1b", "down");
        assert_eq!(scene.at(320), "waits", "the other replica may only restart");
        scene.set("s1", "1/2.bootstrapping");
        // After the exchange, the topology no longer calls it a spare.
        let held = serves("1/2", None).unwrap();
        scene.topology.nodes.iter_mut().find(|node| node.name == name("s1")).unwrap().serves = held;
        assert_eq!(scene.at(620), "waits", "one spare copies at a time");
        scene.set("s1", "1/2.serving");
        assert_eq!(scene.at(630), "1/2 of view-va-1a");
    }

    #[test]
    fn a_spare_waits_during_a_drain_an_outage_and_a_repartitioning() {
        let mut scene = Scene::of("s1");
        scene.set("view-va-1a", "down");
        scene.log.is_in_service = false;
        assert_eq!([scene.at(0), scene.at(1000)], ["waits", "waits"]);
        scene.log.is_in_service = true;
        assert_eq!(scene.at(1010), "waits", "the time begins when the drain ends");
        scene.set("view-va-2a", "2/2.serving 1/3.bootstrapping");
        assert_eq!(scene.at(1310), "waits");
        scene.set("view-va-2a", "2/2.serving");
        assert_eq!(scene.at(1320), "1/2 of view-va-1a");

        ["view-va-1b", "view-va-2a", "view-va-2b", "s2"]
            .into_iter()
            .for_each(|node| scene.set(node, "down"));
        scene.log.responds_here = false;
        assert_eq!(
            [scene.at(2000), scene.at(3000)],
            ["waits", "waits"],
            "the spare may be the one that is cut off"
        );
    }

    #[test]
    fn a_replaced_node_keeps_its_view_until_its_spare_serves() {
        let mut scene = Scene::of("s1");
        let own = scene.topology.node(&name("view-va-1a")).unwrap().clone();
        for node in &mut scene.topology.nodes {
            match node.name.as_str() {
                "view-va-1a" => node.serves.clear(),
                "s1" => node.serves.clone_from(&own.serves),
                _ => {}
            }
        }
        let mut with = |node, views| {
            scene.set(node, views);
            is_surplus(&own, &own.serves, &scene.topology, &scene.reports)
        };
        assert_eq!(
            [
                with("s1", "1/2.bootstrapping"),
                with("s1", "1/2.serving"),
                with("view-va-1b", "down")
            ],
            [false, true, false]
        );
    }

    #[test]
    fn a_spare_does_not_take_over_what_it_cannot_copy() {
        let mut scene = Scene::of("s1");
        for node in ["va-1a", "va-1b", "or-1a", "or-1b", "ie-1a", "ie-1b"] {
            scene.set(&format!("view-{node}"), "down");
        }
        assert_eq!([scene.at(0), scene.at(300)], ["waits", "waits"]);
        scene.set("view-ie-1b", "1/2.serving");
        assert_eq!(scene.at(310), "1/2 of view-va-1a");
    }
}
