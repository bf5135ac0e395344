//! The erasures whose data may still be in the files of a store.
//!
//! Each one is an empty file, `INDEX.erasure`. That file is durable before the entry is applied, so
//! a crash cannot make a view forget to rewrite its files. Older releases ignore it.

use super::Result;
use super::store::{Store, lock};
use beam_wire::LogIndex;
use std::io;

const SUFFIX: &str = ".erasure";

impl Store {
    /// Notes, durably, that an entry is an erasure.
    pub fn begin_erasure(&self, index: LogIndex) -> Result<()> {
        self.files.disk.create(&format!("{index}{SUFFIX}"))?;
        self.files.disk.sync_dir()?;
        lock(&self.erasures).insert(index);
        Ok(())
    }

    /// The erasures that are applied, and not finished.
    pub fn unfinished_erasures(&self) -> Vec<LogIndex> {
        let applied = self.whole().progress().applied;
        lock(&self.erasures).range(..=applied).copied().collect()
    }

    /// Notes that the files with the data of an erasure are removed.
    pub fn finish_erasure(&self, index: LogIndex) -> Result<()> {
        // A crash may have left some of them.
        self.files.remove_strays()?;
        self.files.disk.sync_dir()?;
        match self.files.disk.remove(&format!("{index}{SUFFIX}")) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error.into()),
            _ => lock(&self.erasures).remove(&index),
        };
        Ok(())
    }

    /// Finds the erasures that were not finished when the store was closed.
    pub(super) fn load_erasures(&self) -> Result<()> {
        let names = self.files.disk.list()?;
        let indexes = names.iter().filter_map(|name| name.strip_suffix(SUFFIX)?.parse().ok());
        lock(&self.erasures).extend(indexes.map(LogIndex));
        Ok(())
    }
}
