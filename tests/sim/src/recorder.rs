//! What happens in a run: its timeline, its counters, the entries that the log has served, and the
//! first violation.

use crate::check::log::Logs;
use crate::check::{Checker, Violation};
use beam_wire::env::Env;
use beam_wire::env::sim::SimWorld;
use beam_wire::message::log::Entry;
use beam_wire::previous_release::SCAN_FOUND_DAMAGE;
use beam_wire::probe::{self, Branch, Bug, Observer};
use beam_wire::{Epoch, LogIndex, Name, Role};
use serde::{Deserialize, Serialize};
use std::cell::{Cell, OnceCell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{Debug, Display, Write};
use std::ops::Range;
use std::panic::PanicHookInfo;
use std::rc::Rc;
use std::time::Duration;
use tokio::sync::Notify;
use tracing::field::Field;
use tracing::{Event, Metadata, Subscriber};
use tracing_subscriber::filter::{Targets, filter_fn};
use tracing_subscriber::layer::{Context, Layer, SubscriberExt};
use tracing_subscriber::util::SubscriberInitExt;

/// No queue may get longer. All clients of a run have some dozen calls in flight.
const QUEUE_MAX: usize = 2000;

/// A log node's bounds of a clock widen by 1 % of the time, so it has forgotten any error within a
/// round trip after this long.
const WRONG_CLOCK_FORGOTTEN_AFTER: Duration = Duration::from_secs(20);

thread_local! {
    static CURRENT: OnceCell<Rc<Recorder>> = const { OnceCell::new() };
}

/// A line of the timeline.
#[derive(Clone, Serialize, Deserialize)]
pub struct Line {
    pub at: Duration,
    /// A node, a client, `fault` or `operator`.
    pub by: String,
    pub text: String,
}

pub struct Recorder {
    world: SimWorld,
    planted: Vec<Bug>,
    pub timeline: RefCell<Vec<Line>>,
    pub counters: RefCell<BTreeMap<String, u64>>,
    pub logs: RefCell<Logs>,
    may_logs_fork: Cell<bool>,
    /// In each epoch, the newest index that a log node has released.
    released: RefCell<BTreeMap<Epoch, LogIndex>>,
    /// The times in which a wrong clock may have made reads stale.
    wrong_clocks: RefCell<Vec<Range<Duration>>>,
    /// The nodes and roles whose stored data a fault has damaged. All others must never find
    /// damage.
    damaged: RefCell<BTreeSet<(String, Role)>>,
    /// The nodes whose disks have returned errors.
    pub failed_disks: RefCell<BTreeSet<Name>>,
    violation: RefCell<Option<Violation>>,
    violated: Notify,
}

/// A clock is wrong until this is dropped.
pub struct WrongClock<'a>(&'a Recorder, usize);

impl Drop for WrongClock<'_> {
    fn drop(&mut self) {
        let WrongClock(recorder, number) = *self;
        recorder.wrong_clocks.borrow_mut()[number].end =
            recorder.now() + WRONG_CLOCK_FORGOTTEN_AFTER;
    }
}

impl Recorder {
    /// Records the probes, the log lines and the panics of this process.
    pub fn install(world: &SimWorld, planted: Vec<Bug>, logged: Targets) -> Rc<Recorder> {
        let recorder = Rc::new(Recorder {
            world: world.clone(),
            planted,
            timeline: RefCell::default(),
            counters: RefCell::default(),
            logs: RefCell::default(),
            may_logs_fork: Cell::new(false),
            released: RefCell::default(),
            wrong_clocks: RefCell::default(),
            damaged: RefCell::default(),
            failed_disks: RefCell::default(),
            violation: RefCell::default(),
            violated: Notify::new(),
        });
        CURRENT.with(|current| {
            assert!(current.set(recorder.clone()).is_ok(), "a process has one run")
        });
        probe::observe(recorder.clone());
        let is_wanted = move |about: &Metadata<'_>| {
            about.is_event() && logged.would_enable(about.target(), about.level())
        };
        tracing_subscriber::registry().with(LogLines.with_filter(filter_fn(is_wanted))).init();
        let print = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            // The batch shows this if the panic ends the process.
            print(panic);
            match CURRENT.with(|current| current.get().cloned()) {
                Some(recorder) if Env::try_current().is_some() => recorder.panicked(panic),
                _ => std::process::abort(),
            }
        }));
        recorder
    }

    /// Stops recording the entries that logs serve. Clones and older disks rightly have other
    /// entries at one version.
    pub fn allow_forked_logs(&self) {
        self.may_logs_fork.set(true);
    }

    pub fn wrong_clock(&self) -> WrongClock<'_> {
        let mut times = self.wrong_clocks.borrow_mut();
        times.push(self.now()..Duration::MAX);
        WrongClock(self, times.len() - 1)
    }

    /// Whether a wrong clock explains a stale read between two times.
    pub fn excuses_stale_read(&self, began: Duration, ended: Duration) -> bool {
        self.wrong_clocks.borrow().iter().any(|wrong| wrong.start <= ended && began < wrong.end)
    }

    pub fn now(&self) -> Duration {
        self.world.elapsed()
    }

    pub fn note(&self, by: impl Display, text: impl Display) {
        self.timeline.borrow_mut().push(Line {
            at: self.now(),
            by: by.to_string(),
            text: text.to_string(),
        });
    }

    pub fn count(&self, what: impl Debug) {
        *self.counters.borrow_mut().entry(format!("{what:?}")).or_default() += 1;
    }

    pub fn note_damage(&self, node: &Name, role: Role) {
        self.damaged.borrow_mut().insert((node.to_string(), role));
    }

    /// The node has replaced the damaged data, so it must find no more.
    pub fn forget_damage(&self, node: &Name, role: Role) {
        self.damaged.borrow_mut().remove(&(node.to_string(), role));
    }

    pub fn is_damaged(&self, node: &str, role: Role) -> bool {
        self.damaged.borrow().contains(&(node.to_owned(), role))
    }

    /// Ends the run, unless an earlier violation has.
    pub fn violate(&self, checker: Checker, text: impl Display) {
        self.violation.borrow_mut().get_or_insert_with(|| Violation {
            checker,
            at: self.now(),
            text: text.to_string(),
        });
        self.violated.notify_one();
    }

    pub async fn violated(&self) {
        self.violated.notified().await
    }

    pub fn violation(&self) -> Option<Violation> {
        self.violation.borrow().clone()
    }

    /// The current node has found something that only a damaged disk explains.
    fn check_damage(&self, role: Role, what: &str) {
        if !self.is_damaged(&current_host(), role) {
            self.violate(
                Checker::Durability,
                format!("{} finds {what}, although its disk is sound", current_host()),
            );
        }
    }

    fn logged(&self, text: String) {
        if text.starts_with(SCAN_FOUND_DAMAGE) {
            self.check_damage(Role::Log, "its log damaged");
        }
        self.note(current_host(), text);
    }

    fn panicked(&self, panic: &PanicHookInfo<'_>) {
        let host = current_host();
        // redb panics on some damaged pages. The log catches that, and reports the damage.
        let is_in_redb = panic.location().is_some_and(|at| at.file().contains("/redb-"));
        if !(is_in_redb && self.is_damaged(&host, Role::Log)) {
            self.violate(Checker::Panic, format!("{host} {panic}").replace('\n', " "));
        }
    }
}

impl Observer for Recorder {
    fn is_planted(&self, bug: Bug) -> bool {
        self.planted.contains(&bug)
    }

    fn reached(&self, branch: Branch) {
        self.count(branch);
        let (role, what) = match branch {
            Branch::ViewDamaged => (Role::View, "its view damaged"),
            Branch::OlderDiskNoticed => (Role::Log, "that its log has lost data"),
            _ => return,
        };
        self.check_damage(role, what);
    }

    fn served(&self, epoch: Epoch, first: LogIndex, entries: &[Entry]) {
        if self.may_logs_fork.get() {
            return;
        }
        if let Err(index) = self.logs.borrow_mut().add(epoch, first, entries) {
            let text = format!(
                "{} serves another entry at {epoch}.{index} than readers have got before",
                current_host()
            );
            self.violate(Checker::OneLog, text);
        }
    }

    fn released(&self, epoch: Epoch, index: LogIndex) {
        let mut released = self.released.borrow_mut();
        let newest = released.entry(epoch).or_default();
        *newest = index.max(*newest);
    }

    fn may_read(&self, epoch: Epoch, index: LogIndex) {
        let Some(released) =
            self.released.borrow().get(&epoch).copied().filter(|released| *released > index)
        else {
            return;
        };
        if !self.may_logs_fork.get() && !self.excuses_stale_read(self.now(), self.now()) {
            let text = format!(
                "{} would read at {epoch}.{index}, but entry {released} is released",
                current_host()
            );
            self.violate(Checker::LocalReads, text);
        }
    }

    fn queued(&self, queue: &'static str, length: usize) {
        if length > QUEUE_MAX {
            self.violate(
                Checker::Resources,
                format!("the queue {queue} of {} has {length} items", current_host()),
            );
        }
    }
}

fn current_host() -> String {
    let env = Env::try_current();
    env.as_ref().and_then(|env| env.name().split('/').next()).unwrap_or_default().to_owned()
}

/// Puts what nodes log into the timeline.
struct LogLines;

impl<S: Subscriber> Layer<S> for LogLines {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let mut text = String::new();
        event.record(&mut |field: &Field, value: &dyn Debug| {
            let written = match field.name() {
                "message" => write!(text, "{value:?}"),
                name => write!(text, " {name}={value:?}"),
            };
            written.expect("a string takes any text");
        });
        CURRENT.with(|current| current.get().inspect(|recorder| recorder.logged(text)).map(drop));
    }
}
