//! Star join, pushed down: decides which steps of a join run inside the views, which send only the finished rows.
//!
//! For `?s :name ?n ; :age ?a FILTER(?a > 60)`, each partition gets one [request](super::request) instead of one for each pattern. It is
//! chosen at an api node outside of transactions, whenever more than a pattern can travel.
//!
//! The *centre* of a star is its subject. An *arm* is a pattern with that centre. An arm that multiplies the rows waits while a step
//! outside the star may still drop them. If no other step needs the subjects, the centre may be an object instead.

use super::sparql::{FragmentText, Nested, STEPS_MAX};
use crate::Result;
use crate::access::can_begin_star;
use crate::batch::{Var, WEIGHT};
use crate::bits::Bits;
use crate::context::Cx;
use crate::dataset::Graphs;
use crate::expression::Expression;
use crate::plan::{Action, Consumer, Join, Mode, Partial, Place, Slot, Sort, Step, Triple};
use crate::tuning::{BATCH_ROWS_PER_LOOKUP_KEY, FANOUT_MIN, KEY_WITHOUT_SUBJECT, RANGE_BATCHES};

/// The positions of the centre.
pub const SUBJECT: usize = 0;
const OBJECT: usize = 2;
/// A step that returns more rows than this for each one multiplies them.
const FANOUT_MAX: f64 = 1.5;
/// A view scans so many facts in the time that it takes to send a row. The object space has no order by predicate.
const SCANNED_PER_SENT: f64 = 16.0;
/// A semi-join filter is made of a pattern that keeps less than this share of the rows, and has less than this share of their number.
const FILTERED_SHARE_MAX: f64 = 0.5;
const FILTERS_MAX: usize = 2;
/// A filter takes a round trip, which pays from 1,024 rows on with the usual batches.
const BATCH_ROWS_PER_FILTERED_ROW: usize = 16;

/// Steps with the same centre.
#[derive(Clone)]
pub struct Star<'a> {
    /// The steps of its join that it replaces.
    pub steps: Bits,
    pub(super) first: &'a Triple,
    pub(super) centre: usize,
    pub(super) text: FragmentText,
    /// The graphs of its patterns outside of GRAPH, which must all have the same. None if it has no such pattern.
    pub(super) default_graphs: Option<&'a Graphs>,
    pub(super) has_graph_variable: bool,
    /// The variables that some of its rows bind, and those that all do.
    pub(super) vars: Bits,
    pub(super) certain: Bits,
    /// Its steps that read facts, after the first pattern.
    pub(super) arms: Vec<&'a Step>,
    /// Its steps with expressions, in an order in which they can run. Running one again for a row changes nothing.
    pub(super) expressions: Vec<&'a Step>,
    pub(super) partials: Vec<&'a Partial>,
    /// Other stars, each with its first step's number and a variable. Rows whose term for that they lack will be dropped.
    pub(super) filters: Vec<(usize, Var, Star<'a>)>,
    /// No more rows are needed, or only the first in the order of its text.
    pub(super) limit: Option<usize>,
    pub(super) is_sorted: bool,
    /// Of so many first rows, only the number is needed.
    pub(super) skipped: usize,
    /// The rows that are expected for a key.
    pub(super) fanout: f64,
    /// The facts that are read without keys.
    pub(super) facts: f64,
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
            text,
            default_graphs: first.travels_without_name().then_some(&first.graphs),
            has_graph_variable: first.has_graph_variable(),
            vars: first.vars(),
            certain: first.vars(),
            arms: Vec::new(),
            expressions: Vec::new(),
            partials: Vec::new(),
            filters: Vec::new(),
            limit: None,
            is_sorted: false,
            skipped: 0,
            fanout: first.fanout(cx, bound),
            facts: first.facts(cx),
        }))
    }

    /// The chosen step with all that can run in the same fragment; none if that is only a pattern.
    pub fn at(cx: Cx<'_>, place: Place<'_, 'a>) -> Result<Option<Self>> {
        if !cx.site.combines_patterns() {
            return Ok(None);
        }
        let Some(mut builder) = Builder::begin(cx, place)? else { return Ok(None) };
        if let Some(star) = builder.around_object()? {
            return Ok(Some(star));
        }
        if !can_begin_star(cx.site, builder.star.first.slots.map(|slot| slot.is_given(place.bound))) {
            return Ok(None);
        }
        builder.add_steps()?;
        builder.serve_consumer();
        builder.add_filters()?;
        let star = builder.star;
        let does_more = !star.text.is_single_pattern() || star.limit.is_some() || !star.filters.is_empty();
        Ok((does_more && star.steps.contains(place.chosen)).then_some(star))
    }

    /// A pattern of a join with the filters on it, whatever else is bound. With an order, at least its first rows in that.
    pub fn selection(cx: Cx<'_>, join: &'a Join, chosen: usize, order: Option<&Sort>) -> Result<Option<Self>> {
        let is_filter = |step: &Step| matches!(step.action, Action::Filter(_)) && step.needs == step.mentions;
        let pending = &(0..join.steps.len()).filter(|i| *i == chosen || is_filter(&join.steps[*i])).collect();
        let place = Place {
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

    /// What its views do beside its steps, for EXPLAIN.
    pub fn notes(&self) -> Vec<&'static str> {
        let notes = [
            (self.centre == OBJECT, "by object"),
            (!self.partials.is_empty(), "partial aggregates"),
            (!self.filters.is_empty(), "semi-join filter"),
            (self.limit.is_some(), "limit"),
        ];
        notes.into_iter().filter_map(|(applies, note)| applies.then_some(note)).collect()
    }
}

#[derive(Clone)]
struct Builder<'p, 'a> {
    cx: Cx<'p>,
    place: Place<'p, 'a>,
    star: Star<'a>,
}

impl<'p, 'a> Builder<'p, 'a> {
    /// Begins with the chosen pattern, or with one that has the subject of the chosen UNION.
    fn begin(cx: Cx<'p>, place: Place<'p, 'a>) -> Result<Option<Self>> {
        let Place { join, chosen, pending, bound, .. } = place;
        let subject = |step: &Step| step.triple().map(|triple| triple.slots[SUBJECT]);
        let position = match &join.steps[chosen].action {
            Action::Union(branches) => {
                branches.first().and_then(|branch| subject(branch.steps.first()?)).and_then(|centre| {
                    pending
                        .iter()
                        .find(|i| subject(&join.steps[*i]) == Some(centre) && join.steps[*i].is_ready(bound, pending))
                })
            }
            _ => Some(chosen),
        };
        let Some(first) = position.and_then(|i| join.steps[i].triple()) else { return Ok(None) };
        Ok(Star::of(cx, first, bound)?.map(|star| Builder {
            cx,
            place,
            star: Star { steps: position.into_iter().collect(), ..star },
        }))
    }

    /// Such a star has no id ranges, so its rows must fit into one.
    fn around_object(&self) -> Result<Option<Star<'a>>> {
        let Place { chosen, bound, needed, rows, .. } = self.place;
        let (cx, first) = (self.cx, self.star.first);
        if !self.star.steps.contains(chosen) || !self.is_leaf(first, chosen) {
            return Ok(None);
        }
        let mut builder = self.clone();
        builder.star.centre = OBJECT;
        builder.add_patterns()?;
        let has_arms = !builder.star.text.is_single_pattern();
        let keys = bound | &first.slots[1].var().into_iter().collect();
        let is_counted = needed.contains(WEIGHT) && !(&builder.star.vars - &keys).meets(&builder.needed());
        let fits = has_arms && !cx.has_limit && builder.rows() <= RANGE_BATCHES * cx.full_rows() as f64;
        let pays = match first.slots[OBJECT] {
            Slot::Var(object) if !bound.contains(object) => {
                let are_many = first.distinct(cx, OBJECT) * SCANNED_PER_SENT >= cx.statistics.all_facts;
                has_arms && are_many && (is_counted || fits) && !builder.star.vars.meets(bound)
            }
            _ if is_counted => has_arms || first.slots[1].var().is_some(),
            // For more keys, a table of each pattern is cheaper.
            _ => fits && rows * KEY_WITHOUT_SUBJECT <= first.facts(cx),
        };
        Ok(pays.then_some(builder.star))
    }

    /// Whether no other step than a pattern's own looks at its subject and its graph.
    fn is_leaf(&self, triple: &Triple, step: usize) -> bool {
        let Place { join, pending, bound, .. } = self.place;
        let is_private = |var| !bound.contains(var) && !join.mentioned_by(&pending.without(step)).contains(var);
        triple.slots[SUBJECT].var().is_some_and(is_private) && !triple.has_graph_variable()
    }

    /// The text has the steps in the order of their kinds. A step that must follow one of a later kind is not ready, and stays out.
    fn add_steps(&mut self) -> Result<()> {
        self.add_patterns()?;
        self.add_each(|this, i, step| match &step.action {
            Action::Bind(var, expression) if expression.formula.is_some() => {
                let is_new =
                    !this.place.bound.contains(*var) && !this.place.join.mentioned_by(&this.star.steps).contains(*var);
                Ok(is_new && this.add_expression(i, expression, Some(*var)))
            }
            _ => Ok(false),
        })?;
        self.add_each(|this, i, step| {
            Ok(matches!(&step.action, Action::Filter(condition) if this.add_expression(i, condition, None)))
        })
    }

    fn add_patterns(&mut self) -> Result<()> {
        // An arm that multiplies may become the next step once the others have run.
        for _ in 0..2 {
            self.add_each(|this, i, step| match &step.action {
                Action::Triple(triple) => {
                    this.add_arms(i, None, vec![Nested { triples: vec![triple], filters: Vec::new() }])
                }
                Action::Union(branches) => this.add_nested(i, "", branches),
                _ => Ok(false),
            })?;
        }
        self.add_each(|this, i, step| match &step.action {
            Action::Correlated { pattern, mode: Mode::Optional, .. } => {
                this.add_nested(i, "OPTIONAL ", std::slice::from_ref(pattern))
            }
            _ => Ok(false),
        })?;
        self.add_each(|this, i, step| match &step.action {
            Action::Correlated { pattern, mode: Mode::Exists(exists), .. } => this.add_nested(
                i,
                if *exists { "FILTER EXISTS " } else { "FILTER NOT EXISTS " },
                std::slice::from_ref(pattern),
            ),
            _ => Ok(false),
        })
    }

    /// Offers each step that is ready.
    fn add_each(&mut self, add: impl Fn(&mut Self, usize, &'a Step) -> Result<bool>) -> Result<()> {
        for i in self.rest().iter().take(4 * STEPS_MAX) {
            let step = &self.place.join.steps[i];
            if step.is_spent(&self.star.certain) || step.is_ready(&self.bound(), &self.rest()) && add(self, i, step)? {
                self.star.steps.insert(i);
            }
        }
        Ok(())
    }

    fn add_nested(&mut self, position: usize, keyword: &str, groups: &'a [Join]) -> Result<bool> {
        let step = &self.place.join.steps[position];
        // A table of the star is built without its keys, which must not change what the step finds.
        let has_other_keys = (&step.mentions - &self.star.certain).meets(self.place.bound);
        let is_short = groups.iter().map(|group| group.steps.len().max(1)).sum::<usize>() <= STEPS_MAX;
        let may_filter = matches!(step.action, Action::Correlated { .. });
        let nested = groups.iter().map(|group| self.nested(group, may_filter));
        match (is_short && !has_other_keys && !step.mentions.meets(&self.tentative()))
            .then(|| nested.collect())
            .flatten()
        {
            Some(nested) => self.add_arms(position, Some(keyword), nested),
            None => Ok(false),
        }
    }

    /// None unless the group has only patterns, and filters that need no texts. Most texts are on other views.
    fn nested(&self, group: &'a Join, may_filter: bool) -> Option<Nested<'a>> {
        let mut nested = Nested::default();
        let mut certain = self.star.certain.clone();
        for step in group.steps.iter().filter(|step| !step.is_hint) {
            match &step.action {
                Action::Triple(triple) => {
                    certain |= &triple.vars();
                    nested.triples.push(triple);
                }
                Action::Filter(Expression { formula: Some(_), for_views: Some(text), uses, .. })
                    if may_filter && uses.languages.is_empty() && uses.vars.is_subset(&certain) =>
                {
                    nested.filters.push(text)
                }
                _ => return None,
            }
        }
        Some(nested)
    }

    /// The variables that an undecided row may lack. Only expressions can wait for them.
    fn tentative(&self) -> Bits {
        &self.star.expressions.iter().fold(Bits::default(), |all, step| &all | &step.mentions) - &self.star.certain
    }

    /// Adds the patterns of a step: one, or groups after a keyword.
    fn add_arms(&mut self, position: usize, keyword: Option<&str>, groups: Vec<Nested<'a>>) -> Result<bool> {
        let (cx, step) = (self.cx, &self.place.join.steps[position]);
        let triples = || groups.iter().flat_map(|group| &group.triples);
        let mut default_graphs = self.star.default_graphs;
        let mut has_graphs = |triple: &'a Triple| {
            !triple.travels_without_name() || **default_graphs.get_or_insert(&triple.graphs) == triple.graphs
        };
        if !triples().all(|triple| self.is_arm(triple, position) && has_graphs(triple)) {
            return Ok(false);
        }
        let fanout = step.cost(cx, &self.bound(), 1.0).rows;
        if fanout > FANOUT_MAX && !self.may_multiply(position, fanout) {
            return Ok(false);
        }
        let star = &mut self.star;
        let fits = match keyword {
            Some(keyword) => star.text.add_groups(&cx.ids, keyword, &groups)?,
            None => star.text.add_pattern(&cx.ids, groups[0].triples[0])?,
        };
        if fits {
            star.fanout *= fanout.max(FANOUT_MIN);
            star.facts *= step.cost(cx, &star.certain, 1.0).rows.max(1.0);
            star.default_graphs = default_graphs;
            star.expressions.extend(groups.iter().any(|group| !group.filters.is_empty()).then_some(step));
            star.arms.push(step);
            star.has_graph_variable |= triples().any(|triple| triple.has_graph_variable());
            if !matches!(step.action, Action::Correlated { mode: Mode::Exists(_), .. }) {
                star.vars |= &step.mentions;
            }
            if !matches!(step.action, Action::Correlated { .. }) {
                star.certain |= &step.binds;
            }
        }
        Ok(fits)
    }

    fn is_arm(&self, triple: &Triple, step: usize) -> bool {
        let Star { first, centre, .. } = self.star;
        triple.slots[centre] == first.slots[centre] && (centre == SUBJECT || self.is_leaf(triple, step))
    }

    /// Whether the rows that a step adds are few, or only counted, or would be made before any is dropped anyway.
    fn may_multiply(&self, position: usize, fanout: f64) -> bool {
        let Place { join, chosen, needed, .. } = self.place;
        let rest = self.rest();
        let added = &join.steps[position].mentions - &self.bound();
        let is_counted =
            needed.contains(WEIGHT) && !added.meets(&(needed | &join.mentioned_by(&rest.without(position))));
        let is_outside = |i: &usize| {
            let step = &join.steps[*i];
            *i != position
                && !step.is_hint
                && !step.is_expression()
                && step.triple().is_none_or(|triple| !self.is_arm(triple, *i))
        };
        let outside: Bits = rest.iter().filter(is_outside).collect();
        let is_next = || !outside.iter().any(|i| join.steps[i].mentions.meets(&self.bound()));
        position == chosen
            || is_counted
            || self.are_few(self.rows() * fanout)
            || self.star.centre == SUBJECT && (join.keeps_rows(&outside, &self.bound()) || is_next())
    }

    fn add_expression(&mut self, position: usize, expression: &Expression, var: Option<Var>) -> bool {
        let star = &mut self.star;
        let text = expression.for_views.as_ref().filter(|_| expression.uses.vars.is_subset(&star.vars));
        let fits = text.is_some_and(|text| star.text.add_expression(text, var));
        if fits {
            star.expressions.push(&self.place.join.steps[position]);
            star.vars |= &var.into_iter().collect();
        }
        fits
    }

    fn serve_consumer(&mut self) {
        let Place { join, pending, bound, rows, consumer, .. } = self.place;
        let rest = self.rest();
        let keeps_rows = join.keeps_rows(&rest, &(bound | &self.star.vars));
        let is_start = *pending == join.all() && bound.is_empty() && rows == 1.0;
        match consumer {
            Consumer::Top(sort) if keeps_rows => self.add_top(sort),
            _ if self.are_few(self.rows()) => {}
            // OPTIONAL would put the rows into an order that depends on the limit, and pages of a result would overlap.
            Consumer::Slice { skip, take } if keeps_rows && rest.iter().all(|i| join.steps[i].is_expression()) => {
                self.star.limit = Some(skip.saturating_add(*take));
                self.star.skipped =
                    if is_start && rest.is_empty() && self.star.expressions.is_empty() { *skip } else { 0 };
            }
            Consumer::Distinct { limit } if is_start && rest.is_empty() && self.place.needed.contains(WEIGHT) => {
                self.star.limit = Some(*limit)
            }
            Consumer::Group { partials, others, counts_rows } => self.add_partials(partials, others, *counts_rows),
            _ => {}
        }
    }

    fn add_top(&mut self, sort: &Sort) {
        let later = self.place.join.mentioned_by(&self.rest());
        let is_final = |var| self.star.certain.contains(var) || self.star.vars.contains(var) && !later.contains(var);
        let is_useless =
            self.star.text.is_single_pattern() && !self.place.bound.is_empty() && self.are_few(self.rows());
        // A view sorts by the first key, and keeps the ties if there are more.
        if sort.keys.len() <= STEPS_MAX && sort.vars().take(1).all(is_final) && !is_useless {
            self.star.text.set_top(sort);
            self.star.limit = Some(sort.limit);
            self.star.is_sorted = true;
        }
    }

    /// Takes the aggregates of its variables, if nothing else needs those.
    fn add_partials(&mut self, all: &'a [Partial], others: &Bits, counts_rows: bool) {
        let Place { join, bound, needed, .. } = self.place;
        let used_by_later_steps = join.mentioned_by(&self.rest());
        let needed_outside = &(bound | others) | &used_by_later_steps;
        let own = &self.star.vars - &needed_outside;

        let partials = Vec::from_iter(all.iter().filter(|partial| partial.reads.meets(&own)));
        let are_own = !partials.is_empty() && partials.iter().all(|partial| partial.reads.is_subset(&own));
        if are_own && needed.contains(WEIGHT) && self.star.text.set_aggregates(&partials, counts_rows) {
            self.star.partials = partials;
        }
    }

    /// Finds small patterns that will drop most of its rows.
    fn add_filters(&mut self) -> Result<()> {
        let (cx, join) = (self.cx, self.place.join);
        if self.rows() < (cx.full_rows() / BATCH_ROWS_PER_FILTERED_ROW) as f64 {
            return Ok(());
        }
        for var in (&self.star.certain - self.place.bound).iter() {
            let only = Bits::from_iter([var]);
            let is_selective = |triple: &Triple| {
                triple.slots[1].var().is_none()
                    && triple.vars().contains(var)
                    && triple.fanout(cx, &only) < FILTERED_SHARE_MAX
                    && triple.facts(cx) < (FILTERED_SHARE_MAX * self.rows()).min(cx.full_rows() as f64)
            };
            let found = self.rest().iter().find(|i| join.steps[*i].triple().is_some_and(is_selective));
            let Some(chosen) = found.filter(|_| self.star.filters.len() < FILTERS_MAX) else { continue };
            self.star
                .filters
                .extend(Star::selection(cx, join, chosen, None)?.map(|other| (join.steps[chosen].number, var, other)));
        }
        Ok(())
    }

    fn rest(&self) -> Bits {
        self.place.pending - &self.star.steps
    }

    fn bound(&self) -> Bits {
        self.place.bound | &self.star.certain
    }

    fn needed(&self) -> Bits {
        self.place.needed | &self.place.join.mentioned_by(&self.rest())
    }

    fn rows(&self) -> f64 {
        self.place.rows * self.star.fanout
    }

    /// Whether sending so many rows takes less than a round trip.
    fn are_few(&self, rows: f64) -> bool {
        rows <= self.cx.full_rows().div_ceil(BATCH_ROWS_PER_LOOKUP_KEY) as f64
    }
}
