//! The client side of a call, on encoded messages. [`super::call`] adds the types.
//!
//! An `async fn` is compiled again in each crate that awaits it, so these functions return boxed
//! futures.

use super::CallOptions;
use super::frame::{
    self, CallHeader, FRAME_BYTES_MAX, FrameError, FrameReader, FrameWriter, Tag, TraceContext,
    reason,
};
use super::stream::{Input, Output};
use crate::env::Env;
use crate::error::{CallError, Code};
use crate::message::tagged::Encoded;
use bytes::Bytes;
use futures::future::BoxFuture;
use futures::{FutureExt, TryFutureExt};
use std::time::Duration;
use tokio::time::Instant;

/// Whether items follow a request.
#[derive(Clone, Copy)]
pub(super) enum AfterRequest {
    Items,
    Nothing,
}

/// Sends items. Dropping it before their end cancels the call.
pub(super) struct Items {
    pub writer: FrameWriter,
    pub is_finished: bool,
    clock: Deadline,
}

/// Receives encoded replies. Dropping it before their end cancels the call.
pub struct Replies {
    reader: FrameReader,
    /// The last frame was received, or an error occurred.
    is_over: bool,
    clock: Deadline,
}

/// Opens a stream, and sends the request.
pub(super) async fn open(
    env: &Env,
    streams: impl Future<Output = Result<(Output, Input), FrameError>>,
    request: Encoded,
    after: AfterRequest,
    options: CallOptions,
) -> Result<(Items, Replies), CallError> {
    let trace = TraceContext::current()
        .unwrap_or_else(|| TraceContext { trace: env.random_u128(), span: 0 });
    let clock = Deadline { env: env.clone(), at: options.deadline };
    let header = CallHeader { kind: request.kind as u16, trace, deadline_ms: clock.left_ms() };
    let (send, receive) = clock.within(streams).await??;

    let mut items =
        Items { writer: FrameWriter::new(send), is_finished: false, clock: clock.clone() };
    let is_long = items.writer.push_open(&header, &request.bytes())? > FRAME_BYTES_MAX;
    drop(request);
    let reader = FrameReader::of_replies(receive);
    let mut replies = Replies { reader, is_over: false, clock };

    let sending = match after {
        AfterRequest::Items => items.flush(),
        AfterRequest::Nothing => items.finish(),
    };
    match sending.await {
        Ok(()) => Ok((items, replies)),
        // The peer refuses a long request by its length, stops the stream, and says why.
        Err(error) if is_long && error.code == Code::Disconnected => {
            Err(replies.receive().await.err().unwrap_or(error))
        }
        Err(error) => Err(error),
    }
}

impl Items {
    pub fn finish(&mut self) -> BoxFuture<'_, Result<(), CallError>> {
        Box::pin(async move {
            if !self.is_finished {
                self.writer.push_empty(Tag::ItemsEnd);
                self.clock.within(self.writer.finish()).await??;
                self.is_finished = true;
            }
            Ok(())
        })
    }

    pub fn flush(&mut self) -> BoxFuture<'_, Result<(), CallError>> {
        Box::pin(async move { Ok(self.clock.within(self.writer.flush()).await??) })
    }
}

impl Drop for Items {
    fn drop(&mut self) {
        if !self.is_finished {
            self.writer.reset(reason::CANCELLED)
        }
    }
}

impl Replies {
    /// The next reply; none after the last one. Cancel-safe: no reply is lost.
    ///
    /// # Errors
    /// The error of the peer; or if the connection is lost or the deadline is exceeded.
    pub fn receive(&mut self) -> BoxFuture<'_, Result<Option<Bytes>, CallError>> {
        Box::pin(async move {
            if self.is_over {
                return Err(FrameError::Ended.into());
            }
            let reply = self.read().await.map_err(|error| self.fail(error))?;
            self.is_over = reply.is_none();
            Ok(reply)
        })
    }

    pub(super) fn pending_bytes(&self) -> usize {
        self.reader.pending_bytes()
    }

    async fn read(&mut self) -> Result<Option<Bytes>, CallError> {
        match self.clock.within(self.reader.frame()).await??.ok_or(FrameError::Truncated)? {
            (Tag::Reply, payload) => Ok(Some(payload)),
            (Tag::Done, payload) => Ok(frame::read(&payload).map(|()| None)?),
            (Tag::Error, payload) => Err(frame::read(&payload)?),
            (found, _) => Err(FrameError::Unexpected { found }.into()),
        }
    }

    /// Ends the call with an error, and asks the peer to stop.
    pub(super) fn fail(&mut self, error: CallError) -> CallError {
        self.is_over = true;
        self.reader.stop(reason::CANCELLED);
        error
    }
}

impl Drop for Replies {
    fn drop(&mut self) {
        if !self.is_over {
            self.reader.stop(reason::CANCELLED)
        }
    }
}

/// The deadline of a call, with its clock.
#[derive(Clone)]
struct Deadline {
    env: Env,
    at: Option<Instant>,
}

impl Deadline {
    fn within<F: Future>(&self, future: F) -> impl Future<Output = Result<F::Output, CallError>> {
        match self.at {
            None => future.map(Ok).left_future(),
            Some(at) => self.env.timeout_at(at, future).map_err(|_| passed()).right_future(),
        }
    }

    fn left_ms(&self) -> Option<u32> {
        let left = self.at?.saturating_duration_since(self.env.now());
        Some(u32::try_from(left.as_millis()).unwrap_or(u32::MAX))
    }
}

/// The error when the deadline is exceeded, on either side.
pub(super) fn passed() -> CallError {
    CallError::elsewhere(Code::Deadline, "deadline exceeded before the response was complete")
}

/// The deadline of an incoming call that has `left_ms` milliseconds left.
pub(super) fn deadline(env: &Env, left_ms: Option<u32>) -> Option<Instant> {
    left_ms.map(|left| env.now() + Duration::from_millis(left.into()))
}
