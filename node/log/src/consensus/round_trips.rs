//! Round trips to the other log nodes: measured at the start, to derive the timers, and watched from then on.

use super::group::Group;
use super::network::{Network, QUICK};
use super::timers::TimerWarning;
use crate::types::LogNode;
use beam_wire::env::Env;
use beam_wire::error::Code;
use beam_wire::ids::Name;
use beam_wire::message::log::{LogInfo, RoundTrip};
use beam_wire::quic::Peer;
use futures::future::join_all;
use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::time::Instant;

/// How long a starting node tries to reach the others. Two round trips of handshake and three of measurement fit,
/// over any ocean.
const MEASURE_WITHIN: Duration = Duration::from_secs(1);
/// Questions per measurement. The quickest answer counts: a busy machine delays most of them, a distance all.
const QUESTIONS: usize = 5;
/// Between two attempts to reach a node that is starting as well.
const RETRY_EVERY: Duration = Duration::from_millis(50);
/// An existing connection is available at once.
const CONNECTED_WITHIN: Duration = Duration::from_millis(1);
/// How often the timers are compared with the round trips.
const WATCH_EVERY: Duration = Duration::from_secs(10);
/// A busy machine or network delays answers for moments; a distance does so in every sample of a minute.
const SAMPLES: usize = 6;

/// The round trips to other log nodes; none for a node that does not answer within a second.
pub(crate) async fn measure(env: &Env, network: &Network, others: &[LogNode]) -> BTreeMap<Name, Option<Duration>> {
    let deadline = env.now() + MEASURE_WITHIN;
    let measuring = others.iter().map(|other| async move {
        let measured = env.timeout_at(deadline, async {
            let peer = loop {
                match network.peer(&other.node, QUICK).await {
                    Ok(peer) => break peer,
                    Err(_) => env.sleep(RETRY_EVERY).await,
                }
            };
            quickest(env, &peer, deadline).await
        });
        (other.node.clone(), measured.await.ok().flatten())
    });
    join_all(measuring).await.into_iter().collect()
}

/// The quickest answer of several; none without any. A refusal takes a round trip, too, but a question that is cut short does not.
async fn quickest(env: &Env, peer: &Peer, deadline: Instant) -> Option<Duration> {
    let mut times = Vec::new();
    for _ in 0..QUESTIONS {
        let asked = env.now();
        match peer.ask(&LogInfo, deadline).await {
            Err(e) if matches!(e.code, Code::Deadline | Code::Disconnected) => break,
            _ => times.push(env.now() - asked),
        }
    }
    times.into_iter().min()
}

/// The timers that do not fit the round trips to the voters.
#[derive(Default)]
pub(crate) struct TimerWarnings(Mutex<Vec<TimerWarning>>);

impl TimerWarnings {
    pub fn get(&self) -> Vec<TimerWarning> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Replaces the warnings. True if their number has changed: their figures vary all the time.
    fn set(&self, found: Vec<TimerWarning>) -> bool {
        let mut warnings = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let changed = found.len() != warnings.len();
        *warnings = found;
        changed
    }
}

/// The last round trips to each voter.
#[derive(Default)]
struct Samples(VecDeque<BTreeMap<Name, Duration>>);

impl Samples {
    /// Adds a sample. Returns the lowest round trip of each node that all of the last [`SAMPLES`] have.
    fn lowest_with(&mut self, sample: BTreeMap<Name, Duration>) -> BTreeMap<Name, Duration> {
        self.0.push_back(sample.clone());
        if self.0.len() > SAMPLES {
            self.0.pop_front();
        }
        let lowest = |node: &Name| {
            let all: Option<Vec<Duration>> = self.0.iter().map(|sample| sample.get(node).copied()).collect();
            all.filter(|all| all.len() == SAMPLES)?.into_iter().min()
        };
        sample.into_keys().filter_map(|node| Some((node.clone(), lowest(&node)?))).collect()
    }
}

/// Keeps [`TimerWarnings`] up to date, and logs them when they change.
pub(crate) async fn watch(group: Group, network: Network, warnings: Arc<TimerWarnings>) {
    let timers = group.options.timers();
    let mut samples = Samples::default();
    loop {
        group.env.sleep(WATCH_EVERY).await;
        let until = group.env.now() + WATCH_EVERY;
        let others = group.other_voters().into_values().map(|voter| async {
            let peer = group.env.timeout(CONNECTED_WITHIN, network.peer(&voter.node, QUICK)).await.ok()?.ok()?;
            let quickest = group.env.timeout_at(until, quickest(&group.env, &peer, until)).await.ok()??;
            Some((voter.node, quickest))
        });
        let sample = join_all(others).await.into_iter().flatten().collect();
        let found = timers.warnings(&samples.lowest_with(sample));
        if warnings.set(found.clone()) {
            found.iter().for_each(|warning| tracing::warn!("{warning}"));
        }
    }
}

/// The current round trips to the log nodes that this one is connected to.
pub(crate) async fn now(group: &Group, network: &Network) -> Vec<RoundTrip> {
    let asked = group.others().into_iter().map(|node| async move {
        let peer = group.env.timeout(CONNECTED_WITHIN, network.peer(&node, QUICK)).await.ok()?.ok()?;
        let micros = u32::try_from(peer.rtt().as_micros()).unwrap_or(u32::MAX);
        Some(RoundTrip { node, micros })
    });
    join_all(asked).await.into_iter().flatten().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_busy_moment_is_no_distance() {
        let name = |text: &str| Name::new(text).unwrap();
        let ms = Duration::from_millis;
        let mut samples = Samples::default();
        let mut lowest = |near: u64, far: Option<u64>| {
            let far = far.map(|far| (name("far"), ms(far)));
            let found = samples.lowest_with([(name("near"), ms(near))].into_iter().chain(far).collect());
            ["near", "far"].map(|node| found.get(&name(node)).map(|found| found.as_millis() as u64))
        };
        for _ in 1..SAMPLES {
            assert_eq!(lowest(400, Some(80)), [None, None], "a minute has not passed");
        }
        assert_eq!(lowest(1, Some(80)), [Some(1), Some(80)]);
        for _ in 1..SAMPLES {
            assert_eq!(lowest(400, Some(200)), [Some(1), Some(80)]);
        }
        assert_eq!(lowest(400, Some(200)), [Some(400), Some(200)], "it lasts");
        assert_eq!(lowest(400, None), [Some(400), None]);
        assert_eq!(lowest(400, Some(200)), [Some(400), None], "it has reconnected");
    }
}
