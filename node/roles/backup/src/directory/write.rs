//! Extends a backup of the log to its current end.

use super::chunk::{self, CHUNK_BYTES, CHUNK_ENTRIES};
use super::manifest::{FORMAT, Locked, Manifest, ManifestError, at};
use super::place;
use beam_disk::private;
use beam_remote::log::RemoteLog;
use beam_wire::database::Envelope;
use beam_wire::env::Env;
use beam_wire::message::log::{Entry, EpochStart, shared_up_to};
use beam_wire::{CallError, Code, Epoch, LogIndex, Name};
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The manifest is written after this many chunks, so that an interrupted backup repeats no more
/// than these.
const CHUNKS_UNLISTED_MAX: usize = 8;

/// Why a backup can't be extended.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// The directory or manifest cannot be used.
    #[error(transparent)]
    Manifest(#[from] ManifestError),
    /// The log cannot be read.
    #[error("can't read the log: {0}")]
    Log(#[from] CallError),
    /// No entry arrived in time.
    #[error(
        "no log node responds{}",
        .why.as_ref().map(|why| format!(": {why}")).unwrap_or_default()
    )]
    Silent {
        /// The last error.
        why: Option<CallError>,
    },
    /// The directory has a backup of another cluster.
    #[error(
        "this directory holds a backup of cluster {found}, not of {wanted}: choose another \
         directory"
    )]
    OtherCluster {
        /// The cluster of the backup.
        found: Name,
        /// The cluster of the log.
        wanted: Name,
    },
    /// The log was truncated beyond the end of the backup.
    #[error(
        "the backup ends before entry {next}, but the log begins at {first}: the entries between \
         were truncated before they were backed up. Keep this backup, start another in an empty \
         directory, and back up more often"
    )]
    Gap {
        /// The next entry that the backup needs.
        next: LogIndex,
        /// The first entry of the log.
        first: LogIndex,
    },
    /// The backup has entries that the log has lost.
    #[error(
        "the backup has entries up to {last} of epoch {ours}, but the log was recovered or \
         restored since: its epoch {epoch} kept only those up to {kept}. Keep this backup, and \
         start another in an empty directory"
    )]
    LeftBehind {
        /// The backup's newest entry.
        last: LogIndex,
        /// The epoch of the backup's newest entry.
        ours: Epoch,
        /// The epoch of the log.
        epoch: Epoch,
        /// The last entry that both have.
        kept: LogIndex,
    },
    /// The log does not have the backup's last entry.
    #[error(
        "the log does not continue this backup: {0}. Keep this backup, and start another in an \
         empty directory"
    )]
    OtherLog(CallError),
    /// The backup belongs to another history of the log.
    #[error(
        "the backup is of epoch {ours}, from which the log's epoch {epoch} doesn't descend: start \
         another backup in an empty directory"
    )]
    OtherLife {
        /// The epoch of the backup.
        ours: Epoch,
        /// The epoch of the log.
        epoch: Epoch,
    },
}

/// What a run has added.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Added {
    /// The number of entries.
    pub entries: u64,
    /// The number of files.
    pub chunks: u64,
    /// The size of the entries before compression, in bytes.
    pub entry_bytes: u64,
    /// The size of the files, in bytes.
    pub bytes: u64,
    /// The newest entry of the backup.
    pub last: Option<LogIndex>,
    /// The committed index of the log at the end of the run.
    pub committed: LogIndex,
}

impl Added {
    /// Adds a later run.
    pub fn absorb(&mut self, later: &Added) {
        self.entries += later.entries;
        self.chunks += later.chunks;
        self.entry_bytes += later.entry_bytes;
        self.bytes += later.bytes;
        self.last = later.last;
        self.committed = later.committed;
    }
}

/// Adds all committed entries. A new backup has everything from entry `from` on, by default from
/// the first one of the log. `idle` is how long log nodes may take to respond; `tell` is called
/// with the progress.
pub async fn back_up(
    env: &Env,
    log: &RemoteLog,
    cluster: &Name,
    directory: &Path,
    from: Option<LogIndex>,
    idle: Duration,
    mut tell: impl FnMut(&Added),
) -> Result<Added, BackupError> {
    at(directory, private::create_directory(directory))?;
    let _locked = Locked::take(directory)?;
    let (mut epoch, epochs) = log.epochs(env.now() + idle).await?;
    let first = first(env, log, idle).await?;
    let mut writer = match Manifest::load(directory)? {
        Some(manifest) => {
            goes_on(&manifest, cluster, epoch, &epochs, first)?;
            Writer::open(directory, manifest, epochs)?
        }
        None if from.is_some_and(|from| from < first) => {
            return Err(BackupError::Gap { next: from.unwrap_or_default(), first });
        }
        None => {
            // If possible with the entry before: there may be no later one, and a log has at least
            // one entry.
            let begin = from.map_or(first, |from| LogIndex(from.0.saturating_sub(1)).max(first));
            Writer::open(directory, Manifest::new(cluster.clone(), begin), epochs)?
        }
    };
    let mut reader = match place::of(directory, &writer.manifest)? {
        Some(place) => log.resume(place, writer.manifest.next(), false),
        None => log.read(Some(epoch), writer.manifest.next(), false),
    };
    loop {
        let next = env.timeout(idle, reader.next()).await;
        let Ok(next) = next else {
            return Err(BackupError::Silent { why: reader.last_error().cloned() });
        };
        let entries = match next {
            Ok(Some(entries)) => entries,
            Ok(None) => break,
            // Truncated since the first entry was determined.
            Err(e) if e.code == Code::Discarded => {
                let next = writer.next();
                return Err(BackupError::Gap {
                    next,
                    first: self::first(env, log, idle).await.unwrap_or(next),
                });
            }
            Err(e) if e.code == Code::WrongEpoch => return Err(BackupError::OtherLog(e)),
            Err(e) => return Err(e.into()),
        };
        // The log was recovered while it was read, and has kept what the backup has.
        if entries.epoch != epoch {
            (epoch, writer.epochs) = log.epochs(env.now() + idle).await?;
        }
        writer.added.committed = entries.committed;
        (writer, _) = written(env, writer, move |writer| writer.push(entries.entries)).await?;
        tell(&writer.added);
    }
    let reached = reader.place();
    let finish = move |writer: &mut Writer| {
        writer.finish()?;
        reached.map_or(Ok(()), |reached| place::save(&writer.directory, &reached))
    };
    let (writer, ()) = written(env, writer, finish).await?;
    Ok(writer.added)
}

/// Writes files on a blocking thread.
async fn written<T: Send + 'static>(
    env: &Env,
    mut writer: Writer,
    write: impl FnOnce(&mut Writer) -> Result<T, ManifestError> + Send + 'static,
) -> Result<(Writer, T), BackupError> {
    let (writer, result) = env
        .blocking(move || {
            let result = write(&mut writer);
            (writer, result)
        })
        .await;
    Ok((writer, result?))
}

/// The first entry that all responding log nodes have.
pub(crate) async fn first(
    env: &Env,
    log: &RemoteLog,
    idle: Duration,
) -> Result<LogIndex, BackupError> {
    let deadline = env.now() + idle;
    let nodes = log.nodes();
    let asked =
        futures::future::join_all(nodes.iter().map(|node| log.info(&node.node, deadline))).await;
    let mut last = CallError::later(Code::Unavailable, 500, "DNS names no log node");
    let mut first = None;
    for answer in asked {
        match answer {
            // Empty nodes are ignored, because they have no entries.
            Ok(info) if info.last.is_some() => first = first.max(Some(info.first)),
            Ok(_) => {}
            Err(e) => last = e,
        }
    }
    first.ok_or(BackupError::Log(last))
}

/// Checks that the log continues the backup.
fn goes_on(
    manifest: &Manifest,
    cluster: &Name,
    epoch: Epoch,
    epochs: &[EpochStart],
    first: LogIndex,
) -> Result<(), BackupError> {
    if manifest.cluster != *cluster {
        return Err(BackupError::OtherCluster {
            found: manifest.cluster.clone(),
            wanted: cluster.clone(),
        });
    }
    let ours = manifest.epoch();
    let last = manifest.last().unwrap_or_default();
    match shared_up_to(epochs, ours) {
        None => return Err(BackupError::OtherLife { ours, epoch }),
        Some(kept) if last > kept => {
            return Err(BackupError::LeftBehind { last, ours, epoch, kept });
        }
        Some(_) => {}
    }
    let next = manifest.next();
    if next < first { Err(BackupError::Gap { next, first }) } else { Ok(()) }
}

/// Writes the entries of one run.
pub struct Writer {
    directory: PathBuf,
    pub manifest: Manifest,
    /// The epochs of the log.
    epochs: Vec<EpochStart>,
    pub added: Added,
    waiting: Vec<Entry>,
    waiting_bytes: usize,
    unlisted: usize,
}

impl Writer {
    /// Opens a backup, and removes chunks that the manifest doesn't list.
    pub fn open(
        directory: &Path,
        manifest: Manifest,
        epochs: Vec<EpochStart>,
    ) -> Result<Writer, ManifestError> {
        for entry in at(directory, fs::read_dir(directory))? {
            let entry = at(directory, entry)?;
            let name = entry.file_name().to_string_lossy().into_owned();
            if chunk::is_chunk_name(&name)
                && !manifest.chunks.iter().any(|chunk| chunk.file == name)
            {
                at(&entry.path(), fs::remove_file(entry.path()))?;
            }
        }
        let added = Added { last: manifest.last(), ..Added::default() };
        let directory = directory.to_owned();
        Ok(Writer {
            directory,
            manifest,
            epochs,
            added,
            waiting: Vec::new(),
            waiting_bytes: 0,
            unlisted: 0,
        })
    }

    /// The index of the next entry.
    pub fn next(&self) -> LogIndex {
        LogIndex(self.manifest.next().0 + self.waiting.len() as u64)
    }

    /// Appends the next entries.
    pub fn push(&mut self, entries: Vec<Entry>) -> Result<(), ManifestError> {
        for entry in entries {
            if matches!(&entry, Entry::Data { body, .. } if Envelope::is_on(body)) {
                self.manifest.format = FORMAT;
            }
            self.waiting_bytes += match &entry {
                Entry::Skip => 1,
                Entry::Data { body, .. } => body.len() + 32,
            };
            self.waiting.push(entry);
            if self.waiting_bytes >= CHUNK_BYTES || self.waiting.len() >= CHUNK_ENTRIES {
                self.cut()?;
            }
        }
        Ok(())
    }

    /// Makes all entries durable.
    pub fn finish(&mut self) -> Result<(), ManifestError> {
        if !self.waiting.is_empty() {
            self.cut()?;
        }
        self.save()
    }

    fn save(&mut self) -> Result<(), ManifestError> {
        // An epoch that began after the last entry may still be superseded.
        let last = self.manifest.last();
        self.manifest.epochs =
            self.epochs.iter().filter(|began| last > Some(began.kept)).copied().collect();
        self.unlisted = 0;
        self.manifest.save(&self.directory)
    }

    fn cut(&mut self) -> Result<(), ManifestError> {
        let entries = std::mem::take(&mut self.waiting);
        self.waiting_bytes = 0;
        let count = entries.len() as u64;
        let record = chunk::write(&self.directory, self.manifest.next(), entries)?;
        self.added.entries += count;
        self.added.chunks += 1;
        self.added.entry_bytes += record.entry_bytes;
        self.added.bytes += record.bytes;
        self.added.last = Some(record.last);
        self.manifest.chunks.push(record);
        self.unlisted += 1;
        if self.unlisted >= CHUNKS_UNLISTED_MAX { self.save() } else { Ok(()) }
    }
}
