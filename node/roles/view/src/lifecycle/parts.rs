//! Moves the parts of large transactions off a full disk, and gets them back from the log when they
//! are committed. [`evict`](crate::verdicts::evict) explains why.

use super::contain::CHECK_EVERY;
use super::retained::RetainedLog;
use super::run::{Data, Lifecycle};
use crate::apply::Pace;
use crate::error::ViewError;
use crate::verdicts::evict::{evict_parts, restore_part};
use beam_store::Reserve;
use beam_wire::message::log::Entry;
use beam_wire::{Code, LogIndex};
use std::collections::BTreeSet;

impl Lifecycle {
    /// Evicts all stored parts that the log still has, and frees their space. The view must get a
    /// new applier afterwards.
    pub(super) async fn evict_stored_parts(&self) -> Result<(), ViewError> {
        // The parts of a transaction that is being applied would be fetched again at once.
        let store = self
            .usable_store()
            .filter(|store| store.overall_progress().unsettled.applying.is_none());
        let (Some(cluster), Some(store)) = (&self.cluster, store) else { return Ok(()) };
        let log = RetainedLog::ask(&self.env, &cluster.log, self.status.epoch()).await;
        let Some(first) = log.first else { return Ok(()) };
        let bytes = self.env.blocking(move || evict_parts(&store, first)).await?;
        if bytes > 0 {
            tracing::warn!(
                "the disk is full: {} MiB of uncommitted transactions are removed from it, and \
                 are read from the log again if they are committed",
                bytes >> 20
            );
        }
        Ok(())
    }

    /// Reads evicted parts from the log and stores them, for the entry that commits them.
    pub(super) async fn fetch_parts(
        &self,
        commit: LogIndex,
        parts: &BTreeSet<LogIndex>,
    ) -> Result<Data, ViewError> {
        let pace = Pace::Singly(commit..=commit);
        let Some(store) = self.usable_store() else { return self.resume(pace).await };
        let lost = |part: LogIndex| {
            format!(
                "it commits the part in entry {part}, for which this view had no disk space, and \
                 which is no longer in the log"
            )
        };
        let (first, last) =
            (parts.first().copied().unwrap_or(commit), parts.last().copied().unwrap_or_default());
        let Some(cluster) = &self.cluster else {
            return self.stop_before(commit, lost(first)).await;
        };
        tracing::info!(
            "reading {} parts of the transaction in entry {commit} from the log again",
            parts.len()
        );
        let mut reader = cluster.log.read(self.status.epoch(), first, true);
        while reader.position() <= last {
            let from = reader.position();
            let frame = match reader.next().await {
                Ok(frame) => frame.ok_or(ViewError::Ended { at: from })?,
                Err(why) if why.code == Code::Discarded => {
                    return self.stop_before(commit, lost(from)).await;
                }
                // Following the log meets the same error, and knows what to do about it.
                Err(why) => {
                    tracing::warn!("the parts cannot be read: {why}");
                    self.env.sleep(CHECK_EVERY).await;
                    break;
                }
            };
            for (index, entry) in (frame.first.0..).map(LogIndex).zip(frame.entries) {
                let (Entry::Data { body, .. }, true) = (entry, parts.contains(&index)) else {
                    continue;
                };
                while !store.has_room(Reserve::Applying) {
                    self.status.set_disk_full(true);
                    self.env.sleep(CHECK_EVERY).await;
                }
                let store = store.clone();
                if !self.env.blocking(move || restore_part(&store, index, &body)).await? {
                    return self.stop_before(commit, lost(index)).await;
                }
            }
        }
        drop(store);
        self.resume(pace).await
    }
}
