//! Frequent objects, whose facts a view leaves out of its object space.
//!
//! A class with a tenth of all facts would make its partition several times as large as the others.
//! So a view gives up the rows of an object and a predicate once they are too many. The subject
//! space has the same facts, evenly spread and sorted by predicate and object. Whoever asks for
//! them gets a [referral](Fact::referral), for any version.
//!
//! Each view decides that by itself, and for ever. A copy inherits the decisions of its sources.
//! The rows stay in the files until a merge drops them, but they are no longer kept up to date, and
//! no reader may use them.

use super::state::State;
use super::{Layer, Result, Snapshot};
use beam_segments::{Order, Segment, Table};
use beam_wire::term::Family;
use beam_wire::{Fact, TermId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::sync::Arc;

/// The search for pairs with some number of rows reads so many samples of that many rows.
const SAMPLES: u64 = 4;

/// Pairs of an object and a predicate, ascending. Cheap to clone.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Vec<[TermId; 2]>", into = "Vec<[TermId; 2]>")]
pub struct Frequent(Arc<[[TermId; 2]]>);

impl From<Vec<[TermId; 2]>> for Frequent {
    fn from(mut pairs: Vec<[TermId; 2]>) -> Frequent {
        pairs.sort_unstable();
        pairs.dedup();
        Frequent(pairs.into())
    }
}

impl From<Frequent> for Vec<[TermId; 2]> {
    fn from(frequent: Frequent) -> Self {
        frequent.0.to_vec()
    }
}

impl Frequent {
    /// The frequent objects, each with a predicate.
    pub fn pairs(&self) -> &[[TermId; 2]] {
        &self.0
    }

    /// These pairs and some more.
    pub fn with(&self, more: &[[TermId; 2]]) -> Frequent {
        [self.pairs(), more].concat().into()
    }

    /// Whether the object space lacks a fact.
    #[inline]
    pub fn has_fact(&self, fact: &Fact) -> bool {
        !self.0.is_empty() && self.0.binary_search(&[fact.object, fact.predicate]).is_ok()
    }

    /// Whether the object space lacks any facts of an object.
    pub fn has_object(&self, object: &TermId) -> bool {
        self.0.binary_search_by_key(object, |[object, _]| *object).is_ok()
    }

    /// A referral for each pair.
    pub fn referrals(&self) -> impl Iterator<Item = Fact> {
        self.0.iter().map(|[object, predicate]| Fact::referral(*predicate, *object))
    }
}

/// The local ids of each pair whose terms a segment has.
pub(super) fn local_pairs<'a>(
    segment: &Segment,
    pairs: impl Iterator<Item = &'a [TermId; 2]>,
) -> Result<Vec<[u32; 2]>> {
    let mut locals = Vec::new();
    for pair in pairs {
        locals.extend(segment.local_ids(pair)?.map(|[object, predicate, ..]| [object, predicate]));
    }
    Ok(locals)
}

impl State {
    /// The local ids of the pairs whose rows a merge drops. Rows that are still in the checksums
    /// must stay.
    pub(super) fn dropped_pairs(&self, layer: &Layer) -> Result<Vec<[u32; 2]>> {
        let unsettled =
            self.progress.unsettled.given_up.as_ref().map_or(&[][..], |(_, new)| new.pairs());
        local_pairs(
            layer.segment(),
            self.progress.frequent.pairs().iter().filter(|pair| !unsettled.contains(pair)),
        )
    }

    /// The number of those rows.
    pub(super) fn dropped_rows(&self, layer: &Layer) -> Result<u64> {
        let mut rows = 0;
        for pair in self.dropped_pairs(layer)? {
            for table in [Table::Live(Order::Opsg), Table::Past(Order::Opsg)] {
                rows += layer.segment().count(table, &pair)?;
            }
        }
        Ok(rows)
    }
}

impl Snapshot {
    /// The pairs that have at least so many rows in the object space, and are not frequent yet. It
    /// samples the rows.
    pub fn find_frequent(&self, rows_min: u64) -> Result<Frequent> {
        let mut candidates = BTreeSet::new();
        for segment in self.segments() {
            let mut blocks = segment.blocks(Table::Live(Order::Opsg), &[]);
            let mut next = 0;
            while let Some(block) = blocks.read()? {
                while next < block.first + block.len() as u64 {
                    let [object, predicate, ..] = block.row((next - block.first) as usize);
                    candidates.insert([segment.term_id(object)?, segment.term_id(predicate)?]);
                    next += rows_min.div_ceil(SAMPLES);
                }
                blocks.skip_to_position(next);
            }
        }

        let mut found = Vec::new();
        for pair @ [object, _] in candidates {
            let is_new = !self.progress().frequent.pairs().contains(&pair);
            if is_new && can_be_frequent(&object) && self.rows_with(Order::Opsg, &pair)? >= rows_min
            {
                found.push(pair);
            }
        }
        Ok(found.into())
    }
}

/// Text indexes find the facts of a string in the object space. And only the term of an IRI may be
/// pinned for ever.
fn can_be_frequent(object: &TermId) -> bool {
    object.is_iri()
        || object.is_inline() && !matches!(object.family(), Family::String | Family::LangString)
}
