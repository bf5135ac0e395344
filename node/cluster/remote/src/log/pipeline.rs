//! Appends to one log node over one stream: batches go out without waiting for answers, and the
//! answers arrive in the same order.
//!
//! The caller limits what is in flight, for bulk entries by [`Pipeline::has_room`]. When the stream
//! breaks, the outcome of unanswered proposals is not known: the caller gets them back
//! ([`Pipeline::into_unanswered`]) and sends them again, to this node or another. So appends are at
//! least once.

use beam_wire::env::Env;
use beam_wire::error::{CallError, Code};
use beam_wire::ids::{LogIndex, Version};
use beam_wire::message::log::{
    Appended, AppendedMarked, LogAppend, LogAppendMarked, Proposal, Proposals,
};
use beam_wire::probe::{Bug, is_planted};
use beam_wire::quic::{CallOptions, ItemWriter, Lane, Peer, ReplyReader};
use beam_wire::resilience::Window;
use std::collections::VecDeque;
use std::pin::pin;
use std::time::Duration;
use tokio::time::Instant;

/// The window of a stream has the bytes that commit within this time. An entry may cross two slow
/// links on its way, and both should stay busy. What is sent cannot be taken back, so the rest
/// waits where its caller can still cancel it.
const HORIZON: Duration = Duration::from_millis(1500);
/// The first window of a stream admits three of the largest entries.
const FIRST_WINDOW_BYTES: usize = 2 << 20;

/// The two kinds of entries. Each has its own streams, connections and queues, so that small
/// entries pass large ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Class {
    /// Small entries are appended as they come.
    Small,
    /// Bulk entries wait until the log has room in its window. One that is in the log already is
    /// not appended again.
    Bulk,
}

impl Class {
    /// The lane of its streams, by which a log node recognizes the class.
    pub fn lane(self) -> Lane {
        match self {
            Class::Small => Lane::Calls,
            Class::Bulk => Lane::Bulk,
        }
    }

    /// The class of a stream on a lane.
    pub fn of(lane: Lane) -> Class {
        if lane == Lane::Bulk && !is_planted(Bug::BulkUnpaced) { Class::Bulk } else { Class::Small }
    }
}

/// A proposal that was sent, or will be, and has no answer yet.
pub trait InFlight {
    fn proposal(&self) -> Proposal;
    /// What it counts for in [`Pipeline::in_flight_bytes`].
    fn bytes(&self) -> usize;
    /// Reports that the proposal is committed at this version. No entry between `newest_mark` and
    /// that version has a marked fence.
    fn committed(self, at: Version, newest_mark: LogIndex);
}

/// A stream of appends to one log node.
pub struct Pipeline<P> {
    items: ItemWriter<LogAppendMarked>,
    sending: bool,
    unanswered: Unanswered<P>,
}

struct Unanswered<P> {
    env: Env,
    replies: ReplyReader<LogAppendMarked>,
    proposals: VecDeque<P>,
    /// For each of them, when it was sent, and the bytes in flight up to and including its own.
    sent: VecDeque<(Instant, usize)>,
    bytes: usize,
    window: Window,
    opened: Instant,
    /// When the node last answered; or, after a pause, when it was sent the first proposal.
    heard: Instant,
}

impl<P: InFlight> Pipeline<P> {
    pub async fn open(env: &Env, peer: &Peer, append: LogAppend) -> Result<Self, CallError> {
        let (items, replies) =
            peer.call(&LogAppendMarked { append }, CallOptions::default()).await?.split();
        let unanswered = Unanswered {
            env: env.clone(),
            replies,
            proposals: VecDeque::new(),
            sent: VecDeque::new(),
            bytes: 0,
            window: Window::new(FIRST_WINDOW_BYTES),
            opened: env.now(),
            heard: env.now(),
        };
        Ok(Self { items, sending: false, unanswered })
    }

    /// Sends a batch as one frame, and passes on answers meanwhile. After a failure, or if this is
    /// cancelled, the pipeline can send no more; the batch is unanswered.
    pub async fn send(&mut self, batch: Vec<P>) -> Result<(), CallError> {
        let Self { items, sending, unanswered } = self;
        let frame = Proposals { proposals: batch.iter().map(P::proposal).collect() };
        let now = unanswered.env.now();
        if unanswered.proposals.is_empty() {
            unanswered.heard = now;
        }
        unanswered.bytes += batch.iter().map(P::bytes).sum::<usize>();
        unanswered.sent.extend(std::iter::repeat_n((now, unanswered.bytes), batch.len()));
        unanswered.proposals.extend(batch);
        *sending = true;
        let mut sent = pin!(items.send(&frame));
        loop {
            tokio::select! { biased;
                done = &mut sent => {
                    *sending = false;
                    // A node that has refused the call has stopped its stream. The reason is in the
                    // replies.
                    while done.as_ref().is_err_and(|error| error.code != Code::TooLarge) {
                        unanswered.next().await?;
                    }
                    return done;
                }
                answered = unanswered.next() => answered?,
            }
        }
    }

    /// Waits for the next answers and passes them on. Safe to cancel.
    pub async fn answered(&mut self) -> Result<(), CallError> {
        self.unanswered.next().await
    }

    /// Whether everything is answered.
    pub fn is_empty(&self) -> bool {
        self.unanswered.proposals.is_empty()
    }

    /// The number of unanswered proposals.
    pub fn len(&self) -> usize {
        self.unanswered.proposals.len()
    }

    /// The size of all unanswered proposals.
    pub fn in_flight_bytes(&self) -> usize {
        self.unanswered.bytes
    }

    /// Whether more bulk entries would commit soon.
    pub fn has_room(&self) -> bool {
        let Unanswered { env, bytes, window, opened, .. } = &self.unanswered;
        if is_planted(Bug::BulkUnpaced) {
            return true;
        }
        *bytes < window.bytes(env.now() - *opened)
    }

    /// Whether no frame was cut off, so that all unanswered proposals may still be answered.
    pub fn is_between_frames(&self) -> bool {
        !self.sending
    }

    /// Since when the node has owed an answer, if it owes any.
    pub fn heard(&self) -> Instant {
        self.unanswered.heard
    }

    /// The node has shown another sign of life.
    pub fn set_heard(&mut self) {
        self.unanswered.heard = self.unanswered.env.now();
    }

    /// Closes the stream, and returns the proposals whose outcome is not known, oldest first.
    pub fn into_unanswered(self) -> VecDeque<P> {
        self.unanswered.proposals
    }
}

impl<P: InFlight> Unanswered<P> {
    async fn next(&mut self) -> Result<(), CallError> {
        let reply = self.replies.next().await?;
        let Some(AppendedMarked { appended: Appended { epoch, indexes }, newest_mark }) = reply
        else {
            return Err(CallError::elsewhere(
                Code::Disconnected,
                "the log node closed the stream of appends",
            ));
        };
        self.heard = self.env.now();
        for index in indexes {
            let Some(proposal) = self.proposals.pop_front() else {
                return Err(CallError::elsewhere(
                    Code::Internal,
                    "the log node sent more answers than it got proposals",
                ));
            };
            self.bytes -= proposal.bytes();
            let (sent, ahead_bytes) = self.sent.pop_front().expect("each proposal has its time");
            self.window.answered(ahead_bytes, self.heard - sent, HORIZON, self.heard - self.opened);
            proposal.committed(Version { epoch, index }, newest_mark.min(index));
        }
        Ok(())
    }
}
