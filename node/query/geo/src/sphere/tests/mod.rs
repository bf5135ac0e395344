//! Measures compared with known values, and the tree compared with all pairs of edges.

mod agreement;
mod oracle;

use super::EARTH_RADIUS;
use super::foot::angle_to_edge;
use super::outline::Outline;
use crate::budget::Steps;
use crate::{Budget, Error, Format, Geometry, Result, Unlimited};
use geo::{Coord, LineString, MultiPoint, Polygon};
use rand::prelude::*;
use std::cell::Cell;
use std::f64::consts::{PI, TAU};

/// The metres in a degree of a great circle.
pub const DEGREE: f64 = EARTH_RADIUS * PI / 180.0;
const WORLD: f64 = 4.0 * PI * EARTH_RADIUS * EARTH_RADIUS;

pub fn wkt(text: &str) -> Geometry {
    Geometry::read(text, Format::Wkt.datatype(), &Unlimited).unwrap()
}

/// A point, a line, a polygon or a collection, often near a pole or the antimeridian, with long
/// edges, or with longitudes up to 360.
pub fn random_geometry(random: &mut StdRng) -> Geometry {
    let mut members =
        Vec::from_iter((0..*[1, 1, 1, 2, 5].choose(random).unwrap()).map(|_| random_shape(random)));
    wkt("").with_shape(if members.len() == 1 {
        members.remove(0)
    } else {
        geo::Geometry::GeometryCollection(members.into())
    })
}

fn random_shape(random: &mut StdRng) -> geo::Geometry {
    let x = [random.random_range(-180.0..180.0), 180.0, 0.0][random.random_range(0..3)];
    let y = [random.random_range(-90.0..90.0), random.random_range(-90.0..90.0), 89.0, -89.0]
        [random.random_range(0..4)];
    let size = *[0.001, 0.7, 10.0, 60.0, 400.0].choose(random).unwrap();
    let (is_snapped, west) =
        (random.random_bool(0.2), *[-180.0, -180.0, 0.0, -900.0].choose(random).unwrap());
    let count = *[1, 2, 3, 5, 40].choose(random).unwrap();

    let points = Vec::from_iter((0..count).map(|_| {
        let x = f64::rem_euclid(x + random.random_range(-size..size) - west, 360.0) + west;
        let y = f64::clamp(y + random.random_range(-size..size) / 2.0, -90.0, 90.0);
        if is_snapped {
            Coord { x: (x / 90.0).round() * 90.0, y: (y / 30.0).round() * 30.0 }
        } else {
            Coord { x, y }
        }
    }));
    match (count, random.random_range(0..5)) {
        (1, _) => geo::Point(points[0]).into(),
        (_, 0) => MultiPoint::from(points).into(),
        (2, _) | (_, 1) => LineString(points).into(),
        _ => Polygon::new(LineString(points), Vec::new()).into(),
    }
}

#[track_caller]
fn assert_close(found: f64, expected: f64, what: &str) {
    assert!((found - expected).abs() <= expected * 1e-11, "{what}: {found}, not {expected}");
}

#[test]
fn distances_have_known_values() {
    let cap = "POLYGON((0 80, 360 80, 360 90, 0 90, 0 80))";
    let wide = "POLYGON((170 -10, -170 -10, -170 10, 170 10, 170 -10))";
    let dateline = "POLYGON((170 -10, 190 -10, 190 10, 170 10, 170 -10))";
    let arctic = "POLYGON((-180 60, 180 60, 180 90, -180 90, -180 60))";
    for (a, b, degrees) in [
        ("POINT(0 0)", "POINT(0.000000001 0)", 1e-9),
        ("POINT(10 20)", "POINT(-170 -20)", 180.0),
        ("POINT(0 0)", "POINT(179.9999999 0)", 179.999_999_9),
        ("POINT(179.5 0)", "POINT(-179.5 0)", 1.0),
        ("POINT(-180 5)", "POINT(180 5)", 0.0),
        ("POINT(12 90)", "POINT(-99 90)", 0.0),
        ("POINT(350 0)", "POINT(-11 0)", 1.0),
        ("POINT(0 3)", "LINESTRING(170 0, -170 0)", 3.0),
        ("POINT(180 0)", "LINESTRING(170 0, -170 0)", 10.0),
        ("POINT(90 89)", "LINESTRING(0 80, 180 80)", 9.0),
        ("POINT(7 90)", "LINESTRING(-180 80, 180 80)", 10.0),
        ("POINT(90 0)", "LINESTRING(0 -80, 0 80)", 90.0),
        ("POINT(-180 0.1)", "LINESTRING(180 -7, 180 9)", 0.0),
        ("LINESTRING(0 80, 10 90)", "LINESTRING(100 90, 120 70)", 0.0),
        ("LINESTRING(-170 50, 170 50)", "LINESTRING(-100 50.5, 100 50.5)", 0.5),
        ("POINT(90 2)", "LINESTRING(0 0, 180 0)", 2.0),
        ("POINT(10 2)", "LINESTRING(-180 0, 180 0)", 2.0),
        ("LINESTRING(5 0, 5 10)", "LINESTRING(5 20, 5 30)", 10.0),
        ("LINESTRING(170 0, -170 0)", "LINESTRING(179 -5, 179 5)", 9.0),
        ("LINESTRING(170 0, 190 0)", "LINESTRING(-179 -5, -179 5)", 0.0),
        ("POINT(0 90)", cap, 0.0),
        ("LINESTRING(-3 86, -50 87)", cap, 0.0),
        ("POINT(90 70)", cap, 10.0),
        ("POINT(0 -90)", cap, 170.0),
        ("POINT(0 0)", wide, 0.0),
        ("POINT(180 0)", wide, 10.0),
        ("POINT(-175 0)", dateline, 0.0),
        ("POINT(-165 0)", dateline, 5.0),
        ("POINT(-352 5)", "POLYGON((0 0, 10 0, 10 10, 0 10, 0 0))", 0.0),
        ("POINT(20 50)", arctic, 10.0),
        ("POINT(380 70)", arctic, 0.0),
        ("LINESTRING(20 40, 30 55)", arctic, 5.0),
        (
            "POINT(5 0)",
            "POLYGON((-9 -9, 9 -9, 9 9, -9 9, -9 -9), (-6 -6, 6 -6, 6 6, -6 6, -6 -6))",
            1.0,
        ),
    ] {
        let metres = wkt(a).distance(&wkt(b), &Unlimited).unwrap();
        assert_close(metres, degrees * DEGREE, &format!("{a} to {b}"));
    }

    let by_pyproj =
        wkt("POINT(-0.1276 51.5072)").distance(&wkt("POINT(151.2093 -33.8688)"), &Unlimited);
    assert_close(by_pyproj.unwrap(), 16_993_955.738_854_93, "London to Sydney");
}

#[test]
fn areas_and_perimeters_have_known_values() {
    let band = WORLD / 2.0;
    // The slanted edge of the triangle is the elliptic integral of the second kind, times the root
    // of 2, for the parameter 1/2.
    let slanted = 2_f64.sqrt() * 1.350_643_881_047_675_5 * EARTH_RADIUS;
    for (ring, area, perimeter) in [
        ("-180 -90, 180 -90, 180 90, -180 90, -180 -90", WORLD, 0.0),
        ("-180 -30, 180 -30, 180 30, -180 30, -180 -30", band, 360.0 * 3_f64.sqrt() * DEGREE),
        ("-135 -90, 135 -90, 135 90, -135 90, -135 -90", WORLD * 0.75, 360.0 * DEGREE),
        (
            "170 0, -170 0, -170 60, 170 60, 170 0",
            band * 340.0 / 360.0 * 0.75_f64.sqrt(),
            630.0 * DEGREE,
        ),
        (
            "170 0, 190 0, 190 60, 170 60, 170 0",
            band * 20.0 / 360.0 * 0.75_f64.sqrt(),
            150.0 * DEGREE,
        ),
        ("0 0, 90 0, 90 90, 0 90, 0 0", WORLD / 8.0, 270.0 * DEGREE),
        ("0 0, 90 0, 0 90, 0 0", EARTH_RADIUS * EARTH_RADIUS, 180.0 * DEGREE + slanted),
        ("0 0, 1e-9 0, 1e-9 1e-9, 0 1e-9, 0 0", 1e-18 * DEGREE * DEGREE, 4e-9 * DEGREE),
        ("-135 0, 0 0, 135 0, 135 90, -135 90, -135 0", WORLD * 0.375, 450.0 * DEGREE),
    ] {
        for ring in [ring.to_owned(), Vec::from_iter(ring.rsplit(',')).join(",")] {
            let polygon = wkt(&format!("POLYGON(({ring}))"));
            assert_close(polygon.area(&Unlimited).unwrap(), area, &ring);
            assert_close(polygon.perimeter(&Unlimited).unwrap(), perimeter, &ring);
        }
    }

    let side = 1.0 / f64::from(1 << 30);
    let tiny = wkt(&format!(
        "POLYGON((100 60, {0} 60, {0} {1}, 100 {1}, 100 60))",
        100.0 + side,
        60.0 + side
    ));
    assert!((tiny.area(&Unlimited).unwrap() / (side * DEGREE).powi(2) - 0.5).abs() < 1e-10);

    let mixed = wkt("GEOMETRYCOLLECTION(POLYGON((-180 -90, 180 -90, 180 90, -180 90, -180 -90), \
                     (0 0, 90 0, 90 90, 0 90, 0 0)), LINESTRING(175 0, -175 0), POINT(1 1))");
    assert_close(mixed.area(&Unlimited).unwrap(), WORLD * 0.875, "area");
    assert_close(mixed.perimeter(&Unlimited).unwrap(), 270.0 * DEGREE, "perimeter");
    assert_close(mixed.length(&Unlimited).unwrap(), 620.0 * DEGREE, "length");
}

#[test]
fn only_longitudes_and_latitudes_are_measured() {
    let origin = wkt("POINT(0 0)");
    for (text, reason) in [("POINT(0 91)", "latitude 91"), ("<urn:grid> POINT(0 0)", "urn:grid")] {
        let geometry = wkt(text);
        for result in [
            geometry.distance(&origin, &Unlimited),
            geometry.area(&Unlimited),
            geometry.length(&Unlimited),
        ] {
            assert!(
                matches!(&result, Err(Error::Unsupported(message)) if message.contains(reason)),
                "{result:?}"
            );
        }
        assert_eq!(geometry.distance(&wkt(""), &Unlimited), Err(Error::Undefined));
        assert_eq!(geometry.windows_within(1.0, 16), None);
    }
}

#[test]
fn longitudes_may_span_four_turns() {
    let origin = wkt("POINT(0 0)");
    let longest = wkt("LINESTRING(-720 60, 720 60)");
    assert_close(longest.length(&Unlimited).unwrap(), 720.0 * DEGREE, "length");
    assert_close(longest.distance(&origin, &Unlimited).unwrap(), 60.0 * DEGREE, "distance");

    for line in ["LINESTRING(-720 60, 721 60)", "LINESTRING(-1e308 60, 1e308 60)"].map(wkt) {
        let buffer = line.metric_buffer(1.0, &Unlimited).map(|buffer| buffer.points() as f64);
        for result in [
            origin.distance(&line, &Unlimited),
            line.area(&Unlimited),
            line.length(&Unlimited),
            buffer,
        ] {
            assert!(
                matches!(&result, Err(Error::TooLarge(message)) if message.contains("1440")),
                "{result:?}"
            );
        }
        assert_eq!(line.windows_within(1.0, 16), None);
        assert!(origin.windows_within(1.0, 16).unwrap()[0].meets(&line.index_bounds().unwrap()));
    }

    let far = [
        "LINESTRING(1e308 0, 1e308 9)",
        "LINESTRING(-1e308 0, -1e308 9)",
        "LINESTRING(1e17 0, 1e17 9)",
    ]
    .map(wkt);
    for (a, b) in far.iter().zip(far.iter().cycle().skip(1)) {
        assert!(a.distance(b, &Unlimited).is_ok_and(|metres| metres <= 180.0 * DEGREE));
    }
}

/// The least angle from any end of one outline to any edge of another one. Ends of edges are not
/// measured to single points.
fn from_all_ends(a: &Outline, b: &Outline) -> f64 {
    let mut least = f64::INFINITY;
    for ours in a.edges(a.root()) {
        for theirs in b.edges(b.root()).filter(|theirs| ours.is_point() || !theirs.is_point()) {
            for end in ours.ends {
                least = least.min(angle_to_edge(end, theirs, &Unlimited).unwrap());
            }
        }
    }
    least
}

#[test]
fn the_tree_finds_the_least_of_all_pairs() {
    let random = &mut StdRng::seed_from_u64(1);
    let mut apart = 0;
    for _ in 0..beam_env::sim::amount(600, 20_000) {
        let (a, b) = (random_geometry(random), random_geometry(random));
        let metres = a.distance(&b, &Unlimited).unwrap();
        assert_eq!(Ok(metres), b.distance(&a, &Unlimited), "{:?} {:?}", a.shape(), b.shape());
        assert!((0.0..=180.0 * DEGREE + 1e-6).contains(&metres));

        if metres > 0.0 && a.points() + b.points() > 2 {
            let (a, b) = (a.outline(&Unlimited).unwrap(), b.outline(&Unlimited).unwrap());
            assert_eq!(metres, from_all_ends(a, b).min(from_all_ends(b, a)) * EARTH_RADIUS);
            apart += 1;
        }
    }
    assert!(apart > 200, "{apart}");
}

#[test]
fn large_borders_take_few_steps_and_can_be_stopped() {
    const POINTS: usize = 30_000;
    let circle = |radius: f64| {
        let angles = (0..POINTS).map(|n| n as f64 * TAU / POINTS as f64);
        LineString::from_iter(angles.map(|angle| (radius * angle.cos(), radius * angle.sin())))
    };
    let country = wkt("").with_shape(Polygon::new(circle(10.0), Vec::new()).into());
    let around = wkt("").with_shape(circle(10.1).into());

    assert_eq!(country.area(&Steps::at_most(POINTS)), Err(Error::Stopped));
    assert_eq!(
        country.distance(&wkt("POINT(30 0)"), &Steps::at_most(POINTS * 400)),
        Err(Error::Stopped)
    );
    assert!(
        country
            .distance(&around, &Steps::at_most(POINTS * 20_000))
            .is_ok_and(|metres| metres > 0.09 * DEGREE)
    );
    for point in ["POINT(30 1)", "POINT(3 -50)", "POINT(7.1 7.1)"] {
        assert!(
            country.distance(&wkt(point), &Steps::at_most(30_000)).is_ok_and(|metres| metres > 0.0),
            "{point}"
        );
    }
    let long_edge = wkt("LINESTRING(-150 10.1, 150 10.1)");
    assert_close(
        country.distance(&long_edge, &Steps::at_most(300_000)).unwrap(),
        0.1 * DEGREE,
        "to a long edge",
    );
}

#[test]
fn long_edges_take_bounded_memory_and_work() {
    const POINTS: usize = 20_000;
    struct Bytes(Cell<usize>);
    impl Budget for Bytes {
        fn reserve(&self, bytes: usize) -> Result<()> {
            self.0.set(self.0.get().checked_sub(bytes).ok_or(Error::Stopped)?);
            Ok(())
        }

        fn work(&self, _: usize) -> Result<()> {
            Ok(())
        }
    }

    let corner = |n: usize| ([-150.0, 150.0][n % 2], n as f64 * 60.0 / POINTS as f64);
    let zigzag = wkt("").with_shape(LineString::from_iter((0..POINTS).map(corner)).into());
    let point = wkt("POINT(0.5 30)");

    assert!(
        zigzag
            .distance(&point, &Bytes(Cell::new(zigzag.bytes())))
            .is_ok_and(|metres| metres < 0.003 * DEGREE)
    );
    assert_eq!(zigzag.distance(&point, &Steps::at_most(POINTS * 10)), Err(Error::Stopped));
    assert!(zigzag.distance(&point, &Steps::at_most(POINTS * 3000)).is_ok());
    assert_eq!(zigzag.length(&Steps::at_most(POINTS * 1000)), Err(Error::Stopped));
    assert!(matches!(zigzag.metric_buffer(1.0, &Unlimited), Err(Error::TooLarge(_))));

    // The distance is nearly the same all along these edges.
    let (edge, beside) =
        (wkt("LINESTRING(-170 40, 170 41)"), wkt("LINESTRING(-170 40.00000001, 170 41.00000001)"));
    assert!(
        edge.distance(&beside, &Steps::at_most(30_000))
            .is_ok_and(|metres| (0.0011..0.0012).contains(&metres))
    );
}
