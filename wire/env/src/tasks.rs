//! Task supervision. This is the only place that spawns tasks and threads. Every task has a name
//! and belongs to an environment.

use super::{CURRENT, Env, Inner, Sharded};
use futures::FutureExt;
use futures::future::BoxFuture;
use std::any::Any;
use std::collections::BTreeMap;
use std::fmt::Display;
use std::future::{Future, poll_fn};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::pin;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize};
use std::sync::{Arc, LazyLock, Mutex, MutexGuard, Weak};
use std::task::{Context, Poll, Waker};
use tokio::runtime::Runtime;
use tokio::sync::Notify;
use tokio::task::{AbortHandle, JoinHandle};

/// The tasks of an [`Env`].
pub struct Tasks {
    env: Weak<Inner>,
    shared: Arc<Shared>,
}

/// A critical task has ended, so its node must stop. Replicas take over.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TaskExit {
    /// The name of the task.
    pub name: String,
    /// The error or panic of the task, or that it returned.
    pub why: String,
}

/// A handle of a running task. Dropping it aborts the task, unless it was detached
/// ([`Task::detach`]).
#[must_use = "dropping the handle aborts the task: keep it, or detach it"]
#[derive(Debug)]
pub struct Task {
    handle: Option<AbortHandle>,
}

#[derive(Default)]
struct Shared {
    /// The number of the next task, and how many run.
    next: AtomicU64,
    count: AtomicUsize,
    /// By their numbers. A task has no handle while it is being spawned.
    running: Sharded<BTreeMap<u64, Option<AbortHandle>>>,
    /// No new tasks start.
    is_killed: AtomicBool,
    state: Mutex<State>,
    /// The first critical task has ended, or no task is left.
    changed: Notify,
}

#[derive(Default)]
struct State {
    children: Vec<Weak<Inner>>,
    panics: u64,
    ended: Option<TaskExit>,
}

impl Tasks {
    pub(super) fn new(env: Weak<Inner>) -> Self {
        Tasks { env, shared: Arc::default() }
    }

    pub(super) fn adopt(&self, child: &Arc<Inner>) {
        let mut state = self.shared.state();
        state.children.retain(|c| c.strong_count() > 0);
        state.children.push(Arc::downgrade(child));
        drop(state);
        if self.is_killed() {
            child.tasks.kill();
        }
    }

    /// Spawns a critical task, which owns state. If it returns, fails or panics, [`Tasks::ended`]
    /// reports it, and the node must stop. Aborting it through its handle is not reported.
    pub fn own<E: Display>(
        &self,
        name: &'static str,
        task: impl Future<Output = Result<(), E>> + Send + 'static,
    ) -> Task {
        self.own_boxed(name, Box::pin(task.map(|ended| ended.map_err(|error| error.to_string()))))
    }

    fn own_boxed(&self, name: &'static str, task: BoxFuture<'static, Result<(), String>>) -> Task {
        let shared = self.shared.clone();
        self.start(async move {
            let why = match AssertUnwindSafe(task).catch_unwind().await {
                Ok(Ok(())) => "it returned".to_owned(),
                Ok(Err(why)) => why,
                Err(panic) => {
                    shared.state().panics += 1;
                    format!("it panicked: {}", panic_text(&*panic))
                }
            };
            tracing::debug!("critical task {name} ended: {why}");
            shared.state().ended.get_or_insert(TaskExit { name: name.to_owned(), why });
            shared.changed.notify_waiters();
        })
    }

    /// Spawns a task that serves requests or does background work. A panic is logged and counted,
    /// and has no other effect.
    pub fn serve(
        &self,
        name: &'static str,
        task: impl Future<Output = ()> + Send + 'static,
    ) -> Task {
        self.serve_boxed(name, Box::pin(task))
    }

    fn env(&self) -> Env {
        Env { inner: self.env.upgrade().expect("the Env exists while its tasks are borrowed") }
    }

    /// Each wrapper around a future doubles its size, and is compiled once for each type of future.
    /// So the future is boxed first.
    fn serve_boxed(&self, name: &'static str, task: BoxFuture<'static, ()>) -> Task {
        let shared = self.shared.clone();
        self.start(async move {
            if let Err(panic) = AssertUnwindSafe(task).catch_unwind().await {
                shared.state().panics += 1;
                tracing::error!("task {name} panicked: {}", panic_text(&*panic));
            }
        })
    }

    /// Spawns a task whose result the caller awaits through the handle: for quinn and openraft,
    /// which supervise their tasks. Dropping the handle does not abort the task.
    pub fn spawn_raw<F>(&self, task: F) -> JoinHandle<F::Output>
    where
        F: Future + Send + 'static,
        F::Output: Send + 'static,
    {
        self.spawn_boxed(Box::pin(task))
    }

    fn spawn_boxed<T: Send + 'static>(&self, task: BoxFuture<'static, T>) -> JoinHandle<T> {
        let env = self.env();
        let id = self.shared.enter();
        let leave = Leave { shared: self.shared.clone(), id };
        // A runtime that shuts down drops the task at once, which locks its shard. So that must not
        // be locked here.
        let handle = spawn(async move {
            let _leave = leave;
            let mut task = pin!(env.scope(task));
            poll_fn(|cx| {
                #[cfg(feature = "sim")]
                if let Some(host) = env.host() {
                    std::task::ready!(host.poll_running(cx));
                }
                task.as_mut().poll(cx)
            })
            .await
        });
        self.shared.running.of(id).entry(id).and_modify(|slot| *slot = Some(handle.abort_handle()));
        // A kill that has missed the handle has set the flag before.
        if self.is_killed() {
            handle.abort();
        }
        handle
    }

    /// Starts a thread, for work that must go on while all tasks hang. It cannot be aborted, and
    /// does not run in simulated time.
    ///
    /// # Errors
    /// That of the operating system.
    pub fn thread(&self, name: &str, work: impl FnOnce() + Send + 'static) -> std::io::Result<()> {
        thread(name, work)
    }

    fn start(&self, task: impl Future<Output = ()> + Send + 'static) -> Task {
        Task { handle: Some(self.spawn_raw(task).abort_handle()) }
    }

    /// Waits until a critical task has ended, and returns the first one.
    pub async fn ended(&self) -> TaskExit {
        self.shared.wait(|state| state.ended.clone()).await
    }

    /// Aborts all tasks at once, as a crash would, including those of child environments. No new
    /// tasks start.
    pub fn kill(&self) {
        self.shared.is_killed.store(true, SeqCst);
        // A simulation depends on the order in which tasks end.
        let running =
            BTreeMap::from_iter(self.shared.running.each().flat_map(|shard| shard.clone()));
        running.into_values().flatten().for_each(|handle| handle.abort());

        let children = self.shared.state().children.clone();
        for child in children.iter().filter_map(Weak::upgrade) {
            child.tasks.kill();
        }
    }

    /// Whether [`Tasks::kill`] was called.
    pub fn is_killed(&self) -> bool {
        self.shared.is_killed.load(SeqCst)
    }

    /// Waits until all tasks have ended, including those of child environments.
    pub async fn join(&self) {
        self.shared.wait(|_| (self.shared.count.load(SeqCst) == 0).then_some(())).await;
        let children = self.shared.state().children.clone();
        for child in children.iter().filter_map(Weak::upgrade) {
            Box::pin(child.tasks.join()).await;
        }
    }

    /// The number of tasks that run, including those of child environments.
    pub fn count(&self) -> usize {
        let (own, children) =
            (self.shared.count.load(SeqCst), self.shared.state().children.clone());
        own + children
            .iter()
            .filter_map(Weak::upgrade)
            .map(|child| child.tasks.count())
            .sum::<usize>()
    }

    /// The number of tasks and calls that have panicked.
    pub fn panics(&self) -> u64 {
        self.shared.state().panics
    }

    /// As [`Tasks::serve`] for a detached task, which begins on the calling thread. If it ends
    /// without waiting, nothing is spawned.
    pub fn serve_at_once(&self, name: &'static str, mut task: BoxFuture<'static, ()>) {
        if self.is_killed() {
            return;
        }
        // A task that is spawned is polled again, so this poll needs no waker.
        let poll = || task.as_mut().poll(&mut Context::from_waker(Waker::noop()));
        match CURRENT.sync_scope(self.env(), || catch_unwind(AssertUnwindSafe(poll))) {
            Ok(Poll::Ready(())) => {}
            Ok(Poll::Pending) => self.serve_boxed(name, task).detach(),
            Err(panic) => self.caught(name, &*panic),
        }
    }

    /// Counts and logs a panic that the caller has caught.
    pub fn caught(&self, name: &str, panic: &(dyn Any + Send)) {
        self.shared.state().panics += 1;
        tracing::error!("{name} panicked: {}", panic_text(panic));
    }
}

impl Task {
    /// Aborts the task at its next await.
    pub fn abort(&self) {
        if let Some(handle) = &self.handle {
            handle.abort()
        }
    }

    /// Lets the task run until it ends, or [`Tasks::kill`] is called.
    pub fn detach(mut self) {
        self.handle = None;
    }

    /// Whether the task has ended.
    pub fn is_finished(&self) -> bool {
        self.handle.as_ref().is_none_or(AbortHandle::is_finished)
    }
}

impl Drop for Task {
    fn drop(&mut self) {
        self.abort()
    }
}

impl Shared {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no panic while the state is locked")
    }

    /// Lists a task that is about to be spawned.
    fn enter(&self) -> u64 {
        let id = self.next.fetch_add(1, SeqCst);
        self.count.fetch_add(1, SeqCst);
        self.running.of(id).insert(id, None);
        id
    }

    async fn wait<T>(&self, look: impl Fn(&State) -> Option<T>) -> T {
        loop {
            let changed = self.changed.notified();
            tokio::pin!(changed);
            changed.as_mut().enable();
            let seen = look(&self.state());
            match seen {
                Some(found) => return found,
                None => changed.await,
            }
        }
    }
}

/// Removes a task from the list when its future is dropped.
struct Leave {
    shared: Arc<Shared>,
    id: u64,
}

impl Drop for Leave {
    fn drop(&mut self) {
        self.shared.running.of(self.id).remove(&self.id);
        if self.shared.count.fetch_sub(1, SeqCst) == 1 {
            self.shared.changed.notify_waiters();
        }
    }
}

fn panic_text(panic: &(dyn Any + Send)) -> &str {
    let text = panic.downcast_ref::<&str>().copied();
    text.or_else(|| panic.downcast_ref::<String>().map(String::as_str)).unwrap_or("with no message")
}

#[allow(clippy::disallowed_methods, reason = "the only place that spawns")]
fn spawn<F>(task: F) -> JoinHandle<F::Output>
where
    F: Future + Send + 'static,
    F::Output: Send + 'static,
{
    tokio::spawn(task)
}

/// Blocking work of any type.
pub(super) type Job = Box<dyn FnOnce() -> Outcome + Send>;
pub(super) type Outcome = Box<dyn Any + Send>;

pub(super) fn unbox<T: 'static>(outcome: Outcome) -> T {
    *outcome.downcast().expect("a job returns the type of its closure")
}

#[derive(Clone, Copy)]
pub(super) enum Priority {
    Usual,
    Low,
}

#[allow(clippy::disallowed_methods, reason = "the only place that spawns")]
pub(super) async fn blocking(priority: Priority, job: Job) -> Outcome {
    let running = match priority {
        Priority::Usual => tokio::task::spawn_blocking(job),
        Priority::Low => LOW_PRIORITY.spawn_blocking(job),
    };
    ended(running).await
}

/// See [`Env::fork_join`](super::Env::fork_join).
pub(super) fn fork_join<T>(
    threads: usize,
    stack_bytes: usize,
    help: &(dyn Fn() + Sync),
    own: impl FnOnce() -> T,
) -> T {
    std::thread::scope(|scope| {
        for _ in 0..threads {
            let thread =
                std::thread::Builder::new().name("beam-fork".into()).stack_size(stack_bytes);
            if let Err(error) = thread.spawn_scoped(scope, help) {
                tracing::debug!("work goes on with fewer threads: {error}");
            }
        }
        own()
    })
}

/// Runs `work` in a task of a simulated host, between two waits. Like a thread, it goes on if its
/// caller stops waiting.
#[cfg(feature = "sim")]
pub(super) async fn simulate_blocking(
    env: &Env,
    [before, after]: [std::time::Duration; 2],
    work: Job,
) -> Outcome {
    let clock = env.clone();
    let task = env.tasks().spawn_raw(async move {
        if !before.is_zero() {
            clock.sleep(before).await;
        }
        let outcome = work();
        if !after.is_zero() {
            clock.sleep(after).await;
        }
        outcome
    });
    ended(task).await
}

/// See [`Env::on_thread`](super::Env::on_thread).
pub(super) fn on_thread(work: BoxFuture<'static, Outcome>) -> BoxFuture<'static, Outcome> {
    Box::pin(async move {
        let (_waiting, abandoned) = tokio::sync::oneshot::channel::<()>();
        let unless_abandoned = async move {
            tokio::select! {
                biased;
                _ = abandoned => Box::new(()) as Outcome,
                outcome = work => outcome,
            }
        };
        let runtime = tokio::runtime::Handle::current();
        blocking(Priority::Usual, Box::new(move || runtime.block_on(unless_abandoned))).await
    })
}

/// Starts a thread, for work that has to be more punctual than a task.
pub(super) fn thread(name: &str, f: impl FnOnce() + Send + 'static) -> std::io::Result<()> {
    std::thread::Builder::new().name(name.to_owned()).spawn(f).map(drop)
}

async fn ended<T>(work: JoinHandle<T>) -> T {
    match work.await {
        Ok(value) => value,
        Err(e) => match e.try_into_panic() {
            Ok(panic) => std::panic::resume_unwind(panic),
            // The runtime is shutting down, and will not poll this future again.
            Err(_) => std::future::pending().await,
        },
    }
}

/// The nice value of low-priority threads: next to a busy normal thread, they get a tenth of a
/// core.
#[cfg(target_os = "linux")]
const NICE: i32 = 10;

/// Low-priority threads. They are separate from those of [`blocking`], because a thread cannot
/// lower its nice value again.
static LOW_PRIORITY: LazyLock<Runtime> = LazyLock::new(|| {
    let lower_priority = || {
        // On other systems, this would affect the whole process.
        #[cfg(target_os = "linux")]
        if let Err(error) = rustix::process::nice(NICE) {
            tracing::debug!(%error, "cannot lower the priority of a background thread");
        }
    };
    let threads = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(1)
        .on_thread_start(lower_priority)
        .build();
    threads.expect("the process can start a thread")
});

/// Makes a system call that may hang, such as a read of a file. If this thread serves the network,
/// another one takes that over first.
pub fn off_network<T>(call: impl FnOnce() -> T) -> T {
    use tokio::runtime::{Handle, RuntimeFlavor};
    let has_threads = Handle::try_current()
        .is_ok_and(|runtime| runtime.runtime_flavor() == RuntimeFlavor::MultiThread);
    if has_threads { tokio::task::block_in_place(call) } else { call() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sim::SimWorld;
    use std::convert::Infallible;
    use std::time::Duration;

    #[test]
    fn a_task_that_begins_after_its_runtime_has_ended_is_dropped() {
        let env = SimWorld::run(1, |world| async move { world.env("host") });
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        let handle = runtime.handle().clone();
        drop(runtime);

        let _entered = handle.enter();
        assert!(env.tasks().serve("late", async {}).is_finished());
        assert_eq!(env.tasks().count(), 0);
    }

    #[test]
    fn work_that_begins_at_once_gets_a_task_only_if_it_waits() {
        SimWorld::run(1, |world| async move {
            let env = world.env("host");
            let done = Arc::new(AtomicUsize::new(0));
            let work = |pause: Option<Duration>| {
                let done = done.clone();
                Box::pin(async move {
                    if let Some(pause) = pause {
                        Env::current().sleep(pause).await;
                    }
                    done.fetch_add(1, SeqCst);
                })
            };
            let state = || (done.load(SeqCst), env.tasks().count());

            env.tasks().serve_at_once("quick", work(None));
            env.tasks().serve_at_once("faulty", Box::pin(async { panic!("at once") }));
            assert_eq!((state(), env.tasks().panics()), ((1, 0), 1));

            env.tasks().serve_at_once("slow", work(Some(Duration::from_secs(1))));
            assert_eq!(state(), (1, 1));
            env.tasks().join().await;
            assert_eq!(state(), (2, 0));

            env.tasks().kill();
            env.tasks().serve_at_once("late", work(None));
            assert_eq!(state(), (2, 0));
        });
    }

    #[test]
    fn the_end_of_a_critical_task_is_reported() {
        SimWorld::run(1, |world| async move {
            for (host, wants) in [
                ("errs", "the disk is full"),
                ("panics", "it panicked: on entry 7"),
                ("ends", "it returned"),
            ] {
                let env = world.env(host);
                let task = env.tasks().own("log.writer", async move {
                    match host {
                        "errs" => Err("the disk is full"),
                        "panics" => panic!("on entry {}", 7),
                        _ => Ok(()),
                    }
                });
                let ended = env.tasks().ended().await;
                assert_eq!(ended, TaskExit { name: "log.writer".into(), why: wants.into() });
                // Later calls return the same.
                assert_eq!(env.tasks().ended().await, ended);
                assert_eq!(env.tasks().panics(), u64::from(host == "panics"));
                env.tasks().join().await;
                assert!(task.is_finished());
            }
        });
    }

    #[test]
    fn aborting_a_critical_task_is_not_reported() {
        SimWorld::run(2, |world| async move {
            let env = world.env("a");
            let forever = || std::future::pending::<Result<(), Infallible>>();
            let (dropped, aborted) =
                (env.tasks().own("one", forever()), env.tasks().own("two", forever()));
            drop(dropped);
            aborted.abort();
            env.tasks().join().await;
            assert!(env.timeout(Duration::from_secs(1), env.tasks().ended()).await.is_err());
        });
    }

    #[test]
    fn a_panic_of_a_serving_task_is_only_counted() {
        SimWorld::run(3, |world| async move {
            let env = world.env("a");
            env.tasks().serve("quic.call", async { panic!("as asked") }).detach();
            env.tasks().join().await;
            assert_eq!(env.tasks().panics(), 1);
            assert!(env.timeout(Duration::from_secs(1), env.tasks().ended()).await.is_err());
        });
    }

    #[test]
    fn every_task_has_its_environment() {
        SimWorld::run(4, |world| async move {
            let env = world.env("a");
            let child = env.child("b");
            let name =
                |env: &Env| env.tasks().spawn_raw(async { Env::current().name().to_owned() });
            assert_eq!(
                (name(&env).await.unwrap(), name(&child).await.unwrap()),
                ("a".into(), "a/b".into())
            );
            child.tasks().kill();
            assert!(child.tasks().is_killed() && !env.tasks().is_killed());
        });
    }
}
