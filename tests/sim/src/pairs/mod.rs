//! Pairs of faults: a [`latent`] one that a cluster can bear, and a [`trigger`] that tempts it to a
//! repair or a stop in turn.
//!
//! A pair begins in a healthy cluster, and keeps all other faults away. [`Harm`] demands that the
//! cluster loses nothing by its own actions. When the latent fault has ended, the cluster must
//! become whole again without an operator ([`Checker::Repairs`]).

mod decay;
mod latent;
mod trigger;

use crate::chance::Chance;
use crate::check::Checker;
use crate::check::harm::{self, Harm};
use crate::operator::{repair, topology};
use crate::scenario::{Event, Kind, LogSetup, Trigger};
use crate::site::{Machine, Site};
use crate::work::ballast;
use anyhow::{Context, Result, anyhow, bail};
use beam_client::Client;
use beam_control::upgrade::upgrade;
use beam_wire::command::FORMAT;
use beam_wire::message::log::LogInfoReply;
use beam_wire::message::view::{ViewState, ViewStatusReply};
use beam_wire::{LogIndex, Role, Version};
use decay::Decay;
use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

/// A repair takes at most this long, once it is safe.
const REPAIRED_WITHIN: Duration = Duration::from_secs(90);
/// A cluster with a quorum commits a write within this time.
const WRITTEN_WITHIN: Duration = Duration::from_secs(15);
/// The time in which the other voters may elect a leader, before the victim acts.
const ELECTED_WITHIN: Duration = Duration::from_secs(6);
const LOOK_EVERY: Duration = Duration::from_millis(500);
/// An entry of this size passes the journal and the cache, and fills a segment of a log.
const LARGE_BYTES: usize = 40_000;

/// One pair while it happens.
struct Pair<'a> {
    site: &'a Rc<Site>,
    event: &'a Event,
    trigger: Trigger,
    chance: Chance,
    harm: &'a Harm<'a>,
    /// The machine that the trigger strikes.
    victim: Rc<Machine>,
    /// The machines that vote when the pair begins.
    voters: Vec<Rc<Machine>>,
    /// Large entries in sealed segments of all logs.
    old_entries: RefCell<Vec<Version>>,
    decays: RefCell<Vec<Decay>>,
}

pub async fn run(site: &Rc<Site>, event: &Event, trigger: Trigger) {
    let _alone = site.weather.write().await;
    let _no_operation = site.operator.busy.lock().await;
    let harm = Harm::new(site, event);
    let playing = async {
        let pair = Pair::begin(site, event, trigger, &harm).await?;
        tokio::select! { biased;
            played = Box::pin(pair.play()) => played,
            never = write_steadily(site) => never,
        }
    };
    let played = tokio::select! { biased;
        never = harm.watch() => never,
        played = playing => played,
    };
    match played {
        Ok(()) => site.recorder.count(event.kind),
        Err(why) => site.recorder.violate(Checker::Repairs, format!("{event}: {why:#}")),
    }
}

/// Offers the log entries that change nothing, and that need neither an api node nor a view.
/// [`Harm`] sees whether they commit.
async fn write_steadily(site: &Site) -> ! {
    loop {
        let deadline = site.env.now() + Duration::from_secs(2);
        let appending = upgrade(&site.operator.log, FORMAT, deadline);
        let _commits_or_not = tokio::join!(biased; appending, site.env.sleep(LOOK_EVERY));
    }
}

impl<'a> Pair<'a> {
    /// Waits until the cluster is healthy, and chooses the victim.
    async fn begin(
        site: &'a Rc<Site>,
        event: &'a Event,
        trigger: Trigger,
        harm: &'a Harm<'a>,
    ) -> Result<Pair<'a>> {
        let chance = Chance::new(site.scenario.seed, &event.to_string());
        // Spares have room, but no votes.
        let spares_mislead =
            event.kind == Kind::FullVoters && trigger == Trigger::Inserts && !chance.one_in(4);
        if trigger.is_takeover() || spares_mislead {
            topology::add_spares(site, &chance).await?;
        }
        repair::make_machines_fast(site);
        let healthy = Box::pin(repair::until_healthy(site)).await;
        healthy.map_err(|why| anyhow!("before it, the cluster {why}"))?;

        let voters = site.machines_that(|machine| log_of(machine).is_some_and(|log| votes(&log)));
        let mut victims = match trigger.role() {
            Role::Log => voters.clone(),
            _ => site.machines_that(|machine| !views_of(machine).is_empty()),
        };
        // A follower copies from the leader, and so meets the leader's damage.
        if event.kind == Kind::HiddenDamage {
            victims.retain(|voter| !leads(voter));
        }
        let victim = chance.pick(&victims);
        let (old_entries, decays) = Default::default();
        Ok(Pair { site, event, trigger, chance, harm, victim, voters, old_entries, decays })
    }

    async fn play(&self) -> Result<()> {
        let Pair { site, harm, .. } = self;
        let view_count = count_views(site);
        self.prepare().await.context("its preparation")?;

        let latent = self.set_latent_fault().await?;
        let holds = self.strike().await?;
        harm.begin();
        if self.does_majority_run() {
            let _has_quorum_or_not = site.env.timeout(ELECTED_WITHIN, harm.until_quorum()).await;
        }
        let holds = self.release(holds)?;
        self.beside_scans(async {
            self.let_cluster_react().await?;
            harm.confirm().await;

            site.recorder.note("fault", format!("{} ends", self.event));
            drop(holds);
            self.end_latent_fault(latent).await?;
            harm.begin();
            let mark = harm.committed();
            self.until("the cluster is whole", || self.is_whole(view_count, mark)).await
        })
        .await?;

        let client = self.client(&[]);
        site.succeeds_within(WRITTEN_WITHIN, async || ballast::drop_all(client).await).await?;
        harm.confirm().await;
        Ok(())
    }

    /// Gives the logs old entries, and the views facts that no log has any more.
    async fn prepare(&self) -> Result<()> {
        if self.trigger.role() == Role::Log {
            let setup = match self.trigger {
                Trigger::LogScan => LogSetup::FrequentScans,
                Trigger::Inserts => LogSetup::LargeReserve,
                _ => LogSetup::Usual,
            };
            self.set_up(&self.victim, setup).await?;
            self.old_entries.replace(self.write_large_entries(4 * LARGE_BYTES, &[]).await?);
            // Only what is durable can decay, so the voters must have synced a later entry.
            self.site.env.sleep(2 * LOOK_EVERY).await;
            let mark = self.harm.committed();
            let is_current = |voter: &Rc<Machine>| is_current_log(voter, mark);
            return self
                .until("all voters are current", || self.voters.iter().all(is_current))
                .await;
        }

        let Site { env, operator, .. } = &**self.site;
        let mut version = self.insert(0).await?;
        for seed in 1..4 {
            version = self.insert(seed).await?;
        }
        // A restart goes back to an earlier checkpoint if the newest one is not durable.
        let is_saved = |view: &ViewStatusReply| {
            version.index < view.checkpoint && view.checkpoint <= view.durable
        };
        for machine in self.site.machines() {
            self.until("all views have saved their facts", || {
                views_of(&machine).iter().all(is_saved)
            })
            .await?;
        }
        operator.log.discard(version.epoch, version.index, env.now() + WRITTEN_WITHIN).await?;
        let is_truncated =
            |voter: &Rc<Machine>| log_of(voter).is_some_and(|log| log.first >= version.index);
        self.until("the log is truncated", || self.voters.iter().all(is_truncated)).await
    }

    async fn let_cluster_react(&self) -> Result<()> {
        match (self.event.kind, self.trigger) {
            (_, Trigger::Inserts) => self.insert_until_refused().await,
            (_, Trigger::LogStart | Trigger::ViewStart) => self.start_without_records().await,
            (Kind::SmallDisk, _) => {
                self.until_repaired().await?;
                self.write_large_entries(4 * LARGE_BYTES, &[]).await?;
                self.until_repaired().await.context("after further writes")
            }
            (Kind::FailedSync, Trigger::LogScan | Trigger::ViewScan) => self.until_repaired().await,
            (Kind::FailedSync, _) => self.beside_failing_syncs(self.until_repaired()).await,
            (_, trigger) => {
                // A leader takes up to four election timeouts to call a voter silent.
                let due_in = topology::SPARE_AFTER * if trigger.is_takeover() { 2 } else { 0 };
                self.site.env.sleep(due_in + self.event.lasts).await;
                Ok(())
            }
        }
    }

    /// Waits until the victim or a spare works again.
    async fn until_repaired(&self) -> Result<()> {
        let mark = self.harm.committed().next();
        let repaired = self.repaired_machines();
        let works = |machine: &Rc<Machine>| match self.trigger.role() {
            Role::Log => {
                is_current_log(machine, mark) && log_of(machine).is_some_and(|log| votes(&log))
            }
            _ => views_of(machine).iter().any(|view| is_current_view(view, mark)),
        };
        self.until("the repair has ended", || repaired.iter().any(works) && !self.has_decay()).await
    }

    /// The machines that may copy data after the trigger: the victim, or the spares beside it.
    fn repaired_machines(&self) -> Vec<Rc<Machine>> {
        if !self.trigger.is_takeover() {
            return vec![self.victim.clone()];
        }
        let role = self.trigger.role();
        self.site.machines_that(|machine| {
            let is_free = match role {
                Role::Log => self.voters.iter().all(|voter| voter.name != machine.name),
                _ => views_of(machine).is_empty() && machine.name != self.victim.name,
            };
            machine.has(role) && machine.datacenter == self.victim.datacenter && is_free
        })
    }

    /// Whether all nodes run and have reached an entry, and no damage is left.
    fn is_whole(&self, view_count: usize, mark: LogIndex) -> bool {
        let machines = self.site.machines();
        let works = |machine: &Rc<Machine>| {
            let has_log = !machine.has(Role::Log) || is_current_log(machine, mark);
            let has_views = views_of(machine).iter().all(|view| is_current_view(view, mark));
            machine.is_staying() && has_log && has_views
        };
        let voter_count =
            machines.iter().filter_map(|machine| log_of(machine)).filter(votes).count();
        machines.iter().all(works)
            && voter_count == self.voters.len()
            && count_views(self.site) == view_count
            && !self.has_decay()
    }

    /// Restarts a machine with other settings of its log, unless it has these already.
    async fn set_up(&self, machine: &Rc<Machine>, setup: LogSetup) -> Result<()> {
        if machine.log_setup.replace(setup) == setup {
            return Ok(());
        }
        drop(machine.shut_down().await);
        let mark = self.harm.committed().next();
        self.until("a restarted node is current", || is_current_log(machine, mark)).await
    }

    /// Lets the log grow by so many bytes, through the datacenter with the fewest sick machines.
    async fn write_large_entries(
        &self,
        bytes: usize,
        sick: &[Rc<Machine>],
    ) -> Result<Vec<Version>> {
        let mut versions = Vec::new();
        for _ in 0..bytes.div_ceil(LARGE_BYTES) {
            let seed = self.chance.below(usize::MAX) as u64;
            let write = async || ballast::delete(self.client(sick), seed, LARGE_BYTES).await;
            let written = self.site.succeeds_within(WRITTEN_WITHIN, write).await;
            versions.push(written.context("a large write")?);
        }
        Ok(versions)
    }

    async fn insert(&self, seed: u64) -> Result<Version> {
        let insert = async || ballast::insert(self.client(&[]), seed, LARGE_BYTES / 4).await;
        self.site.succeeds_within(WRITTEN_WITHIN, insert).await.context("an insert")
    }

    /// The client of the datacenter with views that has the fewest sick machines.
    fn client(&self, sick: &[Rc<Machine>]) -> &'a Client {
        let topology = self.site.topology();
        let with_views = self.site.clients.iter().filter(|(datacenter, _)| {
            topology.nodes_in(datacenter).any(|node| node.has_role(Role::View))
        });
        let best = with_views.min_by_key(|(datacenter, _)| {
            sick.iter().filter(|machine| machine.datacenter == *datacenter).count()
        });
        &best.expect("a cluster has views").1
    }

    async fn until(&self, what: &str, is_so: impl Fn() -> bool) -> Result<()> {
        let env = &self.site.env;
        let give_up = env.now() + REPAIRED_WITHIN;
        while !is_so() {
            if env.now() >= give_up {
                let damage = if self.has_decay() { "Damage is still on a disk. " } else { "" };
                let states = harm::describe(self.site);
                bail!("after {REPAIRED_WITHIN:?}, it is not so that {what}. {damage}{states}");
            }
            env.sleep(LOOK_EVERY).await;
        }
        Ok(())
    }

    fn note(&self, text: impl std::fmt::Display) {
        self.site.recorder.note("fault", format!("{}: {text}", self.event));
    }
}

fn log_of(machine: &Machine) -> Option<LogInfoReply> {
    machine.progress().log
}

fn views_of(machine: &Machine) -> Vec<ViewStatusReply> {
    machine.progress().views.into_iter().map(|view| view.status).collect()
}

fn count_views(site: &Site) -> usize {
    site.machines().iter().map(|machine| views_of(machine).len()).sum()
}

fn votes(log: &LogInfoReply) -> bool {
    log.members.iter().any(|member| member.voter && member.raft_id == log.raft_id)
}

fn leads(machine: &Machine) -> bool {
    log_of(machine).is_some_and(|log| log.leader == Some(log.node))
}

fn is_current_log(machine: &Machine, mark: LogIndex) -> bool {
    log_of(machine).is_some_and(|log| log.committed >= Some(mark))
}

fn is_current_view(view: &ViewStatusReply, mark: LogIndex) -> bool {
    view.state == ViewState::Serving && view.applied >= mark
}
