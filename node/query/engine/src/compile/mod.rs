//! Algebra to plan. The compiler walks the algebra once, and applies the
//! [optimizations](Optimization) on its way.
//!
//! SPARQL defines its operators bottom-up; the engine passes bindings sideways and reorders steps.
//! [`block`] keeps track of where that makes no difference.

mod alternatives;
mod block;
mod definitions;
mod demands;
mod exists;
mod expressions;
mod forms;
mod formulas;
mod geometries;
mod hints;
mod inferred;
mod linked;
mod modifiers;
mod nearness;
mod partitioned;
mod partitioning;
mod parts;
mod paths;
mod patterns;
mod preceding;
mod predicates;
pub mod prepared;
mod providers;
mod relations;
mod required;
mod spatial;
mod templates;
mod vocabulary;

use crate::Result;
use crate::algebra::rewrite::Optimization;
use crate::algebra::rewrite::relations::{check_stored, uses_geometries};
use crate::context::statistics::{Estimated, PatternStatistics};
use crate::context::streams::rows_for;
use crate::context::vocabulary::Sight;
use crate::context::{Context, Cx};
use crate::data::site::Site;
use crate::limits::memory::Held;
use crate::limits::meter::Meter;
use crate::operators::search::filters::Probe;
use crate::operators::spatial::Vicinity;
use crate::plan::{Action, JoinStep, Modifier, Node, Sort};
use crate::rows::batch::{UNDECIDED, Var};
use crate::rows::bits::Bits;
use crate::rows::ids::Id;
use crate::rows::slot::Slot;
use beam_sparql::algebra::{Element, Form, Name, Pattern, Quads, Query};
use beam_wire::TermId;
use beam_wire::fact::GraphPattern;
use beam_wire::message::api::Shape;
use beam_wire::message::query::Wanted;
use beam_wire::settings::DEFAULT_GRAPH;
use block::Block;
use exists::{Outer, Preamble};
use foldhash::HashMap;
use oxrdf::{NamedNode, Variable};
use partitioned::Sending;
use preceding::Preceding;
use std::fmt::{self, Display, Write};
use std::sync::Arc;
use templates::Reruns;

/// The work of adding a step or a variable to the plan, and of numbering a constant, in
/// nanoseconds.
const OPERATOR_STEPS: usize = 500;
const CONSTANT_STEPS: usize = 1000;

/// An expression or a path in a plan is cut off after so many bytes.
const LABEL_BYTES_MAX: usize = 1000;

/// The variables of the rows of a CONSTRUCT with GRAPH. The default graph has its reserved name
/// there. No SELECT has these names.
pub const QUAD_COLUMNS: [&str; 4] = ["#subject", "#predicate", "#object", "#graph"];

/// A plan.
pub struct Compiled {
    pub root: Node,
    /// The kind of result. For ASK it is `false`, until a row is found.
    pub shape: Shape,
    /// The variables of the result, in its order.
    pub columns: Vec<Var>,
    /// The name of each variable; empty for those that the compiler has made.
    pub names: Vec<String>,
    /// The predicates of a fragment's incoming patterns; none for a variable.
    pub incoming: Vec<Option<TermId>>,
    probes: Vec<Probe>,
    uncounted: Uncounted,
    /// The memory of the plan.
    _held: Option<Held>,
}

/// Compiles a query, and gives the context its statistics.
pub async fn compile(cx: &mut Context<'_>, query: &Query) -> Result<Compiled> {
    if cx.options.limits.settings.spatial_relations == Some(false) {
        check_stored(&query.pattern)?;
    }
    if cx.options.limits.settings.infers() {
        cx.setup.schema = Some(Box::pin(linked::schema_for(cx, query)).await?);
    }
    let mut compiled = compile_with(cx, query, &[]).await?;
    let mut candidates = Vec::new();
    for probe in std::mem::take(&mut compiled.probes) {
        let work = compiled.root.cost(cx, &Bits::default(), 1.0).work;
        candidates.push(Box::pin(probe.candidates(cx, work)).await?);
    }
    if candidates.iter().all(Option::is_none) {
        return Ok(compiled);
    }
    drop(compiled);
    Box::pin(compile_with(cx, query, &candidates)).await
}

/// What a text index has found for each probe.
type Candidates = [Option<Vec<TermId>>];

/// The vicinities of constant geometries, each with the predicate in whose index its objects are
/// counted.
type Uncounted = Vec<(TermId, Arc<Vicinity>)>;

async fn compile_with(
    cx: &mut Context<'_>,
    query: &Query,
    candidates: &Candidates,
) -> Result<Compiled> {
    cx.setup.base = query.base.clone();
    cx.setup.uses_geometries = uses_geometries(&query.pattern);
    let spatial_predicates = &spatial::indexed_predicates(cx).await?;
    let mut meter = cx.meter("the steps of its plan");
    let (mut compiled, mut triples) = meter
        .run(|meter| {
            Compiler { candidates, spatial_predicates, ..Compiler::new(cx, query, meter) }.compile()
        })
        .await?;
    cx.work_steps(meter.take_steps()).await;
    compiled._held = Some(meter.into_held());
    cx.setup.batch_rows = rows_for(cx, compiled.names.len());
    cx.setup.reads_all = waits_for_all(&compiled.root) || cx.setup.templates.is_some();
    cx.setup.has_limit =
        matches!(compiled.root, Node::Modified { modifier: Modifier::Slice { .. }, .. })
            || matches!(compiled.shape, Shape::Boolean(_));
    if let [only] = &mut triples[..] {
        cx.setup.reads_one_graph = cx.setup.site.sends_fragments()
            && only.is_whole_graph()
            && has_lone_pattern(&compiled.root);
        // Only EXPLAIN has a use for the size, which takes a round trip.
        if cx.setup.reads_one_graph && cx.options.wanted == Wanted::Result {
            only.ignore_graph();
        }
    }
    cx.setup.statistics = PatternStatistics::of(cx, &triples).await?;
    // A count includes all graphs. In a plan, it would show where the geometries are that the
    // caller may not read.
    if cx.options.limits.rights.may_read(GraphPattern::Any) {
        for (predicate, vicinity) in std::mem::take(&mut compiled.uncounted) {
            Box::pin(vicinity.count(cx, predicate)).await?;
        }
    }
    Ok(compiled)
}

struct Compiler<'a> {
    cx: Cx<'a>,
    query: &'a Query,
    names: Vec<String>,
    /// The variables of the current sub-select.
    scope: HashMap<Variable, Var>,
    /// The name or the variable of the innermost GRAPH.
    graph: Option<Slot>,
    /// The variable of that GRAPH, if its pattern is run for each graph by itself. The variable
    /// then counts as a constant.
    each_graph: Bits,
    sight: Sight,
    /// The variables of the rows for which the current EXISTS is evaluated.
    outer: Outer,
    /// The variables of the left side of an OPTIONAL, while its filters are compiled.
    beside: Outer,
    /// What the current EXISTS binds first. None outside of EXISTS.
    preamble: Option<Preamble>,
    preceding: Preceding,
    /// The variables that steps [observe](preceding), by the numbers of those steps.
    observers: HashMap<usize, Bits>,
    /// All triple patterns so far, for their statistics.
    triples: Vec<Estimated>,
    /// See [`Compiled::incoming`].
    incoming: Vec<Option<TermId>>,
    sending: Sending,
    reruns: Reruns,
    /// The filters so far that a text index may serve.
    probes: Vec<Probe>,
    candidates: &'a Candidates,
    /// The predicates whose spatial indexes the query may use.
    spatial_predicates: &'a [TermId],
    uncounted: Uncounted,
    /// The value of NOW, once the query has called it.
    now: Option<oxrdf::Literal>,
    operators: usize,
    /// How often the left side of a join has become a subquery.
    nested_joins: usize,
    meter: &'a Meter<'a>,
    /// The bytes and the work of what was added since [`Compiler::settle`].
    owed_bytes: usize,
    owed_steps: usize,
}

impl<'a> Compiler<'a> {
    fn new(cx: Cx<'a>, query: &'a Query, meter: &'a Meter<'a>) -> Compiler<'a> {
        Compiler {
            cx,
            query,
            names: vec![String::new(); UNDECIDED + 1],
            scope: HashMap::default(),
            graph: None,
            each_graph: Bits::default(),
            sight: Sight::Data,
            outer: Outer::default(),
            beside: Outer::default(),
            preamble: None,
            preceding: Preceding::default(),
            observers: HashMap::default(),
            triples: Vec::new(),
            incoming: Vec::new(),
            sending: Sending::IfPartitioned,
            reruns: Reruns::Agree,
            probes: Vec::new(),
            candidates: &[],
            spatial_predicates: &[],
            uncounted: Vec::new(),
            now: None,
            operators: 0,
            nested_joins: 0,
            meter,
            owed_bytes: 0,
            owed_steps: 0,
        }
    }

    /// Returns the plan, and its triple patterns.
    fn compile(mut self) -> Result<(Compiled, Vec<Estimated>)> {
        let pattern = &self.query.pattern;
        let (mut root, shape, columns) = match &self.query.form {
            // The results of a fragment's aggregates are partial, so nothing is computed from them.
            Form::Select if self.cx.setup.site == Site::Fragment => {
                let block = self.pattern(aggregated(pattern).unwrap_or(pattern))?;
                (self.node(block), Shape::Solutions { variables: Vec::new() }, Vec::new())
            }
            Form::Select => {
                let block = self.pattern(pattern)?;
                let variables = pattern.projected();
                let shape = Shape::Solutions {
                    variables: variables.iter().map(|v| v.as_str().into()).collect(),
                };
                let columns = Vec::from_iter(variables.iter().map(|variable| self.var(variable)));
                let root = match &self.cx.setup.templates {
                    Some(templates) => self.rows_of_update(block, templates, &columns),
                    None => self.ordered(block),
                };
                (root, shape, columns)
            }
            Form::Ask => {
                let block = self.pattern(pattern)?;
                let node = self.node(block);
                let mut node = self.as_set(node);
                self.limit_services(&mut node, 1);
                (node, Shape::Boolean(false), Vec::new())
            }
            Form::Construct(template) => {
                let triple = Vec::from_iter((0..3).map(|_| self.fresh()));
                (
                    self.construct(pattern, template.iter().map(|triple| (triple, None)), &triple)?,
                    Shape::Graph,
                    triple,
                )
            }
            Form::ConstructQuads(template) => {
                let quad = Vec::from_iter((0..4).map(|_| self.fresh()));
                let default = &Name::Iri(NamedNode::new_unchecked(DEFAULT_GRAPH));
                let quads = template.iter().flat_map(|Quads { graph, triples }| {
                    triples.iter().map(move |triple| (triple, graph.as_ref().or(Some(default))))
                });
                let shape = Shape::Solutions { variables: QUAD_COLUMNS.map(str::to_owned).into() };
                (self.construct(pattern, quads, &quad)?, shape, quad)
            }
            Form::Describe(resources, peer) => {
                let (described, columns) = self.describe(pattern, resources, *peer)?;
                (self.repeatable(described), Shape::Graph, columns.into())
            }
        };
        let mut top = &mut root;
        loop {
            match top {
                Node::Modified { input, modifier: Modifier::Slice { .. }, .. } => top = input,
                Node::Modified { .. } => break,
                Node::Join(join) => {
                    break join.releases =
                        self.cx.setup.site != Site::Fragment && self.cx.setup.centre.is_none();
                }
            }
        }
        self.settle()?;
        Ok((
            Compiled {
                root,
                shape,
                columns,
                names: self.names,
                incoming: self.incoming,
                probes: self.probes,
                uncounted: self.uncounted,
                _held: None,
            },
            self.triples,
        ))
    }

    fn ordered(&mut self, block: Block) -> Node {
        let node = self.node(block);
        self.repeatable(node)
    }

    /// Gives the rows an order if the result must be repeatable, and they have none.
    fn repeatable(&mut self, node: Node) -> Node {
        match self.cx.options.repeatable && !is_ordered(&node) {
            true => self.modified(node, Modifier::Sort(Sort::by_terms())),
            false => node,
        }
    }

    fn optimizes(&self, optimization: Optimization) -> bool {
        self.cx.optimizes(optimization)
    }

    fn modified(&mut self, input: Node, modifier: Modifier) -> Node {
        Node::Modified { number: self.number(), input: Box::new(input), modifier }
    }

    fn number(&mut self) -> usize {
        self.operators += 1;
        self.operators
    }

    fn var(&mut self, variable: &Variable) -> Var {
        if let Some(var) = self.scope.get(variable) {
            return *var;
        }
        let var = self.fresh();
        self.owe(size_of::<(Variable, Var)>() + 2 * variable.as_str().len());
        self.names[var] = variable.as_str().into();
        self.scope.insert(variable.clone(), var);
        var
    }

    fn fresh(&mut self) -> Var {
        self.owe(size_of::<String>());
        self.names.push(String::new());
        self.names.len() - 1
    }

    fn constant(&self, term: impl Into<oxrdf::Term>) -> Result<Slot> {
        self.id(term).map(Slot::Constant)
    }

    fn id(&self, term: impl Into<oxrdf::Term>) -> Result<Id> {
        let term = term.into();
        self.meter.spend(CONSTANT_STEPS + 2 * beam_functions::term_bytes(term.as_ref()))?;
        self.cx.ids.add(term)
    }

    /// Notes an operator or a variable, with its memory. No more than a few are added before the
    /// next [`Compiler::settle`].
    fn owe(&mut self, bytes: usize) {
        self.owed_bytes += bytes;
        self.owed_steps += OPERATOR_STEPS + bytes;
    }

    /// Counts what was added against the limits of the query.
    fn settle(&mut self) -> Result<()> {
        self.meter.take(std::mem::take(&mut self.owed_bytes))?;
        self.meter.spend(std::mem::take(&mut self.owed_steps))
    }

    /// The beginning of an expression or a path, if the plan will be shown.
    fn label(&self, part: &impl Display) -> String {
        let mut label = Label(String::new());
        if self.cx.options.wanted != Wanted::Result && write!(label, "{part}").is_err() {
            label.0.push('…');
        }
        label.0
    }
}

/// A text that refuses to grow beyond [`LABEL_BYTES_MAX`].
struct Label(String);

impl Write for Label {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        text.chars().try_for_each(|c| {
            (self.0.len() < LABEL_BYTES_MAX).then(|| self.0.push(c)).ok_or(fmt::Error)
        })
    }
}

/// Whether a pattern is the only step of its join, so that nothing travels with it to the views.
fn has_lone_pattern(node: &Node) -> bool {
    let is_below = |step: &JoinStep| {
        matches!(
            &step.action,
            Action::Subquery(subquery)
                if has_lone_pattern(&subquery.node)
        )
    };
    match node {
        Node::Modified { input, .. } => has_lone_pattern(input),
        Node::Join(join) => {
            matches!(join.steps[..], [JoinStep { action: Action::Triple(_), .. }])
                || join.steps.iter().any(is_below)
        }
    }
}

fn is_ordered(node: &Node) -> bool {
    match node {
        Node::Modified { modifier: Modifier::Sort(_), .. } => true,
        Node::Modified {
            modifier: Modifier::Slice { .. } | Modifier::Distinct { .. },
            input,
            ..
        } => is_ordered(input),
        Node::Modified { .. } => false,
        // A join keeps the order of a sub-select if it only computes expressions, such as the
        // arguments of aggregates.
        Node::Join(join) => join.only_subquery().is_some_and(is_ordered),
    }
}

/// The aggregation of a SELECT.
fn aggregated(pattern: &Pattern) -> Option<&Pattern> {
    match pattern {
        Pattern::Group(..) => Some(pattern),
        Pattern::Project(inner, _) => aggregated(inner),
        Pattern::Sequence(elements) => {
            if let Element::Join(first) = elements.first()? {
                aggregated(first)
            } else {
                None
            }
        }
        _ => None,
    }
}

/// Whether no row is returned before all are found.
fn waits_for_all(node: &Node) -> bool {
    match node {
        Node::Modified { modifier: Modifier::Sort(_) | Modifier::Group(_), .. } => true,
        Node::Modified { input, .. } => waits_for_all(input),
        Node::Join(join) => join.only_subquery().is_some_and(waits_for_all),
    }
}
