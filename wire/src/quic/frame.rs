//! Frames: the encoding of a call on its stream.
//!
//! ```text
//! u32 length of the payload, little-endian | u8 tag | payload
//!
//! caller:  Open(header, request, options)  Item(item)*  ItemsEnd   then the stream finishes
//! callee:  Reply(reply)*  Done | Error(error)             then the stream finishes
//! ```
//!
//! Payloads are encoded with postcard. If a stream finishes before the last frame, the call was
//! aborted.

use super::stream::{Input, Output};
use crate::codec::{self, DecodeError};
use crate::error::{CallError, Code};
use crate::message::Kind;
use crate::previous_release::Release;
use crate::text::{TEXT_BYTES_MAX, TextTooLong, text_bytes};
use bytes::{Buf, Bytes, BytesMut};
use quinn::{ConnectionError, VarInt};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

pub use beam_env::TraceContext;

/// The maximum payload of a frame, in bytes. It is checked before memory is allocated.
pub const FRAME_BYTES_MAX: usize = 1 << 20;

/// The same for replies, which may hold a term of the maximum size. Only callers accept such
/// frames.
pub const REPLY_BYTES_MAX: usize = 50 << 20;

/// The same for the first frame of a call, if all but [`FRAME_BYTES_MAX`] of it is the text of a
/// query or an update.
pub(super) const OPEN_BYTES_MAX: usize = TEXT_BYTES_MAX + FRAME_BYTES_MAX;

/// The memory for such long requests of one peer, in bytes: four of the longest. Each counts until
/// its call ends, because the handler holds the text.
const LONG_REQUESTS_BYTES_MAX: usize = 4 * (HEAD_BYTES + OPEN_BYTES_MAX);

/// The memory for other incomplete requests and items of one peer, over all its connections, in
/// bytes. They are outside of the windows of QUIC, which ends where a frame is assembled.
pub(super) const REQUESTS_BYTES_MAX: usize = 64 << 20;

/// Smaller frames do not count: with all its streams, a connection has 16 MiB of them.
const SMALL_BYTES: usize = 16 << 10;

/// The size of length and tag.
const HEAD_BYTES: usize = 5;

/// The room for the first frames that are queued. Those of a small call fit.
const QUEUE_BYTES: usize = 512;

/// The type of a frame. The numbers are stable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(super) enum Tag {
    Open = 1,
    Item = 2,
    ItemsEnd = 3,
    Reply = 4,
    Done = 5,
    Error = 6,
}

/// The header of a call, before the request in the first frame.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct CallHeader {
    /// A [`crate::message::Kind`], possibly an unknown one of a newer release.
    pub kind: u16,
    pub trace: TraceContext,
    /// The time until the deadline, in milliseconds.
    pub deadline_ms: Option<u32>,
}

/// QUIC error codes for streams and connections. The numbers are stable.
pub(super) mod reason {
    use quinn::VarInt;
    /// A normal end.
    pub const DONE: VarInt = VarInt::from_u32(0);
    /// The caller cancelled the call.
    pub const CANCELLED: VarInt = VarInt::from_u32(1);
    /// A protocol error.
    pub const MALFORMED: VarInt = VarInt::from_u32(2);
    /// The handshake was rejected.
    pub const REFUSED: VarInt = VarInt::from_u32(3);
    /// A certificate has expired.
    pub const EXPIRED: VarInt = VarInt::from_u32(4);
    /// The node has restarted, and has a new connection.
    pub const REPLACED: VarInt = VarInt::from_u32(5);
    /// A certificate was revoked, or its root is no longer trusted.
    pub const REVOKED: VarInt = VarInt::from_u32(6);
    /// The peer has too many connections.
    pub const TOO_MANY: VarInt = VarInt::from_u32(7);
}

/// A frame could not be read or written.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum FrameError {
    #[error("a frame of {bytes} bytes exceeds the limit of {max}")]
    TooLarge { bytes: usize, max: usize },
    #[error("the requests that this peer has begun to send exceed {REQUESTS_BYTES_MAX} bytes")]
    TooMany,
    #[error(
        "the long texts that this peer has in flight exceed {} MiB",
        LONG_REQUESTS_BYTES_MAX >> 20
    )]
    TooManyLong,
    #[error("unknown frame tag {0}")]
    UnknownTag(u8),
    #[error("unexpected {found:?} frame")]
    Unexpected { found: Tag },
    #[error("the peer aborted the call within a frame")]
    Truncated,
    #[error("the peer aborted the call (code {0})")]
    Aborted(VarInt),
    #[error("the call has already ended")]
    Ended,
    #[error("connection lost: {0}")]
    Lost(ConnectionError),
    #[error(transparent)]
    Malformed(#[from] DecodeError),
}

impl From<FrameError> for CallError {
    fn from(e: FrameError) -> Self {
        let text = e.to_string();
        match e {
            FrameError::TooLarge { .. } => CallError::never(Code::TooLarge, text),
            FrameError::TooMany => CallError::later(Code::Overloaded, 100, text),
            FrameError::TooManyLong => CallError::later(Code::Overloaded, 1000, text),
            FrameError::UnknownTag(_)
            | FrameError::Unexpected { .. }
            | FrameError::Malformed(_) => CallError::never(Code::Invalid, text),
            FrameError::Truncated
            | FrameError::Aborted(_)
            | FrameError::Ended
            | FrameError::Lost(_) => CallError::elsewhere(Code::Disconnected, text),
        }
    }
}

/// The memory that is left for the requests of a peer. Long ones have their own, so that they never
/// block others.
#[derive(Debug)]
pub(super) struct Budget {
    left: AtomicUsize,
    left_for_long: AtomicUsize,
}

/// A part of a [`Budget`], until this is dropped.
pub(super) struct Reserved {
    budget: Arc<Budget>,
    bytes: usize,
}

impl Default for Budget {
    fn default() -> Self {
        Self { left: REQUESTS_BYTES_MAX.into(), left_for_long: LONG_REQUESTS_BYTES_MAX.into() }
    }
}

impl Budget {
    fn reserve(self: &Arc<Self>, bytes: usize) -> Result<Reserved, FrameError> {
        let take = |left: usize| left.checked_sub(bytes);
        match self.left_for(bytes).try_update(Ordering::Relaxed, Ordering::Relaxed, take) {
            Ok(_) => Ok(Reserved { budget: self.clone(), bytes }),
            Err(_) if is_long(bytes) => Err(FrameError::TooManyLong),
            Err(_) => Err(FrameError::TooMany),
        }
    }

    fn left_for(&self, frame_bytes: usize) -> &AtomicUsize {
        if is_long(frame_bytes) { &self.left_for_long } else { &self.left }
    }
}

/// Whether a frame of this size, with its head, exceeds the usual limit.
fn is_long(frame_bytes: usize) -> bool {
    frame_bytes > HEAD_BYTES + FRAME_BYTES_MAX
}

impl Drop for Reserved {
    fn drop(&mut self) {
        self.budget.left_for(self.bytes).fetch_add(self.bytes, Ordering::Relaxed);
    }
}

/// Reads frames. All methods are cancel-safe.
pub(super) struct FrameReader {
    stream: Input,
    /// Received, but not parsed yet.
    buffer: BytesMut,
    /// The maximum payload.
    max: usize,
    /// The memory for incomplete frames; unlimited if none.
    room: Option<Box<Room>>,
}

struct Room {
    budget: Arc<Budget>,
    /// For the frame that is arriving.
    reserved: Option<Reserved>,
    /// For the first frame, after it has arrived, if it is long.
    long_request: Option<Reserved>,
}

impl FrameReader {
    pub fn new(stream: impl Into<Input>) -> Self {
        Self { stream: stream.into(), buffer: BytesMut::new(), max: FRAME_BYTES_MAX, room: None }
    }

    pub fn is_in_memory(&self) -> bool {
        matches!(self.stream, Input::Memory(_))
    }

    /// For the calls of a peer.
    pub fn of_requests(stream: impl Into<Input>, budget: Arc<Budget>) -> Self {
        let mut frames = Self::new(stream);
        frames.max = OPEN_BYTES_MAX;
        frames.room = Some(Box::new(Room { budget, reserved: None, long_request: None }));
        frames
    }

    /// For a caller.
    pub fn of_replies(stream: impl Into<Input>) -> Self {
        let mut frames = Self::new(stream);
        frames.max = REPLY_BYTES_MAX;
        frames
    }

    /// The next frame; none at the end of the stream.
    pub async fn frame(&mut self) -> Result<Option<(Tag, Bytes)>, FrameError> {
        loop {
            if let Some(frame) = split_frame(&mut self.buffer, self.max)? {
                if let Some(room) = &mut self.room {
                    if let Some(reserved) =
                        room.reserved.take().filter(|reserved| is_long(reserved.bytes))
                    {
                        room.long_request = Some(reserved);
                        // What follows the frame would keep all of its memory.
                        self.buffer = BytesMut::from(&self.buffer[..]);
                    }
                    self.max = FRAME_BYTES_MAX;
                }
                return Ok(Some(frame));
            }
            self.make_room()?;
            if !std::future::poll_fn(|cx| self.stream.poll_read(cx, &mut self.buffer)).await? {
                return if self.buffer.is_empty() { Ok(None) } else { Err(FrameError::Truncated) };
            }
        }
    }

    /// Allocates the buffer for a frame whose length has arrived.
    fn make_room(&mut self) -> Result<(), FrameError> {
        let Some(bytes) = frame_bytes(&self.buffer) else { return Ok(()) };
        if let Some(room) =
            self.room.as_mut().filter(|room| room.reserved.is_none() && bytes > SMALL_BYTES)
        {
            room.reserved = Some(room.budget.reserve(bytes)?);
        }
        self.buffer.reserve(bytes - self.buffer.len());
        Ok(())
    }

    /// The bytes that have arrived, and are in no frame that was returned.
    pub fn pending_bytes(&self) -> usize {
        self.buffer.len()
    }

    /// Whether a long request has begun to arrive.
    pub fn awaits_long_request(&self) -> bool {
        frame_bytes(&self.buffer).is_some_and(is_long)
    }

    /// The memory of a long request that has arrived. It is free again when this is dropped.
    pub fn take_long_request(&mut self) -> Option<Reserved> {
        self.room.as_mut()?.long_request.take()
    }

    /// Tells the peer to stop sending.
    pub fn stop(&mut self, why: VarInt) {
        self.stream.stop(why);
    }
}

/// The size of the frame at the start of the buffer, with its head; none if its length has not
/// arrived.
fn frame_bytes(buffer: &[u8]) -> Option<usize> {
    let head = buffer.get(..HEAD_BYTES)?;
    Some(HEAD_BYTES + u32::from_le_bytes([head[0], head[1], head[2], head[3]]) as usize)
}

/// Takes a complete frame from the start of the buffer, if there is one. A length above the limit
/// is rejected immediately.
fn split_frame(buffer: &mut BytesMut, max: usize) -> Result<Option<(Tag, Bytes)>, FrameError> {
    let Some(bytes) = frame_bytes(buffer).map(|all| all - HEAD_BYTES) else { return Ok(None) };
    if bytes > max {
        return Err(FrameError::TooLarge { bytes, max });
    }
    let tag = Tag::from_number(buffer[4])?;
    if buffer.len() < HEAD_BYTES + bytes {
        return Ok(None);
    }
    buffer.advance(HEAD_BYTES);
    Ok(Some((tag, buffer.split_to(bytes).freeze())))
}

impl Tag {
    fn from_number(number: u8) -> Result<Tag, FrameError> {
        use Tag::*;
        let known = [Open, Item, ItemsEnd, Reply, Done, Error];
        known.into_iter().find(|tag| *tag as u8 == number).ok_or(FrameError::UnknownTag(number))
    }
}

/// Writes frames. If writing is cancelled, the frame is still sent, before the next one.
pub(super) struct FrameWriter {
    stream: Output,
    /// Queued frames.
    unsent: BytesMut,
    /// Taken from the queue, but not accepted by quinn yet. It is sent first.
    sending: Bytes,
    ended: bool,
    /// The release for which the frames are encoded.
    reader: Release,
}

impl FrameWriter {
    /// For requests and handshakes, which all releases read alike.
    pub fn new(stream: impl Into<Output>) -> Self {
        Self::of_replies(stream, Release::Previous)
    }

    /// For the replies to a caller of this release.
    pub fn of_replies(stream: impl Into<Output>, reader: Release) -> Self {
        Self {
            stream: stream.into(),
            unsent: BytesMut::new(),
            sending: Bytes::new(),
            ended: false,
            reader,
        }
    }

    /// Queues a frame. [`FrameWriter::flush`] sends it.
    pub fn push<M: Serialize + ?Sized>(&mut self, tag: Tag, message: &M) -> Result<(), FrameError> {
        if self.unsent.is_empty() {
            self.unsent.reserve(QUEUE_BYTES);
        }
        self.reader.encoding(|| put_frame(&mut self.unsent, tag, message))
    }

    /// Queues the first frame of a call, and returns the size of its payload.
    pub fn push_open(&mut self, header: &CallHeader, request: &[u8]) -> Result<usize, CallError> {
        debug_assert!(self.unsent.is_empty(), "no frame precedes the request");
        self.push(Tag::Open, header)?;
        let payload_bytes = self.unsent.len() - HEAD_BYTES + request.len();
        check_request(header.kind, request, payload_bytes)?;

        self.unsent[..4].copy_from_slice(&(payload_bytes as u32).to_le_bytes());
        // The frame that ends the items usually follows.
        self.unsent.reserve(request.len() + HEAD_BYTES);
        self.unsent.extend_from_slice(request);
        Ok(payload_bytes)
    }

    /// Queues a frame whose payload is encoded already, and within the limit of its size.
    pub fn push_encoded(&mut self, tag: Tag, payload: &[u8]) {
        self.unsent.reserve(HEAD_BYTES + payload.len());
        self.unsent.extend_from_slice(&(payload.len() as u32).to_le_bytes());
        self.unsent.extend_from_slice(&[tag as u8]);
        self.unsent.extend_from_slice(payload);
    }

    /// Queues a frame without payload.
    pub fn push_empty(&mut self, tag: Tag) {
        self.unsent.extend_from_slice(&[0, 0, 0, 0, tag as u8]);
    }

    /// Waits until quinn has accepted all queued frames.
    pub async fn flush(&mut self) -> Result<(), FrameError> {
        loop {
            if self.sending.is_empty() {
                self.sending = std::mem::take(&mut self.unsent).freeze();
            }
            if self.sending.is_empty() {
                return Ok(());
            }
            self.stream.write(&mut self.sending).await?;
        }
    }

    /// Flushes, and finishes the stream.
    pub async fn finish(&mut self) -> Result<(), FrameError> {
        self.flush().await?;
        self.ended = true;
        self.stream.finish()
    }

    /// Resets the stream: data that was not received yet may be lost.
    pub fn reset(&mut self, why: VarInt) {
        self.ended = true;
        self.stream.reset(why);
    }

    /// Resolves when the peer stops receiving or the connection is lost; never if the peer received
    /// everything.
    pub fn stopped(&self) -> impl Future<Output = ()> + Send + 'static {
        self.stream.stopped()
    }
}

/// quinn finishes a stream that is dropped, so that a partial call would look complete. Resetting
/// it prevents that.
impl Drop for FrameWriter {
    fn drop(&mut self) {
        if !self.ended {
            self.reset(reason::CANCELLED)
        }
    }
}

fn put_frame<M: Serialize + ?Sized>(
    into: &mut BytesMut,
    tag: Tag,
    message: &M,
) -> Result<(), FrameError> {
    let start = into.len();
    into.extend_from_slice(&[0, 0, 0, 0, tag as u8]);
    codec::append(message, into);
    let bytes = into.len() - start - HEAD_BYTES;
    let max = match tag {
        Tag::Open => OPEN_BYTES_MAX,
        Tag::Reply => REPLY_BYTES_MAX,
        _ => FRAME_BYTES_MAX,
    };
    if bytes > max {
        into.truncate(start);
        return Err(FrameError::TooLarge { bytes, max });
    }
    into[start..start + 4].copy_from_slice(&(bytes as u32).to_le_bytes());
    Ok(())
}

/// Checks the encoded request of a first frame with this payload: only its text may make it long.
pub(super) fn check_request(
    kind: u16,
    request: &[u8],
    payload_bytes: usize,
) -> Result<(), CallError> {
    if payload_bytes <= FRAME_BYTES_MAX {
        return Ok(());
    }
    let text_bytes = text_bytes(Kind::from_number(kind), request);
    TextTooLong::check(text_bytes)?;
    match payload_bytes - text_bytes {
        ..=FRAME_BYTES_MAX => Ok(()),
        bytes => Err(FrameError::TooLarge { bytes, max: FRAME_BYTES_MAX }.into()),
    }
}

/// Decodes a payload, which must be exactly one message.
pub(super) fn read<M: DeserializeOwned>(payload: &[u8]) -> Result<M, FrameError> {
    Ok(codec::decode(payload)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn frame<M: Serialize>(tag: Tag, message: &M) -> BytesMut {
        let mut bytes = BytesMut::new();
        put_frame(&mut bytes, tag, message).unwrap();
        bytes
    }

    #[test]
    fn frames_have_the_documented_layout() {
        let header = CallHeader {
            kind: 17,
            trace: TraceContext { trace: 1, span: 2 },
            deadline_ms: Some(300),
        };
        let mut bytes = frame(Tag::Open, &(header.clone(), 7u8));
        assert_eq!(bytes.as_ref(), [7, 0, 0, 0, 1, 17, 1, 2, 1, 0xac, 2, 7]);
        let (tag, payload) = split_frame(&mut bytes, FRAME_BYTES_MAX).unwrap().unwrap();
        assert_eq!((tag, read::<(CallHeader, u8)>(&payload)), (Tag::Open, Ok((header, 7))));
        assert!(bytes.is_empty());
    }

    #[test]
    fn partial_frames_are_not_returned() {
        let mut all = frame(Tag::Reply, &300u32);
        all.extend_from_slice(&frame(Tag::Done, &()));
        for cut in 0..all.len() {
            let mut bytes = BytesMut::from(&all[..cut]);
            let mut tags = Vec::new();
            while let Some((tag, _)) = split_frame(&mut bytes, FRAME_BYTES_MAX).unwrap() {
                tags.push(tag);
            }
            assert_eq!(tags, if cut < 7 { vec![] } else { vec![Tag::Reply] }, "after {cut} bytes");
        }
    }

    #[test]
    fn a_length_above_the_limit_is_rejected_immediately() {
        let mut bytes = BytesMut::from(&[0xff, 0xff, 0xff, 0xff, Tag::Item as u8][..]);
        let too_large = FrameError::TooLarge { bytes: u32::MAX as usize, max: REPLY_BYTES_MAX };
        assert_eq!(split_frame(&mut bytes, REPLY_BYTES_MAX), Err(too_large));
        assert!(bytes.capacity() < 1024);
        let mut written = BytesMut::from(&b"before"[..]);
        let big = vec![0u8; FRAME_BYTES_MAX];
        assert!(matches!(
            put_frame(&mut written, Tag::Item, &big),
            Err(FrameError::TooLarge { .. })
        ));
        assert!(put_frame(&mut BytesMut::new(), Tag::Reply, &big).is_ok());
        assert_eq!(written.as_ref(), b"before");
    }

    #[test]
    fn incomplete_requests_of_a_peer_share_a_budget() {
        let budget = Arc::new(Budget::default());
        let taken: Vec<Reserved> =
            std::iter::from_fn(|| budget.reserve(FRAME_BYTES_MAX).ok()).collect();
        assert_eq!(taken.len(), REQUESTS_BYTES_MAX / FRAME_BYTES_MAX);
        assert_eq!(budget.reserve(1).err(), Some(FrameError::TooMany));
        let long: Vec<Reserved> =
            std::iter::from_fn(|| budget.reserve(OPEN_BYTES_MAX).ok()).collect();
        assert_eq!(
            (long.len(), budget.reserve(OPEN_BYTES_MAX).err()),
            (4, Some(FrameError::TooManyLong))
        );
        drop((taken, long));
        assert!(budget.reserve(FRAME_BYTES_MAX).is_ok() && budget.reserve(OPEN_BYTES_MAX).is_ok());
    }

    #[test]
    fn unknown_tags_are_rejected() {
        let mut bytes = BytesMut::from(&[0, 0, 0, 0, 9][..]);
        assert_eq!(split_frame(&mut bytes, FRAME_BYTES_MAX), Err(FrameError::UnknownTag(9)));
    }

    #[test]
    fn trailing_bytes_are_rejected() {
        let mut bytes = frame(Tag::Item, &(300u32, 0u8));
        let (_, payload) = split_frame(&mut bytes, FRAME_BYTES_MAX).unwrap().unwrap();
        assert!(matches!(
            read::<u32>(&payload),
            Err(FrameError::Malformed(DecodeError::Trailing { count: 1, .. }))
        ));
    }
}
