//! Bulk loading, with many transactions in flight.
//!
//! A load is paced by credit: it may send one more transaction for each that was acknowledged, and
//! api nodes hold writes back while the views or the links are behind. A window limits the bytes in
//! flight to what commits in two seconds, so that no transaction waits until it is hedged or timed
//! out.
//!
//! A transaction is reported once the load has [proved](crate::proof) it. One proof runs at a time,
//! beside the writes, and covers all that was acknowledged since the last one.

mod same_database;

use crate::client::Client;
use crate::error::ClientError;
use crate::named_load::NamedLoad;
use crate::proof::{Proof, Written};
use beam_wire::command::Builder;
use beam_wire::message::condition::Receipt;
use beam_wire::message::log::BODY_BYTES_MAX;
use beam_wire::resilience::Window;
use beam_wire::{Code, Position, Term, Version};
use futures::TryFutureExt;
use futures::stream::{FuturesUnordered, Stream, StreamExt, TryStreamExt};
use same_database::SameDatabase;
use std::collections::BTreeSet;
use std::pin::{Pin, pin};
use std::time::Duration;
use tokio::time::Instant;

/// The recommended number of transactions in flight: enough to use the pipeline of the log over a
/// WAN, and few enough to keep the queues of the views short.
pub const LOADS_IN_FLIGHT: usize = 16;

/// The recommended number of facts per transaction: enough to amortize the cost of a log entry, and
/// few enough that a view applies it within milliseconds.
pub const FACTS_PER_TRANSACTION: usize = 2000;

/// The maximum size of the terms and facts of a transaction, in bytes before compression. The rest
/// of the entry is its format, epoch, id, index and lengths.
const BATCH_BYTES_MAX: usize = BODY_BYTES_MAX - 128;

/// The window of a load has the bytes that commit within this time. That is longer than the windows
/// of the nodes, so it keeps them full.
const HORIZON: Duration = Duration::from_secs(2);
/// The first window of a load holds four of the largest transactions.
const FIRST_WINDOW_BYTES: usize = 3 << 20;

/// A load sends no more while so many transactions wait for the next proof: over ten seconds of it.
const UNPROVED_MAX: usize = 4096;

/// The default of [`LoadOptions::patience`].
pub(crate) const PATIENCE: Duration = Duration::from_secs(300);
/// The pause between two attempts.
pub(crate) const BATCH_PAUSE: Duration = Duration::from_secs(1);
/// After this time without a commit, a small request finds out whether the cluster can commit at
/// all. Transactions may also take long because of a slow link.
const SILENCE_MAX: Duration = Duration::from_secs(5);
/// The timeout of that request. Log nodes without a quorum answer after 5 s.
const PROBE_TIMEOUT: Duration = Duration::from_secs(8);

/// The progress of a load.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LoadProgress {
    /// The number of facts in committed transactions, including those that already existed.
    pub facts: u64,
    /// The number of committed transactions.
    pub transactions: u64,
    /// A version that includes all of them; none before the first.
    pub version: Option<Version>,
}

/// How [`Client::load_with`] writes. The default is [`LOADS_IN_FLIGHT`], and 5 minutes of patience.
#[derive(Clone, Copy, Debug)]
pub struct LoadOptions {
    in_flight: usize,
    patience: Duration,
}

impl Default for LoadOptions {
    fn default() -> LoadOptions {
        LoadOptions { in_flight: LOADS_IN_FLIGHT, patience: PATIENCE }
    }
}

impl LoadOptions {
    /// The maximum number of transactions at a time.
    pub fn in_flight(mut self, in_flight: usize) -> LoadOptions {
        self.in_flight = in_flight.max(1);
        self
    }

    /// How long a transaction that fails temporarily is retried before the load fails.
    pub fn patience(mut self, patience: Duration) -> LoadOptions {
        self.patience = patience;
        self
    }
}

/// What happens during [`Client::load_with`].
#[derive(Debug)]
#[non_exhaustive]
pub enum LoadEvent<'a> {
    /// A transaction was committed.
    Committed {
        /// The progress.
        loaded: LoadProgress,
        /// The number of transactions from the first one on that are all committed. After an
        /// interruption, the load can go on with the next one.
        complete: u64,
    },
    /// No transaction was committed for some seconds, and the cluster can't commit now: for
    /// example, the log has no majority. The load waits, and the event is repeated meanwhile.
    Waiting {
        /// The reason.
        error: &'a ClientError,
    },
}

/// A load failed. Committed transactions stay in the database. The whole load can be repeated,
/// because inserting an existing fact has no effect.
#[derive(Debug, thiserror::Error)]
pub enum LoadError<E> {
    /// The input stream returned an error. Everything before it was loaded.
    #[error("{error}")]
    Source {
        /// The progress.
        loaded: LoadProgress,
        /// The error of the input stream.
        error: E,
    },
    /// A transaction failed.
    #[error("load failed after {} facts: {error}", .loaded.facts)]
    Write {
        /// The progress. Other transactions that were in flight may also be committed.
        loaded: LoadProgress,
        /// The error of the transaction.
        #[source]
        error: Box<ClientError>,
    },
}

impl Client {
    /// Writes each batch as one transaction, with up to `in_flight` transactions at a time, in no
    /// guaranteed order. The input stream is read no faster than the cluster commits. `progress` is
    /// called after each commit. A transaction that fails temporarily is retried for up to 5
    /// minutes, with the same idempotency key.
    ///
    /// ```no_run
    /// use beam_client::{Client, ClientError, FACTS_PER_TRANSACTION, LOADS_IN_FLIGHT, Term, batches};
    /// use futures::stream;
    /// # async fn example(client: Client) -> Result<(), Box<dyn std::error::Error>> {
    /// let iri = |text: String| Term::Iri(text);
    /// let facts = (0..1_000_000).map(move |n| {
    ///     let fact =
    ///         [iri(format!("urn:place:{n}")), iri("urn:number".into()), Term::string(n.to_string())];
    ///     Ok::<_, ClientError>((fact, None))
    /// });
    /// let batches = batches(stream::iter(facts), FACTS_PER_TRANSACTION);
    /// let loaded =
    ///     client.load(batches, LOADS_IN_FLIGHT, |so_far| println!("{}", so_far.facts)).await?;
    /// println!("{} facts in {} transactions", loaded.facts, loaded.transactions);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`LoadError::Source`] if the input stream returns an error; [`LoadError::Write`] if a
    /// transaction fails, or if the database was dropped meanwhile, even if another one has taken
    /// its name. Its error is [`ClientError::EpochChanged`] if committed transactions are lost: by
    /// a recovery, a restore, or disks that were put back.
    pub async fn load<E>(
        &self,
        batches: impl Stream<Item = Result<Builder, E>>,
        in_flight: usize,
        mut progress: impl FnMut(&LoadProgress),
    ) -> Result<LoadProgress, LoadError<E>> {
        let report = |event: LoadEvent<'_>| {
            if let LoadEvent::Committed { loaded, .. } = event {
                progress(&loaded);
            }
        };
        self.load_with(batches, LoadOptions::default().in_flight(in_flight), report).await
    }

    /// As [`Client::load`], for programs that show why a load waits, or continue it after an
    /// interruption.
    ///
    /// # Errors
    /// As [`Client::load`].
    pub async fn load_with<E>(
        &self,
        batches: impl Stream<Item = Result<Builder, E>>,
        options: LoadOptions,
        report: impl FnMut(LoadEvent<'_>),
    ) -> Result<LoadProgress, LoadError<E>> {
        self.load_batches(None, batches.map_ok(|batch| (batch, Vec::new())), options, report).await
    }

    async fn load_batches<E>(
        &self,
        named: Option<&NamedLoad>,
        batches: impl Stream<Item = Result<(Builder, Vec<(String, u64)>), E>>,
        options: LoadOptions,
        mut report: impl FnMut(LoadEvent<'_>),
    ) -> Result<LoadProgress, LoadError<E>> {
        let database = &SameDatabase::default();
        let mut batches = pin!(batches);
        let (mut loaded, mut writes, mut probes) =
            (LoadProgress::default(), FuturesUnordered::new(), FuturesUnordered::new());
        let (mut failed, mut ended) = (None, false);
        let mut refused = None;
        let (mut started, mut complete) = (0, Complete::default());
        let mut probe_at = self.env().now() + SILENCE_MAX;
        let (began, mut window, mut bytes_in_flight) =
            (self.env().now(), Window::new(FIRST_WINDOW_BYTES), 0);
        let mut proof = named.and_then(NamedLoad::proof);
        let mut unproved = Vec::new();
        let mut proving = FuturesUnordered::new();
        loop {
            if proving.is_empty() && !unproved.is_empty() {
                let next = std::mem::take(&mut unproved);
                proving.push(self.prove_batches(proof.clone(), next, database, options.patience));
            }
            let is_busy = !writes.is_empty() || !proving.is_empty();
            let has_room = writes.len() < options.in_flight
                && unproved.len() < UNPROVED_MAX
                && bytes_in_flight < window.bytes(self.env().now() - began);
            let reads = !ended && failed.is_none() && refused.is_none() && has_room;
            // Writes continue while the input stream waits.
            tokio::select! {
                biased;
                Some(proved) = proving.next(), if !proving.is_empty() => {
                    let batches;
                    (proof, batches) = proved
                        .map_err(|error| LoadError::Write { loaded, error: Box::new(error) })?;
                    named.inspect(|load| load.set_proof(proof.clone()));
                    for Acknowledged { number, facts, written } in batches {
                        loaded.facts += facts;
                        loaded.transactions += 1;
                        loaded.version = loaded.version.max(Some(written.version));
                        report(LoadEvent::Committed { loaded, complete: complete.add(number) });
                    }
                }
                Some(written) = writes.next(), if !writes.is_empty() => match written {
                    Ok((batch, Sent { bytes, ahead_bytes, at })) => {
                        let now = self.env().now();
                        bytes_in_flight -= bytes;
                        window.answered(ahead_bytes, now - at, HORIZON, now - began);
                        probe_at = now + SILENCE_MAX;
                        unproved.push(batch);
                    }
                    // The cluster works, so the others in flight will end soon, and are counted.
                    Err(error) if ClientError::is_refusal(&error) => {
                        refused = refused.or(Some(Box::new(error)))
                    }
                    Err(error) => return Err(LoadError::Write { loaded, error: Box::new(error) }),
                },
                Some(reason) = probes.next(), if !probes.is_empty() && is_busy => {
                    // A commit in the meantime has postponed the next probe.
                    let is_late = self.env().now() >= probe_at;
                    if let Some(error) = Option::as_ref(&reason).filter(|_| is_late) {
                        report(LoadEvent::Waiting { error });
                    }
                    probe_at = self.env().now() + SILENCE_MAX;
                }
                batch = batches.next(), if reads => match batch {
                    Some(Ok((batch, files))) => {
                        if !is_busy {
                            probe_at = self.env().now() + SILENCE_MAX;
                        }
                        bytes_in_flight += batch.bytes();
                        let sent = Sent {
                            bytes: batch.bytes(),
                            ahead_bytes: bytes_in_flight,
                            at: self.env().now(),
                        };
                        let writing = self.write_batch(
                            started,
                            batch,
                            named.map(|load| (load, files)),
                            database,
                            options.patience,
                        );
                        writes.push(writing.map_ok(move |written| (written, sent)));
                        started += 1;
                    }
                    Some(Err(error)) => failed = Some(error),
                    None => ended = true,
                },
                () = self.env().sleep_until(probe_at), if is_busy && probes.is_empty() => {
                    probes.push(self.probe());
                }
                else => break,
            }
        }
        match (refused, failed) {
            (Some(error), _) => Err(LoadError::Write { loaded, error }),
            (None, Some(error)) => Err(LoadError::Source { loaded, error }),
            (None, None) => {
                let failed = |error| LoadError::Write { loaded, error: Box::new(error) };
                // The input may have ended long after its last batch.
                Box::pin(self.prove(proof, &[], options.patience)).await.map_err(failed)?;
                let deadline = self.env().now() + options.patience;
                self.retry_until(deadline, || database.check(self)).await.map_err(failed)?;
                Ok(loaded)
            }
        }
    }

    /// Adds some batches to a proof, and returns them with it.
    async fn prove_batches(
        &self,
        before: Option<Proof>,
        batches: Vec<Acknowledged>,
        database: &SameDatabase,
        patience: Duration,
    ) -> Result<(Option<Proof>, Vec<Acknowledged>), ClientError> {
        let written = Vec::from_iter(batches.iter().map(|batch| batch.written));
        match self.prove(before, &written, patience).await {
            Ok(proof) => Ok((proof, batches)),
            // Views also reject what is sent to a dropped database, which is the better reason.
            Err(lost @ ClientError::EpochChanged { .. }) => match database.check(self).await {
                Err(dropped) if dropped.code() == Some(Code::NoDatabase) => Err(dropped),
                _ => Err(lost),
            },
            Err(error) => Err(error),
        }
    }

    /// Why the log can't commit, if it can't: a linearizable read needs a majority, too.
    async fn probe(&self) -> Option<ClientError> {
        let error = self.within(PROBE_TIMEOUT).query_all("ASK {}", Position::Latest).await.err()?;
        // An overloaded cluster commits, but slowly.
        Some(error).filter(|error| !matches!(error.code(), Some(Code::Deadline | Code::Overloaded)))
    }

    /// Writes a batch. Retries tolerate elections, restarts and overload, which are likely during
    /// long loads.
    async fn write_batch(
        &self,
        number: u64,
        mut batch: Builder,
        files: Option<(&NamedLoad, Vec<(String, u64)>)>,
        database: &SameDatabase,
        patience: Duration,
    ) -> Result<Acknowledged, ClientError> {
        let (facts, deadline) = (batch.len() as u64, self.env().now() + patience);
        let client = self.for_load().ending(deadline);
        if let Some((load, files)) = files {
            for (name, facts) in files {
                let receipt =
                    self.retry_until(deadline, || client.load_receipt(load, &name, facts)).await?;
                batch.insert(receipt, Some(Receipt::graph()))?;
            }
        }
        let mut write = if batch.bytes() <= BATCH_BYTES_MAX {
            let id = self.retry_until(deadline, || client.generate_id()).await?;
            client.prepare_as(id, batch).await?
        } else {
            // The parts of a larger batch are sent while it is prepared, so that may fail
            // temporarily, too.
            self.retry_until(deadline, || client.prepare(batch.clone())).await?
        };
        loop {
            let sending = async {
                database.check_if_due(&client).await?;
                client.send(&mut write, false).await
            };
            match sending.await {
                Ok(reply) => {
                    let written = Written { id: write.id(), version: reply.version };
                    return Ok(Acknowledged { number, facts, written });
                }
                Err(error) => self.pause_after(error, deadline).await?,
            }
        }
    }

    /// Repeats a call after temporary errors, until the deadline. With an async closure, the
    /// caller's future would not be `Send`.
    pub(crate) async fn retry_until<T, F: Future<Output = Result<T, ClientError>>>(
        &self,
        deadline: Instant,
        mut call: impl FnMut() -> F,
    ) -> Result<T, ClientError> {
        loop {
            match call().await {
                Ok(found) => return Ok(found),
                Err(error) => self.pause_after(error, deadline).await?,
            }
        }
    }

    /// Waits before the next attempt. Returns the error if it is final, or if there is no time for
    /// another.
    async fn pause_after(&self, error: ClientError, deadline: Instant) -> Result<(), ClientError> {
        if !is_temporary(&error) || self.env().now() + BATCH_PAUSE >= deadline {
            return Err(error);
        }
        self.env().sleep(BATCH_PAUSE).await;
        Ok(())
    }

    /// As [`Client::load_with`], for the facts of one file of a load that the
    /// [history](Client::history_rows) lists as one row.
    ///
    /// # Errors
    /// As [`Client::load`].
    pub async fn load_file<E>(
        &self,
        load: &NamedLoad,
        file: &str,
        batches: impl Stream<Item = Result<Builder, E>>,
        options: LoadOptions,
        report: impl FnMut(LoadEvent<'_>),
    ) -> Result<LoadProgress, LoadError<E>> {
        let batches = batches.map_ok(|batch| {
            let files = vec![(file.to_owned(), batch.len() as u64)];
            (batch, files)
        });
        self.load_files(load, batches, options, report).await
    }

    /// As [`Client::load_file`]. Each batch comes with the names of its files, and the number of
    /// its facts from each.
    ///
    /// # Errors
    /// As [`Client::load`].
    pub async fn load_files<E>(
        &self,
        load: &NamedLoad,
        batches: impl Stream<Item = Result<(Builder, Vec<(String, u64)>), E>>,
        options: LoadOptions,
        report: impl FnMut(LoadEvent<'_>),
    ) -> Result<LoadProgress, LoadError<E>> {
        self.load_batches(Some(load), batches, options, report).await
    }
}

/// A batch that is committed.
struct Acknowledged {
    /// The number of the batch in the stream.
    number: u64,
    facts: u64,
    written: Written,
}

/// A transaction in the window of a load.
struct Sent {
    bytes: usize,
    /// The bytes in flight up to and including its own.
    ahead_bytes: usize,
    at: Instant,
}

/// Which transactions are committed, by their numbers in the stream.
#[derive(Default)]
struct Complete {
    /// All below this number.
    below: u64,
    others: BTreeSet<u64>,
}

impl Complete {
    /// Returns the number of transactions that are committed without a gap.
    fn add(&mut self, number: u64) -> u64 {
        self.others.insert(number);
        while self.others.remove(&self.below) {
            self.below += 1;
        }
        self.below
    }
}

/// Whether the same write, with its idempotency key, can be retried.
pub(crate) fn is_temporary(error: &ClientError) -> bool {
    (error.may_be_known_later() || error.is_retryable()) && !error.is_repeated_panic()
}

/// Splits a stream of facts, each with its graph, into transactions of at most `facts_max` facts,
/// which also respect the size limit of a transaction.
///
/// ```
/// use beam_client::{ClientError, Term, batches};
/// use futures::{StreamExt, stream};
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() {
/// let iri = |text: String| Term::Iri(text);
/// let facts = (0..25).map(|n| {
///     let fact =
///         [iri(format!("urn:place:{n}")), iri("urn:number".into()), Term::string(n.to_string())];
///     Ok::<_, ClientError>((fact, None))
/// });
/// let sizes: Vec<usize> =
///     batches(stream::iter(facts), 10).map(|batch| batch.map_or(0, |b| b.len())).collect().await;
/// assert_eq!(sizes, [10, 10, 5]);
/// # }
/// ```
pub fn batches<E: From<ClientError>>(
    facts: impl Stream<Item = Result<([Term; 3], Option<Term>), E>>,
    facts_max: usize,
) -> impl Stream<Item = Result<Builder, E>> {
    let batcher = Batcher {
        facts: Box::pin(facts),
        facts_max: facts_max.max(1),
        next: None,
        error: None,
        ended: false,
    };
    futures::stream::unfold(
        batcher,
        |mut batcher| async move { Some((batcher.next().await?, batcher)) },
    )
}

type Quad = ([Term; 3], Option<Term>);

struct Batcher<S, E> {
    facts: Pin<Box<S>>,
    facts_max: usize,
    /// A fact that did not fit into the previous batch.
    next: Option<Quad>,
    /// An error that follows the previous batch.
    error: Option<E>,
    ended: bool,
}

impl<S: Stream<Item = Result<Quad, E>>, E: From<ClientError>> Batcher<S, E> {
    async fn next(&mut self) -> Option<Result<Builder, E>> {
        let mut batch = Builder::new();
        while self.error.is_none() && !self.ended && batch.len() < self.facts_max {
            let next = match self.next.take() {
                Some(quad) => Some(Ok(quad)),
                None => self.facts.next().await,
            };
            match next {
                Some(Ok((fact, graph))) => {
                    let bytes = Builder::bytes_of(&fact, graph.as_ref());
                    // A single fact above the limit is rejected when it is written.
                    if batch.bytes() + bytes > BATCH_BYTES_MAX && !batch.is_empty() {
                        self.next = Some((fact, graph));
                        break;
                    }
                    self.error = batch
                        .insert(fact, graph)
                        .err()
                        .map(|error| ClientError::from(error).into());
                }
                Some(Err(error)) => self.error = Some(error),
                None => self.ended = true,
            }
        }
        // The facts before an error are returned before the error.
        if !batch.is_empty() {
            return Some(Ok(batch));
        }
        let error = self.error.take()?;
        self.ended = true;
        Some(Err(error))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::stream;

    fn fact(n: usize, text: &str) -> Result<Quad, ClientError> {
        let iri = |text: String| Term::Iri(text);
        Ok(([iri(format!("urn:s:{n}")), iri("urn:p".into()), Term::string(text)], None))
    }

    async fn sizes(
        facts: Vec<Result<Quad, ClientError>>,
        facts_max: usize,
    ) -> Vec<Result<usize, String>> {
        let batches = batches(stream::iter(facts), facts_max);
        batches.map(|batch| batch.map(|b| b.len()).map_err(|e| e.to_string())).collect().await
    }

    #[tokio::test]
    async fn batches_have_a_maximum_number_of_facts_and_bytes() {
        assert_eq!(
            sizes((0..25).map(|n| fact(n, "x")).collect(), 10).await,
            [Ok(10), Ok(10), Ok(5)]
        );
        assert_eq!(sizes(vec![], 10).await, []);
        let large = "x".repeat(BODY_BYTES_MAX / 2);
        let facts = (0..3).map(|n| fact(n, &format!("{large}{n}"))).collect();
        assert_eq!(
            sizes(facts, 10).await,
            [Ok(1), Ok(1), Ok(1)],
            "two of them exceed the size of an entry"
        );
    }

    #[test]
    fn commits_count_once_all_before_them_are_there() {
        let mut complete = Complete::default();
        let below: Vec<u64> =
            [1, 2, 0, 4, 3].into_iter().map(|number| complete.add(number)).collect();
        assert_eq!(below, [0, 0, 3, 3, 5]);
    }

    #[tokio::test]
    async fn the_facts_before_an_error_are_not_lost() {
        let wrong = || Err(ClientError::Over);
        let facts = vec![fact(1, "x"), fact(2, "x"), wrong(), fact(3, "x")];
        assert_eq!(sizes(facts, 10).await, [Ok(2), Err(ClientError::Over.to_string())]);
        let relative =
            Ok(([Term::Iri("s".into()), Term::Iri("urn:p".into()), Term::string("o")], None));
        let found = sizes(vec![fact(1, "x"), relative], 10).await;
        assert!(matches!(&found[..], [Ok(1), Err(_)]), "{found:?}");
    }
}
