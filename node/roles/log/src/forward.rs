//! Calls that only the leader can answer: any log node accepts them and forwards them to it.

use super::error::LogCallError;
use super::readiness::Readiness;
use crate::consensus::group::{Group, Leader};
use crate::consensus::network::Network;
use crate::consensus::quorum::Quorum;
use beam_wire::error::{CallError, Code, Retry};
use beam_wire::ids::Name;
use beam_wire::message::Call;
use beam_wire::message::log::{LogChange, LogDiscard, LogTail};
use beam_wire::message::request::TailRequest;
use beam_wire::quic::Lane;
use std::future::Future;
use std::time::Duration;
use tokio::time::Instant;

/// The pause between attempts while there is no leader, or the leader is not confirmed yet.
const RETRY_EVERY: Duration = Duration::from_millis(20);
/// A call that cannot succeed fails this long before its deadline, so that the reason still reaches
/// the caller.
const REASON_BEFORE: Duration = Duration::from_millis(100);

/// A call that only the leader can answer.
pub(super) trait ForLeader: Call<Item = ()> {
    /// Whether another log node has forwarded this call already.
    fn is_forwarded(&self) -> bool;
    /// Returns a copy of this call that is marked, so that it is not forwarded again.
    fn forward(&self) -> Self;
}

impl ForLeader for LogTail {
    fn is_forwarded(&self) -> bool {
        self.forwarded
    }

    fn forward(&self) -> Self {
        Self { forwarded: true, ..self.clone() }
    }
}

impl ForLeader for TailRequest {
    fn is_forwarded(&self) -> bool {
        self.tail.is_forwarded()
    }

    fn forward(&self) -> Self {
        Self { tail: self.tail.forward(), ..self.clone() }
    }
}

impl ForLeader for LogDiscard {
    fn is_forwarded(&self) -> bool {
        self.forwarded
    }

    fn forward(&self) -> Self {
        Self { forwarded: true, ..self.clone() }
    }
}

impl ForLeader for LogChange {
    fn is_forwarded(&self) -> bool {
        self.forwarded
    }

    fn forward(&self) -> Self {
        Self { forwarded: true, ..self.clone() }
    }
}

/// The dependencies of calls that only the leader can answer.
#[derive(Clone)]
pub(super) struct Forwarder {
    pub group: Group,
    pub network: Network,
    pub readiness: Readiness,
}

impl Forwarder {
    /// Answers a call with `lead` if this node is the leader, else forwards it, until the deadline.
    /// `lead` returns none if this node turns out not to lead, or cannot prove it yet.
    pub async fn at_leader<C: ForLeader, F>(
        &self,
        call: &C,
        deadline: Option<Instant>,
        lead: impl Fn() -> F + Send + Sync,
    ) -> Result<C::Reply, CallError>
    where
        F: Future<Output = Result<Option<C::Reply>, CallError>> + Send,
    {
        let Group { env, options, .. } = &self.group;
        let latest = env.now() + options.append_timeout;
        // At its deadline a call is dropped without an answer: the reason must be sent before.
        let deadline =
            deadline.map_or(latest, |d| d.checked_sub(REASON_BEFORE).unwrap_or(d).min(latest));
        match env.timeout_at(deadline, self.keep_asking(call, deadline, lead)).await {
            Ok(answer) => answer,
            Err(_) => {
                let quorum = Quorum::now(&self.group, &self.network).await;
                Err(match self.group.leader() {
                    Leader::Other { .. } if quorum.is_lost() => {
                        CallError::elsewhere(Code::NoQuorum, quorum.to_string())
                    }
                    Leader::Other { node, .. } => {
                        let message =
                            format!("{} cannot reach the leader {}", options.node, node.node);
                        CallError::elsewhere(Code::Unavailable, message)
                    }
                    _ => CallError::later(Code::NoQuorum, 500, quorum.to_string()),
                })
            }
        }
    }

    async fn keep_asking<C: ForLeader, F>(
        &self,
        call: &C,
        deadline: Instant,
        lead: impl Fn() -> F + Send + Sync,
    ) -> Result<C::Reply, CallError>
    where
        F: Future<Output = Result<Option<C::Reply>, CallError>> + Send,
    {
        // Without an epoch there is no cluster yet, and the error says why.
        self.readiness.epoch()?;
        loop {
            match self.group.leader() {
                Leader::ThisNode => match lead().await? {
                    Some(answer) => return Ok(answer),
                    None if call.is_forwarded() => return Err(self.not_leader(None)),
                    None => {}
                },
                Leader::Other { node, .. } if call.is_forwarded() => {
                    return Err(self.not_leader(Some(node.node)));
                }
                Leader::Unknown if call.is_forwarded() => return Err(self.not_leader(None)),
                Leader::Other { id, node } => tokio::select! { biased;
                    raft_runs = self.replaced(id) => if !raft_runs {
                        return Err(LogCallError::Stopped { why: "Raft has stopped".into() }.into());
                    },
                    answer = self.ask(&node.node, call, deadline) => match answer {
                        Ok(answer) => return Ok(answer),
                        Err(e) if is_transient(&e) => {
                            tracing::debug!("the leader {node} refused a call: {e}")
                        }
                        Err(e) => return Err(e),
                    },
                },
                Leader::Unknown => {}
            }
            self.group.env.sleep(RETRY_EVERY).await;
        }
    }

    async fn ask<C: ForLeader>(
        &self,
        leader: &Name,
        call: &C,
        deadline: Instant,
    ) -> Result<C::Reply, CallError> {
        self.network.peer(leader, Lane::Calls).await?.ask(&call.forward(), deadline).await
    }

    /// Waits until `leader` is no longer the leader. Returns false if openraft has ended.
    async fn replaced(&self, leader: u64) -> bool {
        let mut changes = self.group.changes();
        while changes.current().current_leader == Some(leader) {
            if changes.changed().await.is_err() {
                return false;
            }
        }
        true
    }

    fn not_leader(&self, leader: Option<Name>) -> CallError {
        LogCallError::NotLeader { me: self.group.options.node.clone(), leader }.into()
    }
}

/// Whether to try again here: the leader, or its successor, may answer in a moment. If the leader
/// asks for a later retry, the caller decides.
fn is_transient(e: &CallError) -> bool {
    e.code == Code::NotLeader || matches!(e.retry, Retry::Elsewhere | Retry::At(_))
}
