//! What becomes a segment, and when files leave the disk.

use super::*;
use crate::storage::Heat;
use beam_segments::keys::Key;
use beam_wire::message::view::KeyInterval;

fn fact(i: u64) -> Fact {
    model::fact(&(
        [('s', i / 4), ('p', i % 2), ('o', i / 4)].map(|(kind, i)| model::term(kind, i)),
        (i % 4 > 1).then(|| model::term('g', 0)),
    ))
}

fn write(store: &Store, facts: std::ops::Range<u64>, live: bool) {
    let mut batch = store.batch();
    facts.for_each(|i| batch.put_fact(&Order::ALL, &fact(i), live.then_some(LogIndex(i)), Heat::Cold));
    batch.commit().unwrap();
}

fn empty() -> (tempfile::TempDir, Store) {
    let directory = tempfile::tempdir().unwrap();
    let (store, _) = open(directory.path(), &all(Range::ALL), 100);
    (directory, store)
}

#[test]
fn a_load_bypasses_the_engine_and_ends_as_the_same_file_on_all_replicas() {
    let ids = [10, 25].map(|batch| {
        let (_directory, store) = empty();
        for first in (0..500).step_by(batch) {
            write(&store, first..first + batch as u64, true);
            assert!(store.fresh_rows() == 0 && store.snapshot().segments().count() <= 32);
        }
        write(&store, 500..501, true);
        store.fold_and_merge(true).unwrap();
        store.snapshot().files().map(|file| *file.id()).collect::<Vec<_>>()
    });
    assert_eq!((&ids[0], ids[0].len()), (&ids[1], 1));
}

#[test]
fn deleted_facts_leave_the_disk_once_no_snapshot_reads_them() {
    let (directory, store) = empty();
    write(&store, 0..400, true);
    write(&store, 400..402, true);
    let before = store.snapshot();
    write(&store, 1..402, false);
    store.fold_and_merge(true).unwrap();
    let segments: Vec<_> = store.snapshot().segments().map(|segment| (segment.rows(), segment.ids())).collect();
    assert_eq!((segments, store.fresh_rows()), (vec![(3, 4)], 0));

    let count = |name| std::fs::read_dir(directory.path().join(name)).unwrap().count();
    let (files, keyspaces) = (count("segments"), count("facts/keyspaces"));
    assert_eq!(
        before
            .live_prefix(Order::Posg, &Key::prefix(&[]))
            .unwrap()
            .map(Result::unwrap)
            .filter(|(f, at)| *f == fact(at.0))
            .count(),
        402
    );
    drop(before);
    store.remove_retired().unwrap();
    assert_eq!((count("segments"), count("facts/keyspaces")), (files - 1, keyspaces - 1));
}

/// See `Layers::remove_others` for how the engine could lose the second generation.
#[test]
fn a_generation_that_follows_one_which_a_power_cut_has_undone_is_kept() {
    let directory = tempfile::tempdir().unwrap();
    let open = || Store::open(directory.path(), &model::cluster(), &all(Range::ALL), &StoreOptions::tiny()).unwrap();
    let store = open();
    (0..100).for_each(|i| write(&store, i..i + 1, true));
    store.persist().unwrap();
    let (journal, synced) = Store::journal(directory.path());
    assert!(store.next_job(true).unwrap().is_some(), "a generation was frozen");
    drop(store);
    std::fs::File::options().write(true).open(journal).unwrap().set_len(synced).unwrap();

    drop(open());
    let store = open();
    store.fold_and_merge(true).unwrap();
    write(&store, 100..101, true);
    drop(store);

    let store = open();
    assert_eq!(store.snapshot().live_prefix(Order::Spog, &Key::prefix(&[])).unwrap().count(), 101);
    let keyspaces = std::fs::read_dir(directory.path().join("facts/keyspaces")).unwrap().count();
    let (new_directory, _new) = empty();
    assert_eq!(keyspaces, std::fs::read_dir(new_directory.path().join("facts/keyspaces")).unwrap().count());
}

/// Other views send the bounds, which need not be keys.
#[test]
fn intervals_are_of_bytes_in_every_layer() {
    let (_directory, store) = empty();
    [0..8, 8..16, 16..20].into_iter().for_each(|facts| write(&store, facts, true));
    let keys: BTreeSet<Vec<u8>> = (0..20).map(|i| Key::live(Order::Opsg, &fact(i)).as_ref().to_vec()).collect();
    for bound in keys.iter().flat_map(|key| [key[..20].to_vec(), key.clone(), [key, &[0][..]].concat()]) {
        let read = |from: &[u8], to: Option<&[u8]>| {
            let interval = KeyInterval { from: from.to_vec().into(), to: to.map(|to| to.to_vec().into()) };
            let facts = store.snapshot().live_range(Order::Opsg, &interval).unwrap();
            facts.map(|row| Key::live(Order::Opsg, &row.unwrap().0).as_ref().to_vec())
        };
        assert!(read(&bound, None).eq(keys.range(bound.clone()..).cloned()));
        assert!(read(&[], Some(&bound)).eq(keys.range(..bound).cloned()));
    }
}

#[test]
fn a_share_of_subjects_is_read_alone_from_every_layer_above_the_base() {
    let (_directory, store) = empty();
    [0..8, 8..16, 16..24, 24..28].into_iter().for_each(|facts| write(&store, facts, true));
    let snapshot = store.snapshot();
    assert!(snapshot.segments().count() > 1 && store.fresh_rows() > 0);
    // Subjects, and terms that no layer has.
    let bounds: BTreeSet<_> = (0..10).map(|i| fact(4 * i).subject).collect();
    let Fact { predicate, object, .. } = fact(12);
    for (order, prefix) in [(Order::Spog, &[][..]), (Order::Posg, &[predicate, object])] {
        let read = |next| {
            let rows = snapshot.above_base(order, &Key::prefix(prefix), next).unwrap();
            rows.map(|row| order.restore(row.unwrap().0)).collect::<Vec<_>>()
        };
        let all = read(None);
        assert!(!all.is_empty());
        for share in bounds.iter().flat_map(|from| bounds.range(from..).map(|to| *from..*to)) {
            let expected: Vec<_> = all.iter().copied().filter(|fact| share.contains(&fact.subject)).collect();
            assert_eq!(read(Some(share)), expected);
        }
    }
}
