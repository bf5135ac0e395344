//! Writes that become readable, and survive a kill, together.
//!
//! Few facts and terms go to the active generation. Many are written as a segment, which the same batch adds to the manifest.

use super::checksums::Checksum;
use super::error::StorageError;
use super::generation::Table;
use super::hot::{self, Heat};
use super::progress::{Progress, count_key, write_progress};
use super::row::Row;
use super::snapshot::Snapshot;
use super::store::{
    CHECKSUM_FORMAT, META_PROGRESS, META_SUMMED, META_SUMS, META_UNFINISHED, Store, checksum_key, write_checksum,
};
use super::term::StoredTerm;
use beam_segments::Builder;
use beam_segments::keys::{Key, Order};
use beam_wire::env::Size;
use beam_wire::message::view::Served;
use beam_wire::{Fact, LogIndex, TermId, codec};
use std::sync::atomic::Ordering;

/// Writes that are committed together.
pub struct Batch<'a> {
    store: &'a Store,
    inner: fjall::OwnedWriteBatch,
    facts: Vec<(Fact, &'static [Order], Row)>,
    terms: Vec<(TermId, StoredTerm)>,
    history: Option<Box<dyn Iterator<Item = Vec<u64>>>>,
}

impl Store {
    /// An empty batch.
    pub fn batch(&self) -> Batch<'_> {
        Batch { store: self, inner: self.db.batch(), facts: Vec::new(), terms: Vec::new(), history: None }
    }
}

impl Batch<'_> {
    /// Makes room for more facts.
    pub fn reserve(&mut self, facts: usize) {
        self.facts.reserve(facts);
    }

    /// Writes a fact's rows in some orders, once a batch: `live` is the index of its insertion, none if it is deleted. If the
    /// fact is hot or becomes so, [`Batch::put_hot`] must follow.
    pub fn put_fact(&mut self, orders: &'static [Order], fact: &Fact, live: Option<LogIndex>, heat: Heat) {
        match heat {
            Heat::Hot => {}
            Heat::Rising => self.facts.push((*fact, orders, Row::Hot)),
            Heat::Cold => self.facts.push((*fact, orders, live.map_or(Row::Deleted, Row::Live))),
        }
    }

    /// As [`Batch::put_fact`], in one order.
    pub fn put_live(&mut self, order: Order, fact: &Fact, live: Option<LogIndex>, heat: Heat) {
        self.put_fact(&Order::ALL[order as usize..][..1], fact, live, heat);
    }

    /// Writes the row of a hot fact, which is the same for all orders: whether it is live, and the index of that
    /// change.
    pub fn put_hot(&mut self, fact: &Fact, live: bool, since: LogIndex) {
        self.inner.insert(&self.store.hot, hot::key(fact).as_ref(), hot::write(live, since));
    }

    /// Removes the row of a fact that is no longer hot. The same batch writes its rows in all orders.
    pub fn remove_hot(&mut self, fact: &Fact) {
        self.inner.remove(&self.store.hot, hot::key(fact).as_ref());
    }

    /// Adds a past version: the fact was live from `inserted` until just before `deleted`.
    pub fn put_past(&mut self, order: Order, fact: &Fact, deleted: LogIndex, inserted: LogIndex) {
        debug_assert!(inserted <= deleted, "a fact is deleted at {deleted}, before its insertion at {inserted}");
        let key = Key::past(order, fact, deleted, inserted);
        self.inner.insert(&self.store.past[&order], key.as_ref(), []);
    }

    /// Removes a past version.
    pub(super) fn remove_past(&mut self, order: Order, key: &[u8]) {
        self.inner.remove(&self.store.past[&order], key);
    }

    /// Adds an encoded term that an entry is the first to write.
    pub fn put_term(&mut self, id: &TermId, text: &[u8], inserted: LogIndex) {
        self.terms.push((*id, StoredTerm { inserted, text: text.into() }));
    }

    /// Sets the number of facts with a predicate, in the default graph or in named graphs.
    pub fn put_count(&mut self, predicate: &TermId, named: bool, count: u64) {
        self.inner.insert(&self.store.counts, count_key(predicate, named), count.to_le_bytes());
    }

    /// Sets how far the log is applied with this batch, and which entry that is.
    pub fn put_progress(&mut self, progress: &Progress) {
        self.inner.insert(&self.store.meta, META_PROGRESS, write_progress(progress));
        self.store.put_place(&mut self.inner, progress.applied);
    }

    /// Sets the checksum of a range, as a row of its own. It hides the one of [`Batch::put_checksums`].
    pub fn put_checksum(&mut self, range: &Served, checksum: &Checksum) {
        self.inner.insert(&self.store.meta, checksum_key(range), write_checksum(checksum));
    }

    /// Sets the checksums of all ranges in one row, and removes the rows of single ranges: `single` must name all that have one.
    pub fn put_checksums<'r>(&mut self, all: &[Checksum], single: impl Iterator<Item = &'r Served>) {
        single.for_each(|range| self.inner.remove(&self.store.meta, checksum_key(range)));
        self.inner.insert(
            &self.store.meta,
            META_SUMS,
            all.iter().map(write_checksum).collect::<Vec<_>>().into_flattened(),
        );
    }

    /// Sets the index that all checksums are of.
    pub fn put_checksums_index(&mut self, applied: LogIndex) {
        self.inner.insert(&self.store.meta, META_SUMMED, codec::encode(&(CHECKSUM_FORMAT, applied)));
    }

    /// Writes a piece of a verdict checkpoint.
    pub fn put_checkpoint_piece(&mut self, key: &[u8], piece: &[u8]) {
        self.inner.insert(&self.store.checkpoint, key, piece);
    }

    /// Replaces all chunks of the checkpoint's write history. They are read when the batch is committed.
    pub fn put_history(&mut self, chunks: impl Iterator<Item = Vec<u64>> + 'static) {
        self.history = Some(Box::new(chunks));
    }

    /// Removes a piece of an older checkpoint.
    pub fn remove_checkpoint_piece(&mut self, key: &[u8]) {
        self.inner.remove(&self.store.checkpoint, key);
    }

    pub(super) fn remove_unfinished_copy(&mut self) {
        self.inner.remove(&self.store.meta, META_UNFINISHED);
    }

    /// Makes all writes readable at once. They survive a kill of the process, but not yet a power loss
    /// ([`Store::persist`]). Waits while too much is in memory.
    pub fn commit(mut self) -> Result<(), StorageError> {
        let rows = (self.terms.len() + self.facts.iter().map(|(_, orders, _)| orders.len()).sum::<usize>()) as u64;
        if self.inner.is_empty() && rows == 0 && self.history.is_none() {
            return Ok(());
        }
        let (store, mut writer, mut layers) = (self.store, self.store.writer(), None);
        let (snapshot, is_direct) = (store.snapshot(), store.sizes().is_reached(Size::DirectRows, rows as usize));
        if is_direct {
            layers.insert(writer.layers()).segments.extend(store.write_segment(self.take_segment(&snapshot)?)?);
            writer.state.loaded_rows += rows;
            writer.state.is_loaded = writer.state.loaded_rows >= store.options.fold_rows;
        }
        if let Some(chunks) = &mut self.history {
            let history = snapshot.replace_history(&mut self.inner, chunks)?;
            layers.get_or_insert_with(|| writer.layers()).history = Some(history);
        }
        self.put_fresh(&snapshot);
        writer.commit(self.inner, layers)?;
        drop((writer, snapshot));
        store.written_rows.fetch_add(rows, Ordering::Relaxed);
        if is_direct {
            store.limit_segments()?;
        }
        store.throttle()
    }

    /// Takes all terms and facts, except for facts that have a row in a generation: it would hide the segment's.
    fn take_segment(&mut self, snapshot: &Snapshot) -> Result<Builder, StorageError> {
        let mut builder = Builder::with_capacity(self.facts.len());
        for (fact, orders, row) in std::mem::take(&mut self.facts) {
            match snapshot.fresh(Table::Facts(orders[0]), &Key::live(orders[0], &fact))? {
                Some(_) => self.facts.push((fact, orders, row)),
                None => builder.add_fact(&fact, orders, row.value()),
            }
        }
        self.terms.drain(..).for_each(|(id, term)| builder.add_term(&id, &term.text, term.inserted.0));
        Ok(builder)
    }

    fn put_fresh(&mut self, snapshot: &Snapshot) {
        let active = snapshot.layers().active();
        for (fact, orders, row) in &self.facts {
            for order in *orders {
                active.put(&mut self.inner, Table::Facts(*order), &Key::live(*order, fact), row.bytes());
            }
        }
        for (id, term) in self.terms.drain(..) {
            active.put(&mut self.inner, Table::Terms, &Key::prefix(&[id]), term.bytes());
        }
    }
}
