//! Operations on literals.

use super::cast::cast;
use super::compare::{equal, ordered};
use super::number::{Exact, Number};
use super::time::Duration;
use super::value::{Operand, Value};
use beam_wire::term::XSD;
use oxrdf::vocab::xsd;
use oxrdf::{Literal, Term};
use spargebra::algebra::{Expression, Function};
use std::cmp::Ordering;
use std::collections::HashSet;

/// An operation. It fails if one of its operands does.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Operation {
    Equal,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
    SameTerm,
    Add,
    Subtract,
    Multiply,
    Divide,
    Plus,
    Minus,
    Absolute,
    Ceiling,
    Floor,
    Round,
    IsNumeric,
    Str,
    Datatype,
    StrDt,
    Year,
    Month,
    Day,
    Hours,
    Minutes,
    Seconds,
    Timezone,
    Tz,
    /// To a datatype of XML Schema, which is named without its namespace.
    Cast(&'static str),
}

impl Operation {
    /// What an expression does with its operands, if that is one of these.
    pub fn of(expression: &Expression) -> Option<Operation> {
        use {Expression as E, Function as F, Operation as O};
        Some(match expression {
            E::Equal(..) => O::Equal,
            E::SameTerm(..) => O::SameTerm,
            E::Less(..) => O::Less,
            E::LessOrEqual(..) => O::LessOrEqual,
            E::Greater(..) => O::Greater,
            E::GreaterOrEqual(..) => O::GreaterOrEqual,
            E::Add(..) => O::Add,
            E::Subtract(..) => O::Subtract,
            E::Multiply(..) => O::Multiply,
            E::Divide(..) => O::Divide,
            E::UnaryPlus(..) => O::Plus,
            E::UnaryMinus(..) => O::Minus,
            E::FunctionCall(function, operands) => match function {
                F::Str => O::Str,
                F::Datatype => O::Datatype,
                F::StrDt => O::StrDt,
                F::IsNumeric => O::IsNumeric,
                F::Abs => O::Absolute,
                F::Ceil => O::Ceiling,
                F::Floor => O::Floor,
                F::Round => O::Round,
                F::Year => O::Year,
                F::Month => O::Month,
                F::Day => O::Day,
                F::Hours => O::Hours,
                F::Minutes => O::Minutes,
                F::Seconds => O::Seconds,
                F::Timezone => O::Timezone,
                F::Tz => O::Tz,
                F::Custom(name) if operands.len() == 1 => {
                    O::Cast(super::cast::datatype(name.as_str().strip_prefix(XSD)?)?)
                }
                _ => return None,
            },
            _ => return None,
        })
    }
}

/// The constants of IN.
#[derive(Clone, Debug)]
pub struct List {
    /// IRIs and texts, which are equal only to themselves.
    terms: HashSet<Term>,
    others: Vec<(Term, Option<Value>)>,
}

impl List {
    pub fn new(constants: Vec<Term>) -> Self {
        let is_itself = |term: &Term| match term {
            Term::Literal(literal) => literal.language().is_some() || literal.datatype() == xsd::STRING,
            Term::NamedNode(_) => true,
            _ => false,
        };
        let (terms, others): (Vec<Term>, Vec<Term>) = constants.into_iter().partition(is_itself);
        let valued = |term: Term| {
            let value = Value::of(&term);
            (term, value)
        };
        Self { terms: terms.into_iter().collect(), others: others.into_iter().map(valued).collect() }
    }

    /// `None` if no constant is equal, and one of them can't be compared.
    pub fn contains(&self, operand: &Operand<'_>) -> Option<bool> {
        let term = operand.term();
        if self.terms.contains(&*term) {
            return Some(true);
        }
        // A literal of an unknown datatype may have the value of any text: comparing it with one is enough to know.
        let text = self.terms.iter().find(|t| t.is_literal()).filter(|_| term.is_literal());
        let mut all = text.is_none_or(|text| equal(operand, &Operand::constant(text, None)).is_some());
        for (constant, value) in &self.others {
            match equal(operand, &Operand::constant(constant, value.as_ref())) {
                Some(true) => return Some(true),
                Some(false) => {}
                None => all = false,
            }
        }
        all.then_some(false)
    }
}

/// An operation with one operand.
pub fn one<'a>(operation: &Operation, operand: Operand<'a>) -> Option<Operand<'a>> {
    use Operation as O;
    let map = |exact, float, double| Some(Value::Number(operand.number()?.map(exact, float, double)));
    let integer = |n: i64| Value::Number(Number::integer(n));
    let value = match operation {
        O::IsNumeric => Value::Boolean(operand.number().is_some()),
        O::Plus => match operand.value()?.into_owned() {
            value @ (Value::Number(_) | Value::Duration(_)) => value,
            _ => return None,
        },
        O::Minus => match operand.value()?.into_owned() {
            Value::Number(number) => Value::Number(number.negative()),
            Value::Duration(duration) => Value::Duration(duration.negative()?),
            _ => return None,
        },
        O::Absolute => map(Exact::absolute, f32::abs, f64::abs)?,
        O::Ceiling => map(Exact::ceiling, f32::ceil, f64::ceil)?,
        O::Floor => map(Exact::floor, f32::floor, f64::floor)?,
        O::Round => Value::Number(operand.number()?.rounded()),
        O::Str => {
            let text = match &*operand.term() {
                Term::NamedNode(node) => node.as_str().to_owned(),
                Term::Literal(literal) => literal.value().to_owned(),
                _ => return None,
            };
            return Some(Term::from(Literal::from(text)).into());
        }
        O::Datatype => {
            let Term::Literal(literal) = &*operand.term() else { return None };
            return Some(Term::from(literal.datatype().into_owned()).into());
        }
        O::Year => integer(operand.moment()?.year()?),
        O::Month => integer(operand.moment()?.month()?.into()),
        O::Day => integer(operand.moment()?.day()?.into()),
        O::Hours => integer(operand.moment()?.clock()?.0.into()),
        O::Minutes => integer(operand.moment()?.clock()?.1.into()),
        O::Seconds => {
            let (_, _, seconds) = operand.moment()?.clock()?;
            Value::Number(Number::Decimal(Exact::decimal(&seconds.to_string())?))
        }
        O::Timezone => Value::Duration(Duration::of_zone(operand.moment()?.zone()?)),
        O::Tz => {
            let zone = operand.moment()?.zone().map_or_else(String::new, |zone| zone.to_string());
            return Some(Term::from(Literal::from(zone)).into());
        }
        O::Cast(datatype) => return cast(&operand, datatype),
        _ => return None,
    };
    Some(value.into())
}

/// An operation with two operands.
pub fn two<'a>(operation: &Operation, a: &Operand<'_>, b: &Operand<'_>) -> Option<Operand<'a>> {
    use Operation as O;
    Some(match operation {
        O::Equal => equal(a, b)?.into(),
        O::Less => ordered(a, b, Ordering::is_lt)?.into(),
        O::LessOrEqual => ordered(a, b, Ordering::is_le)?.into(),
        O::Greater => ordered(a, b, Ordering::is_gt)?.into(),
        O::GreaterOrEqual => ordered(a, b, Ordering::is_ge)?.into(),
        O::SameTerm => (a.term() == b.term()).into(),
        O::Add | O::Subtract | O::Multiply | O::Divide => {
            let (a, b) = (a.value()?, b.value()?);
            arithmetic(operation, &a, &b)?.into()
        }
        O::StrDt => {
            let (text, datatype) = (a.term(), b.term());
            let (Term::Literal(text), Term::NamedNode(datatype)) = (&*text, &*datatype) else { return None };
            if text.language().is_some() || text.datatype() != xsd::STRING {
                return None;
            }
            Term::from(Literal::new_typed_literal(text.value(), datatype.clone())).into()
        }
        _ => return None,
    })
}

/// `+`, `-`, `*` and `/`.
pub fn arithmetic(operation: &Operation, a: &Value, b: &Value) -> Option<Value> {
    use Operation as O;
    Some(match (operation, a, b) {
        (O::Add, Value::Number(a), Value::Number(b)) => Value::Number(a.plus(b)?),
        (O::Subtract, Value::Number(a), Value::Number(b)) => Value::Number(a.minus(b)?),
        (O::Multiply, Value::Number(a), Value::Number(b)) => Value::Number(a.times(b)?),
        (O::Divide, Value::Number(a), Value::Number(b)) => Value::Number(a.over(b)?),
        (O::Add, Value::Moment(moment), Value::Duration(duration))
        | (O::Add, Value::Duration(duration), Value::Moment(moment)) => Value::Moment(moment.plus(*duration)?),
        (O::Subtract, Value::Moment(moment), Value::Duration(duration)) => {
            Value::Moment(moment.plus(duration.negative()?)?)
        }
        (O::Subtract, Value::Moment(a), Value::Moment(b)) => Value::Duration(a.since(*b)?),
        (O::Add, Value::Duration(a), Value::Duration(b)) => Value::Duration(a.plus(*b)?),
        (O::Subtract, Value::Duration(a), Value::Duration(b)) => Value::Duration(a.plus(b.negative()?)?),
        (O::Multiply, Value::Duration(duration), Value::Number(factor))
        | (O::Multiply, Value::Number(factor), Value::Duration(duration)) => Value::Duration(duration.times(factor)?),
        (O::Divide, Value::Duration(duration), Value::Number(divisor)) => Value::Duration(duration.over(divisor)?),
        (O::Divide, Value::Duration(a), Value::Duration(b)) => Value::Number(a.ratio(*b)?),
        _ => return None,
    })
}
