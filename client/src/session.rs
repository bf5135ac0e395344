//! Sessions: read your writes, and monotonic reads.

use crate::answer::{Answer, QueryResult};
use crate::client::{Client, lock};
use crate::error::ClientError;
use crate::reach::Changes;
use crate::transaction::{Committed, Transaction};
use beam_wire::command::Builder;
use beam_wire::message::Kind;
use beam_wire::message::api::{ApiIdentity, Outcome};
use beam_wire::message::log::LogIdentity;
use beam_wire::{CallError, Code, Position, Version};
use std::sync::Mutex;
use std::time::Duration;

/// The log is checked beside a query, in a request of its own. After a query that took longer than this it is checked again: the query
/// may have waited until a new database was there.
const CHECK_HOLDS: Duration = Duration::from_millis(250);

/// A session guarantees that you read your writes, and that reads are monotonic: each call reads a version at least as new as
/// those that the session has read or written, whichever api node or datacenter answers. That adds no delay to a query while the views keep
/// up with the log, unlike [`Position::Latest`], which needs a round trip to a quorum.
///
/// ```no_run
/// # async fn example(client: beam_client::Client) -> Result<(), beam_client::ClientError> {
/// let session = client.session();
/// session.update("INSERT DATA { <urn:alice> <urn:age> 41 }").await?;
/// let answer = session.query_all("SELECT ?age { <urn:alice> <urn:age> ?age }").await?;
/// assert_eq!(answer.rows.len(), 1, "a session reads its own writes");
/// # Ok(())
/// # }
/// ```
pub struct Session {
    client: Client,
    seen: Mutex<Seen>,
}

#[derive(Clone, Copy, Default)]
struct Seen {
    newest: Option<Version>,
    /// The newest version of an older epoch, if the session has written in a newer one since. It is not checked yet whether the
    /// newer epoch includes it.
    unchecked: Option<Version>,
    /// The log that these versions are of, once an api node has named it.
    log: Option<LogIdentity>,
}

impl Client {
    /// Starts a session.
    pub fn session(&self) -> Session {
        Session::new(self.clone(), None)
    }

    /// Continues a session at the version that [`Session::seen`] has returned, possibly in another process. A version does
    /// not name its log: the session takes it for one of the database that answers first.
    pub fn session_from(&self, seen: Version) -> Session {
        Session::new(self.clone(), Some(seen))
    }
}

impl Session {
    fn new(client: Client, seen: Option<Version>) -> Session {
        Session { client, seen: Mutex::new(Seen { newest: seen, ..Seen::default() }) }
    }

    /// The newest version that the session has read or written; none before the first call. Another session can continue from it:
    /// [`Client::session_from`].
    pub fn seen(&self) -> Option<Version> {
        lock(&self.seen).newest
    }

    /// Resets the session, so that the next call may read any version: after [`ClientError::EpochChanged`].
    pub fn forget(&self) {
        *lock(&self.seen) = Seen::default();
    }

    /// The session has read this version, which includes all earlier ones.
    fn observe_read(&self, version: Version) {
        let mut seen = lock(&self.seen);
        seen.newest = seen.newest.max(Some(version));
    }

    /// The session has written this version, which may not include earlier ones of another epoch.
    fn observe_write(&self, version: Version) {
        let mut seen = lock(&self.seen);
        seen.unchecked = seen.unchecked.or(seen.newest.filter(|newest| newest.epoch < version.epoch));
        seen.newest = seen.newest.max(Some(version));
    }

    /// Fails if a recovery has lost a version that the session has read or written.
    async fn check(&self) -> Result<(), ClientError> {
        let unchecked = lock(&self.seen).unchecked;
        if let Some(version) = unchecked {
            self.client.query_all("ASK {}", Position::AtLeast(version)).await?;
            lock(&self.seen).unchecked = None;
        }
        Ok(())
    }

    /// Fails if the database has another log than the one that the session has used.
    async fn check_log(&self) -> Result<(), ClientError> {
        let asking = self.client.anywhere(Kind::ApiIdentity, Changes::Nothing, |peer, deadline| {
            Box::pin(async move {
                let log = match peer.ask(&ApiIdentity, deadline).await {
                    Err(error) if error.code == Code::UnknownKind => None,
                    reply => reply?.log,
                };
                Ok((peer.info().hello.name.clone(), log))
            })
        });
        let (node, Some(found)) = Box::pin(asking).await? else { return Ok(()) };
        let known = *lock(&self.seen).log.get_or_insert(found);
        if known == found {
            return Ok(());
        }
        let message = format!(
            "this session has used log {known}, and the database now has log {found}: what the session has read and written is not \
             in it. Reset the session, and read the newest version"
        );
        Err(ClientError::EpochChanged { node, error: CallError::never(Code::WrongEpoch, message) })
    }

    fn position(&self) -> Position {
        self.seen().map_or(Position::Recent, Position::AtLeast)
    }

    /// As [`Client::query`], at a version that is at least as new as all that the session has read or written.
    ///
    /// # Errors
    /// As [`Client::query`]; [`ClientError::EpochChanged`] if a recovery or restore has lost such a version, or the log was
    /// replaced by another. The error persists until [`Session::forget`].
    pub async fn query(&self, sparql: &str) -> Result<Answer, ClientError> {
        self.query_with(&self.client, sparql).await
    }

    async fn query_with(&self, client: &Client, sparql: &str) -> Result<Answer, ClientError> {
        self.check().await?;
        let began = client.env().now();
        let (checked, answer) = futures::join!(self.check_log(), client.query(sparql, self.position()));
        checked?;
        if client.env().now() - began > CHECK_HOLDS {
            self.check_log().await?;
        }
        let answer = answer?;
        self.observe_read(answer.version());
        Ok(answer)
    }

    /// As [`Session::query`], and returns the whole result.
    ///
    /// # Errors
    /// As [`Session::query`].
    pub async fn query_all(&self, sparql: &str) -> Result<QueryResult, ClientError> {
        let query = |client: Client| async move { self.query_with(&client, sparql).await?.all().await };
        self.client.for_one_call().until_complete(query).await
    }

    /// As [`Client::update`]. Its conditions read a version that is at least as new as all that the session has read or written.
    ///
    /// # Errors
    /// As [`Client::update`].
    pub async fn update(&self, sparql: &str) -> Result<Outcome, ClientError> {
        self.check_log().await?;
        self.check().await?;
        let outcome = self.client.update_at_least(sparql, self.seen()).await?;
        self.observe_read(outcome.version);
        Ok(outcome)
    }

    /// As [`Client::transaction`], which always reads the newest version.
    ///
    /// # Errors
    /// As [`Client::transaction`]; [`ClientError::EpochChanged`] as [`Session::query`].
    pub async fn transaction<T, E, F, Fut>(&self, attempt: F) -> Result<Committed<T>, E>
    where
        F: Fn(Transaction) -> Fut,
        Fut: Future<Output = Result<T, E>>,
        E: From<ClientError>,
    {
        self.check_log().await?;
        self.check().await?;
        let attempt = |transaction: Transaction| {
            let attempting = attempt(transaction.clone());
            async move {
                let value = attempting.await?;
                let (seen, read) = (self.seen(), transaction.version().await);
                // A recovery may have lost data on which the caller has based this transaction.
                if let Some(seen) = seen.filter(|seen| read.is_some_and(|read| read.epoch > seen.epoch)) {
                    self.client.query_all("ASK {}", Position::AtLeast(seen)).await?;
                }
                Ok::<T, E>(value)
            }
        };
        let committed = self.client.transaction(attempt).await?;
        self.observe_write(committed.version);
        Ok(committed)
    }

    /// As [`Client::write`].
    ///
    /// # Errors
    /// As [`Client::write`].
    pub async fn write(&self, facts: Builder) -> Result<Version, ClientError> {
        // A blind write depends on nothing that the session has seen, so it only learns the log.
        if lock(&self.seen).log.is_none() {
            self.check_log().await?;
        }
        let version = self.client.write(facts).await?;
        self.observe_write(version);
        Ok(version)
    }
}
