//! Measures by brute force, in metres. They share no formula with the product.

use super::EARTH_RADIUS;
use geo::Coord;

/// The samples along an edge among which minima are sought.
const SAMPLES: u32 = 48;
/// The rounds that narrow the range around a minimum, each to 0.618 of its width.
const ROUNDS: usize = 72;
/// The steps into which an edge is cut for a sum.
const STEPS: u32 = 4000;

pub fn to_edge(point: Coord, edge: [Coord; 2]) -> f64 {
    least(|share| between(point, along(edge, share)))
}

pub fn between_edges(a: [Coord; 2], b: [Coord; 2]) -> f64 {
    least(|share| to_edge(along(a, share), b))
}

pub fn length(edge: [Coord; 2]) -> f64 {
    steps(edge).map(|[from, to]| between(from, to)).sum()
}

/// The signed area between an edge and a meridian, as a sum of thin strips along parallels.
pub fn area_to_meridian(edge: [Coord; 2], longitude: f64) -> f64 {
    let strip = |[from, to]: [Coord; 2]| {
        let middle = (from + to) / 2.0;
        (middle.x - longitude).to_radians()
            * libm::cos(middle.y.to_radians())
            * (to.y - from.y).to_radians()
    };
    steps(edge).map(strip).sum::<f64>() * EARTH_RADIUS * EARTH_RADIUS
}

/// The point that many metres along a great circle, which leaves at an angle in radians from the
/// north.
pub fn moved(start: Coord, azimuth: f64, metres: f64) -> Coord {
    let (sin_latitude, cos_latitude) = libm::sincos(start.y.to_radians());
    let (aside, up) = libm::sincos(metres / EARTH_RADIUS);
    let north = aside * libm::cos(azimuth);
    let east = aside * libm::sin(azimuth);

    let outward = up * cos_latitude - north * sin_latitude;
    let height = up * sin_latitude + north * cos_latitude;
    Coord {
        x: libm::remainder(start.x + libm::atan2(east, outward).to_degrees(), 360.0),
        y: libm::atan2(height, libm::hypot(outward, east)).to_degrees(),
    }
}

/// Vincenty's formula for a sphere.
fn between(a: Coord, b: Coord) -> f64 {
    let (sin_a, cos_a) = libm::sincos(a.y.to_radians());
    let (sin_b, cos_b) = libm::sincos(b.y.to_radians());
    let (sin_east, cos_east) = libm::sincos((b.x - a.x).to_radians());
    let sine = libm::hypot(cos_b * sin_east, cos_a * sin_b - sin_a * cos_b * cos_east);
    libm::atan2(sine, sin_a * sin_b + cos_a * cos_b * cos_east) * EARTH_RADIUS
}

fn along([from, to]: [Coord; 2], share: f64) -> Coord {
    from + (to - from) * share
}

fn steps(edge: [Coord; 2]) -> impl Iterator<Item = [Coord; 2]> {
    (0..STEPS)
        .map(move |step| [step, step + 1].map(|end| along(edge, f64::from(end) / f64::from(STEPS))))
}

/// The least value of a function from 0 to 1: a golden-section search around each sample that is
/// below its neighbours.
fn least(function: impl Fn(f64) -> f64) -> f64 {
    let share = |sample: u32| f64::from(sample) / f64::from(SAMPLES);
    let values = Vec::from_iter((0..=SAMPLES).map(|sample| function(share(sample))));
    let mut least = f64::INFINITY;
    for sample in 0..=SAMPLES {
        let neighbours = [sample.saturating_sub(1), SAMPLES.min(sample + 1)];
        let value = values[sample as usize];
        if neighbours.iter().all(|neighbour| value <= values[*neighbour as usize]) {
            least = least.min(value).min(narrowed(&function, neighbours.map(share)));
        }
    }
    least
}

fn narrowed(function: impl Fn(f64) -> f64, [mut near, mut far]: [f64; 2]) -> f64 {
    const GOLDEN_SHARE: f64 = 0.381_966_011_250_105;
    let mut best = near + (far - near) * GOLDEN_SHARE;
    let mut least = function(best);
    for _ in 0..ROUNDS {
        let next = best + (far - best) * GOLDEN_SHARE;
        let value = function(next);
        if value < least {
            (near, best, least) = (best, next, value);
        } else {
            (near, far) = (next, near);
        }
    }
    least
}
