//! What verdicts need to know of the databases: which exist, and when each was last written,
//! cleared and marked.
//!
//! `default` gets a record with the first other database. Until then, the state is that of a
//! program without databases.

use super::write_history::{Marks, WriteHistory};
use beam_wire::database::{Catalog, DROPS_KEPT, Database};
use beam_wire::{DatabaseId, DatabaseName, LogIndex, SetHash, TransactionId, codec};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::sync::Arc;

/// A database, as a checkpoint stores it.
#[derive(Serialize, Deserialize)]
pub(super) struct Record {
    pub database: Database,
    pub marks: Marks,
}

impl Record {
    /// Returns the record's share of the hash of the verdict state.
    pub fn hash(&self) -> SetHash {
        SetHash::of(&codec::encode(&(b"database", self)))
    }

    /// The records of a [blank checkpoint](super::checkpoint::write_blank), in which an entry has
    /// written everything.
    ///
    /// A view that has gone back from a later version may have forgotten the oldest drops. So all
    /// views keep only the newer half.
    pub fn blank(catalog: &Catalog, cleared: LogIndex) -> Vec<Record> {
        let mut drops = Vec::from_iter(catalog.all().filter_map(|database| database.dropped));
        drops.sort_unstable();
        let kept = &drops[drops.len().saturating_sub(DROPS_KEPT / 2)..];
        let is_kept =
            |database: &&Database| database.dropped.is_none_or(|dropped| kept.contains(&dropped));

        let marks = Marks { written: cleared, cleared, marked: LogIndex(0) };
        let all = catalog.all().filter(is_kept).filter(|_| !catalog.has_only_default());
        all.map(|database| Record { database: database.clone(), marks }).collect()
    }
}

/// The catalog, and the history of writes of all its databases.
pub(super) struct Databases {
    catalog: Arc<Catalog>,
    /// The write history of `default`, which leads to the others.
    history: WriteHistory,
    /// The databases whose records have changed since the last checkpoint.
    changed: BTreeSet<DatabaseId>,
}

impl Databases {
    /// Gives a history the marks of some records.
    pub fn new(history: WriteHistory, records: Vec<Record>) -> Databases {
        records.iter().for_each(|record| history.set_marks(record.database.id, record.marks));
        let catalog = Arc::new(records.into_iter().map(|record| record.database).collect());
        Databases { catalog, history, changed: BTreeSet::new() }
    }

    pub fn catalog(&self) -> &Arc<Catalog> {
        &self.catalog
    }

    pub fn history(&self) -> &WriteHistory {
        &self.history
    }

    fn record(&self, database: DatabaseId) -> Option<Record> {
        let listed = self.catalog.get(database).filter(|_| !self.catalog.has_only_default())?;
        Some(Record { database: listed.clone(), marks: self.history.of(database)?.marks() })
    }

    /// The records that have changed since the last call; none for a database that is forgotten.
    pub fn take_changed(&mut self) -> Vec<(DatabaseId, Option<Record>)> {
        std::mem::take(&mut self.changed)
            .into_iter()
            .map(|database| (database, self.record(database)))
            .collect()
    }

    /// Changes the record of a database, and `hash` with it.
    fn change(
        &mut self,
        database: DatabaseId,
        hash: &mut SetHash,
        change: impl FnOnce(&mut Databases),
    ) {
        if let Some(before) = self.record(database) {
            *hash -= before.hash();
        }
        change(self);
        if let Some(after) = self.record(database) {
            *hash += after.hash();
            self.changed.insert(database);
        }
    }

    /// Notes a commit to a database that exists.
    pub fn note_commit(&mut self, database: DatabaseId, marks: Marks, hash: &mut SetHash) {
        // No checkpoint has the last write of `default` while that is alone, so it must stay
        // unknown.
        let marks = if self.catalog.has_only_default() {
            Marks { written: Marks::UNKNOWN, ..marks }
        } else {
            marks
        };
        self.change(database, hash, |databases| databases.history.set_marks(database, marks));
    }

    /// Creates a database. That counts as a clear, so whatever was read of an earlier one with its
    /// name is out of date.
    pub fn create(
        &mut self,
        database: DatabaseId,
        name: DatabaseName,
        index: LogIndex,
        hash: &mut SetHash,
    ) {
        let is_first = self.catalog.has_only_default();
        self.history
            .set_marks(database, Marks { written: index, cleared: index, marked: LogIndex(0) });
        self.change(database, hash, |databases| {
            Arc::make_mut(&mut databases.catalog).create(database, name, index)
        });

        if is_first {
            self.history
                .set_marks(DatabaseId::DEFAULT, Marks { written: index, ..self.history.marks() });
            *hash += self.record(DatabaseId::DEFAULT).expect("it is not alone any more").hash();
            self.changed.insert(DatabaseId::DEFAULT);
        }
    }

    /// Drops a database.
    pub fn drop(&mut self, database: DatabaseId, index: LogIndex, hash: &mut SetHash) {
        let mut catalog = Catalog::clone(&self.catalog);
        let forgotten = catalog.drop(database, index);
        if let Some(record) = forgotten.and_then(|forgotten| self.record(forgotten)) {
            *hash -= record.hash();
            self.history.forget(record.database.id);
            self.changed.insert(record.database.id);
        }
        self.change(database, hash, |databases| databases.catalog = Arc::new(catalog));
    }

    /// The key under which a commit of an id is remembered; none if there is no such database.
    ///
    /// It depends on the name, so that one id may be used in two databases, but a retry is not
    /// applied again to a successor.
    pub fn key_of(&self, database: DatabaseId, id: TransactionId) -> Option<TransactionId> {
        if database.is_default() {
            return Some(id);
        }
        let of_name = blake3::hash(self.catalog.get(database)?.name.as_str().as_bytes());
        let salt =
            u128::from_le_bytes(*of_name.as_bytes().first_chunk().expect("a hash has 32 bytes"));
        Some(TransactionId { random: id.random ^ salt, ..id })
    }
}
