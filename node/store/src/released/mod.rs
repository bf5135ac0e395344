//! The data of layouts 1 and 2, which kept all or some of their rows in fjall. Nothing else uses
//! that library.
//!
//! Such data is only read. It is one more layer of the state, so the view answers and applies
//! entries at once, while a job [converts](convert) it. No manifest is written until then: after a
//! crash, the view begins again from the old files.

mod convert;
mod data;
mod engine;
mod meta;

pub(super) use convert::Converted;
pub(super) use data::Released;
pub(super) use meta::open;

use super::Result;
use super::files::StoredFile;
use super::open::{ENGINE, remove_if_present};
use super::progress::Clear;
use super::store::{Store, lock};
use super::tombstones::Deletion;
use super::versions::{Row, Rows, Selection};
use beam_segments::{Lifetimes, NEVER, Order};
use beam_wire::{Fact, LogIndex};
use immutable_chunkmap::map::MapS;
use std::sync::Arc;

/// The old data, and what was deleted from it since.
#[derive(Clone)]
pub(super) struct ReleasedLayer {
    pub data: Arc<Released>,
    /// The indexes of insertion and deletion of live rows.
    deleted: MapS<(Order, Fact), (LogIndex, LogIndex)>,
    /// Oldest first.
    clears: Arc<Vec<Clear>>,
}

impl ReleasedLayer {
    pub fn files(&self) -> impl Iterator<Item = &Arc<StoredFile>> {
        self.data.files.iter()
    }

    pub fn delete(&mut self, order: Order, deletion: &Deletion) {
        self.deleted.insert_cow((order, deletion.fact), (deletion.inserted, deletion.deleted));
    }

    pub fn clear(&mut self, clear: Clear) {
        Arc::make_mut(&mut self.clears).push(clear);
    }

    /// The index at which a fact was inserted; none if it is not live.
    pub fn find(&self, order: Order, fact: &Fact) -> Result<Option<LogIndex>> {
        Ok(self
            .data
            .find(order, fact)?
            .filter(|inserted| self.deleted_at(order, fact, *inserted).is_none()))
    }

    /// The selected versions among its live rows, and among its past ones.
    pub fn versions(&self, selection: &Selection) -> Result<Vec<Rows>> {
        let Selection { order, lifetimes, .. } = *selection;
        assert_ne!(order, Order::Gspo, "earlier layouts have no order by graph");
        let is_wanted = move |row: &Result<Row>| match row {
            Ok(((_, inserted), deleted)) => {
                lifetimes.contain(inserted.0, deleted.map_or(NEVER, |deleted| deleted.0))
            }
            Err(_) => true,
        };
        let layer = self.clone();
        let live = self.data.live(selection)?.map(move |row| {
            let (terms, inserted) = row?;
            Ok(((terms, inserted), layer.deleted_at(order, &order.restore(terms), inserted)))
        });
        let mut rows: Vec<Rows> = vec![Box::new(live.filter(is_wanted))];
        if lifetimes.overlap(&Lifetimes::deleted_between(LogIndex(0), self.data.written)) {
            rows.push(Box::new(self.data.past(selection).filter(is_wanted)));
        }
        Ok(rows)
    }

    fn deleted_at(&self, order: Order, fact: &Fact, inserted: LogIndex) -> Option<LogIndex> {
        let cleared = || {
            self.clears
                .iter()
                .find(|clear| clear.deletes(&fact.graph, inserted))
                .map(|clear| clear.at)
        };
        self.deleted.get(&(order, *fact)).map(|(_, deleted)| *deleted).or_else(cleared)
    }
}

impl Store {
    /// Closes the old data and removes the engine's files, once no state has it.
    pub(super) fn remove_unused_engine(&self) -> Result<()> {
        let Some(unused) = lock(&self.released).take_if(|data| Arc::strong_count(data) == 1) else {
            return Ok(());
        };
        drop(unused);
        remove_if_present(&self.directory.join(ENGINE))?;
        tracing::info!(
            "the view in {} is converted to layout {}",
            self.directory.display(),
            super::LAYOUT
        );
        Ok(())
    }
}
