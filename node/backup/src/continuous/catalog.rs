//! What a bucket holds, and what can be restored from it.
//!
//! Each epoch has a [`Timeline`]: its own entries, and those that it has kept of earlier epochs. A timeline consists of [`Run`]s of entries
//! without a gap. A version can be restored if it is in a run that begins early enough for a base at or before that version.
//!
//! ```text
//! epoch 1   |--- run ---|   gap   |------------ run ------------|
//!             base                   base           base
//! epoch 9   |--- run ---|   gap   |------- run ------+----------------|     restored to the middle of the second run
//! ```

#[cfg(test)]
mod tests;

use super::names::{BASES, BaseName, ChunkName, EPOCHS, LOG, epoch_of};
use super::{ContinuousError, Result, chunks};
use crate::bucket::Bucket;
use beam_wire::env::Env;
use beam_wire::message::log::{EpochStart, LogIdentity, shared_up_to};
use beam_wire::{Epoch, LogIndex, Name, Timestamp, Version};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// What a bucket says of an epoch. It is written before the first chunk of that epoch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EpochRecord {
    /// The cluster.
    pub cluster: Name,
    /// The log.
    pub log: LogIdentity,
    /// The start of each epoch but the first, up to this one.
    pub epochs: Vec<EpochStart>,
    /// From this time on, the epoch was the current one.
    pub began: Timestamp,
}

impl EpochRecord {
    /// Its epoch.
    pub fn epoch(&self) -> Epoch {
        self.epochs.last().map_or(Epoch(1), |start| start.epoch)
    }
}

/// The objects of a backup, but for its segments.
#[derive(Clone, Debug, Default)]
pub struct Catalog {
    /// The epochs.
    pub epochs: BTreeMap<Epoch, EpochRecord>,
    /// The chunks, each with its size in bytes.
    pub chunks: BTreeMap<ChunkName, u64>,
    /// The bases, the oldest first.
    pub bases: Vec<BaseName>,
}

/// The entries and bases of one epoch's history.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Timeline {
    /// In order.
    pub runs: Vec<Run>,
}

/// Entries without a gap.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Run {
    /// In order; at least one.
    pub spans: Vec<Span>,
    /// The bases that these entries continue, the oldest first.
    pub bases: Vec<BaseName>,
}

/// Some entries of a chunk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Span {
    /// The chunk.
    pub chunk: ChunkName,
    /// The size of the whole chunk in the bucket.
    pub bytes: u64,
    /// The first of them.
    pub first: LogIndex,
    /// The last of them.
    pub last: LogIndex,
}

/// What is to be restored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Goal {
    /// The newest version.
    Latest,
    /// An index of an epoch, by default of the newest one.
    Index(Option<Epoch>, LogIndex),
    /// The database as it was at a time.
    Time(Timestamp),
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
    /// Its last entry.
    pub index: LogIndex,
}

impl Span {
    /// All entries of a chunk of this size.
    pub(super) fn whole(chunk: ChunkName, bytes: u64) -> Span {
        Span { chunk, bytes, first: chunk.first, last: chunk.last }
    }
}

impl Point {
    /// Its version.
    pub fn version(&self) -> Version {
        Version { epoch: self.record.epoch(), index: self.index }
    }
}

impl Catalog {
    /// Lists a bucket. Objects with other names are ignored.
    pub async fn load(env: &Env, bucket: &Bucket) -> Result<Catalog> {
        // The reverse of the order in which they are written, so that nothing in the catalog lacks what it rests on.
        let bases = list_bases(env, bucket, BASES).await?;
        let mut catalog = Catalog { bases, ..Catalog::default() };
        catalog.add_chunks(env, bucket, LOG, None).await?;
        catalog.add_epochs(env, bucket).await?;
        Ok(catalog)
    }

    /// As [`Catalog::load`], and fails unless the bucket has a backup; with a `cluster`, one of that cluster.
    pub async fn of_backup(env: &Env, bucket: &Bucket, cluster: Option<&Name>) -> Result<Catalog> {
        let catalog = Catalog::load(env, bucket).await?;
        if catalog.epochs.is_empty() {
            return Err(ContinuousError::Empty { url: bucket.url().to_owned() });
        }
        cluster.map_or(Ok(()), |cluster| catalog.check_cluster(bucket, cluster))?;
        Ok(catalog)
    }

    /// Adds the chunks of an epoch that have entries after an index.
    pub(super) async fn add_chunks_after(&mut self, env: &Env, bucket: &Bucket, after: Version) -> Result<()> {
        let after_name = ChunkName::before(after.epoch, after.index.next());
        self.add_chunks(env, bucket, &ChunkName::folder(after.epoch), Some(&after_name)).await
    }

    async fn add_chunks(&mut self, env: &Env, bucket: &Bucket, folder: &str, after: Option<&str>) -> Result<()> {
        let listed = bucket.list(env, folder, after).await?;
        self.chunks.extend(listed.iter().filter_map(|object| Some((ChunkName::parse(&object.name)?, object.bytes))));
        Ok(())
    }

    /// Adds the epochs that it does not have yet.
    pub(super) async fn add_epochs(&mut self, env: &Env, bucket: &Bucket) -> Result<()> {
        let known: Vec<Epoch> = self.epochs.keys().copied().collect();
        for object in bucket.list(env, EPOCHS, None).await? {
            let Some(epoch) = epoch_of(&object.name).filter(|epoch| !known.contains(epoch)) else { continue };
            let record: EpochRecord = bucket.get_value(env, &object.name).await?;
            if let Some(other) = self.epochs.values().find(|other| other.log != record.log) {
                let why = format!(
                    "is of log {}, and other objects of log {}: two databases were backed up here",
                    record.log, other.log
                );
                return Err(bucket.unreadable(&object.name, why).into());
            }
            self.epochs.entry(epoch).or_insert(record);
        }
        Ok(())
    }

    pub(super) fn check_cluster(&self, bucket: &Bucket, wanted: &Name) -> Result<()> {
        match self.epochs.values().find(|record| record.cluster != *wanted) {
            None => Ok(()),
            Some(record) => {
                let (url, found) = (bucket.url().to_owned(), record.cluster.clone());
                Err(ContinuousError::OtherCluster { url, found, wanted: wanted.clone() })
            }
        }
    }

    /// The history of the last of some epochs, as far as the bucket has it.
    ///
    /// Where chunks overlap, it takes the one that reaches furthest, so a combined chunk replaces its small ones.
    pub fn timeline(&self, epochs: &[EpochStart]) -> Timeline {
        let shared = |(chunk, bytes): (&ChunkName, &u64)| {
            let last = shared_up_to(epochs, chunk.epoch)?.min(chunk.last);
            (chunk.first <= last).then_some(Span { chunk: *chunk, bytes: *bytes, first: chunk.first, last })
        };
        let mut spans: Vec<Span> = self.chunks.iter().filter_map(shared).collect();
        spans.sort_by_key(|span| span.first);
        let mut spans = spans.into_iter().peekable();
        let mut runs: Vec<Run> = Vec::new();
        while let Some(begin) = spans.peek().map(|span| span.first) {
            let end = runs.last().map(Run::last).filter(|end| begin <= end.next());
            let first = end.map_or(begin, LogIndex::next);
            let candidates = std::iter::from_fn(|| spans.next_if(|span| span.first <= first));
            let Some(best) = candidates.filter(|span| span.last >= first).max_by_key(|span| span.last) else {
                continue;
            };
            match runs.last_mut().filter(|_| end.is_some()) {
                Some(run) => run.spans.push(Span { first, ..best }),
                None => runs.push(Run { spans: vec![best], bases: Vec::new() }),
            }
        }
        for run in &mut runs {
            let is_shared = |base: &BaseName| shared_up_to(epochs, base.version.epoch) >= Some(base.version.index);
            let is_continued = |base: &BaseName| run.first() <= base.after.next() && base.version.index <= run.last();
            run.bases = self.bases.iter().copied().filter(|base| is_shared(base) && is_continued(base)).collect();
        }
        Timeline { runs }
    }

    /// Finds a goal. The error says what can be restored instead.
    pub async fn find(&self, env: &Env, bucket: &Bucket, goal: Goal) -> Result<Point> {
        let refusal = |what: String| {
            let periods = self.periods();
            let instead = match periods.is_empty() {
                true => "It has no complete base yet".to_owned(),
                false => {
                    format!("It has {}", periods.iter().map(ToString::to_string).collect::<Vec<_>>().join(", and "))
                }
            };
            ContinuousError::NotRestorable(format!("{what} cannot be restored from {}. {instead}", bucket.url()))
        };
        let mut newest_first = self.epochs.values().rev();
        match goal {
            Goal::Latest => {
                let end = |record: &EpochRecord| {
                    let run = self.timeline(&record.epochs).runs.into_iter().rfind(|run| !run.bases.is_empty())?;
                    let index = run.last();
                    run.point(record, index)
                };
                newest_first.find_map(end).ok_or_else(|| refusal("the database".into()))
            }
            Goal::Index(epoch, index) => {
                let record = newest_first.find(|record| epoch.is_none_or(|epoch| epoch == record.epoch()));
                let point = record.and_then(|record| self.timeline(&record.epochs).point(record, index));
                let epoch = epoch.map(|epoch| format!("{epoch}.")).unwrap_or_default();
                point.ok_or_else(|| refusal(format!("version {epoch}{index}")))
            }
            Goal::Time(time) => {
                let record = newest_first.find(|record| record.began <= time).or(self.epochs.values().next());
                let point = match record {
                    Some(record) => self.at_time(env, bucket, record, time).await?,
                    None => None,
                };
                let point = point.ok_or_else(|| refusal(format!("the state at {time}")))?;
                if !point.base.has_times {
                    return Err(ContinuousError::NotRestorable(format!(
                        "the entries around {time} have no times, because the cluster was not upgraded to command format 3: name \
                         a version instead"
                    )));
                }
                Ok(point)
            }
        }
    }

    /// The version before the first entry with a later time.
    async fn at_time(
        &self,
        env: &Env,
        bucket: &Bucket,
        record: &EpochRecord,
        time: Timestamp,
    ) -> Result<Option<Point>> {
        let timeline = self.timeline(&record.epochs);
        // Before a run is known to have begun, its base may have later entries, or a gap may hide some.
        let mut found = None;
        for run in &timeline.runs {
            let mut has_begun = run.bases.iter().any(|base| base.time <= time);
            let mut later = None;
            for span in &run.spans {
                if span.chunk.time <= Some(time) {
                    has_begun |= span.chunk.time.is_some();
                    continue;
                }
                let entries = chunks::read(env, bucket, record.log, span).await?;
                let mut times =
                    (span.first.0..).zip(&entries).filter_map(|(at, entry)| Some((at, chunks::time_of(entry)?)));
                has_begun |= times.clone().next().is_some_and(|(_, first)| first <= time);
                later = times.find(|(_, stamp)| *stamp > time).map(|(at, _)| at);
                if later.is_some() {
                    break;
                }
            }
            if !has_begun {
                continue;
            }
            let is_last = timeline.runs.last() == Some(run);
            let index = later.map(|at| LogIndex(at.saturating_sub(1))).or(is_last.then(|| run.last()));
            found = index.and_then(|index| run.clone().point(record, index));
            if later.is_some() {
                break;
            }
        }
        Ok(found)
    }

    /// Fails if the newest entries lie beyond a gap, and have no base: the newest version that can be restored is then an older one.
    pub fn check_newest(&self) -> Result<()> {
        let newest = self.epochs.values().next_back();
        match &newest.map(|record| self.timeline(&record.epochs).runs).unwrap_or_default()[..] {
            [.., before, last] if last.bases.is_empty() => Err(ContinuousError::NotRestorable(format!(
                "the backup lacks the entries {} to {}, so the newer ones, up to {}, cannot be restored. A writer that follows the \
                 cluster repairs that",
                before.last().next(),
                last.first().0 - 1,
                last.last()
            ))),
            _ => Ok(()),
        }
    }

    /// All that can be restored, the oldest first. Of each epoch, only the runs that have its own entries are listed.
    pub fn periods(&self) -> Vec<Restorable> {
        let mut periods = Vec::new();
        for record in self.epochs.values() {
            for run in self.timeline(&record.epochs).runs {
                let Some(oldest) = run.bases.iter().min_by_key(|base| base.version.index) else { continue };
                if run.spans.iter().any(|span| span.chunk.epoch == record.epoch()) {
                    let (epoch, from) = (record.epoch(), oldest.time);
                    let to = run.time().unwrap_or_default().max(run.bases.last().map_or(from, |base| base.time));
                    periods.push(Restorable { epoch, first: oldest.version.index, last: run.last(), from, to });
                }
            }
        }
        periods
    }
}

/// The bases or pins of a bucket, the oldest first.
pub(super) async fn list_bases(env: &Env, bucket: &Bucket, folder: &str) -> Result<Vec<BaseName>> {
    let listed = bucket.list(env, folder, None).await?;
    let mut bases: Vec<BaseName> = listed.iter().filter_map(|object| BaseName::parse(&object.name, folder)).collect();
    bases.sort_unstable();
    Ok(bases)
}

/// Versions that can all be restored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Restorable {
    /// Their epoch.
    pub epoch: Epoch,
    /// The first index.
    pub first: LogIndex,
    /// The last index.
    pub last: LogIndex,
    /// The time of the first base.
    pub from: Timestamp,
    /// The time of the last transaction or base.
    pub to: Timestamp,
}

impl std::fmt::Display for Restorable {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Restorable { epoch, first, last, from, to } = self;
        write!(f, "versions {epoch}.{first} to {epoch}.{last}, from {from} to {to}")
    }
}

impl Timeline {
    /// The last entry.
    pub fn last(&self) -> Option<LogIndex> {
        self.runs.last().map(Run::last)
    }

    /// The entries from an index to the end of their chunk.
    pub(super) fn span_from(&self, index: LogIndex) -> Option<Span> {
        self.runs.iter().find_map(|run| run.span_from(index))
    }

    pub(super) fn point(self, record: &EpochRecord, index: LogIndex) -> Option<Point> {
        self.runs.into_iter().find_map(|run| run.point(record, index))
    }
}

impl Run {
    /// Its first entry.
    pub fn first(&self) -> LogIndex {
        self.spans[0].first
    }

    /// Its last entry.
    pub fn last(&self) -> LogIndex {
        self.spans[self.spans.len() - 1].last
    }

    /// The time of its newest transaction.
    pub fn time(&self) -> Option<Timestamp> {
        self.spans.iter().filter(|span| span.last == span.chunk.last).filter_map(|span| span.chunk.time).max()
    }

    pub(super) fn span_from(&self, index: LogIndex) -> Option<Span> {
        let span = self.spans.get(self.spans.partition_point(|span| span.last < index))?;
        (span.first <= index).then_some(Span { first: index, ..*span })
    }

    fn point(self, record: &EpochRecord, index: LogIndex) -> Option<Point> {
        let base = *self.bases.iter().rfind(|base| base.version.index <= index).filter(|_| index <= self.last())?;
        Some(Point { record: record.clone(), run: self, base, index })
    }
}
