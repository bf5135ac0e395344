//! What an operator does to a running cluster. Faults go on meanwhile, so each operation may fail,
//! or stay half done.

use super::{PATIENCE, databases, datacenters, disasters, topology};
use crate::chance::Chance;
use crate::check::Seen;
use crate::scenario::{Event, Kind};
use crate::site::{CERTIFICATE_LIFETIME, Site};
use crate::{backups, check};
use anyhow::{Context, Result, bail, ensure};
use beam_backup::Source;
use beam_backup::directory::database::back_up_database;
use beam_control::coverage::ViewReport;
use beam_control::repartition::{Layout, plan};
use beam_control::truncation::{self, TruncateOptions};
use beam_control::upgrade;
use beam_testbed::name;
use beam_wire::Partitioning;
use beam_wire::command::FORMAT;
use beam_wire::message::log::Change;
use beam_wire::topology::Node;
use beam_wire::{Name, Role};
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

/// The directory of the one backup.
pub(super) const BACKUP: &str = "backup";

pub async fn carry_out(site: &Rc<Site>, event: &Event) {
    let chance = Chance::new(site.scenario.seed, &event.to_string());
    let done = match event.kind {
        Kind::Truncate => truncate(site, event, &chance).await,
        Kind::Verify => {
            site.fire(event, "compares the views");
            check::cluster::compare_views(site, chance.one_in(2)).await
        }
        Kind::RenewCertificates => {
            site.fire(event, "of all nodes");
            renew_certificates(site)
        }
        kind if kind.is_of_backups() => Box::pin(backups::happen(site, event, &chance)).await,
        kind if Kind::OF_DATABASES.contains(&kind) => {
            Box::pin(databases::happen(site, event, &chance)).await
        }
        Kind::Spare | Kind::Witness | Kind::ReadRegion => {
            Box::pin(topology::change(site, event, &chance)).await
        }
        Kind::LostLogDisks | Kind::Restore => {
            let _alone = site.weather.write().await;
            Box::pin(change_cluster(site, event, &chance)).await
        }
        _ => Box::pin(change_cluster(site, event, &chance)).await,
    };
    if done.is_ok() {
        site.recorder.count(event.kind);
    }
    let outcome =
        done.map_or_else(|error| format!("is not done: {error:#}"), |()| "is done".into());
    site.recorder.note("operator", format!("{event} {outcome}"));
}

async fn change_cluster(site: &Rc<Site>, event: &Event, chance: &Chance) -> Result<()> {
    let operator = &site.operator;
    let _busy = operator.busy.lock().await;
    let log_node = chance.pick(&site.voters());
    match event.kind {
        Kind::MoveLeader => {
            site.fire(event, format!("to {}", log_node.name));
            operator.change(site, Change::Lead { node: log_node.name.clone() }).await
        }
        Kind::Drain => {
            let datacenter = log_node.datacenter.clone();
            site.fire(event, format!("datacenter {datacenter}"));
            operator.change(site, Change::Drain { datacenter: datacenter.clone() }).await?;
            site.outlast(event.lasts).await;
            operator.change(site, Change::Return { datacenter }).await
        }
        Kind::AddVoter => {
            let (node, datacenter) = add_log_node(site);
            site.fire(event, &node);
            operator.change(site, Change::Add { node: node.clone(), datacenter }).await?;
            operator.change(site, Change::Promote { nodes: vec![node] }).await
        }
        Kind::RemoveVoter => {
            // The fragile node must stay a minority.
            ensure!(site.voters().len() > 3, "there are only three log nodes");
            ensure!(
                operator.are_all_voters_sound(site).await,
                "not all log nodes are sound voters"
            );
            site.fire(event, &log_node.name);
            operator.remove(site, std::slice::from_ref(&log_node.name)).await?;
            if !log_node.has(Role::View) && !log_node.has(Role::Api) {
                site.retire(&log_node);
            }
            Ok(())
        }
        Kind::Repartition => {
            let count = 1 + chance.below(5) as u32;
            let added =
                if chance.below(2) == 0 { 0 } else { (count - 1).min(1 + chance.below(2) as u32) };
            let partitions =
                operator.repartitions_to.get().unwrap_or(Partitioning::new(count - added, added)?);
            site.fire(event, format!("to {partitions}"));
            repartition(site, partitions).await
        }
        Kind::Backup => {
            site.fire(event, "begins");
            back_up(site).await
        }
        Kind::AddDatacenter => datacenters::add(site, event, chance).await,
        Kind::ReplaceDatacenter => datacenters::replace(site, event, chance).await,
        Kind::RetireDatacenter => datacenters::retire(site, event, chance).await,
        Kind::Upgrade => upgrade_format(site, event, chance).await,
        Kind::LostMajority => disasters::lose_majority(site, event, chance).await,
        Kind::LostLogDisks => disasters::lose_log_disks(site, event).await,
        Kind::Restore => disasters::restore_backup(site, event, chance).await,
        other => unreachable!("{other:?} changes no cluster"),
    }
}

/// Truncates as api nodes do, however little there is to gain. Half of the time, the log counts as
/// larger than its limit.
async fn truncate(site: &Site, event: &Event, chance: &Chance) -> Result<()> {
    let operator = &site.operator;
    let status = operator.client.status().await?;
    let views: Vec<ViewReport<'_>> = (status.views.iter())
        .filter_map(|view| {
            Some(ViewReport {
                node: &view.node,
                datacenter: &view.datacenter,
                status: view.status.as_ref().ok()?,
            })
        })
        .collect();
    let infos = || status.log.iter().filter_map(|node| node.status.as_ref().ok());
    let mut options = TruncateOptions { min_bytes: 0, ..TruncateOptions::of(&site.topology()) };
    options = options.with_backups(&operator.client.backups().await?);
    if chance.one_in(2) {
        options.hold_bytes = infos().map(|info| info.bytes).min().unwrap_or_default() / 20;
    }
    let truncation =
        truncation::decide(&options, &views, infos()).context("no log node responds")?;
    let before = truncation.before.with_context(|| truncation.sentence(&options))?;
    let epoch =
        infos().filter_map(|info| info.epoch).max().context("the log is not initialized")?;
    site.fire(event, format!("before {before}"));
    operator.log.discard(epoch, before, site.env.now() + PATIENCE).await?;
    Ok(())
}

/// Starts an empty log node in the datacenter that has the fewest. Returns its name and its
/// datacenter.
pub(super) fn add_log_node(site: &Rc<Site>) -> (Name, Name) {
    let topology = site.topology();
    let log_nodes = |datacenter: &&Name| {
        topology.nodes_in(datacenter).filter(|node| node.has_role(Role::Log)).count()
    };
    let may_vote = topology
        .datacenters
        .iter()
        .filter(|datacenter| !topology.read_regions.contains(*datacenter));
    let datacenter = may_vote.min_by_key(log_nodes).expect("there is a datacenter").clone();
    let node = name(&format!("{datacenter}-l{}", site.recorder.now().as_millis()));
    let (roles, serves) = (vec![Role::Log], Vec::new());
    site.add_machine(Node {
        name: node.clone(),
        datacenter: datacenter.clone(),
        roles,
        serves,
        ..topology.nodes[0].clone()
    });
    (node, datacenter)
}

/// As `beam views repartition`, and then writes the new layout into the topology.
pub(super) async fn repartition(site: &Site, partitions: Partitioning) -> Result<()> {
    let (operator, layout) = (&site.operator, Layout { partitions, replicas: 2 });
    let reports = operator.nodes.survey().await;
    let plan = plan(layout, &reports);
    ensure!(
        plan.impossible.is_none() && plan.refused.is_none(),
        "{:?}, {:?}",
        plan.impossible,
        plan.refused
    );
    operator.repartitions_to.set(Some(partitions));
    let began = site.history.borrow().newest;
    operator.nodes.carry_out(layout, &plan.targets, PATIENCE, |_| {}).await?;
    operator.repartitions_to.set(None);
    began.into_iter().for_each(|version| databases::note(site, Seen::ThreeRepartitioned, version));
    site.edit_topology(|topology| {
        for target in &plan.targets {
            topology
                .nodes
                .iter_mut()
                .filter(|node| node.name == target.node)
                .for_each(|node| node.serves = target.serves.clone());
        }
        for free in reports.iter().filter(|report| report.is_free_spare()) {
            topology
                .nodes
                .iter_mut()
                .filter(|node| node.name == free.node)
                .for_each(|node| node.serves.clear());
        }
    });
    Ok(())
}

/// As `beam backup`: it continues the backup that is there.
pub(super) async fn back_up(site: &Site) -> Result<()> {
    let (cluster, log) = (site.topology().cluster.clone(), site.operator.log.clone());
    let source =
        Source { cluster, me: name("backup"), log, views: site.operator.views(), idle: PATIENCE };
    let backing_up = Box::pin(back_up_database(&site.env, source, Path::new(BACKUP), |_| {}));
    site.env.timeout(2 * PATIENCE, backing_up).await.context("it is interrupted")??;
    Ok(())
}

/// Continues the backup, or begins another if the error says so: the log may have been truncated or
/// replaced since.
pub async fn back_up_or_begin_anew(site: &Site) -> Result<()> {
    match back_up(site).await {
        Err(error) if format!("{error:#}").contains("empty directory") => {
            std::fs::rename(BACKUP, "old backup")?;
            back_up(site).await
        }
        ended => ended,
    }
}

/// Restarts one node after the other with the newer release, and then puts its command format in
/// force.
async fn upgrade_format(site: &Site, event: &Event, chance: &Chance) -> Result<()> {
    site.fire(event, format!("to command format {FORMAT}"));
    for machine in site.machines() {
        site.cluster.borrow_mut().formats.remove(&machine.name);
        machine.stop();
        site.env.sleep(chance.ms(300..=3000)).await;
    }
    let (nodes, log) = (&site.operator.nodes, &site.operator.log);
    for _ in 0..5 {
        site.env.sleep(Duration::from_secs(3)).await;
        if upgrade::decide(
            &upgrade::survey(&site.env, &nodes.peers, &nodes.directory, log).await,
            FORMAT,
        )
        .is_ok()
        {
            upgrade::upgrade(log, FORMAT, site.env.now() + PATIENCE).await?;
            return databases::create_missing(site).await;
        }
    }
    bail!("not all nodes respond")
}

pub(super) fn renew_certificates(site: &Site) -> Result<()> {
    let mut cluster = site.cluster.borrow_mut();
    cluster.lifetime = CERTIFICATE_LIFETIME;
    let Some(certs) = &cluster.certs else { return Ok(()) };
    for node in &cluster.topology.nodes {
        let renewed = cluster.authority().issue(
            &site.env,
            &cluster.topology.identity(node),
            cluster.lifetime,
        )?;
        renewed.save(&certs.join(node.name.as_str()))?;
    }
    Ok(())
}
