//! Where the certificates of a cluster are, if no directory is given.

use crate::files::CA_PEM;
use crate::layout::{CA_CRT, secrets};
use std::path::{Path, PathBuf};

/// The directory of the certificates that belong to a topology file: the first of `names` that has
/// certificates, beside that file or in the current directory. Without any, the first name in the
/// current directory.
///
/// Certificates in the current directory come first, unless a `topology.toml` there shows that they
/// are of another cluster.
pub fn directory_for(topology: &Path, names: &[&str]) -> PathBuf {
    directory_from(Path::new(""), topology, names)
}

fn directory_from(current: &Path, topology: &Path, names: &[&str]) -> PathBuf {
    let beside = topology.parent().unwrap_or(current);
    let has_own_cluster = current.join("topology.toml").exists();
    let folders = if has_own_cluster { [beside, current] } else { [current, beside] };
    let mut candidates =
        folders.into_iter().flat_map(|folder| names.iter().map(move |name| folder.join(name)));
    let has_roots =
        |directory: &Path| [CA_PEM, CA_CRT].iter().any(|file| directory.join(file).exists());
    let found = candidates.find(|directory| has_roots(directory) || !secrets(directory).is_empty());
    found.unwrap_or_else(|| current.join(names.first().unwrap_or(&"")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn certificates_are_found_beside_their_topology() {
        let root = tempfile::tempdir().unwrap();
        let at = |path: &str| root.path().join(path);
        let create = |path: &str| {
            std::fs::create_dir_all(at(path).parent().unwrap()).unwrap();
            std::fs::write(at(path), "").unwrap();
        };
        let found = || {
            directory_from(&at("here"), &at("there/topology.toml"), &["beam-data/certs", "certs"])
        };
        assert_eq!(found(), at("here/beam-data/certs"), "there are none");
        create("there/certs/ca.pem");
        assert_eq!(found(), at("there/certs"));
        create("there/beam-data/certs/ca.pem");
        assert_eq!(found(), at("there/beam-data/certs"));
        create("here/beam-data/certs/ca.pem");
        assert_eq!(
            found(),
            at("here/beam-data/certs"),
            "`beam dev` has run here with that topology"
        );
        create("here/topology.toml");
        assert_eq!(
            found(),
            at("there/beam-data/certs"),
            "the certificates here are of another cluster"
        );
        std::fs::remove_dir_all(at("there/beam-data")).unwrap();
        assert_eq!(found(), at("there/certs"), "also if their directory has the first name");
    }
}
