//! The newest index of the log: as this node knows it, or including everything that was
//! acknowledged before the call.
//!
//! For the second, linearizable kind, this node asks all voters at once ([`read_index`]), which
//! takes one round trip to the leader. If they don't agree, as during an election, the leader
//! itself is asked to confirm that it leads. With [local reads](crate::local_reads), a caller that
//! trusts the clocks mostly needs neither step.

use super::error::stopped;
use super::forward::Forwarder;
use crate::consensus::commits::Commits;
use crate::consensus::leadership::Leadership;
use crate::consensus::messages::HeartbeatBody;
use crate::consensus::read_index::{Position, position, read_index};
use crate::local_reads::LocalReads;
use beam_wire::codec;
use beam_wire::error::CallError;
use beam_wire::ids::{LogIndex, Name, Version};
use beam_wire::message::log::LogTail;
use beam_wire::message::raft::{RaftBytes, RaftHeartbeat};
use beam_wire::message::request::TailRequest;
use beam_wire::probe::{self, Branch, Bug, is_planted};
use futures::stream::{FuturesUnordered, StreamExt};
use openraft::errors::RaftError;
use openraft::raft::linearizable_read::LinearizerOption;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// How long one confirmation of the leader may take before it is requested again.
const CONFIRM_WITHIN: Duration = Duration::from_secs(1);

/// What a linearizable answer may rest on.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Proof {
    Quorum,
    /// A quorum, or the leader's statements for [local reads](crate::local_reads), which rely on
    /// clocks.
    Clocks,
}

/// Answers calls for the newest index of the log.
pub(super) struct Tail {
    pub forwarder: Forwarder,
    pub leadership: Arc<Leadership>,
    pub commits: Arc<Commits>,
    pub local_reads: LocalReads,
}

impl Tail {
    pub async fn get(
        &self,
        call: &LogTail,
        proof: Proof,
        deadline: Option<Instant>,
    ) -> Result<Version, CallError> {
        let Forwarder { group, readiness, .. } = &self.forwarder;
        if !call.linearizable {
            return readiness.version(self.commits.newest().unwrap_or(0));
        }
        // Asking the voters and then the leader shares one deadline. The voters get half of the
        // time at most, so that the second attempt has time to say why it fails.
        let began = group.env.now();
        let latest = began + group.options.append_timeout;
        let deadline = deadline.map_or(latest, |deadline| deadline.min(latest));
        let within = (deadline.saturating_duration_since(began) / 2).min(CONFIRM_WITHIN);
        if !call.forwarded
            && let Ok(Some(index)) =
                group.env.timeout(within, self.newest_of_any_leader(proof)).await
        {
            return readiness.version(index);
        }
        let deadline = Some(deadline);
        Box::pin(self.forwarder.at_leader(call, deadline, || self.confirmed())).await
    }

    /// Has the leader commit an empty entry, and returns its version.
    pub async fn commit_blank(
        &self,
        call: &TailRequest,
        deadline: Option<Instant>,
    ) -> Result<Version, CallError> {
        let Forwarder { group, readiness, .. } = &self.forwarder;
        let commit = || async {
            if self.leadership.has_stepped_down() {
                return Ok(None);
            }
            readiness.epoch()?;
            match group.raft.write_blank().await {
                Ok(written) if self.commits.reach(written.log_id.index).await => {
                    readiness.version(written.log_id.index).map(Some)
                }
                Err(RaftError::Fatal(e)) => Err(stopped(e).into()),
                Ok(_) | Err(RaftError::APIError(_)) => Ok(None),
            }
        };
        Box::pin(self.forwarder.at_leader(call, deadline, commit)).await
    }

    /// Returns the first result of [`Tail::newest`], which is started again whenever the leader
    /// changes. The earlier attempts may wait for a leader that is lost.
    async fn newest_of_any_leader(&self, proof: Proof) -> Option<u64> {
        let mut changes = self.forwarder.group.changes();
        let mut attempts = FuturesUnordered::new();
        loop {
            changes.current();
            attempts.push(self.newest(proof));
            tokio::select! { biased;
                index = attempts.next() => return index.flatten(),
                changed = changes.changed() => changed.ok()?,
            }
        }
    }

    /// The newest index, by the leader's statements or by the voters. None if neither is possible.
    async fn newest(&self, proof: Proof) -> Option<u64> {
        if proof == Proof::Quorum {
            return Box::pin(self.agreed()).await;
        }
        let began = self.forwarder.group.env.steady_time();
        if let Some(index) = self.local_reads.index(began) {
            return self.released(index).await;
        }

        // The next statements may come sooner than the answers of the voters.
        let stated =
            async { self.released(self.local_reads.member.wait_for_read_index(began).await).await };
        tokio::select! { biased;
            index = stated => index,
            index = Box::pin(self.agreed()) => index,
        }
    }

    /// Waits until the index of a local read is released, and returns it. Without the wait, a later
    /// read on another node might get an older index.
    async fn released(&self, index: u64) -> Option<u64> {
        probe::reached(Branch::ReadLocally);
        if !is_planted(Bug::ReadBeforeRelease) && !self.commits.reach(index).await {
            return None;
        }
        probe::released(self.forwarder.readiness.store.epoch()?, LogIndex(index));
        Some(index)
    }

    /// The newest index, according to the votes and last entries that the voters report. None if
    /// they don't agree.
    async fn agreed(&self) -> Option<u64> {
        let Forwarder { group, readiness, .. } = &self.forwarder;
        readiness.epoch().ok()?;
        let mut positions = BTreeMap::<u64, Position>::new();
        let ask = |(id, node): (u64, _)| async move { (id, self.position_of(id, &node).await) };
        let voters = group.other_voters().into_iter().map(|(id, node)| (id, node.node));
        let mut answers: FuturesUnordered<_> = voters.map(ask).collect();
        loop {
            // This node may have been elected meanwhile. A leader keeps its first position, or it
            // would wait for newer entries.
            let own = position(group, &readiness.store, &self.leadership)?;
            if positions
                .get(&group.id())
                .is_none_or(|first| first.leads.is_none() || first.vote != own.vote)
            {
                positions.insert(group.id(), own);
            }
            if let Some(index) = read_index(&positions) {
                return self.commits.reach(index).await.then_some(index);
            }
            match answers.next().await? {
                (id, Ok(position)) => drop(positions.insert(id, position)),
                (id, Err(e)) => tracing::debug!("log node {id:x} didn't say where it stands: {e}"),
            }
        }
    }

    async fn position_of(&self, id: u64, node: &Name) -> Result<Position, CallError> {
        let network = &self.forwarder.network;
        let body = RaftBytes(codec::encode(&HeartbeatBody::Position).into());
        let call = RaftHeartbeat { envelope: network.envelope(node, id), body };
        Ok(codec::decode(&network.ask(node, &call, CONFIRM_WITHIN).await?.0)?)
    }

    /// The newest index, once a majority confirms that this node leads.
    async fn confirmed(&self) -> Result<Option<Version>, CallError> {
        // A leader that has stepped down must stay silent, or the others elect no new one.
        if self.leadership.has_stepped_down() {
            return Ok(None);
        }
        let Forwarder { group, network, readiness } = &self.forwarder;
        // Followers may have acknowledged entries that this node doesn't know to be committed yet.
        let last = readiness.store.state().last.map_or(0, |id| id.index);
        // Only answers to requests sent after this call prove that the node still leads.
        network.require_new_answers();
        let mut changes = group.changes();
        let confirm =
            LinearizerOption::new(Some(Duration::ZERO), true).with_wait_timeout(CONFIRM_WITHIN);
        match group.raft.get_read_linearizer(confirm).await {
            Ok(read) => {
                probe::reached(Branch::ReadConfirmedByLeader);
                let index = read.read_log_id().index().max(last);
                // Another attempt would wait for a later entry. On a link that bulk data keeps
                // full, none would ever end.
                tokio::select! { biased;
                    true = self.commits.reach(index) => readiness.version(index).map(Some),
                    _ = changes.changed() => Ok(None),
                }
            }
            Err(RaftError::Fatal(e)) => Err(stopped(e).into()),
            Err(RaftError::APIError(e)) => {
                tracing::debug!("leadership not confirmed: {e}");
                Ok(None)
            }
        }
    }
}
