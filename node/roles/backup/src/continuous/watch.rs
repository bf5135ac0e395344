//! Keeps a catalog up to date for a standby, with one request for each poll while nothing changes.

use super::catalog::{Catalog, Run, Span, list_bases};
use super::names::{BASES, EPOCHS, EntryHash, epoch_of};
use super::{ContinuousError, Result, chunks};
use crate::bucket::Bucket;
use beam_wire::env::Env;
use beam_wire::{Name, Timestamp, Version};
use std::time::Duration;
use tokio::time::Instant;

/// What a poll lists.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Folder {
    Log,
    Owner,
    Bases,
}

/// New entries matter most, and a new owner next.
const TURNS: [Folder; 7] = [
    Folder::Log,
    Folder::Owner,
    Folder::Log,
    Folder::Log,
    Folder::Owner,
    Folder::Log,
    Folder::Bases,
];
/// Polls that follow each other more quickly list only the log.
const TURN_EVERY: Duration = Duration::from_secs(4);
/// After so many polls with new entries, the bucket is listed whole, to learn what was pruned or
/// combined.
const RELOAD_AFTER: u32 = 1200;

/// A standby's catalog of a bucket, and what it needs to poll for changes.
#[derive(Default)]
pub struct Watch {
    catalog: Catalog,
    /// When the last turn was taken; none before the bucket is listed whole.
    turned_at: Option<Instant>,
    turn: usize,
    /// The polls with new entries since the bucket was listed whole.
    changes: u32,
    /// The newest entry that a poll has found, and that a standby may have served.
    seen: Option<(Version, EntryHash)>,
}

impl Watch {
    /// The objects that the polls have found.
    pub fn catalog(&self) -> &Catalog {
        &self.catalog
    }

    /// The last time at which the catalog is known to have had all writes of its cluster.
    pub fn complete_at(&self) -> Option<Timestamp> {
        let (end, run) = self.end()?;
        let reached =
            self.catalog.heartbeats.iter().rev().filter(|heartbeat| {
                heartbeat.version.epoch == end.epoch && heartbeat.version <= end
            });
        let last_heartbeat = reached.map(|heartbeat| heartbeat.complete_at).find(|time| time.0 > 0);
        last_heartbeat.max(run.time()).or(run.bases.last().map(|base| base.time))
    }

    /// Returns whether there are new entries or epochs. Fails if the backup no longer has one
    /// history.
    pub async fn poll(&mut self, env: &Env, bucket: &Bucket, cluster: &Name) -> Result<bool> {
        let before = self.end().map(|(version, _)| version);
        if self.list_next(env, bucket, before).await? {
            self.turned_at = None;
            self.catalog = Catalog::of_backup(env, bucket, Some(cluster)).await?;
            self.turned_at = Some(env.now());
            self.changes = 0;
        }
        self.catalog.check_decided()?;
        self.check_chain(env, bucket).await?;

        let has_changed = before != self.end().map(|(version, _)| version);
        self.changes += u32::from(has_changed);
        Ok(has_changed)
    }

    /// Lists the folder whose turn it is. Returns whether the bucket must be listed whole.
    async fn list_next(
        &mut self,
        env: &Env,
        bucket: &Bucket,
        end: Option<Version>,
    ) -> Result<bool> {
        let Some(turned_at) = self.turned_at.filter(|_| self.changes < RELOAD_AFTER) else {
            return Ok(true);
        };
        let mut folder = Folder::Log;
        if env.now() >= turned_at + TURN_EVERY {
            folder = TURNS[self.turn % TURNS.len()];
            self.turn += 1;
            self.turned_at = Some(env.now());
        }

        let catalog = &mut self.catalog;
        match (folder, end) {
            (Folder::Bases, _) | (_, None) => {
                Ok(list_bases(env, bucket, BASES).await? != catalog.bases)
            }
            (Folder::Log, Some(end)) => {
                catalog.add_chunks_after(env, bucket, end).await.map(|()| false)
            }
            // Writers of format 1 leave no heartbeats, so only a record shows their successor.
            (Folder::Owner, _) if catalog.heartbeats.is_empty() && self.turn.is_multiple_of(2) => {
                let listed = bucket.list(env, EPOCHS, None).await?;
                Ok(listed.iter().filter_map(|object| epoch_of(&object.name)).max()
                    > catalog.epochs.keys().max().copied())
            }
            (Folder::Owner, _) => {
                let before = catalog.heartbeats.last().map(|heartbeat| heartbeat.claim);
                let has_heartbeats = catalog.add_signs(env, bucket).await?;
                Ok(before
                    != catalog
                        .heartbeats
                        .last()
                        .filter(|_| has_heartbeats)
                        .map(|heartbeat| heartbeat.claim))
            }
        }
    }

    /// A standby sees a chunk before its writer confirms it. If two clones raced, the bucket may go
    /// on with the other one's.
    async fn check_chain(&mut self, env: &Env, bucket: &Bucket) -> Result<()> {
        let Some(((end, run), record)) = self.end().zip(self.catalog.current()) else {
            return Ok(());
        };
        if let Some((seen, mark)) =
            self.seen.filter(|(seen, mark)| seen.epoch == end.epoch && mark.is_known())
        {
            if end < seen {
                return Ok(());
            }
            let timeline = self.catalog.timeline(&record.epochs);
            if chunks::mark_at(env, bucket, record.log, &timeline, seen.index)
                .await?
                .contradicts(mark)
            {
                return Err(ContinuousError::NotRestorable(format!(
                    "a clone had written version {seen}, and the backup goes on with another one. \
                     Start this standby again with empty directories"
                )));
            }
        }
        self.seen = run.spans.last().map(Span::mark_after).map(|mark| (end, mark));
        Ok(())
    }

    /// The newest version that can be restored, and its run.
    fn end(&self) -> Option<(Version, Run)> {
        let record = self.catalog.current()?;
        let run = self
            .catalog
            .timeline(&record.epochs)
            .runs
            .into_iter()
            .rfind(|run| !run.bases.is_empty())?;
        Some((Version { epoch: record.epoch(), index: run.last() }, run))
    }
}
