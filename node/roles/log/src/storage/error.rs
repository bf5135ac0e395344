//! Why a log cannot be opened or used.

use beam_disk::DiskSpace;
use beam_wire::ids::Name;
use beam_wire::previous_release::DAMAGED_LOG;
use rustix::io::Errno;
use std::io;

/// The remedy for damaged files.
pub(crate) const REBUILDS_ITSELF: &str = "Put the file back if you have it. With a healthy \
    majority of other voters, the node does `beam log rebuild` by itself. See \"A log node reports \
    damage\" in docs/recover/recovery.md";

/// Why a log does not open, or can no longer be used.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error("{file}: {source}")]
    Database { file: String, source: redb::Error },
    #[error("{file} is open in another process: one log node per directory")]
    InUse { file: String },
    #[error(
        "{file} has format {found}, but this version of Beam reads up to {known}: start the \
         version that wrote it"
    )]
    UnknownFormat { file: String, found: u32, known: u32 },
    #[error("the log was closed while its disk was full ({space}): pending writes were dropped")]
    Full { space: DiskSpace },
    #[error("{file}: {why}. {DAMAGED_LOG}. {REBUILDS_ITSELF}")]
    Corrupt { file: String, why: String },
    #[error("there is no log in this directory")]
    NoLog,
    #[error("`beam log rebuild` was interrupted: run it again, then start the node")]
    RebuildInterrupted,
    #[error("this log belongs to the cluster {found}, not to {wanted}")]
    OtherCluster { found: Name, wanted: Name },
    #[error(
        "{file} exists, but the metadata file `meta` is missing. {DAMAGED_LOG}. {REBUILDS_ITSELF}"
    )]
    NoMetadata { file: String },
}

/// An error that has ended the use of a log.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct Failure {
    pub message: String,
    /// The file and its fault, if the files are damaged. Opening them again then cures nothing.
    pub damage: Option<String>,
}

impl StoreError {
    pub(crate) fn failure(&self) -> Failure {
        Failure { message: self.to_string(), damage: self.is_damage().then(|| self.finding()) }
    }

    pub(crate) fn database(file: &str, source: redb::Error) -> Self {
        match source {
            redb::Error::DatabaseAlreadyOpen => Self::InUse { file: file.into() },
            source => Self::Database { file: file.into(), source },
        }
    }

    /// Converts this error to an I/O error, which openraft expects from its store.
    pub(crate) fn to_io(&self) -> io::Error {
        let kind = match self {
            Self::Io(e) | Self::Database { source: redb::Error::Io(e), .. } => e.kind(),
            Self::InUse { .. } => io::ErrorKind::ResourceBusy,
            Self::Full { .. } => io::ErrorKind::StorageFull,
            Self::Corrupt { .. } | Self::UnknownFormat { .. } => io::ErrorKind::InvalidData,
            _ => io::ErrorKind::Other,
        };
        io::Error::new(kind, self.to_string())
    }

    /// The error without its remedy, for a file that a node can do without.
    pub(crate) fn finding(&self) -> String {
        match self {
            Self::Corrupt { file, why } => format!("{file}: {why}"),
            Self::NoMetadata { file } => format!("{file} exists, but `meta` is missing"),
            other => other.to_string(),
        }
    }

    /// Whether the files are not what was written, so that only a rebuild helps.
    pub fn is_damage(&self) -> bool {
        matches!(self, Self::Corrupt { .. } | Self::NoMetadata { .. })
    }

    /// Whether a read has met damage, or a sector that the disk cannot read.
    pub(crate) fn is_unreadable(&self) -> bool {
        match self {
            Self::Io(e) | Self::Database { source: redb::Error::Io(e), .. } => {
                Errno::from_io_error(e) == Some(Errno::IO)
            }
            _ => self.is_damage(),
        }
    }

    /// Whether the disk is full or has failed, as opposed to a fault in the node's setup or in the
    /// contents of its files.
    pub fn is_disk_failure(&self) -> bool {
        match self {
            Self::Io(e) | Self::Database { source: redb::Error::Io(e), .. } => {
                !matches!(e.kind(), io::ErrorKind::PermissionDenied | io::ErrorKind::ResourceBusy)
            }
            Self::Database { source: redb::Error::PreviousIo, .. } => true,
            _ => false,
        }
    }

    /// Whether the disk is full, and nothing else is wrong.
    pub(crate) fn is_disk_full(&self) -> bool {
        let full = |e: &io::Error| {
            matches!(e.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
        };
        match self {
            Self::Io(e) | Self::Database { source: redb::Error::Io(e), .. } => full(e),
            _ => false,
        }
    }
}
