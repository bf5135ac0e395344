//! The identity of the log, which all members learn without an operator, and without an entry that
//! older nodes could not read.
//!
//! A member that does not know the identity takes the first of these that exists:
//!
//! 1. the random number in the origin of the log's first entry with data, if the log was never
//!    truncated;
//! 2. the identity that another member knows;
//! 3. a hash of the id of the newest membership entry, if all members are at that entry, and none
//!    has 1 or 2.
//!
//! A new member of a truncated log [gets the leader's identity](Identity::learn) with the snapshot,
//! and saves it before the snapshot. Otherwise the member could be the only survivor before it has
//! asked another node, and would derive a different identity.
//!
//! Rule 3 applies to a log if it was truncated before any member had saved the identity, as by an
//! older release. A node decides and answers others under one lock, so two members that decide at
//! the same time have the same members, and compute the same hash.

use super::readiness::Readiness;
use crate::consensus::group::Group;
use crate::consensus::network::Network;
use crate::runtime;
use crate::runtime::Sender;
use crate::storage::error::StoreError;
use crate::storage::lineage_file;
use crate::storage::store::LogStore;
use crate::types::{EntryContent, Watch, leader_of};
use beam_disk::Disk;
use beam_wire::codec;
use beam_wire::env::Env;
use beam_wire::error::{CallError, Code};
use beam_wire::ids::{LogIndex, Name, Origin};
use beam_wire::message::log::{LeaderId, Lineage, LogIdentity, LogProve, LogProveReply};
use bytes::Bytes;
use futures::stream::{FuturesUnordered, StreamExt};
use openraft::async_runtime::watch::Watch as _;
use openraft::async_runtime::{WatchReceiver, WatchSender};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Mutex, oneshot};

const ASK_EVERY: Duration = Duration::from_secs(1);
const REPLY_TIMEOUT: Duration = Duration::from_secs(2);
/// The bytes that are read at a time in search of the first entry with data.
const SEARCH_BYTES: usize = 64 << 10;

/// The id of the newest membership entry: its leader and its index.
pub(super) type MembersAt = Option<(LeaderId, LogIndex)>;

/// A lineage that is not saved yet.
enum Found {
    /// The lineage was read from the log or from another member. A new member must save it at once:
    /// as the only survivor, it would derive a different one.
    Known(Lineage),
    /// The lineage was derived from the id of this membership entry.
    Derived(Lineage, MembersAt),
}

/// This node's copy of the log's lineage, which includes the identity. The file `lineage` keeps it.
pub(super) struct Identity {
    disk: Arc<dyn Disk>,
    known: Sender<Option<Lineage>>,
    deciding: Mutex<()>,
}

impl Identity {
    pub async fn open(
        env: &Env,
        disk: Arc<dyn Disk>,
        store: &LogStore,
    ) -> Result<Identity, StoreError> {
        let files = disk.clone();
        let is_empty = store.is_pristine();
        let read = move || match is_empty {
            // A file beside an empty store is left from before a rebuild. The node may now join
            // another log.
            true => lineage_file::remove(&*files).map(|()| None),
            false => lineage_file::read(&*files),
        };
        let known = runtime::Watch::channel(env.blocking(read).await?).0;
        Ok(Identity { disk, known, deciding: Mutex::new(()) })
    }

    pub fn get(&self) -> Option<Lineage> {
        *self.known.borrow_watched()
    }

    pub fn watch(&self) -> Watch<Option<Lineage>> {
        self.known.subscribe()
    }

    /// Returns the lineage and the newest membership entry, from which other members decide. Waits
    /// while this node is deciding.
    pub async fn report(&self, group: &Group) -> (Option<Lineage>, MembersAt) {
        let _deciding = self.deciding.lock().await;
        (self.get(), members(group).0)
    }

    /// Makes the lineage of another member durable, unless this node has one.
    pub async fn learn(self: &Arc<Self>, group: &Group, lineage: Lineage) -> Result<(), CallError> {
        // Save in a task: a caller that gives up must not release the lock while the file is being
        // written.
        let (done, saved) = oneshot::channel();
        let identity = self.clone();
        let task_group = group.clone();
        let save = async move {
            let result = identity.decide(&task_group, Found::Known(lineage)).await;
            // The caller may have given up. It then learns the result from its next attempt.
            done.send(result).ok();
        };
        group.env.tasks().serve("log.identity.learn", save).detach();
        let saved = saved
            .await
            .map_err(|_| CallError::elsewhere(Code::Unavailable, "the node is shutting down"))?;
        saved.map_err(|e| {
            CallError::elsewhere(Code::Storage, format!("cannot save the identity of the log: {e}"))
        })
    }

    /// Saves a lineage and then publishes it, unless this node has one already. A derived lineage
    /// is dropped if the members have changed since it was derived.
    async fn decide(&self, group: &Group, found: Found) -> Result<(), StoreError> {
        let _deciding = self.deciding.lock().await;
        let lineage = match found {
            _ if self.get().is_some() => return Ok(()),
            Found::Derived(_, at) if members(group).0 != at => return Ok(()),
            Found::Known(lineage) | Found::Derived(lineage, _) => lineage,
        };
        let disk = self.disk.clone();
        group.env.blocking(move || lineage_file::write(&*disk, &lineage)).await?;
        self.disk.settled().await?;
        tracing::info!("this is log {}", lineage.log);
        self.known.send_if_different(Some(lineage));
        Ok(())
    }
}

/// Runs until this node knows the identity.
pub(super) async fn find(
    identity: Arc<Identity>,
    group: Group,
    network: Network,
    readiness: Readiness,
) {
    readiness.bootstrap.initialized().await;
    while identity.get().is_none() {
        let (at, others) = members(&group);
        let found = match first_data(&group, &readiness.store).await {
            Some((origin, _)) => {
                Some(Found::Known(Lineage { log: LogIdentity(origin.boot), base: None }))
            }
            None => ask_members(&network, &readiness.store, at, others).await,
        };
        if let Some(found) = found
            && let Err(e) = identity.decide(&group, found).await
        {
            tracing::warn!("cannot save the identity of the log yet: {e}");
        }
        if identity.get().is_none() {
            group.env.sleep(ASK_EVERY).await;
        }
    }
}

/// Returns the id of the newest membership entry, and the Raft id and name of each other member.
fn members(group: &Group) -> (MembersAt, Vec<(u64, Name)>) {
    let metrics = group.raft.server_metrics();
    let metrics = metrics.borrow_watched();
    let at = metrics.membership_config.log_id().map(|id| (leader_of(id), LogIndex(id.index)));
    let others = metrics.membership_config.nodes().filter(|(id, _)| **id != metrics.id);
    (at, others.map(|(id, node)| (*id, node.node.clone())).collect())
}

/// The log's first entry with data. None if the log was truncated, which also makes reading it
/// fail.
pub(super) async fn first_data(group: &Group, store: &LogStore) -> Option<(Origin, Bytes)> {
    let committed = group.committed()?.index;
    let mut from = 0;
    while from <= committed {
        let entries = store.read(from, committed, SEARCH_BYTES).await.ok()?;
        from = entries.last()?.0 + 1;
        for (_, entry) in entries {
            if let EntryContent::Data { origin, body } = entry {
                return Some((origin, body));
            }
        }
    }
    None
}

/// Asks the other members for their lineage. If none has one, and all have truncated logs with the
/// membership entry `at`, derives a lineage from that entry.
async fn ask_members(
    network: &Network,
    store: &LogStore,
    at: MembersAt,
    others: Vec<(u64, Name)>,
) -> Option<Found> {
    let ask = |(id, node): (u64, Name)| async move {
        let reply = network.ask(&node, &LogProve { places: Vec::new() }, REPLY_TIMEOUT).await;
        // A node with another Raft id has lost its disk, and may have any log.
        reply.ok().filter(|reply| reply.raft_id == id)
    };
    let mut replies: FuturesUnordered<_> = others.into_iter().map(ask).collect();
    let mut all_agree = store.state().first > 0;
    while let Some(reply) = replies.next().await {
        match reply {
            Some(LogProveReply { lineage: Some(lineage), .. }) => {
                return Some(Found::Known(lineage));
            }
            Some(reply) => all_agree &= reply.members_at == at && reply.first > LogIndex(0),
            None => all_agree = false,
        }
    }
    if !all_agree {
        return None;
    }
    let hash = blake3::hash(&codec::encode(&at?));
    let number = hash.as_bytes().first_chunk().expect("a hash has 32 bytes");
    Some(Found::Derived(Lineage { log: LogIdentity(u64::from_le_bytes(*number)), base: None }, at))
}
