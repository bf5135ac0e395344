//! Typed calls to log nodes and views, which choose the node that answers. Roles use them within
//! one process, too.
//!
//! [`log::RemoteLog`] appends, reads and asks, at whichever log node answers. [`view::RemoteViews`]
//! keeps the table of all views and their reports, and calls one of them. [`copy`] receives all
//! rows of some ranges from views, for a new replica, a backup or an export.
//!
//! A call that fails says whether to try it elsewhere, later or never. This crate never serves a
//! call. Hedged questions to many views are in `beam-fanout`.

pub mod copy;
pub mod log;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
pub mod view;
