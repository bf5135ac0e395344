//! The geometries of things, and the windows in which clients look for them.
//!
//! A geometry is a point or a square on a grid of whole degrees, and the edges of a window lie
//! between the lines of that grid. So the model only compares numbers.

use crate::chance::Chance;
use beam_wire::Term;

/// The predicate that gives a thing a geometry.
pub const LIES_AT: &str = "urn:lies-at";
pub const WKT: &str = "http://www.opengis.net/ont/geosparql#wktLiteral";
const INTERSECTS: &str = "http://www.opengis.net/def/function/geosparql/sfIntersects";

/// The lines of the grid in each direction.
const GRID: usize = 6;

/// A square, by its corner in the south-west. With a side of 0 it is a point.
#[derive(Clone, Copy, Debug)]
pub struct Square {
    x: f64,
    y: f64,
    side: f64,
}

impl Square {
    pub fn draw_geometry(chance: &Chance) -> Square {
        Square::on_grid(chance.below(GRID), chance.below(GRID))
    }

    pub fn draw_window(chance: &Chance) -> Square {
        let corner = || chance.below(GRID) as f64 - 0.5;
        Square { x: corner(), y: corner(), side: chance.scaled(1..=4) as f64 }
    }

    fn on_grid(x: usize, y: usize) -> Square {
        let is_point = !(x + y).is_multiple_of(4);
        Square { x: x as f64, y: y as f64, side: if is_point { 0.0 } else { 1.0 } }
    }

    pub fn literal(self) -> Term {
        Term::Literal { lexical: self.wkt(), datatype: WKT.into() }
    }

    fn wkt(self) -> String {
        let Square { x, y, side } = self;
        let (east, north) = (x + side, y + side);
        match side > 0.0 {
            true => format!("POLYGON(({x} {y}, {east} {y}, {east} {north}, {x} {north}, {x} {y}))"),
            false => format!("POINT({x} {y})"),
        }
    }

    /// A pattern for the facts `?s LIES_AT ?o` in the graphs `?g` that meet this window.
    pub fn pattern(self) -> String {
        format!(
            "GRAPH ?g {{ ?s <{LIES_AT}> ?o FILTER(<{INTERSECTS}>(?o, '{}'^^<{WKT}>)) }}",
            self.wkt()
        )
    }

    /// The literals of all geometries that meet this window.
    pub fn hits(self) -> Vec<Term> {
        let overlap =
            |own: f64, other: f64, side: f64| own <= other + side && other <= own + self.side;
        let all = (0..GRID * GRID).map(|number| Square::on_grid(number % GRID, number / GRID));
        let meets = |other: &Square| {
            overlap(self.x, other.x, other.side) && overlap(self.y, other.y, other.side)
        };
        all.filter(meets).map(Square::literal).collect()
    }
}
