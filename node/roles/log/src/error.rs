//! Why a log node refuses a call, or fails it.

use beam_wire::error::{CallError, Code, Retry};
use beam_wire::ids::Name;
use beam_wire::message::log::BODY_BYTES_MAX;

/// Why a log node refuses or fails a call. After the conversion to [`CallError`],
/// [`CallError::retry`] says what the caller can do.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LogCallError {
    #[error("the body has {bytes} bytes, the limit is {BODY_BYTES_MAX}: split the transaction")]
    TooLarge { bytes: usize },
    #[error("append queue full: {waiting_bytes} bytes are waiting, the limit is {limit_bytes}")]
    QueueFull { waiting_bytes: usize, limit_bytes: usize },
    #[error(
        "{me} is not the leader of the log{}",
        .leader.as_ref().map(|l| format!("; {l} is")).unwrap_or_default()
    )]
    NotLeader { me: Name, leader: Option<Name> },
    /// The append timed out without a quorum. `elsewhere` is set if this node does not lead, so
    /// that another node may reach the quorum.
    #[error("append timed out: {quorum}; the entry may still commit")]
    NoQuorum { quorum: String, elsewhere: bool },
    #[error(
        "append timed out: the leader {leader} has a quorum, but commits slowly; the entry may \
         still commit. `beam status` names slow links and disks"
    )]
    Slow { leader: Name },
    #[error("append timed out: {me} cannot reach the leader {leader}; the entry may still commit")]
    LeaderUnreachable { me: Name, leader: Name },
    #[error("the log is not initialized: {blocker}")]
    NotInitialized { blocker: String },
    #[error(
        "the log accepts no writes: disk full on {nodes}. Free space there, or truncate the log \
         (beam log truncate); writes then resume by themselves"
    )]
    DiskFull { nodes: String },
    /// The message of the leader, to which the call was forwarded.
    #[error("{why}")]
    RefusedByLeader { why: String },
    #[error("this log node has stopped: {why}")]
    Stopped { why: String },
}

impl From<LogCallError> for CallError {
    fn from(e: LogCallError) -> Self {
        let (code, retry) = match &e {
            LogCallError::TooLarge { .. } => (Code::TooLarge, Retry::Never),
            LogCallError::QueueFull { .. } => (Code::Overloaded, Retry::Later { after_ms: 100 }),
            LogCallError::NotLeader { leader: Some(leader), .. } => {
                (Code::NotLeader, Retry::At(leader.clone()))
            }
            LogCallError::NotLeader { leader: None, .. } => {
                (Code::NotLeader, Retry::Later { after_ms: 50 })
            }
            LogCallError::NoQuorum { elsewhere: true, .. } => (Code::NoQuorum, Retry::Elsewhere),
            LogCallError::NoQuorum { elsewhere: false, .. } | LogCallError::Slow { .. } => {
                (Code::NoQuorum, Retry::Later { after_ms: 500 })
            }
            LogCallError::LeaderUnreachable { .. } => (Code::Unavailable, Retry::Elsewhere),
            LogCallError::NotInitialized { .. } => {
                (Code::Unavailable, Retry::Later { after_ms: 500 })
            }
            LogCallError::DiskFull { .. } | LogCallError::RefusedByLeader { .. } => {
                (Code::Storage, Retry::Later { after_ms: 1000 })
            }
            LogCallError::Stopped { .. } => (Code::Unavailable, Retry::Elsewhere),
        };
        CallError::new(code, retry, e.to_string())
    }
}

/// The error of a call that finds openraft ended. This node then ends, too.
pub(super) fn stopped(e: impl std::fmt::Display) -> LogCallError {
    LogCallError::Stopped { why: e.to_string() }
}
