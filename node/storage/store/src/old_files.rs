//! The old files of a view that a recovery has left behind. They stay until the view serves again
//! from new ones.
//!
//! ```text
//! aside/           a whole view directory
//! aside.new/       the files are being moved there; opening the view completes that
//! aside.removing/  they are being deleted
//! ```

use super::error::OpenError;
use super::open::{IDENTITY, SEGMENTS, UNCONVERTED, lock_directory};
use super::options::Disks;
use super::store::Store;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

const ASIDE: &str = "aside";
const MOVING: &str = "aside.new";
const REMOVING: &str = "aside.removing";

impl Store {
    /// Moves the data of a directory aside, in place of what is there. Refused while it is open.
    pub fn set_aside(directory: &Path, disks: &dyn Disks) -> Result<(), OpenError> {
        let _locked = lock_directory(directory)?;
        let moved = remove(directory)
            .and_then(|()| fs::create_dir(directory.join(MOVING)))
            .and_then(|()| sync(directory));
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
}

/// Completes a move, if one has begun.
pub(super) fn finish_moving(directory: &Path, disks: &dyn Disks) -> io::Result<()> {
    let moving = directory.join(MOVING);
    if !moving.exists() {
        return Ok(());
    }
    for name in [UNCONVERTED, SEGMENTS, IDENTITY] {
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
