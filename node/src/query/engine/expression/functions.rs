//! Operators and functions. Those that filters often apply to many rows have a short cut here; [`crate::query::expressions`] has all
//! operations on values, and spareval all functions of texts.

use super::cell::Cell;
use crate::query::expressions::marks::{marked, plain};
use crate::query::expressions::{Operation as O, one, two};
use oxrdf::{Literal, LiteralRef, Term, TermRef, Variable};
use regex::{Regex, RegexBuilder};
use smallvec::SmallVec;
use spargebra::algebra::Function as F;
use sparopt::algebra::Expression;

/// The size of a compiled regular expression.
const REGEX_BYTES_MAX: usize = 1_000_000;

pub fn unary<'a>(operation: &O, operand: Cell<'a>) -> Option<Cell<'a>> {
    let borrowed = |text| Some(Cell::Borrowed(LiteralRef::new_simple_literal(text).into()));
    match (operation, operand) {
        (O::Str, Cell::Borrowed(TermRef::NamedNode(iri))) => borrowed(iri.as_str()),
        (O::Str, Cell::Borrowed(TermRef::Literal(literal))) => borrowed(literal.value()),
        (_, operand) => one(operation, operand.operand()).map(Cell::from),
    }
}

pub fn binary<'a>(operation: &O, a: Cell<'_>, b: Cell<'_>) -> Option<Cell<'a>> {
    let integers = a.integer().zip(b.integer());
    let order = || integers.map(|(a, b)| a.cmp(&b)).or_else(|| Some(a.simple()?.cmp(b.simple()?)));
    let computed = |compute: fn(i64, i64) -> Option<i64>| integers.and_then(|(a, b)| compute(a, b)).map(Cell::Integer);
    let quick = match operation {
        O::Equal => order().map(|order| order.is_eq().into()),
        O::Less => order().map(|order| order.is_lt().into()),
        O::LessOrEqual => order().map(|order| order.is_le().into()),
        O::Greater => order().map(|order| order.is_gt().into()),
        O::GreaterOrEqual => order().map(|order| order.is_ge().into()),
        O::Add => computed(i64::checked_add),
        O::Subtract => computed(i64::checked_sub),
        O::Multiply => computed(i64::checked_mul),
        _ => None,
    };
    quick.or_else(|| two(operation, &a.operand(), &b.operand()).map(Cell::from))
}

pub fn call<'a>(function: &F, arguments: SmallVec<[Cell<'_>; 2]>) -> Option<Cell<'a>> {
    of_texts(function, &arguments).or_else(|| {
        let variables: Vec<_> = (0..arguments.len()).map(|i| Variable::new_unchecked(i.to_string())).collect();
        let call = Expression::FunctionCall(function.clone(), variables.iter().cloned().map(Into::into).collect());
        // Only SUBSTR reads numbers.
        let term = |cell: Cell<'_>| match cell.operand().into_term() {
            term if *function == F::SubStr => term,
            term => marked(term),
        };
        let bindings = variables.iter().zip(arguments.into_iter().map(term));
        let result = spareval::QueryEvaluator::new().evaluate_expression(&call, bindings)?;
        Some(Cell::Owned(plain(&result).into_owned()))
    })
}

/// None if there is no short cut for these arguments.
fn of_texts<'a>(function: &F, arguments: &[Cell<'_>]) -> Option<Cell<'a>> {
    let (text, second) = (arguments.first()?.text()?, || arguments.get(1)?.simple());
    Some(match function {
        F::StrLen => Cell::Integer(text.value().chars().count() as i64),
        F::Contains => text.value().contains(second()?).into(),
        F::StrStarts => text.value().starts_with(second()?).into(),
        F::StrEnds => text.value().ends_with(second()?).into(),
        F::LCase => like(text, text.value().to_lowercase()),
        F::UCase => like(text, text.value().to_uppercase()),
        F::Lang => Cell::Owned(Literal::from(text.language().unwrap_or_default()).into()),
        F::LangMatches if !second()?.contains(['*', '-']) => {
            arguments[0].simple()?.split('-').next()?.eq_ignore_ascii_case(second()?).into()
        }
        _ => return None,
    })
}

pub fn replace<'a>(regex: &Regex, text: &Cell<'_>, replacement: &Cell<'_>) -> Option<Cell<'a>> {
    let text = text.text()?;
    Some(like(text, regex.replace_all(text.value(), replacement.simple()?).into_owned()))
}

/// A text in the language of another.
fn like<'a>(model: LiteralRef<'_>, text: String) -> Cell<'a> {
    Cell::Owned(Term::Literal(match (model.language(), model.direction()) {
        (Some(tag), Some(direction)) => {
            Literal::new_directional_language_tagged_literal_unchecked(text, tag, direction)
        }
        (Some(tag), None) => Literal::new_language_tagged_literal_unchecked(text, tag),
        (None, _) => text.into(),
    }))
}

/// None if the pattern or a flag is invalid.
pub fn regex(pattern: &str, flags: &str) -> Option<Regex> {
    let has = |flag| flags.contains(flag);
    let mut builder = RegexBuilder::new(&if has('q') { regex::escape(pattern) } else { pattern.into() });
    builder.case_insensitive(has('i')).multi_line(has('m')).dot_matches_new_line(has('s')).ignore_whitespace(has('x'));
    builder.size_limit(REGEX_BYTES_MAX).build().ok().filter(|_| flags.chars().all(|flag| "imqsx".contains(flag)))
}
