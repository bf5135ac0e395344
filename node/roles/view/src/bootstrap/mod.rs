//! Bootstrapping a view from its replicas: it copies their data as of one version, and follows the
//! log from there.
//!
//! A replica with the same ranges sends its files ([`image`]). One with other ranges writes and
//! sends a [`cut`] of them. Views without room for a cut, send rows,
//! which become segments as they arrive.
//!
//! Rows are received by [`beam_remote::copy`], with the store as its [`target`]. Once the view
//! serves, the copied data is compared with the replicas ([`compare`]).
//!
//! After a recovery, a view may also copy an earlier version from its own old files ([`rollback`]).
//!
//! The sending side reads its data in slices ([`slice`]), in one scan for all views that copy from
//! it ([`shared_scan`]).

pub(crate) mod compare;
pub(crate) mod cut;
pub(crate) mod image;
pub(crate) mod rollback;
pub(crate) mod shared_scan;
pub(crate) mod slice;
pub mod target;

#[cfg(test)]
mod tests;
