//! What a base consists of: images of views, whose files are in the bucket in parts.

use super::catalog::Parts;
use super::names::{BASES, BaseName, TWIN, part_object};
use super::{ContinuousError, Result};
use crate::bucket::Bucket;
use beam_store::{IMAGE_LAYOUTS, LAYOUT};
use beam_wire::env::Env;
use beam_wire::message::log::LogIdentity;
use beam_wire::message::view::{FileHashes, Served};
use beam_wire::{LogIndex, Name, Point, Range};
use serde::{Deserialize, Serialize};

/// The blocks in a part of a file: 8 MiB. Parts are small enough to hold several in memory, and to
/// need no multipart upload.
const PART_BLOCKS: usize = 16;

/// The content of a base, or of its pin.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    /// The layout of the views' disks.
    pub layout: u16,
    pub log: LogIdentity,
    /// The keys with each of which all parts can be read.
    pub keys: Vec<[u8; 8]>,
    /// Together they hold all ranges. Each can be read at the oldest of their versions.
    pub images: Vec<ImageRecord>,
}

/// The image of one view.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImageRecord {
    /// The node that it was taken from.
    pub node: Name,
    pub serves: Vec<Served>,
    pub applied: LogIndex,
    /// The view's own manifest.
    pub state: Vec<u8>,
    pub files: Vec<FileRecord>,
}

/// A file of an image.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileRecord {
    pub hashes: FileHashes,
    /// For each part, the id in the name of its object.
    pub parts: Vec<u64>,
}

/// A part of a file.
pub struct Part {
    /// The name of its object.
    pub object: String,
    /// The blocks of the part in the file.
    pub blocks: std::ops::Range<usize>,
}

impl Manifest {
    /// Reads a pin, or any of the two manifests of a base.
    pub async fn read(
        env: &Env,
        bucket: &Bucket,
        base: &BaseName,
        folder: &str,
    ) -> Result<Manifest> {
        let name = base.object_in(folder);
        match Manifest::read_object(env, bucket, &name).await {
            Err(damage) if damage.is_damage() && folder == BASES => {
                let twin = Manifest::read_object(env, bucket, &format!("{name}{TWIN}")).await;
                twin.map_err(|error| if error.is_damage() { damage } else { error })
            }
            read => read,
        }
    }

    /// Reads a base whose parts all exist. The inner error says why the base cannot be used, and
    /// the outer one that this is unknown.
    pub async fn read_complete(
        env: &Env,
        bucket: &Bucket,
        base: &BaseName,
        parts: &Parts,
    ) -> Result<Result<Manifest>> {
        match Manifest::read(env, bucket, base, BASES).await {
            Ok(manifest) => {
                let missing = manifest.objects().find(|object| !parts.contains_key(object));
                Ok(missing.map_or(Ok(manifest), |object| Err(bucket.missing(&object).into())))
            }
            Err(error) if error.is_damage() || error.is_wrong_key() => Ok(Err(error)),
            Err(error) => Err(error),
        }
    }

    pub async fn read_object(env: &Env, bucket: &Bucket, name: &str) -> Result<Manifest> {
        let manifest: Manifest = bucket.get_value(env, name).await?;
        if !IMAGE_LAYOUTS.contains(&manifest.layout) {
            let why = format!(
                "has views of layout {}, and this version of Beam reads layout {LAYOUT}",
                manifest.layout
            );
            return Err(ContinuousError::NotRestorable(format!("{}/{name} {why}", bucket.url())));
        }
        Ok(manifest)
    }

    pub fn files(&self) -> impl Iterator<Item = &FileRecord> {
        self.images.iter().flat_map(|image| &image.files)
    }

    /// The names of all parts.
    pub fn objects(&self) -> impl Iterator<Item = String> {
        self.files().flat_map(FileRecord::parts).map(|part| part.object)
    }
}

impl FileRecord {
    /// A file whose parts all have one id.
    pub fn new(hashes: FileHashes, id: u64) -> FileRecord {
        FileRecord { parts: vec![id; hashes.blocks.len().div_ceil(PART_BLOCKS)], hashes }
    }

    pub fn parts(&self) -> Vec<Part> {
        let (file, blocks) = (self.hashes.id(), self.hashes.blocks.len());
        let part = |(number, id): (usize, &u64)| Part {
            object: part_object(file, number, *id),
            blocks: number * PART_BLOCKS..blocks.min((number + 1) * PART_BLOCKS),
        };
        self.parts.iter().enumerate().map(part).collect()
    }
}

/// Splits some ranges among holders. Each point goes to the first holder that has it where its
/// piece begins. Returns the pieces, each with the number of its holder; none if some point has no
/// holder.
pub fn split_among(wanted: &[Served], holders: &[&[Served]]) -> Option<Vec<(usize, Served)>> {
    let mut pieces = Vec::new();
    for &Served { space, range } in wanted {
        let mut first = range.first;
        loop {
            let reach = |held: &[Served]| {
                held.iter()
                    .find(|held| held.space == space && held.range.contains(first))
                    .map(|held| held.range.last)
            };
            let (holder, last) = holders
                .iter()
                .enumerate()
                .find_map(|(holder, held)| Some((holder, reach(held)?)))?;
            let last = last.min(range.last);
            pieces.push((holder, Served { space, range: Range { first, last } }));
            if last == range.last {
                break;
            }
            first = Point(last.0 + 1);
        }
    }
    Some(pieces)
}
