//! Gives the batches of a query their sizes.

use super::{Context, Cx};
use crate::Result;
use crate::rows::batch::{Batch, Rows, WEIGHT};
use async_fn_stream::try_fn_stream;
use beam_wire::env::Size;
use futures::stream::TryStreamExt;

/// The rows to which a batch of so many columns grows.
pub fn rows_for(cx: Cx<'_>, columns: usize) -> usize {
    let columns = columns.max(1);
    (cx.sizes().limit(Size::BatchCells, columns * cx.full_rows()) / columns).max(1)
}

/// Unites small batches, and drops empty ones. The first has `least` rows and later ones more, so
/// that first rows come soon.
pub fn coalesce<'a>(cx: Cx<'a>, mut rows: Rows<'a>, mut least: usize) -> Rows<'a> {
    Box::pin(try_fn_stream(move |out| async move {
        let mut united = Batch::default();
        while let Some(batch) = rows.try_next().await? {
            // Rows that bind different variables widen each other.
            let cells = (united.len + batch.len) * (united.columns.len() + batch.columns.len());
            if united.len > 0 && cells > 4 * cx.sizes().get(Size::BatchCells) {
                out.emit(std::mem::take(&mut united)).await;
            }
            united.append(batch);
            if united.len >= least.clamp(1, rows_for(cx, united.columns.len()).div_ceil(2)) {
                least = 4 * united.len;
                out.emit(std::mem::take(&mut united)).await;
            }
        }
        if united.len > 0 {
            out.emit(united).await;
        }
        Ok(())
    }))
}

impl Context<'_> {
    /// The next batch of a step, and how many rows were listed for it. Weights may hide that they
    /// were more than it has.
    pub async fn next_listed(&self, rows: &mut Rows<'_>) -> Result<Option<(Batch, usize)>> {
        let before = self.facts_so_far();
        let Some(batch) = rows.try_next().await? else { return Ok(None) };
        let facts = self.facts_so_far() - before;
        let weight = batch
            .get(WEIGHT)
            .map_or(batch.len, |_| batch.weights().iter().map(|own| *own as usize).sum());
        let listed = facts.min(weight).max(batch.len);
        Ok(Some((batch, listed)))
    }
}

impl Batch {
    /// Returns the rows of the batch, in batches of the usual size at most.
    pub fn into_rows<'a>(self, cx: Cx<'_>) -> Rows<'a> {
        if self.len > cx.full_rows() {
            cx.sizes().note_reached(Size::BatchRows);
        }
        self.into_rows_of(cx.full_rows())
    }
}
