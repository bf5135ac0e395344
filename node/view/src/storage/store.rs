//! The open store of a view, and the one place where its state changes.

use super::Result;
use super::files::Files;
use super::held::HeldRanges;
use super::jobs::{Activity, Busy};
use super::options::StoreOptions;
use super::place::StoredPlace;
use super::progress::Progress;
use super::released::Released;
use super::state::{Notes, State};
use super::texts::Indexing;
use crate::disk_space::Reserve;
use beam_disk::budget::Budget;
use beam_wire::LogIndex;
use beam_wire::env::{Size, Sizes};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fs::File;
use std::ops::Deref;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// The open store of one view. Cheap to clone. It closes when the last clone is dropped, and what was not saved is then lost.
#[derive(Clone)]
pub struct Store(Arc<OpenStore>);

/// What the clones of a [`Store`] share.
pub struct OpenStore {
    pub(super) options: StoreOptions,
    pub(super) directory: PathBuf,
    held: HeldRanges,
    /// What new snapshots read.
    current: Mutex<Arc<State>>,
    /// Held while the next state is made.
    changing: Mutex<()>,
    /// What a crash would leave.
    pub(super) saved: Mutex<Arc<State>>,
    /// Held while a state is saved.
    pub(super) saving: Mutex<()>,
    pub(super) is_broken: AtomicBool,
    pub(super) busy: Mutex<Busy>,
    pub(super) indexing: Mutex<Indexing>,
    /// The layers of each [`Draft`](super::Draft).
    pub(super) drafts: Mutex<BTreeMap<u64, State>>,
    /// The entries of the [erasures](super::erasures) that are not finished.
    pub(super) erasures: Mutex<BTreeSet<LogIndex>>,
    next_layer: AtomicU64,
    /// Rows and deletions since [`Store::take_activity`] was last called.
    pub(super) written_rows: AtomicU64,
    /// Whether a large batch was among them.
    pub(super) has_loaded: AtomicBool,
    /// Rows of large batches since the view last rested.
    pub(super) loaded_rows: AtomicU64,
    /// The entries that were received from the log, from the last applied one on.
    pub(super) received: Mutex<VecDeque<StoredPlace>>,
    /// The data of an earlier layout, until its files are removed.
    pub(super) released: Mutex<Option<Arc<Released>>>,
    pub(super) files: Files,
    /// The lock of the directory. It is dropped last.
    _lock: File,
}

impl Deref for Store {
    type Target = OpenStore;

    fn deref(&self) -> &OpenStore {
        &self.0
    }
}

/// Takes a lock, also after its holder has panicked: states are replaced as a whole, so none is ever half changed.
pub(super) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Store {
    /// An empty store. The caller gives it its state by [`Store::set_saved`].
    pub(super) fn new(directory: &Path, held: HeldRanges, options: &StoreOptions, files: Files, locked: File) -> Store {
        Store(Arc::new(OpenStore {
            options: options.clone(),
            directory: directory.to_owned(),
            held,
            current: Mutex::default(),
            changing: Mutex::default(),
            saved: Mutex::default(),
            saving: Mutex::default(),
            is_broken: AtomicBool::new(false),
            busy: Mutex::default(),
            indexing: Mutex::default(),
            drafts: Mutex::default(),
            erasures: Mutex::default(),
            next_layer: AtomicU64::new(0),
            written_rows: AtomicU64::new(0),
            has_loaded: AtomicBool::new(false),
            loaded_rows: AtomicU64::new(0),
            received: Mutex::default(),
            released: Mutex::default(),
            files,
            _lock: locked,
        }))
    }

    /// Sets the state that the disk has.
    pub(super) fn set_saved(&self, state: State) -> Result<()> {
        *lock(&self.saved) = self.replace(state)?;
        Ok(())
    }

    /// Replaces the state by one that does not follow from it.
    pub(super) fn replace(&self, new: State) -> Result<Arc<State>> {
        let targets = new.tombstones.iter().flat_map(|file| file.content.groups()).map(|group| group.target.0);
        let last = new.layers.iter().map(|layer| layer.number).chain(targets).max();
        self.next_layer.fetch_max(last.map_or(0, |last| last + 1), Ordering::Relaxed);
        self.change(|state| {
            *state = new;
            Ok(())
        })
    }

    pub(super) fn state(&self) -> Arc<State> {
        lock(&self.current).clone()
    }

    /// Changes a copy of the state, shows it to new snapshots, and returns it. After an error, nothing has changed.
    pub(super) fn change(&self, change: impl FnOnce(&mut State) -> Result<()>) -> Result<Arc<State>> {
        let _one_at_a_time = lock(&self.changing);
        let before = self.state();
        let mut next = State::clone(&before);
        change(&mut next)?;
        debug_assert!(next.progress.applied >= before.progress.applied, "the applied index of snapshots falls");
        let next = Arc::new(next);
        *lock(&self.current) = next.clone();
        Ok(next)
    }

    pub(super) fn change_notes(&self, change: impl FnOnce(&mut Notes)) {
        let _one_at_a_time = lock(&self.changing);
        let mut next = State::clone(&self.state());
        change(&mut next.notes);
        *lock(&self.current) = Arc::new(next);
    }

    pub(super) fn new_layer_number(&self) -> u64 {
        self.next_layer.fetch_add(1, Ordering::Relaxed)
    }

    /// Where it is.
    pub fn directory(&self) -> &Path {
        &self.directory
    }

    /// The ranges of its view.
    pub fn held(&self) -> &HeldRanges {
        &self.held
    }

    /// What was written since the last call.
    pub fn take_activity(&self) -> Activity {
        let rows = self.written_rows.swap(0, Ordering::Relaxed);
        match self.has_loaded.swap(false, Ordering::Relaxed) {
            true => Activity::Loading,
            false if rows >= self.sizes().get(Size::DirectRows) as u64 => Activity::Writing,
            false => Activity::Resting,
        }
    }

    /// How far the view has applied the log.
    pub fn progress(&self) -> Progress {
        self.state().progress.clone()
    }

    /// See [`StoreOptions::budget`].
    pub fn budget(&self) -> &Budget {
        &self.options.budget
    }

    /// The sizes of its batches, slices and chunks.
    pub fn sizes(&self) -> &Sizes {
        &self.options.sizes
    }

    /// Whether its disk has more free space than the reserve.
    pub fn has_room(&self, reserve: Reserve) -> bool {
        reserve.is_left_at(&*self.options.disks, &self.directory)
    }

    /// The size on disk, in bytes.
    pub fn disk_bytes(&self) -> Result<u64> {
        let engine_bytes = lock(&self.released).as_ref().map(|released| released.engine_bytes()).transpose()?;
        Ok(self.files.bytes() + engine_bytes.unwrap_or(0))
    }
}
