//! Which version a position means now.

use super::Versions;
use super::tail_batcher::TailBatcher;
use beam_fanout::position;
use beam_fanout::position::Uncovered;
use beam_remote::view::Views;
use beam_wire::message::age::{Behind, Tail};
use beam_wire::{CallError, Code, Epoch, Position, Version};
use std::time::Duration;
use tokio::time::Instant;

/// How long to wait until the views cover every range: a datacenter that starts needs this time to
/// find its views.
const COVERED_WITHIN: Duration = Duration::from_secs(5);

/// How long the log may take to report its end. A leader is replaced within two seconds. A log node
/// without a quorum returns an error after five, which explains more than a timeout.
pub(super) const TAIL_TIMEOUT: Duration = Duration::from_secs(6);

/// A call that waits for the log fails this long before its deadline, so that the client still
/// receives the reason. For a short call it is a tenth of the time left.
const REPLY_MARGIN: Duration = Duration::from_millis(100);

/// How long to wait until the views know of a version, before the log is asked for its end. This
/// saves a client that reads its own last write a round trip to the leader: the views are about to
/// learn of it.
const HEARD_WITHIN: Duration = Duration::from_millis(200);

/// Returns the time, shortly before `deadline`, at which a step must give up so that the caller
/// still receives its error.
pub(crate) fn give_up_at(now: Instant, deadline: Instant) -> Instant {
    let left = deadline.saturating_duration_since(now);
    now + (left - REPLY_MARGIN.min(left / 10))
}

/// Decides whether the tail of a fenced cluster or of a standby may be used.
type Check = fn(&Behind) -> Result<(), CallError>;

fn checked(
    Tail { reply, notice }: Tail,
    check: impl FnOnce(&Behind) -> Result<(), CallError>,
) -> Result<Version, CallError> {
    notice.as_ref().map_or(Ok(()), check).map(|()| reply)
}

impl Versions {
    /// Returns the version that a position means now. Fails with `Overloaded` if the call must wait
    /// and too many others wait for their versions.
    pub(crate) async fn resolve(
        &self,
        position: Position,
        deadline: Instant,
    ) -> Result<Version, CallError> {
        if let Some(version) = self.resolve_now(position) {
            return Ok(version);
        }
        Box::pin(self.resolve_later(position, deadline)).await
    }

    async fn resolve_later(
        &self,
        position: Position,
        deadline: Instant,
    ) -> Result<Version, CallError> {
        let _waiting = self.admission.version()?;
        match position {
            Position::Latest => self.latest(deadline).await,
            Position::Recent => self.recent(deadline).await,
            Position::AtLeast(least) => {
                let recent = self.recent(deadline).await?;
                let least = self.in_current_epoch(least, deadline).await?;
                let reached = recent.epoch == least.epoch && recent.index >= least.index;
                if reached { Ok(recent) } else { self.existing(least, deadline).await }
            }
            Position::Exact(exact) => {
                let exact = self.in_current_epoch(exact, deadline).await?;
                self.existing(exact, deadline).await
            }
        }
    }

    /// Resolves a position for a caller that decides what to write, so a quorum confirms `Latest`.
    /// An update that finds nothing to change gets no verdict, so at an older version it would be
    /// lost.
    pub(crate) async fn resolve_confirmed(
        &self,
        position: Position,
        deadline: Instant,
    ) -> Result<Version, CallError> {
        self.resolve_checked(position, Behind::check_latest, deadline).await
    }

    /// Resolves a position for an update. A quorum confirms `Latest`, and a fenced cluster or a
    /// stopped standby refuses it with the error that the commit would get.
    pub(crate) async fn resolve_for_update(
        &self,
        position: Position,
        deadline: Instant,
    ) -> Result<Version, CallError> {
        self.resolve_checked(position, Behind::check_update, deadline).await
    }

    async fn resolve_checked(
        &self,
        position: Position,
        check: Check,
        deadline: Instant,
    ) -> Result<Version, CallError> {
        if position != Position::Latest {
            return self.resolve(position, deadline).await;
        }
        let _waiting = self.admission.version()?;
        checked(Box::pin(self.ask_log(&self.confirmed, deadline)).await?, check)
    }

    /// Resolves a position for the reads of a transaction. Where the position leaves a choice, it
    /// takes the newest version that this node has heard of, even if views have yet to apply it:
    /// waiting for them is cheaper than a conflict.
    pub(crate) async fn resolve_snapshot(
        &self,
        position: Position,
        deadline: Instant,
    ) -> Result<Version, CallError> {
        let version = self.resolve_confirmed(position, deadline).await?;
        Ok(match position {
            Position::Recent | Position::AtLeast(_) => self.newest_from(version),
            Position::Latest | Position::Exact(_) => version,
        })
    }

    /// A guess at the latest version that costs no call. None if the log has failed to report its
    /// end: a write is then better refused than appended with an unknown outcome.
    pub(crate) fn guess_latest(&self) -> Option<Version> {
        let recent = self.recent_now().ok()?;
        if self.latest.has_failed() {
            return None;
        }
        Some(self.newest_from(recent))
    }

    fn newest_from(&self, version: Version) -> Version {
        let newest = self.progress.newest().filter(|newest| newest.epoch == version.epoch);
        newest.map_or(version, |newest| newest.max(version))
    }

    /// The version to read, where the views have reported enough to know it.
    fn resolve_now(&self, position: Position) -> Option<Version> {
        match position {
            Position::Latest => None,
            Position::Recent => self.recent_now().ok(),
            Position::AtLeast(least) => self
                .recent_now()
                .ok()
                .filter(|recent| recent.epoch == least.epoch && recent.index >= least.index),
            Position::Exact(exact) => {
                let newest = position::committed(&self.views.table());
                newest
                    .is_some_and(|newest| {
                        newest.epoch == exact.epoch && newest.index >= exact.index
                    })
                    .then_some(exact)
            }
        }
    }

    /// Returns the tail of the log: a version that includes every acknowledged write. A quorum
    /// confirms it, so it does not depend on the clocks of the log nodes.
    pub(crate) async fn tail(&self, deadline: Instant) -> Result<Version, CallError> {
        Ok(self.ask_log(&self.confirmed, deadline).await?.reply)
    }

    /// Returns the confirmed tail of the log. Fails on a fenced cluster, and on a stopped standby
    /// that may lack writes older than `age`.
    pub(crate) async fn tail_up_to(
        &self,
        age: Duration,
        deadline: Instant,
    ) -> Result<Version, CallError> {
        let check = |behind: &Behind| behind.check_age(age).or_else(|_| behind.check_latest());
        checked(self.ask_log(&self.confirmed, deadline).await?, check)
    }

    /// Returns the confirmed tail of the log for an update. A fenced cluster or a stopped standby
    /// refuses with the error that a write would get.
    pub(crate) async fn latest_for_update(&self, deadline: Instant) -> Result<Version, CallError> {
        checked(self.ask_log(&self.confirmed, deadline).await?, Behind::check_update)
    }

    /// Returns the tail of the log for a read. With `[log] local_reads`, a nearby log node answers
    /// alone, and wrong clocks can make the version a little older.
    pub(crate) async fn latest(&self, deadline: Instant) -> Result<Version, CallError> {
        checked(self.ask_log(&self.latest, deadline).await?, Behind::check_latest)
    }

    pub(super) async fn ask_log(
        &self,
        batcher: &TailBatcher,
        deadline: Instant,
    ) -> Result<Tail, CallError> {
        self.check_views()?;
        let asked = self.moment();
        let tail = batcher.version(give_up_at(self.env.now(), deadline)).await?;
        self.check_epoch(tail.reply)?;
        self.progress.log_ends_at(tail.reply, asked.uptime);
        match tail.notice {
            None => self.tail_cache().add(asked, tail.reply),
            Some(_) => self.tail_cache().forget(),
        }
        self.saw_in_log(tail.reply);
        Ok(tail)
    }

    /// A recent version, which views can read at once. Waits a moment if there is none yet.
    pub(crate) async fn recent(&self, deadline: Instant) -> Result<Version, CallError> {
        let give_up = deadline.min(self.env.now() + COVERED_WITHIN);
        loop {
            let changed = self.views.changed();
            let uncovered = match self.recent_now() {
                Ok(version) => return Ok(version),
                Err(uncovered) => uncovered,
            };
            self.check_views()?;
            if self.env.timeout_at(give_up, changed).await.is_err() {
                return Err(CallError::later(Code::Unavailable, 500, uncovered.to_string()));
            }
        }
    }

    /// Waits until `Recent` no longer means an older version than `version`, which must be in the
    /// log.
    pub(crate) async fn wait_until_recent(
        &self,
        version: Version,
        deadline: Instant,
    ) -> Result<(), CallError> {
        let give_up = give_up_at(self.env.now(), deadline);
        loop {
            let changed = self.views.changed();
            if !self.recent_now().is_ok_and(|recent| recent < version) {
                return Ok(());
            }
            if self.env.now() >= give_up {
                let message =
                    format!("the views have not applied version {version} before the deadline");
                return Err(CallError::later(Code::Unavailable, 500, message));
            }
            // Views of other datacenters may become the recent ones without a new report.
            let _ = self.env.timeout_at(give_up.min(self.env.now() + HEARD_WITHIN), changed).await;
        }
    }

    /// The newest epoch that a view knows.
    pub(crate) fn epoch(&self) -> Option<Epoch> {
        position::epoch(self.views.table().iter())
    }

    /// Fails at once if no view will answer before an operator has acted.
    fn check_views(&self) -> Result<(), CallError> {
        if !position::have_refused(&self.views.table()) {
            return Ok(());
        }
        let message = "no view answers: their data is not of the log that the log nodes have, or \
                       is damaged. Run `beam status`";
        Err(CallError::later(Code::Unavailable, 500, message))
    }

    /// Returns the version that `Recent` means now, or fails at once if the views do not cover
    /// every range.
    pub(crate) fn recent_now(&self) -> Result<Version, Uncovered> {
        self.progress.recent(self.views.table(), self.uptime())
    }

    /// Returns `wanted` if the log has reached it, and fails otherwise. Views wait for versions
    /// that they have not applied yet, so they must not be asked for one that will never exist.
    pub(crate) async fn existing(
        &self,
        wanted: Version,
        deadline: Instant,
    ) -> Result<Version, CallError> {
        let give_up = deadline.min(self.env.now() + HEARD_WITHIN);
        loop {
            let changed = self.views.changed();
            match position::committed(&self.views.table()) {
                Some(newest) if newest.epoch != wanted.epoch => break,
                Some(newest) if newest.index >= wanted.index => return Ok(wanted),
                _ => {}
            }
            if self.env.timeout_at(give_up, changed).await.is_err() {
                break;
            }
        }
        let tail = self.tail(deadline).await?;
        if wanted.epoch < tail.epoch {
            return self.translated(wanted, deadline).await;
        }
        if wanted > tail {
            // The tail is linearizable, so no acknowledged version is higher.
            let message = format!("version {wanted} does not exist yet: the log ends at {tail}");
            return Err(CallError::never(Code::Ahead, message));
        }
        Ok(wanted)
    }

    /// Notes that the log has reached the version `end`.
    pub(crate) fn saw_in_log(&self, end: Version) {
        self.progress.saw_in_log(end, self.uptime());
    }

    /// The time since the node started.
    pub(super) fn uptime(&self) -> Duration {
        self.env.now() - self.started
    }

    /// The number of newest entries whose verdicts are known. None until a view has reported it.
    pub(crate) fn window(&self) -> Option<u64> {
        position::window(&self.views.table())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use beam_wire::env::sim::SimWorld;

    #[test]
    fn callers_that_wait_for_the_log_receive_the_reason_in_time() {
        SimWorld::run(1, |world| async move {
            let (ms, now) = (Duration::from_millis, world.env("api").now());
            for (limit, waits) in [(6000, 5900), (1000, 900), (300, 270), (0, 0)] {
                assert_eq!(give_up_at(now, now + ms(limit)), now + ms(waits), "of {limit} ms");
            }
            assert_eq!(give_up_at(now + ms(5), now), now + ms(5), "the deadline has passed");
        });
    }
}
