//! The health checks of nodes that run as processes, and find each other by a host name.

use crate::processes::{Expect, Home, Server, becomes, error_of, succeeds, without_dns};
use beam_control::telemetry::traces::plain_http;
use beam_server::local::ports::free_address;
use beam_testbed::{Process, TopologyBuilder};
use beam_wire::Role;
use beam_wire::topology::Address;
use std::time::Duration;

#[test]
fn a_node_is_live_without_a_quorum_and_ready_once_it_has_caught_up() {
    let home = home_with_host_names();
    let start = |name| start_node(&home, name);
    let status = |node: &Server| node.get("/health").reply().status;
    let lacks_log =
        |node: &Server| node.get("/health").expect(503).text().contains("the log cannot be read");

    // Neither node is ready before the other log node has started, and the log forms all the same.
    let (first, mut view) = (start("log-va"), start("view-va"));
    for node in [&first, &view] {
        assert_eq!(node.get("/health/live").expect(200).text(), "ok\n");
        becomes(true, || lacks_log(node));
    }
    view.get("/health").header("host", "other.example").refused(503, "the node is not ready");
    let second = start("log-or");
    for node in [&first, &second, &view] {
        becomes(200, || status(node));
    }
    succeeds(&home.run("update INSERT{<urn:s><urn:p>1}WHERE{}"));
    assert!(succeeds(&home.run("log members")).contains("log-or"));

    // A view that has caught up still serves recent reads without a quorum. One that starts cannot
    // know what it lacks.
    drop(second);
    view.get("/health").expect(200);
    view.process.stop().unwrap();
    let view = start("view-va");
    becomes(true, || lacks_log(&view));
    for node in [&first, &view] {
        node.get("/health/live").header("host", "other.example").expect(200);
    }
    let _second = start("log-or");
    becomes(200, || status(&view));
}

#[test]
fn without_a_quorum_a_read_works_only_within_its_greatest_age() {
    let home = home_with_host_names();
    let (strict, patient) =
        (home.token("strict --max-age 1ms"), home.token("patient --max-age 1h"));
    let start = |name| start_node(&home, name);
    let (_first, second, view) = (start("log-va"), start("log-or"), start("view-va"));
    becomes(200, || view.get("/health").reply().status);
    succeeds(&home.run("update INSERT{<urn:s><urn:p>1}WHERE{}"));

    let gateway = home.gateway("--tokens tokens.json");
    let get = |token: &str, more: &str| {
        gateway.get(&format!("/sparql?query=ASK{{?s ?p 1}}&timeout=1&{more}")).bearer_auth(token)
    };
    assert!(get(&strict, "").expect(200).text().contains("true"));

    drop(second);
    for (token, more) in [
        (&patient, ""),
        (&patient, "at=recent"),
        (&strict, "max-age=1h"),
        (&strict, "at=recent&max-age=3600"),
    ] {
        get(token, more).expect(200);
    }
    for (token, more) in
        [(&strict, ""), (&strict, "at=recent"), (&patient, "max-age=0"), (&patient, "at=latest")]
    {
        get(token, more).expect(503);
    }
    gateway.get("/store?default&max-age=1h").bearer_auth(&strict).expect(200);
    let url = &gateway.url;
    let ask = |options: &str| home.run(&format!("query --timeout 1 ASK{{}} {options}"));
    assert_eq!(succeeds(&ask(&format!("--url {url} --token {patient}"))), "true\n");
    error_of(&ask(&format!("--url {url} --token {strict}")));
    for way in [String::new(), format!("--url {url} --token {strict}")] {
        assert_eq!(succeeds(&ask(&format!("--max-age 1h {way}"))), "true\n", "{way}");
        error_of(&ask(&format!("--max-age 1ms {way}")));
    }
}

fn start_node(home: &Home, name: &str) -> Server {
    let line = format!("node --name {name} --data {name} --metrics 127.0.0.1:0");
    Server::start(&mut home.command(&line))
}

/// Two voters and a view, all at `localhost`, in a file as Windows PowerShell saves it.
fn home_with_host_names() -> Home {
    let nodes = TopologyBuilder::new(&["va", "or"]).everywhere("log", &[Role::Log]);
    let mut topology = without_dns(nodes.node("view-va", "va", &[Role::View, Role::Api]));
    for node in &mut topology.nodes {
        let port = free_address().unwrap().port();
        node.address = Address::Host { name: "localhost".into(), port };
    }
    let home = Home::with_topology(&topology).certified();
    let text = format!("\u{FEFF}{}", home.read("topology.toml").replace('\n', "\r\n"));
    home.write("topology.toml", Vec::from_iter(text.encode_utf16().flat_map(u16::to_le_bytes)));
    home
}

#[test]
fn a_gateway_whose_stderr_is_not_read_goes_on_serving() {
    let home = Home::small();
    let _cluster = home.dev();
    let address = free_address().unwrap();
    let (unread, stderr) = std::io::pipe().unwrap();
    let mut command = home.command(&format!("http --listen {address}"));
    let gateway =
        Process::spawn_into(command.env("BEAM_LOG", "beam_node::http=debug"), stderr).unwrap();

    // Each request logs a line, and a pipe holds 64 KiB.
    let client = plain_http().no_proxy().timeout(Duration::from_secs(20)).build().unwrap();
    let ask = || client.get(format!("http://{address}/sparql?query=ASK%7B%7D")).send();
    becomes(true, || ask().is_ok_and(|response| response.status() == 200));
    (0..1500).for_each(|_| assert_eq!(ask().unwrap().status(), 200));

    // The pipe ends once both the process and its command have closed it.
    drop((gateway, command));
    let log = std::io::read_to_string(unread).unwrap();
    assert!(log.matches("request").count() > 10, "the requests have not filled the pipe: {log}");
}

#[test]
fn a_node_is_not_live_once_a_restart_would_cure_it() {
    let home = home_with_host_names();
    let list_of_views = home.path("view-va/view/holdings.json");
    std::fs::create_dir_all(&list_of_views).unwrap();
    let node = start_node(&home, "view-va");
    becomes(true, || node.process.output().contains("runs without its views"));
    node.get("/health/live").expect(200);

    std::fs::remove_dir(list_of_views).unwrap();
    becomes(503, || node.get("/health/live").reply().status);
    node.get("/health/live").refused(503, "must be restarted");
}
