//! Copies a database into another one, as one large transaction.
//!
//! [`Client::facts`] reads all facts of a version, and [`Client::copy_facts`] writes those of any
//! stream. Settings, prefixes, shapes and the definitions of indexes are facts, so they need no
//! step of their own.
//!
//! An api node validates a transaction with shapes in its memory. If it refuses a copy as too large
//! for that, the same parts are committed without validation, together with the shapes, which are
//! then committed once more to validate the stored data. So the target has shapes at every version,
//! whenever the copy ends.

use crate::answer::Answer;
use crate::bulk::BulkTransaction;
use crate::client::Client;
use crate::error::ClientError;
use crate::proof::Written;
use crate::statement::Statement;
use beam_wire::database::DatabaseName;
use beam_wire::message::log::Place;
use beam_wire::own::own_statement;
use beam_wire::settings::{OF_VALIDATION, SETTINGS_GRAPH, SHAPES_GRAPH};
use beam_wire::{CallError, Code, Position, Term, Version};
use futures::stream::{self, BoxStream, Stream, StreamExt, TryStreamExt};
use std::fmt::Display;
use std::pin::pin;
use std::time::Duration;

/// The default of [`CopyOptions::timeout`].
const TIMEOUT: Duration = Duration::from_secs(24 * 3600);

/// Subject, predicate and object, and the graph unless it is the default graph.
type Quad = ([Term; 3], Option<Term>);

/// How a database is copied. By default, its latest version is copied into a new database.
#[derive(Clone, Copy, Debug)]
pub struct CopyOptions {
    at: Position,
    replaces: bool,
    timeout: Duration,
}

impl Default for CopyOptions {
    fn default() -> CopyOptions {
        CopyOptions { at: Position::Latest, replaces: false, timeout: TIMEOUT }
    }
}

impl CopyOptions {
    /// The version of the source. With [`Position::Exact`], the source may have been dropped since.
    pub fn at(mut self, position: Position) -> CopyOptions {
        self.at = position;
        self
    }

    /// Whether the target may exist. The copy then deletes all its facts, settings and shapes, also
    /// those that are written meanwhile.
    pub fn replace(mut self, replaces: bool) -> CopyOptions {
        self.replaces = replaces;
        self
    }

    /// The time for reading the source, and that for the commit. The default is 24 hours. The short
    /// calls of a copy have the timeout of the client.
    pub fn timeout(mut self, timeout: Duration) -> CopyOptions {
        self.timeout = timeout;
        self
    }
}

/// A copy that has succeeded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Copied {
    /// The version of the copy's first transaction. It is `version`, unless the copy was too large
    /// to be validated in one transaction.
    pub first: Version,
    /// The version from which the target has the whole copy, validated.
    pub version: Version,
    /// The number of facts, with those of settings and shapes.
    pub facts: u64,
    /// Whether the copy has created the target.
    pub is_new: bool,
}

impl Client {
    /// Copies the database `source` to `target`, with its blank nodes, graphs, settings, prefixes,
    /// shapes and indexes, but without its history. Idempotency keys stay with the facts that they
    /// have written. It needs an admin's certificate, and takes about as long as a load. Its memory
    /// is bounded.
    ///
    /// The copy is one transaction, so readers see all of it or nothing, and [`Client::revert`]
    /// undoes it. Only if either database has shapes, and the facts do not fit into the memory of a
    /// query, are they validated by a second transaction: see [`Copied::first`].
    ///
    /// ```no_run
    /// use beam_client::{CopyOptions, Position};
    /// use std::time::Duration;
    /// # async fn example(client: beam_client::Client) -> Result<(), beam_client::ClientError> {
    /// client.copy_database("shop", "staging", CopyOptions::default()).await?;
    ///
    /// // Rolls a database back by an hour.
    /// let then = client.version_at(client.now().before(Duration::from_secs(3600))).await?;
    /// client
    ///     .copy_database(
    ///         "shop",
    ///         "shop",
    ///         CopyOptions::default().at(Position::Exact(then)).replace(true),
    ///     )
    ///     .await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`crate::ErrorKind::NoDatabase`] if the source does not exist at the version; otherwise as
    /// [`Client::facts`] and [`Client::copy_facts`].
    pub async fn copy_database(
        &self,
        source: &str,
        target: &str,
        options: CopyOptions,
    ) -> Result<Copied, ClientError> {
        if source == target && !matches!(options.at, Position::Exact(_)) {
            let message = format!(
                "`{source}` is both source and target: name another target, or a past version"
            );
            return Err(ClientError::Database(CallError::never(Code::Invalid, message)));
        }
        let source = self.database(source);
        let version = source.version_of(options.at).await?.version;
        let facts = source.within(options.timeout).facts(version).await?;
        self.copy_facts(facts, target, options).await
    }

    /// All facts that this client's database has at a version, each with its graph. That includes
    /// the graphs of settings and shapes, and the receipts of idempotency keys, but no inferred
    /// facts. The timeout is for all of them: see [`Client::within`].
    ///
    /// # Errors
    /// As [`Client::graph`]. A missing database and a version before its history show here, before
    /// the stream is read. The stream ends with [`ClientError::EpochChanged`] if the log has lost
    /// the version meanwhile: its facts may then be of two different states.
    pub async fn facts(
        &self,
        at: Version,
    ) -> Result<BoxStream<'static, Result<Quad, ClientError>>, ClientError> {
        let (client, position) = (self.for_one_call(), Position::Exact(at));
        let settings = client.facts_of_graph(Some(SETTINGS_GRAPH), position).await?;
        let place = client.prove_place(Place::of(at)).await?;
        let reader = client.clone();
        let proof = stream::once(async move { reader.confirm_place(place).await })
            .try_filter_map(|()| std::future::ready(Ok(None)));

        // Each call begins when the one before it has ended.
        let [of_shapes, of_default] = [Some(SHAPES_GRAPH), None].map(|graph| {
            let client = client.clone();
            stream::once(async move { client.facts_of_graph(graph, position).await }).try_flatten()
        });
        let of_named =
            stream::once(async move { client.facts_of_named_graphs(position).await }).try_flatten();

        let all = settings.chain(of_shapes).chain(of_named).chain(of_default).chain(proof);
        Ok(all.try_filter(|quad| std::future::ready(!is_of_load(quad))).boxed())
    }

    async fn facts_of_graph(
        &self,
        name: Option<&str>,
        position: Position,
    ) -> Result<BoxStream<'static, Result<Quad, ClientError>>, ClientError> {
        let graph = name.map(|name| Term::Iri(name.into()));
        let facts = quads(self.graph(graph.as_ref(), position).await?);
        Ok(facts.map_ok(move |(fact, _)| (fact, graph.clone())).boxed())
    }

    /// One query, because there may be millions of graphs. It leaves out those of settings and
    /// shapes.
    async fn facts_of_named_graphs(
        &self,
        position: Position,
    ) -> Result<BoxStream<'static, Result<Quad, ClientError>>, ClientError> {
        let sparql = own_statement("SELECT ?s ?p ?o ?g { GRAPH ?g { ?s ?p ?o } }");
        let statement = Statement::new(sparql).union_default_graph(false).infer(false);
        Ok(quads(self.query_statement(&statement, position).await?))
    }

    /// As [`Client::copy_database`], for facts from anywhere, such as a backup. The receipts of
    /// loads are skipped. [`CopyOptions::at`] has no effect.
    ///
    /// If the copy fails, it drops a target that it has created. It cannot do so if its future is
    /// dropped: to cancel a copy, let the stream return an error.
    ///
    /// # Errors
    /// The error of the stream; [`crate::ErrorKind::DatabaseExists`] if the target exists and may
    /// not be replaced; otherwise as [`Client::create_database`] and [`BulkTransaction::commit`].
    /// If the target is not left as it was, the message says so.
    pub async fn copy_facts<E: From<ClientError> + Display>(
        &self,
        facts: impl Stream<Item = Result<Quad, E>>,
        target: &str,
        options: CopyOptions,
    ) -> Result<Copied, E> {
        let target = self.database(target);
        let name = target.own_database()?;
        let created = match target.has_database(name).await? {
            true if options.replaces => None,
            true => {
                let message = format!(
                    "the database `{name}` exists already: name another target, or replace it"
                );
                return Err(
                    ClientError::Database(CallError::never(Code::DatabaseExists, message)).into()
                );
            }
            false => Some(self.create_database(name.as_str()).await?),
        };

        let error = match target.write_copy(facts, created.is_some(), options).await {
            Ok(copied) => return Ok(copied),
            Err(error) => error,
        };
        let Some(created) = created else { return Err(error) };
        match target.drop_if_created_at(name, created).await {
            Ok(()) => Err(error),
            Err(cause) => {
                let left = format!(
                    "{error}. The new database `{name}` is left, so drop it with `beam database \
                     drop {name}`"
                );
                Err(with_consequence(&left, &cause).into())
            }
        }
    }

    async fn has_database(&self, name: &DatabaseName) -> Result<bool, ClientError> {
        Ok(name.is_default() || self.find_database(name, Position::Latest).await?.is_some())
    }

    /// Another admin may have dropped the target, and created a database of the same name.
    async fn drop_if_created_at(
        &self,
        name: &DatabaseName,
        created: Version,
    ) -> Result<(), ClientError> {
        if self
            .find_database(name, Position::Latest)
            .await?
            .is_some_and(|found| found.created == created.index)
        {
            self.drop_database(name.as_str()).await?;
        }
        Ok(())
    }

    /// Makes this client's database what the stream says.
    async fn write_copy<E: From<ClientError>>(
        &self,
        facts: impl Stream<Item = Result<Quad, E>>,
        is_new: bool,
        options: CopyOptions,
    ) -> Result<Copied, E> {
        let mut data = self.bulk().await?;
        // Clients may write to a target as soon as the copy has created it.
        if options.replaces {
            data.clear_all();
            data.clear_graph(Some(&Term::Iri(SETTINGS_GRAPH.into())));
        }

        // The cluster limits the shapes to what fits into memory.
        let mut shapes = Vec::new();
        let mut count = 0;
        let mut facts = pin!(facts);
        while let Some(quad) = facts.next().await.transpose()? {
            if is_of_load(&quad) {
                continue;
            }
            count += 1;
            match governs_validation(&quad) {
                true => shapes.push(quad),
                false => data.insert(quad.0, quad.1).await?,
            }
        }

        let old_shapes = if options.replaces { self.shapes_in_force().await? } else { Vec::new() };
        let change = ShapesChange { old: old_shapes, new: shapes };
        let (first, version) = Box::pin(self.commit_copy(data, &change, options.timeout)).await?;
        Ok(Copied { first, version, facts: count, is_new })
    }

    async fn shapes_in_force(&self) -> Result<Vec<Quad>, ClientError> {
        let mut shapes = Vec::new();
        for graph in [SHAPES_GRAPH, SETTINGS_GRAPH] {
            let facts = self.facts_of_graph(Some(graph), Position::Latest).await?;
            let governing = facts.try_filter(|quad| std::future::ready(governs_validation(quad)));
            shapes.extend(governing.try_collect::<Vec<_>>().await?);
        }
        Ok(shapes)
    }

    /// Returns the versions of the first and the last transaction.
    async fn commit_copy(
        &self,
        mut data: BulkTransaction,
        shapes: &ShapesChange,
        timeout: Duration,
    ) -> Result<(Version, Version), ClientError> {
        replace_shapes(&mut data, &shapes.old, &shapes.new).await?;
        let is_validated = !shapes.old.is_empty() || !shapes.new.is_empty();
        match data.fork().await?.commit_within(timeout).await {
            Err(error)
                if is_validated
                    && matches!(error.code(), Some(Code::TooLarge | Code::QueryTooLarge)) => {}
            committed => return committed.map(|version| (version, version)),
        }

        let id = data.id();
        let filled = data.commit_unvalidated(timeout).await?;
        if shapes.new.is_empty() {
            return Ok((filled, filled));
        }
        let written = [Written { id, version: filled }];
        let proof = self.prove(None, &written, timeout).await?;
        let validating = async {
            let mut again = self.bulk().await?;
            self.prove(proof.clone(), &[], timeout).await?;
            replace_shapes(&mut again, &[], &shapes.new).await?;
            again.commit_within(timeout).await
        };
        let left = format!(
            "the facts and the shapes were copied at version {filled}, but their validation has \
             failed"
        );
        let validated = validating.await;
        self.prove(proof, &[], timeout).await?;
        Ok((filled, validated.map_err(|cause| with_consequence(&left, &cause))?))
    }
}

/// The facts that govern validation in the target, before and after a copy.
struct ShapesChange {
    old: Vec<Quad>,
    new: Vec<Quad>,
}

/// A clear of the shapes would make the api node read the whole transaction, so a target without
/// shapes gets none.
async fn replace_shapes(
    transaction: &mut BulkTransaction,
    old: &[Quad],
    new: &[Quad],
) -> Result<(), ClientError> {
    if !old.is_empty() {
        transaction.clear_graph(Some(&Term::Iri(SHAPES_GRAPH.into())));
    }
    for (fact, graph) in old.iter().filter(|quad| is_in(quad, SETTINGS_GRAPH)).cloned() {
        transaction.delete(fact, graph).await?;
    }
    for (fact, graph) in new.iter().cloned() {
        transaction.insert(fact, graph).await?;
    }
    Ok(())
}

/// The facts of a result whose rows have subject, predicate, object, and possibly the graph.
fn quads(answer: Answer) -> BoxStream<'static, Result<Quad, ClientError>> {
    let node = answer.node().clone();
    let quad = move |row: Vec<Option<Term>>| {
        let mut terms = row.into_iter();
        match [(); 4].map(|()| terms.next().flatten()) {
            [Some(subject), Some(predicate), Some(object), graph] => {
                Ok(([subject, predicate, object], graph))
            }
            _ => {
                let error = CallError::never(Code::Internal, "a fact lacks a term");
                Err(ClientError::BrokenOff { node: node.clone(), error })
            }
        }
    };
    answer.stream().map(move |row| row.and_then(&quad)).boxed()
}

fn is_in((_, graph): &Quad, name: &str) -> bool {
    matches!(graph, Some(Term::Iri(iri)) if iri == name)
}

/// The receipt of a load would make the history take the copy for a part of that load.
fn is_of_load(quad: &Quad) -> bool {
    is_in(quad, SETTINGS_GRAPH)
        && matches!(&quad.0[0], Term::Iri(subject) if subject == beam_wire::load::SUBJECT)
}

fn governs_validation(quad: &Quad) -> bool {
    let is_of_validation =
        matches!(&quad.0[1], Term::Iri(predicate) if OF_VALIDATION.contains(&predicate.as_str()));
    is_in(quad, SHAPES_GRAPH) || (is_in(quad, SETTINGS_GRAPH) && is_of_validation)
}

/// The error of a copy that could not leave its target as it was.
fn with_consequence(consequence: &str, cause: &ClientError) -> ClientError {
    let code = cause.code().unwrap_or(Code::Unavailable);
    let error = CallError::never(code, format!("{consequence}: {cause}"));
    ClientError::Database(CallError { problem: cause.problem().cloned(), ..error })
}
