//! `If-Match` and `If-None-Match` of a write become reads of its transaction, so that views judge
//! them at the moment of the commit.
//!
//! Views may see a conflict where there is none: to them, a cleared graph changes all graphs. So
//! after a conflict, the graph's facts now are compared with those that the client has seen. If
//! they are the same, the write goes on from the newer version.

use crate::http::problem::Problem;
use crate::http::tag::{Resource, Tags};
use crate::pipeline::creation;
use crate::pipeline::download::{self, look_for, term};
use crate::pipeline::exchange::Exchange;
use crate::pipeline::read::is_conditional;
use crate::pipeline::settings_cache::State;
use beam_wire::command::AccessPath;
use beam_wire::{Position, TermId, Version};
use hyper::StatusCode;
use hyper::header::{IF_MATCH, IF_NONE_MATCH};

/// What a write changes.
#[derive(Clone, Copy)]
pub enum Subject<'a> {
    Database,
    /// By its IRI; none for the default graph.
    Graph(Option<&'a str>),
}

/// The preconditions of one write.
pub struct Precondition<'a> {
    subject: Subject<'a>,
    if_match: Option<Tags>,
    if_none_match: Option<Tags>,
    has_had_conflict: bool,
    /// The digest of the graph as the client has seen it, once that was needed.
    seen: Option<u128>,
}

impl<'a> Precondition<'a> {
    pub fn of(exchange: &Exchange<'_>, subject: Subject<'a>) -> Precondition<'a> {
        let [if_match, if_none_match] =
            [IF_MATCH, IF_NONE_MATCH].map(|name| Tags::of(&exchange.head.headers, name));
        Precondition { subject, if_match, if_none_match, has_had_conflict: false, seen: None }
    }

    /// Whether the request has none.
    pub fn is_empty(&self) -> bool {
        self.if_match.is_none() && self.if_none_match.is_none()
    }

    /// The transaction with the reads from [`Precondition::check`] had a conflict.
    pub fn note_conflict(&mut self) {
        self.has_had_conflict = true;
    }

    /// Fails with 412 if the preconditions are known not to hold now. Otherwise returns what must
    /// be unchanged for them to hold at the commit, and since when.
    pub async fn check(
        &mut self,
        exchange: &Exchange<'_>,
        now: State,
    ) -> Result<Option<(Version, AccessPath)>, Problem> {
        let (resource, path, name) = match self.subject {
            Subject::Database => (Resource::DATABASE, AccessPath::Everything, "the database"),
            Subject::Graph(iri) => {
                let id = term(iri).map_or(TermId::DEFAULT_GRAPH, |graph| TermId::of(&graph));
                (Resource::graph(iri), AccessPath::Graph(id), "the graph")
            }
        };
        let [must_exist, must_be_new] =
            [&self.if_match, &self.if_none_match].map(|tags| matches!(tags, Some(Tags::Any)));
        // The database and its default graph always exist.
        let mut since = None;
        let mut exists = true;
        if let (Subject::Graph(iri @ Some(_)), true) = (self.subject, must_exist || must_be_new) {
            exists = look_for(exchange, iri, Position::Exact(now.version)).await?.1;
            since = Some(now.version);
        }
        if must_exist && !exists {
            return Err(failed("`If-Match: *` asks for a graph with facts, and this one has none"));
        }
        if must_be_new && exists {
            return Err(failed(format!(
                "`If-None-Match: *` asks for a new graph, and {name} exists"
            )));
        }
        // A version that is not the newest never becomes so, and needs no read.
        if self.if_none_match.as_ref().and_then(|tags| tags.newest(resource, now))
            == Some(now.version)
        {
            return Err(failed(format!("{name} is still at the version that If-None-Match names")));
        }
        if let Some(tags @ Tags::These(_)) = &self.if_match {
            let unknown =
                || failed(format!("If-Match names no ETag or version of {name}. Read it again"));
            let seen = tags.newest(resource, now).ok_or_else(unknown)?;
            // Its creation is a conflict, too. A dropped database of the same name must not be
            // compared with it.
            if self.has_had_conflict && seen.index < creation::created(exchange).await? {
                return Err(failed(format!(
                    "the database was created after version {seen}. Read it again"
                )));
            }
            if self.has_had_conflict && !self.is_same(exchange, seen, now.version).await? {
                return Err(failed(format!(
                    "{name} was changed after version {seen}. Read it again"
                )));
            }
            since = Some(if self.has_had_conflict { now.version } else { seen });
        }
        Ok(since.map(|since| (since, path)))
    }

    async fn is_same(
        &mut self,
        exchange: &Exchange<'_>,
        seen: Version,
        now: Version,
    ) -> Result<bool, Problem> {
        // A conflict with the whole database is never false.
        let Subject::Graph(iri) = self.subject else { return Ok(false) };
        if self.seen.is_none() {
            self.seen = match digest(exchange, iri, seen).await {
                Err(problem) if problem.status == StatusCode::GONE => {
                    let why = format!(
                        "version {seen} is no longer kept, so the graph may have changed. Read it \
                         again"
                    );
                    return Err(failed(why));
                }
                digest => Some(digest?),
            };
        }
        Ok(self.seen == Some(digest(exchange, iri, now).await?))
    }
}

/// A hash of the facts of a graph that does not depend on their order.
async fn digest(
    exchange: &Exchange<'_>,
    graph: Option<&str>,
    at: Version,
) -> Result<u128, Problem> {
    let (mut triples, _permit) = download::graph(exchange, graph, at).await?;
    let mut sum = 0_u128;
    while let Some(triple) = triples.next().await? {
        let mut hasher = blake3::Hasher::new();
        for term in triple.iter().flatten() {
            hasher.update(&TermId::of(term).0);
        }
        sum = sum.wrapping_add(crate::pipeline::key::short(&hasher));
        tokio::task::coop::consume_budget().await;
    }
    Ok(sum)
}

/// For a route without ETags: refuses a precondition, because it could not be evaluated.
pub fn refuse(exchange: &Exchange<'_>) -> Result<(), Problem> {
    if !exchange.head.method.is_safe() && is_conditional(exchange) {
        return Err(Problem::invalid(
            "this request takes no If-Match and no If-None-Match. Nothing was changed",
        ));
    }
    match Tags::of(&exchange.head.headers, IF_MATCH) {
        Some(Tags::These(_)) => {
            Err(Problem::precondition("this response has no ETag: send no If-Match"))
        }
        Some(Tags::Any) | None => Ok(()),
    }
}

fn failed(why: impl Into<String>) -> Problem {
    Problem::precondition(format!("{}. Nothing was changed", why.into()))
}
