//! Interactive transactions: reads from a snapshot, then an atomic commit.

mod snapshot;

use crate::answer::{QueryResult, Reads};
use crate::client::{Client, lock};
use crate::error::ClientError;
use crate::statement::Statement;
use crate::write::Key;
use beam_wire::command::{AccessPath, Builder, Verdict};
use beam_wire::env::{Size, Sizes};
use beam_wire::message::tagged::Encoded;
use beam_wire::probe::{Bug, is_planted};
use beam_wire::resilience::Backoff;
use beam_wire::{Code, Position, Term, TransactionId, Version};
use futures::FutureExt;
use snapshot::Snapshot;
use std::panic::{AssertUnwindSafe, resume_unwind};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// The maximum pause after the first conflict. It doubles with each further one, up to the limit.
const PAUSE_FIRST: Duration = Duration::from_millis(10);
const PAUSE_MAX: Duration = Duration::from_millis(640);

/// One attempt of a transaction. All queries read the same snapshot, the newest version that the
/// api node knows when the first query starts. An attempt that has missed a write counts only if
/// that made no difference. Queries do not see the writes of this transaction, which are buffered
/// until the commit. Clones are the same attempt.
#[derive(Clone)]
pub struct Transaction {
    inner: Arc<Inner>,
}

struct Inner {
    /// The client, with the deadline of the transaction.
    client: Client,
    /// Locked during the first query, so that concurrent ones wait for its version.
    snapshot: tokio::sync::Mutex<Snapshot>,
    work: Mutex<Option<Work>>,
    /// A recovery has lost the snapshot.
    snapshot_lost: AtomicBool,
}

#[derive(Default)]
struct Work {
    facts: Builder,
    reads: Reads,
    read: bool,
}

/// A committed transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Committed<T> {
    /// The value that the committed attempt returned.
    pub value: T,
    /// The version at which the transaction was committed. A transaction without writes creates no
    /// log entry, so for it this is the version that it read, or, without reads, a recent version.
    /// With an idempotency key ([`Client::transaction_as`]), there always is a log entry.
    pub version: Version,
    /// The number of attempts: 1, and 1 more for each conflict, outdated snapshot or recovery.
    pub attempts: u32,
}

/// How a transaction with an idempotency key ended ([`Client::transaction_as`]). [`Done::outcome`]
/// gives the same as a [`TransactionOutcome`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Done<T> {
    /// Committed by this call: [`TransactionOutcome::Committed`].
    Now(Committed<T>),
    /// Already committed by an earlier call, at this version:
    /// [`TransactionOutcome::AlreadyCommitted`].
    Before(Version),
}

/// How a transaction with an idempotency key ended.
///
/// ```
/// use beam_client::{Committed, Done, Epoch, LogIndex, TransactionOutcome, Version};
///
/// let version = Version { epoch: Epoch(1), index: LogIndex(7) };
/// let done = Done::Now(Committed { value: "booked", version, attempts: 1 });
/// match done.outcome() {
///     TransactionOutcome::Committed(committed) => assert_eq!(committed.value, "booked"),
///     TransactionOutcome::AlreadyCommitted(version) => {
///         println!("committed earlier, at version {version}")
///     }
/// }
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TransactionOutcome<T> {
    /// Committed by this call.
    Committed(Committed<T>),
    /// Already committed by an earlier call with the same idempotency key, at this version. The
    /// value that it returned then is not stored.
    AlreadyCommitted(Version),
}

impl<T> Done<T> {
    /// The same outcome under its standard names.
    pub fn outcome(self) -> TransactionOutcome<T> {
        self.into()
    }
}

impl<T> From<Done<T>> for TransactionOutcome<T> {
    fn from(done: Done<T>) -> TransactionOutcome<T> {
        match done {
            Done::Now(committed) => TransactionOutcome::Committed(committed),
            Done::Before(version) => TransactionOutcome::AlreadyCommitted(version),
        }
    }
}

impl Client {
    /// Runs an interactive transaction: `attempt` reads and writes through its argument, and all of
    /// its writes are committed atomically when it returns `Ok`. If it returns an error, the
    /// transaction is rolled back.
    ///
    /// Transactions are strictly serializable. After a conflict with another transaction, `attempt`
    /// runs again, until the timeout of this client. So it may run several times, and must not have
    /// other side effects that cannot be repeated. It also runs again if the database is recovered
    /// or restored meanwhile, unless the earlier attempt was committed.
    ///
    /// To save a round trip, `attempt` may read a snapshot that lacks the last writes of other
    /// clients. If it has read what those have changed, that is a conflict. If it writes nothing,
    /// fails or panics, it runs again unless its snapshot is known to be the latest.
    ///
    /// ```no_run
    /// use beam_client::{Client, ClientError, Term};
    /// # async fn example(client: Client) -> Result<(), ClientError> {
    /// let iri = |text: &str| Term::Iri(text.to_owned());
    /// let claimed = client
    ///     .transaction(|tx| async move {
    ///         let taken = tx.query("ASK { ?who <urn:name> \"alice\" }").await?;
    ///         if taken.boolean() == Some(true) {
    ///             return Ok::<_, ClientError>(false);
    ///         }
    ///         tx.insert([iri("urn:user:7"), iri("urn:name"), Term::string("alice")], None)?;
    ///         Ok(true)
    ///     })
    ///     .await?;
    /// println!("{} at {}", claimed.value, claimed.version);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// The error of `attempt`; [`ClientError::Conflicts`] if conflicts continued until the timeout;
    /// [`ClientError::TooLarge`] if the writes exceed the size limit;
    /// [`ClientError::OutcomeUnknown`] if the commit was sent, but the response was lost; otherwise
    /// as [`Client::query`].
    pub async fn transaction<T, E, F, Fut>(&self, attempt: F) -> Result<Committed<T>, E>
    where
        F: Fn(Transaction) -> Fut,
        Fut: Future<Output = Result<T, E>>,
        E: From<ClientError>,
    {
        Ok(self.for_one_call().attempts(&mut None, attempt).await?.0)
    }

    /// As [`Client::transaction`], with an idempotency key from [`Client::new_id`]. After an
    /// unknown outcome or a crash, call it again with the same key: the transaction is committed at
    /// most once. If an earlier call has committed it, `attempt` does not run, and
    /// [`Done::outcome`] is [`TransactionOutcome::AlreadyCommitted`].
    ///
    /// Keys expire after about a million log entries (`window` in `[verdicts]` of `topology.toml`),
    /// so retry within minutes.
    ///
    /// # Errors
    /// As [`Client::transaction`]. [`ClientError::OutcomeUnknown`] also if no api node answers,
    /// because an earlier call may have succeeded, and if the key has expired;
    /// [`ClientError::BornAhead`].
    pub async fn transaction_as<T, E, F, Fut>(
        &self,
        id: TransactionId,
        attempt: F,
    ) -> Result<Done<T>, E>
    where
        F: Fn(Transaction) -> Fut,
        Fut: Future<Output = Result<T, E>>,
        E: From<ClientError>,
    {
        let client = self.for_one_call();
        if let Some(before) =
            client.already_committed(id).await.map_err(|error| error.with_provided_key(id))?
        {
            return Ok(Done::Before(before));
        }
        let attempt_failed = AtomicBool::new(false);
        let attempt = |tx| {
            let attempting = attempt(tx);
            async {
                let result = attempting.await;
                attempt_failed.store(result.is_err(), Ordering::Relaxed);
                result
            }
        };
        match client.attempts(&mut Some(id), attempt).await {
            // A duplicate: of an earlier request of this call, or of one that was still in flight.
            Ok((committed, true)) => Ok(Done::Before(committed.version)),
            Ok((committed, false)) => Ok(Done::Now(committed)),
            // An earlier request may have been committed, and its writes may be the reason why this
            // attempt failed.
            Err(error) => match client.committed(id).await {
                Ok((_, Some(before))) => Ok(Done::Before(before)),
                Err(unknown) if attempt_failed.load(Ordering::Relaxed) => {
                    Err(unknown.outcome_unknown(id).into())
                }
                _ => Err(error),
            },
        }
    }

    /// Runs attempts until one is committed. Also returns whether the commit was a duplicate of an
    /// earlier request.
    async fn attempts<T, E, F, Fut>(
        &self,
        id: &mut Option<TransactionId>,
        attempt: F,
    ) -> Result<(Committed<T>, bool), E>
    where
        F: Fn(Transaction) -> Fut,
        Fut: Future<Output = Result<T, E>>,
        E: From<ClientError>,
    {
        let mut backoff = Backoff::new(PAUSE_FIRST, PAUSE_MAX);
        let provided = id.is_some();
        let mut snapshot = Snapshot::default();
        for attempts in 1.. {
            let transaction = Transaction::begin(self, std::mem::take(&mut snapshot));
            // A panic counts as an error: a program may insist on a fact that it knows to be there.
            // Errors need not be `Send`, so they cannot wait here until the snapshot is confirmed.
            let mut value =
                match AssertUnwindSafe(attempt(transaction.clone())).catch_unwind().await {
                    Ok(Ok(value)) => Some(value),
                    _ if !transaction.is_failure_final() => None,
                    Ok(Err(error)) => {
                        transaction.rollback();
                        return Err(error);
                    }
                    Err(panic) => resume_unwind(panic),
                };
            let gets_verdict = value.is_some() && (provided || transaction.has_writes());
            if !gets_verdict {
                let used = transaction.inner.snapshot.lock().await;
                snapshot = used.successor().await;
                value = value.filter(|_| used.is_confirmed());
            }
            let again = match value {
                None => {
                    transaction.rollback();
                    if !transaction.is_snapshot_lost() {
                        continue;
                    }
                    None
                }
                Some(value) => match transaction.clone().commit(id, provided).await {
                    Ok((version, duplicate)) => {
                        return Ok((Committed { value, version, attempts }, duplicate));
                    }
                    Err(error @ ClientError::EpochChanged { .. }) => {
                        // An earlier request with this id may have been committed before the
                        // recovery.
                        if let Some(sent) = *id {
                            let epoch = transaction.version().await.map(|at| at.epoch);
                            let (now, made) =
                                self.committed_before_recovery(sent, epoch, &error).await?;
                            if let Some(version) = made {
                                return Ok((Committed { value, version, attempts }, provided));
                            }
                            if provided {
                                Key::Provided(sent).valid_at(now, self.env())?;
                            } else {
                                *id = None;
                            }
                        }
                        Some(error)
                    }
                    Err(error) => match error {
                        ClientError::Refused { node, error } if error.code == Code::Conflict => {
                            Some(ClientError::Conflicts { attempts, node, error })
                        }
                        error => {
                            let error = match *id {
                                Some(id) if provided => error.with_provided_key(id),
                                _ => error,
                            };
                            return Err(error.into());
                        }
                    },
                },
            };
            // After a recovery, the api node may not know the new epoch yet.
            if !matches!(again, Some(ClientError::Conflicts { .. })) {
                snapshot = Snapshot::at(Position::Latest);
            }
            let wait = backoff.scattered(|below| self.env().random_below(below));
            if let (true, Some(error)) = (self.env().now() + wait >= self.deadline(), again) {
                return Err(error.into());
            }
            self.env().sleep(wait).await;
        }
        unreachable!("the loop only ends by returning")
    }
}

impl Transaction {
    fn begin(client: &Client, snapshot: Snapshot) -> Transaction {
        let (snapshot, work) = (snapshot.into(), Mutex::new(Some(Work::default())));
        Transaction {
            inner: Arc::new(Inner {
                client: client.clone(),
                snapshot,
                work,
                snapshot_lost: AtomicBool::new(false),
            }),
        }
    }

    /// Runs a SPARQL query on the snapshot of the transaction.
    ///
    /// # Errors
    /// As [`Client::query`]; [`ClientError::Over`] after the end of the attempt.
    pub async fn query(&self, sparql: &str) -> Result<QueryResult, ClientError> {
        self.query_statement(&Statement::new(sparql)).await
    }

    /// As [`Transaction::query`], with bindings or other options.
    ///
    /// # Errors
    /// As [`Transaction::query`] and [`Client::query_statement`].
    pub async fn query_statement(&self, statement: &Statement) -> Result<QueryResult, ClientError> {
        self.at_work(|_| Ok(()))?;
        let mut snapshot = self.inner.snapshot.lock().await;
        let (answer, reads) = match snapshot.version {
            None => {
                let (answer, reads) = self.read_first(statement, &mut snapshot).await?;
                snapshot.version = Some(answer.version);
                (answer, reads)
            }
            Some(known) => {
                drop(snapshot);
                let read = self.read(statement, Position::Exact(known)).await;
                if let Err(ClientError::EpochChanged { .. }) = read {
                    self.inner.snapshot_lost.store(true, Ordering::Relaxed);
                }
                read?
            }
        };
        self.at_work(|work| {
            if work.read && is_planted(Bug::ReadSetIncomplete) {
                return Ok(());
            }
            work.read = true;
            work.reads.fine.extend(&reads.fine);
            work.reads.coarse.extend(&reads.coarse);
            Ok(())
        })?;
        Ok(answer)
    }

    async fn read_first(
        &self,
        statement: &Statement,
        snapshot: &mut Snapshot,
    ) -> Result<(QueryResult, Reads), ClientError> {
        let position = snapshot.position(&self.inner.client);
        let read = self.read(statement, position).await;
        // A recovery may have lost the version that this client has seen last, and a write may have
        // removed what is too large.
        let code = read.as_ref().err().and_then(ClientError::code);
        let depends_on_version = matches!(
            code,
            Some(
                Code::WrongEpoch
                    | Code::Ahead
                    | Code::TooOld
                    | Code::QueryTooLarge
                    | Code::TooLarge
            )
        );
        if position == Position::Latest || !depends_on_version {
            return read;
        }
        *snapshot = Snapshot::at(Position::Latest);
        self.read(statement, Position::Latest).await
    }

    async fn read(
        &self,
        statement: &Statement,
        position: Position,
    ) -> Result<(QueryResult, Reads), ClientError> {
        self.inner
            .client
            .until_complete(|client| Self::read_once(client, statement, position))
            .await
    }

    async fn read_once(
        client: Client,
        statement: &Statement,
        position: Position,
    ) -> Result<(QueryResult, Reads), ClientError> {
        let mut request = statement.as_query(position);
        request.options.in_transaction = true;
        let answer =
            client.for_statement(statement)?.answer(Encoded::of(&request), position).await?;
        answer.all_and_reads().await
    }

    /// Adds an insert to the transaction. `fact` is subject, predicate and object; the default
    /// graph is used if `graph` is none.
    ///
    /// # Errors
    /// [`ClientError::Term`] if a term is invalid; [`ClientError::Over`] after the end of the
    /// attempt.
    pub fn insert(&self, fact: [Term; 3], graph: Option<Term>) -> Result<(), ClientError> {
        self.at_work(|work| Ok(work.facts.insert(fact, graph)?))
    }

    /// Adds a delete to the transaction. Deletes are applied before inserts, in whatever order they
    /// are added.
    ///
    /// # Errors
    /// As [`Transaction::insert`].
    pub fn delete(&self, fact: [Term; 3], graph: Option<Term>) -> Result<(), ClientError> {
        self.at_work(|work| Ok(work.facts.delete(fact, graph)?))
    }

    /// The version of the snapshot; none before the first query has returned.
    pub async fn version(&self) -> Option<Version> {
        self.inner.snapshot.lock().await.version
    }

    /// Whether an error of the program's code ends the transaction. Otherwise it may be due to the
    /// snapshot.
    fn is_failure_final(&self) -> bool {
        let client = &self.inner.client;
        if self.is_snapshot_lost() {
            return client.env().now() >= client.deadline();
        }
        self.inner.snapshot.try_lock().is_ok_and(|snapshot| snapshot.is_confirmed())
    }

    fn is_snapshot_lost(&self) -> bool {
        self.inner.snapshot_lost.load(Ordering::Relaxed)
    }

    fn has_writes(&self) -> bool {
        lock(&self.inner.work).as_ref().is_some_and(|work| !work.facts.is_empty())
    }

    fn at_work(
        &self,
        with: impl FnOnce(&mut Work) -> Result<(), ClientError>,
    ) -> Result<(), ClientError> {
        with(lock(&self.inner.work).as_mut().ok_or(ClientError::Over)?)
    }

    /// Discards the buffered writes.
    fn rollback(&self) {
        *lock(&self.inner.work) = None;
    }

    /// Commits the writes, with the read set. All attempts use the same id. An attempt that had a
    /// conflict can never be committed later, because the conflicting write stays in the log. So at
    /// most one of the attempts is committed, also if responses are lost.
    ///
    /// A transaction without writes needs no log entry, unless the caller has provided the id:
    /// another call with the same id may write.
    async fn commit(
        self,
        id: &mut Option<TransactionId>,
        provided: bool,
    ) -> Result<(Version, bool), ClientError> {
        let work = lock(&self.inner.work).take().ok_or(ClientError::Over)?;
        let read = self.version().await;
        let needs_no_entry = work.facts.is_empty() && !provided;
        if let (Some(read), true) = (read, needs_no_entry) {
            return Ok((read, false));
        }
        let client = &self.inner.client;
        let (known, fresh) = client.new_id().await?;
        if needs_no_entry {
            return Ok((known, false));
        }
        let id = *id.get_or_insert(fresh);
        let at = *self.inner.snapshot.lock().await.version.get_or_insert(known);
        let reads =
            if work.read { work.reads.within_bounds(client.env().sizes()) } else { Vec::new() };
        let transact = work.facts.build(at.epoch, id, at.index, reads);
        // With a provided id, wait for the verdict: another call may have committed first, and its
        // value is unknown.
        let reply = client.transact(transact, provided).await?;
        Ok((reply.version, matches!(reply.verdict, Some(Verdict::Duplicate { .. }))))
    }
}

impl Reads {
    /// The most precise read set within the size limit.
    fn within_bounds(self, sizes: &Sizes) -> Vec<u64> {
        let fits = [self.fine, self.coarse]
            .into_iter()
            .find(|reads| !sizes.is_exceeded(Size::ReadPaths, reads.len()));
        fits.map_or_else(
            || vec![AccessPath::Everything.hash()],
            |reads| reads.into_iter().collect(),
        )
    }
}
