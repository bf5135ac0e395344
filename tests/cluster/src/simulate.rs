//! How a test starts, and its virtual time.

use anyhow::Result;
use beam_testbed::eventually;
use beam_wire::env::Task;
use beam_wire::env::sim::SimWorld;
use futures::FutureExt;
use futures::future::LocalBoxFuture;
use std::time::Duration;

/// How long a test waits for what must happen, unless the time itself is under test.
pub const PATIENCE: Duration = seconds(60);

/// Without optimisation, the future of a whole cluster overflows the stack of a test's thread.
const STACK_BYTES: usize = 64 << 20;

/// Runs a test in a new simulated world, and returns its value. The same seed gives the same run.
///
/// # Panics
/// If the test fails.
#[track_caller]
pub fn simulate<T>(seed: u64, test: impl AsyncFnOnce(SimWorld) -> Result<T>) -> T {
    simulate_with_clock(seed, 1, test)
}

/// Runs a test like [`simulate`], with wall clocks that run `rate` times as fast as all else.
#[track_caller]
pub fn simulate_with_clock<T>(
    seed: u64,
    rate: u32,
    test: impl AsyncFnOnce(SimWorld) -> Result<T>,
) -> T {
    match run(seed, rate, Box::new(|world| test(world).boxed_local())) {
        Ok(value) => value,
        Err(error) => panic!("seed {seed}: {error:?}"),
    }
}

/// Runs a test like [`simulate`], but returns its error.
pub fn try_simulate<T>(seed: u64, test: impl AsyncFnOnce(SimWorld) -> Result<T>) -> Result<T> {
    run(seed, 1, Box::new(|world| test(world).boxed_local()))
}

/// A boxed test, so that the runtime is not compiled again for each one.
type Test<'a, T> = Box<dyn FnOnce(SimWorld) -> LocalBoxFuture<'a, Result<T>> + 'a>;

fn run<T>(seed: u64, rate: u32, test: Test<'_, T>) -> Result<T> {
    stacker::grow(STACK_BYTES, || SimWorld::run_with_clock(seed, rate, test))
}

/// Waits until all tasks have ended, for ten minutes at most.
pub async fn all_finished(tasks: &[Task]) -> Result<()> {
    let running = async || Ok(tasks.iter().filter(|task| !task.is_finished()).count());
    eventually("no task runs")
        .within(Duration::from_secs(600))
        .sees(running, |count| *count == 0)
        .await
        .map(drop)
}

/// This many milliseconds.
pub const fn ms(ms: u64) -> Duration {
    Duration::from_millis(ms)
}

/// This many seconds.
pub const fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}
