//! `beam log recover` beside a backup that has more than the nodes.

use super::single_node::SingleNode;
use crate::processes::{fails, succeeds};
use beam_testbed::eventually;
use std::fs;
use std::process::Output;

/// Starts a node whose log is empty, and returns the first output of the command that has found its
/// view.
fn start_and_plan(site: &mut SingleNode) -> Output {
    site.spawn_node("");
    let has_plan = |output: &Output| String::from_utf8_lossy(&output.stdout).contains(" backup ");
    eventually("a recovery is planned").sees_blocking(|| site.run("log recover"), has_plan).unwrap()
}

#[test]
fn a_recovery_gives_up_no_archived_write_unless_it_is_told_to() {
    let mut site = SingleNode::new(&[]);
    let home = site.home.directory().to_owned();
    let url = home.join("bucket").display().to_string();
    succeeds(&site.run("backup key secret"));
    site.start("");
    succeeds(&site.update("", "INSERT DATA { [] <urn:p> 1 }"));
    site.has("1");
    site.node.take().unwrap().stop().unwrap();
    succeeds(&site.home.shell("cp -a data/view old-view").output().unwrap());

    site.start("");
    let writer = site.home.spawn(&format!("backup {url} --key secret --follow"));
    site.await_backup();
    succeeds(&site.update("--archived", "INSERT DATA { [] <urn:p> 2 }"));
    drop(writer);

    // Only the older view survives, but the node still knows of the backup.
    site.node = None;
    fs::remove_dir_all(home.join("data/view")).unwrap();
    fs::rename(home.join("old-view"), home.join("data/view")).unwrap();
    succeeds(&site.run("log rebuild --data data"));
    let restore = format!("--restore-from {url}");
    fails(&start_and_plan(&mut site), 1, &["would lose the entries after", &restore]);

    let forced = succeeds(&site.run(&format!("log recover --without-backup {url}/")));
    assert!(forced.contains("--take-over"), "{forced}");
    let token = forced.split_whitespace().next_back().unwrap();
    fails(
        &site.run(&format!("log recover --apply {token}")),
        1,
        &["nothing was changed", &restore],
    );
    fails(&site.run("log recover --backup misspelt"), 1, &["misspelt cannot be used: it is empty"]);

    // Now the node knows of no backup.
    site.node = None;
    fs::remove_dir_all(home.join("data/log")).unwrap();
    assert!(succeeds(&start_and_plan(&mut site)).contains("No backup was read"));
    fails(&site.run("log recover --backup bucket --key secret"), 1, &[&restore]);

    site.node = None;
    fs::rename(home.join("data"), home.join("old-data")).unwrap();
    site.start(&format!("{restore} --key secret"));
    site.has("1 2");
}
