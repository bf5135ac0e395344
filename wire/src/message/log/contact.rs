//! Whether a log node is in contact with the majority.

use serde::{Deserialize, Serialize};
use std::time::Duration;

/// The longest time between two replies to [`LogContact`].
pub const CONTACT_EVERY: Duration = Duration::from_millis(100);

/// Follows whether a log node is in contact with the majority. It replies at once, at each change,
/// and each [`CONTACT_EVERY`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogContact;

/// One report of a log node. It is a hint where to send calls, and no promise.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogContactReply {
    /// Whether the node leads a majority, exchanges messages with such a leader, or knows which
    /// node is about to lead.
    pub in_contact: bool,
}

call!(LogContact -> LogContactReply);
