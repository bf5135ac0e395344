//! Undoes transactions.
//!
//! An api node does the work. If it fails on the way, another one begins again under the same
//! idempotency key, so the revert is committed at most once.

use crate::client::Client;
use crate::error::ClientError;
use crate::history::ended_early;
use crate::reach::Changes;
use beam_wire::failure::Panics;
use beam_wire::message::history::{ApiRevert, Revert, RevertReply, Reverted};
use beam_wire::message::loads::LoadId;
use beam_wire::message::request::{RevertOptions, RevertRequest};
use beam_wire::{CallError, Code, Name, TransactionId};
use std::time::Duration;

/// Api nodes report progress every second. One that is silent for this long has failed.
const SILENCE_MAX: Duration = Duration::from_secs(10);
/// How often a revert is sent whose api node fails on the way.
const ATTEMPTS_MAX: u32 = 3;

impl Client {
    /// What [`Client::revert`] would change now, and what conflicts with that. It changes nothing.
    ///
    /// # Errors
    /// As [`Client::difference`]; [`ClientError::Violation`] if the shapes would refuse the revert.
    pub async fn plan_revert(&self, revert: &Revert) -> Result<Reverted, ClientError> {
        self.plan_revert_of(None, revert).await
    }

    /// Undoes the changes between two versions as one new transaction, and keeps later work. The
    /// result has no version if there was nothing to undo, or if conflicts have refused it.
    /// `progress` gets the number of facts so far, once a second.
    ///
    /// Only an admin's revert undoes settings and shapes: see [`Client::reverts_settings`] and
    /// [`Client::not_undone`].
    ///
    /// A large revert takes about as long as loading its facts: see [`Client::within`].
    ///
    /// ```no_run
    /// use beam_client::{LogIndex, OnConflict, Revert, Subset, Version};
    /// # async fn example(client: beam_client::Client) -> Result<(), beam_client::ClientError> {
    /// let until = client.update("DROP ALL").await?.version;
    /// let after = Version { index: LogIndex(until.index.0 - 1), ..until };
    /// let revert =
    ///     Revert { after, until, subset: Subset::default(), on_conflict: OnConflict::Refuse };
    /// let reverted = client.revert(&revert, |facts| println!("{facts} facts so far")).await?;
    /// assert!(reverted.version.is_some() || reverted.conflicts > 0);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// As [`Client::difference`]; [`ClientError::OutcomeUnknown`] if api nodes have failed on the
    /// way. It is safe to revert again.
    pub async fn revert(
        &self,
        revert: &Revert,
        progress: impl FnMut(u64),
    ) -> Result<Reverted, ClientError> {
        self.revert_of(None, revert, progress).await
    }

    async fn send_revert(
        &self,
        load: Option<LoadId>,
        revert: &Revert,
        id: Option<TransactionId>,
        mut progress: impl FnMut(u64),
    ) -> Result<Reverted, ClientError> {
        let revert = ApiRevert { revert: revert.clone(), id, user: self.user.clone() };
        let request = RevertRequest {
            revert,
            options: RevertOptions { load, is_user_admin: self.is_user_admin },
        };
        // Once an attempt has ended without a result, no later error shows that nothing was
        // changed.
        let mut unknown = None;
        let panics = Panics::default();
        for attempt in 1.. {
            let (node, error) = match self.follow_revert(&request, &mut progress).await {
                Ok(Ok(reverted)) => return self.with_earlier_commit(reverted, unknown).await,
                Ok(Err(failure)) => failure,
                Err(error) => {
                    return Err(unknown.map(|id| error.outcome_unknown(id)).unwrap_or(error));
                }
            };
            let is_interrupted =
                error.is_retryable() || matches!(error.code, Code::Deadline | Code::OutcomeUnknown);
            unknown = unknown.or(id.filter(|_| is_interrupted));
            let error = panics.count(error);
            let may_succeed = is_interrupted && !error.is_repeated_panic();
            if !may_succeed || attempt == ATTEMPTS_MAX || self.env().now() >= self.deadline() {
                return Err(match unknown {
                    Some(id) => {
                        ClientError::OutcomeUnknown { id, last: Some(Box::new((node, error))) }
                    }
                    None => ClientError::refused(node, error),
                });
            }
        }
        unreachable!("the loop returns")
    }

    /// One attempt. The inner error is that of an api node which had begun to work.
    async fn follow_revert(
        &self,
        request: &RevertRequest,
        progress: &mut impl FnMut(u64),
    ) -> Result<Result<Reverted, (Name, CallError)>, ClientError> {
        let changes = request.revert.id.map_or(Changes::Nothing, Changes::Planned);
        let (node, mut replies, mut reply) = self.open_stream(request.clone(), changes).await?;
        loop {
            match reply {
                RevertReply::Progress(facts) => progress(facts),
                RevertReply::Done(reverted) => return Ok(Ok(reverted)),
            }
            let silent = |_| {
                Err(CallError::elsewhere(
                    Code::Unavailable,
                    "the api node has stopped reporting its progress",
                ))
            };
            let next = self.env().timeout(SILENCE_MAX, replies.next()).await.unwrap_or_else(silent);
            match next.and_then(|next| next.ok_or_else(ended_early)) {
                Ok(next) => reply = next,
                Err(error) => return Ok(Err((node, error))),
            }
        }
    }

    /// An attempt may find nothing to do because an interrupted one was committed.
    async fn with_earlier_commit(
        &self,
        reverted: Reverted,
        unknown: Option<TransactionId>,
    ) -> Result<Reverted, ClientError> {
        let Some(id) = unknown.filter(|_| reverted.version.is_none()) else { return Ok(reverted) };
        let (_, version) = self.committed(id).await.map_err(|error| error.outcome_unknown(id))?;
        Ok(Reverted { version, ..reverted })
    }

    /// What [`Client::revert_of`] would change now.
    ///
    /// # Errors
    /// As [`Client::plan_revert`].
    pub async fn plan_revert_of(
        &self,
        load: Option<LoadId>,
        revert: &Revert,
    ) -> Result<Reverted, ClientError> {
        self.for_one_call().send_revert(load, revert, None, drop).await
    }

    /// As [`Client::revert`]. With a load, it undoes only the transactions of that load, and keeps
    /// those between them. [`Client::find_load`] returns the versions for it.
    ///
    /// # Errors
    /// As [`Client::revert`].
    pub async fn revert_of(
        &self,
        load: Option<LoadId>,
        revert: &Revert,
        progress: impl FnMut(u64),
    ) -> Result<Reverted, ClientError> {
        let client = self.for_one_call();
        let id = client.generate_id().await?.1;
        let reverted = client.send_revert(load, revert, Some(id), progress).await?;
        reverted.version.inspect(|version| self.observe(*version));
        Ok(reverted)
    }
}
