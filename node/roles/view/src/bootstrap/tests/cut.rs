//! Views that are cut from views with other ranges, against the model and against views that read
//! the log.

use super::*;
use crate::bootstrap::rollback::copy_checkpoint;
use crate::tests::scan;
use beam_store::{CutOrder, HeldRanges, PruneStep};
use beam_wire::{Partitioning, Version};

const LENGTH: u64 = 120;

/// Each partitioning is cut from the one before it, at a later version.
#[test]
fn cuts_of_cuts_equal_views_that_read_the_log() {
    let chains = [
        ["4", "5", "1"],
        ["1", "3", "3+1"],
        ["4", "4+1", "2"],
        ["2+2", "1", "3"],
        ["3", "2", "2+1"],
    ];
    for (seed, chain) in (1..).zip(chains.iter().cycle().take(10)) {
        let model = Model::random_with_bulks(seed, LENGTH as usize);
        if model.genesis_at().is_none_or(|genesis| genesis >= 20) {
            continue;
        }
        let mut chance = StdRng::seed_from_u64(seed);
        let [first, later @ ..] = chain.map(|text| views_of(text.parse().unwrap()));
        let mut views = Vec::from_iter(first.into_iter().map(Stored::empty));

        for (at, partitions) in [40, 80].into_iter().zip(later) {
            // The first source gives its checkpoint. The others have applied more than the cut may
            // show.
            for (number, view) in views.iter_mut().enumerate() {
                view.apply(&model, if number == 0 { at } else { chance.random_range(at..at + 40) });
            }
            views = partitions
                .into_iter()
                .map(|serves| Stored::cut_from(&views, serves, LogIndex(at)))
                .collect();
        }
        views.iter_mut().for_each(|view| view.check(&model, &mut chance));
    }
}

#[test]
fn a_copy_takes_no_cut_after_it_has_added_rows() {
    let view = Stored::empty(all(Range::ALL));
    view.store.save_unfinished_copy(&1).unwrap();
    assert!(view.store.takes_cuts());

    let term = beam_wire::Term::Iri("urn:copied".into());
    view.store.ingest(std::iter::empty(), &[(TermId::of(&term), encode(&term).into())]).unwrap();
    view.store.save_unfinished_copy(&2).unwrap();
    assert!(view.store.has_unfinished_copy() && !view.store.takes_cuts());
}

fn views_of(partitioning: Partitioning) -> Vec<Vec<Served>> {
    let in_all_spaces = |ranges: Vec<Range>| {
        let mut serves = Vec::from_iter(ranges.into_iter().flat_map(all));
        serves.sort();
        serves
    };
    partitioning.ranges().into_iter().map(in_all_spaces).collect()
}

/// A view with its files.
struct Stored {
    serves: Vec<Served>,
    applier: Applier,
    store: Store,
    _directory: tempfile::TempDir,
}

impl Stored {
    fn empty(serves: Vec<Served>) -> Stored {
        let directory = tempfile::tempdir().unwrap();
        let (store, applier) = open_with(directory.path(), &serves, 7, u64::MAX);
        Stored { serves, applier, store, _directory: directory }
    }

    fn cut_from(sources: &[Stored], serves: Vec<Served>, at: LogIndex) -> Stored {
        let directory = tempfile::tempdir().unwrap();
        let store = opened(directory.path(), &serves);
        store.begin_rollback();
        copy_checkpoint(&sources[0].store, &store, at).unwrap();

        for source in sources {
            let common = |own: &Served| {
                let theirs = source.serves.iter().filter(|theirs| theirs.space == own.space);
                Vec::from_iter(theirs.filter_map(|theirs| {
                    Some(Served { range: theirs.range.intersect(&own.range)?, ..*own })
                }))
            };
            let wanted = HeldRanges::new(&Vec::from_iter(serves.iter().flat_map(common)));
            let order = CutOrder { at, wanted, receiver: store.held().clone() };
            store.add_cut_of(&source.store.snapshot(), &order).unwrap();
        }

        let epoch = sources[0].store.progress().rules.unwrap().epoch;
        StoreTarget(store.clone()).finish_copy(Version { epoch, index: at }, LogIndex(0)).unwrap();
        let applier = Applier::open(store.clone(), apply_options(7, u64::MAX)).unwrap();
        Stored { serves, applier, store, _directory: directory }
    }

    /// Applies entries up to an index. Its last ones stay unmerged.
    fn apply(&mut self, model: &Model, last: u64) {
        while self.applier.next().0 <= last {
            self.store.merge_all(false).unwrap();
            settle(&mut self.applier);
            let next = self.applier.next();
            self.applier.apply(&run(&model.entries, next, (next.0 + 9).min(last))).unwrap();
        }
    }

    fn check(&mut self, model: &Model, chance: &mut StdRng) {
        let mut control = Stored::empty(self.serves.clone());
        for view in [&mut *self, &mut control] {
            view.apply(model, LENGTH);
            settle(&mut view.applier);
        }
        assert_eq!(state(&self.applier), state(&control.applier));
        assert_eq!(self.store.progress().facts, control.store.progress().facts);
        check_checksums(model, &self.store, &self.applier);
        for index in model.genesis_at().unwrap()..=LENGTH {
            compare(model, &self.store, &self.applier, &self.serves, index, chance);
        }

        // Pruning drops each term that the cut has neither pinned nor given to a row.
        let mut pruning = self.store.begin_pruning(true).unwrap();
        while let PruneStep::Job(job) = self.store.prune(&mut pruning).unwrap() {
            job.write(&|| false).unwrap().switch().unwrap();
        }
        assert_eq!(scan(&self.store, &self.applier).unwrap(), None);
        let ids = model
            .versions
            .iter()
            .flatten()
            .flat_map(|fact| [fact.subject, fact.predicate, fact.object, fact.graph]);
        for id in ids.filter(|id| self.store.held().contains(Space::Term, id.point())) {
            let term = |store: &Store| read_term(&store.snapshot(), &id).unwrap();
            assert_eq!(term(&self.store), term(&control.store), "{id}");
        }
    }
}
