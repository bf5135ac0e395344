//! An operator who knows nothing but the remedies.

use super::setup::{BrokenCluster, PATIENCE};
use anyhow::{Context, Result, ensure};
use beam_client::Position;
use beam_control::coverage::Remedy as Replicas;
use beam_control::health::Remedy;
use beam_control::repartition::{Layout, plan};
use beam_disk::sim::Loss;
use beam_log::recovery::rebuild::rebuild;
use beam_quarantine::suspects::Suspects;
use beam_tests::recover::recover;
use beam_tests::{SimCluster, eventually, findings, name, partition, seconds};
use beam_wire::message::contain::NodeSuspects;
use beam_wire::message::log::{Change, MemberName};
use beam_wire::topology::Node;
use beam_wire::{Name, Role};
use std::time::Duration;

/// How long the operator lets a remedy work before the next one. A voter or view that has just
/// started lags for a moment.
const SETTLE_FOR: Duration = seconds(3);

/// Carries out the remedy of the story's finding, then those of the findings that are left, each
/// once, until the cluster is healthy.
pub async fn repair(story: &mut BrokenCluster) -> Result<()> {
    let mut next = story.expected().await?.remedy;
    let (mut done, mut seen_before) = (Vec::new(), Vec::new());
    let give_up = story.env.now() + PATIENCE;
    loop {
        if let Some(remedy) = next {
            println!("-> {remedy}");
            Box::pin(carry_out(story, &remedy)).await.with_context(|| remedy.to_string())?;
            done.push(remedy);
            story.env.sleep(SETTLE_FOR).await;
        }
        story.cluster.restart_requested().await?;
        let health = story.health().await?;
        if health.findings.is_empty() {
            ensure!(health.losses.is_empty(), "healthy, but not without {:?}", health.losses);
            return story.write(1).await;
        }
        ensure!(story.env.now() < give_up, "the findings stay:\n{}", findings(&health));
        // A node that has just started is not connected yet, so only findings that last count.
        let remedies: Vec<Remedy> =
            health.findings.into_iter().filter_map(|finding| finding.remedy).collect();
        next = remedies
            .iter()
            .find(|remedy| seen_before.contains(*remedy) && !done.contains(*remedy))
            .cloned();
        seen_before = remedies;
        story.env.sleep(seconds(1)).await;
    }
}

async fn carry_out(story: &mut BrokenCluster, remedy: &Remedy) -> Result<()> {
    match remedy {
        Remedy::StartNodes(nodes)
        | Remedy::StartDatacenter(nodes)
        | Remedy::StartLogNodes { nodes, .. }
        | Remedy::Replicas(Replicas::Start(nodes)) => {
            for node in nodes {
                ensure!(!story.cluster.is_running(node), "{node} runs already");
                story.cluster.start_node(node).await?;
            }
        }
        Remedy::AwaitNode(_) | Remedy::Replicas(Replicas::Wait(_)) => {}
        Remedy::AwaitElection => story.cluster.heal(),
        Remedy::CheckVoter(node) | Remedy::CheckLogConnection(node) => {
            repair_network(&story.cluster, node);
            story.cluster.restart_node(node, Loss::Nothing).await?;
        }
        Remedy::CheckLoad(node) => {
            repair_network(&story.cluster, node);
            // Api nodes probe a view only while they have queries.
            let ejected = async || {
                story.client.query_all("SELECT * { <urn:a> ?p ?o }", Position::Recent).await?;
                Ok(story.client.api_load().await?.1.out)
            };
            eventually("the view is used again")
                .within(PATIENCE)
                .sees(ejected, |out| !out.contains(node))
                .await?;
        }
        Remedy::PublishNodes(_) => story.cluster.publish_dns(),
        Remedy::SpreadNodes => {
            let topology = story.cluster.topology.clone();
            let like = topology.nodes_with(Role::Log).next().context("a log node")?;
            let has_none = |datacenter: &&Name| {
                !topology.nodes_in(datacenter).any(|node| node.has_role(Role::Log))
            };
            let datacenter =
                topology.datacenters.iter().find(has_none).context("a further datacenter")?.clone();
            story
                .cluster
                .join_node(Node { name: name("log-new"), datacenter, ..like.clone() })
                .await?;
        }
        Remedy::AddMembers { add, promote } => {
            for node in add {
                let datacenter = story.cluster.node(node).datacenter;
                story
                    .operator
                    .change_log(Change::Add { node: node.clone(), datacenter }, false)
                    .await?;
            }
            if !promote.is_empty() {
                story
                    .operator
                    .change_log(Change::Promote { nodes: promote.clone() }, false)
                    .await?;
            }
        }
        Remedy::ReplaceVoter(node) => {
            story.operator.change_log(Change::Replace { node: node.clone() }, false).await?
        }
        Remedy::RemoveVoters(nodes) => {
            let members =
                nodes.iter().map(|node| MemberName { node: node.clone(), raft_id: None }).collect();
            story.operator.change_log(Change::Remove { members }, false).await?;
        }
        Remedy::RecoverLog => drop(recover(&mut story.cluster, &name("va"), PATIENCE).await?),
        Remedy::ReturnDatacenter(datacenter) => {
            story
                .operator
                .change_log(Change::Return { datacenter: datacenter.clone() }, false)
                .await?;
        }
        Remedy::FreeDisk(node) => story.cluster.log_disk(node).set_capacity(None),
        Remedy::RebuildLog(node) => rebuild_log(story, node).await?,
        // The status asks for the recovery when the nodes have started.
        Remedy::RebuildAndRecoverLog(nodes) => {
            for node in nodes {
                rebuild_log(story, node).await?;
            }
        }
        Remedy::RebuildDamagedLog { node } => rebuild_log(story, node).await?,
        Remedy::RepairLogDisk(node) => story.cluster.log_disk(node).fail_syncs(false),
        Remedy::Treat { nodes, ailment } => {
            for node in nodes {
                super::ailments::treat(story, node, ailment).await?;
            }
        }
        Remedy::RepairDisks(nodes) => {
            for disk in nodes.iter().flat_map(|node| story.cluster.segment_disks(node)) {
                disk.set_capacity(None);
                disk.fail_syncs(false);
            }
        }
        Remedy::PassEntry { nodes, .. } => {
            for node in nodes {
                story.cluster.formats.remove(node).context("it runs an older release")?;
                story.cluster.restart_node(node, Loss::Nothing).await?;
            }
        }
        Remedy::Replicas(Replicas::Add(view)) => {
            let like =
                story.cluster.topology.nodes_with(Role::View).next().context("a view")?.clone();
            let (name, datacenter, serves) =
                (view.node.clone(), view.datacenter.clone(), view.serves.clone());
            story.cluster.join_node(Node { name, datacenter, serves, ..like }).await?;
        }
        Remedy::Replicas(Replicas::Repartition(partitions))
        | Remedy::FinishRepartition(partitions) => {
            let nodes = story.operator.nodes();
            let layout = Layout { partitions: *partitions, replicas: 2 };
            let plan = plan(layout, &nodes.survey().await);
            ensure!(plan.impossible.is_none() && plan.refused.is_none(), "{plan:?}");
            nodes.carry_out(layout, &plan.targets, PATIENCE, |_| {}).await?;
        }
        Remedy::Replicas(Replicas::Restore) => restore_views(story).await?,
        Remedy::UpdateTopology { node, lines } => {
            let fraction =
                lines.strip_prefix("partition = ").context("a partition")?.trim_matches('"');
            let (i, n) = fraction.split_once('/').context("one partition")?;
            story.cluster.set_serves(node, partition(i.parse()?, n.parse()?));
        }
        Remedy::Config(remedy) => super::config::carry_out(story, remedy).await?,
        Remedy::RenewCertificates => {
            let cluster = &story.cluster;
            for node in &cluster.topology.nodes {
                let renewed = cluster.authority().issue(
                    &story.env,
                    &cluster.topology.identity(node),
                    cluster.lifetime,
                )?;
                renewed.save(&story.files.path().join(node.name.as_str()))?;
            }
        }
        Remedy::ResumeBackup(_) => story.start_writer()?.detach(),
        Remedy::DecideBackup(..) => story.cluster.forget_backup().await?,
        Remedy::AwaitBase => story.store.cut_after(None),
        Remedy::DrillBackup(_) => story.drill().await?,
        Remedy::ResumeRepairs => story.operator.resume_repairs().await?,
        Remedy::AllowQuery(fingerprint) => {
            let (mut suspects, now) = (Suspects::default(), story.env.unix_time());
            suspects.merge(story.client.quarantined().await?, now);
            suspects.allow(*fingerprint, now);
            story.operator.ask_all(&NodeSuspects { suspects: suspects.to_vec() }).await?;
        }
    }
    Ok(())
}

/// Repairs the links of one node only, so that a remedy that names the wrong node does not help.
fn repair_network(cluster: &SimCluster, node: &Name) {
    Role::ALL.into_iter().for_each(|role| cluster.join(&[node], &cluster.names(role)));
}

/// Fills all views from the backup that the story has taken.
async fn restore_views(story: &mut BrokenCluster) -> Result<()> {
    for view in story.cluster.names(Role::View) {
        story.cluster.kill_node(&view, Loss::Nothing).await;
        story.cluster.wipe_view(&view)?;
        story.cluster.fill_view(&story.files.path().join("backup"), &view).await?;
        story.cluster.start_node(&view).await?;
    }
    Ok(())
}

async fn rebuild_log(story: &mut BrokenCluster, node: &Name) -> Result<()> {
    story.cluster.kill_node(node, Loss::Nothing).await;
    rebuild(&*story.cluster.log_disk(node), false)?;
    story.cluster.start_node(node).await
}
