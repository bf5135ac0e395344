//! The 24 relations of GeoSPARQL 1.1 (OGC 22-047r1, section 9), in its three families.

use super::locate::intersects;
use super::{Dimension, Pattern, boxes_meet, dimensions, metered};
use crate::edges::Meter;
use crate::{Budget, Geometry, Result};

/// A relation of the Simple Features family, of Egenhofer's, or of the region connection calculus
/// RCC8.
///
/// The standard prints `TFFFTFFFT` for the three kinds of equality, which no point and no closed
/// line matches. Here, as in JTS, they hold if two geometries have the same points, and so also if
/// both are empty. The other relations of RCC8 hold only between polygons.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Relation {
    SfEquals,
    SfDisjoint,
    SfIntersects,
    SfTouches,
    SfCrosses,
    SfWithin,
    SfContains,
    SfOverlaps,
    EhEquals,
    EhDisjoint,
    EhMeet,
    EhOverlap,
    EhCovers,
    EhCoveredBy,
    EhInside,
    EhContains,
    Rcc8Eq,
    Rcc8Dc,
    Rcc8Ec,
    Rcc8Po,
    Rcc8Tppi,
    Rcc8Tpp,
    Rcc8Ntpp,
    Rcc8Ntppi,
}

/// A pattern that is checked when the crate is compiled.
macro_rules! pattern {
    ($symbols:literal) => {
        const { Pattern::from_symbols($symbols).expect("the symbols are those of DE-9IM") }
    };
}

impl Relation {
    /// All relations, family by family.
    pub const ALL: [Self; 24] = [
        Self::SfEquals,
        Self::SfDisjoint,
        Self::SfIntersects,
        Self::SfTouches,
        Self::SfCrosses,
        Self::SfWithin,
        Self::SfContains,
        Self::SfOverlaps,
        Self::EhEquals,
        Self::EhDisjoint,
        Self::EhMeet,
        Self::EhOverlap,
        Self::EhCovers,
        Self::EhCoveredBy,
        Self::EhInside,
        Self::EhContains,
        Self::Rcc8Eq,
        Self::Rcc8Dc,
        Self::Rcc8Ec,
        Self::Rcc8Po,
        Self::Rcc8Tppi,
        Self::Rcc8Tpp,
        Self::Rcc8Ntpp,
        Self::Rcc8Ntppi,
    ];

    /// The local name of the function and of the predicate, such as `sfWithin`.
    pub const fn name(self) -> &'static str {
        match self {
            Self::SfEquals => "sfEquals",
            Self::SfDisjoint => "sfDisjoint",
            Self::SfIntersects => "sfIntersects",
            Self::SfTouches => "sfTouches",
            Self::SfCrosses => "sfCrosses",
            Self::SfWithin => "sfWithin",
            Self::SfContains => "sfContains",
            Self::SfOverlaps => "sfOverlaps",
            Self::EhEquals => "ehEquals",
            Self::EhDisjoint => "ehDisjoint",
            Self::EhMeet => "ehMeet",
            Self::EhOverlap => "ehOverlap",
            Self::EhCovers => "ehCovers",
            Self::EhCoveredBy => "ehCoveredBy",
            Self::EhInside => "ehInside",
            Self::EhContains => "ehContains",
            Self::Rcc8Eq => "rcc8eq",
            Self::Rcc8Dc => "rcc8dc",
            Self::Rcc8Ec => "rcc8ec",
            Self::Rcc8Po => "rcc8po",
            Self::Rcc8Tppi => "rcc8tppi",
            Self::Rcc8Tpp => "rcc8tpp",
            Self::Rcc8Ntpp => "rcc8ntpp",
            Self::Rcc8Ntppi => "rcc8ntppi",
        }
    }

    /// Whether the relation holds only if the two geometries have a point in common, or are both
    /// empty.
    pub const fn needs_contact(self) -> bool {
        !matches!(self, Self::SfDisjoint | Self::EhDisjoint | Self::Rcc8Dc)
    }

    /// Whether `a` has this relation to `b`. Fails if they have no system in common, or if too many
    /// of their edges cross.
    pub fn holds(self, a: &Geometry, b: &Geometry, budget: &dyn Budget) -> Result<bool> {
        metered(a, b, budget, |a, b, meter| self.is_met(a, b, meter))
    }

    pub(super) fn is_met(self, a: &Geometry, b: &Geometry, meter: &mut Meter<'_>) -> Result<bool> {
        if self.needs_contact() && !boxes_meet(a, b) {
            let is_equality = matches!(self, Self::SfEquals | Self::EhEquals | Self::Rcc8Eq);
            return Ok(is_equality && a.is_empty() && b.is_empty());
        }
        let budget = meter.budget;
        let both_dimensions = || Ok((dimensions(a, budget)?[0], dimensions(b, budget)?[0]));
        if self.is_for_polygons() && both_dimensions()? != (Dimension::Area, Dimension::Area) {
            return Ok(false);
        }

        let pattern = match self {
            Self::SfIntersects => return intersects(a, b, meter),
            Self::SfDisjoint | Self::EhDisjoint | Self::Rcc8Dc => {
                return Ok(!intersects(a, b, meter)?);
            }
            Self::SfTouches | Self::EhMeet if !intersects(a, b, meter)? => return Ok(false),
            Self::SfTouches | Self::EhMeet => pattern!(b"F********"),
            Self::SfEquals | Self::EhEquals | Self::Rcc8Eq => pattern!(b"T*F**FFF*"),
            Self::SfCrosses => match both_dimensions()? {
                (Dimension::Line, Dimension::Line) => pattern!(b"0********"),
                (first, second) if first < second => pattern!(b"T*T******"),
                (first, second) if first > second => pattern!(b"T*****T**"),
                _ => return Ok(false),
            },
            Self::SfOverlaps => match both_dimensions()? {
                (Dimension::Line, Dimension::Line) => pattern!(b"1*T***T**"),
                (first, second) if first == second => pattern!(b"T*T***T**"),
                _ => return Ok(false),
            },
            Self::SfWithin => pattern!(b"T*F**F***"),
            Self::SfContains => pattern!(b"T*****FF*"),
            Self::EhOverlap => pattern!(b"T*T***T**"),
            Self::EhCovers => pattern!(b"T*TFT*FF*"),
            Self::EhCoveredBy => pattern!(b"TFF*TFT**"),
            Self::EhInside => pattern!(b"TFF*FFT**"),
            Self::EhContains => pattern!(b"T*TFF*FF*"),
            Self::Rcc8Ec => pattern!(b"FFTFTTTTT"),
            Self::Rcc8Po => pattern!(b"TTTTTTTTT"),
            Self::Rcc8Tppi => pattern!(b"TTTFTTFFT"),
            Self::Rcc8Tpp => pattern!(b"TFFTTFTTT"),
            Self::Rcc8Ntpp => pattern!(b"TFFTFFTTT"),
            Self::Rcc8Ntppi => pattern!(b"TTTFFTFFT"),
        };
        pattern.is_met(a, b, meter)
    }

    fn is_for_polygons(self) -> bool {
        use Relation::{Rcc8Dc, Rcc8Ec, Rcc8Ntpp, Rcc8Ntppi, Rcc8Po, Rcc8Tpp, Rcc8Tppi};
        matches!(self, Rcc8Dc | Rcc8Ec | Rcc8Po | Rcc8Tppi | Rcc8Tpp | Rcc8Ntpp | Rcc8Ntppi)
    }
}
