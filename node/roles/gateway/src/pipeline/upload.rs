//! RDF in the body of a request: parsed on a thread while it arrives, and added to a transaction.

mod choices;
mod fetched;
mod findings;
mod form;
mod shapes;

pub use choices::{PARAMETERS, is_rdf_star, literals, odd_terms};
pub use findings::Findings;
pub use shapes::warn_of_shapes;

use crate::http::body::{self, Incoming, SizeLimit};
use crate::http::encoding::Coding;
use crate::http::negotiate::{BINARY_RDF, GRAPHS, essence, list};
use crate::http::problem::Problem;
use crate::pipeline::exchange::Exchange;
use crate::quota::Work;
use beam_client::{Builder, BulkTransaction, Receipt};
use beam_client_core::{LoadId, NamedLoad};
use beam_engine::MEMORY_BYTES;
use beam_rdf::read::{
    Allowance, Contexts, Encoding, Format, Neighbours, Numbering, Options, PeerFormat, Progress,
    Quad, ReadError,
};
use beam_wire::{Code, Term};
use bytes::{Buf, Bytes};
use choices::Choices;
use futures::stream::{BoxStream, Stream, StreamExt, TryStreamExt};
use mime::Mime;
use std::io::{self, Read};
use std::path::Path;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use tokio::sync::mpsc;

/// Chunks that wait for the parser, and batches that wait for the transaction: enough to keep both
/// busy.
pub const WAITING_MAX: usize = 4;
/// The size of a batch of facts.
pub const BATCH_BYTES: usize = 256 << 10;

/// How many times the limit of a body its facts may have, with all names written out. Otherwise,
/// long prefixes would evade that limit.
const EXPANSION_MAX: u64 = 100;

/// The prefixes and the ignored keys that are kept of all files of a form.
const NAMES_MAX: usize = 1000;

/// Media types that say nothing about the format, which the content must show then.
const PACKED: [&str; 9] = [
    BINARY_RDF,
    "application/octet-stream",
    "application/zip",
    "application/x-zip-compressed",
    "application/gzip",
    "application/x-gzip",
    "application/zstd",
    "application/x-bzip2",
    "application/x-xz",
];

/// Where facts go.
pub enum Destination {
    /// Into one graph; none is the default graph. Facts that name another one are refused.
    Graph(Option<Term>),
    /// Into the graphs that they name. Others go into this one, but in a format for datasets into
    /// the default graph.
    Dataset(Option<Term>),
}

impl Destination {
    /// How a document is read for it. `store` is the URL of the graph store.
    fn options(&self, syntax: Syntax, store: String) -> Options {
        let (Destination::Graph(graph) | Destination::Dataset(graph)) = self;
        let keeps_default_graph = matches!(self, Destination::Dataset(_));
        let has_graphs =
            matches!(syntax.format.or(syntax.expected), Some(Format::NQuads | Format::TriG));
        let base = match graph {
            Some(Term::Iri(iri)) if !(keeps_default_graph && has_graphs) => iri.clone(),
            _ => store,
        };
        let Syntax { format, peer_format, expected, encoding, is_rdf_star } = syntax;
        Options {
            format,
            peer_format,
            expected,
            encoding,
            is_rdf_star,
            base: Some(base),
            graph: graph.clone(),
            keeps_default_graph,
            ..Options::default()
        }
    }
}

/// Where facts go whose caller checks and writes them itself, and how they are read.
pub struct Forward {
    /// The base of relative IRIs, which replaces the URL of the graph store.
    pub base: Option<String>,
    /// The labels of blank nodes name the nodes of the database.
    pub keeps_labels: bool,
    pub is_for_deleting: bool,
    pub batches: mpsc::Sender<Vec<Quad>>,
}

/// What a body had.
#[derive(Default)]
pub struct Uploaded {
    pub facts: u64,
    /// The facts that went into the graph that the destination names.
    pub triples: u64,
    pub prefixes: Vec<(String, String)>,
    /// Keys of JSON-LD that no context defines.
    pub ignored_keys: Vec<String>,
    pub findings: Findings,
    /// The body has facts for the graph of the shapes.
    pub has_shapes: bool,
    /// One of its documents is only a context for the others.
    has_context: bool,
    /// The name of its first document without facts.
    pub empty_document: Option<String>,
    /// The number of facts of each of the first documents.
    pub facts_of_documents: Vec<u64>,
    /// The hash of its documents.
    pub content: blake3::Hasher,
    /// The name of the load in the history, if the body has the names of files.
    pub load: Option<LoadId>,
    /// The first files of a form.
    files: Vec<String>,
}

/// A body that has not been read yet.
pub struct Upload<'e> {
    reader: Reader<'e>,
    content: Content,
    chunks: BoxStream<'static, Result<Bytes, Problem>>,
}

enum Content {
    /// With its URL, if it was fetched.
    Document(Syntax, Option<String>),
    /// Several files, between these boundaries.
    Multipart(String),
}

#[derive(Clone, Copy)]
struct Syntax {
    /// The format that the sender has declared.
    format: Option<Format>,
    peer_format: Option<PeerFormat>,
    /// The format that a browser has guessed. The content may overrule it.
    expected: Option<Format>,
    encoding: Option<Encoding>,
    /// The media type says so.
    is_rdf_star: bool,
}

impl<'e> Upload<'e> {
    /// Checks what the headers say of the body.
    pub fn of(exchange: &'e Exchange<'e>, body: Incoming) -> Result<Upload<'e>, Problem> {
        // The parser recognizes the coding by itself.
        Coding::of_request(&exchange.head.headers)?;
        let (media_type, choices) =
            (body::media_type(&exchange.head.headers), Choices::of(exchange)?);
        let form = media_type
            .as_ref()
            .filter(|media_type| media_type.essence_str() == "multipart/form-data");
        let content = match form.and_then(|form| form.get_param(mime::BOUNDARY)) {
            Some(boundary) => Content::Multipart(boundary.to_string()),
            None if !choices.contexts.is_empty() => {
                return Err(Problem::invalid(
                    "`context` names a file of a form, and the body is no form. A graph is named \
                     by `graph`",
                ));
            }
            None => Content::Document(Syntax::of_body(media_type.as_ref(), &choices)?, None),
        };
        let (limit, allowance) = limits(exchange);
        let reader = Reader { exchange, choices, limit, allowance, fact_bytes: Arc::default() };
        Ok(Upload { reader, content, chunks: body::chunks(body, limit)?.boxed() })
    }

    /// Reads all facts, and adds them to the transaction if there is one.
    pub async fn insert(
        self,
        to: &Destination,
        transaction: Option<&mut BulkTransaction>,
    ) -> Result<Uploaded, Problem> {
        let exchange = self.reader.exchange;
        let sink = self
            .read(Sink {
                to,
                transaction,
                kept: None,
                forward: None,
                uploaded: Uploaded::default(),
            })
            .await?;
        let Sink { transaction, mut uploaded, .. } = sink;
        if let Some(transaction) = transaction {
            uploaded.load = name_in_history(exchange, &uploaded, transaction).await?;
        }
        Ok(uploaded)
    }

    /// The triples of all its graphs, if they fit into the text of a query. Nothing is written.
    pub async fn triples(self) -> Result<Vec<[Term; 3]>, Problem> {
        let sink = Sink {
            to: &Destination::Dataset(None),
            transaction: None,
            kept: Some(Vec::new()),
            forward: None,
            uploaded: Uploaded::default(),
        };
        Ok(self.read(sink).await?.kept.unwrap_or_default())
    }

    /// Sends all facts to a channel, with the graphs that they name.
    pub async fn forward(self, forward: &Forward) -> Result<Uploaded, Problem> {
        let (to, forward) = (&Destination::Dataset(None), Some(forward));
        Ok(self
            .read(Sink {
                to,
                transaction: None,
                kept: None,
                forward,
                uploaded: Uploaded::default(),
            })
            .await?
            .uploaded)
    }

    async fn read<'s>(self, mut sink: Sink<'s>) -> Result<Sink<'s>, Problem> {
        let Upload { reader, content, chunks } = self;
        let exchange = reader.exchange;
        let _parser = exchange.permit(Work::Upload).await?;

        let reading = async {
            match content {
                Content::Multipart(boundary) => {
                    form::read(&reader, chunks, boundary, &mut sink).await
                }
                Content::Document(syntax, url) => {
                    let may_need_contexts = matches!(syntax.format, None | Some(Format::JsonLd))
                        && syntax.peer_format.is_none();
                    let contexts = if may_need_contexts {
                        reader.contexts(None).await
                    } else {
                        Contexts::default()
                    };
                    sink.uploaded.files.extend(url.clone());
                    reader
                        .insert(
                            url.as_deref().unwrap_or("body"),
                            syntax,
                            &contexts,
                            chunks,
                            &mut sink,
                        )
                        .await
                }
            }
        };
        exchange.receive(exchange.caller.limits.transfer_timeout, reading).await?;
        sink.uploaded.check_has_facts(exchange).map(|()| sink)
    }
}

impl Uploaded {
    /// Only a body that says so stands for an empty graph, and none of which nothing is left.
    fn check_has_facts(&self, exchange: &Exchange<'_>) -> Result<(), Problem> {
        let replaces = exchange.head.method == hyper::Method::PUT
            && !exchange.path().contains("/transactions/");
        let why = match self.findings.first_skipped() {
            _ if self.facts > 0 => return Ok(()),
            Some(first) if replaces => format!("the body has no valid fact: {first}"),
            _ if self.has_context => {
                "this JSON holds no RDF, but only a context. An empty graph is written as []".into()
            }
            _ => return Ok(()),
        };
        Err(Problem::invalid(format!("{why}. Nothing was changed")))
    }
}

/// The limit of a body with RDF, and what its parser may use.
pub fn limits(exchange: &Exchange<'_>) -> (SizeLimit, Allowance) {
    let limit = SizeLimit {
        bytes: exchange.caller.limits.body_bytes,
        advice: "split it, or use `beam load`",
    };
    let allowance = match exchange.upload_bytes() {
        Some(memory_bytes) => Allowance::new(limit.bytes, memory_bytes).holding_little_text(),
        None => Allowance::new(limit.bytes, MEMORY_BYTES as u64),
    };
    (limit, allowance)
}

/// The encoding that the `charset` of a media type names, unless that is UTF-8.
pub fn encoding(media_type: Option<&Mime>) -> Result<Option<Encoding>, Problem> {
    let charset = media_type
        .and_then(|media_type| media_type.get_param(mime::CHARSET))
        .filter(|name| *name != mime::UTF_8);
    let unknown = |name| Problem::media_type(format!("the charset {name} is unknown: use UTF-8"));
    charset.map(|name| Encoding::from_name(name.as_str()).ok_or_else(|| unknown(name))).transpose()
}

/// Makes the transaction a load with the names in the parameters `file`, or else with those of the
/// form. The [sweep](crate::pipeline::key::sweep) deletes the receipts: another write right now
/// would outdate the version that the response names.
async fn name_in_history(
    exchange: &Exchange<'_>,
    uploaded: &Uploaded,
    transaction: &mut BulkTransaction,
) -> Result<Option<LoadId>, Problem> {
    let mut names = Vec::from_iter(exchange.parameters.all("file").take(NAMES_MAX));
    if names.is_empty() {
        names.extend(uploaded.files.iter().map(String::as_str));
    }
    let (client, load) = (exchange.client()?, NamedLoad::new());
    let has_all_counts = uploaded.facts_of_documents.len() == names.len();
    let counts = if has_all_counts { &uploaded.facts_of_documents[..] } else { &[uploaded.facts] };
    for (name, facts) in names.into_iter().zip(counts.iter().chain(std::iter::repeat(&0))) {
        let receipt = client.load_receipt(&load, name, *facts).await?;
        transaction.insert(receipt, Some(Receipt::graph())).await?;
    }
    // Views take the first receipt in the entry of a commit for that of its key, so these travel in
    // a part.
    if load.id().is_some() && exchange.head.headers.contains_key(crate::pipeline::key::HEADER) {
        transaction.flush().await?;
    }
    Ok(load.id())
}

/// Takes the facts of all documents of a body.
struct Sink<'s> {
    to: &'s Destination,
    transaction: Option<&'s mut BulkTransaction>,
    kept: Option<Vec<[Term; 3]>>,
    forward: Option<&'s Forward>,
    uploaded: Uploaded,
}

impl Syntax {
    fn of_body(media_type: Option<&Mime>, choices: &Choices) -> Result<Syntax, Problem> {
        let star = media_type.and_then(|media_type| Format::of_star_name(media_type.essence_str()));
        let format = choices.format.or(star).or(format_of(media_type));
        let peer_format =
            media_type.and_then(|media_type| PeerFormat::from_name(media_type.essence_str()));
        if format.is_none()
            && peer_format.is_none()
            && !media_type.is_some_and(|media_type| PACKED.contains(&media_type.essence_str()))
        {
            let types = list(GRAPHS);
            let detail = format!(
                "Content-Type must be one of {types}, application/zip, or \
                 application/octet-stream to let the content decide"
            );
            return Err(Problem::media_type(detail));
        }
        Ok(Syntax {
            format,
            peer_format,
            expected: None,
            encoding: choices.encoding.or(encoding(media_type)?),
            is_rdf_star: star.is_some(),
        })
    }

    /// Browsers and curl guess the types of files badly, so a file's name counts first.
    fn of_file(
        media_type: Option<&Mime>,
        file: Option<&str>,
        choices: &Choices,
    ) -> Result<Syntax, Problem> {
        let star = media_type.and_then(|media_type| Format::of_star_name(media_type.essence_str()));
        let expected = file
            .and_then(|file| Format::of_input(Path::new(file)))
            .or(star)
            .or(format_of(media_type));
        let encoding = choices.encoding.or(encoding(media_type)?);
        let peer_format =
            media_type.and_then(|media_type| PeerFormat::from_name(media_type.essence_str()));
        Ok(Syntax {
            format: choices.format,
            peer_format,
            expected,
            encoding,
            is_rdf_star: star.is_some(),
        })
    }
}

fn format_of(media_type: Option<&Mime>) -> Option<Format> {
    let essence_of_type = media_type.map(Mime::essence_str);
    GRAPHS
        .iter()
        .find(|(known, _)| Some(essence(known)) == essence_of_type)
        .map(|(_, format)| *format)
}

/// Reads the documents of one body.
struct Reader<'e> {
    exchange: &'e Exchange<'e>,
    choices: Choices,
    limit: SizeLimit,
    allowance: Allowance,
    /// The size of the facts so far.
    fact_bytes: Arc<AtomicU64>,
}

/// The parser has a thread of its own, which would go on after the request has timed out or its
/// client has left.
impl Drop for Reader<'_> {
    fn drop(&mut self) {
        self.allowance.cancel();
    }
}

impl Reader<'_> {
    /// Where the documents of the body find their contexts.
    async fn contexts(&self, form: Option<Arc<dyn Neighbours>>) -> Contexts {
        let client = self.exchange.client_within(self.exchange.caller.limits.timeout);
        let mut contexts = Contexts::default();
        contexts.stored = Arc::new(Box::pin(client.contexts_for_load()).await);
        contexts.copies = self.choices.contexts.clone();
        contexts.form = form;
        contexts
    }

    fn options(&self, syntax: Syntax, contexts: &Contexts, sink: &Sink<'_>) -> Options {
        let Choices { base, is_rdf_star, odd_terms, kept_labels, .. } = &self.choices;
        let store = sink
            .forward
            .and_then(|forward| forward.base.clone())
            .unwrap_or_else(|| self.exchange.url("store"));
        let options = sink.to.options(syntax, store);
        // Jena's client for Fuseki finds its blank nodes again by their labels.
        let is_of_jena =
            syntax.peer_format == Some(PeerFormat::Thrift) && self.exchange.is_for_fuseki();
        Options {
            base: base.clone().or(options.base),
            literals: self.choices.literals,
            keeps_labels: kept_labels.is_some()
                || is_of_jena
                || sink.forward.is_some_and(|forward| forward.keeps_labels),
            label_encoding: kept_labels.unwrap_or_default(),
            odd_terms: *odd_terms,
            repairs: sink.uploaded.findings.repairs(),
            is_rdf_star: *is_rdf_star || options.is_rdf_star,
            is_for_deleting: sink.forward.is_some_and(|forward| forward.is_for_deleting),
            contexts: contexts.clone(),
            ..options
        }
    }

    async fn insert(
        &self,
        name: &str,
        syntax: Syntax,
        contexts: &Contexts,
        chunks: impl Stream<Item = Result<Bytes, Problem>>,
        sink: &mut Sink<'_>,
    ) -> Result<(), Problem> {
        let facts_before = sink.uploaded.facts;
        let (output, mut batches) = mpsc::channel(WAITING_MAX);
        let (receiving, input) = pipe(self.exchange, chunks);
        let skipped = self.choices.skips_invalid.then(|| sink.uploaded.findings.clone());
        let parsing = self.parse(
            name.to_owned(),
            self.options(syntax, contexts, sink),
            skipped,
            input,
            output,
        );
        let inserting = async {
            let (Destination::Graph(own) | Destination::Dataset(own)) = sink.to;
            while let Some(batch) = batches.recv().await {
                if let Some(forward) = sink.forward {
                    sink.uploaded.facts += batch.len() as u64;
                    let ended = |_| {
                        Problem::of_code(Code::Internal, "the request has ended before its body")
                    };
                    forward.batches.send(batch).await.map_err(ended)?;
                    continue;
                }
                if let Some(kept) = &mut sink.kept {
                    SizeLimit {
                        bytes: beam_client::TEXT_BYTES_MAX as u64,
                        advice: "send fewer shapes",
                    }
                    .check(self.fact_bytes.load(Relaxed))?;
                    sink.uploaded.facts += batch.len() as u64;
                    kept.extend(batch.into_iter().map(|quad| quad.fact));
                    continue;
                }
                for Quad { fact, graph } in batch {
                    if matches!(sink.to, Destination::Graph(_)) && graph != *own {
                        return Err(Problem::invalid(format!(
                            "{name} has facts of another graph: POST it to /store?dataset, which \
                             puts facts into the graphs that they name"
                        )));
                    }
                    self.exchange.may_write(graph.as_ref())?;
                    sink.uploaded.triples += u64::from(graph == *own);
                    sink.uploaded.facts += 1;
                    sink.uploaded.has_shapes |=
                        matches!(&graph, Some(Term::Iri(iri)) if iri == beam_client::SHAPES_GRAPH);
                    if let Some(transaction) = &mut sink.transaction {
                        transaction.insert(fact, graph).await?;
                    }
                }
                // While batches wait, nothing else would let this thread serve other requests.
                tokio::task::yield_now().await;
            }
            Ok(())
        };
        let (content, progress, ()) = futures::try_join!(receiving, parsing, inserting)?;
        let uploaded = &mut sink.uploaded;
        uploaded.content.update(content.as_bytes());
        uploaded.prefixes.extend(progress.prefixes());
        uploaded.prefixes.truncate(NAMES_MAX);
        uploaded.ignored_keys.extend(progress.ignored_keys());
        uploaded.ignored_keys.truncate(NAMES_MAX);
        uploaded.has_context |= progress.is_only_context();
        if uploaded.facts == facts_before && !progress.is_only_context() {
            uploaded.empty_document.get_or_insert_with(|| name.to_owned());
        }
        uploaded.empty_document = uploaded.empty_document.take().or(progress.empty_member());
        if uploaded.facts_of_documents.len() <= NAMES_MAX {
            uploaded.facts_of_documents.push(uploaded.facts - facts_before);
        }
        progress
            .warnings()
            .iter()
            .for_each(|warning| uploaded.findings.warn(format!("{name}: {warning}")));
        Ok(())
    }

    /// With `skipped`, invalid parts are noted there.
    async fn parse(
        &self,
        name: String,
        options: Options,
        skipped: Option<Findings>,
        input: Input,
        output: mpsc::Sender<Vec<Quad>>,
    ) -> Result<Progress, Problem> {
        let numbering = match self.choices.copies.clone() {
            Some(copies) => Numbering::OfContent(copies),
            None => Numbering::Given(self.exchange.env().random_u64()),
        };
        let allowance = self.allowance.clone();
        let (fact_bytes, fact_bytes_max) =
            (self.fact_bytes.clone(), self.limit.bytes.saturating_mul(EXPANSION_MAX));
        let parse = move || {
            let problem = |error: ReadError| match allowance.is_exceeded() {
                true => Problem::of_code(Code::TooLarge, error.to_string())
                    .adding("Nothing was changed"),
                false => error.into(),
            };
            let mut quads = options
                .read_body(input, &name, options.format, numbering, allowance.clone())
                .map_err(problem)?;
            loop {
                let (mut batch, mut bytes) = (Vec::new(), 0);
                while bytes < BATCH_BYTES
                    && let Some(next) = quads.next()
                {
                    allowance.release();
                    let quad = match (next, &skipped) {
                        (Err(error), Some(findings))
                            if error.skipped.is_some() && !allowance.is_cancelled() =>
                        {
                            findings.skip(&error);
                            continue;
                        }
                        (next, _) => next.map_err(problem)?,
                    };
                    let own_bytes = Builder::bytes_of(&quad.fact, quad.graph.as_ref());
                    if fact_bytes.fetch_add(own_bytes as u64, Relaxed) > fact_bytes_max {
                        let reason = format!(
                            "with all names written out, the facts exceed {EXPANSION_MAX} times \
                             the limit of the body"
                        );
                        return Err(Problem::too_large(reason, "split it"));
                    }
                    bytes += size_of::<Quad>() + own_bytes;
                    batch.push(quad);
                }
                // Without a receiver, the request has ended.
                if batch.is_empty() || output.blocking_send(batch).is_err() {
                    return Ok(quads.progress());
                }
            }
        };
        let parsed = self.exchange.env().blocking(parse).await;
        self.limit.check(self.allowance.used())?;
        if self.allowance.holds_too_much() {
            let reason = format!(
                "a statement or a JSON-LD document exceeds the {} bytes that the memory limit \
                 allows",
                self.allowance.held_bytes_max()
            );
            return Err(Problem::too_large(reason, "split it, or send N-Quads"));
        }
        parsed
    }
}

/// Passes chunks to a parser's thread. The future receives them, and returns their hash.
pub fn pipe(
    exchange: &Exchange<'_>,
    chunks: impl Stream<Item = Result<Bytes, Problem>>,
) -> (impl Future<Output = Result<blake3::Hash, Problem>>, Input) {
    let (to_parser, input) = mpsc::channel(WAITING_MAX);
    let receiving = async move {
        let mut chunks = pin!(chunks);
        let mut content = blake3::Hasher::new();
        while let Some(chunk) = exchange.receive(exchange.timeout()?, chunks.try_next()).await? {
            content.update(&chunk);
            if to_parser.send(chunk).await.is_err() {
                // The parser has ended. If it has failed, it gets its turn to say why.
                tokio::task::yield_now().await;
            }
        }
        Ok(content.finalize())
    };
    (receiving, Input { chunks: input, current: Bytes::new() })
}

/// The body, for a thread that may block.
pub struct Input {
    chunks: mpsc::Receiver<Bytes>,
    current: Bytes,
}

impl Read for Input {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        while self.current.is_empty()
            && let Some(chunk) = self.chunks.blocking_recv()
        {
            self.current = chunk;
        }
        (&mut self.current).reader().read(into)
    }
}
