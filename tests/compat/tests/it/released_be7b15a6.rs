//! The data directory and both backups of commit be7b15a6 open with both databases, their indexes,
//! a shape and a receipt.

use crate::cluster::Home;
use crate::released::{Gateway, assert_index_and_shape_work};
use crate::stored::{RELEASED_BE7B15A6, Sample};
use crate::{restore, restore_bucket};
use beam_testbed::output::{fails, succeeds};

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
    assert_content(sample, &home, "1.58");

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

    assert_content(sample, &home, "latest");
    cluster.stop().unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_encrypted_continuous_backup_is_restored_to_two_versions() {
    let Some(sample) = RELEASED_BE7B15A6.or_skip() else { return };
    assert_content(sample, &restore_bucket(sample, "bucket.key", "latest").await.home, "latest");

    let past = restore_bucket(sample, "bucket.key", PAST).await;
    sample.assert_rows(&past.home, "latest", "past.tsv.zst");
}

/// Checks the last state of both databases, and then writes to `default`.
fn assert_content(sample: Sample, home: &beam_testbed::Home, at: &str) {
    sample.assert_complete(home, at);
    sample.assert_rows_of(home, "shop", at, "shop.tsv.zst");
    fails(
        &home.run(&["query", "ASK {}", "--database", "gone"]),
        1,
        &["there is no database `gone`"],
    );

    // The subject is the hash of the idempotency key `sample`.
    let receipt = "ASK { GRAPH <urn:beam:config> { \
                   <urn:beam:key:753fded111b1e694a6a4fda03a91faeb> <urn:beam:receipt:1> ?text } }";
    assert_eq!(succeeds(&home.run(&["query", receipt])), "true\n");

    assert_shop_has_its_union_and_its_spatial_index(home);
    assert_index_and_shape_work(home);
}

fn assert_shop_has_its_union_and_its_spatial_index(home: &beam_testbed::Home) {
    let in_shop =
        |arguments: &[&str]| succeeds(&home.run(&[arguments, &["--database", "shop"]].concat()));
    assert_eq!(in_shop(&["config", "get", "union-default-graph"]).trim(), "true");

    let window = "PREFIX geo: <http://www.opengis.net/ont/geosparql#>
        PREFIX geof: <http://www.opengis.net/def/function/geosparql/>
        SELECT ?s {
            ?s geo:asWKT ?shape
            FILTER(geof:sfWithin(?shape, 'POLYGON((9.5 19.5, 11.5 19.5, 11.5 20.5, 9.5 20.5, 9.5 19.5))'^^geo:wktLiteral))
        } ORDER BY ?s";
    let found = in_shop(&["query", window, "--format", "csv"]);
    assert_eq!(Vec::from_iter(found.lines()), ["s", "urn:place:1210", "urn:place:1211"]);

    let plan = in_shop(&["query", window, "--explain"]);
    assert!(plan.contains("spatial index"), "{plan}");
}
