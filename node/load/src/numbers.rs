//! The numbers that keep the blank nodes of files apart.
//!
//! The reader takes the hash of a file for its number, so that loading it again describes the same
//! nodes. That does not work for a pipe, which cannot be read twice, nor for a file with the same
//! bytes as an earlier one of its load.

use beam_rdf::read::Options;
use beam_wire::env::Env;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};

/// Files of one size are read whole only if so many of their first bytes are equal.
const BEGINNING_BYTES: u64 = 64 << 10;

/// The numbers that the reader cannot find by itself.
pub struct Numbers(BTreeMap<PathBuf, u64>);

impl Numbers {
    /// Gives each file a random number, so that its blank nodes are new.
    pub fn random(files: &[PathBuf], env: &Env) -> Numbers {
        Numbers(files.iter().map(|path| (path.clone(), env.random_u64())).collect())
    }

    /// Gives numbers to the pipes and the copies among some files.
    pub fn new(files: &[PathBuf], options: &Options, env: &Env) -> Numbers {
        let size = |path: &Path| {
            options.file_of(path).metadata().ok().filter(|own| own.is_file()).map(|own| own.len())
        };
        // A file that cannot be read fails when it is loaded.
        let hash = |path: &Path, bytes| {
            let file = File::open(options.file_of(path)).ok()?;
            Some(*blake3::Hasher::new().update_reader(file.take(bytes)).ok()?.finalize().as_bytes())
        };
        let pipes = files.iter().filter(|path| size(path).is_none());
        let mut numbers = BTreeMap::from_iter(pipes.map(|path| (path.clone(), env.random_u64())));

        let of_one_size = alike(BTreeSet::from_iter(files), size);
        let with_one_beginning =
            of_one_size.flat_map(|(_, group)| alike(group, |path| hash(path, BEGINNING_BYTES)));
        for (content, copies) in
            with_one_beginning.flat_map(|(_, group)| alike(group, |path| hash(path, u64::MAX)))
        {
            for (place, path) in copies.into_iter().enumerate().skip(1) {
                let hash =
                    blake3::keyed_hash(&content, format!("{place} {:?}", options.graph).as_bytes());
                numbers.insert(
                    path.clone(),
                    u64::from_be_bytes(
                        *hash.as_bytes().first_chunk().expect("a hash has 32 bytes"),
                    ),
                );
            }
        }
        Numbers(numbers)
    }

    /// The number of a file; none if the reader is to take its hash.
    pub fn of(&self, path: &Path) -> Option<u64> {
        self.0.get(path).copied()
    }
}

/// The groups of at least two files that have the same key.
fn alike<K: Ord>(
    files: BTreeSet<&PathBuf>,
    key: impl Fn(&Path) -> Option<K>,
) -> impl Iterator<Item = (K, BTreeSet<&PathBuf>)> {
    let mut groups = BTreeMap::<K, BTreeSet<_>>::new();
    for (key, path) in files.into_iter().filter_map(|path| Some((key(path)?, path))) {
        groups.entry(key).or_default().insert(path);
    }
    groups.into_iter().filter(|(_, group)| group.len() > 1)
}
