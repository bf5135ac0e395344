//! The keys of facts on disk, in each order of terms. The format never changes: views must be able to read their disks.
//!
//! ```text
//! live key    a(17) b(17) c(17) [graph(17)]                          value: inserted, LEB128
//! past key    a(17) b(17) c(17) [graph(17)] deleted(8) inserted(8)   value: empty
//! ```
//!
//! `a b c` are the fact's terms, arranged by the order. The default graph is omitted: most facts are in it, and its 17
//! bytes would be a quarter of each key. The four kinds of keys differ in length, so they are never ambiguous. Indexes
//! are big-endian, so the versions of one fact are sorted by the index of their deletion.

pub use crate::Order;
use beam_wire::{Fact, LogIndex, Space, TermId};
use std::fmt;

/// Bytes of a term's id.
pub const ID_BYTES: usize = 17;
/// The longest live key.
pub const LIVE_BYTES_MAX: usize = 4 * ID_BYTES;
/// The longest past key.
pub const PAST_BYTES_MAX: usize = LIVE_BYTES_MAX + 16;

/// Higher than any index that a log can reach. Its first byte is still 0, and no term id begins with 0. So a past key
/// of a fact in the default graph, even with this index, sorts before the same fact in a named graph.
pub const AFTER_ALL_INDEXES: LogIndex = LogIndex((1 << 56) - 1);

/// The orders that a space is stored in.
pub fn orders(space: Space) -> &'static [Order] {
    match space {
        Space::Subject => &[Order::Spog, Order::Posg],
        Space::Object => &[Order::Opsg],
        Space::Term => &[],
    }
}

/// A key on the stack.
#[derive(Clone, Copy)]
pub struct Key {
    bytes: [u8; PAST_BYTES_MAX],
    length: usize,
}

impl Key {
    fn empty() -> Key {
        Key { bytes: [0; PAST_BYTES_MAX], length: 0 }
    }

    fn push(&mut self, bytes: &[u8]) {
        self.bytes[self.length..self.length + bytes.len()].copy_from_slice(bytes);
        self.length += bytes.len();
    }

    /// The prefix of all keys that begin with these terms.
    pub fn prefix(terms: &[TermId]) -> Key {
        let mut key = Key::empty();
        for term in terms {
            key.push(&term.0);
        }
        key
    }

    /// A live key, or a prefix of one.
    pub fn from_bytes(bytes: &[u8]) -> Result<Key, KeyError> {
        if bytes.len() > LIVE_BYTES_MAX {
            return Err(KeyError { what: "live key", length: bytes.len() });
        }
        let mut key = Key::empty();
        key.push(bytes);
        Ok(key)
    }

    /// The number of terms in a prefix.
    pub fn terms(&self) -> usize {
        self.length / ID_BYTES
    }

    /// A live key with one byte before it.
    pub fn tagged(&self, tag: u8) -> Key {
        let mut key = Key::empty();
        key.push(&[tag]);
        key.push(self.as_ref());
        key
    }

    /// Sorts after all keys with this prefix: it is longer than any, and of the highest bytes.
    pub fn end_of_prefix(&self) -> [u8; PAST_BYTES_MAX + 1] {
        let mut end = [0xff; PAST_BYTES_MAX + 1];
        end[..self.length].copy_from_slice(self.as_ref());
        end
    }

    /// The live key of a fact.
    pub fn live(order: Order, fact: &Fact) -> Key {
        let mut key = Key::prefix(&order.arrange(fact)[..3]);
        if fact.graph != TermId::DEFAULT_GRAPH {
            key.push(&fact.graph.0);
        }
        key
    }

    /// The past key of one version of a fact.
    pub fn past(order: Order, fact: &Fact, deleted: LogIndex, inserted: LogIndex) -> Key {
        let mut key = Key::live(order, fact);
        key.push(&deleted.0.to_be_bytes());
        key.push(&inserted.0.to_be_bytes());
        key
    }
}

impl AsRef<[u8]> for Key {
    fn as_ref(&self) -> &[u8] {
        &self.bytes[..self.length]
    }
}

impl PartialEq for Key {
    fn eq(&self, other: &Key) -> bool {
        self.as_ref() == other.as_ref()
    }
}
impl Eq for Key {}
impl PartialOrd for Key {
    fn partial_cmp(&self, other: &Key) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}
impl Ord for Key {
    fn cmp(&self, other: &Key) -> std::cmp::Ordering {
        self.as_ref().cmp(other.as_ref())
    }
}
impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.as_ref().iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

/// A key or value on disk that this program does not write: the data is damaged, or is not a view's.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{length} bytes are not a valid {what}")]
pub struct KeyError {
    what: &'static str,
    length: usize,
}

/// Reads a live key.
pub fn read_live(order: Order, key: &[u8]) -> Result<Fact, KeyError> {
    read_terms(key).map(|terms| order.restore(terms))
}

/// The terms of a live key, as they are arranged in it.
pub fn read_terms(key: &[u8]) -> Result<[TermId; 4], KeyError> {
    match [3 * ID_BYTES, 4 * ID_BYTES].contains(&key.len()) {
        true => Ok(padded(key)),
        false => Err(KeyError { what: "live key", length: key.len() }),
    }
}

/// Any bytes as four terms, filled up with zeros. These are also the id of the default graph.
pub fn padded(bytes: &[u8]) -> [TermId; 4] {
    let (mut terms, length) = ([[0; ID_BYTES]; 4], bytes.len().min(LIVE_BYTES_MAX));
    terms.as_flattened_mut()[..length].copy_from_slice(&bytes[..length]);
    terms.map(TermId)
}

/// Reads the key of a term.
pub fn read_id(key: &[u8]) -> Result<TermId, KeyError> {
    key.try_into().map(TermId).map_err(|_| KeyError { what: "id of a term", length: key.len() })
}

/// Reads a past key: the fact, and the indexes of its deletion and of its insertion.
pub fn read_past(order: Order, key: &[u8]) -> Result<(Fact, LogIndex, LogIndex), KeyError> {
    let error = KeyError { what: "past key", length: key.len() };
    let (rest, inserted) = key.split_last_chunk::<8>().ok_or(error)?;
    let (live, deleted) = rest.split_last_chunk::<8>().ok_or(error)?;
    let index = |bytes: &[u8; 8]| LogIndex(u64::from_be_bytes(*bytes));
    Ok((read_live(order, live).map_err(|_| error)?, index(deleted), index(inserted)))
}

/// Reads a past key without its terms: the length of the fact's live key, and the indexes of its deletion and
/// insertion.
pub fn read_past_key(key: &[u8]) -> Result<(usize, LogIndex, LogIndex), KeyError> {
    let error = KeyError { what: "past key", length: key.len() };
    let length = key.len().checked_sub(16).filter(|n| [3 * ID_BYTES, 4 * ID_BYTES].contains(n)).ok_or(error)?;
    let index = |at: usize| key[at..at + 8].try_into().map(u64::from_be_bytes).map(LogIndex).map_err(|_| error);
    Ok((length, index(length)?, index(length + 8)?))
}

/// The index of the deletion in a past key.
pub fn deleted_at(key: &[u8]) -> Option<LogIndex> {
    let (rest, _) = key.split_last_chunk::<8>()?;
    let (_, deleted) = rest.split_last_chunk::<8>()?;
    Some(LogIndex(u64::from_be_bytes(*deleted)))
}

/// The value of a live key: LEB128, seven bits per byte, lowest first.
pub fn write_index(index: LogIndex) -> ([u8; 10], usize) {
    let (mut bytes, mut length, mut rest) = ([0; 10], 0, index.0);
    loop {
        bytes[length] = (rest & 0x7f) as u8 | if rest > 0x7f { 0x80 } else { 0 };
        length += 1;
        rest >>= 7;
        if rest == 0 {
            return (bytes, length);
        }
    }
}

/// Reads the value of a live key.
pub fn read_index(value: &[u8]) -> Result<LogIndex, KeyError> {
    let error = KeyError { what: "insert index", length: value.len() };
    let mut index = 0u64;
    for (i, byte) in value.iter().enumerate() {
        let bits = u64::from(byte & 0x7f).checked_shl(7 * i as u32).ok_or(error)?;
        index |= bits;
        if byte & 0x80 == 0 {
            return if i + 1 == value.len() { Ok(LogIndex(index)) } else { Err(error) };
        }
    }
    Err(error)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(byte: u8) -> TermId {
        TermId([byte; 17])
    }

    const fn fact(graph: TermId) -> Fact {
        Fact { subject: TermId([0x11; 17]), predicate: TermId([0x22; 17]), object: TermId([0x33; 17]), graph }
    }

    /// If this test has to change, views can no longer read their disks.
    #[test]
    fn golden_bytes() {
        let (s, p, o, g) = ("11".repeat(17), "22".repeat(17), "33".repeat(17), "44".repeat(17));
        let hex = |key: Key| format!("{key:?}");
        let (plain, named) = (fact(TermId::DEFAULT_GRAPH), fact(id(0x44)));
        assert_eq!(hex(Key::live(Order::Spog, &plain)), format!("{s}{p}{o}"));
        assert_eq!(hex(Key::live(Order::Posg, &plain)), format!("{p}{o}{s}"));
        assert_eq!(hex(Key::live(Order::Opsg, &plain)), format!("{o}{p}{s}"));
        assert_eq!(hex(Key::live(Order::Opsg, &named)), format!("{o}{p}{s}{g}"));
        assert_eq!(
            hex(Key::past(Order::Posg, &named, LogIndex(0x0102), LogIndex(3))),
            format!("{p}{o}{s}{g}00000000000001020000000000000003")
        );
        let index = |i| {
            let (bytes, length) = write_index(LogIndex(i));
            bytes[..length].to_vec()
        };
        assert_eq!(index(0), [0]);
        assert_eq!(index(127), [0x7f]);
        assert_eq!(index(128), [0x80, 1]);
        assert_eq!(index(u64::MAX), [0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 1]);
        assert_eq!([Order::Spog, Order::Posg, Order::Opsg].map(Order::name), ["spog", "posg", "opsg"]);
    }

    #[test]
    fn keys_and_values_round_trip() {
        for order in [Order::Spog, Order::Posg, Order::Opsg] {
            for graph in [TermId::DEFAULT_GRAPH, id(0x44)] {
                let fact = fact(graph);
                assert_eq!(read_live(order, Key::live(order, &fact).as_ref()), Ok(fact));
                let past = Key::past(order, &fact, LogIndex(9), LogIndex(7));
                assert_eq!(read_past(order, past.as_ref()), Ok((fact, LogIndex(9), LogIndex(7))));
                assert_eq!(deleted_at(past.as_ref()), Some(LogIndex(9)));
                assert!(read_live(order, past.as_ref()).is_err());
            }
        }
        for i in [0, 1, 127, 128, 300, 1 << 32, u64::MAX] {
            let (bytes, length) = write_index(LogIndex(i));
            assert_eq!(read_index(&bytes[..length]), Ok(LogIndex(i)));
            assert!(read_index(&bytes[..length - 1]).is_err());
            assert!(read_index(&[&bytes[..length], &[0]].concat()).is_err());
        }
    }
}
