//! The log on disk, as openraft and readers use it.
//!
//! An appended entry is readable at once, from the cache. The writer makes it durable and reports
//! that later. Older entries are read from the segments, by any number of readers at the same time.

mod commit_times;
mod damage;
mod entry_cache;
mod memberships;
pub(crate) mod promises;
mod raft_storage;
mod scan;
mod segment_reader;
mod shared;
mod writer;

use super::error::{Failure, StoreError};
use super::files::change::Change;
use super::files::metadata::Metadata;
use super::files::open::{OpenedLog, open};
use super::free_space::SpaceStatus;
use super::machine_state::MachineState;
use super::options::StoreOptions;
use super::read_budget::ReadBudget;
use crate::time::is_setback;
use crate::types::{Entry, EntryContent, LogId, Vote, content};
use beam_disk::{Disk, DiskSpace};
use beam_wire::Timestamp;
use beam_wire::env::Env;
use beam_wire::ids::{Epoch, LogIndex, Name, Origin};
use beam_wire::message::log::Lag;
use beam_wire::probe::{Bug, is_planted};
use commit_times::CommitTimes;
use damage::Unreadable;
use entry_cache::EntryCache;
use memberships::Memberships;
use openraft::storage::RaftLogStorage;
use segment_reader::SegmentReader;
use shared::{Shared, State};
use std::collections::BTreeSet;
use std::io;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::{Semaphore, mpsc, oneshot, watch};
use writer::{Report, Request};

/// The bytes of entries that may wait for the disk. Further appends wait: the disk is then seconds
/// behind, and accepting more would only hide it.
const UNFLUSHED_BYTES_MAX: usize = 64 << 20;

/// The delay before a read is repeated while the writer reopens a file after a full disk.
const RETRY_READ_AFTER: Duration = Duration::from_millis(50);

/// A disk hangs if one write takes this long. A healthy disk writes the largest group of entries in
/// a tenth of this time, and a leader has another second to hand over.
const HANGS_AFTER: Duration = Duration::from_secs(1);

/// The positions of a log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StoreState {
    /// The lowest readable index, or the next one if the log is empty.
    pub first: u64,
    /// The newest entry, flushed or not; if there is none, the last removed one.
    pub last: Option<LogId>,
    /// The newest entry up to which all entries of this log are known to be committed ones. It may
    /// be removed already.
    pub committed: Option<LogId>,
    /// The newest removed entry.
    pub purged: Option<LogId>,
    /// The newest index on disk.
    pub flushed: Option<u64>,
    /// The size of all segment files.
    pub bytes: u64,
}

/// The log of one node. Cheap to clone. Its files are closed some time after the last clone is
/// dropped; [`LogStore::close`] waits for that.
#[derive(Clone)]
pub struct LogStore {
    shared: Arc<Shared>,
    requests: mpsc::UnboundedSender<Request>,
}

impl LogStore {
    /// Opens the log of a directory, or creates one if the directory is empty. Reads only the last
    /// entry.
    pub async fn open(
        env: &Env,
        disk: Arc<dyn Disk>,
        options: StoreOptions,
    ) -> Result<Self, StoreError> {
        let new = Metadata::new(options.cluster.clone(), env.random_u64());
        let cache_bytes = options.cache_bytes;
        let opened_disk = disk.clone();
        let opened = env.blocking(move || open(opened_disk, &options, new)).await?;
        let OpenedLog { queue, metadata, last, leaders, journaled, damage } = opened;
        disk.settled().await?;
        let last = last.or(metadata.purged);
        let next =
            journaled.first().map(|entry| entry.log_id.index).or(last.map(|id| id.index + 1));
        let mut cache = EntryCache::new(next, cache_bytes);
        let mut memberships = Memberships::new(next.unwrap_or(0));
        for entry in journaled {
            memberships.push(&entry);
            cache.push(entry);
        }
        let first = metadata.purged.map_or(0, |id| id.index + 1);
        let uncommitted = metadata.committed.map_or(0, |id| id.index + 1);
        let state = State {
            commit_times: CommitTimes::new(first, uncommitted, queue.bytes()?, env.now()),
            damage: None,
            cache,
            memberships,
            leaders,
            time: Timestamp::default(),
            newest_mark: last.map_or(0, |id| id.index),
            last,
            purged: metadata.purged,
            committed: metadata.committed,
            vote: metadata.vote,
            promises: Default::default(),
            epoch: metadata.epoch,
            machine: metadata.machine,
            segments: queue.segments().to_vec(),
            flushed: last.map(|id| id.index),
            bytes: queue.bytes()?,
            space: queue.space(),
            reserve_bytes: queue.reserve_file_bytes(),
            admitted_bytes: 0,
            busy_since: None,
            usual_write_time: Duration::ZERO,
            write_times: Default::default(),
            failure: None,
            scan_warning: None,
            truncated_elsewhere: None,
            generation: 0,
            ended: None,
        };
        let shared = Arc::new(Shared {
            env: env.clone(),
            raft_id: metadata.raft_id,
            cluster: metadata.cluster,
            committed: watch::Sender::new(state.newest_committed()),
            awaited: AtomicUsize::new(0),
            state: Mutex::new(state),
            unflushed: Arc::new(Semaphore::new(UNFLUSHED_BYTES_MAX)),
            segments: SegmentReader::default(),
        });
        let (requests, received) = mpsc::unbounded_channel();
        env.tasks()
            .own("log.writer", writer::write(env.clone(), queue, received, shared.clone()))
            .detach();
        let mut store = Self { shared, requests };
        if let Some((index, fault)) = damage {
            store.note_damage(index, fault.finding());
        }
        // A crash has interrupted the installation of a snapshot. The old entries may never have
        // been committed.
        if let Some(snapshot) =
            store.machine().applied.filter(|id| last.is_none_or(|last| last.index < id.index))
        {
            store.purge(snapshot).await?;
        }
        Ok(store)
    }

    /// The node's id in Raft. It is drawn at random when the directory is empty, so a node that
    /// lost its data gets a new one.
    pub fn raft_id(&self) -> u64 {
        self.shared.raft_id
    }

    pub fn cluster(&self) -> &Name {
        &self.shared.cluster
    }

    /// Returns the epoch, or none until this node knows that the cluster is initialised.
    pub fn epoch(&self) -> Option<Epoch> {
        self.shared.state().epoch
    }

    /// Sets the epoch. It is durable on return.
    pub async fn set_epoch(&self, epoch: Epoch) -> io::Result<()> {
        if self.epoch() != Some(epoch) {
            self.change(|_| Change::SaveEpoch(epoch)).await?;
            self.shared.state().epoch = Some(epoch);
        }
        Ok(())
    }

    /// Whether this node has never voted, held an entry, or belonged to a cluster.
    pub fn is_pristine(&self) -> bool {
        let state = self.shared.state();
        state.vote.is_none() && state.last.is_none() && state.epoch.is_none()
    }

    pub fn state(&self) -> StoreState {
        let state = self.shared.state();
        StoreState {
            first: state.first(),
            last: state.last,
            committed: state.newest_committed(),
            purged: state.purged,
            flushed: state.flushed,
            bytes: state.bytes,
        }
    }

    /// Follows [`StoreState::committed`]. For a single waiter: tokio wakes several in random order.
    ///
    /// openraft's own commit progress is no substitute. It says what openraft has decided, while
    /// this log may still hold other entries at these indexes.
    pub(crate) fn watch_committed(&self) -> watch::Receiver<Option<LogId>> {
        self.shared.committed.subscribe()
    }

    /// Whether the disk is too full to accept proposals of clients.
    pub fn is_full(&self) -> bool {
        self.shared.state().space.0.refuses_proposals()
    }

    /// Whether appended entries are not written until the disk has space.
    pub fn waits_for_space(&self) -> bool {
        self.shared.state().space.0 == SpaceStatus::Exhausted
    }

    /// Waits until a request of a leader with this many bytes of clients' entries can be accepted.
    pub async fn wait_for_room(&self, data_bytes: usize) {
        while !self.admit(data_bytes as u64) && !self.has_ended() {
            self.shared.env.sleep(RETRY_READ_AFTER).await;
        }
        // The semaphore is closed only when the writer has ended.
        drop(self.shared.unflushed.acquire().await);
    }

    /// Returns whether a leader's request with `data_bytes` of clients' entries is accepted now.
    ///
    /// A full disk still accepts a few entries, since a truncation may follow them. They must be
    /// written before that truncation, and before the next vote. So they may take only half of the
    /// space that is left: the files need more space than the entries.
    fn admit(&self, data_bytes: u64) -> bool {
        let mut state = self.shared.state();
        let (status, space) = state.space;
        if status != SpaceStatus::Exhausted || data_bytes == 0 {
            return true;
        }
        let fits =
            state.admitted_bytes + data_bytes <= (space.free_bytes + state.reserve_bytes) / 2;
        if fits {
            state.admitted_bytes += data_bytes;
        }
        fits
    }

    /// Whether so many entries wait for the disk that a leader must propose no more.
    pub fn is_behind(&self) -> bool {
        self.shared.unflushed.available_permits() == 0
    }

    /// For how long the current write has been waiting for the disk.
    pub fn busy_for(&self) -> Duration {
        let since = self.shared.state().busy_since;
        since.map_or(Duration::ZERO, |since| self.shared.env.now().duration_since(since))
    }

    /// How long the recent writes have taken.
    pub fn usual_write_time(&self) -> Duration {
        self.shared.state().usual_write_time
    }

    /// How long all writes have taken.
    pub fn write_times(&self) -> beam_wire::message::metrics::Histogram {
        self.shared.state().write_times.clone()
    }

    /// Whether a write has been waiting for the disk for a second or longer.
    pub fn hangs(&self) -> bool {
        self.busy_for() >= HANGS_AFTER
    }

    /// Whether openraft waits for a change to become durable. openraft does nothing else meanwhile.
    pub fn is_awaited(&self) -> bool {
        self.shared.awaited.load(Ordering::Relaxed) > 0
    }

    /// The newest failure of the disk, or the damage that was found.
    pub fn failure(&self) -> Option<Failure> {
        self.shared.state().failure.clone()
    }

    /// The entry up to which all other voters have truncated their logs. This node may remove those
    /// entries, too.
    pub fn truncated_elsewhere(&self) -> Option<LogId> {
        self.shared.state().truncated_elsewhere
    }

    pub fn set_truncated_elsewhere(&self, upto: LogId) {
        self.shared.state().truncated_elsewhere = Some(upto);
    }

    /// The disk's free and total space, as measured at most a second ago.
    pub fn space(&self) -> DiskSpace {
        self.shared.state().space.1
    }

    /// An index after which no entry of this store is [marked](crate::types::is_marked). Entries
    /// that the store has not appended since its start count as marked.
    pub fn newest_mark(&self) -> u64 {
        self.shared.state().newest_mark
    }

    /// The time for the next stamps: `clock`, unless the log has a slightly later time. A
    /// [setback](is_setback) shows in the stamps, so that a restore by time can refuse the times
    /// around it.
    pub fn advance_time(&self, clock: Timestamp) -> Timestamp {
        let mut state = self.shared.state();
        state.time = if is_setback(state.time, clock) { clock } else { state.time.max(clock) };
        state.time
    }

    pub fn vote(&self) -> Option<Vote> {
        self.shared.state().vote
    }

    /// The entries within `from..=to` that the log holds: at least one, then as many as fit into
    /// `max_bytes` (the bodies, and 128 bytes for each entry). Fails with `NotFound` if `from` was
    /// removed.
    pub async fn read(
        &self,
        from: u64,
        to: u64,
        max_bytes: usize,
    ) -> io::Result<Vec<(u64, EntryContent)>> {
        let entries = self.entries(from, to, max_bytes).await?;
        let first = self.state().first;
        if entries.first().is_none_or(|entry| entry.log_id.index != from) && from < first {
            return Err(io::Error::new(
                io::ErrorKind::NotFound,
                format!("the log begins at {first}, not at {from}"),
            ));
        }
        Ok(entries.iter().map(|e| (e.log_id.index, content(e))).collect())
    }

    /// The id of the entry at an index, if the log holds it. This reads no file.
    pub fn log_id(&self, index: u64) -> Option<LogId> {
        let state = self.shared.state();
        if index < state.first() { None } else { state.leaders.log_id(index) }
    }

    /// The size and the age of the committed entries after `matched`, which a member still lacks.
    pub(crate) fn lag(&self, matched: u64) -> Lag {
        self.shared.state().commit_times.lag(matched, self.shared.env.now())
    }

    /// Saves everything, closes all files, and waits until that is complete. Later calls fail.
    pub async fn close(&self) -> io::Result<()> {
        self.change(|_| Change::Close).await
    }

    /// The last state passed to [`LogStore::set_machine`].
    pub fn machine(&self) -> Arc<MachineState> {
        self.shared.state().machine.clone()
    }

    /// Keeps the state of the state machine. It becomes durable within half a second, but not
    /// before the entries that it names.
    pub(crate) fn set_machine(&self, machine: Arc<MachineState>) -> io::Result<()> {
        let mut state = self.shared.state();
        state.machine = machine.clone();
        self.send(&state, Request::new(Change::SaveMachine(machine), Report::None))
    }

    /// Ends the last segment, and overwrites the journal. Returns the index at which the next
    /// segment begins.
    pub(crate) async fn seal(&self) -> io::Result<beam_wire::LogIndex> {
        let mut next = 0;
        self.change(|state| {
            next = state.last.map_or(0, |last| last.index + 1);
            Change::Seal
        })
        .await?;
        Ok(beam_wire::LogIndex(next))
    }

    /// Makes all earlier changes durable.
    pub(crate) async fn save(&self) -> io::Result<()> {
        self.change(|_| Change::Save).await
    }

    /// The entries within `from..=to` that the log holds: at least one if there is one, then as
    /// many as fit into `max_bytes`. [Damage](damage) among committed entries fails only this read.
    pub(crate) async fn entries(
        &self,
        from: u64,
        to: u64,
        max_bytes: usize,
    ) -> io::Result<Vec<Entry>> {
        let is_committed = self.state().committed.is_some_and(|id| from <= id.index);
        let on_failure = |error: StoreError| {
            if !error.is_unreadable() || !is_committed || is_planted(Bug::OldDamageEndsLog) {
                return self.report_failure(error);
            }
            self.note_damage(from.max(self.state().first), error.finding());
            io::Error::other(Unreadable(error))
        };
        self.entries_or(from, to, max_bytes, on_failure).await
    }

    /// Reads entries that this node must apply, within the limits of [`LogStore::entries`]. The
    /// node cannot do without them, so any damage ends the log role.
    async fn own_entries(&self, from: u64, to: u64, max_bytes: usize) -> io::Result<Vec<Entry>> {
        self.entries_or(from, to, max_bytes, |error| self.report_failure(error)).await
    }

    /// Reads the entries within `from..=to` from the segments and the cache, up to `max_bytes` and
    /// at least one. `on_failure` decides what follows from a failure of the disk, or from damage.
    async fn entries_or(
        &self,
        from: u64,
        to: u64,
        max_bytes: usize,
        on_failure: impl FnOnce(StoreError) -> io::Error,
    ) -> io::Result<Vec<Entry>> {
        'again: loop {
            let mut found = Vec::new();
            let mut next = from;
            let mut budget = ReadBudget::new(max_bytes);
            let generation = self.shared.state().generation;
            loop {
                let (segments, disk_to) = {
                    let state = self.shared.state();
                    if state.generation != generation {
                        continue 'again;
                    }
                    if state.ended.is_some() {
                        return Err(state.ended_error());
                    }
                    next = next.max(state.first());
                    let Some(to) = state.last.map(|last| to.min(last.index)) else {
                        return Ok(found);
                    };
                    if next > to {
                        return Ok(found);
                    }
                    let cached = state.cache.first().unwrap_or(0);
                    if cached <= next {
                        found.extend(state.cache.entries(next, to, &mut budget));
                        return Ok(found);
                    }
                    (state.segments_of(next, to.min(cached - 1)), to.min(cached - 1))
                };
                let shared = self.shared.clone();
                let mut left = budget;
                let read = move || {
                    shared
                        .segments
                        .read(&segments, next, disk_to, &mut left)
                        .map(|entries| (entries, left))
                };
                match self.shared.env.blocking(read).await {
                    // A full disk has interrupted the writer, which reopens the file.
                    Err(StoreError::Database { source: redb::Error::PreviousIo, .. })
                        if !self.has_ended() =>
                    {
                        self.shared.env.sleep(RETRY_READ_AFTER).await;
                        continue 'again;
                    }
                    // Files may have been removed during the read.
                    _ if self.shared.state().generation != generation => continue 'again,
                    Err(error) => return Err(on_failure(error)),
                    Ok((entries, left)) => {
                        next += entries.len() as u64;
                        budget = left;
                        found.extend(entries);
                    }
                }
                if next <= disk_to {
                    return Ok(found);
                }
            }
        }
    }

    /// Calls `judge` with the index of the membership in force at the entry `at`, and with its sets
    /// of voters. Returns none if `at` is neither the last entry nor in the cache, or if the
    /// membership is not known yet.
    pub(crate) fn with_voters<T>(
        &self,
        at: LogId,
        judge: impl FnOnce(u64, &[BTreeSet<u64>]) -> Option<T>,
    ) -> Option<T> {
        let state = self.shared.state();
        if state.last != Some(at) && state.cache.log_id(at.index) != Some(at) {
            return None;
        }
        let (since, membership) = state.memberships.at(at.index, &state.machine)?;
        judge(since, membership.get_joint_config())
    }

    /// Calls `each` with the index and origin of each client's entry within `from..=to`. Returns
    /// false without any call unless all these entries are still in memory.
    pub(crate) fn for_each_origin(
        &self,
        from: u64,
        to: u64,
        each: impl FnMut(LogIndex, &Origin),
    ) -> bool {
        self.shared.state().cache.for_each_origin(from, to, each)
    }

    #[cfg(test)]
    pub(crate) fn segment_count(&self) -> usize {
        self.shared.state().segments.len()
    }

    /// Records a failed read, and returns its I/O error. Damage also ends the writer, and with it
    /// the log role: other parts of the disk may be damaged, too.
    fn report_failure(&self, error: StoreError) -> io::Error {
        let reported = error.to_io();
        let mut state = self.shared.state();
        state.failure = Some(error.failure());
        if let StoreError::Corrupt { file, why } = error {
            // If this fails, the writer is ending already.
            drop(self.send(&state, Request::new(Change::ReportDamage { file, why }, Report::None)));
        }
        reported
    }

    fn has_ended(&self) -> bool {
        self.shared.state().ended.is_some()
    }

    /// Requests a change, in the same order as the changes to `State`, and waits until it is
    /// durable.
    async fn change(&self, change: impl FnOnce(&mut State) -> Change) -> io::Result<()> {
        let (reply, replied) = oneshot::channel();
        {
            let mut state = self.shared.state();
            let change = change(&mut state);
            self.send(&state, Request::new(change, Report::Reply(reply)))?;
        }
        let _awaited = Awaited::new(&self.shared.awaited);
        match replied.await {
            Ok(result) => result,
            Err(_) => Err(self.shared.state().ended_error()),
        }
    }

    /// Sends a request to the writer. The caller holds the lock of `state`, which keeps requests in
    /// the order of the changes to the state.
    fn send(&self, state: &State, request: Request) -> io::Result<()> {
        match &state.ended {
            None => self.requests.send(request).map_err(|_| state.ended_error()),
            Some(_) => Err(state.ended_error()),
        }
    }
}

/// Counts one change as awaited, until it is dropped.
struct Awaited<'a>(&'a AtomicUsize);

impl<'a> Awaited<'a> {
    fn new(count: &'a AtomicUsize) -> Self {
        count.fetch_add(1, Ordering::Relaxed);
        Self(count)
    }
}

impl Drop for Awaited<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}
