//! Orders of a recovery plan, carried out at the start of a node while power fails at every
//! operation of the disk.

use super::*;
use crate::recovery::pending_order;
use crate::recovery::pending_order::{ArchiveLog, BeginEpoch, FoundLog, PendingOrder};
use crate::recovery::rebuild::rebuild;
use crate::recovery::startup::{Outcome, WhyIgnored, carry_out_pending};
use crate::storage::files::segment::is_segment_name;
use crate::storage::lineage_file;
use beam_disk::sim::{Loss, SimDisk, SimDiskOptions};
use beam_wire::ids::{Epoch, LogIndex, Version};
use beam_wire::message::log::{Base, Lineage, LogEnd, LogIdentity};
use openraft::storage::RaftLogStorage;

const NEW_ID: u64 = 77;
const NEW_EPOCH: Epoch = Epoch(1234);

fn start(disk: &SimDisk) -> Result<Option<Outcome>, StoreError> {
    carry_out_pending(Arc::new(disk.clone()), &options(), &node("log-va"), |epoch, kept| {
        format!("begin {epoch} {kept}").into()
    })
}

/// A log of several segments. Some entries are known to be committed.
async fn log(disk: &SimDisk) -> LogEnd {
    let mut store = open(disk).await.unwrap();
    store.set_epoch(Epoch(1)).await.unwrap();
    store.save_vote(&vote(3)).await.unwrap();
    append(&mut store, [members(1, 0, &[7, 8, 9])]).await.unwrap();
    append(&mut store, (1..10).map(|i| data(3, i))).await.unwrap();
    store.save_committed(Some(id(3, 4))).await.unwrap();
    store.close().await.unwrap();
    LogEnd {
        raft_id: store.raft_id(),
        epoch: Some(Epoch(1)),
        term: Some(3),
        last: Some(LogIndex(9)),
    }
}

async fn check_new_epoch(disk: &SimDisk) {
    let store = open(disk).await.unwrap();
    let entries = all(&store).await;
    assert_eq!(indexes(&entries), (0..=11).collect::<Vec<_>>());
    assert_eq!(
        entries[1..10],
        (1..10).map(|i| data(3, i)).collect::<Vec<_>>(),
        "old entries are unchanged"
    );
    let EntryPayload::Normal(LogCommand::Begin { epoch, kept, body, .. }) = &entries[10].payload
    else {
        panic!()
    };
    assert_eq!((*epoch, *kept, &body[..]), (NEW_EPOCH, LogIndex(4), &b"begin 1234 9"[..]));
    let EntryPayload::Membership(alone) = &entries[11].payload else { panic!() };
    assert_eq!(alone.voter_ids().collect::<Vec<_>>(), [NEW_ID]);
    assert_eq!((store.raft_id(), store.epoch()), (NEW_ID, Some(NEW_EPOCH)));
    assert_eq!(
        store.state().committed.map(|id| id.index),
        Some(11),
        "the new entries count as committed"
    );
    assert!(store.vote().unwrap().leader_id.term > 3 && entries[11].log_id.leader_id.term > 3);
    let began = store.machine().course.epochs.last().map(|began| (began.epoch, began.kept));
    assert_eq!(
        began,
        Some((NEW_EPOCH, LogIndex(4))),
        "the old epoch may have committed other entries after 4"
    );
    store.close().await.unwrap();
}

/// Runs a story on a new disk with a crash before operation 1, 2, 3 and so on, until it returns
/// that it was done before its crash. Returns the number of crashes.
fn until_done(story: impl AsyncFn(SimDisk, u64) -> bool) -> usize {
    let is_done = |n| {
        run(async {
            story(SimDisk::seeded(&Env::current(), n, SimDiskOptions::default()), n).await
        })
    };
    (1..).take_while(|n| !is_done(*n)).count()
}

#[test]
fn an_epoch_begins_although_power_fails_at_any_operation() {
    let crashes = until_done(async |disk, n| {
        let seen = log(&disk).await;
        let order = BeginEpoch { token: 5, seen, epoch: NEW_EPOCH, raft_id: NEW_ID };
        pending_order::write(&disk, &PendingOrder::ContinueLog(order, LogIndex(4))).unwrap();
        disk.crash_before(n);
        let first = start(&disk);
        let done = first.is_ok();
        disk.crash(if n % 2 == 0 { Loss::Torn } else { Loss::Unsynced });
        match start(&disk).unwrap() {
            Some(Outcome::EpochBegan { epoch, kept }) => {
                assert_eq!((epoch, kept), (NEW_EPOCH, LogIndex(9)))
            }
            None => {}
            other => panic!("crash {n}: {other:?}"),
        }
        check_new_epoch(&disk).await;
        assert_eq!(start(&disk).unwrap(), None, "the order is carried out once");
        done
    });
    assert!(crashes > 20, "{crashes}");
}

#[test]
fn a_log_is_archived_although_power_fails_at_any_operation() {
    let crashes = until_done(async |disk, n| {
        let seen = log(&disk).await;
        let before: Vec<_> = disk.list().unwrap();
        let order = ArchiveLog { token: 5, seen, epoch: NEW_EPOCH };
        pending_order::write(&disk, &PendingOrder::ArchiveLog(order)).unwrap();
        disk.crash_before(n);
        let done = start(&disk).is_ok();
        // Renames must be atomic here. In a torn crash this disk may lose both names.
        disk.crash(Loss::Unsynced);
        start(&disk).unwrap();
        let archived: Vec<_> =
            before.iter().map(|name| format!("aside-0000000000000005-{name}")).collect();
        assert_eq!(
            disk.list().unwrap(),
            archived,
            "crash {n}: all files exist under their new names"
        );
        let store = open(&disk).await.unwrap();
        assert!(store.is_pristine());
        store.close().await.unwrap();
        done
    });
    assert!(crashes > 5, "{crashes}");
}

#[test]
fn a_log_is_replaced_by_one_that_continues_the_views_although_power_fails_at_any_operation() {
    let base = Base {
        version: Version { epoch: Epoch(1), index: LogIndex(50) },
        epoch: NEW_EPOCH,
        format: 2,
    };
    let crashes = until_done(async |disk, n| {
        let begin =
            BeginEpoch { token: 5, seen: log(&disk).await, epoch: NEW_EPOCH, raft_id: NEW_ID };
        let segments: Vec<_> =
            disk.list().unwrap().into_iter().filter(|name| is_segment_name(name)).collect();
        let sizes: Vec<_> = segments.iter().map(|name| disk.len(name).unwrap()).collect();
        let order = FoundLog { begin, log: LogIdentity(3), base, epochs: Vec::new() };
        pending_order::write(&disk, &PendingOrder::ReplaceLog(order)).unwrap();
        disk.crash_before(n);
        let done = start(&disk).is_ok();
        disk.crash(Loss::Unsynced);
        start(&disk).unwrap();
        for (name, bytes) in segments.iter().zip(&sizes).take(segments.len() - 1) {
            assert_eq!(
                disk.len(&format!("aside-0000000000000005-{name}")).unwrap(),
                *bytes,
                "crash {n}"
            );
        }
        assert_eq!(
            lineage_file::read(&disk).unwrap(),
            Some(Lineage { log: LogIdentity(3), base: Some(base) })
        );
        let store = open(&disk).await.unwrap();
        assert_eq!(
            (store.raft_id(), store.epoch(), store.state().first),
            (NEW_ID, Some(NEW_EPOCH), 52)
        );
        assert_eq!(indexes(&all(&store).await), [52], "crash {n}");
        store.close().await.unwrap();
        done
    });
    assert!(crashes > 20, "{crashes}");
}

#[test]
fn a_rebuild_withdraws_an_order_that_was_interrupted() {
    run(async {
        let disk = SimDisk::seeded(&Env::current(), 1, SimDiskOptions::default());
        let base = Base {
            version: Version { epoch: Epoch(1), index: LogIndex(50) },
            epoch: NEW_EPOCH,
            format: 2,
        };
        let begin =
            BeginEpoch { token: 5, seen: log(&disk).await, epoch: NEW_EPOCH, raft_id: NEW_ID };
        let order = FoundLog { begin, log: LogIdentity(3), base, epochs: Vec::new() };
        pending_order::write(&disk, &PendingOrder::FoundLog(order)).unwrap();
        rebuild(&disk, false).unwrap();
        assert_eq!(start(&disk).unwrap(), None);
    });
}

#[test]
fn an_order_is_ignored_if_the_log_has_changed() {
    run(async {
        for order in [true, false] {
            let disk = SimDisk::seeded(&Env::current(), 1, SimDiskOptions::default());
            let seen = LogEnd { last: Some(LogIndex(8)), ..log(&disk).await };
            let order = match order {
                true => PendingOrder::BeginEpoch(BeginEpoch {
                    token: 5,
                    seen,
                    epoch: NEW_EPOCH,
                    raft_id: NEW_ID,
                }),
                false => PendingOrder::ArchiveLog(ArchiveLog { token: 5, seen, epoch: NEW_EPOCH }),
            };
            pending_order::write(&disk, &order).unwrap();
            let refused = start(&disk).unwrap();
            let Some(Outcome::Ignored(WhyIgnored::Changed { found, .. })) = refused else {
                panic!("{refused:?}")
            };
            assert_eq!(found.last, Some(LogIndex(9)));
            assert_eq!(start(&disk).unwrap(), None, "the order is removed");
            let store = open(&disk).await.unwrap();
            assert_eq!((store.epoch(), all(&store).await.len()), (Some(Epoch(1)), 10));
            store.close().await.unwrap();
        }
    });
}
