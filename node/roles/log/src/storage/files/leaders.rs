//! The last entry of each leader. openraft asks for them at each start, and would otherwise search
//! the whole log.

use super::segment::Segment;
use crate::storage::error::StoreError;
use crate::storage::read_budget::ReadBudget;
use crate::types::LogId;
use std::sync::Arc;

/// The last entry of each leader, in the order of their indexes. The leader of any other entry is
/// that of the next one listed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Leaders(Vec<LogId>);

impl Leaders {
    pub fn new(last_entries: Vec<LogId>) -> Self {
        Self(last_entries)
    }

    pub fn last_entries(&self) -> &[LogId] {
        &self.0
    }

    /// Adds the next entry. Entries may be skipped if they have the same leader as `entry`.
    pub fn push(&mut self, entry: LogId) {
        match self.0.last_mut() {
            Some(last) if last.leader_id == entry.leader_id => *last = entry,
            _ => self.0.push(entry),
        }
    }

    /// Forgets the entries from an index on.
    pub fn remove_from(&mut self, index: u64) {
        let kept = self.0.partition_point(|id| id.index < index);
        let Some(removed) = self.0.drain(kept..).next() else { return };
        let Some(before) = index.checked_sub(1) else { return };
        if self.0.last().is_none_or(|last| last.index < before) {
            self.0.push(LogId::new(removed.leader_id, before));
        }
    }

    /// Forgets the entries up to an index.
    pub fn remove_up_to(&mut self, index: u64) {
        self.0.drain(..self.0.partition_point(|id| id.index <= index));
    }

    /// The id of an entry that the log holds.
    pub fn log_id(&self, index: u64) -> Option<LogId> {
        let last_of_leader = self.0.get(self.0.partition_point(|id| id.index < index))?;
        Some(LogId::new(last_of_leader.leader_id, index))
    }

    /// The last entry of each leader within `first..=last`. The log must hold these entries.
    pub fn within(&self, first: u64, last: LogId) -> Vec<LogId> {
        let within = |id: &&LogId| (first..last.index).contains(&id.index);
        self.0.iter().filter(within).copied().chain([last]).collect()
    }

    /// Finds the leaders of the entries up to `upto` that are not known yet, by binary search in
    /// the segments. For n entries, reads about log₂ n of them for each leader.
    pub fn search(&mut self, segments: &[Arc<Segment>], upto: u64) -> Result<(), StoreError> {
        let Some(begin) = segments.first().map(|segment| segment.record.first) else {
            return Ok(());
        };
        let next = self.0.last().map_or(begin, |id| begin.max(id.index + 1));
        if next > upto {
            return Ok(());
        }
        let mut reader = Reader { segments, open: None };
        let mut first = reader.log_id(next)?;
        let last = reader.log_id(upto)?;
        while first.leader_id != last.leader_id {
            let (mut same, mut other) = (first, last);
            while other.index - same.index > 1 {
                let middle = reader.log_id(same.index + (other.index - same.index) / 2)?;
                if middle.leader_id == first.leader_id {
                    same = middle;
                } else {
                    other = middle;
                }
            }
            self.push(same);
            first = other;
        }
        self.push(last);
        reader.close()
    }
}

/// Reads single entries of any segment, and keeps one sealed segment open.
struct Reader<'a> {
    segments: &'a [Arc<Segment>],
    open: Option<&'a Segment>,
}

impl Reader<'_> {
    fn log_id(&mut self, index: u64) -> Result<LogId, StoreError> {
        let segment =
            &*self.segments[self.segments.partition_point(|s| s.record.first <= index) - 1];
        if self.open.is_some_and(|open| !std::ptr::eq(open, segment)) {
            self.close()?;
        }
        self.open = Some(segment);
        let entries = segment.entries(index, index, &mut ReadBudget::new(0))?;
        let missing = || StoreError::Corrupt {
            file: segment.file_name(),
            why: format!("entry {index} is missing"),
        };
        entries.first().map(|entry| entry.log_id).ok_or_else(missing)
    }

    fn close(&mut self) -> Result<(), StoreError> {
        self.open.take().map_or(Ok(()), Segment::close_sealed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use openraft::vote::leader_id_adv::LeaderId;

    fn id(term: u64, index: u64) -> LogId {
        LogId::new(LeaderId { term, node_id: 1 }, index)
    }

    /// Compares each change with a list of all entries.
    #[test]
    fn the_last_entry_of_each_leader_stays_known() {
        let entries =
            [(1, 0), (1, 1), (1, 2), (2, 3), (4, 4), (4, 5)].map(|(term, index)| id(term, index));
        let listed = |entries: &[LogId]| {
            let mut leaders = Leaders::default();
            entries.iter().for_each(|entry| leaders.push(*entry));
            leaders
        };
        assert_eq!(listed(&entries).last_entries(), [id(1, 2), id(2, 3), id(4, 5)]);
        for first in 0..entries.len() {
            for end in first + 1..=entries.len() {
                let kept = &entries[first..end];
                let mut leaders = listed(&entries);
                leaders.remove_from(end as u64);
                assert_eq!(leaders, listed(&entries[..end]));
                let last = *kept.last().unwrap();
                assert_eq!(leaders.within(first as u64, last), listed(kept).0, "{first}..{end}");
                leaders.remove_up_to(first as u64);
                assert_eq!(leaders.0, listed(&entries[first + 1..end]).0, "{first}..{end}");
            }
        }
        let mut leaders = listed(&entries);
        leaders.remove_from(0);
        assert_eq!(leaders, Leaders::default());
    }
}
