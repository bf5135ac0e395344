//! The edges and points of one geometry, indexed.
//!
//! Each line, ring or point is a *chain*. Neighbours in a chain are near each other, so its index
//! needs no sorting: one box around every 8 edges, one around every 8 of those, and so on. A packed
//! tree finds the chains.
//!
//! The same boxes tell whether a point is inside of the polygons. If a box does not hold the point,
//! how often its edges cross a ray from the point follows from their first and last point alone. So
//! only the boxes around the point are opened, however often the ray crosses the border.

mod build;
mod edge;
mod exact;
mod meter;

pub(crate) use edge::{Edge, Extent, Role};
pub(crate) use exact::{estimate_crossings, lexical, order_crossings, orientation};
pub(crate) use meter::{Meter, push};

use crate::{BoxTree, Error, Result};
use geo_types::Coord;
use std::cell::Cell;
use std::ops::{ControlFlow, Range};

/// The edges or boxes in one box.
const FAN_OUT: usize = 8;

/// The nanoseconds that opening a box takes, and those for an edge that is found.
const STEPS_PER_BOX: usize = 40;
const STEPS_PER_EDGE: usize = 20;

#[derive(Clone, Debug)]
pub(crate) struct Edges {
    /// The points of all chains. Outer rings run counterclockwise, and holes clockwise.
    points: Vec<Coord>,
    /// Ordered by role, then by start.
    chains: Vec<Chain>,
    boxes: Vec<Extent>,
    /// The boxes of the chains, unless these are few.
    tree: Option<BoxTree>,
    /// The boundary of the lines by the mod-2 rule, in lexical order.
    ends: Vec<Coord>,
    is_rectangle: bool,
}

/// A line, a ring or a point.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Chain {
    /// The index of the first point, and of the first edge.
    pub start: u32,
    /// The number of edges, which is 0 for a point.
    edges: u32,
    /// The index of the first box.
    boxes: u32,
    pub role: Role,
}

impl Chain {
    /// The indexes of the edges. A point counts as one edge.
    pub fn indexes(&self) -> Range<u32> {
        self.start..self.start + self.edges.max(1)
    }
}

/// What a search of a chain finds.
enum Found {
    /// An edge in a box that was opened.
    Edge(Edge),
    /// The indexes of the first and the last point in a box that was not opened.
    Passed(usize, usize),
}

impl Edges {
    /// Visits the edges and points whose boxes meet a window, until `visit` breaks.
    pub fn visit<T>(
        &self,
        window: &Extent,
        meter: &mut Meter<'_>,
        mut visit: impl FnMut(Edge, &mut Meter<'_>) -> Result<ControlFlow<T>>,
    ) -> Result<ControlFlow<T>> {
        self.visit_chains(window, meter, |chain, meter| {
            self.search(chain, &|extent| extent.meets(window), meter, &mut |found, meter| {
                match found {
                    Found::Edge(edge) if edge.extent().meets(window) => visit(edge, meter),
                    _ => Ok(ControlFlow::Continue(())),
                }
            })
        })
    }

    /// Visits the edges and points that have a point in common with `edge`, until `visit` breaks.
    pub fn visit_touching<T>(
        &self,
        edge: &Edge,
        meter: &mut Meter<'_>,
        mut visit: impl FnMut(Edge) -> Result<ControlFlow<T>>,
    ) -> Result<ControlFlow<T>> {
        self.visit_chains(&edge.extent(), meter, |chain, meter| {
            self.search(
                chain,
                &|extent| edge.enters(extent),
                meter,
                &mut |found, meter| match found {
                    Found::Edge(other) if edge.touches(&other) => {
                        meter.add(STEPS_PER_EDGE);
                        visit(other)
                    }
                    _ => Ok(ControlFlow::Continue(())),
                },
            )
        })
    }

    /// Visits at least the edges and points that are within `reach` of a box. `visit` may lower the
    /// reach.
    pub fn visit_near(
        &self,
        extent: &Extent,
        reach: &Cell<f64>,
        meter: &mut Meter<'_>,
        mut visit: impl FnMut(Edge, &mut Meter<'_>),
    ) -> Result<()> {
        let corner = Coord { x: reach.get(), y: reach.get() };
        let window = Extent { min: extent.min - corner, max: extent.max + corner };
        let _: ControlFlow<()> = self.visit_chains(&window, meter, |chain, meter| {
            self.search(
                chain,
                &|other| extent.gap(other) <= reach.get(),
                meter,
                &mut |found, meter| {
                    if let Found::Edge(edge) = found {
                        visit(edge, meter);
                    }
                    Ok(ControlFlow::Continue(()))
                },
            )
        })?;
        Ok(())
    }

    /// Visits at least the chains whose boxes meet a window, until `visit` breaks.
    pub fn visit_chains<T>(
        &self,
        window: &Extent,
        meter: &mut Meter<'_>,
        mut visit: impl FnMut(&Chain, &mut Meter<'_>) -> Result<ControlFlow<T>>,
    ) -> Result<ControlFlow<T>> {
        let mut outcome = Ok(ControlFlow::Continue(()));
        meter.spend(STEPS_PER_BOX * (self.chains.len() + 1).ilog2() as usize / 2)?;
        let mut visit_all = |indexes: &mut dyn Iterator<Item = usize>| {
            while let (Ok(ControlFlow::Continue(())), Some(index)) = (&outcome, indexes.next()) {
                outcome =
                    meter.spend(STEPS_PER_EDGE).and_then(|()| visit(&self.chains[index], meter));
            }
        };
        match &self.tree {
            Some(tree) => tree.search_runs(&window.bounds(), |run| {
                visit_all(&mut tree.values()[run].iter().map(|index| *index as usize));
            }),
            None => visit_all(&mut (0..self.chains.len())),
        }
        outcome
    }

    /// How often the rings wind around a point, which is the number of polygons that cover it. For
    /// a point on a ring, the count is that of a point just to its right and still less above it.
    /// `touching` gets the edges that have the point.
    pub fn winding(
        &self,
        point: Coord,
        meter: &mut Meter<'_>,
        mut touching: impl FnMut(Edge) -> Result<()>,
    ) -> Result<i32> {
        let rise = |from: Coord, to: Coord| i32::from(to.y > point.y) - i32::from(from.y > point.y);
        let mut winding = 0;
        let _: ControlFlow<()> = self.visit_chains(&Extent::of(point), meter, |chain, meter| {
            self.search(chain, &|extent| extent.has(point), meter, &mut |found, _| {
                let crossings = match found {
                    Found::Edge(edge) if edge.extent().has(point) => {
                        let side = edge.side_of(point);
                        if side.is_eq() {
                            touching(edge)?;
                        }
                        if side as i32 == rise(edge.from, edge.to) { side as i32 } else { 0 }
                    }
                    Found::Edge(edge) => {
                        i32::from(edge.from.x > point.x) * rise(edge.from, edge.to)
                    }
                    Found::Passed(first, last) => {
                        i32::from(self.points[first].x > point.x)
                            * rise(self.points[first], self.points[last])
                    }
                };
                winding += if chain.role == Role::Ring { crossings } else { 0 };
                Ok(ControlFlow::Continue(()))
            })
        })?;
        Ok(winding)
    }

    /// Goes along a chain, and opens the boxes that `is_wanted` accepts.
    fn search<T>(
        &self,
        chain: &Chain,
        is_wanted: &impl Fn(&Extent) -> bool,
        meter: &mut Meter<'_>,
        found: &mut impl FnMut(Found, &mut Meter<'_>) -> Result<ControlFlow<T>>,
    ) -> Result<ControlFlow<T>> {
        let edges = chain.indexes().len();
        let top = Level {
            shift: (edges - 1).max(1).ilog2() / FAN_OUT.ilog2() * FAN_OUT.ilog2(),
            boxes: chain.boxes as usize,
        };
        self.search_level(chain, top, 0, is_wanted, meter, found)
    }

    /// Searches up to [`FAN_OUT`] boxes of a level, from its box number `first`.
    fn search_level<T>(
        &self,
        chain: &Chain,
        level: Level,
        first: usize,
        is_wanted: &impl Fn(&Extent) -> bool,
        meter: &mut Meter<'_>,
        found: &mut impl FnMut(Found, &mut Meter<'_>) -> Result<ControlFlow<T>>,
    ) -> Result<ControlFlow<T>> {
        meter.spend(STEPS_PER_BOX)?;
        let start = chain.start as usize;
        let edges = chain.indexes().len();
        let count = ((edges - 1) >> level.shift) + 1;
        for at in first..count.min(first + FAN_OUT) {
            let flow = if level.shift == 0 {
                found(Found::Edge(self.edge(chain.role, (start + at) as u32)), meter)?
            } else if is_wanted(&self.boxes[level.boxes + at]) {
                let below =
                    Level { shift: level.shift - FAN_OUT.ilog2(), boxes: level.boxes + count };
                self.search_level(chain, below, at * FAN_OUT, is_wanted, meter, found)?
            } else {
                found(
                    Found::Passed(
                        start + (at << level.shift),
                        start + edges.min((at + 1) << level.shift),
                    ),
                    meter,
                )?
            };
            if flow.is_break() {
                return Ok(flow);
            }
        }
        Ok(ControlFlow::Continue(()))
    }

    /// The edge with an index, in a chain of that role.
    #[inline]
    pub fn edge(&self, role: Role, index: u32) -> Edge {
        let from = self.points[index as usize];
        let to = self.points[index as usize + usize::from(role != Role::Point)];
        Edge { from, to, role, index }
    }

    /// The chains of one role, in the order of their edges.
    pub fn chains(&self, role: Role) -> &[Chain] {
        let start = self.chains.partition_point(|chain| chain.role < role);
        &self.chains[start..self.chains.partition_point(|chain| chain.role <= role)]
    }

    pub fn points_of(&self, chain: &Chain) -> &[Coord] {
        &self.points[chain.start as usize..][..=chain.edges as usize]
    }

    /// The role of the parts with the highest dimension, unless the geometry is empty.
    pub fn highest_role(&self) -> Option<Role> {
        self.chains.last().map(|chain| chain.role)
    }

    pub fn has_area(&self) -> bool {
        self.highest_role() == Some(Role::Ring)
    }

    /// The points at which an odd number of lines end.
    pub fn ends(&self) -> &[Coord] {
        &self.ends
    }

    pub fn is_end(&self, point: Coord) -> bool {
        self.ends.binary_search_by(|end| lexical(end, &point)).is_ok()
    }

    /// Whether the geometry is its own box, and has an area.
    pub fn is_rectangle(&self) -> bool {
        self.is_rectangle
    }
}

/// One level of a chain's boxes. The edges themselves are the level with the shift 0.
#[derive(Clone, Copy)]
struct Level {
    /// A box of this level holds `1 << shift` edges.
    shift: u32,
    /// The index of the level's first box.
    boxes: usize,
}

/// The error for a computed shape whose numbers have overflowed.
pub(crate) fn not_finite() -> Error {
    Error::Unsupported(
        "a computed geometry has a coordinate that is not finite; use smaller coordinates".into(),
    )
}
