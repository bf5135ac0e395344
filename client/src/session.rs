//! Sessions: read your writes, and monotonic reads.

use crate::answer::{Answer, QueryResult};
use crate::client::{Client, lock};
use crate::error::ClientError;
use crate::transaction::{Committed, Transaction};
use beam_wire::command::Builder;
use beam_wire::message::api::Outcome;
use beam_wire::{Position, Version};
use std::sync::Mutex;

/// A session guarantees that you read your writes, and that reads are monotonic: each call reads a version at least as new as
/// those that the session has read or written, whichever api node or datacenter answers. That costs nothing while the views keep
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
}

impl Client {
    /// Starts a session.
    pub fn session(&self) -> Session {
        Session::new(self.clone(), None)
    }

    /// Continues a session at the version that [`Session::seen`] has returned, possibly in another process.
    pub fn session_from(&self, seen: Version) -> Session {
        Session::new(self.clone(), Some(seen))
    }
}

impl Session {
    fn new(client: Client, seen: Option<Version>) -> Session {
        Session { client, seen: Mutex::new(Seen { newest: seen, unchecked: None }) }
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

    fn position(&self) -> Position {
        self.seen().map_or(Position::Recent, Position::AtLeast)
    }

    /// As [`Client::query`], at a version that is at least as new as all that the session has read or written.
    ///
    /// # Errors
    /// As [`Client::query`]; [`ClientError::EpochChanged`] if a recovery or restore has lost such a version. The error persists
    /// until [`Session::forget`].
    pub async fn query(&self, sparql: &str) -> Result<Answer, ClientError> {
        self.query_with(&self.client, sparql).await
    }

    async fn query_with(&self, client: &Client, sparql: &str) -> Result<Answer, ClientError> {
        self.check().await?;
        let answer = client.query(sparql, self.position()).await?;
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
        let version = self.client.write(facts).await?;
        self.observe_write(version);
        Ok(version)
    }
}
