//! The machine below a simulated process: it can be paused, its clocks can be wrong, and its
//! blocking work can take time.

use crate::now;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::{Context, Poll, Waker};
use std::time::Duration;
use tokio::time::Instant;

/// A machine. It outlives the processes that run on it. Clones share it.
#[derive(Clone, Debug)]
pub struct SimHost(Arc<Mutex<State>>);

#[derive(Debug)]
struct State {
    pauses: u32,
    /// The tasks that were woken during the pause.
    waiting: Vec<Waker>,
    clock_offset_ms: i64,
    steady: SteadyClock,
    work: Option<Work>,
    random: ChaCha8Rng,
}

/// A clock that showed a time at an instant, and has run at one speed since.
#[derive(Debug)]
struct SteadyClock {
    since: Instant,
    showed: Duration,
    speed: f64,
}

/// The longest time that a piece of blocking work takes. Most pieces take a small part of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Work {
    /// For [`Env::blocking`](crate::Env::blocking).
    pub usual: Duration,
    /// For [`Env::blocking_aside`](crate::Env::blocking_aside).
    pub aside: Duration,
}

/// No task of a host runs until this is dropped.
#[must_use = "the pause ends when this is dropped"]
pub struct Pause(SimHost);

impl SimHost {
    pub(super) fn new(seed: [u8; 32]) -> SimHost {
        let random = ChaCha8Rng::from_seed(seed);
        let uptime = Duration::from_secs(u16::from_le_bytes([seed[0], seed[1]]).into());
        let steady = SteadyClock { since: now(), showed: uptime, speed: 1.0 };
        let state = State {
            pauses: 0,
            waiting: Vec::new(),
            clock_offset_ms: 0,
            steady,
            work: None,
            random,
        };
        SimHost(Arc::new(Mutex::new(state)))
    }

    /// Stops all tasks, as SIGSTOP does. Clocks go on, and packets wait in the sockets. Pauses may
    /// overlap.
    pub fn pause(&self) -> Pause {
        self.state().pauses += 1;
        Pause(self.clone())
    }

    /// Moves the wall clock forward or back. The monotonic clock is not affected.
    pub fn shift_clock(&self, by_ms: i64) {
        self.state().clock_offset_ms += by_ms;
    }

    /// From now on, [`Env::steady_time`](crate::Env::steady_time) runs so many times as fast as the
    /// true time. Timers are not affected.
    pub fn set_clock_speed(&self, speed: f64) {
        let showed = self.steady_time();
        self.state().steady = SteadyClock { since: now(), showed, speed };
    }

    /// From now on, blocking work runs in tasks of its own, and takes virtual time. Until then it
    /// runs inline.
    pub fn set_work(&self, work: Work) {
        self.state().work = Some(work);
    }

    /// Ready unless the host is paused.
    pub(crate) fn poll_running(&self, cx: &Context<'_>) -> Poll<()> {
        let mut state = self.state();
        if state.pauses == 0 {
            return Poll::Ready(());
        }
        state.waiting.push(cx.waker().clone());
        Poll::Pending
    }

    pub(crate) fn steady_time(&self) -> Duration {
        let SteadyClock { since, showed, speed } = self.state().steady;
        showed + (now() - since).mul_f64(speed)
    }

    /// What the wall clock shows at a true Unix time.
    pub(crate) fn shown(&self, time: Duration) -> Duration {
        let offset_ms = self.state().clock_offset_ms;
        let offset = Duration::from_millis(offset_ms.unsigned_abs());
        if offset_ms < 0 { time.saturating_sub(offset) } else { time + offset }
    }

    /// The times before and after the effect of the next piece of work; none if it runs inline.
    pub(crate) fn draw_work(&self, longest: fn(Work) -> Duration) -> Option<[Duration; 2]> {
        let mut state = self.state();
        let half_ms = longest(state.work?).as_secs_f64() * 500.0;
        // Timers have a resolution of a millisecond, so shorter work takes no time.
        Some([(); 2].map(|()| {
            Duration::from_millis((half_ms * state.random.random::<f64>().powi(4)) as u64)
        }))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().expect("no panic while it is locked")
    }
}

impl Drop for Pause {
    fn drop(&mut self) {
        let mut state = self.0.state();
        state.pauses -= 1;
        let waiting =
            if state.pauses == 0 { std::mem::take(&mut state.waiting) } else { Vec::new() };
        drop(state);
        waiting.into_iter().for_each(Waker::wake);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sim::{BEGINNING, SimWorld};
    use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn timers_of_a_paused_host_fire_when_its_last_pause_ends() {
        SimWorld::run(1, |world| async move {
            let (env, test) = (world.env("a"), world.env("test"));
            let (sleeper, clock) = (env.child("role"), world.clone());
            let woken = env.child("role").tasks().spawn_raw(async move {
                sleeper.sleep(SECOND).await;
                clock.elapsed()
            });
            test.sleep(SECOND / 2).await;
            for pause in [world.host("a").pause(), world.host("a").pause()] {
                test.sleep(SECOND).await;
                drop(pause);
            }
            assert_eq!(woken.await.unwrap(), SECOND * 5 / 2);
        });
    }

    #[test]
    fn a_clock_stays_wrong_after_a_restart() {
        SimWorld::run(2, |world| async move {
            world.host("a").shift_clock(-1000);
            world.kill("a");
            assert_eq!(
                (world.env("a").unix_time(), world.env("b").unix_time()),
                (BEGINNING - SECOND, BEGINNING)
            );
        });
    }

    #[test]
    fn the_steady_clock_runs_at_the_speed_of_its_host() {
        SimWorld::run(4, |world| async move {
            let (env, test) = (world.env("a"), world.env("test"));
            let began = env.steady_time();
            for speed in [1.0, 0.0, 1.5] {
                world.host("a").set_clock_speed(speed);
                test.sleep(SECOND).await;
            }
            assert_eq!(env.steady_time() - began, SECOND * 5 / 2);
            assert_ne!(
                began,
                test.steady_time() - SECOND * 3,
                "each machine has booted at another time"
            );
        });
    }

    #[test]
    fn blocking_work_takes_time_and_outlives_its_caller() {
        SimWorld::run(3, |world| async move {
            let (env, is_done) = (world.env("a"), Arc::new(AtomicBool::new(false)));
            world.host("a").set_work(Work { usual: SECOND * 1000, aside: SECOND });
            let done = is_done.clone();
            let work = env.blocking(move || done.store(true, Relaxed));
            assert!(env.timeout(Duration::ZERO, work).await.is_err() && !is_done.load(Relaxed));
            env.sleep(SECOND * 1000).await;
            assert!(is_done.load(Relaxed));
        });
    }
}
