//! How callers handle peers that are slow, failing or dead.
//!
//! Clients use it for api nodes, api nodes for views, and views and api nodes for log nodes, each
//! with its own options:
//!
//! | | decides |
//! | --- | --- |
//! | [`Latency`], [`HedgePolicy`] | how long responses take, and when to send a hedged request to another peer |
//! | [`Backoff`] | how long to wait before the next attempt |
//! | [`Budget`] | whether one more retry or hedged request may be sent |
//! | [`Ejector`] | which peers get no requests for a while, and when to probe them |
//! | `Window` | how many bytes of bulk writes may be on their way |
//!
//! Nothing here performs I/O, waits, or reads a clock or random numbers: callers pass the time, as
//! a duration since any fixed instant, and randomness. Callers also choose the peer, because they
//! know which data each one holds and how far away it is.

mod backoff;
mod budget;
mod ejector;
mod health;
mod latency;
#[cfg(test)]
mod tests;
mod window;

pub use backoff::Backoff;
pub use budget::{Budget, BudgetOptions};
pub use ejector::Ejector;
pub use health::{HealthOptions, Outcome, SlowOptions};
pub use latency::{HedgePolicy, Latency, LatencyOptions};
pub use window::Window;
