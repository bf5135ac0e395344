//! The values of literals, and the operands of a computation.

use super::number::{DIGIT_STEPS, Exact, Number, floating};
use super::time::{Duration, Moment};
use num_bigint::Sign;
use oxrdf::{Literal, LiteralRef, NamedNode, Term};
use std::borrow::Cow;
use std::fmt;

/// The namespace of XML Schema.
pub const XSD: &str = "http://www.w3.org/2001/XMLSchema#";

/// The value of a literal whose datatype has values besides its text.
#[derive(Clone, Debug)]
pub enum Value {
    Boolean(bool),
    Number(Number),
    Moment(Moment),
    Duration(Duration),
}

impl Value {
    /// The value of a literal. `None` for other terms, texts, unknown datatypes, and literals that
    /// their datatype does not allow.
    pub fn of(term: &Term) -> Option<Self> {
        let Term::Literal(literal) = term else { return None };
        Self::of_literal(literal.as_ref())
    }

    /// As [`Value::of`].
    pub fn of_literal(literal: LiteralRef<'_>) -> Option<Self> {
        Self::parse(literal.datatype().as_str().strip_prefix(XSD)?, literal.value())
    }

    /// The value of a lexical form. The datatype is named without the namespace of XML Schema.
    pub fn parse(datatype: &str, lexical: &str) -> Option<Self> {
        Some(match datatype {
            "string" => return None,
            "integer" => Value::Number(Number::Integer(Exact::parse(lexical)?)),
            "decimal" => Value::Number(Number::Decimal(Exact::decimal(lexical)?)),
            "double" => Value::Number(Number::Double(floating(lexical)?)),
            "float" => Value::Number(Number::Float(floating(lexical)?)),
            "boolean" => Value::Boolean(match lexical {
                "true" | "1" => true,
                "false" | "0" => false,
                _ => return None,
            }),
            _ => {
                if let Some(moment) = Moment::parse(datatype, lexical) {
                    return Some(Value::Moment(moment));
                }
                if let Some(duration) = Duration::parse(datatype, lexical) {
                    return Some(Value::Duration(duration));
                }
                let integer = Exact::parse(lexical)?;
                return is_in_range(datatype, &integer)?
                    .then_some(Value::Number(Number::Integer(integer)));
            }
        })
    }

    /// The name of the datatype, without the namespace of XML Schema.
    fn datatype(&self) -> &'static str {
        match self {
            Value::Boolean(_) => "boolean",
            Value::Number(Number::Integer(_)) => "integer",
            Value::Number(Number::Decimal(_)) => "decimal",
            Value::Number(Number::Float(_)) => "float",
            Value::Number(Number::Double(_)) => "double",
            Value::Moment(moment) => moment.datatype(),
            Value::Duration(duration) => duration.datatype(),
        }
    }

    /// The digits of an exact number, which are more than the bytes that it holds. Other values
    /// have a fixed size.
    pub(crate) fn digits(&self) -> usize {
        if let Value::Number(Number::Integer(exact) | Number::Decimal(exact)) = self {
            exact.digits()
        } else {
            0
        }
    }

    /// The work of computing with it.
    pub(crate) fn steps(&self) -> usize {
        (1 + self.digits()) * DIGIT_STEPS
    }

    /// The literal in its canonical form.
    pub fn to_term(&self) -> Term {
        let datatype = NamedNode::new_unchecked(format!("{XSD}{}", self.datatype()));
        Literal::new_typed_literal(self.to_string(), datatype).into()
    }
}

impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Value::Boolean(b) => write!(f, "{b}"),
            Value::Number(n) => write!(f, "{n}"),
            Value::Moment(m) => write!(f, "{m}"),
            Value::Duration(d) => write!(f, "{d}"),
        }
    }
}

/// Whether the number is in the range of a datatype that is derived from `xsd:integer`. `None` for
/// other datatypes.
pub fn is_in_range(datatype: &str, integer: &Exact) -> Option<bool> {
    let within =
        |min: i128, max: i128| integer.to_integer().is_some_and(|n: i128| (min..=max).contains(&n));
    Some(match datatype {
        "long" => within(i64::MIN.into(), i64::MAX.into()),
        "int" => within(i32::MIN.into(), i32::MAX.into()),
        "short" => within(i16::MIN.into(), i16::MAX.into()),
        "byte" => within(i8::MIN.into(), i8::MAX.into()),
        "unsignedLong" => within(0, u64::MAX.into()),
        "unsignedInt" => within(0, u32::MAX.into()),
        "unsignedShort" => within(0, u16::MAX.into()),
        "unsignedByte" => within(0, u8::MAX.into()),
        "nonNegativeInteger" => integer.sign() != Sign::Minus,
        "positiveInteger" => integer.sign() == Sign::Plus,
        "nonPositiveInteger" => integer.sign() != Sign::Plus,
        "negativeInteger" => integer.sign() == Sign::Minus,
        _ => return None,
    })
}

/// A term, its value, or both. Each is made of the other when it is needed.
#[derive(Clone, Debug)]
pub struct Operand<'o> {
    term: Option<Cow<'o, Term>>,
    value: Option<Cow<'o, Value>>,
}

impl<'o> Operand<'o> {
    /// A term whose value is already known, if it has one.
    pub fn constant(term: &'o Term, value: Option<&'o Value>) -> Self {
        Self { term: Some(Cow::Borrowed(term)), value: value.map(Cow::Borrowed) }
    }

    pub fn value(&self) -> Option<Cow<'_, Value>> {
        match (&self.value, &self.term) {
            (Some(value), _) => Some(Cow::Borrowed(value)),
            (None, Some(term)) => Value::of(term).map(Cow::Owned),
            (None, None) => unreachable!("an operand has a term or a value"),
        }
    }

    pub fn term(&self) -> Cow<'_, Term> {
        match (&self.term, &self.value) {
            (Some(term), _) => Cow::Borrowed(term),
            (None, Some(value)) => Cow::Owned(value.to_term()),
            (None, None) => unreachable!("an operand has a term or a value"),
        }
    }

    pub fn into_term(self) -> Term {
        match (self.term, &self.value) {
            (Some(term), _) => term.into_owned(),
            (None, Some(value)) => value.to_term(),
            (None, None) => unreachable!("an operand has a term or a value"),
        }
    }

    /// Returns the value of the operand if it has no term yet, or else the term.
    pub fn into_computed(self) -> Result<Value, Term> {
        match self {
            Operand { term: None, value: Some(value) } => Ok(value.into_owned()),
            written => Err(written.into_term()),
        }
    }
}

impl<'o> From<Cow<'o, Term>> for Operand<'o> {
    fn from(term: Cow<'o, Term>) -> Self {
        Self { term: Some(term), value: None }
    }
}

impl From<Term> for Operand<'_> {
    fn from(term: Term) -> Self {
        Self { term: Some(Cow::Owned(term)), value: None }
    }
}

impl From<Value> for Operand<'_> {
    fn from(value: Value) -> Self {
        Self { term: None, value: Some(Cow::Owned(value)) }
    }
}

impl From<bool> for Operand<'_> {
    fn from(value: bool) -> Self {
        Value::Boolean(value).into()
    }
}
