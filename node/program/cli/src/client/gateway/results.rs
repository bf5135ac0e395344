//! Reads the result of a query from a response, row by row, so that a result of any size takes
//! little memory.

mod comment;
mod json;

use super::{Failure, Gateway};
use crate::client::{At, Results};
use anyhow::{Context, Result, anyhow, bail};
use async_trait::async_trait;
use beam_client::{Row, Shape};
use beam_rdf::read::{Allowance, Format, Options};
use bytes::{Buf, Bytes};
use futures::FutureExt;
use futures::future::{Fuse, LocalBoxFuture};
use reqwest::Response;
use reqwest::header::{CONTENT_ENCODING, CONTENT_TYPE, HeaderName, TRANSFER_ENCODING};
use std::io::{self, BufReader, Read};
use tokio::runtime::Handle;
use tokio::sync::mpsc::{Receiver, Sender, channel};

/// The rows that may wait for their output: enough to keep the parser and the printer busy.
const ROWS_WAITING_MAX: usize = 256;

/// What the parser finds. A complete result has a shape, its rows, and an end.
enum Part {
    Shape(Shape),
    Row(Row),
    /// Why rows may be missing.
    Notice(String),
    End,
    /// Why the result is incomplete.
    Broken(String),
}

/// A result that is being received.
pub struct Received {
    shape: Shape,
    at: At,
    parser: Parser,
    has_ended: bool,
    notice: Option<String>,
}

/// The thread that reads a response.
struct Parser {
    thread: Fuse<LocalBoxFuture<'static, ()>>,
    parts: Receiver<Part>,
}

impl Parser {
    async fn next(&mut self) -> Option<Part> {
        loop {
            tokio::select! { biased;
                part = self.parts.recv() => return part,
                () = &mut self.thread => {}
            }
        }
    }
}

/// Begins to read the result in the response to a query that has named `at`.
pub async fn receive(gateway: &Gateway, response: Response, at: At) -> Result<Received> {
    let header =
        |name: HeaderName| response.headers().get(name).and_then(|value| value.to_str().ok());
    let is_graph = match header(CONTENT_TYPE).and_then(|media_type| media_type.split(';').next()) {
        Some("application/sparql-results+json") => false,
        Some("application/n-triples") => true,
        _ => bail!(gateway.not_a_gateway()),
    };
    let is_compressed = header(CONTENT_ENCODING) == Some("zstd");
    let marks_its_end = response.content_length().is_some()
        || header(TRANSFER_ENCODING).is_some()
        || response.version() >= reqwest::Version::HTTP_2;
    if is_graph && !is_compressed && !marks_its_end {
        bail!(
            "the response does not mark its end, so a cut-off result would look complete: let the \
             proxy use HTTP/1.1"
        );
    }

    let body =
        Body { gateway: gateway.clone(), response, runtime: Handle::current(), rest: Bytes::new() };
    let (sender, parts) = channel(ROWS_WAITING_MAX);
    let parse_all = move || {
        let last = parse(body, is_graph, is_compressed, &sender)
            .map_or_else(|why| broken(&why), |()| Part::End);
        // Without a receiver, the output has failed, and that error is reported.
        drop(sender.blocking_send(last));
    };
    let env = gateway.env().clone();
    let mut parser =
        Parser { thread: async move { env.blocking(parse_all).await }.boxed_local().fuse(), parts };
    match parser.next().await {
        Some(Part::Shape(shape)) => {
            Ok(Received { shape, at, parser, has_ended: false, notice: None })
        }
        other => Err(incomplete(other)),
    }
}

#[async_trait(?Send)]
impl Results for Received {
    fn shape(&self) -> &Shape {
        &self.shape
    }

    /// A token may lack the right to name a version that is no longer the latest.
    fn at(&self) -> At {
        self.at.clone()
    }

    fn statistics(&self) -> Option<String> {
        None
    }

    async fn next(&mut self) -> Result<Option<Row>> {
        while !self.has_ended {
            match self.parser.next().await {
                Some(Part::Row(row)) => return Ok(Some(row)),
                Some(Part::Notice(notice)) => self.notice = Some(notice),
                Some(Part::End) => self.has_ended = true,
                other => return Err(incomplete(other)),
            }
        }
        Ok(None)
    }

    fn notice(&self) -> Option<String> {
        self.notice.clone()
    }
}

fn broken(why: &anyhow::Error) -> Part {
    Part::Broken(crate::exit::causes(why))
}

fn incomplete(last: Option<Part>) -> anyhow::Error {
    let why =
        if let Some(Part::Broken(why)) = last { why } else { "it has no valid form".to_owned() };
    let advice = "The query may have reached its limit of time or memory, or met a value that it \
                  cannot use: the log of the gateway has the cause";
    Failure::broken_off(format!("the result is incomplete: {why}. {advice}")).into()
}

fn parse(body: Body, is_graph: bool, is_compressed: bool, sender: &Sender<Part>) -> Result<()> {
    let text: Box<dyn Read + Send> =
        if is_compressed { Box::new(zstd::Decoder::new(body)?) } else { Box::new(body) };
    let mut send = |part| sender.blocking_send(part).ok().context("the result is no longer needed");
    if !is_graph {
        return json::read(BufReader::new(text), &mut send);
    }
    send(Part::Shape(Shape::Graph))?;
    let options = Options { keeps_labels: true, ..Options::default() };
    let (text, comment) = comment::noting(text);
    for quad in options.read_body(
        text,
        "result",
        Format::NTriples,
        0,
        Allowance::new(u64::MAX, u64::MAX),
    )? {
        let quad = quad.map_err(|error| anyhow!(error.message))?;
        send(Part::Row(quad.fact.map(Some).into()))?;
    }
    comment.get().map_or(Ok(()), |notice| send(Part::Notice(notice.clone())))
}

/// The body of a response, for a thread that may block.
struct Body {
    gateway: Gateway,
    response: Response,
    runtime: Handle,
    /// What is left of the last chunk.
    rest: Bytes,
}

impl Read for Body {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        while self.rest.is_empty() {
            let chunk = self.runtime.block_on(self.gateway.chunk(&mut self.response));
            let Some(chunk) = chunk.map_err(|failure| io::Error::other(failure.why))? else {
                break;
            };
            self.rest = chunk;
        }
        (&mut self.rest).reader().read(into)
    }
}
