//! Findings as sentences for operators.

use super::ailments;
use super::excerpt::{excerpt, one_line};
use super::finding::{Cause, Finding, Quorum, Remedy, Severity};
use super::survival::Loss;
use crate::coverage::text::{datacenters, list, start, start_commands};
use crate::partitions::describe;
use beam_quarantine::suspects::nodes_of;
use beam_wire::Name;
use beam_wire::message::view::ViewProblem;
use indicatif::HumanBytes;
use std::fmt;

/// The characters of a query that a finding shows after its prefixes. The JSON document has more.
const QUERY_CHARS_MAX: usize = 500;

impl fmt::Display for Severity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Severity::Notice => "notice",
            Severity::Degraded => "degraded",
            Severity::Unavailable => "unavailable",
        })
    }
}

/// That a node does not respond, and why if more is known.
pub fn silent(node: &Name, error: &beam_wire::Complaint) -> String {
    match error.is(&beam_wire::Problem::Silent) {
        true => format!("{node} does not respond"),
        false => format!("{node} does not respond: {error}"),
    }
}

/// As `beam status` prints it: severity and cause, and below them the remedy.
impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:<12} {}", self.severity.to_string().to_uppercase(), self.cause)?;
        match &self.remedy {
            Some(remedy) => {
                write!(f, "\n{:13}{}", "", remedy.to_string().replace('\n', "\n             "))
            }
            None => Ok(()),
        }
    }
}

/// What is wrong, and what it means.
impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Cause::DatacenterDown { datacenter, writes_work, queries_work, needed, .. } => {
                write!(f, "datacenter `{datacenter}` is down: ")?;
                match (writes_work, queries_work) {
                    (true, _) if needed.is_empty() => {
                        write!(f, "reads and writes go on in the others")
                    }
                    (true, _) => write!(
                        f,
                        "reads and writes go on, but now depend on {}",
                        datacenters(needed)
                    ),
                    (false, true) => write!(f, "writes fail; queries still work with --at recent"),
                    (false, false) => {
                        write!(f, "writes fail, and so do queries that need its data")
                    }
                }
            }
            Cause::SinglePointOfFailure { losses, voters } => {
                single_points_of_failure(f, losses, voters)
            }
            Cause::LogNodeSuperseded { node } => write!(
                f,
                "log node {node} is superseded: the log was recovered or restored without it, so \
                 it does not vote"
            ),
            Cause::VoterLostDisk { node, has_older_disk: true } => {
                write!(
                    f,
                    "the disk of voter {node} is an older copy: it does not vote until it is \
                     replaced"
                )
            }
            Cause::VoterLostDisk { node, has_older_disk: false } => {
                write!(f, "voter {node} has lost its log: it does not vote until it is replaced")
            }
            Cause::VoterLagging { node, entries, lag, is_advancing } => {
                let entries_text = |entries| match lag {
                    Some(lag) => format!(
                        "{} ({} of the last {} s)",
                        entries_text(entries),
                        indicatif::HumanBytes(lag.bytes),
                        lag.age.as_secs()
                    ),
                    None => entries_text(entries),
                };
                match (*entries, is_advancing) {
                    (0, _) => write!(f, "the leader has no connection to voter {node}")?,
                    (_, true) => {
                        write!(f, "voter {node} lags {} behind the leader", entries_text(*entries))?
                    }
                    (_, false) => write!(
                        f,
                        "voter {node} lacks {} and does not advance",
                        entries_text(*entries)
                    )?,
                }
                write!(f, ": writes cannot count on it")
            }
            Cause::ApiNodeUnreachable { node, error, .. } => {
                write!(f, "api node {}; clients use other api nodes", silent(node, error))
            }
            Cause::NodesUndiscovered { nodes, by } => {
                write!(
                    f,
                    "topology.toml has {}, of which api node {by} has no address",
                    list(nodes, "and")
                )
            }
            Cause::ViewsStopped { nodes, problem } => stopped_views(f, nodes, problem),
            Cause::ViewStalled { node, entries, .. } => write!(
                f,
                "view {node} lacks {} and does not advance: it cannot answer at the latest version",
                entries_text(*entries)
            ),
            Cause::NoLeader { quorum, silent } => {
                let fail = "writes and reads of the latest version fail";
                match quorum {
                    Some(quorum @ Quorum { voters, responding })
                        if quorum.spare().is_none() && responding + silent.len() < *voters =>
                    {
                        write!(
                            f,
                            "the log has no quorum: {fail} ({responding} of {voters} voters \
                             respond with their logs)"
                        )
                    }
                    Some(quorum @ Quorum { voters, .. }) if quorum.spare().is_none() => {
                        let (count, verb) =
                            (silent.len(), if silent.len() == 1 { "does" } else { "do" });
                        let silent = list(silent, "and");
                        write!(
                            f,
                            "the log has no quorum: {fail} ({count} of {voters} voters {verb} not \
                             respond: {silent})"
                        )
                    }
                    Some(Quorum { voters, responding }) => {
                        write!(
                            f,
                            "the log has no leader: {fail} ({responding} of {voters} voters \
                             respond)"
                        )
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
            Cause::Restoring { node, state, .. } => {
                let state = super::restore_progress(state);
                write!(f, "{node} is {}", one_line(&state.to_string()))
            }
            Cause::ViewLagging { node, entries, is_receiving, .. } => {
                write!(f, "view {node} lags {entries} entries behind the log")?;
                if !is_receiving {
                    write!(f, " and receives none")?;
                }
                write!(f, ": queries use other views")
            }
            Cause::ViewEjected { node, by } => {
                write!(
                    f,
                    "api node {by} has ejected view {node}, which failed or was slower than its \
                     replicas"
                )
            }
            Cause::MissingReplica(gap) => write!(f, "{gap}"),
            Cause::TopologyOutdated { node, holds, topology } if topology.is_empty() => {
                write!(
                    f,
                    "spare {node} has taken over partition {}, and is no longer free",
                    describe(holds)
                )
            }
            Cause::TopologyOutdated { node, holds, topology } => write!(
                f,
                "{node} holds partition {}, and topology.toml says {}: if it loses its disk, it \
                 comes back with the latter",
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
                    false => {
                        write!(f, ": it accepts no entries; writes stop when a majority is full")
                    }
                }
            }
            Cause::LeaderStalled { node, report } => {
                write!(f, "writes and reads of the latest version are held up at {node}: {report}")
            }
            Cause::Ailing { nodes, datacenter, ailment } => {
                f.write_str(&ailments::sentence(nodes, datacenter, ailment))
            }
            Cause::LogNodeWarning { node, warning } => write!(f, "log node {node}: {warning}"),
            Cause::DatacenterDrained { datacenter } => {
                write!(
                    f,
                    "datacenter `{datacenter}` is drained: the leader of the log stays out of it"
                )
            }
            Cause::Config(fault) => write!(f, "{fault}"),
            Cause::CertificatesExpire { nodes, days } => match &nodes[..] {
                [node] => {
                    write!(
                        f,
                        "the certificate of {node} expires {}, and the node stops working then",
                        in_days(*days)
                    )
                }
                _ => write!(
                    f,
                    "the certificates of {} expire, the first one {}, and the nodes stop working \
                     then",
                    list(nodes, "and"),
                    in_days(*days)
                ),
            },
            Cause::RepairGivenUp(record) => f.write_str(&crate::repairs::sentence(record)),
            Cause::BackupsUnknown(why) => {
                write!(f, "it is unknown whether continuous backups are up to date: {why}")
            }
            Cause::Backup { url, fault } => f.write_str(&fault.sentence(url)),
            Cause::QueryQuarantined(suspect) => {
                let (id, nodes) = (suspect.query.fingerprint, nodes_of(suspect));
                write!(
                    f,
                    "query {id:016x} is refused, because it was running when nodes ended or hung \
                     ({nodes})"
                )?;
                match suspect.query.beginning.as_str() {
                    "" => write!(
                        f,
                        "; `beam status` shows its text to administrators, unless it was erased"
                    ),
                    text => write!(f, ": {}", excerpt(text, QUERY_CHARS_MAX)),
                }
            }
            Cause::LogRetention { truncation, options } => {
                f.write_str(&truncation.sentence(options))
            }
        }
    }
}

fn single_points_of_failure(
    f: &mut fmt::Formatter<'_>,
    losses: &[Loss],
    voters: &[Name],
) -> fmt::Result {
    let those = |lacks: fn(&Loss) -> bool| -> Vec<Name> {
        losses.iter().filter(|loss| lacks(loss)).map(|loss| loss.datacenter.clone()).collect()
    };
    let no_quorum = match voters {
        [one] => format!("the log has no quorum (its only voter is {one})"),
        _ => format!("the log has no quorum (its voters are {})", list(voters, "and")),
    };
    let reasons = [
        (those(|loss| loss.has_no_quorum), no_quorum.as_str()),
        (those(|loss| loss.has_no_views), "some data has no view"),
        (those(|loss| loss.has_no_api), "there is no api node"),
    ];
    let mut sentences: Vec<(Vec<Name>, Vec<&str>)> = Vec::new();
    for (names, reason) in reasons.into_iter().filter(|(names, _)| !names.is_empty()) {
        match sentences.last_mut() {
            Some((same, reasons)) if *same == names => reasons.push(reason),
            _ => sentences.push((names, vec![reason])),
        }
    }
    let sentence = |(names, reasons): &(Vec<Name>, Vec<&str>)| {
        let any = if names.len() > 1 { "any one of " } else { "" };
        format!("without {any}{}, {}", datacenters(names), list(reasons, "and"))
    };
    let sentences: Vec<String> = sentences.iter().map(sentence).collect();
    write!(f, "the cluster would not survive the loss of a datacenter: {}", sentences.join("; "))
}

fn stopped_views(f: &mut fmt::Formatter<'_>, nodes: &[Name], problem: &ViewProblem) -> fmt::Result {
    match nodes {
        [one] => write!(f, "view {one} has stopped applying the log: ")?,
        _ => write!(f, "views {} have stopped applying the log: ", list(nodes, "and"))?,
    }
    match problem {
        ViewProblem::CannotApply { index, why } => {
            write!(
                f,
                "entry {index} cannot be applied ({}), so the version before it is served",
                one_line(why)
            )
        }
        ViewProblem::DiskFull => write!(f, "the disk is full"),
        ViewProblem::DiskFailed { why } => write!(f, "the disk has failed ({})", one_line(why)),
        ViewProblem::OtherLog { why } => {
            write!(f, "the log does not continue the data ({}), which is kept", one_line(why))
        }
        ViewProblem::Diverged { why } => {
            write!(
                f,
                "the data has entries that a recovery did not keep ({}), and is being rebuilt",
                one_line(why)
            )
        }
    }
}

fn entries_text(entries: u64) -> String {
    if entries == 1 { "1 entry".into() } else { format!("{entries} entries") }
}

pub(super) fn in_days(days: u64) -> String {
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
                let if_lost = match has_quorum {
                    true => {
                        "if its disk is lost, start it with an empty directory: it is then \
                         replaced automatically"
                    }
                    false => "if the disks of a majority are lost: beam log recover",
                };
                write!(f, "{}\n{if_lost}", start(nodes))
            }
            Remedy::StartNodes(nodes) => f.write_str(&start(nodes)),
            Remedy::StartDatacenter(nodes) => write!(
                f,
                "repair its network, or start {}: beam node --name NAME --data DIR\nif it is lost \
                 for good and the log has a quorum, see \
                 docs/operate/datacenters.md#replace-a-datacenter",
                list(nodes, "and")
            ),
            Remedy::PublishNodes(nodes) => write!(
                f,
                "copy a topology.toml that has {} to all machines; if the cluster uses DNS, also \
                 publish its records\nremove a node that is gone for good from topology.toml, and \
                 a log node also with beam log remove",
                list(nodes, "and")
            ),
            Remedy::SpreadNodes => write!(
                f,
                "to survive that, run log nodes in three datacenters, none with half of the \
                 voters, and views and api nodes in two; see docs/operate/datacenters.md"
            ),
            Remedy::AddMembers { add, promote } => {
                let (nodes, role) =
                    if promote.is_empty() { (add, "learn") } else { (promote, "vote") };
                write!(f, "let {} {role}: {}", list(nodes, "and"), self.commands().join("; "))
            }
            Remedy::RemoveVoters(_) => write!(
                f,
                "its datacenter is not in topology.toml; if it is gone for good: {}\notherwise \
                 copy a topology.toml that has the datacenter to all machines",
                self.commands().concat()
            ),
            Remedy::ReplaceVoter(node) => {
                write!(
                    f,
                    "wait while {node} is replaced automatically; if that does not begin: beam \
                     log replace {node}"
                )
            }
            Remedy::RebuildLog(node) => write!(
                f,
                "wait while {node} archives its log and is replaced; if that does not begin and \
                 repairs are not paused, stop it, and before you start it again: beam log rebuild \
                 --data DIR"
            ),
            Remedy::RebuildDamagedLog { node } => {
                write!(
                    f,
                    "{node} rebuilds its log by itself unless repairs are paused; or stop it, run \
                     beam log rebuild --data DIR on its machine, and start it"
                )
            }
            Remedy::RebuildAndRecoverLog(nodes) => write!(
                f,
                "no majority of sound logs is left: stop the writers, and export the database \
                 first; see \"A log node reports damage\" in docs/recover/recovery.md\nstop {}, \
                 run beam log rebuild --data DIR there, and start again; then: beam log recover",
                list(nodes, "and")
            ),
            Remedy::CheckVoter(node) => write!(
                f,
                "check the network between {node} and the leader, and the disk and log output of \
                 {node}; then restart it\nif its directory was restored from a copy, stop it, run \
                 beam log rebuild --data DIR, and start it"
            ),
            Remedy::RecoverLog => {
                write!(
                    f,
                    "read the plan of a recovery, which changes nothing, then apply it: beam log \
                     recover"
                )
            }
            Remedy::RepairDisks(nodes) => {
                write!(
                    f,
                    "free space on the disk of {}, or repair it; restart a node that does not \
                     continue within a minute",
                    list(nodes, "and")
                )
            }
            Remedy::RepairLogDisk(node) => write!(
                f,
                "repair the disk of {node}, which then returns by itself. While the other voters \
                 have a quorum, you can also start it with a new, empty disk"
            ),
            Remedy::Treat { nodes, ailment } => f.write_str(&ailments::remedy(nodes, ailment)),
            Remedy::PassEntry { nodes, index } => write!(
                f,
                "install a release that can apply entry {index} on {}; if there is none, restore \
                 the version before it\nsee \"An entry that views cannot apply\" in \
                 docs/recover/recovery.md",
                list(nodes, "and")
            ),
            Remedy::AwaitElection => write!(
                f,
                "wait some seconds for an election; if none succeeds, check the network between \
                 the log nodes: beam log members"
            ),
            Remedy::AwaitNode(node) => {
                write!(
                    f,
                    "wait while {node} catches up; if the lag grows, check its disk and processor"
                )
            }
            Remedy::CheckLogConnection(node) => {
                write!(
                    f,
                    "check the network between {node} and the log nodes, and the load and log \
                     output of {node}; then restart it"
                )
            }
            Remedy::CheckLoad(node) => {
                write!(
                    f,
                    "check the load of {node}; queries return to it automatically once it \
                     responds in time"
                )
            }
            Remedy::UpdateTopology { node, lines } => {
                let lines = lines.replace('\n', ", ");
                write!(
                    f,
                    "if no repartitioning is running, set this for {node} in topology.toml: \
                     {lines}"
                )
            }
            Remedy::FinishRepartition(partitions) => {
                write!(
                    f,
                    "if no repartitioning is running, finish the last one: beam views repartition \
                     {partitions}"
                )
            }
            Remedy::FreeDisk(node) => write!(
                f,
                "on {node}, delete aside-* files or enlarge the disk; or truncate the log: beam \
                 log truncate INDEX"
            ),
            Remedy::ReturnDatacenter(datacenter) => {
                write!(f, "when maintenance is over: beam log return {datacenter}")
            }
            Remedy::ResumeBackup(url) => write!(
                f,
                "start its writer with its key, or repair what that reports: beam backup {url} \
                 --follow\nif the backup is no longer wanted: beam backup forget {url}"
            ),
            Remedy::DecideBackup(url, kind) => f.write_str(&super::refusal_choices(url, *kind)),
            Remedy::AwaitBase => {
                f.write_str("wait while the writer copies a base, or repair what it reports")
            }
            Remedy::DrillBackup(url) => {
                write!(
                    f,
                    "a running writer repairs the backup with a new base. Then check it again: \
                     beam backup drill {url}"
                )
            }
            Remedy::AllowQuery(id) => {
                write!(
                    f,
                    "if the query was not the cause, or Beam has been fixed, allow it again: beam \
                     allow {id:016x}"
                )
            }
            Remedy::ResumeRepairs => {
                write!(
                    f,
                    "check the disk, the memory and the network of that machine; then: beam \
                     repairs resume"
                )
            }
            Remedy::Config(remedy) => write!(f, "{remedy}"),
            Remedy::RenewCertificates => write!(
                f,
                "where ca.key is: beam cert renew --publish; if another authority issued them, \
                 renew them there"
            ),
        }
    }
}

impl Remedy {
    /// The commands that help, in order, ready to run but for `DIR` and `INDEX`.
    pub fn commands(&self) -> Vec<String> {
        use crate::coverage::Remedy as Replicas;
        const REBUILD_LOG: &str = "beam log rebuild --data DIR";
        match self {
            Remedy::Replicas(Replicas::Start(nodes))
            | Remedy::StartLogNodes { nodes, has_quorum: true }
            | Remedy::StartNodes(nodes)
            | Remedy::StartDatacenter(nodes) => start_commands(nodes),
            Remedy::StartLogNodes { nodes, has_quorum: false } => {
                [start_commands(nodes), vec!["beam log recover".to_owned()]].concat()
            }
            Remedy::AddMembers { add, promote } => {
                let promoted: Vec<&str> = promote.iter().map(Name::as_str).collect();
                let promotion = (!promote.is_empty())
                    .then(|| format!("beam log promote {}", promoted.join(" ")));
                add.iter().map(|node| format!("beam log add {node}")).chain(promotion).collect()
            }
            Remedy::RemoveVoters(nodes) => {
                vec![format!(
                    "beam log remove {}",
                    nodes.iter().map(Name::as_str).collect::<Vec<_>>().join(" ")
                )]
            }
            Remedy::ReplaceVoter(node) => vec![format!("beam log replace {node}")],
            Remedy::RebuildLog(_) | Remedy::RebuildDamagedLog { .. } => {
                vec![REBUILD_LOG.to_owned()]
            }
            Remedy::RebuildAndRecoverLog(_) => {
                vec![REBUILD_LOG.to_owned(), "beam log recover".to_owned()]
            }
            Remedy::RecoverLog => vec!["beam log recover".to_owned()],
            Remedy::Replicas(Replicas::Repartition(partitions))
            | Remedy::FinishRepartition(partitions) => {
                vec![format!("beam views repartition {partitions}")]
            }
            Remedy::ReturnDatacenter(datacenter) => vec![format!("beam log return {datacenter}")],
            Remedy::FreeDisk(_) => vec!["beam log truncate INDEX".to_owned()],
            Remedy::AwaitElection => vec!["beam log members".to_owned()],
            Remedy::ResumeRepairs => vec!["beam repairs resume".to_owned()],
            Remedy::AllowQuery(id) => vec![format!("beam allow {id:016x}")],
            Remedy::ResumeBackup(url) => vec![format!("beam backup {url} --follow")],
            Remedy::DrillBackup(url) => vec![format!("beam backup drill {url}")],
            Remedy::AwaitBase | Remedy::DecideBackup(..) => Vec::new(),
            Remedy::RenewCertificates => vec!["beam cert renew --publish".to_owned()],
            Remedy::Config(remedy) => remedy.commands(),
            Remedy::Replicas(Replicas::Wait(_) | Replicas::Add(_) | Replicas::Restore)
            | Remedy::PublishNodes(_)
            | Remedy::SpreadNodes
            | Remedy::CheckVoter(_)
            | Remedy::RepairDisks(_)
            | Remedy::RepairLogDisk(_)
            | Remedy::Treat { .. }
            | Remedy::PassEntry { .. }
            | Remedy::AwaitNode(_)
            | Remedy::CheckLogConnection(_)
            | Remedy::CheckLoad(_)
            | Remedy::UpdateTopology { .. } => Vec::new(),
        }
    }
}
