//! The log of a node that has lost data is archived, and the node becomes a new member.

use super::*;
use crate::recovery::rebuild::rebuild;
use crate::storage::files::metadata::METADATA;
use crate::storage::rejoin_marker;
use crate::storage::rejoin_marker::{FormerIdentity, RejoinMarker};
use beam_disk::sim::{Loss, SimDisk, SimDiskOptions};

async fn disk() -> (SimDisk, u64) {
    let disk = SimDisk::new(&Env::current(), SimDiskOptions::default());
    let mut store = open(&disk).await.unwrap();
    for index in 0..10 {
        append(&mut store, [data(1, index)]).await.unwrap();
    }
    store.save_vote(&vote(3)).await.unwrap();
    let id = store.raft_id();
    store.close().await.unwrap();
    (disk, id)
}

fn is_archived(name: &str) -> bool {
    name.starts_with("aside-")
}

/// Prevents a node that has lost votes from voting again under its old Raft id.
#[test]
fn a_rebuilt_node_is_empty_and_has_a_new_id() {
    run(async {
        let (disk, raft_id) = disk().await;
        let before = disk.list().unwrap();
        let rebuilt = rebuild(&disk, false).unwrap();
        let old = FormerIdentity { raft_id: Some(raft_id), cluster: Some("test".parse().unwrap()) };
        assert_eq!(rebuilt.former, old);
        assert_eq!(
            rebuilt.archived,
            before.iter().map(|name| format!("aside-rebuilt-1-{name}")).collect::<Vec<_>>()
        );
        assert_eq!(rejoin_marker::read(&disk).unwrap(), Some(RejoinMarker::Rejoin(old.clone())));
        // Repeating it changes nothing.
        assert_eq!(rebuild(&disk, false).unwrap().former, old);
        disk.crash(Loss::Unsynced);
        let store = open(&disk).await.unwrap();
        assert_ne!(store.raft_id(), raft_id);
        assert!(store.is_pristine());
        store.close().await.unwrap();
        // The new log may be damaged, too.
        let rebuilt = rebuild(&disk, true).unwrap();
        assert_eq!((rebuilt.former.raft_id, rebuilt.archived.len()), (Some(store.raft_id()), 0));
        assert!(disk.list().unwrap().iter().all(|name| is_archived(name) || name == "renewal"));
    });
}

/// Prevents damage from blocking the rebuild.
#[test]
fn a_node_is_rebuilt_whatever_is_damaged() {
    run(async {
        for at in [0, 100, 5000, 9000] {
            let (disk, _) = disk().await;
            disk.corrupt(METADATA, at).unwrap();
            rebuild(&disk, false).unwrap();
            assert!(open(&disk).await.unwrap().is_pristine());
        }
        let (disk, _) = disk().await;
        disk.remove(METADATA).unwrap();
        assert!(matches!(open(&disk).await, Err(StoreError::NoMetadata { .. })));
        assert_eq!(rebuild(&disk, true).unwrap().former, FormerIdentity::default());
        assert!(open(&disk).await.unwrap().is_pristine());
        let empty = SimDisk::new(&Env::current(), SimDiskOptions::default());
        assert!(matches!(rebuild(&empty, false), Err(StoreError::NoLog)));
    });
}

/// Prevents a crash after which a part of the old files counts as a log, or the node no longer
/// knows that it has to rejoin.
#[test]
fn a_crash_during_a_rebuild_leaves_the_old_log_or_none() {
    run(async {
        for loss in [Loss::Unsynced, Loss::Torn, Loss::Nothing] {
            let mut n = 1;
            loop {
                let (disk, raft_id) = disk().await;
                disk.crash_before(n);
                let done = rebuild(&disk, n % 2 == 0).is_ok();
                if disk.is_on() {
                    assert!(done);
                    break;
                }
                disk.crash(loss);
                match open(&disk).await {
                    Ok(store) if store.raft_id() == raft_id => {
                        assert_eq!(all(&store).await.len(), 10)
                    }
                    Ok(store) => {
                        assert!(store.is_pristine());
                        assert!(matches!(
                            rejoin_marker::read(&disk).unwrap(),
                            Some(RejoinMarker::Rejoin(_))
                        ));
                    }
                    Err(StoreError::RebuildInterrupted) => {
                        rebuild(&disk, false).unwrap();
                        assert!(open(&disk).await.unwrap().is_pristine());
                        assert_eq!(
                            rejoin_marker::read(&disk).unwrap(),
                            Some(RejoinMarker::Rejoin(FormerIdentity {
                                raft_id: Some(raft_id),
                                cluster: Some("test".parse().unwrap())
                            }))
                        );
                    }
                    Err(e) => panic!("operation {n}, {loss:?}: {e}"),
                }
                n += 1;
            }
            assert!(n > 10);
        }
    });
}
