//! The data directory and both backups of commit 40c6d41e open with their facts, their text index
//! and their shape.

use crate::cluster::Home;
use crate::released::{Gateway, assert_index_and_shape_work};
use crate::stored::{RELEASED_40C6D41E, Sample};
use crate::{restore, restore_bucket};
use beam_testbed::output::fails;

/// The version whose facts are in `past.tsv.zst`.
const PAST: &str = "1.35";

#[test]
fn the_data_opens_with_its_past_and_its_token() {
    let Some(sample) = RELEASED_40C6D41E.or_skip() else { return };
    let home = Home::of_topology(&sample.file("topology.toml"));
    sample.unpack("beam-data.tar.zst", home.path());
    let mut cluster = home.start();

    // The past comes first: a write advances the time of the log, and the history ends by that
    // time.
    sample.assert_rows(&home, PAST, "past.tsv.zst");
    sample.assert_complete(&home, "1.37");
    Gateway::start(&home).assert_token_is_accepted();
    assert_second_database_leaves_default_alone(sample, &home);
    assert_index_and_shape_work(&home);
    home.run_until_success(&["verify"]).unwrap();
    cluster.stop().unwrap();
}

fn assert_second_database_leaves_default_alone(sample: Sample, home: &Home) {
    fails(&home.run(&["database", "create", "shop"]), 1, &["beam log upgrade 4"]);
    home.run_until_success(&["log", "upgrade", "4"]).unwrap();
    home.run_until_success(&["database", "create", "shop"]).unwrap();

    // In `default`, the shape allows one label.
    let rex = "<http://example.org/rex>";
    let labels = format!(
        "{rex} a <http://example.org/Dog> ; <http://www.w3.org/2000/01/rdf-schema#label> 'a', 'b'"
    );
    home.succeeds(&[
        "update",
        &format!("CLEAR ALL ; INSERT DATA {{ {labels} }}"),
        "--database",
        "shop",
    ]);
    let all = home.succeeds(&[
        "query",
        "SELECT ?s { ?s ?p ?o }",
        "--format",
        "tsv",
        "--database",
        "shop",
    ]);
    assert_eq!(Vec::from_iter(all.lines()), ["?s", rex, rex, rex]);

    sample.assert_complete(home, "latest");
}

#[test]
fn the_backup_in_a_directory_is_restored() {
    let Some(sample) = RELEASED_40C6D41E.or_skip() else { return };
    let home = restore(sample);
    let mut cluster = home.start();

    sample.assert_complete(&home, "latest");
    assert_index_and_shape_work(&home);
    cluster.stop().unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_encrypted_continuous_backup_is_restored_to_two_versions() {
    let Some(sample) = RELEASED_40C6D41E.or_skip() else { return };
    for (version, rows) in [("latest", "all.tsv.zst"), (PAST, "past.tsv.zst")] {
        let cluster = restore_bucket(sample, "bucket.key", version).await;
        sample.assert_rows(&cluster.home, "latest", rows);
        assert_index_and_shape_work(&cluster.home);
    }
}
