//! Damaged bytes anywhere in any file: the log is unchanged, or reports the damage. It never
//! returns other entries, fewer entries, or another vote, and nothing panics.

use super::*;
use crate::storage::files::journal::JOURNAL;
use crate::storage::files::metadata::METADATA;
use crate::storage::machine_state::MachineState;
use crate::storage::verify::verify;
use beam_disk::sim::{SimDisk, SimDiskOptions};
use openraft::storage::RaftLogReader;
use openraft::vote::leader_id_adv::LeaderId;

const ENTRIES: u64 = 14;

/// A log of several segments, closed or left open by a crash. If it has a journal, its last entries
/// are there.
async fn log(closed: bool, journal_blocks: u64) -> SimDisk {
    let disk = SimDisk::new(&Env::current(), SimDiskOptions::default());
    let mut store = open_with_journal(&disk, journal_blocks).await.unwrap();
    for index in 0..ENTRIES {
        append(&mut store, [data(1, index)]).await.unwrap();
    }
    store.save_committed(Some(id(1, ENTRIES - 1))).await.unwrap();
    store.save().await.unwrap();
    // In the last commit, which a crash could have torn.
    store.save_vote(&vote(3)).await.unwrap();
    if closed {
        store.close().await.unwrap();
    }
    disk.copy()
}

/// The log as a node reads it.
#[derive(Debug, PartialEq)]
enum Seen {
    Unchanged,
    Error(String),
    Other(String),
}

async fn look(disk: &SimDisk) -> Seen {
    let store = match open(disk).await {
        Ok(store) => store,
        Err(e) => return Seen::Error(e.to_string()),
    };
    let read = async {
        let mut entries = Vec::new();
        for index in 0..ENTRIES {
            entries.extend(store.entries(index, index, usize::MAX).await?);
        }
        io::Result::Ok(entries)
    };
    let wanted: Vec<Entry> = (0..ENTRIES).map(|index| data(1, index)).collect();
    match read.await {
        Err(e) => Seen::Error(e.to_string()),
        Ok(entries) if entries == wanted && store.vote() == Some(vote(3)) => Seen::Unchanged,
        Ok(entries) => {
            Seen::Other(format!("{:?} and the vote {:?}", indexes(&entries), store.vote()))
        }
    }
}

/// Flips one bit at a time, in one of `every` bytes that are not zero, and in some zeros. The quick
/// tier takes a third of these places.
async fn damage_everywhere(closed: bool, journal_blocks: u64, every: usize) {
    let step = beam_wire::env::sim::amount(3, 1);
    let intact = log(closed, journal_blocks).await;
    assert_eq!(look(&intact.copy()).await, Seen::Unchanged);
    let (mut found, mut harmless) = (0, 0);
    for name in intact.list().unwrap() {
        let bytes = intact.bytes(&name).unwrap();
        let places = bytes.iter().enumerate().filter(|(at, byte)| **byte != 0 || at % 997 == 0);
        for (n, (at, _)) in places.enumerate().step_by(every * step) {
            let bits = 1u8 << ((n / every) % 8);
            let disk = intact.copy();
            disk.flip(&name, at as u64, bits).unwrap();
            // Verified first: opening a log repairs it.
            let verified =
                verify(Arc::new(disk.copy()), |_| ()).map(|v| (v.entries, v.damages.is_empty()));
            match look(&disk).await {
                Seen::Unchanged => harmless += 1,
                Seen::Error(why) => {
                    let names_a_file =
                        ["segment-", METADATA, JOURNAL].iter().any(|file| why.contains(file));
                    assert!(names_a_file, "{name} at {at}, bits {bits}: {why}");
                    assert!(
                        !matches!(verified, Ok((_, true))),
                        "{name} at {at}, bits {bits}: nothing found, but {why}"
                    );
                    found += 1;
                }
                Seen::Other(what) => panic!("{name} at {at}, bits {bits}: {what}"),
            }
        }
    }
    println!("{found} found, {harmless} harmless");
    assert!(found * step > 30 && harmless * step > 10, "{found} found, {harmless} harmless");
}

#[test]
fn damage_in_a_closed_log_is_found_or_harmless() {
    run(damage_everywhere(true, 0, 53));
}

#[test]
fn damage_in_a_log_after_a_crash_is_found_or_harmless() {
    run(damage_everywhere(false, 0, 59));
}

#[test]
fn damage_in_a_journal_after_a_crash_is_found_or_harmless() {
    run(damage_everywhere(false, 6, 61));
}

/// Damages an entry, and returns its file.
fn damage_entry(disk: &SimDisk, index: u64) -> String {
    let EntryPayload::Normal(LogCommand::Data { body, .. }) = data(1, index).payload else {
        panic!("it is data")
    };
    let names = disk.list().unwrap().into_iter().filter(|name| name.starts_with("segment-"));
    let mut damaged = None;
    // Unused pages may hold a copy.
    for name in names {
        let bytes = disk.bytes(&name).unwrap();
        for (at, _) in bytes.windows(body.len()).enumerate().filter(|(_, w)| **w == body[..]) {
            disk.corrupt(&name, at as u64 + 20).unwrap();
            damaged = Some(name.clone());
        }
    }
    damaged.expect("it is on the disk")
}

/// Prevents damage that costs a vote although only others need the entry, and a node that goes on
/// without an entry that it must apply.
#[test]
fn committed_damage_ends_the_writer_only_if_the_node_needs_the_entry() {
    run(async {
        let disk = log(true, 0).await;
        let name = damage_entry(&disk, 4);
        let node = Env::current().child("node");
        let mut store = LogStore::open(&node, Arc::new(disk), options()).await.unwrap();
        assert!(store.read(4, 4, 1000).await.unwrap_err().to_string().contains("entry 4"));
        assert!(store.damage().unwrap().finding.starts_with(&name));
        assert!(store.limited_get_log_entries(4, 5).await.unwrap().is_empty());
        store.save().await.unwrap();

        assert!(store.try_get_log_entries(4..5).await.is_err());
        let ended = node.tasks().ended().await;
        assert_eq!(ended.name, "log.writer");
        assert!(ended.why.contains(&name) && ended.why.contains("entry 4"), "{}", ended.why);
        assert!(ended.why.contains("beam log rebuild"), "{}", ended.why);
        assert!(append_only(&mut store.clone(), [data(1, ENTRIES)]).await.is_err());
    });
}

#[test]
fn verify_reads_the_disk_and_not_the_page_cache() {
    run(async {
        let name = "segment-000000000000";
        let disk = log(true, 0).await;
        let bytes = disk.bytes(name).unwrap();
        assert_eq!(damage_entry(&disk, 1), name);
        let damaged = disk.bytes(name).unwrap();

        let disk = log(true, 0).await;
        for at in (0..bytes.len()).filter(|at| bytes[*at] != damaged[*at]) {
            disk.decay(name, at as u64).unwrap();
        }
        let verified = verify(Arc::new(disk), |_| {}).unwrap();
        assert!(verified.damages.iter().any(|damage| damage.file == name), "{verified:?}");
    });
}

/// Prevents damage that is reported without its place, or that hides further damage.
#[test]
fn verify_reports_all_damage() {
    run(async {
        let disk = log(true, 0).await;
        let names: Vec<String> =
            disk.list().unwrap().into_iter().filter(|name| name.starts_with("segment-")).collect();
        assert!(names.len() >= 4);
        let [first, again, third] = [1, 2, 10].map(|index| damage_entry(&disk, index));
        assert!(first == names[0] && again == names[0] && third == names[2], "{names:?}");
        let file = disk.open(&names[1]).unwrap();
        file.set_len(file.len().unwrap() - 100).unwrap();
        let mut reported = Vec::new();
        let verified = verify(Arc::new(disk), |progress| reported.push(progress.segments)).unwrap();
        assert_eq!(reported, Vec::from_iter(0..=names.len()));
        let has = |name: &str, what: &str| {
            verified.damages.iter().any(|d| d.file == name && d.why.contains(what))
        };
        assert!(
            has(&names[0], "entry 1") && has(&names[0], "entry 2") && has(&names[2], "entry 10"),
            "{verified:?}"
        );
        assert!(has(&names[1], "bytes long, but was"), "{verified:?}");
    });
}

/// Prevents a voter that stays out because of an old segment, while the others may need its vote.
#[test]
fn a_node_starts_and_appends_without_a_segment_that_it_has_applied() {
    const FIRST: &str = "segment-000000000000";
    let faults: [fn(&SimDisk) -> io::Result<()>; 4] = [
        |disk| disk.remove(FIRST),
        |disk| disk.create(FIRST).map(drop),
        |disk| disk.open(FIRST)?.set_len(disk.len(FIRST)? / 2),
        |disk| disk.lose_sectors(FIRST),
    ];
    run(async {
        for (number, fault) in faults.into_iter().enumerate() {
            let disk = log(true, 0).await;
            let store = open(&disk).await.unwrap();
            let applied = Some(id(1, ENTRIES - 1));
            let machine = MachineState { applied, ..MachineState::clone(&store.machine()) };
            store.set_machine(Arc::new(machine)).unwrap();
            store.seal().await.unwrap();
            store.close().await.unwrap();

            fault(&disk).unwrap();
            let mut store = open(&disk).await.unwrap();
            let first = store.try_get_log_entries(0..=0).await.unwrap();
            assert_eq!(first[0].log_id, id(1, 0), "{number}: a start asks for this id");
            assert!(store.limited_get_log_entries(0, 1).await.unwrap().is_empty(), "{number}");
            assert!(store.damage().unwrap().finding.starts_with(FIRST), "{number}");
            append(&mut store, [data(1, ENTRIES)]).await.unwrap();

            store.purge(id(1, ENTRIES - 1)).await.unwrap();
            assert!(store.damage().is_none(), "{number}: the damaged entries are truncated");
            store.close().await.unwrap();
        }
    });
}

/// Raft would go on leading under that vote.
#[test]
fn metadata_from_before_the_last_election_is_refused() {
    run(async {
        let disk = disk();
        // A further segment would also show that the metadata is older.
        let open = async |disk: &SimDisk| {
            let options = StoreOptions { segment_bytes: 64 << 20, ..options() };
            LogStore::open(&Env::current(), Arc::new(disk.clone()), options).await
        };
        let mut store = open(&disk).await.unwrap();
        let raft_id = store.raft_id();
        let leading =
            |term| Vote { leader_id: LeaderId { term, node_id: raft_id }, committed: true };
        let entry = |term, index| Entry {
            log_id: LogId::new(leading(term).leader_id, index),
            ..data(term, index)
        };
        store.save_vote(&leading(1)).await.unwrap();
        append(&mut store, [entry(1, 0)]).await.unwrap();
        store.close().await.unwrap();
        let older = disk.bytes(METADATA).unwrap();

        let mut store = open(&disk).await.unwrap();
        store.save_vote(&leading(2)).await.unwrap();
        append(&mut store, [entry(2, 1)]).await.unwrap();
        store.close().await.unwrap();
        let file = disk.create(METADATA).unwrap();
        file.write(0, &older).unwrap();
        file.sync_data().unwrap();
        drop(file);

        let refusal = open(&disk).await.err().unwrap().to_string();
        assert!(refusal.starts_with("meta: it is older than entry 1"), "{refusal}");
        let damages = verify(Arc::new(disk.boot()), |_| ()).unwrap().damages;
        assert_eq!(Vec::from_iter(damages.iter().map(|damage| &damage.file)), [METADATA]);
    });
}
