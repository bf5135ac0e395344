//! The one way to wait for a state: look, pause, and look again. It depends on no other crate of
//! Beam, so that the tests of all of them can use it.

use anyhow::{Context, Result, ensure};
use std::fmt::{Debug, Display};
use std::time::Duration;
use tokio::time::{Instant, sleep_until};

/// A wait that has not begun yet.
#[must_use = "`sees` or `sees_blocking` waits"]
pub struct Eventually {
    what: String,
    limit: Duration,
    pause: Duration,
}

/// Prepares to wait until `what` is so: for 90 s at most, with a look every 100 ms.
pub fn eventually(what: impl Display) -> Eventually {
    Eventually {
        what: what.to_string(),
        limit: Duration::from_secs(90),
        pause: Duration::from_millis(100),
    }
}

impl Eventually {
    /// Gives up after this time instead.
    pub fn within(self, limit: Duration) -> Eventually {
        Eventually { limit, ..self }
    }

    /// Pauses this long between two looks instead.
    pub fn every_ms(self, pause_ms: u64) -> Eventually {
        Eventually { pause: Duration::from_millis(pause_ms), ..self }
    }

    /// Returns the first result of `look` that `is_so` accepts. In a simulation, the pauses and the
    /// limit are in virtual time.
    ///
    /// # Errors
    /// At once if a look fails; `Ok(result)` makes a failure something that is seen. After the
    /// limit, with what was seen last.
    pub async fn sees<T: Debug>(
        self,
        mut look: impl AsyncFnMut() -> Result<T>,
        is_so: impl Fn(&T) -> bool,
    ) -> Result<T> {
        let began = now();
        loop {
            let seen =
                look().await.with_context(|| format!("while waiting until {}", self.what))?;
            if is_so(&seen) {
                return Ok(seen);
            }
            self.check_limit(began, &seen)?;
            sleep_until(now() + self.pause).await;
        }
    }

    /// As [`Eventually::sees`], for code that is not async.
    pub fn sees_blocking<T: Debug>(
        self,
        mut look: impl FnMut() -> T,
        is_so: impl Fn(&T) -> bool,
    ) -> Result<T> {
        let began = now();
        loop {
            let seen = look();
            if is_so(&seen) {
                return Ok(seen);
            }
            self.check_limit(began, &seen)?;
            std::thread::sleep(self.pause);
        }
    }

    fn check_limit(&self, began: Instant, seen: &dyn Debug) -> Result<()> {
        ensure!(
            now() - began < self.limit,
            "waited {:?} until {}; last seen: {seen:?}",
            self.limit,
            self.what
        );
        Ok(())
    }
}

#[allow(
    clippy::disallowed_methods,
    reason = "this is the clock of `Env`, which tests of processes don't have"
)]
fn now() -> Instant {
    Instant::now()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_wait_ends_with_the_state_an_error_or_what_was_seen_last() {
        let began = now();
        let seconds = async || Ok((now() - began).as_secs());
        assert_eq!(eventually("it is 5").sees(seconds, |seen| *seen == 5).await.unwrap(), 5);
        let late = eventually("it is 4").sees(seconds, |seen| *seen == 4).await.unwrap_err();
        assert_eq!(late.to_string(), "waited 90s until it is 4; last seen: 95");
        let failed =
            eventually("it works").sees(async || anyhow::bail!("no"), |()| true).await.unwrap_err();
        assert_eq!(format!("{failed:#}"), "while waiting until it works: no");
    }
}
