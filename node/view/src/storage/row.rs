//! What a layer says about a fact, and how that is stored.
//!
//! | | in a generation | in a segment |
//! | --- | --- | --- |
//! | deleted | the byte 0x80 | 0 |
//! | hot | no bytes | 1 |
//! | live | the index of its insertion, LEB128 | that index + 2 |

use beam_segments::TOMBSTONE;
use beam_segments::keys;
use beam_segments::keys::KeyError;
use beam_wire::LogIndex;

/// It is not a complete LEB128 number.
const DELETED_BYTES: &[u8] = &[0x80];
const HOT_BYTES: &[u8] = &[];
const HOT_VALUE: u64 = 1;
const FIRST_LIVE_VALUE: u64 = 2;

/// The row of a fact in one layer. It hides the fact's rows in all older layers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Row {
    /// The fact is not live.
    Deleted,
    /// Its [separate row](super::hot) says whether it is live.
    Hot,
    /// It was inserted at this index.
    Live(LogIndex),
}

impl Row {
    /// Reads the value of a segment's row.
    pub fn from_value(value: u64) -> Row {
        match value {
            TOMBSTONE => Row::Deleted,
            HOT_VALUE => Row::Hot,
            live => Row::Live(LogIndex(live - FIRST_LIVE_VALUE)),
        }
    }

    /// Its value in a segment.
    pub fn value(self) -> u64 {
        match self {
            Row::Deleted => TOMBSTONE,
            Row::Hot => HOT_VALUE,
            Row::Live(inserted) => inserted.0 + FIRST_LIVE_VALUE,
        }
    }

    pub(super) fn from_bytes(bytes: &[u8]) -> Result<Row, KeyError> {
        match bytes {
            DELETED_BYTES => Ok(Row::Deleted),
            HOT_BYTES => Ok(Row::Hot),
            live => keys::read_index(live).map(Row::Live),
        }
    }

    pub(super) fn bytes(self) -> fjall::Slice {
        match self {
            Row::Deleted => DELETED_BYTES.into(),
            Row::Hot => HOT_BYTES.into(),
            Row::Live(inserted) => {
                let (bytes, length) = keys::write_index(inserted);
                bytes[..length].into()
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// If this test has to change, views can no longer read their disks.
    #[test]
    fn golden_bytes() {
        let rows = [(Row::Deleted, &[0x80][..], 0), (Row::Hot, &[], 1), (Row::Live(LogIndex(300)), &[0xac, 2], 302)];
        for (row, bytes, value) in rows {
            assert_eq!((&*row.bytes(), row.value()), (bytes, value));
            assert_eq!((Row::from_bytes(bytes), Row::from_value(value)), (Ok(row), row));
        }
    }
}
