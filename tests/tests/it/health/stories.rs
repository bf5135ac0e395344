//! Each story breaks a cluster in one way, and checks what the status says beyond the kind of its
//! finding.

pub use super::backups::*;

use super::site::{PATIENCE, Setup, Site, smallest, text};
use anyhow::{Context, Result, ensure};
use beam_backup::Source;
use beam_backup::directory::database::back_up_database;
use beam_client::{Incident, Position, QueryText, Suspect};
use beam_control::health::{Health, Severity};
use beam_disk::sim::{Loss, SimDisk, SimDiskOptions};
use beam_remote::view::RemoteViews;
use beam_testbed::{eventually, name, partition};
use beam_tests::recover::recover;
use beam_wire::Name;
use beam_wire::command::FORMAT;
use beam_wire::env::sim::Link;
use beam_wire::message::contain::NodeSuspects;
use beam_wire::message::log::{Change, MemberName};
use beam_wire::message::view::ViewHold;
use beam_wire::quic::Lane;
use beam_wire::topology::{Node, Topology};
use std::net::SocketAddr;
use std::time::Duration;

pub use super::ailments::*;
pub use super::config::*;
pub use super::damage::*;
pub use super::restoring::*;

pub const LOG: [&str; 3] = ["log-va", "log-or", "log-ie"];
const VIEWS: [&str; 4] = ["view-va-1a", "view-va-1b", "view-or-1a", "view-or-1b"];

/// The datacenters that cannot be lost.
fn needed(health: &Health) -> Vec<&str> {
    health.losses.iter().map(|loss| loss.datacenter.as_str()).collect()
}

fn without(node: &'static str) -> impl FnOnce(&mut Topology) {
    move |topology| {
        smallest(topology);
        topology.nodes.retain(|known| known.name != name(node));
    }
}

pub fn wipe_log(site: &mut Site, node: &str) {
    site.cluster.set_disk(&name(node), SimDisk::new(&site.env, SimDiskOptions::default()));
}

/// Sets the one-way delay between a node and the log nodes.
fn set_latency(site: &Site, node: &str, ms: u64) {
    for log in LOG {
        site.cluster.world.net().set_link(
            site.address(node),
            site.address(log),
            Link::of(Duration::from_millis(ms)),
        );
    }
}

/// Commits transactions that compress to some 20 KiB each.
async fn write_large(site: &Site, count: usize) -> Result<()> {
    for _ in 0..count {
        let noise: String = (0..2500).map(|_| format!("{:016x}", site.env.random_u64())).collect();
        site.client.update(&format!("INSERT DATA {{ <urn:large> <urn:p> '{noise}' }}")).await?;
    }
    Ok(())
}

pub async fn a_datacenter_is_down(setup: Setup) -> Result<Site> {
    let mut site = setup.healthy_with(|_| {}).await?;
    site.cluster.lose_datacenter(&name("ie"), Loss::Unsynced).await;
    let health = site.diagnosed().await?;
    let [finding] = &health.findings[..] else {
        anyhow::bail!("more than one finding:\n{}", text(&health))
    };
    ensure!(finding.severity == Severity::Degraded && finding.is_outage());
    ensure!(
        finding.cause.to_string().starts_with("datacenter `ie` is down: reads and writes go on")
    );
    ensure!(needed(&health) == ["or", "va"]);
    site.write(1).await?;
    Ok(site)
}

pub async fn two_datacenters_have_voters(setup: Setup) -> Result<Site> {
    let mut site = setup.start(without("log-ie")).await?;
    let health = site.diagnosed().await?;
    ensure!(needed(&health) == ["or", "va"]);
    site.until(|health| health.findings.len() == 1 && !health.findings[0].is_outage()).await?;
    Ok(site)
}

pub async fn learners_were_never_promoted(setup: Setup) -> Result<Site> {
    let mut site = setup.healthy().await?;
    let members =
        ["log-or", "log-ie"].map(|node| MemberName { node: name(node), raft_id: None }).into();
    site.change(Change::Remove { members }, true).await?;
    for datacenter in ["or", "ie"] {
        site.change(
            Change::Add { node: name(&format!("log-{datacenter}")), datacenter: name(datacenter) },
            false,
        )
        .await?;
    }
    let health = site.diagnosed().await?;
    ensure!(health.sound_voters == 1 && needed(&health) == ["va"]);
    Ok(site)
}

pub async fn log_nodes_return_after_a_recovery(setup: Setup) -> Result<Site> {
    let mut site = setup.healthy().await?;
    site.kill(&LOG[1..]).await;
    site.env.sleep(Duration::from_secs(11)).await;
    recover(&mut site.cluster, &name("va"), PATIENCE).await?;
    site.start(&LOG[1..]).await?;
    let health = site.diagnosed().await?;
    ensure!(health.sound_voters == 1 && needed(&health).contains(&"va"));
    Ok(site)
}

pub async fn two_voters_are_down(setup: Setup) -> Result<Site> {
    let mut site = setup.healthy().await?;
    site.kill(&LOG[..2]).await;
    ensure!(site.diagnosed().await?.severity() == Some(Severity::Unavailable));
    Ok(site)
}

pub async fn two_voters_lose_their_disks(setup: Setup) -> Result<Site> {
    let mut site = setup.healthy().await?;
    site.kill(&LOG[1..]).await;
    LOG[1..].iter().for_each(|node| wipe_log(&mut site, node));
    site.start(&LOG[1..]).await?;
    // A recovery is refused while a leader was heard lately.
    site.env.sleep(Duration::from_secs(11)).await;
    Ok(site)
}

pub async fn an_older_disk_is_half_of_what_is_left(setup: Setup) -> Result<Site> {
    let mut site = setup.healthy().await?;
    let copy = site.cluster.disk(&name("log-or")).context("its disk")?.copy();
    site.write(3).await?;
    site.env.sleep(Duration::from_secs(2)).await;
    site.kill(&LOG[1..]).await;
    site.cluster.set_disk(&name("log-or"), copy);
    site.start(&["log-or"]).await?;
    let health = site.diagnosed().await?;
    ensure!(health.severity() == Some(Severity::Unavailable) && health.sound_voters == 0);
    Ok(site)
}

pub async fn the_voters_are_cut_from_one_another(setup: Setup) -> Result<Site> {
    let site = setup.healthy().await?;
    site.cut("log-va", &LOG[1..]);
    site.cut("log-or", &["log-ie"]);
    Ok(site)
}

pub async fn a_voter_is_down(setup: Setup) -> Result<Site> {
    let mut site = setup.healthy().await?;
    site.kill(&["log-or"]).await;
    ensure!(needed(&site.diagnosed().await?) == ["ie", "va"]);
    Ok(site)
}

pub async fn a_voter_loses_its_disk(setup: Setup) -> Result<Site> {
    let mut site = setup.healthy().await?;
    site.kill(&["log-or"]).await;
    wipe_log(&mut site, "log-or");
    // So that it is seen before it has replaced itself.
    site.cut("log-or", &["log-va"]);
    site.start(&["log-or"]).await?;
    ensure!(needed(&site.diagnosed().await?) == ["ie", "va"]);
    site.cluster.world.net().heal();
    Ok(site)
}

pub async fn all_voters_lose_their_disks(setup: Setup) -> Result<Site> {
    let mut site = setup.healthy().await?;
    site.kill(&LOG).await;
    LOG.iter().for_each(|node| wipe_log(&mut site, node));
    site.start(&LOG).await?;
    Ok(site)
}

pub async fn a_voter_returns_with_an_older_disk(setup: Setup) -> Result<Site> {
    let mut site = setup.healthy().await?;
    let copy = site.cluster.disk(&name("log-or")).context("its disk")?.copy();
    site.write(3).await?;
    site.env.sleep(Duration::from_secs(1)).await;
    site.kill(&["log-or"]).await;
    site.cluster.set_disk(&name("log-or"), copy);
    site.start(&["log-or"]).await?;
    ensure!(needed(&site.diagnosed().await?) == ["ie", "va"]);
    Ok(site)
}

pub async fn a_log_disk_fails(setup: Setup) -> Result<Site> {
    let mut site = setup.healthy().await?;
    site.cluster.disk(&name("log-ie")).context("its disk")?.fail_syncs(true);
    site.write(1).await?;
    let health = site.diagnosed().await?;
    ensure!(health.findings.len() == 1 && needed(&health) == ["or", "va"], "{}", text(&health));
    Ok(site)
}

pub async fn a_voter_does_not_advance(setup: Setup) -> Result<Site> {
    let mut site = setup.healthy().await?;
    site.cut("log-ie", &LOG[..2]);
    site.write(1).await?;
    let health = site.health().await?;
    ensure!(
        health.sound_voters == 2 && needed(&health) == ["or", "va"],
        "one entry is enough:\n{}",
        text(&health)
    );
    site.diagnosed().await?;
    Ok(site)
}

pub async fn a_log_disk_is_full(setup: Setup) -> Result<Site> {
    let mut site = setup.healthy().await?;
    let disk = site.cluster.disk(&name("log-ie")).context("its disk")?;
    disk.set_capacity(Some(disk.used()));
    site.write(1).await?;
    ensure!(needed(&site.diagnosed().await?) == ["or", "va"]);
    Ok(site)
}

pub async fn a_log_node_was_never_added(setup: Setup) -> Result<Site> {
    let mut site = setup.healthy().await?;
    let like = site.cluster.topology.node(&name("log-or")).context("log-or")?.clone();
    site.cluster.join_node(Node { name: name("log-or-2"), ..like }, 0.0).await?;
    Ok(site)
}

pub async fn a_datacenter_is_drained(setup: Setup) -> Result<Site> {
    let site = setup.healthy().await?;
    site.change(Change::Drain { datacenter: name("or") }, false).await?;
    Ok(site)
}

pub async fn the_log_grows(setup: Setup) -> Result<Site> {
    let small_segments = |topology: &mut Topology| {
        smallest(topology);
        topology.log.segment_mib = Some(1);
    };
    let mut site = setup.healthy_with(small_segments).await?;
    site.kill(&["view-or-1a"]).await;
    while site.log.info(&name("log-va"), site.env.now() + PATIENCE).await?.bytes < 1 << 20 {
        write_large(&site, 4).await?;
    }
    Ok(site)
}

pub async fn an_api_node_is_down(setup: Setup) -> Result<Site> {
    let mut site = setup.healthy().await?;
    site.kill(&["api-or"]).await;
    ensure!(needed(&site.diagnosed().await?) == ["va"]);
    Ok(site)
}

pub async fn a_node_is_not_in_dns(setup: Setup) -> Result<Site> {
    let mut site = setup.start(without("view-or-1b")).await?;
    let like = site.cluster.topology.node(&name("view-or-1a")).context("a view")?.clone();
    let address = SocketAddr::from(([10, 2, 3, 1], like.address.port())).into();
    site.edit_topology(|topology| {
        topology.nodes.push(Node { name: name("view-or-1b"), address, ..like })
    });
    site.start(&["view-or-1b"]).await?;
    let found = text(&site.diagnosed().await?);
    ensure!(!found.contains("start view-or-1b"), "it runs:\n{found}");
    Ok(site)
}

pub async fn a_view_is_down(setup: Setup) -> Result<Site> {
    let mut site = setup.healthy().await?;
    site.kill(&["view-or-1a"]).await;
    ensure!(needed(&site.diagnosed().await?).is_empty());
    Ok(site)
}

pub async fn a_view_does_not_advance(setup: Setup) -> Result<Site> {
    let mut site = setup.healthy().await?;
    VIEWS[2..].iter().for_each(|view| site.cut(view, &LOG));
    site.write(1).await?;
    ensure!(needed(&site.diagnosed().await?) == ["va"]);
    Ok(site)
}

/// A view lags far if it lacks more than four entries.
fn small_window(topology: &mut Topology) {
    smallest(topology);
    topology.verdicts.window = 32;
}

pub async fn a_view_lags_far(setup: Setup) -> Result<Site> {
    let site = setup.healthy_with(small_window).await?;
    site.cut("view-or-1a", &LOG);
    site.write(8).await?;
    Ok(site)
}

pub async fn nodes_catch_up_slowly(setup: Setup) -> Result<Site> {
    let mut site = setup.healthy_with(small_window).await?;
    let slow = ["view-or-1a", "log-ie"];
    site.kill(&slow).await;
    write_large(&site, 60).await?;
    // New connections begin with a small window, so the entries take many round trips.
    slow.iter().for_each(|node| set_latency(&site, node, 300));
    site.start(&slow).await?;
    site.diagnosed().await?;
    slow.iter().for_each(|node| set_latency(&site, node, 1));
    Ok(site)
}

pub async fn a_view_cannot_apply_an_entry(setup: Setup) -> Result<Site> {
    let mut site = setup.healthy().await?;
    site.kill(&["view-or-1a"]).await;
    site.cluster.wipe_view(&name("view-or-1a"))?;
    site.cluster.formats.insert(name("view-or-1a"), FORMAT - 1);
    site.start(&["view-or-1a"]).await?;
    let found = text(&site.diagnosed().await?);
    ensure!(found.contains("view view-or-1a has stopped applying the log: entry "), "{found}");
    ensure!(!found.contains("add a view") && !found.contains("wait"), "{found}");
    Ok(site)
}

/// Damages the disk of a view, and writes until the view has noticed that.
async fn break_view_disk(setup: Setup, damage: fn(&SimDisk)) -> Result<Site> {
    let site = setup.healthy().await?;
    site.cluster.segment_disks(&name("view-or-1a")).iter().for_each(damage);
    for round in 0..20 {
        let facts: String =
            (0..200).map(|i| format!("<urn:s:{round}:{i}> <urn:p> {i} . ")).collect();
        site.client.update(&format!("INSERT DATA {{ {facts} }}")).await?;
        if !site.client.health().await?.problems.is_empty() {
            break;
        }
    }
    Ok(site)
}

pub async fn a_view_disk_is_full(setup: Setup) -> Result<Site> {
    break_view_disk(setup, |disk| disk.set_capacity(Some(disk.used()))).await
}

pub async fn a_view_disk_fails(setup: Setup) -> Result<Site> {
    break_view_disk(setup, |disk| disk.fail_syncs(true)).await
}

pub async fn views_return_to_a_new_log(setup: Setup) -> Result<Site> {
    let mut site = setup.healthy().await?;
    site.write(5).await?;
    site.env.sleep(Duration::from_secs(3)).await;
    site.kill(&[&LOG[..], &VIEWS].concat()).await;
    LOG.iter().for_each(|node| wipe_log(&mut site, node));
    site.start(&LOG).await?;
    site.env.sleep(Duration::from_secs(8)).await;
    site.start(&VIEWS).await?;
    site.env.sleep(Duration::from_secs(5)).await;
    ensure!(site.diagnosed().await?.severity() == Some(Severity::Unavailable));
    Ok(site)
}

pub async fn a_view_returns_with_lost_entries(setup: Setup) -> Result<Site> {
    let mut site = setup.healthy().await?;
    let (survivors, view) = (["log-va", "view-va-1a", "view-va-1b", "view-or-1b"], "view-or-1a");
    site.kill(&survivors).await;
    site.write(1).await?;
    site.env.sleep(Duration::from_secs(3)).await;
    site.kill(&["log-or", "log-ie", view]).await;
    LOG[1..].iter().for_each(|node| wipe_log(&mut site, node));
    site.start(&[&survivors[..], &LOG[1..]].concat()).await?;
    site.env.sleep(Duration::from_secs(11)).await;
    recover(&mut site.cluster, &name("va"), PATIENCE).await?;
    // So that its rebuild takes long enough to be seen.
    set_latency(&site, view, 300);
    site.start(&[view]).await?;
    site.diagnosed().await?;
    set_latency(&site, view, 1);
    // The view was down for long, so the api node tries to connect only every 5 s. Until then it
    // reports the view as unreachable.
    let unreachable = async || {
        Ok(site.client.status().await?.views.iter().filter(|view| view.status.is_err()).count())
    };
    eventually("the api node has reconnected")
        .within(Duration::from_secs(10))
        .sees(unreachable, |count| *count == 0)
        .await?;
    Ok(site)
}

pub async fn a_view_is_ejected(setup: Setup) -> Result<Site> {
    let site = setup.healthy().await?;
    site.cut("view-va-1a", &["api-va"]);
    let has_ejected = async || {
        for _ in 0..50 {
            let queries = (0..4)
                .map(|_| site.client.query_all("SELECT * { <urn:a> ?p ?o }", Position::Recent));
            futures::future::try_join_all(queries).await?;
        }
        let metrics = site.client.metrics().await?;
        Ok(metrics
            .nodes
            .iter()
            .flat_map(|node| &node.status)
            .flat_map(|node| &node.api)
            .any(|api| !api.out.is_empty()))
    };
    eventually("the view is ejected")
        .within(Duration::from_secs(5))
        .every_ms(0)
        .sees(has_ejected, |has| *has)
        .await?;
    site.cluster.world.net().heal();
    Ok(site)
}

pub async fn all_views_of_a_datacenter_are_down(setup: Setup) -> Result<Site> {
    let mut site = setup.healthy_with(|_| {}).await?;
    site.kill(&["view-ie-1a", "view-ie-1b", "view-ie-2a", "view-ie-2b"]).await;
    let health = site.diagnosed().await?;
    ensure!(health.severity() == Some(Severity::Degraded) && health.findings[0].is_outage());
    let found = text(&health);
    for i in [1, 2] {
        ensure!(found.contains(&format!("`ie` has no replica of partition {i}/2")), "{found}");
        ensure!(found.contains(&format!("start view-ie-{i}a and view-ie-{i}b:")), "{found}");
    }
    Ok(site)
}

pub async fn a_view_bootstraps(setup: Setup) -> Result<Site> {
    let mut site = setup.healthy().await?;
    site.kill(&["view-or-1a"]).await;
    site.cluster.wipe_view(&name("view-or-1a"))?;
    site.cut("view-or-1a", &[&LOG[..], &VIEWS].concat());
    site.start(&["view-or-1a"]).await?;
    site.diagnosed().await?;
    site.cluster.world.net().heal();
    Ok(site)
}

pub async fn a_datacenter_has_one_view(setup: Setup) -> Result<Site> {
    setup.start(without("view-or-1b")).await
}

pub async fn a_view_holds_too_little(setup: Setup) -> Result<Site> {
    let view = name("view-or-1a");
    let half = |topology: &mut Topology| {
        smallest(topology);
        topology
            .nodes
            .iter_mut()
            .filter(|node| node.name == view)
            .for_each(|node| node.serves = partition(1, 2));
    };
    let mut site = setup.start(half).await?;
    site.set_partition(&view, partition(1, 1));
    Ok(site)
}

pub async fn all_views_lose_their_disks(setup: Setup) -> Result<Site> {
    let checkpoints = |topology: &mut Topology| {
        smallest(topology);
        topology.view.checkpoint = Some(16);
    };
    let mut site = setup.healthy_with(checkpoints).await?;
    for _ in 0..5 {
        site.write(8).await?;
    }
    site.cluster.truncate_log(&site.client, 16, PATIENCE).await?;
    let views =
        RemoteViews::start(&site.env, site.peers.clone(), site.directory.clone(), name("va"));
    let cluster = site.cluster.topology.cluster.clone();
    let source =
        Source { cluster, me: Name::new("backup")?, log: site.log.clone(), views, idle: PATIENCE };
    back_up_database(&site.env, source, &site.files.path().join("backup"), |_| {}).await?;
    site.kill(&VIEWS).await;
    for view in VIEWS {
        site.cluster.wipe_view(&name(view))?;
    }
    site.start(&VIEWS).await?;
    ensure!(site.diagnosed().await?.severity() == Some(Severity::Unavailable));
    Ok(site)
}

pub async fn the_topology_is_outdated(setup: Setup) -> Result<Site> {
    let mut site = setup.healthy().await?;
    site.set_partition(&name("view-or-1a"), partition(1, 2));
    Ok(site)
}

pub async fn a_node_has_old_and_new_partitions(setup: Setup) -> Result<Site> {
    let site = setup.healthy_with(|_| {}).await?;
    let node = site.directory.find(&name("view-or-1a")).context("it is in DNS")?;
    let peer = site.peers.peer(&node.target(), Lane::Calls).await?;
    peer.ask(&ViewHold { serves: partition(1, 1) }, site.env.now() + PATIENCE).await?;
    Ok(site)
}

pub async fn a_certificate_expires(setup: Setup) -> Result<Site> {
    let mut site = setup.healthy().await?;
    site.kill(&["api-or"]).await;
    let usual = std::mem::replace(&mut site.cluster.lifetime, Duration::from_secs(30));
    site.start(&["api-or"]).await?;
    site.cluster.lifetime = usual;
    Ok(site)
}

pub async fn a_query_is_quarantined(setup: Setup) -> Result<Site> {
    let site = setup.healthy().await?;
    let crash =
        |id| Incident { id, node: name("view-va-1a"), at: site.env.unix_time(), is_hang: false };
    let suspect = Suspect {
        query: QueryText { fingerprint: 0xbad, beginning: "ASK {}".into() },
        incidents: vec![crash(1), crash(2)],
        allowed_at: Duration::ZERO,
        completed_at: Duration::ZERO,
    };
    site.ask_all(&NodeSuspects { suspects: vec![suspect] }).await?;
    Ok(site)
}

pub async fn the_voter_of_a_replaced_datacenter_stays(setup: Setup) -> Result<Site> {
    let mut site = setup.healthy().await?;
    let old = site.cluster.topology.node(&name("log-ie")).context("it is in the topology")?.clone();
    site.kill(&["log-ie"]).await;
    site.cluster.remove_datacenter(&old.datacenter);
    site.edit_topology(|topology| topology.datacenters.push(name("uk")));
    site.cluster
        .join_node(Node { name: name("log-uk"), datacenter: name("uk"), ..old }, 0.0)
        .await?;
    site.cluster.reload_topology()?;
    site.change(Change::Add { node: name("log-uk"), datacenter: name("uk") }, false).await?;
    site.change(Change::Promote { nodes: vec![name("log-uk")] }, false).await?;
    Ok(site)
}

pub async fn the_backups_cannot_be_listed_in_time(setup: Setup) -> Result<Site> {
    let mut site = setup.healthy().await?;
    let (net, api, log_nodes) = (
        site.cluster.world.net().clone(),
        site.address("api-va"),
        LOG.map(|node| site.address(node)),
    );
    let set_links = |link| log_nodes.iter().for_each(|log_node| net.set_link(api, *log_node, link));
    set_links(Link::of(Duration::from_millis(400)));
    site.diagnosed().await?;
    set_links(Link::default());
    Ok(site)
}
