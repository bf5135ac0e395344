//! Chooses the edges that are walked for a matrix.
//!
//! Edges that touch the other geometry are all walked. The rest form *runs*, each wholly inside or
//! outside of the other geometry. A run is walked only while it can add something that the goal
//! wants, which is rarely beyond its first edge.

use super::locate::locate;
use super::walk::Walker;
use super::{Dimension, Goal, Location, Matrix, extent};
use crate::edges::{Edge, Edges, Extent, Meter, Role};
use crate::{Geometry, Result};
use geo_types::Coord;
use std::collections::BTreeMap;
use std::ops::{ControlFlow, Range};

/// The memory and the nanoseconds for an entry of a map of edges.
const BYTES_PER_TOUCH: usize = 16;
const STEPS_PER_TOUCH: usize = 50;

/// The matrix of two geometries that are not empty, at least as far as `goal` needs it.
pub(super) fn matrix(
    a: &Geometry,
    b: &Geometry,
    goal: &Goal,
    meter: &mut Meter<'_>,
) -> Result<Matrix> {
    let edges = [a.edges(meter.budget)?, b.edges(meter.budget)?];
    let extents =
        [a, b].map(|geometry| extent(geometry).expect("the boxes of the geometries meet"));
    let mut pair = Pair {
        geometries: [a, b],
        edges,
        extents,
        goal,
        walker: Walker::new(edges),
        touched: Default::default(),
    };

    let small = usize::from(a.points() > b.points());
    pair.walk_touching(small, meter)?;
    for owner in [small, 1 - small] {
        pair.walk_runs_after_touches(owner, meter)?;
        pair.walk_runs_outside(owner, meter)?;
        pair.walk_runs_inside(owner, meter)?;
    }
    Ok(pair.walker.matrix)
}

/// An edge that touches the other geometry.
struct Touch {
    role: Role,
    is_walked: bool,
}

/// Two geometries. An `owner` is the index of one of them.
struct Pair<'a> {
    geometries: [&'a Geometry; 2],
    edges: [&'a Edges; 2],
    extents: [Extent; 2],
    goal: &'a Goal,
    walker: Walker<'a>,
    /// By the index of the edge.
    touched: [BTreeMap<u32, Touch>; 2],
}

impl Pair<'_> {
    /// Finds and walks the edges of both geometries that touch the other, by a search for each edge
    /// of the smaller one.
    fn walk_touching(&mut self, small: usize, meter: &mut Meter<'_>) -> Result<()> {
        let large = 1 - small;
        let flow = self.edges[small].visit(&self.extents[large], meter, |edge, meter| {
            let contacts = self.walker.begin(small, &edge, meter)?;
            if contacts.is_empty() {
                return Ok(ControlFlow::Continue(()));
            }
            touch(&mut self.touched[small], &edge, true, meter)?;
            for contact in contacts {
                touch(&mut self.touched[large], &contact.edge, contact.is_covered(), meter)?;
            }
            self.walker.finish(small, &edge, meter)?;
            Ok(if self.goal.is_reached(&self.walker.matrix) {
                ControlFlow::Break(())
            } else {
                ControlFlow::Continue(())
            })
        })?;
        if flow.is_break() {
            return Ok(());
        }

        for (index, touch) in self.touched[large].iter().filter(|(_, touch)| !touch.is_walked) {
            if self.goal.is_reached(&self.walker.matrix) {
                break;
            }
            let edge = self.edges[large].edge(touch.role, *index);
            self.walker.begin(large, &edge, meter)?;
            self.walker.finish(large, &edge, meter)?;
        }
        Ok(())
    }

    fn walk_runs_after_touches(&mut self, owner: usize, meter: &mut Meter<'_>) -> Result<()> {
        let mut next = 0;
        while let Some((&index, &Touch { role, .. })) = self.touched[owner].range(next..).next() {
            if self.goal.is_reached(&self.walker.matrix) {
                break;
            }
            next = index + 1;
            let chains = self.edges[owner].chains(role);
            let chain = chains[chains.partition_point(|chain| chain.start <= index) - 1];
            self.walk_run(owner, role, next..chain.indexes().end, meter)?;
        }
        Ok(())
    }

    /// Looks at the starts of chains and the ends of lines, until all is known of the other
    /// geometry's exterior.
    fn walk_runs_outside(&mut self, owner: usize, meter: &mut Meter<'_>) -> Result<()> {
        let edges = self.edges[owner];
        for role in [Role::Ring, Role::Line, Role::Point] {
            for chain in edges.chains(role) {
                if !self.wants_run(owner, role, Location::Exterior) {
                    break;
                }
                self.walk_run(owner, role, chain.indexes(), meter)?;
            }
        }
        for end in edges.ends() {
            if !self.wants(owner, Location::Boundary, Location::Exterior, Dimension::Point) {
                break;
            }
            self.note_point(*end, meter)?;
        }
        Ok(())
    }

    /// Looks at the starts of chains and the ends of lines in the other geometry's box, until all
    /// is known of its polygons.
    fn walk_runs_inside(&mut self, owner: usize, meter: &mut Meter<'_>) -> Result<()> {
        let edges = self.edges[owner];
        let window = self.extents[1 - owner];
        let Some(highest) = edges.highest_role().filter(|_| self.edges[1 - owner].has_area())
        else {
            return Ok(());
        };
        let _: ControlFlow<()> = edges.visit_chains(&window, meter, |chain, meter| {
            let wants_ends = !edges.ends().is_empty()
                && self.wants(owner, Location::Boundary, Location::Interior, Dimension::Point);
            if !wants_ends && !self.wants_run(owner, highest, Location::Interior) {
                return Ok(ControlFlow::Break(()));
            }
            let points = edges.points_of(chain);
            if window.has(points[0]) {
                self.walk_run(owner, chain.role, chain.indexes(), meter)?;
            }
            if wants_ends && chain.role == Role::Line {
                self.note_point(points[0], meter)?;
                self.note_point(points[points.len() - 1], meter)?;
            }
            Ok(ControlFlow::Continue(()))
        })?;
        Ok(())
    }

    /// Walks edges of a chain until one touches the other geometry, or the goal wants no more of
    /// them.
    fn walk_run(
        &mut self,
        owner: usize,
        role: Role,
        indexes: Range<u32>,
        meter: &mut Meter<'_>,
    ) -> Result<()> {
        let mut known = None;
        for index in indexes {
            meter.spend(STEPS_PER_TOUCH)?;
            if self.touched[owner].contains_key(&index) {
                break;
            }
            let edge = self.edges[owner].edge(role, index);
            let location = match known {
                Some(location) => location,
                None => *known.insert(locate(self.geometries[1 - owner], edge.from, meter)?),
            };
            if !self.wants_run(owner, role, location) {
                break;
            }
            self.walker.begin(owner, &edge, meter)?;
            self.walker.finish(owner, &edge, meter)?;
        }
        Ok(())
    }

    fn note_point(&mut self, point: Coord, meter: &mut Meter<'_>) -> Result<()> {
        let locations =
            [locate(self.geometries[0], point, meter)?, locate(self.geometries[1], point, meter)?];
        self.walker.matrix.raise(locations, Dimension::Point);
        meter.spend(STEPS_PER_TOUCH)
    }

    /// Whether a run with that role, at that location in the other geometry, can add something.
    /// What a line or a point adds on a ring of its own geometry, that ring adds too.
    fn wants_run(&self, owner: usize, role: Role, location: Location) -> bool {
        let wants = |own, dimension| self.wants(owner, own, location, dimension);
        match role {
            Role::Point => wants(Location::Interior, Dimension::Point),
            Role::Line => wants(Location::Interior, Dimension::Line),
            Role::Ring => {
                wants(Location::Interior, Dimension::Area)
                    || wants(Location::Boundary, Dimension::Line)
                    || wants(Location::Exterior, Dimension::Area)
            }
        }
    }

    fn wants(&self, owner: usize, own: Location, other: Location, dimension: Dimension) -> bool {
        let locations = if owner == 0 { [own, other] } else { [other, own] };
        self.goal.wants(&self.walker.matrix, locations, dimension)
            && !self.goal.is_reached(&self.walker.matrix)
    }
}

fn touch(
    touched: &mut BTreeMap<u32, Touch>,
    edge: &Edge,
    is_walked: bool,
    meter: &mut Meter<'_>,
) -> Result<()> {
    meter.spend(STEPS_PER_TOUCH)?;
    if let Some(touch) = touched.get_mut(&edge.index) {
        touch.is_walked |= is_walked;
    } else {
        meter.budget.reserve(BYTES_PER_TOUCH)?;
        touched.insert(edge.index, Touch { role: edge.role, is_walked });
    }
    Ok(())
}
