//! Why a query or an update fails.

use beam_wire::error::{CallError, Code};

/// Why a query or an update fails.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum QueryError {
    /// The text is not SPARQL.
    #[error("{}{message}", position(.at))]
    Syntax {
        /// What is wrong and what to do, then the line with a marker below it.
        message: String,
        /// Line and column, both counted from 1, where the parser knows them.
        at: Option<(usize, usize)>,
    },
    /// It is valid SPARQL that Beam doesn't support.
    #[error("{0}")]
    Unsupported(String),
    /// It exceeds a limit of [`super::Limits`].
    #[error("the query is too large: {what}; {advice}")]
    TooLarge {
        /// The part of the query and the limit.
        what: String,
        /// What the user can do.
        advice: &'static str,
    },
    /// It would change these graphs, which it may not.
    #[error("permission denied: the update may not write {0}. Nothing was changed")]
    Denied(String),
    /// It exceeded its deadline.
    #[error("the query exceeded its time limit")]
    Deadline,
    /// The facts could not be fetched.
    #[error(transparent)]
    Source(#[from] CallError),
    /// The expression evaluator failed.
    #[error("the query failed: {0}")]
    Evaluation(String),
}

impl QueryError {
    /// No view has the text of a term that a fact holds.
    pub(super) fn term_missing() -> QueryError {
        QueryError::Evaluation(
            "a term is missing from the term dictionary of all views: run `beam verify --scan`".into(),
        )
    }
}

fn position(at: &Option<(usize, usize)>) -> String {
    at.map(|(line, column)| format!("line {line}, column {column}: ")).unwrap_or_default()
}

impl From<QueryError> for CallError {
    fn from(e: QueryError) -> CallError {
        let message = e.to_string();
        match e {
            QueryError::Syntax { .. } => CallError::never(Code::Invalid, message),
            QueryError::Unsupported(_) => CallError::never(Code::Unsupported, message),
            QueryError::TooLarge { .. } => CallError::never(Code::QueryTooLarge, message),
            QueryError::Denied(_) => CallError::never(Code::Denied, message),
            QueryError::Deadline => CallError::never(Code::Deadline, message),
            QueryError::Source(e) => e,
            QueryError::Evaluation(_) => CallError::never(Code::Internal, message),
        }
    }
}
