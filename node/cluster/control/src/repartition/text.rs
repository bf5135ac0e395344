//! Plans, progress and conflicts as sentences for operators.

use super::conflict::Conflict;
use super::plan::{Impossible, Refused, Warning};
use super::progress::{Progress, Waiting};
use crate::coverage::text::range_of;
use crate::partitions::describe;
use indicatif::HumanBytes;
use std::fmt;

fn count(count: usize, one: &str, many: &str) -> String {
    format!("{count} {}", if count == 1 { one } else { many })
}

impl fmt::Display for Warning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Warning::NodeExcluded { node, error } = self;
        write!(f, "{node} does not respond and is not part of the plan: {error}")
    }
}

impl fmt::Display for Refused {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Refused::MissingReplica { datacenter, space, range, serving, down } => write!(
                f,
                "{datacenter} has only {} of {}, and {down} does not respond: start it, or a node \
                 in its place, first",
                count(*serving, "replica", "replicas"),
                range_of(&[*space], range)
            ),
            Refused::DiskSpace { node, needs_bytes, free_bytes } => write!(
                f,
                "{node} needs about {} more disk space until the old views are deleted, and has \
                 {} free",
                HumanBytes(*needs_bytes),
                HumanBytes(*free_bytes)
            ),
        }
    }
}

impl fmt::Display for Impossible {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Impossible::NoReplica => write!(f, "choose at least 1 replica"),
            Impossible::NoNode => write!(f, "no node with views responds"),
            Impossible::TooFewNodes { datacenter, nodes, replicas } => write!(
                f,
                "{datacenter} has {} with views, too few for {}",
                count(*nodes, "node", "nodes"),
                count(*replicas as usize, "replica", "replicas")
            ),
        }
    }
}

impl fmt::Display for Progress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Progress { serving, wanted, old, waiting } = self;
        write!(f, "{serving} of {wanted} new views serve, {old} old views remain")?;
        let waiting: Vec<String> = waiting.iter().map(Waiting::to_string).collect();
        if waiting.is_empty() { Ok(()) } else { write!(f, ": {}", waiting.join("; ")) }
    }
}

impl fmt::Display for Waiting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Waiting::NotInDns(node) => write!(f, "DNS does not name {node}"),
            Waiting::Unreachable { node, error } => write!(f, "{node} does not respond: {error}"),
            Waiting::OrderRefused { node, error } => write!(f, "{node}: {error}"),
            Waiting::Ordered(node) => write!(f, "{node} adds its new view"),
            Waiting::Copying { node, records } => write!(f, "{node} has copied {records} records"),
            Waiting::Lagging { node, entries } => write!(f, "{node} lags {entries} entries behind"),
            Waiting::Stopping(node) => write!(f, "{node} is stopping"),
            Waiting::Draining(node) => write!(f, "{node} drains its old view"),
            Waiting::StillNeeded { node, datacenter, space, range, others } => write!(
                f,
                "{node} keeps its old view: without it, {datacenter} has only {} of {}",
                count(*others, "replica", "replicas"),
                range_of(&[*space], range)
            ),
        }
    }
}

impl fmt::Display for Conflict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Conflict::Holds { node, serves } => {
                write!(
                    f,
                    "{node} was ordered to hold {}, a partition of another layout",
                    describe(serves)
                )
            }
            Conflict::Drops { node, serves } => {
                write!(
                    f,
                    "{node} was ordered to drop {}, which this plan assigns to it",
                    describe(serves)
                )
            }
        }
    }
}
