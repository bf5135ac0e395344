//! Everything that a SPARQL update does: read, plan, commit; and again after a conflict.
//!
//! All attempts have the same id. An attempt with a conflict changes nothing, so one of them at most is committed, and a caller that
//! lost the answer can send the update again without doing it twice.
//!
//! An update that has nothing to change appends no entry, and its id stays unused. Another api node may have received the same update and
//! still commit it. So the answer says that nothing was appended, and callers that must rule this out can use up the id.

use crate::bulk::ENTRY_FACTS_MAX;
use crate::settings::{Settings, SettingsWrite};
use crate::source::Sources;
use crate::transact::{Preconditions, Sender, Transactions, judge, too_large};
use crate::version::Versions;
use beam_engine::{DefaultGraph, Large, Limits, QueryError, Text, Update, effect_of, plan_update};
use beam_fanout::exposure::{Exposure, Origin, Requests};
use beam_fanout::lookup::Lookups;
use beam_rdf::read::Quad;
use beam_wire::command::{Builder, Verdict, Writer};
use beam_wire::env::Env;
use beam_wire::message::api::{CountedOutcome, Effect, Outcome};
use beam_wire::message::condition::Condition;
use beam_wire::message::log::BODY_BYTES_MAX;
use beam_wire::message::options::ApiUpdateWith;
use beam_wire::resilience::Backoff;
use beam_wire::term::TermError;
use beam_wire::{CallError, Code, LogIndex, Position, Version};
use bytes::Bytes;
use futures::FutureExt;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// The pause before the next attempt after a conflict.
const AFTER_CONFLICT: Backoff = Backoff::new(Duration::from_millis(10), Duration::from_millis(640));
/// The pause after a change of epoch: the views need that long to learn of it.
const EPOCH_PAUSE: Duration = Duration::from_millis(500);

/// An update as it was asked.
#[derive(Clone, Copy)]
struct Asked<'a> {
    request: &'a ApiUpdateWith,
    writer: &'a Writer,
    may_write_settings: bool,
    exposure: &'a Exposure,
    deadline: Instant,
}

/// What updates need: that of a query to read, and that of a transaction to write.
pub(crate) struct Updates {
    pub env: Env,
    pub versions: Arc<Versions>,
    pub sources: Arc<Sources>,
    pub requests: Arc<Requests>,
    pub transactions: Arc<Transactions>,
    pub settings: Arc<Settings>,
}

impl Updates {
    /// Makes the change, if there is anything to change.
    /// With `counted`, it also finds out how many facts that changes, which takes a few look-ups.
    pub(super) async fn update(
        &self,
        request: &ApiUpdateWith,
        Sender { writer, is_admin }: &Sender,
        origin: Origin,
    ) -> Result<CountedOutcome, CallError> {
        let deadline = origin.deadline;
        let exposure = &*self.requests.expose(origin, &request.update.sparql).await?;
        let may_write_settings = *is_admin && !request.options.protects_settings;
        let work = self.requests.work(exposure);
        match work
            .polling(Box::pin(self.change(Asked { request, writer, may_write_settings, exposure, deadline })))
            .await
        {
            Ok(outcome) => {
                work.completed();
                self.requests.completed(exposure);
                Ok(outcome)
            }
            Err(error) => Err(exposure.failed(error).await),
        }
    }

    async fn change(&self, asked: Asked<'_>) -> Result<CountedOutcome, CallError> {
        let Asked {
            request: ApiUpdateWith { update: request, counted, scope, condition, .. }, exposure, deadline, ..
        } = asked;
        exposure.set_evaluating(true);
        let text = Text { sparql: &request.sparql, base: request.base_iri.as_deref(), dataset: scope.dataset.as_ref() };
        let update = text.update(&self.sources.limits_of(scope, exposure, deadline)?, &self.env).await?;
        exposure.set_evaluating(false);
        self.versions.hold_back().await?;
        let mut pause = AFTER_CONFLICT;
        for attempts in 1.. {
            let read = self.readable(&update, asked.request, deadline).await?;
            match self.attempt(&update, asked, read).await {
                Ok(Some((version, effect))) => {
                    return Ok(CountedOutcome { outcome: Outcome { version, attempts }, effect });
                }
                Ok(None) => {
                    let nothing = Effect { inserted: 0, deleted: 0, exact: true };
                    let outcome = Outcome { version: read, attempts: 0 };
                    return Ok(CountedOutcome { outcome, effect: counted.then_some(nothing) });
                }
                // A new epoch began meanwhile. What the update has read must be read again, as after a conflict.
                Err(error) if error.code == Code::WrongEpoch && attempts == 1 => {
                    tracing::info!("retrying an update in the new epoch: {error}");
                    self.env.sleep(EPOCH_PAUSE).await;
                }
                // A conflict with a condition is for the caller to resolve.
                Err(error) if error.code == Code::Conflict && condition.is_none() => {
                    let wait = pause.scattered(|n| self.env.random_below(n));
                    if self.env.now() + wait >= deadline {
                        let message = format!("the update had a conflict in each of {attempts} attempts: {error}");
                        return Err(CallError::later(Code::Conflict, 100, message));
                    }
                    self.env.sleep(wait).await;
                }
                Err(error) => return Err(error),
            }
        }
        unreachable!("the loop returns")
    }

    /// The version at which the update's conditions are read. An update without conditions reads nothing, so any version will do, unless its
    /// changes are counted.
    async fn readable(
        &self,
        update: &Update,
        request: &ApiUpdateWith,
        deadline: Instant,
    ) -> Result<Version, CallError> {
        let since = request.condition.as_ref().map(|condition| condition.since);
        let position = match since {
            _ if request.counted || update.needs_read() => Position::Latest,
            Some(since) => Position::AtLeast(since),
            None => Position::Recent,
        };
        let version = self.versions.resolve(position, deadline).await?;
        for least in request.update.at_least.into_iter().chain(since) {
            self.versions.current(least, deadline).await?;
        }
        Ok(version)
    }

    /// The version that committed the change, and how many facts it changed if that is counted; none if there was nothing to change.
    async fn attempt(
        &self,
        update: &Update,
        asked: Asked<'_>,
        read: Version,
    ) -> Result<Option<(Version, Option<Effect>)>, CallError> {
        let Asked { request, writer, exposure, deadline, .. } = asked;
        let counted = request.counted;
        let planned = self.plan(update, asked, read).await?;
        exposure.set_evaluating(false);
        match planned {
            Planned::Nothing => Ok(None),
            // The counts are wrong for a duplicate that has read its own first copy, so they wait for the verdict.
            Planned::Entry(preconditions, body, effect) => {
                match self.transactions.commit(preconditions, body, writer, counted, deadline).await? {
                    (version, Some(verdict @ Verdict::Duplicate { .. })) => {
                        let first = judge(version, verdict)?;
                        let effect = if counted { Box::pin(self.effect_at(update, asked, first)).await } else { None };
                        Ok(Some((first, effect)))
                    }
                    (version, Some(verdict)) => Ok(Some((judge(version, verdict)?, effect))),
                    (version, None) => Ok(Some((version, effect))),
                }
            }
            Planned::Large(large, reads) => {
                self.transactions.commit_large(request, writer, read, *large, reads, deadline).await.map(Some)
            }
        }
    }

    /// How many facts the update has changed when it was committed at a version. None if they can't be counted any more.
    async fn effect_at(&self, update: &Update, asked: Asked<'_>, committed: Version) -> Option<Effect> {
        let before = Version { index: LogIndex(committed.index.0.checked_sub(1)?), ..committed };
        let planned = self.plan(update, asked, before).await;
        asked.exposure.set_evaluating(false);
        match planned {
            Ok(Planned::Entry(_, _, effect)) => effect,
            Ok(Planned::Nothing | Planned::Large(..)) => None,
            Err(error) => {
                tracing::debug!("the changes of the update at {committed} are not counted: {error}");
                None
            }
        }
    }

    /// What makes the update's changes at a version. The update holds a slot only here, and not while it waits for the log.
    async fn plan(&self, update: &Update, asked: Asked<'_>, read: Version) -> Result<Planned, CallError> {
        let Asked { request, may_write_settings, exposure, deadline, .. } = asked;
        let ApiUpdateWith { counted, scope, options, condition, .. } = request;
        let update_id = request.update.id;
        let entry_facts_max = (self.transactions.format.takes_bulks().await != Some(false)).then_some(ENTRY_FACTS_MAX);
        let _admitted = self.versions.admit_for(read, options.tenant.as_ref(), deadline).await?;
        exposure.set_evaluating(true);
        let mut limits = Limits { entry_facts_max, ..self.sources.limits_of(scope, exposure, deadline)? };
        if !may_write_settings {
            limits.rights = limits.rights.protecting_settings();
        }
        let memory_bytes_max = limits.memory_bytes_max;
        let source = Lookups { memory_bytes_max, exposure: Some(exposure), ..self.sources.at(read, deadline) };
        let plan = |default_graph| {
            let planning = plan_update(update, &source, Limits { default_graph, ..limits.clone() }, &self.env);
            planning.map(|changes| changes.map_err(refusal)).boxed()
        };
        let changes = match options.union_default_graph {
            None if update.reads_default_graph() => self.settings.with_default_graph(read, deadline, plan).await?,
            chosen => plan(DefaultGraph::chosen(chosen)).await?,
        };
        if let Some(large) = changes.large {
            return Ok(Planned::Large(Box::new(large), changes.reads));
        }
        if changes.deletes.is_empty() && changes.inserts.is_empty() && condition.is_none() {
            return Ok(Planned::Nothing);
        }
        let effect = if *counted { Some(effect_of(&changes, &source).await?) } else { None };
        let mut builder = Builder::new();
        let refuse = |error: TermError| CallError::never(Code::Invalid, error.to_string());
        for Quad { fact, graph } in changes.deletes {
            builder.delete(fact, graph).map_err(refuse)?;
        }
        for Quad { fact, graph } in changes.inserts {
            builder.insert(fact, graph).map_err(refuse)?;
        }
        // Long terms may need several entries, too.
        let may_be_large = entry_facts_max.is_some() && builder.bytes() > BODY_BYTES_MAX;
        let transact = Condition::transact(condition.as_ref(), builder, update_id, read, changes.reads);
        // The rights of the update have been checked.
        self.settings.check(SettingsWrite::of_transact(&transact)?, true).await?;
        let (preconditions, whole) = (Preconditions::of(&transact), may_be_large.then(|| transact.clone()));
        match (transact.into_body(), whole) {
            (Ok(body), _) => Ok(Planned::Entry(preconditions, body, effect)),
            (Err(error), Some(whole)) if error.can_be_split() => {
                Ok(Planned::Large(Box::new(Large::of(&whole)), whole.reads))
            }
            (Err(error), _) => Err(too_large(error)),
        }
    }
}

fn refusal(error: QueryError) -> CallError {
    match error {
        // A term that no fact can hold has the same code whether it is computed or written.
        QueryError::Limit(what) => CallError::never(Code::TooLarge, format!("the update is too large: {what}")),
        error => error.into(),
    }
}

/// What an update writes.
enum Planned {
    Nothing,
    /// One entry of the log; and how many facts it changes, if that is counted.
    Entry(Preconditions, Bytes, Option<Effect>),
    /// Several entries; and the read set.
    Large(Box<Large>, Vec<u64>),
}
