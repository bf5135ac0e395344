//! Plans of changes, as stories in `membership/members/stories/`.
//!
//! `cluster "va1 va2 or3 !or4 ie5? ie6<100"` describes a cluster: voters by datacenter and Raft id.
//! `!` does not respond, `?` is a learner, `<100` has the entries up to 99. Nodes are named after
//! their datacenter and id; `va1=va9` is the node `va9` under the Raft id 1. The leader is the
//! first, and its log ends at entry 9999. Settings of the other commands apply until the next
//! `cluster`. Run with `UPDATE_GOLDENFILES=1` to write the current plans.

use super::name;
use crate::membership::members::{
    Candidate, Decision, Health, MembershipStep, PlanInput, Unanswered, decide, finish,
};
use crate::types::{LogNode, Membership};
use beam_control::redundancy::Shortfall;
use beam_remote::testing::stories;
use beam_wire::ids::{Epoch, LogIndex, Name};
use beam_wire::message::log::{Change, Member, MemberName, Plan};
use goldenscript::Context;
use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::fmt::Write;

const LAST: u64 = 9999;

fn names<T: FromIterator<Name>>(texts: &[String]) -> T {
    texts.iter().map(|text| name(text)).collect()
}

fn cluster(drawing: &str) -> PlanInput {
    let (mut voters, mut nodes, mut health) = (BTreeSet::new(), BTreeMap::new(), BTreeMap::new());
    let mut leader = None;
    for word in drawing.split_whitespace() {
        let (word, matched) = match word.split_once('<') {
            Some((word, next)) => (word, next.parse::<u64>().unwrap().checked_sub(1)),
            None => (word, Some(LAST)),
        };
        let (word, responds) = word.strip_prefix('!').map_or((word, true), |word| (word, false));
        let (word, learns) = word.strip_suffix('?').map_or((word, false), |word| (word, true));
        let (place, called) = word.split_once('=').unwrap_or((word, word));
        let id: u64 = place[2..].parse().unwrap();
        nodes.insert(id, LogNode { node: name(called), datacenter: name(&place[..2]) });
        let shortfall = (matched < Some(LAST / 2)).then_some(Shortfall::Behind(Default::default()));
        health.insert(id, Health { matched, responds, shortfall });
        if !learns {
            voters.insert(id);
        }
        leader.get_or_insert(id);
    }
    PlanInput {
        epoch: Epoch(1),
        membership: Membership::new(vec![voters], nodes).unwrap(),
        at: 7,
        last: LAST,
        leader: leader.unwrap(),
        health,
        drained: BTreeSet::new(),
        preferred: None,
        witnesses: BTreeSet::new(),
        read_regions: BTreeSet::new(),
        candidate: None,
    }
}

#[derive(goldenscript::Command)]
enum Command {
    /// The voters and learners, in the notation of the module's comment.
    Cluster(String),
    /// These datacenters are drained.
    Drained(Vec<String>),
    /// The topology prefers this datacenter.
    Preferred(String),
    /// The disk of the node with this Raft id is full.
    Full(u64),
    /// The old and the new voters of a change that is half done.
    HalfDone {
        #[arg(key)]
        old: String,
        #[arg(key)]
        new: String,
    },
    /// The node that is to be added or replaced reports this.
    Reports {
        #[arg(key)]
        id: u64,
        #[arg(key)]
        datacenter: String,
        #[arg(key)]
        epoch: Option<u64>,
    },
    /// The node that is to be added or replaced is not responding.
    Silent(String),
    Add {
        node: String,
        datacenter: String,
    },
    Promote(Vec<String>),
    /// `va2/9` is the member `va2` with the Raft id 9.
    Remove(Vec<String>),
    Replace(String),
    Lead(String),
    Drain(String),
    Return(String),
    /// How to finish a change that is half done.
    Finish,
}

#[derive(Default)]
struct Story {
    known: Option<PlanInput>,
}

impl goldenscript::Runner for Story {
    type Command = Command;

    fn run(&mut self, command: &Command, _: &Context) -> Result<String, Box<dyn Error>> {
        if let Command::Cluster(drawing) = command {
            self.known = Some(cluster(drawing));
            return Ok(String::new());
        }
        let known = self.known.as_mut().ok_or("draw a cluster first")?;
        let change = match command {
            Command::Cluster(_) => unreachable!("it is above"),
            Command::Drained(datacenters) => {
                known.drained = names(datacenters);
                return Ok(String::new());
            }
            Command::Preferred(datacenter) => {
                known.preferred = Some(name(datacenter));
                return Ok(String::new());
            }
            Command::Full(id) => {
                known.health.entry(*id).or_default().shortfall = Some(Shortfall::Full);
                return Ok(String::new());
            }
            Command::HalfDone { old, new } => {
                let voters = |ids: &String| {
                    ids.split(' ').map(|id| id.parse().unwrap()).collect::<BTreeSet<u64>>()
                };
                let nodes: BTreeMap<u64, LogNode> =
                    known.membership.nodes().map(|(id, n)| (*id, n.clone())).collect();
                known.membership = Membership::new(vec![voters(old), voters(new)], nodes)?;
                return Ok(String::new());
            }
            Command::Reports { id, datacenter, epoch } => {
                let (datacenter, epoch) = (name(datacenter), epoch.map(Epoch));
                known.candidate = Some(Ok(Candidate { raft_id: *id, datacenter, epoch }));
                known.health.entry(*id).or_default().responds = true;
                return Ok(String::new());
            }
            Command::Silent(why) => {
                known.candidate = Some(Err(Unanswered::Failed(why.clone())));
                return Ok(String::new());
            }
            Command::Finish => {
                return Ok(match finish(known) {
                    Some((change, former)) => format!("{change:?}, former voters {former:?}"),
                    None => "nothing can be done".into(),
                });
            }
            Command::Add { node, datacenter } => {
                Change::Add { node: name(node), datacenter: name(datacenter) }
            }
            Command::Promote(nodes) => Change::Promote { nodes: names(nodes) },
            Command::Remove(members) => {
                let member = |text: &String| match text.split_once('/') {
                    Some((node, id)) => {
                        MemberName { node: name(node), raft_id: Some(id.parse().unwrap()) }
                    }
                    None => MemberName { node: name(text), raft_id: None },
                };
                Change::Remove { members: members.iter().map(member).collect() }
            }
            Command::Replace(node) => Change::Replace { node: name(node) },
            Command::Lead(node) => Change::Lead { node: name(node) },
            Command::Drain(datacenter) => Change::Drain { datacenter: name(datacenter) },
            Command::Return(datacenter) => Change::Return { datacenter: name(datacenter) },
        };
        Ok(rendered(decide(known, &change)))
    }
}

/// `va1 or3?`: the voters and learners of a plan.
fn drawn(members: &[Member]) -> String {
    let draw =
        |m: &Member| format!("{}{}{}", m.datacenter, m.raft_id, if m.voter { "" } else { "?" });
    members.iter().map(draw).collect::<Vec<_>>().join(" ")
}

/// The next step, and the sentences of the plan.
fn rendered(Decision { plan, step }: Decision) -> String {
    let plan = Plan::from(plan);
    assert_eq!(plan.at, LogIndex(7));
    assert_eq!(
        step == MembershipStep::Wait,
        plan.waits.is_some(),
        "it waits for something: {step:?}"
    );
    let mut text = String::new();
    let line =
        |text: &mut String, what: &str, text_of: &str| writeln!(text, "{what}: {text_of}").unwrap();
    if let Some(why) = &plan.impossible {
        line(&mut text, "impossible", &why.message);
        return text;
    }
    if let Some(why) = &plan.refused {
        line(&mut text, "refused", why);
    }
    match &step {
        MembershipStep::Nothing => line(&mut text, "step", "nothing"),
        MembershipStep::Wait => {
            line(&mut text, "step", &format!("wait: {}", plan.waits.as_ref().unwrap()))
        }
        MembershipStep::Members(change) => {
            line(&mut text, "step", &format!("{change:?}"));
            line(&mut text, "members", &drawn(&plan.after));
        }
        MembershipStep::Drain(datacenters) => {
            let datacenters: Vec<&str> = datacenters.iter().map(Name::as_str).collect();
            line(
                &mut text,
                "step",
                &format!(
                    "drained: {}",
                    if datacenters.is_empty() { "none".into() } else { datacenters.join(" ") }
                ),
            );
        }
        MembershipStep::Transfer(to) => {
            line(&mut text, "step", &format!("transfer leadership to {to}"))
        }
    }
    plan.warnings.iter().for_each(|warning| line(&mut text, "warning", warning));
    plan.notes.iter().for_each(|note| line(&mut text, "note", note));
    text
}

#[test]
fn stories() {
    stories::run("src/membership/members/stories", 7, Story::default);
}
