//! Opening and checking a view's directory.
//!
//! ```text
//! view.txt      which view this is: cluster, spaces, ranges
//! view.copy     the same again
//! view.discard  the order to delete the data, until that is done
//! view.lock     locked while the view is open
//! segments/     the manifest, and the files that it names
//! facts/        data of layout 1 or 2, which the store moves and deletes, but never reads
//! aside/        its old files, while it is rebuilt after a recovery
//! damaged/      its old files, after they were found damaged
//! ```
//!
//! `view.txt` is written before any data. So data without it is damaged, and is kept, unless it was
//! [discarded](super::discard).

use super::error::{OpenError, StorageError};
use super::files::Files;
use super::held::HeldRanges;
use super::identity::{COPY, Identity, Standing};
use super::manifest;
use super::options::StoreOptions;
use super::store::Store;
use super::whole::Whole;
use beam_segments::Memory;
use beam_wire::message::view::Served;
use beam_wire::probe::{Bug, is_planted};
use beam_wire::{LogIndex, Name};
use std::fs::{self, File, TryLockError};
use std::io::{self};
use std::path::Path;

/// The version of the disk format. Layout 3 is read as it is, and earlier ones must be
/// [imported](Store::open_or_import).
pub const LAYOUT: u16 = 4;
/// The layouts whose images can be opened.
pub const IMAGE_LAYOUTS: std::ops::RangeInclusive<u16> = 3..=LAYOUT;

pub(super) const IDENTITY: &str = "view.txt";
pub(super) const LOCK: &str = "view.lock";
/// The directory in which a view of layout 1 or 2 has data that the store cannot read.
pub const UNCONVERTED: &str = "facts";
/// The directory of the manifest and its files.
pub const SEGMENTS: &str = "segments";

impl Store {
    /// Opens a view's directory. Creates it if it does not exist.
    pub fn open(
        directory: &Path,
        cluster: &Name,
        serves: &[Served],
        options: &StoreOptions,
    ) -> Result<Store, OpenError> {
        let refuse = |_: &Store| Err(StorageError::Damaged("the manifest is missing".into()));
        Store::open_or_import(directory, cluster, serves, options, refuse)
    }

    /// Opens a view's directory. If that belongs to the view but has no manifest, `import` fills
    /// the empty store. The result is then saved, and all other files in [`SEGMENTS`] are removed.
    pub fn open_or_import(
        directory: &Path,
        cluster: &Name,
        serves: &[Served],
        options: &StoreOptions,
        import: impl FnOnce(&Store) -> Result<(), StorageError>,
    ) -> Result<Store, OpenError> {
        let io = |why| OpenError::Io { directory: directory.into(), why };
        fs::create_dir_all(directory).map_err(io)?;
        let locked = lock_directory(directory)?;
        super::old_files::finish_moving(directory, &*options.disks).map_err(io)?;
        let identity = Identity::read(directory).map_err(io)?;
        identity.check(directory, cluster, serves)?;
        let opened = || {
            let disk = options.disks.open(&directory.join(SEGMENTS))?;
            let files = Files::open(disk, Memory::new(options.cache_bytes), options.block_bytes)?;
            let store = Store::new(directory, HeldRanges::new(serves), options, files, locked);
            store.load(identity.standing(), import).map(|()| store)
        };
        let failed = |why| match why {
            StorageError::Io(why) if why.kind() == io::ErrorKind::ResourceBusy => {
                OpenError::InUse { directory: directory.into() }
            }
            why => OpenError::Storage { directory: directory.into(), why },
        };
        let store = opened().map_err(failed)?;
        // From here on, programs that know only earlier layouts refuse the directory.
        identity.update(directory, cluster, serves).map_err(io)?;
        super::discard::remove_order(directory).map_err(io)?;
        if store.has_unsaved() {
            store.save_import().map_err(failed)?;
        }
        Ok(store)
    }

    /// Opens the durable state, and notes the files that it does not name.
    fn load(
        &self,
        standing: Standing,
        import: impl FnOnce(&Store) -> Result<(), StorageError>,
    ) -> Result<(), StorageError> {
        // A killed process may have replaced the manifest without a sync.
        self.files.disk.sync_dir()?;
        match standing {
            Standing::Identified => match manifest::read(&self.files)? {
                Some(state) => self.set_saved(state)?,
                None => import(self)?,
            },
            Standing::Discarded => self.begin_empty()?,
            Standing::Unidentified if is_planted(Bug::AbsenceTakenForDiscard) => {
                self.begin_empty()?
            }
            Standing::Unidentified if self.has_data()? => {
                return Err(StorageError::Damaged(format!(
                    "{IDENTITY} is missing. Put it back, or copy {COPY} to it if that file is there"
                )));
            }
            Standing::Unidentified => self.begin_empty()?,
        }
        self.files.note_strays_except(&[])?;
        self.load_erasures()
    }

    fn begin_empty(&self) -> Result<(), StorageError> {
        // The disk may be full of the discarded files.
        self.remove_files_except(&[])?;
        manifest::write(&self.files, &Whole::default())?;
        self.set_saved(Whole::default())
    }

    fn save_import(&self) -> Result<(), StorageError> {
        self.persist()?;
        self.remove_files_except(&[])?;
        self.remove_unused()
    }

    /// Removes the files in [`SEGMENTS`] that are neither open nor named here.
    pub fn remove_files_except(&self, kept: &[&str]) -> io::Result<()> {
        self.files.note_strays_except(kept)?;
        self.files.remove_strays()
    }

    /// Whether the directory has more than an interrupted first start leaves.
    fn has_data(&self) -> Result<bool, StorageError> {
        if self.directory.join(UNCONVERTED).exists() || self.files.has_any()? {
            return Ok(true);
        }
        let state = manifest::read(&self.files)?;
        Ok(state.is_some_and(|state| state.progress().applied > LogIndex(0)))
    }
}

/// Locks a directory until the result is dropped. Fails while a store has it open.
pub(super) fn lock_directory(directory: &Path) -> Result<File, OpenError> {
    let io = |why| OpenError::Io { directory: directory.into(), why };
    let file = File::options()
        .create(true)
        .truncate(false)
        .write(true)
        .open(directory.join(LOCK))
        .map_err(io)?;
    file.try_lock().map_err(|error| not_locked(directory, error))?;
    Ok(file)
}

pub(super) fn not_locked(directory: &Path, error: TryLockError) -> OpenError {
    match error {
        TryLockError::WouldBlock => OpenError::InUse { directory: directory.into() },
        TryLockError::Error(why) => OpenError::Io { directory: directory.into(), why },
    }
}

pub(super) fn remove_if_present(directory: &Path) -> io::Result<()> {
    if directory.exists() { fs::remove_dir_all(directory) } else { Ok(()) }
}
