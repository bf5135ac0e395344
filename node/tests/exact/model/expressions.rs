//! The expressions and aggregates of generated requests. An error of SPARQL is `None`.

use super::patterns::{Row, Scope, project};
use super::{Failure, Result, distinct};
use crate::canonical::is_new;
use beam_functions::{Cell, Operator, Unlimited, binary, sort_key};
use beam_sparql::algebra::{Aggregate, AggregateFunction, Expression};
use oxrdf::{BlankNode, Literal, NamedNode, Term, Variable};

impl<'q> Scope<'_, 'q> {
    pub fn truth(self, expression: &'q Expression, row: &Row<'q>) -> Result<Option<bool>> {
        Ok(self.value(expression, row)?.and_then(|term| Cell::Owned(term).truth()))
    }

    pub fn value(self, expression: &'q Expression, row: &Row<'q>) -> Result<Option<Term>> {
        let values = |all: &'q [Expression]| all.iter().map(|own| self.value(own, row)).collect::<Result<Vec<_>>>();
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
                let equalities = values(list)?.into_iter().map(|item| operate(Operator::Equal, operand.clone(), item));
                connect(equalities.collect(), true)
            }
            Expression::Exists(pattern) => {
                Some(boolean(!Scope { constants: row, ..self }.evaluate(pattern)?.is_empty()))
            }
            Expression::Call(function, arguments) => call(function.name.as_str(), &values(arguments)?)?,
            other => panic!("the model lacks {other}"),
        })
    }

    pub fn group(
        self,
        rows: Vec<Row<'q>>,
        keys: &'q [Variable],
        aggregates: &'q [(Variable, Aggregate)],
    ) -> Result<Vec<Row<'q>>> {
        let keys_of_rows = Vec::from_iter(rows.iter().map(|row| project(row, keys)));
        let mut groups = if keys.is_empty() { vec![Row::new()] } else { distinct(keys_of_rows.clone()) };
        self.spend(groups.len() * rows.len())?;

        for group in &mut groups {
            let members = Vec::from_iter((0..rows.len()).filter(|i| keys_of_rows[*i] == *group).map(|i| &rows[i]));
            for (variable, aggregate) in aggregates {
                group.extend(self.aggregate(aggregate, &members)?.map(|term| (variable.as_str(), term)));
            }
        }
        Ok(groups)
    }

    fn aggregate(self, aggregate: &'q Aggregate, rows: &[&Row<'q>]) -> Result<Option<Term>> {
        let Some(argument) = &aggregate.argument else { return Ok(Some(integer(rows.len()))) };
        let mut values = rows.iter().map(|row| self.value(argument, row)).collect::<Result<Vec<_>>>()?;
        if aggregate.distinct {
            values = distinct(values);
        }

        let terms = values.iter().flatten().cloned();
        Ok(match aggregate.function {
            AggregateFunction::Count => Some(integer(terms.count())),
            AggregateFunction::Sample if distinct(&values).len() > 1 => return Err(Failure::Undetermined),
            _ if values.contains(&None) => None,
            _ if values.iter().flatten().any(is_new) => return Err(Failure::Undetermined),
            AggregateFunction::Min => terms.min_by_key(sort_key),
            AggregateFunction::Max => terms.max_by_key(sort_key),
            AggregateFunction::Sum => {
                values.iter().try_fold(integer(0), |sum, value| operate(Operator::Add, Some(sum), value.clone()))
            }
            AggregateFunction::Sample => values.first().cloned().flatten(),
            _ => return Err(Failure::Undetermined),
        })
    }
}

fn call(name: &str, arguments: &[Option<Term>]) -> Result<Option<Term>> {
    let string = |text: &str| Some(Literal::new_simple_literal(text).into());
    Ok(match (name, arguments) {
        ("BOUND", [value]) => Some(boolean(value.is_some())),
        ("COALESCE", _) => arguments.iter().flatten().next().cloned(),
        _ if arguments.contains(&None) => None,
        ("BNODE", []) => Some(BlankNode::default().into()),
        ("UUID", []) => Some(NamedNode::new_unchecked(format!("urn:uuid:{}", BlankNode::default().as_str())).into()),
        // Generated requests compare it only with numbers outside its range.
        ("RAND", []) => Some(Literal::from(0.5).into()),
        ("sameTerm", [a, b]) => Some(boolean(a == b)),
        ("isIRI", [Some(term)]) => Some(boolean(term.is_named_node())),
        ("isBLANK", [Some(term)]) => Some(boolean(term.is_blank_node())),
        ("STR", [Some(Term::BlankNode(_))]) => None,
        ("STR", [Some(term)]) if is_new(term) => return Err(Failure::Undetermined),
        ("STR", [Some(Term::NamedNode(iri))]) => string(iri.as_str()),
        ("STR", [Some(Term::Literal(literal))]) => string(literal.value()),
        // Generated requests give it only simple strings.
        ("CONCAT", [Some(Term::Literal(a)), Some(Term::Literal(b))]) => string(&[a.value(), b.value()].concat()),
        _ => panic!("the model lacks {name}{arguments:?}"),
    })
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
    binary(operator, Cell::Owned(a?), Cell::Owned(b?), &Unlimited).ok().map(Cell::into_term)
}

fn boolean(truth: bool) -> Term {
    Literal::from(truth).into()
}

fn integer(count: usize) -> Term {
    Literal::from(count as i64).into()
}
