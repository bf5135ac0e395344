//! Plan fragments: the parts of a query that run inside the views of several partitions. On the
//! wire, a fragment is a `Piece`.
//!
//! A node's outgoing and incoming facts are in one partition. So rows that are made of one node's
//! facts are partitioned by that node, their *centre*. Two kinds of fragments follow from that:
//!
//! - A [star] is some steps of a join: patterns around a centre, with UNION, OPTIONAL, EXISTS and
//!   MINUS. Filters, limits and [semi-join filters](crate::limits::bloom) drop rows before they are
//!   sent, and aggregates are [computed in parts](reduce).
//! - A [partitioned] SELECT has groups or DISTINCT whose keys include the centre. Each view
//!   finishes its own.
//!
//! A view has the texts of its centres and of their literals, and lacks most others. A star sends
//! the rows that need those as *undecided*, and the api node evaluates the expressions for these. A
//! view also lacks the incoming facts of frequent objects. It names these centres, and the api node
//! finds their rows.
//!
//! A fragment has no state on a view. A large star is asked for in [id ranges](ranges) of its
//! centres. Each request is hedged and retried like a look-up, whatever the partitions are by then,
//! and its replies wait in a [spool] until all are there.

mod arms;
mod consumer;
pub mod encode;
mod partitioned;
mod ranges;
mod request;
mod sparql;
mod star;

pub use ranges::{ALL_ID_PREFIXES, centres_of, id_prefix};
pub use sparql::filter_text;
pub use star::Star;
