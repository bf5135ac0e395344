//! fjall while it is open, and its errors.

use crate::Result;
use crate::error::StorageError;
use fjall::{
    AbstractTree, CompressionType, Database, Error, Keyspace, KeyspaceCreateOptions, LsmError,
};
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::task::block_in_place;

/// The maximum number of open files of one view: a dozen views stay below the usual limit of a
/// process.
const FILES_MAX: usize = 64;

/// The open engine of one store.
pub(super) struct Engine(Option<Database>);

impl Engine {
    pub fn open(path: &Path, cache_bytes: u64) -> Result<Engine> {
        let builder =
            Database::builder(path).cache_size(cache_bytes).max_cached_files(Some(FILES_MAX));
        let builder = builder.journal_compression(CompressionType::None).worker_threads(1);
        // It panics on some journals with flipped bits.
        let opened =
            catch_unwind(AssertUnwindSafe(|| builder.open())).unwrap_or(Err(Error::Unrecoverable));
        Ok(Engine(Some(opened?)))
    }

    fn db(&self) -> &Database {
        self.0.as_ref().expect("it is open until it is dropped")
    }

    /// Returns the keyspace with a name, or none if it does not exist.
    pub fn keyspace(&self, name: &str) -> Result<Option<Keyspace>> {
        let keyspace = self
            .db()
            .keyspace_exists(name)
            .then(|| self.db().keyspace(name, KeyspaceCreateOptions::default));
        Ok(keyspace.transpose()?)
    }

    /// After a damaged entry, the engine ignores the rest of its journal. Tables that it wrote
    /// earlier may contain later data, so parts of the view would be of different indexes. Each
    /// batch has written to `meta`, so no table may be newer than that.
    pub fn check_journal(&self, meta: &Keyspace) -> Result<()> {
        for name in self.db().list_keyspace_names() {
            let tables = self
                .keyspace(&name)?
                .and_then(|keyspace| keyspace.tree.get_highest_persisted_seqno());
            if tables > meta.tree.get_highest_seqno() {
                return Err(StorageError::Damaged(
                    "its journal ends before the data in its tables".into(),
                ));
            }
        }
        Ok(())
    }

    /// Whether the engine has any data outside its journal.
    pub fn has_tables(&self) -> Result<bool> {
        for name in self.db().list_keyspace_names() {
            let keyspace = self.keyspace(&name)?;
            if keyspace.and_then(|keyspace| keyspace.tree.get_highest_persisted_seqno()).is_some() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    pub fn bytes(&self) -> Result<u64> {
        Ok(self.db().disk_space()?)
    }
}

/// Closing waits for a compaction that is under way, which takes seconds. The last user of a store
/// is often a task, whose thread has other tasks to run.
impl Drop for Engine {
    fn drop(&mut self) {
        let db = self.0.take();
        match Handle::try_current().map(|runtime| runtime.runtime_flavor()) {
            Ok(RuntimeFlavor::MultiThread) => block_in_place(|| drop(db)),
            _ => drop(db),
        }
    }
}

impl From<Error> for StorageError {
    fn from(error: Error) -> StorageError {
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
}
