//! `damaged/`: the files of a view that was rebuilt because they were damaged, or differed from its
//! replicas. Beam never reads them.
//!
//! They stay until the next such rebuild or erase, or until the disk runs short.

use super::Store;
use super::error::OpenError;
use super::identity::COPY;
use super::open::{IDENTITY, SEGMENTS, UNCONVERTED, lock_directory, remove_if_present};
use super::options::Disks;
use std::path::Path;
use std::{fs, io};

const DAMAGED: &str = "damaged";
/// A new copy and its merges take up to so many times the size of the old files.
const ROOM_FACTOR: u64 = 2;
/// This share of the disk must be free besides.
const RESERVE_ONE_IN: u64 = 10;

impl Store {
    /// Moves the data of a directory there, unless the disk has no room for them beside a new copy.
    /// Refused while it is open.
    pub fn keep_damaged(directory: &Path, disks: &dyn Disks) -> Result<(), OpenError> {
        let _locked = lock_directory(directory)?;
        let kept = directory.join(DAMAGED);
        let keep = || {
            remove_if_present(&kept)?;
            if !has_room(disks, directory) {
                tracing::warn!(
                    "the damaged files of this view are deleted: the disk has no room to keep them"
                );
                return Ok(());
            }
            fs::create_dir(&kept)?;
            [IDENTITY, COPY, UNCONVERTED, SEGMENTS]
                .iter()
                .try_for_each(|name| disks.rename(&directory.join(name), &kept.join(name)))
        };
        keep().map_err(|why| OpenError::Io { directory: directory.into(), why })
    }

    /// Deletes those files. Returns whether there were any.
    pub fn remove_damaged(&self) -> io::Result<bool> {
        remove_damaged(&self.directory)
    }
}

pub(super) fn remove_damaged(directory: &Path) -> io::Result<bool> {
    let kept = directory.join(DAMAGED);
    let exists = kept.exists();
    remove_if_present(&kept).map(|()| exists)
}

fn has_room(disks: &dyn Disks, directory: &Path) -> bool {
    let Some(space) = disks.space(directory) else { return true };
    let measure = || {
        let disk = disks.open(&directory.join(SEGMENTS))?;
        disk.list()?.iter().map(|name| disk.len(name)).sum::<io::Result<u64>>()
    };
    // Files that cannot be measured take at most what is in use.
    let bytes = measure().unwrap_or(space.total_bytes.saturating_sub(space.free_bytes));
    space.free_bytes >= bytes * ROOM_FACTOR + space.total_bytes / RESERVE_ONE_IN
}
