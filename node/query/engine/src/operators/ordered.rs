//! Ordered scan: MIN, MAX and ORDER BY with LIMIT read only their end of the objects of a
//! predicate.
//!
//! For `?p :price ?x ; :kind :Book` in the order of ?x with LIMIT 5, the join runs with ?x bound to
//! the lowest prices, and then to more and more of the next ones, until it has returned five rows.
//! Ids ascend by value only within a datatype, so that is done for each *lane* of ids with one type
//! byte. The operator above sorts what all lanes have returned. Hashes have a [`ValueOrder`].
//!
//! An api node has the views send the first objects instead, unless one fragment is the whole join.
//!
//! It is chosen if the join is expected to have rows for enough of the facts. If it has cost as
//! much as the whole join would, that runs after all. So the scan holds the objects that it has
//! tried, to leave their rows out then.

use super::fragment::Star;
use crate::Result;
use crate::algebra::rewrite::Optimization;
use crate::context::Cx;
use crate::limits::tuning::{EXPRESSION, LOCAL_KEY};
use crate::plan::expression::Code;
use crate::plan::{Aggregation, Join, JoinStep, Modifier, Node, Sort, Triple};
use crate::rows::batch::{Batch, Rows, Var, WEIGHT};
use crate::rows::bits::Bits;
use crate::rows::ids::Id;
use crate::rows::keys::KeySet;
use crate::rows::slot::Slot;
use crate::rows::values::{IdRange, Scalar, ValueOrder, Valued};
use async_fn_stream::{TryStreamEmitter, try_fn_stream};
use beam_segments::numbering::ABSENT;
use beam_wire::TermId;
use beam_wire::term::Family;
use futures::stream::{self, StreamExt, TryStreamExt};
use std::cmp::Ordering;
use std::sync::Arc;

/// Each round reads this many times the facts of the one before.
const GROWTH: usize = 4;
/// Each range has lanes of its own. One comparison makes half as many.
const RANGES_MAX: usize = 64;
/// The full batches of objects that are tried at most, or read without a pause.
const BATCHES_MAX: usize = 4;

/// Rows of a node, among which are all that matter to a modifier. None if it takes all rows to find
/// these.
pub fn scan<'a>(
    cx: Cx<'a>,
    input: &'a Node,
    modifier: &Modifier,
    needed: &Bits,
) -> Option<Rows<'a>> {
    let scans = Scan::all(cx, input, modifier)?;
    let needed = needed.clone();
    Some(stream::iter(scans).flat_map(move |scan| scan.run(needed.clone())).boxed())
}

/// Whether the input of a modifier is read so.
pub fn is_chosen(cx: Cx<'_>, input: &Node, modifier: &Modifier) -> bool {
    Scan::all(cx, input, modifier).is_some()
}

/// The first rows in the order of a variable.
#[derive(Clone, Copy)]
struct Goal {
    var: Var,
    descends: bool,
    rows: usize,
    /// Further keys decide between the rows that are equal to the last one, so all of those are
    /// needed.
    has_more_keys: bool,
}

struct Scan<'a> {
    cx: Cx<'a>,
    input: &'a Node,
    goal: Goal,
    /// The pattern of the variable, and its place.
    triple: &'a Triple,
    join: &'a Join,
    position: usize,
    /// The facts that are expected to give enough rows.
    first_facts: usize,
    /// How many more objects may be tried.
    budget: usize,
    tried: KeySet,
}

/// The objects of a lane that are left.
enum Lane {
    Inline(IdRange),
    /// Hashed values, of which so many are done.
    Hashed(Vec<Arc<ValueOrder>>, usize),
}

type Out = TryStreamEmitter<Batch, crate::QueryError>;

impl<'a> Scan<'a> {
    fn all(cx: Cx<'a>, input: &'a Node, modifier: &Modifier) -> Option<Vec<Scan<'a>>> {
        let extreme = |aggregation: &Aggregation| {
            let Code::Variable(var) = aggregation.argument.as_ref()?.code else { return None };
            let descends = aggregation.function.extreme()? == Ordering::Greater;
            Scan::new(cx, input, Goal { var, descends, rows: 1, has_more_keys: false })
        };
        match modifier {
            _ if !(cx.setup.site.is_local() || cx.setup.site.sends_fragments())
                || !cx.optimizes(Optimization::OrderedScan) =>
            {
                None
            }
            Modifier::Sort(sort) if sort.limit <= cx.full_rows() => {
                let &(var, descends) = sort.keys.first()?;
                let has_more_keys = sort.keys.len() > 1 || cx.options.repeatable;
                Some(vec![Scan::new(
                    cx,
                    input,
                    Goal { var, descends, rows: sort.limit, has_more_keys },
                )?])
            }
            Modifier::Group(group) if group.keys.is_empty() => {
                group.aggregates.iter().map(extreme).collect()
            }
            _ => None,
        }
    }

    fn new(cx: Cx<'a>, input: &'a Node, goal: Goal) -> Option<Scan<'a>> {
        let (join, position) = pattern_of(input, goal.var)?;
        let triple = join.steps[position]
            .triple()
            .filter(|triple| !triple.is_incoming && triple.facts(cx) > goal.rows as f64)?;
        if !cx.setup.site.is_local() {
            let is_star = matches!(input, Node::Join(_))
                && join
                    .steps
                    .iter()
                    .filter_map(JoinStep::triple)
                    .all(|other| other.slots[0] == triple.slots[0]);
            let has_long_ties = triple.facts(cx) / triple.distinct(cx, 2) > cx.full_rows() as f64;
            if is_star || has_long_ties {
                return None;
            }
        }
        let whole = input.cost(cx, &Bits::default(), 1.0);
        // The scan depends on all facts of the predicate, as a join does that begins with them.
        if cx.keeps_to_keys(whole.work) {
            return None;
        }
        let budget = ((whole.work + EXPRESSION * whole.rows) / LOCAL_KEY) as usize;
        let budget = budget.min(BATCHES_MAX * cx.full_rows());
        let first_facts =
            (goal.rows as f64 * triple.facts(cx) / whole.rows.max(1.0)).max(1.0) as usize;
        let tried = KeySet::new(&Bits::from_iter([goal.var]));
        (first_facts <= budget / GROWTH).then_some(Scan {
            cx,
            input,
            goal,
            join,
            position,
            triple,
            first_facts,
            budget,
            tried,
        })
    }

    fn run(mut self, needed: Bits) -> Rows<'a> {
        Box::pin(try_fn_stream(move |out| async move {
            self.triple.record(self.cx, &Batch::of(1))?;
            let is_done = if self.cx.setup.site.is_local() {
                self.all_lanes(&needed, &out).await?
            } else {
                self.by_fragments(&needed, &out).await?
            };
            if is_done {
                return Ok(());
            }
            let mut rows = self.input.run(self.cx, Batch::of(1), &needed);
            while let Some(batch) = rows.try_next().await? {
                let numbers = self.tried.find(&batch);
                out.emit(batch.filter(|row| numbers[row] == ABSENT)).await;
            }
            Ok(())
        }))
    }

    /// Returns false if it has given up, or if the views would leave many rows undecided.
    async fn by_fragments(&mut self, needed: &Bits, out: &Out) -> Result<bool> {
        let (cx, Goal { var, descends, rows: mut missing, .. }) = (self.cx, self.goal);
        let sample =
            cx.data.samples(Vec::from_iter(self.triple.slots[1].term_id(&cx.ids)?)).await?.concat();
        if GROWTH * sample.iter().filter(|object| !object.is_inline()).count() >= sample.len() {
            return Ok(false);
        }
        // With a second key, ties are kept.
        let mut order = Sort {
            keys: vec![(var, descends); 2],
            limit: GROWTH * self.first_facts,
            breaks_ties: false,
        };
        while missing > 0 && order.limit <= self.budget.min(cx.full_rows()) {
            let Some(star) = Star::selection(cx, self.join, self.position, Some(&order))? else {
                break;
            };
            let mut rows = star.matches(cx, Batch::of(1), Bits::from_iter([var]));
            let mut first = Batch::default();
            while let Some(batch) = rows.try_next().await? {
                first.append(batch);
                first = order.first_rows(cx, first).await?;
                if first.len > BATCHES_MAX * cx.full_rows() {
                    return Ok(false);
                }
            }
            let bindings = self.tried.unseen(&first);
            missing =
                missing.saturating_sub(self.emit_rows(bindings, usize::MAX, needed, out).await?);
            if first.len < order.limit {
                return Ok(true);
            }
            order.limit *= GROWTH * GROWTH;
        }
        Ok(missing == 0)
    }

    /// Returns false if it has given up.
    async fn all_lanes(&mut self, needed: &Bits, out: &Out) -> Result<bool> {
        for mut rest in self.ranges() {
            loop {
                let Some(next) = self.objects(rest, 1)? else { return Ok(false) };
                let Some(first) = next.first() else { break };
                let of_type = IdRange::of_type(first.0[0]);
                let range = rest.intersection(of_type);
                let lane = match first.is_inline() && first.family() != Family::LangString {
                    true => Some(Lane::Inline(range)),
                    false => self.list(range, needed, out).await?,
                };
                let Some(lane) = lane else { return Ok(false) };
                if !self.follow(lane, needed, out).await? {
                    return Ok(false);
                }
                rest = rest.beyond(
                    if self.goal.descends { of_type.first } else { of_type.last },
                    self.goal.descends,
                );
            }
        }
        Ok(true)
    }

    fn ranges(&self) -> Vec<IdRange> {
        let ranges = self.triple.objects.as_ref().map(|ranges| ranges.coarsened(RANGES_MAX));
        ranges.map_or_else(|| vec![IdRange::ALL], |ranges| ranges.iter().collect())
    }

    /// The lane of ids that are in no order. Its objects without values are all tried first. None
    /// if those are too many.
    async fn list(&mut self, range: IdRange, needed: &Bits, out: &Out) -> Result<Option<Lane>> {
        let orders = match range.is_of_hashed_values() {
            true => self.cx.data.value_orders(self.predicate()?, range).await?,
            false => None,
        };
        let others = match &orders {
            Some(orders) => Some(
                orders
                    .iter()
                    .flat_map(|order| order.others())
                    .copied()
                    .take(self.budget + 1)
                    .collect(),
            ),
            None => self.few_objects(range)?,
        };
        let Some(others) = others.filter(|others| others.len() <= self.budget) else {
            return Ok(None);
        };
        self.try_objects(self.cx.ids.number(others)?, usize::MAX, needed, out).await?;
        Ok(Some(Lane::Hashed(orders.unwrap_or_default(), 0)))
    }

    /// All objects in a range, if they are few.
    fn few_objects(&self, range: IdRange) -> Result<Option<Vec<TermId>>> {
        let Some(objects) = self.objects(range, self.first_facts * GROWTH)? else {
            return Ok(None);
        };
        let rest = objects.last().map_or(range, |last| range.beyond(*last, self.goal.descends));
        Ok(self.objects(rest, 1)?.is_some_and(|more| more.is_empty()).then_some(objects))
    }

    /// Returns the first rows of a lane, or false if the budget is used up.
    async fn follow(&mut self, mut lane: Lane, needed: &Bits, out: &Out) -> Result<bool> {
        let mut facts = self.first_facts;
        let mut missing = self.goal.rows;
        let mut last = Scalar::Unknown;
        while missing > 0 || self.goal.has_more_keys {
            let next = self.next_of(&mut lane, facts)?;
            let mut ids = self.cx.ids.number(next.iter().map(|valued| valued.object))?;
            let values = Vec::from_iter(next.iter().map(|valued| Scalar::of_id(valued.canonical)));
            let are_tied = |value: &&Scalar| value.order(last).is_none_or(Ordering::is_eq);
            if missing == 0 {
                ids.truncate(values.iter().take_while(are_tied).count());
            }
            if ids.is_empty() {
                break;
            }
            if ids.len() > self.budget {
                return Ok(false);
            }
            last = values[ids.len() - 1];
            let enough =
                if ids.len() == 1 && !self.goal.has_more_keys { missing } else { usize::MAX };
            missing = missing.saturating_sub(self.try_objects(ids, enough, needed, out).await?);
            facts = if missing == 0 { GROWTH } else { (GROWTH * facts).min(self.cx.full_rows()) };
        }
        Ok(true)
    }

    fn next_of(&self, lane: &mut Lane, facts: usize) -> Result<Vec<Valued>> {
        match lane {
            Lane::Hashed(orders, done) => {
                let next = self.outermost_values(orders, *done + facts).split_off(*done);
                *done += next.len();
                Ok(next)
            }
            Lane::Inline(range) => {
                let objects =
                    self.objects(*range, facts)?.expect("the data has listed the first object");
                *range =
                    objects.last().map_or(*range, |last| range.beyond(*last, self.goal.descends));
                Ok(objects.into_iter().map(|object| Valued { canonical: object, object }).collect())
            }
        }
    }

    /// So many first objects of all orders together.
    fn outermost_values(&self, orders: &[Arc<ValueOrder>], count: usize) -> Vec<Valued> {
        let mut first = Vec::new();
        for sorted in self
            .ranges()
            .into_iter()
            .flat_map(|range| orders.iter().map(move |order| order.within(range)))
        {
            let start = if self.goal.descends { sorted.len().saturating_sub(count) } else { 0 };
            first.extend(sorted[start..].iter().take(count));
        }
        first.sort();
        first.dedup();
        if self.goal.descends {
            first.reverse();
        }
        first.truncate(count);
        first
    }

    /// Emits the rows with some objects, until they are enough. Returns how many are certain.
    async fn try_objects(
        &mut self,
        ids: Vec<Id>,
        enough: usize,
        needed: &Bits,
        out: &Out,
    ) -> Result<usize> {
        let count = ids.len();
        if count == 0 {
            return Ok(0);
        }
        self.budget = self.budget.saturating_sub(count);
        let bindings = self.tried.unseen(&Batch::of(ids.len()).with(self.goal.var, ids));
        // The pattern goes first, so that no expression meets an object of another version, or of a
        // graph that may not be read.
        let mut facts =
            self.triple.join(self.cx, bindings, Bits::from_iter([WEIGHT, self.goal.var]));
        let mut present = KeySet::new(&Bits::from_iter([self.goal.var]));
        let mut bindings = Batch::default();
        while bindings.len < count
            && let Some(batch) = facts.try_next().await?
        {
            bindings.append(present.unseen(&batch));
        }
        self.emit_rows(bindings, enough, needed, out).await
    }

    async fn emit_rows(
        &self,
        bindings: Batch,
        enough: usize,
        needed: &Bits,
        out: &Out,
    ) -> Result<usize> {
        let mut rows = self.input.run(self.cx, bindings, needed);
        let mut found = 0;
        while found < enough
            && let Some(batch) = rows.try_next().await?
        {
            found += (0..batch.len).filter(|row| !batch.is_undecided(*row)).count();
            out.emit(batch).await;
        }
        Ok(found)
    }

    fn objects(&self, range: IdRange, facts: usize) -> Result<Option<Vec<TermId>>> {
        self.cx.data.outermost_objects(self.predicate()?, range, self.goal.descends, facts)
    }

    fn predicate(&self) -> Result<TermId> {
        Ok(self.triple.slots[1].term_id(&self.cx.ids)?.expect("it is a constant"))
    }
}

/// A pattern with a variable as its object that could run first. So the variable may be bound
/// before the node.
fn pattern_of(node: &Node, var: Var) -> Option<(&Join, usize)> {
    match node {
        Node::Modified { input, modifier: Modifier::Distinct { vars, .. }, .. }
            if vars.contains(var) =>
        {
            pattern_of(input, var)
        }
        Node::Modified { .. } => None,
        // A scan may find a row more than once.
        Node::Join(join) if join.is_volatile => None,
        Node::Join(join) => {
            let has_object = |triple: &Triple| {
                matches!(
                    triple.slots,
                    [Slot::Var(_), Slot::Constant(_), Slot::Var(object)]
                        if object == var
                )
            };
            Some((
                join,
                join.steps.iter().position(|step| {
                    step.after.is_empty() && step.triple().is_some_and(has_object)
                })?,
            ))
        }
    }
}
