//! The clock on which promises between nodes rest.

use rustix::time::{ClockId, clock_gettime};
use std::time::Duration;

/// The time of the hardware, plus the time for which the machine was suspended. A time daemon
/// changes the speed of Linux's other clocks by several percent while it corrects them.
#[cfg(target_os = "linux")]
pub fn steady_time() -> Duration {
    use std::sync::atomic::{AtomicU64, Ordering};
    static SUSPENDED_NANOS: AtomicU64 = AtomicU64::new(0);

    // In this order, a delay between two readings makes the suspension seem shorter, and the last
    // reading includes that delay.
    let since_boot = read(ClockId::Boottime);
    let suspended = since_boot.saturating_sub(read(ClockId::Monotonic)).as_nanos() as u64;
    let suspended = SUSPENDED_NANOS.fetch_max(suspended, Ordering::Relaxed).max(suspended);
    read(ClockId::MonotonicRaw) + Duration::from_nanos(suspended)
}

/// On macOS, this clock includes the time for which the machine has slept.
#[cfg(not(target_os = "linux"))]
pub fn steady_time() -> Duration {
    read(ClockId::Monotonic)
}

fn read(clock: ClockId) -> Duration {
    clock_gettime(clock).try_into().expect("these clocks begin at zero")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_clock_never_goes_back_and_counts_a_sleep() {
        let readings = Vec::from_iter((0..10_000).map(|_| steady_time()));
        assert!(readings.is_sorted());

        std::thread::sleep(Duration::from_millis(20));
        assert!(steady_time() >= readings[9_999] + Duration::from_millis(18));
    }
}
