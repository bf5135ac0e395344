//! UDP sockets. quinn 0.12 will change its socket trait, which is only implemented in this crate.

use super::Env;
use quinn::{AsyncUdpSocket, Runtime, TokioRuntime};
use socket2::{Domain, Protocol, Socket, Type};
use std::io::{self};
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

/// The requested size of the send and receive buffers. With the usual 208 KiB, a burst of 1 MB on loopback lost a thousand
/// packets. The kernel may limit it.
const BUFFER_BYTES: usize = 4 << 20;

/// Opens sockets: UDP, UDP with simulated delays, or in memory.
pub trait Sockets: Send + Sync + 'static {
    /// Opens a socket. Must be called within a tokio runtime.
    ///
    /// # Errors
    /// That of the operating system.
    fn bind(&self, env: &Env, address: SocketAddr) -> io::Result<Arc<dyn AsyncUdpSocket>>;
}

/// The UDP sockets of the operating system. `[::]` means all interfaces, with IPv4 and, if the system has it, IPv6.
pub struct UdpSockets;

impl Sockets for UdpSockets {
    fn bind(&self, _: &Env, address: SocketAddr) -> io::Result<Arc<dyn AsyncUdpSocket>> {
        let open = |address| Socket::new(Domain::for_address(address), Type::DGRAM, Some(Protocol::UDP));
        let (socket, address) = match open(address) {
            Err(e) if address.is_ipv6() && address.ip().is_unspecified() => {
                let ipv4 = SocketAddr::from((Ipv4Addr::UNSPECIFIED, address.port()));
                tracing::info!("IPv6 is not available, using {ipv4}: {e}");
                (open(ipv4)?, ipv4)
            }
            opened => (opened?, address),
        };
        // Smaller buffers lose packets in bursts. QUIC sends them again, so this is no reason to fail.
        for (which, outcome) in [
            ("receive", socket.set_recv_buffer_size(BUFFER_BYTES)),
            ("send", socket.set_send_buffer_size(BUFFER_BYTES)),
        ] {
            if let Err(e) = outcome {
                tracing::warn!("{address}: cannot enlarge the {which} buffer, using the default size: {e}");
            }
        }
        if address.is_ipv6() && address.ip().is_unspecified() {
            socket.set_only_v6(false)?;
        }
        socket.bind(&address.into())?;
        TokioRuntime.wrap_udp_socket(socket.into())
    }
}
