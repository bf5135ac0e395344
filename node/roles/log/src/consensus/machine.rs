//! The state machine of the log: it applies only the log's own commands. It keeps the applied
//! position, the membership, the truncation point, the drained datacenters and the epochs.
//!
//! All of it is derived from the log, and becomes durable lazily: after a restart, the entries
//! since then are applied again.

use super::first_copies::FirstCopies;
use crate::storage::machine_state::MachineState;
use crate::storage::store::LogStore;
use crate::types::{
    Entry, EpochStart, LogCommand, LogId, LogTypes, Snapshot, SnapshotData, SnapshotMeta,
    StoredMembership, Watch, WatchSender,
};
use beam_wire::ids::LogIndex;
use beam_wire::probe::{Branch, reached};
use futures::{Stream, StreamExt};
use openraft::async_runtime::WatchSender as _;
use openraft::storage::{EntryResponder, RaftSnapshotBuilder, RaftStateMachine};
use openraft::type_config::TypeConfigExt;
use openraft::{EntryPayload, OptionalSend};
use std::io;
use std::sync::{Arc, Mutex, PoisonError};

/// Called for every committed entry, in order, before the entry counts as applied; after a restart
/// again for the entries since the position was last durable. It must not block.
pub type OnApply = Arc<dyn Fn(&Entry) + Send + Sync>;

/// The most entries that are applied before waiters are notified.
const APPLY_AT_ONCE: usize = 256;

pub struct Machine {
    store: LogStore,
    on_apply: OnApply,
    state: MachineState,
    first_copies: FirstCopies,
    truncated: WatchSender<Option<LogId>>,
    built: Built,
}

/// The newest snapshot. It is not on disk: it can be built again at any time.
type Built = Arc<Mutex<Option<Snapshot>>>;

impl Machine {
    pub fn new(store: LogStore, on_apply: OnApply) -> Self {
        let state = MachineState::clone(&store.machine());
        let (truncated, _) = LogTypes::watch_channel(state.truncated);
        Self {
            store,
            on_apply,
            state,
            first_copies: FirstCopies::default(),
            truncated,
            built: Built::default(),
        }
    }

    /// The newest entry that a committed truncation removes, whether or not it is purged already.
    /// The owner of the `Raft` must act on each value, including the one at the start: trigger a
    /// snapshot (it will be of this entry), wait until the metrics show it, then purge up to it.
    pub fn truncated(&self) -> Watch<Option<LogId>> {
        self.truncated.subscribe()
    }

    async fn apply_one(&mut self, entry: &Entry) -> io::Result<()> {
        let applied = self.state.applied.map(|id| id.index);
        debug_assert!(
            applied < Some(entry.log_id.index),
            "entry {} is applied after {applied:?}",
            entry.log_id
        );
        match &entry.payload {
            EntryPayload::Blank | EntryPayload::Normal(LogCommand::Data { .. }) => {}
            EntryPayload::Membership(membership) => {
                self.state
                    .memberships
                    .push(StoredMembership::new(Some(entry.log_id), membership.clone()));
            }
            // A truncation removes only entries before itself.
            EntryPayload::Normal(LogCommand::Discard { before }) => {
                if let Some(last) = (*before).min(entry.log_id.index).checked_sub(1) {
                    self.truncate(last);
                }
            }
            EntryPayload::Normal(LogCommand::Drain { datacenters }) => {
                self.state.course.drained.clone_from(datacenters);
            }
            EntryPayload::Normal(LogCommand::Begin { epoch, kept, .. }) => {
                // The log nodes that are left may all be in datacenters that the old epoch had
                // drained.
                self.state.course.drained.clear();
                // After a restart or a snapshot, this entry may be applied a second time.
                if self.state.course.epochs.last().is_none_or(|last| last.epoch < *epoch) {
                    self.state.course.epochs.push(EpochStart { epoch: *epoch, kept: *kept });
                }
            }
        }
        self.state.applied = Some(entry.log_id);
        (self.on_apply)(entry);
        Ok(())
    }

    fn first_copy(&mut self, entry: &Entry) -> LogIndex {
        let index = LogIndex(entry.log_id.index);
        match &entry.payload {
            EntryPayload::Normal(LogCommand::Data { origin, .. }) => {
                self.first_copies.note(origin, index)
            }
            _ => index,
        }
    }

    fn truncate(&mut self, last: u64) {
        if self.state.truncated.is_some_and(|id| id.index >= last) {
            return;
        }
        // After a restart, an entry that is applied again may be purged already.
        if let Some(id) = self.store.log_id(last) {
            self.state.truncated = Some(id);
            forget_before(&mut self.state.memberships, id);
        }
    }

    fn publish(&self) {
        let truncated = self.state.truncated;
        self.truncated.send_if_modified(|old| std::mem::replace(old, truncated) != truncated);
    }

    fn built(&self) -> Option<Snapshot> {
        self.built.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

/// Drops the memberships that no future snapshot can need.
fn forget_before(memberships: &mut Vec<StoredMembership>, id: LogId) {
    let later = |m: &StoredMembership| m.log_id().as_ref().is_some_and(|at| at.index > id.index);
    let first_later = memberships.iter().position(later).unwrap_or(memberships.len());
    memberships.drain(..first_later.saturating_sub(1));
}

impl RaftStateMachine<LogTypes> for Machine {
    type SnapshotData = SnapshotData;
    type SnapshotBuilder = Builder;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        Ok((self.state.applied, self.state.membership()))
    }

    async fn apply<S>(&mut self, entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<LogTypes>>> + Unpin + OptionalSend,
    {
        let mut entries = entries.ready_chunks(APPLY_AT_ONCE);
        while let Some(chunk) = entries.next().await {
            let mut replies = Vec::new();
            for item in chunk {
                let (entry, reply) = item?;
                self.apply_one(&entry).await?;
                let first_copy = self.first_copy(&entry);
                replies.extend(reply.map(|reply| (reply, first_copy)));
            }
            self.store.set_machine(Arc::new(self.state.clone()))?;
            self.publish();
            replies.into_iter().for_each(|(reply, first_copy)| reply.send(first_copy));
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Builder {
        Builder { store: self.store.clone(), state: self.state.clone(), built: self.built.clone() }
    }

    /// Replaces the state with that of a snapshot. This node's entries all precede the snapshot,
    /// and openraft will purge them.
    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        data: SnapshotData,
    ) -> io::Result<()> {
        match (self.store.epoch(), data.epoch) {
            (Some(own), Some(other)) if own != other => {
                return Err(io::Error::other(format!(
                    "snapshot of epoch {other} refused: this log is in epoch {own}"
                )));
            }
            (None, Some(epoch)) => self.store.set_epoch(epoch).await?,
            _ => {}
        }
        self.state = MachineState {
            applied: meta.last_log_id,
            truncated: meta.last_log_id,
            memberships: vec![meta.last_membership.clone()],
            course: data.course.clone(),
        };
        self.store.set_machine(Arc::new(self.state.clone()))?;
        self.store.save().await?;
        reached(Branch::LogSnapshotInstalled);
        let snapshot = Snapshot { meta: meta.clone(), snapshot: data };
        *self.built.lock().unwrap_or_else(PoisonError::into_inner) = Some(snapshot);
        self.publish();
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<Snapshot>> {
        Ok(self.built())
    }
}

/// Builds snapshots of a [`Machine`].
pub struct Builder {
    store: LogStore,
    state: MachineState,
    built: Built,
}

impl RaftSnapshotBuilder<LogTypes> for Builder {
    type SnapshotData = SnapshotData;

    /// Builds a snapshot at the truncation point, so that a member that starts from it is sent all
    /// entries that are kept. Only a log that was never truncated gets a snapshot at the last
    /// applied entry.
    async fn build_snapshot(&mut self) -> io::Result<Snapshot> {
        let truncated = self
            .state
            .truncated
            .max(self.store.state().purged)
            .max(self.store.truncated_elsewhere());
        let at = truncated.or(self.state.applied);
        let meta = SnapshotMeta { last_log_id: at, last_membership: self.state.membership_at(at) };
        let snapshot = Snapshot {
            meta,
            snapshot: SnapshotData { epoch: self.store.epoch(), course: self.state.course.clone() },
        };
        // Do not keep the snapshot if the log is purged beyond this state, as when another snapshot
        // was installed meanwhile. This state does not know the members at that entry.
        if self.state.applied >= self.store.state().purged {
            *self.built.lock().unwrap_or_else(PoisonError::into_inner) = Some(snapshot.clone());
        }
        Ok(snapshot)
    }
}
