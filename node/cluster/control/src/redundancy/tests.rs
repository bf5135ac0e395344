//! Stories of the rule. The first of the `voters` leads, and the log ends at entry 1000.

use super::{Duties, Voters, view_counts, view_pace};
use crate::coverage::testing::{name, status};
use beam_remote::testing::stories;
use beam_wire::message::health::Pace;
use beam_wire::message::log::{Lag, LogInfoReply, LogStatusReply, Member};
use beam_wire::message::view::{ViewState, ViewStatusReply};
use beam_wire::topology::{Node, Topology};
use beam_wire::{Complaint, Epoch, LogIndex, Name, Problem, Version};
use std::error::Error;
use std::time::Duration;

const END: LogIndex = LogIndex(1000);

#[derive(goldenscript::Command)]
enum Command {
    /// A sound log with these voters.
    Voters(Vec<String>),
    /// The log gets a sound learner.
    Learner(String),
    /// The node is `silent`, `full`, `wiped`, `stalled`, `leaving`, `hanging` or `damaged`.
    Is { node: String, state: String },
    /// The leader reports this lag of a member.
    Lags {
        node: String,
        #[arg(key, optional)]
        mib: u64,
        #[arg(key, optional)]
        ms: u64,
    },
    /// Whether the log can do without a node.
    Without(String),
    /// Whether a node may stop in turn, while all but the `unready` one are ready.
    Stop {
        node: String,
        #[arg(key, optional)]
        unready: String,
    },
    /// A view advances so far while it is watched for two seconds.
    View { from: u64, to: u64 },
}

#[derive(Default)]
struct Story {
    statuses: Vec<LogStatusReply>,
    paces: Vec<(Name, Pace)>,
}

impl Story {
    fn join(&mut self, node: &str, voter: bool) {
        let raft_id = self.statuses.len() as u64;
        let leader = self.statuses.first().map_or(name(node), |first| first.info.node.clone());
        self.statuses.push(LogStatusReply {
            info: LogInfoReply {
                node: name(node),
                raft_id,
                epoch: Some(Epoch(1)),
                first: LogIndex(0),
                last: Some(END),
                committed: Some(END),
                bytes: 0,
                term: 1,
                leader: Some(leader),
                members: Vec::new(),
            },
            last_term: Some(1),
            epochs: Vec::new(),
            drained: Vec::new(),
            free_bytes: None,
            full: false,
            heartbeat_ms: 100,
            lease_ms: 500,
            round_trips: Vec::new(),
            warnings: Vec::new(),
        });
        self.members().push(Member {
            node: name(node),
            datacenter: name(node),
            raft_id,
            voter,
            matched: Some(END),
            lag: Some(Lag::default()),
        });
    }

    fn members(&mut self) -> &mut Vec<Member> {
        &mut self.statuses[0].info.members
    }

    fn set(&mut self, node: &str, state: &str) {
        let at = self.statuses.iter().position(|status| status.info.node == name(node)).unwrap();
        let status = &mut self.statuses[at];
        let mut warn = |problem| status.warnings.push(Complaint::new(problem, "any words"));
        match state {
            "leaving" => warn(Problem::Leaving),
            "hanging" => warn(Problem::FailingLogDisk),
            "damaged" => warn(Problem::DamagedSegment),
            "full" => status.full = true,
            "wiped" => status.info.raft_id += 100,
            "stalled" => self.paces.push((name(node), Pace::Stalled { entries: 1 })),
            "silent" => drop(self.statuses.remove(at)),
            _ => panic!("no state {state}"),
        }
    }

    fn voters(&self) -> Voters<'_> {
        Voters::of(&self.statuses, &self.paces).unwrap()
    }

    fn obstacle(&self, node: &str, unready: &str) -> Option<String> {
        let topology = Topology::parse(include_str!("../../../../../topology.toml"), "").unwrap();
        let own = Node { name: name(node), ..topology.nodes[0].clone() };
        let voters = self.voters().all().map(|voter| voter.node.clone()).collect();
        let nodes = self.statuses.iter().map(|status| status.info.node.clone());
        let staying = nodes.filter(|node| node.as_str() != unready).map(|node| (node, Vec::new()));
        let duties = Duties { voters, serves: Vec::new() };
        duties.obstacle(&own, &topology, Some(self.voters()), &staying.collect())
    }
}

impl goldenscript::Runner for Story {
    type Command = Command;

    fn run(
        &mut self,
        command: &Command,
        _: &goldenscript::Context,
    ) -> Result<String, Box<dyn Error>> {
        match command {
            Command::Voters(nodes) => {
                *self = Story::default();
                nodes.iter().for_each(|node| self.join(node, true));
            }
            Command::Learner(node) => self.join(node, false),
            Command::Is { node, state } => self.set(node, state),
            Command::Lags { node, mib, ms } => {
                let member = self.members().iter_mut().find(|member| member.node == name(node));
                let lag = Lag { bytes: mib << 20, age: Duration::from_millis(*ms) };
                member.ok_or("no such member")?.lag = Some(lag);
            }
            Command::Without(node) => {
                return Ok(match self.voters().can_do_without(&name(node)) {
                    Ok(()) => format!("{node} may leave"),
                    Err(why) => format!("{node} stays: {why}"),
                });
            }
            Command::Stop { node, unready } => {
                return Ok(match self.obstacle(node, unready) {
                    None => format!("{node} stops"),
                    Some(why) => format!("{node} waits: {why}"),
                });
            }
            Command::View { from, to } => {
                let at = |applied: u64| ViewStatusReply {
                    epoch: Some(Epoch(1)),
                    applied: LogIndex(applied),
                    ..status(ViewState::Serving, Vec::new())
                };
                let goal = Version { epoch: Epoch(1), index: END };
                let pace = view_pace(goal, &at(*from), &at(*to), Duration::from_secs(2));
                let counts = if view_counts(&at(*to), pace) { "counts" } else { "does not count" };
                return Ok(format!("{counts}: {pace:?}"));
            }
        }
        Ok(String::new())
    }
}

#[test]
fn stories() {
    stories::run("src/redundancy/stories", 3, Story::default);
}
