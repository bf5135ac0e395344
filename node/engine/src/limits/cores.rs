//! The cores that the queries of a node share.

use beam_wire::env::Env;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

/// One thread scans and one consumes, so more than these would mostly wait.
pub const THREADS_MAX: usize = 8;

/// The cores of a node, and how many of them run queries. Clones share that. By default, there are none to spare.
#[derive(Clone, Debug, Default)]
pub struct Cores {
    pub(crate) count: usize,
    pub(crate) occupied: Arc<AtomicUsize>,
}

impl Cores {
    /// So many idle cores.
    pub fn new(count: usize) -> Cores {
        Cores { count, occupied: Arc::default() }
    }

    /// Those that this process may use. A simulation has one.
    pub fn of(env: &Env) -> Cores {
        Cores::new(env.cores())
    }

    /// Counts the calling thread until the result is dropped. It never waits.
    pub fn occupy(&self) -> impl Drop {
        self.occupied.fetch_add(1, Relaxed);
        Occupied(self, 1)
    }

    pub(crate) fn occupy_idle(&self) -> Occupied<'_> {
        let idle = |occupied: usize| self.count.saturating_sub(occupied).min(THREADS_MAX - 1);
        let (Ok(before) | Err(before)) =
            self.occupied.fetch_update(Relaxed, Relaxed, |occupied| Some(occupied + idle(occupied)));
        Occupied(self, idle(before))
    }
}

/// Some cores that count as occupied until this is dropped.
pub(crate) struct Occupied<'a>(&'a Cores, pub usize);

impl Drop for Occupied<'_> {
    fn drop(&mut self) {
        self.0.occupied.fetch_sub(self.1, Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shift_gets_only_idle_cores_and_a_query_needs_none() {
        let cores = Cores::new(4);
        let _large = cores.occupy();
        let shift = cores.occupy_idle();
        assert_eq!(shift.1, 3);
        let small = cores.occupy();
        assert_eq!(cores.occupy_idle().1, 0);
        drop(shift);
        assert_eq!(cores.occupy_idle().1, 2);
        drop(small);
        assert_eq!(cores.occupy_idle().1, 3);
    }
}
