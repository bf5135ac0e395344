//! The expressions and aggregates of generated requests. An error of SPARQL is `None`.

use super::patterns::{Row, Scope, project};
use super::{Failure, Result, distinct};
use crate::testing::canonical::is_new;
use beam_functions::{
    Budget, Cell, Context, Error, Function, Operator, Stopped, Unlimited, binary, minus, plus,
};
use beam_sparql::algebra::{Aggregate, AggregateFunction, Expression};
use oxrdf::{BlankNode, Literal, NamedNode, Term, Variable};

impl<'q> Scope<'_, 'q> {
    pub fn truth(self, expression: &'q Expression, row: &Row<'q>) -> Result<Option<bool>> {
        Ok(self.value(expression, row)?.and_then(|term| Cell::Owned(term).truth()))
    }

    pub fn value(self, expression: &'q Expression, row: &Row<'q>) -> Result<Option<Term>> {
        let values = |all: &'q [Expression]| {
            all.iter().map(|own| self.value(own, row)).collect::<Result<Vec<_>>>()
        };
        Ok(match expression {
            Expression::Variable(variable) => row.get(variable.as_str()).cloned(),
            Expression::Iri(iri) => Some(iri.clone().into()),
            Expression::Literal(literal) => Some(literal.clone().into()),
            Expression::Or(operands) => connect(values(operands)?, true),
            Expression::And(operands) => connect(values(operands)?, false),
            Expression::Not(operand) => self.truth(operand, row)?.map(|truth| boolean(!truth)),
            Expression::Compare(operator, operands) => {
                operate(*operator, self.value(&operands[0], row)?, self.value(&operands[1], row)?)
            }
            Expression::Arithmetic(first, rest) => {
                let mut result = self.value(first, row)?;
                for (operator, operand) in rest {
                    result = operate(*operator, result, self.value(operand, row)?);
                }
                result
            }
            Expression::In(operand, list) => {
                let operand = self.value(operand, row)?;
                let equalities = values(list)?
                    .into_iter()
                    .map(|item| operate(Operator::Equal, operand.clone(), item));
                connect(equalities.collect(), true)
            }
            Expression::Exists(pattern) => {
                Some(boolean(!Scope { constants: row, ..self }.evaluate(pattern)?.is_empty()))
            }
            Expression::Plus(operand) => {
                self.value(operand, row)?.and_then(|term| result(plus(Cell::Owned(term))))
            }
            Expression::Minus(operand) => {
                self.value(operand, row)?.and_then(|term| result(minus(Cell::Owned(term))))
            }
            Expression::Call(function, arguments) => call(function, &values(arguments)?)?,
            Expression::Unknown(..) => return Err(Failure::Refused),
        })
    }

    pub fn group(
        self,
        rows: Vec<Row<'q>>,
        keys: &'q [Variable],
        aggregates: &'q [(Variable, Aggregate)],
    ) -> Result<Vec<Row<'q>>> {
        let keys_of_rows = Vec::from_iter(rows.iter().map(|row| project(row, keys)));
        let mut groups =
            if keys.is_empty() { vec![Row::new()] } else { distinct(keys_of_rows.clone()) };
        self.spend(groups.len() * rows.len())?;

        for group in &mut groups {
            let members = Vec::from_iter(
                (0..rows.len()).filter(|i| keys_of_rows[*i] == *group).map(|i| &rows[i]),
            );
            for (variable, aggregate) in aggregates {
                group.extend(
                    self.aggregate(aggregate, &members)?.map(|term| (variable.as_str(), term)),
                );
            }
        }
        Ok(groups)
    }

    fn aggregate(self, aggregate: &'q Aggregate, rows: &[&Row<'q>]) -> Result<Option<Term>> {
        let Some(argument) = &aggregate.argument else {
            return Ok(Some(integer(if aggregate.distinct {
                distinct(rows).len()
            } else {
                rows.len()
            })));
        };
        let mut values =
            rows.iter().map(|row| self.value(argument, row)).collect::<Result<Vec<_>>>()?;
        if aggregate.distinct {
            values = distinct(values);
        }

        let function = match &aggregate.function {
            AggregateFunction::Count => return Ok(Some(integer(values.iter().flatten().count()))),
            AggregateFunction::Sample if distinct(&values).len() > 1 => {
                return Err(Failure::Undetermined);
            }
            _ if values.contains(&None) => return Ok(None),
            _ if values.iter().flatten().any(is_new) => return Err(Failure::Undetermined),
            AggregateFunction::Sample => return Ok(values.first().cloned().flatten()),
            AggregateFunction::Min => beam_functions::Aggregate::Min,
            AggregateFunction::Max => beam_functions::Aggregate::Max,
            AggregateFunction::Sum => beam_functions::Aggregate::Sum,
            AggregateFunction::Avg => beam_functions::Aggregate::Avg,
            AggregateFunction::GroupConcat(separator) => {
                beam_functions::Aggregate::GroupConcat(separator.clone())
            }
            AggregateFunction::Named(iri) => {
                beam_functions::Aggregate::named(iri.as_str()).ok_or(Failure::Refused)?
            }
        };
        let mut accumulator = function.start();
        values
            .into_iter()
            .flatten()
            .for_each(|term| accumulator.accumulate(term, &Unlimited).unwrap());
        Ok(accumulator.finish(&Unlimited).unwrap())
    }
}

fn call(function: &'static Function, arguments: &[Option<Term>]) -> Result<Option<Term>> {
    Ok(match (function.name.as_str(), arguments) {
        ("BOUND", [value]) => Some(boolean(value.is_some())),
        ("COALESCE", _) => arguments.iter().flatten().next().cloned(),
        ("IF", [condition, yes, no]) => {
            let truth = condition.clone().and_then(|term| Cell::Owned(term).truth());
            truth.and_then(|truth| if truth { yes.clone() } else { no.clone() })
        }
        _ if arguments.contains(&None) => None,
        ("UUID", []) => Some(
            NamedNode::new_unchecked(format!("urn:uuid:{}", BlankNode::default().as_str())).into(),
        ),
        // Generated requests compare it only with numbers outside its range.
        ("RAND", []) => Some(Literal::from(0.5).into()),
        ("STR", [Some(term)]) if term.is_named_node() && is_new(term) => {
            return Err(Failure::Undetermined);
        }
        _ => {
            let call = function.prepare(&vec![None; arguments.len()], &NoQuery).unwrap();
            result(
                call.evaluate(
                    arguments.iter().flatten().cloned().map(Cell::Owned).collect(),
                    &NoQuery,
                ),
            )
        }
    })
}

fn result(outcome: std::result::Result<Cell<'_>, Error>) -> Option<Term> {
    assert!(matches!(outcome, Ok(_) | Err(Error::Type)), "{outcome:?}");
    outcome.ok().map(Cell::into_term)
}

/// `||` if a true operand is `decisive`, and `&&` if a false one is.
fn connect(operands: Vec<Option<Term>>, decisive: bool) -> Option<Term> {
    let truths = Vec::from_iter(operands.into_iter().map(|operand| Cell::Owned(operand?).truth()));
    if truths.contains(&Some(decisive)) {
        return Some(boolean(decisive));
    }
    if truths.contains(&None) { None } else { Some(boolean(!decisive)) }
}

fn operate(operator: Operator, a: Option<Term>, b: Option<Term>) -> Option<Term> {
    result(binary(operator, Cell::Owned(a?), Cell::Owned(b?), &Unlimited))
}

fn boolean(truth: bool) -> Term {
    Literal::from(truth).into()
}

fn integer(count: usize) -> Term {
    Literal::from(count as i64).into()
}

/// Queries that are compared have no base, and results that do not depend on the time.
struct NoQuery;

impl Budget for NoQuery {
    fn reserve(&self, _: usize) -> std::result::Result<(), Stopped> {
        Ok(())
    }

    fn work(&self, _: usize) -> std::result::Result<(), Stopped> {
        Ok(())
    }
}

impl Context for NoQuery {
    fn now(&self) -> std::time::Duration {
        panic!("the model has no clock")
    }

    fn base_iri(&self) -> Option<&oxiri::Iri<String>> {
        None
    }

    fn random(&self) -> [u8; 16] {
        panic!("the model has no chance")
    }

    fn new_blank(&self) -> BlankNode {
        BlankNode::default()
    }
}
