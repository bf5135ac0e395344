//! The views that earlier versions have stored are exported without a cluster.

use crate::cluster::{Home, Nodes};
use crate::stored::{A26F149, FORMAT_2, SEGMENTS};
use beam_testbed::output::text;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

/// The size of every file below a directory, and when it was changed.
fn files(directory: &Path, found: &mut BTreeMap<PathBuf, (u64, SystemTime)>) {
    for entry in std::fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        let metadata = path.metadata().unwrap();
        found.insert(path.clone(), (metadata.len(), metadata.modified().unwrap()));
        if metadata.is_dir() {
            files(&path, found);
        }
    }
}

#[test]
fn stopped_views_export_all_their_facts_and_stay_as_they_are() {
    // The second sample has dropped a graph since that version.
    for (sample, at) in [(A26F149, "9"), (FORMAT_2, "1.10"), (SEGMENTS, "latest")] {
        let home = Home::new(Nodes::with_logs(&["log-va"]));
        sample.unpack("beam-data.tar.zst", home.path());
        let (node, view) = (home.data_of("view-va-1a"), home.data_of("view-va-2a").join("view"));
        let export = [
            "export",
            "--at",
            at,
            "--data",
            node.to_str().unwrap(),
            "--data",
            view.to_str().unwrap(),
        ];
        let [mut before, mut after] = [BTreeMap::new(), BTreeMap::new()];
        files(home.path(), &mut before);
        let stopped = home.succeeds(&export);
        files(home.path(), &mut after);
        assert!(before == after, "{}: the export has changed files", sample.0);

        let half = text(&home.run(&export[..5]));
        assert!(half.contains("lack subject 2/2") && half.contains("term 2/2"), "{half}");

        let mut cluster = home.dev().unwrap();
        let running = text(&home.run(&export));
        assert!(running.contains("is running"), "{running}");
        cluster.stop().unwrap();
        assert_eq!(stopped.lines().count(), sample.facts(), "{}", sample.0);
    }
}
