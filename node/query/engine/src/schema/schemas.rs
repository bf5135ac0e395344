//! The schemas that a node keeps in memory.

use super::ontology::Ontology;
use crate::limits::lock;
use beam_wire::graphs::Graphs;
use beam_wire::message::log::LogIdentity;
use beam_wire::settings::Ruleset;
use beam_wire::{DatabaseId, Version};
use foldhash::HashSet;
use std::collections::VecDeque;
use std::sync::{Arc, Mutex};
use tokio::time::Instant;

/// The sets of rights that are remembered, and the memory of their schemas besides the newest one.
pub const ENTRIES_MAX: usize = 1024;

pub const OLDER_BYTES_MAX: usize = 256 << 20;

/// The schemas that a node has read lately in one database. Clones share them.
#[derive(Clone, Default)]
pub struct Schemas {
    pub database: DatabaseId,
    pub shared: Arc<Shared>,
}

impl Schemas {
    /// The schemas of a database, within the same memory.
    pub fn of(&self, database: DatabaseId) -> Schemas {
        Schemas { database, shared: self.shared.clone() }
    }

    /// Frees the schemas of a database.
    pub fn forget(&self, database: DatabaseId) {
        lock(&self.shared.entries).retain(|entry| entry.caller.database != database);
    }
}

#[derive(Default)]
pub struct Shared {
    /// The newest is first.
    pub entries: Mutex<VecDeque<Entry>>,
    pub turn_to_read: futures::lock::Mutex<()>,
}

#[derive(Clone, PartialEq)]
pub struct Caller {
    pub database: DatabaseId,
    pub level: Ruleset,
    pub readable: Graphs,
    /// The further terms whose facts of `owl:sameAs` count.
    pub linked: std::collections::BTreeSet<beam_wire::TermId>,
}

#[derive(Clone)]
pub struct Entry {
    pub caller: Caller,
    pub log: Option<LogIdentity>,
    /// A version that has this ontology, and when that was found.
    pub at: Version,
    pub checked: Instant,
    pub ontology: Arc<Ontology>,
}

impl Shared {
    pub fn add(&self, entry: Entry) -> Arc<Ontology> {
        let ontology = entry.ontology.clone();
        let mut entries = lock(&self.entries);
        // A caller keeps one other ontology, for queries in the past.
        let mut own_others = 0;
        entries.retain(|old| {
            let is_replaced = old.log != entry.log || Arc::ptr_eq(&old.ontology, &ontology);
            own_others += usize::from(!is_replaced && old.caller == entry.caller);
            !is_replaced && (old.caller != entry.caller || own_others <= 1)
        });
        entries.push_front(entry);
        entries.truncate(ENTRIES_MAX);

        let mut kept = HashSet::from_iter([Arc::as_ptr(&ontology.schema)]);
        let mut room = OLDER_BYTES_MAX;
        entries.retain(|entry| {
            let schema = &entry.ontology.schema;
            if schema.bytes <= room && kept.insert(Arc::as_ptr(schema)) {
                room -= schema.bytes;
            }
            kept.contains(&Arc::as_ptr(schema))
        });
        ontology
    }
}
