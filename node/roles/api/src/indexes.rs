//! Announces to the views which indexes to build. The definitions are facts, which only one
//! partition has.
//!
//! Indexes are announced when a client asks for the progress, when a view has come or changed, when
//! a search has missed an index, and from time to time. No answer depends on an announcement: a
//! view that has not heard of an index is scanned.
//!
//! One read of the catalog shows which databases were written. An idle database without indexes
//! costs no further call.

use crate::database::Databases;
use crate::source::Sources;
use crate::version::Versions;
use beam_engine::Source;
use beam_fanout::lookup::has_indexes;
use beam_remote::view::{Asking, Views};
use beam_wire::database::{Catalog, Database};
use beam_wire::env::Env;
use beam_wire::message::database;
use beam_wire::message::indexes::{AllIndexes, BuildProgress, ViewAllIndexes};
use beam_wire::{CallError, DatabaseId, LogIndex, Name, Position, Version};
use futures::future::join_all;
use futures::stream::{self, StreamExt, TryStreamExt};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// How often the node checks for changed views, and how often it announces to all views anyway.
const CHECK_EVERY: Duration = Duration::from_secs(15);
const ANNOUNCE_EVERY: Duration = Duration::from_secs(600);
/// How long a view may take to answer. Missed indexes are not announced more often.
const TIMEOUT: Duration = Duration::from_secs(3);
/// The databases whose indexes are announced at a time.
const DATABASES_AT_ONCE: usize = 8;

/// For each announced database, the log index at which all views have confirmed that it has no
/// indexes; 0 if it has some, or if a view has not confirmed that.
type IndexFreeAt = BTreeMap<DatabaseId, LogIndex>;

/// Reads the definitions of indexes, and sends them to the views.
#[derive(Clone)]
pub(crate) struct Announcer {
    pub env: Env,
    pub versions: Arc<Versions>,
    pub databases: Arc<Databases>,
}

impl Announcer {
    /// Answers [`ApiAllIndexes`](beam_wire::message::indexes::ApiAllIndexes).
    pub(crate) async fn announce_latest(
        &self,
        sources: &Sources,
        deadline: Instant,
    ) -> Result<AllIndexes, CallError> {
        let at = self.versions.resolve(Position::Latest, deadline).await?;
        self.announce(sources, at, deadline).await
    }

    async fn announce(
        &self,
        sources: &Sources,
        at: Version,
        deadline: Instant,
    ) -> Result<AllIndexes, CallError> {
        let indexes = sources.at(at, deadline).indexes(true).await?;
        let request = ViewAllIndexes { at, indexes };
        let nodes =
            BTreeSet::from_iter(sources.views.all().into_iter().map(|(address, _)| address.node));
        let answers =
            join_all(nodes.iter().map(|node| self.announce_to(sources, node, request.clone())))
                .await;
        Ok(AllIndexes { at, nodes: nodes.into_iter().zip(answers).collect() })
    }

    async fn announce_to(
        &self,
        sources: &Sources,
        node: &Name,
        request: ViewAllIndexes,
    ) -> Result<Vec<BuildProgress>, String> {
        let views = sources.fanout.views();
        let view = views.find(node).ok_or("it does not answer")?;
        if !has_indexes(&view) {
            return Err("it holds different ranges of the three spaces, so searches scan".into());
        }
        let deadline = self.env.now() + TIMEOUT;
        let replies = views.call(&view, Asking::Count, request, deadline);
        let replies = self.env.timeout_at(deadline, replies.try_collect()).await;
        replies.map_err(|_| "it does not answer")?.map_err(|error| error.to_string())
    }

    /// Announces indexes whenever that is needed, and never returns. It also closes the databases
    /// that are idle or dropped.
    pub(crate) async fn announce_regularly(self) {
        let sources = &self.databases.default.sources;
        let missed = sources.estimates.missed_indexes();
        let mut last_round = None;
        let mut index_free_at = IndexFreeAt::new();
        loop {
            let _ = self.env.timeout(CHECK_EVERY, missed.noted.notified()).await;
            self.databases.close_idle();

            let table = sources.fanout.views().table();
            let views =
                Vec::from_iter(table.iter().map(|view| {
                    (view.node.clone(), view.status.serves.clone(), view.status.state)
                }));
            let now = self.env.now();
            let is_due = last_round
                .as_ref()
                .is_none_or(|(known, then)| *known != views || now - *then >= ANNOUNCE_EVERY);
            let missed = missed.take();
            if is_due || !missed.is_empty() {
                match self.round(&mut index_free_at, &missed, is_due).await {
                    Ok(()) if is_due => last_round = Some((views, now)),
                    Ok(()) => {}
                    Err(error) => {
                        tracing::debug!("cannot read the definitions of indexes now: {error}")
                    }
                }
                self.env.sleep(TIMEOUT).await;
            }
        }
    }

    /// Announces the indexes of the databases in `missed`. If `is_due`, it also announces those of
    /// every other database that may have indexes.
    async fn round(
        &self,
        index_free_at: &mut IndexFreeAt,
        missed: &BTreeSet<DatabaseId>,
        is_due: bool,
    ) -> Result<(), CallError> {
        let sources = &self.databases.default.sources;
        let deadline = self.env.now() + TIMEOUT;
        let at = self.versions.resolve(Position::Recent, deadline).await?;
        let database::Databases { catalog, written, .. } =
            sources.fanout.databases(at, None, deadline).await?;
        self.forget_dropped(&catalog, index_free_at);

        let written = BTreeMap::from_iter(written);
        let mut announcing = Vec::new();
        for entry in catalog.live() {
            let written = written.get(&entry.id).copied().unwrap_or(at.index);
            let has_none =
                written <= index_free_at.get(&entry.id).copied().unwrap_or(entry.created);
            if missed.contains(&entry.id) || (is_due && (entry.id.is_default() || !has_none)) {
                announcing.push(self.announce_in(entry.clone(), at));
            }
        }

        let mut failure = None;
        let mut announced = stream::iter(announcing).buffered(DATABASES_AT_ONCE);
        while let Some((id, outcome)) = announced.next().await {
            match outcome {
                Ok(indexes)
                    if indexes
                        .nodes
                        .iter()
                        .all(|(_, progress)| progress.as_ref().is_ok_and(Vec::is_empty)) =>
                {
                    index_free_at.insert(id, at.index);
                }
                Ok(_) => drop(index_free_at.insert(id, LogIndex(0))),
                Err(error) => failure = Some(error),
            }
        }
        failure.map_or(Ok(()), Err)
    }

    /// Frees what this node holds of the databases that a catalog no longer has as live.
    fn forget_dropped(&self, catalog: &Catalog, index_free_at: &mut IndexFreeAt) {
        let estimates = &self.databases.default.sources.estimates;
        if !catalog.has_only_default() {
            estimates.note_several_databases();
        }
        for dropped in catalog.all().filter(|entry| entry.dropped.is_some()) {
            self.databases.close_dropped(dropped);
        }
        let is_live =
            |id: &DatabaseId| catalog.get(*id).is_some_and(|entry| entry.dropped.is_none());
        index_free_at.keys().filter(|id| !is_live(id)).for_each(|id| estimates.forget(*id));
        index_free_at.retain(|id, _| is_live(id));
    }

    async fn announce_in(
        &self,
        entry: Database,
        at: Version,
    ) -> (DatabaseId, Result<AllIndexes, CallError>) {
        let sources = self.databases.default.sources.of(entry);
        (sources.database.id, self.announce(&sources, at, self.env.now() + TIMEOUT).await)
    }
}
