//! Faults of the disk at every step of writing, saving and merging, and of removing what they
//! replace.

use super::*;
use crate::ViewError;
use beam_disk::Disk;
use beam_disk::sim::{Loss, SimDisk, SimDiskOptions};
use beam_store::{Disks, Image};
use beam_wire::env::sim::SimWorld;
use std::sync::Arc;

const LENGTH: u64 = 60;
const HISTORY: u64 = 25;

/// The last entries of the runs. Long runs become files at once, short ones when they are saved.
const RUNS: [u64; 8] = [20, 21, 22, 40, 41, 42, 43, LENGTH];

#[derive(Debug)]
struct OneDisk(SimDisk);

impl Disks for OneDisk {
    fn open(&self, _: &Path) -> std::io::Result<Arc<dyn Disk>> {
        Ok(Arc::new(self.0.boot()))
    }
}

/// A view with its files on a simulated disk.
struct Story {
    model: Model,
    disk: SimDisk,
    directory: tempfile::TempDir,
    chance: StdRng,
}

impl Story {
    fn new(seed: u64) -> Story {
        let disk =
            SimDisk::seeded(&SimWorld::new(seed).env("disk"), seed, SimDiskOptions::default());
        let (model, chance) =
            (Model::random_with_bulks(5, LENGTH as usize), StdRng::seed_from_u64(seed));
        Story { model, disk, directory: tempfile::tempdir().unwrap(), chance }
    }

    fn open_store(&self) -> Result<Store, ViewError> {
        let options =
            StoreOptions { disks: Arc::new(OneDisk(self.disk.clone())), ..StoreOptions::tiny() };
        Ok(Store::open(self.directory.path(), &model::cluster(), &all(Range::ALL), &options)?)
    }

    fn open(&self) -> Result<(Store, Applier), ViewError> {
        let store = self.open_store()?;
        Ok((store.clone(), Applier::open(store, apply_options(30, HISTORY))?))
    }

    fn follow(&self, store: &Store, applier: &mut Applier) -> Result<(), ViewError> {
        for until in RUNS.into_iter().filter(|until| *until >= store.progress().applied.0) {
            if applier.next().0 <= until {
                applier.apply(&run(&self.model.entries, applier.next(), until))?;
            }
            while applier.is_unsettled() {
                applier.settle()?;
            }
            if until == 43 || until == LENGTH {
                store.merge_all(true)?;
            }
        }
        Ok(())
    }

    /// Reopens the view: it is whole, and continues to the end. An entry removes other files.
    fn recovers(&mut self) {
        let (store, mut applier) = self.open().unwrap();
        let gets_next_entry = store.progress().applied.0 < LENGTH;
        check_checksums(&self.model, &store, &applier);
        self.follow(&store, &mut applier).unwrap();
        assert_eq!(scan(&store, &applier).unwrap(), None);
        for index in [self.chance.random_range(LENGTH - HISTORY..LENGTH), LENGTH] {
            compare(&self.model, &store, &applier, &all(Range::ALL), index, &mut self.chance);
        }
        if gets_next_entry {
            assert_eq!(self.files().len(), store.snapshot().files().count());
        }
    }

    fn files(&self) -> Vec<String> {
        self.disk.list().unwrap().into_iter().filter(|name| !name.starts_with("manifest")).collect()
    }
}

/// Runs the story once for each operation of the disk, with a fault from that one on. Then the
/// machine crashes.
fn at_every_step(loss: Loss, fault: impl Fn(&SimDisk, u64)) {
    for step in 1.. {
        println!("step {step}");
        let mut story = Story::new(step);
        let (store, mut applier) = story.open().unwrap();
        let before = story.disk.operations();
        fault(&story.disk, step);
        match story.follow(&store, &mut applier) {
            Ok(()) if story.disk.operations() < before + step => {
                return assert!(step > 30, "only {step} steps");
            }
            Ok(()) => {}
            Err(error) => assert!(!error.is_damage(), "{error}"),
        }
        let durable = store.durable();
        story.disk.crash(loss);
        drop((store, applier));
        assert!(story.open().unwrap().0.progress().applied >= durable);
        story.recovers();
    }
}

/// For the store, this is also an I/O error: that operation and all later ones fail.
#[tokio::test]
async fn a_kill_at_any_step_leaves_the_view_whole() {
    at_every_step(Loss::Nothing, SimDisk::crash_before);
}

#[tokio::test]
async fn a_power_cut_at_any_step_leaves_the_view_whole() {
    at_every_step(Loss::Unsynced, SimDisk::crash_before);
}

#[tokio::test]
async fn torn_files_at_any_step_leave_the_view_whole() {
    at_every_step(Loss::Torn, SimDisk::crash_before);
}

#[tokio::test]
async fn a_full_disk_at_any_step_leaves_the_view_whole() {
    at_every_step(Loss::Nothing, |disk, step| disk.full_before(step, 1));
}

#[tokio::test]
async fn a_failed_merge_changes_nothing_and_can_be_repeated() {
    let mut story = Story::new(1);
    let (store, mut applier) = story.open().unwrap();
    RUNS.iter().for_each(|until| {
        drop(applier.apply(&run(&story.model.entries, applier.next(), *until)).unwrap())
    });
    let (before, write) =
        (story.files(), || store.rewrite_job().unwrap().unwrap().write(&|| false));
    story.disk.full_before(2, 1);
    assert!(write().is_err_and(|error| error.is_disk_full()));
    story.disk.fail_reads(1);
    assert!(write().is_err_and(|error| !error.is_damage()));
    assert_eq!(story.files(), before);
    write().unwrap().switch().unwrap();

    // A later sync may succeed although the data of this one is lost.
    story.disk.fail_syncs(true);
    assert!(store.persist().is_err_and(|error| !error.is_disk_full() && !error.is_damage()));
    story.disk.fail_syncs(false);
    assert!(store.is_broken() && store.persist().is_err());
    store.remove_unused().unwrap();
    drop((store, applier));
    story.recovers();
}

#[tokio::test]
async fn a_scan_finds_what_only_the_disk_has_lost() {
    let story = Story::new(1);
    let (store, mut applier) = story.open().unwrap();
    story.follow(&store, &mut applier).unwrap();
    store.persist().unwrap();
    assert_eq!(scan(&store, &applier).unwrap(), None);

    for name in story.files() {
        story.disk.decay(&name, 0).unwrap();
    }
    assert!(scan(&store, &applier).is_err_and(|error| error.is_damage()));
}

/// Restores, copies of replicas and repartitioning resume their downloads.
#[tokio::test]
async fn a_download_writes_again_what_a_failed_sync_has_lost() {
    let source = Story::new(1);
    let (store, mut applier) = source.open().unwrap();
    source.follow(&store, &mut applier).unwrap();
    store.persist().unwrap();
    let saved = store.saved_snapshot().unwrap();
    let hashes = Vec::from_iter(saved.files().map(|file| file.hashes().clone()));

    let mut target = Story::new(2);
    let download = |syncs_fail: bool| {
        let store = target.open_store().unwrap();
        target.disk.fail_syncs(syncs_fail);
        let downloads = store.downloads(&hashes)?;
        for (download, file) in downloads.iter().zip(saved.files()) {
            for block in download.missing()? {
                assert!(download.put(block, &file.block(block)?)?);
            }
        }
        let image = Image::decode(&Image::encode(&saved), hashes.len()).unwrap();
        store.finish_image(image, &downloads)
    };
    download(true).unwrap_err();
    target.disk.fail_syncs(false);
    target.disk.crash(Loss::Nothing);
    download(false).unwrap();

    target.disk.crash(Loss::Unsynced);
    assert_eq!(target.open_store().unwrap().progress(), store.progress());
    target.recovers();
}

#[tokio::test]
async fn a_download_that_cannot_be_read_begins_again() {
    let story = Story::new(1);
    let (store, mut applier) = story.open().unwrap();
    story.follow(&store, &mut applier).unwrap();
    let file = store.snapshot().files().next().unwrap().clone();
    let download = store.downloads(std::slice::from_ref(file.hashes())).unwrap().remove(0);
    let all = download.missing().unwrap();
    assert!(download.put(0, &file.block(0).unwrap()).unwrap());
    assert_eq!(download.missing().unwrap(), all[1..]);

    story.disk.fail_reads(1);
    assert_eq!(download.missing().unwrap(), all);
    assert_eq!(download.missing().unwrap(), all, "the block is gone");
}

/// A bit flips in a file before each merge. The damage is reported, or goes away with the file.
#[tokio::test]
async fn a_flipped_bit_is_never_merged_into_a_segment() {
    let mut reported = 0;
    for seed in 0..24 {
        let mut story = Story::new(seed);
        let (store, mut applier) = story.open().unwrap();
        RUNS.iter().for_each(|until| {
            drop(applier.apply(&run(&story.model.entries, applier.next(), *until)).unwrap())
        });
        for job in
            (0..seed % 4).map_while(|_| store.next_job(beam_store::Activity::Resting).unwrap())
        {
            job.write(&|| false).unwrap().switch().unwrap();
        }
        store.persist().unwrap();
        store.remove_unused().unwrap();
        let files = story.files();
        let file = &files[story.chance.random_range(0..files.len())];
        story
            .disk
            .flip(
                file,
                story.chance.random_range(0..story.disk.len(file).unwrap()),
                1 << (seed % 8),
            )
            .unwrap();
        let found = scan(&store, &applier).unwrap_err();
        assert!(found.is_damage() && found.to_string().contains(file), "{found}");

        let merged = store.merge_all(true).and_then(|()| scan(&store, &applier));
        drop((store, applier));
        match merged {
            Ok(_) => story.recovers(),
            Err(error) => {
                assert!(error.is_damage(), "{error}");
                story.disk.remove(file).unwrap();
                assert!(
                    story.open().is_err_and(|error| error.is_damage()),
                    "a missing file is damage too"
                );
                reported += 1;
            }
        }
    }
    assert!(reported > 12, "{reported}");
}

/// The removed piece is too small a part of its file for that to be rewritten otherwise.
#[tokio::test]
async fn erasing_a_piece_of_the_checkpoint_fails_on_a_full_disk_instead_of_leaving_it() {
    let story = Story::new(1);
    let (store, secret) = (story.open().unwrap().0, b"a secret");
    let has_secret = || {
        store.persist().and_then(|_| store.remove_unused()).unwrap();
        let has_it = |name: &String| {
            story.disk.bytes(name).unwrap().windows(secret.len()).any(|bytes| bytes == secret)
        };
        story.files().iter().any(has_it)
    };
    let mut batch = store.batch();
    batch.put_checkpoint_piece(b"kept", &[7; 20_000]);
    batch.put_checkpoint_piece(b"removed", secret);
    batch.commit().and_then(|()| store.persist()).unwrap();
    let mut batch = store.batch();
    batch.remove_checkpoint_piece(b"removed");
    batch.commit().unwrap();
    assert!(has_secret());

    story.disk.set_capacity(Some(story.disk.used() + 10_000));
    assert!(store.drop_unused_pieces().is_err_and(|error| error.is_disk_full()));
    story.disk.set_capacity(None);
    store.drop_unused_pieces().unwrap();
    assert!(!has_secret());
}

/// The newer segments may be the last copy of their facts, if the log is truncated.
#[tokio::test]
async fn an_older_manifest_costs_no_file_until_the_log_has_the_next_entry() {
    let story = Story::new(1);
    let (store, mut applier) = story.open().unwrap();
    let older = story.disk.bytes("manifest").unwrap();
    applier.apply(&run(&story.model.entries, applier.next(), RUNS[0])).unwrap();
    store.persist().unwrap();
    drop((store, applier));
    let newer_files = story.files();
    assert!(!newer_files.is_empty());

    story.disk.create("manifest").unwrap().write(0, &older).unwrap();
    let (_store, mut applier) = story.open().unwrap();
    assert_eq!(story.files(), newer_files);

    applier.apply(&run(&story.model.entries, applier.next(), RUNS[0])).unwrap();
    assert!(story.files().iter().all(|file| !newer_files.contains(file)));
}

#[tokio::test]
async fn an_erasure_ends_only_when_the_files_that_a_crash_has_left_are_gone() {
    let story = Story::new(1);
    let (store, mut applier) = story.open().unwrap();
    story.follow(&store, &mut applier).unwrap();
    store.begin_erasure(LogIndex(LENGTH)).unwrap();
    store.persist().unwrap();
    drop((store, applier));
    let left = "00000999.segment".to_owned();
    story.disk.create(&left).unwrap();

    let store = story.open_store().unwrap();
    assert!(story.files().contains(&left));
    store.finish_erasure(LogIndex(LENGTH)).unwrap();
    assert!(!story.files().contains(&left));
}
