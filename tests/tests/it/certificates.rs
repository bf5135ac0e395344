//! Certificates expire and are revoked while a cluster runs.

use anyhow::{Context, ensure};
use beam_certs::{Credentials, Revocations, Revoked, days};
use beam_control::health::gather;
use beam_server::local::checks;
use beam_tests::{SimCluster, with_large_stack};
use beam_wire::env::sim::SimWorld;
use beam_wire::message::node::NodeRenewals;
use beam_wire::{ClientRole, Name, Position, Role};
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(60);

/// The operator copies `revoked.txt` to one node.
#[test]
fn all_nodes_apply_a_revocation_within_a_minute() {
    with_large_stack(|| {
        SimWorld::run(21, |world| async move {
            let directory = tempfile::tempdir()?;
            let mut cluster =
                SimCluster::prepare(world, 0.0, |topology| topology.verdicts.slots_log2 = 14)?;
            cluster.certs = Some(directory.path().to_owned());
            for node in cluster.topology.clone().nodes.iter() {
                cluster.start_node(&node.name).await?;
            }
            let env = cluster.env();
            let home = cluster.topology.datacenters[0].clone();
            // The key of this admin is stolen, and the thief is connected to every node.
            let (peers, names, _) = cluster.nodes(&home)?;
            let clients = cluster.clients(PATIENCE).await?;
            names.ready(&env, PATIENCE).await?;
            let nodes: Vec<_> = [Role::Log, Role::View, Role::Api]
                .into_iter()
                .flat_map(|r| names.nodes_everywhere(r))
                .collect();
            ensure!(nodes.len() == cluster.topology.nodes.len());
            let mut connections = Vec::new();
            for node in &nodes {
                connections.push(peers.peer(&node.target(), beam_wire::quic::Lane::Calls).await?);
            }
            let thief = peers.endpoint().local_addr();
            let mut list = Revocations::default();
            list.add([cluster.authority().revoke(&env, Revoked::Name(Name::new("admin-1")?))?]);
            let one = &cluster.topology.nodes[7].name;
            list.save(&directory.path().join(one.as_str()))?;
            env.sleep(Duration::from_secs(60)).await;
            for (node, connection) in nodes.iter().zip(connections) {
                ensure!(connection.is_closed(), "{} still serves {thief}", node.node);
                let refused = peers.peer(&node.target(), beam_wire::quic::Lane::Calls).await;
                let refused =
                    refused.err().with_context(|| format!("{} lets a thief in", node.node))?;
                ensure!(refused.message.contains("revoked"), "{refused}");
            }
            checks::until_serving(&env, &clients, PATIENCE).await
        })
    });
}

/// An hour takes 36 seconds, and so long are the certificates valid.
#[test]
fn nodes_with_old_certificates_are_found() {
    with_large_stack(|| {
        SimWorld::run_with_clock(23, 100, |world| async move {
            let mut cluster =
                SimCluster::start(world, 0.0, |topology| topology.verdicts.slots_log2 = 12).await?;
            let home = cluster.topology.datacenters[0].clone();
            let client = cluster.clients(PATIENCE).await?.remove(&home).expect("it has a client");
            let topology = &cluster.topology;
            ensure!(gather(&client).await?.reports(topology).expiring.is_empty());
            let overdue = async || Ok(gather(&client).await?.reports(topology).expiring.len());
            let limit = Duration::from_secs(30);
            let waiting = beam_testbed::eventually("all are overdue").within(limit).every_ms(500);
            waiting.sees(overdue, |overdue| *overdue == topology.nodes.len()).await?;
            let gathered = gather(&client).await?;
            let found = gathered.reports(topology).expiring;
            let are_all_due = found.len() == topology.nodes.len();
            ensure!(are_all_due && found.iter().all(|node| node.days == 0), "{found:?}");
            Ok(())
        })
    });
}

/// An hour takes 36 seconds. One node gets the renewals of all, and a client reads and writes until
/// the first certificates have expired.
#[test]
fn renewals_that_one_node_gets_reach_all_without_a_failed_call() {
    with_large_stack(|| {
        SimWorld::run_with_clock(24, 100, |world| async move {
            let (directory, issued) = (tempfile::tempdir()?, tempfile::tempdir()?);
            let mut cluster = SimCluster::prepare(world, 0.0, |topology| {
                topology.verdicts.slots_log2 = 14;
                let home = topology.datacenters[0].clone();
                topology.nodes.retain(|node| node.has_role(Role::Log) || node.datacenter == home);
                topology.nodes.retain(|node| !node.name.as_str().ends_with('b'));
            })?;
            cluster.certs = Some(directory.path().to_owned());
            cluster.lifetime = Duration::from_secs(3600);
            let topology = cluster.topology.clone();
            for node in &topology.nodes {
                cluster.start_node(&node.name).await?;
            }
            let env = cluster.env();
            let first_end = env.unix_time() + cluster.lifetime;
            cluster.lifetime = days(1);
            let home = topology.datacenters[0].clone();
            let client =
                cluster.client(&home, std::slice::from_ref(&home), ClientRole::Writer).await?;
            checks::until_serving(&env, &[(home.clone(), client.clone())].into(), PATIENCE).await?;
            let load_until = async |end: Duration| {
                while env.unix_time() < end {
                    client.update("INSERT DATA { <urn:a> <urn:is> 1 }").await?;
                    let answer = client
                        .query_all("SELECT ?v { <urn:a> <urn:is> ?v }", Position::Latest)
                        .await?;
                    ensure!(answer.rows.len() == 1);
                    env.sleep(Duration::from_millis(250)).await;
                }
                Ok(())
            };
            load_until(first_end - Duration::from_secs(40 * 60)).await?;

            let mut certificates = Vec::new();
            for name in topology.nodes.iter().map(|node| node.name.as_str()) {
                Credentials::load(&directory.path().join(name), name)?.save(issued.path())?;
                cluster.authority().renew(&env, &issued.path().join(format!("{name}.pem")))?;
                certificates.push(Credentials::load(issued.path(), name)?.certificate().to_vec());
            }
            let (peers, names, _) = cluster.nodes(&home)?;
            names.ready(&env, PATIENCE).await?;
            let one = peers
                .peer(&names.nodes_everywhere(Role::View)[0].target(), beam_wire::quic::Lane::Calls)
                .await?;
            ensure!(
                one.ask(&NodeRenewals { certificates }, env.now() + PATIENCE)
                    .await?
                    .refused
                    .is_empty()
            );
            load_until(first_end + Duration::from_secs(10 * 60)).await?;

            for node in names.all_nodes() {
                let peer = peers.peer(&node.target(), beam_wire::quic::Lane::Calls).await?;
                ensure!(
                    peer.info().not_after > first_end,
                    "{} has its first certificate",
                    node.node
                );
            }
            Ok(())
        })
    });
}

/// The clocks run ahead: a day takes 2 seconds. Every node renews its certificate, which is valid
/// for 90 days. Clients read and write all the time, and never notice.
#[test]
#[ignore = ".ci/long large"]
fn certificates_are_renewed_for_200_days_without_an_interruption() {
    const RATE: u32 = 43_200;
    with_large_stack(|| {
        SimWorld::run_with_clock(22, RATE, |world| async move {
            let directory = tempfile::tempdir()?;
            let mut cluster = SimCluster::prepare(world, 0.0, |topology| {
                topology.verdicts.slots_log2 = 14;
                let home = topology.datacenters[0].clone();
                topology.nodes.retain(|node| node.has_role(Role::Log) || node.datacenter == home);
                topology.nodes.retain(|node| !node.name.as_str().ends_with('b'));
            })?;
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
            let home = nodes.datacenters[0].clone();
            let client =
                cluster.client(&home, std::slice::from_ref(&home), ClientRole::Writer).await?;
            checks::until_serving(&env, &[(home, client.clone())].into(), PATIENCE).await?;
            let begun = env.unix_time();
            let mut calls = 0;
            while env.unix_time() < begun + days(200) {
                let day = || format!("on day {}", (env.unix_time() - begun).as_secs() / 86_400);
                client.update("INSERT DATA { <urn:a> <urn:is> 1 }").await.with_context(day)?;
                let answer =
                    client.query_all("SELECT ?v { <urn:a> <urn:is> ?v }", Position::Latest).await;
                ensure!(answer.with_context(day)?.rows.len() == 1);
                calls += 2;
                env.sleep(Duration::from_millis(250)).await;
            }
            ensure!(calls > 1000, "{calls} calls");
            Ok(())
        })
    });
}
