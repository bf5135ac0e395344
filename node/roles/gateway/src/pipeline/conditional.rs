//! Commits an update or an upload once, and only if its preconditions hold.
//!
//! It looks at the latest version for a receipt of its [key](crate::pipeline::key) and at its
//! [preconditions](crate::pipeline::precondition), and commits on the condition that neither has
//! changed since. After a conflict it looks again. All attempts have one id.

use crate::http::problem::Problem;
use crate::pipeline::exchange::Exchange;
use crate::pipeline::key::{Earlier, Key, Record};
use crate::pipeline::precondition::{Precondition, Subject};
use crate::pipeline::read::{Session, resolve};
use beam_client::{BulkTransaction, ClientError, Condition, Effect, Notice, Statement};
use beam_wire::command::AccessPath;
use beam_wire::probe::{Bug, is_planted};
use beam_wire::resilience::Backoff;
use beam_wire::{Code, Position, TransactionId, Version};
use hyper::StatusCode;
use std::time::Duration;

/// The pause before the next attempt.
const AFTER_CONFLICT: Backoff = Backoff::new(Duration::from_millis(10), Duration::from_millis(640));

/// A write that has not been committed yet.
pub struct Write<'a> {
    exchange: &'a Exchange<'a>,
    key: Option<Key>,
    precondition: Precondition<'a>,
    pub session: Session,
}

/// What the latest version means for a write.
pub struct Observation {
    pub version: Version,
    earlier: Option<Earlier>,
    /// What its preconditions rely on, and since when.
    unchanged: Option<(Version, AccessPath)>,
}

impl Observation {
    /// Whether an earlier request with the same key is committed, so that nothing will be written.
    pub fn is_repeat(&self) -> bool {
        self.earlier.is_some()
    }
}

/// What is to be committed.
pub enum Attempted<'a> {
    Update(&'a Statement),
    Upload(&'a mut BulkTransaction),
}

/// A committed write.
pub struct Committed {
    pub version: Version,
    /// The changes of an update, if they were counted.
    pub effect: Option<Effect>,
    /// What the author of an update should know.
    pub notice: Option<Notice>,
    /// For a repeat, that of the first request. None if no receipt could have it.
    pub record: Option<Record>,
    /// Whether an earlier request with the same key has committed it.
    pub is_repeat: bool,
}

impl Committed {
    pub fn at(version: Version) -> Committed {
        Committed { version, effect: None, notice: None, record: None, is_repeat: false }
    }
}

impl<'a> Write<'a> {
    /// Checks the headers.
    pub fn of(exchange: &'a Exchange<'a>, subject: Subject<'a>) -> Result<Write<'a>, Problem> {
        let precondition = Precondition::of(exchange, subject);
        Ok(Write {
            exchange,
            key: Key::of(exchange)?,
            precondition,
            session: Session::of(exchange)?,
        })
    }

    /// Whether it has neither a key nor a precondition.
    pub fn is_plain(&self) -> bool {
        self.key.is_none() && self.precondition.is_empty()
    }

    /// Checks that no recovery has lost what the session has seen. Returns the id of the
    /// transaction, and the first observation.
    pub async fn begin(&mut self) -> Result<(TransactionId, Observation), Problem> {
        if let Some(seen) = self.session.0 {
            resolve(self.exchange, Position::AtLeast(seen)).await?;
        }
        let observation = self.observe().await?;
        let new =
            || TransactionId::new(observation.version.index, self.exchange.env().random_u128());
        Ok((self.key.as_ref().and_then(|key| key.id).unwrap_or_else(new), observation))
    }

    async fn observe(&mut self) -> Result<Observation, Problem> {
        let now = self.exchange.known.confirmed(&self.exchange.client()?).await?;
        let earlier = match &self.key {
            None => None,
            Some(key) => match key.earlier(&self.exchange.client()?, now.version).await {
                // The log is truncated. The views still know the id, and will not commit it twice.
                Err(problem) if problem.status == StatusCode::GATEWAY_TIMEOUT => None,
                earlier => earlier?,
            },
        };
        // The earlier request itself may be why the preconditions no longer hold.
        let unchanged = if earlier.is_none() {
            self.precondition.check(self.exchange, now).await?
        } else {
            None
        };
        if is_planted(Bug::PreconditionNotCommitted) {
            return Ok(Observation { version: now.version, earlier, unchanged: None });
        }
        Ok(Observation { version: now.version, earlier, unchanged })
    }

    /// Commits the change, unless an earlier request has.
    pub async fn commit(
        &mut self,
        mut observation: Observation,
        mut change: Attempted<'_>,
        record: Record,
        timeout: Duration,
    ) -> Result<Committed, Problem> {
        let exchange = self.exchange;
        let env = exchange.env();
        let deadline = env.now() + timeout;
        let mut pause = AFTER_CONFLICT;
        // Once an attempt may be committed, no later error shows that nothing was changed.
        let mut unknown: Option<Problem> = None;
        loop {
            if let Some(earlier) = observation.earlier {
                return self.repeat(earlier, observation.version, record).await;
            }
            let error = match self
                .attempt(&observation, &mut change, &record, deadline - env.now())
                .await
            {
                Ok(written) => return Ok(written),
                Err(error) => error,
            };
            let is_conflict = error.code() == Some(Code::Conflict);
            let is_unknown = error.may_be_known_later();
            let may_succeed = (is_conflict || is_unknown) && !error.is_repeated_panic();
            let problem = Problem::from(error);
            if is_unknown {
                unknown = Some(problem.clone());
            }
            let wait = pause.scattered(|n| env.random_below(n));
            // An update may have failed on what a request with the same key has just committed,
            // such as a graph that it creates.
            let may_have_lost_race =
                self.key.is_some() && problem.status.is_client_error() && !is_conflict;
            if may_have_lost_race
                && let Ok(Observation { earlier: Some(earlier), version, .. }) =
                    self.observe().await
            {
                return self.repeat(earlier, version, record).await;
            }
            if !may_succeed || env.now() + wait >= deadline {
                return Err(unknown.unwrap_or(problem));
            }
            if is_conflict {
                self.precondition.note_conflict();
            }
            env.sleep(wait).await;
            observation =
                self.observe().await.map_err(|problem| unknown.clone().unwrap_or(problem))?;
            if env.now() >= deadline && !observation.is_repeat() {
                return Err(unknown.unwrap_or(problem));
            }
        }
    }

    async fn attempt(
        &self,
        observation: &Observation,
        change: &mut Attempted<'_>,
        record: &Record,
        timeout: Duration,
    ) -> Result<Committed, ClientError> {
        let condition = Condition {
            since: observation.unchanged.map_or(observation.version, |(since, _)| since),
            reads: observation.unchanged.iter().map(|(_, path)| path.hash()).collect(),
            receipt: self.key.as_ref().map(|key| key.receipt(self.exchange.env(), record)),
        };
        let written = |version| Committed { record: Some(*record), ..Committed::at(version) };
        match change {
            Attempted::Update(statement) => {
                let client = self.exchange.client_within(timeout);
                let counted = self.exchange.wants_representation();
                let report =
                    client.update_if_with_report(record.id, statement, &condition, counted).await?;
                Ok(Committed {
                    effect: report.effect,
                    notice: report.notice,
                    ..written(report.outcome.version)
                })
            }
            Attempted::Upload(transaction) => {
                Ok(written(transaction.commit_if(&condition, timeout).await?))
            }
        }
    }

    async fn repeat(
        &self,
        earlier: Earlier,
        now: Version,
        own: Record,
    ) -> Result<Committed, Problem> {
        let (version, record) = match earlier {
            Earlier::Transaction(version) => (version, own),
            Earlier::Receipt(first) if first.request == own.request => {
                (self.exchange.client()?.version_of_commit(first.id, now).await?, first)
            }
            Earlier::Receipt(_) => {
                let detail = "another write was committed with this Idempotency-Key. Nothing was \
                              changed: use a new key";
                return Err(Problem::new(StatusCode::UNPROCESSABLE_ENTITY, "key_reused", detail));
            }
        };
        Ok(Committed { record: Some(record), is_repeat: true, ..Committed::at(version) })
    }
}
