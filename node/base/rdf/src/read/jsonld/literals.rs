//! The literals that the values of JSON stand for (sections 8.2 and 8.6).

use super::expand::{ITEM_BYTES, Item, Name};
use super::json::{Json, Value};
use super::work::{Fault, Work, invalid};
use crate::prefixes::RDF;
use beam_wire::command::Builder;
use beam_wire::term::{Direction, Term, XSD};
use std::collections::BTreeMap;
use std::sync::Arc;

/// A whole number with more digits is a double.
const INTEGER_DIGITS_MAX: i64 = 21;

/// The entries of an object with `@value`, but its types.
#[derive(Default)]
pub(super) struct ValueObject {
    pub value: Option<Json>,
    /// With its offset.
    pub language: Option<(Arc<str>, u32)>,
    pub direction: Option<Direction>,
    pub has_array_of_types: bool,
}

/// Returns the item that a value object stands for, or none if the value is null.
pub(super) fn of_object(
    work: &mut Work,
    object: ValueObject,
    types: &[Name],
) -> Result<Option<Item>, Fault> {
    let ValueObject { value: Some(json), language, direction, has_array_of_types } = object else {
        return Ok(None);
    };
    let (datatype, at) = match types {
        [] => (None, language.as_ref().map_or(json.at, |(_, at)| *at)),
        _ if language.is_some() || direction.is_some() => {
            return invalid(json.at, "a value has a @type or a @language, and not both");
        }
        [Name { text, at }] if !has_array_of_types => (text.as_deref(), *at),
        [first, ..] => return invalid(first.at, "a value has one @type, and no array"),
    };
    match (&json.value, &language) {
        _ if datatype == Some("@json") => of_json(work, &json).map(Some),
        (Value::Null, _) => Ok(None),
        (Value::Array(_) | Value::Object(_), _) => {
            invalid(json.at, "@value takes an array or an object only with the @type @json")
        }
        (Value::Boolean(_) | Value::Number(_), Some(_)) => {
            invalid(json.at, "only a string can have a @language")
        }
        _ => of_scalar(
            work,
            &json,
            datatype,
            language.as_ref().map(|(tag, _)| (&**tag, direction)),
            at,
        )
        .map(Some),
    }
}

/// Only a string takes the language. `at` is the offset of the datatype or the language.
pub(super) fn of_scalar(
    work: &mut Work,
    json: &Json,
    datatype: Option<&str>,
    language: Option<(&str, Option<Direction>)>,
    at: u32,
) -> Result<Item, Fault> {
    let typed = |lexical: String, default: &str| Term::Literal {
        lexical,
        datatype: datatype.map_or_else(|| [XSD, default].concat(), str::to_owned),
    };
    let term = match (&json.value, language) {
        (Value::String(text), Some((tag, direction))) => Term::LangLiteral {
            lexical: text.to_string(),
            language: tag.to_ascii_lowercase(),
            direction,
        },
        (Value::String(text), None) => typed(text.to_string(), "string"),
        (Value::Number(text), _) => {
            let number = Decimal::of(text);
            match number
                .as_integer()
                .filter(|_| datatype.and_then(|iri| iri.strip_prefix(XSD)) != Some("double"))
            {
                Some(integer) => typed(integer, "integer"),
                None if datatype.is_some_and(|iri| iri.strip_prefix(XSD) != Some("double")) => {
                    typed(number.as_double(), "double")
                }
                None => typed(Decimal::shortest(text).unwrap_or(number).as_double(), "double"),
            }
        }
        (other, _) => typed(matches!(other, Value::Boolean(true)).to_string(), "boolean"),
    };
    work.take(ITEM_BYTES + Builder::bytes_of_term(&term))?;
    Ok(Item::Literal(term, at))
}

/// A literal of `rdf:JSON`, in the canonical form of RFC 8785.
pub(super) fn of_json(work: &mut Work, json: &Json) -> Result<Item, Fault> {
    let mut lexical = String::new();
    write_canonical(json, &mut lexical)?;
    work.take(ITEM_BYTES + lexical.capacity())?;
    Ok(Item::Literal(Term::Literal { lexical, datatype: format!("{RDF}JSON") }, json.at))
}

fn write_canonical(json: &Json, text: &mut String) -> Result<(), Fault> {
    let quoted = |string: &str| serde_json::Value::from(string).to_string();
    match &json.value {
        Value::Null | Value::Outlined => text.push_str("null"),
        Value::Boolean(value) => text.push_str(&value.to_string()),
        Value::String(string) => text.push_str(&quoted(string)),
        Value::Number(number) => match Decimal::shortest(number) {
            Some(number) => text.push_str(&number.as_in_javascript()),
            None => return invalid(json.at, "this number is too large for a JSON literal"),
        },
        Value::Array(items) => {
            text.push('[');
            for (number, item) in items.iter().enumerate() {
                text.extend((number > 0).then_some(','));
                write_canonical(item, text)?;
            }
            text.push(']');
        }
        Value::Object(entries) => {
            let sorted = BTreeMap::from_iter(
                entries.iter().map(|entry| (Vec::from_iter(entry.key.encode_utf16()), entry)),
            );
            text.push('{');
            for (number, entry) in sorted.into_values().enumerate() {
                text.extend((number > 0).then_some(','));
                text.push_str(&(quoted(&entry.key) + ":"));
                write_canonical(&entry.value, text)?;
            }
            text.push('}');
        }
    }
    Ok(())
}

/// A number with all digits that the text has, also those that a double would lose.
struct Decimal {
    sign: &'static str,
    /// Without zeros at either end, so zero has none.
    digits: String,
    /// The number of digits before the point, which may be negative.
    point: i64,
}

impl Decimal {
    /// `text` is a number of JSON.
    fn of(text: &str) -> Decimal {
        let (sign, text) = text.strip_prefix('-').map_or(("", text), |text| ("-", text));
        let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
        let exponent =
            exponent.parse().unwrap_or(if exponent.starts_with('-') { i32::MIN } else { i32::MAX });
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));

        let all = [whole, fraction].concat();
        let significant = all.trim_start_matches('0');
        let point = significant.len() as i64 - fraction.len() as i64 + i64::from(exponent);
        Decimal { sign, digits: significant.trim_end_matches('0').to_owned(), point }
    }

    /// The fewest digits that give the same double; none if the number is too large for one.
    fn shortest(text: &str) -> Option<Decimal> {
        let double = text.parse::<f64>().ok().filter(|double| double.is_finite())?;
        Some(Decimal::of(&format!("{double:e}")))
    }

    fn as_integer(&self) -> Option<String> {
        let Decimal { sign, digits, point } = self;
        if digits.is_empty() {
            return Some("0".into());
        }
        let is_whole = (digits.len() as i64..=INTEGER_DIGITS_MAX).contains(point);
        is_whole.then(|| format!("{sign}{digits:0<width$}", width = *point as usize))
    }

    fn as_double(&self) -> String {
        match self.digits.split_at_checked(1) {
            None => format!("{}0.0E0", self.sign),
            Some((first, rest)) => format!("{}{first}.{rest:0<1}E{}", self.sign, self.point - 1),
        }
    }

    fn as_in_javascript(&self) -> String {
        let Decimal { sign, digits, point } = self;
        self.as_integer().unwrap_or_else(|| match *point {
            1..=INTEGER_DIGITS_MAX => {
                format!("{sign}{}.{}", &digits[..*point as usize], &digits[*point as usize..])
            }
            -5..=0 => format!("{sign}0.{}{digits}", "0".repeat(-*point as usize)),
            _ if digits.len() == 1 => format!("{sign}{digits}e{:+}", point - 1),
            _ => format!("{sign}{}.{}e{:+}", &digits[..1], &digits[1..], point - 1),
        })
    }
}
