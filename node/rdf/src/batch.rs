//! Splits a stream of facts into transactions, and recognises the facts of an earlier load.
//!
//! One thread cuts the file into chunks. Any thread makes a chunk into batches (`batch/fill.rs`), and parses it if it consists of lines.
//! The results are taken in the order of the file, so neither batches nor errors depend on threads.

mod fill;

use super::read::{Chunk, Quad, Quads, ReadError, Source};
use beam_wire::command::Builder;
use beam_wire::env::Env;
use fill::{Filled, Outcome, Shapes};
use futures::stream::{self, Stream, StreamExt};
use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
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
    /// Where it ends.
    pub end: Mark,
}

/// A place in a file, by the facts before it: so it is found again in a file that was compressed anew, or corrected after this place.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mark {
    /// How many facts are before it, including duplicates.
    pub facts: u64,
    /// A hash of them, in which their order does not count.
    pub hash: String,
    /// One of them: the first of the last batch.
    pub sample: Quad,
}

/// An error, with the number of facts before it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{cause} ({})", loaded_before(*taken))]
pub struct BatchError {
    /// The error, with its position.
    pub cause: ReadError,
    /// Facts in the batches before.
    pub taken: u64,
}

fn loaded_before(facts: u64) -> String {
    match facts {
        0 => "nothing was loaded from this file".into(),
        1 => "1 fact before it was loaded".into(),
        _ => format!("{facts} facts before it were loaded, none of its own batch"),
    }
}

/// The batches of a file. Ends after the first error, and drops the facts since the last batch.
///
/// As an iterator it works on the calling thread. [`Batches::in_parallel`] uses all cores.
pub struct Batches {
    quads: Quads,
    facts_max: usize,
    tally: Tally,
}

/// Takes what the chunks have given, in the order of the file.
#[derive(Default)]
struct Tally {
    waiting: VecDeque<Outcome>,
    /// The facts in the batches so far, and the sum of their hashes.
    taken: u64,
    hash: u128,
    report: Option<Report>,
    shapes: Option<Sender<Quad>>,
    has_failed: bool,
}

type Report = Box<dyn FnMut(&ReadError) -> io::Result<()> + Send>;

/// Splits a file into batches of at most `facts_max` facts that fit into a log entry.
///
/// # Panics
/// If `facts_max` is 0.
pub fn batches(quads: Quads, facts_max: usize) -> Batches {
    assert!(facts_max > 0, "batches of no facts");
    Batches { quads, facts_max, tally: Tally::default() }
}

impl Iterator for Batches {
    type Item = Result<Batch, BatchError>;

    fn next(&mut self) -> Option<Result<Batch, BatchError>> {
        self.next_of(self.facts_max)
    }
}

impl Batches {
    /// Goes on after invalid parts of the file, and reports each. An error of `report` ends the stream.
    pub fn skip_invalid(mut self, report: impl FnMut(&ReadError) -> io::Result<()> + Send + 'static) -> Batches {
        self.tally.report = Some(Box::new(report));
        self
    }

    /// Sends the facts of the shapes graph elsewhere, also those that [`Batches::skip_to`] passes. They are in no batch.
    pub fn divert_shapes(mut self, to: Sender<Quad>) -> Batches {
        self.tally.shapes = Some(to);
        self
    }

    /// Skips the facts before a mark of an earlier load. Returns false if the file begins with other facts now: then open it again.
    ///
    /// # Errors
    /// If the file can't be read up to there.
    pub fn skip_to(&mut self, facts: u64, hash: &str) -> Result<bool, BatchError> {
        while self.tally.taken < facts {
            let missing = usize::try_from(facts - self.tally.taken).unwrap_or(usize::MAX);
            if self.next_of(missing.min(self.facts_max)).transpose()?.is_none() {
                return Ok(false);
            }
        }
        Ok(self.tally.hash_text() == hash)
    }

    /// The same batches, made on blocking threads. It reads a few chunks ahead of its caller.
    pub fn in_parallel(self, env: &Env) -> impl Stream<Item = Result<Batch, BatchError>> + Send + use<> {
        let Batches { mut quads, facts_max, tally } = self;
        quads.use_cores(env);
        let (env, shapes) = (env.clone(), tally.wanted_shapes());
        let together = (env.cores() + 1).min(CHUNKS_MAX);

        let fill = move |(env, (chunk, source)): (Env, (Chunk, Arc<Source>))| async move {
            env.blocking(move || fill::batches(chunk, &source, shapes)).await
        };
        let outcomes = chunks(env, quads, facts_max).map(fill).buffered(together).boxed();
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

    /// The next batch. If it needs another chunk, that has up to so many facts.
    fn next_of(&mut self, facts_max: usize) -> Option<Result<Batch, BatchError>> {
        while !self.tally.has_failed {
            if let Some(batch) = self.tally.next() {
                return Some(batch);
            }
            let (chunk, source) = self.quads.chunk(facts_max)?;
            self.tally.waiting.extend(fill::batches(chunk, &source, self.tally.wanted_shapes()));
        }
        None
    }
}

fn chunks(env: Env, quads: Quads, facts_max: usize) -> impl Stream<Item = (Env, (Chunk, Arc<Source>))> {
    stream::unfold((env, quads), move |(env, mut quads)| async move {
        let (chunk, quads) = env.blocking(move || (quads.chunk(facts_max), quads)).await;
        Some(((env.clone(), chunk?), (env, quads)))
    })
}

impl Tally {
    fn wanted_shapes(&self) -> Shapes {
        if self.shapes.is_some() { Shapes::Apart } else { Shapes::InBatches }
    }

    /// The next batch or error of those that wait.
    fn next(&mut self) -> Option<Result<Batch, BatchError>> {
        loop {
            match self.waiting.pop_front()? {
                Outcome::Batch(Filled { builder, read, hash, sample }) => {
                    self.taken += read;
                    self.hash = self.hash.wrapping_add(hash);
                    let end = Mark { facts: self.taken, hash: self.hash_text(), sample };
                    return Some(Ok(Batch { builder, read, end }));
                }
                Outcome::Shape(quad) => {
                    // A caller that has dropped the receiver has given up the load.
                    self.shapes.iter().for_each(|shapes| _ = shapes.send(quad.clone()));
                }
                Outcome::Invalid(error) => {
                    if let Err(cause) = self.skip(error) {
                        self.has_failed = true;
                        return Some(Err(BatchError { cause, taken: self.taken }));
                    }
                }
            }
        }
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
