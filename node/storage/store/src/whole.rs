//! All that a store has at one moment: the [`State`] of each database, and what they share. A
//! change clones it, which copies no data.
//!
//! The state of a database is only replaced when that database changes. So an idle one costs
//! nothing while entries are applied.

use super::Result;
use super::checkpoint::Checkpoint;
use super::checksums::Checksum;
use super::files::StoredFile;
use super::place::StoredPlace;
use super::progress::Progress;
use super::state::State;
use super::store::Store;
use beam_wire::database::Catalog;
use beam_wire::message::log::LogIdentity;
use beam_wire::{DatabaseId, LogIndex};
use bytes::Bytes;
use immutable_chunkmap::map::MapS;
use immutable_chunkmap::set::SetS;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

#[derive(Clone, Default)]
pub(super) struct Whole {
    /// A database without data may have none. In each, the index that is applied and the rules are
    /// those of its last change.
    states: MapS<DatabaseId, Arc<State>>,
    /// The databases that have layers or tombstones in memory.
    in_memory: SetS<DatabaseId>,
    /// The databases that the current change has replaced.
    pub changed: Vec<DatabaseId>,
    /// See [`Store::overall_progress`].
    progress: Progress,
    /// As of the last applied entry.
    pub catalog: Arc<Catalog>,
    pub checkpoint: Checkpoint,
    /// The checksum of each range, for all databases together. None after a copy, until they are
    /// computed together with the counters.
    pub checksums: Option<Arc<[Checksum]>>,
    pub notes: Notes,
}

/// What a view remembers about itself. An image has none of it.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Notes {
    /// The log that it follows.
    pub log: Option<LogIdentity>,
    /// The last entry that it has received from there and applied.
    pub place: Option<StoredPlace>,
    pub origin: Origin,
}

/// Where the data of a store comes from, for as long as that matters.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Origin {
    /// From the log, or from a copy that agrees with the replicas.
    #[default]
    Trusted,
    /// From a copy that is in progress, with its saved state.
    UnfinishedCopy(Bytes),
    /// From the view's old files, of which only a part is read.
    UnfinishedRollback,
    /// From a copy of rows that was not compared with the replicas yet.
    Rows,
    /// The same for an image, whose checksums came with it.
    Image,
    /// As `UnfinishedCopy`, while the store has only whole cuts, and no copied rows.
    UnfinishedCuts(Bytes),
}

impl Whole {
    pub fn progress(&self) -> &Progress {
        &self.progress
    }

    /// Sets what all databases share: the applied index, the oldest one, and the rules.
    pub fn set_progress(&mut self, Progress { applied, oldest, rules, .. }: &Progress) {
        (self.progress.applied, self.progress.oldest, self.progress.rules) =
            (*applied, *oldest, rules.clone());
    }

    /// The state of a database, as of the last applied entry.
    pub fn state(&self, database: DatabaseId) -> Arc<State> {
        let Progress { applied, oldest, rules, .. } = &self.progress;
        let is_current = |own: &Progress| {
            own.applied == *applied && own.oldest >= *oldest && own.rules == *rules
        };
        match self.states.get(&database) {
            Some(state) if is_current(&state.progress) => state.clone(),
            _ => Arc::new(self.copy_of(database)),
        }
    }

    fn copy_of(&self, database: DatabaseId) -> State {
        let mut state =
            self.states.get(&database).map(|state| State::clone(state)).unwrap_or_default();
        state.progress.applied = self.progress.applied;
        state.progress.oldest = state.progress.oldest.max(self.progress.oldest);
        state.progress.rules = self.progress.rules.clone();
        state
    }

    /// The states as they were last changed, by ascending id.
    pub fn stored(&self) -> impl Iterator<Item = (DatabaseId, &State)> {
        self.states.into_iter().map(|(database, state)| (*database, &**state))
    }

    /// `default`, and the other databases of which it has anything.
    pub fn databases(&self) -> Vec<DatabaseId> {
        let others =
            self.stored().map(|(database, _)| database).filter(|database| !database.is_default());
        [DatabaseId::DEFAULT].into_iter().chain(others).collect()
    }

    /// Changes the state of a database.
    pub fn change(
        &mut self,
        database: DatabaseId,
        change: impl FnOnce(&mut State) -> Result<()>,
    ) -> Result<()> {
        let mut state = self.copy_of(database);
        change(&mut state)?;
        self.put(database, state);
        Ok(())
    }

    /// Replaces the state of a database.
    pub fn put(&mut self, database: DatabaseId, state: State) {
        let before = self.states.get(&database).map(|before| &before.progress);
        self.progress.facts =
            self.progress.facts - before.map_or(0, |before| before.facts) + state.progress.facts;
        let was_applying = before.is_some_and(|before| before.unsettled.applying.is_some());
        if was_applying || state.progress.unsettled.applying.is_some() {
            self.progress.unsettled.applying = state.progress.unsettled.applying;
        }

        match (state.has_parts_in_memory(), self.in_memory.contains(&database)) {
            (true, false) => self.in_memory = self.in_memory.insert(database).0,
            (false, true) => self.in_memory = self.in_memory.remove(&database).0,
            _ => {}
        }
        self.states.insert_cow(database, Arc::new(state));
        self.changed.push(database);
    }

    /// Removes the dropped databases whose history has ended. Only their pinned terms would stay
    /// otherwise. One with a layer that a job reads is left, because the result of that job would
    /// lack the clear.
    pub fn remove_expired(&mut self, busy_layers: &[u64]) {
        for database in self.databases() {
            let state = self.state(database);
            // The catalog forgets old drops.
            let dropped =
                self.catalog.get(database).map_or(Some(LogIndex(0)), |listed| listed.dropped);
            let is_in_use = busy_layers.iter().any(|number| state.has_layer(*number));
            if is_in_use
                || !state.progress.unsettled.is_empty()
                || dropped.is_none_or(|dropped| dropped > state.progress.oldest)
            {
                continue;
            }
            let progress = Progress { oldest: state.progress.oldest, ..Progress::default() };
            self.put(database, State { progress, ..State::default() });
            if state.progress.oldest == self.progress.oldest {
                self.states.remove_cow(&database);
            }
        }
    }

    /// The number of databases for which saving writes a file.
    pub fn databases_in_memory(&self) -> usize {
        self.in_memory.len()
    }

    /// Writes all that is in memory to files.
    pub fn write_out(&mut self, store: &Store) -> Result<()> {
        for database in &self.in_memory.clone() {
            self.change(*database, |state| state.limit_memory(store, true))?;
        }
        self.checkpoint.limit_memory(store, true)
    }

    /// Returns the store's files on the disk, in the order of an [outline](super::outline).
    pub fn files(&self) -> impl Iterator<Item = &Arc<StoredFile>> {
        let default =
            self.states.get(&DatabaseId::DEFAULT).into_iter().flat_map(|state| state.fact_files());
        let others = self.stored().filter(|(database, _)| !database.is_default());
        default
            .chain(self.checkpoint.files())
            .chain(others.flat_map(|(_, state)| state.fact_files()))
            .chain(self.stored().flat_map(|(_, state)| state.index_files()))
    }
}
