//! Measures operators, and lists a plan for people.

use super::Result;
use super::batch::{Rows, Var};
use super::bits::Bits;
use super::compile::Compiled;
use super::context::{Context, Cx, lock};
use super::fragment::Star;
use super::plan::{Action, Join, Mode, Modifier, Node, Slot, Step, Triple};
use super::terms::decode;
use super::traversal::expected_steps;
use crate::QueryError;
use crate::meter::Meter;
use async_fn_stream::try_fn_stream;
use beam_wire::message::query::add_traffic;
use beam_wire::message::query::{Operator, Wanted};
use foldhash::HashMap;
use futures::TryStreamExt;
use std::sync::Mutex;
use tokio::time::Instant;

/// The number of the operator that reads statistics, and the terms of the result.
const RESULT: usize = 0;

/// The work of one estimate, in nanoseconds.
const ESTIMATE_STEPS: usize = 64;

/// A plan is sent in one frame.
const PLAN_BYTES_MAX: usize = 16 << 20;

const TRAVERSED: &str = "traversed: ";

/// By the numbers of operators.
#[derive(Default)]
pub struct Measurements {
    operators: Mutex<HashMap<usize, Measured>>,
    /// The one that is at work.
    current: Mutex<usize>,
    /// The steps for which a traversal was made.
    traversed: Mutex<Bits>,
}

#[derive(Clone, Default)]
struct Measured {
    /// How many operators had begun before.
    began: usize,
    /// The step in whose fragment it ran.
    fragment: Option<usize>,
    operator: Operator,
}

impl Measurements {
    fn update(&self, number: usize, change: impl FnOnce(&mut Measured)) {
        let mut operators = lock(&self.operators);
        let began = operators.len();
        change(operators.entry(number).or_insert_with(|| Measured { began, ..Measured::default() }));
    }
}

impl<'a> Context<'a> {
    pub fn measure(&'a self, number: usize, mut rows: Rows<'a>) -> Rows<'a> {
        if self.options.wanted != Wanted::Analysis {
            return rows;
        }
        self.measurements.update(number, |_| ());
        Box::pin(try_fn_stream(move |out| async move {
            loop {
                let (began, consumer) = (self.options.env.now(), self.switch_to(number));
                let batch = rows.try_next().await?;
                self.switch_to(consumer);
                self.measurements.update(number, |Measured { operator, .. }| {
                    operator.time += self.options.env.now() - began;
                    operator.rows += batch.as_ref().map_or(0, |batch| batch.len as u64);
                });
                let Some(batch) = batch else { return Ok(()) };
                out.emit(batch).await;
            }
        }))
    }

    pub fn note_fragment(&self, step: usize, of: usize) {
        if self.options.wanted == Wanted::Analysis {
            self.measurements.update(of, |_| ());
            self.measurements.update(step, |measured| measured.fragment = Some(of));
        }
    }

    pub fn note_traversal(&self, steps: &Bits) {
        *lock(&self.measurements.traversed) |= steps;
    }

    /// Charges the calls so far to the operator that was at work, and returns that.
    fn switch_to(&self, number: usize) -> usize {
        let previous = std::mem::replace(&mut *lock(&self.measurements.current), number);
        for traffic in self.data.fragments().map(|views| views.take_traffic()).unwrap_or_default() {
            self.measurements.update(previous, |measured| add_traffic(&mut measured.operator.traffic, traffic));
        }
        previous
    }

    /// A pattern in SPARQL.
    pub fn pattern_text(&self, triple: &Triple, name: &dyn Fn(Var) -> String) -> Result<String> {
        let text = self.slots_text(&triple.slots, name)?;
        match triple.graph {
            Some(graph) => Ok(format!("GRAPH {} {{ {text} }}", self.slots_text(&[graph], name)?)),
            None => Ok(text),
        }
    }

    fn slots_text(&self, slots: &[Slot], name: &dyn Fn(Var) -> String) -> Result<String> {
        let text = |slot: &Slot| match *slot {
            Slot::Var(var) => Ok(format!("?{}", name(var))),
            Slot::Constant(id) => {
                let mut encoded =
                    self.ids.with_encoded(|terms| terms.get(&id).map(|text| text.to_vec())).unwrap_or_default();
                self.ids.term_id(id)?.encode_inline(&mut encoded);
                Ok(decode(&encoded)?.to_string())
            }
        };
        Ok(slots.iter().map(text).collect::<Result<Vec<_>>>()?.join(" "))
    }
}

/// The steps of a join are listed in the order in which they first ran, or else in the expected one.
pub async fn explain(cx: Cx<'_>, compiled: &Compiled, rows: u64, began: Instant) -> Result<Vec<Operator>> {
    if cx.options.wanted == Wanted::Analysis {
        cx.switch_to(RESULT);
        let time = cx.options.env.now() - began;
        cx.measurements.update(RESULT, |result| (result.operator.rows, result.operator.time) = (rows, time));
    }
    let place = if cx.data.dictionary().is_some() { "in a view" } else { "at the api node" };
    let list = |meter: &Meter<'_>| {
        let measured = lock(&cx.measurements.operators).clone();
        let traversed = lock(&cx.measurements.traversed).clone();
        let mut list = List { cx, meter, names: &compiled.names, measured, traversed, operators: Vec::new() };
        cx.effort.renew();
        list.add(RESULT, 0, format!("result, computed {place}"), compiled.root.cost(cx, &Bits::default(), 1.0).rows)?;
        list.node(&compiled.root, 1, &Bits::default(), 1.0)?;
        Ok(list.operators)
    };
    cx.meter("the lines of its plan").run(list).await
}

struct List<'a> {
    cx: Cx<'a>,
    meter: &'a Meter<'a>,
    names: &'a [String],
    measured: HashMap<usize, Measured>,
    traversed: Bits,
    operators: Vec<Operator>,
}

impl List<'_> {
    fn add(&mut self, number: usize, depth: u32, label: String, estimate: f64) -> Result<()> {
        let bytes = size_of::<Operator>() + label.len();
        self.meter.take(bytes)?;
        self.meter.spend(bytes + ESTIMATE_STEPS * self.cx.effort.renew())?;
        if self.meter.reserved() > PLAN_BYTES_MAX {
            return Err(QueryError::Limit(format!(
                "its plan is longer than {} MiB; explain a part of it",
                PLAN_BYTES_MAX >> 20
            )));
        }
        let measured = self.measured.get(&number).cloned().unwrap_or_default().operator;
        self.operators.push(Operator { depth, label, estimate: estimate.ceil() as u64, ..measured });
        Ok(())
    }

    fn name(&self, var: Var) -> String {
        Some(self.names[var].clone()).filter(|name| !name.is_empty()).unwrap_or_else(|| format!("_{var}"))
    }

    fn vars(&self, vars: impl Iterator<Item = Var>) -> String {
        vars.map(|var| format!(" ?{}", self.name(var))).collect()
    }

    fn node(&mut self, node: &Node, depth: u32, bound: &Bits, rows: f64) -> Result<()> {
        let (number, input, modifier) = match node {
            Node::Join(join) => return self.join(join, depth, bound, rows),
            Node::Modified { number, input, modifier } => (*number, input, modifier),
        };
        let label = match modifier {
            Modifier::Group(group) if group.keys.is_empty() => "aggregate".into(),
            Modifier::Group(group) => format!("group by{}", self.vars(group.keys.iter())),
            Modifier::Distinct { .. } => "distinct".into(),
            Modifier::Sort(sort) if sort.keys.is_empty() => "sort by term ids".into(),
            Modifier::Sort(sort) => format!("sort by{}", self.vars(sort.keys.iter().map(|(var, _)| *var))),
            Modifier::Slice { skip: 0, take } => format!("limit {take}"),
            Modifier::Slice { skip, take: usize::MAX } => format!("offset {skip}"),
            Modifier::Slice { skip, take } => format!("offset {skip} limit {take}"),
            Modifier::Construct { .. } => "construct".into(),
            Modifier::Describe { .. } => "describe".into(),
        };
        self.add(number, depth, label, node.cost(self.cx, bound, rows).rows)?;
        self.node(input, depth + 1, bound, rows)
    }

    fn join(&mut self, join: &Join, mut depth: u32, bound: &Bits, mut rows: f64) -> Result<()> {
        if join.steps.len() != 1 {
            self.add(join.number, depth, "join".into(), join.cost(self.cx, bound, rows).rows)?;
            depth += 1;
        }
        let (mut pending, mut bound) = (join.all(), bound.clone());
        while !pending.is_empty() {
            let measured = |i: usize| self.measured.get(&join.steps[i].number);
            let (first, others) = match pending.iter().filter_map(|i| Some((measured(i)?.began, i))).min() {
                Some((_, first)) => {
                    let is_part =
                        |i: &usize| measured(*i).is_some_and(|m| m.fragment == Some(join.steps[first].number));
                    (first, pending.iter().filter(is_part).collect())
                }
                None => {
                    let first = join.choose(self.cx, &pending, &bound, rows);
                    if !self.traversed.contains(join.steps[first].number) {
                        self.traversed |= &expected_steps(self.cx, join, first, &pending, &bound, rows)?;
                    }
                    let star = Star::around(self.cx, join, first, &pending, &bound)?;
                    let star = star.filter(|_| !self.traversed.contains(join.steps[first].number));
                    (first, star.map(|star| star.steps.without(first)).unwrap_or_default())
                }
            };
            let (line, others): (_, Bits) = (self.operators.len(), others);
            for i in std::iter::once(first).chain(others.iter()) {
                rows = self.step(&join.steps[i], depth, &bound, rows)?;
                pending = pending.without(i);
                bound |= &join.steps[i].binds;
            }
            if !others.is_empty() {
                let labels =
                    Vec::from_iter(self.operators[line..].iter().map(|part| part.label.trim_start_matches(TRAVERSED)));
                let label = format!("in views: {}", labels.join("\n"));
                self.operators.truncate(line);
                self.add(join.steps[first].number, depth, label, rows)?;
            }
        }
        Ok(())
    }

    /// Returns the rows that are expected of it.
    fn step(&mut self, step: &Step, depth: u32, bound: &Bits, rows: f64) -> Result<f64> {
        let text = |slots: &[Slot]| self.cx.slots_text(slots, &|var| self.name(var));
        let label = match &step.action {
            Action::Triple(triple) => self.cx.pattern_text(triple, &|var| self.name(var))?,
            Action::Path(path) => format!("{} {} {}", text(&path.ends[..1])?, path.text, text(&path.ends[1..])?),
            Action::Values(_) => format!("values{}", self.vars(step.mentions.iter())),
            Action::Union(_) => "union".into(),
            Action::Subquery(_) => "sub-select".into(),
            Action::Correlated { mode: Mode::Optional, .. } => "optional".into(),
            Action::Correlated { mode: Mode::Exists(false), .. } => "not exists".into(),
            Action::Correlated { .. } => "exists".into(),
            Action::Part { .. } => "part".into(),
            Action::Filter(condition) => format!("filter {}", condition.label),
            Action::Bind(var, _) => format!("bind ?{}", self.name(*var)),
            Action::Copy { from, to } => format!("copy ?{} to ?{}", self.name(*from), self.name(*to)),
            Action::Unpack { term, parts } => format!("?{} is <<( {} )>>", self.name(*term), text(parts)?),
        };
        let expected = step.cost(self.cx, bound, rows).rows;
        let label = if self.traversed.contains(step.number) { format!("{TRAVERSED}{label}") } else { label };
        self.add(step.number, depth, label, expected)?;
        match &step.action {
            Action::Union(branches) => {
                branches.iter().try_for_each(|branch| self.join(branch, depth + 1, bound, rows))?
            }
            Action::Correlated { pattern, .. } | Action::Part { join: pattern, .. } => {
                self.join(pattern, depth + 1, &(bound & &pattern.mentions), rows)?
            }
            Action::Subquery(subquery) => {
                let pushed = bound & &subquery.pushable;
                self.node(&subquery.node, depth + 1, &pushed, if pushed.is_empty() { 1.0 } else { rows })?;
            }
            _ => {}
        }
        Ok(expected.max(1.0))
    }
}
