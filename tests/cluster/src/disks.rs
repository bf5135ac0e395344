//! The disks of a cluster's log nodes and views.

use crate::SimCluster;
use crate::cluster::name_of;
use anyhow::Result;
use beam_disk::Disk;
use beam_disk::budget::Budget;
use beam_disk::sim::{SimDisk, SimDiskOptions};
use beam_segments::{Memory, Pieces, Segment};
use beam_store::{Store, StoreOptions};
use beam_wire::{Name, TermId};
use std::collections::BTreeSet;
use std::fmt::Display;
use std::path::PathBuf;
use std::sync::Arc;

impl SimCluster {
    /// The disk of a log node, or none for another node.
    pub fn disk(&self, name: &Name) -> Option<Arc<SimDisk>> {
        self.disks.get(name).cloned()
    }

    /// The disk of a log node. Panics for another node.
    pub fn log_disk(&self, name: impl Display) -> Arc<SimDisk> {
        self.disk(&name_of(name)).expect("a log node")
    }

    /// Gives a log node another disk, from its next start on.
    pub fn set_disk(&mut self, name: impl Display, disk: SimDisk) {
        self.disks.insert(name_of(name), Arc::new(disk));
    }

    /// Gives log nodes empty disks, from their next start on.
    pub fn wipe_logs(&mut self, names: &[impl Display]) {
        for name in names {
            self.set_disk(name, SimDisk::new(&self.env(), SimDiskOptions::default()));
        }
    }

    pub(crate) fn add_log_disk(&mut self, name: &Name) {
        let chance = self.world.env(&format!("disk-{name}"));
        self.set_disk(name, SimDisk::new(&chance, SimDiskOptions::default()));
    }

    /// The data directory of a view.
    pub fn view_directory(&self, name: impl Display) -> PathBuf {
        self.views_at.as_deref().unwrap_or(self.views.path()).join(name.to_string())
    }

    /// The options with which its views are opened.
    pub fn store_options(&self) -> StoreOptions {
        let tiny = StoreOptions::tiny();
        let budget = self.room.map_or(tiny.budget.clone(), Budget::new);
        // With tiny blocks, some megabytes would take minutes between datacenters.
        StoreOptions {
            disks: self.segments.clone(),
            block_bytes: 16 << 10,
            budget,
            sizes: self.world.sizes(),
            ..tiny
        }
    }

    /// Opens the store of a view that is not running.
    pub fn open_store(&self, name: impl Display) -> Result<Store> {
        let mut serves = self.node(&name).serves;
        serves.sort_unstable();
        let directory = self.view_directory(name);
        Ok(Store::open(&directory, &self.topology.cluster, &serves, &self.store_options())?)
    }

    /// The disks with the segments of a node's views.
    pub fn segment_disks(&self, name: impl Display) -> Vec<SimDisk> {
        let name = &name_of(name);
        // A view deletes the real directory of the files that it has set aside, which leaves their
        // simulated disk.
        let aside = self.view_directory(name).join("aside");
        if !aside.exists() {
            self.segments.remove_below(&aside);
        }
        self.segments.below(&self.view_directory(name))
    }

    /// Deletes the data of a view, which must not be running.
    pub fn wipe_view(&self, name: impl Display) -> Result<()> {
        let name = &name_of(name);
        anyhow::ensure!(!self.running.contains_key(name), "{name} is running");
        self.segments.remove_below(&self.view_directory(name));
        Ok(std::fs::remove_dir_all(self.view_directory(name))?)
    }

    /// Fills the disk of a node's views, or frees it.
    pub fn set_view_disk_full(&self, name: &Name, is_full: bool) {
        self.segments.set_full(&self.view_directory(name), is_full);
    }

    /// Gives the disk of a node's view a size, or takes that away.
    pub fn set_view_disk_size(&self, name: &Name, bytes: Option<u64>) {
        self.segments.set_size(&self.view_directory(name), bytes);
    }

    /// The nodes that have a text in any of their files.
    pub fn nodes_having(&self, text: &str) -> Result<BTreeSet<Name>> {
        let mut found = BTreeSet::new();
        for node in &self.topology.nodes {
            let log_disk = self.disk(&node.name);
            for disk in self.segment_disks(&node.name).iter().chain(log_disk.as_deref()) {
                for file in disk.list()? {
                    if String::from_utf8_lossy(&decoded(disk, &file)?).contains(text) {
                        found.insert(node.name.clone());
                    }
                }
            }
        }
        Ok(found)
    }
}

/// The bytes of a file, followed by what it has compressed.
fn decoded(disk: &SimDisk, file: &str) -> Result<Vec<u8>> {
    let mut bytes = disk.bytes(file)?;
    if file.ends_with(".segment") {
        let segment = Segment::open(bytes.clone(), &Memory::new(1 << 20))?;
        for term in segment.terms_from(&TermId::DEFAULT_GRAPH)? {
            bytes.extend_from_slice(&term?.1);
        }
    } else if file.ends_with(".checkpoint") {
        let pieces = Pieces::open(bytes.clone())?;
        for number in 0..pieces.keys().len() {
            bytes.extend(pieces.read(number)?.unpack()?);
        }
    }
    Ok(bytes)
}
