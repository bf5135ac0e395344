//! Removing past versions that are too old to be read.
//!
//! They leave the disk in two ways. Compaction drops those in the tables that it merges. Tables without new writes are
//! never merged, so a regular pass over all of them removes the rest. Before that, the caller makes the new oldest
//! readable index durable, and announces it with [`Store::allow_pruning`].

use super::error::StorageError;
use super::store::Store;
use beam_segments::keys;
use beam_segments::keys::Order;
use beam_wire::LogIndex;
use beam_wire::message::view::KeyInterval;
use bytes::Bytes;
use fjall::compaction::filter::{CompactionFilter, CompactionFilterResult, Context, Factory, ItemAccessor, Verdict};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// The result of one slice of a pass.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Pruned {
    /// The key to continue from; none after the last slice.
    pub next: Option<Bytes>,
    /// The number of versions removed.
    pub removed: u64,
    /// The number of bytes read.
    pub bytes: u64,
}

impl Store {
    /// Reads `rows` past versions of an order, starting at a key, and removes those that are too old to be read.
    pub fn prune(&self, order: Order, from: Bytes, rows: usize) -> Result<Pruned, StorageError> {
        let (prunable, mut pruned, mut batch) = (self.prunable(), Pruned::default(), self.batch());
        for (number, row) in self.snapshot().past_range(order, &KeyInterval { from, to: None }).enumerate() {
            let (key, _) = row?;
            if number == rows {
                pruned.next = Some(Bytes::copy_from_slice(&key));
                break;
            }
            pruned.bytes += key.len() as u64;
            if is_prunable(&key, prunable) {
                batch.remove_past(order, &key);
                pruned.removed += 1;
            }
        }
        batch.commit()?;
        Ok(pruned)
    }
}

fn is_prunable(key: &[u8], prunable: LogIndex) -> bool {
    keys::deleted_at(key).is_some_and(|deleted| deleted <= prunable)
}

/// The compaction filter that drops past versions deleted at or before an index.
pub(super) struct PrunedVersions(pub(super) Arc<AtomicU64>);

impl Factory for PrunedVersions {
    fn name(&self) -> &str {
        "past"
    }

    fn make_filter(&self, _: &Context) -> Box<dyn CompactionFilter> {
        Box::new(PrunedVersions(self.0.clone()))
    }
}

impl CompactionFilter for PrunedVersions {
    fn filter_item(&mut self, item: ItemAccessor<'_>, _: &Context) -> CompactionFilterResult {
        let prunable = LogIndex(self.0.load(Ordering::Acquire));
        // Each past key is written once, so removing it without a tombstone cannot expose an older value.
        Ok(if is_prunable(item.key(), prunable) { Verdict::Destroy } else { Verdict::Keep })
    }
}
