//! Finds the winding numbers beside edges that meet only at their ends.
//!
//! A vertical line moves from left to right, and knows the edges that it crosses, from the lowest
//! to the highest. An edge starts in the face above its lower neighbour, so it takes the winding
//! numbers from there. Points with one x are visited upwards, as if the line leaned a little to the
//! left; vertical edges then need no special case.

use super::{Edge, Probe};
use crate::Result;
use crate::construct::Meter;
use crate::construct::exact::{order, side};
use geo_types::Coord;
use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::ops::Range;

/// Steps to insert an edge into the sweep line and to remove it, or to locate a point.
const EDGE_STEPS: usize = 400;

pub(super) struct Swept {
    /// What is beneath each edge.
    pub beneath: Vec<Beneath>,
    /// The vertices, in their order, at which more than two edges meet, or edges of different
    /// operands.
    pub junctions: Vec<Junction>,
    /// The edges of all junctions.
    pub incident: Vec<u32>,
}

#[derive(Clone, Copy, Default)]
pub(super) struct Beneath {
    pub winding: [i32; 2],
    /// The next edge below the first end. It comes earlier in the list of edges.
    pub edge: Option<u32>,
}

pub(super) struct Junction {
    pub at: Coord,
    /// A range of [`Swept::incident`].
    pub edges: Range<usize>,
}

/// Also sets the winding numbers of the points. Both lists are sorted.
pub(super) fn sweep(edges: &[Edge], points: &mut [Probe], meter: &mut Meter) -> Result<Swept> {
    meter.spend(100 * edges.len())?;
    let mut ends = Vec::from_iter(0..edges.len() as u32);
    ends.sort_unstable_by(|&i, &j| order(edges[i as usize].b, edges[j as usize].b).then(i.cmp(&j)));

    let mut ends = ends.into_iter().peekable();
    let mut starts = edges.iter().zip(0..).peekable();
    let mut points = points.iter_mut().peekable();
    let mut line = BTreeMap::<Height, u32>::new();
    let mut swept =
        Swept { beneath: Vec::with_capacity(edges.len()), junctions: vec![], incident: vec![] };
    loop {
        let next = [
            ends.peek().map(|index| edges[*index as usize].b),
            starts.peek().map(|(edge, _)| edge.a),
            points.peek().map(|point| point.at),
        ];
        let Some(at) = next.into_iter().flatten().min_by(|a, b| order(*a, *b)) else {
            return Ok(swept);
        };
        let first_incident = swept.incident.len();

        while let Some(index) = ends.next_if(|index| edges[*index as usize].b == at) {
            line.remove(&Height(edges[index as usize].ends()));
            swept.incident.push(index);
        }
        let neighbour = line.range(..Height([at, at])).next_back().map(|(_, index)| *index);
        let mut beneath = neighbour.map_or(Beneath::default(), |index| swept.above(edges, index));
        if let Some(point) = points.next_if(|point| point.at == at) {
            point.winding = beneath.winding;
        }
        while let Some((edge, index)) = starts.next_if(|(edge, _)| edge.a == at) {
            line.insert(Height(edge.ends()), index);
            swept.beneath.push(beneath);
            swept.incident.push(index);
            beneath = swept.above(edges, index);
        }

        let incident = &swept.incident[first_incident..];
        meter.spend(EDGE_STEPS * (1 + incident.len() / 4))?;
        let is_junction = match *incident {
            [] | [_] => false,
            [one, other] => edges[one as usize].owners() != edges[other as usize].owners(),
            _ => true,
        };
        match is_junction {
            true => {
                swept.junctions.push(Junction { at, edges: first_incident..swept.incident.len() })
            }
            false => swept.incident.truncate(first_incident),
        }
    }
}

impl Swept {
    /// What is beneath a point just above an edge.
    pub fn above(&self, edges: &[Edge], index: u32) -> Beneath {
        let beneath = self.beneath[index as usize].winding;
        let step = edges[index as usize].winding;
        Beneath { winding: [beneath[0] + step[0], beneath[1] + step[1]], edge: Some(index) }
    }
}

/// An edge or a point, ordered by its height on the sweep line. Edges do not cross, so the order
/// never changes.
#[derive(PartialEq)]
struct Height([Coord; 2]);

impl Ord for Height {
    fn cmp(&self, other: &Self) -> Ordering {
        let (Self([a, b]), Self([c, d])) = (self, other);
        match order(*a, *c) {
            Ordering::Less => side(*a, *b, *c).reverse(),
            Ordering::Equal => side(*c, *d, *b),
            Ordering::Greater => side(*c, *d, *a),
        }
    }
}

impl PartialOrd for Height {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Eq for Height {}
