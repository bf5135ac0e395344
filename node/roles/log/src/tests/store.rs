//! The log store: appending, reading, removing, and opening logs of any state.

use super::*;
use crate::storage::files::metadata::{FORMAT_WITHOUT_JOURNAL, METADATA, METADATA_FORMAT};
use crate::storage::files::segment_rows::{RUNS, SINGLES};
use crate::storage::format::entry::tests::encode_single;
use crate::storage::format::run::decode_run;
use crate::storage::verify::verify;
use beam_disk::Directory;
use beam_disk::sim::{Loss, SimDisk, SimDiskOptions};
use beam_wire::message::log::Entry as EntryContent;
use openraft::storage::RaftLogReader;
use redb::{Builder, ReadableDatabase, ReadableTable, ReadableTableMetadata, TableDefinition};

fn segments(disk: &SimDisk) -> Vec<String> {
    disk.list().unwrap().into_iter().filter(|name| name.starts_with("segment-")).collect()
}

async fn filled(disk: &SimDisk, count: u64) -> LogStore {
    let mut store = open(disk).await.unwrap();
    for index in 0..count {
        append(&mut store, [data(1, index)]).await.unwrap();
    }
    store
}

/// Prevents one sync for each entry.
#[test]
fn pending_entries_are_flushed_together() {
    run(async {
        let slow =
            SimDiskOptions { sync: std::time::Duration::from_millis(5), ..Default::default() };
        let disk = SimDisk::new(&Env::current(), slow);
        let roomy = StoreOptions { segment_bytes: 1 << 20, ..options() };
        let mut store =
            LogStore::open(&Env::current(), Arc::new(disk.clone()), roomy).await.unwrap();
        append(&mut store, [data(1, 0)]).await.unwrap();
        let before = disk.syncs();
        let mut flushed = Vec::new();
        for index in 1..200 {
            flushed.push(append_only(&mut store, [data(1, index)]).await.unwrap());
        }
        for is_flushed in flushed {
            is_flushed.await.unwrap().unwrap();
        }
        assert!(disk.syncs() - before < 20, "{} syncs for 199 appends", disk.syncs() - before);
    });
}

/// Prevents a gap between the cache and the disk.
#[test]
fn entries_are_read_from_memory_and_disk_as_one_log() {
    run(async {
        let disk = disk();
        let store = filled(&disk, 40).await;
        assert!(segments(&disk).len() > 5);
        let everything = all(&store).await;
        assert_eq!(everything, (0..40).map(|i| data(1, i)).collect::<Vec<_>>());
        for from in 0..40 {
            let wanted: Vec<_> = (from..40.min(from + 7)).collect();
            assert_eq!(
                indexes(&store.clone().try_get_log_entries(from..from + 7).await.unwrap()),
                wanted
            );
            // Three of 228 bytes each fit.
            let bounded = store.read(from, 99, 700).await.unwrap();
            assert_eq!(
                bounded.iter().map(|(i, _)| *i).collect::<Vec<_>>(),
                Vec::from_iter(from..40.min(from + 3))
            );
            let (index, EntryContent::Data { origin, .. }) =
                &store.read(from, from, 0).await.unwrap()[0]
            else {
                panic!("entry {from} is data")
            };
            assert_eq!((*index, origin.sequence), (from, from));
        }
        assert_eq!(store.read(40, 99, 1000).await.unwrap(), []);
    });
}

/// Prevents starts that read the whole log, and reads that return damaged data.
#[test]
fn opening_reads_only_the_last_segment_and_reading_finds_damage() {
    run(async {
        let disk = disk();
        filled(&disk, 40).await.close().await.unwrap();
        let name = &segments(&disk)[1];
        let body = [&5u64.to_le_bytes()[..], &[1; 92]].concat();
        let at = disk
            .bytes(name)
            .unwrap()
            .windows(100)
            .position(|w| w == body)
            .expect("the second segment holds 5");
        disk.corrupt(name, at as u64 + 50).unwrap();
        let store = open(&disk).await.unwrap();
        let state = store.state();
        assert_eq!((state.first, state.last, state.flushed), (0, Some(id(1, 39)), Some(39)));
        assert_eq!(store.read(6, 39, usize::MAX).await.unwrap().len(), 34);
        let error = store.read(0, 39, usize::MAX).await.unwrap_err().to_string();
        assert!(error.contains(name.as_str()) && error.contains("entry 5"), "{error}");
    });
}

/// Prevents readers that block each other or the writer, or that see an incomplete change.
#[test]
fn many_readers_run_during_appends() {
    run(async {
        let disk = disk();
        let mut store = filled(&disk, 30).await;
        let mut readers = Vec::new();
        for from in 0..8 {
            let store = store.clone();
            let task = async move {
                let mut next = from;
                while next < 60 {
                    for (index, _) in store.read(next, 59, 500).await.unwrap() {
                        assert_eq!(index, next);
                        next += 1;
                    }
                    tokio::task::yield_now().await;
                }
            };
            readers.push(Env::current().tasks().spawn_raw(task));
        }
        for index in 30..60 {
            append(&mut store, [data(1, index)]).await.unwrap();
        }
        for reader in readers {
            reader.await.unwrap();
        }
    });
}

/// Prevents an old file, left by a crash or restored from a backup, from being taken for a new one.
#[test]
fn names_of_segments_are_never_reused() {
    run(async {
        let disk = disk();
        let mut store = filled(&disk, 12).await;
        let before = segments(&disk);
        store.truncate_after(Some(id(1, 2))).await.unwrap();
        let kept = segments(&disk);
        append(&mut store, (3..20).map(|i| data(2, i))).await.unwrap();
        store.purge(id(2, 19)).await.unwrap();
        assert_eq!(segments(&disk), [""; 0]);
        append(&mut store, [data(2, 20)]).await.unwrap();
        store.close().await.unwrap();
        let mut store = open(&disk).await.unwrap();
        append(&mut store, [data(2, 21)]).await.unwrap();
        let after = segments(&disk);
        assert!(kept.iter().all(|name| before.contains(name)));
        assert!(after.iter().all(|name| !before.contains(name)), "{before:?} {after:?}");
    });
}

/// Prevents a reader from waiting for a truncated entry, or from taking the next one for it.
#[test]
fn reading_a_truncated_entry_fails() {
    run(async {
        let disk = disk();
        let mut store = filled(&disk, 20).await;
        let bytes = store.state().bytes;
        store.purge(id(1, 9)).await.unwrap();
        let error = store.read(9, 15, 1000).await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::NotFound);
        assert_eq!(error.to_string(), "the log begins at 10, not at 9");
        assert_eq!(store.read(10, 10, 1000).await.unwrap()[0].0, 10);
        assert!(store.state().bytes < bytes);
        assert_eq!(store.log_id(9), None);
        assert_eq!(store.log_id(10), Some(id(1, 10)));
    });
}

/// Prevents a gap, which openraft would not notice: it checks only the last entry.
#[test]
fn an_append_that_would_leave_a_gap_is_refused() {
    run(async {
        let mut store = filled(&disk(), 3).await;
        let error = append_only(&mut store, [data(1, 4)]).await.unwrap_err().to_string();
        assert_eq!(error, "entry 4 would leave a gap at 3");
        append(&mut store, [data(1, 3)]).await.unwrap();
    });
}

/// Prevents acknowledgements by a disk that may have lost data. The node must stop.
#[test]
fn a_failing_sync_is_reported_and_ends_the_writer() {
    run(async {
        let disk = disk();
        let mut store = filled(&disk, 3).await;
        disk.fail_syncs(true);
        let flushed = append_only(&mut store, [data(1, 3)]).await.unwrap();
        assert!(flushed.await.unwrap().is_err());
        let ended = Env::current().tasks().ended().await;
        assert_eq!(ended.name, "log.writer");
        assert!(ended.why.contains("syncs fail"), "{}", ended.why);
        assert!(store.save_vote(&vote(1)).await.unwrap_err().to_string().contains("syncs fail"));
        assert!(append_only(&mut store, [data(1, 4)]).await.is_err());
    });
}

/// Prevents a log from opening without some of its entries.
#[test]
fn a_missing_segment_is_reported() {
    run(async {
        let disk = disk();
        filled(&disk, 20).await.close().await.unwrap();
        let name = segments(&disk)[2].clone();
        disk.remove(&name).unwrap();
        let error = open(&disk).await.err().unwrap().to_string();
        assert!(error.contains(&name), "{error}");
    });
}

/// Prevents a segment of another log, an older copy, or a truncated file from being taken for the
/// sealed one.
#[test]
fn a_sealed_segment_of_another_size_is_reported() {
    run(async {
        for change in [-1i64, 1, 4096] {
            let disk = disk();
            filled(&disk, 20).await.close().await.unwrap();
            let name = &segments(&disk)[2];
            let file = disk.open(name).unwrap();
            let bytes = file.len().unwrap();
            file.set_len(bytes.strict_add_signed(change)).unwrap();
            let error = open(&disk).await.err().unwrap().to_string();
            let wanted = format!(
                "{name}: it is {} bytes long, but was {bytes} bytes when",
                bytes.strict_add_signed(change)
            );
            assert!(error.starts_with(&wanted), "{error}");
        }
    });
}

/// Prevents starts that take longer the longer the log is.
#[test]
fn a_start_opens_the_last_segment_only() {
    run(async {
        let opened = async |count| {
            let disk = disk();
            filled(&disk, count).await.close().await.unwrap();
            let before = disk.opened();
            open(&disk).await.unwrap();
            (segments(&disk).len(), disk.opened() - before)
        };
        let ((few, opened_of_few), (many, opened_of_many)) = (opened(20).await, opened(200).await);
        assert!(many > few * 5);
        // The metadata file and the last segment.
        assert_eq!((opened_of_few, opened_of_many), (2, 2));
    });
}

/// Prevents starts that take longer the more leaders a log has had. Each file has at most three
/// entries.
#[test]
fn a_start_searches_leaders_in_the_last_segment_only() {
    run(async {
        let disk = disk();
        let mut store = open(&disk).await.unwrap();
        for index in 0..200 {
            append(&mut store, [data(1 + index / 4, index)]).await.unwrap();
        }
        store.close().await.unwrap();
        let start = async || {
            let before = disk.opened();
            let store = open(&disk).await.unwrap();
            let last = store.state().last.unwrap();
            assert_eq!(store.clone().get_key_log_ids(id(1, 0)..=last).await.unwrap().len(), 50);
            let opened = disk.opened() - before;
            check_leaders(&store, &all(&store).await).await;
            store.close().await.unwrap();
            opened
        };
        // The metadata file and the last segment.
        assert_eq!(start().await, 2);
        change_table(&disk, "leaders", |table| table.retain(|_, _| false).unwrap());
        assert!(start().await > 50, "an earlier version has not kept them");
        assert_eq!(start().await, 2, "they are searched once");
    });
}

/// Prevents that a node takes entries for those of another leader after an earlier version ran for
/// a while.
#[test]
fn leaders_are_searched_again_after_an_earlier_version_has_changed_the_log() {
    run(async {
        let disk = disk();
        filled(&disk, 20).await.close().await.unwrap();
        let mut kept = Vec::new();
        change_table(&disk, "leaders", |table| {
            kept.extend(
                table
                    .iter()
                    .unwrap()
                    .map(|row| row.unwrap())
                    .map(|(k, v)| (k.value().to_owned(), v.value().to_vec())),
            );
        });
        assert_eq!(kept.len(), 2);
        let mut store = open(&disk).await.unwrap();
        store.save_vote(&vote(2)).await.unwrap();
        store.truncate_after(Some(id(1, 4))).await.unwrap();
        append(&mut store, (5..20).map(|i| data(2, i))).await.unwrap();
        store.close().await.unwrap();
        // An earlier version leaves the table as it was.
        change_table(&disk, "leaders", |table| {
            for (key, value) in &kept {
                table.insert(key.as_str(), value.as_slice()).unwrap();
            }
        });
        let store = open(&disk).await.unwrap();
        check_leaders(&store, &all(&store).await).await;
    });
}

/// Prevents that a log of an earlier version can't be opened, or that every start opens all of its
/// segments.
#[test]
fn metadata_of_format_1_is_read_and_upgraded() {
    run(async {
        let disk = disk();
        filled(&disk, 20).await.close().await.unwrap();
        change_meta(&disk, |table| {
            table.insert("format", &1u32.to_le_bytes()[..]).unwrap();
            for key in ["course", "sealed", "checksum"] {
                table.remove(key).unwrap().unwrap();
            }
        });
        let mut store = open(&disk).await.unwrap();
        assert_eq!(indexes(&all(&store).await), Vec::from_iter(0..20));
        append(&mut store, [data(1, 20)]).await.unwrap();
        store.close().await.unwrap();
        let before = disk.opened();
        open(&disk).await.unwrap();
        assert_eq!(disk.opened() - before, 2);
    });
}

/// Converts a log to the format of earlier versions: one row for each entry, and metadata of
/// format 1. (Format 2 has the sizes of sealed segments, which the conversion changes.)
fn downgrade(disk: &SimDisk) {
    for name in segments(disk) {
        let db = Builder::new().create_with_backend(disk.open(&name).unwrap()).unwrap();
        let write = db.begin_write().unwrap();
        {
            let runs = write.open_table(RUNS).unwrap();
            let mut singles = write.open_table(SINGLES).unwrap();
            for row in runs.iter().unwrap() {
                let (key, value) = row.unwrap();
                for entry in decode_run(key.value().0, &value.value().to_vec().into()).unwrap() {
                    singles.insert(entry.log_id.index, &encode_single(&entry)[..]).unwrap();
                }
            }
        }
        write.delete_table(RUNS).unwrap();
        write.commit().unwrap();
        db.close().unwrap();
    }
    change_meta(disk, |table| {
        table.insert("format", &1u32.to_le_bytes()[..]).unwrap();
        for key in ["course", "sealed", "checksum"] {
            table.remove(key).unwrap().unwrap();
        }
    });
}

/// Prevents that the log of an earlier version can't be read or changed, at any of its entries.
#[test]
fn the_log_of_an_earlier_version_is_read_appended_to_and_truncated() {
    run(async {
        for last_kept in [21, 19, 18, 17, 10] {
            let disk = disk();
            let roomy = StoreOptions { segment_bytes: 2000, ..options() };
            let reopen = async || {
                LogStore::open(&Env::current(), Arc::new(disk.clone()), roomy.clone())
                    .await
                    .unwrap()
            };
            let mut store = reopen().await;
            append(&mut store, (0..20).map(|i| data(1, i))).await.unwrap();
            store.close().await.unwrap();
            downgrade(&disk);
            let mut store = reopen().await;
            assert_eq!(all(&store).await, Vec::from_iter((0..20).map(|i| data(1, i))));
            append(&mut store, (20..25).map(|i| data(1, i))).await.unwrap();
            store.truncate_after(Some(id(1, last_kept))).await.unwrap();
            let wanted: Vec<Entry> =
                (0..=last_kept).map(|i| data(1, i)).chain([data(2, last_kept + 1)]).collect();
            append(&mut store, [data(2, last_kept + 1)]).await.unwrap();
            store.close().await.unwrap();
            let store = reopen().await;
            assert_eq!(all(&store).await, wanted);
            store.close().await.unwrap();
            let verified = verify(Arc::new(disk.clone()), |_| ()).unwrap();
            assert_eq!((verified.entries, verified.damages), (last_kept + 2, vec![]));
        }
    });
}

/// Prevents an earlier version from opening a log whose new entries it can't find.
#[test]
fn an_earlier_version_refuses_a_log_with_new_entries() {
    run(async {
        let disk = disk();
        filled(&disk, 2).await.close().await.unwrap();
        downgrade(&disk);
        let mut n = 1;
        loop {
            let disk = disk.copy();
            disk.crash_before(n);
            if let Ok(mut store) = open(&disk).await
                && append(&mut store, [data(1, 2)]).await.is_ok()
            {
                // Only durable changes count.
                let disk = disk.copy();
                assert!(has_runs(&disk) && has_format(&disk, FORMAT_WITHOUT_JOURNAL));
                break;
            }
            disk.crash([Loss::Torn, Loss::Unsynced, Loss::Nothing][n as usize % 3]);
            assert!(
                !has_runs(&disk) || has_format(&disk, FORMAT_WITHOUT_JOURNAL),
                "power failed before operation {n}"
            );
            n += 1;
        }
        assert!(n > 5, "only {n} operations");
    });
}

/// Prevents a node from being unable to go back to 0.3.0 after a clean stop.
#[test]
fn only_a_log_whose_journal_is_in_use_has_the_newest_format() {
    run(async {
        let disk = disk();
        let mut store = open_with_journal(&disk, 8).await.unwrap();
        append(&mut store, [data(1, 0)]).await.unwrap();
        assert!(has_format(&disk.copy(), METADATA_FORMAT));
        store.close().await.unwrap();
        assert!(has_format(&disk, FORMAT_WITHOUT_JOURNAL));
        assert_eq!(all(&open(&disk).await.unwrap()).await, [data(1, 0)]);
    });
}

fn has_runs(disk: &SimDisk) -> bool {
    segments(disk).iter().any(|name| {
        let db = Builder::new().create_with_backend(disk.open(name).unwrap()).unwrap();
        db.begin_read().unwrap().open_table(RUNS).is_ok_and(|runs| !runs.is_empty().unwrap())
    })
}

fn has_format(disk: &SimDisk, format: u32) -> bool {
    let db = Builder::new().create_with_backend(disk.open(METADATA).unwrap()).unwrap();
    let table =
        db.begin_read().unwrap().open_table(TableDefinition::<&str, &[u8]>::new("meta")).unwrap();
    table.get("format").unwrap().is_some_and(|found| found.value() == format.to_le_bytes())
}

/// Prevents the use of a damaged vote or list of segments.
#[test]
fn damaged_metadata_is_refused() {
    run(async {
        let disk = disk();
        filled(&disk, 20).await.close().await.unwrap();
        change_meta(&disk, |table| {
            table.insert("vote", &[1, 9, 7, 1][..]).unwrap();
        });
        let error = open(&disk).await.err().unwrap().to_string();
        assert!(error.starts_with("meta: checksum mismatch"), "{error}");
    });
}

fn change_meta(disk: &SimDisk, change: impl FnOnce(&mut redb::Table<'_, &str, &[u8]>)) {
    change_table(disk, "meta", change);
}

fn change_table(
    disk: &SimDisk,
    table: &str,
    change: impl FnOnce(&mut redb::Table<'_, &str, &[u8]>),
) {
    let db = Builder::new().create_with_backend(disk.open(METADATA).unwrap()).unwrap();
    let write = db.begin_write().unwrap();
    change(&mut write.open_table(TableDefinition::<&str, &[u8]>::new(table)).unwrap());
    write.commit().unwrap();
}

/// Prevents a node that has lost its vote from starting as a new one.
#[test]
fn segments_without_the_metadata_file_are_refused() {
    run(async {
        let disk = disk();
        let mut store = open_with_journal(&disk, 2).await.unwrap();
        append(&mut store, (0..3).map(|i| data(1, i))).await.unwrap();
        store.close().await.unwrap();
        disk.remove(METADATA).unwrap();
        for left in disk.list().unwrap() {
            let error = open(&disk).await.err().unwrap();
            assert!(matches!(error, StoreError::NoMetadata { .. }), "{error}");
            disk.remove(&left).unwrap();
        }
    });
}

/// Prevents the unnoticed loss of acknowledged entries by a disk that doesn't sync.
#[test]
fn a_log_that_ends_before_what_was_committed_is_refused() {
    run(async {
        let disk = disk();
        let mut store = filled(&disk, 20).await;
        store.save_committed(Some(id(1, 19))).await.unwrap();
        store.close().await.unwrap();
        let name = segments(&disk).pop().unwrap();
        let db = Builder::new().create_with_backend(disk.open(&name).unwrap()).unwrap();
        let write = db.begin_write().unwrap();
        write.open_table(RUNS).unwrap().remove((19, 0)).unwrap();
        write.commit().unwrap();
        drop(db);
        let error = open(&disk).await.err().unwrap().to_string();
        assert!(error.contains("entry 19 is committed, but the log ends at 18"), "{error}");
    });
}

/// Prevents misreading the format of a newer version.
#[test]
fn metadata_of_an_unknown_format_is_refused() {
    run(async {
        let disk = disk();
        filled(&disk, 1).await.close().await.unwrap();
        change_meta(&disk, |table| {
            table.insert("format", &6u32.to_le_bytes()[..]).unwrap();
        });
        let error = open(&disk).await.err().unwrap().to_string();
        let wanted = "meta has format 6, but this version of Beam reads up to 5: start the \
                      version that wrote it";
        assert_eq!(error, wanted);
    });
}

/// Prevents the use of a directory of another cluster.
#[test]
fn a_log_of_another_cluster_is_refused() {
    run(async {
        let disk = disk();
        filled(&disk, 1).await.close().await.unwrap();
        let other = StoreOptions::new("other".parse().unwrap());
        let error =
            LogStore::open(&Env::current(), Arc::new(disk), other).await.err().unwrap().to_string();
        assert_eq!(error, "this log belongs to the cluster test, not to other");
    });
}

/// Prevents two processes from writing to one log.
#[test]
fn a_directory_is_locked() {
    run(async {
        let dir = tempfile::tempdir().unwrap();
        let store = {
            let disk = Directory::open(dir.path()).unwrap();
            LogStore::open(&Env::current(), Arc::new(disk), options()).await.unwrap()
        };
        let error = Directory::open(dir.path()).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::ResourceBusy);
        assert!(
            error.to_string().ends_with("is in use by another process: one log node per directory"),
            "{error}"
        );
        store.close().await.unwrap();
        drop(store);
        // The writer's task unlocks the directory some time later.
        let disk = loop {
            match Directory::open(dir.path()) {
                Ok(disk) => break disk,
                Err(_) => tokio::task::yield_now().await,
            }
        };
        LogStore::open(&Env::current(), Arc::new(disk), options()).await.unwrap();
    });
}

/// Prevents differences between a real directory and the simulated one.
#[test]
fn a_log_in_a_real_directory_is_durable() {
    run(async {
        let dir = tempfile::tempdir().unwrap();
        let disk = Arc::new(Directory::open(dir.path()).unwrap());
        let mut store = LogStore::open(&Env::current(), disk.clone(), options()).await.unwrap();
        append(&mut store, (0..30).map(|i| data(1, i))).await.unwrap();
        store.save_vote(&vote(3)).await.unwrap();
        store.set_epoch(beam_wire::Epoch(1)).await.unwrap();
        store.truncate_after(Some(id(1, 24))).await.unwrap();
        store.purge(id(1, 7)).await.unwrap();
        store.save_committed(Some(id(1, 20))).await.unwrap();
        let raft_id = store.raft_id();
        assert!(!store.is_pristine());
        store.close().await.unwrap();
        let mut store = LogStore::open(&Env::current(), disk, options()).await.unwrap();
        assert_eq!(
            (store.raft_id(), store.vote(), store.epoch()),
            (raft_id, Some(vote(3)), Some(beam_wire::Epoch(1)))
        );
        assert_eq!(store.read_committed().await.unwrap(), Some(id(1, 20)));
        assert_eq!(indexes(&all(&store).await), Vec::from_iter(8..25));
        append(&mut store, [data(3, 25)]).await.unwrap();
    });
}

/// Prevents a stream from needing the whole log in memory, when a start has much to apply.
#[test]
fn a_stream_returns_all_entries() {
    use futures::TryStreamExt;
    run(async {
        let mut store = filled(&disk(), 25).await;
        let streamed: Vec<Entry> = store.entries_stream(3..24).await.try_collect().await.unwrap();
        assert_eq!(indexes(&streamed), Vec::from_iter(3..24));
    });
}
