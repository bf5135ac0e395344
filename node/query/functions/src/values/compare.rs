//! Equality and order of terms: `=`, `<` and the like, which may have no result, and the total
//! order of ORDER BY, MIN and MAX.

use super::cell::{Cell, is_text};
use super::number::{Exact, Number};
use super::time::Moment;
use super::value::Value;
use num_bigint::Sign;
use oxrdf::{BaseDirection, LiteralRef, Term, TermRef};
use std::cmp::Ordering;

/// `=`. `None` if the terms can't be compared: one of them has an unknown datatype, for example.
pub fn equal(a: &Cell<'_>, b: &Cell<'_>) -> Option<bool> {
    if let (Some(a), Some(b)) = (a.value(), b.value()) {
        return match (&*a, &*b) {
            (Value::Boolean(a), Value::Boolean(b)) => Some(a == b),
            (Value::Number(a), Value::Number(b)) => Some(a.compare(b) == Some(Ordering::Equal)),
            (Value::Moment(a), Value::Moment(b)) if a.datatype() == b.datatype() => {
                Some(a.compare(b)? == Ordering::Equal)
            }
            // A date and a dateTime are unequal unless they are known to be equal: the W3C's test
            // `date-2` demands that.
            (Value::Moment(a), Value::Moment(b)) => Some(a.compare(b) == Some(Ordering::Equal)),
            (Value::Duration(a), Value::Duration(b)) => Some(a.equals(b)),
            _ => Some(false),
        };
    }
    a.with_term(|a| b.with_term(|b| equal_terms(a, b)))
}

/// `=` for terms of which at most one has a value.
fn equal_terms(a: TermRef<'_>, b: TermRef<'_>) -> Option<bool> {
    match (a, b) {
        (TermRef::Triple(a), TermRef::Triple(b)) => {
            if a.subject != b.subject || a.predicate != b.predicate {
                return Some(false);
            }
            equal(&Cell::Borrowed(a.object.as_ref()), &Cell::Borrowed(b.object.as_ref()))
        }
        _ if a == b => Some(true),
        // No datatype has texts with a language among its values.
        (TermRef::Literal(a), TermRef::Literal(b))
            if a.language().is_none() && b.language().is_none() =>
        {
            (!is_unknown(a) && !is_unknown(b)).then_some(false)
        }
        _ => Some(false),
    }
}

/// Whether the value of a literal can't be known: its datatype is not one of XML Schema's, or does
/// not allow its lexical form.
pub fn is_unknown(literal: LiteralRef<'_>) -> bool {
    !is_text(literal) && Value::of_literal(literal).is_none()
}

/// Whether `fits` holds for the order of two terms, for `<` and the like. `None` if they have no
/// order.
pub fn ordered(a: &Cell<'_>, b: &Cell<'_>, fits: fn(Ordering) -> bool) -> Option<bool> {
    if let (Some(a), Some(b)) = (a.value(), b.value()) {
        return match (&*a, &*b) {
            (Value::Boolean(a), Value::Boolean(b)) => Some(fits(a.cmp(b))),
            // Every comparison with NaN is false.
            (Value::Number(a), Value::Number(b)) => Some(a.compare(b).is_some_and(fits)),
            (Value::Moment(a), Value::Moment(b)) => a.compare(b).map(fits),
            (Value::Duration(a), Value::Duration(b)) => a.compare(b).map(fits),
            _ => None,
        };
    }
    match (a.term()?, b.term()?) {
        (TermRef::Triple(a), TermRef::Triple(b))
            if a.subject == b.subject && a.predicate == b.predicate =>
        {
            ordered(&Cell::Borrowed(a.object.as_ref()), &Cell::Borrowed(b.object.as_ref()), fits)
        }
        (a, b) if a == b => Some(fits(Ordering::Equal)),
        (TermRef::Literal(a), TermRef::Literal(b)) => {
            let comparable = !is_unknown(a) && !is_unknown(b) && a.datatype() == b.datatype();
            let same_language = a.language() == b.language() && a.direction() == b.direction();
            (comparable && same_language).then(|| fits(a.value().cmp(b.value())))
        }
        _ => None,
    }
}

/// A text whose order is that of ORDER BY: blank nodes, IRIs, literals, triple terms. Literals are
/// sorted by kind: numbers, booleans, dates and times, durations, texts, others. Equal values have
/// the same key.
pub fn sort_key(term: &Term) -> String {
    let mut key = Vec::new();
    append_sort_key(term.as_ref(), &mut key);
    String::from_utf8(key).expect("a key is made of texts")
}

/// Appends the [`sort_key`], without a copy in between.
pub fn append_sort_key(term: TermRef<'_>, key: &mut Vec<u8>) {
    let append = |key: &mut Vec<u8>, parts: &[&str]| {
        parts.iter().for_each(|part| key.extend_from_slice(part.as_bytes()))
    };
    match term {
        TermRef::BlankNode(node) => append(key, &["a", node.as_str()]),
        TermRef::NamedNode(node) => append(key, &["b", node.as_str()]),
        TermRef::Literal(text) if is_text(text) => {
            let direction = match text.direction() {
                Some(BaseDirection::Ltr) => "Ltr",
                Some(BaseDirection::Rtl) => "Rtl",
                None => "",
            };
            append(key, &["g", text.value(), "\0", text.language().unwrap_or_default(), direction]);
        }
        TermRef::Literal(literal) => match Value::of_literal(literal) {
            Some(Value::Number(number)) => append(key, &["c", &number_key(&number)]),
            Some(Value::Boolean(b)) => append(key, &["d", if b { "1" } else { "0" }]),
            Some(Value::Moment(moment)) => {
                let kind =
                    if let Moment::Date(_) = moment { "dateTime" } else { moment.datatype() };
                append(key, &["e", kind, &place_key(moment.place())]);
            }
            Some(Value::Duration(duration)) => append(key, &["f", &place_key(duration.place())]),
            None => append(key, &["h", literal.value(), "\0", literal.datatype().as_str()]),
        },
        TermRef::Triple(triple) => {
            append(key, &["i"]);
            append_sort_key(triple.subject.as_ref().into(), key);
            append(key, &["\0", triple.predicate.as_str(), "\0"]);
            append_sort_key(triple.object.as_ref(), key);
        }
    }
}

fn place_key(place: i128) -> String {
    format!("{:032x}", (place as u128) ^ (1 << 127))
}

/// Sign, power of ten and digits. For negative numbers, all of them are reversed.
fn number_key(number: &Number) -> String {
    // `<` promotes a float to a double, and the float 0.1 is greater than the double 0.1.
    let exact = if let Number::Float(_) = number {
        Number::Double(number.to_double()).to_exact()
    } else {
        number.to_exact()
    };
    let Some(exact) = exact else {
        let double = number.to_double();
        let place = if double.is_nan() {
            'e'
        } else if double > 0.0 {
            'd'
        } else {
            '0'
        };
        return place.into();
    };
    exact_key(&exact)
}

fn exact_key(number: &Exact) -> String {
    const MIDDLE: i64 = 50_000;
    let (sign, exponent, digits) = number.normal();
    match sign {
        Sign::NoSign => "b".into(),
        Sign::Plus => format!("c{:05}{digits}", MIDDLE + exponent),
        Sign::Minus => {
            let reversed: String =
                digits.bytes().map(|digit| char::from(b'0' + b'9' - digit)).collect();
            // Fewer digits are a smaller number before the sign is considered.
            format!("a{:05}{reversed}~", MIDDLE - exponent)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn literal(text: &str) -> Term {
        text.parse().unwrap_or_else(|e| panic!("{text}: {e}"))
    }

    fn xsd(lexical: &str, datatype: &str) -> Term {
        literal(&format!("\"{lexical}\"^^<http://www.w3.org/2001/XMLSchema#{datatype}>"))
    }

    #[test]
    fn terms_are_equal_unequal_or_neither() {
        let eq = |a: &Term, b: &Term| {
            let ab = equal(&Cell::constant(a, None), &Cell::constant(b, None));
            assert_eq!(ab, equal(&Cell::constant(b, None), &Cell::constant(a, None)));
            ab
        };
        let (one, text) = (xsd("1", "integer"), literal("\"1\""));
        for (a, b, result) in [
            (&one, &xsd("01", "integer"), Some(true)),
            (&one, &xsd("1.0", "decimal"), Some(true)),
            (&one, &xsd("1", "double"), Some(true)),
            (&one, &text, Some(false)),
            (&one, &xsd("1", "boolean"), Some(false)),
            (&one, &xsd("x", "integer"), None),
            (&xsd("x", "integer"), &xsd("x", "integer"), Some(true)),
            (&xsd("NaN", "double"), &xsd("NaN", "double"), Some(false)),
            (&xsd("128", "byte"), &xsd("128", "integer"), None),
            (&xsd("PT24H", "dayTimeDuration"), &xsd("P1D", "duration"), Some(true)),
            (&xsd("2024-01-01", "date"), &xsd("2024-01-01T00:00:00", "dateTime"), Some(true)),
            (&text, &literal("\"1\"@en"), Some(false)),
            (&text, &literal("\"1\"^^<http://example.com/t>"), None),
            (&literal("\"a\"@en"), &literal("\"a\"@en"), Some(true)),
            (&literal("<http://example.com/a>"), &text, Some(false)),
            (
                &literal("<http://example.com/a>"),
                &literal("\"1\"^^<http://example.com/t>"),
                Some(false),
            ),
        ] {
            assert_eq!(eq(a, b), result, "{a} = {b}");
        }
    }

    #[test]
    fn all_terms_can_be_sorted() {
        let sorted = [
            literal("_:b"),
            literal("<http://example.com/a>"),
            xsd("-INF", "float"),
            xsd("-1e300", "double"),
            xsd("-12345678901234567890123456789012345678901234567890", "integer"),
            xsd("-10.5", "decimal"),
            xsd("-10", "integer"),
            xsd("-9.99", "decimal"),
            xsd("-0.001", "decimal"),
            xsd("0", "byte"),
            xsd("1e-7", "double"),
            xsd("9", "integer"),
            xsd("9.5", "float"),
            xsd("10", "integer"),
            xsd("100", "long"),
            xsd("12345678901234567890123456789012345678901234567890", "integer"),
            xsd("INF", "double"),
            xsd("NaN", "double"),
            xsd("false", "boolean"),
            xsd("1", "boolean"),
            xsd("-0044-03-15", "date"),
            xsd("2020-01-01T00:00:00Z", "dateTime"),
            xsd("2024-01-02", "date"),
            xsd("2024-01-02T10:00:00+05:00", "dateTime"),
            xsd("2024-01-02T09:00:00Z", "dateTime"),
            xsd("-P1M", "duration"),
            xsd("P1D", "dayTimeDuration"),
            xsd("P1M", "yearMonthDuration"),
            literal("\"10\""),
            literal("\"9\""),
            literal("\"apple\"@en"),
            literal("\"banana\""),
            literal("\"banana\"@de"),
            literal("\"b\"^^<http://example.com/t>"),
            literal("<<( <http://example.com/a> <http://example.com/p> \"1\" )>>"),
            literal("<<( <http://example.com/a> <http://example.com/p> \"2\" )>>"),
        ];
        for term in &sorted {
            let mut key = Vec::new();
            append_sort_key(term.as_ref(), &mut key);
            assert_eq!(key, sort_key(term).as_bytes());
        }
        for pair in sorted.windows(2) {
            assert!(sort_key(&pair[0]) < sort_key(&pair[1]), "{} before {}", pair[0], pair[1]);
        }
        assert_eq!(sort_key(&xsd("01.50", "decimal")), sort_key(&xsd("1.5", "double")));
    }
}
