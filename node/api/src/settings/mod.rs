//! What an api node does about the [settings](beam_wire::settings) of the database.
//!
//! [`read`] reads those that change answers, and [`prefixes`] is the one change of them that every
//! writer may make.

mod prefixes;
mod read;

pub(crate) use prefixes::adding_prefixes;
pub(crate) use read::Readings;

use crate::source::Sources;
use beam_wire::env::Env;
use std::sync::Arc;

/// What reading the settings needs.
pub(crate) struct Settings {
    pub env: Env,
    pub sources: Arc<Sources>,
    pub readings: Readings,
}
