//! The time of the log: the leader sets it in the [stamp](Stamp) of each transaction.
//!
//! The timeline of a view never goes back, so a single clock that is a year ahead would spoil it
//! for a year. Each member therefore knows the clocks of the voters, and a leader whose own clock
//! is far from their median takes the median. A member whose clock is far from those of most other
//! voters reports that in its status.

use crate::consensus::commits::Commits;
use crate::consensus::group::Group;
use crate::consensus::network::{Network, QUICK};
use crate::readiness::Readiness;
use crate::types::EntryContent;
use beam_wire::command::Stamp;
use beam_wire::env::Env;
use beam_wire::message::log::{LogClock, LogStamps, STAMPS_MAX, Stamps};
use beam_wire::{CallError, Code, Name, Timestamp};
use futures::future::join_all;
use std::collections::BTreeMap;
use std::fmt;
use std::io::ErrorKind;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::Instant;

/// A clock that differs from the median by more than this is wrong.
const SKEW_MAX: Duration = Duration::from_secs(5);
/// How often the clocks of the voters are read.
const READ_EVERY: Duration = Duration::from_secs(10);
/// How often the clocks are read while a voter's clock is unknown. This is also the time limit of a
/// reading.
const RETRY_EVERY: Duration = Duration::from_secs(1);
/// How long a reading waits for a connection. An existing connection is available at once, so only
/// connected voters are asked.
const CONNECTED_WITHIN: Duration = Duration::from_millis(1);

/// What the clocks of the other voters showed, and when. The monotonic clock of this node carries
/// these times forward.
#[derive(Default)]
pub(crate) struct Clocks(Mutex<BTreeMap<Name, (Timestamp, Instant)>>);

impl Clocks {
    /// The time by this node's clock, unless that is wrong.
    pub fn now(&self, env: &Env) -> Timestamp {
        trusted_time(Timestamp::from_unix(env.unix_time()), self.others(env))
    }

    /// How this node's clock differs, if it is far from those of most other voters.
    pub fn skew(&self, env: &Env) -> Option<ClockSkew> {
        ClockSkew::of(Timestamp::from_unix(env.unix_time()), self.others(env))
    }

    /// Refuses a body whose stamp has a time in the future: views would take their whole history
    /// for expired.
    pub fn check(&self, env: &Env, body: &[u8]) -> Result<(), CallError> {
        let time = Stamp::time_of(body).filter(|time| *time != Timestamp::default());
        match time.filter(|time| *time > self.now(env).after(SKEW_MAX)) {
            None => Ok(()),
            Some(time) => Err(CallError::never(
                Code::Invalid,
                format!(
                    "the body begins with a stamp of the future time {time}: give it the time 0, \
                     and the log sets it"
                ),
            )),
        }
    }

    /// What the clocks of the other voters show now.
    fn others(&self, env: &Env) -> Vec<Timestamp> {
        self.readings().values().map(|(time, read)| time.after(env.now() - *read)).collect()
    }

    fn readings(&self) -> MutexGuard<'_, BTreeMap<Name, (Timestamp, Instant)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Waits until the [steady clock](Env::steady_time) has reached a time. One sleep is not enough,
/// because timers follow a clock that may run faster.
pub(crate) async fn outlast(env: &Env, until: Duration) {
    while let Some(left) = until.checked_sub(env.steady_time()).filter(|left| !left.is_zero()) {
        env.sleep(left).await;
    }
}

/// Whether a clock was set back between two times. A step back of up to twice `SKEW_MAX` does not
/// count: the clocks of two leaders on either side of the median may differ by that much.
pub fn is_setback(earlier: Timestamp, later: Timestamp) -> bool {
    later.after(SKEW_MAX * 2) < earlier
}

/// Returns the node's own time if it is near the median of all clocks, or else the median. With an
/// even number of clocks, the earlier one in the middle is the median: the log can catch up with a
/// time, but not go back.
fn trusted_time(own: Timestamp, mut times: Vec<Timestamp>) -> Timestamp {
    times.push(own);
    times.sort_unstable();
    let median = times[(times.len() - 1) / 2];
    if (median.before(SKEW_MAX)..=median.after(SKEW_MAX)).contains(&own) { own } else { median }
}

/// The clock of this node is far from those of most other voters. Two voters that disagree both
/// report it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ClockSkew {
    own: Timestamp,
    /// The median of the clocks that are far from this node's.
    theirs: Timestamp,
}

impl ClockSkew {
    fn of(own: Timestamp, others: Vec<Timestamp>) -> Option<ClockSkew> {
        let tolerated = own.before(SKEW_MAX)..=own.after(SKEW_MAX);
        let (near, mut far): (Vec<_>, Vec<_>) =
            others.into_iter().partition(|time| tolerated.contains(time));
        far.sort_unstable();
        (far.len() > near.len()).then(|| ClockSkew { own, theirs: far[far.len() / 2] })
    }
}

impl fmt::Display for ClockSkew {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ClockSkew { own, theirs } = self;
        let direction = if own > theirs { "ahead of" } else { "behind" };
        write!(
            f,
            "its clock is {direction} the other voters: it shows {own}, and theirs {theirs}. If \
             most clocks are wrong, so are the times in the history and in backups. Correct the \
             wrong clock, and run NTP"
        )
    }
}

/// Reads the clocks of the other voters, for as long as the node runs.
pub(crate) async fn read_clocks(group: Group, network: Network, clocks: Arc<Clocks>) {
    let env = &group.env;
    loop {
        let voters: Vec<Name> =
            group.other_voters().into_values().map(|voter| voter.node).collect();
        let deadline = env.now() + RETRY_EVERY;
        let read = async |voter: &Name| {
            let peer =
                env.timeout(CONNECTED_WITHIN, network.peer(voter, QUICK)).await.ok()?.ok()?;
            let time = env.timeout_at(deadline, peer.ask(&LogClock, deadline)).await.ok()?.ok()?;
            // If this process was paused meanwhile, the answer is old, and the clock would seem to
            // be behind.
            (env.now() <= deadline).then(|| (voter.clone(), (time, env.now())))
        };
        let answers = join_all(voters.iter().map(read)).await;
        let knows_all = {
            // The last reading of a voter that is down still counts.
            let mut readings = clocks.readings();
            readings.extend(answers.into_iter().flatten());
            readings.retain(|node, _| voters.contains(node));
            !voters.is_empty() && readings.len() >= voters.len()
        };
        env.sleep(if knows_all { READ_EVERY } else { RETRY_EVERY }).await;
    }
}

/// The stamps of entries that the caller knows to be committed.
pub(crate) async fn stamps(
    readiness: &Readiness,
    commits: &Commits,
    request: &LogStamps,
) -> Result<Stamps, CallError> {
    let LogStamps { epoch, indexes } = request;
    if indexes.len() > STAMPS_MAX {
        return Err(CallError::never(
            Code::TooLarge,
            format!("at most {STAMPS_MAX} stamps are read at once"),
        ));
    }
    readiness.check_epoch(Some(*epoch))?;
    let committed = commits.newest();
    let mut stamps = Vec::with_capacity(indexes.len());
    for index in indexes {
        if committed < Some(index.0) {
            return Err(CallError::elsewhere(
                Code::Ahead,
                format!("this log node has not committed entry {index} yet"),
            ));
        }
        stamps.push(match readiness.store.read(index.0, index.0, 0).await.as_deref() {
            Ok([(_, EntryContent::Data { body, .. })]) => {
                Stamp::split(body).map(|(stamp, _)| stamp)
            }
            Err(error) if error.kind() != ErrorKind::NotFound => {
                return Err(CallError::elsewhere(Code::Storage, error.to_string()));
            }
            _ => None,
        });
    }
    Ok(Stamps { stamps })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_clock_far_from_most_others_is_reported() {
        // Seconds on this node's clock and on those of the other voters, and whether this node
        // reports its clock.
        let cases: [(u64, &[u64], bool); 8] = [
            (100, &[], false),
            (105, &[100, 100], false),
            (106, &[100, 100], true),
            (94, &[100, 100], true),
            (100, &[100, 9000], false),
            (100, &[9000], true),
            (100, &[100, 100, 9000, 9000], false),
            (9000, &[100, 100, 100, 9000], true),
        ];
        let time = |seconds: u64| Timestamp(seconds * 1000);
        for (own, others, is_reported) in cases {
            let skew = ClockSkew::of(time(own), others.iter().copied().map(time).collect());
            assert_eq!(skew.is_some(), is_reported, "{own} {others:?}");
        }
    }

    #[test]
    fn a_clock_far_from_the_median_is_replaced_by_it() {
        // Seconds on this node's clock, on those of the other voters, and in the stamp.
        let cases: [(u64, &[u64], u64); 7] = [
            (100, &[], 100),
            (105, &[100, 100], 105),
            (106, &[100, 99], 100),
            (10, &[100, 101], 100),
            (100, &[9000, 101], 100),
            (9000, &[100], 100),
            (100, &[9000], 100),
        ];
        let time = |seconds: u64| Timestamp(seconds * 1000);
        for (own, others, stamped) in cases {
            assert_eq!(
                trusted_time(time(own), others.iter().copied().map(time).collect()),
                time(stamped),
                "{own} {others:?}"
            );
        }
    }
}
