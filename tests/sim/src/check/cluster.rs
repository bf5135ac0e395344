//! The checks that look at the running cluster.

use super::{Checker, Seen};
use crate::chance::Chance;
use crate::operator::{databases, operations, repair};
use crate::scenario::{FRAGILE_LOG_SCANS_EVERY, Kind, LastLoss};
use crate::site::network::Effect;
use crate::site::{Machine, Site};
use crate::work::data::Query;
use crate::work::{Worker, read_latest, write_once};
use anyhow::{Result, bail, ensure};
use beam_control::verify::compare::Finding;
use beam_control::verify::verify;
use beam_disk::sim::Loss;
use beam_wire::message::repairs::{Action, Record};
use beam_wire::{Name, Role};
use futures::future::join_all;
use std::rc::Rc;
use std::time::Duration;

/// A node never has more tasks than this. It has a few for each connection, and one for each call
/// that it serves.
const TASKS_MAX: usize = 2000;
/// Connections to processes that have died, those that were made with old certificates, and cached
/// answers of DNS end within this time.
const AT_REST_WITHIN: Duration = Duration::from_secs(90);
/// A healthy cluster answers within this time, also right after it has lost a datacenter.
const ANSWERS_WITHIN: Duration = Duration::from_secs(20);

pub async fn watch_tasks(site: Rc<Site>) {
    loop {
        site.env.sleep(Duration::from_secs(1)).await;
        check_tasks(&site, |_| TASKS_MAX);
    }
}

fn check_tasks(site: &Site, limit: impl Fn(&Machine) -> usize) {
    for machine in site.machines_that(|machine| machine.tasks() > limit(machine)) {
        let text = format!(
            "{} has {} tasks, and should have at most {}",
            machine.name,
            machine.tasks(),
            limit(&machine)
        );
        site.recorder.violate(Checker::Resources, text);
    }
}

async fn check_leaks(site: &Site) {
    let (limit, give_up) =
        (|machine: &Machine| tasks_at_rest(site, machine), site.env.now() + AT_REST_WITHIN);
    while site.env.now() < give_up
        && site.machines().iter().any(|machine| machine.tasks() > limit(machine))
    {
        site.env.sleep(Duration::from_secs(1)).await;
    }
    check_tasks(site, limit);
}

/// At rest, each role has some tasks of its own, and a few for each other node and each client. Log
/// nodes have several connections to one another, and views keep those over which they have copied.
fn tasks_at_rest(site: &Site, machine: &Machine) -> usize {
    let peers = site.machines().len() + site.clients.len() + 3;
    let log_nodes = site.machines_that(|machine| machine.has(Role::Log)).len();
    let views = site.machines_that(|machine| machine.has(Role::View)).len();
    // A member serves the streams of statements and a few renewals, and a leader has two tasks for
    // each member.
    let of_local_reads = if site.scenario.has_local_reads() { 22 + 2 * log_nodes } else { 0 };
    let own = [
        (Role::Log, 32 + 17 * log_nodes + of_local_reads),
        (Role::View, 29 + 4 * views),
        (Role::Api, 32),
    ];
    let of_roles = own.into_iter().filter(|(role, _)| machine.has(*role));
    let of_turns = if site.scenario.has_pairs() { 2 } else { 0 };
    of_roles.map(|(_, own)| own + 4 * peers).sum::<usize>() + of_turns
}

/// As `beam verify`. Fails if a view was not compared, or has found its data damaged.
pub async fn compare_views(site: &Site, scan: bool) -> Result<()> {
    let mut report =
        verify(&site.env, &site.operator.views(), scan, site.env.now() + ANSWERS_WITHIN).await;
    if !report.missing.is_empty() {
        report.leave_out_replaced(&site.operator.log.repairs().await);
    }
    let has_bad_disk = |node: &Name| {
        site.recorder.is_damaged(node.as_str(), Role::View)
            || site.recorder.failed_disks.borrow().contains(node)
    };
    let is_explained =
        |finding: &Finding| finding.is_damage() && finding.wrong.iter().all(has_bad_disk);
    if let Some(finding) = report.findings.iter().find(|finding| !is_explained(finding)) {
        site.recorder.violate(Checker::Checksums, format!("{finding}").replace('\n', " "));
    }
    if let Some((node, why)) = report.missing.first() {
        bail!("the view of {node} is not compared: {why}");
    }
    ensure!(report.all_agree(), "a view is damaged");
    Ok(())
}

/// A cluster with more replicas than it needs is healthy while one of them still copies, so this
/// waits for slow machines.
async fn compare_all_views(site: &Rc<Site>) -> Result<(), (Checker, String)> {
    let give_up = site.env.now() + AT_REST_WITHIN;
    while let Err(why) = compare_views(site, true).await {
        if site.env.now() >= give_up {
            return Err((Checker::Checksums, format!("the cluster is healthy, but {why}")));
        }
        // A scan has found a bit that had rotted, or the operator still has a lie of DNS in its
        // cache.
        let healed = repair::until_healthy(site).await;
        healed.map_err(|why| (Checker::Healing, format!("after a scan, the cluster {why}")))?;
    }
    Ok(())
}

/// The cluster is healthy, and the clients have ended.
pub async fn at_the_end(site: &Rc<Site>) {
    if let Err((checker, text)) =
        repair::with_fast_machines_at_last(site, compare_all_views(site)).await
    {
        return site.recorder.violate(checker, text);
    }
    work_everywhere(site, None, Checker::Healing).await;
    check_repairs(site).await;
    if site.scenario.has(Kind::Witness) || site.scenario.has(Kind::ReadRegion) {
        check_log_roles(site).await;
    }
    if site.scenario.has(Kind::Backup) {
        repair::make_machines_fast(site);
        if let Err(error) = operations::back_up_or_begin_anew(site).await {
            site.recorder.violate(
                Checker::Healing,
                format!("the status was HEALTHY, but a backup fails: {error:#}"),
            );
        }
    }
    Box::pin(crate::backups::check::at_the_end(site)).await;
    check_leaks(site).await;
    if site.scenario.last_loss == Some(LastLoss::AtRest) {
        if site.recorder.is_damaged(site.scenario.fragile_log.as_str(), Role::Log) {
            // The status knows of a rotten bit only after a whole scan.
            site.env.sleep(2 * FRAGILE_LOG_SCANS_EVERY).await;
        }
        if let Err(why) = repair::until_healthy(site).await {
            return site.recorder.violate(Checker::Healing, format!("at rest, the cluster {why}"));
        }
        site.recorder.count(Seen::DatacenterLostAtRest);
        lose_a_datacenter(site).await;
    }
}

/// A node that repairs itself would hide a bug that damages its files, or that makes its view
/// differ.
async fn check_repairs(site: &Site) {
    for Record { node, action, reason, .. } in &site.operator.log.repairs().await.records {
        let has_bad_disk = |role| {
            site.recorder.is_damaged(node.as_str(), role)
                || site.recorder.failed_disks.borrow().contains(node)
        };
        match action {
            Action::RebuildLog if reason.contains("damaged") && !has_bad_disk(Role::Log) => {
                site.recorder
                    .violate(Checker::Durability, format!("{node} has a sound disk, but {reason}"));
            }
            Action::RebuildView
                if reason.contains("most replicas") && !has_bad_disk(Role::View) =>
            {
                site.recorder
                    .violate(Checker::Checksums, format!("{node} has a sound disk, but {reason}"));
            }
            _ => {}
        }
    }
}

/// No node of a read region votes, and a witness hands leadership on.
async fn check_log_roles(site: &Site) {
    let (topology, give_up) = (site.topology(), site.env.now() + ANSWERS_WITHIN);
    for info in site.operator.log_infos(site, ANSWERS_WITHIN).await {
        if let Some(member) = info
            .members
            .iter()
            .find(|member| member.voter && topology.is_in_read_region(&member.node))
        {
            site.recorder.violate(
                Checker::Healing,
                format!("{} votes, but is in a read region", member.node),
            );
        }
    }
    let is_witness = |node: &Name| {
        topology.node(node).is_some_and(|node| topology.witnesses.contains(&node.datacenter))
    };
    while let Some(leader) = site.operator.leader(site).await.filter(is_witness) {
        if site.env.now() >= give_up {
            return site
                .recorder
                .violate(Checker::Healing, format!("the witness {leader} goes on leading"));
        }
        site.env.sleep(Duration::from_secs(1)).await;
    }
}

/// The status has just said HEALTHY for the first time since the faults.
pub async fn when_healthy(site: &Rc<Site>) {
    if site.scenario.last_loss == Some(LastLoss::AtOnce) {
        site.recorder.count(Seen::DatacenterLostAtOnce);
        lose_a_datacenter(site).await;
        if let Err(why) = repair::until_healthy(site).await {
            site.recorder.violate(
                Checker::Healing,
                format!("after the return of the datacenter, the cluster {why}"),
            );
        }
    }
}

/// The datacenter returns when the clients of all others have been served.
async fn lose_a_datacenter(site: &Rc<Site>) {
    let chance = Chance::new(site.scenario.seed, "the last datacenter");
    let topology = site.topology();
    let log_nodes = |datacenter: &&Name| {
        topology.nodes_in(datacenter).filter(|node| node.has_role(Role::Log)).count()
    };
    let lost = match chance.below(3) {
        0 => chance.pick(&topology.datacenters),
        1 => site.leader(&chance).await.datacenter.clone(),
        _ => topology
            .datacenters
            .iter()
            .max_by_key(log_nodes)
            .expect("there are datacenters")
            .clone(),
    };
    site.recorder.note("fault", format!("the status is HEALTHY, and datacenter {lost} is lost"));
    let _cut = site.disturb(site.around(&site.addresses_in(&lost)), Effect::Cut);
    let machines = site.machines_that(|machine| machine.datacenter == lost);
    let _holds =
        join_all(machines.iter().map(|machine| machine.cut_power(site, Loss::Unsynced))).await;
    databases::note_now(site, Seen::ThreeLostDatacenter);
    work_everywhere(site, Some(&lost), Checker::Survival).await;
}

/// Writes, and reads all facts, in each database and from each datacenter but one.
async fn work_everywhere(site: &Site, except: Option<&Name>, checker: Checker) {
    for (datacenter, client) in
        site.clients.iter().filter(|(datacenter, _)| Some(datacenter) != except)
    {
        let mut worker =
            Worker::new(site, format!("{checker:?}@{datacenter}").to_lowercase(), client);
        for database in databases::expected(site) {
            worker.enter(&database);
            // The read comes first, so that the write has an id of the newest epoch.
            let worked = async {
                read_latest(&worker, Query::Marks, ANSWERS_WITHIN).await?;
                write_once(&worker, ANSWERS_WITHIN).await?;
                read_latest(&worker, Query::Everything, ANSWERS_WITHIN).await
            };
            if let Err(error) = worked.await {
                let client = format!("a client of `{database}` in datacenter {datacenter}");
                site.recorder.violate(
                    checker,
                    format!("the status was HEALTHY, but {client} fails: {error}"),
                );
            }
        }
    }
}
