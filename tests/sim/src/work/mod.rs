//! What the clients do through the SDK. They judge nothing but errors and deadlines: they record
//! their calls for the checkers.

pub mod ballast;
pub mod data;
pub mod geometries;
mod open;
mod past;
mod reads;
pub mod shapes;
mod writes;

pub use reads::read_latest;
pub use writes::write_once;

use crate::chance::Chance;
use crate::check::databases::{Claim, Said};
use crate::check::history::Call;
use crate::check::{Checker, Seen};
use crate::operator::databases;
use crate::scenario::Program;
use crate::site::Site;
use beam_client::{Client, ClientError};
use beam_wire::database::DatabaseName;
use beam_wire::{Code, Version};
use futures::future::join_all;
use std::cell::Cell;
use std::time::Duration;

/// A call may return this much after its deadline: timers round up.
const LATE_MAX: Duration = Duration::from_millis(50);

/// What one program does, again and again. Faults excuse most errors, so a batch requires that each
/// job has also succeeded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Deserialize)]
pub enum Job {
    /// Writes without conditions.
    Write,
    /// Queries at any position.
    Query,
    /// Writes, and at once reads the latest version in another datacenter, where another query is
    /// under way.
    Relay,
    /// Interactive transactions on a few registers, which conflict.
    Transact,
    /// SPARQL updates, some of them as steps of open transactions.
    Update,
    /// Writes with an idempotency key and little patience, repeated until their outcome is known.
    Retry,
    /// Transactions of several entries, which may clear a graph.
    Bulk,
    /// Many transactions in flight.
    Load,
    Session,
    Watch,
    /// A client that may only read tries to write.
    Trespass,
    /// Reads the history, differences and versions by time, and reverts.
    Past,
}

impl Job {
    pub const ALL: &[Job] = &[
        Job::Write,
        Job::Query,
        Job::Relay,
        Job::Transact,
        Job::Update,
        Job::Retry,
        Job::Bulk,
        Job::Load,
        Job::Session,
        Job::Watch,
        Job::Trespass,
        Job::Past,
    ];

    /// How much longer its pauses are than the usual ones.
    pub fn rarity(self) -> f64 {
        match self {
            Job::Query => 0.5,
            Job::Past => 3.0,
            Job::Bulk => 6.0,
            Job::Load | Job::Trespass => 20.0,
            _ => 1.0,
        }
    }
}

/// One program in one datacenter.
pub struct Worker<'a> {
    site: &'a Site,
    name: String,
    /// The client for `database`.
    client: Client,
    database: DatabaseName,
    /// The oldest version that its current call may depend on.
    since: Cell<Option<Version>>,
    chance: Chance,
    /// Draws the databases, so that they change no other draw.
    database_chance: Chance,
    pause: Duration,
    /// Whether it calls without long pauses during a [rush](Site::rush).
    joins_rushes: bool,
}

/// Runs the scenario's jobs until the work is over.
pub async fn run(site: &Site) {
    let working = site.scenario.programs.iter().copied().map(
        |Program { job, number, home, pause }| async move {
            let (datacenter, client) = &site.clients[home];
            let joins_rushes = job.rarity() <= 1.0;
            let mut worker = Worker {
                pause,
                joins_rushes,
                ..Worker::new(site, format!("{job:?}{number}@{datacenter}").to_lowercase(), client)
            };
            worker.rest(pause.mul_f64(worker.chance.below(1000) as f64 / 1000.0)).await;
            match job {
                Job::Session => Box::pin(reads::in_sessions(&mut worker)).await,
                Job::Watch => Box::pin(reads::watch(&mut worker)).await,
                _ => {
                    while worker.goes_on().await {
                        worker.enter_any();
                        let has_succeeded = match job {
                            Job::Query => Box::pin(reads::query(&worker)).await,
                            Job::Relay => Box::pin(reads::relay(&worker)).await,
                            Job::Past => Box::pin(past::ask(&worker)).await,
                            _ => Box::pin(writes::write(&worker, job)).await,
                        };
                        if has_succeeded {
                            site.recorder.count(job);
                        }
                    }
                }
            }
        },
    );
    tokio::join!(biased; join_all(working), Box::pin(shapes::run(site)));
}

impl<'a> Worker<'a> {
    pub fn new(site: &'a Site, name: String, client: &Client) -> Worker<'a> {
        Worker {
            site,
            client: client.clone(),
            database: DatabaseName::default(),
            since: Cell::new(None),
            chance: Chance::new(site.scenario.seed, &name),
            database_chance: Chance::new(site.scenario.seed, &format!("the databases of {name}")),
            name,
            pause: Duration::ZERO,
            joins_rushes: false,
        }
    }

    /// Makes its next calls in a database.
    pub fn enter(&mut self, database: &DatabaseName) {
        self.client = self.client.database(database.as_str());
        self.database = database.clone();
        self.since.set(self.site.history.borrow().newest);
    }

    /// Enters any database of the scenario, which may not exist now.
    fn enter_any(&mut self) {
        if self.site.scenario.has_databases {
            self.enter(&self.database_chance.pick(&databases::names()));
        }
    }

    /// Notes that the worker's current call reads a version, at which its database may have been
    /// missing.
    fn depends_on(&self, version: Version) {
        self.since.set(self.since.get().min(Some(version)));
    }

    /// The client of its database in any datacenter.
    fn any_client(&self) -> Client {
        self.chance.pick(&self.site.clients).1.database(self.database.as_str())
    }

    /// Pauses before the next call. Calls come in bursts, so that they meet one another and short
    /// faults.
    async fn goes_on(&self) -> bool {
        let factor = if self.chance.one_in(3) { 3.0 } else { 0.05 };
        self.rest(self.pause.mul_f64(factor * self.chance.below(2000) as f64 / 1000.0)).await;
        !self.site.is_work_over.get()
    }

    async fn rest(&self, pause: Duration) {
        let until = self.site.env.now() + pause;
        let Site { env, rush_ends_at, woken, is_work_over, .. } = self.site;
        while env.now() < until && !is_work_over.get() {
            if self.joins_rushes && env.now() < rush_ends_at.get() {
                return env.sleep(self.chance.ms(20..=400)).await;
            }
            tokio::select! { biased;
                () = woken.notified() => {},
                () = env.sleep_until(until) => {}
            }
        }
    }

    fn any_limit(&self) -> Duration {
        self.chance.ms(500..=20_000)
    }

    /// Awaits a call of the SDK that was given a time limit.
    async fn call<T>(
        &self,
        what: &str,
        limit: Duration,
        call: impl Future<Output = Result<T, ClientError>>,
    ) -> (Call, Result<T, ClientError>) {
        let began = self.site.recorder.now();
        let result = self.in_time(what, limit, call).await;
        if let Err(error) = &result {
            self.judge(what, error);
        }
        (self.ended(began), result)
    }

    /// Never returns if the limit is exceeded, because the run ends with that violation.
    async fn in_time<T>(&self, what: &str, limit: Duration, call: impl Future<Output = T>) -> T {
        let Ok(result) = self.site.env.timeout(limit + LATE_MAX, call).await else {
            let text =
                format!("{}: {what} has not returned within its limit of {limit:?}", self.name);
            self.site.recorder.violate(Checker::Deadline, text);
            return std::future::pending().await;
        };
        result
    }

    fn ended(&self, began: Duration) -> Call {
        Call {
            by: self.name.clone(),
            database: self.database.clone(),
            began,
            ended: self.site.recorder.now(),
        }
    }

    /// Faults excuse only errors that tell the caller what to do.
    fn judge(&self, what: &str, error: &ClientError) {
        let Site { recorder, has_had_disaster, .. } = self.site;
        let is_excused = match error.code() {
            _ if error.is_retryable() => true,
            _ if matches!(error, ClientError::Violation(_)) => what == shapes::CLAIM,
            Some(Code::OutcomeUnknown | Code::TooOld | Code::Deadline) => true,
            Some(Code::Storage) => self.site.has_had_full_disks.get(),
            // A lost majority may return while it cannot reach the nodes of the new epoch. Its
            // backup then stops its writes.
            Some(Code::Unsupported) if is_fence(error) => has_had_disaster.get(),
            Some(Code::NoTransaction) => what == open::STEP,
            // Two nodes were lost while they ran a query, so it goes to no third one.
            Some(Code::Internal) => {
                error.to_string().contains("stopped responding while they ran this request")
            }
            // The parts of a large transaction may have gone to an earlier database of the same
            // name.
            Some(Code::NoDatabase | Code::Rejected) if !self.database.is_default() => {
                self.record_absence();
                true
            }
            Some(Code::WrongEpoch | Code::Ahead | Code::Rejected) => has_had_disaster.get(),
            _ => false,
        };
        if matches!(error, ClientError::OutcomeUnknown { .. }) {
            recorder.count(Seen::OutcomeUnknown);
        }
        if !is_excused {
            recorder.violate(
                Checker::Errors,
                format!("{}: {what} fails with {:?}: {error}", self.name, error.code()),
            );
        }
    }

    /// After a disaster, the refusal may come from any epoch, so no checker could judge it.
    fn record_absence(&self) {
        let Site { recorder, history, has_had_disaster, .. } = self.site;
        let Some(since) = self.since.get().filter(|_| !has_had_disaster.get()) else { return };
        let Some(index) = recorder.logs.borrow().last_served(since.epoch) else { return };

        let (call, version) = (self.ended(recorder.now()), Version { index, ..since });
        history.borrow_mut().claims.push(Claim { call, version, said: Said::Absent { since } });
    }
}

/// Whether a write was refused because a successor has the cluster's backup.
pub fn is_fence(error: &ClientError) -> bool {
    error.to_string().contains("this cluster is fenced")
}
