//! Writers and readers that keep running while datacenters fail and return, and the record of
//! acknowledged writes.

use beam_client::{Client, ClientError};
use beam_wire::env::{Env, Task};
use beam_wire::{Name, Position};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::time::Instant;

/// Writers in each datacenter. Each waits for its acknowledgement before it writes again.
const WRITERS: usize = 3;
/// Readers in each datacenter.
const READERS: usize = 2;
/// The pause between two calls of a writer or reader: steady traffic that doesn't saturate the
/// cluster.
const PAUSE: Duration = Duration::from_millis(20);

/// The subject of a write is this, and its number.
pub const WRITE: &str = "urn:beam:demo:write:";

/// A write as a pattern of SPARQL. Writes have a graph of their own, so that they never mix with
/// the data that was loaded.
pub fn pattern(write: &str, datacenter: &str) -> String {
    format!("GRAPH <urn:beam:demo> {{ {write} <urn:beam:demo:written-in> {datacenter} }}")
}

/// Deletes all writes of the traffic.
pub async fn remove_writes(client: &Client) -> Result<(), ClientError> {
    client.update(&format!("DELETE WHERE {{ {} }}", pattern("?write", "?in"))).await.map(drop)
}

/// The acknowledged writes, and statistics of all calls.
#[derive(Default)]
pub struct Ledger {
    next: AtomicU64,
    acknowledged: Mutex<Acknowledged>,
    pub writes_failed: AtomicU64,
    pub queries_ok: AtomicU64,
    pub queries_failed: AtomicU64,
    /// Acknowledged writes that a later read at `Latest` did not find.
    pub not_found: AtomicU64,
    last_error: Mutex<Option<String>>,
    stop: AtomicBool,
}

#[derive(Default)]
struct Acknowledged {
    numbers: Vec<u64>,
    last: Option<Instant>,
    gap: Duration,
    /// The longest gap since [`Ledger::take_recent_gap`].
    recent_gap: Duration,
}

impl Ledger {
    /// The numbers of all acknowledged writes.
    pub fn acknowledged(&self) -> Vec<u64> {
        self.lock().numbers.clone()
    }

    /// How many writes were acknowledged.
    pub fn writes(&self) -> u64 {
        self.lock().numbers.len() as u64
    }

    /// The longest time without an acknowledgement, from the start of the traffic until now.
    pub fn gap(&self, now: Instant) -> Duration {
        let acknowledged = self.lock();
        acknowledged.gap.max(acknowledged.last.map_or(Duration::ZERO, |last| now - last))
    }

    /// As [`Ledger::gap`], but only of the gaps that have ended since the last call, or that still
    /// last.
    pub fn take_recent_gap(&self, now: Instant) -> Duration {
        let mut acknowledged = self.lock();
        let open = acknowledged.last.map_or(Duration::ZERO, |last| now - last);
        std::mem::take(&mut acknowledged.recent_gap).max(open)
    }

    /// Returns the latest error, and clears it.
    pub fn take_error(&self) -> Option<String> {
        self.last_error.lock().expect("no one panics with the ledger").take()
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, Acknowledged> {
        self.acknowledged.lock().expect("no one panics with the ledger")
    }

    fn acknowledge(&self, number: u64, now: Instant) {
        let mut acknowledged = self.lock();
        if let Some(last) = acknowledged.last {
            acknowledged.gap = acknowledged.gap.max(now - last);
            acknowledged.recent_gap = acknowledged.recent_gap.max(now - last);
        }
        acknowledged.last = Some(now);
        acknowledged.numbers.push(number);
    }

    fn fail(&self, counter: &AtomicU64, error: impl std::fmt::Display) {
        counter.fetch_add(1, Relaxed);
        *self.last_error.lock().expect("no one panics with the ledger") = Some(error.to_string());
    }
}

/// Running writers and readers.
pub struct Traffic {
    pub ledger: Arc<Ledger>,
    tasks: Vec<Task>,
}

impl Traffic {
    /// Starts writers and readers for each client, by datacenter. Readers look for acknowledged
    /// writes, and sometimes run one of `queries`.
    pub fn start(env: &Env, clients: &BTreeMap<Name, Client>, queries: Vec<String>) -> Traffic {
        let ledger = Arc::new(Ledger::default());
        // The wait for the first acknowledgement is a gap, too.
        ledger.lock().last = Some(env.now());
        let mut tasks = vec![];
        for (datacenter, client) in clients {
            for _ in 0..WRITERS {
                let writer = write(env.clone(), ledger.clone(), client.clone(), datacenter.clone());
                tasks.push(env.tasks().serve("demo.write", writer));
            }
            for _ in 0..READERS {
                let reader = read(env.clone(), ledger.clone(), client.clone(), queries.clone());
                tasks.push(env.tasks().serve("demo.read", reader));
            }
        }
        Traffic { ledger, tasks }
    }

    /// Waits for all calls to end, and returns the ledger.
    pub async fn stop(self, env: &Env) -> Arc<Ledger> {
        self.ledger.stop.store(true, Relaxed);
        while !self.tasks.iter().all(Task::is_finished) {
            env.sleep(PAUSE).await;
        }
        self.ledger
    }
}

async fn write(env: Env, ledger: Arc<Ledger>, client: Client, datacenter: Name) {
    while !ledger.stop.load(Relaxed) {
        let number = ledger.next.fetch_add(1, Relaxed);
        let update = format!(
            "INSERT DATA {{ {} }}",
            pattern(&format!("<{WRITE}{number}>"), &format!("'{datacenter}'"))
        );
        match client.update(&update).await {
            Ok(_) => ledger.acknowledge(number, env.now()),
            Err(error) => {
                ledger.fail(&ledger.writes_failed, format!("a write from `{datacenter}`: {error}"))
            }
        }
        env.sleep(PAUSE).await;
    }
}

async fn read(env: Env, ledger: Arc<Ledger>, client: Client, queries: Vec<String>) {
    let mut turn = 0;
    while !ledger.stop.load(Relaxed) {
        turn += 1;
        let known = ledger.lock().numbers.last().copied();
        let (sparql, position, must_find) = match known {
            Some(number) if turn % 4 != 0 || queries.is_empty() => {
                let sparql = format!(
                    "SELECT ?in WHERE {{ {} }}",
                    pattern(&format!("<{WRITE}{number}>"), "?in")
                );
                (sparql, Position::Latest, true)
            }
            _ if queries.is_empty() => ("ASK {}".to_owned(), Position::Recent, false),
            _ => (queries[env.random_below(queries.len())].clone(), Position::Recent, false),
        };
        match client.query_all(&sparql, position).await {
            Ok(answer) => {
                ledger.queries_ok.fetch_add(1, Relaxed);
                if must_find && answer.rows.is_empty() {
                    ledger.not_found.fetch_add(1, Relaxed);
                }
            }
            Err(error) => ledger.fail(&ledger.queries_failed, format!("a query: {error}")),
        }
        env.sleep(PAUSE).await;
    }
}
