//! Finds out how old the data of a standby is, for the header `Beam-Age`.

use beam_client::Client;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::Instant;

/// The log node of a standby is near. Reads must go on while other clusters have lost theirs.
const ANSWER_WITHIN: Duration = Duration::from_millis(200);
/// A cluster that has named no age is asked so often.
const ASK_EVERY: Duration = Duration::from_secs(10);

/// Until when the cluster is taken to be no standby.
#[derive(Default)]
pub struct StandbyAge(Mutex<Option<Instant>>);

impl StandbyAge {
    /// The age of the oldest write that a read which begins now may lack.
    pub async fn get(&self, client: &Client) -> Option<Duration> {
        let now = client.env().now();
        if self.quiet_until().is_some_and(|until| now < until) {
            return None;
        }
        let answer = Box::pin(client.within(ANSWER_WITHIN).standby_age()).await;
        let age = answer.unwrap_or_else(|error| {
            tracing::debug!("it is unknown whether the cluster is a standby: {error}");
            None
        });
        *self.quiet_until() = age.is_none().then(|| now + ASK_EVERY);
        age
    }

    fn quiet_until(&self) -> MutexGuard<'_, Option<Instant>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
