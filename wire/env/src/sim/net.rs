//! The simulated network. The delay and loss of each packet are determined by the seed.

use crate::{Env, Sockets, now};
use foldhash::{HashMap, HashSet};
use quinn::udp::{EcnCodepoint, RecvMeta, Transmit};
use quinn::{AsyncUdpSocket, UdpPoller};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha20Rng;
use std::collections::{BTreeMap, VecDeque};
use std::io::{self, IoSliceMut};
use std::net::{IpAddr, SocketAddr};
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::{Context, Poll, Waker};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::Instant;
use xxhash_rust::xxh3::Xxh3;

/// The receive buffer of a socket. Further packets are dropped, as with a real one.
const SOCKET_BYTES_MAX: usize = 4 << 20;

/// The MTU: that of Ethernet without IP and UDP headers.
const PACKET_BYTES_MAX: usize = 1472;

/// The first ephemeral port.
const EPHEMERAL_PORTS: u16 = 49152;

/// The properties of the network from one address to another.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Link {
    /// The one-direction delay.
    pub latency: Duration,
    /// The maximum additional random delay.
    pub jitter: Duration,
    /// The fraction of packets that are lost, from 0 to 1.
    pub loss: f64,
    /// The fraction of packets that arrive twice, from 0 to 1.
    pub duplicate: f64,
    /// The fraction of packets that may overtake earlier ones because of jitter, from 0 to 1.
    pub reorder: f64,
}

impl Link {
    /// A link with a constant delay and no loss.
    pub fn of(latency: Duration) -> Self {
        Self { latency, jitter: Duration::ZERO, loss: 0.0, duplicate: 0.0, reorder: 0.0 }
    }
}

impl Default for Link {
    /// A fast network within a datacenter.
    fn default() -> Self {
        Self { jitter: Duration::from_micros(50), ..Self::of(Duration::from_micros(250)) }
    }
}

/// A router with a slow link behind it. Packets wait in its queue, and are dropped when that is
/// full.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bottleneck {
    /// The speed of the link.
    pub bytes_per_second: u64,
    /// The longest time that a packet waits.
    pub queue: Duration,
}

/// A summary of all packets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Trace {
    /// A hash of the time, addresses, size, content and loss of each packet.
    pub hash: u64,
    /// The number of packets.
    pub packets: u64,
    /// The number of lost packets.
    pub lost: u64,
}

/// The network of a simulation. Clones share it.
#[derive(Clone)]
pub struct SimNet {
    inner: Arc<Net>,
}

struct Net {
    state: Mutex<State>,
    /// A packet was sent that arrives before the time that the driver waits for.
    earlier: Notify,
}

type Direction = (SocketAddr, SocketAddr);

/// Where the packets of a bottleneck wait.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Router {
    Of(Direction),
    Shared(u64),
}

struct State {
    start: Instant,
    rng: ChaCha20Rng,
    link: Link,
    links: HashMap<Direction, Link>,
    cut: HashSet<Direction>,
    bottlenecks: BTreeMap<Direction, (Bottleneck, Router)>,
    /// When the queue of each router is empty.
    queues: BTreeMap<Router, Instant>,
    /// The largest packet that passes, where that is less than the MTU.
    packet_limits: HashMap<Direction, usize>,
    overflows: u64,
    /// Until when an address neither sends nor receives.
    stalled: BTreeMap<SocketAddr, Instant>,
    /// The arrival time of the last packet in each direction: later packets that may not overtake
    /// it arrive after it.
    last: HashMap<Direction, Instant>,
    /// Packets in flight, by arrival time, then by sending order.
    in_flight: BTreeMap<(Instant, u64), Packet>,
    sockets: BTreeMap<SocketAddr, Port>,
    next: u64,
    hash: Xxh3,
    packets: u64,
    lost: u64,
}

#[derive(Clone)]
struct Packet {
    direction: Direction,
    ecn: Option<EcnCodepoint>,
    bytes: Vec<u8>,
}

/// A bound address.
struct Port {
    id: u64,
    host: String,
    waiting: VecDeque<Packet>,
    waiting_bytes: usize,
    reader: Option<Waker>,
}

impl SimNet {
    pub(super) fn new(seed: u64, start: Instant) -> Self {
        let state = State {
            start,
            rng: ChaCha20Rng::seed_from_u64(seed),
            link: Link::default(),
            links: HashMap::default(),
            cut: HashSet::default(),
            bottlenecks: BTreeMap::new(),
            queues: BTreeMap::new(),
            packet_limits: HashMap::default(),
            overflows: 0,
            stalled: BTreeMap::new(),
            last: HashMap::default(),
            in_flight: BTreeMap::new(),
            sockets: BTreeMap::new(),
            next: 0,
            hash: Xxh3::new(),
            packets: 0,
            lost: 0,
        };
        SimNet { inner: Arc::new(Net { state: Mutex::new(state), earlier: Notify::new() }) }
    }

    /// Sets the properties of all links without their own.
    pub fn set_default_link(&self, link: Link) {
        self.state().link = link;
    }

    /// Sets the properties of a link, in both directions.
    pub fn set_link(&self, a: SocketAddr, b: SocketAddr, link: Link) {
        let mut state = self.state();
        state.links.insert((a, b), link);
        state.links.insert((b, a), link);
    }

    /// Sets the properties of a link from one address to another. The other direction is not
    /// affected.
    pub fn set_direction(&self, from: SocketAddr, to: SocketAddr, link: Link) {
        self.state().links.insert((from, to), link);
    }

    /// Limits the bandwidth from one address to another, or ends the limit.
    pub fn limit(&self, from: SocketAddr, to: SocketAddr, bottleneck: Option<Bottleneck>) {
        let bottlenecks = &mut self.state().bottlenecks;
        match bottleneck {
            Some(bottleneck) => {
                bottlenecks.insert((from, to), (bottleneck, Router::Of((from, to))))
            }
            None => bottlenecks.remove(&(from, to)),
        };
    }

    /// As [`SimNet::limit`]. All directions with the same `router` share its bandwidth and its
    /// queue, as on the uplink of a datacenter.
    pub fn limit_shared(
        &self,
        from: SocketAddr,
        to: SocketAddr,
        bottleneck: Bottleneck,
        router: u64,
    ) {
        self.state().bottlenecks.insert((from, to), (bottleneck, Router::Shared(router)));
    }

    /// Drops the packets above a size from one address to another, as a tunnel with a wrong MTU
    /// does, or ends that.
    pub fn limit_packets(&self, from: SocketAddr, to: SocketAddr, bytes_max: Option<usize>) {
        let limits = &mut self.state().packet_limits;
        match bytes_max {
            Some(bytes_max) => limits.insert((from, to), bytes_max),
            None => limits.remove(&(from, to)),
        };
    }

    /// The number of packets that were dropped because the queue of a bottleneck was full.
    pub fn overflows(&self) -> u64 {
        self.state().overflows
    }

    /// Drops all packets from one address to another, including those in flight. The other
    /// direction is not affected.
    pub fn cut(&self, from: SocketAddr, to: SocketAddr) {
        self.state().cut.insert((from, to));
    }

    /// Starts a network partition between two groups: all packets between them are dropped.
    pub fn part(&self, these: &[SocketAddr], those: &[SocketAddr]) {
        let mut state = self.state();
        for (a, b) in these.iter().flat_map(|a| those.iter().map(move |b| (*a, *b))) {
            state.cut.insert((a, b));
            state.cut.insert((b, a));
        }
    }

    /// Delays all packets from and to an address until a pause has ended, as if its process got no
    /// processor. Its timers go on.
    pub fn stall(&self, address: SocketAddr, pause: Duration) {
        self.state().stalled.insert(address, now() + pause);
    }

    /// Ends [`SimNet::cut`] for one direction.
    pub fn mend(&self, from: SocketAddr, to: SocketAddr) {
        self.state().cut.remove(&(from, to));
    }

    /// Ends all cuts and partitions.
    pub fn heal(&self) {
        self.state().cut.clear();
    }

    /// A summary of all packets so far. Two identical runs have the same trace.
    pub fn trace(&self) -> Trace {
        let state = self.state();
        Trace { hash: state.hash.digest(), packets: state.packets, lost: state.lost }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.inner.state.lock().expect("no panic while the state is locked")
    }

    /// Delivers packets at their arrival time.
    pub(super) async fn drive(self) {
        loop {
            let next = self.state().deliver(now());
            match next {
                Some(at) => tokio::select! {
                    biased;
                    () = self.inner.earlier.notified() => {}
                    () = tokio::time::sleep_until(at) => {}
                },
                None => self.inner.earlier.notified().await,
            }
        }
    }

    pub(super) fn unplug(&self, host: &str) {
        self.state().sockets.retain(|_, port| port.host != host);
    }

    fn bind(&self, host: &str, mut address: SocketAddr) -> io::Result<SimSocket> {
        let mut state = self.state();
        if address.port() == 0 {
            let free =
                |port: &u16| !state.sockets.contains_key(&SocketAddr::new(address.ip(), *port));
            let port =
                (EPHEMERAL_PORTS..=u16::MAX).find(free).ok_or(io::ErrorKind::AddrNotAvailable)?;
            address.set_port(port);
        }
        if state.sockets.contains_key(&address) {
            return Err(io::ErrorKind::AddrInUse.into());
        }
        let id = state.next_id();
        let port = Port {
            id,
            host: host.to_owned(),
            waiting: VecDeque::new(),
            waiting_bytes: 0,
            reader: None,
        };
        state.sockets.insert(address, port);
        Ok(SimSocket { net: self.clone(), address, id })
    }
}

impl State {
    fn next_id(&mut self) -> u64 {
        self.next += 1;
        self.next
    }

    /// The port, if it still belongs to the socket `id`.
    fn port(&mut self, address: SocketAddr, id: u64) -> Option<&mut Port> {
        self.sockets.get_mut(&address).filter(|port| port.id == id)
    }

    /// Sends a packet: determines its loss and delay. Returns whether it arrives before all others
    /// in flight.
    fn send(&mut self, packet: Packet) -> bool {
        let now = now();
        let direction = packet.direction;
        let link = *self.links.get(&direction).unwrap_or(&self.link);
        // The same number of random numbers for each packet, so that runs with other link
        // properties stay comparable.
        let [lose, double, overtake, delay] = [(); 4].map(|()| self.rng.random::<f64>());
        let waits = self.enqueue(direction, packet.bytes.len(), now);
        let lost = waits.is_none()
            || lose < link.loss
            || self.cut.contains(&direction)
            || packet.bytes.len()
                > *self.packet_limits.get(&direction).unwrap_or(&PACKET_BYTES_MAX);
        let mut arrival = self.running_at(direction.0, now)
            + waits.unwrap_or_default()
            + link.latency
            + link.jitter.mul_f64(delay);
        if overtake >= link.reorder {
            let last = self.last.entry(direction).or_insert(arrival);
            arrival = arrival.max(*last);
            *last = arrival;
        }
        self.note(now, &packet, lost);
        if lost {
            return false;
        }
        let first = self.in_flight.first_key_value().is_none_or(|((at, _), _)| arrival < *at);
        if double < link.duplicate {
            let id = self.next_id();
            self.in_flight.insert((arrival, id), packet.clone());
        }
        let id = self.next_id();
        self.in_flight.insert((arrival, id), packet);
        first
    }

    /// How long a packet waits at the bottleneck of its direction; none if it is dropped there.
    fn enqueue(&mut self, direction: Direction, bytes: usize, now: Instant) -> Option<Duration> {
        let Some((bottleneck, router)) = self.bottlenecks.get(&direction) else {
            return Some(Duration::ZERO);
        };
        let empty_at = self.queues.entry(*router).or_insert(now);
        if empty_at.saturating_duration_since(now) > bottleneck.queue {
            self.overflows += 1;
            return None;
        }
        let sending = Duration::from_micros(bytes as u64 * 1_000_000 / bottleneck.bytes_per_second);
        *empty_at = now.max(*empty_at) + sending;
        Some(*empty_at - now)
    }

    /// The time from which on an address sends and receives, now or later.
    fn running_at(&self, address: SocketAddr, now: Instant) -> Instant {
        self.stalled.get(&address).map_or(now, |until| now.max(*until))
    }

    fn note(&mut self, now: Instant, packet: &Packet, lost: bool) {
        self.packets += 1;
        self.lost += u64::from(lost);
        let at = u64::try_from((now - self.start).as_nanos())
            .expect("a simulation takes less than centuries");
        self.hash.update(&at.to_le_bytes());
        for end in [packet.direction.0, packet.direction.1] {
            match end.ip() {
                IpAddr::V4(ip) => self.hash.update(&ip.octets()),
                IpAddr::V6(ip) => self.hash.update(&ip.octets()),
            };
            self.hash.update(&end.port().to_le_bytes());
        }
        self.hash.update(&[u8::from(lost)]);
        self.hash.update(&(packet.bytes.len() as u64).to_le_bytes());
        self.hash.update(&packet.bytes);
    }

    /// Delivers the packets that have arrived, and returns the arrival time of the next one.
    fn deliver(&mut self, now: Instant) -> Option<Instant> {
        while let Some(entry) = self.in_flight.first_entry().filter(|entry| entry.key().0 <= now) {
            let ((_, id), packet) = entry.remove_entry();
            let at = self.running_at(packet.direction.1, now);
            if at > now {
                self.in_flight.insert((at, id), packet);
                continue;
            }
            let kept = !self.cut.contains(&packet.direction)
                && self
                    .sockets
                    .get_mut(&packet.direction.1)
                    .is_some_and(|port| port.receive(packet));
            self.lost += u64::from(!kept);
        }
        self.in_flight.first_key_value().map(|((at, _), _)| *at)
    }
}

impl Port {
    fn receive(&mut self, packet: Packet) -> bool {
        if self.waiting_bytes + packet.bytes.len() > SOCKET_BYTES_MAX {
            return false;
        }
        self.waiting_bytes += packet.bytes.len();
        self.waiting.push_back(packet);
        if let Some(reader) = self.reader.take() {
            reader.wake();
        }
        true
    }
}

/// The sockets of one host.
pub(super) struct HostSockets {
    net: SimNet,
    host: String,
}

impl HostSockets {
    pub(super) fn new(net: &SimNet, host: &str) -> Self {
        Self { net: net.clone(), host: host.to_owned() }
    }
}

impl Sockets for HostSockets {
    fn bind(&self, _: &Env, address: SocketAddr) -> io::Result<Arc<dyn AsyncUdpSocket>> {
        Ok(Arc::new(self.net.bind(&self.host, address)?))
    }
}

struct SimSocket {
    net: SimNet,
    address: SocketAddr,
    id: u64,
}

impl std::fmt::Debug for SimSocket {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "SimSocket({})", self.address)
    }
}

impl Drop for SimSocket {
    fn drop(&mut self) {
        let mut state = self.net.state();
        if state.port(self.address, self.id).is_some() {
            state.sockets.remove(&self.address);
        }
    }
}

impl AsyncUdpSocket for SimSocket {
    fn create_io_poller(self: Arc<Self>) -> Pin<Box<dyn UdpPoller>> {
        Box::pin(AlwaysWritable)
    }

    fn try_send(&self, transmit: &Transmit) -> io::Result<()> {
        let mut state = self.net.state();
        // Packets of a killed host are dropped.
        if state.port(self.address, self.id).is_none() {
            return Ok(());
        }
        let size = transmit.segment_size.unwrap_or(transmit.contents.len()).max(1);
        let mut earlier = false;
        for bytes in transmit.contents.chunks(size) {
            let direction = (self.address, transmit.destination);
            earlier |= state.send(Packet { direction, ecn: transmit.ecn, bytes: bytes.to_vec() });
        }
        drop(state);
        if earlier {
            self.net.inner.earlier.notify_one();
        }
        Ok(())
    }

    fn poll_recv(
        &self,
        cx: &mut Context<'_>,
        buffers: &mut [IoSliceMut<'_>],
        meta: &mut [RecvMeta],
    ) -> Poll<io::Result<usize>> {
        let mut state = self.net.state();
        // A killed host receives nothing.
        let Some(port) = state.port(self.address, self.id) else { return Poll::Pending };
        let mut count = 0;
        while count < buffers.len().min(meta.len()) {
            let Some(packet) = port.waiting.pop_front() else { break };
            let len = packet.bytes.len();
            port.waiting_bytes -= len;
            // quinn provides buffers for the packets that it accepts. Larger ones are dropped.
            if len > buffers[count].len() {
                continue;
            }
            buffers[count][..len].copy_from_slice(&packet.bytes);
            meta[count] = RecvMeta {
                addr: packet.direction.0,
                len,
                stride: len,
                ecn: packet.ecn,
                dst_ip: Some(self.address.ip()),
            };
            count += 1;
        }
        if count > 0 {
            return Poll::Ready(Ok(count));
        }
        port.reader = Some(cx.waker().clone());
        Poll::Pending
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(self.address)
    }

    fn may_fragment(&self) -> bool {
        false
    }
}

#[derive(Debug)]
struct AlwaysWritable;

impl UdpPoller for AlwaysWritable {
    fn poll_writable(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}
