//! A value that tasks can wait on, like `tokio::sync::watch`.
//!
//! Unlike that, it wakes waiters in the order in which they began to wait, so that a simulation
//! with the same seed sends the same packets.

use std::sync::{Mutex, MutexGuard};
use tokio::sync::Notify;

/// A value, and the tasks that wait for it to change.
#[derive(Default)]
pub struct Watched<T> {
    state: Mutex<State<T>>,
    changed: Notify,
}

#[derive(Default)]
struct State<T> {
    value: T,
    /// Counts the changes that wake waiters.
    version: u64,
}

impl<T> Watched<T> {
    /// Version 0 of a value.
    pub fn new(value: T) -> Watched<T> {
        Watched { state: Mutex::new(State { value, version: 0 }), changed: Notify::new() }
    }

    /// Reads the value. It is locked meanwhile: `read` must be short.
    pub fn read<R>(&self, read: impl FnOnce(&T) -> R) -> R {
        read(&self.state().value)
    }

    /// Changes the value, and wakes all waiters.
    pub fn update<R>(&self, update: impl FnOnce(&mut T) -> R) -> R {
        let updated = {
            let mut state = self.state();
            state.version += 1;
            update(&mut state.value)
        };
        self.changed.notify_waiters();
        updated
    }

    /// Changes something that no task waits for.
    pub fn update_silently<R>(&self, update: impl FnOnce(&mut T) -> R) -> R {
        update(&mut self.state().value)
    }

    /// The version of the value, for [`Watched::changed_since`].
    pub fn version(&self) -> u64 {
        self.state().version
    }

    /// Waits until the value has changed since a version.
    pub async fn changed_since(&self, version: u64) {
        self.wait(|state| (state.version != version).then_some(())).await
    }

    /// Waits until `look` finds something in the value.
    pub async fn wait_for<R>(&self, look: impl Fn(&T) -> Option<R>) -> R {
        self.wait(|state| look(&state.value)).await
    }

    async fn wait<R>(&self, look: impl Fn(&State<T>) -> Option<R>) -> R {
        loop {
            let mut changed = std::pin::pin!(self.changed.notified());
            changed.as_mut().enable();
            let found = look(&self.state());
            match found {
                Some(found) => return found,
                None => changed.await,
            }
        }
    }

    fn state(&self) -> MutexGuard<'_, State<T>> {
        self.state.lock().expect("nothing panics while it holds this")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::stream::FuturesUnordered;
    use futures::{FutureExt, StreamExt};

    #[tokio::test]
    async fn waiters_wake_in_the_order_in_which_they_came() {
        let watched = Watched::new(0);
        let wait = |number| {
            let watched = &watched;
            async move {
                watched.wait_for(|value| (*value > 0).then_some(())).await;
                number
            }
        };
        let mut waiting: FuturesUnordered<_> = (0..50).map(wait).collect();
        assert!(waiting.next().now_or_never().is_none(), "the value has not changed");
        watched.update_silently(|value| *value = 1);
        assert!(waiting.next().now_or_never().is_none(), "nothing woke them");
        watched.update(|value| *value = 2);
        let woken: Vec<i32> = waiting.collect().await;
        assert_eq!(woken, (0..50).collect::<Vec<_>>());
    }

    #[tokio::test]
    async fn a_change_before_the_wait_is_seen() {
        let watched = Watched::new("old");
        let version = watched.version();
        assert!(watched.changed_since(version).now_or_never().is_none());
        watched.update(|value| *value = "new");
        watched.changed_since(version).now_or_never().expect("it has changed");
        assert_eq!(watched.read(|value| *value), "new");
    }
}
