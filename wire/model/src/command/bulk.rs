//! Transactions of any size: their facts travel in entries of their own, and one last entry commits
//! them all.
//!
//! A [`Part`] changes nothing until a [`Bulk`] names its entry. Parts that are never named expire
//! with the id of their transaction, as the log grows.

use super::{BULK_FORMAT, Command, FactRef, LONG_FACTS_FORMAT, Transact, body};
use crate::fact::{Fact, GraphPattern};
use crate::ids::{LogIndex, TransactionId};
use crate::settings::{ALLOW_WARNINGS, SHAPES_GRAPH};
use crate::term::{Term, TermError, TermId};
use crate::{BODY_BYTES_MAX, codec};
use bytes::Bytes;
use foldhash::{HashMap, HashSet};
use serde::{Deserialize, Serialize};
use std::hash::BuildHasher;

/// The maximum number of entries with parts of one transaction.
pub const PARTS_MAX: usize = 1 << 16;

/// The maximum number of pieces of one part: enough for a part with one fact of the maximum size,
/// if it does not compress.
pub const PIECES_MAX: usize = 56;

/// The maximum number of pieces of one part while a format is in force.
pub fn pieces_max(format: u16) -> usize {
    if format < LONG_FACTS_FORMAT { 20 } else { PIECES_MAX }
}

/// The maximum size of all pieces of one part together, in bytes.
pub const JOINED_BYTES_MAX: usize = PIECES_MAX * BODY_BYTES_MAX;

/// The size of a [`Piece`] without its bytes, at most.
const PIECE_BYTES: usize = 64;

/// The maximum number of graph patterns that one transaction clears.
pub const CLEARS_MAX: usize = 1 << 10;

/// Facts of a large transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Part {
    /// The id of the transaction.
    pub id: TransactionId,
    /// The term table: each term once, no unused terms.
    #[serde(deserialize_with = "body::terms")]
    pub terms: Vec<Term>,
    /// The table continues with terms by id only: those whose id contains the value, and those that
    /// the database has already because the transaction has read them.
    #[serde(deserialize_with = "body::ids")]
    pub known: Vec<TermId>,
    /// Facts to delete, as positions in the table: strictly ascending.
    #[serde(deserialize_with = "body::facts")]
    pub deletes: Vec<FactRef>,
    /// Facts to insert: strictly ascending.
    #[serde(deserialize_with = "body::facts")]
    pub inserts: Vec<FactRef>,
}

/// Some bytes of a [`Part`] that is larger than an entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Piece {
    /// The id of the transaction.
    pub id: TransactionId,
    /// A piece of the encoded command.
    pub bytes: Bytes,
}

/// Commits a transaction that consists of more than one entry, or that clears whole graphs.
///
/// First the graphs are cleared, then all deletes are applied, then all inserts: those of the
/// parts, and its own.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bulk {
    /// The transaction, with the facts that fit into this entry.
    pub transact: Transact,
    /// The graphs to clear, as they are before this entry.
    #[serde(deserialize_with = "body::clears")]
    pub clears: Vec<GraphPattern>,
    /// The parts: each the index of its entry, or those of its pieces in order. No index is used
    /// twice.
    #[serde(deserialize_with = "body::parts")]
    pub parts: Vec<Vec<LogIndex>>,
}

/// Collects facts for the parts of a large transaction.
#[derive(Clone, Debug, Default)]
pub struct PartBuilder {
    /// The iteration order of the maps and sets has no effect.
    numbers: HashMap<TermId, u32>,
    /// The numbers of terms by a quick hash of their text. It spares computing an id again.
    by_text: HashMap<u64, u32>,
    terms: Vec<(TermId, Option<Term>)>,
    deletes: HashSet<[u32; 4]>,
    inserts: HashSet<[u32; 4]>,
    bytes: usize,
}

/// The number of the default graph in [`PartBuilder`].
const DEFAULT_GRAPH: u32 = u32::MAX;

impl PartBuilder {
    /// An empty part.
    pub fn new() -> PartBuilder {
        PartBuilder::default()
    }

    /// Adds a fact to insert or to delete. `term` returns the terms that the database may not have
    /// yet; they must be valid at their positions.
    pub fn add<'t>(
        &mut self,
        insert: bool,
        fact: &Fact,
        term: impl Fn(&TermId) -> Option<&'t Term>,
    ) {
        let mut number = |id: &TermId| {
            if *id == TermId::DEFAULT_GRAPH {
                return DEFAULT_GRAPH;
            }
            let next = self.terms.len() as u32;
            *self.numbers.entry(*id).or_insert_with(|| {
                let text = term(id).filter(|_| !id.is_inline());
                self.bytes += text.map_or(id.0.len(), super::Builder::bytes_of_term);
                self.terms.push((*id, text.cloned()));
                next
            })
        };
        let numbers = [&fact.subject, &fact.predicate, &fact.object, &fact.graph].map(&mut number);
        if if insert { &mut self.inserts } else { &mut self.deletes }.insert(numbers) {
            self.bytes += super::builder::FACT_BYTES;
        }
    }

    /// Adds a fact to insert or to delete, with its terms. The default graph is used if `graph` is
    /// none.
    ///
    /// # Errors
    /// If a term is not valid RDF at its position. The builder is unchanged then.
    pub fn add_terms(
        &mut self,
        insert: bool,
        fact: &[Term; 3],
        graph: Option<&Term>,
    ) -> Result<(), TermError> {
        fact[0].can_be_subject()?;
        fact[1].can_be_predicate()?;
        graph.map_or(Ok(()), Term::can_be_graph)?;
        let [subject, predicate, object] = fact.each_ref().map(|term| self.id_of(term));
        let graph_id = graph.map_or(TermId::DEFAULT_GRAPH, |graph| self.id_of(graph));
        let terms = || {
            [(subject, &fact[0]), (predicate, &fact[1]), (object, &fact[2])]
                .into_iter()
                .chain(graph.map(|g| (graph_id, g)))
        };
        // Known terms were checked when they were added.
        terms()
            .filter(|(id, _)| !self.numbers.contains_key(id))
            .try_for_each(|(_, term)| term.check())?;
        let first_new = self.terms.len();
        self.add(insert, &Fact { subject, predicate, object, graph: graph_id }, |id| {
            terms().find(|(of, _)| of == id).map(|(_, term)| term)
        });
        for (number, (_, text)) in (first_new as u32..).zip(&self.terms[first_new..]) {
            if let Some(text) = text {
                self.by_text.insert(self.by_text.hasher().hash_one(text), number);
            }
        }
        Ok(())
    }

    fn id_of(&self, term: &Term) -> TermId {
        let number = self.by_text.get(&self.by_text.hasher().hash_one(term));
        match number.map(|number| &self.terms[*number as usize]) {
            Some((id, Some(text))) if text == term => *id,
            _ => TermId::of(term),
        }
    }

    /// An upper bound for the encoded size, in bytes before compression.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// The number of facts.
    pub fn len(&self) -> usize {
        self.deletes.len() + self.inserts.len()
    }

    /// Whether it has no facts.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Builds the part.
    pub fn build(self, id: TransactionId) -> Part {
        let with_text = self.terms.iter().filter(|(_, text)| text.is_some()).count() as u32;
        let (mut next_text, mut next_known) = (0, with_text);
        let positions: Vec<u32> = self
            .terms
            .iter()
            .map(|(_, text)| {
                let next = if text.is_some() { &mut next_text } else { &mut next_known };
                *next += 1;
                *next - 1
            })
            .collect();
        let facts = |numbers: &HashSet<[u32; 4]>| {
            let position = |number: u32| positions[number as usize];
            let place = |[s, p, o, g]: &[u32; 4]| FactRef {
                subject: position(*s),
                predicate: position(*p),
                object: position(*o),
                graph: (*g != DEFAULT_GRAPH).then(|| position(*g)),
            };
            let mut facts: Vec<FactRef> = numbers.iter().map(place).collect();
            facts.sort_unstable();
            facts
        };
        let (deletes, inserts) = (facts(&self.deletes), facts(&self.inserts));
        let (mut terms, mut known) = (Vec::new(), Vec::new());
        for (id, text) in self.terms {
            match text {
                Some(text) => terms.push(text),
                None => known.push(id),
            }
        }
        Part { id, terms, known, deletes, inserts }
    }
}

impl Part {
    /// The ids of the whole term table, in order.
    pub fn term_ids(&self) -> Vec<TermId> {
        self.terms.iter().map(TermId::of).chain(self.known.iter().copied()).collect()
    }
}

impl Part {
    /// The bodies of its entries: one, or several pieces if it is too large for an entry.
    ///
    /// A part that names the shapes graph, or has a long fact, is always in pieces. An api node
    /// reads those back before the commit, and so learns that the shapes change, or that the part
    /// needs a later format.
    pub fn into_bodies(self) -> Vec<Bytes> {
        let (id, format) = (self.id, self.format());
        let has_shapes = self.terms.iter().any(
            |term| matches!(term, Term::Iri(iri) if iri == SHAPES_GRAPH || iri == ALLOW_WARNINGS),
        );
        let mut body = body::pack(format, codec::encode(&Command::Part(self)));
        if body.len() <= BODY_BYTES_MAX && !has_shapes && format == BULK_FORMAT {
            return vec![body];
        }
        let piece_bytes = (body.len() - 1).min(BODY_BYTES_MAX - PIECE_BYTES);
        let mut pieces = Vec::new();
        while !body.is_empty() {
            let bytes = body.split_to(body.len().min(piece_bytes));
            pieces.push(Command::Piece(Piece { id, bytes }).encode());
        }
        pieces
    }
}

impl Bulk {
    /// All entries with its parts.
    pub fn entries(&self) -> impl Iterator<Item = LogIndex> {
        self.parts.iter().flatten().copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::Epoch;

    const ID: TransactionId = TransactionId { born: LogIndex(7), random: 9 };

    fn iri(text: &str) -> Term {
        Term::Iri(text.into())
    }

    fn part() -> Part {
        let terms = [
            iri("x:s"),
            iri("x:p"),
            Term::string("a string that is too long to be inline"),
            Term::string("o"),
        ];
        let ids: Vec<TermId> = terms.iter().map(TermId::of).collect();
        let texts: HashMap<TermId, Term> = ids.iter().copied().zip(terms).collect();
        let fact = |object: usize, graph| Fact {
            subject: ids[0],
            predicate: ids[1],
            object: ids[object],
            graph,
        };
        let mut builder = PartBuilder::new();
        // Terms of deleted facts are known.
        builder.add(false, &fact(0, ids[1]), |_| None);
        for (object, graph) in [
            (3, TermId::DEFAULT_GRAPH),
            (2, TermId::DEFAULT_GRAPH),
            (2, TermId::DEFAULT_GRAPH),
            (2, ids[0]),
        ] {
            builder.add(true, &fact(object, graph), |id| texts.get(id));
        }
        assert_eq!(builder.len(), 4);
        let bytes = builder.bytes();
        let part = builder.build(ID);
        assert!(crate::codec::encode(&part).len() <= bytes + 24);
        part
    }

    #[test]
    fn parts_are_valid_and_without_duplicates() {
        let part = part();
        assert_eq!((part.terms.len(), part.known.len()), (1, 3));
        assert_eq!((part.deletes.len(), part.inserts.len()), (1, 3));
        let command = Command::Part(part.clone());
        assert_eq!(Command::decode_with_ids(&command.encode()), Ok((command, part.term_ids())));
    }

    #[test]
    fn invalid_parts_are_rejected() {
        let why = |change: fn(&mut Part)| {
            let mut part = part();
            change(&mut part);
            Command::decode(&Command::Part(part).encode()).unwrap_err().to_string()
        };
        assert!(
            why(|part| part.known.push(TermId::of(&iri("x:unused")))).contains("unused term 4")
        );
        assert!(why(|part| part.known[2] = part.known[0]).contains("duplicate term"));
        assert!(why(|part| part.inserts.reverse()).contains("inserts are not"));
        assert!(why(|part| part.inserts[2].subject = 9).contains("unknown term 9"));
        assert!(why(|part| part.known[0] = TermId::of(&Term::string("s"))).contains("subject"));
        assert!(why(|part| part.known[0] = TermId::DEFAULT_GRAPH).contains("no id of a term"));
    }

    #[test]
    fn a_part_that_is_larger_than_an_entry_is_divided() {
        let mut part = part();
        assert_eq!(part.clone().into_bodies(), [Command::Part(part.clone()).encode()]);
        let mut seed = 1u64;
        let noise = (0..2_000_000).map(|_| {
            seed = seed.wrapping_mul(6364136223846793005).wrapping_add(1442695040888963407);
            char::from(b'!' + (seed >> 33) as u8 % 90)
        });
        part.terms[0] = Term::string(noise.collect::<String>());
        let bodies = part.clone().into_bodies();
        assert!(bodies.len() > 1 && bodies.iter().all(|body| body.len() <= BODY_BYTES_MAX));
        let pieces = bodies.iter().flat_map(|body| match Command::decode(body) {
            Ok(Command::Piece(piece)) if piece.id == ID => piece.bytes,
            other => panic!("{other:?}"),
        });
        assert_eq!(Command::decode(&pieces.collect::<Vec<u8>>()), Ok(Command::Part(part)));
    }

    #[test]
    fn a_bulk_names_each_entry_once() {
        let transact = super::super::Builder::new().build(Epoch(1), ID, LogIndex(7), vec![]);
        let parts = vec![vec![LogIndex(9)], vec![LogIndex(10), LogIndex(8)]];
        let bulk = Bulk { transact, clears: vec![GraphPattern::AnyNamed], parts };
        assert_eq!(bulk.entries().collect::<Vec<_>>(), [9, 10, 8].map(LogIndex));
        let command = Command::Bulk(bulk.clone());
        assert_eq!(Command::decode(&command.encode()), Ok(command));
        for parts in [vec![vec![]], vec![vec![LogIndex(9)], vec![LogIndex(9)]]] {
            let invalid = Command::Bulk(Bulk { parts, ..bulk.clone() });
            assert!(Command::decode(&invalid.encode()).is_err());
        }
    }

    /// Programs that know format 1 only take these commands for malformed ones. So must newer ones,
    /// in an entry of that format.
    #[test]
    fn commands_of_format_2_are_malformed_in_format_1() {
        let mut body = Command::Part(part()).encode().to_vec();
        assert_eq!(Command::format_of(&body), Ok(2));
        body[0] = 1;
        assert!(Command::decode(&body).unwrap_err().to_string().contains("needs format 2"));
    }
}
