//! Numbers and times as machine values. The id of most such literals holds the value, so they are
//! computed, compared and sorted without a lexical form.
//!
//! `beam-functions` defines each result. This module gives the same one faster, or
//! [`Scalar::Unknown`], and then the caller asks `beam-functions`. So nothing here has to be
//! complete: it lacks numbers beyond 38 digits, and durations of months.

mod arithmetic;
mod compare;
pub mod digest;
mod functions;
mod order;
mod ranges;

pub use arithmetic::{FRACTION_DIGITS, TAIL_DIGITS};
pub use compare::order_keys;
pub use functions::{language_matches, unary};
pub use order::{ValueOrder, Valued};
pub use ranges::{IdRange, IdRanges};

use beam_functions::Value;
use beam_rdf::convert::{from_oxrdf, to_oxrdf};
use beam_wire::TermId;
use beam_wire::term::{Family, InlineValue, Timestamp};
use oxrdf::{Term, TermRef};

/// The nanoseconds of a second.
pub const SECOND: i128 = 1_000_000_000;

/// The value of an expression in one row.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Scalar {
    Value(InlineValue),
    /// An `xsd:dayTimeDuration`, in nanoseconds.
    Duration(i128),
    /// An IRI, a blank node or a string. These are equal only to themselves.
    Term(TermId),
    /// An error of SPARQL, or an unbound variable.
    Error,
    /// Finding the value takes texts or longer numbers.
    Unknown,
}

impl Scalar {
    #[inline]
    pub fn of_id(id: TermId) -> Scalar {
        match id.value() {
            Some(value) => Scalar::Value(value),
            None if is_equal_only_to_itself(&id) => Scalar::Term(id),
            None => Scalar::Unknown,
        }
    }

    /// The value of a literal in any lexical form. Unknown for other terms.
    pub fn of_literal(term: TermRef<'_>) -> Scalar {
        let TermRef::Literal(literal) = term else { return Scalar::Unknown };
        match Value::of_literal(literal) {
            Some(Value::Duration(duration)) => match duration.parts() {
                (0, attoseconds) if attoseconds % SECOND == 0 => {
                    Scalar::Duration(attoseconds / SECOND)
                }
                _ => Scalar::Unknown,
            },
            Some(value) => from_oxrdf(value.to_term())
                .map_or(Scalar::Unknown, |term| Scalar::of_id(TermId::of(&term))),
            None => Scalar::Unknown,
        }
    }

    #[inline]
    pub fn integer(number: impl Into<i128>) -> Scalar {
        Scalar::Value(InlineValue::Integer(number.into()))
    }

    /// The id of the term that it is as a result, if that is known.
    #[inline]
    pub fn id(self) -> Option<TermId> {
        match self {
            Scalar::Value(value) => TermId::of_value(value),
            Scalar::Term(id) => Some(id),
            _ => None,
        }
    }

    /// The literal of a value that fits into an id.
    pub fn to_term(self) -> Option<Term> {
        to_oxrdf(&self.id()?.inline()?).ok()
    }

    #[inline]
    pub fn is_number(&self) -> bool {
        matches!(
            self,
            Scalar::Value(value)
                if !matches!(value, InlineValue::Boolean(_) | InlineValue::Time(..))
        )
    }

    /// The effective boolean value.
    #[inline]
    pub fn truth(self) -> Truth {
        match self {
            Scalar::Value(InlineValue::Boolean(truth)) => truth.into(),
            Scalar::Value(InlineValue::Integer(digits) | InlineValue::Decimal(digits, _)) => {
                (digits != 0).into()
            }
            Scalar::Value(InlineValue::Float(number)) => (number.abs() > 0.0).into(),
            Scalar::Value(InlineValue::Double(number)) => (number.abs() > 0.0).into(),
            Scalar::Term(id) if id.is_literal() => {
                id.text().map_or(Truth::Unknown, |text| (!text.is_empty()).into())
            }
            Scalar::Unknown => Truth::Unknown,
            _ => Truth::Error,
        }
    }
}

/// The result of a condition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Truth {
    False,
    True,
    Error,
    Unknown,
}

impl From<bool> for Truth {
    #[inline]
    fn from(truth: bool) -> Truth {
        if truth { Truth::True } else { Truth::False }
    }
}

impl From<Truth> for Scalar {
    #[inline]
    fn from(truth: Truth) -> Scalar {
        match truth {
            Truth::False | Truth::True => Scalar::Value(InlineValue::Boolean(truth == Truth::True)),
            Truth::Error => Scalar::Error,
            Truth::Unknown => Scalar::Unknown,
        }
    }
}

/// Whether `=` is true of it and no other term.
#[inline]
pub fn is_equal_only_to_itself(id: &TermId) -> bool {
    matches!(id.family(), Family::Iri | Family::Blank | Family::String | Family::LangString)
}

/// The nanoseconds since 1970.
#[inline]
pub fn nanoseconds(time: Timestamp) -> i128 {
    i128::from(time.seconds) * SECOND + i128::from(time.nanos)
}
