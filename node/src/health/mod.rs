//! What is wrong with a cluster, what may fail next, and what to do about it, from what its nodes report.
//!
//! [`diagnose`] turns [`Reports`] into [`Health`]: findings, each with a [`Severity`], a [`Cause`] and a [`Remedy`]. All of it is data.
//! `text` makes the sentences of `beam status`, `json` its documents. Nothing here talks to a node, or reads a clock.
//!
//! A cluster is *unavailable* if something fails now: writes, or queries in one of its datacenters. It is *degraded* if everything
//! works, and the next failure would change that, or some requests are slower than they should be.

mod diagnose;
mod document;
mod excerpt;
mod finding;
mod json;
#[cfg(test)]
mod tests;
mod text;

pub use diagnose::{Health, Reports, diagnose};
pub use document::{document, load_document};
pub use excerpt::{excerpt, one_line};
pub use finding::{Cause, Finding, Quorum, Remedy, Severity};
pub use text::silent;
