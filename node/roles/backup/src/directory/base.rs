//! The base of a database backup: all facts and terms at one version, the catalog, and the verdict
//! state, in files.
//!
//! It is copied by the same code as a new replica ([`CopyDestination`]), for all ranges. Live facts
//! and terms are segments, other pieces compressed postcard. The manifest has the hash of each, and
//! the progress of the copy. Facts are stored once, by subject; other orders and partitionings are
//! derived from them. After an interrupted copy, a piece may exist twice.

use super::chunk::{read_hashed, read_packed, write_hashed, write_packed};
use super::manifest::{ManifestError, at, read_sealed, write_sealed};
use super::segment;
use beam_disk::private;
use beam_remote::copy::progress::Unfinished;
use beam_remote::copy::target::{CopyDestination, FactVersion};
use beam_view::verdicts::checkpoint::version_among;
use beam_view::verdicts::evict::first_evicted_among;
use beam_wire::database::{Catalog, DatabaseId};
use beam_wire::message::view::Served;
use beam_wire::{LogIndex, Name, Range, Space, TermId, Version, codec};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard};

/// The newest format that this version reads. Format 1 has no segments, and only format 3 has
/// databases other than `default`.
pub const FORMAT: u32 = 3;

/// All facts and all terms.
pub const EVERYTHING: [Served; 2] = [
    Served { space: Space::Subject, range: Range::ALL },
    Served { space: Space::Term, range: Range::ALL },
];

/// The manifest is written after this many pieces, so that an interrupted backup copies no more
/// than these again.
const UNLISTED_MAX: usize = 8;

/// The manifest of a base.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BaseManifest {
    /// See [`FORMAT`].
    pub format: u32,
    /// The cluster.
    pub cluster: Name,
    /// The log is needed after this version: that of the verdict state, or the one before its first
    /// evicted part.
    pub checkpoint: Option<Version>,
    /// Set when the base is complete.
    pub whole: Option<Whole>,
    /// The copy in progress.
    pub unfinished: Option<Unfinished>,
    /// The files, in the order in which they were written.
    pub pieces: Vec<PieceRecord>,
    /// No log node had the entries up to its version. It restores to that version only, and cannot
    /// be extended.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub without_log: bool,
    /// The databases at its version, with the dropped ones.
    #[serde(default, skip_serializing_if = "Catalog::has_only_default")]
    pub catalog: Catalog,
    /// The databases whose history is shorter than [`Whole::oldest`] says: facts that were deleted
    /// at or before these indexes may be missing.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub oldest: BTreeMap<DatabaseId, LogIndex>,
}

/// The version of a complete base.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Whole {
    /// The version.
    pub at: Version,
    /// Facts that were deleted at or before this index may be missing.
    pub oldest: LogIndex,
}

/// A file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PieceRecord {
    /// The name of the file in the directory.
    pub file: String,
    /// The kind of its content.
    pub of: Kind,
    /// The number of records.
    pub records: u64,
    /// The size in bytes.
    pub bytes: u64,
    /// Hash of the file, in hex.
    pub blake3: String,
    /// The database of its facts or terms.
    #[serde(default, skip_serializing_if = "is_default")]
    pub database: DatabaseId,
}

fn is_default(database: &DatabaseId) -> bool {
    database.is_default()
}

/// The kind of content of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    /// Pieces of the verdict state.
    Checkpoint,
    /// Versions of facts.
    Facts,
    /// Terms.
    Terms,
}

/// The content of a file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Piece {
    /// Keys and values of the verdict state.
    Checkpoint(Vec<(Bytes, Bytes)>),
    /// Versions of facts.
    Facts(Vec<FactVersion>),
    /// Terms by id, each in postcard.
    Terms(Vec<(TermId, Bytes)>),
}

impl BaseManifest {
    /// Reads the manifest of a directory; none if there is none.
    pub fn load(directory: &Path) -> Result<Option<BaseManifest>, ManifestError> {
        read_sealed(directory, FORMAT)
    }
}

/// Reads a piece. The error says what is wrong with the file.
pub fn read(directory: &Path, record: &PieceRecord) -> Result<Piece, String> {
    let path = directory.join(&record.file);
    let piece = match record.file.ends_with(SEGMENT) {
        true => segment::read(read_hashed(&path, record.bytes, &record.blake3)?)
            .map_err(|e| e.to_string())?,
        false => codec::decode(&read_packed(&path, record.bytes, &record.blake3)?)
            .map_err(|e| e.to_string())?,
    };
    match (piece.kind(), piece.records()) == (record.of, record.records) {
        true => Ok(piece),
        false => Err(format!(
            "it holds {} records of {:?}, not {} of {:?}",
            piece.records(),
            piece.kind(),
            record.records,
            record.of
        )),
    }
}

impl Piece {
    fn kind(&self) -> Kind {
        match self {
            Piece::Checkpoint(_) => Kind::Checkpoint,
            Piece::Facts(_) => Kind::Facts,
            Piece::Terms(_) => Kind::Terms,
        }
    }

    fn records(&self) -> u64 {
        let records = match self {
            Piece::Checkpoint(pieces) => pieces.len(),
            Piece::Facts(facts) => facts.len(),
            Piece::Terms(terms) => terms.len(),
        };
        records as u64
    }
}

/// A base that is being written. Clones share it.
#[derive(Clone)]
pub struct Base {
    shared: Arc<Shared>,
    /// The database of the rows that this handle adds.
    database: DatabaseId,
}

struct Shared {
    directory: PathBuf,
    state: Mutex<State>,
}

struct State {
    manifest: BaseManifest,
    next_file: u64,
    unlisted: usize,
}

impl Base {
    /// Opens the base of a directory, or creates one.
    pub fn open(directory: &Path, cluster: &Name) -> Result<Base, ManifestError> {
        at(directory, private::create_directory(directory))?;
        let new = || BaseManifest {
            format: FORMAT,
            cluster: cluster.clone(),
            checkpoint: None,
            whole: None,
            unfinished: None,
            pieces: Vec::new(),
            without_log: false,
            catalog: Catalog::default(),
            oldest: BTreeMap::new(),
        };
        let manifest = BaseManifest::load(directory)?.unwrap_or_else(new);
        // Files that an interrupted backup did not list are overwritten, or removed at the end.
        let listed = manifest.pieces.iter().filter_map(|piece| number_of(&piece.file)).max();
        let state = State { manifest, next_file: listed.map_or(0, |last| last + 1), unlisted: 0 };
        let shared = Arc::new(Shared { directory: directory.to_owned(), state: Mutex::new(state) });
        Ok(Base { shared, database: DatabaseId::DEFAULT })
    }

    /// The current manifest.
    pub fn manifest(&self) -> BaseManifest {
        self.state().manifest.clone()
    }

    /// Notes that it is [without log](BaseManifest::without_log).
    pub fn end_without_log(&self) -> Result<(), ManifestError> {
        let mut state = self.state();
        state.manifest.without_log = true;
        self.save(&mut state)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.shared.state.lock().expect("nothing panics while it holds this")
    }

    fn add(&self, piece: Piece) -> Result<(), ManifestError> {
        let number = {
            let mut state = self.state();
            state.next_file += 1;
            state.next_file - 1
        };
        let directory = &self.shared.directory;
        let segment = at(directory, segment::write(&piece).map_err(std::io::Error::other))?;
        let file =
            format!("{PREFIX}{number:08}{}", if segment.is_some() { SEGMENT } else { PACKED });
        let (bytes, blake3) = match segment {
            Some(segment) => write_hashed(&directory.join(&file), &segment)?,
            None => write_packed(&directory.join(&file), &codec::encode(&piece))?,
        };
        let record = PieceRecord {
            file,
            of: piece.kind(),
            records: piece.records(),
            bytes,
            blake3,
            database: self.database,
        };
        let mut state = self.state();
        // An older release may have begun this base.
        state.manifest.format = FORMAT;
        state.manifest.pieces.push(record);
        state.unlisted += 1;
        Ok(())
    }

    fn save(&self, state: &mut State) -> Result<(), ManifestError> {
        state.unlisted = 0;
        write_sealed(&self.shared.directory, &state.manifest)
    }
}

const PREFIX: &str = "base-";
const PACKED: &str = ".zst";
const SEGMENT: &str = ".segment";

fn number_of(file: &str) -> Option<u64> {
    file.strip_suffix(PACKED).or(file.strip_suffix(SEGMENT))?.strip_prefix(PREFIX)?.parse().ok()
}

impl CopyDestination for Base {
    type Error = ManifestError;

    fn unfinished_copy(&self) -> Result<Option<Unfinished>, ManifestError> {
        Ok(self.state().manifest.unfinished.clone())
    }

    fn save_unfinished_copy(&self, noted: &Unfinished) -> Result<(), ManifestError> {
        let mut state = self.state();
        let begins = state.manifest.unfinished.replace(noted.clone()).is_none();
        if begins || state.unlisted >= UNLISTED_MAX { self.save(&mut state) } else { Ok(()) }
    }

    fn remove_checkpoint(&self) -> Result<(), ManifestError> {
        let mut state = self.state();
        state.manifest.checkpoint = None;
        state.manifest.pieces.retain(|piece| piece.of != Kind::Checkpoint);
        Ok(())
    }

    fn put_checkpoint(&self, pieces: &[(Bytes, Bytes)]) -> Result<(), ManifestError> {
        let path = &self.shared.directory;
        let damaged = |e: beam_store::StorageError| ManifestError::Damaged {
            path: path.clone(),
            why: e.to_string(),
        };
        let version = version_among(pieces).map_err(damaged)?;
        self.add(Piece::Checkpoint(pieces.to_vec()))?;
        let mut state = self.state();
        state.manifest.checkpoint = version.or(state.manifest.checkpoint);
        if let (Some(checkpoint), Some(evicted)) =
            (&mut state.manifest.checkpoint, first_evicted_among(pieces))
        {
            checkpoint.index = checkpoint.index.min(LogIndex(evicted.0.saturating_sub(1)));
        }
        Ok(())
    }

    fn put_catalog(&self, catalog: Catalog) -> Result<(), ManifestError> {
        let mut state = self.state();
        state.manifest.format = FORMAT;
        state.manifest.catalog = catalog;
        self.save(&mut state)
    }

    fn for_database(&self, database: DatabaseId) -> Base {
        Base { shared: self.shared.clone(), database }
    }

    fn put_oldest(&self, oldest: LogIndex) -> Result<(), ManifestError> {
        let mut state = self.state();
        let known = state.manifest.oldest.entry(self.database).or_default();
        *known = oldest.max(*known);
        Ok(())
    }

    fn put(
        &self,
        _: Space,
        facts: &[FactVersion],
        mut terms: Vec<(TermId, Bytes)>,
    ) -> Result<(), ManifestError> {
        let (live, past): (Vec<_>, _) =
            facts.iter().copied().partition(|(_, _, deleted)| deleted.is_none());
        for mut facts in [live, past].into_iter().filter(|facts| !facts.is_empty()) {
            facts.sort_unstable();
            facts.dedup();
            self.add(Piece::Facts(facts))?;
        }
        if !terms.is_empty() {
            terms.sort_unstable();
            terms.dedup();
            self.add(Piece::Terms(terms))?;
        }
        Ok(())
    }

    fn finish_copy(&self, version: Version, oldest: LogIndex) -> Result<(), ManifestError> {
        let directory = &self.shared.directory;
        let mut state = self.state();
        state.manifest.unfinished = None;
        state.manifest.oldest.retain(|_, of_one| *of_one > oldest);
        state.manifest.whole = Some(Whole { at: version, oldest });
        self.save(&mut state)?;
        let listed =
            BTreeSet::from_iter(state.manifest.pieces.iter().map(|piece| piece.file.as_str()));
        for entry in at(directory, fs::read_dir(directory))? {
            let entry = at(directory, entry)?;
            let name = entry.file_name().to_string_lossy().into_owned();
            if number_of(&name).is_some() && !listed.contains(name.as_str()) {
                at(&entry.path(), fs::remove_file(entry.path()))?;
            }
        }
        Ok(())
    }
}
