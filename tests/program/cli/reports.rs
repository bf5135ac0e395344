//! Reports as JSON, and the backups that a new user makes.

use crate::cli::BEAM;
use crate::cli::serve::serve;
use beam_testbed::Home;
use beam_testbed::output::{fails, succeeds};
use serde_json::Value;
use std::fs;

/// Runs a command line. All of its stdout must be one document.
fn json(home: &Home, line: &str) -> Value {
    let stdout = succeeds(&home.run(&Vec::from_iter(line.split(' ').chain(["--output", "json"]))));
    serde_json::from_str(&stdout).unwrap_or_else(|error| panic!("beam {line}: {error}: {stdout}"))
}

#[test]
fn reports_are_json_and_every_backup_is_listed_and_restored() {
    let home = Home::empty(BEAM).unwrap();
    fs::write(home.path().join("a.nt"), "<urn:a> <urn:p> \"kept\" .\n").unwrap();
    fs::write(home.path().join("b.rdfp"), "TX .\nA <urn:b> <urn:p> \"too\" .\nTC .\n").unwrap();
    let mut server = serve(&home, &["a.nt"]);

    assert!(json(&home, "token create ann")["secret"].is_string());
    assert_eq!(json(&home, "token revoke ann")["revoked"], "ann");
    assert_eq!(json(&home, "topology init --topology other.toml")["file"], "other.toml");
    assert_eq!(json(&home, "patch b.rdfp")["inserts"], 1);
    assert_eq!(json(&home, "config set prefix.ex http://example.org/")["key"], "prefix.ex");
    assert_eq!(json(&home, "config unset prefix.ex")["was_set"], true);
    assert_eq!(json(&home, "index add --predicate urn:p --no-wait")["added"][0], "urn:p");
    assert_eq!(json(&home, "index drop --predicate urn:p")["dropped"][0], "urn:p");
    assert_eq!(json(&home, "export all.nt --format nt")["facts"], 2);
    fails(&home.run(&["export", "--output", "json"]), 1, &["--format jsonld"]);
    assert_eq!(json(&home, "log read --from 1 --count 1")["index"], 1);
    assert!(json(&home, "log backup log")["added_entries"].as_u64() > Some(0));
    assert_eq!(json(&home, "log verify-backup log")["intact"], true);
    assert_eq!(json(&home, "backup key new.key")["file"], "new.key");

    // A path gives a directory backup, and a URL a continuous one, as --follow does.
    let directory = home.path().join("once").display().to_string();
    let continuous = format!("file://{}", home.path().join("continuous").display());
    for backup in [&directory, &continuous] {
        let written = json(&home, &format!("backup {backup}"));
        assert!(written["restorable"][0]["last"].is_string(), "{written}");
        assert_eq!(
            json(&home, &format!("backup list {backup}"))["restorable"],
            written["restorable"]
        );
        assert_eq!(json(&home, &format!("verify-backup {backup}"))["intact"], true);
    }
    assert_eq!(
        json(&home, &format!("backup prune {continuous} --keep 1h --plan"))["applied"],
        false
    );
    server.stop().unwrap();

    for backup in [&directory, &continuous] {
        let restored = Home::empty(BEAM).unwrap();
        let _server = serve(&restored, &["--restore-from", backup]);
        assert_eq!(
            succeeds(&restored.run(&["query", "ASK { <urn:b> <urn:p> \"too\" }"])),
            "true\n"
        );
    }
}
