//! Joins a batch with a sub-select, or with a group whose variables are hidden from it.
//!
//! A subquery runs for the distinct keys of each batch, or once for a [hash
//! join](super::hash_join), whichever is cheaper. That is right only if each run has the same rows.
//! With `LIMIT 1` or `UUID()`, it may not. So the rows of such a subquery are *settled*: the query
//! keeps those of the first run, and all later batches join with them. Nothing is kept if the batch
//! is the [only one](Batch::is_sole).

use super::nested::join_with;
use crate::Result;
use crate::context::Cx;
use crate::context::join_cache::{HashTable, Origin, Runs, Settled, SettledKey, TableKey};
use crate::context::table::Table;
use crate::limits::lock;
use crate::plan::access::Access;
use crate::plan::cost::call_work;
use crate::plan::{JoinStep, Modifier, Node, Role, Subquery};
use crate::rows::batch::{Batch, Rows, WEIGHT, later};
use crate::rows::bits::Bits;
use crate::rows::ids::{Id, UNBOUND};
use crate::rows::keys::KeySet;
use futures::stream::{self, StreamExt, TryStreamExt};
use std::ops::Range;
use std::sync::Arc;

/// A run for one key takes as long as reading so many rows.
const RUN_ROWS: f64 = 256.0;
/// The memory of an entry of settled rows, without its cells.
const SETTLED_BYTES: usize = 256;

impl Subquery {
    pub async fn join<'a>(
        &'a self,
        cx: Cx<'a>,
        step: &'a JoinStep,
        batch: Batch,
        needed: Bits,
    ) -> Result<Rows<'a>> {
        let on = &batch.vars() & &step.mentions;
        if matches!(self.role, Role::Graphs) && !on.is_empty() {
            return Ok(batch.into_rows(cx));
        }
        let is_sole = batch.is_sole;
        // Without pushed variables all are kept, so that one table serves all batches.
        let vars = if self.pushable.is_empty() {
            step.mentions.clone()
        } else {
            &(&needed & &step.mentions) | &on
        };

        if !self.needs_keys(cx, &on) && !batch.is_unit() {
            cx.work(cx.task.effort.renew()).await;
            // Without variables to push there is no other way than the table.
            let costs =
                (!self.pushable.is_empty()).then(|| self.table_costs(cx, &on, batch.len as f64));
            let key = TableKey {
                origin: Origin::Subquery(step.number),
                on: on.clone(),
                vars: vars.clone(),
            };
            let all = || Ok(self.run(cx, step, Batch { is_sole, ..Batch::of(1) }, &on, &vars));
            if costs.is_none_or(|costs| cx.table_state(&key).pays(costs))
                && let Some(table) = HashTable::get(cx, &key, costs.is_some(), all).await?
            {
                cx.note_access(Access::HashTable);
                return Ok(table.join(cx, batch, needed));
            }
            cx.experience().spend(&key, costs);
        }

        let keys = Batch { is_sole, ..KeySet::new(&(&on & &self.pushable)).unseen(&batch) };
        let rows = self.run(cx, step, keys, &on, &vars);
        Ok(join_with(cx, rows, Table::new(cx, batch, &on), needed))
    }

    fn run<'a>(
        &'a self,
        cx: Cx<'a>,
        step: &'a JoinStep,
        keys: Batch,
        on: &Bits,
        vars: &Bits,
    ) -> Rows<'a> {
        let vars = vars.clone();
        if self.runs != Runs::AsNeeded && !keys.is_sole {
            return for_each_key(keys, move |key| later(self.settled_rows(cx, step, key)));
        }
        match &self.role {
            Role::Plain | Role::Graphs => self.node.run(cx, keys, &vars),
            Role::EachKey => match &*self.node {
                Node::Modified { number, input, modifier: Modifier::Slice { skip, take } }
                    if are_sliced_together(cx, input, &keys) =>
                {
                    let rows = input.run(cx, keys.clone(), &(&vars | &keys.vars()).without(WEIGHT));
                    cx.measure(
                        *number,
                        slice_each_key(cx, rows, keys, *skip..skip.saturating_add(*take)),
                    )
                }
                _ => for_each_key(keys, move |key| self.node.run(cx, key, &vars)),
            },
            Role::Overlap(shared) => {
                let shared = shared & on;
                let overlapping =
                    move |batch: Batch| {
                        batch.gather(&batch.rows_where(|row| {
                            shared.iter().any(|var| batch.cell(var, row) != UNBOUND)
                        }))
                    };
                self.node.run(cx, keys, &vars).map_ok(overlapping).boxed()
            }
        }
    }

    /// The rows of the first run for one key.
    async fn settled_rows<'a>(
        &'a self,
        cx: Cx<'a>,
        step: &'a JoinStep,
        bindings: Batch,
    ) -> Result<Rows<'a>> {
        let mut key = SettledKey { step: step.number, bindings: Vec::new() };
        for (var, column) in &bindings.columns {
            key.bindings.push((*var, cx.ids.term_id(column[0])?));
        }

        let known = lock(&cx.state.kept.settled).get(&key).map(|settled| settled.rows.clone());
        let rows = match known {
            Some(rows) => rows,
            None => {
                let settled = cx.for_all_tasks(self.settle(cx, bindings, &step.mentions)).await?;
                // Of two threads that have run it, both use the rows of the first.
                lock(&cx.state.kept.settled).entry(key).or_insert(settled).rows.clone()
            }
        };

        let starts = (0..rows.len).step_by(cx.setup.batch_rows);
        Ok(stream::iter(starts)
            .map(move |start| Ok(rows.slice(start..rows.len.min(start + cx.setup.batch_rows))))
            .boxed())
    }

    async fn settle<'a>(&'a self, cx: Cx<'a>, bindings: Batch, vars: &Bits) -> Result<Settled> {
        let mut held = cx.resources.memory.hold("the rows of a sub-select");
        held.resize(SETTLED_BYTES)?;
        let mut all = Batch::default();
        // Without a key, this is the only run whose rows count.
        let mut rows =
            self.node.run(cx, Batch { is_sole: self.forced.is_empty(), ..bindings }, vars);
        while let Some(batch) = rows.try_next().await? {
            let batch = batch.keep(vars);
            let columns = (&all.vars() | &batch.vars()).iter().count();
            held.resize(SETTLED_BYTES + (all.len + batch.len) * columns * size_of::<Id>())?;
            all.append(batch);
        }
        Ok(Settled { rows: Arc::new(all), runs: self.runs, _held: held })
    }
}

/// Whether the input of a LIMIT runs for all keys at once. Without a sort, a run for one key ends
/// early, which pays for many rows.
fn are_sliced_together(cx: Cx<'_>, input: &Node, keys: &Batch) -> bool {
    let has_few_rows =
        || input.cost(cx, &keys.vars(), 1.0).rows <= RUN_ROWS + call_work(cx.setup.site);
    keys.len > 1
        && input.has_all_rows_of_join()
        && (matches!(input, Node::Modified { .. }) || has_few_rows())
}

/// The rows at some positions among those of their key.
fn slice_each_key<'a>(
    cx: Cx<'_>,
    rows: Rows<'a>,
    keys: Batch,
    positions: Range<usize>,
) -> Rows<'a> {
    let mut counts = vec![0; keys.len];
    let on = keys.vars();
    let keys = Table::new(cx, keys, &on);
    let slice = move |batch: Batch| {
        let numbers = keys.find(&batch);
        batch.filter(|row| {
            let count = &mut counts[numbers[row] as usize];
            *count += 1;
            positions.contains(&(*count - 1))
        })
    };
    rows.map_ok(slice).boxed()
}

/// Runs something for each key by itself. Its rows get the key back, since DISTINCT and GROUP BY
/// drop other columns.
fn for_each_key<'a>(keys: Batch, run: impl Fn(Batch) -> Rows<'a> + Send + 'a) -> Rows<'a> {
    let count = keys.len;
    let of_key = move |row: usize| {
        let key = keys.slice(row..row + 1);
        run(key.clone()).map_ok(move |batch| {
            let dropped = &key.vars() - &batch.vars();
            let same = key.gather_only(&vec![0; batch.len], &dropped);
            batch.beside(same)
        })
    };
    stream::iter(0..count).flat_map(of_key).boxed()
}
