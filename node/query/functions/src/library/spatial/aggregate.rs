//! The aggregates of GeoSPARQL 1.1. Each is a construction on the collection of all geometries of a
//! group.
//!
//! The result has the system of the geometries if they all have the same, and is in degrees
//! otherwise. A value that cannot be used is skipped, if the budget allows that.

use super::literals::{Lent, geometry_of, written};
use crate::budget::{Budget, Error, Stopped, Unusable};
use crate::values::Cell;
use beam_geo::{Collection, Geometry, Needed};
use oxrdf::Term;

const NAMESPACE: &str = "http://www.opengis.net/def/function/geosparql/";

/// The nanoseconds for comparing the system of a geometry with that of a part.
const PART_STEPS: usize = 10;

/// An aggregate of GeoSPARQL.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum SpatialAggregate {
    BoundingBox,
    BoundingCircle,
    Centroid,
    ConcaveHull,
    ConvexHull,
    Union,
}

impl SpatialAggregate {
    /// The aggregate with an IRI.
    pub fn named(iri: &str) -> Option<SpatialAggregate> {
        Some(match iri.strip_prefix(NAMESPACE)? {
            "aggBoundingBox" => SpatialAggregate::BoundingBox,
            "aggBoundingCircle" => SpatialAggregate::BoundingCircle,
            "aggCentroid" => SpatialAggregate::Centroid,
            "aggConcaveHull" => SpatialAggregate::ConcaveHull,
            "aggConvexHull" => SpatialAggregate::ConvexHull,
            "aggUnion" => SpatialAggregate::Union,
            _ => return None,
        })
    }

    /// The most arguments of a call. Only the first has an effect.
    pub fn arguments_max(self) -> usize {
        if self == SpatialAggregate::ConcaveHull { 2 } else { 1 }
    }

    fn needed(self) -> Needed {
        match self {
            Self::BoundingBox | Self::BoundingCircle | Self::ConvexHull => Needed::Hull,
            Self::Centroid | Self::ConcaveHull | Self::Union => Needed::Everything,
        }
    }

    fn construct(self, all: &Geometry, budget: &Lent<'_>) -> beam_geo::Result<Geometry> {
        match self {
            Self::BoundingBox => all.envelope(budget),
            Self::BoundingCircle => all.bounding_circle(budget),
            Self::Centroid => all.centroid(budget),
            Self::ConcaveHull => all.concave_hull(budget),
            Self::ConvexHull => all.convex_hull(budget),
            Self::Union => all.dissolve(budget),
        }
    }
}

/// The geometries of one group so far.
pub(crate) struct Geometries {
    aggregate: SpatialAggregate,
    parts: Vec<Part>,
    bytes: usize,
}

/// The geometries of one system that all have a place on the earth, or all have none.
struct Part {
    collection: Collection,
    /// For those without a place: the first of them, and the keys of all. They count only if the
    /// group has no other system.
    placeless: Option<(Unusable, Vec<u64>)>,
}

impl Geometries {
    pub fn new(aggregate: SpatialAggregate) -> Geometries {
        Geometries { aggregate, parts: Vec::new(), bytes: 0 }
    }

    pub fn heap_bytes(&self) -> usize {
        self.bytes
    }

    /// After an error, nothing has been added.
    pub fn add(&mut self, element: &Term, budget: &dyn Budget) -> Result<(), Error> {
        let geometry = match geometry_of(&Cell::Borrowed(element.as_ref()), budget) {
            Err(Error::Type) => return Ok(()),
            Ok(empty) if empty.is_empty() => return Ok(()),
            geometry => geometry?,
        };
        match self.add_geometry(&geometry, element, &Lent(budget)) {
            Err(beam_geo::Error::Stopped) => return Err(Error::Stopped),
            Err(reason) => budget.note_unusable(Unusable::of(Some(element.as_ref()), &reason))?,
            Ok(()) => {}
        }
        Ok(())
    }

    fn add_geometry(
        &mut self,
        geometry: &Geometry,
        term: &Term,
        budget: &Lent<'_>,
    ) -> beam_geo::Result<()> {
        let unusable = match geometry.in_degrees(budget) {
            Err(beam_geo::Error::Stopped) => return Err(beam_geo::Error::Stopped),
            placed => placed.err().map(|reason| Unusable::of(Some(term.as_ref()), &reason)),
        };
        beam_geo::Budget::work(budget, self.parts.len() * PART_STEPS)?;
        let fits = |part: &Part| {
            part.collection.system() == geometry.system()
                && part.placeless.is_some() == unusable.is_some()
        };

        let position = match self.parts.iter().position(fits) {
            Some(position) => {
                let collection = &mut self.parts[position].collection;
                let before = collection.bytes();
                let added = collection.add(geometry, budget);
                self.bytes = self.bytes + collection.bytes() - before;
                added.map(|()| position)?
            }
            None => {
                let mut collection = Collection::like(geometry, self.aggregate.needed());
                collection.add(geometry, budget)?;
                self.bytes +=
                    collection.bytes() + unusable.as_ref().map_or(0, |first| first.message.len());
                self.parts.push(Part {
                    collection,
                    placeless: unusable.clone().map(|first| (first, Vec::new())),
                });
                self.parts.len() - 1
            }
        };
        if let (Some((_, keys)), Some(Unusable { key, .. })) =
            (&mut self.parts[position].placeless, unusable)
        {
            keys.push(key);
            self.bytes += 2 * size_of::<u64>();
        }
        Ok(())
    }

    /// The result; none for a group without a geometry. It changes nothing, so it can be repeated.
    pub fn result(&self, budget: &dyn Budget) -> Result<Option<Term>, Error> {
        let lent = &Lent(budget);
        let Some(all) = self.in_one_system(lent)? else { return Ok(None) };
        let result = self.aggregate.construct(&all, lent)?;
        Ok(Some(written(&result, result.format(), lent)?.into_term()))
    }

    fn in_one_system(&self, budget: &Lent<'_>) -> beam_geo::Result<Option<Geometry>> {
        let has_one_system = self
            .parts
            .windows(2)
            .all(|pair| pair[0].collection.system() == pair[1].collection.system());
        let mut all = None;
        for Part { collection, placeless } in &self.parts {
            if let Some((first, keys)) = placeless.as_ref().filter(|_| !has_one_system) {
                for key in keys {
                    let noted = budget.0.note_unusable(Unusable { key: *key, ..first.clone() });
                    noted.map_err(|Stopped| beam_geo::Error::Stopped)?;
                }
                continue;
            }
            let whole = collection.whole(budget)?;
            if self.parts.len() == 1 {
                return Ok(Some(whole));
            }
            let whole = if has_one_system { &whole } else { whole.in_degrees(budget)? };
            all.get_or_insert_with(|| Collection::like(whole, Needed::Everything))
                .add(whole, budget)?;
        }
        all.map(|all| all.whole(budget)).transpose()
    }
}
