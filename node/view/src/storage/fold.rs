//! Folding generations into segments, and merging segments.
//!
//! Neither changes what a reader finds. A [`Job`] writes one segment, without a lock and for as long as that takes; then the
//! manifest is switched. A crash before that leaves a file that the next start removes.
//!
//! A generation is first *frozen*: a new one takes its writes. It is folded in pieces of bounded size, and dropped with the
//! last. Until then it hides the same rows in the new segments, so after a crash it is simply folded again.

use super::error::StorageError;
use super::files::SEGMENT;
use super::generation::{Generation, LAYOUT_1, Table};
use super::layers::{FIRST_GENERATION, Layers, Opened};
use super::merge_policy::{Candidate, Candidates};
use super::row::Row;
use super::snapshot::Snapshot;
use super::store::Store;
use super::term::StoredTerm;
use crate::disk_space::Reserve;
use beam_segments::keys;
use beam_segments::keys::Key;
use beam_segments::{Builder, Holders, Segment};
use beam_wire::probe::{self, Branch};
use std::ops::Range;
use std::sync::{Arc, MutexGuard};

/// With more segments, the thread that adds one also merges: the background has not kept up.
const SEGMENTS_MAX: usize = 32;

/// The most memory that folding one piece takes.
const PIECE_BYTES_MAX: usize = 64 << 20;

/// The memory that a merge takes for each id of its inputs.
const MERGE_BYTES_PER_ID: u64 = 8;

/// A resting view folds a generation that has this fraction of the usual rows.
const RESTING_ONE_IN: u64 = 16;

/// A segment to write.
pub struct Job {
    work: Work,
    store: Store,
}

enum Work {
    /// The next piece of the frozen generation.
    Fold(Snapshot, (Table, Key)),
    /// These of the segments, oldest first.
    Merge(Vec<Arc<Segment>>, Range<usize>),
}

/// A job whose segment is on the disk.
pub struct Written {
    /// None if nothing was left to write.
    segment: Option<Opened<Segment>>,
    /// Where the next piece of a fold begins; none after the last.
    rest: Option<(Table, Key)>,
    job: Job,
}

impl Store {
    /// What is to be folded or merged next, if the disk has room for it. A view is `resting` while little is written to it. The
    /// job must be finished or dropped before the next call.
    pub fn next_job(&self, resting: bool) -> Result<Option<Job>, StorageError> {
        if let Some(job) = self.merge_job(Candidates::similar)? {
            return Ok(Some(job));
        }
        let (snapshot, is_loaded) = (self.snapshot(), self.writer().state.is_loaded);
        let (active, is_frozen) = (snapshot.layers().active(), snapshot.layers().generations.len() > 1);
        let rows_min = match resting {
            // So a large load ends as one segment, which is the same on all replicas.
            true if is_loaded => 1,
            true => self.options.fold_rows.div_ceil(RESTING_ONE_IN),
            false => self.options.fold_rows,
        };
        let is_due = is_frozen || active.number == LAYOUT_1 || active.rows() >= rows_min;
        if !is_due || !self.has_room_for(0)? {
            let rested = resting.then(|| std::mem::take(&mut self.writer().state.loaded_rows));
            return self.merge_job(|candidates| candidates.cleanup(rested));
        }
        if !is_frozen {
            self.freeze()?;
        }
        let from = self.writer().state.fold_from.unwrap_or((Table::ALL[0], Key::prefix(&[])));
        Ok(Some(Job { work: Work::Fold(self.snapshot(), from), store: self.clone() }))
    }

    /// A merge that only writes the oldest segment again, to measure what merging costs others.
    pub fn rewrite_job(&self) -> Result<Option<Job>, StorageError> {
        self.merge_job(|candidates| candidates.segments.first().filter(|oldest| !oldest.busy).map(|_| 0..1))
    }

    /// Does all jobs that are due, on this thread.
    pub fn fold_and_merge(&self, resting: bool) -> Result<(), StorageError> {
        while let Some(job) = self.next_job(resting)? {
            job.write(&|| false)?.switch()?;
        }
        self.remove_retired()
    }

    /// Merges on this thread while there are too many segments.
    pub(super) fn limit_segments(&self) -> Result<(), StorageError> {
        while self.snapshot().layers().segments.len() > SEGMENTS_MAX
            && let Some(job) = self.merge_job(Candidates::similar)?
        {
            job.write(&|| false)?.switch()?;
            self.remove_retired()?;
        }
        Ok(())
    }

    /// Writes a segment, durably; none if it would be empty.
    pub(super) fn write_segment(&self, builder: Builder) -> Result<Option<Opened<Segment>>, StorageError> {
        if builder.is_empty() {
            return Ok(None);
        }
        Opened::segment(self.files.write(SEGMENT, &|| false, |out| builder.write(out))?, &self.memory).map(Some)
    }

    fn freeze(&self) -> Result<(), StorageError> {
        let newest = Generation::numbers_in(&self.db).into_iter().fold(FIRST_GENERATION, u64::max);
        let generation = Generation::open(&self.db, newest + 1, self.options.memtable_bytes)?;
        let mut writer = self.writer();
        let mut layers = writer.layers();
        layers.generations.push(Arc::new(generation));
        writer.state.is_loaded = false;
        writer.switch(layers)
    }

    fn merge_job(&self, choose: impl Fn(&Candidates) -> Option<Range<usize>>) -> Result<Option<Job>, StorageError> {
        let mut merging = self.merging();
        let segments = self.snapshot().layers().segments.clone();
        let candidate = |Opened { content, .. }: &Opened<Segment>| Candidate {
            size: content.rows() + u64::from(content.terms()),
            tombstones: content.tombstones(),
            ids: content.ids().into(),
            busy: merging.iter().any(|input| Arc::ptr_eq(input, content)),
        };
        let ids_max = (self.options.cache_bytes / MERGE_BYTES_PER_ID).min(i32::MAX as u64);
        let Some(inputs) = choose(&Candidates { segments: segments.iter().map(candidate).collect(), ids_max }) else {
            return Ok(None);
        };
        if !self.has_room_for(segments[inputs.clone()].iter().map(|input| input.file.hashes().bytes).sum())? {
            return Ok(None);
        }
        let segments: Vec<_> = segments.into_iter().take(inputs.end).map(|segment| segment.content).collect();
        merging.extend_from_slice(&segments[inputs.clone()]);
        Ok(Some(Job { work: Work::Merge(segments, inputs), store: self.clone() }))
    }

    /// Whether applying could go on after this many bytes were written.
    fn has_room_for(&self, bytes: u64) -> Result<bool, StorageError> {
        let space = self.files.disk.space()?;
        // Some file systems report no size.
        Ok(space.total_bytes == 0
            || Reserve::Applying.is_left(space.free_bytes.saturating_sub(bytes), space.total_bytes))
    }

    fn merging(&self) -> MutexGuard<'_, Vec<Arc<Segment>>> {
        self.merging.lock().expect("no holder panics")
    }
}

impl Job {
    /// Writes the segment. A merge fails soon after it `is_cancelled`.
    pub fn write(self, is_cancelled: &dyn Fn() -> bool) -> Result<Written, StorageError> {
        let (segment, rest) = match &self.work {
            Work::Fold(snapshot, from) => {
                let mut builder = Builder::default();
                let rest = read_piece(snapshot, *from, &mut builder)?;
                (self.store.write_segment(builder)?, rest)
            }
            Work::Merge(segments, inputs) => {
                let (older, inputs) = segments.split_at(inputs.start);
                let file =
                    self.store.files.write(SEGMENT, is_cancelled, |out| beam_segments::merge(older, inputs, out));
                (Some(Opened::segment(file?, &self.store.memory)?), None)
            }
        };
        Ok(Written { segment, rest, job: self })
    }
}

impl Drop for Job {
    fn drop(&mut self) {
        if let Work::Merge(segments, inputs) = &self.work {
            self.store.merging().retain(|busy| segments[inputs.clone()].iter().all(|input| !Arc::ptr_eq(input, busy)));
        }
    }
}

impl Written {
    /// Puts the segment in the place of what it was made from.
    pub fn switch(self) -> Result<(), StorageError> {
        let mut writer = self.job.store.writer();
        let mut layers: Layers = writer.layers();
        match &self.job.work {
            Work::Fold(snapshot, _) => {
                if probe::IS_ON && snapshot.progress().applied < self.job.store.progress().applied {
                    probe::reached(Branch::FoldOverlapped);
                }
                layers.segments.extend(self.segment);
                writer.state.fold_from = self.rest;
                if self.rest.is_none() {
                    layers.generations.remove(0);
                }
            }
            Work::Merge(segments, inputs) => {
                probe::reached(Branch::SegmentsMerged);
                // Older segments may have been merged meanwhile.
                let first = layers.segments.iter().position(|s| Arc::ptr_eq(&s.content, &segments[inputs.start]));
                let first = first.expect("no other job has these inputs");
                layers.segments.splice(first..first + inputs.len(), self.segment);
            }
        }
        writer.switch(layers)
    }
}

/// Reads a piece of the frozen generation. Returns where the next one begins.
fn read_piece(
    snapshot: &Snapshot,
    (first, key): (Table, Key),
    builder: &mut Builder,
) -> Result<Option<(Table, Key)>, StorageError> {
    let (layers, all, mut rows) = (snapshot.layers(), Key::prefix(&[]), 0);
    for table in Table::ALL.into_iter().skip(first.number().into()) {
        for row in layers.generations[0].range(snapshot.engine(), table, &all, if table == first { &key } else { &all })
        {
            let (key, value) = row?;
            if rows >= 2 * snapshot.store.options.fold_rows || builder.memory_bytes() >= PIECE_BYTES_MAX {
                return Ok(Some((table, key)));
            }
            rows += 1;
            let Table::Facts(order) = table else {
                let term = StoredTerm::from_bytes(value)?;
                builder.add_term(&keys::read_id(key.as_ref())?, &term.text, term.inserted.0);
                continue;
            };
            let (fact, row) = (keys::read_live(order, key.as_ref())?, Row::from_bytes(&value)?);
            // A fact that was inserted and deleted since the last fold leaves nothing.
            if row != Row::Deleted || layers.folded_row(order, &fact, Holders::ALL)? != Row::Deleted {
                builder.add_fact(&fact, &[order], row.value());
            }
        }
    }
    Ok(None)
}
