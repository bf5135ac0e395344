//! Applying entries of the log to the store: the only code that changes facts.
//!
//! The [`Applier`] takes one [`Run`] of entries after another, and for each:
//!
//! 1. judges every entry, in order ([`verdicts`](crate::verdicts));
//! 2. collects the terms and facts of committed transactions that this view holds
//!    ([`partition_filter`], [`terms`], [`facts`]);
//! 3. looks up each fact once, and applies all writes of the run to it in order, so that later
//!    entries see earlier ones;
//! 4. commits the result in one batch, together with the progress, the checksums and, when one is
//!    due, a verdict checkpoint.
//!
//! The inserts of a large transaction are written while its parts arrive ([`drafts`]), and become
//! readable together after its commit ([`bulk`]). Graphs are cleared at once. Counters and
//! checksums follow both in the background ([`settle`]).
//!
//! Applying reads no clock and asks no other node. An invalid entry gets a verdict, the same on
//! every view; an error stops only this view, before the entry that causes it ([`Pace`]). After a
//! kill, a view continues after the last batch that it has saved.

mod applier;
mod bulk;
mod decode;
mod deletes;
mod drafts;
mod error;
mod facts;
mod frequent;
mod history;
mod pace;
mod partition_filter;
mod preparation;
mod settle;
mod shards;
mod terms;
mod writes;

pub use applier::{Applied, Applier, ApplyOptions, CHECKPOINT_INDEXES, Run, is_bulk};
pub use error::ApplyError;
pub(crate) use facts::counter_of;
pub use history::History;
pub use pace::Pace;
