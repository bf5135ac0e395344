//! The manifest: a state of the store on the disk. It names the files, and has everything else itself.
//!
//! ```text
//! manifest   "BEAMMAN1"  postcard: files, notes, outline, frequent objects if there are any  XXH3-64 of all that(8)
//! ```
//!
//! It is replaced as a whole, by renaming.

use super::Result;
use super::checksums::Checksum;
use super::deletions::Clears;
use super::error::StorageError;
use super::files::{Content, FileRecord, Files, StoredFile};
use super::layer::Layer;
use super::progress::{Progress, Unsettled};
use super::state::{Notes, State};
use super::store::{Store, lock};
use super::texts::TextFile;
use beam_segments::{NEVER, Pieces, Segment, Tombstones};
use beam_wire::probe::{Bug, is_planted};
use beam_wire::{LogIndex, SetHash, TermId, codec};
use redb::StorageBackend;
use serde::{Deserialize, Serialize};
use std::io;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use xxhash_rust::xxh3::xxh3_64;

const NAME: &str = "manifest";
const NEW_NAME: &str = "manifest.new";
const MAGIC: &[u8; 8] = b"BEAMMAN1";

/// The index at which a spared graph counts as cleared. No manifest has it before command format 4 is in force.
const SPARED: LogIndex = LogIndex(NEVER);

/// A state without its notes and the content of its files. These are one for each layer, then those of tombstones, then those of
/// the checkpoint. Any further ones are text indexes, which name their layers themselves.
#[derive(Serialize, Deserialize)]
pub(super) struct Outline {
    pub progress: Progress,
    unsettled: Unsettled,
    layers: Vec<LayerOutline>,
    tombstone_files: usize,
    /// For each file of the checkpoint, the numbers of its pieces that count.
    checkpoint: Vec<Vec<usize>>,
    counters: Vec<(TermId, bool, u64)>,
    /// None for a range without facts.
    checksums: Option<Vec<Option<(u64, SetHash)>>>,
}

#[derive(Serialize, Deserialize)]
struct LayerOutline {
    number: u64,
    lends: bool,
    /// For a layer that was a draft: the index at which its facts were inserted.
    inserted: Option<u64>,
    default_cleared: Option<LogIndex>,
    all_named_cleared: Option<LogIndex>,
    named_cleared: Vec<(u32, LogIndex)>,
    cleared_facts: u64,
}

impl LayerOutline {
    fn clears(&self) -> Clears {
        let named = self.named_cleared.iter().copied().filter(|(_, at)| *at != SPARED);
        let spared = self.named_cleared.iter().filter(|(_, at)| *at == SPARED);
        let indexes = named.clone().map(|(_, at)| at).chain(self.default_cleared).chain(self.all_named_cleared);
        Clears {
            default: self.default_cleared,
            all_named: self.all_named_cleared,
            named: named.collect(),
            spared: spared.map(|(local, _)| *local).collect(),
            span: indexes.clone().min().zip(indexes.max()).map(<[LogIndex; 2]>::from),
            facts: self.cleared_facts,
        }
    }
}

fn named_cleared(clears: &Clears) -> Vec<(u32, LogIndex)> {
    let named = clears.named.into_iter().map(|(local, at)| (*local, *at));
    let spared = clears.spared.iter().map(|local| (*local, SPARED));
    named.chain(spared).collect()
}

impl Outline {
    /// Of a state that has nothing in memory.
    pub fn of(state: &State) -> Outline {
        let layer = |Layer { number, segment, clears, lends }: &Layer| LayerOutline {
            number: *number,
            lends: *lends,
            inserted: segment.content.inserted(),
            default_cleared: clears.default,
            all_named_cleared: clears.all_named,
            named_cleared: named_cleared(clears),
            cleared_facts: clears.facts,
        };
        let checksum =
            |checksum: &Checksum| (*checksum != Checksum::default()).then_some((checksum.count, checksum.hash));
        Outline {
            progress: state.progress.clone(),
            unsettled: state.progress.unsettled.clone(),
            layers: state.layers.iter().map(layer).collect(),
            tombstone_files: state.tombstones.len(),
            checkpoint: state.checkpoint.used().map(|(_, numbers)| numbers).collect(),
            counters: state
                .counters
                .into_iter()
                .map(|((predicate, named), count)| (*predicate, *named, *count))
                .collect(),
            checksums: state.checksums.as_ref().map(|checksums| checksums.iter().map(checksum).collect()),
        }
    }

    /// The encoded outline, followed by the frequent objects if there are any. Layout 3 has none.
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = codec::encode(self);
        if !self.progress.frequent.pairs().is_empty() {
            bytes.extend(codec::encode(&(&self.progress.frequent, &self.unsettled.given_up)));
        }
        bytes
    }

    /// The inverse of [`Outline::encode`].
    pub fn decode(bytes: &[u8]) -> std::result::Result<Outline, codec::DecodeError> {
        let (mut outline, rest) = codec::take::<Outline>(bytes)?;
        if !rest.is_empty() {
            (outline.progress.frequent, outline.unsettled.given_up) = codec::decode(rest)?;
        }
        Ok(outline)
    }

    /// What the name of each file ends with.
    pub fn kinds(&self) -> impl Iterator<Item = &'static str> + use<> {
        let counts = [self.layers.len(), self.tombstone_files, self.checkpoint.len()];
        let kinds = [Segment::KIND, Tombstones::KIND, Pieces::KIND].into_iter().zip(counts);
        kinds.flat_map(|(kind, count)| std::iter::repeat_n(kind, count)).chain(std::iter::repeat(TextFile::KIND))
    }

    /// Opens the content of its files.
    pub fn open(self, files: &Files, stored: Vec<Arc<StoredFile>>, notes: Notes) -> Result<State> {
        let mut stored = stored.into_iter();
        let mut next_file = || stored.next().ok_or_else(|| damaged("it names too few files"));
        let checksum = |stored: Option<_>| stored.map_or(Checksum::default(), |(count, hash)| Checksum { count, hash });
        let mut state = State {
            counters: self.counters.into_iter().map(|(predicate, named, count)| ((predicate, named), count)).collect(),
            checksums: self.checksums.map(|checksums| checksums.into_iter().map(checksum).collect()),
            progress: Progress { unsettled: self.unsettled, ..self.progress },
            notes,
            ..State::default()
        };
        for layer in self.layers {
            let clears = layer.clears();
            let segment = files.content_of::<Segment>(next_file()?)?;
            if let Some(index) = layer.inserted {
                segment.content.set_inserted(index);
            }
            state.layers.push(Layer { number: layer.number, segment, clears, lends: layer.lends });
        }
        for _ in 0..self.tombstone_files {
            state.tombstones.push(files.content_of(next_file()?)?);
        }
        for numbers in self.checkpoint {
            let file = files.content_of(next_file()?)?;
            state.checkpoint.add_file(file, numbers).ok_or_else(|| damaged("it names a piece that no file has"))?;
        }
        state.texts = stored.map(|file| files.content_of(file)).collect::<Result<_>>()?;
        Ok(state)
    }
}

/// Opens the state of the manifest; none if there is no manifest.
pub(super) fn read(files: &Files) -> Result<Option<State>> {
    let file = match files.disk.open(NAME) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        file => file?,
    };
    let mut bytes = vec![0; file.len()? as usize];
    file.read(0, &mut bytes)?;
    let content = bytes.split_last_chunk().filter(|(content, hash)| xxh3_64(content) == u64::from_le_bytes(**hash));
    let content = content.and_then(|(content, _)| content.strip_prefix(MAGIC));
    let content = content.ok_or_else(|| damaged("it has a wrong checksum"))?;
    let malformed = |error: codec::DecodeError| damaged(&error.to_string());
    let ((records, notes), rest) = codec::take::<(Vec<FileRecord>, Notes)>(content).map_err(malformed)?;
    let outline = Outline::decode(rest).map_err(malformed)?;
    let stored = records.into_iter().map(|record| files.read(record)).collect::<Result<_>>()?;
    outline.open(files, stored, notes).map(Some)
}

/// Makes a state that has nothing in memory the durable one. Unless the disk is full, an error leaves open what a crash would find.
pub(super) fn write(files: &Files, state: &State) -> Result<()> {
    let mut has_new_files = false;
    for file in state.files() {
        has_new_files |= file.sync()?;
    }
    let records: Vec<&FileRecord> = state.files().map(|file| &file.record).collect();
    let mut bytes = [&MAGIC[..], &codec::encode(&(records, &state.notes)), &Outline::of(state).encode()].concat();
    bytes.extend(xxh3_64(&bytes).to_le_bytes());
    let file = files.disk.create(NEW_NAME)?;
    file.write(0, &bytes)?;
    if !is_planted(Bug::ManifestNotSynced) {
        file.sync_data()?;
    }
    // No error from here on may be taken for a full disk.
    let switch = || {
        if has_new_files {
            files.disk.sync_dir()?;
        }
        files.disk.rename(NEW_NAME, NAME)?;
        files.disk.sync_dir()
    };
    Ok(switch().map_err(|why| io::Error::other(format!("replacing the manifest failed: {why}")))?)
}

fn damaged(what: &str) -> StorageError {
    StorageError::Damaged(format!("{NAME}: {what}"))
}

impl Store {
    /// Makes all committed batches durable. Returns the last entry that a crash cannot take from the store.
    ///
    /// While the data of an earlier layout is converted, nothing is saved, and the result is 0: a crash leaves that data as it was.
    pub fn persist(&self) -> Result<LogIndex> {
        let _one_at_a_time = lock(&self.saving);
        if self.is_broken() {
            return Err(io::Error::other("an earlier attempt to save it has failed").into());
        }
        if self.has_unsaved() {
            let state = self.change(|state| state.limit_memory(self, true))?;
            write(&self.files, &state)
                .inspect_err(|why| self.is_broken.store(!why.is_disk_full(), Ordering::Relaxed))?;
            let before = std::mem::replace(&mut *lock(&self.saved), state);
            // Outside of the lock: it may free the memory of a segment.
            drop(before);
        }
        Ok(self.durable())
    }

    /// Whether [`Store::persist`] has anything to do.
    pub fn has_unsaved(&self) -> bool {
        let state = self.state();
        state.released.is_none() && !Arc::ptr_eq(&state, &lock(&self.saved))
    }

    /// What [`Store::persist`] has last returned.
    pub fn durable(&self) -> LogIndex {
        let saved = lock(&self.saved);
        if saved.released.is_some() { LogIndex(0) } else { saved.progress.applied }
    }

    /// Whether nothing can be saved until the store is opened again: a sync has failed, so written data may be lost.
    pub fn is_broken(&self) -> bool {
        self.is_broken.load(Ordering::Relaxed)
    }

    /// The files that are on the disk now, for [`Store::has_unused`].
    pub fn existing_files(&self) -> Vec<Weak<StoredFile>> {
        self.files.all()
    }

    /// Whether one of some files is still on the disk, although neither the current state nor a draft has it.
    pub fn has_unused(&self, files: &[Weak<StoredFile>]) -> bool {
        let state = self.state();
        let mut used: Vec<_> = state.files().map(Arc::as_ptr).collect();
        used.extend(lock(&self.drafts).values().flat_map(State::files).map(Arc::as_ptr));
        let is_unused = |file: &Weak<StoredFile>| !used.contains(&file.as_ptr());
        files.iter().any(|file| file.strong_count() > 0 && is_unused(file)) || lock(&self.released).is_some()
    }

    /// Removes the files that were replaced, and that nothing reads any more.
    pub fn remove_unused(&self) -> Result<()> {
        // It is not known which manifest a broken store has.
        if self.is_broken() {
            return Ok(());
        }
        if is_planted(Bug::RemovedBeforeSync) {
            let progress = lock(&self.saved).progress.clone();
            *lock(&self.saved) = Arc::new(State { progress, ..State::default() });
        }
        self.remove_unused_engine()?;
        Ok(self.files.remove_unused()?)
    }
}
