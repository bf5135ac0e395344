//! Finds the goal of a restore, and what it would skip of the backup.

use super::is_unusable_object;
use crate::bucket::Bucket;
use crate::continuous::catalog::{Catalog, EpochRecord, Goal, Point, Timeline};
use crate::continuous::chunks::ChunkReader;
use crate::continuous::{ContinuousError, Result};
use crate::restore::consent::{Extent, is_write};
use crate::restore::{Consent, Views};
use beam_wire::env::Env;
use beam_wire::message::log::EpochStart;
use beam_wire::{Epoch, Version};

/// As [`Catalog::find`]. It also fails if the point skips entries that the caller has not agreed to
/// lose.
pub(crate) async fn choose_point(
    env: &Env,
    bucket: &Bucket,
    catalog: &Catalog,
    goal: Goal,
    consent: Consent,
    views: Views,
) -> Result<Point> {
    let point = match catalog.find(env, bucket, goal).await {
        Err(fault) if is_unusable_object(&fault) && views == Views::OfStandby => {
            catalog.locate(env, bucket, goal).await?
        }
        Err(fault) if fault.is_damage() && goal == Goal::Latest => {
            tracing::warn!("the newest base cannot be used: {fault}");
            newest_complete(env, bucket, catalog).await?.ok_or(fault)?
        }
        found => found?,
    };
    let record = catalog.current().unwrap_or(&point.record);
    let current =
        CurrentHistory { env, bucket, record, timeline: catalog.timeline(&record.epochs) };
    let extent = Extent {
        version: point.version(),
        newest: Version {
            epoch: record.epoch(),
            index: current.timeline.last().unwrap_or_default(),
        },
        skipped: current.skipped_epoch(&point).await?,
    };

    if goal == Goal::Latest {
        catalog.check_decided()?;
        let shortfall = match catalog.check_newest() {
            Err(gap) if catalog.awaits_base_after(point.index) => {
                tracing::warn!("version {} is restored, because {gap}", extent.version);
                None
            }
            Err(gap) => Some(gap.to_string()),
            Ok(()) if extent.version == extent.newest => None,
            Ok(()) => Some(format!("no usable base leads to version {}", extent.newest)),
        };
        if let Some(why) = shortfall {
            return Err(ContinuousError::NotRestorable(format!(
                "the newest version of {} cannot be restored: {why}. To restore an older one, and \
                 give up the writes after it, start with {}",
                bucket.url(),
                consent.flags_for(extent)
            )));
        }
    }

    for fork in catalog.forks().into_iter().filter(|fork| fork.epoch != extent.version.epoch) {
        tracing::warn!(
            "another cluster has archived up to version {fork}, which only --to {fork} restores"
        );
    }
    consent.check(bucket.url(), extent)?;
    Ok(point)
}

/// The newest point that has a complete base, also before a gap.
async fn newest_complete(env: &Env, bucket: &Bucket, catalog: &Catalog) -> Result<Option<Point>> {
    let mut complete = catalog.clone();
    complete.remove_incomplete_bases(env, bucket).await?;
    match complete.find(env, bucket, Goal::Latest).await {
        Err(ContinuousError::NotRestorable(_)) => Ok(None),
        found => found.map(Some),
    }
}

/// The history of the backup's current epoch. Branches that earlier restores have given up are no
/// part of it.
struct CurrentHistory<'a> {
    env: &'a Env,
    bucket: &'a Bucket,
    record: &'a EpochRecord,
    timeline: Timeline,
}

impl CurrentHistory<'_> {
    /// The newest epoch that has writes of its own, and of which a point has no entry.
    async fn skipped_epoch(&self, point: &Point) -> Result<Option<Epoch>> {
        for start in self.record.epochs.iter().rev() {
            let is_restored = point.record.epochs.contains(start) && start.kept < point.index;
            if is_restored {
                break;
            }
            if self.has_writes_since(start).await? {
                return Ok(Some(start.epoch));
            }
        }
        Ok(None)
    }

    async fn has_writes_since(&self, start: &EpochStart) -> Result<bool> {
        let mut next = start.kept.next();
        let mut reader =
            ChunkReader::new(self.env, self.bucket, self.record, self.timeline.clone(), next);
        while Some(next) <= self.timeline.last() {
            // Entries that are missing or damaged may have been writes.
            let Some(span) = self.timeline.span_from(next) else { return Ok(true) };
            match reader.next(span.last).await {
                Ok(Some((_, entries))) if !entries.iter().any(is_write) => next = span.last.next(),
                Err(error) if !is_unusable_object(&error) => return Err(error),
                _ => return Ok(true),
            }
        }
        Ok(false)
    }
}
