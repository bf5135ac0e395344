//! Which version was the newest at a time, and how far back that is known.

use super::Past;
use beam_wire::command::Stamp;
use beam_wire::message::history;
use beam_wire::message::log::STAMPS_MAX;
use beam_wire::message::view::{Mark, MarkKey, Marks};
use beam_wire::{CallError, Code, Epoch, LogIndex, Timestamp, Version};
use std::time::Duration;
use tokio::time::Instant;

/// How far a time may be ahead of this node's clock, since the caller's clock may differ.
const SKEW_MAX: Duration = Duration::from_secs(5);
/// How long the log nodes may take to send stamps.
const STAMPS_WITHIN: Duration = Duration::from_secs(3);
/// How long the status waits for times. A restarted view knows them only once it has read its last
/// entries again.
const PAST_WITHIN: Duration = Duration::from_secs(3);

impl Past {
    /// The last version before the first entry that is stamped later than a time.
    pub(crate) async fn version_at(
        &self,
        time: Timestamp,
        deadline: Instant,
    ) -> Result<Version, CallError> {
        let fanout = &self.sources.fanout;
        let key = MarkKey::Time(time);
        let mut at = self.versions.recent(deadline).await?;
        let oldest = self.oldest_of_cluster(at)?;
        let mut marks = fanout.marks(at, key, deadline).await?;
        let now = || Timestamp::from_unix(self.env.unix_time());
        // Only a later mark shows that the views have all entries up to the time.
        if marks.after.is_none() {
            if time > now().after(SKEW_MAX) {
                return Err(CallError::never(
                    Code::Ahead,
                    format!("{time} is in the future: it is now {}", now()),
                ));
            }
            at = self.versions.tail_up_to(now().since(time), deadline).await?;
            marks = fanout.marks(at, key, deadline).await?;
        }
        if let Some(wrong) = marks.after.filter(|after| after.time > now().after(SKEW_MAX)) {
            return Err(stamped_ahead(wrong, now()));
        }
        let last = marks.after.map_or(at.index, |after| LogIndex(after.index.0 - 1));
        let index = match marks.before {
            Some(before) if before.time.second() < time.second() => Some(last),
            Some(before) => Some(
                self.last_until(time, before.index, Version { index: last, ..at }, deadline)
                    .await?,
            ),
            None => None,
        };
        match index.filter(|index| *index >= oldest.index) {
            Some(index) => Ok(Version { index, ..at }),
            None => Err(too_old(time, self.earliest(oldest, at, deadline).await?)),
        }
    }

    /// Searches the entries of one second for the last entry that is not later than `time`. The
    /// entry at `first` must not be later than `time`.
    async fn last_until(
        &self,
        time: Timestamp,
        first: LogIndex,
        last: Version,
        deadline: Instant,
    ) -> Result<LogIndex, CallError> {
        // Until a stamp is found, the entries may be those that the log has truncated, whose times
        // are unknown.
        let mut found = first;
        let mut has_stamps = false;
        for from in (first.0..=last.index.0).step_by(STAMPS_MAX) {
            let indexes = (from..=last.index.0).take(STAMPS_MAX).map(LogIndex).collect();
            for (index, stamp) in (from..).zip(self.stamps(last.epoch, indexes, deadline).await?) {
                if stamp.as_ref().is_some_and(|stamp| stamp.time > time) {
                    return Ok(found);
                }
                has_stamps |= stamp.is_some();
                if has_stamps {
                    found = LogIndex(index);
                }
            }
        }
        Ok(found)
    }

    pub(super) async fn stamps(
        &self,
        epoch: Epoch,
        indexes: Vec<LogIndex>,
        deadline: Instant,
    ) -> Result<Vec<Option<Stamp>>, CallError> {
        self.log.stamps(epoch, indexes, deadline.min(self.env.now() + STAMPS_WITHIN)).await
    }

    /// How far back the database can be read.
    pub(crate) async fn past(&self, deadline: Instant) -> Result<history::Past, CallError> {
        // This is a part of the status, which must not wait for views.
        let at = self
            .versions
            .recent_now()
            .map_err(|why| CallError::never(Code::Unavailable, why.to_string()))?;
        self.oldest_of_cluster(at)?;
        let asking = async {
            self.sources.confirm(at, deadline).await?;
            self.read_own_oldest(deadline).await;
            let oldest = self.oldest(at)?;
            let log_kept_from = self.sources.fanout.kept_from(self.log_keep).await;
            Ok(history::Past {
                oldest,
                earliest: self.earliest(oldest, at, deadline).await?,
                log_kept_from,
            })
        };
        let unknown = || {
            CallError::never(
                Code::Unavailable,
                "the views do not report the times of their history",
            )
        };
        self.env.timeout(PAST_WITHIN, asking).await.map_err(|_| unknown())?
    }

    /// A time from which on every version can be read, given the oldest readable version. Returns
    /// none if no entry has a time.
    async fn earliest(
        &self,
        oldest: Version,
        at: Version,
        deadline: Instant,
    ) -> Result<Option<Timestamp>, CallError> {
        let Marks { before, after } =
            self.sources.fanout.marks(at, MarkKey::Index(oldest.index), deadline).await?;
        // The oldest version was made within the second of the mark before it.
        let next_second = before.map(|mark| Timestamp((mark.time.second() + 1) * 1000));
        Ok(next_second.or(after.map(|mark| mark.time)))
    }
}

/// The error for an entry whose stamp is in the future. The true times of that entry and the next
/// ones are unknown, so the caller could mean any of them.
fn stamped_ahead(Mark { index, time }: Mark, now: Timestamp) -> CallError {
    let message = format!(
        "entry {index} has the time {time}, but it is now {now}, so a clock is or was wrong: name \
         a version that `beam history` lists"
    );
    CallError::never(Code::Ahead, message)
}

fn too_old(time: Timestamp, earliest: Option<Timestamp>) -> CallError {
    let why = match earliest {
        Some(earliest) => format!("the history begins at {earliest}"),
        None => "no transaction has a time yet. Times need command format 3 (`beam log upgrade 3`)"
            .to_owned(),
    };
    CallError::never(Code::TooOld, format!("no version of {time} is known: {why}"))
}
