//! The category of an error: for metrics, logs and matching.

use super::ClientError;
use beam_wire::Code;
use std::fmt;

/// The category of a [`ClientError`]. It has no fields, and [`ErrorKind::as_str`] is short and
/// stable: use it as the label of a metric.
///
/// ```
/// use beam_client::{ClientError, ErrorKind};
///
/// let error = ClientError::Over;
/// assert_eq!(error.kind(), ErrorKind::TransactionClosed);
/// assert_eq!(error.kind().as_str(), "transaction_closed");
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum ErrorKind {
    /// The topology, certificate or another setting is missing or invalid.
    Configuration,
    /// The UDP socket could not be opened, or the client's certificate cannot be used.
    LocalEndpoint,
    /// Discovery found no api node: DNS lists none, or did not answer.
    NoApiNode,
    /// An api node rejected the request, or its text is too long to be sent. [`ClientError::code`]
    /// has the reason.
    RequestRejected,
    /// Other clients wrote data that the transaction had read. Nothing was committed.
    Conflict,
    /// The cluster was recovered or restored, and no longer has the version that the call depends
    /// on.
    EpochChanged,
    /// The api nodes run an older release that does not support the call.
    Unsupported,
    /// No api node answered within the timeout. Nothing was committed.
    Unavailable,
    /// The write was sent, and its response was lost: it may or may not be committed.
    OutcomeUnknown,
    /// The idempotency key was created at a log index that a recovery removed, and that the log has
    /// not reached again.
    IdAheadOfLog,
    /// The transaction exceeds a size limit. It was not sent.
    TransactionTooLarge,
    /// The transaction was used after it had been committed or rolled back.
    TransactionClosed,
    /// The result stream ended before its last row.
    ResultInterrupted,
    /// The term or fact is not valid RDF.
    InvalidTerm,
    /// The encoded command is not valid.
    InvalidCommand,
    /// The write would break the SHACL shapes of the database.
    Violation,
    /// The database does not exist at the version, or the caller may not use it.
    NoDatabase,
    /// A database with that name exists already.
    DatabaseExists,
    /// The transaction is not open: it has ended, or its api node was lost.
    NoTransaction,
}

impl ErrorKind {
    /// The name in snake case, for metrics and logs. It never changes.
    pub fn as_str(self) -> &'static str {
        match self {
            ErrorKind::Configuration => "configuration",
            ErrorKind::LocalEndpoint => "local_endpoint",
            ErrorKind::NoApiNode => "no_api_node",
            ErrorKind::RequestRejected => "request_rejected",
            ErrorKind::Conflict => "conflict",
            ErrorKind::EpochChanged => "epoch_changed",
            ErrorKind::Unsupported => "unsupported",
            ErrorKind::Unavailable => "unavailable",
            ErrorKind::OutcomeUnknown => "outcome_unknown",
            ErrorKind::IdAheadOfLog => "id_ahead_of_log",
            ErrorKind::TransactionTooLarge => "transaction_too_large",
            ErrorKind::TransactionClosed => "transaction_closed",
            ErrorKind::ResultInterrupted => "result_interrupted",
            ErrorKind::InvalidTerm => "invalid_term",
            ErrorKind::InvalidCommand => "invalid_command",
            ErrorKind::Violation => "violation",
            ErrorKind::NoDatabase => "no_database",
            ErrorKind::DatabaseExists => "database_exists",
            ErrorKind::NoTransaction => "no_transaction",
        }
    }
}

impl fmt::Display for ErrorKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl ClientError {
    /// The category of the error, for metrics and matching.
    pub fn kind(&self) -> ErrorKind {
        match self {
            ClientError::Config(_) => ErrorKind::Configuration,
            ClientError::Endpoint(_) => ErrorKind::LocalEndpoint,
            ClientError::NoApiNode(_) => ErrorKind::NoApiNode,
            ClientError::Refused { error, .. } | ClientError::Database(error) => match error.code {
                Code::Conflict => ErrorKind::Conflict,
                Code::NoDatabase => ErrorKind::NoDatabase,
                Code::DatabaseExists => ErrorKind::DatabaseExists,
                Code::NoTransaction => ErrorKind::NoTransaction,
                _ => ErrorKind::RequestRejected,
            },
            ClientError::TextTooLong(_) | ClientError::OtherGraphs => ErrorKind::RequestRejected,
            ClientError::EpochChanged { .. } => ErrorKind::EpochChanged,
            ClientError::NodeTooOld { .. } => ErrorKind::Unsupported,
            ClientError::Unavailable { .. } => ErrorKind::Unavailable,
            ClientError::OutcomeUnknown { .. } => ErrorKind::OutcomeUnknown,
            ClientError::BornAhead { .. } => ErrorKind::IdAheadOfLog,
            ClientError::Conflicts { .. } => ErrorKind::Conflict,
            ClientError::TooLarge(_) => ErrorKind::TransactionTooLarge,
            ClientError::Violation(_) => ErrorKind::Violation,
            ClientError::Over => ErrorKind::TransactionClosed,
            ClientError::BrokenOff { .. } => ErrorKind::ResultInterrupted,
            ClientError::Term(_) | ClientError::Prefix(_) => ErrorKind::InvalidTerm,
            ClientError::Command(_) => ErrorKind::InvalidCommand,
        }
    }
}
