//! One attempt at a planned write: the stages in their order, up to the verdict.

use super::SettingsWrite;
use super::append::{AwaitVerdict, DependsOn, Growth, Outgoing};
use super::decide::{Attempts, Sent};
use super::shapes::{ShapesSnapshot, linked_shapes_denied};
use super::validate::Validation;
use super::{PlannedWrite, Privilege, Recheck, WriteOptions, Writes};
use crate::admit::FairPermit;
use crate::space::uncommitted::Hold;
use beam_wire::command::{Builder, Command, Fence, Stamp, Verdict};
use beam_wire::fact::GraphPattern;
use beam_wire::message::condition::Receipt;
use beam_wire::settings::RESERVED;
use beam_wire::{CallError, LogIndex, Term, TransactionId, Version};
use bytes::Bytes;
use std::sync::Arc;
use std::time::Duration;

/// How a step of the retry loop has ended.
pub(super) enum StepOutcome {
    /// There is nothing to write at this version.
    Nothing(Version),
    /// The route has noticed a conflict by itself.
    Outdated,
    /// The entry at this version commits, so no view was asked.
    Certain(Version),
    Judged(Sent, Version, Verdict),
    /// The validation has refused the write with an error that is not retryable.
    Refused(CallError),
}

/// A planned write, and what its attempts have learnt.
pub(super) struct PendingWrite<'a> {
    writes: &'a Writes,
    options: WriteOptions<'a>,
    write: PlannedWrite,
    /// Whether the command format has stamps and fences.
    pub has_stamps: bool,
    /// How long the last entry took to be appended and judged.
    pub append_time: Duration,
    /// The shapes that this node takes to be in force.
    shapes_in_force: ShapesSnapshot,
    /// The version of the last entry that was appended for this write. The stages read no older
    /// version.
    last_entry: Version,
    /// False once the clears have proved too large or too slow to be expanded.
    can_expand: bool,
    validation: Validation,
    /// Held from the first validation of a large write, or of one that changes the shapes.
    permit: Option<FairPermit>,
    /// Keeps the parts from being released as abandoned during a long validation.
    _hold: Option<Arc<Hold>>,
}

impl<'a> PendingWrite<'a> {
    pub async fn begin(
        writes: &'a Writes,
        mut write: PlannedWrite,
        options: WriteOptions<'a>,
    ) -> Result<PendingWrite<'a>, CallError> {
        if write.is_bulk() {
            writes.format.check_takes_bulks().await?;
        }
        let (shapes_in_force, has_stamps) = writes.shapes_for(&write, options.deadline).await?;
        // Clearing the settings changes validation, because one setting says whether warnings pass.
        write.changes_shapes |=
            has_stamps && write.clears.contains(&GraphPattern::Named(RESERVED.settings));
        writes.yield_to_large(options.deadline).await;

        let last_entry = Version { epoch: write.epoch, index: LogIndex(0) };
        let validation = Validation::new(options.sender.writer.user.clone());
        Ok(PendingWrite {
            writes,
            options,
            _hold: (!write.parts.is_empty()).then(|| writes.hold(write.id, write.epoch)),
            write,
            has_stamps,
            append_time: Duration::ZERO,
            shapes_in_force,
            last_entry,
            can_expand: true,
            validation,
            permit: None,
        })
    }

    pub fn id(&self) -> TransactionId {
        self.write.id
    }

    /// Call this when the write is finally refused. Parts that this node has appended for it are
    /// released. A client must release its own parts.
    pub fn give_up(&self) {
        if let Some(hold) = &self.write.own_parts {
            hold.release_at_end(true);
        }
    }

    /// Appends the write, after running the stages if it needs any.
    pub async fn attempt(
        &mut self,
        attempts: &Attempts,
        recheck: Option<&mut dyn Recheck>,
    ) -> Result<StepOutcome, CallError> {
        if self.needs_validation() || !self.write.clears.is_empty() || recheck.is_some() {
            return Box::pin(self.through_stages(attempts, recheck)).await;
        }
        let is_blind = self.write.reads.paths.is_empty() && !self.write.is_bulk();
        let depends_on = match is_blind {
            true => DependsOn::Shapes {
                read_index: self.write.reads.index,
                shapes_known_through: self.shapes_in_force.through,
            },
            false => DependsOn::Views,
        };
        self.send(Sent::AsPlanned, self.write.body.clone(), depends_on).await
    }

    /// Whether the write must be validated. A clear adds no shapes, so in a database without
    /// shapes, a copy that replaces all data and settings needs no validation and may have any
    /// size.
    fn needs_validation(&self) -> bool {
        (self.write.has_shape_facts || !self.shapes_in_force.allows_all())
            && !self.options.sender.skips_validation
    }

    async fn through_stages(
        &mut self,
        attempts: &Attempts,
        recheck: Option<&mut dyn Recheck>,
    ) -> Result<StepOutcome, CallError> {
        let writes = self.writes;
        let deadline = self.options.deadline;
        let mut draft = self.write.draft(self.version_to_read(attempts).await?)?;
        let tenant = self.options.sender.writer.user.as_ref();
        let mut is_wide = false;

        let is_expanded = self.can_expand
            && attempts.expands_clears()
            && Box::pin(writes.expand_clears(
                &mut draft,
                self.needs_validation(),
                tenant,
                deadline,
            ))
            .await?;
        self.can_expand = is_expanded;

        if self.needs_validation() {
            let changes = match self.validation.changes(writes, &draft, deadline).await {
                Ok(changes) => changes,
                Err(error) => return refused(error),
            };
            if self.shapes_in_force.has_graph_changed_by(&changes) {
                if self.options.sender.privilege < Privilege::Everything {
                    return refused(linked_shapes_denied());
                }
                self.write.changes_shapes = true;
            }
            is_wide = draft.is_large() || self.write.changes_shapes;
            if is_wide && self.permit.is_none() {
                self.permit = Some(writes.shapes.large_writes.enter(tenant).await);
                if !is_expanded {
                    draft.at = self.version_to_read(attempts).await?;
                }
            }
            match Box::pin(self.validation.run(
                writes,
                &self.write,
                &draft,
                changes,
                &self.shapes_in_force,
                deadline,
            ))
            .await
            {
                Ok(reads) => draft.reads.extend(reads),
                Err(error) => return refused(error),
            }
        }

        if let Some(recheck) = recheck {
            let Some(reads) = recheck.up_to(draft.at).await? else {
                return Ok(StepOutcome::Outdated);
            };
            draft.reads.extend(reads);
            is_wide = true;
        }
        is_wide |= Box::pin(writes.keep_system_graphs(&mut draft, deadline)).await?;

        let sent = match is_wide {
            _ if draft.reads.is_empty() => Sent::AsPlanned,
            true => Sent::WithWideReads,
            false => Sent::WithReads,
        };
        self.send(sent, draft.encode()?, DependsOn::Views).await
    }

    /// The version that the stages read: the newest that this node has heard of, unless an entry of
    /// this write has just confirmed a version.
    async fn version_to_read(&self, attempts: &Attempts) -> Result<Version, CallError> {
        if attempts.is_confirmed() {
            return Ok(self.last_entry);
        }
        let newest = self.writes.newest_in(self.write.epoch, self.options.deadline).await?;
        let at = newest.max(self.shapes_in_force.at).max(self.last_entry);
        if self.write.reads.index <= at.index {
            return Ok(at);
        }
        self.writes
            .versions
            .existing(Version { index: self.write.reads.index, ..at }, self.options.deadline)
            .await
    }

    /// Appends a probe: an entry with the write's id and reads, whose fence never lets it commit.
    /// The probe's verdict shows whether the write has a conflict or is a duplicate.
    pub async fn probe(&mut self) -> Result<StepOutcome, CallError> {
        let PlannedWrite { epoch, id, reads, .. } = &self.write;
        let mut facts = Builder::new();
        // Views judge the read of an idempotency key by a special rule if the entry inserts the
        // key's receipt. So the probe inserts the receipt, too.
        if let Some(receipt) =
            Receipt::inserted_by(&self.write.draft(self.last_entry)?.command.transact)
        {
            facts
                .insert(receipt.map(Term::clone), Some(Receipt::graph()))
                .expect("a decoded fact is valid");
        }
        let probe = facts.build(*epoch, *id, reads.index, reads.paths.clone());
        self.send(Sent::Probe, Command::Transact(probe).encode(), DependsOn::Views).await
    }

    /// Appends an empty priority entry, at which other writers pause, and then checks whether this
    /// write's reads still hold. If views reject that entry, another writer's priority entry has
    /// already caused the pause.
    pub async fn go_first(&mut self) -> Result<StepOutcome, CallError> {
        let Writes { env, shapes, .. } = self.writes;
        let Version { epoch, index } = self.last_entry;
        self.validation.reads_everything = true;
        shapes.begin_to_yield(env.now());

        let id = TransactionId::new(index, env.random_u128());
        let empty = Command::Transact(Builder::new().build(epoch, id, index, Vec::new())).encode();
        let body = self.stamped(Fence { checked_at: index, is_marked: true }, empty);
        let priority_entry =
            Outgoing { epoch, id, body, depends_on: DependsOn::Views, growth: Growth::None };
        self.writes.append(priority_entry, AwaitVerdict::Always, self.options.deadline).await?;
        self.probe().await
    }

    /// Continues after a probe has shown that the route's reads still hold: moves the read index to
    /// the probe, and reads the shapes there.
    pub async fn resume(&mut self) -> Result<(), CallError> {
        self.write.reads.index = self.last_entry.index;
        self.shapes_in_force =
            self.writes.read_shapes(self.last_entry, self.options.deadline).await?;
        Ok(())
    }

    /// Continues after views have rejected the write because of a newer marked transaction: reads
    /// the shapes again, and pauses if another write has asked to go first.
    pub async fn resume_after_fence(&mut self) -> Result<(), CallError> {
        self.write.reads.index = self.last_entry.index;
        self.has_stamps = true;
        self.shapes_in_force = self
            .writes
            .after_fence(&self.shapes_in_force, self.last_entry, self.options.deadline)
            .await?;
        self.writes.yield_to_large(self.options.deadline).await;
        Ok(())
    }

    async fn send(
        &mut self,
        sent: Sent,
        body: Bytes,
        depends_on: DependsOn,
    ) -> Result<StepOutcome, CallError> {
        let fence = match sent {
            Sent::Probe => Fence::NEVER,
            _ => Fence {
                checked_at: self.shapes_in_force.at.index,
                is_marked: self.write.changes_shapes,
            },
        };
        let growth = if sent == Sent::Probe { Growth::None } else { self.write.growth };
        let PlannedWrite { epoch, id, .. } = self.write;
        let entry = Outgoing { epoch, id, body: self.stamped(fence, body), depends_on, growth };
        let began = self.writes.env.now();
        let (version, verdict) =
            self.writes.append(entry, self.options.wait, self.options.deadline).await?;

        self.append_time = self.writes.env.now() - began;
        self.last_entry = version;
        if self.write.settings != SettingsWrite::None {
            self.writes.quota.note_new_settings();
        }
        if verdict.is_none_or(|verdict| verdict == Verdict::Committed) && !fence.is_marked {
            self.writes.shapes.passed(&self.shapes_in_force, version, self.writes.env.now());
            self.writes.sources.fanout.saw_database_at(version);
        }
        Ok(verdict.map_or(StepOutcome::Certain(version), |verdict| {
            StepOutcome::Judged(sent, version, verdict)
        }))
    }

    /// Wraps a body in its envelope and, if the format has stamps, in its stamp. The log sets the
    /// time of the stamp.
    fn stamped(&self, fence: Fence, body: Bytes) -> Bytes {
        let body = self.writes.envelope().put_on(&body);
        if self.has_stamps {
            Stamp::untimed(self.options.sender.writer.clone()).put_with(fence, &body)
        } else {
            body
        }
    }
}

/// Passes on a retryable error of the validation. Any other error becomes a refusal, which is final
/// only once a probe has confirmed it.
fn refused(error: CallError) -> Result<StepOutcome, CallError> {
    if error.is_retryable() { Err(error) } else { Ok(StepOutcome::Refused(error)) }
}
