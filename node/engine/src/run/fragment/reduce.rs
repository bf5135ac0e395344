//! Partial aggregation in a view: rows that agree in the returned variables are sent once, with their count as the weight.
//!
//! With aggregates, a group of `n` rows becomes two. The first has the sum, and the second has 0 and the weight `n - 1`. Both have the
//! minimum and the maximum. So SUM, AVG and COUNT of these two rows are those of the group, also after further joins have repeated
//! them. A row with a value that cannot be added or compared here is undecided.

use crate::Result;
use crate::context::Cx;
use crate::plan::expression::LACKING;
use crate::plan::{Aggregation, Function};
use crate::rows::batch::{Batch, Rows, UNDECIDED};
use crate::rows::bits::Bits;
use crate::rows::ids::{Id, UNBOUND};
use crate::rows::keys::{Inserted, KeySet};
use crate::rows::values::Scalar;
use async_fn_stream::try_fn_stream;
use futures::TryStreamExt;

/// Groups are sent when there are this many batches of them. The api node adds up their parts.
const BATCHES_MAX: usize = 8;

/// `vars` are those of the decided rows, and those of the undecided ones.
pub fn reduce<'a>(cx: Cx<'a>, mut rows: Rows<'a>, vars: [Bits; 2], aggregates: &'a [&'a Aggregation]) -> Rows<'a> {
    Box::pin(try_fn_stream(move |out| async move {
        let mut decided = Groups::new(&vars[0], aggregates);
        let mut undecided = Groups::new(&vars[1].with(UNDECIDED), &[]);
        let mut held = cx.resources.memory.for_buffer().hold("its groups");
        let mut is_last = false;
        while !is_last {
            let next = rows.try_next().await?;
            is_last = next.is_none();
            let [own, mut others] = next.unwrap_or_default().by_decision();
            others.append(decided.add(cx, own).await?.undecided(|_| true));
            undecided.add(cx, others).await?;
            held.resize(decided.bytes() + undecided.bytes())?;
            for groups in [&mut decided, &mut undecided] {
                if is_last || groups.is_due(cx) || !held.memory().can_spare(0) {
                    for weighted in groups.take(cx)? {
                        for batch in weighted.chunks(cx.full_rows()) {
                            out.emit(batch).await;
                        }
                    }
                }
            }
        }
        Ok(())
    }))
}

struct Groups<'a> {
    vars: Bits,
    aggregates: &'a [&'a Aggregation],
    keys: KeySet,
    /// A row for each group.
    rows: Batch,
    counts: Vec<u64>,
    /// For each group, a part of each aggregate.
    parts: Vec<Part>,
    /// The rows that were added.
    added: usize,
    /// No row came twice in a full batch, so few will. Each row is then a group.
    is_useless: bool,
}

/// A value, with its term if that is a minimum or a maximum.
type Part = (Scalar, Id);

impl<'a> Groups<'a> {
    fn new(vars: &Bits, aggregates: &'a [&'a Aggregation]) -> Groups<'a> {
        let (rows, counts, parts) = Default::default();
        Groups {
            vars: vars.clone(),
            aggregates,
            keys: KeySet::new(vars),
            rows,
            counts,
            parts,
            added: 0,
            is_useless: false,
        }
    }

    /// Returns the rows that it cannot aggregate.
    async fn add(&mut self, cx: Cx<'_>, batch: Batch) -> Result<Batch> {
        if batch.len == 0 {
            return Ok(batch);
        }
        let weights = batch.weights();
        if self.is_useless {
            self.counts.extend(weights.into_iter().map(u64::from));
            self.rows.append(batch.keep(&self.vars));
            return Ok(Batch::default());
        }
        let Inserted { numbers: groups, firsts: new } = self.keys.insert(&batch);
        self.rows.append(batch.gather_only(&new, &self.vars));
        self.counts.resize(self.rows.len, 0);
        self.added += batch.len;
        if self.aggregates.is_empty() {
            groups.iter().zip(weights).for_each(|(group, weight)| self.counts[*group as usize] += u64::from(weight));
            self.is_useless = self.added >= cx.full_rows() && self.added == self.rows.len;
            return Ok(Batch::default());
        }
        let width = self.aggregates.len();
        self.parts.resize(self.rows.len * width, (Scalar::Unknown, UNBOUND));
        let mut columns = Vec::new();
        for aggregation in self.aggregates {
            columns.push(arguments(cx, aggregation, &batch).await?);
            cx.work(batch.len / 4).await;
        }
        // A row is added to all aggregates, or to none.
        let mut next = Vec::with_capacity(width);
        let refused = batch.rows_where(|row| {
            let parts = &mut self.parts[groups[row] as usize * width..][..width];
            next.clear();
            next.extend((0..width).map_while(|i| added(self.aggregates[i], parts[i], columns[i][row], weights[row])));
            if next.len() == width {
                parts.copy_from_slice(&next);
                self.counts[groups[row] as usize] += u64::from(weights[row]);
            }
            next.len() < width
        });
        Ok(batch.gather(&refused))
    }

    fn bytes(&self) -> usize {
        self.keys.bytes() + self.rows.bytes() + size_of_val(&*self.counts) + size_of_val(&*self.parts)
    }

    fn is_due(&self, cx: Cx<'_>) -> bool {
        self.is_useless || self.rows.len >= BATCHES_MAX * cx.full_rows()
    }

    /// The rows for all groups so far.
    fn take(&mut self, cx: Cx<'_>) -> Result<impl Iterator<Item = Batch> + Send + use<>> {
        let empty = Groups { is_useless: self.is_useless, ..Groups::new(&self.vars, self.aggregates) };
        let Groups { mut rows, counts, parts, aggregates, .. } = std::mem::replace(self, empty);
        if aggregates.is_empty() {
            return Ok(rows.weighted(counts));
        }
        let mut seconds = rows.clone();
        let zero = cx.ids.number(Scalar::integer(0).id())?[0];
        for (i, aggregation) in aggregates.iter().enumerate() {
            let own = parts.iter().skip(i).step_by(aggregates.len());
            let (first, second) = match aggregation.function.extreme() {
                Some(_) => own.map(|(_, id)| (*id, *id)).unzip(),
                None => (cx.number(own.map(|(sum, _)| sum.id()))?, vec![zero; rows.len]),
            };
            rows = rows.with(aggregation.result, first);
            seconds = seconds.with(aggregation.result, second);
        }
        rows.append(seconds);
        let of_firsts = counts.iter().map(|count| u64::from(*count > 0));
        Ok(rows.weighted(of_firsts.chain(counts.iter().map(|count| count.saturating_sub(1))).collect()))
    }
}

/// What each row adds to an aggregate. A count is the sum of 0 or 1.
async fn arguments(cx: Cx<'_>, aggregation: &Aggregation, batch: &Batch) -> Result<Vec<Part>> {
    if let Function::Count = aggregation.function {
        let counted = |id| if id == LACKING { Scalar::Unknown } else { Scalar::integer(id != UNBOUND) };
        return Ok(aggregation.ids(cx, batch).await?.into_iter().map(|id| (counted(id), UNBOUND)).collect());
    }
    if aggregation.function.extreme().is_none() {
        return Ok(aggregation.values(cx, batch).await?.into_iter().map(|value| (value, UNBOUND)).collect());
    }
    let ids = Vec::from_iter(
        aggregation.ids(cx, batch).await?.into_iter().map(|id| if id == LACKING { UNBOUND } else { id }),
    );
    Ok(cx.values(&ids).await?.into_iter().zip(ids).collect())
}

#[inline]
fn added(aggregation: &Aggregation, part: Part, argument: Part, weight: u32) -> Option<Part> {
    Some(match aggregation.function.extreme() {
        Some(better) => {
            if argument.0.is_better(part.0, better)? {
                argument
            } else {
                part
            }
        }
        None => (argument.0.add_to(part.0, weight)?, UNBOUND),
    })
}
