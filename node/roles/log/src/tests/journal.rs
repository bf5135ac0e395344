//! What a start may believe of the files that it finds.

use super::*;
use crate::storage::format::record::encode_records;
use beam_disk::sim::{Loss, SimDiskOptions};

/// The entries and the vote that a node would acknowledge without writing anything.
async fn believed(disk: &SimDisk, journal_blocks: u64) -> (Vec<u64>, Option<Vote>) {
    let store = open_with_journal(disk, journal_blocks).await.unwrap();
    let believed = (indexes(&all(&store).await), store.vote());
    disk.crash(Loss::Unsynced);
    believed
}

/// Lets `fault` strike an append or a vote, restarts the process, and then cuts the power.
async fn check_after_restart(fault: impl Fn(&SimDisk)) {
    for (journal_blocks, votes) in [(8, false), (0, false), (8, true)] {
        let disk = SimDisk::new(&Env::current(), SimDiskOptions::default());
        let mut store = open_with_journal(&disk, journal_blocks).await.unwrap();
        append(&mut store, [data(1, 0)]).await.unwrap();
        fault(&disk);
        let result = if votes {
            store.save_vote(&vote(2)).await
        } else {
            append(&mut store, [data(1, 1)]).await
        };
        disk.crash(Loss::Nothing);
        disk.fail_syncs(false);
        let after_restart = believed(&disk, journal_blocks).await;
        let after_power_cut = believed(&disk, journal_blocks).await;
        assert_eq!(
            after_restart, after_power_cut,
            "journal of {journal_blocks} blocks, after {result:?}"
        );
    }
}

/// Prevents the acknowledgement of an entry that only the page cache has: the leader sends it
/// again, and the node finds it.
#[test]
fn what_a_killed_process_has_not_synced_is_durable_or_gone_after_a_start() {
    run(async {
        for n in 1..12 {
            check_after_restart(|disk| disk.crash_before(n)).await;
        }
    });
}

/// The same after a failed sync, which a second sync does not make up for.
#[test]
fn what_a_failed_sync_has_not_written_is_durable_or_gone_after_a_start() {
    run(check_after_restart(|disk| disk.fail_syncs(true)));
}

fn with_body(index: u64, bytes: Vec<u8>) -> Entry {
    let mut entry = data(1, index);
    if let EntryPayload::Normal(LogCommand::Data { body, .. }) = &mut entry.payload {
        *body = bytes.into();
    }
    entry
}

/// An entry whose body has `record` where the second block of its own record begins.
fn hiding(index: u64, record: &[u8]) -> Entry {
    let (mut body, mut encoded) = (vec![0xee; 3 * BLOCK_BYTES], Vec::new());
    encode_records(&[with_body(index, body.clone())], [0; 8], 0, &mut encoded);
    let begins = encoded.windows(16).position(|bytes| bytes == [0xee; 16]).unwrap();
    body[BLOCK_BYTES - begins..][..record.len()].copy_from_slice(record);
    with_body(index, body)
}

/// Prevents a writer from stopping all log nodes at their next start.
#[test]
fn no_body_passes_for_a_record() {
    run(async {
        let mut record = Vec::new();
        encode_records(&[data(1, 1000)], [0; 8], 50, &mut record);
        // The large entry goes to a segment, and the journal then begins again at its first block.
        let entries = [
            data(1, 0),
            hiding(1, &record),
            with_body(2, vec![7; 40 << 10]),
            data(1, 3),
            data(1, 4),
        ];
        let disk = SimDisk::new(&Env::current(), SimDiskOptions::default());
        let mut store = open_with_journal(&disk, 64).await.unwrap();
        for (count, entry) in (1..).zip(entries.clone()) {
            append(&mut store, [entry]).await.unwrap();
            let after_crash = open_with_journal(&disk.copy(), 64).await.unwrap();
            assert_eq!(all(&after_crash).await, entries[..count]);
        }
    });
}
