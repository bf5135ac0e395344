//! A thread that finds steps of queries which do not stop.
//!
//! A step is *overdue* on a thread that serves the network from its start, and on other threads
//! from when its work was dropped. It *hangs* once it has used [`WatchOptions::hung_after`] of
//! processor time while overdue. Processor time, because a slow disk, a busy machine or a suspended
//! process is no fault of a query.
//!
//! No thread can be ended from outside. So the process ends itself, and its supervisor starts it
//! again. A process with a voter does so only if it must, and one without a supervisor never.

use super::list::Quarantine;
use super::running::{Computation, Running, Shared, Thread};
use beam_wire::Name;
use beam_wire::env::Env;
use beam_wire::message::contain::Incident;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use std::{fs, io};

/// The default of [`WatchOptions::hung_after`]. The longest steps that cannot be interrupted, such
/// as reading the longest literal, take far less.
pub const HUNG_AFTER: Duration = Duration::from_secs(10);

const TICK: Duration = Duration::from_millis(250);

/// A step that uses this much processor time is written to the journal even if its text counts as
/// harmless.
const LONG_STEP: Duration = Duration::from_secs(1);

/// A process with a voter ends when this many threads hang: a quarter of those that a view reads
/// with.
const HUNG_THREADS_MAX: usize = 4;

/// How long a process that ends itself waits, so that other nodes learn why.
const LAST_WORDS: Duration = Duration::from_millis(500);

/// How a node watches its queries.
#[derive(Clone, Debug)]
pub struct WatchOptions {
    /// Where its journal is. The directory must outlive the process, but need not outlive the
    /// machine.
    pub directory: PathBuf,
    /// The processor time after which a step that should have stopped counts as hung.
    pub hung_after: Duration,
    /// The node has a process of its own, which may end when a query hangs.
    pub may_exit: bool,
    /// The node has the role `log`.
    pub is_voter: bool,
}

impl WatchOptions {
    /// Whether the process ends when a step hangs on this kind of thread, and `hung_threads` hang
    /// with it included.
    fn exits(&self, thread: Thread, hung_threads: usize) -> bool {
        // The log's own tasks may be waiting behind a step on the network's threads.
        let is_impaired = thread == Thread::Network || hung_threads >= HUNG_THREADS_MAX;
        self.may_exit && (!self.is_voter || is_impaired)
    }
}

/// Starts the thread. It ends with the node.
pub(super) fn start(
    env: &Env,
    node: Name,
    options: WatchOptions,
    running: &Running,
    quarantine: Arc<Quarantine>,
) -> io::Result<()> {
    let running = running.downgrade();
    let mut watchdog =
        Watchdog { env: env.clone(), node, options, quarantine, watched: BTreeMap::new() };
    env.tasks().thread("query.watchdog", move || {
        while running.upgrade().is_some_and(|running| watchdog.look(&running)) {
            std::thread::sleep(TICK);
        }
    })
}

struct Watchdog {
    env: Env,
    node: Name,
    options: WatchOptions,
    quarantine: Arc<Quarantine>,
    /// The steps of the last look, by their numbers.
    watched: BTreeMap<u64, Watched>,
}

/// What is known of a step that lasts.
#[derive(Default)]
struct Watched {
    /// The processor time of its thread at the last look.
    clock: Option<Duration>,
    used: Duration,
    used_overdue: Duration,
    is_hung: bool,
}

impl Watched {
    /// `clock` is none where the system does not report processor time; then all time counts.
    fn advance(&mut self, clock: Option<Duration>, is_overdue: bool) {
        let used = clock.map_or(TICK, |clock| clock.saturating_sub(self.clock.unwrap_or(clock)));
        self.clock = clock;
        self.used += used;
        if is_overdue {
            self.used_overdue += used;
        }
    }
}

impl Watchdog {
    /// Looks at all steps. False if the node has stopped.
    fn look(&mut self, running: &Shared) -> bool {
        if running.is_closed.load(Relaxed) {
            return false;
        }
        running.ticks.fetch_add(1, Relaxed);
        let steps = running.steps();
        self.watched.retain(|number, _| steps.iter().any(|(_, step)| step.number == *number));
        for (slot, step) in steps.iter().map(|(slot, step)| (*slot, step)) {
            let watched = self.watched.entry(step.number).or_default();
            let is_overdue = step.thread == Thread::Network || step.work.control.is_stopped();
            watched.advance(step.clock.read(), is_overdue);
            if watched.is_hung {
                continue;
            }
            if watched.used_overdue >= self.options.hung_after {
                watched.is_hung = true;
                self.hangs(running, slot, step);
            } else if watched.used >= LONG_STEP && !step.is_in_journal {
                while_in_slot(running, slot, step, |step| {
                    running.write(slot, &step.work);
                    step.is_in_journal = true;
                });
            }
        }
        true
    }

    /// Records the incident, and ends the process if it should.
    fn hangs(&self, running: &Shared, slot: usize, step: &Computation) {
        let (node, query) = (&self.node, &step.work.entry.query);
        let now = self.env.unix_time();
        let incident =
            Incident { id: self.env.random_u64(), node: node.clone(), at: now, is_hang: true };
        // The journal must not report the same incident again.
        while_in_slot(running, slot, step, |_| {
            running.journal.iter().for_each(|journal| journal.free(slot))
        });
        self.quarantine.record(query.clone(), incident, now);
        self.quarantine.save_here();

        let hung_threads = self.watched.values().filter(|watched| watched.is_hung).count();
        let exits = self.options.exits(step.thread, hung_threads);
        let consequence = match exits {
            true => "The process ends, so that it can be started again",
            false => "Its thread stays busy until the process is restarted",
        };
        let id = query.fingerprint;
        tracing::error!(
            "query {id:016x} hangs on node {node}: it does not stop. {consequence}. Its text: {:?}",
            query.beginning
        );
        if exits {
            running.journal.iter().for_each(|journal| journal.close());
            std::thread::sleep(LAST_WORDS);
            std::process::exit(1);
        }
    }
}

/// Changes a step and its slot, unless it has ended meanwhile.
fn while_in_slot(
    running: &Shared,
    slot: usize,
    step: &Computation,
    change: impl FnOnce(&mut Computation),
) {
    running.at_slot(slot, |current| {
        current.as_mut().filter(|current| current.number == step.number).map(change)
    });
}

/// Reads the processor time of one thread, from any thread.
#[derive(Clone)]
pub(super) struct ThreadClock(Option<Arc<Path>>);

impl ThreadClock {
    /// The clock of the calling thread.
    pub fn current() -> ThreadClock {
        thread_local! {
            static CURRENT: ThreadClock = {
                let thread = fs::read_link("/proc/thread-self").ok();
                ThreadClock(
                    thread.map(|thread| Path::new("/proc").join(thread).join("stat").into()),
                )
            };
        }
        CURRENT.with(ThreadClock::clone)
    }

    /// Fields 14 and 15 of `stat` are the time in user and in kernel mode, in hundredths of a
    /// second. Field 2 ends with `)`.
    fn read(&self) -> Option<Duration> {
        let stat = fs::read_to_string(self.0.as_ref()?).ok()?;
        let times = stat.rsplit_once(')')?.1.split_whitespace().skip(11).take(2);
        let hundredths = times.map(|time| time.parse::<u64>().ok()).sum::<Option<u64>>()?;
        Some(Duration::from_millis(10 * hundredths))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_processor_time_after_the_stop_counts() {
        let mut watched = Watched::default();
        // The thread has run other steps before. It computes for 30 s, is told to stop, waits for
        // the disk, and computes for 1 s.
        for (seconds, is_overdue) in
            [(500, false), (530, false), (530, true), (530, true), (531, true)]
        {
            watched.advance(Some(Duration::from_secs(seconds)), is_overdue);
        }
        assert_eq!((watched.used.as_secs(), watched.used_overdue.as_secs()), (31, 1));
    }

    #[test]
    fn a_voter_ends_only_if_it_must() {
        let exits = |may_exit, is_voter| {
            let options = WatchOptions {
                directory: PathBuf::new(),
                hung_after: HUNG_AFTER,
                may_exit,
                is_voter,
            };
            let cases =
                [(Thread::Blocking, 1), (Thread::Blocking, HUNG_THREADS_MAX), (Thread::Network, 1)];
            cases.map(|(thread, hung_threads)| options.exits(thread, hung_threads))
        };
        assert_eq!(exits(true, false), [true; 3]);
        assert_eq!(exits(true, true), [false, true, true]);
        assert_eq!(exits(false, false), [false; 3]);
    }
}
