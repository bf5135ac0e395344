//! Counts the distinct terms of each predicate, one predicate after the other.
//!
//! `?s ?p ?o` with `GROUP BY ?p` and `COUNT(DISTINCT ?o)` is how people describe a dataset. A scan
//! by subject would mix all groups, so a hash table would need every pair of predicate and object.
//! The order by predicate has the facts of one group together, and equal objects next to one
//! another. Each group is then finished before the next begins, and needs only a
//! [bitmap](super::seen).
//!
//! It is chosen in a view with all facts, if the predicates have a full batch of facts on average.
//! Each predicate is a task.

use super::parallel;
use crate::Result;
use crate::algebra::rewrite::Optimization;
use crate::context::Cx;
use crate::data::site::Site;
use crate::plan::{Group, JoinStep, Node, Triple};
use crate::rows::batch::{Batch, Rows, Var};
use crate::rows::bits::Bits;
use async_fn_stream::try_fn_stream;
use beam_wire::TermId;
use futures::stream::{self, StreamExt, TryStreamExt};

pub struct ByPredicate<'a> {
    group: &'a Group,
    step: &'a JoinStep,
    triple: &'a Triple,
    var: Var,
    predicates: Vec<TermId>,
}

impl<'a> ByPredicate<'a> {
    /// Returns the count by predicate, or none unless it is chosen for these groups of a node's
    /// rows.
    pub fn of(cx: Cx<'_>, group: &'a Group, input: &'a Node) -> Option<ByPredicate<'a>> {
        let has_distinct = group.aggregates.iter().any(|aggregate| aggregate.distinct.is_some());
        let has_all_facts =
            cx.setup.site == Site::View && cx.setup.centre.is_none() && !cx.runs_range();
        if !(group.only_counts()
            && has_distinct
            && has_all_facts
            && cx.optimizes(Optimization::ByPredicate))
        {
            return None;
        }

        let Node::Join(join) = input else { return None };
        let [step] = &join.steps[..] else { return None };
        let triple =
            step.triple().filter(|triple| triple.slots.iter().all(|slot| slot.var().is_some()))?;
        let var = triple.slots[1]
            .var()
            .filter(|var| group.keys.contains(*var) && !triple.repeats_variable())?;

        let predicates = cx.data.predicates(&triple.graphs)?;
        let are_large = triple.facts(cx) >= (predicates.len() * cx.full_rows()) as f64;
        are_large.then_some(ByPredicate { group, step, triple, var, predicates })
    }

    /// The groups. `needed` are the variables that they read.
    pub fn run(self, cx: Cx<'a>, needed: Bits) -> Rows<'a> {
        let ByPredicate { group, step, triple, var, predicates } = self;
        let groups_of = move |predicate| -> Result<Rows<'a>> {
            let predicate = cx.ids.number([predicate])?[0];
            let (cx, needed) = (cx.for_leaf(), needed.clone());
            Ok(Box::pin(try_fn_stream(move |out| async move {
                let cx = &cx;
                let key = Batch::of(1).with(var, vec![predicate]);
                let mut facts = cx.measure(step.number, triple.scan_predicate(cx, key, &needed));
                let Some(first) = facts.try_next().await? else { return Ok(()) };

                let facts = stream::iter([Ok(first)]).chain(facts).boxed();
                let mut groups = group.run_by(cx, group.keys.without(var), facts, Batch::of(1));
                while let Some(batch) = groups.try_next().await? {
                    let column = vec![predicate; batch.len];
                    out.emit(batch.with(var, column)).await;
                }
                Ok(())
            })))
        };
        parallel::chain(cx, stream::iter(predicates).map(groups_of).boxed())
    }
}
