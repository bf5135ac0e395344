//! Reads the whole log regularly, to find damage while the other log nodes can still replace it.
//!
//! Old entries are rarely read, except by a new leader. Without a scan, damage would show just when
//! another node has failed.
//!
//! What a scan finds is a warning. The role stays in service until a reader needs the damaged
//! entries: otherwise a scan could take the majority from a log that works.

use super::LogStore;
use crate::storage::error::REBUILDS_ITSELF;
use crate::storage::error::StoreError;
use beam_wire::message::log::SCAN_FOUND_DAMAGE;
use std::time::Duration;

const SLICE_BYTES: usize = 1 << 20;
/// The pause after each slice, so that a scan reads at most 20 MiB a second.
const SLICE_PAUSE: Duration = Duration::from_millis(50);
/// The first scan begins after this fraction of the interval, so that a node which restarts often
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

    /// What the operator must know if a scan waits at entries that it cannot read.
    pub(crate) fn scan_warning(&self) -> Option<String> {
        self.shared.state().scan_warning.clone()
    }

    /// Reads the committed entries as any reader does: the newest ones come from memory.
    async fn scan(&self, retry_after: Duration) {
        let Some(last) = self.state().committed.map(|id| id.index) else { return };
        let (env, shared) = (&self.shared.env, self.shared.clone());
        if let Err(error) = env.blocking(move || shared.segments.close_all()).await {
            tracing::warn!("a scan could not close a segment: {error}");
        }
        let mut next = 0;
        while next <= last && !self.has_ended() {
            let mut failure = None;
            let read =
                self.entries_or(next, last, SLICE_BYTES, |error| failure = Some(error)).await;
            self.set_scan_warning(failure.map(warning));
            match read {
                Ok(entries) => {
                    // There are none if a truncation has removed the rest.
                    next = entries.last().map_or(last, |entry| entry.log_id.index) + 1;
                    env.sleep(SLICE_PAUSE).await;
                }
                Err(_) => env.sleep(retry_after).await,
            }
        }
    }

    fn set_scan_warning(&self, warning: Option<String>) {
        let before = std::mem::replace(&mut self.shared.state().scan_warning, warning.clone());
        if let (None, Some(warning)) = (before, warning) {
            tracing::error!("{warning}");
        }
    }
}

fn warning(error: StoreError) -> String {
    match error {
        StoreError::Corrupt { file, why } => format!(
            "{SCAN_FOUND_DAMAGE} in {file}: {why}. This node fails once it needs these entries, \
             which may be at its next start. {REBUILDS_ITSELF}"
        ),
        error => format!("a scan cannot read the log: {error}. Check its disk"),
    }
}
