//! Evaluates expressions for the rows of a batch.

mod cell;
mod functions;
mod kernel;

pub use functions::regex;

use super::Result;
use super::batch::{Batch, Var};
use super::bits::Bits;
use super::context::{Context, Cx};
use super::ids::{Id, UNBOUND};
use super::table::KeySet;
use super::texts::{Slices, Texts};
use crate::query::QueryError;
use crate::query::expressions::{List, Operation, Value};
use beam_wire::TermId;
use cell::Cell;
use foldhash::HashMap;
use oxrdf::{BlankNode, NamedNode, Term, TermRef, Variable};
use regex::Regex;
use spargebra::algebra::Function;
use std::cell::OnceCell;
use std::sync::atomic::Ordering::Relaxed;

pub struct Expression {
    pub code: Code,
    pub uses: Uses,
    pub source: spargebra::algebra::Expression,
}

/// What an expression depends on.
#[derive(Default)]
pub struct Uses {
    pub vars: Bits,
    pub names: Vec<(Variable, Var)>,
    /// The variables whose terms it reads, and those of which it reads only literals and triple terms.
    pub texts: Bits,
    pub values: Bits,
    /// It has another result each time.
    pub volatile: bool,
    /// It cannot be evaluated on another node.
    pub is_local: bool,
}

type Resolve = Box<dyn Fn(&str) -> Option<NamedNode> + Send + Sync>;

pub enum Code {
    Variable(Var),
    Constant(Term, Option<Value>),
    Bound(Var),
    Is(Var, Id),
    Equal([Var; 2]),
    /// `!sameTerm(?a, ?b)`.
    Differ([Var; 2]),
    Kind(Var, fn(&TermId) -> bool),
    /// `||` and `&&`: one operand with this value decides, even if another fails.
    Until(bool, Vec<Code>),
    Not(Vec<Code>),
    If(Vec<Code>),
    Coalesce(Vec<Code>),
    In(Vec<Code>),
    OneOf(Box<Code>, List),
    Operation(Operation, Vec<Code>),
    /// With a constant pattern; none if that is invalid.
    Regex(Option<Regex>, Vec<Code>),
    Replace(Option<Regex>, Vec<Code>),
    Iri(Resolve, Vec<Code>),
    /// Without operands, or with a text and the blank node of its solution.
    Blank(Vec<Code>),
    Function(Function, Vec<Code>),
}

impl Code {
    pub fn constant(term: Term) -> Code {
        let value = Value::of(&term);
        Code::Constant(term, value)
    }
}

impl Expression {
    /// The rows for which it is true. In a piece, also those whose terms are on other views.
    pub async fn filter(&self, cx: &Context<'_>, batch: Batch) -> Result<Batch> {
        if let Code::Differ(vars) = self.code {
            let [a, b] = vars.map(|var| batch.column(var).into_owned());
            return Ok(batch.filter(|row| a[row] != b[row] && a[row].max(b[row]) != UNBOUND));
        }
        let kept =
            self.map(cx, &batch, |cell, unknown| Ok(unknown || cell.and_then(|cell| cell.truth()) == Some(true)));
        let kept = kept.await?;
        Ok(batch.filter(|row| kept[row]))
    }

    /// Its value in each row; unbound where it fails.
    pub async fn values(&self, cx: &Context<'_>, batch: &Batch) -> Result<Vec<Id>> {
        if let Code::Variable(var) = self.code {
            return Ok(batch.column(var).into_owned());
        }
        let mut integers = Integers::default();
        self.map(cx, batch, |cell, _| match cell {
            None => Ok(UNBOUND),
            Some(Cell::Integer(number)) => integers.id(cx, number),
            Some(cell) => cx.ids.add(cell.operand().into_term()),
        })
        .await
    }

    /// Evaluates it once for each distinct input.
    async fn map<T: Copy>(
        &self,
        cx: &Context<'_>,
        batch: &Batch,
        convert: impl FnMut(Option<Cell<'_>>, bool) -> Result<T>,
    ) -> Result<Vec<T>> {
        if self.uses.volatile {
            return self.map_each(cx, batch, convert).await;
        }
        let (numbers, firsts) = KeySet::new(&self.uses.vars).insert(batch);
        let results = self.map_each(cx, &batch.gather_only(&firsts, &self.uses.vars), convert).await?;
        Ok(numbers.iter().map(|number| results[*number as usize]).collect())
    }

    async fn map_each<T>(
        &self,
        cx: &Context<'_>,
        batch: &Batch,
        mut convert: impl FnMut(Option<Cell<'_>>, bool) -> Result<T>,
    ) -> Result<Vec<T>> {
        let mut slices = Slices::new(batch, self.uses.texts.clone()).and_values(&self.uses.values);
        let mut results = Vec::with_capacity(batch.len);
        while let Some((rows, texts)) = slices.next(cx).await? {
            if let Some(kernel) = kernel::Kernel::of(&self.code) {
                for id in &batch.column(kernel.var)[rows] {
                    let encoded = texts.get(*id);
                    results.push(convert(
                        encoded.and_then(|encoded| kernel.evaluate(encoded)),
                        encoded.is_none() && *id != UNBOUND,
                    )?);
                }
                continue;
            }
            for number in rows {
                let mut row =
                    Row { cx, batch, number, texts: &texts, lacks_term: false.into(), error: OnceCell::new() };
                let cell = row.evaluate(&self.code);
                row.error.take().map_or(Ok(()), Err)?;
                results.push(convert(cell, row.lacks_term.get())?);
            }
        }
        Ok(results)
    }
}

/// The ids of computed integers, most of which are small and occur often.
#[derive(Default)]
pub struct Integers(HashMap<i64, Id>);

impl Integers {
    pub fn id(&mut self, cx: &Context<'_>, number: i64) -> Result<Id> {
        match self.0.get(&number) {
            Some(id) => Ok(*id),
            None => Ok(*self.0.entry(number).or_insert(cx.ids.add(oxrdf::Literal::from(number))?)),
        }
    }
}

/// One row. None is an error of SPARQL; what fails the query is noted in `error`.
struct Row<'a> {
    cx: Cx<'a>,
    batch: &'a Batch,
    number: usize,
    texts: &'a Texts,
    lacks_term: std::cell::Cell<bool>,
    error: OnceCell<QueryError>,
}

impl<'a> Row<'a> {
    fn evaluate(&self, code: &'a Code) -> Option<Cell<'a>> {
        let truth = |code| self.evaluate(code)?.truth();
        Some(match code {
            Code::Variable(var) => self.term(*var)?,
            Code::Constant(term, value) => Cell::constant(term, value.as_ref()),
            Code::Bound(var) => self.id(*var).is_some().into(),
            Code::Is(var, id) => (self.id(*var)? == *id).into(),
            Code::Equal([a, b]) => match [self.id(*a)?, self.id(*b)?] {
                [a, b] if self.checked(self.cx.is_node(a))? || self.checked(self.cx.is_node(b))? => (a == b).into(),
                _ => functions::binary(&Operation::Equal, self.term(*a)?, self.term(*b)?)?,
            },
            Code::Differ([a, b]) => (self.id(*a)? != self.id(*b)?).into(),
            Code::Kind(var, is) => is(&self.checked(self.cx.ids.term_id(self.id(*var)?))?).into(),
            Code::Until(decisive, operands) => until(*decisive, operands.iter().map(truth))?.into(),
            Code::Not(operand) => (!truth(&operand[0])?).into(),
            Code::If(operands) => self.evaluate(&operands[if truth(&operands[0])? { 1 } else { 2 }])?,
            Code::Coalesce(operands) => operands.iter().find_map(|operand| self.evaluate(operand))?,
            Code::In(operands) => {
                let first = self.evaluate(&operands[0])?;
                let equal = |other| functions::binary(&Operation::Equal, first.clone(), self.evaluate(other)?)?.truth();
                until(true, operands[1..].iter().map(equal))?.into()
            }
            Code::OneOf(operand, list) => list.contains(&self.evaluate(operand)?.operand())?.into(),
            Code::Operation(operation, operands) => match &operands[..] {
                [a] => functions::unary(operation, self.evaluate(a)?)?,
                [a, b] => functions::binary(operation, self.evaluate(a)?, self.evaluate(b)?)?,
                _ => return None,
            },
            Code::Regex(regex, operands) => {
                regex.as_ref()?.is_match(self.evaluate(&operands[0])?.text()?.value()).into()
            }
            Code::Replace(regex, operands) => {
                functions::replace(regex.as_ref()?, &self.evaluate(&operands[0])?, &self.evaluate(&operands[2])?)?
            }
            Code::Iri(resolve, operands) => match self.evaluate(&operands[0])? {
                iri if iri.term()?.is_named_node() => iri,
                text => Cell::Owned(resolve(text.simple()?)?.into()),
            },
            Code::Blank(operands) => Cell::Owned(BlankNode::new_unchecked(self.label(operands)?).into()),
            Code::Function(function, operands) => {
                functions::call(function, operands.iter().map(|code| self.evaluate(code)).collect::<Option<_>>()?)?
            }
        })
    }

    fn label(&self, operands: &'a [Code]) -> Option<String> {
        let [text, solution] = operands else {
            return Some(format!("{}x{:x}", self.cx.blank_prefix(), self.cx.blanks.fetch_add(1, Relaxed)));
        };
        let (hash, solution) = (blake3::hash(self.evaluate(text)?.simple()?.as_bytes()), self.evaluate(solution)?);
        let TermRef::BlankNode(solution) = solution.term()? else { return None };
        Some(format!("{}y{}", solution.as_str(), &hash.to_hex()[..32]))
    }

    fn id(&self, var: Var) -> Option<Id> {
        Some(self.batch.cell(var, self.number)).filter(|id| *id != UNBOUND)
    }

    fn term(&self, var: Var) -> Option<Cell<'a>> {
        let Some(encoded) = self.texts.get(self.id(var)?) else {
            self.lacks_term.set(true);
            return None;
        };
        super::texts::borrow(encoded)
            .map(Cell::Borrowed)
            .or_else(|| self.checked(super::texts::decode(encoded)).map(Cell::Owned))
    }

    fn checked<T>(&self, result: Result<T>) -> Option<T> {
        result.map_err(|error| self.error.set(error)).ok()
    }
}

fn until(decisive: bool, values: impl Iterator<Item = Option<bool>>) -> Option<bool> {
    let mut result = Some(!decisive);
    for value in values {
        if value == Some(decisive) {
            return value;
        }
        result = result.and(value);
    }
    result
}
