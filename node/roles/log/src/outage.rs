//! A log role that its disk has taken out of service. The process goes on, with the node's other
//! roles.
//!
//! - A disk that **fails**, or is found damaged, ends all tasks of the role: what it has kept is
//!   unknown until the log is opened again. The node does that by itself, and
//!   [rebuilds](crate::recovery::damage) damaged files first.
//! - A disk that **hangs** stops openraft as soon as openraft has to save a vote. The role returns
//!   when the write ends ([`hung_disk`](super::consensus::hung_disk)).
//!
//! Meanwhile the role refuses calls, so that its clients use other log nodes, and its status says
//! why.

use crate::storage::error::Failure;
use crate::storage::store::LogStore;
use crate::types::{LogTypes, WatchSender};
use beam_wire::env::Env;
use beam_wire::error::{CallError, Code};
use beam_wire::message::Kind;
use beam_wire::{Complaint, Problem};
use openraft::async_runtime::{WatchReceiver, WatchSender as _};
use openraft::type_config::TypeConfigExt;
use std::sync::Arc;

/// Whether the role is out of service.
pub(crate) struct Outage {
    cause: WatchSender<Option<Cause>>,
}

/// Why a log role has ended, or does not start.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OutOfService {
    /// The answer to all calls of the role.
    pub refusal: CallError,
    /// The file and its fault, if only a rebuild helps. Otherwise the log can be opened again.
    pub damage: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Cause {
    Failed(OutOfService),
    Hangs,
}

impl Outage {
    pub fn new() -> Self {
        Self { cause: LogTypes::watch_channel(None).0 }
    }

    pub fn is_active(&self) -> bool {
        self.cause.borrow_watched().is_some()
    }

    /// Returns the warning for the status if the disk has failed, or is damaged.
    pub fn failure(&self) -> Option<Complaint> {
        match &*self.cause.borrow_watched() {
            Some(Cause::Failed(outage)) => Some(outage.refusal.clone().into()),
            Some(Cause::Hangs) | None => None,
        }
    }

    /// Waits until the disk has failed, or is found damaged.
    pub async fn until_failed(&self) -> OutOfService {
        let mut causes = self.cause.subscribe();
        loop {
            if let Some(Cause::Failed(outage)) = &*causes.borrow_and_update() {
                return outage.clone();
            }
            causes.changed().await.expect("the sender is in `self`");
        }
    }

    /// Begins or ends an outage for a disk that hangs.
    pub fn set_hangs(&self, hangs: bool) {
        self.cause.send_if_modified(|cause| {
            let wanted = hangs.then_some(Cause::Hangs);
            !matches!(cause, Some(Cause::Failed(_)))
                && std::mem::replace(cause, wanted.clone()) != wanted
        });
    }

    /// Waits until a call of this kind must be refused, or ended.
    pub async fn refusal(&self, kind: Kind) -> CallError {
        use Kind::*;
        // A disk that is merely slow must still get to vote and to acknowledge.
        let is_raft =
            matches!(kind, RaftPipe | RaftVote | RaftSnapshot | RaftTransfer | RaftHeartbeat);
        let mut causes = self.cause.subscribe();
        loop {
            let cause = causes.borrow_and_update().clone();
            match cause {
                _ if kind == LogStatus => {}
                Some(Cause::Failed(outage)) => return outage.refusal,
                Some(Cause::Hangs) if !is_raft => {
                    return CallError::elsewhere(
                        Code::Unavailable,
                        "the disk of this log node hangs",
                    )
                    .with_problem(Problem::FailingLogDisk);
                }
                Some(Cause::Hangs) | None => {}
            }
            causes.changed().await.expect("the sender is in `self`");
        }
    }
}

/// Waits until a task of the role that owns state has ended. If the disk is the cause, takes the
/// role out of service, and never returns. Otherwise returns an error, which stops the node.
pub(super) async fn supervise(
    role: Env,
    store: LogStore,
    outage: Arc<Outage>,
) -> Result<(), String> {
    let ended = role.tasks().ended().await;
    let Some(why) = store.failure() else { return Err(format!("{}: {}", ended.name, ended.why)) };
    let failed = out_of_service(why);
    tracing::error!("{}", failed.refusal);
    outage.cause.send_if_modified(|cause| {
        *cause = Some(Cause::Failed(failed));
        true
    });
    role.tasks().kill();
    // The files must close before the log is opened again.
    drop((role, store, outage));
    std::future::pending().await
}

/// The answer of a log role whose disk has failed.
pub(super) fn out_of_service(Failure { message: why, damage }: Failure) -> OutOfService {
    // Opening the log again cures no damage, whose error has its own remedy.
    let (problem, remedy) = match damage {
        Some(_) => (Problem::DamagedLog, ""),
        None => (Problem::FailingLogDisk, ". It returns by itself when its disk works"),
    };
    let message = format!(
        "the log role is out of service: {why}. This node neither votes nor serves the log; its \
         other roles go on{remedy}"
    );
    let refusal = CallError::elsewhere(Code::Unavailable, message).with_problem(problem);
    OutOfService { refusal, damage }
}
