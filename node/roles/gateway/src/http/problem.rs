//! Errors as problem documents (RFC 9457), with the message that the command line would print.

use crate::http::body::{Response, header, whole};
use crate::pipeline::key;
use beam_client::ClientError;
use beam_client::Violation;
use beam_engine::QueryError;
use beam_rdf::format::Format;
use beam_rdf::read::ReadError;
use beam_rdf::write::Triples;
use beam_rdf::write::WriteError;
use beam_wire::database::DatabaseNameError;
use beam_wire::{CallError, Code, DatabaseName};
use hyper::header::{ACCEPT, ALLOW, HeaderName, HeaderValue, RETRY_AFTER, WWW_AUTHENTICATE};
use hyper::{HeaderMap, StatusCode};
use serde_json::json;

/// Why a request failed.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{detail}")]
pub struct Problem {
    pub status: StatusCode,
    /// The reason, for programs. It never changes.
    code: &'static str,
    detail: String,
    /// The detail without its place and its advice, for a client that words these itself.
    reason: Option<Box<str>>,
    /// Line and column, from 1.
    place: Option<Box<(u64, u64)>>,
    headers: Vec<(HeaderName, HeaderValue)>,
    /// For a write that may be committed.
    unknown: Option<Box<Unknown>>,
    /// The client has shortened its time limit.
    is_hasty: bool,
    report: Option<Box<Report>>,
    malformed: Option<Malformed>,
}

/// What is wrong with an invalid request. RDF4J's client chooses its exception by that.
#[derive(Clone, Copy, Debug)]
pub enum Malformed {
    Query,
    Data,
    /// The request names another query language than SPARQL.
    Language,
}

/// For a write that would break the shapes.
#[derive(Clone, Debug)]
enum Report {
    /// A violation of which it is not known yet what the caller may see.
    Unchecked(Violation),
    /// N-Triples, in the problem document.
    Member(String),
    /// A body that replaces the problem document.
    Body(&'static str, Vec<u8>),
}

/// How a client learns the outcome of a write.
#[derive(Clone, Debug)]
struct Unknown {
    key: String,
    /// The URL that tells it.
    outcome: Option<String>,
}

/// The ways in which a client is asked to authenticate.
#[derive(Clone, Copy)]
pub struct Challenge(&'static str);

impl Challenge {
    /// For Basic, browsers would open a dialog over the page that asks. Jena 4 fails on a header
    /// that begins with Bearer.
    pub fn for_request(headers: &HeaderMap) -> Challenge {
        let is_page = headers.contains_key("x-requested-with");
        Challenge(if is_page {
            r#"Bearer realm="beam""#
        } else {
            r#"Basic realm="beam", Bearer realm="beam""#
        })
    }
}

impl Problem {
    pub fn new(status: StatusCode, code: &'static str, detail: impl Into<String>) -> Problem {
        Problem {
            status,
            code,
            detail: detail.into(),
            reason: None,
            place: None,
            headers: Vec::new(),
            unknown: None,
            is_hasty: false,
            report: None,
            malformed: None,
        }
    }

    pub fn invalid(detail: impl Into<String>) -> Problem {
        Problem::of_code(Code::Invalid, detail)
    }

    pub fn denied(detail: impl Into<String>) -> Problem {
        Problem::of_code(Code::Denied, format!("permission denied: {}", detail.into()))
    }

    pub fn unauthenticated(detail: impl Into<String>) -> Problem {
        Problem::new(StatusCode::UNAUTHORIZED, "unauthenticated", detail)
    }

    pub fn not_found(detail: impl Into<String>) -> Problem {
        Problem::new(StatusCode::NOT_FOUND, "not_found", detail)
    }

    /// For a database that does not exist, or that the caller may not use.
    pub fn no_database(name: &DatabaseName) -> Problem {
        Problem::of_code(Code::NoDatabase, name.not_found().message)
    }

    pub fn not_acceptable(detail: impl Into<String>) -> Problem {
        Problem::new(StatusCode::NOT_ACCEPTABLE, "not_acceptable", detail)
    }

    pub fn media_type(detail: impl Into<String>) -> Problem {
        Problem::new(StatusCode::UNSUPPORTED_MEDIA_TYPE, "unsupported_media_type", detail)
    }

    pub fn too_many(detail: impl Into<String>) -> Problem {
        Problem::new(
            StatusCode::TOO_MANY_REQUESTS,
            "too_many_requests",
            format!("too many requests: {}", detail.into()),
        )
    }

    pub fn precondition(detail: impl Into<String>) -> Problem {
        Problem::new(StatusCode::PRECONDITION_FAILED, "precondition_failed", detail)
    }

    pub fn method(allowed: &str) -> Problem {
        let detail = format!("this method is not allowed here: use {allowed}");
        let headers = vec![(ALLOW, allowed.try_into().expect("the names of methods are ASCII"))];
        Problem {
            headers,
            ..Problem::new(StatusCode::METHOD_NOT_ALLOWED, "method_not_allowed", detail)
        }
    }

    /// The problem of an error code of the cluster.
    pub fn of_code(code: Code, detail: impl Into<String>) -> Problem {
        let status = match code {
            Code::Invalid | Code::Unsupported | Code::Rejected => StatusCode::BAD_REQUEST,
            Code::Denied => StatusCode::FORBIDDEN,
            Code::NoDatabase | Code::NoTransaction => StatusCode::NOT_FOUND,
            Code::Conflict | Code::WrongEpoch | Code::Ahead | Code::DatabaseExists => {
                StatusCode::CONFLICT
            }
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

    /// As [`Problem::of_code`], for an error that may say more than its code.
    fn of_cluster(code: Code, problem: Option<&beam_wire::Problem>, detail: String) -> Problem {
        let plain = Problem::of_code(code, detail);
        let status = match (code, problem) {
            (Code::Rejected, Some(beam_wire::Problem::UpstreamFailure)) => StatusCode::BAD_GATEWAY,
            (Code::Storage, Some(beam_wire::Problem::NoRoom)) => StatusCode::INSUFFICIENT_STORAGE,
            _ => plain.status,
        };
        Problem { status, ..plain }
    }

    /// For a request above a limit.
    pub fn too_large(reason: impl Into<String>, advice: &str) -> Problem {
        let mut problem = Problem::of_code(Code::TooLarge, reason);
        problem.append(&format!(": {advice}"));
        problem
    }

    pub fn is(&self, code: Code) -> bool {
        self.code == code.as_str()
    }

    /// Adds a header to the response.
    pub fn with(mut self, name: HeaderName, value: &'static str) -> Problem {
        self.headers.push((name, HeaderValue::from_static(value)));
        self
    }

    /// Adds a sentence to the message.
    pub fn adding(mut self, sentence: &str) -> Problem {
        self.append(&format!(". {sentence}"));
        self
    }

    fn append(&mut self, advice: &str) {
        self.reason.get_or_insert_with(|| self.detail.as_str().into());
        self.detail += advice;
    }

    /// Notes what is wrong, if the problem is an invalid request.
    pub fn about(self, malformed: Malformed) -> Problem {
        Problem { malformed: self.is(Code::Invalid).then_some(malformed), ..self }
    }

    /// Asks an anonymous caller for a token, where one might help. Java's clients send their
    /// password only after a 401.
    pub fn for_anonymous(self) -> Problem {
        if !self.is(Code::Denied) {
            return self;
        }
        Problem::unauthenticated(format!(
            "{}. Send a token, which an operator makes with `beam token create`",
            self.detail
        ))
    }

    /// Names the ways to authenticate, if that is the problem.
    pub fn with_challenge(self, challenge: Challenge) -> Problem {
        if self.status == StatusCode::UNAUTHORIZED {
            self.with(WWW_AUTHENTICATE, challenge.0)
        } else {
            self
        }
    }

    /// Says how to learn the outcome, if it is unknown. `own` is the key of the request, and `url`
    /// that of `/outcome`.
    pub fn with_outcome(mut self, own: Option<&str>, url: &str) -> Problem {
        let Some(Unknown { key, outcome }) = self.unknown.as_deref_mut() else { return self };
        if let Some(own) = own {
            own.clone_into(key);
        }
        let url = format!(
            "{url}?key={}",
            url::form_urlencoded::byte_serialize(key.as_bytes()).collect::<String>()
        );
        let advice = format!(
            ". Send the same request with the header `Idempotency-Key: {key}`, and it is applied \
             at most once; or ask {url}"
        );
        *outcome = Some(url);
        self.append(&advice);
        self
    }

    /// Adds the report, if the problem is a violation of the shapes. With a format of RDF, that is
    /// the whole response.
    pub fn with_report(mut self, reads_all: bool, rdf: Option<(&'static str, Format)>) -> Problem {
        let Some(Report::Unchecked(violation)) = self.report.take().map(|report| *report) else {
            return self;
        };
        let violation = if reads_all { violation } else { violation.restrict() };
        let written = |format| {
            let mut triples =
                Triples::start(format, Vec::new()).with_prefixes([("sh", beam_wire::shacl::SH)]);
            triples.write(&violation.report.triples).and_then(|()| triples.finish()).ok()
        };
        // RDF/XML cannot hold every text.
        let body =
            rdf.and_then(|(media_type, format)| Some(Report::Body(media_type, written(format)?)));
        let report = body
            .or_else(|| Some(Report::Member(String::from_utf8(written(Format::NTriples)?).ok()?)));
        Problem {
            detail: violation.to_string(),
            reason: None,
            report: report.map(Box::new),
            ..self
        }
    }

    /// Notes whether the client has shortened its time limit.
    pub fn of_hasty_client(self, is_hasty: bool) -> Problem {
        Problem { is_hasty, ..self }
    }

    /// Returns the name of the problem in metrics. Any client could raise an alert if the errors of
    /// a short time limit counted as those of the server.
    pub fn cause(&self) -> &'static str {
        let is_late =
            matches!(self.status, StatusCode::SERVICE_UNAVAILABLE | StatusCode::GATEWAY_TIMEOUT);
        if self.is_hasty && is_late { "client_timeout" } else { self.code }
    }

    pub fn into_response(self) -> Response {
        let Problem { status, code, detail, reason, place, headers, unknown, report, .. } = self;
        let mut document = json!({
            "type": "about:blank",
            "title": status.canonical_reason(),
            "status": status.as_u16(),
            "code": code,
            "detail": detail,
        });
        if let Some(reason) = reason {
            document["reason"] = json!(reason);
        }
        if let Some((line, column)) = place.as_deref() {
            (document["line"], document["column"]) = (json!(line), json!(column));
        }
        if let Some(Unknown { key, outcome: Some(outcome) }) = unknown.map(|unknown| *unknown) {
            document["idempotency_key"] = json!(key);
            document["outcome"] = json!(outcome);
        }
        if let Some(Report::Member(triples)) = report.as_deref() {
            document["report"] = json!(triples);
        }
        let response = match report.map(|report| *report) {
            Some(Report::Body(media_type, body)) => whole(media_type, body),
            _ => whole("application/problem+json", format!("{document}\n")),
        };
        with_status(response, status, headers)
    }

    /// The response in the form that RDF4J's clients read: plain text after the kind of the error,
    /// or a validation report.
    pub fn into_rdf4j_response(self) -> Response {
        let Problem { status, detail, headers, report, malformed, .. } = self;
        let kind = match malformed {
            Some(Malformed::Query) => "MALFORMED QUERY: ",
            Some(Malformed::Data) => "MALFORMED DATA: ",
            Some(Malformed::Language) => "UNSUPPORTED QUERY LANGUAGE: ",
            None if status == StatusCode::UNSUPPORTED_MEDIA_TYPE => "UNSUPPORTED FILE FORMAT: ",
            None => "",
        };
        let response = match report.map(|report| *report) {
            Some(Report::Member(triples)) => {
                let comments =
                    String::from_iter(detail.split(['\r', '\n']).map(|line| format!("# {line}\n")));
                whole(
                    "application/shacl-validation-report+n-quads; charset=utf-8",
                    comments + &triples,
                )
            }
            Some(Report::Body(media_type, body)) => whole(media_type, body),
            _ => whole("text/plain; charset=utf-8", format!("{kind}{detail}\n")),
        };
        with_status(response, status, headers)
    }
}

fn with_status(
    mut response: Response,
    status: StatusCode,
    mut headers: Vec<(HeaderName, HeaderValue)>,
) -> Response {
    if matches!(status, StatusCode::TOO_MANY_REQUESTS | StatusCode::SERVICE_UNAVAILABLE) {
        headers.push((RETRY_AFTER, HeaderValue::from_static("1")));
    }
    *response.status_mut() = status;
    for (name, value) in headers {
        response.headers_mut().append(name, value);
    }
    response
}

/// Whether a request names problem documents in its Accept header.
pub fn is_accepted(headers: &HeaderMap) -> bool {
    header(headers, ACCEPT).is_some_and(|accept| accept.contains("problem+json"))
}

impl From<ClientError> for Problem {
    fn from(error: ClientError) -> Problem {
        if let ClientError::Violation(violation) = error {
            let problem = Problem::new(
                StatusCode::UNPROCESSABLE_ENTITY,
                "violation",
                "the data would not conform to the SHACL shapes",
            );
            return Problem { report: Some(Report::Unchecked(*violation).into()), ..problem };
        }
        // The message would also name the api node, and so differ from that for a forbidden name.
        if let ClientError::Refused { error, .. } = &error
            && error.code == Code::NoDatabase
        {
            return Problem::of_code(error.code, error.message.clone());
        }
        let unknown = match &error {
            ClientError::OutcomeUnknown { id, .. } => {
                Some(Box::new(Unknown { key: key::issue(*id), outcome: None }))
            }
            _ => None,
        };
        let code = error.code().unwrap_or(Code::Unavailable);
        Problem { unknown, ..Problem::of_cluster(code, error.problem(), error.to_string()) }
    }
}

impl From<DatabaseNameError> for Problem {
    fn from(error: DatabaseNameError) -> Problem {
        Problem::invalid(
            DatabaseNameError { text: error.text.chars().take(200).collect() }.to_string(),
        )
    }
}

impl From<QueryError> for Problem {
    fn from(error: QueryError) -> Problem {
        let (place, reason) = match &error {
            // The further lines of the message show the place.
            QueryError::Syntax { message, at: Some((line, column)) } => (
                Some(Box::new((*line as u64, *column as u64))),
                message.lines().next().map(Box::from),
            ),
            _ => (None, None),
        };
        let CallError { code, message, problem, .. } = error.into();
        Problem { reason, place, ..Problem::of_cluster(code, problem.as_ref(), message) }
    }
}

impl From<ReadError> for Problem {
    fn from(error: ReadError) -> Problem {
        Problem {
            place: error.line.zip(error.column).map(Box::new),
            ..Problem::invalid(format!("{error}. Nothing was changed"))
        }
    }
}

impl From<WriteError> for Problem {
    fn from(error: WriteError) -> Problem {
        Problem::not_acceptable(format!(
            "{error}. Ask for another format, with the Accept header or `format`"
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use beam_wire::Name;
    use beam_wire::message::space::no_room;
    use beam_wire::previous_release::{NO_ROOM, UPSTREAM_FAILURE};

    #[test]
    fn the_words_of_an_error_do_not_change_its_status() {
        let upstream =
            CallError::never(Code::Rejected, "").with_problem(beam_wire::Problem::UpstreamFailure);
        let table = [
            (no_room(""), "other words", 507),
            (upstream, "other words", 502),
            (CallError::never(Code::Storage, ""), NO_ROOM, 503),
            (CallError::never(Code::Rejected, ""), UPSTREAM_FAILURE, 400),
        ];
        for (error, message, status) in table {
            let error = CallError { message: message.into(), ..error };
            let node = Name::new("api-va").unwrap();
            assert_eq!(Problem::from(QueryError::Source(error.clone())).status, status);
            assert_eq!(Problem::from(ClientError::Refused { node, error }).status, status);
        }
    }

    #[test]
    fn the_reason_has_neither_place_nor_advice() {
        let large = Problem::too_large("it is long", "cut it").adding("Nothing was changed");
        assert_eq!(large.detail, "it is long: cut it. Nothing was changed");
        assert_eq!(large.reason.as_deref(), Some("it is long"));

        let message = "expected an object\nASK { ?s ?p }".into();
        let syntax = Problem::from(QueryError::Syntax { message, at: Some((1, 13)) });
        assert_eq!(syntax.reason.as_deref(), Some("expected an object"));
    }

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
            assert_eq!(
                (response.status().as_u16(), response.headers().contains_key(RETRY_AFTER)),
                (status, retry)
            );
        }
    }
}
