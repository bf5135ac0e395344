//! What a continuous backup promises.

use super::{run_drill, standby, take_over};
use crate::check::Checker;
use crate::check::log::{LogSlot, Logs};
use crate::operator::repair;
use crate::site::Site;
use anyhow::{Context, Result, ensure};
use beam_backup::continuous::catalog::{Catalog, Goal};
use beam_backup::continuous::testing::entries;
use beam_backup::continuous::verify::verify;
use beam_tests::backups::bucket;
use beam_wire::{Epoch, LogIndex, Position, Version};
use std::rc::Rc;
use std::time::Duration;

/// A writer of a healthy cluster has caught up within this time, also if it needs a base.
const CAUGHT_UP_WITHIN: Duration = Duration::from_secs(120);

/// The newest version that the bucket restores now.
pub async fn newest(site: &Site) -> Option<Version> {
    let bucket = bucket(&site.backups.store.copy());
    let catalog = Catalog::load(&site.env, &bucket).await.ok()?;
    Some(catalog.find(&site.env, &bucket, Goal::Latest).await.ok()?.version())
}

/// Checks that the bucket restores at least some version, that no base lacks an object, and that
/// all entries are those of the log.
pub async fn is_intact(site: &Site, at_least: Option<Version>) {
    let (env, bucket) = (&site.env, bucket(&site.backups.store.copy()));
    let checking = async {
        let catalog = Catalog::load(env, &bucket).await?;
        let newest =
            catalog.find(env, &bucket, Goal::Latest).await.ok().map(|point| point.version());
        ensure!(newest >= at_least, "the backup restores {newest:?}, and had {at_least:?}");
        let damage = verify(env, &bucket, &catalog, |_, _| {}).await?.damage;
        ensure!(damage.is_empty(), "{}", damage[0]);
        for chunk in catalog.chunks.keys() {
            for (index, entry) in
                (chunk.first.0..).zip(entries(env, &bucket, &catalog, chunk).await?)
            {
                let version = Version { epoch: chunk.epoch, index: LogIndex(index) };
                let served = site.recorder.logs.borrow().step(version);
                ensure!(
                    served == Some(LogSlot::Entry(entry)),
                    "{} has another entry at {version}",
                    chunk.object()
                );
            }
        }
        Ok(())
    };
    if let Err(error) = checking.await {
        site.recorder.violate(Checker::Backups, format!("{error:#}"));
    }
}

/// Whether a drill has failed because the backup ends at an entry that a plan of the operator has
/// given up. The drill must fail then, until the new epoch continues the backup.
pub fn ends_at_lost_version(logs: &Logs, why: &str) -> bool {
    let named = || {
        let text = why
            .strip_prefix("a restore gives version ")?
            .strip_suffix(", which this cluster does not have")?;
        let (epoch, index) = text.split_once('.')?;
        Some(Version { epoch: Epoch(epoch.parse().ok()?), index: LogIndex(index.parse().ok()?) })
    };
    let is_given_up = |version| !logs.must_keep(version) || logs.last_plan_loses(version);
    named().is_some_and(|version| logs.step(version).is_some() && is_given_up(version))
}

/// The cluster is healthy, and the clients have ended: the backup must have all, and pass a drill.
pub async fn at_the_end(site: &Rc<Site>) {
    if site.backups.writers().is_empty() {
        return;
    }
    repair::make_machines_fast(site);
    let until = site.env.now() + CAUGHT_UP_WITHIN;
    let attempt = async || {
        let client = &site.operator.client;
        // The status may have been HEALTHY before a writer has compared the new epoch with the
        // bucket.
        if client.backup_details().await?.iter().any(|backup| backup.refusal.is_some()) {
            take_over(site).await?;
        }
        let version = client.version_of(Position::Latest).await?.version;
        client.archived(version).await?;
        is_intact(site, Some(version)).await;
        run_drill(site, &site.backups.others).await?;
        standby::has(site, version).await.context("the standby")
    };
    loop {
        let outcome: Result<()> = attempt().await;
        match outcome {
            Ok(()) => return,
            Err(_) if site.env.now() < until => site.env.sleep(Duration::from_secs(2)).await,
            Err(error) => {
                let refusals: Vec<String> = site
                    .backups
                    .writers()
                    .iter()
                    .filter_map(|writer| writer.refusal.take())
                    .collect();
                let text = format!(
                    "the status was HEALTHY, but the backup is not complete: {error:#} \
                     {refusals:?}"
                );
                return site.recorder.violate(Checker::Backups, text);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::log::Origin;
    use beam_wire::message::log::Entry;

    #[test]
    fn a_drill_may_miss_only_an_entry_that_a_plan_has_given_up() {
        let is_excused = |logs: &Logs, version: &str| {
            ends_at_lost_version(
                logs,
                &format!("a restore gives version {version}, which this cluster does not have"),
            )
        };
        let mut logs = Logs::default();
        logs.add(Epoch(1), LogIndex(10), &[Entry::Skip, Entry::Skip]).unwrap();
        assert!(!is_excused(&logs, "1.11"), "there was no recovery");

        // The recovery keeps entry 11 without knowing that it was committed.
        let origin = Origin {
            parent: Epoch(1),
            kept: LogIndex(11),
            lost_after: LogIndex(10),
            is_from_views: false,
        };
        logs.announce(Epoch(7), origin);
        assert!(is_excused(&logs, "1.11"), "the views of the new epoch are still being restored");
        assert!(!is_excused(&logs, "1.10"));

        logs.add(Epoch(7), LogIndex(12), &[Entry::Skip]).unwrap();
        assert!(is_excused(&logs, "1.11"));
        assert!(!is_excused(&logs, "1.10"), "the plan keeps it");
        assert!(!is_excused(&logs, "7.12"), "it is of the newest epoch");
        assert!(!is_excused(&logs, "1.12"), "no log has served it");
        assert!(!ends_at_lost_version(&logs, "at version 1.11, the checksums differ"));
    }
}
