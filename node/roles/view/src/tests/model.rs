//! A simple model of a view, for comparison: each version is a set of facts, and a verdict is found
//! by searching the whole log.

use super::bulk::Staged;
use beam_wire::command::{
    AccessPath, Builder, Command, FORMAT, GRAPH_READS_FORMAT, Genesis, NewEpoch, Rejection,
    Release, Verdict,
};
use beam_wire::fact::{GraphPattern, Pattern};
use beam_wire::message::log::Entry;
use beam_wire::{
    Epoch, Fact, LogIndex, Name, Origin, Range, Space, Term, TermId, TransactionId, Version,
};
use bytes::Bytes;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::collections::{BTreeMap, BTreeSet};

pub const SLOTS_LOG2: u8 = 10;

/// A log, and each version of the database that follows from it.
pub struct Model {
    /// The entry at index i is `entries[i - 1]`.
    pub entries: Vec<Entry>,
    pub outcomes: Vec<Option<Verdict>>,
    /// `versions[i]` holds the facts at index i.
    pub versions: Vec<BTreeSet<Fact>>,
    pub(super) window: Option<u64>,
    /// The command format in force.
    pub(super) format: u16,
    /// The system graphs that [`Model::quad`] puts facts into.
    pub(super) system_graphs: Vec<Term>,
    epoch: u64,
    pub(super) committed: BTreeMap<TransactionId, u64>,
    /// The index and the slots of each committed write; none for all slots.
    pub(super) writes: Vec<(u64, Option<BTreeSet<u64>>)>,
    /// The parts of large transactions that are not committed.
    pub(super) staged: BTreeMap<u64, Staged>,
    /// Facts that an entry has deleted and inserted again.
    pub inserted_again: BTreeMap<u64, BTreeSet<Fact>>,
}

pub fn cluster() -> Name {
    Name::new("test").unwrap()
}

pub fn entry(body: impl Into<Bytes>) -> Entry {
    Entry::Data { origin: Origin { node: cluster(), boot: 1, sequence: 1 }, body: body.into() }
}

pub fn command(command: Command) -> Entry {
    entry(command.encode())
}

pub fn genesis(window: u64) -> Entry {
    genesis_in(FORMAT, window)
}

fn genesis_in(format: u16, window: u64) -> Entry {
    let genesis =
        Genesis { cluster: cluster(), epoch: Epoch(1), format, slots_log2: SLOTS_LOG2, window };
    command(Command::Genesis(genesis))
}

pub fn begin(epoch: u64, kept: u64) -> Entry {
    command(Command::Begin(NewEpoch { epoch: Epoch(epoch), kept: LogIndex(kept) }))
}

pub fn version(index: u64) -> Version {
    Version { epoch: Epoch(1), index: LogIndex(index) }
}

/// A term of a kind: 's', 'p', 'o' or 'g'. Some have inline ids, some have hashed ones.
pub fn term(kind: char, i: u64) -> Term {
    match (kind, i % 2) {
        ('o', 0) => Term::Literal {
            lexical: i.to_string(),
            datatype: "http://www.w3.org/2001/XMLSchema#integer".into(),
        },
        ('o', _) => Term::Literal {
            lexical: format!("an object whose text is too long to be inline {i}"),
            datatype: "http://www.w3.org/2001/XMLSchema#string".into(),
        },
        _ => Term::Iri(format!("http://example.org/{kind}{i}")),
    }
}

type Quad = ([Term; 3], Option<Term>);

/// A transaction.
#[derive(Clone, Debug)]
pub struct Attempt {
    pub id: TransactionId,
    pub read_index: u64,
    pub reads: Vec<u64>,
    pub epoch: u64,
    pub deletes: Vec<Quad>,
    pub inserts: Vec<Quad>,
}

impl Attempt {
    pub fn entry(&self) -> Entry {
        entry(self.body())
    }

    pub fn body(&self) -> Bytes {
        let mut builder = Builder::new();
        for (fact, graph) in &self.deletes {
            builder.delete(fact.clone(), graph.clone()).unwrap();
        }
        for (fact, graph) in &self.inserts {
            builder.insert(fact.clone(), graph.clone()).unwrap();
        }
        let transact = builder.build(
            Epoch(self.epoch),
            self.id,
            LogIndex(self.read_index),
            self.reads.clone(),
        );
        Command::Transact(transact).encode()
    }
}

pub fn fact((fact, graph): &Quad) -> Fact {
    let [subject, predicate, object] = fact.each_ref().map(TermId::of);
    Fact {
        subject,
        predicate,
        object,
        graph: graph.as_ref().map_or(TermId::DEFAULT_GRAPH, TermId::of),
    }
}

/// The slots that the write of a fact changes in a command format.
pub(super) fn slots(fact: &Fact, format: u16) -> Vec<u64> {
    let points = [fact.subject, fact.predicate, fact.object, fact.graph].map(|id| id.point());
    let mut hashes = AccessPath::classes(points).to_vec();
    if format >= GRAPH_READS_FORMAT {
        hashes.extend(AccessPath::classes_in_graph(points));
    }
    hashes.into_iter().map(slot).collect()
}

fn slot(hash: u64) -> u64 {
    hash % (1 << SLOTS_LOG2)
}

impl Model {
    pub fn new() -> Model {
        Model {
            entries: Vec::new(),
            outcomes: Vec::new(),
            versions: vec![BTreeSet::new()],
            window: None,
            format: FORMAT,
            system_graphs: Vec::new(),
            epoch: 1,
            committed: BTreeMap::new(),
            writes: Vec::new(),
            staged: BTreeMap::new(),
            inserted_again: BTreeMap::new(),
        }
    }

    /// A log of `length` entries with few different terms, so that transactions often conflict.
    pub fn random(seed: u64, length: usize) -> Model {
        Model::random_of(seed, length, false, false)
    }

    /// The same, with large transactions and cleared graphs.
    pub fn random_with_bulks(seed: u64, length: usize) -> Model {
        Model::random_of(seed, length, false, true)
    }

    /// The same, and with new epochs, as after recoveries of the log.
    pub fn random_with_epochs(seed: u64, length: usize) -> Model {
        Model::random_of(seed, length, true, true)
    }

    fn random_of(seed: u64, length: usize, epochs: bool, bulks: bool) -> Model {
        let mut chance = StdRng::seed_from_u64(seed);
        let mut model = Model::new();
        let window = chance.random_range(2..12);
        let mut attempts: Vec<Attempt> = Vec::new();
        let mut parts: Vec<(TransactionId, Vec<LogIndex>)> = Vec::new();
        while model.entries.len() < length {
            let index = model.entries.len() as u64 + 1;
            match chance.random_range(0..20) {
                _ if model.window.is_none() && chance.random_bool(0.5) => model.begin(window),
                0 => model.add(Entry::Skip, None),
                1 => model.add(
                    entry(&b"\x01\0nonsense"[..]),
                    Some(Verdict::Rejected(Rejection::Malformed)),
                ),
                2 => model.add(
                    entry(&b"\x09\0\0"[..]),
                    Some(Verdict::Rejected(Rejection::FormatNotInForce)),
                ),
                3 if model.window.is_some() => {
                    model.add(genesis(window), Some(Verdict::Rejected(Rejection::SecondGenesis)))
                }
                6 if epochs && model.window.is_some() => {
                    // One in three was not written by the log: its index is wrong, or its epoch is
                    // not new.
                    let (epoch, kept) = match chance.random_range(0..6) {
                        0 => (model.epoch + 1, index),
                        1 => (model.epoch.max(2), index - 1),
                        _ => (model.epoch + chance.random_range(1..5), index - 1),
                    };
                    model.begin_epoch(epoch, kept);
                }
                4 | 5 if !attempts.is_empty() => {
                    let again = attempts[chance.random_range(0..attempts.len())].clone();
                    model.attempt(&again);
                }
                7..=9 if bulks => {
                    let born = LogIndex((index + 1).saturating_sub(chance.random_range(1..8)));
                    let new = TransactionId { born, random: chance.random() };
                    let id = parts
                        .last()
                        .map_or(new, |(id, _)| if chance.random_bool(0.6) { *id } else { new });
                    parts.push((id, model.stage(id, true, &mut chance)));
                }
                10 if !parts.is_empty() && chance.random_bool(0.5) => {
                    let (id, entries) =
                        &parts[parts.len().saturating_sub(chance.random_range(1..4))];
                    model.release(Release { id: *id, up_to: entries[0] });
                }
                _ => {
                    let near = |chance: &mut StdRng| {
                        (index + 1).saturating_sub(chance.random_range(1..14))
                    };
                    let mut quads = || {
                        let count = chance.random_range(0..4);
                        (0..count).map(|_| quad(&mut chance)).collect::<Vec<_>>()
                    };
                    let (deletes, inserts) = (quads(), quads());
                    let read = |chance: &mut StdRng| {
                        let fact = fact(&quad(chance));
                        match chance.random_range(0..3) {
                            0 => AccessPath::SubjectPredicate(fact.subject, fact.predicate).hash(),
                            1 => AccessPath::Object(fact.object).hash(),
                            _ => AccessPath::SubjectPredicateObject(
                                fact.subject,
                                fact.predicate,
                                fact.object,
                            )
                            .hash(),
                        }
                    };
                    let reads: BTreeSet<u64> =
                        (0..chance.random_range(0..3)).map(|_| read(&mut chance)).collect();
                    let attempt = Attempt {
                        id: TransactionId {
                            born: LogIndex(near(&mut chance)),
                            random: chance.random(),
                        },
                        read_index: near(&mut chance),
                        reads: reads.into_iter().collect(),
                        epoch: if chance.random_bool(0.1) {
                            chance.random_range(0..12)
                        } else {
                            model.epoch
                        },
                        deletes,
                        inserts,
                    };
                    match parts.last().filter(|_| chance.random_bool(0.3)) {
                        // One in ten names a part of another transaction, or lacks a piece.
                        Some((id, _)) => {
                            let of =
                                parts.iter().filter(|(of, _)| of == id || chance.random_bool(0.02));
                            let mut named: Vec<Vec<LogIndex>> =
                                of.map(|(_, entries)| entries.clone()).collect();
                            if chance.random_bool(0.05) {
                                named.iter_mut().for_each(|entries| entries.truncate(1));
                            }
                            model.commit_bulk(&Attempt { id: *id, ..attempt }, named, &mut chance);
                        }
                        None => {
                            model.attempt(&attempt);
                            attempts.push(attempt);
                        }
                    }
                }
            }
        }
        model
    }

    pub fn begin(&mut self, window: u64) {
        self.window = Some(window);
        self.add(genesis_in(self.format, window), Some(Verdict::Committed));
    }

    /// Puts the next command format in force.
    pub fn upgrade(&mut self) {
        self.format += 1;
        self.add(command(Command::Upgrade(self.format)), Some(Verdict::Committed));
        if self.format == GRAPH_READS_FORMAT {
            let outdated = AccessPath::outdating_all().into_iter().map(slot).collect();
            self.writes.push((self.entries.len() as u64, Some(outdated)));
        }
    }

    /// A random fact. If the model has system graphs, every second fact is in one of them.
    pub fn quad(&self, chance: &mut StdRng) -> Quad {
        let (triple, graph) = quad(chance);
        if self.system_graphs.is_empty() || chance.random_bool(0.5) {
            return (triple, graph);
        }
        let number = chance.random_range(0..self.system_graphs.len());
        (triple, Some(self.system_graphs[number].clone()))
    }

    /// Facts, ids and writes do not change.
    pub fn begin_epoch(&mut self, epoch: u64, kept: u64) {
        let verdict = match self.window {
            None => Verdict::Rejected(Rejection::BeforeGenesis),
            Some(_) if epoch <= self.epoch || kept != self.entries.len() as u64 => {
                Verdict::Rejected(Rejection::WrongEpoch)
            }
            Some(_) => Verdict::Committed,
        };
        if verdict == Verdict::Committed {
            self.epoch = epoch;
        }
        self.add(begin(epoch, kept), Some(verdict));
    }

    /// Adds an entry that changes no facts.
    pub fn add(&mut self, entry: Entry, outcome: Option<Verdict>) {
        self.entries.push(entry);
        self.outcomes.push(outcome);
        self.versions.push(self.versions.last().unwrap().clone());
    }

    pub fn attempt(&mut self, attempt: &Attempt) {
        let verdict = self.verdict(attempt);
        self.add(attempt.entry(), Some(verdict));
        if verdict != Verdict::Committed {
            return;
        }
        let index = self.entries.len() as u64;
        self.committed.insert(attempt.id, index);
        let written = attempt
            .deletes
            .iter()
            .chain(&attempt.inserts)
            .flat_map(|quad| slots(&fact(quad), self.format))
            .collect();
        self.writes.push((index, Some(written)));
        self.staged.retain(|_, part| part.id != attempt.id);
        let facts = self.versions.last_mut().unwrap();
        for quad in &attempt.deletes {
            facts.remove(&fact(quad));
        }
        facts.extend(attempt.inserts.iter().map(fact));
    }

    pub(super) fn verdict(&self, attempt: &Attempt) -> Verdict {
        let index = self.entries.len() as u64 + 1;
        let Some(window) = self.window else { return Verdict::Rejected(Rejection::BeforeGenesis) };
        if attempt.epoch != self.epoch {
            return Verdict::Rejected(Rejection::WrongEpoch);
        }
        let of_id = self.id_verdict(attempt.id, window);
        if of_id != Some(Verdict::Rejected(Rejection::BornAhead)) && attempt.read_index >= index {
            return Verdict::Rejected(Rejection::ReadAhead);
        }
        if let Some(verdict) = of_id {
            return verdict;
        }
        for read in &attempt.reads {
            let wrote = |slots: &Option<BTreeSet<u64>>| {
                slots.as_ref().is_none_or(|s| s.contains(&slot(*read)))
            };
            let last = self.writes.iter().rev().find(|(_, slots)| wrote(slots));
            if let Some((with, _)) = last.filter(|(with, _)| *with > attempt.read_index) {
                return Verdict::Conflict { with: LogIndex(*with) };
            }
        }
        Verdict::Committed
    }

    /// The verdict on the next entry if its id cannot be committed.
    pub(super) fn id_verdict(&self, id: TransactionId, window: u64) -> Option<Verdict> {
        let index = self.entries.len() as u64 + 1;
        if id.born.0 >= index {
            return Some(Verdict::Rejected(Rejection::BornAhead));
        }
        if index - id.born.0 > window {
            return Some(Verdict::Expired);
        }
        let of = self.committed.get(&id).filter(|of| index - **of <= window);
        of.map(|of| Verdict::Duplicate { of: LogIndex(*of) })
    }

    /// The facts that a look-up of one pattern must find.
    pub fn look_up(
        &self,
        index: u64,
        pattern: &Pattern,
        space: Space,
        range: &Range,
    ) -> BTreeSet<Fact> {
        let facts = self.versions[index as usize].iter();
        facts
            .filter(|fact| pattern.matches(fact) && range.contains(fact.point(space)))
            .copied()
            .collect()
    }

    /// Whether an entry has cleared a graph.
    pub fn has_cleared(&self) -> bool {
        self.writes.iter().any(|(_, slots)| slots.is_none())
    }

    /// The index of the genesis.
    pub fn genesis_at(&self) -> Option<u64> {
        let begins = |entry: &Entry| {
            matches!(
                entry,
                Entry::Data { body, .. }
                    if matches!(Command::decode(body), Ok(Command::Genesis(_)))
            )
        };
        self.entries.iter().position(begins).map(|i| i as u64 + 1)
    }
}

pub fn quad(chance: &mut StdRng) -> Quad {
    let mut of = |kind, count| term(kind, chance.random_range(0..count));
    let fact = [of('s', 3), of('p', 2), of('o', 4)];
    let graph = (chance.random_range(0..3) == 0).then(|| term('g', chance.random_range(0..2)));
    (fact, graph)
}

pub fn pattern(chance: &mut StdRng) -> Pattern {
    let quad = fact(&quad(chance));
    let mut some = |id: TermId| chance.random_bool(0.5).then_some(id);
    let (subject, predicate, object) =
        (some(quad.subject), some(quad.predicate), some(quad.object));
    let graph = match chance.random_range(0..4) {
        0 => GraphPattern::Default,
        1 => GraphPattern::AnyNamed,
        2 => GraphPattern::Named(TermId::of(&term('g', chance.random_range(0..2)))),
        _ => GraphPattern::Any,
    };
    Pattern { subject, predicate, object, graph }
}
