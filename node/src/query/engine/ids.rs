//! The numbers that stand for terms in one query: those of the data's dictionary, and after them those of all other terms.

use super::Result;
use super::data::Dictionary;
use super::memory::Held;
use crate::rdf::convert::from_oxrdf;
use beam_wire::{TermId, codec};
use foldhash::HashMap;
use std::collections::hash_map::Entry;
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
    ids: HashMap<TermId, Id>,
    /// Encoded terms that the query has written or computed.
    texts: HashMap<Id, Box<[u8]>>,
    text_bytes: usize,
    held: Held,
}

impl Own {
    fn bytes(&self) -> usize {
        (self.terms.len() + self.texts.len()) * ENTRY_BYTES + self.text_bytes
    }

    fn account(&mut self) -> Result<()> {
        self.held.resize(self.bytes())
    }
}

impl<'a> Ids<'a> {
    pub(super) fn new(dictionary: Option<&'a dyn Dictionary>, held: Held) -> Ids<'a> {
        let (terms, ids, texts) = Default::default();
        let own = Mutex::new(Own { terms, ids, texts, text_bytes: 0, held });
        Ids { dictionary, first_own: dictionary.map_or(0, Dictionary::ids), own }
    }

    /// The ids of terms.
    pub fn number(&self, terms: impl IntoIterator<Item = TermId>) -> Result<Vec<Id>> {
        let (own, mut numbered, mut last) = (&mut *self.own(), Vec::new(), None);
        for term in terms {
            numbered.push(match last {
                Some((same, id)) if same == term => id,
                _ => last.insert((term, self.number_in(own, term)?)).1,
            });
        }
        own.account()?;
        Ok(numbered)
    }

    fn number_in(&self, own: &mut Own, term: TermId) -> Result<Id> {
        if let Some(dictionary) = self.dictionary
            && let Some(id) = dictionary.id(&term)?
        {
            return Ok(id);
        }
        Ok(*own.ids.entry(term).or_insert_with(|| {
            own.terms.push(term);
            self.first_own + own.terms.len() as Id - 1
        }))
    }

    /// Facts as columns of ids.
    pub fn facts(&self, facts: &[beam_wire::Fact]) -> Result<super::Facts> {
        let column = |term: fn(&beam_wire::Fact) -> TermId| self.number(facts.iter().map(term));
        Ok([column(|f| f.subject)?, column(|f| f.predicate)?, column(|f| f.object)?, column(|f| f.graph)?])
    }

    /// The id of a term whose text is kept. A triple term that nests too deep is unbound.
    pub(super) fn add(&self, term: impl Into<oxrdf::Term>) -> Result<Id> {
        let Ok(term) = from_oxrdf(term.into()) else { return Ok(UNBOUND) };
        let (own, term_id) = (&mut *self.own(), TermId::of(&term));
        let id = self.number_in(own, term_id)?;
        if !term_id.is_inline()
            && let Entry::Vacant(entry) = own.texts.entry(id)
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

    /// Reads the texts that [`Ids::add`] has kept.
    pub(super) fn with_texts<T>(&self, read: impl FnOnce(&HashMap<Id, Box<[u8]>>) -> T) -> T {
        read(&self.own().texts)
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
        own.terms.truncate((end - self.first_own) as usize);
        own.ids.retain(|_, id| *id < end);
        own.texts.retain(|id, _| *id < end);
        own.text_bytes = own.texts.values().map(|text| text.len()).sum();
        own.account()
    }

    fn own(&self) -> MutexGuard<'_, Own> {
        self.own.lock().expect("no holder panics")
    }
}
