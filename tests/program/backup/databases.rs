//! The commands that read, restore or erase one database of several.

use super::single_node::SingleNode;
use crate::processes::{fails, succeeds, text};

/// The objects that `beam export` writes.
fn exported(site: &SingleNode, options: &str) -> String {
    let quads = succeeds(&site.run(&format!("export {options}")));
    let mut values = Vec::from_iter(quads.lines().map(|quad| quad.split('"').nth(1).unwrap()));
    values.sort_unstable();
    values.join(" ")
}

#[test]
fn one_database_is_exported_restored_and_erased_while_the_others_stay() {
    let mut site = SingleNode::new(&[]);
    site.start("");
    let url = format!("file://{}", site.home.path("bucket").display());
    site.insert_in("default", 1);
    succeeds(&site.run("database create shop"));
    let first = site.insert_in("shop", 2);
    succeeds(&site.run(&format!("backup {url}")));
    succeeds(&site.run("backup directory"));
    let last = site.insert_in("shop", 3);
    assert_eq!(
        [exported(&site, "--database shop"), exported(&site, "--database default")],
        ["2 3", "1"]
    );
    assert!(
        succeeds(&site.run("verify --checksum --database shop")).contains("  2 facts at version")
    );
    fails(&site.run("export --database blog"), 1, &["there is no database `blog`"]);

    succeeds(&site.run("database drop shop --yes"));
    assert_eq!(exported(&site, &format!("--database shop --at {first}")), "2");
    let entries = succeeds(&site.run("log read --from 1"));
    let words =
        ["creation of database ", "with the name `shop`", "in database ", "drop of database "];
    assert!(words.iter().all(|words| entries.contains(words)), "{entries}");

    // Both kinds of backup bring it back.
    succeeds(&site.run(&format!("backup {url}")));
    assert!(succeeds(&site.run("backup directory")).contains(", 2 databases, "));
    site.insert_in("default", 4);
    let advice = format!("last existed at version {last}");
    fails(
        &site.run(&format!("database copy shop shop --from {url}")),
        1,
        &["only `default`", &advice],
    );
    succeeds(&site.run(&format!("database copy shop shop --from {url} --at {last}")));
    site.has_in("shop", "2 3");
    site.has_in("default", "1 4");
    assert_eq!(exported(&site, &format!("--from directory --database shop --at {last}")), "2 3");
    fails(&site.run("export --from directory --at -1m"), 1, &["give --at a version"]);
    let mut names =
        site.home.directory().read_dir().unwrap().map(|entry| entry.unwrap().file_name());
    assert_eq!(names.find(|name| name.to_string_lossy().starts_with("beam-extract")), None);

    // The patch of one database names what has happened to the others.
    let of_any = site.run(&format!("backup diverged --since {first}"));
    fails(&of_any, 1, &["`shop` was dropped after", "--into DIR"]);
    let diverged = site.run(&format!("backup diverged --since {first} --database default"));
    assert_eq!(succeeds(&diverged).lines().filter(|row| row.starts_with("A <urn:s>")).count(), 1);
    let words = ["`shop` was dropped after", "`shop` was created after", "with --database shop"];
    assert!(words.iter().all(|words| text(&diverged).contains(words)), "{}", text(&diverged));
    let patch = succeeds(&site.run(&format!("backup diverged --since {first} --database shop")));
    assert_eq!(patch.lines().filter(|row| row.starts_with("A <urn:s>")).count(), 2);

    assert!(succeeds(&site.run("erase --database shop --plan")).contains("of the database `shop`"));
    assert!(
        succeeds(&site.run("erase --database shop --yes"))
            .contains("in the database `shop` up to version")
    );
    assert!(!site.run(&format!("export --database shop --at {first}")).status.success());
    assert_eq!(exported(&site, &format!("--at {first}")), "1");

    site.node = None;
    assert_eq!(exported(&site, "--data data --database shop"), "2 3");
    assert_eq!(exported(&site, &format!("--data data --at {first}")), "1");
    fails(
        &site.run("export --data data --database blog"),
        1,
        &["no database `blog`, only `default`, `shop`"],
    );
}
