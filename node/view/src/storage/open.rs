//! Opening, checking and removing a view's directory.
//!
//! ```text
//! view.txt   which view this is: cluster, spaces, ranges
//! facts/     the engine's files
//! segments/  segments, and the write history
//! aside/     its old files, while it is rebuilt after a recovery
//! ```
//!
//! `view.txt` is written last and removed first: without it, the engine's files are incomplete or discarded.

use super::engine::{Engine, keyspace_options};
use super::error::{OpenError, StorageError};
use super::files::Files;
use super::layers::Layers;
use super::options::StoreOptions;
use super::prune::PrunedVersions;
use super::snapshot::Committed;
use super::store::{OpenStore, Store};
use beam_segments::Memory;
use beam_segments::keys::orders;
use beam_wire::Name;
use beam_wire::message::view::Served;
use fjall::compaction::filter::Factory;
use fjall::{AbstractTree, CompressionType, Database, Keyspace, KeyspaceCreateOptions};
use std::collections::BTreeMap;
use std::io::{self, Write};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex};

/// The version of the disk format. Layout 1 had no segments, and is converted. The terms of layout 2 lack their entries.
pub const LAYOUT: u16 = 3;

pub(super) const IDENTITY: &str = "view.txt";
pub(super) const ENGINE: &str = "facts";
pub(super) const SEGMENTS: &str = "segments";
const PAST: &str = "past-";
/// The maximum number of open files of one view: a dozen views stay below the usual limit of a process.
const FILES_MAX: usize = 64;

impl Store {
    /// Opens a view's directory. Creates it if it does not exist.
    pub fn open(
        directory: &Path,
        cluster: &Name,
        serves: &[Served],
        options: &StoreOptions,
    ) -> Result<Store, OpenError> {
        let io = |why| OpenError::Io { directory: directory.into(), why };
        std::fs::create_dir_all(directory).map_err(io)?;
        super::aside::finish_moving(directory, &*options.disks).map_err(io)?;
        let wanted = identity(LAYOUT, cluster, serves);
        let found = match std::fs::read_to_string(directory.join(IDENTITY)) {
            Ok(found) => Some(found),
            Err(e) if e.kind() == io::ErrorKind::NotFound => None,
            Err(e) => return Err(io(e)),
        };
        let is_current = found.as_ref() == Some(&wanted);
        match found {
            Some(found) if (1..=LAYOUT).any(|layout| found == identity(layout, cluster, serves)) => {}
            Some(found) => return Err(OpenError::OtherView { directory: directory.into(), found, wanted }),
            // Discarded, or its creation was interrupted: nothing in it is valid.
            None => remove_engine(directory)?,
        }
        let store = guarded(|| open_store(directory, serves, options)).map_err(|why| match why {
            StorageError::Engine(fjall::Error::Locked) => OpenError::InUse { directory: directory.into() },
            why => OpenError::Storage { directory: directory.into(), why },
        })?;
        // From here on, programs that know only earlier layouts refuse the directory.
        if !is_current {
            write_durably(directory, IDENTITY, &wanted).map_err(io)?;
        }
        Ok(store)
    }

    /// Discards the data of a directory, durably: it is deleted when the directory is next opened.
    pub fn discard(directory: &Path) -> Result<(), OpenError> {
        let io = |why| OpenError::Io { directory: directory.into(), why };
        match std::fs::remove_file(directory.join(IDENTITY)) {
            Err(why) if why.kind() != io::ErrorKind::NotFound => return Err(io(why)),
            _ => {}
        }
        std::fs::File::open(directory).and_then(|directory| directory.sync_all()).map_err(io)
    }

    /// Deletes the data of a directory; with `whole`, the directory itself, too. Refused while it is open.
    pub fn remove(directory: &Path, whole: bool) -> Result<(), OpenError> {
        if !directory.exists() {
            return Ok(());
        }
        let io = |why| OpenError::Io { directory: directory.into(), why };
        Store::discard(directory)?;
        remove_engine(directory)?;
        Store::remove_aside(directory)?;
        let rest = if whole { directory.to_owned() } else { directory.join(SEGMENTS) };
        if rest.exists() { std::fs::remove_dir_all(rest).map_err(io) } else { Ok(()) }
    }

    /// After a damaged entry, the engine ignores the rest of its journal. Tables that it wrote earlier may contain
    /// later data, so parts of the view would be of different indexes. To detect this, each batch writes a mark to
    /// `meta`: no table may be newer than the last mark. An unfinished copy is not of one index anyway, and writing its
    /// rows twice does no harm.
    fn check_journal(&self) -> Result<(), StorageError> {
        let of = |keyspace: &Keyspace| keyspace.tree.get_highest_persisted_seqno();
        let snapshot = self.snapshot();
        let tables = snapshot.keyspaces().filter_map(of).max();
        if tables > self.meta.tree.get_highest_seqno() && !self.has_unfinished_copy()? {
            return Err(StorageError::Damaged("its journal ends before the data in its tables".into()));
        }
        Ok(())
    }
}

/// Deletes the engine's files, and with them the manifest. Refused while they are open.
fn remove_engine(directory: &Path) -> Result<(), OpenError> {
    let engine = directory.join(ENGINE);
    if !engine.exists() {
        return Ok(());
    }
    check_closed(directory)?;
    std::fs::remove_dir_all(&engine).map_err(|why| OpenError::Io { directory: directory.into(), why })
}

/// Fails while the engine of a directory is open.
pub(super) fn check_closed(directory: &Path) -> Result<(), OpenError> {
    match guarded(|| open_engine(&directory.join(ENGINE), 1 << 20, Arc::default())) {
        Err(StorageError::Engine(fjall::Error::Locked)) => Err(OpenError::InUse { directory: directory.into() }),
        _ => Ok(()),
    }
}

/// The engine panics on some journals with flipped bits. This is treated as damage, like the errors that it returns.
fn guarded<T>(open: impl FnOnce() -> Result<T, StorageError>) -> Result<T, StorageError> {
    catch_unwind(AssertUnwindSafe(open)).unwrap_or(Err(fjall::Error::Unrecoverable.into()))
}

fn open_engine(path: &Path, cache_bytes: u64, prunable: Arc<AtomicU64>) -> Result<Engine, StorageError> {
    let past = move |name: &str| -> Option<Arc<dyn Factory>> {
        name.starts_with(PAST).then(|| Arc::new(PrunedVersions(prunable.clone())) as Arc<dyn Factory>)
    };
    let db = Database::builder(path)
        .cache_size(cache_bytes)
        .journal_compression(CompressionType::None)
        .max_journaling_size(64 << 20)
        .max_cached_files(Some(FILES_MAX))
        .with_compaction_filter_factories(Arc::new(past))
        // With several workers, the first one busy-waits for the next compaction while another one compacts.
        .worker_threads(1)
        .open()?;
    Ok(Engine::new(db))
}

fn open_store(directory: &Path, serves: &[Served], options: &StoreOptions) -> Result<Store, StorageError> {
    let StoreOptions { cache_bytes, memtable_bytes, .. } = *options;
    let prunable = Arc::<AtomicU64>::default();
    let prunable_in_compactions = if options.disks.prunes_in_compactions() { prunable.clone() } else { Arc::default() };
    let db = open_engine(&directory.join(ENGINE), cache_bytes / 8, prunable_in_compactions)?;
    let mut past = BTreeMap::new();
    for order in serves.iter().flat_map(|served| orders(served.space)) {
        let name = format!("{PAST}{}", order.name());
        past.insert(*order, db.keyspace(&name, || keyspace_options(memtable_bytes, 16 << 10, false))?);
    }
    let small = |name| db.keyspace(name, || KeyspaceCreateOptions::default().max_memtable_size(memtable_bytes));
    let (meta, memory) = (small("meta")?, Memory::new(cache_bytes / 8 * 7));
    let files = Files::open(options.disks.open(&directory.join(SEGMENTS))?, options.block_bytes)?;
    let layers = Arc::new(Layers::open(&db, &meta, &files, &memory, memtable_bytes)?);
    let store = Store(Arc::new(OpenStore {
        checkpoint: small("checkpoint")?,
        counts: small("counts")?,
        hot: db.keyspace("hot", || keyspace_options(memtable_bytes, 4 << 10, true))?,
        committed: Mutex::new(Committed::read(&db, &meta, layers)?),
        writer: Mutex::default(),
        merging: Mutex::default(),
        received: Mutex::default(),
        written_rows: AtomicU64::new(0),
        #[cfg(test)]
        synced_bytes: Mutex::default(),
        options: options.clone(),
        directory: directory.to_owned(),
        files,
        memory,
        meta,
        past,
        prunable,
        db,
    }));
    store.check_journal()?;
    // The engine has synced the journal that it recovered.
    options.disks.note_synced(directory);
    store.snapshot().layers().remove_others(&store.db, &store.files)?;
    Ok(store)
}

/// The content of `view.txt`: readable by people, and compared byte by byte.
fn identity(layout: u16, cluster: &Name, serves: &[Served]) -> String {
    let mut text = format!("a view of Beam, layout {layout}\ncluster {cluster}\n");
    for Served { space, range } in serves {
        text += &format!("{space} {range}\n");
    }
    text
}

/// Writes a small file beside the engine's, atomically and durably.
pub(crate) fn write_durably(directory: &Path, name: &str, text: &str) -> io::Result<()> {
    let temporary = directory.join(format!("{name}.new"));
    let mut file = std::fs::File::create(&temporary)?;
    file.write_all(text.as_bytes())?;
    file.sync_all()?;
    std::fs::rename(temporary, directory.join(name))?;
    std::fs::File::open(directory)?.sync_all()
}
