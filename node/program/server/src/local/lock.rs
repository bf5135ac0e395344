//! Keeps two processes from running the nodes of one directory.

use anyhow::{Context, Result, bail};
use std::fs::{self, File, TryLockError};
use std::io::Write;
use std::path::Path;

/// The file has the id of the last process that held it.
pub const FILE: &str = "lock";

/// The right to use a directory. The system releases it when the process ends, also after SIGKILL.
pub struct Lock {
    _file: File,
}

impl Lock {
    /// Creates the directory if it is missing, and locks it.
    ///
    /// # Errors
    /// If another process holds the lock, or the directory cannot be written.
    pub fn take(directory: &Path) -> Result<Lock> {
        let cannot = || format!("cannot write to the data directory {}", directory.display());
        fs::create_dir_all(directory).with_context(cannot)?;
        let opened =
            File::options().write(true).create(true).truncate(false).open(directory.join(FILE));
        let mut file = opened.with_context(cannot)?;
        match lock_exclusively(&file) {
            Ok(()) => {}
            Err(TryLockError::Error(error)) => return Err(error).with_context(cannot),
            Err(TryLockError::WouldBlock) => bail!(
                "Beam runs already with the data in {}{}. Commands such as `beam load` and `beam \
                 status` use that process; a second database needs a directory of its own",
                directory.display(),
                last_holder(directory)
                    .map_or_else(String::new, |pid| format!(", as process {pid}")),
            ),
        }
        file.set_len(0)
            .and_then(|()| writeln!(file, "{}", std::process::id()))
            .with_context(cannot)?;
        Ok(Lock { _file: file })
    }
}

/// Whether a process has used this directory, or the one that it is a copy of, and none uses it
/// now.
pub fn holder_has_ended(directory: &Path) -> bool {
    File::open(directory.join(FILE)).is_ok_and(|file| file.try_lock_shared().is_ok())
}

/// Outwaits [`holder_has_ended`] in other processes, which shares the lock for a moment.
fn lock_exclusively(file: &File) -> Result<(), TryLockError> {
    loop {
        match file.try_lock() {
            Err(TryLockError::WouldBlock) => file.try_lock_shared()?,
            outcome => return outcome,
        }
        file.unlock().map_err(TryLockError::Error)?;
        std::thread::yield_now();
    }
}

fn last_holder(directory: &Path) -> Option<u32> {
    fs::read_to_string(directory.join(FILE)).ok()?.trim().parse().ok()
}
