//! A full disk: interrupted changes are repaired, pending writes continue in order once there is
//! space, and nothing is reported as durable before.

use super::crash::{Model, Progress, SCRIPT, check, check_usable, look, perform};
use super::*;
use beam_disk::sim::{Loss, SimDisk, SimDiskOptions};
use std::sync::Mutex;
use std::time::Duration;

const MOMENT: Duration = Duration::from_secs(3);

/// Runs in virtual time, so that waiting takes none.
fn run_paused<T>(test: impl Future<Output = T>) -> T {
    run(async {
        tokio::time::pause();
        test.await
    })
}

async fn with_reserve(disk: &SimDisk, reserve_bytes: u64) -> LogStore {
    let options = StoreOptions { reserve_bytes, segment_bytes: 1 << 20, ..options() };
    LogStore::open(&Env::current(), Arc::new(disk.clone()), options).await.unwrap()
}

/// Prevents a node from stopping because its disk is full, and a vote from becoming durable before
/// earlier entries.
#[test]
fn pending_writes_continue_in_order_once_there_is_space() {
    run_paused(async {
        let disk = disk();
        let mut store = with_reserve(&disk, 64 << 10).await;
        append(&mut store, (0..50).map(|i| data(1, i))).await.unwrap();
        assert!(!store.is_full());
        // Less than a quarter of the reserve is left.
        let full = || disk.set_capacity(Some(disk.used() + (15 << 10)));
        full();
        Env::current().sleep(MOMENT).await;
        assert!(store.is_full());
        let mut flushed = append_only(&mut store, (50..60).map(|i| data(1, i))).await.unwrap();
        Env::current().sleep(MOMENT).await;
        assert!(flushed.try_recv().is_err(), "nothing is reported before it is durable");
        // Reads continue, from disk and from memory.
        assert_eq!(indexes(&all(&store).await), Vec::from_iter(0..60));
        assert_eq!(store.state().flushed, Some(49));
        // openraft waits for a vote. It takes the last reserve, for itself and for the entries
        // before it.
        store.save_vote(&vote(2)).await.unwrap();
        flushed.await.unwrap().unwrap();
        full();
        let mut later = append_only(&mut store, (60..70).map(|i| data(2, i))).await.unwrap();
        Env::current().sleep(MOMENT).await;
        assert!(later.try_recv().is_err());
        disk.set_capacity(None);
        later.await.unwrap().unwrap();
        assert!(!store.is_full());
        disk.crash(Loss::Unsynced);
        let store = with_reserve(&disk, 64 << 10).await;
        assert_eq!(indexes(&all(&store).await), Vec::from_iter(0..70));
        assert_eq!(store.vote(), Some(vote(2)));
    });
}

/// Prevents a truncation from waiting for the space that it frees.
#[test]
fn a_truncation_frees_space_while_writes_wait() {
    run_paused(async {
        let disk = disk();
        let options = StoreOptions { reserve_bytes: 256 << 10, ..options() };
        let mut store =
            LogStore::open(&Env::current(), Arc::new(disk.clone()), options).await.unwrap();
        append(&mut store, (0..40).map(|i| data(1, i))).await.unwrap();
        disk.set_capacity(Some(disk.used() + (60 << 10)));
        Env::current().sleep(MOMENT).await;
        let mut flushed = append_only(&mut store, (40..50).map(|i| data(1, i))).await.unwrap();
        Env::current().sleep(MOMENT).await;
        assert!(flushed.try_recv().is_err());
        store.purge(id(1, 30)).await.unwrap();
        flushed.await.unwrap().unwrap();
        assert_eq!(indexes(&all(&store).await), Vec::from_iter(31..50));
    });
}

/// Prevents a full disk from blocking the end of the process, and false reports of durability.
#[test]
fn a_log_closes_while_its_disk_is_full() {
    run_paused(async {
        let disk = disk();
        let mut store = with_reserve(&disk, 64 << 10).await;
        append(&mut store, (0..50).map(|i| data(1, i))).await.unwrap();
        disk.set_capacity(Some(disk.used()));
        let flushed = append_only(&mut store, (50..60).map(|i| data(1, i))).await.unwrap();
        assert_eq!(store.close().await.unwrap_err().kind(), io::ErrorKind::StorageFull);
        let error = flushed.await.unwrap().unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::StorageFull);
        assert!(append_only(&mut store, [data(1, 60)]).await.is_err());
        disk.set_capacity(None);
        assert_eq!(indexes(&all(&with_reserve(&disk, 0).await).await), Vec::from_iter(0..50));
    });
}

/// Prevents unlimited use of memory while the disk is full or slow.
#[test]
fn pending_writes_are_limited() {
    run_paused(async {
        let has_room = async |store: &LogStore| {
            Env::current().timeout(MOMENT, store.wait_for_room(1 << 20)).await.is_ok()
        };
        let disk = disk();
        let mut store = with_reserve(&disk, 64 << 10).await;
        append(&mut store, [data(1, 0)]).await.unwrap();
        assert!(has_room(&store).await);
        disk.set_capacity(Some(disk.used()));
        Env::current().sleep(MOMENT).await;
        assert!(!has_room(&store).await);

        let slow = SimDiskOptions { sync: MOMENT * 100, ..SimDiskOptions::default() };
        let mut store = with_reserve(&SimDisk::new(&Env::current(), slow), 0).await;
        let mut next = 0;
        while has_room(&store).await {
            let mut entry = data(1, next);
            if let EntryPayload::Normal(LogCommand::Data { body, .. }) = &mut entry.payload {
                *body = vec![7; 1 << 20].into();
            }
            drop(append_only(&mut store, [entry]).await.unwrap());
            next += 1;
            assert!(next < 100, "appends are not limited");
        }
        assert!(next > 32, "only {next} were accepted");
        assert!(store.is_behind() && store.hangs(), "a leader would propose no more");
    });
}

/// Prevents a failed write, at any operation of any step, from leaving a change incomplete, made
/// twice, or lost; also after a later crash. Another program fills the disk, so the log can't
/// foresee it.
#[test]
fn all_changes_are_made_although_the_disk_is_full_at_any_operation() {
    run_paused(async {
        // The number of operations differs with the size of the journal.
        let (mut n, mut enough) = (1, 0);
        while enough < 4 {
            let mut wanted = Model::default();
            SCRIPT.iter().for_each(|step| wanted.step(*step));
            // Sometimes for so long that the repair fails, too.
            let times = [1, 2, 3, 7, 20][n as usize % 5];
            println!("full before operation {n}, {times} times");
            let disk = SimDisk::seeded(&Env::current(), n, SimDiskOptions::default());
            let mut store = open_with_journal(&disk, n % 4).await.unwrap();
            let begun = disk.operations();
            disk.full_before(n, times);
            let progress = Mutex::default();
            perform(&mut store, &progress).await;
            assert_eq!(progress.into_inner().unwrap().acknowledged, SCRIPT.len());
            assert_eq!(look(&store).await, wanted);
            enough = if disk.operations() - begun < n { enough + 1 } else { 0 };
            disk.crash([Loss::Torn, Loss::Unsynced, Loss::Nothing][n as usize % 3]);
            let mut store = open_with_journal(&disk, n % 4).await.unwrap();
            assert_eq!(look(&store).await, wanted);
            check_usable(&mut store, &disk, n % 4).await;
            n += 1;
        }
        assert!(n > 200, "the script has only {n} operations");
    });
}

/// Prevents the loss of acknowledged changes in a crash during a repair.
#[test]
fn a_crash_after_a_full_disk_loses_nothing_acknowledged() {
    run_paused(async {
        for n in 1..250 {
            let disk = SimDisk::seeded(&Env::current(), n, SimDiskOptions::default());
            let mut store = open_with_journal(&disk, n % 4).await.unwrap();
            disk.full_before(n, 3 + n % 5);
            disk.crash_before(n + 1 + n * 7 % 19);
            let progress: Mutex<Progress> = Mutex::default();
            perform(&mut store, &progress).await;
            disk.crash([Loss::Torn, Loss::Unsynced, Loss::Nothing][n as usize % 3]);
            let mut store = open_with_journal(&disk, n % 4).await.unwrap();
            check(&look(&store).await, progress.into_inner().unwrap());
            check_usable(&mut store, &disk, n % 4).await;
        }
    });
}
