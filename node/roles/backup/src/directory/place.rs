//! `place.json`: the last entry of a log's backup, which the log must have for the backup to be
//! continued.
//!
//! It is written after the manifest. Older releases do not write it, and an interrupted run leaves
//! it behind: then the backup's last entry with data is the proof.

use super::chunk;
use super::manifest::{Manifest, ManifestError, at};
use beam_wire::env::files::{self, Writers};
use beam_wire::message::log::{LogIdentity, Place, Proposed};
use beam_wire::{LogIndex, Version};
use std::path::Path;
use std::{fs, io};

const FILE: &str = "place.json";

/// The last entry of a backup; none if it has no entries.
pub fn of(directory: &Path, manifest: &Manifest) -> Result<Option<Place>, ManifestError> {
    let Some(record) = manifest.chunks.last() else { return Ok(None) };
    let version = Version { epoch: manifest.epoch(), index: record.last };
    let saved = load(directory)?;
    if let Some(saved) = saved.filter(|saved| saved.version.index == version.index) {
        return Ok(Some(saved));
    }
    let damaged = |why| ManifestError::Damaged { path: directory.join(&record.file), why };
    let entries = chunk::read(directory, record).map_err(damaged)?;
    let indexes = (record.first.0..).map(LogIndex);
    let proposed =
        indexes.zip(&entries).filter_map(|(index, entry)| Proposed::of(index, entry)).last();
    Ok(Some(Place { log: saved.and_then(|saved| saved.log), proposed, ..Place::of(version) }))
}

/// The log that a backup is of, if it knows that.
pub fn log_of(directory: &Path) -> Result<Option<LogIdentity>, ManifestError> {
    Ok(load(directory)?.and_then(|place| place.log))
}

/// Replaces the file, durably.
pub fn save(directory: &Path, place: &Place) -> Result<(), ManifestError> {
    let text = serde_json::to_string_pretty(place).expect("our structs serialize");
    let path = directory.join(FILE);
    at(&path, files::replace(&path, text.as_bytes(), files::PRIVATE, Writers::One))
}

fn load(directory: &Path) -> Result<Option<Place>, ManifestError> {
    let path = directory.join(FILE);
    let text = match fs::read(&path) {
        Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(None),
        read => at(&path, read)?,
    };
    let invalid = |e| {
        io::Error::new(
            io::ErrorKind::InvalidData,
            format!("{e}: remove this file, the backup is whole without it"),
        )
    };
    at(&path, serde_json::from_slice(&text).map_err(invalid))
}
