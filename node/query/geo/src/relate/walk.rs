//! Follows one edge through both geometries, and notes in the matrix where its points and its two
//! sides lie.
//!
//! The edges that touch it, also those of its own geometry, cut it at *nodes*. A [`Star`] for each
//! geometry gives the location of a node, and that of the stretch to the next node. The number of
//! polygons on the left is carried from node to node, and on to the next edge, so only the first
//! point of a chain is located by a search.
//!
//! Every point, line and area that two geometries divide the plane into is a node, a stretch, or
//! beside a stretch. So walking all edges of both gives the whole matrix.

use super::star::{Direction, Star};
use super::{Dimension, Location, Matrix};
use crate::Result;
use crate::edges::{
    Edge, Edges, Meter, estimate_crossings, lexical, order_crossings, orientation, push,
};
use geo_types::Coord;
use std::cmp::Ordering;
use std::ops::ControlFlow;

/// The nanoseconds for an edge at a node, and for ordering two crossings exactly.
const STEPS_PER_RAY: usize = 50;
const STEPS_PER_EXACT_ORDER: usize = 3000;

/// A place on the edge that is walked.
#[derive(Clone, Copy)]
enum EdgePoint {
    /// The end of some edge.
    Vertex(Coord),
    /// Where an edge crosses. Its ends are in the order that has the start of the walk on the left.
    Crossing([Coord; 2]),
}

/// An edge that touches the edge that is walked.
#[derive(Clone, Copy)]
pub(super) struct Contact {
    pub edge: Edge,
    /// The index of the edge's geometry.
    owner: usize,
    place: EdgePoint,
    span: Span,
}

impl Contact {
    /// Whether the edge lies wholly on the edge that is walked, so that a walk along it would show
    /// nothing new.
    pub fn is_covered(&self) -> bool {
        let is_end = |point| point == self.edge.from || point == self.edge.to;
        matches!(
            (self.place, self.span),
            (EdgePoint::Vertex(start), Span::Until(end))
                if is_end(start) && is_end(end)
        )
    }
}

#[derive(Clone, Copy, PartialEq)]
enum Span {
    /// The edge touches at one point.
    Here,
    /// The edge runs along, up to that point.
    Until(Coord),
    /// An edge that ran along ends here. The contact only marks the node.
    Ends,
}

pub(super) struct Walker<'a> {
    edges: [&'a Edges; 2],
    pub matrix: Matrix,
    contacts: Vec<Contact>,
    /// The contacts that have the current node.
    present: Vec<Contact>,
    stars: [Star; 2],
    /// The end of the last walk, and its winding in both geometries.
    last: Option<(Coord, [i32; 2])>,
}

impl<'a> Walker<'a> {
    pub fn new(edges: [&'a Edges; 2]) -> Self {
        let matrix = Matrix::UNKNOWN;
        Self {
            edges,
            matrix,
            contacts: Vec::new(),
            present: Vec::new(),
            stars: Default::default(),
            last: None,
        }
    }

    /// Begins with an edge of the geometry `owner`, and returns its contacts with the other
    /// geometry.
    pub fn begin(
        &mut self,
        owner: usize,
        edge: &Edge,
        meter: &mut Meter<'_>,
    ) -> Result<&[Contact]> {
        self.contacts.clear();
        self.gather(1 - owner, edge, meter)?;
        Ok(&self.contacts)
    }

    /// Walks the edge that [`Walker::begin`] was last called with.
    pub fn finish(&mut self, owner: usize, edge: &Edge, meter: &mut Meter<'_>) -> Result<()> {
        self.gather(owner, edge, meter)?;
        meter.sort(&mut self.contacts, |one, other, meter| {
            order(edge, one.place, other.place, meter)
        })?;

        let forward = Direction { tail: edge.from, head: edge.to };
        let backward = Direction { tail: edge.to, head: edge.from };
        let mut windings = self.windings(edge.from, meter)?;
        let mut lefts: Option<[i32; 2]> = None;
        let mut next = 0;
        self.present.clear();
        while next < self.contacts.len() {
            let centre = self.enter_node(edge, &mut next, meter)?;
            if let Some([first, second]) = lefts {
                windings = [
                    self.stars[0].winding(&backward, first),
                    self.stars[1].winding(&backward, second),
                ];
            }
            let mut locate =
                |at: usize| self.stars[at].location(centre, windings[at], self.edges[at], meter);
            self.matrix.raise([locate(0)?, locate(1)?], Dimension::Point);
            if centre != Some(edge.to) {
                lefts = Some(self.leave_node(&forward, windings));
            }
        }
        self.last = Some((edge.to, windings));
        Ok(())
    }

    fn gather(&mut self, owner: usize, walked: &Edge, meter: &mut Meter<'_>) -> Result<()> {
        let budget = meter.budget;
        let _: ControlFlow<()> = self.edges[owner].visit_touching(walked, meter, |edge| {
            let (place, span) = meeting(walked, &edge);
            push(&mut self.contacts, Contact { edge, owner, place, span }, budget)?;
            if let Span::Until(end) = span {
                push(
                    &mut self.contacts,
                    Contact { edge, owner, place: EdgePoint::Vertex(end), span: Span::Ends },
                    budget,
                )?;
            }
            Ok(ControlFlow::Continue(()))
        })?;
        Ok(())
    }

    fn windings(&self, point: Coord, meter: &mut Meter<'_>) -> Result<[i32; 2]> {
        let mut search = |edges: &Edges| {
            if edges.has_area() { edges.winding(point, meter, |_| Ok(())) } else { Ok(0) }
        };
        match self.last {
            Some((end, windings)) if end == point => Ok(windings),
            _ => Ok([search(self.edges[0])?, search(self.edges[1])?]),
        }
    }

    /// Makes the stars of the node at the contact `next`, and passes its contacts. Returns the node
    /// if it is a vertex.
    fn enter_node(
        &mut self,
        walked: &Edge,
        next: &mut usize,
        meter: &mut Meter<'_>,
    ) -> Result<Option<Coord>> {
        let first = *next;
        let mut centre = None;
        while let Some(contact) = self.contacts.get(*next) {
            if *next > first
                && order(walked, self.contacts[first].place, contact.place, meter).is_ne()
            {
                break;
            }
            if let EdgePoint::Vertex(vertex) = contact.place {
                centre = Some(vertex);
            }
            if contact.span != Span::Ends {
                push(&mut self.present, *contact, meter.budget)?;
            }
            *next += 1;
            meter.spend(STEPS_PER_RAY)?;
        }

        meter.spend(STEPS_PER_RAY * self.present.len())?;
        self.stars.iter_mut().for_each(Star::clear);
        for contact in &self.present {
            self.stars[contact.owner].add(&contact.edge, centre, meter.budget)?;
        }
        self.present
            .retain(|contact| matches!(contact.span, Span::Until(end) if Some(end) != centre));
        Ok(centre)
    }

    /// Notes the stretch that follows the current node, and returns the number of polygons on its
    /// left in both geometries.
    fn leave_node(&mut self, forward: &Direction, windings: [i32; 2]) -> [i32; 2] {
        let [a, b] = [0, 1].map(|at| self.stars[at].stretch(forward, windings[at]));
        let side =
            |polygons: i32| if polygons == 0 { Location::Exterior } else { Location::Interior };
        self.matrix.raise([a.location, b.location], Dimension::Line);
        self.matrix.raise([side(a.left), side(b.left)], Dimension::Area);
        self.matrix.raise([side(a.right), side(b.right)], Dimension::Area);
        [a.left, b.left]
    }
}

/// Where an edge that touches `walked` first meets it, and for how long.
fn meeting(walked: &Edge, edge: &Edge) -> (EdgePoint, Span) {
    let vertex = match (walked.side_of(edge.from), walked.side_of(edge.to)) {
        (Ordering::Equal, Ordering::Equal) => {
            let is_before = |one, other| along(walked, one, other).is_lt();
            let (first, last) = if is_before(edge.from, edge.to) {
                (edge.from, edge.to)
            } else {
                (edge.to, edge.from)
            };
            let start = if is_before(first, walked.from) { walked.from } else { first };
            let end = if is_before(walked.to, last) { walked.to } else { last };
            return (
                EdgePoint::Vertex(start),
                if start == end { Span::Here } else { Span::Until(end) },
            );
        }
        (Ordering::Equal, _) => edge.from,
        (_, Ordering::Equal) => edge.to,
        _ => match (edge.side_of(walked.from), edge.side_of(walked.to)) {
            (Ordering::Equal, _) => walked.from,
            (_, Ordering::Equal) => walked.to,
            (Ordering::Greater, _) => {
                return (EdgePoint::Crossing([edge.from, edge.to]), Span::Here);
            }
            (Ordering::Less, _) => return (EdgePoint::Crossing([edge.to, edge.from]), Span::Here),
        },
    };
    (EdgePoint::Vertex(vertex), Span::Here)
}

/// Orders two places along the edge that is walked.
#[inline]
fn order(walked: &Edge, one: EdgePoint, other: EdgePoint, meter: &mut Meter<'_>) -> Ordering {
    match (one, other) {
        (EdgePoint::Vertex(one), EdgePoint::Vertex(other)) => along(walked, one, other),
        (EdgePoint::Vertex(vertex), EdgePoint::Crossing([from, to])) => {
            orientation(from, to, vertex).reverse()
        }
        (EdgePoint::Crossing([from, to]), EdgePoint::Vertex(vertex)) => {
            orientation(from, to, vertex)
        }
        (EdgePoint::Crossing(one), EdgePoint::Crossing(other)) if one == other => Ordering::Equal,
        (EdgePoint::Crossing(one), EdgePoint::Crossing(other)) => {
            estimate_crossings(walked.from, walked.to, one, other).unwrap_or_else(|| {
                meter.add(STEPS_PER_EXACT_ORDER);
                order_crossings(walked.from, walked.to, one, other)
            })
        }
    }
}

/// Orders two points on the line through the edge that is walked.
#[inline]
fn along(walked: &Edge, one: Coord, other: Coord) -> Ordering {
    if lexical(&walked.from, &walked.to).is_le() {
        lexical(&one, &other)
    } else {
        lexical(&other, &one)
    }
}
