//! The contents of a simulated disk: what programs see, what is durable, and the journal of changes
//! between them.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::time::Duration;
use tokio::time::Instant;

const SECTOR_BYTES: usize = 512;

/// What a crash loses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Loss {
    /// Nothing: only the process was killed.
    Nothing,
    /// All changes that were not synced.
    Unsynced,
    /// The crash loses each sector, length and name at random among the changes that were not
    /// synced.
    Torn,
}

pub struct State {
    /// The number of crashes. Files that were opened before the last one are unusable.
    pub crashes: u64,
    pub on: bool,
    /// The state of the random number generator.
    pub random: u64,
    pub next_file: u64,
    pub files: BTreeMap<u64, Content>,
    pub names: Names,
    pub durable_names: Names,
    /// Changes that are not durable yet, in order.
    pub journal: Vec<Op>,
    /// When the last requested sync ends.
    pub busy_until: Option<Instant>,
    pub operations: u64,
    pub syncs: u64,
    pub opened: u64,
    pub crash_at: Option<u64>,
    /// What each sync takes in addition.
    pub slower: Duration,
    pub syncs_fail: bool,
    /// The files whose cached pages show what the disk lacks: writes that a failed sync has given
    /// up, or bytes that have decayed.
    pub unwritten: BTreeSet<u64>,
    /// Syncs after this many do not end.
    pub hangs_after: Option<u64>,
    /// This many reads fail.
    pub failing_reads: u64,
    /// The files that can no longer be read.
    pub unreadable: BTreeSet<u64>,
    pub capacity: Option<u64>,
    /// The size that the disk reports.
    pub total_bytes: u64,
    pub opens_fail: bool,
    /// From which operation on how many operations fail because the disk is full.
    pub full: Option<(u64, u64)>,
}

pub type Names = BTreeMap<String, u64>;

#[derive(Default)]
pub struct Content {
    pub live: Vec<u8>,
    pub durable: Vec<u8>,
}

#[derive(Clone)]
pub enum Op {
    Write { file: u64, at: u64, data: Vec<u8> },
    SetLen { file: u64, len: u64 },
    Name { name: String, file: u64 },
    Unname { name: String },
    Sync { target: DirectoryEntry, ends: Instant },
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum DirectoryEntry {
    File(u64),
    Directory,
}

impl Op {
    /// What must be synced to make this durable. None for a sync.
    fn target(&self) -> Option<DirectoryEntry> {
        match self {
            Op::Write { file, .. } | Op::SetLen { file, .. } => Some(DirectoryEntry::File(*file)),
            Op::Name { .. } | Op::Unname { .. } => Some(DirectoryEntry::Directory),
            Op::Sync { .. } => None,
        }
    }
}

impl State {
    /// Counts a changing operation. Fails if power is off by then.
    pub fn operate(&mut self) -> io::Result<()> {
        self.powered()?;
        self.operations += 1;
        if self.crash_at.is_some_and(|at| self.operations >= at) {
            self.on = false;
        }
        self.powered()
    }

    pub fn powered(&self) -> io::Result<()> {
        if self.on { Ok(()) } else { Err(io::Error::other("power is off")) }
    }

    pub fn find(&self, name: &str) -> io::Result<u64> {
        let missing =
            || io::Error::new(io::ErrorKind::NotFound, format!("there is no file {name}"));
        self.names.get(name).copied().ok_or_else(missing)
    }

    /// The size of all files. Removing one frees space at once, though a crash may restore it.
    pub fn used(&self) -> u64 {
        self.names
            .values()
            .filter_map(|file| self.files.get(file))
            .map(|f| f.live.len() as u64)
            .sum()
    }

    /// Fails if the file cannot grow to `len`.
    pub fn reserve(&mut self, file: u64, len: u64) -> io::Result<()> {
        let has = self.files[&file].live.len() as u64;
        let full =
            self.capacity.is_some_and(|capacity| len > has && self.used() + (len - has) > capacity);
        if full { Err(disk_full()) } else { self.check_full() }
    }

    /// Fails while [`super::SimDisk::full_before`] is in effect.
    pub fn check_full(&mut self) -> io::Result<()> {
        match &mut self.full {
            Some((from, times)) if self.operations >= *from && *times > 0 => {
                *times -= 1;
                Err(disk_full())
            }
            _ => Ok(()),
        }
    }

    pub fn draw(&mut self) -> u64 {
        // splitmix64, by Sebastiano Vigna: https://prng.di.unimi.it/splitmix64.c
        self.random = self.random.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let z = (self.random ^ (self.random >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    }

    /// Applies a change to the live files and names, and adds it to the journal.
    pub fn apply(&mut self, op: Op) {
        apply(&op, &mut self.files, |f| &mut f.live, &mut self.names);
        self.journal.push(op);
    }

    /// Makes durable what completed syncs cover.
    pub fn settle(&mut self, now: Instant) {
        while let Some((at, target)) = self.first_sync(|ends| ends <= now) {
            self.journal.remove(at);
            self.settle_first(at, target);
        }
    }

    fn first_sync(&self, wanted: impl Fn(Instant) -> bool) -> Option<(usize, DirectoryEntry)> {
        self.journal.iter().enumerate().find_map(|(at, op)| match op {
            Op::Sync { target, ends } if wanted(*ends) => Some((at, *target)),
            _ => None,
        })
    }

    /// Makes durable the changes of `target` among the first `n` of the journal.
    pub fn settle_first(&mut self, n: usize, target: DirectoryEntry) {
        let later = self.journal.split_off(n);
        let before = std::mem::take(&mut self.journal).into_iter();
        let (safe, rest): (Vec<Op>, Vec<Op>) = before.partition(|op| op.target() == Some(target));
        self.journal = rest;
        self.journal.extend(later);
        for op in &safe {
            self.harden(op);
        }
        if safe.iter().any(|op| matches!(op, Op::Unname { .. })) {
            self.drop_nameless_files();
        }
    }

    /// A sync has failed: the writes that it should have made durable never will be.
    pub fn give_up_writes(&mut self, target: DirectoryEntry) {
        let DirectoryEntry::File(file) = target else { return };
        self.journal
            .retain(|op| !matches!(op, Op::Write { file: written, .. } if *written == file));
        self.unwritten.insert(file);
    }

    /// Lets a file show only what is durable, or will be.
    pub fn drop_unwritten(&mut self, file: u64) {
        if !self.unwritten.remove(&file) {
            return;
        }
        if let Some(content) = self.files.get_mut(&file) {
            content.live = content.durable.clone();
        }
        for op in self.journal.iter().filter(|op| op.target() == Some(DirectoryEntry::File(file))) {
            apply(op, &mut self.files, |f| &mut f.live, &mut self.names);
        }
    }

    /// Drops the cached pages of a file. Its length stays, as that of an inode in memory does.
    pub fn evict(&mut self, file: u64) {
        let Some(len) = self.files.get(&file).map(|content| content.live.len()) else { return };
        self.drop_unwritten(file);
        self.files.entry(file).and_modify(|content| content.live.resize(len, 0));
    }

    /// Reads a file as it would be after an eviction.
    pub fn uncached<T>(&mut self, file: u64, read: impl FnOnce(&mut State) -> T) -> T {
        if !self.unwritten.contains(&file) {
            return read(self);
        }
        let cached = self.files[&file].live.clone();
        self.evict(file);
        let result = read(self);
        self.files.entry(file).and_modify(|content| content.live = cached);
        self.unwritten.insert(file);
        result
    }

    /// Reads what programs see of a file.
    pub fn read(&mut self, file: u64, offset: u64, out: &mut [u8]) -> io::Result<()> {
        if let Some(rest) = self.failing_reads.checked_sub(1) {
            self.failing_reads = rest;
            return Err(io::Error::other("this disk's reads fail"));
        }
        if self.unreadable.contains(&file) {
            return Err(rustix::io::Errno::IO.into());
        }
        let at = offset as usize;
        let found = self.files[&file].live.get(at..at + out.len());
        out.copy_from_slice(found.ok_or(io::ErrorKind::UnexpectedEof)?);
        Ok(())
    }

    fn harden(&mut self, op: &Op) {
        apply(op, &mut self.files, |f| &mut f.durable, &mut self.durable_names);
    }

    /// Keeps the files that have a name, and those that a power cut may give one.
    fn drop_nameless_files(&mut self) {
        let pending = self
            .journal
            .iter()
            .filter_map(|op| if let Op::Name { file, .. } = op { Some(file) } else { None });
        let named: BTreeSet<&u64> =
            self.names.values().chain(self.durable_names.values()).chain(pending).collect();
        self.files.retain(|file, _| named.contains(file));
    }

    pub fn crash(&mut self, loss: Loss, now: Option<Instant>) {
        if let Some(now) = now {
            self.settle(now);
        }
        // A real writer would still be waiting for this sync, and would not have made the later
        // changes.
        if let Some((at, _)) = self.first_sync(|_| true) {
            self.journal.truncate(at);
        }
        let unsynced = std::mem::take(&mut self.journal);
        match loss {
            Loss::Unsynced => {}
            Loss::Nothing => self.journal = unsynced,
            Loss::Torn => unsynced.iter().for_each(|op| self.tear(op)),
        }
        self.names = self.durable_names.clone();
        if loss != Loss::Nothing {
            self.unwritten.clear();
        }
        for (_, content) in self.files.iter_mut().filter(|(file, _)| !self.unwritten.contains(file))
        {
            content.live = content.durable.clone();
        }
        for op in std::mem::take(&mut self.journal) {
            self.apply(op);
        }
        self.drop_nameless_files();
        self.journal.retain(|op| match op.target() {
            Some(DirectoryEntry::File(file)) => self.files.contains_key(&file),
            _ => true,
        });
        self.crashes += 1;
        self.on = true;
        self.crash_at = None;
        self.full = None;
        self.busy_until = None;
    }

    /// Makes a random part of a change durable that was not synced.
    fn tear(&mut self, op: &Op) {
        match op {
            Op::Write { file, at, data } => {
                // Sectors are aligned to the disk, not to the write.
                let head = (SECTOR_BYTES - *at as usize % SECTOR_BYTES).min(data.len());
                let (head, tail) = data.split_at(head);
                let mut at = *at;
                for sector in std::iter::once(head).chain(tail.chunks(SECTOR_BYTES)) {
                    if self.draw().is_multiple_of(2) {
                        self.harden(&Op::Write { file: *file, at, data: sector.to_vec() });
                    }
                    at += sector.len() as u64;
                }
            }
            op => {
                if self.draw().is_multiple_of(2) {
                    self.harden(op);
                }
            }
        }
    }
}

fn disk_full() -> io::Error {
    io::Error::new(io::ErrorKind::StorageFull, "no space left on this disk")
}

fn apply(
    op: &Op,
    files: &mut BTreeMap<u64, Content>,
    side: impl Fn(&mut Content) -> &mut Vec<u8>,
    names: &mut Names,
) {
    match op {
        Op::Write { file, at, data } => {
            let Some(content) = files.get_mut(file) else { return };
            let (bytes, at) = (side(content), *at as usize);
            bytes.resize(bytes.len().max(at + data.len()), 0);
            bytes[at..at + data.len()].copy_from_slice(data);
        }
        Op::SetLen { file, len } => {
            if let Some(content) = files.get_mut(file) {
                side(content).resize(*len as usize, 0);
            }
        }
        Op::Name { name, file } => {
            names.insert(name.clone(), *file);
        }
        Op::Unname { name } => {
            names.remove(name);
        }
        Op::Sync { .. } => {}
    }
}
