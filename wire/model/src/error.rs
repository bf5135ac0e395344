//! Errors of calls: a code for programs, a message for people, and a retry policy.

use crate::ids::Name;
use crate::previous_release;
use crate::problem::{Complaint, Problem, Received};
use serde::{Deserialize, Serialize};

/// Why a call failed. Numbers are stable: new ones are added, and none changes its meaning.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[repr(u16)]
#[non_exhaustive]
pub enum Code {
    /// An internal error of the peer.
    Internal = 0,
    /// The request is invalid.
    Invalid = 1,
    /// Permission denied: the caller's role may not make this call.
    Denied = 2,
    /// The peer does not implement this call: it runs an older release.
    UnknownKind = 3,
    /// A frame or value exceeds its size limit.
    TooLarge = 4,
    /// The deadline was exceeded.
    Deadline = 5,
    /// The peer is overloaded, and rejected the request before it did anything.
    Overloaded = 6,
    /// The peer is starting, stopping, or cannot reach nodes that it depends on.
    Unavailable = 7,
    /// The log has no quorum.
    NoQuorum = 8,
    /// This log node is not the leader.
    NotLeader = 9,
    /// The log was truncated past that index.
    Discarded = 10,
    /// The version is older than the retained history.
    TooOld = 11,
    /// The log has not reached that index.
    Ahead = 12,
    /// The version is of another epoch: the database was recovered or restored.
    WrongEpoch = 13,
    /// The view does not hold the requested range.
    NotHere = 14,
    /// The query exceeded its memory limit.
    QueryTooLarge = 15,
    /// A conflict: another transaction has written data that this one had read.
    Conflict = 16,
    /// The transaction may or may not have been committed.
    OutcomeUnknown = 17,
    /// The transaction is invalid: every view rejected it.
    Rejected = 18,
    /// The disk is full or failing.
    Storage = 19,
    /// Not implemented.
    Unsupported = 20,
    /// The connection was lost before the response was complete.
    Disconnected = 21,
    /// The database does not exist at the version, or the caller may not use it.
    NoDatabase = 22,
    /// A database with that name exists already.
    DatabaseExists = 23,
    /// The transaction is not open, and nothing of it was committed by this call.
    NoTransaction = 24,
}

impl Code {
    /// The name in snake case, for metrics and problem documents. It never changes.
    pub fn as_str(self) -> &'static str {
        match self {
            Code::Internal => "internal",
            Code::Invalid => "invalid",
            Code::Denied => "denied",
            Code::UnknownKind => "unknown_kind",
            Code::TooLarge => "too_large",
            Code::Deadline => "deadline",
            Code::Overloaded => "overloaded",
            Code::Unavailable => "unavailable",
            Code::NoQuorum => "no_quorum",
            Code::NotLeader => "not_leader",
            Code::Discarded => "truncated",
            Code::TooOld => "too_old",
            Code::Ahead => "ahead",
            Code::WrongEpoch => "wrong_epoch",
            Code::NotHere => "not_here",
            Code::QueryTooLarge => "query_too_large",
            Code::Conflict => "conflict",
            Code::OutcomeUnknown => "outcome_unknown",
            Code::Rejected => "rejected",
            Code::Storage => "storage",
            Code::Unsupported => "unsupported",
            Code::Disconnected => "disconnected",
            Code::NoDatabase => "no_database",
            Code::DatabaseExists => "database_exists",
            Code::NoTransaction => "no_transaction",
        }
    }
}

/// Whether and where to retry a failed call.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Retry {
    /// Do not retry: the call would fail again.
    Never,
    /// Retry on the same peer, after a pause.
    Later {
        /// The pause in milliseconds.
        after_ms: u32,
    },
    /// Retry immediately on another peer with the same role or data.
    Elsewhere,
    /// Retry on this peer.
    At(Name),
}

/// The error of a call.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("{message}")]
#[serde(from = "Sent<Received>", into = "Sent<Complaint>")]
pub struct CallError {
    /// The reason, for programs.
    pub code: Code,
    /// The reason, for people: what failed, where, and what to do.
    pub message: String,
    /// The retry policy.
    pub retry: Retry,
    /// What a program must know beyond the code. Keep it when you reword the message.
    pub problem: Option<Problem>,
}

/// A [`CallError`] on the wire.
type Sent<Text> = (Code, Text, Retry);

impl From<CallError> for Sent<Complaint> {
    fn from(CallError { code, message, retry, problem }: CallError) -> Self {
        (code, Complaint { message, problem }, retry)
    }
}

impl From<Sent<Received>> for CallError {
    fn from((code, text, retry): Sent<Received>) -> CallError {
        let Complaint { message, problem } = match text {
            Received::Typed(complaint) => complaint,
            Received::Plain(sentence) => previous_release::read_error(code, sentence),
        };
        CallError { code, message, retry, problem }
    }
}

impl CallError {
    /// An error without a problem.
    pub fn new(code: Code, retry: Retry, message: impl Into<String>) -> Self {
        Self { code, message: message.into(), retry, problem: None }
    }
    /// A permanent error.
    pub fn never(code: Code, message: impl Into<String>) -> Self {
        Self::new(code, Retry::Never, message)
    }
    /// An error that another peer may not have.
    pub fn elsewhere(code: Code, message: impl Into<String>) -> Self {
        Self::new(code, Retry::Elsewhere, message)
    }
    /// A temporary error: retry after `after_ms` milliseconds.
    pub fn later(code: Code, after_ms: u32, message: impl Into<String>) -> Self {
        Self::new(code, Retry::Later { after_ms }, message)
    }
    /// The same error with a problem.
    #[must_use]
    pub fn with_problem(self, problem: Problem) -> Self {
        Self { problem: Some(problem), ..self }
    }
    /// Whether it reports this problem.
    pub fn is(&self, problem: &Problem) -> bool {
        self.problem.as_ref() == Some(problem)
    }
    /// Whether a retry, on this or another peer, can succeed.
    pub fn is_retryable(&self) -> bool {
        self.retry != Retry::Never
    }
}

impl From<crate::codec::DecodeError> for CallError {
    fn from(e: crate::codec::DecodeError) -> Self {
        Self::never(Code::Invalid, e.to_string())
    }
}
