use super::*;
use crate::env::{Dns, SrvTarget};
use futures::FutureExt;
use futures::future::BoxFuture;
use std::net::IpAddr;

type Answers = BTreeMap<String, Result<SrvAnswer, DnsError>>;

/// DNS with scripted answers. Names without one never resolve.
#[derive(Default)]
struct Script {
    answers: Mutex<Answers>,
    presets: Mutex<BTreeMap<String, SrvAnswer>>,
    asked: Mutex<Vec<String>>,
}

impl Dns for Script {
    fn srv<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<SrvAnswer, DnsError>> {
        self.asked.lock().unwrap().push(name.into());
        let answer = self.answers.lock().unwrap().get(name).cloned();
        async move {
            match answer {
                Some(answer) => answer,
                None => std::future::pending().await,
            }
        }
        .boxed()
    }

    fn preset(&self, name: &str) -> Option<SrvAnswer> {
        self.presets.lock().unwrap().get(name).cloned()
    }
}

impl Script {
    fn set(&self, name: &str, answer: Result<SrvAnswer, DnsError>) {
        self.answers.lock().unwrap().insert(name.into(), answer);
    }
    fn asked(&self) -> usize {
        self.asked.lock().unwrap().len()
    }
}

const LOG_VA: &str = "_beam-log._udp.va.beam.test";
const LOG_OR: &str = "_beam-log._udp.or.beam.test";

fn name(text: &str) -> Name {
    Name::new(text).unwrap()
}

fn target(host: &str, port: u16, ips: &[&str]) -> SrvTarget {
    let addresses = ips.iter().map(|ip| ip.parse::<IpAddr>().unwrap()).collect();
    SrvTarget { priority: 0, weight: 10, port, target: host.into(), addresses, alias: None }
}

fn answer(targets: Vec<SrvTarget>) -> Result<SrvAnswer, DnsError> {
    Ok(SrvAnswer { targets, ttl: Duration::from_secs(30) })
}

fn start(datacenters: &[&str]) -> (Env, Arc<Script>, impl Fn() -> Directory) {
    let script = Arc::new(Script::default());
    let env = Env::real(script.clone());
    let datacenters: Vec<Name> = datacenters.iter().map(|dc| name(dc)).collect();
    let of = env.clone();
    let begin = move || {
        Directory::start(
            &of,
            "beam.test",
            datacenters.clone(),
            &[Role::Log],
            DirectoryOptions::default(),
        )
    };
    (env, script, begin)
}

fn hosts(directory: &Directory, datacenter: &str) -> Vec<String> {
    let line = |node: NodeAddress| {
        let addresses: Vec<String> = node.addresses.iter().map(ToString::to_string).collect();
        format!("{} {}", node.node, addresses.join(" "))
    };
    directory.nodes(Role::Log, &name(datacenter)).into_iter().map(line).collect()
}

const LIMIT: Duration = Duration::from_secs(5);

#[tokio::test(start_paused = true)]
async fn nodes_are_found_by_role_datacenter_and_name() {
    let (env, script, begin) = start(&["va", "or"]);
    script.set(
        LOG_VA,
        answer(vec![
            target("b.va.beam.test.", 2, &["::1"]),
            target("A.va.Beam.test", 1, &["10.0.0.2", "10.0.0.1"]),
            target("a.va.beam.test", 3, &["10.0.0.1"]),
        ]),
    );
    script.set(LOG_OR, Err(DnsError::NoSuchName(LOG_OR.into())));
    let directory = begin();
    directory.ready(&env, LIMIT).await.unwrap();
    assert_eq!(hosts(&directory, "va"), ["a 10.0.0.1:1 10.0.0.1:3 10.0.0.2:1", "b [::1]:2"]);
    assert_eq!(hosts(&directory, "or"), Vec::<String>::new());
    assert_eq!(directory.nodes_everywhere(Role::Log).len(), 2);
    assert_eq!(directory.nodes(Role::Api, &name("va")), []);
    let found = directory.find(&name("b")).unwrap();
    assert_eq!(found.target().node, Some(name("b")));
    assert_eq!(found.target().datacenter, Some(name("va")));
    assert_eq!(directory.find(&name("c")), None);
}

#[tokio::test(start_paused = true)]
async fn hosts_outside_of_the_datacenter_are_ignored() {
    let (env, script, begin) = start(&["va"]);
    let hosts_of = ["a.or.beam.test", "a.va.other.test", "va.beam.test", "x.a.va.beam.test"];
    let mut targets: Vec<SrvTarget> =
        hosts_of.iter().map(|host| target(host, 1, &["10.0.0.1"])).collect();
    targets.push(target("none.va.beam.test", 1, &[]));
    script.set(LOG_VA, answer(targets));
    let directory = begin();
    let error = directory.ready(&env, LIMIT).await.unwrap_err();
    assert_eq!(
        error.to_string(),
        format!("discovery found no node: {LOG_VA}: the SRV records list no node with an address")
    );
}

#[tokio::test(start_paused = true)]
async fn known_nodes_are_kept_when_dns_fails_or_the_name_is_gone() {
    let (env, script, begin) = start(&["va"]);
    script.set(LOG_VA, answer(vec![target("a.va.beam.test", 1, &["10.0.0.1"])]));
    let directory = begin();
    directory.ready(&env, LIMIT).await.unwrap();
    let version = directory.version();
    for fault in [DnsError::Failed("timeout".into()), DnsError::NoSuchName(LOG_VA.into())] {
        let asked = script.asked();
        script.set(LOG_VA, Err(fault));
        env.sleep(Duration::from_secs(600)).await;
        assert!(script.asked() > asked + 5, "it keeps resolving");
        assert_eq!(hosts(&directory, "va"), ["a 10.0.0.1:1"]);
    }
    assert_eq!(directory.version(), version);

    // A host without an address keeps its previous one. A node that is no longer listed is removed.
    let later = [target("a.va.beam.test", 1, &[]), target("b.va.beam.test", 1, &["10.0.0.2"])];
    script.set(LOG_VA, answer(later.to_vec()));
    let version = directory.changed(version).await;
    assert_eq!(hosts(&directory, "va"), ["a 10.0.0.1:1", "b 10.0.0.2:1"]);
    script.set(LOG_VA, answer(later[1..].to_vec()));
    directory.changed(version).await;
    assert_eq!(hosts(&directory, "va"), ["b 10.0.0.2:1"]);
}

#[tokio::test(start_paused = true)]
async fn names_are_resolved_again_when_the_ttl_expires_within_bounds() {
    // The TTL in seconds, and the minimum and maximum number of queries within 1,000 seconds.
    for (ttl, least, most) in [(0, 150, 202), (30, 27, 43), (86_400, 3, 6)] {
        let (env, script, begin) = start(&["va"]);
        let ttl = Duration::from_secs(ttl);
        let targets = vec![target("a.va.beam.test", 1, &["10.0.0.1"])];
        script.set(LOG_VA, Ok(SrvAnswer { targets, ttl }));
        let directory = begin();
        env.sleep(Duration::from_secs(1000)).await;
        let asked = script.asked();
        assert!((least..=most).contains(&asked), "ttl {ttl:?}: {asked} queries");
        drop(directory);
        env.sleep(Duration::from_secs(1)).await;
        let asked = script.asked();
        env.sleep(Duration::from_secs(1000)).await;
        assert_eq!(script.asked(), asked, "a dropped directory stops resolving");
    }
}

#[tokio::test(start_paused = true)]
async fn failed_dials_cause_early_queries_but_no_flood() {
    let works = answer(vec![target("a.va.beam.test", 1, &["10.0.0.1"])]);
    // The answer, and the minimum and maximum number of queries while dials fail for 1,000 seconds.
    for (answer, least, most) in
        [(works, 190, 202), (Err(DnsError::Failed("timeout".into())), 15, 30)]
    {
        let (env, script, begin) = start(&["va"]);
        script.set(LOG_VA, answer);
        let directory = begin();
        for _ in 0..1000 {
            env.sleep(Duration::from_secs(1)).await;
            directory.failed_dials().update(|()| {});
        }
        let asked = script.asked();
        assert!((least..=most).contains(&asked), "{asked} queries");
    }
}

#[tokio::test(start_paused = true)]
async fn an_answer_that_leaves_no_node_of_a_role_is_not_kept_for_its_ttl() {
    let (env, script, begin) = start(&["va"]);
    script.set(LOG_VA, answer(Vec::new()));
    let directory = begin();
    env.sleep(Duration::from_secs(1)).await;
    script.set(LOG_VA, answer(vec![target("a.va.beam.test", 1, &["10.0.0.1"])]));
    env.sleep(DirectoryOptions::default().refresh_min).await;
    assert_eq!(hosts(&directory, "va"), ["a 10.0.0.1:1"]);
}

#[tokio::test(start_paused = true)]
async fn a_name_that_times_out_does_not_block_the_start() {
    let (env, script, begin) = start(&["va", "or"]);
    script.set(LOG_OR, answer(vec![target("a.or.beam.test", 1, &["10.0.0.1"])]));
    let directory = begin();
    let before = env.now();
    directory.ready(&env, LIMIT).await.unwrap();
    assert_eq!(env.now() - before, LIMIT, "it waits for all names until the limit");
}

#[tokio::test(start_paused = true)]
async fn the_error_has_the_result_of_each_query() {
    let (env, script, begin) = start(&["va", "or"]);
    script.set(LOG_OR, Err(DnsError::Failed("connection refused".into())));
    let error = begin().ready(&env, LIMIT).await.unwrap_err();
    assert_eq!(
        error.why,
        [
            "_beam-log._udp.or.beam.test: DNS query failed: connection refused",
            "_beam-log._udp.va.beam.test: DNS timed out"
        ]
    );
}

/// A topology has the nodes, and DNS is not set up, or does not answer.
#[tokio::test(start_paused = true)]
async fn nodes_of_the_topology_are_used_until_dns_names_others() {
    for fault in [
        Err(DnsError::NoSuchName(LOG_VA.into())),
        Err(DnsError::Failed("timed out".into())),
        Ok(()),
    ] {
        let (env, script, begin) = start(&["va"]);
        let preset = answer(vec![target("a.va.beam.test", 1, &["10.0.0.1"])]).unwrap();
        script.presets.lock().unwrap().insert(LOG_VA.into(), preset);
        // Without an answer in the script, DNS is silent.
        if let Err(fault) = fault {
            script.set(LOG_VA, Err(fault));
        }
        let (directory, before) = (begin(), env.now());
        directory.ready(&env, LIMIT).await.unwrap();
        assert!(env.now() - before <= PRESET_WAIT, "it does not wait for DNS");
        env.sleep(Duration::from_secs(100)).await;
        assert_eq!(hosts(&directory, "va"), ["a 10.0.0.1:1"]);

        // The node has moved.
        script.set(LOG_VA, answer(vec![target("a.va.beam.test", 1, &["10.0.0.2"])]));
        directory.changed(directory.version()).await;
        assert_eq!(hosts(&directory, "va"), ["a 10.0.0.2:1"]);
        script.set(LOG_VA, Err(DnsError::Failed("timed out".into())));
        env.sleep(Duration::from_secs(100)).await;
        assert_eq!(hosts(&directory, "va"), ["a 10.0.0.2:1"], "DNS has named it last");
    }
}

#[test]
fn a_reason_is_given_once() {
    let error = DiscoveryError {
        why: ["a: no answer", "b: no answer", "c: refused"].map(str::to_owned).to_vec(),
    };
    assert_eq!(error.to_string(), "discovery found no node: a and 1 more: no answer; c: refused");
}

#[tokio::test(start_paused = true)]
async fn a_changed_topology_replaces_what_dns_has_not_named() {
    let (env, script, begin) = start(&["va", "or"]);
    script.set(LOG_VA, answer(vec![target("log-va.va.beam.test", 1, &["10.0.0.1"])]));
    script.set(LOG_OR, answer(vec![target("log-or.or.beam.test", 2, &["10.0.0.2"])]));
    let directory = begin();
    let mut file =
        crate::topology::Topology::parse(include_str!("../../../../topology.toml"), "t.toml")
            .unwrap();
    let topology = LiveTopology::new(file.clone());
    directory.follow(&topology);
    directory.ready(&env, LIMIT).await.unwrap();

    file.datacenters.retain(|datacenter| *datacenter != name("or"));
    let in_file = file.node(&name("log-ie")).unwrap().address();
    let seen = directory.version();
    topology.set(file);
    directory.changed(seen).await;
    assert_eq!(hosts(&directory, "va"), ["log-va 10.0.0.1:1"]);
    assert_eq!(hosts(&directory, "ie"), [format!("log-ie {in_file}")]);
    assert_eq!(directory.find(&name("log-or")), None);
    assert_eq!(directory.former_log_node(&name("log-or")).unwrap().addresses[0].port(), 2);
}
