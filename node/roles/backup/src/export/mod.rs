//! Writes all facts of one version as RDF, or those of one graph.
//!
//! ```text
//! views ──► facts ──► terms ──► writer
//!       subject space   look-ups   a thread that may block
//! ```
//!
//! The facts and their terms come from a [`snapshot`]. A writer serializes them ([`Quads`]), into a
//! file that gets its name when it is complete ([`output`]). Or several writers make a directory of
//! [`parquet`] files.
//!
//! Guarantees:
//! - every fact of the version is written once, in no particular order;
//! - memory is bounded, however large the database, its terms, or the delay of the output: each
//!   step waits for the next one;
//! - an error is returned before the end of the output is written, so the caller can discard it.
//!
//! The graph of the settings is written only if it is asked for by name. Only an admin may write
//! it, so nobody else could load the file.
//!
//! [`stopped`] exports from the directories of views instead.
//!
//! It never changes anything, and needs no log node.

pub mod output;
pub mod parquet;
pub mod stopped;
#[cfg(test)]
mod tests;

use beam_fanout::snapshot::{self, Batch, Progress, Wanted};
use beam_rdf::quads::{Quads, QuadsError};
use beam_remote::view::Views;
use beam_wire::env::Env;
use beam_wire::fact::GraphPattern;
use beam_wire::settings::RESERVED;
use beam_wire::{CallError, Fact, Term, TermId};
use futures::TryFutureExt;
use std::collections::HashMap;
use std::hash::BuildHasher;
use std::io::Write;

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

/// What an export writes its facts to. It may block.
pub trait FactWriter {
    /// Writes facts. `terms` has all of their terms.
    fn write_facts(
        &mut self,
        facts: Vec<Fact>,
        terms: &HashMap<TermId, Term, impl BuildHasher>,
    ) -> Result<(), QuadsError>;
}

impl<W: Write> FactWriter for Quads<W> {
    fn write_facts(
        &mut self,
        facts: Vec<Fact>,
        terms: &HashMap<TermId, Term, impl BuildHasher>,
    ) -> Result<(), QuadsError> {
        self.write(facts, terms)
    }
}

/// Writes all wanted facts. Returns the output, which is not finished yet, and the number of facts.
/// `report` is called as facts are read.
pub async fn export<V: Views + Clone, W: FactWriter + Send + 'static>(
    env: &Env,
    views: V,
    wanted: Wanted,
    output: W,
    report: impl Fn(Progress) + Send + Sync + 'static,
) -> Result<(W, u64), ExportError> {
    let (mut outputs, facts) = export_to_all(env, views, wanted, vec![output], report).await?;
    Ok((outputs.remove(0), facts))
}

/// As [`export`], with several outputs that write at the same time. Each fact goes to one of them.
pub async fn export_to_all<V: Views + Clone, W: FactWriter + Send + 'static>(
    env: &Env,
    views: V,
    wanted: Wanted,
    outputs: Vec<W>,
    report: impl Fn(Progress) + Send + Sync + 'static,
) -> Result<(Vec<W>, u64), ExportError> {
    let (reading, batches) = snapshot::read(env, views, wanted, report).await?;
    let batches = &tokio::sync::Mutex::new(batches);
    let next_batch = || async move { batches.lock().await.recv().await };
    let write_to = |mut output: W| async move {
        let mut written = 0;
        while let Some(Batch { mut facts, terms }) = next_batch().await {
            facts.retain(|fact| is_exported(wanted.graphs, fact));
            written += facts.len() as u64;
            let write = move || output.write_facts(facts, &terms).map(|()| output);
            output = env.blocking(write).await?;
        }
        Ok((output, written))
    };

    let writing = futures::future::try_join_all(outputs.into_iter().map(write_to));
    let ((), written) = futures::try_join!(reading.map_err(ExportError::from), writing)?;
    let facts = written.iter().map(|(_, facts)| facts).sum();
    Ok((written.into_iter().map(|(output, _)| output).collect(), facts))
}

fn is_exported(graphs: GraphPattern, fact: &Fact) -> bool {
    let is_by_name = matches!(graphs, GraphPattern::Named(_));
    graphs.matches(&fact.graph) && (is_by_name || fact.graph != RESERVED.settings)
}
