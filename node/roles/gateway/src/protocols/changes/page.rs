//! The feed as pages of RDF Patch, each with a link to the next.
//!
//! A page has only whole change sets. Its head names the place after them, so it is gathered in
//! memory first. A change set that is too large for that is a page of its own, and is streamed: if
//! it breaks off, the response is aborted.

use super::{CHUNK_BYTES, Feed, explain};
use crate::drain::Drain;
use crate::http::body::Response;
use crate::http::deliver::{self, Chunks};
use crate::http::encoding::{Coding, Encoder};
use crate::http::problem::Problem;
use crate::pipeline::audit::Record;
use crate::pipeline::exchange::Exchange;
use crate::pipeline::read::Session;
use beam_client::{ChangeEvent, ChangePart, ChangeStream, Place};
use beam_rdf::write::patch::PatchWriter;
use beam_wire::env::Env;
use beam_wire::{Code, Version};
use bytes::Bytes;
use futures::stream::{self, StreamExt};
use hyper::header::{HeaderValue, LINK};
use std::time::Duration;
use tokio::time::Instant;

pub const MEDIA_TYPE: &str = "application/rdf-patch";

/// A page ends with the change set that brings it to this size. Each page opens a stream of its
/// own, which takes a few round trips.
const PAGE_BYTES: usize = 1 << 20;

/// No more is gathered. The change set that exceeds this begins the next page, or is streamed.
const GATHERED_BYTES_MAX: usize = 2 * PAGE_BYTES;

/// Responds with the next page of a feed.
pub async fn respond(exchange: &Exchange<'_>, feed: Feed) -> Result<Response, Problem> {
    let Feed { mut changes, newest, permit, download } = feed;
    let session = Session::of(exchange)?;
    let mut page = Page::default();
    let gathered = page.gather(exchange, &mut changes, newest, &exchange.gateway.drain).await?;
    // The change that has ended the wait may be younger than the last check.
    exchange.confirm_rights().await?;
    let (place, rest) = match gathered {
        Gathered::Whole(place) => {
            page.drop_open_change_set();
            (place, None)
        }
        Gathered::Beginning(version) => {
            (changes.place_after(version).await.map_err(explain)?, Some(changes))
        }
    };
    exchange.record.rows(page.rows);

    let coding = Coding::accepted(&exchange.head.headers);
    let response = if rest.is_none() && page.patch.text.len() <= CHUNK_BYTES {
        coding.respond(MEDIA_TYPE, page.patch.text.into_bytes())?
    } else {
        let sending = Sending {
            env: exchange.env().clone(),
            deadline: exchange.env().now() + exchange.caller.limits.transfer_timeout,
            page,
            sent_bytes: 0,
            rest,
            encoder: coding.encoder()?,
            record: exchange.record.clone(),
        };
        coding.label(
            deliver::respond(exchange, MEDIA_TYPE, sending.into_chunks(), (permit, download))
                .await?,
        )
    };

    let mut response = session.label(response, place.version);
    let value = |text: String| {
        HeaderValue::try_from(text).expect("places and encoded parameters are ASCII")
    };
    response.headers_mut().insert(LINK, value(link(exchange, place)));
    response.headers_mut().insert("beam-place", value(place.to_string()));
    response.headers_mut().insert("beam-latest", value(newest.max(place.version).to_string()));
    Ok(response)
}

/// The link is relative, so it holds behind any proxy, and at any gateway.
fn link(exchange: &Exchange<'_>, place: Place) -> String {
    let mut query = url::form_urlencoded::Serializer::new(String::new());
    query.append_pair("after", &place.to_string());
    for name in super::PARAMETERS.into_iter().filter(|name| *name != "after") {
        query.extend_pairs(exchange.parameters.all(name).map(|value| (name, value)));
    }
    let path = if exchange.path().ends_with('/') { "./" } else { "changes" };
    format!("<{path}?{}>; rel=\"next\"", query.finish())
}

/// How long a request without changes waits for one.
fn wait(exchange: &Exchange<'_>) -> Result<Duration, Problem> {
    let Some(text) = exchange.parameters.one("wait")? else { return Ok(Duration::ZERO) };
    match text.parse().map(Duration::try_from_secs_f64) {
        Ok(Ok(asked)) => Ok(asked.min(exchange.timeout()?)),
        _ => Err(Problem::invalid(format!("`wait` must be a number of seconds, not {text:?}"))),
    }
}

/// How a page ends.
enum Gathered {
    /// At this place, after the whole change sets that were gathered.
    Whole(Place),
    /// With the change set of this version, whose beginning is all that was gathered.
    Beginning(Version),
}

#[derive(Default)]
struct Page {
    patch: PatchWriter,
    rows: u64,
    /// The bytes and the rows of the whole change sets.
    whole_bytes: usize,
    whole_rows: u64,
    /// The version of the change set that follows them.
    open: Option<Version>,
    /// The place after them. None before the api node has answered, and during a snapshot.
    place: Option<Place>,
}

impl Page {
    /// Reads changes until the page is full, or has reached the `newest` version.
    async fn gather(
        &mut self,
        exchange: &Exchange<'_>,
        changes: &mut ChangeStream,
        newest: Version,
        drain: &Drain,
    ) -> Result<Gathered, Problem> {
        let env = exchange.env();
        let timeout = exchange.timeout()?;
        let wait_until = env.now() + wait(exchange)?;
        let deadline = env.now() + timeout;
        let start = changes.place().map(|place| place.version.index);

        loop {
            let is_current = self.place.is_some_and(|place| place.version >= newest);
            let is_enough = self.whole_bytes >= PAGE_BYTES || (is_current && self.whole_bytes > 0);
            if is_enough || self.patch.text.len() > GATHERED_BYTES_MAX {
                break;
            }
            let is_waiting = is_current && self.open.is_none();
            tokio::select! { biased;
                () = drain.begun(), if is_waiting => break,
                () = std::future::ready(()), if is_waiting && env.now() >= wait_until => break,
                event = changes.next() => self.add(event.map_err(explain)?),
                () = env.sleep_until(if is_waiting { wait_until } else { deadline }) => break,
            }
        }

        let has_progressed =
            |place: &Place| place.version >= newest || Some(place.version.index) != start;
        match (self.open.filter(|_| self.whole_bytes == 0), self.place.filter(has_progressed)) {
            (Some(version), _) => Ok(Gathered::Beginning(version)),
            (None, Some(place)) => Ok(Gathered::Whole(place)),
            (None, None) => {
                let detail = format!(
                    "the next changes were not read within {} s: retry",
                    timeout.as_secs_f64()
                );
                Err(Problem::of_code(Code::Unavailable, detail))
            }
        }
    }

    fn add(&mut self, event: ChangeEvent) {
        match event {
            ChangeEvent::Part(part) => self.add_part(&part),
            ChangeEvent::Interrupted => self.drop_open_change_set(),
            ChangeEvent::Reached(place) => self.place = Some(place),
            _ => {}
        }
    }

    fn add_part(&mut self, part: &ChangePart) {
        if part.is_first {
            self.patch.begin_change_set(part.kind, part.version);
            self.open = Some(part.version);
        }
        part.changes.iter().for_each(|change| self.patch.row(change));
        self.rows += part.changes.len() as u64;
        if part.end.is_some() {
            self.patch.commit();
            self.whole_bytes = self.patch.text.len();
            self.whole_rows = self.rows;
            self.open = None;
            self.place = part.end;
        }
    }

    fn drop_open_change_set(&mut self) {
        self.patch.text.truncate(self.whole_bytes);
        self.rows = self.whole_rows;
        self.open = None;
    }
}

/// A page that is sent in chunks.
struct Sending {
    env: Env,
    deadline: Instant,
    page: Page,
    /// So much of the page's text is sent.
    sent_bytes: usize,
    /// The source of the open change set; none after its end.
    rest: Option<ChangeStream>,
    encoder: Encoder,
    record: Record,
}

impl Sending {
    fn into_chunks(self) -> Chunks {
        let chunks = stream::try_unfold(Some(self), |sending| async move {
            let Some(mut sending) = sending else { return Ok(None) };
            // Changes may be at hand for a long time, and other requests need this thread, too.
            tokio::task::yield_now().await;
            let chunk = sending.next_text().await?;
            let is_last =
                sending.rest.is_none() && sending.sent_bytes == sending.page.patch.text.len();
            let chunk = Bytes::from(sending.encoder.encode(chunk, is_last)?);
            Ok(Some((chunk, (!is_last).then_some(sending))))
        });
        chunks.boxed()
    }

    async fn next_text(&mut self) -> Result<Vec<u8>, Problem> {
        if self.sent_bytes == self.page.patch.text.len() {
            self.page.patch.text.clear();
            self.sent_bytes = 0;
            while self.page.patch.text.is_empty() {
                self.read_part().await?;
            }
        }
        let unsent = &self.page.patch.text.as_bytes()[self.sent_bytes..];
        let chunk = unsent[..unsent.len().min(CHUNK_BYTES)].to_vec();
        self.sent_bytes += chunk.len();
        Ok(chunk)
    }

    async fn read_part(&mut self) -> Result<(), Problem> {
        let changes = self.rest.as_mut().expect("the last chunk has ended the stream");
        let event = self.env.timeout_at(self.deadline, changes.next()).await;
        let event = event.ok().filter(|_| self.env.now() < self.deadline);
        let event = event.ok_or_else(|| {
            Problem::of_code(Code::Deadline, "the page took longer than a transfer may")
        })?;
        let ChangeEvent::Part(part) = event.map_err(explain)? else {
            return Err(Problem::of_code(
                Code::Unavailable,
                "the api node has failed within a change set",
            ));
        };

        self.page.add_part(&part);
        self.record.rows(self.page.rows);
        self.rest.take_if(|_| part.end.is_some());
        Ok(())
    }
}
