//! Views that go back to an earlier version of their own files.

use super::*;
use crate::apply::ApplyError;
use crate::bootstrap::rollback::roll_back;
use crate::tests::scan;
use beam_store::PruneStep;
use beam_wire::{Term, codec};

/// After each of two recoveries, it must agree with a replica that has never applied the lost
/// entries.
// Finds Bug::LentTermDropped.
#[test]
fn a_view_that_goes_back_drops_the_terms_of_the_lost_entries() {
    let mut given_up = [0; 2];
    for seed in 1..8 {
        let model = Model::random_with_bulks(seed, 100);
        let given_up = &mut given_up;
        simulate(seed, |env| async move {
            let serves = all(Range::ALL);
            let view = |applied| {
                Source::new(&env, "a".into(), serves.clone(), &model.entries, applied, u32::MAX)
            };
            let (ahead, directories) = (view(100), [(); 2].map(|()| tempfile::tempdir().unwrap()));
            let mut old = ahead.store.clone();
            for (recovery, kept) in [20, 8].into_iter().enumerate() {
                let new = opened(directories[recovery].path(), &serves);
                roll_back(&env, &old, &new, &serves, LogIndex(kept), drop).await.unwrap();
                let mut pruning = new.begin_pruning(true).unwrap();
                while let PruneStep::Job(job) = new.prune(&mut pruning).unwrap() {
                    job.write(&|| false).unwrap().switch().unwrap();
                }
                assert_eq!(terms(&new), terms(&view(kept).store), "seed {seed}, at entry {kept}");
                given_up[recovery] += terms(&old).len() - terms(&new).len();
                old = new;
            }
        });
    }
    assert!(!given_up.contains(&0), "the lost entries had no new terms: {given_up:?}");
}

/// The log has every entry that the view has applied, but its rows have a part of the next one.
#[test]
fn a_view_goes_back_if_a_recovery_has_lost_the_large_transaction_that_it_was_applying() {
    let (model, serves) = (&Model::random_with_bulks(1, 100), &all(Range::ALL));
    let directories = &[(); 2].map(|()| tempfile::tempdir().unwrap());
    let (old, mut applier) = open_with(directories[0].path(), serves, 7, u64::MAX);
    while old.progress().unsettled.applying.is_none() {
        applier.begin(&run(&model.entries, applier.next(), applier.next().0)).unwrap();
        applier.advance().unwrap();
    }
    let kept = old.progress().applied;
    let mut recovered = model.entries[..kept.0 as usize].to_vec();
    recovered.push(model::begin(9, kept.0));
    let follow = |store: &Store| {
        let mut applier = Applier::open(store.clone(), apply_options(7, u64::MAX)).unwrap();
        applier.apply(&run(&recovered, applier.next(), kept.next().0)).map(|_| applier)
    };
    assert!(matches!(
        follow(&old),
        Err(ApplyError::LeftBehind { applied, .. })
            if applied == kept.next()
    ));

    let new = opened(directories[1].path(), serves);
    simulate(1, async |env| roll_back(&env, &old, &new, serves, kept, drop).await.unwrap());
    let applier = follow(&new).unwrap();
    assert_eq!(new.progress().facts, model.versions[kept.0 as usize].len() as u64);
    assert_eq!(scan(&new, &applier).unwrap(), None);
}

/// The replica that it had begun to copy is gone.
#[test]
fn a_view_that_goes_back_drops_the_checkpoint_of_an_interrupted_copy() {
    let model = Model::random_with_bulks(1, 100);
    simulate(1, |env| async move {
        let (serves, directory) = (all(Range::ALL), tempfile::tempdir().unwrap());
        let view = |applied| {
            Source::new(&env, "a".into(), serves.clone(), &model.entries, applied, u32::MAX)
        };
        let (old, replica, new) = (view(20), view(100), opened(directory.path(), &serves));
        new.put_checkpoint(&replica.pieces()).unwrap();
        roll_back(&env, &old.store, &new, &serves, LogIndex(8), drop).await.unwrap();
        assert_eq!(
            checkpoint::version(&new.snapshot()).unwrap(),
            None,
            "both checkpoints are of later entries"
        );
    });
}

/// The new files get new checksums, so no scan would find it later.
#[test]
fn a_view_does_not_go_back_with_a_damaged_term() {
    simulate(1, |env| async move {
        let (serves, directories) =
            (all(Range::ALL), [(); 2].map(|()| tempfile::tempdir().unwrap()));
        let [old, new] = directories.each_ref().map(|directory| opened(directory.path(), &serves));
        let [written, found] = ["urn:written", "urn:found"].map(|iri| Term::Iri(iri.into()));
        let mut batch = old.batch();
        batch.put_term(&TermId::of(&written), &codec::encode(&found));
        batch.commit().unwrap();
        let error = roll_back(&env, &old, &new, &serves, LogIndex(1), drop).await.unwrap_err();
        assert!(
            error.is_damage() && error.to_string().contains("the id of another one"),
            "{error}"
        );
    });
}
