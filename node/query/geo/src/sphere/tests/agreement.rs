//! Relations, distances, areas, lengths and buffers take an edge for the same curve, on shapes from
//! metres to continents.

use super::{DEGREE, EARTH_RADIUS, oracle, wkt};
use crate::{Geometry, Relation, Unlimited};
use beam_env::sim::{amount, seeds};
use geo::{Coord, CoordsIter, LineString, Point, Polygon};
use rand::prelude::*;
use std::f64::consts::TAU;

/// The share of the radius by which the manual lets a buffer be off.
const BUFFER_SHARE: f64 = 0.005;
/// The metres by which the rounding of coordinates may move a point.
const ROUNDING: f64 = 1e-7;

/// A box within the map, from a metre to the whole world in size. It often reaches the antimeridian
/// or a pole.
#[derive(Clone, Copy)]
struct Region {
    centre: Coord,
    degrees: f64,
}

impl Region {
    fn random(random: &mut StdRng) -> Region {
        let x = *[random.random_range(-180.0..180.0), random.random_range(-90.0..90.0), 180.0]
            .choose(random)
            .unwrap();
        let y = *[random.random_range(-90.0..90.0), random.random_range(-60.0..60.0), 90.0]
            .choose(random)
            .unwrap();
        let degrees = *[1e-5, 1e-3, 0.1, 3.0, 30.0, 90.0, 360.0].choose(random).unwrap();
        Region { centre: Coord { x, y: if random.random() { y } else { -y } }, degrees }
    }

    fn point(self, random: &mut StdRng) -> Coord {
        let mut near = |centre: f64, limit: f64| {
            random.random_range(
                (centre - self.degrees).max(-limit)..(centre + self.degrees).min(limit),
            )
        };
        Coord { x: near(self.centre.x, 180.0), y: near(self.centre.y, 90.0) }
    }

    fn line(self, points: usize, random: &mut StdRng) -> Geometry {
        geometry(LineString::from_iter((0..points).map(|_| self.point(random))))
    }

    /// A box, or a star that does not cross itself.
    fn polygon(self, random: &mut StdRng) -> Geometry {
        let (a, b) = (self.point(random), self.point(random));
        if random.random_bool(0.3) {
            return geometry(geo::Rect::new(a, b));
        }
        let corners = *[4, 7, 30].choose(random).unwrap();
        let ring = (0..corners).map(|corner| {
            let (sin, cos) = libm::sincos(TAU * f64::from(corner) / f64::from(corners));
            let reach = random.random_range(0.1..0.5);
            Coord {
                x: a.x + (b.x - a.x) * (0.5 + reach * cos),
                y: a.y + (b.y - a.y) * (0.5 + reach * sin),
            }
        });
        geometry(Polygon::new(ring.collect(), vec![]))
    }

    fn line_or_polygon(self, random: &mut StdRng) -> Geometry {
        if random.random() {
            self.line(random.random_range(2..5), random)
        } else {
            self.polygon(random)
        }
    }
}

fn geometry(shape: impl Into<geo::Geometry>) -> Geometry {
    wkt("").with_shape(shape.into())
}

/// The edges of one line or ring.
fn edges(path: &Geometry) -> Vec<[Coord; 2]> {
    let points = Vec::from_iter(path.shape().coords_iter());
    points.windows(2).map(|edge| [edge[0], edge[1]]).collect()
}

fn on_an_edge(path: &Geometry, random: &mut StdRng) -> Coord {
    let [from, to] = *edges(path).choose(random).unwrap();
    from + (to - from) * random.random::<f64>()
}

fn distance(a: &Geometry, b: &Geometry) -> f64 {
    a.distance(b, &Unlimited).unwrap()
}

fn area(geometry: &Geometry) -> f64 {
    geometry.area(&Unlimited).unwrap()
}

fn length(geometry: &Geometry) -> f64 {
    geometry.length(&Unlimited).unwrap()
}

fn intersect(a: &Geometry, b: &Geometry) -> bool {
    Relation::SfIntersects.holds(a, b, &Unlimited).unwrap()
}

/// Runs a check in that many random regions, and in twenty times as many in a long run.
fn in_regions(count: usize, mut check: impl FnMut(Region, &mut StdRng)) {
    for seed in seeds(0..1) {
        let random = &mut StdRng::seed_from_u64(seed);
        (0..amount(count, 20 * count)).for_each(|_| check(Region::random(random), random));
    }
}

#[test]
fn the_distance_from_a_box_is_that_from_its_parallels() {
    let europe = wkt("POLYGON((-30 28,35 28,35 70,-30 70,-30 28))");
    let germany = wkt("POLYGON((5.9 47.3,15 47.3,15 55.1,5.9 55.1,5.9 47.3))");
    for (area, point, degrees) in [
        (&europe, "POINT(2 28.01)", 0.0),
        (&europe, "POINT(2 27.99)", 0.01),
        (&europe, "POINT(2 27.9999)", 0.0001),
        (&europe, "POINT(2 72.5)", 2.5),
        (&germany, "POINT(10.45 47.29)", 0.01),
        (&germany, "POINT(10.45 55.18)", 0.08),
    ] {
        let metres = distance(area, &wkt(point));
        assert!((metres - degrees * DEGREE).abs() < ROUNDING, "{point} is {metres} m away");
        assert_eq!(intersect(area, &wkt(point)), degrees == 0.0, "{point}");
    }
}

#[test]
fn the_area_of_a_box_grows_with_its_width() {
    for (east, million_km2) in [(85, 20.9), (100, 24.6), (180, 44.3)] {
        let found =
            area(&wkt(&format!("POLYGON((-{east} 0,{east} 0,{east} 10,-{east} 10,-{east} 0))")))
                / 1e12;
        assert!((found - million_km2).abs() < 0.05, "{found} million km² up to longitude {east}");
    }
}

#[test]
fn a_distance_is_zero_exactly_if_the_shapes_intersect() {
    let mut counts = [0; 2];
    in_regions(1500, |region, random| {
        let (a, b) = (region.line_or_polygon(random), region.line_or_polygon(random));
        let metres = distance(&a, &b);
        assert_eq!(metres, distance(&b, &a), "{:?} {:?}", a.shape(), b.shape());
        assert_eq!(metres == 0.0, intersect(&a, &b), "{metres} m: {:?} {:?}", a.shape(), b.shape());
        counts[usize::from(metres == 0.0)] += 1;
    });
    assert!(counts.iter().all(|count| *count > 300), "{counts:?}");
}

#[test]
fn the_distance_of_a_point_is_the_least_of_all_points_on_the_edges() {
    in_regions(600, |region, random| {
        let shape = region.line_or_polygon(random);
        let step = *[0.01, 10.0, 1e4, 1e6, 1e7, 1.99e7].choose(random).unwrap();
        let point = oracle::moved(on_an_edge(&shape, random), random.random_range(0.0..TAU), step);
        let metres = distance(&shape, &geometry(Point(point)));
        assert!(
            metres <= step + ROUNDING,
            "{point:?} is {metres} m from {:?}, not within {step}",
            shape.shape()
        );

        let to_edges = edges(&shape)
            .into_iter()
            .map(|edge| oracle::to_edge(point, edge))
            .fold(f64::INFINITY, f64::min);
        let expected = if intersect(&shape, &geometry(Point(point))) { 0.0 } else { to_edges };
        let is_close = (metres - expected).abs() <= expected * 1e-11 + ROUNDING;
        assert!(is_close, "{point:?} is {metres} m from {:?}, not {expected}", shape.shape());
    });
}

#[test]
fn the_distance_of_two_edges_is_the_least_of_all_pairs_of_their_points() {
    let mut apart = 0;
    in_regions(100, |region, random| {
        let other_region = if random.random() { region } else { Region::random(random) };
        let (a, b) = (region.line(2, random), other_region.line(2, random));
        if !intersect(&a, &b) {
            let metres = distance(&a, &b);
            let expected = oracle::between_edges(edges(&a)[0], edges(&b)[0]);
            let is_close = (metres - expected).abs() <= expected * 1e-11 + ROUNDING;
            assert!(is_close, "{:?} is {metres} m from {:?}, not {expected}", a.shape(), b.shape());
            apart += 1;
        }
    });
    assert!(apart > 50, "{apart}");
}

#[test]
fn areas_add_up_in_set_operations() {
    in_regions(300, |region, random| {
        let (a, b) = (region.polygon(random), region.polygon(random));
        let operations = [Geometry::intersection, Geometry::union, Geometry::difference];
        let [both, either, first] =
            operations.map(|operation| area(&operation(&a, &b, &Unlimited).unwrap()));
        let slack = either * 1e-12 + (length(&a) + length(&b)) * ROUNDING;
        let what = format!("{:?} {:?}", a.shape(), b.shape());

        assert!((both + either - area(&a) - area(&b)).abs() <= slack, "{what}");
        assert!((first + both - area(&a)).abs() <= slack, "{what}");
        assert!(both <= area(&a) + slack && area(&a) <= either + slack, "{what}");
        assert!(
            either <= area(&a.union(&b, &Unlimited).unwrap().envelope(&Unlimited).unwrap()) + slack,
            "{what}"
        );
    });
}

#[test]
fn points_on_edges_change_neither_lengths_nor_areas() {
    in_regions(500, |region, random| {
        let polygon = region.polygon(random);
        let ring = edges(&polygon)
            .into_iter()
            .flat_map(|[a, b]| [a, a + (b - a) * random.random::<f64>()]);
        let finer = geometry(Polygon::new(ring.collect(), vec![]));

        let metres = length(&polygon);
        assert!((length(&finer) - metres).abs() <= metres * 1e-9 + ROUNDING, "{:?}", finer.shape());
        let slack = area(&polygon) * 1e-12 + metres * ROUNDING;
        assert!((area(&finer) - area(&polygon)).abs() <= slack, "{:?}", finer.shape());
    });
}

#[test]
fn lengths_and_areas_are_the_sums_of_small_steps() {
    in_regions(60, |region, random| {
        let triangle =
            geometry(Polygon::new((0..3).map(|_| region.point(random)).collect(), vec![]));
        let edges = edges(&triangle);

        let metres: f64 = edges.iter().map(|edge| oracle::length(*edge)).sum();
        assert!(
            (length(&triangle) - metres).abs() <= metres * 1e-6 + ROUNDING,
            "{metres} m: {:?}",
            triangle.shape()
        );
        let expected = edges
            .iter()
            .map(|edge| oracle::area_to_meridian(*edge, edges[0][0].x))
            .sum::<f64>()
            .abs();
        let slack = metres * (metres * 1e-7 + ROUNDING);
        assert!(
            (area(&triangle) - expected).abs() <= slack,
            "{expected} m²: {:?}",
            triangle.shape()
        );
    });
}

#[test]
fn a_buffer_has_the_points_within_its_radius() {
    let mut counts = [0; 2];
    in_regions(60, |region, random| {
        let shape = region.line_or_polygon(random);
        let radius = (length(&shape) * libm::pow(10.0, random.random_range(-3.0..0.5)))
            .clamp(0.05, 3.0 * EARTH_RADIUS);
        let buffer = shape.metric_buffer(radius, &Unlimited).unwrap();
        for _ in 0..200 {
            let step = radius
                * [0.994, 1.006, 1.02, random.random_range(0.0..3.0)].choose(random).unwrap();
            let point =
                oracle::moved(on_an_edge(&shape, random), random.random_range(0.0..TAU), step);
            let share = distance(&shape, &geometry(Point(point))) / radius;
            let is_inside = intersect(&buffer, &geometry(Point(point)));
            let is_right = is_inside == (share < 1.0) || (share - 1.0).abs() <= BUFFER_SHARE;
            assert!(is_right, "{point:?} is at {share} of {radius} m from {:?}", shape.shape());
            counts[usize::from(is_inside)] += 1;
        }

        let outline = buffer
            .shape()
            .coords_iter()
            .filter(|point| point.x.abs() < 180.0 && point.y.abs() < 90.0);
        for point in outline.sample(random, 100) {
            let share = distance(&shape, &geometry(Point(point))) / radius;
            assert!(
                (share - 1.0).abs() <= BUFFER_SHARE,
                "{point:?} is at {share} of {radius} m from {:?}",
                shape.shape()
            );
        }
    });
    assert!(counts.iter().all(|count| *count > 500), "{counts:?}");
}

#[test]
fn a_negative_buffer_has_the_points_that_are_far_from_the_rings() {
    let mut counts = [0; 2];
    in_regions(40, |region, random| {
        let polygon = region.polygon(random);
        let rings = polygon.boundary(&Unlimited).unwrap();
        let radius = (area(&polygon) / length(&polygon) * random.random_range(0.02..1.0)).max(0.05);
        let buffer = polygon.metric_buffer(-radius, &Unlimited).unwrap();
        for _ in 0..200 {
            let step = radius * random.random_range(0.9..3.0);
            let point = geometry(Point(oracle::moved(
                on_an_edge(&polygon, random),
                random.random_range(0.0..TAU),
                step,
            )));
            let share =
                if intersect(&polygon, &point) { distance(&rings, &point) / radius } else { 0.0 };
            let is_inside = intersect(&buffer, &point);
            let is_right = is_inside == (share > 1.0) || (share - 1.0).abs() <= BUFFER_SHARE;
            assert!(
                is_right,
                "{:?} is at {share} of {radius} m in {:?}",
                point.shape(),
                polygon.shape()
            );
            counts[usize::from(is_inside)] += 1;
        }
    });
    assert!(counts.iter().all(|count| *count > 300), "{counts:?}");
}

#[test]
fn windows_meet_the_points_beside_long_edges() {
    in_regions(1000, |region, random| {
        let shape = region.line_or_polygon(random);
        let step = libm::pow(10.0, random.random_range(0.0..7.0));
        let point = geometry(Point(oracle::moved(
            on_an_edge(&shape, random),
            random.random_range(0.0..TAU),
            step,
        )));
        for (searching, stored) in [(&shape, &point), (&point, &shape)] {
            let bounds = stored.index_bounds().unwrap();
            let windows = searching.windows_within(distance(&shape, &point), 16).unwrap();
            assert!(
                windows.iter().any(|window| window.meets(&bounds)),
                "{:?} {:?}",
                shape.shape(),
                point.shape()
            );
        }
    });
}
