//! The parts of a spatial index. Each is a tree of boxes whose values are local ids. A search reads
//! only the parts that its windows meet.

use super::objects::Objects;
use super::packing::{Packer, Summary};
use super::{IndexFile, TABLES};
use crate::files::Held;
use crate::versions::facts_at;
use crate::{Layer, Result, Snapshot, StorageError};
use beam_geo::BoxTree;
use beam_segments::Order;
use beam_wire::env::Control;
use beam_wire::settings::IndexDefinition;
use beam_wire::{LogIndex, TermId};
use std::sync::Arc;

/// Parsing so many bytes of geometries takes about a millisecond.
const PAUSE_BYTES: usize = 128 << 10;
/// An object takes as long as so many bytes, however short it is.
const OBJECT_BYTES: usize = 64;

/// The spatial index of one layer.
pub struct BoxParts<'s> {
    /// The layer, whose local ids the trees have.
    pub layer: &'s Layer,
    source: Source<'s>,
}

enum Source<'s> {
    File(&'s Held<IndexFile>),
    Built(Arc<Built>),
}

/// The parts that a query has built of a small layer.
struct Built {
    summaries: Vec<Summary>,
    trees: Vec<Arc<BoxTree>>,
}

/// The tree of a part.
pub struct BoxPart {
    /// The boxes, with their local ids.
    pub tree: Arc<BoxTree>,
    /// Whether the tree had to be read from its file.
    pub was_read: bool,
}

impl Snapshot {
    /// The spatial index of each layer that may have facts of a predicate at an index; none if a
    /// large one has no file for it.
    ///
    /// Small layers are indexed here. Before any long step, the query with this `control` leaves
    /// the threads of the network.
    pub async fn box_parts(
        &self,
        predicate: TermId,
        at: LogIndex,
        control: &Control,
    ) -> Result<Option<Vec<BoxParts<'_>>>> {
        let mut all = Vec::new();
        let mut small = Vec::new();
        for layer in self.state.layers.iter().filter(|layer| self.may_have_objects(layer, at)) {
            let Some(local) = layer.segment().local_id(&predicate)? else { continue };
            match self.state.index_file(layer, IndexDefinition::Spatial(predicate)) {
                Some(file) => all.push(BoxParts { layer, source: Source::File(file) }),
                None if self.is_small(layer) => small.push((layer, u128::from(local))),
                None => return Ok(None),
            }
        }

        for (layer, key) in small {
            let built = match layer.segment().derived(key) {
                Some(cached) => cached,
                None => {
                    let built = Arc::new(self.build_boxes(layer, predicate, control).await?);
                    layer.segment().keep_derived(
                        key,
                        built.clone(),
                        built.trees.iter().map(|tree| tree.bytes()).sum(),
                    );
                    built
                }
            };
            all.push(BoxParts { layer, source: Source::Built(built) });
        }
        Ok(Some(all))
    }

    /// False for a layer that was written after an index, or whose graphs were all cleared before.
    fn may_have_objects(&self, layer: &Layer, at: LogIndex) -> bool {
        let [_, past] = TABLES;
        let live = self.deletions(layer, Order::Opsg).lifetimes();
        [live, layer.segment().lifetimes(past)]
            .iter()
            .any(|lifetimes| lifetimes.overlap(&facts_at(at)))
    }

    async fn build_boxes(
        &self,
        layer: &Layer,
        predicate: TermId,
        control: &Control,
    ) -> Result<Built> {
        let mut objects = Objects::of(self, layer, IndexDefinition::Spatial(predicate))?;
        let mut packer = Packer::new(self, layer);
        let mut bytes = 0;
        while let Some(local) = objects.read()? {
            let term = objects.literal(local)?;
            bytes += OBJECT_BYTES + term.as_ref().map_or(0, |term| term.len());
            if bytes >= PAUSE_BYTES {
                bytes = 0;
                control.leave_network().await;
                tokio::task::yield_now().await;
            }
            packer.add(local, term.as_deref());
        }
        let (summaries, trees) = packer
            .take_parts()
            .into_iter()
            .map(|(summary, tree)| (summary, Arc::new(tree)))
            .unzip();
        Ok(Built { summaries, trees })
    }
}

impl BoxParts<'_> {
    /// The summary of each part.
    pub fn summaries(&self) -> &[Summary] {
        match &self.source {
            Source::File(file) => &file.content.summaries,
            Source::Built(built) => &built.summaries,
        }
    }

    /// The part at a position among the summaries.
    pub fn open(&self, number: usize) -> Result<BoxPart> {
        let Held { content, file } = match &self.source {
            Source::File(held) => held,
            Source::Built(built) => {
                return Ok(BoxPart { tree: built.trees[number].clone(), was_read: false });
            }
        };
        let segment = self.layer.segment();
        let hash = file
            .as_ref()
            .and_then(|file| file.id().first_chunk())
            .expect("an index is written to a file");
        let key = u128::from_le_bytes(*hash) ^ number as u128;
        if let Some(tree) = segment.derived(key) {
            return Ok(BoxPart { tree, was_read: false });
        }

        let is_valid = |tree: &BoxTree| {
            tree.values().len() == content.summaries[number].objects as usize
                && tree.values().iter().all(|local| *local < segment.ids())
        };
        let tree = BoxTree::decode(&content.pieces.read(number)?.unpack()?).filter(is_valid);
        let tree =
            Arc::new(tree.ok_or_else(|| {
                StorageError::Damaged("a part of a spatial index is invalid".into())
            })?);
        segment.keep_derived(key, tree.clone(), tree.bytes());
        Ok(BoxPart { tree, was_read: true })
    }
}
