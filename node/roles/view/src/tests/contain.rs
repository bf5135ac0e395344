//! A view that cannot apply an entry, or write to its disk, keeps its process and goes on
//! answering.

use super::*;
use crate::ViewOptions;
use crate::lifecycle::instance::Instance;
use crate::refusal::Refusal;
use beam_disk::{Directory, Disk, DiskFile, DiskSpace};
use beam_store::Disks;
use beam_wire::Epoch;
use beam_wire::command::{Command, FORMAT};
use beam_wire::env::Env;
use beam_wire::env::sim::SimWorld;
use beam_wire::message::log::Entries;
use beam_wire::message::view::{ViewProblem, ViewState};
use futures::future::BoxFuture;
use futures::{FutureExt, StreamExt, stream};
use redb::{BackendError, StorageBackend};
use std::io::{self, ErrorKind};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// The entry that has a far larger segment than all others together.
const LARGE: u64 = 7;
const LAST: u64 = 9;
const SEGMENT_BYTES: u64 = 2048;

/// What happens when a segment grows beyond [`SEGMENT_BYTES`].
#[derive(Clone, Copy, Debug)]
enum Fault {
    Panic,
    /// The process ends with this exit code.
    Exit(i32),
    Error(ErrorKind),
}

#[derive(Clone, Debug, Default)]
struct Faults(Arc<Mutex<Option<Fault>>>);

impl Faults {
    fn set(&self, fault: Option<Fault>) {
        *self.0.lock().unwrap() = fault;
    }
}

impl Disks for Faults {
    fn open(&self, directory: &Path) -> io::Result<Arc<dyn Disk>> {
        Ok(Arc::new(FaultyDisk(Directory::open(directory)?, self.clone())))
    }
}

#[derive(Debug)]
struct FaultyDisk(Directory, Faults);

impl Disk for FaultyDisk {
    fn create(&self, name: &str) -> io::Result<DiskFile> {
        let file = self.0.create(name)?;
        Ok(if name.ends_with(".segment") {
            DiskFile::new(FaultyFile(file, self.1.clone()))
        } else {
            file
        })
    }

    fn list(&self) -> io::Result<Vec<String>> {
        self.0.list()
    }

    fn open(&self, name: &str) -> io::Result<DiskFile> {
        self.0.open(name)
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.0.rename(from, to)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.0.remove(name)
    }

    fn sync_dir(&self) -> io::Result<()> {
        self.0.sync_dir()
    }

    fn space(&self) -> io::Result<DiskSpace> {
        self.0.space()
    }

    fn len(&self, name: &str) -> io::Result<u64> {
        self.0.len(name)
    }

    fn evict(&self, name: &str) -> io::Result<()> {
        self.0.evict(name)
    }

    fn settled(&self) -> BoxFuture<'_, io::Result<()>> {
        self.0.settled()
    }
}

#[derive(Debug)]
struct FaultyFile(DiskFile, Faults);

impl StorageBackend for FaultyFile {
    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        let fault = *self.1.0.lock().unwrap();
        match fault.filter(|_| offset >= SEGMENT_BYTES) {
            Some(Fault::Panic) => panic!("a bug in segments"),
            Some(Fault::Exit(code)) => std::process::exit(code),
            Some(Fault::Error(kind)) => Err(io::Error::from(kind).into()),
            None => Ok(self.0.write(offset, data)?),
        }
    }

    fn len(&self) -> Result<u64, BackendError> {
        Ok(self.0.len()?)
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        Ok(self.0.read(offset, out)?)
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        Ok(self.0.set_len(len)?)
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        Ok(self.0.sync_data()?)
    }
}

/// Each entry after the genesis inserts one fact, and entry [`LARGE`] many.
fn log() -> Model {
    let mut model = Model::new();
    model.begin(1000);
    for index in 2..=LAST {
        let fact = |n| ([model::term('s', index), model::term('p', 1), model::term('o', n)], None);
        model.attempt(&Attempt {
            id: TransactionId { born: LogIndex(1), random: index.into() },
            read_index: 1,
            reads: Vec::new(),
            epoch: 1,
            deletes: Vec::new(),
            inserts: (0..if index == LARGE { 200 } else { 1 }).map(fact).collect(),
        });
    }
    model
}

/// Starts a view that gets all entries in one frame, and lets it run for a while.
async fn start(env: &Env, directory: &Path, entries: &[Entry], faults: &Faults) -> Arc<Instance> {
    let mut options = ViewOptions::new(model::cluster(), all(Range::ALL), directory);
    options.store = StoreOptions { disks: Arc::new(faults.clone()), ..StoreOptions::tiny() };
    let entries = entries.to_vec();
    let view = Instance::start_with(env, options, None, move |_, first: LogIndex, _| {
        let committed = LogIndex(entries.len() as u64);
        let frame = Entries {
            epoch: Epoch(1),
            committed,
            first,
            entries: entries[first.0 as usize - 1..].to_vec(),
        };
        stream::iter([Ok(frame)]).chain(stream::pending())
    });
    let view = view.await.unwrap();
    env.sleep(Duration::from_secs(10)).await;
    view
}

/// The view answers with the facts of a version, which is its newest.
fn assert_serves(view: &Instance, model: &Model, index: u64, state: ViewState) {
    assert_eq!((view.status().applied, view.status().state), (LogIndex(index), state));
    let service = view.service().expect("it answers");
    let patterns =
        [Pattern { subject: None, predicate: None, object: None, graph: GraphPattern::Any }];
    let at = At::Exact(model::version(index));
    let request = Request {
        at,
        space: Space::Subject,
        range: Range::ALL,
        patterns: &patterns,
        limit: u64::MAX,
    };
    let mut lookup = Lookup::open(&service.store, &service.shared, &request).unwrap();
    let mut found = BTreeSet::new();
    loop {
        let slice = lookup.slice().unwrap();
        found.extend(slice.facts.into_iter().map(|(_, fact)| fact));
        if slice.done {
            return assert_eq!(found, model.versions[index as usize]);
        }
    }
}

#[test]
fn a_view_stops_before_the_entry_that_it_cannot_apply_also_after_a_restart() {
    let newer = format!("format {}", FORMAT + 1);
    let cases = [
        (Some(Fault::Panic), "a bug in segments"),
        (Some(Fault::Error(ErrorKind::InvalidData)), "invalid data"),
    ];
    for (fault, cause) in cases.into_iter().chain([(None, &*newer)]) {
        let cause = cause.to_owned();
        SimWorld::run(1, |world| async move {
            let (env, directory, faults) =
                (world.env("view"), tempfile::tempdir().unwrap(), Faults::default());
            let (model, mut entries) = (log(), log().entries);
            if fault.is_none() {
                entries[LARGE as usize - 1] = model::command(Command::Upgrade(FORMAT + 1));
            }
            faults.set(fault);
            for _ in 0..2 {
                let view = start(&env, directory.path(), &entries, &faults).await;
                let Some(ViewProblem::CannotApply { index, why }) = view.shared_status().problem()
                else {
                    panic!("{cause}: {:?}", view.shared_status().problem());
                };
                assert!(index == LogIndex(LARGE) && why.contains(&cause), "entry {index}: {why}");
                assert_serves(&view, &model, LARGE - 1, ViewState::Draining);
                let later = view.shared_status().applied(&env, LogIndex(LAST), None).now_or_never();
                assert!(
                    matches!(later, Some(Err(Refusal::CannotApply { entry })) if entry == index)
                );
                assert_eq!(env.tasks().ended().now_or_never(), None);
            }
            // A fixed program.
            faults.set(None);
            let view = start(&env, directory.path(), &model.entries, &faults).await;
            assert_serves(&view, &model, LAST, ViewState::Serving);
        });
    }
}

/// The test starts its own program again and again, as systemd would. That runs the view in the
/// directory which the variable names.
#[test]
fn a_view_stops_before_the_entry_that_ends_its_process() {
    const DIRECTORY: &str = "BEAM_TEST_CRASHING_VIEW";
    const CRASHED: i32 = 77;
    if let Some(directory) = std::env::var_os(DIRECTORY) {
        return SimWorld::run(3, |world| async move {
            let (env, faults, model) = (world.env("view"), Faults::default(), log());
            faults.set(Some(Fault::Exit(CRASHED)));
            let view = start(&env, Path::new(&directory), &model.entries, &faults).await;
            let problem = view.shared_status().problem();
            assert!(
                matches!(problem, Some(ViewProblem::CannotApply { index: LogIndex(LARGE), .. })),
                "{problem:?}"
            );
            assert_serves(&view, &model, LARGE - 1, ViewState::Draining);
        });
    }
    let directory = tempfile::tempdir().unwrap();
    let mut program = std::process::Command::new(std::env::current_exe().unwrap());
    program
        .arg("a_view_stops_before_the_entry_that_ends_its_process")
        .env(DIRECTORY, directory.path());
    let codes = [(); 4].map(|()| program.output().unwrap().status.code());
    assert_eq!(codes, [CRASHED, CRASHED, CRASHED, 0].map(Some));

    // A fixed program.
    SimWorld::run(3, |world| async move {
        let (env, model) = (world.env("view"), log());
        let view = start(&env, directory.path(), &model.entries, &Faults::default()).await;
        assert_serves(&view, &model, LAST, ViewState::Serving);
    });
}

#[test]
fn a_view_whose_writes_fail_answers_and_continues_by_itself() {
    for kind in [ErrorKind::StorageFull, ErrorKind::Other] {
        SimWorld::run(2, |world| async move {
            let (env, directory, faults) =
                (world.env("view"), tempfile::tempdir().unwrap(), Faults::default());
            let model = log();
            drop(
                start(&env, directory.path(), &model.entries[..LARGE as usize - 1], &faults).await,
            );
            faults.set(Some(Fault::Error(kind)));
            let view = start(&env, directory.path(), &model.entries, &faults).await;
            env.sleep(Duration::from_secs(40)).await;
            match (kind, view.shared_status().problem()) {
                (ErrorKind::StorageFull, Some(ViewProblem::DiskFull)) => {}
                (ErrorKind::Other, Some(ViewProblem::DiskFailed { .. })) => {}
                other => panic!("{other:?}"),
            }
            assert_serves(&view, &model, LARGE - 1, ViewState::Draining);
            faults.set(None);
            env.sleep(Duration::from_secs(20)).await;
            assert_serves(&view, &model, LAST, ViewState::Serving);
            assert_eq!(env.tasks().ended().now_or_never(), None);
        });
    }
}

#[test]
fn a_view_that_cannot_be_opened_starts_and_tries_again() {
    SimWorld::run(3, |world| async move {
        let (env, home, model) = (world.env("view"), tempfile::tempdir().unwrap(), log());
        let directory = home.path().join("view");
        std::fs::write(&directory, "a file is in the way").unwrap();
        let view = start(&env, &directory, &model.entries, &Faults::default()).await;
        assert!(matches!(view.shared_status().problem(), Some(ViewProblem::DiskFailed { .. })));
        assert_eq!(view.status().state, ViewState::Booting);
        std::fs::remove_file(&directory).unwrap();
        env.sleep(Duration::from_secs(20)).await;
        assert_serves(&view, &model, LAST, ViewState::Serving);
    });
}
