//! Replaces a real file, so that a reader and a crash see all of the old content or all of the new.

use std::ffi::OsString;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

/// The mode of a file that only its owner may read.
pub const PRIVATE: u32 = 0o600;
/// The mode of an ordinary file, from which the umask takes its part.
pub const ORDINARY: u32 = 0o666;

/// Who may replace a file at the same time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Writers {
    /// One writer has the file. Its draft is `NAME.new`, so the next draft removes one that a crash
    /// has left.
    One,
    /// Threads and processes may race. Each has a hidden draft of its own, and the last one wins.
    Several,
}

/// Replaces a file by some content, or creates it with a mode.
///
/// # Errors
/// As [`Draft::commit`].
pub fn replace(path: &Path, content: &[u8], mode: u32, writers: Writers) -> io::Result<()> {
    let mut draft = Draft::create(path, mode, writers)?;
    draft.write_all(content)?;
    draft.commit()
}

/// The next content of a file, under another name. Dropping it removes it.
#[derive(Debug)]
pub struct Draft {
    file: File,
    /// The path of the draft; none once it has replaced its target.
    path: Option<PathBuf>,
    target: PathBuf,
}

impl Draft {
    /// Creates an empty draft beside its target.
    ///
    /// # Errors
    /// If no file can be created in that directory.
    pub fn create(target: &Path, mode: u32, writers: Writers) -> io::Result<Draft> {
        let create =
            |path: &Path| OpenOptions::new().write(true).create_new(true).mode(mode).open(path);
        loop {
            let path = target.with_file_name(draft_name(target, writers));
            match create(&path) {
                // An old draft is not reused, because it may be readable by others.
                Err(error)
                    if error.kind() == io::ErrorKind::AlreadyExists && writers == Writers::One =>
                {
                    fs::remove_file(&path)?;
                }
                // Processes in containers have equal numbers.
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
                created => {
                    return Ok(Draft {
                        file: created?,
                        path: Some(path),
                        target: target.to_owned(),
                    });
                }
            }
        }
    }

    /// The open file, for a change of its owner or its permissions.
    pub fn file(&self) -> &File {
        &self.file
    }

    /// Gives the draft the name of its target, durably.
    ///
    /// # Errors
    /// If the disk fails. The target then has all of its old or all of its new content.
    pub fn commit(mut self) -> io::Result<()> {
        self.file.sync_all()?;
        fs::rename(self.path.as_ref().expect("only this method takes the path"), &self.target)?;
        self.path = None;
        sync_directory(directory_of(&self.target))
    }
}

impl Write for Draft {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.file.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

impl Drop for Draft {
    fn drop(&mut self) {
        if let Some(path) = &self.path
            && let Err(error) = fs::remove_file(path)
        {
            tracing::debug!("cannot remove {}: {error}", path.display());
        }
    }
}

fn draft_name(target: &Path, writers: Writers) -> OsString {
    static DRAFTS: AtomicU64 = AtomicU64::new(0);
    let name = target.file_name().unwrap_or_default();
    match writers {
        Writers::One => OsString::from_iter([name, ".new".as_ref()]),
        Writers::Several => {
            let suffix =
                format!(".{}-{}.unfinished", std::process::id(), DRAFTS.fetch_add(1, Relaxed));
            OsString::from_iter([".".as_ref(), name, suffix.as_ref()])
        }
    }
}

/// The directory that has a file; `.` for a bare name.
pub fn directory_of(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// Makes the names in a directory durable.
///
/// # Errors
/// If the directory cannot be opened, or the disk fails.
pub fn sync_directory(path: &Path) -> io::Result<()> {
    File::open(path)?.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;

    fn names(directory: &Path) -> Vec<OsString> {
        fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().file_name()).collect()
    }

    #[test]
    fn a_secret_does_not_get_the_mode_of_a_draft_that_a_crash_has_left() {
        let directory = tempfile::tempdir().unwrap();
        let key = directory.path().join("a.key");
        fs::write(directory.path().join("a.key.new"), "a longer old draft").unwrap();
        replace(&key, b"secret", PRIVATE, Writers::One).unwrap();
        assert_eq!(fs::read(&key).unwrap(), b"secret");
        assert_eq!(fs::metadata(&key).unwrap().permissions().mode() & 0o777, PRIVATE);
        assert_eq!(names(directory.path()), ["a.key"]);
    }

    #[test]
    fn drafts_of_several_writers_do_not_mix_and_leave_nothing_behind() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("a");
        let [first, second, dropped] = ["1", "2", "3"].map(|text| {
            let mut draft = Draft::create(&path, ORDINARY, Writers::Several).unwrap();
            draft.write_all(text.as_bytes()).unwrap();
            draft
        });
        assert!(!path.exists());

        second.commit().unwrap();
        first.commit().unwrap();
        drop(dropped);
        assert_eq!(fs::read(&path).unwrap(), b"1");
        assert_eq!(names(directory.path()), ["a"]);
    }
}
