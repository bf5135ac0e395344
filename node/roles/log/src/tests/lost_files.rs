//! A log that has lost a file, or a part of one, does not open, and keeps its other files.

use super::*;
use crate::storage::files::journal::JOURNAL;
use crate::storage::files::metadata::{METADATA, MetadataFile};
use crate::storage::machine_state::MachineState;
use crate::storage::verify::verify;
use beam_disk::sim::Loss;

const BLOCKS: u64 = 8;

/// The disk of a process that was killed right after it had acknowledged ten entries. The last
/// three are only in the journal, and the metadata knows of none of them.
async fn killed() -> SimDisk {
    let disk = disk();
    let mut store = open_with_journal(&disk, BLOCKS).await.unwrap();
    for index in 0..7 {
        append(&mut store, [data(1, index)]).await.unwrap();
    }
    store.close().await.unwrap();
    let mut store = open_with_journal(&disk, BLOCKS).await.unwrap();
    for index in 7..10 {
        append(&mut store, [data(1, index)]).await.unwrap();
    }
    disk.crash(Loss::Nothing);
    disk
}

fn put(disk: &SimDisk, name: &str, bytes: Option<&[u8]>) {
    let Some(bytes) = bytes else { return disk.remove(name).unwrap() };
    let file = disk.create(name).unwrap();
    file.write(0, bytes).unwrap();
    file.sync_data().unwrap();
    disk.sync_dir().unwrap();
}

/// Checks that the log refuses a content of one file, and opens once the file is put back.
async fn check_refused(disk: &SimDisk, name: &str, spoiled: Option<&[u8]>, why: &str) {
    let intact = disk.bytes(name).unwrap();
    put(disk, name, spoiled);
    let files = disk.list().unwrap();
    let verified = verify(Arc::new(disk.clone()), |_| ()).unwrap();
    assert!(verified.damages.iter().any(|damage| damage.why.contains(why)), "{verified:?}");
    let error = open_with_journal(disk, BLOCKS).await.err().expect(why);
    assert!(error.is_damage() && error.to_string().contains(why), "{error}");
    assert_eq!(disk.list().unwrap(), files);

    put(disk, name, Some(&intact));
    let store = open_with_journal(disk, BLOCKS).await.unwrap();
    assert_eq!(indexes(&all(&store).await), Vec::from_iter(0..10));
}

#[test]
fn a_lost_journal_is_noticed_before_the_metadata_knows_of_its_entries() {
    run(async {
        let intact = killed().await.bytes(JOURNAL).unwrap();
        let zeros = vec![0; intact.len()];
        let mut last_flipped = intact.clone();
        last_flipped[2 * BLOCK_BYTES + 60] ^= 1;
        for (spoiled, why) in [
            (None, "the file is missing"),
            (Some(&[][..]), "it is 0 bytes long"),
            (Some(&intact[..BLOCK_BYTES]), "it is 4096 bytes long"),
            (Some(&zeros), "its first block is damaged"),
            (Some(&last_flipped), "entries 9 to 9 were written"),
        ] {
            check_refused(&killed().await, JOURNAL, spoiled, why).await;
        }
    });
}

/// The metadata of 0.3.0 does not name the journal.
#[test]
fn an_applied_entry_beyond_the_end_is_no_snapshot() {
    run(async {
        let disk = killed().await;
        let (mut file, mut metadata) = MetadataFile::open(&disk).unwrap();
        metadata.journal_blocks = 0;
        metadata.committed = Some(id(1, 9));
        metadata.machine =
            Arc::new(MachineState { applied: Some(id(1, 9)), ..MachineState::default() });
        file.save(&metadata).unwrap();
        file.close().unwrap();
        check_refused(&disk, JOURNAL, None, "entry 9 is committed, but the log ends at 6").await;
    });
}

#[test]
fn a_closed_log_needs_no_journal() {
    run(async {
        let disk = killed().await;
        open_with_journal(&disk, BLOCKS).await.unwrap().close().await.unwrap();
        disk.remove(JOURNAL).unwrap();
        assert_eq!(all(&open_with_journal(&disk, BLOCKS).await.unwrap()).await.len(), 10);
    });
}

#[test]
fn older_metadata_removes_no_segment() {
    run(async {
        for known in [1, 7] {
            let disk = disk();
            let mut store = open(&disk).await.unwrap();
            append(&mut store, (0..known).map(|index| data(1, index))).await.unwrap();
            let older = disk.bytes(METADATA).unwrap();
            append(&mut store, (known..10).map(|index| data(1, index))).await.unwrap();
            store.close().await.unwrap();
            check_refused(&disk, METADATA, Some(&older), "it is older than segment-").await;
        }
    });
}
