//! Simulated disks for the segments of views.

use beam_disk::sim::{SimDisk, SimDiskOptions};
use beam_disk::{Directory, Disk};
use beam_view::storage::Disks;
use beam_wire::env::Env;
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

/// One disk for each directory of segments.
#[derive(Debug)]
pub struct SegmentDisks {
    env: Env,
    disks: Mutex<BTreeMap<PathBuf, SimDisk>>,
}

impl SegmentDisks {
    pub fn new(env: Env) -> SegmentDisks {
        SegmentDisks { env, disks: Mutex::default() }
    }

    pub fn below(&self, directory: &Path) -> Vec<SimDisk> {
        let disks = self.disks.lock().expect("no holder panics");
        disks.iter().filter(|(path, _)| path.starts_with(directory)).map(|(_, disk)| disk.clone()).collect()
    }

    pub fn remove_below(&self, directory: &Path) {
        self.disks.lock().expect("no holder panics").retain(|path, _| !path.starts_with(directory));
    }
}

impl Disks for SegmentDisks {
    fn open(&self, directory: &Path) -> io::Result<Arc<dyn Disk>> {
        // A restore has written real files.
        if directory.exists() {
            return Ok(Arc::new(Directory::open(directory)?));
        }
        let mut disks = self.disks.lock().expect("no holder panics");
        let new = || SimDisk::new(&self.env, SimDiskOptions::default());
        Ok(Arc::new(disks.entry(directory.to_owned()).or_insert_with(new).boot()))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let mut disks = self.disks.lock().expect("no holder panics");
        let (moved, others): (BTreeMap<_, _>, _) =
            std::mem::take(&mut *disks).into_iter().partition(|(path, _)| path.starts_with(from));
        *disks = others;
        for (path, disk) in moved {
            disks.insert(to.join(path.strip_prefix(from).expect("chosen by this prefix")), disk);
        }
        if from.exists() { std::fs::rename(from, to) } else { Ok(()) }
    }
}
