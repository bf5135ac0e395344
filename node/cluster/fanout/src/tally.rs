//! Counts requests to views.

use beam_remote::view::View;
use beam_wire::message::query::Traffic;
use beam_wire::message::query::add_traffic;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard};

/// Requests to views, of one query or of all.
#[derive(Debug, Default)]
pub struct Tally {
    requests: AtomicU64,
    hedges: AtomicU64,
    probes: AtomicU64,
    traffic: Option<Mutex<Vec<Traffic>>>,
}

impl Tally {
    /// Returns a tally that also counts for each view.
    pub fn detailed() -> Tally {
        Tally { traffic: Some(Mutex::default()), ..Tally::default() }
    }

    /// What it has counted for each view since the last time.
    pub fn take_traffic(&self) -> Vec<Traffic> {
        self.traffic().map(|mut traffic| std::mem::take(&mut *traffic)).unwrap_or_default()
    }

    /// Adds calls, hedges and bytes, if it is detailed.
    pub(super) fn add_traffic(&self, view: &View, counts: impl FnOnce() -> (u32, u32, u64)) {
        if let Some(mut traffic) = self.traffic() {
            let ((calls, hedges, bytes), datacenter) = (counts(), view.datacenter.clone());
            add_traffic(
                &mut traffic,
                Traffic { view: view.node.clone(), datacenter, calls, hedges, bytes },
            );
        }
    }

    fn traffic(&self) -> Option<MutexGuard<'_, Vec<Traffic>>> {
        self.traffic.as_ref().map(|traffic| traffic.lock().expect("no holder panics"))
    }

    /// All requests.
    pub fn requests(&self) -> u64 {
        self.requests.load(Ordering::Relaxed)
    }

    /// Returns the number of requests that were sent because another was slower than the hedge
    /// delay.
    pub fn hedges(&self) -> u64 {
        self.hedges.load(Ordering::Relaxed)
    }

    /// Returns the number of requests that were sent only to see whether an ejected view has
    /// recovered.
    pub fn probes(&self) -> u64 {
        self.probes.load(Ordering::Relaxed)
    }

    /// Counts requests that were sent together.
    pub fn add(&self, requests: usize, hedge: bool) {
        self.requests.fetch_add(requests as u64, Ordering::Relaxed);
        self.add_hedges(if hedge { requests } else { 0 });
    }

    /// Counts hedges whose requests are counted elsewhere.
    pub(super) fn add_hedges(&self, requests: usize) {
        self.hedges.fetch_add(requests as u64, Ordering::Relaxed);
    }

    pub(super) fn add_probe(&self) {
        self.requests.fetch_add(1, Ordering::Relaxed);
        self.probes.fetch_add(1, Ordering::Relaxed);
    }
}
