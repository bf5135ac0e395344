//! The requests that run on a gateway. Each has an owner and a longest life, and can be cancelled.
//!
//! Once a second, the credentials of all are checked again. So a revocation also ends uploads,
//! downloads and feeds.

use crate::access::{Access, Caller, Charge, Sender};
use crate::http::problem::Problem;
use crate::rights::Right;
use crate::routes::Route;
use beam_wire::env::Env;
use beam_wire::{Code, DatabaseName};
use futures::future::join_all;
use hyper::Method;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, Weak};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::Instant;

/// The file of tokens is read as often.
const CHECK_EVERY: Duration = Duration::from_secs(1);
/// While the tokens or a provider's keys cannot be read, as during a copy of their file, a request
/// survives so many checks.
const DOUBTS_MAX: u32 = 10;
/// A request may run so long, or longer if its caller's time limits allow that. Only feeds have no
/// shorter limit.
const LIFE_MIN: Duration = Duration::from_secs(2 * 3600);
/// How much of a query is listed. Api nodes keep as much, so that their records can be compared
/// with the gateway's.
const TEXT_CHARACTERS_MAX: usize = 2000;

/// The requests by their ids.
#[derive(Clone, Default)]
pub struct Running(Arc<Mutex<BTreeMap<u64, Weak<Ticket>>>>);

/// Who asks what.
pub struct Asked {
    pub route: &'static Route,
    pub method: Method,
    pub sender: Sender,
    pub caller: Arc<Caller>,
    /// The database of the request; none if the request is about the cluster.
    pub database: Option<DatabaseName>,
}

/// One request, from its admission to the end of its response.
pub struct Ticket {
    pub id: u64,
    pub asked: Asked,
    pub since: Instant,
    query: OnceLock<String>,
    is_committing: AtomicBool,
    /// The checks in a row that could not tell whether its caller still has its rights.
    doubts: AtomicU32,
    ending: OnceLock<Problem>,
    has_ended: Notify,
    running: Running,
    _slot: Option<Charge>,
}

impl Running {
    /// Lists a request until its ticket is dropped.
    pub fn enter(&self, env: &Env, asked: Asked, slot: Option<Charge>) -> Arc<Ticket> {
        let (id, since, running) = (env.random_u64(), env.now(), self.clone());
        let (query, is_committing, doubts, ending, has_ended) = Default::default();
        let ticket = Arc::new(Ticket {
            id,
            asked,
            since,
            query,
            is_committing,
            doubts,
            ending,
            has_ended,
            running,
            _slot: slot,
        });
        self.tickets().insert(id, Arc::downgrade(&ticket));
        ticket
    }

    pub fn all(&self) -> Vec<Arc<Ticket>> {
        self.tickets().values().filter_map(Weak::upgrade).collect()
    }

    /// Ends the requests that have lost their rights, or are too old. It runs without end.
    pub async fn check_regularly(self, env: Env, access: Arc<Access>) {
        loop {
            env.sleep(CHECK_EVERY).await;
            let (now, access) = (env.now(), &*access);
            let check = |ticket: Arc<Ticket>| async move {
                if let Err(problem) = ticket.check_age(now).and(ticket.check_rights(access).await) {
                    ticket.end(problem);
                }
            };
            join_all(self.all().into_iter().map(check)).await;
        }
    }

    fn tickets(&self) -> MutexGuard<'_, BTreeMap<u64, Weak<Ticket>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Ticket {
    /// Lists the request as a query with this text.
    pub fn set_query(&self, text: &str) {
        let end = text.char_indices().nth(TEXT_CHARACTERS_MAX).map_or(text.len(), |(end, _)| end);
        self.query.get_or_init(|| text[..end].to_owned());
    }

    pub fn query(&self) -> Option<&str> {
        self.query.get().map(String::as_str)
    }

    /// From now on, its end leaves open whether it is committed.
    pub fn begin_commit(&self) {
        self.is_committing.store(true, Relaxed);
    }

    /// Whether a caller may see and cancel it.
    pub fn belongs_to(&self, caller: &Caller) -> bool {
        let has_database =
            self.asked.database.as_ref().is_none_or(|database| caller.databases.allows(database));
        (self.asked.caller.token == caller.token && has_database) || caller.has(Right::Operate)
    }

    /// Fails if its caller has lost the rights with which it has begun.
    pub async fn confirm(&self, access: &Access) -> Result<(), Problem> {
        let Asked { sender, caller, database, .. } = &self.asked;
        access.confirm(sender, caller, database.as_ref()).await
    }

    async fn check_rights(&self, access: &Access) -> Result<(), Problem> {
        match self.confirm(access).await {
            Err(problem)
                if problem.status.is_server_error()
                    && self.doubts.fetch_add(1, Relaxed) < DOUBTS_MAX =>
            {
                Ok(())
            }
            confirmed => confirmed.inspect(|()| self.doubts.store(0, Relaxed)),
        }
    }

    fn check_age(&self, now: Instant) -> Result<(), Problem> {
        let limits = self.asked.caller.limits;
        // The body and the commit of an upload may each take the time of a transfer.
        let life =
            LIFE_MIN.max(limits.transfer_timeout.saturating_mul(2).saturating_add(limits.timeout));
        if now - self.since < life {
            return Ok(());
        }
        Err(Problem::of_code(
            Code::Unavailable,
            format!("a request runs for {} s at most: reconnect", life.as_secs()),
        ))
    }

    /// Makes the request fail, or aborts its response.
    pub fn end(&self, problem: Problem) {
        self.ending.get_or_init(|| problem);
        self.has_ended.notify_waiters();
    }

    /// Waits for [`Ticket::end`].
    pub async fn ended(&self) -> Problem {
        let notified = self.has_ended.notified();
        if self.ending.get().is_none() {
            notified.await;
        }
        let problem = self.ending.get().expect("it is set before waiters are woken").clone();
        if self.is_committing.load(Relaxed) {
            return Problem::of_code(
                Code::OutcomeUnknown,
                format!("{problem}. The write may be committed"),
            );
        }
        problem
    }

    /// Does some work of the request, unless that is ended first.
    pub async fn unless_ended<T>(
        &self,
        work: impl Future<Output = Result<T, Problem>>,
    ) -> Result<T, Problem> {
        tokio::select! { biased;
            done = work => done,
            problem = self.ended() => Err(problem),
        }
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        self.running.tickets().remove(&self.id);
    }
}
