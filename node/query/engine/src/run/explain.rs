//! Measures operators, and lists a plan for people.

use crate::compile::Compiled;
use crate::context::Cx;
use crate::context::join_cache::{KeyCount, TableState};
use crate::context::measure::Measured;
use crate::limits::lock;
use crate::limits::meter::Meter;
use crate::operators::fragment::Star;
use crate::operators::spatial;
use crate::operators::traversal::expected_steps;
use crate::operators::{EquiJoin, is_ordered_scan};
use crate::plan::access::{Access, Situation, choose_access};
use crate::plan::nearest::Nearest;
use crate::plan::print::Printer;
use crate::plan::provider::RowProvider;
use crate::plan::{Action, Join, JoinCursor, JoinStep, Mode, Modifier, Node};
use crate::rows::bits::Bits;
use crate::{QueryError, Result};
use beam_wire::message::query::Operator;
use foldhash::HashMap;

/// The number of the operator that reads statistics, and the terms of the result.
const RESULT: usize = 0;

/// The work of one estimate, in nanoseconds.
const ESTIMATE_STEPS: usize = 64;

/// A plan is sent in one frame.
const PLAN_BYTES_MAX: usize = 16 << 20;

const HASH_JOIN: &str = "hash join";
const TRAVERSED: &str = "traversed: ";

/// The steps of a join are listed in the order in which they first ran, or else in the expected
/// one.
pub async fn explain(cx: Cx<'_>, compiled: &Compiled) -> Result<Vec<Operator>> {
    if cx.measures_operators() {
        cx.switch_to(RESULT);
    }
    let place = if cx.setup.site.is_local() { "in a view" } else { "at the api node" };
    let list = |meter: &Meter<'_>| {
        let measured = lock(&cx.state.measurements.operators).clone();
        let traversed = lock(&cx.state.measurements.traversed).clone();
        let printer = Printer { ids: &cx.ids, names: Some(&compiled.names) };
        let mut list = List {
            cx,
            meter,
            printer,
            measured,
            traversed,
            is_in_fragment: false,
            operators: Vec::new(),
        };
        cx.task.effort.renew();
        list.add(
            RESULT,
            0,
            format!("result, computed {place}"),
            compiled.root.cost(cx, &Bits::default(), 1.0).rows,
        )?;
        list.node(
            &compiled.root,
            1,
            &Bits::default(),
            1.0,
            &compiled.columns.iter().copied().collect(),
        )?;
        Ok(list.operators)
    };
    cx.meter("the lines of its plan").run(list).await
}

struct List<'a> {
    cx: Cx<'a>,
    meter: &'a Meter<'a>,
    printer: Printer<'a>,
    measured: HashMap<usize, Measured>,
    traversed: Bits,
    /// The lines that are added will be merged into that of a star.
    is_in_fragment: bool,
    operators: Vec<Operator>,
}

/// The next step of a join, the others of its star, and how it is read.
struct Next {
    first: usize,
    others: Bits,
    accesses: Vec<&'static str>,
}

impl List<'_> {
    fn add(&mut self, number: usize, depth: u32, label: String, estimate: f64) -> Result<()> {
        let bytes = size_of::<Operator>() + label.len();
        self.meter.take(bytes)?;
        self.meter.spend(bytes + ESTIMATE_STEPS * self.cx.task.effort.renew())?;
        if self.meter.reserved() > PLAN_BYTES_MAX {
            return Err(QueryError::Limit(format!(
                "its plan is longer than {} MiB; explain a part of it",
                PLAN_BYTES_MAX >> 20
            )));
        }
        let measured = self.measured.get(&number).cloned().unwrap_or_default().operator;
        self.operators.push(Operator {
            depth,
            label,
            estimate: estimate.ceil() as u64,
            ..measured
        });
        Ok(())
    }

    fn node(
        &mut self,
        node: &Node,
        depth: u32,
        bound: &Bits,
        rows: f64,
        needed: &Bits,
    ) -> Result<()> {
        let (number, input, modifier) = match node {
            Node::Join(join) => return self.join(join, depth, bound, rows, needed),
            Node::Modified { number, input, modifier } => (*number, input, modifier),
        };
        let label = match modifier {
            Modifier::Group(group) if group.keys.is_empty() => "aggregate".into(),
            Modifier::Group(group) => format!("group by{}", self.printer.vars(group.keys.iter())),
            Modifier::Partitioned(select) => {
                let is_expected =
                    || self.measured.is_empty() && bound.is_empty() && select.pays(self.cx, input);
                if !self.measured.contains_key(&number) && !is_expected() {
                    return self.node(input, depth, bound, rows, needed);
                }
                select.label(&self.printer)
            }
            Modifier::Templates(_) if self.measured.contains_key(&number) => {
                "each template by itself".into()
            }
            Modifier::Templates(_) => {
                return self.node(input, depth, bound, rows, &modifier.needs(needed));
            }
            Modifier::Distinct { .. } => "distinct".into(),
            Modifier::Sort(sort) if sort.keys.is_empty() => "sort by term ids".into(),
            Modifier::Sort(sort) => format!("sort by{}", self.printer.vars(sort.vars())),
            Modifier::Slice { skip: 0, take } => format!("limit {take}"),
            Modifier::Slice { skip, take: usize::MAX } => format!("offset {skip}"),
            Modifier::Slice { skip, take } => format!("offset {skip} limit {take}"),
            Modifier::Construct { .. } => "construct".into(),
            Modifier::Describe { .. } => "describe".into(),
        };
        let is_scanned = bound.is_empty() && is_ordered_scan(self.cx, input, modifier);
        let label = if is_scanned { label + " # ordered scan" } else { label };
        let is_searched = bound.is_empty() && Nearest::is_chosen(self.cx, input, modifier);
        let label =
            if is_searched { format!("{label} # nearest by {}", spatial::ACCESS) } else { label };
        self.add(number, depth, label, node.cost(self.cx, bound, rows).rows)?;
        self.node(input, depth + 1, bound, rows, &modifier.needs(needed))
    }

    fn join(
        &mut self,
        join: &Join,
        mut depth: u32,
        bound: &Bits,
        mut rows: f64,
        needed: &Bits,
    ) -> Result<()> {
        if join.steps.len() != 1 {
            self.add(join.number, depth, "join".into(), join.cost(self.cx, bound, rows).rows)?;
            depth += 1;
        }
        let (mut pending, mut bound) = (join.all(), bound.clone());
        let needed = join.provides(needed);
        while !pending.is_empty() {
            let next = match self.measured_next(join, &pending) {
                Some(next) => next,
                None => {
                    pending = join.unspent(&pending, &bound);
                    if pending.is_empty() {
                        break;
                    }
                    self.expected_next(join, &pending, &bound, rows, &needed)?
                }
            };
            let line = self.operators.len();
            let was_in_fragment = self.is_in_fragment;
            self.is_in_fragment |= !next.others.is_empty();
            for i in std::iter::once(next.first).chain(next.others.iter()) {
                pending = pending.without(i);
                rows = self.step(
                    &join.steps[i],
                    depth,
                    &bound,
                    rows,
                    &(&needed | &join.mentioned_by(&pending)),
                )?;
                bound |= &join.steps[i].binds;
            }
            self.is_in_fragment = was_in_fragment;
            if !next.others.is_empty() {
                let labels = Vec::from_iter(
                    self.operators[line..]
                        .iter()
                        .map(|part| part.label.trim_start_matches(TRAVERSED)),
                );
                let label = format!("in views: {}", labels.join("\n"));
                self.operators.truncate(line);
                self.add(join.steps[next.first].number, depth, label, rows)?;
            }
            if !next.accesses.is_empty() && !self.is_in_fragment {
                self.operators[line].label += &format!(" # {}", next.accesses.join(", "));
            }
        }
        Ok(())
    }

    /// The pending step that has run first; none if none has run.
    fn measured_next(&self, join: &Join, pending: &Bits) -> Option<Next> {
        let measured = |i: usize| self.measured.get(&join.steps[i].number);
        let (_, first) = pending.iter().filter_map(|i| Some((measured(i)?.began, i))).min()?;
        let is_part = |i: &usize| {
            measured(*i).is_some_and(|step| step.fragment == Some(join.steps[first].number))
        };
        Some(Next {
            first,
            others: pending.iter().filter(is_part).collect(),
            accesses: measured(first)?.accesses.clone(),
        })
    }

    /// The step that the join would choose, with its access if all rows came as one batch.
    fn expected_next(
        &mut self,
        join: &Join,
        pending: &Bits,
        bound: &Bits,
        rows: f64,
        needed: &Bits,
    ) -> Result<Next> {
        let cx = self.cx;
        let first = join.choose(cx, pending, bound, rows);
        let step = &join.steps[first];
        if !self.traversed.contains(step.number) {
            self.traversed |= &expected_steps(cx, join, first, pending, bound, rows)?;
        }
        let is_prefetched = self.traversed.contains(step.number);
        let place = JoinCursor {
            join,
            chosen: first,
            pending,
            bound,
            rows,
            needed,
            consumer: &join.consumer,
        };
        if EquiJoin::at(cx, place).is_some() {
            return Ok(Next { first, others: Bits::default(), accesses: vec![HASH_JOIN] });
        }
        if let Action::Provider(provider) = &step.action {
            return Ok(Next {
                first,
                others: Bits::default(),
                accesses: Vec::from_iter(provider.expected_access(cx, bound)),
            });
        }
        let star = Star::at(cx, place)?.filter(|_| !is_prefetched);
        let keys = rows.ceil() as usize;
        let situation = match (&star, &step.action) {
            (Some(star), _) => Some(star.situation(cx, bound, keys)),
            (None, Action::Triple(triple)) => Some(Situation {
                adjacency: triple
                    .index_key(bound)
                    .map(|_| KeyCount { keys, ..KeyCount::default() }),
                ..Situation::of(
                    cx,
                    triple,
                    bound,
                    keys,
                    &(needed | &join.mentioned_by(&pending.without(first))),
                )
            }),
            _ => None,
        };
        let access = situation.map(|rest| {
            choose_access(&Situation { is_prefetched, table: TableState::Spent(0.0), ..rest })
        });
        let accesses =
            access.map(Access::name).into_iter().chain(star.iter().flat_map(Star::notes)).collect();
        let others = star
            .iter()
            .flat_map(|star| star.steps.iter())
            .filter(|i| *i != first && !join.steps[*i].is_hint)
            .collect();
        Ok(Next { first, others, accesses })
    }

    /// Returns the rows that are expected of it.
    fn step(
        &mut self,
        step: &JoinStep,
        depth: u32,
        bound: &Bits,
        rows: f64,
        needed: &Bits,
    ) -> Result<f64> {
        let printer = &self.printer;
        let label = match &step.action {
            Action::Triple(triple) if triple.objects.is_some() => {
                printer.pattern(triple)? + " in ranges"
            }
            Action::Triple(triple) => printer.pattern(triple)?,
            Action::Path(path) => path.label(printer)?,
            Action::Provider(provider) => match provider.recheck() {
                Some(condition) => {
                    format!("{}, rechecked by {}", provider.label(printer)?, condition.label)
                }
                None => provider.label(printer)?,
            },
            Action::Union(_) => "union".into(),
            Action::Subquery(_) if step.is_hint => "matches of exists".into(),
            Action::Subquery(_) => "sub-select".into(),
            Action::Correlated { mode: Mode::Optional, .. } => "optional".into(),
            Action::Correlated { mode: Mode::Lateral, .. } => "lateral".into(),
            Action::Correlated { mode: Mode::Exists(false), .. } => "not exists".into(),
            Action::Correlated { .. } => "exists".into(),
            Action::Part { .. } => "part".into(),
            Action::Filter(condition) => {
                let mut sides = condition.equality.iter().flat_map(|equality| &equality.sides);
                let was_joined = sides.any(|side| self.measured.contains_key(&side.number));
                if was_joined {
                    format!("filter {} # {HASH_JOIN}", condition.label)
                } else {
                    format!("filter {}", condition.label)
                }
            }
            Action::Bind(var, _) => format!("bind {}", printer.var(*var)),
            Action::Copy { from, to } => {
                format!("copy {} to {}", printer.var(*from), printer.var(*to))
            }
            Action::Unpack { term, parts } => {
                format!("{} is <<( {} )>>", printer.var(*term), printer.slots(*parts)?)
            }
        };
        let expected = step.cost(self.cx, bound, rows).rows;
        let label = if self.traversed.contains(step.number) {
            format!("{TRAVERSED}{label}")
        } else {
            label
        };
        self.add(step.number, depth, label, expected)?;
        match &step.action {
            Action::Provider(provider) => provider.branches().iter().try_for_each(|branch| {
                self.join(branch, depth + 1, &(bound & &step.mentions), rows, &step.mentions)
            })?,
            Action::Union(branches) => branches
                .iter()
                .try_for_each(|branch| self.join(branch, depth + 1, bound, rows, needed))?,
            Action::Correlated { pattern, .. } | Action::Part { join: pattern, .. } => {
                self.join(pattern, depth + 1, &(bound & &pattern.mentions), rows, &step.mentions)?
            }
            Action::Subquery(subquery) => {
                let pushed = bound & &subquery.pushable;
                let rows = if pushed.is_empty() { 1.0 } else { rows };
                self.node(&subquery.node, depth + 1, &pushed, rows, &step.mentions)?;
            }
            _ => {}
        }
        Ok(expected.max(1.0))
    }
}

#[cfg(test)]
mod tests {
    use crate::data::site::Site;
    use crate::testing::{Memory, run, with_plan};

    #[test]
    fn a_plan_that_has_not_run_shows_the_expected_access() {
        let facts = Memory::default();
        let last_line = |query| {
            let explain = with_plan(&facts, query, Some(Site::View), async |cx, plan| {
                super::explain(cx, &plan).await
            });
            run(explain)
                .unwrap()
                .into_iter()
                .rfind(|line| line.label.contains("<x:p>"))
                .unwrap()
                .label
        };
        assert_eq!(last_line("SELECT (COUNT(*) AS ?n) { ?s <x:p> ?o }"), "?s <x:p> ?o # counter");
        assert_eq!(
            last_line("SELECT (COUNT(DISTINCT ?o) AS ?n) { ?s <x:p> ?o }"),
            "?s <x:p> ?o # index scan"
        );
        assert_eq!(
            last_line("SELECT * { ?s a <x:c> ; <x:p> ?o }"),
            "?s <x:p> ?o # adjacency lists"
        );
    }
}
