//! The bytes of one direction of a call: on a QUIC stream, or in memory if a node calls itself.

use super::frame::{FrameError, reason};
use super::pipe;
use bytes::{Bytes, BytesMut};
use futures::FutureExt;
use futures::future::OptionFuture;
use quinn::{ReadError, RecvStream, SendStream, VarInt, WriteError};
use std::pin::pin;
use std::task::{Context, Poll, ready};

/// The maximum number of chunks to read from quinn at once.
const CHUNKS: usize = 32;

pub(super) enum Input {
    Quic(RecvStream),
    Memory(pipe::Reader),
}

pub(super) enum Output {
    Quic(SendStream),
    /// A pipe in memory; none after the end.
    Memory(Option<pipe::Writer>),
}

/// A stream in memory.
pub(super) fn in_memory() -> (Output, Input) {
    let (writer, reader) = pipe::pipe();
    (Output::Memory(Some(writer)), Input::Memory(reader))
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
    pub fn poll_read(
        &mut self,
        cx: &mut Context<'_>,
        buffer: &mut BytesMut,
    ) -> Poll<Result<bool, FrameError>> {
        let stream = match self {
            Input::Quic(stream) => stream,
            Input::Memory(reader) => {
                let chunk = ready!(reader.poll_read(cx));
                return Poll::Ready(Ok(chunk.map(|chunk| buffer.unsplit(chunk.into())).is_some()));
            }
        };
        // On the stack: in a future, they would be copied with it and with each one around it.
        let mut chunks = [const { Bytes::new() }; CHUNKS];
        let count =
            ready!(pin!(stream.read_chunks(&mut chunks)).poll(cx)).map_err(
                |error| match error {
                    ReadError::Reset(why) => FrameError::Aborted(why),
                    ReadError::ConnectionLost(e) => FrameError::Lost(e),
                    ReadError::ClosedStream
                    | ReadError::IllegalOrderedRead
                    | ReadError::ZeroRttRejected => FrameError::Ended,
                },
            )?;
        chunks[..count.unwrap_or(0)].iter().for_each(|chunk| buffer.extend_from_slice(chunk));
        Poll::Ready(Ok(count.is_some()))
    }

    pub fn stop(&mut self, why: VarInt) {
        match self {
            // Fails only if the stream has already ended.
            Input::Quic(stream) => drop(stream.stop(why)),
            Input::Memory(reader) => reader.stop(),
        }
    }
}

impl Drop for Input {
    fn drop(&mut self) {
        if let Input::Quic(stream) = self {
            // Consumes an end of stream that has already arrived. Otherwise quinn would tell the
            // peer to stop.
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
                Err(WriteError::ClosedStream | WriteError::ZeroRttRejected) => {
                    Err(FrameError::Ended)
                }
            },
            Output::Memory(writer) => {
                let writer = writer.as_mut().ok_or(FrameError::Ended)?;
                let written = std::future::poll_fn(|cx| writer.poll_write(cx, bytes)).await;
                written.map_err(|pipe::Stopped| FrameError::Aborted(reason::CANCELLED))
            }
        }
    }

    pub fn finish(&mut self) -> Result<(), FrameError> {
        match self {
            Output::Quic(stream) => stream.finish().map_err(|_| FrameError::Ended),
            Output::Memory(writer) => writer.take().map(drop).ok_or(FrameError::Ended),
        }
    }

    pub fn reset(&mut self, why: VarInt) {
        match self {
            // Fails only if the stream has already ended.
            Output::Quic(stream) => drop(stream.reset(why)),
            Output::Memory(writer) => *writer = None,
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
            Output::Memory(writer) => {
                OptionFuture::from(writer.as_ref().map(pipe::Writer::stopped))
                    .map(drop)
                    .right_future()
            }
        }
    }
}
