//! Decides how a database continues whose log has lost its majority. No I/O.
//!
//! It continues from the newest version that is left whole. That is the end of the newest
//! [log](super::logs), unless the [views](super::copies) hold a newer one: then a new log begins
//! after theirs. Either way one node begins a new epoch, the logs of the others are archived, and
//! they join it.
//!
//! There is no plan while the log may still have its majority and views follow it, nor if no
//! version is whole. Nothing is done twice: the token of a plan is a hash of everything it depends
//! on, and each node compares its state with the one that the plan saw. The number of the new epoch
//! comes from the same hash: two plans, made on two sides of a partition, get two epochs, and the
//! nodes of one refuse those of the other.

use super::copies::{Copies, Relation, WholeVersion, nodes_of};
use super::logs::{Logs, Responding};
use super::survey::{Survey, ViewData};
use crate::types::LogNode;
use beam_wire::codec;
use beam_wire::ids::{Epoch, LogIndex, Name, Version};
use beam_wire::message::log::{
    Base, EpochStart, LogEnd, LogIdentity, Member, RecoverOrder, RecoverPart, shared_up_to,
};
use beam_wire::probe::{Bug, is_planted};
use serde::Serialize;

/// The range from which the step to the new epoch is drawn: two plans get the same epoch once in a
/// million times.
const EPOCHS_DRAWN: u64 = 1 << 20;

/// How the database continues.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Plan {
    /// Identifies the plan, and the state of the nodes that it was made from.
    pub token: u64,
    /// The epoch in which the log continues.
    pub epoch: Epoch,
    /// The log or the version of the views that the epoch continues from.
    pub source: Source,
    /// The node that begins the epoch, or is in it already.
    pub founder: Name,
    /// What each node has to do, the founder first.
    pub orders: Vec<RecoverOrder>,
    /// The nodes that become voters afterwards.
    pub joining: Vec<LogNode>,
    /// Log nodes that do not respond, and why.
    pub unreachable: Vec<(Name, String)>,
    /// What the operator must know before applying the plan.
    pub warnings: Vec<Warning>,
}

/// What an epoch continues from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Source {
    /// The founder's log.
    Log {
        first: LogIndex,
        last: LogIndex,
        /// The last entry that a log node or a view knows to be committed.
        committed: LogIndex,
    },
    /// A version that these views hold whole.
    Views { version: Version, views: Vec<Name> },
    /// The epoch has begun, and works.
    Begun,
}

/// What an operator must know before applying a plan.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Warning {
    /// Acknowledged entries after this one are lost, if there are any.
    EntriesLost { after: LogIndex },
    /// The last entries are kept without knowing whether they were committed. A later leader may
    /// have acknowledged others in their place.
    MaybeUncommitted { count: u64, last: LogIndex },
    /// These views have acknowledged entries up to `applied` that the views of other ranges lack.
    /// They go back to `kept`.
    ViewsGoBack { views: Vec<Name>, applied: LogIndex, kept: LogIndex },
    /// These views have data that the plan does not continue.
    ViewsApart { views: Vec<Name> },
    /// These view nodes may have a newer version.
    ViewsSilent { views: Vec<Name> },
    /// A node has older entries than the chosen one. They were truncated, and are archived.
    OlderEntries { node: Name, first: LogIndex, chosen: Name, chosen_first: LogIndex },
    /// The newest log has entries that the views don't. They are archived.
    LogNotKept { node: Name, last: Version, is_apart: bool },
    /// A superseded log has committed entries up to `committed`, of which the database has kept
    /// those up to `kept`.
    LostEntriesArchived { node: Name, kept: LogIndex, committed: LogIndex },
    /// The entries up to the views' version are in no log.
    NoEarlierEntries,
    /// If the unreachable nodes still run, both sides accept writes.
    UnreachableMayRun,
}

/// Why there is no plan.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NoRecovery {
    /// No log node responds. The views hold this version whole.
    NoReply { whole: Option<Version> },
    /// No responding node has a log, and the views hold no version whole.
    NoLog { nodes: Vec<Name> },
    /// The newest log was truncated, and the views do not hold everything before its first entry.
    NotWhole { node: Name, first: LogIndex, whole: Option<Version> },
    /// A majority of the voters responds.
    HasMajority { responding: usize, voters: usize, leader: Option<Name> },
    /// A leader responds that has a majority.
    HasLeader { leader: Name, ms_ago: u64 },
    /// A node recently heard from a leader that does not respond here.
    LeaderElsewhere { node: Name, leader: Option<Name>, ms_ago: u64 },
    /// The log was recovered on two sides of a partition.
    Diverged { a: Name, epoch_a: Epoch, b: Name, epoch_b: Epoch },
    /// Two nodes have different logs.
    TwoLogs { a: Name, log_a: LogIdentity, b: Name, log_b: LogIdentity },
    /// Views follow the log, and others hold a version of another history.
    TwoDatabases { following: Vec<Name>, version: Version, apart: Vec<Name> },
    /// Only views have this version, and an older release has not recorded its command format.
    OlderRelease { version: Version },
    /// A node has not carried out an earlier plan yet.
    OtherPlanPending { node: Name, token: u64 },
}

/// Makes the plan.
pub fn plan(cluster: &Name, survey: &Survey) -> Result<Plan, NoRecovery> {
    let logs = Logs::of(survey)?;
    let majority = logs.majority();
    let has_majority =
        matches!(majority, Some(NoRecovery::HasLeader { .. } | NoRecovery::HasMajority { .. }));
    let copies =
        Copies::new(survey, logs.newest.map(|newest| newest.state), logs.committed(), has_majority);
    let newest_whole = copies.whole_versions().iter().map(|whole| whole.version).max();
    if logs.all.is_empty() {
        return Err(NoRecovery::NoReply { whole: newest_whole });
    }
    let is_log_usable = copies.can_continue_with_log();
    let planner = Planner { cluster, survey, logs, copies };
    let newer = match majority {
        Some(NoRecovery::LeaderElsewhere { .. }) => None,
        _ => planner.newer_than_log(has_majority, is_log_usable),
    };
    // Where views follow the log, the operator decides which of the two databases is given up.
    let rivals = newer.as_ref().and_then(|whole| planner.two_databases(whole));
    let not_whole = |newest: Responding<'_>| NoRecovery::NotWhole {
        node: newest.name.clone(),
        first: newest.info().first,
        whole: newest_whole,
    };
    let are_views_stranded =
        !is_log_usable && planner.copies.with_relation(Relation::Lost).next().is_some();
    let newer = if rivals.is_some() { None } else { newer };
    let plan = match (newer, planner.logs.newest, majority) {
        (Some(whole), ..) => planner.continue_views(&whole)?,
        (None, Some(newest), Some(majority)) => {
            let why_not = if are_views_stranded { not_whole(newest) } else { majority };
            planner.complete(newest).ok_or(rivals.unwrap_or(why_not))?
        }
        (None, Some(newest), None) if is_log_usable => planner.continue_log(newest),
        (None, Some(newest), None) => return Err(not_whole(newest)),
        (None, None, _) => {
            return Err(NoRecovery::NoLog {
                nodes: planner.logs.all.iter().map(|node| node.name.clone()).collect(),
            });
        }
    };
    planner.with_token(plan)
}

struct Planner<'a> {
    cluster: &'a Name,
    survey: &'a Survey,
    logs: Logs<'a>,
    copies: Copies<'a>,
}

impl Planner<'_> {
    /// The newest version that views hold whole, and that the log does not lead to.
    fn newer_than_log(&self, has_majority: bool, is_log_usable: bool) -> Option<WholeVersion> {
        let Self { logs, copies, .. } = self;
        let is_newer = |whole: &WholeVersion| {
            let Version { epoch, index } = whole.version;
            match logs.newest {
                Some(newest) if !whole.is_apart && Some(epoch) == newest.epoch() => {
                    !has_majority
                        && (index > copies.committed
                            || (index == copies.committed && !is_log_usable))
                }
                // An earlier recovery gave these entries up. They are taken back only if the
                // database cannot be built from the log.
                Some(newest) if !whole.is_apart => {
                    !is_log_usable
                        && Some(index) > shared_up_to(&newest.state.reply.status.epochs, epoch)
                }
                _ => true,
            }
        };
        let newest = copies
            .whole_versions()
            .into_iter()
            .filter(is_newer)
            .max_by_key(|whole| (whole.version, whole.log));
        // The common past gives up all writes since an earlier recovery. Any view that is still to
        // come may make that loss unnecessary.
        let are_all_views_known =
            self.survey.silent_views.is_empty() && !self.survey.has_starting_views;
        if newest.is_none() && !is_log_usable && are_all_views_known {
            return copies.common_past();
        }
        newest
    }

    fn two_databases(&self, whole: &WholeVersion) -> Option<NoRecovery> {
        // After a recovery, such a view would take its own entry at that index for the one that was
        // kept.
        let is_mistakable =
            |view: &ViewData| view.place.log == whole.log && view.place.version >= whole.version;
        let following = || self.copies.with_relation(Relation::Within);
        let are_two = whole.is_apart
            && (self.copies.followers_cover_everything() || following().any(is_mistakable));
        are_two.then(|| NoRecovery::TwoDatabases {
            following: nodes_of(following()),
            version: whole.version,
            apart: whole.views.clone(),
        })
    }

    /// The plan in which the newest log begins an epoch.
    fn continue_log(&self, newest: Responding<'_>) -> Plan {
        let (first, last) = (newest.info().first, newest.info().last.unwrap_or_default());
        let epoch = self.new_epoch(newest, None);
        let committed = self.copies.committed;
        let kept = if is_planted(Bug::RecoveryKeepsOtherReaders) { last } else { committed };
        let part = RecoverPart::Continue { epoch, committed: kept };
        let mut warnings = vec![Warning::EntriesLost { after: last }];
        if last > committed {
            warnings.push(Warning::MaybeUncommitted { count: last.0 - committed.0, last });
        }
        warnings.extend(going_back(self.copies.with_relation(Relation::Ahead), committed));
        let apart = nodes_of(self.copies.with_relation(Relation::Apart));
        warnings.extend((!apart.is_empty()).then_some(Warning::ViewsApart { views: apart }));
        for node in self.logs.current().filter(|node| node.info().first < first) {
            warnings.push(Warning::OlderEntries {
                node: node.name.clone(),
                first: node.info().first,
                chosen: newest.name.clone(),
                chosen_first: first,
            });
        }
        self.begin(newest, part, epoch, Source::Log { first, last, committed }, warnings)
    }

    /// The plan in which a new log begins after a version of the views.
    fn continue_views(&self, whole: &WholeVersion) -> Result<Plan, NoRecovery> {
        let WholeVersion { version, log, format, views, is_apart } = whole.clone();
        // Prefer an empty node as the founder: it has nothing to archive before the epoch exists.
        let founder =
            self.logs.all.iter().copied().min_by_key(|node| (node.epoch().is_some(), node.name));
        let (founder, format) = founder.zip(format).ok_or(NoRecovery::OlderRelease { version })?;
        let epoch = self.new_epoch(founder, Some(version));
        let mut epochs = match self.logs.newest {
            Some(newest) if !is_apart => newest.state.reply.status.epochs.clone(),
            // Views know their own epoch only, so nothing of an earlier one is known to be kept.
            _ => vec![EpochStart { epoch: version.epoch, kept: LogIndex(0) }],
        };
        epochs.retain(|start| start.epoch > Epoch(1) && start.epoch <= version.epoch);
        let part = RecoverPart::Found { base: Base { version, epoch, format }, epochs, log };

        let mut warnings = vec![Warning::EntriesLost { after: version.index }];
        let holders = self.survey.views.iter().filter(|view| views.contains(&view.node));
        warnings.extend(going_back(holders, version.index));
        if let Some(newest) = self.logs.newest {
            let last = Version {
                epoch: newest.epoch().unwrap_or(epoch),
                index: newest.info().last.unwrap_or_default(),
            };
            if is_apart || last > version {
                warnings.push(Warning::LogNotKept { node: newest.name.clone(), last, is_apart });
            }
            if !is_apart && Some(version.epoch) == newest.epoch() {
                warnings.extend(self.lost_entries(newest));
            }
        }
        warnings.push(Warning::NoEarlierEntries);
        Ok(self.begin(founder, part, epoch, Source::Views { version, views }, warnings))
    }

    /// The plan in which one node begins an epoch, and all others join it.
    fn begin(
        &self,
        founder: Responding<'_>,
        part: RecoverPart,
        epoch: Epoch,
        source: Source,
        mut warnings: Vec<Warning>,
    ) -> Plan {
        let others = || self.logs.all.iter().copied().filter(|node| node.name != founder.name);
        let archive = RecoverPart::SetAside { epoch, founder: founder.name.clone() };
        let archived = others()
            .filter(|node| node.info().epoch.is_some())
            .map(|node| order(node, archive.clone()));
        let orders = [order(founder, part)].into_iter().chain(archived).collect();
        let unreachable = self.unreachable();
        let silent = &self.survey.silent_views;
        warnings
            .extend((!silent.is_empty()).then(|| Warning::ViewsSilent { views: silent.clone() }));
        warnings.extend((!unreachable.is_empty()).then_some(Warning::UnreachableMayRun));
        let joining = others().map(log_node).collect();
        let founder = founder.name.clone();
        Plan { token: 0, epoch, source, founder, orders, joining, unreachable, warnings }
    }

    /// The plan for a log that works: the steps that an earlier recovery or a restore has left
    /// undone. None if there are no such steps.
    fn complete(&self, newest: Responding<'_>) -> Option<Plan> {
        let epoch = newest.epoch()?;
        let founder = newest.name.clone();
        let members = &newest.info().members;
        let archive = RecoverPart::SetAside { epoch, founder: founder.clone() };
        let orders = self.logs.superseded().map(|node| order(node, archive.clone())).collect();
        let should_vote = |node: &Responding<'_>| {
            let mut listed = members.iter().filter(|member| member.node == *node.name).peekable();
            match listed.peek() {
                // A node with a log of this epoch was removed by an operator.
                None => node.epoch() != Some(epoch),
                // Learners may be wanted as such. A voter that has lost its disk replaces itself.
                Some(_) => listed.all(|member| !member.voter) && depend_on_one_datacenter(members),
            }
        };
        let joining: Vec<_> =
            self.logs.all.iter().copied().filter(should_vote).map(log_node).collect();
        let source = Source::Begun;
        let unreachable = self.unreachable();
        let warnings = self.lost_entries(newest);
        let plan =
            Plan { token: 0, epoch, source, founder, orders, joining, unreachable, warnings };
        (!plan.orders.is_empty() || !plan.joining.is_empty()).then_some(plan)
    }

    /// A warning for each superseded log that has acknowledged entries which the newest log lacks.
    fn lost_entries(&self, newest: Responding<'_>) -> Vec<Warning> {
        let has_lost_entries = |node: Responding<'_>| {
            let kept = shared_up_to(&newest.state.reply.status.epochs, node.epoch()?)?;
            let committed = node.info().committed.filter(|committed| *committed > kept)?;
            Some(Warning::LostEntriesArchived { node: node.name.clone(), kept, committed })
        };
        self.logs.superseded().filter_map(has_lost_entries).collect()
    }

    /// An epoch above all that a log node or the views' version is in.
    fn new_epoch(&self, founder: Responding<'_>, base: Option<Version>) -> Epoch {
        let newest = self
            .logs
            .all
            .iter()
            .map(|node| node.info().epoch)
            .max()
            .flatten()
            .max(base.map(|base| base.epoch));
        let drawn =
            hash(&(self.cluster, "epoch", founder.name, base, self.log_ends())) % EPOCHS_DRAWN;
        Epoch(newest.map_or(1, |epoch| epoch.0) + 1 + drawn)
    }

    fn unreachable(&self) -> Vec<(Name, String)> {
        let why = |(node, state): &(Name, Result<_, String>)| {
            Some((node.clone(), state.as_ref().err()?.clone()))
        };
        self.survey.nodes.iter().filter_map(why).collect()
    }

    /// The state of the log nodes that a new epoch depends on.
    fn log_ends(&self) -> Vec<(&Name, LogEnd)> {
        let mut log_ends: Vec<_> =
            self.logs.all.iter().map(|node| (node.name, node.state.reply.end())).collect();
        log_ends.sort();
        log_ends
    }

    /// Sets the token, unless a node still has to carry out another plan. The token omits state
    /// that changes without affecting the plan, such as the end of a log that works.
    fn with_token(&self, mut plan: Plan) -> Result<Plan, NoRecovery> {
        let ordered: Vec<_> = plan.orders.iter().map(|order| (&order.node, &order.seen)).collect();
        let token = hash(&(self.cluster, "plan", plan.epoch, ordered, &plan.joining));
        let pending = |node: &Responding<'_>| {
            Some((node.name.clone(), node.state.reply.pending.filter(|other| *other != token)?))
        };
        if let Some((node, token)) = self.logs.all.iter().find_map(pending) {
            return Err(NoRecovery::OtherPlanPending { node, token });
        }
        plan.token = token;
        plan.orders.iter_mut().for_each(|order| order.token = token);
        Ok(plan)
    }
}

fn order(node: Responding<'_>, part: RecoverPart) -> RecoverOrder {
    RecoverOrder { token: 0, node: node.name.clone(), seen: node.state.reply.end(), part }
}

fn log_node(node: Responding<'_>) -> LogNode {
    LogNode { node: node.name.clone(), datacenter: node.state.datacenter.clone() }
}

/// The warning about the views that have applied entries beyond `kept`, if there are any.
fn going_back<'a>(views: impl Iterator<Item = &'a ViewData>, kept: LogIndex) -> Option<Warning> {
    let ahead: Vec<_> = views.filter(|view| view.place.version.index > kept).collect();
    let applied = ahead.iter().map(|view| view.place.version.index).max()?;
    Some(Warning::ViewsGoBack { views: nodes_of(ahead.into_iter()), applied, kept })
}

/// Whether the loss of one datacenter would leave the voters without a majority.
fn depend_on_one_datacenter(members: &[Member]) -> bool {
    let voters: Vec<_> = members.iter().filter(|member| member.voter).collect();
    let left_without =
        |lost: &Name| voters.iter().filter(|voter| voter.datacenter != *lost).count();
    voters.iter().any(|voter| 2 * left_without(&voter.datacenter) <= voters.len())
}

fn hash(value: &impl Serialize) -> u64 {
    let hash = blake3::hash(&codec::encode(value));
    u64::from_le_bytes(hash.as_bytes()[..8].try_into().expect("a hash has 32 bytes"))
}

#[cfg(test)]
mod tests;
