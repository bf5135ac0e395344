//! The encoding of a run: consecutive entries in one value, which is split into pieces that fill
//! redb's pages.
//!
//! Entries that are written together share one checksum and one row. redb stores a value that is
//! larger than a page in the next power of two of pages: without the split, an entry of 16 KiB
//! would take 32 KiB.
//!
//! ```text
//! run   02  checksum(8)  number of bytes that follow(4, little-endian)  entry…
//! ```
//!
//! The checksum is the first 8 bytes of BLAKE3 of what follows the checksum, and then of the index
//! of the first entry (u64, little-endian). It is checked whenever one of the entries is read. A
//! run takes no more entries once it would be longer than 69,596 bytes. A longer entry has a run of
//! its own.
//!
//! The key of a piece is the index of the run's first entry, and the number of the piece, from 0.
//! The rest of a run is one piece if that leaves less than 4 KiB of its pages empty. Otherwise the
//! piece fills the largest pages that it can fill, so its length is 18 bytes less than a power of
//! two.

use super::entry::{EntryError, decode_entry, encode_entry};
use crate::types::Entry;
use bytes::{Bytes, BytesMut};

/// The format of runs that this version writes, and the only one that it reads.
pub const RUN_FORMAT: u8 = 2;
/// The size of a run's header: the format byte, the checksum, and the number of bytes that follow.
pub const HEADER_BYTES: usize = 13;
const CHECKSUM: std::ops::Range<usize> = 1..9;
const LENGTH: std::ops::Range<usize> = 9..HEADER_BYTES;

/// The size limit of a run, unless its first entry alone is larger: reading one entry reads its
/// whole run. This fills two pages of redb, and fits four entries of 16 KiB.
const RUN_BYTES_MAX: usize = (64 << 10) + PAGE_BYTES - 2 * ROW_BYTES;
/// redb's smallest page.
const PAGE_BYTES: usize = 4 << 10;
/// redb's overhead of a row that is alone in its page: the page header, the key, and the length of
/// the value.
const ROW_BYTES: usize = 4 + 10 + 4;

/// An encoded run.
pub struct Run {
    /// The number of entries.
    pub count: usize,
    /// The whole run, before it is split into pieces.
    pub bytes: Bytes,
}

impl Run {
    /// Encodes entries from the front, at least one, until they take `bytes_max`.
    pub fn encode(entries: &[Entry], bytes_max: usize) -> Run {
        let first = entries.first().expect("a run has an entry");
        let mut bytes = BytesMut::zeroed(HEADER_BYTES);
        let mut count = 0;
        for entry in entries {
            let before = bytes.len();
            encode_entry(entry, &mut bytes);
            if count > 0 && bytes.len() > RUN_BYTES_MAX {
                bytes.truncate(before);
                break;
            }
            count += 1;
            if bytes.len() >= bytes_max {
                break;
            }
        }
        let length = u32::try_from(bytes.len() - HEADER_BYTES)
            .expect("a run is about as long as an entry may be");
        bytes[0] = RUN_FORMAT;
        bytes[LENGTH].copy_from_slice(&length.to_le_bytes());
        let checksum = checksum(first.log_id.index, &bytes);
        bytes[CHECKSUM].copy_from_slice(&checksum);
        Run { count, bytes: bytes.freeze() }
    }

    /// The value of each row.
    pub fn pieces(&self) -> impl Iterator<Item = Bytes> {
        let mut rest = self.bytes.clone();
        std::iter::from_fn(move || {
            (!rest.is_empty()).then(|| rest.split_to(piece_bytes(rest.len())))
        })
    }
}

/// The size of the next row if `bytes` are left: all of them, if that wastes less than one page;
/// otherwise as much as fills the largest pages.
fn piece_bytes(bytes: usize) -> usize {
    let page = (bytes + ROW_BYTES).next_power_of_two().max(PAGE_BYTES);
    if page - ROW_BYTES - bytes < PAGE_BYTES { bytes } else { page / 2 - ROW_BYTES }
}

/// The size of a run in bytes, according to its first piece.
pub fn encoded_bytes(first: u64, piece: &[u8]) -> Result<usize, EntryError> {
    let header = piece.get(..HEADER_BYTES).ok_or(EntryError::Short { index: first })?;
    if header[0] != RUN_FORMAT {
        return Err(EntryError::UnknownFormat {
            index: first,
            found: header[0],
            known: RUN_FORMAT,
        });
    }
    let length = u32::from_le_bytes(header[LENGTH].try_into().expect("these are 4 bytes"));
    Ok(HEADER_BYTES + length as usize)
}

/// Decodes a run. The bodies of the entries share the memory of `bytes`.
pub fn decode_run(first: u64, bytes: &Bytes) -> Result<Vec<Entry>, EntryError> {
    if encoded_bytes(first, bytes)? != bytes.len() {
        return Err(EntryError::IncompleteRun { first });
    }
    if bytes[CHECKSUM] != checksum(first, bytes) {
        return Err(EntryError::RunChecksum { first });
    }
    let mut entries = Vec::new();
    let mut rest = &bytes[HEADER_BYTES..];
    while !rest.is_empty() {
        let (entry, after) = decode_entry(first + entries.len() as u64, bytes, rest)?;
        entries.push(entry);
        rest = after;
    }
    Ok(entries)
}

/// Covers the index of the first entry, too, to detect a run at the wrong key. The index comes
/// last, so that BLAKE3 hashes many blocks of the run at a time.
fn checksum(first: u64, run: &[u8]) -> [u8; 8] {
    let hash =
        blake3::Hasher::new().update(&run[LENGTH.start..]).update(&first.to_le_bytes()).finalize();
    hash.as_bytes()[..8].try_into().expect("a hash has 32 bytes")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::hex;
    use crate::types::{LogCommand, LogId};
    use openraft::EntryPayload;
    use openraft::vote::leader_id_adv::LeaderId;
    use redb::backends::InMemoryBackend;
    use redb::{Database, ReadableDatabase, ReadableTableMetadata, TableDefinition};

    fn data(index: u64, bytes: usize) -> Entry {
        let origin = beam_wire::Origin { node: "a".parse().unwrap(), boot: 1, sequence: index };
        let body = (0..bytes).map(|i| (i as u64 + index) as u8).collect::<Vec<u8>>().into();
        let payload = EntryPayload::Normal(LogCommand::Data { origin, body });
        Entry { log_id: LogId::new(LeaderId { term: 2, node_id: 300 }, index), payload }
    }

    fn blank(index: u64) -> Entry {
        Entry {
            log_id: LogId::new(LeaderId { term: 2, node_id: 300 }, index),
            payload: EntryPayload::Blank,
        }
    }

    /// These bytes are on disks of released versions. A change needs a new format number.
    #[test]
    fn the_encoding_is_stable() {
        let run = Run::encode(&[blank(5), data(6, 3)], usize::MAX);
        assert_eq!(hex(&run.bytes), GOLDEN);
        assert_eq!(decode_run(5, &run.bytes), Ok(vec![blank(5), data(6, 3)]));
    }

    const GOLDEN: &str = "026ae20e319287d2121000000002ac020002ac02020161010603060708";

    #[test]
    fn damaged_runs_are_refused() {
        let bytes = Run::encode(&[blank(5), data(6, 3)], usize::MAX).bytes;
        assert_eq!(decode_run(6, &bytes), Err(EntryError::RunChecksum { first: 6 }));
        for cut in 0..bytes.len() {
            let wanted = if cut < HEADER_BYTES {
                EntryError::Short { index: 5 }
            } else {
                EntryError::IncompleteRun { first: 5 }
            };
            assert_eq!(decode_run(5, &bytes.slice(..cut)), Err(wanted));
        }
        for at in 1..bytes.len() {
            let mut damaged = bytes.to_vec();
            damaged[at] ^= 1;
            let is_length = LENGTH.contains(&at);
            let wanted = if is_length {
                EntryError::IncompleteRun { first: 5 }
            } else {
                EntryError::RunChecksum { first: 5 }
            };
            assert_eq!(decode_run(5, &damaged.into()), Err(wanted));
        }
        let newer = [&[3], &bytes[1..]].concat().into();
        assert_eq!(
            decode_run(5, &newer),
            Err(EntryError::UnknownFormat { index: 5, found: 3, known: RUN_FORMAT })
        );
    }

    #[test]
    fn the_size_of_a_run_is_limited() {
        let small: Vec<Entry> = (0..5000).map(|i| data(i, 100)).collect();
        let run = Run::encode(&small, usize::MAX);
        assert!(
            (RUN_BYTES_MAX - 200..=RUN_BYTES_MAX).contains(&run.bytes.len()),
            "{}",
            run.bytes.len()
        );
        assert_eq!(decode_run(0, &run.bytes).unwrap(), small[..run.count]);
        assert_eq!(Run::encode(&small, 300).count, 3);
        assert_eq!(Run::encode(&small, 1).count, 1);
        let sixteen: Vec<Entry> = (0..9).map(|i| data(i, 16 << 10)).collect();
        assert_eq!(Run::encode(&sixteen, usize::MAX).count, 4);
        assert_eq!(Run::encode(&[data(0, 900 << 10), data(1, 1)], usize::MAX).count, 1);
    }

    /// Prevents half-empty pages, which double the written bytes. redb reports its empty bytes.
    #[test]
    fn pieces_fill_their_pages() {
        let table = TableDefinition::<(u64, u16), &[u8]>::new("runs");
        for bytes in [
            1,
            4_000,
            4_078,
            4_079,
            8_000,
            8_192,
            16_424,
            49_000,
            65_518,
            65_519,
            RUN_BYTES_MAX,
            900 << 10,
        ] {
            let run = Run { count: 1, bytes: vec![7; bytes].into() };
            let db = Database::builder().create_with_backend(InMemoryBackend::new()).unwrap();
            let write = db.begin_write().unwrap();
            for (piece, number) in run.pieces().zip(0..) {
                write.open_table(table).unwrap().insert((5, number), &piece[..]).unwrap();
            }
            write.commit().unwrap();
            let stats = db.begin_read().unwrap().open_table(table).unwrap().stats().unwrap();
            assert_eq!(run.pieces().map(|p| p.len()).sum::<usize>(), bytes);
            // Branch pages are almost empty, too.
            let empty = stats.fragmented_bytes() as usize;
            let branches = stats.branch_pages() as usize * PAGE_BYTES;
            assert!(empty < PAGE_BYTES + branches, "{bytes} bytes waste {empty}");
        }
    }
}
