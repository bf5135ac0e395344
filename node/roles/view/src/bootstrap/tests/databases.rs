//! Copies of several databases.

use super::*;
use crate::bootstrap::rollback::roll_back;
use crate::tests::databases::Log;

#[test]
fn rows_of_all_databases_are_copied_despite_kills_and_from_old_files() {
    for seed in 1..5 {
        let mut chance = StdRng::seed_from_u64(seed);
        let log = Log::random(&mut chance);
        simulate(seed, |env| async move {
            let last = log.last();
            let half = |number| all(Range::partition(number, 2));
            let source = |number: u32| {
                Source::new(&env, format!("v{number}"), half(number % 2), &log.entries, last.0, 9)
            };
            let cluster = Cluster::new(&env, (0..4).map(source).collect());
            let [of_copy, of_rollback] = [(); 2].map(|()| tempfile::tempdir().unwrap());

            let third = Range::partition(1, 3);
            let (store, mut applier, kills) =
                copy(&cluster, of_copy.path(), &all(third), &mut chance).await;
            assert!(kills > 0);
            log.check(&store, &mut applier, third);

            let new = opened(of_rollback.path(), &half(0));
            roll_back(&env, &cluster.sources[0].store, &new, &half(0), last, drop).await.unwrap();
            drop(new);
            let (store, mut applier) = open_with(of_rollback.path(), &half(0), 7, u64::MAX);
            log.check(&store, &mut applier, Range::partition(0, 2));
        });
    }
}
