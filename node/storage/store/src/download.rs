//! Files of an image while their blocks arrive, in any order.
//!
//! A download is named by the hash of its content, and its blocks are recognized by theirs. So it
//! needs no record of its progress and no syncs: after any crash, and for any later image with the
//! same file, the intact blocks are kept. Only the disk says which those are, because the page
//! cache also has the blocks that a failed sync has not written.

use super::error::StorageError;
use super::files::{FileRecord, Source, StoredFile, UNSYNCED_BLOCKS_MAX, is_block, read_block};
use super::store::Store;
use beam_disk::DiskFile;
use beam_wire::message::view::FileHashes;
use beam_wire::probe::{Bug, is_planted};
use std::io;
use std::sync::Arc;

const SUFFIX: &str = ".download";

/// A file that is being received. Clones share it.
#[derive(Clone)]
pub struct Download {
    record: Arc<FileRecord>,
    file: Arc<DiskFile>,
    store: Store,
}

impl Store {
    /// Begins or resumes the downloads of these files, and removes all others.
    pub fn downloads(&self, files: &[FileHashes]) -> Result<Vec<Download>, StorageError> {
        let downloads = self.add_downloads(files)?;
        let disk = &self.files.disk;
        for name in disk.list()?.iter().filter(|name| name.ends_with(SUFFIX)) {
            if downloads.iter().all(|download| download.record.name != *name) {
                disk.remove(name)?;
            }
        }
        Ok(downloads)
    }

    /// Begins or resumes the downloads of these files, beside others.
    pub fn add_downloads(&self, files: &[FileHashes]) -> Result<Vec<Download>, StorageError> {
        let disk = &self.files.disk;
        let found = disk.list()?;
        let mut downloads = Vec::new();
        for (position, hashes) in files.iter().enumerate() {
            // Two segments of a view can be equal.
            let equal = files[..position].iter().filter(|other| *other == hashes).count();
            let name = format!("{}-{equal}{SUFFIX}", blake3::Hash::from(hashes.id()));
            let file = Arc::new(if found.contains(&name) {
                disk.open(&name)?
            } else {
                disk.create(&name)?
            });
            let record = Arc::new(FileRecord { name, hashes: hashes.clone() });
            downloads.push(Download { record, file, store: self.clone() });
        }
        Ok(downloads)
    }
}

impl Download {
    /// What the file will be.
    pub fn hashes(&self) -> &FileHashes {
        &self.record.hashes
    }

    /// Reads the file, and returns the numbers of the blocks that the disk lacks.
    ///
    /// A file that cannot be read begins anew. After a failed write, ext4 may refuse direct reads
    /// of its blocks for as long as the file has them.
    pub fn missing(&self) -> Result<Vec<usize>, StorageError> {
        self.find_missing().or_else(|error| {
            tracing::warn!("{} cannot be read, and is downloaded again: {error}", self.record.name);
            self.file.set_len(0)?;
            Ok(Vec::from_iter(0..self.hashes().blocks.len()))
        })
    }

    fn find_missing(&self) -> io::Result<Vec<usize>> {
        let source =
            if is_planted(Bug::DownloadTrustsCache) { Source::Cache } else { Source::Disk };
        let (bytes, mut missing) = (self.file.len()?, Vec::new());
        for number in 0..self.hashes().blocks.len() {
            if self.hashes().block(number).end > bytes
                || read_block(&self.file, self.hashes(), number, source)?.is_none()
            {
                missing.push(number);
            }
        }
        Ok(missing)
    }

    /// Writes a block. Returns false instead if these are not its bytes.
    pub fn put(&self, number: usize, bytes: &[u8]) -> Result<bool, StorageError> {
        if !is_block(self.hashes(), number, bytes) {
            return Ok(false);
        }
        self.file.write(self.hashes().block(number).start, bytes)?;
        // The disk then writes while further blocks arrive.
        if (number + 1).is_multiple_of(UNSYNCED_BLOCKS_MAX) {
            self.file.sync_data()?;
        }
        Ok(true)
    }

    /// Makes it a file of the store. The caller syncs the directory.
    pub(super) fn finish(&self, kind: &str) -> Result<Arc<StoredFile>, StorageError> {
        let (files, hashes) = (&self.store.files, self.hashes().clone());
        let name = files.new_name(kind);
        self.file.sync_data()?;
        files.disk.rename(&self.record.name, &name)?;
        files.read(FileRecord { name, hashes })
    }
}
