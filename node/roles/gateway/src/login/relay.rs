//! Passes the page's requests for tokens on to a provider that demands a client secret, as Google
//! does.
//!
//! Anybody can call this route. So it passes on only a refresh token, or a code for the page with
//! its proof (PKCE), and never a grant for which the secret alone is enough.

use super::{Login, read_secret};
use crate::access::read_document;
use crate::gateway::Gateway;
use crate::http::body::{Incoming, Response, SizeLimit, chunks, json};
use crate::http::problem::Problem;
use beam_web::Web;
use beam_wire::Code;
use futures::TryStreamExt;
use hyper::http::request::Parts;
use hyper::{Method, StatusCode};
use std::collections::BTreeMap;
use std::time::Duration;
use url::{Url, form_urlencoded};

/// So many requests are passed on at once.
pub(crate) const RUNNING_MAX: usize = 16;
const SIZE: SizeLimit = SizeLimit { bytes: 64 << 10, advice: "a request for tokens is smaller" };
/// The time limit of the body, and that of the provider.
const WITHIN: Duration = Duration::from_secs(10);

/// Answers `/api/login/token` with the answer of the provider.
pub(crate) async fn serve(
    gateway: &Gateway,
    head: &Parts,
    body: Incoming,
    base: &str,
) -> Result<Response, Problem> {
    let Some(Login { client, secret: Some(file), .. }) = gateway.login.clone() else {
        return Err(Problem::not_found("this gateway runs without --login-secret"));
    };
    if head.method != Method::POST {
        return Err(Problem::method("POST"));
    }
    let env = gateway.client.env();
    let reading = chunks(body, SIZE)?.map_ok(Vec::from).try_concat();
    let asked = env
        .timeout(WITHIN, reading)
        .await
        .map_err(|_| Problem::invalid("the body is not complete"))??;
    let grant = passed_on(&asked, base)?;

    let _turn = gateway
        .relayed
        .try_acquire()
        .map_err(|_| Problem::too_many("too many users sign in at once"))?;
    let (_, endpoints) =
        gateway.access.sign_in().ok_or_else(|| unavailable("the provider is not known yet"))?;
    let secret = env.blocking(move || read_secret(&file)).await.map_err(unavailable)?;
    let form = form_urlencoded::Serializer::new(grant)
        .extend_pairs([("client_id", client), ("client_secret", secret)])
        .finish();
    let answer = env.timeout(WITHIN, ask(gateway, endpoints.token, form)).await;
    answer.map_err(|_| unavailable("the provider does not answer"))?
}

/// The part of a form that the provider gets.
fn passed_on(asked: &[u8], base: &str) -> Result<String, Problem> {
    let asked = BTreeMap::from_iter(form_urlencoded::parse(asked));
    let get = |name: &str| {
        let value = asked.get(name).filter(|value| !value.is_empty());
        value.ok_or_else(|| Problem::invalid(format!("the form lacks `{name}`")))
    };
    let needed: &[&str] = match &**get("grant_type")? {
        "authorization_code" => &["grant_type", "code", "code_verifier", "redirect_uri"],
        "refresh_token" => &["grant_type", "refresh_token"],
        _ => {
            return Err(Problem::invalid(
                "`grant_type` must be authorization_code or refresh_token",
            ));
        }
    };
    let origin = |url: &str| Url::parse(url).ok().map(|url| url.origin());
    if needed.contains(&"redirect_uri") && origin(get("redirect_uri")?) != origin(base) {
        return Err(Problem::invalid(format!("`redirect_uri` must be that of the page at {base}")));
    }

    let mut form = form_urlencoded::Serializer::new(String::new());
    for name in needed {
        form.append_pair(name, get(name)?);
    }
    Ok(form.finish())
}

async fn ask(gateway: &Gateway, endpoint: Url, form: String) -> Result<Response, Problem> {
    let web = gateway.client.env().blocking(Web::unrestricted).await.map_err(unavailable)?;
    let (status, answer) = web.post_form(endpoint.as_str(), form).await.map_err(unavailable)?;
    let mut response = json(&read_document(answer).await.map_err(unavailable)?);
    // A 401 would make the page ask for a token of Beam.
    *response.status_mut() = match status {
        ..300 => StatusCode::OK,
        400..500 => StatusCode::BAD_REQUEST,
        _ => StatusCode::BAD_GATEWAY,
    };
    Ok(response)
}

/// Only the log has the cause, which may name a file.
fn unavailable(why: impl std::fmt::Display) -> Problem {
    tracing::warn!("a user cannot sign in: {why}");
    Problem::of_code(
        Code::Unavailable,
        "the gateway gets no tokens from the identity provider: see its log",
    )
}
