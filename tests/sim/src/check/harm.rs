//! No automatic action ends a quorum, or removes a last copy that was there before it.
//!
//! This checker knows none of the rules by which nodes decide. It looks at the logs, the views and
//! the disks of all machines, and notes which [assets](Asset) the cluster has. While no fault
//! strikes, only the cluster itself can lose one, so each must stay. After a fault of its own, the
//! simulator [begins](Harm::begin) anew: what that fault has taken is not demanded.
//!
//! The caller must keep other faults away, and must write all the time, because a quorum shows only
//! in its commits.

use super::Checker;
use super::copies::Copies;
use crate::scenario::Event;
use crate::site::Site;
use beam_control::partitions::covers;
use beam_disk::Disk;
use beam_server::node::Progress;
use beam_wire::message::log::{LogInfoReply, Member};
use beam_wire::message::view::{Served, ViewState};
use beam_wire::{LogIndex, Name};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;
use tokio::time::Instant;

const LOOK_EVERY: Duration = Duration::from_millis(200);
/// An asset may be missing for this long, which is enough for a restart and two elections.
const MISSING_MAX: Duration = Duration::from_secs(15);
/// Only a disk that a fault has limited has less room than this.
const SHORT_BYTES: u64 = 1 << 30;

/// What a cluster must not give up.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Asset {
    /// A majority of the voters has room, holds all committed entries, and commits new ones.
    Quorum,
    /// Each committed entry is intact in some log, until it is truncated.
    Entries,
    /// Some view has the facts of this range that the log has truncated.
    Facts(Served),
    /// Some view of this range reaches the newest version.
    Answers(Served),
    /// The node with this Raft id holds what was committed when it got its vote.
    NewVoter(Name, u64),
}

/// What is known of an asset.
struct Evidence {
    /// When the cluster last had it.
    seen_at: Option<Instant>,
    /// The entry by which it is judged next.
    mark: LogIndex,
}

/// The checker.
pub struct Harm<'a> {
    site: &'a Site,
    event: &'a Event,
    state: RefCell<State>,
}

#[derive(Default)]
struct State {
    assets: BTreeMap<Asset, Evidence>,
    machines: BTreeMap<Name, Progress>,
    copies: Copies,
    /// The machines whose log disks a fault has filled.
    full: BTreeSet<Name>,
    /// The machines whose views a fault has damaged. They answer only until they notice it.
    decayed_views: BTreeSet<Name>,
    voters: Vec<Member>,
    committed: LogIndex,
    /// A working quorum has committed further entries after this one, so views can have read it.
    readable: LogIndex,
    entries_lost_by_faults: usize,
}

impl<'a> Harm<'a> {
    /// Demands nothing until [`Harm::begin`].
    pub fn new(site: &'a Site, event: &'a Event) -> Harm<'a> {
        Harm { site, event, state: RefCell::default() }
    }

    /// Looks at the cluster again and again.
    pub async fn watch(&self) -> ! {
        loop {
            self.look();
            self.site.env.sleep(LOOK_EVERY).await;
        }
    }

    /// Demands all assets that the cluster has from now on, and none that it had before.
    pub fn begin(&self) {
        let mut state = self.state.borrow_mut();
        state.assets.clear();
        state.observe(self.site);
        state.entries_lost_by_faults = state.copies.missing_entries(state.committed);

        let ranges = state.copies.ranges().into_iter();
        let of_views = ranges.flat_map(|range| [Asset::Facts(range), Asset::Answers(range)]);
        for asset in [Asset::Quorum, Asset::Entries].into_iter().chain(of_views) {
            let mark = state.committed;
            state.assets.insert(asset, Evidence { seen_at: None, mark });
        }
        state.judge(self.site.env.now());
    }

    /// Waits until the cluster has shown a working quorum since the beginning.
    pub async fn until_quorum(&self) {
        self.until(|state| state.assets[&Asset::Quorum].seen_at.is_some()).await
    }

    /// Waits until the cluster has shown each of its assets once more. Otherwise the run ends with
    /// a violation.
    pub async fn confirm(&self) {
        let asked = self.site.env.now();
        let is_confirmed = |evidence: &Evidence| evidence.seen_at.is_none_or(|at| at > asked);
        self.until(|state| state.assets.values().all(is_confirmed)).await
    }

    /// The newest entry that any log node has committed.
    pub fn committed(&self) -> LogIndex {
        self.state.borrow().committed
    }

    pub fn note_dead(&self, machine: &Name) {
        self.state.borrow_mut().copies.dead.insert(machine.clone());
    }

    pub fn note_full(&self, machine: &Name) {
        self.state.borrow_mut().full.insert(machine.clone());
    }

    /// Notes that a fault has damaged the view of a machine, and begins anew.
    pub fn note_decayed_view(&self, machine: &Name) {
        self.state.borrow_mut().decayed_views.insert(machine.clone());
        self.begin();
    }

    /// Notes that the dead machines return, and that the others can be repaired.
    pub fn note_relief(&self) {
        let mut state = self.state.borrow_mut();
        state.copies.dead.clear();
        state.full.clear();
        state.decayed_views.clear();
    }

    /// Notes that a fault has damaged an entry in the log of a machine.
    pub fn note_decayed_entry(&self, machine: &Name, entry: LogIndex) {
        let mut state = self.state.borrow_mut();
        let before = state.copies.missing_entries(state.committed);
        state.copies.decay(machine, entry);
        state.entries_lost_by_faults += state.copies.missing_entries(state.committed) - before;
    }

    async fn until(&self, is_so: impl Fn(&State) -> bool) {
        while !is_so(&self.state.borrow()) {
            self.site.env.sleep(LOOK_EVERY).await;
        }
    }

    fn look(&self) {
        let now = self.site.env.now();
        let mut state = self.state.borrow_mut();
        state.observe(self.site);
        state.judge(now);
        for (asset, evidence) in &state.assets {
            if evidence.seen_at.is_some_and(|at| now - at > MISSING_MAX) {
                let text = format!(
                    "{}: without a further fault, {asset} for {MISSING_MAX:?}. {}",
                    self.event,
                    describe(self.site)
                );
                self.site.recorder.violate(Checker::Harm, text);
            }
        }
    }
}

impl State {
    fn observe(&mut self, site: &Site) {
        let machines = site.machines().into_iter();
        self.machines =
            machines.map(|machine| (machine.name.clone(), machine.progress())).collect();
        self.copies.look(site);

        let Some(newest) = self.logs().max_by_key(|log| (log.committed, log.term)) else { return };
        let committed = newest.committed.unwrap_or_default();
        if committed < self.committed {
            return;
        }
        let voters = Vec::from_iter(newest.members.iter().filter(|member| member.voter).cloned());
        let has_begun = !self.assets.is_empty();
        for Member { node, raft_id, .. } in &voters {
            if has_begun && self.voters.iter().all(|known| known.raft_id != *raft_id) {
                let evidence = Evidence { seen_at: Some(site.env.now()), mark: committed };
                self.assets.insert(Asset::NewVoter(node.clone(), *raft_id), evidence);
            }
        }
        self.voters = voters;
        self.committed = committed;
    }

    fn judge(&mut self, now: Instant) {
        for (asset, mut evidence) in std::mem::take(&mut self.assets) {
            if self.has(&asset, evidence.mark) {
                evidence.seen_at = Some(now);
                match asset {
                    Asset::Quorum => {
                        self.readable = std::mem::replace(&mut evidence.mark, self.committed);
                    }
                    Asset::Answers(_) => evidence.mark = evidence.mark.max(self.readable),
                    Asset::NewVoter(..) => continue,
                    Asset::Entries | Asset::Facts(_) => {}
                }
            }
            self.assets.insert(asset, evidence);
        }
    }

    fn has(&self, asset: &Asset, mark: LogIndex) -> bool {
        match asset {
            Asset::Quorum => self.committed > mark && self.has_working_majority(mark.next()),
            Asset::Entries => {
                self.copies.missing_entries(self.committed) <= self.entries_lost_by_faults
            }
            Asset::Facts(range) => self.copies.has_facts(*range),
            Asset::Answers(range) => {
                let sound =
                    self.machines.iter().filter(|(name, _)| !self.decayed_views.contains(*name));
                let current = sound
                    .flat_map(|(_, machine)| &machine.views)
                    .map(|view| &view.status)
                    .filter(|view| view.state == ViewState::Serving && view.applied >= mark);
                covers(current.flat_map(|view| &view.serves), &[*range])
            }
            Asset::NewVoter(_, raft_id) => self.holds(*raft_id, mark),
        }
    }

    /// A node that is being replaced by itself has two Raft ids, and counts once.
    fn has_working_majority(&self, entry: LogIndex) -> bool {
        let works =
            |voter: &&Member| self.holds(voter.raft_id, entry) && !self.full.contains(&voter.node);
        let all = BTreeSet::from_iter(self.voters.iter().map(|voter| &voter.node));
        self.voters.iter().filter(works).count() > all.len() / 2
    }

    fn holds(&self, raft_id: u64, entry: LogIndex) -> bool {
        self.logs().any(|log| log.raft_id == raft_id && log.last >= Some(entry))
    }

    fn logs(&self) -> impl Iterator<Item = &LogInfoReply> {
        self.machines.values().filter_map(|machine| machine.log.as_ref())
    }
}

/// Says how far each log and each view is.
pub fn describe(site: &Site) -> String {
    let mut states = Vec::new();
    for machine in site.machines() {
        let (name, Progress { log, views }) = (&machine.name, machine.progress());
        match log {
            Some(LogInfoReply { first, last: Some(last), .. }) => {
                states.push(format!("the log of {name} has {first} to {last}"));
            }
            Some(_) => states.push(format!("the log of {name} is empty")),
            None if machine.log_disk(site).is_some() => {
                states.push(format!("the log of {name} is down"));
            }
            None => {}
        }
        let space = machine.log_disk(site).and_then(|disk| disk.space().ok());
        if let Some(space) = space.filter(|space| space.free_bytes < SHORT_BYTES) {
            states.push(format!("its disk has {} KiB free", space.free_bytes >> 10));
        }
        for view in views.iter().map(|view| &view.status) {
            states.push(format!("the view of {name} is {:?} at {}", view.state, view.applied));
        }
    }
    format!("Now {}", states.join("; "))
}

/// Says that the asset is missing.
impl fmt::Display for Asset {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Asset::Quorum => write!(f, "the log has had no working quorum"),
            Asset::Entries => write!(f, "the last copy of committed entries has been gone"),
            Asset::Facts(Served { space, range }) => {
                write!(f, "the last copy of the facts of {space} {range} has been gone")
            }
            Asset::Answers(Served { space, range }) => {
                write!(f, "all views of {space} {range} have lagged")
            }
            Asset::NewVoter(node, _) => {
                write!(f, "the new voter {node} has lacked entries from before its promotion")
            }
        }
    }
}
