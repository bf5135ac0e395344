//! The frames that one log node sends to a reader. A node of an older release checks no place, and names no leaders.

use beam_wire::error::{CallError, Code};
use beam_wire::message::log::{Followed, LogFollow, LogRead};
use beam_wire::quic::{CallOptions, Caller, Peer};

/// One stream of entries.
pub(super) struct Frames {
    peer: Peer,
    read: LogRead,
    stream: Stream,
}

enum Stream {
    Proving(Caller<LogFollow>),
    /// The node does not know that call.
    Unknown,
    Plain(Caller<LogRead>),
}

impl Frames {
    pub async fn open(peer: Peer, request: &LogFollow) -> Result<Frames, CallError> {
        let stream = Stream::Proving(peer.call(request, CallOptions::default()).await?);
        Ok(Frames { peer, read: request.read.clone(), stream })
    }

    /// None at the end. Safe to cancel.
    pub async fn next(&mut self) -> Result<Option<Followed>, CallError> {
        loop {
            match &mut self.stream {
                Stream::Proving(call) => match call.next().await {
                    Err(e) if e.code == Code::UnknownKind => self.stream = Stream::Unknown,
                    frame => return frame,
                },
                Stream::Unknown => {
                    self.stream = Stream::Plain(Box::pin(self.peer.call(&self.read, CallOptions::default())).await?);
                }
                Stream::Plain(call) => {
                    return Ok(call.next().await?.map(|entries| Followed { entries, log: None, leader: None }));
                }
            }
        }
    }
}
