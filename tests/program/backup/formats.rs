//! The samples in `tests/compat` of bucket objects, and of what log nodes keep about backups.

use super::single_node::{SingleNode, copy_sample};
use crate::processes::{fails, succeeds};
use std::fs;

/// A site whose directory `sample` is a copy of a sample.
fn site_with(sample: &str) -> SingleNode {
    let site = SingleNode::new(&[]);
    copy_sample(&site.home, sample, "sample");
    site
}

/// `continuous` has format 1, is encrypted, and has two epochs. `continuous2` continues it in
/// format 2.
#[test]
fn the_samples_of_both_formats_are_restored() {
    for (sample, goal, values) in [
        ("continuous", "latest", "1 2 4"),
        ("continuous", "1.6 --copy", "1 2 3"),
        ("continuous2", "latest", "1 2 4 5 6"),
    ] {
        let mut site = site_with(sample);
        assert!(
            succeeds(&site.run("verify-backup sample/bucket --key sample/sample.key"))
                .contains("intact")
        );
        site.start(&format!("--restore-from sample/bucket --key sample/sample.key --to {goal}"));
        site.has(values);
    }
}

#[test]
fn a_first_epoch_of_format_1_is_restored_without_its_record() {
    let mut site = site_with("continuous");
    for folder in ["epochs", "log/2754351"] {
        fs::remove_dir_all(site.home.path("sample/bucket").join(folder)).unwrap();
    }
    site.start("--restore-from sample/bucket --key sample/sample.key");
    site.has("1 2 3");
}

/// Writers of format 1 knew no owner.
#[test]
fn a_reader_must_choose_where_two_clusters_have_shared_a_url() {
    let site = site_with("unowned");
    for command in ["list sample/two-branches", "prune sample/two-branches --keep 0s"] {
        fails(
            &site.run(&format!("backup {command}")),
            1,
            &["versions 1.6 and 2402350.9", "--take-over"],
        );
    }

    fails(
        &site.run("backup list sample/two-databases"),
        1,
        &["--log 04e27108bfe8b4e8 or --log c9edd9ecc403103b"],
    );
    let verified = succeeds(&site.run("verify-backup sample/two-databases --log 04e27108bfe8b4e8"));
    assert!(verified.contains("versions 1.4 to 1.4, from 2027-01-01T02:27:01.080Z"), "{verified}");
}

#[test]
fn the_sample_of_a_fence_holds_until_its_backup_is_forgotten() {
    let mut site = site_with("markers");
    site.start("");
    site.node = None;
    fs::copy(site.home.path("sample/ownership"), site.home.path("data/log/ownership")).unwrap();
    site.spawn_node("");
    site.home.run_until_success("query --at recent SELECT*{?s?p?o}");

    let insert = "INSERT DATA { [] <urn:p> 1 }";
    fails(&site.update("", insert), 1, &["is fenced", "/srv/backup"]);
    fails(&site.run("backup forget /srv/backup"), 1, &["--lift-fence"]);
    succeeds(&site.run("backup forget /srv/backup --lift-fence"));
    succeeds(&site.update("", insert));
}
