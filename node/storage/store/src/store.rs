//! The open store of a view, and the one place where its state changes.

use super::Result;
use super::activity::Writes;
use super::files::Files;
use super::held::HeldRanges;
use super::indexes::Indexing;
use super::jobs::Busy;
use super::options::StoreOptions;
use super::place::StoredPlace;
use super::progress::Progress;
use super::state::State;
use super::whole::{Notes, Whole};
use crate::disk_space::Reserve;
use beam_cores::Cores;
use beam_disk::budget::Budget;
use beam_segments::Threads;
use beam_wire::env::{Size, Sizes};
use beam_wire::{DatabaseId, LogIndex};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fs::File;
use std::ops::Deref;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// The open store of one view, as a handle for one of its databases. Cheap to clone. It closes when
/// the last handle is dropped, and what was not saved is then lost.
#[derive(Clone)]
pub struct Store {
    open: Arc<OpenStore>,
    database: DatabaseId,
}

/// What the clones of a [`Store`] share.
pub struct OpenStore {
    pub(super) options: StoreOptions,
    pub(super) directory: PathBuf,
    held: HeldRanges,
    /// What new snapshots read.
    current: Mutex<Arc<Whole>>,
    /// Held while the next state is made.
    changing: Mutex<()>,
    /// What a crash would leave.
    pub(super) saved: Mutex<Arc<Whole>>,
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
    pub(super) writes: Mutex<Writes>,
    /// The size of the last manifest that it has written.
    pub(super) manifest_bytes: AtomicUsize,
    /// The entries that were received from the log, from the last applied one on.
    pub(super) received: Mutex<VecDeque<StoredPlace>>,
    pub(super) files: Files,
    /// The lock of the directory. It is dropped last.
    _lock: File,
}

impl Deref for Store {
    type Target = OpenStore;

    fn deref(&self) -> &OpenStore {
        &self.open
    }
}

/// Takes a lock, also after its holder has panicked: states are replaced as a whole, so none is
/// ever half changed.
pub(super) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Store {
    /// An empty store. The caller gives it its state by [`Store::set_saved`].
    pub(super) fn new(
        directory: &Path,
        held: HeldRanges,
        options: &StoreOptions,
        files: Files,
        locked: File,
    ) -> Store {
        let open = Arc::new(OpenStore {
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
            writes: Mutex::default(),
            manifest_bytes: AtomicUsize::new(0),
            received: Mutex::default(),
            files,
            _lock: locked,
        });
        Store { open, database: DatabaseId::DEFAULT }
    }

    /// The handle for a database. It has no facts if that does not exist.
    pub fn of(&self, database: DatabaseId) -> Store {
        Store { open: self.open.clone(), database }
    }

    /// The database that it reads and writes.
    pub fn database(&self) -> DatabaseId {
        self.database
    }

    /// `default`, and the other databases of which it has anything, also dropped ones.
    pub fn databases(&self) -> Vec<DatabaseId> {
        self.whole().databases()
    }

    /// Whether its database exists in an applied version.
    pub fn exists_at(&self, index: LogIndex) -> bool {
        self.database.is_default() || self.whole().catalog.has(self.database, index)
    }

    /// Sets the state that the disk has.
    pub(super) fn set_saved(&self, whole: Whole) -> Result<()> {
        *lock(&self.saved) = self.replace(whole)?;
        Ok(())
    }

    /// Replaces the state by one that does not follow from it.
    pub(super) fn replace(&self, new: Whole) -> Result<Arc<Whole>> {
        for (_, state) in new.stored() {
            let targets = state
                .tombstones
                .iter()
                .flat_map(|file| file.content.groups())
                .map(|group| group.target.0);
            let last = state.layers.iter().map(|layer| layer.number).chain(targets).max();
            self.next_layer.fetch_max(last.map_or(0, |last| last + 1), Ordering::Relaxed);
        }
        self.change_whole(|whole| {
            *whole = new;
            Ok(())
        })
    }

    pub(super) fn whole(&self) -> Arc<Whole> {
        lock(&self.current).clone()
    }

    /// The state of its database.
    pub(super) fn state(&self) -> Arc<State> {
        self.whole().state(self.database)
    }

    /// Changes a copy of all that it has, shows that to new snapshots, and returns it. After an
    /// error, nothing has changed.
    pub(super) fn change_whole(
        &self,
        change: impl FnOnce(&mut Whole) -> Result<()>,
    ) -> Result<Arc<Whole>> {
        let _one_at_a_time = lock(&self.changing);
        let before = self.whole();
        let mut next = Whole::clone(&before);
        change(&mut next)?;
        debug_assert!(
            next.progress().applied >= before.progress().applied,
            "the applied index of snapshots falls"
        );

        let changed = std::mem::take(&mut next.changed);
        let next = Arc::new(next);
        *lock(&self.current) = next.clone();
        self.note_changed(&changed);
        Ok(next)
    }

    /// As [`Store::change_whole`], for the state of its database.
    pub(super) fn change(&self, change: impl FnOnce(&mut State) -> Result<()>) -> Result<()> {
        self.change_whole(|whole| whole.change(self.database, change)).map(drop)
    }

    pub(super) fn change_notes(&self, change: impl FnOnce(&mut Notes)) {
        let _one_at_a_time = lock(&self.changing);
        let mut next = Whole::clone(&self.whole());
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

    /// How far the view has applied the log, and what that has left in its database.
    pub fn progress(&self) -> Progress {
        self.state().progress.clone()
    }

    /// The same for all databases together. It has the sum of their facts, and the oldest index
    /// that any of them can have. Of what is unsettled, it has only the transaction that is being
    /// applied.
    pub fn overall_progress(&self) -> Progress {
        self.whole().progress().clone()
    }

    /// See [`StoreOptions::budget`].
    pub fn budget(&self) -> &Budget {
        &self.options.budget
    }

    /// See [`StoreOptions::cores`].
    pub fn cores(&self) -> &Cores {
        &self.options.cores
    }

    /// Who writes a segment that applying waits for.
    pub fn threads(&self) -> Threads {
        Threads { cores: self.cores().clone(), task_rows: self.sizes().get(Size::BatchRows) }
    }

    /// Who writes a segment that may take its time.
    pub(crate) fn background_threads(&self) -> Threads {
        Threads { cores: self.cores().in_background(), ..self.threads() }
    }

    /// The sizes of its batches, slices and chunks.
    pub fn sizes(&self) -> &Sizes {
        &self.options.sizes
    }

    /// Whether its disk has more free space than the reserve.
    pub fn has_room(&self, reserve: Reserve) -> bool {
        reserve.is_left_at(&*self.options.disks, &self.directory)
    }

    /// See [`StoreOptions::cache_bytes`].
    pub fn cache_bytes(&self) -> u64 {
        self.options.cache_bytes
    }

    /// The space of its disk, if that is known.
    pub fn disk_space(&self) -> Option<beam_disk::DiskSpace> {
        self.options.disks.space(&self.directory)
    }

    /// The size of the largest segment of any database.
    pub fn largest_segment_bytes(&self) -> u64 {
        let whole = self.whole();
        let layers = whole.stored().flat_map(|(_, state)| &state.layers);
        layers.map(|layer| layer.segment().bytes()).max().unwrap_or(0)
    }

    /// The size on disk, in bytes.
    pub fn disk_bytes(&self) -> u64 {
        self.files.bytes()
    }
}
