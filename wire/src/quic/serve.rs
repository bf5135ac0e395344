//! The server side of a call. The dispatcher checks permissions and deadlines before it invokes a
//! service.

use super::PeerInfo;
use super::frame::{
    self, CallHeader, FrameError, FrameReader, FrameWriter, Tag, TraceContext, reason,
};
use super::untyped::{deadline, passed};
use crate::codec;
use crate::database::Grant;
use crate::env::Env;
use crate::error::{CallError, Code};
use crate::message::database::{DatabaseKey, InDatabase};
use crate::message::hello::Hello;
use crate::message::support::Support;
use crate::message::tagged::decode_request;
use crate::message::{Call, Kind, allow};
use crate::probe::{Bug, is_planted};
use crate::text::TextTooLong;
use bytes::{Buf, Bytes};
use futures::FutureExt;
use futures::future::BoxFuture;
use serde::Serialize;
use std::future::poll_fn;
use std::marker::PhantomData;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::Instant;

/// The timeout for receiving a request, from the start of its stream: 1 MB at 1 Mbit/s.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// The further time for a request with a long text, at the same rate.
const LONG_REQUEST_TIMEOUT: Duration = Duration::from_secs(170);

/// The timeout for sending the last frame, if the caller does not receive.
const END_TIMEOUT: Duration = Duration::from_secs(10);

/// Serves the calls of peers.
pub trait Service: Send + Sync + 'static {
    /// Our hello, which each new connection starts with.
    fn hello(&self) -> Hello;

    /// The calls that it serves.
    fn support(&self) -> Support {
        Support::current()
    }

    /// Learns of a call that the peer was not permitted to make.
    fn denied(&self, _peer: &PeerInfo, _error: &CallError) {}

    /// Serves a call that the peer is permitted to make. An error is sent to the caller. The future
    /// is dropped if the caller cancels the call or disconnects, or if the deadline is exceeded.
    fn serve(&self, call: Incoming) -> BoxFuture<'static, Result<(), CallError>>;
}

/// An incoming call.
pub struct Incoming {
    /// The kind of the call.
    pub kind: Kind,
    /// The caller.
    pub peer: Arc<PeerInfo>,
    /// The deadline, if any.
    pub deadline: Option<Instant>,
    /// The trace context, for logs.
    pub trace: TraceContext,
    grant: Arc<Grant>,
    request: Bytes,
    reader: FrameReader,
    writer: Lent,
}

/// An incoming call with its decoded request.
pub struct Handle<C: Call> {
    /// The request.
    pub request: C,
    /// The caller.
    pub peer: Arc<PeerInfo>,
    /// The deadline, if any.
    pub deadline: Option<Instant>,
    /// The trace that the call belongs to.
    pub trace: TraceContext,
    grant: Arc<Grant>,
    items: ItemReader<C>,
    replies: ReplyWriter<C>,
}

/// Receives the items of a call.
pub struct ItemReader<C: Call> {
    reader: FrameReader,
    ended: bool,
    call: PhantomData<fn(C)>,
}

/// Sends the replies of a call. The call ends when the service has returned and this was dropped.
pub struct ReplyWriter<C: Call> {
    writer: Lent,
    call: PhantomData<fn(C)>,
}

impl Incoming {
    /// Decodes the request.
    ///
    /// # Errors
    /// If it is malformed.
    ///
    /// # Panics
    /// If `C` is not of this kind.
    pub fn open<C: Call>(self) -> Result<Handle<C>, CallError> {
        assert_eq!(self.kind, C::KIND, "a call was opened as another kind");
        let request = decode_request(&self.request)?;
        Ok(self.with_request(request))
    }

    fn with_request<C: Call>(self, request: C) -> Handle<C> {
        let call = PhantomData;
        Handle {
            request,
            peer: self.peer,
            deadline: self.deadline,
            trace: self.trace,
            grant: self.grant,
            items: ItemReader { reader: self.reader, ended: false, call },
            replies: ReplyWriter { writer: self.writer, call },
        }
    }

    /// The databases that the caller may use. A node has all.
    pub fn grant(&self) -> &Grant {
        &self.grant
    }

    /// A copy of the request; none if it is of another kind, or malformed.
    pub fn peek<C: Call>(&self) -> Option<C> {
        Some(self.peek_in_database()?.request)
    }

    /// As [`Incoming::peek`], with the database that the request names.
    pub fn peek_in_database<C: Call>(&self) -> Option<InDatabase<C>> {
        (self.kind == C::KIND).then(|| decode_request(&self.request).ok())?
    }

    /// Whether the caller is a role or a gateway in this process.
    pub fn is_from_this_process(&self) -> bool {
        self.reader.is_in_memory()
    }

    /// As [`Incoming::open`], which refuses a call that names a database. This returns the database
    /// instead, if there is one.
    pub fn open_in_database<C: Call>(self) -> Result<(Option<DatabaseKey>, Handle<C>), CallError> {
        assert_eq!(self.kind, C::KIND, "a call was opened as another kind");
        let InDatabase { request, database } = decode_request(&self.request)?;
        Ok((database, self.with_request(request)))
    }
}

impl<C: Call> Handle<C> {
    /// The next item; none after the last one. Cancel-safe.
    pub async fn item(&mut self) -> Result<Option<C::Item>, CallError> {
        self.items.item().await
    }

    /// Sends a reply. If the future is cancelled, the reply is still sent, before the next one.
    pub fn reply(
        &mut self,
        reply: &C::Reply,
    ) -> impl Future<Output = Result<(), CallError>> + Send + use<'_, C> {
        self.replies.reply(reply)
    }

    /// As [`Handle::reply`], but it is sent with the next reply or [`Handle::flush`]. One of these
    /// should follow: once the handler has returned, a slow reader gets only seconds.
    ///
    /// # Errors
    /// If it does not fit into a frame.
    pub fn queue(&mut self, reply: &C::Reply) -> Result<(), CallError> {
        self.replies.writer.push(reply)
    }

    /// Sends the replies that are queued.
    pub async fn flush(&mut self) -> Result<(), CallError> {
        self.replies.writer.flush().await
    }

    /// As [`Handle::reply`], for a reply that is encoded already.
    pub async fn reply_encoded(&mut self, reply: &[u8]) -> Result<(), CallError> {
        self.replies.writer.get().push_encoded(Tag::Reply, reply);
        self.flush().await
    }

    /// Splits the call into its two directions.
    pub fn split(self) -> (ItemReader<C>, ReplyWriter<C>) {
        (self.items, self.replies)
    }

    /// The databases that the caller may use. A node has all.
    pub fn grant(&self) -> &Grant {
        &self.grant
    }

    /// See [`Incoming::is_from_this_process`].
    pub fn is_from_this_process(&self) -> bool {
        self.items.reader.is_in_memory()
    }
}

impl<C: Call> ItemReader<C> {
    /// The next item; none after the last one. Cancel-safe.
    pub async fn item(&mut self) -> Result<Option<C::Item>, CallError> {
        if self.ended {
            return Ok(None);
        }
        match self.reader.frame().await? {
            Some((Tag::Item, payload)) => Ok(Some(frame::read(&payload)?)),
            Some((Tag::ItemsEnd, payload)) => {
                frame::read::<()>(&payload)?;
                self.ended = true;
                Ok(None)
            }
            Some((found, _)) => Err(FrameError::Unexpected { found }.into()),
            None => Err(FrameError::Truncated.into()),
        }
    }
}

impl<C: Call> ReplyWriter<C> {
    /// Sends a reply. If the future is cancelled, the reply is still sent, before the next one.
    pub fn reply(
        &mut self,
        reply: &C::Reply,
    ) -> impl Future<Output = Result<(), CallError>> + Send + use<'_, C> {
        // Encoded before the first await, so that replies need not be `Sync`.
        match self.writer.push(reply) {
            Ok(()) => self.writer.flush(),
            Err(error) => std::future::ready(Err(error)).boxed(),
        }
    }
}

/// A writer that is lent to a handler. When the handler drops it, the dispatcher gets it back, to
/// send the last frame.
struct Lent {
    writer: Option<FrameWriter>,
    home: Option<oneshot::Sender<FrameWriter>>,
}

impl Lent {
    fn new(writer: FrameWriter) -> (Lent, oneshot::Receiver<FrameWriter>) {
        let (home, returned) = oneshot::channel();
        (Lent { writer: Some(writer), home: Some(home) }, returned)
    }

    fn push<R: Serialize>(&mut self, reply: &R) -> Result<(), CallError> {
        Ok(self.get().push(Tag::Reply, reply)?)
    }

    fn flush(&mut self) -> BoxFuture<'_, Result<(), CallError>> {
        Box::pin(async move { Ok(self.get().flush().await?) })
    }

    fn get(&mut self) -> &mut FrameWriter {
        self.writer.as_mut().expect("the writer is present until drop")
    }
}

impl Drop for Lent {
    fn drop(&mut self) {
        if let (Some(writer), Some(home)) = (self.writer.take(), self.home.take()) {
            // If the call was cancelled, the dispatcher is gone: reset the stream.
            if let Err(mut writer) = home.send(writer) {
                writer.reset(reason::CANCELLED);
            }
        }
    }
}

/// Serves an incoming stream, from its first frame to its last.
pub(super) async fn dispatch(
    env: Env,
    service: Arc<dyn Service>,
    peer: Arc<PeerInfo>,
    grant: Arc<Grant>,
    mut writer: FrameWriter,
    mut reader: FrameReader,
) {
    let stopped = writer.stopped();
    tokio::pin!(stopped);
    let opened = tokio::select! {
        biased;
        () = &mut stopped => return writer.reset(reason::CANCELLED),
        opened = open_in_time(&env, &peer, &grant, &mut reader) => opened,
    };
    let opened = match opened {
        Ok(opened) => opened,
        // The caller aborted the request, and does not wait for an answer.
        Err(e) if e.code == Code::Disconnected => return writer.reset(reason::CANCELLED),
        Err(e) => {
            if e.code == Code::Denied {
                service.denied(&peer, &e);
            }
            reader.stop(reason::MALFORMED);
            return end(&env, writer, Err(e)).await;
        }
    };
    let _long_request = reader.take_long_request();
    let Opened { kind, trace, deadline, request } = opened;
    let (lent, mut returned) = Lent::new(writer);
    let incoming = Incoming { kind, peer, deadline, trace, grant, request, reader, writer: lent };
    // Inside of the async block, because the service may also panic before it returns its future.
    let serving =
        AssertUnwindSafe(trace.scope(async move { service.serve(incoming).await })).catch_unwind();
    let outcome = {
        tokio::pin!(serving);
        let served = async {
            let outcome = match serving.await {
                Ok(outcome) => outcome,
                Err(panic) => {
                    env.tasks().caught(&format!("the handler of {kind:?}"), &*panic);
                    Err(CallError::panicked(format!("{kind:?}")))
                }
            };
            (outcome, (&mut returned).await)
        };
        let late = async {
            match deadline {
                Some(at) => env.sleep_until(at).await,
                None => std::future::pending().await,
            }
        };
        // A handler that ends at once needs no timer, but none may go on after its deadline.
        let is_late = poll_fn(|_| {
            if deadline.is_some_and(|at| env.now() >= at) { Poll::Ready(()) } else { Poll::Pending }
        });
        tokio::select! {
            biased;
            () = &mut stopped => None,
            () = is_late => Some((Err(passed()), None)),
            (outcome, writer) = served => Some((outcome, writer.ok())),
            () = late => Some((Err(passed()), None)),
        }
    };
    // The handler was dropped, so the writer was returned. If another task still has it, dropping
    // it there resets the stream.
    match outcome {
        None => {
            if let Ok(mut writer) = returned.try_recv() {
                writer.reset(reason::CANCELLED)
            }
        }
        Some((outcome, writer)) => {
            if let Some(writer) = writer.or_else(|| returned.try_recv().ok()) {
                tokio::select! {
                    biased;
                    () = &mut stopped => {}
                    () = end(&env, writer, outcome) => {}
                }
            }
        }
    }
}

struct Opened {
    kind: Kind,
    trace: TraceContext,
    deadline: Option<Instant>,
    request: Bytes,
}

/// As [`open`], with more time for a long request.
async fn open_in_time(
    env: &Env,
    peer: &PeerInfo,
    grant: &Grant,
    reader: &mut FrameReader,
) -> Result<Opened, CallError> {
    for timeout in [REQUEST_TIMEOUT, LONG_REQUEST_TIMEOUT] {
        match env.timeout(timeout, open(env, peer, grant, reader)).await {
            Ok(opened) => return opened,
            Err(_) if reader.awaits_long_request() => {}
            Err(_) => break,
        }
    }
    Err(passed())
}

/// Reads the first frame, and checks the permissions of the caller.
async fn open(
    env: &Env,
    peer: &PeerInfo,
    grant: &Grant,
    reader: &mut FrameReader,
) -> Result<Opened, CallError> {
    let (header, request) = first_frame(reader).await.map_err(|error| match error {
        FrameError::TooLarge { .. } => CallError::from(TextTooLong),
        error => error.into(),
    })?;
    let kind = Kind::from_number(header.kind).ok_or_else(|| {
        CallError::never(
            Code::UnknownKind,
            format!("this release does not support calls of kind {}", header.kind),
        )
    })?;
    if !is_planted(Bug::RoleUnchecked) {
        allow::check(&peer.identity, grant, kind)?;
    }
    if kind == Kind::Hello {
        return Err(CallError::never(Code::Invalid, "the handshake is already complete"));
    }
    frame::check_request(header.kind, &request, request.len())?;
    Ok(Opened { kind, trace: header.trace, deadline: deadline(env, header.deadline_ms), request })
}

/// Reads the header of a call, and the bytes of its request.
pub(super) async fn first_frame(
    reader: &mut FrameReader,
) -> Result<(CallHeader, Bytes), FrameError> {
    match reader.frame().await? {
        Some((Tag::Open, mut payload)) => {
            let (header, request) = codec::take::<CallHeader>(&payload)?;
            let header_bytes = payload.len() - request.len();
            payload.advance(header_bytes);
            Ok((header, payload))
        }
        Some((found, _)) => Err(FrameError::Unexpected { found }),
        None => Err(FrameError::Truncated),
    }
}

/// Sends the last frame, after the replies that are still queued.
async fn end(env: &Env, mut writer: FrameWriter, outcome: Result<(), CallError>) {
    match outcome {
        Ok(()) => writer.push_empty(Tag::Done),
        Err(e) => writer.push(Tag::Error, &short(e)).expect("a short error fits a frame"),
    }
    if !matches!(env.timeout(END_TIMEOUT, writer.finish()).await, Ok(Ok(()))) {
        writer.reset(reason::CANCELLED);
    }
}

/// The maximum size of an error's message, and of its problem. A longer message is truncated, and a
/// larger problem is dropped.
const MESSAGE_BYTES_MAX: usize = 64 * 1024;

fn short(mut e: CallError) -> CallError {
    e.problem.take_if(|problem| crate::codec::encode(&*problem).len() > MESSAGE_BYTES_MAX);
    if e.message.len() > MESSAGE_BYTES_MAX {
        let cut =
            (0..=MESSAGE_BYTES_MAX).rev().find(|i| e.message.is_char_boundary(*i)).unwrap_or(0);
        e.message.truncate(cut);
        e.message.push('…');
    }
    e
}
