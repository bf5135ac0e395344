//! The manifest: a state of the store on the disk. It names the files, and has everything else
//! itself.
//!
//! ```text
//! manifest   "BEAMMAN1"  postcard: files, notes, outline  XXH3-64 of all that(8)
//! ```
//!
//! It is replaced as a whole, by renaming.

use super::Result;
use super::error::StorageError;
use super::files::{FileRecord, Files, StoredFile};
use super::outline::Outline;
use super::state::State;
use super::store::{Store, lock};
use super::whole::{Notes, Whole};
use beam_wire::probe::{Bug, is_planted};
use beam_wire::{LogIndex, codec};
use std::collections::BTreeSet;
use std::io;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use xxhash_rust::xxh3::xxh3_64;

const NAME: &str = "manifest";
const NEW_NAME: &str = "manifest.new";
const MAGIC: &[u8; 8] = b"BEAMMAN1";

/// Writing so many small files, or so many bytes of a manifest, takes some tens of milliseconds.
const FILES_PER_EFFORT: usize = 32;
const MANIFEST_BYTES_PER_EFFORT: usize = 1 << 20;

/// Opens the state of the manifest; none if there is no manifest.
pub(super) fn read(files: &Files) -> Result<Option<Whole>> {
    let file = match files.disk.open(NAME) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        file => file?,
    };
    let mut bytes = vec![0; file.len()? as usize];
    file.read(0, &mut bytes)?;
    let content = bytes
        .split_last_chunk()
        .filter(|(content, hash)| xxh3_64(content) == u64::from_le_bytes(**hash));
    let content = content.and_then(|(content, _)| content.strip_prefix(MAGIC));
    let content = content.ok_or_else(|| damaged("it has a wrong checksum"))?;
    let malformed = |error: codec::DecodeError| damaged(&error.to_string());
    let ((records, notes), rest) =
        codec::take::<(Vec<FileRecord>, Notes)>(content).map_err(malformed)?;
    let outline = Outline::decode(rest).map_err(malformed)?;
    let stored = records.into_iter().map(|record| files.read(record)).collect::<Result<_>>()?;
    let mut whole = outline.open(files, stored)?;
    whole.notes = notes;
    Ok(Some(whole))
}

/// Makes a state that has nothing in memory the durable one. Unless the disk is full, an error
/// leaves open what a crash would find. Returns the size of the manifest.
pub(super) fn write(files: &Files, state: &Whole) -> Result<usize> {
    let mut has_new_files = false;
    for file in state.files() {
        has_new_files |= file.sync()?;
    }
    let records: Vec<&FileRecord> = state.files().map(|file| &file.record).collect();
    let mut bytes =
        [&MAGIC[..], &codec::encode(&(records, &state.notes)), &Outline::of(state).encode()]
            .concat();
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
        files.disk.replace(NEW_NAME, NAME)
    };
    switch().map_err(|why| io::Error::other(format!("replacing the manifest failed: {why}")))?;
    Ok(bytes.len())
}

pub(super) fn damaged(what: &str) -> StorageError {
    StorageError::Damaged(format!("{NAME}: {what}"))
}

impl Store {
    /// Makes all committed batches durable. Returns the last entry that a crash cannot take from
    /// the store.
    pub fn persist(&self) -> Result<LogIndex> {
        let _one_at_a_time = lock(&self.saving);
        if self.is_broken() {
            return Err(io::Error::other("an earlier attempt to save it has failed").into());
        }
        if self.has_unsaved() {
            let state = self.change_whole(|whole| whole.write_out(self))?;
            let bytes = write(&self.files, &state)
                .inspect_err(|why| self.is_broken.store(!why.is_disk_full(), Ordering::Relaxed))?;
            self.manifest_bytes.store(bytes, Ordering::Relaxed);
            let before = std::mem::replace(&mut *lock(&self.saved), state);
            // Outside of the lock: it may free the memory of a segment.
            drop(before);
        }
        Ok(self.durable())
    }

    /// Waits until the syncs of a simulated disk have ended. Those of a real one end within their
    /// call.
    pub async fn settled(&self) -> Result<()> {
        Ok(self.files.disk.settled().await?)
    }

    /// Whether [`Store::persist`] has anything to do.
    pub fn has_unsaved(&self) -> bool {
        !Arc::ptr_eq(&self.whole(), &lock(&self.saved))
    }

    /// The work of the next [`Store::persist`], in multiples of what a store with a few databases
    /// has. It is at least 1.
    pub fn saving_effort(&self) -> u32 {
        let of_files = self.whole().databases_in_memory() / FILES_PER_EFFORT;
        let of_manifest = self.manifest_bytes.load(Ordering::Relaxed) / MANIFEST_BYTES_PER_EFFORT;
        1 + (of_files + of_manifest) as u32
    }

    /// What [`Store::persist`] has last returned.
    pub fn durable(&self) -> LogIndex {
        lock(&self.saved).progress().applied
    }

    /// Whether nothing can be saved until the store is opened again: a sync has failed, so written
    /// data may be lost.
    pub fn is_broken(&self) -> bool {
        self.is_broken.load(Ordering::Relaxed)
    }

    /// The files that are on the disk now, for [`Store::has_unused`].
    pub fn existing_files(&self) -> Vec<Weak<StoredFile>> {
        self.files.all()
    }

    /// Whether one of some files is still on the disk, although neither the current state nor a
    /// draft has it.
    pub fn has_unused(&self, files: &[Weak<StoredFile>]) -> bool {
        let whole = self.whole();
        let mut used: BTreeSet<_> = whole.files().map(Arc::as_ptr).collect();
        used.extend(lock(&self.drafts).values().flat_map(State::fact_files).map(Arc::as_ptr));
        let is_unused = |file: &Weak<StoredFile>| !used.contains(&file.as_ptr());
        files.iter().any(|file| file.strong_count() > 0 && is_unused(file))
    }

    /// Removes the files that were replaced, and that nothing reads any more.
    pub fn remove_unused(&self) -> Result<()> {
        // It is not known which manifest a broken store has.
        if self.is_broken() {
            return Ok(());
        }
        if is_planted(Bug::RemovedBeforeSync) {
            let mut without_files = Whole::default();
            without_files.set_progress(lock(&self.saved).progress());
            *lock(&self.saved) = Arc::new(without_files);
        }
        Ok(self.files.remove_unused()?)
    }
}
