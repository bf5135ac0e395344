//! Commits a small transaction that clears small named graphs as one that deletes their facts.
//!
//! A clear conflicts with every transaction that has read anything, and views must scan for the facts that it has removed. Deletes
//! have neither cost. But they are those of one version, so the transaction has a conflict if its graphs are written after that.
//! It is then planned again. If that does not help, the caller commits the clear, which has the same effect and the same id.

use crate::transact::{Preconditions, Transactions};
use beam_engine::Source;
use beam_fanout::snapshot::{self, Batch, Wanted};
use beam_wire::command::{AccessPath, Builder, Bulk, Command, FactRef, READS_MAX, Transact, Verdict, Writer};
use beam_wire::env::Size;
use beam_wire::fact::{GraphPattern, Pattern};
use beam_wire::message::log::BODY_BYTES_MAX;
use beam_wire::{CallError, Fact, LogIndex, Term, TermId, Version};
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use std::collections::HashMap;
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
        writer: &Writer,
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
            match self.commit(preconditions, body, writer, true, deadline).await? {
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
        let mut extended = Extended::of(own);
        while let Some(Batch { facts, terms }) = batches.try_next().await? {
            facts.iter().for_each(|fact| extended.delete(fact, |id| &terms[id]));
            if extended.bytes > BODY_BYTES_MAX {
                return Ok(None);
            }
        }
        let transact = extended.finish(at.index, graphs);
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

/// A transaction that gets further deletes. Each term is copied once, however many facts have it.
struct Extended {
    transact: Transact,
    /// The position of each term in its table.
    numbers: HashMap<TermId, u32>,
    /// An upper bound for the size of its terms and facts before compression.
    bytes: usize,
}

impl Extended {
    fn of(own: &Transact) -> Extended {
        let term_bytes: usize = own.terms.iter().map(Builder::bytes_of_term).sum();
        let bytes = term_bytes + size_of_val(&*own.deletes) + size_of_val(&*own.inserts);
        Extended { transact: own.clone(), numbers: own.term_ids().into_iter().zip(0..).collect(), bytes }
    }

    /// Adds the delete of a stored fact in a named graph.
    fn delete<'a>(&mut self, fact: &Fact, term_of: impl Fn(&TermId) -> &'a Term) {
        let [subject, predicate, object, graph] = [fact.subject, fact.predicate, fact.object, fact.graph].map(|id| {
            *self.numbers.entry(id).or_insert_with(|| {
                self.bytes += Builder::bytes_of_term(term_of(&id));
                self.transact.terms.push(term_of(&id).clone());
                self.transact.terms.len() as u32 - 1
            })
        });
        self.transact.deletes.push(FactRef { subject, predicate, object, graph: Some(graph) });
        self.bytes += size_of::<FactRef>();
    }

    /// The transaction, which has also read some graphs at an index.
    fn finish(self, read_index: LogIndex, graphs: &[TermId]) -> Transact {
        let mut transact = Transact { read_index, ..self.transact };
        transact.reads.extend(graphs.iter().map(|graph| AccessPath::Graph(*graph).hash()));
        transact.reads.sort_unstable();
        transact.reads.dedup();
        transact.deletes.sort_unstable();
        transact.deletes.dedup();
        transact
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use beam_wire::{Epoch, TransactionId};

    #[test]
    fn facts_that_share_a_long_term_are_deleted_in_a_valid_transaction() {
        let iri = |name: &str| Term::Iri(format!("urn:{name}"));
        let (predicate, long, graph) = (iri("p"), Term::string("x".repeat(500_000)), iri("g"));
        let subjects: Vec<Term> = (0..10_000).map(|number| iri(&number.to_string())).collect();
        let mut own = Builder::new();
        own.insert([iri("new"), predicate.clone(), iri("1")], Some(graph.clone())).unwrap();
        own.delete([iri("2"), predicate.clone(), long.clone()], Some(graph.clone())).unwrap();
        let own = own.build(Epoch(1), TransactionId { born: LogIndex(1), random: 2 }, LogIndex(3), vec![u64::MAX]);

        let shared = [&predicate, &long, &graph];
        let terms: HashMap<TermId, &Term> =
            subjects.iter().chain(shared).map(|term| (TermId::of(term), term)).collect();
        let [predicate, object, graph] = shared.map(TermId::of);
        let mut stored: Vec<Fact> =
            subjects.iter().map(|subject| Fact { subject: TermId::of(subject), predicate, object, graph }).collect();
        let mut extended = Extended::of(&own);
        stored.iter().for_each(|fact| extended.delete(fact, |id| terms[id]));
        assert!((500_000..BODY_BYTES_MAX).contains(&extended.bytes), "{} bytes", extended.bytes);
        let transact = extended.finish(LogIndex(4), &[graph]);

        let (_, ids) = Command::decode_with_ids(&Command::Transact(transact.clone()).encode()).unwrap();
        let mut deleted: Vec<Fact> = transact.deletes.iter().map(|fact| fact.fact(&ids)).collect();
        deleted.sort_unstable();
        stored.sort_unstable();
        assert!(deleted == stored);
        assert_eq!(transact.inserts[0].fact(&ids), own.inserts[0].fact(&own.term_ids()));
        assert_eq!(
            (transact.read_index, transact.reads),
            (LogIndex(4), vec![AccessPath::Graph(graph).hash(), u64::MAX])
        );
    }
}
