//! Certificates expire and are revoked while a cluster runs.

use anyhow::{Context, ensure};
use beam_certs::{Credentials, Revocations, Revoked, days};
use beam_control::health::gather;
use beam_tests::layouts::{logs_and_va, one_replica, one_view_each};
use beam_tests::{ClientExt, SimCluster, ms, name, seconds, simulate, simulate_with_clock};
use beam_wire::Position;
use beam_wire::message::node::NodeRenewals;
use beam_wire::quic::Lane;
use beam_wire::topology::Topology;
use std::time::Duration;

fn few_nodes(topology: &mut Topology) {
    logs_and_va(topology);
    one_replica(topology);
}

/// The operator copies `revoked.txt` to one node.
#[test]
fn all_nodes_apply_a_revocation_within_a_minute() {
    simulate(21, async |world| {
        let directory = tempfile::tempdir()?;
        let mut cluster = SimCluster::prepare(world, one_replica)?;
        cluster.certs = Some(directory.path().to_owned());
        cluster.start_all().await?;
        let env = cluster.env();

        // The key of this admin is stolen, and the thief is connected to every node.
        let thief = cluster.operator().await?;
        let clients = cluster.clients().await?;
        let nodes = thief.directory.all_nodes();
        ensure!(nodes.len() == cluster.topology.nodes.len());
        let mut connections = Vec::new();
        for node in &nodes {
            connections.push(thief.peer(&node.node).await?);
        }

        let mut list = Revocations::default();
        list.add([cluster.authority().revoke(&env, Revoked::Name(name("admin-1")))?]);
        let one = &cluster.topology.nodes[7].name;
        list.save(&directory.path().join(one.as_str()))?;
        env.sleep(seconds(60)).await;
        for (node, connection) in nodes.iter().zip(connections) {
            ensure!(connection.is_closed(), "{} still serves the thief", node.node);
            let refused = thief.peers.peer(&node.target(), Lane::Calls).await;
            let refused =
                refused.err().with_context(|| format!("{} lets a thief in", node.node))?;
            ensure!(refused.message.contains("revoked"), "{refused}");
        }
        cluster.until_serving(&clients).await
    });
}

/// An hour takes 36 seconds, and so long are the certificates valid.
#[test]
fn nodes_with_old_certificates_are_found() {
    simulate_with_clock(23, 100, async |world| {
        let mut cluster = SimCluster::start_with(world, one_view_each).await?;
        let client = cluster.writer().await?;
        let topology = &cluster.topology;
        ensure!(gather(&client).await?.reports(topology).expiring.is_empty());
        let overdue = async || Ok(gather(&client).await?.reports(topology).expiring.len());
        let limit = seconds(30);
        let waiting = beam_testbed::eventually("all are overdue").within(limit).every_ms(500);
        waiting.sees(overdue, |overdue| *overdue == topology.nodes.len()).await?;
        let gathered = gather(&client).await?;
        let found = gathered.reports(topology).expiring;
        let are_all_due = found.len() == topology.nodes.len();
        ensure!(are_all_due && found.iter().all(|node| node.days == 0), "{found:?}");
        Ok(())
    });
}

/// An hour takes 36 seconds. One node gets the renewals of all, and a client reads and writes until
/// the first certificates have expired.
#[test]
fn renewals_that_one_node_gets_reach_all_without_a_failed_call() {
    simulate_with_clock(24, 100, async |world| {
        let (directory, issued) = (tempfile::tempdir()?, tempfile::tempdir()?);
        let mut cluster = SimCluster::prepare(world, few_nodes)?;
        cluster.certs = Some(directory.path().to_owned());
        cluster.lifetime = seconds(3600);
        let topology = cluster.topology.clone();
        cluster.start_all().await?;
        let env = cluster.env();
        let first_end = env.unix_time() + cluster.lifetime;
        cluster.lifetime = days(1);
        let client = cluster.writer().await?;
        let load_until = async |end: Duration| {
            while env.unix_time() < end {
                client.update("INSERT DATA { <urn:a> <urn:is> 1 }").await?;
                let rows = client.rows("SELECT ?v { <urn:a> <urn:is> ?v }").await?;
                ensure!(rows.len() == 1);
                env.sleep(ms(250)).await;
            }
            Ok(())
        };
        load_until(first_end - seconds(40 * 60)).await?;

        let mut certificates = Vec::new();
        for name in topology.nodes.iter().map(|node| node.name.as_str()) {
            Credentials::load(&directory.path().join(name), name)?.save(issued.path())?;
            cluster.authority().renew(&env, &issued.path().join(format!("{name}.pem")))?;
            certificates.push(Credentials::load(issued.path(), name)?.certificate().to_vec());
        }
        let operator = cluster.operator().await?;
        ensure!(
            operator.ask("view-va-1a", &NodeRenewals { certificates }).await?.refused.is_empty()
        );
        load_until(first_end + seconds(10 * 60)).await?;

        for node in operator.directory.all_nodes() {
            let peer = operator.peer(&node.node).await?;
            ensure!(peer.info().not_after > first_end, "{} has its first certificate", node.node);
        }
        Ok(())
    });
}

/// The clocks run ahead: a day takes 2 seconds. Every node renews its certificate, which is valid
/// for 90 days. Clients read and write all the time, and never notice.
#[test]
#[ignore = ".ci/long large"]
fn certificates_are_renewed_for_200_days_without_an_interruption() {
    const RATE: u32 = 43_200;
    simulate_with_clock(22, RATE, async |world| {
        let directory = tempfile::tempdir()?;
        let mut cluster = SimCluster::prepare(world, few_nodes)?;
        cluster.certs = Some(directory.path().to_owned());
        let nodes = cluster.topology.clone();
        for (i, node) in (0..).zip(&nodes.nodes) {
            // As `beam cert node` does.
            cluster.lifetime = days(90) - days(18) * i / nodes.nodes.len() as u32;
            cluster.authority().save(&directory.path().join(node.name.as_str()))?;
            cluster.start_node(&node.name).await?;
        }
        cluster.lifetime = days(365);
        let env = cluster.env();
        let client = cluster.writer().await?;
        let begun = env.unix_time();
        let mut calls = 0;
        while env.unix_time() < begun + days(200) {
            let day = || format!("on day {}", (env.unix_time() - begun).as_secs() / 86_400);
            client.update("INSERT DATA { <urn:a> <urn:is> 1 }").await.with_context(day)?;
            let answer =
                client.query_all("SELECT ?v { <urn:a> <urn:is> ?v }", Position::Latest).await;
            ensure!(answer.with_context(day)?.rows.len() == 1);
            calls += 2;
            env.sleep(ms(250)).await;
        }
        ensure!(calls > 1000, "{calls} calls");
        Ok(())
    });
}
