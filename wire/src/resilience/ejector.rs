//! Ejects failing and slow peers, so that they get no requests for a while.
//!
//! A hedged request hides a slow peer, but it costs a second request, and the caller first waits
//! for the hedge delay. To avoid that for every request, a peer is ejected
//! - after several consecutive failed or lost requests: its process may be stopped, which QUIC
//!   detects only after seconds. Requests that were in flight together count once, because when all
//!   peers slow down at once, many of them are overtaken by chance;
//! - when it is persistently slower than another peer with the same data. If all peers are slow,
//!   none is ejected, because no other would be faster.
//!
//! An ejected peer is used only if no other can answer. It is probed at growing intervals, and
//! readmitted after enough successful probes.

use super::health::{Health, HealthOptions, Outcome};
use crate::ids::Name;
use std::collections::BTreeMap;
use std::time::Duration;

/// The health of all peers of one kind.
#[derive(Debug)]
pub struct Ejector {
    options: HealthOptions,
    peers: BTreeMap<Name, Health>,
}

impl Ejector {
    /// An ejector that knows no peers yet.
    pub const fn new(options: HealthOptions) -> Ejector {
        Ejector { options, peers: BTreeMap::new() }
    }

    /// Records the outcome of a request to `peer`, which was sent at `sent`. `rivals` are the peers
    /// that could have answered it as well. True if this ejects the peer. Outcomes of a peer that
    /// is already ejected are ignored.
    pub fn record(
        &mut self,
        peer: &Name,
        outcome: Outcome,
        sent: Duration,
        rivals: &[Name],
        now: Duration,
    ) -> bool {
        let health = self.peers.entry(peer.clone()).or_default();
        if health.probe_at().is_some() {
            return false;
        }
        health.record(outcome, sent, now);
        let own = health.share();
        let slower = self.options.slow.is_some_and(|slow| {
            let healthy = rivals
                .iter()
                .filter_map(|rival| self.peers.get(rival))
                .filter(|rival| rival.probe_at().is_none());
            own.is_slow(&slow)
                && healthy.map(Health::share).any(|rival| rival.is_much_better(own, &slow))
        });
        self.peers
            .get_mut(peer)
            .is_some_and(|health| health.eject_if_due(&self.options, slower, now))
    }

    /// Records the outcome of a request to an ejected peer. True if this readmits the peer.
    pub fn probed(&mut self, peer: &Name, outcome: Outcome, now: Duration) -> bool {
        self.peers.get_mut(peer).is_some_and(|health| health.probed(&self.options, outcome, now))
    }

    /// Whether a peer is ejected.
    pub fn is_ejected(&self, peer: &Name) -> bool {
        self.probe_at(peer).is_some()
    }

    /// All ejected peers.
    pub fn ejected(&self) -> impl Iterator<Item = &Name> {
        self.peers.iter().filter(|(_, health)| health.probe_at().is_some()).map(|(name, _)| name)
    }

    /// When the next probe of an ejected peer is due.
    pub fn probe_at(&self, peer: &Name) -> Option<Duration> {
        self.peers.get(peer).and_then(Health::probe_at)
    }

    /// The ejected peers whose next probe is due.
    pub fn due(&self, now: Duration) -> impl Iterator<Item = &Name> {
        let is_due = move |health: &Health| health.probe_at().is_some_and(|at| at <= now);
        self.peers.iter().filter(move |(_, health)| is_due(health)).map(|(name, _)| name)
    }

    /// Whether to probe a peer now: if its next probe is due, and `pay` returns true. If `pay`
    /// returns false, the probe stays due.
    pub fn probe(&mut self, peer: &Name, now: Duration, pay: impl FnOnce() -> bool) -> bool {
        let Some(health) = self.peers.get_mut(peer) else { return false };
        let probe = health.probe_at().is_some_and(|at| at <= now) && pay();
        if probe {
            health.probe_sent(now);
        }
        probe
    }

    /// Removes the peers for which `known` returns false.
    pub fn retain(&mut self, known: impl Fn(&Name) -> bool) {
        self.peers.retain(|peer, _| known(peer));
    }
}
