//! The file `reserve`: disk space that the log takes while there is room, and gives back when it
//! needs some.
//!
//! Other programs can fill a disk to the last byte, and a log can only be truncated by a leader
//! that writes an entry. So a write that a start, an election or a truncation needs shortens this
//! file when it fails. The file shrinks in steps, and only after a failure: the program that has
//! filled the disk may take all space that is free.

use super::error::StoreError;
use beam_disk::Disk;
use std::io::ErrorKind;

pub const RESERVE: &str = "reserve";

/// The size of the file for a small log, and the unit in which it grows: enough for the largest
/// entry and the journal.
const BYTES_MIN: u64 = 4 << 20;
/// The size of the file for a large log: as much as may wait for the disk when it fills up.
const BYTES_MAX: u64 = 64 << 20;
/// Between [`BYTES_MIN`] and [`BYTES_MAX`], the file has the log's size divided by this.
const LOG_SIZE_DIVISOR: u64 = 4;
/// The first step in which space is given back. Each further step doubles the total that is given
/// back, but releases at most half of what is left, unless that is less than the first step.
const STEP_BYTES: u64 = 256 << 10;

/// The current and the wanted size of the file `reserve`.
#[derive(Debug)]
pub struct ReserveFile {
    bytes: u64,
    /// The size that the file has while there is room. It does not fall when the log is truncated.
    wanted_bytes: u64,
}

impl ReserveFile {
    pub fn open(disk: &dyn Disk) -> Result<Self, StoreError> {
        let bytes = allocated(disk)?;
        Ok(Self { bytes, wanted_bytes: bytes })
    }

    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// The space that the file lacks.
    pub fn missing_bytes(&self) -> u64 {
        self.wanted_bytes.saturating_sub(self.bytes)
    }

    /// Sets the wanted size for a log of this size.
    pub fn fit(&mut self, log_bytes: u64, bytes_max: u64) {
        let fitting =
            (log_bytes / LOG_SIZE_DIVISOR / BYTES_MIN * BYTES_MIN).clamp(BYTES_MIN, BYTES_MAX);
        self.wanted_bytes = self.wanted_bytes.max(fitting).min(bytes_max);
    }

    /// Reads the size again: [`drawing_on_reserve`] or an operator may have shortened the file.
    pub fn refresh(&mut self, disk: &dyn Disk) -> Result<(), StoreError> {
        self.bytes = allocated(disk)?;
        Ok(())
    }

    /// Takes the space that the file lacks, as far as the disk has it.
    pub fn fill(&mut self, disk: &dyn Disk) -> Result<(), StoreError> {
        if self.missing_bytes() == 0 {
            return Ok(());
        }
        match self.allocate(disk) {
            Err(e) if e.is_disk_full() => self.refresh(disk),
            result => result,
        }
    }

    fn allocate(&mut self, disk: &dyn Disk) -> Result<(), StoreError> {
        self.refresh(disk)?;
        let file = if self.bytes == 0 { disk.create(RESERVE)? } else { disk.open(RESERVE)? };
        disk.allocate(RESERVE, self.wanted_bytes)?;
        file.sync_data()?;
        disk.sync_dir()?;
        self.bytes = self.wanted_bytes;
        Ok(())
    }

    /// Gives back some space. Returns false if there is none left.
    pub fn release(&mut self, disk: &dyn Disk) -> Result<bool, StoreError> {
        self.refresh(disk)?;
        if self.bytes == 0 {
            return Ok(false);
        }
        let step = self.missing_bytes().min(self.bytes / 2).max(STEP_BYTES);
        let left = self.bytes.saturating_sub(step);
        let file = disk.open(RESERVE)?;
        match file.set_len(left).map_err(StoreError::from) {
            Err(e) if e.is_disk_full() => return Ok(false),
            result => result?,
        }
        // Some file systems reuse freed blocks only after this.
        file.sync_data()?;
        tracing::warn!(
            "the disk of the log is full: its reserve file shrinks to {} KiB",
            left >> 10
        );
        self.bytes = left;
        Ok(true)
    }
}

/// Repeats a write that fails on a full disk, for as long as the reserve has space to give.
pub fn drawing_on_reserve<T>(
    disk: &dyn Disk,
    mut write: impl FnMut() -> Result<T, StoreError>,
) -> Result<T, StoreError> {
    let mut reserve = ReserveFile::open(disk)?;
    loop {
        match write() {
            Err(e) if e.is_disk_full() && reserve.release(disk)? => {}
            result => return result,
        }
    }
}

/// The bytes that the file really occupies, or zero if it is missing. A copy of the directory may
/// have made the file sparse.
fn allocated(disk: &dyn Disk) -> Result<u64, StoreError> {
    match disk.len(RESERVE) {
        Ok(len) => Ok(len.min(disk.allocated(RESERVE)?)),
        Err(e) if e.kind() == ErrorKind::NotFound => Ok(0),
        Err(e) => Err(e.into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use beam_disk::sim::{SimDisk, SimDiskOptions};
    use beam_wire::env::sim::SimWorld;

    #[test]
    fn the_file_grows_with_the_log() {
        let mut reserve = ReserveFile { bytes: 0, wanted_bytes: 0 };
        // In MiB: the log, the limit, and the file.
        for (log, limit, wanted) in
            [(0, 1, 1), (0, 512, 4), (31, 512, 4), (100, 512, 24), (9000, 512, 64), (0, 512, 64)]
        {
            reserve.fit(log << 20, limit << 20);
            assert_eq!(reserve.missing_bytes(), wanted << 20, "beside a log of {log} MiB");
        }
    }

    #[test]
    fn a_write_takes_no_more_of_the_reserve_than_it_needs() {
        SimWorld::run(1, |world| async move {
            let disk = SimDisk::new(&world.env("log"), SimDiskOptions::default());
            let mut reserve = ReserveFile::open(&disk).unwrap();
            reserve.fit(0, u64::MAX);
            reserve.fill(&disk).unwrap();
            disk.set_capacity(Some(disk.used()));
            let write =
                |bytes| drawing_on_reserve(&disk, || Ok(disk.create("file")?.set_len(bytes)?));
            write(100).unwrap();
            assert_eq!(disk.len(RESERVE).unwrap(), BYTES_MIN - STEP_BYTES);
            assert!(write(BYTES_MIN + 1).unwrap_err().is_disk_full());
            reserve.refresh(&disk).unwrap();
            reserve.fill(&disk).unwrap();
            assert_eq!(disk.len(RESERVE).unwrap(), BYTES_MIN);
        });
    }
}
