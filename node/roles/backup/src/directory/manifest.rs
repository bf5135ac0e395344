//! `manifest.json`, which lists the files of a backup.

use beam_disk::private;
use beam_wire::env::files::{self, Writers};
use beam_wire::message::log::EpochStart;
use beam_wire::{Epoch, LogIndex, Name, Version};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::fs::{File, OpenOptions, TryLockError};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

/// The format that this version writes. Unlike format 1, it may have entries about databases other
/// than `default`.
pub const FORMAT: u32 = 2;

const MANIFEST: &str = "manifest.json";
const LOCK: &str = "lock";

/// The content of a backup. The file is `{"manifest": {..}, "blake3": ".."}`, with the hash of the
/// manifest's compact JSON.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Manifest {
    /// See [`FORMAT`].
    pub format: u32,
    /// The cluster.
    pub cluster: Name,
    /// The start of each epoch that has entries in the backup, except for the first epoch.
    pub epochs: Vec<EpochStart>,
    /// The first entry. Earlier ones had been truncated when the backup began.
    pub first: LogIndex,
    /// In order, without gaps.
    pub chunks: Vec<ChunkRecord>,
}

/// A file of entries.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ChunkRecord {
    /// The name of the file in the directory.
    pub file: String,
    /// The first entry of the file.
    pub first: LogIndex,
    /// The last entry of the file.
    pub last: LogIndex,
    /// The size of the file.
    pub bytes: u64,
    /// The size of its entries before compression.
    pub entry_bytes: u64,
    /// Hash of the file, in hex.
    pub blake3: String,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Sealed<M> {
    manifest: M,
    blake3: String,
}

/// Why a directory can't be used as a backup.
#[derive(Debug, thiserror::Error)]
pub enum ManifestError {
    /// A file cannot be read or written.
    #[error("{}: {source}", .path.display())]
    Io {
        /// The file.
        path: PathBuf,
        /// The error of the operating system.
        source: io::Error,
    },
    /// The directory has no backup.
    #[error(
        "found no backup, because {} does not exist: name the directory that the backup was \
         written to",
        .path.join(MANIFEST).display()
    )]
    NoBackup {
        /// The directory that lacks its manifest.
        path: PathBuf,
    },
    /// The manifest is damaged.
    #[error("{}: {why}. The backup can't be read without this file: use another one", .path.display())]
    Damaged {
        /// The file.
        path: PathBuf,
        /// What is wrong.
        why: String,
    },
    /// The backup has an unsupported format.
    #[error("{} has format {found}, but this version of Beam reads formats up to {known}: use the version that wrote it", .path.display())]
    UnknownFormat {
        /// The file.
        path: PathBuf,
        /// The format of the backup.
        found: u32,
        /// The newest supported format.
        known: u32,
    },
    /// Another process uses the directory.
    #[error("{} is in use by another process", .path.display())]
    InUse {
        /// The directory.
        path: PathBuf,
    },
}

/// Names the file of an I/O error.
pub(super) fn at<T>(path: &Path, result: io::Result<T>) -> Result<T, ManifestError> {
    result.map_err(|source| ManifestError::Io { path: path.to_owned(), source })
}

impl Manifest {
    /// The manifest of a new backup that begins at an entry.
    pub fn new(cluster: Name, first: LogIndex) -> Manifest {
        Manifest { format: FORMAT, cluster, epochs: Vec::new(), first, chunks: Vec::new() }
    }

    /// Reads the manifest of a directory; none if there is none.
    pub fn load(directory: &Path) -> Result<Option<Manifest>, ManifestError> {
        let Some(manifest) = read_sealed::<Manifest>(directory, FORMAT)? else { return Ok(None) };
        let damaged = |why: String| ManifestError::Damaged { path: directory.join(MANIFEST), why };
        let mut next = manifest.first;
        for chunk in &manifest.chunks {
            if chunk.first != next || chunk.last < chunk.first {
                return Err(damaged(format!("{} does not begin at entry {next}", chunk.file)));
            }
            next = chunk.last.next();
        }
        Ok(Some(manifest))
    }

    /// Replaces the manifest of a directory, durably. Its chunks must be durable already.
    pub fn save(&self, directory: &Path) -> Result<(), ManifestError> {
        write_sealed(directory, self)
    }

    /// The newest entry.
    pub fn last(&self) -> Option<LogIndex> {
        self.chunks.last().map(|chunk| chunk.last)
    }

    /// The index of the entry that comes next.
    pub fn next(&self) -> LogIndex {
        self.last().map_or(self.first, LogIndex::next)
    }

    /// The index before the next one: that of the newest entry, also if the backup begins after it.
    pub fn end(&self) -> LogIndex {
        LogIndex(self.next().0.saturating_sub(1))
    }

    /// The newest version that can be restored.
    pub fn end_version(&self) -> Version {
        Version { epoch: self.epoch(), index: self.end() }
    }

    /// The epoch of the newest entry.
    pub fn epoch(&self) -> Epoch {
        self.epochs.last().map_or(Epoch(1), |began| began.epoch)
    }
}

/// Reads the manifest of a directory, if there is one; it must not be of a newer format.
pub(super) fn read_sealed<M: Serialize + DeserializeOwned>(
    directory: &Path,
    format: u32,
) -> Result<Option<M>, ManifestError> {
    let path = directory.join(MANIFEST);
    let bytes = match beam_disk::uncached::read(&path) {
        Ok(bytes) => bytes,
        Err(e) if matches!(e.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => {
            return Ok(None);
        }
        Err(e) => return at(&path, Err(e)),
    };
    let damaged = |why: String| ManifestError::Damaged { path: path.clone(), why };
    let json: serde_json::Value =
        serde_json::from_slice(&bytes).map_err(|e| damaged(e.to_string()))?;
    if let Some(found) =
        json["manifest"]["format"].as_u64().filter(|found| !(1..=u64::from(format)).contains(found))
    {
        let found = u32::try_from(found).unwrap_or(u32::MAX);
        return Err(ManifestError::UnknownFormat { path, found, known: format });
    }
    let Sealed { manifest, blake3 } =
        serde_json::from_value::<Sealed<M>>(json).map_err(|e| damaged(e.to_string()))?;
    if hash(&manifest) != blake3 {
        return Err(damaged("its checksum is wrong".into()));
    }
    Ok(Some(manifest))
}

/// Replaces the manifest of a directory, durably. Its files must be durable already.
pub(super) fn write_sealed<M: Serialize>(
    directory: &Path,
    manifest: &M,
) -> Result<(), ManifestError> {
    let sealed = Sealed { blake3: hash(manifest), manifest };
    let text = serde_json::to_string_pretty(&sealed).expect("our structs serialize");
    sync_directory(directory)?;
    let path = directory.join(MANIFEST);
    at(&path, files::replace(&path, text.as_bytes(), files::PRIVATE, Writers::One))
}

fn hash(manifest: &impl Serialize) -> String {
    let text = serde_json::to_string(manifest).expect("our structs serialize");
    blake3::hash(text.as_bytes()).to_hex().to_string()
}

/// Writes and syncs a file.
pub(super) fn write_file(path: &Path, bytes: &[u8]) -> Result<(), ManifestError> {
    let mut file = at(path, private::create_file(path))?;
    at(path, file.write_all(bytes))?;
    at(path, file.sync_all())
}

/// Syncs a directory.
pub(super) fn sync_directory(path: &Path) -> Result<(), ManifestError> {
    at(path, files::sync_directory(path))
}

/// The exclusive lock of a backup directory.
#[derive(Debug)]
pub struct Locked {
    _lock: File,
}

impl Locked {
    /// Locks the directory.
    pub fn take(directory: &Path) -> Result<Locked, ManifestError> {
        let path = directory.join(LOCK);
        let lock = at(
            &path,
            OpenOptions::new()
                .create(true)
                .truncate(false)
                .write(true)
                .mode(files::PRIVATE)
                .open(&path),
        )?;
        match lock.try_lock() {
            Ok(()) => Ok(Locked { _lock: lock }),
            Err(TryLockError::WouldBlock) => {
                Err(ManifestError::InUse { path: directory.to_owned() })
            }
            Err(TryLockError::Error(e)) => at(&path, Err(e)),
        }
    }
}
