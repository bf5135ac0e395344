//! Leader state beyond openraft's metrics: when this node last heard a leader, and for how long it
//! has been leading itself.

use super::acks::Acks;
use super::fitness::Fitness;
pub(crate) use super::pauses::Hearing;
use super::pauses::Pauses;
use crate::types::Vote;
use beam_wire::env::Env;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;

/// The state that the tasks which watch, silence and move the leader have in common.
pub(crate) struct Leadership {
    env: Env,
    started: Instant,
    /// When a leader was last heard. Only [`super::election`] waits for it: tokio wakes several
    /// waiters in random order, which simulations could not reproduce.
    heard: watch::Sender<Option<Instant>>,
    pauses: Mutex<Pauses>,
    acks: Mutex<Acks>,
    leading_since: Mutex<Option<Instant>>,
    /// Whether this leader is silent because it has [lost its quorum](super::step_down).
    quorum_lost: AtomicBool,
    /// Whether openraft waits for a disk that hangs.
    disk_stuck: AtomicBool,
    /// Whether this leader is silent because its links are [too slow](super::stall).
    links_slow: AtomicBool,
    /// Whether a follower has reported that its proposals get no answer.
    stall_reported: AtomicBool,
    fitness: Mutex<Fitness>,
}

impl Leadership {
    /// `pause_max` is the lease: a longer silence replaces a leader in any case, and does not count
    /// as a pause.
    pub fn new(env: Env, pause_max: Duration) -> Self {
        let started = env.now();
        let pauses = Mutex::new(Pauses::new(started, pause_max));
        Self {
            env,
            started,
            heard: watch::Sender::new(None),
            pauses,
            acks: Mutex::default(),
            leading_since: Mutex::default(),
            quorum_lost: AtomicBool::new(false),
            disk_stuck: AtomicBool::new(false),
            links_slow: AtomicBool::new(false),
            stall_reported: AtomicBool::new(false),
            fitness: Mutex::default(),
        }
    }

    /// Sets the longest silence that counts as a pause, after the lease has changed.
    pub fn set_pause_max(&self, pause_max: Duration) {
        self.pauses().max = pause_max;
    }

    /// Records that a message has just arrived from the leader of `vote`.
    pub fn heard_leader(&self, vote: &Vote) {
        let now = self.env.now();
        self.pauses().record_message(vote, now);
        self.heard.send_replace(Some(now));
    }

    /// Records that a keepalive has just arrived from the leader of `vote`. `is_heard` is whether
    /// that leader hears this node and a majority.
    pub fn heard_keepalive(&self, vote: &Vote, is_heard: bool) {
        self.heard_leader(vote);
        self.pauses().set_heard(vote, is_heard, self.env.now());
    }

    /// Whether the leader hears this node and a majority.
    pub fn hearing(&self) -> Hearing {
        self.pauses().hearing()
    }

    /// When the members were last heard, while this node leads.
    pub fn acks(&self) -> MutexGuard<'_, Acks> {
        self.acks.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The longest time between two messages of the same leader that is remembered: see
    /// [`super::pauses`].
    pub fn longest_pause(&self) -> Duration {
        self.pauses().longest()
    }

    fn pauses(&self) -> MutexGuard<'_, Pauses> {
        self.pauses.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// When a leader was last heard; none if that was before this node started.
    pub fn last_heard(&self) -> Option<Instant> {
        *self.heard.borrow()
    }

    /// For how long no leader was heard, at most since this node started.
    pub fn silence(&self) -> Duration {
        self.env.now().duration_since(self.last_heard().unwrap_or(self.started))
    }

    /// Signals each message of a leader.
    pub fn watch_last_heard(&self) -> watch::Receiver<Option<Instant>> {
        self.heard.subscribe()
    }

    pub fn set_leading(&self, leads: bool) {
        let mut since = self.leading_since();
        *since = if leads { since.or(Some(self.env.now())) } else { None };
    }

    /// How long this node has been leading.
    pub fn leading_for(&self) -> Duration {
        let since = *self.leading_since();
        since.map_or(Duration::ZERO, |since| self.env.now().duration_since(since))
    }

    fn leading_since(&self) -> MutexGuard<'_, Option<Instant>> {
        self.leading_since.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether this leader has fallen silent so that the others replace it, for any of three
    /// reasons: [`super::step_down`], [`super::hung_disk`] or [`super::stall`].
    pub fn has_stepped_down(&self) -> bool {
        [&self.quorum_lost, &self.disk_stuck, &self.links_slow]
            .iter()
            .any(|flag| flag.load(Ordering::Relaxed))
    }

    pub fn set_links_slow(&self, links_slow: bool) {
        self.links_slow.store(links_slow, Ordering::Relaxed);
    }

    /// Records a follower's report that its proposals get no answer.
    pub fn record_stall_report(&self) {
        self.stall_reported.store(true, Ordering::Relaxed);
    }

    /// Whether a follower has reported unanswered proposals since the last call.
    pub fn take_stall_report(&self) -> bool {
        self.stall_reported.swap(false, Ordering::Relaxed)
    }

    pub fn fitness(&self) -> MutexGuard<'_, Fitness> {
        self.fitness.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn set_disk_stuck(&self, disk_stuck: bool) {
        self.disk_stuck.store(disk_stuck, Ordering::Relaxed);
    }

    pub fn set_quorum_lost(&self, quorum_lost: bool) {
        self.quorum_lost.store(quorum_lost, Ordering::Relaxed);
    }
}
