//! Continuous backups as docs/recover/backup.md shows them: real processes, with a directory and
//! with a real S3 server.
//!
//! `BEAM_TEST_S3` is the endpoint of such a server on loopback, with the bucket `backups` and the
//! keys below. `.ci/long` starts one.

use super::single_node::SingleNode;
use crate::processes::{Expect, becomes, fails, succeeds};
use beam_testbed::skip;

const KEYS: [(&str, &str); 2] =
    [("AWS_ACCESS_KEY_ID", "beam-test"), ("AWS_SECRET_ACCESS_KEY", "beam-test-secret")];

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

fn whole_life(url: &str, mut variables: Vec<(String, String)>) {
    let keys = SingleNode::new(&[]);
    succeeds(&keys.run("backup key backup.key"));
    fails(&keys.run("backup key backup.key"), 1, &["backup.key", "exists"]);
    let without_key = SingleNode::new(&variables);
    variables.push(("BEAM_BACKUP_KEY".into(), keys.home.path("backup.key").display().to_string()));

    let mut live = SingleNode::new(&variables);
    live.start("");
    fails(
        &live.update("--archived", "INSERT DATA { <urn:s> <urn:p> 0 }"),
        1,
        &["Nothing was changed", "--follow"],
    );
    succeeds(&live.update("", "INSERT DATA { [] <urn:p> 1 }"));
    let writer = live.home.spawn(&format!("backup {url} --follow"));
    live.await_backup();
    succeeds(&live.update("--archived", "INSERT DATA { [] <urn:p> 2 }"));
    let before_the_mistake = live.home.json("history")["transactions"][0]["time"].take();
    fails(&without_key.run(&format!("backup list {url}")), 1, &["is encrypted", "--key"]);

    let mut standby = SingleNode::new(&variables);
    standby.start(&format!("--follow {url}"));
    standby.has("1 2");
    fails(&standby.update("", "INSERT DATA { [] <urn:p> 9 }"), 1, &["standby"]);
    over_http(&live, url);
    standby.has("1 2 3");
    says_its_age(&standby);
    let status = standby.home.status();
    assert!(
        status["standby"]["age_seconds"].is_f64() && status["backups"] == serde_json::json!([]),
        "{status}"
    );
    assert!(succeeds(&standby.run("status")).contains(&format!("standby of {url}: its data is ")));

    assert!(succeeds(&live.run("backup drill")).contains("equals the live data at version"));
    assert!(live.home.status()["backups"][0]["drill"]["restore_seconds"].is_f64());
    succeeds(&live.update("--archived", "DROP ALL"));
    drop(writer);
    assert!(succeeds(&live.run(&format!("backup forget {url}/"))).contains("no longer waits"));
    assert_eq!(live.home.status()["backups"], serde_json::json!([]));
    assert!(succeeds(&live.run(&format!("verify-backup {url}"))).contains("intact: "));
    live.node = None;

    fails(
        &live.run(&format!("node --name db --data data --restore-from {url}")),
        1,
        &["has data", "move that directory away"],
    );
    let mut restored = SingleNode::new(&variables);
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

fn says_its_age(standby: &SingleNode) {
    let gateway = standby.home.gateway("");
    let ask = |parameters: &str| gateway.get(&format!("/sparql?query=ASK%7B%7D{parameters}"));
    becomes(true, || ask("").reply().header("beam-age").parse::<f64>().is_ok());

    ask("&max-age=1h").expect(200);
    ask("&max-age=1ms").refused(503, "may lack the writes");
}

/// Writes the value 3, and looks at what the gateway reports.
fn over_http(site: &SingleNode, url: &str) {
    let gateway = site.home.gateway("");
    becomes(1.0, || gateway.metric(&["beam_backup_restorable{", &format!("url=\"{url}\"}}")]));

    let update = gateway.update("INSERT DATA { [] <urn:p> 3 }");
    let reply = update.header("prefer", "return=representation, archived").expect(200);
    assert_eq!(reply.header("preference-applied"), "archived");
    let end = format!(" to {}, from ", reply.header("beam-version"));
    assert!(succeeds(&site.run(&format!("backup list {url}"))).contains(&end));
}

#[test]
#[ignore = ".ci/long clients"]
fn a_store_that_refuses_is_explained() {
    let Some((url, mut variables)) = s3("refused") else { return };
    let site = SingleNode::new(&variables);
    fails(&site.run(&format!("backup list {url}")), 1, &["has no continuous backup"]);
    fails(
        &site.run("backup list s3://no-such-bucket/db"),
        1,
        &["s3://no-such-bucket/db", "NoSuchBucket"],
    );
    variables.push(("AWS_SECRET_ACCESS_KEY".into(), "wrong".into()));
    fails(
        &SingleNode::new(&variables).run(&format!("backup list {url}")),
        1,
        &["403", "SignatureDoesNotMatch"],
    );
}

/// A new URL in the S3 server, and the variables that lead there.
fn s3(test: &str) -> Option<(String, Vec<(String, String)>)> {
    let Ok(endpoint) = std::env::var("BEAM_TEST_S3") else {
        skip(&format!("S3 ({test})"), "BEAM_TEST_S3 names no server");
        return None;
    };
    assert!(endpoint.starts_with("http://127.0.0.1:"), "BEAM_TEST_S3 must be a server on loopback");
    let keys = KEYS.map(|(name, value)| (name.into(), value.into()));
    let variables = keys.into_iter().chain([("AWS_ENDPOINT".into(), endpoint)]);
    Some((format!("s3://backups/{test}-{}", rand::random::<u64>()), variables.collect()))
}
