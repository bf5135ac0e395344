//! What one token, one user or one database uses of a gateway now.

use crate::http::problem::Problem;
use crate::quota::Quotas;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};

/// What one token, user or database uses of this gateway now.
#[derive(Default)]
pub struct Account {
    amounts: [AtomicU64; 3],
    /// The slots for scarce work, from their first use on.
    pub quotas: OnceLock<Quotas>,
}

/// What an account counts.
#[derive(Clone, Copy)]
pub enum Amount {
    Requests,
    /// The bytes of all temporary files.
    Files,
    /// The bytes of those that hold results.
    SpooledResults,
}

/// Counts against an account while it exists.
pub struct Charge {
    account: Arc<Account>,
    amount: Amount,
    own: u64,
    max: u64,
    refusal: Box<dyn Fn() -> Problem + Send + Sync>,
}

impl Charge {
    /// A charge of nothing yet. It fails with `refusal` when the account would exceed `max`.
    pub fn new(
        account: &Arc<Account>,
        amount: Amount,
        max: u64,
        refusal: impl Fn() -> Problem + Send + Sync + 'static,
    ) -> Charge {
        Charge { account: account.clone(), amount, own: 0, max, refusal: Box::new(refusal) }
    }

    /// Raises it. A lower value changes nothing.
    pub fn grow_to(&mut self, own: u64) -> Result<(), Problem> {
        let more = own.saturating_sub(self.own);
        let within_max = |all: u64| Some(all + more).filter(|all| *all <= self.max);
        let raised =
            self.account.amounts[self.amount as usize].try_update(Relaxed, Relaxed, within_max);
        raised.map(|_| self.own += more).map_err(|_| (self.refusal)())
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.account.amounts[self.amount as usize].fetch_sub(self.own, Relaxed);
    }
}
