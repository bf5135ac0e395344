//! Evicting the parts of large transactions changes no verdict and no fact.

use super::*;
use crate::apply::ApplyError;
use crate::verdicts::JudgeError;
use crate::verdicts::evict::{evict_parts, log_needed_after, restore_part};

#[test]
fn a_view_that_evicts_every_part_equals_one_that_keeps_them() {
    let restored: usize = (0..8).map(evict_while_applying).sum();
    assert!(restored > 0, "no log commits a part");
}

/// Returns how many parts were restored.
fn evict_while_applying(seed: u64) -> usize {
    const LENGTH: u64 = 60;
    let (model, serves) = (Model::random_with_bulks(seed, LENGTH as usize), all(Range::ALL));
    let [kept, evicted] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let (_, mut keeping) = open(kept.path(), &serves, 1);
    keeping.apply(&run(&model.entries, LogIndex(1), LENGTH)).unwrap();

    // Each entry is followed by a checkpoint, so that no part is judged and stored again.
    let (store, mut applier) = open(evicted.path(), &serves, 1);
    let mut restored = 0;
    while applier.next().0 <= LENGTH {
        if applier.verdicts().rules().is_some() {
            assert_eq!(
                log_needed_after(&store.snapshot()).unwrap(),
                applier.applied().checkpoint,
                "a copy would report another"
            );
        }
        match applier.apply(&run(&model.entries, applier.next(), applier.next().0)) {
            Ok(_) => {
                evict_parts(&store, LogIndex(0)).unwrap();
            }
            Err(ApplyError::Judge(JudgeError::Evicted { parts })) => {
                for index in parts {
                    assert!(
                        applier.applied().checkpoint < index,
                        "the log may be truncated beyond entry {index}"
                    );
                    let Entry::Data { body, .. } = &model.entries[index.0 as usize - 1] else {
                        panic!("no part")
                    };
                    assert!(!restore_part(&store, index, &body[1..]).unwrap());
                    assert!(restore_part(&store, index, body).unwrap());
                    restored += 1;
                }
            }
            Err(error) => panic!("{error}"),
        }
        applier = Applier::open(store.clone(), apply_options(1, u64::MAX)).unwrap();
    }
    assert_eq!(applier.verdicts().hash(), keeping.verdicts().hash());
    compare(&model, &store, &applier, &serves, LENGTH, &mut StdRng::seed_from_u64(seed));
    restored
}
