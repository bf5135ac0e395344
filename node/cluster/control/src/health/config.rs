//! Mistakes that do no harm yet: topology files that are not in effect, wrong addresses, and
//! certificates of the authority or of clients that near their end.

use super::excerpt::one_line;
use super::finding::{Cause, Finding, Remedy};
use super::json::names;
use super::text::in_days;
use crate::coverage::text::list;
use beam_certs::{ROLL_AUTHORITY, Validity, authority_days_left};
use beam_wire::Name;
use beam_wire::message::config::{ClientCertificate, ConfigReport, UnappliedTopology};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

/// A client's certificate with more days left is no finding, however long its lifetime is.
const CLIENT_WARNING_DAYS: u64 = 30;

/// What is wrong with the configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ConfigFault {
    /// Nodes do not run as their topology file says.
    Topology {
        /// The nodes.
        nodes: Vec<Name>,
        /// The reason.
        unapplied: UnappliedTopology,
    },
    /// A node runs, but does not answer at the address that other nodes have for it.
    Address {
        /// The node.
        node: Name,
        /// The nodes that have a wrong address.
        by: Vec<Name>,
        /// The error of the first of them, which names the address.
        error: String,
    },
    /// The certificate authority nears its end.
    AuthorityExpires {
        /// The nodes that trust no later authority.
        nodes: Vec<Name>,
        /// Whole days until it expires.
        days: u64,
    },
    /// A connected admin, such as the writer of a backup, uses a certificate that was not renewed
    /// in time.
    ClientExpires {
        /// The name in the certificate.
        client: Name,
        /// Whole days until it expires.
        days: u64,
    },
}

/// What helps against a [`ConfigFault`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ConfigRemedy {
    /// Correct the topology file of these nodes, or restart them if it is right.
    CorrectTopology(Vec<Name>),
    /// Restart these nodes, one at a time.
    RestartNodes(Vec<Name>),
    /// Correct the address of this node in the topology files or in DNS.
    CorrectAddress(Name),
    /// Replace the certificate authority, and distribute `ca.pem`.
    RollAuthority,
    /// Renew the certificate of this client.
    RenewClient(Name),
}

/// When the certificates expire that nodes report besides their own.
#[derive(Clone, Debug)]
pub struct Expiries {
    /// The Unix time from which some node trusts no valid authority.
    pub authority: Option<Duration>,
    /// For each name of a connected client, the certificate in use that expires first.
    pub clients: Vec<ClientCertificate>,
}

impl Expiries {
    pub(super) fn of(reports: &[ConfigReport]) -> Expiries {
        let mut clients: Vec<_> =
            reports.iter().flat_map(|report| report.clients.clone()).collect();
        // A process keeps its old connections after a renewal, so only its newest certificate
        // counts.
        clients.sort_by_key(|seen| {
            (seen.client.clone(), seen.boot, std::cmp::Reverse(seen.not_after))
        });
        clients.dedup_by_key(|seen| (seen.client.clone(), seen.boot));

        clients.sort_by_key(|seen| (seen.client.clone(), seen.not_after));
        clients.dedup_by_key(|seen| seen.client.clone());
        let watched = reports
            .iter()
            .map(|report| report.authority_expiry)
            .filter(|expiry| *expiry != Duration::MAX);
        Expiries { authority: watched.min(), clients }
    }
}

pub(super) fn findings(reports: &[ConfigReport]) -> Vec<Finding> {
    let mut faults = unapplied_files(reports);
    faults.extend(wrong_addresses(reports));
    // A node whose clock is ahead must not make certificates look old.
    if let Some(now) = reports.iter().map(|report| report.time).min() {
        faults.extend(expiring_authority(reports, now));
        faults.extend(
            Expiries::of(reports)
                .clients
                .into_iter()
                .filter_map(|client| expiring_admin(client, now)),
        );
    }

    let finding = |fault: ConfigFault| {
        let remedy = Remedy::Config(fault.remedy());
        Finding::degraded(Cause::Config(fault), Some(remedy))
    };
    faults.into_iter().map(finding).collect()
}

fn unapplied_files(reports: &[ConfigReport]) -> Vec<ConfigFault> {
    let mut by_reason: BTreeMap<UnappliedTopology, Vec<Name>> = BTreeMap::new();
    for report in reports {
        if let Some(unapplied) = &report.unapplied {
            by_reason.entry(unapplied.clone()).or_default().push(report.node.clone());
        }
    }
    by_reason
        .into_iter()
        .map(|(unapplied, nodes)| ConfigFault::Topology { nodes, unapplied })
        .collect()
}

/// Only nodes that have sent a report count. Other findings name the nodes that are down.
fn wrong_addresses(reports: &[ConfigReport]) -> Vec<ConfigFault> {
    let fault = |node: &Name| {
        let failures = reports.iter().filter_map(|report| {
            let (_, error) = report.unanswered.iter().find(|(silent, _)| silent == node)?;
            Some((report.node.clone(), error.clone()))
        });
        let (by, errors): (Vec<Name>, Vec<String>) = failures.unzip();
        Some(ConfigFault::Address { node: node.clone(), by, error: errors.into_iter().next()? })
    };
    reports.iter().filter_map(|report| fault(&report.node)).collect()
}

fn expiring_authority(reports: &[ConfigReport], now: Duration) -> Option<ConfigFault> {
    let left = |report: &ConfigReport| {
        Some((report.node.clone(), authority_days_left(report.authority_expiry, now)?))
    };
    let (nodes, days): (Vec<Name>, Vec<u64>) = reports.iter().filter_map(left).unzip();
    Some(ConfigFault::AuthorityExpires { nodes, days: days.into_iter().min()? })
}

/// The certificates of other clients are only a metric, because the cluster does not depend on
/// them.
fn expiring_admin(certificate: ClientCertificate, now: Duration) -> Option<ConfigFault> {
    let ClientCertificate { client, is_admin, not_before, not_after, .. } = certificate;
    let validity = Validity { not_before, not_after };
    let days = validity.days_left(now);
    let is_overdue = validity.is_overdue(now) && days <= CLIENT_WARNING_DAYS;
    (is_admin && is_overdue).then_some(ConfigFault::ClientExpires { client, days })
}

impl ConfigFault {
    fn remedy(&self) -> ConfigRemedy {
        match self.clone() {
            Self::Topology { nodes, unapplied: UnappliedTopology::Refused(_) } => {
                ConfigRemedy::CorrectTopology(nodes)
            }
            Self::Topology { nodes, unapplied: UnappliedTopology::Deferred(_) } => {
                ConfigRemedy::RestartNodes(nodes)
            }
            Self::Address { node, .. } => ConfigRemedy::CorrectAddress(node),
            Self::AuthorityExpires { .. } => ConfigRemedy::RollAuthority,
            Self::ClientExpires { client, .. } => ConfigRemedy::RenewClient(client),
        }
    }

    pub(super) fn document(&self) -> Value {
        match self {
            Self::Topology { nodes, unapplied: UnappliedTopology::Refused(why) } => {
                json!({ "kind": "topology_refused", "nodes": names(nodes), "error": why })
            }
            Self::Topology { nodes, unapplied: UnappliedTopology::Deferred(settings) } => {
                json!({ "kind": "topology_deferred", "nodes": names(nodes), "settings": settings })
            }
            Self::Address { node, by, error } => {
                json!({
                    "kind": "address_unreachable",
                    "node": node.as_str(),
                    "by": names(by),
                    "error": error,
                })
            }
            Self::AuthorityExpires { nodes, days } => {
                json!({ "kind": "authority_expires", "nodes": names(nodes), "days": days })
            }
            Self::ClientExpires { client, days } => {
                json!({
                    "kind": "client_certificate_expires",
                    "client": client.as_str(),
                    "days": days,
                })
            }
        }
    }
}

impl fmt::Display for ConfigFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Topology { nodes, unapplied: UnappliedTopology::Refused(why) } => write!(
                f,
                "the topology file of {} is refused, and a restart would use it: {}",
                list(nodes, "and"),
                one_line(why)
            ),
            Self::Topology { nodes, unapplied: UnappliedTopology::Deferred(settings) } => write!(
                f,
                "the topology file of {} has changes that take effect only at a restart: {}",
                list(nodes, "and"),
                settings.join(", ")
            ),
            Self::Address { node, by, error } => write!(
                f,
                "{node} runs, but does not answer at the address known to {}, so new connections \
                 to it fail ({})",
                list(by, "and"),
                one_line(error)
            ),
            Self::AuthorityExpires { nodes, days } => write!(
                f,
                "the certificate authority of {} expires {}, and no certificate can be renewed \
                 beyond that",
                list(nodes, "and"),
                in_days(*days)
            ),
            Self::ClientExpires { client, days } => write!(
                f,
                "the certificate of client `{client}` expires {}, and a backup or a command that \
                 uses it stops then",
                in_days(*days)
            ),
        }
    }
}

impl ConfigRemedy {
    pub(super) fn commands(&self) -> Vec<String> {
        match self {
            Self::CorrectTopology(_) => vec!["beam topology check".to_owned()],
            Self::RestartNodes(_) | Self::CorrectAddress(_) => Vec::new(),
            Self::RollAuthority => vec!["beam cert ca --roll".to_owned()],
            Self::RenewClient(client) => vec![format!("beam cert renew --publish {client}")],
        }
    }

    pub(super) fn document(&self) -> Value {
        match self {
            Self::CorrectTopology(nodes) => {
                json!({ "kind": "correct_topology", "nodes": names(nodes) })
            }
            Self::RestartNodes(nodes) => json!({ "kind": "restart_nodes", "nodes": names(nodes) }),
            Self::CorrectAddress(node) => {
                json!({ "kind": "correct_address", "node": node.as_str() })
            }
            Self::RollAuthority => json!({ "kind": "roll_authority" }),
            Self::RenewClient(client) => {
                json!({ "kind": "renew_client_certificate", "client": client.as_str() })
            }
        }
    }
}

impl fmt::Display for ConfigRemedy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::CorrectTopology(nodes) => write!(
                f,
                "correct the file, and check it with beam topology check; if an intended change \
                 needs a restart, {}",
                restart(nodes)
            ),
            Self::RestartNodes(nodes) => write!(f, "{}, or undo the change", restart(nodes)),
            Self::CorrectAddress(node) => write!(
                f,
                "correct the address of {node} in topology.toml or in DNS before any node \
                 restarts; if the address is intended, restart {node} there"
            ),
            Self::RollAuthority => write!(
                f,
                "{ROLL_AUTHORITY}, which read it within 30 s; if the authority is not Beam's own, \
                 renew it with its tools"
            ),
            Self::RenewClient(client) => write!(
                f,
                "where ca.key is: beam cert renew --publish {client}; if another authority issued \
                 it, renew it there"
            ),
        }
    }
}

fn restart(nodes: &[Name]) -> String {
    match nodes {
        [node] => format!("restart {node}"),
        _ => "restart these nodes one at a time".to_owned(),
    }
}
