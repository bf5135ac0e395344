//! Reads the settings and the definitions of indexes for a whole query. Most queries get them from
//! memory.

use super::ViewData;
use crate::lookup::{At, Lookup, Request};
use beam_engine::{Clears, Data, Reads};
use beam_segments::Order;
use beam_store::StorageError;
use beam_wire::fact::Pattern;
use beam_wire::settings::{IndexDefinition, QuerySettings, RESERVED};
use beam_wire::{LogIndex, Range, Space};
use std::sync::{LazyLock, Mutex};

/// The hashes of the access paths of the settings.
static PATHS: LazyLock<Vec<u64>> = LazyLock::new(|| paths_of(&QuerySettings::patterns()));

/// The hashes of the access paths of the definitions.
static INDEX_PATHS: LazyLock<Vec<u64>> = LazyLock::new(|| paths_of(&IndexDefinition::patterns()));

fn paths_of(patterns: &[Pattern]) -> Vec<u64> {
    let mut reads = Reads::default();
    patterns.iter().for_each(|pattern| reads.record(pattern));
    reads.hashes()
}

/// The value that was read last, with the index of its version.
#[derive(Default)]
pub struct LastRead<T>(Mutex<Option<(LogIndex, T)>>);

impl<T: Clone> LastRead<T> {
    /// The value at the version of a query. It is read again unless nothing in between has written
    /// to its access paths.
    fn at<E>(
        &self,
        data: &ViewData,
        paths: &[u64],
        read: impl FnOnce() -> Result<T, E>,
    ) -> Result<T, E> {
        let last = || self.0.lock().expect("no holder panics");
        let known = last().clone();
        if let Some((_, value)) =
            known.filter(|(then, _)| data.is_same_at(*then, paths, Clears::Count))
        {
            return Ok(value);
        }
        let value = read()?;
        *last() = Some((data.at.index, value.clone()));
        Ok(value)
    }
}

impl ViewData {
    /// The settings at this version. The view must hold all subjects.
    pub fn settings(&self) -> super::Result<QuerySettings> {
        self.service.memo().settings.at(self, &PATHS, || self.read_settings())
    }

    fn read_settings(&self) -> super::Result<QuerySettings> {
        let service = &self.service;
        let patterns = &QuerySettings::patterns();
        let request = Request {
            at: At::Exact(self.at),
            space: Space::Subject,
            range: Range::ALL,
            patterns,
            limit: u64::MAX,
        };
        let opened = Lookup::open(&service.store, &service.shared, &request);
        let mut lookup = opened.map_err(|error| service.refuse(error))?;
        let mut facts = Vec::new();
        loop {
            let slice = lookup.slice().map_err(|error| service.refuse(error))?;
            facts.extend(slice.facts.into_iter().map(|(_, fact)| fact));
            if slice.done {
                return Ok(QuerySettings::of(&facts));
            }
        }
    }

    /// The indexes that are defined at this version. A view that lacks some subjects cannot know
    /// any.
    pub(super) fn index_definitions(&self) -> Result<Vec<IndexDefinition>, StorageError> {
        if !self.service.held.has_all_facts() {
            return Ok(Vec::new());
        }
        let indexes =
            self.service.memo().indexes.at(self, &INDEX_PATHS, || self.read_index_definitions())?;
        if self.is_newest() {
            self.service.store.define_indexes(self.at, &indexes);
        }
        Ok(indexes)
    }

    fn read_index_definitions(&self) -> Result<Vec<IndexDefinition>, StorageError> {
        let mut facts = Vec::new();
        for setting in
            IndexDefinition::patterns().into_iter().filter_map(|pattern| pattern.predicate)
        {
            for version in self
                .snapshot
                .versions(&self.selection(Order::Spog, &[RESERVED.settings, setting]))?
            {
                facts.push(version?.0);
            }
        }
        Ok(IndexDefinition::defined_by(&facts))
    }
}
