//! Property paths: a breadth-first search over the product of the graph and the path's automaton,
//! from many origins at once.
//!
//! For `?x :boss+ :ann`, the search starts at :ann, the cheaper end. Each level is one join of the
//! frontier with `?a :boss ?b`, and drops the nodes that the same origin has reached in the same
//! state before. It is chosen for `*`, `+` and `?`. It holds the visited pairs of origin and node
//! for the origins that it walks together, and the origins that it has seen. If the pairs do not
//! fit, it walks fewer origins again, without returning the levels that it has returned before.

use super::distinct::first_rows;
use super::parallel::division::trial_rows;
use super::{parallel, provided};
use crate::context::Cx;
use crate::context::table::Table;
use crate::limits::memory::Held;
use crate::limits::tuning::{PAIRS, WALKS_GROWTH};
use crate::plan::cost::Cost;
use crate::plan::print::Printer;
use crate::plan::provider::RowProvider;
use crate::plan::{Edge, Path, Triple};
use crate::rows::batch::{Batch, Rows, Var};
use crate::rows::bits::Bits;
use crate::rows::keys::KeySet;
use crate::rows::slot::Slot;
use crate::{QueryError, Result};
use async_fn_stream::{TryStreamEmitter, try_fn_stream};
use beam_wire::env::Size;
use futures::stream::{self, StreamExt, TryStreamExt};
use std::collections::BTreeMap;
use std::ops::ControlFlow;

/// Origins are walked together up to one expected pair for so many bytes of the query's memory.
const MEMORY_PER_PAIR: usize = 512;
/// The parts into which origins are divided if their pairs do not fit.
const PARTS: usize = 4;
/// The pairs of several origins may take this fraction of the query's memory.
const SHARED_ONE_IN: usize = 4;
/// The origins that are walked before any morsel are this fraction of the rows in the trial of a
/// join.
const TRIAL_ONE_IN: usize = 4;
/// The origins of a morsel are at most this fraction of a full batch.
const MORSEL_ONE_IN: usize = 8;

impl RowProvider for Path {
    fn cost(&self, cx: Cx<'_>, bound: &Bits, rows: f64) -> Cost {
        self.walk_cost(cx, bound, rows)
    }

    fn label(&self, printer: &Printer<'_>) -> Result<String> {
        Ok(format!("{} {} {}", printer.slot(self.ends[0])?, self.text, printer.slot(self.ends[1])?))
    }

    /// The connected pairs, each once.
    fn rows<'a>(&'a self, cx: Cx<'a>, input: &Table) -> Rows<'a> {
        let keys = input.keys();
        Box::pin(try_fn_stream(move |out| async move {
            let given = self.ends.map(|end| end.is_given(&keys.vars()));
            let walks = |end: usize| {
                KeySet::new(&self.ends[end].var().into_iter().collect()).unseen(&keys).len as f64
            };
            let work = |end| walks(end) * self.fanout(cx, end);
            let from = usize::from(given[1] && (!given[0] || work(1) < work(0)));
            // A constant is connected with itself in any case, the value of a variable only if the
            // graph has it.
            let has_constant = self.ends.iter().any(|end| end.var().is_none())
                || self.witnesses.meets(&keys.vars());
            let is_checked = self.may_be_empty && given[from] && !has_constant;
            let candidates = self.origins(cx, keys, given[from].then_some(from));
            let origins = first_rows(cx, candidates, self.carried(), self.carried());
            let mut pairs = self.pairs(cx, origins, Start { from, is_checked });
            while let Some(batch) = pairs.try_next().await? {
                out.emit(batch).await;
            }
            Ok(())
        }))
    }
}

/// Where walks begin.
#[derive(Clone, Copy)]
struct Start {
    /// The end of the path.
    from: usize,
    /// An origin is connected with itself only if it is a node of the graph.
    is_checked: bool,
}

/// How many origins are walked together. That follows from the pairs which the last ones had.
#[derive(Clone, Copy)]
struct Together(usize);

impl Path {
    /// The pairs of all origins. Once the first walks have shown how many pairs an origin has, the
    /// others become morsels.
    fn pairs<'a>(&'a self, cx: Cx<'a>, mut all_origins: Rows<'a>, start: Start) -> Rows<'a> {
        Box::pin(try_fn_stream(move |out| async move {
            let mut together = Together(WALKS_GROWTH);
            let trial_origins =
                if cx.divides() { trial_rows(cx).div_ceil(TRIAL_ONE_IN) } else { usize::MAX };
            let mut tried = 0;
            let rest = loop {
                let Some(origins) = all_origins.try_next().await? else { return Ok(()) };
                if origins.len <= trial_origins - tried {
                    tried += origins.len;
                    self.walk_all(cx, origins, start, &mut together, &out).await?;
                } else {
                    let own = trial_origins - tried;
                    self.walk_all(cx, origins.slice(0..own), start, &mut together, &out).await?;
                    break origins.slice(own..origins.len);
                }
            };

            let all_origins = stream::iter([Ok(rest)]).chain(all_origins).boxed();
            let mut pairs = self.pairs_by_morsels(cx, all_origins, start, together);
            while let Some(batch) = pairs.try_next().await? {
                out.emit(batch).await;
            }
            Ok(())
        }))
    }

    fn pairs_by_morsels<'a>(
        &'a self,
        cx: Cx<'a>,
        origins: Rows<'a>,
        start: Start,
        together: Together,
    ) -> Rows<'a> {
        // The context goes on learning while the morsels are made, at moments that depend on the
        // threads.
        let after_trial = cx.for_source();
        let origins_max = together.0.min(cx.full_rows().div_ceil(MORSEL_ONE_IN));
        let mut morsels = 0;
        let morsel = move |origins: Batch| -> Rows<'a> {
            morsels += 1;
            let cx = after_trial.for_morsel(f64::from(morsels));
            Box::pin(try_fn_stream(move |out| async move {
                self.walk_all(&cx, origins, start, &mut { together }, &out).await?;
                cx.end_task();
                Ok(())
            }))
        };
        let parts = origins.map_ok(move |batch| batch.into_rows_of(origins_max)).try_flatten();
        parallel::chain(cx, parts.map_ok(morsel).boxed())
    }

    /// Returns the pairs of some origins, which it walks a few at a time.
    async fn walk_all(
        &self,
        cx: Cx<'_>,
        origins: Batch,
        Start { from, is_checked }: Start,
        Together(together): &mut Together,
        out: &TryStreamEmitter<Batch, QueryError>,
    ) -> Result<()> {
        let pairs_wanted = PAIRS.min(cx.resources.memory.max.div_ceil(MEMORY_PER_PAIR));
        let mut next = 0;
        while next < origins.len {
            let some = origins.slice(next..origins.len.min(next + *together));
            next += some.len;
            let walks = some.len;
            let mut found = 1;
            let mut pairs = if is_checked {
                self.walk_from_nodes(cx, some, from)
            } else {
                self.walk(cx, some, from)
            };
            while let Some(batch) = pairs.try_next().await? {
                found += batch.len;
                let ends = [(from, self.origin), (1 - from, self.node)];
                let ends = ends.map(|(end, var)| (self.ends[end], batch.column(var).into_owned()));
                let bound = Slot::bind_all(batch.keep(&self.carried().without(self.origin)), ends);
                if bound.len > 0 {
                    out.emit(bound).await;
                }
            }
            *together =
                (walks * pairs_wanted / found).clamp(1, WALKS_GROWTH * *together).min(PAIRS);
        }
        Ok(())
    }

    /// The variables that stay the same along a walk.
    fn carried(&self) -> Bits {
        self.any.graph.and_then(Slot::var).into_iter().chain([self.origin]).collect()
    }

    /// Where walks begin, with duplicates: at the end that is given, or wherever they can.
    fn origins<'a>(&'a self, cx: Cx<'a>, keys: Batch, given: Option<usize>) -> Rows<'a> {
        if let Some(end) = given {
            let origins = self.ends[end].column(&keys);
            return keys.with(self.origin, origins).into_rows(cx);
        }
        let nodes_of = move |facts: Rows<'a>, node| {
            facts.map_ok(move |batch| renamed(batch, node, self.origin))
        };
        let is_first = |edge: &&Edge| !self.may_be_empty || edge.derived.is_some();
        let all_keys = keys.clone();
        let of_edges = self.edges.iter().filter(is_first).filter_map(move |edge| {
            let [node, _] = self.sides(edge.inverse);
            Some(nodes_of(edge.join(cx, keys.clone(), self.carried().with(node))?, node))
        });
        let sides = self.sides(false).into_iter().filter(|_| self.may_be_empty);
        let of_all = sides.map(move |node| {
            nodes_of(self.join_any(cx, all_keys.clone(), self.carried().with(node)), node)
        });
        stream::iter(of_all.chain(of_edges)).flatten().boxed()
    }

    /// Joins some rows with all facts.
    fn join_any<'a>(&'a self, cx: Cx<'a>, batch: Batch, needed: Bits) -> Rows<'a> {
        join_facts(cx, &self.any, self.any_derived.as_deref(), batch, needed)
    }

    /// The variables of a fact that an edge leads from and to.
    fn sides(&self, inverse: bool) -> [Var; 2] {
        let [subject, _, object] = self.any.all_vars();
        if inverse { [object, subject] } else { [subject, object] }
    }

    /// The origins that are the subject or the object of a fact.
    async fn nodes_among(&self, cx: Cx<'_>, origins: Batch) -> Result<Batch> {
        let (mut is_node, mut missing) = (vec![false; origins.len], origins.len);
        for side in self.sides(false) {
            let rest = origins.rows_where(|row| !is_node[row]);
            let keys = renamed(origins.gather(&rest), self.origin, side).with(self.node, rest);
            let mut facts = self.join_any(cx, keys, Bits::from_iter([self.node]));
            while missing > 0
                && let Some(batch) = facts.try_next().await?
            {
                let is_new = |row: &&u32| !std::mem::replace(&mut is_node[**row as usize], true);
                missing -= batch.column(self.node).iter().filter(is_new).count();
            }
        }
        Ok(origins.filter(|row| is_node[row]))
    }

    /// As [`Path::walk`] for a path that may be empty, but only a node of the graph is connected
    /// with itself. An origin from which the path leads elsewhere is one, so only the others are
    /// looked up.
    fn walk_from_nodes<'a>(&'a self, cx: Cx<'a>, origins: Batch, from: usize) -> Rows<'a> {
        Box::pin(try_fn_stream(move |out| async move {
            let mut nodes = KeySet::new(&self.carried());
            let mut pairs = self.walk(cx, origins.clone(), from);
            let with_themselves = |nodes: Batch| {
                let same = nodes.column(self.origin).into_owned();
                nodes.keep(&self.carried()).with(self.node, same)
            };
            while let Some(batch) = pairs.try_next().await? {
                let [origin, node] =
                    [self.origin, self.node].map(|var| batch.column(var).into_owned());
                let others = batch.filter(|row| origin[row] != node[row]);
                out.emit(with_themselves(nodes.unseen(&others))).await;
                out.emit(others).await;
            }
            let rest = nodes.unseen(&origins);
            if rest.len > 0 {
                out.emit(with_themselves(self.nodes_among(cx, rest).await?)).await;
            }
            Ok(())
        }))
    }

    /// The nodes at the other end, for origins at the end `from`.
    fn walk<'a>(&'a self, cx: Cx<'a>, origins: Batch, from: usize) -> Rows<'a> {
        Box::pin(try_fn_stream(move |out| async move {
            let mut edges: Vec<&Edge> = self.edges.iter().collect();
            edges.sort_by_key(|edge| edge.states[from]);
            cx.work(edges.len()).await;

            // Origins, with the number of their levels that were returned.
            let mut pending = vec![(origins, 0)];
            while let Some((origins, returned_levels)) = pending.pop() {
                let mut walk = Walk {
                    path: self,
                    from,
                    edges: &edges,
                    origins: &origins,
                    returned_levels,
                    visited: BTreeMap::new(),
                    frontiers: BTreeMap::new(),
                    bytes: 0,
                    held: cx.resources.memory.hold("the nodes of a path"),
                };
                if walk.run(cx, &out).await?.is_break() {
                    pending.extend(
                        origins
                            .chunks(origins.len.div_ceil(PARTS))
                            .map(|some| (some, walk.returned_levels)),
                    );
                }
            }
            Ok(())
        }))
    }

    /// The nodes that an edge leads to; none unless it follows a fact.
    fn follow<'a>(
        &'a self,
        cx: Cx<'a>,
        edge: &'a Edge,
        from: usize,
        at: &Batch,
    ) -> Option<Rows<'a>> {
        debug_assert!(edge.except.is_sorted());
        let [here, there] = self.sides(edge.inverse != (from == 1));
        let [_, predicate, _] = self.any.all_vars();
        let facts = edge.join(
            cx,
            renamed(at.clone(), self.node, here),
            self.carried().with(there).with(predicate),
        )?;
        Some(Box::pin(facts.map_ok(move |batch| {
            let predicates = batch.column(predicate).into_owned();
            renamed(
                batch.filter(|row| edge.except.binary_search(&predicates[row]).is_err()),
                there,
                self.node,
            )
        })))
    }
}

impl Edge {
    /// Joins some rows with its facts. None if it stays at its node.
    fn join<'a>(&'a self, cx: Cx<'a>, batch: Batch, needed: Bits) -> Option<Rows<'a>> {
        Some(join_facts(cx, self.triple.as_ref()?, self.derived.as_deref(), batch, needed))
    }
}

/// Joins some rows with a pattern. A provider takes the place of its stated facts.
fn join_facts<'a>(
    cx: Cx<'a>,
    triple: &'a Triple,
    derived: Option<&'a dyn RowProvider>,
    batch: Batch,
    needed: Bits,
) -> Rows<'a> {
    let Some(derived) = derived else { return triple.join(cx, batch, needed) };
    let on = &batch.vars() & &triple.vars();
    provided::join(cx, derived, batch, &on, needed)
}

/// Walks that are under way.
struct Walk<'a> {
    path: &'a Path,
    from: usize,
    /// In the order of the states that they leave.
    edges: &'a [&'a Edge],
    origins: &'a Batch,
    returned_levels: usize,
    /// The memory of `visited`.
    bytes: usize,
    held: Held,
    /// For each state, the pairs that have reached it, and those that have not left it yet.
    visited: BTreeMap<usize, KeySet>,
    frontiers: BTreeMap<usize, Batch>,
}

impl Walk<'_> {
    /// Returns pairs level by level. Breaks if the origins are too many for the memory.
    async fn run(
        &mut self,
        cx: Cx<'_>,
        out: &TryStreamEmitter<Batch, QueryError>,
    ) -> Result<ControlFlow<()>> {
        let nodes = self.origins.column(self.path.origin).into_owned();
        let mut flow =
            self.arrive(cx, self.from, &self.origins.clone().with(self.path.node, nodes)).await?;

        let mut level = 0;
        while flow.is_continue() && !self.frontiers.is_empty() {
            if level == self.returned_levels {
                if let Some(pairs) = self.frontiers.get(&(1 - self.from)) {
                    for batch in pairs.chunks(cx.full_rows()) {
                        out.emit(batch).await;
                    }
                }
                self.returned_levels += 1;
            }
            flow = self.advance(cx).await?;
            level += 1;
        }
        Ok(flow)
    }

    fn has_too_many_pairs(&self, cx: Cx<'_>) -> bool {
        2 * self.bytes > cx.resources.memory.max / SHARED_ONE_IN
            || cx.sizes().is_reached(Size::PathPairBytes, self.bytes)
    }

    /// Replaces the frontiers by those of the next level.
    async fn advance(&mut self, cx: Cx<'_>) -> Result<ControlFlow<()>> {
        for (state, frontier) in std::mem::take(&mut self.frontiers) {
            let mut batches = frontier.into_rows(cx);
            while let Some(batch) = batches.try_next().await? {
                cx.work(batch.len).await;
                for edge in leaving(self.edges, self.from, state) {
                    let Some(mut reached) = self.path.follow(cx, edge, self.from, &batch) else {
                        continue;
                    };
                    while let Some(reached) = reached.try_next().await? {
                        if self.arrive(cx, edge.states[1 - self.from], &reached).await?.is_break() {
                            return Ok(ControlFlow::Break(()));
                        }
                    }
                }
            }
        }
        Ok(ControlFlow::Continue(()))
    }

    /// Adds nodes to a state, and to those that follow without a fact. Only states in which
    /// something happens keep them.
    async fn arrive(&mut self, cx: Cx<'_>, state: usize, nodes: &Batch) -> Result<ControlFlow<()>> {
        let mut states = vec![state];
        let mut passed = Bits::from_iter([state]);
        while let Some(state) = states.pop() {
            let leaving = leaving(self.edges, self.from, state);
            for next in leaving
                .iter()
                .filter(|edge| edge.triple.is_none())
                .map(|edge| edge.states[1 - self.from])
            {
                if !passed.contains(next) {
                    passed.insert(next);
                    states.push(next);
                }
            }
            if state == 1 - self.from || leaving.iter().any(|edge| edge.triple.is_some()) {
                let vars = self.path.carried().with(self.path.node);
                let visited = self.visited.entry(state).or_insert_with(|| KeySet::new(&vars));
                let before = visited.bytes();
                let new = visited.unseen(nodes);
                self.bytes += visited.bytes() - before;
                if self.origins.len > 1 && self.has_too_many_pairs(cx) {
                    return Ok(ControlFlow::Break(()));
                }
                self.held.resize(2 * self.bytes)?;
                if new.len > 0 {
                    self.frontiers.entry(state).or_default().append(new);
                }
            }
            cx.work(nodes.len / 4 + leaving.len() / 8).await;
        }
        Ok(ControlFlow::Continue(()))
    }
}

/// The edges that leave a state, of those that are sorted by the end `from`.
fn leaving<'a>(edges: &'a [&'a Edge], from: usize, state: usize) -> &'a [&'a Edge] {
    let rest = &edges[edges.partition_point(|edge| edge.states[from] < state)..];
    &rest[..rest.partition_point(|edge| edge.states[from] == state)]
}

fn renamed(mut batch: Batch, from: Var, to: Var) -> Batch {
    batch.columns.iter_mut().filter(|(var, _)| *var == from).for_each(|(var, _)| *var = to);
    Batch::of_columns(batch.len, batch.columns)
}
