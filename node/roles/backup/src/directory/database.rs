//! Backs up the whole database while it runs: the base at one version, copied from views, and the
//! log from there on.
//!
//! ```text
//! base/    all data at one version, and the verdict state shortly before
//! log/     a backup of the log, from the entry after that state on
//! ```
//!
//! The log is backed up while the base is copied, so that no entry is truncated before it is in the
//! backup. The database can be restored to any index from that of the base to the last one of the
//! log. Another run extends the log.

use super::base::{Base, BaseManifest, EVERYTHING, Whole};
use super::manifest::{Locked, Manifest, ManifestError, at};
use super::no_quorum::{back_up_survivors, is_replacing, next_in, replace_by_next};
use super::stalled::{ViewsWith, all_advance, begin_at, newest_version};
use super::write::{self, Added, BackupError, back_up};
use crate::Source;
use beam_disk::private;
use beam_remote::copy::error::BootstrapError;
use beam_remote::copy::receive::Bootstrap;
use beam_remote::copy::replicas::can_bootstrap;
use beam_remote::view::Views;
use beam_wire::env::Env;
use beam_wire::message::log::shared_up_to;
use beam_wire::{LogIndex, Name};
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::sync::Notify;

/// How often the log is backed up while the base is copied.
const LOG_EVERY: Duration = Duration::from_secs(30);
/// The interval for checking whether the log node has reached the index of the views.
const PAUSE: Duration = Duration::from_millis(200);

/// The directory of the base in a backup.
pub fn base_in(backup: &Path) -> PathBuf {
    backup.join("base")
}

/// The directory of the log in a backup.
pub fn log_in(backup: &Path) -> PathBuf {
    backup.join("log")
}

/// Why the database cannot be backed up.
#[derive(Debug, thiserror::Error)]
pub enum DatabaseError {
    /// The directory or manifest cannot be used.
    #[error(transparent)]
    Manifest(#[from] ManifestError),
    /// The log could not be backed up.
    #[error(transparent)]
    Log(#[from] BackupError),
    /// The views no longer retain the history that the base needs.
    #[error(
        "{0}: the backup took longer than the views keep history. Start another one in an empty \
         directory; if it happens again, raise [view] history or copy_mib_per_second in \
         topology.toml"
    )]
    TooOld(BootstrapError<ManifestError>),
    /// No views cover all ranges.
    #[error(
        "no usable views cover all partitions: run `beam status`. Views that have refused the log \
         can be stopped, and saved with `beam export --data`. If views are missing, and the log \
         was never truncated, `beam log backup` saves the whole database"
    )]
    NoViews,
    /// The directory has a backup of another cluster.
    #[error(
        "this directory holds a backup of cluster {found}, not of {wanted}: choose another \
         directory"
    )]
    OtherCluster {
        /// The cluster of the backup.
        found: Name,
        /// The cluster of this run.
        wanted: Name,
    },
    /// The backup is not complete.
    #[error("{} is incomplete: run `beam backup` again to finish it", .path.display())]
    Unfinished {
        /// The backup.
        path: PathBuf,
    },
    /// The base and the log do not match.
    #[error("{}: {why}. Use another backup", .path.display())]
    Torn {
        /// The backup.
        path: PathBuf,
        /// What doesn't match.
        why: String,
    },
}

impl From<BootstrapError<ManifestError>> for DatabaseError {
    fn from(e: BootstrapError<ManifestError>) -> Self {
        match e {
            BootstrapError::Storage(e) => DatabaseError::Manifest(e),
            too_old @ BootstrapError::TooOld { .. } => DatabaseError::TooOld(too_old),
            BootstrapError::NoReplicas => DatabaseError::NoViews,
        }
    }
}

/// The progress of a backup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Taken {
    /// The base.
    pub base: BaseManifest,
    /// What this run has added to the log's backup.
    pub added: Added,
    /// Whether the log had a quorum. Without one, nodes that do not respond may hold newer
    /// versions.
    pub has_quorum: bool,
    /// Where the directory's previous backup is now, if that could not be extended.
    pub earlier: Option<PathBuf>,
}

impl Taken {
    pub(super) fn of(base: &Base) -> Taken {
        Taken { base: base.manifest(), added: Added::default(), has_quorum: true, earlier: None }
    }
}

/// Creates the base if there is none, and backs up the log to its current end. `tell` is called
/// with the progress.
pub async fn back_up_database<V: Views + Clone>(
    env: &Env,
    source: Source<V>,
    directory: &Path,
    mut tell: impl FnMut(&Taken),
) -> Result<Taken, DatabaseError> {
    at(directory, private::create_directory(directory))?;
    let _locked = Locked::take(directory)?;
    if is_replacing(directory) {
        replace_by_next(directory)?;
    }
    let has_quorum = source.log.has_leader().await;
    let mut attempt = async |directory: &Path| match has_quorum {
        true => Box::pin(back_up_running(env, &source, directory, &mut tell)).await,
        false => Box::pin(back_up_survivors(env, &source, directory)).await,
    };
    if let Some(taken) = attempt(directory).await? {
        return Ok(taken);
    }
    let next = next_in(directory);
    let taken = match attempt(&next).await? {
        Some(taken) => taken,
        // An interrupted run has left it, and it is outdated, too. Or the views have advanced
        // during the copy.
        None => {
            at(&next, std::fs::remove_dir_all(&next))?;
            attempt(&next).await?.ok_or(DatabaseError::Unfinished { path: directory.to_owned() })?
        }
    };
    Ok(Taken { earlier: Some(replace_by_next(directory)?), ..taken })
}

/// Opens the base of a backup, or creates an empty one.
pub(super) fn open_base(directory: &Path, cluster: &Name) -> Result<Base, DatabaseError> {
    let base = Base::open(&base_in(directory), cluster)?;
    let found = base.manifest().cluster;
    if found == *cluster {
        Ok(base)
    } else {
        Err(DatabaseError::OtherCluster { found, wanted: cluster.clone() })
    }
}

/// Backs up a database whose log has a quorum. None if the directory's backup cannot be extended,
/// and needs a new base.
async fn back_up_running<V: Views + Clone>(
    env: &Env,
    source: &Source<V>,
    directory: &Path,
    mut tell: impl FnMut(&Taken),
) -> Result<Option<Taken>, DatabaseError> {
    let Source { cluster, me, log, views, idle } = source;
    let (me, idle) = (me.clone(), *idle);
    let base = open_base(directory, cluster)?;
    if base.manifest().without_log {
        return Ok(None);
    }
    let log_directory = log_in(directory);
    let mut taken = Taken::of(&base);
    let mut add = async |tell: &mut dyn FnMut(&Taken)| {
        let from = base.manifest().checkpoint.map(|checkpoint| checkpoint.index.next());
        let added = back_up(env, log, cluster, &log_directory, from, idle, |_| {}).await?;
        taken.added.absorb(&added);
        taken.base = base.manifest();
        tell(&taken);
        Ok::<Option<LogIndex>, DatabaseError>(added.last)
    };
    if base.manifest().whole.is_none() {
        // The log must continue from the base, so views that lack truncated entries can't be used.
        log.tail(false, env.now() + idle).await.map_err(BackupError::Log)?;
        let first = write::first(env, log, idle).await?;
        if base.manifest().unfinished.is_some() {
            // The rest of the base must not come from the views of another log.
            add(&mut tell).await?;
        }
        if base.manifest().unfinished.is_none() && !all_advance(env, views).await {
            begin_at(
                env,
                views,
                &base,
                newest_version(env, views, idle).await.ok_or(DatabaseError::NoViews)?,
            )
            .await?;
        }
        // Views that lack the version may never reach it.
        let views = ViewsWith::answering(
            views,
            base.manifest().unfinished.map(|copy| copy.at.index).unwrap_or_default(),
        );
        let missing = held_by_nobody(env, views.clone(), first, idle);
        let begun = Bootstrap::begin(env.clone(), me, views, base.clone(), &EVERYTHING, first);
        let bootstrap = tokio::select! {
            biased;
            begun = begun => begun?,
            () = missing => return Err(DatabaseError::NoViews),
        };
        let copied = Notify::new();
        let copying = async {
            let copying = bootstrap.finish().await;
            copied.notify_one();
            copying.map_err(DatabaseError::from)
        };
        let adding = async {
            // The first time immediately, before entries that the base needs are truncated.
            loop {
                add(&mut tell).await?;
                if env.timeout(LOG_EVERY, copied.notified()).await.is_ok() {
                    return Ok(());
                }
            }
        };
        futures::future::try_join(copying, adding).await?;
    }
    let least = base.manifest().whole.map(|whole| whole.at.index);
    // The views may have applied entries that the log node does not know to be committed yet.
    let until = env.now() + idle;
    while add(&mut tell).await? < least && env.now() < until {
        env.sleep(PAUSE).await;
    }
    check(directory)?;
    Ok(Some(taken))
}

/// Returns once no usable views have covered all ranges for the time `idle`.
async fn held_by_nobody(env: &Env, views: impl Views, first: LogIndex, idle: Duration) {
    let mut give_up = env.now() + idle;
    while env.now() < give_up {
        if can_bootstrap(&views.table(), &EVERYTHING, first) {
            give_up = env.now() + idle;
        }
        env.sleep(PAUSE).await;
    }
}

/// Checks that a backup is complete, and that its parts match. Returns their manifests.
pub fn check(directory: &Path) -> Result<(BaseManifest, Whole, Manifest), DatabaseError> {
    let none = |path: PathBuf| ManifestError::NoBackup { path };
    let base = BaseManifest::load(&base_in(directory))?.ok_or_else(|| none(base_in(directory)))?;
    let log = Manifest::load(&log_in(directory))?.ok_or_else(|| none(log_in(directory)))?;
    let path = directory.to_owned();
    let (Some(whole), Some(checkpoint)) = (base.whole, base.checkpoint) else {
        return Err(DatabaseError::Unfinished { path });
    };
    let torn = |why: String| Err(DatabaseError::Torn { path: path.clone(), why });
    let at = whole.at;
    if log.cluster != base.cluster {
        return torn(format!(
            "the base is of cluster {}, the log of {}",
            base.cluster, log.cluster
        ));
    }
    if log.first > checkpoint.index.next() && !base.without_log {
        return torn(format!(
            "the log begins at entry {}, but the base needs it from {} on",
            log.first,
            checkpoint.index.next()
        ));
    }
    if log.next() <= at.index {
        return Err(DatabaseError::Unfinished { path });
    }
    if shared_up_to(&log.epochs, at.epoch).is_none_or(|kept| at.index > kept) {
        return torn(format!(
            "the base is of version {at}, which the log doesn't contain: the log was recovered or \
             restored since"
        ));
    }
    Ok((base, whole, log))
}
