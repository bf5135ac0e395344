//! Reads the data of views that do not run, for an export without a cluster. Their directories stay
//! as they are.

use super::lookup::read_term;
use beam_segments::{Lifetimes, Order};
use beam_store::{BorrowedStore, OpenError, Selection, Snapshot, StorageError};
use beam_wire::database::Catalog;
use beam_wire::message::view::Served;
use beam_wire::{DatabaseId, Fact, LogIndex, Name, Range, Space, Term, TermId, Version};
use std::path::{Path, PathBuf};

/// A view that does not run. It reads the database `default`, until another one is selected.
pub struct StoppedView {
    /// The directory of the view.
    pub directory: PathBuf,
    /// The newest version that it holds.
    pub newest: Version,
    /// The oldest index that it holds.
    pub oldest: LogIndex,
    snapshot: Snapshot,
    store: BorrowedStore,
}

impl StoppedView {
    /// The directories of all views in a node's data directory, or in a view's. A node has several
    /// during a repartition.
    pub fn directories_in(directory: &Path) -> Result<Vec<PathBuf>, OpenError> {
        let io = |why| OpenError::Io { directory: directory.into(), why };
        let of_node = directory.join("view");
        let top = if of_node.is_dir() { of_node } else { directory.to_owned() };
        let mut found = vec![top.clone()];
        for entry in std::fs::read_dir(&top).map_err(io)? {
            let name = entry.map_err(io)?.file_name();
            if name.to_str().is_some_and(|name| name.parse::<u64>().is_ok()) {
                found.push(top.join(name));
            }
        }
        found.retain(|directory| BorrowedStore::exists(directory));
        found.sort();
        Ok(found)
    }

    /// Opens a view. None if it holds no version yet: it is empty, or was still copying from its
    /// replicas.
    pub fn open(directory: &Path) -> Result<Option<StoppedView>, OpenError> {
        let store = BorrowedStore::open(directory, beam_migrate::open)?;
        let snapshot = store.store.snapshot();
        // A copy gets its progress last.
        let progress = snapshot.progress();
        let Some(rules) = &progress.rules else { return Ok(None) };
        let (newest, oldest) =
            (Version { epoch: rules.epoch, index: progress.applied }, progress.oldest);
        Ok(Some(StoppedView { directory: directory.to_owned(), newest, oldest, snapshot, store }))
    }

    /// The cluster that it belongs to.
    pub fn cluster(&self) -> &Name {
        &self.store.cluster
    }

    /// The databases, as of its newest version.
    pub fn catalog(&self) -> &Catalog {
        self.snapshot.catalog()
    }

    /// Chooses the database whose facts, terms and oldest index it returns.
    pub fn select(&mut self, database: DatabaseId) {
        self.snapshot = self.snapshot.of(database);
        self.oldest = self.snapshot.progress().oldest;
    }

    /// The ranges that it holds.
    pub fn serves(&self) -> &[Served] {
        &self.store.serves
    }

    /// The facts of a range of the subject space, at an index that it holds.
    pub fn facts(
        &self,
        range: Range,
        at: LogIndex,
    ) -> Result<impl Iterator<Item = Result<Fact, StorageError>> + use<>, StorageError> {
        let versions = self.snapshot.versions(&Selection::of(Order::Spog, Lifetimes::at(at)))?;
        let facts = versions.map(|version| version.map(|(fact, ..)| fact));
        Ok(facts.filter(move |fact| {
            !fact.as_ref().is_ok_and(|fact| !range.contains(fact.point(Space::Subject)))
        }))
    }

    /// A term of its ranges that is not inline.
    pub fn term(&self, id: &TermId) -> Result<Term, StorageError> {
        let term = read_term(&self.snapshot, id)?;
        term.ok_or_else(|| StorageError::Damaged(format!("the term {id} of a fact is missing")))
    }
}
