//! Finds the entry that ends the process whenever it is applied: by a stack overflow, say, or for
//! lack of memory.
//!
//! A view notes each step of applying in the file `applying`, and erases the note when the step has
//! ended. A note that it finds at its start is of a step that a process did not survive. The
//! entries of that step are then applied one by one, as after a panic.
//!
//! A process is also killed for reasons that have nothing to do with entries. So the view gives up
//! on an entry only when it has ended at the same step of it [`CRASHES_MAX`] times in a row, and
//! tries again after its next restart.
//!
//! ```text
//! first index | last index | step | earlier crashes        u64 each, little-endian; all 0 between two steps
//! ```
//!
//! Nothing is synced: the page cache outlives the process.

use crate::apply::{ApplyError, Pace};
use crate::error::FailedEntries;
use beam_wire::LogIndex;
use std::fs::{File, OpenOptions};
use std::io;
use std::ops::RangeInclusive;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, OnceLock};

const FILE: &str = "applying";

/// The first crash narrows a run down to its entries. The second names one of them, and the third
/// confirms it.
const CRASHES_MAX: u64 = 3;

/// The file `applying` of a view. It notes nothing until it is opened.
#[derive(Default)]
pub struct Crashes {
    file: OnceLock<File>,
    /// What the last process has left, with its own end counted.
    left: OnceLock<Note>,
    is_reported: AtomicBool,
    /// The newest note of this process.
    newest: Mutex<Note>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Note {
    first: u64,
    last: u64,
    /// A large transaction is applied in many steps, which are counted from 0.
    step: u64,
    crashes: u64,
}

impl Crashes {
    /// Reads what the last process has left in a view's directory, and erases it.
    pub(super) fn open(&self, directory: &Path) -> io::Result<()> {
        let file = OpenOptions::new()
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .open(directory.join(FILE))?;
        let mut bytes = [0; 32];
        file.read_at(&mut bytes, 0)?;
        let left = Note::decode(bytes);
        if (1..=left.last).contains(&left.first) {
            self.left.get_or_init(|| Note { crashes: left.crashes.saturating_add(1), ..left });
        }
        self.file.get_or_init(|| file).write_all_at(&Note::default().encode(), 0)
    }

    /// The entries that the last process did not survive. They are returned once.
    pub(super) fn take_failed(&self) -> Option<FailedEntries> {
        let left = self.left.get().filter(|_| !self.is_reported.swap(true, Ordering::Relaxed))?;
        let entries = LogIndex(left.first)..=LogIndex(left.last);
        let is_confirmed = left.first == left.last && left.crashes >= CRASHES_MAX;
        let pace = if is_confirmed { Pace::Singly(entries.clone()) } else { Pace::Runs };
        Some(FailedEntries { entries, pace, why: ApplyError::Crashed { times: left.crashes } })
    }

    /// Runs one step of applying these entries. `apply` must not panic.
    pub(super) fn noted<T>(
        &self,
        entries: &RangeInclusive<LogIndex>,
        apply: impl FnOnce() -> T,
    ) -> T {
        let (first, last) = (entries.start().0, entries.end().0);
        let mut newest = self.newest.lock().expect("no holder panics");
        let step = if (newest.first, newest.last) == (first, last) { newest.step + 1 } else { 0 };
        let mut note = Note { first, last, step, crashes: 0 };
        note.crashes = self
            .left
            .get()
            .filter(|left| left.is_repeated_by(&note))
            .map_or(0, |left| left.crashes);
        *newest = note;
        self.write(note);
        let outcome = apply();
        self.write(Note::default());
        outcome
    }

    fn write(&self, note: Note) {
        if let Some(Err(why)) = self.file.get().map(|file| file.write_all_at(&note.encode(), 0)) {
            tracing::debug!("cannot note which entries are applied: {why}");
        }
    }
}

impl Note {
    /// Whether `later` is the same step of the same entry, or is of one entry of this run.
    fn is_repeated_by(&self, later: &Note) -> bool {
        let is_run = self.first < self.last;
        let is_within =
            later.first == later.last && (self.first..=self.last).contains(&later.first);
        is_within && (is_run || later.step == self.step)
    }

    fn encode(self) -> Vec<u8> {
        [self.first, self.last, self.step, self.crashes].map(u64::to_le_bytes).concat()
    }

    fn decode(bytes: [u8; 32]) -> Note {
        let number = |at: usize| u64::from_le_bytes(bytes.as_chunks().0[at]);
        Note { first: number(0), last: number(1), step: number(2), crashes: number(3) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Processes end at these steps of entry 7, one after the other. Returns whether the next one
    /// gives up on it.
    fn gives_up_after(steps: &[u64]) -> bool {
        let directory = tempfile::tempdir().unwrap();
        let (path, entry) = (directory.path().join(FILE), LogIndex(7)..=LogIndex(7));
        let start = || {
            let crashes = Crashes::default();
            crashes.open(directory.path()).unwrap();
            crashes
        };
        for step in steps {
            let crashes = start();
            let left = (0..=*step)
                .map(|_| crashes.noted(&entry, || std::fs::read(&path).unwrap()))
                .collect::<Vec<_>>();
            std::fs::write(&path, &left[*step as usize]).unwrap();
        }
        start()
            .take_failed()
            .is_some_and(|failed| failed.pace.after_failure(failed.entries).stops())
    }

    #[test]
    fn kills_at_different_steps_of_a_large_transaction_are_not_held_against_it() {
        assert!(gives_up_after(&[4, 4, 4]));
        assert!(gives_up_after(&[2, 0, 0, 0]));
        assert!(!gives_up_after(&[4, 4]));
        assert!(!gives_up_after(&[4, 4, 9, 2, 4, 4]));
    }
}
