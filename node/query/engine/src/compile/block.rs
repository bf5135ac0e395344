//! The steps of a pattern, and the conditions under which they may be reordered and given bindings
//! from outside.
//!
//! A variable that every row binds may be bound early, by anything: the rows that remain agree on
//! it. But FILTER, BIND, OPTIONAL and MINUS notice whether one of the others is bound. So they run
//! after the earlier steps that mention it, and the pattern is *sensitive* to it: it is hidden from
//! the pattern, and compared afterwards.
//!
//! A *volatile* step, such as `BIND(UUID() AS ?id)`, must run once for each solution of the steps
//! before it. So it follows all of these, and no later step that multiplies rows may overtake it.
//! If its pattern is joined with another one, the pattern becomes a subquery that [runs
//! once](Runs).

use super::Compiler;
use super::definitions::Definition;
use super::formulas::Constant;
use super::templates::Reruns;
use crate::context::experience::JoinId;
use crate::context::join_cache::Runs;
use crate::plan::{Action, Consumer, Join, JoinStep, Modifier, Node, Role, Subquery};
use crate::rows::batch::Var;
use crate::rows::bits::Bits;
use std::collections::BTreeMap;
use std::ops::Range;

/// The left side of a join becomes a subquery at most once for so many steps that a join may have:
/// 32 times in a query.
const STEPS_PER_NESTED_JOIN: usize = 8;

/// The work of comparing two small sets of variables, in nanoseconds.
const COMPARISON_STEPS: usize = 10;

/// The steps of a pattern, and what is known of its rows.
#[derive(Default)]
pub struct Block {
    pub steps: Vec<JoinStep>,
    /// Variables that every row binds, and those that some may.
    pub certain: Bits,
    pub maybe: Bits,
    /// The variables that would change its rows if they were bound before it.
    pub sensitive: Bits,
    /// Each row comes from a fact of the current graph.
    pub reads_graph: bool,
    /// The block has other rows each time that it runs, as with RAND.
    pub volatile: bool,
    /// The variables to which BIND or VALUES gives the same term in all rows.
    pub constants: BTreeMap<Var, Constant>,
    /// The variables that BIND has computed from one which every row binds.
    pub definitions: BTreeMap<Var, Definition>,
}

impl Block {
    pub fn mentions(&self) -> Bits {
        mentions_of(&self.steps)
    }

    /// Whether a hint may bind a variable before the steps that do.
    pub fn may_bind_early(&self, var: Var) -> bool {
        let is_origin = || self.definitions.values().any(|definition| definition.var == var);
        (self.certain.contains(var) || is_origin()) && !self.sensitive.contains(var)
    }

    /// What is known of its rows, without its steps.
    pub fn outline(&self) -> Block {
        let [certain, maybe, sensitive] =
            [&self.certain, &self.maybe, &self.sensitive].map(Bits::clone);
        Block {
            steps: Vec::new(),
            constants: BTreeMap::new(),
            definitions: BTreeMap::new(),
            certain,
            maybe,
            sensitive,
            ..*self
        }
    }

    /// Joins a block, if neither is sensitive to what the other binds.
    pub fn append(&mut self, other: Block) {
        let first = self.steps.len();
        let moved = |step: JoinStep| JoinStep {
            after: step.after.iter().map(|i| first + i).collect(),
            ..step
        };
        self.steps.extend(other.steps.into_iter().map(moved));
        self.certain |= &other.certain;
        self.maybe |= &other.maybe;
        self.sensitive |= &other.sensitive;
        self.reads_graph |= other.reads_graph;
        self.volatile |= other.volatile;
        self.constants.extend(other.constants);
        self.definitions.extend(other.definitions);
    }
}

impl Compiler<'_> {
    pub(super) fn step(&mut self, action: Action, mentions: Bits, binds: Bits) -> JoinStep {
        // The factor pays for `needs` and `after`, which are set later and are no larger.
        self.owe(size_of::<JoinStep>() + 2 * (mentions.heap_bytes() + binds.heap_bytes()));
        JoinStep {
            number: self.number(),
            action,
            mentions,
            binds,
            needs: Bits::default(),
            after: Bits::default(),
            is_hint: false,
        }
    }

    /// Adds a step that binds these variables in every row.
    pub(super) fn add(&mut self, block: &mut Block, action: Action, vars: Bits) {
        block.certain |= &vars;
        block.maybe |= &vars;
        block.steps.push(self.step(action, &vars | &self.each_graph, vars));
    }

    /// Adds a step that notices which of the variables that it `reads` are bound.
    pub(super) fn add_dependent(
        &mut self,
        block: &mut Block,
        action: Action,
        reads: &Bits,
        binds: Bits,
    ) {
        let mut step = self.step(action, reads | &binds, binds);
        let uncertain = &(&step.mentions - &block.certain) - &self.each_graph;
        step.needs = reads & &block.certain;
        if !uncertain.is_empty() {
            let recent = self.recent(block.steps.len());
            self.owed_steps += recent.len() * (COMPARISON_STEPS + uncertain.heap_bytes());
            step.after = recent.filter(|i| block.steps[*i].mentions.meets(&uncertain)).collect();
        }
        if step.is_volatile() {
            step.after = self.recent(block.steps.len()).collect();
            block.volatile = true;
        } else if block.volatile
            && matches!(step.action, Action::Correlated { mode, .. } if mode.joins())
        {
            step.after |=
                &self.recent(block.steps.len()).filter(|i| block.steps[*i].is_volatile()).collect();
        }
        block.sensitive |= &(reads & &uncertain);
        block.forget_functions(&step.binds);
        block.maybe |= &step.binds;
        block.steps.push(step);
    }

    /// The steps before a position that another may have to name in order to follow them. Earlier
    /// ones are in earlier [parts](super::parts).
    pub(super) fn recent(&self, position: usize) -> Range<usize> {
        position.saturating_sub(self.cx.options.join_steps_max)..position
    }

    /// Joins two blocks.
    ///
    /// If the left one is sensitive to the right one, it becomes a subquery, so that either may run
    /// first. A long group could nest a plan without bound that way. So after some times the right
    /// one simply follows the left one.
    pub(super) fn join_blocks(&mut self, mut left: Block, right: Block) -> Block {
        let mut must_follow = false;
        if left.volatile || !self.hidden(&left, &right.maybe).is_empty() {
            must_follow =
                self.nested_joins >= self.cx.options.join_steps_max / STEPS_PER_NESTED_JOIN;
            if !must_follow {
                self.nested_joins += 1;
                left = self.embed(left, &right.maybe);
            }
        }
        let right = self.embed(right, &left.maybe);
        let first = left.steps.len();
        if left.volatile {
            // A hint for one of these variables would multiply the rows before the volatile step.
            left.sensitive |= &right.maybe;
        }
        if must_follow {
            self.append_after(&mut left, right);
        } else {
            left.append(right);
        }
        self.owed_steps += (left.steps.len() - first) * self.recent(left.steps.len()).len();
        left
    }

    /// Joins a block whose steps follow all steps so far.
    pub(super) fn append_after(&self, block: &mut Block, later: Block) {
        let first = block.steps.len();
        let before: Bits = self.recent(first).collect();
        block.append(later);
        block.steps[first..].iter_mut().for_each(|step| step.after |= &before);
    }

    /// A block with the same rows, even if the variables `outside` are bound before it, and however
    /// often it runs.
    pub(super) fn embed(&mut self, mut block: Block, outside: &Bits) -> Block {
        if block.volatile {
            block = self.sealed(block, &Bits::default(), |_, node| node);
        }
        let hidden = self.hidden(&block, outside);
        if hidden.is_empty() { block } else { self.hide(block, &hidden, Role::Plain) }
    }

    /// Returns the variables outside that would change the rows of a block if they were bound
    /// before it.
    pub(super) fn hidden(&self, block: &Block, outside: &Bits) -> Bits {
        &(&block.sensitive & outside) - &self.outer.certain
    }

    /// A block that runs without some variables. It is not volatile.
    pub(super) fn hide(&mut self, block: Block, hidden: &Bits, role: Role) -> Block {
        let block = self.with_outer_terms(block, hidden);
        let outline = Block { sensitive: &block.sensitive - hidden, ..block.outline() };
        let forced = &outline.sensitive | &self.each_graph;
        let node = Box::new(Node::Join(self.join(block)));
        let pushable = &(&outline.certain - hidden) | &forced;
        self.subquery(outline, Subquery { node, pushable, forced, role, runs: Runs::AsNeeded })
    }

    /// A block with a modifier, which allows that the `pushable` variables are bound below it.
    pub(super) fn sealed(
        &mut self,
        mut block: Block,
        pushable: &Bits,
        modify: impl FnOnce(&mut Self, Node) -> Node,
    ) -> Block {
        let mut runs = Runs::AsNeeded;
        let mut allowed = pushable & &block.certain;
        if block.volatile {
            let outer_row = self.outer_row();
            block.sensitive |= &outer_row.into_iter().collect();
            runs = if outer_row.is_some() { Runs::OnceForEachOuterRow } else { Runs::Once };
            allowed = Bits::default();
        } else if let [JoinStep { action: Action::Subquery(below), .. }] = &block.steps[..] {
            runs = below.runs;
            allowed = if matches!(below.role, Role::EachKey) {
                Bits::default()
            } else {
                &allowed & &below.pushable
            };
        }

        // Inside of EXISTS, an outer variable is a constant also where it cannot be pushed, as
        // below a LIMIT. The block then runs for each outer row by itself, and is sensitive to that
        // variable.
        let outer = &self.outer.maybe | &self.outer_constants();
        let correlated =
            if outer.is_empty() { outer } else { &outer & &(&block.mentions() | &block.sensitive) };
        let is_for_each_key = !self.each_graph.is_empty() || !correlated.is_subset(&allowed);
        let sensitive = if is_for_each_key { correlated } else { &correlated & &block.sensitive };
        let forced = &self.each_graph | &sensitive;
        let pushable =
            if is_for_each_key { forced.clone() } else { &(&allowed - &block.sensitive) | &forced };
        let role = if is_for_each_key { Role::EachKey } else { Role::Plain };

        let outline = Block { sensitive, volatile: false, ..block.outline() };
        let input = self.node(block);
        let node = Box::new(modify(self, input));
        let is_sliced = matches!(*node, Node::Modified { modifier: Modifier::Slice { .. }, .. });
        if is_sliced && outline.sensitive.is_empty() {
            runs = Runs::Once;
        }
        match runs {
            Runs::AsNeeded if is_sliced => self.reruns = Reruns::Differ,
            Runs::AsNeeded => {}
            Runs::Once | Runs::OnceForEachOuterRow => {
                self.reruns = self.reruns.max(Reruns::AgreeIfSettled)
            }
        }
        self.subquery(outline, Subquery { node, pushable, forced, role, runs })
    }

    fn subquery(&mut self, outline: Block, subquery: Subquery) -> Block {
        let mentions = &outline.maybe | &subquery.forced;
        let mut step = self.step(Action::Subquery(subquery), mentions, outline.maybe.clone());
        step.needs = self.each_graph.clone();
        Block { steps: vec![step], ..outline }
    }

    pub(super) fn join(&mut self, mut block: Block) -> Join {
        self.order_observers(&mut block.steps);
        self.fix_predicates(&mut block.steps);
        let steps = self.in_parts(block.steps);
        self.join_of(steps)
    }

    pub(super) fn join_of(&mut self, mut steps: Vec<JoinStep>) -> Join {
        let mentions = mentions_of(&steps);
        self.owe(size_of::<Join>() + mentions.heap_bytes());
        steps.shrink_to_fit();
        let has_observer =
            !self.observers.is_empty() && steps.iter().any(|step| self.has_observer(step));
        Join {
            number: self.number(),
            mentions,
            is_volatile: steps.iter().any(JoinStep::is_volatile),
            steps,
            releases: false,
            consumer: Consumer::Any,
            is_set: false,
            has_observer,
            is_part: false,
            nearest: Vec::new(),
            id: JoinId::new(),
        }
    }

    /// The operator for a block. If the block is one subquery, the input bindings may have only
    /// that subquery's pushable variables.
    pub(super) fn node(&mut self, mut block: Block) -> Node {
        if let [
            JoinStep {
                action: Action::Subquery(Subquery { role: Role::Plain | Role::EachKey, .. }),
                ..
            },
        ] = &block.steps[..]
            && let Some(JoinStep { action: Action::Subquery(only), .. }) = block.steps.pop()
        {
            return *only.node;
        }
        Node::Join(self.join(block))
    }
}

fn mentions_of(steps: &[JoinStep]) -> Bits {
    let mut all = Bits::default();
    steps.iter().for_each(|step| all |= &step.mentions);
    all
}
