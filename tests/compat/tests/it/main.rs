//! The data directories and backups of earlier versions open with the same content, and
//! [programs] that follow the docs of 0.3.0 keep working.

mod cluster;
mod conversion;
mod format4;
mod format5;
mod programs;
mod released;
mod released_40c6d41e;
mod released_7d04a5d5;
mod released_be7b15a6;
mod restore_from;
mod stopped;
mod stored;

use beam_testbed::output::text;
use beam_testbed::{Processes, TopologyBuilder, name};
use beam_wire::Role;
use cluster::{Home, Nodes};
use stored::{
    A26F149, CHECKSUMS, FENCES, FORMAT_2, FORMAT_3, JOURNAL, LAYOUT_3, RELEASED_99F5686, SEGMENTS,
    STAMPS, Sample,
};

#[test]
fn data_of_a26f149_opens_and_takes_writes_in_a_later_format() {
    let home = Home::new(Nodes { views: &["va"], ..Nodes::all() });
    A26F149.unpack("beam-data.tar.zst", home.path());
    let mut cluster = home.start();
    A26F149.assert_complete(&home, "9");
    home.assert_converted("view-va-1a");

    home.succeeds(&["update", "INSERT DATA { <urn:a> <urn:knows> <urn:b> }"]);
    home.succeeds(&["log", "upgrade", "2"]);
    home.succeeds(&["update", "DROP ALL"]);
    home.succeeds(&["verify", "--scan"]);
    home.succeeds(&["backup", "new-backup"]);
    home.succeeds(&["verify-backup", "new-backup"]);
    A26F149.assert_complete(&home, "9");
    cluster.stop().unwrap();

    home.succeeds(&["log", "verify", "--data", home.data_of("log-ie").to_str().unwrap()]);
}

#[test]
fn the_backup_of_a26f149_is_restored() {
    let home = restore(A26F149);
    home.succeeds(&["verify-backup", "bk"]);
    let mut cluster = home.start();
    A26F149.assert_complete(&home, "latest");
    cluster.stop().unwrap();
}

#[test]
fn the_backup_of_the_log_of_a26f149_is_restored() {
    let home = Home::new(Nodes::with_logs(&["log-va"]));
    A26F149.unpack("backup.tar.zst", home.path());
    home.succeeds(&["log", "verify-backup", "lbk"]);

    let data = home.data_of("log-va");
    let data = data.to_str().unwrap();
    home.succeeds(&["log", "restore", "lbk", "--name", "log-va", "--data", data, "--to", "9"]);
    let mut cluster = home.start();
    A26F149.assert_complete(&home, "latest");
    cluster.stop().unwrap();
}

#[test]
fn data_and_backups_of_format_2_open_with_the_same_content() {
    let home = Home::new(Nodes::with_logs(&["log-va"]));
    FORMAT_2.unpack("beam-data.tar.zst", home.path());
    let mut cluster = home.start();
    // One graph was dropped later.
    FORMAT_2.assert_complete(&home, "10");
    let dropped = "ASK { GRAPH <http://example.com/copy> { ?s ?p ?o FILTER(?s != <urn:a>) } }";
    assert_eq!(home.succeeds(&["query", dropped, "--format", "tsv"]).trim(), "false");
    cluster.stop().unwrap();
    assert_restores(FORMAT_2);
}

#[test]
fn data_and_backups_of_format_3_open_with_the_same_content() {
    let home = Home::new(Nodes::with_logs(&["log-va"]));
    FORMAT_3.unpack("beam-data.tar.zst", home.path());
    let mut cluster = home.start();
    FORMAT_3.assert_complete(&home, "latest");
    cluster.stop().unwrap();
    assert_restores(FORMAT_3);
}

#[test]
fn stamped_data_opens_with_the_same_history() {
    let home = Home::new(Nodes::with_logs(&["log-va"]));
    STAMPS.unpack("beam-data.tar.zst", home.path());
    let mut cluster = home.start();
    STAMPS.assert_complete(&home, "latest");
    let json = |text: &str| {
        serde_json::from_str::<serde_json::Value>(text).unwrap()["transactions"].take()
    };
    let stored = json(&std::fs::read_to_string(STAMPS.file("history.json")).unwrap());
    assert_eq!(json(&home.succeeds(&["history", "--json"])), stored);
    for (transaction, answer) in [(3, "true\n"), (2, "false\n"), (1, "true\n")] {
        let at = stored[transaction]["time"].as_str().unwrap();
        assert_eq!(home.succeeds(&["query", "ASK { ?s ?p 41 }", "--at", at]), answer, "at {at}");
    }
    cluster.stop().unwrap();
    assert_restores(STAMPS);
}

#[test]
fn stored_shapes_still_hold() {
    let home = Home::new(Nodes::with_logs(&["log-va"]));
    FENCES.unpack("beam-data.tar.zst", home.path());
    let mut cluster = home.start();
    let refusal = text(
        &home.command(&["update", "INSERT DATA { <urn:car> <urn:owner> 2 }"]).output().unwrap(),
    );
    assert!(refusal.contains("must be at most 1"), "{refusal}");
    FENCES.assert_complete(&home, "latest");
    cluster.stop().unwrap();
    assert_restores(FENCES);
}

#[test]
fn views_and_backups_with_segments_open_with_the_same_content() {
    let home = Home::new(Nodes::with_logs(&["log-va"]));
    SEGMENTS.unpack("beam-data.tar.zst", home.path());
    let mut cluster = home.start();
    SEGMENTS.assert_complete(&home, "latest");
    ["view-va-1a", "view-va-2a"].into_iter().for_each(|view| home.assert_converted(view));
    cluster.stop().unwrap();
    assert_restores(SEGMENTS);
}

#[test]
fn checksums_in_one_row_are_those_of_the_facts() {
    assert_is_sound(CHECKSUMS, "11,974");
}

/// The log is truncated, so no view could be rebuilt from it.
#[test]
fn views_of_layout_3_open_with_the_same_content() {
    assert_is_sound(LAYOUT_3, "25,427");
}

#[test]
fn data_of_99f5686_has_both_versions_after_writes_and_a_restart() {
    let Some(sample) = RELEASED_99F5686.or_skip() else { return };
    let home = Home::of_topology(&sample.file("topology.toml"));
    sample.unpack("beam-data.tar.zst", home.path());
    let assert_both = || {
        sample.assert_rows(&home, "1.70", "all.tsv.zst");
        sample.assert_rows(&home, "1.65", "past.tsv.zst");
    };
    let mut cluster = home.start();
    home.succeeds(&["update", "INSERT DATA { GRAPH <urn:new> { <urn:s> <urn:p> 1 } }"]);
    home.succeeds(&["update", "DROP ALL"]);
    assert_both();
    for view in
        ["va", "or", "ie"].into_iter().flat_map(|at| [1, 2].map(|part| format!("view-{at}-{part}")))
    {
        home.assert_converted(&view);
    }
    cluster.stop().unwrap();
    let mut cluster = home.start();
    assert_both();
    home.run_until_success(&["verify"]).unwrap();
    let report = home.succeeds(&["verify", "--scan"]);
    assert!(report.contains("all replicas are identical: 0 facts"), "{report}");
    cluster.stop().unwrap();
}

fn assert_is_sound(sample: Sample, facts: &str) {
    let home = Home::new(Nodes::with_logs(&["log-va"]));
    sample.unpack("beam-data.tar.zst", home.path());
    let mut cluster = home.start();
    sample.assert_complete(&home, "latest");
    home.run_until_success(&["verify"]).unwrap();
    let report = home.succeeds(&["verify", "--scan"]);
    assert!(report.contains(&format!("all replicas are identical: {facts} facts")), "{report}");
    cluster.stop().unwrap();
}

fn assert_restores(sample: Sample) {
    let home = restore(sample);
    let mut cluster = home.start();
    sample.assert_complete(&home, "latest");
    cluster.stop().unwrap();
}

/// Restores the backup `bk` of a sample into the directories of a new cluster.
fn restore(sample: Sample) -> Home {
    let home = Home::new(Nodes::with_logs(&["log-va"]));
    sample.unpack("backup.tar.zst", home.path());
    let backup = home.path().join("bk");
    for node in ["log-va", "view-va-1a", "view-va-2a"] {
        let data = home.data_of(node);
        home.succeeds(&[
            "restore",
            backup.to_str().unwrap(),
            "--node",
            node,
            "--data",
            data.to_str().unwrap(),
        ]);
    }
    home
}

/// Restores the encrypted continuous backup `bucket` of a sample into a cluster of one node, and
/// waits until that serves.
async fn restore_bucket(sample: Sample, key: &str, version: &str) -> Processes {
    let builder = TopologyBuilder::new(&["va"]).node("db", "va", &Role::ALL).partition(1, 1);
    let mut topology = builder.build_on_loopback().unwrap();
    topology.cluster = name("beam");
    let mut cluster = Processes::prepare(env!("CARGO_BIN_EXE_beam-today"), topology).await.unwrap();
    sample.unpack("backup.tar.zst", cluster.home.path());

    let node = name("db");
    let mut command = cluster.home.command(&[]);
    command.args(cluster.node_arguments(&node));
    command.args(["--restore-from", "bucket", "--key", key, "--to", version]);
    cluster.spawn(&node, &mut command).unwrap();
    cluster.home.run_until_success(&["status"]).unwrap();
    cluster
}

#[test]
fn entries_in_the_journal_of_a_killed_node_are_found() {
    let home = Home::new(Nodes::with_logs(&["log-va"]));
    JOURNAL.unpack("beam-data.tar.zst", home.path());
    let mut cluster = home.start();
    JOURNAL.assert_complete(&home, "latest");
    cluster.stop().unwrap();
}

#[test]
fn the_log_of_a26f149_is_recovered_from_one_survivor() {
    let home = Home::new(Nodes::with_logs(&["log-va"]));
    A26F149.unpack("beam-data.tar.zst", home.path());
    let mut cluster = home.dev().unwrap();
    // A survivor that has heard a leader within ten seconds may still be wrong about the majority.
    let plan = text(&home.run_until_success(&["log", "recover"]).unwrap());
    let (_, token) = plan.split_once("--apply ").expect("the plan ends with its command");
    home.run_until_success(&["log", "recover", "--apply", &token[..16]]).unwrap();
    A26F149.assert_complete(&home, "latest");
    cluster.stop().unwrap();

    for lost in ["log-or", "log-ie"] {
        std::fs::remove_dir_all(home.data_of(lost)).unwrap();
    }
    home.set_nodes(Nodes::with_logs(&["log-va", "log-or", "log-ie"]));
    let mut cluster = home.start();
    home.succeeds(&["log", "add", "log-or"]);
    home.succeeds(&["log", "add", "log-ie"]);
    home.succeeds(&["log", "promote", "log-or", "log-ie"]);
    A26F149.assert_complete(&home, "latest");
    cluster.stop().unwrap();
}
