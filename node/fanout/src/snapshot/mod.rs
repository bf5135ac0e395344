//! Reads all facts of one version, with their terms: for exports, and for changes of any size.
//!
//! Facts are copied from views by the same code as a new replica ([`facts`]): it uses several views at once, continues when one dies or
//! the cluster is repartitioned, and keeps the version readable. Facts consist of ids, so their terms are looked up, some thousand at a
//! time ([`terms`]). Each step waits for the next one, so memory is bounded.

pub mod facts;
mod plan;
mod terms;

pub use plan::no_views;

use async_fn_stream::try_fn_stream;
use beam_remote::view::Views;
use beam_wire::env::{Env, Size};
use beam_wire::fact::GraphPattern;
use beam_wire::{CallError, Fact, Term, TermId, Version};
use facts::Facts;
use futures::TryFutureExt;
use futures::stream::{BoxStream, TryStreamExt};
use std::collections::HashMap;
use std::time::Duration;
use terms::Terms;
use tokio::sync::mpsc;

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

/// Begins to read all wanted facts with their terms. They arrive while the returned future runs, and are complete if it succeeds.
pub async fn read<V: Views + Clone>(
    env: &Env,
    views: V,
    wanted: Wanted,
    report: impl Fn(Progress) + Send + Sync + 'static,
) -> Result<(impl Future<Output = Result<(), CallError>>, mpsc::Receiver<Batch>), CallError> {
    let (copying, facts) = facts::copy(env, views.clone(), wanted, report).await?;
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

/// Looks up the terms of facts as they arrive. Batches shrink while their terms are too large, and grow again afterwards.
pub fn with_terms<V: Views>(
    env: &Env,
    views: V,
    wanted: Wanted,
    mut facts: Facts,
) -> BoxStream<'static, Result<Batch, CallError>> {
    let terms = Terms::new(env, views, wanted);
    let sizes = env.sizes().clone();
    Box::pin(try_fn_stream(move |out| async move {
        let mut at_once = sizes.get(Size::ExportFacts);
        while let Some(facts) = facts.next().await {
            if facts.len() > sizes.get(Size::ExportFacts) {
                sizes.note_reached(Size::ExportFacts);
            }
            let mut left = &facts[..];
            while !left.is_empty() {
                let (now, later) = left.split_at(at_once.min(left.len()));
                let Some(found) = terms.of(now).await? else {
                    at_once = now.len() / 2;
                    continue;
                };
                if found.is_small {
                    at_once = (at_once * 2).min(sizes.get(Size::ExportFacts));
                }
                left = later;
                out.emit(Batch { facts: now.to_vec(), terms: found.terms }).await;
            }
        }
        Ok(())
    }))
}
