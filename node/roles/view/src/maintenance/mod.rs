//! Background work on the data of a running view: merging, removing old versions, scanning for
//! damage, and comparing with replicas.

pub(crate) mod compare;
pub(crate) mod erase;
pub(crate) mod merge;
pub(crate) mod prune;
pub(crate) mod space;
pub(crate) mod verify;
