//! Nodes that have host names, and come back at other IP addresses, as pods do.

use anyhow::{Context, Result, ensure};
use beam_client::{Client, Position, Term};
use beam_disk::sim::Loss;
use beam_server::node::NotReady;
use beam_tests::layouts::empty_topology;
use beam_tests::{ClientExt, SimCluster, eventually, iri, ms, name, seconds, simulate};
use beam_wire::env::HostError;
use beam_wire::env::sim::SimWorld;
use beam_wire::topology::{Address, Topology, TopologyDns};
use beam_wire::{ClientRole, Name, Role};
use std::cell::Cell;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

/// Each node crashes in turn, and the next one does as soon as it is ready again. So writes soon
/// depend on nodes that have moved.
#[test]
fn no_write_fails_while_all_nodes_move() {
    simulate(1, async |world| {
        let mut cluster = start(world).await?;
        let client = cluster.client_in("va", ClientRole::Admin).await?;
        let is_done = Cell::new(false);
        let moving = async {
            for (number, node) in (1..).zip(names(&cluster)) {
                move_node(&mut cluster, &node, [10, 9, 9, number].into()).await?;
            }
            is_done.set(true);
            anyhow::Ok(())
        };
        let (written, ()) = futures::try_join!(write_until(&client, &is_done), moving)?;

        let stored = client.query_all("SELECT ?n { <urn:s> <urn:p> ?n }", Position::Latest).await?;
        ensure!(
            stored.rows.len() == written,
            "{} of {written} writes are stored",
            stored.rows.len()
        );
        let reports = client.config_reports().await?;
        ensure!(
            reports.len() == 7 && reports.iter().all(|report| report.unanswered.is_empty()),
            "{reports:?}"
        );
        Ok(())
    });
}

#[test]
fn an_outage_of_dns_is_reported_and_cuts_off_no_node() {
    simulate(2, async |world| {
        let mut cluster = start(world).await?;
        let client = cluster.client_in("va", ClientRole::Admin).await?;
        write(&client, 0).await?;

        // An api node never dials a client, so the client must remember the address.
        let api = name("api-va");
        cluster.world.dns().set_host(&host(&api), Err(HostError::Failed("no server".into())));
        cluster.kill_node(&api, Loss::Unsynced).await;
        cluster.sleep(seconds(5)).await;
        cluster.start_node(&api).await?;
        write(&client, 1).await?;

        cluster.world.dns().set_host(&host(&name("view-or")), Err(HostError::NotFound));
        cluster.sleep(seconds(1)).await;
        let reports = client.config_reports().await?;
        let report =
            reports.iter().find(|report| report.node == name("log-ie")).context("it reports")?;
        let expected = [(name("view-or"), "view-or.pods.test: host name not found".to_owned())];
        ensure!(report.unanswered == expected, "{report:?}");
        Ok(())
    });
}

/// If such a node counted as ready, a rolling restart would go on to stop the quorum.
#[test]
fn a_log_node_with_an_empty_disk_is_ready_only_as_a_voter() {
    simulate(3, async |world| {
        let mut cluster = start(world).await?;
        let node = name("log-ie");
        cluster.kill_node(&node, Loss::Nothing).await;
        cluster.wipe_logs(&[&node]);
        cluster.start_node(&node).await?;
        let readiness = cluster.readiness(&node)?;
        let obstacle = async || Ok(readiness().err());
        eventually("it is no voter")
            .every_ms(10)
            .sees(obstacle, |why| *why == Some(NotReady::NoVoter))
            .await?;
        eventually("it is ready").every_ms(10).sees(obstacle, Option::is_none).await?;

        cluster.kill_node("log-or", Loss::Nothing).await;
        write(&cluster.client_in("va", ClientRole::Admin).await?, 0).await
    });
}

/// Starts the nodes before DNS has any of their names, and returns when all are ready.
async fn start(world: SimWorld) -> Result<SimCluster> {
    let nodes = empty_topology(&["va", "or", "ie"]).everywhere("log", &[Role::Log]);
    let nodes = nodes.everywhere("view", &[Role::View]).node("api-va", "va", &[Role::Api]);
    let mut cluster = SimCluster::of(world, nodes.build())?;
    cluster.adjust = |options| options.topology = Arc::new(with_host_names(&options.topology));
    let file = TopologyDns::new(&with_host_names(&cluster.topology));
    for record in cluster.topology.srv_records() {
        cluster
            .world
            .dns()
            .set(&record.service, Ok(file.find(&record.service).context("the file has it")?));
    }

    let mut checks = Vec::new();
    for node in names(&cluster) {
        cluster.start_node(&node).await?;
        checks.push(cluster.readiness(&node)?);
    }
    let states = async || Ok(Vec::from_iter(checks.iter().map(|readiness| readiness())));
    cluster.sleep(seconds(5)).await;
    let early = states().await?;
    ensure!(early.iter().all(|state| matches!(state, Err(NotReady::NoLog(_)))), "{early:?}");

    for node in &cluster.topology.nodes {
        cluster.world.dns().set_host(&host(&node.name), Ok(vec![node.bind().ip()]));
    }
    eventually("all nodes are ready")
        .within(seconds(15))
        .sees(states, |all| all.iter().all(Result::is_ok))
        .await?;
    Ok(cluster)
}

/// The topology that the nodes read. That of the cluster says where they really listen.
fn with_host_names(topology: &Topology) -> Topology {
    let mut topology = topology.clone();
    for node in &mut topology.nodes {
        node.address = Address::Host { name: host(&node.name), port: node.address.port() };
    }
    topology
}

fn host(node: &Name) -> String {
    format!("{node}.pods.test")
}

fn names(cluster: &SimCluster) -> Vec<Name> {
    cluster.topology.nodes.iter().map(|node| node.name.clone()).collect()
}

/// The name leaves DNS with the crash, and returns a while after the node has.
async fn move_node(cluster: &mut SimCluster, name: &Name, to: IpAddr) -> Result<()> {
    cluster.kill_node(name, Loss::Unsynced).await;
    cluster.world.dns().set_host(&host(name), Err(HostError::NotFound));
    cluster.sleep(seconds(1)).await;

    let mut nodes = Arc::make_mut(&mut cluster.topology).nodes.iter_mut();
    let node = nodes.find(|node| node.name == *name).context("it is in the topology")?;
    node.address = SocketAddr::new(to, node.address.port()).into();
    cluster.start_node(name).await?;
    let readiness = cluster.readiness(name)?;
    cluster.sleep(seconds(2)).await;
    cluster.world.dns().set_host(&host(name), Ok(vec![to]));
    let obstacle = async || Ok(readiness().err());
    eventually(format!("{name} is ready"))
        .within(seconds(15))
        .sees(obstacle, Option::is_none)
        .await?;
    Ok(())
}

/// Returns the number of writes. The last one begins after the end.
async fn write_until(client: &Client, is_done: &Cell<bool>) -> Result<usize> {
    let mut written = 0;
    loop {
        let is_last = is_done.get();
        write(client, written).await?;
        written += 1;
        if is_last {
            return Ok(written);
        }
        client.env().sleep(ms(300)).await;
    }
}

async fn write(client: &Client, number: usize) -> Result<()> {
    let fact = [iri("urn:s"), iri("urn:p"), Term::string(number.to_string())];
    client.insert(fact).await.with_context(|| format!("write {number}"))?;
    Ok(())
}
