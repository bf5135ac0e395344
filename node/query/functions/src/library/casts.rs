//! Casts to the datatypes of XML Schema, such as `xsd:date(?x)` (XPath Functions 3.1, section 19).

use super::rewrite::{XML_SPACES, collapse_spaces};
use super::texts::copied;
use crate::Name;
use crate::budget::{Budget, Error, OrTypeError};
use crate::function::{Function, Implementation};
use crate::values::{Cell, DIGIT_STEPS, DIGITS_MAX, Exact, Number, Value, XSD, is_in_range};
use oxrdf::vocab::xsd;
use oxrdf::{Literal, NamedNode, TermRef};
use std::borrow::Cow;

pub static FUNCTIONS: &[Function] = &[
    to(iri!(xsd: "string"), "the text of an IRI or a literal; values have their canonical form"),
    to(iri!(xsd: "anyURI"), "a literal of that datatype, from a text or an IRI"),
    to(iri!(xsd: "boolean"), NUMBER),
    to(iri!(xsd: "double"), NUMBER),
    to(iri!(xsd: "float"), NUMBER),
    to(iri!(xsd: "decimal"), NUMBER),
    to(iri!(xsd: "integer"), INTEGER),
    to(iri!(xsd: "long"), INTEGER),
    to(iri!(xsd: "int"), INTEGER),
    to(iri!(xsd: "short"), INTEGER),
    to(iri!(xsd: "byte"), INTEGER),
    to(iri!(xsd: "unsignedLong"), INTEGER),
    to(iri!(xsd: "unsignedInt"), INTEGER),
    to(iri!(xsd: "unsignedShort"), INTEGER),
    to(iri!(xsd: "unsignedByte"), INTEGER),
    to(iri!(xsd: "positiveInteger"), INTEGER),
    to(iri!(xsd: "nonNegativeInteger"), INTEGER),
    to(iri!(xsd: "negativeInteger"), INTEGER),
    to(iri!(xsd: "nonPositiveInteger"), INTEGER),
    to(iri!(xsd: "dateTime"), MOMENT),
    to(iri!(xsd: "date"), MOMENT),
    to(iri!(xsd: "time"), MOMENT),
    to(iri!(xsd: "gYear"), MOMENT),
    to(iri!(xsd: "gYearMonth"), MOMENT),
    to(iri!(xsd: "gMonthDay"), MOMENT),
    to(iri!(xsd: "gMonth"), MOMENT),
    to(iri!(xsd: "gDay"), MOMENT),
    to(iri!(xsd: "duration"), DURATION),
    to(iri!(xsd: "yearMonthDuration"), DURATION),
    to(iri!(xsd: "dayTimeDuration"), DURATION),
];

const NUMBER: &str = "that value, from a text, a number or a boolean";
const INTEGER: &str = "the same without a fraction, if it is in the range of the datatype";
const MOMENT: &str = "that value, from a text, a dateTime or a date";
const DURATION: &str = "that value, from a text or a duration";

const fn to(datatype: Name, summary: &'static str) -> Function {
    Function::new(datatype, 1..=1, summary, Implementation::Cast)
}

/// Casts to the datatype with this IRI.
pub fn cast<'a>(cell: &Cell<'a>, datatype: &str, budget: &dyn Budget) -> Result<Cell<'a>, Error> {
    let typed = |text: String| {
        Cell::Owned(Literal::new_typed_literal(text, NamedNode::new_unchecked(datatype)).into())
    };
    budget
        .work(cell.simple().map_or(0, |text| text.len().min(DIGITS_MAX as usize) * DIGIT_STEPS))?;
    let name = &datatype[XSD.len()..];
    if let Some(text) = cell.simple() {
        crate::values::check_lexical(text.trim_matches(XML_SPACES), datatype)?;
    }
    match name {
        "string" => copied(&to_text(cell)?, budget),
        "anyURI" => match cell.term() {
            Some(TermRef::NamedNode(iri)) => Ok(typed(collapse_spaces(iri.as_str(), budget)?)),
            Some(TermRef::Literal(text))
                if [xsd::STRING, xsd::ANY_URI].contains(&text.datatype()) =>
            {
                Ok(typed(collapse_spaces(text.value(), budget)?))
            }
            _ => Err(Error::Type),
        },
        _ if is_derived_from_integer(name) => match to_value(cell, "integer") {
            Some(Value::Number(Number::Integer(integer)))
                if is_in_range(name, &integer) == Some(true) =>
            {
                Ok(typed(integer.to_string()))
            }
            _ => Err(Error::Type),
        },
        _ => Ok(to_value(cell, name).or_type_error()?.into()),
    }
}

fn is_derived_from_integer(name: &str) -> bool {
    is_in_range(name, &Exact::ZERO).is_some()
}

/// The text of `xsd:string(cell)`.
pub fn to_text<'c>(cell: &'c Cell<'_>) -> Result<Cow<'c, str>, Error> {
    Ok(match (cell.value().as_deref(), cell.term()) {
        (Some(Value::Number(number)), _) => number.to_xpath_string().into(),
        (Some(value), _) => value.to_string().into(),
        (None, Some(TermRef::NamedNode(iri))) => iri.as_str().into(),
        (None, Some(TermRef::Literal(literal))) => literal.value().into(),
        _ => return Err(Error::Type),
    })
}

/// The datatype is named without the namespace of XML Schema.
fn to_value(cell: &Cell<'_>, datatype: &str) -> Option<Value> {
    if let Some(text) = cell.simple() {
        return Value::parse(datatype, text.trim_matches(XML_SPACES));
    }
    Some(match (datatype, &*cell.value()?) {
        ("boolean", Value::Boolean(boolean)) => Value::Boolean(*boolean),
        ("boolean", Value::Number(number)) => Value::Boolean(number.is_true()),
        (_, Value::Boolean(boolean)) => to_number(&Number::integer(i64::from(*boolean)), datatype)?,
        (_, Value::Number(number)) => to_number(number, datatype)?,
        (_, Value::Moment(moment)) => Value::Moment(moment.cast(datatype)?),
        (_, Value::Duration(duration)) => Value::Duration(duration.cast(datatype)?),
    })
}

fn to_number(number: &Number, datatype: &str) -> Option<Value> {
    Some(Value::Number(match datatype {
        "integer" => Number::Integer(number.to_exact()?.truncated()),
        "decimal" => Number::Decimal(number.to_exact()?),
        "float" => Number::Float(number.to_float()),
        "double" => Number::Double(number.to_double()),
        _ => return None,
    }))
}
