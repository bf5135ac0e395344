//! Where a filter demands that a geometry is, and the windows in which an index finds it.

use super::number_of;
use crate::context::Cx;
use crate::context::slices::{Slices, terms_with};
use crate::limits::meter::Meter;
use crate::plan::expression::{Anchor, Parsed};
use crate::plan::nearest::Scale;
use crate::rows::batch::{Batch, Var};
use crate::rows::bits::Bits;
use crate::rows::terms::borrow;
use crate::{QueryError, Result};
use beam_functions::{Budget, Lent, Stopped, Unusable};
use beam_geo::{Bounds, Geometry, SystemBoxes};
use beam_wire::TermId;
use beam_wire::message::spatial::{BOXES_MAX, Window};
use std::sync::OnceLock;

/// Units and divisions round a distance. A window is wider by this factor, which also covers a
/// comparison of floats.
pub(super) const ROUNDING: f64 = 1.0 + 1e-6;
/// The work of finding the boxes of a geometry: once, and for each of its points.
const WINDOW_STEPS: usize = 500;
const POINT_STEPS: usize = 30;

/// The surroundings of a geometry.
pub struct Vicinity {
    anchor: Anchor,
    /// Without a radius, the geometries must meet.
    radius: Option<Radius>,
    /// About how many objects the index proposes, after [`Vicinity::count`]; none if the index
    /// cannot serve.
    count: OnceLock<Option<u64>>,
}

/// The greatest distance.
#[derive(Clone, Copy)]
pub enum Radius {
    Metres(f64),
    Variable { var: Var, scale: Scale },
}

impl Radius {
    pub fn var(self) -> Option<Var> {
        if let Radius::Variable { var, .. } = self { Some(var) } else { None }
    }
}

/// The objects that may pass a filter, for one row.
pub(super) enum Area {
    Nothing,
    Window(Window),
    Everything,
}

impl Vicinity {
    pub fn new(anchor: Anchor, radius: Option<Radius>) -> Vicinity {
        Vicinity { anchor, radius, count: OnceLock::new() }
    }

    /// The variables that must be bound before a search.
    pub fn inputs(&self) -> Bits {
        self.anchor.var().into_iter().chain(self.radius.and_then(Radius::var)).collect()
    }

    /// Counts the objects of a vicinity without inputs, for the planner.
    pub async fn count(&self, cx: Cx<'_>, predicate: TermId) -> Result<()> {
        let count = match self.areas(cx, &Batch::of(1)).await?.pop() {
            Some(Area::Window(window)) => {
                cx.data.count_in_windows(predicate, &[window]).await?.map(|counts| counts[0])
            }
            _ => None,
        };
        self.count.get_or_init(|| count);
        Ok(())
    }

    /// The objects that are expected for one row, among so many; none if the index cannot serve.
    pub(super) fn expected(&self, facts: f64) -> Option<f64> {
        self.count.get().map_or(Some(facts.sqrt()), |count| count.map(|count| count as f64))
    }

    /// The area for each row. The rows bind the inputs.
    ///
    /// The one window of a vicinity without inputs also has the objects that cannot be used, and
    /// the filter meets them. In each of many windows they would cost too much, so the pattern
    /// [surveys](super::survey) them once.
    pub(super) async fn areas(&self, cx: Cx<'_>, rows: &Batch) -> Result<Vec<Area>> {
        let mut areas = self.narrow_areas(cx, rows).await?;
        if self.inputs().is_empty() {
            for area in &mut areas {
                if let Area::Window(window) = area {
                    window.has_boxless = true;
                }
            }
        }
        Ok(areas)
    }

    async fn narrow_areas(&self, cx: Cx<'_>, rows: &Batch) -> Result<Vec<Area>> {
        let radii: Vec<Option<f64>> = match self.radius {
            None => {
                return areas_around(cx, &self.anchor, rows, |_, geometry, budget| {
                    Area::meeting(geometry, budget)
                })
                .await;
            }
            Some(Radius::Metres(metres)) => vec![Some(metres); rows.len],
            Some(Radius::Variable { var, scale }) => {
                let terms = terms_with(cx, rows.column(var).into_owned()).await?;
                terms.iter().map(|term| Some(scale.metres_max(number_of(term)?))).collect()
            }
        };
        let within = |row: usize, geometry: &Geometry, budget: &Lent<'_>| {
            radii[row].map_or(Ok(Area::Everything), |metres| Area::within(geometry, metres, budget))
        };
        areas_around(cx, &self.anchor, rows, within).await
    }
}

impl Area {
    fn meeting(geometry: &Geometry, budget: &Lent<'_>) -> beam_geo::Result<Area> {
        Ok(Area::of(geometry, geometry.search_place(BOXES_MAX, budget)?))
    }

    pub fn within(geometry: &Geometry, metres: f64, budget: &Lent<'_>) -> beam_geo::Result<Area> {
        if geometry.is_empty() {
            return Ok(Area::Nothing);
        }
        geometry.check_measurable(budget)?;
        let place = geometry.search_place_within(metres * ROUNDING, BOXES_MAX, budget)?;
        Ok(place.map_or(Area::Everything, |place| Area::of(geometry, place)))
    }

    /// Two empty geometries are equal, so an empty one asks for the objects without a box. So does
    /// a geometry that is not in degrees, because the index may have some objects of its system in
    /// degrees, and others as they are.
    fn of(geometry: &Geometry, place: SystemBoxes<Vec<Bounds>>) -> Area {
        let boxes = place.boxes.iter().map(|bounds| bounds.to_bits()).collect();
        let has_boxless = geometry.is_empty() || !geometry.system().is_geographic();
        Area::Window(Window { system: place.system.into(), boxes, has_boxless })
    }
}

/// What `area` makes of the geometry of each row. A term that is no geometry, or that `area` cannot
/// use, passes no filter if it may be skipped. Otherwise the filter must meet it with each object.
pub(super) async fn areas_around(
    cx: Cx<'_>,
    anchor: &Anchor,
    rows: &Batch,
    area: impl Fn(usize, &Geometry, &Lent<'_>) -> beam_geo::Result<Area> + Send + Sync,
) -> Result<Vec<Area>> {
    let vars = Bits::from_iter(anchor.var());
    let mut parsed = Parsed::default();
    let mut slices = Slices::new(rows, vars.clone());
    let mut meter = cx.meter("the windows of its geometries");
    let mut areas = Vec::with_capacity(rows.len);
    while let Some((slice, terms)) = parsed.next_slice(cx, &mut slices, &vars).await? {
        for row in slice {
            let id = anchor.var().map(|var| rows.cell(var, row));
            let around = |geometry: &Geometry, meter: &Meter<'_>| {
                meter.spend(WINDOW_STEPS + POINT_STEPS * geometry.points())?;
                area(row, geometry, &Lent(meter)).or_else(|reason| {
                    if reason == beam_geo::Error::Stopped {
                        return Err(meter.refusal());
                    }
                    let term = id.and_then(|id| borrow(terms.get(id)?));
                    let noted = meter.note_unusable(Unusable::of(term, &reason));
                    noted.map_err(|Stopped| meter.refusal())?;
                    Ok(Area::Nothing)
                })
            };
            let of_row = |meter: &Meter<'_>| match anchor {
                Anchor::Constant(geometry) => around(geometry, meter),
                Anchor::Variable(var) => {
                    let geometry = parsed.get(cx, rows.cell(*var, row), &terms, meter)?;
                    geometry.map_or(Ok(Area::Nothing), |geometry| around(&geometry, meter))
                }
            };
            areas.push(match meter.transient(of_row).await {
                Err(QueryError::Unusable(_)) => Area::Everything,
                area => area?,
            });
            cx.work_steps(meter.take_steps()).await;
        }
    }
    Ok(areas)
}
