//! The points and edges of a geometry on the sphere, in a binary tree of capsules.
//!
//! A node's edges are a slice, which its children halve: in the order of a long path, or else at
//! the median along the node's axis. Node `n` has the children `2n` and `2n + 1`.

use super::capsule::Capsule;
use super::course::Course;
use super::paced_courses;
use super::parts::try_each_part;
use super::vector::Vector;
use crate::{Budget, Result};
use geo_types::Coord;

pub const LEAF_EDGES: usize = 8;
/// The steps for one edge on one level while the tree is built.
const BUILD_STEPS: usize = 30;
/// The steps for looking at one node, or at one edge without trigonometry.
pub const VISIT_STEPS: usize = 30;

/// What distances need of a geometry that is not empty.
#[derive(Debug)]
pub struct Outline {
    vertices: Vec<Vertex>,
    links: Vec<Link>,
    capsules: Vec<Capsule>,
}

/// A point as it is written, and in space.
#[derive(Clone, Copy, Debug)]
pub struct Vertex {
    pub point: Coord,
    pub vector: Vector,
}

/// An edge, or a single point.
#[derive(Clone, Copy)]
pub struct Edge<'v> {
    pub ends: [&'v Vertex; 2],
    /// How far the edge is at most from its chord.
    pub sag: f64,
}

/// An [`Edge`] as the tree stores it, with the indexes of its vertices.
#[derive(Debug)]
struct Link {
    ends: [u32; 2],
    sag: f32,
}

/// A node of the tree, with the range of its edges.
#[derive(Clone, Copy)]
pub struct Node {
    index: usize,
    start: usize,
    end: usize,
}

impl Outline {
    pub fn new(shape: &geo_types::Geometry, budget: &dyn Budget) -> Result<Outline> {
        let mut outline = Outline::with_room_for(shape, budget)?;
        try_each_part(shape, &mut |part| {
            part.paths().try_for_each(|path| outline.add_path(path, budget))
        })?;
        outline.build(outline.root(), budget)?;
        Ok(outline)
    }

    fn with_room_for(shape: &geo_types::Geometry, budget: &dyn Budget) -> Result<Outline> {
        let mut vertices = 0;
        let mut links = 0;
        try_each_part(shape, &mut |part| {
            for path in part.paths() {
                budget.work(VISIT_STEPS)?;
                vertices += path.len();
                links += (path.len() - 1).max(1);
            }
            Ok(())
        })?;

        let capsules = 2 * usize::div_ceil(links, LEAF_EDGES).next_power_of_two();
        budget.reserve(
            vertices * size_of::<Vertex>()
                + links * size_of::<Link>()
                + capsules * size_of::<Capsule>(),
        )?;
        Ok(Outline {
            vertices: Vec::with_capacity(vertices),
            links: Vec::with_capacity(links),
            capsules: vec![Capsule::default(); capsules],
        })
    }

    fn add_path(&mut self, path: &[Coord], budget: &dyn Budget) -> Result<()> {
        budget.work(super::EDGE_STEPS)?;
        let mut last = self.add_vertex(path[0]);
        if path.len() == 1 {
            self.links.push(Link { ends: [last; 2], sag: 0.0 });
        }
        for course in paced_courses(path, budget) {
            let next = self.add_vertex(course?.to);
            let sag =
                Edge::between(&self.vertices[last as usize], &self.vertices[next as usize]).sag;
            self.links.push(Link { ends: [last, next], sag: (sag as f32).next_up() });
            last = next;
        }
        Ok(())
    }

    fn add_vertex(&mut self, point: Coord) -> u32 {
        self.vertices.push(Vertex::of(point));
        (self.vertices.len() - 1) as u32
    }

    fn build(&mut self, node: Node, budget: &dyn Budget) -> Result<()> {
        let (vertices, links) = (&self.vertices, &mut self.links[node.start..node.end]);
        budget.work(links.len() * BUILD_STEPS)?;
        let vector = |link: &Link, end: usize| vertices[link.ends[end] as usize].vector;
        let capsules = links.iter().map(|link| link.edge(vertices).capsule());
        let capsule = match &*links {
            [first, .., last] if is_path(links) => {
                Capsule::along([vector(first, 0), vector(last, 1)], capsules)
            }
            _ => Capsule::around(capsules),
        };
        self.capsules[node.index] = capsule;

        let Some([first, second]) = node.children() else { return Ok(()) };
        if !is_path(&links[links.len() / 4..links.len() * 3 / 4]) {
            let axis = capsule.axis();
            let position = |link: &Link| axis.dot(vector(link, 0));
            links.select_nth_unstable_by(first.end - first.start, |a, b| {
                position(a).total_cmp(&position(b))
            });
        }
        self.build(first, budget)?;
        self.build(second, budget)
    }

    pub fn root(&self) -> Node {
        Node { index: 1, start: 0, end: self.links.len() }
    }

    pub fn capsule(&self, node: Node) -> &Capsule {
        &self.capsules[node.index]
    }

    /// The edges below a node.
    pub fn edges(&self, node: Node) -> impl Iterator<Item = Edge<'_>> {
        self.links[node.start..node.end].iter().map(|link| link.edge(&self.vertices))
    }
}

/// Whether edges seem to follow each other in one path. A wrong guess only makes the tree slower.
fn is_path(links: &[Link]) -> bool {
    matches!(
        links,
        [first, .., last]
            if last.ends[1].checked_sub(first.ends[0]) == Some(links.len() as u32)
    )
}

impl Vertex {
    pub fn of(point: Coord) -> Vertex {
        Vertex { point, vector: Vector::of(point) }
    }
}

impl<'v> Edge<'v> {
    pub fn between(from: &'v Vertex, to: &'v Vertex) -> Edge<'v> {
        let course = Course { from: from.point, to: to.point };
        Edge { ends: [from, to], sag: course.sag([from.vector.radius(), to.vector.radius()]) }
    }

    #[inline]
    pub fn is_point(self) -> bool {
        self.ends[0].point == self.ends[1].point
    }

    #[inline]
    pub fn course(self) -> Course {
        Course { from: self.ends[0].point, to: self.ends[1].point }
    }

    #[inline]
    pub fn capsule(self) -> Capsule {
        Capsule::of_edge([self.ends[0].vector, self.ends[1].vector], self.sag)
    }
}

impl Link {
    #[inline]
    fn edge<'v>(&self, vertices: &'v [Vertex]) -> Edge<'v> {
        Edge {
            ends: [&vertices[self.ends[0] as usize], &vertices[self.ends[1] as usize]],
            sag: f64::from(self.sag),
        }
    }
}

impl Node {
    /// Returns the two children of the node, or none for a leaf.
    pub fn children(self) -> Option<[Node; 2]> {
        let middle = self.start.midpoint(self.end);
        let first = Node { index: 2 * self.index, start: self.start, end: middle };
        let second = Node { index: 2 * self.index + 1, start: middle, end: self.end };
        (self.end - self.start > LEAF_EDGES).then_some([first, second])
    }
}
