//! GROUP BY and DISTINCT: hybrid hash aggregation, the only algorithm for both.
//!
//! For `SELECT ?city (COUNT(*) AS ?n) … GROUP BY ?city`, a hash table numbers the cities, and each row adds its weight to the count with
//! that number. It holds each distinct key, with a [`State`] for each aggregate. DISTINCT returns a row when it first sees it; groups come
//! after the last row. When a view runs short of memory, the rows of new keys go to [files](Overflow), each of which is then a new input.

use super::aggregate::State;
use crate::batch::{Batch, Rows};
use crate::bits::Bits;
use crate::context::Cx;
use crate::plan::Group;
use crate::spill::Overflow;
use crate::table::KeySet;
use async_fn_stream::try_fn_stream;
use futures::stream::{self, StreamExt, TryStreamExt};

pub fn distinct<'a>(cx: Cx<'a>, input: Rows<'a>, vars: &'a Bits, ordered: bool) -> Rows<'a> {
    Box::pin(try_fn_stream(move |out| async move {
        let mut inputs = vec![input];
        while let Some(mut input) = inputs.pop() {
            let mut seen = KeySet::new(vars);
            let mut overflow = Overflow::default();
            let mut held = cx.memory.hold("its distinct rows");
            while let Some(mut batch) = input.try_next().await? {
                cx.work(batch.len).await;
                if !ordered {
                    batch = overflow.divert(cx, batch, &seen, vars, seen.bytes())?;
                }
                let new = seen.unseen(&batch);
                held.resize(seen.bytes())?;
                if new.len > 0 {
                    out.emit(new).await;
                }
            }
            inputs.extend(overflow.read());
        }
        Ok(())
    }))
}

impl Group {
    /// Without keys, there is one group even if there are no rows: the input bindings.
    pub fn run<'a>(&'a self, cx: Cx<'a>, input: Rows<'a>, bindings: Batch) -> Rows<'a> {
        let partials: Bits = self.aggregates.iter().filter_map(|aggregation| aggregation.partial).collect();
        let input = input.map_ok(move |batch| stream::iter(batch.split(&partials)).map(Ok)).try_flatten().boxed();
        Box::pin(try_fn_stream(move |out| async move {
            let mut inputs = vec![input];
            while let Some(mut input) = inputs.pop() {
                let mut keys = KeySet::new(&self.keys);
                let mut groups = Batch::default();
                let mut overflow = Overflow::default();
                let mut states: Vec<State<'_>> = self.aggregates.iter().map(|a| State::new(a, &self.keys)).collect();
                let mut held = cx.memory.hold("its groups");
                let mut bytes = 0;
                while let Some(batch) = input.try_next().await? {
                    cx.work(batch.len).await;
                    let batch = overflow.divert(cx, batch, &keys, &self.keys, bytes)?;
                    let (numbers, added) = keys.insert(&batch);
                    groups.append(batch.gather_only(&added, &self.keys));
                    bytes = keys.bytes()
                        + groups.bytes()
                        + states.iter().map(|state| state.bytes(groups.len)).sum::<usize>();
                    for state in &mut states {
                        held.resize(bytes)?;
                        state.grow(groups.len);
                        bytes -= state.bytes(groups.len);
                        state.add(cx, &batch, &numbers).await?;
                        bytes += state.bytes(groups.len);
                        cx.work(batch.len / 8).await;
                    }
                    held.resize(bytes)?;
                }
                if self.keys.is_empty() {
                    groups = bindings.clone();
                }
                for first in (0..groups.len).step_by(cx.batch_rows) {
                    let numbers = first..groups.len.min(first + cx.batch_rows);
                    let mut batch = groups.slice(numbers.clone());
                    for state in &mut states {
                        state.grow(groups.len);
                        let results = state.finish(cx, numbers.clone()).await?;
                        cx.work(results.len() / 8).await;
                        batch = batch.with(state.aggregation.result, results);
                    }
                    out.emit(batch).await;
                }
                inputs.extend(overflow.read());
            }
            Ok(())
        }))
    }
}
