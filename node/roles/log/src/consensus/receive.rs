//! The Raft messages of the other log nodes: each is checked before it reaches openraft.

use super::chosen::Flushed;
use super::commits::Commits;
use super::demand;
use super::failover::Failover;
use super::group::Group;
use super::keepalives::UNHEARD;
use super::leader_placement::abstains;
use super::leadership::Leadership;
use super::link_probe::{self, FitnessCheck};
use super::messages::{Form, HeartbeatAnswer, HeartbeatBody, SnapshotBody, Span, VoteBody, encode};
use super::network::Network;
use super::read_index::position;
use super::transfer::Transfers;
use crate::identity::Identity;
use crate::local_reads::member::Member;
use crate::membership::witness;
use crate::storage::read_budget::{entry_bytes, is_data};
use crate::storage::store::LogStore;
use crate::types::{LogTypes, Vote};
use beam_wire::codec;
use beam_wire::error::{CallError, Code};
use beam_wire::message::raft::{
    Envelope, RaftBytes, RaftHeartbeat, RaftPipe, RaftSnapshot, RaftTransfer, RaftVote,
};
use beam_wire::quic::{Handle, ItemReader, PeerInfo};
use futures::stream::FuturesUnordered;
use futures::{StreamExt, stream};
use openraft::async_runtime::WatchReceiver;
use openraft::raft::{AppendEntriesRequest, AppendError, TransferLeaderRequest};
use openraft::storage::Snapshot;
use std::pin::pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

/// The limit of keepalives that openraft has not processed yet. Further ones, as during a long
/// stall of the disk, are ignored.
const KEEPALIVES_MAX: usize = 64;

/// How long a voter abstains beyond the time limit of a link probe that it has failed, so that
/// another voter replaces the stalled leader. That election may wait for promises, and need a
/// second attempt.
const ABSTAIN_FOR: Duration = Duration::from_secs(5);

/// How often a node that has installed a snapshot checks whether its log is flushed.
const POLL_FLUSH_EVERY: Duration = Duration::from_millis(10);

/// The dependencies of the calls that receive Raft messages. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Receive {
    pub group: Group,
    pub store: LogStore,
    pub network: Network,
    pub leadership: Arc<Leadership>,
    pub transfers: Arc<Transfers>,
    pub commits: Arc<Commits>,
    pub failover: Arc<Failover>,
    pub member: Arc<Member>,
    pub identity: Arc<Identity>,
    pub requests: Arc<demand::Requests>,
}

impl Receive {
    /// Checks the receiver and the sender of a message. A node without an epoch adopts the
    /// message's epoch.
    async fn admit(&self, envelope: &Envelope, from: &PeerInfo) -> Result<(), CallError> {
        let membership =
            self.group.raft.server_metrics().borrow_watched().membership_config.clone();
        if let Err(e) = self.network.check(envelope, from, &membership) {
            self.network.log_refused(from, &e);
            return Err(e.into());
        }
        witness::before_accepting(&self.network, &envelope.from).await?;
        if let (Some(epoch), None) = (envelope.epoch, self.store.epoch()) {
            self.store
                .set_epoch(epoch)
                .await
                .map_err(|e| CallError::elsewhere(Code::Storage, e.to_string()))?;
        }
        Ok(())
    }

    pub async fn vote(&self, mut call: Handle<RaftVote>) -> Result<(), CallError> {
        self.admit(&call.request.envelope, &call.peer).await?;
        let answer = match codec::decode(&call.request.body.0)? {
            VoteBody::Vote(candidacy) | VoteBody::Failover(candidacy) => {
                self.group.raft.vote(candidacy.request(self.store.vote())).await
            }
            VoteBody::PreVote(candidacy) => self.group.raft.pre_vote(candidacy.request(None)).await,
        };
        call.reply(&answer.map_err(stopped)?.encode()).await
    }

    pub async fn snapshot(&self, mut call: Handle<RaftSnapshot>) -> Result<(), CallError> {
        self.admit(&call.request.envelope, &call.peer).await?;
        let (SnapshotBody { vote, meta, data }, lineage) = codec::take(&call.request.body.0)?;
        if !lineage.is_empty() {
            self.identity.learn(&self.group, codec::decode(lineage)?).await?;
        }
        let last = meta.last_log_id.map(|id| id.index);
        let answer =
            self.group.raft.install_full_snapshot(vote, Snapshot { meta, snapshot: data }).await;
        let answer = answer.map_err(stopped)?;
        // openraft answers at once if the entries are committed here, even if they are only in
        // memory. But the leader takes the answer to mean that they are flushed.
        self.wait_until_flushed(last).await?;
        call.reply(&answer.encode()).await
    }

    /// Waits until the log is on disk up to an index, or up to its end if it is shorter. Fails if
    /// the disk hangs or is full.
    async fn wait_until_flushed(&self, index: Option<u64>) -> Result<(), CallError> {
        loop {
            let state = self.store.state();
            if state.flushed >= index.min(state.last.map(|id| id.index)) {
                return Ok(());
            }
            if self.store.hangs() || self.store.waits_for_space() {
                return Err(CallError::elsewhere(
                    Code::Storage,
                    "the disk of this log node hangs or is full",
                ));
            }
            self.group.env.sleep(POLL_FLUSH_EVERY).await;
        }
    }

    pub async fn transfer(&self, mut call: Handle<RaftTransfer>) -> Result<(), CallError> {
        self.admit(&call.request.envelope, &call.peer).await?;
        let request = TransferLeaderRequest::<LogTypes>::decode(&call.request.body)?;
        self.transfers.begin(*request.to_node_id());
        self.network.set_failover(false);
        let answer = self.group.clock.scope(self.group.raft.handle_transfer_leader(request)).await;
        call.reply(&answer.map_err(stopped)?.encode()).await
    }

    /// Serves a replication stream, and answers its requests in order.
    pub async fn replicate(&self, call: Handle<RaftPipe>) -> Result<(), CallError> {
        self.admit(&call.request.envelope, &call.peer).await?;
        let (items, mut replies) = call.split();
        let failed = Arc::new(Mutex::new(None));
        let requests = ReplicationStream {
            items,
            store: self.store.clone(),
            leadership: self.leadership.clone(),
            failed: failed.clone(),
        };
        let requests = stream::unfold(requests, |mut requests| async move {
            let next = requests.next().await?;
            Some((next, requests))
        });
        let mut answers = pin!(self.group.raft.stream_append(requests));
        while let Some(answer) = answers.next().await {
            let answer = answer.map_err(stopped)?;
            replies.reply(&answer.encode()).await?;
        }
        let failed = failed.lock().unwrap_or_else(PoisonError::into_inner).take();
        failed.map_or(Ok(()), Err)
    }

    pub async fn heartbeat(&self, mut call: Handle<RaftHeartbeat>) -> Result<(), CallError> {
        self.admit(&call.request.envelope, &call.peer).await?;
        match codec::decode(&call.request.body.0)? {
            HeartbeatBody::Ask(request) => {
                self.leadership.heard_leader(&request.vote);
                // A heartbeat needs no write. So in an idle log, an answer would make this node
                // look healthy, and the leader might hand over to it.
                if self.store.hangs() {
                    return Err(CallError::elsewhere(
                        Code::Storage,
                        "the disk of this log node hangs",
                    ));
                }
                let span = Span::of(&request);
                let answer = self.group.raft.append_entries(request).await.map_err(stopped)?;
                call.reply(&encode(&HeartbeatAnswer::of(answer, span))).await
            }
            HeartbeatBody::Keepalives(vote) => self.keepalives(vote, call).await,
            HeartbeatBody::Flushed => {
                let node = call.request.envelope.from_raft_id;
                while let Some(report) = call.item().await? {
                    let report: Flushed = codec::decode(&report.0)?;
                    self.commits.hear(node, report);
                }
                Ok(())
            }
            HeartbeatBody::Position => match position(&self.group, &self.store, &self.leadership) {
                Some(position) => call.reply(&encode(&position)).await,
                None => {
                    Err(CallError::elsewhere(Code::Unavailable, "this log node has never voted"))
                }
            },
            HeartbeatBody::RetiredLease | HeartbeatBody::RetiredPromise => {
                Err(CallError::never(Code::Invalid, "this message is no longer in use"))
            }
            HeartbeatBody::Renew(renewal) => {
                call.reply(&encode(&self.member.promise(renewal))).await
            }
            HeartbeatBody::Statements(vote) => {
                while let Some(statement) = call.item().await? {
                    self.member.hear(
                        &call.request.envelope.from,
                        vote,
                        codec::decode(&statement.0)?,
                    );
                }
                Ok(())
            }
            HeartbeatBody::Missed(report) => {
                self.failover.hear(call.request.envelope.from_raft_id, report);
                call.reply(&RaftBytes(bytes::Bytes::new())).await
            }
            HeartbeatBody::Stalled => {
                self.leadership.record_stall_report();
                call.reply(&RaftBytes(bytes::Bytes::new())).await
            }
            HeartbeatBody::Demand => {
                call.reply(&encode(
                    &Box::pin(self.requests.report(&self.group, &self.network)).await,
                ))
                .await
            }
            HeartbeatBody::Probe => Box::pin(link_probe::serve(call)).await,
            HeartbeatBody::CheckFitness(check) => {
                let is_fit =
                    Box::pin(self.check_fitness(check, call.request.envelope.from_raft_id)).await;
                call.reply(&encode(&is_fit)).await
            }
        }
    }

    /// Answers a leader that asks whether this voter is fit to lead. `leader` is its Raft id.
    async fn check_fitness(&self, check: FitnessCheck, leader: u64) -> bool {
        let Receive { group, store, network, leadership, .. } = self;
        let probe = async |bytes, except| {
            link_probe::reaches_majority(group, network, bytes, except).await.is_ok()
        };
        match check {
            FitnessCheck::ReplaceStalledLeader { bytes } => {
                leadership.fitness().abstain_until = None;
                if abstains(group, store, leadership) || store.is_full() {
                    return false;
                }
                leadership.fitness().abstain_until =
                    Some(group.env.now() + link_probe::time_limit(group) + ABSTAIN_FOR);
                let has_passed = probe(bytes, Some(leader)).await;
                if has_passed {
                    leadership.fitness().abstain_until = None;
                }
                has_passed
            }
            FitnessCheck::BeforeTransfer => {
                let is_fit =
                    leadership.fitness().may_take_over(group.env.now(), group.options.stable_for);
                is_fit && probe(link_probe::BYTES_MIN, None).await
            }
        }
    }

    /// Passes each keepalive to openraft.
    async fn keepalives(
        &self,
        vote: Vote,
        mut call: Handle<RaftHeartbeat>,
    ) -> Result<(), CallError> {
        let mut unprocessed = FuturesUnordered::new();
        loop {
            tokio::select! { biased;
                Some(answer) = unprocessed.next() => match answer {
                    Ok(Err(AppendError::HigherVote(higher))) => {
                        return Err(CallError::never(
                            Code::NotLeader,
                            format!("{vote} was replaced by {higher}"),
                        ));
                    }
                    Ok(_) => {}
                    Err(e) => return Err(stopped(e)),
                },
                item = call.item() => {
                    let Some(RaftBytes(content)) = item? else { return Ok(()) };
                    self.leadership.heard_keepalive(&vote, content != UNHEARD);
                    self.failover.report_if_unheard(vote);
                    if unprocessed.len() < KEEPALIVES_MAX {
                        unprocessed.push(self.group.raft.append_entries(keepalive(vote)));
                    }
                }
            }
        }
    }
}

/// An empty append request, which extends the leader's lease. It matches every log and announces no
/// commit, so it changes nothing else. openraft refuses it if the leader was replaced.
fn keepalive(vote: Vote) -> AppendEntriesRequest<LogTypes> {
    AppendEntriesRequest { vote, prev_log_id: None, entries: Vec::new(), leader_commit: None }
}

fn stopped(e: impl std::fmt::Display) -> CallError {
    CallError::elsewhere(Code::Unavailable, format!("this log node has stopped: {e}"))
}

/// The requests of a replication stream, until it ends or fails.
struct ReplicationStream {
    items: ItemReader<RaftPipe>,
    store: LogStore,
    leadership: Arc<Leadership>,
    failed: Arc<Mutex<Option<CallError>>>,
}

impl ReplicationStream {
    async fn next(&mut self) -> Option<AppendEntriesRequest<LogTypes>> {
        let item = match self.items.item().await {
            Ok(item) => item?,
            Err(e) => return self.fail(e),
        };
        match AppendEntriesRequest::<LogTypes>::decode(&item) {
            Ok(request) => {
                self.leadership.heard_leader(&request.vote);
                // Wait for room here. If openraft waited for the disk, it could neither vote nor
                // truncate meanwhile.
                let data_bytes =
                    request.entries.iter().filter(|entry| is_data(entry)).map(entry_bytes).sum();
                self.store.wait_for_room(data_bytes).await;
                Some(request)
            }
            Err(e) => self.fail(e.into()),
        }
    }

    fn fail<T>(&self, e: CallError) -> Option<T> {
        *self.failed.lock().unwrap_or_else(PoisonError::into_inner) = Some(e);
        None
    }
}
