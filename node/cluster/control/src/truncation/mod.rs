//! How much of the log may be truncated, and what the rest is retained for. Pure: reports of log
//! nodes and views in, a decision out. Api nodes act on it, `beam status` and `beam log info` show
//! it.
//!
//! A view that restarts replays the entries after its verdict checkpoint; everything before is on
//! its disk. So the log may start at the oldest checkpoint of any view, as soon as every range has
//! two durable replicas in each datacenter. While that is not so in one datacenter, nothing is
//! truncated: its views may need all of the log. A log node that responds and lags is sent what it
//! lacks, so that is retained, too. So are the entries that a continuous backup lacks.
//!
//! Past `hold_bytes`, the log no longer waits for nodes that lag or do not respond. It is truncated
//! until it fits: those views bootstrap from replicas, and a log node continues at the log's first
//! entry. Even then each truncated entry must be durable on two views, in two datacenters if there
//! are as many: otherwise the next failure could lose it.
//!
//! A read region is not waited for while it is down, and needs no second replica.
//!
//! A topology of a single node declares that one replica is all there is. Its log waits for that
//! view alone.

mod json;
#[cfg(test)]
mod tests;
mod text;

use crate::coverage::{ViewReport, datacenters, planned};
use beam_wire::message::backup::BackupStatus;
use beam_wire::message::log::LogInfoReply;
use beam_wire::message::view::{ViewState, ViewStatusReply};
use beam_wire::space::overlay;
use beam_wire::topology::Topology;
use beam_wire::{LogIndex, Name, Range, Space, Version};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// What the operator has configured.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TruncateOptions {
    /// The datacenters that have views.
    pub datacenters: BTreeSet<Name>,
    /// The datacenters whose missing replicas do not block truncation.
    pub read_regions: BTreeSet<Name>,
    /// For how long entries are retained while the log is below `hold_bytes`.
    pub keep: Option<Duration>,
    /// The first entry that is retained for that reason. Views know it, if entries have times.
    pub keep_from: Option<LogIndex>,
    /// The continuous backups: the URL of each, and the newest entry that it has.
    pub backups: Vec<(String, Version)>,
    /// The number of newest entries that are retained likewise.
    pub keep_entries: u64,
    /// The size beyond which the log does not wait for nodes that lag or do not respond.
    pub hold_bytes: u64,
    /// The log is not truncated by less than this: each truncation costs a log entry.
    pub min_bytes: u64,
    /// The topology has a single node, so one replica is enough as long as no other node appears.
    pub is_single_node: bool,
}

/// About 300 MB, minutes of writing at full speed: a view whose machine restarts continues without
/// copying.
const KEEP_ENTRIES: u64 = 1_000_000;
/// Days of writing, and a tenth of a common disk.
const HOLD_BYTES: u64 = 64 << 30;
/// A single node has no other node to wait for. Two segments let readers of the change feed
/// continue after a pause.
const SINGLE_NODE_HOLD_BYTES: u64 = 128 << 20;
/// The log is truncated in whole segments, which have this size by default.
const SEGMENT_MIB: u32 = 64;

impl TruncateOptions {
    /// The settings of a topology, or the defaults.
    pub fn of(topology: &Topology) -> TruncateOptions {
        let planned = planned(topology);
        let is_single_node = topology.single_node().is_some();
        let default_hold_bytes = if is_single_node { SINGLE_NODE_HOLD_BYTES } else { HOLD_BYTES };
        TruncateOptions {
            datacenters: datacenters(&planned, &[]).into_iter().cloned().collect(),
            read_regions: topology.read_regions.clone(),
            keep: topology.log.retained_for(),
            keep_from: None,
            backups: Vec::new(),
            keep_entries: topology.log.keep_entries.unwrap_or(if topology.log.keep.is_some() {
                0
            } else {
                KEEP_ENTRIES
            }),
            hold_bytes: topology.log.hold_bytes.unwrap_or(default_hold_bytes),
            min_bytes: u64::from(topology.log.segment_mib.unwrap_or(SEGMENT_MIB)) << 20,
            is_single_node,
        }
    }

    /// Adds the continuous backups. The log does not wait for one that has no entry yet.
    pub fn with_backups<'a>(
        self,
        backups: impl IntoIterator<Item = &'a BackupStatus>,
    ) -> TruncateOptions {
        let archived =
            |status: &BackupStatus| Some((status.report.url.clone(), status.report.archived?));
        TruncateOptions { backups: backups.into_iter().filter_map(archived).collect(), ..self }
    }

    /// Takes the datacenters from a topology that has changed.
    pub fn in_topology(&self, topology: &Topology) -> TruncateOptions {
        let TruncateOptions { datacenters, read_regions, is_single_node, .. } =
            TruncateOptions::of(topology);
        TruncateOptions { datacenters, read_regions, is_single_node, ..self.clone() }
    }

    /// Adds the datacenters of views that DNS names and the topology does not: they count also
    /// while none of their views responds.
    pub fn with<'a>(&self, datacenters: impl IntoIterator<Item = &'a Name>) -> TruncateOptions {
        let mut options = self.clone();
        options.datacenters.extend(datacenters.into_iter().cloned());
        options
    }
}

/// What may be truncated, and what prevents more.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Truncation {
    /// The first entry of the log.
    pub first: LogIndex,
    /// The size of the log on disk.
    pub bytes: u64,
    /// Truncate the entries below this; none if there is too little to truncate.
    pub before: Option<LogIndex>,
    /// What the remaining entries are retained for.
    pub retained_for: Retention,
    /// Past `hold_bytes`: what still needs the entries that are truncated.
    pub despite: Vec<Retention>,
}

/// A reason to retain entries.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Retention {
    /// A range has fewer than two durable replicas in a datacenter, as far as its views respond.
    MissingReplica {
        /// The datacenter.
        datacenter: Name,
        /// The space.
        space: Space,
        /// The range.
        range: Range,
        /// The node that has the only replica.
        only: Option<Name>,
    },
    /// Past `hold_bytes`: a range has no second durable replica, or none in a second datacenter.
    LastReplica {
        /// The space.
        space: Space,
        /// The range.
        range: Range,
    },
    /// A log node has yet to receive entries.
    LogNode {
        /// The node.
        node: Name,
        /// The first entry that it lacks.
        from: LogIndex,
    },
    /// A continuous backup has yet to receive entries.
    Backup {
        /// The URL of the backup.
        url: String,
        /// The first entry that it lacks.
        from: LogIndex,
    },
    /// A view replays entries when it restarts.
    View {
        /// The node of the view.
        node: Name,
        /// The datacenter of the view.
        datacenter: Name,
        /// The first entry that it replays.
        from: LogIndex,
    },
    /// The newest entries are retained (`keep_entries`) while the log is below `hold_bytes`.
    KeepEntries {
        /// The first of them.
        from: LogIndex,
    },
    /// Recent entries are retained (`keep`) while the log is below `hold_bytes`.
    Keep {
        /// For how long.
        duration: Duration,
        /// The first of them.
        from: LogIndex,
    },
}

impl Retention {
    /// The first retained entry, if this is a reason that a healthy cluster has.
    fn usual_from(&self) -> Option<LogIndex> {
        match self {
            Retention::View { from, .. }
            | Retention::Backup { from, .. }
            | Retention::KeepEntries { from }
            | Retention::Keep { from, .. } => Some(*from),
            Retention::MissingReplica { .. }
            | Retention::LastReplica { .. }
            | Retention::LogNode { .. } => None,
        }
    }
}

impl Truncation {
    /// Whether an operator should know: the log grows because of a missing replica or a lagging
    /// node, or is truncated although some nodes need the entries.
    pub fn needs_attention(&self, options: &TruncateOptions) -> bool {
        let is_blocked = self.retained_for.usual_from().is_none();
        (is_blocked && self.bytes >= options.min_bytes) || !self.despite.is_empty()
    }
}

/// Decides from the reports of views and log nodes. None if no log node responds.
pub fn decide<'a>(
    options: &TruncateOptions,
    views: &[ViewReport<'_>],
    nodes: impl IntoIterator<Item = &'a LogInfoReply>,
) -> Option<Truncation> {
    let nodes: Vec<&LogInfoReply> = nodes.into_iter().collect();
    // The node that is most up to date: others may not know the newest epoch, leader or truncation
    // yet.
    let log =
        *nodes.iter().max_by_key(|info| (info.epoch, info.term, info.committed, info.first))?;
    let (first, bytes) = (log.first, log.bytes);
    let end = log.committed.map_or(first, LogIndex::next);
    let entries = end.0.saturating_sub(first.0).max(1);
    // Truncated entries in the oldest segment still take space, and count as part of the others.
    let bytes_per_entry = (bytes / entries).max(1);

    let replicas: Vec<DurableView<'_>> =
        views.iter().filter_map(|view| DurableView::of(view, log)).collect();
    let mut all = options
        .datacenters
        .iter()
        .chain(views.iter().map(|view| view.datacenter))
        .collect::<BTreeSet<_>>();
    // If only read regions have views, they are all that could hold the data.
    if all.iter().any(|datacenter| !options.read_regions.contains(*datacenter)) {
        all.retain(|datacenter| !options.read_regions.contains(*datacenter));
    }
    let nodes_known =
        views.iter().map(|view| view.node).chain(log.members.iter().map(|member| &member.node));
    let is_alone =
        options.is_single_node && all.len() == 1 && nodes_known.collect::<BTreeSet<_>>().len() <= 1;
    let copies = if is_alone { 1 } else { 2 };
    let missing: Vec<Retention> = all
        .iter()
        .filter_map(|datacenter| missing_replica(datacenter, &replicas, copies))
        .collect();
    let oldest = views.iter().filter_map(replay_of).min();
    let newest_from = LogIndex(end.0.saturating_sub(options.keep_entries));
    let kept = match options.keep.zip(options.keep_from) {
        Some((duration, from)) if from < newest_from => Retention::Keep { duration, from },
        _ => Retention::KeepEntries { from: newest_from },
    };
    // After a recovery, it is unknown how much of a backup the log still has, until the writer has
    // looked.
    let lacked_by = |(url, archived): &(String, Version)| {
        let from = if Some(archived.epoch) == log.epoch {
            archived.index.next().max(first)
        } else {
            first
        };
        Retention::Backup { url: url.clone(), from }
    };
    let backups: Vec<Retention> = options.backups.iter().map(lacked_by).collect();
    let kept = [&kept]
        .into_iter()
        .chain(&backups)
        .min_by_key(|reason| reason.usual_from())
        .unwrap_or(&kept)
        .clone();
    let retained_for = match (missing.first(), oldest) {
        (Some(missing), _) => missing.clone(),
        (None, Some(replay)) if Some(replay.from) < kept.usual_from() => replay.into(),
        (None, _) => kept,
    };
    // Up to here, no node needs the entries.
    let unneeded = retained_for.usual_from().map_or(first, |from| from.max(first));

    // Past the limit, truncate until the log fits.
    let fits_from = LogIndex(end.0.saturating_sub(options.hold_bytes / bytes_per_entry));
    let is_forced = bytes > options.hold_bytes && fits_from > unneeded;
    let (before, retained_for) =
        match is_forced.then(|| replicated_before(&replicas, copies, all.len() > 1)) {
            None => (unneeded, retained_for),
            Some(Ok(safe)) => (fits_from.min(safe).max(unneeded), retained_for),
            Some(Err(_)) if is_alone => (unneeded, retained_for),
            Some(Err(last_replica)) => (unneeded, last_replica),
        };
    // What a log node lacks is retained for it, up to the limit.
    let must_truncate_before =
        if bytes > options.hold_bytes { fits_from.max(first) } else { first };
    let lacking = lacking(log, &nodes);
    let (before, retained_for) = match lacking.first() {
        Some((from, node)) if must_truncate_before.max(*from) < before => (
            must_truncate_before.max(*from),
            Retention::LogNode { node: (*node).clone(), from: *from },
        ),
        _ => (before, retained_for),
    };
    let mut despite = Vec::new();
    if before > unneeded {
        despite.extend(missing);
        despite.extend(backups.into_iter().filter(|backup| backup.usual_from() < Some(before)));
        despite.extend(
            views
                .iter()
                .filter_map(replay_of)
                .filter(|replay| replay.from < before)
                .map(Retention::from),
        );
    }
    let overtaken = lacking.into_iter().filter(|(from, _)| *from < before);
    despite.extend(overtaken.map(|(from, node)| Retention::LogNode { node: node.clone(), from }));
    let gain = (before.0 - first.0).saturating_mul(bytes_per_entry);
    let is_worth_it = before > first && gain >= options.min_bytes && before < end;
    Some(Truncation { first, bytes, before: is_worth_it.then_some(before), retained_for, despite })
}

/// The highest index before which the log can be truncated, so that each range keeps a view that
/// can restart. Returns none if some range has no such view among those that respond.
pub fn last_copy_needs(views: &[ViewReport<'_>], log: &LogInfoReply) -> Option<LogIndex> {
    let replicas = Vec::from_iter(views.iter().filter_map(|view| DurableView::of(view, log)));
    replicated_before(&replicas, 1, false).ok()
}

/// The first entry that each responding member of the log lacks, lowest first. The log does not
/// wait for members that do not respond.
fn lacking<'a>(log: &LogInfoReply, nodes: &[&'a LogInfoReply]) -> Vec<(LogIndex, &'a Name)> {
    let leader =
        nodes.iter().find(|node| node.term == log.term && node.leader.as_ref() == Some(&node.node));
    // A node's last entries may not be on its disk yet: the leader knows which are.
    let held = |node: &LogInfoReply| {
        let member = leader
            .and_then(|leader| leader.members.iter().find(|member| member.raft_id == node.raft_id));
        member.and_then(|member| member.matched).or(node.last)
    };
    let is_member =
        |node: &LogInfoReply| log.members.iter().any(|member| member.raft_id == node.raft_id);
    // A node of an earlier epoch did not take part in a recovery, and is sent nothing.
    let is_replicated_to =
        |node: &LogInfoReply| is_member(node) && (node.epoch.is_none() || node.epoch == log.epoch);
    let lacks_from =
        |node: &LogInfoReply| held(node).map_or(LogIndex(0), LogIndex::next).max(log.first);
    let members = nodes.iter().filter(|node| is_replicated_to(node));
    let mut lacking: Vec<_> = members.map(|node| (lacks_from(node), &node.node)).collect();
    lacking.sort_unstable();
    lacking
}

/// What a view replays when it restarts: the log from an entry on.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Replay<'a> {
    from: LogIndex,
    node: &'a Name,
    datacenter: &'a Name,
}

impl From<Replay<'_>> for Retention {
    fn from(Replay { from, node, datacenter }: Replay<'_>) -> Retention {
        Retention::View { node: node.clone(), datacenter: datacenter.clone(), from }
    }
}

/// Returns what a view replays when it restarts. Returns none for an empty view: it copies from
/// replicas, or starts at the log's first entry.
fn replay_of<'a>(view: &ViewReport<'a>) -> Option<Replay<'a>> {
    let ViewReport { node, datacenter, status } = *view;
    let (has_applied_none, has_no_checkpoint) =
        (status.applied == LogIndex(0), status.checkpoint == LogIndex(0));
    // If the newest checkpoint is not durable, a crash leaves an earlier one, whose index is not
    // reported.
    let is_durable = has_applied_none || status.checkpoint <= status.durable;
    let from =
        if has_no_checkpoint || !is_durable { LogIndex(0) } else { status.checkpoint.next() };
    (!(has_applied_none && has_no_checkpoint)).then_some(Replay { from, node, datacenter })
}

/// A view whose disk has everything before the entries that it replays.
struct DurableView<'a> {
    replay: Replay<'a>,
    status: &'a ViewStatusReply,
}

impl<'a> DurableView<'a> {
    fn of(view: &ViewReport<'a>, log: &LogInfoReply) -> Option<DurableView<'a>> {
        let status = view.status;
        // A draining view may be deleted. One that bootstraps after a restart has what it had.
        let stays = matches!(status.state, ViewState::Serving | ViewState::Booting);
        let is_durable = status.epoch == log.epoch && stays && status.applied > LogIndex(0);
        is_durable.then_some(DurableView { replay: replay_of(view)?, status })
    }
}

fn ranges_of<'a>(
    views: impl Iterator<Item = &'a DurableView<'a>>,
    space: Space,
) -> Vec<(Range, Replay<'a>)> {
    let of_space = |view: &'a DurableView<'a>| {
        let served = view.status.serves.iter().filter(move |served| served.space == space);
        served.map(move |served| (served.range, view.replay))
    };
    views.flat_map(of_space).collect()
}

/// The first range with fewer than `copies` durable replicas in a datacenter.
fn missing_replica(
    datacenter: &Name,
    views: &[DurableView<'_>],
    copies: usize,
) -> Option<Retention> {
    Space::ALL.into_iter().find_map(|space| {
        let here = views.iter().filter(|view| view.replay.datacenter == datacenter);
        overlay(&ranges_of(here, space)).into_iter().find_map(|(range, holders)| {
            let nodes: BTreeSet<&Name> = holders.iter().map(|replay| replay.node).collect();
            let only = nodes.first().map(|node| (*node).clone());
            let missing =
                || Retention::MissingReplica { datacenter: datacenter.clone(), space, range, only };
            (nodes.len() < copies).then(missing)
        })
    })
}

/// The index before which every range is durable on `copies` nodes, and in two datacenters if
/// asked.
fn replicated_before(
    views: &[DurableView<'_>],
    copies: usize,
    in_two_datacenters: bool,
) -> Result<LogIndex, Retention> {
    let mut safe = LogIndex(u64::MAX);
    for space in Space::ALL {
        for (range, holders) in overlay(&ranges_of(views.iter(), space)) {
            let by_node =
                nth_highest(copies, holders.iter().map(|replay| (replay.node, replay.from)));
            let by_datacenter =
                nth_highest(2, holders.iter().map(|replay| (replay.datacenter, replay.from)));
            let last_copy = if in_two_datacenters { by_node.min(by_datacenter) } else { by_node };
            safe = safe.min(last_copy.ok_or(Retention::LastReplica { space, range })?);
        }
    }
    Ok(safe)
}

/// Takes the highest index of each name, and returns the `n`th highest of these, counted from 1.
fn nth_highest<'a>(
    n: usize,
    indexes: impl Iterator<Item = (&'a Name, LogIndex)>,
) -> Option<LogIndex> {
    let mut highest: BTreeMap<&Name, LogIndex> = BTreeMap::new();
    for (name, index) in indexes {
        let known = highest.entry(name).or_insert(index);
        *known = index.max(*known);
    }
    let mut all: Vec<LogIndex> = highest.into_values().collect();
    all.sort_unstable();
    all.iter().rev().nth(n - 1).copied()
}
