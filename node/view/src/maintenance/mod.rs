//! Background work on the data of a running view: folding and merging, removing old versions, and scanning for damage.

pub(crate) mod fold;
pub mod prune;
pub(crate) mod verify;
