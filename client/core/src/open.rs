//! Transactions over several calls, which an api node holds until they end.
//!
//! Steps go to that node alone, and are sent once: a step that was applied twice could not be told
//! from two steps. Only the commit is repeated, and any api node answers it.

use crate::answer::{Answer, QueryResult};
use crate::client::Client;
use crate::error::{ClientError, time_limit};
use crate::reach::Changes;
use crate::report::Notice;
use crate::statement::Statement;
use beam_wire::message::condition::ApiVersion;
use beam_wire::message::database::InDatabase;
use beam_wire::message::notice::Omissions;
use beam_wire::message::open::{ApiBegin, ApiCommit, ApiKeepAlive, ApiRollback, ApiStep};
use beam_wire::message::open::{Edit, EditsPiece, IDLE_MAX, Opened, StepReply, TransactionKey};
use beam_wire::message::request::{BeginOptions, CommitOptions, UpdateOptions};
use beam_wire::message::scope::Scope;
use beam_wire::message::tagged::Encoded;
use beam_wire::message::{Call, Kind};
use beam_wire::quic::{CallOptions, Caller, Peer};
use beam_wire::settings::Isolation;
use beam_wire::{CallError, Code, LogIndex, Position, Role, Term, TransactionId, Version, codec};
use bytes::BytesMut;
use futures::{Stream, StreamExt};
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

/// Edits leave in lists of about this size, and longer lists in pieces of this size.
const PIECE_BYTES: usize = 256 << 10;
/// A node that was lost or overloaded between its two answers is rare, so few further nodes are
/// tried.
const BEGIN_ATTEMPTS: u32 = 3;
/// How long a failed step waits for its rollback. The transaction also ends by itself.
const ROLLBACK_WAIT: Duration = Duration::from_secs(1);

/// A transaction that stays open over several calls. Its queries and updates see its own changes,
/// and it is serializable, unless it or its database has another [`Isolation`].
///
/// All steps read one version: the latest at the first read. Nothing is locked:
/// [`OpenTransaction::commit`] fails with a conflict if another transaction has changed what this
/// one has read. A transaction that is dropped is rolled back after 60 s, and any transaction after
/// two hours.
///
/// ```no_run
/// # async fn example(client: beam_client::Client) -> Result<(), beam_client::ClientError> {
/// let transaction = client.begin().await?;
/// transaction.update("INSERT DATA { <urn:seat:7> <urn:bookedBy> <urn:alice> }").await?;
/// let bookings = transaction.query("SELECT ?who { <urn:seat:7> <urn:bookedBy> ?who }").await?;
/// if bookings.rows.len() == 1 {
///     transaction.commit().await?;
/// } else {
///     transaction.rollback().await?;
/// }
/// # Ok(())
/// # }
/// ```
pub struct OpenTransaction {
    client: Client,
    opened: Opened,
    /// A step has failed or was cancelled. The api node may not know that, if the step has not
    /// reached it.
    has_failed: AtomicBool,
}

impl Client {
    /// Begins a transaction on an api node. It belongs to the user of [`Client::on_behalf_of`], if
    /// there is one.
    ///
    /// [`Client::transaction`] is simpler where all steps are in one function: it also retries
    /// after conflicts.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with [`Code::Overloaded`] if the user has too many open
    /// transactions; [`ClientError::Unavailable`] if no api node
    /// answers within the timeout.
    pub async fn begin(&self) -> Result<OpenTransaction, ClientError> {
        self.begin_with(BeginOptions::default()).await
    }

    /// As [`Client::begin`], at this level instead of that of the database.
    ///
    /// # Errors
    /// As [`Client::begin`].
    pub async fn begin_at(&self, isolation: Isolation) -> Result<OpenTransaction, ClientError> {
        self.begin_with(BeginOptions { isolation: Some(isolation) }).await
    }

    async fn begin_with(&self, options: BeginOptions) -> Result<OpenTransaction, ClientError> {
        let client = self.for_one_call();
        let request = self.in_database(ApiBegin { user: self.user.clone(), options })?;
        let mut attempts = 0;
        loop {
            attempts += 1;
            let peer = client.responsive_node().await?;
            match peer.ask(&request, client.deadline()).await {
                Ok(key) => return Ok(self.resume_transaction(key)),
                Err(error) if error.is_retryable() && attempts < BEGIN_ATTEMPTS => {}
                Err(error) => {
                    return Err(ClientError::refused(peer.info().hello.name.clone(), error));
                }
            }
        }
    }

    /// The transaction with a key, which another process may have begun for the same user and
    /// database. No request is sent.
    pub fn resume_transaction(&self, key: TransactionKey) -> OpenTransaction {
        let opened = Opened { key, user: self.user.clone() };
        OpenTransaction { client: self.clone(), opened, has_failed: AtomicBool::new(false) }
    }

    /// An api node that has just answered. Only this question is hedged: a hedged begin would leave
    /// transactions behind.
    async fn responsive_node(&self) -> Result<Peer, ClientError> {
        let request = &self.in_database(ApiVersion { position: Position::Recent })?;
        let asking = self.anywhere(Kind::ApiBegin, Changes::Nothing, |peer, deadline| {
            Box::pin(async move { peer.ask(request, deadline).await.map(|_| peer.clone()) })
        });
        asking.await
    }
}

impl OpenTransaction {
    /// The key with which [`Client::resume_transaction`] continues this transaction.
    pub fn key(&self) -> &TransactionKey {
        &self.opened.key
    }

    /// Runs a query, and returns its whole result.
    ///
    /// # Errors
    /// As [`OpenTransaction::query_statement`].
    pub async fn query(&self, sparql: &str) -> Result<QueryResult, ClientError> {
        self.query_statement(&Statement::new(sparql)).await?.all().await
    }

    /// Runs a query, and returns its result as a stream. Read it to its end: after a result that
    /// has broken off or was dropped, the transaction stays open, but a serializable one conflicts
    /// with every concurrent write that it may read.
    ///
    /// # Errors
    /// As [`Client::query`]; [`ClientError::Refused`] with [`Code::NoTransaction`] if the
    /// transaction is not open.
    pub async fn query_statement(&self, statement: &Statement) -> Result<Answer, ClientError> {
        self.check_not_failed()?;
        let client = self.client.for_statement(statement)?.for_one_call().for_one_request();
        let mut request = statement.as_query(Position::Latest);
        request.options.tenant = self.opened.user.clone().or(request.options.tenant);
        request.options.open = Some(self.opened.clone());
        let request = client.with_database(Encoded::of(&request))?;

        let deadline = client.deadline();
        let answering = async {
            let replies =
                Box::new(self.home(&client).await?.call_encoded(request, deadline).await?);
            Answer::begin(self.key().node().clone(), client.env().clone(), replies, deadline).await
        };
        Ok(traced(&client, Box::pin(answering))
            .await
            .map_err(|error| self.failure(error, "query"))?
            .of(&client))
    }

    /// Adds the changes of a SPARQL update. Returns a notice if it may not do what was meant.
    ///
    /// # Errors
    /// As [`OpenTransaction::update_statement`].
    pub async fn update(&self, sparql: &str) -> Result<Option<Notice>, ClientError> {
        self.update_statement(&Statement::new(sparql)).await
    }

    /// As [`OpenTransaction::update`], with bound variables, restrictions or options.
    ///
    /// # Errors
    /// [`ClientError::Refused`] if the update is invalid, forbidden or too large, or the
    /// transaction is not open. After any error, the transaction is rolled back.
    pub async fn update_statement(
        &self,
        statement: &Statement,
    ) -> Result<Option<Notice>, ClientError> {
        let updating = async {
            self.client.for_statement(statement)?;
            let update = statement.as_update(TransactionId::new(LogIndex(0), 0), None, false);
            let call = self.begin_step(Some(update.sparql), update.options).await?;
            let (reply, omissions) = self.finish_step(call).await?;
            Ok(Notice::of_update(omissions, reply.kept_in))
        };
        self.step(Box::pin(updating)).await
    }

    /// Applies edits in their order, within the rights of a scope. The timeout of the client is for
    /// all of them.
    ///
    /// Inserts may have any size. Once they exceed a third of the memory of a query, they go ahead
    /// into the log, and the transaction can then only insert more, or end.
    ///
    /// # Errors
    /// The first error of `edits`; or as [`OpenTransaction::update_statement`].
    pub async fn edit<E: From<ClientError>>(
        &self,
        scope: &Scope,
        edits: impl Stream<Item = Result<Vec<Edit>, E>>,
    ) -> Result<(), E> {
        let editing = async {
            let protects_settings = self.opened.user.is_some() && !self.client.is_user_admin;
            let options = UpdateOptions {
                scope: scope.clone(),
                protects_settings,
                ..UpdateOptions::default()
            };
            let mut call = self.begin_step(None, options).await?;

            let mut edits = pin!(edits);
            let mut encoded = BytesMut::new();
            while let Some(batch) = edits.next().await {
                for edit in batch? {
                    check(&edit)?;
                    codec::append(&edit, &mut encoded);
                    if encoded.len() >= PIECE_BYTES {
                        self.send_list(&mut call, &mut encoded).await?;
                    }
                }
            }
            self.send_list(&mut call, &mut encoded).await?;
            self.finish_step(call).await?;
            Ok(())
        };
        self.step(Box::pin(editing)).await
    }

    /// Fails as a commit would if the shapes refuse the changes so far. It finds no conflict, and
    /// does not judge a transaction whose inserts have gone ahead into the log.
    ///
    /// # Errors
    /// [`ClientError::Violation`], or as [`OpenTransaction::update_statement`].
    pub async fn prepare(&self, scope: &Scope) -> Result<(), ClientError> {
        let validating = async {
            let options =
                UpdateOptions { scope: scope.clone(), validates: true, ..UpdateOptions::default() };
            self.finish_step(self.begin_step(None, options).await?).await.map(drop)
        };
        self.step(Box::pin(validating)).await
    }

    /// Keeps the transaction open without a step. Returns the time within which the next call must
    /// arrive.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with [`Code::NoTransaction`] if the transaction is not open.
    pub async fn keep_alive(&self) -> Result<Duration, ClientError> {
        self.check_not_failed()?;
        let request = self.client.in_database(ApiKeepAlive { transaction: self.opened.clone() })?;
        self.ask_home(&self.client, &request)
            .await
            .map_err(|error| self.failure(error, "request"))?;
        Ok(IDLE_MAX)
    }

    /// Commits all changes with one entry of the log, and returns its version. Without changes, it
    /// returns the version that was read.
    ///
    /// A commit may be repeated, also by another process and after the api node was lost. It then
    /// returns the same version, or makes sure that the transaction never commits. One without
    /// changes has left no trace, so its second commit fails.
    ///
    /// # Errors
    /// Nothing is committed after [`ClientError::Refused`] with [`Code::Conflict`] or
    /// [`Code::NoTransaction`], and after [`ClientError::Violation`]. After
    /// [`ClientError::OutcomeUnknown`], repeat the commit with the [key](OpenTransaction::key). The
    /// id in that error is only for [`Client::committed`], and not for another write.
    pub async fn commit(self) -> Result<Version, ClientError> {
        self.commit_with_rights(true, CommitOptions::default()).await
    }

    /// Discards all changes.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with [`Code::NoTransaction`] if the transaction is not open.
    pub async fn rollback(self) -> Result<(), ClientError> {
        match self.roll_back(&self.client).await {
            // A failed step has rolled it back already.
            Err(error)
                if error.code() == Some(Code::NoTransaction) && self.has_failed.load(Relaxed) =>
            {
                Ok(())
            }
            outcome => outcome,
        }
    }

    async fn roll_back(&self, client: &Client) -> Result<(), ClientError> {
        let request = client.in_database(ApiRollback { transaction: self.opened.clone() })?;
        self.ask_home(client, &request).await.map_err(|error| self.failure(error, "rollback"))
    }

    /// Runs a step that writes. Unless it succeeds, the transaction can no longer commit.
    async fn step<T, E: From<ClientError>>(
        &self,
        step: impl Future<Output = Result<T, E>>,
    ) -> Result<T, E> {
        self.check_not_failed()?;
        let mut unfinished = FailOnDrop(Some(&self.has_failed));
        let client = self.client.for_one_call().for_one_request();
        let outcome = traced(&client, step).await;
        if outcome.is_ok() {
            unfinished.0 = None;
        } else {
            // The error of the step matters more. A node that has seen the step fail has rolled
            // back already.
            let _rolled_back = Box::pin(self.roll_back(&client.within(ROLLBACK_WAIT))).await;
        }
        outcome
    }

    async fn begin_step(
        &self,
        sparql: Option<String>,
        mut options: UpdateOptions,
    ) -> Result<StepCall, ClientError> {
        options.tenant = self.opened.user.clone().or(options.tenant);
        let request = self.client.in_database(ApiStep {
            transaction: self.opened.clone(),
            sparql,
            options,
        })?;
        let deadline = Some(self.client.deadline());
        let calling =
            async { self.home(&self.client).await?.call(&request, CallOptions { deadline }).await };
        calling.await.map_err(|error| self.failure(error, "update"))
    }

    /// Sends the encoded edits, if there are any.
    async fn send_list(
        &self,
        call: &mut StepCall,
        encoded: &mut BytesMut,
    ) -> Result<(), ClientError> {
        while !encoded.is_empty() {
            let bytes = encoded.split_to(encoded.len().min(2 * PIECE_BYTES)).freeze();
            if let Err(error) = call.send(&EditsPiece { bytes, is_last: encoded.is_empty() }).await
            {
                // The reply says why the node no longer receives.
                return Err(self.failure(call.next().await.err().unwrap_or(error), "update"));
            }
        }
        Ok(())
    }

    async fn finish_step(&self, mut call: StepCall) -> Result<(StepReply, Omissions), ClientError> {
        let finished = call.finish().await;
        let no_reply = || {
            finished.err().unwrap_or(CallError::elsewhere(Code::Internal, "the step has no reply"))
        };
        let reply = call.next_encoded().await.and_then(|reply| reply.ok_or_else(no_reply));
        reply
            .and_then(|reply| Ok(Omissions::decode(&reply)?))
            .map_err(|error| self.failure(error, "update"))
    }

    async fn ask_home<C: Call>(&self, client: &Client, request: &C) -> Result<C::Reply, CallError> {
        let deadline = client.deadline();
        self.home(client).await?.ask(request, deadline).await
    }

    /// The connection to the api node that holds the transaction. Without one, the error is
    /// `Disconnected`.
    async fn home(&self, client: &Client) -> Result<Peer, CallError> {
        let nodes = client.inner().directory.nodes_everywhere(Role::Api);
        let Some(address) = nodes.iter().find(|address| address.node == *self.key().node()) else {
            return Err(CallError::elsewhere(
                Code::Disconnected,
                "the cluster has no such api node",
            ));
        };
        let dialled = client.dial(address, client.deadline()).await;
        dialled.map_err(|error| CallError::elsewhere(Code::Disconnected, error.message))
    }

    fn check_not_failed(&self) -> Result<(), ClientError> {
        if !self.has_failed.load(Relaxed) {
            return Ok(());
        }
        let message = "the transaction was rolled back, because a step of it has failed. Begin a \
                       new transaction";
        Err(self.failure(CallError::never(Code::NoTransaction, message), "request"))
    }

    /// The error for the caller. `what` is the kind of the request.
    fn failure(&self, error: CallError, what: &str) -> ClientError {
        let node = self.key().node().clone();
        match error.code {
            Code::WrongEpoch => ClientError::EpochChanged { node, error },
            Code::Deadline if what != "commit" => {
                ClientError::refused(node, time_limit(what, self.client.timeout()))
            }
            Code::Disconnected => {
                let message = format!(
                    "the transaction is lost, because its api node `{node}` is unreachable \
                     ({error}). Begin a new transaction"
                );
                ClientError::refused(node, CallError::never(Code::NoTransaction, message))
            }
            _ => ClientError::refused(node, error),
        }
    }

    /// As [`OpenTransaction::commit`], for a user who may only read. It is refused if the
    /// transaction has changes.
    pub async fn commit_as_reader(self) -> Result<Version, ClientError> {
        self.commit_with_rights(false, CommitOptions::default()).await
    }

    /// As [`OpenTransaction::commit`], for a user whose rights may have changed. It is refused
    /// unless all steps are within them.
    pub async fn commit_with_rights(
        self,
        may_write: bool,
        options: CommitOptions,
    ) -> Result<Version, ClientError> {
        self.check_not_failed()?;
        let client = self.client.for_one_call();
        let id = self.opened.id(client.own_database()?);
        let request = &client.in_database(ApiCommit {
            transaction: self.opened.clone(),
            may_write,
            options,
        })?;

        let first = match traced(
            &client.for_one_request(),
            Box::pin(self.ask_home(&client, request)),
        )
        .await
        {
            Ok(version) => {
                client.observe(version);
                return Ok(version);
            }
            Err(error) if shows_no_commit(&error) => return Err(self.failure(error, "commit")),
            Err(error) => error,
        };
        let settling = client.anywhere(Kind::ApiCommit, Changes::Same(id), |peer, deadline| {
            Box::pin(async move { peer.ask(request, deadline).await })
        });
        match settling.await {
            Ok(version) => {
                client.observe(version);
                Ok(version)
            }
            Err(error) if error.code() == Some(Code::NoTransaction) => {
                let message = format!(
                    "the transaction was rolled back, because its commit has failed ({first})"
                );
                Err(self.failure(CallError::never(Code::NoTransaction, message), "commit"))
            }
            Err(ClientError::Unavailable { last: None, .. }) => Err(ClientError::OutcomeUnknown {
                id,
                last: Some(Box::new((self.key().node().clone(), first))),
            }),
            Err(error) => Err(error.with_provided_key(id)),
        }
    }
}

type StepCall = Caller<InDatabase<ApiStep>>;

/// Makes the calls of a future those of the client's request, by which nodes tell its text from
/// others.
async fn traced<T>(client: &Client, calling: impl Future<Output = T>) -> T {
    client.request().expect("it is for one request").trace.scope(calling).await
}

/// Marks a transaction as failed, unless it is disarmed.
struct FailOnDrop<'a>(Option<&'a AtomicBool>);

impl Drop for FailOnDrop<'_> {
    fn drop(&mut self) {
        self.0.inspect(|has_failed| has_failed.store(true, Relaxed));
    }
}

/// A term that is nested too deeply would not be decoded, so the api node could not say what is
/// wrong with it.
fn check(edit: &Edit) -> Result<(), ClientError> {
    if let Edit::Insert([.., object @ Term::Triple(_)], _)
    | Edit::Delete([.., object @ Term::Triple(_)], _) = edit
    {
        object.check()?;
    }
    Ok(())
}

/// Whether an error of the node that held a transaction shows that the transaction is not
/// committed.
fn shows_no_commit(error: &CallError) -> bool {
    let leaves_doubt = matches!(
        error.code,
        Code::OutcomeUnknown | Code::Deadline | Code::Internal | Code::WrongEpoch
    );
    error.is_unwritten() || error.code == Code::Conflict || !(leaves_doubt || error.is_retryable())
}
