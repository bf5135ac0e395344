//! Continuous backups as docs/recover/backup.md shows them: real processes, with a directory and
//! with a real S3 server.
//!
//! `BEAM_TEST_S3` is the endpoint of such a server on loopback, with the bucket `backups` and the
//! keys below. `.ci/long` starts one.

mod databases;
mod fail_over;
mod formats;
mod jobs;
mod private;
mod recover;
mod restore;

use beam_control::telemetry::traces::plain_http;
use beam_server::local::certify;
use beam_server::local::ports::free_address;
use beam_testbed::output::{fails, succeeds};
use beam_testbed::{Home, Process, TopologyBuilder, eventually, skip};
use beam_wire::Role;
use beam_wire::env::Env;
use beam_wire::env::dns::Resolver;
use serde_json::Value;
use std::process::{Command, Output};
use std::sync::Arc;

const BEAM: &str = env!("CARGO_BIN_EXE_beam");
const KEYS: [(&str, &str); 2] =
    [("AWS_ACCESS_KEY_ID", "beam-test"), ("AWS_SECRET_ACCESS_KEY", "beam-test-secret")];

/// A cluster of one node, in a directory of its own.
struct Site {
    node: Option<Process>,
    home: Home,
    variables: Vec<(&'static str, String)>,
}

impl Site {
    fn new(variables: &[(&'static str, String)]) -> Site {
        let builder = TopologyBuilder::new(&["va"]).node("db", "va", &Role::ALL).partition(1, 1);
        let mut topology = builder.build_on_loopback().unwrap();
        (topology.cluster, topology.verdicts.slots_log2) = ("sample".parse().unwrap(), 10);
        topology.dns.servers.clear();
        topology.zone = "beam.invalid".into();
        let home = Home::new(BEAM, &topology).unwrap();
        certify(&Env::real(Arc::new(Resolver::new(&[]).unwrap())), &topology, &home.certs())
            .unwrap();
        Site { node: None, home, variables: variables.to_vec() }
    }

    /// No variable of the machine reaches a command, so none talks to another server than the
    /// test's.
    fn command(&self, line: &str) -> Command {
        let mut command = self.home.command(&Vec::from_iter(line.split(' ')));
        command.env_clear().envs(self.variables.iter().cloned()).env("TMPDIR", self.home.path());
        command
    }

    fn run(&self, line: &str) -> Output {
        self.command(line).output().unwrap()
    }

    fn start(&mut self, arguments: &str) {
        self.node = None;
        self.node = Some(
            Process::spawn(
                &mut self.command(format!("node --name db --data data {arguments}").trim()),
            )
            .unwrap(),
        );
        self.until("status", |output| output.status.success());
    }

    fn until(&self, line: &str, is_so: impl Fn(&Output) -> bool) -> String {
        succeeds(
            &eventually(format!("`beam {line}` is as expected"))
                .sees_blocking(|| self.run(line), is_so)
                .unwrap(),
        )
    }

    fn update(&self, options: &str, sparql: &str) -> Output {
        self.command(format!("update {options}").trim()).arg(sparql).output().unwrap()
    }

    fn has(&self, values: &str) {
        let query = || {
            self.command("query --format csv")
                .arg("SELECT ?o { ?s <urn:p> ?o } ORDER BY ?o")
                .output()
                .unwrap()
        };
        let found = |output: &Output| {
            String::from_utf8_lossy(&output.stdout).lines().skip(1).collect::<Vec<_>>().join(" ")
        };
        eventually(format!("the values are {values}"))
            .sees_blocking(query, |output| found(output) == values)
            .unwrap();
    }

    fn status(&self) -> Value {
        serde_json::from_slice(&self.run("status --json").stdout).unwrap()
    }
}

#[test]
fn a_backup_in_a_directory_is_followed_drilled_pruned_and_restored() {
    let directory = tempfile::tempdir().unwrap();
    whole_life(&directory.path().join("backup").display().to_string(), Vec::new());
}

#[test]
#[ignore = ".ci/long clients"]
fn a_backup_in_s3_is_followed_drilled_pruned_and_restored() {
    let Some((url, variables)) = s3("life") else { return };
    whole_life(&url, variables);
}

fn whole_life(url: &str, mut variables: Vec<(&'static str, String)>) {
    let keys = Site::new(&[]);
    succeeds(&keys.run("backup key backup.key"));
    fails(&keys.run("backup key backup.key"), 1, &["backup.key", "exists"]);
    let without_key = Site::new(&variables);
    variables.push(("BEAM_BACKUP_KEY", keys.home.path().join("backup.key").display().to_string()));

    let mut live = Site::new(&variables);
    live.start("");
    fails(
        &live.update("--archived", "INSERT DATA { <urn:s> <urn:p> 0 }"),
        1,
        &["Nothing was changed", "--follow"],
    );
    succeeds(&live.update("", "INSERT DATA { [] <urn:p> 1 }"));
    let writer = Process::spawn(&mut live.command(&format!("backup {url} --follow"))).unwrap();
    live.until("status", |output| {
        String::from_utf8_lossy(&output.stdout).contains("restorable from 2")
    });
    succeeds(&live.update("--archived", "INSERT DATA { [] <urn:p> 2 }"));
    let before_the_mistake = serde_json::from_slice::<Value>(&live.run("history --json").stdout)
        .unwrap()["transactions"][0]["time"]
        .clone();
    fails(&without_key.run(&format!("backup list {url}")), 1, &["is encrypted", "--key"]);

    let mut standby = Site::new(&variables);
    standby.start(&format!("--follow {url}"));
    standby.has("1 2");
    fails(&standby.update("", "INSERT DATA { [] <urn:p> 9 }"), 1, &["standby"]);
    over_http(&live, url);
    standby.has("1 2 3");
    says_its_age(&standby);
    let status = standby.status();
    assert!(
        status["standby"]["age_seconds"].is_f64() && status["backups"] == serde_json::json!([]),
        "{status}"
    );
    assert!(succeeds(&standby.run("status")).contains(&format!("standby of {url}: its data is ")));

    assert!(succeeds(&live.run("backup drill")).contains("equals the live data at version"));
    assert!(live.status()["backups"][0]["drill"]["restore_seconds"].is_f64());
    succeeds(&live.update("--archived", "DROP ALL"));
    drop(writer);
    assert!(succeeds(&live.run(&format!("backup forget {url}/"))).contains("no longer waits"));
    assert_eq!(live.status()["backups"], serde_json::json!([]));
    assert!(succeeds(&live.run(&format!("verify-backup {url}"))).contains("intact: "));
    live.node = None;

    fails(
        &live.run(&format!("node --name db --data data --restore-from {url}")),
        1,
        &["has data", "move that directory away"],
    );
    let mut restored = Site::new(&variables);
    let too_early =
        format!("node --name db --data data --restore-from {url} --to 2020-01-01T00:00Z");
    fails(&restored.run(&too_early), 1, &["cannot be restored", "It has versions 1."]);
    fails(&restored.run(&too_early.replace("2020-01-01", "2999-01-01")), 1, &["is in the future"]);
    let flags = format!("--restore-from {url} --to {}", before_the_mistake.as_str().unwrap());
    restored.start(&flags);
    restored.has("1 2");
    succeeds(&restored.update("", "INSERT DATA { [] <urn:p> 4 }"));
    // The flags may stay.
    restored.start(&flags);
    restored.has("1 2 4");
    assert!(
        succeeds(&restored.run(&format!("backup {url} --base-every 0s"))).contains("added a base")
    );
    restored.node = None;
    assert!(
        succeeds(&restored.run(&format!("backup prune {url} --keep 1d")))
            .contains("deleted 0 bases")
    );

    // An idle standby looks for a new owner only rarely, and a start does so at once.
    standby.start(&format!("--follow {url} --poll-every 1s"));
    standby.has("1 2 4");
    standby.start(&format!("--restore-from {url}"));
    succeeds(&standby.update("", "INSERT DATA { [] <urn:p> 5 }"));
    standby.has("1 2 4 5");
}

fn says_its_age(standby: &Site) {
    let address = free_address().unwrap();
    let _gateway =
        Process::spawn(&mut standby.command(&format!("http --listen {address}"))).unwrap();
    let client = plain_http().no_proxy().build().unwrap();
    let ask = |parameters: &str| {
        client.get(format!("http://{address}/sparql?query=ASK%7B%7D{parameters}")).send()
    };
    let age = || ask("").ok()?.headers().get("beam-age")?.to_str().ok()?.parse::<f64>().ok();
    eventually("a read has an age").sees_blocking(age, Option::is_some).unwrap();

    assert_eq!(ask("&max-age=1h").unwrap().status(), 200);
    let too_old = ask("&max-age=1ms").unwrap();
    assert_eq!(too_old.status(), 503);
    assert!(too_old.text().unwrap().contains("may lack the writes"));
}

/// Writes the value 3, and looks at what the gateway reports.
fn over_http(site: &Site, url: &str) {
    let address = free_address().unwrap();
    let _gateway = Process::spawn(&mut site.command(&format!("http --listen {address}"))).unwrap();
    let client = plain_http().no_proxy().build().unwrap();
    let get = |path: &str| {
        client
            .get(format!("http://{address}{path}"))
            .send()
            .and_then(|reply| reply.text())
            .unwrap_or_default()
    };
    let restorable = format!("url=\"{url}\"}} 1");
    let is_reported = |text: &String| {
        text.lines()
            .any(|line| line.starts_with("beam_backup_restorable{") && line.ends_with(&restorable))
    };
    eventually("the metrics have the backup")
        .sees_blocking(|| get("/metrics"), is_reported)
        .unwrap();
    let update = client
        .post(format!("http://{address}/sparql"))
        .header("content-type", "application/sparql-update");
    let reply = update
        .header("prefer", "return=representation, archived")
        .body("INSERT DATA { [] <urn:p> 3 }")
        .send()
        .unwrap();
    assert_eq!(reply.headers()["preference-applied"], "archived");
    let version = reply.headers()["beam-version"].to_str().unwrap();
    assert!(
        succeeds(&site.run(&format!("backup list {url}")))
            .contains(&format!(" to {version}, from "))
    );
}

#[test]
#[ignore = ".ci/long clients"]
fn a_store_that_refuses_is_explained() {
    let Some((url, mut variables)) = s3("refused") else { return };
    let site = Site::new(&variables);
    fails(&site.run(&format!("backup list {url}")), 1, &["has no continuous backup"]);
    fails(
        &site.run("backup list s3://no-such-bucket/db"),
        1,
        &["s3://no-such-bucket/db", "NoSuchBucket"],
    );
    variables.push(("AWS_SECRET_ACCESS_KEY", "wrong".into()));
    fails(
        &Site::new(&variables).run(&format!("backup list {url}")),
        1,
        &["403", "SignatureDoesNotMatch"],
    );
}

/// A new URL in the S3 server, and the variables that lead there.
fn s3(test: &str) -> Option<(String, Vec<(&'static str, String)>)> {
    let Ok(endpoint) = std::env::var("BEAM_TEST_S3") else {
        skip(&format!("S3 ({test})"), "BEAM_TEST_S3 names no server");
        return None;
    };
    assert!(endpoint.starts_with("http://127.0.0.1:"), "BEAM_TEST_S3 must be a server on loopback");
    let variables = KEYS
        .iter()
        .map(|(name, value)| (*name, value.to_string()))
        .chain([("AWS_ENDPOINT", endpoint)]);
    let new = Env::real(Arc::new(Resolver::new(&[]).unwrap())).random_u64();
    Some((format!("s3://backups/{test}-{new}"), variables.collect()))
}
