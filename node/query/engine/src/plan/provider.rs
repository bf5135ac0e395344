//! The door for sources of rows: VALUES, property paths, text search, spatial indexes and SERVICE.
//!
//! A provider is joined by a bind join: it gets the keys of a batch, and its rows probe a hash
//! table of that batch, which is all that the join holds in memory. The join orders it among the
//! other steps by [`RowProvider::needs`] and [`RowProvider::cost`].

use super::Triple;
use super::cost::Cost;
use super::expression::Expression;
use super::print::Printer;
use crate::Result;
use crate::context::Cx;
use crate::context::table::Table;
use crate::rows::batch::{Batch, Rows};
use crate::rows::bits::Bits;
use std::any::Any;

/// Rows that are not simply the facts of a triple pattern.
///
/// The join does not know where the rows come from, so these duties are the provider's:
///
/// - **Graphs.** Return only what is in the graphs that the compiler gives to a triple pattern in
///   the same place. They follow from FROM, GRAPH and the caller's rights. Running such a pattern,
///   as a property path does, meets this duty and the next.
/// - **Read set.** In a transaction, add the predicates or keys on which the rows depend to
///   [`Options::reads`](crate::Options::reads).
/// - **Ids.** Keep no id from one call to the next but those of the plan: the join releases the
///   others between batches.
/// - **Limits.** Hold memory through `cx.resources.memory.hold`, and call `cx.work` in each loop.
/// - **Equal keys have equal rows.** The join asks once for all rows that have the same key.
pub trait RowProvider: Any + Send + Sync {
    /// The variables that must be bound before it runs.
    fn needs(&self) -> Bits {
        Bits::default()
    }

    /// Whether it can run when these variables are bound.
    fn is_ready(&self, bound: &Bits) -> bool {
        self.needs().is_subset(bound)
    }

    /// The expected result of joining it with so many rows that bind these variables. Planning
    /// calls this often, so it does no I/O.
    fn cost(&self, cx: Cx<'_>, bound: &Bits, rows: f64) -> Cost;

    /// Returns the provider's line in EXPLAIN.
    fn label(&self, printer: &Printer<'_>) -> Result<String>;

    /// How the provider would find its rows if these variables are bound, for EXPLAIN.
    fn expected_access(&self, _: Cx<'_>, _bound: &Bits) -> Option<&'static str> {
        None
    }

    /// At least its rows that agree with one of the [keys](Table::keys) of the input, including
    /// their columns of the key.
    fn rows<'a>(&'a self, cx: Cx<'a>, input: &Table) -> Rows<'a>;

    /// Learns that the query needs only some rows of its join with the input. It may still return
    /// all.
    fn set_demand(&mut self, _: Demand) {}

    /// All its rows, if they are written in the query.
    fn table(&self) -> Option<&Batch> {
        None
    }

    /// The triple pattern that the provider only scans if these variables are bound.
    fn scanned(&self, _: Cx<'_>, _bound: &Bits) -> Option<&Triple> {
        None
    }

    /// The patterns that it runs, for EXPLAIN.
    fn branches(&self) -> &[crate::plan::Join] {
        &[]
    }

    /// The patterns whose rows it returns, if a filter on those rows may narrow each of them.
    fn alternatives_mut(&mut self) -> &mut [crate::plan::Join] {
        &mut []
    }

    /// Returns none if the provider's rows are exact. Otherwise they are candidates, and only those
    /// count that pass this condition on the provider's own variables.
    fn recheck(&self) -> Option<&Expression> {
        None
    }
}

/// Which rows of the join with a provider are needed.
#[derive(Clone, Copy)]
pub enum Demand {
    All,
    /// Any so many rows, as for LIMIT and ASK.
    Any(usize),
    /// As for EXISTS.
    OneForEachKey,
}
