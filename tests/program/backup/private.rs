//! A backup has all data, so only its owner may read it.

use super::single_node::SingleNode;
use crate::processes::succeeds;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

/// Everything below a directory, with its mode.
fn modes(directory: &Path) -> Vec<(PathBuf, u32)> {
    let mut found = Vec::new();
    for entry in fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        found.push((path.clone(), path.metadata().unwrap().permissions().mode()));
        if path.is_dir() {
            found.extend(modes(&path));
        }
    }
    found
}

#[test]
fn a_backup_into_a_directory_that_everybody_reads_is_private() {
    let mut site = SingleNode::new(&[]);
    site.start("");
    succeeds(&site.update("", "INSERT DATA { <urn:a> <urn:p> 1 }"));
    let directories = ["continuous", "of-log"].map(|name| site.home.path(name));
    for directory in &directories {
        fs::create_dir(directory).unwrap();
        fs::set_permissions(directory, fs::Permissions::from_mode(0o755)).unwrap();
    }

    succeeds(&site.run(&format!("backup file://{}", directories[0].display())));
    succeeds(&site.run("log backup of-log"));
    for directory in &directories {
        let found = modes(directory);
        assert!(found.len() > 1, "{found:?}");
        for (path, mode) in found {
            assert_eq!(mode & 0o077, 0, "{}", path.display());
        }
    }
}
