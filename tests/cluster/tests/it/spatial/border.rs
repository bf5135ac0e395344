//! A border of a million points.

use super::{AS_WKT, add_index, finds, run, statement, wkt, write};
use beam_client::Term;
use beam_tests::{ClientExt, iri};
use std::f64::consts::TAU;

const POINTS: u32 = 1_000_000;

/// A circle with a radius of 10 degrees around 20 east and 40 north. With seven decimals, it takes
/// 22 MB.
fn circle() -> String {
    let point = |number: u32| {
        let (north, east) = (TAU * f64::from(number % POINTS) / f64::from(POINTS)).sin_cos();
        format!("{:.7} {:.7}", 20.0 + 10.0 * east, 40.0 + 10.0 * north)
    };
    format!("POLYGON(({}))", Vec::from_iter((0..=POINTS).map(point)).join(","))
}

#[test]
fn a_border_of_a_million_points_is_stored_indexed_and_joined() {
    run(1, async |_cluster, client| {
        let datatype = "http://www.opengis.net/ont/geosparql#wktLiteral".into();
        let border = Term::Literal { lexical: circle(), datatype };
        client.insert([iri("x:land"), iri(AS_WKT), border]).await?;

        // The last place is within the box of the border.
        for (name, point) in [("centre", "20 40"), ("coast", "29.99999 40"), ("sea", "28 48")] {
            let point = wkt(&format!("POINT({point})"));
            write(&client, &format!("INSERT DATA {{ :{name} a :Place ; geo:asWKT {point} }}"))
                .await?;
        }
        add_index(&client, AS_WKT).await?;

        let inside = "SELECT ?place { :land geo:asWKT ?border . ?place a :Place ; geo:asWKT ?point
            FILTER(geof:sfContains(?border, ?point)) }";
        finds(&client, &statement(inside), "centre, coast").await
    });
}
