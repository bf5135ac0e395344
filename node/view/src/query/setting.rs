//! Reads the setting `union-default-graph` for a whole query. Most queries get it from memory.

use super::{Result, ViewData};
use crate::lookup::{At, Lookup, Request};
use beam_engine::DefaultGraph;
use beam_wire::command::AccessPath;
use beam_wire::settings::RESERVED;
use beam_wire::{Fact, LogIndex, Range, Space};
use std::sync::{LazyLock, Mutex};

/// The hash of the access path of the setting.
static PATH: LazyLock<u64> = LazyLock::new(|| {
    let Fact { subject, predicate, object, .. } = RESERVED.union_is_on;
    AccessPath::SubjectPredicateObject(subject, predicate, object).hash()
});

/// The value that was read last, with the index of its version.
#[derive(Default)]
pub struct UnionSetting(Mutex<Option<(LogIndex, bool)>>);

impl ViewData {
    /// Whether the union is the default graph at this version. The view must hold all subjects.
    pub fn is_union_on(&self) -> Result<bool> {
        let last = || self.service.union.0.lock().expect("no holder panics");
        let known = *last();
        if let Some((_, is_on)) = known.filter(|(then, _)| self.is_unchanged(*then, || *PATH)) {
            return Ok(is_on);
        }
        let service = &self.service;
        let patterns = &[DefaultGraph::setting()];
        let request = Request { at: At::Exact(self.at), space: Space::Subject, range: Range::ALL, patterns, limit: 1 };
        let opened = Lookup::open(&service.store, &service.shared, &request);
        let mut lookup = opened.map_err(|error| service.refuse(error))?;
        let is_on = loop {
            let slice = lookup.slice().map_err(|error| service.refuse(error))?;
            if slice.done || !slice.facts.is_empty() {
                break !slice.facts.is_empty();
            }
        };
        *last() = Some((self.at.index, is_on));
        Ok(is_on)
    }
}
