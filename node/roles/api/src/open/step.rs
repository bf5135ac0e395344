//! The steps that write: SPARQL updates, and edits.
//!
//! The changes wait in a [`Draft`]. Inserts that outgrow it go ahead into the log as parts, which
//! change nothing without their commit. Later steps cannot see these parts, so the transaction can
//! then only insert more.
//!
//! Small steps are also kept as they came, so that a commit can plan them again after a conflict.

use super::Transaction;
use crate::update::{Planner, omissions, refusal};
use crate::write::{Collected, Parts, Sender};
use beam_engine::UnusableValues;
use beam_engine::{Draft, DraftInput, Held, Memory, edit_reads};
use beam_fanout::exposure::Origin;
use beam_fanout::lookup::Lookups;
use beam_wire::command::JOINED_BYTES_MAX;
use beam_wire::fact::GraphPattern;
use beam_wire::message::notice::Omissions;
use beam_wire::message::open::{ApiStep, Edit, StepReply, not_open};
use beam_wire::message::request::{ApiModify, UpdateOptions};
use beam_wire::quic::Handle;
use beam_wire::shacl::Violation;
use beam_wire::{CallError, Code, Position, Version, codec};
use futures::FutureExt;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

/// If the steps of a transaction are larger in all, they are not kept for a replay.
const REPLAY_BYTES_MAX: usize = 4 << 20;
/// The memory of a step in the [`ReplayLog`], apart from its text or its edits.
const STEP_BYTES: usize = 1024;

/// Where the changes of a step come from.
pub(super) enum Input<'a> {
    Update(String),
    /// The edits that the client streams in this call.
    Edits(&'a mut Handle<ApiStep>),
}

/// What the steps of a transaction have done so far.
#[derive(Default)]
pub(super) struct Progress {
    /// The version that all steps read; none before the first read.
    pub read: Option<Version>,
    pub draft: Draft,
    pub sent_ahead: Option<SentAhead>,
    /// The writer for whom the changes are committed; none before the first step that writes.
    pub writer: Option<Writer>,
    pub replay_log: ReplayLog,
    /// A step was a SPARQL update, which may make other terms when it is planned again.
    pub has_updates: bool,
    /// What the last update has left out, for the reply to its step.
    omissions: Omissions,
}

/// The changes that were appended to the log as parts, ahead of the commit.
#[derive(Default)]
pub(super) struct SentAhead {
    pub facts: Collected,
    pub clears: Vec<GraphPattern>,
}

/// The sender and the options with which the changes are committed.
#[derive(Clone)]
pub(super) struct Writer {
    /// The sender has the lowest privilege of all steps.
    pub sender: Sender,
    /// The options of the last step.
    pub options: Arc<UpdateOptions>,
}

/// The steps that a new plan would repeat.
pub(super) enum ReplayLog {
    All {
        steps: Vec<ReplayStep>,
        bytes: usize,
        held: Option<Held>,
    },
    /// No steps are kept, because they were too large.
    Nothing,
}

impl Default for ReplayLog {
    fn default() -> ReplayLog {
        ReplayLog::All { steps: Vec::new(), bytes: 0, held: None }
    }
}

/// An update, or one list of edits.
pub(super) struct ReplayStep {
    content: Content,
    writer: Writer,
}

enum Content {
    Update(String),
    /// Encoded edits, one after the other.
    Edits(Vec<u8>),
}

impl Transaction {
    /// Adds the changes of one call. If this fails or is cancelled, the transaction has ended.
    pub(super) async fn step(
        &self,
        input: Input<'_>,
        options: UpdateOptions,
        mut sender: Sender,
        origin: &Origin,
    ) -> Result<(StepReply, Omissions), CallError> {
        let mut slot = self.progress.lock().await;
        let mut progress = slot.take().ok_or_else(not_open)?;
        if let Some(earlier) = &progress.writer {
            sender.privilege = sender.privilege.min(earlier.sender.privilege);
        }
        let writer = Writer { sender, options: Arc::new(options) };

        match input {
            Input::Update(sparql) => {
                self.add(&mut progress, Content::Update(sparql), &writer, origin).await?
            }
            Input::Edits(call) => {
                let mut held = self.memory(&writer, origin)?.hold("its edits");
                while let Some(list) = next_list(call, &mut held).await? {
                    self.add(&mut progress, Content::Edits(list), &writer, origin).await?;
                }
            }
        }
        if writer.options.validates {
            Box::pin(self.validate(&mut progress, &writer, origin)).await?;
        }
        let omissions = std::mem::take(&mut progress.omissions);
        self.memory_bytes.store(progress.draft.bytes(), Relaxed);
        *slot = Some(progress);
        Ok((StepReply { kept_in: None }, omissions))
    }

    /// Fails as the commit would if the shapes refuse the changes. Once changes were sent ahead to
    /// the log, only the commit can validate them.
    async fn validate(
        &self,
        progress: &mut Progress,
        writer: &Writer,
        origin: &Origin,
    ) -> Result<(), CallError> {
        let writes = &self.database.writes;
        let deadline = origin.deadline;
        if progress.sent_ahead.is_some() || progress.draft.is_empty() {
            return Ok(());
        }
        let at = match progress.read {
            Some(read) => read,
            None => writes.versions.resolve_confirmed(Position::Latest, deadline).await?,
        };
        if !progress.draft.writes_settings_or_shapes() && !writes.has_shapes(at, deadline).await? {
            return Ok(());
        }

        let Planner { source, limits, _admitted } = self.planner(at, writer, origin).await?;
        let preparing = progress.draft.clone().step(
            DraftInput::PrepareToRead,
            &source,
            limits.clone(),
            &writes.env,
        );
        let changes = preparing.await.map_err(refusal)?.unwritten().expect("the draft is ready");
        drop(_admitted);
        let checked = writes
            .check_conforms(
                &beam_shacl::Write::of_planned(changes.planned(), &limits)?,
                at,
                deadline,
            )
            .await;
        checked.map_err(|error| writer.restrict(error))
    }

    async fn add(
        &self,
        progress: &mut Progress,
        content: Content,
        writer: &Writer,
        origin: &Origin,
    ) -> Result<(), CallError> {
        let step = ReplayStep { content, writer: writer.clone() };
        self.plan_step(progress, &step, origin).await?;
        progress.replay_log.add(step, || self.memory(writer, origin))
    }

    /// Plans a step, for the first time or again.
    pub(super) async fn plan_step(
        &self,
        progress: &mut Progress,
        step: &ReplayStep,
        origin: &Origin,
    ) -> Result<(), CallError> {
        progress.writer = Some(step.writer.clone());
        match &step.content {
            Content::Update(sparql) => {
                Box::pin(self.plan_update(progress, sparql, &step.writer, origin)).await
            }
            Content::Edits(list) => {
                Box::pin(self.plan_edits(progress, decode(list)?, &step.writer, origin)).await
            }
        }
    }

    async fn plan_update(
        &self,
        progress: &mut Progress,
        sparql: &str,
        writer: &Writer,
        origin: &Origin,
    ) -> Result<(), CallError> {
        progress.check_is_in_memory()?;
        progress.has_updates = true;
        let updates = &self.database.updates;
        let request = &ApiModify {
            sparql: sparql.to_owned(),
            id: self.id,
            options: (*writer.options).clone(),
        };
        let deadline = origin.deadline;
        let exposure = &*updates.expose(request, origin.clone()).await?;

        let planning = async {
            let (update, web) = updates.parse(request, exposure, deadline).await?;
            let choices = update.choices(&request.options);
            let at = self
                .version(progress, update.needs_read() || choices.need_settings(), origin)
                .await?;
            let settings = match choices.need_settings() {
                true => updates.settings.at(at, deadline).await?,
                false => Default::default(),
            };

            let Planner { source, mut limits, _admitted } =
                self.planner(at, writer, origin).await?;
            exposure.set_evaluating(true);
            let unusable = request.options.notices.then(UnusableValues::default);
            limits.resources.web = web.clone();
            limits.resources.unusable = unusable.clone();
            let source = Lookups { exposure: Some(exposure), ..source };
            let limits = choices.apply(settings, limits);
            let draft = std::mem::take(&mut progress.draft);
            let views = &updates.in_view(request, exposure, &source);
            let step = DraftInput::Update(&update, Some(views));
            progress.draft =
                draft.step(step, &source, limits, &updates.env).await.map_err(refusal)?;

            let unusable = unusable.as_ref().and_then(UnusableValues::notice);
            progress.omissions = omissions(unusable, web.as_ref(), &request.options);
            Ok(())
        };
        updates.contained(exposure, planning.boxed()).await
    }

    async fn plan_edits(
        &self,
        progress: &mut Progress,
        edits: Vec<Edit>,
        writer: &Writer,
        origin: &Origin,
    ) -> Result<(), CallError> {
        let only_inserts = edits.iter().all(|edit| matches!(edit, Edit::Insert(..)));
        if !only_inserts {
            progress.check_is_in_memory()?;
        }
        let at = self.version(progress, edits.iter().any(edit_reads), origin).await?;

        let Planner { source, limits, _admitted } = self.planner(at, writer, origin).await?;
        let draft = std::mem::take(&mut progress.draft);
        let planning = draft.step(
            DraftInput::Edits(edits),
            &source,
            limits.clone(),
            &self.database.updates.env,
        );
        progress.draft = planning.await.map_err(refusal)?;
        drop(_admitted);

        let takes_parts = limits.entry_facts_max.is_some();
        if only_inserts && takes_parts && progress.draft.is_full(&limits) {
            self.database.writes.charge_parts(self.id, &writer.sender);
            Box::pin(self.send_ahead(progress, at, origin)).await?;
        }
        Ok(())
    }

    /// Appends the changes of the draft to the log as parts. The read set stays in the draft.
    async fn send_ahead(
        &self,
        progress: &mut Progress,
        at: Version,
        origin: &Origin,
    ) -> Result<(), CallError> {
        let (mut large, _held) = progress.draft.take_large();
        progress.replay_log = ReplayLog::Nothing;

        let SentAhead { facts, mut clears } = progress.sent_ahead.take().unwrap_or_default();
        clears.append(&mut large.planned.clears);
        let mut parts =
            Parts::new(&self.database.writes, self.id, at, origin.deadline).after(facts);
        self.database.updates.add_changes(large, at, &mut parts, origin.deadline).await?;
        progress.sent_ahead = Some(SentAhead { facts: parts.pause().await?, clears });
        Ok(())
    }

    /// Returns the version for a step. The first step that reads fixes it at the latest version.
    /// Earlier steps depend on no version.
    pub(super) async fn version(
        &self,
        progress: &mut Progress,
        reads: bool,
        origin: &Origin,
    ) -> Result<Version, CallError> {
        if reads && progress.read.is_none() {
            let latest = self
                .database
                .writes
                .versions
                .resolve_confirmed(Position::Latest, origin.deadline)
                .await?;
            if latest.epoch != self.began.epoch {
                let message = "the database was recovered or restored after the transaction \
                               began. Begin a new transaction";
                return Err(CallError::never(Code::WrongEpoch, message));
            }
            progress.read = Some(latest);
        }
        Ok(progress.read.unwrap_or(self.began))
    }

    pub(super) async fn planner(
        &self,
        at: Version,
        writer: &Writer,
        origin: &Origin,
    ) -> Result<Planner<'_>, CallError> {
        self.database
            .updates
            .planner(at, &writer.options, &writer.sender, origin.control(), origin.deadline)
            .await
    }

    fn memory(&self, writer: &Writer, origin: &Origin) -> Result<Arc<Memory>, CallError> {
        let UpdateOptions { scope, tenant, .. } = &*writer.options;
        let limits = self.database.sources.limits_under(
            scope,
            tenant.as_ref(),
            origin.control(),
            origin.deadline,
        )?;
        Ok(Memory::new(limits.memory_bytes_max, limits.resources.pool))
    }
}

impl Writer {
    /// Leaves the results out of a violation if the user may not read all graphs.
    pub fn restrict(&self, error: CallError) -> CallError {
        match Violation::of(&error) {
            Some(violation) if self.options.scope.read.is_some() => violation.restrict().into(),
            _ => error,
        }
    }
}

impl Progress {
    /// Fails if changes were sent ahead to the log, where no step can see them.
    pub fn check_is_in_memory(&self) -> Result<(), CallError> {
        if self.sent_ahead.is_none() {
            return Ok(());
        }
        let message = "the transaction has inserted more than its memory holds, so it can only \
                       insert more, commit or roll back. Read and delete before such inserts, or \
                       in another transaction";
        Err(CallError::never(Code::TooLarge, message))
    }
}

impl ReplayLog {
    fn add(
        &mut self,
        step: ReplayStep,
        memory: impl FnOnce() -> Result<Arc<Memory>, CallError>,
    ) -> Result<(), CallError> {
        let ReplayLog::All { steps, bytes, held } = self else { return Ok(()) };
        let content_bytes = match &step.content {
            Content::Update(sparql) => sparql.len(),
            Content::Edits(list) => list.len(),
        };
        let UpdateOptions { bindings, scope, .. } = &*step.writer.options;
        *bytes += STEP_BYTES + content_bytes + codec::encode(&(bindings, scope)).len();

        let held = match held {
            Some(held) => held,
            None => held.insert(memory()?.hold("its steps")),
        };
        // If the steps cannot be kept, the client gets the error of a conflict.
        if *bytes <= REPLAY_BYTES_MAX && held.resize(*bytes).is_ok() {
            steps.push(step);
        } else {
            *self = ReplayLog::Nothing;
        }
        Ok(())
    }
}

/// Joins the pieces of the next list of edits. Returns none after the last list.
async fn next_list(
    call: &mut Handle<ApiStep>,
    held: &mut Held,
) -> Result<Option<Vec<u8>>, CallError> {
    let mut list = Vec::new();
    while let Some(piece) = call.item().await? {
        list.extend_from_slice(&piece.bytes);
        if list.len() > JOINED_BYTES_MAX {
            let message =
                format!("a fact of the transaction has more than {} MiB", JOINED_BYTES_MAX >> 20);
            return Err(CallError::never(Code::TooLarge, message));
        }
        held.resize(list.len()).map_err(refusal)?;
        if piece.is_last {
            return Ok(Some(list));
        }
    }
    if list.is_empty() {
        Ok(None)
    } else {
        Err(CallError::never(Code::Invalid, "the edits end within a list"))
    }
}

fn decode(mut list: &[u8]) -> Result<Vec<Edit>, CallError> {
    // A decoded edit may be a hundred times as large as its bytes. The SDK's lists have fewer.
    const EDITS_MAX: usize = 1 << 16;

    let mut edits = Vec::new();
    while !list.is_empty() {
        if edits.len() == EDITS_MAX {
            return Err(CallError::never(
                Code::TooLarge,
                format!("a list has more than {EDITS_MAX} edits"),
            ));
        }
        let (edit, rest) = codec::take(list)?;
        edits.push(edit);
        list = rest;
    }
    Ok(edits)
}
