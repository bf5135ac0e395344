//! The one rule for whether the cluster can do without a node now.
//!
//! A node is judged by the work that it gets done now, and never because it answers or once was
//! ready:
//!
//! - A **voter** counts if it responds under its Raft id, has the committed entries, has room on a
//!   disk that works, and is not about to leave. Learners and spares count for nothing.
//! - A **view** counts if it serves, and reaches the newest version within seconds.
//!
//! Rebuilds, spares, promotions, drains, moves of the leader, repartitionings, stops in turn, the
//! refusal before full disks and the status all ask this module. `voters`, `views` and `duties` are
//! pure. `survey` gets their fresh reports: it takes a version of the log as a goal, and watches
//! the nodes until they have reached it. One look could not tell a busy node from a stuck one.

mod duties;
mod survey;
#[cfg(test)]
mod tests;
mod views;
mod voters;

pub use duties::{Duties, Staying};
pub use survey::{Goal, LogSurvey, PATIENCE, POLL_EVERY};
pub use views::{view_counts, view_pace, view_version};
pub use voters::{NoQuorum, Shortfall, Voters, check_member};
