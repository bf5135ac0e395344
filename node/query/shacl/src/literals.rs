//! Which literals are ill-formed, for the datatypes whose values the engine reads.

use super::sets::Nodes;
use super::validator::Validator;
use beam_engine::parts::{Meter, terms_with};
use beam_engine::{Id, Result};
use beam_functions::{Budget, Cell, Stopped, Value, check_served};
use beam_geo::Geometry;
use oxrdf::{Literal, Term};

impl Validator<'_, '_> {
    /// The literals without a value. One that lies in its id has one.
    pub async fn ill_formed(&self, literals: &[Id]) -> Result<Nodes> {
        let hashed = literals
            .iter()
            .zip(self.cx.ids.term_ids(literals)?)
            .filter(|(_, term)| !term.is_inline());
        let hashed = Vec::from_iter(hashed.map(|(id, _)| *id));
        let terms = terms_with(self.cx, hashed.clone()).await?;

        let mut meter = self.cx.meter("the geometries that it checks");
        let mut ill_formed = Vec::new();
        for (id, term) in hashed.into_iter().zip(terms) {
            let is_well_formed = match term {
                Term::Literal(literal) if Geometry::is_datatype(literal.datatype().as_str()) => {
                    meter.transient(|meter| may_be_geometry(&literal, meter)).await?
                }
                // Only a valid literal is beyond the limits.
                other => {
                    Value::of(&other).is_some()
                        || check_served(&Cell::Borrowed(other.as_ref())).is_err()
                }
            };
            if !is_well_formed {
                ill_formed.push(id);
            }
            if meter.is_pause_due() {
                self.cx.work_steps(meter.take_steps()).await;
            }
        }
        Ok(ill_formed)
    }
}

/// A geometry that Beam does not support, or that is beyond its limits, is not known to be
/// ill-formed.
fn may_be_geometry(literal: &Literal, meter: &Meter<'_>) -> Result<bool> {
    match Geometry::read(literal.value(), literal.datatype().as_str(), &Metered(meter)) {
        Err(beam_geo::Error::Invalid(_)) => Ok(false),
        Err(beam_geo::Error::Stopped) => Err(meter.refusal()),
        _ => Ok(true),
    }
}

/// A meter as the budget of `beam_geo`.
struct Metered<'m>(&'m Meter<'m>);

impl beam_geo::Budget for Metered<'_> {
    fn reserve(&self, bytes: usize) -> beam_geo::Result<()> {
        self.0.reserve(bytes).map_err(|Stopped| beam_geo::Error::Stopped)
    }

    fn work(&self, steps: usize) -> beam_geo::Result<()> {
        self.0.work(steps).map_err(|Stopped| beam_geo::Error::Stopped)
    }
}
