//! Reads the members of a zip archive as streams. Nothing is unpacked under its name, so no name
//! can do harm.
//!
//! The `zip` library reads the directory. Its readers of members borrow the archive, but a parser
//! must own its input. So this file finds the bytes of a member, and checks them.

use super::{BUFFER_BYTES, Neighbours};
use std::collections::HashMap;
use std::io::{self, BufReader, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, PoisonError};
use zip::CompressionMethod;
use zip::unstable::read::ZipIterable;

/// The members of an archive, with those of the archives in it.
const MEMBERS_MAX: usize = 100_000;
/// The names of these members together.
const NAMES_BYTES_MAX: usize = 16 << 20;
/// How many times its own size all members of an archive may have. Dumps of RDF shrink to between a
/// tenth and a hundredth.
const EXPANSION_MAX: u64 = 1000;
/// What any archive may hold, however small it is.
const EXPANDED_BYTES_MIN: u64 = 16 << 20;

/// The fixed part of the header before the bytes of a member.
const LOCAL_HEADER_BYTES: usize = 30;

/// Whether a file begins as a zip archive does, which may be empty.
pub(super) fn is_zip(first: &[u8]) -> bool {
    matches!(first, [b'P', b'K', 3, 4, ..] | [b'P', b'K', 5, 6, ..])
}

/// The bytes of an archive.
pub(super) trait Seekable: Read + Seek + Send {}

impl<T: Read + Seek + Send> Seekable for T {}

type Shared = Arc<Mutex<Box<dyn Seekable>>>;

/// What an archive and the archives in it may still hold.
pub(super) struct Limits {
    members: usize,
    names_bytes: usize,
    bytes_max: u64,
}

impl Limits {
    /// For a file of this size.
    pub fn new(bytes: u64) -> Limits {
        let bytes_max = bytes.saturating_mul(EXPANSION_MAX).max(EXPANDED_BYTES_MIN);
        Limits { members: MEMBERS_MAX, names_bytes: NAMES_BYTES_MAX, bytes_max }
    }

    /// Fails if so many bytes are above the limit.
    pub fn check(&self, bytes: u64) -> io::Result<()> {
        if bytes > self.bytes_max { Err(too_much()) } else { Ok(()) }
    }

    /// Adds what is read to `used`, and fails above the limit.
    pub fn count<R>(&self, input: R, used: &Arc<AtomicU64>) -> Expanded<R> {
        Expanded { input, used: used.clone(), bytes_max: self.bytes_max }
    }
}

fn too_much() -> io::Error {
    let message =
        format!("the archive expands to more than {EXPANSION_MAX} times its size: unpack it first");
    io::Error::new(io::ErrorKind::QuotaExceeded, message)
}

/// The members of an archive and of the archives in it, by their paths from its root.
pub(super) struct Catalog {
    /// Tells the archives of one process apart, which may have the same name.
    number: u64,
    members: Mutex<HashMap<PathBuf, Member>>,
}

impl Default for Catalog {
    fn default() -> Catalog {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        Catalog { number: NEXT.fetch_add(1, Relaxed), members: Mutex::default() }
    }
}

impl Catalog {
    pub fn name(&self) -> String {
        self.number.to_string()
    }

    pub fn add<'m>(&self, members: impl Iterator<Item = (&'m str, &'m Member)>) {
        let mut known = self.members.lock().unwrap_or_else(PoisonError::into_inner);
        known.extend(members.map(|(path, member)| (path.into(), member.clone())));
    }
}

impl Neighbours for Catalog {
    fn open(&self, path: &Path) -> Option<io::Result<Box<dyn Read + Send>>> {
        let member = self.members.lock().unwrap_or_else(PoisonError::into_inner).get(path)?.clone();
        Some(member.open().map(|content| Box::new(content) as Box<dyn Read + Send>))
    }
}

/// A file in an archive.
#[derive(Clone)]
pub(super) struct Member {
    /// The path of the member, with `/` between folders.
    pub name: String,
    archive: Shared,
    header_start: u64,
    compressed_bytes: u64,
    bytes: u64,
    checksum: u32,
    method: CompressionMethod,
    is_encrypted: bool,
}

/// The files of an archive by name, without hidden ones, links, and what macOS adds.
pub(super) fn members(
    mut archive: Box<dyn Seekable>,
    limits: &mut Limits,
) -> io::Result<Vec<Member>> {
    let damaged =
        |error| io::Error::other(format!("the zip archive is damaged or incomplete: {error}"));
    let too_many = |what: String| {
        io::Error::new(
            io::ErrorKind::QuotaExceeded,
            format!("the archive has more than {what}: unpack it first"),
        )
    };
    let mut directory =
        ZipIterable::try_new(&mut archive, zip::read::Config::default()).map_err(damaged)?;
    let left = limits.members.checked_sub(directory.len());
    limits.members = left.ok_or_else(|| too_many(format!("{MEMBERS_MAX} members")))?;

    // The members get the archive once its directory is read.
    let shared: Shared = Arc::new(Mutex::new(Box::new(io::empty())));
    let mut members = Vec::new();
    for entry in directory.files().map_err(damaged)? {
        let entry = entry.map_err(damaged)?;
        let left = limits.names_bytes.checked_sub(entry.name_raw().len());
        limits.names_bytes =
            left.ok_or_else(|| too_many(format!("{} MiB of names", NAMES_BYTES_MAX >> 20)))?;
        // Many programs write UTF-8 without saying so.
        let name =
            str::from_utf8(entry.name_raw()).map_or_else(|_| entry.name(), |name| Ok(name.into()));
        let name = name.map_err(damaged)?.replace('\\', "/").replace(char::is_control, "?");
        if entry.is_file() && !name.split('/').any(is_hidden) {
            members.push(Member {
                name,
                archive: shared.clone(),
                header_start: entry.header_start(),
                compressed_bytes: entry.compressed_size(),
                bytes: entry.size(),
                checksum: entry.crc32(),
                method: entry.compression(),
                is_encrypted: entry.encrypted(),
            });
        }
    }
    *shared.lock().unwrap_or_else(PoisonError::into_inner) = archive;

    limits.check(members.iter().fold(0, |sum: u64, member| sum.saturating_add(member.bytes)))?;
    members.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(members)
}

fn is_hidden(part: &str) -> bool {
    part == "__MACOSX" || (part.starts_with('.') && !matches!(part, "." | ".."))
}

impl Member {
    /// Opens the content of the member. Reading fails at the end if the content is not what the
    /// directory says.
    pub fn open(&self) -> io::Result<impl Read + Send + use<>> {
        if self.is_encrypted {
            return Err(io::Error::other("it is encrypted: unpack the archive first"));
        }
        let mut header = [0; LOCAL_HEADER_BYTES];
        let mut bytes = Slice { archive: self.archive.clone(), at: self.header_start };
        if bytes.read_exact(&mut header).is_err() || !header.starts_with(b"PK\x03\x04") {
            return Err(io::Error::other(
                "the zip archive is damaged: the header of this member is missing",
            ));
        }
        let length = |at: usize| u64::from(u16::from_le_bytes([header[at], header[at + 1]]));
        let (name_bytes, extra_bytes) = (length(26), length(28));
        bytes.at += name_bytes + extra_bytes;

        let capacity = self.compressed_bytes.clamp(1, BUFFER_BYTES as u64) as usize;
        let bytes = BufReader::with_capacity(capacity, bytes.take(self.compressed_bytes));
        let content: Box<dyn Read + Send> = match self.method {
            CompressionMethod::Stored => Box::new(bytes),
            CompressionMethod::Deflated => Box::new(flate2::bufread::DeflateDecoder::new(bytes)),
            CompressionMethod::Deflate64 => {
                Box::new(deflate64::Deflate64Decoder::with_buffer(bytes))
            }
            method if method == CompressionMethod::BZIP2 => {
                Box::new(bzip2::bufread::BzDecoder::new(bytes))
            }
            _ => {
                let message = "its method of compression is none of Deflate, Deflate64 and bzip2: \
                               unpack the archive first";
                return Err(io::Error::other(message));
            }
        };
        Ok(Checked {
            content: flate2::CrcReader::new(content),
            left: self.bytes,
            checksum: self.checksum,
        })
    }
}

/// The bytes of an archive from some place on.
struct Slice {
    archive: Shared,
    at: u64,
}

impl Read for Slice {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let mut archive = self.archive.lock().unwrap_or_else(PoisonError::into_inner);
        archive.seek(SeekFrom::Start(self.at))?;
        let count = archive.read(into)?;
        self.at += count as u64;
        Ok(count)
    }
}

struct Checked {
    content: flate2::CrcReader<Box<dyn Read + Send>>,
    left: u64,
    checksum: u32,
}

impl Read for Checked {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let damaged = || {
            io::Error::other(
                "the zip archive is damaged: the size or the checksum of this member is wrong",
            )
        };
        let count = self.content.read(into)?;
        self.left = self.left.checked_sub(count as u64).ok_or_else(damaged)?;
        // The last bytes are held back unless all are right, so that a small damaged member gives
        // no facts.
        let has_ended = self.left == 0 || (count == 0 && !into.is_empty());
        if has_ended && (self.left > 0 || self.content.crc().sum() != self.checksum) {
            return Err(damaged());
        }
        Ok(count)
    }
}

/// Counts what comes out of an archive.
pub(super) struct Expanded<R> {
    input: R,
    used: Arc<AtomicU64>,
    bytes_max: u64,
}

impl<R: Read> Read for Expanded<R> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let count = self.input.read(into)?;
        let before = self.used.fetch_add(count as u64, Relaxed);
        if before + count as u64 > self.bytes_max { Err(too_much()) } else { Ok(count) }
    }
}
