//! Tells the views which text indexes to build. The definitions are facts, which only one partition has.
//!
//! That happens when a client asks for the progress, when a view has come or changed, when a search has missed an index, and from time
//! to time. No answer depends on it: a view that has not heard of an index is scanned.

use crate::source::Sources;
use crate::version::Versions;
use beam_engine::Source;
use beam_fanout::lookup::has_text_indexes;
use beam_remote::view::{Asking, Views};
use beam_wire::env::Env;
use beam_wire::message::search::{IndexProgress, Indexes, ViewIndexes};
use beam_wire::{CallError, Name, Position};
use futures::TryStreamExt;
use futures::future::join_all;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// How often it looks for changed views, and how often it tells all of them anyway.
const CHECK_EVERY: Duration = Duration::from_secs(15);
const TELL_EVERY: Duration = Duration::from_secs(600);
/// How long a view may take to answer. Missed indexes are not announced more often.
const TIMEOUT: Duration = Duration::from_secs(3);

/// What announcing needs.
#[derive(Clone)]
pub(crate) struct Announcer {
    pub env: Env,
    pub versions: Arc<Versions>,
    pub sources: Arc<Sources>,
}

impl Announcer {
    pub(crate) async fn announce(&self, position: Position, deadline: Instant) -> Result<Indexes, CallError> {
        let at = self.versions.resolve(position, deadline).await?;
        let request = ViewIndexes { at, indexes: self.sources.at(at, deadline).text_indexes(true).await? };
        let nodes = BTreeSet::from_iter(self.sources.views.all().into_iter().map(|(address, _)| address.node));
        let answers = join_all(nodes.iter().map(|node| self.tell(node, request.clone()))).await;
        Ok(Indexes { at, nodes: nodes.into_iter().zip(answers).collect() })
    }

    async fn tell(&self, node: &Name, request: ViewIndexes) -> Result<Vec<IndexProgress>, String> {
        let views = self.sources.fanout.views();
        let view = views.find(node).ok_or("it does not answer")?;
        if !has_text_indexes(&view) {
            return Err(
                "it runs an older release, or holds different ranges of the three spaces, so searches scan".into()
            );
        }
        let deadline = self.env.now() + TIMEOUT;
        let replies =
            self.env.timeout_at(deadline, views.call(&view, Asking::Count, request, deadline).try_collect()).await;
        replies.map_err(|_| "it does not answer")?.map_err(|error| error.to_string())
    }

    /// Runs without end.
    pub(crate) async fn announce_regularly(self) {
        let mut told = None;
        loop {
            let is_missed =
                self.env.timeout(CHECK_EVERY, self.sources.estimates.indexes.missed.notified()).await.is_ok();
            let table = self.sources.fanout.views().table();
            let views = Vec::from_iter(
                table.iter().map(|view| (view.node.clone(), view.status.serves.clone(), view.status.state)),
            );
            let now = self.env.now();
            if is_missed || told.as_ref().is_none_or(|(known, then)| *known != views || now - *then >= TELL_EVERY) {
                match self.announce(Position::Recent, now + TIMEOUT).await {
                    Ok(_) => told = Some((views, now)),
                    Err(error) => tracing::debug!("cannot read the definitions of text indexes now: {error}"),
                }
                self.env.sleep(TIMEOUT).await;
            }
        }
    }
}
