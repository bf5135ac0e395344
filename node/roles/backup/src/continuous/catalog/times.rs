//! Finds the version of a time, or refuses it if the stamps show that a clock was wrong then.
//!
//! A wrong clock shows as a *setback*: a stamp that is earlier than the one before it. Either the
//! clock was ahead before, or it is behind since, and nothing says which. Writers end a chunk at a
//! setback, so the names of the chunks show all of them.

use super::{Catalog, EpochRecord, Point, Span, Timeline};
use crate::bucket::Bucket;
use crate::continuous::{ContinuousError, Result, chunks, now};
use beam_log::is_setback;
use beam_wire::env::Env;
use beam_wire::{Epoch, LogIndex, Timestamp};

/// An entry and its time.
type Stamped = (LogIndex, Timestamp);

/// Where the entries up to a time end.
#[derive(Default)]
struct Cut {
    /// The last of those entries; none if the backup cannot show which that is.
    index: Option<LogIndex>,
    /// The last stamp up to there.
    before: Option<Stamped>,
    /// The first later stamp.
    after: Option<Stamped>,
}

/// The entry `index` has the time `low`, and an earlier entry the time `high`.
struct Setback {
    index: LogIndex,
    high: Timestamp,
    low: Timestamp,
}

impl Catalog {
    /// From this time on, an epoch was the current one. The epoch may be older than the writer that
    /// has recorded it.
    pub(crate) fn began(&self, record: &EpochRecord) -> Timestamp {
        let kept = record.epochs.last().map(|start| start.kept);
        let mut own = self
            .chunks
            .keys()
            .filter(|chunk| chunk.epoch == record.epoch() && Some(chunk.last) > kept);
        let first = own
            .find_map(|chunk| if Some(chunk.first) > kept { chunk.earliest() } else { chunk.time });
        first.map_or(record.began, |first| first.min(record.began))
    }

    /// The periods of the current epoch in which a setback obscures all times.
    pub fn obscured_times(&self) -> Vec<(Timestamp, Timestamp)> {
        let timeline =
            self.current().map(|record| self.timeline(&record.epochs)).unwrap_or_default();
        setbacks_in(timeline.spans().flat_map(stamps_in_name))
            .iter()
            .map(|setback| (setback.low, setback.until()))
            .collect()
    }

    /// The version before the first entry with a later time.
    pub(super) async fn at_time(
        &self,
        env: &Env,
        bucket: &Bucket,
        time: Timestamp,
    ) -> Result<Option<Point>> {
        let succession = self.succession();
        let Some(record) =
            succession.iter().rfind(|record| self.began(record) <= time).or(succession.first())
        else {
            return Ok(None);
        };
        let timeline = self.timeline(&record.epochs);
        let mut setbacks = setbacks_in(timeline.spans().flat_map(stamps_in_name));
        let cut = cut_at(env, bucket, record, &timeline, time, &mut setbacks).await?;

        let refusal = |why: String| {
            ContinuousError::NotRestorable(format!(
                "the state at {time} is not known, because {why}: name a version instead"
            ))
        };
        if let Some(why) = self.doubt(env, record.epoch(), time, &cut, &setbacks) {
            return Err(refusal(why));
        }

        let point = cut.index.and_then(|index| timeline.point(record, index));
        if point.as_ref().is_some_and(|point| !point.base.has_times) {
            return Err(refusal(
                "the cluster was not upgraded to command format 3 then, so its entries have no \
                 times"
                    .into(),
            ));
        }
        Ok(point)
    }

    /// Why a cut may not be the true one, if there is a reason.
    fn doubt(
        &self,
        env: &Env,
        epoch: Epoch,
        time: Timestamp,
        cut: &Cut,
        setbacks: &[Setback],
    ) -> Option<String> {
        if let Some(Setback { index, high, low }) =
            setbacks.iter().find(|setback| setback.obscures(time, cut))
        {
            return Some(format!(
                "a clock was wrong, and went from {high} back to {low} at version {epoch}.{index}"
            ));
        }
        if let Some((index, stamp)) = cut.after.filter(|(_, stamp)| is_setback(*stamp, now(env))) {
            return Some(format!(
                "a clock is or was wrong, and version {epoch}.{index} has the future time {stamp}"
            ));
        }
        // A clock that is set back while the log is idle leaves no setback, but contradicts the
        // heartbeats of that time.
        let mut heartbeats = self.heartbeats.iter().filter(|heartbeat| {
            heartbeat.version.epoch == epoch
                && Some(heartbeat.version.index) < cut.before.map(|(index, _)| index)
        });
        if let Some(heartbeat) = heartbeats.rfind(|heartbeat| {
            is_setback(heartbeat.complete_at, time) && heartbeat.complete_at <= now(env)
        }) {
            return Some(format!(
                "a clock was wrong: the log still ended at version {} at {}, and later entries \
                 have earlier times",
                heartbeat.version, heartbeat.complete_at
            ));
        }
        let newest = self.heads().get(&epoch).map(|head| head.version.index);
        if cut.after.is_none() && cut.index.is_some() && cut.index < newest {
            return Some("the backup lacks its newest entries".into());
        }
        None
    }
}

/// Adds the setbacks within the chunks that it reads, which those of format 1 may have.
async fn cut_at(
    env: &Env,
    bucket: &Bucket,
    record: &EpochRecord,
    timeline: &Timeline,
    time: Timestamp,
    setbacks: &mut Vec<Setback>,
) -> Result<Cut> {
    let mut cut = Cut::default();
    for run in &timeline.runs {
        cut = Cut::default();
        for span in &run.spans {
            let stamps = match span.chunk.time <= Some(time) {
                true => stamps_in_name(span),
                false => chunks::read_times(env, bucket, record.log, span).await?,
            };
            setbacks.extend(setbacks_in(stamps.iter().copied()));
            let earlier = stamps.iter().take_while(|(_, stamp)| *stamp <= time).count();
            cut.before = stamps[..earlier].last().copied().or(cut.before);
            cut.after = stamps.get(earlier).copied();
            if cut.after.is_some() {
                break;
            }
        }

        // Before a run is known to have begun, its base may have later entries, or a gap may hide
        // some.
        let has_begun = cut.before.is_some() || run.bases.iter().any(|base| base.time <= time);
        let last = cut.after.map_or(run.last(), |(index, _)| LogIndex(index.0.saturating_sub(1)));
        cut.index = has_begun.then_some(last);
        if cut.after.is_some() {
            break;
        }
    }
    Ok(cut)
}

/// The oldest and the newest time of a span, as far as the name of its chunk shows them.
fn stamps_in_name(span: &Span) -> Vec<Stamped> {
    let earliest =
        span.chunk.earliest().filter(|_| span.chunk.link.is_some()).map(|time| (span.first, time));
    earliest.into_iter().chain(span.latest().map(|time| (span.last, time))).collect()
}

fn setbacks_in(stamps: impl Iterator<Item = Stamped>) -> Vec<Setback> {
    let mut previous = None;
    let setback = |(index, low): Stamped| {
        let high = previous.replace(low).filter(|high| is_setback(*high, low))?;
        Some(Setback { index, high, low })
    };
    stamps.filter_map(setback).collect()
}

impl Setback {
    /// A clock that was behind by the size of the setback has passed `high` again by this time.
    fn until(&self) -> Timestamp {
        self.high.after(self.high.since(self.low))
    }

    /// Whether the true times of the entries could put the cut elsewhere.
    fn obscures(&self, time: Timestamp, cut: &Cut) -> bool {
        match cut.after {
            // The first later stamp may be that of a clock which was ahead.
            Some((index, stamp)) if index < self.index => stamp > self.low,
            // The last earlier stamp may be that of a clock which was behind, by at least the size
            // of the setback.
            _ => cut.before.is_none_or(|(_, stamp)| stamp < self.high) || time <= self.until(),
        }
    }
}
