//! Anonymous callers, who are told apart by their addresses.
//!
//! Together they are one token, so they leave room for all other tokens. One address gets only a
//! small part of that token's share, and its further requests wait here, where they hold up no
//! other address.

use super::caller::Limits;
use super::in_use::InUse;
use crate::http::problem::Problem;
use crate::quota::Quotas;
use beam_wire::env::Env;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The requests of one address that run at once. An api node runs 12 for a token, and has memory
/// for three of its largest.
pub const RUNNING_MAX: u32 = 2;
/// The requests of one address that run or wait.
const REQUESTS_MAX: usize = 64;

/// The addresses that have requests now.
#[derive(Default)]
pub struct Visitors(InUse<IpAddr, Visitor>);

struct Visitor {
    slots: Arc<Semaphore>,
    turns: Arc<Semaphore>,
    quotas: Quotas,
}

/// A request runs for its address while this exists.
pub struct Visit {
    visitor: Arc<Visitor>,
    _slot: OwnedSemaphorePermit,
    _turn: OwnedSemaphorePermit,
}

impl Visit {
    /// The share of scarce work that its address gets.
    pub fn quotas(&self) -> &Quotas {
        &self.visitor.quotas
    }
}

impl Visitors {
    /// Waits until it is the turn of a request from this address.
    pub async fn enter(
        &self,
        env: &Env,
        address: IpAddr,
        limits: &Limits,
    ) -> Result<Visit, Problem> {
        let running_max = RUNNING_MAX.min(limits.queries / 2).max(1);
        let visitor = self.0.get(network_of(address), || Visitor {
            slots: Arc::new(Semaphore::new(REQUESTS_MAX)),
            turns: Arc::new(Semaphore::new(running_max as usize)),
            quotas: Quotas::new(|_| 1),
        });
        let too_many = || {
            Problem::too_many(format!(
                "without a token, one address runs at most {running_max} at once. Retry when one \
                 has ended"
            ))
        };

        let slot = visitor.slots.clone().try_acquire_owned().map_err(|_| too_many())?;
        let turn = env
            .timeout(limits.timeout, visitor.turns.clone().acquire_owned())
            .await
            .map_err(|_| too_many())?;
        Ok(Visit { visitor, _slot: slot, _turn: turn.expect("it is never closed") })
    }
}

/// With IPv6, one machine can use any address of its /64.
fn network_of(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() & (u128::MAX << 64)).into(),
        address => address,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_machine_is_one_visitor() {
        let network = |address: &str| network_of(address.parse().unwrap());
        assert_eq!(network("2001:db8:0:1::7"), network("2001:db8:0:1:ffff::8"));
        assert_ne!(network("2001:db8:0:1::7"), network("2001:db8:0:2::7"));
        assert_eq!(network("::ffff:192.0.2.1"), network("192.0.2.1"));
        assert_ne!(network("::ffff:192.0.2.1"), network("::ffff:192.0.2.2"));
    }
}
