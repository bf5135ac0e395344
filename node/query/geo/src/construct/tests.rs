//! Cases with known answers, and laws on seeded shapes. `tests/clients/with_shapely.py` compares
//! with other libraries.

use crate::budget::Steps;
use crate::{Error, Format, Geometry, Result, Unlimited};
use geo::{Area, Coord, LineString, MultiLineString, Point, Polygon};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::f64::consts::TAU;

const SQUARE: &str = "POLYGON((0 0,4 0,4 4,0 4,0 0))";

fn wkt(text: &str) -> Geometry {
    Geometry::read(text, Format::Wkt.datatype(), &Unlimited).expect(text)
}

#[track_caller]
fn assert_is(result: Result<Geometry>, expected: &str) {
    let text = |geometry: Geometry| geometry.write(Format::Wkt, &Unlimited).unwrap();
    assert_eq!(text(result.unwrap()), text(wkt(expected)));
}

/// A polygon around 10 degrees east and 45 north, with bays of several sizes and four decimals.
fn border(points: usize, octaves: i32) -> Geometry {
    let vertex = |index: usize| {
        let angle = TAU * index as f64 / points as f64;
        let waves = (1..=octaves)
            .map(|octave| libm::sin(angle * 4_f64.powi(octave)) / 3.5_f64.powi(octave));
        let radius = 10.0 + 4.0 * waves.sum::<f64>();
        let round = |degrees: f64| (degrees * 1e4).round() / 1e4;
        Coord {
            x: round(10.0 + radius * libm::cos(angle)),
            y: round(45.0 + radius * libm::sin(angle)),
        }
    };
    wkt(SQUARE).with_shape(Polygon::new((0..points).map(vertex).collect(), vec![]).into())
}

#[test]
fn set_operations_keep_coordinates_and_parts_of_lower_dimension() {
    let square = wkt(SQUARE);
    let meet = |other: &str| square.intersection(&wkt(other), &Unlimited);
    assert_is(meet("POLYGON((4 1,6 1,6 3,4 3,4 1))"), "LINESTRING(4 1,4 3)");
    assert_is(meet("POLYGON((4 4,6 4,6 6,4 4))"), "POINT(4 4)");
    assert_is(meet("LINESTRING(3 2,1 1,-2 0)"), "LINESTRING(3 2,1 1,0 0.6666666666666666)");
    assert_is(meet("MULTIPOINT(1 1,4 2,5 5)"), "MULTIPOINT(1 1,4 2)");
    assert_is(meet("LINESTRING(7 7,8 8)"), "LINESTRING EMPTY");

    let notch = wkt("POLYGON((0 2,2 1,2 3,0 2))");
    assert_is(
        square.difference(&notch, &Unlimited),
        "POLYGON((0 0,4 0,4 4,0 4,0 2,0 0),(0 2,2 3,2 1,0 2))",
    );
    let park = "POLYGON((-83.6 34.1,-83.2 34.1,-83.2 34.5,-83.6 34.5,-83.6 34.1))";
    assert_is(wkt(park).union(&wkt(park), &Unlimited), park);
    assert_is(wkt(park).sym_difference(&wkt(park), &Unlimited), "POLYGON EMPTY");

    let elsewhere = "<urn:example:grid> POINT(1 2)";
    assert_is(wkt("POINT EMPTY").union(&wkt(elsewhere), &Unlimited), elsewhere);
    assert!(matches!(square.union(&wkt(elsewhere), &Unlimited), Err(Error::Unsupported(_))));
}

#[test]
fn degenerate_shapes_have_results() {
    let bow_tie = wkt("POLYGON((0 0,2 2,2 0,0 2,0 0))");
    assert_is(
        bow_tie.buffer(0.0, &Unlimited),
        "MULTIPOLYGON(((0 0,1 1,0 2,0 0)),((1 1,2 0,2 2,1 1)))",
    );
    assert_eq!(bow_tie.is_simple(&Unlimited), Ok(false));
    assert_is(wkt(SQUARE).buffer(-1.0, &Unlimited), "POLYGON((1 1,3 1,3 3,1 3,1 1))");
    assert_is(wkt(SQUARE).buffer(-2.0, &Unlimited), "POLYGON EMPTY");
    assert_is(wkt("POINT(1 2)").metric_buffer(0.0, &Unlimited), "POLYGON EMPTY");
    assert_is(
        wkt("POINT(1 2)").metric_buffer(3e7, &Unlimited),
        "POLYGON((-180 -90,180 -90,180 90,-180 90,-180 -90))",
    );
    assert_is(wkt("LINESTRING(0 1,5 1,3 1)").envelope(&Unlimited), "LINESTRING(0 1,5 1)");
    assert_is(wkt("POLYGON((0 0,2 0,4 0,0 0))").centroid(&Unlimited), "POINT(2 0)");

    let letter = "POLYGON((0 0,3 0,3 9,2 9,2 1,1 1,1 9,0 9,0 0))";
    assert_is(wkt(letter).concave_hull(&Unlimited), letter);
    assert!(matches!(wkt("POINT(1e200 0)").buffer(1.0, &Unlimited), Err(Error::TooLarge(_))));
    assert!(matches!(
        wkt("POINT(0 91)").metric_buffer(1.0, &Unlimited),
        Err(Error::Unsupported(_))
    ));
}

/// Rounded crossings lie almost on the edges that they came from, so each result is a hard argument
/// for the next operation.
#[test]
fn areas_add_up_when_results_are_combined_again() {
    let random = &mut StdRng::seed_from_u64(1);
    let area = |geometry: &Geometry| geometry.shape().signed_area();
    for _ in 0..40 {
        let mut scribble = || {
            let mut tenths = || f64::from(random.random_range(0..12)) / 10.0;
            let ring = LineString::from_iter((0..7).map(|_| (tenths(), 50.0 + tenths())));
            wkt(SQUARE)
                .with_shape(Polygon::new(ring, vec![]).into())
                .buffer(0.0, &Unlimited)
                .unwrap()
        };
        let mut shapes = vec![scribble(), scribble(), scribble()];
        for _ in 0..12 {
            let [a, b] = [0; 2].map(|_| &shapes[random.random_range(0..shapes.len())]);
            let operations = [
                Geometry::intersection,
                Geometry::union,
                Geometry::difference,
                Geometry::sym_difference,
            ];
            let results = operations.map(|operation| operation(a, b, &Unlimited).unwrap());
            let [both, either, first, one] = results.each_ref().map(area);
            for error in
                [both + either - area(a) - area(b), first + both - area(a), one + both - either]
            {
                assert!(error.abs() < 1e-11, "{error} for {:?} and {:?}", a.shape(), b.shape());
            }
            shapes.extend(results);
        }
    }
}

/// Each long edge has its side of the buffer deep inside of that of the opposite edge, where a loop
/// in it would leave a hole.
#[test]
fn the_buffer_of_a_thin_polygon_near_a_pole_has_no_holes() {
    let strip = wkt("POLYGON((6.3 -83.74,2.15 -84.09,52.83 -83.89,78.27 -83.83,90.45 \
                     -83.61,50.94 -83.64,10.32 -83.45,6.3 -83.74))");
    for kilometres in 230..270 {
        let buffer = strip.metric_buffer(f64::from(kilometres) * 1e3, &Unlimited).unwrap();
        let is_whole = matches!(
            buffer.shape(),
            geo::Geometry::Polygon(polygon)
                if polygon.interiors().is_empty()
        );
        assert!(is_whole, "{kilometres} km");
    }
}

/// Long borders are simplified, bridged and united in stretches; the distance does none of that.
#[test]
#[ignore = ".ci/long large"]
fn the_buffer_of_a_long_border_agrees_with_the_distance() {
    let random = &mut StdRng::seed_from_u64(1);
    let (rough, long) = (border(2000, 8), border(51_000, 3));
    let cases = [
        (&rough, 20e3, 0.005),
        (&rough, 400e3, 0.005),
        (&rough, 4500e3, 0.005),
        (&long, 1000.0, 0.02),
    ];
    for (country, metres, tolerance) in cases {
        let buffer = country.metric_buffer(metres, &Unlimited).unwrap();
        let outline = buffer.boundary(&Unlimited).unwrap();
        let vertices = Vec::from_iter(geo::CoordsIter::coords_iter(outline.shape()));
        let on_curve = Vec::from_iter(
            vertices.iter().filter(|vertex| vertex.x.abs() < 180.0 && vertex.y.abs() < 90.0),
        );
        for _ in 0..200 {
            let vertex =
                country.with_shape(Point(*on_curve[random.random_range(0..on_curve.len())]).into());
            let share = vertex.distance(country, &Unlimited).unwrap() / metres;
            assert!(
                (share - 1.0).abs() < tolerance,
                "{:?} is at {share} of {metres} m",
                vertex.shape()
            );
        }
    }
}

#[test]
fn work_is_limited_and_can_be_stopped() {
    let stripes = |line: fn(f64) -> Vec<(f64, f64)>| {
        wkt(SQUARE)
            .with_shape(MultiLineString::from_iter((0..1300).map(|i| line(f64::from(i)))).into())
    };
    let rows = stripes(|y| vec![(-1.0, y), (2000.0, y)]);
    let columns = stripes(|x| vec![(x, -1.0), (x, 2000.0)]);
    assert!(matches!(rows.union(&columns, &Unlimited), Err(Error::TooLarge(_))));
    assert_eq!(rows.union(&columns, &Steps::at_most(5_000_000)).err(), Some(Error::Stopped));
    assert_eq!(rows.buffer(1.0, &Steps::at_most(5_000_000)).err(), Some(Error::Stopped));
}
