//! Frees the disk space of parts that were committed, evicted or have expired.
//!
//! The engine drops overwritten rows only when it compacts, and compacts only when much is written. A view whose disk is full writes
//! nothing.

use super::error::StorageError;
use super::store::Store;
use fjall::Keyspace;
use std::time::Duration;

/// Freeing less than this is not worth writing to a full disk.
const GAIN_BYTES_MIN: u64 = 1 << 20;

const FLUSH_PAUSE: Duration = Duration::from_millis(5);

impl Store {
    /// Rewrites the tables of the verdict checkpoint, if that frees space and the disk has room for the new ones.
    pub fn reclaim_space(&self) -> Result<(), StorageError> {
        let free = self.options.disks.space(&self.directory).map_or(u64::MAX, |space| space.free_bytes);
        if free < GAIN_BYTES_MIN {
            // Any write may fail, and the engine with it.
            return Ok(());
        }
        let mut live_bytes = 0;
        for row in self.snapshot().checkpoint_rows(&[]) {
            let (key, value) = row?;
            live_bytes += (key.len() + value.len()) as u64;
        }
        let is_worth_it = self.checkpoint.disk_space() >= live_bytes + GAIN_BYTES_MIN;
        let fits = free > 2 * live_bytes;
        if is_worth_it && fits {
            self.release_old_rows()?;
            self.flush(&self.checkpoint)?;
            self.checkpoint.major_compact()?;
        }
        // Also the tables that an earlier call has replaced, and that were still being read then.
        self.release_old_rows()
    }

    /// Lets the engine drop the rows and tables that no snapshot reads any more. It looks for them when a memtable is sealed, and keeps
    /// those of the last batch before the oldest snapshot.
    fn release_old_rows(&self) -> Result<(), StorageError> {
        for _ in 0..2 {
            self.writer().commit(self.db.batch(), None)?;
        }
        self.flush(&self.meta)
    }

    fn flush(&self, keyspace: &Keyspace) -> Result<(), StorageError> {
        keyspace.rotate_memtable()?;
        while keyspace.sealed_memtable_count() > 0 {
            self.check_engine()?;
            std::thread::sleep(FLUSH_PAUSE);
        }
        // The engine syncs its journal before it writes a table.
        self.options.disks.note_synced(&self.directory);
        Ok(())
    }
}
