//! The state that the writer and all handles of a log share.

use super::commit_times::CommitTimes;
use super::damage::Damage;
use super::entry_cache::EntryCache;
use super::memberships::Memberships;
use super::promises::Promises;
use super::segment_reader::SegmentReader;
use crate::storage::error::Failure;
use crate::storage::files::leaders::Leaders;
use crate::storage::files::segment::Segment;
use crate::storage::files::write_queue::WriteQueue;
use crate::storage::free_space::SpaceStatus;
use crate::storage::machine_state::MachineState;
use crate::types::{LogId, Vote};
use beam_disk::DiskSpace;
use beam_wire::Timestamp;
use beam_wire::env::Env;
use beam_wire::ids::{Epoch, Name};
use beam_wire::message::metrics::Histogram;
use std::io;
use std::sync::atomic::AtomicUsize;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::{Semaphore, watch};
use tokio::time::Instant;

/// What the writer and all handles of a log share.
pub struct Shared {
    pub env: Env,
    pub raft_id: u64,
    pub cluster: Name,
    pub state: Mutex<State>,
    /// Limits the bytes that wait for the disk.
    pub unflushed: Arc<Semaphore>,
    pub segments: SegmentReader,
    /// Follows [`State::newest_committed`].
    pub committed: watch::Sender<Option<LogId>>,
    /// The number of changes for which openraft waits.
    pub awaited: AtomicUsize,
}

/// The log including changes that are not durable yet.
pub struct State {
    pub cache: EntryCache,
    pub memberships: Memberships,
    pub leaders: Leaders,
    /// The latest time in a stamp that this node has appended or given out since its start.
    pub time: Timestamp,
    /// No entry after this index is marked: see
    /// [`LogStore::newest_mark`](super::LogStore::newest_mark).
    pub newest_mark: u64,
    pub last: Option<LogId>,
    pub purged: Option<LogId>,
    pub committed: Option<LogId>,
    pub vote: Option<Vote>,
    pub promises: Promises,
    pub epoch: Option<Epoch>,
    pub machine: Arc<MachineState>,
    /// The segments that are on disk now, in order.
    pub segments: Vec<Arc<Segment>>,
    /// The newest index on disk.
    pub flushed: Option<u64>,
    /// The size of all segment files.
    pub bytes: u64,
    pub space: (SpaceStatus, DiskSpace),
    /// The size of the reserve file.
    pub reserve_bytes: u64,
    /// The bytes of clients' entries that were accepted although the disk is full, and are not
    /// written yet.
    pub admitted_bytes: u64,
    /// Since when the writer waits for the disk.
    pub busy_since: Option<Instant>,
    /// The moving average of the times that writes have taken.
    pub usual_write_time: Duration,
    /// The distribution of the times that writes have taken.
    pub write_times: Histogram,
    /// The newest failure of the disk.
    pub failure: Option<Failure>,
    /// The damage that a read or a scan has found among committed entries.
    pub damage: Option<Damage>,
    pub commit_times: CommitTimes,
    /// Why a scan cannot read the log, if the reason is not damage.
    pub scan_warning: Option<String>,
    /// The entry up to which all other voters have truncated their logs.
    pub truncated_elsewhere: Option<LogId>,
    /// Incremented when entries are removed: a read that was running starts again.
    pub generation: u64,
    /// Why nothing can be written any more.
    pub ended: Option<String>,
}

impl Shared {
    pub fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Publishes the segments, the size and the flushed index after the writer has made changes
    /// durable.
    pub fn set_written(&self, queue: &WriteQueue, bytes: u64) {
        let mut state = self.state();
        let segments = queue.segments();
        let same = state.segments.iter().map(|s| s.record).eq(segments.iter().map(|s| s.record));
        if !same {
            state.segments = segments.to_vec();
        }
        state.bytes = bytes;
        // Entries that are being removed are still on disk.
        let newest = state.last.map(|id| id.index);
        state.flushed = queue.durable_end().min(newest);
        if let Some(in_segments) = queue.last_in_segments().min(state.flushed) {
            state.cache.evict(in_segments);
        }
    }

    /// Publishes the free space, each time the writer has measured it.
    pub fn set_space(&self, queue: &WriteQueue) {
        let mut state = self.state();
        state.space = queue.space();
        state.reserve_bytes = queue.reserve_file_bytes();
    }

    /// Records why the writer has ended, so that all further calls fail.
    pub fn set_ended(&self, why: &str) {
        self.state().ended.get_or_insert(why.to_owned());
        // Appends that wait for the disk fail.
        self.unflushed.close();
    }
}

impl State {
    /// Records how long the writer has taken to make a group of changes durable.
    pub fn note_write(&mut self, took: Duration) {
        self.usual_write_time = (self.usual_write_time * 7 + took) / 8;
        self.write_times.record(took);
    }

    /// The lowest readable index, or the next one if the log is empty.
    pub fn first(&self) -> u64 {
        let begins =
            || self.segments.first().map(|s| s.record.first).or(self.cache.first()).unwrap_or(0);
        self.purged.map_or_else(begins, |id| id.index + 1)
    }

    /// The newest entry up to which all entries of this log are committed ones. Only committed
    /// entries are purged.
    pub fn newest_committed(&self) -> Option<LogId> {
        self.committed.max(self.purged)
    }

    /// The segments that hold some of `from..=to`.
    pub fn segments_of(&self, from: u64, to: u64) -> Vec<Arc<Segment>> {
        let begin = self.segments.partition_point(|s| s.record.first <= from).saturating_sub(1);
        self.segments[begin..].iter().take_while(|s| s.record.first <= to).cloned().collect()
    }

    /// The error of every call after the writer has ended.
    pub fn ended_error(&self) -> io::Error {
        let why = self.ended.as_deref().unwrap_or("its writer was killed");
        io::Error::other(format!("the log can no longer be used: {why}"))
    }
}
