//! The past of the database: versions by time, who changed what, and the difference of two
//! versions.

use crate::client::Client;
use crate::error::ClientError;
use crate::reach::Changes;
use beam_wire::message::Call;
use beam_wire::message::api::FactChange;
use beam_wire::message::database::InDatabase;
use beam_wire::message::history::{
    ApiDifference, ApiHistory, ApiPast, ApiVersionAt, History, Past, Subset,
};
use beam_wire::message::loads::{ApiHistoryRows, HistoryRows, LoadId};
use beam_wire::message::request::HistoryOptions;
use beam_wire::message::request::{ChangesOptions, DifferenceRequest};
use beam_wire::quic::{CallOptions, Caller};
use beam_wire::time::When;
use beam_wire::{CallError, Code, Name, Position, Timestamp, Version};
use std::time::Duration;

const PAST_WITHIN: Duration = Duration::from_secs(2);

impl Client {
    /// The version that was the newest at a time. Read it with [`Position::Exact`].
    ///
    /// ```no_run
    /// use beam_client::Position;
    /// use std::time::Duration;
    /// # async fn example(client: beam_client::Client) -> Result<(), beam_client::ClientError> {
    /// let version = client.version_at(client.now().before(Duration::from_secs(600))).await?;
    /// let then = client.query_all("SELECT * { <urn:alice> ?p ?o }", Position::Exact(version)).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`Code::TooOld`] before the history, and [`Code::Ahead`] in the future; otherwise as
    /// [`Client::query`].
    pub async fn version_at(&self, time: Timestamp) -> Result<Version, ClientError> {
        self.ask_any(&ApiVersionAt { time }).await
    }

    /// The time by the clock of this machine.
    pub fn now(&self) -> Timestamp {
        Timestamp::from_unix(self.env().unix_time())
    }

    /// The position of a version as a person names it.
    ///
    /// # Errors
    /// As [`Client::version_at`].
    pub async fn position_of(&self, when: When) -> Result<Position, ClientError> {
        Ok(match (when, when.time(self.now())) {
            (_, Some(time)) => Position::Exact(self.version_at(time).await?),
            (When::Index(Some(epoch), index), _) => Position::Exact(Version { epoch, index }),
            // The newest epoch that views know: that works without the log.
            (When::Index(None, index), _) => {
                Position::Exact(Version { index, ..self.recent_version_of_cluster().await? })
            }
            (When::Recent, _) => Position::Recent,
            _ => Position::Latest,
        })
    }

    /// The version that a person names.
    ///
    /// # Errors
    /// As [`Client::version_at`].
    pub async fn named_version(&self, when: When) -> Result<Version, ClientError> {
        Ok(self.version_to_read(self.position_of(when).await?).await?.version)
    }

    /// The same as the beginning of a [history](Client::history): none for a time before the
    /// history.
    ///
    /// # Errors
    /// As [`Client::version_at`].
    pub async fn beginning_of(&self, since: When) -> Result<Option<Version>, ClientError> {
        match self.named_version(since).await {
            Err(error) if error.code() == Some(Code::TooOld) => Ok(None),
            version => version.map(Some),
        }
    }

    /// How far back the database can be read. It is a part of the status, so it waits for two
    /// seconds at most.
    ///
    /// # Errors
    /// [`ClientError::Refused`] at once if some data has no view; otherwise as
    /// [`Client::api_load`].
    pub async fn past(&self) -> Result<Past, ClientError> {
        self.ending(self.deadline_after(PAST_WITHIN)).ask_any(&ApiPast).await
    }

    /// The newest transactions that have changed some facts, at most 1,000: those after one
    /// version, or as far back as the history goes, up to another. It takes about as long as they
    /// are large.
    ///
    /// # Errors
    /// As [`Client::query`].
    pub async fn history(
        &self,
        after: Option<Version>,
        until: Position,
        subset: &Subset,
        limit: u32,
    ) -> Result<History, ClientError> {
        let history = ApiHistory {
            after,
            until: self.fresh_enough(until).await?,
            subset: subset.clone(),
            limit,
        };
        let request = ApiHistoryRows {
            history,
            listed: Vec::new(),
            options: HistoryOptions { splits_loads: true },
        };
        self.ask_any(&request).await.map(History::from)
    }

    /// The facts that only one of two versions has, as a stream. The timeout is for all of them:
    /// see [`Client::within`].
    ///
    /// # Errors
    /// As [`Client::query`]; [`Code::Invalid`] if `after` is the later version.
    pub async fn difference(
        &self,
        after: Version,
        until: Version,
        subset: &Subset,
    ) -> Result<Difference, ClientError> {
        self.difference_of(None, after, until, subset).await
    }

    /// Begins a call with many replies at the first api node that sends one. Returns that node, the
    /// call and the reply.
    pub(crate) async fn open_stream<C: Call>(
        &self,
        request: C,
        changes: Changes,
    ) -> Result<(Name, Caller<InDatabase<C>>, C::Reply), ClientError> {
        let request = &self.in_database(request)?;
        self.anywhere(C::KIND, changes, |peer, deadline| {
            Box::pin(async move {
                let mut replies =
                    peer.call(request, CallOptions { deadline: Some(deadline) }).await?;
                let first = replies.next().await?.ok_or_else(ended_early)?;
                Ok((peer.info().hello.name.clone(), replies, first))
            })
        })
        .await
    }

    /// As [`Client::history`], but all transactions of a [named load](crate::NamedLoad) are one
    /// row. For the next page, take `until` and `listed` from [`HistoryRows::next`]. Api nodes of a
    /// release that knows no loads list each transaction.
    ///
    /// # Errors
    /// As [`Client::query`].
    pub async fn history_rows(
        &self,
        after: Option<Version>,
        until: Position,
        listed: &[LoadId],
        subset: &Subset,
        limit: u32,
    ) -> Result<HistoryRows, ClientError> {
        let history = ApiHistory {
            after,
            until: self.fresh_enough(until).await?,
            subset: subset.clone(),
            limit,
        };
        self.ask_any(&ApiHistoryRows {
            history,
            listed: listed.to_vec(),
            options: HistoryOptions::default(),
        })
        .await
    }

    /// As [`Client::difference`]. With a load, it has only the changes that the transactions of
    /// that load have made.
    ///
    /// # Errors
    /// As [`Client::difference`].
    pub async fn difference_of(
        &self,
        load: Option<LoadId>,
        after: Version,
        until: Version,
        subset: &Subset,
    ) -> Result<Difference, ClientError> {
        let difference = ApiDifference { after, until, subset: subset.clone() };
        let request = DifferenceRequest { difference, options: ChangesOptions { load } };
        let (node, replies, first) = self.open_stream(request, Changes::Nothing).await?;
        Ok(Difference {
            node,
            replies: Some(replies),
            ready: first.changes.into_iter(),
            _client: self.clone(),
        })
    }
}

pub(crate) fn ended_early() -> CallError {
    CallError::elsewhere(Code::Internal, "the api node ended the call without a result")
}

/// The facts that only one of two versions has. Dropping it cancels the call.
pub struct Difference {
    node: Name,
    /// The replies of the call; none after the last reply.
    replies: Option<Caller<InDatabase<DifferenceRequest>>>,
    ready: std::vec::IntoIter<FactChange>,
    /// Keeps the connections open.
    _client: Client,
}

impl Difference {
    /// The next fact; none after the last one. The changes of one subject follow one another.
    ///
    /// # Errors
    /// [`ClientError::BrokenOff`] if the stream was interrupted.
    pub async fn next(&mut self) -> Result<Option<FactChange>, ClientError> {
        while self.ready.len() == 0
            && let Some(replies) = &mut self.replies
        {
            match replies
                .next()
                .await
                .map_err(|error| ClientError::BrokenOff { node: self.node.clone(), error })?
            {
                Some(reply) => self.ready = reply.changes.into_iter(),
                None => self.replies = None,
            }
        }
        Ok(self.ready.next())
    }
}
