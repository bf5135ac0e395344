//! Evaluates expressions for the rows of a batch. Operators and functions come from the table in `beam-functions`.

mod row;

pub use row::Evaluation;

use super::Result;
use super::batch::{Batch, Var};
use super::bits::Bits;
use super::context::Context;
use super::ids::{Id, UNBOUND};
use super::table::KeySet;
use super::terms::{EncodedTerms, Slices, lexical};
use crate::meter::Meter;
use beam_functions::{Call, Cell, List, Operator, Value};
use beam_wire::TermId;
use foldhash::HashMap;
use oxrdf::Term;
use row::Row;

/// The work of keeping a computed term, for each of its bytes: it is copied, hashed and encoded.
const KEPT_BYTE_STEPS: usize = 2;

pub struct Expression {
    pub code: Code,
    pub uses: Uses,
    /// For a plan that is shown; otherwise empty.
    pub label: String,
    /// The same condition for a fragment, if views can evaluate it.
    pub for_views: Option<FilterText>,
}

/// A filter in SPARQL.
pub struct FilterText {
    pub text: String,
    /// Its operators, calls and typed literals.
    pub weight: usize,
}

/// What an expression depends on.
#[derive(Default)]
pub struct Uses {
    pub vars: Bits,
    /// The variables whose terms it reads, and those of which it reads only literals and triple terms.
    pub terms: Bits,
    pub values: Bits,
    /// It has another result each time.
    pub volatile: bool,
    /// How many of its operands can differ between rows.
    pub varying: usize,
    /// It cannot be evaluated on another node.
    pub is_local: bool,
}

pub enum Code {
    Variable(Var),
    /// `STR(?x)`, which is read from the encoded term.
    Text(Var),
    Constant(Box<(Term, Option<Value>)>),
    Bound(Var),
    Is(Var, Id),
    Equal([Var; 2]),
    /// `!sameTerm(?a, ?b)`.
    Differ([Var; 2]),
    Kind(Var, fn(&TermId) -> bool),
    Or(Vec<Code>),
    And(Vec<Code>),
    Not(Box<Code>),
    If(Box<[Code; 3]>),
    Coalesce(Vec<Code>),
    In(Box<Code>, Vec<Code>),
    /// IN with constants only.
    OneOf(Box<Code>, Box<List>),
    /// A first operand, to which operators are applied from left to right.
    Binary(Box<Code>, Vec<(Operator, Code)>),
    Plus(Box<Code>),
    Minus(Box<Code>),
    Call(Box<Call>, Vec<Code>),
    /// A whole expression that is a call with a kernel, of `?x` or of `STR(?x)`. It works on encoded terms.
    Kernel {
        call: Box<Call>,
        var: Var,
        is_str: bool,
    },
}

impl Code {
    /// The value of code that has no variables; none if it fails.
    pub fn constant_value(&self, on: Evaluation<'_>) -> Result<Option<Term>> {
        let (batch, terms) = (Batch::of(1), EncodedTerms::default());
        let (Some(cell), _) = Row::new(on, &batch, 0, &terms).value(self)? else { return Ok(None) };
        on.meter.take(cell.steps())?;
        Ok(Some(cell.into_term()))
    }
}

impl Expression {
    /// The rows for which it is true. In a fragment, also those whose terms are on other views.
    pub async fn filter(&self, cx: &Context<'_>, batch: Batch) -> Result<Batch> {
        if let Code::Differ(vars) = self.code {
            let [a, b] = vars.map(|var| batch.column(var).into_owned());
            return Ok(batch.filter(|row| a[row] != b[row] && a[row].max(b[row]) != UNBOUND));
        }
        let is_kept = |cell: Option<Cell<'_>>, lacks_term: bool, _: &Meter<'_>| {
            Ok(lacks_term || cell.and_then(Cell::truth) == Some(true))
        };
        let kept = self.map(cx, &batch, is_kept).await?;
        Ok(batch.filter(|row| kept[row]))
    }

    /// Its value in each row; unbound where it fails.
    pub async fn values(&self, cx: &Context<'_>, batch: &Batch) -> Result<Vec<Id>> {
        if let Code::Variable(var) = self.code {
            return Ok(batch.column(var).into_owned());
        }
        let mut integers = Integers::default();
        self.map(cx, batch, |cell, _, meter| match cell {
            None => Ok(UNBOUND),
            Some(Cell::Integer(number)) => integers.id(cx, number),
            Some(cell) => {
                meter.spend(KEPT_BYTE_STEPS * cell.steps())?;
                cx.ids.add(cell.into_term())
            }
        })
        .await
    }

    /// Evaluates it once for each distinct input. `convert` gets the value, and whether a term was missing.
    async fn map<T: Copy>(
        &self,
        cx: &Context<'_>,
        batch: &Batch,
        convert: impl FnMut(Option<Cell<'_>>, bool, &Meter<'_>) -> Result<T>,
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
        mut convert: impl FnMut(Option<Cell<'_>>, bool, &Meter<'_>) -> Result<T>,
    ) -> Result<Vec<T>> {
        let mut slices = Slices::new(batch, self.uses.terms.clone()).and_values(&self.uses.values);
        let mut results = Vec::with_capacity(batch.len);
        let mut meter = cx.meter("the terms that its functions compute");
        while let Some((rows, terms)) = slices.next(cx).await? {
            while results.len() < rows.end {
                // After a move to another thread, this goes on with the row that was too long.
                let some_rows = |meter: &Meter<'_>| {
                    while results.len() < rows.end && !meter.is_pause_due() {
                        let (cell, lacks_term) =
                            self.evaluate(Evaluation { cx, meter }, batch, results.len(), &terms)?;
                        results.push(convert(cell, lacks_term, meter)?);
                        meter.set_reserved(0);
                    }
                    Ok(())
                };
                meter.run(some_rows).await?;
                cx.work_steps(meter.take_steps()).await;
            }
        }
        Ok(results)
    }

    /// The value in one row, and whether a term was missing.
    #[inline]
    fn evaluate<'a>(
        &'a self,
        on: Evaluation<'a>,
        batch: &'a Batch,
        number: usize,
        terms: &'a EncodedTerms,
    ) -> Result<(Option<Cell<'a>>, bool)> {
        let Code::Kernel { call, var, is_str } = &self.code else {
            return Row::new(on, batch, number, terms).value(&self.code);
        };
        let id = batch.cell(*var, number);
        let Some(encoded) = terms.get(id) else { return Ok((None, id != UNBOUND)) };
        let kernel = call.kernel().expect("it was compiled as one");
        match lexical(encoded, *is_str).map(|bytes| kernel.evaluate(bytes, on.meter)).transpose() {
            Ok(cell) => Ok((cell, false)),
            Err(error) => on.meter.failure(error).map_or(Ok((None, false)), Err),
        }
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
