//! The route of SPARQL updates: it reads a version and plans the changes, and does so again after a
//! conflict.
//!
//! An update does not wait to learn the latest version, which takes a round trip between
//! datacenters. It reads the newest version that this node knows. If its entry is committed,
//! nothing that it has read was changed in between, so the version made no difference. Every other
//! outcome rests on the read alone, and counts only once the log has confirmed the version.
//!
//! All attempts have the same id. An attempt with a conflict changes nothing, so one of them at
//! most is committed, and a caller that lost the answer can send the update again without doing it
//! twice.
//!
//! An update that has nothing to change appends no entry, and its id stays unused. Another api node
//! may have received the same update and still commit it. So the answer says that nothing was
//! appended, and callers that must rule this out can use up the id.

mod count;
mod in_view;
mod large;
mod plan;
mod unwritten;

pub(crate) use plan::{Facts, Planner, refusal};

use crate::settings::Settings;
use crate::source::Sources;
use crate::version::Versions;
use crate::version::resolve::give_up_at;
use crate::write::{
    AwaitVerdict, CommittedWrite, Plan, PlannedWrite, Replan, Route, Sender, WriteOptions, Writes,
};
use beam_engine::{ChangedFacts, Large, Limits, Text, Update, Web};
use beam_fanout::exposure::{Exposure, Origin, Requests};
use beam_quarantine::{in_database, update_text};
use beam_wire::command::Verdict;
use beam_wire::env::Env;
use beam_wire::fact::GraphPattern;
use beam_wire::message::api::{Effect, Outcome};
use beam_wire::message::condition::Condition;
use beam_wire::message::notice::{Omissions, UnusableGeometries};
use beam_wire::message::request::{ApiModify, UpdateOptions, UpdateReply};
use beam_wire::shacl::Violation;
use beam_wire::term::TermError;
use beam_wire::{CallError, Code, LogIndex, Version};
use futures::future::BoxFuture;
use futures::{FutureExt, TryFutureExt};
use plan::{Counts, Snapshot};
use std::sync::Arc;
use tokio::time::Instant;
use unwritten::{before_writing, end_of_step};

/// The request of one update, and what all its attempts need.
#[derive(Clone, Copy)]
struct UpdateContext<'a> {
    request: &'a ApiModify,
    sender: &'a Sender,
    /// An attempt was made in an earlier epoch, which may have committed it.
    has_crossed_epochs: bool,
    /// The access to the web; none unless the update has SERVICE or LOAD.
    web: Option<&'a Arc<dyn Web>>,
    exposure: &'a Exposure,
    deadline: Instant,
}

impl UpdateContext<'_> {
    /// Runs a step that comes before the commit. Its timeout or panic says that nothing was
    /// written, unless an attempt in an earlier epoch may have committed.
    async fn before_writing<T>(
        self,
        env: &Env,
        until: Instant,
        step: BoxFuture<'_, Result<T, CallError>>,
    ) -> Result<T, CallError> {
        if self.has_crossed_epochs { step.await } else { before_writing(env, until, step).await }
    }
}

/// Runs the updates of one database. An update reads like a query, and commits like a transaction.
pub(crate) struct Updates {
    pub env: Env,
    pub versions: Arc<Versions>,
    pub sources: Arc<Sources>,
    pub requests: Arc<Requests>,
    pub writes: Arc<Writes>,
    pub settings: Arc<Settings>,
}

impl Updates {
    /// Runs an update, and commits its changes if it has any. With the option `counted`, the reply
    /// also says how many facts have changed, which takes a few look-ups.
    pub(super) async fn update(
        &self,
        request: &ApiModify,
        sender: &Sender,
        origin: Origin,
    ) -> Result<(UpdateReply, Omissions), CallError> {
        let deadline = origin.deadline;
        let exposure = &*self.expose(request, origin).await?;
        let context = UpdateContext {
            request,
            sender,
            has_crossed_epochs: false,
            web: None,
            exposure,
            deadline,
        };

        let changed = self.contained(exposure, self.change(context).boxed()).await;
        changed.map_err(|error| match Violation::of(&error) {
            Some(violation) if request.options.scope.read.is_some() => violation.restrict().into(),
            _ => error,
        })
    }

    /// Registers a request, so that the nodes which it reaches are tracked. Fails if its text is
    /// quarantined.
    pub(crate) async fn expose(
        &self,
        request: &ApiModify,
        origin: Origin,
    ) -> Result<Arc<Exposure>, CallError> {
        self.requests
            .expose(origin, in_database(update_text(request), self.sources.database.id))
            .await
    }

    /// Runs the work of a request so that the quarantine suspects its text if the node crashes
    /// meanwhile.
    pub(crate) async fn contained<T>(
        &self,
        exposure: &Exposure,
        working: BoxFuture<'_, Result<T, CallError>>,
    ) -> Result<T, CallError> {
        let work = self.requests.work(exposure);
        match work.polling(working).await {
            Ok(outcome) => {
                work.completed();
                self.requests.completed(exposure);
                Ok(outcome)
            }
            Err(error) if Violation::of(&error).is_some() => Err(error),
            Err(error) => Err(exposure.failed(error).await),
        }
    }

    /// Parses an update. Also returns its access to other servers if it has SERVICE or LOAD.
    pub(crate) async fn parse(
        &self,
        request: &ApiModify,
        exposure: &Exposure,
        deadline: Instant,
    ) -> Result<(Update, Option<Arc<dyn Web>>), CallError> {
        let UpdateOptions { scope, tenant, federates, .. } = &request.options;
        exposure.set_evaluating(true);
        let text = Text::of_update(&request.sparql, &request.options);
        let limits = self.sources.limits_of(scope, tenant.as_ref(), exposure, deadline)?;
        let parsed_by = end_of_step(&self.env, deadline);
        let limits = Limits { deadline: Some(parsed_by), ..limits };
        let update = before_writing(
            &self.env,
            parsed_by,
            text.update(&limits, &self.env).err_into().boxed(),
        )
        .await?;
        exposure.set_evaluating(false);
        if request.options.checks_bindings {
            beam_engine::check_used(&request.options.bindings, &request.sparql)?;
        }
        if !update.calls_out {
            return Ok((update, None));
        }

        // Wait for backpressure first. An update that is held back must not keep a permit from the
        // queries that call other servers.
        self.versions.hold_back(deadline).await?;
        let web =
            Box::pin(self.sources.web_access.enter(*federates, tenant.as_ref(), deadline)).await?;
        Ok((update, Some(web)))
    }

    async fn change(
        &self,
        context: UpdateContext<'_>,
    ) -> Result<(UpdateReply, Omissions), CallError> {
        let UpdateContext { request, sender, exposure, deadline, .. } = context;
        let UpdateOptions { counted, condition, .. } = &request.options;
        let (update, web) = self.parse(request, exposure, deadline).await?;

        // A conflict with a condition is for the caller to resolve.
        let replan = if condition.is_some() { Replan::Never } else { Replan::UntilDeadline };
        let write_options =
            WriteOptions { sender, wait: AwaitVerdict::always_if(*counted), replan, deadline };
        let mut route = Updating {
            updates: self,
            update: &update,
            context: UpdateContext { web: web.as_ref(), ..context },
            guess: None,
            counts: None,
            unusable: None,
        };
        let written = self.writes.commit(&mut route, write_options).await?;

        let effect = if *counted { Box::pin(route.effect(&written)).await } else { None };
        let outcome = Outcome { version: written.version, attempts: written.plans };
        let omissions = omissions(route.unusable, web.as_ref(), &request.options);
        Ok((UpdateReply { outcome, effect, kept_in: None }, omissions))
    }

    /// Counts the facts that the update has changed by its commit at `committed`, by planning it
    /// again at the version before. Returns none if they can no longer be counted.
    async fn effect_at(
        &self,
        update: &Update,
        context: UpdateContext<'_>,
        committed: Version,
    ) -> Option<Effect> {
        let before = Version { index: LogIndex(committed.index.0.checked_sub(1)?), ..committed };
        let planned = self.plan(update, context, before).await;
        context.exposure.set_evaluating(false);
        match planned {
            Ok(planned) => {
                let Counts { changed, clears, .. } = *planned.counts?;
                self.recount(&changed?, &clears?, committed, context.deadline)
                    .await
                    .filter(|effect| effect.exact)
            }
            Err(error) => {
                tracing::debug!(
                    "the changes of the update at {committed} are not counted: {error}"
                );
                None
            }
        }
    }

    /// Counts how many of `changed` and of the facts of `clears` the commit at `committed` has
    /// really changed. The caller must know that these are the committed changes. Returns none if
    /// they cannot be counted.
    async fn recount(
        &self,
        changed: &ChangedFacts,
        clears: &[GraphPattern],
        committed: Version,
        deadline: Instant,
    ) -> Option<Effect> {
        let before = Version { index: LogIndex(committed.index.0.checked_sub(1)?), ..committed };
        let source = self.sources.at(before, give_up_at(self.env.now(), deadline));
        let effect = match count::recount_cleared(&source, clears).await {
            Ok(cleared) => changed.effect(&source, cleared?).await,
            Err(error) => Err(error.into()),
        };
        effect
            .inspect_err(|error| {
                tracing::debug!("the changes at {committed} are not counted: {error}")
            })
            .ok()
    }
}

/// One update on its way through the pipeline.
struct Updating<'a> {
    updates: &'a Updates,
    update: &'a Update,
    context: UpdateContext<'a>,
    /// The version that the last plan has read, if that version was a guess, or if the plan has
    /// clears or parts. Later writes may then change the counts.
    guess: Option<Version>,
    counts: Option<Box<Counts>>,
    /// The unusable geometries that the last plan has skipped.
    unusable: Option<UnusableGeometries>,
}

impl Route for Updating<'_> {
    fn plan(&mut self) -> BoxFuture<'_, Result<Plan, CallError>> {
        Box::pin(async move {
            let Updating { updates, update, context, .. } = *self;
            let snapshot = updates.snapshot(update, context.request, context.deadline).await?;
            let (Snapshot { version: read, is_guess }, planned) = match snapshot.is_guess {
                true => Box::pin(updates.plan_ahead(update, context, snapshot.version)).await?,
                false => (snapshot, updates.plan(update, context, snapshot.version).await?),
            };
            context.exposure.set_evaluating(false);

            self.guess = (is_guess || matches!(planned.facts, Facts::Large(..))).then_some(read);
            self.counts = planned.counts;
            self.unusable = planned.unusable;
            Ok(match planned.facts {
                Facts::None => Plan::Nothing(read),
                Facts::Entry(write) => Plan::Write(write),
                Facts::Large(large, reads) => {
                    Plan::Write(Box::pin(self.stage(*large, read, reads)).await?)
                }
            })
        })
    }

    fn cross_epochs(&mut self) -> bool {
        self.context.has_crossed_epochs = true;
        true
    }
}

impl Updating<'_> {
    /// Appends the facts that do not fit into the last entry as parts, and returns the write that
    /// commits them.
    async fn stage(
        &mut self,
        mut large: Large,
        read: Version,
        reads: Vec<u64>,
    ) -> Result<PlannedWrite, CallError> {
        let UpdateContext { request, deadline, .. } = self.context;
        let env = &self.updates.env;
        let clears = std::mem::take(&mut large.planned.clears);
        let collecting = self.updates.collect(request.id, read, large, deadline).boxed();
        let collected =
            self.context.before_writing(env, end_of_step(env, deadline), collecting).await?;

        if let Some(Counts { effect, changed: None, .. }) = self.counts.as_deref_mut() {
            effect.inserted += collected.inserts;
            effect.deleted += collected.deletes;
            effect.exact = collected.inserts + collected.deletes == 0;
        }
        let condition = request.options.condition.as_ref();
        collected.into_write(clears, |facts| {
            Condition::transact(condition, facts, request.id, read, reads)
        })
    }

    /// How many facts the update has changed; none if that is unknown.
    async fn effect(&self, written: &CommittedWrite) -> Option<Effect> {
        if written.plans == 0 {
            return Some(Effect { inserted: 0, deleted: 0, exact: true });
        }
        let Counts { effect, changed, clears } = self.counts.as_deref()?;
        let is_duplicate = matches!(written.verdict, Some(Verdict::Duplicate { .. }));
        let may_have_missed_writes =
            self.guess.is_some_and(|guess| guess.index.next() < written.version.index);
        match (changed, clears) {
            // The plan may have read the update's own first copy.
            (Some(_), _) if is_duplicate => {
                self.updates.effect_at(self.update, self.context, written.version).await
            }
            (None, _) if is_duplicate => None,
            // The look-ups for the counts are in no read set.
            (Some(changed), Some(clears)) if may_have_missed_writes => {
                self.updates.recount(changed, clears, written.version, self.context.deadline).await
            }
            _ => Some(*effect),
        }
    }
}

/// What the update has left out, for its reply: unusable geometries, and ignored keys of loaded
/// documents.
pub(crate) fn omissions(
    unusable: Option<UnusableGeometries>,
    web: Option<&Arc<dyn Web>>,
    options: &UpdateOptions,
) -> Omissions {
    let ignored_keys = match web {
        Some(web) if options.reports_keys => web.ignored_keys(),
        _ => Vec::new(),
    };
    Omissions { unusable, ignored_keys }
}

fn invalid_term(error: TermError) -> CallError {
    CallError::never(Code::Invalid, error.to_string())
}
