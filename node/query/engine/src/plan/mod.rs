//! The plan of a query: a tree of [`Node`]s, whose joins have no order yet.

pub mod access;
pub mod cost;
pub mod expression;
pub mod nearest;
pub mod partitioned;
pub mod print;
pub mod provider;
mod sets;
pub mod split;
mod walk;

use crate::context::experience::JoinId;
use crate::context::join_cache::{IndexKey, Runs};
use crate::rows::batch::{Var, WEIGHT};
use crate::rows::bits::Bits;
use crate::rows::ids::Id;
use crate::rows::slot::Slot;
use crate::rows::values::IdRanges;
use beam_functions::Aggregate;
use beam_wire::graphs::Graphs;
use expression::{Expression, FilterText};
use nearest::Nearest;
use partitioned::Partitioned;
use provider::RowProvider;
use std::cmp::Ordering;

/// Each branch has a copy of its consumer.
const CONSUMED_BRANCHES_MAX: usize = 8;

/// Turns input bindings into rows.
pub enum Node {
    Join(Join),
    Modified { number: usize, input: Box<Node>, modifier: Modifier },
}

/// An operator whose result depends on all rows of its input together.
pub enum Modifier {
    Group(Group),
    /// `ordered`: the order of the input is kept.
    Distinct {
        vars: Bits,
        ordered: bool,
    },
    Sort(Sort),
    Slice {
        skip: usize,
        take: usize,
    },
    /// A row of `fact` for each row and template. Both have three places, or a fourth for the
    /// graph.
    Construct {
        templates: Vec<Vec<Slot>>,
        fact: Vec<Var>,
    },
    /// The facts about the values of variables, and about the blank nodes in these facts.
    Describe {
        vars: Bits,
        facts: Triple,
        /// The same follows from the objects of facts to their subjects.
        adds_incoming: bool,
    },
    /// Rows for templates, each of which has only the variables of one of these
    /// [groups](crate::operators::templates).
    Templates(Templates),
    /// The input may run in each partition by itself.
    Partitioned(Box<Partitioned>),
}

pub struct Templates {
    /// No group is a part of another.
    pub groups: Vec<Bits>,
    /// The input has sub-selects that must keep their rows for a second run.
    pub settles: bool,
}

pub struct Group {
    pub keys: Bits,
    pub aggregates: Vec<Aggregation>,
    /// The group has SAMPLE or GROUP_CONCAT, and its input has no order.
    pub depends_on_order: bool,
}

pub struct Aggregation {
    pub function: Function,
    /// The argument of the aggregate; none for `*`.
    pub argument: Option<Expression>,
    /// Where this variable is bound, it replaces the argument: a view has
    /// [aggregated](crate::operators::fragment) several rows.
    pub partial: Option<Var>,
    /// Rows that agree in these variables count once.
    pub distinct: Option<Bits>,
    pub result: Var,
}

pub enum Function {
    Count,
    Sample,
    Other(Aggregate),
}

#[derive(Clone)]
pub struct Sort {
    /// True for descending.
    pub keys: Vec<(Var, bool)>,
    /// No more rows are needed.
    pub limit: usize,
    /// Rows with equal keys are sorted by the ids of all their terms.
    pub breaks_ties: bool,
}

/// Steps that may run in any order in which each is [ready](JoinStep::is_ready).
pub struct Join {
    pub number: usize,
    pub steps: Vec<JoinStep>,
    pub mentions: Bits,
    /// Nothing above it holds ids from one batch to the next.
    pub releases: bool,
    /// One of its steps [is volatile](JoinStep::is_volatile).
    pub is_volatile: bool,
    pub consumer: Consumer,
    /// What reads its rows ignores how often each comes, so it may [leave rows
    /// out](crate::operators::sets), or repeat them.
    pub is_set: bool,
    /// The join has SERVICE or a search, whose effect depends on the bindings that it gets.
    pub has_observer: bool,
    /// The join is one of very many [parts](Action::Part), so it takes the most promising step
    /// without planning ahead.
    pub is_part: bool,
    /// The ways in which a spatial index can find its first rows for the sort above it.
    pub nearest: Vec<Nearest>,
    pub id: JoinId,
}

/// What reads the rows of a join, as far as its steps can do some of that work early.
#[derive(Clone)]
pub enum Consumer {
    Any,
    /// Only the first rows in this order are needed.
    Top(Sort),
    /// Any rows will do.
    Slice {
        skip: usize,
        take: usize,
    },
    /// The first rows may be enough.
    First,
    /// So many distinct rows are enough.
    Distinct {
        limit: usize,
    },
    /// [Templates](crate::operators::templates) with these groups of variables. They stop reading
    /// once the rows are a product.
    Templates(Vec<Bits>),
    Group {
        partials: Vec<Partial>,
        /// The variables that its keys and its other aggregates read.
        others: Bits,
        /// The group has other aggregates than MIN and MAX.
        counts_rows: bool,
    },
}

/// An aggregate of which views can compute parts.
#[derive(Clone)]
pub struct Partial {
    /// See [`Aggregation::partial`].
    pub var: Var,
    pub call: FilterText,
    pub reads: Bits,
}

/// Where a batch is in a join, when its next step has been chosen.
#[derive(Clone, Copy)]
pub struct JoinCursor<'p, 'a> {
    pub join: &'a Join,
    pub chosen: usize,
    /// The chosen step is among them.
    pub pending: &'p Bits,
    pub bound: &'p Bits,
    pub rows: f64,
    /// What is needed after all pending steps, and by what.
    pub needed: &'p Bits,
    pub consumer: &'a Consumer,
}

/// Extends, multiplies or drops each row by itself.
pub struct JoinStep {
    pub number: usize,
    pub action: Action,
    /// The variables that it reads or binds.
    pub mentions: Bits,
    /// The variables that the step usually binds.
    pub binds: Bits,
    /// The variables that must be bound before the step.
    pub needs: Bits,
    /// The positions of the steps that must run before.
    pub after: Bits,
    /// The step only binds early what other steps bind anyway, and is left out once they have.
    pub is_hint: bool,
}

pub enum Action {
    Triple(Triple),
    Path(Path),
    Provider(Box<dyn RowProvider>),
    Union(Vec<Join>),
    Subquery(Subquery),
    /// Runs a pattern with the bindings of each row. `tag` numbers them meanwhile.
    Correlated {
        pattern: Join,
        tag: Var,
        mode: Mode,
    },
    /// Some steps of a very long join. `tag` numbers the rows meanwhile.
    Part {
        join: Join,
        tag: Var,
    },
    Filter(Expression),
    Bind(Var, Expression),
    /// Binds early what a later filter compares. It never changes the result.
    Copy {
        from: Var,
        to: Var,
    },
    /// Takes a triple term apart, or puts it together.
    Unpack {
        term: Var,
        parts: [Slot; 3],
    },
}

#[derive(Clone, Copy)]
pub enum Mode {
    Optional,
    /// Joins each row with its matches.
    Lateral,
    /// Keeps the rows that have a match, or those that have none.
    Exists(bool),
    /// Binds whether there is a match.
    BindExists(Var),
}

#[derive(Clone)]
pub struct Triple {
    /// The position of its counts in the statistics.
    pub number: usize,
    pub slots: [Slot; 3],
    /// The slot of the graph; none outside of GRAPH.
    pub graph: Option<Slot>,
    pub graphs: Graphs,
    /// GRAPH names the union, the default graph or the settings.
    pub has_reserved_name: bool,
    /// In a fragment: its object is the centre, and its subject is not. So it is read from the
    /// object space.
    pub is_incoming: bool,
    /// A filter drops the rows with other objects.
    pub objects: Option<IdRanges>,
}

/// A property path as an automaton. State 0 is at its subject, state 1 at its object.
pub struct Path {
    pub text: String,
    pub ends: [Slot; 2],
    pub may_be_empty: bool,
    /// If one of these variables is bound, an end has a term of the row around an EXISTS, and
    /// counts as a constant.
    pub witnesses: Bits,
    pub edges: Vec<Edge>,
    /// Matches all facts. The patterns of all edges have its subject and object.
    pub any: Triple,
    /// The source of those facts, if they are not only the stated ones.
    pub any_derived: Option<Box<dyn RowProvider>>,
    /// Where a walk began, and where it is.
    pub origin: Var,
    pub node: Var,
}

pub struct Edge {
    pub states: [usize; 2],
    /// The pattern of the edge; none if the edge stays at its node.
    pub triple: Option<Triple>,
    /// The source of the triple's facts, if these include inferred ones, or those of a shapes
    /// graph.
    pub derived: Option<Box<dyn RowProvider>>,
    /// The edge leads from the object of a fact to its subject.
    pub inverse: bool,
    /// Predicates that do not count, in ascending order.
    pub except: Vec<Id>,
}

/// Rows that are computed by themselves, and then joined.
pub struct Subquery {
    pub node: Box<Node>,
    /// Variables that it may get as input bindings, and those that it must get if they are bound.
    pub pushable: Bits,
    pub forced: Bits,
    pub role: Role,
    pub runs: Runs,
}

pub enum Role {
    Plain,
    /// The subquery runs for each key by itself.
    EachKey,
    /// The right side of MINUS: rows match only if both bind one of these variables.
    Overlap(Bits),
    /// The subquery lists the named graphs, unless the graph is bound.
    Graphs,
}

impl Node {
    /// Whether it is a join, perhaps sorted, that leaves out no row for a LIMIT and calls nobody.
    /// It can run for many keys at once.
    pub fn has_all_rows_of_join(&self) -> bool {
        match self {
            Node::Join(join) => matches!(join.consumer, Consumer::Any) && !join.has_observer,
            Node::Modified { input, modifier: Modifier::Sort(sort), .. } => {
                sort.limit == usize::MAX
                    && matches!(**input, Node::Join(_))
                    && input.has_all_rows_of_join()
            }
            Node::Modified { .. } => false,
        }
    }

    /// The join that the node is, or whose distinct rows it has, with the variables of those.
    pub fn join_below_distinct(&self) -> Option<(&Join, Option<&Bits>)> {
        match self {
            Node::Join(join) => Some((join, None)),
            Node::Modified { input, modifier: Modifier::Distinct { vars, .. }, .. } => {
                match &**input {
                    Node::Join(join) => Some((join, Some(vars))),
                    Node::Modified { .. } => None,
                }
            }
            Node::Modified { .. } => None,
        }
    }
}

impl Mode {
    /// Whether each row comes back at least once.
    pub fn keeps_rows(self) -> bool {
        matches!(self, Mode::Optional | Mode::BindExists(_))
    }

    /// Whether the rows get the bindings of their matches.
    pub fn joins(self) -> bool {
        matches!(self, Mode::Optional | Mode::Lateral)
    }
}

impl Modifier {
    /// The variables that it needs of its input, if these are needed of it.
    pub fn needs(&self, above: &Bits) -> Bits {
        let above = above.without(WEIGHT);
        match self {
            Modifier::Group(group) => {
                group.aggregates.iter().fold(group.keys.with(WEIGHT), |mut vars, aggregate| {
                    vars |= &aggregate.reads();
                    aggregate.partial.into_iter().for_each(|var| vars.insert(var));
                    vars
                })
            }
            Modifier::Distinct { vars, .. } => vars.with(WEIGHT),
            Modifier::Sort(sort) => &above | &sort.vars().collect(),
            Modifier::Slice { .. } | Modifier::Partitioned(_) => above,
            Modifier::Construct { templates, .. } => {
                templates.iter().flatten().filter_map(|slot| slot.var()).collect()
            }
            Modifier::Templates(_) => above.with(WEIGHT),
            Modifier::Describe { vars, .. } => vars.clone(),
        }
    }
}

impl Group {
    /// The arguments of its aggregates.
    pub fn arguments(&self) -> impl Iterator<Item = &Expression> {
        self.aggregates.iter().filter_map(|aggregation| aggregation.argument.as_ref())
    }

    /// Whether all its aggregates are COUNT.
    pub fn only_counts(&self) -> bool {
        self.aggregates.iter().all(|aggregation| matches!(aggregation.function, Function::Count))
    }

    /// Whether an aggregate has a random argument.
    pub fn is_volatile(&self) -> bool {
        self.arguments().any(|argument| argument.uses.volatile)
    }
}

impl Aggregation {
    pub fn reads(&self) -> Bits {
        self.distinct
            .as_ref()
            .or(self.argument.as_ref().map(|argument| &argument.uses.vars))
            .cloned()
            .unwrap_or_default()
    }
}

impl Function {
    /// For MIN and MAX, how a better value compares with the best so far.
    pub fn extreme(&self) -> Option<Ordering> {
        match self {
            Function::Other(Aggregate::Min) => Some(Ordering::Less),
            Function::Other(Aggregate::Max) => Some(Ordering::Greater),
            _ => None,
        }
    }
}

impl Sort {
    pub const fn by_terms() -> Sort {
        Sort { keys: Vec::new(), limit: usize::MAX, breaks_ties: true }
    }

    pub fn vars(&self) -> impl Iterator<Item = Var> {
        self.keys.iter().map(|(var, _)| *var)
    }
}

impl Triple {
    /// Whether several graphs count as one, so that a triple may be found more than once.
    pub fn is_merged(&self) -> bool {
        !self.has_graph_variable() && self.graphs.are_several()
    }

    pub fn has_graph_variable(&self) -> bool {
        self.graph.and_then(Slot::var).is_some()
    }

    /// The slot that determines the partition in which it is read.
    pub fn centre(&self) -> Slot {
        self.slots[if self.is_incoming { 2 } else { 0 }]
    }

    /// Whether a fragment has it outside of GRAPH, with its graphs as the default graph.
    pub fn travels_without_name(&self) -> bool {
        self.graph.is_none() || self.has_reserved_name
    }

    /// Returns the graphs and the predicate of the pattern, if neither is a variable.
    pub fn property(&self) -> Option<(&Graphs, Id)> {
        let Slot::Constant(predicate) = self.slots[1] else { return None };
        let has_graphs = self.graphs.listed().is_none_or(|graphs| !graphs.is_empty());
        (has_graphs && !self.has_graph_variable()).then_some((&self.graphs, predicate))
    }

    pub fn vars(&self) -> Bits {
        self.slots.iter().chain(&self.graph).filter_map(|slot| slot.var()).collect()
    }

    pub fn repeats_variable(&self) -> bool {
        self.vars().iter().count()
            < self.slots.iter().chain(&self.graph).filter_map(|slot| slot.var()).count()
    }

    /// The adjacency lists that could serve rows which bind these variables.
    pub fn index_key(&self, bound: &Bits) -> Option<IndexKey> {
        let from = [0, 2]
            .into_iter()
            .find(|i| self.slots[*i].var().is_some_and(|var| bound.contains(var)))?;
        self.property().map(|_| (self.number, from))
    }

    /// The variables of a pattern without constants.
    pub fn all_vars(&self) -> [Var; 3] {
        self.slots.map(|slot| slot.var().expect("it has no constants"))
    }
}

impl JoinStep {
    pub fn triple(&self) -> Option<&Triple> {
        if let Action::Triple(triple) = &self.action { Some(triple) } else { None }
    }

    /// The expression of a FILTER or a BIND.
    pub fn expression(&self) -> Option<&Expression> {
        if let Action::Filter(expression) | Action::Bind(_, expression) = &self.action {
            Some(expression)
        } else {
            None
        }
    }

    /// Whether it is a hint that comes too late.
    pub fn is_spent(&self, bound: &Bits) -> bool {
        self.is_hint && self.binds.meets(bound)
    }

    pub fn is_expression(&self) -> bool {
        match &self.action {
            Action::Part { join, .. } => join.steps.iter().all(JoinStep::is_expression),
            action => matches!(action, Action::Bind(..) | Action::Filter(_)),
        }
    }

    /// Whether it has another result for each of several equal rows.
    pub fn is_volatile(&self) -> bool {
        match &self.action {
            Action::Part { join, .. } | Action::Correlated { pattern: join, .. } => {
                join.is_volatile
            }
            Action::Union(branches) => branches.iter().any(|branch| branch.is_volatile),
            Action::Bind(_, expression) | Action::Filter(expression) => expression.uses.volatile,
            _ => false,
        }
    }

    pub fn is_ready(&self, bound: &Bits, pending: &Bits) -> bool {
        let has_input = match &self.action {
            Action::Copy { .. } => self.mentions.meets(bound),
            Action::Unpack { term, parts } => {
                bound.contains(*term) || parts.iter().all(|part| part.is_given(bound))
            }
            Action::Provider(provider) => self.needs.is_subset(bound) && provider.is_ready(bound),
            _ => self.needs.is_subset(bound),
        };
        has_input && !self.after.meets(pending)
    }
}

impl Join {
    /// What it provides of the variables that are needed. Equal rows cannot share a weight if a
    /// step treats each differently.
    pub fn provides(&self, needed: &Bits) -> Bits {
        if self.is_volatile { needed.without(WEIGHT) } else { needed.clone() }
    }

    /// Returns those of the given steps that are still of use when these variables are bound.
    pub fn unspent(&self, steps: &Bits, bound: &Bits) -> Bits {
        steps.iter().filter(|i| !self.steps[*i].is_spent(bound)).collect()
    }

    /// Whether some steps return each row that binds these variables at least once, and leave those
    /// variables as they are.
    pub fn keeps_rows(&self, steps: &Bits, bound: &Bits) -> bool {
        let mut bound = bound.clone();
        steps.iter().map(|i| &self.steps[i]).all(|step| {
            let keeps = match step.action {
                Action::Bind(var, _) => !bound.contains(var),
                Action::Correlated { mode, .. } => mode.keeps_rows(),
                _ => false,
            };
            bound |= &step.binds;
            keeps
        })
    }

    /// If the join is only a UNION, the consumer is that of its first branches, too.
    pub fn set_consumer(&mut self, consumer: Consumer) {
        if let [JoinStep { action: Action::Union(branches), .. }] = &mut self.steps[..] {
            let of_branch = match consumer {
                Consumer::Slice { skip, take } => {
                    Consumer::Slice { skip: 0, take: skip.saturating_add(take) }
                }
                ref other => other.clone(),
            };
            branches
                .iter_mut()
                .take(CONSUMED_BRANCHES_MAX)
                .for_each(|branch| branch.consumer = of_branch.clone());
        }
        self.consumer = consumer;
    }

    /// Returns the sub-select of the join, if the join only computes expressions besides.
    pub fn only_subquery(&self) -> Option<&Node> {
        let (JoinStep { action: Action::Subquery(subquery), .. }, rest) =
            self.steps.split_first()?
        else {
            return None;
        };
        rest.iter().all(JoinStep::is_expression).then_some(&subquery.node)
    }

    pub fn all(&self) -> Bits {
        (0..self.steps.len()).collect()
    }

    pub fn mentioned_by(&self, steps: &Bits) -> Bits {
        let mut vars = Bits::default();
        steps.iter().for_each(|step| vars |= &self.steps[step].mentions);
        vars
    }
}
