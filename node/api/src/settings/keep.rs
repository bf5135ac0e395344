//! Brings the settings and the shapes through a clear of all graphs.
//!
//! For views of every release, an entry that clears all graphs deletes the settings, too. So the same transaction inserts them again,
//! and has a conflict if they are written in between. No reader and no watcher sees them gone.

use super::Settings;
use beam_engine::Source;
use beam_wire::command::{AccessPath, READS_MAX};
use beam_wire::fact::{GraphPattern, Pattern};
use beam_wire::settings::RESERVED;
use beam_wire::{CallError, Code, Fact, TermId, Version};
use tokio::time::Instant;

impl Settings {
    /// The graphs of the settings and the shapes that these clears would delete without naming them.
    pub(crate) fn swept(clears: &[GraphPattern]) -> Vec<TermId> {
        let has_all = clears.iter().any(|graphs| matches!(graphs, GraphPattern::Any | GraphPattern::AnyNamed));
        RESERVED
            .system()
            .into_iter()
            .filter(|graph| has_all && !clears.contains(&GraphPattern::Named(*graph)))
            .collect()
    }

    /// All facts of those graphs. The read set of the transaction gets them.
    pub(crate) async fn to_keep(
        &self,
        clears: &[GraphPattern],
        at: Version,
        reads: &mut Vec<u64>,
        deadline: Instant,
    ) -> Result<Vec<Fact>, CallError> {
        let graphs = Settings::swept(clears);
        if graphs.is_empty() {
            return Ok(Vec::new());
        }
        let whole = |graph: &TermId| Pattern {
            subject: None,
            predicate: None,
            object: None,
            graph: GraphPattern::Named(*graph),
        };
        let (source, max) = (self.sources.at(at, deadline), self.sources.limits.facts_max);
        let found = source.lookup(graphs.iter().map(whole).collect(), max).await?;
        if !found.complete {
            let message =
                format!("the graph of the settings has more than {max} facts: clear the other graphs by name");
            return Err(CallError::never(Code::TooLarge, message));
        }
        reads.extend(graphs.into_iter().map(|graph| AccessPath::Graph(graph).hash()));
        reads.sort_unstable();
        reads.dedup();
        if reads.len() > READS_MAX {
            *reads = vec![AccessPath::Everything.hash()];
        }
        Ok(found.facts)
    }
}
