//! A log role that its disk has taken out of service. The process goes on, with the node's other
//! roles.
//!
//! - A disk that **fails**, or is found damaged, ends all tasks of the role: what it has kept is
//!   unknown until the log is opened again. The node does that by itself, and
//!   [rebuilds](crate::recovery::damage) damaged files first.
//! - A disk that **hangs** stops openraft as soon as that has to save a vote. The role returns when
//!   the write ends ([`hung_disk`](super::consensus::hung_disk)).
//!
//! Meanwhile the role refuses calls, so that its clients use other log nodes, and its status says
//! why.

use crate::storage::store::LogStore;
use crate::types::{LogTypes, WatchSender};
use beam_wire::env::Env;
use beam_wire::error::{CallError, Code};
use beam_wire::message::Kind;
use beam_wire::message::log::DAMAGED_LOG;
use openraft::async_runtime::{WatchReceiver, WatchSender as _};
use openraft::type_config::TypeConfigExt;
use std::fmt::Display;
use std::sync::Arc;

/// Whether the role is out of service.
pub(crate) struct Outage {
    cause: WatchSender<Option<Cause>>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Cause {
    Failed(CallError),
    Hangs,
}

impl Outage {
    pub fn new() -> Self {
        Self { cause: LogTypes::watch_channel(None).0 }
    }

    pub fn is_so(&self) -> bool {
        self.cause.borrow_watched().is_some()
    }

    /// What the operator must know, if the disk has failed.
    pub fn failure(&self) -> Option<String> {
        match &*self.cause.borrow_watched() {
            Some(Cause::Failed(error)) => Some(error.message.clone()),
            Some(Cause::Hangs) | None => None,
        }
    }

    /// Waits until the disk has failed, or is found damaged.
    pub async fn until_failed(&self) -> CallError {
        let mut causes = self.cause.subscribe();
        loop {
            if let Some(Cause::Failed(error)) = &*causes.borrow_and_update() {
                return error.clone();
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
            match cause.filter(|_| kind != LogStatus) {
                Some(Cause::Failed(error)) => return error,
                Some(Cause::Hangs) if !is_raft => {
                    return CallError::elsewhere(
                        Code::Unavailable,
                        "the disk of this log node hangs",
                    );
                }
                Some(Cause::Hangs) | None => {}
            }
            causes.changed().await.expect("the sender is in `self`");
        }
    }
}

/// Waits until a task of the role that owns state has ended. If the disk is the cause, it takes the
/// role out of service; otherwise it fails, and the node stops.
pub(super) async fn supervise(
    role: Env,
    store: LogStore,
    outage: Arc<Outage>,
) -> Result<(), String> {
    let ended = role.tasks().ended().await;
    let Some(why) = store.failure() else { return Err(format!("{}: {}", ended.name, ended.why)) };
    let refusal = out_of_service(why);
    tracing::error!("{}", refusal.message);
    outage.cause.send_if_modified(|cause| {
        *cause = Some(Cause::Failed(refusal));
        true
    });
    role.tasks().kill();
    // The files must close before the log is opened again.
    drop((role, store, outage));
    std::future::pending().await
}

/// The answer of a log role whose disk has failed.
pub(super) fn out_of_service(why: impl Display) -> CallError {
    let why = why.to_string();
    // Opening the log again cures no damage, whose error has its own remedy.
    let remedy =
        if why.contains(DAMAGED_LOG) { "" } else { ". It returns by itself when its disk works" };
    let message = format!(
        "the log role is out of service: {why}. This node neither votes nor serves the log; its \
         other roles go on{remedy}"
    );
    CallError::elsewhere(Code::Unavailable, message)
}
