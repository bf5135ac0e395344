//! The change feed over HTTP, and `beam changes`. The script `changes` has the refusals.

use super::proxies::{installed, nginx};
use crate::inputs::{numbers, source};
use crate::processes::{Expect, Home, Reply, Server, becomes, head_of, one_node, succeeds};
use beam_server::local::ports::free_address;
use beam_testbed::{Process, TopologyBuilder, skip};
use beam_wire::Role;
use reqwest::blocking::{RequestBuilder, Response};
use rustix::process::Signal;
use std::collections::BTreeSet;
use std::io::{BufRead, BufReader, Read};
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

const WINDOW: u64 = 64;

/// A literal that would end an event, a transaction or a line if it were not escaped.
const ODD: &str = r#""a\r\n\nid: 1\nTC .\n\u2028\u0085\u000B\\ \" é😀""#;

#[derive(Debug, Default)]
struct Event {
    name: String,
    data: String,
    id: Option<String>,
}

/// A stream of server-sent events.
struct Events(BufReader<Response>);

impl Events {
    #[track_caller]
    fn of(request: RequestBuilder) -> Events {
        let response = request.header("accept", "text/event-stream").send().unwrap();
        assert_eq!(response.status(), 200, "{}", response.text().unwrap());
        assert_eq!(response.headers()["x-accel-buffering"], "no");
        Events(BufReader::new(response))
    }

    /// The rows up to the end of a change set at or after a version, and the id there.
    fn rows_until(&mut self, version: &str) -> (String, String) {
        let mut rows = String::new();
        loop {
            let event = self.next().expect("the stream has ended");
            assert_ne!(event.name, "problem", "{event:?}");
            if event.name.is_empty() {
                assert!(event.data.len() <= 64 << 10 || event.data.lines().count() == 1);
                assert_eq!(event.id.is_some(), event.data.ends_with("TC .\n"));
                rows += &event.data;
                if let Some(id) = event.id.filter(|id| index_of(id) >= index_of(version)) {
                    return (rows, id);
                }
            }
        }
    }

    /// The problem with which the stream ends.
    fn problem(self) -> serde_json::Value {
        let last = self.last().unwrap();
        assert_eq!(last.name, "problem");
        serde_json::from_str(&last.data).unwrap()
    }
}

impl Iterator for Events {
    type Item = Event;

    fn next(&mut self) -> Option<Event> {
        let mut event = Event::default();
        for line in self.0.by_ref().lines().map(Result::unwrap) {
            match line.split_once(": ") {
                Some(("event", name)) => event.name = name.into(),
                Some(("data", data)) => event.data += &format!("{data}\n"),
                Some(("id", id)) => event.id = Some(id.into()),
                None if line.is_empty() && !event.data.is_empty() => return Some(event),
                _ => assert!(["", ":", "retry: 500"].contains(&line.as_str()), "{line}"),
            }
        }
        None
    }
}

/// The log index of a version or a place.
fn index_of(text: &str) -> u64 {
    text.split(['.', '_']).nth(1).unwrap().parse().unwrap()
}

/// Returns the version of the update.
fn update(beam: &Server, text: &str) -> String {
    beam.update(text).expect(204).header("beam-version").to_owned()
}

/// All pages from a query string up to the present.
fn pages(beam: &Server, query: &str) -> Vec<Reply> {
    let mut pages = vec![beam.get(&format!("/changes?{query}")).expect(200)];
    while let Some(page) =
        pages.last().filter(|page| page.header("beam-version") != page.header("beam-latest"))
    {
        let next =
            page.header("link").strip_prefix('<').unwrap().strip_suffix(">; rel=\"next\"").unwrap();
        pages.push(beam.get(&format!("/{next}")).expect(200));
    }
    pages
}

fn text_of(pages: &[Reply]) -> String {
    pages.iter().map(Reply::text).collect()
}

/// The facts that a patch makes of an empty database. Fails unless its versions ascend and each row
/// changes a fact, which a gap or a repeat would break.
fn facts_of(patch: &str) -> BTreeSet<&str> {
    let mut facts = BTreeSet::new();
    let mut newest = 0;
    for line in patch.lines() {
        match line.split_once(' ').unwrap() {
            ("A", fact) => assert!(facts.insert(fact), "{fact} is inserted twice"),
            ("D", fact) => assert!(facts.remove(fact), "{fact} is deleted, but was not inserted"),
            ("#", comment) if !comment.starts_with("place") => {
                let index = index_of(comment);
                assert!(std::mem::replace(&mut newest, index) < index, "{comment} is repeated");
            }
            (code, _) => assert!(["TX", "TC", "#"].contains(&code), "{line}"),
        }
    }
    facts
}

fn without_places(patch: &str) -> String {
    patch
        .lines()
        .filter(|line| !line.starts_with("# place"))
        .map(|line| format!("{line}\n"))
        .collect()
}

#[test]
fn pages_events_and_the_command_agree_and_resume() {
    let home = Home::of(one_node().with(|topology| topology.verdicts.window = WINDOW));
    let beam = home.dev();
    let first =
        update(&beam, "INSERT DATA { <urn:a> <urn:p> 1 . GRAPH <urn:g> { <urn:a> <urn:p> 2 } }");
    let mut from_start = Events::of(beam.get("/changes?after=start"));
    let (snapshot, place) = from_start.rows_until(&first);
    assert!(
        snapshot.starts_with("TX .\n# snapshot 1.") && facts_of(&snapshot).len() == 2,
        "{snapshot}"
    );
    let present = Events::of(beam.get("/changes")).next().unwrap();
    assert_eq!(
        (present.name.as_str(), present.id.as_deref()),
        ("place", Some(present.data.trim_end()))
    );

    // Each of the three large change sets fills more than a page, and the last is too large to be
    // gathered.
    let odd = update(
        &beam,
        &format!("INSERT DATA {{ [] <urn:p> {ODD} }} ; DELETE DATA {{ <urn:a> <urn:p> 1 }}"),
    );
    succeeds(&home.run("config set prefix.ex http://example.org/"));
    let long = "x".repeat(4000);
    for graph in ["one", "two"] {
        beam.put(
            &format!("graph=urn:{graph}"),
            numbers(300).replace("<urn:p>", &format!("<urn:{long}>")),
        )
        .expect(201);
    }
    let last = update(&beam, "DROP GRAPH <urn:one> ; DROP GRAPH <urn:two>");

    let (rows, end) = from_start.rows_until(&last);
    let paged = pages(&beam, &format!("after={place}"));
    assert!(text_of(&paged) == rows && paged.len() >= 3, "{} pages", paged.len());
    assert_eq!(paged.last().unwrap().header("beam-place"), end);
    assert!(
        rows.starts_with(&format!("TX .\n# transaction {odd}\nD <urn:a>")) && rows.contains(ODD)
    );
    assert!(!rows.contains("urn:beam:config"));
    let resumed = Events::of(beam.get("/changes?after=start").header("last-event-id", &place))
        .rows_until(&last);
    assert!(resumed == (rows.clone(), end.clone()));
    assert!(text_of(&pages(&beam, &format!("after={first}"))) == rows);
    let all = format!("{snapshot}{rows}");
    assert_eq!(facts_of(&text_of(&pages(&beam, "after=start"))), facts_of(&all));
    assert_eq!(text_of(&pages(&beam, &format!("after={first}&graph=urn:g&graph=urn:none"))), "");

    the_command_copies_the_database(&home, &beam, &place, &rows);
    assert_eq!(
        facts_of(&beam.get("/db/copy/changes?after=start").expect(200).text()),
        facts_of(&all)
    );
    a_stream_ends_when_its_database_is_dropped(&home, &beam);
    beyond_the_verdict_window_changes_are_combined(&beam, &place, &snapshot);
    a_follower_without_changes_prints_a_valid_patch(&home, &beam);
}

/// Creates the database `copy`. `rows` are the changes after `place`.
fn the_command_copies_the_database(home: &Home, beam: &Server, place: &str, rows: &str) {
    succeeds(&home.run("database create copy"));
    for way in [String::new(), format!("--url {}", beam.url)] {
        let output = home.run(&format!("changes --after {place} {way}"));
        let [printed, said] =
            [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
        assert!(output.status.success() && without_places(&printed) == rows, "{said}");
        let resume = said.trim_end().rsplit_once("--after ").unwrap().1;
        assert!(printed.ends_with(&format!("# place {resume}\n")));
        for after in ["start", resume] {
            home.write("all.rdfp", succeeds(&home.run(&format!("changes --after {after} {way}"))));
            succeeds(&home.run("patch all.rdfp --database copy"));
        }
    }
}

fn a_stream_ends_when_its_database_is_dropped(home: &Home, beam: &Server) {
    let of_copy = Events::of(beam.get("/db/copy/changes"));
    succeeds(&home.run("database drop copy --yes"));
    assert_eq!(of_copy.problem()["status"], 404);
}

/// `snapshot` has the facts at `place`.
fn beyond_the_verdict_window_changes_are_combined(beam: &Server, place: &str, snapshot: &str) {
    for number in 0..2 * WINDOW {
        update(
            beam,
            &format!(
                "DELETE WHERE {{ <urn:n> ?p ?o }} ; INSERT DATA {{ <urn:n> <urn:p> 'n{number}' }}"
            ),
        );
    }
    let combined = beam.get(&format!("/changes?after={place}")).expect(200);
    let text = format!("{snapshot}{}", combined.text());
    assert!(
        combined.text().starts_with("TX .\n# combined 1.") && text.lines().count() == 11,
        "{text}"
    );
    assert_eq!(facts_of(&text), facts_of(&text_of(&pages(beam, "after=start"))));
    let mut behind = Events::of(beam.get(&format!("/changes?after={place}")));
    let next = update(beam, "INSERT DATA { <urn:next> <urn:p> 'x' }");
    assert!(behind.rows_until(&next).0.contains("A <urn:next>"));
}

fn a_follower_without_changes_prints_a_valid_patch(home: &Home, beam: &Server) {
    let quiet = home.path("quiet.rdfp").display().to_string();
    let line = format!("exec beam changes --follow --url {} > {quiet}", beam.url);
    let mut command = Process::spawn(&mut home.shell(&line)).unwrap();
    becomes(true, || std::fs::read_to_string(&quiet).is_ok_and(|text| text.starts_with("# place")));
    command.signal(Signal::INT).unwrap();
    becomes(true, || command.exit_status().is_some());
    succeeds(&home.run("patch quiet.rdfp"));
}

#[test]
fn a_feed_stays_within_the_rights_the_share_and_the_memory_of_its_caller() {
    let home = Home::small();
    let (own, other) = (home.token("own --read urn:own"), home.token("other"));
    let (all, mut beam) = (home.dev(), home.gateway("--tokens tokens.json"));
    let before = update(
        &all,
        "INSERT DATA { <urn:secret> <urn:p> 0 . GRAPH <urn:own> { <urn:s> <urn:p> 'a' } }",
    );
    let mut followed = Events::of(beam.get(&format!("/changes?after={before}")).bearer_auth(&own));
    update(
        &all,
        "INSERT DATA { GRAPH <urn:secret> { <urn:s> <urn:p> 1 } GRAPH <urn:own> { <urn:s> <urn:p> \
         'b' } }",
    );
    update(&all, "INSERT DATA { <urn:secret> <urn:p> 2 }");
    let dropped = update(&all, "DROP ALL");

    let (rows, _) = followed.rows_until(&dropped);
    let codes = String::from_iter(rows.lines().map(|row| &row[..1]));
    assert!(codes == "T#ATT#DDT" && !rows.contains("secret"), "{rows}");
    assert_eq!(
        beam.get(&format!("/changes?after={before}")).bearer_auth(&own).expect(200).text(),
        rows
    );

    let mut waiting = beam.send(&format!(
        "GET /changes?wait=25 HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer {own}\r\n\r\n"
    ));
    let more = Vec::from_iter((2..16).map(|_| Events::of(beam.get("/changes").bearer_auth(&own))));
    beam.get("/changes?timeout=0.1").bearer_auth(&own).refused(429, "at most 16 change feeds");
    beam.query("ASK {}").bearer_auth(&own).expect(200);
    drop(more);
    succeeds(&home.run("token revoke own"));
    assert_eq!(followed.problem()["status"], 401);
    update(&all, "INSERT DATA { GRAPH <urn:own> { <urn:s> <urn:p> 'd' } }");
    assert!(head_of(&mut waiting).starts_with("HTTP/1.1 401"));

    a_large_version_takes_little_memory(&all, &beam, &other);

    let events = Events::of(beam.get("/changes").bearer_auth(&other));
    beam.process.signal(Signal::TERM).unwrap();
    assert_eq!(events.problem()["status"], 503);
    becomes(Some(true), || beam.process.exit_status().map(|status| status.success()));
}

/// One version has 60 MB. The gateway takes little of that for a client that reads nothing, or that
/// reads all.
fn a_large_version_takes_little_memory(all: &Server, beam: &Server, token: &str) {
    all.put("default", numbers(300)).expect(204);
    let peak_before = peak_mib(&beam.process);
    update(
        all,
        &format!("INSERT {{ ?s <urn:long> '{}' }} WHERE {{ ?s ?p ?n }}", "x".repeat(200_000)),
    );
    let stall = |accepted: &str| {
        let headers =
            format!("Host: localhost\r\nAuthorization: Bearer {token}\r\nAccept: {accepted}");
        let mut socket =
            beam.send(&format!("GET /changes?after=start&timeout=2 HTTP/1.1\r\n{headers}\r\n\r\n"));
        assert!(head_of(&mut socket).starts_with("HTTP/1.1 200"));
        socket
    };
    let stalled = ["application/rdf-patch", "text/event-stream"].map(stall);
    let aborts = r#"route="/changes",cause="request_timeout",aborted="true"} 2"#;
    becomes(true, || beam.get("/metrics").bearer_auth(token).expect(200).text().contains(aborts));
    for socket in stalled {
        let text = std::io::read_to_string(socket).unwrap();
        assert!(
            !text.contains("TC .") && !text.ends_with("\r\n0\r\n\r\n"),
            "the response is aborted"
        );
    }
    assert!(
        beam.get("/changes?after=start").bearer_auth(token).expect(200).body.len() > 60_000_000
    );
    let grown = peak_mib(&beam.process) - peak_before;
    assert!(grown < 40, "the gateway has grown by {grown} MiB");
}

fn peak_mib(process: &Process) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{}/status", process.id())).unwrap();
    let kib =
        status.lines().find_map(|line| line.strip_prefix("VmHWM:")?.split_whitespace().next());
    kib.unwrap().parse::<u64>().unwrap() >> 10
}

#[test]
#[ignore = ".ci/long clients"]
fn behind_nginx_a_copy_equals_the_export_after_gateways_and_a_datacenter_were_killed() {
    let Some(program) = installed("nginx") else { return skip("nginx", "it is not installed") };
    let nodes = TopologyBuilder::new(&["va", "or", "ie"])
        .everywhere("all", &[Role::Log, Role::View, Role::Api]);
    let home = Home::of(nodes).certified();
    let address = free_address().unwrap();
    let token = home.token("copy --role writer");
    let script = |arguments: &[&str]| {
        let mut command = Command::new(source("tests/clients/changes.sh"));
        command
            .args(arguments)
            .env("BEAM_URL", format!("http://{address}"))
            .env("BEAM_TOKEN", &token);
        command.env("TMPDIR", home.directory());
        command
    };
    if script(&["check"]).status().unwrap().code() == Some(77) {
        return skip("the follower of the change feed", "it needs eventsource and rdflib");
    }

    let node = |name| home.spawn(&format!("node --name all-{name} --data {name}"));
    let [mut first_datacenter, _or, _ie] = ["va", "or", "ie"].map(node);
    let ports = [(); 2].map(|()| free_address().unwrap());
    let gateway = |port| {
        Server::start(&mut home.command(&format!("http --listen {port} --tokens tokens.json")))
    };
    let mut gateways = ports.map(gateway);
    let [one, two] = ports;
    let _nginx = nginx(
        &program,
        &home,
        address,
        &format!("upstream beam {{ server {one} max_fails=0; server {two} max_fails=0; }}"),
        "location / { proxy_pass http://beam; }",
    );
    let writer = home.gateway("--datacenter ie --no-tokens").serving();
    update(
        &writer,
        &format!("INSERT DATA {{ [] <urn:p> {ODD} . GRAPH <urn:g> {{ [] <urn:p> 'x'@en }} }}"),
    );

    let [copy, export, printed] = ["copy.rdfp", "export.nq", "printed.rdfp"]
        .map(|file| home.path(file).display().to_string());
    let _follower = Process::spawn(&mut script(&["follow", &copy])).unwrap();
    let line =
        format!("exec beam changes --after start --follow --url http://{address} > {printed}");
    let mut command = Process::spawn(home.shell(&line).env("BEAM_TOKEN", &token)).unwrap();
    let read = |file: &String| std::fs::read_to_string(file).unwrap_or_default();
    let copies_arrive_at = |mark: &str| {
        becomes(204, || {
            writer.update(&format!("INSERT DATA {{ <urn:mark> <urn:p> '{mark}' }}")).reply().status
        });
        becomes([true; 2], || {
            [&copy, &printed].map(|file| read(file).contains(&format!("\"{mark}\"")))
        });
    };
    copies_arrive_at("begun");

    let is_done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        // A failed check ends the writes, too.
        let _done = SetOnDrop(&is_done);
        scope.spawn(|| {
            for number in (0..).take_while(|_| !is_done.load(Relaxed)) {
                let delete = format!("DELETE WHERE {{ ?s <urn:n> {} }}", number - 3);
                writer.update(&format!("INSERT DATA {{ [] <urn:n> {number} }} ; {delete}")).reply();
            }
        });
        for (index, port) in ports.into_iter().enumerate() {
            gateways[index].process.kill().unwrap();
            copies_arrive_at(&format!("without gateway {index}"));
            gateways[index] = gateway(port);
        }
        first_datacenter.kill().unwrap();
        copies_arrive_at("without a datacenter");
    });
    copies_arrive_at("ended");

    succeeds(&home.run("export export.nq --datacenter ie"));
    command.signal(Signal::INT).unwrap();
    becomes(true, || command.exit_status().is_some());
    assert!(command.output().contains("Resume with --after 1."), "{command}");
    assert_eq!(facts_of(&read(&copy)), facts_of(&read(&printed)));
    let compared = script(&["compare", &copy, &export]).output().unwrap();
    assert!(compared.status.success(), "{}", String::from_utf8_lossy(&compared.stderr));
}

struct SetOnDrop<'a>(&'a AtomicBool);

impl Drop for SetOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Relaxed);
    }
}

#[test]
fn a_change_set_begins_again_if_its_api_node_is_lost() {
    let home = Home::small();
    let mut cluster = home.dev();
    cluster.put("default", numbers(150)).expect(204);
    let version = update(
        &cluster,
        &format!("INSERT {{ ?s <urn:long> '{}' }} WHERE {{ ?s ?p ?n }}", "x".repeat(200_000)),
    );

    // Both clients stall within the snapshot, whose 30 MB exceed all buffers.
    let beam = home.gateway("--timeout 90");
    let mut events = Events::of(beam.get("/changes?after=start"));
    let mut page = beam.get("/changes?after=start").send().unwrap();
    cluster.process.kill().unwrap();
    let _cluster = home.dev();

    assert!(
        page.read_to_end(&mut Vec::new()).is_err(),
        "a page that is cut off must not look complete"
    );
    let (rows, _) = events.rows_until(&version);
    let (dropped, whole) = rows.split_once("TA .\n").expect("the first attempt is aborted");
    assert!(!dropped.contains("TC .") && whole.starts_with("TX .\n"));
    assert_eq!(facts_of(whole).len(), 300);
}
