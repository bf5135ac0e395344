//! The small files of a node, as a check of the file system or an incomplete copy spoils them.
//!
//! A record is any file without a number in its name, so a new kind of file needs no edit here.

use super::{Machine, Site};
use crate::chance::Chance;
use beam_disk::Disk;
use beam_disk::sim::SimDisk;
use beam_wire::Role;
use std::path::{Path, PathBuf};
use std::{fmt, fs, io};

/// A small file.
#[derive(Clone)]
pub enum Record {
    Simulated(SimDisk, String),
    Real(PathBuf),
}

/// A record that is missing or empty, with its former content.
pub struct Spoiled {
    record: Record,
    content: Vec<u8>,
    is_deleted: bool,
}

impl Machine {
    /// The records of a role that have any content.
    pub fn records(&self, site: &Site, role: Role) -> io::Result<Vec<Record>> {
        let mut records = Vec::new();
        for disk in self.disks_of(site, role) {
            let names = disk.list()?.into_iter();
            records.extend(names.map(|name| Record::Simulated(disk.clone(), name)));
        }
        if role == Role::View && self.view_directory().exists() {
            records.extend(real_files(&self.view_directory())?.into_iter().map(Record::Real));
        }
        records.retain(|record| {
            let is_numbered = record.name().contains(|letter: char| letter.is_ascii_digit());
            !is_numbered && record.has_content()
        });
        Ok(records)
    }
}

/// The files of a directory and of its numbered subdirectories, sorted.
fn real_files(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        if entry.file_type()?.is_file() {
            files.push(entry.path());
        } else if entry.file_name().to_string_lossy().parse::<u64>().is_ok() {
            files.extend(real_files(&entry.path())?);
        }
    }
    files.sort();
    Ok(files)
}

impl Record {
    /// Deletes or empties the file. No process may run.
    pub async fn spoil(self, chance: &Chance) -> io::Result<Spoiled> {
        let content = self.read()?;
        let is_deleted = !chance.one_in(3);
        if is_deleted {
            self.remove().await?
        } else {
            self.write(&[]).await?
        }
        Ok(Spoiled { record: self, content, is_deleted })
    }

    pub fn has_content(&self) -> bool {
        self.read().is_ok_and(|content| !content.is_empty())
    }

    fn name(&self) -> String {
        match self {
            Record::Simulated(_, name) => name.clone(),
            Record::Real(path) => path.file_name().unwrap_or_default().display().to_string(),
        }
    }

    fn read(&self) -> io::Result<Vec<u8>> {
        match self {
            Record::Simulated(disk, name) => disk.bytes(name),
            Record::Real(path) => fs::read(path),
        }
    }

    async fn write(&self, content: &[u8]) -> io::Result<()> {
        match self {
            Record::Simulated(disk, name) => {
                let file = disk.create(name)?;
                file.write(0, content)?;
                file.sync_data()?;
                disk.sync_dir()?;
                disk.settled().await
            }
            Record::Real(path) => fs::write(path, content),
        }
    }

    async fn remove(&self) -> io::Result<()> {
        match self {
            Record::Simulated(disk, name) => {
                disk.remove(name)?;
                disk.sync_dir()?;
                disk.settled().await
            }
            Record::Real(path) => fs::remove_file(path),
        }
    }
}

impl Spoiled {
    /// Whether the node has written the file again by itself.
    pub fn is_replaced(&self) -> bool {
        self.record.has_content()
    }

    /// Restores the former content. No process may run.
    pub async fn put_back(&self) -> io::Result<()> {
        self.record.write(&self.content).await
    }
}

impl fmt::Display for Spoiled {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let state = if self.is_deleted { "missing" } else { "empty" };
        write!(f, "{} is {state}", self.record.name())
    }
}
