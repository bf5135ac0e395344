//! The data directory and both backups of command format 4 and layout 4 open with their databases,
//! settings and indexes.

use crate::cluster::Home;
use crate::stored::FORMAT_4;
use crate::{restore, restore_bucket};
use beam_testbed::output::{fails, succeeds};
use serde_json::Value;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::SystemTime;

const PREFIXES: &str = "PREFIX geo: <http://www.opengis.net/ont/geosparql#> \
                        PREFIX geof: <http://www.opengis.net/def/function/geosparql/>";
const WINDOW: &str = "'POLYGON((2.4 2.4, 4.6 2.4, 4.6 3.6, 2.4 3.6, 2.4 2.4))'^^geo:wktLiteral";
/// The index also lists `p33`, which was deleted.
const IN_WINDOW: &str = "json p43 park swapped";

/// The topology has no other views than the stored ones, so their files give all answers.
#[test]
fn the_data_opens_and_only_its_spatial_indexes_are_built_again() {
    let home = Home::of_topology(&FORMAT_4.file("topology.toml"));
    FORMAT_4.unpack("beam-data.tar.zst", home.path());
    let stored = index_files(&home);
    let mut cluster = home.start();

    assert_searches_find_their_places(&home);
    let is_on_disk = |index: &&Value| index["percent"] == 100 && index["bytes"].as_u64() > Some(0);
    let ready = || {
        let listed = json(&home.succeeds(&["index", "list", "--output", "json"]));
        listed["indexes"].as_array().unwrap().iter().filter(is_on_disk).count()
    };
    beam_testbed::eventually("all indexes are on disk")
        .sees_blocking(ready, |count| *count == 4)
        .unwrap();
    let plan = home.succeeds(&["query", "--explain", &select(&intersecting("geo:asWKT", WINDOW))]);
    assert!(plan.contains("spatial index"), "{plan}");
    assert_content(&home);

    FORMAT_4.assert_rows_of(&home, "catalogue", "latest", "catalogue.tsv.zst");
    let things = [
        "query",
        "SELECT ?s { ?s a <http://example.org/Thing> }",
        "--format",
        "csv",
        "--database",
        "catalogue",
    ];
    assert_eq!(home.succeeds(&things).lines().skip(1).count(), 8999);
    home.run_until_success(&["verify"]).unwrap();
    home.succeeds(&["verify", "--scan"]);

    cluster.stop().unwrap();
    let now = index_files(&home);
    let kept = stored.iter().filter(|(path, time)| now.get(*path) == Some(time)).count();
    assert!(
        0 < kept && kept < stored.len() && now.len() == stored.len(),
        "{stored:#?} have become {now:#?}"
    );
}

#[test]
fn the_backup_in_a_directory_is_restored() {
    let home = restore(FORMAT_4);
    let mut cluster = home.start();
    assert_content(&home);
    home.run_until_success(&["verify"]).unwrap();
    cluster.stop().unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_encrypted_continuous_backup_is_restored() {
    let key = FORMAT_4.file("bucket.key");
    assert_content(&restore_bucket(FORMAT_4, key.to_str().unwrap(), "latest").await.home);
}

#[test]
fn tokens_keep_their_databases() {
    let home = Home::of_topology(&FORMAT_4.file("topology.toml"));
    let file = FORMAT_4.file("tokens.json");
    let listed = json(&home.succeeds(&[
        "token",
        "list",
        "--tokens",
        file.to_str().unwrap(),
        "--output",
        "json",
    ]));
    assert_eq!(listed["tokens"][0]["databases"]["only"][0], "shop");
    assert_eq!(listed["tokens"][1]["databases"], "all");
}

fn json(text: &str) -> Value {
    serde_json::from_str(text).unwrap()
}

/// The files of all indexes, each with the time at which it was written.
fn index_files(home: &Home) -> BTreeMap<PathBuf, SystemTime> {
    let list = |view| {
        std::fs::read_dir(home.data_of(view).join("view/segments")).unwrap().map(Result::unwrap)
    };
    let files = ["view-va-1a", "view-va-2a"].into_iter().flat_map(list);
    let indexes = files.filter(|file| file.path().extension().is_some_and(|kind| kind == "index"));
    indexes.map(|file| (file.path(), file.metadata().unwrap().modified().unwrap())).collect()
}

/// Checks what the data and both backups have in common.
fn assert_content(home: &beam_testbed::Home) {
    FORMAT_4.assert_complete(home, "latest");
    assert_searches_find_their_places(home);

    let in_shop =
        |arguments: &[&str]| succeeds(&home.run(&[arguments, &["--database", "shop"]].concat()));
    let objects = "SELECT ?o { { ?s ?p ?o } UNION { GRAPH ?g { ?s ?p ?o } } }";
    assert_eq!(
        Vec::from_iter(in_shop(&["query", objects, "--format", "csv"]).lines()),
        ["o", "shop", "shop"]
    );
    assert!(in_shop(&["config", "get", "prefix.ex"]).contains("http://example.org/"));
    let receipt = "ASK { GRAPH <urn:beam:config> { ?key <urn:beam:receipt:sample> ?text } }";
    assert_eq!(in_shop(&["query", receipt]), "true\n");

    fails(
        &home.run(&["query", objects, "--database", "gone"]),
        1,
        &["there is no database `gone`"],
    );
}

fn assert_searches_find_their_places(home: &beam_testbed::Home) {
    let run = |pattern: &str| home.run(&["query", &select(pattern), "--format", "csv"]);
    let found = |pattern: &str| {
        let rows = succeeds(&run(pattern)).replace("http://example.org/", "");
        Vec::from_iter(rows.lines().skip(1)).join(" ")
    };

    // The label is "Running dogs", so only an index with stems finds it.
    assert_eq!(found("?s <http://jena.apache.org/text#query> (rdfs:label 'dog')"), "park");
    assert_eq!(found(&intersecting("geo:asWKT", WINDOW)), IN_WINDOW);
    assert_eq!(found(&format!("?s geo:sfWithin {WINDOW}")), IN_WINDOW);
    assert_eq!(found(&intersecting("geo:asWKT", "'POINT(0 -60)'^^geo:wktLiteral")), "ferry");

    let projected =
        "'<http://www.opengis.net/def/crs/EPSG/0/3857> POINT(500000 600000)'^^geo:wktLiteral";
    assert_eq!(found(&intersecting("ex:outline", projected)), "projected");
    assert_eq!(
        found(&intersecting("ex:outline", "'BOX(4.4 5.3,4.6 5.5)'^^geo:wktLiteral")),
        "projected"
    );
    assert_eq!(
        found("?s ex:drawing ?shape FILTER(geof:sfEquals(?shape, ''^^geo:wktLiteral))"),
        "unserved"
    );
}

fn intersecting(predicate: &str, geometry: &str) -> String {
    format!("?s {predicate} ?shape FILTER(geof:sfIntersects(?shape, {geometry}))")
}

fn select(pattern: &str) -> String {
    format!("{PREFIXES} SELECT ?s {{ {pattern} }} ORDER BY ?s")
}
