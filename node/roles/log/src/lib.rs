//! The log: one sequence of entries, replicated by Raft over the log nodes of three or more
//! datacenters.
//!
//! Every change to the database is an entry. Any log node accepts appends and brings them to the
//! leader ([`append`]), and serves committed entries from its own disk ([`read`]). Raft itself is
//! openraft, with our store, [network](consensus::network), and [clock, random numbers and
//! tasks](runtime). The way in is [`LogRole::start`]; [`start`] shows all tasks of a log node, and
//! [`contexts`] the parts that each depends on.
//!
//! Guarantees:
//! - an index that was returned to a writer names an entry on the disks of a majority;
//! - readers see committed entries only, and all readers see the same ones;
//! - a reader continues only if the log has its very last entry ([`place`], [`identity`]);
//! - every proposal is answered within its deadline, with its index or with an error;
//! - a message for another node, or from a sender that does not match its certificate, never
//!   reaches openraft ([`envelope`](consensus::envelope));
//! - a node that has lost its disk does not vote ([`bootstrap`](consensus::bootstrap));
//! - a disk that fails, hangs or is damaged takes this role out of service, and not its process
//!   ([`outage`]), but damage among committed entries costs no vote;
//! - a leader whose entries reach no majority is replaced if another voter has better links
//!   ([`stall`](consensus::stall));
//! - a node whose disk has gone back in time stops voting as soon as another node shows that
//!   ([`witness`](membership::witness));
//! - a full disk loses nothing: proposals are refused, replication waits
//!   ([`free_space`](storage::free_space), [`voter_reports`](consensus::voter_reports)).
//!
//! The log never decodes the body of an entry, and does not know views or api nodes.
//!
//! Members are changed while the log runs ([`change`](membership::change) acts,
//! [`members`](membership::members) plans), the leader stays where it should be
//! ([`leader_placement`](consensus::leader_placement)), timers are derived from measured round
//! trips ([`timers`](consensus::timers)), and old entries are removed on all nodes together
//! ([`truncate`]). When a disk has lost data or is [damaged](recovery::damage), its log is archived
//! ([`rebuild`](recovery::rebuild)) and its node rejoins ([`rejoin`](membership::rejoin)). A dead
//! voter is replaced by a learner of its datacenter ([`spares`](membership::spares)).
//!
//! A log that has lost its majority continues in a new epoch: [`plan`](recovery::plan) chooses the
//! node whose log is kept, [`recover`](recovery::recover) accepts the orders,
//! [`pending_order`](recovery::pending_order) keeps them over a restart,
//! [`startup`](recovery::startup) carries them out on the disk, and a node of the old epoch detects
//! that it was replaced ([`superseded`](recovery::superseded)).
//!
//! A follower acknowledges an append after one round trip to the leader, because the voters tell
//! one another what they have flushed ([`commits`](consensus::commits)). A new leader knows at once
//! where the log of each voter ends that has elected it ([`search`](consensus::search)). With
//! [`local_reads`], a linearizable read needs no round trip.

mod append;
mod backups;
pub mod consensus;
mod contact;
mod contexts;
mod error;
mod forward;
mod identity;
mod info;
mod local_reads;
mod membership;
mod outage;
mod place;
mod read;
mod readiness;
pub mod recovery;
mod repairs;
mod runtime;
mod serve;
mod start;
mod status;
pub mod storage;
mod tail;
mod time;
mod truncate;
pub mod types;

pub use backups::fence::expect_backup;
pub use consensus::options::LogOptions;
pub use outage::OutOfService;
pub use start::LogError;
pub use time::is_setback;

use beam_disk::Disk;
use beam_wire::env::Env;
use beam_wire::error::CallError;
use beam_wire::message::log::{LogInfoReply, LogStatusReply};
use beam_wire::message::metrics::Histogram;
use beam_wire::message::space::Room;
use beam_wire::quic::directory::Directory;
use beam_wire::quic::{Incoming, Peers};
use bytes::Bytes;
use futures::future::BoxFuture;
use std::sync::Arc;

/// One log node. It lives as long as the tasks of its [`Env`].
pub struct LogRole {
    log: Arc<contexts::Log>,
}

impl LogRole {
    /// Opens the log and connects to the other log nodes. `first_entry` is the first entry of a new
    /// log.
    ///
    /// The future is boxed, so that the role's tasks are compiled in this crate, and not in the
    /// caller's.
    pub fn start(
        env: &Env,
        options: LogOptions,
        peers: Peers,
        directory: Directory,
        disk: Arc<dyn Disk>,
        first_entry: Bytes,
    ) -> BoxFuture<'_, Result<Arc<Self>, LogError>> {
        Box::pin(async move {
            // The role has tasks of its own, so that it can end without its node.
            let role = env.child("log");
            let starting = start::start(role.clone(), options, peers, directory, disk, first_entry);
            // openraft takes the environment of the task in which it spawns others.
            let log = match role.scope(starting).await {
                Ok(log) => log,
                Err(error) => {
                    role.tasks().kill();
                    role.tasks().join().await;
                    return Err(error);
                }
            };
            let supervising =
                outage::supervise(role, log.readiness.store.clone(), log.outage.clone());
            env.tasks().own("log", supervising).detach();
            Ok(Arc::new(Self { log: Arc::new(log) }))
        })
    }

    pub fn serve(&self, call: Incoming) -> BoxFuture<'static, Result<(), CallError>> {
        let log = self.log.clone();
        Box::pin(async move {
            let kind = call.kind;
            let serving = serve::serve(&log, call);
            tokio::select! { biased;
                refusal = log.outage.refusal(kind) => Err(refusal),
                served = log.group.env.scope(serving) => served,
            }
        })
    }

    /// The number of the role's tasks that have panicked.
    pub fn panics(&self) -> u64 {
        self.log.group.env.tasks().panics()
    }

    /// Returns why the cluster is not initialized yet, or none once this node has a log to append
    /// to.
    pub fn blocker(&self) -> Option<String> {
        self.log.readiness.bootstrap.blocker().map(|blocker| blocker.to_string())
    }

    /// Returns this node's indexes, term, leader and members, without asking another node.
    pub fn info(&self) -> LogInfoReply {
        info::info(&self.log.group, &self.log.readiness.store)
    }

    /// Returns [`LogRole::info`] together with this node's disk space, timers and warnings.
    pub async fn status(&self) -> LogStatusReply {
        self.log.group.env.scope(self.log.status().get()).await
    }

    /// Sets whether the status warns that this node is about to stop, so that no other node counts
    /// on it for a quorum.
    pub fn set_stopping(&self, is_stopping: bool) {
        self.log.leaving.to_stop.store(is_stopping, std::sync::atomic::Ordering::SeqCst);
    }

    /// The free space on the log's disk, if the system reports it.
    pub fn room(&self) -> Option<Room> {
        let space = Some(self.log.readiness.store.space()).filter(|space| space.total_bytes > 0)?;
        Some(storage::free_space::room(space, self.log.group.options.store.reserve_bytes))
    }

    /// How long the log's writes have taken to become durable.
    pub fn write_times(&self) -> Histogram {
        self.log.readiness.store.write_times()
    }

    /// Waits until a disk error has taken the role out of service, and the role's tasks have ended.
    /// Once the role is dropped, a new one may open the log. Damaged files must be
    /// [rebuilt](recovery::damage) first.
    pub async fn failed(&self) -> OutOfService {
        let failed = self.log.outage.until_failed().await;
        self.log.group.env.tasks().join().await;
        failed
    }

    /// Waits until the node must restart, and returns the reason.
    pub async fn restart(&self) -> String {
        let mut requested = self.log.restart.subscribe();
        let why = requested.wait_for(Option::is_some).await.ok().and_then(|why| why.clone());
        match why {
            Some(why) => why,
            // Not reached: `self` owns the sender, so the channel stays open.
            None => std::future::pending().await,
        }
    }

    /// Waits until openraft has ended, then closes the store. Calls under way fail.
    pub async fn stop(&self) {
        self.log.leader_tasks.lock().expect("no holder panics").clear();

        // After a disk failure no task runs any more, and on a hung disk the shutdown would never
        // end. The next start recovers as after a crash.
        if self.log.outage.is_active() {
            return;
        }
        // openraft may be waiting for room on a full disk, and would not end.
        let full = self.log.readiness.store.waits_for_space();
        if full {
            self.close().await;
        }
        if let Err(e) = self.log.group.raft.shutdown().await {
            tracing::warn!("Raft did not shut down cleanly: {e}");
        }
        if !full {
            self.close().await;
        }
    }

    async fn close(&self) {
        if let Err(e) = self.log.readiness.store.close().await {
            tracing::warn!("the log did not close cleanly: {e}");
        }
    }
}

#[cfg(test)]
mod tests;
