//! Parses queries and updates into algebra, and rejects what Beam doesn't support.
//!
//! Rewrites that simplify the next steps and make the evaluator follow the standard:
//!
//! - Blank nodes in patterns become variables that no query can name, numbered in order of appearance.
//! - GRAPH is evaluated in each graph by itself: see [`graph`].
//! - BNODE with an argument creates a new node in every solution, the same for the same argument: it also gets the number of the solution
//!   ([`NEW_BLANK`]).
//! - An alternative in a path becomes a union, and a sequence a join, except within a closure: the standard counts a solution once for each
//!   path, the evaluator once in all.
//! - The argument of COUNT is bound before counting. Otherwise an expression that fails for one solution would leave the count unbound.
//!   `COUNT(DISTINCT *)` ignores variables that stand for blank nodes.
//! - `SELECT *` returns variables in the order in which the query names them.
//! - A pattern with a triple term that RDF does not allow, such as one with a literal as its subject, has no rows.

use super::error::QueryError;
use super::expressions::tree::{children, children_mut};
use super::prologue::{self, Declared};
use super::syntax::{below, check, parsed};
use super::{aliases, columns, graph, scan};
use oxrdf::{BlankNode, NamedNode, Variable};
use spargebra::algebra::{
    AggregateExpression, AggregateFunction, Expression, Function, GraphPattern, OrderExpression,
    PropertyPathExpression as Path,
};
use spargebra::term::{GroundTerm, Term, TermPattern, TriplePattern};
use std::collections::{BTreeSet, HashMap};

/// A query that can be evaluated, and a hash of its text, since the parser draws random labels for blank nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Query(pub(super) spargebra::Query, pub(super) blake3::Hash);

/// An update that can be planned: its operations, with the base IRI of each part.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Update(pub(super) Vec<spargebra::Update>);

/// Parses a query. `base` is for relative IRIs.
pub fn parse_query(sparql: &str, base: Option<&str>) -> Result<Query, QueryError> {
    check(sparql)?;
    let parser = Declared::new(base).parser()?;
    let mut query = parsed(
        sparql,
        |text| parser.clone().parse_query(text),
        |query| match query {
            spargebra::Query::Select { pattern, .. }
            | spargebra::Query::Construct { pattern, .. }
            | spargebra::Query::Describe { pattern, .. }
            | spargebra::Query::Ask { pattern, .. } => aliases::unwrap(pattern),
        },
    )?;
    if let spargebra::Query::Select { pattern, .. } = &mut query
        && columns::selects_all(sparql)
    {
        columns::order(pattern);
    }
    match &mut query {
        spargebra::Query::Select { pattern, .. }
        | spargebra::Query::Construct { pattern, .. }
        | spargebra::Query::Describe { pattern, .. }
        | spargebra::Query::Ask { pattern, .. } => Rewrite::default().pattern(pattern, false)?,
    }
    let asked = blake3::hash(format!("{}\n{sparql}", base.unwrap_or_default()).as_bytes());
    Ok(Query(query, asked))
}

/// Parses an update. `base` is for relative IRIs.
pub fn parse_update(sparql: &str, base: Option<&str>) -> Result<Update, QueryError> {
    check(sparql)?;
    let (mut declared, mut updates, mut labels) = (Declared::new(base), vec![], BTreeSet::new());
    let starts = prologue::parts(sparql);
    let ends = starts[1..].iter().copied().chain([sparql.len()]);
    for (start, end) in starts.iter().copied().zip(ends) {
        let part = &sparql[start..end];
        let mut update = parse_part(part, &declared).map_err(|e| below(e, scan::position(sparql, start)))?;
        let mut rewrite = Rewrite::default();
        for operation in &mut update.operations {
            rewrite.operation(operation)?;
        }
        if starts.len() > 1 {
            declared.add(part)?;
            let own: BTreeSet<String> =
                update.operations.iter().flat_map(prologue::labels).map(str::to_owned).collect();
            if let Some(label) = own.intersection(&labels).next() {
                let message = format!("the blank node _:{label} cannot be shared by several operations");
                return Err(QueryError::Syntax { message, at: None });
            }
            labels.extend(own);
        }
        updates.push(update);
    }
    Ok(Update(updates))
}

fn parse_part(part: &str, declared: &Declared) -> Result<spargebra::Update, QueryError> {
    use spargebra::GraphUpdateOperation as Operation;
    let parser = declared.parser()?;
    parsed(
        part,
        |text| parser.clone().parse_update(text),
        |update| {
            update.operations.iter_mut().find_map(|operation| match operation {
                Operation::DeleteInsert { pattern, .. } => aliases::unwrap(pattern),
                _ => None,
            })
        },
    )
}

#[derive(Default)]
struct Rewrite {
    blanks: HashMap<BlankNode, Variable>,
    solutions: usize,
}

/// The function that stands for BNODE with an argument. Its second argument is the solution's number.
pub(super) const NEW_BLANK: &str = "urn:beam:function:new-blank";

impl Rewrite {
    fn operation(&mut self, operation: &mut spargebra::GraphUpdateOperation) -> Result<(), QueryError> {
        use spargebra::GraphUpdateOperation as Operation;
        match operation {
            Operation::DeleteInsert { pattern, .. } => self.pattern(pattern, false),
            // LOAD SILENT does nothing when it fails.
            Operation::Load { source, silent: false, .. } => Err(QueryError::Unsupported(format!(
                "LOAD {source} is not supported: Beam opens no connections for an update. Load a file with `beam load`"
            ))),
            _ => Ok(()),
        }
    }

    /// `named`: whether the pattern is inside of GRAPH.
    fn pattern(&mut self, pattern: &mut GraphPattern, named: bool) -> Result<(), QueryError> {
        match pattern {
            GraphPattern::Bgp { patterns } => {
                for TriplePattern { subject, object, .. } in &mut *patterns {
                    self.term(subject);
                    self.term(object);
                }
                if !patterns.iter().all(|t| is_possible(&t.subject) && is_possible(&t.object)) {
                    *pattern = no_rows(pattern);
                }
                Ok(())
            }
            GraphPattern::Path { subject, object, .. } if !is_possible(subject) || !is_possible(object) => {
                *pattern = no_rows(pattern);
                Ok(())
            }
            GraphPattern::Path { subject, path, object } => {
                self.term(subject);
                self.term(object);
                let made = self.path(subject.clone(), path, object.clone())?;
                *pattern = made;
                Ok(())
            }
            GraphPattern::Join { left, right }
            | GraphPattern::Union { left, right }
            | GraphPattern::Minus { left, right } => {
                self.pattern(left, named)?;
                self.pattern(right, named)
            }
            GraphPattern::LeftJoin { left, right, expression } => {
                self.pattern(left, named)?;
                self.pattern(right, named)?;
                expression.iter_mut().try_for_each(|e| self.expression(e, named))
            }
            GraphPattern::Filter { expr, inner } => {
                self.pattern(inner, named)?;
                self.expression(expr, named)
            }
            GraphPattern::Extend { .. } => self.extends(pattern, named),
            GraphPattern::Graph { inner, .. } => {
                self.pattern(inner, true)?;
                graph::scope(pattern);
                Ok(())
            }
            GraphPattern::OrderBy { inner, expression } => {
                self.pattern(inner, named)?;
                expression.iter_mut().try_for_each(|e| match e {
                    OrderExpression::Asc(e) | OrderExpression::Desc(e) => self.expression(e, named),
                })
            }
            GraphPattern::Project { inner, .. }
            | GraphPattern::Distinct { inner }
            | GraphPattern::Reduced { inner }
            | GraphPattern::Slice { inner, .. } => self.pattern(inner, named),
            GraphPattern::Group { inner, aggregates, .. } => {
                if is_nested(aggregates) {
                    let message = "an aggregate cannot contain another aggregate: use a sub-select for the inner one";
                    return Err(QueryError::Syntax { message: message.into(), at: None });
                }
                self.pattern(inner, named)?;
                let counts_solutions =
                    |(_, a): &(_, _)| matches!(a, AggregateExpression::CountSolutions { distinct: true });
                if !named && aggregates.iter().any(counts_solutions) {
                    without_blanks(inner);
                }
                for (_, aggregate) in aggregates {
                    if let AggregateExpression::FunctionCall { name, expr, .. } = aggregate {
                        self.expression(expr, named)?;
                        if *name == AggregateFunction::Count {
                            self.bind(expr, inner);
                        }
                    }
                }
                Ok(())
            }
            GraphPattern::Values { .. } => Ok(()),
            GraphPattern::Service { name, .. } => Err(QueryError::Unsupported(format!(
                "SERVICE {name} is not supported: Beam opens no connections for a query"
            ))),
        }
    }

    /// Turns alternatives and sequences into unions and joins, which count a solution once for each path.
    fn path(&mut self, subject: TermPattern, path: &Path, object: TermPattern) -> Result<GraphPattern, QueryError> {
        Ok(match path {
            Path::NamedNode(predicate) => {
                let predicate = predicate.clone().into();
                GraphPattern::Bgp { patterns: vec![TriplePattern { subject, predicate, object }] }
            }
            Path::Reverse(path) => self.path(object, path, subject)?,
            Path::Alternative(a, b) => GraphPattern::Union {
                left: Box::new(self.path(subject.clone(), a, object.clone())?),
                right: Box::new(self.path(subject, b, object)?),
            },
            Path::Sequence(a, b) => {
                let mut middle = TermPattern::BlankNode(BlankNode::default());
                self.term(&mut middle);
                GraphPattern::Join {
                    left: Box::new(self.path(subject, a, middle.clone())?),
                    right: Box::new(self.path(middle, b, object)?),
                }
            }
            _ => GraphPattern::Path { subject, path: path.clone(), object },
        })
    }

    /// Binds a counted expression to a variable, so that solutions for which it fails aren't counted.
    fn bind(&mut self, counted: &mut Expression, inner: &mut GraphPattern) {
        if matches!(counted, Expression::Variable(_)) {
            return;
        }
        let variable = Variable::new_unchecked(format!("_:counted{}", self.solutions));
        self.solutions += 1;
        let expression = std::mem::replace(counted, variable.clone().into());
        *inner = GraphPattern::Extend { inner: Box::new(std::mem::take(inner)), variable, expression };
    }

    /// A chain of BIND and SELECT expressions, which all see the same solution.
    fn extends(&mut self, pattern: &mut GraphPattern, named: bool) -> Result<(), QueryError> {
        let solution = Variable::new_unchecked(format!("_:solution{}", self.solutions));
        let (mut at, mut numbered) = (pattern, false);
        while let GraphPattern::Extend { inner, expression, .. } = at {
            self.expression(expression, named)?;
            numbered |= number_blanks(expression, &solution);
            at = inner;
        }
        self.pattern(at, named)?;
        if numbered {
            self.solutions += 1;
            let inner = Box::new(std::mem::take(at));
            let expression = Expression::FunctionCall(Function::BNode, vec![]);
            *at = GraphPattern::Extend { inner, variable: solution, expression };
        }
        Ok(())
    }

    fn expression(&mut self, expression: &mut Expression, named: bool) -> Result<(), QueryError> {
        match expression {
            Expression::Exists(pattern) => self.pattern(pattern, named),
            _ => children_mut(expression).into_iter().try_for_each(|e| self.expression(e, named)),
        }
    }

    /// Gives blank nodes the names of variables.
    fn term(&mut self, term: &mut TermPattern) {
        match term {
            TermPattern::BlankNode(node) => {
                let next = self.blanks.len() + 1;
                let name = || Variable::new_unchecked(format!("_:{next}"));
                *term = self.blanks.entry(node.clone()).or_insert_with(name).clone().into();
            }
            TermPattern::Triple(triple) => {
                self.term(&mut triple.subject);
                self.term(&mut triple.object);
            }
            _ => {}
        }
    }
}

/// Whether one of these aggregates is in the expression of another.
fn is_nested(aggregates: &[(Variable, AggregateExpression)]) -> bool {
    aggregates.iter().any(|(_, aggregate)| match aggregate {
        AggregateExpression::FunctionCall { expr, .. } => aggregates.iter().any(|(result, _)| uses(expr, result)),
        AggregateExpression::CountSolutions { .. } => false,
    })
}

fn uses(expression: &Expression, variable: &Variable) -> bool {
    matches!(expression, Expression::Variable(v) if v == variable)
        || children(expression).into_iter().any(|e| uses(e, variable))
}

/// Whether RDF allows the term: the subject of a triple term is an IRI or a blank node.
fn is_possible(term: &TermPattern) -> bool {
    match term {
        TermPattern::Triple(triple) => {
            !matches!(triple.subject, TermPattern::Literal(_) | TermPattern::Triple(_)) && is_possible(&triple.object)
        }
        _ => true,
    }
}

/// A pattern with the same variables and without rows.
fn no_rows(pattern: &GraphPattern) -> GraphPattern {
    let mut variables = vec![];
    pattern.on_in_scope_variable(|variable| {
        if !variables.contains(variable) {
            variables.push(variable.clone());
        }
    });
    GraphPattern::Values { variables, bindings: vec![] }
}

/// Projects a pattern to the variables that the query can name, so that solutions which differ in nothing else count once.
fn without_blanks(pattern: &mut GraphPattern) {
    let mut variables = BTreeSet::new();
    pattern.on_in_scope_variable(|variable| {
        if !variable.as_str().starts_with("_:") {
            variables.insert(variable.clone());
        }
    });
    let inner = Box::new(std::mem::take(pattern));
    *pattern = GraphPattern::Project { inner, variables: variables.into_iter().collect() };
}

/// The term, if it contains no variable and no blank node.
pub(super) fn ground(term: &TermPattern) -> Option<GroundTerm> {
    Term::try_from(term.clone()).ok()?.try_into().ok()
}

/// Adds the number of the solution to each BNODE with an argument.
fn number_blanks(expression: &mut Expression, solution: &Variable) -> bool {
    let mut numbered = false;
    for child in children_mut(expression) {
        numbered |= number_blanks(child, solution);
    }
    match expression {
        Expression::FunctionCall(function @ Function::BNode, arguments) if arguments.len() == 1 => {
            *function = Function::Custom(NamedNode::new_unchecked(NEW_BLANK));
            arguments.push(solution.clone().into());
            true
        }
        _ => numbered,
    }
}

/// Whether a path may have length zero.
pub(super) fn may_be_empty(path: &Path) -> bool {
    match path {
        Path::NamedNode(_) | Path::NegatedPropertySet(_) => false,
        Path::ZeroOrMore(_) | Path::ZeroOrOne(_) => true,
        Path::Reverse(p) | Path::OneOrMore(p) => may_be_empty(p),
        Path::Sequence(a, b) => may_be_empty(a) && may_be_empty(b),
        Path::Alternative(a, b) => may_be_empty(a) || may_be_empty(b),
    }
}
