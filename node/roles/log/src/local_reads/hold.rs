//! The entries that this leader holds back for local reads. No client or member may be told that an
//! entry beyond [`Hold::limit`] is committed.

use crate::types::LogId;
use beam_wire::env::Env;
use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// The release times of this leader's entries. All times are steady times.
pub(crate) struct Hold {
    env: Env,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// Each step is an entry, and the time before which no later entry is released. Both the
    /// entries and the times ascend.
    steps: VecDeque<(LogId, Duration)>,
    /// When the promises end that this leader has asked for.
    asked_until: Duration,
    /// The number of [`Pause`] guards that exist.
    pauses: usize,
}

/// The last entry and the times for a new [statement](super::messages::Statement).
pub(super) struct StatementTimes {
    pub last: LogId,
    pub release: Duration,
    pub until: Duration,
}

/// Until this is dropped, the leader holds no entries and asks for no promises.
pub(crate) struct Pause(Arc<Hold>);

impl Hold {
    pub fn new(env: &Env) -> Hold {
        Hold { env: env.clone(), state: Mutex::default() }
    }

    /// The state without the steps whose time has come.
    fn state(&self) -> MutexGuard<'_, State> {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        while state.steps.front().is_some_and(|(_, until)| *until <= self.env.steady_time()) {
            state.steps.pop_front();
        }
        state
    }

    /// The newest entry that may be released now. None if all may.
    pub fn limit(&self) -> Option<LogId> {
        self.state().steps.front().map(|(last, _)| *last)
    }

    pub fn holds(&self, index: u64) -> bool {
        self.limit().is_some_and(|limit| limit.index < index)
    }

    /// Waits until the limit may have risen. It does not wait if nothing is held.
    pub async fn next_step(&self) {
        let until = self.state().steps.front().map(|(_, until)| *until);
        self.env.sleep(until.unwrap_or_default().saturating_sub(self.env.steady_time())).await;
    }

    /// Waits until an entry may be released.
    pub async fn release_of(&self, index: u64) {
        while self.holds(index) {
            self.next_step().await;
        }
    }

    /// Holds the entries after the current last one. `decide` is passed whether holding is allowed
    /// now, and returns that last entry and the end of the hold.
    ///
    /// Nothing is released while `decide` runs. Otherwise an entry after the one that it returns
    /// could be released before its hold begins.
    pub(super) fn extend(
        &self,
        decide: impl FnOnce(bool) -> Option<(LogId, Duration)>,
    ) -> Option<StatementTimes> {
        let mut held = self.state();
        let (last, until) = decide(held.pauses == 0)?;
        let before = held.steps.iter().rfind(|(earlier, _)| earlier.index < last.index);
        let release = before.map_or(Duration::ZERO, |(_, until)| *until);

        match held.steps.back_mut() {
            Some((_, earlier)) if *earlier >= until => {}
            Some((same, earlier)) if *same == last => *earlier = until,
            _ => held.steps.push_back((last, until)),
        }
        Some(StatementTimes { last, release, until })
    }

    /// Records that the leader is about to ask for a promise of length `lasts`. Returns the length
    /// that it may ask for, which is zero during a [`Pause`].
    pub(super) fn request_promise(&self, lasts: Duration) -> Duration {
        let mut state = self.state();
        if state.pauses > 0 {
            return Duration::ZERO;
        }
        state.asked_until = state.asked_until.max(self.env.steady_time() + lasts);
        lasts
    }

    /// Stops holding entries and asking for promises, and waits until all earlier statements and
    /// promises have ended. Writes go on meanwhile.
    pub async fn pause(self: &Arc<Self>) -> Pause {
        let end = {
            let mut state = self.state();
            state.pauses += 1;
            state.steps.back().map_or(state.asked_until, |(_, until)| state.asked_until.max(*until))
        };
        let pause = Pause(self.clone());
        crate::time::outlast(&self.env, end).await;
        pause
    }
}

impl Drop for Pause {
    fn drop(&mut self) {
        self.0.state().pauses -= 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::Vote;
    use beam_wire::env::sim::SimWorld;

    fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    fn id(index: u64) -> LogId {
        LogId::new(Vote::new_committed(1, 1).leader_id, index)
    }

    #[test]
    fn an_entry_is_released_when_all_statements_without_it_have_ended() {
        SimWorld::run(1, |world| async move {
            let env = world.env("log");
            let hold = Hold::new(&env);
            let began = env.steady_time();
            // The last entry, the end of the statement, and the release of that entry. The hold
            // shrinks at entry 8.
            for (last, until, release) in [
                (5, 60, None),
                (5, 65, None),
                (7, 70, Some(65)),
                (8, 30, Some(70)),
                (9, 80, Some(70)),
            ] {
                let stated = hold.extend(|_| Some((id(last), began + ms(until)))).unwrap();
                assert_eq!(stated.release.checked_sub(began), release.map(ms), "{last}");
            }

            for (index, released) in [(5, 0), (6, 65), (7, 65), (8, 70), (9, 70), (10, 80)] {
                hold.release_of(index).await;
                assert_eq!(env.steady_time() - began, ms(released), "{index}");
            }
            assert_eq!(hold.limit(), None);
        });
    }

    #[test]
    fn a_pause_begins_when_all_promises_have_ended() {
        SimWorld::run(2, |world| async move {
            let env = world.env("log");
            let hold = Arc::new(Hold::new(&env));
            let began = env.steady_time();
            let may_hold =
                || hold.extend(|may_hold| may_hold.then(|| (id(1), began + ms(60)))).is_some();
            assert_eq!((hold.request_promise(ms(150)), may_hold()), (ms(150), true));

            let pause = hold.pause().await;
            assert_eq!(
                (env.steady_time() - began, hold.request_promise(ms(150)), may_hold()),
                (ms(150), ms(0), false)
            );
            drop(pause);
            assert_eq!((hold.request_promise(ms(150)), may_hold()), (ms(150), true));
        });
    }
}
