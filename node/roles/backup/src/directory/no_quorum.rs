//! Backs up a database whose log has no quorum, from what views and surviving log nodes hold.
//!
//! If a surviving log node has all entries up to the newest version of the views, the result is an
//! ordinary backup. Otherwise it is a base *without log*: it restores to exactly one version, and
//! cannot be extended.
//!
//! A directory whose backup cannot be extended gets a new one. The old one may be the only copy of
//! earlier versions, so it is kept:
//!
//! ```text
//! next/          the new backup, until it is complete
//! until-INDEX/   the old backup, which ends at that entry
//! ```

use super::base::{Base, EVERYTHING};
use super::database::{DatabaseError, Taken, base_in, check, log_in, open_base};
use super::manifest::ManifestError::NoBackup;
use super::manifest::{Manifest, at, sync_directory};
use super::place;
use super::stalled::{ViewsWith, begin_at, newest_version};
use super::write::{Added, BackupError, Writer, back_up};
use crate::Source;
use beam_disk::private;
use beam_remote::copy::receive::Bootstrap;
use beam_remote::log::RemoteLog;
use beam_remote::view;
use beam_remote::view::Views;
use beam_wire::env::Env;
use beam_wire::message::log::{EpochStart, LogIdentity, Place};
use beam_wire::{CallError, Code, Epoch, LogIndex, Version};
use futures::future::join_all;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// How long a log node may take to say what it has.
const ANSWER_WITHIN: Duration = Duration::from_secs(3);

/// Where a backup is made that is to replace the one of a directory.
pub fn next_in(backup: &Path) -> PathBuf {
    backup.join("next")
}

/// Brings a backup to the newest version that survives. None if that needs a new base.
pub async fn back_up_survivors<V: Views + Clone>(
    env: &Env,
    source: &Source<V>,
    directory: &Path,
) -> Result<Option<Taken>, DatabaseError> {
    let base = open_base(directory, &source.cluster)?;
    let log_of_views = check_log_of_views(env, source, directory).await?;
    let views = ViewsWith::data(&source.views, LogIndex(0));
    let (newest, survivor) =
        futures::join!(newest_version(env, &views, source.idle), survivor(env, &source.log));
    if base.manifest().whole.is_none() {
        copy_base(env, source, &base, newest.ok_or(DatabaseError::NoViews)?).await?;
    }
    let mut added = Added::default();
    if let Some(log) = survivor.filter(|_| !base.manifest().without_log) {
        let from = base.manifest().checkpoint.map(|checkpoint| checkpoint.index.next());
        match back_up(env, &log, &source.cluster, &log_in(directory), from, source.idle, |_| {})
            .await
        {
            Ok(more) => added = more,
            Err(error @ (BackupError::Manifest(_) | BackupError::OtherLog(_))) => {
                return Err(error.into());
            }
            Err(why) => tracing::warn!("the surviving log node cannot extend the backup: {why}"),
        }
    } else if newest.is_none() {
        return Err(DatabaseError::NoViews);
    }
    let end = match check(directory) {
        Ok((_, _, log)) => Some(log.end_version()),
        Err(DatabaseError::Manifest(error)) if !matches!(error, NoBackup { .. }) => {
            return Err(error.into());
        }
        // The log's backup does not reach the base.
        Err(_) => None,
    };
    let base_version = base.manifest().whole.map(|whole| whole.at);
    match (end, base_version) {
        (Some(_), _) if end >= newest => {}
        (None, Some(version)) if base_version >= newest => {
            end_without_log(&base, directory, Place { log: log_of_views, ..Place::of(version) })?;
            added = Added::default();
        }
        _ => return Ok(None),
    }
    Ok(Some(Taken { added, has_quorum: false, ..Taken::of(&base) }))
}

/// The log that the views have followed, if they know it. Fails if the directory has a backup of
/// another one.
async fn check_log_of_views<V>(
    env: &Env,
    source: &Source<V>,
    directory: &Path,
) -> Result<Option<LogIdentity>, DatabaseError> {
    let (peers, nodes) = source.log.network();
    let answers = view::places(env, peers, nodes, env.now() + ANSWER_WITHIN).await;
    let logs: Vec<LogIdentity> = answers
        .iter()
        .flat_map(|(_, views)| views)
        .flatten()
        .filter_map(|view| view.place?.log)
        .collect();
    match (place::log_of(&log_in(directory))?, logs.first()) {
        (Some(saved), Some(found)) if !logs.contains(&saved) => {
            let why =
                format!("the backup is of log {saved}, and the views have followed log {found}");
            Err(BackupError::OtherLog(CallError::never(Code::WrongEpoch, why)).into())
        }
        (saved, found) => Ok(saved.or(found.copied())),
    }
}

/// The log as the node has it that knows most entries to be committed.
async fn survivor(env: &Env, log: &RemoteLog) -> Option<RemoteLog> {
    let (nodes, deadline) = (log.nodes(), env.now() + ANSWER_WITHIN);
    let infos = join_all(nodes.iter().map(|node| log.info(&node.node, deadline))).await;
    let with_entries = infos.into_iter().flatten().filter(|info| info.committed.is_some());
    with_entries.max_by_key(|info| (info.epoch, info.committed)).map(|info| log.at(info.node))
}

async fn copy_base<V: Views + Clone>(
    env: &Env,
    source: &Source<V>,
    base: &Base,
    newest: Version,
) -> Result<(), DatabaseError> {
    if base.manifest().unfinished.is_none() {
        begin_at(env, &ViewsWith::data(&source.views, newest.index), base, newest).await?;
    }
    let index = base.manifest().unfinished.map_or(newest.index, |copy| copy.at.index);
    let views = ViewsWith::data(&source.views, index);
    Bootstrap::begin(env.clone(), source.me.clone(), views, base.clone(), &EVERYTHING, LogIndex(0))
        .await?
        .finish()
        .await?;
    Ok(())
}

/// Completes a backup with a log that has no entries, and begins after the base.
fn end_without_log(base: &Base, directory: &Path, place: Place) -> Result<(), DatabaseError> {
    let (directory, version) = (log_in(directory), place.version);
    at(&directory, private::create_directory(&directory))?;
    let mut log = Manifest::new(base.manifest().cluster, version.index.next());
    if version.epoch > Epoch(1) {
        // Where the epoch began is unknown, so no version of an earlier one counts as kept.
        log.epochs.push(EpochStart { epoch: version.epoch, kept: LogIndex(0) });
    }
    base.end_without_log()?;
    log.save(&directory)?;
    place::save(&directory, &place)?;
    // Opening removes the chunks that no longer belong to it.
    Writer::open(&directory, log, Vec::new())?;
    Ok(())
}

/// Makes the complete backup in [`next_in`] the one of a directory. Returns where the old one is.
/// It continues after an interruption.
pub fn replace_by_next(directory: &Path) -> Result<PathBuf, DatabaseError> {
    let (next, earlier) = (next_in(directory), next_in(directory).join(EARLIER));
    // From here on, `is_replacing` is true.
    at(&earlier, private::create_directory(&earlier))?;
    sync_directory(&next)?;
    let parts: [fn(&Path) -> PathBuf; 2] = [log_in, base_in];
    for part in parts.into_iter().filter(|part| part(&next).exists()) {
        if part(directory).exists() {
            at(&part(directory), fs::rename(part(directory), part(&earlier)))?;
        }
        at(&part(&next), fs::rename(part(&next), part(directory)))?;
    }
    let end = Manifest::load(&log_in(&earlier))?.map_or(LogIndex(0), |log| log.end());
    let mut kept = directory.join(format!("until-{end}"));
    while kept.exists() {
        kept.as_mut_os_string().push("+");
    }
    at(&kept, fs::rename(&earlier, &kept))?;
    sync_directory(directory)?;
    at(&next, fs::remove_dir_all(&next))?;
    Ok(kept)
}

/// The directory in [`next_in`] that collects the old backup.
const EARLIER: &str = "earlier";

/// Whether [`replace_by_next`] was interrupted.
pub fn is_replacing(directory: &Path) -> bool {
    next_in(directory).join(EARLIER).exists()
}
