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
    /// The text is SPARQL, and cannot be run: for example, a constant regular expression is
    /// invalid.
    #[error("{0}")]
    Invalid(String),
    /// The text is valid SPARQL that Beam doesn't support.
    #[error("{0}")]
    Unsupported(String),
    /// A spatial function has met a value that it may not skip.
    #[error(
        "a spatial function cannot use {0}. Correct that value, keep it out with another \
         pattern, or skip such values with the option or the setting skip-unusable-geometries"
    )]
    Unusable(String),
    /// The query or update exceeds a limit of [`super::Limits`].
    #[error("the query is too large: {what}; {advice}")]
    TooLarge {
        /// The part of the query and the limit.
        what: String,
        /// What the user can do.
        advice: &'static str,
    },
    /// The query or update exceeds a limit that no setting changes. The message says what to do.
    #[error("the query is too large: {0}")]
    Limit(String),
    /// The update would change these graphs, which it may not.
    #[error("permission denied: the update may not write {0}. Nothing was changed")]
    Denied(String),
    /// The query or update exceeded its deadline.
    #[error("the query exceeded its time limit")]
    Deadline,
    /// The query or update was [stopped](super::Control::stop).
    #[error("the query was cancelled")]
    Stopped,
    /// The facts could not be fetched.
    #[error(transparent)]
    Source(#[from] CallError),
    /// Something that it relies on is broken.
    #[error("the query failed: {0}")]
    Evaluation(String),
}

impl QueryError {
    /// Whether the text is at fault, whatever the data and the limits are.
    pub fn is_mistake(&self) -> bool {
        matches!(
            self,
            QueryError::Syntax { .. } | QueryError::Invalid(_) | QueryError::Unsupported(_)
        )
    }

    /// The same error in an update. A term that no fact can hold has one code, whether it is
    /// computed or written.
    pub fn in_update(self) -> QueryError {
        match self {
            QueryError::Limit(what) => {
                CallError::never(Code::TooLarge, format!("the update is too large: {what}")).into()
            }
            other => other,
        }
    }

    /// A triple term is nested deeper than facts and results allow.
    pub(crate) fn too_deep() -> QueryError {
        QueryError::Invalid(format!(
            "{}: refer to the inner triple by a reifier",
            beam_wire::term::TermError::Depth
        ))
    }

    /// An update would change the union of all graphs.
    pub fn writes_union() -> QueryError {
        let advice = "name one of the graphs in it. Nothing was changed";
        QueryError::Invalid(format!(
            "<{}> can only be read: {advice}",
            beam_wire::settings::UNION_GRAPH
        ))
    }

    /// A client that is no admin would change the settings.
    pub fn writes_settings() -> QueryError {
        QueryError::Denied(format!(
            "the graph <{}>, which only admins change",
            beam_wire::settings::SETTINGS_GRAPH
        ))
    }

    /// A client that is no admin would change the shapes.
    pub fn writes_shapes() -> QueryError {
        QueryError::Denied(format!(
            "the graph <{}>, which only admins change",
            beam_wire::settings::SHAPES_GRAPH
        ))
    }

    /// No view has the text of a term that a fact holds.
    pub fn term_missing() -> QueryError {
        QueryError::Evaluation(
            "a term is missing from the term dictionary of all views: run `beam verify --scan`"
                .into(),
        )
    }
}

fn position(at: &Option<(usize, usize)>) -> String {
    at.map(|(line, column)| format!("line {line}, column {column}: ")).unwrap_or_default()
}

impl From<beam_sparql::Error> for QueryError {
    fn from(error: beam_sparql::Error) -> QueryError {
        match error {
            beam_sparql::Error::Syntax { message, line, column } => {
                QueryError::Syntax { message, at: Some((line, column)) }
            }
            beam_sparql::Error::Base(_) => {
                QueryError::Syntax { message: error.to_string(), at: None }
            }
            beam_sparql::Error::Expansion(_) => {
                QueryError::Limit(format!("{error}; use shorter IRIs, or split it"))
            }
            beam_sparql::Error::Stopped => QueryError::Stopped,
        }
    }
}

impl From<QueryError> for CallError {
    fn from(e: QueryError) -> CallError {
        let message = e.to_string();
        match e {
            QueryError::Syntax { .. } | QueryError::Invalid(_) | QueryError::Unusable(_) => {
                CallError::never(Code::Invalid, message)
            }
            QueryError::Unsupported(_) => CallError::never(Code::Unsupported, message),
            QueryError::TooLarge { .. } | QueryError::Limit(_) => {
                CallError::never(Code::QueryTooLarge, message)
            }
            QueryError::Denied(_) => CallError::never(Code::Denied, message),
            QueryError::Deadline => CallError::never(Code::Deadline, message),
            QueryError::Stopped => CallError::never(Code::Rejected, message),
            QueryError::Source(e) => e,
            QueryError::Evaluation(_) => CallError::never(Code::Internal, message),
        }
    }
}
