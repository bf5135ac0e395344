//! Star join, pushed down: some steps of a join run inside the views, which send only the finished
//! rows.
//!
//! For `?s :name ?n ; :age ?a . ?fan :likes ?s FILTER(?a > 60)`, each partition gets one
//! [request](super::request) instead of one for each pattern. It is chosen at an api node, whenever
//! more than a pattern can travel. The api node does not learn the keys of the further patterns, so
//! a transaction sends only large stars.
//!
//! The *centre* is the subject or the object of the first pattern, whichever gets more
//! [arms](super::arms).

use super::arms::Builder;
use super::sparql::FragmentText;
use crate::Result;
use crate::context::Cx;
use crate::limits::lock;
use crate::limits::tuning::{LOCAL_KEY, SKIPPED_PER_FACT};
use crate::plan::{Action, Consumer, Join, JoinCursor, JoinStep, Partial, Sort, Triple};
use crate::rows::batch::{Batch, Var};
use crate::rows::bits::Bits;
use crate::rows::slot::Slot;
use beam_wire::graphs::Graphs;

/// The positions of the centre.
pub const SUBJECT: usize = 0;
pub const OBJECT: usize = 2;

/// Steps with the same centre.
#[derive(Clone)]
pub struct Star<'a> {
    /// The steps of its join that it replaces.
    pub steps: Bits,
    pub(super) first: &'a Triple,
    /// The position of the centre in the first pattern.
    pub(super) centre: usize,
    /// The centre is the object of one of its patterns, and not its subject.
    pub(super) has_incoming: bool,
    pub(super) text: FragmentText,
    /// The graphs of its patterns outside of GRAPH, which must all have the same. None if it has no
    /// such pattern.
    pub(super) default_graphs: Option<&'a Graphs>,
    pub(super) has_graph_variable: bool,
    /// The variables that some of its rows bind, and those that all do.
    pub(super) vars: Bits,
    pub(super) certain: Bits,
    /// The steps of the star after its first pattern, in an order in which they can run.
    pub(super) further: Vec<&'a JoinStep>,
    /// The star's steps with expressions, in an order in which they can run. Running one again for
    /// a row changes nothing.
    pub(super) expressions: Vec<&'a JoinStep>,
    pub(super) partials: Vec<&'a Partial>,
    pub(super) filters: Vec<SemiJoin<'a>>,
    /// No more rows are needed, or only the first in the order of its text.
    pub(super) limit: Option<usize>,
    pub(super) is_sorted: bool,
    /// The first rows of the star may be enough.
    pub(super) begins_small: bool,
    /// The number of times that a row comes does not matter.
    pub(super) is_set: bool,
    /// The star's reader stops early if the rows of a centre are a product, so views must not send
    /// all of those at once.
    pub(super) may_be_product: bool,
    /// The number of first rows that only need to be counted.
    pub(super) skipped: usize,
    /// The rows that are expected for a key.
    pub(super) fanout: f64,
    /// The facts that are read without keys.
    pub(super) facts: f64,
}

/// A later step of the join, which will drop the rows whose term for a variable it lacks.
#[derive(Clone)]
pub struct SemiJoin<'a> {
    /// The number of the step, and its pattern with the filters on that.
    pub step: usize,
    pub star: Star<'a>,
    pub var: Var,
}

impl<'a> Star<'a> {
    /// One pattern as a fragment; none if its text is too long.
    pub fn of(cx: Cx<'_>, first: &'a Triple, bound: &Bits) -> Result<Option<Self>> {
        let mut text = FragmentText::default();
        let fits = text.add_pattern(&cx.ids, first)?;
        Ok(fits.then(|| Star {
            steps: Bits::default(),
            first,
            centre: SUBJECT,
            has_incoming: false,
            text,
            default_graphs: first.travels_without_name().then_some(&first.graphs),
            has_graph_variable: first.has_graph_variable(),
            vars: first.vars(),
            certain: first.vars(),
            further: Vec::new(),
            expressions: Vec::new(),
            partials: Vec::new(),
            filters: Vec::new(),
            limit: None,
            is_sorted: false,
            begins_small: false,
            is_set: false,
            may_be_product: false,
            skipped: 0,
            fanout: first.fanout(cx, bound),
            facts: first.facts(cx),
        }))
    }

    /// The chosen step with all that can run in the same fragment; none if that is only a pattern.
    pub fn at(cx: Cx<'_>, place: JoinCursor<'_, 'a>) -> Result<Option<Self>> {
        if !cx.setup.site.sends_fragments() {
            return Ok(None);
        }
        let Some(begun) = Builder::begin(cx, place)? else { return Ok(None) };
        // A range depends on its whole predicate in any case, and only a fragment can skip the
        // other objects.
        let is_range =
            begun.star.first.objects.is_some() && !begun.star.first.vars().meets(place.bound);
        if !is_range && cx.keeps_to_keys(begun.rows() * LOCAL_KEY) {
            return Ok(None);
        }
        let Some(mut builder) = begun.around_better_centre()? else { return Ok(None) };
        builder.serve_consumer();
        builder.add_filters()?;
        let star =
            Star { is_set: place.join.is_set && builder.star.partials.is_empty(), ..builder.star };
        let is_cut = star.limit.is_some() || star.begins_small;
        let does_more = !star.text.is_single_pattern() || is_cut || !star.filters.is_empty();
        Ok((does_more && star.steps.contains(place.chosen)).then_some(star))
    }

    /// A pattern of a join with the filters on it, whatever else is bound. With an order, at least
    /// its first rows in that.
    pub fn selection(
        cx: Cx<'_>,
        join: &'a Join,
        chosen: usize,
        order: Option<&Sort>,
    ) -> Result<Option<Self>> {
        let is_filter = |step: &JoinStep| {
            matches!(step.action, Action::Filter(_)) && step.needs == step.mentions
        };
        let pending =
            &(0..join.steps.len()).filter(|i| *i == chosen || is_filter(&join.steps[*i])).collect();
        let place = JoinCursor {
            join,
            chosen,
            pending,
            bound: &Bits::default(),
            rows: 1.0,
            needed: &join.mentions,
            consumer: &Consumer::Any,
        };
        let Some(mut builder) = Builder::begin(cx, place)? else { return Ok(None) };
        builder.add_steps()?;
        order.into_iter().for_each(|sort| builder.add_top(sort));
        Ok(Some(builder.star))
    }

    /// Sends a single pattern to the owners of its objects, if the keys have these and no subjects.
    pub fn towards_objects(self, cx: Cx<'_>, keys: &Batch) -> Result<Self> {
        let [subject, _, object] = self.first.slots;
        let objects = object.var().and_then(|var| keys.get(var));
        let Some(objects) =
            objects.filter(|_| cx.sends_centres() && !subject.is_given(&keys.vars()))
        else {
            return Ok(self);
        };

        let frequent = lock(&cx.state.kept.frequent);
        let has_frequent = !frequent.is_empty()
            && cx.ids.term_ids(objects)?.iter().any(|object| frequent.contains(object));
        let are_rare = !has_frequent && has_many_objects(cx, self.first.number);
        Ok(if are_rare { self.around_object() } else { self })
    }

    pub(super) fn around_object(self) -> Self {
        Star { centre: OBJECT, has_incoming: true, ..self }
    }

    pub(super) fn centre(&self) -> Slot {
        self.first.slots[self.centre]
    }

    /// What its views do beside its steps, for EXPLAIN.
    pub fn notes(&self) -> Vec<&'static str> {
        let notes = [
            (self.has_incoming, "by object"),
            (!self.partials.is_empty(), "partial aggregates"),
            (!self.filters.is_empty(), "semi-join filter"),
            (self.limit.is_some(), "limit"),
        ];
        notes.into_iter().filter_map(|(applies, note)| applies.then_some(note)).collect()
    }
}

/// Whether the objects of the pattern with a number spread its facts over all partitions.
pub fn has_many_objects(cx: Cx<'_>, pattern: usize) -> bool {
    cx.setup.statistics.counts(pattern).divisors[OBJECT] >= cx.few_rows()
}

/// Whether a pattern has enough of all facts to be found by a scan of the object space.
pub fn pays_scan_by_object(cx: Cx<'_>, pattern: usize) -> bool {
    cx.setup.statistics.counts(pattern).facts * SKIPPED_PER_FACT >= cx.setup.statistics.all_facts
}

/// The variables that some steps read or bind.
pub fn mentioned_by(steps: &[&JoinStep]) -> Bits {
    steps.iter().fold(Bits::default(), |all, step| &all | &step.mentions)
}
