//! Forwards queued proposals to the leader, over one stream for as long as it leads.

use super::Appends;
use super::queue::Queued;
use crate::consensus::group::Leader;
use crate::consensus::stall;
use beam_remote::log::pipeline::{Class, Pipeline};
use beam_wire::error::CallError;
use beam_wire::ids::Name;
use beam_wire::message::log::{BODY_BYTES_MAX, LogAppend};
use std::pin::{Pin, pin};

/// The size of a frame to the leader: with names and lengths it stays below 1 MiB.
const FRAME_BYTES_MAX: usize = BODY_BYTES_MAX + 64 * 1024;
/// The bytes of small entries in flight to the leader: the bandwidth-delay product of 100 Mbit/s
/// and 300 ms.
const IN_FLIGHT_BYTES_MAX: usize = 4 << 20;

impl Appends {
    /// Forwards proposals until another node leads or the stream breaks. Unanswered proposals then
    /// return to the queue. Returns false if openraft has ended, whose metrics then still name the
    /// last leader.
    pub(super) async fn forward(&self, leader: u64, node: &Name) -> Result<bool, CallError> {
        let mut replaced = pin!(self.replaced(leader));
        let open = LogAppend { epoch: Some(self.readiness.epoch()?), forwarded: true };
        let opening = async {
            let peer = self.network.peer(node, self.class.lane()).await?;
            Pipeline::open(&self.group.env, &peer, open).await
        };
        let mut pipeline = tokio::select! { biased;
            raft_runs = &mut replaced => return Ok(raft_runs),
            pipeline = opening => pipeline?,
        };
        self.class_queue().set_connected_to(Some(node.clone()));
        let ended = self.feed(&mut pipeline, leader, node, replaced).await;
        // A leader that hands over still answers the proposals that it has accepted.
        if ended.is_ok() && self.transfers.old_leader_answers() && pipeline.is_between_frames() {
            let settling = settle(self.clone(), leader, pipeline);
            self.group.env.tasks().serve("log.append.settle", settling).detach();
        } else {
            self.class_queue().put_back(pipeline.into_unanswered().into_iter());
        }
        ended
    }

    /// Waits until proposals no longer go to this leader. Returns false if openraft has ended.
    async fn replaced(&self, leader: u64) -> bool {
        let mut changes = self.transfers.changes();
        loop {
            changes.mark_seen();
            if !matches!(self.transfers.proposals_go_to(), Leader::Other { id, .. } if id == leader)
            {
                return true;
            }
            if !changes.changed().await {
                return false;
            }
        }
    }

    async fn feed(
        &self,
        pipeline: &mut Pipeline<Queued>,
        leader: u64,
        node: &Name,
        mut replaced: Pin<&mut impl Future<Output = bool>>,
    ) -> Result<bool, CallError> {
        loop {
            let in_flight = !pipeline.is_empty();
            let has_room = match self.class {
                Class::Small => pipeline.in_flight_bytes() < IN_FLIGHT_BYTES_MAX,
                Class::Bulk => pipeline.has_room(),
            };
            let stalled = self.group.env.sleep_until(pipeline.heard() + stall::STALLED_AFTER);
            tokio::select! { biased;
                raft_runs = &mut replaced => return Ok(raft_runs),
                answered = pipeline.answered(), if in_flight => answered?,
                () = stalled, if in_flight => {
                    stall::report(&self.group, &self.network, leader, node);
                    pipeline.set_heard();
                }
                _ = self.class_queue().filled(), if has_room => {
                    self.refuse_forwarded(Some(node.clone()));
                    let batch = self.class_queue().take(FRAME_BYTES_MAX);
                    if batch.is_empty() {
                        continue;
                    }
                    tokio::select! { biased;
                        raft_runs = &mut replaced => return Ok(raft_runs),
                        sent = pipeline.send(batch) => sent?,
                    }
                }
            }
        }
    }
}

/// Passes on the answers that the old leader still gives, until another node leads. Unanswered
/// proposals then return to the queue.
async fn settle(appends: Appends, leader: u64, mut pipeline: Pipeline<Queued>) {
    let mut changes = appends.group.changes();
    let replaced = async {
        let same = |now: Option<u64>| now.is_none_or(|now| now == leader);
        while same(changes.current().current_leader) && changes.changed().await.is_ok() {}
    };
    let answered = async { while !pipeline.is_empty() && pipeline.answered().await.is_ok() {} };
    tokio::select! { biased;
        () = answered => {}
        () = replaced => {}
    }
    appends.class_queue().put_back(pipeline.into_unanswered().into_iter());
}
