//! An operator who knows nothing but the remedies.

use super::site::{PATIENCE, Site, text};
use anyhow::{Context, Result, ensure};
use beam_backup::directory::fill::fill;
use beam_client::Position;
use beam_control::coverage::Remedy as Replicas;
use beam_control::health::Remedy;
use beam_control::repartition::{Layout, Nodes, plan};
use beam_disk::sim::Loss;
use beam_log::recovery::rebuild::rebuild;
use beam_quarantine::suspects::Suspects;
use beam_testbed::{eventually, name, partition};
use beam_tests::recover::recover;
use beam_wire::Timestamp;
use beam_wire::message::contain::NodeSuspects;
use beam_wire::message::log::{Change, MemberName};
use beam_wire::topology::Node;
use beam_wire::{Name, Role};
use std::time::Duration;

/// How long the operator lets a remedy work before the next one. A voter or view that has just
/// started lags for a moment.
const SETTLE_FOR: Duration = Duration::from_secs(3);

/// Carries out the remedy of the story's finding, then those of the findings that are left, each
/// once, until the cluster is healthy.
pub async fn repair(site: &mut Site) -> Result<()> {
    let mut next = site.expected().await?.remedy;
    let (mut done, mut seen_before) = (Vec::new(), Vec::new());
    let give_up = site.env.now() + PATIENCE;
    loop {
        if let Some(remedy) = next {
            println!("-> {remedy}");
            Box::pin(carry_out(site, &remedy)).await.with_context(|| remedy.to_string())?;
            done.push(remedy);
            site.env.sleep(SETTLE_FOR).await;
        }
        site.cluster.restart_requested().await?;
        let health = site.health().await?;
        if health.findings.is_empty() {
            ensure!(health.losses.is_empty(), "healthy, but not without {:?}", health.losses);
            return site.write(1).await;
        }
        ensure!(site.env.now() < give_up, "the findings stay:\n{}", text(&health));
        // A node that has just started is not connected yet, so only findings that last count.
        let remedies: Vec<Remedy> =
            health.findings.into_iter().filter_map(|finding| finding.remedy).collect();
        next = remedies
            .iter()
            .find(|remedy| seen_before.contains(*remedy) && !done.contains(*remedy))
            .cloned();
        seen_before = remedies;
        site.env.sleep(Duration::from_secs(1)).await;
    }
}

async fn carry_out(site: &mut Site, remedy: &Remedy) -> Result<()> {
    match remedy {
        Remedy::StartNodes(nodes)
        | Remedy::StartDatacenter(nodes)
        | Remedy::StartLogNodes { nodes, .. }
        | Remedy::Replicas(Replicas::Start(nodes)) => {
            for node in nodes {
                ensure!(!site.cluster.is_running(node), "{node} runs already");
                site.cluster.start_node(node).await?;
            }
        }
        Remedy::AwaitNode(_) | Remedy::Replicas(Replicas::Wait(_)) => {}
        Remedy::AwaitElection => site.cluster.world.net().heal(),
        Remedy::CheckVoter(node) | Remedy::CheckLogConnection(node) => {
            repair_network(site, node)?;
            site.cluster.kill_node(node, Loss::Nothing).await;
            site.cluster.start_node(node).await?;
        }
        Remedy::CheckLoad(node) => {
            repair_network(site, node)?;
            // Api nodes probe a view only while they have queries.
            let ejected = async || {
                site.client.query_all("SELECT * { <urn:a> ?p ?o }", Position::Recent).await?;
                Ok(site.client.api_load().await?.1.out)
            };
            eventually("the view is used again")
                .within(PATIENCE)
                .sees(ejected, |out| !out.contains(node))
                .await?;
        }
        Remedy::PublishNodes(_) => site.cluster.publish_dns(),
        Remedy::SpreadNodes => {
            let topology = site.cluster.topology.clone();
            let like = topology.nodes_with(Role::Log).next().context("a log node")?;
            let has_none = |datacenter: &&Name| {
                !topology.nodes_in(datacenter).any(|node| node.has_role(Role::Log))
            };
            let datacenter =
                topology.datacenters.iter().find(has_none).context("a further datacenter")?.clone();
            site.cluster
                .join_node(Node { name: name("log-new"), datacenter, ..like.clone() }, 0.0)
                .await?;
        }
        Remedy::AddMembers { add, promote } => {
            for node in add {
                let datacenter = site
                    .cluster
                    .topology
                    .node(node)
                    .context("it is in the topology")?
                    .datacenter
                    .clone();
                site.change(Change::Add { node: node.clone(), datacenter }, false).await?;
            }
            if !promote.is_empty() {
                site.change(Change::Promote { nodes: promote.clone() }, false).await?;
            }
        }
        Remedy::ReplaceVoter(node) => {
            site.change(Change::Replace { node: node.clone() }, false).await?
        }
        Remedy::RemoveVoters(nodes) => {
            let members =
                nodes.iter().map(|node| MemberName { node: node.clone(), raft_id: None }).collect();
            site.change(Change::Remove { members }, false).await?;
        }
        Remedy::RecoverLog => drop(recover(&mut site.cluster, &name("va"), PATIENCE).await?),
        Remedy::ReturnDatacenter(datacenter) => {
            site.change(Change::Return { datacenter: datacenter.clone() }, false).await?;
        }
        Remedy::FreeDisk(node) => site.cluster.disk(node).context("its disk")?.set_capacity(None),
        Remedy::RebuildLog(node) => rebuild_log(site, node).await?,
        // The status asks for the recovery when the nodes have started.
        Remedy::RebuildAndRecoverLog(nodes) => {
            for node in nodes {
                rebuild_log(site, node).await?;
            }
        }
        Remedy::RebuildDamagedLog { node } => rebuild_log(site, node).await?,
        Remedy::RepairLogDisk(node) => {
            site.cluster.disk(node).context("its disk")?.fail_syncs(false)
        }
        Remedy::Treat { nodes, ailment } => {
            for node in nodes {
                super::ailments::treat(site, node, ailment).await?;
            }
        }
        Remedy::RepairDisks(nodes) => {
            for disk in nodes.iter().flat_map(|node| site.cluster.segment_disks(node)) {
                disk.set_capacity(None);
                disk.fail_syncs(false);
            }
        }
        Remedy::PassEntry { nodes, .. } => {
            for node in nodes {
                site.cluster.formats.remove(node).context("it runs an older release")?;
                site.cluster.kill_node(node, Loss::Nothing).await;
                site.cluster.start_node(node).await?;
            }
        }
        Remedy::Replicas(Replicas::Add(view)) => {
            let like =
                site.cluster.topology.nodes_with(Role::View).next().context("a view")?.clone();
            let (name, datacenter, serves) =
                (view.node.clone(), view.datacenter.clone(), view.serves.clone());
            site.cluster.join_node(Node { name, datacenter, serves, ..like }, 0.0).await?;
        }
        Remedy::Replicas(Replicas::Repartition(partitions))
        | Remedy::FinishRepartition(partitions) => {
            let nodes = Nodes {
                env: site.env.clone(),
                peers: site.peers.clone(),
                directory: site.directory.clone(),
            };
            let layout = Layout { partitions: *partitions, replicas: 2 };
            let plan = plan(layout, &nodes.survey().await);
            ensure!(plan.impossible.is_none() && plan.refused.is_none(), "{plan:?}");
            nodes.carry_out(layout, &plan.targets, PATIENCE, |_| {}).await?;
        }
        Remedy::Replicas(Replicas::Restore) => restore_views(site).await?,
        Remedy::UpdateTopology { node, lines } => {
            let fraction =
                lines.strip_prefix("partition = ").context("a partition")?.trim_matches('"');
            let (i, n) = fraction.split_once('/').context("one partition")?;
            site.set_partition(node, partition(i.parse()?, n.parse()?));
        }
        Remedy::Config(remedy) => super::config::carry_out(site, remedy).await?,
        Remedy::RenewCertificates => {
            let cluster = &site.cluster;
            for node in &cluster.topology.nodes {
                let renewed = cluster.authority().issue(
                    &site.env,
                    &cluster.topology.identity(node),
                    cluster.lifetime,
                )?;
                renewed.save(&site.files.path().join(node.name.as_str()))?;
            }
        }
        Remedy::ResumeBackup(_) => site.start_writer()?.detach(),
        Remedy::DecideBackup(..) => site.cluster.forget_backup().await?,
        Remedy::AwaitBase => site.store.cut_after(None),
        Remedy::DrillBackup(_) => site.drill().await?,
        Remedy::ResumeRepairs => {
            let news = site.log.repairs().await.resume(Timestamp::from_unix(site.env.unix_time()));
            site.log.exchange_repairs(news).await.shortfall.map_or(Ok(()), Err)?;
        }
        Remedy::AllowQuery(fingerprint) => {
            let (mut suspects, now) = (Suspects::default(), site.env.unix_time());
            suspects.merge(site.client.quarantined().await?, now);
            suspects.allow(*fingerprint, now);
            site.ask_all(&NodeSuspects { suspects: suspects.to_vec() }).await?;
        }
    }
    Ok(())
}

/// Repairs the links of one node only, so that a remedy that names the wrong node does not help.
fn repair_network(site: &Site, node: &Name) -> Result<()> {
    let (topology, net) = (&site.cluster.topology, site.cluster.world.net());
    let address = topology.node(node).context("it is in the topology")?.bind();
    for other in &topology.nodes {
        net.mend(address, other.bind());
        net.mend(other.bind(), address);
    }
    Ok(())
}

/// Fills all views from the backup that the story has taken.
async fn restore_views(site: &mut Site) -> Result<()> {
    let (topology, backup) = (site.cluster.topology.clone(), site.files.path().join("backup"));
    for view in topology.nodes_with(Role::View) {
        site.cluster.kill_node(&view.name, Loss::Nothing).await;
        site.cluster.wipe_view(&view.name)?;
        let directory = site.cluster.view_directory(&view.name);
        fill(&site.env, &backup, &topology.cluster, &view.serves, &directory, |_, _| {}).await?;
        site.cluster.start_node(&view.name).await?;
    }
    Ok(())
}

async fn rebuild_log(site: &mut Site, node: &Name) -> Result<()> {
    site.cluster.kill_node(node, Loss::Nothing).await;
    rebuild(&*site.cluster.disk(node).context("its disk")?, false)?;
    site.cluster.start_node(node).await
}
