//! Background work on the data of a running view: folding and merging, removing old versions, and scanning for damage.

pub mod fold;
pub mod prune;
pub mod verify;
