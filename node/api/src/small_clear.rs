//! Commits a small transaction that clears small named graphs as one that deletes their facts.
//!
//! A clear conflicts with every transaction that has read anything, and views must scan for the facts that it has removed. Deletes
//! have neither cost. But they are those of one version, so the transaction has a conflict if its graphs are written after that.
//! It is then planned again. If that does not help, the caller commits the clear, which has the same effect and the same id.

use crate::transact::{Preconditions, Transactions};
use beam_engine::Source;
use beam_fanout::snapshot::{self, Batch, Wanted};
use beam_wire::command::{AccessPath, Builder, Bulk, Command, FactRef, READS_MAX, Transact, Verdict};
use beam_wire::env::Size;
use beam_wire::fact::{GraphPattern, Pattern};
use beam_wire::message::log::BODY_BYTES_MAX;
use beam_wire::term::TermError;
use beam_wire::{CallError, Code, TermId, Version};
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use std::time::Duration;
use tokio::time::Instant;

/// Each graph is a look-up.
const GRAPHS_MAX: usize = 64;
/// How often a transaction that has read nothing itself is planned.
const ATTEMPTS_MAX: usize = 3;
/// Views that take longer to send the facts are not waited for: a clear needs none.
const READ_WITHIN: Duration = Duration::from_secs(1);

impl Transactions {
    /// The entry of the transaction, and its verdict. None if it has changed nothing, and is to be committed as it is.
    pub(super) async fn commit_as_deletes(
        &self,
        bulk: &Bulk,
        deadline: Instant,
    ) -> Result<Option<(Version, Option<Verdict>)>, CallError> {
        let Some(graphs) = few_named_graphs(bulk) else { return Ok(None) };
        let Transact { epoch, read_index, reads, .. } = &bulk.transact;
        let (mut at, mut attempts) = (Version { epoch: *epoch, index: *read_index }, 1);
        if reads.is_empty() {
            at.index = at.index.max(self.versions.recent(deadline).await?.index);
            attempts = ATTEMPTS_MAX;
        }
        for _ in 0..attempts {
            let now = self.env.now();
            let until = now + READ_WITHIN.min(deadline.saturating_duration_since(now) / 2);
            let planning = self.env.timeout_at(until, self.with_deletes(&bulk.transact, &graphs, at, until));
            let (preconditions, body) = match planning.await {
                Ok(Ok(Some(planned))) => planned,
                Ok(Ok(None)) | Err(_) => break,
                Ok(Err(why)) => {
                    tracing::debug!("graphs are cleared by name, because their facts were not read: {why}");
                    break;
                }
            };
            match self.commit(preconditions, body, true, deadline).await? {
                (refused, Some(Verdict::Conflict { .. })) => at = refused,
                outcome => return Ok(Some(outcome)),
            }
        }
        Ok(None)
    }

    /// A transaction that also deletes what some graphs have at a version. None if that is too much for one entry.
    async fn with_deletes(
        &self,
        own: &Transact,
        graphs: &[TermId],
        at: Version,
        deadline: Instant,
    ) -> Result<Option<(Preconditions, Bytes)>, CallError> {
        let (sources, facts_max) = (&self.settings.sources, self.env.sizes().get(Size::FirstFacts));
        let whole = |graph: &TermId| Pattern {
            subject: None,
            predicate: None,
            object: None,
            graph: GraphPattern::Named(*graph),
        };
        let found = sources.at(at, deadline).lookup(graphs.iter().map(whole).collect(), facts_max).await?;
        if !found.complete || found.facts.len() > facts_max {
            return Ok(None);
        }
        let wanted = Wanted { at, graphs: GraphPattern::AnyNamed, idle: READ_WITHIN };
        let pages = stream::iter([Ok(found.facts)]).boxed();
        let mut batches = snapshot::pages_with_terms(&self.env, &sources.fanout, &sources.terms, wanted, pages);
        let mut builder = builder_of(own).map_err(invalid_term)?;
        while let Some(Batch { facts, terms }) = batches.try_next().await? {
            for fact in facts {
                let triple = [fact.subject, fact.predicate, fact.object].map(|id| terms[&id].clone());
                builder.delete(triple, Some(terms[&fact.graph].clone())).map_err(invalid_term)?;
                if builder.bytes() > BODY_BYTES_MAX {
                    return Ok(None);
                }
            }
        }
        let reads = own.reads.iter().copied().chain(graphs.iter().map(|graph| AccessPath::Graph(*graph).hash()));
        let transact = builder.build(own.epoch, own.id, at.index, reads.collect());
        let (preconditions, is_small) = (Preconditions::of(&transact), transact.check_size().is_ok());
        let body = Command::Transact(transact).encode();
        let fits = is_small && body.len() <= BODY_BYTES_MAX && !Command::has_too_many_triple_terms(&body);
        Ok(fits.then_some((preconditions, body)))
    }
}

/// The graphs that a transaction of one entry clears, if it names each of them, and they are few.
fn few_named_graphs(Bulk { transact, clears, parts }: &Bulk) -> Option<Vec<TermId>> {
    if !parts.is_empty() || !(1..=GRAPHS_MAX).contains(&clears.len()) || transact.reads.len() + clears.len() > READS_MAX
    {
        return None;
    }
    let name = |graphs: &GraphPattern| match graphs {
        GraphPattern::Named(graph) if *graph != TermId::DEFAULT_GRAPH => Some(*graph),
        _ => None,
    };
    clears.iter().map(name).collect()
}

/// The deletes and inserts of a transaction.
fn builder_of(transact: &Transact) -> Result<Builder, TermError> {
    let term = |number: u32| transact.terms[number as usize].clone();
    let triple = |fact: &FactRef| [fact.subject, fact.predicate, fact.object].map(term);
    let mut builder = Builder::new();
    transact.deletes.iter().try_for_each(|fact| builder.delete(triple(fact), fact.graph.map(term)))?;
    transact.inserts.iter().try_for_each(|fact| builder.insert(triple(fact), fact.graph.map(term)))?;
    Ok(builder)
}

fn invalid_term(why: TermError) -> CallError {
    CallError::never(Code::Internal, format!("a stored fact is not valid RDF: {why}"))
}
