//! Finds the terms that a filter allows for its variables, as [ranges of
//! ids](crate::rows::values::IdRanges). They may have more terms than pass the filter, but never
//! fewer.

use super::Compiler;
use super::block::Block;
use super::definitions::Definition;
use super::formulas::Constant;
use crate::Result;
use crate::rows::batch::Var;
use crate::rows::values::{IdRange, IdRanges, Scalar};
use beam_sparql::algebra::{Expression as E, Operator};
use beam_wire::TermId;
use beam_wire::term::{Family, InlineValue, Timestamp};
use oxrdf::NamedNode;
use oxrdf::vocab::xsd;
use std::collections::BTreeMap;

/// The work of an operand, and of a range.
const OPERAND_STEPS: usize = 50;
/// A list with more ranges demands nothing. So many take 4 MiB, and are sorted in some
/// milliseconds.
const RANGES_MAX: usize = 1 << 17;
/// No time zone is further from UTC.
const ZONE_SECONDS_MAX: f64 = 14.0 * 3600.0;
/// The bytes of a text that all inline strings have room for.
const PREFIX_BYTES_MAX: usize = 14;

const NUMBERS: &[Family] = &[Family::Integer, Family::Decimal, Family::Float, Family::Double];
/// Among the other literals is `xsd:dateTimeStamp`.
const INSTANTS: &[Family] = &[Family::DateTime, Family::Date, Family::Other];

/// In every row that passes a filter, each of these variables has a term of its ranges.
pub type Demands = BTreeMap<Var, Vec<IdRange>>;

impl Compiler<'_> {
    pub(super) fn demands(&mut self, block: &Block, condition: &E) -> Result<Demands> {
        let origin = |this: &mut Self, variable| {
            let var = this.var(variable);
            block
                .definitions
                .get(&var)
                .filter(|found| found.function.is_none())
                .map_or(var, |found| found.var)
        };
        let mut all = Demands::new();
        match (condition, condition.as_call()) {
            (E::And(operands), _) => {
                for operand in operands {
                    for (variable, mut ranges) in self.demands(block, operand)? {
                        if let Some(known) = all.remove(&variable) {
                            self.meter.spend(OPERAND_STEPS * known.len())?;
                            ranges = IdRanges::from_iter(known)
                                .intersection(&ranges.into_iter().collect())
                                .iter()
                                .collect();
                        }
                        all.insert(variable, ranges);
                    }
                }
            }
            (E::Or(operands), _) => {
                all = self.any_of(operands, |this, operand| this.demands(block, operand))?
            }
            (E::In(operand, list), _) => {
                all = self.any_of(list, |this, item| {
                    this.compared(block, operand, Operator::Equal, item)
                })?
            }
            (E::Compare(operator, operands), _) => {
                all = self.compared(block, &operands[0], *operator, &operands[1])?;
                all.extend(self.compared(
                    block,
                    &operands[1],
                    mirrored(*operator),
                    &operands[0],
                )?);
            }
            (
                _,
                Some(("sameTerm", [E::Variable(variable), other] | [other, E::Variable(variable)])),
            ) => {
                let forms =
                    |constant: Constant| constant.value.id().into_iter().chain([constant.term]);
                let var = origin(self, variable);
                all.extend(
                    self.folded(other)?
                        .map(|constant| (var, forms(constant).map(IdRange::only).collect())),
                );
            }
            (_, Some(("STRSTARTS", [E::Variable(variable), E::Literal(start)]))) => {
                let bounds = around(start.value().as_bytes());
                let texts = [Family::String, Family::LangString]
                    .into_iter()
                    .flat_map(|family| IdRange::between(family, bounds));
                all.insert(origin(self, variable), texts.collect());
            }
            (_, Some(("isNUMERIC", [E::Variable(variable)]))) => {
                all.insert(
                    origin(self, variable),
                    NUMBERS.iter().copied().flat_map(IdRange::of_family).collect(),
                );
            }
            (_, Some((test, [E::Variable(variable)]))) => all
                .extend(IdRange::of_test(test).map(|range| (origin(self, variable), vec![range]))),
            _ => {}
        }
        self.meter.spend(OPERAND_STEPS * (1 + all.values().map(Vec::len).sum::<usize>()))?;
        Ok(all)
    }

    /// What each of some alternatives demands.
    fn any_of(
        &mut self,
        alternatives: &[E],
        demands: impl Fn(&mut Self, &E) -> Result<Demands>,
    ) -> Result<Demands> {
        let Some((first, others)) = alternatives.split_first() else { return Ok(Demands::new()) };
        let mut all = demands(self, first)?;
        for alternative in others {
            if all.is_empty() {
                break;
            }
            let mut own = demands(self, alternative)?;
            all.retain(|variable, ranges| {
                own.remove(variable).map(|more| ranges.extend(more)).is_some()
                    && ranges.len() <= RANGES_MAX
            });
        }
        Ok(all)
    }

    /// What a comparison demands, if its right side is constant, and its left side is a variable or
    /// a simple function of one.
    fn compared(
        &mut self,
        block: &Block,
        left: &E,
        operator: Operator,
        right: &E,
    ) -> Result<Demands> {
        let Some(Definition { function, var }) = self.definition(block, left) else {
            return Ok(Demands::new());
        };
        let constant = match right {
            E::Variable(other) => block.constants.get(&self.var(other)).copied(),
            _ => self.folded(right)?,
        };
        let Some(constant) = constant else { return Ok(Demands::new()) };
        let ranges = match (function, operator, right) {
            (None, ..) => of_comparison(operator, &constant),
            (Some("YEAR"), ..) => of_year(operator, constant.value),
            (Some("LANG"), Operator::Equal, E::Literal(tag)) if !tag.value().is_empty() => {
                Some(IdRange::of_family(Family::LangString).collect())
            }
            (Some("STR"), Operator::Equal, E::Literal(text)) if text.datatype() == xsd::STRING => {
                let iri = self.folded(&E::Iri(NamedNode::new_unchecked(text.value())))?;
                iri.map(|iri| with_text([iri.term, constant.term]))
            }
            _ => None,
        };
        Ok(ranges.map(|ranges| (var, ranges)).into_iter().collect())
    }
}

fn of_comparison(operator: Operator, constant: &Constant) -> Option<Vec<IdRange>> {
    Some(match constant.value {
        Scalar::Term(term) if operator == Operator::Equal => vec![IdRange::only(term)],
        Scalar::Term(term) => {
            IdRange::between(term.family(), opened(operator, around(term.text()?), around(&[])))
                .collect()
        }
        Scalar::Value(InlineValue::Boolean(truth)) => {
            between(&[Family::Boolean], operator, [truth.into(); 2])
        }
        Scalar::Value(InlineValue::Time(family, time)) => {
            // A missing zone is UTC, or else a comparison that depends on it is not true.
            let bounds = [time.seconds as f64; 2];
            if INSTANTS.contains(&family) {
                between(INSTANTS, operator, bounds)
            } else {
                between(&[family], operator, bounds)
            }
        }
        // Exact numbers are rounded to floats before they are compared with one.
        Scalar::Value(InlineValue::Float(number)) if !number.is_nan() => {
            between(NUMBERS, operator, [number.next_down().into(), number.next_up().into()])
        }
        // A literal of a datatype that Beam does not know is equal only to itself.
        Scalar::Unknown if constant.is_opaque => vec![IdRange::only(constant.term)],
        Scalar::Unknown if constant.term.family() == Family::Other => {
            INSTANTS.iter().copied().flat_map(IdRange::of_family).collect()
        }
        Scalar::Duration(_) => IdRange::of_family(Family::Other).collect(),
        number => {
            between(NUMBERS, operator, [number.to_double().filter(|number| !number.is_nan())?; 2])
        }
    })
}

fn of_year(operator: Operator, year: Scalar) -> Option<Vec<IdRange>> {
    let Scalar::Value(InlineValue::Integer(year @ 0..=9999)) = year else { return None };
    let year = year as i32 + i32::from(operator == Operator::Greater)
        - i32::from(operator == Operator::Less);
    let [start, end] = [year, year + 1].map(|year| Timestamp::of_year(year).seconds as f64);
    let families = [INSTANTS, &[Family::YearMonth, Family::Year]].concat();
    Some(between(&families, operator, [start - ZONE_SECONDS_MAX, end + ZONE_SECONDS_MAX]))
}

/// An IRI and a string, and all literals that are no strings, since any of those may have the same
/// text.
fn with_text(terms: [TermId; 2]) -> Vec<IdRange> {
    let types = (0..=u8::MAX).map(IdRange::of_type);
    let others =
        types.filter(|range| range.first.is_literal() && range.first.family() != Family::String);
    others.chain(terms.map(IdRange::only)).collect()
}

fn between(families: &[Family], operator: Operator, equal: [f64; 2]) -> Vec<IdRange> {
    let [low, high] = opened(operator, equal, [f64::NEG_INFINITY, f64::INFINITY]);
    families.iter().flat_map(|family| IdRange::between(*family, family.bounds(low, high))).collect()
}

/// The bounds of a comparison, given those of equality and those of all values.
fn opened<T>(operator: Operator, [low, high]: [T; 2], [lowest, highest]: [T; 2]) -> [T; 2] {
    match operator {
        Operator::Less | Operator::LessOrEqual => [lowest, high],
        Operator::Greater | Operator::GreaterOrEqual => [low, highest],
        _ => [low, high],
    }
}

/// The bounds of the inline strings that begin with a text.
fn around(text: &[u8]) -> [[u8; 16]; 2] {
    let prefix = &text[..text.len().min(PREFIX_BYTES_MAX)];
    [0, u8::MAX].map(|padding| std::array::from_fn(|i| prefix.get(i).copied().unwrap_or(padding)))
}

fn mirrored(operator: Operator) -> Operator {
    match operator {
        Operator::Less => Operator::Greater,
        Operator::LessOrEqual => Operator::GreaterOrEqual,
        Operator::Greater => Operator::Less,
        Operator::GreaterOrEqual => Operator::LessOrEqual,
        other => other,
    }
}
