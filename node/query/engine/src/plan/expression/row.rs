//! Interprets the code of an expression for one row.

use super::geometry::Loaded;
use super::{Anchor, Code, GeometryCode, Parsed, SpatialCode};
use crate::context::Cx;
use crate::limits::meter::Meter;
use crate::rows::batch::{Batch, Var};
use crate::rows::ids::{Id, UNBOUND};
use crate::rows::terms::{EncodedTerms, borrow, decode, lexical};
use crate::{QueryError, Result};
use beam_functions::{
    Arguments, Budget, Cell, Error, Kernel, Lent, Operator, Stopped, Unusable, geometry_of,
};
use beam_geo::Geometry;
use oxiri::Iri;
use oxrdf::BlankNode;
use std::borrow::Cow;
use std::cell::OnceCell;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

/// The work of visiting one node of the code.
const NODE_STEPS: usize = 20;

/// What functions see of their query.
#[derive(Clone, Copy)]
pub struct Evaluation<'a> {
    pub cx: Cx<'a>,
    pub meter: &'a Meter<'a>,
}

impl Budget for Evaluation<'_> {
    fn reserve(&self, bytes: usize) -> std::result::Result<(), Stopped> {
        self.meter.reserve(bytes)
    }

    fn work(&self, steps: usize) -> std::result::Result<(), Stopped> {
        self.meter.work(steps)
    }

    fn shortcut_bytes(&self) -> usize {
        self.meter.shortcut_bytes()
    }

    fn note_unusable(&self, value: Unusable) -> std::result::Result<(), Stopped> {
        self.meter.note_unusable(value)
    }
}

impl beam_functions::Context for Evaluation<'_> {
    fn now(&self) -> Duration {
        self.cx.setup.now
    }

    fn base_iri(&self) -> Option<&Iri<String>> {
        self.cx.setup.base.as_deref()
    }

    fn random(&self) -> [u8; 16] {
        self.cx.options.env.random()
    }

    fn new_blank(&self) -> BlankNode {
        BlankNode::new_unchecked(format!(
            "{}x{:x}",
            self.cx.blank_prefix(),
            self.cx.state.blanks.fetch_add(1, Relaxed)
        ))
    }
}

/// One row. None is an error of SPARQL; what fails the query is noted in `error`.
pub struct Row<'a> {
    on: Evaluation<'a>,
    batch: &'a Batch,
    number: usize,
    terms: &'a EncodedTerms,
    parsed: &'a Parsed,
    lacks_term: std::cell::Cell<bool>,
    error: OnceCell<QueryError>,
}

impl<'a> Row<'a> {
    pub fn new(
        on: Evaluation<'a>,
        batch: &'a Batch,
        number: usize,
        terms: &'a EncodedTerms,
        parsed: &'a Parsed,
    ) -> Row<'a> {
        Row { on, batch, number, terms, parsed, lacks_term: false.into(), error: OnceCell::new() }
    }

    /// The value of an expression, and whether a term was missing.
    #[inline]
    pub fn value(mut self, code: &'a Code) -> Result<(Option<Cell<'a>>, bool)> {
        let cell = self.evaluate(code);
        self.error.take().map_or(Ok((cell, self.lacks_term.get())), Err)
    }

    /// Evaluates code in this row. Of what the operands and the function have reserved, only the
    /// memory of the result stays reserved.
    fn evaluate(&self, code: &'a Code) -> Option<Cell<'a>> {
        if self.error.get().is_some() {
            return None;
        }
        let meter = self.on.meter;
        self.checked(meter.spend(NODE_STEPS))?;
        let before = meter.reserved();
        let cell = self.compute(code);
        if meter.reserved() != before {
            meter.set_reserved(before + cell.as_ref().map_or(0, Cell::heap_bytes));
        }
        cell
    }

    #[inline]
    fn compute(&self, code: &'a Code) -> Option<Cell<'a>> {
        let cx = self.on.cx;
        Some(match code {
            Code::Variable(var) => self.term(*var)?,
            Code::Text(var) => str::from_utf8(lexical(self.encoded(*var)?, true)?).ok()?.into(),
            Code::Constant(constant) => Cell::constant(&constant.0, constant.1.as_ref()),
            Code::Bound(var) => self.id(*var).is_some().into(),
            Code::Is(var, id) => (self.id(*var)? == *id).into(),
            Code::Equal([a, b]) => match [self.id(*a)?, self.id(*b)?] {
                [a, b] if self.checked(cx.is_node(a))? || self.checked(cx.is_node(b))? => {
                    (a == b).into()
                }
                _ => self.binary(Operator::Equal, self.term(*a)?, self.term(*b)?)?,
            },
            Code::Differ([a, b]) => (self.id(*a)? != self.id(*b)?).into(),
            Code::Kind(var, is) => is(&self.checked(cx.ids.term_id(self.id(*var)?))?).into(),
            Code::Or(operands) => {
                decided_by(true, operands.iter().map(|operand| self.truth(operand)))?.into()
            }
            Code::And(operands) => {
                decided_by(false, operands.iter().map(|operand| self.truth(operand)))?.into()
            }
            Code::Not(operand) => (!self.truth(operand)?).into(),
            Code::If(operands) => {
                self.evaluate(&operands[if self.truth(&operands[0])? { 1 } else { 2 }])?
            }
            Code::Coalesce(operands) => {
                operands.iter().find_map(|operand| self.evaluate(operand))?
            }
            Code::In(operand, list) => self.is_in(operand, list)?.into(),
            Code::OneOf(operand, list) => {
                self.called(list.contains(&self.evaluate(operand)?, self.on.meter))?.into()
            }
            Code::Binary(first, rest) => {
                rest.iter().try_fold(self.evaluate(first)?, |left, (operator, right)| {
                    self.binary(*operator, left, self.evaluate(right)?)
                })?
            }
            Code::Plus(operand) => self.called(beam_functions::plus(self.read(operand)?))?,
            Code::Minus(operand) => self.called(beam_functions::minus(self.read(operand)?))?,
            Code::Call(call, operands) => {
                if let Some(Kernel::Test(test)) = call.kernel()
                    && let Some(text) = self.text(&operands[0])
                {
                    return self.called(test.evaluate(&text, self.on.meter));
                }
                let mut arguments = Arguments::new();
                for operand in operands {
                    arguments.push(self.evaluate(operand)?);
                }
                self.called(call.evaluate(arguments, &self.on))?
            }
            Code::Spatial(code) => self.spatial(code)?,
        })
    }

    fn spatial(&self, code: &'a SpatialCode) -> Option<Cell<'a>> {
        let first = self.geometry(&code.geometries[0])?;
        let second = match code.geometries.get(1) {
            Some(second) => Some(self.geometry(second)?),
            None => None,
        };
        let rest = code
            .rest
            .iter()
            .map(|operand| self.evaluate(operand))
            .collect::<Option<Arguments<'_>>>()?;

        let call = code.call.spatial().expect("the function is one of GeoSPARQL");
        let both = [&*first, second.as_deref().unwrap_or(&first)];
        let geometries = &both[..code.geometries.len()];
        match call.evaluate(geometries, &rest, &self.on) {
            Err(Error::Refused(reason) | Error::TooLarge(reason)) if !code.is_constant() => {
                let noted = self.on.note_unusable(self.culprit(code, geometries, reason));
                self.called(noted.map_err(Error::from))?;
                None
            }
            result => self.called(result),
        }
    }

    /// The argument for which a call has failed: of those that vary, one that has no place on the
    /// earth, or else the first.
    #[cold]
    fn culprit(&self, code: &'a SpatialCode, geometries: &[&Geometry], reason: String) -> Unusable {
        let varying =
            code.geometries.iter().zip(geometries).filter(|(code, _)| !code.is_constant());
        let cell = match varying
            .min_by_key(|(_, geometry)| geometry.on_sphere(&Lent(self.on.meter)).is_ok())
        {
            // The term of a geometry that was parsed earlier is not read again.
            Some((GeometryCode::Given(Anchor::Variable(var)), _)) => {
                self.id(*var).and_then(|id| borrow(self.terms.get(id)?)).map(Cell::Borrowed)
            }
            Some((GeometryCode::Computed(code), _)) => self.evaluate(code),
            _ => None,
        };
        Unusable::of(cell.as_ref().and_then(Cell::term), &beam_geo::Error::Unsupported(reason))
    }

    fn geometry(&self, code: &'a GeometryCode) -> Option<Loaded<'a>> {
        let Evaluation { cx, meter } = self.on;
        match code {
            GeometryCode::Given(Anchor::Constant(geometry)) => Some(Loaded::Borrowed(geometry)),
            GeometryCode::Given(Anchor::Variable(var)) => {
                self.checked(self.parsed.get(cx, self.id(*var)?, self.terms, meter))?
            }
            GeometryCode::Computed(code) => {
                self.called(geometry_of(&self.evaluate(code)?, meter)).map(Loaded::Own)
            }
        }
    }

    /// The bytes of a string, if kernels can compute them. Otherwise the plain way finds the value,
    /// or the error.
    fn text(&self, code: &'a Code) -> Option<Cow<'a, [u8]>> {
        match code {
            Code::Variable(var) => {
                lexical(self.terms.get(self.id(*var)?)?, false).map(Cow::Borrowed)
            }
            Code::Text(var) => lexical(self.terms.get(self.id(*var)?)?, true).map(Cow::Borrowed),
            Code::Call(call, operands) => {
                let Kernel::Rewrite(rewrite) = call.kernel()? else { return None };
                self.called(rewrite.evaluate(self.text(&operands[0])?, self.on.meter))?
            }
            _ => None,
        }
    }

    /// An operand whose text is read by an operator that has no budget.
    fn read(&self, code: &'a Code) -> Option<Cell<'a>> {
        let cell = self.evaluate(code)?;
        self.checked(self.on.meter.spend(cell.steps()))?;
        Some(cell)
    }

    fn truth(&self, code: &'a Code) -> Option<bool> {
        let before = self.on.meter.reserved();
        let truth = self.called(self.read(code)?.condition());
        self.on.meter.set_reserved(before);
        truth
    }

    fn is_in(&self, operand: &'a Code, list: &'a [Code]) -> Option<bool> {
        let operand = self.evaluate(operand)?;
        let before = self.on.meter.reserved();
        let is_equal = |other| {
            self.on.meter.set_reserved(before);
            let other = self.evaluate(other)?;
            let same = operand.term().map_or_else(|| operand.clone(), Cell::Borrowed);
            self.binary(Operator::Equal, same, other)?.truth()
        };
        decided_by(true, list.iter().map(is_equal))
    }

    #[inline]
    fn binary(&self, operator: Operator, left: Cell<'_>, right: Cell<'_>) -> Option<Cell<'a>> {
        self.called(beam_functions::binary(operator, left, right, self.on.meter))
    }

    fn id(&self, var: Var) -> Option<Id> {
        Some(self.batch.cell(var, self.number)).filter(|id| *id != UNBOUND)
    }

    #[inline]
    fn encoded(&self, var: Var) -> Option<&'a [u8]> {
        let Some(encoded) = self.terms.get(self.id(var)?) else {
            self.lacks_term.set(true);
            return None;
        };
        self.checked(self.on.meter.spend(encoded.len() / 4))?;
        Some(encoded)
    }

    fn term(&self, var: Var) -> Option<Cell<'a>> {
        let encoded = self.encoded(var)?;
        borrow(encoded).map(Cell::Borrowed).or_else(|| {
            self.checked(self.on.meter.take(encoded.len()))?;
            self.checked(decode(encoded)).map(Cell::Owned)
        })
    }

    #[inline]
    fn called<T>(&self, result: std::result::Result<T, Error>) -> Option<T> {
        result.map_err(|error| self.on.meter.failure(error).map(|error| self.error.set(error))).ok()
    }

    #[inline]
    fn checked<T>(&self, result: Result<T>) -> Option<T> {
        result.map_err(|error| self.error.set(error)).ok()
    }
}

/// `||` and `&&`: one operand with the decisive value decides, even if another fails.
fn decided_by(decisive: bool, values: impl Iterator<Item = Option<bool>>) -> Option<bool> {
    let mut result = Some(!decisive);
    for value in values {
        if value == Some(decisive) {
            return value;
        }
        result = result.and(value);
    }
    result
}
