//! Applies each [`Rewrite`] to the algebra of a text, and refuses what Beam doesn't support.

use super::noticed::{add_irreplaceable, noticed};
use super::special_graphs::{check_graph, resolve_dataset};
use super::{Rewrite, extensions, graph, variables};
use crate::QueryError;
use crate::limits::meter::Meter;
use beam_sparql::Child;
use beam_sparql::algebra::{
    Element, Expression, Graphs, Modify, Name, Operation, Path, PathPattern, Pattern, Quads,
    Service, TermPattern, Transfer, TriplePattern, Values,
};
use beam_wire::settings::{DEFAULT_GRAPH, SETTINGS_GRAPH, SHAPES_GRAPH, UNION_GRAPH};
use beam_wire::term::DEPTH_MAX;
use oxrdf::{BlankNode, NamedNode, Term, Variable};
use std::collections::{BTreeSet, HashMap};
use std::mem::take;

type Result<T = ()> = std::result::Result<T, QueryError>;

/// The work of visiting a pattern, a triple or an operand, in nanoseconds.
const NODE_STEPS: usize = 50;

/// The prefix of the variables that rewrites make. No text can name them.
const HIDDEN: &str = "_:";

/// The subject of the facts that ADD, COPY and MOVE read.
const TRANSFERRED: &str = "_:s";

/// Whether an operation stands for ADD, COPY or MOVE. These read only stated facts.
pub fn is_transfer(modify: &Modify) -> bool {
    let first = modify.insert.first().and_then(|quads| quads.triples.first());
    first.is_some_and(|triple| {
        matches!(
            &triple.subject,
            TermPattern::Variable(subject)
                if subject.as_str() == TRANSFERRED
        )
    })
}

/// Rewrites one query, or one operation.
pub struct Rewriter<'a> {
    meter: &'a Meter<'a>,
    blanks: HashMap<BlankNode, Variable>,
    /// How many variables it has made.
    variables: usize,
    /// Whether it has met SERVICE or LOAD.
    pub calls_out: bool,
}

impl<'a> Rewriter<'a> {
    pub fn new(meter: &'a Meter<'a>) -> Rewriter<'a> {
        Rewriter { meter, blanks: HashMap::new(), variables: 0, calls_out: false }
    }

    /// Adds what an operation means to `operations`.
    pub fn operation(
        &mut self,
        mut operation: Operation,
        operations: &mut Vec<Operation>,
    ) -> Result {
        check_graphs(&mut operation)?;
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
                let [from, to] = [from, to]
                    .map(|graph| take(graph).filter(|name| name.as_str() != DEFAULT_GRAPH));
                let parts = transfer(*kind, from, to)?;
                if let Some(Operation::Require { skips: Some(skips @ 1), .. }) =
                    operations.last_mut()
                {
                    *skips = parts.len();
                }
                operations.extend(parts);
                return Ok(());
            }
            Operation::Clear(Graphs::One(name)) if name.as_str() == UNION_GRAPH => {
                return Err(QueryError::writes_union());
            }
            Operation::Clear(Graphs::One(name)) if name.as_str() == DEFAULT_GRAPH => {
                operations.push(Operation::Clear(Graphs::Default));
                return Ok(());
            }
            Operation::Require { graphs, .. } => match graphs {
                Graphs::One(name) if name.as_str() == DEFAULT_GRAPH => *graphs = Graphs::Default,
                Graphs::One(name) if name.as_str() == UNION_GRAPH => *graphs = Graphs::Named,
                _ => {}
            },
            Operation::Load { .. } => self.calls_out = true,
            Operation::Create { .. } | Operation::Clear(_) => {}
        }
        operations.push(operation);
        Ok(())
    }

    /// Rewrites a pattern, after all that is below it.
    pub fn pattern(&mut self, pattern: &mut Pattern) -> Result {
        self.meter.spend(NODE_STEPS)?;
        if let Pattern::Triples(triples) = pattern {
            triples.retain(|triple| !extensions::is_hint(triple.predicate.as_str()));
        }
        if let Pattern::Service(name, group, clause) = pattern {
            extensions::check_service(name.as_str())?;
            return self.service(group, clause);
        }
        let mut outcome = Ok(());
        pattern.children_mut(&mut |child| self.child(child, &mut outcome));
        outcome?;
        check_supported(pattern)?;
        Rewrite::ALL.iter().try_for_each(|rewrite| match rewrite {
            Rewrite::BlankNodes => self.replace_blank_nodes(pattern),
            Rewrite::ImpossibleTerms => self.drop_impossible(pattern),
            Rewrite::LabelledBlankNodes => self.number_solutions(pattern),
            Rewrite::GraphScope => graph::scope(pattern, self.meter),
            Rewrite::DistinctSolutions => self.project_solutions(pattern),
            Rewrite::Paths => self.expand_path(pattern),
            // It applies to an operation, not to a pattern.
            Rewrite::Transfers => Ok(()),
        })
    }

    /// The endpoint evaluates the group. Only the variables that it binds and notices stay here,
    /// which other rewrites may rename.
    fn service(&mut self, group: &mut Pattern, clause: &mut Service) -> Result {
        self.calls_out = true;
        let variables = variables::in_scope(group, self.meter)?;
        let certain = variables::certain(group, self.meter)?;
        clause.variables = variables
            .iter()
            .map(|variable| (variable.clone(), certain.contains(variable)))
            .collect();

        let noticed = noticed(group, self.meter)?;
        let mut irreplaceable = BTreeSet::new();
        add_irreplaceable(Child::Pattern(group), &mut irreplaceable);
        self.meter.take(
            noticed
                .iter()
                .map(|variable| 2 * (size_of::<Expression>() + variable.as_str().len()))
                .sum(),
        )?;
        clause.noticed = noticed
            .iter()
            .map(|variable| (variable.clone(), !irreplaceable.contains(variable)))
            .collect();

        let bound = Pattern::Values(Values { variables, ..Values::default() });
        *group = bound.filtered(noticed.into_iter().map(Expression::Variable).collect());
        Ok(())
    }

    /// Rewrites what is below a pattern or an expression, unless something has failed already.
    fn child(
        &mut self,
        child: Child<&mut Pattern, &mut Expression, &mut Variable>,
        outcome: &mut Result,
    ) {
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

    fn replace_blank_nodes(&mut self, pattern: &mut Pattern) -> Result {
        match pattern {
            Pattern::Triples(triples) => {
                triples.iter_mut().try_for_each(|t| self.ends([&mut t.subject, &mut t.object]))
            }
            Pattern::Path(way) => self.ends([&mut way.subject, &mut way.object]),
            Pattern::Values(values) => {
                values.cells.iter_mut().flatten().for_each(name_stored_blank);
                Ok(())
            }
            _ => Ok(()),
        }
    }

    /// Replaces the blank nodes in the subject and the object of a triple or a path.
    fn ends(&mut self, ends: [&mut TermPattern; 2]) -> Result {
        self.meter.spend(NODE_STEPS)?;
        for term in ends {
            match term {
                TermPattern::Blank(node) => {
                    if !self.blanks.contains_key(node) {
                        self.meter
                            .take(size_of::<(BlankNode, Variable)>() + node.as_str().len())?;
                        let variable = self.hidden_variable();
                        self.blanks.insert(node.clone(), variable);
                    }
                    *term = TermPattern::Variable(self.blanks[node].clone());
                }
                TermPattern::Triple(triple) => {
                    self.ends([&mut triple.subject, &mut triple.object])?
                }
                _ => {}
            }
        }
        Ok(())
    }

    fn hidden_variable(&mut self) -> Variable {
        self.variables += 1;
        Variable::new_unchecked(format!("{HIDDEN}{}", self.variables))
    }

    fn drop_impossible(&self, pattern: &mut Pattern) -> Result {
        let may_match = match pattern {
            Pattern::Triples(triples) => {
                triples.iter().all(|t| is_possible(&t.subject, 0) && is_possible(&t.object, 0))
            }
            Pattern::Path(way) => is_possible(&way.subject, 0) && is_possible(&way.object, 0),
            _ => true,
        };
        if !may_match {
            let variables = variables::in_scope(pattern, self.meter)?;
            *pattern = Pattern::Values(Values { variables, ..Values::default() });
        }
        Ok(())
    }

    fn project_solutions(&self, pattern: &mut Pattern) -> Result {
        if let Pattern::Group(inner, _, aggregates) = pattern
            && aggregates
                .iter()
                .any(|(_, aggregate)| aggregate.distinct && aggregate.argument.is_none())
        {
            let mut named = variables::in_scope(inner, self.meter)?;
            named.retain(|variable| !variable.as_str().starts_with(HIDDEN));
            **inner = Pattern::Project(Box::new(take(&mut **inner)), named);
        }
        Ok(())
    }

    fn expand_path(&mut self, pattern: &mut Pattern) -> Result {
        let Pattern::Path(way) = pattern else { return Ok(()) };
        *pattern = self.path(&way.subject, &way.path, &way.object)?;
        Ok(())
    }

    /// Turns alternatives and sequences into unions and joins.
    fn path(
        &mut self,
        subject: &TermPattern,
        path: &Path,
        object: &TermPattern,
    ) -> Result<Pattern> {
        match path {
            Path::Reverse(inner) => return self.path(object, inner, subject),
            Path::Alternative(parts) => {
                return parts
                    .iter()
                    .map(|part| self.path(subject, part, object))
                    .collect::<Result<_>>()
                    .map(Pattern::Union);
            }
            Path::Sequence(parts) if !parts.is_empty() => {
                let mut elements = Vec::new();
                let mut from = None;
                for (position, part) in parts.iter().enumerate() {
                    let to = (position + 1 < parts.len())
                        .then(|| TermPattern::Variable(self.hidden_variable()));
                    let step = self.path(
                        from.as_ref().unwrap_or(subject),
                        part,
                        to.as_ref().unwrap_or(object),
                    )?;
                    elements.push(Element::Join(step));
                    from = to;
                }
                return Ok(Pattern::Sequence(elements));
            }
            _ => {}
        }
        let bytes = size_of::<Element>()
            + size_of::<PathPattern>()
            + subject.heap_bytes()
            + path.bytes()
            + object.heap_bytes();
        self.meter.take(bytes)?;
        self.meter.spend(bytes)?;
        let subject = subject.clone();
        let object = object.clone();
        Ok(match path {
            Path::Iri(iri) => Pattern::Triples(vec![TriplePattern {
                subject,
                predicate: Name::Iri(iri.clone()),
                object,
            }]),
            _ => Pattern::Path(Box::new(PathPattern { subject, path: path.clone(), object })),
        })
    }

    /// Consecutive BINDs see the same solution. If one has BNODE with an argument, a node for that
    /// solution is bound before it.
    fn number_solutions(&mut self, pattern: &mut Pattern) -> Result {
        let Pattern::Sequence(elements) = pattern else { return Ok(()) };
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
                    elements.push(Element::Bind(
                        variable.clone(),
                        Expression::call("BNODE", Vec::new()),
                    ));
                    variable
                });
                arguments.push(Expression::Variable(variable.clone()));
            }
            elements.push(element);
        }
        Ok(())
    }
}

fn name_stored_blank(term: &mut Term) {
    if let Term::BlankNode(node) = term
        && let Some(label) = crate::algebra::bindings::stored_blank(node.as_str())
    {
        *node = BlankNode::new_unchecked(label);
    }
}

/// Whether a fact can have a term. `depth` triple terms are around it.
fn is_possible(term: &TermPattern, depth: usize) -> bool {
    let TermPattern::Triple(triple) = term else { return true };
    let has_subject = !matches!(triple.subject, TermPattern::Literal(_) | TermPattern::Triple(_));
    has_subject && depth < DEPTH_MAX && is_possible(&triple.object, depth + 1)
}

/// Finds the arguments of each BNODE that has one. A BNODE inside of another's argument makes that
/// call fail anyway.
fn find_labelled_blanks<'e>(
    expression: &'e mut Expression,
    calls: &mut Vec<&'e mut Vec<Expression>>,
) {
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

/// The operations of [`Rewrite::Transfers`].
fn transfer(
    kind: Transfer,
    from: Option<NamedNode>,
    to: Option<NamedNode>,
) -> Result<Vec<Operation>> {
    let is = |graph: &Option<NamedNode>, name: &str| {
        graph.as_ref().is_some_and(|graph| graph.as_str() == name)
    };
    if is(&to, UNION_GRAPH) || kind == Transfer::Move && is(&from, UNION_GRAPH) {
        return Err(QueryError::writes_union());
    }
    if from == to {
        return Ok(Vec::new());
    }
    // The union has the facts of the target, which would be lost if that were cleared first.
    let has_target = is(&from, UNION_GRAPH)
        && to.is_some()
        && !is(&to, SETTINGS_GRAPH)
        && !is(&to, SHAPES_GRAPH);
    let clear = |graph: &Option<NamedNode>| {
        Operation::Clear(graph.clone().map_or(Graphs::Default, Graphs::One))
    };
    let before = (kind != Transfer::Add && !has_target).then(|| clear(&to));
    let after = (kind == Transfer::Move).then(|| clear(&from));
    let [s, p, o] = [TRANSFERRED, "p", "o"].map(Variable::new_unchecked);
    let triples = vec![TriplePattern {
        subject: TermPattern::Variable(s),
        predicate: Name::Variable(p),
        object: TermPattern::Variable(o),
    }];
    // DEFAULT is the stored graph, also where a WHERE would read the union.
    let source = from.unwrap_or_else(|| NamedNode::new_unchecked(DEFAULT_GRAPH));
    let pattern = Pattern::Graph(Name::Iri(source), Box::new(Pattern::Triples(triples.clone())));
    let insert = vec![Quads { graph: to.map(Name::Iri), triples }];
    let copy = Operation::Modify(Box::new(Modify {
        delete: Vec::new(),
        insert,
        using: None,
        pattern,
        base: None,
    }));
    Ok(before.into_iter().chain([copy]).chain(after).collect())
}

/// Resolves or refuses the special graphs that an operation names outside of its WHERE.
fn check_graphs(operation: &mut Operation) -> Result {
    let check_all = |all: &[Quads]| {
        all.iter().flat_map(|quads| &quads.graph).try_for_each(|name| check_graph(name.as_str()))
    };
    match operation {
        Operation::InsertData(data) | Operation::DeleteData(data) => check_all(data),
        Operation::Modify(modify) => {
            check_all(&modify.delete)?;
            check_all(&modify.insert)?;
            resolve_dataset(&mut modify.using)?
                .map_or(Ok(()), |stated| check_graph(stated.as_str()))
        }
        Operation::Transfer { from, to, .. } => {
            from.iter().chain(&*to).try_for_each(|name| check_graph(name.as_str()))
        }
        Operation::Clear(Graphs::One(name)) | Operation::Load { into: Some(name), .. } => {
            check_graph(name.as_str())
        }
        Operation::Clear(_)
        | Operation::Load { .. }
        | Operation::Create { .. }
        | Operation::Require { .. } => Ok(()),
    }
}

fn check_supported(pattern: &Pattern) -> Result {
    match pattern {
        Pattern::Triples(triples) => triples
            .iter()
            .try_for_each(|triple| extensions::check_predicate(triple.predicate.as_str())),
        Pattern::Graph(Name::Iri(graph), _) => check_graph(graph.as_str()),
        Pattern::Path(way) => extensions::check_path(&way.path),
        Pattern::Values(values) => values.cells.iter().flatten().try_for_each(check_term_depth),
        _ => Ok(()),
    }
}

fn check_depth(template: &[Quads]) -> Result {
    fn depth(term: &TermPattern) -> usize {
        if let TermPattern::Triple(triple) = term {
            1 + depth(&triple.subject).max(depth(&triple.object))
        } else {
            0
        }
    }
    let mut triples = template.iter().flat_map(|quads| &quads.triples);
    if triples.any(|triple| depth(&triple.object) > DEPTH_MAX) {
        Err(QueryError::too_deep())
    } else {
        Ok(())
    }
}

fn check_term_depth(term: &Term) -> Result {
    let nested = std::iter::successors(Some(term), |term| match term {
        Term::Triple(triple) => Some(&triple.object),
        _ => None,
    });
    if nested.count() > DEPTH_MAX + 1 { Err(QueryError::too_deep()) } else { Ok(()) }
}
