//! Filling a store with data copied from other views, or from a backup, instead of from the log.

use super::error::StorageError;
use super::progress::Progress;
use super::row::Row;
use super::store::{META_UNCOMPARED, META_UNFINISHED, Store};
use super::term::StoredTerm;
use beam_segments::Builder;
use beam_segments::keys::{Key, Order};
use beam_wire::{Fact, LogIndex, TermId, codec};
use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;

impl Store {
    /// The state of a copy in progress, as it was saved; none if no copy is in progress.
    pub fn unfinished_copy<T: DeserializeOwned>(&self) -> Result<Option<T>, StorageError> {
        let Some(saved) = self.meta.get(META_UNFINISHED)? else { return Ok(None) };
        codec::decode(&saved).map(Some).map_err(|e| StorageError::Damaged(e.to_string()))
    }

    /// Whether a copy is in progress.
    pub fn has_unfinished_copy(&self) -> Result<bool, StorageError> {
        Ok(self.meta.contains_key(META_UNFINISHED)?)
    }

    /// Saves the state of a copy, durably and after the data that was added before.
    pub fn save_unfinished_copy<T: Serialize>(&self, state: &T) -> Result<(), StorageError> {
        self.meta.insert(META_UNFINISHED, codec::encode(state))?;
        self.persist()
    }

    /// Adds versions of facts (fact, inserted, deleted), each to some orders, and terms. The live facts and the terms
    /// become a segment. What is there already may be added again.
    pub fn ingest<'a>(
        &self,
        facts: impl Iterator<Item = (&'a [Order], &'a (Fact, LogIndex, Option<LogIndex>))>,
        terms: impl IntoIterator<Item = (TermId, StoredTerm)>,
    ) -> Result<(), StorageError> {
        let terms = terms.into_iter();
        let records = facts.size_hint().0 + terms.size_hint().0;
        let (mut builder, mut past) = (Builder::with_room_for_ids(records), Vec::new());
        for (orders, (fact, inserted, deleted)) in facts.filter(|(orders, _)| !orders.is_empty()) {
            match deleted {
                None => builder.add_fact(fact, orders, Row::Live(*inserted).value()),
                Some(deleted) => past.extend(orders.iter().map(|o| (*o, Key::past(*o, fact, *deleted, *inserted)))),
            }
        }
        terms.for_each(|(id, term)| builder.add_term(&id, &term.text, term.inserted.0));
        self.ingest_past(past)?;
        let segment = self.write_segment(builder)?;
        let mut writer = self.writer();
        let mut layers = writer.layers();
        layers.segments.extend(segment);
        writer.switch(layers)?;
        drop(writer);
        self.limit_segments()
    }

    /// Adds pieces of a verdict checkpoint.
    pub fn put_checkpoint(&self, pieces: &[(Bytes, Bytes)]) -> Result<(), StorageError> {
        let mut batch = self.batch();
        pieces.iter().for_each(|(key, piece)| batch.put_checkpoint_piece(key, piece));
        batch.commit()
    }

    /// Removes the pieces that [`Store::put_checkpoint`] has added.
    pub fn remove_checkpoint(&self) -> Result<(), StorageError> {
        let mut batch = self.batch();
        for piece in self.snapshot().checkpoint_pieces()? {
            batch.remove_checkpoint_piece(&piece?.0);
        }
        batch.commit()
    }

    /// Ends a copy, durably. From now on the store is as if it had applied the log, except that it has no counters and
    /// checksums yet.
    pub fn finish_copy(&self, progress: &Progress) -> Result<(), StorageError> {
        // Set first, so that a finished copy is never read without this mark.
        self.meta.insert(META_UNCOMPARED, [])?;
        let mut batch = self.batch();
        batch.put_progress(progress);
        batch.remove_unfinished_copy();
        batch.commit()?;
        self.persist()
    }

    /// Whether its data was copied, and has not been compared with other views since.
    pub fn awaits_comparison(&self) -> Result<bool, StorageError> {
        Ok(self.meta.contains_key(META_UNCOMPARED)?)
    }

    /// Records that the copied data was compared with other views.
    pub fn note_compared(&self) -> Result<(), StorageError> {
        Ok(self.meta.remove(META_UNCOMPARED)?)
    }

    fn ingest_past(&self, mut rows: Vec<(Order, Key)>) -> Result<(), StorageError> {
        rows.sort_unstable();
        rows.dedup();
        for rows in rows.chunk_by(|a, b| a.0 == b.0) {
            let keyspace = &self.past[&rows[0].0];
            let mut ingestion = keyspace.start_ingestion()?;
            rows.iter().try_for_each(|(_, key)| ingestion.write(key.as_ref(), []))?;
            ingestion.finish()?;
            self.await_compaction(keyspace)?;
        }
        Ok(())
    }
}
