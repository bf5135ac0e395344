//! The entries that wait to be applied, and how they are divided into runs.
//!
//! Each run of a load becomes a segment that must be merged. So such a run is sized by the facts
//! that the view keeps, and waits for more entries as long as these keep coming. It waits less if a
//! call needs one of its entries.

use crate::apply::{Pace, Run, is_bulk};
use crate::status::SharedStatus;
use beam_store::Store;
use beam_wire::command::Command;
use beam_wire::env::{Size, Sizes};
use beam_wire::message::log::{Entries, Entry};
use beam_wire::{LogIndex, Space};
use std::collections::VecDeque;
use std::time::Duration;
use tokio::time::Instant;

/// Entries in one run, whatever their size.
const RUN_ENTRIES: usize = 4096;
/// A view with a part of the facts has runs of up to this many times [`Size::RunBytes`].
const RUN_FACTOR_MAX: f64 = 3.0;

/// A load has paused if no entry arrives for this long.
const LOAD_PAUSE: Duration = Duration::from_millis(100);
/// The longest time between two runs of a load. Api nodes slow writes down when views lag by more
/// than a second.
const LOAD_WAIT_MAX: Duration = Duration::from_millis(800);
/// Both times while a call waits for an entry.
const AWAITED_PAUSE: Duration = Duration::from_millis(40);
const AWAITED_WAIT_MAX: Duration = Duration::from_millis(300);

pub(super) struct Queue {
    /// The index of the first entry.
    pub next: LogIndex,
    /// When entries last arrived.
    pub arrived: Instant,
    entries: VecDeque<Entry>,
    /// The size of their commands before compression.
    bytes: usize,
    run_bytes: usize,
    /// When the last run was taken, if it was of a load.
    load_run_taken: Option<Instant>,
    sizes: Sizes,
}

impl Queue {
    pub fn new(next: LogIndex, store: &Store, now: Instant) -> Queue {
        let sizes = store.sizes().clone();
        let share = store.held().size() / (Space::ALL.len() as f64 * u64::MAX as f64);
        let run_bytes =
            (sizes.get(Size::RunBytes) as f64 * share.recip().min(RUN_FACTOR_MAX)) as usize;
        Queue {
            next,
            arrived: now,
            entries: VecDeque::new(),
            bytes: 0,
            run_bytes,
            load_run_taken: None,
            sizes,
        }
    }

    pub fn add(&mut self, entries: Entries, now: Instant) {
        if entries.entries.is_empty() {
            return;
        }
        // The reader resumes where it was interrupted, so only a bug can skip an entry.
        assert_eq!(entries.first, self.end(), "the log skipped");
        self.bytes += entries.entries.iter().map(bytes).sum::<usize>();
        self.entries.extend(entries.entries);
        self.arrived = now;
    }

    /// The index after the last queued entry.
    pub fn end(&self) -> LogIndex {
        LogIndex(self.next.0 + self.entries.len() as u64)
    }

    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Two runs are enough to keep the applying thread busy while the network delivers more.
    pub fn has_room(&self) -> bool {
        self.bytes < 2 * self.run_bytes
    }

    pub fn fills_a_run(&self) -> bool {
        self.bytes >= self.run_bytes
    }

    /// When the next run begins, unless it is full before.
    pub fn run_at(&self, status: &SharedStatus) -> Instant {
        match self.load_run_taken {
            None => self.arrived,
            Some(taken) if status.is_awaited(self.next) => {
                (taken + AWAITED_WAIT_MAX).min(self.arrived + AWAITED_PAUSE)
            }
            Some(taken) => (taken + LOAD_WAIT_MAX).min(self.arrived + LOAD_PAUSE),
        }
    }

    pub fn skip_all(&mut self) {
        self.next = self.end();
        self.entries.clear();
        self.bytes = 0;
    }

    pub fn take_run(&mut self, pace: &Pace, now: Instant) -> Option<Run> {
        let entries_max = pace.entries_max(self.next).min(RUN_ENTRIES as u64) as usize;
        let (first, mut entries, mut taken) = (self.next, Vec::new(), 0);
        while taken < self.run_bytes && entries.len() < entries_max {
            let Some(entry) = self.entries.pop_front() else { break };
            taken += bytes(&entry);
            let last = is_bulk(&entry);
            entries.push(entry);
            if last {
                break;
            }
        }
        if entries.is_empty() {
            return None;
        }
        if taken >= self.run_bytes {
            self.sizes.note_reached(Size::RunBytes);
        }

        let large = entries
            .iter()
            .filter(|entry| self.sizes.is_reached(Size::LoadEntryBytes, bytes(entry)));
        self.load_run_taken = (large.count() > 1).then_some(now);
        self.bytes -= taken;
        self.next.0 += entries.len() as u64;
        Some(Run { first, entries })
    }
}

/// The size of a queued entry, in bytes.
fn bytes(entry: &Entry) -> usize {
    match entry {
        Entry::Skip => 64,
        Entry::Data { body, .. } => 64 + Command::bytes_of(body),
    }
}
