//! What becomes a file, how large the past is, and when files leave the disk.

use super::*;
use beam_segments::Table;
use beam_segments::keys::Key;
use beam_store::{Clear, ClearedGraphs, Progress};
use beam_wire::message::view::KeyInterval;

/// Two in four are in a named graph.
fn fact(i: u64) -> Fact {
    model::fact(&(
        [('s', i / 4), ('p', i % 2), ('o', i / 4)].map(|(kind, i)| model::term(kind, i)),
        (i % 4 > 1).then(|| model::term('g', 0)),
    ))
}

fn insert(store: &Store, facts: std::ops::Range<u64>) {
    let mut batch = store.batch();
    facts.for_each(|i| batch.put_version(&Order::ALL, &(fact(i), LogIndex(1), None)));
    batch.commit().unwrap();
}

fn delete(store: &Store, facts: impl Iterator<Item = u64>, at: u64) {
    let mut batch = store.batch();
    facts.for_each(|i| batch.delete(&Order::ALL, &fact(i), LogIndex(1), LogIndex(at)));
    batch.commit().unwrap();
}

fn set_progress(store: &Store, oldest: u64, applied: u64) {
    let mut batch = store.batch();
    batch.put_progress(&Progress {
        applied: LogIndex(applied),
        oldest: LogIndex(oldest),
        ..Progress::default()
    });
    batch.commit().unwrap();
}

fn empty(options: StoreOptions) -> (tempfile::TempDir, Store) {
    let directory = tempfile::tempdir().unwrap();
    let store =
        Store::open(directory.path(), &model::cluster(), &all(Range::ALL), &options).unwrap();
    (directory, store)
}

/// The size of all files but the manifest, after all merges.
fn settled_bytes(store: &Store) -> u64 {
    store.merge_all(true).unwrap();
    store.disk_bytes()
}

#[test]
fn a_load_ends_as_the_same_file_on_all_replicas() {
    let ids = [10, 25].map(|batch| {
        let (_directory, store) = empty(StoreOptions::tiny());
        for first in (0..500).step_by(batch) {
            insert(&store, first..first + batch as u64);
            assert!(store.snapshot().segments().count() <= 48);
        }
        insert(&store, 500..501);
        store.merge_all(true).unwrap();
        store.snapshot().files().map(|file| *file.id()).collect::<Vec<_>>()
    });
    assert_eq!((&ids[0], ids[0].len()), (&ids[1], 1));
}

#[test]
fn small_batches_stay_in_a_few_layers_in_memory_until_they_are_saved() {
    let (_directory, store) = empty(StoreOptions::default());
    for i in 0..500 {
        insert(&store, i..i + 1);
        assert!(store.snapshot().segments().count() <= 7);
    }
    assert_eq!(store.snapshot().files().count(), 0);
    store.persist().unwrap();
    assert_eq!((store.snapshot().segments().count(), store.snapshot().files().count()), (1, 1));
}

#[test]
fn clearing_adds_no_bytes_and_a_deleted_fact_at_most_15_until_the_history_has_passed() {
    const FACTS: u64 = 40_000;
    let (_directory, store) = empty(StoreOptions::default());
    insert(&store, 0..FACTS);
    let (loaded, mut deleted) = (settled_bytes(&store), 0);
    // First so few that they stay tombstones, then so many that the layer is rewritten.
    for (entry, one_in) in [(1_000_000, 101), (2_000_000, 2)] {
        let facts: Vec<u64> =
            (0..FACTS).filter(|i| i % one_in == 0 && (one_in == 101 || i % 101 != 0)).collect();
        facts
            .chunks(20)
            .zip(entry..)
            .for_each(|(facts, at)| delete(&store, facts.iter().copied(), at));
        deleted += facts.len() as u64;
        set_progress(&store, 0, entry + FACTS);
        assert!(
            settled_bytes(&store) <= loaded + 15 * deleted,
            "{} for {deleted}",
            settled_bytes(&store) - loaded
        );
    }
    assert_eq!(
        store.snapshot().segments().map(|s| s.rows_in(Table::Past(Order::Spog))).sum::<u64>(),
        deleted
    );

    let (before, mut batch) = (settled_bytes(&store), store.batch());
    batch.clear(Clear { graphs: ClearedGraphs::AllData, at: LogIndex(3_000_000) });
    batch.commit().unwrap();
    set_progress(&store, 0, 3_000_000);
    assert_eq!(settled_bytes(&store), before);
    let count_at =
        |index| versions(&store, Order::Posg, Lifetimes::at(LogIndex(index))).len() as u64;
    assert_eq!([1, 2_999_999, 3_000_000].map(count_at), [FACTS, FACTS - deleted, 0]);

    set_progress(&store, 3_000_000, 3_000_000);
    assert_eq!(settled_bytes(&store), 0);
}

#[test]
fn deleted_facts_leave_the_disk_once_no_snapshot_reads_them() {
    let (directory, store) = empty(StoreOptions::tiny());
    insert(&store, 0..400);
    let before = store.snapshot();
    delete(&store, 1..400, 2);
    set_progress(&store, 2, 2);
    store.merge_all(true).unwrap();
    let segments: Vec<_> =
        store.snapshot().segments().map(|segment| (segment.rows(), segment.ids())).collect();
    assert_eq!(segments, [(3, 4)]);

    let count = || std::fs::read_dir(directory.path().join("segments")).unwrap().count();
    let files = count();
    assert_eq!(
        before
            .versions(&Selection::of(Order::Posg, Lifetimes::LIVE))
            .unwrap()
            .map(Result::unwrap)
            .count(),
        400
    );
    drop(before);
    store.remove_unused().unwrap();
    assert_eq!(count(), files - 1);
}

/// Other views send the bounds, which need not be keys.
#[test]
fn intervals_are_of_bytes_in_every_layer() {
    let (_directory, store) = empty(StoreOptions::tiny());
    [0..8, 8..16, 16..20].into_iter().for_each(|facts| insert(&store, facts));
    let keys: BTreeSet<Vec<u8>> =
        (0..20).map(|i| Key::live(Order::Opsg, &fact(i)).as_ref().to_vec()).collect();
    for bound in
        keys.iter().flat_map(|key| [key[..20].to_vec(), key.clone(), [key, &[0][..]].concat()])
    {
        let read = |from: &[u8], to: Option<&[u8]>| {
            let interval =
                KeyInterval { from: from.to_vec().into(), to: to.map(|to| to.to_vec().into()) };
            let facts = store
                .snapshot()
                .versions_in(Order::Opsg, interval, Lifetimes::ALL, Range::ALL)
                .unwrap();
            facts.map(|row| Key::live(Order::Opsg, &row.unwrap().0).as_ref().to_vec())
        };
        assert!(read(&bound, None).eq(keys.range(bound.clone()..).cloned()));
        assert!(read(&[], Some(&bound)).eq(keys.range(..bound).cloned()));
    }
}
