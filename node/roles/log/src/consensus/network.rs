//! openraft's network: the messages to the other log nodes.
//!
//! A message goes to a node *name*: [`Peers`] refuses a peer whose certificate names another node,
//! and the receiver compares the [`Envelope`] with itself and with the sender's certificate
//! ([`super::envelope`]). So wrong DNS records cost availability at most: the acknowledgement of
//! one node never counts as another's.
//!
//! Replication is pipelined: one ordered stream carries requests as openraft makes them, and the
//! answers arrive in the same order. This module answers for a peer only from what the peer has
//! reported: where its log ended when it voted ([`search`]), and that it followed this leader a
//! moment ago ([`Client::take_confirmation`]).

use super::confirmations::Confirmations;
use super::envelope::{Misdirected, Receiver, check};
use super::messages::{
    Candidacy, Form, HeartbeatAnswer, HeartbeatBody, READS_HINTS, SnapshotBody, Span, VoteBody,
    encode,
};
use super::raft_clock;
use super::search;
use crate::local_reads::hold::Hold;
use crate::membership::witness;
use crate::membership::witness::Witness;
use crate::storage::store::LogStore;
use crate::types::{
    LogId, LogNode, LogTypes, Snapshot, SnapshotData, StoredMembership, Vote, Watch,
};
use beam_wire::codec;
use beam_wire::env::{Env, Task};
use beam_wire::error::{CallError, Code};
use beam_wire::identity::Role;
use beam_wire::ids::Name;
use beam_wire::message::Call;
use beam_wire::message::log::Lineage;
use beam_wire::message::raft::{
    Envelope, RaftBytes, RaftHeartbeat, RaftPipe, RaftSnapshot, RaftTransfer, RaftVote,
};
use beam_wire::quic::directory::Directory;
use beam_wire::quic::{CallOptions, Lane, Peer, PeerInfo, Peers, Target};
use futures::{Stream, StreamExt, stream};
use openraft::OptionalSend;
use openraft::async_runtime::WatchReceiver;
use openraft::base::{BoxFuture, BoxStream};
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{Backoff, RPCOption, RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use std::collections::BTreeMap;
use std::future::Future;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::oneshot;

/// Pauses between attempts to reach a peer that does not respond.
const BACKOFF: [Duration; 3] =
    [Duration::from_millis(50), Duration::from_millis(100), Duration::from_millis(200)];

/// A member may take this many heartbeat intervals to answer a heartbeat, which is about a lease.
/// openraft itself waits for only one interval.
const ANSWER_WITHIN_HEARTBEATS: u32 = 3;

/// How often a new leader checks whether the vote of a far voter has arrived.
const POLL_VOTE_EVERY: Duration = Duration::from_millis(5);

/// The lane of votes and heartbeats, which must not queue behind the entries for a slow follower.
pub const QUICK: Lane = Lane::Calls;

/// Connections to the other log nodes. Cheap to clone.
#[derive(Clone)]
pub struct Network {
    shared: Arc<Shared>,
}

struct Shared {
    env: Env,
    cluster: Name,
    me: Name,
    peers: Peers,
    directory: Directory,
    store: LogStore,
    lineage: Watch<Option<Lineage>>,
    witness: Witness,
    hold: Arc<Hold>,
    /// The reason for which each sender was last refused, so that a repeated refusal is logged only
    /// once.
    refused: Mutex<BTreeMap<Name, Misdirected>>,
    /// Whether this node's next candidacy by transfer replaces a silent leader
    /// ([`super::failover`]). If false, the leader is handing over.
    is_failover: AtomicBool,
    /// Whether this leader sends no entries and no heartbeats, so that the others replace it.
    is_muted: AtomicBool,
    /// The vote requests that have no answer yet, by the voter's Raft id.
    pending_votes: Mutex<BTreeMap<u64, Vote>>,
    /// The newest vote that each voter has granted to this node, by Raft id.
    granted_votes: Mutex<BTreeMap<u64, GrantedVote>>,
    /// Recent answers that confirm this node as leader, and that openraft has not counted yet.
    confirmations: Mutex<Confirmations>,
}

/// A vote that a voter has granted to this node.
#[derive(Clone, Copy)]
struct GrantedVote {
    vote: Vote,
    /// The last entry of the voter's log when it voted.
    last: Option<LogId>,
    /// [`Confirmations::read_count`] at the time when the voter was asked.
    read_count: u64,
    /// Whether replication may have changed the voter's log since the vote.
    is_outdated: bool,
}

impl Network {
    pub fn new(
        env: Env,
        cluster: Name,
        me: Name,
        peers: Peers,
        directory: Directory,
        store: LogStore,
        lineage: Watch<Option<Lineage>>,
    ) -> Self {
        let witness = Witness::new(env.clone(), store.clone());
        let shared = Shared {
            hold: Arc::new(Hold::new(&env)),
            env,
            cluster,
            me,
            peers,
            directory,
            store,
            lineage,
            witness,
            refused: Mutex::default(),
            is_failover: AtomicBool::new(false),
            is_muted: AtomicBool::new(false),
            pending_votes: Mutex::default(),
            granted_votes: Mutex::default(),
            confirmations: Mutex::default(),
        };
        Self { shared: Arc::new(shared) }
    }

    /// The check that bars this node from all Raft messages if its disk has gone back in time.
    pub(crate) fn witness(&self) -> &Witness {
        &self.shared.witness
    }

    /// The entries that this leader must not report as committed yet, for local reads.
    pub(crate) fn hold(&self) -> &Arc<Hold> {
        &self.shared.hold
    }

    /// Lowers the commit index of a request, so that it covers no entry that is still held.
    fn without_held_commits(
        &self,
        mut request: AppendEntriesRequest<LogTypes>,
    ) -> AppendEntriesRequest<LogTypes> {
        if let Some(limit) = self.shared.hold.limit() {
            request.leader_commit = request.leader_commit.min(Some(limit));
        }
        request
    }

    /// Whether DNS, or else the topology, names a node.
    pub fn has_address(&self, node: &Name) -> bool {
        self.shared.directory.find(node).is_some()
    }

    /// A connection to a log node by name.
    pub async fn peer(&self, node: &Name, lane: Lane) -> Result<Peer, CallError> {
        let directory = &self.shared.directory;
        let Some(address) = directory.find(node).or_else(|| directory.former_log_node(node)) else {
            return Err(CallError::elsewhere(
                Code::Unavailable,
                format!("DNS has no address of the log node {node}"),
            ));
        };
        let target = Target { role: Some(Role::Log), ..address.target() };
        self.shared.peers.peer(&target, lane).await
    }

    /// A connection to a view node by name; none if it cannot be reached.
    pub async fn view_peer(&self, node: &Name) -> Option<Peer> {
        let target =
            Target { role: Some(Role::View), ..self.shared.directory.find(node)?.target() };
        self.shared.peers.peer(&target, Lane::Calls).await.ok()
    }

    /// Calls another log node. `within` limits the connection and the answer together.
    pub async fn ask<C: Call>(
        &self,
        node: &Name,
        call: &C,
        within: Duration,
    ) -> Result<C::Reply, CallError> {
        let env = &self.shared.env;
        let deadline = env.now() + within;
        let asking = async { self.peer(node, QUICK).await?.ask(call, deadline).await };
        let timed_out = |_| {
            Err(CallError::elsewhere(
                Code::Deadline,
                format!("{node}: no answer within {within:?}"),
            ))
        };
        env.timeout_at(deadline, asking).await.unwrap_or_else(timed_out)
    }

    /// The envelope for a message from this node to the node `to`.
    pub fn envelope(&self, to: &Name, to_raft_id: u64) -> Envelope {
        Envelope {
            cluster: self.shared.cluster.clone(),
            epoch: self.shared.store.epoch(),
            from: self.shared.me.clone(),
            from_raft_id: self.shared.store.raft_id(),
            to: to.clone(),
            to_raft_id,
        }
    }

    /// Refuses a message that is not for this node, or whose sender does not match its certificate.
    /// A node without an epoch accepts messages of any epoch.
    pub fn check(
        &self,
        envelope: &Envelope,
        from: &PeerInfo,
        membership: &StoredMembership,
    ) -> Result<(), Misdirected> {
        let me = &self.shared;
        check(
            envelope,
            &from.identity,
            &Receiver {
                cluster: &me.cluster,
                node: &me.me,
                raft_id: me.store.raft_id(),
                epoch: me.store.epoch(),
                membership,
            },
        )
    }

    /// Sets the reason for this node's next candidacy by transfer: true if the leader is silent,
    /// and false if the leader hands over.
    pub fn set_failover(&self, is_failover: bool) {
        self.shared.is_failover.store(is_failover, Ordering::SeqCst);
    }

    /// While this node is muted, openraft opens no stream to a member.
    pub fn set_muted(&self, is_muted: bool) {
        self.shared.is_muted.store(is_muted, Ordering::SeqCst);
    }

    fn pending_votes(&self) -> MutexGuard<'_, BTreeMap<u64, Vote>> {
        self.shared.pending_votes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn record_vote(&self, voter: u64, granted: GrantedVote) {
        self.granted_votes().insert(voter, granted);
        self.confirmations().add(voter, granted.vote, granted.read_count);
    }

    /// Discards all confirmations of this leader. A linearizable read calls this first, because
    /// only answers to later requests prove that this node still leads.
    pub fn require_new_answers(&self) {
        self.confirmations().require_new_answers();
    }

    fn confirmations(&self) -> MutexGuard<'_, Confirmations> {
        self.shared.confirmations.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The last entry that a voter had when it elected the leader of `vote`. The outer `None` means
    /// that no such vote is known, and the inner one that the voter's log was empty.
    pub fn log_ended(&self, voter: u64, vote: &Vote) -> Option<Option<LogId>> {
        self.granted_votes()
            .get(&voter)
            .filter(|granted| granted.vote.leader_id == vote.leader_id)
            .map(|granted| granted.last)
    }

    fn granted_votes(&self) -> MutexGuard<'_, BTreeMap<u64, GrantedVote>> {
        self.shared.granted_votes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Logs why a message was refused; only once while its sender retries.
    pub fn log_refused(&self, from: &PeerInfo, why: &Misdirected) {
        let mut refused = self.shared.refused.lock().unwrap_or_else(PoisonError::into_inner);
        let before = refused.insert(from.identity.name().clone(), why.clone());
        if before.as_ref() != Some(why) {
            tracing::warn!(
                "refused a Raft message from {} at {}: {why}",
                from.identity.name(),
                from.remote
            );
        }
    }
}

impl RaftNetworkFactory<LogTypes> for Network {
    type Network = Client;

    async fn new_client(&mut self, target: u64, node: &LogNode) -> Client {
        Client::new(self.clone(), target, node.node.clone())
    }

    async fn new_heartbeat_client(&mut self, target: u64, node: &LogNode) -> Client {
        Client { is_for_heartbeats: true, ..self.new_client(target, node).await }
    }
}

/// openraft's connection to one member.
pub struct Client {
    network: Network,
    raft_id: u64,
    node: Name,
    is_for_heartbeats: bool,
}

type Appended = Result<AppendResult<LogTypes>, RPCError<LogTypes>>;

impl Client {
    fn new(network: Network, raft_id: u64, node: Name) -> Self {
        Self { network, raft_id, node, is_for_heartbeats: false }
    }

    /// Another connection to the same member.
    fn copy(&self) -> Self {
        Self::new(self.network.clone(), self.raft_id, self.node.clone())
    }

    fn envelope(&self) -> Envelope {
        self.network.envelope(&self.node, self.raft_id)
    }

    /// Sends one request to the member. `within` limits the connection and the answer together.
    async fn ask<C: Call<Reply = RaftBytes>>(
        &self,
        within: Duration,
        call: impl FnOnce(Envelope) -> C,
    ) -> Result<RaftBytes, CallError> {
        let env = &self.network.shared.env;
        let deadline = env.now() + within;
        let timed_out = |_| {
            CallError::elsewhere(
                Code::Deadline,
                format!("{}: no answer within {within:?}", self.node),
            )
        };
        let peer = env
            .timeout_at(deadline, self.network.peer(&self.node, QUICK))
            .await
            .map_err(timed_out)??;
        env.timeout_at(deadline, peer.ask(&call(self.envelope()), deadline))
            .await
            .map_err(timed_out)?
    }

    /// Sends one append request as a call of its own, outside of the replication stream.
    async fn ask_append(
        &self,
        request: AppendEntriesRequest<LogTypes>,
        within: Duration,
    ) -> Result<AppendResult<LogTypes>, CallError> {
        let request = self.network.without_held_commits(request);
        let span = Span::of(&request);
        let body = encode(&HeartbeatBody::Ask(request));
        let answer = self.ask(within, |envelope| RaftHeartbeat { envelope, body }).await?;
        Ok(codec::decode::<HeartbeatAnswer>(&answer.0)?.result(span)?)
    }

    /// Takes this member's confirmation, and returns whether it is for the leader that sends this
    /// heartbeat. If so, the heartbeat is answered locally. A confirmation is one of two things:
    ///
    /// - A granted vote. openraft accepts proposals only once a majority has confirmed the leader.
    ///   A majority has just voted for it, so this saves a round trip.
    /// - An answer to an earlier heartbeat that came after openraft's timeout. On a busy machine
    ///   all answers may come that late, and the leader would refuse proposals and step down.
    ///
    /// A confirmation is a round trip old, so it must prove nothing to later reads. A linearizable
    /// read therefore discards all confirmations first ([`Network::require_new_answers`]), and
    /// openraft counts only answers to later requests for that read.
    fn take_confirmation(&self, request: &AppendEntriesRequest<LogTypes>) -> bool {
        let given = self.network.confirmations().votes.remove(&self.raft_id);
        given.is_some_and(|given| given.leader_id == request.vote.leader_id)
    }

    async fn ask_heartbeat(
        &self,
        request: AppendEntriesRequest<LogTypes>,
        within: Duration,
    ) -> Appended {
        let is_confirmed = self.take_confirmation(&request);
        let vote = request.vote;
        let prev = request.prev_log_id;
        let client = self.copy();
        let env = self.network.shared.env.clone();
        let read_count = self.network.confirmations().read_count;
        let deadline = env.now() + within;
        let (done, answered) = oneshot::channel();
        let asking = async move {
            let answer = client.ask_append(request, within * ANSWER_WITHIN_HEARTBEATS).await;
            if matches!(answer, Ok(Ok(_))) && env.now() >= deadline {
                client.network.confirmations().add(client.raft_id, vote, read_count);
            }
            // The caller may have returned already: it does not wait for a slow answer, because
            // openraft sends no further heartbeat meanwhile.
            let _ = done.send(answer);
        };
        self.network.shared.env.tasks().serve("log.ask_heartbeat", asking).detach();
        if is_confirmed {
            return Ok(Ok(prev));
        }
        let answer = self.network.shared.env.timeout_at(deadline, answered).await;
        let timed_out = |_| {
            unreachable(CallError::elsewhere(
                Code::Deadline,
                format!("no answer within {within:?}"),
            ))
        };
        answer.map_err(timed_out)?.map_err(stopped)?.map_err(unreachable)
    }

    async fn ask_vote(
        &self,
        body: VoteBody,
        within: Duration,
    ) -> Result<VoteResponse<LogTypes>, RPCError<LogTypes>> {
        witness::before_asking(&self.network, &self.node).await.map_err(unreachable)?;
        let body = encode(&body);
        read(self.ask(within, |envelope| RaftVote { envelope, body }).await).map_err(unreachable)
    }
}

/// For how long openraft waits for a call, in real time.
fn time_limit(option: &RPCOption) -> Duration {
    raft_clock::real_duration(option.hard_ttl())
}

fn read<M: Form>(answer: Result<RaftBytes, CallError>) -> Result<M, CallError> {
    Ok(M::decode(&answer?)?)
}

fn stopped(_: oneshot::error::RecvError) -> RPCError<LogTypes> {
    unreachable(CallError::elsewhere(Code::Unavailable, "the node is shutting down"))
}

fn unreachable(e: CallError) -> RPCError<LogTypes> {
    RPCError::Unreachable(Unreachable::new(&e))
}

impl RaftNetworkV2<LogTypes> for Client {
    type SnapshotData = SnapshotData;

    fn stream_append<'s, S>(
        &'s mut self,
        mut input: S,
        option: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, Appended>, RPCError<LogTypes>>>
    where
        S: Stream<Item = AppendEntriesRequest<LogTypes>> + OptionalSend + Unpin + 'static,
    {
        Box::pin(async move {
            // openraft backs off inside `input`: failing before a request is read from it would
            // cause a busy loop.
            let Some(first) = input.next().await else { return Ok(stream::empty().boxed()) };
            if self.network.shared.is_muted.load(Ordering::SeqCst) {
                return Err(unreachable(CallError::elsewhere(
                    Code::Unavailable,
                    "this leader has stepped down",
                )));
            }
            if self.is_for_heartbeats {
                let answer = self.ask_heartbeat(first, time_limit(&option)).await?;
                return Ok(stream::iter([Ok(answer)]).boxed());
            }
            if let Some(answer) =
                self.search(&first).await.map_err(|e| RPCError::Network(NetworkError::new(&e)))?
            {
                return Ok(stream::iter([Ok(answer)]).boxed());
            }
            let answers = self.pipe(first, input).await.map_err(unreachable)?;
            Ok(answers.boxed())
        })
    }

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<LogTypes>,
        option: RPCOption,
    ) -> Appended {
        self.ask_append(request, time_limit(&option)).await.map_err(unreachable)
    }

    /// Asks for a vote in a task of its own, which records the answer even if a majority has
    /// already elected this node. [`Client::search`] needs that answer.
    async fn vote(
        &mut self,
        request: VoteRequest<LogTypes>,
        option: RPCOption,
    ) -> Result<VoteResponse<LogTypes>, RPCError<LogTypes>> {
        let network = self.network.clone();
        let raft_id = self.raft_id;
        let vote = request.vote;
        network.pending_votes().insert(raft_id, vote);
        let candidacy = Candidacy::of(&request);
        let is_failover =
            candidacy.is_transfer && network.shared.is_failover.load(Ordering::SeqCst);
        let body =
            if is_failover { VoteBody::Failover(candidacy) } else { VoteBody::Vote(candidacy) };
        let client = self.copy();
        let within = time_limit(&option);
        let read_count = network.confirmations().read_count;
        let (done, answered) = oneshot::channel();
        let asking = async move {
            let answer = client.ask_vote(body, within).await;
            if let Ok(answer) = &answer
                && answer.vote_granted
                && answer.vote == vote
            {
                network.record_vote(
                    raft_id,
                    GrantedVote { vote, last: answer.last_log_id, read_count, is_outdated: false },
                );
            }
            if network.pending_votes().get(&raft_id) == Some(&vote) {
                network.pending_votes().remove(&raft_id);
            }
            // openraft may have dropped the call.
            let _ = done.send(answer);
        };
        self.network.shared.env.tasks().serve("log.vote", asking).detach();
        answered.await.map_err(stopped)?
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<LogTypes>,
        option: RPCOption,
    ) -> Result<VoteResponse<LogTypes>, RPCError<LogTypes>> {
        self.ask_vote(VoteBody::PreVote(Candidacy::of(&request)), time_limit(&option)).await
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<LogTypes>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<LogTypes>, RPCError<LogTypes>> {
        let body = request.encode();
        read(self.ask(time_limit(&option), |envelope| RaftTransfer { envelope, body }).await)
            .map_err(unreachable)
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<LogTypes>, StreamingError<LogTypes>> {
        let body = SnapshotBody { vote, meta: snapshot.meta, data: snapshot.snapshot };
        let lineage = *self.network.shared.lineage.borrow_watched();
        let body = match lineage {
            Some(lineage) => encode(&(&body, lineage)),
            None => encode(&body),
        };
        let sending = self.ask(time_limit(&option), |envelope| RaftSnapshot { envelope, body });
        tokio::select! { biased;
            closed = cancel => Err(StreamingError::Closed(closed)),
            answer = sending => {
                read(answer).map_err(|e| StreamingError::Network(NetworkError::new(&e)))
            }
        }
    }

    fn backoff(&self) -> Option<Backoff> {
        let last = BACKOFF[BACKOFF.len() - 1];
        Some(Backoff::new(BACKOFF.into_iter().chain(std::iter::repeat(last))))
    }
}

impl Client {
    /// Answers openraft's probe for the end of this voter's log locally, if the voter's vote has
    /// revealed that end ([`search`]). Returns `None` if the request must be sent.
    async fn search(
        &self,
        request: &AppendEntriesRequest<LogTypes>,
    ) -> io::Result<Option<AppendResult<LogTypes>>> {
        // A majority may have elected this node before this voter has answered.
        while self
            .network
            .pending_votes()
            .get(&self.raft_id)
            .is_some_and(|pending| pending.leader_id == request.vote.leader_id)
        {
            self.network.shared.env.sleep(POLL_VOTE_EVERY).await;
        }
        let granted = self.network.granted_votes().get(&self.raft_id).copied();
        let granted = granted.filter(|granted| {
            granted.vote.leader_id == request.vote.leader_id && !granted.is_outdated
        });
        let Some(GrantedVote { vote, last, read_count, .. }) = granted else { return Ok(None) };
        let answer = match last {
            Some(last) if read_count == self.network.confirmations().read_count => {
                search::answer(last, request, &self.network.shared.store)
            }
            _ => None,
        };

        // Only a conflict is followed by another probe.
        if let Some(granted) = self
            .network
            .granted_votes()
            .get_mut(&self.raft_id)
            .filter(|granted| granted.vote == vote)
        {
            granted.is_outdated |= !matches!(answer, Some(Err(_)));
        }
        Ok(answer)
    }

    /// Sends requests as they come, and returns the answers in the same order.
    async fn pipe<S>(
        &self,
        first: AppendEntriesRequest<LogTypes>,
        mut input: S,
    ) -> Result<impl Stream<Item = Appended> + Send + use<S>, CallError>
    where
        S: Stream<Item = AppendEntriesRequest<LogTypes>> + OptionalSend + Unpin + 'static,
    {
        let peer = self.network.peer(&self.node, Lane::Raft).await?;
        let open = RaftPipe { envelope: self.envelope(), body: RaftBytes(READS_HINTS.into()) };
        let (mut items, replies) = peer.call(&open, CallOptions::default()).await?.split();
        let node = self.node.clone();
        let network = self.network.clone();
        let writing = async move {
            let sent: Result<(), CallError> = async {
                items.send(&network.without_held_commits(first).encode()).await?;
                while let Some(request) = input.next().await {
                    items.send(&network.without_held_commits(request).encode()).await?;
                }
                items.finish().await
            }
            .await;
            // The reader of the answers fails too, and openraft retries.
            if let Err(e) = sent {
                tracing::debug!("replication to {node} failed: {e}");
            }
        };
        // `input` records when each request is sent, so the task needs openraft's clock. Times from
        // another clock would make openraft ignore the answers to later heartbeats.
        let writer =
            self.network.shared.env.tasks().serve("log.replicate", raft_clock::inherit(writing));
        Ok(stream::unfold(Some((replies, writer)), |open| async move {
            let (mut replies, writer): (_, Task) = open?;
            match replies.next().await {
                Ok(None) => None,
                Ok(Some(bytes)) => match Form::decode(&bytes) {
                    Ok(answer) => Some((Ok(answer), Some((replies, writer)))),
                    Err(e) => Some((Err(unreachable(e.into())), None)),
                },
                Err(e) => Some((Err(unreachable(e)), None)),
            }
        }))
    }
}
