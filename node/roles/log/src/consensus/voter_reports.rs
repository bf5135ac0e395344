//! The status of the other voters, which the leader polls to learn about their health and their
//! disks.
//!
//! A leader whose disk is full accepts no more proposals, and hands over to a healthy
//! voter (see [`super::leader_placement`]). When the disks of a majority are full, no leader
//! accepts proposals. The log's own commands are still accepted: a truncation frees space.

use super::group::Group;
use super::network::Network;
use crate::storage::store::LogStore;
use beam_wire::ids::Name;
use beam_wire::message::log::{LogStatus, LogStatusReply};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::Instant;

/// How often a leader asks the other voters.
const ASK_EVERY: Duration = Duration::from_secs(1);
/// How long a healthy voter may take to answer.
const ANSWER_WITHIN: Duration = Duration::from_millis(900);
/// A report counts for this long, so that one lost answer changes nothing.
const FRESH_FOR: Duration = Duration::from_secs(3);

/// The newest status of each other voter, while this node leads.
pub(crate) struct VoterReports {
    group: Group,
    store: LogStore,
    /// The newest status of each voter and the time of its arrival, by Raft id.
    others: Mutex<Reports>,
}

type Reports = BTreeMap<u64, (Instant, Arc<LogStatusReply>)>;

impl VoterReports {
    pub fn new(group: Group, store: LogStore) -> Self {
        Self { group, store, others: Mutex::default() }
    }

    /// The status of another voter, if it responds.
    pub fn of(&self, id: u64) -> Option<Arc<LogStatusReply>> {
        let (arrived, status) = self.others().get(&id).cloned()?;
        (self.group.env.now() < arrived + FRESH_FOR).then_some(status)
    }

    fn others(&self) -> MutexGuard<'_, Reports> {
        self.others.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The nodes whose full disks make this leader refuse proposals; none if it accepts them.
    pub fn blocking(&self) -> Option<Vec<Name>> {
        let own = self.store.is_full();
        let others = self.group.other_voters();
        let full = others
            .iter()
            .filter(|(id, _)| self.of(**id).is_some_and(|status| status.full))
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

/// While this node leads, asks the other voters for their status.
pub(crate) async fn run(reports: Arc<VoterReports>, network: Network) {
    let group = &reports.group;
    let mut changes = group.changes();
    loop {
        changes.current();
        let voters = if group.is_leader() { group.other_voters() } else { BTreeMap::new() };
        reports.others().retain(|id, _| voters.contains_key(id));
        let asked = voters.into_iter().map(|(id, voter)| {
            let (reports, network) = (&reports, &network);
            async move {
                if let Ok(status) = network.ask(&voter.node, &LogStatus, ANSWER_WITHIN).await {
                    reports.others().insert(id, (group.env.now(), Arc::new(status)));
                }
            }
        });
        futures::future::join_all(asked).await;
        // A change of the group ends the wait, so that a new leader asks at once.
        if let Ok(Err(_)) = group.env.timeout(ASK_EVERY, changes.changed()).await {
            return;
        }
    }
}
