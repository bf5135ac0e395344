//! Streams all triples of a graph, in bounded memory, by its index or as an export reads them.

use crate::admit::{DatabaseLimit, Limit};
use crate::database::dropped_midway;
use crate::source::Sources;
use crate::version::Versions;
use crate::write::whole_graphs;
use beam_engine::{CHUNK_BYTES, Source};
use beam_fanout::Tally;
use beam_fanout::lookup::text_bytes;
use beam_fanout::snapshot::{self, Batch, Wanted};
use beam_wire::env::Env;
use beam_wire::fact::GraphPattern;
use beam_wire::message::api::{ApiGraph, QueryReply, SMALL_GRAPH_FACTS_MAX, Shape};
use beam_wire::quic::Handle;
use beam_wire::{CallError, Term, TermId, Version};
use futures::stream::{BoxStream, TryStreamExt};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// The limit on graphs of one database that are read at once. Each read has the batches and the
/// term cache of an export.
const GRAPHS_MAX: usize = 16;
/// A graph with at most this many bytes of terms is cheap, so it is read even while all
/// [`GRAPHS_MAX`] slots are taken. `SMALL_GRAPHS_MAX` limits such reads.
const SMALL_BYTES_MAX: usize = 256 << 10;
const SMALL_GRAPHS_MAX: usize = 32;
/// How long views may take to respond.
const IDLE_MAX: Duration = Duration::from_secs(30);

/// The node's limit on reads of graphs. It is a quarter above that of one database, as a reserve
/// for the other databases.
pub(super) fn limit() -> Limit {
    Limit::new(GRAPHS_MAX + GRAPHS_MAX / 4, "graphs are already being read on this node", 100)
}

pub(super) fn limit_within(node_limit: &Arc<Limit>) -> DatabaseLimit {
    DatabaseLimit::of(
        node_limit,
        Limit::new(GRAPHS_MAX, "graphs of this database are already being read on this node", 100),
    )
}

pub(super) fn small_limit() -> Limit {
    Limit::new(
        SMALL_GRAPHS_MAX,
        "small graphs of this database are already being read on this node",
        100,
    )
}

/// Serves the reads of whole graphs of one database.
pub(crate) struct Graphs {
    pub env: Env,
    pub versions: Arc<Versions>,
    pub sources: Arc<Sources>,
    pub limit: Arc<DatabaseLimit>,
    pub small_limit: Limit,
}

impl Graphs {
    /// Answers with a head, triples and a summary.
    pub(super) async fn graph(
        &self,
        call: &mut Handle<ApiGraph>,
        deadline: Instant,
    ) -> Result<(), CallError> {
        let admitted = self.limit.enter();
        let _small = admitted.is_err().then(|| self.small_limit.enter()).transpose()?;
        let version = self.versions.resolve(call.request.position, deadline).await?;
        self.sources.confirm(version, deadline).await?;
        let graphs = call
            .request
            .graph
            .as_ref()
            .map_or(GraphPattern::Default, |graph| GraphPattern::Named(TermId::of(graph)));
        let _admitted = match admitted {
            Err(_) if Box::pin(self.is_small(graphs, version, deadline)).await? => None,
            admitted => Some(admitted?),
        };

        let wanted = Wanted { at: version, graphs, idle: IDLE_MAX };
        let Sources { fanout, terms, .. } = &*self.sources;
        let tally = Tally::default();
        let facts_fetched = match snapshot::graph_facts(&self.env, fanout, wanted, &tally) {
            Some(pages) => {
                let batches = snapshot::pages_with_terms(&self.env, fanout, terms, wanted, pages);
                send_indexed(call, version, batches).await.map_err(dropped_midway)?
            }
            None => self.send_copied(call, wanted).await.map_err(dropped_midway)?,
        };
        call.reply(&QueryReply::Summary { facts_fetched, requests: 0, hedges: 0 }).await
    }

    async fn is_small(
        &self,
        graphs: GraphPattern,
        at: Version,
        deadline: Instant,
    ) -> Result<bool, CallError> {
        let source = self.sources.at(at, deadline);
        let found = source.lookup(whole_graphs(&[graphs]), SMALL_GRAPH_FACTS_MAX).await?;
        if !found.complete || found.facts.len() > SMALL_GRAPH_FACTS_MAX {
            return Ok(false);
        }
        let ids = BTreeSet::from_iter(
            found.facts.iter().flat_map(|fact| [fact.subject, fact.predicate, fact.object]),
        );
        let with_text = ids.into_iter().filter(|id| id.inline().is_none());
        Ok(source.terms_within(with_text.collect(), SMALL_BYTES_MAX).await?.is_some())
    }

    /// Reads a graph as an export does, and sends the head and the triples. Returns the number of
    /// triples.
    async fn send_copied(
        &self,
        call: &mut Handle<ApiGraph>,
        wanted: Wanted,
    ) -> Result<u64, CallError> {
        let version = wanted.at;
        let views = self.sources.fanout.views().clone();
        let (reading, mut batches) = snapshot::read(&self.env, views, wanted, drop).await?;
        call.reply(&QueryReply::Head { version, shape: Shape::Graph }).await?;
        // The first triple may take a scan. An empty chunk keeps the client from starting that scan
        // on other api nodes, too.
        call.reply(&QueryReply::Triples(Vec::new())).await?;
        let sending = async {
            let mut sent = 0;
            while let Some(batch) = batches.recv().await {
                sent += batch.facts.len() as u64;
                send(call, batch).await?;
            }
            Ok(sent)
        };
        Ok(futures::try_join!(reading, sending)?.1)
    }
}

/// Sends the head and the triples of some batches. Returns their number.
async fn send_indexed(
    call: &mut Handle<ApiGraph>,
    version: Version,
    mut batches: BoxStream<'_, Result<Batch, CallError>>,
) -> Result<u64, CallError> {
    // A version that cannot be read is refused before the head.
    let mut next = batches.try_next().await?;
    let mut sent = 0;
    call.queue(&QueryReply::Head { version, shape: Shape::Graph })?;
    while let Some(batch) = next {
        sent += batch.facts.len() as u64;
        send(call, batch).await?;
        next = batches.try_next().await?;
    }
    Ok(sent)
}

async fn send(call: &mut Handle<ApiGraph>, Batch { facts, terms }: Batch) -> Result<(), CallError> {
    let mut triples = Vec::new();
    let mut bytes = 0;
    for fact in facts {
        let triple = [fact.subject, fact.predicate, fact.object].map(|id| terms[&id].clone());
        bytes += triple.iter().map(|term| size_of::<Term>() + text_bytes(term)).sum::<usize>();
        triples.push(triple);
        if bytes >= CHUNK_BYTES {
            bytes = 0;
            call.reply(&QueryReply::Triples(std::mem::take(&mut triples))).await?;
        }
    }
    call.reply(&QueryReply::Triples(triples)).await
}
