//! After the faults: the operator runs `beam status` again and again, and does what it says.

use super::disasters::recover;
use super::operations::{add_log_node, renew_certificates, repartition};
use crate::check::Checker;
use crate::site::{Machine, Site};
use anyhow::{Context, Result, bail};
use beam_control::coverage::Remedy as Replicas;
use beam_control::health::{Cause, Finding, Remedy};
use beam_disk::sim::Loss;
use beam_log::recovery::rebuild::rebuild;
use beam_wire::Timestamp;
use beam_wire::env::sim::Work;
use beam_wire::message::log::Change;
use beam_wire::message::vitals::Ailment;
use beam_wire::topology::Node;
use beam_wire::{Name, Role};
use std::rc::Rc;
use std::time::Duration;
use tokio::time::Instant;

/// The cluster must be healthy this long after the last fault, the operator's work included.
pub const HEALTHY_WITHIN: Duration = Duration::from_secs(180);
/// A remedy is followed once the status has given it for this long: a node that has just started is
/// not connected yet. It is followed again after the longer time, in which nodes have asked DNS
/// again.
const LASTING: Duration = Duration::from_secs(8);
const AGAIN_AFTER: Duration = Duration::from_secs(45);
const LOOK_EVERY: Duration = Duration::from_secs(2);
/// A piece of blocking work takes its time whatever its size. With slices of five records, a slow
/// machine copies a dozen records a second, and would miss any bound. So all machines become fast
/// after this time. That cures no stall.
const FAST_AFTER: Duration = Duration::from_secs(60);
const FAST: Work = Work { usual: Duration::ZERO, aside: Duration::from_millis(20) };

/// Returns once the status has no finding. The error says what is left.
pub async fn until_healthy(site: &Rc<Site>) -> Result<(), String> {
    with_fast_machines_at_last(site, follow_remedies(site)).await
}

/// See [`FAST_AFTER`].
pub fn make_machines_fast(site: &Site) {
    site.recorder.note("fault", "all machines become fast");
    site.machines().iter().for_each(|machine| machine.host.set_work(FAST));
}

/// Awaits something that depends on the speed of the machines, which become fast after
/// [`FAST_AFTER`].
pub async fn with_fast_machines_at_last<T>(site: &Site, awaited: impl Future<Output = T>) -> T {
    let speed_up = async {
        site.env.sleep(FAST_AFTER).await;
        make_machines_fast(site);
        std::future::pending().await
    };
    tokio::select! {
        biased;
        ended = awaited => ended,
        never = speed_up => never,
    }
}

async fn follow_remedies(site: &Rc<Site>) -> Result<(), String> {
    let give_up = site.env.now() + HEALTHY_WITHIN;
    // The remedies of the last look, each with the time at which it is due.
    let mut given: Vec<(Option<Remedy>, Instant)> = Vec::new();
    let mut reported = String::new();
    loop {
        site.env.sleep(LOOK_EVERY).await;
        let looked = site.operator.health(site).await;
        let findings = looked.map(|health| {
            Vec::from_iter(
                health.findings.into_iter().filter(|finding| !is_by_design(site, finding)),
            )
        });
        let text = match &findings {
            Ok(findings)
                if findings.is_empty() && site.operator.repartitions_to.get().is_none() =>
            {
                if site.env.now() < give_up {
                    return Ok(());
                }
                "its last remedy has taken too long".to_owned()
            }
            Ok(findings) if findings.is_empty() => "a repartitioning has not ended".to_owned(),
            Ok(findings) => findings
                .iter()
                .map(|finding| finding.to_string().replace('\n', " "))
                .collect::<Vec<_>>()
                .join(" | "),
            Err(error) => format!("there is no status: {error}"),
        };
        if site.env.now() >= give_up {
            return Err(format!("is not healthy after {} s: {text}", HEALTHY_WITHIN.as_secs()));
        }
        if std::mem::replace(&mut reported, text) != reported {
            site.recorder.note("status", &reported);
        }
        let findings = findings.unwrap_or_else(|_| {
            site.machines_that(|machine| machine.has(Role::Api))
                .iter()
                .for_each(|machine| machine.start());
            Vec::new()
        });
        let now = site.env.now();
        let due_at = |remedy: &Option<Remedy>| {
            given.iter().find(|(other, _)| other == remedy).map_or(now + LASTING, |(_, at)| *at)
        };
        given = findings
            .iter()
            .map(|finding| (finding.remedy.clone(), due_at(&finding.remedy)))
            .collect();
        let mut done = Ok(());
        if let Some(due) = given.iter().position(|(_, at)| *at <= now) {
            let remedy = given[due].0.clone();
            given
                .iter_mut()
                .filter(|(other, _)| *other == remedy)
                .for_each(|(_, at)| *at = now + AGAIN_AFTER);
            for finding in findings
                .iter()
                .filter(|finding| finding.remedy == remedy)
                .take(if remedy.is_some() { 1 } else { usize::MAX })
            {
                done = done.and(Box::pin(follow(site, finding)).await);
            }
        } else if let Some(partitions) =
            site.operator.repartitions_to.get().filter(|_| is_running(site))
        {
            // An interrupted repartitioning has said to run it again.
            done = repartition(site, partitions).await;
        }
        if let Err(error) = done {
            site.recorder.note("operator", format!("that has failed: {error:#}"));
        }
    }
}

fn is_running(site: &Site) -> bool {
    site.machines().iter().all(|machine| !machine.is_off.get())
}

/// A cluster in fewer than three datacenters cannot survive the loss of each, and always says so.
/// It must still use all its log nodes.
fn is_by_design(site: &Site, finding: &Finding) -> bool {
    matches!(finding.cause, Cause::SinglePointOfFailure { .. })
        && site.topology().datacenters.len() < 3
        && !matches!(finding.remedy, Some(Remedy::AddMembers { .. }))
}

async fn rebuild_damaged_log(site: &Site, machine: &Rc<Machine>) {
    if !site.recorder.is_damaged(machine.name.as_str(), Role::Log) {
        return site.recorder.violate(
            Checker::Durability,
            format!("{} finds its log damaged, although its disk is sound", machine.name),
        );
    }
    if let Err(error) = rebuild_log(site, machine).await {
        site.recorder.note("operator", format!("that has failed: {error:#}"));
    }
}

async fn rebuild_log(site: &Site, machine: &Rc<Machine>) -> Result<()> {
    site.recorder.note("operator", format!("rebuilds the log of {}", machine.name));
    let _hold = machine.cut_power(site, Loss::Nothing).await;
    let disk = machine.log_disk(site).context("it has no log")?;
    rebuild(&*disk, false)?;
    Ok(beam_disk::Disk::settled(&*disk).await?)
}

/// This warning has its remedy in its own text.
pub fn is_about_timers(finding: &Finding) -> bool {
    matches!(
        &finding.cause,
        Cause::LogNodeWarning { warning, .. }
            if warning.contains("Restart this node")
    )
}

async fn follow(site: &Rc<Site>, finding: &Finding) -> Result<()> {
    let (operator, topology) = (&site.operator, site.topology());
    let machine =
        |node: &Name| site.machine(node).with_context(|| format!("there is no node {node}"));
    if let Cause::LogNodeWarning { node, .. } = &finding.cause
        && is_about_timers(finding)
    {
        site.recorder.note("operator", format!("restarts {node}"));
        machine(node)?.stop();
    }
    let Some(remedy) = &finding.remedy else { return Ok(()) };
    site.recorder.note("operator", format!("follows the remedy: {remedy}").replace('\n', " "));
    match remedy {
        Remedy::StartNodes(nodes)
        | Remedy::StartDatacenter(nodes)
        | Remedy::StartLogNodes { nodes, .. }
        | Remedy::Replicas(Replicas::Start(nodes)) => {
            nodes.iter().filter_map(|node| site.machine(node)).for_each(|machine| machine.start());
        }
        Remedy::CheckVoter(node) | Remedy::CheckLogConnection(node) => machine(node)?.stop(),
        Remedy::RebuildLog(node) => rebuild_log(site, &machine(node)?).await?,
        Remedy::RebuildDamagedLog { node } => rebuild_damaged_log(site, &machine(node)?).await,
        // The status asks for the recovery when the nodes have started.
        Remedy::RebuildAndRecoverLog(nodes) => {
            for node in nodes {
                rebuild_damaged_log(site, &machine(node)?).await;
            }
        }
        Remedy::ReplaceVoter(node) => {
            operator.change(site, Change::Replace { node: node.clone() }).await?
        }
        Remedy::RemoveVoters(nodes) => operator.remove(site, nodes).await?,
        Remedy::RecoverLog => recover(site, &[]).await?,
        Remedy::ReturnDatacenter(datacenter) => {
            operator.change(site, Change::Return { datacenter: datacenter.clone() }).await?
        }
        Remedy::AddMembers { add, promote } => {
            for node in add {
                operator
                    .change(
                        site,
                        Change::Add {
                            node: node.clone(),
                            datacenter: machine(node)?.datacenter.clone(),
                        },
                    )
                    .await?;
            }
            if !promote.is_empty() {
                operator.change(site, Change::Promote { nodes: promote.clone() }).await?;
            }
        }
        Remedy::SpreadNodes => drop(add_log_node(site)),
        Remedy::Replicas(Replicas::Add(view)) => {
            let (name, datacenter, serves) =
                (view.node.clone(), view.datacenter.clone(), view.serves.clone());
            site.add_machine(Node {
                name,
                datacenter,
                serves,
                roles: vec![Role::View],
                ..topology.nodes[0].clone()
            });
        }
        Remedy::Replicas(Replicas::Repartition(partitions))
        | Remedy::FinishRepartition(partitions) => {
            repartition(site, operator.repartitions_to.get().unwrap_or(*partitions)).await?
        }
        Remedy::UpdateTopology { node, .. } => {
            match (&finding.cause, operator.repartitions_to.get()) {
                (_, Some(partitions)) => repartition(site, partitions).await?,
                (Cause::TopologyOutdated { holds, .. }, None) => site.edit_topology(|topology| {
                    topology
                        .nodes
                        .iter_mut()
                        .filter(|known| known.name == *node)
                        .for_each(|known| known.serves = holds.clone());
                }),
                _ => bail!("the status does not say what {node} holds"),
            }
        }
        // Machines differ in speed. This one gets a faster processor.
        Remedy::Treat { nodes, ailment } => {
            for node in nodes {
                let machine = machine(node)?;
                machine.host.set_work(FAST);
                if matches!(ailment, Ailment::Rebuilds(_)) {
                    machine.stop();
                }
            }
        }
        Remedy::ResumeRepairs => {
            let news =
                operator.log.repairs().await.resume(Timestamp::from_unix(site.env.unix_time()));
            operator.log.exchange_repairs(news).await.shortfall.map_or(Ok(()), Err)?;
        }
        Remedy::CheckLoad(node) => machine(node)?.host.set_work(FAST),
        Remedy::DecideBackup(..) => crate::backups::take_over(site).await?,
        Remedy::RenewCertificates => renew_certificates(site)?,
        Remedy::PublishNodes(_) => site.cluster.borrow().publish_dns(),
        // Their causes have ended with the faults.
        Remedy::AwaitNode(_)
        | Remedy::AwaitBase
        | Remedy::ResumeBackup(_)
        | Remedy::AwaitElection
        | Remedy::Config(_)
        | Remedy::FreeDisk(_)
        | Remedy::RepairDisks(_)
        | Remedy::RepairLogDisk(_)
        | Remedy::Replicas(Replicas::Wait(_)) => {}
        Remedy::Replicas(Replicas::Restore)
        | Remedy::PassEntry { .. }
        | Remedy::AllowQuery(_)
        | Remedy::DrillBackup(_) => {
            bail!("no fault of a run justifies that")
        }
    }
    Ok(())
}
