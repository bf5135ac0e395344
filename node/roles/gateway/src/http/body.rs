//! Bodies of requests and responses.

use crate::http::problem::Problem;
use bytes::Bytes;
use futures::{Stream, StreamExt, TryStreamExt};
use http_body_util::combinators::{BoxBody, UnsyncBoxBody};
use http_body_util::{BodyExt, Full, StreamBody};
use hyper::body::{Body, Frame, SizeHint};
use hyper::header::{AsHeaderName, CONTENT_TYPE, HeaderValue};
use hyper::{HeaderMap, StatusCode};
use mime::Mime;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::task::{Context, Poll, ready};

/// Room for the headers of a result.
const HEADERS: usize = 12;

pub type Incoming = BoxBody<Bytes, hyper::Error>;
pub type Request = hyper::Request<Incoming>;

/// An error in its body aborts the response.
pub type Response = hyper::Response<UnsyncBoxBody<Bytes, Problem>>;

/// The body of a request, which notes when it has been read to its end.
pub struct Watched {
    pub body: hyper::body::Incoming,
    pub is_read: Arc<AtomicBool>,
}

impl Body for Watched {
    type Data = Bytes;
    type Error = hyper::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<hyper::Result<Frame<Bytes>>>> {
        let frame = ready!(Pin::new(&mut self.body).poll_frame(cx));
        self.is_read.store(frame.is_none() || self.body.is_end_stream(), Relaxed);
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

/// A response without a body.
pub fn empty(status: StatusCode) -> Response {
    let mut response = Response::default();
    *response.status_mut() = status;
    response
}

/// A response whose length is known.
pub fn whole(media_type: &'static str, content: impl Into<Bytes>) -> Response {
    typed(
        media_type,
        Response::new(Full::new(content.into()).map_err(|never| match never {}).boxed_unsync()),
    )
}

/// A response that is made as fast as the client reads it.
pub fn streamed(
    media_type: &'static str,
    chunks: impl Stream<Item = Result<Bytes, Problem>> + Send + 'static,
) -> Response {
    typed(media_type, Response::new(StreamBody::new(chunks.map_ok(Frame::data)).boxed_unsync()))
}

pub fn json(document: &serde_json::Value) -> Response {
    whole("application/json", format!("{document}\n"))
}

fn typed(media_type: &'static str, mut response: Response) -> Response {
    response.headers_mut().reserve(HEADERS);
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(media_type));
    response
}

/// The first value of a header. One that is not ASCII is returned as a replacement character, which
/// no header allows.
pub fn header(headers: &HeaderMap, name: impl AsHeaderName) -> Option<&str> {
    headers.get(name).map(|value| value.to_str().unwrap_or("\u{FFFD}"))
}

/// The media type of a request's body, if it names a valid one.
pub fn media_type(headers: &HeaderMap) -> Option<Mime> {
    header(headers, CONTENT_TYPE)?.parse().ok()
}

/// The limit of a body's size, before and after decompression.
#[derive(Clone, Copy)]
pub struct SizeLimit {
    pub bytes: u64,
    /// What to do with more.
    pub advice: &'static str,
}

impl SizeLimit {
    pub fn check(self, bytes: u64) -> Result<(), Problem> {
        if bytes <= self.bytes {
            return Ok(());
        }
        let reason = format!("the body exceeds the limit of {} bytes", self.bytes);
        Err(Problem::too_large(reason, self.advice))
    }
}

/// The chunks of a request's body. One that announces too many bytes is refused before it is read.
pub fn chunks(
    body: Incoming,
    limit: SizeLimit,
) -> Result<impl Stream<Item = Result<Bytes, Problem>> + Send + Unpin, Problem> {
    limit.check(body.size_hint().lower())?;
    let mut received = 0;
    Ok(body.into_data_stream().map(move |chunk| {
        let chunk = chunk
            .map_err(|error| Problem::invalid(format!("the body is not complete: {error}")))?;
        received += chunk.len() as u64;
        limit.check(received).map(|()| chunk)
    }))
}
