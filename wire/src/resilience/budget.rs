//! A budget for extra requests: retries and hedged requests. They help while few peers are slow.
//! When all peers are overloaded, each extra request makes them slower.
//!
//! Ordinary requests earn extra ones, so that these stay a fixed share of the load. A reserve
//! allows bursts: when a peer fails, all requests that wait for it are hedged or retried at once.

use std::time::Duration;

/// How many extra requests a [`Budget`] allows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BudgetOptions {
    /// The number of extra requests that 1,000 ordinary ones earn.
    pub per_thousand: u64,
    /// The number of extra requests that are earned per second. If it is 0, only ordinary requests
    /// refill an exhausted budget.
    pub per_second: u64,
    /// The maximum number of saved extra requests, which may be sent as a burst. A new budget
    /// starts with it.
    pub reserve: u64,
}

/// A budget for extra requests: a token bucket.
#[derive(Debug)]
pub struct Budget {
    options: BudgetOptions,
    /// Saved extra requests, in thousandths.
    saved: u64,
    /// Until when `per_second` has been credited.
    counted_until: Duration,
}

/// The cost of one extra request.
const REQUEST: u64 = 1000;

impl Budget {
    /// A budget with a full reserve.
    pub const fn new(options: BudgetOptions) -> Budget {
        Budget { options, saved: options.reserve * REQUEST, counted_until: Duration::ZERO }
    }

    /// Credits this number of ordinary requests.
    pub fn earn(&mut self, requests: usize) {
        self.save((requests as u64).saturating_mul(self.options.per_thousand));
    }

    /// Credits the time since the last call.
    pub fn advance(&mut self, now: Duration) {
        let passed = now.saturating_sub(self.counted_until);
        self.counted_until += passed;
        self.save((passed.as_millis() as u64).saturating_mul(self.options.per_second));
    }

    /// Takes this number of extra requests from the budget. False if it has fewer; then it stays
    /// unchanged.
    pub fn spend(&mut self, requests: usize) -> bool {
        let left = self.saved.checked_sub(requests as u64 * REQUEST);
        self.saved = left.unwrap_or(self.saved);
        left.is_some()
    }

    /// As [`Budget::spend`], for requests that can wait: also false if less than half of the
    /// reserve is left.
    pub fn spend_spare(&mut self, requests: usize) -> bool {
        self.saved >= self.options.reserve * REQUEST / 2 && self.spend(requests)
    }

    /// When time alone will have earned the next extra request; none if `per_second` is 0.
    pub fn next_at(&self) -> Option<Duration> {
        let missing = REQUEST.saturating_sub(self.saved);
        let wait_ms = missing.div_ceil(self.options.per_second.max(1));
        (self.options.per_second > 0).then(|| self.counted_until + Duration::from_millis(wait_ms))
    }

    fn save(&mut self, earned: u64) {
        self.saved = self.saved.saturating_add(earned).min(self.options.reserve * REQUEST);
    }
}
