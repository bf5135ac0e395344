use super::*;
use crate::space::{Range, Space};

const WHOLE: &str = include_str!("../../../topology.toml");

fn name(text: &str) -> Name {
    Name::new(text).unwrap()
}

fn faults(text: &str) -> Vec<String> {
    let error = Topology::parse(text, "t.toml").expect_err("must be rejected");
    error.to_string().lines().map(String::from).collect()
}

/// A minimal topology with one node; `more` is inserted before the node.
fn small(more: &str) -> String {
    format!(
        r#"cluster = "beam"
zone = "beam.test"
{more}
[[datacenter]]
name = "va"

[[node]]
name = "one"
datacenter = "va"
roles = ["log", "view", "api"]
address = "127.0.0.1:7101"
"#
    )
}

#[test]
fn the_example_topology_is_valid_and_has_no_warnings() {
    let topology = Topology::parse(WHOLE, "topology.toml").unwrap();
    assert_eq!(topology.warnings(), Vec::<String>::new());
    assert_eq!(topology.nodes.len(), 18);
    assert_eq!(topology.datacenters, ["va", "or", "ie"].map(name));
    assert_eq!(topology.log.preferred, Some(name("va")));
    assert_eq!(topology.round_trip(&name("ie"), &name("or")), Some(Duration::from_millis(130)));
    assert_eq!(topology.verdicts, Verdicts { slots_log2: 20, window: 1_000_000 });
    let view = topology.node(&name("view-or-2b")).unwrap();
    let second = Range::partition(1, 2);
    assert_eq!(view.serves, Space::ALL.map(|space| Served { space, range: second }));
    assert_eq!(
        topology.identity(view).to_string(),
        "spiffe://beam/dc/or/node/view-or-2b/role/view"
    );
    assert_eq!(topology.nodes_with(Role::Log).count(), 3);
    assert!(topology.node(&name("log-va")).unwrap().serves.is_empty());
}

#[tokio::test]
async fn without_a_zone_no_dns_server_is_asked() {
    use crate::env::{Dns as _, DnsError};
    let without_zone = |more| small(more).replace("zone = \"beam.test\"\n", "");
    assert_eq!(
        faults(&without_zone("[dns]\nservers = [\"127.0.0.1:53\"]")),
        ["t.toml:1:1: missing key `zone`"]
    );
    let topology = Topology::parse(&without_zone(""), "t.toml").unwrap();
    assert!(!topology.has_zone());
    // This server never answers, so a query that reaches it times out.
    let server = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
    let resolver = crate::env::dns::Resolver::new(&[server.local_addr().unwrap()]).unwrap();
    let service = service_name(Role::Api, &name("va"), &topology.zone);
    assert_eq!(resolver.srv(&service).await, Err(DnsError::NoSuchName(service.clone())));
}

#[test]
fn missing_settings_have_defaults() {
    let topology = Topology::parse(&small(""), "t.toml").unwrap();
    assert_eq!(topology.dns, Dns::default());
    assert_eq!(topology.log, Log::default());
    assert_eq!(topology.verdicts, Verdicts { slots_log2: 23, window: 1_000_000 });
    let node = &topology.nodes[0];
    assert_eq!(node.roles, Role::ALL);
    assert_eq!(node.serves, Space::ALL.map(|space| Served { space, range: Range::ALL }));
    assert_eq!(Some(node.bind()), node.address.socket());
}

#[test]
fn every_setting_is_read() {
    let more = r#"
[dns]
servers = ["[::1]:53", "192.0.2.1:53"]
[log]
preferred = "va"
heartbeat_ms = 50
election_min_ms = 150
election_max_ms = 300
segment_mib = 64
reserve_mib = 1024
keep = "1h 30m"
keep_entries = 5000
local_reads = true
hold_gib = 100
[view]
history = 1000
history_gib = 3
checkpoint = 500
copy_mib_per_second = 50
scan_hours = 0
calls = 99
cache_mib = 64
[query]
memory_mib = 256
hedge = false
running = 8
waiting = 100
writes = 500
"#;
    let topology = Topology::parse(&small(more), "t.toml").unwrap();
    assert_eq!(
        topology.dns.servers,
        ["[::1]:53", "192.0.2.1:53"].map(|text| text.parse().unwrap())
    );
    let ms = Duration::from_millis;
    assert_eq!(
        topology.log,
        Log {
            preferred: Some(name("va")),
            heartbeat: Some(ms(50)),
            election: Some((ms(150), ms(300))),
            segment_mib: Some(64),
            reserve_mib: Some(1024),
            keep: Some(Duration::from_secs(5400)),
            keep_entries: Some(5000),
            local_reads: true,
            clock_error: None,
            spare_after: None,
            hold_bytes: Some(100 << 30),
        }
    );
    let view = View {
        spare_after: None,
        compare_every: None,
        history: Some(1000),
        history_time: None,
        history_bytes: Some(3 << 30),
        checkpoint: Some(500),
        copy_mib_per_second: Some(50),
        cache_mib: Some(64),
        scan_hours: Some(0),
        calls: Some(99),
    };
    assert_eq!(topology.view, view);
    let query = Query {
        memory_mib: Some(256),
        hedge: Some(false),
        running: Some(8),
        waiting: Some(100),
        writes: Some(500),
    };
    assert_eq!(topology.query, query);
}

#[test]
fn unknown_keys_are_reported_with_position_and_suggestion() {
    let text = WHOLE.replacen("partition = \"1/2\"", "partion = \"1/2\"", 1);
    let line = 1 + text.lines().position(|line| line.starts_with("partion")).unwrap();
    assert_eq!(
        faults(&text),
        [format!("t.toml:{line}:1: unknown key `partion`; did you mean `partition`?")]
    );

    assert_eq!(faults(&small("[dsn]")), ["t.toml:3:2: unknown key `dsn`; did you mean `dns`?"]);
    assert_eq!(
        faults(&small("[query]\n  colour = 1")),
        ["t.toml:4:3: unknown key `colour`; expected one of `memory_mib`, `hedge`, `running`, \
          `waiting`, `writes`"]
    );
}

#[test]
fn a_view_may_hold_several_partitions() {
    let serves = |partition: &str| {
        let text = WHOLE.replacen("partition = \"1/2\"", &format!("partition = {partition}"), 1);
        let topology = Topology::parse(&text, "topology.toml").unwrap();
        topology.nodes_with(Role::View).next().unwrap().serves.clone()
    };
    let ranges = [Range::partition(0, 5), Range::partition(3, 5)];
    let expected: Vec<Served> = Space::ALL
        .into_iter()
        .flat_map(|space| ranges.map(|range| Served { space, range }))
        .collect();
    assert_eq!(serves("[\"4/5\", \"1/5\"]"), expected);
    assert_eq!(serves("\"1/5\""), serves("[\"1/5\"]"));
}

/// Each case makes one change to a valid topology, and has the expected fault.
#[test]
fn each_fault_is_reported_with_its_position() {
    let node = "\n[[node]]\nname = \"two\"\ndatacenter = \"va\"\nroles = [\"view\"]\naddress = \
                \"127.0.0.1:7102\"\n";
    let with_node = |from: &str, to: &str| {
        assert!(node.contains(from), "{from}");
        small("") + &node.replace(from, to)
    };
    let cases = [
        (small("").replace("cluster = \"beam\"\n", ""), "t.toml:1:1: missing key `cluster`"),
        (
            small("").replace("\"beam\"", "\"Beam\""),
            "t.toml:1:11: `cluster`: invalid name \"Beam\": use 1 to 63 characters of a-z, 0-9 \
             and '-', with no '-' at either end",
        ),
        (
            small("").replace("\"beam\"", "7"),
            "t.toml:1:11: `cluster` has type integer, but must be a string",
        ),
        (
            small("").replace("\"beam.test\"", "\"beam..test\""),
            "t.toml:2:8: `zone`: invalid DNS zone \"beam..test\": its labels have 1 to 63 \
             characters of a-z, 0-9 and '-'",
        ),
        (
            small("[log]\npreferred = \"or\""),
            "t.toml:4:13: unknown datacenter \"or\"; expected one of `va`",
        ),
        (
            small("[verdicts]\nslots_log2 = 5"),
            "t.toml:4:14: `slots_log2` is 5, but must be from 10 to 30",
        ),
        (
            small("[verdicts]\nwindow = -1"),
            "t.toml:4:10: `window` is -1, but must be from 1 to 1099511627776",
        ),
        (
            small("[log]\nheartbeat_ms = 100\nelection_min_ms = 100\nelection_max_ms = 200"),
            "t.toml:5:19: `election_min_ms` must be greater than `heartbeat_ms`, or followers \
             start elections while the leader is healthy",
        ),
        (
            small("[log]\nelection_min_ms = 100"),
            "t.toml:4:19: `election_min_ms` and `election_max_ms` must be set together",
        ),
        (
            small("[log]\nelection_min_ms = 100\nelection_max_ms = 100"),
            "t.toml:5:19: `election_max_ms` must be greater than `election_min_ms`",
        ),
        (
            small("[dns]\nservers = [\"ns\"]"),
            "t.toml:4:12: `servers`: invalid socket address syntax",
        ),
        (
            small("link = 5"),
            "t.toml:3:8: `link` has type integer, but must be an array of tables: [[link]]",
        ),
        (
            small("[[link]]\nbetween = [\"va\"]\nround_trip_ms = 5"),
            "t.toml:4:11: `between` must have two datacenters",
        ),
        (small("[[link]]\nround_trip_ms = 5"), "t.toml:3:1: missing key `between`"),
        (with_node("\"two\"", "\"one\""), "t.toml:14:8: duplicate node one"),
        (
            with_node("7102", "7101"),
            "t.toml:14:8: nodes one and two have the same address 127.0.0.1:7101",
        ),
        (
            with_node("\"va\"", "\"vs\""),
            "t.toml:15:14: unknown datacenter \"vs\"; did you mean `va`?",
        ),
        (
            with_node("\"view\"", "\"veiw\""),
            "t.toml:16:10: `roles`: unknown role \"veiw\"; did you mean `view`?",
        ),
        (
            with_node("[\"view\"]", "[]"),
            "t.toml:16:9: a node needs at least one role: log, view or api",
        ),
        (with_node("roles = [\"view\"]\n", ""), "t.toml:13:1: missing key `roles`"),
        (
            with_node("127.0.0.1:7102", "localhost"),
            "t.toml:17:11: `address`: invalid address \"localhost\": write \
             \"db1.example.org:7101\", \"192.0.2.7:7101\" or \"[2001:db8::7]:7101\"",
        ),
        (
            with_node("127.0.0.1:7102", "127.0.0.1:0"),
            "t.toml:17:11: `address`: invalid address \"127.0.0.1:0\": port 0 is not reachable",
        ),
        (
            with_node("127.0.0.1:7102", "0.0.0.0:1"),
            "t.toml:17:11: `address`: \"0.0.0.0:1\" is not reachable: set `address` to the \
             address that other nodes use, and `bind` to this one",
        ),
        (
            small("") + node + "partition = \"3/2\"",
            "t.toml:18:13: `partition`: invalid partition \"3/2\": 2 partitions are 1/2 to 2/2",
        ),
        (
            small("") + node + "partition = \"0/2\"",
            "t.toml:18:13: `partition`: invalid partition \"0/2\": 2 partitions are 1/2 to 2/2",
        ),
        (
            small("") + node + "partition = \"half\"",
            "t.toml:18:13: `partition`: invalid partition \"half\": write \"1/2\" for the first \
             of two",
        ),
        (
            small("") + node + "partition = \"1/9999\"",
            "t.toml:18:13: `partition`: invalid partition \"1/9999\": choose 1 to 4096 partitions",
        ),
        (
            small("") + node + "partition = [\"1/2\", 2]",
            "t.toml:18:21: `partition` has type integer, but must be a string",
        ),
        (
            small("") + node + "partition = []",
            "t.toml:18:13: a view needs at least one partition; omit `partition` for all data",
        ),
        (
            small("") + node + "partition = [\"2/2\", \"4/4\"]",
            "t.toml:18:13: `partition`: the partitions of a view must not overlap, but \
             c000000000000000..=ffffffffffffffff is in two of them",
        ),
        (
            small("") + node + "spaces = [\"subjet\"]",
            "t.toml:18:11: `spaces`: unknown space \"subjet\"; did you mean `subject`?",
        ),
        (
            small("") + node + "spaces = []",
            "t.toml:18:10: a view needs at least one space; omit `spaces` for all three",
        ),
        (
            with_node("\"view\"", "\"log\"") + "partition = \"1/2\"",
            "t.toml:18:13: `partition` is only valid for views: add \"view\" to the roles of this \
             node, or remove it",
        ),
        (small("") + "[[datacenter]]\nname = \"va\"", "t.toml:13:8: duplicate datacenter va"),
    ];
    for (text, expected) in cases {
        assert_eq!(faults(&text), [expected], "{text}");
    }
}

#[test]
fn the_preferred_datacenter_needs_a_log_node() {
    let text =
        small("[log]\npreferred = \"va\"").replace("[\"log\", \"view\", \"api\"]", "[\"api\"]");
    assert_eq!(faults(&text), ["t.toml:4:13: `preferred`: datacenter va has no log node"]);
}

#[test]
fn all_faults_are_reported_at_once() {
    let text = small("[dns]\nserver = []\n[log]\nheartbeat_ms = 0");
    assert_eq!(
        faults(&text),
        [
            "t.toml:4:1: unknown key `server`; did you mean `servers`?",
            "t.toml:6:16: `heartbeat_ms` is 0, but must be from 1 to 60000"
        ]
    );
}

#[test]
fn toml_syntax_errors_and_missing_files_are_reported() {
    let told = faults("cluster = \"beam\nzone = 1");
    assert!(told[0].starts_with("t.toml:1:"), "{told:?}");
    assert!(faults("cluster = \"a\"\ncluster = \"b\"")[0].starts_with("t.toml:2:1: duplicate key"));
    let error = Topology::load(Path::new("/nowhere/topology.toml")).unwrap_err();
    assert!(
        error
            .to_string()
            .starts_with("cannot read the topology /nowhere/topology.toml: No such file"),
        "{error}"
    );
}

#[test]
fn a_topology_that_does_not_tolerate_failures_has_warnings() {
    let mut topology = Topology::parse(&small(""), "t.toml").unwrap();
    assert_eq!(
        topology.warnings(),
        ["one is a single node without redundancy: if its disk is lost, so is the data"]
    );
    topology.nodes.push(Node {
        name: name("two"),
        roles: vec![Role::Api],
        serves: vec![],
        ..topology.nodes[0].clone()
    });
    assert_eq!(
        topology.warnings(),
        [
            "there is only 1 log node: if its disk fails, the log is lost",
            "log node one shares its process with queries: one that ends the process also ends a \
             voter. Leave it roles = [\"log\"], and give the roles view and api to another node \
             (docs/deploy/deploy.md, \"Split a node\")",
            "datacenter va has only 1 replica of the data, on one: with 2 or more, queries \
             continue if one fails"
        ]
    );

    let warnings = |change: &dyn Fn(&mut Topology)| {
        let mut topology = Topology::parse(WHOLE, "topology.toml").unwrap();
        change(&mut topology);
        topology.warnings()
    };
    let node = |topology: &mut Topology, text: &str| {
        let at = topology.nodes.iter().position(|node| node.name == name(text)).unwrap();
        topology.nodes.remove(at)
    };
    assert_eq!(
        warnings(&|t| {
            let mut moved = node(t, "log-ie");
            moved.datacenter = name("va");
            t.nodes.push(moved);
        }),
        ["if datacenter va fails, writes stop: 1 of 3 log nodes remain, and the quorum is 2"]
    );
    let both = warnings(&|t| {
        t.nodes[0].address = "[2001:db8::1]:7101".parse().unwrap();
        t.nodes[0].bind = Some("[::]:7101".parse().unwrap());
        t.nodes[1].address = "[2001:db8::1]:7102".parse().unwrap();
    });
    assert_eq!(both.len(), 17, "all but the first node");
    assert_eq!(
        both[..2],
        [
            "view-va-1a listens on IPv6 only ([2001:db8::1]:7102) and cannot reach view-va-1b and \
             15 more, on IPv4: set bind = \"[::]:7102\" for view-va-1a",
            "view-va-1b listens on IPv4 only (127.0.0.1:7103) and cannot reach log-va and 1 more, \
             on IPv6: set bind = \"[::]:7103\" for view-va-1b"
        ]
    );
    assert_eq!(
        warnings(&|t| drop(node(t, "log-ie"))),
        ["there are 2 log nodes: if one fails, writes stop; with 3 or more, they continue"]
    );
    assert_eq!(
        warnings(&|t| drop(node(t, "api-or"))),
        ["datacenter or has no api node: its clients use those of other datacenters"]
    );
    let told = warnings(&|t| drop((node(t, "view-or-2a"), node(t, "view-or-2b"))));
    assert_eq!(told, ["datacenter or has no replica of partition 2/2"]);
    let told = warnings(&|t| t.nodes[1].serves.retain(|served| served.space != Space::Term));
    let only = "datacenter va has only 1 replica of partition 1/2 of space term, on view-va-1b";
    assert_eq!(told, [format!("{only}: with 2 or more, queries continue if one fails")]);
    let told = warnings(&|t| {
        t.nodes.iter_mut().filter(|n| n.datacenter == name("ie")).for_each(|n| n.serves.clear())
    });
    assert_eq!(told[0], "datacenter ie has no view: its queries depend on other datacenters");
    assert_eq!(warnings(&|t| t.datacenters.push(name("new"))), ["datacenter new has no nodes"]);
}

#[test]
fn every_node_has_its_dns_records() {
    let topology = Topology::parse(WHOLE, "topology.toml").unwrap();
    let services = topology.srv_records();
    assert_eq!(services.len(), 18);
    assert_eq!(
        services[0],
        SrvRecord {
            service: "_beam-log._udp.va.beam.test".into(),
            priority: 0,
            weight: 10,
            port: 7101,
            target: "log-va.va.beam.test".into(),
        }
    );
    let hosts = topology.address_records();
    assert_eq!(hosts.len(), 18);
    assert_eq!(hosts[0].host, services[0].target);
    for service in services {
        assert_eq!(
            hosts.iter().filter(|host| host.host == service.target).count(),
            1,
            "{service:?}"
        );
    }
}

#[test]
fn host_names_are_parsed() {
    let node = |host: &str| node_of_host(host, "beam.test");
    assert_eq!(node("log-va.va.beam.test"), Some((name("log-va"), name("va"))));
    assert_eq!(node("LOG-VA.va.Beam.Test."), Some((name("log-va"), name("va"))));
    for other in [
        "",
        ".",
        "beam.test",
        "va.beam.test",
        "a.b.c.beam.test",
        "log-va.va.xbeam.test",
        "log-va.va.other.test",
    ] {
        assert_eq!(node(other), None, "{other}");
    }
}

/// Datacenter `va` with all roles, and another one with these keys and a node that has those.
fn with_second(datacenter: &str, node: &str) -> String {
    let node = format!(
        "[[node]]\nname = \"two\"\ndatacenter = \"fr\"\naddress = \"127.0.0.1:7102\"\n{node}"
    );
    format!("{}[[datacenter]]\nname = \"fr\"\n{datacenter}\n{node}", small(""))
}

#[test]
fn witnesses_read_regions_and_spares_are_declared() {
    let parse =
        |datacenter, node| Topology::parse(&with_second(datacenter, node), "t.toml").unwrap();
    let about_fr = |topology: Topology| {
        topology.warnings().into_iter().filter(|w| w.contains(" fr ")).collect::<Vec<_>>()
    };
    let log = r#"roles = ["log"]"#;
    assert_eq!(about_fr(parse("witness = true", log)), [""; 0]);
    assert!(about_fr(parse("witness = false", log))[0].contains("set witness = true"));

    let region = parse("read_region = true", r#"roles = ["log", "view", "api"]"#);
    assert_eq!(region.voters().map(|node| node.name.as_str()).collect::<Vec<_>>(), ["one"]);
    assert_eq!(about_fr(region), [""; 0], "one replica is enough");

    let spare = parse("", "roles = [\"view\"]\nspare = true");
    assert_eq!([spare.is_spare(&name("one")), spare.is_spare(&name("two"))], [false, true]);
}

#[test]
fn contradictory_declarations_are_refused() {
    let (log, view) = (r#"roles = ["log"]"#, r#"roles = ["view"]"#);
    let preferred = |datacenter| with_second(datacenter, log) + "\n[log]\npreferred = \"fr\"";
    let table = [
        (
            with_second("witness = true", view),
            "t.toml:14:11: a witness has only log nodes, but two is a view or api node",
        ),
        (with_second("witness = true\nread_region = true", log), "set only one of the two keys"),
        (preferred("witness = true"), "datacenter fr is a witness, which does not lead"),
        (preferred("read_region = true"), "datacenter fr is a read region, which does not lead"),
        (
            small("").replace("name = \"va\"", "name = \"va\"\nread_region = true"),
            "a read region has no vote",
        ),
        (
            with_second("", &format!("{log}\nspare = true")),
            "has no other log node that two could replace",
        ),
        (
            with_second("", "roles = [\"api\"]\nspare = true"),
            "`spare` is only valid for views and log nodes",
        ),
        (
            with_second("", &format!("{view}\nspare = true\npartition = \"1/2\"")),
            "remove `partition` or `spare`",
        ),
    ];
    for (text, says) in table {
        let found = faults(&text);
        assert!(found.len() == 1 && found[0].contains(says), "{says}: {found:?}");
    }
}

#[test]
fn a_spare_log_node_counts_as_no_voter() {
    let spare = "[[node]]\nname = \"spare\"\ndatacenter = \"va\"\nroles = [\"log\"]\naddress = \
                 \"127.0.0.1:9\"\nspare = true\n";
    let text = format!("{}\n{spare}", include_str!("../../../topology.toml"));
    let topology = super::read::parse(&text, "topology.toml").unwrap();
    assert_eq!(topology.log_spares, [Name::new("spare").unwrap()].into());
    let as_voter = Topology { log_spares: [].into(), ..topology.clone() };
    assert_eq!((as_voter.warnings().len(), topology.warnings().len()), (1, 0));
}

#[test]
fn local_reads_have_an_old_name_and_an_error_of_clocks() {
    let parse = |keys: &str| {
        read::parse(&small(&format!("[log]\n{keys}")), "t.toml").map_err(|error| error.to_string())
    };
    let topology = parse("read_lease = true\nclock_error = \"500us\"").unwrap();
    assert_eq!(
        (topology.log.local_reads, topology.log.clock_error),
        (true, Some(Duration::from_micros(500)))
    );

    for (keys, advice) in [
        ("local_reads = true\nread_lease = false", "`read_lease` is the old name of `local_reads`"),
        ("clock_error = \"0ms\"", "no duration from 1us to 1s"),
        ("clock_error = \"5\"", "such as 500us or 2ms"),
    ] {
        assert!(parse(keys).unwrap_err().contains(advice), "{keys}");
    }
}
