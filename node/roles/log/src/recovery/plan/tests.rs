//! Stories of log nodes and views that respond, and the plans that follow. `UPDATE_GOLDENFILES=1`
//! writes the current output.

use super::{EPOCHS_DRAWN, Plan, Source, plan};
use crate::recovery::logs::LEADER_SILENT_MS;
use crate::recovery::survey;
use crate::recovery::survey::{LogNodeState, ViewData};
use beam_remote::testing::stories;
use beam_wire::ids::{Epoch, LogIndex, Name, Version};
use beam_wire::message::log::{
    EpochStart, LeaderId, LogInfoReply, LogProveReply, LogRecoverReply, LogStatusReply, Place,
    Standing, shared_up_to,
};
use beam_wire::message::view::Served;
use beam_wire::{Range, Space};
use std::collections::BTreeMap;
use std::error::Error;

/// The five voters of the old epoch.
const VOTERS: [&str; 5] = ["a", "b", "c", "d", "e"];

#[derive(goldenscript::Command)]
enum Command {
    /// A node responds. Its log ends at the entry `last` of a term.
    Node {
        node: String,
        #[arg(key)]
        epoch: u64,
        #[arg(key)]
        term: u64,
        #[arg(key)]
        last: u64,
        #[arg(key)]
        committed: u64,
        #[arg(key)]
        first: Option<u64>,
        /// Where the node's epoch began: the last entry that was kept.
        #[arg(key)]
        kept: Option<u64>,
        /// The node leads, and a majority responded this long ago.
        #[arg(key)]
        majority_ms: Option<u64>,
        #[arg(key)]
        leader: Option<String>,
        #[arg(key)]
        leader_ms: Option<u64>,
        /// The voters that the node knows: `a,b,c`, or two sets while the membership changes:
        /// `a,b,c/d,e`.
        #[arg(key)]
        voters: Option<String>,
        #[arg(key)]
        raft_id: Option<u64>,
        /// The token of a plan that the node has not carried out yet.
        #[arg(key)]
        pending: Option<String>,
        /// The leader that appended the node's last entry.
        #[arg(key)]
        by: Option<String>,
    },
    /// A view responds that holds one of two partitions.
    View {
        node: String,
        #[arg(key)]
        half: u32,
        #[arg(key)]
        applied: u64,
        #[arg(key)]
        checkpoint: u64,
        #[arg(key)]
        epoch: Option<u64>,
        #[arg(key)]
        oldest: Option<u64>,
        /// The leader of term 4 that appended the view's last entry.
        #[arg(key)]
        by: Option<String>,
        /// The view is of an older release.
        #[arg(key)]
        old: Option<bool>,
    },
    /// A node responds that has no log.
    Empty(String),
    /// A node responds that has joined epoch 1, but has got no entry.
    Joined(String),
    /// A node does not respond any more.
    Down(String),
    /// Whether some view has no place yet, and is about to have one.
    Starting(bool),
    /// Shows the plan.
    Plan,
}

#[derive(Default)]
struct Survey {
    replies: BTreeMap<Name, LogRecoverReply>,
    /// The Raft id of the leader of each node's last entry.
    leaders: BTreeMap<Name, u64>,
    views: BTreeMap<Name, ViewData>,
    silent_views: Vec<Name>,
    has_starting_views: bool,
    /// The tokens of the plans so far.
    tokens: Vec<u64>,
}

impl Survey {
    /// The text of a plan. Tokens are numbered, and the new epoch is not named: both are hashes.
    fn text(&mut self, plan: &Plan) -> String {
        assert!(plan.orders.iter().all(|order| order.token == plan.token));
        if !self.tokens.contains(&plan.token) {
            self.tokens.push(plan.token);
        }
        let number =
            self.tokens.iter().position(|token| *token == plan.token).map_or(0, |at| at + 1);
        let text =
            plan.to_string().replace(&format!("{:016x}", plan.token), &format!("TOKEN-{number}"));
        if plan.source == Source::Begun {
            return text;
        }
        let of_views = self.views.values().map(|view| view.place.version.epoch);
        let newest = self
            .replies
            .values()
            .filter_map(|reply| reply.status.info.epoch)
            .chain(of_views)
            .max()
            .map_or(0, |epoch| epoch.0);
        assert!((newest + 1..=newest + EPOCHS_DRAWN).contains(&plan.epoch.0));
        text.replace(&format!("in epoch {}.", plan.epoch), "in a new epoch.")
    }

    /// What a node reports to the survey. The standing of each view is derived from the view's
    /// epoch and index.
    fn state(&self, node: &Name) -> Result<LogNodeState, String> {
        let reply = self.replies.get(node).cloned().ok_or("timeout")?;
        let LogStatusReply { info, last_term, epochs, .. } = reply.status.clone();
        let raft_id = self.leaders.get(node).copied().unwrap_or_default();
        let all = self.replies.values().map(|reply| &reply.status.info);
        let known =
            all.filter(|other| other.epoch == info.epoch).filter_map(|other| other.committed);
        let committed = known.max().unwrap_or_default();
        let standing = |view: &ViewData| {
            let Version { epoch, index } = view.place.version;
            match shared_up_to(&epochs, epoch) {
                None => Standing::Foreign,
                Some(shared) if index > shared => Standing::Lost,
                Some(_) if index > committed => Standing::NotYet,
                Some(_) => Standing::Holds,
            }
        };
        let standings = self.views.values().map(standing).collect();
        let proof = LogProveReply {
            raft_id: info.raft_id,
            epoch: info.epoch,
            epochs,
            first: info.first,
            lineage: None,
            last_leader: last_term.map(|term| LeaderId { term, raft_id }),
            members_at: None,
            standings,
        };
        Ok(LogNodeState { datacenter: node.clone(), reply, proof })
    }
}

impl goldenscript::Runner for Survey {
    type Command = Command;

    fn run(
        &mut self,
        command: &Command,
        _: &goldenscript::Context,
    ) -> Result<String, Box<dyn Error>> {
        match command {
            Command::Node {
                node,
                epoch,
                term,
                last,
                committed,
                first,
                kept,
                majority_ms,
                leader,
                leader_ms,
                voters,
                raft_id,
                pending,
                by,
            } => {
                let node: Name = node.parse()?;
                let mut reply = reply(&node);
                let info = &mut reply.status.info;
                info.epoch = Some(Epoch(*epoch));
                (info.last, info.committed) = (Some(LogIndex(*last)), Some(LogIndex(*committed)));
                info.first = LogIndex(first.unwrap_or(0));
                info.leader = leader.as_ref().map(|leader| leader.parse()).transpose()?;
                info.raft_id = raft_id.unwrap_or(info.raft_id);
                reply.status.last_term = Some(*term);
                let start = |kept: u64| EpochStart { epoch: Epoch(*epoch), kept: LogIndex(kept) };
                reply.status.epochs = kept.map(start).into_iter().collect();
                (reply.majority_ms_ago, reply.leader_ms_ago) = (*majority_ms, *leader_ms);
                if let Some(voters) = voters {
                    reply.voters = voters
                        .split('/')
                        .map(|set| set.split(',').map(raft_id_of).collect())
                        .collect();
                }
                reply.pending =
                    pending.as_ref().map(|token| u64::from_str_radix(token, 16)).transpose()?;
                self.leaders.insert(node.clone(), by.as_deref().map_or(0, raft_id_of));
                self.replies.insert(node, reply);
            }
            Command::View { node, half, applied, checkpoint, epoch, oldest, by, old } => {
                let version =
                    Version { epoch: Epoch(epoch.unwrap_or(1)), index: LogIndex(*applied) };
                let leader = by.as_deref().map(|by| LeaderId { term: 4, raft_id: raft_id_of(by) });
                let view = ViewData {
                    node: node.parse()?,
                    serves: Space::ALL
                        .map(|space| Served { space, range: Range::partition(half - 1, 2) })
                        .into(),
                    place: Place {
                        leader,
                        format: (*old != Some(true)).then_some(2),
                        ..Place::of(version)
                    },
                    oldest: LogIndex(oldest.unwrap_or(0)),
                    checkpoint: LogIndex(*checkpoint),
                };
                self.silent_views.retain(|silent| *silent != view.node);
                self.views.insert(view.node.clone(), view);
            }
            Command::Empty(node) => {
                let node: Name = node.parse()?;
                self.replies.insert(node.clone(), reply(&node));
            }
            Command::Joined(node) => {
                let node: Name = node.parse()?;
                let mut reply = reply(&node);
                reply.status.info.epoch = Some(Epoch(1));
                self.replies.insert(node, reply);
            }
            Command::Down(node) => {
                let node: Name = node.parse()?;
                self.replies.remove(&node);
                self.silent_views.extend(self.views.remove(&node).map(|view| view.node));
            }
            Command::Starting(is_starting) => self.has_starting_views = *is_starting,
            Command::Plan => {
                let nodes = VOTERS.map(|node| node.parse::<Name>().expect("this is a name"));
                let survey = survey::Survey {
                    nodes: nodes.iter().map(|node| (node.clone(), self.state(node))).collect(),
                    has_views: !self.views.is_empty() || !self.silent_views.is_empty(),
                    views: self.views.values().cloned().collect(),
                    silent_views: self.silent_views.clone(),
                    has_starting_views: self.has_starting_views,
                };
                return Ok(match plan(&"beam".parse()?, &survey) {
                    Ok(plan) => self.text(&plan),
                    Err(e) => format!("no plan: {e}"),
                });
            }
        }
        Ok(String::new())
    }
}

/// The reply of a node without a log.
fn reply(node: &Name) -> LogRecoverReply {
    let info = LogInfoReply {
        node: node.clone(),
        raft_id: raft_id_of(node.as_str()),
        epoch: None,
        first: LogIndex(0),
        last: None,
        committed: None,
        bytes: 0,
        term: 0,
        leader: None,
        members: Vec::new(),
    };
    let status = LogStatusReply {
        info,
        last_term: None,
        epochs: Vec::new(),
        drained: Vec::new(),
        free_bytes: None,
        full: false,
        heartbeat_ms: 150,
        lease_ms: 350,
        round_trips: Vec::new(),
        warnings: Vec::new(),
    };
    let voters = vec![VOTERS.map(raft_id_of).to_vec()];
    LogRecoverReply { status, voters, majority_ms_ago: None, leader_ms_ago: None, pending: None }
}

fn raft_id_of(node: &str) -> u64 {
    node.as_bytes()[0].into()
}

#[test]
fn stories() {
    assert_eq!(LEADER_SILENT_MS, 10_000, "the stories use this limit");
    stories::run("src/recovery/plan/stories", 9, Survey::default);
}
