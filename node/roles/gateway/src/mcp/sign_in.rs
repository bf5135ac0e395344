//! Tells a client at which identity provider it gets a token: OAuth 2.0 Protected Resource Metadata
//! (RFC 9728).

use crate::gateway::Gateway;
use crate::http::body::{Response, json};
use crate::http::problem::Problem;
use crate::routes::Address;
use beam_wire::DatabaseName;
use hyper::header::{HeaderValue, WWW_AUTHENTICATE};
use hyper::http::request::Parts;
use hyper::{Method, StatusCode};
use serde_json::json;

/// The path of the metadata. The path of an endpoint may follow it.
pub const METADATA: &str = "/.well-known/oauth-protected-resource";

/// Answers a request for the metadata, which needs no token. The answer does not tell whether a
/// database exists.
pub fn metadata(head: &Parts, gateway: &Gateway, base: &str) -> Result<Response, Problem> {
    if !matches!(head.method, Method::GET | Method::HEAD) {
        return Err(Problem::method("GET, HEAD"));
    }
    let endpoint = head.uri.path().strip_prefix(METADATA).unwrap_or_default().trim_end_matches('/');
    let database = endpoint.strip_prefix("/db/").and_then(|rest| rest.strip_suffix("/mcp"));
    if !["", "/mcp"].contains(&endpoint)
        && database.is_none_or(|name| name.parse::<DatabaseName>().is_err())
    {
        return Err(Problem::not_found("only /mcp and /db/NAME/mcp have metadata"));
    }

    let issuers = gateway.access.issuers()?;
    if issuers.is_empty() {
        return Err(Problem::not_found(
            "this gateway has no identity provider: use a token of `beam token create`",
        ));
    }
    let mut metadata = json!({
        "resource": format!("{}{endpoint}", base.trim_end_matches('/')),
        "resource_name": "Beam",
        "authorization_servers": issuers,
        "bearer_methods_supported": ["header"],
    });
    if !gateway.scopes.is_empty() {
        metadata["scopes_supported"] = json!(gateway.scopes);
    }
    Ok(json(&metadata))
}

/// Turns the refusal of an unknown caller into a response that names the metadata, if there is an
/// issuer. Returns other problems.
pub fn challenge(
    problem: Problem,
    to: &Address,
    gateway: &Gateway,
    base: &str,
) -> Result<Response, Problem> {
    if problem.status != StatusCode::UNAUTHORIZED || gateway.access.issuers()?.is_empty() {
        return Err(problem);
    }
    let endpoint = match &to.database {
        Some(Ok(database)) => format!("/db/{database}/mcp"),
        Some(Err(_)) => String::new(),
        None => "/mcp".to_owned(),
    };
    // The SDK for TypeScript reads only a header that begins with Bearer.
    let mut value = format!(
        r#"Bearer realm="beam", resource_metadata="{}{METADATA}{endpoint}""#,
        base.trim_end_matches('/')
    );
    if !gateway.scopes.is_empty() {
        value += &format!(r#", scope="{}""#, gateway.scopes.join(" "));
    }
    let value =
        HeaderValue::try_from(value).expect("URLs and scopes are ASCII without control characters");

    let mut response = problem.clone().into_response();
    response.headers_mut().insert(WWW_AUTHENTICATE, value);
    response.extensions_mut().insert(problem);
    Ok(response)
}
