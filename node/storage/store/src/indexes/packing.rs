//! Packs the objects of a layer into the parts of a spatial index.
//!
//! Objects come in the order of their hashes. A *run* of them, as many as may be in memory, is
//! divided into [groups](Group). Each group is sorted along a Hilbert curve, and cut into parts. So
//! a small window meets one or two parts of each run.
//!
//! A run has up to 1,048,576 objects, or one for every 448 bytes of `cache_mib` if that is fewer. A
//! part has up to 16,384 objects. A search keeps a part as a packed R-tree in the cache, at 21
//! bytes an object.
//!
//! ```text
//! key      postcard: group, box around the part, number of objects
//! part     object…, along the curve
//! object   least x(4)  least y(4)  greatest x(4)  greatest y(4)  local id(4)
//! ```
//!
//! Coordinates are little-endian floats, rounded outwards. Frequent objects of the predicate are
//! proposed for every window. Each other object is in one group:
//!
//! | group | objects | proposed for |
//! | --- | --- | --- |
//! | 0, with a system's key | the geometries of that system; those of a grid are in degrees | windows that meet their boxes |
//! | 1 | terms that are missing, and further systems once a run has 64 groups | every window |
//! | 2 | empty geometries, and terms that are no geometries that Beam reads | the windows that ask for them |
//!
//! A window that asks for group 2 also has the geometries of all other systems.

use super::objects::{Objects, Report};
use crate::{Layer, Result, Snapshot};
use beam_geo::{Bounds, BoxTree, Geometry, SystemBoxes, Unlimited};
use beam_wire::codec;
use beam_wire::env::Size;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Raise this number whenever a literal may get another group or a larger box than before.
pub(super) const BOXES_VERSION: u32 = 3;

/// A part has this fraction of [`Size::SmallSegmentRows`] as objects: 16,384, in 320 KiB.
const PART_ONE_IN: usize = 4;
/// A run has at most so many parts, and so a million objects.
const RUN_PARTS_MAX: usize = 64;
/// The memory of an object while its run is sorted.
const SORTED_BYTES: usize = 56;
/// A run has at most so many groups of its own for unusual reference systems. The geometries of
/// further ones are always proposed.
const GROUPS_MAX: usize = 64;
/// The first byte of an encoded `Term::Literal`.
const TYPED_LITERAL: u8 = 2;

/// Objects that a search treats alike.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Group {
    /// The geometries of the reference system with this key.
    System(u64),
    /// The objects that every window has, because their place is not known.
    Always,
    /// Empty geometries, and terms that are no geometries that Beam reads.
    Boxless,
}

/// What a search knows of a part without reading it.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Summary {
    /// The group of its objects.
    pub group: Group,
    /// The bits of the box around its objects.
    pub bounds: [u32; 4],
    /// The number of its objects.
    pub objects: u32,
}

/// Collects the objects of one run.
pub(super) struct Packer {
    groups: BTreeMap<Group, Vec<(Bounds, u32)>>,
    part_objects: usize,
    run_objects: usize,
}

impl Packer {
    pub fn new(snapshot: &Snapshot, layer: &Layer) -> Packer {
        let part_objects = snapshot.sizes().get(Size::SmallSegmentRows).div_ceil(PART_ONE_IN);
        let fitting = layer.segment().derived_bytes_max() / SORTED_BYTES;
        let run_objects = fitting.clamp(part_objects, RUN_PARTS_MAX * part_objects);
        Packer { groups: BTreeMap::new(), part_objects, run_objects }
    }

    /// The parts of the next objects; none at the end.
    pub fn next_run(
        &mut self,
        objects: &mut Objects<'_>,
        report: Report<'_>,
    ) -> Result<Vec<(Summary, BoxTree)>> {
        for _ in 0..self.run_objects {
            let Some(local) = objects.read()? else { break };
            report(objects.rows_read())?;
            self.add(local, objects.literal(local)?.as_deref());
        }
        Ok(self.take_parts())
    }

    /// Adds an object with its encoded term. An object whose term is missing is always proposed.
    pub fn add(&mut self, local: u32, term: Option<&[u8]>) {
        let (mut group, bounds) = term.map_or((Group::Always, Bounds::ALL), place_of);
        let is_unusual = matches!(group, Group::System(1..));
        if is_unusual && self.groups.len() >= GROUPS_MAX && !self.groups.contains_key(&group) {
            group = Group::Always;
        }
        self.groups.entry(group).or_default().push((bounds, local));
    }

    /// The parts of the objects that were added since the last call.
    pub fn take_parts(&mut self) -> Vec<(Summary, BoxTree)> {
        let mut parts = Vec::new();
        for (group, items) in std::mem::take(&mut self.groups) {
            for tree in BoxTree::new(items).split(self.part_objects) {
                let bounds = tree.bounds().unwrap_or(Bounds::ALL).to_bits();
                parts.push((Summary { group, bounds, objects: tree.values().len() as u32 }, tree));
            }
        }
        parts
    }
}

/// The group and the box of an encoded term. A panic in a parser would otherwise stop all merges of
/// the term's layer.
fn place_of(term: &[u8]) -> (Group, Bounds) {
    let [TYPED_LITERAL, texts @ ..] = term else { return (Group::Boxless, Bounds::ALL) };
    let Ok(((lexical, datatype), _)) = codec::take_borrowed::<(&str, &str)>(texts) else {
        return (Group::Always, Bounds::ALL);
    };
    let read = || Geometry::read(lexical, datatype, &Unlimited)?.index_place(&Unlimited);
    match std::panic::catch_unwind(read) {
        Ok(Ok(Some(SystemBoxes { system, boxes }))) => (Group::System(system.into()), boxes),
        Ok(Ok(None) | Err(_)) => (Group::Boxless, Bounds::ALL),
        Err(_) => (Group::Always, Bounds::ALL),
    }
}
