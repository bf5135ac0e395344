//! What openraft expects of a log store.

use super::LogStore;
use super::damage::Unreadable;
use super::writer::{Report, Request};
use crate::storage::files::change::Change;
use crate::storage::read_budget::entry_bytes;
use crate::types::{Entry, IoFlushed, LogId, LogTypes, Vote, is_marked, time_of};
use beam_wire::message::log::BODY_BYTES_MAX;
use beam_wire::probe::{Branch, reached};
use futures::{Stream, StreamExt, stream};
use openraft::storage::{LogState, RaftLogReader, RaftLogStorage};
use openraft::{EntryPayload, OptionalSend};
use std::fmt::Debug;
use std::io;
use std::ops::{Bound, RangeBounds, RangeInclusive};
use std::time::Duration;

/// The size of a replication request, unless one entry alone is larger. Replies renew the leader's
/// lease, so requests to a slow follower must not take long.
const REQUEST_BYTES: usize = 128 << 10;

/// The pause before replication tries damaged entries again.
const READ_DAMAGED_EVERY: Duration = Duration::from_millis(100);

/// How often a purge that takes long checks whether the disk is full or slow.
const CHECK_PURGE_EVERY: Duration = Duration::from_millis(100);
/// The longest time that a purge waits for one write of the disk. A leader sends no heartbeats
/// meanwhile, and would lose its quorum.
const PURGE_WAITS_MAX: Duration = Duration::from_millis(250);

impl RaftLogReader<LogTypes> for LogStore {
    async fn try_get_log_entries<R>(&mut self, range: R) -> io::Result<Vec<Entry>>
    where
        R: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        let is_applied = |index| self.machine().applied.is_some_and(|id| index <= id.index);
        match first_and_last(&range) {
            Some((from, to)) if from == to && is_applied(from) => self.applied_entry(from).await,
            Some((from, to)) => self.own_entries(from, to, usize::MAX).await,
            None => Ok(Vec::new()),
        }
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        Ok(self.vote())
    }

    /// The last entry of each leader within a range. openraft asks for them when it starts.
    async fn get_key_log_ids(&mut self, range: RangeInclusive<LogId>) -> io::Result<Vec<LogId>> {
        Ok(self.shared.state().leaders.within(range.start().index, *range.end()))
    }

    /// Reads as many entries as fit into a replication request.
    ///
    /// Any error would end openraft. At [damage](super::damage) this returns no entries instead,
    /// for which openraft sends a heartbeat. The member gets the entries from the next leader.
    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<Entry>> {
        let Some((from, to)) = first_and_last(&(start..end)) else { return Ok(Vec::new()) };
        match self.entries(from, to, REQUEST_BYTES).await {
            Err(error) if is_unreadable(&error) => {
                self.shared.env.sleep(READ_DAMAGED_EVERY).await;
                Ok(Vec::new())
            }
            read => read,
        }
    }

    /// Reads the entries in parts: those to apply after a restart may not fit into memory.
    async fn entries_stream<R>(
        &mut self,
        range: R,
    ) -> impl Stream<Item = io::Result<Entry>> + OptionalSend
    where
        R: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        let store = self.clone();
        stream::unfold(first_and_last(&range), move |range| {
            let store = store.clone();
            async move {
                let (from, to) = range?;
                let part = store.own_entries(from, to, BODY_BYTES_MAX).await;
                let next = match &part {
                    Ok(entries) => entries.last()?.log_id.index + 1,
                    Err(_) => return Some((vec![Err(part.err()?)], None)),
                };
                let rest = (next <= to).then_some((next, to));
                Some((part.into_iter().flatten().map(Ok).collect::<Vec<_>>(), rest))
            }
        })
        .flat_map(stream::iter)
        .boxed()
    }
}

impl LogStore {
    /// Reads an applied entry, or returns a blank entry with its id if it is damaged. openraft
    /// reads an applied entry only at a start, for the id of the first one. That id is known
    /// without the entry, so [damage](super::damage) to it must not cost the vote.
    async fn applied_entry(&self, index: u64) -> io::Result<Vec<Entry>> {
        match (self.entries(index, index, usize::MAX).await, self.log_id(index)) {
            (Err(error), Some(log_id)) if is_unreadable(&error) => {
                Ok(vec![Entry { log_id, payload: EntryPayload::Blank }])
            }
            (read, _) => read,
        }
    }
}

fn is_unreadable(error: &io::Error) -> bool {
    error.get_ref().is_some_and(|cause| cause.is::<Unreadable>())
}

/// The first and last index of a range.
fn first_and_last(range: &impl RangeBounds<u64>) -> Option<(u64, u64)> {
    let from = match range.start_bound() {
        Bound::Included(from) => *from,
        Bound::Excluded(before) => before.checked_add(1)?,
        Bound::Unbounded => 0,
    };
    let to = match range.end_bound() {
        Bound::Included(to) => *to,
        Bound::Excluded(end) => end.checked_sub(1)?,
        Bound::Unbounded => u64::MAX,
    };
    (from <= to).then_some((from, to))
}

impl RaftLogStorage<LogTypes> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<LogTypes>> {
        let state = self.shared.state();
        Ok(LogState { last_purged_log_id: state.purged, last_log_id: state.last })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        let vote = *vote;
        if let Some(earlier) = self.vote().filter(|earlier| earlier.leader_id != vote.leader_id) {
            self.end_promises(earlier).await;
        }
        self.change(|_| Change::SaveVote(vote)).await?;
        self.shared.state().vote = Some(vote);
        Ok(())
    }

    /// Notes the commit index. It becomes durable with the next flush, or within 500 ms.
    async fn save_committed(&mut self, committed: Option<LogId>) -> io::Result<()> {
        let Some(committed) = committed else { return Ok(()) };
        let mut state = self.shared.state();
        debug_assert!(
            state.committed.is_none_or(|before| before.index <= committed.index),
            "the commit index falls"
        );
        state.committed = Some(committed);
        let bytes = state.cache.bytes_within(state.commit_times.next(), committed.index);
        state.commit_times.advance(committed.index + 1, bytes, self.shared.env.now());
        self.shared.committed.send_replace(state.newest_committed());
        self.send(&state, Request::new(Change::SaveCommitted(committed), Report::None))
    }

    async fn read_committed(&mut self) -> io::Result<Option<LogId>> {
        Ok(self.shared.state().committed)
    }

    async fn append<I>(&mut self, entries: I, flushed: IoFlushed) -> io::Result<()>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries: Vec<Entry> = entries.into_iter().collect();
        // openraft does nothing else while this waits, so its callers wait instead: see
        // [`LogStore::wait_for_room`] and [`LogStore::is_behind`].
        let unflushed = &self.shared.unflushed;
        let bytes =
            entries.iter().map(entry_bytes).sum::<usize>().min(unflushed.available_permits());
        let permit = unflushed.clone().try_acquire_many_owned(bytes as u32).ok();
        let mut state = self.shared.state();
        let first = state.cache.next().or(entries.first().map(|e| e.log_id.index)).unwrap_or(0);
        if let Some((entry, wanted)) =
            entries.iter().zip(first..).find(|(e, wanted)| e.log_id.index != *wanted)
        {
            return Err(io::Error::other(format!(
                "entry {} would leave a gap at {wanted}",
                entry.log_id.index
            )));
        }
        if let Some(last) = entries.last() {
            state.last = Some(last.log_id);
        }
        state.time = state.time.max(entries.iter().rev().find_map(time_of).unwrap_or_default());
        for entry in &entries {
            let index = entry.log_id.index;
            // The first entry after a snapshot counts as marked: the entries before it were never
            // seen here.
            if is_marked(entry) || state.purged.is_some_and(|id| id.index + 1 == index) {
                state.newest_mark = state.newest_mark.max(index);
            }
            state.leaders.push(entry.log_id);
            state.memberships.push(entry);
            state.cache.push(entry.clone());
        }
        let request =
            Request { change: Change::Append(entries), report: Report::Flushed(flushed), permit };
        self.send(&state, request)
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> io::Result<()> {
        let from = last.map_or(0, |id| id.index + 1);
        if self.state().last.is_none_or(|last| last.index < from) {
            return Ok(());
        }
        reached(Branch::LogTailReplaced);
        self.change(|state| {
            state.cache.remove_from(from);
            state.leaders.remove_from(from);
            state.memberships.remove_from(from);
            state.last = last.or(state.purged);
            state.flushed = state.flushed.min(last.map(|id| id.index));
            state.generation += 1;
            Change::RemoveFrom(from)
        })
        .await
    }

    /// Removes the entries up to `upto`. Waits until that is durable, unless the disk is full or
    /// slow: openraft can do nothing else while it waits, and after a crash the entries are purged
    /// again.
    async fn purge(&mut self, upto: LogId) -> io::Result<()> {
        let purging = self.change(|state| {
            state.cache.remove_up_to(upto.index);
            state.leaders.remove_up_to(upto.index);
            // The last entry of a deposed leader may have a later term than `upto`, and so the
            // greater id.
            if state.last.is_none_or(|last| last.index < upto.index) {
                state.memberships.skip_to(upto.index + 1);
                state.last = Some(upto);
            }
            state.purged = state.purged.max(Some(upto));
            state.last = state.last.max(state.purged);
            state.generation += 1;
            self.shared.committed.send_replace(state.newest_committed());
            Change::RemoveUpTo(upto)
        });
        let mut purging = std::pin::pin!(purging);
        loop {
            match self.shared.env.timeout(CHECK_PURGE_EVERY, &mut purging).await {
                Ok(purged) => return purged,
                Err(_) if self.waits_for_space() || self.busy_for() >= PURGE_WAITS_MAX => {
                    return Ok(());
                }
                Err(_) => {}
            }
        }
    }
}
