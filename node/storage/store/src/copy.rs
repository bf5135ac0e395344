//! Filling a store with data copied from other views, from a backup or from its old files, instead
//! of from the log.

use super::Result;
use super::error::StorageError;
use super::progress::Progress;
use super::snapshot::Snapshot;
use super::state::State;
use super::store::Store;
use super::versions::FactVersion;
use super::whole::Origin;
use beam_segments::keys::orders;
use beam_segments::{Builder, Lifetimes, NEVER, Order, Segment, Table};
use beam_wire::database::Catalog;
use beam_wire::probe::{Branch, reached};
use beam_wire::{LogIndex, Space, Term, TermId, codec};
use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::sync::Arc;

impl Store {
    /// Adds copied versions of facts to the orders of a space, and their terms.
    pub fn put(
        &self,
        space: Space,
        facts: &[FactVersion],
        terms: Vec<(TermId, Bytes)>,
    ) -> Result<()> {
        reached(Branch::ViewCopiedRows);
        let referrals = facts.iter().filter(|(fact, ..)| fact.is_referral());
        self.inherit_frequent(&Vec::from_iter(
            referrals.map(|(fact, ..)| [fact.object, fact.predicate]),
        ))?;
        let versions = facts.iter().filter(|(fact, ..)| !fact.is_referral());
        self.ingest(versions.map(|version| (orders(space), version)), &terms)
    }

    /// The state of a copy in progress, as it was saved; none if no copy is in progress.
    pub fn unfinished_copy<T: DeserializeOwned>(&self) -> Result<Option<T>> {
        let (Origin::UnfinishedCopy(saved) | Origin::UnfinishedCuts(saved)) = self.origin() else {
            return Ok(None);
        };
        codec::decode(&saved).map(Some).map_err(|e| StorageError::Damaged(e.to_string()))
    }

    /// Whether a copy is in progress.
    pub fn has_unfinished_copy(&self) -> bool {
        matches!(self.origin(), Origin::UnfinishedCopy(_) | Origin::UnfinishedCuts(_))
    }

    /// Whether a copy is in progress that has not added rows. Only such a copy can go on with cuts.
    pub fn takes_cuts(&self) -> bool {
        matches!(self.origin(), Origin::UnfinishedCuts(_))
    }

    /// Saves the state of a copy, durably and with the data that was added before.
    pub fn save_unfinished_copy<T: Serialize>(&self, state: &T) -> Result<()> {
        let saved = codec::encode(state).into();
        self.change_notes(|notes| {
            let has_rows = matches!(notes.origin, Origin::UnfinishedCopy(_));
            notes.origin = if has_rows {
                Origin::UnfinishedCopy(saved)
            } else {
                Origin::UnfinishedCuts(saved)
            };
        });
        self.persist()?;
        self.remove_unused()
    }

    /// Adds versions of facts, each to some orders, and terms. What is there already may be added
    /// again.
    pub fn ingest<'a>(
        &self,
        versions: impl Iterator<Item = (&'a [Order], &'a FactVersion)> + Clone,
        terms: &[(TermId, Bytes)],
    ) -> Result<()> {
        let (snapshot, mut builder) = (self.snapshot(), Builder::default());
        builder.reserve_ids(versions.size_hint().0 / 2 + terms.len());
        let near = snapshot.tables_near(versions.clone())?;
        // The last first term, and whether the store has rows that begin with it. Mostly it has
        // none.
        let mut known = None;
        for (orders, version) in versions {
            let (Some(order), (fact, inserted, deleted)) = (orders.first().copied(), version)
            else {
                continue;
            };
            let first = (order, order.arrange(fact)[0]);
            if known.is_none_or(|(last, _)| last != first) {
                known = Some((first, has_row(&near, order, &[first.1], None)?));
            }
            if known == Some((first, false))
                || !has_row(&near, order, &order.arrange(fact), Some(*inserted))?
            {
                builder.add_fact(
                    fact,
                    orders,
                    inserted.0,
                    deleted.map_or(NEVER, |deleted| deleted.0),
                );
            }
        }
        drop(snapshot);
        terms.iter().try_for_each(|(id, text)| self.add_copied_term(&mut builder, id, text))?;
        let layer = self.write_layer(builder, !terms.is_empty())?;
        self.change_whole(|whole| {
            if let Origin::UnfinishedCuts(saved) = &whole.notes.origin {
                whole.notes.origin = Origin::UnfinishedCopy(saved.clone());
            }
            whole.change(self.database(), |state| {
                state.layers.extend(layer);
                state.limit_memory(self, false)
            })
        })?;
        self.limit_files()
    }

    /// Notes that the source of a copy lacks the facts of some pairs of object and predicate.
    pub fn inherit_frequent(&self, pairs: &[[TermId; 2]]) -> Result<()> {
        let add = |state: &mut State| {
            state.progress.frequent = state.progress.frequent.with(pairs);
            Ok(())
        };
        if pairs.is_empty() { Ok(()) } else { self.change(add) }
    }

    /// Sets the databases, as of the version that is copied.
    pub fn put_catalog(&self, catalog: Catalog) -> Result<()> {
        let mut batch = self.batch();
        batch.put_catalog(Arc::new(catalog));
        batch.commit()
    }

    /// Notes that the copy of its database may lack the versions that were deleted at or before an
    /// index.
    pub fn put_oldest(&self, oldest: LogIndex) -> Result<()> {
        if oldest <= self.state().progress.oldest {
            return Ok(());
        }
        let mut batch = self.batch();
        batch.raise_oldest(oldest);
        batch.commit()
    }

    /// Adds a term of which it is not known which facts have it.
    pub(super) fn add_copied_term(
        &self,
        builder: &mut Builder,
        id: &TermId,
        text: &[u8],
    ) -> Result<()> {
        builder.add_term(id, text);
        // A literal of another partition is only the copy that a subject has.
        if self.held().has_all_facts() || !self.held().contains(Space::Term, id.point()) {
            return Ok(());
        }
        let term = codec::decode::<Term>(text)
            .map_err(|e| StorageError::Damaged(format!("a term: {e}")))?;
        if self
            .held()
            .must_pin(id.point(), term.can_be_predicate().is_ok() || term.can_be_graph().is_ok())
        {
            builder.pin(id);
        }
        Ok(())
    }

    /// Adds pieces of a verdict checkpoint.
    pub fn put_checkpoint(&self, pieces: &[(Bytes, Bytes)]) -> Result<()> {
        let mut batch = self.batch();
        pieces.iter().for_each(|(key, piece)| batch.put_checkpoint_piece(key, piece));
        batch.commit()
    }

    /// Removes the pieces that [`Store::put_checkpoint`] has added.
    pub fn remove_checkpoint(&self) -> Result<()> {
        let mut batch = self.batch();
        self.snapshot().checkpoint_keys().for_each(|key| batch.remove_checkpoint_piece(key));
        batch.commit()
    }

    /// Ends a copy, durably. From now on the store is as if it had applied the log, except that it
    /// has no counters and checksums yet.
    pub fn finish_copy(&self, progress: &Progress) -> Result<()> {
        self.finish_filling(progress, Origin::Rows)
    }

    /// Marks an empty store as one that is filled from the view's old files. If that is
    /// interrupted, it must be discarded.
    pub fn begin_rollback(&self) {
        self.change_notes(|notes| notes.origin = Origin::UnfinishedRollback);
    }

    /// Whether that has begun, and not ended.
    pub fn has_unfinished_rollback(&self) -> bool {
        self.origin() == Origin::UnfinishedRollback
    }

    /// Ends it, as [`Store::finish_copy`] does.
    pub fn finish_rollback(&self, progress: &Progress) -> Result<()> {
        self.finish_filling(progress, Origin::Trusted)
    }

    /// Whether its data was copied, and has not been compared with other views since.
    pub fn awaits_comparison(&self) -> bool {
        matches!(self.origin(), Origin::Rows | Origin::Image)
    }

    /// Whether its checksums came with an image, too, so that they must first be compared with its
    /// data.
    pub fn awaits_scan(&self) -> bool {
        self.origin() == Origin::Image
    }

    /// Records that the data was copied, and must be scanned and compared with other views.
    pub fn note_uncompared(&self) {
        self.change_notes(|notes| notes.origin = Origin::Image);
    }

    /// Records that the copied data was compared with other views.
    pub fn note_compared(&self) {
        self.change_notes(|notes| notes.origin = Origin::Trusted);
    }

    fn finish_filling(&self, progress: &Progress, origin: Origin) -> Result<()> {
        self.change_whole(|whole| {
            whole.set_progress(progress);
            whole.notes.origin = origin;
            whole.checksums = None;
            let forget_counts = |state: &mut State| {
                (state.counters, state.progress.facts, state.progress.unsettled) =
                    Default::default();
                Ok(())
            };
            whole
                .databases()
                .into_iter()
                .try_for_each(|database| whole.change(database, forget_counts))
        })?;
        self.persist()?;
        self.remove_unused()
    }

    fn origin(&self) -> Origin {
        self.whole().notes.origin.clone()
    }
}

/// A table of a segment, and its order.
type TableOf<'a> = (&'a Arc<Segment>, Table, Order);

impl Snapshot {
    /// The tables that have rows between the lowest and the highest of some versions, by their
    /// first terms in their first orders. A copy arrives in the order of its keys, so these are
    /// few.
    fn tables_near<'a>(
        &self,
        versions: impl Iterator<Item = (&'a [Order], &'a FactVersion)>,
    ) -> Result<Vec<TableOf<'_>>> {
        let mut spans: [Option<[TermId; 2]>; 4] = [None; 4];
        for (order, (fact, ..)) in
            versions.filter_map(|(orders, version)| Some((*orders.first()?, version)))
        {
            let term = order.arrange(fact)[0];
            let [lowest, highest] = spans[order as usize].get_or_insert([term; 2]);
            (*lowest, *highest) = (term.min(*lowest), term.max(*highest));
        }
        let mut near = Vec::new();
        for (order, [lowest, highest]) in
            Order::ALL.into_iter().zip(spans).filter_map(|(order, span)| Some((order, span?)))
        {
            for segment in self.segments() {
                let (Ok(first) | Err(first)) = segment.search(&lowest)?;
                let end = segment.search(&highest)?.map_or_else(|next| next, |local| local + 1);
                for table in [Table::Live(order), Table::Past(order)] {
                    if segment.has_rows_in(table, first..end)? {
                        near.push((segment, table, order));
                    }
                }
            }
        }
        Ok(near)
    }
}

/// Whether one of some tables has a row of an order that begins with some terms, and has this index
/// of insertion.
fn has_row(
    tables: &[TableOf<'_>],
    order: Order,
    prefix: &[TermId],
    inserted: Option<LogIndex>,
) -> Result<bool> {
    let wanted =
        inserted.map_or(Lifetimes::ALL, |at| Lifetimes { inserted: [at.0; 2], ..Lifetimes::ALL });
    for (segment, table, _) in tables.iter().filter(|(.., of)| *of == order) {
        let Some(ids) = segment.local_ids(prefix)? else { continue };
        let mut blocks = segment.blocks(*table, &ids[..prefix.len()]).only(wanted);
        while let Some(block) = blocks.read()? {
            if inserted.is_none_or(|inserted| block.inserted.contains(&inserted.0)) {
                return Ok(true);
            }
        }
    }
    Ok(false)
}
