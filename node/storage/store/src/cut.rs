//! Cuts: segments with some ranges of all databases of a store, as of one version. A store with
//! other ranges adopts them as layers.
//!
//! A cut has the past of its facts, and no deletions beside its rows. Its receiver computes
//! counters and checksums from the rows, so that a comparison with the replicas shows any
//! difference.

use super::Result;
use super::download::Download;
use super::files::{Cancelled, Content, Held, StoredFile};
use super::frequent::local_pairs;
use super::held::HeldRanges;
use super::layer::Layer;
use super::snapshot::Snapshot;
use super::state::State;
use super::store::Store;
use super::whole::Origin;
use beam_segments::{Cut, Pinning, Placement, Segment};
use beam_wire::env::Size;
use beam_wire::message::view::CutSummary;
use beam_wire::{DatabaseId, Epoch, LogIndex, Space, TermId, Version, codec};
use serde::Serialize;
use std::sync::Arc;

/// What is to be cut.
pub struct CutOrder {
    /// The version. The source must have applied it, and must still keep it.
    pub at: LogIndex,
    /// The ranges of the cut.
    pub wanted: HeldRanges,
    /// All ranges of the receiver.
    pub receiver: HeldRanges,
}

/// What a cut has of one database.
pub struct DatabaseCut<F> {
    /// The database.
    pub database: DatabaseId,
    /// The segments that the cut has of the database.
    pub files: Vec<F>,
    /// What the receiver must know beside them.
    pub summary: CutSummary,
}

impl Snapshot {
    /// Whether it can be cut, and its disk has room for the result. Data of an earlier layout
    /// cannot.
    pub fn can_cut(&self, order: &CutOrder) -> Result<bool> {
        let share = order.wanted.size() / self.store.held().size();
        let segments =
            || self.whole.stored().flat_map(|(_, state)| &state.layers).map(Layer::segment);
        let bytes = segments().map(|segment| segment.bytes()).sum::<u64>() as f64 * share;
        let rows = segments().map(|segment| segment.rows()).sum::<u64>();
        let has_too_many = self
            .store
            .sizes()
            .is_exceeded(Size::CutRows, usize::try_from(rows).unwrap_or(usize::MAX));
        Ok(!has_too_many && self.store.has_room_for(bytes as u64)?)
    }

    /// Writes a cut beside its own files, which no manifest names. `is_cancelled` is called for
    /// each block.
    pub fn write_cut(
        &self,
        order: &CutOrder,
        is_cancelled: Cancelled<'_>,
    ) -> Result<Vec<DatabaseCut<Arc<StoredFile>>>> {
        let stored = |DatabaseCut { database, files, summary }: DatabaseCut<Held<Segment>>| {
            let files = files.into_iter().filter_map(|segment| segment.file).collect();
            DatabaseCut { database, files, summary }
        };
        Ok(self.cut_all_into(&self.store, order, is_cancelled)?.into_iter().map(stored).collect())
    }

    /// Cuts each database that the version has or has had. `default` is first.
    fn cut_all_into(
        &self,
        target: &Store,
        order: &CutOrder,
        is_cancelled: Cancelled<'_>,
    ) -> Result<Vec<DatabaseCut<Held<Segment>>>> {
        let mut cuts = Vec::new();
        for database in self.catalog().as_of(order.at).all().map(|database| database.id) {
            let snapshot = self.of(database);
            let files = snapshot.cut_into(target, order, is_cancelled)?;
            cuts.push(DatabaseCut { database, files, summary: snapshot.cut_summary(order) });
        }
        Ok(cuts)
    }

    fn cut_summary(&self, order: &CutOrder) -> CutSummary {
        let progress = self.progress();
        let is_wanted =
            |[object, _]: &[TermId; 2]| order.wanted.contains(Space::Object, object.point());
        // An index is built from the rows by object, and needs their terms.
        let has_terms = order.wanted.ranges(Space::Object) == order.wanted.ranges(Space::Term);
        CutSummary {
            oldest: progress.oldest,
            frequent: progress.frequent.pairs().iter().copied().filter(is_wanted).collect(),
            indexes: if has_terms { self.store.indexes(&self.state) } else { Vec::new() },
        }
    }

    /// Cuts as many layers together as a merge could take.
    fn cut_into(
        &self,
        target: &Store,
        order: &CutOrder,
        is_cancelled: Cancelled<'_>,
    ) -> Result<Vec<Held<Segment>>> {
        let state = &self.state;
        let placement = |term: &TermId| self.placement(order, term);
        let cut = Cut { at: order.at, oldest: state.progress.oldest, placement: &placement };
        let candidates = self.store.candidates(state, &state.layers);

        let mut segments = Vec::new();
        let mut first = 0;
        while let Some(together) = candidates.longest_from(first) {
            first = together.end;
            let inputs = &state.layers[together];
            let frequent = |input: &Layer| {
                local_pairs(input.segment(), state.progress.frequent.pairs().iter())
            };
            let around = state.around(inputs, frequent)?;
            let inputs = Vec::from_iter(inputs.iter().map(|input| input.segment().clone()));
            let threads = self.store.background_threads();
            let segment: Held<Segment> = target.files.hold(Some(is_cancelled), |out| {
                beam_segments::cut(&inputs, &around, &cut, &threads, out)
            })?;
            segments.extend((segment.content.ids() > 0).then_some(segment));
        }
        Ok(segments)
    }

    fn placement(&self, CutOrder { wanted, receiver, .. }: &CutOrder, term: &TermId) -> Placement {
        let point = term.point();
        let pinning = || {
            if !receiver.must_pin(point, true) {
                Pinning::Never
            } else if receiver.must_pin(point, false) || self.progress().frequent.has_object(term) {
                Pinning::Always
            } else {
                Pinning::IfPredicateOrGraph
            }
        };
        Placement {
            is_subject: wanted.contains(Space::Subject, point),
            is_object: wanted.contains(Space::Object, point),
            stored: wanted.contains(Space::Term, point).then(pinning),
        }
    }
}

impl Store {
    /// Adds a cut that another view has written, and saves the state of the copy with it, durably.
    pub fn adopt_cut(
        &self,
        downloaded: Vec<DatabaseCut<Download>>,
        copy: &impl Serialize,
    ) -> Result<()> {
        let open = |file: &Download| self.files.content_of(file.finish(Segment::KIND)?);
        let mut cuts = Vec::new();
        for DatabaseCut { database, files, summary } in downloaded {
            cuts.push(DatabaseCut {
                database,
                files: files.iter().map(open).collect::<Result<_>>()?,
                summary,
            });
        }
        self.files.disk.sync_dir()?;
        self.add_cuts(cuts, Origin::UnfinishedCuts(codec::encode(copy).into()))?;
        self.persist().map(drop)
    }

    /// Adds a cut of another store on this machine, with the catalog. [`Store::begin_rollback`]
    /// must have been called.
    pub fn add_cut_of(&self, source: &Snapshot, order: &CutOrder) -> Result<()> {
        self.put_catalog(source.catalog().as_of(order.at))?;
        self.add_cuts(source.cut_all_into(self, order, &|| false)?, Origin::UnfinishedRollback)
    }

    /// Adds the segments of all databases in one step.
    fn add_cuts(&self, cuts: Vec<DatabaseCut<Held<Segment>>>, origin: Origin) -> Result<()> {
        let mut added = Vec::new();
        for DatabaseCut { database, files, summary } in cuts {
            added.push((database, self.of(database).indexed_layers(files, &summary)?, summary));
        }

        self.change_whole(|whole| {
            whole.notes.origin = origin;
            for (database, new, summary) in added {
                whole.change(database, |state| {
                    state.layers.extend(new.layers);
                    state.indexes.extend(new.indexes);
                    state.progress.frequent = state.progress.frequent.with(&summary.frequent);
                    state.progress.oldest = state.progress.oldest.max(summary.oldest);
                    state.tidy();
                    Ok(())
                })?;
            }
            Ok(())
        })?;
        Ok(())
    }

    /// Makes layers of a cut's segments, with their indexes, so that the view can search as soon as
    /// it serves.
    fn indexed_layers(&self, segments: Vec<Held<Segment>>, summary: &CutSummary) -> Result<State> {
        // Any definitions that the view hears of later replace these.
        self.define_indexes(Version { epoch: Epoch(0), index: LogIndex(0) }, &summary.indexes);
        let layer = |segment| Layer { lends: true, ..Layer::new(self.new_layer_number(), segment) };
        let layers = Vec::from_iter(segments.into_iter().map(layer));

        let mut next = State::clone(&self.state());
        next.layers.extend(layers.iter().cloned());
        let snapshot = self.reader_of(Arc::new(next));
        let has_indexes = !summary.indexes.is_empty();
        let mut indexes = Vec::new();
        for layer in layers.iter().filter(|_| has_indexes) {
            indexes.extend(snapshot.write_index_files(layer, &|| false)?);
        }
        Ok(State { layers, indexes, ..State::default() })
    }
}
