//! Rewrites the algebra of a text, so that the engine has fewer cases, and refuses what Beam doesn't support.
//!
//! - Blank nodes in patterns become variables that no query can name, numbered in order of appearance.
//! - An alternative in a path becomes a union, and a sequence a join, except within a closure: the standard counts a solution once for each
//!   way, an automaton once in all.
//! - A pattern with a triple term that no fact can have, such as one with a literal as its subject, has no rows.
//! - GRAPH is evaluated in each graph by itself: see [`graph`].
//! - BNODE with an argument makes a new node in every solution, the same for the same argument: it gets a node that stands for the
//!   solution as a second argument.
//! - `COUNT(DISTINCT *)` ignores the variables that stand for blank nodes.
//! - ADD, COPY and MOVE become the operations that SPARQL 1.1 Update, 3.2.3 to 3.2.5, defines them by.

use super::{graph, variables};
use crate::QueryError;
use crate::meter::Meter;
use beam_sparql::Child;
use beam_sparql::algebra::{
    Element, Expression, Graphs, Modify, Name, Operation, Path, PathPattern, Pattern, Quads, TermPattern, Transfer,
    TriplePattern, Values,
};
use beam_wire::term::DEPTH_MAX;
use oxrdf::{BlankNode, NamedNode, Term, Variable};
use std::collections::HashMap;
use std::mem::take;

type Result<T = ()> = std::result::Result<T, QueryError>;

/// The work of visiting a pattern, a triple or an operand.
const NODE_STEPS: usize = 50;

/// What the variables that are made here begin with.
const HIDDEN: &str = "_:";

/// Rewrites one query, or one operation.
pub struct Rewrite<'a> {
    meter: &'a Meter<'a>,
    blanks: HashMap<BlankNode, Variable>,
    variables: usize,
}

impl<'a> Rewrite<'a> {
    pub fn new(meter: &'a Meter<'a>) -> Rewrite<'a> {
        Rewrite { meter, blanks: HashMap::new(), variables: 0 }
    }

    /// Adds what an operation means to `operations`.
    pub fn operation(&mut self, mut operation: Operation, operations: &mut Vec<Operation>) -> Result {
        match &mut operation {
            Operation::InsertData(data) | Operation::DeleteData(data) => check_depth(data)?,
            Operation::Modify(modify) => {
                check_depth(&modify.insert)?;
                check_depth(&modify.delete)?;
                self.pattern(&mut modify.pattern)?;
            }
            Operation::Transfer { kind, from, to } => {
                let names: usize = from.iter().chain(&*to).map(|graph| graph.as_str().len()).sum();
                self.meter.take(size_of::<Modify>() + 4 * size_of::<TriplePattern>() + names)?;
                operations.extend(transfer(*kind, take(from), take(to)));
                return Ok(());
            }
            // LOAD SILENT does nothing when it fails.
            Operation::Load { source, silent: false, .. } => {
                let reason = "Beam opens no connections for an update. Load a file with `beam load`";
                return Err(QueryError::Unsupported(format!(
                    "LOAD <{:.200}> is not supported: {reason}",
                    source.as_str()
                )));
            }
            Operation::Load { .. } | Operation::Create { .. } | Operation::Clear(_) => {}
        }
        operations.push(operation);
        Ok(())
    }

    pub fn pattern(&mut self, pattern: &mut Pattern) -> Result {
        self.meter.spend(NODE_STEPS)?;
        let mut outcome = Ok(());
        pattern.children_mut(&mut |child| self.child(child, &mut outcome));
        outcome?;
        match pattern {
            Pattern::Triples(triples) => {
                let mut is_possible = true;
                for triple in triples {
                    self.meter.spend(NODE_STEPS)?;
                    is_possible &= self.term(&mut triple.subject, 0)? & self.term(&mut triple.object, 0)?;
                }
                if !is_possible {
                    *pattern = self.without_rows(pattern)?;
                }
            }
            Pattern::Path(way) => {
                let is_possible = self.term(&mut way.subject, 0)? & self.term(&mut way.object, 0)?;
                *pattern = match is_possible {
                    true => self.path(&way.subject, &way.path, &way.object)?,
                    false => self.without_rows(pattern)?,
                };
            }
            Pattern::Values(values) => values.cells.iter().flatten().try_for_each(check_term_depth)?,
            Pattern::Sequence(elements) => self.number_solutions(elements)?,
            Pattern::Graph(..) => graph::scope(pattern, self.meter)?,
            Pattern::Group(inner, _, aggregates)
                if aggregates.iter().any(|(_, aggregate)| aggregate.distinct && aggregate.argument.is_none()) =>
            {
                let mut named = variables::in_scope(inner, self.meter)?;
                named.retain(|variable| !variable.as_str().starts_with(HIDDEN));
                **inner = Pattern::Project(Box::new(take(&mut **inner)), named);
            }
            Pattern::Service(name, ..) => {
                let reason = "Beam opens no connections for a query";
                let name = match name {
                    Name::Iri(iri) => format!("<{:.200}>", iri.as_str()),
                    Name::Variable(variable) => format!("?{:.200}", variable.as_str()),
                };
                return Err(QueryError::Unsupported(format!("SERVICE {name} is not supported: {reason}")));
            }
            _ => {}
        }
        Ok(())
    }

    /// Rewrites what is below a pattern or an expression, unless something has failed already.
    fn child(&mut self, child: Child<&mut Pattern, &mut Expression, &mut Variable>, outcome: &mut Result) {
        match child {
            _ if outcome.is_err() => {}
            Child::Pattern(pattern) => *outcome = self.pattern(pattern),
            Child::Expression(expression) => {
                *outcome = self.meter.spend(NODE_STEPS);
                expression.children_mut(&mut |child| self.child(child, outcome));
            }
            Child::Variable(_) => {}
        }
    }

    /// Replaces the blank nodes of a term by variables. Returns whether a fact can have the term. `depth` triple terms are around it.
    fn term(&mut self, term: &mut TermPattern, depth: usize) -> Result<bool> {
        match term {
            TermPattern::Blank(node) => {
                if !self.blanks.contains_key(node) {
                    self.meter.take(size_of::<(BlankNode, Variable)>() + node.as_str().len())?;
                    let variable = self.hidden_variable();
                    self.blanks.insert(node.clone(), variable);
                }
                *term = TermPattern::Variable(self.blanks[node].clone());
                Ok(true)
            }
            TermPattern::Triple(triple) => {
                let has_subject = !matches!(triple.subject, TermPattern::Literal(_) | TermPattern::Triple(_));
                let has_parts =
                    self.term(&mut triple.subject, depth + 1)? & self.term(&mut triple.object, depth + 1)?;
                Ok(has_subject && has_parts && depth < DEPTH_MAX)
            }
            _ => Ok(true),
        }
    }

    fn hidden_variable(&mut self) -> Variable {
        self.variables += 1;
        Variable::new_unchecked(format!("{HIDDEN}{}", self.variables))
    }

    fn without_rows(&self, pattern: &Pattern) -> Result<Pattern> {
        Ok(Pattern::Values(Values { variables: variables::in_scope(pattern, self.meter)?, ..Values::default() }))
    }

    /// Turns alternatives and sequences into unions and joins.
    fn path(&mut self, subject: &TermPattern, path: &Path, object: &TermPattern) -> Result<Pattern> {
        match path {
            Path::Reverse(inner) => return self.path(object, inner, subject),
            Path::Alternative(parts) => {
                return parts
                    .iter()
                    .map(|part| self.path(subject, part, object))
                    .collect::<Result<_>>()
                    .map(Pattern::Union);
            }
            Path::Sequence(parts) => {
                let mut elements = Vec::new();
                let mut from = None;
                for (position, part) in parts.iter().enumerate() {
                    let to = (position + 1 < parts.len()).then(|| TermPattern::Variable(self.hidden_variable()));
                    let step = self.path(from.as_ref().unwrap_or(subject), part, to.as_ref().unwrap_or(object))?;
                    elements.push(Element::Join(step));
                    from = to;
                }
                return Ok(Pattern::Sequence(elements));
            }
            _ => {}
        }
        let bytes =
            size_of::<Element>() + size_of::<PathPattern>() + subject.heap_bytes() + path.bytes() + object.heap_bytes();
        self.meter.take(bytes)?;
        self.meter.spend(bytes)?;
        let subject = subject.clone();
        let object = object.clone();
        Ok(match path {
            Path::Iri(iri) => {
                Pattern::Triples(vec![TriplePattern { subject, predicate: Name::Iri(iri.clone()), object }])
            }
            _ => Pattern::Path(Box::new(PathPattern { subject, path: path.clone(), object })),
        })
    }

    /// Consecutive BINDs see the same solution. If one has BNODE with an argument, a node for that solution is bound before it.
    fn number_solutions(&mut self, elements: &mut Vec<Element>) -> Result {
        let mut solution = None;
        for mut element in take(elements) {
            let mut calls = Vec::new();
            match &mut element {
                Element::Bind(_, expression) => find_labelled_blanks(expression, &mut calls),
                _ => solution = None,
            }
            for arguments in calls {
                self.meter.take(2 * size_of::<Element>())?;
                let variable = solution.get_or_insert_with(|| {
                    let variable = self.hidden_variable();
                    elements.push(Element::Bind(variable.clone(), Expression::call("BNODE", Vec::new())));
                    variable
                });
                arguments.push(Expression::Variable(variable.clone()));
            }
            elements.push(element);
        }
        Ok(())
    }
}

/// Finds the arguments of each BNODE that has one. A BNODE inside of another's argument makes that call fail anyway.
fn find_labelled_blanks<'e>(expression: &'e mut Expression, calls: &mut Vec<&'e mut Vec<Expression>>) {
    if matches!(expression.as_call(), Some(("BNODE", [_]))) {
        if let Expression::Call(_, arguments) = expression {
            calls.push(arguments);
        }
        return;
    }
    expression.children_mut(&mut |child| {
        if let Child::Expression(operand) = child {
            find_labelled_blanks(operand, calls);
        }
    });
}

fn transfer(kind: Transfer, from: Option<NamedNode>, to: Option<NamedNode>) -> Vec<Operation> {
    if from == to {
        return Vec::new();
    }
    let clear = |graph: &Option<NamedNode>| Operation::Clear(graph.clone().map_or(Graphs::Default, Graphs::One));
    let before = (kind != Transfer::Add).then(|| clear(&to));
    let after = (kind == Transfer::Move).then(|| clear(&from));
    let [s, p, o] = ["s", "p", "o"].map(Variable::new_unchecked);
    let triples = vec![TriplePattern {
        subject: TermPattern::Variable(s),
        predicate: Name::Variable(p),
        object: TermPattern::Variable(o),
    }];
    let pattern = match from {
        Some(graph) => Pattern::Graph(Name::Iri(graph), Box::new(Pattern::Triples(triples.clone()))),
        None => Pattern::Triples(triples.clone()),
    };
    let insert = vec![Quads { graph: to.map(Name::Iri), triples }];
    let copy = Operation::Modify(Box::new(Modify { delete: Vec::new(), insert, using: None, pattern, base: None }));
    before.into_iter().chain([copy]).chain(after).collect()
}

fn check_depth(template: &[Quads]) -> Result {
    fn depth(term: &TermPattern) -> usize {
        if let TermPattern::Triple(triple) = term { 1 + depth(&triple.subject).max(depth(&triple.object)) } else { 0 }
    }
    let mut triples = template.iter().flat_map(|quads| &quads.triples);
    if triples.any(|triple| depth(&triple.object) > DEPTH_MAX) { Err(QueryError::too_deep()) } else { Ok(()) }
}

fn check_term_depth(term: &Term) -> Result {
    let nested = std::iter::successors(Some(term), |term| match term {
        Term::Triple(triple) => Some(&triple.object),
        _ => None,
    });
    if nested.count() > DEPTH_MAX + 1 { Err(QueryError::too_deep()) } else { Ok(()) }
}
