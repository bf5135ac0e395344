//! Starts an election as soon as no leader was heard for a lease: openraft alone would wait for
//! another election timeout. Members that still hear the leader refuse their vote, and nothing
//! changes.

use super::group::Group;
use super::leader_placement::abstains;
use super::leadership::Leadership;
use crate::recovery::superseded::Superseded;
use crate::storage::store::LogStore;
use openraft::ServerState;
use openraft::async_runtime::WatchReceiver;
use std::sync::Arc;
use std::time::Duration;

pub(crate) async fn run(
    group: Group,
    leadership: Arc<Leadership>,
    store: LogStore,
    superseded: Arc<Superseded>,
) {
    let Group { env, options, .. } = &group;
    let mut heard = leadership.watch_last_heard();
    loop {
        let last = *heard.borrow_and_update();
        // No leader was heard since the start: openraft's own timer decides.
        let Some(last) = last else {
            if heard.changed().await.is_err() {
                return;
            }
            continue;
        };
        // With jitter: two candidates at the same time split the vote.
        let lease = group.timers().election_max;
        let jitter = Duration::from_micros(env.random_below(lease.as_micros() as usize / 2) as u64);
        match env.timeout_at(last + lease + options.keepalive + jitter, heard.changed()).await {
            Ok(Ok(())) => continue,
            Ok(Err(_)) => return,
            Err(_) => {}
        }
        if group.is_leader() {
            if heard.changed().await.is_err() {
                return;
            }
            continue;
        }
        tracing::info!("leader not responding: starting an election");
        loop {
            let is_candidate =
                group.raft.server_metrics().borrow_watched().state == ServerState::Candidate;
            let may_lead = superseded.check().is_ok() && !abstains(&group, &store, &leadership);
            if !is_candidate && may_lead && group.raft.trigger().elect(true).await.is_err() {
                return;
            }
            // Members that heard the leader recently refuse their votes for a while. Retry only
            // after the answers had time to arrive.
            let pause = group.timers().heartbeat * 2;
            let jitter = Duration::from_micros(env.random_below(pause.as_micros() as usize) as u64);
            match env.timeout(pause + jitter, heard.changed()).await {
                Ok(Ok(())) => break,
                Ok(Err(_)) => return,
                Err(_) if group.is_leader() => break,
                Err(_) => {}
            }
        }
    }
}
