//! The triples of CONSTRUCT and DESCRIBE.
//!
//! CONSTRUCT is a projection with several outputs: `{ ?s :a ?x ; :b ?y }` makes two triples of each
//! row. It holds one batch; a DISTINCT above it drops repeated triples. DESCRIBE returns concise
//! bounded descriptions: the facts of a resource, and then, breadth first, those of the blank nodes
//! among their objects. For RDF4J, it also goes the other way. It holds all resources that it has
//! described.

use super::parallel::Stage;
use crate::Result;
use crate::context::Cx;
use crate::context::streams::{coalesce, rows_for};
use crate::limits::memory::Held;
use crate::plan::Triple;
use crate::rows::batch::{Batch, Rows, Var};
use crate::rows::bits::Bits;
use crate::rows::keys::KeySet;
use crate::rows::slot::Slot;
use async_fn_stream::try_fn_stream;
use beam_wire::TermId;
use futures::stream::TryStreamExt;

/// A long template is filled for at least so many rows at a time, because each of its slots makes a
/// column.
const ROWS_TOGETHER_MIN: usize = 64;
/// The triples of the first batch. Later batches grow.
const FIRST_TRIPLES: usize = 256;
/// A triple takes as long as so many rows of ids, because the kinds of its terms are looked up.
const TRIPLE_WEIGHT: usize = 4;

/// Fills templates, row by row, on the thread that has found the rows. What RDF does not allow is
/// left out.
#[derive(Clone, Copy)]
pub struct Filling<'a> {
    pub templates: &'a [Vec<Slot>],
    pub fact: &'a [Var],
}

impl Stage for Filling<'_> {
    type Output = Batch;

    fn row_weight(self) -> usize {
        TRIPLE_WEIGHT * self.templates.len()
    }

    fn run<'m>(self, cx: Cx<'m>, batch: Batch) -> Rows<'m>
    where
        Self: 'm,
    {
        let Filling { templates, fact } = self;
        Box::pin(try_fn_stream(move |out| async move {
            let together = (batch.len / templates.len().max(1))
                .max(rows_for(cx, fact.len() * templates.len()).min(ROWS_TOGETHER_MIN));
            for rows in batch.chunks(together) {
                let mut triples = fill(&rows, templates, fact);
                for (var, is_allowed) in
                    fact.iter().copied().zip([is_subject, TermId::is_iri, is_any, is_subject])
                {
                    triples = cx.filter_by_kind(triples, var, is_allowed)?;
                }
                cx.work(together.min(batch.len) * templates.len()).await;
                out.emit(triples).await;
            }
            Ok(())
        }))
    }
}

/// Gives the triples of a [`Filling`] batches that grow.
pub fn in_batches<'a>(cx: Cx<'a>, triples: Rows<'a>) -> Rows<'a> {
    coalesce(cx, triples, FIRST_TRIPLES)
}

fn fill(rows: &Batch, templates: &[Vec<Slot>], fact: &[Var]) -> Batch {
    (0..fact.len()).fold(Batch::of(rows.len * templates.len()), |triples, i| {
        let columns: Vec<_> = templates.iter().map(|template| template[i].column(rows)).collect();
        triples.with(
            fact[i],
            (0..rows.len).flat_map(|row| columns.iter().map(move |column| column[row])).collect(),
        )
    })
}

pub fn describe<'a>(
    cx: Cx<'a>,
    mut input: Rows<'a>,
    vars: &'a Bits,
    facts: &'a Triple,
    adds_incoming: bool,
) -> Rows<'a> {
    Box::pin(try_fn_stream(move |out| async move {
        let [subject, _, object] = facts.all_vars();
        let mut walks = vec![Walk::new(cx, [subject, object], is_subject)];
        walks.extend(adds_incoming.then(|| Walk::new(cx, [object, subject], is_any)));
        while let Some(batch) = input.try_next().await? {
            for walk in &mut walks {
                let mut next = Batch::default();
                for var in vars.iter() {
                    next.append(walk.unseen(cx, &batch, var, walk.is_start)?);
                }
                while next.len > 0 {
                    let mut found = facts.join(cx, std::mem::take(&mut next), facts.vars());
                    while let Some(triples) = found.try_next().await? {
                        next.append(walk.unseen(cx, &triples, walk.to, TermId::is_blank)?);
                        out.emit(triples).await;
                    }
                }
            }
        }
        Ok(())
    }))
}

/// Goes through facts in one direction.
struct Walk {
    from: Var,
    to: Var,
    /// Whether a term can be at the place `from`.
    is_start: fn(&TermId) -> bool,
    seen: KeySet,
    held: Held,
}

impl Walk {
    fn new(cx: Cx<'_>, [from, to]: [Var; 2], is_start: fn(&TermId) -> bool) -> Walk {
        let (seen, held) = (
            KeySet::new(&Bits::from_iter([from])),
            cx.resources.memory.hold("the described resources"),
        );
        Walk { from, to, is_start, seen, held }
    }

    /// The terms of one kind in a column that it has not met yet.
    fn unseen(
        &mut self,
        cx: Cx<'_>,
        batch: &Batch,
        var: Var,
        kind: fn(&TermId) -> bool,
    ) -> Result<Batch> {
        let nodes = Batch::of(batch.len).with(self.from, batch.column(var).into_owned());
        let nodes = self.seen.unseen(&cx.filter_by_kind(nodes, self.from, kind)?);
        self.held.resize(self.seen.bytes()).map(|()| nodes)
    }
}

fn is_any(_: &TermId) -> bool {
    true
}

fn is_subject(term: &TermId) -> bool {
    term.is_iri() || term.is_blank()
}
