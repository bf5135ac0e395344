//! Makes some chunks into batches. Most lines repeat the words of earlier ones, and each word
//! becomes a term only once.

use crate::read::lines::Line;
use crate::read::plain::{self, Words};
use crate::read::{Chunk, Quad, ReadError, Source, fact_too_large};
use crate::star;
use beam_wire::Term;
use beam_wire::command::{Builder, FactRef};
use beam_wire::env::Size;
use beam_wire::message::log::BODY_BYTES_MAX;
use beam_wire::settings::SHAPES_GRAPH;
use foldhash::HashMap;
use std::sync::Arc;
use xxhash_rust::xxh3::{xxh3_64_with_seed, xxh3_128};

/// Size of the terms and facts of one entry before compression. The rest is format, epoch, id,
/// index and counts.
const BATCH_BYTES_MAX: usize = BODY_BYTES_MAX - 128;
/// A fact is at most so much larger than its line: it may get a datatype, and longer labels.
const GROWTH_BYTES: usize = 256;
/// Tables begin with room for so many facts, which is about a usual batch.
const RESERVED_FACTS: usize = 2048;

/// What the caller does with the outcomes.
#[derive(Clone, Copy)]
pub(super) struct Rules {
    /// The facts of the shapes graph are in no batch.
    pub diverts_shapes: bool,
    pub skips_invalid: bool,
}

/// A chunk of a file, or why the file cannot be opened.
#[derive(Clone)]
pub(super) struct Piece {
    pub file: usize,
    pub content: Result<(Chunk, Arc<Source>), ReadError>,
}

/// Something that a chunk has, perhaps with the number of its file. A batch follows the errors
/// among its facts.
pub(super) enum Outcome {
    Batch(Filled),
    Shape(usize, Quad),
    Invalid(usize, ReadError),
}

pub(super) struct Filled {
    pub builder: Builder,
    /// One for each file.
    pub parts: Vec<Part>,
    /// The first fact.
    pub sample: Quad,
}

/// The facts of one file in a batch.
pub(super) struct Part {
    pub file: usize,
    /// How many facts were read, and the sum of their hashes.
    pub read: u64,
    pub hash: u128,
    /// The size of the builder before them.
    pub facts_before: usize,
}

/// A term of the open batch.
#[derive(Clone, Copy)]
struct BatchTerm {
    number: u32,
    hash: u64,
}

/// What a word stands for.
enum Meaning {
    Known(BatchTerm),
    New(Term),
}

/// The batches so far.
#[derive(Default)]
struct Output {
    outcomes: Vec<Outcome>,
    open: Option<Filled>,
}

/// Adds one chunk to the batches.
struct Filler<'a> {
    source: &'a Source,
    file: usize,
    rules: Rules,
    output: &'a mut Output,
    /// The words of the open batch. Graphs are apart, because the default graph has names that mean
    /// something else elsewhere.
    terms: HashMap<&'a str, BatchTerm>,
    graphs: HashMap<Option<&'a str>, Option<BatchTerm>>,
}

/// An error drops the open batch, but must not cost the files before its own. So those get a batch
/// of their own then.
pub(super) fn batches(mut pieces: Vec<Piece>, rules: Rules) -> Vec<Outcome> {
    if pieces.first().map(|piece| piece.file) == pieces.last().map(|piece| piece.file) {
        return fill(pieces, rules);
    }
    let outcomes = fill(pieces.clone(), rules);
    let failed = outcomes.iter().find_map(|outcome| match outcome {
        Outcome::Invalid(file, error) if !rules.skips_invalid || error.skipped.is_none() => {
            Some(*file)
        }
        _ => None,
    });
    let Some(failed) = failed else { return outcomes };
    let rest = pieces.split_off(pieces.partition_point(|piece| piece.file < failed));
    [pieces, rest].into_iter().flat_map(|pieces| fill(pieces, rules)).collect()
}

fn fill(pieces: Vec<Piece>, rules: Rules) -> Vec<Outcome> {
    let mut output = Output::default();
    for Piece { file, content } in pieces {
        match content {
            Ok((chunk, source)) => add_chunk(chunk, &source, file, rules, &mut output),
            Err(error) => output.outcomes.push(Outcome::Invalid(file, error)),
        }
    }
    output.outcomes.extend(output.open.map(Outcome::Batch));
    output.outcomes
}

fn add_chunk(chunk: Chunk, source: &Source, file: usize, rules: Rules, output: &mut Output) {
    match chunk {
        Chunk::Parsed(found) => {
            let mut filler = Filler::new(source, file, rules, output);
            found.into_iter().for_each(|found| filler.add(found.map(|quad| (quad, Vec::new()))));
        }
        Chunk::Lines(lines) => {
            let mut filler = Filler::new(source, file, rules, output);
            filler.terms.reserve(lines.size().0 / 2);
            for line in lines.iter() {
                if filler.add_plain(line).is_none() {
                    line.read(source, |found| filler.add(found));
                }
            }
            output
                .outcomes
                .extend(lines.failure(source).map(|error| Outcome::Invalid(file, error)));
        }
    }
}

impl<'a> Filler<'a> {
    fn new(source: &'a Source, file: usize, rules: Rules, output: &'a mut Output) -> Filler<'a> {
        let (terms, graphs) = Default::default();
        Filler { source, file, rules, output, terms, graphs }
    }

    fn close(&mut self) {
        self.output.outcomes.extend(self.output.open.take().map(Outcome::Batch));
        self.terms.clear();
        self.graphs.clear();
    }

    /// Adds a fact after the links of its quoted triples. Only the fact counts for a
    /// [`FactPosition`](super::FactPosition), so that a line is one fact.
    fn add(&mut self, found: Result<(Quad, Vec<Quad>), ReadError>) {
        let added = found.and_then(|(quad, links)| {
            links.into_iter().try_for_each(|link| self.add_quad(link, None))?;
            let hash =
                hash_fact(quad.fact.each_ref().map(hash_term), quad.graph.as_ref().map(hash_term));
            self.add_quad(quad, Some(hash))
        });
        if let Err(error) = added {
            self.output.outcomes.push(Outcome::Invalid(self.file, error));
        }
    }

    fn add_quad(&mut self, quad: Quad, hash: Option<u128>) -> Result<(), ReadError> {
        let (source, bytes) = (self.source, Builder::bytes_of(&quad.fact, quad.graph.as_ref()));
        // The reader has checked that, but the new labels of blank nodes are longer.
        if source.sizes.is_exceeded(Size::FileFactBytes, bytes) {
            return Err(source.refuse(fact_too_large(&quad, bytes, &source.sizes)));
        }
        if self.is_apart(quad.graph.as_ref()) {
            self.output.outcomes.push(Outcome::Shape(self.file, quad));
            return Ok(());
        }
        // A fact that fills a batch alone is a transaction of its own.
        if self
            .output
            .open
            .as_ref()
            .is_some_and(|open| open.builder.bytes() + bytes > BATCH_BYTES_MAX)
        {
            self.close();
        }

        let open = self.output.open.get_or_insert_with(|| {
            let mut builder = Builder::new();
            builder.reserve(RESERVED_FACTS);
            Filled { builder, parts: Vec::new(), sample: quad.clone() }
        });
        open.begin(self.file);
        // Readers return only valid facts, so this error is none of the file, and can't be skipped.
        let refused = |message| ReadError { skipped: None, ..source.refuse(message) };
        open.builder.insert(quad.fact, quad.graph).map_err(|error| refused(error.to_string()))?;
        hash.into_iter().for_each(|hash| open.count(hash));
        Ok(())
    }

    fn is_apart(&self, graph: Option<&Term>) -> bool {
        self.rules.diverts_shapes && matches!(graph, Some(Term::Iri(iri)) if iri == SHAPES_GRAPH)
    }

    /// Adds the fact of a plain line to the open batch, as [`Filler::add_quad`] would. Changes
    /// nothing if it returns none.
    fn add_plain(&mut self, line: Line<'a>) -> Option<()> {
        let bytes = line.bytes()
            + self.source.graph.as_ref().map_or(0, Builder::bytes_of_term)
            + GROWTH_BYTES;
        let fits = self.output.open.as_ref()?.builder.bytes() + bytes <= BATCH_BYTES_MAX;
        if !fits || bytes > self.source.sizes.get(Size::FileFactBytes) {
            return None;
        }
        let Words { fact: [s, p, o], graph: g } = line.words()?;
        let (subject, predicate, object) = (self.meaning(s)?, self.meaning(p)?, self.meaning(o)?);
        let (graph, is_new_graph) = match self.graphs.get(&g) {
            Some(known) => (known.map(Meaning::Known), false),
            None => (self.new_graph(g)?.map(Meaning::New), true),
        };

        let open = self.output.open.as_mut()?;
        open.begin(self.file);
        let mut learn = |word, meaning| match meaning {
            Meaning::Known(known) => known,
            Meaning::New(term) => *self.terms.entry(word).or_insert(open.add_term(term)),
        };
        let fact = [learn(s, subject), learn(p, predicate), learn(o, object)];
        let graph = graph.map(|meaning| match meaning {
            Meaning::Known(known) => known,
            Meaning::New(term) => open.add_term(term),
        });
        if is_new_graph {
            self.graphs.insert(g, graph);
        }

        let [subject, predicate, object] = fact.map(|term| term.number);
        open.builder.insert_numbered(FactRef {
            subject,
            predicate,
            object,
            graph: graph.map(|term| term.number),
        });
        open.count(hash_fact(fact.map(|term| term.hash), graph.map(|term| term.hash)));
        Some(())
    }

    /// Returns the meaning of a word, or none if the word is invalid or may be a quoted triple.
    #[inline]
    fn meaning(&self, word: &str) -> Option<Meaning> {
        if let Some(known) = self.terms.get(word) {
            return Some(Meaning::Known(*known));
        }
        let mut term = plain::term(word).filter(|term| !star::has_prefix(term))?;
        self.source.rename(&mut term).ok()?;
        self.source.literals.apply(&mut term);
        Some(Meaning::New(term))
    }

    /// The graph of the facts with this word; none if it is invalid, or its facts are in no batch.
    fn new_graph(&self, word: Option<&str>) -> Option<Option<Term>> {
        let written = match word {
            Some(word) => Some(plain::term(word)?),
            None => None,
        };
        self.source.place_graph(written).ok().filter(|graph| !self.is_apart(graph.as_ref()))
    }
}

impl Filled {
    fn add_term(&mut self, term: Term) -> BatchTerm {
        BatchTerm { hash: hash_term(&term), number: self.builder.number_of(term) }
    }

    /// Notes that the next fact is from this file.
    fn begin(&mut self, file: usize) {
        if self.parts.last().is_none_or(|part| part.file != file) {
            self.parts.push(Part { file, read: 0, hash: 0, facts_before: self.builder.len() });
        }
    }

    fn count(&mut self, fact_hash: u128) {
        let part = self.parts.last_mut().expect("the file has begun");
        part.read += 1;
        part.hash = part.hash.wrapping_add(fact_hash);
    }
}

fn hash_fact([subject, predicate, object]: [u64; 3], graph: Option<u64>) -> u128 {
    xxh3_128([subject, predicate, object, graph.unwrap_or(0)].map(u64::to_le_bytes).as_flattened())
}

fn hash_term(term: &Term) -> u64 {
    let after = |seed: u64, text: &str| xxh3_64_with_seed(text.as_bytes(), seed);
    match term {
        Term::Iri(iri) => after(0, iri),
        Term::Blank(label) => after(1, label),
        Term::Literal { lexical, datatype } => after(after(2, datatype), lexical),
        Term::LangLiteral { lexical, language, direction } => {
            after(after(direction.map_or(3, |direction| 4 + direction as u64), language), lexical)
        }
        Term::Triple(parts) => hash_fact(parts.each_ref().map(hash_term), None) as u64,
    }
}
