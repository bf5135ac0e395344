//! The stage that brings the settings and the shapes through a clear of all graphs, before command
//! format 4.
//!
//! In those formats such a clear deletes them, too. So the same transaction inserts them again, and
//! has a conflict if they are written in between. No reader and no watcher sees them gone.

use super::planned::Draft;
use super::{Parts, Writes, whole_graphs};
use beam_engine::{Change, Source};
use beam_wire::command::{AccessPath, Bulk};
use beam_wire::fact::GraphPattern;
use beam_wire::settings::RESERVED;
use beam_wire::{CallError, Code};
use std::collections::BTreeSet;
use tokio::time::Instant;

impl Writes {
    /// Makes a draft that clears all graphs insert the settings and the shapes again. Returns false
    /// if the draft needs no such change.
    pub(super) async fn keep_system_graphs(
        &self,
        draft: &mut Draft,
        deadline: Instant,
    ) -> Result<bool, CallError> {
        let Bulk { transact, clears, parts } = &mut draft.command;
        let has_all = clears
            .iter()
            .any(|graphs| matches!(graphs, GraphPattern::Any | GraphPattern::AnyNamed));
        let mut graphs = RESERVED.system().map(GraphPattern::Named).to_vec();
        graphs.retain(|graph| !clears.contains(graph));
        if !has_all || graphs.is_empty() || self.format.spares_system_graphs(transact.epoch).await {
            return Ok(false);
        }

        let max = self.sources.limits.facts_max;
        let found = self.sources.at(draft.at, deadline).lookup(whole_graphs(&graphs), max).await?;
        if !found.complete {
            let message = format!(
                "the graph of the settings has more than {max} facts: run `beam log upgrade 4`, \
                 or clear the other graphs by name"
            );
            return Err(CallError::never(Code::TooLarge, message));
        }

        // Inserts come after deletes, so they would bring back what the write itself deletes.
        let mut kept = BTreeSet::from_iter(found.facts);
        let ids = transact.term_ids();
        for fact in &transact.deletes {
            kept.remove(&fact.fact(&ids));
        }
        for entries in parts.iter() {
            if !kept.is_empty()
                && let Some((part, ids)) = self.read_part(transact.epoch, entries).await?
            {
                for fact in &part.deletes {
                    kept.remove(&fact.fact(&ids));
                }
            }
        }

        let mut copies = Parts::new(self, transact.id, draft.at, deadline);
        for fact in &kept {
            copies.add(Change::Insert, fact, |_| None).await?;
        }
        parts.extend(copies.send_rest().await?);
        draft.reads.extend(RESERVED.system().map(|graph| AccessPath::Graph(graph).hash()));
        Ok(true)
    }
}
