//! Vectorised evaluation: each operator makes one pass over a column of
//! [values](crate::rows::values), and reads no text.
//!
//! For `?price * 2 > 100`, the ids of some rows become numbers, these are doubled, and then
//! compared. It holds a few such columns. An expression has a formula if all its parts have
//! kernels. Rows whose result is unknown go to the [interpreter](super::row).

use crate::Result;
use crate::context::Cx;
use crate::rows::batch::{Batch, Var};
use crate::rows::ids::{Id, UNBOUND};
use crate::rows::values::{IdRange, Scalar, Truth, language_matches};
use beam_functions::Operator;
use beam_wire::TermId;

pub enum Formula {
    /// The value of a variable.
    Value(Var),
    /// The term of a variable as it is written, for a result.
    Term(Var),
    Constant(Scalar),
    Language(Var),
    /// DATATYPE, with the result for each type byte.
    Datatype(Var, Vec<Scalar>),
    Unary(fn(&mut [Scalar]), Box<Formula>),
    Arithmetic(Box<Formula>, Vec<(Operator, Formula)>),
    If(Box<Condition>, Box<[Formula; 2]>),
    Coalesce(Vec<Formula>),
    Condition(Box<Condition>),
}

pub enum Condition {
    Bound(Var),
    /// The variable has one of these ascending ids.
    OneOf(Var, Vec<Id>),
    Kind(Var, IdRange),
    SameTerm([Var; 2]),
    Compare(Operator, [Formula; 2]),
    LanguageMatches(Formula, String),
    Not(Box<Condition>),
    /// `||` and `&&`, with the truth that decides them.
    Connective(Truth, Vec<Condition>),
    /// The effective boolean value.
    Truth(Formula),
}

impl Formula {
    pub fn evaluate(&self, cx: Cx<'_>, rows: &Batch) -> Result<Vec<Scalar>> {
        Ok(match self {
            Formula::Value(var) => cx.values_at_hand(&rows.column(*var))?,
            Formula::Term(var) => cx.derived(&rows.column(*var), Scalar::Term, |_| false)?,
            Formula::Constant(value) => vec![*value; rows.len],
            Formula::Language(var) => cx.languages(&rows.column(*var))?,
            Formula::Datatype(var, by_type) => cx.derived(
                &rows.column(*var),
                |TermId([kind, ..])| by_type[usize::from(kind)],
                |_| false,
            )?,
            Formula::Unary(kernel, operand) => {
                let mut values = operand.evaluate(cx, rows)?;
                kernel(&mut values);
                values
            }
            Formula::Arithmetic(first, rest) => {
                let mut values = first.evaluate(cx, rows)?;
                for (operator, operand) in rest {
                    combine(&mut values, &operand.evaluate(cx, rows)?, |a, b| {
                        a.compute(*operator, b)
                    });
                }
                values
            }
            Formula::If(condition, branches) => {
                let [then, otherwise] =
                    [branches[0].evaluate(cx, rows)?, branches[1].evaluate(cx, rows)?];
                let choose = |(row, truth): (usize, Truth)| match truth {
                    Truth::True => then[row],
                    Truth::False => otherwise[row],
                    failure => failure.into(),
                };
                condition.evaluate(cx, rows)?.into_iter().enumerate().map(choose).collect()
            }
            Formula::Coalesce(operands) => {
                let mut values = vec![Scalar::Error; rows.len];
                for operand in operands {
                    combine(&mut values, &operand.evaluate(cx, rows)?, |a, b| {
                        if matches!(a, Scalar::Error) { b } else { a }
                    });
                }
                values
            }
            Formula::Condition(condition) => {
                condition.evaluate(cx, rows)?.into_iter().map(Scalar::from).collect()
            }
        })
    }

    /// The effective boolean value in each row.
    pub fn truths(&self, cx: Cx<'_>, rows: &Batch) -> Result<Vec<Truth>> {
        match self {
            Formula::Condition(condition) => condition.evaluate(cx, rows),
            _ => Ok(self.evaluate(cx, rows)?.iter().map(|value| value.truth()).collect()),
        }
    }
}

impl Condition {
    fn evaluate(&self, cx: Cx<'_>, rows: &Batch) -> Result<Vec<Truth>> {
        let if_bound =
            |id: Id, truth: bool| if id == UNBOUND { Truth::Error } else { truth.into() };
        Ok(match self {
            Condition::Bound(var) => {
                rows.column(*var).iter().map(|id| (*id != UNBOUND).into()).collect()
            }
            Condition::OneOf(var, ids) => rows
                .column(*var)
                .iter()
                .map(|id| if_bound(*id, ids.binary_search(id).is_ok()))
                .collect(),
            Condition::Kind(var, range) => {
                let ids = rows.column(*var);
                ids.iter()
                    .zip(cx.ids.are_in(&ids, *range)?)
                    .map(|(id, truth)| if_bound(*id, truth))
                    .collect()
            }
            Condition::SameTerm([a, b]) => rows
                .column(*a)
                .iter()
                .zip(&*rows.column(*b))
                .map(|(a, b)| if_bound(*a.max(b), a == b))
                .collect(),
            Condition::Compare(operator, [a, Formula::Constant(b)]) => {
                if let Formula::Value(var) = a
                    && let Some(any) = on_one_side(cx, &rows.column(*var), *b)?
                {
                    return Ok(vec![any.compare(*operator, *b); rows.len]);
                }
                a.evaluate(cx, rows)?.iter().map(|a| a.compare(*operator, *b)).collect()
            }
            Condition::Compare(operator, [a, b]) => a
                .evaluate(cx, rows)?
                .iter()
                .zip(&b.evaluate(cx, rows)?)
                .map(|(a, b)| a.compare(*operator, *b))
                .collect(),
            Condition::LanguageMatches(tag, range) => {
                tag.evaluate(cx, rows)?.iter().map(|tag| language_matches(*tag, range)).collect()
            }
            Condition::Not(operand) => operand.evaluate(cx, rows)?.into_iter().map(not).collect(),
            Condition::Connective(decisive, operands) => {
                let mut truths = vec![not(*decisive); rows.len];
                for operand in operands {
                    let prevailing = [*decisive, Truth::Unknown, Truth::Error];
                    let connect = |a, b| {
                        prevailing.into_iter().find(|truth| a == *truth || b == *truth).unwrap_or(a)
                    };
                    combine(&mut truths, &operand.evaluate(cx, rows)?, connect);
                }
                truths
            }
            Condition::Truth(formula) => formula.truths(cx, rows)?,
        })
    }
}

/// One of some values, if their ids show that all lie on the same side of a bound. That is usual in
/// the scan of a range.
fn on_one_side(cx: Cx<'_>, ids: &[Id], bound: Scalar) -> Result<Option<Scalar>> {
    let ascend = ids.len() > 2 && ids.is_sorted() && ids.last() != Some(&UNBOUND);
    if !ascend || !cx.setup.site.is_local() {
        return Ok(None);
    }
    let [first, last] = [cx.ids.term_id(ids[0])?, cx.ids.term_id(ids[ids.len() - 1])?];
    let [low, high] = [first, last].map(Scalar::of_id);
    let have_one_type = first.0[0] == last.0[0];
    let are_on_one_side =
        have_one_type && low.side_of(bound).is_some_and(|side| high.side_of(bound) == Some(side));
    Ok((are_on_one_side && !cx.ids.are_in(ids, IdRange { first, last })?.contains(&false))
        .then_some(low))
}

fn not(truth: Truth) -> Truth {
    match truth {
        Truth::True => Truth::False,
        Truth::False => Truth::True,
        failure => failure,
    }
}

#[inline]
fn combine<T: Copy>(column: &mut [T], other: &[T], operator: impl Fn(T, T) -> T) {
    column.iter_mut().zip(other).for_each(|(a, b)| *a = operator(*a, *b));
}
