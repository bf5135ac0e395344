//! How far the log and the views are, as this node knows it, and which version is recent. There is
//! no I/O here, and no clock.

use super::lag::{AGE_MAX, Behind, Lag};
use beam_fanout::position;
use beam_fanout::position::Uncovered;
use beam_remote::view::View;
use beam_wire::{Epoch, LogIndex, Version};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

/// How far the log and the views are. Times are durations since the node started.
#[derive(Default)]
pub struct Progress(Mutex<State>);

#[derive(Default)]
struct State {
    lag: Lag,
    covered: Option<Covered>,
    /// The newest version that a reader of `Recent` has received.
    last_returned: Option<Version>,
    /// The first version that this node has seen in the log, of the newest epoch.
    first_seen: Option<Version>,
}

/// The newest versions that views cover.
#[derive(Clone)]
struct Covered {
    /// The table of views from which the two versions were computed.
    table: Arc<[View]>,
    /// The newest version that the views of our datacenter cover.
    at_home: Result<Version, Uncovered>,
    /// The newest version that the views of all datacenters cover together.
    everywhere: Result<Version, Uncovered>,
}

impl Progress {
    /// Notes that the log has reached the version `end`.
    pub fn saw_in_log(&self, end: Version, now: Duration) {
        let mut state = self.state();
        state.lag.saw(end, now);
        state.first_seen = state.first_seen.filter(|first| first.epoch == end.epoch).or(Some(end));
    }

    /// The newest version that the log is known to have reached.
    pub fn newest(&self) -> Option<Version> {
        self.state().lag.newest()
    }

    /// Notes the end of the log that a quorum has returned. This resets the measured lag if that
    /// was of another log ([`Lag::ends_at`]).
    pub fn log_ends_at(&self, end: Version, asked_at: Duration) {
        self.state().lag.ends_at(end, asked_at);
    }

    /// Whether the views certainly know every id that was committed in `epoch` from `index` on,
    /// within their verdict window. After a recovery from views, the new epoch knows no earlier
    /// ids.
    pub fn is_known_from(&self, epoch: Epoch, index: LogIndex) -> bool {
        epoch == Epoch(1)
            || self
                .state()
                .first_seen
                .is_some_and(|first| first.epoch == epoch && first.index <= index)
    }

    /// For how long some range has had no view with this version; none if every range has one.
    pub fn lacked_for(
        &self,
        table: Arc<[View]>,
        version: Version,
        now: Duration,
    ) -> Option<Duration> {
        let mut state = self.state();
        let covered = state.covered(table).everywhere.ok()?;
        let lacks = covered.epoch == version.epoch && covered.index < version.index;
        lacks.then(|| state.lag.age(covered, now))
    }

    /// The version that `Recent` reads: the newest that the views of our datacenter cover. If they
    /// do not cover every range, or have lagged behind the others for long, as after an outage of
    /// the datacenter, it is the newest that all views together cover. It never goes back while
    /// some views still have the version that was returned before.
    pub fn recent(&self, table: Arc<[View]>, now: Duration) -> Result<Version, Uncovered> {
        let mut state = self.state();
        let Covered { at_home, everywhere, .. } = state.covered(table);
        let (Ok(home), Ok(newest)) = (at_home, everywhere) else {
            return at_home.or(everywhere).map(|version| state.not_before(version, version));
        };
        if newest <= home {
            return Ok(state.not_before(home, home));
        }
        state.lag.saw(newest, now);
        let is_stale = newest.epoch > home.epoch || state.lag.age(home, now) > AGE_MAX;
        Ok(state.not_before(if is_stale { newest } else { home }, newest))
    }

    /// The lag of our datacenter's views behind the log; none if some range is served by no view at
    /// all, because slowing writes would not help.
    ///
    /// If our datacenter's views do not cover every range, the lag of all views together counts.
    /// That lag also counts if our views make no progress, for example because their disks are
    /// full: slowing writes would not help them.
    pub fn behind(&self, table: Arc<[View]>, now: Duration) -> Option<Behind> {
        let mut state = self.state();
        let newest = position::committed(&table);
        let Covered { at_home, everywhere, .. } = state.covered(table);
        let covered = at_home.or(everywhere).ok()?;
        // This node may have seen entries in the log that the views do not know yet.
        if let Some(newest) = newest {
            state.lag.saw(newest, now);
        }
        let behind = state.lag.behind(covered, now);
        let blocked = behind.age > AGE_MAX && state.lag.is_stalled(now);
        Some(if blocked {
            state.lag.behind_without_rate(everywhere.unwrap_or(covered), now)
        } else {
            behind
        })
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().expect("no holder panics")
    }
}

impl State {
    /// Returns the versions that the views cover. They are computed once for each table of views.
    fn covered(&mut self, table: Arc<[View]>) -> Covered {
        match &self.covered {
            Some(covered) if Arc::ptr_eq(&covered.table, &table) => covered.clone(),
            _ => {
                let at_home = position::covered(table.iter().filter(|view| view.home));
                let everywhere = position::covered(table.iter());
                self.covered.insert(Covered { table, at_home, everywhere }).clone()
            }
        }
    }

    /// Returns `version`, or the version that was returned last if that is newer and still
    /// readable. `newest` is the newest readable version.
    fn not_before(&mut self, version: Version, newest: Version) -> Version {
        let before =
            self.last_returned.filter(|last| last.epoch == version.epoch && *last <= newest);
        let version = before.map_or(version, |before| before.max(version));
        self.last_returned = Some(version);
        version
    }
}
