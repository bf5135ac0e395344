//! Faults of the network and of DNS.

use super::Fault;
use crate::check::Seen;
use crate::scenario::Kind;
use crate::site::names;
use crate::site::network::{Directions, Effect, addresses, between, towards};
use beam_wire::Role;
use beam_wire::env::sim::Bottleneck;
use beam_wire::env::{DnsError, SrvAnswer, SrvTarget};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

/// Cuts the network in the shape of the event's kind: in both directions or in one, steadily or on
/// and off.
pub async fn partition(fault: &Fault<'_>) {
    let Fault { site, chance, event } = fault;
    let (directions, text) = if event.kind == Kind::RandomCuts {
        let nodes = addresses(&site.machines());
        let one_in = chance.pick(&[2, 4, 10]);
        let cut = towards(&nodes, &nodes).into_iter().filter(|_| chance.one_in(one_in));
        (cut.collect(), format!("one in {one_in} of all directions between nodes"))
    } else {
        let (inside, outside, text) = sides(fault, event.kind).await;
        match chance.below(5) {
            0 => (towards(&inside, &outside), format!("{text}, outbound only")),
            1 => (towards(&outside, &inside), format!("{text}, inbound only")),
            _ => (between(&inside, &outside), text),
        }
    };
    if directions.is_empty() {
        return;
    }
    if chance.one_in(6) {
        fault.fire(format!("{text}, on and off"));
        return on_and_off(fault, directions, Effect::Cut).await;
    }
    fault.fire(text);
    let _cut = site.disturb(directions, Effect::Cut);
    fault.last().await;
}

/// The two sides of a partition, and its description.
async fn sides(fault: &Fault<'_>, shape: Kind) -> (Vec<SocketAddr>, Vec<SocketAddr>, String) {
    let Fault { site, chance, .. } = fault;
    let victim = if shape == Kind::LeaderCutOff {
        site.leader(chance).await
    } else {
        site.victim(chance).await
    };
    let (inside, others, text) = match shape {
        Kind::NodeCutOff => (vec![victim.address], site.all_addresses(), victim.name.to_string()),
        Kind::LeaderCutOff => {
            let log_nodes = addresses(&site.machines_that(|machine| machine.has(Role::Log)));
            (vec![victim.address], log_nodes, format!("{} from the other log nodes", victim.name))
        }
        Kind::DatacenterCutOff => (
            site.addresses_in(&victim.datacenter),
            site.all_addresses(),
            format!("datacenter {}", victim.datacenter),
        ),
        Kind::LinkCut => {
            let other = chance.pick(&site.topology().datacenters);
            let text = format!("datacenter {} from datacenter {other}", victim.datacenter);
            (site.addresses_in(&victim.datacenter), site.addresses_in(&other), text)
        }
        _ => {
            let some = site.machines_that(|_| chance.one_in(2));
            (
                addresses(&some),
                addresses(&site.machines()),
                format!("{} from the other nodes", names(&some)),
            )
        }
    };
    let outside = others.into_iter().filter(|address| !inside.contains(address)).collect();
    (inside, outside, text)
}

/// All packets of a node or of a datacenter.
async fn region(fault: &Fault<'_>) -> (Directions, String) {
    let has_several = fault.site.topology().datacenters.len() > 1;
    let shape = if has_several && fault.chance.one_in(2) {
        Kind::DatacenterCutOff
    } else {
        Kind::NodeCutOff
    };
    let (inside, outside, text) = sides(fault, shape).await;
    (between(&inside, &outside), text)
}

async fn on_and_off(fault: &Fault<'_>, directions: Directions, effect: Effect) {
    let Fault { site, chance, .. } = fault;
    let bursts = async {
        loop {
            let burst = site.disturb(directions.clone(), effect);
            site.env.sleep(chance.ms(30..=2000)).await;
            drop(burst);
            site.env.sleep(chance.ms(30..=2000)).await;
        }
    };
    tokio::select! { biased; () = fault.last() => {}, () = bursts => {} }
}

pub async fn lose_in_bursts(fault: &Fault<'_>) {
    let (directions, text) = region(fault).await;
    let percent = fault.chance.scaled(5..=90);
    fault.fire(format!("{text} loses {percent}% of its packets"));
    on_and_off(fault, directions, Effect::Loss(percent as f64 / 100.0)).await;
}

pub async fn lose_large_packets(fault: &Fault<'_>) {
    let (directions, text) = region(fault).await;
    let bytes_max = fault.chance.pick(&[600, 1100, 1250]);
    fault.fire(format!("{text} loses packets above {bytes_max} bytes"));
    let _tunnel = fault.site.disturb(directions, Effect::PacketsUpTo(bytes_max));
    fault.last().await;
}

pub async fn duplicate(fault: &Fault<'_>) {
    let (directions, text) = region(fault).await;
    let jitter = fault.chance.ms(1..=300);
    fault.fire(format!("{text}, with delays of up to {jitter:?}"));
    let _disorder = fault.site.disturb(directions, Effect::Disorder(0.3, jitter));
    fault.last().await;
}

pub async fn congest(fault: &Fault<'_>) {
    let Fault { site, chance, .. } = fault;
    let (directions, text) = region(fault).await;
    let bottleneck =
        Bottleneck { bytes_per_second: chance.scaled(2000..=100_000), queue: chance.ms(20..=1500) };
    fault.fire(format!("{text}: {bottleneck:?}"));
    let before = site.world.net().overflows();
    let _queue = site.disturb(directions, Effect::Queue(bottleneck));
    fault.last().await;
    if site.world.net().overflows() > before {
        site.recorder.count(Seen::QueueOverflowed);
    }
}

/// Some names have no answer, or a false one: nodes are missing from it, or have the addresses of
/// others.
pub async fn break_dns(fault: &Fault<'_>) {
    let Fault { site, chance, event } = fault;
    let (topology, machines) = (site.topology(), site.machines());
    let mut lies: BTreeMap<String, Vec<SrvTarget>> = BTreeMap::new();
    for record in topology.srv_records() {
        let SocketAddr::V4(other) = chance.pick(&machines).address else { continue };
        let target = SrvTarget {
            priority: record.priority,
            weight: record.weight,
            port: record.port,
            target: record.target,
            addresses: vec![(*other.ip()).into()],
            alias: None,
        };
        lies.entry(record.service).or_default().extend((!chance.one_in(3)).then_some(target));
    }
    let one_in = chance.pick(&[1, 3]);
    lies.retain(|_, _| chance.one_in(one_in));
    fault.fire(lies.keys().cloned().collect::<Vec<_>>().join(", "));
    for (name, targets) in lies {
        let answer = match event.kind {
            Kind::DnsLies => Ok(SrvAnswer { targets, ttl: Duration::from_secs(30) }),
            _ if chance.one_in(2) => Err(DnsError::NoSuchName(name.clone())),
            _ => Err(DnsError::Failed("the server does not answer".into())),
        };
        site.world.dns().set(&name, answer);
    }
    // Nodes ask every 30 s, or when they start.
    site.outlast(Duration::from_secs(20)).await;
    fault.last().await;
    site.cluster.borrow().publish_dns();
}
