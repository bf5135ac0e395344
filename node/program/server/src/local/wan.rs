//! The emulated WAN between the datacenters of a local cluster.

use anyhow::{Context, Result};
use beam_wire::env::wan::{EmulatedWan, Link};
use beam_wire::env::{Sockets, UdpSockets};
use beam_wire::topology::Topology;
use beam_wire::{Name, Role};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// The distances to emulate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Lab {
    /// Virginia, Oregon, Ireland: round trips of 60, 76 and 130 ms
    UsEu,
    /// The round trips of the topology's links
    Topology,
    /// No delay
    None,
}

impl Lab {
    /// Returns the name of the lab on the command line.
    pub fn name(self) -> &'static str {
        match self {
            Lab::UsEu => "us-eu",
            Lab::Topology => "topology",
            Lab::None => "none",
        }
    }

    fn round_trips(self, topology: &Topology) -> Vec<(Name, Name, Duration)> {
        let name = |n: &str| Name::new(n).expect("a lab's datacenters have names");
        let us_eu = [("va", "or", 60), ("va", "ie", 76), ("or", "ie", 130)];
        match self {
            Lab::UsEu => {
                us_eu.map(|(a, b, ms)| (name(a), name(b), Duration::from_millis(ms))).into()
            }
            Lab::Topology => topology
                .links
                .iter()
                .map(|l| (l.between.0.clone(), l.between.1.clone(), l.round_trip))
                .collect(),
            Lab::None => vec![],
        }
    }
}

type Placement = dyn Fn(&Name, &[Role]) -> Arc<dyn Sockets> + Send + Sync;

/// The network of a local cluster.
pub struct Wan(Box<Placement>);

impl Wan {
    /// The WAN of a lab, for the datacenters of a topology.
    ///
    /// # Errors
    /// If the operating system allows no further thread.
    pub fn new(lab: Lab, topology: &Topology) -> Result<Wan> {
        let mut links = BTreeMap::new();
        for (a, b, round_trip) in lab.round_trips(topology) {
            let link = Link { one_way: round_trip / 2, ..Link::default() };
            links.insert((a.clone(), b.clone()), link);
            links.insert((b, a), link);
        }
        if links.is_empty() {
            return Ok(Wan::with_sockets(|_, _| Arc::new(UdpSockets)));
        }
        let link = move |from: &Name, to: &Name| links.get(&(from.clone(), to.clone())).copied();
        let emulated = EmulatedWan::start(link).context("cannot emulate a WAN")?;
        Ok(Wan::with_sockets(move |datacenter, _| emulated.sockets(datacenter.clone())))
    }

    /// A network of the caller's own: `sockets` gets the datacenter and the roles of a node. A
    /// client has no roles.
    pub fn with_sockets(
        sockets: impl Fn(&Name, &[Role]) -> Arc<dyn Sockets> + Send + Sync + 'static,
    ) -> Wan {
        Wan(Box::new(sockets))
    }

    pub(super) fn sockets(&self, datacenter: &Name, roles: &[Role]) -> Arc<dyn Sockets> {
        self.0(datacenter, roles)
    }
}
