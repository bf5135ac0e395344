//! The bytes of one direction of a call: on a QUIC stream, or in memory if a node calls itself.

use super::frame::{FrameError, reason};
use bytes::{Bytes, BytesMut};
use futures::FutureExt;
use quinn::{ReadError, RecvStream, SendStream, VarInt, WriteError};
use std::pin::pin;
use std::task::{Context, Poll, ready};
use tokio::sync::mpsc;

/// The maximum number of chunks to read from quinn at once.
const CHUNKS: usize = 32;

/// The writes that wait in memory for their reader.
const WRITES_MAX: usize = 8;

pub(super) enum Input {
    Quic(RecvStream),
    Memory(mpsc::Receiver<Bytes>),
}

pub(super) enum Output {
    Quic(SendStream),
    /// None after the end.
    Memory(Option<mpsc::Sender<Bytes>>),
}

/// A stream in memory. A reset looks like its end: the reader notices that the last frame is missing.
pub(super) fn pipe() -> (Output, Input) {
    let (sender, receiver) = mpsc::channel(WRITES_MAX);
    (Output::Memory(Some(sender)), Input::Memory(receiver))
}

impl From<RecvStream> for Input {
    fn from(stream: RecvStream) -> Input {
        Input::Quic(stream)
    }
}

impl From<SendStream> for Output {
    fn from(stream: SendStream) -> Output {
        Output::Quic(stream)
    }
}

impl Input {
    /// Appends what has arrived. False at the end.
    pub fn poll_read(&mut self, cx: &mut Context<'_>, buffer: &mut BytesMut) -> Poll<Result<bool, FrameError>> {
        let stream = match self {
            Input::Quic(stream) => stream,
            Input::Memory(receiver) => {
                let chunk = ready!(receiver.poll_recv(cx));
                return Poll::Ready(Ok(chunk.map(|chunk| buffer.unsplit(chunk.into())).is_some()));
            }
        };
        // On the stack: in a future, they would be copied with it and with each one around it.
        let mut chunks = [const { Bytes::new() }; CHUNKS];
        let count = ready!(pin!(stream.read_chunks(&mut chunks)).poll(cx)).map_err(|error| match error {
            ReadError::Reset(why) => FrameError::Aborted(why),
            ReadError::ConnectionLost(e) => FrameError::Lost(e),
            ReadError::ClosedStream | ReadError::IllegalOrderedRead | ReadError::ZeroRttRejected => FrameError::Ended,
        })?;
        chunks[..count.unwrap_or(0)].iter().for_each(|chunk| buffer.extend_from_slice(chunk));
        Poll::Ready(Ok(count.is_some()))
    }

    pub fn stop(&mut self, why: VarInt) {
        match self {
            // Fails only if the stream has already ended.
            Input::Quic(stream) => drop(stream.stop(why)),
            Input::Memory(receiver) => receiver.close(),
        }
    }
}

impl Drop for Input {
    fn drop(&mut self) {
        if let Input::Quic(stream) = self {
            // Consumes an end of stream that has already arrived. Otherwise quinn would tell the peer to stop.
            let _ = stream.read_chunk(1, true).now_or_never();
        }
    }
}

impl Output {
    /// Takes some of the bytes, without copying them. Cancel-safe.
    pub async fn write(&mut self, bytes: &mut Bytes) -> Result<(), FrameError> {
        match self {
            Output::Quic(stream) => match stream.write_chunks(std::slice::from_mut(bytes)).await {
                Ok(_) => Ok(()),
                Err(WriteError::Stopped(why)) => Err(FrameError::Aborted(why)),
                Err(WriteError::ConnectionLost(e)) => Err(FrameError::Lost(e)),
                Err(WriteError::ClosedStream | WriteError::ZeroRttRejected) => Err(FrameError::Ended),
            },
            Output::Memory(sender) => {
                let room = sender.as_ref().ok_or(FrameError::Ended)?.reserve().await;
                room.map(|room| room.send(std::mem::take(bytes))).map_err(|_| FrameError::Aborted(reason::CANCELLED))
            }
        }
    }

    pub fn finish(&mut self) -> Result<(), FrameError> {
        match self {
            Output::Quic(stream) => stream.finish().map_err(|_| FrameError::Ended),
            Output::Memory(sender) => sender.take().map(drop).ok_or(FrameError::Ended),
        }
    }

    pub fn reset(&mut self, why: VarInt) {
        match self {
            // Fails only if the stream has already ended.
            Output::Quic(stream) => drop(stream.reset(why)),
            Output::Memory(sender) => *sender = None,
        }
    }

    /// Resolves when the reader stops before the end, or the connection is lost.
    pub fn stopped(&self) -> impl Future<Output = ()> + Send + 'static {
        match self {
            Output::Quic(stream) => {
                let unless_complete = |stopped| async move {
                    if let Ok(None) = stopped {
                        std::future::pending().await
                    }
                };
                stream.stopped().then(unless_complete).left_future()
            }
            Output::Memory(sender) => {
                let sender = sender.clone();
                let closed = async move {
                    if let Some(sender) = sender {
                        sender.closed().await
                    }
                };
                closed.right_future()
            }
        }
    }
}
