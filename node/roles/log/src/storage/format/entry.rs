//! The encoding of an entry.
//!
//! An entry is postcard `{ term u64, leader u64, payload }`. The payload is one of these variants:
//!
//! ```text
//! 0 blank        written by a new leader
//! 1 membership   config
//! 2 data         origin { node string, boot u64, sequence u64 }, body bytes
//! 3 truncate     before u64: the lowest index to keep
//! 4 drain        set of names: the datacenters that are drained from here on
//! 5 begin        epoch u64, kept u64, origin, body bytes: a new epoch. The entries up to `kept` are known to be those
//!                that the epoch before has committed.
//! ```
//!
//! A segment that was begun in an earlier format has *single* entries before its runs. They are
//! read and truncated, but never appended to. The checksum is the first 8 bytes of BLAKE3 of the
//! index, and then of the entry.
//!
//! ```text
//! single   01  checksum(8)  entry
//! ```

use super::raft_state::StoredConfig;
use crate::types::{Entry, LogCommand, LogId};
use beam_wire::codec::{self, DecodeError};
use beam_wire::ids::{Epoch, LogIndex, Name, Origin};
use bytes::{Bytes, BytesMut};
use openraft::EntryPayload;
use openraft::vote::leader_id_adv::LeaderId;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// The format of single entries. Earlier versions wrote them; this one only reads them.
pub const ENTRY_FORMAT: u8 = 1;
/// The size of a single entry's header: the format byte, then the checksum.
const ENTRY_HEADER_BYTES: usize = 9;

/// Why bytes are not a valid entry.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EntryError {
    #[error("the header of entry {index} is incomplete")]
    Short { index: u64 },
    #[error(
        "entry {index} has format {found}, but this version of Beam reads only format {known}: \
         start a newer version"
    )]
    UnknownFormat { index: u64, found: u8, known: u8 },
    #[error("checksum mismatch in entry {index}")]
    Checksum { index: u64 },
    #[error("checksum mismatch in the run that begins with entry {first}")]
    RunChecksum { first: u64 },
    #[error("the run that begins with entry {first} is incomplete")]
    IncompleteRun { first: u64 },
    #[error("entry {index}: {source}")]
    Malformed { index: u64, source: DecodeError },
}

/// `B` is the type of a body: a slice when reading.
#[derive(Serialize, Deserialize)]
struct StoredEntry<B> {
    term: u64,
    leader: u64,
    payload: StoredPayload<B>,
}

#[derive(Serialize, Deserialize)]
enum StoredPayload<B> {
    Blank,
    Membership(StoredConfig),
    Data { origin: Origin, body: B },
    Discard { before: u64 },
    Drain { datacenters: BTreeSet<Name> },
    Begin { epoch: Epoch, kept: LogIndex, origin: Origin, body: B },
}

/// Appends an entry to `into`, without its index.
pub fn encode_entry(entry: &Entry, into: &mut BytesMut) {
    let payload = match &entry.payload {
        EntryPayload::Blank => StoredPayload::Blank,
        EntryPayload::Membership(m) => StoredPayload::Membership(m.into()),
        EntryPayload::Normal(LogCommand::Data { origin, body }) => {
            StoredPayload::Data { origin: origin.clone(), body: body.clone() }
        }
        EntryPayload::Normal(LogCommand::Discard { before }) => {
            StoredPayload::Discard { before: *before }
        }
        EntryPayload::Normal(LogCommand::Drain { datacenters }) => {
            StoredPayload::Drain { datacenters: datacenters.clone() }
        }
        EntryPayload::Normal(LogCommand::Begin { epoch, kept, origin, body }) => {
            StoredPayload::Begin {
                epoch: *epoch,
                kept: *kept,
                origin: origin.clone(),
                body: body.clone(),
            }
        }
    };
    let leader = entry.log_id.leader_id;
    codec::append(&StoredEntry { term: leader.term, leader: leader.node_id, payload }, into);
}

/// Decodes the entry at the start of `bytes`, and returns the rest. `bytes` is a part of `all`; the
/// entry's body shares the memory of `all`.
pub fn decode_entry<'a>(
    index: u64,
    all: &Bytes,
    bytes: &'a [u8],
) -> Result<(Entry, &'a [u8]), EntryError> {
    let malformed = |source| EntryError::Malformed { index, source };
    let (stored, rest): (StoredEntry<&[u8]>, _) = codec::take_borrowed(bytes).map_err(malformed)?;
    let payload = match stored.payload {
        StoredPayload::Blank => EntryPayload::Blank,
        StoredPayload::Membership(m) => EntryPayload::Membership(m.try_into().map_err(malformed)?),
        StoredPayload::Data { origin, body } => {
            EntryPayload::Normal(LogCommand::Data { origin, body: all.slice_ref(body) })
        }
        StoredPayload::Discard { before } => EntryPayload::Normal(LogCommand::Discard { before }),
        StoredPayload::Drain { datacenters } => {
            EntryPayload::Normal(LogCommand::Drain { datacenters })
        }
        StoredPayload::Begin { epoch, kept, origin, body } => {
            EntryPayload::Normal(LogCommand::Begin {
                epoch,
                kept,
                origin,
                body: all.slice_ref(body),
            })
        }
    };
    let leader = LeaderId { term: stored.term, node_id: stored.leader };
    Ok((Entry { log_id: LogId::new(leader, index), payload }, rest))
}

/// Decodes a single entry, as written by earlier versions.
pub fn decode_single(index: u64, bytes: &[u8]) -> Result<Entry, EntryError> {
    let Some((header, _)) = bytes.split_at_checked(ENTRY_HEADER_BYTES) else {
        return Err(EntryError::Short { index });
    };
    if header[0] != ENTRY_FORMAT {
        return Err(EntryError::UnknownFormat { index, found: header[0], known: ENTRY_FORMAT });
    }
    if header[1..] != checksum(index, &bytes[ENTRY_HEADER_BYTES..]) {
        return Err(EntryError::Checksum { index });
    }
    let all = Bytes::copy_from_slice(&bytes[ENTRY_HEADER_BYTES..]);
    match decode_entry(index, &all, &all)? {
        (entry, []) => Ok(entry),
        (_, rest) => {
            let source = DecodeError::Trailing { what: "StoredEntry", count: rest.len() };
            Err(EntryError::Malformed { index, source })
        }
    }
}

/// Covers the index, too, to detect an entry at the wrong key.
fn checksum(index: u64, payload: &[u8]) -> [u8; 8] {
    let hash = blake3::Hasher::new().update(&index.to_le_bytes()).update(payload).finalize();
    hash.as_bytes()[..8].try_into().expect("a hash has 32 bytes")
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::tests::hex;
    use crate::types::{LogNode, Membership};
    use std::collections::BTreeMap;

    /// Encodes a single entry, as earlier versions did.
    pub fn encode_single(entry: &Entry) -> Vec<u8> {
        let mut bytes = BytesMut::zeroed(ENTRY_HEADER_BYTES);
        encode_entry(entry, &mut bytes);
        bytes[0] = ENTRY_FORMAT;
        let checksum = checksum(entry.log_id.index, &bytes[ENTRY_HEADER_BYTES..]);
        bytes[1..ENTRY_HEADER_BYTES].copy_from_slice(&checksum);
        bytes.to_vec()
    }

    fn entry(payload: EntryPayload<LogCommand, Membership>) -> Entry {
        Entry { log_id: LogId::new(LeaderId { term: 2, node_id: 300 }, 5), payload }
    }

    fn members() -> Membership {
        let node = LogNode { node: "log-va".parse().unwrap(), datacenter: "va".parse().unwrap() };
        Membership::new(vec![BTreeSet::from([300])], BTreeMap::from([(300, node)])).unwrap()
    }

    /// These bytes are on disks of released versions. A change needs a new format number.
    #[test]
    fn the_encoding_is_stable() {
        let origin = Origin { node: "a".parse().unwrap(), boot: 1, sequence: 2 };
        let drained = BTreeSet::from(["ie".parse().unwrap(), "va".parse().unwrap()]);
        let begin = LogCommand::Begin {
            epoch: Epoch(2),
            kept: LogIndex(300),
            origin: Origin { node: "a".parse().unwrap(), boot: 1, sequence: 2 },
            body: vec![7, 8, 9].into(),
        };
        let golden = [
            (entry(EntryPayload::Blank), GOLDEN_BLANK),
            (entry(EntryPayload::Membership(members())), GOLDEN_MEMBERSHIP),
            (
                entry(EntryPayload::Normal(LogCommand::Data {
                    origin,
                    body: vec![7, 8, 9].into(),
                })),
                GOLDEN_DATA,
            ),
            (entry(EntryPayload::Normal(LogCommand::Discard { before: 4 })), GOLDEN_DISCARD),
            (entry(EntryPayload::Normal(LogCommand::Drain { datacenters: drained })), GOLDEN_DRAIN),
            (entry(EntryPayload::Normal(begin)), GOLDEN_BEGIN),
        ];
        let found: Vec<String> =
            golden.iter().map(|(entry, _)| hex(&encode_single(entry))).collect();
        assert_eq!(found, golden.iter().map(|(_, bytes)| *bytes).collect::<Vec<_>>());
        for (entry, _) in golden {
            assert_eq!(decode_single(5, &encode_single(&entry)), Ok(entry));
        }
    }

    const GOLDEN_BLANK: &str = "011eb4cdebfe374dee02ac0200";
    const GOLDEN_MEMBERSHIP: &str = "019fe0f39193b967ba02ac02010101ac0201ac02066c6f672d7661027661";
    const GOLDEN_DATA: &str = "01a5cbb9eb51a2f85602ac02020161010203070809";
    const GOLDEN_DISCARD: &str = "0171b76fca6732c72002ac020304";
    const GOLDEN_DRAIN: &str = "013c0b0f7961aeff2a02ac020402026965027661";
    const GOLDEN_BEGIN: &str = "0150f0a4d2a9c1e1b302ac020502ac020161010203070809";

    #[test]
    fn damaged_entries_are_refused() {
        let bytes = encode_single(&entry(EntryPayload::Blank));
        assert_eq!(decode_single(6, &bytes), Err(EntryError::Checksum { index: 6 }));
        assert_eq!(decode_single(5, &bytes[..8]), Err(EntryError::Short { index: 5 }));
        for at in 1..bytes.len() {
            let mut damaged = bytes.clone();
            damaged[at] ^= 1;
            assert_eq!(decode_single(5, &damaged), Err(EntryError::Checksum { index: 5 }));
        }
        let newer = [&[2], &bytes[1..]].concat();
        assert_eq!(
            decode_single(5, &newer),
            Err(EntryError::UnknownFormat { index: 5, found: 2, known: 1 })
        );
    }
}
