//! The route of open transactions into the pipeline of all writes, and the answer to a commit that
//! is repeated.
//!
//! After a conflict, a transaction whose client has seen no result is planned again at the latest
//! version. A transaction at the level read committed is also planned again, unless its client has
//! seen the changes of an update. Any other conflict is for the client to resolve.
//!
//! A node that does not hold the transaction cannot know whether a commit is still on its way to
//! the log. So it searches the log, and aborts the transaction if it finds none. A commit that
//! arrives after the abort is a duplicate of it, and fails.

use super::step::{Progress, ReplayLog, ReplayStep, Writer};
use super::{Transaction, Transactions, lock};
use crate::database::{Databases, WantedDatabase};
use crate::update::{Facts, Planner, refusal};
use crate::write::{
    AwaitVerdict, Parts, Plan, PlannedWrite, Privilege, Replan, Route, Sender, WriteOptions, Writes,
};
use beam_engine::{BATCH_MAX, Rights, Source};
use beam_fanout::exposure::Origin;
use beam_wire::command::Verdict;
use beam_wire::message::api::CommittedReply;
use beam_wire::message::open::{ApiCommit, Opened, not_open};
use beam_wire::message::request::CommitOptions;
use beam_wire::settings::Isolation;
use beam_wire::{CallError, ClientRole, Code, DatabaseName, Identity, TransactionId, Version};
use futures::future::BoxFuture;
use tokio::time::Instant;

impl Transactions {
    /// Commits a transaction of this node, or finds out how an earlier commit has ended.
    pub(super) async fn commit(
        &self,
        databases: &Databases,
        wanted: &WantedDatabase,
        ApiCommit { transaction: opened, may_write, options }: &ApiCommit,
        client: &Identity,
        origin: Origin,
    ) -> Result<Version, CallError> {
        let may_write = *may_write && client.client_role() >= Some(ClientRole::Writer);
        if let Ok(transaction) = self.find(opened, &wanted.name) {
            // The lock makes a repeated commit wait for this one.
            let mut slot = transaction.progress.lock().await;
            if let Some(progress) = slot.take() {
                if progress.writer.is_some() && !may_write {
                    let message = "permission denied: the transaction has changes, and its user \
                                   may only read. It is rolled back";
                    return Err(CallError::never(Code::Denied, message));
                }
                return transaction
                    .commit(progress, options, &origin)
                    .await
                    .map_err(|error| transaction.database.with_name(error));
            }
        }
        if !may_write {
            return Err(not_open());
        }
        let sender = Sender::of_empty(client, opened.user.clone());
        Box::pin(settle(databases, wanted, opened, &sender, origin.deadline)).await
    }
}

impl Transaction {
    async fn commit(
        &self,
        mut progress: Progress,
        rights: &CommitOptions,
        origin: &Origin,
    ) -> Result<Version, CallError> {
        let Some(mut writer) = progress.writer.clone() else {
            return Ok(progress.read.unwrap_or(self.began));
        };
        if rights.protects_settings {
            writer.sender.privilege = Privilege::Data;
        }
        let rights = &Rights::of(&rights.scope)?;
        check_rights(&progress, rights)?;
        let may_replan = self.isolate(&mut progress, origin.deadline).await?;

        let (steps, _held) = match std::mem::replace(&mut progress.replay_log, ReplayLog::Nothing) {
            ReplayLog::All { steps, held, .. } if may_replan => (Some(steps), held),
            _ => (None, None),
        };
        let replan = if steps.is_some() { Replan::UntilDeadline } else { Replan::Never };
        // Only the verdict shows whether an abort has come first.
        let write_options = WriteOptions {
            sender: &writer.sender,
            wait: AwaitVerdict::Always,
            replan,
            deadline: origin.deadline,
        };
        let steps = steps.unwrap_or_default();
        let first = Some(progress);
        let mut route =
            Committing { transaction: self, first, steps: &steps, writer: &writer, rights, origin };

        let writes = &self.database.writes;
        let written = writes
            .commit(&mut route, write_options)
            .await
            .map_err(|error| writer.restrict(error))?;
        if !matches!(written.verdict, Some(Verdict::Duplicate { .. })) {
            return Ok(written.version);
        }
        search(writes, self.id, &self.database.sources.database.name, origin.deadline)
            .await?
            .1
            .ok_or_else(not_open)
    }

    /// Gives the draft the read set that the isolation level asks for. Returns whether the steps
    /// may be planned again after a conflict.
    async fn isolate(&self, progress: &mut Progress, deadline: Instant) -> Result<bool, CallError> {
        let Some(seen) = lock(&self.query_reads).reads() else { return Ok(true) };
        let isolation = match self.isolation {
            Some(isolation) => isolation,
            None => {
                let source =
                    self.database.sources.at(progress.read.unwrap_or(self.began), deadline);
                let found = source
                    .lookup(vec![Isolation::pattern()], BATCH_MAX)
                    .await
                    .map_err(CallError::unwritten)?;
                found
                    .facts
                    .iter()
                    .map(|fact| Isolation::of_value(fact.object))
                    .min()
                    .unwrap_or_default()
            }
        };
        match isolation {
            Isolation::ReadCommitted if !lock(&self.query_reads).has_seen_updates => Ok(true),
            Isolation::ReadCommitted | Isolation::Snapshot => {
                progress.draft.forget_reads_of_inserts();
                Ok(false)
            }
            _ => {
                progress.draft.add_reads(&seen);
                Ok(false)
            }
        }
    }
}

fn check_rights(progress: &Progress, rights: &Rights) -> Result<(), CallError> {
    if progress.draft.is_within(rights) {
        return Ok(());
    }
    let message = "permission denied: the transaction has used graphs on which its user no longer \
                   has those rights. It is rolled back";
    Err(CallError::never(Code::Denied, message))
}

/// One transaction on its way through the pipeline.
struct Committing<'a> {
    transaction: &'a Transaction,
    /// The result of the steps as the client has run them, for the first plan. Later plans repeat
    /// `steps`.
    first: Option<Progress>,
    steps: &'a [ReplayStep],
    writer: &'a Writer,
    /// The rights of the transaction's user at the commit.
    rights: &'a Rights,
    origin: &'a Origin,
}

impl Route for Committing<'_> {
    fn plan(&mut self) -> BoxFuture<'_, Result<Plan, CallError>> {
        Box::pin(async move {
            let progress = match self.first.take() {
                Some(progress) => progress,
                None => self.repeat_steps().await?,
            };
            self.finish(progress).await
        })
    }
}

impl Committing<'_> {
    async fn repeat_steps(&self) -> Result<Progress, CallError> {
        let mut progress = Progress::default();
        for step in self.steps {
            self.transaction.plan_step(&mut progress, step, self.origin).await?;
        }
        check_rights(&progress, self.rights)?;
        Ok(progress)
    }

    async fn finish(
        &self,
        Progress { read, mut draft, sent_ahead, .. }: Progress,
    ) -> Result<Plan, CallError> {
        let Transaction { id, began, database, .. } = self.transaction;
        let at = read.unwrap_or(*began);
        let deadline = self.origin.deadline;
        let mut parts = Parts::new(&database.writes, *id, at, deadline);
        let mut clears = Vec::new();

        let (mut large, reads, _held) = match sent_ahead {
            Some(sent_ahead) => {
                parts = parts.after(sent_ahead.facts);
                clears = sent_ahead.clears;
                let (large, held) = draft.take_large();
                let reads = draft.reads(self.rights, &database.updates.env);
                (large, reads.hashes_for(database.writes.format.conflicts(at.epoch)), held)
            }
            None if draft.is_empty() => return Ok(Plan::Nothing(at)),
            None => {
                let Planner { source, limits, _admitted } =
                    self.transaction.planner(at, self.writer, self.origin).await?;
                let takes_bulks = limits.entry_facts_max.is_some();
                let changes =
                    draft.finish(&source, limits, &database.updates.env).await.map_err(refusal)?;
                match Facts::of(changes, *id, None, at, takes_bulks)? {
                    Facts::None => return Ok(Plan::Nothing(at)),
                    Facts::Entry(write) => return Ok(Plan::Write(write)),
                    Facts::Large(large, reads) => (*large, reads, None),
                }
            }
        };

        clears.append(&mut large.planned.clears);
        database.updates.add_changes(large, at, &mut parts, deadline).await?;
        let write: PlannedWrite = parts
            .finish()
            .await?
            .into_write(clears, |facts| facts.build(at.epoch, *id, at.index, reads))?;
        Ok(Plan::Write(write))
    }
}

/// Returns the version at which a transaction was committed. If it was not committed, this makes
/// sure that it never will be, and fails.
async fn settle(
    databases: &Databases,
    wanted: &WantedDatabase,
    opened: &Opened,
    sender: &Sender,
    deadline: Instant,
) -> Result<Version, CallError> {
    let id = opened.id(&wanted.name);
    let began = opened.key.began();
    let writes = &databases.default.writes;
    let (latest, committed) = search(writes, id, &wanted.name, deadline).await?;
    if let Some(version) = committed {
        return Ok(version);
    }
    // An entry of an earlier epoch can no longer commit, and a key from the future is made up.
    if began.epoch != latest.epoch || began > latest {
        return Err(not_open());
    }

    let aborting = async {
        databases
            .find(wanted, deadline)
            .await?
            .writes
            .abort(id, latest.epoch, sender, deadline)
            .await
    };
    match aborting.await {
        // No entry commits after the drop of its database.
        Err(error) if error.code != Code::NoDatabase => Err(unknown(error)),
        _ => search(writes, id, &wanted.name, deadline).await?.1.ok_or_else(not_open),
    }
}

/// Returns the latest version, and the version at which the transaction was committed, if it was.
async fn search(
    writes: &Writes,
    id: TransactionId,
    database: &DatabaseName,
    deadline: Instant,
) -> Result<(Version, Option<Version>), CallError> {
    match writes.committed(id, database, deadline).await {
        Ok(CommittedReply { at, committed }) => {
            Ok((at, committed.map(|index| Version { index, ..at })))
        }
        Err(error) if matches!(error.code, Code::NoDatabase | Code::OutcomeUnknown) => Err(error),
        Err(error) => Err(unknown(error)),
    }
}

/// Turns the error of a search or of an abort into `OutcomeUnknown`, since it says nothing about
/// the commit.
fn unknown(error: CallError) -> CallError {
    tracing::debug!("the outcome of a transaction is not settled: {error}");
    let message = format!(
        "it is not known yet whether the transaction was committed ({})",
        error.code.as_str()
    );
    CallError::later(Code::OutcomeUnknown, 200, message)
}
