//! Where a copy is written: to a view's store, to a backup, or to an export.

use super::progress::Unfinished;
use crate::view::disk_space::Reserve;
use crate::view::storage::{Progress, Rules, StorageError, Store, orders};
use crate::view::verdicts::checkpoint;
use beam_wire::env::Env;
use beam_wire::{Fact, LogIndex, Space, TermId, Version};
use bytes::Bytes;
use futures::future::BoxFuture;
use std::time::Duration;

/// How often a copy that waits for disk space checks for it.
const DISK_PAUSE: Duration = Duration::from_secs(1);

/// Where a copy is written.
pub trait Target: Clone + Send + Sync + 'static {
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

    /// Waits until the target can take the next [`Target::put`]: for targets that pass the data on.
    fn ready(&self) -> BoxFuture<'_, ()> {
        Box::pin(std::future::ready(()))
    }

    /// Adds versions of facts of a space, or terms. One copy adds each of them once; what an interrupted copy has added may be
    /// there already.
    fn put(&self, space: Space, facts: &[FactVersion], terms: Vec<(TermId, Bytes)>) -> Result<(), Self::Error>;

    /// Whether its disk has space for more.
    fn has_room(&self) -> bool {
        true
    }

    /// Marks the copy as complete, of version `at`. Versions that were deleted at or before `oldest` may be missing.
    fn finish_copy(&self, at: Version, oldest: LogIndex) -> Result<(), Self::Error>;
}

/// A fact, the index that inserted it, and the one that deleted it.
pub type FactVersion = (Fact, LogIndex, Option<LogIndex>);

impl Target for Store {
    type Error = StorageError;

    fn unfinished_copy(&self) -> Result<Option<Unfinished>, StorageError> {
        Store::unfinished_copy(self)
    }

    fn save_unfinished_copy(&self, copy: &Unfinished) -> Result<(), StorageError> {
        Store::save_unfinished_copy(self, copy)
    }

    fn remove_checkpoint(&self) -> Result<(), StorageError> {
        Store::remove_checkpoint(self)
    }

    fn put_checkpoint(&self, pieces: &[(Bytes, Bytes)]) -> Result<(), StorageError> {
        Store::put_checkpoint(self, pieces)
    }

    fn put(&self, space: Space, facts: &[FactVersion], terms: Vec<(TermId, Bytes)>) -> Result<(), StorageError> {
        self.ingest(facts.iter().map(|version| (orders(space), version)), &terms)
    }

    fn has_room(&self) -> bool {
        Store::has_room(self, Reserve::Copying)
    }

    /// Durable. Counters and checksums are computed when the store is next opened.
    fn finish_copy(&self, at: Version, oldest: LogIndex) -> Result<(), StorageError> {
        // The facts may be of a newer epoch than the checkpoint.
        let rules =
            checkpoint::load(&self.snapshot())?.0.rules().map(|rules| Rules { epoch: at.epoch, ..rules.clone() });
        Store::finish_copy(self, &Progress { applied: at.index, oldest, rules, ..Progress::default() })
    }
}

/// Waits while the disk of a copy is nearly full.
pub(super) async fn wait_for_room(env: &Env, has_room: impl Fn() -> bool) {
    if !has_room() {
        tracing::warn!("the disk is nearly full: copying pauses until there is space");
        while !has_room() {
            env.sleep(DISK_PAUSE).await;
        }
    }
}
