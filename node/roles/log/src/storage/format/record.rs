//! The encoding of a record of the journal: a run of entries behind a header, padded to whole
//! blocks.
//!
//! ```text
//! record   checksum(8)  previous(8)  index of the first entry(8)  durable(4)  run  zeros
//! ```
//!
//! Numbers are little-endian. The checksum is the first 8 bytes of BLAKE3 of the rest of this
//! header and of the run's header. `previous` is the checksum of the record before, so the journal
//! ends where a record does not continue the one before it. The first record may name any checksum.
//! `durable` is the number of blocks that were synced before this record was written. A damaged
//! record among those blocks keeps the log from opening if it has entries that are in no segment.
//!
//! ```text
//! mark     checksum(8)  zeros(8)  end(8)  zeros
//! ```
//!
//! A *mark* is one block with the same checksum, and without a run. It says that all entries before
//! the index `end` were durable when it was written.

use super::run::{HEADER_BYTES as RUN_HEADER_BYTES, RUN_FORMAT, Run, decode_run, encoded_bytes};
use crate::types::Entry;
use bytes::Bytes;
use std::ops::Range;

/// Records begin at multiples of this.
pub const BLOCK_BYTES: usize = 4 << 10;
/// The size of a record's header: its checksum, the checksum of the record before it, the index of
/// the first entry, and the number of blocks that were durable before.
const HEADER_BYTES: usize = 28;
const PREVIOUS: Range<usize> = 8..16;
const FIRST: Range<usize> = 16..24;
const DURABLE: Range<usize> = 24..HEADER_BYTES;

pub type Checksum = [u8; 8];

/// A record that was read.
#[derive(Debug, PartialEq)]
pub struct Record {
    pub checksum: Checksum,
    /// The checksum of the record before it.
    pub previous: Checksum,
    /// The number of blocks that were durable before this record was written.
    pub durable: u32,
    /// The number of blocks that this record takes.
    pub blocks: u32,
    pub entries: Vec<Entry>,
}

/// Appends records of all entries to `into`. Returns the checksum of the last one.
pub fn encode_records(
    mut entries: &[Entry],
    mut previous: Checksum,
    durable: u32,
    into: &mut Vec<u8>,
) -> Checksum {
    while let Some(first) = entries.first() {
        let run = Run::encode(entries, usize::MAX);
        let begin = into.len();
        into.extend_from_slice(&[0; 8]);
        into.extend_from_slice(&previous);
        into.extend_from_slice(&first.log_id.index.to_le_bytes());
        into.extend_from_slice(&durable.to_le_bytes());
        into.extend_from_slice(&run.bytes);
        previous = checksum(&into[begin..]);
        into[begin..begin + 8].copy_from_slice(&previous);
        into.resize(into.len().next_multiple_of(BLOCK_BYTES), 0);
        entries = &entries[run.count..];
    }
    previous
}

/// Whether a block of these encoded records begins with the header of a record, although it
/// continues a body.
pub fn hides_record(records: &[u8]) -> bool {
    let mut rest = records;
    while !rest.is_empty() {
        let first = u64::from_le_bytes(rest[FIRST].try_into().expect("these are 8 bytes"));
        let length = encoded_bytes(first, &rest[HEADER_BYTES..]).expect("the run was just encoded");
        let (record, later) = rest.split_at((HEADER_BYTES + length).next_multiple_of(BLOCK_BYTES));
        if record.chunks(BLOCK_BYTES).skip(1).any(has_header) {
            return true;
        }
        rest = later;
    }
    false
}

/// Returns the block of a mark.
pub fn encode_mark(end: u64) -> Vec<u8> {
    let mut block = vec![0; BLOCK_BYTES];
    block[FIRST].copy_from_slice(&end.to_le_bytes());
    let checksum = checksum(&block);
    block[..8].copy_from_slice(&checksum);
    block
}

/// Returns the `end` of the mark at the beginning of `bytes`, if there is an intact one.
pub fn decode_mark(bytes: &[u8]) -> Option<u64> {
    let is_mark = has_header(bytes) && bytes[HEADER_BYTES] != RUN_FORMAT;
    is_mark.then(|| u64::from_le_bytes(bytes[FIRST].try_into().expect("these are 8 bytes")))
}

/// Whether `bytes` begin with a mark, or with the header of a record. The rest may be damaged.
pub fn has_header(bytes: &[u8]) -> bool {
    bytes.len() >= HEADER_BYTES + RUN_HEADER_BYTES && bytes[..8] == checksum(bytes)
}

/// The record at the beginning of `bytes`, if there is an intact one.
pub fn decode_record(bytes: &Bytes) -> Option<Record> {
    if !has_header(bytes) {
        return None;
    }
    let first = u64::from_le_bytes(bytes[FIRST].try_into().expect("these are 8 bytes"));
    let run = bytes.slice(HEADER_BYTES..);
    let length = encoded_bytes(first, &run).ok().filter(|length| *length <= run.len())?;
    let entries = decode_run(first, &run.slice(..length)).ok()?;
    Some(Record {
        checksum: checksum(bytes),
        previous: bytes[PREVIOUS].try_into().expect("these are 8 bytes"),
        durable: u32::from_le_bytes(bytes[DURABLE].try_into().expect("these are 4 bytes")),
        blocks: u32::try_from((HEADER_BYTES + length).div_ceil(BLOCK_BYTES)).ok()?,
        entries,
    })
}

/// Returns the checksum of both headers. The header of the run has a checksum of the run's
/// contents.
fn checksum(record: &[u8]) -> Checksum {
    let hash = blake3::hash(&record[PREVIOUS.start..HEADER_BYTES + RUN_HEADER_BYTES]);
    hash.as_bytes()[..8].try_into().expect("a hash has 32 bytes")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::LogId;
    use openraft::EntryPayload;
    use openraft::vote::leader_id_adv::LeaderId;

    fn blank(index: u64) -> Entry {
        Entry {
            log_id: LogId::new(LeaderId { term: 2, node_id: 300 }, index),
            payload: EntryPayload::Blank,
        }
    }

    /// These bytes are on disks of released versions. A change needs a new format number.
    #[test]
    fn the_encoding_is_stable() {
        let mut bytes = Vec::new();
        let last = encode_records(&[blank(5), blank(6)], [9; 8], 3, &mut bytes);
        assert_eq!(bytes.len(), BLOCK_BYTES);
        let hex: String = bytes[..49].iter().map(|b| format!("{b:02x}")).collect();
        assert_eq!(hex, GOLDEN);
        let record = decode_record(&bytes.into()).unwrap();
        let entries = vec![blank(5), blank(6)];
        assert_eq!(
            record,
            Record { checksum: last, previous: [9; 8], durable: 3, blocks: 1, entries }
        );
    }

    const GOLDEN: &str = "0a82a0686d19be18090909090909090905000000000000000300000002f8b5cd7646275e3a0800000002ac020002ac0200";

    #[test]
    fn a_mark_is_no_record_and_a_record_is_no_mark() {
        let (mark, mut record) = (encode_mark(7), Vec::new());
        encode_records(&[blank(5)], [0; 8], 0, &mut record);
        assert_eq!((decode_mark(&mark), decode_mark(&record)), (Some(7), None));
        assert_eq!(decode_record(&mark.into()), None);
        assert_eq!(decode_mark(&[0; BLOCK_BYTES]), None);
    }

    #[test]
    fn a_damaged_record_is_none() {
        let mut bytes = Vec::new();
        encode_records(&[blank(5)], [9; 8], 3, &mut bytes);
        for at in 0..HEADER_BYTES + RUN_HEADER_BYTES + 4 {
            let mut damaged = bytes.clone();
            damaged[at] ^= 4;
            assert_eq!(decode_record(&damaged.into()), None, "byte {at}");
        }
        assert_eq!(decode_record(&vec![0; BLOCK_BYTES].into()), None);
        assert_eq!(decode_record(&Bytes::new()), None);
    }
}
