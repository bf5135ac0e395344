//! Which version a call reads, and whether the views keep up with the log.
//!
//! [`resolve`] turns a [`Position`](beam_wire::Position) into a version. For `Latest` it asks the log where it ends ([`latest`]); for all
//! else it uses what the views report ([`beam_fanout::position`], [`progress`]). [`wait`] lets queries wait for views that are about to apply their
//! version, and [`pressure`] slows or refuses writes when the views fall behind ([`lag`]). After a recovery or a restore, [`epoch`]
//! translates older versions.

mod epoch;
mod identity;
mod lag;
pub(super) mod latest;
mod pressure;
pub(super) mod progress;
pub(super) mod resolve;
mod wait;
