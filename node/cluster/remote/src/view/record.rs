//! What a caller measures of a view: requests that are not answered yet, and latencies.

use super::View;
use beam_wire::env::Env;
use beam_wire::message::log::LogIdentity;
use beam_wire::resilience::{HedgePolicy, Latency, LatencyOptions};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use tokio::time::Instant;

/// What is asked, as far as it matters for the latency.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Asking {
    /// Facts by their subjects or objects.
    Keys,
    /// Facts all over a range.
    Scan,
    /// Terms by their ids.
    Terms,
    /// The verdict on an entry.
    Verdict,
    /// Numbers of facts.
    Count,
    /// A query, or a piece of one.
    Query,
    /// A further page of a result.
    Page,
    /// Copies of all that it holds.
    Copy,
    /// Any of these, of a view that must apply more entries before it can answer.
    Behind,
}

const ASKINGS: usize = 9;

/// A dozen answers outweigh the assumed latency. The samples are halved at 256, and the p95 of the
/// remaining 128 still rests on six.
fn latency(assumed: Duration) -> Latency {
    Latency::new(LatencyOptions {
        assumed,
        assumed_weight: 4,
        assumed_until: 256,
        samples_max: 256,
    })
}

/// What a caller has measured of a view. Latencies are those of the first chunk.
pub struct Record {
    log: Mutex<Option<LogIdentity>>,
    in_flight: AtomicU32,
    round_trip_us: AtomicU32,
    latencies: Mutex<[Latency; ASKINGS]>,
}

impl Record {
    /// Nothing is measured yet. A view of another datacenter is assumed to be a long round trip
    /// away.
    pub fn new(home: bool) -> Record {
        let assumed = Duration::from_millis(if home { 30 } else { 250 });
        Record {
            log: Mutex::default(),
            in_flight: AtomicU32::new(0),
            round_trip_us: AtomicU32::new(0),
            latencies: Mutex::new(std::array::from_fn(|_| latency(assumed))),
        }
    }

    /// The log that its views follow, if that was asked since the node started.
    pub fn log(&self) -> Option<LogIdentity> {
        *self.log.lock().expect("no holder panics")
    }

    /// See [`Record::log`].
    pub fn set_log(&self, log: Option<LogIdentity>) {
        *self.log.lock().expect("no holder panics") = log;
    }

    /// Requests that it has not answered yet.
    pub fn in_flight(&self) -> u32 {
        self.in_flight.load(Ordering::Relaxed)
    }

    /// The shortest round trip of the connection to its node: the distance, without the time that a
    /// busy node adds.
    pub fn round_trip(&self) -> Duration {
        Duration::from_micros(self.round_trip_us.load(Ordering::Relaxed).into())
    }

    pub(super) fn set_round_trip(&self, round_trip: Duration) {
        self.round_trip_us
            .store(round_trip.as_micros().try_into().unwrap_or(u32::MAX), Ordering::Relaxed);
    }

    /// The mean latency of its recent answers of this kind; see [`Latency::mean`].
    pub fn mean(&self, asking: Asking) -> Duration {
        self.latencies()[asking as usize].mean()
    }

    /// The hedge delay for a request of this kind.
    pub fn hedge_delay(&self, asking: Asking, policy: &HedgePolicy) -> Duration {
        policy.delay(&self.latencies()[asking as usize])
    }

    /// Forgets all latencies, and assumes this one.
    pub fn reset(&self, assumed: Duration) {
        self.latencies().fill(latency(assumed));
    }

    fn latencies(&self) -> MutexGuard<'_, [Latency; ASKINGS]> {
        self.latencies.lock().expect("no holder panics")
    }
}

/// A request that waits for its first chunk. Dropping it records the outcome.
pub struct Waiting {
    env: Env,
    record: Arc<Record>,
    asking: Asking,
    since: Instant,
    answered: bool,
}

impl Waiting {
    /// The request is sent now.
    pub fn start(env: &Env, view: &View, asking: Asking) -> Waiting {
        view.record.in_flight.fetch_add(1, Ordering::Relaxed);
        Waiting {
            env: env.clone(),
            record: view.record.clone(),
            asking,
            since: env.now(),
            answered: false,
        }
    }

    /// The first chunk, or the end, has come.
    pub fn answered(&mut self) {
        if !self.answered {
            self.answered = true;
            self.record.latencies()[self.asking as usize].record(self.env.now() - self.since);
        }
    }

    /// Records that the request failed. The time that this took does not count as a latency.
    pub fn failed(&mut self) {
        self.answered = true;
    }
}

impl Drop for Waiting {
    fn drop(&mut self) {
        self.record.in_flight.fetch_sub(1, Ordering::Relaxed);
        // The request was cancelled, usually because another view was faster. If it was already
        // slow, its waiting time is recorded, because there will be no better measurement.
        // Otherwise the time says nothing.
        let waited = self.env.now() - self.since;
        let latency = &mut self.record.latencies()[self.asking as usize];
        if !self.answered && waited >= latency.percentile(95) {
            latency.record(waited);
        }
    }
}
