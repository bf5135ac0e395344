//! What an api node does about the [settings](beam_wire::settings) of the database.
//!
//! [`read`] reads those that change answers, and [`prefixes`] is the one change of them that every
//! writer may make.
//!
//! Views apply these facts like all others, so views of any release stay equal. An api node of an
//! older release would ignore the settings, so none is written while there is one.

mod prefixes;
mod read;

pub(crate) use prefixes::adding_prefixes;
pub(crate) use read::Readings;

use crate::source::Sources;
use beam_wire::Name;
use beam_wire::env::Env;
use beam_wire::quic::{Directory, Peers};
use std::sync::Arc;

/// What reading and guarding the settings needs.
pub(crate) struct Settings {
    pub env: Env,
    /// This node.
    pub node: Name,
    pub peers: Peers,
    pub directory: Directory,
    pub sources: Arc<Sources>,
    pub readings: Readings,
}
