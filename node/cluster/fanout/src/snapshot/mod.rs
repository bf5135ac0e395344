//! Reads all facts of one version, with their terms: for exports, and for changes of any size.
//!
//! Facts are copied from views by the same code as a new replica ([`facts`]): it uses several views
//! at once, continues when one dies or the cluster is repartitioned, and keeps the version
//! readable. Facts consist of ids, so their terms are looked up, some thousand at a time
//! ([`terms`]). Each step waits for the next one, so memory is bounded.
//!
//! A copy reads all facts of the database. One named graph is read by its index instead
//! ([`graph_facts`]).

mod checksum;
pub mod facts;
mod plan;
mod terms;

pub use checksum::content_checksum;
pub use plan::no_views;

use crate::lookup::{TermCache, scan};
use crate::{Fanout, Tally};
use async_fn_stream::{TryStreamEmitter, try_fn_stream};
use beam_engine::FactPages;
use beam_remote::view::Views;
use beam_wire::env::{Env, Size, Sizes};
use beam_wire::fact::{GraphPattern, Pattern};
use beam_wire::{CallError, Fact, Term, TermId, Version};
use facts::Facts;
use foldhash::HashMap;
use futures::stream::{BoxStream, TryStreamExt};
use futures::{FutureExt, TryFutureExt};
use std::time::Duration;
use terms::Terms;
use tokio::sync::mpsc;

/// The cache of an export: for predicates, classes, and what else is repeated.
const TERM_CACHE_BYTES: usize = 64 << 20;

/// What to export.
#[derive(Clone, Copy, Debug)]
pub struct Wanted {
    /// The version.
    pub at: Version,
    /// The graphs.
    pub graphs: GraphPattern,
    /// How long views may take to respond, or to apply more entries.
    pub idle: Duration,
}

/// The progress of an export.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// Facts that were read, of any graph.
    pub read: u64,
    /// All facts of the database at about this version, if the views report it.
    pub all: Option<u64>,
}

/// Facts and all of their terms.
pub struct Batch {
    /// At most [`Size::ExportFacts`].
    pub facts: Vec<Fact>,
    /// By id.
    pub terms: HashMap<TermId, Term>,
}

/// Begins to read all wanted facts with their terms. They arrive while the returned future runs,
/// and are complete if it succeeds.
pub async fn read<V: Views + Clone>(
    env: &Env,
    views: V,
    wanted: Wanted,
    report: impl Fn(Progress) + Send + Sync + 'static,
) -> Result<(impl Future<Output = Result<(), CallError>>, mpsc::Receiver<Batch>), CallError> {
    let (copying, facts) = match small_graph(env, &views, wanted).await? {
        Some(facts) => {
            report(Progress { read: facts.len() as u64, all: None });
            (futures::future::ok(()).left_future(), Facts::of(facts))
        }
        None => {
            let (copying, facts) = facts::copy(env, views.clone(), wanted, report).await?;
            (copying.right_future(), facts)
        }
    };
    let mut joined = with_terms(env, views, wanted, facts);
    // One batch waits while another is written, and the terms of the next are looked up.
    let (sender, batches) = mpsc::channel(1);
    let joining = async move {
        while let Some(batch) = joined.try_next().await? {
            // Without a receiver, the writer has failed, and its error is returned.
            let _ = sender.send(batch).await;
        }
        Ok(())
    };
    Ok((futures::future::try_join(copying, joining).map_ok(drop), batches))
}

/// All wanted facts, if they are those of one named graph, and few.
async fn small_graph<V: Views + Clone>(
    env: &Env,
    views: &V,
    wanted: Wanted,
) -> Result<Option<Vec<Fact>>, CallError> {
    if !matches!(wanted.graphs, GraphPattern::Named(_)) {
        return Ok(None);
    }
    plan::plan(env, views, wanted).await?;
    let (fanout, tally) = (Fanout::new(env.clone(), views.clone(), true), Tally::default());
    let Some(mut pages) = graph_facts(env, &fanout, wanted, &tally) else { return Ok(None) };
    let mut facts = Vec::new();
    while let Some(page) = pages.try_next().await? {
        facts.extend(page);
        if env.sizes().is_exceeded(Size::SmallGraphFacts, facts.len()) {
            return Ok(None);
        }
    }
    Ok(Some(facts))
}

/// Looks up the terms of facts as they arrive.
fn with_terms<V: Views>(
    env: &Env,
    views: V,
    wanted: Wanted,
    mut facts: Facts,
) -> BoxStream<'static, Result<Batch, CallError>> {
    let (env, fanout) = (env.clone(), Fanout::new(env.clone(), views, true));
    Box::pin(try_fn_stream(move |out| async move {
        let cache = TermCache::new(TERM_CACHE_BYTES);
        let mut batches = Batches::new(&env, Terms::new(&env, &fanout, &cache, wanted));
        while let Some(facts) = facts.next().await {
            batches.emit(&facts, &out).await?;
        }
        Ok(())
    }))
}

/// The facts of the wanted graphs in pages, if that costs less than a copy: for one named graph.
pub fn graph_facts<'a>(
    env: &'a Env,
    fanout: &'a Fanout,
    wanted: Wanted,
    tally: &'a Tally,
) -> Option<FactPages<'a>> {
    let pattern = Pattern { subject: None, predicate: None, object: None, graph: wanted.graphs };
    matches!(wanted.graphs, GraphPattern::Named(_))
        .then(|| scan::pages(fanout, wanted.at, pattern, tally, move || env.now() + wanted.idle))
}

/// As [`with_terms`] for such pages, with the connections and the cache of an api node.
pub fn pages_with_terms<'a>(
    env: &'a Env,
    fanout: &'a Fanout,
    cache: &'a TermCache,
    wanted: Wanted,
    mut pages: FactPages<'a>,
) -> BoxStream<'a, Result<Batch, CallError>> {
    Box::pin(try_fn_stream(move |out| async move {
        let mut batches = Batches::new(env, Terms::new(env, fanout, cache, wanted));
        while let Some(facts) = pages.try_next().await? {
            batches.emit(&facts, &out).await?;
        }
        Ok(())
    }))
}

/// Divides facts into batches. These shrink while their terms are too large, and grow again
/// afterwards.
struct Batches<'a> {
    terms: Terms<'a>,
    sizes: Sizes,
    at_once: usize,
}

impl<'a> Batches<'a> {
    fn new(env: &Env, terms: Terms<'a>) -> Batches<'a> {
        Batches { terms, sizes: env.sizes().clone(), at_once: env.sizes().get(Size::ExportFacts) }
    }

    async fn emit(
        &mut self,
        mut facts: &[Fact],
        out: &TryStreamEmitter<Batch, CallError>,
    ) -> Result<(), CallError> {
        let usual = self.sizes.get(Size::ExportFacts);
        if facts.len() > usual {
            self.sizes.note_reached(Size::ExportFacts);
        }
        while !facts.is_empty() {
            let (now, later) = facts.split_at(self.at_once.min(facts.len()));
            let Some(found) = self.terms.of(now).await? else {
                self.at_once = now.len() / 2;
                continue;
            };
            if found.is_small {
                self.at_once = (self.at_once * 2).min(usual);
            }
            facts = later;
            out.emit(Batch { facts: now.to_vec(), terms: found.terms }).await;
        }
        Ok(())
    }
}
