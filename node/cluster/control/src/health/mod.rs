//! What is wrong with a cluster, what may fail next, and what to do about it, from what its nodes
//! report.
//!
//! [`diagnose`] turns [`Reports`] into [`Health`]: findings, each with a [`Severity`], a [`Cause`]
//! and a [`Remedy`]. All of it is data. `log` and `views` judge the nodes, `survival` what the loss
//! of each datacenter would stop, and `datacenters` makes one finding of a datacenter that is lost.
//! `text` makes the sentences of `beam status`, `json` its documents. Only [`gather`] talks to
//! nodes, or reads a clock.
//!
//! A cluster is *healthy* if there is no finding, which implies that any one datacenter may be lost
//! now. It is *unavailable* if writes or queries fail wherever they are sent, and otherwise
//! *degraded*. A topology of a single node declares that there is no redundancy, so its lack is no
//! finding there, and [`Health::is_single_node`] says so instead.

pub(crate) mod ailments;
pub(crate) mod backups;
mod config;
mod datacenters;
mod diagnose;
mod document;
mod excerpt;
mod finding;
mod gather;
mod json;
mod log;
mod restoring;
mod standby;
mod survival;
#[cfg(test)]
mod tests;
mod text;
mod views;

pub use backups::{BackupFault, backup_sentence, refusal_choices, upload_sentence};
pub use beam_wire::problem::Restoring;
pub use config::{ConfigFault, ConfigRemedy, Expiries};
pub use diagnose::{Health, Reports, diagnose};
pub use document::{document, hide_facts, load_document};
pub use excerpt::{excerpt, one_line, printable};
pub use finding::{Cause, Finding, Quorum, Remedy, Severity};
pub use gather::{Gathered, gather};
pub use log::{Standing, standing};
pub use restoring::restore_progress;
pub use standby::StandbyData;
pub use survival::Loss;
pub use text::silent;
