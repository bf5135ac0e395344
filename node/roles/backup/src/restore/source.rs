//! The backup that a node restores: a continuous one, or one in a directory.

use super::{Consent, NewLog, Progress, Relation, Restored};
use crate::bucket::Bucket;
use crate::continuous::ContinuousError;
use crate::continuous::catalog::{Catalog, Goal, Point};
use crate::continuous::restore::{ViewFill, choose_point, restore_log};
use crate::directory::DirectoryBackup;
use beam_view::ViewOptions;
use beam_wire::env::Env;
use beam_wire::message::log::LogProveReply;
use beam_wire::{LogIndex, Name, Version};

type Result<T> = std::result::Result<T, ContinuousError>;

/// A backup of either kind, as it was when it was opened.
pub struct Backup<'a> {
    env: &'a Env,
    bucket: &'a Bucket,
    kind: Kind,
}

enum Kind {
    Continuous(Box<Catalog>),
    Directory(Box<DirectoryBackup>),
}

/// A version of a backup that may be restored.
pub struct Plan<'a> {
    backup: &'a Backup<'a>,
    entries: Entries<'a>,
}

enum Entries<'a> {
    Continuous(&'a Catalog, Box<Point>),
    Directory(&'a DirectoryBackup, Version),
}

/// What the views have before a restore.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Views {
    /// The views have nothing, so the goal needs a complete base.
    Empty,
    /// The views have followed the backup, so its entries are enough.
    OfStandby,
}

/// The running log that a restored view will follow.
pub struct RunningLog {
    /// Where it comes from.
    pub history: LogProveReply,
    /// The last entry of the log.
    pub end: LogIndex,
}

impl<'a> Backup<'a> {
    /// Fails unless the bucket has a backup; with a `cluster`, one of that cluster.
    pub async fn open(
        env: &'a Env,
        bucket: &'a Bucket,
        cluster: Option<&Name>,
    ) -> Result<Backup<'a>> {
        let kind = match DirectoryBackup::is_at(bucket.url()) {
            true => Kind::Directory(Box::new(DirectoryBackup::open(bucket.url(), cluster)?)),
            false => Kind::Continuous(Box::new(Catalog::of_backup(env, bucket, cluster).await?)),
        };
        Ok(Backup { env, bucket, kind })
    }

    /// The name of the cluster that was backed up.
    pub fn cluster(&self) -> Option<&Name> {
        match &self.kind {
            Kind::Continuous(catalog) => catalog.current().map(|record| &record.cluster),
            Kind::Directory(directory) => Some(directory.cluster()),
        }
    }

    /// The highest version of all its entries, whether that can be restored or not.
    pub fn highest_version(&self) -> Option<Version> {
        match &self.kind {
            Kind::Continuous(catalog) => catalog
                .chunks
                .keys()
                .map(|chunk| Version { epoch: chunk.epoch, index: chunk.last })
                .max(),
            Kind::Directory(directory) => Some(directory.newest()),
        }
    }

    /// Finds a goal. Fails if the backup lacks it, or if it skips writes without consent.
    pub async fn plan(&self, goal: Goal, consent: Consent, views: Views) -> Result<Plan<'_>> {
        let entries = match &self.kind {
            Kind::Continuous(catalog) => {
                let point =
                    choose_point(self.env, self.bucket, catalog, goal, consent, views).await?;
                Entries::Continuous(catalog, Box::new(point))
            }
            Kind::Directory(directory) => Entries::Directory(
                directory,
                directory.choose_version(self.env, goal, consent).await?,
            ),
        };
        Ok(Plan { backup: self, entries })
    }

    /// Whether it has a base from which a view can reach a log. Fails if the log is that of another
    /// database.
    pub fn has_base_for(&self, log: &RunningLog) -> Result<bool> {
        match &self.kind {
            Kind::Continuous(catalog) => {
                Ok(ViewFill::new(self.env, self.bucket, catalog, log)?.has_base())
            }
            Kind::Directory(directory) => directory.has_base_for(log),
        }
    }

    /// Fills an empty view from such a base. It may be called again after an error or an
    /// interruption.
    pub async fn restore_view(
        &self,
        log: &RunningLog,
        view: &ViewOptions,
        progress: &Progress,
    ) -> Result<()> {
        match &self.kind {
            Kind::Continuous(catalog) => {
                Box::pin(ViewFill::new(self.env, self.bucket, catalog, log)?.run(view, progress))
                    .await
            }
            Kind::Directory(directory) => directory.restore_view(self.env, view, progress).await,
        }
    }
}

impl Plan<'_> {
    /// The version that it restores.
    pub fn version(&self) -> Version {
        match &self.entries {
            Entries::Continuous(_, point) => point.version(),
            Entries::Directory(_, version) => *version,
        }
    }

    /// Says which version is restored, and what the database will be.
    pub fn sentence(&self, relation: Relation) -> String {
        let time = match &self.entries {
            Entries::Continuous(_, point) if point.index == point.run.last() => point.run.time(),
            _ => None,
        };
        let time = time.map(|time| format!(", whose last write is of {time}")).unwrap_or_default();
        let outcome = match relation {
            Relation::Successor => {
                "the successor of the database, which may continue that backup (for a test, use \
                 --copy)"
            }
            Relation::Copy => "a copy with a new identity, which can never write to that backup",
        };
        format!(
            "{} has version {}{time}. Restoring it as {outcome}",
            self.backup.bucket.url(),
            self.version()
        )
    }

    /// Writes the log up to that version on a disk without a log, and begins a new epoch after it.
    pub async fn restore_log(
        &self,
        target: NewLog,
        relation: Relation,
        progress: &Progress,
    ) -> Result<Restored> {
        let Backup { env, bucket, .. } = self.backup;
        match &self.entries {
            Entries::Continuous(catalog, point) => {
                let bucket = progress.follow(
                    bucket,
                    0,
                    point.run.bytes_between(point.base.after, point.index),
                );
                restore_log(env, &bucket, catalog, point, target, relation).await
            }
            Entries::Directory(directory, version) => {
                directory.restore_log(env, version.index, target, relation, progress).await
            }
        }
    }
}

/// The error of a view whose log does not come from the backup at `url`.
pub(crate) fn other_log(url: &str) -> ContinuousError {
    let why = "the log nodes have begun another log. Start all nodes with --restore-from, and \
               with empty directories";
    ContinuousError::OtherLog { url: url.to_owned(), why: why.to_owned() }
}
