//! A view's store as the target of a copy.

use crate::verdicts::checkpoint;
use beam_remote::copy::progress::{Unfinished, WithoutScope};
use beam_remote::copy::target::{CopyDestination, FactVersion};
use beam_store::{Progress, Reserve, Rules, StorageError, Store};
use beam_wire::database::{Catalog, DatabaseId};
use beam_wire::{LogIndex, Space, TermId, Version};
use bytes::Bytes;

/// A store that receives a copy. Only a view can finish one, because the rules of the log are in
/// the verdict checkpoint.
#[derive(Clone)]
pub struct StoreTarget(pub Store);

impl CopyDestination for StoreTarget {
    type Error = StorageError;

    fn unfinished_copy(&self) -> Result<Option<Unfinished>, StorageError> {
        self.0
            .unfinished_copy()
            .or_else(|_| Ok(self.0.unfinished_copy::<WithoutScope>()?.map(Unfinished::from)))
    }

    fn save_unfinished_copy(&self, copy: &Unfinished) -> Result<(), StorageError> {
        self.0.save_unfinished_copy(copy)
    }

    fn remove_checkpoint(&self) -> Result<(), StorageError> {
        self.0.remove_checkpoint()
    }

    fn put_checkpoint(&self, pieces: &[(Bytes, Bytes)]) -> Result<(), StorageError> {
        self.0.put_checkpoint(pieces)
    }

    fn put_catalog(&self, catalog: Catalog) -> Result<(), StorageError> {
        self.0.put_catalog(catalog)
    }

    fn for_database(&self, database: DatabaseId) -> StoreTarget {
        StoreTarget(self.0.of(database))
    }

    fn put_oldest(&self, oldest: LogIndex) -> Result<(), StorageError> {
        self.0.put_oldest(oldest)
    }

    fn put(
        &self,
        space: Space,
        facts: &[FactVersion],
        terms: Vec<(TermId, Bytes)>,
    ) -> Result<(), StorageError> {
        self.0.put(space, facts, terms)
    }

    fn has_room(&self) -> bool {
        self.0.has_room(Reserve::Copying)
    }

    /// Durable. Counters and checksums are computed when the store is next opened.
    fn finish_copy(&self, at: Version, oldest: LogIndex) -> Result<(), StorageError> {
        let (verdicts, _) = checkpoint::load(&self.0.snapshot())?;
        checkpoint::remove_later_parts(&self.0, verdicts.judged())?;
        // The facts may be of a newer epoch than the checkpoint.
        let rules = verdicts.rules().map(|rules| Rules { epoch: at.epoch, ..rules.clone() });
        self.0.finish_copy(&Progress { applied: at.index, oldest, rules, ..Progress::default() })
    }
}
