//! The views of a node: how each starts, follows the log, is rebuilt and stops.
//!
//! [`role`] holds the views of the node, and [`holdings`] keeps their list on disk. Each view is an
//! [`instance`], whose life cycle is in [`run`]: it gets data if it has none ([`fill`]), then
//! [`follow`]s the log through a [`queue`]. When its data is damaged, or the log was truncated
//! beyond what it needs ([`retained`]), [`rebuild`] finds a source to rebuild it from. When the log
//! does not have its last entry ([`divergence`]), it must [`realign`], if need be by a
//! [`rollback`]. No error or panic of a view ends its process ([`contain`]), an entry that aborts
//! it is found ([`crashes`]), and uncommitted transactions do not fill its disk ([`parts`]).

mod contain;
pub(crate) mod crashes;
mod divergence;
mod fill;
pub mod follow;
pub(super) mod holdings;
pub(super) mod instance;
pub(super) mod log_entries;
pub(crate) mod options;
mod parts;
mod queue;
mod realign;
mod rebuild;
mod retained;
pub(super) mod role;
mod rollback;
mod run;
