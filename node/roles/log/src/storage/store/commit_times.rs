//! When entries were committed, and how large they are, so that a lag is known in bytes and
//! seconds.

use beam_wire::message::log::Lag;
use std::collections::VecDeque;
use std::time::Duration;
use tokio::time::Instant;

/// Commits within this time share a run.
const RUN_LASTS: Duration = Duration::from_millis(100);
/// Above this number of runs, the older runs are merged in pairs. The last 50 s stay as they are.
const RUNS_MAX: usize = 1024;

pub struct CommitTimes {
    /// The runs, oldest first, and at least one. The first run has all entries that were committed
    /// before the log was opened.
    runs: VecDeque<Run>,
    end: Offset,
}

/// Consecutive entries that were committed at about the same time.
struct Run {
    start: Offset,
    committed_at: Instant,
}

/// An index, and the bytes of all entries before it.
#[derive(Clone, Copy)]
struct Offset {
    index: u64,
    bytes: u64,
}

impl CommitTimes {
    /// Starts with a log whose committed entries `first..next` take about `bytes`.
    pub fn new(first: u64, next: u64, bytes: u64, now: Instant) -> CommitTimes {
        let run = Run { start: Offset { index: first.min(next), bytes: 0 }, committed_at: now };
        CommitTimes { runs: [run].into(), end: Offset { index: next, bytes } }
    }

    /// The index of the first entry that is not committed.
    pub fn next(&self) -> u64 {
        self.end.index
    }

    /// Records that the entries before `next` are committed now. `bytes` is the size of the newly
    /// committed ones.
    pub fn advance(&mut self, next: u64, bytes: u64, now: Instant) {
        if next <= self.end.index {
            return;
        }
        let continues_run = self.runs.len() > 1
            && self.runs.back().is_some_and(|run| now < run.committed_at + RUN_LASTS);
        if !continues_run {
            self.runs.push_back(Run { start: self.end, committed_at: now });
        }
        self.end = Offset { index: next, bytes: self.end.bytes + bytes };

        if self.runs.len() > RUNS_MAX {
            let mut keeps = (0..).map(|i| i % 2 == 0 || i > RUNS_MAX / 2);
            self.runs.retain(|_| keeps.next() == Some(true));
        }
    }

    /// The lag of a member that has the entries up to `matched`.
    pub fn lag(&self, matched: u64, now: Instant) -> Lag {
        let lacking = (matched + 1).max(self.runs[0].start.index);
        if lacking >= self.end.index {
            return Lag::default();
        }
        let at = self.runs.partition_point(|run| run.start.index <= lacking) - 1;
        let Run { start, committed_at } = self.runs[at];
        let end = self.runs.get(at + 1).map_or(self.end, |next| next.start);
        let bytes_per_entry = (end.bytes - start.bytes) / (end.index - start.index);
        let held_bytes = start.bytes + bytes_per_entry * (lacking - start.index);
        Lag { bytes: self.end.bytes - held_bytes, age: now - committed_at }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[allow(clippy::disallowed_methods, reason = "any instant will do to count from")]
    fn a_lag_is_the_size_and_the_age_of_the_missing_entries() {
        let opened = Instant::now();
        let at = |seconds| opened + Duration::from_secs(seconds);
        let lag = |bytes, seconds| Lag { bytes, age: Duration::from_secs(seconds) };
        let mut times = CommitTimes::new(0, 10, 1000, opened);
        times.advance(12, 2 << 20, at(5));
        times.advance(13, 7, at(8));
        assert_eq!(times.lag(12, at(9)), Lag::default());
        assert_eq!(times.lag(11, at(9)), lag(7, 1));
        assert_eq!(times.lag(10, at(9)), lag((1 << 20) + 7, 4));
        assert_eq!(times.lag(4, at(9)), lag(500 + (2 << 20) + 7, 9));

        (14..5000).for_each(|next| times.advance(next, 7, at(next)));
        assert!(times.runs.len() <= RUNS_MAX);
        assert_eq!(times.lag(4996, at(5000)), lag(14, 2));
    }
}
