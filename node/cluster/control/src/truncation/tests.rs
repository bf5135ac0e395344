//! Stories of logs and views, and what is truncated.

use super::*;
use crate::coverage::testing::{State, name, serves, status};
use beam_remote::testing::stories;
use beam_wire::Epoch;
use beam_wire::message::log::Member;
use std::error::Error;

#[derive(goldenscript::Command)]
enum Command {
    /// Adds a view, or replaces it: `view a va 1/2 700 durable=990`, where 700 is its verdict
    /// checkpoint. `applied` is `durable` if nothing is said, and `epoch` is 3, as the log's.
    View {
        node: String,
        datacenter: String,
        partition: String,
        checkpoint: u64,
        #[arg(key)]
        durable: u64,
        #[arg(key)]
        applied: Option<u64>,
        #[arg(key)]
        epoch: Option<u64>,
        #[arg(key)]
        state: Option<State>,
    },
    /// Removes views.
    Remove(Vec<String>),
    /// Adds a member of the log beside the leader, with its last entry. `epoch` is 3 if nothing is
    /// said.
    Log {
        node: String,
        #[arg(key)]
        last: Option<u64>,
        #[arg(key)]
        epoch: Option<u64>,
        /// What the leader knows to be on its disk.
        #[arg(key)]
        matched: Option<u64>,
    },
    /// Removes all members of the log but the leader.
    LeaderOnly,
    /// The topology has a single node, in `va`.
    SingleNode,
    /// Decides. The log has entries 100 to 999 of 1,000 bytes each. `hold` is its limit in entries;
    /// 50 are always kept.
    Truncate {
        #[arg(key)]
        hold: u64,
    },
}

#[derive(Default)]
struct Cluster {
    views: Vec<(Name, Name, ViewStatusReply)>,
    log: Vec<(Option<u64>, LogInfoReply)>,
    is_single_node: bool,
}

fn leader() -> LogInfoReply {
    LogInfoReply {
        node: name("log"),
        raft_id: 1,
        epoch: Some(Epoch(3)),
        first: LogIndex(100),
        last: Some(LogIndex(999)),
        committed: Some(LogIndex(999)),
        bytes: 900_000,
        term: 1,
        leader: Some(name("log")),
        members: vec![],
    }
}

fn options(hold: u64) -> TruncateOptions {
    let datacenters = ["va", "or"].map(name).into();
    TruncateOptions {
        read_regions: Default::default(),
        datacenters,
        keep: None,
        keep_from: None,
        backups: Vec::new(),
        keep_entries: 50,
        hold_bytes: hold * 1000,
        min_bytes: 10_000,
        is_single_node: false,
    }
}

impl goldenscript::Runner for Cluster {
    type Command = Command;

    fn run(
        &mut self,
        command: &Command,
        _: &goldenscript::Context,
    ) -> Result<String, Box<dyn Error>> {
        match command {
            Command::View {
                node,
                datacenter,
                partition,
                checkpoint,
                durable,
                applied,
                epoch,
                state,
            } => {
                let state = state.unwrap_or_default().0.ok_or("remove a view that is down")?;
                let mut status = status(state, serves(partition, None)?);
                let (durable, applied) =
                    (LogIndex(*durable), LogIndex(applied.unwrap_or(*durable)));
                (status.durable, status.applied, status.committed) = (durable, applied, applied);
                status.checkpoint = LogIndex(*checkpoint);
                status.epoch = (applied > LogIndex(0)).then_some(Epoch(epoch.unwrap_or(3)));
                let view = (name(node), name(datacenter), status);
                match self.views.iter_mut().find(|known| known.0 == view.0) {
                    Some(known) => *known = view,
                    None => self.views.push(view),
                }
            }
            Command::Remove(nodes) => {
                self.views.retain(|view| !nodes.iter().any(|node| view.0.as_str() == node))
            }
            Command::Log { node, last, epoch, matched } => {
                let last = last.map(LogIndex);
                let info = LogInfoReply {
                    node: name(node),
                    raft_id: 2 + self.log.len() as u64,
                    epoch: last.map(|_| Epoch(epoch.unwrap_or(3))),
                    last,
                    committed: last,
                    ..leader()
                };
                self.log.push((*matched, info));
            }
            Command::LeaderOnly => self.log.clear(),
            Command::SingleNode => self.is_single_node = true,
            Command::Truncate { hold } => return Ok(self.decide(*hold)),
        }
        Ok(String::new())
    }
}

impl Cluster {
    fn decide(&self, hold: u64) -> String {
        let report = |(node, datacenter, status)| ViewReport { node, datacenter, status };
        let views: Vec<_> =
            self.views.iter().map(|(node, dc, status)| report((node, dc, status))).collect();
        let member = |(matched, info): &(Option<u64>, LogInfoReply)| Member {
            node: info.node.clone(),
            datacenter: name("va"),
            raft_id: info.raft_id,
            voter: true,
            matched: matched.map(LogIndex),
            lag: None,
        };
        let members: Vec<Member> = self.log.iter().map(member).collect();
        let mut nodes = vec![leader()];
        nodes.extend(self.log.iter().map(|(_, info)| info.clone()));
        nodes.iter_mut().for_each(|node| node.members = members.clone());
        let options = match self.is_single_node {
            true => TruncateOptions {
                datacenters: [name("va")].into(),
                is_single_node: true,
                ..options(hold)
            },
            false => options(hold),
        };
        let truncation = decide(&options, &views, &nodes).expect("the leader responds");
        let before =
            truncation.before.map_or("nothing".to_owned(), |before| format!("before {before}"));
        let attention =
            if truncation.needs_attention(&options) { " (needs attention)" } else { "" };
        format!("truncate {before}{attention}\n  {}", truncation.sentence(&options))
    }
}

#[test]
fn stories() {
    stories::run("src/truncation/stories", 6, Cluster::default);
}

#[test]
fn without_a_log_node_there_is_no_decision() {
    assert_eq!(decide(&options(600), &[], []), None);
}
