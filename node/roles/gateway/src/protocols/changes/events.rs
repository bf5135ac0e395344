//! The feed as server-sent events.
//!
//! The rows of a change set fill one or more events, and only the last one has an id: the place
//! after it. So a client that reconnects gets an unfinished change set again, from its `TX`. A
//! client takes only whole events, so a stream that is cut off needs no mark, and HTTP/1.0 can
//! carry it.

use super::{CHUNK_BYTES, Feed, explain};
use crate::http::body::Response;
use crate::http::deliver::{self, Chunks};
use crate::http::encoding::{Coding, Encoder};
use crate::http::problem::Problem;
use crate::pipeline::audit::Record;
use crate::pipeline::exchange::Exchange;
use crate::quota::Permit;
use beam_client::{ChangeEvent, ChangePart, ChangeStream, ClientError, Place};
use beam_rdf::write::patch::PatchWriter;
use beam_wire::Code;
use beam_wire::env::Env;
use bytes::Bytes;
use futures::future::{BoxFuture, FutureExt};
use futures::stream::{self, StreamExt};
use hyper::StatusCode;
use hyper::header::HeaderValue;
use serde_json::json;
use std::fmt::Write;
use std::time::Duration;
use tokio::time::Instant;

pub const MEDIA_TYPE: &str = "text/event-stream";

/// The rows of one event, unless a single row is larger. The rest of 64 KiB is left for `TC` and
/// the id.
const EVENT_BYTES: usize = (64 << 10) - 256;

/// A quiet feed sends its place so often. That keeps the client's place young, and proxies from
/// closing the connection.
const HEARTBEAT: Duration = Duration::from_secs(15);

/// Clients reconnect after so many milliseconds. Their own default is 3 s.
const RETRY: &str = "retry: 500\n\n";

/// How long the head of the response waits for the first progress. Until then, a failure has its
/// own status.
const PROGRESS_WITHIN: Duration = Duration::from_secs(5);

/// Responds with the events of a feed.
///
/// An `EventSource` never reconnects after an error status. So a failure that will pass is reported
/// as an event, with status 200.
pub async fn respond(
    exchange: &Exchange<'_>,
    feed: Result<Feed, Problem>,
) -> Result<Response, Problem> {
    let begun = async { begin(exchange, feed?).await };
    let mut response = match begun.await {
        Err(problem) if problem.status == StatusCode::SERVICE_UNAVAILABLE => {
            let mut text = EventText::new();
            text.problem(&problem);
            let chunks = stream::iter([Ok(text.take().into()), Err(problem)]).boxed();
            deliver::respond_with_events(exchange, MEDIA_TYPE, chunks, ())?
        }
        response => response?,
    };
    response.headers_mut().insert("x-accel-buffering", HeaderValue::from_static("no"));
    Ok(response)
}

async fn begin(exchange: &Exchange<'_>, feed: Feed) -> Result<Response, Problem> {
    let Feed { changes, newest, permit, download } = feed;
    let coding = Coding::accepted(&exchange.head.headers);
    let env = exchange.env();
    let mut events = Events {
        env: env.clone(),
        changes,
        download,
        snapshot_until: env.now() + exchange.caller.limits.transfer_timeout,
        text: EventText::new(),
        encoder: coding.encoder()?,
        heartbeat_at: env.now() + HEARTBEAT,
        ending: ending(exchange),
        record: exchange.record.clone(),
    };

    // A place that is too old shows only when the api node reads on from there.
    let progress = async {
        let mut first = None;
        loop {
            let event = events.changes.next().await.map_err(explain)?;
            let has_progressed = match &event {
                ChangeEvent::Reached(place) => {
                    place.version >= newest || *first.get_or_insert(place.version) != place.version
                }
                ChangeEvent::Part(_) | ChangeEvent::Interrupted => true,
                _ => false,
            };
            events.add(event);
            if has_progressed {
                return Ok::<(), Problem>(());
            }
        }
    };
    env.timeout(PROGRESS_WITHIN, progress).await.unwrap_or(Ok(()))?;
    Ok(coding.label(deliver::respond_with_events(
        exchange,
        MEDIA_TYPE,
        events.into_chunks(),
        permit,
    )?))
}

/// Why a stream ends.
enum End {
    /// The gateway stops, so the client is to continue at another one.
    Drain,
    Failure(Problem),
}

/// Waits until the gateway stops, or the request is ended.
fn ending(exchange: &Exchange<'_>) -> BoxFuture<'static, End> {
    let (drain, ticket) = (exchange.gateway.drain.clone(), exchange.ticket.clone());
    Box::pin(async move {
        tokio::select! { biased;
            problem = ticket.ended() => End::Failure(problem),
            () = drain.begun() => End::Drain,
        }
    })
}

/// A stream that is being sent.
struct Events {
    env: Env,
    changes: ChangeStream,
    /// Held until the snapshot is complete.
    download: Option<Permit>,
    snapshot_until: Instant,
    text: EventText,
    encoder: Encoder,
    heartbeat_at: Instant,
    ending: BoxFuture<'static, End>,
    record: Record,
}

impl Events {
    fn into_chunks(self) -> Chunks {
        let steps = stream::unfold(Some(self), |events| async move {
            let mut events = events?;
            let end = events.fill().await.err();
            if let Some(end) = &end {
                events.finish(end);
            }

            events.record.rows(events.text.rows);
            let chunk = events.encoder.encode(events.text.take(), end.is_some()).map(Bytes::from);
            let (failure, rest) = match end {
                None => (None, Some(events)),
                Some(End::Drain) => (None, None),
                Some(End::Failure(problem)) => (Some(Err(problem)), None),
            };
            Some((stream::iter([chunk].into_iter().chain(failure)), rest))
        });
        steps.flatten().boxed()
    }

    /// Waits until there is something to send, and adds all else that is at hand: small versions
    /// share one write.
    async fn fill(&mut self) -> Result<(), End> {
        // Changes may be at hand for a long time, and other requests need this thread, too.
        tokio::task::yield_now().await;
        while self.text.is_empty() {
            tokio::select! { biased;
                end = &mut self.ending => return Err(end),
                () = self.env.sleep_until(self.snapshot_until), if self.download.is_some() => {
                    return Err(too_slow())
                }
                () = self.env.sleep_until(self.heartbeat_at) => self.text.heartbeat(),
                event = self.changes.next() => self.add(event.map_err(failure)?),
            }
        }
        while self.text.patch.text.len() < CHUNK_BYTES
            && let Some(event) = self.changes.next().now_or_never()
        {
            self.add(event.map_err(failure)?);
        }
        self.heartbeat_at = self.env.now() + HEARTBEAT;
        Ok(())
    }

    fn add(&mut self, event: ChangeEvent) {
        match event {
            ChangeEvent::Part(part) => {
                self.download.take_if(|_| part.end.is_some());
                self.text.part(&part);
            }
            ChangeEvent::Interrupted => self.text.abort(),
            ChangeEvent::Reached(place) => self.text.reached(place),
            _ => {}
        }
    }

    fn finish(&mut self, end: &End) {
        self.text.heartbeat();
        match end {
            End::Drain => self.text.problem(&Problem::of_code(
                Code::Unavailable,
                "the gateway is stopping: reconnect",
            )),
            End::Failure(problem) => self.text.problem(problem),
        }
    }
}

fn too_slow() -> End {
    let detail = "the snapshot has taken longer than --transfer-timeout: read it faster, or name \
                  fewer graphs";
    End::Failure(Problem::new(StatusCode::REQUEST_TIMEOUT, "request_timeout", detail))
}

fn failure(error: ClientError) -> End {
    End::Failure(explain(error))
}

/// Whole events that are not sent yet.
struct EventText {
    patch: PatchWriter,
    /// The place up to which all changes were written. None within a change set.
    place: Option<Place>,
    has_id: bool,
    /// All changes so far.
    rows: u64,
}

impl EventText {
    fn new() -> EventText {
        let mut patch = PatchWriter::with_line_prefix("data: ");
        patch.text.push_str(RETRY);
        EventText { patch, place: None, has_id: false, rows: 0 }
    }

    fn is_empty(&self) -> bool {
        self.patch.text.is_empty()
    }

    fn take(&mut self) -> Vec<u8> {
        std::mem::take(&mut self.patch.text).into_bytes()
    }

    fn part(&mut self, part: &ChangePart) {
        let mut event_begins = self.patch.text.len();
        if part.is_first {
            self.patch.begin_change_set(part.kind, part.version);
        }
        for change in &part.changes {
            let row_begins = self.patch.text.len();
            self.patch.row(change);
            if self.patch.text.len() - event_begins > EVENT_BYTES && row_begins > event_begins {
                self.patch.text.insert(row_begins, '\n');
                event_begins = row_begins + 1;
            }
        }
        self.rows += part.changes.len() as u64;

        self.place = part.end;
        if let Some(place) = part.end {
            self.patch.commit();
            self.end_with_id(place);
        } else if self.patch.text.len() > event_begins {
            self.patch.text.push('\n');
        }
    }

    fn abort(&mut self) {
        self.patch.abort();
        self.patch.text.push('\n');
    }

    /// The first place is sent at once. Without it, a client that has asked for the present would
    /// reconnect at a later present.
    fn reached(&mut self, place: Place) {
        self.place = Some(place);
        if !self.has_id {
            self.heartbeat();
        }
    }

    /// Some clients ignore the id of an event without data, so the place is also its data.
    fn heartbeat(&mut self) {
        let Some(place) = self.place else { return self.patch.text.push_str(":\n\n") };
        writeln!(self.patch.text, "event: place\ndata: {place}").expect("strings grow");
        self.end_with_id(place);
    }

    fn end_with_id(&mut self, place: Place) {
        self.has_id = true;
        writeln!(self.patch.text, "id: {place}\n").expect("strings grow");
    }

    fn problem(&mut self, problem: &Problem) {
        let document = json!({
            "status": problem.status.as_u16(),
            "code": problem.cause(),
            "detail": problem.to_string(),
        });
        writeln!(self.patch.text, "event: problem\ndata: {document}\n").expect("strings grow");
    }
}
