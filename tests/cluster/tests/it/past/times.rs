//! Transactions have a time and a writer, and the history ends by time.

use super::{PATIENCE, facts, run, run_with, update};
use anyhow::{Context, Result, ensure};
use beam_client::{Client, Position, Subset, Timestamp, TransactionRecord, Version};
use beam_disk::sim::Loss;
use beam_tests::layouts::{logs_and_va, one_datacenter, one_replica, one_view_each};
use beam_tests::{
    ClientExt, SimCluster, before, eventually, integer, ms, name, seconds, simulate, urn,
};
use beam_wire::command::{STAMP_FORMAT, Stamp, Writer};
use beam_wire::env::Sizes;
use beam_wire::topology::Topology;
use beam_wire::{Code, Role};

async fn listed(client: &Client, subset: Subset) -> Result<Vec<TransactionRecord>> {
    Ok(client.history(None, Position::Latest, &subset, 1000).await?.transactions)
}

/// Writes several facts in some seconds, and none in others. Returns their versions and times,
/// oldest first.
async fn write_unevenly(client: &Client) -> Result<Vec<(Version, Timestamp)>> {
    for (number, pause_ms) in [0, 10, 10, 900, 2500, 1, 7000, 300].into_iter().enumerate() {
        client.env().sleep(ms(pause_ms)).await;
        update(client, &format!("INSERT DATA {{ :s{number} :p 1 }}")).await?;
    }
    let timed = |record: &TransactionRecord| Ok((record.version, record.time.context("a time")?));
    listed(client, Subset::default()).await?.iter().rev().map(timed).collect()
}

async fn ensure_exact(client: &Client, written: &[(Version, Timestamp)]) -> Result<()> {
    for (version, time) in written {
        ensure!(client.version_at(*time).await? == *version, "at {time}");
    }
    for (version, time) in &written[1..] {
        ensure!(
            client.version_at(Timestamp(time.0 - 1)).await? == before(*version),
            "just before {time}"
        );
    }
    Ok(())
}

fn frequent_checkpoints(topology: &mut Topology) {
    topology.view.checkpoint = Some(3);
}

#[test]
fn a_time_names_a_version_to_the_millisecond_also_after_a_restart() {
    run_with(frequent_checkpoints, async |mut cluster, client| {
        let refusal =
            async |time| client.version_at(time).await.err().and_then(|error| error.code());
        ensure!(refusal(client.now()).await == Some(Code::TooOld), "nothing has a time yet");
        let began = client.now();
        let written = write_unevenly(&client).await?;
        ensure!(
            written.len() == 8
                && written.iter().all(|(_, time)| (began..client.now()).contains(time)),
            "{written:?}"
        );
        ensure_exact(&client, &written).await?;
        ensure!(refusal(began.before(seconds(1))).await == Some(Code::TooOld));
        ensure!(refusal(client.now().after(seconds(60))).await == Some(Code::Ahead));
        ensure!(client.past().await?.earliest == Some(written[0].1));

        update(&client, "INSERT DATA { :last :p 1 }").await?;
        cluster.sleep(seconds(3)).await;
        cluster.lose_datacenter("va", Loss::Unsynced).await;
        cluster.return_datacenter("va").await?;
        ensure_exact(&client, &written).await
    });
}

#[test]
fn copied_views_know_the_seconds_of_truncated_entries() {
    run_with(frequent_checkpoints, async |mut cluster, client| {
        let written = write_unevenly(&client).await?;
        cluster.sleep(seconds(2)).await;
        cluster.truncate_log(&client, 3).await?;
        for view in cluster.names(Role::View) {
            cluster.restart_wiped(&view).await?;
            cluster.sleep(seconds(20)).await;
        }
        let (version, time) = written[3];
        ensure!(client.version_at(time.after(seconds(1))).await? == version);
        let oldest = listed(&client, Subset { graph: None, subject: Some(urn("s0")) }).await?;
        ensure!(
            matches!(
                &oldest[..],
                [TransactionRecord { time, writer: None, .. }]
                    if *time == Some(written[0].1)
            ),
            "{oldest:?}"
        );
        Ok(())
    });
}

#[test]
fn the_history_names_writers_and_counts_only_real_changes() {
    run(Sizes::tiny(), async |_cluster, client| {
        let many: String = (0..40).map(|n| format!(":s{n} :p {n} . ")).collect();
        update(&client, &format!("INSERT DATA {{ GRAPH :g {{ {many} }} :s1 :p 0 }}")).await?;
        update(&client, "INSERT DATA { :s1 :p 0 }").await?;
        client.on_behalf_of(name("ann")).insert(["s1", "p", "o"].map(urn)).await?;
        client.set_union_default_graph(true).await?;
        let mut replace = client.bulk().await?;
        replace.clear_graph(Some(&urn("g")));
        replace.insert(["s1", "p", "o"].map(urn), Some(urn("g"))).await?;
        replace.insert([urn("s2"), urn("p"), integer(2)], Some(urn("g"))).await?;
        replace.flush().await?;
        replace.commit().await?;
        update(&client.on_behalf_of(name("bob")), "DROP ALL").await?;

        let lines = async |graph: Option<&str>, subject: Option<&str>| {
            let line = |TransactionRecord { writer, inserted, deleted, .. }| {
                format!(
                    "{} +{inserted} -{deleted}",
                    writer.map(|writer| writer.to_string()).unwrap_or_default()
                )
            };
            let records =
                listed(&client, Subset { graph: graph.map(urn), subject: subject.map(urn) })
                    .await?;
            anyhow::Ok(
                Vec::from_iter(records.into_iter().map(line)).join(", ").replace("client-1", "me"),
            )
        };
        assert_eq!(
            lines(None, None).await?,
            "bob via me +0 -4, me +1 -39, ann via me +1 -0, me +41 -0"
        );
        assert_eq!(lines(Some("g"), None).await?, "bob via me +0 -2, me +1 -39, me +40 -0");
        assert_eq!(
            lines(Some("x-arq:DefaultGraph"), None).await?,
            "bob via me +0 -2, ann via me +1 -0, me +1 -0"
        );
        assert_eq!(lines(Some("g"), Some("s2")).await?, "bob via me +0 -1, me +1 -0");
        assert_eq!(lines(Some("beam:config"), None).await?, "me +1 -0");

        let all = listed(&client, Subset::default()).await?;
        let first = client.history(None, Position::Latest, &Subset::default(), 3).await?;
        assert_eq!((&first.transactions[..], first.more_until), (&all[..3], Some(all[3].version)));
        let since =
            client.history(Some(all[2].version), Position::Latest, &Subset::default(), 3).await?;
        assert_eq!((&since.transactions[..], since.more_until), (&all[..2], None));
        Ok(())
    });
}

#[test]
fn one_wrong_clock_is_reported_and_does_not_move_the_time_of_the_log() {
    run_with(one_view_each, async |cluster, client| {
        cluster.sleep(seconds(15)).await;
        // Certificates stay valid for an hour.
        for shift_ms in [1_800_000, -20_000] {
            for node in cluster.topology.nodes.iter().filter(|node| !node.has_role(Role::View)) {
                cluster.sleep(seconds(11)).await;
                cluster.world.host(node.name.as_str()).shift_clock(shift_ms);
                let sent = client.now();
                let version =
                    update(&client, &format!("INSERT DATA {{ :s :p {} }}", sent.0)).await?;
                let time = listed(&client, Subset::default()).await?[0].time.context("a time")?;
                let true_times = sent.before(seconds(1))..client.now();
                ensure!(
                    true_times.contains(&time),
                    "{version} has {time} at {sent}, with a wrong clock on {}",
                    node.name
                );

                for status in client.health().await?.log {
                    let direction =
                        if shift_ms > 0 { "its clock is ahead" } else { "its clock is behind" };
                    let is_reported = status
                        .warnings
                        .iter()
                        .any(|warning| warning.message.starts_with(direction));
                    ensure!(
                        is_reported == (status.info.node == node.name),
                        "{} is wrong: {status:?}",
                        node.name
                    );
                }
                cluster.world.host(node.name.as_str()).shift_clock(-shift_ms);
            }
        }
        Ok(())
    });
}

#[test]
fn no_version_is_guessed_from_stamps_in_the_future() {
    run(Sizes::default(), async |cluster, client| {
        let early = write_unevenly(&client).await?;
        for shift_ms in [60_000, -60_000] {
            for node in cluster.topology.nodes_with(Role::Log) {
                cluster.world.host(node.name.as_str()).shift_clock(shift_ms);
            }
            client.env().sleep(seconds(15)).await;
            update(&client, &format!("INSERT DATA {{ :s :p {shift_ms} }}")).await?;
        }
        let refused = client.version_at(client.now()).await.err();
        ensure!(
            refused.as_ref().and_then(|error| error.code()) == Some(Code::Ahead),
            "{refused:?}"
        );
        ensure_exact(&client, &early[..4]).await
    });
}

#[test]
fn the_log_refuses_a_stamp_from_the_future() {
    run(Sizes::default(), async |mut cluster, client| {
        let (log, writer) = (cluster.log("or")?, Writer { client: name("admin"), user: None });
        let append = async |time| {
            let body = Stamp { time, writer: writer.clone() }.put_on(b"any body");
            log.append(vec![body], client.env().now() + PATIENCE).await
        };
        append(client.now()).await?;
        let refusal =
            append(client.now().after(seconds(86_400))).await.err().context("it is refused")?;
        ensure!(refusal.code == Code::Invalid && refusal.message.contains("future"), "{refusal}");
        Ok(())
    });
}

#[test]
fn versions_stay_readable_for_the_configured_time() {
    let change = |topology: &mut Topology| {
        one_datacenter(topology);
        one_replica(topology);
        topology.view.history_time = Some(seconds(32));
    };
    run_with(change, async |_cluster, client| {
        let mut written = Vec::new();
        for number in 0..20 {
            client.env().sleep(seconds(4)).await;
            written.push(update(&client, &format!("INSERT DATA {{ :s :p {number} }}")).await?);
        }
        client.env().sleep(seconds(600)).await;
        ensure!(
            facts(&client, Position::Exact(written[11])).await?.len() == 12,
            "the time of an idle log stands still"
        );
        let refused = client.query_all("ASK { ?s ?p ?o }", Position::Exact(written[9])).await.err();
        ensure!(
            refused.as_ref().and_then(|error| error.code()) == Some(Code::TooOld),
            "{refused:?}"
        );
        let past = client.past().await?;
        ensure!(
            client.version_at(past.earliest.context("a time")?).await? == past.oldest,
            "{past:?}"
        );
        ensure!(
            listed(&client, Subset::default()).await?.len()
                == 19 - written.iter().take_while(|v| **v < past.oldest).count()
        );
        Ok(())
    });
}

#[test]
fn a_history_that_takes_too_much_space_is_shortened() {
    let change = |topology: &mut Topology| {
        one_datacenter(topology);
        one_replica(topology);
        topology.view.history_bytes = Some(8000);
    };
    run_with(change, async |_cluster, client| {
        let mut deleted = Vec::new();
        for facts in [400, 2] {
            let text = |n| {
                format!(
                    ":s{n} :p '{}' . ",
                    String::from_iter((0..8).map(|_| client.env().random_u64().to_string()))
                )
            };
            update(
                &client,
                &format!("INSERT DATA {{ {} }}", String::from_iter((0..facts).map(text))),
            )
            .await?;
            deleted.push(update(&client, "DELETE WHERE { ?s ?p ?o }").await?);
            for number in 0..5 {
                update(
                    &client,
                    &format!("INSERT DATA {{ GRAPH :kept {{ :s :p {facts}, {number} }} }}"),
                )
                .await?;
            }
        }
        client.env().sleep(seconds(1300)).await;
        let oldest = client.past().await?.oldest;
        ensure!(
            (deleted[0]..deleted[1]).contains(&oldest),
            "the history begins at {oldest}; deletes were at {deleted:?}"
        );
        Ok(())
    });
}

#[test]
#[ignore = ".ci/long large"]
fn the_log_keeps_entries_for_the_configured_time() {
    fn keep_ten_minutes(topology: &mut Topology) {
        logs_and_va(topology);
        (topology.log.keep, topology.log.segment_mib, topology.view.checkpoint) =
            (Some(seconds(600)), Some(1), Some(2));
    }
    run_with(keep_ten_minutes, async |_cluster, client| {
        let first = async || {
            client
                .status()
                .await?
                .log
                .iter()
                .flat_map(|node| &node.status)
                .map(|info| info.first)
                .max()
                .context("a log")
        };
        let write_a_mebibyte = async || {
            for _ in 0..4 {
                let text = String::from_iter(
                    (0..16_384).map(|_| format!("{:016x}", client.env().random_u64())),
                );
                update(&client, &format!("INSERT DATA {{ :s :p '{text}' }}")).await?;
            }
            anyhow::Ok(())
        };
        let at_start = update(&client, "INSERT DATA { :s :p 0 }").await?.index;
        for _ in 0..4 {
            write_a_mebibyte().await?;
        }
        client.env().sleep(seconds(200)).await;
        let young = update(&client, "INSERT DATA { :s :p 1 }").await?;
        client.env().sleep(seconds(150)).await;
        ensure!(
            first().await? <= at_start,
            "all entries are younger, but the log begins at {}",
            first().await?
        );

        client.env().sleep(seconds(300)).await;
        write_a_mebibyte().await?;
        let truncated = eventually("the log is truncated").within(seconds(150)).every_ms(1000);
        let first = truncated.sees(first, |first| *first > at_start).await?;
        ensure!(first <= young.index, "the log begins at {first}, after {young}");
        Ok(())
    });
}

/// Views would reject a stamped entry, although its writer was told that it is committed.
#[test]
fn transactions_have_no_stamps_until_the_format_is_in_force() {
    simulate(40, async |world| {
        let mut cluster = SimCluster::prepare(world, one_replica)?;
        cluster.formats =
            cluster.topology.nodes.iter().map(|node| (node.name.clone(), 2)).collect();
        cluster.start_all().await?;
        let client = cluster.clients_everywhere().await?[&name("va")].clone();
        update(&client, "INSERT DATA { :s :p 1 }").await?;
        cluster.formats.clear();
        for datacenter in cluster.topology.datacenters.clone() {
            cluster.lose_datacenter(&datacenter, Loss::Nothing).await;
            cluster.return_datacenter(&datacenter).await?;
            cluster.sleep(seconds(10)).await;
        }
        update(&client, "INSERT DATA { :s :p 2 }").await?;
        let (env, log) = (cluster.env(), cluster.log("va")?);
        beam_control::upgrade::upgrade(&log, STAMP_FORMAT, env.now() + PATIENCE).await?;
        env.sleep(seconds(2)).await;
        update(&client, "INSERT DATA { :s :p 3 }").await?;
        let has_stamp =
            |record: TransactionRecord| (record.time.is_some(), record.writer.is_some());
        let stamps =
            Vec::from_iter(listed(&client, Subset::default()).await?.into_iter().map(has_stamp));
        ensure!(stamps == [(true, true), (false, false), (false, false)], "{stamps:?}");
        Ok(())
    });
}
