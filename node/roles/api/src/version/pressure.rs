//! Backpressure: writes are slowed, and then held until their deadline, when the views of the
//! datacenter fall behind the log.

use super::Versions;
use super::lag::{AGE_MAX, Behind};
use beam_remote::view::Views;
use beam_wire::{CallError, Code, Name};
use std::time::Duration;
use tokio::time::Instant;

/// What to do about writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pressure {
    /// Accept writes at once.
    None,
    /// Accept each write after this pause.
    Slow(Duration),
    /// Hold writes until the views have caught up.
    Hold,
}

/// The longest pause before a write that is still taken.
const PAUSE_MAX: Duration = Duration::from_millis(500);

/// Writes are not slowed while the views lag by no more than this: a checkpoint or a slow disk may
/// cause it.
const AGE_SLOWED: Duration = Duration::from_secs(1);

/// When a refused writer may retry. In less time the views hardly catch up.
const RETRY_AFTER_MS: u32 = 1000;

/// A held write is refused this long before its deadline, so that its caller learns that nothing
/// was changed.
const REFUSED_BEFORE: Duration = Duration::from_millis(500);

/// The time between two polls of the views' lag while a write is held.
const POLL_EVERY: Duration = Duration::from_millis(100);

impl Versions {
    /// Delays a write while the views of this datacenter are behind. Refuses the write if they are
    /// still too far behind at its deadline.
    pub(crate) async fn hold_back(&self, deadline: Instant) -> Result<(), CallError> {
        let Some(window) = self.window() else { return Ok(()) };
        while let Some(behind) = self.progress.behind(self.views.table(), self.uptime()) {
            let left = deadline.saturating_duration_since(self.env.now() + REFUSED_BEFORE);
            match pressure(behind, window) {
                Pressure::None => break,
                Pressure::Slow(pause) => {
                    self.env.sleep(pause.min(left)).await;
                    break;
                }
                Pressure::Hold if left.is_zero() => {
                    return Err(too_far_behind(&self.datacenter, behind));
                }
                Pressure::Hold => self.env.sleep(POLL_EVERY.min(left)).await,
            }
        }
        Ok(())
    }
}

/// How to slow or hold writes, so that they do not outrun the views. The worst of three measures
/// decides: the number of missing entries (from 1/8 to 1/4 of the verdict window, so that ids are
/// still known when the views reach them), the age of the oldest missing entry, and the time that
/// the views need to catch up.
pub fn pressure(behind: Behind, window: u64) -> Pressure {
    let slowed_from = window / 8;
    let by_entries = (behind.entries as f64 - slowed_from as f64) / slowed_from.max(1) as f64;
    let time = behind.age.max(behind.need.unwrap_or_default());
    let by_time =
        (time.as_secs_f64() - AGE_SLOWED.as_secs_f64()) / (AGE_MAX - AGE_SLOWED).as_secs_f64();
    match by_entries.max(by_time) {
        worst if worst <= 0.0 => Pressure::None,
        worst if worst <= 1.0 => {
            Pressure::Slow(Duration::from_millis(1) + PAUSE_MAX.mul_f64(worst))
        }
        _ => Pressure::Hold,
    }
}

fn too_far_behind(datacenter: &Name, behind: Behind) -> CallError {
    let Behind { entries, age, need } = behind;
    let need =
        need.map_or(String::new(), |need| format!(" and need {} ms to catch up", need.as_millis()));
    let age = age.as_millis();
    let message = format!(
        "too many writes: the views of {datacenter} are {entries} entries ({age} ms) behind the \
         log{need}. Write more slowly"
    );
    CallError::later(Code::Overloaded, RETRY_AFTER_MS, message)
}

#[cfg(test)]
mod tests {
    use super::*;
    use beam_wire::error::Retry;

    fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    #[test]
    fn a_refusal_names_the_reason_and_when_to_retry() {
        let refused = |need| {
            let behind = Behind { entries: 90, age: ms(4), need };
            too_far_behind(&Name::new("home").unwrap(), behind)
        };
        let error = refused(Some(ms(9000)));
        assert_eq!(error.code, Code::Overloaded);
        assert!(matches!(error.retry, Retry::Later { after_ms: 1000 }), "{error:?}");
        // Few entries are missing, and not for long: the reason is the time to catch up.
        assert!(error.message.contains("home are 90 entries (4 ms) behind"), "{error}");
        assert!(error.message.contains("need 9000 ms"), "{error}");
        assert!(!refused(None).message.contains("need"), "{error}");
    }

    #[test]
    fn writes_are_slowed_then_held_by_entries_or_by_age() {
        let pause = |millis| Pressure::Slow(ms(millis));
        // (entries, age), of a window of 8,000
        let cases = [
            ((1000, 1000), Pressure::None),
            ((1500, 0), pause(251)),
            ((2000, 0), pause(501)),
            ((2001, 0), Pressure::Hold),
            ((0, 2500), pause(251)),
            ((1, 4000), pause(501)),
            ((1, 4001), Pressure::Hold),
            ((1500, 1600), pause(251)),
        ];
        for ((entries, age), expected) in cases {
            let behind = Behind { entries, age: ms(age), need: None };
            assert_eq!(pressure(behind, 8000), expected, "{entries} entries, {age} ms");
            let behind = Behind { entries, age: ms(0), need: Some(ms(age)) };
            assert_eq!(pressure(behind, 8000), expected, "{entries} entries, {age} ms are needed");
        }
        assert_eq!(pressure(Behind { entries: 5, age: ms(0), need: None }, 0), Pressure::Hold);
    }
}
