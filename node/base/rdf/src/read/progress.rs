//! What other threads may know of a file while it is read.

use crate::prefixes::is_prefix;
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read, Seek, SeekFrom};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// The prefixes that are kept of one file. Large ontologies declare up to a hundred.
const PREFIXES_MAX: usize = 256;
/// The name and the namespace of a prefix that is kept, together.
const PREFIX_BYTES_MAX: usize = 512;
/// Enough for a warning.
const UNDEFINED_KEYS_MAX: usize = 10;
/// Enough to say what is wrong with a file.
const WARNINGS_MAX: usize = 10;
/// Enough for a note.
const OTHER_MEMBERS_MAX: usize = 10;

/// The files of an archive that are no RDF.
#[derive(Clone, Debug, Default)]
pub struct OtherMembers {
    /// The first 10 of them, each after the name of the archive.
    pub names: Vec<String>,
    /// The number of all of them.
    pub count: u64,
}

/// How much of a file was read, and what was found.
#[derive(Clone, Debug, Default)]
pub struct Progress(Arc<Inner>);

#[derive(Debug, Default)]
struct Inner {
    bytes: AtomicU64,
    has_relative_iris: AtomicBool,
    is_only_context: AtomicBool,
    is_no_rdf: AtomicBool,
    prefixes: Mutex<BTreeMap<String, String>>,
    undefined_keys: Mutex<BTreeSet<String>>,
    warnings: Mutex<BTreeSet<String>>,
    other_members: Mutex<OtherMembers>,
    empty_member: Mutex<Option<String>>,
}

impl Progress {
    /// Bytes read so far, before decompression.
    pub fn bytes(&self) -> u64 {
        self.0.bytes.load(Relaxed)
    }

    /// Whether IRIs were relative to the file's own URL.
    pub fn has_relative_iris(&self) -> bool {
        self.0.has_relative_iris.load(Relaxed)
    }

    /// The names and namespaces that the file has declared so far, by name: the first 256 that
    /// Turtle could declare, of at most 512 bytes.
    pub fn prefixes(&self) -> Vec<(String, String)> {
        locked(&self.0.prefixes).clone().into_iter().collect()
    }

    /// The first 10 keys of a JSON-LD document that were ignored, because no context defines them.
    pub fn ignored_keys(&self) -> Vec<String> {
        locked(&self.0.undefined_keys).iter().cloned().collect()
    }

    /// The first 10 things that were read as the standards say, but perhaps not as the author has
    /// meant them.
    pub fn warnings(&self) -> Vec<String> {
        let keys = Vec::from_iter(self.ignored_keys().iter().map(|key| format!("{key:?}")));
        let of_keys = (!keys.is_empty()).then(|| {
            format!(
                "keys and names that have no meaning in this JSON-LD were skipped with their \
                 values: {}",
                keys.join(", ")
            )
        });
        of_keys.into_iter().chain(locked(&self.0.warnings).iter().cloned()).collect()
    }

    /// Whether the file is a JSON-LD context for other files. It has no facts, and does not stand
    /// for an empty graph.
    pub fn is_only_context(&self) -> bool {
        self.0.is_only_context.load(Relaxed)
    }

    /// The files of an archive that were passed over so far.
    pub fn other_members(&self) -> OtherMembers {
        locked(&self.0.other_members).clone()
    }

    /// The first member of an archive that has the name of an RDF file, and no content.
    pub fn empty_member(&self) -> Option<String> {
        locked(&self.0.empty_member).clone()
    }

    pub(super) fn found_empty_member(&self, name: String) {
        locked(&self.0.empty_member).get_or_insert(name);
    }

    /// Whether the file was refused because it is something else, and not because it is damaged.
    pub(super) fn is_no_rdf(&self) -> bool {
        self.0.is_no_rdf.load(Relaxed)
    }

    pub(super) fn found_no_rdf(&self) {
        self.0.is_no_rdf.store(true, Relaxed);
    }

    pub(super) fn found_other_member(&self, name: String) {
        let mut others = locked(&self.0.other_members);
        others.count += 1;
        if others.names.len() < OTHER_MEMBERS_MAX {
            others.names.push(name);
        }
    }

    pub(super) fn found_prefix(&self, name: &str, namespace: &str) {
        let mut prefixes = locked(&self.0.prefixes);
        let fits =
            prefixes.len() < PREFIXES_MAX && name.len() + namespace.len() <= PREFIX_BYTES_MAX;
        if fits && !prefixes.contains_key(name) && is_prefix(name, namespace) {
            prefixes.insert(name.to_owned(), namespace.to_owned());
        }
    }

    pub(super) fn found_undefined_key(&self, key: &str) {
        let mut keys = locked(&self.0.undefined_keys);
        if keys.len() < UNDEFINED_KEYS_MAX && !keys.contains(key) {
            keys.insert(key.to_owned());
        }
    }

    pub(super) fn warn(&self, message: String) {
        let mut warnings = locked(&self.0.warnings);
        if warnings.len() < WARNINGS_MAX {
            warnings.insert(message);
        }
    }

    pub(super) fn found_only_context(&self) {
        self.0.is_only_context.store(true, Relaxed);
    }

    pub(super) fn found_relative_iris(&self) {
        self.0.has_relative_iris.store(true, Relaxed);
    }

    pub(super) fn count<R: Read>(&self, input: R) -> Counting<R> {
        Counting { input, progress: self.clone() }
    }
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

pub(super) struct Counting<R> {
    input: R,
    progress: Progress,
}

impl<R: Read> Read for Counting<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.input.read(buffer)?;
        self.progress.0.bytes.fetch_add(count as u64, Relaxed);
        Ok(count)
    }
}

impl<R: Seek> Seek for Counting<R> {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        self.input.seek(to)
    }
}
