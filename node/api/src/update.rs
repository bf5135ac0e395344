//! Everything that a SPARQL update does: read, plan, commit; and again after a conflict.
//!
//! It does not wait to learn the latest version, which takes a round trip between datacenters. It reads the newest one that this node
//! knows. If its entry is committed, nothing that it has read was changed in between, so the version made no difference. Every other
//! outcome rests on the read alone, and counts only once the log has confirmed the version.
//!
//! All attempts have the same id. An attempt with a conflict changes nothing, so one of them at most is committed, and a caller that
//! lost the answer can send the update again without doing it twice.
//!
//! An update that has nothing to change appends no entry, and its id stays unused. Another api node may have received the same update and
//! still commit it. So the answer says that nothing was appended, and callers that must rule this out can use up the id.

use crate::settings::{Settings, SettingsWrite};
use crate::source::Sources;
use crate::transact::{Preconditions, Sender, Transactions, judge, too_large};
use crate::unwritten::{before_writing, end_of_step};
use crate::version::Versions;
use crate::version::resolve::reason_by;
use beam_engine::{ChangedFacts, Large, Limits, QueryError, Text, Update, Web, plan_update};
use beam_fanout::exposure::{Exposure, Origin, Requests};
use beam_fanout::lookup::Lookups;
use beam_quarantine::request_text;
use beam_rdf::read::Quad;
use beam_wire::command::{Builder, Verdict, Writer};
use beam_wire::env::{Env, Size};
use beam_wire::message::api::{CountedOutcome, Effect, Outcome};
use beam_wire::message::condition::Condition;
use beam_wire::message::log::BODY_BYTES_MAX;
use beam_wire::message::options::ApiUpdateWith;
use beam_wire::probe::{Bug, is_planted};
use beam_wire::resilience::Backoff;
use beam_wire::shacl::Violation;
use beam_wire::term::TermError;
use beam_wire::{CallError, Code, LogIndex, Position, Version};
use bytes::Bytes;
use futures::future::BoxFuture;
use futures::{FutureExt, TryFutureExt};
use std::pin::pin;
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
    /// An attempt was made in an earlier epoch, which may have committed it.
    has_crossed_epochs: bool,
    /// None unless it has SERVICE or LOAD.
    web: Option<&'a Arc<dyn Web>>,
    exposure: &'a Exposure,
    deadline: Instant,
}

impl Asked<'_> {
    /// Runs a step that comes before the commit. Its errors say so, unless an earlier attempt may have committed.
    async fn before_writing<T>(
        self,
        env: &Env,
        until: Instant,
        step: BoxFuture<'_, Result<T, CallError>>,
    ) -> Result<T, CallError> {
        if self.has_crossed_epochs { step.await } else { before_writing(env, until, step).await }
    }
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
        let text = request_text(&request.update.sparql, &request.scope, &request.options);
        let exposure = &*self.requests.expose(origin, text).await?;
        let may_write_settings = *is_admin && !request.options.protects_settings;
        let work = self.requests.work(exposure);
        match work
            .polling(Box::pin(self.change(Asked {
                request,
                writer,
                may_write_settings,
                has_crossed_epochs: false,
                web: None,
                exposure,
                deadline,
            })))
            .await
        {
            Ok(outcome) => {
                work.completed();
                self.requests.completed(exposure);
                Ok(outcome)
            }
            Err(error) => match Violation::of(&error).filter(|_| request.scope.read.is_some()) {
                Some(violation) => Err(violation.restrict().into()),
                None => Err(exposure.failed(error).await),
            },
        }
    }

    async fn change(&self, asked: Asked<'_>) -> Result<CountedOutcome, CallError> {
        let Asked {
            request: ApiUpdateWith { update: request, counted, scope, condition, .. }, exposure, deadline, ..
        } = asked;
        exposure.set_evaluating(true);
        let text = Text { sparql: &request.sparql, base: request.base_iri.as_deref(), dataset: scope.dataset.as_ref() };
        let limits = self.sources.limits_of(scope, exposure, deadline)?;
        let parsed_by = end_of_step(&self.env, deadline);
        let limits = Limits { deadline: Some(parsed_by), ..limits };
        let update = before_writing(&self.env, parsed_by, text.update(&limits, &self.env).err_into().boxed()).await?;
        exposure.set_evaluating(false);
        let web = match update.calls_out {
            true => Some(Box::pin(self.sources.outside.enter(asked.request.options.federates, deadline)).await?),
            false => None,
        };
        let mut asked = Asked { web: web.as_ref(), ..asked };
        self.versions.hold_back().await?;
        let mut pause = AFTER_CONFLICT;
        for attempts in 1.. {
            let snapshot = self.snapshot(&update, asked.request, deadline).await?;
            match self.attempt(&update, asked, snapshot).await {
                Ok(Attempted::Committed(version, effect)) => {
                    return Ok(CountedOutcome { outcome: Outcome { version, attempts }, effect });
                }
                Ok(Attempted::Unchanged(version)) => {
                    let nothing = Effect { inserted: 0, deleted: 0, exact: true };
                    let outcome = Outcome { version, attempts: 0 };
                    return Ok(CountedOutcome { outcome, effect: counted.then_some(nothing) });
                }
                // A new epoch began meanwhile. What the update has read must be read again, as after a conflict.
                Err(error) if error.code == Code::WrongEpoch && attempts == 1 => {
                    tracing::info!("retrying an update in the new epoch: {error}");
                    asked.has_crossed_epochs = true;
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
    async fn snapshot(
        &self,
        update: &Update,
        request: &ApiUpdateWith,
        deadline: Instant,
    ) -> Result<Snapshot, CallError> {
        let since = request.condition.as_ref().map(|condition| condition.since);
        let position = match since {
            _ if request.counted || update.needs_read() => Position::Latest,
            Some(since) => Position::AtLeast(since),
            None => Position::Recent,
        };
        // A conflict with a condition is final, so it must not come from a wrong guess. Other servers would be called twice for one.
        let may_guess = position == Position::Latest && since.is_none() && !update.calls_out;
        let snapshot = match may_guess.then(|| self.versions.guess_latest()).flatten() {
            Some(version) => Snapshot { version, is_guess: true },
            None => Snapshot::certain(self.versions.resolve(position, deadline).await?),
        };
        self.check_seen(request, deadline).await?;
        Ok(snapshot)
    }

    /// Fails if a recovery has lost a version that the caller has seen.
    async fn check_seen(&self, request: &ApiUpdateWith, deadline: Instant) -> Result<(), CallError> {
        let since = request.condition.as_ref().map(|condition| condition.since);
        for least in request.update.at_least.into_iter().chain(since) {
            self.versions.current(least, deadline).await?;
        }
        Ok(())
    }

    async fn attempt(&self, update: &Update, asked: Asked<'_>, snapshot: Snapshot) -> Result<Attempted, CallError> {
        let Asked { request, writer, exposure, deadline, .. } = asked;
        let counted = request.counted;
        let (Snapshot { version: read, is_guess }, planned) = match snapshot.is_guess {
            true => Box::pin(self.plan_ahead(update, asked, snapshot.version)).await?,
            false => (snapshot, self.plan(update, asked, snapshot.version).await?),
        };
        exposure.set_evaluating(false);
        match planned {
            Planned::Nothing => Ok(Attempted::Unchanged(read)),
            Planned::Entry(preconditions, body, counts) => {
                let (at, verdict) = self.transactions.commit(preconditions, body, writer, counted, deadline).await?;
                let version = verdict.map_or(Ok(at), |verdict| judge(at, verdict))?;
                let is_duplicate = matches!(verdict, Some(Verdict::Duplicate { .. }));
                let may_have_missed_writes = is_guess && read.index.next() < version.index;
                let effect = match counts {
                    // It may have read its own first copy.
                    Some(_) if is_duplicate => Box::pin(self.effect_at(update, asked, version)).await,
                    // The look-ups for the counts are in no read set.
                    Some(counts) if may_have_missed_writes => Box::pin(self.recount(&counts, version, deadline)).await,
                    counts => counts.map(|counts| counts.effect),
                };
                Ok(Attempted::Committed(version, effect))
            }
            Planned::Large(large, reads) => {
                let staging = self.transactions.stage(request, read, *large, reads, deadline).boxed();
                let staged = asked.before_writing(&self.env, end_of_step(&self.env, deadline), staging).await?;
                let (version, effect) = self.transactions.commit_staged(staged, writer, deadline).await?;
                Ok(Attempted::Committed(version, effect))
            }
        }
    }

    /// Plans at a guess, while the log is asked for the latest version. Only the plan of one entry goes ahead without the answer. If the
    /// guess proves outdated, planning begins again at once, so it has lost no more than the wait for that answer.
    async fn plan_ahead(
        &self,
        update: &Update,
        asked: Asked<'_>,
        guess: Version,
    ) -> Result<(Snapshot, Planned), CallError> {
        let mut asking = pin!(self.versions.tail(asked.deadline));
        let mut planning = self.plan(update, asked, guess).boxed();
        let latest = tokio::select! { biased;
            latest = &mut asking => latest?,
            planned = &mut planning => {
                if matches!(planned, Ok(Planned::Entry(..))) || is_planted(Bug::SnapshotUnconfirmed) {
                    return Ok((Snapshot { version: guess, is_guess: true }, planned?));
                }
                asked.exposure.set_evaluating(false);
                planning = std::future::ready(planned).boxed();
                asking.await?
            }
        };
        if latest == guess {
            return Ok((Snapshot::certain(guess), planning.await?));
        }
        drop(planning);
        asked.exposure.set_evaluating(false);
        self.check_seen(asked.request, asked.deadline).await?;
        Ok((Snapshot::certain(latest), self.plan(update, asked, latest).await?))
    }

    /// How many facts the update has changed when it was committed at a version. None if they can't be counted any more.
    async fn effect_at(&self, update: &Update, asked: Asked<'_>, committed: Version) -> Option<Effect> {
        let before = Version { index: LogIndex(committed.index.0.checked_sub(1)?), ..committed };
        let planned = self.plan(update, asked, before).await;
        asked.exposure.set_evaluating(false);
        match planned {
            Ok(Planned::Entry(_, _, counts)) => counts.map(|counts| counts.effect),
            Ok(Planned::Nothing | Planned::Large(..)) => None,
            Err(error) => {
                tracing::debug!("the changes of the update at {committed} are not counted: {error}");
                None
            }
        }
    }

    /// The same for changes that are known to be the committed ones.
    async fn recount(&self, counts: &Counts, committed: Version, deadline: Instant) -> Option<Effect> {
        let before = Version { index: LogIndex(committed.index.0.checked_sub(1)?), ..committed };
        let source = self.sources.at(before, reason_by(self.env.now(), deadline));
        let effect = counts.changed.effect(&source).await;
        effect.inspect_err(|error| tracing::debug!("the changes at {committed} are not counted: {error}")).ok()
    }

    /// What makes the update's changes at a version. The update holds a slot only here, and not while it waits for the log.
    async fn plan(&self, update: &Update, asked: Asked<'_>, read: Version) -> Result<Planned, CallError> {
        let Asked { request, may_write_settings, exposure, deadline, .. } = asked;
        let ApiUpdateWith { counted, scope, options, condition, .. } = request;
        let update_id = request.update.id;
        let takes_bulks = self.transactions.format.takes_bulks().await != Some(false);
        let entry_facts_max = takes_bulks.then_some(self.env.sizes().get(Size::EntryFacts));
        let _admitted = self.versions.admit_for(read, options.tenant.as_ref(), deadline).await?;
        exposure.set_evaluating(true);
        let mut limits =
            Limits { entry_facts_max, web: asked.web.cloned(), ..self.sources.limits_of(scope, exposure, deadline)? };
        let planned_by = end_of_step(&self.env, deadline);
        limits.deadline = Some(planned_by);
        if !may_write_settings {
            limits.rights = limits.rights.protecting_settings();
        }
        let memory_bytes_max = limits.memory_bytes_max;
        let source = Lookups { memory_bytes_max, exposure: Some(exposure), ..self.sources.at(read, deadline) };
        let choices = update.choices(options.union_default_graph, options.infer);
        let plan = |settings| {
            let planning = plan_update(update, &source, choices.apply(settings, limits.clone()), &self.env);
            planning.map(|changes| changes.map_err(refusal)).boxed()
        };
        let planning = match choices.need_settings() {
            true => self.settings.run_with(read, deadline, plan).boxed(),
            false => plan(Default::default()),
        };
        let changes = asked.before_writing(&self.env, planned_by, planning).await?;
        if let Some(large) = changes.large {
            return Ok(Planned::Large(Box::new(large), changes.reads));
        }
        if changes.deletes.is_empty() && changes.inserts.is_empty() && condition.is_none() {
            return Ok(Planned::Nothing);
        }
        let counts = match counted {
            true => {
                let changed = ChangedFacts::of(&changes, &limits)?;
                Some(Box::new(Counts { effect: changed.effect(&source).await?, changed }))
            }
            false => None,
        };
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
            (Ok(body), _) => Ok(Planned::Entry(preconditions, body, counts)),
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

/// The version that an attempt reads.
#[derive(Clone, Copy)]
struct Snapshot {
    version: Version,
    /// It stands for the latest version, and may be older.
    is_guess: bool,
}

impl Snapshot {
    fn certain(version: Version) -> Snapshot {
        Snapshot { version, is_guess: false }
    }
}

/// How an attempt has succeeded.
enum Attempted {
    /// There was nothing to change at this version.
    Unchanged(Version),
    /// The version of the change, and how many facts it has changed if that is counted.
    Committed(Version, Option<Effect>),
}

/// What an update writes.
enum Planned {
    Nothing,
    /// One entry of the log; and how many facts it changes, if that is counted.
    Entry(Preconditions, Bytes, Option<Box<Counts>>),
    /// Several entries; and the read set.
    Large(Box<Large>, Vec<u64>),
}

/// How many facts some changes affect at the version that was read.
struct Counts {
    effect: Effect,
    changed: ChangedFacts,
}
