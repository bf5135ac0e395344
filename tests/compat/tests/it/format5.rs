//! The data directory, the log alone, and the continuous backup of command format 5 give the same
//! content.

use crate::cluster::Home;
use crate::restore_bucket;
use crate::stored::{FORMAT_4, FORMAT_5};
use beam_testbed::output::succeeds;
use serde_json::Value;

#[test]
fn the_data_opens() {
    let home = unpacked();
    let mut cluster = home.start();
    assert_content(&home);
    home.run_until_success(&["verify"]).unwrap();

    let entries = home.succeeds(&["log", "read", "--from", "15", "--count", "1"]);
    assert!(entries.contains("release of the parts of transaction bb6c8df0"), "{entries}");
    cluster.stop().unwrap();
}

/// Under format 4, entry 10 would be a conflict.
#[test]
fn new_views_reach_the_same_verdicts() {
    let home = unpacked();
    for view in ["view-va-1a", "view-va-2a"] {
        std::fs::remove_dir_all(home.data_of(view)).unwrap();
    }
    let mut cluster = home.start();
    assert_content(&home);
    cluster.stop().unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_encrypted_continuous_backup_is_restored() {
    let key = FORMAT_5.file("bucket.key");
    assert_content(&restore_bucket(FORMAT_5, key.to_str().unwrap(), "latest").await.home);
}

#[test]
fn tokens_keep_their_limits() {
    let home = Home::of_topology(&FORMAT_4.file("topology.toml"));
    let file = FORMAT_5.file("tokens.json");
    let listed =
        home.succeeds(&["token", "list", "--tokens", file.to_str().unwrap(), "--output", "json"]);

    let limits = &serde_json::from_str::<Value>(&listed).unwrap()["tokens"][0]["limits"];
    assert_eq!(limits["max_age_ms"], 200);
    assert_eq!(limits["transfer_timeout_ms"], 600_000);
}

fn unpacked() -> Home {
    let home = Home::of_topology(&FORMAT_4.file("topology.toml"));
    FORMAT_5.unpack("beam-data.tar.zst", home.path());
    home
}

fn assert_content(home: &beam_testbed::Home) {
    FORMAT_5.assert_complete(home, "latest");
    FORMAT_5.assert_rows_of(home, "shop", "latest", "shop.tsv.zst");
    for (setting, value) in [("quota", "20"), ("isolation", "snapshot"), ("title", "The shop")] {
        let found = succeeds(&home.run(&["config", "get", setting, "--database", "shop"]));
        assert!(found.contains(value), "{setting} is {found}");
    }
}
