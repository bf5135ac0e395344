//! What an api node does about the [settings](beam_wire::settings) of the database.
//!
//! [`read`] reads the settings that change answers. [`prefixes`] adds prefixes, which is the only
//! change of the settings that every writer may make.

mod prefixes;
mod read;

pub(crate) use prefixes::adding_prefixes;
pub(crate) use read::Readings;

use crate::source::Sources;
use beam_wire::env::Env;
use std::sync::Arc;

/// Reads and caches the query settings of one database.
pub(crate) struct Settings {
    pub env: Env,
    pub sources: Arc<Sources>,
    pub readings: Readings,
}
