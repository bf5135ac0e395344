//! Bounds the memory of the adjacency lists that queries share.
//!
//! Those lists belong to the view, and do not count against the memory of a query. A query keeps
//! them alive after the cache has evicted them, so the cache alone does not bound them. The view
//! therefore counts all lists that exist or are being made.

use beam_segments::Adjacency;
use std::sync::{Arc, Mutex, MutexGuard, Weak};

/// The shared adjacency lists of a view.
#[derive(Default)]
pub struct LiveLists(Mutex<State>);

#[derive(Default)]
struct State {
    made: Vec<Weak<Adjacency>>,
    reserved_bytes: usize,
}

/// The memory for making some lists, until this is dropped.
pub struct Reservation<'a> {
    lists: &'a LiveLists,
    bytes: usize,
}

impl LiveLists {
    /// Reserves memory for lists. Returns none if all lists together would then take more than
    /// `bytes_max`.
    pub fn reserve(&self, bytes: usize, bytes_max: usize) -> Option<Reservation<'_>> {
        let mut state = self.state();
        state.made.retain(|lists| lists.strong_count() > 0);
        let made_bytes: usize =
            state.made.iter().filter_map(Weak::upgrade).map(|lists| lists.bytes()).sum();
        if made_bytes + state.reserved_bytes + bytes > bytes_max {
            return None;
        }
        state.reserved_bytes += bytes;
        Some(Reservation { lists: self, bytes })
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().expect("no holder panics")
    }
}

impl Reservation<'_> {
    /// Counts the finished lists until their last user drops them.
    pub fn share(self, adjacency: Adjacency) -> Arc<Adjacency> {
        let shared = Arc::new(adjacency);
        self.lists.state().made.push(Arc::downgrade(&shared));
        shared
    }
}

impl Drop for Reservation<'_> {
    fn drop(&mut self) {
        self.lists.state().reserved_bytes -= self.bytes;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_count_while_they_are_made_and_until_their_last_user_drops_them() {
        let live = LiveLists::default();
        let ids = Vec::from_iter(0..1000);
        let making = live.reserve(6000, 10_000).unwrap();
        assert!(live.reserve(6000, 10_000).is_none());

        let cached = making.share(Adjacency::new(&ids, &ids));
        let held_by_a_query = cached.clone();
        drop(cached);
        assert!(live.reserve(5000, 10_000).is_some());
        assert!(live.reserve(6000, 10_000).is_none());

        drop(held_by_a_query);
        assert!(live.reserve(10_000, 10_000).is_some());
    }
}
