//! Full disks: a leader whose disk is full accepts no more proposals, and hands over to a healthy
//! voter (see [`super::leader_placement`]). When the disks of a majority are full, no leader
//! accepts proposals. The log's own commands are still accepted: a truncation frees space.

use super::group::Group;
use super::network::Network;
use crate::storage::store::LogStore;
use crate::types::LogNode;
use beam_wire::ids::Name;
use beam_wire::message::log::LogStatus;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

/// How often a leader asks the other voters.
const ASK_EVERY: Duration = Duration::from_secs(1);
/// How long a healthy one may take to answer.
const ANSWER_WITHIN: Duration = Duration::from_millis(900);

/// Which voters have full disks, as far as this node knows while it leads.
pub(crate) struct FullDisks {
    group: Group,
    store: LogStore,
    /// The other voters' reports of whether their disks are full, by Raft id.
    others: Mutex<BTreeMap<u64, bool>>,
}

impl FullDisks {
    pub fn new(group: Group, store: LogStore) -> Self {
        Self { group, store, others: Mutex::default() }
    }

    /// Whether the disk of another voter is full, if it has reported that.
    pub fn of(&self, id: u64) -> Option<bool> {
        self.others.lock().unwrap_or_else(PoisonError::into_inner).get(&id).copied()
    }

    /// The nodes whose full disks make this leader refuse proposals; none if it accepts them.
    pub fn blocking(&self) -> Option<Vec<Name>> {
        let own = self.store.is_full();
        let others = self.group.other_voters();
        let full = others
            .iter()
            .filter(|(id, _)| self.of(**id) == Some(true))
            .map(|(_, node)| node.node.clone());
        let me = &self.group.options.node;
        let is_voter = self.group.is_voter();
        let mut full: Vec<Name> = full.chain((own && is_voter).then(|| me.clone())).collect();
        full.sort();
        let voters = others.len() + usize::from(is_voter);
        if full.len() > voters / 2 {
            return Some(full);
        }
        own.then(|| vec![me.clone()])
    }
}

/// While this node leads, asks the other voters whether their disks are full.
pub(crate) async fn run(full_disks: Arc<FullDisks>, network: Network) {
    let group = &full_disks.group;
    let mut changes = group.changes();
    loop {
        changes.current();
        let voters = if group.is_leader() { group.other_voters() } else { BTreeMap::new() };
        let asked = voters.iter().map(|(id, node)| ask(&network, *id, node));
        let full = futures::future::join_all(asked).await.into_iter().flatten().collect();
        *full_disks.others.lock().unwrap_or_else(PoisonError::into_inner) = full;
        // At once after an election.
        if let Ok(Err(_)) = group.env.timeout(ASK_EVERY, changes.changed()).await {
            return;
        }
    }
}

/// Whether the voter reports a full disk; none if it does not answer.
async fn ask(network: &Network, id: u64, node: &LogNode) -> Option<(u64, bool)> {
    let status = network.ask(&node.node, &LogStatus, ANSWER_WITHIN).await.ok()?;
    Some((id, status.full))
}
