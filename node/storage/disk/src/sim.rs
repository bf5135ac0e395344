//! A simulated disk in memory. A crash loses unsynced changes, all of them or random 512-byte
//! sectors; syncs take virtual time and stall; the disk fills up, or its syncs fail or hang.
//!
//! A sync returns at once, and the writer calls [`Disk::settled`] before it reports anything as
//! durable. A crash during a sync therefore also undoes everything written after it: on a real
//! machine the writer would still be waiting.

mod state;

pub use state::Loss;

use crate::{Disk, DiskFile, DiskSpace};
use beam_wire::env::Env;
use futures::future::BoxFuture;
use redb::{BackendError, StorageBackend};
use state::{Content, DirectoryEntry, Names, Op, State};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::Instant;

/// How often a sync that hangs looks whether it may end.
const LOOK_EVERY: Duration = Duration::from_millis(10);

/// The speed of a simulated disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SimDiskOptions {
    /// The duration of a sync.
    pub sync: Duration,
    /// One random sync in this many takes up to `stall` longer; none if zero.
    pub stall_one_in: u64,
    pub stall: Duration,
}

/// A machine's disk. It stays when the node that uses it is killed. Cheap to clone.
#[derive(Clone)]
pub struct SimDisk {
    env: Env,
    /// The number of crashes before the process that uses this handle started; any if none.
    booted_after: Option<u64>,
    options: SimDiskOptions,
    state: Arc<Mutex<State>>,
}

impl SimDisk {
    pub fn new(env: &Env, options: SimDiskOptions) -> Self {
        Self::seeded(env, env.random_u64(), options)
    }

    /// With its own random seed.
    pub fn seeded(env: &Env, seed: u64, options: SimDiskOptions) -> Self {
        let state = State {
            crashes: 0,
            on: true,
            random: seed,
            next_file: 0,
            files: BTreeMap::new(),
            names: Names::new(),
            durable_names: Names::new(),
            journal: Vec::new(),
            busy_until: None,
            operations: 0,
            syncs: 0,
            opened: 0,
            crash_at: None,
            slower: Duration::ZERO,
            syncs_fail: false,
            unwritten: BTreeSet::new(),
            hangs_after: None,
            failing_reads: 0,
            unreadable: BTreeSet::new(),
            capacity: None,
            total_bytes: u64::MAX,
            opens_fail: false,
            full: None,
        };
        Self { env: env.clone(), booted_after: None, options, state: Arc::new(Mutex::new(state)) }
    }

    /// The disk as a process sees it that starts now: the next crash ends the process.
    pub fn boot(&self) -> Self {
        Self { booted_after: Some(self.lock().crashes), ..self.clone() }
    }

    /// Power fails, and returns at once. Call this before the node's tasks are killed: otherwise
    /// files that they drop would still be written to.
    pub fn crash(&self, loss: Loss) {
        let now = self.now();
        self.lock().crash(loss, now);
    }

    /// Power fails just before the n-th changing operation from now (the first is 1).
    pub fn crash_before(&self, n: u64) {
        let mut state = self.lock();
        state.crash_at = Some(state.operations + n);
    }

    /// The number of operations that changed something or synced.
    pub fn operations(&self) -> u64 {
        self.lock().operations
    }

    /// The number of requested syncs.
    pub fn syncs(&self) -> u64 {
        self.lock().syncs
    }

    /// The number of times that a file was opened.
    pub fn opened(&self) -> u64 {
        self.lock().opened
    }

    /// Whether a power cut would have anything to lose or to tear.
    pub fn has_unsynced_changes(&self) -> bool {
        !self.lock().journal.is_empty()
    }

    pub fn is_on(&self) -> bool {
        self.lock().on
    }

    /// Makes each further sync take this much longer.
    pub fn slow_down(&self, by: Duration) {
        self.lock().slower = by;
    }

    /// Makes all further syncs hang, or lets them end.
    pub fn hang_syncs(&self, hang: bool) {
        let mut state = self.lock();
        state.hangs_after = hang.then_some(state.syncs);
    }

    fn hangs(&self) -> bool {
        let state = self.lock();
        state.hangs_after.is_some_and(|syncs| state.syncs > syncs)
    }

    /// Makes syncs fail, or succeed again. As on Linux, what a failed sync has not written can
    /// still be read until power fails or it is evicted, but no later sync writes it.
    pub fn fail_syncs(&self, fail: bool) {
        self.lock().syncs_fail = fail;
    }

    /// Makes this many reads fail from now on.
    pub fn fail_reads(&self, count: u64) {
        self.lock().failing_reads = count;
    }

    /// Makes each read of a file fail from now on, as bad sectors do.
    pub fn lose_sectors(&self, name: &str) -> io::Result<()> {
        let mut state = self.lock();
        let file = state.find(name)?;
        state.unreadable.insert(file);
        Ok(())
    }

    /// Limits the size of all files together; None for no limit.
    pub fn set_capacity(&self, bytes: Option<u64>) {
        self.lock().capacity = bytes;
    }

    /// Makes it a disk of this size, or of none. Unlike with a mere capacity, reserves shrink to
    /// their share of that.
    pub fn set_size(&self, bytes: Option<u64>) {
        let mut state = self.lock();
        (state.capacity, state.total_bytes) = (bytes, bytes.unwrap_or(u64::MAX));
    }

    /// Makes opening and creating files fail, as without free file descriptors, or succeed again.
    /// Open files work.
    pub fn fail_opens(&self, fail: bool) {
        self.lock().opens_fail = fail;
    }

    fn check_descriptors(state: &State) -> io::Result<()> {
        if state.opens_fail { Err(rustix::io::Errno::MFILE.into()) } else { Ok(()) }
    }

    /// From the n-th operation from now (the first is 1), this many operations that need space
    /// fail, as if another program filled the disk for a while. A crash ends it.
    pub fn full_before(&self, n: u64, times: u64) {
        let mut state = self.lock();
        state.full = Some((state.operations + n, times));
    }

    /// The size of all files in bytes.
    pub fn used(&self) -> u64 {
        self.lock().used()
    }

    /// Damages one durable byte. Fails if the file does not exist or is shorter.
    pub fn corrupt(&self, name: &str, at: u64) -> io::Result<()> {
        self.flip(name, at, 0x20)
    }

    /// Flips bits of one durable byte.
    pub fn flip(&self, name: &str, at: u64, bits: u8) -> io::Result<()> {
        let mut state = self.lock();
        let file = state.find(name)?;
        let content = state.files.get_mut(&file).ok_or(io::ErrorKind::NotFound)?;
        for bytes in [&mut content.live, &mut content.durable] {
            *bytes.get_mut(at as usize).ok_or(io::ErrorKind::UnexpectedEof)? ^= bits;
        }
        Ok(())
    }

    /// Damages one durable byte, and leaves its cached page intact.
    pub fn decay(&self, name: &str, at: u64) -> io::Result<()> {
        let mut state = self.lock();
        if let Some(now) = self.now() {
            state.settle(now);
        }
        let file = state.find(name)?;
        let content = state.files.get_mut(&file).ok_or(io::ErrorKind::NotFound)?;
        *content.durable.get_mut(at as usize).ok_or(io::ErrorKind::UnexpectedEof)? ^= 0x20;
        state.unwritten.insert(file);
        Ok(())
    }

    /// Drops all files from the page cache, as a kernel does that needs the memory.
    pub fn evict_all(&self) {
        let mut state = self.lock();
        for file in state.unwritten.clone() {
            state.evict(file);
        }
    }

    /// A new disk with the durable contents of this one.
    pub fn copy(&self) -> SimDisk {
        let copy = Self::seeded(&self.env, 0, self.options);
        {
            let (from, mut to) = (self.lock(), copy.lock());
            to.next_file = from.next_file;
            (to.names, to.durable_names) = (from.durable_names.clone(), from.durable_names.clone());
            let content =
                |c: &Content| Content { live: c.durable.clone(), durable: c.durable.clone() };
            to.files = from.files.iter().map(|(file, c)| (*file, content(c))).collect();
        }
        copy
    }

    /// The contents of a file.
    pub fn bytes(&self, name: &str) -> io::Result<Vec<u8>> {
        let state = self.lock();
        let file = state.find(name)?;
        Ok(state.files[&file].live.clone())
    }

    fn check_process(&self, state: &State) -> io::Result<()> {
        state.powered()?;
        let runs = self.booted_after.is_none_or(|crashes| crashes == state.crashes);
        if runs { Ok(()) } else { Err(io::Error::other("this process ended in a crash")) }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the current time, or none for a disk without delays: that needs no clock, so it also
    /// works outside of a runtime.
    fn now(&self) -> Option<Instant> {
        let timed = self.options.sync > Duration::ZERO || self.options.stall_one_in > 0;
        timed.then(|| self.env.now())
    }

    fn file(&self, state: &State, file: u64) -> DiskFile {
        DiskFile::simulated(SimFile { disk: self.clone(), file, crashes: state.crashes })
    }

    /// The caller has counted the operation.
    fn sync(&self, state: &mut State, target: DirectoryEntry) -> io::Result<()> {
        state.syncs += 1;
        if state.syncs_fail {
            if let Some(now) = self.now() {
                state.settle(now);
            }
            state.give_up_writes(target);
            return Err(io::Error::other("this disk's syncs fail"));
        }
        match self.now() {
            None => {
                let before = state.journal.len();
                state.settle_first(before, target);
            }
            Some(now) => {
                state.settle(now);
                let unlucky = self.options.stall_one_in > 0
                    && state.draw().is_multiple_of(self.options.stall_one_in);
                let stall = if unlucky { self.options.stall.as_micros() as u64 } else { 0 };
                let stall = Duration::from_micros(if stall > 0 { state.draw() % stall } else { 0 });
                let ends = state.busy_until.unwrap_or(now).max(now)
                    + self.options.sync
                    + state.slower
                    + stall;
                state.busy_until = Some(ends);
                state.journal.push(Op::Sync { target, ends });
            }
        }
        Ok(())
    }
}

impl Disk for SimDisk {
    fn list(&self) -> io::Result<Vec<String>> {
        let state = self.lock();
        self.check_process(&state)?;
        Ok(state.names.keys().cloned().collect())
    }

    fn create(&self, name: &str) -> io::Result<DiskFile> {
        let mut state = self.lock();
        self.check_process(&state)?;
        Self::check_descriptors(&state)?;
        state.operate()?;
        state.check_full()?;
        let file = state.next_file;
        state.next_file += 1;
        state.files.insert(file, Content::default());
        state.apply(Op::Name { name: name.to_owned(), file });
        Ok(self.file(&state, file))
    }

    fn open(&self, name: &str) -> io::Result<DiskFile> {
        let mut state = self.lock();
        self.check_process(&state)?;
        Self::check_descriptors(&state)?;
        state.opened += 1;
        let file = state.find(name)?;
        Ok(self.file(&state, file))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        let mut state = self.lock();
        self.check_process(&state)?;
        state.operate()?;
        let file = state.find(from)?;
        // Two steps, so that a torn crash may leave both names, or neither if `to` did not exist.
        // Journaling file systems do better.
        state.apply(Op::Name { name: to.to_owned(), file });
        state.apply(Op::Unname { name: from.to_owned() });
        Ok(())
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        let mut state = self.lock();
        self.check_process(&state)?;
        state.operate()?;
        state.find(name)?;
        state.apply(Op::Unname { name: name.to_owned() });
        Ok(())
    }

    fn sync_dir(&self) -> io::Result<()> {
        let mut state = self.lock();
        self.check_process(&state)?;
        state.operate()?;
        self.sync(&mut state, DirectoryEntry::Directory)
    }

    fn space(&self) -> io::Result<DiskSpace> {
        let state = self.lock();
        self.check_process(&state)?;
        let capacity = state.capacity.unwrap_or(u64::MAX);
        Ok(DiskSpace {
            free_bytes: capacity.saturating_sub(state.used()),
            total_bytes: state.total_bytes,
        })
    }

    fn len(&self, name: &str) -> io::Result<u64> {
        let state = self.lock();
        self.check_process(&state)?;
        Ok(state.files[&state.find(name)?].live.len() as u64)
    }

    fn reload(&self, name: &str) -> io::Result<()> {
        let mut state = self.lock();
        self.check_process(&state)?;
        state.operate()?;
        let file = state.find(name)?;
        self.sync(&mut state, DirectoryEntry::File(file))?;
        state.drop_unwritten(file);
        Ok(())
    }

    fn evict(&self, name: &str) -> io::Result<()> {
        let mut state = self.lock();
        self.check_process(&state)?;
        let file = state.find(name)?;
        state.evict(file);
        Ok(())
    }

    fn settled(&self) -> BoxFuture<'_, io::Result<()>> {
        Box::pin(async move {
            while self.hangs() {
                self.env.sleep(LOOK_EVERY).await;
            }
            let (crashes, until) = {
                let state = self.lock();
                let slowed_until =
                    (state.slower > Duration::ZERO).then(|| self.env.now() + state.slower);
                (state.crashes, if self.now().is_some() { state.busy_until } else { slowed_until })
            };
            if let Some(until) = until {
                self.env.sleep_until(until).await;
            }
            let state = self.lock();
            self.check_process(&state)?;
            if state.crashes == crashes {
                Ok(())
            } else {
                Err(io::Error::other("the machine crashed"))
            }
        })
    }
}

impl std::fmt::Debug for SimDisk {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SimDisk").field("env", &self.env.name()).finish_non_exhaustive()
    }
}

/// An open file of a [`SimDisk`].
#[derive(Clone, Debug)]
pub(crate) struct SimFile {
    disk: SimDisk,
    file: u64,
    crashes: u64,
}

impl SimFile {
    pub(crate) fn read_uncached(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        self.state()?.uncached(self.file, |state| state.read(self.file, offset, out))
    }

    fn state(&self) -> io::Result<MutexGuard<'_, State>> {
        let state = self.disk.lock();
        state.powered()?;
        let alive = state.crashes == self.crashes && state.files.contains_key(&self.file);
        if alive { Ok(state) } else { Err(io::Error::other("this file was opened before a crash")) }
    }

    fn change(&self, op: Op, len: u64) -> io::Result<()> {
        let mut state = self.state()?;
        state.operate()?;
        state.reserve(self.file, len)?;
        state.apply(op);
        Ok(())
    }
}

impl StorageBackend for SimFile {
    fn len(&self) -> Result<u64, BackendError> {
        Ok(self.state()?.files[&self.file].live.len() as u64)
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        Ok(self.state()?.read(self.file, offset, out)?)
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        Ok(self.change(Op::SetLen { file: self.file, len }, len)?)
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        let mut state = self.state()?;
        state.operate()?;
        Ok(self.disk.sync(&mut state, DirectoryEntry::File(self.file))?)
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        let write = Op::Write { file: self.file, at: offset, data: data.to_vec() };
        Ok(self.change(write, offset + data.len() as u64)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use beam_wire::env::sim::SimWorld;

    #[tokio::test]
    async fn what_a_failed_sync_has_not_written_is_only_in_the_cache() {
        let power_cut = |disk: &SimDisk| disk.crash(Loss::Unsynced);
        for lose_cache in [power_cut, SimDisk::evict_all] {
            let disk = SimDisk::seeded(&SimWorld::new(1).env("disk"), 1, SimDiskOptions::default());
            let file = disk.create("a").unwrap();
            disk.sync_dir().unwrap();
            file.write(0, b"lost").unwrap();
            disk.fail_syncs(true);
            file.sync_data().unwrap_err();
            disk.fail_syncs(false);
            assert!(file.sync_data().is_err(), "the handle remembers the failure");

            disk.crash(Loss::Nothing);
            let file = disk.open("a").unwrap();
            file.write(4, b"kept").unwrap();
            let mut found = [1; 8];
            file.read_uncached(0, &mut found).unwrap();
            assert_eq!(&found, b"\0\0\0\0kept");
            file.sync_data().unwrap();
            assert_eq!(disk.bytes("a").unwrap(), b"lostkept");

            lose_cache(&disk);
            assert_eq!(disk.bytes("a").unwrap(), found);
        }
    }

    #[test]
    fn a_removed_file_that_a_power_cut_brings_back_has_its_content() {
        SimWorld::run(1, async |world| {
            let mut returned = 0;
            for seed in 0..20 {
                let disk = SimDisk::seeded(&world.env("disk"), seed, SimDiskOptions::default());
                let file = disk.create("a").unwrap();
                file.write(0, b"synced").unwrap();
                file.sync_data().unwrap();
                disk.remove("a").unwrap();
                disk.crash(Loss::Nothing);
                assert!(disk.has_unsynced_changes());
                disk.crash(Loss::Torn);
                assert!(!disk.has_unsynced_changes());
                for name in disk.list().unwrap() {
                    assert_eq!(disk.bytes(&name).unwrap(), b"synced");
                    returned += 1;
                }
            }
            assert!(returned > 0);
        });
    }
}
