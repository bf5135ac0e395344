//! Opens the directory of a stopped view without changing it.
//!
//! Opening a store removes files that it does not know, and converting an earlier layout
//! replaces all of them. After a disaster, the directory may be the last copy of the
//! data, on a disk that is full or mounted read-only. So the store is opened in a temporary
//! directory, which has links to the files that never change, and copies of the others.

use super::error::OpenError;
use super::open::{self, IDENTITY, SEGMENTS, UNCONVERTED, not_locked};
use super::options::{Disks, StoreOptions};
use super::store::Store;
use beam_disk::{Directory, Disk};
use beam_wire::message::view::Served;
use beam_wire::{Name, Point, Range, Space};
use std::fs::{self, File};
use std::io;
use std::path::Path;
use std::sync::Arc;
use tempfile::TempDir;

/// The file that an earlier layout and the directory of segments each lock.
const LOCK: &str = "lock";
/// The directories in which an earlier layout keeps files that never change.
const TABLES: &str = "tables";

/// A scan reads most data once, and several views may be open.
const CACHE_BYTES: u64 = 128 << 20;

/// The store of a stopped view. No node can open the view's directory until this is dropped.
pub struct BorrowedStore {
    /// The cluster of the view.
    pub cluster: Name,
    /// The ranges of the view.
    pub serves: Vec<Served>,
    /// The data of the view. What is written to it is lost.
    pub store: Store,
    _temporary: TempDir,
    _locks: Vec<File>,
}

impl BorrowedStore {
    /// Whether a directory holds a view.
    pub fn exists(directory: &Path) -> bool {
        directory.join(IDENTITY).is_file()
    }

    /// Opens a view's directory, by calling `open` with its mirror. Refused while a node has the
    /// directory open.
    pub fn open(
        directory: &Path,
        open: impl FnOnce(&Path, &Name, &[Served], &StoreOptions) -> Result<Store, OpenError>,
    ) -> Result<BorrowedStore, OpenError> {
        let io = |why| OpenError::Io { directory: directory.into(), why };
        // Programs of earlier layouts take the second.
        let paths = [directory.join(open::LOCK), directory.join(UNCONVERTED).join(LOCK)]
            .into_iter()
            .filter(|path| path.exists());
        let locks = paths.map(File::open).collect::<io::Result<Vec<_>>>().map_err(io)?;
        locks
            .iter()
            .try_for_each(File::try_lock_shared)
            .map_err(|error| not_locked(directory, error))?;
        let identity = fs::read_to_string(directory.join(IDENTITY)).map_err(io)?;
        let invalid = || {
            io(io::Error::other(format!(
                "{IDENTITY} is damaged, or was written by a newer version of Beam"
            )))
        };
        let (cluster, serves) = read_identity(&identity).ok_or_else(invalid)?;

        let temporary = mirror_view(directory).map_err(|why| {
            let place = std::env::temp_dir();
            io(io::Error::new(
                why.kind(),
                format!("linking its files in {} (TMPDIR) failed: {why}", place.display()),
            ))
        })?;
        let options = StoreOptions {
            cache_bytes: CACHE_BYTES,
            disks: Arc::new(ReadOnly),
            ..StoreOptions::default()
        };
        let store =
            open(temporary.path(), &cluster, &serves, &options).map_err(|error| match error {
                OpenError::OtherView { .. } => invalid(),
                OpenError::Storage { why, .. } => {
                    OpenError::Storage { directory: directory.into(), why }
                }
                error => error,
            })?;
        Ok(BorrowedStore { cluster, serves, store, _temporary: temporary, _locks: locks })
    }
}

/// Reads the cluster and the ranges from the text of `view.txt`.
fn read_identity(text: &str) -> Option<(Name, Vec<Served>)> {
    let mut lines = text.lines().skip(1);
    let cluster = lines.next()?.strip_prefix("cluster ")?.parse().ok()?;
    let served = |line: &str| {
        let (name, range) = line.split_once(' ')?;
        let space = Space::ALL.into_iter().find(|space| space.as_str() == name)?;
        let (first, last) = range.split_once("..=")?;
        let point = |hex| u64::from_str_radix(hex, 16).ok().map(Point);
        Some(Served { space, range: Range { first: point(first)?, last: point(last)? } })
    };
    Some((cluster, lines.map(served).collect::<Option<_>>()?))
}

fn mirror_view(directory: &Path) -> io::Result<TempDir> {
    let directory = fs::canonicalize(directory)?;
    let temporary = tempfile::Builder::new().prefix("beam-view-").tempdir()?;
    // It gets a part of the database.
    fs::set_permissions(temporary.path(), std::os::unix::fs::PermissionsExt::from_mode(0o700))?;
    fs::copy(directory.join(IDENTITY), temporary.path().join(IDENTITY))?;
    for name in [UNCONVERTED, SEGMENTS].into_iter().filter(|name| directory.join(name).exists()) {
        mirror(&directory.join(name), &temporary.path().join(name), name == SEGMENTS)?;
    }
    Ok(temporary)
}

/// Makes a directory with the same content: as links if its files are immutable, else as copies.
fn mirror(from: &Path, to: &Path, is_immutable: bool) -> io::Result<()> {
    fs::create_dir(to)?;
    for entry in fs::read_dir(from)? {
        let name = entry?.file_name();
        let (from, to) = (from.join(&name), to.join(&name));
        if from.is_dir() {
            mirror(&from, &to, name == TABLES)?;
        } else if is_immutable && name != LOCK && !name.to_string_lossy().ends_with(".new") {
            std::os::unix::fs::symlink(from, to)?;
        } else {
            io::copy(&mut File::open(from)?, &mut File::create(to)?)?;
        }
    }
    Ok(())
}

#[derive(Debug)]
struct ReadOnly;

impl Disks for ReadOnly {
    fn open(&self, directory: &Path) -> io::Result<Arc<dyn Disk>> {
        Ok(Arc::new(Directory::open(directory)?.read_only()))
    }
}
