//! Reads all facts of one version, with their terms: for exports, and for changes of any size.
//!
//! Facts are copied from views by the same code as a new replica ([`facts`]): it uses several views at once, continues when one dies or
//! the cluster is repartitioned, and keeps the version readable. Facts consist of ids, so their terms are looked up, some thousand at a
//! time ([`terms`]). Each step waits for the next one, so memory is bounded.

pub mod facts;
mod plan;
pub mod terms;

pub use plan::no_views;

use beam_remote::view::Views;
use beam_wire::env::{Env, Size};
use beam_wire::fact::GraphPattern;
use beam_wire::{CallError, Fact, Term, TermId, Version};
use futures::TryFutureExt;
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
    let (copying, mut facts) = facts::copy(env, views.clone(), wanted, report).await?;
    let terms = Terms::new(env, views, wanted);
    // One batch waits while another is written, and the terms of the next are looked up.
    let (sender, batches) = mpsc::channel(1);
    let sizes = env.sizes().clone();
    let joining = async move {
        let mut at_once = sizes.get(Size::ExportFacts);
        while let Some(facts) = facts.next().await {
            let mut left = &facts[..];
            while !left.is_empty() {
                let (now, later) = left.split_at(at_once.min(left.len()));
                match terms.of(now).await? {
                    Some(found) => {
                        if found.is_small {
                            at_once = (at_once * 2).min(sizes.get(Size::ExportFacts));
                        }
                        if !later.is_empty() {
                            sizes.note_reached(Size::ExportFacts);
                        }
                        left = later;
                        // Without a receiver, the writer has failed, and its error is returned.
                        let _ = sender.send(Batch { facts: now.to_vec(), terms: found.terms }).await;
                    }
                    None => at_once = now.len() / 2,
                }
            }
        }
        Ok(())
    };
    Ok((futures::future::try_join(copying, joining).map_ok(drop), batches))
}
