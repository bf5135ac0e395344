//! The second fault of a pair, to which the cluster reacts by itself.
//!
//! It has two steps. The strike takes the victim down, if it must. The release lets the victim act,
//! once the checker has seen what the cluster still has.

use super::{LARGE_BYTES, Pair, WRITTEN_WITHIN, log_of, views_of};
use crate::check::cluster::compare_views;
use crate::scenario::Trigger;
use crate::site::{Hold, Machine};
use crate::work::ballast;
use anyhow::{Context, Result};
use beam_disk::sim::Loss;
use beam_wire::{Code, Role};
use std::rc::Rc;
use std::time::Duration;

/// A node has opened its files within this time. A view first waits a second for the log.
const OPENED_WITHIN: Duration = Duration::from_millis(1500);
const SCAN_EVERY: Duration = Duration::from_secs(10);
/// So many inserts are more than the free space of the victim.
const INSERTS_MAX: u64 = 200;

impl Pair<'_> {
    /// Returns what keeps the victim from starting.
    pub(super) async fn strike(&self) -> Result<Vec<Hold>> {
        use Trigger::*;
        let Pair { site, victim, trigger, .. } = self;
        self.note(format!("{trigger:?} of {}", victim.name));
        let view = victim.progress().views.pop();
        let hold = match trigger {
            LogRebuild | Rejoin | VoterTakeover | ViewRebuild | ViewTakeover => {
                victim.cut_power(site, Loss::Unsynced).await
            }
            LogScan | VoterStop | LogStart | Inserts | ViewScan | ViewStop | ViewStart => {
                return Ok(Vec::new());
            }
        };
        match trigger {
            LogRebuild => {
                site.recorder.note_damage(&victim.name, Role::Log);
                victim.log_disk(site).context("a voter has a log")?.flip("meta", 1, 1)?;
            }
            ViewRebuild => {
                site.recorder.note_damage(&victim.name, Role::View);
                let number = view.context("the victim has no view")?.number;
                for disk in victim.disks_of_view(site, number) {
                    disk.flip("manifest", 1, 1)?;
                }
            }
            Rejoin => victim.wipe_log(site),
            _ => self.harm.note_dead(&victim.name),
        }
        Ok(vec![hold])
    }

    /// Returns what keeps machines from starting until the latent fault ends.
    pub(super) fn release(&self, holds: Vec<Hold>) -> Result<Vec<Hold>> {
        match self.trigger {
            Trigger::VoterTakeover | Trigger::ViewTakeover => return Ok(holds),
            Trigger::VoterStop | Trigger::ViewStop => return Ok(self.stop_in_turn()),
            Trigger::LogScan => self.decay_entry(&self.victim)?,
            Trigger::ViewScan => self.decay_segment()?,
            _ => {}
        }
        Ok(Vec::new())
    }

    /// Tells the victim to stop, or at times all nodes of its role, as a rollout does.
    fn stop_in_turn(&self) -> Vec<Hold> {
        let is_rollout = self.chance.one_in(4);
        let machines = self.site.machines_that(|machine| {
            let is_peer = is_rollout && machine.has(self.trigger.role());
            (is_peer || machine.name == self.victim.name) && machine.is_staying()
        });
        let stop = |machine: &Rc<Machine>| {
            self.note(format!("{} is told to stop in its turn", machine.name));
            machine.stop_in_turn();
            machine.hold()
        };
        machines.iter().map(stop).collect()
    }

    /// Runs `beam verify --scan` regularly during some work, if that is the trigger.
    pub(super) async fn beside_scans<T>(&self, work: impl Future<Output = T>) -> T {
        let scanning = async {
            while self.trigger == Trigger::ViewScan && self.has_decay() {
                if let Err(why) = compare_views(self.site, true).await {
                    self.site.recorder.note("operator", format!("a scan reports that {why}"));
                }
                self.site.env.sleep(SCAN_EVERY).await;
            }
            std::future::pending().await
        };
        tokio::select! { biased; done = work => done, never = scanning => never }
    }

    /// Each insert must succeed or be refused, and a drop must pass after them.
    pub(super) async fn insert_until_refused(&self) -> Result<()> {
        let client = self.client(&self.site.machines_that(|machine| !machine.is_staying()));
        // The checker names a lost quorum sooner.
        let limit = 2 * WRITTEN_WITHIN;
        for seed in 0..INSERTS_MAX {
            let insert = async || match ballast::insert(client, seed, LARGE_BYTES).await {
                Err(error) if error.code() == Some(Code::Storage) => Ok(None),
                inserted => inserted.map(Some),
            };
            if self.site.succeeds_within(limit, insert).await.context("an insert")?.is_none() {
                self.note(format!("insert {seed} is refused"));
                break;
            }
        }
        let drop_all = async || ballast::drop_all(client).await;
        self.site.succeeds_within(limit, drop_all).await.context("a drop after the inserts")
    }

    /// Spoils one record of the victim after the other. If the victim does not work without a
    /// record, the operator puts that back.
    pub(super) async fn start_without_records(&self) -> Result<()> {
        let Pair { site, victim, harm, chance, .. } = self;
        let role = self.trigger.role();
        site.recorder.note_damage(&victim.name, role);
        let is_killed = !chance.one_in(3);
        let take_down = async || {
            harm.confirm().await;
            let hold = match is_killed {
                true => victim.cut_power(site, Loss::Nothing).await,
                false => victim.shut_down().await,
            };
            harm.begin();
            hold
        };

        let mut records = victim.records(site, role)?;
        while !records.is_empty() {
            let record = records.swap_remove(chance.below(records.len()));
            let hold = take_down().await;
            if !record.has_content() {
                continue;
            }
            let spoiled = record.spoil(chance).await?;
            self.note(format!("{spoiled} on {}", victim.name));
            drop(hold);
            site.env.sleep(OPENED_WITHIN).await;

            let works = match role {
                Role::Log => log_of(victim).is_some(),
                _ => views_of(victim).iter().any(|view| view.state.answers()),
            };
            // A log that is out of service has written nothing that counts.
            if !works && (role == Role::Log || !spoiled.is_replaced()) {
                let _hold = take_down().await;
                spoiled.put_back().await?;
            }
        }
        Ok(())
    }
}
