//! The index must propose every geometry that a relation or a distance accepts.

use crate::sphere::tests::{random_geometry, wkt};
use crate::{Bounds, Geometry, Relation, Unlimited};
use geo::{CoordsIter, MultiPoint};
use rand::prelude::*;

fn is_proposed(geometry: &Geometry, windows: &[Bounds]) -> bool {
    geometry.index_bounds().is_some_and(|bounds| windows.iter().any(|window| window.meets(&bounds)))
}

#[test]
fn windows_meet_all_that_is_near() {
    let failing = ["POINT(0 90.00000001)", "LINESTRING(500 0, 500 -91)"].map(wkt);
    for seed in beam_env::sim::seeds(0..1) {
        let random = &mut StdRng::seed_from_u64(seed);
        for _ in 0..4000 {
            let (a, b) = (random_geometry(random), random_geometry(random));
            let max = *[1, 6, 7, 16, 64].choose(random).unwrap();
            let what = || format!("seed {seed}, max {max}: {:?} {:?}", a.shape(), b.shape());

            let windows = a.windows_within(a.distance(&b, &Unlimited).unwrap(), max).unwrap();
            assert!(windows.len() <= max && is_proposed(&b, &windows), "{}", what());
            assert!(failing.iter().all(|failing| is_proposed(failing, &windows)));

            let windows = a.windows(max);
            let intersect = Relation::SfIntersects.holds(&a, &b, &Unlimited).unwrap();
            assert!(
                windows.len() <= max && (!intersect || is_proposed(&b, &windows)),
                "{}",
                what()
            );
        }
    }
}

#[test]
fn windows_leave_out_what_is_far() {
    let proposes =
        |windows: &[Bounds], point: &str| is_proposed(&wkt(&format!("POINT({point})")), windows);

    let fiji = wkt("MULTIPOLYGON(((177 -18, 180 -18, 180 -16, 177 -18)), ((-180 -17, -179 -17, \
                    -180 -16, -180 -17)))");
    for windows in [fiji.windows(16), fiji.windows_within(1000.0, 16).unwrap()] {
        assert!(
            proposes(&windows, "179.9 -17")
                && proposes(&windows, "-179.9 -16.9")
                && !proposes(&windows, "0 -17")
        );
    }
    let triangle = wkt("POLYGON((0 0, 10 0, 10 10, 0 0))").windows(8);
    assert!(proposes(&triangle, "5 5") && !proposes(&triangle, "2 6"));
    assert_eq!(
        wkt("POLYGON((0 0, 9 0, 9 9, 0 9, 0 0))").windows(16),
        [Bounds::around([0.0, 0.0, 9.0, 9.0])]
    );

    let dateline = wkt("POINT(179.9 0)").windows_within(50_000.0, 16).unwrap();
    assert!(
        proposes(&dateline, "-179.8 0")
            && !proposes(&dateline, "-179.5 0")
            && !proposes(&dateline, "179.9 0.5")
    );
    let pole = wkt("POINT(0 89.9)").windows_within(50_000.0, 16).unwrap();
    assert!(proposes(&pole, "180 89.9") && !proposes(&pole, "0 89"));

    let clusters = MultiPoint::from_iter(
        (0..2000).map(|n| (f64::from(n % 2 * 100) + f64::from(n) / 1e3, f64::from(n % 7))),
    );
    let islands = wkt("").with_shape(clusters.clone().into()).windows(4);
    assert!(
        clusters.coords_iter().all(|point| proposes(&islands, &format!("{} {}", point.x, point.y)))
    );
    assert!(!proposes(&islands, "50 3"));
    assert!(wkt("").windows(4).is_empty() && wkt("").index_bounds().is_none());
}
