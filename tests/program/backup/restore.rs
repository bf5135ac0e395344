//! Restores as docs/recover/restore.md shows them.

use super::single_node::{SingleNode, copy_sample, sample_node};
use crate::processes::{Home, Nodes, fails, succeeds, text};
use beam_testbed::eventually;
use beam_wire::Role;
use std::fs;
use std::process::Output;

/// The sample is a backup of the cluster `sample` with two epochs.
const SAMPLE: &str = "--restore-from continuous/bucket --key continuous/sample.key";

/// A directory without a topology.
fn empty_folder() -> SingleNode {
    SingleNode { node: None, home: Home::empty() }
}

/// Starts `beam serve`. Returns what it has printed until it was ready.
fn serve(site: &mut SingleNode, flags: &str) -> String {
    site.node.insert(site.home.serve(flags).process).output()
}

fn epoch(version: &str) -> u64 {
    version.split_once('.').unwrap().0.parse().unwrap()
}

/// The flags that a refusal advises.
fn advised_flags(refusal: &str) -> &str {
    refusal.split_once("start with ").unwrap().1.split_once(". ").unwrap().0
}

#[test]
fn a_directory_backup_is_listed_and_restored_like_a_continuous_one() {
    let mut live = SingleNode::new(&[]);
    live.start("");
    let backup = live.home.path("backup").display().to_string();
    live.insert_in("default", 1);
    succeeds(&live.run(&format!("backup {backup}")));
    let second = live.insert_in("default", 2);
    let third = live.insert_in("default", 3);
    succeeds(&live.run(&format!("backup {backup}")));
    assert!(succeeds(&live.run("backup list backup")).ends_with(&format!(" to {third}\n")));
    assert!(succeeds(&live.run(&format!("verify-backup file://{backup}"))).contains("intact"));
    fails(&live.run("backup topology.toml"), 1, &["topology.toml is a file"]);
    fails(&live.run("verify-backup topology.toml"), 1, &["found no backup"]);

    let mut successor = empty_folder();
    let flags = format!("--restore-from {backup}");
    fails(
        &successor.run(&format!("serve --follow {backup}")),
        1,
        &["needs a continuous backup", "--copy"],
    );
    fails(&successor.run(&format!("serve {flags} --to -1m")), 1, &["give --to a version"]);
    fails(&successor.run(&format!("serve {flags} --to 1.999")), 1, &["It has versions 1."]);
    assert!(!successor.home.path("topology.toml").exists(), "a refusal leaves no database");
    assert!(serve(&mut successor, &flags).contains("as the successor"));
    let earlier_epoch = epoch(&successor.insert_in("default", 4));
    successor.has("1 2 3 4");
    succeeds(&successor.run(&format!("backup {backup}")));

    let mut copy = empty_folder();
    let flags = format!("{flags} --to {second}");
    fails(&copy.run(&format!("serve {flags}")), 1, &[&format!("--discard-epoch {earlier_epoch}")]);
    assert!(serve(&mut copy, &format!("{flags} --copy")).contains("as a copy"));
    assert!(epoch(&copy.insert_in("default", 5)) > earlier_epoch);
    copy.has("1 2 5");

    copy.node = None;
    fails(&copy.run(&format!("serve {flags}")), 1, &["has a copy from"]);
}

#[test]
fn a_database_whose_parts_are_damaged_is_never_called_ready() {
    let site = empty_folder();
    copy_sample(&site.home, "continuous", "continuous");
    for part in fs::read_dir(site.home.path("continuous/bucket/segments")).unwrap() {
        fs::write(part.unwrap().path(), "damaged").unwrap();
    }

    let output = site.run(&format!("serve --listen 127.0.0.1:0 {SAMPLE}"));
    fails(&output, 1, &["bucket/segments/", "beam verify-backup"]);
    assert!(!text(&output).contains("Ready."), "{}", text(&output));
}

#[test]
fn the_nodes_of_a_cluster_take_other_flags_after_a_refusal_and_ask_their_peers_first() {
    let mut cluster = Nodes::prepare(sample_node().node("view", "va", &[Role::View]), SAMPLE);
    copy_sample(&cluster.home, "continuous", "continuous");

    // The advice spells the version in another way, so the next start has other flags.
    let refused = cluster.command("db", "--to 1.06").output().unwrap();
    fails(&refused, 1, &["has lived on in epoch"]);
    let refusal = text(&refused);
    let flags = advised_flags(&refusal);
    cluster.run_with("db", flags);
    cluster.home.run_until_success(&["query", "ASK { ?s ?p ?o }"]);

    fs::remove_dir_all(cluster.home.path("continuous/bucket")).unwrap();
    cluster.run_with("view", flags);
    let status = || cluster.home.run("status");
    let both_serve = |output: &Output| text(output).matches(" serving ").count() == 2;
    eventually("both views serve").sees_blocking(status, both_serve).unwrap();
}
