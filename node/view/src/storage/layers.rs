//! The layers of a view's facts and terms, and the manifest that names them.
//!
//! The manifest is a row of `meta`. So it changes in the same batch as the progress, and there is one order of all changes to
//! recover.

use super::error::StorageError;
use super::files::{FileRecord, Files, StoredFile};
use super::generation::{Generation, LAYOUT_1};
use super::row::Row;
use super::store::{META_MANIFEST, META_PROGRESS};
use beam_segments::keys::Order;
use beam_segments::{Arrays, Holders, Memory, Segment};
use beam_wire::{Fact, codec};
use fjall::{Database, Keyspace, KeyspaceCreateOptions};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// The generation of a new store.
pub(super) const FIRST_GENERATION: u64 = 1;

/// All generations are newer than all segments.
#[derive(Clone)]
pub(super) struct Layers {
    /// Oldest first.
    pub segments: Vec<Opened<Segment>>,
    /// The last one is written to. One before it is being folded.
    pub generations: Vec<Arc<Generation>>,
    /// See [`history_file`](super::history_file).
    pub history: Option<Opened<Arrays>>,
}

/// A file, and its content.
pub(super) struct Opened<T> {
    pub file: Arc<StoredFile>,
    pub content: Arc<T>,
}

impl<T> Clone for Opened<T> {
    fn clone(&self) -> Self {
        Opened { file: self.file.clone(), content: self.content.clone() }
    }
}

impl Opened<Segment> {
    pub fn segment(file: Arc<StoredFile>, memory: &Memory) -> Result<Self, StorageError> {
        Ok(Opened { content: Segment::open(file.clone(), memory)?, file })
    }
}

impl Opened<Arrays> {
    pub fn history(file: Arc<StoredFile>) -> Result<Self, StorageError> {
        Ok(Opened { content: Arc::new(Arrays::open(file.clone())?), file })
    }
}

#[derive(Default, Serialize, Deserialize)]
struct Manifest {
    segments: Vec<FileRecord>,
    generations: Vec<u64>,
    history: Option<FileRecord>,
}

impl Layers {
    /// Opens what the manifest names. A store has none until its layers first change.
    pub fn open(
        db: &Database,
        meta: &Keyspace,
        files: &Files,
        memory: &Memory,
        memtable_bytes: u64,
    ) -> Result<Layers, StorageError> {
        let found = Generation::numbers_in(db);
        let manifest = match meta.get(META_MANIFEST)? {
            Some(stored) => codec::decode(&stored).map_err(|e| StorageError::Damaged(format!("the manifest: {e}")))?,
            None if found.contains(&LAYOUT_1) => Manifest { generations: vec![LAYOUT_1], ..Manifest::default() },
            None => Manifest { generations: vec![FIRST_GENERATION], ..Manifest::default() },
        };
        let generation = |number: &u64| match found.contains(number) || !meta.contains_key(META_PROGRESS)? {
            true => Ok(Arc::new(Generation::open(db, *number, memtable_bytes)?)),
            false => Err(StorageError::Damaged(format!("generation {number} is missing"))),
        };
        let segment = |record| Opened::segment(files.read(record)?, memory);
        Ok(Layers {
            segments: manifest.segments.into_iter().map(segment).collect::<Result<_, _>>()?,
            generations: manifest.generations.iter().map(generation).collect::<Result<_, _>>()?,
            history: manifest.history.map(|record| Opened::history(files.read(record)?)).transpose()?,
        })
    }

    /// Removes the files and generations that a crash has left. The manifest must be durable.
    ///
    /// The generation with the highest number stays, until a later start finds a newer one. Otherwise the engine would reuse its
    /// id after a restart, and might order this removal after that creation: the next start would lose the new keyspace.
    pub fn remove_others(&self, db: &Database, files: &Files) -> Result<(), StorageError> {
        for name in files.disk.list()? {
            if Files::number_of(&name).is_some() && self.files().all(|file| file.record.name != name) {
                files.disk.remove(&name)?;
            }
        }
        let newest = Generation::numbers_in(db).pop_last();
        let is_kept = |number| Some(number) == newest || self.generations.iter().any(|named| named.number == number);
        for name in db.list_keyspace_names() {
            if Generation::number_of(&name).is_some_and(|number| !is_kept(number)) {
                db.delete_keyspace(db.keyspace(&name, KeyspaceCreateOptions::default)?)?;
            }
        }
        Ok(())
    }

    pub fn manifest(&self) -> Vec<u8> {
        codec::encode(&Manifest {
            segments: self.segments.iter().map(|segment| segment.file.record.clone()).collect(),
            generations: self.generations.iter().map(|generation| generation.number).collect(),
            history: self.history.as_ref().map(|history| history.file.record.clone()),
        })
    }

    pub fn files(&self) -> impl Iterator<Item = &Arc<StoredFile>> {
        self.segments.iter().map(|segment| &segment.file).chain(self.history.iter().map(|history| &history.file))
    }

    /// The generation that is written to.
    pub fn active(&self) -> &Arc<Generation> {
        self.generations.last().expect("a generation is dropped only after a newer one was added")
    }

    /// The generations that have rows, newest first.
    pub fn fresh(&self) -> impl Iterator<Item = &Arc<Generation>> {
        self.generations.iter().rev().filter(|generation| generation.rows() > 0)
    }

    /// The segments, newest first.
    pub fn folded(&self) -> impl Iterator<Item = &Arc<Segment>> {
        self.segments.iter().rev().map(|segment| &segment.content)
    }

    /// What the segments say about a fact.
    pub fn folded_row(&self, order: Order, fact: &Fact, holders: Holders) -> Result<Row, StorageError> {
        let terms = order.arrange(fact);
        let newest =
            holders.among(self.folded()).find_map(|segment| segment.get(order, &terms).transpose()).transpose()?;
        Ok(newest.map_or(Row::Deleted, Row::from_value))
    }
}
