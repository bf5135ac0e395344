//! Which epochs and bases the times of a period need.
//!
//! The period ends at the backup's last write, and bases are judged by the stamps of the log. So
//! neither the clock of the machine that prunes nor that of a writer can shorten it.

use super::catalog::{Catalog, EpochRecord, Run, Span};
use super::names::BaseName;
use super::{CLOCK_SKEW_MAX, Result, chunks, now};
use crate::bucket::Bucket;
use beam_wire::env::Env;
use beam_wire::message::log::shared_up_to;
use beam_wire::{Epoch, Timestamp};
use std::collections::BTreeSet;
use std::time::Duration;

/// A shorter pause between two writes is never taken for the leap of a clock.
const LEAP_MIN: Duration = Duration::from_secs(3600);

/// What pruning keeps.
pub struct Retention {
    /// The end of the period.
    pub until: Timestamp,
    pub timelines: Vec<EpochRecord>,
    pub bases: BTreeSet<BaseName>,
}

impl Retention {
    /// `catalog` has only the complete bases. Each of the `forks` is kept whole.
    pub async fn of(
        env: &Env,
        bucket: &Bucket,
        catalog: &Catalog,
        keep: Duration,
        forks: &[Epoch],
    ) -> Result<Retention> {
        let until = trusted_now(env, catalog);
        let cutoff = before_a_leap(env, bucket, catalog, until.before(keep), keep).await?;
        let mut timelines = kept_timelines(catalog, cutoff);
        timelines.extend(forks.iter().filter_map(|epoch| catalog.epochs.get(epoch)).cloned());

        let mut bases = BTreeSet::new();
        for record in &timelines {
            let mut dated = Vec::new();
            for run in catalog.timeline(&record.epochs).runs {
                for base in &run.bases {
                    dated.push((*base, reached_at(env, bucket, record, &run, base).await?));
                }
            }
            // A stamp in the future was wrong, and says nothing. A stamp that was too early must
            // not cost the bases before it.
            let old = dated
                .iter()
                .take_while(|(_, time)| *time <= cutoff || *time > now(env).after(CLOCK_SKEW_MAX))
                .count();
            let leading = dated[..old].iter().rposition(|(_, time)| *time <= cutoff);
            let first = leading.filter(|_| !forks.contains(&record.epoch())).unwrap_or(0);
            bases.extend(dated[first..].iter().map(|(base, _)| *base));
        }
        Ok(Retention { until, timelines, bases })
    }

    /// Keeps each base that cannot be used now, as long as an older one stays. The objects that it
    /// lacks may come back.
    pub fn keep_unusable(&mut self, catalog: &Catalog, incomplete: &[BaseName]) {
        let oldest = self.bases.first().copied();
        // Without the record of an epoch, it is unknown whether its times are kept.
        self.bases.extend(
            catalog.bases.iter().filter(|base| !catalog.epochs.contains_key(&base.version.epoch)),
        );
        for record in &self.timelines {
            let runs = catalog.timeline(&record.epochs).runs;
            let is_unusable = |base: &&BaseName| {
                let is_in_history =
                    shared_up_to(&record.epochs, base.version.epoch) >= Some(base.version.index);
                is_in_history && !runs.iter().any(|run| run.bases.contains(base))
            };
            self.bases.extend(
                catalog
                    .bases
                    .iter()
                    .chain(incomplete)
                    .filter(is_unusable)
                    .filter(|base| Some(**base) > oldest),
            );
        }
    }
}

/// The time by this machine's clock, as far as the backup's last write confirms it.
fn trusted_now(env: &Env, catalog: &Catalog) -> Timestamp {
    let timeline =
        catalog.current().map(|record| catalog.timeline(&record.epochs)).unwrap_or_default();
    let last_write = timeline.spans().rev().find_map(|span| span.chunk.time);
    let newest = last_write.or(catalog.bases.last().map(|base| base.time)).unwrap_or_default();
    if now(env) <= newest.after(CLOCK_SKEW_MAX) { now(env) } else { newest }
}

/// Moves a cutoff back if it lies in a pause that is longer than `keep`. The log's own clock may
/// have leapt ahead there.
async fn before_a_leap(
    env: &Env,
    bucket: &Bucket,
    catalog: &Catalog,
    cutoff: Timestamp,
    keep: Duration,
) -> Result<Timestamp> {
    let Some(record) = catalog.current() else { return Ok(cutoff) };
    let timeline = catalog.timeline(&record.epochs);
    let mut times = Vec::new();
    for span in Vec::from_iter(timeline.spans()) {
        if span.chunk.earliest() <= Some(cutoff) && Some(cutoff) < span.chunk.time {
            times.extend(
                chunks::read_times(env, bucket, record.log, span)
                    .await?
                    .into_iter()
                    .map(|(_, time)| time),
            );
        } else {
            times.extend(span.chunk.earliest().into_iter().chain(span.latest()));
        }
    }

    let is_leap = |pair: &&[Timestamp]| {
        (pair[0]..pair[1]).contains(&cutoff) && pair[1].since(pair[0]) > keep.max(LEAP_MIN)
    };
    Ok(times.windows(2).find(is_leap).map_or(cutoff, |pair| pair[0].before(keep)))
}

/// The epochs that were current at some time from `cutoff` on, and earlier ones until one of them
/// has a base.
fn kept_timelines(catalog: &Catalog, cutoff: Timestamp) -> Vec<EpochRecord> {
    let mut kept = Vec::new();
    let mut has_base = false;
    for record in catalog.succession().into_iter().rev() {
        kept.push(record.clone());
        has_base |= catalog.timeline(&record.epochs).restorable().is_some();
        if record.began <= cutoff && has_base {
            break;
        }
    }
    kept
}

/// From which time on a base restores by itself: that of its last transaction, if the entries that
/// it keeps show one.
async fn reached_at(
    env: &Env,
    bucket: &Bucket,
    record: &EpochRecord,
    run: &Run,
    base: &BaseName,
) -> Result<Timestamp> {
    let index = base.version.index;
    let before =
        run.spans.iter().take_while(|span| span.last <= index).filter_map(Span::latest).last();
    let at_latest = base.time.max(before.unwrap_or_default());

    let Some(span) = run.span_from(index) else { return Ok(at_latest) };
    let span = Span { first: span.chunk.first, last: index, ..span };
    if let Some(time) = span.latest() {
        return Ok(time);
    }
    match chunks::read_times(env, bucket, record.log, &span).await {
        Ok(times) => Ok(times.last().map_or(at_latest, |(_, time)| *time)),
        Err(error) if error.is_damage() => Ok(at_latest.max(span.chunk.time.unwrap_or_default())),
        Err(error) => Err(error),
    }
}
