//! Packet duplication: as long as a distant peer loses packets, small amounts of data are sent
//! twice.
//!
//! The sender of a lost packet notices it after a round trip at the earliest, so that its data
//! needs two. If a copy follows after a few milliseconds, then both must be lost for that to
//! happen. The receiver discards copies by their packet number.
//!
//! Copies only help a link that has room for them. So nothing is copied while packets wait in a
//! queue. And while an address gets bulk data, only small packets are copied, unless the link loses
//! many packets although it has no queue.

use crate::env::Env;
use beam_env::transmit::{DelayedTransmit, Transmitter};
use quinn::AsyncUdpSocket;
use quinn::udp::Transmit;
use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use tokio::time::Instant;

/// How often connections are asked whether they lose packets.
pub(super) const LOOK_EVERY: Duration = Duration::from_millis(500);
/// With shorter round trips, it is soon enough to send lost data again.
const DISTANT: Duration = Duration::from_millis(5);
/// For how long packets are sent twice after a loss. Meanwhile, few losses are noticed.
const LOSSY_FOR: Duration = Duration::from_secs(300);
/// Routers lose packets in bursts, so a copy follows a little later.
const COPY_AFTER: Duration = Duration::from_millis(3);
/// The rate of copies to an address, and how many may be sent at once.
const BYTES_PER_SECOND: f64 = (1 << 20) as f64;
const BURST_BYTES: f64 = (256 << 10) as f64;
/// A connection carries bulk data if it sends so many bytes between two looks, in packets that are
/// full on average.
const BULK_BYTES: u64 = 24 << 10;
const FULL_PACKET_BYTES: u64 = 1000;
/// For how long bulk data and queues are remembered.
const REMEMBERED: Duration = Duration::from_secs(5);
/// Congestion control keeps the losses of a full link below this fraction, except in a few looks.
const FAULTY_ONE_IN: u64 = 12;
const FAULTY_LOOKS: u32 = 3;
/// A round trip that has grown by this much shows a queue.
const QUEUED: Duration = Duration::from_millis(20);
/// The size of the IP and UDP headers.
const HEADER_BYTES: usize = 28;

/// A socket that sends some packets twice.
pub(super) struct DuplicatingSocket {
    env: Env,
    udp: Arc<dyn AsyncUdpSocket>,
    lossy: Mutex<BTreeMap<SocketAddr, Lossy>>,
}

/// What a connection has sent between two looks.
pub(super) struct Traffic {
    pub bytes: u64,
    pub packets: u64,
    pub lost_packets: u64,
    /// How much its round trip exceeds the shortest one.
    pub delay: Duration,
}

/// An address to which packets were lost.
struct Lossy {
    until: Instant,
    bulk_until: Instant,
    queued_until: Instant,
    /// Until then, its losses are taken for faults of the link, and not for congestion.
    faulty_until: Instant,
    faulty_looks: u32,
    /// What may be copied now, as of `at`.
    bytes: f64,
    at: Instant,
}

impl Lossy {
    fn new(now: Instant) -> Lossy {
        Lossy {
            until: now,
            bulk_until: now,
            queued_until: now,
            faulty_until: now,
            faulty_looks: 0,
            bytes: BURST_BYTES,
            at: now,
        }
    }

    fn has_sent(&mut self, now: Instant, traffic: Traffic) {
        let Traffic { bytes, packets, lost_packets, delay } = traffic;
        if delay >= QUEUED {
            self.queued_until = now + REMEMBERED;
        }
        if bytes < BULK_BYTES.max(packets * FULL_PACKET_BYTES) {
            return;
        }
        self.bulk_until = now + REMEMBERED;

        let looks_faulty = delay < QUEUED && lost_packets * FAULTY_ONE_IN >= packets;
        self.faulty_looks = if looks_faulty { self.faulty_looks + 1 } else { 0 };
        if self.faulty_looks >= FAULTY_LOOKS {
            self.faulty_until = self.bulk_until;
        }
    }

    /// Whether a packet of this size is copied.
    fn copies(&mut self, now: Instant, bytes: usize) -> bool {
        let is_bulk = (self.faulty_until..self.bulk_until).contains(&now)
            && bytes as u64 >= FULL_PACKET_BYTES;
        (self.queued_until..self.until).contains(&now)
            && !is_bulk
            && self.take(now, bytes + HEADER_BYTES)
    }

    fn take(&mut self, now: Instant, bytes: usize) -> bool {
        let earned = now.duration_since(self.at).as_secs_f64() * BYTES_PER_SECOND;
        (self.bytes, self.at) = ((self.bytes + earned).min(BURST_BYTES), now);
        let enough = self.bytes >= bytes as f64;
        if enough {
            self.bytes -= bytes as f64;
        }
        enough
    }
}

impl DuplicatingSocket {
    pub fn new(env: Env, udp: Arc<dyn AsyncUdpSocket>) -> Self {
        Self { env, udp, lossy: Mutex::default() }
    }

    fn lossy(&self) -> MutexGuard<'_, BTreeMap<SocketAddr, Lossy>> {
        self.lossy.lock().expect("no panic while it is locked")
    }

    /// A connection to this address has lost packets.
    pub fn has_lost(&self, address: SocketAddr, round_trip: Duration) {
        if round_trip < DISTANT {
            return;
        }
        let now = self.env.now();
        let mut lossy = self.lossy();
        lossy.retain(|_, other| other.until > now);
        lossy.entry(address).or_insert(Lossy::new(now)).until = now + LOSSY_FOR;
    }

    /// A connection to this address has had this traffic since the last look.
    pub fn has_sent(&self, address: SocketAddr, traffic: Traffic) {
        if let Some(to) = self.lossy().get_mut(&address) {
            to.has_sent(self.env.now(), traffic);
        }
    }

    fn is_copied(&self, transmit: &Transmit) -> bool {
        let mut lossy = self.lossy();
        lossy
            .get_mut(&transmit.destination)
            .is_some_and(|to| to.copies(self.env.now(), transmit.contents.len()))
    }
}

async fn send_later(copy: DelayedTransmit, env: Env, udp: Arc<dyn AsyncUdpSocket>) {
    env.sleep(COPY_AFTER).await;
    if let Err(e) = udp.try_send(&copy.get()) {
        tracing::trace!("no copy was sent to {}: {e}", copy.to);
    }
}

impl std::fmt::Debug for DuplicatingSocket {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "DuplicatingSocket({:?})", self.udp)
    }
}

impl Transmitter for DuplicatingSocket {
    fn socket(&self) -> &Arc<dyn AsyncUdpSocket> {
        &self.udp
    }

    fn transmit(&self, transmit: &Transmit) -> io::Result<()> {
        self.udp.try_send(transmit)?;
        if self.is_copied(transmit) {
            let copy =
                send_later(DelayedTransmit::of(transmit), self.env.clone(), self.udp.clone());
            self.env.tasks().serve("quic.copy", copy).detach();
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether a small and a full packet are copied after some looks, in each of which 100 full
    /// packets were sent.
    fn are_copied(looks: u32, lost_packets: u64, delay_ms: u64) -> [bool; 2] {
        #[allow(clippy::disallowed_methods, reason = "the test needs any instant")]
        let now = Instant::now();
        let mut to = Lossy { until: now + LOSSY_FOR, ..Lossy::new(now) };
        for _ in 0..looks {
            let delay = Duration::from_millis(delay_ms);
            to.has_sent(now, Traffic { bytes: 120_000, packets: 100, lost_packets, delay });
        }
        [100, 1200].map(|bytes| to.copies(now, bytes))
    }

    #[test]
    fn bulk_data_is_copied_only_on_a_link_that_keeps_losing_it_without_a_queue() {
        assert_eq!(are_copied(0, 0, 0), [true, true], "there is no bulk data");
        assert_eq!(are_copied(3, 20, 0), [true, true]);
        assert_eq!(
            are_copied(2, 20, 0),
            [true, false],
            "a full link may lose as many for a moment"
        );
        assert_eq!(are_copied(3, 2, 0), [true, false]);
    }

    #[test]
    fn nothing_is_copied_into_a_queue() {
        assert_eq!(are_copied(1, 20, 50), [false, false]);
    }
}
