//! Power fails at every single operation of the disk.
//!
//! The script appends, votes, begins segments, and removes entries at both ends. After a crash the
//! log must be as it was after some step, not before the last acknowledged one: without a gap, and
//! with nothing of a later step (a vote, for example) without the earlier ones.

use super::*;
use crate::storage::files::segment::is_segment_name;
use beam_disk::sim::{Loss, SimDisk, SimDiskOptions};
use std::sync::Mutex;
use std::time::Duration;

#[derive(Clone, Copy, Debug)]
pub enum StoreOperation {
    /// Entries `first..first + count` of a term.
    Append {
        term: u64,
        first: u64,
        count: u64,
    },
    /// As `Append`, but the next step does not wait until it is durable.
    Pipeline {
        term: u64,
        first: u64,
        count: u64,
    },
    Vote(u64),
    Epoch(u64),
    Truncate {
        after: (u64, u64),
    },
    Purge((u64, u64)),
}

use StoreOperation::*;

/// Segments hold three entries. The steps affect parts of a segment, its end, and several segments.
pub const SCRIPT: &[StoreOperation] = &[
    Vote(1),
    Append { term: 1, first: 0, count: 2 },
    Epoch(1),
    Pipeline { term: 1, first: 2, count: 4 },
    Pipeline { term: 1, first: 6, count: 1 },
    Vote(2),
    Append { term: 2, first: 7, count: 3 },
    Truncate { after: (2, 8) },
    Truncate { after: (1, 4) },
    Pipeline { term: 3, first: 5, count: 1 },
    Vote(3),
    Append { term: 3, first: 6, count: 6 },
    Purge((1, 1)),
    Purge((3, 5)),
    Append { term: 3, first: 12, count: 1 },
    Purge((3, 12)),
    Append { term: 3, first: 13, count: 2 },
    Truncate { after: (3, 12) },
    Append { term: 4, first: 13, count: 1 },
    Vote(4),
];

/// The expected log.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Model {
    entries: Vec<LogId>,
    vote: Option<u64>,
    epoch: Option<u64>,
    purged: Option<LogId>,
}

impl Model {
    pub fn step(&mut self, step: StoreOperation) {
        match step {
            Append { term, first, count } | Pipeline { term, first, count } => {
                self.entries.extend((first..first + count).map(|i| id(term, i)));
            }
            Vote(term) => self.vote = Some(term),
            Epoch(epoch) => self.epoch = Some(epoch),
            Truncate { after } => self.entries.retain(|e| e.index <= after.1),
            Purge(upto) => {
                self.purged = Some(id(upto.0, upto.1));
                self.entries.retain(|e| e.index > upto.1);
            }
        }
    }

    /// Whether an interrupted step from `before` to `after` may leave `self`.
    fn is_between(&self, before: &Model, after: &Model) -> bool {
        let (short, long) = match before.entries.len() < after.entries.len() {
            true => (before, after),
            false => (after, before),
        };
        let of_a_part = Model { entries: self.entries.clone(), ..before.clone() };
        let in_part =
            long.entries.starts_with(&self.entries) && self.entries.starts_with(&short.entries);
        // A purge is atomic: it changes where the log begins.
        *self == *before
            || *self == *after
            || *self == of_a_part && before.purged == after.purged && in_part
    }
}

/// The number of acknowledged steps, and of requested ones.
#[derive(Clone, Copy, Debug, Default)]
pub struct Progress {
    pub acknowledged: usize,
    pub requested: usize,
}

/// Performs the script until power fails.
pub async fn perform(store: &mut LogStore, progress: &Mutex<Progress>) {
    let mut in_flight = Vec::new();
    for (i, step) in SCRIPT.iter().enumerate() {
        progress.lock().unwrap().requested = i + 1;
        let result = match *step {
            Append { term, first, count } => {
                append(store, (first..first + count).map(|i| data(term, i))).await
            }
            Pipeline { term, first, count } => {
                match append_only(store, (first..first + count).map(|i| data(term, i))).await {
                    Ok(flushed) => {
                        in_flight.push(flushed);
                        continue;
                    }
                    Err(e) => Err(e),
                }
            }
            Vote(term) => store.save_vote(&vote(term)).await,
            Epoch(epoch) => store.set_epoch(beam_wire::Epoch(epoch)).await,
            Truncate { after } => store.truncate_after(Some(id(after.0, after.1))).await,
            Purge(upto) => store.purge(id(upto.0, upto.1)).await,
        };
        if result.is_err() {
            for is_flushed in in_flight {
                progress.lock().unwrap().acknowledged +=
                    usize::from(matches!(is_flushed.await, Ok(Ok(()))));
            }
            return;
        }
        for is_flushed in in_flight.drain(..) {
            is_flushed
                .await
                .unwrap()
                .expect("a later step is acknowledged, so this one is flushed");
        }
        progress.lock().unwrap().acknowledged = i + 1;
    }
}

/// Checks that the log is as it was after some requested step, or during one, and not before the
/// last acknowledged step.
pub fn check(found: &Model, progress: Progress) {
    let Progress { acknowledged, requested } = progress;
    let mut before = Model::default();
    SCRIPT[..acknowledged].iter().for_each(|step| before.step(*step));
    let fits = *found == before
        || SCRIPT[acknowledged..requested].iter().any(|step| {
            let mut after = before.clone();
            after.step(*step);
            let fits = found.is_between(&before, &after);
            before = after;
            fits
        });
    assert!(fits, "with {progress:?}, the log is {found:?}");
}

pub async fn look(store: &LogStore) -> Model {
    let entries = all(store).await;
    for entry in &entries {
        assert_eq!(*entry, data(entry.log_id.leader_id.term, entry.log_id.index));
    }
    check_leaders(store, &entries).await;
    Model {
        entries: entries.iter().map(|e| e.log_id).collect(),
        vote: store.vote().map(|v| v.leader_id.term),
        epoch: store.epoch().map(|epoch| epoch.0),
        purged: store.state().purged,
    }
}

/// Checks that the log still accepts changes, and keeps them.
pub async fn check_usable(store: &mut LogStore, disk: &SimDisk, journal_blocks: u64) {
    let next = store.state().last.map_or(0, |last| last.index + 1);
    append(store, (next..next + 5).map(|i| data(9, i))).await.unwrap();
    store.save_vote(&vote(9)).await.unwrap();
    let before = look(store).await;
    disk.crash(Loss::Unsynced);
    let store = open_with_journal(disk, journal_blocks).await.unwrap();
    assert_eq!(look(&store).await, before);
}

/// Fails power before operation `n` of the script. False if the script needs fewer.
async fn crash_at(n: u64, loss: Loss, journal_blocks: u64) -> bool {
    println!("power fails before operation {n}");
    let disk = SimDisk::seeded(&Env::current(), n, SimDiskOptions::default());
    disk.crash_before(n);
    let mut raft_id = None;
    let progress = Mutex::default();
    if let Ok(mut store) = open_with_journal(&disk, journal_blocks).await {
        raft_id = Some(store.raft_id());
        perform(&mut store, &progress).await;
    }
    let progress = progress.into_inner().unwrap();
    if disk.is_on() {
        assert_eq!(progress.acknowledged, SCRIPT.len());
        return false;
    }
    disk.crash(loss);
    // Another crash while the log is repaired.
    disk.crash_before(1 + n * 7 % 23);
    drop(open_with_journal(&disk, journal_blocks).await);
    disk.crash(loss);
    let mut store = open_with_journal(&disk, journal_blocks).await.unwrap();
    assert!(raft_id.is_none_or(|id| id == store.raft_id()), "the Raft id has changed");
    check(&look(&store).await, progress);
    let files = disk.list().unwrap();
    let segments = files.iter().filter(|name| is_segment_name(name)).count();
    assert_eq!(segments, store.segment_count(), "{files:?}");
    check_usable(&mut store, &disk, journal_blocks).await;
    true
}

/// The quick tier tries each kind of loss with one size of the journal.
fn crash_everywhere(loss: Loss, quick_journal_blocks: u64) {
    run(async {
        for journal_blocks in beam_wire::env::sim::amount(vec![quick_journal_blocks], vec![0, 3, 5])
        {
            println!("with a journal of {journal_blocks} blocks");
            let mut n = 1;
            while crash_at(n, loss, journal_blocks).await {
                n += 1;
            }
            assert!(n > 200, "the script has only {n} operations");
        }
    });
}

/// Prevents acknowledgements before data is durable.
#[test]
fn a_crash_that_loses_all_unsynced_changes_loses_nothing_acknowledged() {
    crash_everywhere(Loss::Unsynced, 5);
}

/// Prevents files that are listed before they are complete, or truncated before the list is.
#[test]
fn a_crash_that_loses_random_sectors_and_names_loses_nothing_acknowledged() {
    crash_everywhere(Loss::Torn, 3);
}

/// Prevents files that only a clean shutdown leaves usable.
#[test]
fn a_killed_process_loses_nothing_acknowledged() {
    crash_everywhere(Loss::Nothing, 0);
}

/// The reason why openraft's `enable_leader_restore` is off: a leader may lose its unflushed
/// entries in a crash. None of them was reported as flushed.
#[test]
fn unflushed_entries_may_be_lost_and_were_not_reported() {
    run(async {
        let slow = SimDiskOptions { sync: Duration::from_millis(20), ..Default::default() };
        let disk = SimDisk::new(&Env::current(), slow);
        let mut store = open(&disk).await.unwrap();
        append(&mut store, [data(1, 0), data(1, 1)]).await.unwrap();
        let flushed = append_only(&mut store, [data(1, 2), data(1, 3)]).await.unwrap();
        assert_eq!(
            indexes(&all(&store).await),
            [0, 1, 2, 3],
            "an appended entry is readable at once"
        );
        assert_eq!(store.state().flushed, Some(1));
        disk.crash(Loss::Unsynced);
        assert!(flushed.await.unwrap().is_err());
        assert!(
            append_only(&mut store, [data(1, 4)]).await.is_err(),
            "no write succeeds after a failed one"
        );
        let store = open(&disk).await.unwrap();
        assert_eq!(indexes(&all(&store).await), [0, 1]);
    });
}

/// A leader with a slow disk truncates entries that only the others have flushed. If it told them
/// that it has these on disk, it would be taken for an older copy after a crash.
#[test]
fn a_truncation_that_waits_for_the_disk_makes_no_entry_count_as_flushed() {
    run(async {
        tokio::time::pause();
        let slow = SimDiskOptions { sync: Duration::from_millis(20), ..Default::default() };
        let disk = SimDisk::new(&Env::current(), slow);
        let mut store = open(&disk).await.unwrap();
        let being_written = append_only(&mut store, [data(1, 0), data(1, 1)]).await.unwrap();
        Env::current().sleep(Duration::from_millis(1)).await;
        append_only(&mut store, [data(1, 2), data(1, 3)]).await.unwrap();
        tokio::select! {
            biased;
            _ = store.purge(id(1, 3)) => panic!("the truncation has overtaken earlier entries"),
            written = being_written => written.unwrap().unwrap(),
        }
        assert_eq!(store.state().flushed, Some(1));
        store.save().await.unwrap();
        assert_eq!(store.state().flushed, Some(3));
    });
}

/// Prevents acknowledgements before a sync ends. Here syncs take time, and stall; the crash comes
/// at any moment.
#[test]
fn a_crash_of_a_slow_disk_loses_nothing_acknowledged() {
    run(async {
        tokio::time::pause();
        let world = Env::current();
        let slow = SimDiskOptions {
            sync: Duration::from_millis(1),
            stall_one_in: 4,
            stall: Duration::from_millis(20),
        };
        for n in 0..120 {
            println!("crash {n}");
            let disk = SimDisk::seeded(&world, n, slow);
            let node = world.child("node");
            let progress = Arc::new(Mutex::new(Progress::default()));
            let (on, by) = (disk.clone(), progress.clone());
            drop(node.tasks().spawn_raw(async move {
                if let Ok(mut store) = open_with_journal(&on, n % 4).await {
                    perform(&mut store, &by).await;
                }
            }));
            world.sleep(Duration::from_micros(n * 2_900)).await;
            disk.crash([Loss::Torn, Loss::Unsynced, Loss::Nothing][n as usize % 3]);
            node.tasks().kill();
            node.tasks().join().await;
            let mut store = open_with_journal(&disk, n % 4).await.unwrap();
            check(&look(&store).await, *progress.lock().unwrap());
            check_usable(&mut store, &disk, n % 4).await;
        }
    });
}
