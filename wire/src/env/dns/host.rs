//! Resolves the host name of a node: in `/etc/hosts` first, then by DNS with the search domains of
//! `/etc/resolv.conf`.
//!
//! Both files are read for each query, and no answer is cached. The resolver of the C library is
//! not used: it blocks a thread that cannot be cancelled, and it cannot ask the servers of the
//! topology.

use super::{HostError, Resolver, builder};
use hickory_resolver::proto::rr::Name;
use hickory_resolver::system_conf::read_system_conf;
use std::net::IpAddr;

const HOSTS_FILE: &str = "/etc/hosts";

impl Resolver {
    pub(super) async fn resolve_host(&self, name: &str) -> Result<Vec<IpAddr>, HostError> {
        // A system need not have this file.
        let hosts = std::fs::read(HOSTS_FILE).unwrap_or_default();
        let listed = listed(&String::from_utf8_lossy(&hosts), name);
        if !listed.is_empty() {
            return Ok(listed);
        }

        // The servers of the topology work without a configuration of the system.
        let search = match read_system_conf() {
            Ok((config, options)) => {
                Search { domains: config.search().to_vec(), ndots: options.ndots }
            }
            Err(_) => Search { domains: Vec::new(), ndots: 1 },
        };
        self.ask_dns(name, search).await
    }

    async fn ask_dns(&self, name: &str, search: Search) -> Result<Vec<IpAddr>, HostError> {
        let failed = |error: &dyn std::fmt::Display| HostError::Failed(error.to_string());
        let servers = self.servers.read().map_err(|error| failed(&error))?;
        let mut builder = builder(&servers, search.domains);
        builder.options_mut().ndots = search.ndots;
        let resolver = builder.build().map_err(|error| failed(&error))?;

        let name = Name::from_ascii(name).map_err(|error| failed(&error))?;
        let (addresses, _) =
            self.addresses(&resolver, name).await.map_err(|error| failed(&error))?;
        if addresses.is_empty() { Err(HostError::NotFound) } else { Ok(addresses) }
    }
}

/// How short names are completed, as resolv.conf(5) describes it.
struct Search {
    domains: Vec<Name>,
    /// A name with fewer dots is tried in the domains first.
    ndots: usize,
}

/// The addresses that the text of a hosts file has for a name. The parser of the DNS library is not
/// used, because it logs a warning for each line that it cannot read, such as one that macOS always
/// has.
fn listed(hosts: &str, name: &str) -> Vec<IpAddr> {
    let is_name =
        |word: &str| word.trim_end_matches('.').eq_ignore_ascii_case(name.trim_end_matches('.'));
    let address = |line: &str| {
        let mut words = line.split('#').next()?.split_whitespace();
        let address = words.next()?;
        words.any(is_name).then(|| address.parse().ok())?
    };
    hosts.lines().filter_map(address).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use hickory_resolver::proto::op::{Message, ResponseCode};
    use hickory_resolver::proto::rr::{RData, Record, RecordType};
    use tokio::net::UdpSocket;

    #[test]
    fn a_hosts_file_has_aliases_and_comments() {
        let hosts = "# 192.0.2.9 db1\n192.0.2.1\tDB1.example.org db1 # db2\r\nfe80::1%lo0 \
                     db1\n2001:db8::1 db1\n192.0.2.3 db11";
        let found = |name| listed(hosts, name).iter().map(IpAddr::to_string).collect::<Vec<_>>();
        assert_eq!(found("db1"), ["192.0.2.1", "2001:db8::1"]);
        assert_eq!(found("db1.example.org."), ["192.0.2.1"]);
        assert_eq!(found("db2"), [""; 0]);
    }

    /// A DNS server that knows one name, and may drop the questions for a family.
    async fn serve(socket: &UdpSocket, host: &str, address: IpAddr, dropped: Option<RecordType>) {
        let family = RData::from(address).record_type();
        let mut packet = [0; 1500];
        loop {
            let (length, from) = socket.recv_from(&mut packet).await.unwrap();
            let mut message = Message::from_vec(&packet[..length]).unwrap().into_response();
            let query = message.queries[0].clone();
            if Some(query.query_type()) == dropped {
                continue;
            }
            if query.name().to_ascii() != host {
                message.metadata.response_code = ResponseCode::NXDomain;
            } else if query.query_type() == family {
                message.add_answer(Record::from_rdata(
                    query.name().clone(),
                    3600,
                    RData::from(address),
                ));
            }
            socket.send_to(&message.to_vec().unwrap(), from).await.unwrap();
        }
    }

    #[tokio::test]
    async fn a_short_name_is_found_in_a_search_domain_and_nothing_is_cached() {
        let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        let resolver = Resolver::new(&[socket.local_addr().unwrap()]).unwrap();
        let ask = async |name: &str, host: &str, address: IpAddr| {
            let domains = ["other.test.", "svc.beam.test."]
                .map(|domain| Name::from_ascii(domain).unwrap())
                .into();
            let never =
                serve(&socket, host, address, None).map(|()| unreachable!("the server goes on"));
            tokio::select! { biased;
                found = resolver.ask_dns(name, Search { domains, ndots: 5 }) => found,
                found = never => found,
            }
        };
        let (host, first, second) =
            ("log_0.va.svc.beam.test.", [192, 0, 2, 1].into(), [192, 0, 2, 2].into());
        assert_eq!(ask("log_0.va", "another.", first).await, Err(HostError::NotFound));
        assert_eq!(ask("log_0.va", host, first).await, Ok(vec![first]));
        assert_eq!(ask("log_0.va", host, second).await, Ok(vec![second]));
        assert_eq!(ask("log_0.va.", host, second).await, Err(HostError::NotFound));
    }

    #[tokio::test]
    async fn a_name_resolves_although_the_questions_for_one_family_are_dropped() {
        for (address, dropped) in [("192.0.2.1", RecordType::AAAA), ("2001:db8::1", RecordType::A)]
        {
            let (socket, address) =
                (UdpSocket::bind("127.0.0.1:0").await.unwrap(), address.parse().unwrap());
            let resolver = Resolver::new(&[socket.local_addr().unwrap()]).unwrap();
            let domains = ["other.test.", "beam.test."]
                .map(|domain| Name::from_ascii(domain).unwrap())
                .into();
            let asking = resolver.ask_dns("log", Search { domains, ndots: 5 });
            // A connection waits for so long.
            #[allow(clippy::disallowed_methods, reason = "the server is real")]
            let asking = tokio::time::timeout(std::time::Duration::from_secs(5), asking);
            tokio::select! { biased;
                found = asking => assert_eq!(found, Ok(Ok(vec![address]))),
                () = serve(&socket, "log.beam.test.", address, Some(dropped)) => {
                    unreachable!("the server goes on")
                }
            }
        }
    }
}
