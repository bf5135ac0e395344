//! Finds out whether a condition holds only for geometries that are near each other, however it is
//! worded.

use super::Compiler;
use super::spatial::VISIT_STEPS;
use crate::Result;
use crate::operators::spatial::{Radius, number_of};
use crate::plan::expression::{Anchor, Code, Evaluation, GeometryCode, SpatialCode};
use crate::plan::nearest::Scale;
use crate::plan::{Action, JoinStep};
use crate::rows::batch::Var;
use beam_functions::{Cell, Operator, Reach};
use oxrdf::Term;
use oxrdf::vocab::xsd;

const XSD: &str = "http://www.w3.org/2001/XMLSchema#";

/// A BIND is followed to earlier ones only if there are at most so many, so that a long chain does
/// not exhaust the stack.
const BINDS_MAX: usize = 8;

/// A decimal keeps 18 places.
const DECIMAL_SLACK: f64 = 1e-9;

/// The geometries that must meet, or be within a radius.
pub(super) struct Nearness {
    pub ends: [Anchor; 2],
    pub radius: Option<Radius>,
}

/// A number that grows with the distance of two geometries.
pub(super) struct Distance {
    pub ends: [Anchor; 2],
    pub scale: Scale,
}

impl Compiler<'_> {
    /// What a condition demands. `steps` may bind its variables.
    pub(super) fn demanded_nearness(
        &self,
        steps: &[JoinStep],
        condition: &Code,
    ) -> Result<Option<Nearness>> {
        match condition {
            Code::Spatial(call) if matches!(call.reach, Some(Reach::Contact)) => {
                Ok(ends_of(call).map(|ends| Nearness { ends, radius: None }))
            }
            Code::Call(call, operands) if call.name() == xsd::BOOLEAN.as_str() => {
                self.demanded_nearness(steps, &operands[0])
            }
            Code::Variable(var) => {
                let Some((earlier, bind, code)) = self.only_bind(steps, *var)? else {
                    return Ok(None);
                };
                let nearness = self.demanded_nearness(earlier, code)?;
                Ok(nearness.filter(|Nearness { ends, radius }| {
                    ends.iter()
                        .map(Anchor::var)
                        .chain([radius.and_then(Radius::var)])
                        .all(|var| is_read(bind, var))
                }))
            }
            Code::Binary(left, rest) => match &rest[..] {
                [(operator, right)] => self.nearness_by_comparison(steps, left, *operator, right),
                _ => Ok(None),
            },
            _ => Ok(None),
        }
    }

    fn nearness_by_comparison(
        &self,
        steps: &[JoinStep],
        left: &Code,
        operator: Operator,
        right: &Code,
    ) -> Result<Option<Nearness>> {
        for (side, other) in [(left, right), (right, left)] {
            if operator == Operator::Equal && is_true(other) {
                return self.demanded_nearness(steps, side);
            }
        }
        let (less, greater) = match operator {
            Operator::Less | Operator::LessOrEqual | Operator::Equal => (left, right),
            Operator::Greater | Operator::GreaterOrEqual => (right, left),
            _ => return Ok(None),
        };

        let Some(Distance { ends, scale }) = self.distance(steps, less)? else { return Ok(None) };
        let radius = match greater {
            Code::Variable(var) => Some(Radius::Variable { var: *var, scale }),
            constant => {
                self.number_in(constant)?.map(|units| Radius::Metres(scale.metres_max(units)))
            }
        };
        Ok(radius.map(|radius| Nearness { ends, radius: Some(radius) }))
    }

    /// The distance that some code computes, or that the BIND of its variable does.
    pub(super) fn distance(&self, steps: &[JoinStep], code: &Code) -> Result<Option<Distance>> {
        match code {
            Code::Spatial(call) => {
                let Some(Reach::Distance { metres_per_unit }) = call.reach else { return Ok(None) };
                Ok(ends_of(call)
                    .map(|ends| Distance { ends, scale: Scale { metres_per_unit, slack: 0.0 } }))
            }
            Code::Call(call, operands) => {
                let Some(units) = rounding_of(call.name()) else { return Ok(None) };
                Ok(self.distance(steps, &operands[0])?.map(|mut distance| {
                    distance.scale.slack += units * distance.scale.metres_per_unit;
                    distance
                }))
            }
            Code::Binary(first, rest) => self.scaled_distance(steps, first, rest),
            Code::Variable(var) => {
                let Some((earlier, bind, code)) = self.only_bind(steps, *var)? else {
                    return Ok(None);
                };
                let distance = self.distance(earlier, code)?;
                Ok(distance
                    .filter(|distance| distance.ends.iter().all(|end| is_read(bind, end.var()))))
            }
            _ => Ok(None),
        }
    }

    /// A distance that is multiplied or divided by positive constants.
    fn scaled_distance(
        &self,
        steps: &[JoinStep],
        first: &Code,
        rest: &[(Operator, Code)],
    ) -> Result<Option<Distance>> {
        let (measured, factors) = match rest {
            [(Operator::Multiply, second)] if first.constant().is_some() => {
                (second, vec![(Operator::Multiply, first)])
            }
            _ => (first, rest.iter().map(|(operator, factor)| (*operator, factor)).collect()),
        };
        let Some(mut distance) = self.distance(steps, measured)? else { return Ok(None) };
        for (operator, factor) in factors {
            let Some(factor) =
                self.number_in(factor)?.filter(|factor| (1e-9..1e9).contains(factor))
            else {
                return Ok(None);
            };
            match operator {
                Operator::Multiply => distance.scale.metres_per_unit /= factor,
                Operator::Divide => distance.scale.metres_per_unit *= factor,
                _ => return Ok(None),
            }
            distance.scale.slack += DECIMAL_SLACK * distance.scale.metres_per_unit;
        }
        Ok(Some(distance).filter(|distance| distance.scale.metres_per_unit.is_normal()))
    }

    /// The value of a number, or of arithmetic with numbers.
    fn number_in(&self, code: &Code) -> Result<Option<f64>> {
        let is_written = |code: &Code| code.constant().is_some();
        let is_constant = match code {
            Code::Binary(first, rest) => {
                is_written(first) && rest.iter().all(|(_, operand)| is_written(operand))
            }
            other => is_written(other),
        };
        let on = Evaluation { cx: self.cx, meter: self.meter };
        Ok(if is_constant { code.constant_value(on)?.as_ref().and_then(number_of) } else { None })
    }

    /// The BIND of a variable that nothing else can bind: the steps before it, its own step, and
    /// its code.
    fn only_bind<'s>(
        &self,
        steps: &'s [JoinStep],
        var: Var,
    ) -> Result<Option<(&'s [JoinStep], &'s JoinStep, &'s Code)>> {
        self.meter.spend(VISIT_STEPS * steps.len())?;
        if self.outer.maybe.contains(var) || self.beside.maybe.contains(var) {
            return Ok(None);
        }
        let may_bind = |(_, step): &(usize, &JoinStep)| match &step.action {
            Action::Bind(own, _) => *own == var,
            Action::Filter(_) => false,
            _ => step.mentions.contains(var),
        };
        let mut binding = steps.iter().enumerate().filter(may_bind);
        let (Some((position, only @ JoinStep { action: Action::Bind(_, expression), .. })), None) =
            (binding.next(), binding.next())
        else {
            return Ok(None);
        };
        let earlier = &steps[..position];
        let binds = earlier.iter().filter(|step| matches!(step.action, Action::Bind(..))).count();
        Ok(Some((if binds <= BINDS_MAX { earlier } else { &[] }, only, &expression.code)))
    }
}

/// The units by which a function can make a number that is not negative smaller. None if it may
/// change the order of numbers.
fn rounding_of(function: &str) -> Option<f64> {
    match function.strip_prefix(XSD).unwrap_or(function) {
        "double" | "float" | "CEIL" | "ABS" => Some(0.0),
        "decimal" => Some(DECIMAL_SLACK),
        "ROUND" => Some(0.5),
        "integer" | "FLOOR" => Some(1.0),
        _ => None,
    }
}

fn is_true(code: &Code) -> bool {
    let is_boolean =
        |term: &&Term| matches!(term, Term::Literal(literal) if literal.datatype() == xsd::BOOLEAN);
    code.constant()
        .filter(is_boolean)
        .is_some_and(|term| Cell::Borrowed(term.as_ref()).truth() == Some(true))
}

fn ends_of(call: &SpatialCode) -> Option<[Anchor; 2]> {
    let [GeometryCode::Given(a), GeometryCode::Given(b)] = &call.geometries[..] else {
        return None;
    };
    Some([a.clone(), b.clone()])
}

/// Whether a BIND has found a variable bound, if it reads that. One that it may have found unbound
/// could have any value afterwards.
fn is_read(bind: &JoinStep, var: Option<Var>) -> bool {
    var.is_none_or(|var| bind.needs.contains(var) || !bind.mentions.contains(var))
}
