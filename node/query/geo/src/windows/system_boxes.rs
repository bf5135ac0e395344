//! The boxes of a geometry in the system in which an index has it.
//!
//! A geometry of a grid is indexed in degrees, so that a window in any known system finds it. Only
//! a geometry that has no place on the earth keeps its own coordinates.

use crate::transform::STRAY_METRES;
use crate::{Bounds, Budget, EARTH_RADIUS, Error, Geometry, Result};

/// A converted edge strays, and its points are rounded. Its boxes are wider by so many degrees.
const STRAY_DEGREES: f64 = 4.0 * STRAY_METRES / EARTH_RADIUS * 180.0 / std::f64::consts::PI;

/// Where a grid is measured in its plane, a way on the sphere is at most so many times as long.
pub(crate) const GRID_STRETCH_MAX: f64 = 1.02;

/// Some boxes, with the [key](crate::System::key) of their system.
#[derive(Clone, Debug, PartialEq)]
pub struct SystemBoxes<T> {
    pub system: u32,
    pub boxes: T,
}

impl Geometry {
    /// The box that an index stores; none if the geometry is empty. It takes linear time.
    pub fn index_place(&self, budget: &dyn Budget) -> Result<Option<SystemBoxes<Bounds>>> {
        let indexed = self.indexed(budget)?;
        let place = |bounds| SystemBoxes {
            system: indexed.system().key(),
            boxes: self.with_margin(indexed, bounds),
        };
        Ok(indexed.index_bounds().map(place))
    }

    /// At most `max` boxes that meet the [stored box](Self::index_place) of every geometry of their
    /// system that intersects this one.
    pub fn search_place(
        &self,
        max: usize,
        budget: &dyn Budget,
    ) -> Result<SystemBoxes<Vec<Bounds>>> {
        let indexed = self.indexed(budget)?;
        let boxes = indexed
            .windows(max)
            .into_iter()
            .map(|bounds| self.with_margin(indexed, bounds))
            .collect();
        Ok(SystemBoxes { system: indexed.system().key(), boxes })
    }

    /// The same for the geometries whose distance is at most `metres`. None if this geometry is
    /// empty or has no place on the earth.
    pub fn search_place_within(
        &self,
        metres: f64,
        max: usize,
        budget: &dyn Budget,
    ) -> Result<Option<SystemBoxes<Vec<Bounds>>>> {
        let stretch = if self.metres_per_unit().is_some() { GRID_STRETCH_MAX } else { 1.0 };
        let stray = if self.system().is_grid() { 4.0 * STRAY_METRES } else { 0.0 };
        let boxes = self.indexed(budget)?.windows_within(metres * stretch + stray, max);
        Ok(boxes.map(|boxes| SystemBoxes { system: 0, boxes }))
    }

    /// The geometry in degrees, if it has a place on the earth.
    #[inline]
    fn indexed(&self, budget: &dyn Budget) -> Result<&Geometry> {
        match self.in_degrees(budget) {
            Err(Error::Unsupported(_) | Error::TooLarge(_)) => Ok(self),
            converted => converted,
        }
    }

    #[inline]
    fn with_margin(&self, indexed: &Geometry, bounds: Bounds) -> Bounds {
        if indexed.system() == self.system() {
            return bounds;
        }
        let ([west, south], [east, north]) = (bounds.min.map(f64::from), bounds.max.map(f64::from));
        Bounds::around([
            west - STRAY_DEGREES,
            south - STRAY_DEGREES,
            east + STRAY_DEGREES,
            north + STRAY_DEGREES,
        ])
    }
}
