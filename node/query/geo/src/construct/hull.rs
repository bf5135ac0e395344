//! Convex and concave hulls. Both return the corners counterclockwise, without repeating the first.

use super::exact::{clean, cross, determinant, dot, is_on, side};
use super::{Meter, Parts};
use crate::Result;
use geo_types::Coord;

/// A concave hull keeps edges that are shorter than this share of the diagonal of the envelope.
const EDGE_SHARE_MIN: f64 = 0.1;

/// Points and edges that a concave hull may look at in all. A geometry of a million points gets 50
/// attempts.
const LOOKS_MAX: usize = 100_000_000;

/// Andrew's monotone chain, on distinct points in their order.
pub(super) fn convex(vertices: &[Coord], meter: &mut Meter) -> Result<Vec<Coord>> {
    fn chain<'a>(points: impl Iterator<Item = &'a Coord>) -> Vec<Coord> {
        let mut corners: Vec<Coord> = vec![];
        for &point in points {
            while matches!(corners[..], [.., a, b] if side(a, b, point).is_le()) {
                corners.pop();
            }
            corners.push(point);
        }
        corners.pop();
        corners
    }

    if vertices.len() < 3 {
        return Ok(vertices.to_vec());
    }
    meter.spend(40 * vertices.len())?;
    let mut corners = chain(vertices.iter());
    corners.extend(chain(vertices.iter().rev()));
    Ok(corners)
}

/// The characteristic shape of Duckham and others (2008): from the convex hull, the Delaunay
/// triangle behind the longest edge is taken away, again and again. A triangle stays if the hull
/// would touch itself, or would lose a part of the geometry.
pub(super) fn concave(parts: &Parts, meter: &mut Meter) -> Result<Vec<Coord>> {
    let vertices = parts.vertices(meter)?;
    let corners = convex(&vertices, meter)?;
    if corners.len() < 3 {
        return Ok(corners);
    }
    let width = vertices[vertices.len() - 1].x - vertices[0].x;
    let ys = || corners.iter().map(|corner| corner.y);
    let height = ys().fold(f64::MIN, f64::max) - ys().fold(f64::MAX, f64::min);
    let length_squared_min = (width * width + height * height) * EDGE_SHARE_MIN * EDGE_SHARE_MIN;

    meter.hold(vertices.len() * (2 * size_of::<Coord>() + size_of::<HullEdge>()))?;
    let ends = corners.iter().zip(corners.iter().cycle().skip(1));
    let mut hull = Vec::from_iter(ends.map(|(a, b)| HullEdge { ends: [*a, *b], is_final: false }));
    let looks = vertices.len() + parts.paths().map(<[Coord]>::len).sum::<usize>();
    for _ in 0..LOOKS_MAX / looks {
        let open = (0..hull.len())
            .filter(|&i| !hull[i].is_final && hull[i].length_squared() > length_squared_min);
        let Some(index) =
            open.max_by(|&i, &j| hull[i].length_squared().total_cmp(&hull[j].length_squared()))
        else {
            break;
        };
        meter.spend(15 * (looks + hull.len()))?;

        let [a, b] = hull[index].ends;
        match apex([a, b], &vertices).filter(|apex| can_lose([a, *apex, b], &hull, parts)) {
            Some(apex) => {
                hull[index].ends = [a, apex];
                hull.insert(index + 1, HullEdge { ends: [apex, b], is_final: false });
            }
            None => hull[index].is_final = true,
        }
    }
    Ok(hull.iter().map(|edge| edge.ends[0]).collect())
}

struct HullEdge {
    ends: [Coord; 2],
    is_final: bool,
}

impl HullEdge {
    fn length_squared(&self) -> f64 {
        let step = self.ends[1] - self.ends[0];
        dot(step, step)
    }
}

/// A vertex on the edge, or else the vertex to its left that sees it at the widest angle. Their
/// triangle has no other vertex.
fn apex([a, b]: [Coord; 2], vertices: &[Coord]) -> Option<Coord> {
    let others = || vertices.iter().copied().filter(|point| *point != a && *point != b);
    let cotangent =
        |point: Coord| dot(a - point, b - point) / determinant(a - point, b - point).abs();
    let behind = others().filter(|point| side(a, b, *point).is_gt() || is_on([a, b], *point));
    let (_, widest) = behind
        .map(|point| (cotangent(point), point))
        .min_by(|one, other| one.0.total_cmp(&other.0))?;
    if is_on([a, b], widest) {
        return Some(widest);
    }

    // The angles are rounded, so they may have hidden a vertex.
    let is_inside = |point: Coord| {
        [[a, b], [b, widest], [widest, a]].iter().all(|[p, q]| side(*p, *q, point).is_ge())
    };
    others().all(|point| point == widest || !is_inside(point)).then_some(widest)
}

/// Whether the hull can go from `a` to `b` by way of `apex`.
fn can_lose([a, apex, b]: [Coord; 3], hull: &[HullEdge], parts: &Parts) -> bool {
    if is_on([a, b], apex) {
        return true;
    }
    let is_crossed = |edge: [Coord; 2]| cross([a, apex], edge) || cross([apex, b], edge);
    let mut edges =
        parts.paths().flat_map(|path| path.windows(2)).map(|edge| [clean(edge[0]), clean(edge[1])]);
    !hull.iter().any(|edge| is_on(edge.ends, apex) || is_crossed(edge.ends))
        && !edges.any(|edge| is_crossed(edge) || is_on(edge, a) && is_on(edge, b))
}
