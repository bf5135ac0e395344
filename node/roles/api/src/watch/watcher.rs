//! A watcher, and what it has received.

use beam_wire::command::Builder;
use beam_wire::env::Env;
use beam_wire::message::api::{FactChange, WatchReply, Watched};
use beam_wire::message::log::Place;
use beam_wire::message::request::WatchRequest;
use beam_wire::quic::Handle;
use beam_wire::{CallError, LogIndex, Version};
use std::collections::VecDeque;
use std::pin::pin;
use std::time::Duration;
use tokio::time::Instant;

/// A watcher receives at least one message in this time.
const HEARTBEAT: Duration = Duration::from_secs(1);

/// Changes in one reply, in bytes: well below the limit of a frame.
const REPLY_BYTES: usize = 128 << 10;

/// Sends changes and heartbeats to one client of the change feed, and tracks its place.
pub(super) struct Watcher<'a> {
    env: &'a Env,
    call: Handle<WatchRequest>,
    /// All changes up to here were sent.
    pub reached: Place,
    /// The places of the entries after `reached` that were read from the log.
    pub ahead: VecDeque<Place>,
    sent_at: Instant,
    /// The client has asked to be notified as soon as the feed passes this entry; none after that.
    reports_at: Option<LogIndex>,
}

impl<'a> Watcher<'a> {
    pub fn new(env: &'a Env, call: Handle<WatchRequest>, reached: Place) -> Watcher<'a> {
        let reports_at = call.request.options.reports_at;
        Watcher { env, call, reached, ahead: VecDeque::new(), sent_at: env.now(), reports_at }
    }

    /// Waits for `work`, and sends heartbeats to the watcher meanwhile. Without them the watcher
    /// would consider this node dead and start again at another one, endlessly if the same step
    /// always takes this long.
    pub async fn meanwhile<T>(&mut self, work: impl Future<Output = T>) -> Result<T, CallError> {
        let mut work = pin!(work);
        loop {
            match self.env.timeout_at(self.sent_at + HEARTBEAT, &mut work).await {
                Ok(done) => return Ok(done),
                Err(_) => self.send_reached().await?,
            }
        }
    }

    /// Notes that all changes up to `index` were sent. Reports that to the client if it waits for
    /// this entry, or if a heartbeat is due, so that heartbeats also go out on a busy log.
    pub async fn passed(&mut self, index: LogIndex) -> Result<(), CallError> {
        self.reach(index);
        let is_awaited = self.reports_at.take_if(|awaited| *awaited <= index).is_some();
        if is_awaited || self.env.now() >= self.sent_at + HEARTBEAT {
            self.send_reached().await
        } else {
            Ok(())
        }
    }

    pub async fn send_reached(&mut self) -> Result<(), CallError> {
        self.reply(WatchReply::Reached(self.reached.version)).await
    }

    /// Sends the last changes of a version, in as many replies as it takes.
    pub async fn send(
        &mut self,
        version: Version,
        changes: impl IntoIterator<Item = FactChange>,
    ) -> Result<(), CallError> {
        let changes = self.send_full(version, changes).await?;
        self.reach(version.index);
        self.reply(WatchReply::Changes { version, last: true, changes }).await
    }

    /// Sends some changes of a version. More follow.
    pub async fn send_part(
        &mut self,
        version: Version,
        changes: impl Iterator<Item = FactChange>,
    ) -> Result<(), CallError> {
        let changes = self.send_full(version, changes).await?;
        self.reply(WatchReply::Changes { version, last: false, changes }).await
    }

    /// Sends full replies, and returns the changes that remain.
    async fn send_full(
        &mut self,
        version: Version,
        changes: impl IntoIterator<Item = FactChange>,
    ) -> Result<Vec<FactChange>, CallError> {
        let mut part = Vec::new();
        let mut bytes = 0;
        for change in changes {
            let more = Builder::bytes_of(&change.fact, change.graph.as_ref());
            if bytes + more > REPLY_BYTES && !part.is_empty() {
                let changes = std::mem::take(&mut part);
                self.reply(WatchReply::Changes { version, last: false, changes }).await?;
                bytes = 0;
            }
            bytes += more;
            part.push(change);
        }
        Ok(part)
    }

    fn reach(&mut self, index: LogIndex) {
        let passed = self.ahead.partition_point(|place| place.version.index <= index);
        self.reached = self.ahead.drain(..passed).next_back().unwrap_or(self.reached);
    }

    async fn reply(&mut self, reply: WatchReply) -> Result<(), CallError> {
        self.call.reply(&Watched { reply, place: self.reached }).await?;
        self.sent_at = self.env.now();
        Ok(())
    }
}
