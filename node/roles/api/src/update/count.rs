//! Counts the facts of the graphs that an update clears.

use super::Updates;
use crate::write::whole_graphs;
use beam_engine::Source;
use beam_engine::includes;
use beam_fanout::{Question, Tally, Topic};
use beam_remote::view::Asking;
use beam_wire::Space;
use beam_wire::fact::{GraphPattern, Pattern};
use beam_wire::message::view::{Counts, ViewCount};
use beam_wire::settings::RESERVED;
use beam_wire::{CallError, Fact, Range, TermId, Version};
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::Instant;

/// How long counting the facts of cleared graphs may take.
const COUNT_TIMEOUT: Duration = Duration::from_secs(5);
/// The facts that are read to find that a clear deletes nothing. A clear of all graphs spares the
/// settings, so the look-up must get past those.
const SETTINGS_SKIPPED_MAX: usize = 64;
/// The most facts that are read to count the cleared ones at a past version.
const RECOUNTED_MAX: usize = 1 << 16;

/// Whether some clears are known to delete nothing.
pub(super) async fn are_empty(
    source: &dyn Source,
    clears: &[GraphPattern],
) -> Result<bool, CallError> {
    Ok(count_by_reading(source, clears, SETTINGS_SKIPPED_MAX).await? == Some(0))
}

/// The number of facts that some clears delete at exactly the source's version; none if they are
/// too many to read.
pub(super) async fn recount_cleared(
    source: &dyn Source,
    clears: &[GraphPattern],
) -> Result<Option<u64>, CallError> {
    if clears.is_empty() {
        return Ok(Some(0));
    }
    count_by_reading(source, clears, RECOUNTED_MAX).await
}

async fn count_by_reading(
    source: &dyn Source,
    clears: &[GraphPattern],
    limit: usize,
) -> Result<Option<u64>, CallError> {
    let found = source.lookup(whole_graphs(clears), limit).await?;
    let is_cleared = |fact: &&Fact| clears.iter().any(|graphs| includes(*graphs, &fact.graph));
    let cleared: BTreeSet<&Fact> = found.facts.iter().filter(is_cleared).collect();
    Ok(found.complete.then_some(cleared.len() as u64))
}

impl Updates {
    /// The number of facts that some clears delete; none if counting takes too long. The views
    /// count at their newest version from `at` on, so this is of no use once the clears are
    /// committed.
    pub(super) async fn count_cleared(
        &self,
        clears: &[GraphPattern],
        at: Version,
        deadline: Instant,
    ) -> Option<u64> {
        let has_all_named = clears
            .iter()
            .any(|graphs| matches!(graphs, GraphPattern::Any | GraphPattern::AnyNamed));
        let has_default = clears.iter().any(|graphs| graphs.matches(&TermId::DEFAULT_GRAPH));
        let named = clears.iter().filter_map(|graphs| {
            if let GraphPattern::Named(graph) = graphs { Some(*graph) } else { None }
        });
        let named = BTreeSet::from_iter(named);

        // No graph may count twice.
        let mut counted = Vec::from_iter(has_default.then_some(GraphPattern::Default));
        let mut spared = Vec::new();
        if has_all_named {
            counted.push(GraphPattern::AnyNamed);
            spared.extend(
                RESERVED
                    .system()
                    .into_iter()
                    .filter(|graph| !named.contains(graph))
                    .map(GraphPattern::Named),
            );
        } else {
            counted.extend(named.into_iter().map(GraphPattern::Named));
        }

        let now = self.env.now();
        let until = now + COUNT_TIMEOUT.min(deadline.saturating_duration_since(now) / 2);
        Some(
            self.count(&counted, at, until)
                .await?
                .saturating_sub(self.count(&spared, at, until).await?),
        )
    }

    async fn count(&self, graphs: &[GraphPattern], at: Version, deadline: Instant) -> Option<u64> {
        if graphs.is_empty() {
            return Some(0);
        }
        let question = CountAll { at, patterns: whole_graphs(graphs) };
        let counted = self.sources.fanout.ask(&question, deadline, &Tally::default()).await;
        counted.ok().map(|counted| counted.found.iter().sum())
    }
}

/// Asks for the number of facts that match some patterns.
struct CountAll {
    at: Version,
    patterns: Vec<Pattern>,
}

impl Question for CountAll {
    type Call = ViewCount;
    type Found = u64;

    fn topic(&self) -> Topic<'_> {
        Topic {
            asking: Asking::Scan,
            at: self.at,
            space: Some(Space::Subject),
            wanted: &[Range::ALL],
        }
    }

    fn request(&self, range: Range) -> ViewCount {
        ViewCount {
            at: self.at,
            space: Space::Subject,
            range,
            patterns: self.patterns.clone(),
            limit: u64::MAX,
        }
    }

    fn take(&self, _: &ViewCount, reply: Counts) -> Result<Vec<u64>, CallError> {
        Ok(reply.counts)
    }
}
