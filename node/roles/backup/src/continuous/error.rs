//! Why a continuous backup cannot be written or read.

use crate::bucket::BucketError;
use beam_control::health::refusal_choices;
use beam_log::storage::error::StoreError;
use beam_store::{OpenError, StorageError};
use beam_view::ViewError;
use beam_wire::message::ownership::BackupRefusal;
use beam_wire::{CallError, Name};

/// Why a continuous backup cannot be written or read.
#[derive(Debug, thiserror::Error)]
pub enum ContinuousError {
    /// The bucket, or one of its objects, cannot be used.
    #[error(transparent)]
    Bucket(#[from] BucketError),
    /// A log node or a view does not answer, or refuses.
    #[error(transparent)]
    Cluster(#[from] CallError),
    /// The last writer had a key with this name, and this one lacks it.
    #[error(
        "key {0} would restore nothing that is written from now on: give a --key for each key of \
         the backup, or add --drop-keys"
    )]
    DroppedKey(String),
    /// The bucket has no backup.
    #[error(
        "{url} does not exist, or has no continuous backup: check the URL. `beam backup DIR` \
         writes a single copy, and `beam backup file:///DIR` a continuous one. If its objects \
         were deleted, see docs/recover/backup.md"
    )]
    Empty {
        /// The URL of the bucket.
        url: String,
    },
    /// Objects that a writer has written are gone.
    #[error("objects of {url} were deleted, so the backup continues from what is left")]
    Deleted {
        /// The URL of the backup.
        url: String,
    },
    /// The backup is of another cluster.
    #[error(
        "{url} holds a backup of cluster {found}, but the topology is of cluster {wanted}: \
         correct the URL, or `cluster` in the topology"
    )]
    OtherCluster {
        /// The URL of the backup.
        url: String,
        /// The cluster of the backup.
        found: Name,
        /// The cluster of the topology.
        wanted: Name,
    },
    /// The backup is of another log.
    #[error("{url} holds a backup of another database: {why}")]
    OtherLog {
        /// The URL of the backup.
        url: String,
        /// How the two differ, and what to do.
        why: String,
    },
    /// The cluster may not extend the backup.
    #[error(
        "this cluster does not own the backup in {url}: {}\n{}",
        refusal.why,
        refusal_choices(url, refusal.kind)
    )]
    Refused {
        /// The URL of the backup.
        url: String,
        /// Why, and what follows.
        refusal: BackupRefusal,
    },
    /// The backup does not have the version. The message says which ones it has.
    #[error("{0}")]
    NotRestorable(String),
    /// The bucket or the cluster has changed during an attempt, or is not ready for it. The next
    /// attempt may succeed.
    #[error("{0}")]
    Interrupted(String),
    /// The restored data is not the live data.
    #[error("the backup differs from the live data: {0}")]
    Differs(String),
    /// The disk of the restored log has failed.
    #[error("cannot write the log: {0}")]
    Log(#[from] StoreError),
    /// The disk of a restored view has failed.
    #[error(transparent)]
    View(#[from] ViewError),
}

impl ContinuousError {
    /// Whether another attempt may succeed without an operator.
    pub fn is_transient(&self) -> bool {
        match self {
            ContinuousError::Bucket(BucketError::Request { is_transient, .. }) => *is_transient,
            ContinuousError::Cluster(error) => error.is_retryable(),
            ContinuousError::Interrupted(_) => true,
            _ => false,
        }
    }

    /// Whether an object is missing or damaged. One that needs another key or release is neither.
    pub fn is_damage(&self) -> bool {
        matches!(
            self,
            ContinuousError::Bucket(BucketError::Missing { .. } | BucketError::Unreadable { .. })
        )
    }

    /// Whether an object was written with other keys.
    pub fn is_wrong_key(&self) -> bool {
        matches!(self, ContinuousError::Bucket(BucketError::WrongKey { .. }))
    }

    /// Whether a disk of this node has failed, or is full.
    pub fn is_disk_failure(&self) -> bool {
        match self {
            ContinuousError::Log(error) => {
                error.is_disk_failure() || matches!(error, StoreError::Full { .. })
            }
            ContinuousError::View(error) => error.is_disk_failure(),
            _ => false,
        }
    }
}

impl From<StorageError> for ContinuousError {
    fn from(error: StorageError) -> ContinuousError {
        ContinuousError::View(error.into())
    }
}

impl From<OpenError> for ContinuousError {
    fn from(error: OpenError) -> ContinuousError {
        ContinuousError::View(error.into())
    }
}
