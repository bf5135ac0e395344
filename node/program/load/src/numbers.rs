//! The numbers that keep the blank nodes of files apart.
//!
//! The reader takes the hash of a file for its number, so that loading it again describes the same
//! nodes. That does not work for a file with the same bytes as an earlier one of its load.

use crate::job::Job;
use beam_rdf::read::{Copies, Numbering};
use beam_wire::env::Env;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};

/// Files of one size are read whole only if so many of their first bytes are equal.
const BEGINNING_BYTES: u64 = 64 << 10;

/// The numbers that the reader cannot find by itself.
pub struct Numbers {
    given: BTreeMap<PathBuf, u64>,
    /// Pipes are compared only when they are read.
    pipes: Copies,
}

impl Numbers {
    /// Gives numbers to the files of a job that need them.
    pub fn new(Job { files, reading, .. }: &Job, env: &Env) -> Numbers {
        if reading.has_new_nodes {
            let given = files.iter().map(|path| (path.clone(), env.random_u64())).collect();
            return Numbers { given, pipes: Copies::default() };
        }
        let options = &reading.options;
        let size = |path: &Path| {
            options.file_of(path).metadata().ok().filter(|own| own.is_file()).map(|own| own.len())
        };
        // A file that cannot be read fails when it is loaded.
        let hash = |path: &Path, bytes| {
            let file = File::open(options.file_of(path)).ok()?;
            Some(*blake3::Hasher::new().update_reader(file.take(bytes)).ok()?.finalize().as_bytes())
        };
        let mut numbers = BTreeMap::new();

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
        Numbers { given: numbers, pipes: Copies::default() }
    }

    /// Where the number of a file comes from.
    pub fn of(&self, path: &Path) -> Numbering {
        let of_content = || Numbering::OfContent(self.pipes.clone());
        self.given.get(path).copied().map_or_else(of_content, Numbering::Given)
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
