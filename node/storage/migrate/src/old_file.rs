//! A segment or a write history of layout 2.

use crate::Result;
use beam_segments::ReadAt;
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
        let name = self.name.clone();
        let file = match File::open(directory.join(SEGMENTS).join(&name)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                return Err(StorageError::Damaged(format!("{name} is missing")));
            }
            file => file?,
        };
        let bytes = file.metadata()?.len();
        if bytes != self.hashes.bytes {
            let why = format!("{name} has {bytes} bytes instead of {}", self.hashes.bytes);
            return Err(StorageError::Damaged(why));
        }
        Ok(OldFile { name, bytes, file })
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
