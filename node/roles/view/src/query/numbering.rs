//! One numbering for the terms of all layers.
//!
//! The layers are lined up, the largest first, and each gets as many ids as its dictionary has. A
//! term has its id in the first layer that lists it, and its places in later layers stay unused:
//!
//! ```text
//! layer      ann bob eve  |  bob joe  |  joe zoe
//! id           0   1   2  |    1   4  |    4   6
//! ```
//!
//! So the columns of the first layer are used as they are, and those of the others pass through an
//! array. The array depends only on the layers before it, which change more rarely than its own. It
//! is cached for all queries, and each entry is searched when a query first needs it.

use super::objects::local_ids;
use beam_engine::{Id, IdRange, IdSet};
use beam_segments::Segment;
use beam_store::{Layer, Snapshot, StorageError};
use beam_wire::TermId;
use beam_wire::env::Size;
use std::sync::atomic::AtomicU32;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, OnceLock};
use xxhash_rust::xxh3::xxh3_128;

type Result<T> = std::result::Result<T, StorageError>;

/// An entry of an array that was not searched yet.
const UNKNOWN: Id = Id::MAX;
/// A layer with fewer ids is replaced within a few writes, so its array is not cached.
const CACHED_IDS_MIN: u32 = 64;

pub struct Numbering {
    pub layers: Vec<Numbered>,
    /// Some facts are in no numbered layer: the view has too many ids, or data of an earlier
    /// layout.
    pub has_rest: bool,
}

/// A layer with its ids.
pub struct Numbered {
    pub layer: Layer,
    /// The id of its local id 0.
    pub first: Id,
    /// A hash of the numbers of this layer and of those before it. With equal hashes, their terms
    /// have equal ids.
    pub lineage: u128,
    /// The id for each local id; none if the array would not fit into the cache.
    array: OnceLock<Option<Arc<Array>>>,
}

/// The id for each local id.
struct Array(Box<[AtomicU32]>);

impl Numbered {
    pub fn segment(&self) -> &Arc<Segment> {
        self.layer.segment()
    }

    /// The first id of the next layer.
    pub fn end(&self) -> Id {
        self.first + self.segment().ids()
    }

    fn array(&self) -> Option<&Array> {
        let segment = self.segment();
        let bytes = segment.ids() as usize * size_of::<Id>();
        let create = || {
            let array =
                Arc::new(Array((0..segment.ids()).map(|_| AtomicU32::new(UNKNOWN)).collect()));
            if segment.ids() >= CACHED_IDS_MIN {
                segment.keep_derived(self.lineage, array.clone(), bytes);
            }
            array
        };
        let fits = bytes <= segment.derived_bytes_max();
        self.array
            .get_or_init(|| fits.then(|| segment.derived(self.lineage).unwrap_or_else(create)))
            .as_deref()
    }
}

impl Numbering {
    pub fn of(snapshot: &Snapshot) -> Numbering {
        let mut numbering = Numbering { layers: Vec::new(), has_rest: false };
        let mut lineage = 0u128;
        for layer in snapshot.layers() {
            let first = numbering.ids();
            let end = first as usize + layer.segment().ids() as usize;
            if first > 0 && snapshot.sizes().is_exceeded(Size::NumberedIds, end) {
                numbering.has_rest = true;
                break;
            }
            lineage =
                xxh3_128([lineage, layer.number.into()].map(u128::to_le_bytes).as_flattened());
            numbering.layers.push(Numbered { layer, first, lineage, array: OnceLock::new() });
        }
        numbering
    }

    /// All ids are below this.
    pub fn ids(&self) -> Id {
        self.layers.last().map_or(0, Numbered::end)
    }

    /// The position of a layer, if it is numbered.
    pub fn position(&self, layer: &Layer) -> Option<usize> {
        self.layers.iter().position(|numbered| numbered.layer.number == layer.number)
    }

    /// The layer in which an id is, and the local id there.
    #[inline]
    pub fn place(&self, id: Id) -> Option<(&Segment, u32)> {
        let layer = self.layers.iter().find(|layer| id < layer.end())?;
        Some((layer.segment(), id - layer.first))
    }

    /// The id of each term that has one.
    pub fn search(&self, terms: &[TermId]) -> Result<Vec<Option<Id>>> {
        search_in(&self.layers, terms)
    }

    /// The terms with some ids; anything for other numbers.
    pub fn term_ids(&self, ids: &[Id]) -> Result<Vec<TermId>> {
        let Some((first, others)) = self.layers.split_first() else {
            return Ok(vec![TermId::DEFAULT_GRAPH; ids.len()]);
        };
        let mut terms = first.segment().term_ids(ids)?;
        if others.is_empty() {
            return Ok(terms);
        }

        let mut rows_by_layer = vec![Vec::new(); others.len()];
        let later_ids = first.end()..self.ids();
        for (row, id) in ids.iter().enumerate().filter(|(_, id)| later_ids.contains(id)) {
            rows_by_layer[others.partition_point(|layer| layer.first <= *id) - 1].push(row);
        }
        for (layer, rows) in others.iter().zip(rows_by_layer).filter(|(_, rows)| !rows.is_empty()) {
            let locals = Vec::from_iter(rows.iter().map(|row| ids[*row] - layer.first));
            rows.into_iter()
                .zip(layer.segment().term_ids(&locals)?)
                .for_each(|(row, term)| terms[row] = term);
        }
        Ok(terms)
    }

    /// The ids of the terms in a range.
    pub fn ids_in(&self, range: IdRange) -> Result<IdSet> {
        let of_layer = |layer: &Numbered| {
            let locals = local_ids(layer.segment(), range)?;
            Ok(layer.first + locals.start..layer.first + locals.end)
        };
        self.layers.iter().map(of_layer).collect()
    }

    /// The local id that each of some ids has in the layer at a position.
    pub fn localize(&self, position: usize, ids: &[Id]) -> Result<Vec<Option<u32>>> {
        let layer = &self.layers[position];
        let own = layer.first..layer.end();
        let mut locals =
            Vec::from_iter(ids.iter().map(|id| own.contains(id).then(|| id - own.start)));

        let earlier = Vec::from_iter((0..ids.len()).filter(|row| ids[*row] < own.start));
        if !earlier.is_empty() {
            let runs = || earlier.chunk_by(|a, b| ids[*a] == ids[*b]);
            let terms = self.term_ids(&Vec::from_iter(runs().map(|run| ids[run[0]])))?;
            for (run, term) in runs().zip(terms) {
                let local = layer.segment().local_id(&term)?;
                run.iter().for_each(|row| locals[*row] = local);
            }
        }
        Ok(locals)
    }

    /// Replaces local ids of the layer at a position by ids.
    pub fn translate(&self, position: usize, column: &mut [u32]) -> Result<()> {
        if position == 0 {
            return Ok(());
        }
        let layer = &self.layers[position];
        let array = layer.array().map_or(&[][..], |array| &array.0);
        let mut unknown = Vec::new();
        for (row, cell) in column.iter_mut().enumerate() {
            match array.get(*cell as usize).map_or(UNKNOWN, |id| id.load(Relaxed)) {
                UNKNOWN => unknown.push((*cell, row)),
                id => *cell = id,
            }
        }
        if unknown.is_empty() {
            return Ok(());
        }

        unknown.sort_unstable();
        let runs = || unknown.chunk_by(|a, b| a.0 == b.0);
        let terms = layer.segment().term_ids(&Vec::from_iter(runs().map(|run| run[0].0)))?;
        for (run, earlier) in runs().zip(search_in(&self.layers[..position], &terms)?) {
            let (local, _) = run[0];
            let id = earlier.unwrap_or(layer.first + local);
            if let Some(entry) = array.get(local as usize) {
                entry.store(id, Relaxed);
            }
            run.iter().for_each(|(_, row)| column[*row] = id);
        }
        Ok(())
    }
}

/// The ids of terms in the first few layers.
fn search_in(layers: &[Numbered], terms: &[TermId]) -> Result<Vec<Option<Id>>> {
    let Some((first, others)) = layers.split_first() else { return Ok(vec![None; terms.len()]) };
    let mut ids = first.segment().search_all(terms)?;
    for layer in others {
        // Most terms are not there, which the layer's filter shows.
        for (id, term) in ids.iter_mut().zip(terms).filter(|(id, _)| id.is_none()) {
            *id = layer.segment().local_id(term)?.map(|local| layer.first + local);
        }
    }
    Ok(ids)
}
