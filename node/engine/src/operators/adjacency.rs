//! Joins rows with the adjacency lists that a view keeps for all queries.

use crate::Result;
use crate::batch::{Batch, KEY, Rows};
use crate::bits::Bits;
use crate::context::{Cx, lock};
use crate::data::Indexed;
use crate::memory::Held;
use crate::plan::Triple;
use crate::table::KeySet;
use async_fn_stream::try_fn_stream;
use beam_segments::numbering::ABSENT;
use foldhash::HashMap;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex};

/// Fewer keys are found faster in pages than the lists are checked: 8, with the usual size of batches.
fn keys_min(cx: Cx<'_>) -> usize {
    cx.full_rows().div_ceil(2048)
}

/// By pattern and by the position of its key.
#[derive(Default)]
pub struct Indexes(Mutex<HashMap<(usize, usize), Entry>>);

#[derive(Default)]
struct Entry {
    /// The keys so far, and when the view was last asked.
    keys: usize,
    asked: usize,
    index: Option<Arc<Index>>,
}

pub struct Index {
    facts: Indexed,
    /// The position of the key in the pattern: 0 or 2.
    from: usize,
    changed: KeySet,
    _held: Held,
}

impl Indexes {
    pub fn clear(&self) {
        lock(&self.0).clear();
    }

    pub fn get(&self, cx: Cx<'_>, triple: &Triple, batch: &Batch) -> Result<Option<Arc<Index>>> {
        let from = [0, 2].into_iter().find(|i| triple.slots[*i].var().is_some_and(|var| batch.get(var).is_some()));
        let (Some(from), Some((graph, predicate))) = (from, triple.property()) else { return Ok(None) };
        let mut entries = lock(&self.0);
        let entry = entries.entry((triple.number, from)).or_default();
        entry.keys += batch.len;
        if entry.index.is_none() && entry.keys >= keys_min(cx).max(2 * entry.asked) {
            entry.asked = entry.keys;
            let facts = cx.data.indexed(predicate, &graph, from == 2, entry.keys)?;
            let bytes = |facts: &Indexed| facts.adjacency.bytes() + 64 * facts.changed.len();
            if let Some(facts) = facts.filter(|facts| cx.memory.can_spare(bytes(facts))) {
                let (mut changed, mut held) = (KeySet::new(&Bits::from_iter([KEY])), cx.memory.hold("its indexes"));
                held.resize(bytes(&facts))?;
                changed
                    .insert(&Batch::of(facts.changed.len()).with(KEY, cx.ids.number(facts.changed.iter().copied())?));
                entry.index = Some(Arc::new(Index { facts, from, changed, _held: held }));
            }
        }
        Ok(entry.index.clone())
    }
}

impl Index {
    /// Takes out the rows whose keys have changed since the lists were written.
    pub fn take_changed(&self, triple: &Triple, batch: &mut Batch) -> Batch {
        if self.facts.changed.is_empty() {
            return Batch::default();
        }
        let numbers = self.changed.find(&Batch::of(batch.len).with(KEY, triple.slots[self.from].column(batch)));
        let changed = batch.gather(&batch.rows_where(|row| numbers[row] != ABSENT));
        *batch = std::mem::take(batch).filter(|row| numbers[row] == ABSENT);
        changed
    }

    pub fn join<'a>(self: Arc<Self>, cx: Cx<'a>, triple: &'a Triple, batch: Batch, needed: Bits) -> Rows<'a> {
        Box::pin(try_fn_stream(move |out| async move {
            let (Indexed { adjacency, subjects, .. }, other) = (&self.facts, triple.slots[2 - self.from]);
            let finish = |mut joined: Batch| {
                if let Some(wanted) = subjects {
                    let subjects = triple.slots[0].column(&joined);
                    joined = joined.filter(|row| wanted.contains(&subjects[row]));
                }
                cx.facts.fetch_add(joined.len as u64, Relaxed);
                joined.keep(&needed)
            };
            let numbers = adjacency.keys.find(&triple.slots[self.from].column(&batch));
            let Some(var) = other.var().filter(|var| batch.get(*var).is_none()) else {
                let wanted = other.column(&batch);
                out.emit(finish(
                    batch.filter(|row| adjacency.lists.get(numbers[row]).binary_search(&wanted[row]).is_ok()),
                ))
                .await;
                return Ok(());
            };
            for [rows, values] in adjacency.lists.expand(&numbers, cx.full_rows()) {
                out.emit(finish(batch.gather(&rows).with(var, values))).await;
            }
            Ok(())
        }))
    }
}
