//! Fragments: the parts of a query that run inside the views of several partitions.
//!
//! All facts of a subject are in one partition. So a *star* of patterns with the same subject is joined there, with the EXISTS and MINUS of
//! that subject. Filters and top-k drop rows early, as far as the view has their terms. For aggregates and DISTINCT, equal rows are
//! sent once, with their count.
//!
//! A fragment has no state on a view. A large one is asked for in *shares*, intervals of its subjects' ids, each of which is hedged and
//! retried like a look-up, whatever the partitions are by then.

mod run;
mod sparql;
mod star;

pub use run::execute_fragment;
pub use sparql::filter_text;
pub use star::Star;

/// The shares of all IRIs and blank nodes.
pub const ALL_ID_PREFIXES: std::ops::Range<u64> = 1 << 56..3 << 56;

/// Where a subject lies among the shares.
pub fn id_prefix(subject: &beam_wire::TermId) -> u64 {
    u64::from_be_bytes(*subject.0.first_chunk().expect("an id has 17 bytes"))
}
