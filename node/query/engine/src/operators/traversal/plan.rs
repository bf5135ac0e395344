//! Makes an automaton of the pending steps of a join: a state for each variable, and a transition
//! for each pattern.

use super::TRANSITIONS_MAX;
use crate::Result;
use crate::context::Cx;
use crate::plan::{Action, Join, JoinStep, Path, Triple};
use crate::rows::batch::Batch;
use crate::rows::bits::Bits;
use crate::rows::ids::Id;
use crate::rows::slot::Slot;
use beam_wire::env::Size;
use beam_wire::graphs::Graphs;
use beam_wire::message::query::{Transition, Traversal};
use foldhash::HashMap;

/// A traversal finds each key in a page. For so many, that takes as long as the round trip that it
/// saves.
const FACTS_MAX: f64 = 128.0;

/// A step that is expected to read more facts is left to fragments, and so is all that follows it.
fn facts_max(cx: Cx<'_>) -> f64 {
    FACTS_MAX.min(cx.sizes().get(Size::TraversalNodes) as f64 / 2.0)
}

/// A traversal that begins with a step whose facts some rows lack, and its graphs; none unless it
/// is expected to save round trips.
pub fn plan(
    cx: Cx<'_>,
    join: &Join,
    chosen: usize,
    pending: &Bits,
    batch: &Batch,
) -> Result<Option<(Traversal, Graphs)>> {
    if !cx.setup.site.sends_fragments() || cx.has_read_set() || cx.state.traversed.has_ended() {
        return Ok(None);
    }
    let Some(planner) = Planner::of(cx, join, chosen, pending, &batch.vars(), batch.len as f64)?
    else {
        return Ok(None);
    };
    cx.note_traversal(&planner.steps);
    let Planner { graphs, mut transitions, constants: mut nodes, .. } = planner;
    transitions.sort_by_key(|transition| transition.from);
    for (var, column) in &batch.columns {
        if transitions.iter().any(|transition| transition.from == *var as u32) {
            nodes.extend(column.iter().map(|node| (*var as u32, *node)));
        }
    }
    let nodes = nodes
        .into_iter()
        .map(|(state, node)| Ok((state, cx.ids.term_id(node)?)))
        .collect::<Result<_>>()?;
    Ok(Some((Traversal { graph: graphs.ids()[0], transitions, nodes }, graphs)))
}

/// The numbers of the steps that [`plan`] is expected to include.
pub fn expected_steps(
    cx: Cx<'_>,
    join: &Join,
    chosen: usize,
    pending: &Bits,
    bound: &Bits,
    rows: f64,
) -> Result<Bits> {
    Ok(Planner::of(cx, join, chosen, pending, bound, rows)?
        .map(|planner| planner.steps)
        .unwrap_or_default())
}

/// The state of a variable is its number. Other states count down from the highest.
struct Planner<'a> {
    cx: Cx<'a>,
    graphs: Graphs,
    /// The numbers of the steps that it has.
    steps: Bits,
    transitions: Vec<Transition>,
    constants: Vec<(u32, Id)>,
    /// The nodes that are expected in each state of a variable.
    rows: HashMap<u32, f64>,
    /// The lowest of the other states.
    states: u32,
}

/// Where a step is entered.
#[derive(Clone, Copy)]
struct Start {
    /// 0 for its subject, and 1 for its object.
    end: usize,
    /// The facts that it is expected to read then.
    facts: f64,
}

/// Whether every row of the join has a match of a step, so that a node without one need not be
/// followed.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Need {
    Required,
    Optional,
}

impl<'a> Planner<'a> {
    fn of(
        cx: Cx<'a>,
        join: &Join,
        chosen: usize,
        pending: &Bits,
        bound: &Bits,
        rows: f64,
    ) -> Result<Option<Self>> {
        let can_traverse = || {
            cx.setup.site.sends_fragments()
                && !cx.has_read_set()
                && cx.data.fragments().is_some_and(|views| views.can_traverse())
        };
        if rows > facts_max(cx) / 2.0 || !can_traverse() {
            return Ok(None);
        }
        let first = &join.steps[chosen];
        if is_star_without_keys(join, chosen, pending, bound) {
            return Ok(None);
        }
        let property = match &first.action {
            Action::Triple(triple) if pending.iter().count() > 1 => triple.property(),
            Action::Path(path) => {
                path.edges.iter().find_map(|edge| edge.triple.as_ref()?.property())
            }
            _ => None,
        };
        let Some((graphs, _)) = property else {
            return Ok(None);
        };
        let mut reached = bound & &join.mentioned_by(pending);
        let rows = reached.iter().map(|var| (var as u32, rows)).collect();
        let (steps, transitions, constants) = Default::default();
        let mut planner = Planner {
            cx,
            graphs: graphs.clone(),
            steps,
            transitions,
            constants,
            rows,
            states: u32::MAX,
        };
        let Some(start) = planner.start(&first.action, &reached) else { return Ok(None) };
        planner.add(first, start, &mut reached, Need::Required)?;
        planner.join(join, pending.without(chosen), &mut reached, Need::Required)?;
        Ok(Some(planner)
            .filter(|planner| (2..=TRANSITIONS_MAX).contains(&planner.transitions.len())))
    }

    /// Adds the steps that are connected with what is reached, the smallest first.
    fn join(
        &mut self,
        join: &Join,
        mut pending: Bits,
        reached: &mut Bits,
        need: Need,
    ) -> Result<()> {
        while self.transitions.len() < TRANSITIONS_MAX / 2 {
            let connected = || pending.iter().filter(|i| join.steps[*i].mentions.meets(reached));
            let starts =
                connected().filter_map(|i| Some((i, self.start(&join.steps[i].action, reached)?)));
            if let Some((i, start)) = starts.min_by(|(_, a), (_, b)| a.facts.total_cmp(&b.facts)) {
                self.add(&join.steps[i], start, reached, need)?;
                pending = pending.without(i);
                continue;
            }
            let nested = |i: usize| match &join.steps[i].action {
                Action::Union(branches) => Some((i, &branches[..], true)),
                Action::Correlated { pattern, mode, .. } => {
                    Some((i, std::slice::from_ref(pattern), mode.joins()))
                }
                _ => None,
            };
            let Some((i, patterns, binds)) = connected().find_map(nested) else { break };
            let before = reached.clone();
            for pattern in patterns {
                let mut inside = before.clone();
                self.join(pattern, pattern.all(), &mut inside, Need::Optional)?;
                *reached |= if binds { &inside } else { &before };
            }
            pending = pending.without(i);
        }
        Ok(())
    }

    /// Returns where a step is entered, or none if it cannot be traversed, or is too large. Only
    /// the first step may be entered at a constant.
    fn start(&self, action: &Action, reached: &Bits) -> Option<Start> {
        let rows = |end: Slot| match end.var() {
            Some(var) => reached.contains(var).then(|| self.rows[&(var as u32)]),
            None => self.steps.is_empty().then_some(1.0),
        };
        let is_plain =
            |triple: &Triple| triple.property().is_some_and(|(graphs, _)| *graphs == self.graphs);
        let start = match action {
            // By its subject if possible, which has few facts.
            Action::Triple(triple) if is_plain(triple) => (0..2).find_map(|end| {
                let slot = triple.slots[2 * end];
                let fanout = triple.fanout(self.cx, &slot.var().into_iter().collect());
                Some(Start { end, facts: rows(slot)? * fanout })
            }),
            Action::Path(path) if path.edges.iter().any(|edge| edge.derived.is_some()) => None,
            Action::Path(path)
                if path.edges.iter().filter_map(|edge| edge.triple.as_ref()).all(is_plain) =>
            {
                let starts = (0..2).filter_map(|end| {
                    Some(Start { end, facts: rows(path.ends[end])? * path.fanout(self.cx, end) })
                });
                starts.min_by(|a, b| a.facts.total_cmp(&b.facts))
            }
            _ => None,
        };
        start.filter(|start| start.facts <= facts_max(self.cx))
    }

    fn add(
        &mut self,
        step: &JoinStep,
        Start { end, facts }: Start,
        reached: &mut Bits,
        need: Need,
    ) -> Result<()> {
        let action = &step.action;
        self.steps.insert(step.number);
        let ends = match action {
            Action::Triple(triple) => [triple.slots[0], triple.slots[2]],
            Action::Path(path) => path.ends,
            _ => unreachable!("other steps have no start"),
        };
        let from = match ends[end] {
            Slot::Var(var) => var as u32,
            Slot::Constant(node) => {
                self.states -= 1;
                self.constants.push((self.states, node));
                self.states
            }
        };
        let to = ends[1 - end].var().filter(|var| !reached.contains(*var));
        if let Some(var) = to {
            reached.insert(var);
            *self.rows.entry(var as u32).or_default() += facts.max(1.0);
        }
        let to = to.map(|var| var as u32);
        match (action, ends[1 - end]) {
            (Action::Path(path), _) => self.path(path, end, from, to),
            (Action::Triple(triple), Slot::Constant(other)) if need == Need::Required => {
                self.rows.entry(from).and_modify(|rows| *rows = rows.min(facts.max(1.0)));
                self.transition(from, None, Some(triple), end == 1, Some(other))
            }
            (Action::Triple(triple), _) => self.transition(from, to, Some(triple), end == 1, None),
            _ => unreachable!("other steps have no start"),
        }
    }

    /// Copies the automaton of a path, to be entered at one of its ends.
    fn path(&mut self, path: &Path, end: usize, from: u32, to: Option<u32>) -> Result<()> {
        self.states -=
            1 + path.edges.iter().flat_map(|edge| edge.states).fold(1, usize::max) as u32;
        let first = self.states;
        let state = |own: usize| first + own as u32;
        self.transition(from, Some(state(end)), None, false, None)?;
        for edge in &path.edges {
            let [from, to] = [end, 1 - end].map(|end| state(edge.states[end]));
            self.transition(
                from,
                Some(to),
                edge.triple.as_ref(),
                edge.inverse != (end == 1),
                None,
            )?;
        }
        self.transition(state(1 - end), to, None, false, None)
    }

    fn transition(
        &mut self,
        from: u32,
        to: Option<u32>,
        by: Option<&Triple>,
        inverse: bool,
        required: Option<Id>,
    ) -> Result<()> {
        let term = |id: Option<Id>| id.map(|id| self.cx.ids.term_id(id)).transpose();
        let predicate = term(by.and_then(Triple::property).map(|(_, id)| id))?;
        let required = term(required)?;
        self.transitions.push(Transition { from, to, predicate, inverse, required });
        Ok(())
    }
}

/// The patterns of one unknown subject are one request as a fragment, and only the finished rows
/// come back.
fn is_star_without_keys(join: &Join, chosen: usize, pending: &Bits, bound: &Bits) -> bool {
    let subject = |step: &JoinStep| step.triple().map(|triple| triple.slots[0]);
    let Some(centre) = subject(&join.steps[chosen]) else { return false };
    let mut patterns = pending.iter().map(|i| &join.steps[i]).filter(|step| !step.is_expression());
    !centre.is_given(bound) && patterns.all(|step| subject(step) == Some(centre))
}
