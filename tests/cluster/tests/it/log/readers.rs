//! Readers that follow the log during faults. They are compared with acknowledged entries and with
//! the final log.

use super::nodes::{FIRST_ENTRY, LogNodes};
use super::{disk, prepared, story};
use beam_disk::sim::{Loss, SimDisk, SimDiskOptions};
use beam_tests::ms;
use beam_wire::LogIndex;
use beam_wire::env::Task;
use beam_wire::message::log::{Entries, Entry};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

/// A reader and the entries that it has received.
struct Witness {
    datacenter: &'static str,
    seen: Arc<Mutex<Seen>>,
    _task: Task,
}

/// Bodies by index; none for skips.
#[derive(Default)]
struct Seen {
    entries: BTreeMap<LogIndex, Option<Bytes>>,
    wrong: Option<String>,
}

impl Witness {
    /// Follows the log from its first entry, on any log node.
    fn follow(nodes: &mut LogNodes, datacenter: &'static str) -> Self {
        let client = nodes.client(datacenter);
        let seen = Arc::new(Mutex::new(Seen::default()));
        let witnessed = seen.clone();
        let task = nodes.env.tasks().serve("witness", async move {
            let mut reader = client.read(None, LogIndex(0), true);
            loop {
                match reader.next().await {
                    Ok(Some(entries)) => witnessed.lock().unwrap().add(entries),
                    ended => {
                        witnessed.lock().unwrap().wrong = Some(format!("it ended with {ended:?}"));
                        return;
                    }
                }
            }
        });
        Self { datacenter, seen, _task: task }
    }

    /// The number of received entries.
    fn count(&self) -> usize {
        self.seen.lock().unwrap().entries.len()
    }

    /// The first difference to the final log, if any.
    fn contradicts(&self, log: &BTreeMap<LogIndex, Bytes>, below: LogIndex) -> Option<String> {
        let seen = self.seen.lock().unwrap();
        let datacenter = self.datacenter;
        if let Some(wrong) = &seen.wrong {
            return Some(format!("the reader in {datacenter}: {wrong}"));
        }
        let differs =
            seen.entries.range(..below).find(|(index, body)| body.as_ref() != log.get(index));
        differs.map(|(index, body)| {
            format!(
                "the reader in {datacenter} received {body:?} at {index}, expected {:?}",
                log.get(index)
            )
        })
    }
}

impl Seen {
    fn add(&mut self, entries: Entries) {
        let expected = self.entries.last_key_value().map_or(LogIndex(0), |(last, _)| last.next());
        if entries.first != expected {
            self.wrong = Some(format!("received {}, expected {expected}", entries.first));
        }
        for (index, entry) in (entries.first.0..).zip(entries.entries) {
            if index > entries.committed.0 {
                self.wrong =
                    Some(format!("received {index}, but only {} was committed", entries.committed));
            }
            let body = match entry {
                Entry::Skip => None,
                Entry::Data { body, .. } => Some(body),
            };
            self.entries.insert(LogIndex(index), body);
        }
    }
}

/// A follower may lose an unsynced entry that it has already returned to a reader. The entry is
/// committed, so other disks have it: the reader must never receive another one at its index.
#[test]
fn a_reader_keeps_its_position_on_a_node_that_lost_its_log_tail() {
    prepared(31, async |mut nodes| {
        let slow = SimDiskOptions { sync: ms(2000), ..disk() };
        nodes.machines.get_mut("log-or").unwrap().disk =
            SimDisk::new(&nodes.env.child("a slow disk"), slow);
        nodes.start_all().await;
        let (va, or) = (nodes.client("va"), nodes.client("or"));
        va.append(vec!["before".into()], nodes.deadline_in(30)).await.unwrap();
        nodes.wait(|c| (c.leader()? != "log-or").then_some(())).await;
        nodes.env.sleep(ms(10_000)).await;

        let versions = va
            .append((0..10u8).map(|n| Bytes::from(vec![n])).collect(), nodes.deadline_in(10))
            .await
            .unwrap();
        let last = versions.last().unwrap().index;
        let seen = nodes.read_all(&or, last.next()).await;
        assert_eq!(seen.last_key_value().unwrap(), (&last, &Bytes::from_static(&[9])));
        nodes.kill("log-or", Loss::Unsynced);
        nodes.cut_off("or");
        nodes.start("log-or").await;
        let shorter = nodes.info("log-or").unwrap().last;
        assert!(shorter < Some(last), "no entry was lost: {shorter:?}, {last}");

        // Alone it has no more entries, and reports its position.
        let mut reader = or.read(None, last.next(), true);
        let update = nodes
            .env
            .timeout_at(nodes.deadline_in(20), reader.next())
            .await
            .unwrap()
            .unwrap()
            .unwrap();
        assert!(update.entries.is_empty() && update.committed < last.next(), "{update:?}");
        let mut prefix = seen;
        prefix.retain(|index, _| *index <= update.committed);
        assert_eq!(nodes.read_prefix(&or).await, prefix);
        nodes.world.net().heal();
        let after = nodes.append(&va, "after").await.index;
        while reader.position() <= after {
            let entries = nodes
                .env
                .timeout_at(nodes.deadline_in(60), reader.next())
                .await
                .unwrap()
                .unwrap()
                .unwrap();
            let data = (entries.first.0..)
                .zip(entries.entries)
                .find(|(index, _)| LogIndex(*index) == after);
            if let Some((_, entry)) = data {
                assert!(matches!(entry, Entry::Data { body, .. } if body == "after"));
            }
        }
    });
}

/// Internal entries of Raft and of the log appear as skips, so that indexes have no gaps.
#[test]
fn elections_and_truncations_leave_skips_but_no_gaps() {
    story(32, async |mut nodes| {
        let client = nodes.client("ie");
        let witnesses = ["va", "or", "ie"].map(|dc| Witness::follow(&mut nodes, dc));
        let mut acknowledged = BTreeMap::new();
        for round in 0..3u8 {
            let body = Bytes::from(vec![round]);
            let version =
                client.append(vec![body.clone()], nodes.deadline_in(20)).await.unwrap()[0];
            acknowledged.insert(version.index, body);
            client.discard(version.epoch, LogIndex(0), nodes.deadline_in(20)).await.unwrap();
            let leader = nodes.wait_for_leader().await;
            nodes.kill(&leader, Loss::Unsynced);
            let next = nodes.append(&client, "between").await;
            acknowledged.insert(next.index, "between".into());
            nodes.start(&leader).await;
        }
        let last = nodes.append(&client, "last").await.index;
        nodes.wait(|_| witnesses.iter().all(|w| w.count() as u64 > last.0).then_some(())).await;
        let log = nodes.read_all(&client, last).await;
        assert!(acknowledged.iter().all(|(index, body)| log.get(index) == Some(body)));
        assert_eq!(log.values().filter(|body| *body == FIRST_ENTRY).count(), 1);
        let skips = last.0 as usize - log.len();
        assert!(
            skips >= 3 + 3,
            "three elections and three truncations leave a skip each, found {skips}"
        );
        for witness in &witnesses {
            assert_eq!(witness.contradicts(&log, last), None);
        }
    });
}
