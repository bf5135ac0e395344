//! Decides what belongs to the result, and assembles its lines and points.

use super::noding::either;
use super::sweep::Swept;
use super::{Edge, Operation, Probe};
use crate::Result;
use crate::construct::Meter;
use crate::construct::exact::order;
use geo_types::{Coord, LineString};

pub(super) struct Selection<'a> {
    pub edges: &'a [Edge],
    pub swept: &'a Swept,
    pub operation: Operation,
}

impl Selection<'_> {
    /// Whether the result has area beneath an edge, and above it.
    pub fn has_area(&self, index: usize) -> [bool; 2] {
        self.sides(index).map(|operands| self.operation.keeps(operands))
    }

    /// The edges of the result that have no area beside them. A line runs as its source does, from
    /// one junction to the next.
    pub fn lines(&self, meter: &mut Meter) -> Result<Vec<LineString>> {
        let is_line = |index: &usize| {
            self.has_area(*index) == [false; 2] && self.operation.keeps(self.covers(*index))
        };
        let mut chosen = Vec::from_iter((0..self.edges.len()).filter(is_line));
        meter.spend(20 * self.edges.len() + 200 * chosen.len())?;
        chosen.sort_unstable_by_key(|&index| {
            let edge = &self.edges[index];
            (edge.source, if edge.is_backward { !index } else { index })
        });

        let mut lines: Vec<LineString> = vec![];
        let mut last_source = 0;
        for edge in chosen.into_iter().map(|index| &self.edges[index]) {
            let [from, to] = if edge.is_backward { [edge.b, edge.a] } else { edge.ends() };
            let follows = edge.source <= last_source + 1 && !self.is_junction(from);
            match lines.last_mut().filter(|line| follows && line.0.last() == Some(&from)) {
                Some(line) => line.0.push(to),
                None => lines.push(LineString(vec![from, to])),
            }
            last_source = edge.source;
        }
        Ok(lines)
    }

    /// The points of the result that are on none of its lines and polygons.
    pub fn points(&self, probes: &[Probe]) -> Vec<Coord> {
        let is_isolated = |probe: &&Probe| {
            let covers = either(probe.is_on_edge, is_filled(probe.winding));
            self.operation.keeps(either(probe.is_point, covers)) && !self.operation.keeps(covers)
        };
        let mut points = Vec::from_iter(probes.iter().filter(is_isolated).map(|probe| probe.at));

        if self.operation == Operation::Intersection {
            for junction in &self.swept.junctions {
                let edges = &self.swept.incident[junction.edges.clone()];
                let mut covers = edges.iter().map(|index| self.covers(*index as usize));
                let do_both_meet = covers.clone().fold([false; 2], either) == [true; 2];
                if do_both_meet && covers.all(|operands| operands != [true; 2]) {
                    points.push(junction.at);
                }
            }
            points.sort_unstable_by(|a, b| order(*a, *b));
            points.dedup();
        }
        points
    }

    /// For each operand, whether an edge is on its lines or in its polygons, their boundaries
    /// included.
    fn covers(&self, index: usize) -> [bool; 2] {
        self.sides(index).into_iter().fold(self.edges[index].is_line, either)
    }

    /// For each operand, whether it has area beneath an edge; and the same above the edge.
    fn sides(&self, index: usize) -> [[bool; 2]; 2] {
        [self.swept.beneath[index], self.swept.above(self.edges, index as u32)]
            .map(|side| is_filled(side.winding))
    }

    fn is_junction(&self, point: Coord) -> bool {
        self.swept.junctions.binary_search_by(|junction| order(junction.at, point)).is_ok()
    }
}

/// For each operand, whether it has area where its rings wind that often.
fn is_filled(winding: [i32; 2]) -> [bool; 2] {
    winding.map(|count| count != 0)
}
