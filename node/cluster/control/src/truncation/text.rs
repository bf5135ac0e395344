//! Truncation as sentences for operators.

use super::{Retention, TruncateOptions, Truncation};
use crate::coverage::text::{list, range_of};
use beam_wire::time::display_duration;
use beam_wire::{LogIndex, Range};
use indicatif::HumanBytes;
use std::fmt;

impl Truncation {
    /// The size of the log, whether it is truncated, and what it is retained for.
    pub fn sentence(&self, options: &TruncateOptions) -> String {
        let Truncation { first, bytes, retained_for, despite, .. } = self;
        let (bytes, limit) = (HumanBytes(*bytes), HumanBytes(options.hold_bytes));
        if !despite.is_empty()
            && despite.iter().all(|reason| matches!(reason, Retention::Backup { .. }))
        {
            return format!(
                "the log takes {bytes}, more than hold_gib ({limit}), and is truncated although \
                 {}; the backup then has a gap, and continues with a new base",
                list(despite, "and")
            );
        }
        if !despite.is_empty() {
            return format!(
                "the log takes {bytes}, more than hold_gib ({limit}), and is truncated although \
                 {}; these nodes then copy what they lack from replicas, or continue at the first \
                 entry of the log",
                list(despite, "and")
            );
        }
        let size = format!("it takes {bytes} from entry {first}");
        match retained_for {
            Retention::MissingReplica { only: None, .. } if options.is_single_node => {
                format!(
                    "log truncation blocked: the view does not have the data on its disk; {size}"
                )
            }
            Retention::MissingReplica { .. } => {
                format!(
                    "log truncation blocked: {retained_for}; {size} and waits up to hold_gib \
                     ({limit})"
                )
            }
            Retention::LogNode { .. } => {
                format!(
                    "log truncation waits for a log node: {retained_for}; {size} and waits up to \
                     hold_gib ({limit})"
                )
            }
            Retention::Backup { .. } => {
                format!(
                    "log truncation waits for a backup: {retained_for}; {size} and waits up to \
                     hold_gib ({limit})"
                )
            }
            Retention::LastReplica { .. } => format!(
                "log truncation blocked: {retained_for}, and the next failure could lose what is \
                 truncated; {size}, more than hold_gib ({limit})"
            ),
            Retention::View { .. } | Retention::KeepEntries { .. } | Retention::Keep { .. }
                if options.is_single_node =>
            {
                format!(
                    "the log takes {bytes} from entry {first} and is truncated automatically \
                     above {limit}"
                )
            }
            Retention::View { .. } | Retention::KeepEntries { .. } | Retention::Keep { .. } => {
                format!(
                    "the log takes {bytes} from entry {first} and is truncated automatically: \
                     {retained_for}"
                )
            }
        }
    }
}

impl fmt::Display for Retention {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            // No view is left that would show how the datacenter is partitioned.
            Retention::MissingReplica { datacenter, range, only: None, .. }
                if *range == Range::ALL =>
            {
                write!(f, "{datacenter} has 0 of 2 replicas of any partition")
            }
            Retention::MissingReplica { datacenter, space, range, only } => {
                let range = range_of(&[*space], range);
                match only {
                    None => write!(f, "{datacenter} has 0 of 2 replicas of {range}"),
                    Some(only) => write!(f, "{datacenter} has 1 of 2 replicas of {range} ({only})"),
                }
            }
            Retention::LastReplica { space, range } => {
                write!(
                    f,
                    "{} is not durable on two views in two datacenters",
                    range_of(&[*space], range)
                )
            }
            Retention::Backup { url, from } => {
                write!(f, "the backup in {url} lacks entries from {from}")
            }
            Retention::LogNode { node, from } => write!(f, "{node} lacks entries from {from}"),
            Retention::View { node, datacenter, from: LogIndex(0) } => {
                write!(
                    f,
                    "{node} in {datacenter} has no durable verdict checkpoint yet and needs all \
                     entries"
                )
            }
            Retention::View { node, datacenter, from } => {
                write!(f, "{node} in {datacenter} needs entries from {from} when it restarts")
            }
            Retention::KeepEntries { from } => {
                write!(f, "the newest entries are retained, from {from} (keep_entries)")
            }
            Retention::Keep { duration, from } => {
                write!(
                    f,
                    "the entries of the last {} are retained, from {from} (keep)",
                    display_duration(*duration)
                )
            }
        }
    }
}
