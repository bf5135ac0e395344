//! Counts the CPU time of the work that any core could have done. The rest of a process's time is its *serial share*, which more
//! cores cannot shorten.

use crate::Cores;
use rustix::time::{ClockId, clock_gettime};
use std::cell::Cell;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

static PARALLEL_NANOS: AtomicU64 = AtomicU64::new(0);

thread_local! {
    /// The CPU time at which this thread has begun parallel work, in nanoseconds. None during serial work.
    static PARALLEL_SINCE: Cell<Option<u64>> = const { Cell::new(None) };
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
    let now = clock_gettime(ClockId::ThreadCPUTime);
    let now = now.tv_sec as u64 * 1_000_000_000 + now.tv_nsec as u64;
    if let Some(since) = PARALLEL_SINCE.replace((work == Work::Parallel).then_some(now)) {
        PARALLEL_NANOS.fetch_add(now.saturating_sub(since), Relaxed);
    }
}
