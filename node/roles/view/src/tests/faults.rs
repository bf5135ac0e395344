//! Flipped bits in the files of a stopped view, and lost files.

use super::*;
use crate::ViewError;

/// Either opening the view or a scan reports damage, and no look-up gives a wrong answer before
/// that.
#[test]
fn a_flipped_bit_in_any_file_is_found_and_never_causes_a_wrong_answer() {
    let (model, mut chance) = (Model::random_with_bulks(1, 60), StdRng::seed_from_u64(1));
    let (directory, serves) = (tempfile::tempdir().unwrap(), all(Range::ALL));
    let (store, mut applier) = open(directory.path(), &serves, 7);
    for until in (6..=60).step_by(6) {
        applier.apply(&run(&model.entries, applier.next(), until)).unwrap();
    }
    drop(applier);
    store.remove_unused().unwrap();
    drop(store);

    let files = std::fs::read_dir(directory.path().join("segments"))
        .unwrap()
        .map(|entry| entry.unwrap().path());
    let files: Vec<_> = files.filter(|file| !file.ends_with("lock")).collect();
    for kind in ["segment", "tombstones", "checkpoint", "manifest"] {
        assert!(
            files.iter().any(|file| file.to_string_lossy().ends_with(kind)),
            "no {kind} among {files:?}"
        );
    }
    for file in files.iter().flat_map(|file| [file; 3]) {
        let intact = std::fs::read(file).unwrap();
        let (mut flipped, position) = (intact.clone(), chance.random_range(0..intact.len()));
        flipped[position] ^= 1 << chance.random_range(0..8);
        std::fs::write(file, flipped).unwrap();
        let found = read_all(directory.path(), &serves, &model);
        assert!(
            found.is_err_and(|error| error.is_damage()),
            "byte {position} of {}",
            file.display()
        );
        std::fs::write(file, intact).unwrap();
    }
    read_all(directory.path(), &serves, &model).unwrap();
}

#[test]
fn only_an_intact_order_deletes_a_view() {
    let model = Model::random_with_bulks(1, 60);
    let (directory, serves) = (tempfile::tempdir().unwrap(), all(Range::ALL));
    let (store, mut applier) = open(directory.path(), &serves, 7);
    for until in (6..=60).step_by(6) {
        applier.apply(&run(&model.entries, applier.next(), until)).unwrap();
    }
    drop((store, applier));
    let [identity, order] = ["view.txt", "view.discard"].map(|name| directory.path().join(name));
    let intact = std::fs::read(&identity).unwrap();
    let read = || read_all(directory.path(), &serves, &model);

    // This is also what an earlier release has left of a view that it had begun to discard.
    std::fs::remove_file(&identity).unwrap();
    assert!(read().is_err_and(|error| error.is_damage()));

    Store::discard(directory.path()).unwrap();
    let mut flipped = std::fs::read(&order).unwrap();
    flipped[3] ^= 1;
    std::fs::write(&order, flipped).unwrap();
    assert!(read().is_err_and(|error| error.is_damage()));

    // An order does not count for a view that has its identity.
    Store::discard(directory.path()).unwrap();
    std::fs::write(&identity, intact).unwrap();
    read().unwrap();
    assert!(!order.exists());

    // A full disk has no room for a second order.
    Store::discard(directory.path()).unwrap();
    let inode = || std::os::unix::fs::MetadataExt::ino(&order.metadata().unwrap());
    let first = inode();
    Store::discard(directory.path()).unwrap();
    assert_eq!(inode(), first);

    let (store, _) = open(directory.path(), &serves, 7);
    assert_eq!((store.progress().applied, order.exists()), (LogIndex(0), false));
}

/// Opens a view, compares all its facts with the model, and scans it.
fn read_all(directory: &Path, serves: &[Served], model: &Model) -> Result<(), ViewError> {
    let store = Store::open(directory, &model::cluster(), serves, &StoreOptions::tiny())?;
    let applier = Applier::open(store.clone(), apply_options(7, u64::MAX))?;
    let live = store.snapshot().versions(&Selection::of(Order::Posg, Lifetimes::LIVE))?;
    let facts: BTreeSet<Fact> =
        live.map(|version| Ok::<_, StorageError>(version?.0)).collect::<Result<_, _>>()?;
    assert_eq!(&facts, model.versions.last().unwrap());
    Ok(scan(&store, &applier).map(drop)?)
}
