//! Replaces the operators and functions of a query by calls of Beam's, in their plain form.
//!
//! What decides which operand counts stays with the evaluator: `||`, `&&`, `!`, IF, COALESCE, BOUND and EXISTS. The functions themselves
//! are compared with spareval's in their own crate.

use super::marks::{marked, marked_literal, plain};
use super::order::order_term;
use super::triples;
use beam_functions::{Accumulator, Aggregate, Budget, Cell, Operator, Stopped, Unlimited};
use beam_sparql::Child;
use beam_sparql::algebra::{self, AggregateFunction, Element, Expression as E, Pattern};
use oxrdf::{BlankNode, Literal, NamedNode, Term, Variable};
use spareval::{AggregateFunctionAccumulator, QueryEvaluator};
use std::mem::{replace, take};

/// Rewrites patterns, and registers the functions that they call.
pub struct Rewrite {
    /// Knows all functions that were registered.
    pub evaluator: QueryEvaluator,
    names: usize,
    /// Whether the pattern is evaluated with the bindings of an outer row.
    is_in_exists: bool,
}

impl Rewrite {
    pub fn new(evaluator: QueryEvaluator) -> Self {
        Self { evaluator, names: 0, is_in_exists: false }
    }

    /// A name that no query can contain.
    fn name(&mut self) -> String {
        self.names += 1;
        format!("beam function {}", self.names)
    }

    /// A call of a function that sees terms without their marks.
    fn call(
        &mut self,
        arguments: Vec<E>,
        function: impl Fn(Vec<Cell<'_>>) -> Option<Term> + Send + Sync + 'static,
    ) -> E {
        let name = NamedNode::new_unchecked(self.name());
        let cell = |term: &Term| Cell::Owned(plain(term).into_owned());
        let function = move |terms: &[Term]| function(terms.iter().map(cell).collect());
        self.evaluator = take(&mut self.evaluator).with_custom_function(name.clone(), function);
        E::Unknown(name, arguments)
    }

    pub fn pattern(&mut self, pattern: &mut Pattern) {
        pattern.children_mut(&mut |child| self.child(child));
        match pattern {
            Pattern::Triples(all) if self.is_in_exists && all.iter().any(triples::needs_unifying) => {
                *pattern = triples::unify(take(all));
            }
            Pattern::Values(values) => {
                let triples = values.cells.iter_mut().flatten().filter(|term| term.is_triple());
                triples.for_each(|term| *term = marked(term.clone()));
            }
            Pattern::Filter(_, conditions) => conditions.iter_mut().for_each(|condition| self.truth(condition)),
            Pattern::Sequence(elements) => {
                for element in elements {
                    if let Element::Optional(_, conditions) = element {
                        conditions.iter_mut().for_each(|condition| self.truth(condition));
                    }
                }
            }
            Pattern::OrderBy(_, keys) => {
                for key in keys {
                    let sorted = |mut cells: Vec<Cell<'_>>| Some(order_term(marked(cells.remove(0).into_term())));
                    key.expression = self.call(vec![key.expression.clone()], sorted);
                }
            }
            Pattern::Group(inner, _, aggregates) => {
                let binds = aggregates.iter_mut().filter_map(|(_, aggregate)| self.aggregate(aggregate)).collect();
                **inner = take(&mut **inner).followed_by(binds);
            }
            _ => {}
        }
    }

    fn child(&mut self, child: Child<&mut Pattern, &mut E, &mut Variable>) {
        match child {
            Child::Pattern(pattern) => self.pattern(pattern),
            Child::Expression(expression) => self.expression(expression),
            Child::Variable(_) => {}
        }
    }

    fn expression(&mut self, expression: &mut E) {
        let is_in_exists = self.is_in_exists;
        self.is_in_exists |= matches!(expression, E::Exists(_));
        expression.children_mut(&mut |child| self.child(child));
        self.is_in_exists = is_in_exists;
        *expression = match replace(expression, E::Or(Vec::new())) {
            E::Literal(literal) => E::Literal(marked_literal(literal)),
            E::Or(operands) => E::Or(self.truths(operands)),
            E::And(operands) => E::And(self.truths(operands)),
            E::Not(operand) => self.truths(vec![*operand]).remove(0).negated(),
            E::Plus(operand) => self.call(vec![*operand], |mut cells| result(beam_functions::plus(cells.remove(0)))),
            E::Minus(operand) => self.call(vec![*operand], |mut cells| result(beam_functions::minus(cells.remove(0)))),
            E::Compare(operator, operands) => self.binary(operator, *operands),
            E::Arithmetic(first, rest) => {
                rest.into_iter().fold(*first, |left, (operator, right)| self.binary(operator, [left, right]))
            }
            // IN fails with its operand, even if the list is empty.
            E::In(operand, list) if list.is_empty() => self.call(vec![*operand], |_| Some(Literal::from(false).into())),
            E::In(operand, list) => {
                E::Or(list.into_iter().map(|item| self.binary(Operator::Equal, [(*operand).clone(), item])).collect())
            }
            E::Call(function, mut arguments) if function.is_evaluated_by_engine() => {
                if function.name.as_str() == "IF" {
                    self.truth(&mut arguments[0]);
                }
                E::Call(function, arguments)
            }
            E::Call(function, arguments) => {
                let call = function.prepare(&vec![None; arguments.len()], &NoQuery).unwrap();
                self.call(arguments, move |cells| result(call.evaluate(cells.into(), &NoQuery)))
            }
            other => other,
        };
    }

    fn binary(&mut self, operator: Operator, operands: [E; 2]) -> E {
        self.call(operands.into(), move |mut cells| {
            result(beam_functions::binary(operator, cells.remove(0), cells.remove(0), &Unlimited))
        })
    }

    /// Replaces an expression by its effective boolean value.
    fn truth(&mut self, expression: &mut E) {
        *expression =
            self.call(vec![expression.clone()], |mut cells| Some(Literal::from(cells.remove(0).truth()?).into()));
    }

    fn truths(&mut self, mut operands: Vec<E>) -> Vec<E> {
        operands.iter_mut().for_each(|operand| self.truth(operand));
        operands
    }

    /// Returns what binds its argument. The evaluator would leave a count unbound if the argument fails for one solution.
    fn aggregate(&mut self, aggregate: &mut algebra::Aggregate) -> Option<Element> {
        let own = match &aggregate.function {
            AggregateFunction::Sum => Some(Aggregate::Sum),
            AggregateFunction::Avg => Some(Aggregate::Avg),
            AggregateFunction::Min => Some(Aggregate::Min),
            AggregateFunction::Max => Some(Aggregate::Max),
            AggregateFunction::GroupConcat(separator) => Some(Aggregate::GroupConcat(separator.clone())),
            _ => None,
        };
        if let Some(own) = own {
            let name = NamedNode::new_unchecked(self.name());
            let start = move || Box::new(Accumulating(own.start())) as Box<_>;
            self.evaluator = take(&mut self.evaluator).with_custom_aggregate_function(name.clone(), start);
            aggregate.function = AggregateFunction::Named(name);
        }
        let argument = aggregate.argument.as_mut().filter(|argument| !matches!(argument, E::Variable(_)))?;
        let variable = Variable::new_unchecked(self.name());
        Some(Element::Bind(variable.clone(), replace(argument, E::Variable(variable))))
    }
}

fn result(outcome: Result<Cell<'_>, beam_functions::Error>) -> Option<Term> {
    assert!(matches!(outcome, Ok(_) | Err(beam_functions::Error::Type)), "{outcome:?}");
    Some(marked(outcome.ok()?.into_term()))
}

struct Accumulating(Accumulator);

impl AggregateFunctionAccumulator for Accumulating {
    fn accumulate(&mut self, element: Term) {
        self.0.accumulate(plain(&element).into_owned(), &Unlimited).unwrap();
    }

    fn finish(&mut self) -> Option<Term> {
        self.0.finish(&Unlimited).unwrap().map(marked)
    }
}

/// Queries that are compared have no base, and results that do not depend on time or chance.
struct NoQuery;

impl Budget for NoQuery {
    fn reserve(&self, _: usize) -> Result<(), Stopped> {
        Ok(())
    }

    fn work(&self, _: usize) -> Result<(), Stopped> {
        Ok(())
    }
}

impl beam_functions::Context for NoQuery {
    fn now(&self) -> std::time::Duration {
        panic!("NOW has no oracle")
    }

    fn base_iri(&self) -> Option<&oxiri::Iri<String>> {
        None
    }

    fn random(&self) -> [u8; 16] {
        panic!("chance has no oracle")
    }

    fn new_blank(&self) -> BlankNode {
        BlankNode::default()
    }
}
