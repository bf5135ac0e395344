//! Builds transactions in canonical order.

use super::{FactRef, READS_MAX, Transact};
use crate::ids::{Epoch, LogIndex, TransactionId};
use crate::term::{Term, TermError};
use foldhash::{HashMap, HashSet};

/// Collects the inserts and deletes of a transaction. [`Builder::build`] sorts them and removes
/// duplicates, as views require.
#[derive(Clone, Debug, Default)]
pub struct Builder {
    // The order of these tables has no effect: terms are placed by their number, and facts are
    // sorted.
    numbers: HashMap<Term, u32>,
    deletes: HashSet<FactRef>,
    inserts: HashSet<FactRef>,
    term_bytes: usize,
}

/// An upper bound for the size of a [`FactRef`], with fewer than 2^21 terms.
pub(super) const FACT_BYTES: usize = 13;

impl Builder {
    /// An empty transaction.
    pub fn new() -> Builder {
        Builder::default()
    }

    /// Adds an insert. `fact` is subject, predicate and object; the default graph is used if
    /// `graph` is none.
    ///
    /// # Errors
    /// If a term is not valid RDF at its position. The builder is unchanged then.
    pub fn insert(&mut self, fact: [Term; 3], graph: Option<Term>) -> Result<(), TermError> {
        let fact = self.number(fact, graph)?;
        self.inserts.insert(fact);
        Ok(())
    }

    /// Adds a delete. Deletes are applied before inserts, in whatever order they are added.
    ///
    /// # Errors
    /// As [`Builder::insert`].
    pub fn delete(&mut self, fact: [Term; 3], graph: Option<Term>) -> Result<(), TermError> {
        let fact = self.number(fact, graph)?;
        self.deletes.insert(fact);
        Ok(())
    }

    fn number(&mut self, fact: [Term; 3], graph: Option<Term>) -> Result<FactRef, TermError> {
        fact[0].can_be_subject()?;
        fact[1].can_be_predicate()?;
        graph.as_ref().map_or(Ok(()), Term::can_be_graph)?;
        // Known terms were checked when they were added. All new ones are checked before any is
        // added.
        let known = |term: &Term| match self.numbers.get(term) {
            Some(number) => Ok(Some(*number)),
            None => term.check().map(|()| None),
        };
        let [s, p, o] = &fact;
        let [s, p, o] = [known(s)?, known(p)?, known(o)?];
        let g = graph.as_ref().map_or(Ok(None), known)?;
        let [subject, predicate, object] = fact;
        Ok(FactRef {
            subject: s.unwrap_or_else(|| self.number_of(subject)),
            predicate: p.unwrap_or_else(|| self.number_of(predicate)),
            object: o.unwrap_or_else(|| self.number_of(object)),
            graph: graph.map(|graph| g.unwrap_or_else(|| self.number_of(graph))),
        })
    }

    /// The number of deletes and inserts.
    pub fn len(&self) -> usize {
        self.deletes.len() + self.inserts.len()
    }

    /// Whether there are no deletes and inserts.
    pub fn is_empty(&self) -> bool {
        self.deletes.is_empty() && self.inserts.is_empty()
    }

    /// An upper bound for the encoded size of all terms and facts, in bytes before compression.
    pub fn bytes(&self) -> usize {
        self.term_bytes + self.len() * FACT_BYTES
    }

    /// An upper bound for the encoded size of one more fact, in bytes before compression.
    pub fn bytes_of(fact: &[Term; 3], graph: Option<&Term>) -> usize {
        fact.iter().chain(graph).map(text_bytes).sum::<usize>() + FACT_BYTES
    }

    /// An upper bound for the encoded size of a term, in bytes.
    pub fn bytes_of_term(term: &Term) -> usize {
        text_bytes(term)
    }

    /// Builds the transaction. `reads` is the read set, in any order and with duplicates.
    ///
    /// # Panics
    /// If the read set has more than [`READS_MAX`] hashes: the caller must use wider access paths.
    pub fn build(
        self,
        epoch: Epoch,
        id: TransactionId,
        read_index: LogIndex,
        mut reads: Vec<u64>,
    ) -> Transact {
        reads.sort_unstable();
        reads.dedup();
        assert!(reads.len() <= READS_MAX, "{} reads exceed READS_MAX", reads.len());
        let mut terms: Vec<Option<Term>> = vec![None; self.numbers.len()];
        for (term, number) in self.numbers {
            terms[number as usize] = Some(term);
        }
        Transact {
            epoch,
            id,
            read_index,
            reads,
            terms: terms.into_iter().map(|term| term.expect("numbers are dense")).collect(),
            deletes: sorted(self.deletes),
            inserts: sorted(self.inserts),
        }
    }

    /// Makes room for so many further inserts, and for terms in their usual proportion.
    pub fn reserve(&mut self, inserts: usize) {
        self.inserts.reserve(inserts);
        self.numbers.reserve(inserts / 2);
    }

    /// Adds an insert whose terms have their numbers from [`Builder::number_of`]. The caller has
    /// checked their places.
    pub fn insert_numbered(&mut self, fact: FactRef) {
        self.inserts.insert(fact);
    }

    /// The label of the blank node that was added last.
    pub fn last_blank(&self) -> Option<&str> {
        let blanks = self.numbers.iter().filter_map(|(term, number)| match term {
            Term::Blank(label) => Some((number, label.as_str())),
            _ => None,
        });
        blanks.max().map(|(_, label)| label)
    }

    /// The number of a term, which is added if it is new. A transaction is invalid unless the term
    /// is valid, and a fact has it.
    pub fn number_of(&mut self, term: Term) -> u32 {
        let next = self.numbers.len() as u32;
        let bytes = text_bytes(&term);
        let number = *self.numbers.entry(term).or_insert(next);
        if number == next {
            self.term_bytes += bytes;
        }
        number
    }
}

fn sorted(facts: HashSet<FactRef>) -> Vec<FactRef> {
    let mut facts = Vec::from_iter(facts);
    // One number is compared faster than four. The default graph comes first.
    facts.sort_unstable_by_key(|fact| {
        let graph = fact.graph.map_or(0, |graph| graph + 1);
        [fact.subject, fact.predicate, fact.object, graph]
            .into_iter()
            .fold(0, |key, term| key << 32 | u128::from(term))
    });
    facts
}

/// An upper bound for the size of a term in postcard, which writes a length of up to 5 bytes before
/// each string.
fn text_bytes(term: &Term) -> usize {
    match term {
        Term::Iri(text) | Term::Blank(text) => 6 + text.len(),
        Term::Literal { lexical, datatype } => 11 + lexical.len() + datatype.len(),
        Term::LangLiteral { lexical, language, .. } => 13 + lexical.len() + language.len(),
        Term::Triple(parts) => 1 + parts.iter().map(text_bytes).sum::<usize>(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::Command;
    use crate::{codec, term::Direction};

    fn iri(text: &str) -> Term {
        Term::Iri(text.into())
    }

    fn transact(builder: Builder, reads: Vec<u64>) -> Transact {
        let id = TransactionId { born: LogIndex(7), random: 9 };
        builder.build(Epoch(1), id, LogIndex(7), reads)
    }

    #[test]
    fn transactions_are_valid_and_without_duplicates() {
        let mut builder = Builder::new();
        for object in ["x:o3", "x:o1", "x:o2", "x:o1"] {
            builder.insert([iri("x:s"), iri("x:p"), iri(object)], Some(iri("x:g"))).unwrap();
        }
        builder.delete([iri("x:s"), iri("x:p"), Term::string("old")], None).unwrap();
        assert_eq!(builder.len(), 4);
        let bound = builder.bytes();
        let transact = transact(builder, vec![5, 3, 5]);
        assert_eq!(transact.reads, [3, 5]);
        assert_eq!(transact.terms.len(), 7);
        assert_eq!(transact.inserts.len(), 3);
        assert!(
            codec::encode(&(&transact.terms, &transact.deletes, &transact.inserts)).len()
                <= bound + 3
        );
        let command = Command::Transact(transact);
        assert_eq!(Command::decode(&command.encode()), Ok(command));
    }

    #[test]
    fn a_rejected_fact_leaves_the_builder_unchanged() {
        let mut builder = Builder::new();
        assert!(builder.insert([Term::string("s"), iri("x:p"), iri("x:o")], None).is_err());
        assert!(builder.insert([iri("x:s"), Term::Blank("p".into()), iri("x:o")], None).is_err());
        assert!(builder.insert([iri("x:s"), iri("x:p"), iri("relative")], None).is_err());
        assert!(
            builder.insert([iri("x:s"), iri("x:p"), iri("x:o")], Some(Term::string("g"))).is_err()
        );
        assert!(builder.is_empty());
        assert_eq!(builder.bytes(), 0);
        assert_eq!(transact(builder, vec![]).terms, []);
    }

    #[test]
    fn the_size_bound_holds_for_every_kind_of_term() {
        let text = "t".repeat(300);
        let direction = Some(Direction::Rtl);
        for term in [
            iri(&format!("x:{text}")),
            Term::Blank(text.clone()),
            Term::string(text.clone()),
            Term::LangLiteral { lexical: text.clone(), language: "en".into(), direction },
            Term::Triple(Box::new([iri("x:s"), iri("x:p"), Term::string(text)])),
        ] {
            assert!(codec::encode(&term).len() <= text_bytes(&term));
        }
    }
}
