//! The address of a node: an IP address or a host name, with a port.
//!
//! [`Peers`](crate::quic::Peers) resolves a host name whenever it connects. So a node whose IP
//! address changes stays the same node for topologies and directories.

use std::fmt;
use std::net::SocketAddr;
use std::str::FromStr;

/// The limits of a host name and of its labels, in bytes (RFC 1035, section 2.3.4).
const NAME_BYTES_MAX: usize = 253;
const LABEL_BYTES_MAX: usize = 63;

/// The address at which clients and other nodes reach a node, as `topology.toml` writes it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Address {
    /// An IP address and a port.
    Ip(SocketAddr),
    /// A host whose IP addresses are looked up for each connection.
    Host {
        /// The name, in lower case. With a trailing dot, search domains are not tried.
        name: String,
        /// The UDP port.
        port: u16,
    },
}

/// A text is not the address of a node. The message says what to write.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct InvalidAddress(String);

impl Address {
    /// The host name; none for an IP address.
    pub fn host_name(&self) -> Option<&str> {
        match self {
            Address::Ip(_) => None,
            Address::Host { name, .. } => Some(name),
        }
    }

    /// The IP address with the port; none for a host name.
    pub fn socket(&self) -> Option<SocketAddr> {
        match self {
            Address::Ip(address) => Some(*address),
            Address::Host { .. } => None,
        }
    }

    /// The UDP port.
    pub fn port(&self) -> u16 {
        match self {
            Address::Ip(address) => address.port(),
            Address::Host { port, .. } => *port,
        }
    }

    /// The same host with another port.
    pub fn with_port(&self, port: u16) -> Address {
        match self {
            Address::Ip(address) => Address::Ip(SocketAddr::new(address.ip(), port)),
            Address::Host { name, .. } => Address::Host { name: name.clone(), port },
        }
    }

    /// Whether both have the same IP address, or the same host name.
    pub fn is_on_host_of(&self, other: &Address) -> bool {
        self.with_port(other.port()) == *other
    }

    /// Whether only this machine reaches it: an address of loopback, or a name of `localhost` (RFC
    /// 6761, section 6.3).
    pub fn is_loopback(&self) -> bool {
        match self {
            Address::Ip(address) => address.ip().is_loopback(),
            Address::Host { name, .. } => {
                name.trim_end_matches('.').rsplit('.').next() == Some("localhost")
            }
        }
    }
}

impl FromStr for Address {
    type Err = InvalidAddress;

    fn from_str(text: &str) -> Result<Address, InvalidAddress> {
        let invalid = |why: &str| InvalidAddress(format!("invalid address {text:?}: {why}"));
        let address =
            text.parse().map(Address::Ip).or_else(|_| host_and_port(text).map_err(invalid))?;
        match address {
            Address::Ip(ip) if ip.port() == 0 => Err(invalid("port 0 is not reachable")),
            Address::Host { port: 0, .. } => Err(invalid("port 0 is not reachable")),
            Address::Ip(ip) if ip.ip().is_unspecified() => Err(InvalidAddress(format!(
                "{text:?} is not reachable: set `address` to the address that other nodes use, \
                 and `bind` to this one"
            ))),
            address => Ok(address),
        }
    }
}

fn host_and_port(text: &str) -> Result<Address, &'static str> {
    const FORMS: &str =
        "write \"db1.example.org:7101\", \"192.0.2.7:7101\" or \"[2001:db8::7]:7101\"";
    let (name, port) = text.split_once(':').ok_or(FORMS)?;
    if port.is_empty() || !port.bytes().all(|byte| byte.is_ascii_digit()) {
        return Err(FORMS);
    }
    let port = port.parse().map_err(|_| "the highest port is 65535")?;

    let relative = name.strip_suffix('.').unwrap_or(name);
    if relative.len() > NAME_BYTES_MAX
        || relative.split('.').any(|label| label.len() > LABEL_BYTES_MAX)
    {
        return Err("a host name has at most 253 characters, and 63 between two dots");
    }
    if !relative.split('.').all(is_label) {
        return Err("a host name has the letters a to z, digits, `-` and `_`, in parts that \
                    single dots separate");
    }
    let ends_with_number =
        relative.rsplit('.').next().is_some_and(|last| last.bytes().all(|b| b.is_ascii_digit()));
    if ends_with_number {
        return Err("an IPv4 address has four numbers from 0 to 255, and a host name does not \
                    end with a number");
    }
    Ok(Address::Host { name: name.to_ascii_lowercase(), port })
}

/// RFC 1123 has no underscores, but the names of containers do.
fn is_label(label: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-' || byte == b'_';
    !label.is_empty() && !label.starts_with('-') && label.bytes().all(is_allowed)
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Address::Ip(address) => address.fmt(f),
            Address::Host { name, port } => write!(f, "{name}:{port}"),
        }
    }
}

impl From<SocketAddr> for Address {
    fn from(address: SocketAddr) -> Address {
        Address::Ip(address)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_written_as_it_was_read_but_in_lower_case() {
        for text in [
            "DB1.Example.org:1",
            "log_1.va.svc.cluster.local.:7100",
            "1a.example:65535",
            "192.0.2.7:1",
            "[100::7]:1",
        ] {
            assert_eq!(text.parse::<Address>().unwrap().to_string(), text.to_lowercase());
        }
    }

    #[test]
    fn a_host_has_many_ports() {
        let address = |text: &str| text.parse::<Address>().unwrap();
        assert_eq!(address("db1:1").with_port(2), address("db1:2"));
        assert_eq!(address("[::1]:1").with_port(2), address("[::1]:2"));
        assert!(address("DB1:1").is_on_host_of(&address("db1:2")));
        assert!(!address("db1:1").is_on_host_of(&address("db2:1")));
        assert!(!address("localhost:1").is_on_host_of(&address("127.0.0.1:1")));
    }

    #[test]
    fn a_mistake_is_not_taken_for_a_host_name() {
        let long = format!("{}:1", "a".repeat(64));
        let cases = [
            ("db1", "write \"db1.example.org:7101\""),
            ("db1:", "write \"db1.example.org:7101\""),
            ("udp://db1:1", "write \"db1.example.org:7101\""),
            ("2001:db8::7:7101", "\"[2001:db8::7]:7101\""),
            ("db1:65536", "the highest port"),
            ("db1:0", "port 0"),
            ("192.0.2.300:1", "four numbers"),
            ("192.0.2:1", "four numbers"),
            (":1", "a host name has the letters"),
            ("a..b:1", "a host name has the letters"),
            ("a b:1", "a host name has the letters"),
            ("bücher.example:1", "a host name has the letters"),
            (&long, "63 between two dots"),
        ];
        for (text, expected) in cases {
            let error = text.parse::<Address>().unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
    }
}
