//! A continuous backup: the log and daily bases in a [bucket](crate::bucket), from which any
//! version can be restored.
//!
//! ```text
//! epochs/EPOCH-TIME-ID                   the log's identity, and where this epoch and the earlier ones began
//! owner/CLAIM                            a claim of a writer
//! owner/CLAIM-NUMBER-EPOCH-INDEX-…       a heartbeat, which says where the backup ends
//! log/EPOCH/LAST-FIRST-TIME-ID-…         a chunk: entries that were read while the log was in this epoch
//! bases/EPOCH-INDEX-AFTER-TIMED-TIME-ID  a base: the images of views that together hold all data
//! segments/HASH-PART-ID                  a part of a file of an image. Bases share these
//! pins/EPOCH-INDEX-AFTER-TIMED-TIME-ID   a base that is being written or restored, which pruning spares
//! ```
//!
//! Objects never change, and there is no list of them to keep up to date: the [`names`] say what
//! the bucket has, and a [`catalog`] works out what can be restored from that. Every name has a
//! random part, so two writers never write the same object. [`owner`] explains how only one cluster
//! extends the backup.
//!
//! | module | its job |
//! | --- | --- |
//! | [`writer`] | keeps a backup up to date: [`archive`] adds the log, [`upkeep`] the bases, and [`progress`] reports to the cluster |
//! | [`restore`] | creates a log or a view from it |
//! | [`recovery`] | keeps a recovery of the log from losing its entries |
//! | [`standby`] | serves its entries to views, in place of a log |
//! | [`drill`] | proves that it restores the live data |
//! | [`extract`] | reads one database of it, without a cluster |
//! | [`verify`] | reads all of it |
//! | [`prune`] | deletes what is no longer needed. Nothing else deletes |
//!
//! Missing: reverting from a backup what is older than the history of the views.

mod archive;
mod base;
pub mod catalog;
mod chunks;
mod combine;
pub mod drill;
mod due;
mod error;
pub mod extract;
mod image;
pub mod keys;
mod leftovers;
pub mod names;
mod owner;
mod pins;
mod progress;
pub mod prune;
pub mod recovery;
pub(crate) mod replay;
pub mod restore;
mod retention;
pub mod standby;
#[cfg(feature = "testing")]
pub mod testing;
mod upkeep;
mod uploads;
pub mod verify;
pub mod watch;
pub mod writer;

pub use error::ContinuousError;

use beam_wire::Timestamp;
use beam_wire::env::Env;
use std::time::Duration;

type Result<T> = std::result::Result<T, ContinuousError>;

/// The clocks of the machines that use a bucket may differ by this much without being wrong.
const CLOCK_SKEW_MAX: Duration = Duration::from_secs(300);

/// The time by this machine's clock.
fn now(env: &Env) -> Timestamp {
    Timestamp::from_unix(env.unix_time())
}
