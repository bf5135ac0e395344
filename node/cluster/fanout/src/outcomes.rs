//! Records the outcomes of requests for the ejector, and probes the views that it has ejected.

use super::Fanout;
use super::choose::farther_by;
use super::cover::{Part, within};
use super::part::Asked;
use beam_remote::view::{View, Views};
use beam_wire::Name;
use beam_wire::resilience::Outcome;
use futures::stream::StreamExt;
use std::time::Duration;

/// How long an ejected view may take to answer a probe.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

/// A view that lags by this many entries or fewer has applied them when a request arrives, or soon
/// after, so its latency counts. On a busy log every view lags a little, and slow ones must still
/// be found.
const ABOUT_TO_APPLY: u64 = 100;

/// An answer is slow if it takes longer than this multiple of the hedge delay.
const SLOW: u32 = 2;

/// A sent attempt, as far as its view is judged by it. `part` is none if the attempt was split over
/// several views: then each part is judged by itself.
pub(super) struct Sent {
    part: Option<Part>,
    at: Duration,
    heard: bool,
}

impl Sent {
    pub(super) fn new(parts: &[Part], at: Duration) -> Sent {
        let part = if let [part] = parts { Some(part.clone()) } else { None };
        Sent { part, at, heard: false }
    }

    pub(super) fn part(&self) -> Option<&Part> {
        self.part.as_ref()
    }

    pub(super) fn is_one_view(&self) -> bool {
        self.part.is_some()
    }
}

impl Fanout {
    fn record(&self, part: &Part, outcome: Outcome, sent: Duration) {
        // A view that must apply many entries first is slow because of these.
        if !self.hedging || part.behind > ABOUT_TO_APPLY {
            return;
        }
        let now = self.env.now() - self.started;
        let ejector = &mut self.health().ejector;
        if part.ejected {
            if ejector.probed(&part.view, outcome, now)
                && let Some(view) = self.views.find(&part.view)
            {
                readmitted(&view, part.hedge_delay);
            }
        } else if ejector.record(&part.view, outcome, sent, &part.rivals, now) {
            let reason = if outcome == Outcome::Failed {
                "its requests fail or time out"
            } else {
                "it is slower than its replicas"
            };
            tracing::warn!(
                view = %part.view,
                "view ejected: {reason}. Other views answer instead, and it is probed until it \
                 recovers"
            );
            ejector.retain(|view| self.views.names(view));
        }
    }

    /// Whether the probe of a view is due. Only its pauses limit probes: they go to a view that
    /// this node otherwise avoids. The budget would starve them, because hedges use it up just
    /// while a replica is missing.
    fn may_probe(&self, view: &Name, now: Duration) -> bool {
        self.health().ejector.probe(view, now, || true)
    }
}

impl Asked<'_> {
    /// The first or a further chunk of an answer has come.
    pub(super) fn heard(&self, sent: &mut Sent) {
        if !sent.heard
            && let Some(part) = &sent.part
        {
            let in_time = self.now() - sent.at <= part.hedge_delay * SLOW;
            self.record(sent, if in_time { Outcome::Ok } else { Outcome::Slow });
        }
        sent.heard = true;
    }

    pub(super) fn record(&self, sent: &Sent, outcome: Outcome) {
        if let Some(part) = &sent.part {
            self.fanout.record(part, outcome, sent.at);
        }
    }

    /// Sends the same request to ejected views that can answer some of it, if a probe is due. The
    /// query does not wait for the answer.
    pub(super) fn probe(&self, part: &Part) {
        let fanout = self.fanout;
        let now = self.now();
        let due: Vec<Name> =
            fanout.health().ejector.due(now).filter(|view| **view != part.view).cloned().collect();
        for view in due.iter().filter_map(|view| fanout.views.find(view)) {
            let shared = self.offers(&view, true).into_iter().find_map(|offer| {
                let shared = offer.range.intersect(&part.range)?;
                let is_wanted = !within(self.topic.wanted, shared).is_empty();
                (offer.candidate.behind <= ABOUT_TO_APPLY && is_wanted)
                    .then_some((shared, offer.candidate))
            });
            let Some((shared, candidate)) = shared else { continue };
            if !fanout.may_probe(&view.node, now) {
                continue;
            }
            fanout.total.add_probe();
            let (env, started, health) =
                (fanout.env.clone(), fanout.started, fanout.health.clone());
            let mut answer = fanout.views.call_encoded(
                &view,
                self.topic.asking,
                self.q.request(shared, &[]).encoded,
                env.now() + PROBE_TIMEOUT,
            );
            // A view of another datacenter never answers within the delay of a near one.
            let hedge_delay = part.hedge_delay + farther_by(candidate.round_trip, part.round_trip);
            let lags = candidate.behind > part.behind;
            let probing = async move {
                let first = env.timeout(PROBE_TIMEOUT, answer.next()).await;
                let took = env.now() - started - now;
                tracing::debug!(view = %view.node, ?took, ?hedge_delay, lags, "a probe has ended");
                let outcome = match first {
                    Ok(None | Some(Ok(_))) if took <= hedge_delay * SLOW => Outcome::Ok,
                    // Requests avoid a view while it lags. So its wait for the log does not show
                    // how it would answer them.
                    Ok(None | Some(Ok(_))) if lags => return,
                    Ok(None | Some(Ok(_))) => Outcome::Slow,
                    Ok(Some(Err(_))) | Err(_) => Outcome::Failed,
                };
                let now = env.now() - started;
                if health.lock().expect("no holder panics").ejector.probed(&view.node, outcome, now)
                {
                    readmitted(&view, hedge_delay);
                }
            };
            fanout.env.tasks().serve("api.probe", probing).detach();
        }
    }
}

/// An ejected view has recovered. Its old latencies must not keep requests from it now.
fn readmitted(view: &View, assumed: Duration) {
    tracing::info!(view = %view.node, "view readmitted: it answers in time again");
    view.record.reset(assumed);
}
