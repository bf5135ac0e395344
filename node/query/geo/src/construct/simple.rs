//! Whether a shape meets itself.

use super::exact::{bounds, clean, cross, is_on, order};
use super::overlay::{BOX_STEPS, PAIR_STEPS};
use super::{Meter, Parts};
use crate::{BoxTree, Result};
use geo_types::{Coord, Geometry as Shape};

pub(super) fn is_simple(shape: &Shape, meter: &mut Meter) -> Result<bool> {
    if let Shape::GeometryCollection(members) = shape {
        return members
            .iter()
            .try_fold(true, |so_far, member| Ok(so_far && is_simple(member, meter)?));
    }
    let parts = Parts::of(shape);
    match shape {
        Shape::Point(_) | Shape::MultiPoint(_) => {
            Ok(parts.vertices(meter)?.len() == parts.points.len())
        }
        Shape::LineString(_) | Shape::MultiLineString(_) => are_simple(&parts.lines, meter),
        _ => {
            parts.paths().try_fold(true, |so_far, ring| Ok(so_far && is_simple_ring(ring, meter)?))
        }
    }
}

/// Many rings are the boxes of buildings and cells. Their diagonals cross, so they need no tree.
pub(super) fn is_simple_ring(ring: &[Coord], meter: &mut Meter) -> Result<bool> {
    if let [a, b, c, d, _] = *ring
        && cross([a, c].map(clean), [b, d].map(clean))
    {
        return Ok(true);
    }
    are_simple(&[ring], meter)
}

/// An edge of a line that has a length.
struct Edge {
    ends: [Coord; 2],
    line: usize,
    /// For each end, whether the line ends there, too.
    is_tip: [bool; 2],
    is_closed: bool,
}

fn are_simple(lines: &[&[Coord]], meter: &mut Meter) -> Result<bool> {
    let points: usize = lines.iter().map(|line| line.len()).sum();
    meter.hold_edges(points)?;
    meter.spend(points * BOX_STEPS)?;

    let mut edges = Vec::with_capacity(points);
    for (line, points) in lines.iter().enumerate() {
        let first = edges.len();
        let is_closed = points.first() == points.last();
        let all_ends =
            points.windows(2).map(|pair| [clean(pair[0]), clean(pair[1])]).filter(|[a, b]| a != b);
        edges.extend(all_ends.map(|ends| Edge { ends, line, is_tip: [false; 2], is_closed }));
        if let Some(last) = edges.len().checked_sub(1).filter(|last| *last >= first) {
            edges[first].is_tip[0] = true;
            edges[last].is_tip[1] = true;
        }
    }
    let Some(origin) = edges.first().map(|edge| edge.ends[0]) else { return Ok(true) };

    let tree = BoxTree::new(
        edges.iter().zip(0..).map(|(edge, index)| (bounds(edge.ends, origin), index)).collect(),
    );
    for (index, edge) in edges.iter().enumerate() {
        let mut pairs = 0;
        let mut is_simple = true;
        tree.search(&bounds(edge.ends, origin), |other| {
            let other = other as usize;
            pairs += 1;
            is_simple &= other <= index || are_compatible(edge, &edges[other], other == index + 1);
        });
        meter.spend(BOX_STEPS + pairs * PAIR_STEPS)?;
        if !is_simple {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Whether two edges are apart, or share only an end at which they may meet.
fn are_compatible(first: &Edge, second: &Edge, are_consecutive: bool) -> bool {
    let has_inside =
        |edge: &Edge, point: &Coord| !edge.ends.contains(point) && is_on(edge.ends, *point);
    let sorted = |[a, b]: [Coord; 2]| if order(a, b).is_lt() { [a, b] } else { [b, a] };
    let meet_inside = cross(first.ends, second.ends)
        || second.ends.iter().any(|end| has_inside(first, end))
        || first.ends.iter().any(|end| has_inside(second, end))
        || sorted(first.ends) == sorted(second.ends);
    if meet_inside {
        return false;
    }

    let is_one_line = first.line == second.line;
    let may_meet = |i: usize, j: usize| {
        let are_tips = first.is_tip[i] && second.is_tip[j];
        match is_one_line {
            true => are_tips || are_consecutive && (i, j) == (1, 0),
            // A closed line has no boundary.
            false => are_tips && !first.is_closed && !second.is_closed,
        }
    };
    [(0, 0), (0, 1), (1, 0), (1, 1)]
        .into_iter()
        .all(|(i, j)| first.ends[i] != second.ends[j] || may_meet(i, j))
}
