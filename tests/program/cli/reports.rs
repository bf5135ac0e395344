//! Reports as JSON, and the backups that a new user makes.

use crate::processes::{Home, fails, succeeds};

#[test]
fn reports_are_json_and_every_backup_is_listed_and_restored() {
    let home = Home::empty();
    home.write("a.nt", "<urn:a> <urn:p> \"kept\" .\n");
    home.write("b.rdfp", "TX .\nA <urn:b> <urn:p> \"too\" .\nTC .\n");
    let mut server = home.serve("a.nt");

    assert!(home.json("token create ann")["secret"].is_string());
    assert_eq!(home.json("token revoke ann")["revoked"], "ann");
    assert_eq!(home.json("topology init --topology other.toml")["file"], "other.toml");
    assert_eq!(home.json("patch b.rdfp")["inserts"], 1);
    assert_eq!(home.json("config set prefix.ex http://example.org/")["key"], "prefix.ex");
    assert_eq!(home.json("config unset prefix.ex")["was_set"], true);
    assert_eq!(home.json("index add --predicate urn:p --no-wait")["added"][0], "urn:p");
    assert_eq!(home.json("index drop --predicate urn:p")["dropped"][0], "urn:p");
    assert_eq!(home.json("export all.nt --format nt")["facts"], 2);
    fails(&home.run("export --output json"), 1, &["--format jsonld"]);
    assert_eq!(home.json("log read --from 1 --count 1")["index"], 1);
    assert!(home.json("log backup log")["added_entries"].as_u64() > Some(0));
    assert_eq!(home.json("log verify-backup log")["intact"], true);
    assert_eq!(home.json("backup key new.key")["file"], "new.key");

    // A path gives a directory backup, and a URL a continuous one, as --follow does.
    let directory = home.path("once").display().to_string();
    let continuous = format!("file://{}", home.path("continuous").display());
    for backup in [&directory, &continuous] {
        let written = home.json(&format!("backup {backup}"));
        assert!(written["restorable"][0]["last"].is_string(), "{written}");
        assert_eq!(
            home.json(&format!("backup list {backup}"))["restorable"],
            written["restorable"]
        );
        assert_eq!(home.json(&format!("verify-backup {backup}"))["intact"], true);
    }
    assert_eq!(home.json(&format!("backup prune {continuous} --keep 1h --plan"))["applied"], false);
    server.process.stop().unwrap();

    for backup in [&directory, &continuous] {
        let restored = Home::empty();
        let _server = restored.serve(&["--restore-from", backup]);
        assert_eq!(
            succeeds(&restored.run(&["query", "ASK { <urn:b> <urn:p> \"too\" }"])),
            "true\n"
        );
    }
}
