//! The disks of views. Their segments are simulated. Their engines write real files, whose journals a power cut shortens.

use beam_disk::sim::{Loss, SimDisk, SimDiskOptions};
use beam_disk::{Directory, Disk, DiskSpace};
use beam_view::storage::Disks;
use beam_wire::env::Env;
use redb::StorageBackend;
use rustix::fs::{SeekFrom, seek};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard};

/// The engine's first journal, below a view's directory. It begins another after 64 MB, which no simulation writes.
const JOURNAL: &str = "facts/0.jnl";
const TOTAL_BYTES: u64 = 1 << 40;
/// What the engine reserves for its journal. Its tables are far smaller in a simulation.
const ENGINE_BYTES: u64 = 64 << 20;

/// The disks of all views of a cluster.
#[derive(Debug)]
pub struct ViewDisks {
    env: Env,
    moves_real_files: bool,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// One disk for each directory of segments.
    segments: BTreeMap<PathBuf, SimDisk>,
    /// For each view's directory, the durable length of its journal.
    synced: BTreeMap<PathBuf, u64>,
    /// The directories of the nodes whose disks are full.
    full: Vec<PathBuf>,
}

impl ViewDisks {
    /// `env` decides what a torn write leaves. A directory of segments that exists, as after a restore, stays a real one.
    pub fn new(env: Env) -> ViewDisks {
        ViewDisks { env, moves_real_files: false, state: Mutex::default() }
    }

    /// Moves real segments to a simulated disk when a view opens them, so that faults reach them.
    pub fn moving_real_files(self) -> ViewDisks {
        ViewDisks { moves_real_files: true, ..self }
    }

    /// The disks of all segments below a directory.
    pub fn below(&self, directory: &Path) -> Vec<SimDisk> {
        let state = self.state();
        state.segments.iter().filter(|(path, _)| path.starts_with(directory)).map(|(_, disk)| disk.clone()).collect()
    }

    /// Forgets everything below a directory. The caller removes the real files.
    pub fn remove_below(&self, directory: &Path) {
        let mut state = self.state();
        state.segments.retain(|path, _| !path.starts_with(directory));
        state.synced.retain(|path, _| !path.starts_with(directory));
    }

    /// Fills the disk of a directory, or frees it. Segments can't grow meanwhile, and views see no free space.
    pub fn set_full(&self, directory: &Path, is_full: bool) {
        self.state().full.retain(|full| full != directory);
        self.state().full.extend(is_full.then(|| directory.to_owned()));
        self.below(directory).iter().for_each(|disk| disk.set_capacity(is_full.then(|| disk.used())));
    }

    /// Takes from the journals below a directory what a power cut loses. Their views must be closed. Returns the lost bytes.
    pub fn cut_journals(&self, directory: &Path, loss: Loss) -> io::Result<u64> {
        let mut lost = 0;
        for (view, synced) in self.state().synced.iter_mut().filter(|(view, _)| view.starts_with(directory)) {
            let journal = match File::options().read(true).write(true).open(view.join(JOURNAL)) {
                // The view was dropped, or is being rebuilt.
                Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                journal => journal?,
            };
            let unsynced = written_bytes(&journal)?.saturating_sub(*synced);
            let kept = match loss {
                Loss::Nothing => continue,
                Loss::Unsynced => 0,
                Loss::Torn => self.env.random_below(unsynced as usize + 1) as u64,
            };
            *synced += kept;
            if kept < unsynced {
                journal.set_len(*synced)?;
                lost += unsynced - kept;
            }
        }
        Ok(lost)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no holder panics")
    }
}

impl Disks for ViewDisks {
    fn open(&self, directory: &Path) -> io::Result<Arc<dyn Disk>> {
        if directory.exists() && !self.moves_real_files {
            return Ok(Arc::new(Directory::open(directory)?));
        }
        let new = || SimDisk::new(&self.env, SimDiskOptions::default());
        let disk = self.state().segments.entry(directory.to_owned()).or_insert_with(new).boot();
        if directory.exists() {
            move_files(directory, &disk)?;
        }
        Ok(Arc::new(disk))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let renamed = |(path, disk): (PathBuf, SimDisk)| match path.strip_prefix(from) {
            Ok(rest) => (to.join(rest), disk),
            Err(_) => (path, disk),
        };
        let mut state = self.state();
        // Segments that are left at the target are those of a directory that was removed.
        if from.exists() || state.segments.keys().any(|path| path.starts_with(from)) {
            state.segments.retain(|path, _| !path.starts_with(to));
        }
        state.segments = std::mem::take(&mut state.segments).into_iter().map(renamed).collect();
        // Files are only moved after the engine was closed, which syncs its journal.
        state.synced.retain(|view, _| !view.join(JOURNAL).starts_with(from) && !view.starts_with(to));
        if from.exists() { fs::rename(from, to) } else { Ok(()) }
    }

    fn space(&self, directory: &Path) -> Option<DiskSpace> {
        let is_full = self.state().full.iter().any(|full| directory.starts_with(full));
        Some(DiskSpace { free_bytes: if is_full { 0 } else { TOTAL_BYTES / 2 }, total_bytes: TOTAL_BYTES })
    }

    fn engine_bytes(&self, _measured: u64) -> u64 {
        ENGINE_BYTES
    }

    fn prunes_in_compactions(&self) -> bool {
        false
    }

    fn note_synced(&self, directory: &Path) {
        let bytes = File::open(directory.join(JOURNAL)).and_then(|journal| written_bytes(&journal));
        self.state().synced.insert(directory.to_owned(), bytes.expect("an open view has a journal"));
    }
}

/// Makes the files of a directory the only ones of a disk, and removes the directory.
fn move_files(directory: &Path, disk: &SimDisk) -> io::Result<()> {
    disk.list()?.iter().try_for_each(|name| disk.remove(name))?;
    for name in Directory::open(directory)?.list()? {
        let file = disk.create(&name)?;
        file.write(0, &fs::read(directory.join(&name))?)?;
        file.sync_data()?;
    }
    disk.sync_dir()?;
    fs::remove_dir_all(directory)
}

/// The length of a journal without the hole of zeros behind it. Its last batch ends with a mark that is not zero.
fn written_bytes(journal: &File) -> io::Result<u64> {
    let mut end = if journal.metadata()?.len() == 0 { 0 } else { seek(journal, SeekFrom::Hole(0))? };
    let mut page = [0; 4096];
    while end > 0 {
        let page = &mut page[..end.min(4096) as usize];
        end -= page.len() as u64;
        journal.read_exact_at(page, end)?;
        if let Some(last) = page.iter().rposition(|byte| *byte != 0) {
            return Ok(end + last as u64 + 1);
        }
    }
    Ok(0)
}
