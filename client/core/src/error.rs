//! Errors of the client.

mod config;
mod kind;

pub use config::ConfigError;
pub use kind::ErrorKind;

use beam_wire::command::{self, CommandError};
use beam_wire::database::DatabaseNameError;
use beam_wire::quic::{DiscoveryError, EndpointError};
use beam_wire::settings::PrefixError;
use beam_wire::shacl::Violation;
use beam_wire::term::TermError;
use beam_wire::text::TextTooLong;
use beam_wire::{CallError, Code, Name, Problem, TransactionId, Version};
use std::time::Duration;

/// The error of a call.
///
/// It says whether the call had an effect, and whether to retry it. [`ClientError::kind`] is its
/// category, for metrics and matching.
///
/// ```
/// use beam_client::{ClientError, LogIndex, TooLarge, TransactionId};
/// use std::time::Duration;
///
/// fn what_next(error: &ClientError) -> &'static str {
///     match error {
///         // The write may be committed: a retry must use the same idempotency key.
///         ClientError::OutcomeUnknown { .. } if error.may_be_known_later() => {
///             "retry with the same id"
///         }
///         error if error.is_retryable() => "retry after a pause",
///         _ => "give up",
///     }
/// }
///
/// let id = TransactionId::new(LogIndex(7), 1);
/// assert_eq!(
///     what_next(&ClientError::OutcomeUnknown { id, last: None }),
///     "retry with the same id"
/// );
/// let timeout = ClientError::Unavailable { after: Duration::from_secs(30), last: None };
/// assert_eq!(what_next(&timeout), "retry after a pause");
/// let large = ClientError::from(TooLarge { what: "bytes", count: 2_000_000, max: 921_600 });
/// assert_eq!(what_next(&large), "give up");
/// ```
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ClientError {
    /// The topology, certificate or another setting is missing or invalid.
    #[error(transparent)]
    Config(Box<ConfigError>),
    /// The UDP socket cannot be opened, or the certificate is unusable.
    #[error(transparent)]
    Endpoint(#[from] EndpointError),
    /// Discovery found no api node.
    #[error("no api node found: {}", .0.why.join("; "))]
    NoApiNode(#[from] DiscoveryError),
    /// An api node rejected the request, and others would reject it, too.
    #[error("{}", refusal(.node, .error))]
    Refused {
        /// The api node.
        node: Name,
        /// The reason.
        error: CallError,
    },
    /// The data would not conform to the SHACL shapes of the database. Nothing was committed.
    #[error("{0}")]
    Violation(Box<Violation>),
    /// A recovery from a disaster, or a restore from a backup, has lost the version that the call
    /// depends on, or later ones. Read the current data instead ([`crate::Session::forget`]). A
    /// write was not committed, with one exception: for [`crate::Client::transact`], this only
    /// refers to the last attempt, so repeat it with the same id. [`crate::Client::write`],
    /// [`crate::Client::update`], [`crate::Client::transaction`] and the commit of a
    /// [`crate::BulkTransaction`] handle that themselves.
    #[error("{node}: {error}")]
    EpochChanged {
        /// The api node.
        node: Name,
        /// The reason.
        error: CallError,
    },
    /// The api nodes run an older release that does not support the call. Nothing was committed.
    /// Upgrade them, or avoid the call.
    #[error(
        "api node {node} runs an older release that does not support this call, and no newer one \
         was found: upgrade it ({error})"
    )]
    NodeTooOld {
        /// The api node.
        node: Name,
        /// The reason.
        error: CallError,
    },
    /// There was no answer within the timeout: no api node answered, or the query was too slow
    /// ([`ClientError::is_time_limit`]). Nothing was committed.
    #[error("{}", unavailable(.after, .last))]
    Unavailable {
        /// The timeout.
        after: Duration,
        /// The last node and its error.
        last: Option<Box<(Name, CallError)>>,
    },
    /// The write was sent, but the response was lost: it may or may not be committed.
    /// [`crate::Client::committed`] checks that. A retry with the same idempotency key
    /// ([`crate::Client::transaction_as`], [`crate::Client::update_as`]) is safe. Both work while
    /// [`ClientError::may_be_known_later`] is true.
    #[error("the outcome of the write is unknown: it may be committed{}", last_error(.last))]
    OutcomeUnknown {
        /// The id of the transaction, which is its idempotency key.
        id: TransactionId,
        /// The last node and its error.
        last: Option<Box<(Name, CallError)>>,
    },
    /// The idempotency key is ahead of the log: it was created at an index that a recovery or
    /// restore has removed. Nothing was committed. Retry once the log has reached that index again,
    /// or use a new key, if no other client uses this one.
    #[error(
        "nothing was committed: the transaction id is of index {born}, but a recovery or restore \
         has reset the log to {now}; retry once the log passes index {born}, or use a new id",
        born = .id.born
    )]
    BornAhead {
        /// The idempotency key.
        id: TransactionId,
        /// The current version.
        now: Version,
    },
    /// The place is of a change stream with other graphs, so a copy would lack facts or keep them.
    #[error("the place is of a change feed with other graphs, or with rights on other graphs")]
    OtherGraphs,
    /// The transaction had conflicts with others until the timeout. Nothing was committed.
    #[error("transaction conflict: {attempts} attempts failed; last error from {node}: {error}")]
    Conflicts {
        /// The number of attempts.
        attempts: u32,
        /// The last api node.
        node: Name,
        /// The error from the last api node.
        error: CallError,
    },
    /// The transaction exceeds a size limit. It was not sent.
    #[error(transparent)]
    TooLarge(#[from] command::TooLarge),
    /// The text of a query or an update exceeds [`crate::TEXT_BYTES_MAX`]. It was not sent.
    #[error(transparent)]
    TextTooLong(#[from] TextTooLong),
    /// The transaction is closed: it was used after it had been committed or rolled back.
    #[error("the transaction is closed: it was already committed or rolled back")]
    Over,
    /// The result stream was interrupted after it had returned rows. Run the query again.
    #[error("the query result from {node} was interrupted: {error}")]
    BrokenOff {
        /// The api node.
        node: Name,
        /// The reason.
        error: CallError,
    },
    /// The term or fact is not valid RDF.
    #[error(transparent)]
    Term(#[from] TermError),
    /// The encoded command is invalid.
    #[error(transparent)]
    Command(#[from] CommandError),
    /// The name or the namespace of a prefix is invalid.
    #[error(transparent)]
    Prefix(#[from] PrefixError),
    /// The client has found that the name of a database is invalid, that the database is missing or
    /// in the way, or that a failed copy has left something behind. Api nodes report the first
    /// three as [`ClientError::Refused`], so match on [`ClientError::kind`].
    #[error(transparent)]
    Database(CallError),
}

impl From<DatabaseNameError> for ClientError {
    fn from(error: DatabaseNameError) -> ClientError {
        ClientError::Database(CallError::never(Code::Invalid, error.to_string()))
    }
}

impl From<ConfigError> for ClientError {
    fn from(error: ConfigError) -> ClientError {
        ClientError::Config(Box::new(error))
    }
}

/// The node is named only if it may be at fault. Every node says the same of a mistake in the
/// request.
fn refusal(node: &Name, error: &CallError) -> String {
    let is_mistake = matches!(
        error.code,
        Code::Invalid | Code::Unsupported | Code::Denied | Code::TooLarge | Code::QueryTooLarge
    );
    let is_of_catalog = matches!(error.code, Code::NoDatabase | Code::DatabaseExists);
    if is_mistake || is_of_catalog || error.code == Code::NoTransaction || is_time_limit(error) {
        error.to_string()
    } else {
        format!("{node}: {error}")
    }
}

fn unavailable(after: &Duration, last: &Option<Box<(Name, CallError)>>) -> String {
    let after = after.as_secs_f64();
    match last.as_deref() {
        Some((node, error)) if error.code == Code::NoQuorum => {
            format!("the cluster could not answer within {after} s; {node}: {error}")
        }
        Some((_, error)) if is_time_limit(error) => error.to_string(),
        _ => format!("no api node answered within {after} s{}", last_error(last)),
    }
}

/// The error of a request that an api node was still evaluating when its time was up.
pub(crate) fn time_limit(what: &str, limit: Duration) -> CallError {
    // A caller may pass on what is left of its own limit, to the nanosecond.
    let limit = (limit.as_secs_f64() * 1e3).round() / 1e3;
    let advice = "make it cheaper, or allow it a longer timeout";
    CallError::never(
        Code::Deadline,
        format!("the {what} exceeded its time limit of {limit} s: {advice}"),
    )
}

/// Other missed deadlines are the fault of a node, so they may be retried on another one.
fn is_time_limit(error: &CallError) -> bool {
    error.code == Code::Deadline && !error.is_retryable()
}

fn last_error(last: &Option<Box<(Name, CallError)>>) -> String {
    match last.as_deref() {
        // A gateway passes this text on to users who may not read the report.
        Some((node, error)) if Violation::of(error).is_some() => {
            format!("; {node} has refused one copy of it, which broke the shapes")
        }
        Some((node, error)) => format!("; last error from {node}: {error}"),
        None => String::new(),
    }
}

impl ClientError {
    /// Whether the same call may succeed if it is repeated after a pause. If this is true for a
    /// write, nothing was committed.
    pub fn is_retryable(&self) -> bool {
        match self {
            ClientError::Unavailable { .. } | ClientError::NoApiNode(_) => true,
            // Not if the query exceeded a limit.
            ClientError::BrokenOff { error, .. } => error.is_retryable(),
            // After a conflict, a new attempt reads the new data.
            ClientError::Refused { error, .. } => {
                error.is_retryable() || error.code == Code::Conflict
            }
            ClientError::Conflicts { .. } | ClientError::BornAhead { .. } => true,
            // With another id, a retry could commit the write twice.
            ClientError::OutcomeUnknown { .. } => false,
            // Data was lost: only the caller can decide whether the call still makes sense.
            ClientError::EpochChanged { .. } => false,
            ClientError::Violation(_) | ClientError::Config(_) | ClientError::Endpoint(_) => false,
            ClientError::Term(_) | ClientError::Command(_) | ClientError::Prefix(_) => false,
            ClientError::Database(_) | ClientError::OtherGraphs => false,
            // Only after an upgrade.
            ClientError::NodeTooOld { .. } => false,
            ClientError::TooLarge(_) | ClientError::TextTooLong(_) | ClientError::Over => false,
        }
    }

    /// Whether the cluster was working on the query or update, which needs more time than the
    /// timeout allows. False if it is not known why there was no answer.
    pub fn is_time_limit(&self) -> bool {
        match self {
            ClientError::Unavailable { last, .. } | ClientError::OutcomeUnknown { last, .. } => {
                last.as_ref().is_some_and(|last| is_time_limit(&last.1))
            }
            ClientError::Refused { error, .. } | ClientError::BrokenOff { error, .. } => {
                is_time_limit(error)
            }
            _ => false,
        }
    }

    /// Whether the call was given up because it made nodes panic twice. A retry would most likely
    /// do so again.
    pub fn is_repeated_panic(&self) -> bool {
        match self {
            ClientError::OutcomeUnknown { last, .. } => {
                last.as_ref().is_some_and(|last| last.1.is_repeated_panic())
            }
            ClientError::Refused { error, .. } | ClientError::BrokenOff { error, .. } => {
                error.is_repeated_panic()
            }
            _ => false,
        }
    }

    /// For a write with an unknown outcome: whether [`crate::Client::committed`], or a retry with
    /// the same idempotency key, can still determine the outcome. False if the key has expired;
    /// then only the data itself shows whether the write was committed. False for all other errors.
    pub fn may_be_known_later(&self) -> bool {
        match self {
            ClientError::OutcomeUnknown { last, .. } => last
                .as_ref()
                .is_none_or(|last| last.1.is_retryable() || last.1.code != Code::OutcomeUnknown),
            _ => false,
        }
    }

    /// The error of a request that has changed nothing.
    pub(crate) fn refused(node: Name, error: CallError) -> ClientError {
        Violation::of(&error).map_or(ClientError::Refused { node, error }, |violation| {
            ClientError::Violation(violation.into())
        })
    }

    /// The error of a call with a provided idempotency key. An earlier call with this key may have
    /// succeeded, so "nothing was committed" becomes "unknown".
    pub(crate) fn with_provided_key(self, id: TransactionId) -> ClientError {
        match self {
            ClientError::Unavailable { .. } | ClientError::NoApiNode(_) => self.outcome_unknown(id),
            ClientError::Refused { ref error, .. } if error.is_retryable() => {
                self.outcome_unknown(id)
            }
            error => error,
        }
    }

    /// The error if the outcome of a write could not be determined.
    pub(crate) fn outcome_unknown(&self, id: TransactionId) -> ClientError {
        let last = match self {
            ClientError::OutcomeUnknown { last, .. } | ClientError::Unavailable { last, .. } => {
                last.clone()
            }
            ClientError::Refused { node, error }
            | ClientError::EpochChanged { node, error }
            | ClientError::NodeTooOld { node, error } => {
                Some(Box::new((node.clone(), error.clone())))
            }
            _ => None,
        };
        ClientError::OutcomeUnknown { id, last }
    }

    /// The error code of the cluster, or the best matching one; none for errors of the local
    /// configuration and network.
    pub fn code(&self) -> Option<Code> {
        match self {
            ClientError::Refused { error, .. } | ClientError::EpochChanged { error, .. } => {
                Some(error.code)
            }
            ClientError::BrokenOff { error, .. } | ClientError::Conflicts { error, .. } => {
                Some(error.code)
            }
            ClientError::Database(error) => Some(error.code),
            ClientError::NodeTooOld { .. } => Some(Code::UnknownKind),
            ClientError::TooLarge(_) | ClientError::TextTooLong(_) => Some(Code::TooLarge),
            ClientError::Over => Some(Code::Invalid),
            ClientError::OtherGraphs => Some(Code::Conflict),
            ClientError::Violation(_) => Some(Code::Rejected),
            ClientError::NoApiNode(_) => Some(Code::Unavailable),
            ClientError::Unavailable { last, .. } => {
                Some(last.as_ref().map_or(Code::Unavailable, |last| last.1.code))
            }
            ClientError::OutcomeUnknown { .. } => Some(Code::OutcomeUnknown),
            ClientError::BornAhead { .. } => Some(Code::Ahead),
            ClientError::Term(_) | ClientError::Command(_) | ClientError::Prefix(_) => {
                Some(Code::Invalid)
            }
            ClientError::Config(_) | ClientError::Endpoint(_) => None,
        }
    }

    /// The problem of the error that [`ClientError::code`] is taken from.
    pub fn problem(&self) -> Option<&Problem> {
        match self {
            ClientError::Refused { error, .. }
            | ClientError::EpochChanged { error, .. }
            | ClientError::BrokenOff { error, .. }
            | ClientError::Conflicts { error, .. }
            | ClientError::Database(error) => error.problem.as_ref(),
            ClientError::Unavailable { last, .. } => last.as_ref()?.1.problem.as_ref(),
            _ => None,
        }
    }

    /// Whether a working cluster has refused a write for its facts.
    pub fn is_refusal(&self) -> bool {
        matches!(self, ClientError::Violation(_))
            || matches!(
                self.code(),
                Some(Code::Denied | Code::Invalid | Code::TooLarge | Code::Unsupported)
            )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use beam_wire::{Epoch, LogIndex};

    /// The number of variants. A new one needs a number and a case below.
    const VARIANTS: usize = 20;

    fn variant(error: &ClientError) -> usize {
        match error {
            ClientError::Endpoint(_) => 0,
            ClientError::NoApiNode(_) => 1,
            ClientError::Refused { .. } => 2,
            ClientError::EpochChanged { .. } => 3,
            ClientError::NodeTooOld { .. } => 4,
            ClientError::Unavailable { .. } => 5,
            ClientError::OutcomeUnknown { .. } => 6,
            ClientError::Conflicts { .. } => 7,
            ClientError::TooLarge(_) => 8,
            ClientError::Over => 9,
            ClientError::OtherGraphs => 19,
            ClientError::TextTooLong(_) => 15,
            ClientError::BrokenOff { .. } => 10,
            ClientError::Term(_) => 11,
            ClientError::Command(_) => 12,
            ClientError::BornAhead { .. } => 13,
            ClientError::Config(_) => 14,
            ClientError::Prefix(_) => 16,
            ClientError::Violation(_) => 17,
            ClientError::Database(_) => 18,
        }
    }

    #[test]
    fn an_outcome_may_be_known_later_unless_the_key_has_expired() {
        let unknown = |last: Option<CallError>| ClientError::OutcomeUnknown {
            id: TransactionId::new(LogIndex(1), 2),
            last: last.map(|error| Box::new((Name::new("api-va").unwrap(), error))),
        };
        assert!(unknown(None).may_be_known_later());
        assert!(
            unknown(Some(CallError::elsewhere(Code::Disconnected, "it is gone")))
                .may_be_known_later()
        );
        assert!(
            unknown(Some(CallError::later(Code::OutcomeUnknown, 200, "ask again")))
                .may_be_known_later()
        );
        assert!(
            !unknown(Some(CallError::never(Code::OutcomeUnknown, "too old"))).may_be_known_later()
        );
        // This error is permanent, but a check of the outcome can still succeed.
        assert!(
            unknown(Some(CallError::never(Code::QueryTooLarge, "too much"))).may_be_known_later()
        );
        assert!(!ClientError::Over.may_be_known_later());
    }

    #[test]
    fn each_error_has_its_kind_code_and_retry_policy() {
        let node = || Name::new("api-va").unwrap();
        let refused = |error| ClientError::Refused { node: node(), error };
        let cases = [
            (refused(CallError::never(Code::Invalid, "no SPARQL")), false, Some(Code::Invalid)),
            (refused(CallError::never(Code::Denied, "a reader")), false, Some(Code::Denied)),
            (refused(CallError::never(Code::Conflict, "read again")), true, Some(Code::Conflict)),
            (
                ClientError::EpochChanged {
                    node: node(),
                    error: CallError::never(Code::WrongEpoch, "recovered"),
                },
                false,
                Some(Code::WrongEpoch),
            ),
            (
                ClientError::BrokenOff {
                    node: node(),
                    error: CallError::elsewhere(Code::Disconnected, "it is gone"),
                },
                true,
                Some(Code::Disconnected),
            ),
            (
                ClientError::BrokenOff {
                    node: node(),
                    error: CallError::never(Code::QueryTooLarge, "too much"),
                },
                false,
                Some(Code::QueryTooLarge),
            ),
            (
                ClientError::Conflicts {
                    attempts: 3,
                    node: node(),
                    error: CallError::never(Code::Conflict, "read again"),
                },
                true,
                Some(Code::Conflict),
            ),
            (
                command::TooLarge { what: "bytes", count: 2, max: 1 }.into(),
                false,
                Some(Code::TooLarge),
            ),
            (TextTooLong.into(), false, Some(Code::TooLarge)),
            (PrefixError::Name("1".into()).into(), false, Some(Code::Invalid)),
            (DatabaseNameError { text: "a b".into() }.into(), false, Some(Code::Invalid)),
            (ClientError::Over, false, Some(Code::Invalid)),
            (ClientError::OtherGraphs, false, Some(Code::Conflict)),
            (
                ClientError::Unavailable { after: Duration::ZERO, last: None },
                true,
                Some(Code::Unavailable),
            ),
            (
                ClientError::Unavailable {
                    after: Duration::from_secs(3),
                    last: Some(Box::new((
                        node(),
                        CallError::later(Code::NoQuorum, 500, "no majority"),
                    ))),
                },
                true,
                Some(Code::NoQuorum),
            ),
            (
                ClientError::OutcomeUnknown { id: TransactionId::new(LogIndex(1), 2), last: None },
                false,
                Some(Code::OutcomeUnknown),
            ),
            (
                ClientError::BornAhead {
                    id: TransactionId::new(LogIndex(500), 2),
                    now: Version { epoch: Epoch(2), index: LogIndex(453) },
                },
                true,
                Some(Code::Ahead),
            ),
            (
                ClientError::NodeTooOld {
                    node: node(),
                    error: CallError::never(Code::UnknownKind, "what?"),
                },
                false,
                Some(Code::UnknownKind),
            ),
            (
                ClientError::NoApiNode(DiscoveryError { why: Vec::new() }),
                true,
                Some(Code::Unavailable),
            ),
            (ConfigError::MissingValue("--topology".into()).into(), false, None),
            (ClientError::Endpoint(EndpointError::Tls("no key".into())), false, None),
            (ClientError::Term(TermError::Iri("x".into())), false, Some(Code::Invalid)),
            (
                ClientError::Violation(Box::new(Violation {
                    report: Default::default(),
                    restricted: Default::default(),
                })),
                false,
                Some(Code::Rejected),
            ),
            (ClientError::Command(CommandError::Malformed("x".into())), false, Some(Code::Invalid)),
        ];
        let mut rows = [0; VARIANTS];
        for (error, retryable, code) in cases {
            assert_eq!((error.is_retryable(), error.code()), (retryable, code), "{error}");
            rows[variant(&error)] += 1;
        }
        assert!(rows.iter().all(|rows| *rows > 0), "a variant has no case: {rows:?}");
    }

    /// The size affects every `Result` of the SDK. Clippy warns users from 128 bytes on.
    #[test]
    fn errors_are_small() {
        let bytes = size_of::<ClientError>();
        assert!(bytes <= 112, "{bytes} bytes");
    }

    #[test]
    fn a_node_is_named_only_if_it_may_be_at_fault() {
        let refused =
            |error| ClientError::Refused { node: Name::new("api-or").unwrap(), error }.to_string();
        assert_eq!(
            refused(CallError::never(Code::Invalid, "unknown function")),
            "unknown function"
        );
        assert_eq!(
            refused(CallError::never(Code::Internal, "a term is missing")),
            "api-or: a term is missing"
        );
    }

    #[test]
    fn the_last_error_is_in_the_message() {
        let last = Box::new((
            Name::new("api-or").unwrap(),
            CallError::later(Code::NoQuorum, 500, "no majority"),
        ));
        let error = ClientError::Unavailable { after: Duration::from_secs(3), last: Some(last) };
        assert_eq!(
            error.to_string(),
            "the cluster could not answer within 3 s; api-or: no majority"
        );
    }
}
