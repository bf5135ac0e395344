//! Requests to a gateway, each within the time limit of the command.

use super::GatewayAddress;
use super::failure::{Failure, root_cause};
use crate::client::At;
use anyhow::{Context, Result};
use beam_client::{Epoch, LogIndex, Version};
use beam_wire::env::Env;
use beam_wire::env::dns::Resolver;
use beam_wire::resilience::Backoff;
use beam_wire::time::When;
use bytes::Bytes;
use reqwest::header::{ACCEPT, ACCEPT_ENCODING, CONTENT_TYPE, LOCATION};
use reqwest::{Client, Method, RequestBuilder, Response, StatusCode};
use serde::de::DeserializeOwned;
use std::sync::Arc;
use std::time::Duration;
use url::Url;

/// How much longer than the time limit the client waits, so that the gateway's own error arrives
/// first.
const GRACE: Duration = Duration::from_secs(2);

/// The pause before a request is sent again.
const PAUSE: Backoff = Backoff::new(Duration::from_millis(250), Duration::from_secs(2));

/// Documents other than results are read whole. The largest ones, plans and reports of shapes, have
/// a few MiB.
const DOCUMENT_BYTES_MAX: usize = 64 << 20;

/// A request that can be sent again.
pub type Request = RequestBuilder;

/// The client of one gateway.
#[derive(Clone)]
pub struct Gateway {
    http: Client,
    url: Url,
    token: Option<String>,
    env: Env,
    limit: Duration,
}

impl Gateway {
    /// Connects at the first request. `limit` is the time limit of the command.
    pub fn new(
        GatewayAddress { url, token, authorities }: GatewayAddress,
        limit: Duration,
    ) -> Result<Gateway> {
        let http = beam_web::client(|builder| {
            beam_web::for_server(builder.connect_timeout(limit), &url, authorities.as_deref())
        });
        let env = Env::real(Arc::new(Resolver::new(&[])?));
        Ok(Gateway { http: http.context("cannot set up TLS")?, url, token, env, limit })
    }

    pub fn env(&self) -> &Env {
        &self.env
    }

    /// The time limit of the command.
    pub fn limit(&self) -> Duration {
        self.limit
    }

    /// The URL of a path, which begins without a slash.
    pub fn url(&self, path: &str, parameters: &[(&str, &str)]) -> Url {
        let mut url = self.url.join(path).expect("a fixed path is valid");
        if !parameters.is_empty() {
            url.query_pairs_mut().extend_pairs(parameters);
        }
        url
    }

    /// A request with the token, whose errors are problem documents.
    pub fn request(&self, method: Method, url: Url) -> Request {
        let accepted = "application/sparql-results+json, application/n-triples, \
                        application/json;q=0.5, application/problem+json;q=0.5";
        let request = self.http.request(method, url).header(ACCEPT, accepted);
        self.token.iter().fold(request, RequestBuilder::bearer_auth)
    }

    /// The URL of a path that runs SPARQL, with the time limit of the command.
    pub fn url_with_limit(&self, path: &str) -> Url {
        self.url(path, &[("timeout", &self.limit.as_secs_f64().to_string()), ("dialect", "beam")])
    }

    /// The same for a path that reads a version.
    pub fn url_at(&self, path: &str, at: &At) -> Url {
        let position = match at.max_age {
            Some(max_age) if at.when == When::Recent => {
                Some(("max-age", max_age.as_secs_f64().to_string()))
            }
            _ => at.text.clone().map(|text| ("at", text)),
        };
        let mut url = self.url_with_limit(path);
        url.query_pairs_mut().extend_pairs(position);
        url
    }

    /// A request with a query as its body.
    pub fn query_request(&self, url: Url, sparql: String) -> Request {
        self.request(Method::POST, url)
            .header(CONTENT_TYPE, "application/sparql-query")
            .body(sparql)
    }

    /// As [`Gateway::query_request`], for a result that [`super::results::receive`] is to read.
    pub fn query_for_result(&self, url: Url, sparql: String) -> Request {
        self.query_request(url, sparql).header(ACCEPT_ENCODING, "zstd")
    }

    /// A new idempotency key.
    pub fn new_key(&self) -> String {
        format!("{:032x}", self.env.random_u128())
    }

    /// The URL that says whether the write with a key is committed.
    pub fn outcome_url(&self, key: &str) -> Url {
        self.url("outcome", &[("key", key)])
    }

    /// Sends a request that changes nothing, and repeats it while the gateway is busy.
    pub async fn read(&self, request: Request) -> Result<Response, Failure> {
        self.repeat(request, |_| false).await
    }

    /// Sends a write with an idempotency key, and repeats it until its outcome is known.
    pub async fn write(&self, request: Request) -> Result<Response, Failure> {
        let key = self.new_key();
        let mut unknown = false;
        let may_be_committed = |failure: &Failure| {
            unknown |= failure.is_outcome_unknown;
            // A gateway that restarts refuses connections for a while.
            failure.is_outcome_unknown || (unknown && failure.status.is_none())
        };
        let sent = self.repeat(request.header("idempotency-key", &key), may_be_committed).await;
        sent.map_err(|failure| {
            if unknown { failure.of_unknown_write(&self.outcome_url(&key)) } else { failure }
        })
    }

    async fn repeat(
        &self,
        request: Request,
        mut must_repeat: impl FnMut(&Failure) -> bool,
    ) -> Result<Response, Failure> {
        let deadline = self.env.now() + self.limit;
        let mut pauses = PAUSE;
        loop {
            let attempt = self.send(request.try_clone().expect("its body is in memory"));
            let failure = match self.env.timeout_at(deadline + GRACE, attempt).await {
                Ok(Ok(response)) => return Ok(response),
                Ok(Err(failure)) => failure,
                Err(_) => self.silence(),
            };
            let pause = pauses.scattered(|n| self.env.random_below(n));
            let may_succeed = must_repeat(&failure) || failure.is_temporary();
            if !may_succeed || self.env.now() + pause >= deadline {
                return Err(failure);
            }
            self.env.sleep(pause).await;
        }
    }

    /// Sends a request once, without a time limit.
    pub async fn send(&self, request: Request) -> Result<Response, Failure> {
        let response =
            request.send().await.map_err(|error| Failure::of_transport(&self.url, &error))?;
        let status = response.status();
        if status.is_success() {
            return Ok(response);
        }
        let location = response
            .headers()
            .get(LOCATION)
            .and_then(|value| value.to_str().ok())
            .map(str::to_owned);
        // The status says enough if the body breaks off.
        let body = self.body(response).await.unwrap_or_default();
        let mut failure = Failure::of_response(&self.url, status, location.as_deref(), &body);
        match &self.token {
            Some(token) => failure.hide(token),
            None if status == StatusCode::UNAUTHORIZED => {
                failure.why += ". Give your token in BEAM_TOKEN or --token-file";
            }
            None => {}
        }
        Err(failure)
    }

    /// The failure of a gateway that has sent nothing within the time limit.
    pub fn silence(&self) -> Failure {
        Failure::broken_off(format!(
            "{} has not answered within {} s",
            self.url,
            self.limit.as_secs_f64()
        ))
    }

    /// The next bytes of a body; none at its end.
    pub async fn chunk(&self, response: &mut Response) -> Result<Option<Bytes>, Failure> {
        let chunk = self
            .env
            .timeout(self.limit + GRACE, response.chunk())
            .await
            .map_err(|_| self.silence())?;
        chunk.map_err(|error| {
            Failure::broken_off(format!("the response has broken off: {}", root_cause(&error)))
        })
    }

    async fn body(&self, mut response: Response) -> Result<Vec<u8>, Failure> {
        let mut body = Vec::new();
        while body.len() <= DOCUMENT_BYTES_MAX
            && let Some(chunk) = self.chunk(&mut response).await?
        {
            body.extend_from_slice(&chunk);
        }
        Ok(body)
    }

    pub fn not_a_gateway(&self) -> String {
        format!("{} does not answer as a gateway of Beam does: check the URL", self.url)
    }
}

/// Reads a JSON document. The error of the parser is omitted, because it may quote whatever a
/// server has echoed.
pub async fn json<T: DeserializeOwned>(gateway: &Gateway, response: Response) -> Result<T> {
    serde_json::from_slice(&gateway.body(response).await?)
        .ok()
        .with_context(|| gateway.not_a_gateway())
}

/// Reads a version such as `1.42`.
pub fn version_of(gateway: &Gateway, text: &str) -> Result<Version> {
    let numbers =
        text.split_once('.').and_then(|(epoch, index)| epoch.parse().ok().zip(index.parse().ok()));
    let (epoch, index) = numbers.with_context(|| gateway.not_a_gateway())?;
    Ok(Version { epoch: Epoch(epoch), index: LogIndex(index) })
}
