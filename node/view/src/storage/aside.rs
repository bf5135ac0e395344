//! The old files of a view that a recovery has left behind. They stay until the view serves again from new ones.
//!
//! ```text
//! aside/           a whole view directory
//! aside.new/       the files are being moved there; opening the view completes that
//! aside.removing/  they are being deleted
//! ```

use super::error::{OpenError, StorageError};
use super::open::{ENGINE, IDENTITY, SEGMENTS, check_closed};
use super::options::Disks;
use super::progress::{Progress, write_progress};
use super::store::{META_IMAGE, META_PROGRESS, META_UNFINISHED, Store};
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

const ASIDE: &str = "aside";
const MOVING: &str = "aside.new";
const REMOVING: &str = "aside.removing";

impl Store {
    /// Moves the data of a directory aside, in place of what is there. Refused while it is open.
    pub fn set_aside(directory: &Path, disks: &dyn Disks) -> Result<(), OpenError> {
        check_closed(directory)?;
        let moved =
            remove(directory).and_then(|()| fs::create_dir(directory.join(MOVING))).and_then(|()| sync(directory));
        moved
            .and_then(|()| finish_moving(directory, disks))
            .map_err(|why| OpenError::Io { directory: directory.into(), why })
    }

    /// The directory of the old files, if there are any.
    pub fn aside_of(directory: &Path) -> Option<PathBuf> {
        Some(directory.join(ASIDE)).filter(|aside| aside.exists())
    }

    /// Deletes the old files, if there are any.
    pub fn remove_aside(directory: &Path) -> Result<(), OpenError> {
        remove(directory).map_err(|why| OpenError::Io { directory: directory.into(), why })
    }

    /// Marks an empty store as one that is filled from the old files. After a crash it is discarded, as a part of an image is.
    pub fn begin_rollback(&self) -> Result<(), StorageError> {
        let mut batch = self.db.batch();
        batch.insert(&self.meta, META_IMAGE, []);
        batch.insert(&self.meta, META_UNFINISHED, []);
        self.writer().commit(batch, None)?;
        self.persist()
    }

    /// Ends that, durably. The store has no counters and checksums yet.
    pub fn finish_rollback(&self, progress: &Progress) -> Result<(), StorageError> {
        let mut batch = self.db.batch();
        batch.insert(&self.meta, META_PROGRESS, write_progress(progress));
        batch.remove(&self.meta, META_IMAGE);
        batch.remove(&self.meta, META_UNFINISHED);
        self.writer().commit(batch, None)?;
        self.persist()
    }
}

/// Completes a move, if one has begun.
pub(super) fn finish_moving(directory: &Path, disks: &dyn Disks) -> io::Result<()> {
    let moving = directory.join(MOVING);
    if !moving.exists() {
        return Ok(());
    }
    for name in [ENGINE, SEGMENTS, IDENTITY] {
        disks.rename(&directory.join(name), &moving.join(name))?;
    }
    sync(&moving)?;
    sync(directory)?;
    disks.rename(&moving, &directory.join(ASIDE))?;
    sync(directory)
}

fn remove(directory: &Path) -> io::Result<()> {
    let (aside, removing) = (directory.join(ASIDE), directory.join(REMOVING));
    if removing.exists() {
        fs::remove_dir_all(&removing)?;
    }
    if !aside.exists() {
        return Ok(());
    }
    fs::rename(aside, &removing)?;
    sync(directory)?;
    fs::remove_dir_all(removing)
}

fn sync(directory: &Path) -> io::Result<()> {
    File::open(directory)?.sync_all()
}
