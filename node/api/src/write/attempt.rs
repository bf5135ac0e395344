//! One attempt at a planned write: the stages in their order, up to the verdict.

use super::SettingsWrite;
use super::append::{AwaitVerdict, DependsOn, Growth, Outgoing};
use super::decide::{Attempts, Sent};
use super::shapes::{ShapesSnapshot, linked_shapes_denied};
use super::validate::Validation;
use super::{Order, PlannedWrite, Privilege, Recheck, Writes};
use crate::admit::Turn;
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
pub(super) enum Ended {
    /// There is nothing to write at this version.
    Nothing(Version),
    /// The route has noticed a conflict by itself.
    Outdated,
    /// The entry at this version commits, so no view was asked.
    Certain(Version),
    Judged(Sent, Version, Verdict),
    /// The validation has failed.
    Refused(CallError),
}

/// A planned write, and what its attempts have learnt.
pub(super) struct Underway<'a> {
    writes: &'a Writes,
    order: Order<'a>,
    write: PlannedWrite,
    /// Whether the command format has stamps and fences.
    pub has_stamps: bool,
    /// How long the last entry took to be appended and judged.
    pub append_time: Duration,
    /// The shapes in force.
    known: ShapesSnapshot,
    /// The version of the write's last entry. The stages read no older one.
    last_entry: Version,
    /// False once the clears have proved too large or too slow to be expanded.
    can_expand: bool,
    validation: Validation,
    turn: Option<Turn>,
    /// A validation may take so long that the parts would count as abandoned.
    _hold: Option<Arc<Hold>>,
}

impl<'a> Underway<'a> {
    pub async fn begin(
        writes: &'a Writes,
        mut write: PlannedWrite,
        order: Order<'a>,
    ) -> Result<Underway<'a>, CallError> {
        if write.is_bulk() {
            writes.format.check_takes_bulks().await?;
        }
        let (known, has_stamps) = writes.shapes_for(&write, order.deadline).await?;
        // One of the settings says whether warnings pass.
        write.changes_shapes |=
            has_stamps && write.clears.contains(&GraphPattern::Named(RESERVED.settings));
        writes.yield_to_large(order.deadline).await;

        let last_entry = Version { epoch: write.epoch, index: LogIndex(0) };
        let validation = Validation::new(order.sender.writer.user.clone());
        Ok(Underway {
            writes,
            order,
            _hold: (!write.parts.is_empty()).then(|| writes.hold(write.id, write.epoch)),
            write,
            has_stamps,
            append_time: Duration::ZERO,
            known,
            last_entry,
            can_expand: true,
            validation,
            turn: None,
        })
    }

    pub fn id(&self) -> TransactionId {
        self.write.id
    }

    /// The write is refused for good. Parts that this node has made for it are released, and those
    /// of a client are the client's.
    pub fn give_up(&self) {
        self.write.own_parts.iter().for_each(|hold| hold.release_at_end(true));
    }

    /// Appends the write.
    pub async fn attempt(
        &mut self,
        attempts: &Attempts,
        recheck: Option<&mut dyn Recheck>,
    ) -> Result<Ended, CallError> {
        if self.needs_validation() || !self.write.clears.is_empty() || recheck.is_some() {
            return Box::pin(self.through_stages(attempts, recheck)).await;
        }
        let is_blind = self.write.reads.paths.is_empty() && !self.write.is_bulk();
        let depends_on = match is_blind {
            true => DependsOn::Shapes {
                read_index: self.write.reads.index,
                shapes_known_through: self.known.through,
            },
            false => DependsOn::Views,
        };
        self.send(Sent::AsPlanned, self.write.body.clone(), depends_on).await
    }

    /// A clear adds no shapes. So without shapes, a copy that replaces a database and its settings
    /// may have any size.
    fn needs_validation(&self) -> bool {
        (self.write.has_shape_facts || !self.known.allows_all())
            && !self.order.sender.skips_validation
    }

    async fn through_stages(
        &mut self,
        attempts: &Attempts,
        recheck: Option<&mut dyn Recheck>,
    ) -> Result<Ended, CallError> {
        let writes = self.writes;
        let deadline = self.order.deadline;
        let mut draft = self.write.draft(self.version_to_read(attempts).await?)?;
        let tenant = self.order.sender.writer.user.as_ref();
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
            if self.known.has_graph_changed_by(&changes) {
                if self.order.sender.privilege < Privilege::Everything {
                    return refused(linked_shapes_denied());
                }
                self.write.changes_shapes = true;
            }
            is_wide = draft.is_large() || self.write.changes_shapes;
            if is_wide && self.turn.is_none() {
                self.turn = Some(writes.shapes.turns.enter(tenant).await);
                if !is_expanded {
                    draft.at = self.version_to_read(attempts).await?;
                }
            }
            match Box::pin(self.validation.run(
                writes,
                &self.write,
                &draft,
                changes,
                &self.known,
                deadline,
            ))
            .await
            {
                Ok(reads) => draft.reads.extend(reads),
                Err(error) => return refused(error),
            }
        }

        if let Some(recheck) = recheck {
            let Some(reads) = recheck.up_to(draft.at).await? else { return Ok(Ended::Outdated) };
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

    /// The newest version that this node has heard of, unless an entry of this write has just
    /// confirmed one.
    async fn version_to_read(&self, attempts: &Attempts) -> Result<Version, CallError> {
        if attempts.is_confirmed() {
            return Ok(self.last_entry);
        }
        let newest = self.writes.newest_in(self.write.epoch, self.order.deadline).await?;
        let at = newest.max(self.known.at).max(self.last_entry);
        if self.write.reads.index <= at.index {
            return Ok(at);
        }
        self.writes
            .versions
            .existing(Version { index: self.write.reads.index, ..at }, self.order.deadline)
            .await
    }

    /// Appends an entry that cannot commit. Its verdict shows whether anything else stands against
    /// the write.
    pub async fn probe(&mut self) -> Result<Ended, CallError> {
        let PlannedWrite { epoch, id, reads, .. } = &self.write;
        let mut facts = Builder::new();
        // Views judge the read of a key by a rule of its own if the entry has its receipt.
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
    pub async fn go_first(&mut self) -> Result<Ended, CallError> {
        let Writes { env, shapes, .. } = self.writes;
        let Version { epoch, index } = self.last_entry;
        self.validation.reads_everything = true;
        shapes.begin_to_yield(env.now());

        let id = TransactionId::new(index, env.random_u128());
        let empty = Command::Transact(Builder::new().build(epoch, id, index, Vec::new())).encode();
        let body = self.stamped(Fence { checked_at: index, is_marked: true }, empty);
        let priority_entry =
            Outgoing { epoch, id, body, depends_on: DependsOn::Views, growth: Growth::None };
        self.writes.append(priority_entry, AwaitVerdict::Always, self.order.deadline).await?;
        self.probe().await
    }

    /// Goes on from a probe, up to which the reads of the route have held.
    pub async fn resume(&mut self) -> Result<(), CallError> {
        self.write.reads.index = self.last_entry.index;
        self.known = self.writes.read_shapes(self.last_entry, self.order.deadline).await?;
        Ok(())
    }

    /// Goes on from an entry that a marked transaction has fenced off.
    pub async fn resume_after_fence(&mut self) -> Result<(), CallError> {
        self.write.reads.index = self.last_entry.index;
        self.has_stamps = true;
        self.known =
            self.writes.after_fence(&self.known, self.last_entry, self.order.deadline).await?;
        self.writes.yield_to_large(self.order.deadline).await;
        Ok(())
    }

    async fn send(
        &mut self,
        sent: Sent,
        body: Bytes,
        depends_on: DependsOn,
    ) -> Result<Ended, CallError> {
        let fence = match sent {
            Sent::Probe => Fence::NEVER,
            _ => Fence { checked_at: self.known.at.index, is_marked: self.write.changes_shapes },
        };
        let growth = if sent == Sent::Probe { Growth::None } else { self.write.growth };
        let PlannedWrite { epoch, id, .. } = self.write;
        let entry = Outgoing { epoch, id, body: self.stamped(fence, body), depends_on, growth };
        let began = self.writes.env.now();
        let (version, verdict) =
            self.writes.append(entry, self.order.wait, self.order.deadline).await?;

        self.append_time = self.writes.env.now() - began;
        self.last_entry = version;
        if self.write.settings != SettingsWrite::None {
            self.writes.quota.note_new_settings();
        }
        if verdict.is_none_or(|verdict| verdict == Verdict::Committed) && !fence.is_marked {
            self.writes.shapes.passed(&self.known, version, self.writes.env.now());
            self.writes.sources.fanout.saw_database_at(version);
        }
        Ok(verdict.map_or(Ended::Certain(version), |verdict| Ended::Judged(sent, version, verdict)))
    }

    /// A body with its envelope and its stamp. The log sets the time of the stamp.
    fn stamped(&self, fence: Fence, body: Bytes) -> Bytes {
        let body = self.writes.envelope().put_on(&body);
        if self.has_stamps {
            Stamp::untimed(self.order.sender.writer.clone()).put_with(fence, &body)
        } else {
            body
        }
    }
}

/// A permanent error of the validation counts only after a probe.
fn refused(error: CallError) -> Result<Ended, CallError> {
    if error.is_retryable() { Err(error) } else { Ok(Ended::Refused(error)) }
}
