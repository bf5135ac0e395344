//! A member's side of local reads: it reads by the statements of the leader, releases entries at
//! their times, and gives promises.
//!
//! A member without `local_reads` only releases entries.

use super::bounds::{ClockFault, LeaderClock};
use super::messages::{DRIFT, ProcessTime, Promise, Reading, Renewal, Statement};
use crate::consensus::chosen::Flushed;
use crate::consensus::commits::{Commits, Released};
use crate::consensus::group::Group;
use crate::storage::store::LogStore;
use crate::types::Vote;
use beam_wire::env::Watched;
use beam_wire::ids::Name;
use beam_wire::probe::{Bug, is_planted};
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

/// The shortest wait for the next release, so that the task never spins without sleeping.
const WAIT_MIN: Duration = Duration::from_micros(1);

/// A member's side of local reads, with the statements of the newest leader that it has heard.
pub(crate) struct Member {
    group: Group,
    store: LogStore,
    commits: Arc<Commits>,
    process: u64,
    heard: Watched<Option<LeaderState>>,
}

/// What the newest leader has stated.
struct LeaderState {
    leader: Name,
    clock: LeaderClock,
    /// The last entry of each statement, by the statement's `until`.
    statements: BTreeMap<Duration, u64>,
    /// The release times that may still be in the future, by the last entry of their statement.
    held: BTreeMap<u64, Duration>,
    released: Released,
    lag: Option<Duration>,
}

impl Member {
    pub fn new(group: Group, store: LogStore, commits: Arc<Commits>) -> Member {
        let process = group.env.random_u64();
        Member { group, store, commits, process, heard: Watched::new(None) }
    }

    /// The index that a read must wait for, if it had arrived at the steady time `began`.
    pub(super) fn read_index(&self, began: Duration) -> Option<u64> {
        self.heard.read(|heard| heard.as_ref()?.read_index(began))
    }

    /// Waits for a statement that is valid for a read that arrived at the steady time `began`, and
    /// returns the index that the read must wait for.
    pub async fn wait_for_read_index(&self, began: Duration) -> u64 {
        self.heard.wait_for(|heard| heard.as_ref()?.read_index(began)).await
    }

    /// Records a statement from the leader of `vote`, and releases the entries that are due.
    /// Statements of earlier leaders are ignored.
    pub fn hear(&self, leader: &Name, vote: Vote, statement: Statement) {
        let clock_error = self.group.options.clock_error();
        let echo = statement.echo.filter(|echo| echo.sent.process == self.process);
        self.heard.update(|heard| {
            heard.take_if(|heard| heard.vote().leader_id < vote.leader_id);
            let heard = heard.get_or_insert_with(|| LeaderState::new(leader.clone(), vote));
            if heard.vote() == vote {
                let now = Reading::now(&self.group.env, clock_error);
                heard.clock.hear(
                    statement.clock,
                    echo.map(|echo| (echo.sent.steady, echo.heard)),
                    now,
                );
                heard.add(statement, now.steady);
            }
        });
        self.release();
    }

    /// Releases the entries whose time has surely come. Returns the time until the next release.
    fn release(&self) -> Option<Duration> {
        self.heard.update_silently(|heard| {
            let heard = heard.as_mut()?;
            let next = heard.release(self.group.env.steady_time());
            self.commits.hear_leader(heard.released);
            next
        })
    }

    /// Releases entries between the statements, for as long as the node runs.
    pub async fn keep_releasing(self: Arc<Self>) {
        loop {
            let changed = self.heard.changed_since(self.heard.version());
            match self.release() {
                Some(next) => drop(self.group.env.timeout(next.max(WAIT_MIN), changed).await),
                None => changed.await,
            }
        }
    }

    /// Answers a renewal. A member whose clock may be wrong promises nothing.
    pub fn promise(&self, Renewal { vote, lasts }: Renewal) -> Promise {
        let now = self.group.env.steady_time();
        let (lag, fault) = self.heard.read(|heard| {
            let heard = heard.as_ref().filter(|heard| heard.vote() == vote);
            heard.map_or((None, None), |heard| (heard.lag, heard.clock.fault(now)))
        });
        let takes_part = self.group.options.local_reads && fault != Some(ClockFault::Speed);
        let clock = ProcessTime { process: self.process, steady: now };
        if !takes_part {
            return Promise { clock, lasts: Duration::ZERO, lag: None };
        }
        let lasts = self.store.promise(vote, lasts).unwrap_or_default();
        Promise { clock, lasts, lag }
    }

    /// What is wrong with the clocks, as far as the last statements show.
    pub fn warning(&self) -> Option<ClockWarning> {
        self.heard.read(|heard| {
            let heard = heard.as_ref()?;
            Some(ClockWarning {
                leader: heard.leader.clone(),
                fault: heard.clock.fault(self.group.env.steady_time())?,
            })
        })
    }
}

impl LeaderState {
    fn new(leader: Name, vote: Vote) -> LeaderState {
        let released =
            Released { flushed: Flushed { vote, last: None }, may_release: None, by_leader: None };
        LeaderState {
            leader,
            clock: LeaderClock::default(),
            statements: BTreeMap::new(),
            held: BTreeMap::new(),
            released,
            lag: None,
        }
    }

    fn vote(&self) -> Vote {
        self.released.flushed.vote
    }

    fn add(&mut self, statement: Statement, now: Duration) {
        let Released { flushed, may_release, by_leader } = &mut self.released;
        flushed.last = flushed.last.max(statement.flushed);
        *by_leader = statement.released.max(*by_leader);
        if statement.release <= statement.clock.steady {
            *may_release = Some(statement.last).max(*may_release);
        } else {
            self.held.insert(statement.last, statement.release);
        }

        // A read that began earlier may still use the newest statement, even if that has ended.
        self.statements.retain(|until, _| *until >= statement.clock.steady);
        if !statement.until.is_zero() {
            self.statements.insert(statement.until, statement.last);
        }

        let age =
            self.clock.at(now).map(|bounds| bounds.upper - statement.clock.steady.as_secs_f64());
        self.lag = age.and_then(|age| Duration::try_from_secs_f64(age).ok());
    }

    /// The last entry of the oldest statement that had surely not ended when the read began. Any
    /// such statement would be correct, but the entries of the oldest are released first.
    fn read_index(&self, began: Duration) -> Option<u64> {
        let latest = Duration::try_from_secs_f64(self.clock.at(began)?.upper).ok()?;
        let index =
            self.statements.iter().find(|(until, _)| **until > latest).map(|(_, last)| *last);
        if is_planted(Bug::StatementExpired) {
            return index.or(self.statements.values().next_back().copied());
        }
        index
    }

    /// Raises `may_release` over the entries whose release time the leader's clock has surely
    /// passed. Returns the time until the next release, if that is known.
    fn release(&mut self, now: Duration) -> Option<Duration> {
        let earliest = self.clock.at(now).map(|bounds| bounds.lower);
        let Released { may_release, by_leader, .. } = &mut self.released;
        while let Some(first) = self.held.first_entry() {
            if Some(*first.key()) > (*may_release).max(*by_leader) {
                let left = first.get().as_secs_f64() - earliest?;
                if left > 0.0 {
                    return Duration::try_from_secs_f64(left / (1.0 - DRIFT)).ok();
                }
            }
            *may_release = Some(first.remove_entry().0).max(*may_release);
        }
        None
    }
}

/// The warning that the clocks of this member and its leader disagree by more than local reads
/// allow.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ClockWarning {
    leader: Name,
    fault: ClockFault,
}

impl fmt::Display for ClockWarning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let leader = &self.leader;
        match self.fault {
            ClockFault::Speed => write!(
                f,
                "its clock and that of the leader {leader} differ in speed by more than 1 %, or \
                 one of them has stood still. Some reads at `latest` may have been stale, and \
                 none is local here now. Check the clock sources of both machines, and do not \
                 suspend them"
            ),
            ClockFault::Wall(difference) => write!(
                f,
                "its wall clock and that of the leader {leader} differ by at least {} ms, which \
                 `[log] clock_error` does not allow. Some reads at `latest` may have been stale. \
                 The wall clocks are ignored now, so reads and writes are slower. Correct the \
                 clocks, or raise `clock_error`",
                difference.as_millis()
            ),
        }
    }
}
