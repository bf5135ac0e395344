//! Errors as problem documents (RFC 9457), with the message that the command line would print.

use super::body::{Response, whole};
use beam_client::ClientError;
use beam_engine::QueryError;
use beam_rdf::read::ReadError;
use beam_rdf::write::WriteError;
use beam_wire::Code;
use hyper::StatusCode;
use hyper::header::{ALLOW, HeaderName, HeaderValue, RETRY_AFTER};
use serde_json::json;

/// Why a request failed.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{detail}")]
pub struct Problem {
    pub status: StatusCode,
    /// The reason, for programs. It never changes.
    code: &'static str,
    detail: String,
    /// Line and column, from 1.
    place: Option<(u64, u64)>,
    headers: Vec<(HeaderName, &'static str)>,
}

impl Problem {
    pub fn new(status: StatusCode, code: &'static str, detail: impl Into<String>) -> Problem {
        Problem { status, code, detail: detail.into(), place: None, headers: Vec::new() }
    }

    pub fn invalid(detail: impl Into<String>) -> Problem {
        Problem::of_code(Code::Invalid, detail)
    }

    pub fn denied(detail: impl Into<String>) -> Problem {
        Problem::of_code(Code::Denied, format!("permission denied: {}", detail.into()))
    }

    pub fn not_found(detail: impl Into<String>) -> Problem {
        Problem::new(StatusCode::NOT_FOUND, "not_found", detail)
    }

    pub fn not_acceptable(detail: impl Into<String>) -> Problem {
        Problem::new(StatusCode::NOT_ACCEPTABLE, "not_acceptable", detail)
    }

    pub fn media_type(detail: impl Into<String>) -> Problem {
        Problem::new(StatusCode::UNSUPPORTED_MEDIA_TYPE, "unsupported_media_type", detail)
    }

    pub fn method(allowed: &'static str) -> Problem {
        let detail = format!("this method is not allowed here: use {allowed}");
        Problem::new(StatusCode::METHOD_NOT_ALLOWED, "method_not_allowed", detail).with(ALLOW, allowed)
    }

    /// The problem of an error code of the cluster.
    pub fn of_code(code: Code, detail: impl Into<String>) -> Problem {
        let status = match code {
            Code::Invalid | Code::Unsupported | Code::Rejected => StatusCode::BAD_REQUEST,
            Code::Denied => StatusCode::FORBIDDEN,
            Code::Conflict | Code::WrongEpoch | Code::Ahead => StatusCode::CONFLICT,
            Code::TooOld | Code::Discarded => StatusCode::GONE,
            Code::TooLarge | Code::QueryTooLarge => StatusCode::PAYLOAD_TOO_LARGE,
            Code::Internal => StatusCode::INTERNAL_SERVER_ERROR,
            Code::UnknownKind => StatusCode::NOT_IMPLEMENTED,
            // Not 503, which clients repeat by themselves.
            Code::OutcomeUnknown => StatusCode::GATEWAY_TIMEOUT,
            _ => StatusCode::SERVICE_UNAVAILABLE,
        };
        Problem::new(status, code.as_str(), detail)
    }

    /// Adds a header to the response.
    pub fn with(mut self, name: HeaderName, value: &'static str) -> Problem {
        self.headers.push((name, value));
        self
    }

    pub fn into_response(self) -> Response {
        let Problem { status, code, detail, place, mut headers } = self;
        let mut document = json!({
            "type": "about:blank", "title": status.canonical_reason(), "status": status.as_u16(), "code": code, "detail": detail,
        });
        if let Some((line, column)) = place {
            (document["line"], document["column"]) = (json!(line), json!(column));
        }
        if matches!(status, StatusCode::TOO_MANY_REQUESTS | StatusCode::SERVICE_UNAVAILABLE) {
            headers.push((RETRY_AFTER, "1"));
        }
        let mut response = whole("application/problem+json", format!("{document}\n"));
        *response.status_mut() = status;
        for (name, value) in headers {
            response.headers_mut().append(name, HeaderValue::from_static(value));
        }
        response
    }
}

impl From<ClientError> for Problem {
    fn from(error: ClientError) -> Problem {
        Problem::of_code(error.code().unwrap_or(Code::Unavailable), error.to_string())
    }
}

impl From<QueryError> for Problem {
    fn from(error: QueryError) -> Problem {
        let place = match &error {
            QueryError::Syntax { at, .. } => at.map(|(line, column)| (line as u64, column as u64)),
            _ => None,
        };
        let error = beam_wire::CallError::from(error);
        Problem { place, ..Problem::of_code(error.code, error.message) }
    }
}

impl From<ReadError> for Problem {
    fn from(error: ReadError) -> Problem {
        Problem { place: error.line.zip(error.column), ..Problem::invalid(format!("{error}. Nothing was changed")) }
    }
}

impl From<WriteError> for Problem {
    fn from(error: WriteError) -> Problem {
        Problem::not_acceptable(format!("{error}. Ask for another format with the Accept header"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_changed_nothing_invites_a_retry() {
        let table = [
            (Code::Conflict, 409, false),
            (Code::TooOld, 410, false),
            (Code::NoQuorum, 503, true),
            (Code::Overloaded, 503, true),
            (Code::OutcomeUnknown, 504, false),
        ];
        for (code, status, retry) in table {
            let response = Problem::of_code(code, "why").into_response();
            assert_eq!((response.status().as_u16(), response.headers().contains_key(RETRY_AFTER)), (status, retry));
        }
    }
}
