//! Query results: as a stream, and complete.

use crate::client::Client;
use crate::error::ClientError;
use crate::report::Notice;
use crate::rows::EncodedRows;
use beam_wire::env::Env;
use beam_wire::message::api::{QueryReply, Shape};
use beam_wire::message::notice::Noticed;
use beam_wire::quic::untyped::Replies;
use beam_wire::term::Term;
use beam_wire::{CallError, Code, Name, Version};
use futures::stream::{self, Stream};
use std::collections::BTreeSet;
use tokio::time::Instant;

/// A row of a SELECT: one term for each variable in [`Answer::variables`]; none for an unbound
/// variable.
pub type Row = Vec<Option<Term>>;

/// The result of a query, as a stream. Dropping it cancels the query.
pub struct Answer {
    node: Name,
    version: Version,
    shape: Shape,
    /// Boxed, because a result is moved through many futures.
    replies: Box<Replies>,
    env: Env,
    deadline: Instant,
    ready: EncodedRows,
    reads: Reads,
    summary: Option<Summary>,
    notice: Option<Box<Notice>>,
    /// Keeps the connections open, and the request known.
    _client: Option<Client>,
}

/// The read set of a query: hashes of access paths, precise ones and wider ones.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Reads {
    pub fine: BTreeSet<u64>,
    pub coarse: BTreeSet<u64>,
}

/// Statistics of a query.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Summary {
    /// Facts that were fetched from views.
    pub facts_fetched: u64,
    /// Requests that were sent to views.
    pub requests: u32,
    /// Hedged requests among them: duplicates sent because the first replica exceeded the hedge
    /// delay.
    pub hedges: u32,
}

/// The complete result of a query.
#[derive(Clone, Debug, PartialEq)]
pub struct QueryResult {
    /// The version of the database that was read.
    pub version: Version,
    /// The kind of result. [`Shape::Boolean`] has the result of an ASK.
    pub shape: Shape,
    /// The rows of a SELECT.
    pub rows: Vec<Row>,
    /// The triples of a CONSTRUCT or DESCRIBE.
    pub triples: Vec<[Term; 3]>,
    /// Statistics.
    pub summary: Summary,
}

impl Answer {
    /// Receives the head and the first item after it. Until then, the query can be retried on
    /// another node.
    pub(crate) async fn begin(
        node: Name,
        env: Env,
        mut replies: Box<Replies>,
        deadline: Instant,
    ) -> Result<Answer, CallError> {
        let no_head = || CallError::elsewhere(Code::Internal, "the result has no head");
        let head = replies
            .receive()
            .await?
            .map(|head| Noticed::<QueryReply>::decode(&head))
            .transpose()?
            .map(|head| head.reply);
        let Some(QueryReply::Head { version, shape }) = head else { return Err(no_head()) };
        let (ready, reads, summary, notice) =
            (EncodedRows::default(), Reads::default(), None, None);
        let mut answer = Answer {
            node,
            version,
            shape,
            replies,
            env,
            deadline,
            ready,
            reads,
            summary,
            notice,
            _client: None,
        };
        answer.fill().await?;
        Ok(answer)
    }

    /// Keeps the connections of `client` open as long as the result.
    pub(crate) fn of(self, client: &Client) -> Answer {
        Answer { _client: Some(client.clone()), ..self }
    }

    /// The api node that sends it.
    pub(crate) fn node(&self) -> &Name {
        &self.node
    }

    /// The version of the database that was read. The whole result is of this version.
    pub fn version(&self) -> Version {
        self.version
    }

    /// The kind of result.
    pub fn shape(&self) -> &Shape {
        &self.shape
    }

    /// The variables of a SELECT, without `?`; empty for other queries.
    pub fn variables(&self) -> &[String] {
        match &self.shape {
            Shape::Solutions { variables } => variables,
            Shape::Boolean(_) | Shape::Graph => &[],
        }
    }

    /// The result of an ASK; none for other queries.
    pub fn boolean(&self) -> Option<bool> {
        match self.shape {
            Shape::Boolean(answer) => Some(answer),
            Shape::Solutions { .. } | Shape::Graph => None,
        }
    }

    /// The next row of a SELECT; none after the last one. A CONSTRUCT or DESCRIBE returns its
    /// triples as rows of three terms.
    ///
    /// # Errors
    /// [`ClientError::BrokenOff`] if the stream was interrupted. The rows so far are correct, but
    /// not complete.
    pub async fn next(&mut self) -> Result<Option<Row>, ClientError> {
        let mut row = Row::new();
        Ok(self.next_into(&mut row).await?.then_some(row))
    }

    /// As [`Answer::next`], but it overwrites a row, and returns false after the last one. It
    /// reuses the memory of the terms in that row, which is quicker for a program that writes each
    /// row somewhere and then forgets it.
    ///
    /// # Errors
    /// As [`Answer::next`].
    pub async fn next_into(&mut self, row: &mut Row) -> Result<bool, ClientError> {
        if self.ready.is_empty() && !self.has_next().await? {
            return Ok(false);
        }
        let broken_off = |error| ClientError::BrokenOff {
            node: self.node.clone(),
            error: CallError::from(error),
        };
        self.ready.read_into(row).map_err(broken_off)?;
        Ok(true)
    }

    /// Waits until it is known whether [`Answer::next`] has another row.
    ///
    /// # Errors
    /// As [`Answer::next`].
    pub async fn has_next(&mut self) -> Result<bool, ClientError> {
        while self.ready.is_empty() && self.summary.is_none() {
            let too_late = || {
                CallError::elsewhere(
                    Code::Deadline,
                    "the time limit was exceeded before the result was complete",
                )
            };
            let filled = match self.env.clone().timeout_at(self.deadline, self.fill()).await {
                Ok(Err(error)) if error.code == Code::Deadline => {
                    Err(CallError { retry: error.retry, ..too_late() })
                }
                Ok(filled) => filled,
                Err(_) => Err(too_late()),
            };
            filled.map_err(|error| ClientError::BrokenOff { node: self.node.clone(), error })?;
        }
        Ok(!self.ready.is_empty())
    }

    /// The rows as a [`Stream`], which ends after an error. They are fetched as the stream is
    /// polled.
    ///
    /// ```no_run
    /// use beam_client::Position;
    /// use futures::TryStreamExt;
    /// use std::pin::pin;
    /// # async fn example(client: beam_client::Client) -> Result<(), beam_client::ClientError> {
    /// let answer = client.query("SELECT ?s ?o { ?s <urn:knows> ?o }", Position::Recent).await?;
    /// let mut rows = pin!(answer.stream());
    /// while let Some(row) = rows.try_next().await? {
    ///     println!("{row:?}");
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub fn stream(self) -> impl Stream<Item = Result<Row, ClientError>> + Send {
        stream::unfold(Some(self), |answer| async move {
            let mut answer = answer?;
            match answer.next().await {
                Ok(row) => Some((Ok(row?), Some(answer))),
                Err(error) => Some((Err(error), None)),
            }
        })
    }

    /// Statistics; none until the last row was read.
    pub fn summary(&self) -> Option<Summary> {
        self.summary.filter(|_| self.ready.is_empty())
    }

    /// Why rows may be missing. It comes with the end of the result, so ask after [`Answer::next`]
    /// has returned none.
    pub fn notice(&self) -> Option<&Notice> {
        self.notice.as_deref()
    }

    /// Reads all remaining rows into memory. A [notice](Answer::notice) is logged as a warning.
    ///
    /// # Errors
    /// As [`Answer::next`].
    pub async fn all(self) -> Result<QueryResult, ClientError> {
        Ok(self.all_and_reads().await?.0)
    }

    /// As [`Answer::all`], but returns the notice.
    ///
    /// # Errors
    /// As [`Answer::next`].
    pub async fn all_with_notice(mut self) -> Result<(QueryResult, Option<Notice>), ClientError> {
        Ok((self.rest().await?, self.notice.map(|notice| *notice)))
    }

    /// As [`Answer::all`], and returns the read set.
    pub(crate) async fn all_and_reads(mut self) -> Result<(QueryResult, Reads), ClientError> {
        let result = self.rest().await?;
        if let Some(notice) = &self.notice {
            tracing::warn!("{notice}");
        }
        Ok((result, self.reads))
    }

    async fn rest(&mut self) -> Result<QueryResult, ClientError> {
        let mut rows = Vec::new();
        while let Some(row) = self.next().await? {
            rows.push(row);
        }
        let triples = match self.shape {
            Shape::Graph => rows.drain(..).filter_map(triple).collect(),
            Shape::Solutions { .. } | Shape::Boolean(_) => Vec::new(),
        };
        let shape = std::mem::replace(&mut self.shape, Shape::Graph);
        Ok(QueryResult {
            version: self.version,
            shape,
            rows,
            triples,
            summary: self.summary.unwrap_or_default(),
        })
    }

    /// Receives one reply.
    async fn fill(&mut self) -> Result<(), CallError> {
        let received = self.replies.receive().await?;
        if let Some(rows) = received.as_ref().and_then(EncodedRows::of) {
            self.ready = rows;
            return Ok(());
        }
        let decoded = received.map(|reply| Noticed::decode(&reply)).transpose()?;
        let (reply, notice) = decoded.map(|next| (next.reply, next.notice)).unzip();
        self.notice = notice.flatten().map(|notice| Box::new(Notice::of_unusable(notice)));
        match reply {
            // These lists are empty.
            Some(QueryReply::Rows(_) | QueryReply::Triples(_)) => {}
            Some(QueryReply::Summary { facts_fetched, requests, hedges }) => {
                self.summary = Some(Summary { facts_fetched, requests, hedges });
            }
            Some(QueryReply::Reads { fine, coarse }) => {
                self.reads.fine.extend(fine);
                self.reads.coarse.extend(coarse);
            }
            Some(QueryReply::Head { .. }) => {
                return Err(CallError::elsewhere(Code::Internal, "the result has two heads"));
            }
            // Without a summary, the result is incomplete.
            None => {
                return Err(CallError::elsewhere(
                    Code::Internal,
                    "the result ended before its summary",
                ));
            }
        }
        Ok(())
    }
}

impl QueryResult {
    /// The result of an ASK; none for other queries.
    pub fn boolean(&self) -> Option<bool> {
        match self.shape {
            Shape::Boolean(answer) => Some(answer),
            Shape::Solutions { .. } | Shape::Graph => None,
        }
    }
}

fn triple(row: Row) -> Option<[Term; 3]> {
    let terms: Vec<Term> = row.into_iter().collect::<Option<_>>()?;
    terms.try_into().ok()
}
