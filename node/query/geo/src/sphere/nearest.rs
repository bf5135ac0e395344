//! The least angle between outlines that do not cross, by branch and bound.
//!
//! As in the plane, two edges are nearest at an end of one of them. The haversine of a distance is
//! hav(Δφ) + cos φ₁ cos φ₂ hav(Δλ). If two points slide along their edges and keep Δφ, the
//! logarithm of the second term is concave, so the term is least at an end or where Δλ is 0. From
//! there they can slide and keep Δλ, and the distance |Δφ| is again least at an end, unless the
//! edges cross.
//!
//! A search enters the nearer of two nodes first, and skips a node whose capsule is further away
//! than the best pair so far. A long edge has a thick capsule, so the search halves it as it goes.
//! The result is the least of all pairs of an end and a whole edge to the last bit, whatever the
//! shape of the trees is.

use super::EDGE_STEPS;
use super::capsule::Capsule;
use super::course::Course;
use super::foot::angle_to_edge;
use super::outline::{Edge, LEAF_EDGES, Node, Outline, VISIT_STEPS, Vertex};
use crate::{Budget, Result};
use geo_types::Coord;

/// A part of an edge that sags less, about 6 m on the earth, is not halved. A whole parallel then
/// has at most 4,096 parts.
const HALVED_SAG_MIN: f64 = 1e-6;

/// The angle between an outline and a point, in radians.
pub fn to_point(outline: &Outline, point: Coord, budget: &dyn Budget) -> Result<f64> {
    let vertex = Vertex::of(point);
    let edge = Edge { ends: [&vertex; 2], sag: 0.0 };
    let mut search = Search::new(budget);
    search.edge_and_node(edge, &Stretch::whole(edge), outline, outline.root())?;
    Ok(search.best)
}

/// The angle between two outlines, in radians.
pub fn between(a: &Outline, b: &Outline, budget: &dyn Budget) -> Result<f64> {
    let mut search = Search::new(budget);
    search.nodes((a, a.root()), (b, b.root()))?;
    Ok(search.best)
}

struct Search<'b> {
    /// The least angle so far.
    best: f64,
    /// The chord of the result is at most this long. Capsules that are further apart have no better
    /// pair.
    chord: f64,
    budget: &'b dyn Budget,
}

/// An edge, or a part of one.
struct Stretch {
    course: Course,
    capsule: Capsule,
}

impl<'b> Search<'b> {
    fn new(budget: &'b dyn Budget) -> Self {
        Search { best: f64::INFINITY, chord: f64::INFINITY, budget }
    }

    /// Searches the pairs below two nodes, and splits the longer node first.
    fn nodes(&mut self, a: (&Outline, Node), b: (&Outline, Node)) -> Result<()> {
        let length = |(outline, node): (&Outline, Node)| outline.capsule(node).length();
        let ((longer, node), other) = if length(a) >= length(b) { (a, b) } else { (b, a) };
        let other_capsule = other.0.capsule(other.1);
        let Some(children) = node.children() else {
            for edge in longer.edges(node) {
                self.budget.work(2 * VISIT_STEPS)?;
                let stretch = Stretch::whole(edge);
                if self.may_improve(stretch.capsule.gap(other_capsule)) {
                    self.edge_and_node(edge, &stretch, other.0, other.1)?;
                }
            }
            return Ok(());
        };
        for (gap, child) in
            self.nearer_first(children, |child| other_capsule.gap(longer.capsule(*child)))?
        {
            if self.may_improve(gap) {
                self.nodes((longer, child), other)?;
            }
        }
        Ok(())
    }

    /// Searches the edges below a node that are near a stretch of `edge`.
    fn edge_and_node(
        &mut self,
        edge: Edge<'_>,
        stretch: &Stretch,
        outline: &Outline,
        node: Node,
    ) -> Result<()> {
        let Some(children) = node.children() else {
            return self.edge_and_leaf(edge, stretch, outline, node);
        };
        let capsule = outline.capsule(node);
        if stretch.capsule.radius() > HALVED_SAG_MIN && stretch.capsule.length() > capsule.length()
        {
            self.budget.work(2 * EDGE_STEPS)?;
            let halves = stretch.course.halves().map(Stretch::of);
            for (gap, half) in self.nearer_first(halves, |half| half.capsule.gap(capsule))? {
                if self.may_improve(gap) {
                    self.edge_and_node(edge, &half, outline, node)?;
                }
            }
            return Ok(());
        }
        for (gap, child) in
            self.nearer_first(children, |child| stretch.capsule.gap(outline.capsule(*child)))?
        {
            if self.may_improve(gap) {
                self.edge_and_node(edge, stretch, outline, child)?;
            }
        }
        Ok(())
    }

    /// Chords need no trigonometry, so all pairs of a leaf first lower the bound by theirs. Few
    /// pairs are left to be measured then.
    fn edge_and_leaf(
        &mut self,
        edge: Edge<'_>,
        stretch: &Stretch,
        outline: &Outline,
        leaf: Node,
    ) -> Result<()> {
        self.budget.work(4 * EDGE_STEPS)?;
        let mut gaps = [f64::INFINITY; LEAF_EDGES];
        for (other, gap) in outline.edges(leaf).zip(&mut gaps) {
            each_pair(edge, stretch, other, |end, _, capsule| {
                let to_axis = capsule.to_axis(end.vector);
                self.chord = self.chord.min(to_axis + capsule.radius());
                *gap = gap.min(to_axis - capsule.radius());
                Ok(())
            })?;
        }

        for (other, gap) in outline.edges(leaf).zip(gaps) {
            if !self.may_improve(gap) {
                continue;
            }
            each_pair(edge, stretch, other, |end, opposite, capsule| {
                if self.may_improve(capsule.to_axis(end.vector) - capsule.radius()) {
                    self.measure(end, opposite)?;
                }
                Ok(())
            })?;
        }
        Ok(())
    }

    fn measure(&mut self, end: &Vertex, edge: Edge<'_>) -> Result<()> {
        let angle = angle_to_edge(end, edge, self.budget)?;
        if angle < self.best {
            self.best = angle;
            self.chord = self.chord.min(2.0 * libm::sin(angle / 2.0));
        }
        Ok(())
    }

    /// Two nodes or stretches with their gaps.
    fn nearer_first<T>(&self, both: [T; 2], gap: impl Fn(&T) -> f64) -> Result<[(f64, T); 2]> {
        self.budget.work(2 * VISIT_STEPS)?;
        let [first, second] = both.map(|item| (gap(&item), item));
        Ok(if first.0 <= second.0 { [first, second] } else { [second, first] })
    }

    fn may_improve(&self, gap: f64) -> bool {
        gap < self.chord && self.best > 0.0
    }
}

/// Visits the ends of each of two edges with the other edge, and with the capsule of that edge or
/// of its stretch.
#[inline]
fn each_pair(
    edge: Edge<'_>,
    stretch: &Stretch,
    other: Edge<'_>,
    mut visit: impl FnMut(&Vertex, Edge<'_>, &Capsule) -> Result<()>,
) -> Result<()> {
    let capsule = other.capsule();
    if edge.is_point() {
        return visit(edge.ends[0], other, &capsule);
    }
    visit(other.ends[0], edge, &stretch.capsule)?;
    if !other.is_point() {
        visit(other.ends[1], edge, &stretch.capsule)?;
        visit(edge.ends[0], other, &capsule)?;
        visit(edge.ends[1], other, &capsule)?;
    }
    Ok(())
}

impl Stretch {
    fn whole(edge: Edge<'_>) -> Stretch {
        Stretch { course: edge.course(), capsule: edge.capsule() }
    }

    fn of(course: Course) -> Stretch {
        Stretch::whole(Edge::between(&Vertex::of(course.from), &Vertex::of(course.to)))
    }
}
