//! The files of a form. A document of JSON-LD may need a context that follows it, so such files
//! wait until the form has ended.

use super::{NAMES_MAX, Reader, Sink, Syntax};
use crate::http::problem::Problem;
use crate::pipeline::exchange::Exchange;
use crate::pipeline::reserve::TemporaryFile;
use beam_rdf::read::{Format, Neighbours};
use beam_wire::Code;
use bytes::Bytes;
use futures::stream::{self, BoxStream, Stream, StreamExt, TryStreamExt};
use std::collections::BTreeMap;
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tempfile::SpooledTempFile;

/// What the parser of forms may buffer: the text before a file, and its headers. It searches all of
/// that again for each chunk.
const FORM_BUFFER_BYTES_MAX: usize = 2 << 20;

/// The files that wait stay in memory up to this size, and are read again in chunks of this size.
const CHUNK_BYTES: usize = 256 << 10;

/// The files that may wait. The name of each is in memory.
const WAITING_FILES_MAX: usize = 100_000;
const NAME_BYTES_MAX: usize = 1024;

/// Reads all files of a form.
pub(super) async fn read(
    reader: &Reader<'_>,
    chunks: BoxStream<'static, Result<Bytes, Problem>>,
    boundary: String,
    sink: &mut Sink<'_>,
) -> Result<(), Problem> {
    let buffered = AtomicUsize::new(0);
    let mut form = multer::Multipart::new(one_at_a_time(bounded(chunks, &buffered)), boundary);
    let (spool, mut room) = (Spool::default(), reader.exchange.temporary_file());
    let contexts = reader.contexts(Some(Arc::new(spool.clone()))).await;
    let (mut waiting, mut has_file) = (Vec::new(), false);

    while let Some(file) = form.next_field().await.map_err(invalid_form)? {
        let name = file.file_name().or(file.name()).unwrap_or("body").to_owned();
        if file.file_name().is_none()
            && (name == "graph" || super::PARAMETERS.contains(&name.as_str()))
        {
            let detail = format!(
                "the form has a field `{name}`: name the {name} in the URL, as ?{name}=…. Nothing \
                 was changed"
            );
            return Err(Problem::invalid(detail));
        }
        has_file = true;
        let syntax = Syntax::of_file(file.content_type(), file.file_name(), &reader.choices)?;
        let is_context = contexts.copies.values().any(|own| own == Path::new(&name));
        if file.file_name().is_some() && !is_context && sink.uploaded.files.len() < NAMES_MAX {
            sink.uploaded.files.push(name.clone());
        }

        let chunks = file.inspect(|_| buffered.store(0, Relaxed)).map_err(invalid_form);
        let is_json = syntax.format.or(syntax.expected) == Some(Format::JsonLd)
            || name.to_ascii_lowercase().ends_with(".json");
        if is_json || !contexts.copies.is_empty() {
            let range = spool.add(reader.exchange, &name, chunks, &mut room).await?;
            waiting.extend((!is_context).then_some((name, syntax, range)));
        } else {
            reader.insert(&name, syntax, &contexts, chunks, sink).await?;
        }
        buffered.store(0, Relaxed);
    }

    for (name, syntax, range) in waiting {
        reader.insert(&name, syntax, &contexts, spool.chunks(reader.exchange, range), sink).await?;
    }
    if has_file {
        Ok(())
    } else {
        Err(Problem::invalid("the form has no file. Nothing was changed"))
    }
}

/// The files that wait, one after the other. Clones share them.
#[derive(Clone, Default)]
struct Spool(Arc<Mutex<Files>>);

struct Files {
    bytes: SpooledTempFile,
    length: u64,
    /// By their paths from the root of the form.
    ranges: BTreeMap<PathBuf, Range<u64>>,
    count: usize,
}

impl Default for Files {
    fn default() -> Files {
        Files {
            bytes: SpooledTempFile::new(CHUNK_BYTES),
            length: 0,
            ranges: BTreeMap::new(),
            count: 0,
        }
    }
}

impl Spool {
    async fn add(
        &self,
        exchange: &Exchange<'_>,
        name: &str,
        chunks: impl Stream<Item = Result<Bytes, Problem>>,
        room: &mut TemporaryFile,
    ) -> Result<Range<u64>, Problem> {
        if self.files().count == WAITING_FILES_MAX || name.len() > NAME_BYTES_MAX {
            let limit = format!(
                "{WAITING_FILES_MAX} files of JSON, with names of up to {NAME_BYTES_MAX} bytes"
            );
            return Err(Problem::too_large(format!("a form may have {limit}"), "split it"));
        }
        let (mut chunks, start) = (pin!(chunks), self.files().length);
        let mut end = start;
        while let Some(chunk) = exchange.receive(exchange.timeout()?, chunks.try_next()).await? {
            end += chunk.len() as u64;
            room.grow_to(end)?;
            let spool = self.clone();
            exchange.env().blocking(move || spool.append(&chunk)).await.map_err(no_room)?;
        }

        let mut files = self.files();
        files.count += 1;
        files.ranges.insert(Path::new("/").join(name), start..end);
        Ok(start..end)
    }

    fn append(&self, chunk: &[u8]) -> io::Result<()> {
        let mut files = self.files();
        files.bytes.seek(SeekFrom::End(0))?;
        files.length += chunk.len() as u64;
        files.bytes.write_all(chunk)
    }

    fn chunks(
        &self,
        exchange: &Exchange<'_>,
        range: Range<u64>,
    ) -> impl Stream<Item = Result<Bytes, Problem>> {
        let starts = range.clone().step_by(CHUNK_BYTES);
        stream::iter(starts).then(move |start| {
            let mut part = Part {
                spool: self.clone(),
                rest: start..range.end.min(start + CHUNK_BYTES as u64),
            };
            exchange.env().blocking(move || {
                let mut chunk = Vec::new();
                part.read_to_end(&mut chunk).map(|_| chunk.into()).map_err(no_room)
            })
        })
    }

    fn files(&self) -> MutexGuard<'_, Files> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Neighbours for Spool {
    fn open(&self, path: &Path) -> Option<io::Result<Box<dyn Read + Send>>> {
        let rest = self.files().ranges.get(path)?.clone();
        Some(Ok(Box::new(Part { spool: self.clone(), rest })))
    }
}

/// Some bytes of a spool.
struct Part {
    spool: Spool,
    rest: Range<u64>,
}

impl Read for Part {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let mut files = self.spool.files();
        files.bytes.seek(SeekFrom::Start(self.rest.start))?;
        let count = Read::take(&mut files.bytes, self.rest.end - self.rest.start).read(into)?;
        self.rest.start += count as u64;
        Ok(count)
    }
}

fn no_room(error: io::Error) -> Problem {
    Problem::of_code(
        Code::Internal,
        format!("the gateway cannot keep the form in its temporary directory (TMPDIR): {error}"),
    )
}

/// Fails if the chunks exceed [`FORM_BUFFER_BYTES_MAX`] before `buffered` is reset.
fn bounded<'a>(
    chunks: BoxStream<'a, Result<Bytes, Problem>>,
    buffered: &'a AtomicUsize,
) -> impl Stream<Item = Result<Bytes, Problem>> + Send + Unpin + 'a {
    chunks.map(|chunk| {
        let chunk = chunk?;
        if buffered.fetch_add(chunk.len(), Relaxed) + chunk.len() > FORM_BUFFER_BYTES_MAX {
            let detail = format!(
                "the form has more than {FORM_BUFFER_BYTES_MAX} bytes outside of its files: check \
                 its boundary"
            );
            return Err(Problem::of_code(Code::TooLarge, detail));
        }
        Ok(chunk)
    })
}

/// The parser of forms buffers all chunks that are at hand, and may overlook a first boundary that
/// arrives together with the end.
fn one_at_a_time<T>(chunks: impl Stream<Item = T> + Unpin) -> impl Stream<Item = T> {
    futures::stream::unfold(chunks, |mut chunks| async {
        tokio::task::yield_now().await;
        Some((chunks.next().await?, chunks))
    })
}

fn invalid_form(error: multer::Error) -> Problem {
    let problem = Problem::invalid(format!("the multipart body is invalid: {error}"));
    let multer::Error::StreamReadFailed(cause) = error else { return problem };
    cause.downcast().map_or(problem, |cause| *cause)
}
