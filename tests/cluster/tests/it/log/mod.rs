//! The replicated log as its clients see it: three simulated datacenters and their faults.

mod committed;
mod disks;
mod failover;
mod faults;
mod full_disks;
mod hung_disks;
mod local_node;
mod local_reads;
mod members;
mod nodes;
mod pauses;
mod readers;
mod recovery;
mod rejoin;
mod round_trips;
mod timers;
mod transfer;

use beam_disk::sim::SimDiskOptions;
use beam_tests::{ms, simulate};
use beam_wire::env::sim::{Link, Trace};
use beam_wire::error::Retry;
use beam_wire::{Code, LogIndex, Version};
use bytes::Bytes;
use nodes::{FIRST_ENTRY, HOSTS, LogNodes};
use std::collections::BTreeMap;

fn disk() -> SimDiskOptions {
    SimDiskOptions { sync: ms(1), ..SimDiskOptions::default() }
}

fn wan() -> Link {
    Link { jitter: ms(1), ..Link::default() }
}

/// Runs a test on three log nodes that have not started.
fn prepared<T>(seed: u64, test: impl AsyncFnOnce(LogNodes) -> T) -> T {
    simulate(seed, async |world| Ok(test(LogNodes::new(&world, disk(), wan())).await))
}

/// Runs a test on three log nodes that run.
fn story(seed: u64, test: impl AsyncFnOnce(LogNodes)) {
    prepared(seed, async |mut nodes| {
        nodes.start_all().await;
        test(nodes).await;
    });
}

async fn append_everywhere_read_everywhere(mut nodes: LogNodes) {
    let clients = nodes.clients();
    let mut expected = BTreeMap::new();
    for (n, client) in clients.iter().enumerate() {
        let bodies: Vec<Bytes> = (0..500).map(|i| Bytes::from(format!("{n}.{i}"))).collect();
        let versions = client.append(bodies.clone(), nodes.deadline_in(10)).await.unwrap();
        assert!(versions.is_sorted(), "indexes follow the order of appends");
        expected.extend(versions.into_iter().map(|v| v.index).zip(bodies));
    }
    assert_eq!(expected.len(), 1500, "indexes are unique");
    for client in &clients {
        let tail = client.tail(true, nodes.deadline_in(10)).await.unwrap();
        assert!(tail.index >= *expected.keys().last().unwrap());
        let mut seen = nodes.read_all(client, tail.index.next()).await;
        assert_eq!(seen.pop_first().unwrap().1, FIRST_ENTRY);
        assert_eq!(seen, expected);
    }
}

#[test]
fn entries_appended_anywhere_are_read_everywhere() {
    story(1, append_everywhere_read_everywhere);
}

#[test]
fn the_same_seed_gives_the_same_packets() {
    let run = |seed| -> Trace {
        simulate(seed, async |world| {
            let mut nodes = LogNodes::new(&world, disk(), Link { loss: 0.01, ..wan() });
            nodes.start_all().await;
            append_everywhere_read_everywhere(nodes).await;
            Ok(world.net().trace())
        })
    };
    let first = run(5);
    assert_eq!(first, run(5));
    assert_ne!(first, run(6), "the trace depends on the seed");
}

#[test]
fn a_following_reader_receives_later_entries() {
    story(2, async |mut nodes| {
        let (writer, follower) = (nodes.client("va"), nodes.client("ie"));
        nodes.append(&writer, "before").await;
        let mut reader = follower.read(None, LogIndex(0), true);
        let appending = async {
            nodes.env.sleep(ms(3000)).await;
            nodes.append(&writer, "later").await.index
        };
        let reading = async {
            let mut last = None;
            loop {
                let entries = reader.next().await.unwrap().unwrap();
                for entry in entries.entries {
                    if let beam_wire::message::log::Entry::Data { body, .. } = entry {
                        last = Some(body);
                    }
                }
                if last.as_ref().is_some_and(|body| body == "later") {
                    return LogIndex(reader.position().0 - 1);
                }
            }
        };
        let (appended, read) = futures::future::join(appending, reading).await;
        assert_eq!(appended, read);
        // Without `follow`, a reader ends at the last committed entry.
        let mut reader = follower.read(None, LogIndex(0), false);
        while let Some(entries) = reader.next().await.unwrap() {
            assert!(entries.committed >= read);
        }
        assert!(reader.position() > read);
    });
}

#[test]
fn an_entry_names_the_log_node_that_accepted_it() {
    story(8, async |mut nodes| {
        for dc in ["va", "or", "ie"] {
            let client = nodes.client(dc);
            let index = nodes.append(&client, "x").await.index;
            let entries = client.read(None, index, true).next().await.unwrap().unwrap();
            let beam_wire::message::log::Entry::Data { origin, .. } = &entries.entries[0] else {
                panic!("no data")
            };
            assert_eq!(origin.node.as_str(), format!("log-{dc}"));
        }
    });
}

#[test]
fn an_appender_pipelines() {
    story(3, async |mut nodes| {
        let client = nodes.client("or");
        client.tail(true, nodes.deadline_in(10)).await.unwrap();
        let appender = client.appender();
        appender.append("warm".into(), nodes.deadline_in(10)).await.unwrap();
        let began = nodes.env.now();
        let appends = (0..2000u32)
            .map(|i| appender.append(i.to_le_bytes().to_vec().into(), nodes.deadline_in(10)));
        let versions = futures::future::join_all(appends).await;
        let indexes: std::collections::BTreeSet<LogIndex> =
            versions.into_iter().map(|v| v.unwrap().index).collect();
        assert_eq!(indexes.len(), 2000, "indexes are unique");
        // Sequentially they would take two minutes.
        assert!(nodes.env.now() - began < ms(1000), "it took {:?}", nodes.env.now() - began);
    });
}

#[test]
fn truncation_removes_entries_from_every_log_node() {
    story(4, async |mut nodes| {
        // Small segments, so that whole ones can be deleted.
        for host in HOSTS {
            nodes.kill(host, beam_disk::sim::Loss::Nothing);
        }
        nodes.options.store.segment_bytes = 4096;
        nodes.start_all().await;
        let client = nodes.client("va");
        let bodies = vec![Bytes::from(vec![1; 512]); 64];
        let versions = client.append(bodies, nodes.deadline_in(10)).await.unwrap();
        let Version { epoch, index: last } = *versions.last().unwrap();
        let beyond =
            client.discard(epoch, LogIndex(last.0 + 1000), nodes.deadline_in(2)).await.unwrap_err();
        assert_eq!(beyond.code, Code::Ahead);
        client.discard(epoch, last, nodes.deadline_in(10)).await.unwrap();
        let all_gone = |c: &LogNodes| {
            c.machines.keys().all(|host| c.info(host).unwrap().first == last).then_some(())
        };
        nodes.wait(all_gone).await;
        let error = client.read(None, LogIndex(1), true).next().await.unwrap_err();
        assert_eq!((error.code, &error.retry), (Code::Discarded, &Retry::Never));
        assert!(error.message.contains(&format!("begins at {last}")), "{error}");
        // The same on a node that was down meanwhile.
        nodes.kill("log-or", beam_disk::sim::Loss::Unsynced);
        nodes.start("log-or").await;
        let or = nodes.client("or");
        let error = or.read(None, LogIndex(0), true).next().await.unwrap_err();
        assert_eq!(error.code, Code::Discarded);
        let entries = or.read(None, last, true).next().await.unwrap().unwrap();
        assert_eq!(entries.first, last);
    });
}

#[test]
fn calls_of_another_epoch_are_refused() {
    story(6, async |mut nodes| {
        let client = nodes.client("va");
        nodes.append(&client, "x").await;
        let other = beam_wire::Epoch(2);
        // A reader from a newer epoch considers these nodes outdated, and waits for others.
        let mut reader = client.read(Some(other), LogIndex(0), true);
        assert!(nodes.env.timeout(ms(3000), reader.next()).await.is_err());
        assert_eq!(reader.last_error().unwrap().code, Code::WrongEpoch);
        let error =
            client.read(Some(beam_wire::Epoch(0)), LogIndex(0), true).next().await.unwrap_err();
        assert_eq!(error.code, Code::WrongEpoch);
        let error = client
            .discard(beam_wire::Epoch(0), LogIndex(0), nodes.deadline_in(2))
            .await
            .unwrap_err();
        assert_eq!(error.code, Code::WrongEpoch);
    });
}
