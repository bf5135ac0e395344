//! The numbers that stand for terms in one query: those of the data's dictionary, and after them
//! those of all other terms.

mod numbered;
mod texts;

pub use numbered::{NumberedTerms, Room};

use super::dictionary::Dictionary;
use super::terms::EncodedTerms;
use super::values::IdRange;
use crate::{QueryError, Result};
use beam_rdf::convert::from_oxrdf;
use beam_wire::{TermId, codec};
use std::ops::Range;
use std::sync::{Mutex, MutexGuard};
use texts::Texts;

/// The number of a term.
pub type Id = u32;

/// No term. It is greater than all ids.
pub const UNBOUND: Id = Id::MAX;

/// Released ids are skipped up to this one, which leaves as many for the terms that are in use at a
/// time.
const SKIPPED_MAX: Id = Id::MAX / 2;
/// Higher numbers have other meanings.
const ID_MAX: usize = UNBOUND as usize - 2;

/// Gives each term one id.
pub struct Ids<'a> {
    dictionary: Option<&'a dyn Dictionary>,
    first_own: Id,
    own: Mutex<Own>,
}

/// Reads the terms of the ids that a [`Read`] has. Unlike [`Ids`], it cannot give out new ones.
#[derive(Clone, Copy)]
pub struct KeyTerms<'a>(&'a Ids<'a>);

impl KeyTerms<'_> {
    /// See [`Ids::term_id`].
    pub fn term_id(self, id: Id) -> Result<TermId> {
        self.0.term_id(id)
    }

    /// See [`Ids::term_ids`].
    pub fn term_ids(self, ids: &[Id]) -> Result<Vec<TermId>> {
        self.0.term_ids(ids)
    }
}

/// The terms that the dictionary lacks. They are numbered from `first` on, without the `released`
/// ids.
struct Own {
    first: Id,
    released: Range<Id>,
    terms: NumberedTerms,
    texts: Texts,
}

impl Own {
    fn number(&mut self, terms: &[TermId]) -> Result<Vec<Id>> {
        if self.id_at(self.terms.len() as u32) as usize + terms.len() > ID_MAX {
            return Err(QueryError::Limit(
                "it holds billions of different terms; make it more selective".into(),
            ));
        }
        let mut numbers = self.terms.number(terms)?;
        numbers.iter_mut().for_each(|number| *number = self.id_at(*number));
        Ok(numbers)
    }

    /// The id of the term at a position.
    #[inline]
    fn id_at(&self, position: u32) -> Id {
        let id = self.first + position;
        if id < self.released.start { id } else { id + (self.released.end - self.released.start) }
    }

    /// The inverse of [`Own::id_at`], for ids that are not released.
    #[inline]
    fn positions(&self) -> impl Fn(&Id) -> u32 + use<> {
        let first = self.first;
        let released = self.released.clone();
        move |id| id - first - if *id < released.start { 0 } else { released.end - released.start }
    }

    /// The terms with some of its ids; anything for unbound ones.
    fn term_ids(&mut self, ids: &[Id]) -> Result<Vec<TermId>> {
        self.check_unreleased(ids)?;
        self.terms.terms(ids.iter().map(self.positions()))
    }

    fn check_unreleased(&self, ids: &[Id]) -> Result<()> {
        if !self.released.is_empty() && ids.iter().any(|id| self.released.contains(id)) {
            let message = "it has used an id after its release, which is a bug in Beam: please \
                           report the query";
            return Err(QueryError::Evaluation(message.into()));
        }
        Ok(())
    }

    fn bytes(&self) -> usize {
        self.terms.len() * numbered::TERM_BYTES + self.texts.bytes()
    }
}

impl<'a> Ids<'a> {
    pub(crate) fn new(dictionary: Option<&'a dyn Dictionary>, room: Room) -> Ids<'a> {
        let first = dictionary.map_or(0, Dictionary::ids);
        let terms = NumberedTerms::new(room.clone(), "its terms");
        let own = Mutex::new(Own { first, released: 0..0, terms, texts: Texts::new(room) });
        Ids { dictionary, first_own: first, own }
    }

    /// What a reader of facts may do with these ids.
    pub fn key_terms(&self) -> KeyTerms<'_> {
        KeyTerms(self)
    }

    /// The ids of terms.
    pub fn number(&self, terms: impl IntoIterator<Item = TermId>) -> Result<Vec<Id>> {
        let terms = Vec::from_iter(terms);
        let Some(dictionary) = self.dictionary else { return self.own().number(&terms) };
        // Columns of facts have long runs.
        let runs = || terms.chunk_by(|a, b| a == b);
        let distinct = Vec::from_iter(runs().map(|run| run[0]));
        let known = dictionary.search(&distinct)?;
        let others = Vec::from_iter(
            distinct.iter().zip(&known).filter(|(_, id)| id.is_none()).map(|(term, _)| *term),
        );
        let mut others = self.own().number(&others)?.into_iter();
        let ids = known.into_iter().filter_map(|id| id.or_else(|| others.next()));
        Ok(ids.zip(runs()).flat_map(|(id, run)| std::iter::repeat_n(id, run.len())).collect())
    }

    /// Makes room for so many more terms that the dictionary lacks.
    pub(crate) fn reserve(&self, more: usize) {
        self.own().terms.reserve(more);
    }

    /// The terms with some ids; anything for unbound ones.
    pub fn term_ids(&self, ids: &[Id]) -> Result<Vec<TermId>> {
        let Some(dictionary) = self.dictionary else { return self.own().term_ids(ids) };
        let mut terms = dictionary.term_ids(ids)?;
        if self.has_own(ids) {
            let (rows, own): (Vec<usize>, Vec<Id>) =
                ids.iter().copied().enumerate().filter(|(_, id)| *id >= self.first_own).unzip();
            rows.into_iter()
                .zip(self.own().term_ids(&own)?)
                .for_each(|(row, term)| terms[row] = term);
        }
        Ok(terms)
    }

    /// Whether each term is in a range; anything for unbound ones. The ids of a dictionary show
    /// that by themselves.
    pub(crate) fn are_in(&self, ids: &[Id], range: IdRange) -> Result<Vec<bool>> {
        let Some(dictionary) = self.dictionary.filter(|_| !self.has_own(ids)) else {
            return Ok(self.term_ids(ids)?.iter().map(|term| range.contains(term)).collect());
        };
        let set = dictionary.ids_in(range)?;
        Ok(ids.iter().map(|id| set.contains(*id)).collect())
    }

    /// Whether some ids are the same however many threads run the query. Only a view has several.
    pub(crate) fn are_stable(&self, ids: &[Id]) -> bool {
        self.dictionary.is_none() || !self.has_own(ids)
    }

    /// The lowest id that the dictionary lacks.
    pub(crate) fn first_own(&self) -> Id {
        self.first_own
    }

    fn has_own(&self, ids: &[Id]) -> bool {
        ids.iter().fold(false, |any, id| any | (self.first_own..UNBOUND).contains(id))
    }

    /// The id of a term whose text is kept. A triple term that nests too deep is unbound.
    pub fn add(&self, term: impl Into<oxrdf::Term>) -> Result<Id> {
        let Ok(term) = from_oxrdf(term.into()) else { return Ok(UNBOUND) };
        self.add_encoded(TermId::of(&term), || codec::encode(&term))
    }

    /// The same, given the term's id and a way to its encoding.
    pub(crate) fn add_encoded(&self, term: TermId, encode: impl FnOnce() -> Vec<u8>) -> Result<Id> {
        let id = self.number([term])?[0];
        if !term.is_inline() {
            self.own().texts.add(id, term, encode)?;
        }
        Ok(id)
    }

    /// The term with an id.
    #[inline]
    pub fn term_id(&self, id: Id) -> Result<TermId> {
        match self.dictionary {
            Some(dictionary) if id < self.first_own => dictionary.term_id(id),
            _ => {
                assert_ne!(id, UNBOUND, "an unbound variable has no term");
                let own = &mut *self.own();
                own.check_unreleased(&[id])?;
                own.terms.term(own.positions()(&id))
            }
        }
    }

    /// Moves the terms that [`Ids::add`] has kept from `wanted` to `found`, until that is full.
    pub(crate) fn read_kept(
        &self,
        wanted: &mut Vec<(Id, TermId)>,
        found: &mut EncodedTerms,
    ) -> Result<()> {
        self.own().texts.read(wanted, found)
    }

    /// One encoded term, if [`Ids::add`] has kept it.
    pub(crate) fn kept(&self, id: Id) -> Result<Option<Vec<u8>>> {
        let mut found = EncodedTerms::default();
        self.read_kept(&mut vec![(id, self.term_id(id)?)], &mut found)?;
        Ok(found.get(id).map(<[u8]>::to_vec))
    }

    /// The next id that will be given out.
    pub(crate) fn end(&self) -> Id {
        let own = self.own();
        own.id_at(own.terms.len() as u32)
    }

    pub(crate) fn bytes(&self) -> usize {
        self.own().bytes()
    }

    /// Takes back the ids from an earlier [`Ids::end`] on, which is the same in each call.
    /// `survivors` get new ids.
    pub(crate) fn release<'s>(
        &self,
        end: Id,
        survivors: impl Iterator<Item = &'s mut Id>,
    ) -> Result<()> {
        let next = self.end();
        let own = &mut *self.own();
        assert!(
            own.released.is_empty() || own.released.start == end,
            "another release has kept other ids"
        );

        let survivors = Vec::from_iter(survivors.filter(|id| (end..UNBOUND).contains(&**id)));
        let surviving_terms = own.term_ids(&Vec::from_iter(survivors.iter().map(|id| **id)))?;
        let constants = own.terms.terms(0..end - own.first)?;

        own.terms.clear();
        own.released = end..if next <= SKIPPED_MAX { next } else { end };
        own.number(&constants)?;
        let new_ids = own.number(&surviving_terms)?;
        own.texts.release(
            end,
            survivors.into_iter().zip(new_ids).map(|(id, new)| (std::mem::replace(id, new), new)),
        )
    }

    fn own(&self) -> MutexGuard<'_, Own> {
        self.own.lock().expect("no holder panics")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Limits;
    use oxrdf::NamedNode;

    #[test]
    fn a_released_id_stands_for_no_term_and_a_survivor_keeps_its_text() {
        let ids = Ids::new(None, Room::of(&Limits::default(), &Default::default()));
        let add = |name: &str| ids.add(NamedNode::new_unchecked(format!("x:{name}"))).unwrap();
        let constant = add("constant");
        let end = ids.end();
        let released = add("released");
        let mut survivor = add("survivor");
        let terms = ids.term_ids(&[constant, survivor]).unwrap();

        ids.release(end, [&mut survivor].into_iter()).unwrap();

        assert!(![survivor, add("new"), add("released")].contains(&released));
        assert!(ids.term_id(released).is_err() && ids.term_ids(&[released]).is_err());
        assert_eq!(ids.term_ids(&[constant, survivor]).unwrap(), terms);
        assert!(ids.kept(survivor).unwrap().is_some());
    }
}
