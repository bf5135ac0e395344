//! The least angle between outlines, by branch and bound.
//!
//! A search enters the nearer of two nodes first, and skips a node whose capsule is further away than the best pair so far. The result
//! is the least of all pairs of arcs to the last bit, whatever the shape of the trees is.

use super::EDGE_STEPS;
use super::arcs::{Arc, Separation};
use super::capsule::Capsule;
use super::outline::{Node, Outline, VISIT_STEPS, Vertex};
use crate::{Budget, Result};
use geo_types::Coord;

/// The angle between a geometry and a point, in radians.
pub fn to_point(outline: &Outline, point: Coord, budget: &dyn Budget) -> Result<f64> {
    let vertex = Vertex::of(point);
    if outline.contains(&vertex, budget)? {
        return Ok(0.0);
    }
    let mut search = Search::new(budget);
    let arc = Arc::new(vertex.vector, vertex.vector);
    search.arc_and_node(&arc, &Capsule::of_arc(arc.from, arc.to), outline, outline.root())?;

    let to_parallels = outline.gap_to_parallels([point.y; 2]).unwrap_or(f64::INFINITY);
    Ok(search.best.radians().min(to_parallels.to_radians()))
}

/// The angle between two geometries, in radians.
pub fn between(a: &Outline, b: &Outline, budget: &dyn Budget) -> Result<f64> {
    if a.contains_start_of(b, budget)? || b.contains_start_of(a, budget)? {
        return Ok(0.0);
    }
    let mut search = Search::new(budget);
    search.nodes((a, a.root()), (b, b.root()))?;

    let to_parallels = from_parallels(a, b, budget)?.min(from_parallels(b, a, budget)?);
    Ok(search.best.radians().min(to_parallels.to_radians()))
}

/// The degrees between the whole parallels of `a` and the outline `b`; infinite if there are none.
fn from_parallels(a: &Outline, b: &Outline, budget: &dyn Budget) -> Result<f64> {
    let mut least = f64::INFINITY;
    if a.parallels().next().is_some_and(|southernmost| southernmost < 90.0) {
        for latitudes in b.arcs(b.root()).map(|arc| arc.latitudes()).chain(b.parallels().map(|latitude| [latitude; 2]))
        {
            budget.work(EDGE_STEPS)?;
            least = a.gap_to_parallels(latitudes).map_or(least, |gap| gap.min(least));
        }
    }
    Ok(least)
}

struct Search<'b> {
    best: Separation,
    /// The chord of `best`. Capsules that are at least this far apart have no better pair.
    chord: f64,
    budget: &'b dyn Budget,
}

impl<'b> Search<'b> {
    fn new(budget: &'b dyn Budget) -> Self {
        Search { best: Separation::ANTIPODES, chord: f64::INFINITY, budget }
    }

    /// Searches the pairs below two nodes, and splits the longer node first.
    fn nodes(&mut self, a: (&Outline, Node), b: (&Outline, Node)) -> Result<()> {
        let length = |(outline, node): (&Outline, Node)| outline.capsule(node).length();
        let ((longer, node), other) = if length(a) >= length(b) { (a, b) } else { (b, a) };
        let Some(children) = node.children() else {
            for arc in longer.arcs(node) {
                self.budget.work(2 * VISIT_STEPS)?;
                let capsule = Capsule::of_arc(arc.from, arc.to);
                if self.may_improve(capsule.gap(other.0.capsule(other.1))) {
                    self.arc_and_node(&arc, &capsule, other.0, other.1)?;
                }
            }
            return Ok(());
        };
        for (gap, child) in self.nearer_first(other.0.capsule(other.1), longer, children)? {
            if self.may_improve(gap) {
                self.nodes((longer, child), other)?;
            }
        }
        Ok(())
    }

    fn arc_and_node(&mut self, arc: &Arc, capsule: &Capsule, outline: &Outline, node: Node) -> Result<()> {
        let Some(children) = node.children() else {
            self.budget.work(4 * EDGE_STEPS)?;
            for other in outline.arcs(node) {
                let separation = arc.separation(&other);
                if separation < self.best {
                    self.best = separation;
                    self.chord = separation.chord();
                }
            }
            return Ok(());
        };
        for (gap, child) in self.nearer_first(capsule, outline, children)? {
            if self.may_improve(gap) {
                self.arc_and_node(arc, capsule, outline, child)?;
            }
        }
        Ok(())
    }

    /// Two nodes with their gaps to a capsule.
    fn nearer_first(&self, capsule: &Capsule, outline: &Outline, nodes: [Node; 2]) -> Result<[(f64, Node); 2]> {
        self.budget.work(2 * VISIT_STEPS)?;
        let [first, second] = nodes.map(|node| (capsule.gap(outline.capsule(node)), node));
        Ok(if first.0 <= second.0 { [first, second] } else { [second, first] })
    }

    fn may_improve(&self, gap: f64) -> bool {
        gap < self.chord && self.best > Separation::NONE
    }
}
