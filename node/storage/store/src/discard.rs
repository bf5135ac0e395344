//! Deletes the data of a view. Nothing else lets a store begin empty where it has had data.
//!
//! The order to delete is the file `view.discard`: a line of text, and a line with its XXH3-64. It
//! counts only while it is intact and `view.txt` is absent, so neither a lost file nor an order
//! that was left behind deletes anything.

use super::error::OpenError;
use super::identity::{COPY, Identity};
use super::open::{IDENTITY, SEGMENTS, UNCONVERTED, lock_directory, remove_if_present};
use super::options::Disks;
use super::store::Store;
use beam_wire::env::files::{self, Writers};
use std::fs;
use std::io;
use std::path::Path;
use xxhash_rust::xxh3::xxh3_64;

pub(super) const ORDER: &str = "view.discard";

impl Store {
    /// Discards the data of a directory, durably: it is deleted when the directory is next opened.
    pub fn discard(directory: &Path) -> Result<(), OpenError> {
        write_order(directory).map_err(|why| OpenError::Io { directory: directory.into(), why })
    }

    /// Deletes the data of a directory; with `whole`, the directory itself, too. Refused while it
    /// is open.
    pub fn remove(directory: &Path, whole: bool, disks: &dyn Disks) -> Result<(), OpenError> {
        if !directory.exists() {
            return Ok(());
        }
        let _locked = lock_directory(directory)?;
        Store::discard(directory)?;
        Store::remove_aside(directory)?;
        let remove = || {
            super::damaged::remove_damaged(directory)?;
            remove_if_present(&directory.join(UNCONVERTED))?;
            disks.remove(&directory.join(SEGMENTS))?;
            files::sync_directory(directory)?;
            if whole { fs::remove_dir_all(directory) } else { remove_order(directory) }
        };
        remove().map_err(|why| OpenError::Io { directory: directory.into(), why })
    }
}

/// The content of an intact order.
pub(super) fn order_text() -> String {
    let line = "the view in this directory is discarded\n";
    format!("{line}{:016x}\n", xxh3_64(line.as_bytes()))
}

fn write_order(directory: &Path) -> io::Result<()> {
    if !Identity::read(directory)?.has_order {
        // On a full disk, the order takes the block that this frees.
        remove_durably(directory, COPY)?;
        files::replace(
            &directory.join(ORDER),
            order_text().as_bytes(),
            files::ORDINARY,
            Writers::One,
        )?;
    }
    // A process that was killed may have renamed the order without a sync.
    files::sync_directory(directory)?;
    remove_durably(directory, IDENTITY)
}

/// Removes the order, if there is one. New data is written only afterwards.
pub(super) fn remove_order(directory: &Path) -> io::Result<()> {
    remove_durably(directory, ORDER)
}

fn remove_durably(directory: &Path, name: &str) -> io::Result<()> {
    match fs::remove_file(directory.join(name)) {
        Ok(()) => files::sync_directory(directory),
        Err(why) if why.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(why) => Err(why),
    }
}
