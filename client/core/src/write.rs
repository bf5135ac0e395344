//! Writes: updates, batches of facts, and transactions that the caller has encoded. Each has an
//! idempotency key, and is committed at most once.
//!
//! Each api node that receives an update plans it on its own, and again after each conflict. So if
//! one finds nothing to change, another one may still commit a change. Before the caller gets a
//! result, an empty transaction then claims the idempotency key, and later attempts with the same
//! key are duplicates.
//!
//! A write that may be in the log twice ([`crate::copies`]) returns the version of its first copy:
//! the verdict on a later one names it.
//!
//! A recovery can remove the newest entries of the log. Requests from before it are rejected, but
//! may have been committed and retained, so that is checked first. A key that was created at a
//! removed index is rejected until the log has reached that index again: a generated key is then
//! replaced by a new one, because no other client knows it.

use crate::client::{Client, lock};
use crate::copies::Copies;
use crate::error::ClientError;
use crate::reach::Changes;
use crate::report::UpdateReport;
use crate::statement::Statement;
use beam_wire::command::{Builder, Bulk, Command, Transact, Verdict};
use beam_wire::env::Env;
use beam_wire::message::Kind;
use beam_wire::message::api::{ApiCommitted, CommittedReply, Effect, Outcome, TransactReply};
use beam_wire::message::database::InDatabase;
use beam_wire::message::notice::Omissions;
use beam_wire::message::request::{ApiModify, TransactOptions, TransactRequest};
use beam_wire::message::tagged::Encoded;
use beam_wire::{Code, Epoch, Position, Problem, TransactionId, Version};
use bytes::Bytes;
use futures::future::BoxFuture;

impl Client {
    /// Runs a SPARQL update as one transaction, however many operations it has. After a conflict
    /// with another transaction, it is retried with the new data.
    ///
    /// # Errors
    /// [`ClientError::Refused`] if the update is invalid or exceeds a limit, and with
    /// [`beam_wire::Code::Conflict`] if conflicts continued until the timeout;
    /// [`ClientError::Unavailable`] if no api node answers. In these cases nothing was committed.
    /// [`ClientError::OutcomeUnknown`] if the update was sent, but the response was lost: it may be
    /// committed.
    pub async fn update(&self, sparql: &str) -> Result<Outcome, ClientError> {
        Ok(self.update_with_report(&Statement::new(sparql), None, false).await?.outcome)
    }

    /// As [`Client::update`], and returns how many facts the update changed. None if that is
    /// unknown: a retry has found nothing left to change, or the api nodes are older than this
    /// client.
    ///
    /// # Errors
    /// As [`Client::update`].
    pub async fn update_counted(
        &self,
        sparql: &str,
    ) -> Result<(Outcome, Option<Effect>), ClientError> {
        self.update_statement(&Statement::new(sparql), None, true).await
    }

    /// As [`Client::update`], with a base IRI, a dataset, bindings or restrictions; with `counted`,
    /// as [`Client::update_counted`]. `at_least` is a version that the caller has seen.
    ///
    /// # Errors
    /// As [`Client::update`]; [`beam_wire::Code::Denied`] if it would change a graph outside of its
    /// scope; [`ClientError::EpochChanged`] if a recovery has lost `at_least`.
    pub async fn update_statement(
        &self,
        statement: &Statement,
        at_least: Option<Version>,
        counted: bool,
    ) -> Result<(Outcome, Option<Effect>), ClientError> {
        let report = self.update_with_report(statement, at_least, counted).await?;
        Ok((report.outcome, report.effect))
    }

    /// As [`Client::update_statement`], and also returns a [notice](crate::Notice) if the update
    /// has left facts in named graphs that it seems to delete, or has met geometries that it cannot
    /// use.
    ///
    /// # Errors
    /// As [`Client::update_statement`].
    pub async fn update_with_report(
        &self,
        statement: &Statement,
        at_least: Option<Version>,
        counted: bool,
    ) -> Result<UpdateReport, ClientError> {
        let client = self.for_one_call();
        let id = client.generate_id().await?.1;
        client.update_with(Key::Generated(id), statement, at_least, counted).await
    }

    /// As [`Client::update`], with an idempotency key from [`Client::new_id`]. After an unknown
    /// outcome or a crash, call it again with the same key: the update is committed at most once.
    /// If an earlier call has committed it, [`Outcome::attempts`] is 0.
    ///
    /// # Errors
    /// As [`Client::update`]. [`ClientError::OutcomeUnknown`] also if no api node answers, because
    /// an earlier call may have succeeded, and if the key has expired; [`ClientError::BornAhead`].
    pub async fn update_as(&self, id: TransactionId, sparql: &str) -> Result<Outcome, ClientError> {
        lock(&self.inner().unsent_ids).take(id);
        let client = self.for_one_call();
        let update = async {
            if let Some(version) = client.already_committed(id).await? {
                return Ok(Outcome { version, attempts: 0 });
            }
            client
                .update_with(Key::Provided(id), &Statement::new(sparql), None, false)
                .await
                .map(|report| report.outcome)
        };
        update.await.map_err(|error| error.with_provided_key(id))
    }

    fn update_with<'a>(
        &'a self,
        mut key: Key,
        statement: &'a Statement,
        at_least: Option<Version>,
        counted: bool,
    ) -> BoxFuture<'a, Result<UpdateReport, ClientError>> {
        Box::pin(async move {
            let mut retried = false;
            loop {
                let error = match self.update_once(key, statement, at_least, counted).await {
                    Err(error @ ClientError::EpochChanged { .. }) => error,
                    outcome => return outcome,
                };
                // An update fails like this only if none of its requests is still under way.
                let (now, committed) =
                    self.committed_before_recovery(key.id(), None, &error).await?;
                if let Some(version) = committed {
                    return Ok(UpdateReport {
                        outcome: Outcome { version, attempts: 1 },
                        effect: None,
                        notice: None,
                    });
                }
                // The recovery has lost the version that the session requires.
                if retried {
                    return Err(error);
                }
                key = key.valid_at(now, self.env())?;
                retried = true;
            }
        })
    }

    async fn update_once(
        &self,
        key: Key,
        statement: &Statement,
        at_least: Option<Version>,
        counted: bool,
    ) -> Result<UpdateReport, ClientError> {
        let copies = Copies::default();
        let request = self.as_update(statement, key.id(), at_least, counted);
        let UpdateReport { outcome, effect, notice } = self.send_update(&request, &copies).await?;
        self.observe(outcome.version);
        if outcome.attempts > 0 {
            let version = match key {
                _ if copies.count() > 1 => {
                    Box::pin(self.first_copy(key.id(), outcome.version)).await?
                }
                // A request of an earlier call may have arrived after this call has looked for one.
                Key::Provided(id) => {
                    let (_, first) = Box::pin(self.committed(id))
                        .await
                        .map_err(|error| error.outcome_unknown(id))?;
                    first
                        .filter(|first| first.index < outcome.version.index)
                        .unwrap_or(outcome.version)
                }
                Key::Generated(_) => outcome.version,
            };
            let effect = effect.filter(|_| version == outcome.version);
            return Ok(UpdateReport { outcome: Outcome { version, ..outcome }, effect, notice });
        }
        // This node found nothing to change. Another one that received the request, now or in an
        // earlier call, may still commit a change.
        let only_request = matches!(key, Key::Generated(_)) && copies.count() == 1;
        let committed =
            if only_request { None } else { self.claim(key.id(), outcome.version).await? };
        let effect = effect.filter(|_| committed.is_none());
        let outcome = Outcome { version: committed.unwrap_or(outcome.version), attempts: 1 };
        Ok(UpdateReport { outcome, effect, notice })
    }

    /// The request for an update. Unless the statement names a tenant, that is the user of this
    /// client.
    pub(crate) fn as_update(
        &self,
        statement: &Statement,
        id: TransactionId,
        at_least: Option<Version>,
        counted: bool,
    ) -> ApiModify {
        let mut request = statement.as_update(id, at_least, counted);
        request.options.tenant = request.options.tenant.or_else(|| self.user.clone());
        request
    }

    /// Sends an update to api nodes until one answers.
    pub(crate) async fn send_update(
        &self,
        request: &ApiModify,
        copies: &Copies,
    ) -> Result<UpdateReport, ClientError> {
        let client = self.for_text(&request.sparql)?.for_one_request();
        let (id, request) = (request.id, &self.with_database(Encoded::of(request))?);
        client
            .anywhere(Kind::ApiModify, Changes::Planned(id), |peer, deadline| {
                let asking = async move {
                    Ok(UpdateReport::of(Omissions::decode(
                        &peer.ask_encoded(request.clone(), deadline).await?,
                    )?))
                };
                Box::pin(copies.send(asking))
            })
            .await
    }

    /// Commits an empty transaction with an idempotency key, so that no later request with this key
    /// can commit. If one has already committed, returns its version.
    pub(crate) async fn claim(
        &self,
        id: TransactionId,
        at: Version,
    ) -> Result<Option<Version>, ClientError> {
        let mut write = Write {
            key: Key::Provided(id),
            epoch: at.epoch,
            command: empty_transaction(id, at)?,
            is_sent: false,
        };
        let claimed = self.send(&mut write, true).await;
        let reply = claimed.map_err(|error| error.outcome_unknown(id))?;
        Ok(matches!(reply.verdict, Some(Verdict::Duplicate { .. })).then_some(reply.version))
    }

    /// The version at which a write took effect that has a committed copy at `copy`. An empty
    /// transaction with its key is a duplicate, and its verdict names the first copy.
    pub(crate) async fn first_copy(
        &self,
        id: TransactionId,
        copy: Version,
    ) -> Result<Version, ClientError> {
        let reply = self.append(id, empty_transaction(id, copy)?, true).await;
        Ok(reply.map_err(|error| error.outcome_unknown(id))?.version.min(copy))
    }

    /// Deletes and inserts facts in one transaction, without conditions. It is faster than
    /// [`Client::update`], and keeps terms exactly as given.
    ///
    /// ```no_run
    /// use beam_client::{Builder, Term};
    /// # async fn example(client: beam_client::Client) -> Result<(), beam_client::ClientError> {
    /// let iri = |text: &str| Term::Iri(text.to_owned());
    /// let mut facts = Builder::new();
    /// facts.insert([iri("urn:alice"), iri("urn:name"), Term::string("Alice")], None)?;
    /// facts.delete([iri("urn:alice"), iri("urn:name"), Term::string("alice")], None)?;
    /// let version = client.write(facts).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// As [`Client::update`]; [`ClientError::TooLarge`] if a single fact is too large.
    pub async fn write(&self, facts: Builder) -> Result<Version, ClientError> {
        let client = self.for_one_call();
        let mut write = client.prepare(facts).await?;
        Ok(client.send(&mut write, false).await?.version)
    }

    /// Encodes a write with a new idempotency key, so that it can be sent repeatedly.
    pub(crate) async fn prepare(&self, facts: Builder) -> Result<Write, ClientError> {
        self.prepare_as(self.generate_id().await?, facts).await
    }

    /// The same with the result of [`Client::generate_id`].
    pub(crate) async fn prepare_as(
        &self,
        (version, id): (Version, TransactionId),
        facts: Builder,
    ) -> Result<Write, ClientError> {
        let command =
            self.command_of(facts.build(version.epoch, id, version.index, Vec::new())).await?;
        Ok(Write { key: Key::Generated(id), epoch: version.epoch, command, is_sent: false })
    }

    /// Sends a write, which is committed at most once, however often it is sent. With `wait`, the
    /// reply says whether it is a duplicate.
    pub(crate) async fn send(
        &self,
        write: &mut Write,
        wait: bool,
    ) -> Result<TransactReply, ClientError> {
        let client = self.for_one_call();
        let wait = std::mem::replace(&mut write.is_sent, true) || wait;
        loop {
            let id = write.key.id();
            match client.commit_command(id, write.command.clone(), wait).await {
                // The write has no conditions, so it is also valid in the new epoch.
                Err(error @ ClientError::EpochChanged { .. }) => {
                    match client.committed_before_recovery(id, Some(write.epoch), &error).await? {
                        (now, None) => write.renew(now, client.env())?,
                        (_, Some(version)) => {
                            let verdict = Some(Verdict::Duplicate { of: version.index });
                            return Ok(TransactReply { version, verdict });
                        }
                    }
                }
                other => return other,
            }
        }
    }

    /// Commits a transaction that the caller has built, with its idempotency key and read set. With
    /// `wait`, it returns after views have applied the transaction. It also does so unless this is
    /// the first use of an id from this client's [`Client::new_id`]: only the views know where a
    /// repeated transaction took effect. Set `wait` if you have passed such an id on.
    ///
    /// # Errors
    /// As [`Client::update`]; [`beam_wire::Code::Conflict`] if data in its read set was written
    /// since; [`ClientError::TooLarge`] if a single fact is too large.
    pub async fn transact(
        &self,
        transact: Transact,
        wait: bool,
    ) -> Result<TransactReply, ClientError> {
        let id = transact.id;
        let command = self.command_of(transact).await?;
        let is_first_use = lock(&self.inner().unsent_ids).take(id);
        self.for_one_call().commit_command(id, command, wait || !is_first_use).await
    }

    /// Commits an encoded transaction, and returns the version at which it took effect.
    fn commit_command(
        &self,
        id: TransactionId,
        command: Bytes,
        wait: bool,
    ) -> BoxFuture<'_, Result<TransactReply, ClientError>> {
        Box::pin(async move {
            let copies = Copies::default();
            let reply =
                self.send_command(id, command, &copies, || wait || copies.count() > 0).await?;
            if reply.verdict.is_some() || copies.count() == 1 {
                return Ok(reply);
            }
            // The first request was answered, but a later one may have overtaken it.
            let version = Box::pin(self.first_copy(id, reply.version)).await?;
            let verdict =
                (version != reply.version).then_some(Verdict::Duplicate { of: version.index });
            Ok(TransactReply { version, verdict })
        })
    }

    /// Appends a command. Without `wait`, the version may be that of any of its copies.
    pub(crate) fn append(
        &self,
        id: TransactionId,
        command: Bytes,
        wait: bool,
    ) -> BoxFuture<'_, Result<TransactReply, ClientError>> {
        Box::pin(async move { self.send_command(id, command, &Copies::default(), || wait).await })
    }

    /// `wait` decides for each request whether it asks for the verdict.
    async fn send_command(
        &self,
        id: TransactionId,
        command: Bytes,
        copies: &Copies,
        wait: impl Fn() -> bool + Send + Sync,
    ) -> Result<TransactReply, ClientError> {
        let database = self.own_database()?;
        let client = self.for_command(&command);
        let sending = client.anywhere(Kind::ApiTransact, Changes::Same(id), |peer, deadline| {
            let options = TransactOptions {
                user: self.user.clone(),
                is_user_admin: self.is_user_admin,
                only_deletes: self.only_deletes,
                skips_validation: self.skips_validation,
            };
            let request = TransactRequest { command: command.clone(), wait: wait(), options };
            let request = InDatabase::new(database.clone(), request);
            Box::pin(copies.send(async move { peer.ask(&request, deadline).await }))
        });
        let reply = sending.await?;
        // The version of a duplicate is that of the first request, which may be old.
        if !matches!(reply.verdict, Some(Verdict::Duplicate { .. })) {
            self.observe(reply.version);
        }
        Ok(reply)
    }

    /// Creates an idempotency key for [`Client::update_as`] and [`Client::transaction_as`]. Store
    /// it before the call if you want to repeat the call after a crash. It expires after about a
    /// million log entries (`window` in `[verdicts]` of `topology.toml`). The returned version is
    /// the one at which the key was created, at most 5 s old.
    ///
    /// # Errors
    /// [`ClientError::Unavailable`] if no api node answers within the timeout.
    pub async fn new_id(&self) -> Result<(Version, TransactionId), ClientError> {
        let (version, id) = self.generate_id().await?;
        lock(&self.inner().unsent_ids).add(id);
        Ok((version, id))
    }

    /// As [`Client::new_id`], for a call that knows by itself whether it has sent the id.
    pub(crate) async fn generate_id(&self) -> Result<(Version, TransactionId), ClientError> {
        let version = match self.recent_version() {
            Some(version) => version,
            // Not `Recent`: the views of an isolated datacenter may be so old that the key would
            // expire soon.
            None => match self.query("ASK {}", Position::Latest).await {
                // Such a site then refuses the write itself.
                Err(error)
                    if matches!(error.problem(), Some(Problem::Fenced | Problem::Standby)) =>
                {
                    self.query("ASK {}", Position::Recent).await?.version()
                }
                latest => latest?.version(),
            },
        };
        Ok((version, TransactionId::new(version.index, self.env().random_u128())))
    }

    /// Checks whether a transaction was committed: for example after
    /// [`ClientError::OutcomeUnknown`]. Returns the version of the check, and the version at which
    /// the transaction was committed, if it was. A request that is still in flight may be committed
    /// after the check; to be sure, repeat the call with the same key.
    ///
    /// # Errors
    /// [`ClientError::OutcomeUnknown`] if the idempotency key has expired;
    /// [`ClientError::Unavailable`] if no api node answers within the timeout.
    pub async fn committed(
        &self,
        id: TransactionId,
    ) -> Result<(Version, Option<Version>), ClientError> {
        match self.ask_any(&ApiCommitted { id }).await {
            Ok(CommittedReply { at, committed }) => {
                self.observe(at);
                Ok((at, committed.map(|index| Version { index, ..at })))
            }
            Err(ClientError::Refused { node, error }) if error.code == Code::OutcomeUnknown => {
                Err(ClientError::OutcomeUnknown { id, last: Some(Box::new((node, error))) })
            }
            Err(error) => Err(error),
        }
    }

    /// The version at which an earlier call with a provided key was committed. If there is none,
    /// checks that the key can be used.
    pub(crate) async fn already_committed(
        &self,
        id: TransactionId,
    ) -> Result<Option<Version>, ClientError> {
        let (now, committed) = self.committed(id).await?;
        if committed.is_none() {
            Key::Provided(id).valid_at(now, self.env())?;
        }
        Ok(committed)
    }

    /// Checks whether a request from before a recovery was committed and retained. Returns the
    /// current version, and that of the request. If it was not committed, it cannot be committed
    /// later, because its epoch is over.
    ///
    /// `valid_in` is the epoch of requests that may still be under way. The outcome is unknown
    /// unless a later epoch answers, and the error then names `refusal` as its cause.
    pub(crate) fn committed_before_recovery<'a>(
        &'a self,
        id: TransactionId,
        valid_in: Option<Epoch>,
        refusal: &'a ClientError,
    ) -> BoxFuture<'a, Result<(Version, Option<Version>), ClientError>> {
        Box::pin(async move {
            // If the check fails, the request may have been committed.
            let (now, committed) =
                self.committed(id).await.map_err(|error| error.outcome_unknown(id))?;
            // While the majority of an old epoch still runs, one api node may refuse the request,
            // and another may answer the check from a log that can still commit it.
            if committed.is_none() && valid_in.is_some_and(|epoch| now.epoch <= epoch) {
                return Err(refusal.outcome_unknown(id));
            }
            Ok((now, committed))
        })
    }
}

/// A transaction that changes nothing, and uses up an idempotency key.
pub(crate) fn empty_transaction(id: TransactionId, at: Version) -> Result<Bytes, ClientError> {
    Ok(Builder::new().build(at.epoch, id, at.index, Vec::new()).into_body()?)
}

/// The idempotency key of a write.
#[derive(Clone, Copy)]
pub(crate) enum Key {
    /// Generated for this call. No other client knows it.
    Generated(TransactionId),
    /// Provided by the caller, who may use it again.
    Provided(TransactionId),
}

impl Key {
    fn id(self) -> TransactionId {
        let (Key::Generated(id) | Key::Provided(id)) = self;
        id
    }

    /// The key to use after a recovery, if nothing was committed with this one and the log is now
    /// at version `now`.
    pub(crate) fn valid_at(self, now: Version, env: &Env) -> Result<Key, ClientError> {
        match self {
            key if key.id().born <= now.index => Ok(key),
            Key::Generated(_) => {
                Ok(Key::Generated(TransactionId::new(now.index, env.random_u128())))
            }
            Key::Provided(id) => Err(ClientError::BornAhead { id, now }),
        }
    }
}

/// An encoded write without conditions.
pub(crate) struct Write {
    key: Key,
    /// The only epoch that commits the command.
    epoch: Epoch,
    command: Bytes,
    /// Whether an earlier call has sent it.
    is_sent: bool,
}

impl Write {
    /// The id, which a recovery may replace.
    pub fn id(&self) -> TransactionId {
        self.key.id()
    }

    /// Encodes the write again for a new epoch.
    fn renew(&mut self, now: Version, env: &Env) -> Result<(), ClientError> {
        self.key = self.key.valid_at(now, env)?;
        self.epoch = now.epoch;
        let renewed = |transact| Transact {
            epoch: now.epoch,
            id: self.key.id(),
            read_index: now.index,
            ..transact
        };
        self.command = match Command::decode(&self.command)? {
            Command::Transact(transact) => renewed(transact).into_body()?,
            // If the recovery has lost its parts, it is rejected, and nothing has changed.
            Command::Bulk(bulk) => {
                Command::Bulk(Bulk { transact: renewed(bulk.transact), ..bulk }).encode()
            }
            _ => unreachable!("the command is a transaction"),
        };
        Ok(())
    }
}
