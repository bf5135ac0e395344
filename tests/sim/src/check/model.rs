//! The database as a set of facts, and the rules of docs/applications/transactions.md in the simplest way. It shares only the encoding of
//! commands and the hashes of access paths with the views.

use super::log::Step;
use crate::work::data::{Facts, Quad};
use beam_wire::command::Fence;
use beam_wire::command::{AccessPath, Command, FactRef, Part, Rejection, SPARING_FORMAT, Transact, Verdict};
use beam_wire::fact::GraphPattern;
use beam_wire::message::api::FactChange;
use beam_wire::message::log::Entry;
use beam_wire::settings::RESERVED;
use beam_wire::{Epoch, Fact, LogIndex, Term, TermId, TransactionId};
use std::collections::{BTreeMap, BTreeSet};

/// What an entry has changed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Difference {
    pub deleted: BTreeSet<Quad>,
    pub inserted: BTreeSet<Quad>,
}

impl Difference {
    /// Deletes come before inserts.
    pub fn of(facts: &Facts, deletes: Vec<Quad>, inserts: Vec<Quad>) -> Difference {
        let inserts = BTreeSet::from_iter(inserts);
        let deleted = deletes.into_iter().filter(|quad| facts.contains(quad) && !inserts.contains(quad)).collect();
        Difference { deleted, inserted: inserts.into_iter().filter(|quad| !facts.contains(quad)).collect() }
    }

    pub fn of_changes(changes: &[FactChange]) -> Difference {
        let those = |are_inserted| {
            let those = changes.iter().filter(move |change| change.inserted == are_inserted);
            those.map(|change| (change.fact.clone(), change.graph.clone())).collect()
        };
        Difference { deleted: those(false), inserted: those(true) }
    }

    pub fn quads(&self) -> impl Iterator<Item = &Quad> {
        self.deleted.iter().chain(&self.inserted)
    }
}

/// What a transaction writes.
#[derive(Default)]
pub struct Written {
    pub deletes: Vec<Quad>,
    pub inserts: Vec<Quad>,
}

#[derive(Default)]
pub struct Model {
    pub facts: Facts,
    terms: BTreeMap<TermId, Term>,
    epoch: Option<Epoch>,
    window: u64,
    /// The command format in force.
    format: u16,
    /// For each hash of an access path, the last entry that has written there.
    slots: Vec<u64>,
    committed: BTreeMap<TransactionId, u64>,
    /// Ids from before this index have expired.
    known_from: u64,
    /// The last commit with a marked fence.
    marked: u64,
    parts: BTreeMap<u64, Part>,
}

impl Model {
    /// Judges the next entry, without changing the facts. None if it is no transaction.
    pub fn judge(&mut self, index: u64, step: &Step) -> Option<Result<Written, Verdict>> {
        let body = match step {
            Step::Entry(Entry::Data { body, .. }) => body,
            Step::Entry(Entry::Skip) => return None,
            Step::Rebase(epoch) => {
                (self.epoch, self.known_from) = (Some(*epoch), index);
                self.slots.fill(index - 1);
                self.marked = 0;
                return None;
            }
        };
        match Command::decode(body).expect("clients send valid commands") {
            Command::Genesis(genesis) if self.epoch.is_none() => {
                (self.epoch, self.window) = (Some(genesis.epoch), genesis.window);
                self.slots = vec![0; 1 << genesis.slots_log2];
                self.format = genesis.format;
            }
            Command::Upgrade(format) if format == self.format + 1 => self.format = format,
            Command::Begin(begin) => self.epoch = Some(begin.epoch),
            Command::Part(part) if part.id.born.0 < index => drop(self.parts.insert(index, part)),
            Command::Transact(transact) => return Some(self.commit(index, Fence::of(body), &transact, &[], &[])),
            Command::Bulk(bulk) => {
                return Some(self.commit(
                    index,
                    Fence::of(body),
                    &bulk.transact,
                    &bulk.clears,
                    &Vec::from_iter(bulk.entries()),
                ));
            }
            _ => {}
        }
        None
    }

    pub fn apply(&mut self, difference: &Difference) {
        for quad in &difference.deleted {
            self.facts.remove(quad);
        }
        self.facts.extend(difference.inserted.iter().cloned());
    }

    fn commit(
        &mut self,
        index: u64,
        fence: Fence,
        transact: &Transact,
        clears: &[GraphPattern],
        parts: &[LogIndex],
    ) -> Result<Written, Verdict> {
        self.check(index, transact)?;
        if fence.checked_at.0 < self.marked || fence.checked_at.0 >= index {
            return Err(Verdict::Rejected(Rejection::Fenced));
        }
        let part = |at: &LogIndex| self.parts.get(&at.0).filter(|part| part.id == transact.id).cloned();
        let parts: Vec<Part> =
            parts.iter().map(part).collect::<Option<_>>().ok_or(Verdict::Rejected(Rejection::PartMissing))?;
        self.committed.insert(transact.id, index);
        if fence.is_marked {
            self.marked = index;
        }
        let mut written = Written::default();
        if !clears.is_empty() {
            // Any reader may have read a cleared fact.
            self.slots.fill(index);
            written.deletes.extend(self.facts.iter().filter(|quad| self.is_cleared(clears, quad)).cloned());
        }
        let own = (transact.term_ids(), &transact.terms, &transact.deletes, &transact.inserts);
        for (ids, terms, deletes, inserts) in
            parts.iter().map(|part| (part.term_ids(), &part.terms, &part.deletes, &part.inserts)).chain([own])
        {
            self.terms.extend(ids.iter().copied().zip(terms.iter().cloned()));
            written.deletes.extend(deletes.iter().filter_map(|fact| self.write(index, fact, &ids)));
            written
                .inserts
                .extend(inserts.iter().map(|fact| self.write(index, fact, &ids).expect("inserted terms are known")));
        }
        Ok(written)
    }

    fn is_cleared(&self, clears: &[GraphPattern], (_, graph): &Quad) -> bool {
        let graph = graph.as_ref().map_or(TermId::DEFAULT_GRAPH, TermId::of);
        if self.format >= SPARING_FORMAT && RESERVED.is_system(&graph) {
            return clears.contains(&GraphPattern::Named(graph));
        }
        clears.iter().any(|graphs| graphs.matches(&graph))
    }

    fn check(&self, index: u64, Transact { epoch, id, read_index, reads, .. }: &Transact) -> Result<(), Verdict> {
        let last_write = reads.iter().map(|hash| self.slots[*hash as usize % self.slots.len()]).max().unwrap_or(0);
        Err(match self.committed.get(id) {
            _ if Some(*epoch) != self.epoch => Verdict::Rejected(Rejection::WrongEpoch),
            _ if id.born.0 >= index => Verdict::Rejected(Rejection::BornAhead),
            _ if read_index.0 >= index => Verdict::Rejected(Rejection::ReadAhead),
            _ if index - id.born.0 > self.window || id.born.0 < self.known_from => Verdict::Expired,
            Some(of) => Verdict::Duplicate { of: LogIndex(*of) },
            None if last_write > read_index.0 => Verdict::Conflict { with: LogIndex(last_write) },
            None => return Ok(()),
        })
    }

    /// Notes a write of a fact. None if a term of it is unknown: then the fact does not exist.
    fn write(&mut self, index: u64, fact: &FactRef, ids: &[TermId]) -> Option<Quad> {
        let Fact { subject, predicate, object, graph } = fact.fact(ids);
        for hash in AccessPath::classes([subject, predicate, object, graph].map(|id| id.point())) {
            let slot = hash as usize % self.slots.len();
            self.slots[slot] = index;
        }
        let term = |id: TermId| id.inline().or_else(|| self.terms.get(&id).cloned());
        let graph = if graph == TermId::DEFAULT_GRAPH { None } else { Some(term(graph)?) };
        Some(([term(subject)?, term(predicate)?, term(object)?], graph))
    }
}
