//! A segment or a write history of layout 2.

use crate::Result;
use beam_segments::{Memory, ReadAt, first_format};
use beam_store::{SEGMENTS, StorageError};
use beam_wire::message::view::FileHashes;
use serde::Deserialize;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

/// What the old manifest says of a file.
#[derive(Deserialize)]
pub struct FileRecord {
    pub name: String,
    pub hashes: FileHashes,
}

/// An open file. Its readers check the checksum of each page.
pub struct OldFile {
    name: String,
    bytes: u64,
    file: File,
}

impl FileRecord {
    /// Opens the file in the directory of its view.
    pub fn open(&self, directory: &Path) -> Result<OldFile> {
        let file = OldFile::open(directory, &self.name)?;
        if file.bytes != self.hashes.bytes {
            let why =
                format!("{} has {} bytes instead of {}", self.name, file.bytes, self.hashes.bytes);
            return Err(StorageError::Damaged(why));
        }
        Ok(file)
    }
}

impl OldFile {
    pub fn open(directory: &Path, name: &str) -> Result<OldFile> {
        let file = match File::open(directory.join(SEGMENTS).join(name)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                return Err(StorageError::Damaged(format!("{name} is missing")));
            }
            file => file?,
        };
        Ok(OldFile { name: name.into(), bytes: file.metadata()?.len(), file })
    }

    /// Whether the file is a write history, or a segment of the first format.
    pub fn opens_as_layout_2(self) -> bool {
        self.name.ends_with(".history") || first_format::open(self, &Memory::new(1 << 20)).is_ok()
    }
}

impl ReadAt for OldFile {
    fn name(&self) -> &str {
        &self.name
    }

    fn bytes(&self) -> u64 {
        self.bytes
    }

    fn read_at(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        self.file.read_exact_at(out, offset)
    }
}
