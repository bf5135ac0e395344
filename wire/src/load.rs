//! How the transactions of one load are known to belong together.
//!
//! Each of them inserts a [`LoadReceipt`], which is an ordinary fact in the graph of the settings:
//!
//! ```text
//! <urn:beam:loads> <urn:beam:receipt:1> "load-4711-9f3a61c2 5b0e17aa90c4d3e8 2000 people.ttl"
//! ```
//!
//! So no failure commits the facts without their receipt. The loader deletes its receipts when it
//! ends. Views keep deleted facts for as long as their history, and there an api node finds which
//! entries have inserted them.

use crate::message::condition::Receipt;
use crate::message::loads::LoadId;
use crate::settings::RESERVED;
use crate::{Fact, Term, TermId};
use std::sync::LazyLock;

/// The subject of all receipts of loads.
pub const SUBJECT: &str = "urn:beam:loads";

/// The id of [`SUBJECT`].
pub static SUBJECT_ID: LazyLock<TermId> = LazyLock::new(|| TermId::of(&Term::Iri(SUBJECT.into())));

/// A longer name of a file loses its beginning.
const NAME_BYTES_MAX: usize = 200;

/// Shows that a transaction has facts of one file of a load.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LoadReceipt {
    /// The load.
    pub load: LoadId,
    /// Random, so that each receipt is a new fact.
    pub nonce: u64,
    /// The number of facts that were sent with it.
    pub facts: u64,
    /// The name of their file.
    pub file: String,
}

impl LoadReceipt {
    /// The fact for [`Receipt::graph`]. Gateways delete old receipts by their shelf, also those
    /// that a killed loader has left.
    pub fn to_fact(&self, shelf: u8) -> [Term; 3] {
        let LoadReceipt { load, nonce, facts, file } = self;
        let text = format!("{load} {nonce:016x} {facts} {}", printable(file));
        [Term::Iri(SUBJECT.into()), Receipt::predicate(shelf), Term::string(text)]
    }

    /// The receipt with this object. None if it is malformed, because any writer may insert such a
    /// fact.
    pub fn parse(object: &Term) -> Option<LoadReceipt> {
        let Term::Literal { lexical, .. } = object else { return None };
        let mut words = lexical.splitn(4, ' ');
        Some(LoadReceipt {
            load: words.next()?.parse().ok()?,
            nonce: u64::from_str_radix(words.next()?, 16).ok()?,
            facts: words.next()?.parse().ok()?,
            file: printable(words.next()?),
        })
    }

    /// Whether a fact is a receipt of a load.
    pub fn is_one(fact: &Fact) -> bool {
        fact.graph == RESERVED.settings && fact.subject == *SUBJECT_ID
    }
}

/// The name within the limit, and without characters that a terminal would obey.
fn printable(name: &str) -> String {
    let name = name.replace(char::is_control, "?");
    if name.len() <= NAME_BYTES_MAX {
        return name;
    }
    let first = name.len() - NAME_BYTES_MAX + '…'.len_utf8();
    let start = (first..name.len()).find(|at| name.is_char_boundary(*at)).unwrap_or(name.len());
    format!("…{}", &name[start..])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_receipt_keeps_a_printable_end_of_its_name() {
        let text = "load-4711-9f3a61c2 0000000000000007 2000 my people.ttl";
        let receipt = LoadReceipt::parse(&Term::string(text)).unwrap();
        assert_eq!(
            (receipt.load.born.0, receipt.facts, receipt.file.as_str()),
            (4711, 2000, "my people.ttl")
        );
        assert_eq!(receipt.to_fact(1)[2], Term::string(text));

        let long = LoadReceipt { file: format!("{}\u{1b}\n.nt", "é".repeat(300)), ..receipt };
        let file = LoadReceipt::parse(&long.to_fact(1)[2]).unwrap().file;
        assert!(
            file.len() <= NAME_BYTES_MAX && file.starts_with("…é") && file.ends_with("é??.nt"),
            "{file}"
        );
        for malformed in ["", "load-1-2 3 4", "load-1 0 0 a", "load-1-00000002 0 many a"] {
            assert_eq!(LoadReceipt::parse(&Term::string(malformed)), None);
        }
    }
}
