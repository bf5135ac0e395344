//! A UDP socket in a location, for quinn.

use super::Location;
use super::emulation::{Emulation, mix, unit};
use crate::Env;
use crate::sockets::{Sockets, UdpSockets};
use crate::transmit::{DelayedTransmit, TransmitBy, Transmitter};
use quinn::AsyncUdpSocket;
use quinn::udp::Transmit;
use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, PoisonError, RwLock};
use std::time::Duration;

/// The size of the IP and UDP headers, which also use bandwidth.
const HEADER_BYTES: usize = 28;
/// How often a packet is tried again while the kernel's send buffer is full, and the pause before.
const SEND_ATTEMPTS: usize = 20;
const SEND_AGAIN_AFTER: Duration = Duration::from_micros(50);

/// Opens a socket in a location.
pub fn bind<P: Location>(
    wan: &Arc<Emulation<P>>,
    env: &Env,
    address: SocketAddr,
    location: P,
) -> io::Result<Arc<dyn AsyncUdpSocket>> {
    let udp = UdpSockets.bind(env, address)?;
    let (wan, chance) = (wan.clone(), AtomicU64::new(env.random_u64()));
    let open = Arc::new(RwLock::new(Some(udp.clone())));
    Ok(Arc::new(TransmitBy(Socket { wan, location, udp, open, chance })))
}

/// Packets in flight: a transmit of quinn, which may be several of the same size.
pub struct Datagrams {
    socket: OpenSocket,
    sent: DelayedTransmit,
}

/// The socket; none once it was closed. Closing waits for what is being sent, so that the port is
/// free afterwards.
type OpenSocket = Arc<RwLock<Option<Arc<dyn AsyncUdpSocket>>>>;

impl Datagrams {
    pub fn bytes(&self) -> usize {
        self.sent.bytes.len()
    }

    /// Sends them, unless their socket was closed.
    pub fn deliver(&self) {
        let socket = self.socket.read().unwrap_or_else(PoisonError::into_inner);
        let Some(udp) = &*socket else { return };
        for _ in 0..SEND_ATTEMPTS {
            match udp.try_send(&self.sent.get()) {
                Err(e) if e.kind() == io::ErrorKind::WouldBlock => {
                    std::thread::sleep(SEND_AGAIN_AFTER)
                }
                // Any other error loses the packet, as a network would.
                _ => return,
            }
        }
    }
}

struct Socket<P> {
    wan: Arc<Emulation<P>>,
    location: P,
    udp: Arc<dyn AsyncUdpSocket>,
    open: OpenSocket,
    /// The state of its random numbers.
    chance: AtomicU64,
}

impl<P> Socket<P> {
    /// The packets that are not lost.
    fn surviving(&self, transmit: &Transmit<'_>, loss: f64) -> Option<DelayedTransmit> {
        let mut sent = DelayedTransmit::of(transmit);
        if loss > 0.0 {
            let size = transmit.segment_size.unwrap_or(transmit.contents.len()).max(1);
            let packets = transmit.contents.chunks(size);
            let survives = |_: &&[u8]| unit(mix(self.chance.fetch_add(1, Relaxed))) >= loss;
            sent.bytes = packets.filter(survives).flatten().copied().collect();
        }
        (!sent.bytes.is_empty()).then_some(sent)
    }
}

impl<P> Drop for Socket<P> {
    fn drop(&mut self) {
        *self.open.write().unwrap_or_else(PoisonError::into_inner) = None;
    }
}

impl<P> std::fmt::Debug for Socket<P> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Socket({:?})", self.udp)
    }
}

impl<P: Location> Transmitter for Socket<P> {
    fn socket(&self) -> &Arc<dyn AsyncUdpSocket> {
        &self.udp
    }

    fn transmit(&self, transmit: &Transmit) -> io::Result<()> {
        let Some((path, link)) = self.wan.route(&self.location, transmit.destination) else {
            return self.udp.try_send(transmit);
        };
        let packets =
            transmit.segment_size.map_or(1, |size| transmit.contents.len().div_ceil(size));
        let bytes = transmit.contents.len() + packets * HEADER_BYTES;
        self.wan.send(path, link, bytes, |loss| {
            let sent = self.surviving(transmit, loss)?;
            Some(Datagrams { socket: self.open.clone(), sent })
        });
        Ok(())
    }
}
