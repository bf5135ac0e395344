//! Members of the log: adding, promoting, replacing and removing them while the log runs.

pub(in crate::log) mod change;
pub(in crate::log) mod members;
pub(in crate::log) mod plan;
pub(in crate::log) mod rejoin;
pub(in crate::log) mod removed;
pub(in crate::log) mod text;
pub(in crate::log) mod witness;
