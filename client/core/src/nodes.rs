//! The order in which a client tries the api nodes, computed without I/O.
//!
//! Nodes of the preferred datacenters come first. Within a datacenter, the SRV records determine
//! the order (RFC 2782): by priority, then at random by weight. A failed node is ejected for a
//! while, and comes after all others. So does a node that does not support a call, for calls of
//! that kind.

use beam_wire::Name;
use beam_wire::message::Kind;
use beam_wire::quic::NodeAddress;
use beam_wire::resilience::{Ejector, HealthOptions, Outcome};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;

/// One failure ejects an api node, because any other can answer, and one response readmits it. Its
/// probes are ordinary requests after the pause. Each failed probe doubles the pause.
const HEALTH: HealthOptions = HealthOptions {
    failures: 1,
    slow: None,
    probe_after: Duration::from_millis(500),
    probe_after_max: Duration::from_secs(30),
    probe_again_after: Duration::ZERO,
    successes: 1,
    relapse: 0,
};

/// For this long, a node that does not support a call comes last for calls of that kind. An upgrade
/// restarts a node within seconds, and other nodes can answer meanwhile.
const UPGRADE: Duration = Duration::from_secs(60);

/// The state of the api nodes.
#[derive(Debug)]
pub struct ApiNodes {
    started: Instant,
    ejector: Ejector,
    /// Until when a node comes last for calls of a kind that it does not support.
    too_old: BTreeMap<Name, BTreeMap<Kind, Instant>>,
}

impl ApiNodes {
    /// Initially, all nodes are considered healthy.
    pub fn new(now: Instant) -> ApiNodes {
        ApiNodes { started: now, ejector: Ejector::new(HEALTH), too_old: BTreeMap::new() }
    }

    /// Records that the node answered a call of this kind.
    pub fn answered(&mut self, node: &Name, kind: Kind, now: Instant) {
        self.ejector.probed(node, Outcome::Ok, now - self.started);
        if let Some(unknown) = self.too_old.get_mut(node) {
            unknown.remove(&kind);
        }
    }

    /// Records that the node is healthy, but does not support calls of this kind.
    pub fn is_too_old(&mut self, node: &Name, kind: Kind, now: Instant) {
        self.too_old.entry(node.clone()).or_default().insert(kind, now + UPGRADE);
    }

    /// Records a failure of the node that others may not have.
    pub fn failed(&mut self, node: &Name, now: Instant) {
        let now = now - self.started;
        match self.ejector.is_ejected(node) {
            true => self.ejector.probed(node, Outcome::Failed, now),
            false => self.ejector.record(node, Outcome::Failed, now, &[], now),
        };
    }

    /// Whether the node has failed and not answered since.
    pub fn is_ejected(&self, node: &Name) -> bool {
        self.ejector.is_ejected(node)
    }

    /// The nodes, in the order in which to try them for a call of this kind.
    pub fn order(
        &self,
        kind: Kind,
        mut nodes: Vec<NodeAddress>,
        preference: &[Name],
        now: Instant,
        random_below: &mut dyn FnMut(usize) -> usize,
    ) -> Vec<NodeAddress> {
        let elapsed = now - self.started;
        let rank = |node: &NodeAddress| preference.iter().position(|dc| *dc == node.datacenter);
        let unknown_until = |node: &NodeAddress| {
            self.too_old.get(&node.node).and_then(|unknown| unknown.get(&kind))
        };
        let too_old = |node: &NodeAddress| unknown_until(node).is_some_and(|until| *until > now);
        let ejected_until =
            |node: &NodeAddress| self.ejector.probe_at(&node.node).filter(|until| *until > elapsed);
        let last = |node: &NodeAddress| (too_old(node), ejected_until(node));
        nodes.sort_by_key(|n| (last(n), rank(n).unwrap_or(usize::MAX), n.priority, n.node.clone()));
        let class = |n: &NodeAddress| (last(n), rank(n), n.priority);
        for group in nodes.chunk_by_mut(|a, b| class(a) == class(b)) {
            for placed in 0..group.len() {
                let left = &mut group[placed..];
                let next =
                    by_weight(left.iter().map(|node| usize::from(node.weight)), random_below);
                left[..=next].rotate_right(1);
            }
        }
        nodes
    }
}

/// A random position: the higher its weight, the more likely. Weight 0 has a small chance (RFC
/// 2782).
fn by_weight(
    mut weights: impl Iterator<Item = usize> + Clone,
    random_below: &mut dyn FnMut(usize) -> usize,
) -> usize {
    let weight = |w: usize| w * 16 + 1;
    let mut ticket = random_below(weights.clone().map(weight).sum());
    weights
        .position(|w| {
            let found = ticket < weight(w);
            ticket = ticket.saturating_sub(weight(w));
            found
        })
        .unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use beam_wire::Role;

    const KIND: Kind = Kind::ApiEvaluate;

    fn node(name: &str, priority: u16, weight: u16) -> NodeAddress {
        let (_, datacenter) = name.split_once('-').unwrap();
        let datacenter =
            Name::new(datacenter.trim_end_matches(|c: char| c.is_ascii_digit())).unwrap();
        let addresses = vec!["127.0.0.1:1".parse().unwrap()];
        NodeAddress {
            node: Name::new(name).unwrap(),
            datacenter,
            role: Role::Api,
            priority,
            weight,
            addresses,
        }
    }

    fn names(order: &[NodeAddress]) -> Vec<&str> {
        order.iter().map(|n| n.node.as_str()).collect()
    }

    #[test]
    #[allow(clippy::disallowed_methods, reason = "any instant will do to count from")]
    fn near_nodes_come_first_and_failed_ones_last() {
        let now = Instant::now();
        let preference = ["or", "va"].map(|n| Name::new(n).unwrap());
        let addresses = || {
            vec![node("a-va", 0, 1), node("b-or1", 1, 1), node("c-or2", 0, 1), node("d-ie", 0, 1)]
        };
        let mut nodes = ApiNodes::new(now);
        let order = |nodes: &ApiNodes, now| {
            names(&nodes.order(KIND, addresses(), &preference, now, &mut |_| 0)).join(" ")
        };
        assert_eq!(order(&nodes, now), "c-or2 b-or1 a-va d-ie");
        let [c, a] = ["c-or2", "a-va"].map(|n| Name::new(n).unwrap());
        assert!(!nodes.is_ejected(&c));
        nodes.failed(&c, now);
        assert!(nodes.is_ejected(&c));
        assert_eq!(order(&nodes, now), "b-or1 a-va d-ie c-or2");
        let probe_at = now + HEALTH.probe_after;
        assert_eq!(order(&nodes, probe_at), "c-or2 b-or1 a-va d-ie", "the next call probes it");
        nodes.failed(&c, now);
        assert_eq!(order(&nodes, probe_at), "b-or1 a-va d-ie c-or2", "the pause has doubled");
        nodes.answered(&c, KIND, now);
        assert!(!nodes.is_ejected(&c));
        assert_eq!(order(&nodes, now), "c-or2 b-or1 a-va d-ie");

        // A node that does not support one call is still used for others, and is tried again for
        // this one when it may have been upgraded.
        nodes.is_too_old(&c, Kind::ApiModify, now);
        assert_eq!(order(&nodes, now), "c-or2 b-or1 a-va d-ie");
        nodes.is_too_old(&c, KIND, now);
        nodes.failed(&a, now);
        assert_eq!(order(&nodes, now), "b-or1 d-ie a-va c-or2", "even after those that failed");
        assert_eq!(order(&nodes, now + UPGRADE), "c-or2 b-or1 a-va d-ie");
        nodes.answered(&c, KIND, now);
        assert_eq!(order(&nodes, probe_at), "c-or2 b-or1 a-va d-ie");
    }

    #[test]
    fn weights_are_chances() {
        let tickets = 0..(16 * 3 + 1 + 16 + 1 + 1);
        let mut counts = [0; 3];
        let total = tickets.end;
        for ticket in tickets {
            counts[by_weight([3, 1, 0].into_iter(), &mut |n| {
                assert_eq!(n, total);
                ticket
            })] += 1;
        }
        assert_eq!(counts, [49, 17, 1]);
    }
}
