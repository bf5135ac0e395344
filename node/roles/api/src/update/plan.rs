//! Chooses the version that an update reads, and plans its changes there.

use super::unwritten::end_of_step;
use super::{UpdateContext, Updates, count, invalid_term};
use crate::admit::Admitted;
use crate::write::{PlannedWrite, Privilege, Sender};
use beam_engine::{
    ChangedFacts, Changes, Large, Limits, QueryError, Resources, UnusableValues, Update,
    plan_update_in,
};
use beam_fanout::lookup::Lookups;
use beam_rdf::read::Quad;
use beam_wire::command::{Builder, Bulk};
use beam_wire::env::{Control, Size};
use beam_wire::fact::GraphPattern;
use beam_wire::message::api::Effect;
use beam_wire::message::condition::Condition;
use beam_wire::message::log::BODY_BYTES_MAX;
use beam_wire::message::notice::UnusableGeometries;
use beam_wire::message::request::{ApiModify, UpdateOptions};
use beam_wire::probe::{Bug, is_planted};
use beam_wire::settings::QuerySettings;
use beam_wire::{CallError, Code, Position, TransactionId, Version};
use futures::FutureExt;
use std::pin::pin;
use tokio::time::Instant;

/// The version that an attempt reads.
#[derive(Clone, Copy)]
pub(super) struct Snapshot {
    pub version: Version,
    /// Whether `version` is only a guess of the latest version, and so may be older.
    pub is_guess: bool,
}

impl Snapshot {
    fn certain(version: Version) -> Snapshot {
        Snapshot { version, is_guess: false }
    }
}

/// The source and the limits for planning changes. A planner holds one of the node's query slots.
pub(crate) struct Planner<'a> {
    pub source: Lookups<'a>,
    pub limits: Limits,
    pub _admitted: Admitted<'a>,
}

/// What an update writes; and how many facts that changes, if they are counted.
pub(super) struct Planned {
    pub facts: Facts,
    pub counts: Option<Box<Counts>>,
    pub unusable: Option<UnusableGeometries>,
}

pub(crate) enum Facts {
    None,
    /// One entry of the log.
    Entry(PlannedWrite),
    /// Changes that have clears or need several entries, and the read set.
    Large(Box<Large>, Vec<u64>),
}

/// How many facts some changes affect at the version that was read.
pub(super) struct Counts {
    pub effect: Effect,
    /// The changed facts; none if they are too many to be looked up. They are then counted as they
    /// leave for the log.
    pub changed: Option<ChangedFacts>,
    /// The cleared graphs; none if they are too large to be counted again at a past version.
    pub clears: Option<Vec<GraphPattern>>,
}

impl Updates {
    /// The version at which the update's conditions are read. An update without conditions reads
    /// nothing, so any version will do, unless its changes are counted.
    pub(super) async fn snapshot(
        &self,
        update: &Update,
        request: &ApiModify,
        deadline: Instant,
    ) -> Result<Snapshot, CallError> {
        let since = request.options.condition.as_ref().map(|condition| condition.since);
        let position = match since {
            _ if request.options.counted || update.needs_read() => Position::Latest,
            Some(since) => Position::AtLeast(since),
            None => Position::Recent,
        };
        // A conflict with a condition is final, so it must not come from a wrong guess. A wrong
        // guess would also call other servers twice.
        let may_guess = position == Position::Latest && since.is_none() && !update.calls_out;
        let snapshot = match may_guess.then(|| self.versions.guess_latest()).flatten() {
            Some(version) => Snapshot { version, is_guess: true },
            None => Snapshot::certain(self.versions.resolve_for_update(position, deadline).await?),
        };
        self.check_seen(request, deadline).await?;
        Ok(snapshot)
    }

    /// Fails if a recovery has lost a version that the caller has seen.
    async fn check_seen(&self, request: &ApiModify, deadline: Instant) -> Result<(), CallError> {
        let since = request.options.condition.as_ref().map(|condition| condition.since);
        for least in request.options.at_least.into_iter().chain(since) {
            self.versions.in_current_epoch(least, deadline).await?;
        }
        Ok(())
    }

    /// Plans at a guessed version, while the log is asked for the latest one. Only a small plan
    /// goes ahead without the log's answer. If the guess proves outdated, planning begins again at
    /// once, so the update loses no more than the wait for that answer.
    pub(super) async fn plan_ahead(
        &self,
        update: &Update,
        context: UpdateContext<'_>,
        guess: Version,
    ) -> Result<(Snapshot, Planned), CallError> {
        let mut asking = pin!(self.versions.latest_for_update(context.deadline));
        let mut planning = self.plan(update, context, guess).boxed();
        let latest = tokio::select! { biased;
            latest = &mut asking => latest?,
            planned = &mut planning => {
                if is_planted(Bug::SnapshotUnconfirmed)
                    || planned.as_ref().is_ok_and(Planned::needs_no_confirmation)
                {
                    return Ok((Snapshot { version: guess, is_guess: true }, planned?));
                }
                context.exposure.set_evaluating(false);
                planning = std::future::ready(planned).boxed();
                asking.await?
            }
        };
        if latest == guess {
            return Ok((Snapshot::certain(guess), planning.await?));
        }
        drop(planning);
        context.exposure.set_evaluating(false);
        self.check_seen(context.request, context.deadline).await?;
        Ok((Snapshot::certain(latest), self.plan(update, context, latest).await?))
    }

    /// Plans the update's changes at the version `read`. The update holds a slot only here, and not
    /// while it waits for the log.
    pub(super) async fn plan(
        &self,
        update: &Update,
        context: UpdateContext<'_>,
        read: Version,
    ) -> Result<Planned, CallError> {
        let UpdateContext { request, sender, exposure, deadline, .. } = context;
        let options @ UpdateOptions { counted, condition, .. } = &request.options;
        let Planner { source, limits, _admitted } =
            self.planner(read, options, sender, exposure.control(), deadline).await?;
        exposure.set_evaluating(true);
        let resources = Resources {
            web: context.web.cloned(),
            unusable: options.notices.then(UnusableValues::default),
            ..limits.resources
        };
        let limits = Limits { resources, ..limits };
        let planned_by = limits.deadline.unwrap_or(deadline);
        let takes_bulks = limits.entry_facts_max.is_some();
        let source = Lookups { exposure: Some(exposure), ..source };
        let choices = update.choices(options);
        let views = &self.in_view(request, exposure, &source);
        let plan = |settings: QuerySettings| {
            let planning = plan_update_in(
                Some(views),
                update,
                &source,
                choices.apply(settings, limits.clone()),
                &self.env,
            );
            planning.map(|changes| changes.map_err(refusal)).boxed()
        };
        let planning = match choices.need_settings() {
            true => self.settings.run_with(read, deadline, plan).boxed(),
            false => plan(Default::default()),
        };
        let changes = context.before_writing(&self.env, planned_by, planning).await?;

        let unusable = limits.resources.unusable.as_ref().and_then(UnusableValues::notice);

        let check = || has_no_effect(&changes, &source).boxed();
        if condition.is_none() && context.before_writing(&self.env, planned_by, check()).await? {
            return Ok(Planned { facts: Facts::None, counts: None, unusable });
        }
        let counts =
            if *counted { Box::pin(self.counts(&changes, &source, &limits)).await? } else { None };
        let facts = Facts::of(changes, request.id, condition.as_ref(), read, takes_bulks)?;
        Ok(Planned { facts, counts, unusable })
    }

    /// Waits for a slot in which to plan changes at a version.
    pub(crate) async fn planner(
        &self,
        read: Version,
        UpdateOptions { scope, tenant, .. }: &UpdateOptions,
        sender: &Sender,
        control: &Control,
        deadline: Instant,
    ) -> Result<Planner<'_>, CallError> {
        let takes_bulks = self.writes.format.takes_bulks().await != Some(false);
        let _admitted = self.versions.admit_for(read, tenant.as_ref(), deadline).await?;

        let mut limits = self.sources.limits_under(
            scope,
            tenant.as_ref(),
            control,
            end_of_step(&self.env, deadline),
        )?;
        limits.entry_facts_max = takes_bulks.then_some(self.env.sizes().get(Size::EntryFacts));
        limits.settings.conflicts = self.writes.format.conflicts(read.epoch);
        if sender.privilege == Privilege::Data {
            limits.rights = limits.rights.protecting_settings();
        }
        let source = Lookups {
            memory_bytes_max: limits.memory_bytes_max,
            ..self.sources.at(read, deadline)
        };
        Ok(Planner { source, limits, _admitted })
    }

    /// Counts the facts that the changes affect. Returns none if the cleared graphs take too long
    /// to count.
    async fn counts(
        &self,
        changes: &Changes,
        source: &Lookups<'_>,
        limits: &Limits,
    ) -> Result<Option<Box<Counts>>, CallError> {
        let clears = changes.large.as_ref().map_or(&[][..], |large| &large.planned.clears);
        let Some(cleared) = self.count_cleared(clears, source.at, source.deadline).await else {
            return Ok(None);
        };
        if changes.large.as_ref().is_some_and(|large| !fits_one_entry(large, limits)) {
            return Ok(Some(Box::new(Counts {
                effect: Effect { inserted: 0, deleted: cleared, exact: false },
                changed: None,
                clears: None,
            })));
        }
        let clears =
            (cleared as usize <= self.env.sizes().get(Size::EntryFacts)).then(|| clears.to_vec());
        let changed = ChangedFacts::of(changes, limits)?;
        Ok(Some(Box::new(Counts {
            effect: changed.effect(source, cleared).await?,
            changed: Some(changed),
            clears,
        })))
    }
}

impl Planned {
    /// Whether a plan at an outdated version costs no more than one entry with a conflict.
    fn needs_no_confirmation(&self) -> bool {
        const FEW_FACTS: usize = 1024;
        match &self.facts {
            Facts::None => false,
            Facts::Entry(_) => true,
            // A counted plan needs the confirmed version, because large cleared graphs cannot be
            // counted again after the commit.
            Facts::Large(large, _) => {
                let facts = large.planned.deletes.len() + large.planned.inserts.len();
                self.counts.is_none() && large.maps.is_empty() && facts <= FEW_FACTS
            }
        }
    }
}

impl Facts {
    pub(crate) fn of(
        changes: Changes,
        id: TransactionId,
        condition: Option<&Condition>,
        read: Version,
        takes_bulks: bool,
    ) -> Result<Facts, CallError> {
        if let Some(large) = changes.large {
            return Ok(Facts::Large(Box::new(large), changes.reads));
        }
        let mut builder = Builder::new();
        for Quad { fact, graph } in changes.deletes {
            builder.delete(fact, graph).map_err(invalid_term)?;
        }
        for Quad { fact, graph } in changes.inserts {
            builder.insert(fact, graph).map_err(invalid_term)?;
        }

        // Long terms may need several entries, too, unless they compress well.
        let may_be_large = takes_bulks && builder.bytes() > BODY_BYTES_MAX;
        let spare = may_be_large
            .then(|| builder.clone().build(read.epoch, id, read.index, changes.reads.clone()));
        let transact = Condition::transact(condition, builder, id, read, changes.reads);
        match (PlannedWrite::new(Bulk { transact, clears: Vec::new(), parts: Vec::new() }), spare) {
            (Err(error), Some(whole)) if error.code == Code::TooLarge => {
                Ok(Facts::Large(Box::new(Large::of(&whole)), whole.reads))
            }
            (write, _) => write.map(Facts::Entry),
        }
    }
}

async fn has_no_effect(changes: &Changes, source: &Lookups<'_>) -> Result<bool, CallError> {
    let Some(Large { planned, maps }) = &changes.large else {
        return Ok(changes.deletes.is_empty() && changes.inserts.is_empty());
    };
    let only_clears = maps.is_empty() && planned.deletes.is_empty() && planned.inserts.is_empty();
    Ok(only_clears && count::are_empty(source, &planned.clears).await?)
}

/// Whether the deletes and inserts, without the clears, are few enough for one entry.
fn fits_one_entry(Large { planned, maps }: &Large, limits: &Limits) -> bool {
    maps.is_empty() && Some(planned.deletes.len() + planned.inserts.len()) <= limits.entry_facts_max
}

pub(crate) fn refusal(error: QueryError) -> CallError {
    error.in_update().into()
}
