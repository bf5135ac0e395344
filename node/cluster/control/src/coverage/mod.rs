//! Which views serve what, and where replicas are missing. Pure: reports of views in, data out.
//!
//! Every range of every space should have two replicas, on two nodes, in each datacenter that has
//! views. [`replicas()`] lists them per range. [`gaps()`] finds the ranges with fewer than two:
//! which is left, what the next failure costs, and what restores the second replica. [`Newest`]
//! measures how far views lag. [`Spare`] is what a spare node does. [`text`] holds the sentences.

mod gaps;
mod newest;
mod remedy;
mod replicas;
mod spares;
#[cfg(test)]
pub(crate) mod testing;
#[cfg(test)]
mod tests;
pub mod text;

pub use gaps::{Gap, gaps};
pub use newest::Newest;
pub use remedy::Remedy;
pub use replicas::{
    PlannedView, RangeReplicas, ViewReport, datacenters, planned, replicas, with_unreachable,
};
pub use spares::{Spare, lacks_replica};
