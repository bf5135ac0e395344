//! Lets a star send fewer rows, by what happens to them later: limits, top rows, aggregates, and
//! selective patterns.

use super::arms::Builder;
use super::sparql::STEPS_MAX;
use super::star::{SemiJoin, Star};
use crate::Result;
use crate::plan::{Consumer, JoinCursor, Partial, Sort, Triple};
use crate::rows::batch::WEIGHT;
use crate::rows::bits::Bits;

/// A semi-join filter is made of a pattern that keeps less than this share of the rows, and has
/// less than this share of their number.
const FILTERED_SHARE_MAX: f64 = 0.5;
const FILTERS_MAX: usize = 2;
/// A filter takes a round trip, which pays from 1,024 rows on with the usual batches.
const BATCH_ROWS_PER_FILTERED_ROW: usize = 16;

impl<'a> Builder<'_, 'a> {
    pub fn serve_consumer(&mut self) {
        let JoinCursor { join, pending, bound, rows, consumer, .. } = self.place;
        let rest = self.rest();
        let keeps_rows = join.keeps_rows(&rest, &(bound | &self.star.vars));
        let is_start = *pending == join.all() && bound.is_empty() && rows == 1.0;
        match consumer {
            Consumer::Top(sort) if keeps_rows => self.add_top(sort),
            Consumer::Templates(groups) => {
                let needed = self.place.needed.without(WEIGHT);
                let has_all_groups = !groups.iter().any(|group| needed.is_subset(group));
                self.star.may_be_product = has_all_groups && !self.star.further.is_empty();
            }
            _ if self.are_few(self.rows()) => {}
            Consumer::First => self.star.begins_small = true,
            // OPTIONAL would put the rows into an order that depends on the limit, and pages of a
            // result would overlap.
            Consumer::Slice { skip, take }
                if keeps_rows && rest.iter().all(|i| join.steps[i].is_expression()) =>
            {
                self.star.limit = Some(skip.saturating_add(*take));
                // Undecided rows and frequent objects would make the counts of views wrong.
                let can_count = self.star.expressions.is_empty() && !self.star.has_incoming;
                self.star.skipped =
                    if is_start && rest.is_empty() && can_count { *skip } else { 0 };
            }
            Consumer::Distinct { limit }
                if is_start && rest.is_empty() && self.place.needed.contains(WEIGHT) =>
            {
                self.star.limit = Some(*limit)
            }
            Consumer::Group { partials, others, counts_rows } => {
                self.add_partials(partials, others, *counts_rows)
            }
            _ => {}
        }
    }

    pub fn add_top(&mut self, sort: &Sort) {
        let later = self.place.join.mentioned_by(&self.rest());
        let is_final = |var| {
            self.star.certain.contains(var) || self.star.vars.contains(var) && !later.contains(var)
        };
        let is_useless = self.star.text.is_single_pattern()
            && !self.place.bound.is_empty()
            && self.are_few(self.rows());
        // A view sorts by the first key, and keeps the ties if there are more.
        if sort.keys.len() <= STEPS_MAX && sort.vars().take(1).all(is_final) && !is_useless {
            self.star.text.set_top(sort);
            self.star.limit = Some(sort.limit);
            self.star.is_sorted = true;
        }
    }

    /// Takes the aggregates of its variables, if nothing else needs those.
    fn add_partials(&mut self, all: &'a [Partial], others: &Bits, counts_rows: bool) {
        let JoinCursor { join, bound, needed, .. } = self.place;
        let used_by_later_steps = join.mentioned_by(&self.rest());
        let needed_outside = &(bound | others) | &used_by_later_steps;
        let own = &self.star.vars - &needed_outside;

        let partials = Vec::from_iter(all.iter().filter(|partial| partial.reads.meets(&own)));
        let are_own =
            !partials.is_empty() && partials.iter().all(|partial| partial.reads.is_subset(&own));
        if are_own
            && needed.contains(WEIGHT)
            && self.star.text.set_aggregates(&partials, counts_rows)
        {
            self.star.partials = partials;
        }
    }

    /// Finds small patterns that will drop most of its rows.
    pub fn add_filters(&mut self) -> Result<()> {
        let cx = self.cx;
        let join = self.place.join;
        if self.rows() < (cx.full_rows() / BATCH_ROWS_PER_FILTERED_ROW) as f64 {
            return Ok(());
        }
        for var in (&self.star.certain - self.place.bound).iter() {
            if self.star.filters.len() >= FILTERS_MAX {
                break;
            }

            let only = Bits::from_iter([var]);
            let is_selective = |triple: &Triple| {
                triple.slots[1].var().is_none()
                    && triple.vars().contains(var)
                    && triple.fanout(cx, &only) < FILTERED_SHARE_MAX
                    && triple.facts(cx)
                        < (FILTERED_SHARE_MAX * self.rows()).min(cx.full_rows() as f64)
            };
            let found =
                self.rest().iter().find(|i| join.steps[*i].triple().is_some_and(is_selective));
            let Some(chosen) = found else { continue };
            if let Some(star) = Star::selection(cx, join, chosen, None)? {
                self.star.filters.push(SemiJoin { step: join.steps[chosen].number, var, star });
            }
        }
        Ok(())
    }
}
