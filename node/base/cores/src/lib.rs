//! The cores of a process, and the one pool of threads through which large work uses the idle ones.
//!
//! All work has a thread of its own, its *leader*, and never waits for a core. A leader with more
//! to do than one thread can [recruits](team) *helpers* from the pool, as long as there are idle
//! cores. Helpers take short steps, and leave as soon as their core is needed: by a new leader, or
//! by a team that has less than its share. So a small query does not wait behind large ones.
//!
//! No result may depend on how many helpers have come. A simulation has none.

#![deny(missing_docs)]

mod team;
mod time;

pub use time::{Stage, Work, parallel_time};

use rayon_core::{ThreadPool, ThreadPoolBuilder};
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, LazyLock, Mutex, MutexGuard, OnceLock, PoisonError};

/// The stack of threads that run queries. The engine recurses as deep as the parser lets brackets
/// nest, and without optimisation its frames are several times larger.
pub const STACK_BYTES: usize = if cfg!(debug_assertions) { 64 << 20 } else { 16 << 20 };

/// The nice value of helpers in the background. Next to a busy normal thread, they get a tenth of a
/// core.
#[cfg(target_os = "linux")]
const NICE: i32 = 10;

/// Some cores, and who uses them. Clones share that. By default, all work stays on the thread of
/// its leader.
#[derive(Clone, Debug, Default)]
pub struct Cores(Option<Arc<Shared>>);

#[derive(Debug)]
struct Shared {
    count: usize,
    /// The same cores for helpers with a low priority. None if these are they.
    background: Option<Cores>,
    /// The threads of helpers, which start when the first is needed. None if the system has refused
    /// to start them.
    pool: OnceLock<Option<ThreadPool>>,
    leaders: AtomicUsize,
    helpers: AtomicUsize,
    teams: AtomicUsize,
    /// The teams that lack helpers, and have less than their share.
    short_teams: AtomicUsize,
}

impl Cores {
    /// So many idle cores, with a pool of their own.
    pub fn new(count: usize) -> Cores {
        Cores::with(count, Some(Cores::with(count, None)))
    }

    /// The cores that this process may use. Each call returns the same pool.
    pub fn of_process() -> Cores {
        static ALL: LazyLock<Cores> = LazyLock::new(|| {
            Cores::new(std::thread::available_parallelism().map_or(1, usize::from))
        });
        ALL.clone()
    }

    fn with(count: usize, background: Option<Cores>) -> Cores {
        let (pool, leaders, helpers, teams, short_teams) = Default::default();
        Cores(Some(Arc::new(Shared {
            count: count.max(1),
            background,
            pool,
            leaders,
            helpers,
            teams,
            short_teams,
        })))
    }

    /// The same cores for work that may take only the time which all other work leaves.
    pub fn in_background(&self) -> Cores {
        self.0.as_ref().and_then(|shared| shared.background.clone()).unwrap_or_else(|| self.clone())
    }

    /// How many cores there are.
    pub fn count(&self) -> usize {
        self.0.as_ref().map_or(1, |shared| shared.count)
    }

    /// Whether a leader can expect helpers, because some cores have no leader.
    pub fn can_help(&self) -> bool {
        self.0.as_ref().is_some_and(|shared| shared.cores_for_helpers() > 0 && !shared.is_helper())
    }

    /// The number of threads that a leader can expect, with its own.
    pub fn expected(&self) -> usize {
        self.0.as_ref().map_or(1, |shared| 1 + shared.cores_for_helpers())
    }

    /// Whether other work than that of the calling leader takes less than half of the cores.
    pub fn are_idle(&self) -> bool {
        let others = |shared: &Shared| {
            shared.leaders.load(Relaxed).saturating_sub(1) + shared.helpers.load(Relaxed)
        };
        self.0.as_ref().is_none_or(|shared| 2 * others(shared) < shared.count)
    }

    /// Counts the calling thread as a leader until the result is dropped. It never waits.
    pub fn occupy(&self) -> impl Sized {
        self.0.as_ref().map(|shared| Counted::of(&shared.leaders))
    }

    /// Calls a function for each item, on this thread and on idle cores. The results have the order
    /// of the items.
    ///
    /// Waking a helper takes some 50 µs, so an item should be more work than that. A panic
    /// propagates to the caller.
    pub fn map<I: Send, T: Send>(
        &self,
        items: impl IntoIterator<Item = I>,
        each: impl Fn(I) -> T + Sync,
    ) -> Vec<T> {
        let items = Vec::from_iter(items);
        if items.len() <= 1 {
            return items.into_iter().map(each).collect();
        }
        let mut results = Vec::from_iter(items.iter().map(|_| None));
        let waiting = Mutex::new(items.into_iter().zip(&mut results));
        let step = || {
            let Some((item, result)) = lock(&waiting).next() else { return false };
            *result = Some(self.run_as(Work::Parallel, || each(item)));
            true
        };

        self.lead(&step, |recruit| {
            loop {
                let left = lock(&waiting).len();
                recruit(left.saturating_sub(1));
                if !step() {
                    break;
                }
            }
        });
        drop(waiting);
        results.into_iter().map(|result| result.expect("each item was taken")).collect()
    }

    /// As [`Cores::map`], for a function that may fail. It returns the error of the first item that
    /// has failed.
    pub fn try_map<I: Send, T: Send, E: Send>(
        &self,
        items: impl IntoIterator<Item = I>,
        each: impl Fn(I) -> Result<T, E> + Sync,
    ) -> Result<Vec<T>, E> {
        self.map(items, each).into_iter().collect()
    }
}

impl Shared {
    /// Whoever asks is a leader, even if it has not said so.
    fn cores_for_helpers(&self) -> usize {
        self.count.saturating_sub(self.leaders.load(Relaxed).max(1))
    }

    /// A helper leads no team. While it waited for that, the pool would give it the work of other
    /// teams.
    fn is_helper(&self) -> bool {
        matches!(self.pool.get(), Some(Some(pool)) if pool.current_thread_index().is_some())
    }

    fn pool(&self) -> Option<&ThreadPool> {
        let start = || {
            let builder =
                ThreadPoolBuilder::new().num_threads(self.count - 1).stack_size(STACK_BYTES);
            let builder = match self.background {
                Some(_) => builder.thread_name(|_| "beam-helper".into()),
                None => builder
                    .thread_name(|_| "beam-background".into())
                    .start_handler(|_| lower_priority()),
            };
            builder
                .build()
                .inspect_err(|error| tracing::warn!("large work uses only one core each: {error}"))
                .ok()
        };
        self.pool.get_or_init(start).as_ref()
    }
}

/// Lowers the priority of this thread. On other systems than Linux, that would affect the whole
/// process.
fn lower_priority() {
    #[cfg(target_os = "linux")]
    if let Err(error) = rustix::process::setpriority_process(None, NICE) {
        tracing::debug!(%error, "cannot lower the priority of a background thread");
    }
}

/// Adds one to a counter until it is dropped.
struct Counted<'a>(&'a AtomicUsize);

impl Counted<'_> {
    fn of(counter: &AtomicUsize) -> Counted<'_> {
        counter.fetch_add(1, Relaxed);
        Counted(counter)
    }
}

impl Drop for Counted<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Relaxed);
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests;
