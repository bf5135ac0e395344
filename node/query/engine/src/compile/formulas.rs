//! Compiles expressions for [kernels](crate::plan::expression::Formula).

use super::Compiler;
use super::block::Block;
use super::hints::equated;
use crate::plan::expression::{Condition, Evaluation, Formula, Uses};
use crate::rows::ids::{Id, UNBOUND};
use crate::rows::values::{IdRange, Scalar, Truth, unary};
use crate::{QueryError, Result};
use beam_sparql::algebra::{Expression as E, Operator};
use beam_wire::TermId;
use beam_wire::term::{Family, XSD};
use oxrdf::NamedNode;
use oxrdf::vocab::{rdf, xsd};

/// Kernels evaluate all operands for all rows. A longer expression is left to the interpreter,
/// which stops at the one that decides.
const OPERATORS_MAX: usize = 128;
/// Constant expressions are computed up to this depth.
const FOLDED_DEPTH_MAX: usize = 4;
/// A longer literal is not parsed again for a kernel.
const LITERAL_BYTES_MAX: usize = 1024;

/// The term that an expression has in all rows.
#[derive(Clone, Copy)]
pub struct Constant {
    pub id: Id,
    pub term: TermId,
    pub value: Scalar,
    /// The term is a literal whose datatype is not one of XML Schema.
    pub is_opaque: bool,
}

/// What is wanted of an expression. A result keeps the lexical form of a term that it only passes
/// on.
#[derive(Clone, Copy, PartialEq)]
pub enum Wanted {
    Value,
    Term,
}

/// Without an error, a part has no kernel.
type Built<T> = std::result::Result<T, Option<QueryError>>;

impl Compiler<'_> {
    /// The formula and the number of its operators; none unless all parts have kernels.
    pub(super) fn formula(
        &mut self,
        source: &E,
        wanted: Wanted,
    ) -> Result<Option<Box<(Formula, usize)>>> {
        let mut builder = Builder { compiler: self, operators: 0 };
        let built =
            builder.formula(source, wanted).map(|formula| Box::new((formula, builder.operators)));
        built.map(Some).or_else(|error| error.map_or(Ok(None), Err))
    }

    /// A written term, or what arithmetic and casts make of those and of NOW. Other functions might
    /// fail a query that never calls them.
    pub(super) fn folded(&mut self, source: &E) -> Result<Option<Constant>> {
        let term = match source {
            E::Iri(iri) => Some(iri.clone().into()),
            E::Literal(literal) => Some(literal.clone().into()),
            _ if is_foldable(source, FOLDED_DEPTH_MAX) => {
                let code = self.code(&mut Block::default(), &mut Uses::default(), source)?;
                code.constant_value(Evaluation { cx: self.cx, meter: self.meter })?
            }
            _ => None,
        };
        self.constant_of(term)
    }

    pub(super) fn constant_of(&mut self, term: Option<oxrdf::Term>) -> Result<Option<Constant>> {
        let Some(written) = term else { return Ok(None) };
        let id = self.id(written.clone())?;
        if id == UNBOUND {
            return Ok(None);
        }
        let term = self.cx.ids.term_id(id)?;
        let value = match Scalar::of_id(term) {
            Scalar::Unknown
                if beam_functions::term_bytes(written.as_ref()) <= LITERAL_BYTES_MAX =>
            {
                Scalar::of_literal(written.as_ref())
            }
            value => value,
        };
        let is_opaque = matches!(
            &written,
            oxrdf::Term::Literal(literal)
                if !literal.datatype().as_str().starts_with(XSD)
        );
        Ok(Some(Constant { id, term, value, is_opaque }))
    }
}

fn is_foldable(source: &E, depth: usize) -> bool {
    let is_below = |operand: &E| depth > 0 && is_foldable(operand, depth - 1);
    match (source, source.as_call()) {
        (E::Iri(_) | E::Literal(_), _) | (_, Some(("NOW", _))) => true,
        (E::Plus(operand) | E::Minus(operand), _) => is_below(operand),
        (E::Arithmetic(first, rest), _) => {
            is_below(first) && rest.iter().all(|(_, operand)| is_below(operand))
        }
        (E::Call(function, operands), _) => {
            let name = function.name.as_str();
            (name.starts_with(XSD) || ["IRI", "YEAR", "STRDT", "STRLANG"].contains(&name))
                && operands.iter().all(is_below)
        }
        _ => false,
    }
}

struct Builder<'c, 'a> {
    compiler: &'c mut Compiler<'a>,
    operators: usize,
}

impl Builder<'_, '_> {
    fn formula(&mut self, source: &E, wanted: Wanted) -> Built<Formula> {
        self.operators += 1;
        if self.operators > OPERATORS_MAX {
            return Err(None);
        }
        self.compiler.meter.take(size_of::<Condition>())?;
        if let Some(Constant { term, value, .. }) = self.compiler.folded(source)? {
            return Ok(Formula::Constant(if wanted == Wanted::Term {
                Scalar::Term(term)
            } else {
                value
            }));
        }
        Ok(match (source, source.as_call()) {
            (E::Variable(variable), _) if wanted == Wanted::Term => {
                Formula::Term(self.compiler.var(variable))
            }
            (E::Variable(variable), _) => Formula::Value(self.compiler.var(variable)),
            (E::Arithmetic(first, rest), _) => {
                let first = Box::new(self.value(first)?);
                let rest =
                    rest.iter().map(|(operator, operand)| Ok((*operator, self.value(operand)?)));
                Formula::Arithmetic(first, rest.collect::<Built<_>>()?)
            }
            (E::Minus(operand), _) => self.unary("-", operand)?,
            (_, Some(("LANG", [E::Variable(variable)]))) => {
                Formula::Language(self.compiler.var(variable))
            }
            (_, Some(("DATATYPE", [E::Variable(variable)]))) => {
                Formula::Datatype(self.compiler.var(variable), self.datatypes()?)
            }
            (_, Some(("IF", [condition, then, otherwise]))) => {
                let branches = [self.formula(then, wanted)?, self.formula(otherwise, wanted)?];
                Formula::If(Box::new(self.truth(condition)?), Box::new(branches))
            }
            (_, Some(("COALESCE", operands))) => Formula::Coalesce(
                operands
                    .iter()
                    .map(|operand| self.formula(operand, wanted))
                    .collect::<Built<_>>()?,
            ),
            (E::Call(function, operands), _) if unary(function.name.as_str()).is_some() => {
                self.unary(function.name.as_str(), &operands[0])?
            }
            _ => Formula::Condition(Box::new(self.condition(source)?)),
        })
    }

    fn condition(&mut self, source: &E) -> Built<Condition> {
        if let Some(
            [E::Variable(variable), iri @ E::Iri(_)] | [iri @ E::Iri(_), E::Variable(variable)],
        ) = equated(source)
        {
            return self.one_of(variable, std::slice::from_ref(iri));
        }
        Ok(match (source, source.as_call()) {
            (E::Compare(operator, operands), _) => {
                self.compare(*operator, &operands[0], &operands[1])?
            }
            (E::Not(operand), _) => Condition::Not(Box::new(self.truth(operand)?)),
            (E::Or(operands) | E::And(operands), _) => {
                let operands =
                    operands.iter().map(|operand| self.truth(operand)).collect::<Built<_>>()?;
                Condition::Connective(matches!(source, E::Or(_)).into(), operands)
            }
            (E::In(operand, list), _) => match &**operand {
                E::Variable(variable)
                    if !list.is_empty() && list.iter().all(|item| matches!(item, E::Iri(_))) =>
                {
                    self.one_of(variable, list)?
                }
                _ => {
                    let comparisons =
                        list.iter().map(|item| self.compare(Operator::Equal, operand, item));
                    Condition::Connective(Truth::True, comparisons.collect::<Built<_>>()?)
                }
            },
            (_, Some(("BOUND", [E::Variable(variable)]))) => {
                Condition::Bound(self.compiler.var(variable))
            }
            (_, Some(("sameTerm", [E::Variable(a), E::Variable(b)]))) => {
                Condition::SameTerm([a, b].map(|variable| self.compiler.var(variable)))
            }
            (
                _,
                Some(("sameTerm", [E::Variable(variable), other] | [other, E::Variable(variable)])),
            ) => self.one_of(variable, std::slice::from_ref(other))?,
            (_, Some(("LANGMATCHES", [tag, E::Literal(range)])))
                if range.datatype() == xsd::STRING =>
            {
                self.compiler.meter.take(range.value().len())?;
                Condition::LanguageMatches(self.value(tag)?, range.value().into())
            }
            (_, Some((test, [E::Variable(variable)]))) => {
                Condition::Kind(self.compiler.var(variable), IdRange::of_test(test).ok_or(None)?)
            }
            _ => return Err(None),
        })
    }

    fn value(&mut self, source: &E) -> Built<Formula> {
        self.formula(source, Wanted::Value)
    }

    fn truth(&mut self, source: &E) -> Built<Condition> {
        self.value(source).map(Condition::Truth)
    }

    fn compare(&mut self, operator: Operator, a: &E, b: &E) -> Built<Condition> {
        Ok(Condition::Compare(operator, [self.value(a)?, self.value(b)?]))
    }

    fn unary(&mut self, name: &str, operand: &E) -> Built<Formula> {
        Ok(Formula::Unary(unary(name).ok_or(None)?, Box::new(self.value(operand)?)))
    }

    fn one_of(&mut self, variable: &oxrdf::Variable, constants: &[E]) -> Built<Condition> {
        let id = |constant| Ok(self.compiler.folded(constant)?.ok_or(None)?.id);
        let mut ids = constants.iter().map(id).collect::<Built<Vec<Id>>>()?;
        ids.sort_unstable();
        Ok(Condition::OneOf(self.compiler.var(variable), ids))
    }

    /// DATATYPE for each type byte.
    fn datatypes(&mut self) -> Result<Vec<Scalar>> {
        self.compiler.meter.take(256 * size_of::<Scalar>())?;
        let of_type = |kind: u8| {
            let id = IdRange::of_type(kind).first;
            // A text with a direction has a type byte without an inline twin.
            let is_plain_text =
                id.family() == Family::LangString && IdRange::of_type(kind & !1).first.is_inline();
            let datatype = match id.datatype_name() {
                Some(name) => NamedNode::new_unchecked(format!("{XSD}{name}")),
                None if is_plain_text => rdf::LANG_STRING.into_owned(),
                None => return Ok(if id.is_literal() { Scalar::Unknown } else { Scalar::Error }),
            };
            self.compiler.cx.ids.term_id(self.compiler.id(datatype)?).map(Scalar::Term)
        };
        (0..=u8::MAX).map(of_type).collect()
    }
}
