//! Which nodes have certificates that were not renewed in time.

use beam_certs::Validity;
use beam_wire::Name;
use std::time::Duration;

/// A node whose certificate expires before long.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Expiring {
    /// The node.
    pub node: Name,
    /// Whole days until then.
    pub days: u64,
}

impl Expiring {
    /// Returns the node as expiring if a certificate with this validity should have been renewed by
    /// now, and none otherwise. All times are Unix times.
    pub fn of(
        node: &Name,
        not_before: Duration,
        not_after: Duration,
        now: Duration,
    ) -> Option<Expiring> {
        let validity = Validity { not_before, not_after };
        validity
            .is_overdue(now)
            .then(|| Expiring { node: node.clone(), days: validity.days_left(now) })
    }
}
