//! The first fault of a pair. Alone, it leaves the cluster working.

use super::{Pair, WRITTEN_WITHIN, leads, views_of};
use crate::check::cluster::compare_views;
use crate::scenario::{Kind, LARGE_RESERVE_BYTES, LogSetup, Trigger};
use crate::site::network::{Disturbance, Effect, addresses, towards};
use crate::site::{Hold, Machine, names};
use anyhow::{Context, Result, ensure};
use beam_disk::sim::{Loss, SimDisk};
use beam_wire::Role;
use beam_wire::env::Env;
use beam_wire::env::sim::Bottleneck;
use beam_wire::message::repairs::Action;
use beam_wire::message::view::Served;
use std::rc::{Rc, Weak};
use std::time::Duration;

/// A node can know of a fault of another one after this time. Api nodes ask every five seconds.
const NOTICED_AFTER: Duration = Duration::from_secs(6);
/// A thin link takes this long for the entries that wait for it.
const BACKLOG_SECONDS: u64 = 40;
/// A log of this size is far larger than the journal and the reserve beside it.
const LARGE_LOG_BYTES: usize = 1 << 20;
/// The free space of a disk that inserts fill. They are refused at one and a half reserves.
const FREE_BYTES: u64 = LARGE_RESERVE_BYTES / 2 * 3 + (512 << 10);

/// What lasts until the fault ends.
#[derive(Default)]
pub struct Latent<'a> {
    disturbance: Option<Disturbance<'a>>,
    dead: Vec<Hold>,
    small_disks: Vec<SimDisk>,
    /// Each of these disks is kept full for as long as it is here.
    full_disks: Vec<Rc<SimDisk>>,
}

impl<'a> Pair<'a> {
    pub(super) async fn set_latent_fault(&self) -> Result<Latent<'a>> {
        let mut latent = Latent::default();
        if self.trigger == Trigger::Inserts {
            let disk = self.limit_disk(&self.victim, &mut latent)?;
            disk.set_capacity(Some(disk.used() + FREE_BYTES));
            self.block_truncation(&mut latent).await;
        }
        match self.event.kind {
            Kind::HiddenDamage => return self.hide_damage().await.map(|()| latent),
            Kind::SmallDisk => return self.shrink_disk(&mut latent).await.map(|()| latent),
            // The syncs fail once the repair has begun.
            Kind::FailedSync => return Ok(latent),
            Kind::LaggingVoters => {
                let lagging = self.minority(|voter| !leads(voter));
                self.lag_behind_thin_link(&lagging, &mut latent).await?;
            }
            Kind::ThinLink => {
                self.lag_behind_thin_link(&self.repaired_machines(), &mut latent).await?;
            }
            Kind::FullVoters => self.fill_voters(&mut latent).await?,
            Kind::DeadVoters if self.trigger == Trigger::LogStart => {
                // Small entries go to the journal meanwhile.
                self.site.env.sleep(Duration::from_secs(2)).await;
                let others = self.others(|machine| machine.has(Role::Log));
                self.kill(&others, &mut latent).await;
            }
            Kind::DeadVoters => self.kill(&self.minority(|_| true), &mut latent).await,
            Kind::DeadReplicas => self.kill(&self.replicas(), &mut latent).await,
            Kind::StalledViews => self.stall_replicas(&mut latent).await?,
            other => unreachable!("{other:?} is no latent fault"),
        }
        if !matches!(self.trigger, Trigger::LogStart | Trigger::ViewStart) {
            self.site.env.sleep(NOTICED_AFTER).await;
        }
        Ok(latent)
    }

    pub(super) async fn end_latent_fault(&self, latent: Latent<'a>) -> Result<()> {
        for disk in &latent.small_disks {
            disk.set_size(None);
        }
        drop(latent);
        self.harm.note_relief();
        match self.event.kind {
            // The daily scan is due.
            Kind::HiddenDamage => {
                for machine in self.decayed_machines() {
                    if machine.log_setup.replace(LogSetup::FrequentScans) != LogSetup::FrequentScans
                    {
                        machine.stop();
                    }
                }
                Ok(())
            }
            Kind::FailedSync => self.empty_page_caches().await,
            _ => Ok(()),
        }
    }

    /// Whether the faults leave enough voters for an election.
    pub(super) fn does_majority_run(&self) -> bool {
        let running = self.voters.iter().filter(|voter| voter.is_staying());
        running.count() > self.voters.len() / 2
    }

    /// Damages an old entry of another voter, which is mostly the leader.
    async fn hide_damage(&self) -> Result<()> {
        let others = self.other_voters();
        for voter in &others {
            self.set_up(voter, LogSetup::Usual).await?;
        }
        let machine = match others.iter().find(|voter| leads(voter)) {
            Some(leader) if !self.chance.one_in(4) => leader.clone(),
            _ => self.chance.pick(&others),
        };
        self.decay_entry(&machine)
    }

    /// The machines lack few entries, but many bytes.
    async fn lag_behind_thin_link(
        &self,
        machines: &[Rc<Machine>],
        latent: &mut Latent<'a>,
    ) -> Result<()> {
        let link = Bottleneck {
            bytes_per_second: self.chance.scaled(30_000..=40_000),
            queue: self.chance.ms(60..=120),
        };
        self.note(format!("{} gets the log over {link:?}", names(machines)));
        let log_nodes = self.site.machines_that(|machine| machine.has(Role::Log));
        let directions = towards(&addresses(&log_nodes), &addresses(machines));
        let bytes = (link.bytes_per_second * BACKLOG_SECONDS) as usize;

        // A victim that loses its log lacks all of it, and may lead until then.
        let is_victim = machines.iter().any(|machine| machine.name == self.victim.name);
        if is_victim {
            self.write_large_entries(bytes, &[]).await?;
        }
        latent.disturbance = Some(self.site.disturb(directions, Effect::Queue(link)));
        if !is_victim {
            self.write_large_entries(bytes, machines).await?;
        }
        Ok(())
    }

    /// Another program takes all free space from a minority of the voters.
    async fn fill_voters(&self, latent: &mut Latent<'a>) -> Result<()> {
        let full = self.minority(|_| true);
        self.note(format!("the log disk of {} is full", names(&full)));
        for voter in &full {
            let disk = Rc::new(self.limit_disk(voter, latent)?);
            self.site.spawn(keep_full(self.site.env.clone(), Rc::downgrade(&disk)));
            latent.full_disks.push(disk);
            self.harm.note_full(&voter.name);
        }
        self.block_truncation(latent).await;
        Ok(())
    }

    /// The disk of the victim has room for its log, but not for two.
    async fn shrink_disk(&self, latent: &mut Latent<'a>) -> Result<()> {
        self.block_truncation(latent).await;
        self.write_large_entries(LARGE_LOG_BYTES, &[]).await?;
        let disk = self.limit_disk(&self.victim, latent)?;
        let bytes = disk.used() / 2 * 3;
        self.note(format!("the log disk of {} has {bytes} bytes", self.victim.name));
        disk.set_capacity(Some(bytes));
        Ok(())
    }

    /// The replicas of the victim respond, but get no entries.
    async fn stall_replicas(&self, latent: &mut Latent<'a>) -> Result<()> {
        let mut stalled = self.replicas();
        stalled.retain(|replica| !replica.has(Role::Log));
        let effect = self.chance.pick(&[Effect::Cut, Effect::PacketsUpTo(1100)]);
        self.note(format!("from the log to {}: {effect:?}", names(&stalled)));
        let log_nodes = self.site.machines_that(|machine| machine.has(Role::Log));
        let directions = towards(&addresses(&log_nodes), &addresses(&stalled));
        latent.disturbance = Some(self.site.disturb(directions, effect));
        self.write_large_entries(1, &stalled).await.map(drop)
    }

    async fn kill(&self, machines: &[Rc<Machine>], latent: &mut Latent<'a>) {
        self.note(format!("{} dies", names(machines)));
        for machine in machines {
            self.harm.note_dead(&machine.name);
            latent.dead.push(machine.cut_power(self.site, Loss::Unsynced).await);
        }
    }

    /// The log keeps its entries while a view is down, however short of room it is.
    async fn block_truncation(&self, latent: &mut Latent<'a>) {
        if latent.dead.is_empty() {
            let views =
                self.others(|machine| !views_of(machine).is_empty() && !machine.has(Role::Log));
            self.kill(&views[..views.len().min(1)], latent).await;
        }
    }

    /// Returns the log disk of a machine, whose limits end with the fault.
    fn limit_disk(&self, machine: &Machine, latent: &mut Latent<'a>) -> Result<SimDisk> {
        self.site.has_had_full_disks.set(true);
        let disk = machine.disks_of(self.site, Role::Log).pop().context("a voter has a log")?;
        latent.small_disks.push(disk.clone());
        Ok(disk)
    }

    /// Lets a few syncs of the repaired machines fail, each after their files have grown. A view
    /// scans its copy, and would hide a bad one by copying again.
    pub(super) async fn beside_failing_syncs(
        &self,
        repair: impl Future<Output = Result<()>>,
    ) -> Result<()> {
        let Pair { site, chance, .. } = self;
        let machines = self.repaired_machines();
        let names = machines.iter().map(|machine| machine.name.clone());
        site.recorder.failed_disks.borrow_mut().extend(names);
        // A view gets a new simulated disk when it sets its files aside.
        let disks = || {
            let of_role = |machine: &Rc<Machine>| machine.disks_of(site, self.trigger.role());
            Vec::from_iter(machines.iter().flat_map(of_role))
        };
        let used_bytes = || disks().iter().map(SimDisk::used).sum::<u64>();
        let tick = || site.env.sleep(Duration::from_millis(2));

        let count_rebuilds = async || {
            let records = site.operator.log.repairs().await.records;
            records.iter().filter(|record| record.action == Action::RebuildView).count()
        };

        let mut rebuilds_before = None;
        let failing = async {
            for _ in 0..1 + chance.below(2) {
                let growth_bytes = chance.scaled(2000..=20_000);
                let mut least_bytes = used_bytes();
                while used_bytes() < least_bytes + growth_bytes {
                    least_bytes = least_bytes.min(used_bytes());
                    tick().await;
                }
                let failing = FailingSyncs::begin(disks());
                while !failing.has_failed() {
                    tick().await;
                }
                drop(failing);
                self.note("a sync has failed, and its pages stay cached");
                rebuilds_before = rebuilds_before.or(Some(count_rebuilds().await));
            }
            std::future::pending().await
        };
        tokio::select! { biased; repaired = repair => repaired, never = failing => never }?;

        if let Some(before) = rebuilds_before {
            // The scan of the copy has ended by then.
            site.env.sleep(NOTICED_AFTER).await;
            ensure!(count_rebuilds().await == before, "a view has accepted a damaged copy");
        }
        Ok(())
    }

    /// Cuts the power of the machines whose syncs have failed. Their repair has ended, so they must
    /// not find any damage afterwards.
    async fn empty_page_caches(&self) -> Result<()> {
        let Pair { site, .. } = self;
        let role = self.trigger.role();
        let machines = site.machines_that(|machine| {
            machine.has(role) && site.recorder.failed_disks.borrow().contains(&machine.name)
        });
        for machine in &machines {
            self.note(format!("{} loses power", machine.name));
            let hold = machine.cut_power(site, Loss::Unsynced).await;
            self.harm.begin();
            site.recorder.forget_damage(&machine.name, role);
            machine.log_setup.set(LogSetup::FrequentScans);
            drop(hold);
            self.until("the machine has started", || machine.is_staying()).await?;
        }
        if role == Role::View {
            let scan = async || compare_views(site, true).await;
            site.succeeds_within(4 * WRITTEN_WITHIN, scan).await.context("a scan of the views")?;
        }
        Ok(())
    }

    /// So many voters beside the victim that the rest has no majority without it.
    fn minority(&self, is_fit: impl Fn(&Machine) -> bool) -> Vec<Rc<Machine>> {
        let mut minority = self.other_voters();
        minority.retain(|voter| is_fit(voter));
        while minority.len() > (self.voters.len() - 1) / 2 {
            minority.remove(self.chance.below(minority.len()));
        }
        minority
    }

    fn other_voters(&self) -> Vec<Rc<Machine>> {
        self.others(|machine| self.voters.iter().any(|voter| voter.name == machine.name))
    }

    /// The other machines that hold any of the victim's facts.
    fn replicas(&self) -> Vec<Rc<Machine>> {
        let ranges = |machine: &Machine| views_of(machine).into_iter().flat_map(|view| view.serves);
        let is_shared = |other: Served| {
            let mut own = ranges(&self.victim).filter(|own| own.space == other.space);
            own.any(|own| own.range.intersect(&other.range).is_some())
        };
        self.others(|machine| ranges(machine).any(is_shared))
    }

    fn others(&self, is_wanted: impl Fn(&Machine) -> bool) -> Vec<Rc<Machine>> {
        self.site.machines_that(|machine| machine.name != self.victim.name && is_wanted(machine))
    }
}

/// Takes the free space of a disk, and all that the node frees.
async fn keep_full(env: Env, disk: Weak<SimDisk>) {
    let mut capacity = u64::MAX;
    while let Some(disk) = disk.upgrade() {
        capacity = capacity.min(disk.used());
        disk.set_capacity(Some(capacity));
        drop(disk);
        env.sleep(Duration::from_millis(20)).await;
    }
}

/// The syncs of some disks fail until this is dropped.
struct FailingSyncs {
    disks: Vec<SimDisk>,
    syncs_before: u64,
}

impl FailingSyncs {
    fn begin(disks: Vec<SimDisk>) -> FailingSyncs {
        disks.iter().for_each(|disk| disk.fail_syncs(true));
        FailingSyncs { syncs_before: disks.iter().map(SimDisk::syncs).sum(), disks }
    }

    fn has_failed(&self) -> bool {
        self.disks.iter().map(SimDisk::syncs).sum::<u64>() > self.syncs_before
    }
}

impl Drop for FailingSyncs {
    fn drop(&mut self) {
        self.disks.iter().for_each(|disk| disk.fail_syncs(false));
    }
}
