//! Builds the index of edges.

use super::{Chain, Edges, Extent, FAN_OUT, Role, lexical, not_finite, orientation};
use crate::geometry::{Part, for_each_part};
use crate::{Bounds, BoxTree, Budget, Result};
use geo_types::{Coord, Geometry as Shape};
use std::cmp::Ordering;

/// Up to this many chains are searched one by one.
const CHAINS_WITHOUT_TREE: usize = 4;

/// The nanoseconds that indexing takes for a point, and for a part.
const STEPS_PER_POINT: usize = 15;
const STEPS_PER_PART: usize = 150;

impl Edges {
    /// At most the memory of the index for that many points and parts.
    pub fn bytes(points: usize, parts: usize) -> usize {
        // A chain with more than `FAN_OUT` edges has less than one box for four points. Only lines
        // have ends. While the tree of chains is built, it holds each box twice, and a key to sort
        // by.
        let per_point = size_of::<Coord>() + size_of::<Extent>() / 4;
        let per_part = size_of::<Chain>() + 2 * size_of::<(Bounds, u32)>() + size_of::<u64>();
        let ends = 2 * parts.min(points.saturating_sub(parts));
        size_of::<Self>() + points * per_point + parts * per_part + ends * size_of::<Coord>()
    }

    /// Indexes a shape that has that many points and parts.
    pub fn new(shape: &Shape, points: usize, parts: usize, budget: &dyn Budget) -> Result<Self> {
        budget.reserve(Self::bytes(points, parts))?;
        budget.work(points * STEPS_PER_POINT + parts * STEPS_PER_PART)?;

        let mut edges = Self {
            points: Vec::with_capacity(points),
            chains: Vec::with_capacity(parts),
            boxes: Vec::new(),
            tree: None,
            ends: Vec::new(),
            is_rectangle: false,
        };
        let mut is_finite = true;
        for_each_part(shape, &mut |part| {
            is_finite &=
                part.points().iter().all(|point| point.x.is_finite() && point.y.is_finite());
            if is_finite {
                edges.add(part);
            }
        });
        if !is_finite {
            return Err(not_finite());
        }

        edges.boxes.shrink_to_fit();
        edges.chains.sort_unstable_by_key(|chain| (chain.role, chain.start));
        edges.find_ends();
        edges.is_rectangle = edges.has_one_rectangle();
        if edges.chains.len() > CHAINS_WITHOUT_TREE {
            let bounds =
                edges.chains.iter().map(|chain| Extent::around(edges.points_of(chain)).bounds());
            edges.tree = Some(BoxTree::new(bounds.zip(0..).collect()));
        }
        Ok(edges)
    }

    /// Adds a part without its repeated points. A part that has collapsed to a line or a point
    /// becomes one.
    fn add(&mut self, part: Part<'_>) {
        let start = self.points.len();
        self.points
            .extend(part.points().chunk_by(|one, next| one == next).map(|repeats| repeats[0]));
        let points = &mut self.points[start..];
        let role = match part {
            _ if points.is_empty() => return,
            _ if points.len() == 1 => Role::Point,
            Part::Point(_) | Part::Line(_) => Role::Line,
            _ if points.iter().all(|point| orientation(points[0], points[1], *point).is_eq()) => {
                Role::Line
            }
            Part::Shell(_) | Part::Hole(_) => Role::Ring,
        };
        if role == Role::Ring && is_counterclockwise(points) != matches!(part, Part::Shell(_)) {
            points.reverse();
        }

        let chain = Chain {
            start: start as u32,
            edges: points.len() as u32 - 1,
            boxes: self.boxes.len() as u32,
            role,
        };
        self.chains.push(chain);
        self.add_boxes(&chain);
    }

    /// Adds the levels of a chain's boxes, from the top down.
    fn add_boxes(&mut self, chain: &Chain) {
        let edges = chain.edges as usize;
        let spans = || {
            std::iter::successors(Some(FAN_OUT), |span| Some(span * FAN_OUT))
                .take_while(|span| *span < edges)
        };
        let mut end = self.boxes.len() + spans().map(|span| edges.div_ceil(span)).sum::<usize>();
        self.boxes.resize(end, Extent::of(Coord::zero()));

        let points = &self.points[chain.start as usize..][..=edges];
        let mut below = 0..0;
        for span in spans() {
            let level = end - edges.div_ceil(span)..end;
            for (index, at) in level.clone().enumerate() {
                let first = index * FAN_OUT;
                self.boxes[at] = if span == FAN_OUT {
                    Extent::around(&points[first..=edges.min(first + FAN_OUT)])
                } else {
                    let children =
                        &self.boxes[below.clone()][first..below.len().min(first + FAN_OUT)];
                    children
                        .iter()
                        .fold(children[0], |all, child| all.with(child.min).with(child.max))
                };
            }
            end = level.start;
            below = level;
        }
    }

    /// Finds the points at which an odd number of lines end.
    fn find_ends(&mut self) {
        let lines = self.chains(Role::Line).iter().map(|chain| self.points_of(chain));
        let mut ends: Vec<Coord> =
            lines.flat_map(|points| [points[0], points[points.len() - 1]]).collect();
        ends.sort_unstable_by(lexical);
        self.ends = ends
            .chunk_by(|one, next| one == next)
            .filter(|same| same.len() % 2 == 1)
            .map(|same| same[0])
            .collect();
        self.ends.shrink_to_fit();
    }

    fn has_one_rectangle(&self) -> bool {
        let [Chain { role: Role::Ring, edges: 4, .. }] = self.chains[..] else { return false };
        let is_along_axis = |edge: &[Coord]| edge[0].x == edge[1].x || edge[0].y == edge[1].y;
        let is_diagonal = |one: Coord, other: Coord| one.x != other.x && one.y != other.y;
        self.points.windows(2).all(is_along_axis)
            && is_diagonal(self.points[0], self.points[2])
            && is_diagonal(self.points[1], self.points[3])
    }
}

/// The direction of a closed ring without repeated points. The area decides where rounding can't
/// have changed its sign, because a ring that crosses itself may turn the wrong way at any one
/// corner.
fn is_counterclockwise(ring: &[Coord]) -> bool {
    let mut area = 0.0;
    let mut magnitude = 0.0;
    for edge in ring.windows(2) {
        let from = edge[0] - ring[0];
        let to = edge[1] - ring[0];
        area += from.x * to.y - from.y * to.x;
        magnitude += (from.x * to.y).abs() + (from.y * to.x).abs();
    }
    if area.abs() > magnitude * f64::EPSILON * (ring.len() + 4) as f64 + f64::MIN_POSITIVE {
        return area > 0.0;
    }

    let corners = ring.len() - 1;
    let least = (0..corners).min_by(|one, other| lexical(&ring[*one], &ring[*other])).unwrap_or(0);
    orientation(ring[(least + corners - 1) % corners], ring[least], ring[least + 1])
        != Ordering::Less
}
