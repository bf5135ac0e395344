//! Scratch directories of extracts and drills. They hold decrypted data, so they must not outlive
//! their process, even if that is killed.
//!
//! A small child process removes the directory when its parent ends. If both are killed, or there
//! is no shell, the next run removes each such directory whose lock is free.

use beam_disk::private;
use std::fs::{self, File};
use std::io;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

const LOCK: &str = "in-use";
const PREFIXES: [&str; 2] = ["beam-extract-", "beam-drill-"];

/// Whom a directory serves.
#[derive(Clone, Copy)]
pub(super) enum Purpose {
    Extract,
    Drill,
}

/// Removes its directory when it is dropped, so also if the work in it is cancelled.
pub(super) struct Leftovers {
    directory: PathBuf,
    _lock: File,
    /// A shell that removes the directory when its stdin closes, as it does if this process is
    /// killed.
    remover: Option<Child>,
}

impl Leftovers {
    /// Creates a private directory in `parent`, and removes those that killed processes have left
    /// there.
    pub fn create(parent: &Path, purpose: Purpose, random: u64) -> io::Result<Leftovers> {
        let directory = parent.join(format!("{}{random:x}", PREFIXES[purpose as usize]));
        private::create_directory(&directory)?;
        // The lock gets its name once it is held, so that no other run takes it for free.
        let lock = File::create(directory.join("new"))?;
        lock.try_lock()?;
        fs::rename(directory.join("new"), directory.join(LOCK))?;
        remove_abandoned(parent);

        let mut remover = Command::new("/bin/sh");
        remover.args(["-c", r#"read -r _; exec rm -rf -- "$0""#]).arg(&directory);
        remover.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).process_group(0);
        let remover = remover.spawn().inspect_err(|error| {
            tracing::debug!("only the next run cleans up after a kill: {error}")
        });
        Ok(Leftovers { directory, _lock: lock, remover: remover.ok() })
    }

    /// Where the data goes. It does not exist yet.
    pub fn data(&self) -> PathBuf {
        self.directory.join("data")
    }
}

impl Drop for Leftovers {
    fn drop(&mut self) {
        if let Err(error) = fs::remove_dir_all(&self.directory) {
            tracing::warn!("cannot remove {}: {error}", self.directory.display());
        }
        if let Some(Err(error)) = self.remover.as_mut().map(Child::wait) {
            tracing::debug!("the remover of {} has not ended: {error}", self.directory.display());
        }
    }
}

fn remove_abandoned(parent: &Path) {
    let is_ours = |entry: &fs::DirEntry| {
        let name = entry.file_name();
        entry.file_type().is_ok_and(|kind| kind.is_dir())
            && PREFIXES.iter().any(|prefix| name.to_string_lossy().starts_with(prefix))
    };
    // The directories of other users cannot be read.
    for directory in fs::read_dir(parent)
        .into_iter()
        .flatten()
        .flatten()
        .filter(is_ours)
        .map(|entry| entry.path())
    {
        let is_free = File::open(directory.join(LOCK)).is_ok_and(|lock| lock.try_lock().is_ok());
        if is_free && let Err(error) = fs::remove_dir_all(&directory) {
            tracing::warn!(
                "cannot remove {}, which a killed process has left: {error}",
                directory.display()
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_removes_what_killed_ones_have_left_and_nothing_else() {
        let parent = tempfile::tempdir().unwrap();
        for left in ["beam-extract-1", "beam-other"] {
            fs::create_dir(parent.path().join(left)).unwrap();
            File::create(parent.path().join(left).join(LOCK)).unwrap();
        }
        let names = || {
            std::collections::BTreeSet::from_iter(
                fs::read_dir(parent.path()).unwrap().map(|entry| entry.unwrap().file_name()),
            )
        };
        let running =
            [2, 3].map(|random| Leftovers::create(parent.path(), Purpose::Drill, random).unwrap());
        assert_eq!(Vec::from_iter(names()), ["beam-drill-2", "beam-drill-3", "beam-other"]);
        drop(running);
        assert_eq!(Vec::from_iter(names()), ["beam-other"]);
    }

    #[test]
    fn the_directory_goes_when_the_process_does() {
        let parent = tempfile::tempdir().unwrap();
        let mut leftovers = Leftovers::create(parent.path(), Purpose::Extract, 1).unwrap();
        // Waiting closes its input, as the end of this process would.
        leftovers.remover.take().unwrap().wait().unwrap();
        assert_eq!(fs::read_dir(parent.path()).unwrap().count(), 0);
    }
}
