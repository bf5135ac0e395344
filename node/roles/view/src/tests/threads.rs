//! What a view stores does not depend on the number of its threads.

use super::*;
use beam_cores::Cores;

/// The hashes of the files after each run, after all merges, and the checksums.
fn stored(
    model: &Model,
    range: Range,
    cores: usize,
) -> (Vec<Vec<impl PartialEq + use<>>>, Vec<Checksum>) {
    let directory = tempfile::tempdir().unwrap();
    let options = StoreOptions { cores: Cores::new(cores), ..StoreOptions::tiny() };
    let store = Store::open(directory.path(), &model::cluster(), &all(range), &options).unwrap();
    let mut applier = Applier::open(store.clone(), apply_options(1000, u64::MAX)).unwrap();
    let file_ids = || Vec::from_iter(store.snapshot().files().map(|file| *file.id()));

    let (length, mut files) = (model.entries.len() as u64, Vec::new());
    while applier.next().0 <= length {
        applier
            .apply(&run(&model.entries, applier.next(), (applier.next().0 + 30).min(length)))
            .unwrap();
        files.push(file_ids());
    }
    settle(&mut applier);
    check_checksums(model, &store, &applier);
    store.merge_all(true).unwrap();
    files.push(file_ids());
    let checksums = applier.shared().checksums().newest().to_vec();
    (files, checksums)
}

#[test]
fn files_and_checksums_are_the_same_with_any_number_of_threads() {
    for seed in 0..6 {
        let model = Model::random_with_bulks(seed, 150);
        let range = if seed % 2 == 0 { Range::ALL } else { Range::partition(0, 2) };
        let [one, two, many] = [1, 2, 16].map(|cores| stored(&model, range, cores));
        assert!(one.0.iter().any(|files| !files.is_empty()), "seed {seed} has written no file");
        assert!(one == two && one == many, "seed {seed}");
    }
}
