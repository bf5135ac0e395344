//! Sends a response of any size so that its client can tell whether it has all of it.
//!
//! HTTP/1.1 and HTTP/2 mark the end of a body, so it is streamed. In HTTP/1.0, which nginx speaks
//! to its upstreams by default, a body of unknown length ends when the connection does, whatever
//! the cause. There, it is written to a temporary file first, and sent with its length.
//!
//! hyper does not poll a body that its client does not read. So a task of its own feeds the body,
//! and gives up on such a client.

use crate::http::body::{Response, streamed};
use crate::http::problem::Problem;
use crate::pipeline::exchange::Exchange;
use crate::pipeline::reserve::TemporaryFile;
use beam_control::telemetry::calls::OK;
use beam_wire::Code;
use beam_wire::env::Env;
use bytes::Bytes;
use futures::TryFutureExt;
use futures::stream::{self, BoxStream, StreamExt, TryStreamExt};
use hyper::header::CONTENT_LENGTH;
use hyper::{Method, StatusCode, Version};
use std::fs::File;
use std::io::{self, Write};
use std::os::unix::fs::FileExt;
use std::sync::Arc;
use tokio::sync::mpsc;

/// What is read from a temporary file at once.
const READ_BYTES: u64 = 128 << 10;

/// The chunks of a body. After an error there are none.
pub type Chunks = BoxStream<'static, Result<Bytes, Problem>>;

/// Responds with these chunks. `held` is dropped when the last one is on its way, or the response
/// has failed.
pub async fn respond(
    exchange: &Exchange<'_>,
    media_type: &'static str,
    chunks: Chunks,
    held: impl Send + 'static,
) -> Result<Response, Problem> {
    if exchange.head.method == Method::HEAD {
        return Ok(streamed(media_type, stream::empty()));
    }
    if exchange.head.version != Version::HTTP_10 {
        return Ok(streamed(media_type, watched(exchange, chunks, held, OnError::Abort)?));
    }
    let mut spooled = exchange.spooled_result();
    let (file, bytes) = spool(exchange, chunks, &mut spooled).await?;
    let chunks = read(exchange.env(), file, bytes);
    let mut response =
        streamed(media_type, watched(exchange, chunks, (held, spooled), OnError::Abort)?);
    response.headers_mut().insert(CONTENT_LENGTH, bytes.into());
    Ok(response)
}

/// As [`respond`], for server-sent events. They are streamed in every version of HTTP, because they
/// have no end to mark. The chunk before an error must report it to the client.
pub fn respond_with_events(
    exchange: &Exchange<'_>,
    media_type: &'static str,
    chunks: Chunks,
    held: impl Send + 'static,
) -> Result<Response, Problem> {
    if exchange.head.method == Method::HEAD {
        return Ok(streamed(media_type, stream::empty()));
    }
    Ok(streamed(media_type, watched(exchange, chunks, held, OnError::End)?))
}

/// What an error among the chunks does to the response.
#[derive(Clone, Copy, PartialEq, Eq)]
enum OnError {
    Abort,
    /// An abort could lose the chunk that has reported the error.
    End,
}

/// The same chunks. They end with an error if the client takes none for as long as its time limit,
/// or if the request is ended.
fn watched(
    exchange: &Exchange<'_>,
    mut chunks: Chunks,
    held: impl Send + 'static,
    on_error: OnError,
) -> Result<Chunks, Problem> {
    let (env, patience) =
        (exchange.env().clone(), exchange.timeout()?.min(exchange.caller.limits.transfer_timeout));
    let (errors, route, is_hasty) =
        (exchange.gateway.monitor.errors.clone(), exchange.route.family.name, exchange.is_hasty());
    let busy = (exchange.connection.busy(), exchange.connection.protect());
    let (record, ticket) = (exchange.record.clone(), exchange.ticket.clone());
    // None is the end. A channel that closes without it has been given up.
    let (sender, receiver) = mpsc::channel::<Option<Bytes>>(1);
    let feeding = async move {
        let send = |chunk| {
            let sending = env.timeout(patience, sender.send(chunk));
            sending.map_ok(|sent| sent.is_ok()).map_err(|_| {
                let detail =
                    format!("its client has read nothing for {} s", patience.as_secs_f64());
                (
                    Problem::new(StatusCode::REQUEST_TIMEOUT, "request_timeout", detail),
                    OnError::Abort,
                )
            })
        };
        // The result says whether the client is still there.
        let sending_all = async {
            while let Some(chunk) =
                chunks.try_next().await.map_err(|problem| (problem, on_error))?
            {
                if !send(Some(chunk)).await? {
                    return Ok(false);
                }
            }
            Ok(true)
        };
        let sent = tokio::select! { biased;
            // Events report the end of their request by themselves.
            problem = ticket.ended(), if on_error == OnError::Abort => Err((problem, on_error)),
            sent = sending_all => sent,
        };

        // The client may send its next request as soon as it sees the end.
        drop((held, ticket, chunks));
        let ended = match sent {
            Ok(true) => {
                record.ended(OK);
                send(None).await
            }
            other => other,
        };
        let Err((problem, on_error)) = ended else { return };
        tracing::warn!("a response is aborted: {problem}");
        let cause = problem.of_hasty_client(is_hasty).cause();
        errors.count_abort(route, cause);
        record.ended(cause);
        if on_error == OnError::End {
            // A client that has left, or that reads nothing, needs no end.
            let _ = env.timeout(patience, sender.send(None)).await;
        }
        drop(busy);
    };
    let task = exchange.env().tasks().serve("http.response", feeding);
    let body = stream::try_unfold((receiver, task), |(mut receiver, task)| async move {
        let aborted = || Problem::of_code(Code::Unavailable, "the response is aborted");
        let next = receiver.recv().await.ok_or_else(aborted)?;
        Ok(next.map(|chunk| (chunk, (receiver, task))))
    });
    Ok(body.boxed())
}

/// Writes all chunks to a file without a name, which is gone when it is closed. Returns that, and
/// its size.
async fn spool(
    exchange: &Exchange<'_>,
    mut chunks: Chunks,
    spooled: &mut TemporaryFile,
) -> Result<(Arc<File>, u64), Problem> {
    let env = exchange.env();
    let file = Arc::new(env.blocking(tempfile::tempfile).await.map_err(no_file)?);
    let mut bytes = 0;
    while let Some(chunk) = chunks.try_next().await? {
        bytes += chunk.len() as u64;
        spooled.grow_to(bytes)?;
        let file = file.clone();
        env.blocking(move || (&*file).write_all(&chunk)).await.map_err(no_file)?;
    }
    Ok((file, bytes))
}

fn read(env: &Env, file: Arc<File>, bytes: u64) -> Chunks {
    let env = env.clone();
    let chunk_at = move |offset: u64| {
        let (env, file) = (env.clone(), file.clone());
        let reading = move || {
            let mut chunk = vec![0; READ_BYTES.min(bytes - offset) as usize];
            file.read_exact_at(&mut chunk, offset).map(|()| Bytes::from(chunk))
        };
        async move { env.blocking(reading).await.map_err(no_file) }
    };
    stream::iter((0..bytes).step_by(READ_BYTES as usize)).then(chunk_at).boxed()
}

fn no_file(error: io::Error) -> Problem {
    let detail = format!(
        "a large result for HTTP/1.0 needs a temporary file, and that failed: {error}. Make room \
         in the gateway's TMPDIR, or use HTTP/1.1 (in nginx: `proxy_http_version 1.1`)"
    );
    Problem::of_code(Code::Storage, detail)
}
