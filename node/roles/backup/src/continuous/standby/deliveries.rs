//! The readers that wait for entries of the bucket.

use beam_wire::env::{Env, Watched};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;

/// How long queries wait for new entries to reach the views. A chunk of one second takes one round
/// trip to the store.
const DELIVERED_WITHIN: Duration = Duration::from_millis(500);

/// When a delivery began, and a random number.
type Key = (Instant, u64);

/// The deliveries under way, the oldest first, each with its last failure.
#[derive(Default)]
pub struct Deliveries(Watched<BTreeMap<Key, Option<String>>>);

/// One reader's wait, which ends when this is dropped.
pub struct Delivery<'a> {
    all: &'a Deliveries,
    key: Key,
}

impl Deliveries {
    pub fn begin(&self, env: &Env) -> Delivery<'_> {
        let key = (env.now(), env.random_u64());
        self.0.update(|all| all.insert(key, None));
        Delivery { all: self, key }
    }

    /// Waits for the deliveries under way, and returns false once the oldest one is overdue.
    pub async fn end_in_time(&self, env: &Env) -> bool {
        let Some((since, _)) = self.0.read(|all| all.keys().next().copied()) else { return true };
        let ended = self.0.wait_for(|all| all.is_empty().then_some(()));
        env.timeout_at(since + DELIVERED_WITHIN, ended).await.is_ok()
    }

    /// Why a reader does not get its entries.
    pub fn failure(&self) -> Option<String> {
        self.0.read(|all| all.values().flatten().next().cloned())
    }
}

impl Delivery<'_> {
    /// Notes why the last attempt has failed, or that it has not. Each new reason is logged.
    pub fn note(&self, failure: Option<String>) {
        let before =
            self.all.0.update_silently(|all| all.insert(self.key, failure.clone())).flatten();
        if let Some(why) = failure.filter(|why| Some(why) != before.as_ref()) {
            tracing::warn!("this standby cannot read the next entries: {why}");
        }
    }
}

impl Drop for Delivery<'_> {
    fn drop(&mut self) {
        self.all.0.update(|all| all.remove(&self.key));
    }
}
