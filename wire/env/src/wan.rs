//! An emulated WAN between UDP sockets of one process, without privileges: delay, jitter, packet
//! loss, limited bandwidth and network partitions. For demonstrations, development and benchmarks.
//!
//! The sender keeps each packet until it would arrive. One thread delivers all of them, because
//! timers of tokio are only accurate to 1 ms. A link's jitter changes slowly, so packets stay in
//! order.

mod emulation;
mod socket;

use super::{Env, Sockets};
use emulation::Emulation;
use quinn::AsyncUdpSocket;
use socket::bind;
use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, PoisonError, RwLock};
use std::time::Duration;
use tokio::sync::oneshot;

/// One direction of the network between two locations.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Link {
    /// The median delay.
    pub one_way: Duration,
    /// The difference between the longest and the shortest delay.
    pub jitter: Duration,
    /// The share of packets that are lost, from 0 to 1.
    pub loss: f64,
    /// The bandwidth; unlimited if none.
    pub bytes_per_second: Option<f64>,
}

/// The name or number of a location, such as a datacenter.
pub trait Location: Clone + Ord + Send + Sync + 'static {}

impl<P: Clone + Ord + Send + Sync + 'static> Location for P {}

/// An emulated WAN between locations. Clones are the same WAN. It ends when neither clones nor
/// sockets are left.
pub struct EmulatedWan<P> {
    emulation: Arc<Emulation<P>>,
    ports: Arc<Ports<P>>,
}

/// The location of each socket, by port, since sockets may be bound to all addresses.
type Ports<P> = RwLock<BTreeMap<u16, P>>;

impl<P> Clone for EmulatedWan<P> {
    fn clone(&self) -> Self {
        Self { emulation: self.emulation.clone(), ports: self.ports.clone() }
    }
}

impl<P: Location> EmulatedWan<P> {
    /// Starts the emulation. `link` returns the network from one location to another; without one,
    /// packets are sent directly. So are packets to sockets outside of this WAN.
    ///
    /// # Errors
    /// If the operating system allows no further thread.
    pub fn start(
        link: impl Fn(&P, &P) -> Option<Link> + Send + Sync + 'static,
    ) -> io::Result<Self> {
        let ports: Arc<Ports<P>> = Arc::default();
        let known = ports.clone();
        let location = move |address: SocketAddr| {
            known.read().unwrap_or_else(PoisonError::into_inner).get(&address.port()).cloned()
        };
        Ok(Self { emulation: Emulation::start(location, link)?, ports })
    }

    /// The sockets of a location.
    pub fn sockets(&self, location: P) -> Arc<dyn Sockets> {
        Arc::new(SocketsIn { wan: self.clone(), location })
    }

    /// Sends bytes that are never lost, such as those of a TCP connection. The receiver is notified
    /// when they arrive, and dropped if the link is cut.
    pub fn send_bytes(&self, from: &P, to: &P, count: usize) -> oneshot::Receiver<()> {
        self.emulation.send_bytes(from, to, count)
    }

    /// Sets the share of packets that every link loses; with none, each loses its own.
    pub fn set_loss(&self, loss: Option<f64>) {
        self.emulation.set_loss(loss);
    }

    /// Starts a network partition between two groups: all packets between them are dropped,
    /// including those in flight.
    pub fn part(&self, these: &[P], those: &[P]) {
        self.emulation.part(these, those);
    }

    /// Drops all packets from some locations to others, including those in flight. The other
    /// direction is not affected.
    pub fn cut(&self, from: &[P], to: &[P]) {
        self.emulation.cut(from, to);
    }

    /// Ends all cuts and network partitions.
    pub fn heal(&self) {
        self.emulation.heal();
    }
}

struct SocketsIn<P> {
    wan: EmulatedWan<P>,
    location: P,
}

impl<P: Location> Sockets for SocketsIn<P> {
    fn bind(&self, env: &Env, address: SocketAddr) -> io::Result<Arc<dyn AsyncUdpSocket>> {
        let socket = bind(&self.wan.emulation, env, address, self.location.clone())?;
        let port = socket.local_addr()?.port();
        self.wan
            .ports
            .write()
            .unwrap_or_else(PoisonError::into_inner)
            .insert(port, self.location.clone());
        Ok(socket)
    }
}
