//! The notice of a query in its response. It is known only after the last row.
//!
//! The header `Beam-Notice` has its code if the result is sent whole, and a trailer has it
//! otherwise. The text follows the document as a comment where every reader of the format allows
//! one. With `notice=true`, it is also in the formats whose readers may not expect it.

use crate::http::body::{Response, header};
use crate::http::negotiate::essence;
use crate::http::problem::Problem;
use crate::pipeline::exchange::Exchange;
use beam_client::Notice;
use http_body_util::BodyExt;
use hyper::HeaderMap;
use hyper::header::{HeaderValue, TE, TRAILER};
use serde_json::{Value, json};
use std::sync::{Arc, OnceLock};

/// The header with the code of a notice.
pub const NOTICE: &str = "beam-notice";

/// How a document has room for a notice.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Room {
    None,
    /// A last line `# notice: …`.
    Line,
    XmlComment,
    /// A last member `notice` of the outermost object.
    JsonMember,
}

impl Room {
    /// The room in the response to a request.
    pub fn of(exchange: &Exchange<'_>, media_type: &str) -> Result<Room, Problem> {
        let is_asked = exchange.parameters.switch("notice")? == Some(true);
        Ok(match essence(media_type) {
            "text/turtle" | "application/trig" => Room::Line,
            "application/sparql-results+xml" | "application/rdf+xml" => Room::XmlComment,
            "application/n-triples" | "application/n-quads" | "text/tab-separated-values"
                if is_asked =>
            {
                Room::Line
            }
            "application/sparql-results+json" if is_asked => Room::JsonMember,
            _ => Room::None,
        })
    }

    /// Adds a notice to the last part of a document, which has at least the end of its outermost
    /// element.
    pub fn add(self, notice: &Notice, end: &mut Vec<u8>) {
        let text = match self {
            Room::None => return,
            Room::Line => {
                let lacks_line_end = end.last().is_some_and(|last| *last != b'\n');
                format!("{}# notice: {notice}\n", if lacks_line_end { "\n" } else { "" })
            }
            // A comment must not have two hyphens in a row.
            Room::XmlComment => {
                format!("<!-- notice: {} -->\n", notice.to_string().replace("--", "- - "))
            }
            Room::JsonMember => {
                let brace = end
                    .iter()
                    .rposition(|byte| *byte == b'}')
                    .expect("a result in JSON is an object");
                end.truncate(brace);
                format!(",\"notice\":{}}}\n", document(notice))
            }
        };
        end.extend_from_slice(text.as_bytes());
    }
}

/// A notice in JSON.
pub fn document(notice: &Notice) -> Value {
    let mut document = json!({ "code": notice.code(), "message": notice.to_string() });
    if let Notice::UnusableGeometries { count, .. } = notice {
        document["count"] = json!(count);
    }
    document
}

/// Names a notice in a header.
pub fn with_notice(mut response: Response, notice: Option<&Notice>) -> Response {
    if let Some(notice) = notice {
        response.headers_mut().insert(NOTICE, HeaderValue::from_static(notice.code()));
    }
    response
}

/// Names a notice in a trailer, if the client takes trailers. `notice` is set before the body ends.
pub fn with_trailer(
    exchange: &Exchange<'_>,
    mut response: Response,
    notice: Arc<OnceLock<Notice>>,
) -> Response {
    let takes_trailers =
        header(&exchange.head.headers, TE).is_some_and(|codings| codings.contains("trailers"));
    if !takes_trailers || exchange.head.version == hyper::Version::HTTP_10 {
        return response;
    }
    response.headers_mut().insert(TRAILER, HeaderValue::from_static(NOTICE));
    let trailers = async move {
        let mut trailers = HeaderMap::new();
        trailers.insert(NOTICE, HeaderValue::from_static(notice.get()?.code()));
        Some(Ok(trailers))
    };
    response.map(|body| body.with_trailers(trailers).boxed_unsync())
}
