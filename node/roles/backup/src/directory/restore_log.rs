//! Creates the log directory of one node from a backup of the log, without a running node.

use super::manifest::{Manifest, ManifestError};
use super::{chunk, place};
use crate::restore::identity::new_epoch_after;
use crate::restore::{NewLog, Relation, Restored};
use beam_log::recovery::new_epoch::NewEpoch;
use beam_log::recovery::restore::RestoredLog;
use beam_log::storage::error::StoreError;
use beam_wire::env::Env;
use beam_wire::{LogIndex, Name};
use std::path::{Path, PathBuf};

/// Why a backup can't be restored.
#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    /// The backup cannot be used.
    #[error(transparent)]
    Manifest(#[from] ManifestError),
    /// A chunk of the backup is damaged.
    #[error("{}: {why}. The backup can be restored up to entry {before}: --to {before}", .file.display())]
    Damaged {
        /// The file.
        file: PathBuf,
        /// What is wrong.
        why: String,
        /// The last entry before it.
        before: LogIndex,
    },
    /// The disk of the log failed.
    #[error("can't write the log: {0}")]
    Store(#[from] StoreError),
    /// The directory is not empty.
    #[error(
        "the log directory is not empty (it holds {file}): choose another one, or move it away"
    )]
    NotEmpty {
        /// One of its files.
        file: String,
    },
    /// The backup is of another cluster.
    #[error("the backup is of cluster {found}, the topology of {wanted}")]
    OtherCluster {
        /// The cluster of the backup.
        found: Name,
        /// The cluster of the topology.
        wanted: Name,
    },
    /// The backup doesn't contain the entry.
    #[error("the backup has entries {first} to {last}, not {to}")]
    NotThere {
        /// The requested entry.
        to: LogIndex,
        /// The first entry of the backup.
        first: LogIndex,
        /// The last entry of the backup.
        last: LogIndex,
    },
    /// The log would have no data.
    #[error("there is no data up to entry {to}: choose a higher index")]
    NoData {
        /// The requested entry.
        to: LogIndex,
    },
}

/// Writes the entries up to `to`, by default all, to an empty disk. `report` is called with the
/// progress. After an interruption the disk must be emptied.
pub async fn restore(
    env: &Env,
    directory: &Path,
    to: Option<LogIndex>,
    target: NewLog,
    report: impl FnMut(LogIndex),
) -> Result<Restored, RestoreError> {
    if let Some(file) = target.disk.list().map_err(StoreError::from)?.first() {
        return Err(RestoreError::NotEmpty { file: file.clone() });
    }
    write_log(env, directory, to, target, Relation::Successor, report).await
}

pub(super) async fn write_log(
    env: &Env,
    directory: &Path,
    to: Option<LogIndex>,
    target: NewLog,
    relation: Relation,
    mut report: impl FnMut(LogIndex),
) -> Result<Restored, RestoreError> {
    let NewLog { disk, options, node, body } = target;
    let manifest = Manifest::load(directory)?
        .ok_or_else(|| ManifestError::NoBackup { path: directory.to_owned() })?;
    if manifest.cluster != options.cluster {
        return Err(RestoreError::OtherCluster {
            found: manifest.cluster,
            wanted: options.cluster,
        });
    }
    let (first, last) = (manifest.first, manifest.end());
    let to = to.unwrap_or(last);
    // The log of a backup without log has no entries, and ends where the base is.
    if last == LogIndex(0) || to < first.min(last) || to > last {
        return Err(RestoreError::NotThere { to, first, last });
    }
    let epoch = new_epoch_after(env, manifest.epoch());
    let new_epoch = NewEpoch { epoch, raft_id: env.random_u64(), node, body };
    let epochs = manifest.epochs.iter().filter(|began| began.kept < to).copied().collect();
    let identity = relation.identity(place::log_of(directory)?, epoch);
    let settle = disk.clone();
    let mut log = env
        .blocking(move || RestoredLog::create(disk, options, first, epochs, identity, new_epoch))
        .await?;
    for record in manifest.chunks.iter().filter(|chunk| chunk.first <= to) {
        let (from, of) = (directory.to_owned(), record.clone());
        let read = env.blocking(move || chunk::read(&from, &of)).await;
        let mut entries = read.map_err(|why| RestoreError::Damaged {
            file: directory.join(&record.file),
            why,
            before: LogIndex(record.first.0.saturating_sub(1)),
        })?;
        entries.truncate((to.0 + 1 - record.first.0).try_into().unwrap_or(usize::MAX));
        let kept = LogIndex(record.first.0 + entries.len() as u64 - 1);
        log = env.blocking(move || log.append(entries)).await?;
        report(kept);
    }
    if first == LogIndex(0) && !log.has_data() {
        return Err(RestoreError::NoData { to });
    }
    env.blocking(move || log.finish(to)).await?;
    settle.settled().await.map_err(StoreError::from)?;
    Ok(Restored { first, kept: to, epoch })
}
