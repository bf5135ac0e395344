//! How a spatial index can serve ORDER BY a distance.

use super::Triple;
use super::expression::Anchor;
use crate::rows::batch::Var;
use crate::rows::bits::Bits;
use beam_wire::TermId;

/// A way to find the first rows of a join in the order of a distance.
pub struct Nearest {
    /// The pattern whose objects are searched, and the position of its step.
    pub triple: Triple,
    pub position: usize,
    pub predicate: TermId,
    pub shape: Var,
    pub centre: Anchor,
    /// The steps that bind the centre. They need no others.
    pub centre_steps: Bits,
    pub scale: Scale,
}

/// What a number that was computed from a distance says about that distance.
#[derive(Clone, Copy)]
pub struct Scale {
    pub metres_per_unit: f64,
    /// The metres that rounding may have taken off.
    pub slack: f64,
}

impl Scale {
    /// The greatest distance for which the number is at most so many units.
    pub fn metres_max(self, units: f64) -> f64 {
        units * self.metres_per_unit + self.slack
    }
}
