//! Writes that depend on what their caller has read before, and the calls with which a caller
//! learns a version.

use super::log::Place;
use crate::command::{AccessPath, Builder, READS_MAX, Transact};
use crate::ids::{Position, TransactionId, Version};
use crate::term::{Term, TermId};
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// The graph of the settings, which queries and exports skip.
const GRAPH: &str = "urn:beam:config";
const KEY_PREFIX: &str = "urn:beam:key:";
const SHELF_PREFIX: &str = "urn:beam:receipt:";
const SHELVES: u64 = 3;
const DAY_SECONDS: u64 = 86_400;

/// Returns the version that a position means now, with the identity of its log. It waits for no
/// query, and fails while the views do not cover all ranges.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiVersion {
    /// The position.
    pub position: Position,
}

call!(ApiVersion -> Place);

/// A write with a condition has a conflict, and is not retried, if certain facts were written after
/// a version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Condition {
    /// The version that the caller has read.
    pub since: Version,
    /// The hashes of the [`AccessPath`]s that must be unchanged since.
    pub reads: Vec<u64>,
    /// A receipt that is committed together with the write. Its key must be unchanged, too.
    pub receipt: Option<Receipt>,
}

/// A fact in the graph of the settings, which shows that the write with an idempotency key is
/// committed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Receipt {
    /// The hash of the key. It names the subject.
    pub key: u128,
    /// Receipts on one shelf have one predicate, so that they can be found and deleted together.
    pub shelf: u8,
    /// What the writer wants to know of the write later. It is the object.
    pub text: String,
}

impl Condition {
    /// The transaction with these facts and reads, which was planned at the version `read`. That
    /// must not be older than [`Condition::since`].
    pub fn transact(
        condition: Option<&Condition>,
        mut facts: Builder,
        id: TransactionId,
        read: Version,
        mut reads: Vec<u64>,
    ) -> Transact {
        let Some(condition) = condition else {
            return facts.build(read.epoch, id, read.index, reads);
        };
        reads.extend(&condition.reads);
        if let Some(receipt) = &condition.receipt {
            let fact = [
                Receipt::subject(receipt.key),
                Receipt::predicate(receipt.shelf),
                Term::string(&receipt.text),
            ];
            reads.push(AccessPath::Subject(TermId::of(&fact[0])).hash());
            facts.insert(fact, Some(Receipt::graph())).expect("the terms of a receipt are valid");
        }
        if reads.len() > READS_MAX {
            reads = vec![AccessPath::Everything.hash()];
        }
        facts.build(read.epoch, id, read.index.min(condition.since.index), reads)
    }
}

impl Receipt {
    /// The graph of all receipts.
    pub fn graph() -> Term {
        Term::Iri(GRAPH.to_owned())
    }

    /// The subject of the receipt with a key.
    pub fn subject(key: u128) -> Term {
        Term::Iri(format!("{KEY_PREFIX}{key:032x}"))
    }

    /// The predicate of the receipts on a shelf.
    pub fn predicate(shelf: u8) -> Term {
        Term::Iri(format!("{SHELF_PREFIX}{shelf}"))
    }

    /// Whether a fact with this predicate is a receipt. Every writer may insert and delete those.
    pub fn has_predicate(predicate: &Term) -> bool {
        matches!(predicate, Term::Iri(iri) if iri.starts_with(SHELF_PREFIX))
    }

    /// The shelf for the receipts of a day. Gateways empty it on the second day after.
    pub fn shelf_at(unix_time: Duration) -> u8 {
        (unix_time.as_secs() / DAY_SECONDS % SHELVES) as u8
    }

    /// The first receipt that a transaction inserts.
    pub fn inserted_by(Transact { terms, inserts, .. }: &Transact) -> Option<[&Term; 3]> {
        let graph = Receipt::graph();
        let term = |position: u32| &terms[position as usize];
        let mut receipts =
            inserts.iter().filter(|fact| Receipt::has_predicate(term(fact.predicate)));
        let receipt = receipts.find(|fact| fact.graph.map(term) == Some(&graph))?;
        Some([receipt.subject, receipt.predicate, receipt.object].map(term))
    }
}
