//! Divides the work on some transactions among cores.
//!
//! All writes of a fact have the same subject, so the facts of different subjects are applied
//! independently, each *shard* to a batch of its own. These are then joined. A segment does not
//! depend on the order in which its rows were added, and so not on the shards.

use super::writes::Transactions;
use beam_store::Store;
use beam_wire::Point;
use beam_wire::env::Size;

/// Each shard looks at all facts, and numbers the terms that it shares with others anew. With more,
/// that would outweigh the gain.
const SHARDS_MAX: usize = 16;
/// A fact takes about so many times as long to apply as a row of a query takes.
const ROWS_PER_FACT: usize = 8;

/// Some of all subjects.
#[derive(Clone, Copy)]
pub(super) struct Shard {
    number: u32,
    count: u32,
}

impl Shard {
    /// All subjects.
    pub const ALL: Shard = Shard { number: 0, count: 1 };

    /// One for each idle core, as far as the transactions are worth that.
    pub fn all(store: &Store, transactions: &Transactions) -> impl Iterator<Item = Shard> + use<> {
        let count = tasks(store, transactions).min(SHARDS_MAX) as u32;
        (0..count).map(move |number| Shard { number, count })
    }

    /// Whether it has the subject at a point. A partition has neighbouring points, so the lowest
    /// bits decide.
    #[inline]
    pub fn has(self, subject: Point) -> bool {
        (u32::from(subject.0 as u16) * self.count) >> 16 == self.number
    }
}

/// How many consecutive transactions a task takes.
pub(super) fn transactions_per_task(store: &Store, transactions: &Transactions) -> usize {
    transactions.len().div_ceil(tasks(store, transactions)).max(1)
}

/// At least one.
fn tasks(store: &Store, transactions: &Transactions) -> usize {
    let facts: usize =
        transactions.iter().map(|(_, written)| written.deletes.len() + written.inserts.len()).sum();
    (ROWS_PER_FACT * facts / store.sizes().get(Size::BatchRows)).clamp(1, store.cores().expected())
}
