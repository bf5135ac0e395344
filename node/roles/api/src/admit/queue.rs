//! Decides how many queries may wait for a slot, without I/O and without a clock.
//!
//! A queue absorbs a burst, and is empty again after it. Under lasting overload it never empties,
//! and a long queue only adds latency: a short one gives the same throughput. So the queue is kept
//! short then.

use super::AdmitOptions;
use std::time::Duration;

/// The bounds of the hint when to retry.
pub const RETRY_AFTER_MIN: Duration = Duration::from_millis(100);
const RETRY_AFTER_MAX: Duration = Duration::from_secs(5);

/// If every call has had to wait for longer than this, the node is under lasting overload.
const BURST: Duration = Duration::from_millis(500);
/// The longest expected wait under lasting overload. The queue always takes `running_max` calls,
/// whatever their wait, which keeps all slots busy.
const WAIT_WHEN_FULL: Duration = Duration::from_millis(50);

/// The queue that a new call finds.
#[derive(Clone, Copy, Debug)]
pub struct Queue {
    /// Calls that are waiting.
    pub waiting: usize,
    /// The average run time of a query.
    pub run_time: Duration,
    /// For how long every call has had to wait.
    pub full_for: Duration,
}

impl Queue {
    /// Decides whether one more call may wait for at most `wait_max`. The error is the time after
    /// which a refused call may retry.
    pub fn admits(self, options: &AdmitOptions, wait_max: Duration) -> Result<(), Duration> {
        let expected =
            self.run_time.mul_f64((self.waiting + 1) as f64 / options.running_max as f64);
        let helps = self.full_for <= BURST
            || expected <= WAIT_WHEN_FULL
            || self.waiting < options.running_max;
        if self.waiting < options.waiting_max && expected <= wait_max && helps {
            return Ok(());
        }
        Err(expected.clamp(RETRY_AFTER_MIN, RETRY_AFTER_MAX))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    #[test]
    fn calls_that_would_wait_too_long_are_refused_with_a_hint() {
        let options = AdmitOptions { running_max: 4, waiting_max: 10, ..AdmitOptions::default() };
        // (waiting, run time, longest wait), and when to retry if it is refused.
        let cases = [
            ((0, ms(0), ms(2000)), Ok(())),
            ((9, ms(100), ms(2000)), Ok(())),
            ((10, ms(100), ms(2000)), Err(ms(275))),
            ((7, ms(100), ms(200)), Ok(())),
            ((8, ms(100), ms(200)), Err(ms(225))),
            ((10, ms(1), ms(2000)), Err(RETRY_AFTER_MIN)),
            ((3, ms(60_000), ms(2000)), Err(RETRY_AFTER_MAX)),
        ];
        for ((waiting, run_time, wait_max), expected) in cases {
            let queue = Queue { waiting, run_time, full_for: ms(0) };
            assert_eq!(queue.admits(&options, wait_max), expected, "{queue:?}");
        }
    }

    #[test]
    fn few_wait_when_the_node_stays_full() {
        let options = AdmitOptions { running_max: 4, waiting_max: 100, ..AdmitOptions::default() };
        // (waiting, run time, full for), and when to retry if it is refused.
        let cases = [
            ((99, ms(10), ms(500)), Ok(())),
            ((99, ms(10), ms(501)), Err(ms(250))),
            ((19, ms(10), ms(501)), Ok(())),
            ((20, ms(10), ms(501)), Err(RETRY_AFTER_MIN)),
            ((3, ms(400), ms(501)), Ok(())),
            ((4, ms(400), ms(501)), Err(ms(500))),
        ];
        for ((waiting, run_time, full_for), expected) in cases {
            let queue = Queue { waiting, run_time, full_for };
            assert_eq!(queue.admits(&options, ms(2000)), expected, "{queue:?}");
        }
    }
}
