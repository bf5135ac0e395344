//! Removes what was deleted from the disks of all views and log nodes.
//!
//! 1. The log gets an [erasure](database::Erasure), of all databases or of each that has had a
//!    name. Views that are down, standbys and restores apply it when they reach it.
//! 2. Each log node ends its segment, so that all entries so far are in files of their own.
//! 3. Each view gives up its earlier versions, rewrites its files without them, and saves a state
//!    that needs none of these entries.
//! 4. Continuous backups get these entries, and the log is truncated after them.
//!
//! All databases share the log, so it is truncated even for one database. The others keep the
//! history that views have of them.
//!
//! Every node must take part, or the data would stay on its disk. Each step can be repeated, so
//! after a failure all is simply done again.

use crate::verify::ask::await_status;
use beam_remote::log::RemoteLog;
use beam_remote::view::{Asking, RemoteViews, View, Views};
use beam_wire::database::{self, Catalog, DatabaseName};
use beam_wire::env::Env;
use beam_wire::message::backup::BackupStatus;
use beam_wire::message::database::{InDatabase, ViewDatabases};
use beam_wire::message::view::{Erased, ViewErase};
use beam_wire::{CallError, Code, LogIndex, Name, Problem, Version};
use futures::StreamExt;
use futures::future::try_join_all;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;

/// How long a log node may take for one step.
const LOG_WITHIN: Duration = Duration::from_secs(60);
/// How often a log node is asked whether it has caught up.
const PAUSE: Duration = Duration::from_millis(200);
/// A writer reports every second. One that is silent for this long has stopped, and is not waited
/// for.
const WRITER_SILENT_MAX: Duration = Duration::from_secs(10);

/// What was erased.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Erasure {
    /// What was deleted up to this version is gone. It is now the oldest that can be read of the
    /// erased databases.
    pub oldest: Version,
    /// The first entry that the log still has.
    pub log_begins: LogIndex,
    /// The nodes with views.
    pub views: Vec<Name>,
    /// The log nodes.
    pub logs: Vec<Name>,
    /// Views of several partitions keep terms that the facts of others may have.
    pub has_pins: bool,
    /// Views have parts of large transactions that are not committed.
    pub has_parts: bool,
    /// The URLs of the continuous backups that lack truncated entries. Their standbys erase only
    /// with the next base.
    pub backups_behind: Vec<String>,
}

/// Erases all that was deleted so far. The deadline is for the views, which may have to rewrite all
/// their files.
pub async fn erase(
    env: &Env,
    log: &RemoteLog,
    views: &RemoteViews,
    deadline: Instant,
) -> Result<Erasure, CallError> {
    carry_out(env, log, views, &[database::Erasure::All], deadline).await
}

/// As [`erase`], for the database that has a name, and for the dropped ones that had it.
pub async fn erase_database(
    env: &Env,
    log: &RemoteLog,
    views: &RemoteViews,
    name: &DatabaseName,
    deadline: Instant,
) -> Result<Erasure, CallError> {
    let erasures = erasures_of(&latest_catalog(env, log, views).await?, name)?;
    carry_out(env, log, views, &erasures, deadline).await
}

/// The catalog at the end of the log.
async fn latest_catalog(
    env: &Env,
    log: &RemoteLog,
    views: &RemoteViews,
) -> Result<Catalog, CallError> {
    let tail = log.tail(true, env.now() + LOG_WITHIN).await.map_err(not_appended)?;
    if let Some((node, why)) = await_status(env, views).await.into_iter().next() {
        return Err(failed_at(&node, why));
    }

    let table = views.table();
    let Some(view) =
        table.iter().max_by_key(|view| (view.status.state.answers(), view.status.applied))
    else {
        return Ok(Catalog::default());
    };
    let request = ViewDatabases { at: tail, name: None };
    let reply = views.call(view, Asking::Copy, request, env.now() + LOG_WITHIN).next().await;
    Ok(reply.unwrap_or_else(|| Err(no_reply())).map_err(|why| failed_at(&view.node, why))?.catalog)
}

/// The entries that erase all databases of a name. That of the newest one is last.
fn erasures_of(
    catalog: &Catalog,
    name: &DatabaseName,
) -> Result<Vec<database::Erasure>, CallError> {
    let mut named = Vec::from_iter(catalog.all().filter(|database| database.name == *name));
    if named.is_empty() {
        return Err(name.not_found());
    }
    // The command format that names a database may not be in force. It is as soon as there is a
    // second one.
    if catalog.has_only_default() {
        return Ok(vec![database::Erasure::All]);
    }
    named.sort_by_key(|database| database.created);
    Ok(named.iter().map(|database| database::Erasure::Only(database.id)).collect())
}

async fn carry_out(
    env: &Env,
    log: &RemoteLog,
    views: &RemoteViews,
    erasures: &[database::Erasure],
    deadline: Instant,
) -> Result<Erasure, CallError> {
    let bodies = erasures.iter().map(|erasure| erasure.body()).collect();
    let entries = log.append(bodies, env.now() + LOG_WITHIN).await.map_err(not_appended)?;
    let before = |entry: Version| Version { index: LogIndex(entry.index.0 - 1), ..entry };
    let entry = *entries.iter().max().expect("each body has a version");
    let oldest = before(entry);

    if let Some((node, why)) = await_status(env, views).await.into_iter().next() {
        return Err(failed_at(&node, why));
    }
    let table = views.table();
    if let Some(view) = table.iter().find(|view| !view.status.state.answers()) {
        return Err(failed_at(
            &view.node,
            CallError::later(Code::Unavailable, 1000, "its view does not serve"),
        ));
    }
    let nodes: BTreeMap<&Name, &View> = table.iter().map(|view| (&view.node, view)).collect();
    if nodes.is_empty() {
        return Err(CallError::elsewhere(
            Code::Unavailable,
            "erasing is not complete: neither the topology nor DNS names a view",
        ));
    }
    let logs: Vec<Name> = log.nodes().iter().map(|address| address.node.clone()).collect();
    let sealed = try_join_all(
        logs.iter().map(|node| seal_after(env, log, node, |_, last| last >= entry.index)),
    )
    .await?;
    let log_begins = sealed.into_iter().fold(entry.index.next(), Ord::max);

    let until = LogIndex(log_begins.0 - 1);
    let mut erased = Vec::new();
    for (erasure, entry) in erasures.iter().zip(entries) {
        let database = match erasure {
            database::Erasure::All => None,
            database::Erasure::Only(id) => Some((*id).into()),
        };
        let request = InDatabase { request: ViewErase { oldest: before(entry), until }, database };
        erased.extend(
            try_join_all(
                nodes.values().map(|view| erase_view(views, view, request.clone(), deadline)),
            )
            .await?,
        );
    }

    let backups_behind = await_backups(env, log, Version { index: until, ..entry }).await?;

    // The log keeps its last entry. A truncation is an entry itself, so the first one makes the
    // second possible.
    for before in [entry.index, log_begins] {
        log.discard(oldest.epoch, before, env.now() + LOG_WITHIN).await?;
    }
    // A node makes its changes in order. So once it has sealed again, the truncated segments are
    // gone.
    try_join_all(
        logs.iter().map(|node| seal_after(env, log, node, |first, _| first >= log_begins)),
    )
    .await?;
    Ok(Erasure {
        oldest,
        log_begins,
        views: nodes.into_keys().cloned().collect(),
        logs,
        has_pins: erased.iter().any(|view| view.has_pins),
        has_parts: erased.iter().any(|view| view.has_parts),
        backups_behind,
    })
}

fn not_appended(why: CallError) -> CallError {
    if why.code == Code::Unsupported && why.is(&Problem::Standby) {
        let message = "a standby applies the erasures of its backup: run `beam erase` at the \
                       cluster that it follows";
        return CallError::never(why.code, message);
    }
    why
}

/// Gives running writers the time to archive a version. Returns the URLs of the backups that lack
/// it.
async fn await_backups(
    env: &Env,
    log: &RemoteLog,
    version: Version,
) -> Result<Vec<String>, CallError> {
    let deadline = env.now() + LOG_WITHIN;
    loop {
        let mut behind = log.backups(env.now() + LOG_WITHIN).await?.backups;
        behind.retain(|backup| backup.report.archived < Some(version));
        let has_stopped = |backup: &BackupStatus| backup.age > WRITER_SILENT_MAX;
        if behind.iter().all(has_stopped) || env.now() >= deadline {
            return Ok(behind.into_iter().map(|backup| backup.report.url).collect());
        }
        env.sleep(PAUSE).await;
    }
}

/// Ends the segment of a log node as soon as its first and its last entry show that it `is_ready`.
async fn seal_after(
    env: &Env,
    log: &RemoteLog,
    node: &Name,
    is_ready: impl Fn(LogIndex, LogIndex) -> bool,
) -> Result<LogIndex, CallError> {
    let deadline = env.now() + LOG_WITHIN;
    let sealing = async {
        loop {
            let info = log.info(node, deadline).await?;
            if is_ready(info.first, info.committed.unwrap_or_default()) {
                return log.seal(node, deadline).await;
            }
            if env.now() + PAUSE >= deadline {
                return Err(CallError::elsewhere(Code::Unavailable, "it does not follow the log"));
            }
            env.sleep(PAUSE).await;
        }
    };
    sealing.await.map_err(|why| failed_at(node, why))
}

async fn erase_view(
    views: &RemoteViews,
    view: &View,
    request: InDatabase<ViewErase>,
    deadline: Instant,
) -> Result<Erased, CallError> {
    let until = request.request.until;
    let reply = views
        .call(view, Asking::Copy, request, deadline)
        .next()
        .await
        .unwrap_or_else(|| Err(no_reply()));
    let erased = reply.map_err(|why| failed_at(&view.node, why))?;
    if erased.needs_log_after < until {
        let why =
            "it needs earlier entries of the log for a large transaction that is not committed yet";
        return Err(failed_at(&view.node, CallError::later(Code::Unavailable, 1000, why)));
    }
    Ok(erased)
}

fn no_reply() -> CallError {
    CallError::elsewhere(Code::Internal, "it did not reply")
}

fn failed_at(node: &Name, why: CallError) -> CallError {
    let remedy = "Wait until `beam status` shows that node as healthy, or remove it";
    CallError {
        message: format!(
            "erasing is not complete: {node}: {}. {remedy}, and erase again",
            why.message
        ),
        ..why
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use beam_wire::database::DatabaseId;
    use beam_wire::database::Erasure::{All, Only};

    #[test]
    fn a_name_stands_for_all_databases_that_had_it_and_needs_no_new_format_while_there_is_one() {
        let of = |catalog: &Catalog, name: &str| {
            erasures_of(catalog, &name.parse().unwrap()).map_err(|why| why.code)
        };
        let mut catalog = Catalog::default();
        assert_eq!(
            (of(&catalog, "default"), of(&catalog, "shop")),
            (Ok(vec![All]), Err(Code::NoDatabase))
        );

        catalog.create(DatabaseId(9), "shop".parse().unwrap(), LogIndex(10));
        catalog.drop(DatabaseId(9), LogIndex(20));
        catalog.create(DatabaseId(3), "shop".parse().unwrap(), LogIndex(30));
        assert_eq!(of(&catalog, "shop"), Ok(vec![Only(DatabaseId(9)), Only(DatabaseId(3))]));
        assert_eq!(of(&catalog, "default"), Ok(vec![Only(DatabaseId::DEFAULT)]));
    }
}
