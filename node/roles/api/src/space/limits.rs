//! How many bytes may be admitted, given what the nodes have reported: decided here, without I/O
//! and without a clock.

use super::ledger::Position;
use beam_control::redundancy::{Shortfall, Voters};
use beam_wire::message::log::Member;
use beam_wire::message::space::{NodeSpaceReply, Room};
use beam_wire::space::overlay;
use beam_wire::{Name, Space};
use std::collections::BTreeMap;
use std::fmt;

/// An insert takes at most about this many times its bytes in a view: a short fact has 13 bytes in
/// a command and 25 in segments.
const VIEW_GROWTH: u64 = 2;

/// What a node has reported.
pub(super) struct Report {
    pub reply: NodeSpaceReply,
    /// The bytes of the ledger that the node's log has, and those that its views have applied.
    in_log_bytes: u64,
    in_views_bytes: u64,
}

impl Report {
    /// `asked` is the position of the ledger when the node was asked, and `before` its previous
    /// report.
    pub fn new(reply: NodeSpaceReply, asked: Position, before: Option<&Report>) -> Report {
        // A view that lacks the newest insert counts only with the bytes of its previous report.
        let is_behind = reply.instances.iter().any(|view| view.applied < asked.newest);
        let in_views_bytes = match before {
            Some(before) if is_behind => before.in_views_bytes,
            _ => asked.appended_bytes,
        };
        Report { reply, in_log_bytes: asked.appended_bytes, in_views_bytes }
    }
}

/// The voters whose disks decide whether the log takes further entries.
#[derive(Default)]
pub(super) struct LogQuorum {
    /// The voters that count towards the quorum, or would count if they had room.
    pub voters: Vec<Name>,
    /// The number of voters that must store an entry.
    pub size: usize,
}

impl LogQuorum {
    pub fn of(voters: Voters<'_>) -> LogQuorum {
        let counts = |voter: &&Member| matches!(voters.check(voter), Ok(()) | Err(Shortfall::Full));
        let counting = voters.all().filter(counts).map(|voter| voter.node.clone());
        LogQuorum { voters: counting.collect(), size: voters.quorum() }
    }
}

/// The limits of the views and of the log. A limit is missing while no node has reported for it.
#[derive(Default)]
pub(super) struct Limits(Vec<Limit>);

/// The disk that decides whether an insert fits, either into the views or into the log.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Limit {
    disk: Disk,
    node: Name,
    room: Room,
    /// The bytes of the ledger that were on the disk when it had that room.
    counted_bytes: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Disk {
    Views,
    Log,
}

/// Why an insert does not fit.
#[derive(Debug)]
pub(super) struct Shortage {
    limit: Limit,
    /// Whether the insert alone exceeds the room. Otherwise it may fit once the earlier inserts are
    /// applied.
    pub is_certain: bool,
}

impl Limit {
    /// The bytes of inserts that fit.
    fn room_bytes(&self) -> u64 {
        self.room.for_inserts() / if self.disk == Disk::Views { VIEW_GROWTH } else { 1 }
    }

    /// The total of admitted bytes at which the room is used up.
    fn end_bytes(&self) -> u64 {
        self.counted_bytes.saturating_add(self.room_bytes())
    }
}

impl Limits {
    pub fn of(reports: &BTreeMap<Name, Report>, quorum: &LogQuorum) -> Limits {
        Limits(of_views(reports).into_iter().chain(of_log(reports, quorum)).collect())
    }

    /// The bytes that inserts may still take on the last replica of a range.
    pub fn room_in_views(&self) -> u64 {
        self.0
            .iter()
            .find(|limit| limit.disk == Disk::Views)
            .map_or(u64::MAX, |limit| limit.room.for_inserts())
    }

    /// Returns the shortage of room, or none if `bytes` fit after the `admitted_bytes` of earlier
    /// inserts.
    pub fn shortage(&self, admitted_bytes: u64, bytes: u64) -> Option<Shortage> {
        let exceeded = self.0.iter().filter(|limit| admitted_bytes + bytes > limit.end_bytes());
        let limit = exceeded.min_by_key(|limit| limit.room_bytes())?.clone();
        Some(Shortage { is_certain: bytes > limit.room_bytes(), limit })
    }
}

/// The limit of the views. An insert must fit on one replica of each range. So this takes the
/// replica with the most room in each range, and then the range in which that room is smallest.
fn of_views(reports: &BTreeMap<Name, Report>) -> Option<Limit> {
    let limit_of = |node: &Name| {
        let report = &reports[node];
        let unknown = Room { free_bytes: u64::MAX, reserve_bytes: 0 };
        let room = report.reply.views.unwrap_or(unknown);
        Limit { disk: Disk::Views, node: node.clone(), room, counted_bytes: report.in_views_bytes }
    };
    let replicas_in = |space: Space| {
        let views = reports
            .iter()
            .flat_map(|(node, report)| report.reply.instances.iter().map(move |view| (node, view)));
        let served =
            views.flat_map(|(node, view)| view.serves.iter().map(move |served| (served, node)));
        overlay(&Vec::from_iter(
            served
                .filter(|(served, _)| served.space == space)
                .map(|(served, node)| (served.range, node)),
        ))
    };
    let ranges = Space::ALL.into_iter().flat_map(replicas_in);
    let best = ranges
        .filter_map(|(_, nodes)| nodes.into_iter().map(limit_of).max_by_key(Limit::end_bytes));
    best.min_by_key(Limit::end_bytes)
}

/// The limit of the log: the disk whose filling would leave too few voters with room for a quorum.
/// A voter that has not reported its room is taken to have enough.
fn of_log(reports: &BTreeMap<Name, Report>, quorum: &LogQuorum) -> Option<Limit> {
    let limit_of = |node: &Name| {
        let report = reports.get(node)?;
        Some(Limit {
            disk: Disk::Log,
            node: node.clone(),
            room: report.reply.log?,
            counted_bytes: report.in_log_bytes,
        })
    };
    let mut limits = Vec::from_iter(quorum.voters.iter().filter_map(limit_of));
    limits.sort_by_key(Limit::end_bytes);
    let may_fill = quorum.voters.len().saturating_sub(quorum.size);
    limits.into_iter().nth(may_fill)
}

impl fmt::Display for Shortage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Limit { disk, node, room, .. } = &self.limit;
        let (what, remedy) = match disk {
            Disk::Views => (
                "all replicas of a partition are",
                "Delete facts, drop a graph or a database, or give the views larger disks",
            ),
            Disk::Log => (
                "the disks that the log needs for a quorum are",
                "Free space there, or run `beam log truncate`",
            ),
        };
        write!(
            f,
            "{what} too full for this write. {node} has {} MiB free, and keeps {} MiB in reserve. \
             {remedy}. Reads and deletes still work, and inserts resume by themselves",
            room.free_bytes >> 20,
            room.reserve_bytes.div_ceil(1 << 20),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use beam_wire::message::space::ViewSpace;
    use beam_wire::message::view::Served;
    use beam_wire::{LogIndex, Range};

    fn room(bytes: u64) -> Option<Room> {
        Some(Room { free_bytes: 1000 + bytes, reserve_bytes: 1000 })
    }

    /// A view of one of two partitions, at entry 7.
    fn view(partition: u32, room_bytes: u64) -> NodeSpaceReply {
        let serves = vec![Served { space: Space::Subject, range: Range::partition(partition, 2) }];
        let view =
            ViewSpace { serves, applied: LogIndex(7), database_bytes: 0, uncommitted: Vec::new() };
        NodeSpaceReply { log: None, views: room(room_bytes), instances: vec![view] }
    }

    /// The most bytes that are admitted if these nodes report, and the first three are voters, as
    /// far as they have a log.
    fn admitted(replies: Vec<NodeSpaceReply>) -> Option<u64> {
        let report = |(number, reply)| {
            (
                Name::new(format!("n{number}")).unwrap(),
                Report::new(reply, Position::default(), None),
            )
        };
        let reports = BTreeMap::from_iter(replies.into_iter().enumerate().map(report));
        let voters = reports.iter().take(3).filter(|(_, report)| report.reply.log.is_some());
        let quorum = LogQuorum { voters: voters.map(|(node, _)| node.clone()).collect(), size: 2 };
        let limits = Limits::of(&reports, &quorum);
        (0..1000).find(|bytes| limits.shortage(0, bytes + 1).is_some())
    }

    #[test]
    fn an_insert_must_fit_on_one_replica_of_each_range_and_on_a_majority_of_the_log() {
        assert_eq!(admitted(vec![view(0, 0), view(0, 600), view(1, 400), view(1, 200)]), Some(200));
        assert_eq!(admitted(vec![view(0, 0), view(1, 400)]), Some(0));

        let log =
            |room_bytes| NodeSpaceReply { log: room(room_bytes), ..NodeSpaceReply::default() };
        assert_eq!(admitted(vec![log(900), log(0), log(300), view(0, 800)]), Some(300));
        assert_eq!(admitted(vec![log(900), log(5)]), Some(5), "the third voter is down");
        let with_spares = vec![log(5), log(6), log(7), log(900), log(900), log(900)];
        assert_eq!(admitted(with_spares), Some(6));
    }

    #[test]
    fn bytes_count_until_a_view_has_applied_them() {
        let at = |appended_bytes, newest| Position { appended_bytes, newest: LogIndex(newest) };
        let first = Report::new(view(0, 400), at(50, 7), None);
        let behind = Report::new(view(0, 400), at(150, 8), Some(&first));
        let limits =
            Limits::of(&[(Name::new("view").unwrap(), behind)].into(), &LogQuorum::default());
        let is_certain = |bytes| limits.shortage(150, bytes).map(|shortage| shortage.is_certain);
        assert_eq!([100, 101, 201].map(is_certain), [None, Some(false), Some(true)]);
    }
}
