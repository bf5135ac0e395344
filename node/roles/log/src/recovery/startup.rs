//! Carries out a [pending order](super::pending_order) when the node starts, before its log is
//! opened.

use super::new_epoch::{AnnouncementBody, NewEpoch};
use super::pending_order::{self, BeginEpoch, FoundLog, PendingOrder};
use crate::storage::error::StoreError;
use crate::storage::files::change::Change;
use crate::storage::files::metadata::Metadata;
use crate::storage::files::open::{OpenedLog, has_log, open};
use crate::storage::lineage_file;
use crate::storage::machine_state::MachineState;
use crate::storage::options::StoreOptions;
use crate::storage::reserve_file::RESERVE;
use crate::types::{LogId, LogNode};
use beam_disk::Disk;
use beam_wire::ids::{Epoch, LogIndex, Version};
use beam_wire::message::log::{Lineage, LogEnd};
use std::fmt;
use std::sync::Arc;

/// The prefix of the names of archived files. The token of the plan follows.
const ARCHIVE_PREFIX: &str = "aside-";

/// The result of an order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// This node is the only member of a new epoch, with all entries up to `kept`.
    EpochBegan { epoch: Epoch, kept: LogIndex },
    /// This node is the only member of a new epoch, which continues a version of the views.
    Founded { epoch: Epoch, version: Version },
    /// The old log is in these files, and the new one is empty.
    Archived { files: Vec<String> },
    /// Nothing was changed.
    Ignored(WhyIgnored),
}

/// Why an order was not carried out.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WhyIgnored {
    NoLog,
    /// The log has changed since the plan was made.
    Changed {
        planned: LogEnd,
        found: LogEnd,
    },
}

/// The node logs this when it starts.
impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::EpochBegan { epoch, kept } => {
                write!(
                    f,
                    "epoch {epoch} begins with the log of this node: all entries up to {kept} are \
                     kept"
                )
            }
            Self::Founded { epoch, version } => {
                write!(
                    f,
                    "epoch {epoch} begins with a new log on this node: it continues version \
                     {version} of the views"
                )
            }
            Self::Archived { files } => {
                write!(
                    f,
                    "the old log is archived, and this node starts with an empty one: {}",
                    files.join(", ")
                )
            }
            Self::Ignored(WhyIgnored::NoLog) => {
                write!(f, "the recovery order was ignored: there is no log here")
            }
            Self::Ignored(WhyIgnored::Changed { planned, found }) => {
                write!(
                    f,
                    "the recovery order was ignored: the log is {found}, but the plan was made \
                     for one {planned}"
                )
            }
        }
    }
}

/// Carries out the pending order, if there is one. The caller waits for [`Disk::settled`]. An
/// interrupted order is carried out at the next start.
pub fn carry_out_pending(
    disk: Arc<dyn Disk>,
    options: &StoreOptions,
    node: &LogNode,
    body: AnnouncementBody,
) -> Result<Option<Outcome>, StoreError> {
    pending_order::remove_incomplete(&*disk)?;
    let Some(order) = pending_order::read(&*disk)? else { return Ok(None) };
    let new_epoch = |order: &BeginEpoch| NewEpoch {
        epoch: order.epoch,
        raft_id: order.raft_id,
        node: node.clone(),
        body,
    };
    let outcome = match order {
        PendingOrder::BeginEpoch(order) => {
            begin_epoch(disk.clone(), options, &order, None, &new_epoch(&order))?
        }
        PendingOrder::ContinueLog(order, committed) => {
            begin_epoch(disk.clone(), options, &order, Some(committed), &new_epoch(&order))?
        }
        PendingOrder::ArchiveLog(order) => {
            archive(disk.clone(), options, order.token, &order.seen)?
        }
        PendingOrder::ReplaceLog(order) => {
            let BeginEpoch { token, seen, .. } = &order.begin;
            let archived = match seen.last {
                Some(_) => Some(archive(disk.clone(), options, *token, seen)?),
                None => difference_from_plan(disk.clone(), options, seen)?.map(Outcome::Ignored),
            };
            match archived {
                Some(ignored @ Outcome::Ignored(_)) => ignored,
                _ => {
                    // From here on, an interrupted start must not take the new files for the old
                    // log.
                    pending_order::write(&*disk, &PendingOrder::FoundLog(order.clone()))?;
                    found(disk.clone(), options, &order, &new_epoch(&order.begin))?
                }
            }
        }
        PendingOrder::FoundLog(order) => {
            found(disk.clone(), options, &order, &new_epoch(&order.begin))?
        }
    };
    pending_order::remove(&*disk)?;
    Ok(Some(outcome))
}

fn begin_epoch(
    disk: Arc<dyn Disk>,
    options: &StoreOptions,
    order: &BeginEpoch,
    committed: Option<LogIndex>,
    new_epoch: &NewEpoch,
) -> Result<Outcome, StoreError> {
    let Some(mut log) = open_existing(disk, options)? else {
        return Ok(Outcome::Ignored(WhyIgnored::NoLog));
    };
    let kept = order.seen.last.unwrap_or_default();
    let done = Outcome::EpochBegan { epoch: order.epoch, kept };
    if log.metadata.epoch == Some(order.epoch) && log.metadata.raft_id == order.raft_id {
        log.queue.write_now(vec![Change::Close])?;
        return Ok(done);
    }
    // Entries of an interrupted attempt have the new Raft id.
    let is_interrupted = log.last.is_some_and(|last| last.leader_id.node_id == order.raft_id);
    let term = if is_interrupted {
        log.queue.write_now(vec![Change::RemoveFrom(kept.0 + 1)])?;
        order.seen.term
    } else {
        let found = log_end(&log.metadata, log.last);
        if found != order.seen {
            log.queue.write_now(vec![Change::Close])?;
            return Ok(Outcome::Ignored(WhyIgnored::Changed {
                planned: order.seen.clone(),
                found,
            }));
        }
        found.term
    };
    let machine = MachineState::clone(&log.metadata.machine);
    new_epoch.begin(
        &mut log.queue,
        &log.metadata,
        machine,
        term.unwrap_or_default(),
        kept,
        committed.unwrap_or(kept),
    )?;
    log.queue.write_now(vec![Change::Close])?;
    Ok(done)
}

/// Creates the log that continues a version of the views. Nothing reads the new log while the order
/// is pending, so each attempt removes the files of the one before.
fn found(
    disk: Arc<dyn Disk>,
    options: &StoreOptions,
    order: &FoundLog,
    new_epoch: &NewEpoch,
) -> Result<Outcome, StoreError> {
    for name in disk.list()?.iter().filter(|name| !is_outside_log(name)) {
        disk.remove(name)?;
    }
    disk.sync_dir()?;
    new_epoch.found(disk.clone(), options, &order.base, order.epochs.clone())?;
    lineage_file::write(&*disk, &Lineage { log: order.log, base: Some(order.base) })?;
    Ok(Outcome::Founded { epoch: new_epoch.epoch, version: order.base.version })
}

fn archive(
    disk: Arc<dyn Disk>,
    options: &StoreOptions,
    token: u64,
    seen: &LogEnd,
) -> Result<Outcome, StoreError> {
    let prefix = format!("{ARCHIVE_PREFIX}{token:016x}-");
    let is_interrupted = disk.list()?.iter().any(|name| name.starts_with(&prefix));
    if !is_interrupted && let Some(why) = difference_from_plan(disk.clone(), options, seen)? {
        return Ok(Outcome::Ignored(why));
    }
    for name in disk.list()?.iter().filter(|name| !is_outside_log(name)) {
        disk.rename(name, &format!("{prefix}{name}"))?;
    }
    disk.sync_dir()?;
    let files = disk.list()?.into_iter().filter(|name| name.starts_with(&prefix)).collect();
    Ok(Outcome::Archived { files })
}

/// Whether a file stays when the log is archived or replaced: the order, the reserve, or an
/// archived file.
fn is_outside_log(name: &str) -> bool {
    name == pending_order::PENDING || name == RESERVE || name.starts_with(ARCHIVE_PREFIX)
}

/// How the log differs from the one that a plan has seen, if it does.
fn difference_from_plan(
    disk: Arc<dyn Disk>,
    options: &StoreOptions,
    seen: &LogEnd,
) -> Result<Option<WhyIgnored>, StoreError> {
    let Some(mut log) = open_existing(disk, options)? else { return Ok(Some(WhyIgnored::NoLog)) };
    log.queue.write_now(vec![Change::Close])?;
    let found = log_end(&log.metadata, log.last);
    Ok((found != *seen).then(|| WhyIgnored::Changed { planned: seen.clone(), found }))
}

/// Opens the log if there is one. `last` is then the last entry, or the last removed one.
fn open_existing(
    disk: Arc<dyn Disk>,
    options: &StoreOptions,
) -> Result<Option<OpenedLog>, StoreError> {
    if !has_log(&*disk)? {
        return Ok(None);
    }
    let unused = Metadata::new(options.cluster.clone(), 0);
    let log = open(disk, options, unused)?;
    Ok(Some(OpenedLog { last: log.last.or(log.metadata.purged), ..log }))
}

fn log_end(metadata: &Metadata, last: Option<LogId>) -> LogEnd {
    LogEnd {
        raft_id: metadata.raft_id,
        epoch: metadata.epoch,
        term: last.map(|id| id.leader_id.term),
        last: last.map(|id| LogIndex(id.index)),
    }
}
