//! The area within a distance of points and paths.
//!
//! A long path is cut into stretches, whose outlines are united a few at a time, and those unions
//! again. Most crossings are deep inside of the buffer, and this way they are never computed.

use super::outline::Pen;
use super::surface::{Surface, Vector};
use super::world::{self, Poles};
use crate::Result;
use crate::construct::Meter;
use crate::construct::overlay::{Operation, Overlay};
use crate::geometry::points_of_polygon;
use crate::sphere::Course;
use geo_types::{Coord, Polygon};
use std::f64::consts::FRAC_PI_2;

/// Edges of a path that get one outline.
const STRETCH_EDGES: usize = 256;

/// Edges of outlines that are collected before they are united.
const BATCH_EDGES: usize = 1000;

/// Unions that are united at once.
const UNIONS_AT_ONCE: usize = 16;

/// The share of the radius by which the great-circle arcs that stand for an edge may be off.
const ARC_SHARE: f64 = 0.0005;

/// Steps to convert a point to a vector, or to decide whether it is in a bay.
const VERTEX_STEPS: usize = 100;

pub(super) struct Margin {
    pen: Pen,
    batch: Overlay,
    /// The unions that wait for others. Those of one level are made of the unions of the level
    /// before.
    levels: Vec<Vec<Vec<Polygon>>>,
}

impl Margin {
    pub fn new(pen: Pen) -> Self {
        Self { pen, batch: Overlay::default(), levels: vec![] }
    }

    /// Adds the surroundings of a line, a ring or a single point.
    pub fn add(&mut self, points: &[Coord], meter: &mut Meter) -> Result<()> {
        meter.hold(2 * points.len() * size_of::<Vector>())?;
        meter.spend(points.len() * VERTEX_STEPS)?;
        let path = self.pen.simplified(&self.vectors(points, meter)?, meter)?;

        // The two sides of a ring need no round ends, unless they go round the globe.
        let stays_local = self.pen.surface == Surface::Plane
            || points.iter().all(|p| (p.x - points[0].x).abs() < 90.0);
        let is_ring = points.first() == points.last() && path.len() > 3 && stays_local;
        if is_ring && path.len() <= STRETCH_EDGES && !self.is_near_pole(&path) {
            for side in self.sides(&path, meter)? {
                self.add_outline(&side, Poles::Outside, meter)?;
            }
            return self.unite_if_full(meter);
        }

        for first in (0..(path.len() - 1).max(1)).step_by(STRETCH_EDGES) {
            self.add_stretch(&path[first..path.len().min(first + STRETCH_EDGES + 1)], meter)?;
        }
        Ok(())
    }

    pub fn finish(mut self, meter: &mut Meter) -> Result<Vec<Polygon>> {
        let mut union = self.batch.finish(Operation::Union, meter)?.polygons;
        for level in self.levels.iter_mut().filter(|level| !level.is_empty()) {
            level.push(union);
            union = unite(std::mem::take(level), meter)?;
        }
        Ok(union)
    }

    /// The vertices of a path. On the sphere, a great-circle arc joins each to the next, so a long
    /// edge becomes many arcs.
    fn vectors(&self, points: &[Coord], meter: &mut Meter) -> Result<Vec<Vector>> {
        let surface = self.pen.surface;
        if surface == Surface::Plane {
            return Ok(points.iter().map(|point| surface.vector(*point)).collect());
        }

        let tolerance = self.pen.tolerance(ARC_SHARE);
        let mut path = Vec::with_capacity(points.len());
        path.push(surface.vector(points[0]));
        for edge in points.windows(2) {
            let course = Course { from: edge[0], to: edge[1] };
            let arcs = course.arcs(tolerance);
            if arcs > 1 {
                meter.hold_edges(path.len() + arcs)?;
            }
            meter.spend(arcs * VERTEX_STEPS)?;
            path.extend((1..=arcs).map(|arc| surface.vector(course.at(arc as f64 / arcs as f64))));
        }
        Ok(path)
    }

    fn add_stretch(&mut self, stretch: &[Vector], meter: &mut Meter) -> Result<()> {
        let cycle = self.sides(stretch, meter)?.concat();
        if !self.is_near_pole(stretch) {
            self.add_outline(&cycle, Poles::Outside, meter)?;
            return self.unite_if_full(meter);
        }

        // Only an outline that does not cross itself shows which poles it contains: that of one
        // edge. Beyond a hemisphere, the circles around the ends of an edge cover its whole buffer.
        let path = if cycle.len() < stretch.len() { &cycle } else { stretch };
        let vertices = if self.pen.radius >= FRAC_PI_2 { 1 } else { path.len().min(2) };
        for piece in path.windows(vertices) {
            self.add_outline(piece, Poles::Unknown, meter)?;
            self.unite_if_full(meter)?;
        }
        Ok(())
    }

    /// The path forwards and backwards, each without the narrow bays on its right.
    fn sides(&self, path: &[Vector], meter: &mut Meter) -> Result<[Vec<Vector>; 2]> {
        meter.spend(2 * path.len() * VERTEX_STEPS)?;
        Ok([self.pen.bridged(path.iter().copied()), self.pen.bridged(path.iter().rev().copied())])
    }

    fn is_near_pole(&self, path: &[Vector]) -> bool {
        let distance = self.pen.radius + self.pen.share(0.1);
        let mut edges = path.iter().zip(path.iter().skip(1).chain(path.last()));
        edges.any(|(a, b)| self.pen.surface.is_near_pole(*a, *b, distance))
    }

    fn add_outline(&mut self, cycle: &[Vector], poles: Poles, meter: &mut Meter) -> Result<()> {
        let ring = self.pen.outline(cycle, meter)?;
        match self.pen.surface {
            Surface::Plane => self.batch.add_ring(0, &ring, 1, meter),
            Surface::Sphere => world::add_outline(&mut self.batch, &ring, poles, meter),
        }
    }

    fn unite_if_full(&mut self, meter: &mut Meter) -> Result<()> {
        if self.batch.len() < BATCH_EDGES {
            return Ok(());
        }
        let mut union = std::mem::take(&mut self.batch).finish(Operation::Union, meter)?.polygons;
        for level in &mut self.levels {
            level.push(union);
            meter.hold_edges(level.iter().flatten().map(points_of_polygon).sum())?;
            if level.len() < UNIONS_AT_ONCE {
                return Ok(());
            }
            union = unite(std::mem::take(level), meter)?;
        }
        self.levels.push(vec![union]);
        Ok(())
    }
}

fn unite(unions: Vec<Vec<Polygon>>, meter: &mut Meter) -> Result<Vec<Polygon>> {
    let mut overlay = Overlay::default();
    unions.into_iter().try_for_each(|polygons| overlay.add_result(0, &polygons, meter))?;
    Ok(overlay.finish(Operation::Union, meter)?.polygons)
}
