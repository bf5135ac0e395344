//! Distances, lengths, areas and buffers in metres, in any system.
//!
//! A geometry of a national grid is measured in the plane of that grid, as its publisher does,
//! where that plane is true to scale. All others are measured on the [sphere](crate::sphere), and
//! so is the distance between geometries of two systems.

pub(crate) mod plane;

use crate::sphere::parts::{Part, each_part, try_each_part};
use crate::{Budget, Error, Geometry, Result};
use geo_types::Coord;

impl Geometry {
    /// The least distance to another geometry, in metres. It is 0 if the two intersect.
    ///
    /// The distance to an empty geometry is [`Error::Undefined`]. Like all measures, it is
    /// [`Error::Unsupported`] for a geometry that has no place on the earth.
    pub fn distance(&self, other: &Geometry, budget: &dyn Budget) -> Result<f64> {
        if self.is_empty() || other.is_empty() {
            return Err(Error::Undefined);
        }
        match self.metres_per_unit().and(other.metres_per_unit()) {
            Some(metres) if self.system() == other.system() => {
                finite(plane::distance(self, other, budget)? * metres)
            }
            _ => self.on_sphere(budget)?.distance_on_sphere(other.on_sphere(budget)?, budget),
        }
    }

    /// The length of all lines and rings, in metres.
    pub fn length(&self, budget: &dyn Budget) -> Result<f64> {
        let lengths = self.lengths(budget)?;
        finite(lengths.lines + lengths.rings.unwrap_or(0.0))
    }

    /// The length of all rings in metres, those of holes included. A geometry without polygons has
    /// its length as its perimeter.
    pub fn perimeter(&self, budget: &dyn Budget) -> Result<f64> {
        let lengths = self.lengths(budget)?;
        finite(lengths.rings.unwrap_or(lengths.lines))
    }

    /// The area that the polygons cover, in square metres.
    pub fn area(&self, budget: &dyn Budget) -> Result<f64> {
        let grid = self.system().grid().zip(self.extent());
        match grid.and_then(|(grid, extent)| grid.metres_per_unit_of_area(extent)) {
            Some(metres) => finite(plane::area(&*self.covered(budget)?, budget)? * metres * metres),
            None => {
                let geometry = self.on_sphere(budget)?.without_overlapping_turns(budget)?;
                geometry.covered(budget)?.area_on_sphere(budget)
            }
        }
    }

    /// Like [`Geometry::buffer`], but in metres. On the sphere, the result is cut at the
    /// antimeridian, and has an edge along latitude 90 or -90 if it contains a pole.
    pub fn metric_buffer(&self, metres: f64, budget: &dyn Budget) -> Result<Geometry> {
        match self.metres_per_unit_within(metres.max(0.0)) {
            Some(unit) => self.buffer(metres / unit, budget),
            None => self
                .in_own_system(self.on_sphere(budget)?.buffer_on_sphere(metres, budget)?, budget),
        }
    }

    /// Like [`Geometry::buffer`], but in the plane of longitudes and latitudes if the geometry is
    /// in a grid.
    pub fn buffer_in_degrees(&self, degrees: f64, budget: &dyn Budget) -> Result<Geometry> {
        let geometry = if self.system().grid().is_some() { self.in_degrees(budget)? } else { self };
        self.in_own_system(geometry.buffer(degrees, budget)?, budget)
    }

    /// Fails as [`Geometry::distance`] does with this geometry, whatever the other one is.
    pub fn check_measurable(&self, budget: &dyn Budget) -> Result<()> {
        if self.metres_per_unit().is_some() { Ok(()) } else { self.on_sphere(budget).map(drop) }
    }

    fn lengths(&self, budget: &dyn Budget) -> Result<Lengths> {
        if let Some(metres) = self.metres_per_unit() {
            let length = |path: &[Coord]| Ok(plane::length(path, budget)? * metres);
            let rings = self.has_polygon().then(|| ring_lengths(&*self.covered(budget)?, length));
            return Ok(Lengths { lines: line_lengths(self, length)?, rings: rings.transpose()? });
        }

        let geometry = self.on_sphere(budget)?;
        let length = |path: &[Coord]| crate::sphere::length(path, budget);
        let rings = self.has_polygon().then(|| {
            let covered = geometry.without_overlapping_turns(budget)?.covered(budget)?;
            let seam = covered.seam().iter().map(|edge| length(edge)).sum::<Result<f64>>()?;
            Ok((ring_lengths(&covered, length)? - 2.0 * seam).max(0.0))
        });
        Ok(Lengths { lines: line_lengths(geometry, length)?, rings: rings.transpose()? })
    }

    fn has_polygon(&self) -> bool {
        let mut is_found = false;
        each_part(self.shape(), |part| is_found |= matches!(part, Part::Polygon(_)));
        is_found
    }

    /// Whether the geometry is in longitudes, and in latitudes from -90 to 90, as it is.
    pub(crate) fn is_on_sphere(&self) -> bool {
        self.extent().is_none_or(|extent| {
            self.system().is_geographic() && extent.min().y >= -90.0 && extent.max().y <= 90.0
        })
    }

    /// Returns the metres per unit, or none unless the geometry is measured in its plane.
    #[inline]
    pub(crate) fn metres_per_unit(&self) -> Option<f64> {
        self.metres_per_unit_within(0.0)
    }

    /// The same for all places up to so many metres from the geometry.
    #[inline]
    fn metres_per_unit_within(&self, metres: f64) -> Option<f64> {
        self.system().grid()?.metres_per_unit(self.extent()?, metres)
    }

    /// The geometry in longitudes that span at most four turns, and in latitudes from -90 to 90.
    #[inline]
    pub fn on_sphere(&self, budget: &dyn Budget) -> Result<&Geometry> {
        let geometry = self.in_degrees(budget)?;
        match geometry.extent() {
            Some(extent) if extent.max().y > 90.0 => Err(beyond_pole(extent.max().y)),
            Some(extent) if extent.min().y < -90.0 => Err(beyond_pole(extent.min().y)),
            _ => geometry.check_turns().map(|()| geometry),
        }
    }
}

/// The lengths of the parts of a geometry, in metres.
struct Lengths {
    lines: f64,
    /// The length of the border of what the polygons cover; none if there is no polygon.
    rings: Option<f64>,
}

fn line_lengths(geometry: &Geometry, length: impl Fn(&[Coord]) -> Result<f64>) -> Result<f64> {
    let mut sum = 0.0;
    try_each_part(geometry.shape(), &mut |part| match part {
        Part::Path(path) => length(path).map(|own| sum += own),
        Part::Polygon(_) => Ok(()),
    })?;
    Ok(sum)
}

fn ring_lengths(geometry: &Geometry, length: impl Fn(&[Coord]) -> Result<f64>) -> Result<f64> {
    let mut sum = 0.0;
    try_each_part(geometry.shape(), &mut |part| match part {
        Part::Polygon(_) => part.paths().try_for_each(|ring| length(ring).map(|own| sum += own)),
        Part::Path(_) => Ok(()),
    })?;
    Ok(sum)
}

fn finite(measure: f64) -> Result<f64> {
    let overflow = || {
        Error::Unsupported("a measure is too large for a double; use smaller coordinates".into())
    };
    if measure.is_finite() { Ok(measure) } else { Err(overflow()) }
}

#[cold]
fn beyond_pole(latitude: f64) -> Error {
    Error::Unsupported(format!(
        "a geometry has the latitude {latitude:?}, so it can't be measured on the earth: latitudes \
         go from -90 to 90. If its axes are swapped, write the longitude first, or begin the \
         literal with <http://www.opengis.net/def/crs/EPSG/0/4326>"
    ))
}
