//! Cuts edges until any two are apart, share one end, or are merged.
//!
//! A crossing is rounded, which bends both edges a little, and can make them cross others. So the
//! new pieces are compared again. From the second round on, an edge is led through a nearby end of
//! the other edge instead of a new point. What counts as nearby starts at the precision of a double
//! and grows with each round, so that the rounds come to an end.

use super::{Edge, Probe};
use crate::construct::Meter;
use crate::construct::exact::{bounds, crossing, determinant, dot, is_on, order, side};
use crate::{BoxTree, Error, Result};
use geo_types::Coord;

/// Steps to put a box into a tree, or to search for it.
pub(in crate::construct) const BOX_STEPS: usize = 200;

/// Steps to compare two edges whose boxes meet.
pub(in crate::construct) const PAIR_STEPS: usize = 25;

/// Steps to sort an edge, or to cut it.
const SORT_STEPS: usize = 150;

/// In the last round, nearby is a millionth of the coordinates. Bundles of almost equal edges take
/// fewer than ten rounds.
const ROUNDS_MAX: u32 = 32;

/// A point at which an edge must be cut.
struct Cut {
    edge: usize,
    at: Coord,
}

/// Sorts and merges the points, and notes on whose edges they are.
pub(super) fn place(points: &mut Vec<Probe>, edges: &[Edge], meter: &mut Meter) -> Result<()> {
    let Some(origin) = points.first().map(|point| point.at) else { return Ok(()) };
    meter.spend(points.len() * (SORT_STEPS + BOX_STEPS))?;
    points.sort_unstable_by(|one, other| order(one.at, other.at));
    points.dedup_by(|point, kept| {
        let is_same = point.at == kept.at;
        if is_same {
            kept.is_point = either(kept.is_point, point.is_point);
        }
        is_same
    });

    let boxes = points.iter().zip(0..).map(|(point, index)| (bounds([point.at; 2], origin), index));
    let tree = BoxTree::new(boxes.collect());
    for edge in edges {
        let mut pairs = 0;
        tree.search(&bounds(edge.ends(), origin), |index| {
            let point = &mut points[index as usize];
            pairs += 1;
            if is_on(edge.ends(), point.at) {
                point.is_on_edge = either(point.is_on_edge, edge.owners());
            }
        });
        meter.spend(BOX_STEPS + pairs * PAIR_STEPS)?;
    }
    Ok(())
}

/// Leaves the edges in the order of their first ends. Edges that start together are ordered from
/// the lowest to the highest.
pub(super) fn cut(edges: &mut Vec<Edge>, meter: &mut Meter) -> Result<()> {
    for round in 0..ROUNDS_MAX {
        merge(edges, meter)?;
        let cuts = find_cuts(edges, round, meter)?;
        if cuts.is_empty() {
            return Ok(());
        }
        apply(cuts, edges, meter)?;
    }
    Err(Error::TooLarge(
        "the crossings of the geometries are too close together for double precision; round their \
         coordinates"
            .into(),
    ))
}

/// Sorts the edges, makes one of those that are equal, and drops those that cancel each other.
fn merge(edges: &mut Vec<Edge>, meter: &mut Meter) -> Result<()> {
    meter.spend(edges.len() * SORT_STEPS)?;
    edges.sort_by(|e, f| {
        order(e.a, f.a).then_with(|| side(e.a, f.b, e.b)).then_with(|| order(e.b, f.b))
    });
    edges.dedup_by(|edge, kept| {
        if edge.ends() != kept.ends() {
            return false;
        }
        let rank = |edge: &Edge| (edge.is_line == [false; 2], edge.source);
        *kept = Edge {
            winding: [0, 1].map(|operand| kept.winding[operand] + edge.winding[operand]),
            is_line: either(kept.is_line, edge.is_line),
            is_new: kept.is_new || edge.is_new,
            ..if rank(edge) < rank(kept) { *edge } else { *kept }
        };
        true
    });
    edges.retain(|edge| edge.owners() != [false; 2]);
    Ok(())
}

/// Compares each new edge with all edges.
fn find_cuts(edges: &[Edge], round: u32, meter: &mut Meter) -> Result<Vec<Cut>> {
    let Some(origin) = edges.get(edges.len() / 2).map(|edge| edge.a) else { return Ok(vec![]) };
    let new = edges.iter().zip(0..).filter(|(edge, _)| edge.is_new);
    let boxes = Vec::from_iter(new.map(|(edge, index)| (bounds(edge.ends(), origin), index)));
    meter.spend(boxes.len() * BOX_STEPS)?;
    let tree = BoxTree::new(boxes);

    let mut cuts = vec![];
    for (index, edge) in edges.iter().enumerate() {
        let mut pairs = 0;
        tree.search(&bounds(edge.ends(), origin), |other| {
            pairs += 1;
            if !edge.is_new || other as usize > index {
                compare(edges, [index, other as usize], round, &mut cuts);
            }
        });
        meter.spend(BOX_STEPS + pairs * PAIR_STEPS)?;
        meter.hold_edges(edges.len() + cuts.len())?;
    }
    Ok(cuts)
}

fn compare(edges: &[Edge], [i, j]: [usize; 2], round: u32, cuts: &mut Vec<Cut>) {
    let (e, f) = (edges[i].ends(), edges[j].ends());
    let sides_of_f = f.map(|end| side(e[0], e[1], end));
    if sides_of_f[0] == sides_of_f[1] && sides_of_f[0].is_ne() {
        return;
    }
    let sides_of_e = e.map(|end| side(f[0], f[1], end));
    if sides_of_e[0] == sides_of_e[1] && sides_of_e[0].is_ne() {
        return;
    }

    // Each end of one edge, as a cut of the other edge.
    let ends = [(i, f[0]), (i, f[1]), (j, e[0]), (j, e[1])].map(|(edge, at)| Cut { edge, at });
    let sides = [sides_of_f[0], sides_of_f[1], sides_of_e[0], sides_of_e[1]];
    if sides.iter().any(|side| side.is_eq()) {
        let is_inside = |cut: &Cut| {
            order(edges[cut.edge].a, cut.at).is_lt() && order(cut.at, edges[cut.edge].b).is_lt()
        };
        cuts.extend(
            ends.into_iter()
                .zip(sides)
                .filter(|(cut, side)| side.is_eq() && is_inside(cut))
                .map(|(cut, _)| cut),
        );
        return;
    }

    if round > 0 {
        let magnitude =
            e.iter().chain(&f).map(|end| end.x.abs().max(end.y.abs())).fold(0.0, f64::max);
        let nearby = magnitude * f64::EPSILON * f64::from(1_u32 << round);
        let detours = ends
            .into_iter()
            .filter_map(|cut| Some((distance_beside(edges[cut.edge].ends(), cut.at)?, cut)));
        let shortest = detours.min_by(|one, other| one.0.total_cmp(&other.0));
        if let Some((_, cut)) = shortest.filter(|(distance, _)| *distance <= nearby) {
            cuts.push(cut);
            return;
        }
    }
    let at = crossing(e, f);
    cuts.extend([i, j].map(|edge| Cut { edge, at }));
}

/// The distance of a point from an edge, unless the point is beyond one of the ends.
fn distance_beside([a, b]: [Coord; 2], point: Coord) -> Option<f64> {
    let is_beside = dot(point - a, b - a) > 0.0 && dot(point - b, a - b) > 0.0;
    is_beside.then(|| determinant(b - a, point - a).abs() / dot(b - a, b - a).sqrt())
}

/// Replaces each edge that has cuts by its pieces, which are then the only new edges.
fn apply(mut cuts: Vec<Cut>, edges: &mut Vec<Edge>, meter: &mut Meter) -> Result<()> {
    meter.spend(cuts.len() * 2 * SORT_STEPS)?;
    edges.iter_mut().for_each(|edge| edge.is_new = false);
    edges.reserve_exact(cuts.len());

    cuts.sort_unstable_by_key(|cut| cut.edge);
    for cuts in cuts.chunk_by_mut(|one, other| one.edge == other.edge) {
        let index = cuts[0].edge;
        let edge = edges[index];
        let step = edge.b - edge.a;
        let along = |at: Coord| {
            let y = if step.y < 0.0 { -at.y } else { at.y };
            if step.x >= step.y.abs() { Coord { x: at.x, y } } else { Coord { x: y, y: at.x } }
        };
        cuts.sort_unstable_by(|one, other| order(along(one.at), along(other.at)));

        let mut from = edge.a;
        for cut in cuts.iter().filter(|cut| !edge.ends().contains(&cut.at)) {
            if cut.at != from {
                edges.push(edge.piece(from, cut.at));
                from = cut.at;
            }
        }
        edges[index] = edge.piece(from, edge.b);
    }
    Ok(())
}

pub(super) fn either(one: [bool; 2], other: [bool; 2]) -> [bool; 2] {
    [one[0] || other[0], one[1] || other[1]]
}
