//! Restores as docs/recover/restore.md shows them.

use super::{BEAM, Site};
use beam_testbed::output::{fails, succeeds, text};
use beam_testbed::{Home, Process, Processes, TopologyBuilder, eventually, name};
use beam_wire::Role;
use serde_json::Value;
use std::fs;
use std::path::Path;
use std::process::{Command, Output};

const SAMPLE: &str = "--restore-from continuous/bucket --key continuous/sample.key";

impl Site {
    /// A directory without a topology.
    fn empty_folder() -> Site {
        Site { home: Home::empty(BEAM).unwrap(), ..Site::new(&[]) }
    }

    /// Starts `beam serve`. Returns what it has printed until it was ready.
    fn serve_until_ready(&mut self, flags: &str) -> String {
        let mut process =
            Process::spawn(&mut self.command(&format!("serve --listen 127.0.0.1:0 {flags}")))
                .unwrap();
        process.wait_until("it is ready", |output| output.contains("Ready.")).unwrap();
        self.node.insert(process).output()
    }

    /// Returns the epoch and the index of the write.
    fn insert_value(&self, value: u32) -> (u64, u64) {
        let output = self.update("--json", &format!("INSERT DATA {{ [] <urn:p> {value} }}"));
        let reply: Value = serde_json::from_str(&succeeds(&output)).unwrap();
        (reply["epoch"].as_u64().unwrap(), reply["index"].as_u64().unwrap())
    }
}

/// Copies `tests/compat/continuous`, a backup of the cluster `sample` with two epochs.
fn copy_sample(home: &Home) {
    let sample = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/compat/continuous");
    succeeds(&Command::new("cp").arg("-r").args([&sample, home.path()]).output().unwrap());
}

/// The flags that a refusal advises.
fn advised_flags(refusal: &str) -> &str {
    refusal.split_once("start with ").unwrap().1.split_once(". ").unwrap().0
}

#[test]
fn a_directory_backup_is_listed_and_restored_like_a_continuous_one() {
    let mut live = Site::new(&[]);
    live.start("");
    let backup = live.home.path().join("backup").display().to_string();
    live.insert_value(1);
    succeeds(&live.run(&format!("backup {backup}")));
    let (_, second) = live.insert_value(2);
    let (_, third) = live.insert_value(3);
    succeeds(&live.run(&format!("backup {backup}")));
    assert!(succeeds(&live.run("backup list backup")).ends_with(&format!(" to 1.{third}\n")));
    assert!(succeeds(&live.run(&format!("verify-backup file://{backup}"))).contains("intact"));
    fails(&live.run("backup topology.toml"), 1, &["topology.toml is a file"]);
    fails(&live.run("verify-backup topology.toml"), 1, &["found no backup"]);

    let mut successor = Site::empty_folder();
    let flags = format!("--restore-from {backup}");
    fails(
        &successor.run(&format!("serve --follow {backup}")),
        1,
        &["needs a continuous backup", "--copy"],
    );
    fails(&successor.run(&format!("serve {flags} --to -1m")), 1, &["give --to a version"]);
    fails(&successor.run(&format!("serve {flags} --to 1.999")), 1, &["It has versions 1."]);
    assert!(!successor.home.path().join("topology.toml").exists(), "a refusal leaves no database");
    assert!(successor.serve_until_ready(&flags).contains("as the successor"));
    let (earlier_epoch, _) = successor.insert_value(4);
    successor.has("1 2 3 4");
    succeeds(&successor.run(&format!("backup {backup}")));

    let mut copy = Site::empty_folder();
    let flags = format!("{flags} --to 1.{second}");
    fails(&copy.run(&format!("serve {flags}")), 1, &[&format!("--discard-epoch {earlier_epoch}")]);
    assert!(copy.serve_until_ready(&format!("{flags} --copy")).contains("as a copy"));
    assert!(copy.insert_value(5).0 > earlier_epoch);
    copy.has("1 2 5");

    copy.node = None;
    fails(&copy.run(&format!("serve {flags}")), 1, &["has a copy from"]);
}

#[test]
fn a_database_whose_parts_are_damaged_is_never_called_ready() {
    let site = Site::empty_folder();
    copy_sample(&site.home);
    for part in fs::read_dir(site.home.path().join("continuous/bucket/segments")).unwrap() {
        fs::write(part.unwrap().path(), "damaged").unwrap();
    }

    let output = site.run(&format!("serve --listen 127.0.0.1:0 {SAMPLE}"));
    fails(&output, 1, &["bucket/segments/", "beam verify-backup"]);
    assert!(!text(&output).contains("Ready."), "{}", text(&output));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_nodes_of_a_cluster_take_other_flags_after_a_refusal_and_ask_their_peers_first() {
    let builder = TopologyBuilder::new(&["va"]).node("db", "va", &Role::ALL).partition(1, 1);
    let mut topology =
        builder.node("view", "va", &[Role::View]).partition(1, 1).build_on_loopback().unwrap();
    topology.cluster = name("sample");
    let mut cluster = Processes::prepare(BEAM, topology).await.unwrap();
    copy_sample(&cluster.home);
    let command = |cluster: &Processes, node: &str, flags: &str| {
        let mut command = cluster.home.command(&[]);
        command
            .args(cluster.node_arguments(&name(node)))
            .args(SAMPLE.split(' '))
            .args(flags.split(' '));
        command
    };

    // The advice spells the version in another way, so the next start has other flags.
    let refused = command(&cluster, "db", "--to 1.06").output().unwrap();
    fails(&refused, 1, &["has lived on in epoch"]);
    let refusal = text(&refused);
    let flags = advised_flags(&refusal);
    cluster.spawn(&name("db"), &mut command(&cluster, "db", flags)).unwrap();
    cluster.home.run_until_success(&["query", "ASK { ?s ?p ?o }"]).unwrap();

    fs::remove_dir_all(cluster.home.path().join("continuous/bucket")).unwrap();
    cluster.spawn(&name("view"), &mut command(&cluster, "view", flags)).unwrap();
    let status = || cluster.home.run(&["status"]);
    let both_serve = |output: &Output| text(output).matches(" serving ").count() == 2;
    eventually("both views serve").sees_blocking(status, both_serve).unwrap();
}
