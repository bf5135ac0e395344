//! Writes all facts of one version as RDF, or those of one graph.
//!
//! ```text
//! views ──► facts ──► terms ──► writer
//!       subject space   look-ups   a thread that may block
//! ```
//!
//! Facts are copied from views by the same code as a new replica ([`facts`]): it uses several views at once, continues when one dies or
//! the cluster is repartitioned, and keeps the version readable. Facts consist of ids, so their terms are looked up, some thousand at a
//! time ([`terms`]). A writer serializes them ([`Quads`]), into a file that gets its name when it is complete ([`output`]).
//!
//! Guarantees:
//! - every fact of the version is written once, in no particular order;
//! - memory is bounded, however large the database, its terms, or the delay of the output: each step waits for the next one;
//! - an error is returned before the end of the output is written, so the caller can discard it.
//!
//! [`stopped`] exports from the directories of views instead.
//!
//! It never changes anything, and needs no log node. One graph takes as long as the whole database: there is no index by graph.

pub mod facts;
pub mod output;
mod plan;
pub mod stopped;
pub mod terms;
#[cfg(test)]
mod tests;

use crate::rdf::quads::{Quads, QuadsError};
use crate::remote::view::Views;
use beam_wire::env::{Env, Size};
use beam_wire::fact::GraphPattern;
use beam_wire::{CallError, Fact, Term, TermId, Version};
use futures::TryFutureExt;
use std::collections::HashMap;
use std::io::Write;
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

/// Why an export failed.
#[derive(Debug, thiserror::Error)]
pub enum ExportError {
    /// The views can't read the version, or do not respond.
    #[error(transparent)]
    Read(#[from] CallError),
    /// The output failed, or can't represent a fact.
    #[error(transparent)]
    Write(#[from] QuadsError),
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

/// Writes all wanted facts. Returns the output, which is not finished yet, and the number of facts. `report` is called as facts are read.
pub async fn export<V: Views + Clone, W: Write + Send + 'static>(
    env: &Env,
    views: V,
    wanted: Wanted,
    output: Quads<W>,
    report: impl Fn(Progress) + Send + Sync + 'static,
) -> Result<(Quads<W>, u64), ExportError> {
    let (reading, mut batches) = read(env, views, wanted, report).await?;
    let writing = async {
        let (mut output, mut written) = (output, 0);
        while let Some(Batch { facts, terms }) = batches.recv().await {
            written += facts.len() as u64;
            let write = move || output.write(facts, &terms).map(|()| output);
            output = env.blocking(write).await?;
        }
        Ok((output, written))
    };
    let ((), written) = futures::try_join!(reading.map_err(ExportError::from), writing)?;
    Ok(written)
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
