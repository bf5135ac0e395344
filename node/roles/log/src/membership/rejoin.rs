//! A member whose disk is empty or outdated rejoins the log, under a new Raft id.
//!
//! An empty node that the members list under another Raft id asks the leader to replace that id, as
//! `beam log replace` does. A node with an outdated log first restarts and archives it. The log is
//! outdated if the node has [lost data](super::witness), or if its Raft id was replaced after this
//! copy of its disk was made.
//!
//! Nothing is done unless a quorum of the other voters confirms a leader: without one, a recovery
//! may need this node's files. A node that the members do not list under any id never adds itself,
//! since an operator may have removed it.
//!
//! A spare and the node of a read region add themselves as learners whenever they are empty. A node
//! of a read region has no vote to lose or to gain, so it also archives a log that a recovery has
//! superseded.

use crate::consensus::group::Group;
use crate::consensus::leadership::Leadership;
use crate::consensus::network::Network;
use crate::info::info;
use crate::recovery::damage::{self, Service};
use crate::recovery::old_files;
use crate::status::Leaving;
use crate::storage::error::StoreError;
use crate::storage::rejoin_marker;
use crate::storage::rejoin_marker::{FormerIdentity, RejoinMarker};
use crate::storage::store::LogStore;
use beam_disk::Disk;
use beam_remote::log::RemoteLog;
use beam_wire::Timestamp;
use beam_wire::error::{CallError, Code};
use beam_wire::ids::Name;
use beam_wire::message::log::{Apply, Change, LogChange, LogInfo, LogInfoReply, LogTail, Member};
use beam_wire::message::repairs::{Action, Record};
use beam_wire::probe::{Branch, reached};
use futures::future::join_all;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::watch;

/// The pause between two steps. The leader's answers do not wait until this node has caught up,
/// which takes long if it needs the whole log.
const STEP_EVERY: Duration = Duration::from_secs(1);
/// A voter that has heard no leader for this long asks whether it is still a voter. Elections are
/// over sooner.
const SILENT_FOR: Duration = Duration::from_secs(3);
/// How long a log node may take to report its state, or a leader to have itself confirmed.
const ANSWER_WITHIN: Duration = Duration::from_secs(2);
/// The time limit of a call that changes the members, which takes several commits.
const CHANGE_WITHIN: Duration = Duration::from_secs(15);

/// The dependencies of rejoining.
pub(crate) struct Rejoin {
    pub group: Group,
    pub network: Network,
    pub store: LogStore,
    pub leadership: Arc<Leadership>,
    pub disk: Arc<dyn Disk>,
    pub restart: watch::Sender<Option<String>>,
    pub remote: RemoteLog,
    pub leaving: Arc<Leaving>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RejoinStep {
    /// Restart, and archive the log.
    Archive,
    /// Have the node's former Raft id replaced by its present one.
    Replace,
    /// Have the node added as a learner.
    Add,
}

impl Rejoin {
    /// Runs until the node must restart. `has_marker` says that its log was rebuilt, and it has not
    /// been a voter since.
    pub async fn run(self, mut has_marker: bool) {
        let mut is_recorded = has_marker;
        while self.restart.borrow().is_none() {
            self.group.env.sleep(STEP_EVERY).await;
            let has_lost_data = self.network.witness().loss().is_some();
            let has_leader = self.group.is_leader() || self.leadership.silence() < SILENT_FOR;
            let is_learning = self.is_permanent_learner() && self.leadership.last_heard().is_some();
            let is_member = self.group.is_voter() || is_learning;
            if has_lost_data && self.group.is_leader() {
                self.restart
                    .send_replace(Some("to give up leadership, since it has lost data".into()));
            } else if has_lost_data || !has_leader || !is_member {
                if let Err(e) = self.step(has_lost_data, &mut is_recorded).await {
                    tracing::info!("this node cannot rejoin the members yet: {e}");
                }
            } else if std::mem::take(&mut has_marker) {
                self.remove_marker().await;
            } else if let Err(why) = self.repair_damage().await {
                tracing::info!("this node cannot rebuild its log yet: {why}");
            }
        }
    }

    /// Whether this node is a learner, and not one that is replacing its former Raft id.
    fn is_permanent_learner(&self) -> bool {
        let own = info(&self.group, &self.store);
        let mut ids = own
            .members
            .iter()
            .filter(|member| member.node == own.node)
            .map(|member| member.raft_id);
        ids.next() == Some(own.raft_id) && ids.next().is_none()
    }

    async fn repair_damage(&self) -> Result<(), String> {
        let Some(found) = self.store.damage() else { return Ok(()) };
        let Group { env, options, .. } = &self.group;
        let service = Service::InService(&self.leaving.to_rebuild);
        damage::permit_rebuild(env, &self.remote, &options.node, service, &found.finding).await?;
        reached(Branch::DamagedLogRebuilt);
        let archived = self.archive("damaged", old_files::make_way).await;
        archived.map_err(|error| {
            self.leaving.to_rebuild.store(false, Ordering::SeqCst);
            error.message
        })
    }

    fn is_in_read_region(&self) -> bool {
        self.group.options.layout().read_regions.contains(&self.group.options.datacenter)
    }

    /// Asks the other nodes for their state, and takes the next step of rejoining, if there is one.
    /// `is_recorded` says whether the record of repairs has this rebuild already.
    async fn step(&self, has_lost_data: bool, is_recorded: &mut bool) -> Result<(), CallError> {
        // Read this node's state first: a leader that has sent it entries lists it in any later
        // answer.
        let own = info(&self.group, &self.store);
        let ask =
            |node: Name| async move { self.network.ask(&node, &LogInfo, ANSWER_WITHIN).await };
        let answers = join_all(self.group.others().into_iter().map(ask)).await;
        let others: Vec<LogInfoReply> = answers.into_iter().flatten().collect();
        let leaders = others.iter().filter(|info| info.leader.as_ref() == Some(&info.node));
        let Some(leader) = leaders.max_by_key(|info| (info.epoch, info.term)) else {
            return Ok(());
        };
        let in_read_region =
            || if self.is_in_read_region() { decide_in_read_region(&own, leader) } else { None };
        let is_spare = self.group.options.layout().spares.contains(&own.node);
        let as_spare = || if is_spare { decide_as_spare(&own, leader) } else { None };
        let Some(step) =
            decide(&own, has_lost_data, leader).or_else(in_read_region).or_else(as_spare)
        else {
            return Ok(());
        };
        // Have a quorum confirm the leader. This node does not count for that quorum: it abstains,
        // or its Raft id is no voter's.
        let confirm = LogTail { linearizable: true, forwarded: true };
        self.network.ask(&leader.node, &confirm, ANSWER_WITHIN).await?;
        match step {
            RejoinStep::Archive => {
                let reason = "its disk has an older copy of the log";
                let permitted =
                    self.remote.begin_repair(&own.node, Action::RebuildLog, reason).await;
                permitted.map_err(|withheld| {
                    CallError::elsewhere(Code::Unavailable, withheld.to_string())
                })?;
            }
            // A pause of repairs protects files. This node has none, so it only records the repair.
            RejoinStep::Replace if !*is_recorded && own.last.is_none() => {
                let now = Timestamp::from_unix(self.group.env.unix_time());
                self.remote
                    .record_repair(Record::new(
                        now,
                        own.node,
                        Action::RebuildLog,
                        "its disk is empty",
                    ))
                    .await;
                *is_recorded = true;
            }
            RejoinStep::Replace | RejoinStep::Add => {}
        }
        match step {
            RejoinStep::Archive => self.archive_outdated().await,
            RejoinStep::Replace => self.replace(&leader.node, &others).await,
            RejoinStep::Add => self.add(&leader.node).await,
        }
    }

    /// Archives an outdated log. This node has no vote that counts, so it need not wait for the
    /// others. But the archived files may be deleted later only if the others can do without them
    /// now.
    async fn archive_outdated(&self) -> Result<(), CallError> {
        let Group { env, options, .. } = &self.group;
        match damage::permit_deletion(env, &self.remote, &options.node).await {
            Ok(()) => self.archive("outdated", old_files::make_way).await,
            Err(_) => self.archive("outdated", old_files::keep).await,
        }
    }

    /// Writes the marker of a rebuild, and requests the restart that completes it. `prepare`
    /// decides what becomes of the [`old_files`].
    async fn archive(
        &self,
        adjective: &str,
        prepare: fn(&dyn Disk) -> Result<(), StoreError>,
    ) -> Result<(), CallError> {
        let former = FormerIdentity {
            raft_id: Some(self.store.raft_id()),
            cluster: Some(self.store.cluster().clone()),
        };
        let disk = self.disk.clone();
        let marker = RejoinMarker::RemovingOldLog(former);
        let failed =
            |why: String| CallError::never(Code::Storage, format!("cannot archive its log: {why}"));
        let write = move || {
            prepare(&*disk)?;
            rejoin_marker::write(&*disk, &marker)
        };
        let written = self.group.env.blocking(write).await;
        written.map_err(|e| failed(e.to_string()))?;
        self.disk.settled().await.map_err(|e| failed(e.to_string()))?;
        self.restart.send_replace(Some(format!(
            "to archive its {adjective} log, and to rejoin under a new Raft id"
        )));
        Ok(())
    }

    /// Requests a plan, and then the change as planned, if nothing forbids it.
    async fn replace(&self, leader: &Name, others: &[LogInfoReply]) -> Result<(), CallError> {
        let change = Change::Replace { node: self.group.options.node.clone() };
        let call = LogChange { epoch: None, change, apply: None, forwarded: false };
        let plan = self.network.ask(leader, &call, CHANGE_WITHIN).await?.plan;
        if plan.nothing_to_do {
            return Ok(());
        }
        if let Some(first) = waits_for(self.group.id(), &plan.before, others) {
            return Err(CallError::elsewhere(
                Code::Unavailable,
                format!("{first} is being replaced first"),
            ));
        }
        let apply = Some(Apply { seen: plan.at, force: false });
        if self
            .network
            .ask(leader, &LogChange { apply, ..call }, CHANGE_WITHIN)
            .await?
            .done
            .is_some()
        {
            reached(Branch::VoterRejoined);
            tracing::warn!(
                "this node had lost its log, and is a member again under the Raft id {:x}",
                self.group.id()
            );
        }
        Ok(())
    }

    async fn add(&self, leader: &Name) -> Result<(), CallError> {
        let options = &self.group.options;
        let change =
            Change::Add { node: options.node.clone(), datacenter: options.datacenter.clone() };
        let call = LogChange { epoch: None, change, apply: None, forwarded: false };
        let plan = self.network.ask(leader, &call, CHANGE_WITHIN).await?.plan;
        let apply = Some(Apply { seen: plan.at, force: false });
        self.network.ask(leader, &LogChange { apply, ..call }, CHANGE_WITHIN).await.map(drop)
    }

    async fn remove_marker(&self) {
        let disk = self.disk.clone();
        // If this fails, the next start tries again.
        if let Err(e) = self.group.env.blocking(move || rejoin_marker::remove(&*disk)).await {
            tracing::warn!("this node is a voter again, but cannot note that on its disk: {e}");
        }
    }
}

/// What a node does next, given what it and the leader report.
fn decide(own: &LogInfoReply, has_lost_data: bool, leader: &LogInfoReply) -> Option<RejoinStep> {
    // Only `beam log recover` decides about the log of another epoch.
    if own.epoch.is_some() && own.epoch != leader.epoch {
        return None;
    }
    let ids = || {
        leader.members.iter().filter(|member| member.node == own.node).map(|member| member.raft_id)
    };
    let is_listed = ids().any(|id| id == own.raft_id);
    let has_former_id = ids().any(|id| id != own.raft_id);
    let was_replaced = has_former_id && !is_listed && own.last.is_some();
    if (has_lost_data && is_listed) || was_replaced {
        // A leader that knows less than this node is outdated itself.
        let is_current = leader.term >= own.term && leader.committed >= own.committed;
        // Without a member in common, this may be the last copy of another log.
        let is_related = own
            .members
            .iter()
            .any(|mine| leader.members.iter().any(|theirs| theirs.raft_id == mine.raft_id));
        return (is_current && (is_listed || is_related)).then_some(RejoinStep::Archive);
    }
    has_former_id.then_some(RejoinStep::Replace)
}

/// The step of a node in a read region, in the cases in which other nodes wait for an operator: it
/// archives the log of an older epoch, and adds itself if it is empty.
fn decide_in_read_region(own: &LogInfoReply, leader: &LogInfoReply) -> Option<RejoinStep> {
    if own.epoch.is_some() && own.epoch != leader.epoch {
        return (own.epoch < leader.epoch).then_some(RejoinStep::Archive);
    }
    decide_as_spare(own, leader)
}

/// Lets an empty node add itself if the members do not list it. An unlisted node that has a log was
/// removed by an operator, and stays out.
fn decide_as_spare(own: &LogInfoReply, leader: &LogInfoReply) -> Option<RejoinStep> {
    let is_listed = leader.members.iter().any(|member| member.node == own.node);
    (own.last.is_none() && !is_listed).then_some(RejoinStep::Add)
}

/// Returns the node that this one must wait for: another node that is being replaced and responds.
/// Returns none once this node's own replacement has begun. Nodes are replaced one at a time, so
/// that the leader sends its whole log to only one of them.
fn waits_for<'a>(me: u64, members: &'a [Member], others: &[LogInfoReply]) -> Option<&'a Name> {
    let replaces =
        |new: &&Member| !new.voter && members.iter().any(|old| old.voter && old.node == new.node);
    let responds = |new: &&Member| others.iter().any(|info| info.raft_id == new.raft_id);
    let has_begun = members.iter().any(|member| member.raft_id == me);
    if has_begun {
        return None;
    }
    members.iter().filter(replaces).find(responds).map(|member| &member.node)
}

#[cfg(test)]
mod tests {
    use super::*;
    use beam_wire::ids::{Epoch, LogIndex};

    fn member(node: &str, raft_id: u64, voter: bool) -> Member {
        Member {
            node: node.parse().unwrap(),
            datacenter: "va".parse().unwrap(),
            raft_id,
            voter,
            matched: None,
            lag: None,
        }
    }

    /// `last` is none for an empty node.
    fn node(node: &str, raft_id: u64, last: Option<u64>, members: &[Member]) -> LogInfoReply {
        LogInfoReply {
            node: node.parse().unwrap(),
            raft_id,
            epoch: last.map(|_| Epoch(1)),
            first: LogIndex(0),
            last: last.map(LogIndex),
            committed: last.map(LogIndex),
            bytes: 0,
            term: last.map_or(0, |_| 1),
            leader: None,
            members: members.to_vec(),
        }
    }

    #[test]
    fn a_node_rejoins_only_in_place_of_itself() {
        let leader = |members: &[Member]| {
            node("a", 1, Some(100), &[&[member("a", 1, true)], members].concat())
        };
        let (old, learner) = (member("b", 2, true), member("b", 9, false));
        let voter = leader(std::slice::from_ref(&old));
        let (learning, removed) = (leader(&[old, learner]), leader(&[]));
        let b = |raft_id, last| node("b", raft_id, last, &[member("a", 1, true)]);
        let table = [
            ("a voter", b(2, Some(50)), false, &voter, None),
            ("empty", b(9, None), false, &voter, Some(RejoinStep::Replace)),
            ("catching up", b(9, Some(50)), false, &learning, Some(RejoinStep::Replace)),
            ("an older disk", b(2, Some(50)), true, &voter, Some(RejoinStep::Archive)),
            (
                "a disk from before a replacement",
                b(7, Some(50)),
                false,
                &voter,
                Some(RejoinStep::Archive),
            ),
            ("more than the leader has", b(7, Some(500)), false, &voter, None),
            (
                "another epoch",
                LogInfoReply { epoch: Some(Epoch(5)), ..b(7, Some(50)) },
                false,
                &voter,
                None,
            ),
            ("another log", node("b", 7, Some(50), &[member("a", 6, true)]), false, &voter, None),
            ("removed, and empty", b(9, None), false, &removed, None),
            ("removed, with an older disk", b(2, Some(50)), true, &removed, None),
        ];
        for (what, own, has_lost_data, leader, step) in table {
            assert_eq!(decide(&own, has_lost_data, leader), step, "{what}");
        }
    }

    #[test]
    fn the_node_of_a_read_region_adds_itself_only_while_it_is_empty() {
        let leader = node("a", 1, Some(100), &[member("a", 1, true)]);
        let recovered = LogInfoReply { epoch: Some(Epoch(5)), ..leader.clone() };
        let (empty, with_log) = (node("b", 9, None, &[]), node("b", 9, Some(50), &[]));
        assert_eq!(decide_in_read_region(&empty, &leader), Some(RejoinStep::Add));
        assert_eq!(decide_in_read_region(&with_log, &leader), None, "an operator has removed it");
        assert_eq!(decide_in_read_region(&with_log, &recovered), Some(RejoinStep::Archive));
        assert_eq!(
            decide_in_read_region(&recovered, &leader),
            None,
            "the leader is the superseded one"
        );
    }

    #[test]
    fn nodes_are_replaced_one_at_a_time() {
        let members = [
            member("b", 2, true),
            member("b", 9, false),
            member("c", 3, true),
            member("d", 4, false),
        ];
        let (b, d) = (node("b", 9, None, &[]), node("d", 4, None, &[]));
        let both = [b, d];
        assert_eq!(waits_for(8, &members, &both).map(Name::as_str), Some("b"));
        assert_eq!(waits_for(9, &members, &both), None, "its own turn");
        assert_eq!(
            waits_for(8, &members, &both[1..]),
            None,
            "b has stopped, and d is an ordinary learner"
        );
    }
}
