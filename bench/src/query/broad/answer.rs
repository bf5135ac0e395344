//! Compares results by value, because Virtuoso keeps neither the lexical forms nor all datatypes of
//! numbers and dates.
//!
//! The order of rows is ignored. It still decides which rows are within a LIMIT.

use super::calendar::instant_ms;
use super::population::XSD;
use crate::query::document::{Document, Value};
use anyhow::Result;
use beam_wire::Term;
use std::cmp::Ordering;

/// Doubles may differ by this share: Virtuoso prints six digits of them.
const DOUBLE_TOLERANCE: f64 = 1e-5;
/// Decimals may differ by this share: the standard leaves the precision of a division open.
const DECIMAL_TOLERANCE: f64 = 1e-10;

/// The rows of a result, sorted.
pub struct Answer(Vec<Row>);

/// Rows are sorted by their exact parts first, so that rounding seldom changes their order.
#[derive(Debug, Default, PartialEq, PartialOrd)]
struct Row {
    /// Each bound variable is here, with its value unless that is a number.
    exact: Vec<String>,
    numbers: Vec<Number>,
}

#[derive(Debug, PartialEq, PartialOrd)]
struct Number {
    value: f64,
    tolerance: f64,
}

impl Answer {
    /// Reads JSON or N-Triples.
    pub fn read(result: &[u8]) -> Result<Answer> {
        let document = Document::read(result)?;
        let mut rows = Vec::new();
        rows.extend(
            document
                .boolean
                .map(|value| Row { exact: vec![value.to_string()], numbers: Vec::new() }),
        );
        rows.extend(
            document.results.into_iter().flat_map(|results| results.bindings).map(Row::of_bindings),
        );
        rows.extend(document.triples.into_iter().map(Row::of_triple));
        rows.sort_by(|a, b| a.partial_cmp(b).unwrap_or(Ordering::Equal));
        Ok(Answer(rows))
    }

    pub fn rows(&self) -> usize {
        self.0.len()
    }

    /// Describes the first difference from another answer, if there is one.
    pub fn difference(&self, other: &Answer, compares_rows_only: bool) -> Option<String> {
        if self.rows() != other.rows() {
            return Some(format!("{} rows against {}", self.rows(), other.rows()));
        }
        if compares_rows_only {
            return None;
        }
        let (own, other) =
            self.0.iter().zip(&other.0).find(|(own, other)| !own.agrees_with(other))?;
        Some(format!("{own:?} against {other:?}"))
    }
}

impl Row {
    fn of_bindings(bindings: impl IntoIterator<Item = (String, Value)>) -> Row {
        let mut row = Row::default();
        for (name, term) in bindings {
            match (term.r#type.as_str(), term.language) {
                ("uri", _) => row.exact.push(format!("{name} <{}>", term.value)),
                (_, Some(language)) => {
                    row.exact.push(format!("{name} '{}'@{language}", term.value))
                }
                (_, None) => row.add_literal(
                    &name,
                    &term.value,
                    term.datatype.as_deref().unwrap_or("string"),
                ),
            }
        }
        row
    }

    fn of_triple(triple: [Term; 3]) -> Row {
        let mut row = Row::default();
        for term in triple {
            match &term {
                Term::Literal { lexical, datatype } => row.add_literal("object", lexical, datatype),
                _ => row.exact.push(format!("{term:?}")),
            }
        }
        row
    }

    fn add_literal(&mut self, name: &str, lexical: &str, datatype: &str) {
        let datatype = datatype.trim_start_matches(XSD);
        if let Some(number) = Number::read(lexical, datatype) {
            self.exact.push(name.into());
            self.numbers.push(number);
        } else if let ("date" | "dateTime", Some(ms)) = (datatype, instant_ms(lexical)) {
            self.exact.push(format!("{name} {ms} ms, {datatype}"));
        } else {
            self.exact.push(format!("{name} '{lexical}'^^{datatype}"));
        }
    }

    fn agrees_with(&self, other: &Row) -> bool {
        self.exact == other.exact
            && self.numbers.iter().zip(&other.numbers).all(|(own, other)| own.is_near(other))
    }
}

impl Number {
    /// Reads a finite number. Booleans count as 0 and 1, which is how Virtuoso returns them.
    fn read(lexical: &str, datatype: &str) -> Option<Number> {
        let (lexical, tolerance) = match (datatype, lexical) {
            ("boolean", "true") => ("1", 0.0),
            ("boolean", "false") => ("0", 0.0),
            ("boolean" | "integer" | "int" | "long", _) => (lexical, 0.0),
            ("decimal", _) => (lexical, DECIMAL_TOLERANCE),
            ("double" | "float", _) => (lexical, DOUBLE_TOLERANCE),
            _ => return None,
        };
        let value: f64 = lexical.parse().ok()?;
        value.is_finite().then_some(Number { value, tolerance })
    }

    fn is_near(&self, other: &Number) -> bool {
        (self.value - other.value).abs() <= self.tolerance.max(other.tolerance) * self.value.abs()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn agree(datatype: &str, own: &[&str], other: &[&str]) -> bool {
        let row = |value| {
            json!({
                "x": { "type": "literal", "value": value, "datatype": format!("{XSD}{datatype}") },
            })
        };
        let [own, other] = [own, other].map(|values| {
            let document =
                json!({ "results": { "bindings": Vec::from_iter(values.iter().map(row)) } });
            Answer::read(document.to_string().as_bytes()).unwrap()
        });
        own.difference(&other, false).is_none()
    }

    #[test]
    fn order_and_lexical_forms_are_ignored() {
        assert!(agree("integer", &["+07", "1"], &["1", "7"]));
        assert!(agree("double", &["1.2345678E2"], &["123.457"]));
        assert!(agree("dateTime", &["2020-03-01T01:00:00+05:30"], &["2020-02-29T19:30:00.000Z"]));
    }

    #[test]
    fn a_wrong_value_or_a_missing_row_is_noticed() {
        assert!(!agree("integer", &["20000000"], &["20000001"]));
        assert!(!agree("integer", &["1", "1"], &["1"]));
        assert!(!agree("decimal", &["100000.01"], &["100000.02"]));
        assert!(!agree("double", &["1.001"], &["1.002"]));
        assert!(!agree("string", &["07"], &["7"]));
        assert!(!agree("dateTime", &["2020-03-01T01:00:00+01:00"], &["2020-03-01T01:00:00-01:00"]));
    }
}
