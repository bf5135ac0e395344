//! Reads with a greatest age. While they arrive, this node keeps asking the log where it
//! [ends](super::tail_cache), so that they need not wait.

use super::Versions;
use super::resolve::TAIL_TIMEOUT;
use super::tail_cache::{Ends, Moment};
use beam_wire::message::age::{Behind, Tail};
use beam_wire::message::request::Bounded;
use beam_wire::{CallError, Position, Version};
use futures::stream::{FuturesUnordered, StreamExt};
use std::sync::{Arc, MutexGuard};
use std::time::Duration;
use tokio::time::Instant;

/// The regular questions that may be under way: enough for a round trip of 600 ms.
const QUESTIONS_MAX: usize = 32;

impl Versions {
    /// As [`Versions::resolve`], for a request that may do with less than the latest version.
    pub(crate) async fn resolve_bounded(
        &self,
        position: Position,
        bounded: Option<Bounded>,
        deadline: Instant,
    ) -> Result<Version, CallError> {
        let (Position::Latest, Some(Bounded { position, max_age })) = (position, bounded) else {
            return self.resolve(position, deadline).await;
        };
        let now = self.moment();
        if self.ends().want(max_age, now.uptime) {
            self.ends_are_wanted.notify_one();
        }

        let known = self.ends().within(max_age, now);
        let version = self.resolve(position, deadline).await?;
        let end = match known.filter(|end| end.epoch == version.epoch) {
            Some(end) => end,
            None => Box::pin(self.end_within(max_age, deadline)).await?,
        };
        Ok(version.max(end))
    }

    async fn end_within(&self, max_age: Duration, deadline: Instant) -> Result<Version, CallError> {
        let _waiting = self.admission.version()?;
        let Tail { reply, notice } = self.ask_log(&self.latest, deadline).await?;
        notice.map_or(Ok(reply), |behind| behind.check_age(max_age).map(|()| reply))
    }

    /// Answers [`ApiAge`](beam_wire::message::age::ApiAge). It needs no quorum.
    pub(crate) async fn age(&self, deadline: Instant) -> Result<Option<Duration>, CallError> {
        Ok(match self.log.noticed_tail(false, deadline).await?.notice {
            Some(Behind::Standby { age, .. }) => age,
            Some(Behind::Fenced(_)) | None => None,
        })
    }

    /// Asks the log for its end, as often as the reads of late need it. A question does not wait
    /// for the answer to the one before.
    pub(crate) async fn ask_for_ends(self: Arc<Self>) {
        let mut questions = FuturesUnordered::new();
        let mut last_asked = self.env.now();
        loop {
            let has_room = questions.len() < QUESTIONS_MAX;
            let pause = if has_room { self.ends().pause(self.uptime()) } else { None };
            tokio::select! { biased;
                // A read that finds no answer asks by itself, and gets the error.
                Some(answer) = questions.next() => if let Err(error) = answer {
                    tracing::debug!("the log has not said where it ends: {error}");
                },
                () = self.ends_are_wanted.notified() => {}
                () = self.env.sleep_until(last_asked + pause.unwrap_or_default()),
                    if pause.is_some() =>
                {
                    last_asked = self.env.now();
                    questions.push(self.latest(last_asked + TAIL_TIMEOUT));
                }
            }
        }
    }

    pub(super) fn moment(&self) -> Moment {
        Moment { uptime: self.uptime(), unix_time: self.env.unix_time() }
    }

    pub(super) fn ends(&self) -> MutexGuard<'_, Ends> {
        self.ends.lock().expect("no holder panics")
    }
}
