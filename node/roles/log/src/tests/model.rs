//! A small model of Raft in which every order of events is tried. It tests the two rules by which
//! log nodes conclude more than their leader has told them: [`chosen`] and [`read_index`].
//!
//! A few nodes elect leaders, append, replicate, flush and crash, within the bounds of a
//! [`Setting`]. Whatever they do, two promises hold:
//!
//! - An acknowledged entry is in the log of every later leader, and no other is ever acknowledged
//!   at its index.
//! - A linearizable read includes all that was acknowledged before it began.
//!
//! A model that finds nothing may be blind. So mistakes are planted, and each of them must break a
//! promise.
//!
//! Some events are left out, since those that remain show all that could go wrong:
//!
//! - A candidate gets its votes at once, or none. It needs one beside its own, or there is no other
//!   candidate. A vote that elects no leader only makes nodes refuse messages.
//! - Leaders are elected in the order of their terms, as any two majorities share a voter.
//! - A follower flushes what it accepts at once. It votes only after that, so until then a crash
//!   makes it as if nothing had arrived.
//! - An entry is acknowledged as soon as any node can conclude that it is chosen, from the best
//!   reports that were ever made, since reports may arrive late. The sooner it is acknowledged, the
//!   more can contradict it.
//! - A read gets all positions at one moment. If it asked one node after another, only a replaced
//!   leader and those who follow it could mislead it. What these do meanwhile they could also do
//!   while all others wait. Then there is a moment at which they stand as they have answered, and
//!   no less is acknowledged.

use crate::consensus::chosen::{Flushed, chosen};
use crate::consensus::read_index::{Leads, Position, read_index};
use crate::types::{LogId, Vote};
use openraft::vote::leader_id_adv::LeaderId;
use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::hash::{BuildHasherDefault, Hasher};

/// How far the search goes.
#[derive(Clone, Copy, Debug)]
struct Setting {
    nodes: usize,
    /// The first so many nodes have the same part.
    alike: usize,
    terms: usize,
    entries: usize,
    /// Which of [`VOTERS`] are in force at the first entry, and which at last.
    voters: [u8; 2],
}

const SAME_VOTERS: Setting = Setting { nodes: 3, alike: 3, terms: 4, entries: 3, voters: [0, 0] };
const VOTERS_CHANGE: Setting = Setting { nodes: 4, alike: 2, terms: 2, entries: 3, voters: [0, 2] };
const VOTERS_HAVE_CHANGED: Setting = Setting { voters: [1, 2], ..VOTERS_CHANGE };

const NODES_MAX: usize = 4;
const TERMS_MAX: usize = 4;
const ENTRIES_MAX: usize = 3;

/// The voters before, during and after a change.
const VOTERS: [&[&[u64]]; 3] = [&[&[0, 1, 2]], &[&[0, 1, 2], &[0, 1, 3]], &[&[0, 1, 3]]];
/// For each of them, the smallest groups that are a majority of every set.
const MAJORITIES: [&[&[usize]]; 3] = [
    &[&[0, 1], &[0, 2], &[1, 2]],
    &[&[0, 1], &[0, 2, 3], &[1, 2, 3]],
    &[&[0, 1], &[0, 3], &[1, 3]],
];

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct Entry {
    /// The term of the leader that proposed it. 0 for no entry.
    term: u8,
    /// Which of [`VOTERS`] are in force from it on.
    voters: u8,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct Log([Entry; ENTRIES_MAX]);

impl Log {
    fn len(&self) -> usize {
        self.0.iter().position(|entry| entry.term == 0).unwrap_or(ENTRIES_MAX)
    }

    fn last(&self) -> Entry {
        self.0[self.len() - 1]
    }

    /// The index from which on the voters are in force that are at the last entry.
    fn voters_since(&self) -> usize {
        let last = self.last().voters;
        self.0.iter().position(|entry| entry.voters == last).unwrap_or(0)
    }

    /// Voters elect only a candidate whose log is at least as new as their own.
    fn newness(&self) -> (u8, usize) {
        (self.last().term, self.len())
    }

    fn push(&mut self, entry: Entry) {
        self.0[self.len()] = entry;
    }

    fn first(mut self, len: usize) -> Log {
        self.0[len..].fill(Entry::default());
        self
    }

    /// How many entries both begin with.
    fn shared(&self, other: &Log) -> usize {
        (0..ENTRIES_MAX)
            .find(|i| self.0[*i] != other.0[*i] || self.0[*i].term == 0)
            .unwrap_or(ENTRIES_MAX)
    }

    fn starts_with(&self, other: &Log) -> bool {
        self.shared(other) == other.len()
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct Node {
    /// The term of the newest leader that it has voted for or heard.
    vote: u8,
    leads: bool,
    log: Log,
    disk: Log,
    /// By vote: how many entries of that leader's log it has reported as flushed.
    reported: [u8; TERMS_MAX + 1],
    /// By term.
    has_led: [bool; TERMS_MAX + 1],
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct State {
    nodes: [Node; NODES_MAX],
    /// By term: what its leader has sent. It may arrive when that node leads no more.
    sent: [Log; TERMS_MAX + 1],
    acknowledged: Log,
    /// What an earlier read has returned, for [`Mistake::RemembersReads`].
    remembered: Option<u64>,
}

impl State {
    fn newest_term(&self) -> usize {
        self.sent.iter().rposition(|log| log.len() > 0).unwrap_or(0)
    }

    fn vote(&self, term: u8) -> Vote {
        let leader = self.nodes.iter().position(|node| node.has_led[usize::from(term)]);
        let node_id = leader.expect("each term has a leader") as u64;
        Vote { leader_id: LeaderId { term: term.into(), node_id }, committed: true }
    }

    /// States with the same essence have the same future: nodes that are alike may change places,
    /// and no node listens to leaders before the oldest vote any more.
    fn essence(mut self, setting: &Setting) -> State {
        let nodes = &mut self.nodes[..setting.nodes];
        let oldest = nodes.iter().map(|node| node.vote).min().unwrap_or(0).into();
        for node in nodes.iter_mut() {
            node.reported[..oldest].fill(0);
            node.has_led[..oldest].fill(false);
        }
        nodes[..setting.alike].sort_unstable();
        self.sent[..oldest].fill(Log::default());
        self
    }
}

#[derive(Clone, Copy, Debug)]
#[allow(dead_code, reason = "all of it is shown in a trace")]
enum RaftEvent {
    Elects { node: usize, voters: &'static [usize] },
    Appends { node: usize, voters: u8 },
    Hears { node: usize, term: usize },
    Accepts { node: usize, term: usize },
    Flushes { node: usize },
    Crashes { node: usize },
    Acknowledges { node: usize, entries: usize },
    Reads { index: u64 },
    Remembers { index: u64 },
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Broken {
    Acknowledgement,
    Read,
}

type Reports = BTreeMap<u64, Flushed>;
type Positions = BTreeMap<u64, Position>;
type Chosen = fn(u64, &Reports, u64, &[BTreeSet<u64>]) -> Option<u64>;

/// Mistakes in what the rules are told.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Mistake {
    ReportsUnflushed,
    AnswersCommitted,
    /// A leader that has crashed believes its own vote on disk, and answers as if it still led.
    AnswersAfterCrash,
    RemembersReads,
}

struct Model {
    setting: Setting,
    chosen: Chosen,
    read_index: fn(&Positions) -> Option<u64>,
    mistake: Option<Mistake>,
    voters: [Vec<BTreeSet<u64>>; 3],
}

impl Model {
    fn new(setting: Setting) -> Model {
        let voters =
            VOTERS.map(|sets| sets.iter().map(|set| set.iter().copied().collect()).collect());
        Model { setting, chosen, read_index, mistake: None, voters }
    }

    /// The number of states, or the shortest way to a broken promise.
    fn search(&self) -> Result<usize, (Broken, Vec<RaftEvent>)> {
        let mut seen = HashSet::<State, BuildHasherDefault<QuickHasher>>::default();
        let mut reached = vec![(self.start(), None)];
        let mut next = 0;
        while let Some((state, _)) = reached.get(next).copied() {
            for step in self.steps(&state) {
                match self.take(state, step) {
                    Ok(state) if seen.insert(state.essence(&self.setting)) => {
                        reached.push((state, Some((next, step))))
                    }
                    Ok(_) => {}
                    Err(broken) => return Err((broken, way(&reached, next, step))),
                }
            }
            next += 1;
        }
        Ok(reached.len())
    }

    /// Node 0 leads, and all have flushed its first entry.
    fn start(&self) -> State {
        let mut log = Log::default();
        log.push(Entry { term: 1, voters: self.setting.voters[0] });
        let mut node = Node { vote: 1, log, disk: log, ..Node::default() };
        node.reported[1] = 1;
        let mut state = State { nodes: [node; NODES_MAX], acknowledged: log, ..State::default() };
        state.sent[1] = log;
        state.nodes[0].leads = true;
        state.nodes[0].has_led[1] = true;
        state
    }

    /// What can happen next.
    fn steps(&self, state: &State) -> Vec<RaftEvent> {
        if let Some(step) = self.acknowledgement(state).or_else(|| self.old_read(state)) {
            return vec![step];
        }
        let mut steps = Vec::new();
        for node in 0..self.setting.nodes {
            if state.nodes[node].log.len() < self.setting.entries {
                self.add_elections(state, node, &mut steps);
                self.add_appends(state, node, &mut steps);
            }
            self.add_messages(state, node, &mut steps);
            if state.nodes[node].log != state.nodes[node].disk {
                steps.extend([RaftEvent::Flushes { node }, RaftEvent::Crashes { node }]);
            }
        }
        if self.mistake == Some(Mistake::RemembersReads) && state.remembered.is_none() {
            steps.extend(self.read(state).map(|index| RaftEvent::Remembers { index }));
        }
        steps
    }

    fn acknowledgement(&self, state: &State) -> Option<RaftEvent> {
        (0..self.setting.nodes).find_map(|node| {
            let log = state.nodes[node].log;
            if state.acknowledged.starts_with(&log) {
                return None;
            }
            let entries = self.known(state, node);
            (!state.acknowledged.starts_with(&log.first(entries)))
                .then_some(RaftEvent::Acknowledges { node, entries })
        })
    }

    fn old_read(&self, state: &State) -> Option<RaftEvent> {
        let index = state.remembered.or_else(|| self.read(state))?;
        (index as usize + 1 < state.acknowledged.len()).then_some(RaftEvent::Reads { index })
    }

    fn add_elections(&self, state: &State, node: usize, steps: &mut Vec<RaftEvent>) {
        if state.newest_term() < self.setting.terms {
            let log = state.nodes[node].log;
            let elects = |voter: &usize| state.nodes[*voter].log.newness() <= log.newness();
            let majorities = MAJORITIES[usize::from(log.last().voters)].iter();
            let elected =
                majorities.filter(|voters| voters.contains(&node) && voters.iter().all(elects));
            steps.extend(elected.map(|voters| RaftEvent::Elects { node, voters }));
        }
    }

    /// The voters change in two steps. The second begins when the first is committed.
    fn add_appends(&self, state: &State, node: usize, steps: &mut Vec<RaftEvent>) {
        let Node { leads, log, .. } = state.nodes[node];
        if leads {
            let voters = log.last().voters;
            steps.push(RaftEvent::Appends { node, voters });
            if voters < self.setting.voters[1] && self.committed(state, node) > log.voters_since() {
                steps.push(RaftEvent::Appends { node, voters: voters + 1 });
            }
        }
    }

    fn add_messages(&self, state: &State, node: usize, steps: &mut Vec<RaftEvent>) {
        let Node { vote, log, has_led, .. } = state.nodes[node];
        for term in (vote.into()..=state.newest_term()).filter(|term| !has_led[*term]) {
            if term > vote.into() {
                steps.push(RaftEvent::Hears { node, term });
            }
            if !log.starts_with(&state.sent[term]) {
                steps.push(RaftEvent::Accepts { node, term });
            }
        }
    }

    /// How many entries a node knows to be chosen.
    fn known(&self, state: &State, node: usize) -> usize {
        let Node { vote, leads, log, .. } = state.nodes[node];
        let reports = (0..self.setting.nodes)
            .map(|other| (other as u64, self.report_of(state, other, vote)))
            .collect();
        let voters = &self.voters[usize::from(log.last().voters)];
        let index = (self.chosen)(node as u64, &reports, log.voters_since() as u64, voters);
        let entries = index.map_or(0, |index| index as usize + 1);
        if leads { entries.max(self.committed(state, node)) } else { entries }
    }

    /// How many entries a leader knows to be committed, by Raft's own rule.
    fn committed(&self, state: &State, leader: usize) -> usize {
        let Node { vote, log, .. } = state.nodes[leader];
        let flushed = |voter: &usize| state.nodes[*voter].reported[usize::from(vote)];
        let majorities = MAJORITIES[usize::from(log.last().voters)].iter();
        let flushed = majorities.filter_map(|voters| voters.iter().map(flushed).min()).max();
        flushed
            .map(usize::from)
            .filter(|entries| *entries > 0 && log.0[entries - 1].term == vote)
            .unwrap_or(0)
    }

    /// The newest report of a node under this vote. If it has made none, the newest of all.
    fn report_of(&self, state: &State, node: usize, vote: u8) -> Flushed {
        let node = &state.nodes[node];
        let vote = if node.reported[usize::from(vote)] > 0 { vote } else { node.vote };
        let index = usize::from(node.reported[usize::from(vote)]) - 1;
        let last = state.sent[usize::from(vote)].0[index];
        Flushed {
            vote: state.vote(vote),
            last: Some(LogId::new(state.vote(last.term).leader_id, index as u64)),
        }
    }

    fn read(&self, state: &State) -> Option<u64> {
        let nodes = state.nodes[..self.setting.nodes].iter();
        (self.read_index)(
            &nodes.zip(0..).map(|(node, id)| (id, self.position(state, node))).collect(),
        )
    }

    fn position(&self, state: &State, node: &Node) -> Position {
        let (vote, log) = (state.vote(node.vote), node.log);
        let leads = match self.mistake {
            Some(Mistake::AnswersAfterCrash) => {
                node.has_led[usize::from(node.vote)] && log.last().term == node.vote
            }
            _ => node.leads,
        };
        let last = match self.mistake {
            // It has heard of no flush yet, and so answers with its first entry.
            Some(Mistake::AnswersCommitted) => {
                log.0.iter().position(|entry| entry.term == node.vote).unwrap_or(0)
            }
            _ => log.len() - 1,
        };
        let leads = leads.then(|| Leads {
            last: LogId::new(vote.leader_id, last as u64),
            voters: self.voters[usize::from(log.last().voters)].clone(),
        });
        Position { vote, leads }
    }

    fn take(&self, mut state: State, step: RaftEvent) -> Result<State, Broken> {
        match step {
            RaftEvent::Elects { node, voters } => self.elect(&mut state, node, voters)?,
            RaftEvent::Appends { node, voters } => {
                let node = &mut state.nodes[node];
                node.log.push(Entry { term: node.vote, voters });
                state.sent[usize::from(node.vote)] = node.log;
            }
            RaftEvent::Hears { node, term } => self.follow(&mut state, node, term),
            RaftEvent::Accepts { node, term } => self.accept(&mut state, node, term),
            RaftEvent::Flushes { node } => {
                state.nodes[node].disk = state.nodes[node].log;
                self.report(&mut state, node);
            }
            RaftEvent::Crashes { node } => {
                let node = &mut state.nodes[node];
                (node.leads, node.log) = (false, node.disk);
            }
            RaftEvent::Acknowledges { node, entries } => acknowledge(&mut state, node, entries)?,
            RaftEvent::Reads { .. } => return Err(Broken::Read),
            RaftEvent::Remembers { index } => state.remembered = Some(index),
        }
        Ok(state)
    }

    /// A new leader begins with an entry of its own.
    fn elect(&self, state: &mut State, node: usize, voters: &[usize]) -> Result<(), Broken> {
        let term = state.newest_term() + 1;
        let mut log = state.nodes[node].log;
        if !log.starts_with(&state.acknowledged) {
            return Err(Broken::Acknowledgement);
        }
        log.push(Entry { term: term as u8, ..log.last() });
        state.sent[term] = log;
        for voter in voters {
            self.follow(state, *voter, term);
        }
        let leader = &mut state.nodes[node];
        (leader.leads, leader.has_led[term], leader.log) = (true, true, log);
        Ok(())
    }

    /// Takes the next entry of a leader, in place of those that it doesn't have.
    fn accept(&self, state: &mut State, node: usize, term: usize) {
        let (sent, follower) = (state.sent[term], &mut state.nodes[node]);
        follower.log = sent.first(follower.log.shared(&sent) + 1);
        if self.mistake != Some(Mistake::ReportsUnflushed) {
            follower.disk = follower.log;
        }
        self.follow(state, node, term);
    }

    fn follow(&self, state: &mut State, node: usize, term: usize) {
        let follower = &mut state.nodes[node];
        follower.leads &= usize::from(follower.vote) == term;
        follower.vote = term as u8;
        self.report(state, node);
    }

    fn report(&self, state: &mut State, node: usize) {
        let node = &mut state.nodes[node];
        let log =
            if self.mistake == Some(Mistake::ReportsUnflushed) { node.log } else { node.disk };
        let vote = usize::from(node.vote);
        node.reported[vote] = log.shared(&state.sent[vote]) as u8;
    }
}

fn acknowledge(state: &mut State, node: usize, entries: usize) -> Result<(), Broken> {
    let Node { vote, log, .. } = state.nodes[node];
    let log = log.first(entries);
    let mut later = state.sent[usize::from(vote) + 1..].iter().filter(|sent| sent.len() > 0);
    if !log.starts_with(&state.acknowledged) || later.any(|sent| !sent.starts_with(&log)) {
        return Err(Broken::Acknowledgement);
    }
    state.acknowledged = log;
    Ok(())
}

/// The steps to a state, and one more.
fn way(
    reached: &[(State, Option<(usize, RaftEvent)>)],
    mut to: usize,
    last: RaftEvent,
) -> Vec<RaftEvent> {
    let mut steps = vec![last];
    while let Some((from, step)) = reached[to].1 {
        steps.push(step);
        to = from;
    }
    steps.reverse();
    steps
}

/// Without optimisation, std's own hasher would take most of the time.
#[derive(Default)]
struct QuickHasher(u64);

impl Hasher for QuickHasher {
    fn write(&mut self, bytes: &[u8]) {
        bytes.iter().for_each(|byte| self.write_u8(*byte));
    }

    fn write_u8(&mut self, byte: u8) {
        self.0 = (self.0 ^ u64::from(byte)).wrapping_mul(0x0000_0100_0000_01b3);
    }

    fn write_usize(&mut self, number: usize) {
        self.write_u8(number as u8);
    }

    fn finish(&self) -> u64 {
        self.0 ^ self.0 >> 32
    }
}

/// Judges by reports that are taken for something else.
fn chosen_if(
    me: u64,
    reports: &Reports,
    voters: &[BTreeSet<u64>],
    taken: impl Fn(Flushed, Vote) -> Flushed,
) -> Option<u64> {
    let own = reports[&me].vote;
    chosen(me, &reports.iter().map(|(id, report)| (*id, taken(*report, own))).collect(), 0, voters)
}

fn own_flush(me: u64, reports: &Reports, _: u64, _: &[BTreeSet<u64>]) -> Option<u64> {
    Some(reports[&me].last?.index)
}

fn minority(me: u64, reports: &Reports, since: u64, voters: &[BTreeSet<u64>]) -> Option<u64> {
    voters[0].iter().filter_map(|one| chosen(me, reports, since, &[BTreeSet::from([*one])])).max()
}

/// Figure 8 of the Raft paper.
fn earlier_terms(me: u64, reports: &Reports, _: u64, voters: &[BTreeSet<u64>]) -> Option<u64> {
    chosen_if(me, reports, voters, |Flushed { vote, last }, _| Flushed {
        vote,
        last: last.map(|last| LogId::new(vote.leader_id, last.index)),
    })
}

fn different_votes(me: u64, reports: &Reports, _: u64, voters: &[BTreeSet<u64>]) -> Option<u64> {
    chosen_if(me, reports, voters, |Flushed { vote, last }, own| {
        let last = last.filter(|last| *last.committed_leader_id() == vote.leader_id);
        Flushed { vote: own, last: last.map(|last| LogId::new(own.leader_id, last.index)) }
    })
}

fn former_voters(me: u64, reports: &Reports, _: u64, _: &[BTreeSet<u64>]) -> Option<u64> {
    chosen(me, reports, 0, &[BTreeSet::from([0, 1, 2])])
}

fn next_voters(me: u64, reports: &Reports, since: u64, voters: &[BTreeSet<u64>]) -> Option<u64> {
    chosen(me, reports, since, &voters[voters.len() - 1..])
}

fn leader_alone(positions: &Positions) -> Option<u64> {
    positions.values().find_map(|position| Some(position.leads.as_ref()?.last.index))
}

#[test]
fn no_order_of_events_breaks_a_promise() {
    for setting in [SAME_VOTERS, VOTERS_CHANGE, VOTERS_HAVE_CHANGED] {
        match Model::new(setting).search() {
            Ok(states) => println!("{states} states: {setting:?}"),
            Err((broken, steps)) => panic!("{broken:?} is broken by {steps:#?}"),
        }
    }
}

#[test]
fn every_planted_mistake_is_found() {
    let model = || Model::new(SAME_VOTERS);
    let mistaken = |mistake| Model { mistake: Some(mistake), ..model() };
    let acknowledgements = [
        ("own flush alone", Model { chosen: own_flush, ..model() }),
        ("a minority", Model { chosen: minority, ..model() }),
        ("received but not flushed", mistaken(Mistake::ReportsUnflushed)),
        ("entries of earlier terms", Model { chosen: earlier_terms, ..model() }),
        ("reports under different votes", Model { chosen: different_votes, ..model() }),
        ("one of two sets of voters", Model { chosen: next_voters, ..Model::new(VOTERS_CHANGE) }),
        ("former voters", Model { chosen: former_voters, ..Model::new(VOTERS_HAVE_CHANGED) }),
    ];
    let reads = [
        ("the leader alone", Model { read_index: leader_alone, ..model() }),
        ("what the leader knows to be committed", mistaken(Mistake::AnswersCommitted)),
        ("a leader that has lost entries in a crash", mistaken(Mistake::AnswersAfterCrash)),
        ("answers from before the read", mistaken(Mistake::RemembersReads)),
    ];
    let acknowledgements =
        acknowledgements.into_iter().map(|(what, model)| (what, model, Broken::Acknowledgement));
    let reads = reads.into_iter().map(|(what, model)| (what, model, Broken::Read));
    for (what, model, expected) in acknowledgements.chain(reads) {
        let (broken, steps) = model.search().expect_err(what);
        println!("{what}: {steps:?}");
        assert_eq!(broken, expected, "{what}");
        assert!(steps.len() <= 8, "{what}: {steps:#?}");
    }
}
