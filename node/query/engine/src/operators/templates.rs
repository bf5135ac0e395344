//! The rows that the templates of CONSTRUCT and of an update need.
//!
//! For `DELETE WHERE { ?s :p ?a ; :q ?b }`, no triple has both ?a and ?b. A subject with 40 values
//! of each has 1,600 rows, where 80 would do. So the rows are watched. Once they are far more than
//! the distinct values of each template's variables, the pattern runs again for each group of
//! variables by itself, as a [set](super::sets). The other variables are then unbound, so their
//! triples are left out.

use crate::Result;
use crate::context::Cx;
use crate::limits::memory::Held;
use crate::plan::{Node, Templates};
use crate::rows::batch::{Batch, Rows, WEIGHT};
use crate::rows::bits::Bits;
use crate::rows::keys::KeySet;
use async_fn_stream::try_fn_stream;
use futures::TryStreamExt;

/// A run for each group takes about as long as so many rows for each of its own.
const ROWS_PER_VALUE_MAX: usize = 2;

impl Templates {
    /// `number` is that of its operator, which an analysis shows only if the pattern runs again.
    pub fn run<'a>(
        &'a self,
        cx: Cx<'a>,
        number: usize,
        input: &'a Node,
        bindings: Batch,
        needed: Bits,
    ) -> Rows<'a> {
        let bindings = Batch { is_sole: bindings.is_sole && !self.settles, ..bindings };
        Box::pin(try_fn_stream(move |out| async move {
            let mut rows = input.run(cx, bindings.clone(), &needed);
            let mut values = Values::new(cx, &self.groups);
            let mut allowance = cx.few_rows() as usize;
            loop {
                let Some(batch) = rows.try_next().await? else { return Ok(()) };
                allowance += ROWS_PER_VALUE_MAX * values.new_in(&batch)?;
                let Some(left) = allowance.checked_sub(batch.len) else { break };
                allowance = left;
                out.emit(batch).await;
            }
            drop((rows, values));

            for group in &self.groups {
                let mut rows =
                    cx.measure(number, input.run(cx, bindings.clone(), &group.with(WEIGHT)));
                while let Some(batch) = rows.try_next().await? {
                    out.emit(batch.keep(group)).await;
                }
            }
            Ok(())
        }))
    }
}

/// The values that each group has had so far.
struct Values {
    groups: Vec<KeySet>,
    held: Held,
}

impl Values {
    fn new(cx: Cx<'_>, groups: &[Bits]) -> Values {
        Values {
            groups: groups.iter().map(KeySet::new).collect(),
            held: cx.resources.shortcuts.hold("its templates"),
        }
    }

    /// The new values of all groups in a batch, or its rows if these are not far more. Without
    /// memory to spare, old ones are forgotten.
    fn new_in(&mut self, batch: &Batch) -> Result<usize> {
        let mut values = 0;
        for group in &mut self.groups {
            values += group.insert(batch).firsts.len();
            if ROWS_PER_VALUE_MAX * values >= batch.len {
                values = batch.len;
                break;
            }
        }

        let mut bytes = self.groups.iter().map(KeySet::bytes).sum();
        if !self.held.memory().can_spare(bytes) {
            self.groups.iter_mut().for_each(|keys| *keys = KeySet::new(keys.vars()));
            bytes = 0;
        }
        self.held.resize(bytes)?;
        Ok(values)
    }
}
