//! The rows of a triple pattern in the union of the data and the vocabulary.
//!
//! The compiler chooses this provider only if the vocabulary has a fact with the constants of the
//! pattern. Other patterns keep all their access paths. It holds the vocabulary's matches for the
//! keys of one batch, and drops those rows of the data that repeat one of them.

use crate::Result;
use crate::context::Cx;
use crate::context::table::Table;
use crate::context::vocabulary::Sight;
use crate::limits::fact_key::Key;
use crate::plan::Triple;
use crate::plan::cost::Cost;
use crate::plan::print::Printer;
use crate::plan::provider::RowProvider;
use crate::rows::batch::{Batch, Rows, later};
use crate::rows::bits::Bits;
use crate::rows::ids::Id;
use crate::rows::slot::Slot;
use foldhash::HashSet;
use futures::{StreamExt, TryStreamExt};

/// The memory of a match, as a row and in a set.
const MATCH_BYTES: usize = 48;

/// A triple pattern that sees the vocabulary.
pub struct WithVocabulary {
    /// The pattern in the data.
    pub stated: Triple,
    pub sight: Sight,
}

impl RowProvider for WithVocabulary {
    fn label(&self, printer: &Printer<'_>) -> Result<String> {
        Ok(format!("with the vocabulary {}", printer.pattern(&self.stated)?))
    }

    /// The statistics of the pattern include the vocabulary.
    fn cost(&self, cx: Cx<'_>, bound: &Bits, rows: f64) -> Cost {
        self.stated.cost(cx, bound, rows)
    }

    fn rows<'a>(&'a self, cx: Cx<'a>, input: &Table) -> Rows<'a> {
        let keys = input.keys();
        later(async move {
            let reader = cx.setup.vocabulary.as_ref().expect("the pattern was compiled with one");
            let facts = reader.facts(cx, &self.keys_in_terms(cx, &keys)?).await?;
            let mut held = cx.resources.memory.hold("the facts of its shapes graph");
            held.resize(MATCH_BYTES * facts.len())?;

            let columns =
                [0, 1, 2].map(|position| facts.iter().map(|fact| fact[position]).collect());
            let own =
                Slot::bind_all(Batch::of(facts.len()), self.stated.slots.into_iter().zip(columns))
                    .into_rows(cx);
            if self.sight == Sight::Vocabulary {
                return Ok(own);
            }

            let returned = Returned { facts: HashSet::from_iter(facts), _held: held };
            let stated = self.stated.join(cx, keys, self.stated.vars());
            Ok(own.chain(stated.map_ok(move |batch| self.without(batch, &returned))).boxed())
        })
    }
}

/// The matches in the vocabulary, with their memory.
struct Returned {
    facts: HashSet<[Id; 3]>,
    _held: crate::limits::memory::Held,
}

impl WithVocabulary {
    fn keys_in_terms(&self, cx: Cx<'_>, keys: &Batch) -> Result<Vec<Key>> {
        let mut in_terms = vec![[None; 3]; keys.len];
        for (position, slot) in self.stated.slots.into_iter().enumerate() {
            if slot.is_given(&keys.vars()) {
                let terms = cx.ids.term_ids(&slot.column(keys))?;
                in_terms.iter_mut().zip(terms).for_each(|(key, term)| key[position] = Some(term));
            }
        }
        Ok(in_terms)
    }

    fn without(&self, batch: Batch, returned: &Returned) -> Batch {
        if returned.facts.is_empty() {
            return batch;
        }
        let [subjects, predicates, objects] = self.stated.slots.map(|slot| slot.column(&batch));
        batch
            .filter(|row| !returned.facts.contains(&[subjects[row], predicates[row], objects[row]]))
    }
}
