//! All disks are lost, and all nodes start from the bucket. They lose power again and again while
//! they restore.

use super::check;
use crate::chance::Chance;
use crate::check::log::Origin;
use crate::check::{Checker, Seen};
use crate::operator::databases;
use crate::operator::disasters::cut_power;
use crate::scenario::Event;
use crate::site::Site;
use anyhow::{Result, ensure};
use beam_backup::continuous::catalog::{Catalog, Goal};
use beam_disk::sim::Loss;
use beam_server::node::{BackupUse, FromBackup};
use beam_tests::backups::bucket;
use beam_wire::{LogIndex, Role};
use std::time::Duration;

/// A restored log must be there after this time.
const RESTORED_WITHIN: Duration = Duration::from_secs(120);

pub async fn lose_everything(site: &Site, event: &Event, chance: &Chance) -> Result<()> {
    let (env, backups) = (&site.env, &site.backups);
    let _alone = site.weather.write().await;
    let _busy = site.operator.busy.lock().await;
    let _no_pruning = backups.pruning.lock().await;
    ensure!(
        !site.has_had_disaster.get() && check::newest(site).await.is_some(),
        "the backup has no base, or the disasters are over"
    );
    site.has_had_disaster.set(true);
    site.rush(chance).await;
    let status = site.operator.client.backups().await.unwrap_or_default().pop();
    let promised = status
        .filter(|status| status.report.restorable.is_some())
        .and_then(|status| status.report.archived);

    let (machines, writers) = (site.machines(), backups.writers());
    writers.iter().for_each(|writer| writer.holds.update(|holds| *holds += 1));
    let holds = cut_power(site, &machines).await;
    for machine in &machines {
        machine.wipe_log(site);
        machine.wipe_views(site);
        machine.start();
    }
    check::is_intact(site, promised).await;
    let (bucket, faulty) = (bucket(&backups.store), bucket(&backups.others));
    let catalog = Catalog::load(env, &bucket).await?;
    let newest = catalog.find(env, &bucket, Goal::Latest).await?;
    let oldest =
        newest.run.bases.iter().map(|base| base.version.index).min().unwrap_or(newest.index);
    let goal = match chance.below(3) {
        0 => Goal::Index(
            None,
            LogIndex(oldest.0 + chance.below(1 + (newest.index.0 - oldest.0) as usize) as u64),
        ),
        1 => Goal::Time(site.operator.client.now().before(event.lasts)),
        _ => Goal::Latest,
    };
    let (goal, point) = catalog
        .find(env, &bucket, goal)
        .await
        .map_or((Goal::Latest, newest), |point| (goal, point));
    site.fire(
        event,
        format!("all disks are lost, and the nodes restore version {}", point.version()),
    );
    let from = FromBackup { bucket: faulty, usage: BackupUse::Restore(goal) };
    site.cluster.borrow_mut().backup = Some(from);
    drop(holds);

    let (until, mut kills) = (env.now() + RESTORED_WITHIN, chance.below(6));
    let epoch = loop {
        env.sleep(chance.ms(10..=1000)).await;
        if kills > 0 {
            kills -= 1;
            let founder =
                machines.iter().find(|machine| machine.has(Role::Log)).filter(|_| chance.one_in(2));
            founder.cloned().unwrap_or(chance.pick(&machines)).cut_power(site, Loss::Torn).await;
        }
        let infos = site.operator.log_infos(site, Duration::from_secs(1)).await;
        if let Some(epoch) = infos.iter().find_map(|info| info.epoch) {
            break epoch;
        }
        if env.now() >= until {
            site.recorder.violate(Checker::Backups, "the nodes have not restored a log");
            return Ok(());
        }
    };
    let origin = Origin {
        parent: point.record.epoch(),
        kept: point.index,
        lost_after: point.index,
        is_from_views: false,
    };
    site.recorder.logs.borrow_mut().announce(epoch, origin);
    databases::note(site, Seen::ThreeRestoredFromBucket, point.version());
    writers.iter().for_each(|writer| writer.holds.update(|holds| *holds -= 1));
    Ok(())
}
