//! The order of the files of a log, and whether those before a position are still the ones that
//! were applied.
//!
//! Most of Jena's policies give each new file a later name, such as `log-2027-01-02` or `log.0007`.
//! The policy `shift` always writes to `log`, and renames older files to `log.001`, `log.002` and
//! so on. So does logrotate, which may also compress them.

use anyhow::{Context, Result};
use beam_rdf::format::Compression;
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::ffi::OsString;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// The ends of the names of files that their writers will rename.
const UNFINISHED: [&str; 3] = [".tmp", ".part", "~"];

/// A longer number at the end of a name is a date, and counts no shifts.
const SHIFT_DIGITS_MAX: usize = 5;

/// So many files before a position are remembered one by one. A position must fit into 2 KiB.
const REMEMBERED_MAX: usize = 48;

/// The files in the order of their patches.
pub struct Listing {
    pub entries: Vec<Entry>,
    pub order: Order,
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Order {
    ByName,
    /// The files change their names, and the highest number is the oldest.
    Shifted,
}

pub struct Entry {
    pub path: PathBuf,
    pub name: String,
    pub bytes: u64,
    pub inode: u64,
}

/// The files before a position, without the empty ones.
#[derive(Clone, Serialize, Deserialize)]
pub struct Earlier {
    /// The [key](Listing::key) and the size of each of the newest.
    newest: Vec<(u32, u64)>,
    older_files: usize,
    older_bytes: u64,
}

impl Listing {
    /// Lists a directory, or one file. `at` is the name and the order of the file that has the
    /// position.
    pub fn of(path: &Path, at: Option<(&str, Order)>) -> Result<Listing> {
        let unreadable = || format!("cannot read {}", path.display());
        if !path.is_dir() {
            let entry = Entry::of(path.to_owned()).with_context(unreadable)?;
            let entry = entry.with_context(|| {
                format!("{} is no regular file, so it has no position", path.display())
            })?;
            return Ok(Listing { entries: vec![entry], order: Order::ByName });
        }

        let mut entries = Vec::new();
        for name in names(path).with_context(unreadable)? {
            match Entry::of(path.join(name)) {
                Ok(entry) => entries.extend(entry),
                // The file was renamed or deleted just now.
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) => return Err(error).with_context(unreadable),
            }
        }

        // Between a shift and the creation of the next file, only the position has the name without
        // a number.
        let mut bases = entries
            .first()
            .map(|first| first.name.as_str())
            .into_iter()
            .chain(at.map(|(name, _)| name));
        let is_base = |base: &str| {
            let mut others = entries.iter().filter(|entry| entry.name != base).peekable();
            others.peek().is_some()
                && others.all(|entry| shifts_of(&entry.name).is_some_and(|(own, _)| own == base))
        };
        if !bases.any(is_base) && at.is_none_or(|(_, order)| order == Order::ByName) {
            return Ok(Listing { entries, order: Order::ByName });
        }
        entries.sort_by_key(|entry| Reverse(shifts_of(&entry.name).map(|(_, shifts)| shifts)));
        Ok(Listing { entries, order: Order::Shifted })
    }

    pub fn has_files_of(&self, other: &Listing) -> bool {
        let [own, other] = [self, other]
            .map(|listing| listing.entries.iter().map(|entry| (&entry.name, entry.inode)));
        own.eq(other)
    }

    /// A file and its compressed copy, as they exist while gzip runs.
    pub fn copies(&self) -> Option<[&str; 2]> {
        let names = self.names();
        let mut pairs = names.iter().map(|name| [Compression::of_name(name).0, *name]);
        pairs.find(|[plain, name]| plain != name && names.contains(plain))
    }

    /// Two files such as `log` and `log-20270102`. The shorter name comes first, but is probably
    /// that of the newest file.
    pub fn unordered(&self) -> Option<[&str; 2]> {
        let names = self.names();
        let mut pairs = names.iter().copied().flat_map(|name| {
            name.match_indices(['.', '-', '_']).map(move |(at, _)| [&name[..at], name])
        });
        let is_shift = |name| self.order == Order::Shifted && shifts_of(name).is_some();
        pairs.find(|[base, name]| names.contains(base) && !is_shift(*name))
    }

    fn names(&self) -> BTreeSet<&str> {
        self.entries.iter().map(|entry| entry.name.as_str()).collect()
    }

    /// The files before the one with an index.
    pub fn earlier(&self, index: usize) -> Earlier {
        let mut files = self.entries[..index].iter().rev().filter(|entry| entry.bytes > 0);
        let newest = files
            .by_ref()
            .take(REMEMBERED_MAX)
            .map(|entry| (self.key(&entry.name), entry.bytes))
            .collect();
        Earlier {
            newest,
            older_files: files.clone().count(),
            older_bytes: files.map(|entry| entry.bytes).sum(),
        }
    }

    /// A file before the one with an index that is not among the `applied` ones. Those may have
    /// been deleted or compressed.
    pub fn late(&self, index: usize, applied: &Earlier) -> Option<&Entry> {
        let Earlier { mut newest, mut older_files, mut older_bytes } = applied.clone();
        for entry in self.entries[..index].iter().filter(|entry| entry.bytes > 0) {
            let (plain, compression) = Compression::of_name(&entry.name);
            let is_same = |known: &(u32, u64)| *known == (self.key(&entry.name), entry.bytes);
            let is_compressed =
                |(key, _): &(u32, u64)| compression.is_some() && *key == self.key(plain);
            match newest
                .iter()
                .rposition(is_same)
                .or_else(|| newest.iter().rposition(is_compressed))
            {
                Some(known) => {
                    newest.remove(known);
                }
                None if older_files > 0 && older_bytes >= entry.bytes => {
                    older_files -= 1;
                    older_bytes -= entry.bytes;
                }
                None => return Some(entry),
            }
        }
        None
    }

    /// A hash of a name. Shifted files change their names, so they all have the same key.
    fn key(&self, name: &str) -> u32 {
        let [a, b, c, d, ..] = *blake3::hash(name.as_bytes()).as_bytes();
        if self.order == Order::Shifted { 0 } else { u32::from_be_bytes([a, b, c, d]) }
    }
}

impl Entry {
    /// Returns the entry for a path, or none unless it is a regular file.
    fn of(path: PathBuf) -> io::Result<Option<Entry>> {
        let metadata = path.metadata()?;
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        Ok(metadata.is_file().then(|| Entry {
            path,
            name,
            bytes: metadata.len(),
            inode: metadata.ino(),
        }))
    }
}

/// The names of the patches in the directory, in order and without gaps. One pass may miss a file
/// that is created meanwhile, and yet see a later one. So a second pass returns the files up to the
/// last one of the first.
fn names(directory: &Path) -> io::Result<Vec<OsString>> {
    let pass = || -> io::Result<Vec<_>> {
        let names: Vec<_> =
            directory.read_dir()?.map(|entry| Ok(entry?.file_name())).collect::<io::Result<_>>()?;
        let patches = names.into_iter().filter(|name| is_patch(&name.to_string_lossy()));
        Ok(patches.map(|name| (order_of(&name.to_string_lossy()), name)).collect())
    };
    let last = pass()?.into_iter().max();
    let mut names = pass()?;
    names.retain(|name| Some(name) <= last.as_ref());
    names.sort_unstable();
    Ok(names.into_iter().map(|(_, name)| name).collect())
}

fn is_patch(name: &str) -> bool {
    !name.starts_with('.') && !UNFINISHED.iter().any(|end| name.ends_with(end))
}

/// Sorts names with the numbers in them by value, so that `log.9999` comes before `log.10000`.
fn order_of(name: &str) -> (Vec<u8>, String) {
    let mut key = Vec::new();
    for run in name.as_bytes().chunk_by(|a, b| a.is_ascii_digit() == b.is_ascii_digit()) {
        let zeros = run.iter().take_while(|byte| **byte == b'0').count();
        if run[0].is_ascii_digit() {
            // A name has at most 255 bytes.
            key.extend([b'0', (run.len() - zeros) as u8]);
        }
        key.extend(&run[zeros..]);
    }
    (key, name.to_owned())
}

/// Splits the name of a shifted file, such as `log.002` or `log.2.gz`, into `log` and 2. The policy
/// `index` writes `log.0002`.
pub fn shifts_of(name: &str) -> Option<(&str, u64)> {
    let (base, digits) = Compression::of_name(name).0.rsplit_once('.')?;
    let is_count =
        digits.len() < 4 || (digits.len() <= SHIFT_DIGITS_MAX && !digits.starts_with('0'));
    Some((base, digits.parse().ok().filter(|_| is_count)?))
}
