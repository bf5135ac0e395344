//! Splits a stream of facts into transactions, and recognises the facts of an earlier load.

use super::read::{Quad, Quads, ReadError, fact_too_large};
use beam_wire::Term;
use beam_wire::command::Builder;
use beam_wire::env::Size;
use beam_wire::message::log::BODY_BYTES_MAX;
use beam_wire::settings::SHAPES_GRAPH;
use std::hash::{Hash, Hasher};
use std::io;
use std::sync::mpsc::Sender;

/// Size of the terms and facts of one entry before compression. The rest is format, epoch, id, index and counts.
const BATCH_BYTES_MAX: usize = BODY_BYTES_MAX - 128;

/// In bytes. More makes hashing no faster.
const HASHED_AT_ONCE: usize = 64 * 1024;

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
    /// A hash of them, in their order.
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
pub struct Batches {
    quads: Quads,
    facts_max: usize,
    /// The fact that didn't fit into the previous batch.
    next: Option<Quad>,
    taken: u64,
    hash: FactsHash,
    report: Option<Report>,
    shapes: Option<Sender<Quad>>,
    ended: bool,
}

type Report = Box<dyn FnMut(&ReadError) -> io::Result<()> + Send>;

/// Splits a file into batches of at most `facts_max` facts that fit into a log entry.
///
/// # Panics
/// If `facts_max` is 0.
pub fn batches(quads: Quads, facts_max: usize) -> Batches {
    assert!(facts_max > 0, "batches of no facts");
    let hash = FactsHash::default();
    Batches { quads, facts_max, next: None, taken: 0, hash, report: None, shapes: None, ended: false }
}

impl Iterator for Batches {
    type Item = Result<Batch, BatchError>;

    fn next(&mut self) -> Option<Result<Batch, BatchError>> {
        if self.ended {
            return None;
        }
        match self.fill() {
            Err(cause) => Some(Err(self.fail(cause))),
            Ok(batch) => {
                self.taken += batch.as_ref().map_or(0, |batch| batch.read);
                batch.map(Ok)
            }
        }
    }
}

impl Batches {
    /// Goes on after invalid parts of the file, and reports each. An error of `report` ends the stream.
    pub fn skip_invalid(mut self, report: impl FnMut(&ReadError) -> io::Result<()> + Send + 'static) -> Batches {
        self.report = Some(Box::new(report));
        self
    }

    /// Sends the facts of the shapes graph elsewhere, also those that [`Batches::skip_to`] passes. They are in no batch.
    pub fn divert_shapes(mut self, to: Sender<Quad>) -> Batches {
        self.shapes = Some(to);
        self
    }

    /// Skips the facts before a mark of an earlier load. Returns false if the file begins with other facts now: then open it again.
    ///
    /// # Errors
    /// If the file can't be read up to there.
    pub fn skip_to(&mut self, facts: u64, hash: &str) -> Result<bool, BatchError> {
        while self.taken < facts {
            match self.quad() {
                Ok(Some(quad)) => self.hash.add(&quad),
                Ok(None) => return Ok(false),
                Err(cause) => return Err(self.fail(cause)),
            }
            self.taken += 1;
        }
        Ok(self.hash.text() == hash)
    }

    fn fail(&mut self, cause: ReadError) -> BatchError {
        self.ended = true;
        BatchError { cause, taken: self.taken }
    }

    /// The next batch; none at the end of the file.
    fn fill(&mut self) -> Result<Option<Batch>, ReadError> {
        let (mut builder, mut read, mut sample) = (Builder::new(), 0, None);
        while read < self.facts_max as u64 {
            let Some(quad) = self.quad()? else {
                self.ended = true;
                break;
            };
            // A fact that fills a batch alone is a transaction of its own.
            if read > 0 && builder.bytes() + Builder::bytes_of(&quad.fact, quad.graph.as_ref()) > BATCH_BYTES_MAX {
                self.next = Some(quad);
                break;
            }
            self.hash.add(&quad);
            sample.get_or_insert_with(|| quad.clone());
            builder.insert(quad.fact, quad.graph).map_err(|error| self.quads.refuse(error.to_string()))?;
            read += 1;
        }
        let facts = self.taken + read;
        Ok(sample.map(|sample| Batch { builder, read, end: Mark { facts, hash: self.hash.text(), sample } }))
    }

    /// The next fact that can be stored.
    fn quad(&mut self) -> Result<Option<Quad>, ReadError> {
        if let Some(quad) = self.next.take() {
            return Ok(Some(quad));
        }
        loop {
            let error = match self.quads.next() {
                None => return Ok(None),
                Some(Err(error)) => error,
                Some(Ok(quad)) => match Builder::bytes_of(&quad.fact, quad.graph.as_ref()) {
                    // The reader has checked that, but the new labels of blank nodes are longer.
                    bytes if self.quads.sizes.is_exceeded(Size::FileFactBytes, bytes) => {
                        let message = fact_too_large(&quad, bytes, &self.quads.sizes);
                        self.quads.refuse(message)
                    }
                    _ => match (&self.shapes, &quad.graph) {
                        (Some(shapes), Some(Term::Iri(graph))) if graph == SHAPES_GRAPH => match shapes.send(quad) {
                            Ok(()) => continue,
                            Err(unsent) => return Ok(Some(unsent.0)),
                        },
                        _ => return Ok(Some(quad)),
                    },
                },
            };
            match &mut self.report {
                Some(report) if error.skipped.is_some() => report(&error).map_err(|failed| ReadError {
                    message: format!("{}; it can't be reported: {failed}", error.message),
                    skipped: None,
                    ..error
                })?,
                _ => return Err(error),
            }
        }
    }
}

/// Hashes facts in their order.
#[derive(Default)]
struct FactsHash {
    all: blake3::Hasher,
    /// What follows: large pieces are hashed several times as fast.
    next: Vec<u8>,
}

impl FactsHash {
    fn add(&mut self, quad: &Quad) {
        quad.fact.hash(self);
        quad.graph.hash(self);
    }

    fn text(&mut self) -> String {
        self.all.update(&self.next);
        self.next.clear();
        self.all.finalize().to_hex().to_string()
    }
}

impl Hasher for FactsHash {
    fn write(&mut self, bytes: &[u8]) {
        if self.next.len() >= HASHED_AT_ONCE {
            self.all.update(&self.next);
            self.next.clear();
        }
        self.next.extend_from_slice(bytes);
    }

    fn finish(&self) -> u64 {
        unreachable!("the whole hash is used")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::read::Format;
    use crate::read::tests::{read_tiny, tiny};
    use beam_wire::command::{Command, Transact};
    use beam_wire::{Epoch, LogIndex, Term, TransactionId};
    use std::io::Cursor;

    fn of(text: impl Into<Vec<u8>>, facts_max: usize) -> Batches {
        batches(read_tiny(Cursor::new(text.into()), "data.nt", Format::NTriples, 1).unwrap(), facts_max)
    }

    fn line(n: usize) -> String {
        format!("<http://a/s{n}> <http://a/p> \"{n}\" .\n")
    }

    fn transact(batch: Batch) -> Transact {
        batch.builder.build(Epoch(1), TransactionId { born: LogIndex(1), random: 1 }, LogIndex(1), vec![])
    }

    #[test]
    fn every_fact_is_in_one_batch() {
        let text: String = (0..25).map(line).collect();
        let sizes: Vec<_> = of(text, 10).map(|batch| transact(batch.unwrap()).inserts.len()).collect();
        assert_eq!(sizes, [10, 10, 5]);
        assert_eq!(of("", 10).count(), 0);
        assert_eq!(of((0..10).map(line).collect::<String>(), 10).count(), 1);
    }

    #[test]
    fn facts_that_a_file_repeats_are_counted_but_sent_once() {
        let batch = of(line(1).repeat(7), 10).next().unwrap().unwrap();
        assert_eq!(batch.read, 7);
        assert_eq!(transact(batch).inserts.len(), 1);
    }

    #[test]
    fn invalid_lines_are_skipped_and_reported() {
        let text: String = (0..25).map(|n| if n % 10 == 7 { "oops\n".into() } else { line(n) }).collect();
        let (sender, reported) = std::sync::mpsc::channel();
        let report =
            move |error: &ReadError| sender.send((error.line, error.skipped.clone())).map_err(io::Error::other);
        let sizes: Vec<u64> = of(text.clone(), 10).skip_invalid(report).map(|batch| batch.unwrap().read).collect();
        assert_eq!(sizes, [10, 10, 3]);
        let skipped = Some("oops".to_owned());
        assert_eq!(reported.iter().collect::<Vec<_>>(), [(Some(8), skipped.clone()), (Some(18), skipped)]);
        let mut full = of(text, 10).skip_invalid(|_| Err(io::Error::other("the disk is full")));
        let error = full.next().unwrap().unwrap_err().to_string();
        assert!(error.starts_with("data.nt:8:") && error.contains("the disk is full"), "{error}");
        assert!(full.next().is_none());
    }

    #[test]
    fn facts_of_an_earlier_load_are_recognised() {
        let text = |corrected: &str| -> String {
            (0..25).map(|n| if n == 17 { corrected.to_owned() } else { line(n) }).collect()
        };
        let Mark { facts, hash, sample } = of(text("oops\n"), 10).next().unwrap().unwrap().end;
        assert_eq!((facts, &sample.fact[2]), (10, &Term::string("0")));
        let mut corrected = of(text(&line(17)), 10);
        assert_eq!(corrected.skip_to(facts, &hash), Ok(true));
        let rest: Vec<Batch> = corrected.map(|batch| batch.unwrap()).collect();
        assert_eq!(rest.iter().map(|batch| batch.read).collect::<Vec<_>>(), [10, 5]);
        let whole = of(text(&line(17)), 25).next().unwrap().unwrap();
        assert_eq!(rest.last().unwrap().end.hash, whole.end.hash, "it does not depend on the batches");
        assert_eq!(of(text("").replace("\"3\"", "\"4\""), 10).skip_to(facts, &hash), Ok(false));
        assert_eq!(of(line(0), 10).skip_to(facts, &hash), Ok(false));
    }

    #[test]
    fn the_batch_with_the_error_is_not_returned() {
        let text: String = (0..25).map(|n| if n == 17 { "oops\n".into() } else { line(n) }).collect();
        let mut batches = of(text, 10);
        assert_eq!(batches.next().unwrap().unwrap().read, 10);
        let error = batches.next().unwrap().unwrap_err();
        assert_eq!((error.taken, error.cause.line), (10, Some(18)));
        assert!(error.to_string().starts_with("data.nt:18:"), "{error}");
        assert!(error.to_string().contains("10 facts before it were loaded"), "{error}");
        assert!(batches.next().is_none());
    }

    #[test]
    fn large_facts_make_small_batches_that_fit_into_an_entry() {
        // Text that cannot be compressed.
        let mut seed = 1u64;
        let mut noise = || {
            let letters = (0..300_000).map(|_| {
                seed = seed.wrapping_mul(6364136223846793005).wrapping_add(1442695040888963407);
                char::from(b'#' + (seed >> 33) as u8 % 50)
            });
            letters.collect::<String>()
        };
        let text: String = (0..7).map(|n| format!("<http://a/s{n}> <http://a/p> \"{}\" .\n", noise())).collect();
        let batches: Vec<_> = of(text, 1000).map(|batch| batch.unwrap()).collect();
        assert_eq!(batches.iter().map(|batch| batch.read).collect::<Vec<_>>(), [3, 3, 1]);
        for batch in batches {
            let body = Command::Transact(transact(batch)).encode();
            assert!(body.len() <= BODY_BYTES_MAX);
            assert!(Command::decode(&body).is_ok());
        }
    }

    #[test]
    fn a_fact_above_the_limit_is_invalid_like_other_lines() {
        let fact_bytes_max = tiny(Size::FileFactBytes);
        let text = format!("{}<http://a/s> <http://a/p> \"{}\" .\n{}", line(1), "x".repeat(fact_bytes_max), line(2));
        let error = of(text.clone(), 1000).next().unwrap().unwrap_err();
        assert_eq!((error.taken, error.cause.line), (0, Some(2)));
        let expected = format!("the limit is {fact_bytes_max}");
        assert!(error.cause.message.starts_with("a fact about <http://a/s> has "), "{error}");
        assert!(error.cause.message.ends_with(&expected), "{error}");
        let batches: Vec<_> = of(text, 1000).skip_invalid(|_| Ok(())).map(|batch| batch.unwrap().read).collect();
        assert_eq!(batches, [2]);
    }
}
