//! The end of a standby's log. It is kept on the disk, so that the standby can start without its
//! bucket.

use crate::continuous::catalog::{Goal, Point};
use beam_disk::Disk;
use beam_log::storage::error::StoreError;
use beam_log::storage::standby_file;
use beam_wire::env::Env;
use beam_wire::message::log::{EpochStart, LogIdentity, shared_up_to};
use beam_wire::{Epoch, LogIndex, Timestamp, Version};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The times that are kept on either side of the views' version. After a crash, views are a few
/// versions back.
const TIMES_KEPT: usize = 8;

/// The end of a standby's log. Its fields are the format of [`standby_file`].
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Head {
    pub log: LogIdentity,
    /// The start of each epoch but the first.
    pub epochs: Vec<EpochStart>,
    /// The first entry that the bucket has without a gap.
    pub first: LogIndex,
    /// The last entry that is served.
    pub last: LogIndex,
    /// The end of the last whole chunk, and the hash that stands for the history up to there.
    pub mark: Option<(LogIndex, u64)>,
    /// The goal with which the standby was started.
    goal: Goal,
    /// Whether that goal is a time or a version, and is reached.
    pub is_goal: bool,
    /// For some recent versions, the time up to which they have all writes.
    times: BTreeMap<Version, Timestamp>,
}

impl Head {
    /// The head at a point that has all writes up to a time.
    pub fn at(point: &Point, complete_at: Timestamp, goal: Goal, is_goal: bool) -> Head {
        let whole_chunk = point.run.spans.iter().rfind(|span| span.last <= point.index);
        Head {
            log: point.record.log,
            epochs: point.record.epochs.clone(),
            first: point.run.first(),
            last: point.index,
            mark: whole_chunk.map(|span| (span.last, span.mark_after().0)),
            goal,
            is_goal,
            times: BTreeMap::from([(point.version(), complete_at)]),
        }
    }

    /// A saved head, for a start with a goal. Only the bucket knows where another time or version
    /// is.
    pub fn for_goal(self, goal: Goal) -> Option<Head> {
        match goal {
            Goal::Latest => Some(Head { goal, is_goal: false, ..self }),
            _ => (goal == self.goal).then_some(self),
        }
    }

    /// Takes over the times of an earlier head that are near the version of the views.
    pub fn keep_times_of(&mut self, earlier: &Head, applied: Option<Version>) {
        let times = earlier.times.range(..self.version());
        let behind = times.clone().rev().filter(|(version, _)| Some(**version) <= applied);
        let ahead = times.filter(|(version, _)| Some(**version) > applied);
        self.times.extend(behind.take(TIMES_KEPT).chain(ahead.take(TIMES_KEPT)));
    }

    pub fn epoch(&self) -> Epoch {
        self.epochs.last().map_or(Epoch(1), |start| start.epoch)
    }

    pub fn version(&self) -> Version {
        Version { epoch: self.epoch(), index: self.last }
    }

    /// Whether a version is in the history of this epoch.
    pub fn continues(&self, version: Version) -> bool {
        shared_up_to(&self.epochs, version.epoch) >= Some(version.index)
    }

    /// A time up to which a version has all writes; none if the version is older than all that the
    /// standby has found.
    pub fn complete_at(&self, version: Version) -> Option<Timestamp> {
        self.times.range(..=version).next_back().map(|(_, time)| *time)
    }

    /// The saved head. The bucket replaces one that cannot be read.
    pub fn load(disk: &dyn Disk) -> Option<Head> {
        standby_file::read(disk).unwrap_or_else(|error| {
            tracing::warn!("this standby answers only once it has read its backup: {error}");
            None
        })
    }

    pub async fn save(&self, env: &Env, disk: &Arc<dyn Disk>) -> Result<(), StoreError> {
        let (head, files) = (self.clone(), disk.clone());
        env.blocking(move || standby_file::write(&*files, &head)).await?;
        Ok(disk.settled().await?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_sample_of_the_file_is_read() {
        let (_header, value) =
            include_bytes!("../../../../../../tests/compat/markers/standby").split_at(9);
        let head: Head = beam_wire::codec::decode(value).unwrap();
        assert_eq!((head.version().to_string().as_str(), head.goal), ("1.4", Goal::Latest));
    }
}
