//! WKT, GeoJSON, GML and relations. An input is one or two literals, with a `|` between them.

#![no_main]

use beam_fuzz::Limits;
use beam_geo::{Budget, Error, Format, Geometry, Relation, Result, Unlimited, relate};
use std::cell::Cell;
use std::time::Duration;

/// What the budget of an input grants.
const STEPS_MAX: usize = 5_000_000;
const BYTES_MAX: usize = 8 << 20;

/// An input that exceeds these has worked or allocated without asking its budget. The stack is a
/// quarter of what queries have.
const LIMITS: Limits =
    Limits { time: Duration::from_secs(2), stack_bytes: 512 << 10, memory_bytes: 3 * BYTES_MAX };

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| LIMITS.check(|| {
    let input = String::from_utf8_lossy(bytes);
    let (first, second) = input.split_once('|').unwrap_or((&input, "POLYGON((0 0,4 0,0 4,0 0))"));
    let query = Query::default();
    let (Ok(a), Ok(b)) = (read(first, &query), read(second, &query)) else { return };
    let (Ok(matrix), Ok(is_disjoint)) =
        (relate(&a, &b, &query), Relation::SfDisjoint.holds(&a, &b, &query))
    else {
        return;
    };
    assert_eq!(matrix.matches("FF*FF****"), Ok(is_disjoint));
    if let Ok(is_within) = Relation::SfWithin.holds(&a, &b, &query) {
        assert_eq!(matrix.matches("T*F**F***"), Ok(is_within));
    }
}));

/// Reads a literal in any format, and checks that it survives being written in each.
fn read(text: &str, query: &Query) -> Result<Geometry> {
    let read_as = |format: Format| Geometry::read(text, format.datatype(), query);
    let geometry = read_as(Format::Wkt)
        .or_else(|_| read_as(Format::GeoJson))
        .or_else(|_| read_as(Format::Gml))?;
    for format in [Format::Wkt, Format::GeoJson, Format::Gml] {
        if let Ok(written) = geometry.write(format, query) {
            let again = Geometry::read(&written, format.datatype(), &Unlimited)
                .expect("written text can be read");
            let expected = if format == Format::GeoJson {
                geometry.in_degrees(&Unlimited)?
            } else {
                &geometry
            };
            assert_eq!(again.shape(), expected.shape());
        }
    }
    Ok(geometry)
}

/// What a query has used.
#[derive(Default)]
struct Query {
    bytes: Cell<usize>,
    steps: Cell<usize>,
}

impl Budget for Query {
    fn reserve(&self, bytes: usize) -> Result<()> {
        self.bytes.set(self.bytes.get() + bytes);
        if self.bytes.get() <= BYTES_MAX { Ok(()) } else { Err(Error::Stopped) }
    }

    fn work(&self, steps: usize) -> Result<()> {
        self.steps.set(self.steps.get() + steps);
        if self.steps.get() <= STEPS_MAX { Ok(()) } else { Err(Error::Stopped) }
    }
}
