//! Reads with a maximum age. While they arrive, this node polls the log and [caches its
//! tail](super::tail_cache), so that the reads need not wait for the log.

use super::Versions;
use super::resolve::TAIL_TIMEOUT;
use super::tail_cache::{Moment, TailCache};
use beam_wire::message::age::{Behind, Tail};
use beam_wire::message::request::Bounded;
use beam_wire::{CallError, Position, Version};
use futures::stream::{FuturesUnordered, StreamExt};
use std::sync::{Arc, MutexGuard};
use std::time::Duration;
use tokio::time::Instant;

/// The polls that may be in flight: enough for a round trip of 600 ms.
const POLLS_MAX: usize = 32;

impl Versions {
    /// Returns the version to read. If the position is `Latest` and `bounded` is given, the version
    /// may lack the writes of the last `max_age`. Other requests go to [`Versions::resolve`].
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
        if self.tail_cache().want(max_age, now.uptime) {
            self.poll_sooner.notify_one();
        }

        let known = self.tail_cache().within(max_age, now);
        let version = self.resolve(position, deadline).await?;
        let tail = match known.filter(|tail| tail.epoch == version.epoch) {
            Some(tail) => tail,
            None => Box::pin(self.tail_within(max_age, deadline)).await?,
        };
        Ok(version.max(tail))
    }

    async fn tail_within(
        &self,
        max_age: Duration,
        deadline: Instant,
    ) -> Result<Version, CallError> {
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

    /// Polls the log for its tail, as often as recent reads need it. A poll does not wait for the
    /// answer to the previous one.
    pub(crate) async fn poll_tail_regularly(self: Arc<Self>) {
        let mut polls = FuturesUnordered::new();
        let mut last_asked = self.env.now();
        loop {
            let has_room = polls.len() < POLLS_MAX;
            let pause = if has_room { self.tail_cache().pause(self.uptime()) } else { None };
            tokio::select! { biased;
                // A read that finds no cached tail asks the log by itself, and gets the error.
                Some(answer) = polls.next() => if let Err(error) = answer {
                    tracing::debug!("the log has not said where it ends: {error}");
                },
                () = self.poll_sooner.notified() => {}
                () = self.env.sleep_until(last_asked + pause.unwrap_or_default()),
                    if pause.is_some() =>
                {
                    last_asked = self.env.now();
                    polls.push(self.latest(last_asked + TAIL_TIMEOUT));
                }
            }
        }
    }

    pub(super) fn moment(&self) -> Moment {
        Moment { uptime: self.uptime(), unix_time: self.env.unix_time() }
    }

    pub(super) fn tail_cache(&self) -> MutexGuard<'_, TailCache> {
        self.tail_cache.lock().expect("no holder panics")
    }
}
