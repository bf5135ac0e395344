//! The geometries of a group of rows, from which one geometry is constructed.

use super::{Meter, Parts, hull};
use crate::edges::push;
use crate::geometry::Ordinates;
use crate::{Budget, Format, Geometry, Kind, Result, System};
use geo_types::{Geometry as Shape, GeometryCollection, MultiPoint};

/// A collection that needs only its hull is reduced to it whenever it has grown by so many points.
const POINTS_BETWEEN_HULLS: usize = 4096;

/// What a construction needs of the members of a collection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Needed {
    /// The corners of their convex hull, as for a box or a circle around them.
    Hull,
    Everything,
}

/// Geometries of one system, without their Z and M.
pub struct Collection {
    needed: Needed,
    /// The system and the format of the members, or the usual ones if the members differ in them.
    system: System,
    format: Format,
    members: Vec<Shape>,
    /// The points of the members, and those that the last reduction has left.
    points: usize,
    hull_points: usize,
    member_bytes: usize,
}

impl Collection {
    /// An empty collection for geometries like this one.
    pub fn like(model: &Geometry, needed: Needed) -> Collection {
        let (system, format) = (model.system().clone(), model.format());
        Collection {
            needed,
            system,
            format,
            members: Vec::new(),
            points: 0,
            hull_points: 0,
            member_bytes: 0,
        }
    }

    /// The system of its members.
    pub fn system(&self) -> &System {
        &self.system
    }

    /// The memory that it holds.
    pub fn bytes(&self) -> usize {
        size_of::<Self>() + self.members.capacity() * size_of::<Shape>() + self.member_bytes
    }

    /// Adds a geometry of its system. After an error, nothing has been added.
    pub fn add(&mut self, geometry: &Geometry, budget: &dyn Budget) -> Result<()> {
        assert!(*geometry.system() == self.system, "a collection has one system");
        geometry.check_magnitude()?;
        if self.needed == Needed::Hull && self.points > 2 * self.hull_points + POINTS_BETWEEN_HULLS
        {
            self.reduce(budget)?;
        }

        let bytes = geometry.shape_bytes();
        budget.reserve(bytes)?;
        budget.work(bytes / 8)?;
        push(&mut self.members, geometry.shape().clone(), budget)?;
        self.points += geometry.points();
        self.member_bytes += bytes;

        if geometry.format() != self.format {
            self.format = Format::Wkt;
        }
        if !self.system.is_spelt_like(geometry.system()) {
            self.system = System::default();
        }
        Ok(())
    }

    /// All members as one geometry.
    pub fn whole(&self, budget: &dyn Budget) -> Result<Geometry> {
        budget.reserve(self.bytes())?;
        budget.work(self.bytes() / 8)?;
        let shape = Shape::GeometryCollection(GeometryCollection(self.members.clone()));
        Ok(Geometry::new(
            shape,
            Kind::GeometryCollection,
            self.system.clone(),
            self.format,
            Ordinates::default(),
        ))
    }

    fn reduce(&mut self, budget: &dyn Budget) -> Result<()> {
        let whole = self.whole(budget)?;
        let corners = Meter::run(budget, |meter| {
            hull::convex(&Parts::of(whole.shape()).vertices(meter)?, meter)
        })?;
        (self.points, self.hull_points) = (corners.len(), corners.len());
        self.member_bytes = size_of_val(&*corners);
        self.members = vec![MultiPoint::from(corners).into()];
        Ok(())
    }
}
