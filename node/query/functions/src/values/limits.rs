//! Tells a value that is beyond Beam's limits from an error of SPARQL. It fails the query, because
//! a FILTER would drop its row although the standards give it a result.

use super::cell::Cell;
use super::number::DIGITS_MAX;
use super::value::{Value, XSD};
use crate::budget::Error;

/// Every year, duration and fraction of a second with fewer digits in a row has a value.
const LONG_DIGITS: usize = 12;

/// The last digits of a year, which say whether it is a leap year.
const KEPT_DIGITS: usize = 4;

/// Why an operation has no result for these operands.
#[cold]
pub fn no_result<'c>(operands: impl IntoIterator<Item = &'c Cell<'c>>) -> Error {
    operands.into_iter().find_map(|cell| check_served(cell).err()).unwrap_or(Error::Type)
}

/// Refuses a literal that its datatype allows, and that has too many digits for a value.
pub fn check_served(cell: &Cell<'_>) -> Result<(), Error> {
    cell.literal()
        .map_or(Ok(()), |literal| check_lexical(literal.value(), literal.datatype().as_str()))
}

/// The same for a text that is to have a datatype.
pub fn check_lexical(lexical: &str, datatype: &str) -> Result<(), Error> {
    let Some(name) = datatype.strip_prefix(XSD).filter(|name| is_unbounded(name)) else {
        return Ok(());
    };
    let runs = || lexical.as_bytes().chunk_by(|a, b| a.is_ascii_digit() == b.is_ascii_digit());
    let is_long = |run: &[u8]| run.len() >= LONG_DIGITS && run[0].is_ascii_digit();
    if !runs().any(is_long) || Value::parse(name, lexical).is_some() {
        return Ok(());
    }

    let shortened = Vec::from_iter(runs().flat_map(|run| match is_long(run) {
        true => [b"1", &run[run.len() - KEPT_DIGITS..]].concat(),
        false => run.to_vec(),
    }));
    match Value::parse(name, &String::from_utf8_lossy(&shortened)) {
        None => Ok(()),
        Some(Value::Number(_)) => Err(too_many_digits()),
        Some(_) => Err(Error::TooLarge(format!(
            "the xsd:{name} \"{lexical:.60}\" is beyond 5 trillion years, or has more than 18 \
             digits after the point: correct it, or keep it out with a FILTER on its STR"
        ))),
    }
}

pub fn too_many_digits() -> Error {
    Error::TooLarge(format!(
        "a number has more than {DIGITS_MAX} digits: use xsd:double, or keep it out with a FILTER \
         on the length of its STR"
    ))
}

pub fn too_many_years() -> Error {
    Error::TooLarge(
        "a computed time or duration is beyond 5 trillion years: keep its operands out with a FILTER"
            .into(),
    )
}

fn is_unbounded(datatype: &str) -> bool {
    let is_whole = datatype == "integer" || datatype.ends_with("Integer");
    let is_time = ["date", "time", "gYear"].iter().any(|start| datatype.starts_with(start));
    is_whole || is_time || datatype == "decimal" || datatype.ends_with("uration")
}
