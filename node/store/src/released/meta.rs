//! Opens the data of layouts 1 and 2, and reads all that is not a fact or a term.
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

use super::ReleasedLayer;
use super::data::Released;
use super::engine::Engine;
use crate::Result;
use crate::checkpoint::{pack, slots_key};
use crate::checksums::{Checksum, ChecksumRanges};
use crate::error::StorageError;
use crate::files::FileRecord;
use crate::progress::Progress;
use crate::state::State;
use crate::store::{Store, lock};
use crate::whole::{Origin, Whole};
use beam_segments::{first_format, keys};
use beam_wire::message::view::Served;
use beam_wire::{DatabaseId, LogIndex, Space, codec};
use bytes::Bytes;
use fjall::Keyspace;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use std::path::Path;
use std::sync::Arc;

const CHECKSUM_FORMAT: u16 = 1;
const CHECKSUM_BYTES: usize = 40;

/// Both lists begin with the oldest.
#[derive(Deserialize)]
pub(super) struct Manifest {
    pub segments: Vec<FileRecord>,
    pub generations: Vec<u64>,
    history: Option<FileRecord>,
}

/// The state of a store whose engine is in a directory. None if it has applied nothing, or has only
/// a part of a copy.
pub(crate) fn open(store: &Store, directory: &Path) -> Result<Option<Whole>> {
    let engine = Engine::open(directory, store.options.cache_bytes / 8)?;
    let lost = || StorageError::Damaged("its earlier layout has lost its progress".into());
    let meta = engine.keyspace("meta")?.ok_or_else(lost)?;
    if meta.contains_key("unfinished")? || meta.contains_key("image")? {
        return Ok(None);
    }
    let mut progress = read_progress(&meta)?;
    if progress.applied == LogIndex(0) {
        let has_data = store.files.has_any()? || engine.has_tables()?;
        return if has_data { Err(lost()) } else { Ok(None) };
    }
    engine.check_journal(&meta)?;
    let mut manifest = match meta.get("manifest")? {
        Some(manifest) => decode(&manifest, "the manifest")?,
        None => {
            let is_layout_1 = engine.keyspace("terms")?.is_some();
            Manifest {
                segments: Vec::new(),
                generations: vec![u64::from(!is_layout_1)],
                history: None,
            }
        }
    };
    let history = manifest.history.take().map(|record| store.files.read(record)).transpose()?;

    let (mut whole, mut state) = (Whole::default(), State::default());
    // The rows of these clears are subtracted from checksums and counters in part, so both are
    // computed again.
    let clears = std::mem::take(&mut progress.unsettled.clears);
    if clears.is_empty() {
        whole.checksums =
            read_checksums(&meta, &ChecksumRanges::of(store.held()), progress.applied)?;
    }
    for row in engine
        .keyspace("counts")?
        .iter()
        .filter(|_| whole.checksums.is_some())
        .flat_map(Keyspace::iter)
    {
        let (key, count) = row.into_inner()?;
        let (named, predicate) = key.split_last().ok_or_else(|| damaged("a counter"))?;
        let count = u64::from_le_bytes(count[..].try_into().map_err(|_| damaged("a counter"))?);
        if count > 0 {
            state.counters.insert_cow((keys::read_id(predicate)?, *named == 1), count);
        }
    }
    let mut put_piece = |key: &[u8], piece: &[u8]| {
        whole.checkpoint.put(Bytes::copy_from_slice(key), Some(pack(key, piece)));
        whole.checkpoint.limit_memory(store, false)
    };
    if let Some(history) = &history {
        for (number, chunk) in first_format::history_chunks(history.clone())?.enumerate() {
            put_piece(&slots_key(number), &chunk?)?;
        }
    }
    for row in engine.keyspace("checkpoint")?.iter().flat_map(Keyspace::iter) {
        let (key, piece) = row.into_inner()?;
        put_piece(&key, &piece)?;
    }
    whole.notes.origin = match meta.get("uncompared")? {
        None => Origin::Trusted,
        Some(mark) if mark.is_empty() => Origin::Rows,
        Some(_) => Origin::Image,
    };
    drop(meta);
    let data = Arc::new(Released::open(store, engine, manifest, history, progress.written())?);
    *lock(&store.released) = Some(data.clone());
    state.released =
        Some(ReleasedLayer { data, deleted: Default::default(), clears: Arc::new(clears) });
    whole.set_progress(&progress);
    whole.put(DatabaseId::DEFAULT, State { progress, ..state });
    Ok(Some(whole))
}

fn read_progress(meta: &Keyspace) -> Result<Progress> {
    let Some(value) = meta.get("progress")? else { return Ok(Progress::default()) };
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
) -> Result<Option<Arc<[Checksum]>>> {
    let Some(summed) = meta.get("summed")? else { return Ok(None) };
    if decode::<(u16, LogIndex)>(&summed, "the index of the checksums")?
        != (CHECKSUM_FORMAT, applied)
    {
        return Ok(None);
    }
    let together = meta.get("sums")?;
    let read = |(position, Served { space, range }): (usize, &Served)| {
        let key = [
            &b"sum/"[..],
            &[*space as u8],
            &range.first.0.to_be_bytes(),
            &range.last.0.to_be_bytes(),
        ]
        .concat();
        let checksum = match (meta.get(key)?, &together) {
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

pub(super) fn damaged(what: &str) -> StorageError {
    StorageError::Damaged(format!("{what} of its earlier layout is missing or invalid"))
}
