//! Only committed entries are served, also by a deposed leader whose log is replaced by a snapshot.

use super::nodes::LogNodes;
use super::{prepared, wan};
use beam_disk::sim::{Loss, SimDiskOptions};
use beam_tests::{ms, name, simulate};
use beam_wire::Code;
use bytes::Bytes;

#[test]
fn a_snapshot_past_the_tail_of_a_deposed_leader_commits_nothing_of_it() {
    for has_tail in [true, false] {
        simulate(160, async |world| {
            let mut nodes =
                LogNodes::new(&world, SimDiskOptions { sync: ms(10), ..Default::default() }, wan());
            (nodes.options.preferred, nodes.options.hold_bytes) = (Some(name("va")), 0);
            // Only segments count for the limit beyond which a truncation waits for no member.
            nodes.options.store.journal_bytes = 0;
            nodes.start_all().await;
            nodes.wait_until_led_by("log-va").await;
            let (beside, writer) = (nodes.client("va").at(name("log-va")), nodes.client("or"));
            let shared = nodes.append(&beside, "shared").await.index;
            nodes.env.sleep(ms(500)).await;

            nodes.cut_off("va");
            if has_tail {
                beside
                    .append(vec!["never committed".into()], nodes.deadline_in(1))
                    .await
                    .unwrap_err();
                assert!(nodes.info("log-va").unwrap().last > Some(shared));
            }
            let end =
                writer.append(vec![Bytes::from("later"); 10], nodes.deadline_in(10)).await.unwrap()
                    [9];
            writer.discard(end.epoch, end.index, nodes.deadline_in(10)).await.unwrap();
            nodes.env.sleep(ms(6000)).await;

            let mut reader = beside.read(None, shared.next(), true);
            let reading = async {
                loop {
                    match reader.next().await {
                        Ok(frame) => assert_eq!(
                            frame.unwrap().entries,
                            [],
                            "entries that were never committed"
                        ),
                        Err(error) => return error,
                    }
                }
            };
            let healing = async {
                nodes.env.sleep(ms(500)).await;
                world.net().heal();
                let caught_up = |c: &LogNodes| {
                    let info = c.info("log-va")?;
                    assert!(info.committed <= Some(shared) || info.first == end.index, "{info:?}");
                    (info.committed >= Some(end.index)).then_some(())
                };
                nodes.wait(caught_up).await;
            };
            let (ended, ()) = futures::join!(reading, healing);
            assert_eq!(ended.code, Code::Discarded, "{ended}");
            assert_eq!(world.env("log-va").tasks().panics(), 0);
            Ok(())
        });
    }
}

/// A log node proposes again what its old leader has left undecided, and the new leader may have
/// that already.
#[test]
fn an_entry_that_a_log_node_has_proposed_twice_is_acknowledged_with_its_first_index() {
    prepared(161, async |mut nodes| {
        nodes.start_led_by_va().await;
        let clients = ["or", "ie"].map(|dc| nodes.client(dc).at(name(&format!("log-{dc}"))));
        let appenders = clients.each_ref().map(|client| client.appender());
        for appender in &appenders {
            appender.append("warm".into(), nodes.deadline_in(10)).await.unwrap();
        }
        // Only log-or gets the entries, and does not learn that they are committed: the leader has
        // not flushed them.
        nodes.world.net().cut(nodes.machines["log-va"].address, nodes.machines["log-ie"].address);
        nodes.machines["log-va"].disk.hang_syncs(true);
        let (env, deadline) = (nodes.env.clone(), nodes.deadline_in(20));
        let appends = (0..200u64).map(async |n| {
            env.sleep(ms(n)).await;
            let body = Bytes::from(format!("entry {n}"));
            (appenders[n as usize % 2].append(body.clone(), deadline).await.unwrap().index, body)
        });
        let fault = async {
            env.sleep(ms(100)).await;
            nodes.kill("log-va", Loss::Unsynced);
        };
        let (answers, ()) = futures::join!(futures::future::join_all(appends), fault);
        let end = clients[0].tail(true, deadline).await.unwrap().index;
        let log = nodes.read_all(&clients[0], end.next()).await;
        assert!(log.len() > 203, "no entry was proposed twice");
        for (index, body) in answers {
            assert_eq!(
                log.iter().find(|(_, found)| **found == body).unwrap().0,
                &index,
                "{body:?}"
            );
        }
    });
}
