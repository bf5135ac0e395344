//! Recovery after a loss of data: of a majority of the log nodes, or of the disk of one.
//!
//! Guarantees:
//! - a log that has lost its majority continues from the newest version that a log node or the
//!   views hold whole, in a new epoch; nodes of the old epoch can then neither vote nor
//!   acknowledge;
//! - no file of a log is deleted unless the operator asks for it: old logs are archived under other
//!   names;
//! - a node that has lost data never votes again under its old Raft id.
//!
//! A recovery never starts by itself: an operator runs `beam log recover` or `beam log rebuild`.
//! This module reads no bucket: `beam_backup::continuous::recovery` compares a plan with the
//! backups.
//!
//! **A majority is lost.** A [`survey`] lists every copy. [`plan`] chooses among the [`logs`] and
//! the views' [`copies`], and [`text`] explains the plan. [`recover`] accepts each node's part,
//! which [`pending_order`] keeps until [`startup`] carries it out: it begins a [new
//! epoch](new_epoch) or archives the log. A node that returns later notices that its log is
//! [`superseded`]. [`restore`] builds a log from a backup the same way.
//!
//! **One node has lost data.** [`rebuild`] archives its log, and the node rejoins as a new member.

pub mod conduct;
mod copies;
pub mod damage;
pub(crate) mod logs;
pub mod new_epoch;
pub mod old_files;
pub(crate) mod pending_order;
pub mod plan;
pub mod rebuild;
pub(crate) mod recover;
pub mod restore;
pub(crate) mod startup;
pub(crate) mod superseded;
pub mod survey;
pub mod text;
