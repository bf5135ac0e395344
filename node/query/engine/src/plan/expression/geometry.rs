//! The geometries of an expression. A long literal is read and parsed once, and then found by its
//! id.

use super::Code;
use crate::context::Cx;
use crate::context::geometries::{Entry, Geometries, bytes_of};
use crate::context::slices::Slices;
use crate::limits::lock;
use crate::limits::meter::Meter;
use crate::rows::batch::Var;
use crate::rows::bits::Bits;
use crate::rows::ids::Id;
use crate::rows::terms::{EncodedTerms, borrow, decode};
use crate::{QueryError, Result};
use beam_functions::{Call, Cell, Reach, geometry_of};
use beam_geo::Geometry;
use beam_wire::env::Size;
use foldhash::HashMap;
use std::ops::{Deref, Range};
use std::sync::{Arc, Mutex};

/// A shorter literal, such as a point, is parsed faster than it is kept.
const BATCH_LITERAL_BYTES_MIN: usize = 192;
/// A shorter literal is kept for one batch only, so that a scan of small polygons does not displace
/// the large ones.
const QUERY_LITERAL_BYTES_MIN: usize = 4096;
/// A batch forgets its geometries when all but the largest have more than this fraction of the
/// query's memory.
const BATCH_ONE_IN: usize = 64;
/// A slice whose terms take less than this fraction of their room may be followed by a longer one.
const SPARSE_ONE_IN: usize = 16;
/// A call of a function of GeoSPARQL.
pub struct SpatialCode {
    pub call: Call,
    /// The first arguments, and the others.
    pub geometries: Vec<GeometryCode>,
    pub rest: Vec<Code>,
    /// What the result says about the places of two geometries.
    pub reach: Option<Reach>,
}

impl SpatialCode {
    /// Whether the call has the same arguments in all rows. If it cannot use them, the query is at
    /// fault, and not its data.
    pub fn is_constant(&self) -> bool {
        self.geometries.iter().all(GeometryCode::is_constant)
            && self.rest.iter().all(|code| code.constant().is_some())
    }
}

pub enum GeometryCode {
    Given(Anchor),
    Computed(Code),
}

impl GeometryCode {
    pub fn is_constant(&self) -> bool {
        matches!(self, GeometryCode::Given(Anchor::Constant(_)))
    }
}

/// A geometry that need not be computed.
#[derive(Clone)]
pub enum Anchor {
    Constant(Arc<Geometry>),
    Variable(Var),
}

impl Anchor {
    pub fn var(&self) -> Option<Var> {
        if let Anchor::Variable(var) = self { Some(*var) } else { None }
    }
}

/// A geometry for one row.
pub enum Loaded<'a> {
    Borrowed(&'a Geometry),
    Shared(Arc<Geometry>),
    Own(Geometry),
}

impl Deref for Loaded<'_> {
    type Target = Geometry;

    fn deref(&self) -> &Geometry {
        match self {
            Loaded::Borrowed(geometry) => geometry,
            Loaded::Shared(geometry) => geometry,
            Loaded::Own(geometry) => geometry,
        }
    }
}

/// Finds the geometries of one batch.
#[derive(Default)]
pub struct Parsed {
    /// The geometries that were parsed before the current slice. Their terms are not read.
    earlier: HashMap<Id, Entry>,
    recent: Mutex<Geometries>,
}

impl Parsed {
    /// The next slice of the batch, without the terms of the geometries of some variables that are
    /// parsed already.
    pub async fn next_slice(
        &mut self,
        cx: Cx<'_>,
        slices: &mut Slices<'_>,
        vars: &Bits,
    ) -> Result<Option<(Range<usize>, EncodedTerms)>> {
        self.earlier.clear();
        for var in vars.iter() {
            let (kept, recent) = (lock(&cx.state.kept.geometries), lock(&self.recent));
            let known =
                |id: Id| Some((id, kept.entries.get(&id).or(recent.entries.get(&id))?.clone()));
            self.earlier.extend(
                slices.coming(cx, var).chunk_by(|a, b| a == b).filter_map(|same| known(same[0])),
            );
        }
        if self.earlier.is_empty() {
            return slices.next(cx).await;
        }

        let slice = slices
            .next_wanted(cx, |var, id| !vars.contains(var) || !self.earlier.contains_key(&id))
            .await?;
        if slice.as_ref().is_some_and(|(_, terms)| {
            terms.bytes() < cx.sizes().get(Size::QueryTermBytes) / SPARSE_ONE_IN
        }) {
            slices.widen();
        }
        Ok(slice)
    }

    /// The geometry with an id; none if its term cannot be used, and is skipped. `terms` are those
    /// of the current [slice](Parsed::next_slice).
    pub fn get(
        &self,
        cx: Cx<'_>,
        id: Id,
        terms: &EncodedTerms,
        meter: &Meter<'_>,
    ) -> Result<Option<Loaded<'_>>> {
        if let Some(entry) = self.earlier.get(&id) {
            return Ok(entry.as_deref().map(Loaded::Borrowed));
        }
        let encoded = terms.get(id).ok_or_else(QueryError::term_missing)?;
        if encoded.len() < BATCH_LITERAL_BYTES_MIN {
            return Ok(parse(encoded, meter)?.map(Loaded::Own));
        }

        let known = lock(&self.recent).entries.get(&id).cloned();
        let entry =
            match known.or_else(|| lock(&cx.state.kept.geometries).entries.get(&id).cloned()) {
                Some(entry) => entry,
                None => {
                    let reserved = meter.reserved();
                    let entry = parse(encoded, meter)?.map(Arc::new);
                    meter.set_reserved(reserved);
                    meter.release()?;
                    self.keep(cx, id, &entry, encoded.len())?;
                    entry
                }
            };
        Ok(entry.map(Loaded::Shared))
    }

    fn keep(&self, cx: Cx<'_>, id: Id, entry: &Entry, literal_bytes: usize) -> Result<()> {
        const WHAT: &str = "its geometries";
        if literal_bytes >= QUERY_LITERAL_BYTES_MIN
            && cx.resources.shortcuts.can_spare(bytes_of(entry))
        {
            return lock(&cx.state.kept.geometries)
                .insert(id, entry.clone(), || cx.resources.shortcuts.hold(WHAT));
        }

        let mut recent = lock(&self.recent);
        if recent.bytes - recent.largest > cx.resources.memory.max / BATCH_ONE_IN {
            *recent = Geometries::default();
        }
        recent.insert(id, entry.clone(), || cx.resources.memory.hold(WHAT))
    }
}

#[inline]
fn parse(encoded: &[u8], meter: &Meter<'_>) -> Result<Option<Geometry>> {
    meter.spend(encoded.len() / 4)?;
    let cell = match borrow(encoded) {
        Some(term) => Cell::Borrowed(term),
        None => meter.take(encoded.len()).and_then(|()| decode(encoded)).map(Cell::Owned)?,
    };
    geometry_of(&cell, meter).map(Some).or_else(|error| meter.failure(error).map_or(Ok(None), Err))
}
