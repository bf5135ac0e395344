//! Finds the version that a goal names, and the base that leads there.

use super::{Catalog, EpochRecord, Run, Timeline};
use crate::bucket::Bucket;
use crate::continuous::names::BaseName;
use crate::continuous::{ContinuousError, Result};
use beam_wire::env::Env;
use beam_wire::time::When;
use beam_wire::{Epoch, LogIndex, Timestamp, Version};
use serde::{Deserialize, Serialize};

/// What is to be restored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Goal {
    /// The newest version.
    Latest,
    /// An index of an epoch, by default of the current one.
    Index(Option<Epoch>, LogIndex),
    /// The database as it was at a time.
    Time(Timestamp),
}

impl Goal {
    /// The goal that an option names at a time.
    pub fn of(when: When, now: Timestamp) -> Goal {
        match (when, when.time(now)) {
            (_, Some(time)) => Goal::Time(time),
            (When::Index(epoch, index), _) => Goal::Index(epoch, index),
            _ => Goal::Latest,
        }
    }
}

/// A version that can be restored, and how.
#[derive(Clone, Debug)]
pub struct Point {
    /// The epoch in whose history it is.
    pub record: EpochRecord,
    /// The entries around it.
    pub run: Run,
    /// The newest base at or before it.
    pub base: BaseName,
    /// The last entry of the version.
    pub index: LogIndex,
}

impl Point {
    /// Returns the version of the point.
    pub fn version(&self) -> Version {
        Version { epoch: self.record.epoch(), index: self.index }
    }
}

impl Catalog {
    /// Finds a goal, with the newest base that is complete. The error says what can be restored
    /// instead.
    pub async fn find(&self, env: &Env, bucket: &Bucket, goal: Goal) -> Result<Point> {
        let point = self.locate(env, bucket, goal).await?;
        let bases: Vec<BaseName> =
            point.run.bases.iter().rev().filter(|base| **base <= point.base).copied().collect();
        Ok(Point { base: Catalog::first_usable(env, bucket, &bases).await?, ..point })
    }

    /// As [`Catalog::find`], without a look at the bases. Only a time needs a request.
    pub async fn locate(&self, env: &Env, bucket: &Bucket, goal: Goal) -> Result<Point> {
        match goal {
            Goal::Latest => {
                let end = |record: &EpochRecord| {
                    let timeline = self.timeline(&record.epochs);
                    let index = timeline.restorable()?.last();
                    timeline.point(record, index)
                };
                self.current().and_then(end).ok_or_else(|| self.lacks(bucket, "the database"))
            }
            Goal::Index(epoch, index) => {
                let record = epoch.map_or_else(|| self.current(), |epoch| self.epochs.get(&epoch));
                let point =
                    record.and_then(|record| self.timeline(&record.epochs).point(record, index));
                let epoch = epoch.map(|epoch| format!("{epoch}.")).unwrap_or_default();
                point.ok_or_else(|| self.lacks(bucket, &format!("version {epoch}{index}")))
            }
            Goal::Time(time) => {
                let point = self.at_time(env, bucket, time).await?;
                point.ok_or_else(|| self.lacks(bucket, &format!("the state at {time}")))
            }
        }
    }

    fn lacks(&self, bucket: &Bucket, what: &str) -> ContinuousError {
        let periods: Vec<String> = self.periods().iter().map(ToString::to_string).collect();
        let instead = if periods.is_empty() {
            "no complete base yet".to_owned()
        } else {
            periods.join(", and ")
        };
        ContinuousError::NotRestorable(format!(
            "{what} cannot be restored from {}. It has {instead}",
            bucket.url()
        ))
    }
}

impl Timeline {
    pub(crate) fn point(self, record: &EpochRecord, index: LogIndex) -> Option<Point> {
        self.runs.into_iter().find_map(|run| {
            let base = *run
                .bases
                .iter()
                .rfind(|base| base.version.index <= index)
                .filter(|_| index <= run.last())?;
            Some(Point { record: record.clone(), run, base, index })
        })
    }
}
