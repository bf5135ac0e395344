//! A log whose beginning moves past entries that it has not applied, or that were never committed.

use super::*;
use crate::storage::machine_state::MachineState;
use beam_disk::sim::{Loss, SimDiskOptions};

fn applied(upto: LogId) -> Arc<MachineState> {
    Arc::new(MachineState { applied: Some(upto), truncated: Some(upto), ..MachineState::default() })
}

/// A log with the committed entries 0 and 1, and entry 2 of a leader that was deposed. Its term is
/// later than that of the entry at which the others have truncated: the next leader has committed
/// what an earlier one had left.
async fn deposed(disk: &SimDisk) -> LogStore {
    let mut store = open_with_journal(disk, 8).await.unwrap();
    append(&mut store, [data(1, 0), data(1, 1), data(3, 2)]).await.unwrap();
    store.save_committed(Some(id(1, 1))).await.unwrap();
    store.set_machine(applied(id(2, 9))).unwrap();
    store.save().await.unwrap();
    store
}

/// Prevents an entry that was never committed from counting as committed, or from staying the end
/// of the log.
#[test]
fn a_snapshot_counts_as_committed_only_when_the_entries_before_it_are_gone() {
    run(async {
        for crashes in [false, true] {
            let disk = SimDisk::new(&Env::current(), SimDiskOptions::default());
            let mut store = deposed(&disk).await;
            assert_eq!(store.state().committed, Some(id(1, 1)));
            if crashes {
                disk.crash(Loss::Unsynced);
                store = open_with_journal(&disk, 8).await.unwrap();
            } else {
                store.purge(id(2, 9)).await.unwrap();
            }
            let state = store.state();
            assert_eq!(
                (state.first, state.last, state.committed),
                (10, Some(id(2, 9)), Some(id(2, 9)))
            );
            append(&mut store, [data(4, 10)]).await.unwrap();
            assert_eq!(all(&store).await, [data(4, 10)]);
        }
    });
}

/// Prevents a start that would have to apply entries which are gone: on a full disk, a truncation
/// overtakes waiting writes.
#[test]
fn a_truncation_on_a_full_disk_saves_that_its_entries_were_applied() {
    run(async {
        tokio::time::pause();
        let disk = SimDisk::new(&Env::current(), SimDiskOptions::default());
        let options = StoreOptions { reserve_bytes: 64 << 10, ..options() };
        let mut store =
            LogStore::open(&Env::current(), Arc::new(disk.boot()), options).await.unwrap();
        append(&mut store, (0..20).map(|i| data(1, i))).await.unwrap();
        // The disk stays full, whatever is removed.
        disk.set_capacity(Some(0));
        drop(append_only(&mut store, [data(1, 20)]).await.unwrap());
        store.set_machine(applied(id(1, 20))).unwrap();
        store.purge(id(1, 15)).await.unwrap();
        Env::current().sleep(std::time::Duration::from_secs(1)).await;
        disk.crash(Loss::Unsynced);
        disk.set_capacity(None);
        let store = open(&disk).await.unwrap();
        assert_eq!(
            (store.state().purged, store.machine().applied),
            (Some(id(1, 15)), Some(id(1, 15)))
        );
    });
}
