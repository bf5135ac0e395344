//! The points and edges of a geometry on the sphere, in a binary tree of capsules.
//!
//! A node's edges are a slice, which its children halve: in the order of a long path, or else at the median along the node's axis.
//! Node `n` has the children `2n` and `2n + 1`.

use super::angles::{eastward, sin_cos, wrap};
use super::arcs::{Arc, Vector};
use super::capsule::Capsule;
use super::parts::{Part, try_each_part};
use super::pieces::{Course, Piece, each_piece};
use super::{paced_edges, ring_area};
use crate::{Budget, Result};
use geo_types::Coord;

const LEAF_EDGES: usize = 8;
/// The steps for one edge on one level while the tree is built.
const BUILD_STEPS: usize = 30;
/// The steps for looking at one node, or at one edge without trigonometry.
pub const VISIT_STEPS: usize = 30;

/// What distances need of a geometry that is not empty.
#[derive(Debug)]
pub struct Outline {
    vertices: Vec<Vertex>,
    edges: Vec<Edge>,
    capsules: Vec<Capsule>,
    /// One point of each line, ring and single point, as an index of `vertices`.
    starts: Vec<u32>,
    /// Whole parallels, and turns of rings at the north pole, from south to north. The tree does not have them.
    parallels: Vec<Parallel>,
    /// The number of polygons that contain the north pole. None if there are no polygons.
    around_north_pole: Option<i64>,
}

/// A point with its longitude from -180 up to 180, which tells the points at a pole apart.
#[derive(Clone, Copy, Debug)]
pub struct Vertex {
    pub vector: Vector,
    longitude: f64,
}

/// An arc, or a single point.
#[derive(Debug)]
struct Edge {
    ends: [u32; 2],
    sweep: Sweep,
}

#[derive(Debug)]
struct Parallel {
    latitude: f64,
    longitudes: [f64; 2],
    sweep: Sweep,
}

/// What a piece adds to the count of the polygons around a point.
#[derive(Clone, Copy, Debug, Default)]
struct Sweep {
    /// How often the piece passes the antimeridian eastwards.
    turns: i8,
    /// 1 if the polygon is to the left of the piece, -1 if it is to the right, and 0 for a line.
    side: i8,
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
            for (number, path) in part.paths().enumerate() {
                let side = if let Part::Polygon(_) = part { outline.add_inside(path, number > 0, budget)? } else { 0 };
                outline.add_path(path, side, budget)?;
            }
            Ok(())
        })?;
        outline.parallels.sort_unstable_by(|a, b| a.latitude.total_cmp(&b.latitude));
        outline.build(outline.root(), budget)?;
        Ok(outline)
    }

    fn with_room_for(shape: &geo_types::Geometry, budget: &dyn Budget) -> Result<Outline> {
        let (mut paths, mut edges, mut parallels) = (0, 0, 0);
        try_each_part(shape, &mut |part| {
            for path in part.paths() {
                budget.work(VISIT_STEPS)?;
                let before = edges;
                for edge in paced_edges(path, budget) {
                    each_piece(path, edge?, &mut |piece| match piece.course {
                        Course::Arc => edges += 1,
                        Course::Parallel => parallels += 1,
                    });
                }
                edges = edges.max(before + 1);
                paths += 1;
            }
            Ok(())
        })?;

        let vertices = paths + edges + parallels;
        let capsules = 2 * usize::div_ceil(edges, LEAF_EDGES).next_power_of_two();
        let tree_bytes = vertices * size_of::<Vertex>() + edges * size_of::<Edge>() + capsules * size_of::<Capsule>();
        budget.reserve(tree_bytes + paths * size_of::<u32>() + parallels * size_of::<Parallel>())?;
        Ok(Outline {
            vertices: Vec::with_capacity(vertices),
            edges: Vec::with_capacity(edges),
            capsules: vec![Capsule::default(); capsules],
            starts: Vec::with_capacity(paths),
            parallels: Vec::with_capacity(parallels),
            around_north_pole: None,
        })
    }

    /// Counts the ring if it contains the north pole, and returns the side on which its polygon is.
    fn add_inside(&mut self, ring: &[Coord], is_hole: bool, budget: &dyn Budget) -> Result<i8> {
        let area = ring_area(ring, budget)?;
        let side = if (area.signed < 0.0) == is_hole { 1 } else { -1 };
        let count = self.around_north_pole.get_or_insert(0);
        if area.is_northern {
            *count += i64::from(area.turns) * i64::from(side);
        }
        Ok(side)
    }

    fn add_path(&mut self, path: &[Coord], side: i8, budget: &dyn Budget) -> Result<()> {
        budget.work(super::EDGE_STEPS)?;
        let edges_before = self.edges.len();
        let start = self.add_vertex(path[0]);
        self.starts.push(start);

        let mut last = start;
        for edge in paced_edges(path, budget) {
            each_piece(path, edge?, &mut |piece| {
                let next = self.add_vertex(piece.to);
                self.add_piece(&piece, [last, next], side);
                last = next;
            });
        }
        if self.edges.len() == edges_before {
            self.edges.push(Edge { ends: [start; 2], sweep: Sweep::default() });
        }
        Ok(())
    }

    fn add_vertex(&mut self, point: Coord) -> u32 {
        self.vertices.push(Vertex::of(point));
        (self.vertices.len() - 1) as u32
    }

    fn add_piece(&mut self, piece: &Piece, ends: [u32; 2], side: i8) {
        let longitudes = ends.map(|end| self.vertices[end as usize].longitude);
        let sweep = Sweep { turns: libm::round((piece.east - (longitudes[1] - longitudes[0])) / 360.0) as i8, side };
        let latitude = piece.from.y;
        match piece.course {
            Course::Arc => self.edges.push(Edge { ends, sweep }),
            Course::Parallel if latitude == -90.0 || (latitude == 90.0 && side == 0) => {}
            Course::Parallel => self.parallels.push(Parallel { latitude, longitudes, sweep }),
        }
    }

    fn build(&mut self, node: Node, budget: &dyn Budget) -> Result<()> {
        let (vertices, edges) = (&self.vertices, &mut self.edges[node.start..node.end]);
        budget.work(edges.len() * BUILD_STEPS)?;
        let ends = |edge: &Edge| [vertices[edge.ends[0] as usize].vector, vertices[edge.ends[1] as usize].vector];
        let capsule = match &*edges {
            [first, .., last] if is_path(edges) => {
                Capsule::along([ends(first)[0], ends(last)[1]], edges.iter().map(ends))
            }
            _ => Capsule::around(edges.iter().map(ends)),
        };
        self.capsules[node.index] = capsule;

        let Some([first, second]) = node.children() else { return Ok(()) };
        if !is_path(&edges[edges.len() / 4..edges.len() * 3 / 4]) {
            let axis = capsule.axis();
            let position = |edge: &Edge| axis.dot(vertices[edge.ends[0] as usize].vector);
            edges.select_nth_unstable_by(first.end - first.start, |a, b| position(a).total_cmp(&position(b)));
        }
        self.build(first, budget)?;
        self.build(second, budget)
    }

    pub fn root(&self) -> Node {
        Node { index: 1, start: 0, end: self.edges.len() }
    }

    pub fn capsule(&self, node: Node) -> &Capsule {
        &self.capsules[node.index]
    }

    /// The arcs below a node.
    pub fn arcs(&self, node: Node) -> impl Iterator<Item = Arc> {
        let vector = |end: u32| self.vertices[end as usize].vector;
        self.edges[node.start..node.end].iter().map(move |edge| Arc::new(vector(edge.ends[0]), vector(edge.ends[1])))
    }

    /// The latitudes of the parallels that belong to the geometry, from south to north.
    pub fn parallels(&self) -> impl Iterator<Item = f64> {
        self.parallels.iter().map(|parallel| parallel.latitude)
    }

    /// The degrees between a range of latitudes and the nearest whole parallel. None if there is no such parallel.
    pub fn gap_to_parallels(&self, [south, north]: [f64; 2]) -> Option<f64> {
        let next = self.parallels.partition_point(|parallel| parallel.latitude < south);
        let below = self.parallels[..next].last().map(|parallel| south - parallel.latitude);
        let above = self.parallels.get(next).map(|parallel| (parallel.latitude - north).max(0.0));
        below.into_iter().chain(above).reduce(f64::min)
    }

    /// Whether a polygon contains the first point of a path of another outline.
    pub fn contains_start_of(&self, other: &Outline, budget: &dyn Budget) -> Result<bool> {
        for start in other.starts.iter().take_while(|_| self.around_north_pole.is_some()) {
            if self.contains(&other.vertices[*start as usize], budget)? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Whether a polygon contains a point. The count of polygons at the north pole is known, and each edge on the way south changes it.
    pub fn contains(&self, point: &Vertex, budget: &dyn Budget) -> Result<bool> {
        let Some(mut count) = self.around_north_pole else { return Ok(false) };
        budget.work(super::EDGE_STEPS + self.parallels.len() * VISIT_STEPS)?;
        if !self.parallels.is_empty() {
            let latitude = point.vector.latitude();
            for parallel in self.parallels.iter().filter(|parallel| parallel.latitude >= latitude) {
                count += parallel.sweep.change(parallel.longitudes, point.longitude);
            }
        }
        let (sin, cos) = sin_cos(point.longitude);
        Ok(count + self.changes(self.root(), point, Vector { x: cos, y: sin, z: 0.0 }, budget)? > 0)
    }

    /// The changes by the edges below a node that pass north of a point. `outward` points from the axis to the meridian of the point.
    fn changes(&self, node: Node, point: &Vertex, outward: Vector, budget: &dyn Budget) -> Result<i64> {
        let capsule = self.capsule(node);
        let east = Vector { x: -outward.y, y: outward.x, z: 0.0 };
        let meets_meridian = [east, east * -1.0, outward].into_iter().all(|direction| capsule.reach(direction) >= 0.0);
        if !meets_meridian || capsule.reach(Vector { x: 0.0, y: 0.0, z: 1.0 }) < point.vector.z {
            return Ok(0);
        }
        if let Some([first, second]) = node.children() {
            return Ok(self.changes(first, point, outward, budget)? + self.changes(second, point, outward, budget)?);
        }

        budget.work(LEAF_EDGES * VISIT_STEPS)?;
        let change = |edge: &Edge| {
            let [from, to] = edge.ends.map(|end| &self.vertices[end as usize]);
            let change = edge.sweep.change([from.longitude, to.longitude], point.longitude);
            if change != 0 && point.is_south_of(from, to) { change } else { 0 }
        };
        Ok(self.edges[node.start..node.end].iter().map(change).sum())
    }
}

/// Whether edges seem to follow each other in one path. A wrong guess only makes the tree slower.
fn is_path(edges: &[Edge]) -> bool {
    matches!(edges, [first, .., last] if last.ends[1].checked_sub(first.ends[0]) == Some(edges.len() as u32))
}

impl Vertex {
    pub fn of(point: Coord) -> Vertex {
        Vertex { vector: Vector::of(point), longitude: wrap(point.x) }
    }

    /// Whether an arc that crosses the meridian of the point does so to its north.
    fn is_south_of(&self, from: &Vertex, to: &Vertex) -> bool {
        let slope = |vertex: &Vertex| vertex.vector.z / vertex.vector.radius();
        let before = eastward(from.longitude, self.longitude).abs();
        let after = eastward(self.longitude, to.longitude).abs();
        slope(self) * sin_cos(before + after).0.abs() < slope(from) * sin_cos(after).0 + slope(to) * sin_cos(before).0
    }
}

impl Sweep {
    /// How many more polygons are south of the piece than north of it, on a meridian. Only exact comparisons decide that, so a vertex
    /// on the meridian counts for exactly one of its two pieces.
    fn change(self, [from, to]: [f64; 2], meridian: f64) -> i64 {
        let eastward = i64::from(self.turns) + i64::from(to > meridian) - i64::from(from > meridian);
        -eastward * i64::from(self.side)
    }
}

impl Node {
    /// None for a leaf.
    pub fn children(self) -> Option<[Node; 2]> {
        let middle = self.start.midpoint(self.end);
        let first = Node { index: 2 * self.index, start: self.start, end: middle };
        let second = Node { index: 2 * self.index + 1, start: middle, end: self.end };
        (self.end - self.start > LEAF_EDGES).then_some([first, second])
    }
}
