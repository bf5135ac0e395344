//! Decides which steps of a join belong to a star.
//!
//! An *arm* is a pattern whose subject is the centre, or an *incoming* one whose object is. An arm
//! that multiplies the rows waits while a step outside the star may still drop them. An incoming
//! pattern whose subject has further patterns is left to the star of those. So is one whose subject
//! has incoming facts that are only counted.

use super::sparql::{Nested, STEPS_MAX};
use super::star::{OBJECT, SUBJECT, Star, has_many_objects, mentioned_by, pays_scan_by_object};
use crate::Result;
use crate::context::Cx;
use crate::limits::tuning::FANOUT_MIN;
use crate::plan::access::is_by_object_only;
use crate::plan::expression::Expression;
use crate::plan::{Action, Join, JoinCursor, JoinStep, Mode, Triple};
use crate::rows::batch::{Var, WEIGHT};
use crate::rows::bits::Bits;
use crate::rows::slot::Slot;

/// A step that returns more rows than this for each one multiplies them.
const FANOUT_MAX: f64 = 1.5;

#[derive(Clone)]
pub struct Builder<'p, 'a> {
    pub cx: Cx<'p>,
    pub place: JoinCursor<'p, 'a>,
    pub star: Star<'a>,
}

impl<'p, 'a> Builder<'p, 'a> {
    /// Begins with the chosen pattern, or with one that has the subject of the chosen UNION.
    pub fn begin(cx: Cx<'p>, place: JoinCursor<'p, 'a>) -> Result<Option<Self>> {
        let position = first_pattern(place);
        let Some(first) = position.and_then(|i| place.join.steps[i].triple()) else {
            return Ok(None);
        };
        let Some(star) = Star::of(cx, first, place.bound)? else { return Ok(None) };
        Ok(Some(Builder {
            cx,
            place,
            star: Star { steps: position.into_iter().collect(), ..star },
        }))
    }

    /// Adds all steps that it can, around the subject or the object of the first pattern. None if
    /// neither is a good centre.
    pub fn around_better_centre(self) -> Result<Option<Self>> {
        let by_object = self
            .can_centre_on_object()
            .then(|| Builder { star: self.star.clone().around_object(), ..self });
        let by_subject = self.can_centre_on_subject().then_some(self);
        let mut candidates = Vec::from_iter(by_object.into_iter().chain(by_subject));
        candidates.iter_mut().try_for_each(Builder::add_steps)?;

        // Keys with the centre go to one partition each, and other keys to all. Of equal
        // candidates, the last wins.
        let has_owner = |builder: &Self| builder.star.centre().is_given(builder.place.bound);
        Ok(candidates
            .into_iter()
            .max_by_key(|builder| (builder.star.further.len(), has_owner(builder))))
    }

    fn can_centre_on_subject(&self) -> bool {
        let first = self.star.first;
        let given = first.slots.map(|slot| slot.is_given(self.place.bound));
        // The owners of a rare object and of its subjects are fewer than all partitions.
        let has_constant_object = !given[SUBJECT] && first.slots[OBJECT].var().is_none();
        let is_rare = has_constant_object
            && 2.0 * (1.0 + first.facts(self.cx)) <= self.cx.setup.partitions as f64;
        !is_by_object_only(given) && !is_rare
    }

    fn can_centre_on_object(&self) -> bool {
        let Builder { cx, place: JoinCursor { chosen, bound, .. }, star: Star { first, .. } } =
            *self;
        // The rows of all literals come at once, however few a LIMIT needs.
        let needs_all = cx.setup.reads_all || !cx.setup.has_limit;
        let pays_scan =
            needs_all && !first.vars().meets(bound) && pays_scan_by_object(cx, first.number);
        let is_found = first.slots[OBJECT].is_given(bound) || pays_scan;
        self.star.steps.contains(chosen) && is_found && self.can_be_incoming(first, chosen)
    }

    /// Whether a pattern of the step at a position is better read at its object than at its
    /// subject.
    fn can_be_incoming(&self, triple: &Triple, position: usize) -> bool {
        let JoinCursor { join, pending, bound, .. } = self.place;
        let [Slot::Var(subject), _, Slot::Var(object)] = triple.slots else { return false };
        let continues_from_subject = |i: usize| match join.steps[i].triple() {
            Some(other) => {
                other.slots[SUBJECT] == Slot::Var(subject) || self.only_counts_facts_of(subject, i)
            }
            None => join.steps[i].mentions.contains(subject) && !join.steps[i].is_expression(),
        };
        self.cx.sends_centres()
            && subject != object
            && !bound.contains(subject)
            && has_many_objects(self.cx, triple.number)
            && !pending.without(position).iter().any(continues_from_subject)
    }

    /// Whether the pattern at a position has a variable as its object, and a subject that nothing
    /// else needs.
    fn only_counts_facts_of(&self, object: Var, position: usize) -> bool {
        let JoinCursor { join, pending, bound, needed, .. } = self.place;
        let Some(triple) = join.steps[position].triple() else { return false };
        let used = || &(needed | bound) | &join.mentioned_by(&pending.without(position));
        triple.slots[OBJECT] == Slot::Var(object)
            && needed.contains(WEIGHT)
            && has_many_objects(self.cx, triple.number)
            && triple.slots[SUBJECT].var().is_some_and(|subject| !used().contains(subject))
    }

    /// The text has the steps in the order of their kinds. A step that must follow one of a later
    /// kind is not ready, and stays out.
    pub fn add_steps(&mut self) -> Result<()> {
        self.add_patterns()?;
        self.add_each(|this, i, step| match &step.action {
            Action::Bind(var, expression) if expression.formula.is_some() => {
                let is_new = !this.place.bound.contains(*var)
                    && !this.place.join.mentioned_by(&this.star.steps).contains(*var);
                Ok(is_new && this.add_expression(i, expression, Some(*var)))
            }
            _ => Ok(false),
        })?;
        self.add_each(|this, i, step| {
            Ok(matches!(
                &step.action,
                Action::Filter(condition)
                    if this.add_expression(i, condition, None)
            ))
        })
    }

    fn add_patterns(&mut self) -> Result<()> {
        // An arm that multiplies may become the next step once the others have run.
        for _ in 0..2 {
            self.add_each(|this, i, step| match &step.action {
                Action::Triple(triple) => this.add_arms(
                    i,
                    None,
                    vec![Nested { triples: vec![triple], filters: Vec::new() }],
                ),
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
    fn add_each(
        &mut self,
        add: impl Fn(&mut Self, usize, &'a JoinStep) -> Result<bool>,
    ) -> Result<()> {
        for i in self.rest().iter().take(4 * STEPS_MAX) {
            let step = &self.place.join.steps[i];
            let is_ready = step.is_ready(&self.bound(), &self.rest());
            if step.is_spent(&self.star.certain) || is_ready && add(self, i, step)? {
                self.star.steps.insert(i);
            }
        }
        Ok(())
    }

    fn add_nested(&mut self, position: usize, keyword: &str, groups: &'a [Join]) -> Result<bool> {
        let step = &self.place.join.steps[position];
        // A table of the star is built without its keys, which must not change what the step finds.
        let has_other_keys = (&step.mentions - &self.star.certain).meets(self.place.bound);
        let is_short =
            groups.iter().map(|group| group.steps.len().max(1)).sum::<usize>() <= STEPS_MAX;
        if !is_short || has_other_keys || step.mentions.meets(&self.tentative()) {
            return Ok(false);
        }

        let may_filter = matches!(step.action, Action::Correlated { .. });
        match groups.iter().map(|group| self.nested(group, may_filter)).collect() {
            Some(nested) => self.add_arms(position, Some(keyword), nested),
            None => Ok(false),
        }
    }

    /// Returns a group as a part of a fragment, or none unless the group has only patterns, and
    /// filters that need no texts. Most texts are on other views.
    fn nested(&self, group: &'a Join, may_filter: bool) -> Option<Nested<'a>> {
        let mut nested = Nested::default();
        let mut certain = self.star.certain.clone();
        for step in group.steps.iter().filter(|step| !step.is_hint) {
            match &step.action {
                Action::Triple(triple) => {
                    certain |= &triple.vars();
                    nested.triples.push(triple);
                }
                Action::Filter(Expression {
                    formula: Some(_),
                    for_views: Some(text),
                    uses,
                    ..
                }) if may_filter && uses.languages.is_empty() && uses.vars.is_subset(&certain) => {
                    nested.filters.push(text)
                }
                _ => return None,
            }
        }
        Some(nested)
    }

    /// The variables that an undecided row may lack. Only expressions can wait for them.
    fn tentative(&self) -> Bits {
        &mentioned_by(&self.star.expressions) - &self.star.certain
    }

    /// Adds the patterns of a step: one, or groups after a keyword.
    fn add_arms(
        &mut self,
        position: usize,
        keyword: Option<&str>,
        groups: Vec<Nested<'a>>,
    ) -> Result<bool> {
        let cx = self.cx;
        let step = &self.place.join.steps[position];
        let triples = || groups.iter().flat_map(|group| &group.triples);
        let mut default_graphs = self.star.default_graphs;
        let mut has_graphs = |triple: &'a Triple| {
            !triple.travels_without_name()
                || **default_graphs.get_or_insert(&triple.graphs) == triple.graphs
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
            star.expressions
                .extend(groups.iter().any(|group| !group.filters.is_empty()).then_some(step));
            star.further.push(step);
            star.has_incoming |= triples().any(|triple| triple.slots[SUBJECT] != star.centre());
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

    fn is_arm(&self, triple: &Triple, position: usize) -> bool {
        let centre = self.star.centre();
        triple.slots[SUBJECT] == centre
            || triple.slots[OBJECT] == centre && self.can_be_incoming(triple, position)
    }

    /// Whether the rows that a step adds are few, or only counted, or would be made before any is
    /// dropped anyway.
    fn may_multiply(&self, position: usize, fanout: f64) -> bool {
        let JoinCursor { join, chosen, needed, .. } = self.place;
        let rest = self.rest();
        let added = &join.steps[position].mentions - &self.bound();
        let is_counted = needed.contains(WEIGHT)
            && !added.meets(&(needed | &join.mentioned_by(&rest.without(position))));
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
            || join.keeps_rows(&outside, &self.bound())
            || is_next()
    }

    fn add_expression(
        &mut self,
        position: usize,
        expression: &Expression,
        var: Option<Var>,
    ) -> bool {
        let star = &mut self.star;
        let Some(text) = &expression.for_views else { return false };
        if !expression.uses.vars.is_subset(&star.vars) {
            return false;
        }

        let fits = star.text.add_expression(text, var);
        if fits {
            star.expressions.push(&self.place.join.steps[position]);
            star.further.push(&self.place.join.steps[position]);
            star.vars |= &var.into_iter().collect();
        }
        fits
    }

    pub fn rest(&self) -> Bits {
        self.place.pending - &self.star.steps
    }

    fn bound(&self) -> Bits {
        self.place.bound | &self.star.certain
    }

    pub fn rows(&self) -> f64 {
        self.place.rows * self.star.fanout
    }

    /// Whether sending so many rows takes less than a round trip.
    pub fn are_few(&self, rows: f64) -> bool {
        rows <= self.cx.few_rows()
    }
}

/// The position of the step with which a star would begin.
fn first_pattern(
    JoinCursor { join, chosen, pending, bound, .. }: JoinCursor<'_, '_>,
) -> Option<usize> {
    let Action::Union(branches) = &join.steps[chosen].action else { return Some(chosen) };
    let subject = |step: &JoinStep| step.triple().map(|triple| triple.slots[SUBJECT]);
    let centre = subject(branches.first()?.steps.first()?)?;
    pending.iter().find(|i| {
        subject(&join.steps[*i]) == Some(centre) && join.steps[*i].is_ready(bound, pending)
    })
}
