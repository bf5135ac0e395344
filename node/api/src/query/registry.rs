//! The queries that run on an api node, and the slowest recent ones.
//!
//! A text may quote data. So a query that began before `beam erase` is listed only while it runs.

use beam_quarantine::Quarantine;
use beam_wire::env::Control;
use beam_wire::env::Env;
use beam_wire::message::query::QueryRecord;
use beam_wire::{CallError, Code, Name};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::Instant;

/// How many queries are remembered after their end, for how long, and how many characters of each.
const SLOWEST: usize = 20;
const RECENT: Duration = Duration::from_secs(15 * 60);
const TEXT_MAX: usize = 2000;

pub struct Registry {
    env: Env,
    /// The quarantine, which the registry notifies of each erasure.
    quarantine: Arc<Quarantine>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    running: BTreeMap<u64, Running>,
    /// Slowest first, each with its end.
    ended: Vec<(Instant, QueryRecord)>,
    /// The time of the last erasure. All ended queries began after it.
    erased_at: Duration,
}

struct Running {
    record: QueryRecord,
    since: Instant,
    /// Dropping it cancels the query.
    alive: Option<oneshot::Sender<()>>,
    /// Ends a step that is too long to notice that.
    control: Control,
}

/// A query until it ends.
pub struct Entry<'a> {
    registry: &'a Registry,
    id: u64,
    cancelled: oneshot::Receiver<()>,
    outcome: &'static str,
    /// The time of the last erasure before it began.
    erased_at: Duration,
}

impl Registry {
    pub fn new(env: &Env, quarantine: Arc<Quarantine>) -> Registry {
        Registry { env: env.clone(), quarantine, state: Mutex::default() }
    }

    pub fn enter(&self, client: &Name, sparql: &str, control: &Control) -> Entry<'_> {
        let (id, (alive, cancelled)) = (self.env.random_u64(), oneshot::channel());
        let sparql = if sparql.len() <= TEXT_MAX { sparql.into() } else { sparql.chars().take(TEXT_MAX).collect() };
        let record = QueryRecord { id, client: client.clone(), sparql, time: Duration::ZERO, outcome: None };
        let mut state = self.state();
        state
            .running
            .insert(id, Running { record, since: self.env.now(), alive: Some(alive), control: control.clone() });
        Entry { registry: self, id, cancelled, outcome: "abandoned", erased_at: state.erased_at }
    }

    pub fn list(&self) -> Vec<QueryRecord> {
        let (state, now) = (self.state(), self.env.now());
        let ended = state.ended.iter().filter(|(end, _)| now - *end < RECENT).map(|(_, record)| record.clone());
        state.running.values().map(|running| running.at(now)).chain(ended).collect()
    }

    /// None if no such query runs.
    pub fn cancel(&self, id: u64) -> Option<QueryRecord> {
        let mut state = self.state();
        let running = state.running.get_mut(&id)?;
        running.alive = None;
        running.control.stop();
        Some(running.at(self.env.now()))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        let mut state = self.state.lock().expect("no holder panics");
        let erased_at = self.quarantine.erased_at();
        if state.erased_at != erased_at {
            state.erased_at = erased_at;
            state.ended.clear();
        }
        state
    }
}

impl Running {
    fn at(&self, now: Instant) -> QueryRecord {
        QueryRecord { time: now - self.since, ..self.record.clone() }
    }
}

impl Entry<'_> {
    /// Runs the query until it ends or is cancelled.
    pub async fn run(mut self, query: impl Future<Output = Result<(), CallError>>) -> Result<(), CallError> {
        let result = tokio::select! {
            biased;
            _ = &mut self.cancelled => None,
            result = query => Some(result),
        };
        // A long step that was stopped fails before the cancellation is seen here.
        let mut is_cancelled = || self.cancelled.try_recv() != Err(oneshot::error::TryRecvError::Empty);
        let Some(result) = result.filter(|result| result.is_ok() || !is_cancelled()) else {
            self.outcome = "cancelled";
            return Err(CallError::never(Code::Rejected, "an administrator has cancelled the query"));
        };
        self.outcome = result.as_ref().map_or_else(|error| error.code.as_str(), |()| "ok");
        result
    }
}

impl Drop for Entry<'_> {
    fn drop(&mut self) {
        let (State { running, ended, erased_at }, now) = (&mut *self.registry.state(), self.registry.env.now());
        let Some(Running { record, since, .. }) = running.remove(&self.id) else { return };
        if self.erased_at != *erased_at {
            return;
        }
        ended.retain(|(end, _)| now - *end < RECENT);
        if ended.get(SLOWEST - 1).is_some_and(|(_, fastest)| fastest.time >= now - since) {
            return;
        }
        ended.push((now, QueryRecord { time: now - since, outcome: Some(self.outcome.into()), ..record }));
        ended.sort_by_key(|(_, record)| Reverse(record.time));
        ended.truncate(SLOWEST);
    }
}
