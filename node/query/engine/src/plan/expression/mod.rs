//! Evaluates expressions for the rows of a batch. Operators and functions come from the table in
//! `beam-functions`.

mod formula;
mod geometry;
mod interpret;
mod row;

pub use formula::{Condition, Formula};
pub use geometry::{Anchor, GeometryCode, Parsed, SpatialCode};
pub use row::Evaluation;

use crate::Result;
use crate::context::{Context, Cx};
use crate::rows::batch::{Batch, UNDECIDED, Var};
use crate::rows::bits::Bits;
use crate::rows::ids::{Id, UNBOUND};
use crate::rows::terms::EncodedTerms;
use crate::rows::values::{Scalar, Truth};
use beam_functions::{Call, List, Operator, Value};
use beam_wire::TermId;
use interpret::Conversion;
use oxrdf::Term;
use row::Row;

/// In a fragment, the result of an expression that needs a term of another view, or makes one that
/// the api node could not look up.
pub const LACKING: Id = UNBOUND - 1;
/// The values of so many rows stay in the processor's first cache.
const KERNEL_ROWS: usize = 512;
/// So many operators of a formula count as the work of one row.
const OPERATORS_PER_ROW: usize = 4;

pub struct Expression {
    pub number: usize,
    pub code: Code,
    /// The same as a formula, with the number of its operators.
    pub formula: Option<Box<(Formula, usize)>>,
    pub uses: Uses,
    /// For a plan that is shown; otherwise empty.
    pub label: String,
    /// The same for a fragment, if views can evaluate it.
    pub for_views: Option<FilterText>,
    /// For a filter: the estimates of the patterns include it.
    pub is_estimated: bool,
    /// For a filter that can be a [hash join](crate::operators::EquiJoin).
    pub equality: Option<Box<Equality>>,
}

/// The two sides of `=` or sameTerm, which have no variable in common.
pub struct Equality {
    pub sides: [Expression; 2],
    /// The variables for the hashes of their values.
    pub keys: [Var; 2],
}

/// An expression in SPARQL.
#[derive(Clone)]
pub struct FilterText {
    pub text: String,
    /// The number of the expression's operators, calls and typed literals.
    pub weight: usize,
}

/// What an expression depends on.
#[derive(Default)]
pub struct Uses {
    pub vars: Bits,
    /// The variables whose terms it reads, and those of which it reads only literals and triple
    /// terms.
    pub terms: Bits,
    pub values: Bits,
    /// The variables of `terms` that are read only as geometries. The compiler first collects all
    /// variables of geometries here.
    pub geometries: Bits,
    /// A spatial index may have proposed the geometries. Most of those pass, and one may be a
    /// border that takes milliseconds to parse, so patterns that could drop the row run first.
    pub follows_look_ups: bool,
    /// The variables of which it reads the language.
    pub languages: Bits,
    /// The expression has another result each time.
    pub volatile: bool,
    /// How many of its operands can differ between rows.
    pub varying: usize,
    /// The expression cannot be evaluated on another node.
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
    Spatial(Box<SpatialCode>),
}

impl Code {
    /// The term of a constant.
    pub fn constant(&self) -> Option<&Term> {
        if let Code::Constant(constant) = self { Some(&constant.0) } else { None }
    }

    /// The value of code that has no variables; none if it fails.
    pub fn constant_value(&self, on: Evaluation<'_>) -> Result<Option<Term>> {
        let (batch, terms, parsed) = (Batch::of(1), EncodedTerms::default(), Parsed::default());
        let (Some(cell), _) = Row::new(on, &batch, 0, &terms, &parsed).value(self)? else {
            return Ok(None);
        };
        on.meter.take(cell.steps())?;
        Ok(Some(cell.into_term()))
    }
}

impl Expression {
    /// The rows for which it is true. In a fragment, also those whose terms are on other views, as
    /// undecided ones.
    pub async fn filter(&self, cx: &Context<'_>, batch: Batch) -> Result<Batch> {
        let mut truths = self.by_kernels(cx, &batch, Truth::Unknown, Formula::truths).await?;
        let unknown = batch.rows_where(|row| truths[row] == Truth::Unknown);
        for (row, result) in
            unknown.iter().zip(self.interpret(cx, &batch, &unknown, Conversion::Truth).await?)
        {
            truths[*row as usize] =
                if result == LACKING { Truth::Unknown } else { (result != UNBOUND).into() };
        }
        if !cx.setup.site.lacks_terms() || unknown.is_empty() && batch.get(UNDECIDED).is_none() {
            return Ok(batch.filter(|row| truths[row] == Truth::True));
        }
        // BIND leaves its variable unbound in an undecided row.
        let lacks_input = |row| {
            batch.is_undecided(row)
                && self.uses.vars.iter().any(|var| batch.cell(var, row) == UNBOUND)
        };
        batch
            .rows_where(lacks_input)
            .into_iter()
            .for_each(|row| truths[row as usize] = Truth::Unknown);
        let marked = batch.undecided(|row| truths[row] == Truth::Unknown);
        Ok(marked.filter(|row| matches!(truths[row], Truth::True | Truth::Unknown)))
    }

    /// Whether it is `!=` with an IRI or NOT IN, which most rows pass.
    pub fn excludes_constants(&self) -> bool {
        matches!(
            &self.code,
            Code::Not(negated)
                if matches!(**negated, Code::Is(..) | Code::OneOf(..))
        )
    }

    /// Whether it reads texts for all rows, which takes many times as long as a join does.
    pub fn is_slow(&self) -> bool {
        self.formula.is_none() && !self.uses.terms.is_empty()
    }

    /// Binds a variable to its result.
    pub async fn bind(&self, cx: &Context<'_>, mut batch: Batch, var: Var) -> Result<Batch> {
        let mut ids = self.ids(cx, &batch).await?;
        if cx.setup.site.lacks_terms() {
            batch = batch.undecided(|row| ids[row] == LACKING);
            batch
                .rows_where(|row| batch.is_undecided(row))
                .into_iter()
                .for_each(|row| ids[row as usize] = UNBOUND);
        }
        Ok(batch.bind(var, ids))
    }

    /// Returns the result of the expression in each row. That is unbound where it fails, and may be
    /// [`LACKING`] in a fragment.
    pub async fn ids(&self, cx: &Context<'_>, batch: &Batch) -> Result<Vec<Id>> {
        if let Code::Variable(var) = self.code {
            return Ok(batch.column(var).into_owned());
        }
        let values = self.known_values(cx, batch).await?;
        let mut ids = cx.number(values.iter().map(|value| value.id()))?;
        let unknown =
            batch.rows_where(|row| ids[row] == UNBOUND && !matches!(values[row], Scalar::Error));
        for (row, id) in
            unknown.iter().zip(self.interpret(cx, batch, &unknown, Conversion::Term).await?)
        {
            ids[*row as usize] = id;
        }
        Ok(ids)
    }

    /// Returns the value of the expression in each row. Computed numbers get no ids.
    pub async fn values(&self, cx: &Context<'_>, batch: &Batch) -> Result<Vec<Scalar>> {
        if let Code::Variable(var) = self.code {
            return cx.values(&batch.column(var)).await;
        }
        let mut values = self.known_values(cx, batch).await?;
        let mut unknown = Vec::new();
        for (row, value) in values.iter_mut().enumerate() {
            if let Scalar::Term(written) = *value {
                *value = Scalar::of_id(written);
            }
            if matches!(value, Scalar::Unknown) {
                unknown.push(row as u32);
            }
        }
        let ids = self.interpret(cx, batch, &unknown, Conversion::Term).await?;
        let (rows, ids): (Vec<u32>, Vec<Id>) =
            unknown.into_iter().zip(ids).filter(|(_, id)| *id != LACKING).unzip();
        for (row, value) in rows.into_iter().zip(cx.values(&ids).await?) {
            values[row as usize] = value;
        }
        Ok(values)
    }

    /// Returns the value of the expression in the rows for which kernels find it.
    pub async fn known_values(&self, cx: &Context<'_>, batch: &Batch) -> Result<Vec<Scalar>> {
        self.by_kernels(cx, batch, Scalar::Unknown, Formula::evaluate).await
    }

    async fn by_kernels<T: Copy>(
        &self,
        cx: &Context<'_>,
        batch: &Batch,
        unknown: T,
        evaluate: fn(&Formula, Cx<'_>, &Batch) -> Result<Vec<T>>,
    ) -> Result<Vec<T>> {
        let Some((formula, operators)) = self.formula.as_deref() else {
            return Ok(vec![unknown; batch.len]);
        };
        if !self.uses.languages.is_empty() {
            Box::pin(cx.fetch_languages(batch, &self.uses.languages)).await?;
        }
        let columns = self.uses.vars.iter().filter_map(|var| Some((var, batch.get(var)?.to_vec())));
        let input = Batch::of_columns(batch.len, columns.collect());
        let mut results = Vec::with_capacity(batch.len);
        for rows in input.chunks(KERNEL_ROWS) {
            results.extend(evaluate(formula, cx, &rows)?);
            cx.work(rows.len * operators / OPERATORS_PER_ROW).await;
        }
        Ok(results)
    }
}
