//! Each database as a set of facts, and the rules of docs/applications/transactions.md in the
//! simplest way. It shares only the encoding of commands and the hashes of access paths with the
//! views.

use super::log::LogSlot;
use crate::work::data::{Facts, Quad};
use beam_wire::command::Fence;
use beam_wire::command::{
    AccessPath, Command, FactRef, GRAPH_READS_FORMAT, Part, RELEASE_FORMAT, Rejection, Release,
    SPARING_FORMAT, Transact, Verdict,
};
use beam_wire::database::{DatabaseId, DatabaseName, Envelope};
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
        let deleted = deletes
            .into_iter()
            .filter(|quad| facts.contains(quad) && !inserts.contains(quad))
            .collect();
        Difference {
            deleted,
            inserted: inserts.into_iter().filter(|quad| !facts.contains(quad)).collect(),
        }
    }

    pub fn of_changes(changes: &[FactChange]) -> Difference {
        let those = |are_inserted| {
            let those = changes.iter().filter(move |change| change.inserted == are_inserted);
            those.map(|change| (change.fact.clone(), change.graph.clone())).collect()
        };
        Difference { deleted: those(false), inserted: those(true) }
    }

    pub fn apply_to(&self, facts: &mut Facts) {
        for quad in &self.deleted {
            facts.remove(quad);
        }
        facts.extend(self.inserted.iter().cloned());
    }

    pub fn quads(&self) -> impl Iterator<Item = &Quad> {
        self.deleted.iter().chain(&self.inserted)
    }
}

/// What a transaction writes.
pub struct WriteSet {
    pub database: DatabaseId,
    pub deletes: Vec<Quad>,
    pub inserts: Vec<Quad>,
}

/// One database, from its creation on.
#[derive(Default)]
pub struct Database {
    pub name: DatabaseName,
    pub created: u64,
    pub dropped: Option<u64>,
    pub facts: Facts,
    terms: BTreeMap<TermId, Term>,
    /// The last commit of any kind, the last clear, and the last commit with a marked fence.
    written: u64,
    cleared: u64,
    marked: u64,
}

impl Database {
    pub fn exists_at(&self, index: u64) -> bool {
        (self.created..self.dropped.unwrap_or(u64::MAX)).contains(&index)
    }
}

#[derive(Default)]
pub struct Model {
    /// All that have ever existed.
    pub databases: BTreeMap<DatabaseId, Database>,
    epoch: Option<Epoch>,
    window: u64,
    /// The command format in force.
    format: u16,
    /// For each hash of a database and an access path, the last entry that has written there.
    slots: Vec<u64>,
    committed: BTreeMap<(DatabaseName, TransactionId), u64>,
    /// Ids from before this index have expired.
    known_from: u64,
    parts: BTreeMap<u64, (Envelope, Part)>,
}

const FENCED: Verdict = Verdict::Rejected(Rejection::Fenced);

impl Model {
    pub fn new() -> Model {
        Model { databases: [(DatabaseId::DEFAULT, Database::default())].into(), ..Model::default() }
    }

    /// The database that has a name at an index.
    pub fn find(&self, name: &DatabaseName, index: u64) -> Option<DatabaseId> {
        let is_meant = |database: &Database| database.name == *name && database.exists_at(index);
        self.databases.iter().find(|(_, database)| is_meant(database)).map(|(id, _)| *id)
    }

    /// Judges the next entry, without changing the facts. None if it is no transaction.
    pub fn judge(&mut self, index: u64, step: &LogSlot) -> Option<Result<WriteSet, Verdict>> {
        let body = match step {
            LogSlot::Entry(Entry::Data { body, .. }) => body,
            LogSlot::Entry(Entry::Skip) => return None,
            LogSlot::Rebase(epoch) => {
                (self.epoch, self.known_from) = (Some(*epoch), index);
                for database in self.databases.values_mut() {
                    (database.cleared, database.marked) = (index - 1, 0);
                }
                return None;
            }
        };
        if let Some(Release { id, up_to }) = Release::of(body) {
            let is_released = |at: u64, envelope: &Envelope, part: &Part| {
                part.id == id && at <= up_to.0 && *envelope == Envelope::of(body)
            };
            self.parts.retain(|at, (envelope, part)| {
                self.format < RELEASE_FORMAT || !is_released(*at, envelope, part)
            });
            return None;
        }
        match Command::decode(body).expect("clients send valid commands") {
            Command::Genesis(genesis) if self.epoch.is_none() => {
                (self.epoch, self.window) = (Some(genesis.epoch), genesis.window);
                self.slots = vec![0; 1 << genesis.slots_log2];
                self.format = genesis.format;
            }
            Command::Upgrade(format) if format == self.format + 1 => {
                self.format = format;
                let live = self.databases.iter().filter(|(_, database)| database.dropped.is_none());
                for id in Vec::from_iter(live.map(|(id, _)| *id)) {
                    if format == GRAPH_READS_FORMAT {
                        self.write_hashes(index, id, &AccessPath::outdating_all());
                    }
                }
            }
            Command::Begin(begin) => self.epoch = Some(begin.epoch),
            Command::Part(part) if part.id.born.0 < index => {
                drop(self.parts.insert(index, (Envelope::of(body), part)))
            }
            Command::Transact(transact) => {
                return Some(self.commit(index, body, &transact, &[], &[]));
            }
            Command::Bulk(bulk) => {
                return Some(self.commit(
                    index,
                    body,
                    &bulk.transact,
                    &bulk.clears,
                    &Vec::from_iter(bulk.entries()),
                ));
            }
            _ => {}
        }
        None
    }

    pub fn apply(&mut self, database: DatabaseId, difference: &Difference) {
        difference.apply_to(&mut self.database(database).facts);
    }

    fn database(&mut self, id: DatabaseId) -> &mut Database {
        self.databases.get_mut(&id).expect("it was created")
    }

    fn commit(
        &mut self,
        index: u64,
        body: &[u8],
        transact: &Transact,
        clears: &[GraphPattern],
        parts: &[LogIndex],
    ) -> Result<WriteSet, Verdict> {
        let (envelope, fence) = (Envelope::of(body), Fence::of(body));
        let id = envelope.database();
        let new = self.admit(index, &envelope)?;
        let database = new.as_ref().unwrap_or_else(|| &self.databases[&id]);
        // Creations and drops have their ids beside those of `default`, and no shapes can fence
        // them.
        let (name, marked) = match envelope {
            Envelope::In(_) => (database.name.clone(), database.marked),
            Envelope::Create(..) | Envelope::Drop(_) => (DatabaseName::default(), 0),
        };
        let key = (name, transact.id);
        self.check(
            index,
            transact,
            self.committed.get(&key),
            self.last_write(id, database, &transact.reads),
        )?;
        if fence.checked_at.0 < marked || fence.checked_at.0 >= index {
            return Err(FENCED);
        }
        let part = |at: &LogIndex| {
            let (its_envelope, part) = self.parts.get(&at.0)?;
            (*its_envelope == envelope && part.id == transact.id).then(|| part.clone())
        };
        let parts: Vec<Part> = parts
            .iter()
            .map(part)
            .collect::<Option<_>>()
            .ok_or(Verdict::Rejected(Rejection::PartMissing))?;

        self.committed.insert(key, index);
        if new.is_some() && self.databases.len() == 1 {
            // Views do not know the last write of `default` while that is alone.
            self.database(DatabaseId::DEFAULT).written = index;
        }
        if new.is_some() {
            self.write_graph_hashes(index, id, &AccessPath::outdating_all());
        }
        let dropped = (envelope == Envelope::Drop(id)).then_some(GraphPattern::Any);
        for graphs in clears.iter().copied().chain(dropped) {
            self.write_graph_hashes(index, id, &AccessPath::cleared_by(graphs));
        }
        self.databases.extend(new.map(|database| (id, database)));
        let format = self.format;
        let database = self.database(id);
        database.written = index;
        if fence.is_marked {
            database.marked = index;
        }

        let mut written = WriteSet { database: id, deletes: Vec::new(), inserts: Vec::new() };
        if envelope == Envelope::Drop(id) {
            database.dropped = Some(index);
            written.deletes.extend(database.facts.iter().cloned());
        }
        if !clears.is_empty() {
            // Any reader may have read a cleared fact.
            database.cleared = index;
            written.deletes.extend(
                database.facts.iter().filter(|quad| is_cleared(format, clears, quad)).cloned(),
            );
        }
        let own = (transact.term_ids(), &transact.terms, &transact.deletes, &transact.inserts);
        for (ids, terms, deletes, inserts) in parts
            .iter()
            .map(|part| (part.term_ids(), &part.terms, &part.deletes, &part.inserts))
            .chain([own])
        {
            self.database(id).terms.extend(ids.iter().copied().zip(terms.iter().cloned()));
            let mut write = |fact| self.write(index, id, fact, &ids);
            written.deletes.extend(deletes.iter().filter_map(&mut write));
            written.inserts.extend(
                inserts.iter().map(|fact| write(fact).expect("its database knows inserted terms")),
            );
        }
        Ok(written)
    }

    /// Checks that the databases allow an envelope. Returns the one that it would create.
    fn admit(&self, index: u64, envelope: &Envelope) -> Result<Option<Database>, Verdict> {
        let known = self.databases.get(&envelope.database());
        match envelope {
            Envelope::Create(_, name) if known.is_none() && self.find(name, index).is_none() => {
                Ok(Some(Database {
                    name: name.clone(),
                    created: index,
                    cleared: index,
                    ..Database::default()
                }))
            }
            Envelope::In(_) | Envelope::Drop(_)
                if known.is_some_and(|database| database.exists_at(index)) =>
            {
                Ok(None)
            }
            _ => Err(FENCED),
        }
    }

    /// A slot may have been written by another database, but counts as no newer than the last write
    /// of this one.
    fn last_write(&self, id: DatabaseId, database: &Database, reads: &[u64]) -> u64 {
        let of_hash = |hash: &u64| {
            let is_of_one_graph =
                self.format >= GRAPH_READS_FORMAT && AccessPath::is_graph_hash(*hash);
            let cleared = if is_of_one_graph { 0 } else { database.cleared };
            self.slots[self.slot(id, *hash)].min(database.written).max(cleared)
        };
        reads.iter().map(of_hash).max().unwrap_or(0)
    }

    /// `first` is the entry that has committed the same id.
    fn check(
        &self,
        index: u64,
        transact: &Transact,
        first: Option<&u64>,
        last_write: u64,
    ) -> Result<(), Verdict> {
        let Transact { epoch, id, read_index, .. } = transact;
        Err(match first {
            _ if Some(*epoch) != self.epoch => Verdict::Rejected(Rejection::WrongEpoch),
            _ if id.born.0 >= index => Verdict::Rejected(Rejection::BornAhead),
            _ if read_index.0 >= index => Verdict::Rejected(Rejection::ReadAhead),
            _ if index - id.born.0 > self.window || id.born.0 < self.known_from => Verdict::Expired,
            Some(of) => Verdict::Duplicate { of: LogIndex(*of) },
            None if last_write > read_index.0 => Verdict::Conflict { with: LogIndex(last_write) },
            None => return Ok(()),
        })
    }

    fn slot(&self, database: DatabaseId, hash: u64) -> usize {
        (hash ^ database.0) as usize % self.slots.len()
    }

    fn write_hashes(&mut self, index: u64, database: DatabaseId, hashes: &[u64]) {
        for hash in hashes {
            let slot = self.slot(database, *hash);
            self.slots[slot] = index;
        }
    }

    fn write_graph_hashes(&mut self, index: u64, database: DatabaseId, hashes: &[u64]) {
        if self.format >= GRAPH_READS_FORMAT {
            self.write_hashes(index, database, hashes);
        }
    }

    /// Notes a write of a fact. None if a term of it is unknown: then the fact does not exist.
    fn write(
        &mut self,
        index: u64,
        database: DatabaseId,
        fact: &FactRef,
        ids: &[TermId],
    ) -> Option<Quad> {
        let Fact { subject, predicate, object, graph } = fact.fact(ids);
        let points = [subject, predicate, object, graph].map(|id| id.point());
        self.write_hashes(index, database, &AccessPath::classes(points));
        self.write_graph_hashes(index, database, &AccessPath::classes_in_graph(points));
        let term =
            |id: TermId| id.inline().or_else(|| self.databases[&database].terms.get(&id).cloned());
        let graph = if graph == TermId::DEFAULT_GRAPH { None } else { Some(term(graph)?) };
        Some(([term(subject)?, term(predicate)?, term(object)?], graph))
    }
}

fn is_cleared(format: u16, clears: &[GraphPattern], (_, graph): &Quad) -> bool {
    let graph = graph.as_ref().map_or(TermId::DEFAULT_GRAPH, TermId::of);
    if format >= SPARING_FORMAT && RESERVED.is_system(&graph) {
        return clears.contains(&GraphPattern::Named(graph));
    }
    clears.iter().any(|graphs| graphs.matches(&graph))
}
