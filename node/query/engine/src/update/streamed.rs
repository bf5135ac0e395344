//! Operations that map too many facts to hold them, and their place among the other operations of
//! an update.
//!
//! A transaction has no order: its clears come first, then its deletes, then its inserts. A
//! [`StreamedMap`] also runs late, at the commit, and on the stored facts. Three rules give it the
//! effect that it has at its place in the text:
//!
//! 1. It skips the stored facts that earlier operations have deleted. Those that they have inserted
//!    are mapped at once.
//! 2. It leaves alone the facts that later operations change. Its other changes override those of
//!    earlier operations.
//! 3. If a later operation may read what it writes, its changes are brought into memory first. The
//!    same happens if a later streamed map may delete what it inserts. If the changes do not fit,
//!    the update is refused.
//!
//! In `DELETE DATA { GRAPH :g { :a :p 1 } } ; ADD :g TO :h ; DELETE DATA { GRAPH :h { :b :p 2 }
//! }`, the first rule keeps `:a` out of `:h`, and the second one `:b`.

use super::{FACT_STEPS, FactMap, Plan};
use crate::data::overlay::{FACT_BYTES, Planned};
use crate::data::source::BATCH_MAX;
use crate::limits::rights::includes;
use crate::{QueryError, Result};
use beam_wire::fact::{Fact, GraphPattern, Pattern};
use std::collections::BTreeSet;

/// The work of comparing a fact with a pattern, in nanoseconds.
const MATCH_STEPS: usize = 20;

/// What happens to a fact.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change {
    /// The fact is deleted.
    Delete,
    /// The fact is inserted.
    Insert,
}

/// An operation that the caller applies to each stored fact.
#[derive(Clone, Debug, PartialEq)]
pub struct StreamedMap {
    map: FactMap,
    deleted_earlier: FactSet,
    changed_later: FactSet,
}

/// Single facts, and all facts of some graphs.
#[derive(Clone, Debug, Default, PartialEq)]
struct FactSet {
    facts: BTreeSet<Fact>,
    graphs: Vec<GraphPattern>,
}

impl FactSet {
    fn contains(&self, fact: &Fact) -> bool {
        self.facts.contains(fact) || self.graphs.iter().any(|graphs| includes(*graphs, &fact.graph))
    }
}

impl StreamedMap {
    /// The graphs whose stored facts it maps.
    pub fn graphs(&self) -> GraphPattern {
        self.map.pattern.graph
    }

    /// Whether it deletes each stored fact of a pattern in the named graphs.
    pub(super) fn deletes_all(&self, pattern: Pattern) -> bool {
        self.map.deletes_all(pattern)
    }

    /// The changes for a stored fact. A delete cancels a planned insert of the same fact, but no
    /// insert of a map.
    pub fn changes(&self, stored: &Fact) -> impl Iterator<Item = (Change, Fact)> {
        let deletes = self.map.deletes(stored).map(|fact| (Change::Delete, fact));
        let inserts = self.map.inserts(stored).map(|fact| (Change::Insert, fact));
        let changes = deletes.chain(inserts).filter(|(_, fact)| !self.changed_later.contains(fact));

        let is_read = self.map.matches(stored) && !self.deleted_earlier.contains(stored);
        is_read.then_some(changes).into_iter().flatten()
    }
}

impl Plan<'_> {
    /// Plans an operation whose WHERE is one triple pattern.
    pub(super) async fn map_facts(&mut self, map: FactMap) -> Result<()> {
        self.prepare_to_read(map.pattern).await?;
        self.reads.record(&map.pattern);
        self.written.extend(map.written());

        match self.look_up(map.pattern).await? {
            Some(facts) => {
                self.meter.take(facts.len() * map.changes() * FACT_BYTES)?;
                self.change(
                    Change::Delete,
                    facts.iter().flat_map(|fact| map.deletes(fact)).collect(),
                )
                .await?;
                self.change(
                    Change::Insert,
                    facts.iter().flat_map(|fact| map.inserts(fact)).collect(),
                )
                .await
            }
            None => Box::pin(self.stream(map)).await,
        }
    }

    async fn stream(&mut self, map: FactMap) -> Result<()> {
        self.materialize(|earlier| map.may_delete_inserts_of(earlier)).await?;

        self.meter.prepare_for(MATCH_STEPS * self.planned.deletes.len()).await?;
        let deleted_earlier = FactSet {
            facts: self.planned.deletes.iter().copied().filter(|fact| map.matches(fact)).collect(),
            graphs: self.planned.clears.clone(),
        };
        self.meter.take(
            deleted_earlier.facts.len() * FACT_BYTES + size_of_val(&*deleted_earlier.graphs),
        )?;

        let inserted_earlier =
            Vec::from_iter(self.planned.inserted(map.pattern).filter(|fact| map.matches(fact)));
        self.meter.take(inserted_earlier.len() * map.changes() * FACT_BYTES)?;
        let deletes = inserted_earlier.iter().flat_map(|fact| map.deletes(fact)).collect();
        let inserts = inserted_earlier.iter().flat_map(|fact| map.inserts(fact)).collect();

        // All deletes of an operation come before all of its inserts, so the stream has its place
        // between these two.
        self.change(Change::Delete, deletes).await?;
        self.streamed.push(StreamedMap { map, deleted_earlier, changed_later: FactSet::default() });
        self.change(Change::Insert, inserts).await?;

        // Changes of the settings and the shapes are checked before anything is written.
        self.materialize(FactMap::names_system_graph).await
    }

    /// Tells the streamed maps so far that the current operation decides about these facts.
    pub(super) async fn override_facts(&mut self, facts: &[Fact]) -> Result<()> {
        for StreamedMap { map, changed_later, .. } in &mut self.streamed {
            self.meter
                .prepare_for((FACT_STEPS + MATCH_STEPS * map.changes()) * facts.len())
                .await?;
            let before = changed_later.facts.len();
            changed_later.facts.extend(facts.iter().filter(|fact| map.may_change(fact)));
            self.meter.take((changed_later.facts.len() - before) * FACT_BYTES)?;
        }
        Ok(())
    }

    /// Tells the streamed maps so far that the current operation clears these graphs.
    pub(super) fn override_graphs(&mut self, graphs: GraphPattern) -> Result<()> {
        self.meter.take(self.streamed.len() * size_of::<GraphPattern>())?;
        self.streamed.iter_mut().for_each(|streamed| streamed.changed_later.graphs.push(graphs));
        Ok(())
    }

    /// Makes the overlay exact for the facts of a pattern.
    pub(super) async fn prepare_to_read(&mut self, pattern: Pattern) -> Result<()> {
        self.materialize(|map| map.may_change_any(pattern)).await?;
        self.index_inserts().await
    }

    /// Turns streamed maps into planned changes, in their order, up to the last one that is needed.
    async fn materialize(&mut self, is_needed: impl Fn(&FactMap) -> bool) -> Result<()> {
        let Some(last) = self.streamed.iter().rposition(|streamed| is_needed(&streamed.map)) else {
            return Ok(());
        };
        for streamed in Vec::from_iter(self.streamed.drain(..=last)) {
            Box::pin(self.materialize_one(streamed)).await.map_err(|error| match error {
                QueryError::TooLarge { what, .. } => QueryError::TooLarge {
                    what: format!(
                        "the changes of a large operation are needed before the commit, and {what}"
                    ),
                    advice: "send the operations as separate updates. Nothing was changed",
                },
                other => other,
            })?;
        }
        Ok(())
    }

    async fn materialize_one(&mut self, streamed: StreamedMap) -> Result<()> {
        let bytes_each = size_of::<Fact>() + streamed.map.changes() * FACT_BYTES;
        let facts_max = self.limits.facts_max.min(self.memory.max.div_ceil(bytes_each));
        let stored = self.source.lookup(vec![streamed.map.pattern], facts_max).await?;
        if !stored.complete {
            return Err(Planned::too_many(facts_max));
        }
        self.meter.take(stored.facts.len() * bytes_each)?;

        for wanted in [Change::Delete, Change::Insert] {
            for facts in stored.facts.chunks(BATCH_MAX) {
                let changes = facts.iter().flat_map(|fact| streamed.changes(fact));
                let changed = Vec::from_iter(
                    changes.filter(|(change, _)| *change == wanted).map(|(_, fact)| fact),
                );
                self.apply(wanted, &changed).await?;
            }
        }
        self.planned.within(self.limits.facts_max)?;
        self.index_inserts().await
    }
}
