//! Plays stories: files of commands, each followed by the output that it must have, in the format
//! of the crate `goldenscript`.
//!
//! After a change that is meant, `UPDATE_GOLDENFILES=1 cargo test` writes the new output into the
//! files.

use goldenscript::Runner;
use std::path::Path;

/// Plays every file in a folder of the crate that is tested, each with a new runner. Panics if
/// there are fewer than `least`.
pub fn run<R: Runner>(folder: &str, least: usize, new: impl Fn() -> R) {
    let folder = Path::new(folder);
    let mut files: Vec<_> = folder.read_dir().unwrap().map(|file| file.unwrap().path()).collect();
    files.sort();
    assert!(files.len() >= least, "only {} stories in {}", files.len(), folder.display());
    for file in files {
        goldenscript::run(&mut new(), &file)
            .unwrap_or_else(|error| panic!("{}: {error}", file.display()));
    }
}
