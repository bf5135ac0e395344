//! Congestion control: Cubic, for networks that also lose packets without congestion.
//!
//! Cubic halves its rate at every loss. With a round trip of 80 ms and 0.1 % loss, that left 6
//! Mbit/s, and delayed a small replication stream by half a minute. But long-distance networks
//! always lose a few packets. So losses count as congestion only if they are many, or if packets
//! also wait in a queue: the round trip is then longer than before. BBR distinguishes them in the
//! same way.
//!
//! With reserved bandwidth there is no competing traffic to yield to, so the window can have a
//! minimum.

use quinn::congestion::{Controller, ControllerFactory, CubicConfig};
use quinn_proto::RttEstimator;
use std::any::Any;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Losses up to this fraction don't count as congestion: 1 in 50.
const TOLERATED: u64 = 50;
/// Losses are compared with what was acknowledged over the last bytes of this number.
const REMEMBERED_BYTES: u64 = 2 << 20;
/// A few losses are tolerated in a little traffic, where a fraction says nothing.
const FEW_BYTES: u64 = 8 << 10;
/// A longer round trip than the shortest one by a quarter, and by this much, means that packets
/// wait.
const QUEUED: Duration = Duration::from_millis(10);

/// Creates controllers with a window of at least `floor` bytes.
pub(super) struct CongestionConfig {
    pub floor: u64,
}

struct Congestion {
    cubic: Box<dyn Controller>,
    floor: u64,
    acked: u64,
    lost: u64,
    /// Packets wait in a queue of the network.
    queued: bool,
    total: Acknowledged,
}

/// All that the peer of a connection has acknowledged.
#[derive(Clone, Copy, Default)]
pub(super) struct Acknowledged {
    pub packets: u64,
    pub bytes: u64,
}

/// quinn reports acknowledgements only to the controller.
pub(super) fn acknowledged(connection: &quinn::Connection) -> Acknowledged {
    let controller = connection.congestion_state().into_any();
    controller.downcast_ref::<Congestion>().expect("every endpoint has this controller").total
}

impl ControllerFactory for CongestionConfig {
    fn build(self: Arc<Self>, now: Instant, mtu: u16) -> Box<dyn Controller> {
        let cubic = Arc::new(CubicConfig::default()).build(now, mtu);
        Box::new(Congestion {
            cubic,
            floor: self.floor,
            acked: 0,
            lost: 0,
            queued: false,
            total: Acknowledged::default(),
        })
    }
}

impl Congestion {
    fn forget(&mut self) {
        if self.acked + self.lost > REMEMBERED_BYTES {
            self.acked /= 2;
            self.lost /= 2;
        }
    }

    fn is_congested(&self) -> bool {
        self.queued || self.lost > FEW_BYTES + self.acked / TOLERATED
    }
}

impl Controller for Congestion {
    fn window(&self) -> u64 {
        self.cubic.window().max(self.floor)
    }

    fn initial_window(&self) -> u64 {
        self.cubic.initial_window().max(self.floor)
    }

    fn on_sent(&mut self, now: Instant, bytes: u64, last_packet: u64) {
        self.cubic.on_sent(now, bytes, last_packet)
    }

    fn on_ack(
        &mut self,
        now: Instant,
        sent: Instant,
        bytes: u64,
        app_limited: bool,
        rtt: &RttEstimator,
    ) {
        self.acked += bytes;
        self.total.packets += 1;
        self.total.bytes += bytes;
        self.forget();
        self.queued = is_queued(rtt.get(), rtt.min());
        self.cubic.on_ack(now, sent, bytes, app_limited, rtt)
    }

    fn on_end_acks(
        &mut self,
        now: Instant,
        in_flight: u64,
        app_limited: bool,
        largest: Option<u64>,
    ) {
        self.cubic.on_end_acks(now, in_flight, app_limited, largest)
    }

    /// Without lost bytes, a router has reported the congestion itself (ECN).
    fn on_congestion_event(
        &mut self,
        now: Instant,
        sent: Instant,
        persistent: bool,
        lost_bytes: u64,
    ) {
        self.lost += lost_bytes;
        self.forget();
        if persistent || lost_bytes == 0 || self.is_congested() {
            self.cubic.on_congestion_event(now, sent, persistent, lost_bytes)
        }
    }

    fn on_mtu_update(&mut self, mtu: u16) {
        self.cubic.on_mtu_update(mtu)
    }

    fn clone_box(&self) -> Box<dyn Controller> {
        Box::new(Congestion { cubic: self.cubic.clone_box(), ..*self })
    }

    fn into_any(self: Box<Self>) -> Box<dyn Any> {
        self
    }
}

/// Whether packets wait, judged by the round trip now and the shortest one.
fn is_queued(now: Duration, shortest: Duration) -> bool {
    now > shortest + (shortest / 4).max(QUEUED)
}

#[cfg(test)]
mod tests {
    use super::*;

    const PACKET: u64 = 1200;

    /// The window after every `lost_of`th of many packets was lost.
    fn window_after(floor: u64, lost_of: u64, persistent: bool) -> u64 {
        #[allow(clippy::disallowed_methods, reason = "the test needs any instant")]
        let start = Instant::now();
        let cubic = Arc::new(CubicConfig::default()).build(start, PACKET as u16);
        let mut controller = Congestion {
            cubic,
            floor,
            acked: 0,
            lost: 0,
            queued: false,
            total: Acknowledged::default(),
        };
        for packet in 1..20_000 {
            let sent = start + Duration::from_millis(packet);
            match packet % lost_of {
                0 => controller.on_congestion_event(
                    sent + Duration::from_millis(80),
                    sent,
                    persistent,
                    PACKET,
                ),
                _ => controller.acked += PACKET,
            }
            controller.forget();
        }
        controller.window()
    }

    #[test]
    fn only_many_losses_shrink_the_window() {
        let first = window_after(0, u64::MAX, false);
        assert_eq!(window_after(0, 200, false), first, "0.5 %");
        assert!(window_after(0, 10, false) < first, "10 %");
        assert!(window_after(0, 200, true) < first, "nothing arrives for a while");
    }

    #[test]
    fn losses_do_not_shrink_the_window_below_the_minimum() {
        assert_eq!(window_after(2 << 20, 10, false), 2 << 20);
    }

    #[test]
    fn a_longer_round_trip_means_that_packets_wait() {
        let ms = Duration::from_millis;
        assert!(!is_queued(ms(95), ms(80)) && is_queued(ms(101), ms(80)));
        assert!(!is_queued(ms(10), ms(1)) && is_queued(ms(12), ms(1)));
    }
}
