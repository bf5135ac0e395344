//! The curve at a distance from a path, and the detail of the path that the curve does not need.
//!
//! The raw offset curve (Chen and McMains, 2005) follows each edge on its right, goes round each
//! left turn, and goes by way of the vertex at each right turn. The curve crosses itself, but it
//! winds around exactly the points of the buffer.

use super::surface::{Surface, Vector};
use crate::Result;
use crate::construct::Meter;
use crate::construct::circle::{CIRCLE_EDGES, sine_and_cosine};
use geo_types::Coord;
use std::f64::consts::{PI, TAU};

/// The share of the radius by which dropping vertices may move the buffer.
const SIMPLIFYING_SHARE: f64 = 0.001;

/// The share of the radius by which bridging bays may move the buffer outwards.
const BRIDGING_SHARE: f64 = 0.0025;

/// The share of the radius by which an edge may stray from the curve on the sphere.
/// [`CIRCLE_EDGES`] edges stay just within it.
const TRACING_SHARE: f64 = 0.0015;

/// The least tolerance on the sphere: 0.01 mm. The rounding of a longitude is 3 nm.
const SPHERE_TOLERANCE_MIN: f64 = 1.5e-12;

/// The points that Douglas and Peucker's algorithm gets at once, which bounds its quadratic case.
const SIMPLIFIED_AT_ONCE: usize = 512;

/// A turn that is this close to a half turn counts as one to the left.
const REVERSAL: f64 = 1e-6;

/// The share of an edge that a mitre may cut off at each end.
const MITRE_SHARE_MAX: f64 = 0.4;

/// Draws outlines at one distance.
#[derive(Clone, Copy)]
pub(super) struct Pen {
    pub surface: Surface,
    pub radius: f64,
    /// The factor by which all errors may be larger than their shares say.
    pub coarseness: f64,
}

impl Pen {
    /// The distance that stands for an error of this share of the radius.
    pub fn tolerance(self, share: f64) -> f64 {
        self.share(share * self.coarseness)
    }

    /// A share of the radius. Beyond a hemisphere, the radius is that of the part left out.
    pub fn share(self, share: f64) -> f64 {
        match self.surface {
            Surface::Plane => self.radius * share,
            Surface::Sphere => {
                (self.radius.min(PI - self.radius) * share).max(SPHERE_TOLERANCE_MIN)
            }
        }
    }

    /// Drops vertices that are almost on the edge that replaces them, by Douglas and Peucker's
    /// algorithm.
    pub fn simplified(self, path: &[Vector], meter: &mut Meter) -> Result<Vec<Vector>> {
        let tolerance = self.tolerance(SIMPLIFYING_SHARE);
        let mut kept = vec![path[0]];
        let mut first = 0;
        let mut lasts = vec![];
        while first + 1 < path.len() {
            let last = lasts.pop().unwrap_or((first + SIMPLIFIED_AT_ONCE).min(path.len() - 1));
            meter.spend(8 * (last - first))?;
            let distances =
                (first + 1..last).map(|i| (distance_squared(path[i], path[first], path[last]), i));
            match distances.max_by(|one, other| one.0.total_cmp(&other.0)) {
                Some((distance, farthest)) if distance > tolerance * tolerance => {
                    lasts.extend([last, farthest])
                }
                _ => {
                    kept.push(path[last]);
                    first = last;
                }
            }
        }
        kept.dedup_by(|a, b| self.are_same(*a, *b));
        Ok(kept)
    }

    /// Bridges the bays on the right of a path that are too narrow for the buffer to enter, however
    /// deep they are. Across a gap of the width w, the buffer dips by only w² / 8r.
    pub fn bridged(self, path: impl Iterator<Item = Vector>) -> Vec<Vector> {
        let width_max = self.share((8.0 * BRIDGING_SHARE * self.coarseness).sqrt());
        let is_bay = |a: Vector, b: Vector, c: Vector| {
            let turn = || self.turn(b, self.surface.right(a, b), self.surface.right(b, c));
            (c - a).length() <= width_max && !self.are_same(a, c) && turn() < 0.0
        };

        let mut kept: Vec<Vector> = vec![];
        for vertex in path {
            while matches!(kept[..], [.., a, b] if is_bay(a, b, vertex)) {
                kept.pop();
            }
            kept.push(vertex);
        }
        kept
    }

    /// The raw offset curve of a cycle of vertices, as a closed ring. One vertex gives a circle.
    pub fn outline(self, cycle: &[Vector], meter: &mut Meter) -> Result<Vec<Coord>> {
        let Self { surface, radius, coarseness } = self;
        let mut cycle = cycle.to_vec();
        cycle.dedup_by(|a, b| self.are_same(*a, *b));
        while cycle.len() > 1 && self.are_same(cycle[0], cycle[cycle.len() - 1]) {
            cycle.pop();
        }

        let tolerance = self.tolerance(TRACING_SHARE);
        let mut points = vec![];
        let mut trace = |curve: &dyn Fn(f64) -> Vector, edges: usize| {
            meter.spend(100 * edges)?;
            let share = |edge: usize| edge as f64 / edges as f64;
            (0..edges).try_for_each(|i| {
                surface.trace(curve, [share(i), share(i + 1)], tolerance, &mut points, meter)
            })
        };
        if let [centre] = cycle[..] {
            let start = surface.any_direction(centre);
            trace(&self.arc(centre, [start, start], TAU), CIRCLE_EDGES)?;
        } else {
            let corner = |index: usize| [0, 1, 2].map(|ahead| cycle[(index + ahead) % cycle.len()]);
            let mut mitre_before = self.mitre(corner(cycle.len() - 1));
            for index in 0..cycle.len() {
                let [a, b, c] = corner(index);
                let (before, after) = (surface.right(a, b), surface.right(b, c));
                let mitre = self.mitre([a, b, c]);
                let [head, tail] =
                    [mitre_before, mitre].map(|cut| cut.map_or(0.0, |cut| cut / (b - a).length()));
                let along = |share: f64| surface.between(a, b, head + share * (1.0 - head - tail));
                trace(&|share| surface.moved(along(share), before, radius), 1)?;
                mitre_before = mitre;
                if mitre.is_some() {
                    continue;
                }

                let turn = self.turn(b, before, after);
                if turn > 0.0 || self.is_gentle(-turn, (b - a).length().min((c - b).length())) {
                    let edges = (turn.abs() / TAU * CIRCLE_EDGES as f64 / coarseness.sqrt() - 1e-9)
                        .ceil()
                        .max(1.0);
                    trace(&self.arc(b, [before, after], turn), edges as usize)?;
                } else {
                    trace(&|share| surface.moved(b, before, radius * (1.0 - share)), 1)?;
                    trace(&|share| surface.moved(b, after, radius * share), 1)?;
                }
            }
        }
        points.insert(0, points[points.len() - 1]);
        Ok(points)
    }

    /// The arc around `centre` between two directions, which are `angle` apart.
    fn arc(self, centre: Vector, [from, to]: [Vector; 2], angle: f64) -> impl Fn(f64) -> Vector {
        let ahead = self.surface.up(centre).cross(from);
        move |share| {
            let (sine, cosine) = sine_and_cosine(angle * share);
            let direction = if share == 1.0 { to } else { from * cosine + ahead * sine };
            self.surface.moved(centre, direction, self.radius)
        }
    }

    /// How far before and after a gentle right turn on the sphere the curves of its two edges meet.
    /// The outline is cut there. It would otherwise run back and forth, and the errors of tracing
    /// would make loops of that, which cancel other parts of the buffer.
    fn mitre(self, [a, b, c]: [Vector; 3]) -> Option<f64> {
        if self.surface == Surface::Plane {
            return None;
        }
        let angle = -self.turn(b, self.surface.right(a, b), self.surface.right(b, c));
        if angle <= 0.0 || angle >= 1.0 {
            return None;
        }
        let sine = libm::tan(self.radius) * libm::tan(angle / 2.0);
        let shorter_edge = (b - a).length().min((c - b).length());
        (0.0..=shorter_edge * MITRE_SHARE_MAX).contains(&sine).then(|| libm::asin(sine))
    }

    /// Whether the curve can skip the vertex of a right turn, because both edges cover the corner
    /// that it then cuts off.
    fn is_gentle(self, angle: f64, shorter_edge: f64) -> bool {
        let reach = match self.surface {
            Surface::Plane => self.radius,
            Surface::Sphere => libm::tan(self.radius),
        };
        angle < SIMPLIFYING_SHARE || angle < 1.0 && reach * angle <= shorter_edge / 2.0
    }

    fn turn(self, at: Vector, from: Vector, to: Vector) -> f64 {
        let turn = self.surface.turn(at, from, to);
        if turn < REVERSAL - PI { turn + TAU } else { turn }
    }

    fn are_same(self, a: Vector, b: Vector) -> bool {
        (a - b).length() <= self.tolerance(SIMPLIFYING_SHARE) / 100.0
    }
}

/// The square of the distance in space from a point to the straight edge from `a` to `b`.
fn distance_squared(point: Vector, a: Vector, b: Vector) -> f64 {
    let (edge, offset) = (b - a, point - a);
    let share = if a == b {
        0.0
    } else {
        (offset.dot(edge) / edge.dot(edge).max(f64::MIN_POSITIVE)).clamp(0.0, 1.0)
    };
    let gap = offset - edge * share;
    gap.dot(gap)
}
