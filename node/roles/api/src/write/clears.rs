//! The stage that turns the clear of a graph into the changes that it makes.
//!
//! A clear by name conflicts with every transaction that has read anything, empties the caches of
//! the views, and makes shapes validate everything. So if a graph has `a` and `b`, and is replaced
//! by `b` and `c`, the entry only deletes `a` and inserts `c`. That is right only for one state of
//! the graph, so the graph joins the read set.
//!
//! The clear stays as it is if the graph is large: by name, it takes the same short time at any
//! size.

use super::planned::Draft;
use super::{Origin, Parts, Writes};
use beam_engine::{BLIND_CLEARS_MAX, Change, Source};
use beam_wire::command::{Bulk, FactRef};
use beam_wire::env::Size;
use beam_wire::fact::{GraphPattern, Pattern};
use beam_wire::{CallError, Code, Fact, Name, Term, TermId};
use std::collections::{BTreeSet, HashMap};
use std::time::Duration;
use tokio::time::Instant;

/// The clear of a graph is expanded if the graph has at most [`Size::EntryFacts`] facts. If the
/// write replaces the graph or is validated, the limit is this many times higher, which takes 18
/// MB: most facts may stay, and a full validation would cost more.
const REPLACED_FACTOR: usize = 16;
/// A write with more parts is not expanded, so its parts are not read back from the log. They have
/// far more facts than an expanded graph.
const PARTS_MAX: usize = 64;
/// How long the expansion of a write without validation may wait for views. A clear by name needs
/// no view.
const EXPANDED_WITHIN: Duration = Duration::from_secs(5);

impl Writes {
    /// Replaces the clears of a draft by the deletes and inserts that they amount to, if that is
    /// cheap. Returns whether the draft was changed. Its effect is the same either way.
    pub(super) async fn expand_clears(
        &self,
        draft: &mut Draft,
        is_validated: bool,
        tenant: Option<&Name>,
        deadline: Instant,
    ) -> Result<bool, CallError> {
        let Some(graphs) = single_graphs(&draft.command.clears) else { return Ok(false) };
        let replaces =
            !draft.command.transact.inserts.is_empty() || !draft.command.parts.is_empty();
        let factor = if replaces || is_validated { REPLACED_FACTOR } else { 1 };
        let facts_max = factor * self.env.sizes().get(Size::EntryFacts);

        let half = deadline.saturating_duration_since(self.env.now()) / 2;
        let until = self.env.now() + if is_validated { half } else { half.min(EXPANDED_WITHIN) };
        match self
            .env
            .timeout_at(until, self.difference(draft, &graphs, facts_max, tenant, until))
            .await
        {
            Ok(Ok(Some(command))) => {
                draft.command = command;
                draft
                    .reads
                    .extend(graphs.into_iter().map(Origin::replacement).map(Origin::as_read));
                return Ok(true);
            }
            Ok(Ok(None)) => {}
            // A clear by name would add to the load.
            Ok(Err(error)) if error.code == Code::Overloaded => return Err(error),
            Ok(Err(why)) => tracing::debug!(
                "graphs are cleared by name, because their facts were not read: {why}"
            ),
            Err(_) => tracing::debug!(
                "graphs are cleared by name, because their facts were not read in time"
            ),
        }
        Ok(false)
    }

    /// Returns a command with the effect of the draft, but without clears. Returns none if that is
    /// too much work, or if views will reject one of the parts.
    async fn difference(
        &self,
        draft: &Draft,
        graphs: &BTreeSet<TermId>,
        facts_max: usize,
        tenant: Option<&Name>,
        deadline: Instant,
    ) -> Result<Option<Bulk>, CallError> {
        let Bulk { transact, clears, parts } = &draft.command;
        let _admitted = self.versions.admit_for(draft.at, tenant, deadline).await?;
        let found =
            self.sources.at(draft.at, deadline).lookup(whole_graphs(clears), facts_max).await?;
        if found.facts.is_empty() {
            return Ok(Some(Bulk { clears: Vec::new(), ..draft.command.clone() }));
        }
        if !found.complete || found.facts.len() > facts_max || parts.len() > PARTS_MAX {
            return Ok(None);
        }

        let mut stored = Stored::new(graphs, found.facts);
        let mut changes = Parts::new(self, transact.id, draft.at, deadline);
        let ids = transact.term_ids();
        let own = stored.effective(&ids, &transact.deletes, &transact.inserts);
        add_all(&mut changes, &own, &ids, &transact.terms).await?;

        let mut kept_parts = Vec::new();
        for entries in parts {
            let read = changes.meanwhile(self.read_part(transact.epoch, entries)).await??;
            let Some((part, ids)) = read.filter(|(part, _)| part.id == transact.id) else {
                return Ok(None);
            };
            let effective = stored.effective(&ids, &part.deletes, &part.inserts);
            if effective.len() == part.deletes.len() + part.inserts.len() {
                kept_parts.push(entries.clone());
            } else {
                add_all(&mut changes, &effective, &ids, &part.terms).await?;
            }
        }
        for fact in stored.gone() {
            changes.add(Change::Delete, &fact, |_| None).await?;
        }

        let collected = changes.finish().await?;
        kept_parts.extend(collected.parts);
        let transact = collected.inline.build(
            transact.epoch,
            transact.id,
            transact.read_index,
            transact.reads.clone(),
        );
        Ok(Some(Bulk { transact, clears: Vec::new(), parts: kept_parts }))
    }
}

/// The patterns that match all facts of some graphs.
pub(crate) fn whole_graphs(graphs: &[GraphPattern]) -> Vec<Pattern> {
    graphs
        .iter()
        .map(|graph| Pattern { subject: None, predicate: None, object: None, graph: *graph })
        .collect()
}

/// The graphs of some clears, if each clear names one.
fn single_graphs(clears: &[GraphPattern]) -> Option<BTreeSet<TermId>> {
    if !(1..=BLIND_CLEARS_MAX).contains(&clears.len()) {
        return None;
    }
    let single = |graphs: &GraphPattern| match graphs {
        GraphPattern::Default => Some(TermId::DEFAULT_GRAPH),
        GraphPattern::Named(graph) if *graph != TermId::DEFAULT_GRAPH => Some(*graph),
        _ => None,
    };
    clears.iter().map(single).collect()
}

/// Adds changes to the parts of a write. `terms` has the terms of the first `terms.len()` ids.
async fn add_all(
    to: &mut Parts<'_>,
    changes: &[(Change, Fact)],
    ids: &[TermId],
    terms: &[Term],
) -> Result<(), CallError> {
    let terms: HashMap<&TermId, &Term> = ids.iter().zip(terms).collect();
    for (change, fact) in changes {
        to.add(*change, fact, |id| terms.get(id).copied()).await?;
    }
    Ok(())
}

/// The facts of the cleared graphs.
struct Stored<'a> {
    graphs: &'a BTreeSet<TermId>,
    /// Strictly ascending.
    facts: Vec<Fact>,
    /// For each fact, whether the write inserts it again.
    stays: Vec<bool>,
}

impl Stored<'_> {
    fn new(graphs: &BTreeSet<TermId>, mut facts: Vec<Fact>) -> Stored<'_> {
        debug_assert!(facts.is_sorted(), "look-ups sort their facts");
        facts.dedup();
        Stored { graphs, stays: vec![false; facts.len()], facts }
    }

    /// Returns the deletes and inserts of one entry that are still needed without the clears, and
    /// notes which stored facts the entry inserts again.
    fn effective(
        &mut self,
        ids: &[TermId],
        deletes: &[FactRef],
        inserts: &[FactRef],
    ) -> Vec<(Change, Fact)> {
        let elsewhere = deletes
            .iter()
            .map(|fact| fact.fact(ids))
            .filter(|fact| !self.graphs.contains(&fact.graph));
        let mut changes = Vec::from_iter(elsewhere.map(|fact| (Change::Delete, fact)));
        for fact in inserts.iter().map(|fact| fact.fact(ids)) {
            match self.facts.binary_search(&fact) {
                Ok(position) => self.stays[position] = true,
                Err(_) => changes.push((Change::Insert, fact)),
            }
        }
        changes
    }

    fn gone(self) -> Vec<Fact> {
        self.facts
            .into_iter()
            .zip(self.stays)
            .filter(|(_, stays)| !stays)
            .map(|(fact, _)| fact)
            .collect()
    }
}
