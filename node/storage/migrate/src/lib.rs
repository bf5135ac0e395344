//! Opens the directory of a view, and first converts it if it has layout 1 or 2. Those layouts kept
//! all or some of their rows in fjall. No other crate uses that library, and the store knows only
//! today's files.
//!
//! The conversion reads the old files, and writes new segments beside them. Writing the manifest
//! completes it, and the old files are deleted only afterwards. So a conversion that is killed
//! begins again from the same files.

mod data;
mod engine;
mod meta;
mod old_file;

use beam_remote::copy::received::check_term;
use beam_segments::Lifetimes;
use beam_store::{OpenError, SEGMENTS, StorageError, Store, StoreOptions, UNCONVERTED, orders};
use beam_wire::message::view::Served;
use beam_wire::{Name, Space};
use data::OldData;
use engine::Engine;
use meta::Meta;
use old_file::OldFile;
use std::path::Path;
use std::{fs, io};

type Result<T, E = StorageError> = std::result::Result<T, E>;

/// The facts of one new segment. This bounds the memory of a conversion.
const SEGMENT_FACTS: usize = 1 << 18;
/// The bytes of the terms of one new segment.
const SEGMENT_TERM_BYTES: usize = 32 << 20;

/// Whether opening a view's directory may convert it, which takes time in proportion to its data.
pub fn is_due(directory: &Path) -> bool {
    directory.join(UNCONVERTED).exists()
}

/// Opens a view's directory of any layout. Creates it if it does not exist.
pub fn open(
    directory: &Path,
    cluster: &Name,
    serves: &[Served],
    options: &StoreOptions,
) -> Result<Store, OpenError> {
    if !is_due(directory) {
        return Store::open(directory, cluster, serves, options);
    }
    let store = Store::open_or_import(directory, cluster, serves, options, convert)?;
    fs::remove_dir_all(directory.join(UNCONVERTED))
        .map_err(|why| OpenError::Io { directory: directory.into(), why })?;
    Ok(store)
}

/// Fills an empty store with all that the old files of its directory have.
fn convert(store: &Store) -> Result<()> {
    let directory = store.directory();
    let engine = Engine::open(&directory.join(UNCONVERTED), store.cache_bytes() / 8)?;
    let Some(meta) = Meta::read(&engine)? else { return Ok(()) };
    let data = OldData::open(&engine, &meta, store)?;

    remove_leftovers(store, &meta)?;
    let file_bytes: u64 = meta.manifest.files().map(|file| file.hashes.bytes).sum();
    check_room(store, engine.bytes()? + file_bytes)?;

    tracing::info!("converting the view in {} from an earlier layout", directory.display());
    let needed = Lifetimes::outliving(meta.progress.oldest);
    for space in [Space::Subject, Space::Object] {
        let live = copy_facts(&data, space, needed, store)?;
        if space == Space::Subject {
            meta.check_facts(live)?;
        }
    }
    copy_terms(&data, store)?;
    meta.copy_to(store, &engine)
}

/// Removes the files of a killed conversion. A file that opens as one of layout 2 stays even if the
/// manifest does not name it, because a damaged journal may show an older manifest.
fn remove_leftovers(store: &Store, meta: &Meta) -> Result<()> {
    let mut kept = Vec::from_iter(meta.manifest.files().map(|file| file.name.clone()));
    for entry in fs::read_dir(store.directory().join(SEGMENTS))? {
        let name = entry?.file_name().to_string_lossy().into_owned();
        if OldFile::open(store.directory(), &name)?.opens_as_layout_2() {
            kept.push(name);
        }
    }
    Ok(store.remove_files_except(&Vec::from_iter(kept.iter().map(String::as_str)))?)
}

fn check_room(store: &Store, bytes: u64) -> Result<()> {
    if store.has_room_for(bytes)? {
        return Ok(());
    }
    let message = format!(
        "converting its earlier layout needs {} MiB beyond the reserve of the disk. Free that \
         space; the data is unchanged",
        bytes.div_ceil(1 << 20)
    );
    Err(io::Error::new(io::ErrorKind::StorageFull, message).into())
}

/// Returns the number of live facts.
fn copy_facts(data: &OldData, space: Space, needed: Lifetimes, store: &Store) -> Result<u64> {
    let orders = orders(space);
    let mut versions = data.versions(orders[0], needed)?;
    let mut live = 0;
    loop {
        let some = versions.by_ref().take(SEGMENT_FACTS).collect::<Result<Vec<_>>>()?;
        if some.is_empty() {
            return Ok(live);
        }
        live += some.iter().filter(|(_, _, deleted)| deleted.is_none()).count() as u64;
        store.ingest(some.iter().map(|version| (orders, version)), &[])?;
    }
}

fn copy_terms(data: &OldData, store: &Store) -> Result<()> {
    let mut terms = Vec::new();
    let mut bytes = 0;
    for term in data.terms()? {
        let (id, text) = term?;
        // The new files get new checksums, so no scan would find this damage later.
        check_term(&id, &text).map_err(|_| {
            StorageError::Damaged(format!("the term {id} is not as it was written"))
        })?;
        bytes += text.len();
        terms.push((id, text));

        if bytes >= SEGMENT_TERM_BYTES {
            store.ingest(std::iter::empty(), &terms)?;
            terms.clear();
            bytes = 0;
        }
    }
    store.ingest(std::iter::empty(), &terms)
}
