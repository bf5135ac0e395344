//! Repartitioning: spreads the data of a running cluster over another number of partitions.
//!
//! Each node is ordered to hold its ranges of the new layout as a second view, beside the one that
//! it has. The second view copies from the first, or from other nodes, and both serve: api nodes
//! mix partitions of any layout. Once all new views serve, the old ones are drained and deleted,
//! one node of each datacenter at a time.
//!
//! [`plan()`] assigns ranges to nodes, [`next()`] decides the next step, `conflict` notices another
//! repartitioning. All three work on what the nodes report and nothing else. So the command can
//! stop at any moment: run again, it continues where it was, and a node that lost its disk
//! meanwhile gets its orders again. [`Nodes`] asks the nodes and gives the orders.
//!
//! A spare changes what a node holds, too, and from the same reports: [`Watch`] says when it should
//! take over.
//!
//! What it never does: leave a range with fewer replicas than asked for, or delete a view before
//! its replacements serve and all views agree.

mod conflict;
mod execute;
mod log_state;
mod plan;
mod progress;
mod report;
mod takeover;
#[cfg(test)]
mod tests;
pub(crate) mod text;

pub use conflict::Conflict;
pub use execute::Nodes;
pub use plan::{Impossible, Layout, Plan, Refused, WantedRanges, Warning, plan};
pub use progress::{Progress, RepartitionStep, Waiting, next};
pub use report::NodeReport;
pub use takeover::{LogState, Takeover, Watch, is_surplus};
