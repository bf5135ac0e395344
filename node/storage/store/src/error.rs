//! Errors of a view's disk.

use beam_segments::SegmentError;
use beam_segments::keys::KeyError;
use std::io;
use std::path::PathBuf;

/// Reading or writing failed, or returned data that was never written. The view stops applying.
#[derive(Debug, thiserror::Error)]
pub enum StorageError {
    /// A file could not be read or written.
    #[error("the view's disk failed: {0}")]
    Io(#[from] io::Error),
    /// The data read is not what was written.
    #[error("the view's data is damaged: {0}")]
    Damaged(String),
}

impl StorageError {
    /// Whether a file could not be written for lack of space.
    pub fn is_disk_full(&self) -> bool {
        use io::ErrorKind::{QuotaExceeded, StorageFull};
        matches!(self, StorageError::Io(e) if matches!(e.kind(), StorageFull | QuotaExceeded))
    }

    /// Whether the data on disk is not what was written. Otherwise the disk itself has failed or is
    /// full, and rebuilding the view on it would not help.
    pub fn is_damage(&self) -> bool {
        match self {
            StorageError::Damaged(_) => true,
            StorageError::Io(e) => {
                matches!(e.kind(), io::ErrorKind::UnexpectedEof | io::ErrorKind::InvalidData)
            }
        }
    }
}

impl From<SegmentError> for StorageError {
    fn from(e: SegmentError) -> Self {
        match e {
            SegmentError::Io(e) => StorageError::Io(e),
            SegmentError::Damaged(what) => StorageError::Damaged(what),
        }
    }
}

impl From<KeyError> for StorageError {
    fn from(e: KeyError) -> Self {
        StorageError::Damaged(e.to_string())
    }
}

/// Why a view's directory cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The directory belongs to another cluster, or holds other ranges.
    #[error(
        "{} holds another view:\n{found}This node is to hold:\n{wanted}\
         Use an empty directory for the new view: it is filled from the log", directory.display()
    )]
    OtherView {
        /// The directory.
        directory: PathBuf,
        /// The view that the directory holds.
        found: String,
        /// The view that was requested.
        wanted: String,
    },
    /// Another process, or another view of this one, has it open.
    #[error("{} is in use by another process", directory.display())]
    InUse {
        /// The directory.
        directory: PathBuf,
    },
    /// Reading or writing it failed.
    #[error("cannot open {}: {why}", directory.display())]
    Io {
        /// The directory.
        directory: PathBuf,
        /// The error of the operating system.
        why: io::Error,
    },
    /// The data in the directory cannot be read, or is damaged.
    #[error("cannot open {}: {why}", directory.display())]
    Storage {
        /// The directory.
        directory: PathBuf,
        /// The cause.
        why: StorageError,
    },
}
