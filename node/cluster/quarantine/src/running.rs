//! The queries that a node runs, and the steps of them that its threads are computing now.
//!
//! Only steps are written to the [journal](super::journal), so a crash leaves no more suspects than
//! there are busy threads.

use super::journal::{self, Entry, Journal};
use super::watchdog::ThreadClock;
use beam_wire::env::{Control, SHARDS, Sharded};
use beam_wire::message::contain::{Involvement, QueryText};
use foldhash::HashMap;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, MutexGuard, OnceLock, Weak};
use xxhash_rust::xxh3::xxh3_64;

/// As much of a text is kept: enough to recognize it after its prefixes, and half a slot of the
/// journal.
const BEGINNING_BYTES_MAX: usize = 2000;

/// How many completed texts are remembered, each in the place that its hash selects.
const COMPLETED_MAX: u64 = 1024;

/// For how many ticks of the watchdog a completed text counts as harmless: 5 s.
const HARMLESS_TICKS: u64 = 20;

/// The length of the beginning of a text.
pub(super) fn beginning_bytes(text: &str) -> usize {
    (0..=text.len().min(BEGINNING_BYTES_MAX)).rfind(|end| text.is_char_boundary(*end)).unwrap_or(0)
}

/// What a node runs. Clones share it. The default has no journal.
#[derive(Clone, Default)]
pub struct Running(pub(super) Arc<Shared>);

#[derive(Default)]
pub(super) struct Shared {
    pub journal: Option<Journal>,
    /// The requests that were running when the previous process ended.
    ended: Vec<u128>,
    /// By the trace ids of requests.
    shards: Sharded<Shard>,
    /// By the hashes of texts.
    completed: Sharded<HashMap<u64, Completed>>,
    /// The watchdog advances it.
    pub ticks: AtomicU64,
    pub is_closed: AtomicBool,
}

#[derive(Default)]
struct Shard {
    /// The amount of work for each request, by its trace id.
    requests: HashMap<u128, u32>,
    /// The shards take turns in the slots of the journal, so the step at position `i` has slot
    /// `i * SHARDS` plus that of its shard.
    steps: Vec<Option<Computation>>,
    steps_begun: u64,
}

struct Completed {
    text: u64,
    trace: u128,
    tick: u64,
}

/// A computation on one thread, without a pause.
#[derive(Clone)]
pub(super) struct Computation {
    pub number: u64,
    pub work: Arc<Subject>,
    pub thread: Thread,
    pub clock: ThreadClock,
    pub is_in_journal: bool,
}

/// Where a step runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Thread {
    /// On a thread that serves the network. The step must be short.
    Network,
    /// On a thread that may block. The step may take long, but must end soon after its [`Work`] was
    /// dropped.
    Blocking,
}

/// What some work is about.
pub(super) struct Subject {
    pub entry: Entry,
    /// The hash of the text that runs: the query, or a piece of it.
    text: u64,
    /// The node has just completed the same text for another request.
    is_harmless: bool,
    pub control: Control,
    encoded: OnceLock<Vec<u8>>,
}

/// The work of a node on a query. Dropping it means that its steps should stop.
pub struct Work(Steps);

/// Runs the steps of some [`Work`]. Clones may go to other threads.
#[derive(Clone)]
pub struct Steps {
    running: Running,
    subject: Arc<Subject>,
}

impl Running {
    pub(super) fn new(journal: Option<Journal>, ended: Vec<u128>) -> Running {
        Running(Arc::new(Shared { journal, ended, ..Shared::default() }))
    }

    /// Begins work on a query for the request with this trace id. `piece` is the text that runs, if
    /// that is not the query itself.
    pub fn begin(
        &self,
        trace: u128,
        mut query: QueryText,
        piece: Option<&str>,
        control: Control,
    ) -> Work {
        query.beginning.truncate(beginning_bytes(&query.beginning));
        let text = piece.map_or(query.fingerprint, |piece| xxh3_64(piece.as_bytes()));
        *self.0.shard(trace).requests.entry(trace).or_default() += 1;
        // An earlier batch of the same request proves nothing about the data of this one.
        let is_harmless =
            self.0.completed.of(text).get(&(text % COMPLETED_MAX)).is_some_and(|completed| {
                let age = self.0.ticks.load(Relaxed).saturating_sub(completed.tick);
                completed.text == text && completed.trace != trace && age < HARMLESS_TICKS
            });
        let subject = Arc::new(Subject {
            entry: Entry { trace, query },
            text,
            is_harmless,
            control,
            encoded: OnceLock::new(),
        });
        Work(Steps { running: self.clone(), subject })
    }

    /// What this node has to do with a request.
    pub fn involvement(&self, trace: u128) -> Involvement {
        if self.0.ended.contains(&trace) {
            return Involvement::Ended;
        }
        let shard = self.0.shard(trace);
        let has_step = shard.steps.iter().flatten().any(|step| step.work.entry.trace == trace);
        if has_step || shard.requests.contains_key(&trace) {
            Involvement::Running
        } else {
            Involvement::Idle
        }
    }

    /// The node stops for a reason of its own: no query is to blame if its process ends now.
    pub fn close(&self) {
        self.0.is_closed.store(true, Relaxed);
        self.0.journal.iter().for_each(Journal::close);
    }

    pub(super) fn downgrade(&self) -> Weak<Shared> {
        Arc::downgrade(&self.0)
    }
}

impl std::fmt::Debug for Running {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Running").finish_non_exhaustive()
    }
}

impl Shared {
    fn shard(&self, trace: u128) -> MutexGuard<'_, Shard> {
        self.shards.of(trace as u64)
    }

    /// The steps that run now, each with its slot in the journal.
    pub fn steps(&self) -> Vec<(usize, Computation)> {
        let mut all = Vec::new();
        for (first, shard) in self.shards.each().enumerate() {
            let slots = (first..).step_by(SHARDS);
            all.extend(
                slots.zip(&shard.steps).filter_map(|(slot, step)| Some((slot, step.clone()?))),
            );
        }
        all
    }

    /// Lends the place of the step with a slot.
    pub fn at_slot<T>(&self, slot: usize, change: impl FnOnce(&mut Option<Computation>) -> T) -> T {
        change(&mut self.shards.of(slot as u64).steps[slot / SHARDS])
    }

    pub fn write(&self, slot: usize, work: &Subject) {
        if let Some(journal) = &self.journal {
            journal.fill(slot, work.encoded.get_or_init(|| journal::encode(&work.entry)));
        }
    }
}

impl Work {
    /// The handle that runs its steps.
    pub fn steps(&self) -> &Steps {
        &self.0
    }

    /// Runs a future of which each poll is a step. It may [move](Control::supervise) to a thread of
    /// its own.
    pub async fn polling<F: Future>(&self, future: F) -> F::Output {
        let mut future = pin!(future);
        let thread = || {
            if self.0.subject.control.is_on_network() { Thread::Network } else { Thread::Blocking }
        };
        poll_fn(|cx| self.0.run(thread(), || future.as_mut().poll(cx))).await
    }

    /// The work has run to its end.
    pub fn completed(&self) {
        let Subject { text, entry, .. } = &*self.0.subject;
        let shared = &self.0.running.0;
        let completed =
            Completed { text: *text, trace: entry.trace, tick: shared.ticks.load(Relaxed) };
        shared.completed.of(*text).insert(text % COMPLETED_MAX, completed);
    }
}

impl Drop for Work {
    fn drop(&mut self) {
        let Steps { running, subject } = &self.0;
        subject.control.stop();
        let trace = subject.entry.trace;
        let requests = &mut running.0.shard(trace).requests;
        if let Some(count) = requests.remove(&trace).filter(|count| *count > 1) {
            requests.insert(trace, count - 1);
        }
    }
}

impl Steps {
    /// Computes one step on the current thread, which is of this kind.
    pub fn run<T>(&self, thread: Thread, compute: impl FnOnce() -> T) -> T {
        let shared = &*self.running.0;
        self.subject.control.set_on_network(thread == Thread::Network);
        let is_in_journal = !self.subject.is_harmless;
        let (work, clock) = (self.subject.clone(), ThreadClock::current());
        let slot = {
            let trace = self.subject.entry.trace;
            let first = (trace % SHARDS as u128) as usize;
            let Shard { steps, steps_begun, .. } = &mut *shared.shard(trace);
            *steps_begun += 1;
            let number = *steps_begun * SHARDS as u64 + first as u64;
            let position = steps.iter().position(Option::is_none).unwrap_or_else(|| {
                steps.push(None);
                steps.len() - 1
            });
            steps[position] = Some(Computation { number, work, thread, clock, is_in_journal });
            position * SHARDS + first
        };
        let _taken = Taken { shared, slot, is_in_journal };
        if is_in_journal {
            shared.write(slot, &self.subject);
        }
        compute()
    }
}

/// Frees the slot of a step, also after a panic.
struct Taken<'a> {
    shared: &'a Shared,
    slot: usize,
    is_in_journal: bool,
}

impl Drop for Taken<'_> {
    fn drop(&mut self) {
        let free = || self.shared.journal.iter().for_each(|journal| journal.free(self.slot));
        // Mostly without the lock, which other threads need.
        if self.is_in_journal {
            free();
        }
        self.shared.at_slot(self.slot, |step| {
            let was_added_by_watchdog =
                step.take().is_some_and(|step| step.is_in_journal) && !self.is_in_journal;
            if was_added_by_watchdog {
                free();
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::query_text;
    use beam_wire::env::sim::SimWorld;

    /// Runs a story with a node's queries, and with a function that returns those that a crash now
    /// would leave behind.
    fn with_journal(story: impl FnOnce(Running, &dyn Fn() -> Vec<String>)) {
        SimWorld::run(1, |world| async move {
            let directory = tempfile::tempdir().unwrap();
            let path = directory.path().join("running");
            let running =
                Running::new(Some(Journal::create(&world.env("node"), &path).unwrap()), vec![99]);
            let entries = || journal::read(&path).into_iter().flat_map(|crash| crash.entries);
            story(running, &|| entries().map(|entry| entry.query.beginning).collect());
        });
    }

    #[test]
    fn only_queries_in_a_step_are_suspects() {
        with_journal(|running, suspects| {
            let [a, b, _waiting] = ["a", "b", "c"]
                .map(|text| running.begin(1, query_text(text), None, Control::default()));
            assert_eq!(
                a.steps().run(Thread::Blocking, || b.steps().run(Thread::Network, suspects)),
                ["a", "b"]
            );
            assert_eq!(b.steps().run(Thread::Blocking, suspects), ["b"]);
            assert!(suspects().is_empty());
            running.close();
            assert!(a.steps().run(Thread::Blocking, suspects).is_empty());
        });
    }

    #[test]
    fn the_steps_of_all_shards_have_slots_of_their_own() {
        fn nested(works: &[Work], innermost: &dyn Fn()) {
            match works {
                [first, rest @ ..] => {
                    first.steps().run(Thread::Blocking, || nested(rest, innermost))
                }
                [] => innermost(),
            }
        }
        with_journal(|running, suspects| {
            let begin = |trace: u128| {
                running.begin(trace * 3, query_text(&trace.to_string()), None, Control::default())
            };
            nested(&Vec::from_iter((0..100).map(begin)), &|| {
                assert_eq!(std::collections::BTreeSet::from_iter(suspects()).len(), 100);
                let is_own = |(slot, step): &(usize, Computation)| {
                    running.0.at_slot(*slot, |own| own.as_ref().unwrap().number) == step.number
                };
                assert_eq!(running.0.steps().into_iter().filter(is_own).count(), 100);
            });
            assert!(suspects().is_empty());
        });
    }

    #[test]
    fn a_text_that_another_request_has_just_completed_is_no_suspect() {
        with_journal(|running, suspects| {
            let is_suspect = |trace, piece| {
                let work = running.begin(trace, query_text("a"), piece, Control::default());
                !work.steps().run(Thread::Network, suspects).is_empty()
            };
            running.begin(1, query_text("a"), None, Control::default()).completed();
            assert_eq!(
                [is_suspect(2, None), is_suspect(1, None), is_suspect(2, Some("b"))],
                [false, true, true]
            );
            running.0.ticks.fetch_add(HARMLESS_TICKS, Relaxed);
            assert!(is_suspect(2, None));
        });
    }

    #[test]
    fn a_request_runs_until_its_work_and_its_steps_have_ended() {
        with_journal(|running, _| {
            let work = running.begin(1, query_text(&"é".repeat(9999)), None, Control::default());
            let steps = work.steps().clone();
            assert_eq!(running.involvement(1), Involvement::Running);
            drop(work);
            assert_eq!(
                steps.run(Thread::Blocking, || running.involvement(1)),
                Involvement::Running
            );
            assert_eq!(
                [1, 99].map(|trace| running.involvement(trace)),
                [Involvement::Idle, Involvement::Ended]
            );
        });
    }
}
