//! A log node's part in a recovery plan: it reports its state, and accepts an order.
//!
//! The order becomes durable, and the node restarts; the [start](super::startup) carries it out.

use super::logs::LEADER_SILENT_MS;
use super::pending_order::{self, ArchiveLog, BeginEpoch, FoundLog, PendingOrder};
use crate::contexts::Log;
use crate::types::EntryContent;
use beam_wire::error::{CallError, Code};
use beam_wire::ids::{Epoch, LogIndex, Name};
use beam_wire::message::log::{
    LogEnd, LogIdentity, LogProve, LogRecover, LogRecoverReply, LogStatus, RecoverOrder,
    RecoverPart, shared_up_to,
};
use openraft::Instant as _;
use openraft::async_runtime::WatchReceiver;
use std::time::Duration;

/// The timeout of the question whether the new epoch has begun.
const FOUNDER_TIMEOUT: Duration = Duration::from_secs(3);
/// The delay between an accepted order and the restart, in which the reply is sent.
const RESTART_AFTER: Duration = Duration::from_millis(300);

/// Why an order is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RecoverError {
    #[error("this order is for {meant}, not for {this}")]
    OtherNode { meant: Name, this: Name },
    #[error(
        "the plan is outdated: it was made for a log {planned}; now it is {found}. Run `beam log \
         recover` again"
    )]
    Changed { planned: LogEnd, found: LogEnd },
    #[error("{this} has not carried out the plan {token:016x} yet")]
    OtherPlanPending { this: Name, token: u64 },
    #[error("epoch {new} is not newer than epoch {own} of this node")]
    NotNewer { new: Epoch, own: Epoch },
    #[error("the log has its majority: this node leads, and a majority responded {ms_ago} ms ago")]
    HasMajority { ms_ago: u64 },
    #[error("{this} has no appended entries: an epoch can't begin with its log")]
    NoData { this: Name },
    #[error(
        "{founder} does not confirm that epoch {epoch} has begun and follows from this node's: \
         {why}"
    )]
    NotConfirmed { founder: Name, epoch: Epoch, why: String },
    #[error("cannot save the order: {0}")]
    Storage(String),
}

impl From<RecoverError> for CallError {
    fn from(e: RecoverError) -> Self {
        let message = e.to_string();
        match e {
            RecoverError::OtherNode { .. } => CallError::never(Code::Invalid, message),
            RecoverError::NotConfirmed { .. } => CallError::later(Code::Unavailable, 500, message),
            RecoverError::Storage(_) => CallError::never(Code::Storage, message),
            _ => CallError::never(Code::Rejected, message),
        }
    }
}

/// Accepts the order, if there is one, and reports the node's state.
pub(crate) async fn recover(log: &Log, call: &LogRecover) -> Result<LogRecoverReply, CallError> {
    if let Some(order) = &call.order {
        accept(log, order).await?;
    }
    report(log).await
}

async fn report(log: &Log) -> Result<LogRecoverReply, CallError> {
    let pending = read_pending(log).await?.map(|order| order.token());
    let voters = {
        let metrics = log.group.raft.metrics();
        let metrics = metrics.borrow_watched();
        let sets = metrics.membership_config.membership().get_joint_config().iter();
        sets.map(|voters| voters.iter().copied().collect()).collect()
    };
    let last_heard = log.leadership.last_heard();
    Ok(LogRecoverReply {
        status: log.status().get().await,
        voters,
        majority_ms_ago: majority_ms_ago(log),
        leader_ms_ago: last_heard.map(|at| whole_ms(log.group.env.now().duration_since(at))),
        pending,
    })
}

/// How long ago a majority responded to this node as their leader.
fn majority_ms_ago(log: &Log) -> Option<u64> {
    log.group
        .raft
        .data_metrics()
        .borrow_watched()
        .last_quorum_acked
        .map(|at| whole_ms(at.elapsed()))
}

fn whole_ms(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

async fn accept(log: &Log, order: &RecoverOrder) -> Result<(), CallError> {
    let this = &log.group.options.node;
    if order.node != *this {
        return Err(
            RecoverError::OtherNode { meant: order.node.clone(), this: this.clone() }.into()
        );
    }
    match read_pending(log).await? {
        // A retry: the first reply was lost.
        Some(accepted) if accepted.token() == order.token => return Ok(()),
        Some(other) => {
            return Err(RecoverError::OtherPlanPending {
                this: this.clone(),
                token: other.token(),
            }
            .into());
        }
        None => {}
    }
    let found = report(log).await?.end();
    if found != order.seen {
        return Err(RecoverError::Changed { planned: order.seen.clone(), found }.into());
    }
    let pending = match &order.part {
        RecoverPart::Refound { epoch } => continue_log(log, order, *epoch, LogIndex(0)).await?,
        RecoverPart::Continue { epoch, committed } => {
            continue_log(log, order, *epoch, *committed).await?
        }
        RecoverPart::Found { base, epochs, log: identity } => {
            check_newer(log, base.epoch)?;
            let identity = identity.unwrap_or_else(|| LogIdentity(log.group.env.random_u64()));
            let begin = begin(log, order, base.epoch);
            PendingOrder::ReplaceLog(FoundLog {
                begin,
                log: identity,
                base: *base,
                epochs: epochs.clone(),
            })
        }
        RecoverPart::SetAside { epoch, founder } => {
            archive_log(log, order, *epoch, founder).await?
        }
    };
    let disk = log.disk.clone();
    let written = log.group.env.blocking(move || pending_order::write(&*disk, &pending)).await;
    written.map_err(|e| RecoverError::Storage(e.to_string()))?;
    log.disk.settled().await.map_err(|e| RecoverError::Storage(e.to_string()))?;
    let why = format!("to carry out the recovery plan {:016x}", order.token);
    tracing::warn!("{this} restarts {why}");
    let env = log.group.env.clone();
    let restart = log.restart.clone();
    let restarting = async move {
        env.sleep(RESTART_AFTER).await;
        restart.send_replace(Some(why));
    };
    log.group.env.tasks().serve("log.restart", restarting).detach();
    Ok(())
}

/// Checks an order to begin an epoch with this node's log, and returns it in the form that is
/// saved. `committed` is the newest index that other nodes know to be committed.
async fn continue_log(
    log: &Log,
    order: &RecoverOrder,
    epoch: Epoch,
    committed: LogIndex,
) -> Result<PendingOrder, RecoverError> {
    check_newer(log, epoch)?;
    if let Some(ms_ago) = majority_ms_ago(log).filter(|ms| *ms < LEADER_SILENT_MS) {
        return Err(RecoverError::HasMajority { ms_ago });
    }
    if !has_data(log).await? {
        return Err(RecoverError::NoData { this: log.group.options.node.clone() });
    }
    let committed = committed.max(LogIndex(log.commits.newest().unwrap_or(0)));
    Ok(PendingOrder::ContinueLog(
        begin(log, order, epoch),
        committed.min(order.seen.last.unwrap_or_default()),
    ))
}

fn begin(log: &Log, order: &RecoverOrder, epoch: Epoch) -> BeginEpoch {
    BeginEpoch {
        token: order.token,
        seen: order.seen.clone(),
        epoch,
        raft_id: log.group.env.random_u64(),
    }
}

/// Checks an order to archive this node's log, and returns it in the form that is saved. `founder`
/// must confirm that its epoch has begun, and supersedes this log.
async fn archive_log(
    log: &Log,
    order: &RecoverOrder,
    epoch: Epoch,
    founder: &Name,
) -> Result<PendingOrder, RecoverError> {
    let own = check_newer(log, epoch)?;
    let not_confirmed =
        |why: String| RecoverError::NotConfirmed { founder: founder.clone(), epoch, why };
    let asked = log.network.ask(founder, &LogStatus, FOUNDER_TIMEOUT).await;
    let status = asked.map_err(|e| not_confirmed(e.to_string()))?;
    let supersedes =
        shared_up_to(&status.epochs, own).is_some() || continues_views(log, founder, epoch).await;
    if status.info.epoch != Some(epoch) || !supersedes {
        let found = status.info.epoch.map_or("no epoch".into(), |epoch| format!("epoch {epoch}"));
        let epochs: Vec<_> = status.epochs.iter().map(|start| start.epoch.to_string()).collect();
        return Err(not_confirmed(format!(
            "it is in {found}, after the epochs [{}]",
            epochs.join(", ")
        )));
    }
    Ok(PendingOrder::ArchiveLog(ArchiveLog { token: order.token, seen: order.seen.clone(), epoch }))
}

/// Whether an epoch has begun from a version of the views. Such an epoch supersedes every log,
/// whatever its history.
async fn continues_views(log: &Log, founder: &Name, epoch: Epoch) -> bool {
    let asked = log.network.ask(founder, &LogProve { places: Vec::new() }, FOUNDER_TIMEOUT).await;
    asked.ok().and_then(|reply| reply.lineage?.base).is_some_and(|base| base.epoch == epoch)
}

/// Fails unless `new` is newer than this node's epoch. Returns this node's epoch, or 0 if it has
/// none.
fn check_newer(log: &Log, new: Epoch) -> Result<Epoch, RecoverError> {
    let own = log.readiness.store.epoch().unwrap_or(Epoch(0));
    if new > own { Ok(own) } else { Err(RecoverError::NotNewer { new, own }) }
}

async fn read_pending(log: &Log) -> Result<Option<PendingOrder>, RecoverError> {
    let disk = log.disk.clone();
    let read = log.group.env.blocking(move || pending_order::read(&*disk)).await;
    read.map_err(|e| RecoverError::Storage(e.to_string()))
}

/// Whether a client ever appended an entry. Only the first few entries are read: a client's first
/// entry comes early, and a truncated log has had such entries.
async fn has_data(log: &Log) -> Result<bool, RecoverError> {
    /// More than the entries of the first elections.
    const CHECKED_MAX: u64 = 4096;
    let store = &log.readiness.store;
    let state = store.state();
    let Some(last) = state.last else { return Ok(false) };
    if state.purged.is_some() || last.index > CHECKED_MAX {
        return Ok(true);
    }
    let mut from = 0;
    while from <= last.index {
        let read = store.read(from, last.index, 64 << 10).await;
        let entries = match read {
            Ok(entries) => entries,
            // Truncated since the check.
            Err(_) if store.state().purged.is_some() => return Ok(true),
            Err(e) => return Err(RecoverError::Storage(e.to_string())),
        };
        let Some((read_to, _)) = entries.last() else { break };
        from = read_to + 1;
        if entries.iter().any(|(_, content)| matches!(content, EntryContent::Data { .. })) {
            return Ok(true);
        }
    }
    Ok(false)
}
