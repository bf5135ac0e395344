//! Each story breaks a cluster in one way, and checks what the status says beyond the kind of its
//! finding.

pub use super::backups::*;

use super::setup::{BrokenCluster, PATIENCE, Setup};
use anyhow::{Result, ensure};
use beam_client::{Incident, Position, QueryText, Suspect};
use beam_control::health::{Health, Severity};
use beam_disk::sim::{Loss, SimDisk};
use beam_tests::layouts::{smallest_healthy, standard};
use beam_tests::recover::recover;
use beam_tests::{eventually, findings, ms, name, noise, partition, seconds};
use beam_wire::command::FORMAT;
use beam_wire::env::sim::Link;
use beam_wire::message::contain::NodeSuspects;
use beam_wire::message::log::{Change, MemberName};
use beam_wire::message::view::ViewHold;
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
        smallest_healthy(topology);
        topology.nodes.retain(|known| known.name != name(node));
    }
}

/// Sets the one-way delay between a node and the log nodes.
fn set_latency(story: &BrokenCluster, node: &str, delay_ms: u64) {
    for log in LOG {
        story.cluster.set_link(node, log, Link::of(ms(delay_ms)));
    }
}

/// Commits transactions that compress to some 20 KiB each.
async fn write_large(story: &BrokenCluster, count: usize) -> Result<()> {
    for _ in 0..count {
        let text = noise(story.env.random_u64(), 27_000);
        story.client.update(&format!("INSERT DATA {{ <urn:large> <urn:p> '{text}' }}")).await?;
    }
    Ok(())
}

pub async fn a_datacenter_is_down(setup: Setup) -> Result<BrokenCluster> {
    let mut story = setup.healthy_with(standard).await?;
    story.cluster.lose_datacenter("ie", Loss::Unsynced).await;
    let health = story.diagnosed().await?;
    let [finding] = &health.findings[..] else {
        anyhow::bail!("more than one finding:\n{}", findings(&health))
    };
    ensure!(finding.severity == Severity::Degraded && finding.is_outage());
    ensure!(
        finding.cause.to_string().starts_with("datacenter `ie` is down: reads and writes go on")
    );
    ensure!(needed(&health) == ["or", "va"]);
    story.write(1).await?;
    Ok(story)
}

pub async fn two_datacenters_have_voters(setup: Setup) -> Result<BrokenCluster> {
    let mut story = setup.start(without("log-ie")).await?;
    let health = story.diagnosed().await?;
    ensure!(needed(&health) == ["or", "va"]);
    story.until(|health| health.findings.len() == 1 && !health.findings[0].is_outage()).await?;
    Ok(story)
}

pub async fn learners_were_never_promoted(setup: Setup) -> Result<BrokenCluster> {
    let mut story = setup.healthy().await?;
    let members =
        ["log-or", "log-ie"].map(|node| MemberName { node: name(node), raft_id: None }).into();
    story.operator.change_log(Change::Remove { members }, true).await?;
    for datacenter in ["or", "ie"] {
        story
            .operator
            .change_log(
                Change::Add {
                    node: name(&format!("log-{datacenter}")),
                    datacenter: name(datacenter),
                },
                false,
            )
            .await?;
    }
    let health = story.diagnosed().await?;
    ensure!(health.sound_voters == 1 && needed(&health) == ["va"]);
    Ok(story)
}

pub async fn log_nodes_return_after_a_recovery(setup: Setup) -> Result<BrokenCluster> {
    let mut story = setup.healthy().await?;
    story.cluster.kill_nodes(&LOG[1..], Loss::Nothing).await;
    story.env.sleep(seconds(11)).await;
    recover(&mut story.cluster, &name("va"), PATIENCE).await?;
    story.cluster.start_nodes(&LOG[1..]).await?;
    let health = story.diagnosed().await?;
    ensure!(health.sound_voters == 1 && needed(&health).contains(&"va"));
    Ok(story)
}

pub async fn two_voters_are_down(setup: Setup) -> Result<BrokenCluster> {
    let mut story = setup.healthy().await?;
    story.cluster.kill_nodes(&LOG[..2], Loss::Nothing).await;
    ensure!(story.diagnosed().await?.severity() == Some(Severity::Unavailable));
    Ok(story)
}

pub async fn two_voters_lose_their_disks(setup: Setup) -> Result<BrokenCluster> {
    let mut story = setup.healthy().await?;
    story.cluster.kill_nodes(&LOG[1..], Loss::Nothing).await;
    story.cluster.wipe_logs(&LOG[1..]);
    story.cluster.start_nodes(&LOG[1..]).await?;
    // A recovery is refused while a leader was heard lately.
    story.env.sleep(seconds(11)).await;
    Ok(story)
}

pub async fn an_older_disk_is_half_of_what_is_left(setup: Setup) -> Result<BrokenCluster> {
    let mut story = setup.healthy().await?;
    let copy = story.cluster.log_disk("log-or").copy();
    story.write(3).await?;
    story.env.sleep(seconds(2)).await;
    story.cluster.kill_nodes(&LOG[1..], Loss::Nothing).await;
    story.cluster.set_disk("log-or", copy);
    story.cluster.start_node("log-or").await?;
    let health = story.diagnosed().await?;
    ensure!(health.severity() == Some(Severity::Unavailable) && health.sound_voters == 0);
    Ok(story)
}

pub async fn the_voters_are_cut_from_one_another(setup: Setup) -> Result<BrokenCluster> {
    let story = setup.healthy().await?;
    story.cluster.part(&["log-va"], &LOG[1..]);
    story.cluster.part(&["log-or"], &["log-ie"]);
    Ok(story)
}

pub async fn a_voter_is_down(setup: Setup) -> Result<BrokenCluster> {
    let mut story = setup.healthy().await?;
    story.cluster.kill_node("log-or", Loss::Nothing).await;
    ensure!(needed(&story.diagnosed().await?) == ["ie", "va"]);
    Ok(story)
}

pub async fn a_voter_loses_its_disk(setup: Setup) -> Result<BrokenCluster> {
    let mut story = setup.healthy().await?;
    story.cluster.kill_node("log-or", Loss::Nothing).await;
    story.cluster.wipe_logs(&["log-or"]);
    // So that it is seen before it has replaced itself.
    story.cluster.part(&["log-or"], &["log-va"]);
    story.cluster.start_node("log-or").await?;
    ensure!(needed(&story.diagnosed().await?) == ["ie", "va"]);
    story.cluster.heal();
    Ok(story)
}

pub async fn all_voters_lose_their_disks(setup: Setup) -> Result<BrokenCluster> {
    let mut story = setup.healthy().await?;
    story.cluster.kill_nodes(&LOG, Loss::Nothing).await;
    story.cluster.wipe_logs(&LOG);
    story.cluster.start_nodes(&LOG).await?;
    Ok(story)
}

pub async fn a_voter_returns_with_an_older_disk(setup: Setup) -> Result<BrokenCluster> {
    let mut story = setup.healthy().await?;
    let copy = story.cluster.log_disk("log-or").copy();
    story.write(3).await?;
    story.env.sleep(seconds(1)).await;
    story.cluster.kill_node("log-or", Loss::Nothing).await;
    story.cluster.set_disk("log-or", copy);
    story.cluster.start_node("log-or").await?;
    ensure!(needed(&story.diagnosed().await?) == ["ie", "va"]);
    Ok(story)
}

pub async fn a_log_disk_fails(setup: Setup) -> Result<BrokenCluster> {
    let mut story = setup.healthy().await?;
    story.cluster.log_disk("log-ie").fail_syncs(true);
    story.write(1).await?;
    let health = story.diagnosed().await?;
    ensure!(health.findings.len() == 1 && needed(&health) == ["or", "va"], "{}", findings(&health));
    Ok(story)
}

pub async fn a_voter_does_not_advance(setup: Setup) -> Result<BrokenCluster> {
    let mut story = setup.healthy().await?;
    story.cluster.part(&["log-ie"], &LOG[..2]);
    story.write(1).await?;
    let health = story.health().await?;
    ensure!(
        health.sound_voters == 2 && needed(&health) == ["or", "va"],
        "one entry is enough:\n{}",
        findings(&health)
    );
    story.diagnosed().await?;
    Ok(story)
}

pub async fn a_log_disk_is_full(setup: Setup) -> Result<BrokenCluster> {
    let mut story = setup.healthy().await?;
    let disk = story.cluster.log_disk("log-ie");
    disk.set_capacity(Some(disk.used()));
    story.write(1).await?;
    ensure!(needed(&story.diagnosed().await?) == ["or", "va"]);
    Ok(story)
}

pub async fn a_log_node_was_never_added(setup: Setup) -> Result<BrokenCluster> {
    let mut story = setup.healthy().await?;
    let like = story.cluster.node("log-or");
    story.cluster.join_node(Node { name: name("log-or-2"), ..like }).await?;
    Ok(story)
}

pub async fn a_datacenter_is_drained(setup: Setup) -> Result<BrokenCluster> {
    let story = setup.healthy().await?;
    story.operator.change_log(Change::Drain { datacenter: name("or") }, false).await?;
    Ok(story)
}

pub async fn the_log_grows(setup: Setup) -> Result<BrokenCluster> {
    let small_segments = |topology: &mut Topology| {
        smallest_healthy(topology);
        topology.log.segment_mib = Some(1);
    };
    let mut story = setup.healthy_with(small_segments).await?;
    story.cluster.kill_node("view-or-1a", Loss::Nothing).await;
    while story.operator.log.info(&name("log-va"), story.env.now() + PATIENCE).await?.bytes
        < 1 << 20
    {
        write_large(&story, 4).await?;
    }
    Ok(story)
}

pub async fn an_api_node_is_down(setup: Setup) -> Result<BrokenCluster> {
    let mut story = setup.healthy().await?;
    story.cluster.kill_node("api-or", Loss::Nothing).await;
    ensure!(needed(&story.diagnosed().await?) == ["va"]);
    Ok(story)
}

pub async fn a_node_is_not_in_dns(setup: Setup) -> Result<BrokenCluster> {
    let mut story = setup.start(without("view-or-1b")).await?;
    let like = story.cluster.node("view-or-1a");
    let address = SocketAddr::from(([10, 2, 3, 1], like.address.port())).into();
    story.cluster.edit_topology(|topology| {
        topology.nodes.push(Node { name: name("view-or-1b"), address, ..like })
    });
    story.cluster.start_node("view-or-1b").await?;
    let found = findings(&story.diagnosed().await?);
    ensure!(!found.contains("start view-or-1b"), "it runs:\n{found}");
    Ok(story)
}

pub async fn a_view_is_down(setup: Setup) -> Result<BrokenCluster> {
    let mut story = setup.healthy().await?;
    story.cluster.kill_node("view-or-1a", Loss::Nothing).await;
    ensure!(needed(&story.diagnosed().await?).is_empty());
    Ok(story)
}

pub async fn a_view_does_not_advance(setup: Setup) -> Result<BrokenCluster> {
    let mut story = setup.healthy().await?;
    story.cluster.part(&VIEWS[2..], &LOG);
    story.write(1).await?;
    ensure!(needed(&story.diagnosed().await?) == ["va"]);
    Ok(story)
}

/// A view lags far if it lacks more than four entries.
fn small_window(topology: &mut Topology) {
    smallest_healthy(topology);
    topology.verdicts.window = 32;
}

pub async fn a_view_lags_far(setup: Setup) -> Result<BrokenCluster> {
    let story = setup.healthy_with(small_window).await?;
    story.cluster.part(&["view-or-1a"], &LOG);
    story.write(8).await?;
    Ok(story)
}

pub async fn nodes_catch_up_slowly(setup: Setup) -> Result<BrokenCluster> {
    let mut story = setup.healthy_with(small_window).await?;
    let slow = ["view-or-1a", "log-ie"];
    story.cluster.kill_nodes(&slow, Loss::Nothing).await;
    write_large(&story, 60).await?;
    // New connections begin with a small window, so the entries take many round trips.
    slow.iter().for_each(|node| set_latency(&story, node, 300));
    story.cluster.start_nodes(&slow).await?;
    story.diagnosed().await?;
    slow.iter().for_each(|node| set_latency(&story, node, 1));
    Ok(story)
}

pub async fn a_view_cannot_apply_an_entry(setup: Setup) -> Result<BrokenCluster> {
    let mut story = setup.healthy().await?;
    story.cluster.kill_node("view-or-1a", Loss::Nothing).await;
    story.cluster.wipe_view("view-or-1a")?;
    story.cluster.formats.insert(name("view-or-1a"), FORMAT - 1);
    story.cluster.start_node("view-or-1a").await?;
    let found = findings(&story.diagnosed().await?);
    ensure!(found.contains("view view-or-1a has stopped applying the log: entry "), "{found}");
    ensure!(!found.contains("add a view") && !found.contains("wait"), "{found}");
    Ok(story)
}

/// Damages the disk of a view, and writes until the view has noticed that.
async fn break_view_disk(setup: Setup, damage: fn(&SimDisk)) -> Result<BrokenCluster> {
    let story = setup.healthy().await?;
    story.cluster.segment_disks("view-or-1a").iter().for_each(damage);
    for round in 0..20 {
        let facts: String =
            (0..200).map(|i| format!("<urn:s:{round}:{i}> <urn:p> {i} . ")).collect();
        story.client.update(&format!("INSERT DATA {{ {facts} }}")).await?;
        if !story.client.health().await?.problems.is_empty() {
            break;
        }
    }
    Ok(story)
}

pub async fn a_view_disk_is_full(setup: Setup) -> Result<BrokenCluster> {
    break_view_disk(setup, |disk| disk.set_capacity(Some(disk.used()))).await
}

pub async fn a_view_disk_fails(setup: Setup) -> Result<BrokenCluster> {
    break_view_disk(setup, |disk| disk.fail_syncs(true)).await
}

pub async fn views_return_to_a_new_log(setup: Setup) -> Result<BrokenCluster> {
    let mut story = setup.healthy().await?;
    story.write(5).await?;
    story.env.sleep(seconds(3)).await;
    story.cluster.kill_nodes(&[&LOG[..], &VIEWS].concat(), Loss::Nothing).await;
    story.cluster.wipe_logs(&LOG);
    story.cluster.start_nodes(&LOG).await?;
    story.env.sleep(seconds(8)).await;
    story.cluster.start_nodes(&VIEWS).await?;
    story.env.sleep(seconds(5)).await;
    ensure!(story.diagnosed().await?.severity() == Some(Severity::Unavailable));
    Ok(story)
}

pub async fn a_view_returns_with_lost_entries(setup: Setup) -> Result<BrokenCluster> {
    let mut story = setup.healthy().await?;
    let (survivors, view) = (["log-va", "view-va-1a", "view-va-1b", "view-or-1b"], "view-or-1a");
    story.cluster.kill_nodes(&survivors, Loss::Nothing).await;
    story.write(1).await?;
    story.env.sleep(seconds(3)).await;
    story.cluster.kill_nodes(&["log-or", "log-ie", view], Loss::Nothing).await;
    story.cluster.wipe_logs(&LOG[1..]);
    story.cluster.start_nodes(&[&survivors[..], &LOG[1..]].concat()).await?;
    story.env.sleep(seconds(11)).await;
    recover(&mut story.cluster, &name("va"), PATIENCE).await?;
    // So that its rebuild takes long enough to be seen.
    set_latency(&story, view, 300);
    story.cluster.start_node(view).await?;
    story.diagnosed().await?;
    set_latency(&story, view, 1);
    // The view was down for long, so the api node tries to connect only every 5 s. Until then it
    // reports the view as unreachable.
    let unreachable = async || {
        Ok(story.client.status().await?.views.iter().filter(|view| view.status.is_err()).count())
    };
    eventually("the api node has reconnected")
        .within(seconds(10))
        .sees(unreachable, |count| *count == 0)
        .await?;
    Ok(story)
}

pub async fn a_view_is_ejected(setup: Setup) -> Result<BrokenCluster> {
    let story = setup.healthy().await?;
    story.cluster.part(&["view-va-1a"], &["api-va"]);
    let has_ejected = async || {
        for _ in 0..50 {
            let queries = (0..4)
                .map(|_| story.client.query_all("SELECT * { <urn:a> ?p ?o }", Position::Recent));
            futures::future::try_join_all(queries).await?;
        }
        let metrics = story.client.metrics().await?;
        Ok(metrics
            .nodes
            .iter()
            .flat_map(|node| &node.status)
            .flat_map(|node| &node.api)
            .any(|api| !api.out.is_empty()))
    };
    eventually("the view is ejected")
        .within(seconds(5))
        .every_ms(0)
        .sees(has_ejected, |has| *has)
        .await?;
    story.cluster.heal();
    Ok(story)
}

pub async fn all_views_of_a_datacenter_are_down(setup: Setup) -> Result<BrokenCluster> {
    let mut story = setup.healthy_with(standard).await?;
    story
        .cluster
        .kill_nodes(&["view-ie-1a", "view-ie-1b", "view-ie-2a", "view-ie-2b"], Loss::Nothing)
        .await;
    let health = story.diagnosed().await?;
    ensure!(health.severity() == Some(Severity::Degraded) && health.findings[0].is_outage());
    let found = findings(&health);
    for i in [1, 2] {
        ensure!(found.contains(&format!("`ie` has no replica of partition {i}/2")), "{found}");
        ensure!(found.contains(&format!("start view-ie-{i}a and view-ie-{i}b:")), "{found}");
    }
    Ok(story)
}

pub async fn a_view_bootstraps(setup: Setup) -> Result<BrokenCluster> {
    let mut story = setup.healthy().await?;
    story.cluster.kill_node("view-or-1a", Loss::Nothing).await;
    story.cluster.wipe_view("view-or-1a")?;
    story.cluster.part(&["view-or-1a"], &[&LOG[..], &VIEWS].concat());
    story.cluster.start_node("view-or-1a").await?;
    story.diagnosed().await?;
    story.cluster.heal();
    Ok(story)
}

pub async fn a_datacenter_has_one_view(setup: Setup) -> Result<BrokenCluster> {
    setup.start(without("view-or-1b")).await
}

pub async fn a_view_holds_too_little(setup: Setup) -> Result<BrokenCluster> {
    let view = name("view-or-1a");
    let half = |topology: &mut Topology| {
        smallest_healthy(topology);
        topology
            .nodes
            .iter_mut()
            .filter(|node| node.name == view)
            .for_each(|node| node.serves = partition(1, 2));
    };
    let mut story = setup.start(half).await?;
    story.cluster.set_serves(&view, partition(1, 1));
    Ok(story)
}

pub async fn all_views_lose_their_disks(setup: Setup) -> Result<BrokenCluster> {
    let checkpoints = |topology: &mut Topology| {
        smallest_healthy(topology);
        topology.view.checkpoint = Some(16);
    };
    let mut story = setup.healthy_with(checkpoints).await?;
    for _ in 0..5 {
        story.write(8).await?;
    }
    story.cluster.truncate_log(&story.client, 16).await?;
    story.operator.back_up(&story.files.path().join("backup")).await?;
    story.cluster.kill_nodes(&VIEWS, Loss::Nothing).await;
    for view in VIEWS {
        story.cluster.wipe_view(view)?;
    }
    story.cluster.start_nodes(&VIEWS).await?;
    ensure!(story.diagnosed().await?.severity() == Some(Severity::Unavailable));
    Ok(story)
}

pub async fn the_topology_is_outdated(setup: Setup) -> Result<BrokenCluster> {
    let mut story = setup.healthy().await?;
    story.cluster.set_serves("view-or-1a", partition(1, 2));
    Ok(story)
}

pub async fn a_node_has_old_and_new_partitions(setup: Setup) -> Result<BrokenCluster> {
    let story = setup.healthy_with(standard).await?;
    story.operator.ask("view-or-1a", &ViewHold { serves: partition(1, 1) }).await?;
    Ok(story)
}

pub async fn a_certificate_expires(setup: Setup) -> Result<BrokenCluster> {
    let mut story = setup.healthy().await?;
    story.cluster.kill_node("api-or", Loss::Nothing).await;
    let usual = std::mem::replace(&mut story.cluster.lifetime, seconds(30));
    story.cluster.start_node("api-or").await?;
    story.cluster.lifetime = usual;
    Ok(story)
}

pub async fn a_query_is_quarantined(setup: Setup) -> Result<BrokenCluster> {
    let story = setup.healthy().await?;
    let crash =
        |id| Incident { id, node: name("view-va-1a"), at: story.env.unix_time(), is_hang: false };
    let suspect = Suspect {
        query: QueryText { fingerprint: 0xbad, beginning: "ASK {}".into() },
        incidents: vec![crash(1), crash(2)],
        allowed_at: Duration::ZERO,
        completed_at: Duration::ZERO,
    };
    story.operator.ask_all(&NodeSuspects { suspects: vec![suspect] }).await?;
    Ok(story)
}

pub async fn the_voter_of_a_replaced_datacenter_stays(setup: Setup) -> Result<BrokenCluster> {
    let mut story = setup.healthy().await?;
    let old = story.cluster.node("log-ie");
    story.cluster.kill_node("log-ie", Loss::Nothing).await;
    story.cluster.remove_datacenter(&old.datacenter);
    story.cluster.edit_topology(|topology| topology.datacenters.push(name("uk")));
    story.cluster.join_node(Node { name: name("log-uk"), datacenter: name("uk"), ..old }).await?;
    story.cluster.reload_topology()?;
    story
        .operator
        .change_log(Change::Add { node: name("log-uk"), datacenter: name("uk") }, false)
        .await?;
    story.operator.change_log(Change::Promote { nodes: vec![name("log-uk")] }, false).await?;
    Ok(story)
}

pub async fn the_backups_cannot_be_listed_in_time(setup: Setup) -> Result<BrokenCluster> {
    let mut story = setup.healthy().await?;
    let set_links = |story: &BrokenCluster, link| {
        LOG.iter().for_each(|log| story.cluster.set_link("api-va", log, link));
    };
    set_links(&story, Link::of(ms(400)));
    story.diagnosed().await?;
    set_links(&story, Link::default());
    Ok(story)
}
