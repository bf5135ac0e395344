use super::walk::Walker;
use super::{Matrix, Pattern, Relation, relate};
use crate::budget::Steps;
use crate::edges::{Meter, Role};
use crate::{Error, Format, Geometry, Unlimited};
use geo::{Coord, Geometry as Shape, LineString, MapCoords, Polygon, Relate, Validation};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

fn read(text: &str) -> Geometry {
    Geometry::read(text, Format::Wkt.datatype(), &Unlimited).unwrap()
}

/// A line has two geometries, their matrix, and the relations that hold apart from `sfIntersects`.
const CASES: &str = "\
POINT(1 1) | MULTIPOINT(1 1,1 1) | 0FFFFFFF2 | sfEquals sfWithin sfContains ehEquals rcc8eq
POINT EMPTY | POLYGON EMPTY | FFFFFFFF2 | sfEquals sfDisjoint ehEquals ehDisjoint rcc8eq
LINESTRING EMPTY | SQUARE | FFFFFF212 | sfDisjoint ehDisjoint
POINT(1 1) | SQUARE | 0FFFFF212 | sfWithin ehInside
POINT(4 1) | SQUARE | F0FFFF212 | sfTouches ehMeet
POINT(5 1) | SQUARE | FF0FFF212 | sfDisjoint ehDisjoint
MULTIPOINT(1 1,5 5) | SQUARE | 0F0FFF212 | sfCrosses ehOverlap
SQUARE | LINESTRING(1 1,5 1) | 1020F1102 | sfCrosses ehOverlap
LINESTRING(0 0,2 2) | LINESTRING(0 2,2 0) | 0F1FF0102 | sfCrosses ehOverlap
LINESTRING(0 0,2 2) | LINESTRING(1 1,3 3) | 1010F0102 | sfOverlaps ehOverlap
MULTILINESTRING((0 0,1 1),(1 1,2 0)) | POINT(1 1) | 0F1FF0FF2 | sfContains ehContains
MULTILINESTRING((0 0,2 2),(1 1,1 5)) | LINESTRING(0 2,2 0) | FF10F0102 | sfTouches ehMeet
LINESTRING(0 0,3 1,3 0,0 2) | LINESTRING(0 0,3 1) | 101F00FF2 | sfContains ehCovers
SQUARE | POLYGON((4 4,4 2,4 0,0 0,0 4,4 4)) | 2FFF1FFF2 | sfEquals sfWithin sfContains ehEquals rcc8eq
SQUARE | POLYGON((5 0,6 0,6 1,5 0)) | FF2FF1212 | sfDisjoint ehDisjoint rcc8dc
SQUARE | POLYGON((4 1,6 0,6 1,4 1)) | FF2F01212 | sfTouches ehMeet rcc8ec
SQUARE | POLYGON((3 1,6 0,6 2,3 1)) | 212101212 | sfOverlaps ehOverlap rcc8po
SQUARE | POLYGON((0 0,2 0,2 1,0 0)) | 212F11FF2 | sfContains ehCovers rcc8tppi
POLYGON((0 0,2 0,2 1,0 0)) | SQUARE | 2FF11F212 | sfWithin ehCoveredBy rcc8tpp
SQUARE | POLYGON((1 1,2 1,2 2,1 1)) | 212FF1FF2 | sfContains ehContains rcc8ntppi
MULTIPOLYGON(EMPTY,((1 1,2 1,2 2,1 1))) | SQUARE | 2FF1FF212 | sfWithin ehInside rcc8ntpp
GEOMETRYCOLLECTION(POLYGON((0 0,4 0,4 4,0 0)),POLYGON((0 0,4 4,0 4,0 0))) | POINT(1 1) | 0F2FF1FF2 | sfContains ehContains
GEOMETRYCOLLECTION(POLYGON((1 1,4 0,2 3,1 1)),SQUARE,POINT(0 1)) | SQUARE | 2FFF1FFF2 | sfEquals sfWithin sfContains ehEquals rcc8eq
GEOMETRYCOLLECTION(POLYGON EMPTY,LINESTRING(0 0,2 2)) | LINESTRING(1 1,3 3) | 1010F0102 | sfOverlaps ehOverlap
POLYGON((0 0,4 4,4 0,0 4,0 0)) | MULTIPOINT(1 2,3 2) | 0F2FF1FF2 | sfContains ehContains
POLYGON((1 1,2 2,3 3,1 1)) | SQUARE | 1FFFFF212 | sfWithin ehInside
POINT(0.1 0.30000000000000004) | LINESTRING(0 0,1 3) | FF0FFF102 | sfDisjoint ehDisjoint";

#[test]
fn cases_have_their_matrices_and_relations() {
    for case in CASES.replace("SQUARE", "POLYGON((0 0,4 0,4 4,0 4,0 0))").lines() {
        let [a, b, matrix, relations] = case.split(" | ").collect::<Vec<_>>()[..] else {
            panic!("{case}")
        };
        let [a, b] = [a, b].map(read);
        assert_eq!(relate(&a, &b, &Unlimited).unwrap().to_string(), matrix, "{case}");

        let holds = |relation: &Relation| relation.holds(&a, &b, &Unlimited).unwrap();
        let holding = Relation::ALL.into_iter().filter(holds).map(Relation::name);
        assert_eq!(
            holding.filter(|name| *name != "sfIntersects").collect::<Vec<_>>().join(" "),
            relations,
            "{case}"
        );
        assert_ne!(holds(&Relation::SfIntersects), holds(&Relation::SfDisjoint), "{case}");
    }
}

#[test]
fn bad_patterns_and_mixed_systems_are_refused() {
    for text in ["", "T*F**F**", "T*F**F****", "T*F**F**3", "T*F**F*é"] {
        assert!(matches!(Pattern::parse(text), Err(Error::Invalid(_))), "{text}");
    }
    let [far, other] = ["POINT(1 1)", "<urn:grid> POINT(9 9)"].map(read);
    for relation in Relation::ALL {
        assert!(matches!(relation.holds(&far, &other, &Unlimited), Err(Error::Unsupported(_))));
    }
}

/// WKT of any type, valid or not, with whole coordinates from 0 to `size`.
pub(crate) fn any_shape(random: &mut StdRng, size: u32) -> String {
    fn some(random: &mut StdRng, most: usize, make: impl Fn(&mut StdRng) -> String) -> String {
        (0..random.random_range(1..=most)).map(|_| make(random)).collect::<Vec<_>>().join(",")
    }

    let point = |random: &mut StdRng| {
        format!("{} {}", random.random_range(0..=size), random.random_range(0..=size))
    };
    let line = |random: &mut StdRng| {
        let most = if random.random_ratio(1, 20) { 30 } else { 3 };
        format!("({},{})", point(random), some(random, most, point))
    };
    let ring = |random: &mut StdRng| {
        let [x, y, right, top] = [(); 4].map(|()| random.random_range(0..=size));
        match random.random_range(0..20) {
            0..6 => format!("({x} {y},{right} {y},{right} {top},{x} {top},{x} {y})"),
            6 => format!("({x} {y},{right} {top},{},{x} {y})", some(random, 20, point)),
            _ => format!("({x} {y},{right} {top},{},{x} {y})", some(random, 2, point)),
        }
    };
    let polygon = |random: &mut StdRng| match random.random_range(0..6) {
        0 => format!("((0 0,{size} 0,{size} {size},0 {size},0 0),{})", ring(random)),
        _ => format!("({})", ring(random)),
    };
    match random.random_range(0..12) {
        0 => format!("POINT({})", point(random)),
        1 => format!("MULTIPOINT({})", some(random, 7, point)),
        2 | 3 => format!("LINESTRING{}", line(random)),
        4 => format!("MULTILINESTRING({})", some(random, 6, line)),
        5..9 => format!("POLYGON{}", polygon(random)),
        9 => format!("MULTIPOLYGON({})", some(random, 3, polygon)),
        _ => format!("GEOMETRYCOLLECTION({})", some(random, 4, |random| any_shape(random, size))),
    }
}

/// The matrix from a walk along every edge, without any shortcut.
fn plain_matrix(a: &Geometry, b: &Geometry) -> Matrix {
    let edges = [a, b].map(|geometry| geometry.edges(&Unlimited).unwrap());
    let mut walker = Walker::new(edges);
    let meter = &mut Meter::new(&Unlimited);
    for (owner, own) in edges.into_iter().enumerate() {
        for chain in
            [Role::Point, Role::Line, Role::Ring].into_iter().flat_map(|role| own.chains(role))
        {
            for edge in chain.indexes().map(|index| own.edge(chain.role, index)) {
                walker.begin(owner, &edge, meter).unwrap();
                walker.finish(owner, &edge, meter).unwrap();
            }
        }
    }
    walker.matrix
}

/// Whether every polygon is valid, whatever the polygons are to each other.
fn has_valid_polygons(shape: &Shape) -> bool {
    let is_valid =
        |polygon: &Polygon| polygon.is_valid() && geo::Area::unsigned_area(polygon) > 0.0;
    match shape {
        Shape::Polygon(polygon) => is_valid(polygon),
        Shape::MultiPolygon(polygons) => polygons.iter().all(is_valid),
        Shape::GeometryCollection(members) => members.iter().all(has_valid_polygons),
        _ => true,
    }
}

/// Whether `geo::Relate` is right for a shape: a point, one edge, or a valid polygon.
fn suits_geo(shape: &Shape) -> bool {
    match shape {
        Shape::Point(_) | Shape::MultiPoint(_) => true,
        Shape::LineString(line) => line.0.len() == 2 && !line.is_closed(),
        Shape::Polygon(polygon) => polygon.interiors().is_empty() && has_valid_polygons(shape),
        _ => false,
    }
}

#[test]
fn shortcuts_agree_with_the_plain_matrix_and_that_with_geo() {
    let (mut cases, mut compared_with_geo) = (0, 0);
    for seed in beam_env::sim::seeds(0..4000) {
        cases += 1;
        let random = &mut StdRng::seed_from_u64(seed);
        let size = random.random_range(2..9);
        let first = any_shape(random, size);
        let second = if seed % 50 == 0 { first.clone() } else { any_shape(random, size) };
        let case = format!("seed {seed}: {first} and {second}");
        let [a, b] = [&first, &second].map(|text| read(text));

        let plain = plain_matrix(&a, &b);
        let matrix = relate(&a, &b, &Unlimited).unwrap();
        assert_eq!(relate(&b, &a, &Unlimited).unwrap().transposed(), matrix, "{case}");
        assert_eq!(
            super::contacts::matrix(&a, &b, &super::Goal::WHOLE, &mut Meter::new(&Unlimited)),
            Ok(plain),
            "{case}"
        );
        if !has_valid_polygons(a.shape()) || !has_valid_polygons(b.shape()) {
            continue;
        }
        assert_eq!(matrix, plain, "{case}");
        assert_eq!(
            Relation::SfDisjoint.holds(&a, &b, &Unlimited),
            plain.matches("FF*FF****"),
            "{case}"
        );
        for _ in 0..4 {
            let symbol = |entry| {
                [entry, entry, 'T', 'F', '1', '*', '*', '*', '*', '*'][random.random_range(0..10)]
            };
            let pattern: String = plain.to_string().chars().map(symbol).collect();
            let holds = Pattern::parse(&pattern).unwrap().holds(&a, &b, &Unlimited);
            assert_eq!(holds, plain.matches(&pattern), "{case} with {pattern}");
        }

        // A power of two changes no relation, but makes floating point overflow or underflow.
        if seed % 30 == 1 {
            let scale =
                f64::from_bits([1, 200 << 52, 1400 << 52, 2040 << 52][random.random_range(0..4)]);
            let [a, b] = [&a, &b].map(|geometry| {
                geometry.with_shape(geometry.shape().map_coords(|point| point * scale))
            });
            assert_eq!(relate(&a, &b, &Unlimited), Ok(plain), "{case} times {scale:e}");
        }
        if suits_geo(a.shape()) && suits_geo(b.shape()) {
            assert!(
                a.shape().relate(b.shape()).matches(&plain.to_string()).unwrap(),
                "{case}: {plain}"
            );
            compared_with_geo += 1;
        }
    }
    assert!(compared_with_geo >= cases / 20, "{compared_with_geo}");
}

#[test]
fn a_small_shape_costs_little_against_a_long_border() {
    let random = &mut StdRng::seed_from_u64(1);
    let mut height = 0.0;
    let coast = (0..5000).map(|x| {
        height += f64::from(random.random_range(-2..=2));
        Coord { x: f64::from(x), y: height }
    });
    let coast: Vec<Coord> = coast.collect();
    let ring =
        coast.iter().copied().chain([Coord { x: 5000.0, y: 9000.0 }, Coord { x: -1.0, y: 9000.0 }]);
    let border = read("").with_shape(Polygon::new(LineString::from_iter(ring), Vec::new()).into());
    border.edges(&Unlimited).unwrap();

    let mut compared = 0;
    while compared < 60 {
        let offset = coast[random.random_range(0..coast.len())] - Coord { x: 4.0, y: 4.0 };
        let small = border
            .with_shape(read(&any_shape(random, 8)).shape().map_coords(|point| point + offset));
        if suits_geo(small.shape()) {
            let matrix = relate(&small, &border, &Steps::at_most(100_000)).unwrap();
            assert!(
                small.shape().relate(border.shape()).matches(&matrix.to_string()).unwrap(),
                "{small:?}: {matrix}"
            );
            compared += 1;
        }
    }
}

#[test]
fn many_crossings_are_stopped_by_the_budget_and_by_the_limit() {
    let zigzag = |turn: fn(f64, f64) -> (f64, f64)| {
        let points = (0..2000).map(|at| turn(f64::from(at), f64::from(at % 2) * 2002.0 - 1.0));
        read("").with_shape(LineString::from_iter(points).into())
    };
    let [upright, level] = [zigzag(|x, y| (x, y)), zigzag(|x, y| (y, x))];

    let budget = Steps::at_most(5_000_000);
    assert_eq!(relate(&upright, &level, &budget), Err(Error::Stopped));
    assert!(budget.done.get() < 7_000_000);

    let decide = |relation: Relation| {
        relation.is_met(&upright, &level, &mut Meter::with_limit(&Unlimited, 5_000_000))
    };
    assert!(matches!(decide(Relation::SfCrosses), Err(Error::TooLarge(_))));
    assert_eq!(decide(Relation::SfIntersects), Ok(true));
    assert_eq!(decide(Relation::SfTouches), Ok(false));
}
