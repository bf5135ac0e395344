//! UDP sockets, and TCP listeners. quinn 0.12 will change its socket trait, which is only
//! implemented in this crate.

use super::Env;
use quinn::{AsyncUdpSocket, Runtime, TokioRuntime};
use socket2::{Domain, Protocol, Socket, Type};
use std::io::{self};
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::sync::Arc;

/// The requested size of the send and receive buffers. With the usual 208 KiB, a burst of 1 MB on
/// loopback lost a thousand packets. The kernel may limit it.
pub const BUFFER_BYTES: usize = 4 << 20;

/// So many TCP connections may wait to be accepted.
const TCP_BACKLOG: i32 = 1024;

/// Opens sockets: UDP, UDP with simulated delays, or in memory.
pub trait Sockets: Send + Sync + 'static {
    /// Opens a socket. Must be called within a tokio runtime.
    ///
    /// # Errors
    /// That of the operating system.
    fn bind(&self, env: &Env, address: SocketAddr) -> io::Result<Arc<dyn AsyncUdpSocket>>;
}

/// The UDP sockets of the operating system. `[::]` means all interfaces, with IPv4 and, if the
/// system has it, IPv6.
pub struct UdpSockets;

impl Sockets for UdpSockets {
    fn bind(&self, _: &Env, address: SocketAddr) -> io::Result<Arc<dyn AsyncUdpSocket>> {
        let (socket, address) = open(address, Type::DGRAM, Protocol::UDP)?;
        // Smaller buffers lose packets in bursts. QUIC sends them again, so this is no reason to
        // fail. A node reports them, see `granted_buffer_bytes`.
        if let Err(error) = enlarge_buffers(&socket) {
            tracing::warn!("{address}: cannot enlarge the UDP buffers: {error}");
        }
        socket.bind(&address.into())?;
        TokioRuntime.wrap_udp_socket(socket.into())
    }
}

/// The size of the buffers that a new UDP socket gets. Linux cuts them down to `net.core.rmem_max`
/// and `wmem_max` without an error.
///
/// # Errors
/// That of the operating system.
pub fn granted_buffer_bytes() -> io::Result<usize> {
    let socket = Socket::new(Domain::IPV4, Type::DGRAM, Some(Protocol::UDP))?;
    enlarge_buffers(&socket)?;
    let reported = socket.recv_buffer_size()?.min(socket.send_buffer_size()?);
    // Linux reports twice the size, of which half is for its bookkeeping.
    Ok(if cfg!(target_os = "linux") { reported / 2 } else { reported })
}

fn enlarge_buffers(socket: &Socket) -> io::Result<()> {
    let receiving = socket.set_recv_buffer_size(BUFFER_BYTES);
    socket.set_send_buffer_size(BUFFER_BYTES).and(receiving)
}

/// Listens for TCP connections, without blocking. `[::]` means what it means to [`UdpSockets`].
///
/// # Errors
/// That of the operating system.
pub fn listen_tcp(address: SocketAddr) -> io::Result<TcpListener> {
    let (socket, address) = open(address, Type::STREAM, Protocol::TCP)?;
    // The connections of the last process may still linger.
    socket.set_reuse_address(true)?;
    socket.set_nonblocking(true)?;
    socket.bind(&address.into())?;
    socket.listen(TCP_BACKLOG)?;
    Ok(socket.into())
}

/// A socket that is not bound yet, and the address to which it can be.
fn open(address: SocketAddr, kind: Type, protocol: Protocol) -> io::Result<(Socket, SocketAddr)> {
    let new = |address| Socket::new(Domain::for_address(address), kind, Some(protocol));
    if !(address.is_ipv6() && address.ip().is_unspecified()) {
        return Ok((new(address)?, address));
    }
    match new(address) {
        Ok(socket) => socket.set_only_v6(false).map(|()| (socket, address)),
        Err(e) => {
            let ipv4 = SocketAddr::from((Ipv4Addr::UNSPECIFIED, address.port()));
            tracing::info!("IPv6 is not available, using {ipv4}: {e}");
            Ok((new(ipv4)?, ipv4))
        }
    }
}
