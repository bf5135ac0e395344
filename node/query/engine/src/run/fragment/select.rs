//! Runs a [partitioned](crate::plan::partitioned) SELECT in a view.

use super::Out;
use crate::compile::Compiled;
use crate::context::Cx;
use crate::operators::fragment::encode::encode;
use crate::operators::parallel::Unchanged;
use crate::plan::{Modifier, Node, Sort};
use crate::rows::batch::{Batch, Rows};
use crate::rows::bits::Bits;
use crate::rows::ids::UNBOUND;
use crate::rows::terms::EncodedTerms;
use crate::{QueryError, Result};
use async_fn_stream::try_fn_stream;
use beam_wire::env::Size;
use beam_wire::message::fragment::FragmentRows;
use beam_wire::message::request::FragmentReply;
use bytes::Bytes;
use futures::TryStreamExt;

/// A view does not send a longer computed term, which might not fit into a frame. The api node
/// computes it instead.
const TERM_BYTES_MAX: usize = 512 << 10;

/// The cells of one reply, which take up to 21 bytes each.
const REPLY_CELLS_MAX: usize = 32_768;

/// The view's side.
pub async fn send_select(cx: Cx<'_>, compiled: &Compiled, out: &Out) -> Result<()> {
    match send_rows(cx, compiled, out).await {
        Err(error) if error == QueryError::term_missing() => {
            out.emit(FragmentReply::LacksTerm).await
        }
        outcome => outcome?,
    }
    Ok(())
}

async fn send_rows(cx: Cx<'_>, Compiled { root, columns, .. }: &Compiled, out: &Out) -> Result<()> {
    let vars: Bits = columns.iter().copied().collect();
    let mut rows = match root {
        Node::Modified { modifier: Modifier::Slice { .. }, input, .. } => match &**input {
            Node::Modified { modifier: modifier @ Modifier::Sort(sort), input, .. } => input
                .run_for(cx, modifier, Batch::start(), &vars, Unchanged, |rows| {
                    top_candidates(cx, sort, rows)
                }),
            _ => root.run(cx, Batch::start(), &vars),
        },
        _ => root.run(cx, Batch::start(), &vars),
    };
    while let Some(batch) = rows.try_next().await? {
        for batch in batch.keep(&vars).chunks(REPLY_CELLS_MAX.div_ceil(columns.len().max(1))) {
            send_computed_terms(cx, &batch, out).await?;
            let rows = encode(cx, &batch, columns)?;
            out.emit(FragmentReply::Rows(FragmentRows { rows, are_undecided: false })).await;
        }
    }
    Ok(())
}

/// At least the first rows in an order, and more where the view lacks the terms to decide.
fn top_candidates<'a>(cx: Cx<'a>, sort: &'a Sort, mut input: Rows<'a>) -> Rows<'a> {
    Box::pin(try_fn_stream(move |out| async move {
        let mut rows = Batch::default();
        while let Some(batch) = input.try_next().await? {
            rows.append(batch);
            if rows.len > 2 * cx.full_rows() {
                rows = without_losers(cx, sort, rows).await?;
                if rows.len > cx.full_rows() {
                    out.emit(std::mem::take(&mut rows)).await;
                }
            }
        }
        out.emit(without_losers(cx, sort, rows).await?).await;
        Ok(())
    }))
}

/// Decides by all keys, or else by the first one, or else not at all.
async fn without_losers(cx: Cx<'_>, sort: &Sort, rows: Batch) -> Result<Batch> {
    let cannot_decide = |error: &QueryError| {
        *error == QueryError::term_missing() || matches!(error, QueryError::TooLarge { .. })
    };
    let mut first = sort.sorted(cx, &rows, sort.limit).await;
    if first.as_ref().is_err_and(cannot_decide) {
        first = sort.first_rows(cx, rows.clone()).await;
    }
    if first.as_ref().is_err_and(cannot_decide) { Ok(rows) } else { first }
}

/// Sends the terms of some rows that the api node could not look up.
async fn send_computed_terms(cx: Cx<'_>, batch: &Batch, out: &Out) -> Result<()> {
    let mut ids = Vec::from_iter(
        batch.columns.iter().flat_map(|(_, ids)| ids).copied().filter(|id| *id != UNBOUND),
    );
    ids.sort_unstable();
    ids.dedup();
    let mut wanted = Vec::from_iter(ids.iter().copied().zip(cx.ids.term_ids(&ids)?));
    loop {
        let asked = wanted.clone();
        let mut found = EncodedTerms::within(cx.sizes().get(Size::ResultChunkBytes));
        cx.ids.read_kept(&mut wanted, &mut found)?;
        let terms = Vec::from_iter(
            asked
                .into_iter()
                .filter_map(|(id, term)| Some((term, Bytes::copy_from_slice(found.get(id)?)))),
        );
        if terms.iter().any(|(_, text)| text.len() > TERM_BYTES_MAX) {
            return Err(QueryError::term_missing());
        }
        if terms.is_empty() {
            return Ok(());
        }
        out.emit(FragmentReply::Terms(terms)).await;
    }
}
