//! Flipped bits on the disk of a view. The files of the storage engine cannot be simulated, so these are real ones.

use super::*;
use crate::storage::OpenError;
use std::path::PathBuf;

/// A random byte of all files in a directory.
fn random_byte(directory: &Path, chance: &mut StdRng) -> (PathBuf, u64) {
    let (mut files, mut directories) = (Vec::new(), vec![directory.to_owned()]);
    while let Some(directory) = directories.pop() {
        for entry in std::fs::read_dir(directory).unwrap().map(Result::unwrap) {
            let metadata = entry.metadata().unwrap();
            match metadata.is_dir() {
                true => directories.push(entry.path()),
                // Journals are preallocated: the zeros at their end do not count.
                false => files.push((entry.path(), std::fs::read(entry.path()).unwrap())),
            }
        }
    }
    files.sort();
    let end = |bytes: &[u8]| bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last as u64 + 1);
    let mut position = chance.random_range(0..files.iter().map(|(_, bytes)| end(bytes)).sum::<u64>());
    for (path, bytes) in files {
        match position.checked_sub(end(&bytes)) {
            Some(rest) => position = rest,
            None => return (path, position),
        }
    }
    unreachable!("the position is in one of them")
}

/// One bit flips while a view is stopped with part of its data in tables and part in the journal. Then either opening
/// it or a look-up reports damage, or the view agrees with the model, possibly as of an earlier index.
#[test]
fn a_flipped_bit_never_causes_a_wrong_answer() {
    let (mut damaged, mut intact) = (0, 0);
    for seed in beam_wire::env::sim::seeds(0..8) {
        let (model, mut chance) = (Model::random(seed, 60), StdRng::seed_from_u64(seed));
        let Some(genesis) = model.genesis_at() else { continue };
        let (directory, serves) = (tempfile::tempdir().unwrap(), all(Range::ALL));
        let (store, mut applier) = open(directory.path(), &serves, 7);
        while applier.next().0 <= 60 {
            let until = (applier.next().0 + chance.random_range(0..9)).min(60);
            applier.apply(&run(&model.entries, applier.next(), until)).unwrap();
            if chance.random_bool(0.1) {
                store.compact().unwrap();
            }
        }
        drop((store, applier));
        let (file, position) = random_byte(&directory.path().join("facts"), &mut chance);
        let mut bytes = std::fs::read(&file).unwrap();
        bytes[position as usize] ^= 1 << chance.random_range(0..8);
        std::fs::write(&file, bytes).unwrap();

        let what = format!("seed {seed}: byte {position} of {}", file.display());
        match try_open(directory.path(), &serves) {
            Err(is_damage) => {
                assert!(is_damage, "{what}: the error is not reported as damage");
                damaged += 1;
            }
            Ok((store, mut applier)) => {
                let applied = applier.applied().progress.applied.0;
                let result = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| {
                    if genesis <= applied {
                        compare(&model, &store, &applier, &serves, applied, &mut chance);
                    }
                    applier.apply(&run(&model.entries, applier.next(), 60)).unwrap();
                    compare(&model, &store, &applier, &serves, 60, &mut chance);
                }));
                match result {
                    Ok(()) => intact += 1,
                    Err(why) => {
                        let why = why.downcast_ref::<String>().cloned().unwrap_or_default();
                        assert!(why.contains("Err` value: Storage") || why.contains("Damaged"), "{what}: {why}");
                        damaged += 1;
                    }
                }
            }
        }
    }
    // Opening reads most of the data.
    assert!(damaged > 2 && damaged + intact > 5, "{damaged} damaged, {intact} intact");
}

/// Opens a view. The error is true if the data is damaged.
fn try_open(directory: &Path, serves: &[Served]) -> Result<(Store, Applier), bool> {
    let options = StoreOptions::tiny();
    let store = Store::open(directory, &model::cluster(), serves, &options).map_err(|e| match e {
        OpenError::Storage { why, .. } => why.is_damage(),
        _ => false,
    })?;
    let applier = Applier::open(store.clone(), apply_options(serves, 7, u64::MAX)).map_err(|e| e.is_damage())?;
    Ok((store, applier))
}
