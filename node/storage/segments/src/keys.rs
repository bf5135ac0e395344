//! The keys of facts, as copies and pages of scans name them. The format never changes.
//!
//! ```text
//! key   a(17) b(17) c(17) [graph(17)]
//! ```
//!
//! `a b c` are the fact's terms, arranged by an order that ends with the graph. The default graph
//! is omitted: most facts are in it, and its 17 bytes would be a quarter of each key.

pub use crate::Order;
use beam_model::{Fact, Space, TermId};
use std::fmt;

/// Bytes of a term's id.
pub const ID_BYTES: usize = 17;
/// The longest key.
const KEY_BYTES_MAX: usize = 4 * ID_BYTES;

/// The orders that a space is stored in. Its facts are copied and looked up in the first.
pub fn orders(space: Space) -> &'static [Order] {
    match space {
        Space::Subject => &[Order::Spog, Order::Posg, Order::Gspo],
        Space::Object => &[Order::Opsg],
        Space::Term => &[],
    }
}

/// A key on the stack.
#[derive(Clone, Copy)]
pub struct Key {
    bytes: [u8; KEY_BYTES_MAX],
    length: usize,
}

impl Key {
    /// The prefix of all keys that begin with up to four terms.
    pub fn prefix(terms: &[TermId]) -> Key {
        let mut bytes = [0; KEY_BYTES_MAX];
        bytes
            .chunks_mut(ID_BYTES)
            .zip(terms)
            .for_each(|(bytes, term)| bytes.copy_from_slice(&term.0));
        Key { bytes, length: terms.len() * ID_BYTES }
    }

    /// The key of a fact.
    pub fn live(order: Order, fact: &Fact) -> Key {
        let terms = order.arrange(fact);
        Key::prefix(if terms[3] == TermId::DEFAULT_GRAPH { &terms[..3] } else { &terms })
    }
}

impl AsRef<[u8]> for Key {
    fn as_ref(&self) -> &[u8] {
        &self.bytes[..self.length]
    }
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.as_ref().iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

/// A key that this program does not write: the data is damaged, or is not a view's.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{length} bytes are not a valid {what}")]
pub struct KeyError {
    what: &'static str,
    length: usize,
}

/// Reads the key of a fact.
pub fn read_live(order: Order, key: &[u8]) -> Result<Fact, KeyError> {
    read_terms(key).map(|terms| order.restore(terms))
}

/// The terms of a key, as they are arranged in it.
pub fn read_terms(key: &[u8]) -> Result<[TermId; 4], KeyError> {
    match [3 * ID_BYTES, 4 * ID_BYTES].contains(&key.len()) {
        true => Ok(padded(key)),
        false => Err(KeyError { what: "key of a fact", length: key.len() }),
    }
}

/// Any bytes as four terms, filled up with zeros. These are also the id of the default graph.
pub fn padded(bytes: &[u8]) -> [TermId; 4] {
    let (mut terms, length) = ([[0; ID_BYTES]; 4], bytes.len().min(KEY_BYTES_MAX));
    terms.as_flattened_mut()[..length].copy_from_slice(&bytes[..length]);
    terms.map(TermId)
}

/// Reads the key of a term.
pub fn read_id(key: &[u8]) -> Result<TermId, KeyError> {
    key.try_into().map(TermId).map_err(|_| KeyError { what: "id of a term", length: key.len() })
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn fact(graph: TermId) -> Fact {
        Fact {
            subject: TermId([0x11; 17]),
            predicate: TermId([0x22; 17]),
            object: TermId([0x33; 17]),
            graph,
        }
    }

    /// If this test has to change, views can no longer copy from older ones.
    #[test]
    fn golden_bytes() {
        let (s, p, o, g) = ("11".repeat(17), "22".repeat(17), "33".repeat(17), "44".repeat(17));
        let (plain, named) = (fact(TermId::DEFAULT_GRAPH), fact(TermId([0x44; 17])));
        for (order, fact, hex) in [
            (Order::Spog, plain, format!("{s}{p}{o}")),
            (Order::Posg, plain, format!("{p}{o}{s}")),
            (Order::Opsg, plain, format!("{o}{p}{s}")),
            (Order::Opsg, named, format!("{o}{p}{s}{g}")),
        ] {
            let key = Key::live(order, &fact);
            assert_eq!((format!("{key:?}"), read_live(order, key.as_ref())), (hex, Ok(fact)));
            assert!(read_live(order, &key.as_ref()[1..]).is_err());
        }
    }
}
