//! A continuous backup beside the cluster: its writers, its faulty store, and what an operator does
//! with it.
//!
//! Writers run from their event to the end of the run. [`restore`] replaces the cluster,
//! [`standby`] runs a node beside it, and [`check`] has the promises.

pub mod check;
mod restore;
mod standby;

use crate::chance::Chance;
use crate::check::Checker;
use crate::scenario::{Event, Kind, Scenario};
use crate::site::Site;
use anyhow::{Context, Result, ensure};
use beam_backup::Source;
use beam_backup::bucket::memory::Memory;
use beam_backup::continuous::ContinuousError;
use beam_backup::continuous::drill::{Scratch, drill};
use beam_backup::continuous::prune::prune;
use beam_backup::continuous::writer::{WriterOptions, follow, update};
use beam_remote::view::RemoteViews;
use beam_store::StoreOptions;
use beam_tests::SimCluster;
use beam_tests::backups::bucket;
use beam_wire::env::Watched;
use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;

/// The pause before a writer is started again.
const RESTART_AFTER: Duration = Duration::from_secs(2);

pub struct Backups {
    /// A way to the store without faults.
    store: Arc<Memory>,
    /// The connections of two writers, in the first and in the last datacenter. None in a scenario
    /// without a backup.
    sources: Vec<Arc<Source<RemoteViews>>>,
    writers: RefCell<Vec<Rc<Writer>>>,
    /// The way to the store of everything but the writers.
    others: Arc<Memory>,
    /// Locked while the backup is pruned, or a goal of a restore must stay in it.
    pruning: Mutex<()>,
    standby: RefCell<Option<Rc<standby::Standby>>>,
}

struct Writer {
    store: Arc<Memory>,
    /// The number of reasons for which it does not run. Each change kills it.
    holds: Watched<u32>,
    /// Why it has last ended by itself.
    refusal: Cell<Option<String>>,
}

impl Backups {
    pub fn new(cluster: &mut SimCluster, scenario: &Scenario) -> Result<Backups> {
        let mut homes = Vec::new();
        if scenario.has_planned(Kind::Follow) {
            let datacenters = &cluster.topology.datacenters;
            homes.extend(
                [datacenters.last(), datacenters.get(1).or(datacenters.first())]
                    .into_iter()
                    .flatten()
                    .cloned(),
            );
        }
        let sources =
            homes.iter().map(|home| cluster.backup_source(home)).collect::<Result<_>>()?;
        let store = Memory::new(&cluster.world.env("bucket"));
        Ok(Backups {
            others: store.client(),
            store,
            sources,
            writers: RefCell::default(),
            standby: RefCell::default(),
            pruning: Mutex::new(()),
        })
    }

    fn writers(&self) -> Vec<Rc<Writer>> {
        self.writers.borrow().clone()
    }
}

pub async fn happen(site: &Rc<Site>, event: &Event, chance: &Chance) -> Result<()> {
    let backups = &site.backups;
    if event.kind == Kind::Follow {
        return start_writer(site, event, chance);
    }
    let writers = backups.writers();
    ensure!(!writers.is_empty(), "there is no backup");
    match event.kind {
        Kind::BucketFault => {
            let stores: Vec<_> = writers
                .iter()
                .map(|writer| writer.store.clone())
                .chain([backups.others.clone()])
                .collect();
            let (stores, percent) = (
                if chance.one_in(2) { vec![chance.pick(&stores)] } else { stores },
                chance.pick(&[10, 50, 100]),
            );
            site.fire(
                event,
                format!("{percent} % of the requests of {} clients fail", stores.len()),
            );
            stores.iter().for_each(|store| store.fail(percent));
            site.outlast(event.lasts).await;
            stores.iter().for_each(|store| store.fail(0));
        }
        Kind::KillWriter => {
            let writer = chance.pick(&writers);
            site.fire(event, "a writer is killed");
            writer.holds.update(|holds| *holds += 1);
            site.outlast(event.lasts).await;
            writer.holds.update(|holds| *holds -= 1);
        }
        Kind::Prune => return prune_backup(site, event, chance).await,
        Kind::Drill => {
            site.fire(event, "begins");
            return run_drill(site, &backups.others).await;
        }
        Kind::Standby => return standby::start(site, event, chance).await,
        Kind::RestoreFromBucket => return restore::lose_everything(site, event, chance).await,
        other => unreachable!("{other:?} is no event of backups"),
    }
    Ok(())
}

/// Runs a writer as systemd does.
fn start_writer(site: &Rc<Site>, event: &Event, chance: &Chance) -> Result<()> {
    let backups = &site.backups;
    let source =
        backups.sources.get(backups.writers().len()).context("there are enough writers")?.clone();
    let writer = Rc::new(Writer {
        store: backups.store.client(),
        holds: Watched::new(0),
        refusal: Cell::new(None),
    });
    backups.writers.borrow_mut().push(writer.clone());
    let (base_every, combine_every) = (chance.ms(5000..=100_000), chance.ms(5000..=40_000));
    let options = WriterOptions { base_every, combine_every, ..WriterOptions::default() };
    site.fire(event, format!("a base each {base_every:?}"));
    let owner = site.clone();
    site.spawn(async move {
        let (site, bucket) = (owner, bucket(&writer.store));
        loop {
            writer.holds.wait_for(|holds| (*holds == 0).then_some(())).await;
            tokio::select! { biased;
                () = writer.holds.changed_since(writer.holds.version()) => {}
                error = Box::pin(follow(&site.env, &source, &bucket, &options)) => {
                    site.recorder.note("writer", format!("ends: {error}"));
                    writer.refusal.set(Some(error.to_string()));
                    site.env.sleep(RESTART_AFTER).await;
                }
            }
        }
    });
    Ok(())
}

/// Runs `beam backup URL --take-over`. Only a recovery or a restore that has given up archived
/// entries justifies that.
///
/// An old majority that returns while the nodes of the new epoch are down is fenced, and its status
/// offers the command, too. The operator leaves that fence alone, since the successor is no
/// mistake, and the command would fence the successor.
pub async fn take_over(site: &Site) -> Result<()> {
    ensure!(
        site.has_had_disaster.get(),
        "the only cluster is refused by its backup, although it has lost no entry"
    );
    let backups = &site.backups;
    let source = &backups.sources[0];
    let (epoch, _) = source.log.epochs(site.env.now() + source.idle).await?;
    site.recorder.logs.borrow().check_current(epoch)?;

    let options = WriterOptions { take_over: true, ..WriterOptions::default() };
    Box::pin(update(&site.env, source, &bucket(&backups.others), &options)).await?;
    Ok(())
}

/// Prunes, and is often killed on the way.
async fn prune_backup(site: &Site, event: &Event, chance: &Chance) -> Result<()> {
    let keep = chance.pick(&[Duration::ZERO, chance.ms(1000..=60_000)]);
    let steps = chance.one_in(2).then(|| chance.scaled(3..=60));
    site.fire(event, format!("keeps {keep:?}, and is killed after {steps:?} requests"));
    let _pruning = site.backups.pruning.lock().await;
    let before = check::newest(site).await;
    let store = site.backups.store.client();
    store.cut_after(steps);
    store.fail(chance.pick(&[0, 20]));
    let pruned = prune(&site.env, &bucket(&store), keep, false).await;
    check::is_intact(site, before).await;
    Ok(pruned.map(drop)?)
}

async fn run_drill(site: &Site, store: &Arc<Memory>) -> Result<()> {
    let store_options =
        StoreOptions { disks: site.view_disks.clone(), ..site.cluster.borrow().store_options() };
    let scratch = Scratch { directory: "drills".into(), store: store_options };
    let outcome =
        Box::pin(drill(&site.env, &site.backups.sources[0], &bucket(store), &scratch)).await;
    if let Err(error @ ContinuousError::Differs(why)) = &outcome {
        // A drill may see the epoch of a restore before that event has announced what it gives up.
        drop(site.weather.read().await);
        if !check::ends_at_lost_version(&site.recorder.logs.borrow(), why) {
            site.recorder.violate(Checker::Backups, error.to_string().replace('\n', " "));
        }
    }
    Ok(outcome.map(drop)?)
}
