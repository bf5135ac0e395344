//! Reads the whole log regularly, to find damage while the other log nodes can still replace it.
//!
//! Old entries are rarely read, except by a new leader. Without a scan, damage would show just when
//! another node has failed.
//!
//! A scan reads the disk, and no cache. redb can open only a sealed segment afresh, so a scan first
//! seals the last one, which also takes the entries of the journal.
//!
//! What a scan finds is [damage](super::damage), with which the node goes on voting.

use super::LogStore;
use crate::storage::error::StoreError;
use crate::storage::free_space::SpaceStatus;
use crate::storage::read_budget::ReadBudget;
use std::io;
use std::time::Duration;

/// The size of a *slice*, the entries that a scan reads at a time.
const SLICE_BYTES: usize = 1 << 20;
/// The number of slices that one call of [`LogStore::scan_now`] reads.
const SLICES_AT_ONCE: usize = 16;
/// The pause after each slice, so that a scan reads at most 20 MiB a second.
const SLICE_PAUSE: Duration = Duration::from_millis(50);
/// The longest time that a scan waits for the last segment to be sealed. After that, it reads only
/// the other segments.
const SEAL_WITHIN: Duration = Duration::from_secs(10);
/// The first scan begins after the interval divided by this, so that a node which restarts often
/// scans, too.
const FIRST_AFTER_ONE_IN: u32 = 24;
/// A scan waits at entries that it cannot read, and tries them again after this time. A truncation
/// may remove them.
const RETRY_AFTER: Duration = Duration::from_secs(60);

impl LogStore {
    /// Scans the log at this interval, for as long as the role runs.
    pub(crate) async fn scan_regularly(self, every: Duration) {
        let env = &self.shared.env;
        env.sleep(every / FIRST_AFTER_ONE_IN).await;
        loop {
            self.scan(RETRY_AFTER.min(every)).await;
            env.sleep(every).await;
        }
    }

    /// Returns the warning for the status while a scan cannot read the log for another reason than
    /// damage.
    pub(crate) fn scan_warning(&self) -> Option<String> {
        self.shared.state().scan_warning.clone()
    }

    /// Reads the committed entries of the sealed segments.
    async fn scan(&self, retry_after: Duration) {
        let env = &self.shared.env;
        let Some(committed) = self.state().committed.map(|id| id.index) else { return };
        let has_room = self.shared.state().space.0 == SpaceStatus::Sufficient;
        let is_sealed =
            has_room && matches!(env.timeout(SEAL_WITHIN, self.seal()).await, Ok(Ok(_)));
        if !is_sealed {
            tracing::warn!("a scan skips the last segment of the log, which could not be sealed");
        }
        let end = self.first_unsealed().min(committed + 1);

        let mut next = 0;
        while next < end && !self.has_ended() {
            match self.scan_slice(next, end).await {
                Ok(following) => {
                    self.note_intact(next..following);
                    next = following;
                    self.set_scan_warning(None);
                    env.sleep(SLICE_PAUSE).await;
                }
                Err(error) if error.is_unreadable() => {
                    self.note_damage(next.max(self.state().first), error.finding());
                    env.sleep(retry_after).await;
                }
                Err(error) => {
                    let warning = format!("a scan cannot read the log: {error}. Check its disk");
                    self.set_scan_warning(Some(warning));
                    env.sleep(retry_after).await;
                }
            }
        }
    }

    /// Reads some committed entries within `from..=to` at once, those of sealed segments from the
    /// disk. Returns the index at which to continue.
    pub(crate) async fn scan_now(&self, from: u64, to: u64) -> io::Result<u64> {
        let end = self.first_unsealed().min(to.saturating_add(1));
        if from >= end {
            let from = from.max(self.state().first);
            let entries = self.entries(from, to, SLICES_AT_ONCE * SLICE_BYTES).await?;
            return Ok(entries.last().map_or(to, |entry| entry.log_id.index).saturating_add(1));
        }

        let mut next = from;
        for _ in 0..SLICES_AT_ONCE {
            next = self.scan_slice(next, end).await.map_err(|error| {
                if error.is_unreadable() {
                    self.note_damage(next.max(self.state().first), error.finding());
                }
                io::Error::other(error.finding())
            })?;
        }
        Ok(next)
    }

    fn first_unsealed(&self) -> u64 {
        self.shared.state().segments.last().map_or(0, |segment| segment.record.first)
    }

    /// Reads some of the entries within `from..end`. Returns the index at which the scan continues.
    async fn scan_slice(&self, from: u64, end: u64) -> Result<u64, StoreError> {
        let (first, segments, generation) = {
            let state = self.shared.state();
            let first = from.max(state.first());
            if first >= end {
                return Ok(end);
            }
            (first, state.segments_of(first, end - 1), state.generation)
        };
        let Some(segment) = segments.first().cloned() else { return Ok(end) };
        let last = segments.get(1).map_or(end, |next| next.record.first) - 1;
        // Only the first slice of a segment evicts that segment from the caches.
        let begins_segment = from <= segment.record.first || from < first;

        let shared = self.shared.clone();
        let read = move || {
            if begins_segment {
                segment.evict()?;
            }
            shared.segments.read(&[segment], first, last, &mut ReadBudget::new(SLICE_BYTES))
        };
        let entries = self.shared.env.blocking(read).await;
        // A truncation may have removed the file during the read.
        if self.shared.state().generation != generation {
            return Ok(from);
        }
        Ok(first + entries?.len() as u64)
    }

    fn set_scan_warning(&self, warning: Option<String>) {
        let before = std::mem::replace(&mut self.shared.state().scan_warning, warning.clone());
        if let (None, Some(warning)) = (before, warning) {
            tracing::error!("{warning}");
        }
    }
}
