//! The client side of a call.

use super::frame::{FrameError, Tag};
use super::untyped::{AfterRequest, Items, Replies};
use crate::codec;
use crate::error::CallError;
use crate::message::Call;
use std::any::TypeId;
use std::marker::PhantomData;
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
    items: Items,
    call: PhantomData<fn(C)>,
}

/// Receives the replies of a call. Dropping it before the end cancels the call.
pub struct ReplyReader<C: Call> {
    replies: Replies,
    call: PhantomData<fn(C)>,
}

impl<C: Call> Caller<C> {
    pub(super) fn new((items, replies): (Items, Replies)) -> Self {
        Caller {
            items: ItemWriter { items, call: PhantomData },
            replies: ReplyReader { replies, call: PhantomData },
        }
    }

    pub(super) fn after_request() -> AfterRequest {
        if TypeId::of::<C::Item>() == TypeId::of::<()>() {
            AfterRequest::Nothing
        } else {
            AfterRequest::Items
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
    pub fn send(
        &mut self,
        item: &C::Item,
    ) -> impl Future<Output = Result<(), CallError>> + Send + use<'_, C> {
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

    /// As [`Caller::next`], without decoding the reply.
    pub async fn next_encoded(&mut self) -> Result<Option<bytes::Bytes>, CallError> {
        self.replies.replies.receive().await
    }

    /// The bytes of further replies that have been read. While they grow, the peer is alive,
    /// however long a reply takes.
    pub fn pending_bytes(&self) -> usize {
        self.replies.replies.pending_bytes()
    }
}

impl<C: Call> ItemWriter<C> {
    /// Sends an item. If the future is cancelled, the item is still sent, before the next one.
    ///
    /// # Errors
    /// If the peer no longer receives items. [`ReplyReader::next`] returns the reason.
    pub fn send(
        &mut self,
        item: &C::Item,
    ) -> impl Future<Output = Result<(), CallError>> + Send + use<'_, C> {
        // Encoded before the first await, so that items need not be `Sync`.
        let pushed = if self.items.is_finished {
            Err(FrameError::Ended)
        } else {
            self.items.writer.push(Tag::Item, item)
        };
        async move {
            pushed?;
            self.items.flush().await
        }
    }

    /// Signals the end of the items. Not necessary for calls without items.
    pub async fn finish(&mut self) -> Result<(), CallError> {
        self.items.finish().await
    }
}

impl<C: Call> ReplyReader<C> {
    /// The next reply; none after the last one. Cancel-safe: no reply is lost.
    ///
    /// # Errors
    /// The error of the peer; or if the connection is lost or the deadline is exceeded.
    pub async fn next(&mut self) -> Result<Option<C::Reply>, CallError> {
        let reply = self.replies.receive().await?;
        reply
            .map(|reply| codec::decode(&reply))
            .transpose()
            .map_err(|error| self.replies.fail(error.into()))
    }
}
