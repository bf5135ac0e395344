//! Sessions: read your writes, and monotonic reads.

use crate::answer::{Answer, QueryResult};
use crate::client::{Client, lock};
use crate::error::ClientError;
use crate::report::UpdateReport;
use crate::statement::Statement;
use crate::transaction::{Committed, Transaction};
use beam_wire::command::Builder;
use beam_wire::message::api::Outcome;
use beam_wire::message::log::Place;
use beam_wire::probe::{Bug, is_planted};
use beam_wire::{Code, Epoch, Position, Version};
use std::collections::BTreeMap;
use std::sync::Mutex;

/// A session guarantees that you read your writes, and that reads are monotonic: each call reads a
/// version at least as new as those that the session has read or written, whichever api node or
/// datacenter answers. Each call is followed by a short request, in which the nearest log node
/// confirms that it has the session's very entry. An update or a transaction is also preceded by
/// one. Unlike [`Position::Latest`], it needs no round trip to a quorum. All requests of a call
/// share the client's timeout.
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

#[derive(Default)]
struct Seen {
    /// The newest version, and what is proved of it or of an earlier one.
    newest: Option<Place>,
    /// The newest version of each older epoch, until it is checked that the newest epoch includes
    /// it.
    unchecked: BTreeMap<Epoch, Place>,
}

impl Seen {
    /// Notes a write in another epoch than that of the newest version. It may be the older one: log
    /// nodes that a recovery has left behind accept writes until they notice it.
    fn note_write(&mut self, version: Version) {
        let older = match self.newest {
            Some(newest) if newest.version.epoch < version.epoch => newest,
            Some(newest) if newest.version.epoch > version.epoch => Place::of(version),
            _ => return,
        };
        let kept = self.unchecked.entry(older.version.epoch).or_insert(older);
        if kept.version < older.version {
            *kept = older;
        }
    }

    fn first_unchecked(&self) -> Option<Place> {
        self.unchecked.values().next().copied()
    }
}

impl Client {
    /// Starts a session.
    pub fn session(&self) -> Session {
        Session::new(self.clone(), None)
    }

    /// Continues a session at the version that [`Session::seen`] has returned, possibly in another
    /// process. A version does not name its log: the session takes it for one of the database that
    /// answers first. [`Client::resume_session`] does not.
    pub fn session_from(&self, seen: Version) -> Session {
        self.resume_session(Place::of(seen))
    }

    /// Continues a session at the place that [`Session::place`] has returned, possibly in another
    /// process.
    pub fn resume_session(&self, place: Place) -> Session {
        Session::new(self.clone(), Some(place))
    }
}

impl Session {
    fn new(client: Client, newest: Option<Place>) -> Session {
        Session { client, seen: Mutex::new(Seen { newest, unchecked: BTreeMap::new() }) }
    }

    /// The newest version that the session has read or written; none before the first call. Another
    /// session can continue from it: [`Client::session_from`].
    pub fn seen(&self) -> Option<Version> {
        self.newest().map(|place| place.version)
    }

    /// As [`Session::seen`], with the proof that [`Client::resume_session`] needs. It can be stored
    /// with serde.
    pub fn place(&self) -> Option<Place> {
        // A write after a recovery must not hide what that recovery has lost.
        let seen = lock(&self.seen);
        seen.first_unchecked().or(seen.newest)
    }

    fn newest(&self) -> Option<Place> {
        lock(&self.seen).newest
    }

    /// Resets the session, so that the next call may read any version: after
    /// [`ClientError::EpochChanged`].
    pub fn forget(&self) {
        *lock(&self.seen) = Seen::default();
    }

    /// The session's place if it had seen this version, too. Its last proved entry with data stays,
    /// for the log to check.
    fn advanced_to(&self, version: Version) -> Place {
        match self.newest() {
            Some(place) if place.version >= version => place,
            Some(place) => Place { version, leader: None, ..place },
            None => Place::of(version),
        }
    }

    /// Concurrent calls end in any order, so the newest place is kept.
    fn keep(&self, place: Place) {
        let mut seen = lock(&self.seen);
        if seen.newest.is_none_or(|newest| newest.version <= place.version) {
            seen.newest = Some(place);
        }
    }

    /// The session has read this version, which must include all earlier ones.
    async fn observe_read(&self, client: &Client, version: Version) -> Result<(), ClientError> {
        self.prove(client, self.advanced_to(version)).await
    }

    /// The session has written this version, which may not include earlier ones of another epoch.
    async fn observe_write(&self, client: &Client, version: Version) {
        lock(&self.seen).note_write(version);
        let place = self.advanced_to(version);
        self.keep(place);
        // The write has succeeded whatever these find. The next read repeats what has failed, and
        // returns the error.
        if self.check(client).await.is_ok() {
            let _ = self.prove(client, place).await;
        }
    }

    /// Fails if a recovery has lost a version that the session has read or written.
    async fn check(&self, client: &Client) -> Result<(), ClientError> {
        loop {
            let Some(Place { version, .. }) = lock(&self.seen).first_unchecked() else {
                return Ok(());
            };
            let answered_in =
                client.query_all("ASK {}", Position::AtLeast(version)).await?.version.epoch;
            match self.newest().filter(|newest| newest.version.epoch > answered_in) {
                // Nodes that were left behind still have the version. They refuse the newest place,
                // so the client goes to others.
                Some(newest) => self.prove(client, newest).await?,
                None => lock(&self.seen).unchecked.retain(|_, place| place.version != version),
            }
        }
    }

    /// Fails if the database does not have what the session has proved before.
    async fn check_place(&self, client: &Client) -> Result<(), ClientError> {
        match self.newest().filter(|place| place.log.is_some()) {
            Some(place) => self.prove(client, place).await,
            None => Ok(()),
        }
    }

    /// Has the log check a place and complete it, and keeps the result.
    async fn prove(&self, client: &Client, place: Place) -> Result<(), ClientError> {
        self.keep(client.prove_place(place).await?);
        Ok(())
    }

    fn position(&self) -> Position {
        if is_planted(Bug::SessionForgets) {
            return Position::Recent;
        }
        self.seen().map_or(Position::Recent, Position::AtLeast)
    }

    /// As [`Client::query`], at a version that is at least as new as all that the session has read
    /// or written.
    ///
    /// # Errors
    /// As [`Client::query`]; [`ClientError::EpochChanged`] if a recovery or restore has lost such a
    /// version, or the log was replaced by another or by an earlier copy. The error persists until
    /// [`Session::forget`].
    pub async fn query(&self, sparql: &str) -> Result<Answer, ClientError> {
        self.query_statement(&Statement::new(sparql)).await
    }

    /// As [`Session::query`], with bindings or other options.
    ///
    /// # Errors
    /// As [`Session::query`] and [`Client::query_statement`].
    pub async fn query_statement(&self, statement: &Statement) -> Result<Answer, ClientError> {
        self.query_with(&self.client.for_one_call(), statement).await
    }

    async fn query_with(
        &self,
        client: &Client,
        statement: &Statement,
    ) -> Result<Answer, ClientError> {
        self.check(client).await?;
        let answer = client.query_statement(statement, self.position()).await;
        // The version may be ahead because the database was replaced by a shorter one.
        if matches!(&answer, Err(ClientError::Refused { error, .. }) if error.code == Code::Ahead) {
            self.check_place(client).await?;
        }
        let answer = answer?;
        self.observe_read(client, answer.version()).await?;
        Ok(answer)
    }

    /// As [`Session::query`], and returns the whole result.
    ///
    /// # Errors
    /// As [`Session::query`].
    pub async fn query_all(&self, sparql: &str) -> Result<QueryResult, ClientError> {
        let statement = &Statement::new(sparql);
        let query =
            |client: Client| async move { self.query_with(&client, statement).await?.all().await };
        self.client.for_one_call().until_complete(query).await
    }

    /// As [`Client::update`]. Its conditions read a version that is at least as new as all that the
    /// session has read or written.
    ///
    /// # Errors
    /// As [`Client::update`].
    pub async fn update(&self, sparql: &str) -> Result<Outcome, ClientError> {
        Ok(self.update_with_report(&Statement::new(sparql), false).await?.outcome)
    }

    /// As [`Session::update`], with bindings or other options. With `counted`, the report says how
    /// many facts have changed.
    ///
    /// # Errors
    /// As [`Client::update_statement`].
    pub async fn update_with_report(
        &self,
        statement: &Statement,
        counted: bool,
    ) -> Result<UpdateReport, ClientError> {
        let client = &self.client.for_one_call();
        self.check_place(client).await?;
        self.check(client).await?;
        let report = client.update_with_report(statement, self.seen(), counted).await?;
        self.observe_write(client, report.outcome.version).await;
        Ok(report)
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
        let client = &self.client.for_one_call();
        self.check_place(client).await?;
        self.check(client).await?;
        let attempt = |transaction: Transaction| {
            let attempting = attempt(transaction.clone());
            async move {
                let value = attempting.await?;
                let (seen, read) = (self.seen(), transaction.version().await);
                // A recovery may have lost data on which the caller has based this transaction.
                if let Some(seen) =
                    seen.filter(|seen| read.is_some_and(|read| read.epoch > seen.epoch))
                {
                    client.query_all("ASK {}", Position::AtLeast(seen)).await?;
                }
                Ok::<T, E>(value)
            }
        };
        let committed = client.transaction(attempt).await?;
        self.observe_write(client, committed.version).await;
        Ok(committed)
    }

    /// As [`Client::write`].
    ///
    /// # Errors
    /// As [`Client::write`].
    pub async fn write(&self, facts: Builder) -> Result<Version, ClientError> {
        let client = &self.client.for_one_call();
        let version = client.write(facts).await?;
        self.observe_write(client, version).await;
        Ok(version)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use beam_wire::LogIndex;

    fn version(epoch: u64, index: u64) -> Version {
        Version { epoch: Epoch(epoch), index: LogIndex(index) }
    }

    #[test]
    fn the_newest_version_of_each_older_epoch_is_left_to_check() {
        for (writes, unchecked) in [
            (vec![version(7, 90)], vec![]),
            (vec![version(9, 90)], vec![version(7, 50)]),
            (vec![version(1, 60), version(1, 80), version(1, 70)], vec![version(1, 80)]),
            (vec![version(1, 60), version(9, 90)], vec![version(1, 60), version(7, 50)]),
        ] {
            let mut seen = Seen { newest: Some(Place::of(version(7, 50))), ..Seen::default() };
            writes.iter().for_each(|write| seen.note_write(*write));
            assert_eq!(
                Vec::from_iter(seen.unchecked.values().map(|place| place.version)),
                unchecked,
                "{writes:?}"
            );
        }
    }
}
