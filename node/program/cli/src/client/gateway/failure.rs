//! Why a request to a gateway has failed, in the words and with the exit code of the same failure
//! over QUIC.

use crate::exit::{ExitCode, UNAVAILABLE_CODES};
use beam_web::TlsFault;
use beam_wire::Code;
use reqwest::StatusCode;
use serde::Deserialize;
use std::error::Error;
use url::Url;

/// The codes with which the gateway itself says that it is unavailable, or has timed out.
const GATEWAY_UNAVAILABLE: [&str; 3] = ["too_many_requests", "request_timeout", "not_archived"];

/// A request without a successful response.
pub struct Failure {
    /// The status of the response; none if no response has arrived.
    pub status: Option<StatusCode>,
    /// Whether a write may be committed all the same.
    pub is_outcome_unknown: bool,
    pub why: String,
    /// The gateway's message without its advice, which is for programs that send HTTP.
    reason: Option<String>,
    /// Whether the message says already that the write may be committed.
    names_doubt: bool,
    exit_code: ExitCode,
}

/// The document of an error (RFC 9457).
#[derive(Deserialize)]
struct Problem {
    code: String,
    detail: String,
    reason: Option<String>,
    /// Present if the detail begins with the doubt about a write.
    idempotency_key: Option<String>,
}

impl Failure {
    /// The failure that a response reports. Without a problem document, it is that of a proxy or of
    /// another server.
    pub(super) fn of_response(
        url: &Url,
        status: StatusCode,
        location: Option<&str>,
        body: &[u8],
    ) -> Failure {
        let is_denied = matches!(status, StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN);
        let problem: Option<Problem> = serde_json::from_slice(body).ok();
        let reason = problem.as_ref().and_then(|problem| problem.reason.clone());
        let names_doubt = problem.as_ref().is_some_and(|problem| problem.idempotency_key.is_some());
        let (why, is_unavailable, is_outcome_unknown) = match (problem, location) {
            (_, Some(location)) if status.is_redirection() => {
                let why = format!(
                    "{url} redirects to {location}. No redirect is followed: give --url the \
                         gateway's own URL"
                );
                (why, false, false)
            }
            (Some(Problem { code, detail, .. }), _) => {
                let is_unavailable = UNAVAILABLE_CODES.iter().any(|own| own.as_str() == code)
                    || GATEWAY_UNAVAILABLE.contains(&code.as_str());
                (detail, is_unavailable, code == Code::OutcomeUnknown.as_str())
            }
            (None, _) => {
                let is_unavailable =
                    status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS;
                let why = format!(
                    "{url} answered {status}. That is the answer of a proxy or of another \
                         server than Beam"
                );
                (why, is_unavailable, status.is_server_error())
            }
        };
        let exit_code = match (is_denied, is_unavailable) {
            (true, _) => ExitCode::Denied,
            (false, true) => ExitCode::Unavailable,
            (false, false) => ExitCode::Failure,
        };
        Failure { status: Some(status), is_outcome_unknown, why, reason, names_doubt, exit_code }
    }

    /// The failure of a connection.
    pub(super) fn of_transport(url: &Url, error: &reqwest::Error) -> Failure {
        let cause = root_cause(error);
        if !error.is_connect() {
            return Failure::broken_off(format!("the connection to {url} has broken off: {cause}"));
        }
        match TlsFault::of(error) {
            Some(TlsFault::Untrusted) => {
                let why = format!(
                    "the certificate of {url} is not trusted: {cause}. Name its authority with \
                     --tls-ca FILE, and use a host name or address that the certificate has"
                );
                Failure::unanswered(why, ExitCode::Failure)
            }
            Some(TlsFault::NoTls) => {
                let why = format!("{url} does not speak TLS: try http://");
                Failure::unanswered(why, ExitCode::Failure)
            }
            None => {
                let why = format!("cannot connect to {url}: {cause}");
                Failure::unanswered(why, ExitCode::Unavailable)
            }
        }
    }

    /// The request may have arrived, and its response has not, or not all of it.
    pub fn broken_off(why: String) -> Failure {
        Failure { is_outcome_unknown: true, ..Failure::unanswered(why, ExitCode::Unavailable) }
    }

    fn unanswered(why: String, exit_code: ExitCode) -> Failure {
        Failure {
            status: None,
            is_outcome_unknown: false,
            why,
            reason: None,
            names_doubt: false,
            exit_code,
        }
    }

    /// What has gone wrong, for a message that gives its own advice.
    pub fn reason(&self) -> &str {
        self.reason.as_deref().unwrap_or(&self.why)
    }

    /// Removes a token that the server has repeated.
    pub(super) fn hide(&mut self, token: &str) {
        for text in std::iter::once(&mut self.why).chain(&mut self.reason) {
            *text = text.replace(token, "TOKEN");
        }
    }

    /// Whether the gateway or a proxy invites another attempt.
    pub(super) fn is_temporary(&self) -> bool {
        matches!(self.status, Some(StatusCode::TOO_MANY_REQUESTS | StatusCode::SERVICE_UNAVAILABLE))
    }

    /// Names an option where the message names the header that stands for it.
    pub fn renaming(self, header: &str, option: &str) -> Failure {
        Failure { why: self.why.replace(header, option), ..self }
    }

    /// The failure of a write that may be committed. `outcome` is the URL that says whether it is.
    pub fn of_unknown_write(self, outcome: &Url) -> Failure {
        let reason = self.reason();
        let cause = match self.names_doubt {
            true => reason.to_owned(),
            false => format!("the outcome of the write is unknown: it may be committed ({reason})"),
        };
        Failure {
            why: format!("{cause}. With your token, {outcome} says whether it is"),
            exit_code: ExitCode::Failure,
            ..self
        }
    }
}

impl From<Failure> for anyhow::Error {
    fn from(failure: Failure) -> anyhow::Error {
        failure.exit_code.because(failure.why)
    }
}

/// The last cause says what has happened.
pub(super) fn root_cause(mut error: &(dyn Error + 'static)) -> String {
    while let Some(cause) = error.source() {
        error = cause;
    }
    error.to_string()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn unknown_write(problem: Value) -> String {
        let url = Url::parse("http://gateway/outcome").unwrap();
        let body = problem.to_string();
        let mut failure =
            Failure::of_response(&url, StatusCode::GATEWAY_TIMEOUT, None, body.as_bytes());
        failure.hide("secret");
        failure.of_unknown_write(&url).why
    }

    #[test]
    fn the_advice_of_the_gateway_is_replaced_whatever_its_words() {
        let advice = "With your token, http://gateway/outcome says whether it is";
        let in_doubt = json!({
            "code": "outcome_unknown",
            "detail": "secret may have written. Repeat it with a header",
            "reason": "secret may have written",
            "idempotency_key": "key",
        });
        assert_eq!(unknown_write(in_doubt), format!("TOKEN may have written. {advice}"));

        assert_eq!(
            unknown_write(json!({ "code": "deadline", "detail": "late" })),
            format!("the outcome of the write is unknown: it may be committed (late). {advice}")
        );
    }
}
