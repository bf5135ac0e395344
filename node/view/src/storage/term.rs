//! A term of the dictionary, and how it is stored.
//!
//! ```text
//! in a generation   0xff  inserted(LEB128)  the term in postcard      layouts 1 and 2 wrote only the term
//! in a segment      the term in postcard, with `inserted` as its value
//! ```

use super::error::StorageError;
use super::snapshot::StoredBytes;
use beam_segments::keys;
use beam_wire::{LogIndex, codec};

/// No term in postcard begins with this byte.
const INDEX_FOLLOWS: u8 = 0xff;

/// A term of the dictionary.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredTerm {
    /// The first entry that has written it, so that an earlier version can be built without it. 0 if that is unknown: the term
    /// is then part of every version.
    pub inserted: LogIndex,
    /// The term in postcard.
    pub text: StoredBytes,
}

impl StoredTerm {
    /// A term from a backup, or from a copy by rows. Neither says which entry has written it.
    pub fn of_unknown_entry(text: &[u8]) -> StoredTerm {
        StoredTerm { inserted: LogIndex(0), text: text.into() }
    }

    pub(super) fn from_bytes(bytes: StoredBytes) -> Result<StoredTerm, StorageError> {
        let Some((&INDEX_FOLLOWS, rest)) = bytes.split_first() else {
            return Ok(StoredTerm { inserted: LogIndex(0), text: bytes });
        };
        let (inserted, text) = codec::take(rest).map_err(|e| StorageError::Damaged(format!("a term: {e}")))?;
        Ok(StoredTerm { inserted, text: text.into() })
    }

    pub(super) fn bytes(&self) -> StoredBytes {
        let (index, length) = keys::write_index(self.inserted);
        [&[INDEX_FOLLOWS], &index[..length], &self.text[..]].concat().into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use beam_wire::Term;

    /// If this test has to change, views can no longer read their disks.
    #[test]
    fn golden_bytes() {
        let text = codec::encode(&Term::Iri("a".into()));
        let term = StoredTerm { inserted: LogIndex(300), text: text[..].into() };
        assert_eq!(*term.bytes(), [&[0xff, 0xac, 2], &text[..]].concat());
        assert_eq!(StoredTerm::from_bytes(term.bytes()).unwrap(), term);
        assert_eq!(StoredTerm::from_bytes(text[..].into()).unwrap(), StoredTerm::of_unknown_entry(&text));
        assert!(StoredTerm::from_bytes([0xff, 0xac].into()).is_err());
    }
}
