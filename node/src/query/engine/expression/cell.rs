//! The result of an expression. The most common ones need no allocation.

use crate::query::expressions::{Number, Operand, Value};
use oxrdf::vocab::xsd;
use oxrdf::{LiteralRef, Term, TermRef};

#[derive(Clone)]
pub enum Cell<'a> {
    Borrowed(TermRef<'a>),
    Owned(Term),
    /// A constant and its value.
    Valued(&'a Term, &'a Value),
    Computed(Box<Value>),
    Boolean(bool),
    Integer(i64),
}

impl<'a> Cell<'a> {
    pub fn constant(term: &'a Term, value: Option<&'a Value>) -> Cell<'a> {
        value.map_or_else(|| Cell::Borrowed(term.as_ref()), |value| Cell::Valued(term, value))
    }

    /// None for computed values.
    pub fn term(&self) -> Option<TermRef<'_>> {
        match self {
            Cell::Borrowed(term) => Some(*term),
            Cell::Owned(term) => Some(term.as_ref()),
            Cell::Valued(term, _) => Some((*term).as_ref()),
            Cell::Computed(_) | Cell::Boolean(_) | Cell::Integer(_) => None,
        }
    }

    pub fn literal(&self) -> Option<LiteralRef<'_>> {
        if let TermRef::Literal(literal) = self.term()? { Some(literal) } else { None }
    }

    /// A string, with or without a language.
    pub fn text(&self) -> Option<LiteralRef<'_>> {
        self.literal().filter(|literal| literal.language().is_some() || literal.datatype() == xsd::STRING)
    }

    /// A string without a language.
    pub fn simple(&self) -> Option<&str> {
        self.literal().filter(|literal| literal.datatype() == xsd::STRING).map(LiteralRef::value)
    }

    /// An `xsd:integer` that fits.
    pub fn integer(&self) -> Option<i64> {
        match self {
            Cell::Integer(number) => Some(*number),
            _ => self.literal().filter(|literal| literal.datatype() == xsd::INTEGER)?.value().parse().ok(),
        }
    }

    /// The effective boolean value.
    pub fn truth(self) -> Option<bool> {
        if let Cell::Boolean(value) = self { Some(value) } else { self.operand().truth() }
    }

    pub fn operand(self) -> Operand<'a> {
        match self {
            Cell::Borrowed(term) => term.into_owned().into(),
            Cell::Owned(term) => term.into(),
            Cell::Valued(term, value) => Operand::constant(term, Some(value)),
            Cell::Computed(value) => (*value).into(),
            Cell::Boolean(value) => value.into(),
            Cell::Integer(number) => Value::Number(Number::integer(number)).into(),
        }
    }
}

impl From<bool> for Cell<'_> {
    fn from(value: bool) -> Self {
        Cell::Boolean(value)
    }
}

impl From<Operand<'_>> for Cell<'_> {
    fn from(operand: Operand<'_>) -> Self {
        match operand.into_computed() {
            Ok(Value::Boolean(value)) => Cell::Boolean(value),
            Ok(value) => Cell::Computed(Box::new(value)),
            Err(term) => Cell::Owned(term),
        }
    }
}
