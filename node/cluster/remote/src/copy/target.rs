//! Where a copy is written: to a view's store, to a backup, or to an export.

use super::progress::Unfinished;
use beam_wire::database::{Catalog, DatabaseId};
use beam_wire::env::Env;
use beam_wire::{Fact, LogIndex, Space, TermId, Version};
use bytes::Bytes;
use futures::future::BoxFuture;
use std::time::Duration;

/// How often a copy that waits for disk space checks for it.
const DISK_PAUSE: Duration = Duration::from_secs(1);

/// Where a copy is written.
pub trait CopyDestination: Clone + Send + Sync + 'static {
    /// The error when its disk fails.
    type Error: std::error::Error + Send + 'static;

    /// The unfinished copy that it holds, if any.
    fn unfinished_copy(&self) -> Result<Option<Unfinished>, Self::Error>;

    /// Saves the progress of the copy, durably and after all data that was put before.
    fn save_unfinished_copy(&self, copy: &Unfinished) -> Result<(), Self::Error>;

    /// Removes a verdict checkpoint, complete or not.
    fn remove_checkpoint(&self) -> Result<(), Self::Error>;

    /// Adds pieces of a verdict checkpoint.
    fn put_checkpoint(&self, pieces: &[(Bytes, Bytes)]) -> Result<(), Self::Error>;

    /// Sets the catalog of the copied version, before any rows or cuts. A copy of `default` alone
    /// does not call it.
    fn put_catalog(&self, catalog: Catalog) -> Result<(), Self::Error>;

    /// The same target, for the rows of a database of the catalog. A new target takes those of
    /// `default`.
    fn for_database(&self, database: DatabaseId) -> Self;

    /// Notes that versions of its database that were deleted at or before an index may be missing.
    fn put_oldest(&self, oldest: LogIndex) -> Result<(), Self::Error>;

    /// Waits until the target can take the next [`CopyDestination::put`]: for targets that pass the
    /// data on.
    fn ready(&self) -> BoxFuture<'_, ()> {
        Box::pin(std::future::ready(()))
    }

    /// Adds versions of facts of a space, or terms. One copy adds each of them once; what an
    /// interrupted copy has added may be there already.
    fn put(
        &self,
        space: Space,
        facts: &[FactVersion],
        terms: Vec<(TermId, Bytes)>,
    ) -> Result<(), Self::Error>;

    /// Whether its disk has space for more.
    fn has_room(&self) -> bool {
        true
    }

    /// Marks the copy as complete, of version `at`. In any database, versions that were deleted at
    /// or before `oldest` may be missing.
    fn finish_copy(&self, at: Version, oldest: LogIndex) -> Result<(), Self::Error>;
}

/// A fact, the index that inserted it, and the one that deleted it.
pub type FactVersion = (Fact, LogIndex, Option<LogIndex>);

/// Waits while the disk of a copy is nearly full.
pub async fn wait_for_room(env: &Env, has_room: impl Fn() -> bool) {
    if !has_room() {
        tracing::warn!("the disk is nearly full: copying pauses until there is space");
        while !has_room() {
            env.sleep(DISK_PAUSE).await;
        }
    }
}
