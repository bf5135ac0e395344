//! Plan fragments: the parts of a query that run inside the views of several partitions. On the wire, a fragment is a `Piece`.
//!
//! All facts of a subject are in one partition, and so are all facts of an object. So a [star] of patterns around one of them is joined
//! there, with its UNION, OPTIONAL, EXISTS and MINUS. Filters, limits and [semi-join filters](bloom) drop rows before they are sent, and
//! aggregates are [computed in parts](reduce).
//!
//! A view holds the texts of only some terms. It sends the rows that need others as *undecided*, and the api node evaluates the
//! expressions for these.
//!
//! A fragment has no state on a view. A large one is asked for in *id ranges* of its subjects, each of which is hedged and
//! retried like a look-up, whatever the partitions are by then.

mod bloom;
mod reduce;
mod request;
mod run;
mod sparql;
mod star;

pub use run::execute_fragment;
pub use sparql::{Printer, filter_text};
pub use star::Star;

/// The id range of all IRIs and blank nodes.
pub const ALL_ID_PREFIXES: std::ops::Range<u64> = 1 << 56..3 << 56;

/// The first eight bytes of an id, by which it belongs to an id range.
pub fn id_prefix(subject: &beam_wire::TermId) -> u64 {
    u64::from_be_bytes(*subject.0.first_chunk().expect("an id has 17 bytes"))
}
