//! Opening, checking and removing a view's directory.
//!
//! ```text
//! view.txt   which view this is: cluster, spaces, ranges
//! view.copy  the same again
//! view.lock  locked while the view is open
//! segments/  the manifest, and the files that it names
//! facts/     the rest of an earlier layout, until that is converted
//! aside/     its old files, while it is rebuilt after a recovery
//! damaged/   its old files, after they were found damaged
//! ```
//!
//! `view.txt` is written last and removed first: without it, the other files are incomplete or
//! discarded.

use super::error::{OpenError, StorageError};
use super::files::Files;
use super::held::HeldRanges;
use super::identity::Identity;
use super::options::StoreOptions;
use super::store::Store;
use super::whole::Whole;
use super::{manifest, released};
use beam_segments::Memory;
use beam_wire::Name;
use beam_wire::message::view::Served;
use std::fs::{self, File, TryLockError};
use std::io::{self};
use std::path::Path;

/// The version of the disk format. Layouts 1 and 2 are [converted](released), and layout 3 is read
/// as it is.
pub const LAYOUT: u16 = 4;
/// The layouts whose images can be opened.
pub const IMAGE_LAYOUTS: std::ops::RangeInclusive<u16> = 3..=LAYOUT;

pub(super) const IDENTITY: &str = "view.txt";
pub(super) const LOCK: &str = "view.lock";
pub(super) const ENGINE: &str = "facts";
pub(super) const SEGMENTS: &str = "segments";

impl Store {
    /// Opens a view's directory. Creates it if it does not exist.
    pub fn open(
        directory: &Path,
        cluster: &Name,
        serves: &[Served],
        options: &StoreOptions,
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
            store.load(identity.is_new()).map(|()| store)
        };
        let store = opened().map_err(|why| match why {
            StorageError::Io(why) if why.kind() == io::ErrorKind::ResourceBusy => {
                OpenError::InUse { directory: directory.into() }
            }
            why => OpenError::Storage { directory: directory.into(), why },
        })?;
        // From here on, programs that know only earlier layouts refuse the directory.
        identity.update(directory, cluster, serves).map_err(io)?;
        Ok(store)
    }

    /// Opens the durable state, and removes all else. A store that `is_new` may have the files of a
    /// discarded one.
    fn load(&self, is_new: bool) -> Result<(), StorageError> {
        // A killed process may have replaced the manifest without a sync.
        self.files.disk.sync_dir()?;
        let engine = self.directory.join(ENGINE);
        let found = match if is_new { None } else { manifest::read(&self.files)? } {
            None if is_new => None,
            None if engine.exists() => released::open(self, &engine)?,
            None => return Err(StorageError::Damaged("the manifest is missing".into())),
            state => state,
        };
        let state = match found {
            Some(state) => state,
            None => {
                // The disk may be full of the discarded files.
                if is_new {
                    self.files.remove_unknown()?;
                }
                manifest::write(&self.files, &Whole::default()).map(|_| Whole::default())?
            }
        };
        if !state.has_released() {
            remove_if_present(&engine)?;
        }
        self.files.remove_unknown()?;
        self.load_erasures()?;
        self.set_saved(state)
    }

    /// Discards the data of a directory, durably: it is deleted when the directory is next opened.
    pub fn discard(directory: &Path) -> Result<(), OpenError> {
        let io = |why| OpenError::Io { directory: directory.into(), why };
        match fs::remove_file(directory.join(IDENTITY)) {
            Err(why) if why.kind() != io::ErrorKind::NotFound => return Err(io(why)),
            _ => {}
        }
        File::open(directory).and_then(|directory| directory.sync_all()).map_err(io)
    }

    /// Deletes the data of a directory; with `whole`, the directory itself, too. Refused while it
    /// is open.
    pub fn remove(directory: &Path, whole: bool) -> Result<(), OpenError> {
        if !directory.exists() {
            return Ok(());
        }
        let io = |why| OpenError::Io { directory: directory.into(), why };
        let _locked = lock_directory(directory)?;
        Store::discard(directory)?;
        Store::remove_aside(directory)?;
        super::damaged::remove_damaged(directory).map_err(io)?;
        let removed = match whole {
            true => fs::remove_dir_all(directory),
            false => [ENGINE, SEGMENTS]
                .iter()
                .try_for_each(|name| remove_if_present(&directory.join(name))),
        };
        removed.map_err(io)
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
