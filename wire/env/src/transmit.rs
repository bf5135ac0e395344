//! Sockets that delay or repeat the packets of another socket.

use quinn::udp::{EcnCodepoint, RecvMeta, Transmit};
use quinn::{AsyncUdpSocket, UdpPoller};
use std::fmt::Debug;
use std::io::{self, IoSliceMut};
use std::net::{IpAddr, SocketAddr};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

/// How packets are sent that another socket would send at once.
pub trait Transmitter: Debug + Send + Sync + 'static {
    /// The socket that does the rest.
    fn socket(&self) -> &Arc<dyn AsyncUdpSocket>;
    /// Sends packets, now or later.
    fn transmit(&self, transmit: &Transmit) -> io::Result<()>;
}

/// A socket that sends packets in its own way, and leaves everything else to another one.
#[derive(Debug)]
pub struct TransmitBy<T>(pub T);

impl<T: Transmitter> AsyncUdpSocket for TransmitBy<T> {
    fn create_io_poller(self: Arc<Self>) -> Pin<Box<dyn UdpPoller>> {
        self.0.socket().clone().create_io_poller()
    }

    fn try_send(&self, transmit: &Transmit) -> io::Result<()> {
        self.0.transmit(transmit)
    }

    fn poll_recv(
        &self,
        cx: &mut Context<'_>,
        buffers: &mut [IoSliceMut<'_>],
        meta: &mut [RecvMeta],
    ) -> Poll<io::Result<usize>> {
        self.0.socket().poll_recv(cx, buffers, meta)
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.0.socket().local_addr()
    }

    fn max_transmit_segments(&self) -> usize {
        self.0.socket().max_transmit_segments()
    }

    fn max_receive_segments(&self) -> usize {
        self.0.socket().max_receive_segments()
    }

    fn may_fragment(&self) -> bool {
        self.0.socket().may_fragment()
    }
}

/// A transmit of quinn that is sent later: one packet, or several of the same size.
pub struct DelayedTransmit {
    /// The destination.
    pub to: SocketAddr,
    /// The packets, one after the other.
    pub bytes: Vec<u8>,
    ecn: Option<EcnCodepoint>,
    segment_size: Option<usize>,
    from_ip: Option<IpAddr>,
}

impl DelayedTransmit {
    /// Copies a transmit.
    pub fn of(transmit: &Transmit<'_>) -> Self {
        Self {
            to: transmit.destination,
            bytes: transmit.contents.to_vec(),
            ecn: transmit.ecn,
            segment_size: transmit.segment_size,
            from_ip: transmit.src_ip,
        }
    }

    /// The transmit as quinn takes it.
    pub fn get(&self) -> Transmit<'_> {
        Transmit {
            destination: self.to,
            ecn: self.ecn,
            contents: &self.bytes,
            segment_size: self.segment_size,
            src_ip: self.from_ip,
        }
    }
}
