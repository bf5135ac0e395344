//! Which connections are open, which of them are idle, and which one makes room for a new one.
//!
//! An idle connection costs its client nothing, so one client could take all slots with them. When
//! the server is full, it closes the connection that has been idle longest. A request whose caller
//! is not admitted yet costs as little, and does not protect its connection. The others are bounded
//! by the limits of their tokens.

use crate::tokens::Credential;
use beam_wire::env::Env;
use rustix::process::{Resource, getrlimit};
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;

/// Connections at once, if the process may open enough files.
const CONNECTIONS_MAX: u32 = 16_384;
/// A connection takes two files. A third is left for temporary files, and for nodes in the same
/// process.
const FILES_EACH: u64 = 3;
/// The time for the handshake and the head of the first request.
pub const FIRST_REQUEST_WITHIN: Duration = Duration::from_secs(10);
/// How long an idle connection stays open. A proxy must be the one that closes it, or it may send a
/// request just then. Google's load balancers keep theirs longest, for 600 s.
const KEEP_ALIVE: Duration = Duration::from_secs(620);
/// How often a full server without idle connections looks for one again.
const POLL_EVERY: Duration = Duration::from_millis(100);

/// The open connections of a server.
pub struct Connections {
    env: Env,
    max: u32,
    slots: Arc<Semaphore>,
    /// By their numbers.
    open: Mutex<BTreeMap<u64, Arc<Connection>>>,
}

/// The slot of a connection, which is free again when this is dropped.
pub struct Admitted {
    pub connection: Arc<Connection>,
    number: u64,
    all: Arc<Connections>,
    _slot: OwnedSemaphorePermit,
}

impl Connections {
    pub fn new(env: &Env) -> Arc<Connections> {
        let files = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
        let max = (files / FILES_EACH).clamp(1, CONNECTIONS_MAX.into()) as u32;
        let slots = Arc::new(Semaphore::new(max as usize));
        Arc::new(Connections { env: env.clone(), max, slots, open: Mutex::default() })
    }

    /// Waits for a slot for a new connection.
    pub async fn admit(self: &Arc<Self>, from: IpAddr) -> Admitted {
        let slot = loop {
            if self.slots.available_permits() == 0 {
                self.evict_idlest();
            }
            if let Ok(slot) = self.env.timeout(POLL_EVERY, self.slots.clone().acquire_owned()).await
            {
                break slot.expect("it is never closed");
            }
        };
        let connection = Arc::new(Connection::new(&self.env, from));
        let mut open = lock(&self.open);
        let number = open.last_key_value().map_or(0, |(newest, _)| newest + 1);
        open.insert(number, connection.clone());
        Admitted { connection, number, all: self.clone(), _slot: slot }
    }

    fn evict_idlest(&self) {
        let open = lock(&self.open);
        let idle = open
            .values()
            .filter_map(|connection| Some((connection.unprotected_since()?, connection)));
        if let Some((_, idlest)) = idle.min_by_key(|(since, _)| *since) {
            idlest.eviction.notify_one();
        }
    }

    /// The requests that are running.
    pub fn requests(&self) -> u32 {
        lock(&self.open).values().map(|connection| lock(&connection.activity).running).sum()
    }

    /// Waits until all connections have ended.
    pub async fn ended(&self) {
        drop(self.slots.acquire_many(self.max).await.expect("it is never closed"));
    }
}

impl Drop for Admitted {
    fn drop(&mut self) {
        lock(&self.all.open).remove(&self.number);
    }
}

/// What the requests of a connection share.
pub struct Connection {
    /// The address of the client, or of its proxy.
    pub from: IpAddr,
    /// Whether the client runs as the gateway's user. It is known only where that matters.
    pub is_of_own_user: OnceLock<std::io::Result<bool>>,
    /// The verified certificate of the client.
    pub certificate: OnceLock<Credential>,
    /// The host that its first request has named.
    pub host: OnceLock<url::Url>,
    env: Env,
    activity: Mutex<Activity>,
    eviction: Notify,
}

#[derive(Clone, Copy)]
struct Activity {
    running: u32,
    /// The number of running requests whose caller is admitted.
    admitted: u32,
    /// When the connection was opened, or a request last began or ended.
    since: Instant,
    has_had_request: bool,
}

/// Keeps a connection open while this exists. The work that it stands for must have a time limit.
pub struct Busy(Arc<Connection>);

/// Keeps a connection from making room for a new one while this exists.
pub struct Protected(Arc<Connection>);

impl Connection {
    fn new(env: &Env, from: IpAddr) -> Connection {
        let activity = Mutex::new(Activity {
            running: 0,
            admitted: 0,
            since: env.now(),
            has_had_request: false,
        });
        let (is_of_own_user, certificate, host, eviction) = Default::default();
        Connection { from, is_of_own_user, certificate, host, env: env.clone(), activity, eviction }
    }

    pub fn busy(self: &Arc<Self>) -> Busy {
        let mut activity = lock(&self.activity);
        activity.running += 1;
        activity.has_had_request = true;
        activity.since = self.env.now();
        Busy(self.clone())
    }

    /// For a request whose caller is admitted.
    pub fn protect(self: &Arc<Self>) -> Protected {
        lock(&self.activity).admitted += 1;
        Protected(self.clone())
    }

    /// Waits until the server needs its slot.
    pub async fn evicted(&self) {
        self.eviction.notified().await;
    }

    /// Waits until it has been idle for too long.
    pub async fn expired(&self) {
        self.env.sleep(FIRST_REQUEST_WITHIN).await;
        let has_had_request = lock(&self.activity).has_had_request;
        if has_had_request {
            self.idle_for(KEEP_ALIVE).await;
        }
    }

    /// Waits for this long, and then until no request has run for this long.
    pub async fn idle_for(&self, duration: Duration) {
        let mut due = self.env.now() + duration;
        while self.env.now() < due {
            self.env.sleep_until(due).await;
            due = self.idle_since().unwrap_or_else(|| self.env.now()) + duration;
        }
    }

    fn idle_since(&self) -> Option<Instant> {
        let activity = *lock(&self.activity);
        (activity.running == 0).then_some(activity.since)
    }

    fn unprotected_since(&self) -> Option<Instant> {
        let activity = *lock(&self.activity);
        (activity.admitted == 0).then_some(activity.since)
    }
}

impl Drop for Protected {
    fn drop(&mut self) {
        let mut activity = lock(&self.0.activity);
        activity.admitted -= 1;
        activity.since = self.0.env.now();
    }
}

impl Drop for Busy {
    fn drop(&mut self) {
        let mut activity = lock(&self.0.activity);
        activity.running -= 1;
        activity.since = self.0.env.now();
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;
    use beam_wire::env::sim::SimWorld;

    #[test]
    fn only_an_admitted_request_keeps_its_place() {
        SimWorld::run(1, |world| async move {
            let env = world.env("gateway");
            let connections = Connections::new(&env);
            let from = [127, 0, 0, 1].into();
            let (served, waiting) = (connections.admit(from).await, connections.admit(from).await);
            let _held =
                (served.connection.busy(), served.connection.protect(), waiting.connection.busy());

            connections.evict_idlest();
            assert!(env.timeout(POLL_EVERY, waiting.connection.evicted()).await.is_ok());
            assert!(env.timeout(POLL_EVERY, served.connection.evicted()).await.is_err());
        });
    }

    #[test]
    fn a_connection_outlasts_its_requests_and_the_keep_alive_of_proxies() {
        SimWorld::run(1, |world| async move {
            let env = world.env("gateway");
            let expires_within = async |connection: &Connection, seconds| {
                env.timeout(Duration::from_secs(seconds), connection.expired()).await.is_ok()
            };
            let connection = Arc::new(Connection::new(&env, [127, 0, 0, 1].into()));
            assert!(expires_within(&connection, 11).await, "it has sent no request");
            let busy = connection.busy();
            assert!(!expires_within(&connection, 10_000).await);
            drop(busy);
            assert!(!expires_within(&connection, 610).await);
            assert!(expires_within(&connection, 640).await);
        });
    }
}
