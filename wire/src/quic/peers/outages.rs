//! Decides which failed connection attempts are logged: one early in the outage of a node, and then
//! one now and then.

use crate::ids::Name;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;

/// Failures are logged once they have lasted this long. A lost packet or the restart of a node is
/// over sooner.
const LOG_AFTER: Duration = Duration::from_secs(3);

/// The pause between two lines about the same outage.
const LOG_EVERY: Duration = Duration::from_secs(600);

/// The nodes to which the last connection attempt has failed.
#[derive(Default)]
pub(super) struct Outages(BTreeMap<Name, Outage>);

struct Outage {
    next_line: Instant,
    is_logged: bool,
}

impl Outages {
    /// Notes a failed attempt, and returns whether to log it.
    pub fn failed(&mut self, node: &Name, now: Instant) -> bool {
        let outage = self
            .0
            .entry(node.clone())
            .or_insert(Outage { next_line: now + LOG_AFTER, is_logged: false });
        let is_due = now >= outage.next_line;
        if is_due {
            *outage = Outage { next_line: now + LOG_EVERY, is_logged: true };
        }
        is_due
    }

    /// Notes a new connection, and returns whether it ends an outage that was logged.
    pub fn connected(&mut self, node: &Name) -> bool {
        self.0.remove(node).is_some_and(|outage| outage.is_logged)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[allow(clippy::disallowed_methods, reason = "any instant will do")]
    fn only_a_lasting_outage_is_logged_and_rarely() {
        let node = Name::new("a").unwrap();
        let start = Instant::now();
        let mut outages = Outages::default();
        assert!(!outages.failed(&node, start));
        assert!(!outages.connected(&node));

        let logged =
            (10..1500).filter(|second| outages.failed(&node, start + Duration::from_secs(*second)));
        assert_eq!(logged.collect::<Vec<_>>(), [13, 613, 1213]);
        assert!(outages.connected(&node));
        assert!(!outages.connected(&node));
    }
}
