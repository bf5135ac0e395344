//! Ports of loopback for servers that are told their address before they start.
//!
//! An ephemeral port will not do: until the server has bound it, and whenever the server is down,
//! the system may give it to any client.

use beam_wire::env::Env;
use beam_wire::env::dns::Resolver;
use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener, UdpSocket};
use std::ops::Range;
use std::sync::{Arc, Mutex, PoisonError};

/// Below the ephemeral ports of Linux, macOS and Windows.
const PORTS: Range<u16> = 20_000..32_000;
/// Processes take ports in blocks. A block belongs to the one that has bound its first UDP port.
const BLOCK: u16 = 100;

/// Where ports are drawn that are written into a file.
const LASTING_PORTS: Range<u16> = 12_000..20_000;
/// How many of them are tried.
const DRAWS_MAX: u32 = 100;

static OF_THIS_PROCESS: Mutex<Blocks> = Mutex::new(Blocks::new());

/// An address that is free for UDP and TCP. No other call returns it, in any process, as long as
/// this process runs.
pub fn free_address() -> io::Result<SocketAddr> {
    OF_THIS_PROCESS.lock().unwrap_or_else(PoisonError::into_inner).next()
}

/// The first of `count` consecutive free UDP ports, for a file that is used again at later starts.
/// They are drawn at random, because the ports of a stopped database are free, too: the next free
/// ones would be the same in every folder.
pub fn lasting_ports(count: u16) -> io::Result<SocketAddr> {
    let Range { start, end } = LASTING_PORTS;
    let env = Env::real(Arc::new(Resolver::new(&[]).map_err(io::Error::other)?));
    let mut drawn =
        (0..DRAWS_MAX).map(|_| start + env.random_below((end - start - count).into()) as u16);
    let first = drawn
        .find(|first| (*first..first + count).all(|port| UdpSocket::bind(loopback(port)).is_ok()));
    first.map(loopback).ok_or_else(|| {
        io::Error::other(format!("no UDP port of 127.0.0.1 from {start} to {end} is free"))
    })
}

struct Blocks {
    locks: Vec<UdpSocket>,
    /// What is left of the last block.
    unused: Range<u16>,
}

impl Blocks {
    const fn new() -> Blocks {
        Blocks { locks: Vec::new(), unused: 0..0 }
    }

    fn next(&mut self) -> io::Result<SocketAddr> {
        let is_free = |address: &SocketAddr| {
            UdpSocket::bind(address).is_ok() && TcpListener::bind(address).is_ok()
        };
        loop {
            if let Some(address) = self.unused.by_ref().map(loopback).find(is_free) {
                return Ok(address);
            }
            let lock =
                PORTS.step_by(BLOCK.into()).find_map(|first| UdpSocket::bind(loopback(first)).ok());
            let lock = lock.ok_or_else(|| {
                io::Error::other(format!(
                    "no port of 127.0.0.1 from {} to {} is free",
                    PORTS.start,
                    PORTS.end - 1
                ))
            })?;
            let first = lock.local_addr()?.port();
            self.unused = first + 1..first + BLOCK;
            self.locks.push(lock);
        }
    }
}

fn loopback(port: u16) -> SocketAddr {
    (Ipv4Addr::LOCALHOST, port).into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn two_processes_never_get_the_same_port() {
        let mut processes = [Blocks::new(), Blocks::new()];
        let ports: BTreeSet<u16> =
            (0..500).map(|turn| processes[turn % 2].next().unwrap().port()).collect();
        assert_eq!(ports.len(), 500);
        assert!(ports.iter().all(|port| PORTS.contains(port)));
    }

    #[test]
    fn ports_in_use_are_left_out() {
        let mut blocks = Blocks::new();
        let first = blocks.next().unwrap().port();
        let _in_use =
            (UdpSocket::bind(loopback(first + 1)), TcpListener::bind(loopback(first + 2)));
        assert!(!(first..=first + 2).contains(&blocks.next().unwrap().port()));
    }
}
