//! Signals when the vote, the leader or the members of the group change.
//!
//! openraft signals its server metrics at each message of the leader, too. A task that asks the
//! other voters again at each signal would fill a thin link with its questions.

use crate::types::{LogTypes, Watch};
use openraft::async_runtime::WatchReceiver;
use openraft::metrics::RaftServerMetrics;

type Metrics = RaftServerMetrics<LogTypes>;

/// A subscription to openraft's server metrics that ignores the time of the last contact with the
/// leader.
pub(crate) struct GroupChanges {
    metrics: Watch<Metrics>,
    seen: Metrics,
}

/// openraft has ended.
pub(crate) struct Ended;

impl GroupChanges {
    pub fn new(mut metrics: Watch<Metrics>) -> GroupChanges {
        GroupChanges { seen: read(&mut metrics), metrics }
    }

    /// Returns the state of the group, and marks it as seen, so that `changed` waits for a later
    /// change.
    pub fn current(&mut self) -> &Metrics {
        self.seen = read(&mut self.metrics);
        &self.seen
    }

    pub async fn changed(&mut self) -> Result<(), Ended> {
        loop {
            self.metrics.changed().await.map_err(|_| Ended)?;
            let now = read(&mut self.metrics);
            if now != self.seen {
                self.seen = now;
                return Ok(());
            }
        }
    }
}

fn read(metrics: &mut Watch<Metrics>) -> Metrics {
    Metrics { last_leader_contact: None, ..metrics.borrow_and_update().clone() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use openraft::async_runtime::WatchSender;
    use openraft::metrics::{RaftMetrics, SerdeInstant};
    use openraft::type_config::TypeConfigExt;

    #[tokio::test]
    async fn a_message_of_the_leader_is_no_change() {
        let RaftMetrics { id, vote, state, membership_config, committed_membership_config, .. } =
            RaftMetrics::<LogTypes>::new_initial(1);
        let first = Metrics {
            id,
            vote,
            state,
            current_leader: None,
            last_leader_contact: None,
            membership_config,
            committed_membership_config,
        };
        let (sender, metrics) = LogTypes::watch_channel(first.clone());
        let mut changes = GroupChanges::new(metrics);
        let last_leader_contact = Some(SerdeInstant::new(LogTypes::now()));
        sender.send(Metrics { last_leader_contact, ..first.clone() }).unwrap();
        assert!(changes.changed().now_or_never().is_none());

        sender.send(Metrics { current_leader: Some(2), ..first }).unwrap();
        assert!(matches!(changes.changed().now_or_never(), Some(Ok(()))));
        assert_eq!(changes.current().current_leader, Some(2));
    }
}
