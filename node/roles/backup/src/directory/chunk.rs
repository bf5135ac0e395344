//! A file of entries: the index of the first one and the entries, in postcard, compressed with
//! zstd.

use super::manifest::{ChunkRecord, ManifestError, at, write_file};
use beam_wire::message::log::Entry;
use beam_wire::{LogIndex, codec};
use serde::{Deserialize, Serialize};
use std::path::Path;

/// The size of the entries of a chunk, unless the last entry exceeds it. An interrupted backup
/// repeats this much, and a restore holds it in memory.
pub const CHUNK_BYTES: usize = 16 << 20;
/// The maximum number of entries in a chunk, because skipped entries have no size.
pub const CHUNK_ENTRIES: usize = 1 << 18;
/// More than any valid chunk takes when decompressed, so that a damaged one can't use all memory.
const DECODED_BYTES_MAX: usize = 128 << 20;
/// The default of zstd: at least 300 MB/s per core.
const LEVEL: i32 = 3;

const PREFIX: &str = "log-";
const SUFFIX: &str = ".zst";

#[derive(Serialize, Deserialize)]
struct Chunk {
    first: LogIndex,
    entries: Vec<Entry>,
}

/// Writes entries to a new file, which becomes valid once a manifest lists it.
pub fn write(
    directory: &Path,
    first: LogIndex,
    entries: Vec<Entry>,
) -> Result<ChunkRecord, ManifestError> {
    assert!(!entries.is_empty(), "a chunk has entries");
    let last = LogIndex(first.0 + entries.len() as u64 - 1);
    let file = format!("{PREFIX}{first:020}-{last:020}{SUFFIX}", first = first.0, last = last.0);
    let plain = codec::encode(&Chunk { first, entries });
    let (bytes, blake3) = write_packed(&directory.join(&file), &plain)?;
    Ok(ChunkRecord { file, first, last, bytes, entry_bytes: plain.len() as u64, blake3 })
}

/// Writes compressed bytes to a file. Returns its size, and its hash in hex.
pub(super) fn write_packed(path: &Path, plain: &[u8]) -> Result<(u64, String), ManifestError> {
    write_hashed(path, &at(path, zstd::bulk::compress(plain, LEVEL))?)
}

/// As [`write_packed`], without compression.
pub(super) fn write_hashed(path: &Path, bytes: &[u8]) -> Result<(u64, String), ManifestError> {
    write_file(path, bytes)?;
    Ok((bytes.len() as u64, blake3::hash(bytes).to_hex().to_string()))
}

/// Reads what [`write_packed`] wrote. The error says what is wrong with the file.
pub(super) fn read_packed(path: &Path, length: u64, blake3: &str) -> Result<Vec<u8>, String> {
    zstd::bulk::decompress(&read_hashed(path, length, blake3)?, DECODED_BYTES_MAX)
        .map_err(|e| e.to_string())
}

/// As [`read_packed`], for what [`write_hashed`] wrote.
pub(super) fn read_hashed(path: &Path, length: u64, blake3: &str) -> Result<Vec<u8>, String> {
    let bytes = beam_disk::uncached::read(path).map_err(|e| match e.kind() {
        std::io::ErrorKind::NotFound => "it is missing".to_owned(),
        _ => e.to_string(),
    })?;
    if bytes.len() as u64 != length {
        return Err(format!("it has {} bytes instead of {length}", bytes.len()));
    }
    if blake3::hash(&bytes).to_hex().as_str() != blake3 {
        return Err("its checksum is wrong".into());
    }
    Ok(bytes)
}

/// Reads the entries of a chunk. The error says what is wrong with the file.
pub fn read(directory: &Path, record: &ChunkRecord) -> Result<Vec<Entry>, String> {
    let plain = read_packed(&directory.join(&record.file), record.bytes, &record.blake3)?;
    let Chunk { first, entries } = codec::decode(&plain).map_err(|e| e.to_string())?;
    let last = (first.0 + entries.len() as u64).checked_sub(1).map(LogIndex);
    if (first, last) != (record.first, Some(record.last)) {
        return Err(format!(
            "it holds entries {first} to {} instead of {} to {}",
            last.unwrap_or_default(),
            record.first,
            record.last
        ));
    }
    Ok(entries)
}

/// Whether this is the name of a chunk.
pub fn is_chunk_name(name: &str) -> bool {
    name.starts_with(PREFIX) && name.ends_with(SUFFIX)
}
