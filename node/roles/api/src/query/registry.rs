//! The queries that run on an api node, and the slowest recent ones.
//!
//! A text may quote data. So a query that began before `beam erase` is listed only while it runs.

use beam_quarantine::Quarantine;
use beam_wire::env::{Control, Env, Sharded};
use beam_wire::message::query::QueryRecord;
use beam_wire::{CallError, Code, Name};
use crossbeam_utils::sync::ShardedLock;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::{Arc, PoisonError};
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::Instant;

/// How many queries are remembered after their end, for how long, and how many characters of each.
const SLOWEST: usize = 20;
const RECENT: Duration = Duration::from_secs(15 * 60);
const TEXT_MAX: usize = 2000;

pub struct Registry {
    env: Env,
    /// Knows the time of the last erasure.
    quarantine: Arc<Quarantine>,
    running: Sharded<BTreeMap<u64, Running>>,
    /// The slowest queries that have ended. Most queries only take the read lock, and find that
    /// they were too quick.
    ended: ShardedLock<Ended>,
}

#[derive(Default)]
struct Ended {
    /// Slowest first, each with the time at which it is forgotten.
    slowest: Vec<(Instant, QueryRecord)>,
    /// The time of the last erasure when the list was written. All listed queries began after that.
    erased_at: Duration,
}

impl Ended {
    fn recent(
        &self,
        now: Instant,
        erased_at: Duration,
    ) -> impl Iterator<Item = &(Instant, QueryRecord)> {
        self.slowest
            .iter()
            .filter(move |(forgotten_at, _)| now < *forgotten_at && self.erased_at == erased_at)
    }
}

struct Running {
    record: QueryRecord,
    since: Instant,
    /// Dropping this sender cancels the query.
    alive: Option<oneshot::Sender<()>>,
    /// Stops a long step of the query, which would not notice that `alive` was dropped.
    control: Control,
}

/// Lists a query as running until this is dropped.
pub struct Entry<'a> {
    registry: &'a Registry,
    id: u64,
    cancelled: oneshot::Receiver<()>,
    outcome: &'static str,
    /// The time of the last erasure before the query began.
    erased_at: Duration,
}

impl Registry {
    pub fn new(env: &Env, quarantine: Arc<Quarantine>) -> Registry {
        Registry {
            env: env.clone(),
            quarantine,
            running: Sharded::default(),
            ended: ShardedLock::default(),
        }
    }

    pub fn enter(&self, client: &Name, sparql: &str, control: &Control) -> Entry<'_> {
        let id = self.env.random_u64();
        let (alive, cancelled) = oneshot::channel();
        let sparql = if sparql.len() <= TEXT_MAX {
            sparql.into()
        } else {
            sparql.chars().take(TEXT_MAX).collect()
        };
        let record =
            QueryRecord { id, client: client.clone(), sparql, time: Duration::ZERO, outcome: None };
        self.running.of(id).insert(
            id,
            Running { record, since: self.env.now(), alive: Some(alive), control: control.clone() },
        );
        Entry {
            registry: self,
            id,
            cancelled,
            outcome: "abandoned",
            erased_at: self.quarantine.erased_at(),
        }
    }

    pub fn list(&self) -> Vec<QueryRecord> {
        let now = self.env.now();
        let mut all = Vec::new();
        self.running
            .each()
            .for_each(|shard| all.extend(shard.values().map(|running| running.at(now))));
        let ended = self.ended.read().unwrap_or_else(PoisonError::into_inner);
        all.extend(
            ended.recent(now, self.quarantine.erased_at()).map(|(_, record)| record.clone()),
        );
        all
    }

    /// Cancels a query and returns its record, or none if no such query runs.
    pub fn cancel(&self, id: u64) -> Option<QueryRecord> {
        let mut shard = self.running.of(id);
        let running = shard.get_mut(&id)?;
        running.alive = None;
        running.control.stop();
        Some(running.at(self.env.now()))
    }

    /// Keeps a query that began after the last erasure, if it is among the slowest.
    fn remember(&self, record: QueryRecord, outcome: &str, now: Instant, erased_at: Duration) {
        let is_too_quick = |ended: &Ended| {
            ended
                .recent(now, erased_at)
                .nth(SLOWEST - 1)
                .is_some_and(|(_, last)| last.time >= record.time)
        };
        if is_too_quick(&self.ended.read().unwrap_or_else(PoisonError::into_inner)) {
            return;
        }
        let mut ended = self.ended.write().unwrap_or_else(PoisonError::into_inner);
        let mut slowest = Vec::from_iter(ended.recent(now, erased_at).cloned());
        slowest.push((now + RECENT, QueryRecord { outcome: Some(outcome.into()), ..record }));
        slowest.sort_by_key(|(_, record)| Reverse(record.time));
        slowest.truncate(SLOWEST);
        *ended = Ended { slowest, erased_at };
    }
}

impl Running {
    fn at(&self, now: Instant) -> QueryRecord {
        QueryRecord { time: now - self.since, ..self.record.clone() }
    }
}

impl Entry<'_> {
    /// Runs the query until it ends or is cancelled.
    pub async fn run(
        mut self,
        query: impl Future<Output = Result<(), CallError>>,
    ) -> Result<(), CallError> {
        let result = tokio::select! {
            biased;
            _ = &mut self.cancelled => None,
            result = query => Some(result),
        };
        // A long step that was stopped fails before the cancellation is seen here.
        let mut is_cancelled =
            || self.cancelled.try_recv() != Err(oneshot::error::TryRecvError::Empty);
        let Some(result) = result.filter(|result| result.is_ok() || !is_cancelled()) else {
            self.outcome = "cancelled";
            return Err(CallError::never(
                Code::Rejected,
                "an administrator has cancelled the query",
            ));
        };
        self.outcome = result.as_ref().map_or_else(|error| error.code.as_str(), |()| "ok");
        result
    }
}

impl Drop for Entry<'_> {
    fn drop(&mut self) {
        let registry = self.registry;
        let now = self.registry.env.now();
        let Some(Running { record, since, .. }) = registry.running.of(self.id).remove(&self.id)
        else {
            return;
        };
        let began_before_erasure = self.erased_at != registry.quarantine.erased_at();
        if !began_before_erasure {
            registry.remember(
                QueryRecord { time: now - since, ..record },
                self.outcome,
                now,
                self.erased_at,
            );
        }
    }
}
