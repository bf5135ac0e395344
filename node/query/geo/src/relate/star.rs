//! What one geometry looks like around one point: the edges that leave it, and the polygons between
//! them.
//!
//! Angles count counterclockwise from just above the positive x axis. The *winding* of a point is
//! the number of polygons that cover the sector at the angle 0, as [`Edges::winding`] returns it.
//! Each ray of a ring changes that number by one.

use super::Location;
use crate::edges::{Edge, Edges, Meter, Role, orientation, push};
use crate::{Budget, Result};
use geo_types::Coord;
use std::cmp::Ordering;

/// The direction from `tail` to `head`. The centre of the star lies between them, or at `tail`, and
/// may have no exact coordinates.
#[derive(Clone, Copy)]
pub(super) struct Direction {
    pub tail: Coord,
    pub head: Coord,
}

impl Direction {
    /// Orders two directions from one centre by their angles.
    #[inline]
    fn order(&self, other: &Self) -> Ordering {
        let is_downward = |ray: &Self| (ray.head.y, ray.tail.x) < (ray.tail.y, ray.head.x);
        is_downward(self)
            .cmp(&is_downward(other))
            .then_with(|| orientation(self.tail, self.head, other.head).reverse())
    }
}

struct Ray {
    direction: Direction,
    /// How the number of polygons changes when the ray is crossed counterclockwise: 0 for a line.
    step: i32,
}

/// What a geometry has along one direction from the centre.
pub(super) struct Stretch {
    pub location: Location,
    /// The number of polygons on the left, and on the right.
    pub left: i32,
    pub right: i32,
}

#[derive(Default)]
pub(super) struct Star {
    rays: Vec<Ray>,
    /// The highest role of an edge at the centre.
    role: Option<Role>,
}

impl Star {
    pub fn clear(&mut self) {
        self.rays.clear();
        self.role = None;
    }

    /// Adds an edge that has the centre. The centre is `None` where edges cross between their ends.
    #[inline]
    pub fn add(&mut self, edge: &Edge, centre: Option<Coord>, budget: &dyn Budget) -> Result<()> {
        self.role = self.role.max(Some(edge.role));
        let step = i32::from(edge.role == Role::Ring);
        for (tail, head, step) in [(edge.from, edge.to, step), (edge.to, edge.from, -step)] {
            if centre != Some(head) {
                push(&mut self.rays, Ray { direction: Direction { tail, head }, step }, budget)?;
            }
        }
        Ok(())
    }

    /// The location of the centre in the geometry that has `edges`. A polygon hides the lines in
    /// it, and a line the points.
    pub fn location(
        &mut self,
        centre: Option<Coord>,
        winding: i32,
        edges: &Edges,
        meter: &mut Meter<'_>,
    ) -> Result<Location> {
        if self.role == Some(Role::Ring) && (winding == 0 || self.has_gap(winding, meter)?) {
            return Ok(Location::Boundary);
        }
        Ok(match self.role {
            _ if winding != 0 => Location::Interior,
            Some(Role::Line) if centre.is_some_and(|centre| edges.is_end(centre)) => {
                Location::Boundary
            }
            Some(_) => Location::Interior,
            None => Location::Exterior,
        })
    }

    /// Whether a sector is in no polygon.
    fn has_gap(&mut self, mut winding: i32, meter: &mut Meter<'_>) -> Result<bool> {
        meter.sort(&mut self.rays, |one, other, _| one.direction.order(&other.direction))?;
        Ok(self.rays.chunk_by(|one, next| one.direction.order(&next.direction).is_eq()).any(
            |rays| {
                winding += rays.iter().map(|ray| ray.step).sum::<i32>();
                winding == 0
            },
        ))
    }

    /// The winding of the centre, from the number of polygons on the right of a direction.
    pub fn winding(&self, direction: &Direction, right: i32) -> i32 {
        let before =
            self.rays.iter().filter(|ray| ray.step != 0 && ray.direction.order(direction).is_lt());
        right - before.map(|ray| ray.step).sum::<i32>()
    }

    pub fn stretch(&self, direction: &Direction, winding: i32) -> Stretch {
        let mut right = winding;
        let mut change = 0;
        let mut is_on_ring = false;
        let mut is_on_line = false;
        for ray in &self.rays {
            match ray.direction.order(direction) {
                Ordering::Less => right += ray.step,
                Ordering::Equal if ray.step == 0 => is_on_line = true,
                Ordering::Equal => {
                    change += ray.step;
                    is_on_ring = true;
                }
                Ordering::Greater => {}
            }
        }

        let left = right + change;
        let location = match (left != 0 && right != 0, is_on_ring, is_on_line) {
            (true, _, _) | (false, false, true) => Location::Interior,
            (false, true, _) => Location::Boundary,
            (false, false, false) => Location::Exterior,
        };
        Stretch { location, left, right }
    }
}
