//! A cluster with spares and without an operator, whose machines die, return and damage their
//! files, one at a time.
//!
//! After each incident, [`Checker::Repairs`] demands that the cluster is healthy again by itself.
//! Two incidents also tempt a node to a repair that is not safe yet.

use crate::chance::Chance;
use crate::check::Checker;
use crate::operator::repair;
use crate::operator::topology::{SPARE_AFTER, add_spares};
use crate::scenario::Event;
use crate::site::{Machine, Site};
use anyhow::{Context, Result, bail, ensure};
use beam_control::health::Health;
use beam_disk::Disk;
use beam_disk::sim::Loss;
use beam_wire::{Name, Role};
use std::rc::Rc;
use std::time::Duration;

/// A repair takes at most this long, once it is due. Nodes ask DNS again within half of it.
const REPAIRED_WITHIN: Duration = Duration::from_secs(90);
/// For so long, a node must resist a repair that is not safe.
const TEMPTED_FOR: Duration = Duration::from_secs(10);
/// The incidents of a run are spread over its length, but no node should need a repair more often
/// than it may in a day.
const ROUNDS: u32 = 3;

#[derive(Clone, Copy, Debug)]
enum Incident {
    VoterDies,
    ViewDies,
    LogRots,
    ViewRots,
}

struct Wear<'a> {
    site: &'a Rc<Site>,
    event: &'a Event,
    chance: Chance,
}

pub async fn run(site: &Rc<Site>, event: &Event) {
    let _alone = site.weather.write().await;
    let _no_operation = site.operator.busy.lock().await;
    repair::make_machines_fast(site);
    match (Wear { site, event, chance: Chance::new(site.scenario.seed, &event.to_string()) })
        .all()
        .await
    {
        Ok(()) => site.recorder.count(event.kind),
        Err(why) => site.recorder.violate(Checker::Repairs, format!("{event}: {why:#}")),
    }
}

impl Wear<'_> {
    async fn all(&self) -> Result<()> {
        use Incident::*;
        let Wear { site, chance, event } = self;
        let voters = self.voters().await?;
        site.edit_topology(|topology| topology.view.compare_every = Some(Duration::from_secs(60)));
        add_spares(site, chance).await?;
        repair::make_machines_fast(site);
        self.until("the spares have joined", |_| true).await?;

        let end = site.env.now() + event.lasts;
        let rounds = ROUNDS * (1 + event.lasts.as_secs() / 86_400) as u32;
        while site.env.now() < end {
            let mut round = vec![VoterDies, ViewDies, LogRots, ViewRots];
            while !round.is_empty() {
                let next = site.env.now() + event.lasts / rounds / 4;
                let incident = round.swap_remove(chance.below(round.len()));
                self.strike(incident).await.with_context(|| format!("{incident:?}"))?;
                self.until("it is healthy", |health| health.replaced.is_empty())
                    .await
                    .with_context(|| format!("after {incident:?}"))?;
                let datacenters = |voters: &[Rc<Machine>]| {
                    let mut all =
                        Vec::from_iter(voters.iter().map(|voter| voter.datacenter.clone()));
                    all.sort();
                    all
                };
                ensure!(
                    datacenters(&self.voters().await?) == datacenters(&voters),
                    "{incident:?} has moved a vote elsewhere"
                );
                site.env.sleep_until(next.min(end)).await;
            }
        }
        Ok(())
    }

    async fn strike(&self, incident: Incident) -> Result<()> {
        let Wear { site, chance, event } = self;
        let voters = self.voters().await?;
        let victim = match incident {
            Incident::VoterDies | Incident::LogRots => chance.pick(&voters),
            Incident::ViewDies | Incident::ViewRots => chance.pick(&self.replicas().await),
        };
        site.fire(event, format!("{incident:?}: {}", victim.name));
        let off = victim.cut_power(site, Loss::Unsynced).await;
        let is_replaced = |health: &Health| health.replaced.contains(&victim.name);

        match incident {
            Incident::VoterDies => {
                site.env.sleep(SPARE_AFTER).await;
                self.until("a spare votes", is_replaced).await?;
                if chance.one_in(3) {
                    victim.wipe_log(site);
                }
            }
            Incident::ViewDies => {
                site.env.sleep(SPARE_AFTER).await;
                let repairs = self.until("a spare serves", is_replaced).await?.repairs;
                let spare = repairs.records.iter().rev().find_map(|record| match &record.action {
                    beam_wire::message::repairs::Action::ReplaceView { spare, .. } => {
                        site.machine(spare)
                    }
                    _ => None,
                });
                let spare_off =
                    spare.context("no takeover is recorded")?.cut_power(site, Loss::Unsynced).await;
                drop(off);
                site.env.sleep(TEMPTED_FOR).await;
                ensure!(
                    self.holds_view(&victim.name).await,
                    "{} has given up its view while its spare is down",
                    victim.name
                );
                drop(spare_off);
                let is_free = |health: &Health| {
                    health
                        .spares
                        .iter()
                        .any(|spare| spare.node == victim.name && spare.holds.is_empty())
                };
                self.until("the replica is a spare", is_free).await?;
            }
            Incident::LogRots => {
                let disk = victim.log_disk(site).context("a voter has a log")?;
                site.recorder.note_damage(&victim.name, Role::Log);
                disk.flip(chance.pick(&["meta", "lineage"]), 1, 1)?;
                let aside = || {
                    anyhow::Ok(
                        disk.list()?.iter().filter(|file| file.starts_with("aside-")).count(),
                    )
                };
                let before = aside()?;

                let others =
                    voters.iter().filter(|voter| voter.name != victim.name).take(voters.len() / 2);
                let others_off = futures::future::join_all(
                    others.map(|voter| voter.cut_power(site, Loss::Unsynced)),
                )
                .await;
                drop(off);
                site.env.sleep(TEMPTED_FOR).await;
                ensure!(
                    aside()? == before,
                    "{} has given up its log while the others have no majority",
                    victim.name
                );
                drop(others_off);
            }
            Incident::ViewRots => {
                site.recorder.note_damage(&victim.name, Role::View);
                for disk in victim.segment_disks(site) {
                    disk.flip("manifest", 1, 1)?;
                }
            }
        }
        Ok(())
    }

    /// Waits until there is no finding, and the state is as expected.
    async fn until(&self, what: &str, is_so: impl Fn(&Health) -> bool) -> Result<Health> {
        let Site { env, operator, .. } = &**self.site;
        let give_up = env.now() + REPAIRED_WITHIN;
        loop {
            env.sleep(Duration::from_secs(2)).await;
            let mut health = operator.health(self.site).await;
            // Timers that the topology sets are no wear.
            health.iter_mut().for_each(|health| {
                health.findings.retain(|finding| !repair::is_about_timers(finding))
            });
            match health {
                Ok(health) if health.findings.is_empty() && is_so(&health) => return Ok(health),
                Ok(health) if env.now() >= give_up => {
                    bail!(
                        "it is not so that {what}: {:?}",
                        Vec::from_iter(health.findings.iter().map(ToString::to_string))
                    )
                }
                Err(error) if env.now() >= give_up => return Err(error),
                _ => {}
            }
        }
    }

    async fn voters(&self) -> Result<Vec<Rc<Machine>>> {
        let infos = self.site.operator.log_infos(self.site, Duration::from_secs(2)).await;
        let newest = infos
            .into_iter()
            .max_by_key(|info| (info.term, info.committed))
            .context("no log node responds")?;
        Ok(newest
            .members
            .iter()
            .filter(|member| member.voter)
            .filter_map(|member| self.site.machine(&member.node))
            .collect())
    }

    async fn replicas(&self) -> Vec<Rc<Machine>> {
        let reports = self.site.operator.nodes.survey().await;
        let holders = reports
            .iter()
            .filter(|report| report.views.as_ref().is_ok_and(|views| !views.instances.is_empty()));
        holders.filter_map(|report| self.site.machine(&report.node)).collect()
    }

    async fn holds_view(&self, node: &Name) -> bool {
        self.replicas().await.iter().any(|replica| replica.name == *node)
    }
}
