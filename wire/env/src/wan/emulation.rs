//! Packets in flight between locations, and the thread that delivers them.

use super::socket::Datagrams;
use super::{Link, Location};
use crate::{now, tasks};
use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};
use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::Instant;

/// The maximum of bytes in flight. Further packets are dropped.
const IN_FLIGHT_BYTES_MAX: usize = 512 << 20;
/// The maximum queueing delay at a link with limited bandwidth. Further packets are dropped, as in
/// a router.
const QUEUED_MAX: Duration = Duration::from_millis(100);
/// The extra delay of a link moves from one random value to the next in this time.
const JITTER_CHANGES_IN: Duration = Duration::from_millis(50);

/// A running emulation. Dropping it ends its thread.
pub struct Emulation<P> {
    shared: Arc<Shared<P>>,
}

struct Shared<P> {
    began: Instant,
    /// Gives the location of an address; none for addresses outside of this WAN.
    location: Box<dyn Fn(SocketAddr) -> Option<P> + Send + Sync>,
    link: LinkBetween<P>,
    state: Mutex<State<P>>,
    /// Whether anything is cut. Packets that are sent directly need not lock the state otherwise.
    has_cuts: AtomicBool,
    /// An earlier packet was queued, or the emulation ends.
    changed: Condvar,
}

type LinkBetween<P> = Box<dyn Fn(&P, &P) -> Option<Link> + Send + Sync>;

struct State<P> {
    in_flight: BinaryHeap<Packet<P>>,
    bytes: usize,
    /// The number of the next packet.
    next: u64,
    links: BTreeMap<(P, P), LinkState>,
    /// Instead of that of each link.
    loss: Option<f64>,
    parted: BTreeSet<(P, P)>,
    ended: bool,
}

#[derive(Clone, Copy)]
struct LinkState {
    /// In the order of their first packets.
    number: u64,
    /// When the link has sent all queued packets.
    busy_until: Instant,
}

/// Something in flight.
struct Packet<P> {
    arrival: Instant,
    number: u64,
    path: (P, P),
    content: Content,
}

enum Content {
    Datagrams(Datagrams),
    /// Bytes that the receiver holds already.
    Bytes(oneshot::Sender<()>),
}

impl<P: Location> Emulation<P> {
    pub fn start(
        location: impl Fn(SocketAddr) -> Option<P> + Send + Sync + 'static,
        link: impl Fn(&P, &P) -> Option<Link> + Send + Sync + 'static,
    ) -> io::Result<Arc<Self>> {
        let state = State {
            in_flight: BinaryHeap::new(),
            bytes: 0,
            next: 0,
            links: BTreeMap::new(),
            loss: None,
            parted: BTreeSet::new(),
            ended: false,
        };
        let shared = Arc::new(Shared {
            began: now(),
            location: Box::new(location),
            link: Box::new(link),
            state: Mutex::new(state),
            has_cuts: AtomicBool::new(false),
            changed: Condvar::new(),
        });
        let delivering = shared.clone();
        tasks::thread("wan", move || delivering.deliver())?;
        Ok(Arc::new(Self { shared }))
    }

    /// The path and network to an address; none if packets to it are sent directly.
    pub fn route(&self, from: &P, to: SocketAddr) -> Option<((P, P), Link)> {
        let path = (from.clone(), (self.shared.location)(to)?);
        // A path without a network can be cut, too.
        let is_cut =
            || self.shared.has_cuts.load(Relaxed) && self.shared.state().parted.contains(&path);
        let link = (self.shared.link)(from, &path.1).or_else(|| is_cut().then(Link::default))?;
        Some((path, link))
    }

    /// Sends datagrams that `content` returns for the share of lost packets, unless the link is cut
    /// or its queue is full. With headers they are `bytes` long.
    pub fn send(
        &self,
        path: (P, P),
        link: Link,
        bytes: usize,
        content: impl FnOnce(f64) -> Option<Datagrams>,
    ) {
        let mut state = self.shared.state();
        if state.parted.contains(&path) || state.bytes + bytes > IN_FLIGHT_BYTES_MAX {
            return;
        }
        let Some((number, departure)) = state.departure(&path, link, bytes) else { return };
        let Some(datagrams) = content(state.loss.unwrap_or(link.loss)) else { return };
        state.bytes += datagrams.bytes();
        let arrival = self.shared.arrival(number, link, departure);
        self.shared.send(state, arrival, path, Content::Datagrams(datagrams));
    }

    pub fn send_bytes(&self, from: &P, to: &P, count: usize) -> oneshot::Receiver<()> {
        let (arrived, receiver) = oneshot::channel();
        let path = (from.clone(), to.clone());
        let mut state = self.shared.state();
        let arrival = (self.shared.link)(from, to).map_or_else(now, |link| {
            // A full queue slows TCP down, and loses no bytes.
            let (number, departure) =
                state.departure(&path, link, count).unwrap_or_else(|| (0, now()));
            self.shared.arrival(number, link, departure)
        });
        self.shared.send(state, arrival, path, Content::Bytes(arrived));
        receiver
    }

    pub fn set_loss(&self, loss: Option<f64>) {
        self.shared.state().loss = loss;
    }

    pub fn part(&self, these: &[P], those: &[P]) {
        self.cut(these, those);
        self.cut(those, these);
    }

    pub fn cut(&self, from: &[P], to: &[P]) {
        let paths = from.iter().flat_map(|a| to.iter().map(move |b| (a.clone(), b.clone())));
        self.shared.state().parted.extend(paths);
        self.shared.has_cuts.store(true, Relaxed);
    }

    pub fn heal(&self) {
        self.shared.state().parted.clear();
        self.shared.has_cuts.store(false, Relaxed);
    }
}

impl<P> Drop for Emulation<P> {
    fn drop(&mut self) {
        self.shared.state().ended = true;
        self.shared.changed.notify_one();
    }
}

impl<P> Shared<P> {
    fn state(&self) -> MutexGuard<'_, State<P>> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn arrival(&self, link_number: u64, link: Link, departure: Instant) -> Instant {
        let delay = link.one_way.as_secs_f64() + self.jitter(link_number, departure, link.jitter);
        departure + Duration::from_secs_f64(delay.max(0.0))
    }

    /// What jitter adds to the delay of a link at a time, relative to its median.
    fn jitter(&self, link_number: u64, at: Instant, most: Duration) -> f64 {
        let turns = (at - self.began).as_secs_f64() / JITTER_CHANGES_IN.as_secs_f64();
        let value = |turn: f64| unit(mix(turn as u64 ^ link_number.rotate_right(16)));
        let (before, after) = (value(turns.floor()), value(turns.floor() + 1.0));
        most.as_secs_f64() * (before + (after - before) * turns.fract() - 0.5)
    }

    fn send(
        &self,
        mut state: MutexGuard<'_, State<P>>,
        arrival: Instant,
        path: (P, P),
        content: Content,
    ) {
        let is_next = state.in_flight.peek().is_none_or(|first| arrival < first.arrival);
        let number = state.next;
        state.next += 1;
        state.in_flight.push(Packet { arrival, number, path, content });
        drop(state);
        if is_next {
            self.changed.notify_one();
        }
    }
}

impl<P: Location> Shared<P> {
    fn deliver(&self) {
        let mut state = self.state();
        while !state.ended {
            let now = now();
            let Some(arrival) = state.in_flight.peek().map(|packet| packet.arrival) else {
                state = self.changed.wait(state).unwrap_or_else(PoisonError::into_inner);
                continue;
            };
            if arrival > now {
                let waited = self.changed.wait_timeout(state, arrival - now);
                state = waited.unwrap_or_else(PoisonError::into_inner).0;
                continue;
            }
            let packet = state.in_flight.pop().expect("it was just there");
            let parted = state.parted.contains(&packet.path);
            if let Content::Datagrams(datagrams) = &packet.content {
                state.bytes -= datagrams.bytes();
            }
            drop(state);
            match packet.content {
                _ if parted => {}
                Content::Datagrams(datagrams) => datagrams.deliver(),
                // The receiver is gone if its connection is.
                Content::Bytes(arrived) => _ = arrived.send(()),
            }
            state = self.state();
        }
    }
}

impl<P: Location> State<P> {
    /// The number of a link, and when a packet that is sent now leaves its queue; none if the
    /// packet is dropped.
    fn departure(&mut self, path: &(P, P), link: Link, bytes: usize) -> Option<(u64, Instant)> {
        let (now, number) = (now(), self.links.len() as u64);
        let state = self.links.entry(path.clone()).or_insert(LinkState { number, busy_until: now });
        let begins = now.max(state.busy_until);
        if begins - now > QUEUED_MAX {
            return None;
        }
        let takes =
            link.bytes_per_second.map_or(0.0, |bytes_per_second| bytes as f64 / bytes_per_second);
        state.busy_until = begins + Duration::from_secs_f64(takes);
        Some((state.number, state.busy_until))
    }
}

impl<P> PartialEq for Packet<P> {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other) == Ordering::Equal
    }
}

impl<P> Eq for Packet<P> {}

impl<P> PartialOrd for Packet<P> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// The first to arrive is the greatest.
impl<P> Ord for Packet<P> {
    fn cmp(&self, other: &Self) -> Ordering {
        (other.arrival, other.number).cmp(&(self.arrival, self.number))
    }
}

/// A hash whose results are random for consecutive numbers: splitmix64 (Steele, Lea, Flood 2014).
pub fn mix(number: u64) -> u64 {
    let z = number.wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
}

/// From 0 to 1.
pub fn unit(random: u64) -> f64 {
    (random >> 11) as f64 / (1_u64 << 53) as f64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_link_with_limited_bandwidth_queues_and_then_drops_packets() -> io::Result<()> {
        let link = Link { bytes_per_second: Some(10_000.0), ..Link::default() };
        let wan = Emulation::start(|_| None, move |_: &u8, _: &u8| Some(link))?;
        let mut state = wan.shared.state();
        let began = now();
        let (_, first) = state.departure(&(1, 2), link, 900).expect("the link is free");
        assert!(first - began >= Duration::from_millis(90));
        let (_, second) =
            state.departure(&(1, 2), link, 900).expect("the queueing delay is below the maximum");
        assert_eq!(second - first, Duration::from_millis(90));
        assert_eq!(state.departure(&(1, 2), link, 1), None, "the queue is full");
        assert!(state.departure(&(2, 1), link, 1).is_some(), "the other direction is free");
        assert!(state.departure(&(1, 3), link, 1).is_some(), "other links are free");
        Ok(())
    }
}
