//! Makes one chunk of a file into batches. Most lines repeat the words of earlier ones, and each word becomes a term only once.

use crate::read::lines::Line;
use crate::read::plain::{self, Words};
use crate::read::{Chunk, Quad, ReadError, Source, fact_too_large};
use beam_wire::Term;
use beam_wire::command::{Builder, FactRef};
use beam_wire::env::Size;
use beam_wire::message::log::BODY_BYTES_MAX;
use beam_wire::settings::SHAPES_GRAPH;
use foldhash::HashMap;
use xxhash_rust::xxh3::{xxh3_64_with_seed, xxh3_128};

/// Size of the terms and facts of one entry before compression. The rest is format, epoch, id, index and counts.
const BATCH_BYTES_MAX: usize = BODY_BYTES_MAX - 128;
/// A fact is at most so much larger than its line: it may get a datatype, and longer labels.
const GROWTH_BYTES: usize = 256;
/// Tables begin with room for so many facts, which is about a usual batch.
const RESERVED_FACTS: usize = 2048;

/// Where the facts of the shapes graph go.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Shapes {
    InBatches,
    Apart,
}

/// Something that a chunk has. A batch follows the errors among its facts.
pub(super) enum Outcome {
    Batch(Filled),
    Shape(Quad),
    Invalid(ReadError),
}

pub(super) struct Filled {
    pub builder: Builder,
    /// How many facts were read for it, and the sum of their hashes.
    pub read: u64,
    pub hash: u128,
    /// The first of them.
    pub sample: Quad,
}

/// A term of the open batch.
#[derive(Clone, Copy)]
struct Known {
    number: u32,
    hash: u64,
}

/// What a word stands for.
enum Meaning {
    Known(Known),
    New(Term),
}

struct Filler<'a> {
    source: &'a Source,
    shapes: Shapes,
    outcomes: Vec<Outcome>,
    open: Option<Filled>,
    /// The words of the open batch. Graphs are apart, because the default graph has names that mean something else elsewhere.
    terms: HashMap<&'a str, Known>,
    graphs: HashMap<Option<&'a str>, Option<Known>>,
}

pub(super) fn batches(chunk: Chunk, source: &Source, shapes: Shapes) -> Vec<Outcome> {
    match chunk {
        Chunk::Parsed(found) => {
            let mut filler = Filler::new(source, shapes);
            found.into_iter().for_each(|found| filler.add(found));
            filler.finish()
        }
        Chunk::Lines(mut lines) => {
            let failure = lines.take_failure(source);
            let mut filler = Filler::new(source, shapes);
            filler.terms.reserve(RESERVED_FACTS / 2);
            for line in lines.iter() {
                if filler.add_plain(line).is_none() {
                    line.read(source, |found| filler.add(found));
                }
            }
            filler.outcomes.extend(failure.map(Outcome::Invalid));
            filler.finish()
        }
    }
}

impl<'a> Filler<'a> {
    fn new(source: &'a Source, shapes: Shapes) -> Filler<'a> {
        let (terms, graphs) = Default::default();
        Filler { source, shapes, outcomes: Vec::new(), open: None, terms, graphs }
    }

    fn finish(mut self) -> Vec<Outcome> {
        self.close();
        self.outcomes
    }

    fn close(&mut self) {
        self.outcomes.extend(self.open.take().map(Outcome::Batch));
        self.terms.clear();
        self.graphs.clear();
    }

    fn add(&mut self, found: Result<Quad, ReadError>) {
        if let Err(error) = found.and_then(|quad| self.add_quad(quad)) {
            self.outcomes.push(Outcome::Invalid(error));
        }
    }

    fn add_quad(&mut self, quad: Quad) -> Result<(), ReadError> {
        let (source, bytes) = (self.source, Builder::bytes_of(&quad.fact, quad.graph.as_ref()));
        // The reader has checked that, but the new labels of blank nodes are longer.
        if source.sizes.is_exceeded(Size::FileFactBytes, bytes) {
            return Err(source.refuse(fact_too_large(&quad, bytes, &source.sizes)));
        }
        if self.is_apart(quad.graph.as_ref()) {
            self.outcomes.push(Outcome::Shape(quad));
            return Ok(());
        }
        // A fact that fills a batch alone is a transaction of its own.
        if self.open.as_ref().is_some_and(|open| open.builder.bytes() + bytes > BATCH_BYTES_MAX) {
            self.close();
        }

        let hash = hash_fact(quad.fact.each_ref().map(hash_term), quad.graph.as_ref().map(hash_term));
        let open = self.open.get_or_insert_with(|| {
            let mut builder = Builder::new();
            builder.reserve(RESERVED_FACTS);
            Filled { builder, read: 0, hash: 0, sample: quad.clone() }
        });
        // Readers return only valid facts, so this error is none of the file, and can't be skipped.
        let refused = |message| ReadError { skipped: None, ..source.refuse(message) };
        open.builder.insert(quad.fact, quad.graph).map_err(|error| refused(error.to_string()))?;
        open.count(hash);
        Ok(())
    }

    fn is_apart(&self, graph: Option<&Term>) -> bool {
        self.shapes == Shapes::Apart && matches!(graph, Some(Term::Iri(iri)) if iri == SHAPES_GRAPH)
    }

    /// Adds the fact of a plain line to the open batch, as [`Filler::add_quad`] would. Changes nothing if it returns none.
    fn add_plain(&mut self, line: Line<'a>) -> Option<()> {
        let bytes = line.bytes() + self.source.graph.as_ref().map_or(0, Builder::bytes_of_term) + GROWTH_BYTES;
        let fits = self.open.as_ref()?.builder.bytes() + bytes <= BATCH_BYTES_MAX;
        if !fits || bytes > self.source.sizes.get(Size::FileFactBytes) {
            return None;
        }
        let Words { fact: [s, p, o], graph: g } = line.words()?;
        let (subject, predicate, object) = (self.meaning(s)?, self.meaning(p)?, self.meaning(o)?);
        let (graph, is_new_graph) = match self.graphs.get(&g) {
            Some(known) => (known.map(Meaning::Known), false),
            None => (self.new_graph(g)?.map(Meaning::New), true),
        };

        let open = self.open.as_mut()?;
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
        open.builder.insert_numbered(FactRef { subject, predicate, object, graph: graph.map(|term| term.number) });
        open.count(hash_fact(fact.map(|term| term.hash), graph.map(|term| term.hash)));
        Some(())
    }

    /// None if the word is invalid.
    #[inline]
    fn meaning(&self, word: &str) -> Option<Meaning> {
        if let Some(known) = self.terms.get(word) {
            return Some(Meaning::Known(*known));
        }
        let mut term = plain::term(word)?;
        self.source.rename(&mut term).ok()?;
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
    fn add_term(&mut self, term: Term) -> Known {
        Known { hash: hash_term(&term), number: self.builder.number_of(term) }
    }

    fn count(&mut self, fact_hash: u128) {
        self.read += 1;
        self.hash = self.hash.wrapping_add(fact_hash);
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
