//! The client side of a call.

use super::frame::{
    self, CallHeader, FRAME_BYTES_MAX, FrameError, FrameReader, FrameWriter, Tag, TraceContext, reason,
};
use super::stream::{Input, Output};
use crate::codec;
use crate::env::Env;
use crate::error::{CallError, Code};
use crate::message::Call;
use futures::{FutureExt, TryFutureExt};
use std::any::TypeId;
use std::marker::PhantomData;
use std::time::Duration;
use tokio::time::Instant;

/// Options of a call.
#[derive(Clone, Copy, Debug, Default)]
pub struct CallOptions {
    /// The deadline, which both sides enforce. None for endless streams.
    pub deadline: Option<Instant>,
}

/// A call in progress. Dropping it cancels the call on both sides.
pub struct Caller<C: Call> {
    items: ItemWriter<C>,
    replies: ReplyReader<C>,
}

/// Sends the items of a call. Dropping it before [`ItemWriter::finish`] cancels the call.
pub struct ItemWriter<C: Call> {
    writer: FrameWriter,
    finished: bool,
    clock: Deadline,
    call: PhantomData<fn(C)>,
}

/// Receives the replies of a call. Dropping it before the end cancels the call.
pub struct ReplyReader<C: Call> {
    reader: FrameReader,
    /// The last frame was received, or an error occurred.
    over: bool,
    /// The request exceeds the limit of earlier releases.
    is_long: bool,
    clock: Deadline,
    call: PhantomData<fn(C)>,
}

impl<C: Call> Caller<C> {
    /// Opens a stream, and sends the request.
    pub(super) async fn open(
        env: &Env,
        streams: impl Future<Output = Result<(Output, Input), FrameError>>,
        trace: TraceContext,
        request: &C,
        options: CallOptions,
    ) -> Result<Self, CallError> {
        let clock = Deadline { env: env.clone(), at: options.deadline };
        let header = CallHeader { kind: C::KIND as u16, trace, deadline_ms: clock.left_ms() };
        let (send, receive) = clock.within(streams).await??;
        let call = PhantomData;
        let mut items = ItemWriter { writer: FrameWriter::new(send), finished: false, clock: clock.clone(), call };
        items.writer.push(Tag::Open, &(header, request))?;
        let payload = items.writer.queued_payload();
        let is_long = payload.len() > FRAME_BYTES_MAX;
        if is_long {
            let (_, request) = codec::take::<CallHeader>(payload)?;
            frame::check_request(C::KIND as u16, request, payload.len())?;
        }
        let mut replies = ReplyReader { reader: FrameReader::of_replies(receive), over: false, is_long, clock, call };
        let has_items = TypeId::of::<C::Item>() != TypeId::of::<()>();
        match if has_items { items.flush().await } else { items.finish().await } {
            Ok(()) => Ok(Self { items, replies }),
            // The peer refuses a long request by its length, stops the stream, and says why.
            Err(error) if is_long && error.code == Code::Disconnected => {
                Err(replies.next().await.err().unwrap_or(error))
            }
            Err(error) => Err(error),
        }
    }

    /// The next reply; none after the last one. Cancel-safe: no reply is lost.
    ///
    /// # Errors
    /// The error of the peer; or if the connection is lost or the deadline is exceeded.
    pub async fn next(&mut self) -> Result<Option<C::Reply>, CallError> {
        self.replies.next().await
    }

    /// Sends an item. If the future is cancelled, the item is still sent, before the next one.
    pub fn send(&mut self, item: &C::Item) -> impl Future<Output = Result<(), CallError>> + Send + use<'_, C> {
        self.items.send(item)
    }

    /// Signals the end of the items. Not necessary for calls without items.
    pub async fn finish(&mut self) -> Result<(), CallError> {
        self.items.finish().await
    }

    /// Splits the call into its two directions.
    pub fn split(self) -> (ItemWriter<C>, ReplyReader<C>) {
        (self.items, self.replies)
    }
}

impl<C: Call> ItemWriter<C> {
    /// Sends an item. If the future is cancelled, the item is still sent, before the next one.
    ///
    /// # Errors
    /// If the peer no longer receives items. [`ReplyReader::next`] returns the reason.
    pub fn send(&mut self, item: &C::Item) -> impl Future<Output = Result<(), CallError>> + Send + use<'_, C> {
        // Encoded before the first await, so that items need not be `Sync`.
        let pushed = if self.finished { Err(FrameError::Ended) } else { self.writer.push(Tag::Item, item) };
        async move {
            pushed?;
            self.flush().await
        }
    }

    /// Signals the end of the items. Not necessary for calls without items.
    pub async fn finish(&mut self) -> Result<(), CallError> {
        if !self.finished {
            self.writer.push_empty(Tag::ItemsEnd);
            self.clock.within(self.writer.finish()).await??;
            self.finished = true;
        }
        Ok(())
    }

    async fn flush(&mut self) -> Result<(), CallError> {
        Ok(self.clock.within(self.writer.flush()).await??)
    }
}

impl<C: Call> Drop for ItemWriter<C> {
    fn drop(&mut self) {
        if !self.finished {
            self.writer.reset(reason::CANCELLED)
        }
    }
}

impl<C: Call> ReplyReader<C> {
    /// The next reply; none after the last one. Cancel-safe: no reply is lost.
    ///
    /// # Errors
    /// The error of the peer; or if the connection is lost or the deadline is exceeded.
    pub async fn next(&mut self) -> Result<Option<C::Reply>, CallError> {
        if self.over {
            return Err(FrameError::Ended.into());
        }
        let read = self.clock.within(self.reader.frame()).await;
        let outcome = read.and_then(|frame| match frame? {
            Some((Tag::Reply, payload)) => Ok(Some(frame::read(&payload)?)),
            Some((Tag::Done, payload)) => {
                frame::read::<()>(&payload)?;
                Ok(None)
            }
            Some((Tag::Error, payload)) if self.is_long => Err(refusal_of_long(frame::read(&payload)?)),
            Some((Tag::Error, payload)) => Err(frame::read::<CallError>(&payload)?),
            Some((found, _)) => Err(FrameError::Unexpected { found }.into()),
            None => Err(FrameError::Truncated.into()),
        });
        if !matches!(outcome, Ok(Some(_))) {
            self.over = true;
        }
        if outcome.is_err() {
            // Tells the peer to stop, unless the error came from it.
            self.reader.stop(reason::CANCELLED);
        }
        outcome
    }
}

impl<C: Call> Drop for ReplyReader<C> {
    fn drop(&mut self) {
        if !self.over {
            self.reader.stop(reason::CANCELLED)
        }
    }
}

/// Earlier releases refuse a long text as too large a frame. That is a call which they don't support, and other nodes may.
fn refusal_of_long(error: CallError) -> CallError {
    let is_of_frame = error.message.starts_with("a frame of ") && error.message.ends_with(" the limit of 1048576");
    if error.code == Code::TooLarge && is_of_frame {
        return CallError::never(Code::UnknownKind, "its release takes texts of at most 1 MiB");
    }
    error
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
