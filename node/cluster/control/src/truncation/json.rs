//! Truncation as a JSON document. `kind` names the variant of a [`Retention`], the other keys are
//! its fields.

use super::{Retention, TruncateOptions, Truncation};
use crate::partitions::range_name;
use beam_wire::Name;
use serde_json::{Value, json};

impl Truncation {
    /// The size of the log, its limit, what may be truncated, and what the rest is retained for.
    pub fn document(&self, options: &TruncateOptions) -> Value {
        json!({
            "bytes": self.bytes,
            "limit_bytes": options.hold_bytes,
            "first": self.first.0,
            "truncate_before": self.before.map(|before| before.0),
            "retained_for": retention(&self.retained_for),
            "despite": self.despite.iter().map(retention).collect::<Vec<_>>(),
        })
    }
}

fn retention(retention: &Retention) -> Value {
    match retention {
        Retention::MissingReplica { datacenter, space, range, only } => json!({
            "kind": "missing_replica", "datacenter": datacenter.as_str(), "space": space.as_str(),
            "range": range_name(range), "only": only.as_ref().map(Name::as_str),
        }),
        Retention::LastReplica { space, range } => {
            json!({ "kind": "last_replica", "space": space.as_str(), "range": range_name(range) })
        }
        Retention::LogNode { node, from } => {
            json!({ "kind": "log_node", "node": node.as_str(), "from": from.0 })
        }
        Retention::View { node, datacenter, from } => json!({
            "kind": "view",
            "node": node.as_str(),
            "datacenter": datacenter.as_str(),
            "from": from.0,
        }),
        Retention::Backup { url, from } => json!({ "kind": "backup", "url": url, "from": from.0 }),
        Retention::KeepEntries { from } => json!({ "kind": "keep_entries", "from": from.0 }),
        Retention::Keep { duration, from } => {
            json!({ "kind": "keep", "seconds": duration.as_secs(), "from": from.0 })
        }
    }
}
