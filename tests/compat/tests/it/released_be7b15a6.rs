//! The data directory and both backups of commit be7b15a6 open with both databases, their indexes,
//! a shape and a receipt.

use crate::cluster::Home;
use crate::released::{Gateway, assert_default_and_shop};
use crate::stored::RELEASED_BE7B15A6;
use crate::{restore, restore_bucket};

/// The version whose facts are in `past.tsv.zst`.
const PAST: &str = "1.56";

#[test]
fn the_data_opens_with_its_past_and_its_tokens() {
    let Some(sample) = RELEASED_BE7B15A6.or_skip() else { return };
    let home = Home::of_topology(&sample.file("topology.toml"));
    sample.unpack("beam-data.tar.zst", home.path());
    let mut cluster = home.start();

    // The past comes first: a write advances the time of the log, and the history ends by that
    // time.
    sample.assert_rows(&home, PAST, "past.tsv.zst");
    assert_default_and_shop(sample, &home, "1.58");

    let gateway = Gateway::start(&home);
    gateway.assert_token_is_accepted();
    gateway.assert_status("/db/shop/sparql", None, "200");
    gateway.assert_status("/sparql", None, "401");

    home.run_until_success(&["verify"]).unwrap();
    cluster.stop().unwrap();
}

#[test]
fn the_backup_in_a_directory_is_restored() {
    let Some(sample) = RELEASED_BE7B15A6.or_skip() else { return };
    let home = restore(sample);
    let mut cluster = home.start();

    assert_default_and_shop(sample, &home, "latest");
    cluster.stop().unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_encrypted_continuous_backup_is_restored_to_two_versions() {
    let Some(sample) = RELEASED_BE7B15A6.or_skip() else { return };
    assert_default_and_shop(
        sample,
        &restore_bucket(sample, "bucket.key", "latest").await.home,
        "latest",
    );

    let past = restore_bucket(sample, "bucket.key", PAST).await;
    sample.assert_rows(&past.home, "latest", "past.tsv.zst");
}
