//! Geometries as GeoSPARQL 1.1 has them: how they are written, related, measured, combined and
//! found by their boxes.
//!
//! [`Geometry::read`] is the way in, and [`Geometry::write`] the way out. A [`Relation`] or a
//! [`Pattern`] tells how two geometries lie to each other. Measures and constructions are methods
//! of [`Geometry`]. A [`BoxTree`] of [`Bounds`] proposes the geometries near a window.
//!
//! Relations are planar and exact. Metres are on a sphere, or in the plane of a national grid.
//! Every machine computes the same bits, because all functions beyond arithmetic come from `libm`.
//! No input may panic, or take time or memory that its [`Budget`] has not granted.
//!
//! The crate knows nothing of RDF terms or queries. It leaves out KML, curves, and transformations
//! that need files of corrections. Z and M are read and written, and ignored otherwise.

mod boxes;
mod budget;
mod construct;
mod edges;
mod geometry;
mod measure;
mod read;
mod relate;
mod sphere;
mod system;
mod transform;
mod windows;
mod write;

pub use boxes::{Bounds, BoxTree};
pub use budget::{Budget, Error, Result, Unlimited};
pub use construct::{Collection, Needed};
pub use geometry::{Format, Geometry, Kind};
pub use read::{DEPTH_MAX, POINTS_MAX};
pub use relate::{Matrix, Pattern, Relation, relate};
pub use sphere::EARTH_RADIUS;
pub use system::System;
pub use windows::SystemBoxes;
pub use write::WRITTEN_BYTES_MAX;
