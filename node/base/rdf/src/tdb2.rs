//! The form that Jena's TDB2 gives the literals that it stores by value.
//!
//! Fuseki logs an insert as it was sent, and a delete as TDB2 has stored the fact. So a copy must
//! give each literal that form, or its deletes find nothing. A value that does not fit into TDB2's
//! 8 bytes stays as it is written, and so does an invalid one.

use beam_wire::term::{Term, XSD};
use oxsdatatypes::{Date, DateTime};
use std::fmt::LowerExp;
use std::ops::RangeInclusive;

/// The integers that TDB2 stores by value, and their longest text.
const INTEGERS: RangeInclusive<i64> = -(1 << 55)..=(1 << 55) - 1;
const INTEGER_BYTES_MAX: usize = 19;

/// The same for the digits of a decimal, and for how many of them follow the point.
const DECIMAL_DIGITS: RangeInclusive<i64> = -(1 << 47)..=(1 << 47) - 1;
const DECIMAL_PLACES_MAX: usize = 127;

/// The same for the exponent of two in a double, and for years.
const EXPONENTS: RangeInclusive<i64> = -254..=255;
const YEARS: RangeInclusive<i64> = 0..=7999;

/// How literals are stored.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Literals {
    /// As they are written.
    #[default]
    Written,
    /// As TDB2 returns them.
    Tdb2,
}

impl Literals {
    /// Gives the object of a fact this form.
    pub fn apply(self, object: &mut Term) {
        if let (Literals::Tdb2, Term::Literal { lexical, datatype }) = (self, object)
            && let Some(stored) = datatype.strip_prefix(XSD).and_then(|name| stored(lexical, name))
        {
            *lexical = stored;
        }
    }
}

/// Returns the form in which TDB2 stores a literal, or none if TDB2 keeps the text.
fn stored(written: &str, datatype: &str) -> Option<String> {
    let text = written.trim_matches([' ', '\t', '\r', '\n']);
    match datatype {
        "boolean" => match text {
            "true" | "1" => Some("true".into()),
            "false" | "0" => Some("false".into()),
            _ => None,
        },
        "decimal" => decimal(text),
        "double" => double(number(text)?),
        "float" => Some(java_text(number::<f32>(text)?)),
        "date" => date(text),
        "dateTime" => date_time(text),
        "dateTimeStamp" => text.parse::<DateTime>().ok()?.timezone().and_then(|_| date_time(text)),
        _ => {
            let (range, value) = (range_of(datatype)?, text.parse().ok()?);
            (range.contains(&value)
                && INTEGERS.contains(&value)
                && written.len() <= INTEGER_BYTES_MAX)
                .then(|| value.to_string())
        }
    }
}

/// Returns the range of a datatype, or none unless the datatype is `xsd:integer` or derived from
/// it.
fn range_of(datatype: &str) -> Option<RangeInclusive<i64>> {
    let signed = |bits: u32| -(1 << (bits - 1))..=(1 << (bits - 1)) - 1;
    Some(match datatype {
        "integer" | "long" => INTEGERS,
        "int" => signed(32),
        "short" => signed(16),
        "byte" => signed(8),
        "unsignedLong" | "nonNegativeInteger" => 0..=i64::MAX,
        "unsignedInt" => 0..=u32::MAX.into(),
        "unsignedShort" => 0..=u16::MAX.into(),
        "unsignedByte" => 0..=u8::MAX.into(),
        "positiveInteger" => 1..=i64::MAX,
        "nonPositiveInteger" => i64::MIN..=0,
        "negativeInteger" => i64::MIN..=-1,
        _ => return None,
    })
}

fn decimal(text: &str) -> Option<String> {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    let digits: i64 = [whole, fraction].concat().parse().ok()?;
    if !DECIMAL_DIGITS.contains(&digits)
        || fraction.len() > DECIMAL_PLACES_MAX
        || fraction.starts_with(['+', '-'])
    {
        return None;
    }
    let [whole, fraction] =
        [whole.trim_start_matches(['+', '-', '0']), fraction.trim_end_matches('0')];
    Some(format!("{}{whole:0>1}.{fraction:0>1}", if digits < 0 { "-" } else { "" }))
}

/// Rust also reads `inf` and `nan`, which XSD does not have.
fn number<T: std::str::FromStr>(text: &str) -> Option<T> {
    let is_word = text.bytes().any(|c| c.is_ascii_alphabetic() && !matches!(c, b'e' | b'E'));
    text.parse().ok().filter(|_| !is_word || matches!(text, "INF" | "+INF" | "-INF" | "NaN"))
}

fn double(value: f64) -> Option<String> {
    let exponent = (value.to_bits() >> 52 & 0x7ff) as i64 - 1023;
    let text = java_text(value);
    let has_exponent = !value.is_finite() || text.contains('E');
    (!value.is_normal() || EXPONENTS.contains(&exponent))
        .then(|| if has_exponent { text } else { text + "e0" })
}

/// The shortest text of a double or a float, in the layout of Java's `toString`.
pub(crate) fn java_text(value: impl LowerExp + ToString) -> String {
    let scientific = format!("{value:e}");
    let with_point =
        |text: &str| if text.contains('.') { text.to_owned() } else { format!("{text}.0") };
    match scientific.split_once('e') {
        None => scientific.replace("inf", "INF"),
        Some((_, exponent))
            if exponent.parse().is_ok_and(|exponent: i32| (-3..7).contains(&exponent)) =>
        {
            with_point(&value.to_string())
        }
        Some((digits, exponent)) => format!("{}E{exponent}", with_point(digits)),
    }
}

fn date(text: &str) -> Option<String> {
    let year = text.parse::<Date>().ok()?.year();
    let (day, zone) = text.split_at_checked("2000-01-01".len())?;
    Some([day, stored_zone(zone).filter(|_| YEARS.contains(&year))?].concat())
}

fn date_time(text: &str) -> Option<String> {
    let value: DateTime = text.parse().ok()?;
    let (to_seconds, rest) = text.split_at_checked("2000-01-01T00:00:00".len())?;
    let (fraction, zone) = rest.split_at(rest.find(['Z', '+', '-']).unwrap_or(rest.len()));
    let fraction = fraction.trim_end_matches('0').trim_end_matches('.');
    if !YEARS.contains(&value.year()) || fraction.len() > ".123".len() {
        return None;
    }
    Some(format!("{to_seconds}{fraction}{}", stored_zone(zone)?))
}

/// TDB2 counts quarters of an hour, and uses the two numbers just below zero for `Z` and for no
/// zone.
fn stored_zone(zone: &str) -> Option<&str> {
    match zone {
        "-00:00" => Some("+00:00"),
        "-00:15" => Some("Z"),
        "-00:30" => Some(""),
        "" | "Z" => Some(zone),
        _ => ["00", "15", "30", "45"].iter().any(|minutes| zone.ends_with(minutes)).then_some(zone),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `tests/clients/Fuseki.java` has returned these forms.
    #[test]
    fn literals_get_the_forms_of_tdb2() {
        for (written, datatype, expected) in [
            ("+007", "integer", "7"),
            ("-0", "int", "0"),
            ("0300", "byte", "0300"),
            ("036028797018963968", "long", "036028797018963968"),
            ("1", "boolean", "true"),
            ("-01.50", "decimal", "-1.5"),
            (".0", "decimal", "0.0"),
            ("12", "decimal", "12.0"),
            ("1.000000000000000", "decimal", "1.000000000000000"),
            ("68.2", "double", "68.2e0"),
            ("1e7", "double", "1.0E7"),
            ("0.00012", "double", "1.2E-4"),
            ("-0", "double", "-0.0e0"),
            ("1e300", "double", "1e300"),
            ("inf", "double", "inf"),
            ("1.10e0", "float", "1.1"),
            ("2026-05-01T10:00:00.120Z", "dateTime", "2026-05-01T10:00:00.12Z"),
            ("2026-05-01T10:00:00.000-00:00", "dateTime", "2026-05-01T10:00:00+00:00"),
            ("2026-05-01T10:00:00.12340", "dateTime", "2026-05-01T10:00:00.12340"),
            ("2026-12-31T24:00:00.000", "dateTime", "2026-12-31T24:00:00"),
            ("007", "string", "007"),
        ] {
            assert_eq!(
                stored(written, datatype).as_deref().unwrap_or(written),
                expected,
                "{datatype}"
            );
        }
    }
}
