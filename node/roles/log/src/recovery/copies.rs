//! The views as copies of the database: how each relates to the newest log, and which version they
//! hold whole.
//!
//! Views apply only committed entries. So a view that has an entry of the log's uncommitted tail
//! proves that entry committed, and a view that is ahead of the log has acknowledged writes which
//! the log lacks. A version is *whole* if for every point of every space, a view can read it. For
//! example, with the views of one partition at 215 and those of the other at 213, that is 213.

use super::survey::{LogNodeState, Survey, ViewData};
use beam_wire::ids::{Epoch, LogIndex, Name, Version};
use beam_wire::message::log::{LogIdentity, Standing, shared_up_to};
use beam_wire::message::view::Served;
use std::collections::BTreeSet;

/// How the entries of a view relate to a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Relation {
    /// The log has the view's entries, or had them before it was truncated.
    Within,
    /// The view's entries are of the log's epoch, and the log lacks the last ones, or may have
    /// others in their place.
    Ahead,
    /// An earlier recovery or restore has not kept the view's last entries.
    Lost,
    /// The view's entries are of another log, a newer epoch, or another branch.
    Apart,
}

/// The views that have data, each with its relation to the newest log.
pub(super) struct Copies<'a> {
    has_views: bool,
    log: Option<&'a LogNodeState>,
    views: Vec<(&'a ViewData, Relation)>,
    /// The last entry of the log that a log node or a view knows to be committed.
    pub committed: LogIndex,
}

/// A version that views hold whole.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct WholeVersion {
    pub version: Version,
    pub log: Option<LogIdentity>,
    /// The command format in force at this version; none if a view that has the version is of an
    /// older release.
    pub format: Option<u16>,
    /// The view nodes that hold a part of this version.
    pub views: Vec<Name>,
    /// Whether this version belongs to another history than the log.
    pub is_apart: bool,
}

impl<'a> Copies<'a> {
    /// Relates each view of the survey to `log`. `committed` is the newest index that a log node
    /// knows to be committed. A log that `has_majority` has every entry that was ever committed in
    /// it.
    pub fn new(
        survey: &'a Survey,
        log: Option<&'a LogNodeState>,
        committed: LogIndex,
        has_majority: bool,
    ) -> Self {
        let mut copies = Copies { has_views: survey.has_views, log, views: Vec::new(), committed };
        for (number, view) in survey.views.iter().enumerate() {
            let Some(log) = log else {
                copies.views.push((view, Relation::Apart));
                continue;
            };
            let info = &log.reply.status.info;
            let Version { epoch, index } = view.place.version;
            let is_current = Some(epoch) == info.epoch;
            let last = info.last.unwrap_or_default();
            let standing = log.proof.standings.get(number).copied().unwrap_or(Standing::Foreign);
            let relation = match standing {
                Standing::Holds | Standing::Truncated => Relation::Within,
                Standing::NotYet if is_current && !has_majority => Relation::Ahead,
                Standing::NotYet if is_current && index <= last => Relation::Within,
                Standing::NotYet if is_current => Relation::Apart,
                Standing::NotYet | Standing::Lost => Relation::Lost,
                Standing::Newer | Standing::Foreign => Relation::Apart,
            };
            // A leader never replaces its own entries, so its later entry proves the earlier one.
            let last_leader = log.proof.last_leader;
            let has_same_leader = view.place.leader.is_some() && view.place.leader == last_leader;
            if is_current
                && (standing == Standing::Holds || (relation == Relation::Ahead && has_same_leader))
            {
                copies.committed = copies.committed.max(index);
            }
            copies.views.push((view, relation));
        }
        let last = log.and_then(|log| log.reply.status.info.last);
        copies.committed = copies.committed.min(last.unwrap_or_default());
        copies
    }

    /// The views with a relation.
    pub fn with_relation(&self, wanted: Relation) -> impl Iterator<Item = &'a ViewData> {
        self.views.iter().filter(move |(_, relation)| *relation == wanted).map(|(view, _)| *view)
    }

    /// Whether the database can be built from the log: it was never truncated, or views hold
    /// everything up to its first entry.
    pub fn can_continue_with_log(&self) -> bool {
        let Some(log) = self.log else { return false };
        let first = log.reply.status.info.first;
        if first <= LogIndex(1) || !self.has_views {
            return true;
        }
        let resumed = self
            .views
            .iter()
            .filter_map(|(view, relation)| Some((*view, self.resume_point(log, view, *relation)?)));
        let usable: Vec<_> = resumed.filter(|(_, (at, _))| at.next() >= first).collect();
        let has_checkpoint = usable.iter().any(|(_, (_, checkpoint))| checkpoint.next() >= first);
        has_checkpoint && cover_everything(usable.iter().map(|(view, _)| *view))
    }

    /// The indexes of the facts and of the verdict checkpoint with which a view follows the log;
    /// none if it must be rebuilt.
    fn resume_point(
        &self,
        log: &LogNodeState,
        view: &ViewData,
        relation: Relation,
    ) -> Option<(LogIndex, LogIndex)> {
        let Version { epoch, index } = view.place.version;
        let epochs = &log.reply.status.epochs;
        if let Some(base) = log.proof.lineage.and_then(|lineage| lineage.base)
            && relation != Relation::Apart
            && base.is_in_history_of(epoch, epochs)
            && view.has(base.version.index)
        {
            let recovery = base.version.index.next();
            return Some((recovery, recovery));
        }
        let kept = match relation {
            Relation::Within => return Some((index, view.checkpoint)),
            Relation::Ahead => self.committed,
            Relation::Lost => shared_up_to(epochs, epoch)?,
            Relation::Apart => return None,
        };
        let has_checkpoint =
            view.checkpoint <= kept && view.checkpoint.next() >= log.reply.status.info.first;
        (view.place.format.is_some() && view.has(kept) && has_checkpoint)
            .then_some((kept, view.checkpoint))
    }

    /// Whether views that follow the log hold all ranges.
    pub fn followers_cover_everything(&self) -> bool {
        cover_everything(self.with_relation(Relation::Within))
    }

    /// The newest whole version of each history that views have.
    pub fn whole_versions(&self) -> Vec<WholeVersion> {
        let history = |(view, relation): &(&ViewData, Relation)| {
            (view.place.version.epoch, *relation == Relation::Apart, view.place.log)
        };
        let histories: BTreeSet<_> = self.views.iter().map(history).collect();
        histories
            .into_iter()
            .filter_map(|(epoch, is_apart, log)| self.newest_whole(epoch, is_apart, log))
            .collect()
    }

    /// The newest version that the log's epoch shares with views that a recovery has left behind,
    /// if all views together hold it whole.
    pub fn common_past(&self) -> Option<WholeVersion> {
        let status = &self.log?.reply.status;
        let shared = |view: &ViewData| shared_up_to(&status.epochs, view.place.version.epoch);
        let having = |index: LogIndex| {
            let related =
                self.with_relation(Relation::Within).chain(self.with_relation(Relation::Lost));
            related.filter(move |view| view.has(index) && shared(view) >= Some(index))
        };
        let partings = self.with_relation(Relation::Lost).filter_map(shared);
        let index = partings.filter(|index| cover_everything(having(*index))).max()?;
        Some(WholeVersion {
            version: Version { epoch: status.info.epoch?, index },
            log: having(index).find_map(|view| view.place.log),
            // Formats only rise, so no view's format is older than the format at the index.
            format: having(index).map(|view| view.place.format).min().flatten(),
            views: nodes_of(having(index)),
            is_apart: false,
        })
    }

    /// The newest version that the views of one history hold whole. A view that does not know the
    /// identity of its log counts for any log.
    fn newest_whole(
        &self,
        epoch: Epoch,
        is_apart: bool,
        log: Option<LogIdentity>,
    ) -> Option<WholeVersion> {
        let belongs = |(view, relation): &&(&ViewData, Relation)| {
            let is_of_log = view.place.log.is_none() || view.place.log == log;
            view.place.version.epoch == epoch
                && (*relation == Relation::Apart) == is_apart
                && is_of_log
        };
        let views: Vec<&ViewData> =
            self.views.iter().filter(belongs).map(|(view, _)| *view).collect();
        let having = |index: LogIndex| views.iter().copied().filter(move |view| view.has(index));
        let applied = views.iter().map(|view| view.place.version.index);
        let index = applied.filter(|index| cover_everything(having(*index))).max()?;
        let format = having(index).find(|view| view.place.version.index == index)?.place.format;
        let all_have_format = having(index).all(|view| view.place.format.is_some());
        let format = if all_have_format { format } else { None };
        Some(WholeVersion {
            version: Version { epoch, index },
            log,
            format,
            views: nodes_of(having(index)),
            is_apart,
        })
    }
}

/// The nodes of views, each once.
pub(super) fn nodes_of<'a>(views: impl Iterator<Item = &'a ViewData>) -> Vec<Name> {
    views.map(|view| view.node.clone()).collect::<BTreeSet<_>>().into_iter().collect()
}

fn cover_everything<'a>(views: impl Iterator<Item = &'a ViewData>) -> bool {
    Served::are_everything(views.flat_map(|view| &view.serves))
}
