//! Members of the log: adding, promoting, replacing and removing them while the log runs.

pub(crate) mod change;
pub(crate) mod members;
pub(crate) mod plan;
pub(crate) mod rejoin;
pub(crate) mod removed;
pub(crate) mod spares;
pub(crate) mod text;
pub(crate) mod witness;
