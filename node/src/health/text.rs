//! Findings as sentences for operators.

use super::excerpt::excerpt;
use super::finding::{Cause, Finding, Quorum, Remedy, Severity};
use crate::coverage::text::{list, start_commands};
use crate::partitions::describe;
use crate::quarantine::suspects::nodes_of;
use beam_wire::Name;
use indicatif::HumanBytes;
use std::fmt;

/// The characters of a query that a finding shows after its prefixes. The JSON document has more.
const QUERY_CHARS_MAX: usize = 500;

impl fmt::Display for Severity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Severity::Degraded => "degraded",
            Severity::Unavailable => "unavailable",
        })
    }
}

/// That a node does not respond, and why if more is known.
pub fn silent(node: &Name, error: &str) -> String {
    match error.ends_with("does not respond") {
        true => format!("{node} does not respond"),
        false => format!("{node} does not respond: {error}"),
    }
}

/// As `beam status` prints it: severity and cause, and below them the remedy.
impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:<12} {}", self.severity.to_string().to_uppercase(), self.cause)?;
        match &self.remedy {
            Some(remedy) => write!(f, "\n{:13}{}", "", remedy.to_string().replace('\n', "\n             ")),
            None => Ok(()),
        }
    }
}

/// What is wrong, and what it means.
impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Cause::NoLeader { quorum, silent } => {
                let fail = "writes fail, and reads of the latest version";
                match quorum {
                    Some(quorum @ Quorum { voters, .. }) if quorum.spare().is_none() => {
                        let (count, verb) = (silent.len(), if silent.len() == 1 { "does" } else { "do" });
                        let silent = list(silent, "and");
                        write!(
                            f,
                            "the log has no quorum: {fail} ({count} of {voters} voters {verb} not respond: {silent})"
                        )
                    }
                    Some(Quorum { voters, responding }) => {
                        write!(f, "the log has no leader: {fail} ({responding} of {voters} voters respond)")
                    }
                    None => write!(f, "the log has no leader: {fail}"),
                }
            }
            Cause::LogNodeUnreachable { node, error, quorum, .. } => {
                write!(f, "log node {}", silent(node, error))?;
                match quorum.and_then(|quorum| quorum.spare()) {
                    Some(0) => write!(f, "; if another voter fails, writes stop"),
                    Some(spare) => write!(f, "; {spare} more may fail before writes stop"),
                    None => Ok(()),
                }
            }
            Cause::ViewUnreachable { node, error, .. } => write!(f, "view {}", silent(node, error)),
            Cause::ViewLagging { node, entries, is_receiving, .. } => {
                write!(f, "view {node} lags {entries} entries behind the log")?;
                if !is_receiving {
                    write!(f, " and receives none")?;
                }
                write!(f, ": queries use other views")
            }
            Cause::ViewEjected { node, by } => {
                write!(f, "api node {by} has ejected view {node}, which failed or was slower than its replicas")
            }
            Cause::MissingReplica(gap) => write!(f, "{gap}"),
            Cause::TopologyOutdated { node, holds, topology } => write!(
                f,
                "{node} holds partition {}, and topology.toml says {}: if it loses its disk, it comes back with the latter",
                describe(holds),
                describe(topology)
            ),
            Cause::LogDiskFull { node, free_bytes, stops_writes } => {
                write!(f, "the disk of log node {node} is full")?;
                if let Some(free) = free_bytes {
                    write!(f, " ({} free)", HumanBytes(*free))?;
                }
                match stops_writes {
                    true => write!(f, ": writes fail, because the disks of a majority are full"),
                    false => write!(f, ": it accepts no entries; writes stop when a majority is full"),
                }
            }
            Cause::LogNodeWarning { node, warning } => write!(f, "log node {node}: {warning}"),
            Cause::DatacenterDrained { datacenter } => {
                write!(f, "{datacenter} is drained: the leader of the log stays out of it")
            }
            Cause::CertificatesExpire { nodes, days } => match &nodes[..] {
                [node] => {
                    write!(f, "the certificate of {node} expires {}, and the node stops working then", in_days(*days))
                }
                _ => write!(
                    f,
                    "the certificates of {} expire, the first one {}, and the nodes stop working then",
                    list(nodes, "and"),
                    in_days(*days)
                ),
            },
            Cause::QueryQuarantined(suspect) => {
                let (id, nodes) = (suspect.query.fingerprint, nodes_of(suspect));
                write!(f, "query {id:016x} is refused, because it was running when nodes ended or hung ({nodes})")?;
                match suspect.query.beginning.as_str() {
                    "" => write!(f, "; `beam status` shows its text to administrators"),
                    text => write!(f, ": {}", excerpt(text, QUERY_CHARS_MAX)),
                }
            }
            Cause::LogRetention { truncation, options } => f.write_str(&truncation.sentence(options)),
        }
    }
}

fn in_days(days: u64) -> String {
    match days {
        0 => "within a day".into(),
        1 => "in 1 day".into(),
        _ => format!("in {days} days"),
    }
}

/// What to do, with the command.
impl fmt::Display for Remedy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Remedy::Replicas(remedy) => write!(f, "{remedy}"),
            Remedy::StartLogNodes { nodes, has_quorum } => {
                let commands = start_commands(nodes).join(", or ");
                let if_lost = match has_quorum {
                    true => format!("start it with an empty directory, then: beam log replace {}", list(nodes, "or")),
                    false => "and the disks of a majority are, too: beam log recover".to_owned(),
                };
                write!(f, "start {}: {commands}\nif its disk is lost, {if_lost}", list(nodes, "or"))
            }
            Remedy::AwaitElection => write!(f, "wait some seconds for an election; if none succeeds: beam log members"),
            Remedy::AwaitView(node) => {
                write!(f, "wait while {node} catches up; if the lag grows, check its disk and processor")
            }
            Remedy::CheckLogConnection(node) => {
                write!(
                    f,
                    "check the network between {node} and the log nodes, and the log output of {node}; then restart it"
                )
            }
            Remedy::CheckLoad(node) => {
                write!(f, "check the load of {node}; queries return to it automatically once it responds in time")
            }
            Remedy::UpdateTopology { node, lines } => {
                let lines = lines.replace('\n', ", ");
                write!(f, "if no repartitioning is running, set this for {node} in topology.toml: {lines}")
            }
            Remedy::FreeDisk(node) => write!(
                f,
                "on {node}, delete aside-* files or enlarge the disk; or truncate the log: beam log truncate INDEX"
            ),
            Remedy::ReturnDatacenter(datacenter) => {
                write!(f, "when maintenance is over: beam log return {datacenter}")
            }
            Remedy::AllowQuery(id) => {
                write!(
                    f,
                    "if the query was not the cause, or Beam has been fixed, allow it again: beam allow {id:016x}"
                )
            }
            Remedy::RenewCertificates => write!(
                f,
                "where ca.key is: beam cert renew; then copy the files to the nodes, which use them without a restart"
            ),
        }
    }
}

impl Remedy {
    /// The commands that help, ready to run but for `DIR` and `INDEX`. Of several, one may be enough.
    pub fn commands(&self) -> Vec<String> {
        use crate::coverage::Remedy as Replicas;
        let start = |nodes: &[Name]| start_commands(nodes);
        match self {
            Remedy::Replicas(Replicas::Start(nodes)) | Remedy::StartLogNodes { nodes, has_quorum: true } => {
                start(nodes)
            }
            Remedy::StartLogNodes { nodes, has_quorum: false } => {
                [start(nodes), vec!["beam log recover".to_owned()]].concat()
            }
            Remedy::Replicas(Replicas::Repartition(partitions)) => vec![format!("beam views repartition {partitions}")],
            Remedy::ReturnDatacenter(datacenter) => vec![format!("beam log return {datacenter}")],
            Remedy::FreeDisk(_) => vec!["beam log truncate INDEX".to_owned()],
            Remedy::AwaitElection => vec!["beam log members".to_owned()],
            Remedy::AllowQuery(id) => vec![format!("beam allow {id:016x}")],
            Remedy::RenewCertificates => vec!["beam cert renew".to_owned()],
            Remedy::Replicas(Replicas::Wait(_) | Replicas::Add(_) | Replicas::Restore)
            | Remedy::AwaitView(_)
            | Remedy::CheckLogConnection(_)
            | Remedy::CheckLoad(_)
            | Remedy::UpdateTopology { .. } => Vec::new(),
        }
    }
}
