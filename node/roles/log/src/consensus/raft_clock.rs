//! The clock that openraft reads. Its speed sets the timers of a running node.
//!
//! openraft takes its timers once, at its start, but it takes the time from its
//! [runtime](crate::runtime). On a clock of half the speed, a heartbeat of 100 ms and a lease of
//! 300 ms last 200 ms and 600 ms. The clock never jumps and never goes back. So a lease that spans
//! a change lasts at least as long as the shorter of the old and the new one. A sleep or a timeout
//! that has begun keeps its real length.
//!
//! Raft's safety does not depend on the speed of any clock, and no other node sees this one.
//! The promises of [local reads](crate::local_reads) are counted in real time.

use super::timers::Timers;
use beam_wire::env::Env;
use std::cmp::Ordering;
use std::ops::{Add, AddAssign, Sub, SubAssign};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::Instant;

tokio::task_local! {
    /// The clock of openraft's tasks. All other tasks have real time.
    static CURRENT: Option<RaftClock>;
}

/// The clock of one log node. Cheap to clone.
#[derive(Clone)]
pub(crate) struct RaftClock(Arc<Mutex<Speed>>);

/// The speed of a clock: it advances by the `configured` lease while the lease `in_force` passes in
/// real time.
struct Speed {
    configured: Timers,
    in_force: Timers,
    /// The time of the last change of speed.
    since: RaftInstant,
}

impl RaftClock {
    /// Starts a clock at real speed, for an openraft that is configured with these timers.
    pub fn new(env: &Env, configured: Timers) -> RaftClock {
        let since = RaftInstant::real(env.now());
        RaftClock(Arc::new(Mutex::new(Speed { configured, in_force: configured, since })))
    }

    /// The timers in force, in real time.
    pub fn timers(&self) -> Timers {
        self.speed().in_force
    }

    /// The shortest timers that this clock can give, and that are no shorter than `needed`.
    pub fn timers_for(&self, needed: Timers) -> Timers {
        self.speed().configured.scaled_to(needed)
    }

    /// Puts a result of [`RaftClock::timers_for`] in force.
    pub fn set_timers(&self, env: &Env, timers: Timers) {
        let mut speed = self.speed();
        speed.since = speed.read(env.now());
        speed.in_force = timers;
    }

    /// Runs a call of openraft on this clock, and so all tasks that the call spawns.
    pub fn scope<F: Future>(&self, call: F) -> impl Future<Output = F::Output> + use<F> {
        CURRENT.scope(Some(self.clone()), call)
    }

    fn speed(&self) -> MutexGuard<'_, Speed> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Speed {
    fn read(&self, real: Instant) -> RaftInstant {
        let passed = (real - self.since.real).as_nanos();
        let shown = passed * self.configured.election_max.as_nanos()
            / self.in_force.election_max.as_nanos();
        RaftInstant { shown: self.since.shown + nanoseconds(shown), real }
    }

    /// Converts a duration on this clock to real time. The result is rounded up, so that a task
    /// which has slept finds its deadline passed.
    fn real_duration(&self, shown: Duration) -> Duration {
        let scaled = shown.as_nanos().saturating_mul(self.in_force.election_max.as_nanos());
        nanoseconds(scaled.div_ceil(self.configured.election_max.as_nanos()))
    }
}

fn nanoseconds(count: u128) -> Duration {
    Duration::from_nanos(u64::try_from(count).unwrap_or(u64::MAX))
}

/// Gives a new task the clock of the current one.
pub(crate) fn inherit<F: Future>(task: F) -> impl Future<Output = F::Output> {
    CURRENT.scope(CURRENT.try_with(Clone::clone).ok().flatten(), task)
}

/// Reads the clock of the current task. `real_now` is called under its lock, so no change of speed
/// comes in between.
pub(crate) fn now(real_now: fn() -> Instant) -> RaftInstant {
    with_speed(|speed| speed.read(real_now())).unwrap_or_else(|| RaftInstant::real(real_now()))
}

/// How long a duration on the clock of the current task takes in real time.
pub(crate) fn real_duration(shown: Duration) -> Duration {
    with_speed(|speed| speed.real_duration(shown)).unwrap_or(shown)
}

/// When the clock of the current task will show a deadline.
pub(crate) fn real_deadline(deadline: RaftInstant) -> Instant {
    with_speed(|speed| speed.since.real + speed.real_duration(deadline - speed.since))
        .unwrap_or(deadline.shown)
}

fn with_speed<T>(read: impl FnOnce(&Speed) -> T) -> Option<T> {
    CURRENT.try_with(|clock| clock.as_ref().map(|clock| read(&clock.speed()))).ok().flatten()
}

/// A time on a [`RaftClock`]. Comparisons and arithmetic use what that clock shows.
#[derive(Clone, Copy, Debug)]
pub struct RaftInstant {
    pub(crate) shown: Instant,
    /// The real time at which the clock was read. With it, any task can compute the real age of a
    /// time in openraft's metrics.
    pub(crate) real: Instant,
}

impl RaftInstant {
    fn real(real: Instant) -> RaftInstant {
        RaftInstant { shown: real, real }
    }
}

impl Ord for RaftInstant {
    fn cmp(&self, other: &Self) -> Ordering {
        self.shown.cmp(&other.shown)
    }
}

impl PartialOrd for RaftInstant {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for RaftInstant {
    fn eq(&self, other: &Self) -> bool {
        self.shown == other.shown
    }
}

impl Eq for RaftInstant {}

impl Add<Duration> for RaftInstant {
    type Output = Self;

    fn add(self, duration: Duration) -> Self {
        Self { shown: self.shown + duration, ..self }
    }
}

impl AddAssign<Duration> for RaftInstant {
    fn add_assign(&mut self, duration: Duration) {
        self.shown += duration;
    }
}

impl Sub<Duration> for RaftInstant {
    type Output = Self;

    fn sub(self, duration: Duration) -> Self {
        Self { shown: self.shown - duration, ..self }
    }
}

impl SubAssign<Duration> for RaftInstant {
    fn sub_assign(&mut self, duration: Duration) {
        self.shown -= duration;
    }
}

impl Sub for RaftInstant {
    type Output = Duration;

    fn sub(self, earlier: Self) -> Duration {
        self.shown - earlier.shown
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runtime::Runtime;
    use beam_wire::env::sim::SimWorld;
    use openraft_rt::{AsyncRuntime, Instant as _};

    #[test]
    fn the_tasks_of_openraft_follow_a_change_of_speed_without_a_jump() {
        SimWorld::run(1, |world| async move {
            let env = world.env("log");
            let configured = Timers::default();
            let lease = configured.election_max;
            let clock = RaftClock::new(&env, configured);
            let began = clock.scope(async { RaftInstant::now() }).await;
            env.sleep(lease).await;

            clock.set_timers(
                &env,
                clock.timers_for(Timers { election_max: lease * 3, ..configured }),
            );
            let task = async move {
                assert_eq!(RaftInstant::now() - began, lease);
                Runtime::sleep_until(began + lease * 2).await;
                Runtime::timeout(lease, std::future::pending::<()>()).await.unwrap_err();
                assert_eq!(RaftInstant::now() - began, lease * 3);
            };
            env.scope(clock.scope(async { Runtime::spawn(task).await.unwrap() })).await;
            assert_eq!(began.elapsed(), lease * 7);
        });
    }
}
