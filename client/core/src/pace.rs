//! The hedge delay of a client, and its budgets for retries and hedged requests.

use beam_wire::resilience::{Budget, BudgetOptions, HedgePolicy, Latency, LatencyOptions};
use std::time::Duration;

/// Until 8 responses are measured, the assumed latency gives a hedge delay of 800 ms: longer than a
/// round trip around the world with a query. Only 64 responses are remembered, because a client may
/// send few requests.
const LATENCY: LatencyOptions = LatencyOptions {
    assumed: Duration::from_millis(190),
    assumed_weight: 1,
    assumed_until: 8,
    samples_max: 64,
};

/// The hedge delay is 4 × p90. The minimum covers short delays, such as a lost packet or an
/// election of the log. The maximum is for heavy queries, which should not be sent twice too early.
const HEDGE: HedgePolicy = HedgePolicy {
    percentile: 90,
    factor: 4.0,
    extra: Duration::ZERO,
    min: Duration::from_millis(300),
    max: Duration::from_secs(5),
};

/// Retries: 10 % of all calls, plus 5 per second. Unlimited retries would keep an overloaded
/// cluster down.
const RETRIES: BudgetOptions = BudgetOptions { per_thousand: 100, per_second: 5, reserve: 50 };

/// Hedged requests: 10 % of all calls, plus a reserve of 20 for the moment when a node fails. Time
/// earns none: otherwise, if overload slows down all nodes, every request would be sent twice.
const HEDGES: BudgetOptions = BudgetOptions { per_thousand: 100, per_second: 0, reserve: 20 };

/// The interval for checking whether other calls have earned a hedged request.
const LOOK_AGAIN: Duration = Duration::from_millis(200);

/// The time that sending and parsing one MiB of a text may take without a hedged request: a link of
/// 20 Mbit/s.
const DELAY_PER_MIB: Duration = Duration::from_millis(500);

/// What a text of this size adds to the hedge delay. That time is no part of the usual latency.
/// Zero below 64 KiB.
pub(crate) fn text_delay(text_bytes: usize) -> Duration {
    DELAY_PER_MIB / 16 * (text_bytes >> 16) as u32
}

/// The measured latencies, and the remaining budgets. Times are durations since the start of the
/// client.
#[derive(Debug)]
pub(crate) struct Pace {
    reads: Latency,
    writes: Latency,
    retries: Budget,
    hedges: Budget,
}

/// The reason for an extra request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Extra {
    /// All previous requests of the call have failed.
    Retry,
    /// Previous requests of the call have exceeded the hedge delay, and are still in flight.
    Hedge,
}

impl Pace {
    pub(crate) fn new() -> Pace {
        Pace {
            reads: Latency::new(LATENCY),
            writes: Latency::new(LATENCY),
            retries: Budget::new(RETRIES),
            hedges: Budget::new(HEDGES),
        }
    }

    /// Records the start of a call.
    pub(crate) fn called(&mut self) {
        self.retries.earn(1);
        self.hedges.earn(1);
    }

    /// Records the latency of a response.
    pub(crate) fn answered(&mut self, writes: bool, took: Duration) {
        if writes { &mut self.writes } else { &mut self.reads }.record(took);
    }

    /// How long to wait for a response before the request is also sent to another node.
    pub(crate) fn hedge_delay(&self, writes: bool) -> Duration {
        HEDGE.delay(if writes { &self.writes } else { &self.reads })
    }

    /// Takes an extra request from the budget; or returns when to try again.
    pub(crate) fn spend(&mut self, extra: Extra, now: Duration) -> Result<(), Duration> {
        let budget = match extra {
            Extra::Retry => &mut self.retries,
            Extra::Hedge => &mut self.hedges,
        };
        budget.advance(now);
        if budget.spend(1) { Ok(()) } else { Err(budget.next_at().unwrap_or(now + LOOK_AGAIN)) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    /// A percentile of the histogram may be 20 % too high.
    fn assert_about(found: Duration, expected: Duration) {
        assert!(
            found >= expected && found <= expected.mul_f64(1.2),
            "{found:?} is not about {expected:?}"
        );
    }

    #[test]
    fn the_hedge_delay_is_four_times_what_most_answers_take() {
        let mut pace = Pace::new();
        assert_about(pace.hedge_delay(false), ms(800));
        (0..8).for_each(|_| pace.answered(false, ms(130)));
        assert_about(pace.hedge_delay(false), ms(520));
        assert_about(pace.hedge_delay(true), ms(800));
        pace.answered(false, ms(9000));
        (0..10).for_each(|_| pace.answered(false, ms(130)));
        assert_about(pace.hedge_delay(false), ms(520));
        (0..300).for_each(|_| pace.answered(false, ms(10)));
        assert_eq!(pace.hedge_delay(false), HEDGE.min);
        (0..300).for_each(|_| pace.answered(false, ms(4000)));
        assert_eq!(pace.hedge_delay(false), HEDGE.max);
    }

    #[test]
    fn only_long_texts_delay_a_hedged_request() {
        assert_eq!([60_000, 1 << 20, 16 << 20].map(text_delay), [ms(0), ms(500), ms(8000)]);
    }

    #[test]
    fn retries_come_back_with_time_and_hedges_only_with_calls() {
        let mut pace = Pace::new();
        let spent = |pace: &mut Pace, extra, at| {
            (0..1000).take_while(|_| pace.spend(extra, ms(at)).is_ok()).count()
        };
        assert_eq!(
            (spent(&mut pace, Extra::Retry, 0), spent(&mut pace, Extra::Hedge, 0)),
            (50, 20)
        );
        assert_eq!(pace.spend(Extra::Retry, ms(0)), Err(ms(200)));
        assert_eq!(pace.spend(Extra::Hedge, ms(100_000)), Err(ms(100_200)));
        (0..30).for_each(|_| pace.called());
        assert_eq!(
            (spent(&mut pace, Extra::Retry, 1000), spent(&mut pace, Extra::Hedge, 1000)),
            (8, 3)
        );
    }
}
