//! The texts of recovery plans, for operators.

use super::logs::LEADER_SILENT_MS;
use super::plan::{NoRecovery, Plan, Source, Warning};
use crate::consensus::group::names;
use beam_wire::ids::Version;
use beam_wire::message::log::{RecoverOrder, RecoverPart};
use std::fmt::{self, Display, Formatter};

/// What is left to do when no version is whole.
const LAST_RESORT: &str = "Start every node whose disk is left, and run this again; otherwise \
                           restore a backup (--restore-from URL)";

/// A plan, and what applying it means.
impl Display for Plan {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let Plan { token, epoch, founder, .. } = self;
        match &self.source {
            Source::Log { first, last, committed } => writeln!(
                f,
                "The log continues from {founder}, with its entries {first} to {last} (known to \
                 be committed: up to {committed}), in epoch {epoch}."
            )?,
            Source::Views { version, views } => writeln!(
                f,
                "The database continues from version {version}, which the views of {} hold whole, \
                 in epoch {epoch}. No log node that responds leads to that version.",
                names(views)
            )?,
            Source::Begun => writeln!(
                f,
                "The log works in epoch {epoch}, at {founder}. Some log nodes do not vote yet."
            )?,
        }
        let archived = format!("its files are renamed to aside-{token:016x}-*, none is deleted");
        for RecoverOrder { node, seen, part, .. } in &self.orders {
            match part {
                RecoverPart::Refound { .. } | RecoverPart::Continue { .. } => {
                    writeln!(f, "  {node}: restarts as the only member, with all its entries")?;
                }
                RecoverPart::Found { .. } if seen.last.is_none() => {
                    writeln!(f, "  {node}: restarts as the only member of a new log")?;
                }
                RecoverPart::Found { .. } => {
                    writeln!(f, "  {node}: restarts as the only member of a new log; {archived}")?;
                }
                RecoverPart::SetAside { .. } => {
                    writeln!(f, "  {node}: restarts empty; {archived}")?
                }
            }
        }
        for joining in &self.joining {
            writeln!(
                f,
                "  {}: copies the log, and becomes a voter unless that is unsafe",
                joining.node
            )?;
        }
        for (node, why) in &self.unreachable {
            writeln!(f, "  {node}: does not respond ({why})")?;
        }
        if !self.warnings.is_empty() {
            writeln!(f, "Before you apply this:")?;
        }
        for warning in &self.warnings {
            writeln!(f, "  {warning}")?;
        }
        write!(f, "Token: {token:016x}")
    }
}

impl Display for Warning {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Warning::EntriesLost { after } => write!(
                f,
                "Entries after {after} are lost, if any were acknowledged: the nodes that respond \
                 hold no later version whole."
            ),
            Warning::ViewsGoBack { views, applied, kept } => write!(
                f,
                "The views of {} have applied acknowledged entries up to {applied}, which the \
                 views of other ranges lack. They go back to {kept}, and their later entries are \
                 lost. A copy of their directories keeps those, in case a view of the other \
                 ranges turns up.",
                names(views)
            ),
            Warning::ViewsApart { views } => write!(
                f,
                "The views of {} have data of another log or epoch. It is not used, and stays on \
                 their disks.",
                names(views)
            ),
            Warning::ViewsSilent { views } => write!(
                f,
                "The views of {} do not respond, and may hold a newer version. If you can, start \
                 them and plan again. When they return later, they give up what the plan has not \
                 kept: copy their directories before you start them.",
                names(views)
            ),
            Warning::LogNotKept { node, last, is_apart: true } => write!(
                f,
                "The log of {node}, which ends at {last}, is not the one that these views have \
                 followed. What was written to it since they parted is archived, and is not in \
                 the database."
            ),
            Warning::LogNotKept { node, last, is_apart: false } => write!(
                f,
                "The log of {node} ends at {last}, but its last entries cannot be applied to what \
                 the views hold. They are archived, and are not in the database."
            ),
            Warning::LostEntriesArchived { node, kept, committed } => write!(
                f,
                "The log of {node} has acknowledged entries from {} to {committed} that the \
                 recovery has not kept. Its archived files may be their last copy.",
                kept.next()
            ),
            Warning::NoEarlierEntries => write!(
                f,
                "The new log has no earlier entries. Change streams need a new snapshot, backups \
                 a new directory, and a write that is retried with an earlier id is refused with \
                 an unknown outcome."
            ),
            Warning::MaybeUncommitted { count: 1, last } => write!(
                f,
                "Entry {last} is kept, although it may not have been committed: its client may \
                 have got an error. If another entry was acknowledged in its place, that one is \
                 lost."
            ),
            Warning::MaybeUncommitted { count, last } => write!(
                f,
                "The last {count} entries, up to {last}, are kept, although some may not have \
                 been committed: their clients may have got errors. If other entries were \
                 acknowledged in their place, those are lost."
            ),
            Warning::OlderEntries { node, first, chosen, chosen_first } => write!(
                f,
                "{node} has entries from {first} on, {chosen} only from {chosen_first} on. The \
                 older ones were truncated, and are archived with the log of {node}."
            ),
            Warning::UnreachableMayRun => write!(
                f,
                "If a node that does not respond still runs somewhere, do not continue: both \
                 sides would accept writes, and those of one side would be lost."
            ),
        }
    }
}

impl Display for NoRecovery {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            NoRecovery::NoReply { whole: Some(version) } => write!(
                f,
                "no log node responds, and the views hold version {version} whole. To continue \
                 from it, start a log node with an empty data directory, and run this again"
            ),
            NoRecovery::NoReply { whole: None } => {
                write!(
                    f,
                    "no log node responds, and the views that respond hold no version whole. \
                     {LAST_RESORT}"
                )
            }
            NoRecovery::NoLog { nodes } => write!(
                f,
                "the log nodes that respond ({}) have no log, and the views that respond hold no \
                 version whole. {LAST_RESORT}",
                names(nodes)
            ),
            NoRecovery::NotWhole { node, first, whole } => {
                write!(
                    f,
                    "the newest log, that of {node}, begins at entry {first}, and the views that \
                     respond cannot continue with it, so a recovery would leave no complete \
                     database. {LAST_RESORT}"
                )?;
                let older = |version: Version| {
                    write!(
                        f,
                        ". The views hold version {version} whole: to continue from that, and \
                         give up the log's later entries, stop the log nodes, move their log \
                         directories away, start them, and run this again"
                    )
                };
                whole.map_or(Ok(()), older)
            }
            NoRecovery::TwoLogs { a, log_a, b, log_b } => write!(
                f,
                "{a} has log {log_a}, and {b} has log {log_b}: one of them was started with the \
                 directory of another database. Stop that node, move its log directory away, \
                 start it, and run this again"
            ),
            NoRecovery::TwoDatabases { following, version, apart } => write!(
                f,
                "there are two databases: the views of {} follow the log, and those of {} hold \
                 version {version} of another history. Stop the views of the one that you give \
                 up, move their view directories away, and run this again",
                names(following),
                names(apart)
            ),
            NoRecovery::OlderRelease { version } => write!(
                f,
                "only views have version {version}, and the older release that has written them \
                 has not recorded its command format. Save their facts with beam export --data"
            ),
            NoRecovery::HasMajority { responding, voters, leader } => {
                write!(f, "the log has its majority: {responding} of {voters} voters respond")?;
                match leader {
                    Some(leader) => write!(f, ", and {leader} leads"),
                    None => write!(f, ". If there is no leader yet, wait a moment"),
                }
            }
            NoRecovery::HasLeader { leader, ms_ago } => {
                write!(
                    f,
                    "the log has its majority: {leader} leads, and a majority responded to it \
                     {ms_ago} ms ago"
                )
            }
            NoRecovery::LeaderElsewhere { node, leader, ms_ago } => {
                let leader = leader
                    .as_ref()
                    .map_or("a leader".into(), |leader| format!("the leader {leader}"));
                let wait = LEADER_SILENT_MS / 1000;
                write!(
                    f,
                    "the log may still have its majority: {node} heard from {leader} {ms_ago} ms \
                     ago, which does not respond here. Run this where it can be reached; if it is \
                     dead, try again in {wait} s"
                )
            }
            NoRecovery::Diverged { a, epoch_a, b, epoch_b } => write!(
                f,
                "the log was recovered on two sides of a partition: {a} is in epoch {epoch_a}, \
                 {b} in epoch {epoch_b}, and neither follows from the other. Choose one side, \
                 stop the log nodes of the other, and move their log directories away; start \
                 them, and run this again"
            ),
            NoRecovery::OtherPlanPending { node, token } => {
                write!(
                    f,
                    "{node} has not carried out the plan {token:016x} yet: wait until it has \
                     restarted"
                )
            }
        }
    }
}

/// What is left to do after a plan was carried out.
pub fn next_steps(plan: &Plan) -> String {
    let mut text = format!("done: the log is in epoch {}", plan.epoch);
    if !plan.unreachable.is_empty() {
        let unreachable = names(plan.unreachable.iter().map(|(node, _)| node));
        text += &format!(
            "\nWhen these run again, with their old disks or with empty ones, run `beam log \
             recover` again to make them voters: {unreachable}"
        );
    }
    text
}
