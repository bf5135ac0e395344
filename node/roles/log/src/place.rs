//! Checks a reader's [`Place`]: whether this log has the same entry that the reader has read last.
//!
//! A leader appends one entry at each index, and Raft ids are random. So an entry with the reader's
//! leader at the reader's index proves everything before it. Where there is no such proof, because
//! the entry was truncated or the reader does not know its leader, the log's identity and the
//! starts of its epochs decide. A view that an older release has written knows no identity either.
//! But command formats only rise, so such a view cannot have read a log that began with a newer
//! format than its own.

use super::identity::{Identity, first_data};
use super::readiness::Readiness;
use super::tail::{Proof, Tail};
use crate::consensus::commits::Commits;
use crate::consensus::group::Group;
use crate::types::{Entry, content, leader_of};
use beam_wire::error::{CallError, Code};
use beam_wire::ids::{Epoch, LogIndex, Version};
use beam_wire::message::log::{
    EpochStart, LeaderId, LogIdentity, LogProve, LogProveReply, LogTail, PLACES_MAX, Place,
    Proposed, Standing, shared_up_to,
};
use beam_wire::probe::{Bug, is_planted};
use openraft::async_runtime::WatchReceiver;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

/// How long a quorum may take to say where the log ends.
const TAIL_WITHIN: Duration = Duration::from_secs(2);
/// A reader is usually ahead of a node by entries that are on their way. A quorum is asked only if
/// they take longer than this.
const ARRIVES_WITHIN: Duration = Duration::from_millis(100);

/// The most entries that are searched backwards from a place for its last entry with data. Entries
/// without data come from elections and from changes of members.
const SKIPPED_MAX: u64 = 64;

/// Checks the places of readers against this node's log.
pub(super) struct PlaceChecker {
    pub group: Group,
    pub readiness: Readiness,
    pub identity: Arc<Identity>,
    pub commits: Arc<Commits>,
    pub tail: Tail,
}

/// The state of this node's log that decides the standing of one place.
#[derive(Clone, Debug)]
struct LocalLog {
    log: Option<LogIdentity>,
    epoch: Epoch,
    epochs: Vec<EpochStart>,
    first: LogIndex,
    committed: Option<LogIndex>,
    /// The leader of this log's entry at the place's index, if the log has that entry.
    leader: Option<LeaderId>,
    /// Whether this log has a different entry at the index of the reader's last entry with data.
    has_other_proposal: bool,
    /// The command format that the log began with, if the proof needs it and the log still has its
    /// first entry.
    first_format: Option<u16>,
}

impl PlaceChecker {
    /// Waits until it is known whether a reader may continue after its place.
    pub async fn check(&self, place: Place) -> Result<(), CallError> {
        let mut newest = self.commits.watch();
        let mut end = pin!(self.end_before(place.version.index));
        loop {
            drop(newest.borrow_and_update());
            let local = self.local_log(&place).await?;
            match standing(&place, &local) {
                // Reading the next entry reports the truncation.
                Standing::Holds | Standing::Truncated => return Ok(()),
                Standing::Lost => return Err(lost_error(&place, &local)),
                // A recovery may have replaced the epoch of this node, which does not know it yet.
                Standing::Newer => return self.readiness.check_epoch(Some(place.version.epoch)),
                Standing::Foreign => {
                    // Without a quorum, it may be this node that has the wrong disk.
                    let refuse = if self.end().await.is_ok() {
                        CallError::never
                    } else {
                        CallError::elsewhere
                    };
                    return Err(refuse(Code::WrongEpoch, foreign_message(&place, &local)));
                }
                Standing::NotYet => {}
            }
            tokio::select! { biased;
                changed = newest.changed() => {
                    changed.map_err(|_| {
                        CallError::elsewhere(Code::Unavailable, "this log node has stopped")
                    })?;
                }
                end = &mut end => return Err(match place.version.epoch < local.epoch {
                    true => lost_error(&place, &local),
                    false => CallError::never(Code::WrongEpoch, ahead_message(&place, end)),
                }),
            }
        }
    }

    /// Checks a place, and fills in what the log knows: its identity, the entry's leader, and the
    /// last entry with data.
    pub async fn complete(&self, mut place: Place) -> Result<Place, CallError> {
        self.check(place).await?;
        place.log = self.identity.get().map(|lineage| lineage.log).or(place.log);
        let newest = place.version.index;
        for index in (newest.0.saturating_sub(SKIPPED_MAX)..=newest.0).rev().map(LogIndex) {
            let Some(entry) = self.entry(index).await? else { break };
            place.leader.get_or_insert(leader_of(entry.log_id));
            if let Some(proposed) = Proposed::of(index, &content(&entry)) {
                place.proposed = Some(proposed);
                break;
            }
        }
        Ok(place)
    }

    /// Answers [`LogProve`].
    pub async fn prove(&self, call: &LogProve) -> Result<LogProveReply, CallError> {
        if call.places.len() > PLACES_MAX {
            let message = format!(
                "{} places are too many for one call: the limit is {PLACES_MAX}",
                call.places.len()
            );
            return Err(CallError::never(Code::TooLarge, message));
        }
        let mut standings = Vec::new();
        if self.readiness.epochs().is_ok() {
            for place in &call.places {
                standings.push(standing(place, &self.local_log(place).await?));
            }
        }
        let (lineage, members_at) = self.identity.report(&self.group).await;
        let store = &self.readiness.store;
        let state = store.state();
        Ok(LogProveReply {
            raft_id: store.raft_id(),
            epoch: store.epoch(),
            epochs: store.machine().course.epochs.clone(),
            first: LogIndex(state.first),
            lineage,
            last_leader: state.last.map(leader_of),
            members_at,
            standings,
        })
    }

    /// Returns the end of the log once a quorum confirms that the log ends before `index`, and
    /// never returns otherwise. A reader's entry was committed before the reader asked, so an
    /// intact log reaches that entry.
    async fn end_before(&self, index: LogIndex) -> Version {
        loop {
            self.group.env.sleep(ARRIVES_WITHIN).await;
            match self.end().await {
                Ok(end) if end.index < index => return end,
                Ok(_) => return std::future::pending().await,
                Err(_) => self.group.env.sleep(TAIL_WITHIN / 4).await,
            }
        }
    }

    async fn end(&self) -> Result<Version, CallError> {
        let deadline = self.group.env.now() + TAIL_WITHIN;
        Box::pin(self.tail.get(
            &LogTail { linearizable: true, forwarded: false },
            Proof::Quorum,
            Some(deadline),
        ))
        .await
    }

    async fn local_log(&self, place: &Place) -> Result<LocalLog, CallError> {
        let epoch = self.readiness.epoch()?;
        let epochs = self.readiness.epochs()?;
        // Read the commit index first: an entry that is read afterwards, at or below that index, is
        // the committed one.
        let committed = self.commits.newest().map(LogIndex);
        let index = place.version.index;
        let entry = if place.leader.is_some() { self.entry(index).await? } else { None };
        let mut has_other_proposal = false;
        if let Some(proposed) = place.proposed {
            let found = self.entry(proposed.index).await?;
            has_other_proposal = found.is_some_and(|found| {
                Proposed::of(proposed.index, &content(&found)) != Some(proposed)
            });
        }
        let mut first_format = None;
        if place.leader.is_none() && place.format.is_some() {
            let first = first_data(&self.group, &self.readiness.store).await;
            first_format = first.and_then(|(_, body)| (self.group.options.first_format)(&body));
        }
        let state = self.readiness.store.state();
        let id = entry
            .map(|entry| entry.log_id)
            .or(state.purged.filter(|purged| purged.index == index.0));
        let log = self.identity.get().map(|lineage| lineage.log);
        let first = LogIndex(state.first);
        Ok(LocalLog {
            log,
            epoch,
            epochs,
            first,
            committed,
            leader: id.map(leader_of),
            has_other_proposal,
            first_format,
        })
    }

    async fn entry(&self, index: LogIndex) -> Result<Option<Entry>, CallError> {
        let read = self.readiness.store.entries(index.0, index.0, 0).await;
        Ok(read.map_err(|e| CallError::elsewhere(Code::Storage, e.to_string()))?.pop())
    }
}

fn standing(place: &Place, local: &LocalLog) -> Standing {
    if is_planted(Bug::NewLogUnderOldViews) && place.version.epoch == local.epoch {
        return Standing::Holds;
    }
    let Version { epoch, index } = place.version;
    let same_leader = place.leader.zip(local.leader).map(|(theirs, ours)| theirs == ours);
    let is_same_entry = same_leader == Some(true) && !local.has_other_proposal;
    let is_other_log = place.log.zip(local.log).is_some_and(|(theirs, ours)| theirs != ours);
    if (is_other_log && !is_same_entry) || is_older_than_log(place, local) {
        return Standing::Foreign;
    }
    if epoch > local.epoch {
        return Standing::Newer;
    }
    let Some(shared) = shared_up_to(&local.epochs, epoch) else { return Standing::Foreign };
    if is_same_entry {
        return Standing::Holds;
    }
    let is_committed = Some(index) <= local.committed;
    if index > shared {
        // Only the entry itself could show that the old epoch had committed what the recovery has
        // kept.
        let may_arrive = place.leader.is_some() && !is_committed;
        return if may_arrive { Standing::NotYet } else { Standing::Lost };
    }
    if index.next() < local.first {
        return Standing::Truncated;
    }
    // A restore gives the entries of earlier epochs another leader.
    let may_be_restored = local.epochs.iter().any(|start| index <= start.kept);
    let is_other_entry =
        local.has_other_proposal || (same_leader == Some(false) && !may_be_restored);
    match (is_committed, is_other_entry) {
        (false, _) => Standing::NotYet,
        (true, false) => Standing::Holds,
        (true, true) => Standing::Foreign,
    }
}

fn is_older_than_log(place: &Place, local: &LocalLog) -> bool {
    place.format.zip(local.first_format).is_some_and(|(theirs, first)| theirs < first)
}

fn lost_error(place: &Place, local: &LocalLog) -> CallError {
    let version = place.version;
    let mine = local.epoch;
    let kept = shared_up_to(&local.epochs, version.epoch).unwrap_or_default();
    let message = format!(
        "the log was recovered or restored: it is in epoch {mine}, which has kept the entries of \
         epoch {} up to {kept}. A reader at {version} has read entries that are no longer in it",
        version.epoch
    );
    CallError::never(Code::WrongEpoch, message)
}

fn foreign_message(place: &Place, local: &LocalLog) -> String {
    let version = place.version;
    match place.log.zip(local.log) {
        Some((theirs, ours)) if theirs != ours => {
            format!(
                "this is log {ours}, and version {version} is of log {theirs}: it is another log"
            )
        }
        _ if is_older_than_log(place, local) => {
            format!(
                "this log began with a newer command format than version {version} has: it is \
                 another log"
            )
        }
        _ if shared_up_to(&local.epochs, version.epoch).is_none() => format!(
            "this log is in epoch {}, which does not descend from epoch {}: it is another log",
            local.epoch, version.epoch
        ),
        _ => format!(
            "this log has another entry at {version} than the reader: it is another log, or its \
             disks were put back to an earlier state"
        ),
    }
}

fn ahead_message(place: &Place, end: Version) -> String {
    format!(
        "this log ends at {end}, and the reader has read up to {}: it is another log, or its \
         disks were put back to an earlier state",
        place.version
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use Standing::*;

    const A: Option<LeaderId> = Some(LeaderId { term: 4, raft_id: 1 });
    const B: Option<LeaderId> = Some(LeaderId { term: 4, raft_id: 2 });

    #[test]
    fn a_reader_continues_only_where_the_log_has_its_entry() {
        // Log 7 is in epoch 90, which shares entries up to 50 with epoch 1. It has entries from 20
        // on, committed up to 70.
        let check =
            |what: &str, (log, epoch, index, leader), at_index, has_other_proposal, expected| {
                let version = Version { epoch: Epoch(epoch), index: LogIndex(index) };
                let place =
                    Place { log: Option::map(log, LogIdentity), leader, ..Place::of(version) };
                let local = LocalLog {
                    log: Some(LogIdentity(7)),
                    epoch: Epoch(90),
                    epochs: vec![EpochStart { epoch: Epoch(90), kept: LogIndex(50) }],
                    first: LogIndex(20),
                    committed: Some(LogIndex(70)),
                    leader: at_index,
                    has_other_proposal,
                    first_format: None,
                };
                assert_eq!(standing(&place, &local), expected, "{what}");
            };
        check("the same entry", (Some(7), 90, 60, A), A, false, Holds);
        check(
            "the same entry, not known to be committed here",
            (Some(7), 90, 71, A),
            A,
            false,
            Holds,
        );
        check("a version alone", (None, 90, 70, None), None, false, Holds);
        check("ahead of this node", (Some(7), 90, 71, A), None, false, NotYet);
        check("this node has the tail of a deposed leader", (Some(7), 90, 71, A), B, false, NotYet);
        check(
            "disks were put back, and another leader of the same term followed",
            (Some(7), 90, 60, A),
            B,
            false,
            Foreign,
        );
        check(
            "disks were put back, and the same leader followed",
            (Some(7), 90, 60, A),
            A,
            true,
            Foreign,
        );
        check("another log", (Some(8), 1, 10, A), None, false, Foreign);
        check("another log, ahead of this one", (Some(8), 90, 500, A), None, false, Foreign);
        check("an entry says more than an identity", (Some(8), 90, 60, A), A, false, Holds);
        check("the other side of a partition", (Some(7), 80, 40, A), A, false, Foreign);
        check("a newer epoch", (Some(7), 91, 40, A), A, false, Newer);
        check("truncated", (Some(7), 1, 18, A), None, false, Truncated);
        check("the entry before the first", (Some(7), 1, 19, A), A, false, Holds);
        check("restored under another leader", (Some(7), 1, 50, A), B, false, Holds);
        check("restored from another log without an identity", (None, 1, 50, A), B, true, Foreign);
        check("in the recovered tail", (Some(7), 1, 52, A), A, false, Holds);
        check("beside the recovered tail", (Some(7), 1, 52, A), B, false, Lost);
        check("in the recovered tail or beside it", (Some(7), 1, 51, None), None, false, Lost);
        check("the recovered tail may be on its way", (Some(7), 1, 71, A), None, false, NotYet);
    }
}
