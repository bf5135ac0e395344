//! Replaces the expressions of a query by calls of Beam's functions.
//!
//! What decides which operand counts stays with the evaluator: `||`, `&&`, `!`, IF, COALESCE, BOUND and EXISTS; so do functions of texts
//! and IRIs. Everything between them becomes one call, whose arguments are variables and results of the evaluator.

use super::code::Code;
use super::order::order_term;
use super::triples;
use crate::query::expressions::marks::{marked, marked_literal, plain};
use crate::query::expressions::tree::children;
use crate::query::expressions::{Aggregate, List, Operation};
use oxrdf::vocab::xsd;
use oxrdf::{Literal, NamedNode, Term};
use spareval::QueryEvaluator;
use spargebra::algebra::{AggregateExpression, AggregateFunction, Expression, Function, GraphPattern, OrderExpression};
use spargebra::term::{GroundTerm, GroundTriple};

/// Rewrites patterns, and registers the functions that they call.
pub struct Rewrite {
    /// Knows all functions that were registered.
    pub evaluator: QueryEvaluator,
    names: usize,
}

impl Rewrite {
    pub fn new(evaluator: QueryEvaluator) -> Self {
        Self { evaluator, names: 0 }
    }

    /// A name that no query can contain.
    fn name(&mut self) -> NamedNode {
        self.names += 1;
        NamedNode::new_unchecked(format!("beam function {}", self.names))
    }

    fn register(&mut self, function: impl Fn(&[Term]) -> Option<Term> + Send + Sync + 'static) -> Function {
        let name = self.name();
        self.evaluator = std::mem::take(&mut self.evaluator).with_custom_function(name.clone(), function);
        Function::Custom(name)
    }

    /// `exists`: whether the pattern is evaluated with the bindings of an outer row.
    pub fn pattern(&mut self, pattern: &mut GraphPattern, exists: bool) {
        match pattern {
            GraphPattern::Bgp { patterns } if exists && patterns.iter().any(triples::needs_unifying) => {
                *pattern = triples::unify(std::mem::take(patterns));
            }
            GraphPattern::Bgp { .. } | GraphPattern::Path { .. } => {}
            GraphPattern::Values { bindings, .. } => {
                bindings.iter_mut().flatten().flatten().for_each(mark_triple);
            }
            GraphPattern::Join { left, right }
            | GraphPattern::Union { left, right }
            | GraphPattern::Minus { left, right } => {
                self.pattern(left, exists);
                self.pattern(right, exists);
            }
            GraphPattern::LeftJoin { left, right, expression } => {
                self.pattern(left, exists);
                self.pattern(right, exists);
                *expression = expression.take().map(|e| self.truth(e));
            }
            GraphPattern::Filter { expr, inner } => {
                self.pattern(inner, exists);
                *expr = self.truth(take(expr));
            }
            GraphPattern::Extend { inner, expression, .. } => {
                self.pattern(inner, exists);
                *expression = self.expression(take(expression));
            }
            GraphPattern::OrderBy { inner, expression } => {
                self.pattern(inner, exists);
                for order in expression {
                    let (OrderExpression::Asc(e) | OrderExpression::Desc(e)) = order;
                    *e = self.order(take(e));
                }
            }
            GraphPattern::Group { inner, aggregates, .. } => {
                self.pattern(inner, exists);
                aggregates.iter_mut().for_each(|(_, aggregate)| self.aggregate(aggregate));
            }
            GraphPattern::Graph { inner, .. }
            | GraphPattern::Project { inner, .. }
            | GraphPattern::Distinct { inner }
            | GraphPattern::Reduced { inner }
            | GraphPattern::Slice { inner, .. }
            | GraphPattern::Service { inner, .. } => self.pattern(inner, exists),
        }
    }

    /// An expression whose result is a term.
    fn expression(&mut self, expression: Expression) -> Expression {
        use Expression as E;
        match expression {
            E::NamedNode(_) | E::Variable(_) | E::Bound(_) => expression,
            E::Literal(literal) => marked_literal(literal).into(),
            E::Or(a, b) => E::Or(Box::new(self.truth(*a)), Box::new(self.truth(*b))),
            E::And(a, b) => E::And(Box::new(self.truth(*a)), Box::new(self.truth(*b))),
            E::Not(a) => E::Not(Box::new(self.truth(*a))),
            E::If(a, b, c) => {
                let (a, b, c) = (self.truth(*a), self.expression(*b), self.expression(*c));
                E::If(Box::new(a), Box::new(b), Box::new(c))
            }
            E::Coalesce(list) => E::Coalesce(list.into_iter().map(|e| self.expression(e)).collect()),
            E::Exists(mut pattern) => {
                self.pattern(&mut pattern, true);
                E::Exists(pattern)
            }
            E::In(a, list) if !list.iter().all(is_constant) => {
                // The evaluator asks whether one of the comparisons is true.
                let equal = |b| E::Equal(a.clone(), Box::new(b));
                let compared = list.into_iter().map(|b| self.expression(equal(b))).collect();
                E::In(Box::new(Literal::from(true).into()), compared)
            }
            // The evaluator compares ids.
            E::In(ref a, ref list) if is_variable(a) && !list.is_empty() && list.iter().all(is_iri) => expression,
            E::Equal(ref a, ref b) if (is_variable(a) && is_iri(b)) || (is_iri(a) && is_variable(b)) => expression,
            E::SameTerm(ref a, ref b) if [a, b].into_iter().all(|e| is_variable(e) || is_constant(e)) => expression,
            E::FunctionCall(Function::SubStr, mut arguments) => {
                let numbers = arguments.split_off(1);
                let text = self.expression(arguments.remove(0));
                let numbers = numbers.into_iter().map(|n| self.compute(n, true));
                E::FunctionCall(Function::SubStr, std::iter::once(text).chain(numbers).collect())
            }
            E::In(a, list) => self.compute(E::In(a, list), false),
            expression => match operation(expression.clone()) {
                Ok(_) => self.compute(expression, false),
                Err(E::FunctionCall(function, arguments)) => {
                    E::FunctionCall(function, arguments.into_iter().map(|e| self.expression(e)).collect())
                }
                Err(other) => other,
            },
        }
    }

    /// An expression whose result is true or false.
    fn truth(&mut self, expression: Expression) -> Expression {
        if is_boolean(&expression) {
            self.expression(expression)
        } else {
            let mut arguments = vec![];
            let code = Code::Truth(Box::new(self.code(expression, &mut arguments)));
            self.function(code, arguments, false)
        }
    }

    /// `plain`: whether the evaluator wants to read the number that results.
    fn compute(&mut self, expression: Expression, plain: bool) -> Expression {
        let mut arguments = vec![];
        let code = self.code(expression, &mut arguments);
        self.function(code, arguments, plain)
    }

    fn function(&mut self, code: Code, arguments: Vec<Expression>, plain: bool) -> Expression {
        match code {
            Code::Constant(Term::NamedNode(node), _) => node.into(),
            Code::Constant(Term::Literal(literal), _) if plain => literal.into(),
            Code::Constant(Term::Literal(literal), _) => marked_literal(literal).into(),
            code => {
                let run = move |terms: &[Term]| if plain { code.run_plain(terms) } else { code.run(terms) };
                Expression::FunctionCall(self.register(run), arguments)
            }
        }
    }

    /// The code of an expression. What the evaluator must compute is added to the arguments.
    fn code(&mut self, expression: Expression, arguments: &mut Vec<Expression>) -> Code {
        match expression {
            Expression::NamedNode(node) => Code::constant(node.into()),
            Expression::Literal(literal) => Code::constant(literal.into()),
            Expression::In(a, list) if list.iter().all(is_constant) => {
                let terms = list.into_iter().filter_map(|e| match e {
                    Expression::NamedNode(node) => Some(node.into()),
                    Expression::Literal(literal) => Some(literal.into()),
                    _ => None,
                });
                Code::OneOf(Box::new(self.code(*a, arguments)), List::new(terms.collect()))
            }
            expression => match operation(expression) {
                Ok((operation, operands)) => self.operation(operation, operands, arguments),
                Err(other) => {
                    let other = self.expression(other);
                    let i = arguments.iter().position(|a| *a == other && is_variable(a)).unwrap_or_else(|| {
                        arguments.push(other);
                        arguments.len() - 1
                    });
                    Code::Argument(i)
                }
            },
        }
    }

    fn operation(&mut self, operation: Operation, operands: Vec<Expression>, arguments: &mut Vec<Expression>) -> Code {
        let operands: Vec<Code> = operands.into_iter().map(|e| self.code(e, arguments)).collect();
        let constant = operands.iter().all(|code| matches!(code, Code::Constant(..)));
        let code = Code::Call(operation, operands);
        match constant.then(|| code.run_plain(&[])).flatten() {
            Some(result) => Code::constant(result),
            None => code,
        }
    }

    /// A sort key: see [`order_term`].
    fn order(&mut self, expression: Expression) -> Expression {
        let operand = self.expression(expression);
        let key = |terms: &[Term]| Some(order_term(marked(plain(terms.first()?).into_owned())));
        Expression::FunctionCall(self.register(key), vec![operand])
    }

    fn aggregate(&mut self, aggregate: &mut AggregateExpression) {
        let AggregateExpression::FunctionCall { name, expr, distinct } = aggregate else { return };
        let operand = take(expr);
        *expr = if *distinct && !is_variable(&operand) {
            // Equal terms must look the same to the evaluator.
            self.compute(operand, false)
        } else {
            self.expression(operand)
        };
        let Some(own) = Aggregate::of(name) else { return };
        let function = self.name();
        self.evaluator =
            std::mem::take(&mut self.evaluator).with_custom_aggregate_function(function.clone(), move || own.start());
        *name = AggregateFunction::Custom(function);
    }
}

fn take(expression: &mut Expression) -> Expression {
    std::mem::replace(expression, Literal::from(false).into())
}

fn is_variable(expression: &Expression) -> bool {
    matches!(expression, Expression::Variable(_))
}

fn is_iri(expression: &Expression) -> bool {
    matches!(expression, Expression::NamedNode(_))
}

fn is_constant(expression: &Expression) -> bool {
    matches!(expression, Expression::NamedNode(_) | Expression::Literal(_))
}

/// Whether the result can only be true or false.
fn is_boolean(expression: &Expression) -> bool {
    use Expression as E;
    use Function as F;
    match expression {
        E::Or(..) | E::And(..) | E::Not(_) | E::Exists(_) | E::Bound(_) | E::SameTerm(..) | E::In(..) => true,
        E::Equal(..) | E::Less(..) | E::LessOrEqual(..) | E::Greater(..) | E::GreaterOrEqual(..) => true,
        E::Literal(literal) => literal.datatype() == xsd::BOOLEAN && matches!(literal.value(), "true" | "false"),
        E::FunctionCall(function, _) => matches!(
            function,
            F::IsIri
                | F::IsBlank
                | F::IsLiteral
                | F::IsNumeric
                | F::IsTriple
                | F::Regex
                | F::Contains
                | F::StrStarts
                | F::StrEnds
                | F::LangMatches
                | F::HasLang
                | F::HasLangDir
        ),
        _ => false,
    }
}

/// The operation of an expression and its operands, unless it is left to the evaluator.
fn operation(expression: Expression) -> Result<(Operation, Vec<Expression>), Expression> {
    match Operation::of(&expression) {
        Some(operation) => Ok((operation, children(&expression).into_iter().cloned().collect())),
        None => Err(expression),
    }
}

/// Marks the literals in a triple term, which the evaluator would read.
fn mark_triple(term: &mut GroundTerm) {
    if let GroundTerm::Triple(triple) = term {
        mark_object(triple);
    }
}

fn mark_object(triple: &mut GroundTriple) {
    match &mut triple.object {
        GroundTerm::Literal(literal) => *literal = marked_literal(literal.clone()),
        GroundTerm::Triple(inner) => mark_object(inner),
        GroundTerm::NamedNode(_) => {}
    }
}
