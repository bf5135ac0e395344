//! What nodes and gateways report of themselves: metrics and traces.
//!
//! Each node counts the calls that it serves ([`calls`]), and answers `NodeMetrics` with these
//! counters and its state. [`metrics`] names the figures of such reports, [`prometheus`] writes
//! them as text, and [`activity`] as a document for the cluster page. [`traces`] exports spans.
//! None of them has facts or the text of a query. [`audit`] records who has asked what.

pub mod activity;
pub mod audit;
pub mod calls;
pub mod metrics;
pub mod prometheus;
pub mod stderr;
pub mod traces;
pub mod vitals;
