//! Index nested loop join on adjacency lists: the facts of one predicate in compressed sparse rows,
//! as in graph databases.
//!
//! For `?a :knows ?b` with ?a bound, the id of ?a leads to the list of its ?b without reading a
//! page. It is chosen in a view, for a constant predicate outside of `GRAPH ?g`, once there were
//! enough keys. The view caches the lists for all queries, and bounds their memory itself. Recent
//! triples come beside them, and keys that have lost facts are read in another way.
//!
//! If the lists of all keys are too large, a *predicate scan* makes those of one batch: a semi-join
//! of the predicate's rows with a bitmap of the keys. A row costs about a hundredth of a key that
//! is found in its page, so that pays for the large batches that a join [gathers](super::gather).
//! Those lists are held until the batch is joined.

use crate::Result;
use crate::context::Cx;
use crate::context::changed_keys::ChangedKeys;
use crate::context::join_cache::{Index, IndexKey, KeyCount, ListsKey};
use crate::data::indexes::{Indexed, ListScan, Property};
use crate::limits::lock;
use crate::limits::tuning::BATCH_ROWS_PER_ADJACENCY_KEY;
use crate::plan::Triple;
use crate::rows::batch::{Batch, Rows};
use crate::rows::bits::Bits;
use crate::rows::ids::Id;
use crate::rows::slot::Slot;
use async_fn_stream::try_fn_stream;
use beam_cores::Work;
use beam_segments::numbering::ABSENT;
use futures::TryStreamExt;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

/// The memory of a changed key or an added triple, with its marks.
const CHANGED_KEY_BYTES: usize = 48;
/// A step of a predicate scan counts as the work of so many rows.
const SCAN_STEP_ROWS: usize = 8192;

impl Index {
    /// The lists of a pattern by the variable that a batch binds. None if the view refuses them, or
    /// they do not fit into memory.
    pub fn get(
        cx: Cx<'_>,
        triple: &Triple,
        key @ (_, from): IndexKey,
    ) -> Result<Option<Arc<Index>>> {
        let keys = cx.experience().count_keys(key, KeyCount::default()).keys;
        let property = property(triple, from);
        let (predicate, graphs) = (property.predicate, property.graphs.clone());
        let name = ListsKey { predicate, graphs, from, is_incoming: triple.is_incoming };
        let asked = lock(&cx.state.kept.indexes).entry(name).or_default().clone();

        // Morsels come in any order. So the view is asked for the same numbers of keys whichever is
        // first, and a morsel with fewer keys than the view has wanted gets no lists.
        let has_morsels = cx.state.has_morsels.load(Relaxed);
        let mut asked = lock(&asked);
        while asked.index.is_none() {
            let next = if has_morsels {
                (2 * asked.keys).max(cx.full_rows().div_ceil(BATCH_ROWS_PER_ADJACENCY_KEY))
            } else {
                keys
            };
            if next > keys || next <= asked.keys {
                break;
            }
            let control = &cx.options.limits.resources.control;
            let facts = cx
                .options
                .cores
                .run_as(Work::Serial, || cx.data.indexed(property, next, control))?;
            asked.index = facts.map_or(Ok(None), |facts| Index::hold(cx, facts, from, 0))?;
            asked.keys = if asked.index.is_some() && !has_morsels { 0 } else { next };
        }

        let index = if asked.keys <= keys { asked.index.clone() } else { None };
        if index.is_none() {
            cx.experience().count_keys(key, KeyCount { refused_at: keys, ..KeyCount::default() });
        }
        Ok(index)
    }

    /// The lists of only the keys of a batch. None if a scan does not pay for these, or they do not
    /// fit into memory.
    pub async fn scan(
        cx: Cx<'_>,
        triple: &Triple,
        key: IndexKey,
        batch: &Batch,
    ) -> Result<Option<Arc<Index>>> {
        let (_, from) = key;
        let keys = triple.slots[from].column(batch);
        let mut steps = cx.data.scan_lists(property(triple, from), &keys);
        let mut held = cx.resources.shortcuts.hold("its indexes");
        let index = loop {
            let step = steps.try_next().await?;
            held.resize(0)?;
            match step {
                Some(ListScan::Unfinished { bytes }) if cx.resources.shortcuts.can_spare(bytes) => {
                    held.resize(bytes)?
                }
                Some(ListScan::Finished(facts)) => {
                    let own_bytes = facts.adjacency.bytes();
                    break Index::hold(cx, facts, from, own_bytes)?;
                }
                Some(ListScan::Unfinished { .. }) | None => break None,
            }
            cx.work(SCAN_STEP_ROWS).await;
        };
        if index.is_none() {
            cx.experience()
                .count_keys(key, KeyCount { unscanned_rows: batch.len, ..KeyCount::default() });
        }
        Ok(index)
    }

    /// Makes the index and holds its memory. Returns none if the query cannot spare the memory for
    /// the corrections, and for the lists as far as they are its own.
    fn hold(
        cx: Cx<'_>,
        mut facts: Indexed,
        from: usize,
        own_bytes: usize,
    ) -> Result<Option<Arc<Index>>> {
        let bytes = own_bytes + CHANGED_KEY_BYTES * (facts.changed.len() + facts.added.len());
        if !cx.resources.shortcuts.can_spare(bytes) {
            return Ok(None);
        }
        let mut held = cx.resources.shortcuts.hold("its indexes");
        held.resize(bytes)?;
        facts.added.sort_unstable();
        let added = ChangedKeys::new(facts.added.iter().map(|[key, _]| *key).collect());
        let changed = ChangedKeys::new(facts.changed.clone());
        Ok(Some(Arc::new(Index { facts, from, changed, added, _held: held })))
    }

    /// Takes out the rows whose keys have changed since the lists were written.
    pub fn take_changed(&self, triple: &Triple, batch: &mut Batch) -> Batch {
        if self.facts.changed.is_empty() {
            return Batch::default();
        }
        let keys = triple.slots[self.from].column(batch);
        let changed = batch.gather(&batch.rows_where(|row| self.changed.contains(keys[row])));
        if changed.len > 0 {
            *batch = std::mem::take(batch).filter(|row| !self.changed.contains(keys[row]));
        }
        changed
    }

    /// All keys that may have facts, if the keys are the centres.
    pub fn keys(&self) -> Vec<Id> {
        let Indexed { adjacency, added, changed, centres } = &self.facts;
        let mut keys = adjacency.keys.ids();
        keys.extend(added.iter().map(|[key, _]| key).chain(changed));
        keys.sort();
        keys.dedup();
        keys.retain(|key| centres.as_ref().is_none_or(|centres| centres.contains(*key)));
        keys
    }

    /// Joins a batch with the added triples.
    fn join_added<'b>(
        &'b self,
        cx: Cx<'_>,
        triple: &Triple,
        batch: &'b Batch,
    ) -> impl Iterator<Item = Batch> + use<'b> {
        let added = &self.facts.added;
        let keys =
            if added.is_empty() { Vec::new() } else { triple.slots[self.from].column(batch) };
        let with_added = (0u32..).zip(keys).filter(|(_, key)| self.added.contains(*key));
        let mut matches = with_added.flat_map(move |(row, key)| {
            let first = added.partition_point(|[own, _]| *own < key);
            added[first..]
                .iter()
                .take_while(move |[own, _]| *own == key)
                .map(move |[_, value]| (row, *value))
        });

        let other = triple.slots[2 - self.from];
        let rows_max = cx.full_rows();
        std::iter::from_fn(move || {
            let (rows, values): (Vec<u32>, Vec<Id>) = matches.by_ref().take(rows_max).unzip();
            (!rows.is_empty()).then(|| Slot::bind_all(batch.gather(&rows), [(other, values)]))
        })
    }

    pub fn join<'a>(
        self: Arc<Self>,
        cx: Cx<'a>,
        triple: &'a Triple,
        batch: Batch,
        needed: Bits,
    ) -> Rows<'a> {
        Box::pin(try_fn_stream(move |out| async move {
            let Indexed { adjacency, centres, .. } = &self.facts;
            let other = triple.slots[2 - self.from];
            let finish = |mut joined: Batch| {
                if let Some(wanted) = centres {
                    let centres = triple.centre().column(&joined);
                    joined = joined.filter(|row| wanted.contains(centres[row]));
                }
                cx.count_facts(joined.len);
                joined.keep(&needed)
            };
            for added in self.join_added(cx, triple, &batch) {
                out.emit(finish(added)).await;
            }

            let numbers = adjacency.keys.find(&triple.slots[self.from].column(&batch));
            let Some(var) = other.var().filter(|var| batch.get(*var).is_none()) else {
                let wanted = other.column(&batch);
                let has_fact = |row: usize| {
                    adjacency.lists.get(numbers[row]).binary_search(&wanted[row]).is_ok()
                };
                out.emit(finish(batch.filter(has_fact))).await;
                return Ok(());
            };
            if adjacency.lists.are_single() {
                let mut joined = if numbers.contains(&ABSENT) {
                    batch.filter(|row| numbers[row] != ABSENT)
                } else {
                    batch
                };
                if needed.contains(var) || centres.is_some() {
                    joined = joined.with(
                        var,
                        adjacency.lists.firsts(numbers.into_iter().filter(|list| *list != ABSENT)),
                    );
                }
                out.emit(finish(joined)).await;
                return Ok(());
            }
            // The values are not needed, also not to leave out the centres of other id ranges.
            if cx.weighs(&needed)
                && !needed.contains(var)
                && (other != triple.centre() || centres.is_none())
            {
                for weighted in batch.times(
                    numbers.iter().map(|list| adjacency.lists.get(*list).len() as u32).collect(),
                ) {
                    out.emit(finish(weighted)).await;
                }
                return Ok(());
            }
            for [rows, values] in adjacency.lists.expand(&numbers, cx.full_rows()) {
                out.emit(finish(batch.gather(&rows).with(var, values))).await;
            }
            Ok(())
        }))
    }
}

/// What a pattern reads by the keys at a position.
fn property(triple: &Triple, from: usize) -> Property<'_> {
    let (graphs, predicate) =
        triple.property().expect("only such patterns have their keys counted");
    let object = if let Slot::Constant(object) = triple.slots[2] { Some(object) } else { None };
    Property { predicate, graphs, inverse: from == 2, by_object: triple.is_incoming, object }
}
