//! What an error of a store means: whether to try again, and how to say it in one line.
//!
//! The library has the status and the code of an answer only in the text of its error.

use crate::bucket::RequestError;
use object_store::Error;

/// The length of a store's error in a message. Some stores answer with whole pages.
const ERROR_CHARS_MAX: usize = 400;

const STATUS: &str = "status code: ";

pub fn failure(error: Error) -> RequestError {
    let why = described(&error);
    let is_denied = matches!(error, Error::PermissionDenied { .. } | Error::Unauthenticated { .. });
    // A bulk delete has the status 200, and a code for each object.
    match status(&error) {
        Some(429 | 503) => RequestError::Throttled(why),
        Some(401 | 403 | 404 | 405 | 501) => RequestError::Refused(why),
        _ if error.to_string().contains("SlowDown") => RequestError::Throttled(why),
        _ if is_denied || why.contains("AccessDenied") => RequestError::Refused(why),
        _ if matches!(error, Error::NotFound { .. }) => RequestError::Refused(why),
        _ => RequestError::Failed(why),
    }
}

/// As [`failure`], for a request that reads one object.
pub fn read_failure(error: Error) -> RequestError {
    match error {
        Error::NotFound { .. } => RequestError::NotFound,
        error => failure(error),
    }
}

/// Whether the store says that a session token or a shared access signature has expired.
pub fn is_expiry(error: &Error) -> bool {
    let text = error.to_string();
    let signs =
        ["ExpiredToken", "TokenRefreshRequired", "Signature not valid in the specified time frame"];
    signs.iter().any(|sign| text.contains(sign))
}

/// Whether the store does not understand a request.
pub fn is_unsupported(error: &Error) -> bool {
    let text = error.to_string();
    let codes = ["NotImplemented", "InvalidArgument", "InvalidRequest", "MalformedXML"];
    matches!(status(error), Some(405 | 501)) || codes.iter().any(|code| text.contains(code))
}

fn status(error: &Error) -> Option<u16> {
    error.to_string().split_once(STATUS)?.1.get(..3)?.parse().ok()
}

/// An error in one line: the answer of the store, or else the first cause, such as a refused
/// connection.
pub fn described(error: &Error) -> String {
    let whole = error.to_string();
    let causes =
        std::iter::successors(Some(error as &dyn std::error::Error), |error| error.source());
    let text = match whole.find(STATUS) {
        Some(at) => {
            let between = |tag: &str| {
                Some(whole.split_once(&format!("<{tag}>"))?.1.split_once('<')?.0.to_owned())
            };
            let status = whole[at..].splitn(3, ':').take(2).collect::<Vec<_>>().join(":");
            let parts = [
                Some(format!("the store answers with {status}")),
                between("Code"),
                between("Message"),
            ];
            parts.into_iter().flatten().collect::<Vec<_>>().join(": ")
        }
        None => causes.last().map_or(whole, ToString::to_string),
    };
    let line = text.trim_end_matches('.').chars().map(|c| if c.is_control() { ' ' } else { c });
    line.take(ERROR_CHARS_MAX).collect()
}
