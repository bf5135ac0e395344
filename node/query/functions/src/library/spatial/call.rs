//! One use of a function of GeoSPARQL. Its geometries come first, so that the engine can parse each
//! of them once.

use super::literals::{Lent, double, geometry_of, iri_of, quoted, written};
use super::units::{Quantity, Unit};
use crate::Name;
use crate::budget::{Context, Error, OrTypeError};
use crate::values::{Cell, Number};
use beam_geo::{Budget, Format, Geometry, Pattern, Relation, System};
use oxrdf::Term;

/// The steps of a call, besides those that `beam_geo` asks for: about those of the distance between
/// two points.
const CALL_STEPS: usize = 80;

/// What a function of GeoSPARQL does. A measure or a buffer is in metres unless its call has a unit
/// as the last argument.
#[derive(Clone, Copy)]
pub enum Operation {
    Relation(Relation),
    Relate,
    Distance,
    Length(fn(&Geometry, &dyn Budget) -> beam_geo::Result<f64>),
    Area,
    Buffer,
    Construct(fn(&Geometry, &dyn Budget) -> beam_geo::Result<Geometry>),
    Combine(fn(&Geometry, &Geometry, &dyn Budget) -> beam_geo::Result<Geometry>),
    Member,
    Transform,
    Write(Format),
    /// Writes a format that Beam does not support.
    Refuse(&'static str),
    IsSimple,
    Fact(fn(&Geometry) -> Option<Cell<'static>>),
}

/// What the result of a function says about the places of its two geometries, so that an index can
/// search for them.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Reach {
    /// The result is true only if the geometries meet, or both are empty.
    Contact,
    /// The result is the distance between the geometries.
    Distance { metres_per_unit: f64 },
}

/// One use of a function of GeoSPARQL.
pub struct SpatialCall {
    name: Name,
    operation: Operation,
    /// The unit of the call; none if the unit comes from the rows.
    unit: Option<Unit>,
}

impl SpatialCall {
    /// Checks the constants that follow the geometries.
    pub(crate) fn new(
        name: Name,
        operation: Operation,
        constants: &[Option<&Term>],
    ) -> Result<SpatialCall, Error> {
        let rest = &constants[operation.geometries()..];
        if let Operation::Refuse(format) = operation {
            return Err(unwritable(format));
        }
        if name == iri!(geof: "distance") && rest.is_empty() {
            return Err(Error::Refused(
                "geof:distance needs a unit as its third argument: add uom:kilometre for the \
                 kilometres that QLever and Blazegraph return, or uom:metre, with \
                 PREFIX uom: <http://www.opengis.net/def/uom/OGC/1.0/>"
                    .into(),
            ));
        }
        let invalid = |term: &Term, expected: &str| {
            Error::Refused(format!(
                "{name} can't take the constant {}: write {expected}",
                quoted(term.as_ref())
            ))
        };
        if let Some(Some(term)) = rest.first()
            && let Some(expected) = operation.expected_instead_of(&cell(term))
        {
            return Err(invalid(term, expected));
        }

        let unit = match operation.unit_of(rest) {
            None => Some(Unit::METRE),
            Some((None, _)) => None,
            Some((Some(term), quantity)) => match Unit::of(&cell(term), quantity) {
                Err(Error::Type) => {
                    return Err(invalid(term, "the IRI of a unit, such as uom:metre"));
                }
                unit => Some(unit?),
            },
        };
        Ok(SpatialCall { name, operation, unit })
    }

    /// How many of the first arguments are geometries: 1 or 2.
    pub fn geometries(&self) -> usize {
        self.operation.geometries()
    }

    /// Refuses a constant geometry with which the call has a value in no row, such as an empty one
    /// in a distance.
    pub fn check_constant(
        &self,
        geometry: &Geometry,
        budget: &dyn crate::Budget,
    ) -> Result<(), Error> {
        if !matches!(self.operation, Operation::Distance) {
            return Ok(());
        }
        if geometry.is_empty() {
            let name = self.name;
            return Err(Error::Refused(format!(
                "a constant of {name} is an empty geometry, which has no distance: write a \
                 geometry that has a point"
            )));
        }
        Ok(geometry.check_measurable(&Lent(budget))?)
    }

    /// The result for one row. `rest` has the arguments after the geometries, constants included.
    ///
    /// [`Error::Refused`] and [`Error::TooLarge`] say why these arguments cannot be used.
    pub fn evaluate(
        &self,
        geometries: &[&Geometry],
        rest: &[Cell<'_>],
        cx: &dyn Context,
    ) -> Result<Cell<'static>, Error> {
        assert_eq!(
            geometries.len(),
            self.geometries(),
            "a call gets the geometries that it was prepared for"
        );
        cx.work(CALL_STEPS)?;
        let budget = &Lent(cx);
        let first = geometries[0];
        let result = |geometry: Geometry| written(&geometry, geometry.format(), budget);

        match self.operation {
            Operation::Relation(relation) => {
                Ok(relation.holds(first, geometries[1], budget)?.into())
            }
            Operation::Relate => {
                Ok(pattern(&rest[0]).or_type_error()?.holds(first, geometries[1], budget)?.into())
            }
            Operation::Distance => {
                self.measured(rest, Quantity::Length, || first.distance(geometries[1], budget))
            }
            Operation::Length(length) => {
                self.measured(rest, Quantity::Length, || length(first, budget))
            }
            Operation::Area => self.measured(rest, Quantity::Area, || first.area(budget)),
            Operation::Buffer => result(self.buffer(first, rest, budget)?),
            Operation::Construct(construct) => result(construct(first, budget)?),
            Operation::Combine(combine) => result(combine(first, geometries[1], budget)?),
            Operation::Member => {
                result(first.member(member_index(&rest[0]).or_type_error()?, budget)?)
            }
            Operation::Transform => {
                result(first.transform(system(&rest[0]).or_type_error()?, budget)?)
            }
            Operation::Write(format) => written(first, format, budget),
            Operation::Refuse(format) => Err(unwritable(format)),
            Operation::IsSimple => Ok(first.is_simple(budget)?.into()),
            Operation::Fact(read) => read(first).or_type_error(),
        }
    }

    /// The result for arguments that are not parsed yet.
    pub(crate) fn evaluate_cells(
        &self,
        arguments: &[Cell<'_>],
        cx: &dyn Context,
    ) -> Result<Cell<'static>, Error> {
        let (geometries, rest) = arguments.split_at(self.geometries());
        let geometries =
            geometries.iter().map(|cell| geometry_of(cell, cx)).collect::<Result<Vec<_>, _>>()?;
        self.evaluate(&Vec::from_iter(&geometries), rest, cx)
    }

    fn measured(
        &self,
        rest: &[Cell<'_>],
        quantity: Quantity,
        measure: impl FnOnce() -> beam_geo::Result<f64>,
    ) -> Result<Cell<'static>, Error> {
        let size = self.unit(rest, quantity)?.size(quantity).or_type_error()?;
        Ok(double(measure()? / size))
    }

    fn buffer(
        &self,
        geometry: &Geometry,
        rest: &[Cell<'_>],
        budget: &dyn Budget,
    ) -> Result<Geometry, Error> {
        let number = finite(&rest[0]).or_type_error()?;
        let unit = self.unit(rest, Quantity::Radius)?;
        let radius = number * unit.size(Quantity::Radius).or_type_error()?;
        let buffer = match unit {
            Unit::Length(_) => Geometry::metric_buffer,
            Unit::Angle(_) => Geometry::buffer_in_degrees,
            Unit::Area(_) | Unit::Coordinate => Geometry::buffer,
        };
        Ok(buffer(geometry, radius, budget)?)
    }

    fn unit(&self, rest: &[Cell<'_>], quantity: Quantity) -> Result<Unit, Error> {
        self.unit.map_or_else(|| Unit::of(rest.last().or_type_error()?, quantity), Ok)
    }
}

impl Operation {
    pub(crate) fn geometries(self) -> usize {
        match self {
            Operation::Relation(_)
            | Operation::Relate
            | Operation::Distance
            | Operation::Combine(_) => 2,
            _ => 1,
        }
    }

    /// The argument that is the unit, among those after the geometries.
    fn unit_of<T: Copy>(self, rest: &[T]) -> Option<(T, Quantity)> {
        match (self, rest) {
            (Operation::Distance | Operation::Length(_), [unit]) => Some((*unit, Quantity::Length)),
            (Operation::Area, [unit]) => Some((*unit, Quantity::Area)),
            (Operation::Buffer, [_, unit]) => Some((*unit, Quantity::Radius)),
            _ => None,
        }
    }

    /// What the first argument after the geometries should be, if it is invalid.
    fn expected_instead_of(self, argument: &Cell<'_>) -> Option<&'static str> {
        let (is_valid, expected) = match self {
            Operation::Relate => (
                pattern(argument).is_some(),
                "a string of nine of T, F, *, 0, 1 and 2, such as \"T*F**F***\"",
            ),
            Operation::Distance | Operation::Length(_) | Operation::Area => {
                (iri_of(argument).is_some(), "the IRI of a unit, such as uom:metre")
            }
            Operation::Buffer => (finite(argument).is_some(), "a finite number as the radius"),
            Operation::Member => (member_index(argument).is_some(), "an integer from 1"),
            Operation::Transform => (system(argument).is_some(), "the IRI of a reference system"),
            _ => return None,
        };
        (!is_valid).then_some(expected)
    }

    /// Returns what the function's result says about the places of its geometries, or none if an
    /// index can't serve the function with these constants after its geometries.
    pub(crate) fn reach(self, rest: &[Option<&Term>]) -> Option<Reach> {
        match (self, rest) {
            (Operation::Relation(relation), _) => {
                relation.needs_contact().then_some(Reach::Contact)
            }
            (Operation::Relate, [Some(term)]) => {
                pattern(&cell(term))?.needs_contact().then_some(Reach::Contact)
            }
            (Operation::Distance, []) => Some(Reach::Distance { metres_per_unit: 1.0 }),
            (Operation::Distance, [Some(term)]) => {
                let metres_per_unit =
                    Unit::of(&cell(term), Quantity::Length).ok()?.size(Quantity::Length)?;
                Some(Reach::Distance { metres_per_unit })
            }
            _ => None,
        }
    }
}

fn cell(term: &Term) -> Cell<'_> {
    Cell::Borrowed(term.as_ref())
}

fn unwritable(format: &str) -> Error {
    Error::Refused(format!(
        "Beam does not write geometries as {format}: use geof:asWKT, geof:asGeoJSON or geof:asGML"
    ))
}

fn pattern(cell: &Cell<'_>) -> Option<Pattern> {
    Pattern::parse(cell.simple()?).ok()
}

fn finite(cell: &Cell<'_>) -> Option<f64> {
    Some(cell.number()?.to_double()).filter(|number| number.is_finite())
}

/// The index from 0 of a member that is counted from 1.
fn member_index(cell: &Cell<'_>) -> Option<usize> {
    let Number::Integer(number) = cell.number()? else { return None };
    number.to_integer::<usize>()?.checked_sub(1)
}

fn system(cell: &Cell<'_>) -> Option<System> {
    iri_of(cell).filter(|iri| oxiri::Iri::parse(*iri).is_ok()).map(System::named)
}
