//! All that a view of layout 1 or 2 has besides facts and terms.
//!
//! ```text
//! meta        progress     postcard: Progress, then Unsettled unless that is empty
//!             manifest     postcard: segments, numbers of generations, file of the write history; layout 1 has none
//!             summed       postcard: the format of the checksums, and the index that they are of
//!             sums         hash(32)  count(8, little-endian) for each range
//!             sum/ space(1) first(8) last(8)      the same for one range; it hides that in `sums`
//!             unfinished, image                   present while a copy is in progress
//!             uncompared                          present after a copy; empty unless that was an image
//! counts      predicate(17) named(1)              count(8, little-endian)
//! checkpoint  the pieces of the verdict checkpoint; chunks of the write history hide those of its file
//! ```

use crate::Result;
use crate::engine::{Engine, failed};
use crate::old_file::FileRecord;
use beam_segments::{first_format, keys};
use beam_store::checksums::{Checksum, ChecksumRanges};
use beam_store::{Batch, Clear, Progress, StorageError, Store, slots_key};
use beam_wire::message::view::Served;
use beam_wire::{LogIndex, Space, codec};
use fjall::{Keyspace, Slice};
use serde::Deserialize;
use serde::de::DeserializeOwned;

const CHECKSUM_FORMAT: u16 = 1;
const CHECKSUM_BYTES: usize = 40;

pub struct Meta {
    /// The progress, without its clears.
    pub progress: Progress,
    /// The clears whose facts still have live rows, oldest first.
    pub clears: Vec<Clear>,
    pub manifest: Manifest,
    keyspace: Keyspace,
}

/// Both lists begin with the oldest.
#[derive(Deserialize)]
pub struct Manifest {
    pub segments: Vec<FileRecord>,
    pub generations: Vec<u64>,
    history: Option<FileRecord>,
}

impl Manifest {
    pub fn files(&self) -> impl Iterator<Item = &FileRecord> {
        self.segments.iter().chain(&self.history)
    }
}

impl Meta {
    /// Returns none if the view has only a part of a copy.
    pub fn read(engine: &Engine) -> Result<Option<Meta>> {
        let keyspace = engine.keyspace("meta")?;
        if get(&keyspace, "unfinished")?.is_some() || get(&keyspace, "image")?.is_some() {
            return Ok(None);
        }
        let mut progress = read_progress(&keyspace)?;
        engine.check_journal(&keyspace)?;

        let manifest = match get(&keyspace, "manifest")? {
            Some(manifest) => decode(&manifest, "the manifest")?,
            None => {
                let is_layout_1 = engine.has_keyspace("terms");
                let generations = vec![u64::from(!is_layout_1)];
                Manifest { segments: Vec::new(), generations, history: None }
            }
        };
        let clears = std::mem::take(&mut progress.unsettled.clears);
        Ok(Some(Meta { progress, clears, manifest, keyspace }))
    }

    /// Fails unless the view has counted this many live facts in its subject space. The count is
    /// not exact during a clear or a large transaction.
    pub fn check_facts(&self, live: u64) -> Result<()> {
        let is_exact = self.clears.is_empty() && self.progress.unsettled.applying.is_none();
        if is_exact && live != self.progress.facts {
            let why = format!("its earlier layout has {live} of {} facts", self.progress.facts);
            return Err(StorageError::Damaged(why));
        }
        Ok(())
    }

    /// Gives a store the verdict checkpoint, the checksums, the counters and the progress.
    pub fn copy_to(&self, store: &Store, engine: &Engine) -> Result<()> {
        self.copy_checkpoint(store, engine)?;
        if get(&self.keyspace, "uncompared")?.is_some() {
            store.note_uncompared();
        }

        let mut batch = store.batch();
        // The facts of an unfinished clear are subtracted from checksums and counters only in part.
        // The view computes both again if it finds no checksums.
        let ranges = ChecksumRanges::of(store.held());
        if self.clears.is_empty()
            && let Some(checksums) = read_checksums(&self.keyspace, &ranges, self.progress.applied)?
        {
            batch.put_checksums(&checksums);
            copy_counters(engine, &mut batch)?;
        }
        batch.put_progress(&self.progress);
        batch.put_own_progress(self.progress.clone());
        batch.commit()
    }

    fn copy_checkpoint(&self, store: &Store, engine: &Engine) -> Result<()> {
        let put = |key: &[u8], piece: &[u8]| {
            let mut batch = store.batch();
            batch.put_checkpoint_piece(key, piece);
            batch.commit()
        };
        if let Some(history) = &self.manifest.history {
            let chunks = first_format::history_chunks(history.open(store.directory())?)?;
            for (number, chunk) in chunks.enumerate() {
                put(&slots_key(number), &chunk?)?;
            }
        }
        for row in engine.keyspace("checkpoint")?.iter() {
            let (key, piece) = row.into_inner().map_err(failed)?;
            put(&key, &piece)?;
        }
        Ok(())
    }
}

fn copy_counters(engine: &Engine, batch: &mut Batch<'_>) -> Result<()> {
    for row in engine.keyspace("counts")?.iter() {
        let (key, count) = row.into_inner().map_err(failed)?;
        let (named, predicate) = key.split_last().ok_or_else(|| damaged("a counter"))?;
        let count = u64::from_le_bytes(count[..].try_into().map_err(|_| damaged("a counter"))?);
        batch.put_count(&keys::read_id(predicate)?, *named == 1, count);
    }
    Ok(())
}

fn get(keyspace: &Keyspace, key: impl AsRef<[u8]>) -> Result<Option<Slice>> {
    keyspace.get(key).map_err(failed)
}

fn read_progress(meta: &Keyspace) -> Result<Progress> {
    // A view that has applied nothing cannot be told from one whose journal is damaged.
    let value = get(meta, "progress")?.ok_or_else(|| damaged("the progress"))?;
    let (mut progress, rest): (Progress, _) =
        codec::take(&value).map_err(|_| damaged("the progress"))?;
    if !rest.is_empty() {
        (progress.unsettled.clears, progress.unsettled.applying) = decode(rest, "the progress")?;
    }
    Ok(progress)
}

/// Reads the checksums. Returns none if they are of another index: a program without checksums has
/// applied entries since.
fn read_checksums(
    meta: &Keyspace,
    ranges: &ChecksumRanges,
    applied: LogIndex,
) -> Result<Option<Vec<Checksum>>> {
    let Some(summed) = get(meta, "summed")? else { return Ok(None) };
    if decode::<(u16, LogIndex)>(&summed, "the index of the checksums")?
        != (CHECKSUM_FORMAT, applied)
    {
        return Ok(None);
    }
    let together = get(meta, "sums")?;
    let read = |(position, Served { space, range }): (usize, &Served)| {
        let key = [
            &b"sum/"[..],
            &[*space as u8],
            &range.first.0.to_be_bytes(),
            &range.last.0.to_be_bytes(),
        ]
        .concat();
        let checksum = match (get(meta, key)?, &together) {
            _ if *space == Space::Term => Some(Checksum::default()),
            (Some(row), _) => read_checksum(&row),
            (None, Some(all)) => all.chunks(CHECKSUM_BYTES).nth(position).and_then(read_checksum),
            (None, None) => Some(Checksum::default()),
        };
        checksum.ok_or_else(|| damaged("a range checksum"))
    };
    ranges.served().iter().enumerate().map(read).collect::<Result<_>>().map(Some)
}

fn read_checksum(bytes: &[u8]) -> Option<Checksum> {
    let (hash, count) = bytes.split_first_chunk::<32>()?;
    Some(Checksum { count: u64::from_le_bytes(count.try_into().ok()?), hash: (*hash).into() })
}

fn decode<T: DeserializeOwned>(bytes: &[u8], what: &str) -> Result<T> {
    codec::decode(bytes).map_err(|_| damaged(what))
}

pub fn damaged(what: &str) -> StorageError {
    StorageError::Damaged(format!("{what} of its earlier layout is missing or invalid"))
}
