//! A disk that hangs: one write has been waiting for a second.
//!
//! The other voters commit without the leader's disk, so nothing fails, while the leader's
//! unwritten entries pile up. So:
//!
//! - a leader hands over to any healthy voter ([`super::leader_placement`]), and proposes nothing
//!   while too many entries wait ([`LogStore::is_behind`]);
//! - the node stands for no election, and answers no heartbeat, so that no leader takes it for
//!   healthy;
//! - once openraft itself waits for the disk, for example to save its vote for the next leader, it
//!   processes no messages, so an old leader believes that it still leads. This task then silences
//!   that leader, and [turns its clients away](crate::outage).

use super::group::Group;
use super::leadership::Leadership;
use crate::outage::Outage;
use crate::storage::store::LogStore;
use std::sync::Arc;
use std::time::Duration;

/// How often the disk is checked. Clients of an old leader wait up to this much longer for the new
/// one.
const POLL_EVERY: Duration = Duration::from_millis(100);

pub(crate) async fn run(
    group: Group,
    store: LogStore,
    leadership: Arc<Leadership>,
    outage: Arc<Outage>,
) {
    let mut hung = false;
    loop {
        group.env.sleep(POLL_EVERY).await;
        let hangs = store.hangs();
        match (std::mem::replace(&mut hung, hangs), warning(&store)) {
            (false, Some(warning)) => {
                tracing::warn!("{warning}");
                leadership.fitness().note_hang(group.env.now());
            }
            (true, None) => tracing::info!("the disk of the log writes again"),
            _ => {}
        }
        // The clients of a single voter have nowhere else to go.
        let is_stuck = hangs && store.is_awaited() && !group.other_voters().is_empty();
        leadership.set_disk_stuck(is_stuck);
        outage.set_hangs(is_stuck);
    }
}

/// The warning for the status and the log output, if the disk hangs.
pub(crate) fn warning(store: &LogStore) -> Option<String> {
    let seconds = store.busy_for().as_secs();
    store.hangs().then(|| {
        format!(
            "the log's disk hangs: a write has been waiting for {seconds} s. This node \
             acknowledges no entries and does not lead until the write ends; it then continues by \
             itself. Check the disk"
        )
    })
}
