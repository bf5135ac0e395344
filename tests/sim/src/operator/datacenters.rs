//! The operator adds, replaces or retires a datacenter, as the three pages of the manual say.
//!
//! Faults go on meanwhile. The operator repeats a step that fails for a while, and then leaves the
//! rest to the remedies of the status.

use super::PATIENCE;
use super::disasters::cut_power;
use super::topology::hand_out;
use crate::chance::Chance;
use crate::scenario::Event;
use crate::site::Site;
use anyhow::{Result, bail, ensure};
use beam_testbed::name;
use beam_wire::message::log::Change;
use beam_wire::topology::{Link, Node, Topology};
use beam_wire::{Name, Role};
use std::rc::Rc;
use std::time::Duration;

/// The name of the new datacenter. A scenario has one of these events at most.
const NEW: &str = "fr";
const REPEAT_EVERY: Duration = Duration::from_secs(2);

/// docs/operate/datacenters.md
pub async fn add(site: &Rc<Site>, event: &Event, chance: &Chance) -> Result<()> {
    let model = choose(site, chance)?;
    site.fire(event, format!("datacenter {NEW} gets nodes like those of {model}"));
    add_twin(site, &site.topology(), &model, chance).await
}

/// docs/operate/datacenters.md#replace-a-datacenter.
/// The disks of the old datacenter never return, so this also tests the promise of HEALTHY.
pub async fn replace(site: &Rc<Site>, event: &Event, chance: &Chance) -> Result<()> {
    let old = choose(site, chance)?;
    until_expendable(site).await?;
    let before = site.topology();
    site.fire(event, format!("datacenter {old} is lost for good, and {NEW} takes its place"));
    let _holds = cut_power(site, &site.machines_that(|machine| machine.datacenter == old)).await;
    site.env.sleep(event.lasts).await;
    site.remove_datacenter(&old);
    add_twin(site, &before, &old, chance).await?;
    remove_votes(site, &before, &old).await
}

/// docs/operate/datacenters.md#retire-a-datacenter, after another datacenter was added.
pub async fn retire(site: &Rc<Site>, event: &Event, chance: &Chance) -> Result<()> {
    let old = choose(site, chance)?;
    let before = site.topology();
    site.fire(event, format!("datacenter {NEW} is added, and then {old} is retired"));
    add_twin(site, &before, &old, chance).await?;
    until_expendable(site).await?;
    remove_votes(site, &before, &old).await?;
    let machines = site.remove_datacenter(&old);
    hand_out(site, chance).await?;
    machines.iter().for_each(|machine| machine.stop());
    Ok(())
}

/// A datacenter with voters. The first one stays: the operator works there.
fn choose(site: &Site, chance: &Chance) -> Result<Name> {
    let topology = site.topology();
    // The checks tell by the number of datacenters whether a cluster must survive the loss of one.
    ensure!(topology.datacenters.len() >= 3, "the cluster has too few datacenters");
    let mut voters = site.voters();
    voters.retain(|voter| voter.datacenter != topology.datacenters[0]);
    ensure!(!voters.is_empty(), "only the first datacenter has voters");
    Ok(chance.pick(&voters).datacenter.clone())
}

/// Waits for HEALTHY. The cluster is about to lose copies, so faults destroy no more data.
async fn until_expendable(site: &Site) -> Result<()> {
    site.has_had_disaster.set(true);
    let fragile =
        [(&site.scenario.fragile_log, Role::Log), (&site.scenario.fragile_view, Role::View)];
    let may_have_rotted =
        fragile.iter().any(|(node, role)| site.recorder.is_damaged(node.as_str(), *role));
    ensure!(!may_have_rotted, "a disk may have damage of which no status knows");
    repeat(site, async || match site.operator.health(site).await?.findings.first() {
        Some(finding) => bail!("the cluster is not healthy: {}", finding.cause),
        None => Ok(()),
    })
    .await
}

/// Adds a datacenter with nodes like those that `model` has in `before`, and lets its log nodes
/// vote.
async fn add_twin(site: &Rc<Site>, before: &Topology, model: &Name, chance: &Chance) -> Result<()> {
    let new = name(NEW);
    site.edit_topology(|topology| {
        for other in &topology.datacenters {
            let between = (other.clone(), new.clone());
            topology.links.push(Link {
                between,
                round_trip: chance.ms(1..=180),
                ..before.links[0].clone()
            });
        }
        topology.datacenters.push(new.clone());
        if before.witnesses.contains(model) {
            topology.witnesses.insert(new.clone());
        }
    });
    let twin = |node: &Node| Node {
        name: name(&node.name.as_str().replacen(model.as_str(), NEW, 1)),
        datacenter: new.clone(),
        ..node.clone()
    };
    let not_started: Vec<_> =
        before.nodes_in(model).map(|node| site.add_machine(twin(node)).hold()).collect();
    hand_out(site, chance).await?;
    drop(not_started);

    let nodes = log_nodes(&site.topology(), &new);
    let additions =
        nodes.iter().map(|node| Change::Add { node: node.clone(), datacenter: new.clone() });
    for change in additions.chain([Change::Promote { nodes: nodes.clone() }]) {
        repeat(site, async || site.operator.change(site, change.clone()).await).await?;
    }
    Ok(())
}

async fn remove_votes(site: &Site, before: &Topology, datacenter: &Name) -> Result<()> {
    repeat(site, async || site.operator.remove(site, &log_nodes(before, datacenter)).await).await
}

fn log_nodes(topology: &Topology, datacenter: &Name) -> Vec<Name> {
    topology
        .nodes_in(datacenter)
        .filter(|node| node.has_role(Role::Log))
        .map(|node| node.name.clone())
        .collect()
}

/// Repeats a step until it succeeds, or the operator's patience ends.
async fn repeat(site: &Site, step: impl AsyncFn() -> Result<()>) -> Result<()> {
    let give_up = site.env.now() + PATIENCE;
    loop {
        match step().await {
            Err(_) if site.env.now() < give_up => site.env.sleep(REPEAT_EVERY).await,
            ended => return ended,
        }
    }
}
