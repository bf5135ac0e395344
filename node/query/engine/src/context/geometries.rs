//! The geometries that a query has parsed.

use crate::Result;
use crate::limits::memory::Held;
use crate::rows::ids::Id;
use beam_geo::Geometry;
use foldhash::HashMap;
use std::sync::Arc;

/// The memory of an entry of a table, beside its geometry.
pub const ENTRY_BYTES: usize = 64;

/// A parsed literal; none if it cannot be used.
pub type Entry = Option<Arc<Geometry>>;

/// Parsed literals by their ids, with their memory.
#[derive(Default)]
pub struct Geometries {
    pub entries: HashMap<Id, Entry>,
    /// The bytes of all entries, and of the largest.
    pub bytes: usize,
    pub largest: usize,
    pub held: Option<Held>,
}

impl Geometries {
    pub fn insert(&mut self, id: Id, entry: Entry, hold: impl FnOnce() -> Held) -> Result<()> {
        let bytes = self.bytes + bytes_of(&entry);
        self.held.get_or_insert_with(hold).resize(bytes)?;
        self.bytes = bytes;
        self.largest = self.largest.max(bytes_of(&entry));
        self.entries.insert(id, entry);
        Ok(())
    }
}

pub fn bytes_of(entry: &Entry) -> usize {
    ENTRY_BYTES + entry.as_ref().map_or(0, |geometry| geometry.bytes())
}
