//! Why an upgrade is refused, as sentences for operators.

use super::UpgradeRefused;
use std::fmt;

impl std::error::Error for UpgradeRefused {}

impl fmt::Display for UpgradeRefused {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            UpgradeRefused::InForceUnknown => {
                write!(
                    f,
                    "no view reports the format in force: the cluster must serve before it is \
                     upgraded"
                )
            }
            UpgradeRefused::NotNewer { in_force } => {
                write!(f, "format {in_force} is in force already, and cannot be undone")
            }
            UpgradeRefused::Skips { in_force } => {
                write!(
                    f,
                    "format {in_force} is in force, and formats are upgraded one at a time: \
                     upgrade to {} first",
                    in_force + 1
                )
            }
            UpgradeRefused::Older { nodes } => {
                let nodes: Vec<String> =
                    nodes.iter().map(|(node, reads)| format!("{node} (up to {reads})")).collect();
                let nodes = nodes.join(", ");
                write!(
                    f,
                    "some nodes cannot read this format, and their views would stop: {nodes}. \
                     Upgrade beam on them first"
                )
            }
            UpgradeRefused::Unreachable { nodes } => {
                let nodes: Vec<String> =
                    nodes.iter().map(|(node, error)| format!("{node} ({error})")).collect();
                let nodes = nodes.join(", ");
                write!(
                    f,
                    "some nodes do not respond, and may be too old: {nodes}. Start them, or \
                     remove them for good"
                )
            }
        }
    }
}
