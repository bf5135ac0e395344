//! The network between the machines, under disturbances that overlap and end in any order.

use super::{Machine, Site};
use crate::chance::Chance;
use beam_wire::Name;
use beam_wire::env::sim::{Bottleneck, Link};
use beam_wire::topology::Topology;
use std::cell::RefCell;
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

/// From which address to which.
pub type Directions = BTreeSet<(SocketAddr, SocketAddr)>;

#[derive(Clone, Copy, Debug)]
pub enum Effect {
    Cut,
    /// This fraction of the packets is lost.
    Loss(f64),
    /// This fraction of the packets arrives twice, and packets overtake one another by up to this
    /// time.
    Disorder(f64, Duration),
    /// Each direction has a bottleneck of its own.
    Queue(Bottleneck),
    /// All directions share the router with this number.
    SharedQueue(Bottleneck, u64),
    /// Larger packets are lost.
    PacketsUpTo(usize),
}

/// The disturbances in effect.
#[derive(Default)]
pub struct Network(RefCell<Vec<Rc<(Directions, Effect)>>>);

/// A disturbance ends when this is dropped.
pub struct Disturbance<'a>(&'a Site, Rc<(Directions, Effect)>);

impl Site {
    pub fn disturb(&self, directions: Directions, effect: Effect) -> Disturbance<'_> {
        let disturbance = Rc::new((directions, effect));
        self.network.0.borrow_mut().push(disturbance.clone());
        self.set_links(&disturbance.0);
        Disturbance(self, disturbance)
    }

    /// The addresses of the nodes and the clients of a datacenter.
    pub fn addresses_in(&self, datacenter: &Name) -> Vec<SocketAddr> {
        self.cluster.borrow().addresses(datacenter)
    }

    pub fn all_addresses(&self) -> Vec<SocketAddr> {
        self.topology()
            .datacenters
            .iter()
            .flat_map(|datacenter| self.addresses_in(datacenter))
            .collect()
    }

    /// Both directions between these addresses and all others.
    pub fn around(&self, inside: &[SocketAddr]) -> Directions {
        let outside: Vec<_> =
            self.all_addresses().into_iter().filter(|address| !inside.contains(address)).collect();
        between(inside, &outside)
    }

    pub(super) fn set_all_links(&self) {
        self.set_links(&towards(&self.all_addresses(), &self.all_addresses()));
    }

    fn set_links(&self, directions: &Directions) {
        let (net, topology, disturbances) =
            (self.world.net(), self.topology(), self.network.0.borrow());
        let homes: Vec<_> = topology
            .datacenters
            .iter()
            .map(|datacenter| (datacenter, self.addresses_in(datacenter)))
            .collect();
        let home = |address| {
            homes.iter().find(|(_, all)| all.contains(address)).map(|(datacenter, _)| *datacenter)
        };
        for (from, to) in directions {
            let mut link = home(from)
                .zip(home(to))
                .and_then(|(a, b)| self.direction(&topology, a, b))
                .unwrap_or_default();
            net.mend(*from, *to);
            net.limit(*from, *to, None);
            net.limit_packets(*from, *to, None);
            for (_, effect) in disturbances
                .iter()
                .map(Rc::as_ref)
                .filter(|(where_, _)| where_.contains(&(*from, *to)))
            {
                match *effect {
                    Effect::Cut => net.cut(*from, *to),
                    Effect::Loss(loss) => link.loss = loss.max(link.loss),
                    Effect::Disorder(duplicate, jitter) => {
                        link = Link { duplicate, jitter, reorder: 0.5, ..link }
                    }
                    Effect::Queue(queue) => net.limit(*from, *to, Some(queue)),
                    Effect::SharedQueue(queue, router) => {
                        net.limit_shared(*from, *to, queue, router)
                    }
                    Effect::PacketsUpTo(bytes_max) => {
                        net.limit_packets(*from, *to, Some(bytes_max))
                    }
                }
            }
            net.set_direction(*from, *to, link);
        }
    }

    /// The network from one datacenter to another. It takes a tenth to nine tenths of their round
    /// trip.
    fn direction(&self, topology: &Topology, from: &Name, to: &Name) -> Option<Link> {
        let round_trip = topology.round_trip(from, to)?;
        let chance =
            Chance::new(self.scenario.seed, &format!("from {} to {}", from.min(to), from.max(to)));
        let tenths = chance.pick(&[1, 3, 5, 5, 7, 9]);
        let latency = round_trip * if from < to { tenths } else { 10 - tenths } / 10;
        Some(Link { jitter: round_trip / 60, loss: self.scenario.loss, ..Link::of(latency) })
    }
}

impl Drop for Disturbance<'_> {
    fn drop(&mut self) {
        let Disturbance(site, ended) = self;
        site.network.0.borrow_mut().retain(|other| !Rc::ptr_eq(other, ended));
        site.set_links(&ended.0);
    }
}

pub fn addresses(machines: &[Rc<Machine>]) -> Vec<SocketAddr> {
    machines.iter().map(|machine| machine.address).collect()
}

pub fn towards(from: &[SocketAddr], to: &[SocketAddr]) -> Directions {
    from.iter()
        .flat_map(|from| to.iter().map(|to| (*from, *to)))
        .filter(|(from, to)| from != to)
        .collect()
}

pub fn between(these: &[SocketAddr], those: &[SocketAddr]) -> Directions {
    &towards(these, those) | &towards(those, these)
}
