//! Counts the CPU time of the work that any core could have done. The rest of a process's time is
//! its *serial share*, which more cores cannot shorten.

use crate::Cores;
use rustix::time::{ClockId, clock_gettime};
use std::cell::Cell;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

static PARALLEL_NANOS: AtomicU64 = AtomicU64::new(0);
static SERIAL_NANOS: [AtomicU64; 2] = [const { AtomicU64::new(0) }; 2];

thread_local! {
    /// The CPU time at which this thread has begun parallel work, in nanoseconds. None during
    /// serial work.
    static PARALLEL_SINCE: Cell<Option<u64>> = const { Cell::new(None) };
    /// The CPU time of all parallel work that this thread has ended.
    static OWN_PARALLEL_NANOS: Cell<u64> = const { Cell::new(0) };
}

/// Work that has one leader at a time. So its serial time bounds the rate of a load, with any
/// number of cores.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// A view judges entries, and writes their segments.
    Apply,
    /// A view merges segments.
    Merge,
}

impl Stage {
    /// The CPU time that its leaders in this process have spent on [serial](Work::Serial) work.
    pub fn serial_time(self) -> Duration {
        Duration::from_nanos(SERIAL_NANOS[self as usize].load(Relaxed))
    }

    /// Runs a step of it on this thread.
    pub fn run<T>(self, step: impl FnOnce() -> T) -> T {
        let serial_nanos = || thread_nanos().saturating_sub(OWN_PARALLEL_NANOS.get());
        let before = serial_nanos();
        let result = step();
        SERIAL_NANOS[self as usize].fetch_add(serial_nanos().saturating_sub(before), Relaxed);
        result
    }
}

/// Whether some work could run beside other work of its team.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Work {
    /// The work is one of several steps that any thread may take.
    Parallel,
    /// The rest of the team must wait for this work.
    Serial,
}

/// The CPU time that all threads of this process have spent on [parallel](Work::Parallel) work.
pub fn parallel_time() -> Duration {
    Duration::from_nanos(PARALLEL_NANOS.load(Relaxed))
}

impl Cores {
    /// Runs something on this thread, and counts its time as work of a kind. Calls may be nested.
    pub fn run_as<T>(&self, work: Work, run: impl FnOnce() -> T) -> T {
        let before = if PARALLEL_SINCE.get().is_some() { Work::Parallel } else { Work::Serial };
        if self.0.is_none() || work == before {
            return run();
        }
        switch_to(work);
        let _back = SwitchBack(before);
        run()
    }
}

struct SwitchBack(Work);

impl Drop for SwitchBack {
    fn drop(&mut self) {
        switch_to(self.0);
    }
}

fn switch_to(work: Work) {
    let now = thread_nanos();
    if let Some(since) = PARALLEL_SINCE.replace((work == Work::Parallel).then_some(now)) {
        let spent = now.saturating_sub(since);
        PARALLEL_NANOS.fetch_add(spent, Relaxed);
        OWN_PARALLEL_NANOS.set(OWN_PARALLEL_NANOS.get() + spent);
    }
}

fn thread_nanos() -> u64 {
    let now = clock_gettime(ClockId::ThreadCPUTime);
    now.tv_sec as u64 * 1_000_000_000 + now.tv_nsec as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    fn compute_for(time: Duration) {
        let began = thread_nanos();
        while Duration::from_nanos(thread_nanos() - began) < time {}
    }

    #[test]
    fn a_stage_counts_only_what_its_leader_cannot_give_away() {
        let part = Duration::from_millis(5);
        let began = thread_nanos();
        Stage::Merge.run(|| {
            compute_for(part);
            Cores::new(1).run_as(Work::Parallel, || compute_for(part));
        });
        let whole = Duration::from_nanos(thread_nanos() - began);

        // Both bounds hold however fast the machine is.
        let serial = Stage::Merge.serial_time();
        assert!(part <= serial && serial + part <= whole, "{serial:?} of {whole:?}");
        assert_eq!(Stage::Apply.serial_time(), Duration::ZERO);
    }
}
