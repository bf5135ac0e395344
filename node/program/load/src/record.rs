//! Remembers how far a load is, so that the same command goes on there after an interruption.
//!
//! The record is a small file for each command in the user's state directory, replaced at least
//! every second and removed when all is loaded. It is a hint, never needed for correctness: blank
//! nodes keep their labels when a file is loaded again, so that facts that are sent twice are
//! stored once. Before a record is used, two checks protect from skipping facts that are missing:
//! the log still has the load's newest transaction, and the database one of its facts; and the file
//! still begins with the same facts.

use beam_client::{Client, ClientError};
use beam_client_core::{LoadId, Proof};
use beam_rdf::batch::FactPosition;
use beam_rdf::write::text;
use beam_wire::env::files::{self, Writers};
use beam_wire::message::api::Shape;
use beam_wire::own::own_statement;
use beam_wire::{Code, Epoch, LogIndex, Position, Term, Version};
use serde::{Deserialize, Serialize};
use std::fs;
use std::io::{self};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// How far a load is.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record {
    /// The number of files that are loaded completely.
    pub files: usize,
    /// The [`FilesHash`] of the files that are loaded completely.
    pub files_hash: String,
    /// The number of facts of the next file that are loaded.
    pub facts: u64,
    /// [`FactPosition::hash`] of them.
    pub facts_hash: String,
    /// The number in the labels of its blank nodes, if it has any.
    pub file_number: Option<u64>,
    /// The epoch and index of a version that includes all facts.
    pub version: Option<(u64, u64)>,
    /// The proof of their transactions. The records of 0.3.0 have none.
    pub proof: Option<Proof>,
    /// A query for one of them.
    pub ask: Option<String>,
    /// The name of the load in the history, which the rest of it gets, too.
    pub load: Option<LoadId>,
    /// That load also has earlier files, which the job no longer names.
    #[serde(default)]
    pub has_other_files: bool,
    /// The next file, if blank nodes of it are loaded.
    pub begun: Option<Begun>,
}

/// A file of which a part with blank nodes is loaded.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Begun {
    /// The canonical path of the file.
    path: String,
    /// The size of the file and the time of its last change.
    status: (u64, SystemTime),
    /// The label of one of those nodes.
    pub node: String,
}

impl Begun {
    /// The file as it is now; none if it has no name on this machine.
    pub fn new(path: &Path, node: String) -> Option<Begun> {
        let metadata = fs::metadata(path).ok()?;
        let path = path.canonicalize().ok()?.to_string_lossy().into_owned();
        Some(Begun { path, status: (metadata.len(), metadata.modified().ok()?), node })
    }

    /// Whether this is the same file after a change.
    pub fn has_become(&self, path: &Path) -> bool {
        let now = Begun::new(path, String::new());
        now.is_some_and(|now| now.path == self.path && now.status != self.status)
    }
}

impl Record {
    /// Notes that the facts of the current file before `mark` are in the database at `version`.
    pub fn reach(&mut self, mark: &FactPosition, version: Option<Version>) {
        (self.facts, self.facts_hash) = (mark.facts, mark.hash.clone());
        self.version = self.version.max(version.map(|version| (version.epoch.0, version.index.0)));
        self.ask = ask(mark).or(self.ask.take());
    }

    /// Notes that the first files are loaded completely. `known` has some of them from the call
    /// before, and gets the others.
    pub fn complete(&mut self, files: &[PathBuf], known: &mut FilesHash) -> io::Result<()> {
        self.files_hash = known.extend_to(files)?;
        self.files = files.len();
        self.restart_file();
        Ok(())
    }

    /// Notes that nothing of the next file is loaded.
    pub fn restart_file(&mut self) {
        self.facts = 0;
        self.facts_hash.clear();
        self.file_number = None;
        self.begun = None;
    }

    /// The proof of all that is loaded; none if nothing is.
    pub fn proof(&self) -> Option<Proof> {
        self.proof.clone().or(self.version().map(Proof::of))
    }

    fn version(&self) -> Option<Version> {
        self.version.map(|(epoch, index)| Version { epoch: Epoch(epoch), index: LogIndex(index) })
    }

    /// Whether the files that were loaded completely are still the first of these, and unchanged.
    pub fn begins(&self, files: &[PathBuf]) -> bool {
        let first = files.get(..self.files);
        first.is_some_and(|first| {
            FilesHash::default()
                .extend_to(first)
                .is_ok_and(|hash| hash == self.files_hash || first.is_empty())
        })
    }

    /// Whether the database still has what was loaded. It has not after a recovery that lost it, on
    /// disks that were put back, or if this is another database.
    ///
    /// # Errors
    /// If the cluster can't answer.
    pub async fn is_in(&self, client: &Client) -> Result<bool, ClientError> {
        let (Some(version), Some(proof), Some(ask)) = (self.version(), self.proof(), &self.ask)
        else {
            return Ok(false);
        };
        let asking = async {
            client.confirm(proof, Duration::ZERO).await?;
            client.query_all(&own_statement(ask), Position::AtLeast(version)).await
        };
        match asking.await {
            Ok(answer) => Ok(answer.shape == Shape::Boolean(true)),
            Err(error) if matches!(error.code(), Some(Code::Ahead | Code::WrongEpoch)) => Ok(false),
            Err(error) => Err(error),
        }
    }
}

/// Asks for a fact of the batch. Blank nodes match any node.
fn ask(mark: &FactPosition) -> Option<String> {
    let [subject, predicate, object] = mark.sample.fact.each_ref().map(text);
    let fact = format!("{} {} {}", subject.ok()?, predicate.ok()?, object.ok()?);
    let pattern = match &mark.sample.graph {
        None => fact,
        Some(Term::Blank(_)) => format!("GRAPH ?graph {{ {fact} }}"),
        Some(graph) => format!("GRAPH {} {{ {fact} }}", text(graph).ok()?),
    };
    // Another fact will do as well.
    Some(format!("ASK {{ {pattern} }}")).filter(|query| query.len() < 4096)
}

/// A hash of the names, sizes and times of change of the first files of a load.
#[derive(Default)]
pub struct FilesHash {
    hasher: blake3::Hasher,
    count: usize,
}

impl FilesHash {
    /// The hash of these files, which begin with those that it has so far.
    fn extend_to(&mut self, files: &[PathBuf]) -> io::Result<String> {
        for file in files.iter().skip(self.count) {
            let metadata = fs::metadata(file)?;
            let changed = metadata.modified()?.duration_since(UNIX_EPOCH).unwrap_or_default();
            self.hasher.update(file.as_os_str().as_encoded_bytes()).update(&[0]);
            self.hasher
                .update(&metadata.len().to_le_bytes())
                .update(&changed.as_nanos().to_le_bytes());
            self.count += 1;
        }
        Ok(self.hasher.finalize().to_hex().to_string())
    }
}

/// Where the record of a command is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordFile(PathBuf);

impl RecordFile {
    /// The record of the command with these arguments, in the state directory of the user. None if
    /// the user has no such directory.
    pub fn of_command(arguments: &str) -> Option<RecordFile> {
        Some(RecordFile::new(&directory()?, arguments))
    }

    /// The records of all interrupted commands of the user.
    pub(crate) fn all() -> impl Iterator<Item = RecordFile> {
        let entries = directory().and_then(|directory| fs::read_dir(directory).ok());
        entries.into_iter().flatten().flatten().map(|entry| RecordFile(entry.path()))
    }

    fn new(directory: &Path, arguments: &str) -> RecordFile {
        let name = &blake3::hash(arguments.as_bytes()).to_hex()[..32];
        RecordFile(directory.join(format!("{name}.json")))
    }

    /// The record of an interrupted load.
    ///
    /// # Errors
    /// If it exists, but can't be read.
    pub(crate) fn read(&self) -> io::Result<Option<Record>> {
        match fs::read(&self.0) {
            Ok(bytes) => Ok(Some(serde_json::from_slice(&bytes)?)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Replaces the record.
    ///
    /// # Errors
    /// If it can't be written. The old one stays.
    pub(crate) fn write(&self, record: &Record) -> io::Result<()> {
        fs::create_dir_all(files::directory_of(&self.0))?;
        files::replace(
            &self.0,
            &serde_json::to_vec_pretty(record)?,
            files::PRIVATE,
            Writers::Several,
        )
    }

    /// Removes the record.
    ///
    /// # Errors
    /// If it exists and can't be removed.
    pub(crate) fn remove(&self) -> io::Result<()> {
        match fs::remove_file(&self.0) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            _ => Ok(()),
        }
    }
}

/// The directory of the records: `$XDG_STATE_HOME/beam/loads`, by default below `~/.local/state`.
fn directory() -> Option<PathBuf> {
    let absolute =
        |name| std::env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute());
    let state =
        absolute("XDG_STATE_HOME").or_else(|| Some(absolute("HOME")?.join(".local/state")))?;
    Some(state.join("beam/loads"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use beam_rdf::read::Quad;

    fn mark(facts: u64, object: Term, graph: Option<Term>) -> FactPosition {
        let iri = |text: &str| Term::Iri(text.into());
        let sample = Quad { fact: [Term::Blank("0f-1".into()), iri("x:p"), object], graph };
        FactPosition { file: 0, facts, hash: format!("hash of {facts}"), sample, node: None }
    }

    #[test]
    fn records_are_kept_until_they_are_removed() {
        let home = tempfile::tempdir().unwrap();
        let file = RecordFile::new(&home.path().join("beam/loads"), "a.nt");
        assert_eq!(file.read().unwrap(), None);
        let mut record = Record::default();
        let version = |index| Some(Version { epoch: Epoch(1), index: LogIndex(index) });
        record.reach(&mark(2000, Term::string("a\"b"), None), version(9));
        record.reach(&mark(4000, Term::string("x".repeat(5000)), None), version(7));
        assert_eq!((record.facts, record.version), (4000, Some((1, 9))));
        assert_eq!(
            record.ask.as_deref(),
            Some("ASK { _:0f-1 <x:p> \"a\\\"b\" }"),
            "a short fact is kept"
        );
        file.write(&record).unwrap();
        assert_eq!(file.read().unwrap(), Some(record));
        assert_eq!(RecordFile::new(home.path(), "b.nt").read().unwrap(), None);
        file.remove().unwrap();
        file.remove().unwrap();
        assert_eq!(file.read().unwrap(), None);
    }

    #[test]
    fn the_graph_is_asked_for() {
        let ask = |graph| ask(&mark(1, Term::Iri("x:o".into()), Some(graph))).unwrap();
        assert_eq!(ask(Term::Iri("x:g".into())), "ASK { GRAPH <x:g> { _:0f-1 <x:p> <x:o> } }");
        assert_eq!(ask(Term::Blank("g".into())), "ASK { GRAPH ?graph { _:0f-1 <x:p> <x:o> } }");
    }

    #[test]
    fn complete_files_must_be_unchanged() {
        let home = tempfile::tempdir().unwrap();
        let files = ["a.nt", "b.nt", "c.nt"].map(|name| home.path().join(name)).to_vec();
        files.iter().for_each(|file| fs::write(file, "").unwrap());
        let mut record = Record::default();
        assert!(record.begins(&files));
        record.reach(&mark(7, Term::string("x"), None), None);
        let mut known = FilesHash::default();
        (1..=2).for_each(|count| record.complete(&files[..count], &mut known).unwrap());
        assert_eq!((record.files, record.facts), (2, 0));
        assert!(record.ask.is_some() && record.begins(&files) && record.begins(&files[..2]));
        assert!(!record.begins(&files[..1]) && !record.begins(&files[1..]));
        fs::write(&files[2], "changed").unwrap();
        assert!(record.begins(&files));
        fs::write(&files[1], "changed").unwrap();
        assert!(!record.begins(&files));
    }
}
