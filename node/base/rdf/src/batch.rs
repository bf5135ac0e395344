//! Splits the facts of files into transactions, and recognises the facts of an earlier load.
//!
//! One thread cuts the files into chunks, and joins those of small files. Any thread makes such a
//! load of chunks into batches (`batch/fill.rs`), and parses those that consist of lines. The
//! results are taken in the order of the files, so neither batches nor errors depend on threads.

mod fill;

use super::read::{CHUNK_BYTES, Quad, Quads, ReadError};
use beam_wire::command::Builder;
use beam_wire::env::Env;
use fill::{Filled, Outcome, Piece, Rules};
use futures::stream::{self, Stream, StreamExt};
use std::collections::VecDeque;
use std::io;
use std::sync::mpsc::Sender;

/// The most chunks that are parsed at a time. The thread that cuts them keeps no more busy.
const CHUNKS_MAX: usize = 16;

/// Facts for one transaction.
#[derive(Debug)]
pub struct Batch {
    /// The facts, to be inserted.
    pub builder: Builder,
    /// How many facts were read for it, including duplicates.
    pub read: u64,
    /// The numbers of its files, each with the facts that it has added.
    pub files: Vec<(usize, u64)>,
    /// Where it ends.
    pub end: FactPosition,
}

/// A place in a file, by the facts before it: so it is found again in a file that was compressed
/// anew, or corrected after this place.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FactPosition {
    /// The number of the file, counted from 0.
    pub file: usize,
    /// How many facts of that file are before it, including duplicates.
    pub facts: u64,
    /// A hash of them, in which their order does not count.
    pub hash: String,
    /// The first fact of the last batch.
    pub sample: Quad,
    /// The label of a blank node in one of the file's batches.
    pub node: Option<String>,
}

/// An error, with the number of facts before it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{cause} ({})", loaded_before(*taken))]
pub struct BatchError {
    /// The error, with its position.
    pub cause: ReadError,
    /// The number of its file. All facts of the files before that one are in batches.
    pub file: usize,
    /// The facts of its file in the batches before.
    pub taken: u64,
}

fn loaded_before(facts: u64) -> String {
    match facts {
        0 => "nothing was loaded from this file".into(),
        1 => "1 fact before it was loaded".into(),
        _ => format!("{facts} facts before it were loaded, none of its own batch"),
    }
}

/// The batches of some files. Ends after the first error, and drops the facts of its file since the
/// last batch.
///
/// As an iterator it works on the calling thread. [`Batches::in_parallel`] uses all cores.
pub struct Batches {
    files: Files,
    facts_max: usize,
    tally: Tally,
}

/// Cuts the files into chunks.
struct Files {
    /// The facts of the current file; none after the last file.
    current: Option<Quads>,
    number: usize,
    others: Box<dyn Iterator<Item = Result<Quads, ReadError>> + Send>,
    /// Set if parsers may use all cores.
    env: Option<Env>,
}

/// Takes what the chunks have given, in the order of the files.
#[derive(Default)]
struct Tally {
    waiting: VecDeque<Outcome>,
    /// The last file in the batches so far, its facts in them, and the sum of their hashes.
    file: usize,
    taken: u64,
    hash: u128,
    node: Option<String>,
    report: Option<Report>,
    shapes: Option<Sender<(usize, Quad)>>,
    has_failed: bool,
}

type Report = Box<dyn FnMut(&ReadError) -> io::Result<()> + Send>;

/// Splits a file into batches of about `facts_max` facts that fit into a log entry. Only the links
/// of quoted triples exceed that number.
///
/// # Panics
/// If `facts_max` is 0.
pub fn batches(quads: Quads, facts_max: usize) -> Batches {
    assert!(facts_max > 0, "batches of no facts");
    let files =
        Files { current: Some(quads), number: 0, others: Box::new(std::iter::empty()), env: None };
    Batches { files, facts_max, tally: Tally::default() }
}

impl Iterator for Batches {
    type Item = Result<Batch, BatchError>;

    fn next(&mut self) -> Option<Result<Batch, BatchError>> {
        self.next_of(self.facts_max)
    }
}

impl Batches {
    /// Goes on after invalid parts of the files, and reports each. An error of `report` ends the
    /// stream.
    pub fn skip_invalid(
        mut self,
        report: impl FnMut(&ReadError) -> io::Result<()> + Send + 'static,
    ) -> Batches {
        self.tally.report = Some(Box::new(report));
        self
    }

    /// Sends the facts of the shapes graph elsewhere, each with the number of its file. They are in
    /// no batch. That holds for those that [`Batches::skip_to`] passes, too.
    pub fn divert_shapes(mut self, to: Sender<(usize, Quad)>) -> Batches {
        self.tally.shapes = Some(to);
        self
    }

    /// Skips the facts before a mark of an earlier load. Returns false if the file begins with
    /// other facts now: then open it again. Call this before [`Batches::followed_by`].
    ///
    /// # Errors
    /// If the file can't be read up to there.
    #[allow(clippy::result_large_err, reason = "a file is skipped once")]
    pub fn skip_to(&mut self, facts: u64, hash: &str) -> Result<bool, BatchError> {
        while self.tally.taken < facts {
            let missing = usize::try_from(facts - self.tally.taken).unwrap_or(usize::MAX);
            if self.next_of(missing.min(self.facts_max)).transpose()?.is_none() {
                return Ok(false);
            }
        }
        Ok(self.tally.hash_text() == hash)
    }

    /// Goes on with further files, each of which is opened when the one before it has ended. A
    /// batch may have facts of many.
    pub fn followed_by(
        mut self,
        files: impl Iterator<Item = Result<Quads, ReadError>> + Send + 'static,
    ) -> Batches {
        self.files.others = Box::new(files);
        self
    }

    /// The same batches, made on blocking threads. It reads a few chunks ahead of its caller.
    pub fn in_parallel(
        self,
        env: &Env,
    ) -> impl Stream<Item = Result<Batch, BatchError>> + Send + use<> {
        let Batches { mut files, facts_max, tally } = self;
        files.current.iter_mut().for_each(|quads| quads.use_cores(env));
        files.env = Some(env.clone());
        let (env, rules) = (env.clone(), tally.rules());
        let together = (env.cores() + 1).min(CHUNKS_MAX);

        let fill = move |(env, pieces): (Env, Vec<Piece>)| async move {
            env.blocking(move || fill::batches(pieces, rules)).await
        };
        let outcomes = cut_all(env, files, facts_max).map(fill).buffered(together).boxed();
        stream::unfold((outcomes, tally), |(mut outcomes, mut tally)| async move {
            while !tally.has_failed {
                if let Some(batch) = tally.next() {
                    return Some((batch, (outcomes, tally)));
                }
                tally.waiting.extend(outcomes.next().await?);
            }
            None
        })
    }

    /// The next batch. If it needs further chunks, those have up to so many facts.
    fn next_of(&mut self, facts_max: usize) -> Option<Result<Batch, BatchError>> {
        while !self.tally.has_failed {
            if let Some(batch) = self.tally.next() {
                return Some(batch);
            }
            let pieces = self.files.cut(facts_max)?;
            self.tally.waiting.extend(fill::batches(pieces, self.tally.rules()));
        }
        None
    }
}

fn cut_all(env: Env, files: Files, facts_max: usize) -> impl Stream<Item = (Env, Vec<Piece>)> {
    stream::unfold((env, files), move |(env, mut files)| async move {
        let (pieces, files) = env.blocking(move || (files.cut(facts_max), files)).await;
        Some(((env.clone(), pieces?), (env, files)))
    })
}

impl Files {
    /// The next chunks, with up to so many facts together; none after the last file.
    fn cut(&mut self, facts_max: usize) -> Option<Vec<Piece>> {
        let (mut pieces, mut facts, mut bytes) = (Vec::new(), 0, 0);
        // Chunks of only comments count as well, so that their number has a bound.
        while facts < facts_max && bytes < CHUNK_BYTES && pieces.len() < facts_max {
            let Some(quads) = &mut self.current else { break };
            match quads.chunk(facts_max - facts) {
                Some((chunk, source)) => {
                    let (own_facts, own_bytes) = chunk.size();
                    (facts, bytes) = (facts + own_facts, bytes + own_bytes);
                    pieces.push(Piece { file: self.number, content: Ok((chunk, source)) });
                }
                None => pieces.extend(
                    self.open_next()
                        .err()
                        .map(|error| Piece { file: self.number, content: Err(error) }),
                ),
            }
        }
        Some(pieces).filter(|pieces| !pieces.is_empty())
    }

    fn open_next(&mut self) -> Result<(), ReadError> {
        self.current = None;
        self.number += 1;
        self.current = self.others.next().transpose()?;
        if let Some((quads, env)) = self.current.as_mut().zip(self.env.as_ref()) {
            quads.use_cores(env);
        }
        Ok(())
    }
}

impl Tally {
    fn rules(&self) -> Rules {
        Rules { diverts_shapes: self.shapes.is_some(), skips_invalid: self.report.is_some() }
    }

    /// The next batch or error of those that wait.
    fn next(&mut self) -> Option<Result<Batch, BatchError>> {
        loop {
            match self.waiting.pop_front()? {
                Outcome::Batch(filled) => return Some(Ok(self.count(filled))),
                Outcome::Shape(file, quad) => {
                    // A caller that has dropped the receiver has given up the load.
                    self.shapes.iter().for_each(|shapes| _ = shapes.send((file, quad.clone())));
                }
                Outcome::Invalid(file, error) => {
                    if let Err(cause) = self.skip(error) {
                        self.has_failed = true;
                        return Some(Err(BatchError {
                            cause,
                            file,
                            taken: if file == self.file { self.taken } else { 0 },
                        }));
                    }
                }
            }
        }
    }

    fn count(&mut self, Filled { builder, parts, sample }: Filled) -> Batch {
        for part in &parts {
            if part.file != self.file {
                (self.file, self.taken, self.hash, self.node) = (part.file, 0, 0, None);
            }
            self.taken += part.read;
            self.hash = self.hash.wrapping_add(part.hash);
        }
        let ends = parts.iter().skip(1).map(|part| part.facts_before).chain([builder.len()]);
        let files = parts
            .iter()
            .zip(ends)
            .map(|(part, end)| (part.file, (end - part.facts_before) as u64))
            .collect();
        if self.node.is_none() {
            self.node = builder.last_blank().map(str::to_owned);
        }
        let (hash, node) = (self.hash_text(), self.node.clone());
        let end = FactPosition { file: self.file, facts: self.taken, hash, sample, node };
        Batch { builder, read: parts.iter().map(|part| part.read).sum(), files, end }
    }

    /// Reports an invalid part, or returns the error that ends the stream.
    fn skip(&mut self, error: ReadError) -> Result<(), ReadError> {
        match &mut self.report {
            Some(report) if error.skipped.is_some() => report(&error).map_err(|failed| ReadError {
                message: format!("{}; it can't be reported: {failed}", error.message),
                skipped: None,
                ..error
            }),
            _ => Err(error),
        }
    }

    fn hash_text(&self) -> String {
        format!("{:032x}", self.hash)
    }
}

#[cfg(test)]
mod tests;
