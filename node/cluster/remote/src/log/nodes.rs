//! Which log nodes to ask first: decided here, without I/O and without a clock.
//!
//! A node that did not answer when it was asked last is ejected: no call waits for it as long as
//! there are others. It is probed beside their answers, and readmitted when it has answered. Where
//! the caller's datacenter has no other log node, the leader comes first, because all others would
//! forward the call to it. Otherwise priority and weight in DNS decide (RFC 2782). Each caller
//! draws by weight once, so that it stays with its log node.

use beam_wire::ids::Name;
use beam_wire::quic::directory::NodeAddress;
use beam_wire::resilience::{
    Ejector, HealthOptions, HedgePolicy, Latency, LatencyOptions, Outcome,
};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::net::SocketAddr;
use std::time::Duration;
use tokio::time::Instant;

/// Between two probes of an ejected node. A probe ends before the next one begins.
pub const PROBE_EVERY: Duration = Duration::from_secs(1);

/// One failure ejects a log node, because any other answers all calls; one answer readmits it.
const HEALTH: HealthOptions = HealthOptions {
    failures: 1,
    slow: None,
    probe_after: PROBE_EVERY,
    probe_after_max: PROBE_EVERY,
    probe_again_after: PROBE_EVERY,
    successes: 1,
    relapse: 0,
};

/// How often log nodes are asked for the leader, once it is known. A leader that was replaced since
/// forwards calls to the new one.
const LEADER_EVERY: Duration = Duration::from_secs(10);

/// The latency of linearizable answers. The hedge delay is the median, plus 100 ms for a lost
/// packet or a new connection.
const LATENCY: LatencyOptions = LatencyOptions {
    assumed: Duration::from_millis(100),
    assumed_weight: 4,
    assumed_until: 256,
    samples_max: 256,
};
const HEDGE: HedgePolicy = HedgePolicy {
    percentile: 50,
    factor: 1.0,
    extra: Duration::from_millis(100),
    min: Duration::ZERO,
    max: Duration::from_secs(10),
};

/// What is known of the log nodes.
#[derive(Debug)]
pub struct LogNodes {
    started: Instant,
    /// Where the caller listens: it sets it apart from others.
    caller: SocketAddr,
    ejector: Ejector,
    leader: Option<Name>,
    leader_asked: Option<Instant>,
    latency: Latency,
}

impl LogNodes {
    /// All are taken to be healthy.
    pub fn new(now: Instant, caller: SocketAddr) -> LogNodes {
        let (ejector, latency) = (Ejector::new(HEALTH), Latency::new(LATENCY));
        LogNodes { started: now, caller, ejector, leader: None, leader_asked: None, latency }
    }

    /// Moves nodes of other datacenters behind those of `home`, with the leader first, and ejected
    /// nodes behind all others. Those of one datacenter are in the order of their priority, and
    /// then as drawn. Returns the number of healthy nodes.
    pub fn sort(&self, home: &Name, nodes: &mut [NodeAddress]) -> usize {
        let is_ejected = |node: &NodeAddress| self.ejector.is_ejected(&node.node);
        nodes.sort_by_key(|node| {
            let away = node.datacenter != *home;
            let place = (is_ejected(node), away, away && self.leader.as_ref() != Some(&node.node));
            (place, node.datacenter.clone(), node.priority, self.draw(node))
        });
        nodes.partition_point(|node| !is_ejected(node))
    }

    /// The lower, the sooner this caller asks the node. Over many callers, each node is first as
    /// often as its weight says (weighted rendezvous hashing). A weight of 0 has a small chance.
    fn draw(&self, node: &NodeAddress) -> u64 {
        let mut hasher = DefaultHasher::new();
        (self.caller, &node.node).hash(&mut hasher);
        let chance = (hasher.finish() >> 11) as f64 / (1u64 << 53) as f64;
        let weight = f64::from(node.weight) * 16.0 + 1.0;
        // Positive numbers have the order of their bits.
        (-chance.max(f64::MIN_POSITIVE).ln() / weight).to_bits()
    }

    /// Whether it is time to ask for the leader.
    pub fn asks_for_leader(&mut self, now: Instant) -> bool {
        let pause = if self.leader.is_some() { LEADER_EVERY } else { PROBE_EVERY };
        let due = self.leader_asked.is_none_or(|asked| now >= asked + pause);
        if due {
            self.leader_asked = Some(now);
        }
        due
    }

    /// A log node has named the leader.
    pub fn leads(&mut self, leader: Name) {
        self.leader = Some(leader);
    }

    /// The ejected nodes that are to be probed now.
    pub fn probes(&mut self, now: Instant, nodes: &[NodeAddress]) -> Vec<NodeAddress> {
        let now = now - self.started;
        nodes.iter().filter(|node| self.ejector.probe(&node.node, now, || true)).cloned().collect()
    }

    /// Records that a node did not answer. Returns true if it is ejected because of that, and was
    /// not before.
    pub fn failed(&mut self, node: &Name, now: Instant) -> bool {
        let now = now - self.started;
        self.ejector.record(node, Outcome::Failed, now, &[], now)
    }

    /// Records that a node has answered. Returns true if it was ejected.
    pub fn answered(&mut self, node: &Name, now: Instant) -> bool {
        self.ejector.probed(node, Outcome::Ok, now - self.started)
    }

    /// Records the latency of a linearizable answer.
    pub fn took(&mut self, time: Duration) {
        self.latency.record(time);
    }

    /// Without a linearizable answer after this time, another node is asked as well.
    pub fn hedge_delay(&self) -> Duration {
        HEDGE.delay(&self.latency)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use beam_wire::identity::Role;

    fn name(text: &str) -> Name {
        Name::new(text).unwrap()
    }

    /// One log node in each of three datacenters, and a second at home.
    fn nodes() -> [NodeAddress; 4] {
        [("a", "home"), ("b", "home"), ("c", "near"), ("d", "off")].map(|(node, datacenter)| {
            let (node, datacenter) = (name(node), name(datacenter));
            let priority = if node.as_str() == "b" { 1 } else { 0 };
            NodeAddress {
                node,
                datacenter,
                role: Role::Log,
                priority,
                weight: 0,
                addresses: vec![],
            }
        })
    }

    fn caller(number: u32) -> SocketAddr {
        SocketAddr::from((std::net::Ipv4Addr::from_bits(number), 7101))
    }

    #[test]
    #[allow(clippy::disallowed_methods, reason = "any instant will do to count from")]
    fn callers_share_the_log_nodes_by_priority_and_weight() {
        let [a, b, c, _] = nodes();
        let home = name("home");
        let c = NodeAddress { datacenter: home.clone(), priority: 1, weight: 99, ..c };
        let all =
            [NodeAddress { weight: 30, ..a }, NodeAddress { priority: 0, weight: 10, ..b }, c];
        let mut first = std::collections::BTreeMap::new();
        for number in 0..1000 {
            let mut nodes = all.clone();
            LogNodes::new(Instant::now(), caller(number)).sort(&home, &mut nodes);
            *first.entry(nodes[0].node.to_string()).or_insert(0) += 1;
            assert_eq!(nodes[2].node.as_str(), "c");
        }
        assert!((700..800).contains(&first["a"]), "{first:?}");
    }

    fn order(known: &LogNodes) -> (String, usize) {
        let mut nodes = nodes();
        let healthy = known.sort(&name("home"), &mut nodes);
        (names(&nodes), healthy)
    }

    fn names(nodes: &[NodeAddress]) -> String {
        nodes.iter().map(|node| node.node.as_str()).collect()
    }

    #[test]
    #[allow(clippy::disallowed_methods, reason = "any instant will do to count from")]
    fn a_node_that_fails_comes_last_and_is_probed_each_second_until_it_answers() {
        let started = Instant::now();
        let at = |ms| started + Duration::from_millis(ms);
        let mut known = LogNodes::new(started, caller(1));
        let probes = |known: &mut LogNodes, ms| names(&known.probes(at(ms), &nodes()));
        assert_eq!(order(&known), ("abcd".into(), 4));

        assert!(known.failed(&name("a"), at(0)));
        assert_eq!(order(&known), ("bcda".into(), 3));
        assert_eq!(probes(&mut known, 999), "");
        assert_eq!(probes(&mut known, 1000), "a");
        assert!(!known.failed(&name("a"), at(1900)), "one more failure postpones no probe");
        assert_eq!(
            (probes(&mut known, 1999), probes(&mut known, 2000)),
            (String::new(), "a".into())
        );

        assert!(known.answered(&name("a"), at(2001)) && !known.answered(&name("a"), at(2002)));
        assert_eq!(order(&known), ("abcd".into(), 4));
        assert_eq!(probes(&mut known, 9000), "");

        // Where all are ejected, the order is as if none was.
        for node in ["d", "b", "a", "c"] {
            known.failed(&name(node), at(9000));
        }
        assert_eq!(order(&known), ("abcd".into(), 0));
    }

    #[test]
    #[allow(clippy::disallowed_methods, reason = "any instant will do to count from")]
    fn the_leader_comes_first_of_those_elsewhere() {
        let started = Instant::now();
        let mut known = LogNodes::new(started, caller(1));
        let asks =
            |known: &mut LogNodes, s| known.asks_for_leader(started + Duration::from_secs(s));
        assert_eq!(
            [0, 0, 1].map(|s| asks(&mut known, s)),
            [true, false, true],
            "no leader is known"
        );
        known.leads(name("b"));
        assert_eq!(
            [2, 10, 11, 20, 25].map(|s| asks(&mut known, s)),
            [false, false, true, false, true]
        );

        assert_eq!(order(&known).0, "abcd");
        known.leads(name("d"));
        assert_eq!(order(&known).0, "abdc");
        known.failed(&name("d"), started);
        assert_eq!(order(&known).0, "abcd");
    }

    #[test]
    fn one_slow_answer_does_not_change_the_hedge_delay() {
        let mut latency = Latency::new(LATENCY);
        (0..20).for_each(|_| latency.record(Duration::from_millis(60)));
        latency.record(Duration::from_secs(3));
        let delay = HEDGE.delay(&latency);
        assert!((160..180).contains(&delay.as_millis()), "{delay:?}");
    }
}
