//! The centre of mass in the plane.

use super::Parts;
use super::exact::{determinant, dot};
use geo_types::Coord;

/// The centre of the polygons. If they have no area, it is that of the lines and rings; without
/// length, that of the points.
pub(super) fn of(parts: &Parts) -> Option<Coord> {
    let mut area = Mass::default();
    for ring in &parts.rings {
        let origin = parts.rings[0].points[0];
        let apex = ring.points[0];
        for edge in ring.points.windows(2) {
            let weight = f64::from(ring.winding) * determinant(edge[0] - apex, edge[1] - apex);
            area.add((apex - origin) + (edge[0] - origin) + (edge[1] - origin), weight);
        }
    }
    if area.weight > 0.0 {
        let origin = parts.rings[0].points[0];
        let weight = 3.0 * area.weight;
        return Some((origin * weight + area.moment) / weight);
    }

    let mut length = Mass::default();
    for edge in parts.paths().flat_map(|path| path.windows(2)) {
        let step = edge[1] - edge[0];
        length.add((edge[0] + edge[1]) / 2.0, dot(step, step).sqrt());
    }
    length.centre().or_else(|| {
        let mut points = Mass::default();
        parts
            .points
            .iter()
            .chain(parts.paths().map(|path| &path[0]))
            .for_each(|point| points.add(*point, 1.0));
        points.centre()
    })
}

#[derive(Default)]
struct Mass {
    moment: Coord,
    weight: f64,
}

impl Mass {
    fn add(&mut self, point: Coord, weight: f64) {
        self.moment = self.moment + point * weight;
        self.weight += weight;
    }

    fn centre(&self) -> Option<Coord> {
        (self.weight > 0.0).then(|| self.moment / self.weight)
    }
}
