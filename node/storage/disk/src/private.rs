//! Files and directories that only their owner may read: the data of a node, and the keys beside
//! it.

use beam_wire::env::files::{self, Writers};
use std::fs::{self, DirBuilder, File, Permissions};
use std::io::{self};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt, PermissionsExt};
use std::path::Path;

/// Creates a directory, with its parents, for its owner only. An existing one keeps its
/// permissions.
pub fn create_directory(path: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(path)
}

/// As [`File::create`], for its owner only. An existing file keeps its permissions.
pub fn create_file(path: &Path) -> io::Result<File> {
    File::options().write(true).create(true).truncate(true).mode(files::PRIVATE).open(path)
}

/// Replaces a file by one for its owner only, atomically and durably.
pub fn write(path: &Path, content: &[u8]) -> io::Result<()> {
    files::replace(path, content, files::PRIVATE, Writers::One)
}

/// Reads a secret. None if there is no file, or if it was readable by others, who may know the
/// secret.
pub fn read(path: &Path) -> io::Result<Option<Vec<u8>>> {
    match fs::metadata(path) {
        Ok(found) if found.permissions().mode() & 0o077 != 0 => Ok(None),
        Ok(_) => fs::read(path).map(Some),
        Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(e) => Err(e),
    }
}

/// Closes an existing directory, which an older version has created, to all but its owner and
/// group.
pub fn close_directory(path: &Path) -> io::Result<()> {
    let mode = match fs::metadata(path) {
        Ok(found) => found.permissions().mode(),
        Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(()),
        Err(e) => return Err(e),
    };
    if mode & 0o007 == 0 {
        Ok(())
    } else {
        fs::set_permissions(path, Permissions::from_mode(mode & !0o007))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mode(path: &Path) -> u32 {
        fs::metadata(path).unwrap().permissions().mode() & 0o777
    }

    #[test]
    fn others_cannot_read_what_a_node_writes() {
        let directory = tempfile::tempdir().unwrap();
        let (data, key) = (directory.path().join("a/b"), directory.path().join("a/b/reset.key"));
        create_directory(&data).unwrap();
        write(&key, b"secret").unwrap();
        assert_eq!((mode(&data), mode(&key)), (0o700, 0o600));
        assert_eq!(read(&key).unwrap(), Some(b"secret".to_vec()));
    }

    #[test]
    fn what_an_older_version_left_open_is_closed() {
        let directory = tempfile::tempdir().unwrap();
        let (data, key) = (directory.path().join("log"), directory.path().join("reset.key"));
        fs::create_dir(&data).unwrap();
        fs::write(&key, b"known").unwrap();
        for (path, open) in [(&data, 0o755), (&key, 0o644)] {
            fs::set_permissions(path, Permissions::from_mode(open)).unwrap();
        }
        close_directory(&data).unwrap();
        close_directory(&directory.path().join("missing")).unwrap();
        assert_eq!(mode(&data), 0o750);
        assert_eq!(read(&key).unwrap(), None);
        write(&key, b"secret").unwrap();
        assert_eq!((mode(&key), read(&key).unwrap()), (0o600, Some(b"secret".to_vec())));
    }
}
