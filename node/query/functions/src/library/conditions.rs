//! Functions that choose between values, and those of truth values.

use super::plain;
use crate::Name::Keyword;
use crate::budget::OrTypeError;
use crate::function::Function;
use crate::function::Implementation::Engine;

pub static FUNCTIONS: &[Function] = &[
    Function::new(Keyword("BOUND"), 1..=1, "whether the variable has a value", Engine),
    Function::new(
        Keyword("IF"),
        3..=3,
        "the second argument if the first is true, otherwise the third",
        Engine,
    ),
    Function::new(
        Keyword("COALESCE"),
        0..=usize::MAX,
        "the first argument that has a value",
        Engine,
    ),
    plain(iri!(fn: "boolean"), 1..=1, TRUTH, |a, _| Ok(a[0].is_true().or_type_error()?.into())),
    plain(iri!(fn: "not"), 1..=1, TRUTH, |a, _| Ok((!a[0].is_true().or_type_error()?).into())),
    plain(iri!(fn: "true"), 0..=0, "that boolean", |_, _| Ok(true.into())),
    plain(iri!(fn: "false"), 0..=0, "that boolean", |_, _| Ok(false.into())),
];

const TRUTH: &str = "the effective boolean value, or its opposite";
