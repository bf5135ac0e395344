//! Appends to one log node over one stream: batches go out without waiting for answers, and the answers arrive in the
//! same order.
//!
//! The caller limits what is in flight. When the stream breaks, the outcome of unanswered proposals is not known:
//! the caller gets them back ([`Pipeline::into_unanswered`]) and sends them again, to this node or another. So
//! appends are at least once.

use beam_wire::env::Env;
use beam_wire::error::{CallError, Code};
use beam_wire::ids::{LogIndex, Version};
use beam_wire::message::log::{Appended, AppendedMarked, LogAppend, LogAppendMarked, Proposal, Proposals};
use beam_wire::quic::{CallOptions, ItemWriter, Peer, ReplyReader};
use std::collections::VecDeque;
use std::pin::pin;
use tokio::time::Instant;

/// A proposal that was sent, or will be, and has no answer yet.
pub trait InFlight {
    fn proposal(&self) -> Proposal;
    /// What it counts for in [`Pipeline::in_flight_bytes`].
    fn bytes(&self) -> usize;
    /// It is committed at this version. No entry between `newest_mark` and that version has a marked fence.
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
    bytes: usize,
    /// When the node last answered; or, after a pause, when it was sent the first proposal.
    heard: Instant,
}

impl<P: InFlight> Pipeline<P> {
    pub async fn open(env: &Env, peer: &Peer, append: LogAppend) -> Result<Self, CallError> {
        let (items, replies) = peer.call(&LogAppendMarked { append }, CallOptions::default()).await?.split();
        let (env, heard) = (env.clone(), env.now());
        let unanswered = Unanswered { env, replies, proposals: VecDeque::new(), bytes: 0, heard };
        Ok(Self { items, sending: false, unanswered })
    }

    /// Sends a batch as one frame, and passes on answers meanwhile. After a failure, or if this is cancelled, the
    /// pipeline can send no more; the batch is unanswered.
    pub async fn send(&mut self, batch: Vec<P>) -> Result<(), CallError> {
        let Self { items, sending, unanswered } = self;
        let frame = Proposals { proposals: batch.iter().map(P::proposal).collect() };
        if unanswered.proposals.is_empty() {
            unanswered.heard = unanswered.env.now();
        }
        unanswered.bytes += batch.iter().map(P::bytes).sum::<usize>();
        unanswered.proposals.extend(batch);
        *sending = true;
        let mut sent = pin!(items.send(&frame));
        loop {
            tokio::select! { biased;
                done = &mut sent => {
                    *sending = false;
                    // A node that has refused the call has stopped its stream. The reason is in the replies.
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
        let Some(AppendedMarked { appended: Appended { epoch, indexes }, newest_mark }) = reply else {
            return Err(CallError::elsewhere(Code::Disconnected, "the log node closed the stream of appends"));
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
            proposal.committed(Version { epoch, index }, newest_mark.min(index));
        }
        Ok(())
    }
}
