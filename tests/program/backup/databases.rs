//! The commands that read, restore or erase one database of several.

use super::Site;
use beam_testbed::output::{fails, succeeds, text};
use serde_json::Value;

impl Site {
    pub fn has_in(&self, database: &str, values: &str) {
        let mut query = self.command(&format!("query --format csv --database {database}"));
        let found =
            succeeds(&query.arg("SELECT ?o { ?s <urn:p> ?o } ORDER BY ?o").output().unwrap());
        assert_eq!(Vec::from_iter(found.lines().skip(1)).join(" "), values, "in {database}");
    }

    /// Returns the version of the write.
    pub fn insert_in(&self, database: &str, value: u32) -> String {
        let update = format!("INSERT DATA {{ <urn:s> <urn:p> {value} }}");
        let output = self.update(&format!("--json --database {database}"), &update);
        let reply: Value = serde_json::from_str(&succeeds(&output)).unwrap();
        format!("{}.{}", reply["epoch"], reply["index"])
    }

    /// The objects that `beam export` writes.
    fn exported(&self, options: &str) -> String {
        let quads = succeeds(&self.run(&format!("export {options}")));
        let mut values = Vec::from_iter(quads.lines().map(|quad| quad.split('"').nth(1).unwrap()));
        values.sort_unstable();
        values.join(" ")
    }
}

#[test]
fn one_database_is_exported_restored_and_erased_while_the_others_stay() {
    let mut site = Site::new(&[]);
    site.start("");
    let url = format!("file://{}/bucket", site.home.path().display());
    site.insert_in("default", 1);
    succeeds(&site.run("database create shop"));
    let first = site.insert_in("shop", 2);
    succeeds(&site.run(&format!("backup {url}")));
    succeeds(&site.run("backup directory"));
    let last = site.insert_in("shop", 3);
    assert_eq!(
        [site.exported("--database shop"), site.exported("--database default")],
        ["2 3", "1"]
    );
    assert!(
        succeeds(&site.run("verify --checksum --database shop")).contains("  2 facts at version")
    );
    fails(&site.run("export --database blog"), 1, &["there is no database `blog`"]);

    succeeds(&site.run("database drop shop --yes"));
    assert_eq!(site.exported(&format!("--database shop --at {first}")), "2");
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
    assert_eq!(site.exported(&format!("--from directory --database shop --at {last}")), "2 3");
    fails(&site.run("export --from directory --at -1m"), 1, &["give --at a version"]);
    let mut names = site.home.path().read_dir().unwrap().map(|entry| entry.unwrap().file_name());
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
    assert_eq!(site.exported(&format!("--at {first}")), "1");

    site.node = None;
    assert_eq!(site.exported("--data data --database shop"), "2 3");
    assert_eq!(site.exported(&format!("--data data --at {first}")), "1");
    fails(
        &site.run("export --data data --database blog"),
        1,
        &["no database `blog`, only `default`, `shop`"],
    );
}
