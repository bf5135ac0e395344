//! The triples of CONSTRUCT and DESCRIBE.
//!
//! CONSTRUCT is a projection with several outputs: `{ ?s :a ?x ; :b ?y }` makes two triples of each row. It holds one batch; a DISTINCT
//! above it drops repeated triples. DESCRIBE returns concise bounded descriptions: the facts of a resource, and then, breadth first, those
//! of the blank nodes among their objects. It holds all resources that it has described.

use crate::batch::{Batch, Rows, Var, coalesce, rows_for};
use crate::bits::Bits;
use crate::context::Cx;
use crate::plan::{Slot, Triple};
use crate::table::KeySet;
use async_fn_stream::try_fn_stream;
use beam_wire::TermId;
use futures::stream::{StreamExt, TryStreamExt};

/// A long template is filled for at least so many rows at a time, because each of its slots makes a column.
const ROWS_TOGETHER_MIN: usize = 64;
/// The triples of the first batch. Later batches grow.
const FIRST_TRIPLES: usize = 256;

/// Fills templates, row by row. What RDF does not allow is left out.
pub fn construct<'a>(cx: Cx<'a>, mut input: Rows<'a>, templates: &'a [[Slot; 3]], triple: [Var; 3]) -> Rows<'a> {
    let filled = try_fn_stream(move |out| async move {
        while let Some(batch) = input.try_next().await? {
            let together =
                (batch.len / templates.len().max(1)).max(rows_for(cx, 3 * templates.len()).min(ROWS_TOGETHER_MIN));
            for rows in batch.chunks(together) {
                let mut triples = fill(&rows, templates, triple);
                for (var, is_allowed) in triple.into_iter().zip([is_subject, TermId::is_iri, |_: &TermId| true]) {
                    triples = cx.filter_by_kind(triples, var, is_allowed)?;
                }
                cx.work(together.min(batch.len) * templates.len()).await;
                out.emit(triples).await;
            }
        }
        Ok(())
    });
    coalesce(cx, filled.boxed(), FIRST_TRIPLES)
}

fn fill(rows: &Batch, templates: &[[Slot; 3]], triple: [Var; 3]) -> Batch {
    (0..3).fold(Batch::of(rows.len * templates.len()), |triples, i| {
        let columns: Vec<_> = templates.iter().map(|template| template[i].column(rows)).collect();
        triples.with(triple[i], (0..rows.len).flat_map(|row| columns.iter().map(move |column| column[row])).collect())
    })
}

pub fn describe<'a>(cx: Cx<'a>, mut input: Rows<'a>, vars: &'a Bits, facts: &'a Triple) -> Rows<'a> {
    Box::pin(try_fn_stream(move |out| async move {
        let [subject, _, object] = facts.all_vars();
        let mut seen = KeySet::new(&Bits::from_iter([subject]));
        let mut held = cx.memory.hold("the described resources");
        let mut unseen = |batch: &Batch, var, kind| {
            let nodes = Batch::of(batch.len).with(subject, batch.column(var).into_owned());
            let nodes = seen.unseen(&cx.filter_by_kind(nodes, subject, kind)?);
            held.resize(seen.bytes()).map(|()| nodes)
        };
        while let Some(batch) = input.try_next().await? {
            let mut next = Batch::default();
            for var in vars.iter() {
                next.append(unseen(&batch, var, is_subject)?);
            }
            while next.len > 0 {
                let mut found = facts.join(cx, std::mem::take(&mut next), facts.vars());
                while let Some(triples) = found.try_next().await? {
                    next.append(unseen(&triples, object, TermId::is_blank)?);
                    out.emit(triples).await;
                }
            }
        }
        Ok(())
    }))
}

fn is_subject(term: &TermId) -> bool {
    term.is_iri() || term.is_blank()
}
