//! GROUP BY: hybrid hash aggregation.
//!
//! For `SELECT ?city (COUNT(*) AS ?n) … GROUP BY ?city`, a hash table numbers the cities, and each row adds its weight to the count with
//! that number. It holds each distinct key, with a [`State`] for each aggregate. Groups come
//! after the last row. When it runs short of memory, the rows of new keys go to [files](Overflow), each of which is then a new input.

use super::aggregate::State;
use crate::batch::{Batch, Rows};
use crate::bits::Bits;
use crate::context::Cx;
use crate::plan::Group;
use crate::spill::Overflow;
use crate::table::KeySet;
use async_fn_stream::try_fn_stream;
use futures::stream::{self, StreamExt, TryStreamExt};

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
                let mut states: Vec<State<'_>> = self.aggregates.iter().map(State::new).collect();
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
                for state in &mut states {
                    bytes -= state.bytes(groups.len);
                    held.resize(bytes)?;
                    state.add_overflow(cx).await?;
                    bytes += state.bytes(groups.len);
                }
                held.resize(bytes)?;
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
