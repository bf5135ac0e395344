//! Refuses inserts before a disk is full, while deletes, drops, erases and settings still pass.
//!
//! Replicas have the same data, so they fill together, and the drop that would free them must first
//! pass all entries before it. So this node asks the log nodes and the views for their room, and
//! admits an insert only if it fits on the last replica of each range, and on a quorum of the
//! voters that [count](beam_control::redundancy). Between two reports, a [`ledger`] counts what it
//! has admitted itself. The reserves of the disks cover what other api nodes admit meanwhile.
//!
//! The same reports give the size of a database for its [`quota`], and the [`uncommitted`]
//! transactions whose parts take room in the [`accounts`] of their owners.
//!
//! All these numbers are approximate, and no verdict depends on them.

mod accounts;
mod ledger;
mod limits;
mod quota;
pub(crate) mod uncommitted;

pub(crate) use ledger::Admitted;
pub(crate) use quota::Quota;

use accounts::{Accounts, Key};
use beam_control::redundancy::LogSurvey;
use beam_remote::log::RemoteLog;
use beam_wire::env::{Env, Watched};
use beam_wire::message::space::{NodeSpace, NodeSpaceReply, Room, Uncommitted, no_room};
use beam_wire::probe::{Branch, Bug, is_planted, reached};
use beam_wire::quic::{Directory, Lane, NodeAddress, Peers};
use beam_wire::{CallError, DatabaseId, Name, Role};
use futures::future::{join, join_all};
use ledger::Ledger;
use limits::{Limits, LogQuorum, Report};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::Instant;

/// How often the nodes are polled while this node admits inserts, and while it admits none.
const POLL_EVERY: Duration = Duration::from_secs(1);
const IDLE_POLL_EVERY: Duration = Duration::from_secs(5);
/// The shortest pause between two rounds, when inserts wait for a newer report.
const POLL_AGAIN_AFTER: Duration = Duration::from_millis(50);
const ANSWER_WITHIN: Duration = Duration::from_secs(1);
/// How long an insert that may not fit waits until the views have applied those before it.
const WAIT_MAX: Duration = Duration::from_secs(5);

/// What this node knows of the disks of the cluster.
pub(crate) struct Space {
    env: Env,
    peers: Peers,
    directory: Directory,
    log: RemoteLog,
    datacenter: Name,
    ledger: Arc<Ledger>,
    known: Watched<SpaceState>,
    /// Wakes the polling task when an insert waits for a newer report.
    poll_sooner: Notify,
}

#[derive(Default)]
struct SpaceState {
    /// When the last poll of the nodes began.
    asked: Option<Instant>,
    reports: BTreeMap<Name, Report>,
    limits: Limits,
    accounts: Accounts,
}

impl SpaceState {
    /// The uncommitted transactions, according to the view that has applied the most entries.
    fn uncommitted(&self) -> &[Uncommitted] {
        let views = self.reports.values().flat_map(|report| &report.reply.instances);
        views.max_by_key(|view| view.applied).map_or(&[], |view| &view.uncommitted)
    }

    fn is_log_short(&self) -> bool {
        let mut rooms = self.reports.values().filter_map(|report| report.reply.log);
        rooms.any(Room::is_short)
    }
}

impl Space {
    pub fn new(
        env: &Env,
        peers: Peers,
        directory: Directory,
        log: RemoteLog,
        datacenter: Name,
    ) -> Space {
        Space {
            env: env.clone(),
            peers,
            directory,
            log,
            datacenter,
            ledger: Arc::default(),
            known: Default::default(),
            poll_sooner: Notify::new(),
        }
    }

    /// Admits an entry that inserts `bytes` of facts, before compression. These bytes count against
    /// the room until the views have applied the entry.
    pub async fn admit(&self, bytes: u64, deadline: Instant) -> Result<Admitted, CallError> {
        if is_planted(Bug::InsertsFillViews) {
            return Ok(self.ledger.admit(bytes));
        }
        let began = self.env.now();
        let until = deadline.min(began + WAIT_MAX);
        loop {
            let version = self.known.version();
            let (shortage, is_fresh) = self.known.read(|known| {
                let is_fresh = known.asked.is_some_and(|asked| asked + POLL_EVERY >= began);
                (known.limits.shortage(self.ledger.admitted_bytes(), bytes), is_fresh)
            });
            let Some(shortage) = shortage else {
                return Ok(self.ledger.admit(bytes));
            };
            if shortage.is_certain && is_fresh || self.env.now() >= until {
                reached(Branch::InsertsRefused);
                return Err(no_room(shortage));
            }
            self.poll_sooner.notify_one();
            let _timed_out = self.env.timeout_at(until, self.known.changed_since(version)).await;
        }
    }

    /// Notes the user to whom the parts of a transaction are charged.
    pub fn charge_parts(&self, key: Key, user: &Name) {
        self.known.update_silently(|known| known.accounts.charge(key, user, self.env.now()));
    }

    /// Refuses a part that inserts facts if the uncommitted parts of its user or of its database
    /// have reached their limit.
    pub fn check_accounts(&self, key: Key) -> Result<(), CallError> {
        self.known.read(|known| {
            known.accounts.check(key, known.uncommitted(), known.limits.room_in_views())
        })
    }

    /// Whether the disk of a log node is so full that the log should retain no more than it must.
    pub fn is_log_short(&self) -> bool {
        self.known.read(SpaceState::is_log_short)
    }

    /// Waits until [`Space::is_log_short`].
    pub async fn until_log_is_short(&self) {
        self.known.wait_for(|known| known.is_log_short().then_some(())).await;
    }

    /// Polls the log nodes and the views for their room, and never returns.
    pub async fn poll_regularly(self: Arc<Self>) {
        let mut quorum = LogQuorum::default();
        loop {
            let asked = self.env.now();
            let before = self.ledger.position();
            let asking = self.ask(self.nodes([Role::Log, Role::View]), None);
            let (replies, log) = join(asking, LogSurvey::glance(&self.env, &self.log)).await;
            // During an election, the voters of the last leader stay in force.
            if let Some(voters) = log.voters().filter(|voters| voters.leader().is_some()) {
                quorum = LogQuorum::of(voters);
            }
            if is_planted(Bug::RoomOfAnyLogNode) {
                let voters = Vec::from_iter(self.nodes([Role::Log]).into_iter().map(|at| at.node));
                quorum = LogQuorum { size: voters.len().div_ceil(2), voters };
            }
            self.known.update(|known| {
                let report = |(node, reply): (Name, NodeSpaceReply)| {
                    let report = Report::new(reply, before, known.reports.get(&node));
                    (node, report)
                };
                let reports = replies.into_iter().map(report).collect();
                let mut accounts = std::mem::take(&mut known.accounts);
                accounts.retain(known.uncommitted(), asked);
                *known = SpaceState {
                    asked: Some(asked),
                    limits: Limits::of(&reports, &quorum),
                    reports,
                    accounts,
                };
            });

            self.env.sleep(POLL_AGAIN_AFTER).await;
            while self.env.timeout(POLL_EVERY, self.poll_sooner.notified()).await.is_err() {
                if self.ledger.admitted_bytes() > before.appended_bytes
                    || self.env.now() >= asked + IDLE_POLL_EVERY
                {
                    break;
                }
            }
        }
    }

    fn nodes(&self, roles: impl IntoIterator<Item = Role>) -> Vec<NodeAddress> {
        let all = roles.into_iter().flat_map(|role| self.directory.nodes_everywhere(role));
        BTreeMap::from_iter(all.map(|address| (address.node.clone(), address)))
            .into_values()
            .collect()
    }

    /// Asks some nodes for their room, and for the size of `database` if one is given. Returns the
    /// replies that come in time.
    async fn ask(
        &self,
        nodes: Vec<NodeAddress>,
        database: Option<DatabaseId>,
    ) -> Vec<(Name, NodeSpaceReply)> {
        let deadline = self.env.now() + ANSWER_WITHIN;
        let ask = |address: NodeAddress| async move {
            let asking = async {
                self.peers
                    .peer(&address.target(), Lane::Calls)
                    .await?
                    .ask(&NodeSpace { database }, deadline)
                    .await
            };
            let reply = self.env.timeout_at(deadline, asking).await.ok()?.ok()?;
            Some((address.node, reply))
        };
        join_all(nodes.into_iter().map(ask)).await.into_iter().flatten().collect()
    }
}
