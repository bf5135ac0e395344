//! A conversion of layout 1 or 2 that ends early loses nothing.

use crate::cluster::{Home, Nodes};
use crate::stored::{A26F149, SEGMENTS, Sample};
use beam_disk::{Directory, Disk, DiskFile, DiskSpace};
use beam_segments::{Lifetimes, Order};
use beam_store::{Disks, Identity, OpenError, Selection, Store, StoreOptions};
use beam_testbed::output::succeeds;
use beam_testbed::{Process, name};
use beam_wire::message::view::KeyInterval;
use futures::future::BoxFuture;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicIsize, Ordering};
use tempfile::TempDir;

/// A disk that takes a number of changes to its directory, and then no more, as after a kill.
#[derive(Clone, Debug)]
struct Failing {
    changes_left: Arc<AtomicIsize>,
    free_bytes: u64,
    directory: Option<Arc<Directory>>,
}

impl Failing {
    fn after(changes: isize) -> Failing {
        Failing { changes_left: Arc::new(changes.into()), free_bytes: 1 << 40, directory: None }
    }

    fn read(&self) -> &Directory {
        self.directory.as_ref().unwrap()
    }

    fn change(&self) -> io::Result<&Directory> {
        match self.changes_left.fetch_sub(1, Ordering::Relaxed) {
            1.. => Ok(self.read()),
            _ => Err(io::Error::other("killed")),
        }
    }
}

impl Disks for Failing {
    fn open(&self, directory: &Path) -> io::Result<Arc<dyn Disk>> {
        let directory = Some(Arc::new(Directory::open(directory)?.plain()));
        Ok(Arc::new(Failing { directory, ..self.clone() }))
    }
}

impl Disk for Failing {
    fn list(&self) -> io::Result<Vec<String>> {
        self.read().list()
    }

    fn create(&self, name: &str) -> io::Result<DiskFile> {
        self.change()?.create(name)
    }

    fn open(&self, name: &str) -> io::Result<DiskFile> {
        Disk::open(self.read(), name)
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.change()?.rename(from, to)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.change()?.remove(name)
    }

    fn sync_dir(&self) -> io::Result<()> {
        self.change()?.sync_dir()
    }

    fn space(&self) -> io::Result<DiskSpace> {
        Ok(DiskSpace { free_bytes: self.free_bytes, total_bytes: 1 << 40 })
    }

    fn len(&self, name: &str) -> io::Result<u64> {
        self.read().len(name)
    }

    fn evict(&self, name: &str) -> io::Result<()> {
        self.read().evict(name)
    }

    fn settled(&self) -> BoxFuture<'_, io::Result<()>> {
        self.read().settled()
    }
}

/// A view of an earlier layout.
struct OldView {
    directory: PathBuf,
    _parent: TempDir,
}

impl OldView {
    fn of(sample: Sample) -> OldView {
        let parent = tempfile::tempdir().unwrap();
        sample.unpack("beam-data.tar.zst", parent.path());
        let directory = parent.path().join("beam-data/nodes/view-va-1a/view");
        OldView { directory, _parent: parent }
    }

    fn copy(&self) -> OldView {
        let parent = tempfile::tempdir().unwrap();
        succeeds(
            &Command::new("cp").arg("-R").arg(&self.directory).arg(parent.path()).output().unwrap(),
        );
        OldView { directory: parent.path().join("view"), _parent: parent }
    }

    fn open(&self, disk: Failing) -> Result<Store, OpenError> {
        let serves = Identity::read(&self.directory).unwrap().ranges().remove(0);
        let options = StoreOptions { disks: Arc::new(disk), ..StoreOptions::default() };
        let open = || beam_migrate::open(&self.directory, &name("beam"), &serves, &options);
        // A process that another test starts has this one's locks until it has loaded its program.
        loop {
            match open() {
                Err(OpenError::InUse { .. }) => std::thread::yield_now(),
                opened => return opened,
            }
        }
    }

    fn assert_damaged(&self, lost: &str) {
        match self.open(Failing::after(isize::MAX)) {
            Err(OpenError::Storage { why, .. }) => assert!(why.is_damage(), "{lost}: {why}"),
            other => panic!("without {lost}: {:?}", other.err()),
        }
        assert!(beam_migrate::is_due(&self.directory), "the old files are gone");
    }

    /// Converts it without a fault, and returns a hash of all that it then has.
    fn content(&self) -> blake3::Hash {
        let snapshot = self.open(Failing::after(isize::MAX)).unwrap().snapshot();
        assert!(snapshot.progress().facts > 0 && !beam_migrate::is_due(&self.directory));

        let mut hasher = blake3::Hasher::new();
        let mut add = |part: &dyn std::fmt::Debug| {
            hasher.update(format!("{part:?}").as_bytes());
        };
        add(&(snapshot.progress(), snapshot.checksums(), Vec::from_iter(snapshot.counters())));
        for order in Order::ALL {
            for version in snapshot.versions(&Selection::of(order, Lifetimes::ALL)).unwrap() {
                add(&version.unwrap());
            }
        }
        for term in snapshot.terms_in(KeyInterval { from: Default::default(), to: None }).unwrap() {
            add(&term.unwrap());
        }
        add(&Vec::from_iter(snapshot.checkpoint_keys()));
        hasher.finalize()
    }
}

#[test]
fn a_conversion_that_ends_at_any_step_twice_gives_the_same_view() {
    for sample in [A26F149, SEGMENTS] {
        let original = OldView::of(sample);
        let expected = original.copy().content();
        for changes in 0.. {
            let view = original.copy();
            if view.open(Failing::after(changes)).is_ok() {
                assert!(changes > 3, "the conversion has written no file");
                break;
            }
            drop(view.open(Failing::after(changes / 2)));
            assert_eq!(view.content(), expected, "after {changes} changes");
        }
    }
}

#[test]
fn a_conversion_without_room_is_refused_and_changes_nothing() {
    let view = OldView::of(SEGMENTS);
    let expected = view.copy().content();
    let full = Failing { free_bytes: 128 << 20, ..Failing::after(isize::MAX) };
    let refusal = view.open(full).err().unwrap().to_string();
    assert!(refusal.contains("converting its earlier layout needs"), "{refusal}");
    assert_eq!(view.content(), expected);
}

#[test]
fn a_cluster_that_is_killed_while_it_converts_has_all_facts() {
    let home = Home::new(Nodes::with_logs(&["log-va"]));
    SEGMENTS.unpack("beam-data.tar.zst", home.path());
    let mut dev = home.command(&["dev"]);
    let mut killed = Process::spawn(dev.env("BEAM_LOG", "beam_migrate=info")).unwrap();
    killed.wait_until("a conversion begins", |log| log.contains("converting the view")).unwrap();
    killed.kill().unwrap();

    let mut cluster = home.start();
    SEGMENTS.assert_complete(&home, "latest");
    home.run_until_success(&["verify", "--scan"]).unwrap();
    cluster.stop().unwrap();
}

#[test]
fn a_view_that_has_lost_a_file_is_damaged_and_keeps_its_others() {
    let original = OldView::of(A26F149);
    let keyspaces = (1..=11).map(|number| format!("facts/keyspaces/{number}/current"));
    for lost in keyspaces.chain(["facts/version".into()]) {
        let view = original.copy();
        std::fs::remove_file(view.directory.join(&lost)).unwrap();
        view.assert_damaged(&lost);
    }
}

#[test]
fn a_view_whose_journal_is_damaged_keeps_its_segments() {
    for sample in [A26F149, SEGMENTS] {
        let view = OldView::of(sample);
        let segment = view.directory.join("segments/00000001.segment");
        let had_segment = segment.exists();
        let journal = File::options().write(true).open(view.directory.join("facts/0.jnl"));
        journal.unwrap().write_all_at(&[0; 512], 0).unwrap();

        view.assert_damaged("the start of the journal");
        assert_eq!(segment.exists(), had_segment);
    }
}
