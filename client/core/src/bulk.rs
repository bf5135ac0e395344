//! Transactions of any size, which are sent while they are made.

mod parts;

use crate::client::Client;
use crate::error::ClientError;
use beam_wire::command::{Builder, Bulk, Command, Transact};
use beam_wire::env::Size;
use beam_wire::fact::GraphPattern;
use beam_wire::message::condition::Condition;
use beam_wire::message::log::BODY_BYTES_MAX;
use beam_wire::settings::SHAPES_GRAPH;
use beam_wire::{Term, TermId, TransactionId, Version};
use bytes::Bytes;
use futures::future::BoxFuture;
use parts::Parts;
use std::collections::HashMap;
use std::time::Duration;

/// Shapes of this size fit into the entry that commits them, beside its other content.
const SHAPES_BYTES: usize = BODY_BYTES_MAX - (65 << 10);

/// A transaction of any size, which reads nothing. Its facts are sent while they are added, and
/// become readable together when it is committed. If it is dropped instead, nothing has changed,
/// and the views free what it has sent.
///
/// The facts travel in parts. A part that fails temporarily is retried for up to 5 minutes, so any
/// call may take that long. The timeout of a commit begins when all parts are in the log.
///
/// ```no_run
/// use beam_client::Term;
/// # async fn example(client: beam_client::Client) -> Result<(), beam_client::ClientError> {
/// let iri = |text: String| Term::Iri(text);
/// let graph = iri("urn:places".into());
/// let mut bulk = client.bulk().await?;
/// // Replaces the whole graph.
/// bulk.clear_graph(Some(&graph));
/// for n in 0..1_000_000 {
///     let fact =
///         [iri(format!("urn:place:{n}")), iri("urn:number".into()), Term::string(n.to_string())];
///     bulk.insert(fact, Some(graph.clone())).await?;
/// }
/// let version = bulk.commit().await?;
/// # Ok(())
/// # }
/// ```
pub struct BulkTransaction {
    client: Client,
    at: Version,
    id: TransactionId,
    clears: Vec<GraphPattern>,
    /// All its facts once more, while they are so few that they need no part.
    small: Option<Builder>,
    /// The transaction's facts in the shapes graph, up to [`SHAPES_BYTES`]. They travel in the
    /// commit, because api nodes refuse shapes in a part of one entry.
    shapes: Builder,
    parts: Parts,
}

impl Client {
    /// Starts a transaction of any size. It must be committed before about a million other log
    /// entries follow (`window` in `[verdicts]` of `topology.toml`).
    ///
    /// # Errors
    /// [`ClientError::Unavailable`] if no api node answers within the timeout.
    pub async fn bulk(&self) -> Result<BulkTransaction, ClientError> {
        let (at, id) = self.generate_id().await?;
        Ok(self.bulk_as(id, at))
    }

    /// As [`Client::bulk`], with an idempotency key and a version of the current epoch, such as
    /// those of [`Client::new_id`]. Of all transactions with one key, at most one is committed, and
    /// the others return its version.
    pub fn bulk_as(&self, id: TransactionId, at: Version) -> BulkTransaction {
        BulkTransaction {
            client: self.clone(),
            at,
            id,
            clears: Vec::new(),
            small: Some(Builder::new()),
            shapes: Builder::new(),
            parts: Parts::new(self, id),
        }
    }

    /// The command of a transaction. If it does not fit into one log entry, its facts are sent
    /// first.
    pub(crate) fn command_of(
        &self,
        transact: Transact,
    ) -> BoxFuture<'_, Result<Bytes, ClientError>> {
        Box::pin(async move {
            // Most transactions are small, and need no copy.
            let bytes: usize = transact.terms.iter().map(Builder::bytes_of_term).sum();
            let whole = (bytes + (transact.deletes.len() + transact.inserts.len()) * 13
                > BODY_BYTES_MAX)
                .then(|| transact.clone());
            match (transact.into_body(), whole) {
                (Ok(body), _) => Ok(body),
                (Err(error), Some(whole)) if error.can_be_split() => {
                    let ids = whole.term_ids();
                    let terms: HashMap<TermId, &Term> =
                        ids.iter().copied().zip(&whole.terms).collect();
                    let mut parts = Parts::new(self, whole.id);
                    for (facts, insert) in [(&whole.deletes, false), (&whole.inserts, true)] {
                        for fact in facts {
                            parts
                                .builder
                                .add(insert, &fact.fact(&ids), |id| terms.get(id).copied());
                            parts.send_if_full().await?;
                        }
                    }
                    let own = Transact {
                        terms: Vec::new(),
                        deletes: Vec::new(),
                        inserts: Vec::new(),
                        ..whole
                    };
                    let entries = parts.finish().await?;
                    parts.set_may_commit(true);
                    Ok(Command::Bulk(Bulk { transact: own, clears: Vec::new(), parts: entries })
                        .encode())
                }
                (Err(error), _) => Err(error.into()),
            }
        })
    }
}

impl BulkTransaction {
    /// Deletes all facts that a graph has when the transaction is committed; none is the default
    /// graph. Facts that the transaction inserts into the graph stay, whatever the order of the
    /// calls.
    pub fn clear_graph(&mut self, graph: Option<&Term>) {
        self.clears.push(
            graph.map_or(GraphPattern::Default, |graph| GraphPattern::Named(TermId::of(graph))),
        );
    }

    /// Deletes all facts of all graphs, as [`BulkTransaction::clear_graph`] does for one. The
    /// settings stay.
    pub fn clear_all(&mut self) {
        self.clears.push(GraphPattern::Any);
    }

    /// Adds an insert. `fact` is subject, predicate and object; the default graph is used if
    /// `graph` is none. Waits while much is on its way.
    ///
    /// # Errors
    /// [`ClientError::Term`] if a term is invalid: then nothing was added. All other errors end the
    /// transaction, and nothing has changed.
    pub async fn insert(
        &mut self,
        fact: [Term; 3],
        graph: Option<Term>,
    ) -> Result<(), ClientError> {
        self.add(true, fact, graph).await
    }

    /// Adds a delete. Deletes are applied before inserts, in whatever order they are added.
    ///
    /// # Errors
    /// As [`BulkTransaction::insert`].
    pub async fn delete(
        &mut self,
        fact: [Term; 3],
        graph: Option<Term>,
    ) -> Result<(), ClientError> {
        self.add(false, fact, graph).await
    }

    /// Sends all facts that were added so far, without waiting for more. Their sending then
    /// overlaps with what follows.
    ///
    /// # Errors
    /// As [`BulkTransaction::insert`], except for invalid terms.
    pub async fn flush(&mut self) -> Result<(), ClientError> {
        if self.parts.builder.is_empty() {
            return Ok(());
        }
        self.small = None;
        self.parts.send().await
    }

    /// As [`BulkTransaction::commit`], with another timeout: for transactions that views take long
    /// to judge.
    ///
    /// # Errors
    /// As [`Client::write`].
    pub async fn commit_within(self, timeout: Duration) -> Result<Version, ClientError> {
        BulkTransaction { client: self.client.within(timeout), ..self }.commit().await
    }

    /// Commits everything at one version.
    ///
    /// # Errors
    /// As [`Client::write`].
    pub async fn commit(mut self) -> Result<Version, ClientError> {
        let client = self.client.clone();
        self.commit_with(client, None).await
    }

    /// As [`BulkTransaction::commit_within`], with a condition. After a conflict, the same facts
    /// can be committed with another condition, and are not sent again.
    ///
    /// # Errors
    /// As [`Client::write`]; [`beam_wire::Code::Conflict`] if what the condition names was written
    /// after [`Condition::since`].
    pub async fn commit_if(
        &mut self,
        condition: &Condition,
        timeout: Duration,
    ) -> Result<Version, ClientError> {
        self.commit_with(self.client.within(timeout), Some(condition)).await
    }

    /// As [`BulkTransaction::commit_within`], for an admin who validates the stored data
    /// afterwards.
    pub(crate) async fn commit_unvalidated(
        mut self,
        timeout: Duration,
    ) -> Result<Version, ClientError> {
        self.client.skips_validation = true;
        self.commit_within(timeout).await
    }

    pub(crate) fn id(&self) -> TransactionId {
        self.id
    }

    /// A transaction with the same id and the same facts, which are not sent again. At most one of
    /// the two is committed.
    pub(crate) async fn fork(&mut self) -> Result<BulkTransaction, ClientError> {
        if self.small.is_none() {
            self.parts.finish().await?;
        }
        let parts = self.parts.fork();
        let (clears, small, shapes) =
            (self.clears.clone(), self.small.clone(), self.shapes.clone());
        Ok(BulkTransaction {
            client: self.client.clone(),
            at: self.at,
            id: self.id,
            clears,
            small,
            shapes,
            parts,
        })
    }

    fn commit_with<'a>(
        &'a mut self,
        client: Client,
        condition: Option<&'a Condition>,
    ) -> BoxFuture<'a, Result<Version, ClientError>> {
        Box::pin(async move {
            let read = condition.map_or(self.at, |condition| condition.since);
            let (own, parts) = match &self.small {
                Some(small) => (small.clone(), Vec::new()),
                None => (self.shapes.clone(), self.parts.finish().await?),
            };
            let transact = Condition::transact(condition, own, self.id, read, Vec::new());
            let command = match parts.is_empty() && self.clears.is_empty() {
                true => Command::Transact(transact),
                false => Command::Bulk(Bulk { transact, clears: self.clears.clone(), parts }),
            };
            let client = client.for_commit(self.parts.only_delete());
            // The commit may succeed even if this call is dropped.
            let could_commit = self.parts.set_may_commit(true);
            let appended = client.append(self.id, command.encode(), true).await;
            if matches!(appended, Err(ClientError::Refused { .. })) {
                self.parts.set_may_commit(could_commit);
            }
            match appended {
                // The recovery may have kept an earlier request of this call.
                Err(error @ ClientError::EpochChanged { .. }) => client
                    .committed_before_recovery(self.id, Some(read.epoch), &error)
                    .await?
                    .1
                    .ok_or(error),
                appended => Ok(appended?.version),
            }
        })
    }

    async fn add(
        &mut self,
        is_insert: bool,
        fact: [Term; 3],
        graph: Option<Term>,
    ) -> Result<(), ClientError> {
        let add_to = if is_insert { Builder::insert } else { Builder::delete };
        if matches!(&graph, Some(Term::Iri(iri)) if iri == SHAPES_GRAPH)
            && self.shapes.bytes() < SHAPES_BYTES
        {
            add_to(&mut self.shapes, fact.clone(), graph.clone())?;
        } else {
            self.parts.builder.add_terms(is_insert, &fact, graph.as_ref())?;
        }
        if self.client.env().sizes().is_exceeded(Size::CommitBytes, self.parts.builder.bytes()) {
            self.small = None;
        }
        if let Some(small) = &mut self.small {
            add_to(small, fact, graph)?;
        }
        self.parts.send_if_full().await
    }
}
