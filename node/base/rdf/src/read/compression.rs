//! Decompresses files, whatever their names are: their first bytes tell.

use super::{Allowance, BUFFER_BYTES};
use crate::format::Compression;
use bzip2::bufread::MultiBzDecoder;
use flate2::bufread::MultiGzDecoder;
use lzma_rust2::XzReader;
use std::io::{self, BufReader, Cursor, Read};

/// More than `xz -9` needs (64 MiB). A damaged header could ask for 4 GiB.
const XZ_MEMORY_BYTES_MAX: u64 = 1 << 30;

/// The largest window of Zstandard without `--long`, and the default of its decoder.
const ZSTD_WINDOW_BYTES_MAX: u64 = 128 << 20;

/// Enough for the default levels of all formats, whatever the memory limit is.
const MEMORY_BYTES_MIN: u64 = 16 << 20;

/// The bytes that show a compression or an archive.
pub(super) const MAGIC_BYTES: u64 = 6;

/// The text of a file, which may consist of several compressed ones.
pub(super) fn decompressed(
    input: impl Read + Send + 'static,
    allowance: &Allowance,
) -> io::Result<Box<dyn Read + Send>> {
    let (first, input) = peek(input, MAGIC_BYTES)?;
    match Compression::of_bytes(&first) {
        Some(compression) => decompress(compression, input, allowance),
        None if super::archive::is_zip(&first) => {
            Err(io::Error::other("this is a zip archive: unpack it first"))
        }
        None => Ok(Box::new(input)),
    }
}

/// Undoes one compression.
pub(super) fn decompress(
    compression: Compression,
    input: impl Read + Send + 'static,
    allowance: &Allowance,
) -> io::Result<Box<dyn Read + Send>> {
    // A decoder that finds only empty members returns nothing, however long it works.
    let input = allowance.until_cancelled(BufReader::with_capacity(BUFFER_BYTES, input));
    let memory_bytes = allowance.memory_bytes().unwrap_or(u64::MAX).max(MEMORY_BYTES_MIN);
    let text: Box<dyn Read + Send> = match compression {
        Compression::Gzip => Box::new(MultiGzDecoder::new(input)),
        Compression::Zstandard => {
            let mut decoder = zstd::stream::read::Decoder::with_buffer(input)?;
            decoder.window_log_max(memory_bytes.min(ZSTD_WINDOW_BYTES_MAX).ilog2())?;
            Box::new(decoder)
        }
        Compression::Bzip2 => Box::new(MultiBzDecoder::new(input)),
        Compression::Xz => {
            let memory_kib = memory_bytes.min(XZ_MEMORY_BYTES_MAX) >> 10;
            Box::new(XzReader::new_mem_limit(input, true, memory_kib as u32))
        }
    };
    Ok(Box::new(Decompressed { text, allowance: allowance.clone() }))
}

/// Explains a window that exceeds the memory.
struct Decompressed {
    text: Box<dyn Read + Send>,
    allowance: Allowance,
}

impl Read for Decompressed {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        self.text.read(into).map_err(|error| {
            if !super::library_errors::is_out_of_memory(&error) {
                return error;
            }
            self.allowance.note_exceeded();
            io::Error::other(
                "decompression needs more memory than the limit allows: compress at a lower level",
            )
        })
    }
}

/// The first bytes, and the whole input. A pipe may return its first bytes one by one.
pub(super) fn peek<R: Read>(mut input: R, count: u64) -> io::Result<(Vec<u8>, impl Read + use<R>)> {
    let mut first = Vec::new();
    input.by_ref().take(count).read_to_end(&mut first)?;
    Ok((first.clone(), Cursor::new(first).chain(input)))
}

/// As [`peek`], but the input returns an error only after the bytes that came before it.
pub(super) fn peek_until_error<R: Read>(mut input: R, count: u64) -> (Vec<u8>, impl Read + use<R>) {
    let mut first = Vec::new();
    let error = input.by_ref().take(count).read_to_end(&mut first).err();
    (first.clone(), Cursor::new(first).chain(Failure(error)).chain(input))
}

/// Returns its error at every read, or is empty.
struct Failure(Option<io::Error>);

impl Read for Failure {
    fn read(&mut self, _: &mut [u8]) -> io::Result<usize> {
        self.0.as_ref().map_or(Ok(0), |error| Err(io::Error::new(error.kind(), error.to_string())))
    }
}
