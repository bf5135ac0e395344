//! One transaction of any size as one request, whose body is sent while its facts are read.
//!
//! The body is a form with two files: the facts as compressed N-Quads, and the prefixes as Turtle.
//! The gateway commits only a form that is complete, so an upload that is dropped changes nothing.

use super::{Failure, Gateway, json, version_of};
use crate::options::iri::iri_of;
use crate::options::odd_terms;
use crate::output::logging::note;
use anyhow::{Context, Result, anyhow};
use beam_client::Term;
use beam_load::{Bulk, Job, Mode, ReadFile, Summary, name_in_history};
use beam_rdf::convert::to_quad;
use beam_rdf::read::{Quad, file_name};
use beam_wire::previous_release::warnings_of_shapes;
use beam_wire::settings::check_prefix;
use futures::future::LocalBoxFuture;
use futures::{FutureExt, stream};
use reqwest::header::CONTENT_TYPE;
use reqwest::{Body, Method, Response, StatusCode};
use serde::Deserialize;
use std::io::{self, Write};
use std::time::Duration;
use tokio::sync::mpsc::{Receiver, Sender, channel};

/// The text that is compressed and sent at once.
const CHUNK_BYTES: usize = 1 << 20;
/// Chunks that wait for the network: enough to keep it busy while the next one is made.
const CHUNKS_WAITING_MAX: usize = 2;
/// A fast level of zstd, so that compressing does not slow the upload.
const COMPRESSION_LEVEL: i32 = 1;

/// The names of the files travel in the URL, and proxies limit that to 8 KiB. The history lacks the
/// names beyond this length.
const URL_BYTES_MAX: usize = 4 << 10;

/// A request to `/store` that has not been sent completely.
pub struct Upload<'a> {
    gateway: &'a Gateway,
    key: &'a str,
    boundary: String,
    /// The facts that have not been compressed yet.
    text: Vec<u8>,
    /// The encoder, which writes to the bytes that have not been sent yet.
    encoder: zstd::Encoder<'static, Vec<u8>>,
    facts: u64,
    /// The channel for the chunks of the body. Sending none ends the body.
    chunks: Sender<Option<Vec<u8>>>,
    response: LocalBoxFuture<'a, Result<Response, Failure>>,
}

/// What `/store` and `/outcome` say of a write.
#[derive(Deserialize)]
struct Committed {
    version: Option<String>,
    load: Option<String>,
    #[serde(default)]
    warnings: Vec<String>,
    /// A gateway of the previous release lacks it.
    shape_warnings: Option<Vec<String>>,
}

impl<'a> Upload<'a> {
    /// Sends nothing yet. `key` is the idempotency key.
    pub fn new(gateway: &'a Gateway, key: &'a str, job: &Job) -> Result<Upload<'a>> {
        let options = &job.reading.options;
        let graph = options.graph.clone().map(iri_of).transpose()?;
        let (method, parameter) = match (job.settings.mode, &graph) {
            (Mode::Add, _) => (Method::POST, ("dataset", "")),
            (Mode::Replace(_), None) => (Method::PUT, ("default", "")),
            (Mode::Replace(_), Some(iri)) => (Method::PUT, ("graph", iri.as_str())),
        };
        let mut url = gateway.url("store", &[parameter, ("blank-nodes", "keep")]);
        url.query_pairs_mut().extend_pairs(odd_terms::parameter(options.odd_terms));
        for path in &job.files {
            if url.as_str().len() < URL_BYTES_MAX {
                url.query_pairs_mut().append_pair("file", &name_in_history(&file_name(path)));
            }
        }

        let boundary = gateway.new_key();
        let (chunks, receiver) = channel(CHUNKS_WAITING_MAX);
        let request = gateway
            .request(method, url)
            .header(CONTENT_TYPE, format!("multipart/form-data; boundary={boundary}"))
            .header("idempotency-key", key)
            .header("prefer", "return=representation")
            .body(body(receiver));
        let head = head_of_file(&boundary, "facts", "application/n-quads");
        let encoder = zstd::Encoder::new(head.into_bytes(), COMPRESSION_LEVEL)?;
        let response = gateway.send(request).boxed_local();
        Ok(Upload { gateway, key, boundary, text: Vec::new(), encoder, facts: 0, chunks, response })
    }

    fn compress(&mut self) -> io::Result<()> {
        self.encoder.write_all(&self.text)?;
        self.text.clear();
        self.encoder.flush()
    }

    /// Sends a chunk before the last one. The gateway answers that early only to refuse the
    /// request.
    async fn send(&mut self, chunk: Vec<u8>) -> Result<()> {
        let sending = async {
            tokio::select! { biased;
                response = &mut self.response => Some(response),
                Ok(()) = self.chunks.send(Some(chunk)) => None,
            }
        };
        match self.gateway.env().timeout(self.gateway.limit(), sending).await {
            Ok(None) => Ok(()),
            Ok(Some(Ok(_))) => Err(anyhow!(self.gateway.not_a_gateway())),
            Ok(Some(Err(failure))) => Err(unchanged(failure)),
            Err(_) => Err(unchanged(self.gateway.silence())),
        }
    }

    /// Ends the body, and waits for the response. A gateway allows a millisecond for each fact
    /// beyond its time limit.
    async fn end(&mut self) -> Result<Response, Failure> {
        let ending = async {
            // If the connection is gone, the response says why.
            drop(self.chunks.send(None).await);
        };
        let limit = self.gateway.limit() + Duration::from_millis(self.facts);
        let ended = self
            .gateway
            .env()
            .timeout(limit, futures::future::join(ending, &mut self.response))
            .await;
        ended.map_err(|_| self.gateway.silence())?.1
    }

    /// The version at which the upload was committed, after a failure that leaves that open.
    async fn find_out(&self, failure: Failure) -> Result<String> {
        let url = self.gateway.outcome_url(self.key);
        if let Ok(response) =
            self.gateway.read(self.gateway.request(Method::GET, url.clone())).await
            && let Ok(Committed { version: Some(version), .. }) = json(self.gateway, response).await
        {
            return Ok(version);
        }
        Err(failure.of_unknown_write(&url).into())
    }
}

impl Bulk for Upload<'_> {
    type Error = anyhow::Error;
    type Commit = Summary;

    /// The method of the request does that.
    async fn clear(&mut self, _: Option<Term>) -> Result<()> {
        Ok(())
    }

    async fn insert(&mut self, fact: [Term; 3], graph: Option<Term>) -> Result<()> {
        writeln!(self.text, "{} .", to_quad(&Quad { fact, graph })?)?;
        self.facts += 1;
        if self.text.len() < CHUNK_BYTES {
            return Ok(());
        }
        self.compress()?;
        let chunk = std::mem::take(self.encoder.get_mut());
        self.send(chunk).await
    }

    async fn commit(mut self, files: &[ReadFile]) -> Result<Summary> {
        self.compress()?;
        self.encoder.do_finish()?;
        let mut rest = std::mem::take(self.encoder.get_mut());
        write!(rest, "\r\n{}", head_of_file(&self.boundary, "prefixes", "text/turtle"))?;
        for (name, namespace) in files.iter().flat_map(|file| file.progress.prefixes()) {
            if check_prefix(&name, &namespace).is_ok() {
                writeln!(rest, "@prefix {name}: <{namespace}> .")?;
            }
        }
        write!(rest, "\r\n--{}--\r\n", self.boundary)?;
        self.send(rest).await?;

        let (version, load) = match self.end().await {
            Ok(response) => {
                let Committed { version, load, warnings, shape_warnings } =
                    json(self.gateway, response).await?;
                // The reader of the files has given all other warnings.
                for warning in shape_warnings.unwrap_or_else(|| warnings_of_shapes(warnings)) {
                    note(format_args!("warning: {warning}"));
                }
                (
                    version.with_context(|| self.gateway.not_a_gateway())?,
                    load.and_then(|load| load.parse().ok()),
                )
            }
            Err(failure) if failure.is_outcome_unknown => (self.find_out(failure).await?, None),
            Err(failure) => return Err(unchanged(failure)),
        };
        Ok(Summary {
            version: Some(version_of(self.gateway, &version)?),
            load,
            ..Summary::default()
        })
    }
}

/// A body that is aborted if its sender is dropped before the end.
fn body(chunks: Receiver<Option<Vec<u8>>>) -> Body {
    Body::wrap_stream(stream::try_unfold(chunks, async |mut chunks| {
        let chunk =
            chunks.recv().await.ok_or_else(|| io::Error::other("the upload was given up"))?;
        io::Result::Ok(chunk.map(|chunk| (chunk, chunks)))
    }))
}

fn head_of_file(boundary: &str, name: &str, media_type: &str) -> String {
    format!(
        "--{boundary}\r\nContent-Disposition: form-data; name=\"{name}\"\r\nContent-Type: \
         {media_type}\r\n\r\n"
    )
}

/// The error of an upload that is certainly not committed.
fn unchanged(mut failure: Failure) -> anyhow::Error {
    match failure.status {
        // These refusals say themselves that the facts were not taken.
        Some(
            StatusCode::BAD_REQUEST
            | StatusCode::FORBIDDEN
            | StatusCode::REQUEST_TIMEOUT
            | StatusCode::UNPROCESSABLE_ENTITY,
        ) => {}
        Some(StatusCode::PAYLOAD_TOO_LARGE) => {
            failure.why = format!(
                "{}. Through a gateway, a load is one request with all its facts as N-Quads: load \
                 fewer files at once, raise --body-mib of the token, or load without --url. \
                 Nothing was changed",
                failure.reason()
            );
        }
        _ => failure.why += ". Nothing was changed",
    }
    failure.into()
}
