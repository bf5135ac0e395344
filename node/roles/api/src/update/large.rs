//! Sends the changes of a large update to the log. If an operation maps each stored fact by itself,
//! the facts are streamed from the views.

use super::Updates;
use crate::version::resolve::give_up_at;
use crate::write::{Collected, Parts};
use beam_engine::{Change, QueryError};
use beam_engine::{Large, StreamedMap};
use beam_fanout::Tally;
use beam_fanout::snapshot::{Wanted, facts, graph_facts};
use beam_wire::settings::RESERVED;
use beam_wire::{CallError, Code, Fact, Term, TermId, TransactionId, Version};
use futures::StreamExt;
use std::collections::BTreeSet;
use tokio::time::Instant;

impl Updates {
    /// Collects the facts of an update that was planned at the version `read`.
    pub(super) async fn collect(
        &self,
        id: TransactionId,
        read: Version,
        large: Large,
        deadline: Instant,
    ) -> Result<Collected, CallError> {
        let mut parts = Parts::new(&self.writes, id, read, deadline);
        self.add_changes(large, read, &mut parts, deadline).await?;
        parts.finish().await
    }

    /// Adds all changes but the clears to the parts of a write.
    pub(crate) async fn add_changes(
        &self,
        Large { mut planned, maps }: Large,
        read: Version,
        parts: &mut Parts<'_>,
        deadline: Instant,
    ) -> Result<(), CallError> {
        // Views would reject a part with an invalid term, and could not name the term.
        planned.terms.values().try_for_each(Term::check).map_err(super::invalid_term)?;

        // The maps come first, because they may take back planned inserts.
        for map in &maps {
            self.map_all(
                map,
                read,
                &mut planned.inserts,
                |id| planned.terms.get(id),
                parts,
                deadline,
            )
            .await?;
        }
        for (change, facts) in
            [(Change::Delete, &planned.deletes), (Change::Insert, &planned.inserts)]
        {
            for fact in facts {
                parts.add(change, fact, |id| planned.terms.get(id)).await?;
            }
        }
        Ok(())
    }

    /// Maps each fact of a version, as it arrives from the views.
    async fn map_all<'t>(
        &self,
        map: &StreamedMap,
        at: Version,
        planned_inserts: &mut BTreeSet<Fact>,
        term: impl Fn(&TermId) -> Option<&'t Term> + Copy,
        parts: &mut Parts<'_>,
        deadline: Instant,
    ) -> Result<(), CallError> {
        let wanted = Wanted {
            at,
            graphs: map.graphs(),
            idle: give_up_at(self.env.now(), deadline) - self.env.now(),
        };
        let mapping = async {
            let tally = Tally::default();
            let mut pages = match graph_facts(&self.env, &self.sources.fanout, wanted, &tally) {
                Some(pages) => pages,
                None => facts::stream(&self.env, self.sources.fanout.views().clone(), wanted),
            };
            while let Some(batch) = parts.meanwhile(pages.next()).await?.transpose()? {
                for stored in &batch {
                    for (change, fact) in map.changes(stored) {
                        if change == Change::Delete {
                            planned_inserts.remove(&fact);
                        }
                        parts.add(change, check_mapped(&fact)?, term).await?;
                    }
                }
            }
            Ok(())
        };
        let timed_out =
            |_| Err(CallError::never(Code::Deadline, "the update exceeded its deadline"));
        self.env.timeout_at(deadline, mapping).await.unwrap_or_else(timed_out)
    }
}

/// Refuses a mapped fact in a reserved graph. Facts that are mapped as a stream were not checked
/// when the update was planned.
fn check_mapped(fact: &Fact) -> Result<&Fact, CallError> {
    match fact.graph {
        graph if graph == RESERVED.union => Err(QueryError::writes_union().into()),
        graph if RESERVED.is_system(&graph) => {
            let message = "a large operation cannot change the settings or the shapes through a \
                           variable: name their graph";
            Err(CallError::never(Code::TooLarge, message))
        }
        _ => Ok(fact),
    }
}
