//! Joins rows with the facts of a triple pattern.

use super::hash_join::{Key, Of};
use super::nested::join_with;
use crate::Result;
use crate::batch::{Batch, Rows, WEIGHT, coalesce, later};
use crate::bits::Bits;
use crate::context::{Cx, lock};
use crate::cost::key_work;
use crate::data::{Graphs, Read};
use crate::fragment::Star;
use crate::plan::{Slot, Triple};
use crate::table::{KeySet, Table};
use async_fn_stream::try_fn_stream;
use futures::{StreamExt, TryStreamExt};
use std::sync::atomic::Ordering::Relaxed;

/// The work of a round trip to a view. It makes a path fetch all of a predicate rather than follow a long chain step by step.
const CALL_WORK: f64 = 1000.0;
/// Bound graphs are read one by one, up to this many.
const GRAPHS_MAX: usize = 8;

impl Triple {
    pub fn join<'a>(&'a self, cx: Cx<'a>, mut batch: Batch, needed: Bits) -> Rows<'a> {
        if let Some(joined) = cx.traversed.join(self, &batch) {
            return joined.keep(&needed).into_rows(cx);
        }
        later(async move {
            let Some(index) = cx.indexes.get(cx, self, &batch)? else { return Ok(self.join_read(cx, batch, needed)) };
            let changed = index.take_changed(self, &mut batch);
            let joined = coalesce(cx, index.join(cx, self, batch, needed.clone()), 1);
            Ok(if changed.len == 0 { joined } else { joined.chain(self.join_read(cx, changed, needed)).boxed() })
        })
    }

    /// By reading the facts of the keys, or all facts once.
    fn join_read<'a>(&'a self, cx: Cx<'a>, batch: Batch, needed: Bits) -> Rows<'a> {
        later(async move {
            let on = &batch.vars() & &self.vars();
            let vars = &(&needed & &self.vars()) | &on;
            self.record(cx, &batch)?;
            if batch.is_unit() {
                return self.matches(cx, batch, &needed & &vars.with(WEIGHT));
            }
            // All facts of an object are in the object space, perhaps on another view than a fragment.
            let is_elsewhere = cx.is_fragment && matches!(self.slots, [Slot::Var(_), Slot::Var(_), Slot::Constant(_)]);
            // Without statistics, the facts may be more than a look-up returns.
            if cx.data.dictionary().is_some() && !is_elsewhere || cx.data.fragments().is_some() {
                let call = if cx.data.dictionary().is_some() { 0.0 } else { CALL_WORK };
                // A large batch is most likely one of many from the largest scan.
                let has_most_keys =
                    batch.len >= cx.full_rows() / 4 && 2.0 * cx.expected.load(Relaxed) as f64 >= self.facts(cx);
                let by_keys = call
                    + if on.is_empty() || has_most_keys {
                        call + self.facts(cx)
                    } else {
                        batch.len as f64 * key_work(cx)
                    };
                let key = Key { of: Of::Triple(self.number), on: on.clone(), vars: vars.clone() };
                let all = || {
                    let vars = vars.clone();
                    later(async move { self.matches(cx, Batch::of(1), vars) })
                };
                if let Some(cached) = cx.caches.get(cx, key, Some([by_keys, 2.0 * call + self.facts(cx)]), all).await? {
                    return Ok(cached.join(cx, batch, needed));
                }
            }
            let table = Table::new(batch, &on);
            Ok(join_with(cx, self.matches(cx, table.keys(), vars)?, table, needed))
        })
    }

    /// Adds the keys to the read set, however their facts are fetched.
    fn record(&self, cx: Cx<'_>, batch: &Batch) -> Result<()> {
        let Some(reads) = &cx.reads else { return Ok(()) };
        let (read, mut reads) = (self.read(cx, batch)?, lock(reads));
        // Only a pattern without terms is recorded by its graph.
        let graphs = if read.given.contains(&true) { 1 } else { usize::MAX };
        for graph in read.graphs.patterns().into_iter().take(graphs) {
            for key in &read.keys {
                reads.record(&read.pattern(&cx.ids, key, graph)?);
            }
        }
        Ok(())
    }

    fn read(&self, cx: Cx<'_>, batch: &Batch) -> Result<Read> {
        let (bound, [s, p, o]) = (batch.vars(), self.slots.map(|slot| slot.column(batch)));
        let mut keys: Vec<_> = (0..batch.len).map(|row| [s[row], p[row], o[row]]).collect();
        keys.sort_unstable();
        keys.dedup();
        let mut graphs = self.graph.and_then(|graph| batch.get(graph.var()?)).unwrap_or_default().to_vec();
        graphs.sort_unstable();
        graphs.dedup();
        let graphs = match graphs.len() {
            1..=GRAPHS_MAX => {
                let mut graphs = graphs.into_iter().map(|id| cx.ids.term_id(id)).collect::<Result<Vec<_>>>()?;
                graphs.sort_unstable();
                Graphs::Only(graphs.into_iter().filter(|graph| self.graphs.contains(graph)).collect())
            }
            _ => self.graphs.clone(),
        };
        Ok(Read { given: self.slots.map(|slot| slot.is_given(&bound)), keys, by_object: false, graphs })
    }

    /// The values of `vars` in the facts of distinct keys.
    fn matches<'a>(&'a self, cx: Cx<'a>, keys: Batch, vars: Bits) -> Result<Rows<'a>> {
        if let Some(star) = Star::of(cx, self, &keys)? {
            return Ok(star.matches(cx, keys, vars));
        }
        let read = self.read(cx, &keys)?;
        if let Some(count) = self.count(cx, &read, &vars)? {
            return Ok(super::weights(Batch::of(1), &[count]).into_rows(cx));
        }
        Ok(Box::pin(try_fn_stream(move |out| async move {
            let mut seen = self.is_merged().then(|| (KeySet::new(&self.vars()), cx.memory.hold("the merged graphs")));
            let mut facts = cx.data.facts(&cx.ids, read);
            while let Some(columns) = facts.try_next().await? {
                let rows = columns[0].len();
                cx.facts.fetch_add(rows as u64, Relaxed);
                cx.work(rows.max(256) / 2).await;
                let slots = self.slots.into_iter().chain(self.graph).zip(columns);
                let mut batch = Slot::bind_all(Batch::of(rows), slots.filter(|(slot, _)| slot.var().is_some()));
                if let Some((seen, held)) = &mut seen {
                    batch = seen.unseen(&batch);
                    held.resize(seen.bytes())?;
                }
                if batch.len > 0 {
                    out.emit(batch.keep(&vars)).await;
                }
            }
            Ok(())
        })))
    }

    /// The number of facts, if no more is needed and a counter has it.
    fn count(&self, cx: Cx<'_>, read: &Read, vars: &Bits) -> Result<Option<u64>> {
        let slots = self.slots.iter().chain(&self.graph).filter(|slot| slot.var().is_some()).count();
        if !vars.iter().eq([WEIGHT]) || read.given[0] || read.given[2] || self.vars().iter().count() < slots {
            return Ok(None);
        }
        cx.data.count(read.given[1].then(|| cx.ids.term_id(read.keys[0][1])).transpose()?, &read.graphs)
    }
}
