//! Turns the algebra of a query into a plan.
//!
//! SPARQL defines its operators bottom-up; the engine passes bindings sideways and reorders steps. [`block`] keeps track of where that
//! makes no difference.

mod block;
mod expressions;
mod modifiers;
mod patterns;

use super::Result;
use super::batch::{KEY, Var};
use super::bits::Bits;
use super::context::{Context, Cx};
use super::cost::Statistics;
use super::data::Graphs;
use super::plan::{Action, Modifier, Node, Slot, Sort, Step};
use crate::query::Rights;
use crate::query::rights::only;
use beam_wire::fact::GraphPattern as In;
use beam_wire::message::api::Shape;
use beam_wire::{Term, TermId};
use block::Block;
use foldhash::HashMap;
use oxrdf::{NamedNode, Variable};
use spargebra::Query;
use spargebra::algebra::{Expression, Function, GraphPattern};
use spargebra::term::{TermPattern, TriplePattern};

/// A plan.
pub struct Compiled {
    pub root: Node,
    /// That of ASK is false.
    pub shape: Shape,
    pub columns: Vec<Var>,
    /// Of all variables, for people.
    pub names: Vec<String>,
}

/// Compiles a query, and gives the context its statistics.
pub async fn compile(cx: &mut Context<'_>, query: &Query) -> Result<Compiled> {
    let (compiled, triples) = {
        let mut compiler = Compiler {
            cx,
            query,
            names: vec![String::new(); KEY + 1],
            scope: HashMap::default(),
            graph: None,
            each_graph: Bits::default(),
            substituted: Bits::default(),
            triples: Vec::new(),
            operators: 0,
            now: cx.options.env.unix_time(),
        };
        (compiler.query()?, compiler.triples)
    };
    cx.reads_all = cx.is_piece || is_ordered(&compiled.root);
    cx.statistics = Statistics::of(cx, &triples).await?;
    Ok(compiled)
}

/// The default and the named graphs of a query, as far as they may be read.
pub fn graphs_of(query: &Query, rights: &Rights) -> [Graphs; 2] {
    let readable = |mut graphs: Vec<TermId>| {
        graphs.retain(|graph| rights.may_read(only(*graph)));
        graphs.sort_unstable();
        graphs.dedup();
        Graphs::Only(graphs)
    };
    let ids = |graphs: &[NamedNode]| graphs.iter().map(|iri| TermId::of(&Term::Iri(iri.as_str().into()))).collect();
    let named = match query.dataset().and_then(|dataset| dataset.named.as_ref()) {
        Some(named) => readable(ids(named)),
        None if rights.may_read(In::AnyNamed) => Graphs::Named,
        None => {
            let id = |graph| if let In::Named(id) = graph { Some(id) } else { None };
            readable(rights.expand(In::AnyNamed).into_iter().filter_map(id).collect())
        }
    };
    [readable(query.dataset().map_or_else(|| vec![TermId::DEFAULT_GRAPH], |dataset| ids(&dataset.default))), named]
}

struct Compiler<'a> {
    cx: Cx<'a>,
    query: &'a Query,
    names: Vec<String>,
    /// The variables of the current sub-select.
    scope: HashMap<Variable, Var>,
    /// Of the innermost GRAPH.
    graph: Option<Slot>,
    /// Its variable, if its pattern is run for each graph by itself. It then counts as a constant.
    each_graph: Bits,
    /// The variables that count as constants in the current EXISTS.
    substituted: Bits,
    triples: Vec<[Slot; 3]>,
    operators: usize,
    now: std::time::Duration,
}

impl Compiler<'_> {
    fn query(&mut self) -> Result<Compiled> {
        let (mut root, shape, columns) = match self.query {
            Query::Select { pattern, .. } => {
                let (block, variables) = (self.pattern(pattern)?, projected(pattern));
                let shape = Shape::Solutions { variables: variables.iter().map(|v| v.as_str().into()).collect() };
                (self.ordered(block), shape, variables.iter().map(|variable| self.var(variable)).collect())
            }
            Query::Ask { pattern, .. } => {
                let block = self.pattern(pattern)?;
                (self.node(block), Shape::Boolean(false), Vec::new())
            }
            Query::Construct { pattern, template, .. } => {
                let triple = [(); 3].map(|()| self.fresh());
                (self.construct(pattern, template, triple)?, Shape::Graph, triple.into())
            }
            Query::Describe { pattern, .. } => {
                let (block, facts) = (self.pattern(pattern)?, self.any_triple()?);
                let (vars, columns) = (block.maybe.clone(), facts.all_vars().into());
                let input = self.node(block);
                let described = self.modified(input, Modifier::Describe { vars, facts });
                (self.repeatable(described), Shape::Graph, columns)
            }
        };
        let mut top = &mut root;
        loop {
            match top {
                Node::Modified { input, modifier: Modifier::Slice { .. }, .. } => top = input,
                Node::Modified { .. } => break,
                Node::Join(join) => break join.releases = !self.cx.is_piece,
            }
        }
        Ok(Compiled { root, shape, columns, names: std::mem::take(&mut self.names) })
    }

    fn construct(&mut self, pattern: &GraphPattern, template: &[TriplePattern], triple: [Var; 3]) -> Result<Node> {
        let mut block = self.pattern(pattern)?;
        if self.cx.options.repeatable {
            block = self.sealed(block, &Bits::default(), Self::repeatable);
        }
        let mut templates = Vec::new();
        for TriplePattern { subject, predicate, object } in template {
            let mut slot = |term: &TermPattern| match self.template_term(&mut block, term)? {
                Expression::NamedNode(iri) => self.constant(iri),
                Expression::Literal(literal) => self.constant(literal),
                computed => self.computed(&mut block, &computed).map(Slot::Var),
            };
            templates.push([slot(subject)?, slot(&predicate.clone().into())?, slot(object)?]);
        }
        let input = self.node(block);
        let triples = self.modified(input, Modifier::Construct { templates, triple });
        let (vars, ordered) = (triple.into_iter().collect(), self.cx.options.repeatable);
        Ok(self.modified(triples, Modifier::Distinct { vars, ordered }))
    }

    fn template_term(&mut self, block: &mut Block, term: &TermPattern) -> Result<Expression> {
        Ok(match term {
            TermPattern::NamedNode(iri) => iri.clone().into(),
            TermPattern::Literal(literal) => literal.clone().into(),
            TermPattern::Variable(variable) => variable.clone().into(),
            TermPattern::BlankNode(node) => {
                let variable = Variable::new_unchecked(format!("_:new {}", node.as_str()));
                if !self.scope.contains_key(&variable) {
                    let var = self.var(&variable);
                    self.bind(block, var, &Expression::FunctionCall(Function::BNode, vec![]))?;
                }
                variable.into()
            }
            TermPattern::Triple(triple) => {
                let parts = [&triple.subject, &triple.predicate.clone().into(), &triple.object];
                let parts = parts.into_iter().map(|part| self.template_term(block, part)).collect::<Result<_>>()?;
                Expression::FunctionCall(Function::Triple, parts)
            }
        })
    }

    fn ordered(&mut self, block: Block) -> Node {
        let node = self.node(block);
        self.repeatable(node)
    }

    /// Gives the rows an order if the result must be repeatable, and they have none.
    fn repeatable(&mut self, node: Node) -> Node {
        match self.cx.options.repeatable && !is_ordered(&node) {
            true => self.modified(node, Modifier::Sort(Sort { keys: Vec::new(), limit: usize::MAX })),
            false => node,
        }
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
        // The parser names aggregates by 128 random bits.
        if variable.as_str().len() < 28 || !variable.as_str().bytes().all(|c| c.is_ascii_hexdigit()) {
            self.names[var] = variable.as_str().into();
        }
        self.scope.insert(variable.clone(), var);
        var
    }

    fn fresh(&mut self) -> Var {
        self.names.push(String::new());
        self.names.len() - 1
    }

    fn constant(&self, term: impl Into<oxrdf::Term>) -> Result<Slot> {
        self.cx.ids.add(term).map(Slot::Constant)
    }
}

fn is_ordered(node: &Node) -> bool {
    match node {
        Node::Modified { modifier: Modifier::Sort(_), .. } => true,
        Node::Modified { modifier: Modifier::Slice { .. } | Modifier::Distinct { .. }, input, .. } => is_ordered(input),
        Node::Modified { .. } => false,
        // The arguments of aggregates over a sub-select.
        Node::Join(join) => join.steps.split_first().is_some_and(|(first, rest)| {
            matches!(&first.action, Action::Subquery(subquery) if is_ordered(&subquery.node))
                && rest.iter().all(Step::is_expression)
        }),
    }
}

/// The variables of a SELECT.
fn projected(pattern: &GraphPattern) -> &[Variable] {
    match pattern {
        GraphPattern::Project { variables, .. } => variables,
        GraphPattern::Distinct { inner } | GraphPattern::Reduced { inner } | GraphPattern::Slice { inner, .. } => {
            projected(inner)
        }
        _ => &[],
    }
}
