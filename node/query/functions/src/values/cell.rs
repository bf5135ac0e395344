//! The result of an expression. The most common ones need no allocation.

use super::number::{DIGIT_STEPS, DIGITS_MAX, Number};
use super::value::{Operand, Value};
use oxrdf::vocab::xsd;
use oxrdf::{Literal, LiteralRef, Term, TermRef, Triple};
use std::borrow::Cow;

/// A term, or a computed value that stands for its canonical literal.
#[derive(Clone, Debug)]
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
    /// A term whose value is already known, if it has one.
    pub fn constant(term: &'a Term, value: Option<&'a Value>) -> Cell<'a> {
        value.map_or_else(|| Cell::Borrowed(term.as_ref()), |value| Cell::Valued(term, value))
    }

    /// Returns the term of the cell, or none for computed values.
    pub fn term(&self) -> Option<TermRef<'_>> {
        match self {
            Cell::Borrowed(term) => Some(*term),
            Cell::Owned(term) => Some(term.as_ref()),
            Cell::Valued(term, _) => Some((*term).as_ref()),
            Cell::Computed(_) | Cell::Boolean(_) | Cell::Integer(_) => None,
        }
    }

    /// The term, if it outlives the cell.
    pub(crate) fn borrowed(&self) -> Option<TermRef<'a>> {
        match self {
            Cell::Borrowed(term) => Some(*term),
            Cell::Valued(term, _) => Some((*term).as_ref()),
            _ => None,
        }
    }

    /// Lends the term. That of a computed value is written for the purpose.
    pub(crate) fn with_term<T>(&self, read: impl FnOnce(TermRef<'_>) -> T) -> T {
        match self.term() {
            Some(term) => read(term),
            None => read(self.clone().into_term().as_ref()),
        }
    }

    /// The term. A computed value becomes its canonical literal.
    pub fn into_term(self) -> Term {
        self.operand().into_term()
    }

    /// The value, if it is a literal that has one besides its text.
    pub fn value(&self) -> Option<Cow<'_, Value>> {
        match self {
            Cell::Borrowed(_) | Cell::Owned(_) => {
                Value::of_literal(self.literal()?).map(Cow::Owned)
            }
            Cell::Valued(_, value) => Some(Cow::Borrowed(value)),
            Cell::Computed(value) => Some(Cow::Borrowed(value)),
            Cell::Boolean(value) => Some(Cow::Owned(Value::Boolean(*value))),
            Cell::Integer(number) => Some(Cow::Owned(Value::Number(Number::integer(*number)))),
        }
    }

    /// A number of any datatype.
    pub fn number(&self) -> Option<Number> {
        if let Value::Number(number) = self.value()?.into_owned() { Some(number) } else { None }
    }

    /// Returns the literal of the cell, or none for computed values, and for terms that are not
    /// literals.
    pub fn literal(&self) -> Option<LiteralRef<'_>> {
        if let TermRef::Literal(literal) = self.term()? { Some(literal) } else { None }
    }

    /// A string, with or without a language.
    pub fn text(&self) -> Option<LiteralRef<'_>> {
        self.literal().filter(|literal| is_text(*literal))
    }

    /// A string without a language.
    pub fn simple(&self) -> Option<&str> {
        self.literal().filter(|literal| literal.datatype() == xsd::STRING).map(LiteralRef::value)
    }

    /// An `xsd:integer` that fits.
    pub fn integer(&self) -> Option<i64> {
        match self {
            Cell::Integer(number) => Some(*number),
            _ => self
                .literal()
                .filter(|literal| literal.datatype() == xsd::INTEGER)?
                .value()
                .parse()
                .ok(),
        }
    }

    /// The effective boolean value.
    pub fn truth(self) -> Option<bool> {
        self.is_true()
    }

    /// The same, or why there is none.
    #[inline]
    pub fn condition(self) -> Result<bool, crate::Error> {
        self.is_true().ok_or_else(|| super::no_result([&self]))
    }

    #[inline]
    pub(crate) fn is_true(&self) -> Option<bool> {
        if let Cell::Boolean(value) = self {
            return Some(*value);
        }
        match self.value().as_deref() {
            Some(Value::Boolean(value)) => Some(*value),
            Some(Value::Number(number)) => Some(number.is_true()),
            Some(_) => None,
            None => self.text().map(|text| !text.value().is_empty()),
        }
    }

    /// The memory that it owns, besides its own size.
    pub fn heap_bytes(&self) -> usize {
        match self {
            Cell::Owned(term) => term_bytes(term.as_ref()),
            Cell::Computed(value) => size_of::<Value>() + value.digits(),
            Cell::Borrowed(_) | Cell::Valued(..) | Cell::Boolean(_) | Cell::Integer(_) => 0,
        }
    }

    /// The work of reading it once, and of computing with it if it is a number. See
    /// [`Budget::work`](crate::Budget::work).
    #[inline]
    pub fn steps(&self) -> usize {
        match (self, self.term()) {
            (Cell::Computed(value), _) => value.steps(),
            (_, None) => 1,
            (_, Some(TermRef::Literal(literal))) => {
                let bytes = literal.value().len();
                match literal.language() {
                    Some(language) => bytes + language.len(),
                    None if literal.datatype() == xsd::STRING => bytes,
                    None => {
                        bytes
                            + literal.datatype().as_str().len()
                            + bytes.min(DIGITS_MAX as usize) * DIGIT_STEPS
                    }
                }
            }
            (_, Some(term)) => term_bytes(term),
        }
    }

    /// The same as an operand. A borrowed term is copied.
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

/// Whether it is a string, with or without a language.
#[inline]
pub fn is_text(literal: LiteralRef<'_>) -> bool {
    literal.language().is_some() || literal.datatype() == xsd::STRING
}

/// The memory that a copy of the term holds.
#[inline]
pub fn term_bytes(mut term: TermRef<'_>) -> usize {
    let mut bytes = 0;
    loop {
        match term {
            TermRef::NamedNode(iri) => return bytes + iri.as_str().len(),
            TermRef::BlankNode(node) => return bytes + node.as_str().len(),
            TermRef::Literal(literal) if is_text(literal) => {
                return bytes + literal.value().len() + literal.language().map_or(0, str::len);
            }
            TermRef::Literal(literal) => {
                return bytes + literal.value().len() + literal.datatype().as_str().len();
            }
            TermRef::Triple(triple) => {
                bytes += size_of::<Triple>()
                    + term_bytes(triple.subject.as_ref().into())
                    + triple.predicate.as_str().len();
                term = triple.object.as_ref();
            }
        }
    }
}

/// A string without a language.
impl<'a> From<&'a str> for Cell<'a> {
    fn from(text: &'a str) -> Self {
        Cell::Borrowed(LiteralRef::new_simple_literal(text).into())
    }
}

/// A string without a language.
impl From<String> for Cell<'_> {
    fn from(mut text: String) -> Self {
        // Spare room would be held without being counted.
        text.shrink_to_fit();
        Cell::Owned(Literal::from(text).into())
    }
}

impl From<Number> for Cell<'_> {
    fn from(number: Number) -> Self {
        Value::Number(number).into()
    }
}

impl From<Value> for Cell<'_> {
    fn from(value: Value) -> Self {
        if let Value::Boolean(value) = value {
            Cell::Boolean(value)
        } else {
            Cell::Computed(Box::new(value))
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
        operand.into_computed().map_or_else(Cell::Owned, Cell::from)
    }
}
