//! A result as the body of a response: serialized and compressed chunk by chunk, as fast as the
//! client reads.

use crate::http::body::Response;
use crate::http::encoding::Coding;
use crate::http::negotiate::Syntax;
use crate::http::notice::{Room, with_notice, with_trailer};
use crate::http::problem::Problem;
use crate::http::{deliver, negotiate};
use crate::pipeline::audit::Record;
use crate::pipeline::exchange::Exchange;
use crate::protocols::rdf4j::Window;
use crate::protocols::tags::Case;
use crate::rights::Right;
use beam_client::{Answer, DEFAULT_GRAPH, Notice, Row, Shape};
use beam_engine::QUAD_COLUMNS;
use beam_rdf::format::Format;
use beam_rdf::write;
use beam_rdf::write::{BinaryRdf, RdfJson, Rows, Thrift, Triples, WriteError};
use beam_wire::{Term, Version};
use bytes::Bytes;
use futures::stream::{self, StreamExt};
use std::collections::BTreeMap;
use std::io::{self, BufWriter, Write};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

/// The text in one chunk. A shorter result is sent whole, with its length, and its errors have
/// their own status.
const CHUNK_BYTES: usize = 128 << 10;

/// Responds in the format that the request prefers. `held` is kept until the end.
pub async fn respond(
    exchange: &Exchange<'_>,
    mut answer: Answer,
    held: impl Send + 'static,
) -> Result<Response, Problem> {
    let text = Text::default();
    let (media_type, serializer) = match answer.shape().clone() {
        Shape::Boolean(value) => {
            let (media_type, format) = negotiate::boolean(exchange)?;
            let mut content = match format {
                Some(format) => write::boolean(format, Vec::new(), value)?,
                None => value.to_string().into(),
            };
            let room = Room::of(exchange, media_type)?;
            // A notice comes with the end of the answer.
            answer.has_next().await?;
            answer.notice().inspect(|notice| room.add(notice, &mut content));
            let response = Coding::accepted(&exchange.head.headers).respond(media_type, content)?;
            return Ok(with_notice(response, answer.notice()));
        }
        Shape::Solutions { variables } if variables == QUAD_COLUMNS => {
            let (media_type, syntax) = negotiate::triples(exchange)?;
            let facts = Box::new(start_rdf(exchange, syntax, answer.version(), &text).await?);
            (
                media_type,
                Serializer::Constructed {
                    facts,
                    has_graphs: syntax.has_graphs() && syntax != Syntax::RdfJson,
                },
            )
        }
        Shape::Solutions { variables } => {
            let (media_type, format) = negotiate::rows(exchange)?;
            (
                media_type,
                Serializer::Rows(Box::new(Rows::start(format, text.output(), &variables)?)),
            )
        }
        Shape::Graph => {
            let (media_type, syntax) = negotiate::triples(exchange)?;
            (media_type, start_rdf(exchange, syntax, answer.version(), &text).await?)
        }
    };
    send(exchange, media_type, Chunks::new(exchange, media_type, answer, serializer, text)?, held)
        .await
}

/// Responds with the facts of all graphs. Each row has a subject, a predicate, an object, and a
/// graph unless it is the default graph.
pub async fn respond_with_quads(
    exchange: &Exchange<'_>,
    answer: Answer,
    held: impl Send + 'static,
) -> Result<Response, Problem> {
    respond_with_facts(exchange, negotiate::dataset(exchange)?, answer, held).await
}

/// Responds with a few rows that the gateway has made.
pub fn table<const N: usize>(
    exchange: &Exchange<'_>,
    variables: [&str; N],
    rows: impl Iterator<Item = [Term; N]>,
) -> Result<Response, Problem> {
    let (media_type, format) = negotiate::rows(exchange)?;
    let text = Text::default();
    let serializer = Serializer::Rows(Box::new(Rows::start(
        format,
        text.output(),
        &variables.map(str::to_owned),
    )?));
    send_whole(exchange, media_type, serializer, &text, rows)
}

/// Responds with a few triples that the gateway has made.
pub fn graph(exchange: &Exchange<'_>, triples: Vec<[Term; 3]>) -> Result<Response, Problem> {
    let (media_type, syntax) = negotiate::triples(exchange)?;
    let text = Text::default();
    send_whole(
        exchange,
        media_type,
        Serializer::of_facts(syntax, BTreeMap::new(), &text)?,
        &text,
        triples.into_iter(),
    )
}

/// Responds with facts, in a syntax that the caller has negotiated. `held` is kept until the
/// response has ended.
pub async fn respond_with_facts(
    exchange: &Exchange<'_>,
    (media_type, syntax): (&'static str, Syntax),
    answer: Answer,
    held: impl Send + 'static,
) -> Result<Response, Problem> {
    let text = Text::default();
    let serializer = start_rdf(exchange, syntax, answer.version(), &text).await?;
    send(exchange, media_type, Chunks::new(exchange, media_type, answer, serializer, text)?, held)
        .await
}

/// A document with the prefixes of the database, if its format has prefixes and the caller may see
/// them.
async fn start_rdf(
    exchange: &Exchange<'_>,
    syntax: Syntax,
    version: Version,
    text: &Text,
) -> Result<Serializer, Problem> {
    let has_prefixes = matches!(
        syntax,
        Syntax::Binary
            | Syntax::Thrift
            | Syntax::Text(Format::Turtle | Format::TriG | Format::RdfXml)
    );
    let prefixes = match has_prefixes && exchange.caller.has(Right::ReadPrefixes) {
        true => exchange.known.settings(&exchange.client()?, version).await?.prefixes.clone(),
        false => BTreeMap::new(),
    };
    Ok(Serializer::of_facts(syntax, prefixes, text)?)
}

fn send_whole<const N: usize>(
    exchange: &Exchange<'_>,
    media_type: &'static str,
    mut serializer: Serializer,
    text: &Text,
    rows: impl Iterator<Item = [Term; N]>,
) -> Result<Response, Problem> {
    for row in rows {
        serializer.write(&mut row.map(Some))?;
    }
    serializer.finish()?;
    Coding::accepted(&exchange.head.headers).respond(media_type, std::mem::take(&mut text.bytes()))
}

async fn send(
    exchange: &Exchange<'_>,
    media_type: &'static str,
    mut chunks: Chunks,
    held: impl Send + 'static,
) -> Result<Response, Problem> {
    let coding = Coding::accepted(&exchange.head.headers);
    let first = chunks.next().await?;
    if chunks.has_ended() {
        return Ok(with_notice(coding.respond(media_type, first)?, chunks.notice.get()));
    }
    let notice = chunks.notice.clone();
    let mut encoder = coding.encoder()?;
    let first = Bytes::from(encoder.encode(first, false)?);
    let rest = stream::try_unfold((chunks, encoder), |(mut chunks, mut encoder)| async move {
        if chunks.has_ended() {
            return Ok(None);
        }
        // Rows may be at hand for a long time, and other requests need this thread, too.
        tokio::task::yield_now().await;
        let chunk = chunks.next().await?;
        Ok(Some((encoder.encode(chunk, chunks.has_ended())?.into(), (chunks, encoder))))
    });
    let chunks = stream::iter([Ok(first)]).chain(rest).boxed();
    let response =
        coding.label(Box::pin(deliver::respond(exchange, media_type, chunks, held)).await?);
    // A response for HTTP/1.0 has been written to its end by now.
    Ok(with_trailer(exchange, with_notice(response, notice.get()), notice))
}

struct Chunks {
    answer: Answer,
    window: Window,
    case: Case,
    /// The serializer; none after the last row.
    serializer: Option<Serializer>,
    text: Text,
    rows: u64,
    record: Record,
    room: Room,
    /// Set after the last row.
    notice: Arc<OnceLock<Notice>>,
}

impl Chunks {
    fn new(
        exchange: &Exchange<'_>,
        media_type: &str,
        answer: Answer,
        serializer: Serializer,
        text: Text,
    ) -> Result<Chunks, Problem> {
        let (window, case) = (Window::of(exchange)?, Case::of(exchange, answer.version()));
        Ok(Chunks {
            answer,
            window,
            case,
            serializer: Some(serializer),
            text,
            rows: 0,
            record: exchange.record.clone(),
            room: Room::of(exchange, media_type)?,
            notice: Arc::default(),
        })
    }

    async fn next(&mut self) -> Result<Vec<u8>, Problem> {
        // All rows of a chunk are decoded into this one.
        let mut row = Row::new();
        self.text.bytes().reserve(if self.rows > 0 { CHUNK_BYTES + CHUNK_BYTES / 8 } else { 0 });
        while let Some(serializer) =
            self.serializer.as_mut().filter(|_| self.text.bytes().len() < CHUNK_BYTES)
        {
            if self.window.next_into(&mut self.answer, &mut row).await? {
                self.case.apply(&mut row).await?;
                serializer.write(&mut row)?;
                self.rows += 1;
            } else if let Some(serializer) = self.serializer.take() {
                serializer.finish()?;
                if let Some(notice) = self.answer.notice() {
                    self.room
                        .add(self.notice.get_or_init(|| notice.clone()), &mut self.text.bytes());
                }
            }
        }
        self.record.rows(self.rows);
        Ok(std::mem::take(&mut self.text.bytes()))
    }

    fn has_ended(&self) -> bool {
        self.serializer.is_none()
    }
}

enum Serializer {
    Rows(Box<Rows<BufWriter<Text>>>),
    /// Writes triples, leaving out the graphs of facts.
    Triples(Box<Triples<BufWriter<Text>>>),
    Quads(Box<Triples<BufWriter<Text>>>),
    Binary(BinaryRdf<BufWriter<Text>>),
    Thrift(Thrift<BufWriter<Text>>),
    RdfJson(RdfJson<BufWriter<Text>>),
    /// For a CONSTRUCT with GRAPH. As in Fuseki, a format without graphs gets only the default
    /// graph.
    Constructed {
        facts: Box<Serializer>,
        has_graphs: bool,
    },
}

impl Serializer {
    fn of_facts(
        syntax: Syntax,
        prefixes: BTreeMap<String, String>,
        text: &Text,
    ) -> Result<Serializer, WriteError> {
        Ok(match syntax {
            Syntax::Text(format) => {
                let document =
                    Box::new(Triples::start(format, text.output()).with_prefixes(prefixes));
                if syntax.has_graphs() {
                    Serializer::Quads(document)
                } else {
                    Serializer::Triples(document)
                }
            }
            Syntax::Binary => Serializer::Binary(BinaryRdf::start(text.output(), prefixes)?),
            Syntax::Thrift => {
                let mut document = Thrift(text.output());
                prefixes
                    .iter()
                    .try_for_each(|(name, namespace)| document.prefix(name, namespace))?;
                Serializer::Thrift(document)
            }
            Syntax::RdfJson => Serializer::RdfJson(RdfJson::start(text.output())),
        })
    }

    /// Writes a row, and leaves it as it was.
    fn write(&mut self, row: &mut [Option<Term>]) -> Result<(), WriteError> {
        match self {
            Serializer::Rows(rows) => rows.write_row(row),
            Serializer::Triples(triples) => {
                with_fact(row, |triple, _| triples.write_in_graph(triple, None))
            }
            Serializer::Quads(quads) => {
                with_fact(row, |triple, graph| quads.write_in_graph(triple, graph))
            }
            Serializer::Binary(quads) => with_fact(row, |triple, graph| quads.write(triple, graph)),
            Serializer::Thrift(quads) => with_fact(row, |triple, graph| quads.fact(triple, graph)),
            Serializer::RdfJson(quads) => {
                with_fact(row, |triple, graph| quads.write(triple, graph))
            }
            Serializer::Constructed { facts, has_graphs } => match row {
                [triple @ .., Some(Term::Iri(graph))] if graph == DEFAULT_GRAPH => {
                    facts.write(triple)
                }
                _ if *has_graphs || row.len() == 3 => facts.write(row),
                _ => Ok(()),
            },
        }
    }

    fn finish(self) -> Result<(), WriteError> {
        let mut output = match self {
            Serializer::Rows(rows) => rows.finish()?,
            Serializer::Triples(document) | Serializer::Quads(document) => document.finish()?,
            Serializer::Binary(document) => document.finish()?,
            Serializer::Thrift(Thrift(output)) => output,
            Serializer::RdfJson(document) => document.finish()?,
            Serializer::Constructed { facts, .. } => return facts.finish(),
        };
        Ok(output.flush()?)
    }
}

/// Lends the triple in the first three columns of a row, and the graph in the fourth, if it has
/// one.
fn with_fact(
    row: &mut [Option<Term>],
    write: impl FnOnce(&[Term; 3], Option<&Term>) -> Result<(), WriteError>,
) -> Result<(), WriteError> {
    let incomplete = || WriteError::Row("a fact without three terms".into());
    let (columns, rest) = row.split_first_chunk_mut().ok_or_else(incomplete)?;
    let [Some(subject), Some(predicate), Some(object)] = std::mem::take(columns) else {
        return Err(incomplete());
    };
    let triple = [subject, predicate, object];
    write(&triple, rest.first().and_then(Option::as_ref))?;
    *columns = triple.map(Some);
    Ok(())
}

/// What a serializer has written. It is shared, because serializers keep their output until the
/// end.
#[derive(Clone, Default)]
struct Text(Arc<Mutex<Vec<u8>>>);

impl Text {
    /// The output of a serializer.
    fn output(&self) -> BufWriter<Text> {
        BufWriter::with_capacity(4096, self.clone())
    }

    fn bytes(&self) -> MutexGuard<'_, Vec<u8>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Write for Text {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.bytes().write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
