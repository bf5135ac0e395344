//! The environment of a node or client: clock, random numbers, sockets, DNS, tasks, and the
//! [`Sizes`] of its batches.
//!
//! Programs use [`Env::real`]. Tests use `sim::SimWorld` of the feature `sim`, with virtual time,
//! seeded random numbers and an in-memory network: a whole cluster of real QUIC endpoints runs in
//! one thread, and the same seed gives the same packets at the same times.
//!
//! Guarantees:
//! - every task belongs to the [`Tasks`] of one `Env`, and [`Tasks::kill`] aborts all of them;
//! - no other code reads a clock or a source of random numbers;
//! - [`Env::now`] is the clock of tokio, so that timers and quinn use the same time.
//!
//! A blocking closure that has already started cannot be aborted.

#![deny(missing_docs)]

mod control;
mod dns;
pub mod files;
mod random;
pub mod runtime;
mod sharded;
#[cfg(feature = "sim")]
pub mod sim;
mod sizes;
pub mod sockets;
mod steady;
pub mod tasks;
pub mod text;
mod timeout;
mod trace;
pub mod transmit;
pub mod wan;
mod watched;

pub use control::Control;
pub use dns::{Dns, DnsError, HostError, SrvAnswer, SrvTarget};
pub use sharded::{SHARDS, Sharded};
pub use sizes::{Size, Sizes};
pub use sockets::{Sockets, UdpSockets};
pub use tasks::off_network;
pub use tasks::{Task, TaskExit, Tasks};
pub use trace::TraceContext;
pub use watched::Watched;

use futures::future::{BoxFuture, FutureExt};
use random::RandomSource;
use rustls::crypto::CryptoProvider;
use rustls::time_provider::TimeProvider;
#[cfg(feature = "sim")]
use sim::{SimHost, Work};
use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tasks::{Job, Outcome, Priority, unbox};
use timeout::{Limit, Timeout};
use tokio::time::Instant;
use tokio::time::error::Elapsed;

tokio::task_local! {
    static CURRENT: Env;
}

/// The clock, random numbers, sockets, DNS and tasks of one node or client. Cheap to clone.
#[derive(Clone)]
pub struct Env {
    inner: Arc<Inner>,
}

struct Inner {
    name: String,
    clock: Clock,
    random: RandomSource,
    sockets: Arc<dyn Sockets>,
    dns: Arc<dyn Dns>,
    crypto: Arc<CryptoProvider>,
    tasks: Tasks,
    sizes: Sizes,
}

/// The source of the wall clock time. Instants always come from the clock of tokio, which a
/// simulation pauses.
#[derive(Clone, Debug)]
pub(crate) enum Clock {
    System,
    /// `unix` is the Unix time at the instant `start`. From there on, the wall clock runs `rate`
    /// times as fast as the monotonic one.
    #[cfg(feature = "sim")]
    Virtual {
        start: Instant,
        unix: Duration,
        rate: u32,
        host: SimHost,
    },
}

impl Env {
    /// The clock, random numbers and UDP sockets of the operating system. Must be called within a
    /// tokio runtime.
    pub fn real(dns: Arc<dyn Dns>) -> Env {
        Env::with_sockets(dns, Arc::new(sockets::UdpSockets))
    }

    /// As [`Env::real`], with other sockets: see [`wan`].
    pub fn with_sockets(dns: Arc<dyn Dns>, sockets: Arc<dyn Sockets>) -> Env {
        Env::with_sizes(dns, sockets, Sizes::default())
    }

    /// As [`Env::real`], with other sockets and sizes.
    pub fn with_sizes(dns: Arc<dyn Dns>, sockets: Arc<dyn Sockets>, sizes: Sizes) -> Env {
        let crypto = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        Env::build("", Clock::System, RandomSource::from_os(), sockets, dns, crypto, sizes)
    }

    fn build(
        name: &str,
        clock: Clock,
        random: RandomSource,
        sockets: Arc<dyn Sockets>,
        dns: Arc<dyn Dns>,
        crypto: Arc<CryptoProvider>,
        sizes: Sizes,
    ) -> Env {
        let inner = Arc::new_cyclic(|inner| Inner {
            name: name.to_owned(),
            clock,
            random,
            sockets,
            dns,
            crypto,
            tasks: Tasks::new(inner.clone()),
            sizes,
        });
        Env { inner }
    }

    /// An environment with the same clock, sockets and DNS, and its own tasks. [`Tasks::kill`] of
    /// the parent also kills the child; [`Tasks::ended`] of the parent does not report tasks of the
    /// child. In a simulation, the child has its own random numbers, which are derived from its
    /// name and those of the parent.
    pub fn child(&self, name: &str) -> Env {
        let i = &self.inner;
        let (random, crypto) = match i.clock {
            Clock::System => (RandomSource::from_os(), i.crypto.clone()),
            #[cfg(feature = "sim")]
            Clock::Virtual { .. } => {
                let random = i.random.child(name);
                let crypto = sim::crypto::seeded_crypto(&random);
                (random, crypto)
            }
        };
        let name = if i.name.is_empty() { name.to_owned() } else { format!("{}/{name}", i.name) };
        let child = Env::build(
            &name,
            i.clock.clone(),
            random,
            i.sockets.clone(),
            i.dns.clone(),
            crypto,
            i.sizes.clone(),
        );
        i.tasks.adopt(&child.inner);
        child
    }

    /// The path of names from the root, for logs; empty for a real root.
    pub fn name(&self) -> &str {
        &self.inner.name
    }

    /// The sizes of batches, pages, slices and chunks.
    pub fn sizes(&self) -> &Sizes {
        &self.inner.sizes
    }

    /// The current time of the monotonic clock.
    pub fn now(&self) -> Instant {
        now()
    }

    /// The time since an arbitrary moment. Unlike [`Env::now`], no time daemon changes its speed,
    /// and it counts a suspension of the machine.
    pub fn steady_time(&self) -> Duration {
        match &self.inner.clock {
            Clock::System => steady::steady_time(),
            #[cfg(feature = "sim")]
            Clock::Virtual { host, .. } => host.steady_time(),
        }
    }

    /// The wall clock time since 1970. It may jump.
    pub fn unix_time(&self) -> Duration {
        self.inner.clock.unix_time()
    }

    /// Waits for a duration.
    pub async fn sleep(&self, duration: Duration) {
        self.sleep_until(now() + duration).await
    }

    /// Waits until an instant.
    pub async fn sleep_until(&self, instant: Instant) {
        tokio::time::sleep_until(instant).await
    }

    /// Awaits `future`, and cancels it after `duration`.
    pub fn timeout<F: Future>(
        &self,
        duration: Duration,
        future: F,
    ) -> impl Future<Output = Result<F::Output, Elapsed>> {
        Timeout::new(Limit::After(duration), future)
    }

    /// Awaits `future`, and cancels it at an instant.
    pub fn timeout_at<F: Future>(
        &self,
        instant: Instant,
        future: F,
    ) -> impl Future<Output = Result<F::Output, Elapsed>> {
        Timeout::new(Limit::At(instant), future)
    }

    /// 64 random bits.
    pub fn random_u64(&self) -> u64 {
        u64::from_le_bytes(self.random())
    }

    /// 128 random bits.
    pub fn random_u128(&self) -> u128 {
        u128::from_le_bytes(self.random())
    }

    /// A random number below `n`.
    ///
    /// # Panics
    /// If `n` is zero.
    pub fn random_below(&self, n: usize) -> usize {
        assert!(n > 0, "n must be positive");
        // The bias is below n / 2^64.
        ((u128::from(self.random_u64()) * n as u128) >> 64) as usize
    }

    /// Fills `bytes` with random bytes.
    pub fn fill(&self, bytes: &mut [u8]) {
        self.inner.random.fill(bytes)
    }

    /// Random bytes.
    pub fn random<const N: usize>(&self) -> [u8; N] {
        let mut bytes = [0; N];
        self.fill(&mut bytes);
        bytes
    }

    /// Opens a UDP socket.
    ///
    /// # Errors
    /// That of the operating system.
    pub fn bind(&self, address: SocketAddr) -> io::Result<Arc<dyn quinn::AsyncUdpSocket>> {
        self.inner.sockets.bind(self, address)
    }

    /// The DNS resolver.
    pub fn dns(&self) -> &Arc<dyn Dns> {
        &self.inner.dns
    }

    /// The tasks of this environment.
    pub fn tasks(&self) -> &Tasks {
        &self.inner.tasks
    }

    /// Runs a blocking closure in the thread pool of tokio; in a simulation on its only thread. A
    /// panic of the closure propagates to the caller.
    pub async fn blocking<T: Send + 'static>(&self, f: impl FnOnce() -> T + Send + 'static) -> T {
        unbox(self.run_blocking(Priority::Usual, Box::new(move || Box::new(f()))).await)
    }

    /// As [`Env::blocking`], for a future that computes for long between its pauses. If the result
    /// is dropped, so is the future at its next pause.
    pub async fn on_thread<T: Send + 'static>(
        &self,
        work: impl Future<Output = T> + Send + 'static,
    ) -> T {
        let work = work.map(|outcome| Box::new(outcome) as Outcome).boxed();
        unbox(if self.is_simulated() { work } else { tasks::on_thread(work) }.await)
    }

    /// As [`Env::blocking`], on a low-priority thread, for background work. The process does not
    /// wait for it at exit.
    pub async fn blocking_aside<T: Send + 'static>(
        &self,
        f: impl FnOnce() -> T + Send + 'static,
    ) -> T {
        unbox(self.run_blocking(Priority::Low, Box::new(move || Box::new(f()))).await)
    }

    /// Runs `own` here, and `help` on up to so many further threads, and waits for all. `own` must
    /// not depend on any of them: a simulation starts none. A panic propagates to the caller.
    pub fn fork_join<T>(
        &self,
        threads: usize,
        stack_bytes: usize,
        help: &(dyn Fn() + Sync),
        own: impl FnOnce() -> T,
    ) -> T {
        if self.is_simulated() { own() } else { tasks::fork_join(threads, stack_bytes, help, own) }
    }

    /// The job and its outcome are boxed, so that tokio's task is compiled once, and not for each
    /// closure of the program.
    fn run_blocking(&self, priority: Priority, job: Job) -> BoxFuture<'_, Outcome> {
        #[cfg(feature = "sim")]
        if let Some(host) = self.host() {
            let longest: fn(Work) -> Duration = match priority {
                Priority::Usual => |work| work.usual,
                Priority::Low => |work| work.aside,
            };
            return match host.draw_work(longest) {
                Some(times) => tasks::simulate_blocking(self, times, job).boxed(),
                None => std::future::ready(job()).boxed(),
            };
        }
        tasks::blocking(priority, job).boxed()
    }

    #[cfg(feature = "sim")]
    fn host(&self) -> Option<&SimHost> {
        match &self.inner.clock {
            Clock::System => None,
            Clock::Virtual { host, .. } => Some(host),
        }
    }

    /// Whether this is a simulation, with virtual time.
    pub fn is_simulated(&self) -> bool {
        !matches!(self.inner.clock, Clock::System)
    }

    /// The cryptography provider for TLS. In a simulation, its keys and random numbers come from
    /// the seed.
    pub fn crypto(&self) -> Arc<CryptoProvider> {
        self.inner.crypto.clone()
    }

    /// The wall clock, for TLS.
    pub fn time_provider(&self) -> Arc<dyn TimeProvider> {
        Arc::new(self.clock())
    }

    pub(crate) fn clock(&self) -> Clock {
        self.inner.clock.clone()
    }

    /// Runs `future` with this environment as [`Env::current`]. All tasks of [`Tasks`] run this
    /// way.
    pub async fn scope<F: Future>(&self, future: F) -> F::Output {
        CURRENT.scope(self.clone(), future).await
    }

    /// The environment of the current task.
    ///
    /// # Panics
    /// Outside of [`Env::scope`].
    pub fn current() -> Env {
        CURRENT.get()
    }

    /// As [`Env::current`]; none outside of [`Env::scope`].
    pub fn try_current() -> Option<Env> {
        CURRENT.try_with(Env::clone).ok()
    }

    /// The number of cores that this process may use. A simulation has one.
    pub fn cores(&self) -> usize {
        if self.is_simulated() {
            1
        } else {
            std::thread::available_parallelism().map_or(1, usize::from)
        }
    }
}

impl std::fmt::Debug for Env {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Env")
            .field("name", &self.inner.name)
            .field("clock", &self.inner.clock)
            .finish_non_exhaustive()
    }
}

#[allow(clippy::disallowed_methods, reason = "the only place that reads the clock")]
fn now() -> Instant {
    Instant::now()
}

impl Clock {
    fn unix_time(&self) -> Duration {
        match self {
            Clock::System => system_time(),
            #[cfg(feature = "sim")]
            Clock::Virtual { start, unix, rate, host } => {
                host.shown(*unix + now().saturating_duration_since(*start) * *rate)
            }
        }
    }
}

#[allow(clippy::disallowed_methods, reason = "the only place that reads the clock")]
fn system_time() -> Duration {
    // A time before 1970 means that the machine has no clock. The validity check of certificates
    // reports that.
    std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap_or_default()
}

impl TimeProvider for Clock {
    fn current_time(&self) -> Option<rustls::pki_types::UnixTime> {
        Some(rustls::pki_types::UnixTime::since_unix_epoch(self.unix_time()))
    }
}

impl quinn::TimeSource for Clock {
    fn now(&self) -> std::time::SystemTime {
        std::time::UNIX_EPOCH + self.unix_time()
    }
}
