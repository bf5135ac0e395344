//! The numbers that stand for terms in one query: those of the data's dictionary, and after them those of all other terms.

use super::Result;
use super::data::Dictionary;
use super::memory::Held;
use super::values::IdRange;
use beam_rdf::convert::from_oxrdf;
use beam_segments::numbering::Numbering;
use beam_wire::{TermId, codec};
use foldhash::HashMap;
use std::collections::hash_map::Entry;
use std::hash::BuildHasher;
use std::sync::{Mutex, MutexGuard};

/// The number of a term.
pub type Id = u32;

/// No term. It is greater than all ids.
pub const UNBOUND: Id = Id::MAX;

/// The memory of a term in both directions, or of a text beside its bytes.
const ENTRY_BYTES: usize = 64;

/// Gives each term one id.
pub struct Ids<'a> {
    dictionary: Option<&'a dyn Dictionary>,
    first_own: Id,
    own: Mutex<Own>,
}

struct Own {
    terms: Vec<TermId>,
    ids: Numbering,
    /// Encoded terms that the query has written or computed.
    encoded: HashMap<Id, Box<[u8]>>,
    text_bytes: usize,
    held: Held,
}

impl Own {
    fn number(&mut self, terms: &[TermId]) -> Result<Vec<u32>> {
        let hash = |TermId([kind, rest @ ..]): &TermId| {
            (self.encoded.hasher().hash_one((u128::from_le_bytes(*rest), kind)) >> 32) as u32
        };
        let mut numbers: Vec<u32> = terms.iter().map(hash).collect();
        self.ids.insert(
            &mut numbers,
            &mut self.terms,
            |own, i, number| own[number] == terms[i],
            |own, i| own.push(terms[i]),
        );
        self.account().map(|()| numbers)
    }

    fn bytes(&self) -> usize {
        (self.terms.len() + self.encoded.len()) * ENTRY_BYTES + self.text_bytes
    }

    fn account(&mut self) -> Result<()> {
        self.held.resize(self.bytes())
    }
}

impl<'a> Ids<'a> {
    pub(super) fn new(dictionary: Option<&'a dyn Dictionary>, held: Held) -> Ids<'a> {
        let (terms, ids, encoded) = Default::default();
        let own = Mutex::new(Own { terms, ids, encoded, text_bytes: 0, held });
        Ids { dictionary, first_own: dictionary.map_or(0, Dictionary::ids), own }
    }

    /// The ids of terms.
    pub fn number(&self, terms: impl IntoIterator<Item = TermId>) -> Result<Vec<Id>> {
        let terms = Vec::from_iter(terms);
        let Some(dictionary) = self.dictionary else { return self.own().number(&terms) };
        // Columns of facts have long runs.
        let runs = || terms.chunk_by(|a, b| a == b);
        let distinct = Vec::from_iter(runs().map(|run| run[0]));
        let known = dictionary.search(&distinct)?;
        let others = Vec::from_iter(distinct.iter().zip(&known).filter(|(_, id)| id.is_none()).map(|(term, _)| *term));
        let mut others = self.own().number(&others)?.into_iter().map(|number| self.first_own + number);
        let ids = known.into_iter().filter_map(|id| id.or_else(|| others.next()));
        Ok(ids.zip(runs()).flat_map(|(id, run)| std::iter::repeat_n(id, run.len())).collect())
    }

    /// Makes room for so many more terms that the dictionary lacks.
    pub(super) fn reserve(&self, more: usize) {
        let own = &mut *self.own();
        own.ids.reserve(more);
        own.terms.reserve(more);
    }

    /// The terms with some ids; anything for unbound ones.
    pub fn term_ids(&self, ids: &[Id]) -> Result<Vec<TermId>> {
        let of = |own: &Own, id: &Id| *own.terms.get((id - self.first_own) as usize).unwrap_or(&TermId::DEFAULT_GRAPH);
        let Some(dictionary) = self.dictionary else {
            let own = self.own();
            return Ok(ids.iter().map(|id| of(&own, id)).collect());
        };
        let mut terms = dictionary.term_ids(ids)?;
        if self.has_own(ids) {
            let own = self.own();
            terms
                .iter_mut()
                .zip(ids)
                .filter(|(_, id)| **id >= self.first_own)
                .for_each(|(term, id)| *term = of(&own, id));
        }
        Ok(terms)
    }

    /// Whether each term is in a range; anything for unbound ones. The ids of a dictionary show that by themselves.
    pub(super) fn are_in(&self, ids: &[Id], range: IdRange) -> Result<Vec<bool>> {
        let Some(dictionary) = self.dictionary.filter(|_| !self.has_own(ids)) else {
            return Ok(self.term_ids(ids)?.iter().map(|term| range.contains(term)).collect());
        };
        let range = dictionary.ids_in(range)?;
        Ok(ids.iter().map(|id| range.contains(id)).collect())
    }

    fn has_own(&self, ids: &[Id]) -> bool {
        ids.iter().fold(false, |any, id| any | (self.first_own..UNBOUND).contains(id))
    }

    /// Facts as columns of ids.
    pub fn facts(&self, facts: &[beam_wire::Fact]) -> Result<super::Facts> {
        let column = |term: fn(&beam_wire::Fact) -> TermId| self.number(facts.iter().map(term));
        Ok([column(|f| f.subject)?, column(|f| f.predicate)?, column(|f| f.object)?, column(|f| f.graph)?])
    }

    /// The id of a term whose text is kept. A triple term that nests too deep is unbound.
    pub(super) fn add(&self, term: impl Into<oxrdf::Term>) -> Result<Id> {
        let Ok(term) = from_oxrdf(term.into()) else { return Ok(UNBOUND) };
        let term_id = TermId::of(&term);
        let (id, own) = (self.number([term_id])?[0], &mut *self.own());
        if !term_id.is_inline()
            && let Entry::Vacant(entry) = own.encoded.entry(id)
        {
            own.text_bytes += entry.insert(codec::encode(&term).into()).len();
        }
        own.account()?;
        Ok(id)
    }

    /// The term with an id.
    #[inline]
    pub fn term_id(&self, id: Id) -> Result<TermId> {
        match self.dictionary {
            Some(dictionary) if id < self.first_own => dictionary.term_id(id),
            _ => Ok(self.own().terms[(id - self.first_own) as usize]),
        }
    }

    /// Reads the encoded terms that [`Ids::add`] has kept.
    pub(super) fn with_encoded<T>(&self, read: impl FnOnce(&HashMap<Id, Box<[u8]>>) -> T) -> T {
        read(&self.own().encoded)
    }

    /// The next id that will be given out.
    pub(super) fn end(&self) -> Id {
        self.first_own + self.own().terms.len() as Id
    }

    pub(super) fn bytes(&self) -> usize {
        self.own().bytes()
    }

    /// Takes back the ids from an earlier [`Ids::end`] on. Nothing may hold them any more.
    pub(super) fn release(&self, end: Id) -> Result<()> {
        let own = &mut *self.own();
        let terms = std::mem::take(&mut own.terms);
        own.ids = Numbering::default();
        own.encoded.retain(|id, _| *id < end);
        own.text_bytes = own.encoded.values().map(|text| text.len()).sum();
        own.number(&terms[..(end - self.first_own) as usize]).map(drop)
    }

    fn own(&self) -> MutexGuard<'_, Own> {
        self.own.lock().expect("no holder panics")
    }
}
