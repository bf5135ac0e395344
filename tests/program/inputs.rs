//! Inputs that the tests of several topics need.

use flate2::write::GzEncoder;
use std::io::{Cursor, Write};
use std::path::{Path, PathBuf};

/// A query that takes hours, and little memory, with the facts of [`numbers`].
pub const ENDLESS: &str = "ASK { ?a ?b ?c FILTER EXISTS { ?d ?e ?f FILTER EXISTS { ?g ?h ?i \
                           FILTER(?c + ?f + ?i < 0) } } }";

/// A path in the repository.
pub fn source(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap().join(path)
}

/// The text of a file in the repository.
pub fn read_source(path: &str) -> String {
    std::fs::read_to_string(source(path)).expect(path)
}

/// Turtle with this many facts.
pub fn numbers(count: usize) -> String {
    (0..count).map(|n| format!("<urn:s:{n}> <urn:p> {n} .\n")).collect()
}

pub fn gzip(text: &str) -> Vec<u8> {
    let mut compressed = GzEncoder::new(Vec::new(), flate2::Compression::fast());
    compressed.write_all(text.as_bytes()).unwrap();
    compressed.finish().unwrap()
}

/// An archive of these names and contents.
pub fn zip(members: &[(&str, &str)]) -> Vec<u8> {
    let mut archive = zip::ZipWriter::new(Cursor::new(Vec::new()));
    for (name, content) in members {
        archive.start_file(*name, zip::write::SimpleFileOptions::default()).unwrap();
        archive.write_all(content.as_bytes()).unwrap();
    }
    archive.finish().unwrap().into_inner()
}

/// The seed of generated input. The property tests have the same one, so one variable gives all of
/// them other cases.
pub fn seed() -> u64 {
    std::env::var("PROPTEST_RNG_SEED").map_or(1, |seed| seed.parse().expect("a seed is a number"))
}
