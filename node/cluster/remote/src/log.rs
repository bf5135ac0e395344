//! Typed calls to log nodes.
//!
//! Any log node answers every call, so a call goes to those of the caller's datacenter first, and
//! to others when these fail. A node that does not respond is ejected until it answers again: a
//! dead node delays the calls that are under way, and none after them. When a stream of entries
//! breaks it continues at the next index from another node: it never goes back, repeats or skips.
//! Streams also leave a node that falls silent or is cut off from the majority ([`contact`]).

mod append;
mod ask;
mod backups;
mod contact;
mod nodes;
pub mod pipeline;
mod read;
mod repairs;
mod round;
mod trail;

pub use append::{APPEND_TIMED_OUT, Appender};
pub use read::Reader;
pub use repairs::Exchanged;

use beam_wire::command::Stamp;
use beam_wire::env::Env;
use beam_wire::error::{CallError, Code};
use beam_wire::identity::Role;
use beam_wire::ids::{Epoch, LogIndex, Name, Version};
use beam_wire::message::Call;
use beam_wire::message::age::Tail;
use beam_wire::message::log::{
    Apply, Change, EpochStart, LogChange, LogChangeReply, LogDiscard, LogInfo, LogInfoReply,
    LogProve, LogProveReply, LogRecover, LogRecoverReply, LogScan, LogSeal, LogStamps, LogStatus,
    LogStatusReply, LogTail, Place,
};
use beam_wire::message::log::{LogAppend, LogAppendMarked, Proposals};
use beam_wire::message::request::{TailOptions, TailRequest};
use beam_wire::quic::directory::{Directory, NodeAddress};
use beam_wire::quic::{CallOptions, Peers};
use bytes::Bytes;
use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use nodes::LogNodes;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::time::Instant;
use trail::Trail;

/// The pause between two rounds over all log nodes.
const BETWEEN_ROUNDS: Duration = Duration::from_millis(50);
/// How long one log node may take to accept a connection before the next is asked.
const DIAL_TIMEOUT: Duration = Duration::from_secs(2);

/// The log, as views and api nodes see it. Cheap to clone.
#[derive(Clone)]
pub struct RemoteLog {
    env: Env,
    peers: Peers,
    directory: Directory,
    datacenter: Name,
    only: Option<Name>,
    /// Clones share it.
    known: Arc<Mutex<LogNodes>>,
    watched: Arc<Mutex<contact::Watched>>,
}

impl RemoteLog {
    /// `datacenter` is the caller's own: its log nodes are asked first.
    pub fn new(env: &Env, peers: Peers, directory: Directory, datacenter: Name) -> Self {
        let known = Arc::new(Mutex::new(LogNodes::new(env.now(), peers.endpoint().local_addr())));
        Self {
            env: env.clone(),
            peers,
            directory,
            datacenter,
            only: None,
            known,
            watched: Arc::default(),
        }
    }

    /// The log as this one node has it: no other is asked.
    pub fn at(&self, node: Name) -> Self {
        Self { only: Some(node), ..self.clone() }
    }

    /// All log nodes that DNS names, those of the caller's datacenter first.
    pub fn nodes(&self) -> Vec<NodeAddress> {
        let mut nodes = self.directory.nodes_everywhere(Role::Log);
        nodes.retain(|node| self.only.as_ref().is_none_or(|only| *only == node.node));
        nodes.sort_by_key(|n| {
            (n.datacenter != self.datacenter, n.datacenter.clone(), n.node.clone())
        });
        nodes
    }

    /// The entries from `from` on; when `follow`, without end. Refused if the log is in another
    /// epoch.
    pub fn read(&self, epoch: Option<Epoch>, from: LogIndex, follow: bool) -> Reader {
        Reader::new(self.clone(), epoch, from, follow, Trail::default())
    }

    /// As [`RemoteLog::read`], for a reader that has read before. Refused unless the log has the
    /// very entry of its place.
    pub fn resume(&self, place: Place, from: LogIndex, follow: bool) -> Reader {
        Reader::new(self.clone(), Some(place.version.epoch), from, follow, Trail::at(place, from))
    }

    /// Where the log of one node comes from, and what it says of some places.
    pub async fn prove(
        &self,
        node: &Name,
        places: Vec<Place>,
        deadline: Instant,
    ) -> Result<LogProveReply, CallError> {
        self.ask_one(node, &LogProve { places }, deadline).await
    }

    /// The connections and the nodes that it uses, for calls to other roles.
    pub fn network(&self) -> (&Peers, &Directory) {
        (&self.peers, &self.directory)
    }

    /// Appends bodies in this order, and waits until all are in the log. At least once: when this
    /// fails, some may be in it. (After a change of leader, some may come after later ones.)
    pub async fn append(
        &self,
        bodies: Vec<Bytes>,
        deadline: Instant,
    ) -> Result<Vec<Version>, CallError> {
        self.appender().append_all(bodies, deadline).await
    }

    /// Appends over one long-lived stream, for callers that append often.
    pub fn appender(&self) -> Appender {
        Appender::new(self.clone(), pipeline::Class::Small)
    }

    /// As [`RemoteLog::appender`], for large entries. They follow the speed of the links, and other
    /// appends pass them.
    pub fn bulk_appender(&self) -> Appender {
        Appender::new(self.clone(), pipeline::Class::Bulk)
    }

    /// Succeeds if a log node would take an entry now: it is neither fenced nor a standby. Nothing
    /// is appended.
    pub async fn check_takes_entries(&self, deadline: Instant) -> Result<(), CallError> {
        let check = |node: NodeAddress| -> BoxFuture<'_, Result<(), CallError>> {
            Box::pin(async move {
                let open = LogAppendMarked { append: LogAppend { epoch: None, forwarded: false } };
                let call = self
                    .peer(&node)
                    .await?
                    .call(&open, CallOptions { deadline: Some(deadline) })
                    .await?;
                let (mut items, mut replies) = call.split();
                let sending = async {
                    items.send(&Proposals { proposals: Vec::new() }).await?;
                    items.finish().await
                };
                // If the node has refused the call, its reason is in the replies.
                let sent = sending.await;
                replies.next().await?;
                sent
            })
        };
        let mut checks: FuturesUnordered<_> = self.healthy().into_iter().map(check).collect();
        let mut outcome = Err(no_log_node());
        while outcome.as_ref().is_err_and(CallError::is_retryable)
            && let Some(checked) = checks.next().await
        {
            outcome = checked;
        }
        outcome
    }

    /// The newest version: with everything that was acknowledged before if `linearizable`, else as
    /// one log node knows it.
    pub fn tail(
        &self,
        linearizable: bool,
        deadline: Instant,
    ) -> BoxFuture<'_, Result<Version, CallError>> {
        Box::pin(async move {
            let tail = LogTail { linearizable, forwarded: false };
            Ok(self.ask_tail(&tail.into(), deadline).await?.reply)
        })
    }

    /// As [`RemoteLog::tail`], with the reason why another site may have newer data.
    pub fn noticed_tail(
        &self,
        linearizable: bool,
        deadline: Instant,
    ) -> BoxFuture<'_, Result<Tail, CallError>> {
        let tail = LogTail { linearizable, forwarded: false };
        let options = TailOptions { notices: true, ..TailOptions::default() };
        Box::pin(async move { self.ask_tail(&TailRequest { tail, options }, deadline).await })
    }

    /// As a linearizable [`RemoteLog::noticed_tail`], which `[log] local_reads` makes local. It is
    /// then as right as the clocks of the log nodes.
    pub fn tail_for_reads(&self, deadline: Instant) -> BoxFuture<'_, Result<Tail, CallError>> {
        let tail = LogTail { linearizable: true, forwarded: false };
        let options = TailOptions { trusts_clocks: true, notices: true, ..TailOptions::default() };
        Box::pin(async move { self.ask_tail(&TailRequest { tail, options }, deadline).await })
    }

    /// Commits an empty entry, and returns its version. A leader of 0.3.0 only confirms its newest
    /// version.
    pub fn commit_blank(&self, deadline: Instant) -> BoxFuture<'_, Result<Version, CallError>> {
        let tail = LogTail { linearizable: true, forwarded: false };
        let options = TailOptions { appends: true, ..TailOptions::default() };
        Box::pin(
            async move { Ok(self.ask_tail(&TailRequest { tail, options }, deadline).await?.reply) },
        )
    }

    /// Whether a majority confirms a leader now. Each log node names the last leader that it
    /// followed, dead or alive.
    pub async fn has_leader(&self) -> bool {
        let deadline = self.env.now() + LEADER_TIMEOUT;
        matches!(self.env.timeout_at(deadline, self.tail(true, deadline)).await, Ok(Ok(_)))
    }

    /// Truncates the log before an index.
    pub async fn discard(
        &self,
        epoch: Epoch,
        before: LogIndex,
        deadline: Instant,
    ) -> Result<Version, CallError> {
        self.ask_any(&LogDiscard { epoch, before, forwarded: false }, deadline).await
    }

    /// The stamps of committed entries: none for those that have no stamp, or were truncated.
    pub async fn stamps(
        &self,
        epoch: Epoch,
        indexes: Vec<LogIndex>,
        deadline: Instant,
    ) -> Result<Vec<Option<Stamp>>, CallError> {
        Ok(self.ask_any(&LogStamps { epoch, indexes }, deadline).await?.stamps)
    }

    /// Makes one log node end its segment. Returns the index at which the next one begins.
    pub async fn seal(&self, node: &Name, deadline: Instant) -> Result<LogIndex, CallError> {
        self.ask_one(node, &LogSeal, deadline).await
    }

    /// Makes one log node read some of its entries. Returns the index at which to continue.
    pub async fn scan(
        &self,
        node: &Name,
        call: &LogScan,
        deadline: Instant,
    ) -> Result<LogIndex, CallError> {
        self.ask_one(node, call, deadline).await
    }

    /// The state of one log node, in short.
    pub async fn info(&self, node: &Name, deadline: Instant) -> Result<LogInfoReply, CallError> {
        self.ask_one(node, &LogInfo, deadline).await
    }

    /// The state of one log node.
    pub async fn status(
        &self,
        node: &Name,
        deadline: Instant,
    ) -> Result<LogStatusReply, CallError> {
        self.ask_one(node, &LogStatus, deadline).await
    }

    /// The epoch of the log, and where each but the first began.
    pub async fn epochs(&self, deadline: Instant) -> Result<(Epoch, Vec<EpochStart>), CallError> {
        loop {
            // A log node that a recovery has left behind reports a status, but no tail.
            let tail = self.tail(false, deadline).await?;
            for node in self.healthy() {
                let share = deadline.min(self.env.now() + DIAL_TIMEOUT);
                let Ok(Ok(status)) =
                    self.env.timeout_at(share, self.ask(&node, &LogStatus, share)).await
                else {
                    continue;
                };
                let known = status.epochs.last().map_or(Epoch(1), |last| last.epoch);
                if status.info.epoch == Some(tail.epoch) && known == tail.epoch {
                    return Ok((tail.epoch, status.epochs));
                }
            }
            if self.env.now() + BETWEEN_ROUNDS >= deadline {
                let message = format!("no log node can tell yet where epoch {} began", tail.epoch);
                return Err(CallError::later(Code::Unavailable, 500, message));
            }
            self.env.sleep(BETWEEN_ROUNDS).await;
        }
    }

    /// What one log node can contribute to a recovery; with an order, does its part of it.
    pub async fn recover(
        &self,
        node: &Name,
        call: &LogRecover,
        deadline: Instant,
    ) -> Result<LogRecoverReply, CallError> {
        self.ask_one(node, call, deadline).await
    }

    async fn ask_one<C: Call>(
        &self,
        node: &Name,
        call: &C,
        deadline: Instant,
    ) -> Result<C::Reply, CallError> {
        let Some(address) = self.directory.find(node) else {
            return Err(CallError::never(
                Code::Unavailable,
                format!("DNS has no address for log node {node}"),
            ));
        };
        match self.env.timeout_at(deadline, self.ask(&address, call, deadline)).await {
            Ok(answer) => answer,
            Err(_) => Err(not_responding(&address)),
        }
    }

    /// Plans a change of the log's members, leader or drained datacenters, and applies it if
    /// `apply` says so. When that fails, the plan may have been applied all the same.
    pub async fn change(
        &self,
        change: &Change,
        apply: Option<Apply>,
        deadline: Instant,
    ) -> Result<LogChangeReply, CallError> {
        self.ask_any(
            &LogChange { epoch: None, change: change.clone(), apply, forwarded: false },
            deadline,
        )
        .await
    }
}

/// How long a majority may take to confirm a leader: an election takes up to two seconds.
const LEADER_TIMEOUT: Duration = Duration::from_secs(4);

fn no_log_node() -> CallError {
    CallError::later(
        Code::Unavailable,
        500,
        "no log node is known: neither DNS nor topology.toml names one",
    )
}

fn not_responding(node: &NodeAddress) -> CallError {
    CallError::elsewhere(Code::Unavailable, format!("log node {} does not respond", node.node))
        .with_problem(beam_wire::Problem::Silent)
}
