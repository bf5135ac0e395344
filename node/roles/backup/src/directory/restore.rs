//! A backup in a directory, for nodes that restore it by themselves as they do a continuous one.

use crate::continuous::ContinuousError;
use crate::continuous::catalog::Goal;
use crate::continuous::replay::Stretches;
use crate::continuous::restore::ViewTarget;
use crate::directory::RestoreError;
use crate::directory::base::BaseManifest;
use crate::directory::database::{base_in, check, log_in};
use crate::directory::fill::{FillError, fill_store};
use crate::directory::manifest::{ChunkRecord, Manifest};
use crate::directory::restore_log::write_log;
use crate::directory::{chunk, place};
use crate::restore::consent::{Extent, is_write};
use crate::restore::identity::descends_from;
use crate::restore::source::other_log;
use crate::restore::{Consent, NewLog, Progress, Relation, Restored, RunningLog};
use beam_store::Store;
use beam_view::ViewOptions;
use beam_wire::env::Env;
use beam_wire::message::log::{EpochStart, shared_up_to};
use beam_wire::message::view::Served;
use beam_wire::{Epoch, LogIndex, Name, Version};
use futures::stream::{self, StreamExt};
use std::fmt;
use std::path::Path;

type Result<T> = std::result::Result<T, ContinuousError>;

/// A complete backup of a database in a directory. It is displayed as the versions that it can
/// restore.
pub struct DirectoryBackup {
    path: String,
    base: BaseManifest,
    /// The version of the base, which is the first that can be restored.
    oldest: Version,
    log: Manifest,
}

impl DirectoryBackup {
    /// Whether the URL of a bucket is a directory with such a backup.
    pub fn is_at(url: &str) -> bool {
        base_in(Path::new(url)).is_dir()
    }

    /// Reads its manifests. Fails if it is incomplete or, with a `cluster`, of another one.
    pub fn open(path: &str, cluster: Option<&Name>) -> Result<DirectoryBackup> {
        let (base, whole, log) = check(Path::new(path)).map_err(not_restorable)?;
        if let Some(wanted) = cluster.filter(|wanted| **wanted != base.cluster) {
            let url = path.to_owned();
            return Err(ContinuousError::OtherCluster {
                url,
                found: base.cluster,
                wanted: wanted.clone(),
            });
        }
        Ok(DirectoryBackup { path: path.to_owned(), base, oldest: whole.at, log })
    }

    pub(crate) fn cluster(&self) -> &Name {
        &self.base.cluster
    }

    pub(crate) fn newest(&self) -> Version {
        self.log.end_version()
    }

    pub(crate) async fn choose_version(
        &self,
        env: &Env,
        goal: Goal,
        consent: Consent,
    ) -> Result<Version> {
        let newest = self.newest();
        let path = &self.path;
        let version = match goal {
            Goal::Latest => newest,
            Goal::Index(epoch, index) => Version { epoch: epoch.unwrap_or(newest.epoch), index },
            Goal::Time(_) => {
                let why = format!(
                    "only a continuous backup is restored by time: give --to a version. {path} \
                     has {self}"
                );
                return Err(not_restorable(why));
            }
        };

        let is_in_history = shared_up_to(&self.log.epochs, version.epoch) >= Some(version.index);
        if !is_in_history || !(self.oldest.index..=newest.index).contains(&version.index) {
            return Err(not_restorable(format!(
                "version {version} cannot be restored from {path}. It has {self}"
            )));
        }

        let skipped = self.skipped_epoch(env, version.index).await;
        consent.check(path, Extent { version, newest, skipped })?;
        Ok(version)
    }

    /// The newest epoch that began after an index, and has writes of its own.
    async fn skipped_epoch(&self, env: &Env, to: LogIndex) -> Option<Epoch> {
        for start in self.log.epochs.iter().rev().filter(|start| start.kept >= to) {
            if self.has_writes_since(env, start).await {
                return Some(start.epoch);
            }
        }
        None
    }

    async fn has_writes_since(&self, env: &Env, start: &EpochStart) -> bool {
        for record in self.log.chunks.iter().filter(|record| record.last > start.kept).cloned() {
            let earlier = start.kept.next().0.saturating_sub(record.first.0) as usize;
            let directory = log_in(Path::new(&self.path));
            match env.blocking(move || chunk::read(&directory, &record)).await {
                Ok(entries) if !entries.iter().skip(earlier).any(is_write) => {}
                // A damaged chunk may have had writes.
                _ => return true,
            }
        }
        false
    }

    pub(crate) async fn restore_log(
        &self,
        env: &Env,
        to: LogIndex,
        target: NewLog,
        relation: Relation,
        progress: &Progress,
    ) -> Result<Restored> {
        let bytes_up_to = |index: LogIndex| -> u64 {
            self.log
                .chunks
                .iter()
                .take_while(|record| record.first <= index)
                .map(|record| record.bytes)
                .sum()
        };
        let total_bytes = bytes_up_to(to);
        let report = |index| progress.set(bytes_up_to(index), total_bytes);

        let directory = log_in(Path::new(&self.path));
        write_log(env, &directory, Some(to), target, relation, report).await.map_err(|error| {
            match error {
                RestoreError::Store(error) => error.into(),
                RestoreError::Damaged { file, why, before } if before < self.oldest.index => {
                    not_restorable(format!(
                        "{}: {why}. The database can't be restored without this file: use another \
                         backup",
                        file.display()
                    ))
                }
                error => not_restorable(error),
            }
        })
    }

    pub(crate) fn has_base_for(&self, RunningLog { history, end }: &RunningLog) -> Result<bool> {
        let original = place::log_of(&log_in(Path::new(&self.path))).map_err(not_restorable)?;
        if original.is_some_and(|original| !descends_from(history, original)) {
            return Err(other_log(&self.path));
        }

        let needs_log_after =
            self.base.checkpoint.filter(|_| !self.base.without_log).unwrap_or(self.oldest).index;
        let shared =
            shared_up_to(&history.epochs, self.oldest.epoch).map(|shared| shared.min(*end));
        Ok(history.first <= needs_log_after.next() && Some(self.oldest.index) <= shared)
    }

    pub(crate) async fn restore_view(
        &self,
        env: &Env,
        view: &ViewOptions,
        progress: &Progress,
    ) -> Result<()> {
        let target = ViewTarget::of(view);
        let store = target.open(env).await?;
        // With this mark, the next attempt discards what an interrupted one has written.
        store.begin_rollback();

        self.fill(env, &target.serves, store, |done_bytes, total_bytes| {
            progress.set(done_bytes, total_bytes)
        })
        .await
    }

    /// Fills an empty store from the base. `report` is called with the number of bytes read, and
    /// the total.
    pub(crate) async fn fill(
        &self,
        env: &Env,
        serves: &[Served],
        store: Store,
        report: impl FnMut(u64, u64),
    ) -> Result<()> {
        match fill_store(env, Path::new(&self.path), serves, store, report).await {
            Ok(_) => Ok(()),
            Err(FillError::Storage(error)) => Err(error.into()),
            Err(error) => Err(not_restorable(error)),
        }
    }

    /// The entries from one index up to another, a chunk at a time.
    pub(crate) fn stretches(&self, env: &Env, from: LogIndex, last: LogIndex) -> Stretches {
        let directory = log_in(Path::new(&self.path));
        let read = move |record: &ChunkRecord| {
            let damaged =
                |why| not_restorable(format!("{}: {why}", directory.join(&record.file).display()));
            let mut entries = chunk::read(&directory, record).map_err(damaged)?;
            let first = record.first.max(from);
            entries.truncate((record.last.min(last).0 + 1 - record.first.0) as usize);
            Ok((first, entries.split_off((first.0 - record.first.0) as usize)))
        };

        let env = env.clone();
        let mut records = self.log.chunks.clone();
        records.retain(|record| record.first.max(from) <= record.last.min(last));
        let stretches = stream::iter(records).then(move |record| {
            let (env, read) = (env.clone(), read.clone());
            async move { env.blocking(move || read(&record)).await }
        });
        stretches.boxed()
    }
}

impl fmt::Display for DirectoryBackup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "versions {} to {}", self.oldest, self.newest())
    }
}

fn not_restorable(why: impl fmt::Display) -> ContinuousError {
    ContinuousError::NotRestorable(why.to_string())
}
