//! Commands that run while their database is restored, and the writes of an old site in several
//! databases.

use super::single_node::SingleNode;
use crate::processes::{await_exit, fails, succeeds};
use rustix::process::Signal;
use std::fs;

impl SingleNode {
    fn back_up(&self) -> String {
        let url = format!("file://{}", self.home.path("bucket").display());
        succeeds(&self.run(&format!("backup {url}")));
        url
    }

    fn lose_and_restore(&mut self, url: &str) {
        self.node = None;
        fs::remove_dir_all(self.home.path("data")).unwrap();
        self.start(&format!("--restore-from {url}"));
    }
}

#[test]
fn a_load_of_several_files_fails_if_a_restore_has_taken_some() {
    const FILES: usize = 2000;
    let mut site = SingleNode::new(&[]);
    site.start("");
    let url = site.back_up();
    (0..FILES).for_each(|n| {
        site.home.write(&format!("files/{n:04}.nt"), format!("<urn:s{n}> <urn:q> \"{n}\" .\n"))
    });

    let mut load = site.home.spawn("load files --batch 1 --in-flight 1");
    let has_some = || succeeds(&site.run("query ASK{<urn:s3>?p?o}")).contains("true");
    load.wait_until("some files are loaded", |_| has_some()).unwrap();
    load.signal(Signal::STOP).unwrap();
    site.lose_and_restore(&url);
    load.signal(Signal::CONT).unwrap();
    assert!(!await_exit(&mut load).success(), "{load}");
    assert!(load.output().contains("has lost facts of this load"), "{load}");

    succeeds(&site.run("load files"));
    assert_eq!(site.home.rows("SELECT (COUNT(*) AS ?n) { ?s <urn:q> ?o }"), FILES.to_string());
}

#[test]
fn an_idle_follower_applies_again_what_a_restore_has_lost() {
    let mut site = SingleNode::new(&[]);
    site.start("");
    let patch = |value| format!("TX .\nA <urn:s> <urn:p> \"{value}\" .\nTC .\n");
    site.home.write("patches/1.rdfp", patch(1));
    let _follower = site.home.spawn("patch --follow patches");
    site.has("1");
    let url = site.back_up();
    site.home.write("patches/2.rdfp", patch(2));
    site.has("1 2");

    site.lose_and_restore(&url);
    site.has("1 2");
}

#[test]
fn one_command_saves_the_writes_of_all_databases_and_one_applies_them() {
    let mut site = SingleNode::new(&[]);
    site.start("");
    for name in ["written", "dropped", "replaced", "quiet", "erased"] {
        succeeds(&site.run(&format!("database create {name}")));
        site.insert_in(name, 1);
    }
    let fork = site.insert_in("default", 1);
    let url = site.back_up();
    for line in [
        "drop dropped --yes",
        "drop replaced --yes",
        "create replaced",
        "create created",
        "create brief",
        "drop brief --yes",
    ] {
        succeeds(&site.run(&format!("database {line}")));
    }
    for name in ["default", "written", "replaced", "created", "erased"] {
        site.insert_in(name, 2);
    }
    succeeds(&site.run("erase --database erased --yes"));
    let save = format!("backup diverged --since {fork} --into saved");
    fails(&site.run(&save), 1, &["the changes of `erased` are NOT saved"]);
    fails(&site.run(&save), 1, &["saved is not empty"]);

    site.lose_and_restore(&url);
    fails(
        &site.run("backup apply saved --yes"),
        1,
        &["erased.rdfp is missing, so nothing was changed"],
    );
    site.home.write("saved/erased.rdfp", "TX .\nA <urn:s> <urn:p> \"2\" .\nTC .\n");
    assert!(!site.run("backup apply saved").status.success(), "a drop needs consent");
    for _ in 0..2 {
        // The second restore loses what was applied.
        site.lose_and_restore(&url);
        succeeds(&site.run("backup apply saved --yes"));
        for (name, values) in [
            ("default", "1 2"),
            ("written", "1 2"),
            ("replaced", "2"),
            ("created", "2"),
            ("quiet", "1"),
        ] {
            site.has_in(name, values);
        }
        let list = succeeds(&site.run("database list"));
        assert!(!list.contains("dropped ") && !list.contains("brief"), "{list}");
    }

    site.insert_in("replaced", 3);
    assert!(succeeds(&site.run("backup apply saved --yes")).contains("skip `replaced`"));
    site.has_in("replaced", "2 3");
}
