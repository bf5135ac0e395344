//! The slots for incoming handshakes, shared fairly among the addresses that they come from.
//!
//! Whoever completes none holds its slots until they time out. So an address gets no more of them
//! than are still free: one that takes all it can leaves half, two leave a third, and so on. The
//! source address of a first packet may be forged; few are trusted before they are validated with a
//! QUIC Retry, which costs a round trip, and us no memory.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::{Arc, Mutex, MutexGuard};

/// The number of concurrent incoming handshakes. Each takes about a millisecond of one core; more
/// would only delay all of them.
const SLOTS: usize = 64;

/// How many of them may be taken from addresses that were not validated.
const UNVALIDATED_MAX: usize = 16;

/// The same for one address.
const UNVALIDATED_EACH: usize = 4;

/// The slots of one endpoint.
#[derive(Default)]
pub(super) struct HandshakeSlots {
    taken: Mutex<Taken>,
}

#[derive(Default)]
struct Taken {
    all: usize,
    unvalidated: usize,
    /// By address.
    each: BTreeMap<IpAddr, usize>,
}

/// What to do with a first packet.
pub(super) enum Admission {
    /// Begin the handshake. Its slot is free again when this is dropped.
    Accept(HandshakeSlot),
    /// Ask for another packet, with proof of the address.
    Validate,
    /// Tell the peer to try again later.
    Refuse,
}

/// A taken slot.
pub(super) struct HandshakeSlot {
    slots: Arc<HandshakeSlots>,
    address: IpAddr,
    is_validated: bool,
}

impl HandshakeSlots {
    pub fn admit(self: &Arc<Self>, from: IpAddr, is_validated: bool) -> Admission {
        let address = network_of(from);
        let mut taken = self.taken();
        let own = taken.each.get(&address).copied().unwrap_or(0);
        let is_fair = own < SLOTS - taken.all;
        let is_trusted =
            is_validated || (taken.unvalidated < UNVALIDATED_MAX && own < UNVALIDATED_EACH);
        match (is_trusted, is_fair) {
            (true, true) => {}
            (false, _) => return Admission::Validate,
            (true, false) if is_validated => return Admission::Refuse,
            (true, false) => return Admission::Validate,
        }
        taken.all += 1;
        taken.unvalidated += usize::from(!is_validated);
        *taken.each.entry(address).or_default() += 1;
        Admission::Accept(HandshakeSlot { slots: self.clone(), address, is_validated })
    }

    fn taken(&self) -> MutexGuard<'_, Taken> {
        self.taken.lock().expect("counting does not panic")
    }
}

impl Drop for HandshakeSlot {
    fn drop(&mut self) {
        let mut taken = self.slots.taken();
        taken.all -= 1;
        taken.unvalidated -= usize::from(!self.is_validated);
        if let Some(own) = taken.each.get_mut(&self.address) {
            *own -= 1;
            if *own == 0 {
                taken.each.remove(&self.address);
            }
        }
    }
}

/// The addresses that one host can use: a single IPv4 address, or a /64 of IPv6.
fn network_of(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(v6) => Ipv6Addr::from_bits(v6.to_bits() & !u128::from(u64::MAX)).into(),
        v4 => v4,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn take(slots: &Arc<HandshakeSlots>, from: &str, is_validated: bool) -> Option<HandshakeSlot> {
        match slots.admit(from.parse().unwrap(), is_validated) {
            Admission::Accept(slot) => Some(slot),
            Admission::Validate => None,
            Admission::Refuse => {
                assert!(is_validated);
                None
            }
        }
    }

    /// As many slots as an address can get.
    fn take_all(slots: &Arc<HandshakeSlots>, from: &str, is_validated: bool) -> Vec<HandshakeSlot> {
        std::iter::from_fn(|| take(slots, from, is_validated)).collect()
    }

    #[test]
    fn greedy_addresses_leave_slots_for_others() {
        let slots = Arc::new(HandshakeSlots::default());
        let first = take_all(&slots, "192.0.2.1", true);
        assert_eq!(first.len(), SLOTS / 2);
        let second = take_all(&slots, "2001:db8::1", true);
        assert_eq!(second.len(), SLOTS / 4);
        // Another address of the same network has no share of its own.
        assert!(take(&slots, "2001:db8::2", true).is_none());
        let honest: Vec<HandshakeSlot> =
            (3..13).filter_map(|i| take(&slots, &format!("192.0.2.{i}"), true)).collect();
        assert_eq!(honest.len(), 10);
        drop((first, second, honest));
        assert_eq!(take_all(&slots, "192.0.2.1", true).len(), SLOTS / 2);
    }

    #[test]
    fn forged_addresses_take_few_slots() {
        let slots = Arc::new(HandshakeSlots::default());
        assert_eq!(take_all(&slots, "192.0.2.1", false).len(), UNVALIDATED_EACH);
        let forged: Vec<HandshakeSlot> =
            (0..255).filter_map(|i| take(&slots, &format!("198.51.100.{i}"), false)).collect();
        assert_eq!(forged.len(), UNVALIDATED_MAX);
        assert!(take(&slots, "203.0.113.1", false).is_none());
        assert!(take(&slots, "203.0.113.1", true).is_some());
    }
}
