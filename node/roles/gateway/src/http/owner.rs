//! Finds the user of this machine who has opened a connection. Linux answers that in constant time:
//! see sock_diag(7).

use rustix::net::{AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType};
use rustix::net::{netlink, recv, send, socket_with};
use std::io;
use std::net::{IpAddr, SocketAddr};

const SOCK_DIAG_BY_FAMILY: u16 = 20;
const NLM_F_REQUEST: u16 = 1;
const IPPROTO_TCP: u8 = 6;
const TCP_LISTEN: u8 = 10;

/// An `nlmsghdr` and an `inet_diag_req_v2`.
const REQUEST_BYTES: u32 = 72;
/// Offsets in a reply, which is an `nlmsghdr` and then an `inet_diag_msg` or a negative `errno`.
const TYPE: usize = 4;
const ERROR: usize = 16;
const STATE: usize = 17;
const UID: usize = 80;
const INODE: usize = 84;

/// Whether the client's end of a connection belongs to the user of this process.
pub fn is_own(client: SocketAddr, server: SocketAddr) -> io::Result<bool> {
    Ok(user_of(client, server)? == Some(rustix::process::geteuid().as_raw()))
}

/// Returns none if the client has closed its socket.
fn user_of(client: SocketAddr, server: SocketAddr) -> io::Result<Option<u32>> {
    let (family, protocol) = (AddressFamily::NETLINK, Some(netlink::SOCK_DIAG));
    let kernel = socket_with(family, SocketType::DGRAM, SocketFlags::CLOEXEC, protocol)?;
    send(&kernel, &request(client, server), SendFlags::empty())?;
    let mut reply = [0; INODE + 4];
    recv(&kernel, &mut reply[..], RecvFlags::DONTWAIT)?;

    let word = |at: usize| std::array::from_fn(|i| reply[at + i]);
    if reply[TYPE..TYPE + 2] != SOCK_DIAG_BY_FAMILY.to_ne_bytes() {
        return Err(io::Error::from_raw_os_error(-i32::from_ne_bytes(word(ERROR))));
    }
    // A closed socket seems to be root's. Once it is gone, a listener on its port is found instead.
    let is_open = u32::from_ne_bytes(word(INODE)) != 0 && reply[STATE] != TCP_LISTEN;
    Ok(is_open.then(|| u32::from_ne_bytes(word(UID))))
}

fn request(client: SocketAddr, server: SocketAddr) -> Vec<u8> {
    let address = |end: SocketAddr| match end.ip().to_canonical() {
        IpAddr::V4(ip) => [&ip.octets()[..], &[0; 12]].concat(),
        IpAddr::V6(ip) => ip.octets().into(),
    };
    let family = match client.ip().to_canonical() {
        IpAddr::V4(_) => AddressFamily::INET,
        IpAddr::V6(_) => AddressFamily::INET6,
    };
    let (sequence_and_port, any_state, any_interface, no_cookie) =
        ([0; 8], [0xff; 4], [0; 4], [0xff; 8]);
    [
        &REQUEST_BYTES.to_ne_bytes()[..],
        &SOCK_DIAG_BY_FAMILY.to_ne_bytes(),
        &NLM_F_REQUEST.to_ne_bytes(),
        &sequence_and_port,
        &[family.as_raw() as u8, IPPROTO_TCP, 0, 0],
        &any_state,
        &client.port().to_be_bytes(),
        &server.port().to_be_bytes(),
        &address(client),
        &address(server),
        &any_interface,
        &no_cookie,
    ]
    .concat()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::{Shutdown, TcpListener, TcpStream};

    #[test]
    fn a_connection_has_its_user_until_the_client_closes_it() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let server = listener.local_addr().unwrap();
        let socket = TcpStream::connect(server).unwrap();
        let (_accepted, client) = listener.accept().unwrap();
        assert!(is_own(client, server).unwrap());

        socket.shutdown(Shutdown::Write).unwrap();
        assert!(is_own(client, server).unwrap());

        drop(socket);
        assert_eq!(user_of(client, server).unwrap(), None);
        let unconnected = SocketAddr::new(server.ip(), 1);
        assert_eq!(user_of(server, unconnected).unwrap(), None, "a listener is no client");
    }
}
