//! What the limit of a search counts.
//!
//! A limit must not hide what the query has chosen before the search. So it counts the hits of each
//! given graph, property, literal or score by themselves. With a given subject there is no limit,
//! as in Jena. The hits then do not depend on the values that are given, and a join may still begin
//! with the search.

use super::{PARTS, TextSearch};
use beam_wire::message::search::Hit;
use foldhash::HashMap;

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct Limit {
    hits: usize,
    /// For each result, whether it is given.
    given: [bool; TextSearch::RESULTS],
}

impl Limit {
    pub fn new(hits: usize, given: [bool; TextSearch::RESULTS]) -> Limit {
        Limit { hits: if given[TextSearch::SUBJECT] { usize::MAX } else { hits }, given }
    }

    /// How many of the best hits of one property may be needed.
    pub fn of_one_property(self) -> usize {
        if self.given[..TextSearch::PROPERTY].contains(&true) { usize::MAX } else { self.hits }
    }

    /// Sorts distinct hits, the best first, and drops those beyond the limit.
    pub fn apply(self, hits: &mut Vec<Hit>) {
        Hit::keep_best(hits, usize::MAX, false);
        if hits.len() <= self.hits {
            return;
        }
        let mut counts: HashMap<[_; TextSearch::RESULTS], usize> = HashMap::default();
        hits.retain(|hit| {
            let count = counts
                .entry(std::array::from_fn(|i| self.given[i].then(|| PARTS[i](hit))))
                .or_default();
            *count += 1;
            *count <= self.hits
        });
    }
}
