//! Begins a new epoch with the log of one node, or with a version that only views have.
//!
//! All entries of the log keep their indexes, committed or not. Two entries follow that no client
//! proposed: the first announces the epoch to readers; the second makes this node, under a new Raft
//! id, the only member. Both count as committed. From then on this is a cluster with one member,
//! like any other.
//!
//! An epoch begins before the log is opened: by a [pending order](super::startup), or when a
//! [backup is restored](super::restore). The metadata changes last, in one transaction. Until then
//! the directory holds the old log, with additional entries at most, which the next attempt
//! recognizes by their Raft id and removes.

use crate::storage::error::StoreError;
use crate::storage::files::change::{Change, EpochMetadata};
use crate::storage::files::metadata::Metadata;
use crate::storage::files::open::{OpenedLog, open};
use crate::storage::files::write_queue::WriteQueue;
use crate::storage::machine_state::MachineState;
use crate::storage::options::StoreOptions;
use crate::types::{
    Course, Entry, EpochStart, LogCommand, LogId, LogNode, Membership, StoredMembership, Vote,
};
use beam_disk::Disk;
use beam_wire::ids::{Epoch, LogIndex, Origin};
use beam_wire::message::log::Base;
use bytes::Bytes;
use openraft::EntryPayload;
use openraft::vote::leader_id_adv::LeaderId;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Makes the body of the entry that announces an epoch, from the epoch and the index before it. The
/// log never decodes bodies.
pub type AnnouncementBody = fn(Epoch, LogIndex) -> Bytes;

/// A new epoch, and its only member.
pub struct NewEpoch {
    pub epoch: Epoch,
    /// The member's new Raft id.
    pub raft_id: u64,
    pub node: LogNode,
    pub body: AnnouncementBody,
}

impl NewEpoch {
    /// Appends the two entries after `last`, and makes the directory that of the new epoch.
    /// `machine` is the state after the entries up to `last`, as far as they were applied;
    /// `last_term` is the term of the entry at `last`. The epoch before is known to have committed
    /// the same entries up to `kept`.
    pub fn begin(
        &self,
        queue: &mut WriteQueue,
        metadata: &Metadata,
        mut machine: MachineState,
        last_term: u64,
        last: LogIndex,
        kept: LogIndex,
    ) -> Result<(), StoreError> {
        let term = 1 + last_term.max(metadata.vote.map_or(0, |vote| vote.leader_id.term));
        let origin = Origin { node: self.node.node.clone(), boot: self.raft_id, sequence: 0 };
        let announcement = LogCommand::Begin {
            epoch: self.epoch,
            kept,
            origin,
            body: (self.body)(self.epoch, last),
        };
        let announcement = Entry {
            log_id: self.log_id(term, last.0 + 1),
            payload: EntryPayload::Normal(announcement),
        };
        // Set before the entry is applied: readers of the old epoch may come earlier.
        machine.course.epochs.push(EpochStart { epoch: self.epoch, kept });
        let is_applied = machine.applied.is_some_and(|applied| applied.index == last.0);
        self.lead_alone(
            queue,
            machine,
            self.log_id(term, last.0 + 2),
            Some(announcement),
            is_applied,
        )
    }

    /// Creates a log on an empty disk that continues a version of the views. The entry after that
    /// version counts as truncated, so that no view passes it without having seen the [`Base`].
    /// `epochs` are those up to the version.
    pub fn found(
        &self,
        disk: Arc<dyn Disk>,
        options: &StoreOptions,
        base: &Base,
        mut epochs: Vec<EpochStart>,
    ) -> Result<(), StoreError> {
        let kept = base.version.index;
        let mut metadata = Metadata::new(options.cluster.clone(), self.raft_id);
        metadata.purged = Some(self.log_id(1, kept.0 + 1));
        let OpenedLog { mut queue, metadata, .. } = open(disk, options, metadata)?;
        epochs.push(EpochStart { epoch: self.epoch, kept });
        let course = Course { epochs, ..Course::default() };
        let machine = MachineState {
            applied: None,
            truncated: metadata.purged,
            memberships: Vec::new(),
            course,
        };
        self.lead_alone(&mut queue, machine, self.log_id(1, kept.0 + 2), None, true)?;
        queue.write_now(vec![Change::Close])?;
        queue.finish()
    }

    /// Appends the announcement, if any, and then at `last` the entry that makes this node the only
    /// member. With `is_applied`, `machine` has applied all entries before these.
    fn lead_alone(
        &self,
        queue: &mut WriteQueue,
        mut machine: MachineState,
        last: LogId,
        announcement: Option<Entry>,
        is_applied: bool,
    ) -> Result<(), StoreError> {
        let voters = BTreeSet::from([self.raft_id]);
        let membership =
            Membership::new(vec![voters], BTreeMap::from([(self.raft_id, self.node.clone())]))
                .expect("the only voter is a node");
        let alone = Entry { log_id: last, payload: EntryPayload::Membership(membership.clone()) };
        let entries = announcement.into_iter().chain([alone]).collect();
        if is_applied {
            machine.applied = Some(last);
            machine.course.drained.clear();
            machine.memberships.push(StoredMembership::new(Some(last), membership));
        }
        let metadata = EpochMetadata {
            raft_id: self.raft_id,
            epoch: self.epoch,
            vote: Vote { leader_id: last.leader_id, committed: true },
            committed: last,
            machine: Arc::new(machine),
        };
        queue.write_now(vec![Change::Append(entries), Change::BeginEpoch(metadata)])
    }

    /// The id of an entry that this node has appended.
    pub(super) fn log_id(&self, term: u64, index: u64) -> LogId {
        LogId::new(LeaderId { term, node_id: self.raft_id }, index)
    }
}
