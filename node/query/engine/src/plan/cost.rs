//! What steps are expected to return and to cost, and which one a join takes next.
//!
//! The unit of work is one fact that is scanned into a hash table. The weights are in
//! [`tuning`](crate::limits::tuning). They only have to rank the steps, and observed rows soon
//! replace the estimates.

use super::provider::RowProvider;
use super::{Action, Join, JoinStep, Mode, Modifier, Node, Path, Role, Subquery, Triple};
use crate::context::Context;
pub use crate::context::experience::Cost;
use crate::context::experience::{Choice, Observed};
use crate::context::join_cache::TableCosts;
use crate::context::statistics::{Counts, FACTS_OF_SUBJECT};
use crate::data::site::Site;
use crate::limits::tuning::{
    BIND, CANDIDATES, DISTINCT_FRACTION, EXISTS_SELECTIVITY, EXPRESSION, FEW_ROWS, ID_SELECTIVITY,
    KEY_WITHOUT_SUBJECT, LATER_ROW, LOCAL_KEY, LOOKAHEAD_STEPS, MAGNITUDE, OBSERVED_MIN,
    OPTIONAL_FANOUT_MIN, PATH_FACTOR, PATH_HOPS, REMOTE_CALL, REMOTE_KEY, SELECTIVITY,
    SKIPPED_PER_FACT,
};
use crate::rows::bits::Bits;
use crate::rows::slot::Slot;

/// A pattern with more facts for each row multiplies the geometries that a later expression tests.
const LOOK_UP_FANOUT_MAX: f64 = 2.0;
/// Products of estimates are cut off here, so that they stay finite.
const ROWS_MAX: f64 = 1e15;

/// The work of looking up a key.
pub fn key_work(site: Site) -> f64 {
    if site.is_local() { LOCAL_KEY } else { REMOTE_KEY }
}

/// The work of asking for facts at all.
pub fn call_work(site: Site) -> f64 {
    if site.is_local() { 0.0 } else { REMOTE_CALL }
}

impl Triple {
    /// The facts for one row that binds these variables.
    pub fn fanout(&self, cx: &Context<'_>, bound: &Bits) -> f64 {
        let Counts { facts, divisors } = cx.setup.statistics.counts(self.number);
        let is_bound = |i: &usize| self.slots[*i].var().is_some_and(|var| bound.contains(var));
        let found = (0..3).filter(is_bound).fold(facts, |facts, i| facts / divisors[i]);
        // Views do not count the graphs of a pattern. There are taken to be as many as each has
        // facts.
        let has_graph = self.graph.and_then(Slot::var).is_some_and(|graph| bound.contains(graph));
        if has_graph && !self.slots[0].is_given(bound) {
            found / facts.sqrt().max(1.0)
        } else {
            found
        }
    }

    /// About how many distinct terms it has at a position.
    pub fn distinct(&self, cx: &Context<'_>, position: usize) -> f64 {
        cx.setup.statistics.counts(self.number).divisors[position]
    }

    pub fn facts(&self, cx: &Context<'_>) -> f64 {
        cx.setup.statistics.counts(self.number).facts
    }

    /// The work of reading all its facts.
    pub fn scan_work(&self, cx: &Context<'_>) -> f64 {
        let others = if self.is_incoming {
            cx.setup.statistics.all_facts.min(ROWS_MAX) / SKIPPED_PER_FACT
        } else {
            0.0
        };
        self.facts(cx) + others
    }

    pub fn cost(&self, cx: &Context<'_>, bound: &Bits, rows: f64) -> Cost {
        let found = rows * self.fanout(cx, bound);
        // In a transaction, a scan conflicts with every write of its predicate.
        let is_scan = !self.slots[0].is_given(bound) && !self.slots[2].is_given(bound);
        let key = if cx.setup.site.sends_fragments() && !cx.has_read_set() {
            KEY_WITHOUT_SUBJECT
        } else {
            LOCAL_KEY
        };
        let scan = self.scan_work(cx) + rows;
        let read = if self.is_incoming && !self.slots[2].is_given(bound) {
            scan
        } else {
            scan.min(rows * key)
        };
        Cost { rows: found, work: read + found + if is_scan { cx.conflict_work() } else { 0.0 } }
    }
}

impl Path {
    /// The nodes that are reached from one at an end.
    pub fn fanout(&self, cx: &Context<'_>, end: usize) -> f64 {
        let fanout = |triple: &Triple, is_object: bool| {
            triple.fanout(cx, &triple.slots[2 * usize::from(is_object)].var().into_iter().collect())
        };
        let steps = self
            .edges
            .iter()
            .filter_map(|e| Some(fanout(e.triple.as_ref()?, e.inverse != (end == 1))));
        1.0 + (PATH_FACTOR * steps.sum::<f64>().powi(PATH_HOPS)).min(self.facts(cx))
    }

    fn facts(&self, cx: &Context<'_>) -> f64 {
        self.edges.iter().filter_map(|edge| Some(edge.triple.as_ref()?.facts(cx))).sum()
    }

    pub fn walk_cost(&self, cx: &Context<'_>, bound: &Bits, rows: f64) -> Cost {
        cx.task.effort.spend(self.edges.len());
        let [forward, backward] = [0, 1].map(|end| self.fanout(cx, end));
        let (walked, found) = match self.ends.map(|end| end.is_given(bound)) {
            [true, true] => (forward.min(backward), SELECTIVITY),
            [true, false] => (forward, forward),
            [false, true] => (backward, backward),
            [false, false] => {
                let nodes = if self.may_be_empty { self.any.facts(cx) } else { 0.0 };
                [nodes + self.facts(cx) * forward; 2].into()
            }
        };
        Cost { rows: rows * found, work: rows * walked * LOCAL_KEY }
    }
}

impl Subquery {
    /// Whether it must run for the keys of a batch: for its meaning, or because keys make a smaller
    /// read set.
    pub fn needs_keys(&self, cx: &Context<'_>, bound: &Bits) -> bool {
        bound.meets(&self.forced) || cx.has_read_set() && bound.meets(&self.pushable)
    }

    pub fn table_costs(&self, cx: &Context<'_>, bound: &Bits, rows: f64) -> TableCosts {
        let [by_keys, build] = self.costs(cx, bound, rows).map(|cost| cost.work);
        TableCosts { by_keys, build }
    }

    /// The costs of computing it for the keys of these rows, and of computing all of it.
    fn costs(&self, cx: &Context<'_>, bound: &Bits, rows: f64) -> [Cost; 2] {
        [
            self.node.cost(cx, &(bound & &self.pushable), rows),
            self.node.cost(cx, &(bound & &self.forced), 1.0),
        ]
    }
}

impl JoinStep {
    pub fn cost(&self, cx: &Context<'_>, bound: &Bits, rows: f64) -> Cost {
        let each = |fanout: f64, work: f64| Cost { rows: rows * fanout, work: rows * work };
        let joined = |size: f64| if self.binds.meets(bound) { size.min(SELECTIVITY) } else { size };
        cx.task.effort.spend(1 + (bound.heap_bytes() + self.mentions.heap_bytes()) / 32);
        match &self.action {
            _ if self.is_spent(bound) => each(1.0, 0.0),
            Action::Triple(triple) => triple.cost(cx, bound, rows),
            Action::Path(_)
            | Action::Union(_)
            | Action::Subquery(_)
            | Action::Correlated { .. }
                if cx.task.effort.is_used_up() =>
            {
                each(1.0, LOCAL_KEY)
            }
            Action::Provider(provider)
                if cx.task.effort.is_used_up() && !provider.branches().is_empty() =>
            {
                each(1.0, LOCAL_KEY)
            }
            Action::Part { join, .. } => each(1.0, join.steps.len() as f64 * LOCAL_KEY),
            Action::Path(path) => path.cost(cx, bound, rows),
            // A UNION or a sub-select around it then waits for the steps that bind its arguments.
            Action::Provider(provider) if !provider.is_ready(bound) => {
                each(1.0, ROWS_MAX * ROWS_MAX)
            }
            Action::Provider(provider) => provider.cost(cx, bound, rows),
            Action::Union(branches) => branches.iter().fold(Cost::default(), |sum, branch| {
                cx.task.effort.spend(1);
                let cost = branch.cost(cx, bound, rows);
                Cost { rows: sum.rows + cost.rows, work: sum.work + cost.work }
            }),
            Action::Subquery(Subquery { role: Role::Graphs, .. }) if self.binds.meets(bound) => {
                each(1.0, 0.0)
            }
            Action::Subquery(subquery) => {
                let [keyed, all] = subquery.costs(cx, bound, rows);
                let found = if subquery.pushable.meets(bound) {
                    keyed.rows
                } else {
                    rows * joined(all.rows)
                };
                // The matches of an EXISTS are read without the keys of the rows around it.
                let conflicts = if self.is_hint { cx.conflict_work() } else { 0.0 };
                Cost { rows: found, work: keyed.work.min(all.work + rows) + found + conflicts }
            }
            Action::Correlated { pattern, mode, .. } => {
                let Cost { rows: found, work } = pattern.cost(cx, bound, rows);
                match mode {
                    Mode::Optional => Cost { rows: found.max(OPTIONAL_FANOUT_MIN * rows), work },
                    Mode::Lateral => Cost { rows: found, work },
                    Mode::Exists(_) => Cost { rows: rows * EXISTS_SELECTIVITY, work },
                    Mode::BindExists(_) => Cost { rows, work },
                }
            }
            Action::Filter(condition) if condition.is_estimated => each(1.0, 0.0),
            Action::Filter(condition) if condition.excludes_constants() => {
                each(1.0 - ID_SELECTIVITY, 1.0)
            }
            Action::Filter(condition) if condition.uses.terms.is_empty() => {
                each(ID_SELECTIVITY, 1.0)
            }
            Action::Filter(_) => each(SELECTIVITY, EXPRESSION),
            Action::Bind(..) | Action::Unpack { .. } => each(1.0, BIND),
            Action::Copy { .. } => each(1.0, 0.0),
        }
    }
}

impl Node {
    pub fn cost(&self, cx: &Context<'_>, bound: &Bits, rows: f64) -> Cost {
        let (input, modifier) = match self {
            Node::Join(join) => return join.cost(cx, bound, rows),
            Node::Modified { input, modifier, .. } => (input.cost(cx, bound, rows), modifier),
        };
        let rows = match modifier {
            Modifier::Group(group) if group.keys.is_subset(bound) => rows,
            Modifier::Group(_) | Modifier::Distinct { .. } => {
                (input.rows * DISTINCT_FRACTION).max(input.rows.min(rows))
            }
            Modifier::Partitioned(_) | Modifier::Templates(_) => return input,
            Modifier::Sort(sort) => input.rows.min(sort.limit as f64),
            Modifier::Slice { take, .. } => input.rows.min(*take as f64),
            Modifier::Construct { templates, .. } => input.rows * templates.len() as f64,
            Modifier::Describe { .. } => input.rows * FACTS_OF_SUBJECT as f64,
        };
        Cost { rows, work: input.work + input.rows }
    }
}

impl Join {
    pub fn cost(&self, cx: &Context<'_>, bound: &Bits, rows: f64) -> Cost {
        match &self.steps[..] {
            [] => Cost { rows, work: 0.0 },
            [only] => only.cost(cx, bound, rows),
            steps if cx.task.effort.is_used_up() => {
                Cost { rows, work: rows * steps.len() as f64 * LOCAL_KEY }
            }
            _ => self.cost_of(cx, &self.all(), bound, rows),
        }
    }

    /// The cost of some of its steps, of at least one.
    pub fn cost_of(&self, cx: &Context<'_>, steps: &Bits, bound: &Bits, rows: f64) -> Cost {
        let (_, each) = self.best(cx, steps, bound, rows);
        Cost { rows: rows * each.rows, work: rows * each.work }
    }

    /// The step to take next, of at least one.
    pub fn choose(&self, cx: &Context<'_>, pending: &Bits, bound: &Bits, rows: f64) -> usize {
        // A filter on ids costs next to nothing, and one that the estimates include belongs to its
        // pattern.
        let is_free = |step: &JoinStep| {
            matches!(
                &step.action,
                Action::Filter(condition)
                    if condition.uses.terms.is_empty() || condition.is_estimated
            )
        };
        if let Some(step) = pending
            .iter()
            .find(|i| is_free(&self.steps[*i]) && self.steps[*i].is_ready(bound, pending))
        {
            return step;
        }
        let pending = &self.without_constants(pending);
        let observed = cx.experience().observed(self.id);
        let ranked = self.ranked(cx, observed.as_deref(), pending, bound, rows);
        let (step, cost) = ranked[0];
        let is_small = self.steps[step].mentions.meets(bound) && cost.rows < FEW_ROWS;
        let best = if self.is_part || ranked.len() == 1 || is_small {
            step
        } else {
            self.best(cx, pending, bound, rows).0
        };
        if !self.steps[best].expression().is_some_and(|expression| expression.uses.follows_look_ups)
        {
            return best;
        }
        let is_look_up = |(i, cost): &&Choice| {
            let step = &self.steps[*i];
            step.triple().is_some()
                && step.mentions.meets(bound)
                && cost.rows <= LOOK_UP_FANOUT_MAX * rows
        };
        ranked.iter().find(is_look_up).map_or(best, |(look_up, _)| *look_up)
    }

    /// The pending steps without each BIND of a constant that no other one waits for, unless
    /// nothing else is left. The first pattern then begins without bindings, as a count or a long
    /// scan must.
    fn without_constants(&self, pending: &Bits) -> Bits {
        let can_wait = |i: usize| {
            let step = &self.steps[i];
            let is_awaited =
                |other: &JoinStep| other.mentions.meets(&step.binds) || other.after.contains(i);
            matches!(
                &step.action,
                Action::Bind(_, value)
                    if value.uses.vars.is_empty() && !value.uses.volatile
            ) && !pending.without(i).iter().any(|other| is_awaited(&self.steps[other]))
        };
        let others: Bits = pending.iter().filter(|i| !can_wait(*i)).collect();
        let are_expressions = others.iter().all(|i| self.steps[i].is_expression());
        if are_expressions { pending.clone() } else { others }
    }

    /// Notes how many rows a step has returned.
    pub fn observe(
        &self,
        cx: &Context<'_>,
        step: usize,
        bound: &Bits,
        input: usize,
        output: usize,
    ) {
        if input as f64 >= OBSERVED_MIN {
            cx.experience().observe(
                self.id,
                (step, bound & &self.steps[step].mentions),
                [input as f64, output as f64],
            );
        }
    }

    fn best(&self, cx: &Context<'_>, pending: &Bits, bound: &Bits, rows: f64) -> Choice {
        let rows = rows.clamp(1.0, ROWS_MAX);
        let occasion = (pending.clone(), bound & &self.mentions, rows.log(MAGNITUDE) as i32);
        if let Some(choice) = cx.experience().choice(self.id, &occasion) {
            return choice;
        }

        let observed = cx.experience().observed(self.id);
        let observed = observed.as_deref();
        let ranked = self.ranked(cx, observed, pending, bound, rows);
        let candidates = ranked.iter().copied().take(CANDIDATES);
        let planned = candidates
            .filter_map(|first| Some((first.0, self.greedy(cx, observed, pending, bound, first)?)));
        let (step, total) =
            planned.min_by(|a, b| a.1.work.total_cmp(&b.1.work)).unwrap_or(ranked[0]);

        let choice = (step, Cost { rows: total.rows / rows, work: total.work / rows });
        cx.experience().remember(self.id, occasion, choice);
        choice
    }

    /// The cost of the pending steps if the first is given, and then always the most promising one
    /// is taken. None if the effort is used up.
    fn greedy(
        &self,
        cx: &Context<'_>,
        observed: Option<&Observed>,
        pending: &Bits,
        bound: &Bits,
        first: Choice,
    ) -> Option<Cost> {
        let (mut pending, mut bound) = (pending.clone(), bound.clone());
        let (mut step, mut total) = first;
        for _ in 0..LOOKAHEAD_STEPS {
            if cx.task.effort.is_used_up() {
                return None;
            }
            pending = pending.without(step);
            bound |= &self.steps[step].binds;
            let ready = self.ready(cx, observed, &pending, &bound, total.rows.clamp(1.0, ROWS_MAX));
            let Some((next, cost)) = ready.min_by(by_promise) else { break };
            step = next;
            total = Cost { rows: cost.rows, work: total.work + cost.work };
        }
        Some(total)
    }

    fn ranked(
        &self,
        cx: &Context<'_>,
        observed: Option<&Observed>,
        pending: &Bits,
        bound: &Bits,
        rows: f64,
    ) -> Vec<Choice> {
        let mut ready: Vec<Choice> = self.ready(cx, observed, pending, bound, rows).collect();
        ready.sort_by(by_promise);
        if ready.is_empty() {
            // No step is ready if the join is estimated without its input bindings, or if nothing
            // binds what a provider needs.
            ready.extend(
                pending.iter().next().map(|step| (step, self.steps[step].cost(cx, bound, rows))),
            );
        }
        ready
    }

    fn ready(
        &self,
        cx: &Context<'_>,
        observed: Option<&Observed>,
        pending: &Bits,
        bound: &Bits,
        rows: f64,
    ) -> impl Iterator<Item = Choice> {
        pending.iter().filter(|step| self.steps[*step].is_ready(bound, pending)).map(move |step| {
            let mut cost = self.steps[step].cost(cx, bound, rows);
            if let Some(observed) = observed
                && let Some([input, output]) =
                    observed.get(&(step, bound & &self.steps[step].mentions))
            {
                cost.rows = rows * output / input;
            }
            (step, cost)
        })
    }
}

/// Each row that a step returns will be a key of later ones.
fn by_promise((_, a): &Choice, (_, b): &Choice) -> std::cmp::Ordering {
    let score = |cost: &Cost| cost.work + cost.rows * LATER_ROW;
    score(a).total_cmp(&score(b))
}
