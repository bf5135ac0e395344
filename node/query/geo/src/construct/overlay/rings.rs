//! Joins the edges that have the result on one side into valid polygons.
//!
//! A walk keeps the area on its left, and takes the sharpest left turn at each vertex, so it stays
//! with one polygon. Where the walk comes back to a vertex, the loop is a ring of its own: a hole
//! may touch its shell, but a ring may not touch itself.

use super::select::Selection;
use crate::Result;
use crate::construct::Meter;
use crate::construct::exact::{order, side};
use geo_types::{Coord, LineString, Polygon};
use std::cmp::Ordering;

/// Steps to sort an edge, and to find the next one.
const EDGE_STEPS: usize = 200;

/// An edge that has the result on its left only.
struct BoundaryEdge {
    from: Coord,
    to: Coord,
    edge: u32,
}

pub(super) fn polygons(selection: &Selection, meter: &mut Meter) -> Result<Vec<Polygon>> {
    let mut steps = Vec::from_iter(selection.edges.iter().zip(0..).filter_map(|(edge, index)| {
        match selection.has_area(index as usize) {
            [false, true] => Some(BoundaryEdge { from: edge.a, to: edge.b, edge: index }),
            [true, false] => Some(BoundaryEdge { from: edge.b, to: edge.a, edge: index }),
            _ => None,
        }
    }));
    meter.spend(steps.len() * EDGE_STEPS)?;
    steps.sort_unstable_by(|one, other| one.compare(other.from, other.to));
    let rings = walk(&steps, meter)?;

    // The first edge of a ring is the lowest at its leftmost point. A shell has its area above that
    // edge. A hole has it beneath, where the next edge of a ring further down belongs to the same
    // polygon.
    let mut ring_of_edge = vec![None; selection.edges.len()];
    for (number, ring) in rings.iter().enumerate() {
        ring.iter().for_each(|&step| {
            ring_of_edge[steps[step as usize].edge as usize] = Some(number as u32)
        });
    }
    let mut polygons: Vec<Polygon> = vec![];
    let mut polygon_of_ring = vec![None; rings.len()];
    let mut polygon_above_edge: Vec<Option<u32>> = Vec::with_capacity(selection.edges.len());
    for (index, edge) in selection.edges.iter().enumerate() {
        let beneath =
            selection.swept.beneath[index].edge.and_then(|edge| polygon_above_edge[edge as usize]);
        let Some(ring) = ring_of_edge[index].map(|ring| ring as usize) else {
            polygon_above_edge.push(beneath);
            continue;
        };
        if polygon_of_ring[ring].is_none() {
            let mut points =
                Vec::from_iter(rings[ring].iter().map(|&step| steps[step as usize].from));
            let leftmost = points.iter().position(|point| *point == edge.a).unwrap_or_default();
            points.rotate_left(leftmost);

            let [is_hole, _] = selection.has_area(index);
            let enclosing = if is_hole { beneath } else { None };
            polygon_of_ring[ring] = enclosing.or(Some(polygons.len() as u32));
            match polygon_of_ring[ring].and_then(|polygon| polygons.get_mut(polygon as usize)) {
                Some(polygon) => polygon.interiors_push(points),
                None => polygons.push(Polygon::new(LineString(points), vec![])),
            }
        }
        polygon_above_edge.push(polygon_of_ring[ring]);
    }
    Ok(polygons)
}

/// The rings, as indexes of their steps.
fn walk(steps: &[BoundaryEdge], meter: &mut Meter) -> Result<Vec<Vec<u32>>> {
    // A vertex is known by the first step that leaves it.
    let mut vertex_of: Vec<u32> = Vec::with_capacity(steps.len());
    for leaving in steps.chunk_by(|one, other| one.from == other.from) {
        vertex_of.extend(std::iter::repeat_n(vertex_of.len() as u32, leaving.len()));
    }
    let vertex = |step: u32| vertex_of[step as usize] as usize;

    let mut rings = vec![];
    let mut is_taken = vec![false; steps.len()];
    let mut place_in_path: Vec<Option<u32>> = vec![None; steps.len()];
    let mut path: Vec<u32> = vec![];
    for start in 0..steps.len() as u32 {
        let mut step = start;
        while !std::mem::replace(&mut is_taken[step as usize], true) {
            meter.spend(EDGE_STEPS)?;
            place_in_path[vertex(step)] = Some(path.len() as u32);
            path.push(step);

            step = next(steps, &steps[step as usize]) as u32;
            if let Some(place) = place_in_path[vertex(step)] {
                let ring = path.split_off(place as usize);
                ring.iter().for_each(|&step| place_in_path[vertex(step)] = None);
                rings.push(ring);
            }
        }
        debug_assert!(path.is_empty(), "the edges around an area form closed rings");
    }
    Ok(rings)
}

/// The step that leaves the end of `step`, and is the first in clockwise order from the way back.
fn next(steps: &[BoundaryEdge], step: &BoundaryEdge) -> usize {
    let before = steps.partition_point(|other| other.compare(step.to, step.from).is_lt());
    if before > 0 && steps[before - 1].from == step.to {
        return before - 1;
    }
    let is_only_one = steps.get(before + 1).is_none_or(|other| other.from != step.to);
    if is_only_one {
        return before.min(steps.len() - 1);
    }
    steps.partition_point(|other| order(other.from, step.to).is_le()) - 1
}

impl BoundaryEdge {
    /// Orders steps by where they start, and then counterclockwise by their direction.
    fn compare(&self, from: Coord, to: Coord) -> Ordering {
        let by_half = || order(from, self.to).cmp(&order(from, to));
        order(self.from, from).then_with(by_half).then_with(|| side(from, to, self.to))
    }
}
