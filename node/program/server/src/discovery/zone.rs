//! The zone of a topology as a file (RFC 1035, section 5).

use super::SOA_SECONDS;
use beam_wire::topology::{AddressRecord, Node, SrvRecord, TTL, Topology, host_name};
use std::collections::BTreeSet;
use std::fmt::Write;
use std::net::IpAddr;

/// A whole zone, which DNS servers load as it is. `serial` must grow with each change. The name
/// server is `ns` with the addresses in `[dns] servers`; without any it is `localhost`, which does
/// for servers that are asked directly.
pub fn text(topology: &Topology, serial: u32) -> String {
    let servers: BTreeSet<IpAddr> = topology.dns.servers.iter().map(|server| server.ip()).collect();
    let server = if servers.is_empty() { "localhost." } else { "ns" };
    let [refresh, retry, expire, minimum] = SOA_SECONDS;
    let mut first = vec![
        (
            "@".to_owned(),
            "SOA",
            format!("{server} hostmaster {serial} {refresh} {retry} {expire} {minimum}"),
        ),
        ("@".to_owned(), "NS", server.to_owned()),
    ];
    first.extend(
        servers.into_iter().map(|address| ("ns".to_owned(), kind(address), address.to_string())),
    );
    lines(topology, first)
}

/// The records of the nodes alone, for a zone file that includes them.
pub fn records(topology: &Topology) -> String {
    lines(topology, vec![])
}

/// Name, type and data of a record.
type Line = (String, &'static str, String);

fn lines(topology: &Topology, mut lines: Vec<Line>) -> String {
    let zone = &topology.zone;
    let short = |name: &str| {
        name.strip_suffix(zone).and_then(|name| name.strip_suffix('.')).unwrap_or(name).to_owned()
    };
    let service = |SrvRecord { service, priority, weight, port, target }: SrvRecord| {
        (short(&service), "SRV", format!("{priority} {weight} {port} {}", short(&target)))
    };
    let host = |AddressRecord { host, address }: AddressRecord| {
        (short(&host), kind(address), address.to_string())
    };
    lines.extend(topology.srv_records().into_iter().map(service));
    lines.extend(topology.address_records().into_iter().map(host));
    let aliases = topology.nodes.iter().filter_map(|node| alias(node, zone));
    lines.extend(aliases.map(|(host, target)| (short(&host), "CNAME", format!("{target}."))));

    let width = lines.iter().map(|(name, _, _)| name.len()).max().unwrap_or(0);
    let mut text = format!("$ORIGIN {zone}.\n$TTL {}\n", TTL.as_secs());
    for (name, kind, data) in lines {
        writeln!(text, "{name:width$}  IN {kind:5} {data}").expect("a String takes everything");
    }
    text
}

/// The name of a node in the zone, and the host name that it stands for. None if it has an IP
/// address, or if both are the same.
fn alias(node: &Node, zone: &str) -> Option<(String, String)> {
    let target = node.address().host_name()?.trim_end_matches('.').to_owned();
    let host = host_name(&node.name, &node.datacenter, zone);
    (host != target).then_some((host, target))
}

fn kind(address: IpAddr) -> &'static str {
    if address.is_ipv4() { "A" } else { "AAAA" }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TOPOLOGY: &str = r#"
cluster = "beam"
zone = "beam.test"
[[datacenter]]
name = "va"
[[node]]
name = "one"
datacenter = "va"
roles = ["log", "api"]
address = "192.0.2.1:7101"
[[node]]
name = "two"
datacenter = "va"
roles = ["view"]
address = "[2001:db8::2]:7102"
"#;

    #[test]
    fn a_host_name_is_an_alias() {
        let named = TOPOLOGY
            .replace("192.0.2.1", "db1.example.org")
            .replace("[2001:db8::2]", "two.va.beam.test");
        let records = records(&Topology::parse(&named, "t.toml").unwrap());
        assert!(
            records.ends_with("7102 two.va\none.va              IN CNAME db1.example.org.\n"),
            "{records}"
        );
    }

    #[test]
    fn a_zone_file_has_every_record() {
        let mut topology = Topology::parse(TOPOLOGY, "t.toml").unwrap();
        let nodes = "\
_beam-log._udp.va   IN SRV   0 10 7101 one.va
_beam-api._udp.va   IN SRV   0 10 7101 one.va
_beam-view._udp.va  IN SRV   0 10 7102 two.va
one.va              IN A     192.0.2.1
two.va              IN AAAA  2001:db8::2
";
        assert_eq!(records(&topology), format!("$ORIGIN beam.test.\n$TTL 30\n{nodes}"));
        let zone = "\
$ORIGIN beam.test.
$TTL 30
@                   IN SOA   localhost. hostmaster 7 60 30 1209600 5
@                   IN NS    localhost.
";
        assert_eq!(text(&topology, 7), format!("{zone}{nodes}"));

        topology.dns.servers = ["192.0.2.53:53", "[2001:db8::53]:53", "192.0.2.53:54"]
            .map(|at| at.parse().unwrap())
            .into();
        let zone = "\
$ORIGIN beam.test.
$TTL 30
@                   IN SOA   ns hostmaster 7 60 30 1209600 5
@                   IN NS    ns
ns                  IN A     192.0.2.53
ns                  IN AAAA  2001:db8::53
";
        assert_eq!(text(&topology, 7), format!("{zone}{nodes}"));
    }
}
