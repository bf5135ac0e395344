//! JSON-RPC 2.0 as MCP uses it: requests of both eras of the protocol, results and errors.

use crate::http::body::{self, Response, header};
use crate::http::encoding::Coding;
use crate::http::problem::Problem;
use base64::prelude::{BASE64_STANDARD, Engine};
use hyper::{HeaderMap, StatusCode};
use serde_json::{Value, json};

/// The revision in which each request stands alone.
pub const REVISION: &str = "2026-07-28";

/// The revisions that begin with `initialize`, the newest first.
pub const HANDSHAKE_REVISIONS: [&str; 4] = ["2025-11-25", "2025-06-18", "2025-03-26", "2024-11-05"];

const REVISION_HEADER: &str = "MCP-Protocol-Version";
const REVISION_KEY: &str = "io.modelcontextprotocol/protocolVersion";
const CAPABILITIES_KEY: &str = "io.modelcontextprotocol/clientCapabilities";

/// The two generations of the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Era {
    /// One of [`HANDSHAKE_REVISIONS`]. The gateway needs nothing from the handshake, so it does not
    /// insist on one.
    Handshake,
    /// [`REVISION`].
    Stateless,
}

/// A request that expects a response.
pub struct Message {
    pub reply: Reply,
    pub method: String,
    /// An object, or null.
    pub parameters: Value,
}

/// What a response needs of its request.
pub struct Reply {
    id: Value,
    pub era: Era,
    coding: Coding,
}

/// An error of the protocol, with its message. The failure of a tool is a result instead.
pub enum Fault {
    /// The body is no JSON.
    Parse(String),
    /// The JSON is no request.
    Request(&'static str),
    /// `_meta` lacks what every request must have.
    Envelope(String),
    /// A header is missing, or differs from the body.
    Header(String),
    /// The request has this unknown revision.
    Revision(String),
    Method(String),
    Parameters(String),
}

impl Message {
    /// Returns none for a notification or a response, which need no answer. The error is the
    /// response that refuses the body.
    pub fn parse(content: Vec<u8>, headers: &HeaderMap) -> Result<Option<Message>, Box<Response>> {
        let mut reply =
            Reply { id: Value::Null, era: Era::Handshake, coding: Coding::accepted(headers) };
        let mut document = match document(content) {
            Ok(document) => document,
            Err(fault) => return Err(reply.fault(fault).into()),
        };
        if document["id"].is_string() || document["id"].is_number() {
            reply.id = document["id"].clone();
        }

        match check(&document, headers) {
            Ok(Some((method, era))) => Ok(Some(Message {
                reply: Reply { era, ..reply },
                method,
                parameters: document["params"].take(),
            })),
            Ok(None) => Ok(None),
            Err(fault) => Err(reply.fault(fault).into()),
        }
    }
}

fn document(content: Vec<u8>) -> Result<Value, Fault> {
    let text = beam_wire::env::text::decode(&content)
        .map_err(|error| Fault::Parse(format!("line {}: this is not UTF-8", error.line)))?;
    match serde_json::from_str(&text) {
        Ok(object @ Value::Object(_)) => Ok(object),
        Ok(_) => Err(Fault::Request(
            "the body must be one JSON object: send each message in a request of its own",
        )),
        Err(error) => Err(Fault::Parse(format!("the body is not JSON: {error}"))),
    }
}

/// The method and the era of a request; none for a notification or a response.
fn check(document: &Value, headers: &HeaderMap) -> Result<Option<(String, Era)>, Fault> {
    if document["jsonrpc"] != "2.0" {
        return Err(Fault::Request("`jsonrpc` must be \"2.0\""));
    }
    let Some(method) = document["method"].as_str() else {
        let is_response = document.get("method").is_none()
            && document.get("result").or(document.get("error")).is_some();
        return if is_response {
            Ok(None)
        } else {
            Err(Fault::Request("`method` must be a string"))
        };
    };
    let parameters = &document["params"];
    if !parameters.is_object() && !parameters.is_null() {
        return Err(Fault::Request("`params` must be an object"));
    }
    match document.get("id") {
        None => return Ok(None),
        Some(Value::String(_) | Value::Number(_)) => {}
        Some(_) => return Err(Fault::Request("`id` must be a string or a number")),
    }

    let in_body = parameters["_meta"].get(REVISION_KEY);
    let is_handshake = |revision: &str| HANDSHAKE_REVISIONS.contains(&revision);
    let era = match header(headers, REVISION_HEADER) {
        _ if method == "initialize" => Era::Handshake,
        in_header
            if in_body.is_none()
                && in_header.is_none_or(is_handshake)
                && method != "server/discover" =>
        {
            Era::Handshake
        }
        Some(unknown) if in_body.is_none() && unknown != REVISION && !is_handshake(unknown) => {
            return Err(Fault::Revision(unknown.to_owned()));
        }
        _ => check_envelope(method, parameters, headers).map(|()| Era::Stateless)?,
    };
    Ok(Some((method.to_owned(), era)))
}

/// A stateless request names its revision, and repeats in headers what a proxy may decide by.
fn check_envelope(method: &str, parameters: &Value, headers: &HeaderMap) -> Result<(), Fault> {
    let envelope = &parameters["_meta"];
    let Some(revision) =
        envelope[REVISION_KEY].as_str().filter(|_| envelope[CAPABILITIES_KEY].is_object())
    else {
        let detail = format!(
            "`params._meta` needs the string {REVISION_KEY} and the object {CAPABILITIES_KEY}"
        );
        return Err(Fault::Envelope(detail));
    };

    check_header(headers, REVISION_HEADER, revision)?;
    check_header(headers, "Mcp-Method", method)?;
    if let ("tools/call", Some(tool)) = (method, parameters["name"].as_str()) {
        check_header(headers, "Mcp-Name", tool)?;
    }
    if revision == REVISION { Ok(()) } else { Err(Fault::Revision(revision.to_owned())) }
}

fn check_header(headers: &HeaderMap, name: &str, expected: &str) -> Result<(), Fault> {
    let says_it = |value: &[u8]| match value
        .strip_prefix(b"=?base64?")
        .and_then(|rest| rest.strip_suffix(b"?="))
    {
        Some(encoded) => {
            BASE64_STANDARD.decode(encoded).is_ok_and(|decoded| decoded == expected.as_bytes())
        }
        None => value == expected.as_bytes(),
    };
    let mut values = headers.get_all(name).iter();
    match (values.next(), values.next()) {
        (Some(value), None) if says_it(value.as_bytes()) => Ok(()),
        _ => Err(Fault::Header(format!(
            "the request needs one header `{name}: {expected:.100}`, as its body says"
        ))),
    }
}

/// How Beam names itself.
pub fn server() -> Value {
    json!({ "name": "beam", "title": "Beam", "version": env!("CARGO_PKG_VERSION") })
}

impl Reply {
    /// The response with a result, which is an object.
    pub fn result(&self, mut result: Value) -> Result<Response, Problem> {
        if self.era == Era::Stateless {
            result["resultType"] = "complete".into();
            result["_meta"]["io.modelcontextprotocol/serverInfo"] = server();
        }
        let document = format!("{{\"jsonrpc\":\"2.0\",\"id\":{},\"result\":{result}}}\n", self.id);
        self.coding.respond("application/json", document.into_bytes())
    }

    /// The response with an error. The metrics and the audit file count it as an invalid request.
    pub fn fault(&self, fault: Fault) -> Response {
        let (code, status) = match (&fault, self.era) {
            (Fault::Parse(_), _) => (-32700, StatusCode::BAD_REQUEST),
            (Fault::Request(_), _) => (-32600, StatusCode::BAD_REQUEST),
            (Fault::Envelope(_), _) => (-32602, StatusCode::BAD_REQUEST),
            (Fault::Header(_), _) => (-32020, StatusCode::BAD_REQUEST),
            (Fault::Revision(_), _) => (-32022, StatusCode::BAD_REQUEST),
            (Fault::Method(_), Era::Stateless) => (-32601, StatusCode::NOT_FOUND),
            // Clients of this era take 404 for the end of their session.
            (Fault::Method(_), Era::Handshake) => (-32601, StatusCode::OK),
            (Fault::Parameters(_), _) => (-32602, StatusCode::OK),
        };
        let mut error = json!({ "code": code });
        let message = match fault {
            Fault::Request(message) => message.to_owned(),
            Fault::Revision(requested) => {
                let supported = [&[REVISION][..], &HANDSHAKE_REVISIONS].concat();
                error["data"] = json!({ "supported": supported, "requested": requested });
                format!(
                    "this revision of MCP is not supported: use {REVISION}, or begin with \
                     `initialize`"
                )
            }
            Fault::Parse(message)
            | Fault::Envelope(message)
            | Fault::Header(message)
            | Fault::Method(message)
            | Fault::Parameters(message) => message,
        };
        error["message"] = message.as_str().into();

        let mut response = body::json(&json!({ "jsonrpc": "2.0", "id": self.id, "error": error }));
        *response.status_mut() = status;
        response.extensions_mut().insert(Problem::invalid(message));
        response
    }
}
