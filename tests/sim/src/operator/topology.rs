//! The operator changes the topology of running nodes: a spare, a witness, or a read region.

use crate::chance::Chance;
use crate::scenario::{Event, Kind};
use crate::site::Site;
use anyhow::{Context, Result, ensure};
use beam_disk::sim::Loss;
use beam_testbed::{name, partition};
use beam_wire::topology::{Link, Node};
use beam_wire::{Name, Role};
use std::rc::Rc;
use std::time::Duration;

/// The spares of [`add_spares`] take over after this time.
pub const SPARE_AFTER: Duration = Duration::from_secs(15);

pub async fn change(site: &Rc<Site>, event: &Event, chance: &Chance) -> Result<()> {
    match event.kind {
        Kind::Spare => lose_replica_beside_spare(site, event, chance).await,
        Kind::Witness => make_witness(site, event, chance).await,
        Kind::ReadRegion => add_read_region(site, event, chance).await,
        other => unreachable!("{other:?} changes no topology"),
    }
}

/// Gives each datacenter a spare for each of the two roles that it has, unless that was done.
pub async fn add_spares(site: &Rc<Site>, chance: &Chance) -> Result<()> {
    if !site.topology().log_spares.is_empty() {
        return Ok(());
    }
    let topology = site.topology();
    site.edit_topology(|topology| topology.view.spare_after = Some(SPARE_AFTER));
    for datacenter in &topology.datacenters {
        let is_there = |role: &Role| topology.nodes_in(datacenter).any(|node| node.has_role(*role));
        for role in [Role::Log, Role::View].into_iter().filter(is_there) {
            let name = name(&format!("{datacenter}-spare-{role}"));
            if role == Role::Log {
                site.edit_topology(|topology| topology.log_spares.extend([name.clone()]));
            }
            site.add_machine(Node {
                name,
                datacenter: datacenter.clone(),
                roles: vec![role],
                serves: Vec::new(),
                ..topology.nodes[0].clone()
            });
        }
    }
    hand_out(site, chance).await
}

/// Adds a spare, and switches a replica off for long enough that it may take over.
async fn lose_replica_beside_spare(site: &Rc<Site>, event: &Event, chance: &Chance) -> Result<()> {
    let (topology, patience) = (site.topology(), chance.ms(1000..=10_000));
    let replica = chance.pick(
        &site.machines_that(|machine| machine.has(Role::View) && !topology.is_spare(&machine.name)),
    );
    let spare = name(&format!("{}-s{}", replica.datacenter, event.number));
    {
        let _busy = site.operator.busy.lock().await;
        ensure!(site.machine(&replica.name).is_some(), "{} was removed meanwhile", replica.name);
        site.fire(event, format!("{spare} is added, and {} is switched off", replica.name));
        site.edit_topology(|topology| topology.view.spare_after = Some(patience));
        let (name, datacenter) = (spare.clone(), replica.datacenter.clone());
        site.add_machine(Node {
            name,
            datacenter,
            roles: vec![Role::View],
            serves: Vec::new(),
            ..topology.nodes[0].clone()
        });
        hand_out(site, chance).await?;
    }
    let _hold = replica.cut_power(site, Loss::Unsynced).await;
    site.outlast(2 * patience + event.lasts).await;
    let reports = site.operator.nodes.survey().await;
    let views = reports
        .iter()
        .find(|report| report.node == spare)
        .and_then(|report| report.views.as_ref().ok());
    ensure!(views.is_some_and(|views| !views.instances.is_empty()), "{spare} has not taken over");
    Ok(())
}

async fn make_witness(site: &Site, event: &Event, chance: &Chance) -> Result<()> {
    let _busy = site.operator.busy.lock().await;
    let topology = site.topology();
    let has_only_log_nodes = |datacenter: &&Name| {
        let mut nodes = topology.nodes_in(datacenter).peekable();
        nodes.peek().is_some() && nodes.all(|node| node.roles == [Role::Log])
    };
    let witness = topology
        .datacenters
        .iter()
        .find(has_only_log_nodes)
        .context("no datacenter has only log nodes")?;
    site.fire(event, format!("datacenter {witness}"));
    site.edit_topology(|topology| topology.witnesses.extend([witness.clone()]));
    hand_out(site, chance).await
}

async fn add_read_region(site: &Rc<Site>, event: &Event, chance: &Chance) -> Result<()> {
    let _busy = site.operator.busy.lock().await;
    let (before, region) = (site.topology(), name("au"));
    // The checks tell by the number of datacenters whether a cluster must survive the loss of one.
    ensure!(before.datacenters.len() >= 3, "the cluster has too few datacenters");
    site.fire(event, format!("datacenter {region}"));
    let round_trip = chance.ms(20..=250);
    site.edit_topology(|topology| {
        let link = |other: &Name| Link {
            between: (other.clone(), region.clone()),
            round_trip,
            ..before.links[0].clone()
        };
        topology.links.extend(before.datacenters.iter().map(link));
        topology.datacenters.push(region.clone());
        topology.read_regions.insert(region.clone());
    });
    let (roles, serves) = (Role::ALL.into(), partition(1, 1));
    site.add_machine(Node {
        name: name("au-lva1"),
        datacenter: region,
        roles,
        serves,
        ..before.nodes[0].clone()
    });
    hand_out(site, chance).await
}

/// Copies the topology to one machine after the other, so that nodes run with different ones for a
/// while.
pub async fn hand_out(site: &Site, chance: &Chance) -> Result<()> {
    site.cluster.borrow().reload_topology()?;
    for machine in site.machines() {
        machine.reload_topology(site)?;
        site.env.sleep(chance.ms(1..=500)).await;
    }
    Ok(())
}
