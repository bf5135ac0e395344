//! Partition-wise evaluation: each view runs a whole SELECT on its partition, and the api node unites the rows.
//!
//! In `SELECT ?s (COUNT(*) AS ?n) { ?s ?p ?o } GROUP BY ?s ORDER BY DESC(?n) LIMIT 3`, each group is complete in the view of
//! its subject. So each view sends three rows, and the api node sorts those. The [compiler](crate::compile) finds such
//! patterns, and makes an ordinary plan of each as well. That runs instead if the SELECT has keys, if it is small, or if a
//! view lacks a term. It also runs for each centre that the views have left out, as if that were a partition.

use super::encode::{decode, encode};
use super::ranges::ALL_ID_PREFIXES;
use super::run::Out;
use super::sparql::{Printer, STEPS_MAX, name, top_text};
use super::spool::Spool;
use super::star::{has_many_objects, pays_scan_by_object};
use crate::batch::{Batch, Rows, Var, WEIGHT, coalesce};
use crate::bits::Bits;
use crate::compile::Compiled;
use crate::context::{Cx, lock};
use crate::ids::UNBOUND;
use crate::plan::{Modifier, Node, Sort};
use crate::source::{Centres, Fragment};
use crate::statistics::fragment_suffix;
use crate::terms::EncodedTerms;
use crate::{QueryError, Result};
use async_fn_stream::try_fn_stream;
use beam_wire::env::Size;
use beam_wire::graphs::Graphs;
use beam_wire::message::fragment::FragmentRows;
use beam_wire::message::query::Piece;
use beam_wire::message::request::{FragmentReply, PartialOptions};
use bytes::Bytes;
use futures::TryStreamExt;
use std::sync::atomic::Ordering::Relaxed;

/// A view does not send a longer computed term, which might not fit into a frame. The api node computes it instead.
const TERM_BYTES_MAX: usize = 512 << 10;
/// The cells of one reply, which take up to 21 bytes each.
const REPLY_CELLS_MAX: usize = 32_768;

/// A SELECT whose rows are partitioned by a variable.
pub struct Partitioned {
    /// The query that each view runs. Its variables `?v0`, `?v1` and so on stand for `columns`, in that order.
    pub sparql: String,
    pub columns: Vec<Var>,
    /// The graphs of its patterns outside of GRAPH.
    pub default_graphs: Graphs,
    pub centre: Var,
    /// The number of the centre in the text.
    pub centre_number: usize,
    /// The numbers of the patterns that have the centre only as their object, and whether there are others.
    pub incoming: Vec<usize>,
    pub has_outgoing: bool,
    /// Whether no row is known before all facts are read.
    pub has_groups: bool,
    /// ORDER BY and LIMIT, or nothing.
    pub top: String,
}

impl Partitioned {
    /// Lets each view send only its first rows in an order.
    pub fn set_top(&mut self, sort: &Sort) {
        let column = |(var, descends): &(Var, bool)| Some((self.columns.iter().position(|own| own == var)?, *descends));
        let keys: Option<Vec<_>> = sort.keys.iter().map(column).collect();
        if let Some(keys) = keys.filter(|keys| (1..=STEPS_MAX).contains(&keys.len())) {
            self.top = top_text(&keys, sort.limit);
        }
    }

    /// The line that EXPLAIN prints for this operator.
    pub fn label(&self, printer: &Printer<'_>) -> String {
        let note = if self.top.is_empty() { "" } else { " # limit" };
        format!("in each partition of {}{note}", printer.var(self.centre))
    }

    /// Whether the views are faster than its plan, if there are no keys.
    pub fn pays(&self, cx: Cx<'_>, plan: &Node) -> bool {
        let needs_all = self.has_groups || cx.reads_all || !cx.has_limit;
        let is_spread = self.incoming.iter().all(|pattern| has_many_objects(cx, *pattern));
        let is_found = self.has_outgoing || self.incoming.iter().any(|pattern| pays_scan_by_object(cx, *pattern));
        needs_all && is_spread && is_found && plan.cost(cx, &Bits::default(), 1.0).work > cx.few_rows()
    }

    /// `number` is that of its operator.
    pub fn run<'a>(&'a self, cx: Cx<'a>, number: usize, plan: &'a Node, bindings: Batch, needed: &Bits) -> Rows<'a> {
        let needed = needed.without(WEIGHT);
        // Another batch may ask for the same groups, and must get the same samples.
        if !bindings.is_sole || !bindings.is_unit() || !self.pays(cx, plan) {
            return plan.run(cx, bindings, &needed);
        }
        let rows = try_fn_stream(move |out| async move {
            let views = cx.data.fragments().expect("its site sends fragments");
            let spool = Spool::new(cx);
            let replies = views.run(&self.fragment(cx), &spool, usize::MAX).await?;
            let replies = replies.filter(|replies| !replies.iter().any(|reply| reply.lacks_term()));
            let mut inputs_of_plan = Vec::from_iter(replies.is_none().then_some(bindings));

            for reply in replies.unwrap_or_default() {
                cx.facts.fetch_add(reply.rows as u64, Relaxed);
                cx.work(reply.rows).await;
                match spool.take(reply)? {
                    FragmentReply::Rows(chunk) => out.emit(decode(cx, chunk.rows, &Batch::of(1), &self.columns)?).await,
                    FragmentReply::Terms(terms) => {
                        for (term, text) in terms {
                            cx.ids.add_encoded(term, || text.into())?;
                        }
                    }
                    FragmentReply::LeftOut(centres) => {
                        lock(&cx.kept.frequent).extend(&centres);
                        let ids = cx.ids.number(centres)?;
                        inputs_of_plan.extend(ids.into_iter().map(|id| Batch::of(1).with(self.centre, vec![id])));
                    }
                    FragmentReply::LacksTerm => unreachable!("such replies were dropped"),
                }
            }

            for bindings in inputs_of_plan {
                let mut rows = plan.run(cx, bindings, &needed);
                while let Some(batch) = rows.try_next().await? {
                    out.emit(batch).await;
                }
            }
            Ok(())
        });
        cx.measure(number, coalesce(cx, Box::pin(rows), usize::MAX))
    }

    fn fragment(&self, cx: Cx<'_>) -> Fragment {
        let piece = Piece {
            sparql: [&self.sparql, &self.top, fragment_suffix(cx)].concat(),
            default_graphs: self.default_graphs.ids(),
            named_graphs: Some(cx.dataset.named.ids()),
            share: [ALL_ID_PREFIXES.start, ALL_ID_PREFIXES.end],
            given: Vec::new(),
            numbers: vec![0],
            keys: Bytes::new(),
            returned: (0..self.columns.len()).map(name).collect(),
            counted: false,
        };
        let centre = (!self.incoming.is_empty()).then(|| name(self.centre_number));
        let tenant = cx.options.limits.pool.tenant_name();
        let options = PartialOptions { centre, tenant, is_select: true, ..PartialOptions::default() };
        Fragment { piece, wanted: Default::default(), options, centres: Centres::All }
    }
}

/// The view's side.
pub async fn send_select(cx: Cx<'_>, compiled: &Compiled, out: &Out) -> Result<()> {
    match send_rows(cx, compiled, out).await {
        Err(error) if error == QueryError::term_missing() => out.emit(FragmentReply::LacksTerm).await,
        outcome => outcome?,
    }
    Ok(())
}

async fn send_rows(cx: Cx<'_>, Compiled { root, columns, .. }: &Compiled, out: &Out) -> Result<()> {
    let vars: Bits = columns.iter().copied().collect();
    let mut rows = match root {
        Node::Modified { modifier: Modifier::Slice { .. }, input, .. } => match &**input {
            Node::Modified { modifier: modifier @ Modifier::Sort(sort), input, .. } => {
                input.run_for(cx, modifier, Batch::start(), &vars, |rows| top_candidates(cx, sort, rows))
            }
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
    let cannot_decide =
        |error: &QueryError| *error == QueryError::term_missing() || matches!(error, QueryError::TooLarge { .. });
    let mut first = sort.sorted(cx, &rows, sort.limit).await;
    if first.as_ref().is_err_and(cannot_decide) {
        first = sort.first_rows(cx, rows.clone()).await;
    }
    if first.as_ref().is_err_and(cannot_decide) { Ok(rows) } else { first }
}

/// Sends the terms of some rows that the api node could not look up.
async fn send_computed_terms(cx: Cx<'_>, batch: &Batch, out: &Out) -> Result<()> {
    let mut ids = Vec::from_iter(batch.columns.iter().flat_map(|(_, ids)| ids).copied().filter(|id| *id != UNBOUND));
    ids.sort_unstable();
    ids.dedup();
    let mut wanted = Vec::from_iter(ids.iter().copied().zip(cx.ids.term_ids(&ids)?));
    loop {
        let asked = wanted.clone();
        let mut found = EncodedTerms::within(cx.sizes().get(Size::ResultChunkBytes));
        cx.ids.read_kept(&mut wanted, &mut found)?;
        let terms = Vec::from_iter(
            asked.into_iter().filter_map(|(id, term)| Some((term, Bytes::copy_from_slice(found.get(id)?)))),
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
