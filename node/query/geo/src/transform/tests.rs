use super::STRAY_METRES;
use crate::read::tests::{read, written};
use crate::system::Grid;
use crate::windows::system_boxes::GRID_STRETCH_MAX;
use crate::{Error, Format, Geometry, Relation, System, Unlimited};
use geo_types::Coord;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

fn in_epsg(code: u32, text: &str) -> Geometry {
    read(&format!("<EPSG:{code}> {text}")).unwrap()
}

fn metres(a: &Geometry, b: &Geometry) -> f64 {
    a.distance(b, &Unlimited).unwrap()
}

/// A place up to so many degrees beyond the area of a grid.
fn place_near(grid: &Grid, beyond: f64, random: &mut StdRng) -> Coord {
    let [west, south, east, north] = grid.area;
    let east = if west <= east { east } else { east + 360.0 };
    let x = crate::sphere::wrap(random.random_range(west - beyond..east + beyond));
    Coord { x, y: random.random_range((south - beyond).max(-89.0)..(north + beyond).min(89.0)) }
}

/// The expected values are those of PROJ 9.5. `tests/clients/with_shapely.py` compares all grids.
#[test]
fn points_are_where_proj_has_them() {
    let cases = [
        (28992, "POINT(121819.365 487013.762)", "POINT(4.9 52.37)"),
        (27700, "POINT(325784.748 673635.768)", "POINT(-3.19 55.95)"),
        (2154, "POINT(652310.718 6862414.637)", "POINT(2.35 48.86)"),
        (3035, "POINT(3271028.983 4551801.973)", "POINT(13.4 52.5)"),
        (2056, "POINT(2683186.286 1247156.744)", "POINT(8.54 47.37)"),
        (31467, "POINT(5552691.286 3477184.169)", "POINT(8.68 50.11)"),
        (5514, "POINT(-742860.083 -1042721.363)", "POINT(14.42 50.09)"),
        (27572, "POINT(846500.767 1815603.975)", "POINT(5.37 43.3)"),
        (25833, "POINT(391390.731 5817855.241)", "POINT(13.4 52.5)"),
        (5070, "POINT(691124.518 2130289.694)", "POINT(-87.6 41.9)"),
        (2263, "POINT(989791.457 212522.519)", "POINT(-73.98 40.75)"),
        (3857, "POINT(15551332.864 4245720.660)", "POINT(139.7 35.6)"),
        (4277, "POINT(51.49948829 -0.09839066)", "POINT(-0.1 51.5)"),
    ];
    for (code, point, place) in cases {
        let (point, place) = (in_epsg(code, point), read(place).unwrap());
        assert!(metres(&point, &place) < 0.05, "{code}: {:?}", point.in_degrees(&Unlimited));
        let projected = place.transform(point.system().clone(), &Unlimited).unwrap();
        assert!(metres(&projected, &point) < 0.05, "{code}: {projected:?}");
    }
}

#[test]
fn each_grid_converts_its_area_and_stretches_no_way_too_much() {
    let random = &mut StdRng::seed_from_u64(1);
    for grid in Grid::all() {
        for beyond in [0.0, 9.9].repeat(20) {
            let place = place_near(grid, beyond, random);
            let Some((point, back)) =
                grid.project(place).and_then(|point| Some((point, grid.unproject(point)?)))
            else {
                // The cone of Krovak's projection has its tip in Finland.
                assert!(grid.code == 5514 && place.y > 57.0, "{}: {place:?}", grid.code);
                continue;
            };
            assert!(
                metres(&Geometry::point(place), &Geometry::point(back)) < 0.1,
                "{}: {place:?}",
                grid.code
            );

            let Some(unit) = grid.metres_per_unit(geo_types::Rect::new(point, point), 0.0) else {
                continue;
            };
            for step in [Coord { x: 100.0, y: 0.0 }, Coord { x: 0.0, y: 100.0 }] {
                let next = Geometry::point(grid.unproject(point + step).unwrap());
                let stretch = metres(&Geometry::point(back), &next) / (100.0 * unit);
                let allowed = 0.985..0.995 * GRID_STRETCH_MAX;
                assert!(allowed.contains(&stretch), "{}: {stretch} at {place:?}", grid.code);
            }
        }
    }
}

#[test]
fn each_grid_has_its_points_where_proj4rs_has_them() {
    let random = &mut StdRng::seed_from_u64(1);
    let parse = |definition| proj4rs::Proj::from_proj_string(definition).unwrap();
    let degrees = parse("+proj=longlat +datum=WGS84");
    for grid in Grid::all() {
        let (theirs, has_degrees) = (parse(grid.definition), grid.has_degrees());
        for beyond in [0.0, 5.0].repeat(10) {
            let place = place_near(grid, beyond, random);
            let [x, y] = [place.x, place.y].map(f64::to_radians);
            let (x, y) = proj4rs::adaptors::transform_xy(&degrees, &theirs, x, y).unwrap();
            let (expected, limit) = match has_degrees {
                true => (Coord { x: x.to_degrees(), y: y.to_degrees() }, 2e-8),
                false => (Coord { x, y }, 0.002),
            };
            let error = grid.project(place).unwrap() - expected;
            assert!(error.x.hypot(error.y) < limit, "{}: {error:?} at {place:?}", grid.code);
        }
    }
}

/// The libraries of glibc and of musl give this point different latitudes.
#[test]
fn projections_have_the_same_bits_on_every_platform() {
    let place = Grid::of(27700).unwrap().unproject(Coord { x: 470_100.0, y: 265_600.0 });
    assert_eq!(place, Some(Coord { x: -0.973_806_55, y: 52.284_079_75 }));
    let sources = [
        include_str!("../system/projection/mod.rs"),
        include_str!("../system/projection/ellipsoid.rs"),
        include_str!("../system/projection/method.rs"),
        include_str!("../system/projection/surfaces.rs"),
    ];
    for name in "sin cos tan asin acos atan exp( exp_ ln log pow hypot mul_add".split(' ') {
        assert!(sources.iter().all(|source| !source.contains(&format!(".{name}"))), "{name}");
    }
}

/// The expected values are those of PROJ on the ellipsoid.
#[test]
fn a_grid_is_measured_on_the_earth_where_its_plane_is_not_true() {
    let is_near = |measure: f64, expected: f64| (measure / expected - 1.0).abs() < 0.006;
    let [a, b] = ["POINT(0 -3909167)", "POINT(68224 -3908571)"].map(|text| in_epsg(3413, text));
    assert!(is_near(metres(&a, &b), 63_994.0));
    let square = in_epsg(3413, "BOX(0 -3909167,1000 -3908167)");
    assert!(is_near(square.area(&Unlimited).unwrap(), 879_786.0));
    let circle = a.metric_buffer(63_994.0, &Unlimited).unwrap();
    assert!((circle.extent().unwrap().max().x / 68_227.0 - 1.0).abs() < 0.01);

    // Twelve degrees from the middle of its zone, UTM is 2 % too long.
    let far = in_epsg(32631, "LINESTRING(1845000 0,1846000 0)");
    assert!(is_near(far.length(&Unlimited).unwrap(), 978.4));
    let cell_in_portugal = in_epsg(3035, "BOX(1950000 2670000,1951000 2671000)");
    assert_eq!(cell_in_portugal.area(&Unlimited), Ok(1e6));
}

#[test]
fn measures_are_those_of_what_polygons_cover() {
    let area = |text: &str| read(text).unwrap().area(&Unlimited).unwrap();
    assert!((area("POLYGON((0 0,1 1,1 0,0 1,0 0))") / 6.182e9 - 1.0).abs() < 0.001);

    let square = "POLYGON((0 0,2 0,2 2,0 2,0 0))";
    for (text, area, perimeter) in [
        (format!("GEOMETRYCOLLECTION({square},{square})"), 4.0, 8.0),
        ("MULTIPOLYGON(((0 0,4 0,4 4,0 4,0 0)),((1 1,2 1,2 2,1 2,1 1)))".into(), 16.0, 16.0),
        ("MULTIPOLYGON(((0 0,2 0,2 2,0 2,0 0)),((1 0,3 0,3 2,1 2,1 0)))".into(), 6.0, 10.0),
        ("POLYGON((0 0,4 3,4 0,0 3,0 0))".into(), 6.0, 16.0),
        ("POLYGON((0 0,1 0,1 1,0 1,0 0,1 0,1 1,0 1,0 0))".into(), 1.0, 4.0),
    ] {
        let geometry = in_epsg(28992, &text);
        assert_eq!(geometry.area(&Unlimited), Ok(area), "{text}");
        assert_eq!(geometry.perimeter(&Unlimited), Ok(perimeter), "{text}");
    }
}

#[test]
fn measures_are_those_of_the_place_however_it_is_written() {
    let measures = |text: &str| {
        let geometry = read(text).unwrap();
        [geometry.area(&Unlimited), geometry.perimeter(&Unlimited)].map(|own| own.unwrap().round())
    };
    let [east, west] = [200, -160].map(|x| format!("(({x} 0,{0} 0,{0} 1,{x} 1,{x} 0))", x + 1));
    assert_eq!(measures(&format!("MULTIPOLYGON({east},{west})")), measures("BOX(0 0,1 1)"));
    assert_eq!(measures("BOX(179.5 0,-179.5 1)"), measures("BOX(0 0,1 1)"));

    let bow_tie = read("POLYGON((0 0,3 3,3 0,0 1,0 0))").unwrap();
    let centre = bow_tie.centroid(&Unlimited).unwrap().extent().unwrap().min();
    assert!((centre.x - 2.05).abs() < 0.01 && (centre.y - 1.18).abs() < 0.01, "{centre:?}");
    let beyond_the_earth = in_epsg(3035, "POLYGON((0 0,9e7 0,9e7 9e7,0 0))");
    assert!(matches!(beyond_the_earth.area(&Unlimited), Err(crate::Error::Unsupported(_))));
}

#[test]
fn a_longitude_beyond_180_degrees_is_the_same_place_in_relations_and_windows() {
    let hawaii = "BOX(-161 18,-154 23)";
    let fiji = "POLYGON((176 -20,183 -20,183 -15,176 -15,176 -20))";
    for (inner, outer, is_within) in [
        ("POINT(202.14 21.31)", hawaii, true),
        ("POINT(-517.86 21.31)", hawaii, true),
        ("POINT(222.14 21.31)", hawaii, false),
        ("POINT(-157.86 21.31)", "BOX(199 18,206 23)", true),
        ("POINT(-179 -17)", fiji, true),
        ("POINT(180 -17)", fiji, true),
        ("POINT(-176 -17)", fiji, false),
        (fiji, "BOX(-180 -90,180 90)", true),
        (fiji, "BOX(170 -30,-170 0)", true),
        (fiji, "BOX(170 -30,-178 0)", false),
        ("POINT(0 1)", "BOX(0 -80,360 80)", true),
        // This box is no place on the earth, so the point is taken as it is written.
        ("POINT(202 21)", "BOX(0 0,1000 1000)", true),
    ] {
        let [a, b] = [inner, outer].map(|text| read(text).unwrap());
        assert_eq!(Relation::SfWithin.holds(&a, &b, &Unlimited), Ok(is_within), "{inner} {outer}");
        assert_eq!(Relation::SfContains.holds(&b, &a, &Unlimited), Ok(is_within), "{outer}");
        if is_within {
            assert!(a.difference(&b, &Unlimited).unwrap().is_empty(), "{inner} {outer}");
            for [stored, searched] in [[&a, &b], [&b, &a]] {
                let stored = stored.index_place(&Unlimited).unwrap().unwrap().boxes;
                let windows = searched.search_place(32, &Unlimited).unwrap().boxes;
                assert!(windows.iter().any(|window| window.meets(&stored)), "{inner} {outer}");
            }
        }
    }
}

#[test]
fn a_grid_is_measured_in_its_plane() {
    let square =
        in_epsg(28992, "POLYGON((0 0,100 0,100 100,0 100,0 0),(10 10,20 10,20 20,10 20,10 10))");
    assert_eq!(square.area(&Unlimited), Ok(9900.0));
    assert_eq!(square.perimeter(&Unlimited), Ok(440.0));
    for (other, expected) in [
        ("POINT(130 140)", 50.0),
        ("POINT(50 50)", 0.0),
        ("POINT(15 13)", 3.0),
        ("LINESTRING(-7 -50,-7 500)", 7.0),
    ] {
        assert_eq!(metres(&square, &in_epsg(28992, other)), expected, "{other}");
    }
    let buffer = in_epsg(28992, "POINT(155000 463000)").metric_buffer(10.0, &Unlimited).unwrap();
    assert!((buffer.area(&Unlimited).unwrap() - 314.0).abs() < 4.0);

    let feet = in_epsg(2263, "LINESTRING(1000000 200000,1003937 200000)");
    assert!((feet.length(&Unlimited).unwrap() - 1200.0).abs() < 1e-6);
    // Mercator doubles the lengths at 60 degrees.
    let mercator = in_epsg(3857, "LINESTRING(0 8399738,2000 8399738)");
    assert!((mercator.length(&Unlimited).unwrap() - 1000.0).abs() < 2.0);
}

#[test]
fn distances_in_a_grid_are_those_of_the_geo_crate() {
    use geo::{Distance, Euclidean};
    let random = &mut StdRng::seed_from_u64(1);
    for _ in 0..300 {
        let [a, b] = [(); 2].map(|()| {
            let mut point =
                Coord { x: random.random_range(0.0..3e3), y: random.random_range(0.0..3e3) };
            let count = random.random_range(2..200);
            let mut next = |_| {
                point = point
                    + Coord {
                        x: random.random_range(-50.0..50.0),
                        y: random.random_range(-50.0..50.0),
                    };
                point
            };
            let lines =
                (0..12).map(|_| geo::LineString::from_iter((0..count / 12 + 2).map(&mut next)));
            in_epsg(28992, "POINT(0 0)").with_shape(geo::MultiLineString::from_iter(lines).into())
        });
        assert!((metres(&a, &b) - Euclidean.distance(a.shape(), b.shape())).abs() < 1e-9);
    }
}

#[test]
fn systems_near_wgs_84_are_one_system() {
    let berlin = read("POINT(13.4 52.5)").unwrap();
    for code in [4258, 4269, 7844] {
        assert_eq!(
            Relation::SfEquals.holds(&in_epsg(code, "POINT(52.5 13.4)"), &berlin, &Unlimited),
            Ok(true)
        );
    }
}

#[test]
fn a_converted_edge_keeps_its_course_and_its_heights() {
    let edge = in_epsg(27700, "LINESTRING Z(100000 100000 0,600000 900000 1000)");
    let converted = edge.transform(System::default(), &Unlimited).unwrap();
    assert!((50..1000).contains(&converted.points()), "{}", converted.points());
    assert!(converted.z().unwrap().is_sorted() && converted.max_z() == Some(1000.0));
    for share in [0.013, 0.37, 0.5, 0.91] {
        let on_edge =
            in_epsg(27700, &format!("POINT({} {})", 1e5 + share * 5e5, 1e5 + share * 8e5));
        assert!(metres(&on_edge, &converted) < 1.2 * STRAY_METRES, "{share}");
    }
    assert_eq!(Relation::SfEquals.holds(&edge, &converted, &Unlimited), Ok(true));

    let parcel =
        in_epsg(27700, "POLYGON((400000 100000,401000 100000,401000 101000,400000 100000))");
    assert_eq!(parcel.transform(System::default(), &Unlimited).unwrap().points(), 4);
    let world = read("BOX(-180 -80,180 80)")
        .unwrap()
        .transform(System::named("EPSG:3857"), &Unlimited)
        .unwrap();
    assert!(world.points() < 10);
    assert_eq!(
        written("SRID=3857;POINT(0 0)", Format::GeoJson),
        r#"{"type":"Point","coordinates":[0,0]}"#
    );
}

#[test]
fn a_construction_from_two_systems_has_the_system_of_the_first() {
    let square = in_epsg(28992, "BOX(154000 462000,156000 464000)");
    let east = read("BOX(5.38720621 0,90 80)").unwrap();
    let half = square.intersection(&east, &Unlimited).unwrap();
    assert_eq!(half.system(), square.system());
    assert!((half.area(&Unlimited).unwrap() / 2e6 - 1.0).abs() < 0.002);
}

#[test]
fn what_has_no_place_is_refused_with_its_reason() {
    for (text, expected) in [
        ("<http://www.wikidata.org/entity/Q405> Point(-11 -43)", "Q405"),
        ("<EPSG:31467> POINT(3500000 5500000)", "has its northing first"),
        ("<EPSG:28992> POINT(1e300 0)", "far from the area of EPSG:28992"),
        ("<EPSG:3031> BOX(-1000 -1000,1000 1000)", "crosses the antimeridian or a pole"),
    ] {
        let outcome = read(text).unwrap().transform(System::default(), &Unlimited);
        assert!(
            matches!(&outcome, Err(Error::Unsupported(why)) if why.contains(expected)),
            "{text}: {outcome:?}"
        );
    }
    let sydney = read("POINT(151 -34)").unwrap();
    assert!(matches!(
        sydney.transform(System::named("EPSG:28992"), &Unlimited),
        Err(Error::Unsupported(_))
    ));
}

#[test]
fn windows_find_the_neighbours_in_all_systems() {
    let random = &mut StdRng::seed_from_u64(1);
    let systems =
        ["CRS:84", "EPSG:28992", "EPSG:3035", "EPSG:3857", "EPSG:4289"].map(System::named);
    let mut touching = 0;
    for _ in 0..1000 {
        let size = 10_f64.powf(random.random_range(-5.0..0.0));
        let [a, b] = [(); 2].map(|()| {
            let [x, y, u, v] = [(); 4].map(|()| size * random.random::<f64>());
            let line =
                read(&format!("LINESTRING({} {},{} {})", 5.0 + x, 52.0 + y, 5.0 + u, 52.0 + v))
                    .unwrap();
            line.transform(systems[random.random_range(0..systems.len())].clone(), &Unlimited)
                .unwrap()
        });
        let stored = b.index_place(&Unlimited).unwrap().unwrap();
        let distance = metres(&a, &b);
        let windows = if Relation::SfIntersects.holds(&a, &b, &Unlimited).unwrap() {
            touching += 1;
            a.search_place(32, &Unlimited).unwrap()
        } else {
            a.search_place_within(distance, 32, &Unlimited).unwrap().unwrap()
        };
        assert_eq!((stored.system, windows.system), (0, 0));
        assert!(windows.boxes.iter().any(|window| window.meets(&stored.boxes)), "{a:?} {b:?}");
    }
    assert!(touching > 100);
}

#[test]
fn the_manual_lists_the_grids() {
    let page = include_str!("../../../../../docs/reference/systems.md");
    let table = page.split("## Grids").nth(1).unwrap().split("\n## ").next().unwrap();
    let cells =
        table.lines().filter_map(|line| line.strip_suffix(" |")?.rsplit("| ").next()).skip(2);
    let mut listed = Vec::new();
    for range in cells.flat_map(|cell| cell.split(", ")) {
        let (first, last) = range.split_once(" to ").unwrap_or((range, range));
        listed.extend(first.parse::<u32>().unwrap()..=last.parse().unwrap());
    }
    listed.sort_unstable();
    assert_eq!(listed, Vec::from_iter(Grid::all().iter().map(|grid| grid.code)));
}
