//! A segment: consecutive entries in one redb file. It is written to until it is full, then sealed.
//!
//! After a crash redb checks the whole file if it was open for writing. Only the last segment is
//! ever open for writing.

use super::metadata::SegmentRecord;
use super::open::missing_file;
use super::redb_guard::{At, guarded};
use super::segment_rows::{self, Rows};
use crate::storage::error::StoreError;
use crate::storage::read_budget::ReadBudget;
use crate::types::Entry;
use beam_disk::Disk;
use redb::{
    Builder, Database, DatabaseError, ReadOnlyDatabase, ReadableDatabase, WriteTransaction,
};
use std::io::ErrorKind;
use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

/// The prefix of the names of segment files.
const PREFIX: &str = "segment-";
/// The name of a segment until its first commit is durable.
const NEW_SEGMENT: &str = "segment.new";
/// The size of redb's cache for the segment that is written. It holds a group commit of large
/// entries; half of it buffers writes.
const WRITING_CACHE_BYTES: usize = 32 << 20;
/// The size of redb's cache for a sealed segment. Readers go forward, and need each page once.
const SEALED_CACHE_BYTES: usize = 1 << 20;

/// One segment, shared by readers and the writer.
pub struct Segment {
    pub record: SegmentRecord,
    disk: Arc<dyn Disk>,
    file: RwLock<File>,
}

enum File {
    Closed,
    /// A write to the file has failed, perhaps while the file was opened or sealed. Only the writer
    /// may open it again, since that repairs it. A reader would take its header for a damaged one.
    Interrupted,
    Writing(Database),
    Sealed(ReadOnlyDatabase),
}

/// Whether a file name is that of a segment.
pub fn is_segment_name(name: &str) -> bool {
    name == NEW_SEGMENT || name.starts_with(PREFIX)
}

/// The number in the name of a segment.
pub fn segment_number(name: &str) -> Option<u64> {
    name.strip_prefix(PREFIX)?.parse().ok()
}

impl Segment {
    /// A segment of the list. Its file is opened when needed.
    pub fn listed(disk: Arc<dyn Disk>, record: SegmentRecord) -> Self {
        Self { record, disk, file: RwLock::new(File::Closed) }
    }

    /// Creates an empty segment, open for writing. It is durable, and ready to be listed.
    pub fn create(disk: Arc<dyn Disk>, record: SegmentRecord) -> Result<Self, StoreError> {
        let file = disk.create(NEW_SEGMENT)?;
        let db = Builder::new()
            .set_cache_size(WRITING_CACHE_BYTES)
            .create_with_backend(file)
            .at(NEW_SEGMENT)?;
        let write = db.begin_write().at(NEW_SEGMENT)?;
        segment_rows::create_table(&write, NEW_SEGMENT)?;
        write.commit().at(NEW_SEGMENT)?;
        disk.replace(NEW_SEGMENT, &file_name(record))?;
        Ok(Self { record, disk, file: RwLock::new(File::Writing(db)) })
    }

    pub fn file_name(&self) -> String {
        file_name(self.record)
    }

    pub fn exists(&self) -> Result<bool, StoreError> {
        let name = self.file_name();
        Ok(self.disk.list()?.contains(&name))
    }

    /// The disk space that is allocated to the segment's file.
    pub fn allocated_bytes(&self) -> Result<u64, StoreError> {
        Ok(self.disk.allocated(&self.file_name())?)
    }

    /// The length of the segment's file.
    pub fn file_bytes(&self) -> Result<u64, StoreError> {
        Ok(self.disk.len(&self.file_name())?)
    }

    /// Makes the next reads of a sealed segment reach the disk, and not the caches of redb and of
    /// the kernel.
    pub fn evict(&self) -> Result<(), StoreError> {
        self.close_sealed()?;
        match self.disk.evict(&self.file_name()) {
            Err(error) if error.kind() == ErrorKind::NotFound => Err(missing_file(self)),
            evicted => Ok(evicted?),
        }
    }

    /// Opens the segment for writing, and repairs it after a crash.
    pub fn open_for_writing(&self) -> Result<(), StoreError> {
        let mut file = self.write_lock();
        if !matches!(*file, File::Writing(_)) {
            close(std::mem::replace(&mut *file, File::Interrupted), &self.file_name())?;
            *file = File::Writing(self.open_writable()?);
        }
        Ok(())
    }

    /// Closes the file cleanly if it is open for writing. Readers then open it read-only.
    pub fn seal(&self) -> Result<(), StoreError> {
        let mut file = self.write_lock();
        if matches!(*file, File::Writing(_)) {
            close(std::mem::replace(&mut *file, File::Interrupted), &self.file_name())?;
            *file = File::Closed;
        }
        Ok(())
    }

    /// Closes the file if it is open for reading only.
    pub fn close_sealed(&self) -> Result<(), StoreError> {
        self.close_if(|file| matches!(file, File::Sealed(_)))
    }

    pub fn close(&self) -> Result<(), StoreError> {
        self.close_if(|_| true)
    }

    fn close_if(&self, is_due: impl Fn(&File) -> bool) -> Result<(), StoreError> {
        let mut file = self.write_lock();
        if is_due(&file) {
            close(std::mem::replace(&mut *file, File::Closed), &self.file_name())
        } else {
            Ok(())
        }
    }

    /// Closes the file after a failed write or damage, without repairing it.
    pub fn abandon(&self) {
        let file = std::mem::replace(&mut *self.write_lock(), File::Interrupted);
        // redb has already reported what is wrong.
        drop(guarded(&self.file_name(), || {
            drop(file);
            Ok(())
        }));
    }

    /// Closes and removes the file. It must not be listed any more.
    pub fn remove(&self) -> Result<(), StoreError> {
        self.close()?;
        match self.disk.remove(&self.file_name()) {
            Err(error) if error.kind() != ErrorKind::NotFound => Err(error.into()),
            _ => Ok(()),
        }
    }

    /// Appends entries in one transaction, at least one, until they take `bytes_max`. Returns how
    /// many entries and bytes were written.
    pub fn append(&self, entries: &[Entry], bytes_max: u64) -> Result<(usize, u64), StoreError> {
        let mut written = (0, 0);
        self.write(|transaction, file| {
            written = segment_rows::append(transaction, file, entries, bytes_max)?;
            Ok(())
        })?;
        Ok(written)
    }

    /// Removes the segment's entries from an index on.
    pub fn remove_from(&self, index: u64) -> Result<(), StoreError> {
        self.write(|transaction, file| segment_rows::remove_from(transaction, file, index))
    }

    fn write(
        &self,
        change: impl FnOnce(&WriteTransaction, &str) -> Result<(), StoreError>,
    ) -> Result<(), StoreError> {
        let name = self.file_name();
        let file = self.read_lock();
        let File::Writing(db) = &*file else { panic!("{name} is not open for writing") };
        guarded(&name, || {
            let transaction = db.begin_write().at(&name)?;
            change(&transaction, &name)?;
            transaction.commit().at(&name)
        })
    }

    /// The indexes of the segment's first and last entries, if it has any.
    pub fn index_range(&self) -> Result<Option<(u64, u64)>, StoreError> {
        self.read(|rows| rows.index_range())
    }

    /// The lowest index above `after` that can be read without the rows before it.
    pub fn next_row(&self, after: u64) -> Result<Option<u64>, StoreError> {
        self.read(|rows| rows.next_row(after))
    }

    /// Returns the segment's entries within `from..=to`, as far as the budget allows.
    pub fn entries(
        &self,
        from: u64,
        to: u64,
        budget: &mut ReadBudget,
    ) -> Result<Vec<Entry>, StoreError> {
        self.read(|rows| rows.entries(from, to, budget))
    }

    /// Runs a read transaction. The file stays open meanwhile; sealing waits for it.
    fn read<T>(
        &self,
        mut read: impl FnMut(&Rows<'_>) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        let name = self.file_name();
        loop {
            let file = self.read_lock();
            if matches!(*file, File::Closed) {
                drop(file);
                let mut file = self.write_lock();
                if matches!(*file, File::Closed) {
                    *file = File::Sealed(self.open_read_only()?);
                }
                continue;
            }
            let result = guarded(&name, || {
                let transaction = match &*file {
                    File::Writing(db) => db.begin_read(),
                    File::Sealed(db) => db.begin_read(),
                    File::Interrupted => {
                        return Err(StoreError::database(&name, redb::Error::PreviousIo));
                    }
                    File::Closed => unreachable!("it is open, and locked"),
                };
                read(&Rows::open(&transaction.at(&name)?, &name)?)
            });
            // After a failed read, redb refuses the file until it is opened again. It would also
            // keep a damaged page in its cache.
            let failed = match &result {
                Err(
                    StoreError::Database { source: redb::Error::Io(_), .. }
                    | StoreError::Corrupt { .. },
                ) => Some(false),
                Err(StoreError::Database { source: redb::Error::PreviousIo, .. }) => Some(true),
                _ => None,
            };
            if let (Some(failed_earlier), File::Sealed(_)) = (failed, &*file) {
                drop(file);
                if let Err(e) = self.close_sealed() {
                    tracing::debug!("closing after a failed read: {e}");
                }
                if failed_earlier {
                    continue;
                }
            }
            return result;
        }
    }

    fn open_read_only(&self) -> Result<ReadOnlyDatabase, StoreError> {
        let name = self.file_name();
        let file = match self.disk.open(&name) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Err(missing_file(self)),
            file => file?,
        };
        guarded(&name, || {
            match Builder::new()
                .set_cache_size(SEALED_CACHE_BYTES)
                .open_read_only_with_backend(file)
            {
                Err(DatabaseError::RepairAborted) => {
                    let why = "its header marks it as open, but it was closed: the header is \
                               damaged"
                        .into();
                    Err(StoreError::Corrupt { file: name.clone(), why })
                }
                other => other.at(&name),
            }
        })
    }

    /// Opens the file for writing, and verifies all of it: new pages may depend on any old page.
    fn open_writable(&self) -> Result<Database, StoreError> {
        let name = self.file_name();
        let file = self.disk.open(&name)?;
        let mut builder = Builder::new();
        builder.set_cache_size(WRITING_CACHE_BYTES).set_check_integrity_on_open(true);
        guarded(&name, || builder.create_with_backend(file).at(&name))
    }

    fn read_lock(&self) -> RwLockReadGuard<'_, File> {
        self.file.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn write_lock(&self) -> RwLockWriteGuard<'_, File> {
        self.file.write().unwrap_or_else(PoisonError::into_inner)
    }
}

fn file_name(record: SegmentRecord) -> String {
    format!("{PREFIX}{:012}", record.number)
}

fn close(file: File, name: &str) -> Result<(), StoreError> {
    guarded(name, || match file {
        File::Closed | File::Interrupted => Ok(()),
        File::Writing(db) => db.close().at(name),
        File::Sealed(db) => db.close().at(name),
    })
}

/// redb closes a dropped database, and may panic on a damaged one.
impl Drop for Segment {
    fn drop(&mut self) {
        self.abandon();
    }
}

impl std::fmt::Debug for Segment {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} from {}", self.file_name(), self.record.first)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::LogId;
    use beam_disk::sim::{SimDisk, SimDiskOptions};
    use beam_wire::env::sim::SimWorld;
    use openraft::EntryPayload;
    use openraft::vote::leader_id_adv::LeaderId;

    /// A segment with one entry, on a disk of its own.
    fn with_segment(test: impl FnOnce(SimDisk, Segment)) {
        SimWorld::run(1, |world| async move {
            let disk = SimDisk::new(&world.env("log"), SimDiskOptions::default());
            let segment =
                Segment::create(Arc::new(disk.clone()), SegmentRecord { number: 0, first: 0 })
                    .unwrap();
            let log_id = LogId::new(LeaderId { term: 1, node_id: 1 }, 0);
            segment.append(&[Entry { log_id, payload: EntryPayload::Blank }], 1000).unwrap();
            test(disk, segment);
        });
    }

    fn read(segment: &Segment) -> Result<usize, StoreError> {
        segment.entries(0, 0, &mut ReadBudget::new(usize::MAX)).map(|entries| entries.len())
    }

    /// A full disk would otherwise pass for a damaged file, and cost the node its vote.
    #[test]
    fn an_interrupted_write_is_no_damage() {
        with_segment(|_, segment| {
            segment.abandon();
            let error = read(&segment).unwrap_err();
            assert!(
                matches!(error, StoreError::Database { source: redb::Error::PreviousIo, .. }),
                "{error}"
            );
            segment.open_for_writing().unwrap();
            assert_eq!(read(&segment).unwrap(), 1);
        });
    }

    #[test]
    fn a_failed_seal_or_repair_is_no_damage() {
        with_segment(|disk, segment| {
            disk.fail_syncs(true);
            for write in [Segment::seal, Segment::open_for_writing] {
                write(&segment).unwrap_err();
                let read = read(&segment);
                assert!(
                    matches!(
                        read,
                        Err(StoreError::Database { source: redb::Error::PreviousIo, .. })
                    ),
                    "{read:?}"
                );
            }
        });
    }

    #[test]
    fn a_failed_read_is_reported_once() {
        with_segment(|disk, segment| {
            segment.seal().unwrap();
            assert_eq!(read(&segment).unwrap(), 1);
            segment.close_sealed().unwrap();
            disk.fail_reads(1);
            let error = read(&segment).unwrap_err();
            assert!(error.to_string().contains("this disk's reads fail"), "{error}");
            assert_eq!(read(&segment).unwrap(), 1);
        });
    }
}
