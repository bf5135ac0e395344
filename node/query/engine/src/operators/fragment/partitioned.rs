//! Partition-wise evaluation: each view runs a whole SELECT on its partition, and the api node
//! unites the rows.
//!
//! In `SELECT ?s (COUNT(*) AS ?n) { ?s ?p ?o } GROUP BY ?s ORDER BY DESC(?n) LIMIT
//! 3`, each group is complete in the view of its subject. So each view sends three rows, and the
//! api node sorts those. The [compiler](crate::compile) finds such patterns, and makes an ordinary
//! plan of each as well. That runs instead if the SELECT has keys, if it is small, or if a view
//! lacks a term. It also runs for each centre that the views have left out, as if that were a
//! partition.

use super::encode::decode;
use super::ranges::ALL_ID_PREFIXES;
use super::sparql::{STEPS_MAX, top_text};
use super::star::{has_many_objects, pays_scan_by_object};
use crate::context::Cx;
use crate::context::statistics::fragment_suffix;
use crate::context::streams::coalesce;
use crate::data::source::{Centres, Fragment};
use crate::limits::lock;
use crate::plan::partitioned::Partitioned;
use crate::plan::print::{Printer, name};
use crate::plan::{Node, Sort};
use crate::rows::batch::{Batch, Rows, Var, WEIGHT};
use crate::rows::bits::Bits;
use async_fn_stream::try_fn_stream;
use beam_wire::Code;
use beam_wire::message::query::Piece;
use beam_wire::message::request::{FragmentReply, PartialOptions};
use bytes::Bytes;
use futures::TryStreamExt;

impl Partitioned {
    /// Lets each view send only its first rows in an order.
    pub fn set_top(&mut self, sort: &Sort) {
        let column = |(var, descends): &(Var, bool)| {
            Some((self.columns.iter().position(|own| own == var)?, *descends))
        };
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
        let needs_all = self.has_groups || cx.setup.reads_all || !cx.setup.has_limit;
        let is_spread = self.incoming.iter().all(|pattern| has_many_objects(cx, *pattern));
        let is_found = self.has_outgoing
            || self.incoming.iter().any(|pattern| pays_scan_by_object(cx, *pattern));
        let is_large = || {
            let work = plan.cost(cx, &Bits::default(), 1.0).work;
            work > cx.few_rows() && !cx.keeps_to_keys(work)
        };
        needs_all && is_spread && is_found && is_large()
    }

    /// `number` is that of its operator.
    pub fn run<'a>(
        &'a self,
        cx: Cx<'a>,
        number: usize,
        plan: &'a Node,
        bindings: Batch,
        needed: &Bits,
    ) -> Rows<'a> {
        let needed = needed.without(WEIGHT);
        // Another batch may ask for the same groups, and must get the same samples.
        if !bindings.is_sole || !bindings.is_unit() || !self.pays(cx, plan) {
            return plan.run(cx, bindings, &needed);
        }
        let rows = try_fn_stream(move |out| async move {
            let views = cx.data.fragments().expect("its site sends fragments");
            let mut triples = Vec::new();
            plan.triples(&mut |triple| triples.push(triple));
            triples.into_iter().try_for_each(|triple| triple.record(cx, &Batch::of(1)))?;

            let spool = cx.spool();
            let replies = match views.run(&self.fragment(cx), &spool, usize::MAX).await {
                // A view of 0.3.0 knows no partial sums.
                Err(error) if matches!(error.code, Code::Invalid | Code::Unsupported) => None,
                replies => replies?,
            };
            let replies = replies.filter(|replies| !replies.iter().any(|reply| reply.lacks_term()));
            let mut inputs_of_plan = Vec::from_iter(replies.is_none().then_some(bindings));

            for reply in replies.unwrap_or_default() {
                cx.count_facts(reply.rows);
                cx.work(reply.rows).await;
                match spool.take(reply)? {
                    FragmentReply::Rows(chunk) => {
                        out.emit(decode(cx, chunk.rows, &Batch::of(1), &self.columns)?).await
                    }
                    FragmentReply::Terms(terms) => {
                        for (term, text) in terms {
                            cx.ids.add_encoded(term, || text.into())?;
                        }
                    }
                    FragmentReply::LeftOut(centres) => {
                        lock(&cx.state.kept.frequent).extend(&centres);
                        let ids = cx.ids.number(centres)?;
                        inputs_of_plan.extend(
                            ids.into_iter().map(|id| Batch::of(1).with(self.centre, vec![id])),
                        );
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
            named_graphs: Some(cx.setup.dataset.named.ids()),
            share: [ALL_ID_PREFIXES.start, ALL_ID_PREFIXES.end],
            given: Vec::new(),
            numbers: vec![0],
            keys: Bytes::new(),
            returned: (0..self.columns.len()).map(name).collect(),
            counted: false,
        };
        let centre = (!self.incoming.is_empty()).then(|| name(self.centre_number));
        let tenant = cx.options.limits.resources.pool.tenant_name();
        let options =
            PartialOptions { centre, tenant, is_select: true, ..PartialOptions::default() };
        Fragment { piece, wanted: Default::default(), options, centres: Centres::All }
    }
}
