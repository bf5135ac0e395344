//! fjall while it is open, and its errors.

use crate::Result;
use crate::meta::damaged;
use beam_store::StorageError;
use fjall::{
    AbstractTree, CompressionType, Database, Error, Keyspace, KeyspaceCreateOptions, LsmError,
};
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;

/// The maximum number of open files of one view: a dozen views stay below the usual limit of a
/// process.
const FILES_MAX: usize = 64;

/// The fjall database of one view.
pub struct Engine(Database);

impl Engine {
    pub fn open(path: &Path, cache_bytes: u64) -> Result<Engine> {
        // Without this file, fjall would try to create a new database.
        if !path.join("version").try_exists()? {
            return Err(damaged("the file `version`"));
        }
        let builder =
            Database::builder(path).cache_size(cache_bytes).max_cached_files(Some(FILES_MAX));
        let builder = builder.journal_compression(CompressionType::None).worker_threads(1);
        // It panics on some journals with flipped bits.
        let opened =
            catch_unwind(AssertUnwindSafe(|| builder.open())).unwrap_or(Err(Error::Unrecoverable));
        opened.map(Engine).map_err(failed)
    }

    pub fn has_keyspace(&self, name: &str) -> bool {
        self.0.keyspace_exists(name)
    }

    /// Returns a keyspace that the layout has. fjall forgets one that has lost a file.
    pub fn keyspace(&self, name: &str) -> Result<Keyspace> {
        if !self.has_keyspace(name) {
            return Err(damaged(&format!("the keyspace `{name}`")));
        }
        self.0.keyspace(name, KeyspaceCreateOptions::default).map_err(failed)
    }

    /// After a damaged entry, fjall ignores the rest of its journal. Tables that it wrote earlier
    /// may contain later data, so parts of the view would be of different indexes. Each batch has
    /// written to `meta`, so no table may be newer than that.
    pub fn check_journal(&self, meta: &Keyspace) -> Result<()> {
        for name in self.0.list_keyspace_names() {
            let newest_in_tables = self.keyspace(&name)?.tree.get_highest_persisted_seqno();
            if newest_in_tables > meta.tree.get_highest_seqno() {
                let why = "its journal ends before the data in its tables";
                return Err(StorageError::Damaged(why.into()));
            }
        }
        Ok(())
    }

    pub fn bytes(&self) -> Result<u64> {
        self.0.disk_space().map_err(failed)
    }
}

/// Tells damaged files from a failing disk.
pub fn failed(error: Error) -> StorageError {
    match error {
        Error::Io(why) | Error::Storage(LsmError::Io(why)) => StorageError::Io(why),
        Error::Locked => StorageError::Io(io::ErrorKind::ResourceBusy.into()),
        Error::Storage(_)
        | Error::JournalRecovery(_)
        | Error::Decompress(_)
        | Error::InvalidTrailer
        | Error::InvalidTag(_)
        | Error::Unrecoverable => {
            StorageError::Damaged(format!("the files of its earlier layout: {error}"))
        }
        _ => StorageError::Io(io::Error::other(error)),
    }
}
