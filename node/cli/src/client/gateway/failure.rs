//! Why a request to a gateway has failed, in the words and with the exit code of the same failure
//! over QUIC.

use crate::exit::{ExitCode, UNAVAILABLE_CODES};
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
    exit_code: ExitCode,
}

/// The document of an error (RFC 9457).
#[derive(Deserialize)]
struct Problem {
    code: String,
    detail: String,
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
        let (why, is_unavailable, is_outcome_unknown) =
            match (serde_json::from_slice(body), location) {
                (_, Some(location)) if status.is_redirection() => {
                    let why = format!(
                        "{url} redirects to {location}. No redirect is followed: give --url the \
                         gateway's own URL"
                    );
                    (why, false, false)
                }
                (Ok(Problem { code, detail }), _) => {
                    let is_unavailable = UNAVAILABLE_CODES.iter().any(|own| own.as_str() == code)
                        || GATEWAY_UNAVAILABLE.contains(&code.as_str());
                    (detail, is_unavailable, code == Code::OutcomeUnknown.as_str())
                }
                (Err(_), _) => {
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
        Failure { status: Some(status), is_outcome_unknown, why, exit_code }
    }

    /// The failure of a connection.
    pub(super) fn of_transport(url: &Url, error: &reqwest::Error) -> Failure {
        let cause = root_cause(error);
        if !error.is_connect() {
            return Failure::broken_off(format!("the connection to {url} has broken off: {cause}"));
        }
        let (why, exit_code) = if cause.contains("certificate") {
            let advice = "Name its authority with --tls-ca FILE, and use a host name or address \
                          that the certificate has";
            (
                format!("the certificate of {url} is not trusted: {cause}. {advice}"),
                ExitCode::Failure,
            )
        } else if cause.contains("corrupt message") {
            (format!("{url} does not speak TLS: try http://"), ExitCode::Failure)
        } else {
            (format!("cannot connect to {url}: {cause}"), ExitCode::Unavailable)
        };
        Failure { status: None, is_outcome_unknown: false, why, exit_code }
    }

    /// The request may have arrived, and its response has not, or not all of it.
    pub fn broken_off(why: String) -> Failure {
        Failure { status: None, is_outcome_unknown: true, why, exit_code: ExitCode::Unavailable }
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
        let unknown = "the outcome of the write is unknown: it may be committed";
        // The gateway's own message ends with advice on headers, which the user of a command cannot
        // follow.
        let cause = self.why.split(". Send the same request").next().unwrap_or_default();
        let cause = if cause.starts_with(unknown) {
            cause.to_owned()
        } else {
            format!("{unknown} ({cause})")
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
