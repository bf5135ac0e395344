//! The simulated disks of views.

use beam_disk::sim::{SimDisk, SimDiskOptions};
use beam_disk::{Directory, Disk, DiskSpace};
use beam_store::Disks;
use beam_wire::env::Env;
use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard};

const TOTAL_BYTES: u64 = 1 << 40;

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
    /// The directories of the nodes whose disks are full.
    full: Vec<PathBuf>,
    /// The directories of the nodes whose disks have a size.
    sized: Vec<PathBuf>,
}

impl ViewDisks {
    /// `env` decides what a torn write leaves. A directory of segments that exists, as after a
    /// restore, stays a real one.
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
        let is_in_use =
            |path: &Path| path.starts_with(directory) && path.iter().all(|part| part != "damaged");
        state
            .segments
            .iter()
            .filter(|(path, _)| is_in_use(path))
            .map(|(_, disk)| disk.clone())
            .collect()
    }

    /// As [`ViewDisks::below`], with the files that were set aside, and without those whose
    /// directory was removed.
    pub fn kept_below(&self, directory: &Path) -> Vec<SimDisk> {
        let is_kept =
            |path: &Path| path.starts_with(directory) && path.parent().is_some_and(Path::exists);
        let state = self.state();
        let kept = state.segments.iter().filter(|(path, _)| is_kept(path));
        kept.map(|(_, disk)| disk.clone()).collect()
    }

    /// Forgets everything below a directory. The caller removes the real files.
    pub fn remove_below(&self, directory: &Path) {
        self.state().segments.retain(|path, _| !path.starts_with(directory));
    }

    /// Copies a directory to a new one: its real files, and the durable contents of the disks below
    /// it.
    pub fn copy(&self, from: &Path, to: &Path) -> io::Result<()> {
        let copied = |(path, disk): (&PathBuf, &SimDisk)| {
            Some((to.join(path.strip_prefix(from).ok()?), disk.copy()))
        };
        let copies = Vec::from_iter(self.state().segments.iter().filter_map(copied));
        self.state().segments.extend(copies);
        copy_directory(from, to)
    }

    /// Fills the disk of a directory, or frees it. Segments can't grow meanwhile, and views see no
    /// free space.
    pub fn set_full(&self, directory: &Path, is_full: bool) {
        self.state().full.retain(|full| full != directory);
        self.state().full.extend(is_full.then(|| directory.to_owned()));
        self.below(directory)
            .iter()
            .for_each(|disk| disk.set_capacity(is_full.then(|| disk.used())));
    }

    /// Gives the disk of a node's one view a size, or takes that away. The view must have opened
    /// its files.
    pub fn set_size(&self, directory: &Path, bytes: Option<u64>) {
        self.state().sized.retain(|sized| sized != directory);
        self.state().sized.extend(bytes.map(|_| directory.to_owned()));
        self.below(directory).iter().for_each(|disk| disk.set_size(bytes));
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no holder panics")
    }
}

impl Disks for ViewDisks {
    fn open(&self, directory: &Path) -> io::Result<Arc<dyn Disk>> {
        if directory.exists() && !self.moves_real_files {
            return Ok(Arc::new(Directory::open(directory)?.plain()));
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
        if from.exists() { fs::rename(from, to) } else { Ok(()) }
    }

    fn remove(&self, directory: &Path) -> io::Result<()> {
        self.remove_below(directory);
        if directory.exists() { fs::remove_dir_all(directory) } else { Ok(()) }
    }

    fn space(&self, directory: &Path) -> Option<DiskSpace> {
        if self.state().sized.iter().any(|sized| directory.starts_with(sized)) {
            return self
                .below(directory)
                .iter()
                .filter_map(|disk| disk.space().ok())
                .min_by_key(|space| space.free_bytes);
        }
        let is_full = self.state().full.iter().any(|full| directory.starts_with(full));
        Some(DiskSpace {
            free_bytes: if is_full { 0 } else { TOTAL_BYTES / 2 },
            total_bytes: TOTAL_BYTES,
        })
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

fn copy_directory(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let target = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            copy_directory(&entry.path(), &target)?;
        } else {
            fs::copy(entry.path(), target)?;
        }
    }
    Ok(())
}
