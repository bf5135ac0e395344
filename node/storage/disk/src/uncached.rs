//! Reads that reach the disk, for checks of what it holds.
//!
//! The page cache may have bytes that the disk has lost, or has never got: Linux marks the pages of
//! a failed write as clean, and keeps them. Only Linux is asked to bypass its cache.

use std::fs::File;
use std::io::{self, Read};
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::Path;

/// Direct reads need offsets, lengths and addresses that are multiples of the disk's sector size.
#[cfg(target_os = "linux")]
const SECTOR_BYTES_MAX: usize = 4096;
/// The kernel caches a file in folios of up to this size, and evicts only whole ones.
const FOLIO_BYTES_MAX: u64 = 2 << 20;

/// Reads a whole file, whose cached pages no other reader needs.
pub fn read(path: &Path) -> io::Result<Vec<u8>> {
    let mut file = File::open(path)?;
    evict(&file)?;
    let mut bytes = Vec::new();
    file.read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// Drops a file from the page cache. Pages that still wait to be written stay.
pub fn evict(file: &File) -> io::Result<()> {
    evict_range(file, 0..0)
}

/// Fills `out` with the bytes from `offset` on. The cache stays as it is, unless the file system
/// refuses direct reads: then these bytes are evicted, and read into it again.
pub(crate) fn read_at(file: &File, offset: u64, out: &mut [u8]) -> io::Result<()> {
    #[cfg(target_os = "linux")]
    if let Ok(direct) = open_direct(file) {
        match read_aligned(&direct, offset, out) {
            Err(error) if error.kind() == io::ErrorKind::InvalidInput => {}
            result => return result,
        }
    }
    read_after_eviction(file, offset, out)
}

/// Opens a file once more, whatever name it has now. The flag would otherwise hold for all its
/// readers.
#[cfg(target_os = "linux")]
fn open_direct(file: &File) -> io::Result<File> {
    use rustix::fs::{Mode, OFlags};
    use std::os::fd::AsRawFd;

    let path = format!("/proc/self/fd/{}", file.as_raw_fd());
    let flags = OFlags::RDONLY | OFlags::DIRECT | OFlags::CLOEXEC;
    Ok(rustix::fs::open(path, flags, Mode::empty())?.into())
}

#[cfg(target_os = "linux")]
fn read_aligned(direct: &File, offset: u64, out: &mut [u8]) -> io::Result<()> {
    let skipped = (offset % SECTOR_BYTES_MAX as u64) as usize;
    let needed = skipped + out.len();
    let rounded = needed.next_multiple_of(SECTOR_BYTES_MAX);
    let mut memory = vec![0; rounded + SECTOR_BYTES_MAX];
    let padding = memory.as_ptr().align_offset(SECTOR_BYTES_MAX);
    let sectors = &mut memory[padding..padding + rounded];

    // The last sector of a file may be incomplete, so this cannot be `read_exact_at`.
    let mut filled = 0;
    while filled < needed {
        match direct.read_at(&mut sectors[filled..], offset - skipped as u64 + filled as u64) {
            Ok(0) => return Err(io::ErrorKind::UnexpectedEof.into()),
            Ok(bytes) => filled += bytes,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    out.copy_from_slice(&sectors[skipped..needed]);
    Ok(())
}

fn read_after_eviction(file: &File, offset: u64, out: &mut [u8]) -> io::Result<()> {
    let start = offset - offset % FOLIO_BYTES_MAX;
    let end = (offset + out.len() as u64).next_multiple_of(FOLIO_BYTES_MAX);
    evict_range(file, start..end)?;
    file.read_exact_at(out, offset)
}

/// An empty range reaches to the end of the file.
#[cfg(target_os = "linux")]
fn evict_range(file: &File, bytes: Range<u64>) -> io::Result<()> {
    let length = std::num::NonZeroU64::new(bytes.end - bytes.start);
    Ok(rustix::fs::fadvise(file, bytes.start, length, rustix::fs::Advice::DontNeed)?)
}

#[cfg(not(target_os = "linux"))]
fn evict_range(_file: &File, _bytes: Range<u64>) -> io::Result<()> {
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_range_of_a_file_is_read_also_without_its_name() {
        let file = tempfile::tempfile().unwrap();
        let content = Vec::from_iter((0..20_011u32).map(|number| (number % 251) as u8));
        file.write_all_at(&content, 0).unwrap();

        for read in [read_at, read_after_eviction] {
            for bytes in [0..0, 0..4096, 1..2, 4095..8193, 16_384..20_011, 0..20_011] {
                let mut found = vec![0; bytes.len()];
                read(&file, bytes.start as u64, &mut found).unwrap();
                assert!(found == content[bytes.clone()], "{bytes:?}");
            }
            for offset in [20_000, 30_000] {
                let error = read(&file, offset, &mut [0; 12]).unwrap_err();
                assert_eq!(error.kind(), io::ErrorKind::UnexpectedEof);
            }
        }
    }
}
