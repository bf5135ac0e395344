//! The same geometry in another reference system, and two geometries in one.
//!
//! Every conversion goes through longitudes and latitudes. An edge that is straight in one system
//! is curved in another, so it gets further points until it stays within [`STRAY_METRES`] of its
//! place. Geometries of different systems are compared in degrees, where all places of the earth
//! have coordinates.

#[cfg(test)]
mod tests;
mod trace;

pub(crate) use trace::STRAY_METRES;

use crate::geometry::Ordinates;
use crate::{Budget, Error, Format, Geometry, Result, System};
use trace::{Direction, trace};

impl Geometry {
    /// The geometry in `system`, with its Z and M unchanged. GeoJSON has only CRS84, so its result
    /// in another system is WKT.
    ///
    /// Fails with [`Error::Unsupported`] if one of the systems is not known, or if the geometry is
    /// far from the area of a grid.
    pub fn transform(&self, system: System, budget: &dyn Budget) -> Result<Geometry> {
        let format = if self.format() == Format::GeoJson && !system.is_default() {
            Format::Wkt
        } else {
            self.format()
        };
        let source = if *self.system() == system { self } else { self.in_degrees(budget)? };

        let (shape, ordinates) = match system.grid() {
            _ if *source.system() == system || source.is_empty() => {
                budget.reserve(source.bytes())?;
                budget.work(source.bytes() / 8)?;
                let (z, m) = (source.z().map(<[f64]>::to_vec), source.m().map(<[f64]>::to_vec));
                (source.shape().clone(), Ordinates { z, m })
            }
            Some(grid) => trace(source, grid, Direction::Project, budget)?,
            None => return Err(unknown(&system)),
        };
        Ok(Geometry::new(shape, self.kind(), system, format, ordinates))
    }

    /// The geometry in longitudes and latitudes, which the first call computes. An empty geometry
    /// is itself.
    ///
    /// Fails as [`Geometry::transform`].
    #[inline]
    pub fn in_degrees(&self, budget: &dyn Budget) -> Result<&Geometry> {
        if self.system().is_geographic() || self.is_empty() {
            Ok(self)
        } else {
            self.unprojected(budget)
        }
    }

    fn unprojected(&self, budget: &dyn Budget) -> Result<&Geometry> {
        if let Some(known) = self.degrees.get() {
            return Ok(known);
        }
        let grid = self.system().grid().ok_or_else(|| unknown(self.system()))?;
        let (shape, ordinates) = trace(self, grid, Direction::Unproject, budget)?;
        let geometry =
            Geometry::new(shape, self.kind(), System::default(), self.format(), ordinates);
        Ok(self.degrees.get_or_init(|| Box::new(geometry)))
    }

    /// Two geometries as they are if they have one system, and otherwise in degrees. An empty
    /// geometry fits every system.
    #[inline]
    pub(crate) fn in_one_system<'g>(
        &'g self,
        other: &'g Self,
        budget: &dyn Budget,
    ) -> Result<[&'g Self; 2]> {
        if self.system() == other.system() || self.is_empty() || other.is_empty() {
            return Ok([self, other]);
        }
        Ok([self.in_degrees(budget)?, other.in_degrees(budget)?])
    }

    /// A result that may have been computed in degrees, in the system of this geometry.
    pub(crate) fn in_own_system(&self, result: Geometry, budget: &dyn Budget) -> Result<Geometry> {
        if result.system() == self.system() {
            Ok(result)
        } else {
            result.transform(self.system().clone(), budget)
        }
    }
}

#[cold]
fn unknown(system: &System) -> Error {
    Error::Unsupported(format!(
        "Beam does not know where on the earth the reference system <{:.200}> is; if it is a \
         system of the earth, convert the data to CRS84",
        system.iri()
    ))
}
