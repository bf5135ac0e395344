//! What a bucket holds, and what can be restored from it.
//!
//! Each epoch has a [`Timeline`]: its own entries, and those that it has kept of earlier epochs. A
//! timeline consists of [`Run`]s of entries without a gap. A version can be restored if it is in a
//! run that begins early enough for a base at or before that version.
//!
//! ```text
//! epoch 1   |--- run ---|   gap   |------------ run ------------|
//!             base                   base           base
//! epoch 9   |--- run ---|   gap   |------- run ------+----------------|     restored to the middle of the second run
//! ```
//!
//! The highest [claim](super::owner) decides which epoch is the current one, and where each epoch
//! ends.

mod bases;
mod find;
mod load;
#[cfg(test)]
mod tests;
mod timeline;
mod times;

pub(super) use bases::{Parts, list_bases, list_parts};
pub use find::{Goal, Point};
pub use load::newest_version;
pub use timeline::{Run, Span, Timeline};

use super::names::{BaseName, ChunkName, EntryHash, HeartbeatName};
use super::{ContinuousError, Result};
use crate::bucket::{BucketError, KeyId};
use beam_wire::message::log::{EpochStart, LogIdentity, shared_up_to};
use beam_wire::{Epoch, LogIndex, Name, Timestamp, Version};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// What a bucket says of an epoch. The record is in `epochs/`, and in each heartbeat.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EpochRecord {
    /// The cluster.
    pub cluster: Name,
    /// The log.
    pub log: LogIdentity,
    /// The start of each epoch but the first, up to this one.
    pub epochs: Vec<EpochStart>,
    /// From this time on, the epoch was the current one.
    pub began: Timestamp,
}

impl EpochRecord {
    /// Returns the epoch of the record.
    pub fn epoch(&self) -> Epoch {
        self.epochs.last().map_or(Epoch(1), |start| start.epoch)
    }
}

/// What follows an [`EpochRecord`] in its object, from format 2 on.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct RecordNotes {
    /// The keys of the writer.
    pub keys: Vec<KeyId>,
    /// The epochs whose newest entries `--take-over` has skipped.
    pub overruled: BTreeSet<Epoch>,
}

/// The objects of a backup, but for its segments.
#[derive(Clone, Debug, Default)]
pub struct Catalog {
    /// The epochs.
    pub epochs: BTreeMap<Epoch, EpochRecord>,
    /// The chunks, each with its size in bytes.
    pub chunks: BTreeMap<ChunkName, u64>,
    /// The bases, the oldest first.
    pub bases: Vec<BaseName>,
    pub(super) heartbeats: BTreeSet<HeartbeatName>,
    /// The highest claim in `owner/`.
    pub(super) claimed: u64,
    /// For each epoch, the keys of its newest record, and the epochs that any of its records has
    /// overruled.
    pub(super) notes: BTreeMap<Epoch, RecordNotes>,
    /// The epochs and keys of the intact objects of format 2 in `epochs/`.
    pub(super) recorded: BTreeSet<(Epoch, Vec<KeyId>)>,
    /// The records that are damaged, or have other keys.
    pub(super) unread: Vec<(Epoch, BucketError)>,
}

/// The newest entry of an epoch. The greatest head is that of the current epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Head {
    pub claim: u64,
    pub version: Version,
    pub mark: EntryHash,
}

impl Catalog {
    /// The epoch that a restore without a goal continues.
    pub fn current(&self) -> Option<&EpochRecord> {
        self.epochs.get(&self.newest()?.epoch)
    }

    /// The newest entry of the current epoch.
    pub fn newest(&self) -> Option<Version> {
        self.head().map(|head| head.version)
    }

    /// Whether a writer that follows the log has left a heartbeat.
    pub(super) fn was_followed(&self) -> bool {
        self.heartbeats.iter().any(|heartbeat| heartbeat.writer != 0)
    }

    pub(super) fn head(&self) -> Option<Head> {
        self.heads().into_values().max()
    }

    /// An epoch ends where its highest claim says. A chunk of a lower claim beyond that was never
    /// confirmed.
    pub(super) fn heads(&self) -> BTreeMap<Epoch, Head> {
        let of_heartbeats = self.heartbeats.iter().map(|heartbeat| Head {
            claim: heartbeat.claim,
            version: heartbeat.version,
            mark: heartbeat.mark,
        });
        let of_chunks = self.chunks.keys().map(|chunk| Head {
            claim: chunk.claim(),
            version: Version { epoch: chunk.epoch, index: chunk.last },
            mark: chunk.mark_after(),
        });
        let mut heads = BTreeMap::new();
        for head in of_heartbeats.chain(of_chunks.clone()) {
            heads
                .entry(head.version.epoch)
                .and_modify(|best| *best = head.max(*best))
                .or_insert(head);
        }
        // A writer of format 1 confirms without a claim, also beside a newer writer.
        for head in of_chunks.filter(|head| head.claim == 0) {
            heads
                .entry(head.version.epoch)
                .and_modify(|best| *best = Head { claim: best.claim, ..head }.max(*best));
        }
        heads
    }

    /// The epochs in the order in which they were last the current one.
    pub fn succession(&self) -> Vec<&EpochRecord> {
        let heads = BTreeSet::from_iter(self.heads().into_values());
        heads.iter().filter_map(|head| self.epochs.get(&head.version.epoch)).collect()
    }

    /// The newest version of each branch that has grown beside the current one. No restore has
    /// chosen to skip its entries.
    pub fn forks(&self) -> Vec<Version> {
        let Some(current) = self.current() else { return Vec::new() };
        let is_fork = |version: &Version| {
            let Some(record) = self.epochs.get(&version.epoch) else { return false };
            let shared = shared_up_to(&current.epochs, version.epoch);
            let own = self
                .chunks
                .keys()
                .filter(|chunk| chunk.epoch == version.epoch && Some(chunk.last) > shared);

            let is_overruled =
                self.notes.values().any(|notes| notes.overruled.contains(&version.epoch));
            // Writers of format 1 went on beside a successor, which only their times show.
            let successor = self.epochs.values().find(|later| later.epoch() > version.epoch);
            let is_late = |chunk: &ChunkName| {
                chunk.link.is_none()
                    && successor.is_some_and(|successor| chunk.time > Some(successor.began))
            };
            own.into_iter().any(|chunk| is_overruled || is_late(chunk))
                && self
                    .timeline(&record.epochs)
                    .restorable()
                    .is_some_and(|run| Some(run.last()) > shared)
        };
        self.heads().into_values().map(|head| head.version).filter(is_fork).collect()
    }

    /// Fails if two branches have both grown, and no claim has decided between them.
    pub fn check_decided(&self) -> Result<()> {
        let unclaimed = self.head().filter(|head| head.claim == 0);
        let Some((head, fork)) =
            unclaimed.and_then(|head| Some((head.version, self.forks().pop()?)))
        else {
            return Ok(());
        };
        Err(ContinuousError::NotRestorable(format!(
            "two clusters have extended this backup at once, up to versions {fork} and {head}. \
             Choose one of these with --to, or run `beam backup URL --take-over` in the cluster \
             that is to own it"
        )))
    }

    /// Fails unless a restore without a goal gives the newest entry.
    pub fn check_newest(&self) -> Result<()> {
        self.check_decided()?;
        let Some((record, newest)) = self.current().zip(self.newest()) else { return Ok(()) };
        let timeline = self.timeline(&record.epochs);
        let Some(end) = timeline.restorable().map(Run::last).filter(|end| *end < newest.index)
        else {
            return Ok(());
        };

        let next_run = timeline.runs.iter().find(|run| run.first() > end);
        Err(ContinuousError::NotRestorable(format!(
            "the backup lacks the entries {} to {}, so its newest version, {newest}, cannot be \
             restored. A writer that follows the cluster repairs that",
            end.next(),
            next_run.map_or(newest.index.0, |run| run.first().0 - 1),
        )))
    }

    /// Whether the entries after an index all follow a gap that a writer has left, because the log
    /// was truncated, and have no base yet. None of them was acknowledged as archived then.
    pub(super) fn awaits_base_after(&self, index: LogIndex) -> bool {
        let mut later =
            self.current().map(|record| self.timeline(&record.epochs).runs).unwrap_or_default();
        later.retain(|run| run.last() > index);
        let follows_truncation =
            |run: &Run| run.spans[0].chunk.link.is_some_and(|link| !link.before.is_known());
        !later.is_empty() && later.iter().all(|run| run.bases.is_empty() && follows_truncation(run))
    }

    /// All that can be restored, the oldest first. Of each epoch, only the runs that have its own
    /// entries are listed.
    pub fn periods(&self) -> Vec<Restorable> {
        let mut periods = Vec::new();
        for record in self.succession() {
            let epoch = record.epoch();
            for run in self.timeline(&record.epochs).runs {
                let Some((oldest, newest)) = run.bases.first().zip(run.bases.last()) else {
                    continue;
                };
                if run.spans.iter().any(|span| span.chunk.epoch == epoch) {
                    let to = run.time().unwrap_or_default().max(newest.time);
                    let from = oldest.time.min(to);
                    periods.push(Restorable {
                        epoch,
                        first: oldest.version.index,
                        last: run.last(),
                        from,
                        to,
                    });
                }
            }
        }
        periods
    }
}

/// Versions that can all be restored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Restorable {
    /// The epoch of the versions.
    pub epoch: Epoch,
    /// The first index.
    pub first: LogIndex,
    /// The last index.
    pub last: LogIndex,
    /// The time of the first base.
    pub from: Timestamp,
    /// The time of the last transaction or base.
    pub to: Timestamp,
}

impl std::fmt::Display for Restorable {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Restorable { epoch, first, last, from, to } = self;
        write!(f, "versions {epoch}.{first} to {epoch}.{last}, from {from} to {to}")
    }
}
